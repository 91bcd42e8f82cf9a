//! Compares a run with the same cell in earlier nights.

use super::{Measures, NightRun, Nights};
use crate::count::Count;
use crate::formatting::{duration, grouped, latency, percent};

/// With fewer earlier nights, nothing is known about the noise.
const NIGHTS_MIN: usize = 5;
const NIGHTS_MAX: usize = 30;
/// A change outside of the band of this many standard deviations is one.
const BAND: f64 = 3.0;
/// A few nights show less than the real noise, so that the band is wider: twice as wide with this
/// many. Of five nights with normally distributed noise, one sixth in fifty is outside by chance;
/// without this it would be one in eight.
const NIGHTS_WIDER: f64 = 10.0;
/// The median absolute deviation of a normal distribution is this many times smaller than its
/// standard deviation.
const DEVIATION: f64 = 1.4826;

/// A measure of the trend.
pub(super) struct Measure {
    pub name: &'static str,
    /// `None`: the run does not know it.
    pub value: fn(&Measures) -> Option<f64>,
    /// The smallest difference from the median that matters.
    pub least: fn(f64) -> f64,
    pub shown: fn(f64) -> String,
    /// Its best value is 1, and not 0.
    pub is_share: bool,
}

impl Measure {
    pub fn is_loss(&self) -> bool {
        self.name == LOST_RECORDS
    }
}

const LOST_RECORDS: &str = "lost records";

/// How many records a fault destroys depends on its moment.
const LOSS: Measure = Measure {
    name: LOST_RECORDS,
    value: |m| (m.all_lost != Count::Unknown).then_some(m.all_lost.lower_bound() as f64),
    least: |middle| middle,
    shown: |value| grouped(value.round() as u64),
    is_share: false,
};

/// The measures of a cell that has had these runs.
pub(super) fn measures(runs: &[Measures]) -> Vec<&'static Measure> {
    if runs.iter().all(|run| run.mirror.is_none()) {
        return OF_CLUSTER.iter().collect();
    }
    let is_known = |measure: &&Measure| runs.iter().any(|run| (measure.value)(run).is_some());
    [&LOSS].into_iter().chain(OF_MIRROR.iter().filter(is_known)).collect()
}

static OF_MIRROR: [Measure; 8] = [
    records("RPO in records", |m| Some(m.mirror?.rpo_records? as f64)),
    time("RPO in time", |m| Some(m.mirror?.rpo_ms? as f64)),
    time("producer RTO", |m| Some(m.mirror?.producer_rto_ms? as f64)),
    time("consumer RTO", |m| Some(m.mirror?.consumer_rto_ms? as f64)),
    records("read again", |m| Some(m.mirror?.read_again? as f64)),
    records("duplicate copies", |m| Some(m.mirror?.duplicates? as f64)),
    Measure {
        least: |middle| 50.0 + 0.25 * middle,
        ..time("median lag", |m| Some(m.mirror?.lag_p50_ms? as f64))
    },
    time("longest lag", |m| Some(m.mirror?.lag_max_ms? as f64)),
];

/// A mirror copies and commits in batches, so a count that is usually 0 may be a few dozen.
const fn records(name: &'static str, value: fn(&Measures) -> Option<f64>) -> Measure {
    Measure { name, value, least: |middle| 50.0 + middle, ..LOSS }
}

/// Such a time depends on the phase of heartbeats and retries.
const fn time(name: &'static str, value: fn(&Measures) -> Option<f64>) -> Measure {
    let least = |middle: f64| 500.0 + 0.25 * middle;
    Measure { name, value, least, shown: |value| duration(value as u64), is_share: false }
}

static OF_CLUSTER: [Measure; 5] = [
    LOSS,
    Measure {
        name: "availability",
        value: |m| Some(m.availability),
        least: |_| 0.001,
        shown: |value| percent(value),
        is_share: true,
    },
    // Outages of less than 250 ms are not measured, and count as none.
    time("longest outage", |m| Some(m.longest_outage_ms as f64)),
    // Without acknowledgements, latencies are stored as 0.
    Measure {
        name: "median latency",
        value: |m| Some(m.latency_p50_ms).filter(|ms| *ms > 0.0),
        least: |middle| 0.1 * middle,
        shown: |value| latency(value),
        is_share: false,
    },
    Measure {
        name: "p99 latency",
        value: |m| Some(m.latency_p99_ms).filter(|ms| *ms > 0.0),
        least: |middle| 0.2 * middle,
        shown: |value| latency(value),
        is_share: false,
    },
];

/// The values of a measure that differ from those of the earlier nights only by noise.
#[derive(Clone, Copy)]
pub(super) struct Band {
    middle: f64,
    width: f64,
}

impl Band {
    /// `earlier`: oldest first. `None`: there are too few, or most are 0. A first loss is a new
    /// finding, and no change of a measure.
    pub fn from_earlier(measure: &Measure, earlier: &[Option<f64>]) -> Option<Band> {
        let earlier: Vec<f64> = earlier.iter().rev().flatten().take(NIGHTS_MAX).copied().collect();
        if earlier.len() < NIGHTS_MIN {
            return None;
        }
        let middle = median(earlier.clone());
        let distance = |value: &f64| (value - middle).abs();
        let deviation = median(earlier.iter().map(distance).collect());
        let width = BAND * (1.0 + NIGHTS_WIDER / earlier.len() as f64) * DEVIATION * deviation;
        let width = width.max((measure.least)(middle));
        (width > 0.0).then_some(Band { middle, width })
    }

    pub fn contains(&self, value: f64) -> bool {
        (value - self.middle).abs() <= self.width
    }

    pub fn ends(&self) -> (f64, f64) {
        (self.middle - self.width, self.middle + self.width)
    }
}

impl Nights {
    /// Fills in what follows from earlier nights: since when each finding is there, which are
    /// resolved, and which measures have changed. `started_wall_ms`: of the night to which the run
    /// belongs; it is not in `self` yet, or its last one.
    pub fn compare(&self, run: &mut NightRun, started_wall_ms: i64) {
        let earlier = || {
            let nights = self.nights.iter().rev();
            let before = nights.filter(|night| night.started_wall_ms < started_wall_ms);
            before.filter_map(|night| night.run(&run.cell))
        };
        let open = self.open_findings();
        let mut measures: Vec<Measures> = earlier().filter_map(|run| run.measures).collect();
        measures.reverse();
        for finding in &mut run.findings {
            let known = open.iter().find(|open| open.finding.fingerprint == finding.fingerprint);
            finding.since_wall_ms =
                known.map_or(started_wall_ms, |known| known.finding.since_wall_ms);
        }
        for mut open in open {
            open.count(run);
            if open.is_resolved() {
                run.resolved.push(open.finding);
            }
        }
        if let Some(now) = run.measures {
            run.changes = changes(&now, &measures);
        }
    }
}

fn changes(now: &Measures, earlier: &[Measures]) -> Vec<String> {
    let build = if now.is_unoptimised { " (this build is not optimised)" } else { "" };
    let change = |measure: &Measure| {
        let earlier: Vec<_> = earlier.iter().map(measure.value).collect();
        let (band, now) = (Band::from_earlier(measure, &earlier)?, (measure.value)(now)?);
        let (name, shown) = (measure.name, measure.shown);
        let text = || format!("{name} {} instead of {}{build}", shown(now), shown(band.middle));
        (!band.contains(now)).then(text)
    };
    measures(&[*now]).into_iter().filter_map(change).collect()
}

fn median(mut values: Vec<f64>) -> f64 {
    values.sort_by(f64::total_cmp);
    match values.len() {
        0 => 0.0,
        count if count % 2 == 1 => values[count / 2],
        count => (values[count / 2 - 1] + values[count / 2]) / 2.0,
    }
}
