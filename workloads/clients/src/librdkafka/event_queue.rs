//! Waits for the events of a librdkafka producer without polling.
//!
//! The rdkafka crate's own poll does not return at the first event, and busy-waits for the fraction
//! of its last millisecond.
#![allow(unsafe_code, reason = "the rdkafka crate does not expose the queue of a producer")]

use rdkafka_sys as sys;
use std::ffi::c_void;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The queue with a client's delivery reports, errors and statistics.
pub(crate) struct EventQueue {
    queue: *mut sys::rd_kafka_queue_t,
    wakeup: Arc<Wakeup>,
}

// SAFETY: any thread may use a queue of librdkafka.
unsafe impl Send for EventQueue {}

#[derive(Default)]
struct Wakeup {
    is_set: Mutex<bool>,
    changed: Condvar,
}

impl Wakeup {
    fn lock(&self) -> MutexGuard<'_, bool> {
        self.is_set.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// librdkafka calls it under the lock of the queue, when it adds an event to the empty queue.
unsafe extern "C" fn on_first_event(_: *mut sys::rd_kafka_t, wakeup: *mut c_void) {
    // SAFETY: `EventQueue` removes this callback before it drops the value.
    let wakeup = unsafe { &*wakeup.cast::<Wakeup>() };
    *wakeup.lock() = true;
    wakeup.changed.notify_one();
}

impl EventQueue {
    /// # Safety
    ///
    /// The handle must be valid until the result is dropped.
    pub(crate) unsafe fn attach(handle: *mut sys::rd_kafka_t) -> EventQueue {
        let wakeup = Arc::<Wakeup>::default();
        let opaque = Arc::as_ptr(&wakeup).cast_mut().cast();
        // SAFETY: every client has a main queue.
        unsafe {
            let queue = sys::rd_kafka_queue_get_main(handle);
            sys::rd_kafka_queue_cb_event_enable(queue, Some(on_first_event), opaque);
            EventQueue { queue, wakeup }
        }
    }

    /// Waits until there are events, or for `timeout`. Returns their number.
    pub(crate) fn wait(&self, timeout: Duration) -> usize {
        // SAFETY: the queue is valid until this value is dropped.
        let length = || unsafe { sys::rd_kafka_queue_length(self.queue) };
        *self.wakeup.lock() = false;
        if length() == 0 {
            let is_set = self.wakeup.lock();
            drop(self.wakeup.changed.wait_timeout_while(is_set, timeout, |is_set| !*is_set));
        }
        length()
    }
}

impl Drop for EventQueue {
    fn drop(&mut self) {
        // SAFETY: the first call takes the lock of the queue, so no callback runs after it.
        unsafe {
            sys::rd_kafka_queue_cb_event_enable(self.queue, None, std::ptr::null_mut());
            sys::rd_kafka_queue_destroy(self.queue);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rdkafka::ClientConfig;
    use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

    #[test]
    fn every_delivery_report_ends_the_wait() {
        let producer: BaseProducer =
            ClientConfig::new().set("test.mock.num.brokers", "1").create().unwrap();
        // SAFETY: the producer is dropped last.
        let events = unsafe { EventQueue::attach(producer.client().native_ptr()) };
        for _ in 0..20 {
            producer.send(BaseRecord::<(), _>::to("queue").payload("value")).unwrap();
            while producer.in_flight_count() > 0 {
                assert!(events.wait(Duration::MAX) > 0);
                producer.poll(Duration::ZERO);
            }
        }
    }
}
