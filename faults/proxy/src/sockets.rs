//! Socket options that neither mio nor the standard library has.

use mio::net::TcpStream;
use std::time::Duration;

/// Makes the socket send a reset when it is dropped. An error means that it is closed already.
pub fn abort(stream: &TcpStream) {
    let _ = rustix::net::sockopt::set_socket_linger(stream, Some(Duration::ZERO));
}

/// Keeps the kernel from taking megabytes off a sender while the proxy does not read: Linux lets
/// the buffer grow unless its size was set. An error means that the socket is closed already.
pub fn limit_receive_buffer(stream: &TcpStream) {
    const BYTES: usize = 64 << 10;
    let _ = rustix::net::sockopt::set_socket_recv_buffer_size(stream, BYTES);
}
