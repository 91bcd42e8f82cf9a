use super::*;
use crate::mechanism::fake_nodes::{FakeNodes, MechanismTester};
use crate::nodes::quorum_admin::QuorumAdmin;
use crate::probe::testing::field;
use model::evidence::Value;

/// A fake quorum of three voters and an observer. The test commits changes by the high watermark.
struct Fake {
    now: QuorumReplicas,
    /// There is no leader, or it does not respond.
    is_silent: bool,
    /// The error for the next change.
    refuses: Option<&'static str>,
    /// The changes that were made: added or removed.
    requests: Vec<(bool, QuorumReplica)>,
}

fn replica(id: i32) -> QuorumReplica {
    QuorumReplica { id, directory: [id as u8; 16] }
}

fn fake() -> Fake {
    let now = QuorumReplicas {
        leader: 1,
        epoch: 5,
        voters: [1, 2, 3].map(replica).to_vec(),
        observers: vec![replica(4)],
        log_end_offset: Some(70),
        high_watermark: 70,
    };
    Fake { now, is_silent: false, refuses: None, requests: Vec::new() }
}

impl Fake {
    fn take(&mut self, votes: bool, which: QuorumReplica) -> io::Result<()> {
        assert!(!self.is_silent, "no change is requested without an answer");
        if let Some(why) = self.refuses {
            return Err(io::Error::other(why));
        }
        let QuorumReplicas { voters, observers, log_end_offset, .. } = &mut self.now;
        let (from, to) = if votes { (observers, voters) } else { (voters, observers) };
        assert!(from.contains(&which), "{which:?}");
        from.retain(|member| *member != which);
        to.push(which);
        *log_end_offset = log_end_offset.map(|end| end + 1);
        self.requests.push((votes, which));
        Ok(())
    }
}

impl QuorumAdmin for Fake {
    fn controller_id(&self, node: &str) -> Option<i32> {
        node.strip_prefix('c')?.parse().ok().filter(|id| (1..=4).contains(id))
    }

    fn quorum(&mut self) -> io::Result<QuorumReplicas> {
        match self.is_silent {
            true => Err(io::Error::other("no answer in time")),
            false => Ok(self.now.clone()),
        }
    }

    fn add_voter(&mut self, voter: QuorumReplica) -> io::Result<()> {
        self.take(true, voter)
    }

    fn remove_voter(&mut self, voter: QuorumReplica) -> io::Result<()> {
        self.take(false, voter)
    }
}

impl<'a> From<&'a mut Fake> for FakeNodes<'a> {
    fn from(quorum: &'a mut Fake) -> Self {
        FakeNodes { quorum: Some(quorum), ..FakeNodes::default() }
    }
}

/// The node has a process.
fn running(quorum: &mut Fake) -> FakeNodes<'_> {
    FakeNodes { pid: Some(1), ..quorum.into() }
}

const FAULT: u32 = 7;

/// The node's role, the voters, and the former voters.
fn quorum(evidence: &[EvidenceItem]) -> (Value, Value, Value) {
    let value_of = |name| field(evidence, "quorum_voters", name).clone();
    (value_of("role"), value_of("voters"), value_of("former"))
}

#[test]
fn a_voter_is_removed_and_added_again_once_each_change_is_committed() {
    let (mut votes, mut admin) = (MechanismTester::<VoterChanges>::default(), fake());
    votes.inject(FAULT, "c1", Fault::Voter(VoterFault::Remove), &mut admin).unwrap();
    assert!(
        votes.probe_cleared(FAULT + 1, "c1", running(&mut admin)).is_ok(),
        "no change was requested"
    );
    let reason = votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap_err();
    assert!(reason.ends_with("the change was requested just now"), "{reason}");
    let reason = votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap_err();
    assert!(reason.ends_with("not committed yet"), "{reason}");
    (admin.now.high_watermark, admin.now.leader) = (71, 2);
    let evidence = votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap();
    assert_eq!(quorum(&evidence), ("observer".into(), vec![2, 3].into(), vec![1, 2, 3].into()));
    assert_eq!(*field(&evidence, "quorum_voters", "leader"), 2);
    votes.probe_cleared(FAULT, "c1", running(&mut admin)).unwrap_err();
    admin.now.high_watermark = 72;
    let evidence = votes.probe_cleared(FAULT, "c1", running(&mut admin)).unwrap();
    assert_eq!(quorum(&evidence), ("voter".into(), vec![1, 2, 3].into(), vec![1, 2, 3].into()));
    assert_eq!(admin.requests, [(false, replica(1)), (true, replica(1))]);
}

#[test]
fn an_observer_is_added_and_removed_again() {
    let (mut votes, mut admin) = (MechanismTester::<VoterChanges>::default(), fake());
    votes.inject(FAULT, "c4", Fault::Voter(VoterFault::Add), &mut admin).unwrap();
    votes.probe_effect(FAULT, "c4", running(&mut admin)).unwrap_err();
    admin.now.high_watermark = 71;
    let evidence = votes.probe_effect(FAULT, "c4", running(&mut admin)).unwrap();
    assert_eq!(quorum(&evidence), ("voter".into(), vec![1, 2, 3, 4].into(), vec![1, 2, 3].into()));
    // A dead voter can be removed.
    votes.probe_cleared(FAULT, "c4", &mut admin).unwrap_err();
    (admin.now.high_watermark, admin.now.observers) = (72, Vec::new());
    let evidence = votes.probe_cleared(FAULT, "c4", &mut admin).unwrap();
    assert_eq!(quorum(&evidence), ("none".into(), vec![1, 2, 3].into(), vec![1, 2, 3].into()));
}

#[test]
fn changes_without_effect_and_the_removal_of_the_only_voter_fail() {
    let (mut votes, mut admin) = (MechanismTester::<VoterChanges>::default(), fake());
    let mut refused = |node: &str, fault, admin: &mut Fake| {
        votes.inject(FAULT, node, Fault::Voter(fault), admin).unwrap_err().to_string()
    };
    assert_eq!(refused("c2", VoterFault::Add, &mut admin), "it is a voter already, of 1, 2, 3");
    assert_eq!(
        refused("c4", VoterFault::Remove, &mut admin),
        "it is not one of the voters 1, 2, 3"
    );
    assert_eq!(refused("n1", VoterFault::Remove, &mut admin), "there is no controller n1");
    admin.now.voters.truncate(1);
    assert_eq!(refused("c1", VoterFault::Remove, &mut admin), "it is the only voter");
}

#[test]
fn a_missing_change_is_requested_again_if_the_leader_answers() {
    let (mut votes, mut admin) = (MechanismTester::<VoterChanges>::default(), fake());
    admin.is_silent = true;
    votes.inject(FAULT, "c3", Fault::Voter(VoterFault::Remove), &mut admin).unwrap();
    let reason = votes.probe_effect(FAULT, "c3", running(&mut admin)).unwrap_err();
    assert_eq!(reason, "no answer in time");
    admin.is_silent = false;
    admin.refuses = Some("REQUEST_TIMED_OUT");
    let reason = votes.probe_effect(FAULT, "c3", running(&mut admin)).unwrap_err();
    assert!(reason.ends_with("; REQUEST_TIMED_OUT"), "{reason}");
    admin.refuses = None;
    votes.probe_effect(FAULT, "c3", running(&mut admin)).unwrap_err();
    admin.now.high_watermark = 71;
    let evidence = votes.probe_effect(FAULT, "c3", running(&mut admin)).unwrap();
    assert_eq!(*field(&evidence, "quorum_voters", "former"), Value::from(vec![1, 2, 3]));
    // A node without a process is not added. Once it runs it is, although the quorum does not
    // report its directory.
    let reason = votes.probe_cleared(FAULT, "c3", &mut admin).unwrap_err();
    assert!(reason.ends_with("its process does not run"), "{reason}");
    assert_eq!(admin.requests.len(), 1);
    votes.probe_cleared(FAULT, "c3", running(&mut admin)).unwrap_err();
    assert_eq!(admin.requests.last(), Some(&(true, replica(3))));
}

#[test]
fn a_change_is_committed_although_the_log_keeps_growing() {
    let (mut votes, mut admin) = (MechanismTester::<VoterChanges>::default(), fake());
    votes.inject(FAULT, "c1", Fault::Voter(VoterFault::Remove), &mut admin).unwrap();
    votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap_err();
    // A leader that was removed has no log end offset.
    admin.now.log_end_offset = None;
    votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap_err();
    (admin.now.leader, admin.now.epoch, admin.now.log_end_offset) = (2, 6, Some(80));
    votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap_err();
    (admin.now.log_end_offset, admin.now.high_watermark) = (Some(90), 79);
    votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap_err();
    // The offsets of another leader are not comparable.
    (admin.now.epoch, admin.now.high_watermark) = (7, 85);
    votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap_err();
    (admin.now.log_end_offset, admin.now.high_watermark) = (Some(100), 90);
    votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap();
}

#[test]
fn a_voter_that_became_the_only_one_is_not_removed() {
    let (mut votes, mut admin) = (MechanismTester::<VoterChanges>::default(), fake());
    votes.inject(FAULT, "c1", Fault::Voter(VoterFault::Remove), &mut admin).unwrap();
    admin.now.voters.truncate(1);
    let reason = votes.probe_effect(FAULT, "c1", running(&mut admin)).unwrap_err();
    assert!(reason.ends_with("the only voter is not removed"), "{reason}");
    assert!(admin.requests.is_empty());
}
