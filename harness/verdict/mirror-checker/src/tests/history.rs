//! Writes histories of one partition. A log is a list of sequence numbers, by offset.

pub use crate::Kind;
pub use crate::history::*;
pub use crate::report::Report;
pub use model::verdict::VerdictKind::{self, Broken, Held, NotPromised, Unknown};

pub const SOURCE: LogRef = LogRef { topic: TopicRef(0), partition: 0 };
pub const COPY: LogRef = LogRef { topic: TopicRef(1), partition: 0 };
/// An offset at which the reader gets nothing, such as that of a transaction marker.
pub const HOLE: u64 = u64::MAX;

pub fn id(sequence: u64) -> RecordId {
    RecordId { session: model::history::Session(7), sequence }
}

pub fn rows(start: i64, log: &[u64]) -> Vec<(i64, Seen)> {
    let read = (start..).zip(log).filter(|(_, sequence)| **sequence != HOLE);
    read.map(|(offset, sequence)| (offset, Seen::Record(id(*sequence)))).collect()
}

pub fn settings(properties: &[(&str, &str)]) -> Settings {
    Settings {
        partitions: 1,
        replication_factor: 3,
        properties: properties.iter().map(|&(name, value)| (name.into(), value.into())).collect(),
        overridden: properties.iter().map(|&(name, _)| name.into()).collect(),
    }
}

#[derive(Clone, Default)]
pub struct History {
    entries: Vec<Entry>,
    at_ms: u64,
    lossy: Option<Site>,
}

impl History {
    pub fn new() -> History {
        History::claiming(|_| {})
    }

    pub fn claiming(change: fn(&mut Claims)) -> History {
        let mut claims = Claims::default();
        change(&mut claims);
        History::named("A.t", claims)
    }

    pub fn named(copy: &str, claims: Claims) -> History {
        History::default()
            .with(Event::Topic { topic: SOURCE.topic, site: Site::A, name: "t".into() })
            .with(Event::Topic { topic: COPY.topic, site: Site::B, name: copy.into() })
            .with(Event::Flow { source: SOURCE.topic, copy: COPY.topic, claims })
            .with(Event::Listed { site: Site::A, topics: vec!["t".into()] })
            .set(SOURCE, settings(&[]))
            .set(COPY, settings(&[]))
            .with(Event::Healed)
            .at(1)
    }

    pub fn with(mut self, event: Event) -> History {
        self.entries.push(Entry { at_ms: self.at_ms, event });
        self
    }

    pub fn without(mut self, is_dropped: fn(&Event) -> bool) -> History {
        self.entries.retain(|entry| !is_dropped(&entry.event));
        self
    }

    /// Each beginning of the history that lacks at least its last entry.
    pub fn truncations(&self) -> impl Iterator<Item = History> {
        let until = |end| History { entries: self.entries[..end].to_vec(), ..*self };
        (0..self.entries.len()).map(until)
    }

    pub fn at(self, at_ms: u64) -> History {
        History { at_ms, ..self }
    }

    pub fn lossy(self, site: Site) -> History {
        History { lossy: Some(site), ..self }
    }

    pub fn set(self, log: LogRef, settings: Settings) -> History {
        self.with(Event::Settings { topic: log.topic, settings })
    }

    pub fn live(self, log: LogRef, records: &[u64]) -> History {
        self.with(Event::Read { log, pass: Pass::Live, records: rows(0, records) })
    }

    pub fn settled(self, overdue: bool) -> History {
        self.with(Event::Settled { quiet_ms: 30_000, overdue })
    }

    pub fn read(self, log: LogRef, pass: Pass, start: i64, records: &[u64]) -> History {
        let end = start + records.len() as i64;
        self.with(Event::Read { log, pass, records: rows(start, records) }).with(Event::ReadToEnd {
            log,
            pass,
            start,
            end,
        })
    }

    pub fn finally(self, source: &[u64], copy: &[u64]) -> History {
        self.settled(true).read(COPY, Pass::Final, 0, copy).read(SOURCE, Pass::Final, 0, source)
    }

    /// By way of the stored form.
    pub fn check(&self) -> Report {
        let mut checker = crate::Checker::default();
        for entry in &self.entries {
            let stored: Entry =
                serde_json::from_str(&serde_json::to_string(entry).unwrap()).unwrap();
            assert_eq!(stored, *entry);
            checker.feed(stored);
        }
        checker.finish(&|site, _| (Some(site) == self.lossy).then(|| "a disk was wiped".into()))
    }

    pub fn verdict(&self, promise: &str) -> Option<VerdictKind> {
        self.check()
            .promises
            .iter()
            .find(|judged| judged.name == promise)
            .map(|judged| judged.verdict)
    }

    /// Asserts the findings, and that the verdict is that of the worst.
    #[track_caller]
    pub fn finds(&self, expected: &[(Kind, u64, VerdictKind)]) {
        let report = self.check();
        let found: Vec<_> = report
            .findings
            .iter()
            .map(|finding| (finding.kind, finding.count, finding.verdict))
            .collect();
        assert_eq!(found, expected, "{:#?}", report.findings);
        let worst = expected.iter().map(|row| row.2).fold(Held, Ord::max);
        assert_eq!(report.verdict(), worst, "{:#?}", report.promises);
    }
}
