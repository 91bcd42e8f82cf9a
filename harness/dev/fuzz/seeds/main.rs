//! Writes the seeds of each target into `corpus/TARGET`.

mod histories;

// The coverage pass inserts calls to libFuzzer into this program too.
use libfuzzer_sys as _;
use requests::RequestType;
use std::fs;
use wire::api::{self, ApiSet};
use wire::batch::{BatchBuilder, Compression, RecordHeader};
use wire::control::{ControlRecord, control_batch};
use wire::frame;

/// A request of each version of each API.
fn frames() -> Vec<Vec<u8>> {
    let mut frames = Vec::new();
    for &(api_key, versions) in [ApiSet::Broker, ApiSet::Controller].into_iter().flat_map(api::all)
    {
        for version in versions.min..=versions.max {
            // Correlation ID 0, an empty client ID, and no tagged fields if the header has them.
            let mut head = [&api_key.to_be_bytes()[..], &version.to_be_bytes(), &[0; 6]].concat();
            if frame::read_request_head(&mut head.clone().into()).is_err() {
                head.push(0);
            }
            let body = (RequestType::for_key(api_key).default_body)(version);
            frames.push([head, body.unwrap_or_default().into()].concat());
        }
    }
    frames
}

fn batches() -> Vec<Vec<u8>> {
    let batches = (0..).map_while(Compression::from_id).map(|compression| {
        let mut builder = BatchBuilder::new(compression);
        let header = RecordHeader { key: "header".into(), value: Some("value".into()) };
        builder.append(5, Some(b"key"), Some(&[7; 40]), &[header]);
        builder.append(9, None, None, &[]);
        builder.build(0, -1)
    });
    let control = control_batch(&[ControlRecord::SnapshotFooter], 0, 0, 5);
    batches.chain([control]).map(Vec::from).collect()
}

/// Each kind of shutdown with each kind of damage.
fn recoveries() -> Vec<Vec<u8>> {
    let appends = [200, 101, 40, 2, 97, 240, 6, 133, 3, 80, 220, 7, 16, 65, 120];
    let seed = |number: u8| [&[number % 8], &appends[..], &[number / 2, number, 1, 9, 0]].concat();
    let damaged_often = [seed(1), Vec::from_iter(0..20)].concat();
    (0..56).map(seed).chain([damaged_often]).collect()
}

/// The shipped plans without their comments, each shipped recipe, and an external cluster.
fn plans() -> Vec<Vec<u8>> {
    let plans = plan::shipped::PLANS.iter().map(|plan| {
        plan.text.split_inclusive('\n').filter(|line| !line.starts_with('#')).collect::<String>()
    });
    let head = "#set topic.partitions=2\nschema = 1\nname = 'seed'\n[target]\n";
    let recipes = plan::shipped::recipes().into_iter();
    let recipes =
        recipes.map(|(name, _)| format!("{head}controllers = 1\n[[recipe]]\nname = '{name}'\n"));
    let node = "node = [{ inject = 'true', heal = 'true' }]";
    let external = format!("{head}kind = 'external'\nbootstrap = ['k:1']\n{node}\n");
    plans.chain(recipes).chain([external]).map(Vec::from).collect()
}

fn main() -> std::io::Result<()> {
    let mut seeds = histories::seeds();
    for (target, inputs) in [
        ("frames", frames()),
        ("batches", batches()),
        ("recovery", recoveries()),
        ("plans", plans()),
    ] {
        seeds.extend(inputs.into_iter().map(|input| (target, input)));
    }
    for (number, (target, input)) in seeds.into_iter().enumerate() {
        fs::create_dir_all(format!("corpus/{target}"))?;
        fs::write(format!("corpus/{target}/seed-{number}"), input)?;
    }
    Ok(())
}
