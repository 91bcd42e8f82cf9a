//! The options that override a plan: `--set`, and those that choose the target and the application.

use crate::cli::{ApplicationArgs, TargetArgs};
use anyhow::Result;
use campaigns::plans::{CLIENT, COMMAND_CONFIG, LIKE, option};
use console::{ProgressMode, Refused, note};
use targets::software::releases::Release;

/// The values of `--set`.
pub fn of_set(set: &[String]) -> Result<Vec<(String, String)>> {
    pairs("--set", set, "workload.rate=5000/s")
}

/// Splits the `key=value` arguments of an option.
pub fn pairs(option: &str, given: &[String], example: &str) -> Result<Vec<(String, String)>> {
    given
        .iter()
        .map(|pair| {
            let split = pair
                .split_once('=')
                .map(|(key, value)| (key.trim().to_string(), value.trim().to_string()));
            split.ok_or_else(|| {
                Refused::usage(format!(
                    "{option} {pair}: expected KEY=VALUE, for example {example}"
                ))
                .into()
            })
        })
        .collect()
}

/// The overrides of the plan that these options and `--set` stand for.
pub fn of(
    args: &TargetArgs,
    application: &ApplicationArgs,
    set: &[String],
) -> Result<Vec<(String, String)>> {
    let mut overrides = cluster(args)?;
    let mirror = &args.mirror;
    let of_b = target_table("--cluster-b", &mirror.cluster_b, &mirror.bootstrap_b)?;
    overrides.extend(of_b.map(|table| ("[mirror.target]".to_string(), table)));
    for (key, text) in [
        ("mirror.target.command_config", &mirror.command_config_b),
        ("mirror.release", &mirror.mirror_maker),
        ("mirror.config", &mirror.mirror_config),
        ("mirror.kind", &mirror.own_mirror.then(|| "external".to_string())),
        (COMMAND_CONFIG, &args.command_config),
        (CLIENT, &client(args, application)?),
        (LIKE, &application.like),
        ("application.producer_config", &application.producer_config),
        ("application.consumer_config", &application.consumer_config),
    ] {
        let value = text.as_deref().map(toml::Value::from);
        overrides.extend(value.map(|value| (key.to_string(), value.to_string())));
    }
    overrides.extend(of_set(set)?);
    Ok(overrides)
}

/// The value of `--client`, with the release of `--kafka` if that is not for the brokers.
fn client(args: &TargetArgs, application: &ApplicationArgs) -> Result<Option<String>> {
    match (&args.kafka, application.client.as_deref()) {
        (Some(release), Some("java")) if has_other_brokers(args) => {
            Ok(Some(format!("java:{release}")))
        }
        (Some(release), _) if has_other_brokers(args) => Err(Refused::usage(format!(
            "--kafka {release} cannot be used with other brokers, except for the Java client; add \
             --client java, or remove --kafka"
        ))
        .into()),
        _ => Ok(application.client.clone()),
    }
}

fn has_other_brokers(args: &TargetArgs) -> bool {
    [&args.bootstrap, &args.cluster, &args.command_config].iter().any(|option| option.is_some())
        || args.kind.as_deref().is_some_and(|kind| kind != "kafka")
}

fn release_of_brokers(args: &TargetArgs) -> Option<&str> {
    args.kafka.as_deref().filter(|_| !has_other_brokers(args))
}

fn cluster(args: &TargetArgs) -> Result<Vec<(String, String)>> {
    if let Some(table) = target_table("--cluster", &args.cluster, &args.bootstrap)? {
        return Ok(vec![("[target]".to_string(), table)]);
    }
    let home = kafka_home(args)?;
    let kafka = home.as_ref().map(|_| "kafka".to_string());
    let kind = args.kind.clone().or(kafka).map(|kind| ("target.kind".to_string(), kind));
    let home = home.map(|home| ("target.kafka_home".to_string(), home));
    Ok(kind.into_iter().chain(home).collect())
}

/// The table that a cluster file or addresses stand for. `option`: that of the file.
fn target_table(
    option: &str,
    file: &Option<String>,
    addresses: &Option<String>,
) -> Result<Option<String>> {
    if let Some(file) = file {
        return cluster_in(option, file).map(Some);
    }
    Ok(addresses.as_ref().map(|addresses| {
        let addresses: Vec<&str> = addresses.split(',').map(str::trim).collect();
        format!("{{ kind = \"external\", bootstrap = {addresses:?} }}")
    }))
}

/// The directory that `--kafka` or `--kafka-home` stands for.
pub fn kafka_home(args: &TargetArgs) -> Result<Option<String>> {
    let release = release_of_brokers(args).map(Release::new).transpose()?;
    Ok(release.map(|release| release.home().display().to_string()).or(args.kafka_home.clone()))
}

/// Fetches the release of `--kafka`. It needs the network, so it precedes entering namespaces.
pub fn fetch_kafka(args: &TargetArgs, progress: ProgressMode) -> Result<()> {
    release_of_brokers(args).map_or(Ok(()), |version| Release::new(version)?.fetch(progress))
}

/// The table `[target]` of a file, as the value of one key.
fn cluster_in(option: &str, file: &str) -> Result<String> {
    let refused = |why: String| Refused::usage(format!("{option} {file}: {why}"));
    let text = std::fs::read_to_string(file).map_err(|error| refused(error.to_string()))?;
    secrets::register_found(&text);
    let table: toml::Table = text.parse().map_err(|error| refused(not_toml(&text, &error)))?;
    if table.contains_key("limits") {
        note!(
            "{option} {file}: only [target] is used; `damaged` there limits all plans on this \
             cluster"
        );
    }
    let target = table.get("target").filter(|target| target.is_table());
    let target = target.ok_or_else(|| refused("it has no table [target]".to_string()))?;
    Ok(target.to_string())
}

/// Why a cluster file cannot be parsed. Only a file with a `[target]` is quoted: any line of
/// another one may be a secret.
fn not_toml(text: &str, error: &toml::de::Error) -> String {
    match text.contains("[target") {
        true => secrets::mask_foreign(&format!("\n{error}")),
        false => "it is not a TOML file with a table [target]\n  help: for a client.properties of \
                  Kafka's tools, use --bootstrap HOST:PORT --command-config FILE"
            .to_string(),
    }
}

/// The same options as arguments for a shell.
pub fn words(args: &TargetArgs, application: &ApplicationArgs, set: &[String]) -> Vec<String> {
    let options = [
        ("--target", &args.kind),
        ("--kafka", &args.kafka),
        ("--kafka-home", &args.kafka_home),
        ("--bootstrap", &args.bootstrap),
        ("--cluster", &args.cluster),
        ("--command-config", &args.command_config),
        ("--bootstrap-b", &args.mirror.bootstrap_b),
        ("--cluster-b", &args.mirror.cluster_b),
        ("--command-config-b", &args.mirror.command_config_b),
        ("--mirror-maker", &args.mirror.mirror_maker),
        ("--mirror-config", &args.mirror.mirror_config),
        ("--client", &application.client),
        ("--like", &application.like),
        ("--producer-config", &application.producer_config),
        ("--consumer-config", &application.consumer_config),
    ];
    let target =
        options.into_iter().filter_map(|(name, value)| Some(option(name, value.as_ref()?)));
    let target = target.chain(args.mirror.own_mirror.then(|| "--own-mirror".to_string()));
    target.chain(set.iter().map(|set| option("--set", set))).collect()
}
