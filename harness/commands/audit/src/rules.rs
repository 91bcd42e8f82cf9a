//! Finds the risks of existing `topics`, of those that the `defaults` will create, of the `nodes`,
//! of the application's `clients`, and of mirrored `copies`.

mod clients;
pub(crate) mod copies;
mod defaults;
mod nodes;
mod topics;

use crate::risk::Risk;
use crate::snapshot::{Application, Snapshot};
use model::settings::DurabilityModel;

pub(crate) fn all<'a>(snapshot: &'a Snapshot, application: &Application) -> Vec<Risk<'a>> {
    let mut risks = topics::risks(snapshot);
    risks.extend(defaults::risks(snapshot));
    risks.extend(nodes::risks(snapshot));
    risks.extend(clients::risks(application, snapshot.model));
    if snapshot.has_combined_nodes() {
        for twin in risks.iter_mut().filter_map(|risk| risk.twin.as_mut().ok()) {
            twin.combine_roles(snapshot.brokers.len());
        }
    }
    if snapshot.model != DurabilityModel::Isr {
        for risk in &mut risks {
            risk.twin = Err("local brokers have another durability model than this cluster");
        }
    }
    risks
}
