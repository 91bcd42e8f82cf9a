//! The promises about share groups (KIP-932).

use crate::Inputs;
use crate::ruling::{Ruling, broken_unless_lifted, judge_findings, unknown_if_destroyed};
use crate::timeline::{Election, LeaderChange, SLACK_MS, Timeline};
use model::fault::FaultRecord;
use model::finding::{Evidence, Finding, Kind, NEAR_DELIVERY_LIMIT};
use model::verdict::Promise;

/// `None`: the run had no share group.
pub(crate) fn delivery(inputs: &Inputs) -> Option<Promise> {
    inputs.check(Kind::ShareNotProcessed)?;
    let promised = "a share group gets each record until a member accepts or rejects it, \
                    or until its limit of deliveries";
    Some(judge_findings("delivery", promised, &[Kind::ShareNotProcessed], inputs, |finding| {
        if finding.outcome.as_deref() == Some(NEAR_DELIVERY_LIMIT) {
            return Ruling::Unknown(
                "the records were near their limit of deliveries, and deliveries that no member \
                 received count too"
                    .into(),
            );
        }
        if inputs.faults.iter().any(|fault| may_lose_deliveries(fault, finding)) {
            return Ruling::Unknown(
                "a fault on the clients' connections may have kept all permitted deliveries from \
                 the members"
                    .into(),
            );
        }
        broken_unless_destroyed(finding, inputs)
    }))
}

/// `None`: the run had no share group.
pub(crate) fn acknowledgements(inputs: &Inputs) -> Option<Promise> {
    inputs.check(Kind::ShareDeliveredAgain)?;
    let promised = "once a leader has confirmed that a record is accepted or rejected, \
                    neither it nor a later leader delivers it again";
    let kinds = [Kind::ShareDeliveredAgain];
    Some(judge_findings("acknowledgements", promised, &kinds, inputs, |finding| {
        match may_be_from_replaced_leader(finding, inputs) {
            Some(false) => broken_unless_destroyed(finding, inputs),
            Some(true) => Ruling::NotCovered(
                "the leader changed between the write and its acceptance, and a replaced leader \
                 delivers records until it learns of its successor"
                    .into(),
            ),
            None => Ruling::Unknown("the leaders of the partition were not observed".into()),
        }
    }))
}

fn broken_unless_destroyed(finding: &Finding, inputs: &Inputs) -> Ruling {
    match broken_unless_lifted(finding, inputs) {
        Ruling::Broken => unknown_if_destroyed("state", inputs).unwrap_or(Ruling::Broken),
        ruling => ruling,
    }
}

/// When the first record of a finding was sent.
fn sent_ms(finding: &Finding) -> u64 {
    let sends = finding.evidence.iter().filter(|step| step.what == "send");
    sends.map(|step| step.at_ms).min().unwrap_or(0)
}

/// Whether the fault acted on the clients' connections while the records existed. A broker counts a
/// delivery whose response is lost.
fn may_lose_deliveries(fault: &FaultRecord, finding: &Finding) -> bool {
    fault.asked_ms.is_some()
        && fault.cleared_ms.is_none_or(|cleared_ms| cleared_ms >= sent_ms(finding))
        && fault.sides().any(|side| side == "clients")
}

/// Whether the broker that delivered the records again may have led the partition before the one
/// that confirmed them. It then had the records, so the confirming broker was elected after they
/// were sent. `None`: not known.
fn may_be_from_replaced_leader(finding: &Finding, inputs: &Inputs) -> Option<bool> {
    let step = |what: &str| finding.evidence.iter().find(|step: &&Evidence| step.what == what);
    let (confirmed, delivered) = (step("confirmed")?, step("delivered")?);
    let (confirming, delivering) = (confirmed.broker?, delivered.broker?);
    if delivering == confirming {
        return Some(false);
    }
    let log = inputs.log(finding.log)?;
    let timeline = Timeline::new(log, inputs);
    let sent_ms = sent_ms(finding);
    // A broker that joins the ISR has fetched from the leader, so it knows that it was replaced.
    let mut joins_ms = timeline.states.windows(2).filter_map(|pair| {
        let (before, after) = (pair[0], pair[1]);
        let has_joined = after.isr.contains(&delivering) && !before.isr.contains(&delivering);
        (has_joined && after.leader != delivering).then_some(after.at_ms)
    });
    let joined_ms = joins_ms.rfind(|at_ms| *at_ms <= confirmed.at_ms);
    let from_ms = sent_ms.max(joined_ms.unwrap_or(0));
    // An observation is later than the election, so this leader was elected before that time.
    let leader = timeline.states.iter().rfind(|state| state.at_ms <= from_ms)?.leader;
    let is_between = |change: &LeaderChange| {
        change.at_ms > from_ms && change.since_ms <= confirmed.at_ms.saturating_add(SLACK_MS)
    };
    let changes: Vec<LeaderChange> =
        timeline.leader_changes().into_iter().filter(is_between).collect();
    let was_elected_later =
        leader != confirming || changes.iter().any(|change| change.to == confirming);
    let may_have_led = timeline.leaders(from_ms, confirmed.at_ms).contains(&delivering)
        || changes.iter().any(|change| change.election != Election::Clean);
    Some(was_elected_later && may_have_led)
}
