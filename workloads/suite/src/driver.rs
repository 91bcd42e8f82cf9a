//! What a workload needs of a driver.

use crate::Settings;
use anyhow::{Result, bail};
use clients::driver::Capability;
use clients::profile::{self, ProducerChoice};
use model::settings::{Commits, GroupProtocol};
use model::workload::{Consumers, WorkloadName};

/// Of the clients, the group and the transactional id with which settings are tried.
const NAME: &str = "highwater-probe";

/// Fails if the run's driver cannot do the workload, or its library refuses the settings. Must be
/// called before the workload starts, and needs no cluster.
///
/// # Errors
/// The driver lacks a capability, cannot run the workload, or refuses the settings.
pub fn check_driver(workload: WorkloadName, settings: &Settings) -> Result<()> {
    let Some(drivers) = &settings.drivers else { return Ok(()) };
    if let Some(missing) =
        capabilities(workload, settings)?.iter().find(|capability| !drivers.has(**capability))
    {
        let ((library, version), workload) = (drivers.library(), workload.as_str());
        bail!(
            "the driver of {library} {version} lacks the capability \"{missing}\", which the \
             workload \"{workload}\" of this plan needs; choose another client or plan"
        );
    }
    let transactional_id = workload.is_transactional().then(|| NAME.to_owned());
    let choice = ProducerChoice { transactional_id, ..settings.producer.clone() };
    let consumer = match workload.has_group() {
        true => Some(settings.member(NAME, NAME, settings.commits)),
        false => drivers.has(Capability::Reader).then(|| settings.live_reader(NAME)),
    };
    Ok(drivers.check(&profile::producer(settings.profile, NAME, &choice), consumer.as_ref())?)
}

fn capabilities(workload: WorkloadName, settings: &Settings) -> Result<Vec<Capability>> {
    let mut needed = vec![Capability::Producer];
    needed.extend(workload.needs_transactions().then_some(Capability::Transactions));
    match workload.consumers() {
        Consumers::Assigned => return Ok(needed),
        Consumers::Group if settings.commits == Commits::Automatic => bail!(
            "a driver does not report automatic commits, so they cannot be checked; set \
             workload.commits to \"after\", or use the client \"librdkafka\""
        ),
        Consumers::Group => needed.push(Capability::Group),
        Consumers::Copiers => needed.extend([Capability::Group, Capability::OffsetsInTransactions]),
        Consumers::ShareGroup | Consumers::Streams => bail!(
            "the workload \"{}\" cannot use a driver; use the client \"librdkafka\"",
            workload.as_str()
        ),
    }
    if settings.group_protocol == GroupProtocol::Consumer {
        needed.push(Capability::ConsumerProtocol);
    }
    Ok(needed)
}
