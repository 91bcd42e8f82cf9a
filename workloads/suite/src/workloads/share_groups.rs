//! `share-groups`: producers send, and a share group (KIP-932) accepts, releases or rejects each
//! record.

use crate::group::{Members, Slot};
use crate::reads::CATCH_UP_SLACK;
use crate::{Context, Load, LogAdmin, Workload};
use anyhow::{Context as _, Result, anyhow};
use clients::group::share_member::{self, ShareMemberTask};
use clients::group::thread::RunningMember;
use clients::profile;
use clients::reader::ReaderTask;
use model::admin::ShareProgress;
use model::cluster::Coordinated;
use model::finding::Scope;
use model::history::{Event, LogRef, TOPIC};
use model::random::Random;
use model::settings::{Commits, ShareGroupSettings};
use running_time::{Instant, WaitError, wait_for};
use std::collections::BTreeMap;
use std::time::Duration;

/// The observer asks for the coordinators of this many partitions several times a second. Few
/// brokers coordinate none of them.
const OBSERVED_PARTITIONS_MAX: u32 = 16;
const NEEDS: &str = "the workload share-groups needs Apache Kafka 4.2 or later with share.version \
                     1, and the permission to change the settings of its group";

#[derive(Default)]
pub struct ShareGroups {
    /// How long the cluster may withhold a record that a member has acquired.
    withheld_max: Duration,
}

impl Workload for ShareGroups {
    fn start(&mut self, context: &Context, admin: &mut dyn LogAdmin) -> Result<Load> {
        let group = admin
            .configure_share_group(&context.group)
            .map_err(|error| anyhow!("cannot start the share group: {error:#}\n{NEEDS}"))?;
        self.withheld_max = Duration::from_millis(group.withheld_ms_max().into());
        let mut load = Load::default();
        load.start_group(context, ShareConsumers(group))?;
        let observed = 0..context.topic.partitions().min(OBSERVED_PARTITIONS_MAX);
        let keys = observed.map(|partition| admin.share_key(&context.group, partition));
        load.coordinated.extend(keys.map(Coordinated::SharePartition));
        load.start_producers(context)?;
        Ok(load)
    }

    /// A new share group gets partitions only with its second heartbeats.
    fn starts_slowly(&self) -> bool {
        true
    }

    /// Waits until the cluster reports no lag, and records its last responses.
    fn catch_up(
        &self,
        context: &Context,
        _: &Load,
        admin: &mut dyn LogAdmin,
        interrupted: &dyn Fn() -> bool,
    ) -> Result<()> {
        let idle_max = context.settings.settle_max.max(self.withheld_max) + CATCH_UP_SLACK;
        // Records may become due again when a lock expires, and a time without progress can begin
        // only after that.
        let limit = context.settings.read_max.max(idle_max) + self.withheld_max;
        let (mut bounds, mut progress) = (BTreeMap::new(), BTreeMap::<u32, ShareProgress>::new());
        let mut since = Instant::now();
        let mut check = || {
            // A partition without a response must not hide the others.
            let _ = admin.log_bounds(&context.topics[0].name, &mut bounds);
            let before = progress.clone();
            progress.extend(admin.share_progress(&context.group)?);
            if progress != before || running_time::resumed() > Some(since) {
                since = Instant::now();
            }
            // A log without records may have no state.
            let is_done = |partition: u32| {
                progress.get(&partition).is_some_and(|progress| progress.lag == Some(0))
                    || bounds.get(&partition).is_some_and(|log| log.start >= log.end)
            };
            match (0..context.topic.partitions()).all(is_done) {
                true => Ok(()),
                false if since.elapsed() >= idle_max => {
                    Err(WaitError::Fatal("it makes no progress".into()))
                }
                false => Err(WaitError::Retry("it is behind".into())),
            }
        };
        // If the group does not get there, the checker reports it.
        if let Err(error) =
            wait_for("the share group has caught up", limit, interrupted, &mut check)
        {
            tracing::debug!(error = format!("{error:#}"), ?progress, "the share group has a lag");
        }
        for (partition, ShareProgress { start_offset, lag }) in progress {
            let (group, log) = (context.group.clone(), LogRef { topic: TOPIC, partition });
            context.history.note(Event::ShareProgressSeen { group, log, start_offset, lag });
        }
        Ok(())
    }

    fn checks(&self) -> &'static [Scope] {
        &[Scope::Records, Scope::ShareGroups]
    }
}

struct ShareConsumers(ShareGroupSettings);

impl Members for ShareConsumers {
    fn start(&self, context: &Context, number: u32, slot: &Slot) -> Result<RunningMember> {
        let (name, properties) = (format!("m{number}"), &context.settings.member_properties);
        let settings =
            profile::share_member(context.settings.profile, &name, &context.group, properties);
        let task = ShareMemberTask {
            reader: ReaderTask { settings, ..context.reader(&name, TOPIC) },
            group: self.0.clone(),
            random: Random::new(context.seed, &format!("acknowledgements/{name}")),
            slot: slot.member.clone(),
        };
        share_member::start(task, context.history.clone()).context("cannot start a member")
    }

    fn commits(&self) -> Option<Commits> {
        None
    }
}
