use super::*;

#[test]
fn an_item_is_serialised_flat_and_read_back() {
    let item = crate::evidence!(
        "segments_lost",
        "{count} lost, stopped for {stopped_ms:.0} ms, on {brokers}",
        count = Count(2, "segment"),
        stopped_ms = 600.25,
        brokers = List(vec![1, 3]),
    );
    let item = item.on("n1");
    let json = r#"{"node":"n1","kind":"segments_lost","brokers":[1,3],"count":2,"stopped_ms":600.25,"text":"2 segments lost, stopped for 600 ms, on 1, 3"}"#;
    assert_eq!(serde_json::to_string(&item).unwrap(), json);
    assert_eq!(serde_json::from_str::<EvidenceItem>(json).unwrap(), item);
    assert_eq!(item.to_string(), "n1: 2 segments lost, stopped for 600 ms, on 1, 3");
}

#[test]
fn an_item_needs_a_kind_and_a_text_but_no_node() {
    let item: EvidenceItem = serde_json::from_str(r#"{"kind":"process_dead","text":"t"}"#).unwrap();
    assert_eq!((item.kind.as_ref(), &item.node), ("process_dead", &None));
    for wrong in ["7", r#""t""#, r#"{"text":"t"}"#, r#"{"kind":7,"text":"t"}"#] {
        assert!(serde_json::from_str::<EvidenceItem>(wrong).is_err(), "{wrong}");
    }
}

#[test]
fn a_count_has_a_noun_and_an_empty_list_is_none() {
    assert_eq!(Count(1, "response").to_string(), "1 response");
    assert_eq!(Count(0, "response").to_string(), "0 responses");
    assert_eq!(List::<i32>(Vec::new()).to_string(), "none");
}
