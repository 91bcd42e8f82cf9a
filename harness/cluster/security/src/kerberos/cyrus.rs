//! The client's side of GSSAPI (RFC 4752) by Cyrus SASL, which librdkafka uses too.
#![allow(unsafe_code, reason = "Cyrus SASL is a C library")]

use crate::stream::Exchange;
use sasl2_sys::sasl::{self, SASL_CONTINUE, SASL_OK};
use std::ffi::{CStr, CString, c_int};
use std::ptr::{null, null_mut};
use std::sync::OnceLock;

/// The most messages that the client sends in a login. Kerberos needs three.
const STEPS_MAX: usize = 10;

pub fn authenticate(service: &str, host: &str, exchange: Exchange<'_>) -> Result<(), String> {
    let (mut client, mut challenge) = (Client::new(service, host)?, None);
    for _ in 0..STEPS_MAX {
        let (message, is_last) = client.step(challenge.as_deref())?;
        challenge = Some(exchange(message)?);
        if is_last {
            return Ok(());
        }
    }
    Err(format!("the login did not end after {STEPS_MAX} messages"))
}

struct Client(*mut sasl::sasl_conn_t);

impl Client {
    fn new(service: &str, host: &str) -> Result<Client, String> {
        static INITIALISED: OnceLock<c_int> = OnceLock::new();
        let c_string = |text: &str| CString::new(text).map_err(|error| error.to_string());
        let (service, host, mut handle) = (c_string(service)?, c_string(host)?, null_mut());
        // SAFETY: callbacks and addresses are optional, and the library copies both names. It
        // counts its initialisations.
        let code = unsafe {
            match *INITIALISED.get_or_init(|| sasl::sasl_client_init(null())) {
                SASL_OK => sasl::sasl_client_new(
                    service.as_ptr(),
                    host.as_ptr(),
                    null(),
                    null(),
                    null(),
                    0,
                    &mut handle,
                ),
                failed => failed,
            }
        };
        match code {
            SASL_OK => Ok(Client(handle)),
            _ => Err(format!("Cyrus SASL did not start (error {code})")),
        }
    }

    /// The next message for the broker, and whether it is the last. `challenge`: `None` at first.
    fn step(&mut self, challenge: Option<&[u8]>) -> Result<(Vec<u8>, bool), String> {
        let (mut message, mut length) = (null(), 0);
        // SAFETY: the handle is valid. It owns the message and the error, which are copied before
        // its next use.
        unsafe {
            let code = match challenge {
                None => sasl::sasl_client_start(
                    self.0,
                    c"GSSAPI".as_ptr(),
                    null_mut(),
                    &mut message,
                    &mut length,
                    null_mut(),
                ),
                Some(bytes) => sasl::sasl_client_step(
                    self.0,
                    bytes.as_ptr().cast(),
                    bytes.len() as u32,
                    null_mut(),
                    &mut message,
                    &mut length,
                ),
            };
            if code != SASL_OK && code != SASL_CONTINUE {
                return Err(CStr::from_ptr(sasl::sasl_errdetail(self.0)).to_string_lossy().into());
            }
            let message = match message.is_null() {
                true => Vec::new(),
                false => std::slice::from_raw_parts(message.cast(), length as usize).to_vec(),
            };
            Ok((message, code == SASL_OK))
        }
    }
}

impl Drop for Client {
    fn drop(&mut self) {
        // SAFETY: the handle is valid, and is not used again.
        unsafe { sasl::sasl_dispose(&mut self.0) }
    }
}
