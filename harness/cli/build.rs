//! Sends the calls of four librdkafka functions to `src/error_codes.rs`, `src/leader_hints.rs` and
//! `src/producer_wakeups.rs`, which explain why.

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    if std::env::var("CARGO_CFG_TARGET_OS").as_deref() == Ok("linux") {
        for function in [
            "rd_kafka_buf_read_CurrentLeader",
            "rd_kafka_event_error",
            "rd_kafka_event_message_next",
            "rd_kafka_msgq_allow_wakeup_at",
        ] {
            println!("cargo::rustc-link-arg-bin=highwater=-Wl,--wrap={function}");
        }
    }
}
