//! The topics, flows and groups of a mirror history, and the stamps that each topic must have.

use crate::setup::Setup;
use clients::headers;
use clients::raw_consumer::{Offsets, Record};
use generator::stamp;
use mirror_checker::history::{GroupKind, LogRef, Seen, Site, TopicRef};
use std::collections::BTreeMap;

pub const SITES: [Site; 2] = [Site::A, Site::B];

/// The numbers of these topics in stamps. No workload has that many topics.
const PROBE_STAMP: TopicRef = TopicRef(1_000_000);
const DRILL_STAMP: TopicRef = TopicRef(1_000_001);

/// What a source and its copy are for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    Workload,
    /// Its records have keys and headers and no transactions, whatever the workload is.
    Probe,
    Drill,
    /// A name without a topic. With `allow.everyone.if.no.acl.found`, the first ACL of a real topic
    /// would deny its clients and the mirror access.
    Acls,
}

#[derive(Clone)]
pub struct Topic {
    pub number: TopicRef,
    pub site: Site,
    pub name: String,
    pub purpose: Purpose,
    /// Of a copy.
    pub source: Option<TopicRef>,
    pub stamps: Stamps,
}

/// What the records of a source, and so those of its copy, look like.
#[derive(Clone)]
pub struct Stamps {
    pub run: u64,
    pub topic: TopicRef,
    /// With LogAppendTime on the source, the copy has the broker's time as its CreateTime.
    has_create_time: bool,
    has_headers: bool,
}

impl Stamps {
    fn classify(&self, record: &Record) -> Seen {
        let time_ms = record.create_time_ms.filter(|_| self.has_create_time);
        let log = LogRef { topic: self.topic, partition: record.partition };
        match stamp::read(self.run, log, record.key.as_deref(), record.value.as_deref(), time_ms) {
            Seen::Record(id) if self.has_headers && !headers::are_kept(id, &record.headers) => {
                Seen::Corrupted(id)
            }
            seen => seen,
        }
    }
}

impl Topic {
    pub fn log(&self, partition: u32) -> LogRef {
        LogRef { topic: self.number, partition }
    }
}

#[derive(Clone, Copy)]
pub struct Flow<'a> {
    pub source: &'a Topic,
    pub copy: &'a Topic,
}

#[derive(Clone)]
pub struct Group {
    pub name: String,
    pub kind: GroupKind,
    /// Where it begins to commit.
    pub site: Site,
}

/// Records with their offsets.
pub type Reads = BTreeMap<LogRef, Vec<(i64, Seen)>>;

#[derive(Default)]
pub struct Catalogue {
    /// By their numbers.
    pub all: Vec<Topic>,
    pub groups: Vec<Group>,
}

impl Catalogue {
    /// `has_acls`: whether ACLs are created and followed.
    pub fn new(setup: &Setup, has_acls: bool) -> Catalogue {
        let mut catalogue = Catalogue::default();
        for site in SITES.into_iter().filter(|site| *site == Site::A || setup.active_active) {
            catalogue.add_workload(setup, site);
            catalogue.add_flow(setup, own_topic(setup, site, Purpose::Probe));
            if has_acls {
                catalogue.add_flow(setup, own_topic(setup, site, Purpose::Acls));
            }
            for kind in [GroupKind::Current, GroupKind::Lagging, GroupKind::Idle] {
                catalogue.add_group(setup, site, kind);
            }
        }
        if let Some(drill) = setup.drill {
            let on_a = own_topic(setup, Site::A, Purpose::Drill);
            let on_b = Topic { site: Site::B, ..on_a.clone() };
            catalogue.add_flow(setup, on_a);
            catalogue.add_group(setup, Site::A, GroupKind::Drill);
            match (setup.naming.is_identity, drill.copies_back) {
                (true, _) => {}
                (false, true) => catalogue.add_flow(setup, on_b),
                (false, false) => _ = catalogue.add(on_b),
            }
        }
        catalogue
    }

    fn add_workload(&mut self, setup: &Setup, site: Site) {
        let context = &setup.sites[site as usize].context;
        for (number, created) in (0..).map(TopicRef).zip(context.loaded_topics()) {
            let stamps = Stamps {
                run: context.run,
                topic: number,
                has_create_time: created.settings.message_timestamp_type == "CreateTime",
                has_headers: false,
            };
            let (name, purpose) = (created.name.clone(), Purpose::Workload);
            self.add_flow(setup, Topic { number, site, name, purpose, source: None, stamps });
        }
    }

    /// Gives the topic its number.
    fn add(&mut self, topic: Topic) -> TopicRef {
        let number = TopicRef(self.all.len() as u32);
        self.all.push(Topic { number, ..topic });
        number
    }

    fn add_flow(&mut self, setup: &Setup, topic: Topic) {
        let name = setup.naming.copy_of(&setup.sites[topic.site as usize].alias, &topic.name);
        let source = Some(self.add(topic.clone()));
        self.add(Topic { site: topic.site.other(), name, source, ..topic });
    }

    fn add_group(&mut self, setup: &Setup, site: Site, kind: GroupKind) {
        let name = format!("{}-{}", setup.sites[site as usize].context.group, kind.as_str());
        self.groups.push(Group { name, kind, site });
    }

    pub fn topic(&self, number: TopicRef) -> &Topic {
        &self.all[number.0 as usize]
    }

    /// Without the names that only have ACLs.
    pub fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.all.iter().filter(|topic| topic.purpose != Purpose::Acls)
    }

    pub fn on(&self, site: Site) -> impl Iterator<Item = &Topic> {
        self.topics().filter(move |topic| topic.site == site)
    }

    pub fn named(&self, site: Site, name: &str) -> Option<&Topic> {
        self.on(site).find(|topic| topic.name == name)
    }

    /// The topics with this purpose that are no copies.
    pub fn originals(&self, purpose: Purpose) -> impl Iterator<Item = &Topic> {
        self.all.iter().filter(move |topic| topic.purpose == purpose && topic.source.is_none())
    }

    pub fn all_flows(&self) -> impl Iterator<Item = Flow<'_>> {
        self.all.iter().filter_map(|copy| Some(Flow { source: self.topic(copy.source?), copy }))
    }

    /// The flows of records.
    pub fn flows(&self) -> impl Iterator<Item = Flow<'_>> {
        self.all_flows().filter(|flow| flow.source.purpose != Purpose::Acls)
    }

    /// The flows in whose sources a group commits, apart from a failover.
    pub fn flows_of<'a>(&'a self, group: &'a Group) -> impl Iterator<Item = Flow<'a>> {
        self.flows().filter(|Flow { source, .. }| {
            source.site == group.site
                && (source.purpose == Purpose::Drill) == (group.kind == GroupKind::Drill)
        })
    }

    /// Adds a record to the reads, if it is from one of these topics.
    pub fn classify(&self, site: Site, record: &Record, reads: &mut Reads) {
        if let Some(topic) = self.named(site, &record.topic) {
            let read = (record.offset, topic.stamps.classify(record));
            reads.entry(topic.log(record.partition)).or_default().push(read);
        }
    }

    pub fn by_name(&self, offsets: &[(LogRef, i64)]) -> Offsets {
        let name = |log: &LogRef| (self.topic(log.topic).name.clone(), log.partition);
        offsets.iter().map(|(log, offset)| (name(log), *offset)).collect()
    }

    /// Offsets of other topics are left out.
    pub fn by_log(&self, site: Site, offsets: &Offsets) -> BTreeMap<LogRef, i64> {
        let known = offsets.iter().filter_map(|((name, partition), offset)| {
            Some((self.named(site, name)?.log(*partition), *offset))
        });
        known.collect()
    }
}

fn own_topic(setup: &Setup, site: Site, purpose: Purpose) -> Topic {
    let context = &setup.sites[site as usize].context;
    let (suffix, topic) = match purpose {
        Purpose::Drill => ("drill", DRILL_STAMP),
        Purpose::Acls => ("acls", PROBE_STAMP),
        Purpose::Probe | Purpose::Workload => ("probe", PROBE_STAMP),
    };
    let stamps = Stamps { run: context.run, topic, has_create_time: true, has_headers: true };
    let name = format!("{}-{suffix}", context.group);
    Topic { number: topic, site, name, purpose, source: None, stamps }
}

#[cfg(test)]
mod tests {
    use super::*;
    use generator::stamp::{Filler, Stamp};
    use model::history::{RecordId, Session};

    const ID: RecordId = RecordId { session: Session(1), sequence: 5 };
    const STAMPS: Stamps =
        Stamps { run: 7, topic: PROBE_STAMP, has_create_time: true, has_headers: true };

    fn changed(change: fn(&mut Record)) -> Record {
        let log = LogRef { topic: PROBE_STAMP, partition: 0 };
        let (stamp, mut value) = (Stamp { run: 7, id: ID, log, timestamp_ms: 9 }, Vec::new());
        stamp::write(&stamp, Some(b"key"), 64, &Filler::new(1, 64), &mut value);
        let mut record = Record {
            key: Some(b"key".to_vec()),
            value: Some(value),
            headers: headers::for_record(ID).to_vec(),
            create_time_ms: Some(9),
            ..Record::default()
        };
        change(&mut record);
        record
    }

    #[test]
    fn every_part_of_a_copied_record_is_compared() {
        let changes: [fn(&mut Record); 6] = [
            |record| record.key = None,
            |record| record.value.iter_mut().for_each(|value| value[60] ^= 1),
            |record| record.create_time_ms = Some(10),
            |record| record.headers.clear(),
            |record| record.headers.swap(0, 1),
            |record| record.headers[2].1 = Some(Vec::new()),
        ];
        for change in changes {
            assert_eq!(STAMPS.classify(&changed(change)), Seen::Corrupted(ID));
        }
        let moved = STAMPS.classify(&changed(|record| record.partition = 1));
        assert!(matches!(moved, Seen::Misplaced { .. }));
    }

    #[test]
    fn an_added_header_and_the_time_of_a_broker_are_no_changes() {
        let with_origin = changed(|record| record.headers.push(("origin".into(), None)));
        assert_eq!(STAMPS.classify(&with_origin), Seen::Record(ID));
        let appended = Stamps { has_create_time: false, ..STAMPS };
        let later = changed(|record| record.create_time_ms = Some(10));
        assert_eq!(appended.classify(&later), Seen::Record(ID));
    }
}
