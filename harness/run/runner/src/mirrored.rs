//! A run with two clusters and a mirror between them.
//!
//! Each cluster passes the stages of an ordinary run in a thread of its own, and the mirror's part
//! runs in a third one; `lockstep` keeps them together. B's run is a subdirectory of A's, and A's
//! verdict includes those of B and of the mirror.

mod mirror_run;
mod worker_faults;

use crate::life_cycle::{self, Clusters};
use crate::lockstep::Party;
use crate::request::{Finished, Mode, Request};
use crate::stages::judge::{Judged, RecordedVariant};
use crate::stages::prepare::Control;
use crate::stages::{self, load, prepare};
use crate::testbed::{Removal, Testbed};
use crate::variant::{Variant, in_parallel};
use anyhow::{Context, Result};
use mirror_run::MirrorRun;
use plan::{ClusterName, Mirror, Site};

pub fn run(mode: Mode, request: Request<'_>, mirror: &Mirror) -> Result<Finished> {
    let (testbeds, variants, control) = prepare::two_sites(mode, &request, mirror)?;
    let mirror = MirrorRun::new(&request, mirror, variants[0].directory.clone());
    let clusters = MirroredClusters { testbeds, mirror, left_behind: Vec::new() };
    Ok(life_cycle::complete(&request, clusters, variants.into(), control)?.remove(0))
}

struct MirroredClusters<'a> {
    /// A and B.
    testbeds: [Testbed; 2],
    mirror: MirrorRun<'a>,
    /// What the workers have left on the clusters.
    left_behind: Vec<String>,
}

impl Clusters for MirroredClusters<'_> {
    /// The variants and their records are those of A and of B.
    fn record(
        &mut self,
        variants: Vec<Variant>,
        control: &mut Control<'_>,
    ) -> Result<Vec<RecordedVariant>> {
        let MirroredClusters { testbeds, mirror, .. } = self;
        let control = &*control;
        let label = |site: Site| format!("cluster {}", site.as_str());
        let plans: Vec<_> =
            variants.iter().map(|variant| control.mode.timed(&variant.plan)).collect();
        let sites = Site::ALL.into_iter().zip(variants).zip(testbeds.iter_mut());
        let loads = in_parallel(sites, |((site, variant), testbed)| {
            load::start(vec![variant], testbed, &mut control.for_site(site)).context(label(site))
        })?;

        let mut party_a = Party::first();
        let party_b = party_a.add(ClusterName::B);
        let mut mirror_party = party_a.add(ClusterName::Mirror);
        // Each cluster has a single variant.
        let (loads_a, loads_b) = (&loads[0], &loads[1]);
        mirror.start([&loads_a[0], &loads_b[0]], testbeds, control)?;
        if control.mode == Mode::Run {
            // A local cluster A is killed by its own nemesis. An external one is not harmed: at
            // most, the workers' nemesis cuts the mirror off from it.
            let party = if testbeds[0].is_external { &mut mirror_party } else { &mut party_a };
            party.failover = mirror.failover();
        }

        let undo = testbeds[0].undo.clone();
        let sites = Site::ALL.into_iter().zip(loads).zip(testbeds).zip([party_a, party_b]);
        let (recorded, mirrored) = std::thread::scope(|scope| {
            let mirrored = scope.spawn(|| mirror.record(mirror_party, undo, control.for_mirror()));
            let recorded = in_parallel(sites, |(((site, loads), testbed), party)| {
                let (plan, control) = (&plans[site as usize], &mut control.for_site(site));
                let recorded = stages::under_load(plan, loads, testbed, party, control);
                Ok(recorded.context(label(site))?.remove(0))
            });
            (recorded, mirrored.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)))
        });
        let mut recorded = recorded?;
        let failure = match mirrored {
            Ok(()) => None,
            Err(refusal) if !mirror.has_copied => return Err(refusal),
            // Faults may have been injected, so the clusters still get their verdicts.
            Err(error) => Some(format!("cannot watch the mirror: {error:#}")),
        };
        recorded[0].amend(|record| {
            mirror.add_to_record(record);
            record.interrupted = record.interrupted.take().or(failure);
        })?;
        Ok(recorded)
    }

    fn stop(&mut self, _has_failed: bool) {
        self.left_behind = self.mirror.stop_workers();
        let [testbed_a, testbed_b] = &mut self.testbeds;
        std::thread::scope(|scope| {
            scope.spawn(|| testbed_a.stop_nodes());
            testbed_b.stop_nodes();
        });
    }

    /// Returns A with the joint verdict, and B with its own.
    fn judge(
        &mut self,
        recorded: Vec<RecordedVariant>,
        request: &Request<'_>,
    ) -> Result<Vec<Judged>> {
        let mut judged = Vec::new();
        for (recording, testbed) in recorded.into_iter().zip(&mut self.testbeds) {
            judged.extend(testbed.judge(vec![recording], request)?);
        }
        let mut joint = judged.remove(0);
        joint.facts =
            analysis::mirror::join(&joint.run, joint.facts, Some(judged[0].facts.clone()));
        for gate in self.testbeds.iter().flat_map(|testbed| &testbed.gate) {
            gate.after_verdict(&joint.facts);
        }
        judged.insert(0, joint);
        Ok(judged)
    }

    fn remove(self, keeps_data: bool) -> Removal {
        let workers = Removal { left_behind: self.left_behind, ..Removal::default() };
        let [removal_a, removal_b] = self.testbeds.map(|testbed| testbed.remove(keeps_data));
        let mut removal = workers.and(removal_a).and(removal_b);
        // The copies are removed last: a user's mirror creates them again while their sources
        // exist.
        removal.left_behind.extend(self.mirror.remove_copies());
        removal
    }
}
