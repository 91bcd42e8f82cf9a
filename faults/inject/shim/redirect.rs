//! A preload library that redirects a program's TCP connections to ports on 127.0.0.1.
//!
//! `HIGHWATER_REDIRECTS` has entries such as `10.0.0.7:9092=41000`, separated by commas. Other
//! connections are not affected. Compiled by `build.rs`, outside Cargo, for Linux.

use std::ffi::{c_char, c_int, c_void};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::LazyLock;

const AF_INET: u16 = 2;
const AF_INET6: u16 = 10;
const RTLD_NEXT: *mut c_void = -1_isize as *mut c_void;

type Connect = unsafe extern "C" fn(c_int, *const u8, u32) -> c_int;

unsafe extern "C" {
    fn dlsym(handle: *mut c_void, name: *const c_char) -> Option<Connect>;
}

// SAFETY: the name ends with 0, and the C library's function has this type.
static NEXT: LazyLock<Connect> = LazyLock::new(|| unsafe {
    dlsym(RTLD_NEXT, c"connect".as_ptr()).expect("the C library has `connect`")
});

static REDIRECTS: LazyLock<Vec<(SocketAddr, u16)>> = LazyLock::new(|| {
    let entry = |text: &str| {
        let (from, to) = text.split_once('=')?;
        Some((from.parse().ok()?, to.parse().ok()?))
    };
    std::env::var("HIGHWATER_REDIRECTS").unwrap_or_default().split(',').filter_map(entry).collect()
});

/// The `sockaddr_in` or `sockaddr_in6` to use instead of this one.
fn redirected(address: &[u8]) -> Option<Vec<u8>> {
    let mut address = address.to_vec();
    let (head, rest) = address.split_first_chunk_mut::<4>()?;
    let ip = match u16::from_ne_bytes([head[0], head[1]]) {
        AF_INET => {
            IpAddr::from(std::mem::replace(rest.first_chunk_mut()?, Ipv4Addr::LOCALHOST.octets()))
        }
        // Java uses IPv6 sockets for IPv4 addresses too.
        AF_INET6 => IpAddr::from(std::mem::replace(
            rest.get_mut(4..)?.first_chunk_mut()?,
            Ipv4Addr::LOCALHOST.to_ipv6_mapped().octets(),
        )),
        _ => return None,
    };
    let wanted = SocketAddr::new(ip.to_canonical(), u16::from_be_bytes([head[2], head[3]]));
    let (_, port) = REDIRECTS.iter().find(|(from, _)| *from == wanted)?;
    head[2..].copy_from_slice(&port.to_be_bytes());
    Some(address)
}

/// # Safety
///
/// As the C library's.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn connect(socket: c_int, address: *const u8, bytes: u32) -> c_int {
    // SAFETY: the caller's address has this length, and so has the other one.
    unsafe {
        let given =
            (!address.is_null()).then(|| std::slice::from_raw_parts(address, bytes as usize));
        let other = given.and_then(redirected);
        NEXT(socket, other.as_ref().map_or(address, Vec::as_ptr), bytes)
    }
}
