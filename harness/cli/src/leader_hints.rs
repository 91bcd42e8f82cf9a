//! Keeps librdkafka from crashing on a Fetch response that reports a partition without a leader.
//!
//! `rd_kafka_handle_Fetch_metadata_update` allocates an entry for each leader hint (KIP-951), but
//! skips those with the id -1, and later reads their uninitialised memory. The linker replaces the
//! function that reads a hint (`ld --wrap`, in `build.rs`), so that such a hint names an unknown
//! broker. librdkafka fills in that entry, and then ignores it.

use std::ffi::{c_int, c_void};

const UNKNOWN_BROKER: i32 = i32::MAX;

/// `rd_kafkap_CurrentLeader_t`
#[repr(C)]
struct CurrentLeader {
    id: i32,
    epoch: i32,
}

#[allow(unsafe_code, reason = "an internal function of librdkafka (rdkafka_request.h)")]
unsafe extern "C" {
    fn __real_rd_kafka_buf_read_CurrentLeader(from: *mut c_void, to: *mut CurrentLeader) -> c_int;
}

#[allow(unsafe_code, reason = "called by librdkafka")]
#[unsafe(no_mangle)]
extern "C" fn __wrap_rd_kafka_buf_read_CurrentLeader(
    response: *mut c_void,
    leader: *mut CurrentLeader,
) -> c_int {
    // SAFETY: the caller passes its buffer and its hint, which is written unless the result is -1.
    unsafe {
        let result = __real_rd_kafka_buf_read_CurrentLeader(response, leader);
        // Responses of share groups have the id and the epoch -1 where they have no hint.
        if result != -1 && (*leader).id < 0 && (*leader).epoch >= 0 {
            (*leader).id = UNKNOWN_BROKER;
        }
        result
    }
}
