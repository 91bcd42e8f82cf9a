//! Compares the settings in force on the brokers with those that the plan sets.
//!
//! Each broker is asked when the cluster has started. Later changes and dedicated controllers are
//! not covered.

use crate::RequestedSettings;
use admin::{Admin, BrokerSetting};
use model::settings::BrokerSettings;
use std::collections::{BTreeMap, BTreeSet};

/// The settings that each broker reported.
type ReportedSettings<'a> = [(&'a RequestedSettings, BTreeMap<String, BrokerSetting>)];

/// Asks every broker. Returns the settings for the report, by node, and warnings.
pub fn read_back(
    requested: &[RequestedSettings],
    admin: &mut Admin,
) -> (BTreeMap<String, BrokerSettings>, Vec<String>) {
    let (mut reported, mut warnings) = (Vec::new(), Vec::new());
    for broker in requested {
        let first = admin.broker_settings(broker.id);
        // The first request of a kind may take a JVM seconds.
        let settings = match first {
            Err(error) if error.is_retriable() => admin.broker_settings(broker.id),
            other => other,
        };
        match settings {
            Ok(settings) => reported.push((broker, settings)),
            Err(error) => warnings
                .push(format!("cannot read the settings in force on {}: {error}", broker.node)),
        }
    }
    warnings.extend(differences(&reported));
    (shown(&reported), warnings)
}

/// The settings that the plan sets or that differ from the default on any broker, without those of
/// the nodes' identity.
fn shown(reported: &ReportedSettings<'_>) -> BTreeMap<String, BrokerSettings> {
    let mut names: BTreeSet<&String> = BTreeSet::new();
    for (requested, settings) in reported {
        let set = settings.iter().filter(|(_, setting)| !setting.is_default);
        names.extend(set.map(|(name, _)| name).filter(|name| !requested.own.contains(*name)));
        names.extend(requested.settings.keys());
    }
    let shown_values = |settings: &BTreeMap<String, BrokerSetting>| {
        let value = |name: &String| settings.get(name).and_then(|setting| setting.value.clone());
        names.iter().map(|name| (name.to_string(), value(name))).collect()
    };
    reported
        .iter()
        .map(|(requested, settings)| (requested.node.clone(), shown_values(settings)))
        .collect()
}

/// One sentence for each setting with an unexpected value. A setting that a broker does not report
/// is no difference: brokers hide secrets, and do not know the settings of other software.
fn differences(reported: &ReportedSettings<'_>) -> Vec<String> {
    let mut differences: BTreeMap<(&str, &str, &str), Vec<&str>> = BTreeMap::new();
    for (requested, settings) in reported {
        for (name, wanted) in &requested.settings {
            let value = settings.get(name).and_then(|setting| setting.value.as_ref());
            if let Some(value) = value.filter(|value| !is_same(wanted, value)) {
                differences.entry((name, wanted, value)).or_default().push(&requested.node);
            }
        }
    }
    let sentence = |((name, wanted, value), nodes): (_, Vec<&str>)| {
        let nodes = nodes.join(", ");
        format!("the plan sets {name}={wanted}, but {name}={value} is in force on {nodes}")
    };
    differences.into_iter().map(sentence).collect()
}

/// Whether both texts are the same value for Kafka, which formats numbers, booleans and lists in
/// its own way.
fn is_same(requested: &str, reported: &str) -> bool {
    let parts = |text: &str| -> Vec<String> {
        text.split(',')
            .map(|part| part.trim().to_string())
            .filter(|part| !part.is_empty())
            .collect()
    };
    let (requested, reported) = (parts(requested), parts(reported));
    requested.len() == reported.len()
        && requested.iter().zip(&reported).all(|(left, right)| is_same_part(left, right))
}

fn is_same_part(requested: &str, reported: &str) -> bool {
    // Two large integers can be the same `f64`.
    if let (Ok(requested), Ok(reported)) = (requested.parse::<i64>(), reported.parse::<i64>()) {
        return requested == reported;
    }
    if let (Ok(requested), Ok(reported)) = (requested.parse::<f64>(), reported.parse::<f64>()) {
        return requested == reported;
    }
    match reported {
        "true" | "false" => requested.eq_ignore_ascii_case(reported),
        _ => requested == reported,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn requested(node: &str, settings: &[(&str, &str)]) -> RequestedSettings {
        let settings = settings.iter().map(|(name, value)| (name.to_string(), value.to_string()));
        let own = BTreeSet::from(["node.id".to_string()]);
        RequestedSettings { node: node.to_string(), id: 1, settings: settings.collect(), own }
    }

    fn reported(settings: &[(&str, Option<&str>, bool)]) -> BTreeMap<String, BrokerSetting> {
        let setting = |(name, value, is_default): &(&str, Option<&str>, bool)| {
            (
                name.to_string(),
                BrokerSetting { value: value.map(String::from), is_default: *is_default },
            )
        };
        settings.iter().map(setting).collect()
    }

    #[test]
    fn values_are_compared_regardless_of_their_format() {
        for (wanted, value) in [
            ("2", "2"),
            (" 2 ", "2"),
            ("0100", "100"),
            ("0.50", "0.5"),
            ("TRUE", "true"),
            ("delete, compact", "delete,compact"),
            ("", ""),
            ("9223372036854775807", "9223372036854775807"),
        ] {
            assert!(is_same(wanted, value), "{wanted} is {value}");
        }
        for (wanted, value) in [
            ("2", "1"),
            ("2", ""),
            ("true", "false"),
            ("delete", "delete,compact"),
            ("compact,delete", "delete,compact"),
            ("PLAINTEXT", "plaintext"),
            ("9223372036854775807", "9223372036854775806"),
        ] {
            assert!(!is_same(wanted, value), "{wanted} is not {value}");
        }
    }

    #[test]
    fn a_difference_is_reported_once_with_all_its_brokers() {
        let brokers =
            ["n1", "n2", "n3"].map(|node| requested(node, &[("min.insync.replicas", "2")]));
        let settings_with = |value| reported(&[("min.insync.replicas", Some(value), false)]);
        let all = [
            (&brokers[0], settings_with("1")),
            (&brokers[1], settings_with("2")),
            (&brokers[2], settings_with("1")),
        ];
        assert_eq!(
            differences(&all),
            ["the plan sets min.insync.replicas=2, but min.insync.replicas=1 is in force on n1, \
                 n3"]
        );
        assert!(differences(&all[1..2]).is_empty());
    }

    #[test]
    fn hidden_and_unknown_settings_are_no_differences() {
        let broker = requested("n1", &[("ssl.key.password", "x"), ("highwater.elr", "true")]);
        let settings =
            reported(&[("ssl.key.password", None, false), ("num.io.threads", Some("8"), true)]);
        assert!(differences(&[(&broker, settings)]).is_empty());
    }

    #[test]
    fn requested_and_changed_settings_are_shown_for_all_brokers() {
        let brokers = ["n1", "n2"].map(|node| requested(node, &[("a", "1"), ("secret", "x")]));
        let first =
            [("a", Some("1"), true), ("b", Some("2"), false), ("node.id", Some("1"), false)];
        let second = [("a", Some("1"), true), ("b", Some("0"), true), ("c", Some("3"), true)];
        let shown = shown(&[(&brokers[0], reported(&first)), (&brokers[1], reported(&second))]);
        let settings_with = |b: &str| -> BrokerSettings {
            let all = [("a", Some("1")), ("b", Some(b)), ("secret", None)];
            all.map(|(name, value)| (name.to_string(), value.map(String::from))).into()
        };
        assert_eq!(
            shown,
            BTreeMap::from([
                ("n1".to_string(), settings_with("2")),
                ("n2".to_string(), settings_with("0"))
            ])
        );
    }
}
