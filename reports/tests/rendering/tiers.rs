//! The part of a report about tiered storage.

use super::*;
use reports::facts::tiers::{Rebuild, Rebuilt, Tiers};

#[test]
fn every_format_compares_the_rebuilds_and_has_no_time_for_an_unfinished_one() {
    let rebuild = Rebuild {
        fault: 1,
        node: "n2".into(),
        tiered: Rebuilt { offsets: 30, in_sync_ms: Some(4_000) },
        untiered: Some(Rebuilt { offsets: 900, in_sync_ms: None }),
    };
    let read_errors = [(HOSTILE.to_owned(), 1)].into();
    let tiers = Tiers { rebuilds: vec![rebuild], read_errors, ..Tiers::default() };
    let facts = Facts { tiers: Some(tiers), ..facts(SMALL, "events") };
    for render in [reports::html::render, reports::markdown::render, reports::text::run] {
        let text = render(&facts);
        assert!(text.contains("4.0 s (30 local offsets)") && text.contains("not in sync"));
        assert!(!text.contains("<img"));
    }
}
