//! Translates the faults of a scenario into the steps of a recipe.
//!
//! A fault or an event without an arm here is refused, so a new one needs no change.

use crate::schedule::{
    ClusterEvent, FailingOp, FaultKind, FaultTarget, Messages, Peers, Scenario, ScheduledFault,
};
use plan::Millis;
use toml::{Table, Value, toml};

/// The timeouts of the profile `fast` are about twice those of the simulation.
const SCALE: u64 = 2;
/// A real fault must last long enough to meet a request or a write.
const HOLD_MS_MIN: u64 = 100;

/// The steps, and about how long they take. A simulation ends at a violated invariant, which
/// clients may see only after an election, so the last step kills the leader.
pub fn from_scenario(scenario: &Scenario) -> Result<(Vec<Table>, u64), String> {
    let mut faults = Vec::from_iter(&scenario.faults);
    faults.sort_by_key(|fault| fault.at_ms);
    let mut now_ms = faults.first().ok_or("the schedule has no fault")?.at_ms;
    let mut recipe = Recipe { scenario, steps: Vec::new(), same: "one".into(), last: None };
    for (number, fault) in (1..).zip(faults) {
        recipe.add(&format!("f{number}"), fault)?;
    }
    recipe.steps.sort_by_key(|(at_ms, _)| *at_ms);
    let (mut steps, mut run_ms) = (Vec::new(), 6_000);
    for (at_ms, step) in recipe.steps {
        steps.extend((at_ms > now_ms).then(|| pause(at_ms - now_ms)));
        run_ms += SCALE * (at_ms - now_ms);
        now_ms = at_ms;
        steps.extend(end_of_conflict(&steps, &step));
        steps.push(step);
    }
    steps.extend([
        pause(500),
        toml! { do = "kill" on = "leader" },
        wait(toml! { wait = "leader" }),
    ]);
    Ok((steps, run_ms))
}

/// A plan's next fault on the same process or partition must wait until the last one is cleared.
fn end_of_conflict(earlier: &[Table], step: &Table) -> Option<Table> {
    let on = step.get("on")?.as_str()?;
    let has_same_target = |other: &&Table| {
        other.get("on").and_then(Value::as_str) == Some(on.trim_start_matches("previous-"))
            && other.get("pick") == step.get("pick")
    };
    let id = earlier.iter().rfind(has_same_target)?.get("id")?;
    let is_healed = earlier.iter().any(|other| other.get("heal") == Some(id));
    is_healed.then(|| wait(toml! { wait = "cleared" step = (id.clone()) }))
}

struct Recipe<'a> {
    scenario: &'a Scenario,
    /// With their simulated times.
    steps: Vec<(u64, Table)>,
    /// The role of [`FaultTarget::Same`].
    same: String,
    /// The id, the start and the end of the last fault.
    last: Option<(String, u64, u64)>,
}

impl Recipe<'_> {
    fn add(&mut self, id: &str, fault: &ScheduledFault) -> Result<(), String> {
        let event_ms = fault.upon.map(|event| self.await_event(event, fault.at_ms)).transpose()?;
        let at_ms = event_ms.unwrap_or(fault.at_ms) + fault.after_ms;
        let mut step = self.fault(&fault.kind)?;
        // `follower first` is a role with its pick.
        let on = step.get("on").and_then(Value::as_str).unwrap_or_default().to_owned();
        if let Some((role, pick)) = on.split_once(' ') {
            step.extend(toml! { on = (role) pick = (pick) });
        }
        step.insert("id".into(), id.into());
        let delay_ms = fault.kind.messages().map_or(0, |messages| messages.delay_ms);
        let end_ms = at_ms + (fault.for_ms + delay_ms).max(HOLD_MS_MIN);
        // Healing would undo what the simulation leaves in place.
        let stays = matches!(
            step["do"].as_str(),
            Some("reassign" | "change-config" | "add-voter" | "remove-voter")
        );
        // But two changes of the same thing cannot overlap.
        let is_same =
            |earlier: &Table| ["do", "key"].iter().all(|key| earlier.get(*key) == step.get(*key));
        if let Some((_, former)) = self.steps.iter().rfind(|(_, earlier)| stays && is_same(earlier))
        {
            self.steps.push((at_ms, toml! { heal = (former["id"].clone()) }));
        }
        self.steps.push((at_ms, step));
        self.steps.extend((!stays).then(|| (end_ms, toml! { heal = (id) })));
        self.last = Some((id.into(), at_ms, end_ms));
        Ok(())
    }

    /// Assumes that the last fault, or its end, causes the event. Returns the time of the wait.
    fn await_event(&mut self, event: ClusterEvent, from_ms: u64) -> Result<u64, String> {
        use ClusterEvent::*;
        let Some((id, start_ms, end_ms)) = self.last.clone() else { return Ok(from_ms) };
        let (at_ms, step) = match event {
            ProcessEnded => return Ok(from_ms.max(start_ms)),
            ProcessStarted => (end_ms, toml! { wait = "cleared" step = (id) }),
            BrokerFenced => (start_ms, toml! { wait = "fenced" step = (id) }),
            BrokerUnfenced => (end_ms, toml! { wait = "unfenced" step = (id) }),
            IsrShrunk => (start_ms, toml! { wait = "isr-changed" since = (id) }),
            IsrExpanded => (end_ms, toml! { wait = "isr-changed" since = (id) }),
            LeaderElected | LeaderReplaced => {
                self.same =
                    if event == LeaderElected { "leader" } else { "previous-leader" }.into();
                (start_ms, toml! { wait = "leader-changed" since = (id) })
            }
            ControllerElected => {
                self.same = "controller".into();
                (start_ms, toml! { wait = "controller-changed" since = (id) })
            }
            _ => return Err(format!("a recipe cannot wait for the event {}", name_of(&event))),
        };
        self.steps.push((at_ms.max(from_ms), wait(step)));
        Ok(at_ms.max(from_ms))
    }

    fn fault(&mut self, kind: &FaultKind) -> Result<Table, String> {
        use FaultKind::*;
        let (mut step, target) = match kind {
            Kill { target } => (toml! { do = "kill" }, target),
            PowerLoss { target } => (toml! { do = "power-loss" }, target),
            Shutdown { target } => (toml! { do = "terminate" }, target),
            Stall { target } => (toml! { do = "stall" }, target),
            Wipe { target } => (toml! { do = "wipe" }, target),
            OldSnapshot { target, .. } => (toml! { do = "old-snapshot" }, target),
            Isolate { target } => (toml! { do = "isolate" }, target),
            Reset { target } => (toml! { do = "reset" peers = "all" }, target),
            ForgetConnections { target } => (toml! { do = "half-open" peers = "all" }, target),
            SlowDisk { target, .. } => (toml! { do = "slow" delay = "50ms" }, target),
            DiskError { target, op: FailingOp::Sync } => (toml! { do = "fsync-error" }, target),
            DiskError { target, op } => {
                (toml! { do = "io-error" operation = (name_of(op)) }, target)
            }
            DiskFull { target } => (toml! { do = "full" }, target),
            BitRot { target } => (toml! { do = "bit-flip" }, target),
            AddVoter { target } => (toml! { do = "add-voter" }, target),
            RemoveVoter { target } => (toml! { do = "remove-voter" }, target),
            ClockJump { target, by_ms } => {
                (toml! { do = "clock-jump" by = (format!("{by_ms}ms")) }, target)
            }
            SlowNetwork { target, delay_us_mean: us } => {
                (toml! { do = "delay" peers = "all" delay = (time(us.div_ceil(1_000))) }, target)
            }
            Cut { from, to, one_way } => {
                let peers = self.role(to).split(' ').next().unwrap_or_default().to_owned();
                let direction = if *one_way { "out" } else { "both" };
                (toml! { do = "cut" peers = (peers) direction = (direction) }, from)
            }
            _ => return self.without_target(kind),
        };
        let on = self.role(target);
        self.same = if on == "leader" { "previous-leader".into() } else { on.clone() };
        step.insert("on".into(), on.into());
        Ok(step)
    }

    fn without_target(&self, kind: &FaultKind) -> Result<Table, String> {
        use FaultKind::*;
        let producers = self.scenario.producers.len();
        Ok(match kind {
            PowerLossOfAll { .. } => toml! { do = "power-loss" on = "all" },
            Partition { .. } => toml! { do = "split" shape = "halves" },
            RestartClient { client } if *client < producers => toml! { do = "kill-producer" },
            // librdkafka has no process to kill; a stalled member leaves its group too.
            RestartClient { .. } => toml! { do = "stall-consumer" },
            PauseClient { client } if *client >= producers => toml! { do = "stall-consumer" },
            OverlapClient { .. } => toml! { do = "fence" },
            ElectPreferred => toml! { do = "elect-preferred" },
            CreatePartitions { .. } => toml! { do = "add-partitions" },
            RecreateTopic { .. } => toml! { do = "delete-and-recreate-topic" },
            AlterTopic { key, value, .. } => {
                toml! { do = "change-config" key = (key.as_str()) value = (value.as_str()) }
            }
            DeleteRecords { percent, .. } => {
                toml! { do = "delete-records" on = "topic" percent = (*percent) }
            }
            Reassign { replicas, .. } if !replicas.is_empty() => {
                let to: Vec<String> = replicas.iter().map(|id| format!("n{id}")).collect();
                toml! { do = "reassign" on = "partition" to = (to) }
            }
            DelayApi(of) => self.hold(of, toml! { do = "hold-request" disconnect = false }),
            LoseRequest(of) | HoldRequest(of) => self.hold(of, toml! { do = "hold-request" }),
            LoseResponse(of) | DelayResponse(of) => self.hold(of, toml! { do = "hold-response" }),
            _ => return Err(format!("plans have no such fault: {}", name_of(kind))),
        })
    }

    /// For its sender, a message that is held until after the retry is as good as lost.
    fn hold(&self, messages: &Messages, mut step: Table) -> Table {
        let on = messages.target.as_ref().map_or("all".into(), |target| self.role(target));
        let api = match messages.api.as_str() {
            "fetch" if on.starts_with('c') && on != "coordinator" => "quorum-fetch",
            api => api,
        };
        step.extend(toml! { on = (on) api = (api) });
        if messages.peers == Peers::Nodes || messages.peers == Peers::All && api == "fetch" {
            step.insert("peers".into(), "nodes".into());
        }
        step
    }

    fn role(&self, target: &FaultTarget) -> String {
        let brokers = self.scenario.cluster.brokers;
        match target {
            FaultTarget::Node(id) if *id <= brokers => format!("n{id}"),
            FaultTarget::Node(id) => format!("c{}", id - brokers),
            FaultTarget::Leader(..) => "leader".into(),
            FaultTarget::Follower(_, _, 0) => "follower first".into(),
            FaultTarget::Follower(..) => "follower second".into(),
            FaultTarget::Controller => "controller".into(),
            FaultTarget::Voter(_) => "controller-follower".into(),
            FaultTarget::Observer(_) => "controller-observer".into(),
            FaultTarget::Coordinator(_) => "coordinator".into(),
            FaultTarget::CoordinatorFollower(..) => "one".into(),
            FaultTarget::Same => self.same.clone(),
        }
    }
}

fn time(simulated_ms: u64) -> String {
    Millis(SCALE * simulated_ms).to_string()
}

fn pause(simulated_ms: u64) -> Table {
    toml! { wait = "time" for = (time(simulated_ms)) }
}

fn wait(mut step: Table) -> Table {
    step.insert("otherwise".into(), "go-on".into());
    step
}

/// Of a fault or a variant without fields, as in a schedule file.
fn name_of(value: &impl serde::Serialize) -> String {
    let value = Value::try_from(value).unwrap_or("unknown".into());
    value.get("fault").unwrap_or(&value).as_str().unwrap_or_default().into()
}
