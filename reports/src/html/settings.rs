//! The effective settings of the brokers as one table. A setting has a column for each broker only
//! if the brokers differ.

use model::settings::BrokerSettings;
use std::collections::{BTreeMap, BTreeSet};

pub(crate) struct Settings<'a> {
    pub brokers: Vec<&'a str>,
    /// Whether any setting differs between brokers.
    pub differ: bool,
    pub rows: Vec<Row<'a>>,
}

pub(crate) struct Row<'a> {
    pub name: &'a str,
    /// One value for all brokers, or one for each; `None` if the broker does not report it.
    pub cells: Vec<Option<&'a str>>,
}

/// Nodes without settings are dedicated controllers, or did not respond.
pub(crate) fn table(nodes: &BTreeMap<String, BrokerSettings>) -> Settings<'_> {
    let brokers: Vec<(&String, &BrokerSettings)> =
        nodes.iter().filter(|(_, settings)| !settings.is_empty()).collect();
    let names: BTreeSet<&str> =
        brokers.iter().flat_map(|(_, settings)| settings.keys()).map(String::as_str).collect();
    let row = |name| {
        let values =
            brokers.iter().map(|(_, settings)| settings.get(name).and_then(Option::as_deref));
        let mut cells: Vec<Option<&str>> = values.collect();
        if cells.iter().all(|cell| *cell == cells[0]) {
            cells.truncate(1);
        }
        Row { name, cells }
    };
    let rows: Vec<Row<'_>> = names.into_iter().map(row).collect();
    let differ = rows.iter().any(|row| row.cells.len() > 1);
    Settings { brokers: brokers.iter().map(|(name, _)| name.as_str()).collect(), differ, rows }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_has_one_value_for_each_broker_only_if_they_differ() {
        let settings_with = |rack: &str| -> BrokerSettings {
            let all = [("broker.rack", Some(rack)), ("secret", None), ("threads", Some("8"))];
            all.map(|(name, value)| (name.to_string(), value.map(String::from))).into()
        };
        let node = |name: &str, settings| (name.to_string(), settings);
        let nodes: BTreeMap<String, BrokerSettings> = [
            node("c1", BTreeMap::new()),
            node("n1", settings_with("r1")),
            node("n2", settings_with("r2")),
        ]
        .into();
        let table = table(&nodes);
        assert_eq!(table.brokers, ["n1", "n2"]);
        let rows: Vec<_> = table.rows.into_iter().map(|row| (row.name, row.cells)).collect();
        let apart = vec![Some("r1"), Some("r2")];
        assert_eq!(
            rows,
            [("broker.rack", apart), ("secret", vec![None]), ("threads", vec![Some("8")])]
        );
        assert!(table.differ);
        let same: BTreeMap<_, _> =
            [node("n1", settings_with("r1")), node("n2", settings_with("r1"))].into();
        assert!(!super::table(&same).differ);
        assert!(super::table(&BTreeMap::new()).rows.is_empty());
    }
}
