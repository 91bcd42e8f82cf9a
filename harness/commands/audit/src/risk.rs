//! The catalogue of rules, and a risk that one of them has found.

use crate::layout::Layout;
use crate::snapshot::Partition;
use crate::twin::Twin;
use reports::audit::Severity;
use std::collections::BTreeMap;

macro_rules! rules {
    ($($rule:ident $name:literal $severity:ident $risk:literal;)+) => {
        /// The rules of the audit, worst first.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Rule { $($rule),+ }

        impl Rule {
            pub const NAMES: &[&str] = &[$($name),+];

            pub fn name(self) -> &'static str {
                Rule::NAMES[self as usize]
            }

            pub fn severity(self) -> Severity {
                match self { $(Rule::$rule => Severity::$severity),+ }
            }

            pub fn risk(self) -> &'static str {
                match self { $(Rule::$rule => $risk),+ }
            }
        }
    };
}

// Each entry has the variant, the rule's name, its severity, and the risk in words.
rules! {
    NoActiveController "no-active-controller" Failing
        "No leader is elected and no ISR shrinks, so each in-sync replica that fails stops writes.";
    Offline "offline" Failing
        "Partitions have no leader, so they can be neither written nor read.";
    BelowMinIsr "below-min-isr" Failing
        "Writes with acks=all are refused, because too few replicas are in sync.";
    MinIsrAboveReplicas "min-isr-above-replicas" Failing
        "Releases of Kafka without KIP-966 refuse every write with acks=all.";
    InternalTopicImpossible "internal-topic-impossible" Failing
        "The brokers cannot create this topic, so a client that needs it finds no coordinator.";
    ProducerAcks "producer-acks" Loss
        "The crash of one leader loses records that the producer has reported as sent.";
    SingleReplica "single-replica" Loss
        "One lost disk loses all records of a partition, and one restart stops its writes.";
    MinIsrOne "min-isr-one" Loss
        "While its followers lag, a leader acknowledges alone. One lost disk then loses records.";
    UncleanElection "unclean-election" Loss
        "While the in-sync replicas are down, one that lacks acknowledged records is elected.";
    RackLoss "rack-loss" Loss
        "While other replicas lag, one rack has all copies of a record, and its loss loses them.";
    TemporaryLogDirs "temporary-log-dirs" Loss
        "Many systems empty this directory at a reboot, or delete its old files, on every broker.";
    ElrDisabled "elr-disabled" Loss
        "If the last in-sync replica loses data, it is elected again and the others truncate.";
    NoSpareReplica "no-spare-replica" Outage
        "One broker that is down, even for a restart, stops writes with acks=all.";
    AtMinIsr "at-min-isr" Outage
        "Replicas are out of sync, and one more broker that is down stops writes with acks=all.";
    RackOutage "rack-outage" Outage
        "One rack that is down stops writes with acks=all.";
    NoSpareVoter "no-spare-voter" Outage
        "One controller that is down stops elections. A leader that fails is then not replaced.";
    QuorumInOneRack "quorum-in-one-rack" Outage
        "One rack that is down stops elections, so the leaders in that rack are not replaced.";
    ProducerDuplicates "producer-duplicates" Anomaly
        "After one lost response, the producer's retry writes the records a second time.";
    ConsumerSkips "consumer-skips" Anomaly
        "Without a valid offset (new partition, expired offset, truncation), records are skipped.";
    ConsumerReadsAborted "consumer-reads-aborted" Anomaly
        "The consumer gets the records of aborted transactions.";
    NodeDown "node-down" Latent
        "The cluster tolerates fewer failures than it was set up for.";
    UnderReplicated "under-replicated" Latent
        "Replicas are out of sync, so fewer brokers may fail before writes stop.";
    NoCopy "no-copy" Latent
        "After the loss of the source cluster, this one has no record of these topics.";
    WeakerCopy "weaker-copy" Latent
        "A failure that the source survives loses copied records, which are not copied again.";
    WeakDefaults "weak-defaults" Latent
        "Once they are created, these topics lose records or stop writes when brokers fail.";
    RackMissing "rack-missing" Latent
        "Replicas on these brokers may share a rack with the others of their partition.";
    SettingsDiffer "settings-differ" Latent
        "The cluster's behaviour depends on which broker is the leader or the controller.";
}

/// The value of [`Risk::twin`] for a risk that is a present state of the cluster: it has no twin.
pub(crate) const OBSERVED: Result<Twin, &str> =
    Err("it was observed on the cluster, and predicts no particular failure");

#[derive(Clone)]
pub(crate) struct Risk<'a> {
    pub rule: Rule,
    pub cause: String,
    /// What has the risk, by name: topics with their affected partitions; or nodes, settings or
    /// files, which have no partitions.
    pub subjects: BTreeMap<String, Vec<&'a Partition>>,
    pub remedy: Remedy,
    /// The twin that can prove the risk, or why there is none.
    pub twin: Result<Twin, &'static str>,
}

#[derive(Clone)]
pub(crate) enum Remedy {
    /// Changes the topics.
    Relayout { from: Layout, to: Layout },
    /// One of Kafka's tools, and its arguments without those of the connection.
    Tool(&'static str, String),
    /// An instruction for the user, where no tool can make the fix.
    Manual(String),
}

/// The [`Risk::subjects`] with these names, for subjects that are not existing topics.
pub(crate) fn named<'a>(
    names: impl IntoIterator<Item = impl ToString>,
) -> BTreeMap<String, Vec<&'a Partition>> {
    names.into_iter().map(|name| (name.to_string(), Vec::new())).collect()
}
