//! The commands that fix a risk, and the files that they read. The audit never runs them.
//!
//! Replicas are added before `min.insync.replicas` is raised, because the other order stops writes.
//! A reassignment keeps as many replicas as it can, and the preferred leader if that is up. It
//! does not know the sizes of partitions or disks.

use crate::layout::Layout;
use crate::risk::{Remedy, Risk};
use crate::snapshot::{MIN_ISR, Snapshot, UNCLEAN};
use model::settings::DurabilityModel;
use plan::shell::quoted;
use reports::audit::Step;
use std::collections::BTreeSet;
use std::path::PathBuf;

/// What the commands of a fix need to reach the cluster and their files.
#[derive(Default)]
pub struct Commands {
    pub bootstrap: String,
    pub command_config: Option<String>,
    /// Where the files will be.
    pub directory: PathBuf,
}

/// Writes the steps that fix each risk, and collects the files that those read.
pub(crate) struct Writer<'a> {
    snapshot: &'a Snapshot,
    commands: &'a Commands,
    /// The name and the content of each file.
    pub files: Vec<(String, String)>,
}

impl<'a> Writer<'a> {
    pub fn new(snapshot: &'a Snapshot, commands: &'a Commands) -> Writer<'a> {
        Writer { snapshot, commands, files: Vec::new() }
    }

    pub fn steps(&mut self, risk: &Risk) -> Vec<Step> {
        match &risk.remedy {
            Remedy::Manual(text) => vec![Step::Instruction(text.clone())],
            Remedy::Tool(tool, arguments) => vec![Step::Command(self.command(tool, arguments))],
            Remedy::Relayout { from, to } => self.relayout(risk, *from, *to),
        }
    }

    fn relayout(&mut self, risk: &Risk, from: Layout, to: Layout) -> Vec<Step> {
        let mut steps = Vec::new();
        if (from.replicas, from.in_one_rack) != (to.replicas, to.in_one_rack) {
            let best = place(self.snapshot, &[], to.replicas, 0);
            let is_about_racks = from.in_one_rack > 1;
            let lacks_racks =
                is_about_racks && self.snapshot.most_in_one_rack(&best) > to.in_one_rack;
            if best.len() < to.replicas || lacks_racks {
                let racks = if is_about_racks { " in three racks" } else { "" };
                return vec![Step::Instruction(format!(
                    "The fix is {}, and needs {} live brokers{racks}. Add or start them, and \
                     audit again for the commands.",
                    to.describe(self.snapshot.model),
                    to.replicas
                ))];
            }
            // Replicas that are being added already count for the limit on min.insync.replicas.
            if from.min_isr > from.replicas && self.snapshot.caps_min_isr {
                steps.push(Step::Instruction(format!(
                    "The next step stops writes with acks=all until a new replica is in sync, \
                     unless you set {MIN_ISR}={} for that time.",
                    from.replicas
                )));
            }
            steps.extend(self.reassign(risk, to.replicas));
        }
        let reassigns = !steps.is_empty();
        // A new replica may be on a broker with another default.
        let pins_min_isr = reassigns && self.defaults_differ();
        let mut settings = Vec::new();
        if from.min_isr != to.min_isr || pins_min_isr {
            settings.push(format!("{MIN_ISR}={}", to.min_isr));
        }
        if from.unclean != to.unclean {
            settings.push(format!("{UNCLEAN}={}", to.unclean));
        }
        if !settings.is_empty() && self.snapshot.model == DurabilityModel::Isr {
            let mut partitions = risk.subjects.values().flatten();
            let lags = partitions.any(|partition| partition.in_sync.len() < to.min_isr);
            if reassigns || (lags && to.min_isr > from.min_isr) {
                steps.push(Step::Instruction("When all replicas are in sync:".into()));
            }
            steps.push(self.configure(risk, &settings.join(",")));
        }
        steps
    }

    /// Whether the live brokers have different defaults of `min.insync.replicas`.
    fn defaults_differ(&self) -> bool {
        let live = self.snapshot.brokers.values().filter(|broker| broker.is_up);
        live.map(|broker| broker.setting(MIN_ISR)).collect::<BTreeSet<_>>().len() > 1
    }

    fn reassign(&mut self, risk: &Risk, count: usize) -> [Step; 2] {
        let mut rows = Vec::new();
        for (topic, partitions) in &risk.subjects {
            // The choice of new brokers depends on the topic's name. So it is the same in all
            // findings, and their fixes do not undo each other.
            let name_hash: usize = topic.bytes().map(usize::from).sum();
            for partition in partitions {
                let number = partition.number;
                let rotation = name_hash + number as usize;
                let replicas = place(self.snapshot, &partition.target(), count, rotation);
                rows.push(format!(
                    r#"{{"topic":{topic:?},"partition":{number},"replicas":{replicas:?}}}"#
                ));
            }
        }
        let json = format!("{{\"version\":1,\"partitions\":[\n{}\n]}}\n", rows.join(",\n"));
        let arguments =
            format!("--execute --reassignment-json-file {}", self.add_file("json", json));
        [
            Step::Instruction(format!(
                "Reassign to {count} replicas; large topics need --throttle."
            )),
            Step::Command(self.command("kafka-reassign-partitions.sh", &arguments)),
        ]
    }

    fn configure(&mut self, risk: &Risk, settings: &str) -> Step {
        let arguments =
            format!("--alter --add-config {settings} --entity-type topics --entity-name");
        let command = self.command("kafka-configs.sh", &arguments);
        let topics: Vec<String> = risk.subjects.keys().map(|topic| quoted(topic)).collect();
        Step::Command(match topics.as_slice() {
            [topic] => format!("{command} {topic}"),
            _ => {
                format!("xargs -n 1 {command} < {}", self.add_file("txt", topics.join("\n") + "\n"))
            }
        })
    }

    fn command(&self, tool: &str, arguments: &str) -> String {
        let Commands { bootstrap, command_config, .. } = self.commands;
        let config =
            command_config.as_ref().map(|file| format!(" --command-config {}", quoted(file)));
        let config = config.unwrap_or_default();
        format!("{tool} --bootstrap-server {}{config} {arguments}", quoted(bootstrap))
    }

    /// Adds a file unless there is an equal one, and returns its path for a shell.
    fn add_file(&mut self, extension: &str, content: String) -> String {
        let equal = self.files.iter().position(|(_, other)| *other == content);
        let name = format!("fix-{}.{extension}", equal.unwrap_or(self.files.len()) + 1);
        let path = quoted(&self.commands.directory.join(&name).to_string_lossy());
        if equal.is_none() {
            self.files.push((name, content));
        }
        path
    }
}

/// The nearest layout that survives the loss of a rack. If this cluster has no room for one, the
/// result is the layout for three racks.
pub(crate) fn across_racks(snapshot: &Snapshot, from: Layout) -> Layout {
    let fitting = |replicas: usize| {
        let placed = place(snapshot, &[], replicas, 0);
        let in_one_rack = snapshot.most_in_one_rack(&placed);
        // Writes must continue without the fullest rack, and need a copy outside of it.
        let min_isr = from.min_isr.min(replicas - in_one_rack).max(in_one_rack + 1);
        let to = Layout { replicas, min_isr, in_one_rack, ..from };
        (placed.len() == replicas && to.spare_replicas(snapshot.model) >= in_one_rack).then_some(to)
    };
    (from.replicas..=from.replicas + 1).find_map(fitting).unwrap_or(Layout::SOUND)
}

/// Up to `count` live brokers, spread over the racks as evenly as possible, preferably those of
/// `present`. `rotation` decides which of the other brokers is tried first.
fn place(snapshot: &Snapshot, present: &[i32], count: usize, rotation: usize) -> Vec<i32> {
    let mut others: Vec<i32> = snapshot.live_brokers().filter(|id| !present.contains(id)).collect();
    let first = rotation % others.len().max(1);
    others.rotate_left(first);
    let kept = present.iter().copied().filter(|id| !snapshot.is_down(*id));
    let mut candidates: Vec<i32> = kept.chain(others).collect();
    let mut placed: Vec<i32> = Vec::new();
    while placed.len() < count {
        // The first of the candidates whose rack has the fewest replicas so far.
        let replicas_in_rack = |at: &usize| snapshot.in_rack_of(candidates[*at], &placed);
        let Some(at) = (0..candidates.len()).min_by_key(replicas_in_rack) else { break };
        placed.push(candidates.remove(at));
    }
    placed
}
