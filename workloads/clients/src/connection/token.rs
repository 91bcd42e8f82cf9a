//! Gives a client its access tokens (OAUTHBEARER).
//!
//! A thread does so, and not the client's polls: a stalled consumer does not poll, nor does a
//! producer that waits for its coordinator.

use rdkafka_sys::rd_kafka_resp_err_t;
use std::ffi::{CString, c_char};
use std::sync::atomic::{AtomicPtr, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// How often the source is asked whether it has a new token.
const INTERVAL: Duration = Duration::from_millis(100);

/// An OAUTHBEARER access token. It is a secret.
#[derive(PartialEq)]
pub struct Token {
    pub text: String,
    pub expires_wall_ms: i64,
    /// Further pairs for the broker (KIP-342).
    pub extensions: Vec<(String, String)>,
}

/// Returns the current token, if there is a valid one. It keeps tokens, backs off after errors and
/// reports them. It may block.
pub type TokenSource = Arc<dyn Fn() -> Option<Token> + Send + Sync>;

type Receiver = Box<dyn FnMut(&Token) + Send>;

/// `rd_kafka_oauthbearer_set_token`, or its equivalent for share consumers.
type SetToken<H> = unsafe extern "C" fn(
    *mut H,
    *const c_char,
    i64,
    *const c_char,
    *mut *const c_char,
    usize,
    *mut c_char,
    usize,
) -> rd_kafka_resp_err_t;

/// Passes each new token to a receiver, and none after it was dropped.
pub(crate) struct Renewal(Arc<Mutex<Option<Receiver>>>);

impl Renewal {
    pub(crate) fn start(
        source: TokenSource,
        receiver: impl FnMut(&Token) + Send + 'static,
    ) -> Renewal {
        let renewal = Renewal(Arc::new(Mutex::new(Some(Box::new(receiver)))));
        let (receiver, mut passed) = (renewal.0.clone(), None);
        let renew = move || loop {
            let new = source().filter(|token| Some(token) != passed.as_ref());
            match (receiver.lock().unwrap_or_else(PoisonError::into_inner).as_mut(), new) {
                (None, _) => return,
                (Some(receive), Some(token)) => receive(passed.insert(token)),
                (Some(_), None) => {}
            }
            std::thread::park_timeout(INTERVAL);
        };
        let thread = std::thread::Builder::new().name("tokens".into()).spawn(renew);
        thread.expect("the operating system refused a thread");
        renewal
    }

    /// # Safety
    ///
    /// The handle must be valid until the result is dropped.
    #[allow(unsafe_code, reason = "the rdkafka crate does not expose these functions")]
    pub(crate) unsafe fn for_librdkafka<H: 'static>(
        source: TokenSource,
        handle: *mut H,
        set: SetToken<H>,
    ) -> Renewal {
        let handle = AtomicPtr::new(handle);
        Renewal::start(source, move |token| {
            let terminated = |text: &String| CString::new(text.as_str()).unwrap_or_default();
            let pairs = token.extensions.iter().flat_map(|(name, value)| [name, value]);
            let (text, pairs): (_, Vec<CString>) =
                (terminated(&token.text), pairs.map(terminated).collect());
            let mut extensions: Vec<_> = pairs.iter().map(|text| text.as_ptr()).collect();
            let mut error = [0_u8; 256];
            // SAFETY: any thread may call it, and it copies the texts. Both arrays have the lengths
            // that are passed.
            let code = unsafe {
                set(
                    handle.load(Ordering::Relaxed),
                    text.as_ptr(),
                    token.expires_wall_ms,
                    c"highwater".as_ptr(),
                    extensions.as_mut_ptr(),
                    extensions.len(),
                    error.as_mut_ptr().cast(),
                    error.len(),
                )
            };
            if code != rd_kafka_resp_err_t::RD_KAFKA_RESP_ERR_NO_ERROR {
                let why = String::from_utf8_lossy(&error);
                tracing::warn!(
                    "librdkafka refused the access token: {}",
                    why.trim_end_matches('\0')
                );
            }
        })
    }
}

impl Drop for Renewal {
    fn drop(&mut self) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).take();
    }
}
