//! A safe wrapper of librdkafka's share consumer (KIP-932), which the rdkafka crate does not
//! expose.
//!
//! Guarantees: every object that the library returns is freed once, and no record outlives the poll
//! that returned it. The library allows one thread at a time, so all methods take `&mut self`.
//! Error codes of brokers are read as numbers: the crate's enum lacks some of them.
#![allow(unsafe_code, reason = "the rdkafka crate has no share consumer")]

use crate::connection::token::Renewal;
use crate::reader::ReaderTask;
use model::history::AcknowledgeType;
use rdkafka::error::{KafkaError, RDKafkaErrorCode};
use rdkafka::topic_partition_list::TopicPartitionList;
use rdkafka_sys as sys;
use std::collections::BTreeMap;
use std::ffi::{CStr, CString, c_char, c_int, c_void};
use std::ptr::{self, NonNull};
use std::time::Duration;

/// A member of a share group that subscribes to one topic. Dropping it leaves the group, and
/// releases the records that it has not acknowledged.
pub(crate) struct ShareConsumer {
    handle: NonNull<sys::rd_kafka_share_t>,
    topic: CString,
    renewal: Option<Renewal>,
}

// SAFETY: the library demands that calls do not overlap, and not that they come from one thread.
unsafe impl Send for ShareConsumer {}

/// A record that the member has acquired.
pub(crate) struct Acquired<'a> {
    pub(crate) partition: u32,
    pub(crate) offset: i64,
    pub(crate) delivery_count: u16,
    /// The broker that returned it.
    pub(crate) broker: i32,
    pub(crate) key: Option<&'a [u8]>,
    pub(crate) value: Option<&'a [u8]>,
    /// `None` with LogAppendTime.
    pub(crate) create_time: Option<i64>,
}

impl ShareConsumer {
    pub(crate) fn subscribe(task: &ReaderTask) -> Result<ShareConsumer, KafkaError> {
        let (config, topic) =
            (task.connection.config(&task.settings.properties), task.topic.as_str());
        let (config, name) = (config.create_native_config()?, CString::new(topic)?);
        let mut message = [0 as c_char; 512];
        // SAFETY: the configuration is valid, and `message` has the length that is passed.
        let handle = unsafe {
            sys::rd_kafka_conf_set_log_cb(config.ptr(), Some(log));
            sys::rd_kafka_share_consumer_new(config.ptr(), message.as_mut_ptr(), message.len())
        };
        let Some(handle) = NonNull::new(handle) else {
            // SAFETY: the library has written a terminated string.
            let message = unsafe { CStr::from_ptr(message.as_ptr()) };
            return Err(KafkaError::ClientCreation(message.to_string_lossy().into_owned()));
        };
        // The consumer owns the configuration now.
        std::mem::forget(config);
        // SAFETY: the renewal is dropped before the handle is destroyed.
        let renewal = task.connection.tokens.clone().map(|tokens| unsafe {
            Renewal::for_librdkafka(
                tokens,
                handle.as_ptr(),
                sys::rd_kafka_share_oauthbearer_set_token,
            )
        });
        let consumer = ShareConsumer { handle, topic: name, renewal };
        let mut topics = TopicPartitionList::new();
        topics.add_topic_unassigned(topic);
        // SAFETY: both pointers are valid, and the library copies the list.
        let subscribed = unsafe { sys::rd_kafka_share_subscribe(handle.as_ptr(), topics.ptr()) };
        result(subscribed as c_int).map_err(|code| KafkaError::Subscription(code.to_string()))?;
        Ok(consumer)
    }

    /// Waits up to `timeout` for one response of a broker, and calls `each` with its records.
    /// Errors concern records that the library could not decode, and has acknowledged itself. All
    /// records of the previous poll must have been acknowledged.
    pub(crate) fn poll(
        &mut self,
        timeout: Duration,
        mut each: impl FnMut(Result<Acquired<'_>, RDKafkaErrorCode>),
    ) -> Result<(), Failure> {
        let mut messages = ptr::null_mut();
        // SAFETY: the handle is valid. The messages are valid until they are destroyed, and `each`
        // cannot keep their bytes. All three functions accept a null list.
        unsafe {
            let error =
                sys::rd_kafka_share_poll(self.handle.as_ptr(), millis(timeout), &mut messages);
            for index in 0..sys::rd_kafka_messages_count(messages) {
                each(acquired(sys::rd_kafka_messages_get(messages, index)));
            }
            sys::rd_kafka_messages_destroy(messages);
            take_error(error)
        }
    }

    /// Decides about a record of the last poll. Nothing is sent until [`ShareConsumer::commit`].
    pub(crate) fn acknowledge(
        &mut self,
        partition: u32,
        offset: i64,
        r#type: AcknowledgeType,
    ) -> Result<(), RDKafkaErrorCode> {
        use sys::rd_kafka_share_AcknowledgeType_t as Native;
        let native = match r#type {
            AcknowledgeType::Accept => Native::RD_KAFKA_SHARE_ACKNOWLEDGE_TYPE_ACCEPT,
            AcknowledgeType::Release => Native::RD_KAFKA_SHARE_ACKNOWLEDGE_TYPE_RELEASE,
            AcknowledgeType::Reject => Native::RD_KAFKA_SHARE_ACKNOWLEDGE_TYPE_REJECT,
        };
        let (handle, topic) = (self.handle.as_ptr(), self.topic.as_ptr());
        // SAFETY: the handle is valid, and the library does not keep the name.
        result(unsafe {
            sys::rd_kafka_share_acknowledge_offset(handle, topic, partition as i32, offset, native)
                as c_int
        })
    }

    /// Sends the acknowledgements, and returns the result for each partition. The library does not
    /// repeat those that fail.
    pub(crate) fn commit(
        &mut self,
        timeout: Duration,
    ) -> Result<BTreeMap<u32, Result<(), RDKafkaErrorCode>>, Failure> {
        let (mut list, mut results) = (ptr::null_mut(), BTreeMap::new());
        // SAFETY: the handle is valid. The list is null, or has `cnt` elements and belongs to the
        // caller.
        unsafe {
            let error =
                sys::rd_kafka_share_commit_sync(self.handle.as_ptr(), millis(timeout), &mut list);
            if let Some(partitions) = list.as_ref() {
                for index in 0..partitions.cnt as usize {
                    let element = partitions.elems.add(index);
                    let code = *(&raw const (*element).err).cast::<c_int>();
                    results.insert((*element).partition as u32, result(code));
                }
                sys::rd_kafka_topic_partition_list_destroy(list);
            }
            take_error(error).map(|()| results)
        }
    }
}

impl Drop for ShareConsumer {
    fn drop(&mut self) {
        self.renewal = None;
        // SAFETY: the handle is valid, and is not used again. Both calls fail only if another
        // thread uses it.
        unsafe {
            let _ = take_error(sys::rd_kafka_share_consumer_close(self.handle.as_ptr()));
            let _ = take_error(sys::rd_kafka_share_destroy(self.handle.as_ptr()));
        }
    }
}

/// An error of a whole call.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Failure {
    pub(crate) code: RDKafkaErrorCode,
    /// The consumer cannot be used any more.
    pub(crate) is_fatal: bool,
}

/// Converts an error, and frees it.
///
/// # Safety
/// `error` is null, or the library has returned it and it is not used again.
unsafe fn take_error(error: *mut sys::rd_kafka_error_t) -> Result<(), Failure> {
    if error.is_null() {
        return Ok(());
    }
    // SAFETY: by the contract of this function.
    unsafe {
        let code = code_of(rd_kafka_error_code(error));
        let is_fatal = sys::rd_kafka_error_is_fatal(error) != 0;
        sys::rd_kafka_error_destroy(error);
        Err(Failure { code, is_fatal })
    }
}

/// # Safety
/// `message` is from a poll, and is not destroyed within `'a`.
unsafe fn acquired<'a>(
    message: *const sys::rd_kafka_message_t,
) -> Result<Acquired<'a>, RDKafkaErrorCode> {
    use sys::rd_kafka_timestamp_type_t as Timestamp;
    // SAFETY: without an error, the message is valid for its type. Key and value are null, or have
    // their lengths and live as long as it.
    unsafe {
        result(*(&raw const (*message).err).cast::<c_int>())?;
        let message = &*message;
        let bytes = |start: *mut c_void, length| {
            (!start.is_null()).then(|| std::slice::from_raw_parts(start.cast::<u8>(), length))
        };
        let mut kind = Timestamp::RD_KAFKA_TIMESTAMP_NOT_AVAILABLE;
        let timestamp = sys::rd_kafka_message_timestamp(message, &mut kind);
        Ok(Acquired {
            partition: message.partition as u32,
            offset: message.offset,
            delivery_count: u16::try_from(sys::rd_kafka_message_delivery_count(message))
                .unwrap_or(0),
            broker: sys::rd_kafka_message_broker_id(message),
            key: bytes(message.key, message.key_len),
            value: bytes(message.payload, message.len),
            create_time: (kind == Timestamp::RD_KAFKA_TIMESTAMP_CREATE_TIME).then_some(timestamp),
        })
    }
}

unsafe extern "C" {
    fn rd_kafka_error_code(error: *const sys::rd_kafka_error_t) -> c_int;
}

fn code_of(number: c_int) -> RDKafkaErrorCode {
    sys::rd_kafka_resp_err_t::try_from(number).map_or(RDKafkaErrorCode::Unknown, Into::into)
}

fn result(number: c_int) -> Result<(), RDKafkaErrorCode> {
    match code_of(number) {
        RDKafkaErrorCode::NoError => Ok(()),
        code => Err(code),
    }
}

fn millis(timeout: Duration) -> c_int {
    c_int::try_from(timeout.as_millis()).unwrap_or(c_int::MAX)
}

/// Without it, the library writes its log to stderr.
unsafe extern "C" fn log(
    _: *const sys::rd_kafka_t,
    level: c_int,
    facility: *const c_char,
    message: *const c_char,
) {
    // SAFETY: the library passes two terminated strings.
    let (facility, message) = unsafe { (CStr::from_ptr(facility), CStr::from_ptr(message)) };
    tracing::debug!(level, ?facility, "{}", message.to_string_lossy());
}
