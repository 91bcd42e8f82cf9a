//! Each check with a planted anomaly, and with its legal look-alikes.

mod drill;
mod history;
mod measurements;
mod records;
mod topics;
mod translations;
