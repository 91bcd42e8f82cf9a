use super::*;
use crate::mechanism::fake_nodes::{FakeNodes, MechanismTester};
use crate::nodes::topic_admin::{Partition, TopicMetadata};
use crate::probe::testing::{field, kinds};
use model::admin::TopicSetting;
use model::evidence::Value;
use plan::fault::topic::{ConfigText, NodeList, Oldest, Replicas};

/// A fake topic whose partitions are all like the first. Reassignments are in progress, and
/// followers delete nothing, until the test completes them.
pub(crate) struct Fake {
    partition: Partition,
    count: u32,
    own: Option<String>,
    going_on: bool,
    /// The number of requested elections.
    elections: u32,
    /// The next request is lost.
    loses_request: bool,
    /// The log start offsets of the leader and of its followers; then the high watermark.
    starts: (i64, i64),
    end: i64,
    /// The leader deletes records, and loses its leadership before it responds.
    loses_lead: bool,
    /// The topic id according to each broker and to the controller, and the response to deletions.
    ids: BTreeMap<i32, u8>,
    dead: Vec<i32>,
    controller: Option<u8>,
    takes_deletions: io::Result<bool>,
}

pub(crate) fn fake() -> Fake {
    let partition = Partition { leader: 2, replicas: vec![1, 2, 3], isr: vec![1, 2, 3] };
    let ids = [1, 2, 3, 4].map(|broker| (broker, 1)).into();
    Fake {
        partition,
        count: 1,
        own: None,
        going_on: false,
        elections: 0,
        loses_request: false,
        starts: (10, 10),
        end: 110,
        loses_lead: false,
        ids,
        dead: Vec::new(),
        controller: Some(1),
        takes_deletions: Ok(true),
    }
}

fn id(number: u8) -> TopicId {
    [number; 16]
}

impl<'a> From<&'a mut Fake> for FakeNodes<'a> {
    fn from(topic: &'a mut Fake) -> Self {
        FakeNodes { topic: Some(topic), ..FakeNodes::default() }
    }
}

impl Fake {
    fn receives_request(&mut self) -> bool {
        !std::mem::take(&mut self.loses_request)
    }
}

impl TopicAdmin for Fake {
    fn name(&self) -> &str {
        "a-0"
    }

    fn broker_id(&self, node: &str) -> Option<i32> {
        node.strip_prefix('n')?.parse().ok().filter(|id| self.broker_ids().contains(id))
    }

    fn broker_ids(&self) -> Vec<i32> {
        vec![1, 2, 3, 4]
    }

    fn is_dead(&self, broker: i32) -> bool {
        self.dead.contains(&broker)
    }

    fn partition(&mut self, _partition: u32) -> io::Result<Partition> {
        Ok(self.partition.clone())
    }

    fn elect_preferred(&mut self, _partition: u32) -> io::Result<()> {
        self.elections += u32::from(self.receives_request());
        Ok(())
    }

    fn elect_unclean(&mut self, _partition: u32) -> io::Result<()> {
        self.elections += u32::from(self.receives_request());
        Ok(())
    }

    fn offsets(&mut self, _partition: u32) -> io::Result<(i64, i64)> {
        Ok((self.starts.0, self.end))
    }

    fn fetch(&mut self, _: u32, _: i64) -> io::Result<()> {
        Ok(())
    }

    fn delete_records(&mut self, _partition: u32, before: i64) -> io::Result<Option<i64>> {
        if self.receives_request() {
            self.starts.0 = self.starts.0.max(before);
        }
        if self.loses_lead {
            return Err(io::Error::other("NOT_LEADER_OR_FOLLOWER"));
        }
        Ok((self.starts.1 >= before).then_some(self.starts.1))
    }

    fn partitions(&mut self) -> io::Result<Vec<Partition>> {
        Ok(vec![self.partition.clone(); self.count as usize])
    }

    fn add_partitions(&mut self, total: u32) -> io::Result<()> {
        if self.receives_request() {
            self.count = total;
        }
        Ok(())
    }

    fn topic_on(&mut self, broker: i32) -> io::Result<Option<TopicMetadata>> {
        let partitions = self.partitions()?;
        match self.ids.get(&broker) {
            Some(0) => Err(io::Error::other("no answer")),
            known => Ok(known.map(|number| TopicMetadata { id: id(*number), partitions })),
        }
    }

    fn delete(&mut self, which: TopicId) -> io::Result<bool> {
        assert_eq!(self.controller.map(id), Some(which));
        match std::mem::replace(&mut self.takes_deletions, Ok(true)) {
            Ok(true) => self.controller = None,
            other => return other,
        }
        Ok(true)
    }

    fn create(&mut self, partitions: u32) -> io::Result<()> {
        (self.controller, self.count) = (Some(self.controller.unwrap_or(2)), partitions);
        Ok(())
    }

    fn setting(&mut self, key: &str) -> io::Result<Option<TopicSetting>> {
        let value = self.own.clone().unwrap_or("2".to_string());
        Ok((key == "min.insync.replicas")
            .then_some(TopicSetting { value, is_own: self.own.is_some() }))
    }

    fn change_setting(&mut self, _key: &str, value: Option<&str>) -> io::Result<()> {
        if self.receives_request() {
            self.own = value.map(str::to_string);
        }
        Ok(())
    }

    fn reassign(&mut self, _partition: u32, replicas: &[i32]) -> io::Result<()> {
        if self.receives_request() {
            (self.partition.replicas, self.going_on) = (replicas.to_vec(), true);
        }
        Ok(())
    }

    fn cancel_reassignment(&mut self, _partition: u32) -> io::Result<bool> {
        Ok(std::mem::replace(&mut self.going_on, false))
    }

    fn is_reassigning(&mut self, _partition: u32) -> io::Result<bool> {
        Ok(self.going_on)
    }
}

fn change(key: &str, value: &str) -> TopicFault {
    let text = |text| ConfigText::new(text).expect("short");
    TopicFault::ChangeConfig { key: text(key), value: text(value) }
}

/// The replicas and the former ones.
fn replicas(evidence: &[EvidenceItem]) -> (Value, Value) {
    let value_of = |name| field(evidence, "replicas", name).clone();
    (value_of("replicas"), value_of("former"))
}

/// The leader and the former one.
fn leaders(evidence: &[EvidenceItem]) -> (Value, Value) {
    let value_of = |name| field(evidence, "leader_elected", name).clone();
    (value_of("leader"), value_of("former"))
}

#[test]
fn an_inherited_setting_is_inherited_again_after_healing() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    changes.inject(1, "a-0", Fault::Topic(change("min.insync.replicas", "1")), &mut topic).unwrap();
    let setting = |evidence: &[EvidenceItem]| {
        let value_of =
            |name| field(evidence, "setting_changed", name).as_str().unwrap().to_string();
        [value_of("key"), value_of("value"), value_of("former"), value_of("source")]
    };
    let evidence = changes.probe_effect(1, "a-0", &mut topic).unwrap();
    assert_eq!(setting(&evidence), ["min.insync.replicas", "1", "2", "topic"]);
    assert!(changes.probe_cleared(1, "a-0", &mut topic).is_err());
    changes.heal(1, "a-0", &mut topic).unwrap();
    assert_eq!(topic.own, None);
    let evidence = changes.probe_cleared(1, "a-0", &mut topic).unwrap();
    assert_eq!(setting(&evidence), ["min.insync.replicas", "2", "2", "inherited"]);
}

#[test]
fn a_probe_that_does_not_see_the_change_requests_it_again() {
    let which = Oldest::Percent(50);
    for (part, fault) in [
        ("a-0", change("min.insync.replicas", "1")),
        ("a-0-0", TopicFault::Reassign { to: Replicas::Count(1), cancel: false }),
        ("a-0-0", TopicFault::DeleteRecords { which }),
        ("a-0", TopicFault::AddPartitions { count: 2 }),
    ] {
        let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
        topic.loses_request = true;
        changes.inject(1, part, Fault::Topic(fault), &mut topic).unwrap();
        assert!(!topic.loses_request, "{fault:?} was not requested");
        assert!(changes.probe_effect(1, part, &mut topic).is_err(), "{fault:?}");
        topic.going_on = false;
        changes
            .probe_effect(1, part, &mut topic)
            .unwrap_or_else(|reason| panic!("{fault:?}: {reason}"));
    }
    for (fault, leader) in [(TopicFault::ElectPreferred, 2), (TopicFault::ElectUnclean, -1)] {
        let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
        (topic.partition.leader, topic.loses_request) = (leader, true);
        changes.inject(1, "a-0-0", Fault::Topic(fault), &mut topic).unwrap();
        assert!(changes.probe_effect(1, "a-0-0", &mut topic).is_err());
        assert_eq!((topic.loses_request, topic.elections), (false, 1), "{fault:?}");
    }
}

#[test]
fn a_change_without_effect_fails() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    for (fault, why) in [
        (change("min.insync.replicas", "2"), "min.insync.replicas is 2 already"),
        (change("min.insync", "1"), "a topic has no setting `min.insync`"),
        (
            TopicFault::Reassign {
                to: Replicas::Nodes(NodeList::new(&["n1", "n2", "n3"].map(String::from)).unwrap()),
                cancel: false,
            },
            "its replicas are 1, 2, 3 already",
        ),
    ] {
        let part = if fault.changes_settings() { "a-0" } else { "a-0-0" };
        assert_eq!(
            changes.inject(1, part, Fault::Topic(fault), &mut topic).unwrap_err().to_string(),
            why
        );
        assert!(changes.heal(1, part, &mut topic).is_ok());
        assert_eq!((topic.own.as_ref(), topic.going_on), (None, false));
    }
}

#[test]
fn a_reassignment_keeps_the_leader_and_healing_restores_the_order() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    let fault = TopicFault::Reassign { to: Replicas::Count(1), cancel: false };
    changes.inject(1, "a-0-0", Fault::Topic(fault), &mut topic).unwrap();
    assert!(changes.probe_effect(1, "a-0-0", &mut topic).unwrap_err().contains("in progress"));
    topic.going_on = false;
    let evidence = changes.probe_effect(1, "a-0-0", &mut topic).unwrap();
    assert_eq!(replicas(&evidence), (vec![2].into(), vec![1, 2, 3].into()));
    changes.heal(1, "a-0-0", &mut topic).unwrap();
    (topic.going_on, topic.partition.isr) = (false, vec![2]);
    assert!(changes.probe_cleared(1, "a-0-0", &mut topic).unwrap_err().contains("ISR 2"));
    topic.partition.isr = vec![2, 3, 1];
    let evidence = changes.probe_cleared(1, "a-0-0", &mut topic).unwrap();
    assert_eq!(replicas(&evidence), (vec![1, 2, 3].into(), vec![1, 2, 3].into()));
    let more = TopicFault::Reassign { to: Replicas::Count(4), cancel: false };
    changes.inject(2, "a-0-0", Fault::Topic(more), &mut topic).unwrap();
    assert_eq!(topic.partition.replicas, [2, 1, 3, 4], "the leader first, newcomers last");
}

#[test]
fn a_reassignment_is_cancelled_or_undone_if_it_was_completed() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    let fault = TopicFault::Reassign { to: Replicas::Count(4), cancel: true };
    changes.inject(1, "a-0-0", Fault::Topic(fault), &mut topic).unwrap();
    let evidence = changes.probe_effect(1, "a-0-0", &mut topic).unwrap();
    let target = field(&evidence, "reassignment_in_progress", "target");
    assert_eq!(*target, Value::from(vec![2, 1, 3, 4]));
    changes.heal(1, "a-0-0", &mut topic).unwrap();
    assert!(!topic.going_on);
    // The state after the controller has cancelled it.
    topic.partition.replicas = vec![1, 2, 3];
    let evidence = changes.probe_cleared(1, "a-0-0", &mut topic).unwrap();
    assert_eq!(kinds(&evidence), ["replicas", "reassignment_cancelled"]);

    changes.inject(2, "a-0-0", Fault::Topic(fault), &mut topic).unwrap();
    topic.going_on = false;
    let reason = changes.probe_effect(2, "a-0-0", &mut topic).unwrap_err();
    assert!(reason.contains("completed before it could be cancelled"), "{reason}");
    changes.heal(2, "a-0-0", &mut topic).unwrap();
    assert_eq!((topic.partition.replicas.as_slice(), topic.going_on), (&[1, 2, 3][..], true));
    topic.going_on = false;
    assert_eq!(kinds(&changes.probe_cleared(2, "a-0-0", &mut topic).unwrap()), ["replicas"]);
}

#[test]
fn a_preferred_election_is_confirmed_when_the_first_replica_is_the_leader() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    changes.inject(1, "a-0-0", Fault::Topic(TopicFault::ElectPreferred), &mut topic).unwrap();
    let reason = changes.probe_effect(1, "a-0-0", &mut topic).unwrap_err();
    assert_eq!(reason, "broker 2 is still the leader");
    topic.partition.leader = 1;
    let evidence = changes.probe_effect(1, "a-0-0", &mut topic).unwrap();
    assert_eq!(leaders(&evidence), (1.into(), 2.into()));
    assert!(changes.probe_cleared(1, "a-0-0", &mut topic).is_ok());
    let error =
        changes.inject(2, "b-0", Fault::Topic(TopicFault::ElectPreferred), &mut topic).unwrap_err();
    assert_eq!(error.to_string(), "b-0 is not a partition of topic a-0");
}

#[test]
fn a_record_deletion_is_cleared_when_all_replicas_have_deleted() {
    for (which, before) in [
        (Oldest::Percent(50), 60),
        (Oldest::Percent(100), 110),
        (Oldest::AllBut(0), 110),
        (Oldest::AllBut(30), 80),
    ] {
        let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
        changes
            .inject(1, "a-0-3", Fault::Topic(TopicFault::DeleteRecords { which }), &mut topic)
            .unwrap();
        assert_eq!(
            changes.permanent_change(1, "a-0-3"),
            Some(PermanentChange::RecordsDeleted { partition: 3, from: 10, before })
        );
        let evidence = changes.probe_effect(1, "a-0-3", &mut topic).unwrap();
        assert_eq!(*field(&evidence, "log_start_offset", "offset"), before);
        assert_eq!(*field(&evidence, "log_start_offset", "former"), 10);
        changes.heal(1, "a-0-3", &mut topic).unwrap();
        let reason = changes.probe_cleared(1, "a-0-3", &mut topic).unwrap_err();
        assert!(reason.starts_with("not every live replica has deleted"), "{reason}");
        topic.starts.1 = before;
        let evidence = changes.probe_cleared(1, "a-0-3", &mut topic).unwrap();
        assert_eq!(*field(&evidence, "low_watermark", "offset"), before);
        // The new leader has not deleted the records.
        topic.starts.0 = 10;
        let reason = changes.probe_effect(1, "a-0-3", &mut topic).unwrap_err();
        assert_eq!(reason, format!("log start offset 10 as before, not {before}"));
    }
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    let too_many = TopicFault::DeleteRecords { which: Oldest::AllBut(100) };
    let error = changes.inject(1, "a-0-3", Fault::Topic(too_many), &mut topic).unwrap_err();
    assert_eq!(error.to_string(), "no record to delete: its log has offsets 10 to 110");
    assert_eq!((topic.starts.0, changes.permanent_change(1, "a-0-3")), (10, None));
}

#[test]
fn records_may_be_deleted_after_an_error() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    topic.loses_lead = true;
    let half = TopicFault::DeleteRecords { which: Oldest::Percent(50) };
    assert!(changes.inject(1, "a-0-3", Fault::Topic(half), &mut topic).is_err());
    let removed =
        PermanentChange::RecordsDeleted { partition: 3, from: 10, before: topic.starts.0 };
    assert_eq!((topic.starts.0, changes.permanent_change(1, "a-0-3")), (60, Some(removed)));
}

#[test]
fn new_partitions_are_confirmed_when_all_have_leaders_and_full_isrs() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    changes
        .inject(1, "a-0", Fault::Topic(TopicFault::AddPartitions { count: 2 }), &mut topic)
        .unwrap();
    assert_eq!(
        changes.permanent_change(1, "a-0"),
        Some(PermanentChange::PartitionsAdded { partitions: 3 })
    );
    topic.partition.isr = vec![2];
    let reason = changes.probe_effect(1, "a-0", &mut topic).unwrap_err();
    assert_eq!(reason, "new partition 1 has leader 2, ISR 2");
    topic.partition.isr = vec![2, 1, 3];
    let evidence = changes.probe_effect(1, "a-0", &mut topic).unwrap();
    assert_eq!(*field(&evidence, "partitions_added", "partitions"), 3);
    assert_eq!(*field(&evidence, "partitions_added", "former"), 1);
    assert_eq!(changes.probe_cleared(1, "a-0", &mut topic), Ok(evidence));
    topic.count = 1;
    let reason = changes.probe_effect(1, "a-0", &mut topic).unwrap_err();
    assert_eq!(reason, "the topic has 1 partitions, not 3");
}

#[test]
fn an_unclean_election_needs_a_partition_without_a_leader() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    let refused =
        changes.inject(1, "a-0-0", Fault::Topic(TopicFault::ElectUnclean), &mut topic).unwrap_err();
    assert_eq!(refused.to_string(), "it has a leader, broker 2");
    (topic.partition.leader, topic.partition.isr) = (-1, vec![2]);
    changes.inject(1, "a-0-0", Fault::Topic(TopicFault::ElectUnclean), &mut topic).unwrap();
    assert_eq!(changes.probe_effect(1, "a-0-0", &mut topic).unwrap_err(), "it has no leader");
    topic.partition.leader = 3;
    let evidence = changes.probe_effect(1, "a-0-0", &mut topic).unwrap();
    assert_eq!(leaders(&evidence), (3.into(), Value::Null));
    assert_eq!(*field(&evidence, "leader_elected", "former_isr"), Value::from(vec![2]));
    assert!(changes.probe_cleared(1, "a-0-0", &mut topic).is_ok());
}

#[test]
fn a_topic_is_recreated_once_deleted_and_confirmed_when_every_broker_knows_it() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    topic.count = 3;
    changes.inject(1, "a-0", Fault::Topic(TopicFault::Recreate), &mut topic).unwrap();
    assert_eq!(
        changes.permanent_change(1, "a-0"),
        Some(PermanentChange::Recreated { new_id: None })
    );
    assert_eq!((topic.controller, topic.count), (None, 3));
    topic.ids.retain(|broker, _| *broker == 3);
    let reason = changes.probe_effect(1, "a-0", &mut topic).unwrap_err();
    assert_eq!(
        (reason.as_str(), topic.controller),
        ("broker 3 still knows the deleted topic", None)
    );
    // A broker that does not respond delays only the confirmation.
    topic.ids = [(4, 0)].into();
    let reason = changes.probe_effect(1, "a-0", &mut topic).unwrap_err();
    assert_eq!(reason, "no broker knows the new topic yet");
    assert_eq!((topic.controller, topic.count), (Some(2), 3), "with as many partitions");
    topic.ids = [(1, 2), (2, 2), (3, 2), (4, 0)].into();
    let reason = changes.probe_effect(1, "a-0", &mut topic).unwrap_err();
    assert_eq!(reason, "broker 4 does not answer: no answer");
    // It runs again, with outdated metadata.
    topic.ids.insert(4, 1);
    let reason = changes.probe_effect(1, "a-0", &mut topic).unwrap_err();
    assert_eq!(reason, "broker 4 still knows the deleted topic");
    topic.ids.insert(4, 2);
    topic.partition.isr = vec![2];
    let reason = changes.probe_effect(1, "a-0", &mut topic).unwrap_err();
    assert_eq!(reason, "on broker 1 a partition of the new topic has leader 2, ISR 2");
    topic.partition.isr = vec![1, 2, 3];
    assert_eq!(
        changes.permanent_change(1, "a-0"),
        Some(PermanentChange::Recreated { new_id: None })
    );
    let evidence = changes.probe_effect(1, "a-0", &mut topic).unwrap();
    assert_eq!(*field(&evidence, "topic_recreated", "topic_id"), "AgICAgICAgICAgICAgICAg");
    assert_eq!(*field(&evidence, "topic_recreated", "former"), "AQEBAQEBAQEBAQEBAQEBAQ");
    assert_eq!(
        changes.permanent_change(1, "a-0"),
        Some(PermanentChange::Recreated { new_id: Some(id(2)) })
    );
    changes.heal(1, "a-0", &mut topic).unwrap();
    assert_eq!(changes.probe_cleared(1, "a-0", &mut topic), Ok(evidence));
}

#[test]
fn a_recreated_topic_is_confirmed_without_dead_brokers() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    changes.inject(1, "a-0", Fault::Topic(TopicFault::Recreate), &mut topic).unwrap();
    topic.dead = vec![3];
    topic.ids = [(1, 2), (2, 2), (4, 2), (3, 0)].into();
    topic.partition.isr = vec![1, 2];
    let evidence = changes.probe_effect(1, "a-0", &mut topic).unwrap();
    assert_eq!(*field(&evidence, "topic_recreated", "dead_brokers"), Value::from(vec![3]));
    topic.dead = Vec::new();
    topic.ids.insert(3, 1);
    let reason = changes.probe_cleared(1, "a-0", &mut topic).unwrap_err();
    assert_eq!(reason, "broker 3 still knows the deleted topic");
    topic.dead = vec![1, 2, 3, 4];
    assert_eq!(changes.probe_cleared(1, "a-0", &mut topic).unwrap_err(), "no broker runs");
}

#[test]
fn a_refused_deletion_changes_nothing_and_a_lost_one_is_repeated() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    topic.takes_deletions = Err(io::Error::other("TOPIC_DELETION_DISABLED"));
    assert!(changes.inject(1, "a-0", Fault::Topic(TopicFault::Recreate), &mut topic).is_err());
    assert_eq!(changes.permanent_change(1, "a-0"), None);
    assert_eq!(changes.probe_cleared(1, "a-0", &mut topic), Ok(vec![nothing_to_undo()]));
    topic.takes_deletions = Ok(false);
    changes.inject(2, "a-0", Fault::Topic(TopicFault::Recreate), &mut topic).unwrap();
    assert!(changes.permanent_change(2, "a-0").is_some() && topic.controller.is_some());
    assert!(
        changes
            .probe_cleared(2, "a-0", &mut topic)
            .unwrap_err()
            .ends_with("still knows the deleted topic")
    );
    assert_eq!(topic.controller, None);
    topic.ids = [1, 2, 3, 4].map(|broker| (broker, 0)).into();
    let failed =
        changes.inject(3, "a-0", Fault::Topic(TopicFault::Recreate), &mut topic).unwrap_err();
    assert_eq!(failed.to_string(), "no answer");
    topic.ids = BTreeMap::new();
    let error =
        changes.inject(3, "a-0", Fault::Topic(TopicFault::Recreate), &mut topic).unwrap_err();
    assert_eq!(error.to_string(), "no broker knows the topic");
}

#[test]
fn another_replica_is_chosen_if_the_first_left_the_isr() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    topic.partition.isr = vec![1, 2, 3];
    changes.inject(1, "a-0-0", Fault::Topic(TopicFault::TransferLeadership), &mut topic).unwrap();
    let _ = changes.probe_effect(1, "a-0-0", &mut topic);
    assert_eq!(topic.partition.replicas, [1, 2, 3]);
    topic.partition.isr = vec![2, 3];
    let _ = changes.probe_effect(1, "a-0-0", &mut topic);
    assert_eq!(topic.partition.replicas, [3, 1, 2]);
    (topic.going_on, topic.partition.leader) = (false, 3);
    assert!(changes.probe_effect(1, "a-0-0", &mut topic).is_ok());
    topic.partition.isr = vec![2];
    topic.partition.leader = 2;
    let error = changes.probe_effect(1, "a-0-0", &mut topic).unwrap_err();
    assert_eq!(error, "no other replica is in sync");
}

#[test]
fn leadership_is_transferred_and_the_replica_order_restored() {
    let (mut changes, mut topic) = (MechanismTester::<TopicChanges>::default(), fake());
    topic.partition.isr = vec![3, 2];
    changes.inject(1, "a-0-0", Fault::Topic(TopicFault::TransferLeadership), &mut topic).unwrap();
    let reason = changes.probe_effect(1, "a-0-0", &mut topic).unwrap_err();
    assert_eq!(reason, "replicas 1, 2, 3, not 3, 1, 2");
    assert!(changes.probe_effect(1, "a-0-0", &mut topic).unwrap_err().contains("in progress"));
    assert_eq!((topic.partition.replicas.as_slice(), topic.elections), ([3, 1, 2].as_slice(), 0));
    topic.going_on = false;
    let reason = changes.probe_effect(1, "a-0-0", &mut topic).unwrap_err();
    assert_eq!(reason, "broker 2 is still the leader");
    assert_eq!(topic.elections, 1, "the probe requests the election");
    topic.partition.leader = 3;
    let evidence = changes.probe_effect(1, "a-0-0", &mut topic).unwrap();
    assert_eq!(leaders(&evidence), (3.into(), 2.into()));
    assert_eq!(replicas(&evidence), (vec![3, 1, 2].into(), vec![1, 2, 3].into()));
    assert!(changes.probe_cleared(1, "a-0-0", &mut topic).is_err());
    changes.heal(1, "a-0-0", &mut topic).unwrap();
    topic.going_on = false;
    let evidence = changes.probe_cleared(1, "a-0-0", &mut topic).unwrap();
    assert_eq!(replicas(&evidence), (vec![1, 2, 3].into(), vec![1, 2, 3].into()));
    for (leader, isr, why) in
        [(-1, vec![1], "it has no leader"), (2, vec![2], "no other replica is in sync")]
    {
        (topic.partition.leader, topic.partition.isr) = (leader, isr);
        let error =
            changes.inject(2, "a-0-0", Fault::Topic(TopicFault::TransferLeadership), &mut topic);
        assert_eq!(error.unwrap_err().to_string(), why);
    }
}
