use super::*;
use crate::profile::{self, Profile};
use model::history::Time;
use model::settings::Isolation;
use std::io::{self, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::atomic::AtomicU32;

pub(crate) struct DiscardedHistory;

impl History for DiscardedHistory {
    fn now(&self) -> Time {
        Time::default()
    }
    fn record(&self, _: Time, _: Event) {}
    fn commit(&self) {}
}

/// Properties with which librdkafka starts its own mock cluster.
const MOCK_CLUSTER: [(&str, &str); 2] =
    [("test.mock.num.brokers", "1"), ("allow.auto.create.topics", "true")];

pub(crate) fn task(
    partitions: u32,
    bootstrap_servers: String,
    properties: &[(&str, &str)],
) -> ReaderTask {
    let own = properties.iter().map(|(name, value)| (name.to_string(), value.to_string()));
    ReaderTask {
        name: "r1".to_string(),
        run: 1,
        driver: None,
        connection: Connection::plaintext(&bootstrap_servers),
        topic: "queue".to_string(),
        further_topics: Vec::new(),
        topic_ref: TopicRef(0),
        partitions,
        create_time: true,
        settings: profile::reader(Profile::Fast, "r1", Isolation::ReadUncommitted, &own.collect()),
        session: Session(1),
    }
}

#[test]
fn a_reader_is_reassigned_while_an_assignment_is_in_progress() {
    let mut pass = Pass::open(
        task(4, "127.0.0.1:9".into(), &MOCK_CLUSTER),
        0,
        PassKind::Live,
        Arc::new(DiscardedHistory),
    )
    .unwrap();
    let all = BTreeMap::from_iter((0..4).map(|partition| (partition, 0)));
    let assignment = (0..4).map(|partition| (partition, None)).collect();
    // Calling assign again on the same consumer aborts the process in one of about four runs.
    for _ in 0..5 {
        // Only partitions that are being fetched have to be stopped.
        while !pass.reached(&all) {
            pass.poll_batch(Duration::from_millis(100));
        }
        for _ in 0..2 {
            pass.reassign(&assignment).unwrap();
        }
        pass.at_end.clear();
        pass.positions.clear();
    }
    pass.close(true);
}

/// A history whose clock advances by a second whenever it is read.
#[derive(Default)]
struct TickingHistory(AtomicU32);

impl History for TickingHistory {
    fn now(&self) -> Time {
        let seconds = u64::from(self.0.fetch_add(1, Ordering::Relaxed));
        Time { mono_ns: seconds * 1_000_000_000, ..Time::default() }
    }
    fn record(&self, _: Time, _: Event) {}
    fn commit(&self) {}
}

/// A reader of one log that returns no record.
struct ReportedEnds {
    /// One for each poll, and then nothing. `None`: an end at an unknown position.
    ends: std::vec::IntoIter<Option<i64>>,
    watermarks: (i64, i64),
}

impl Reader for ReportedEnds {
    fn poll(&mut self, _: &ReaderTask, _: Duration) -> Batch {
        Batch { ends: Vec::from_iter(self.ends.next().map(|end| (0, end))), ..Batch::default() }
    }
    fn watermarks(&mut self, _: &ReaderTask, _: u32) -> Result<(i64, i64), ClientError> {
        Ok(self.watermarks)
    }
    fn is_dead(&self) -> bool {
        false
    }
    fn close(self: Box<Self>, _: &str) {}
}

/// Where a final pass stops in a log whose settled end is 653. `None`: it is incomplete.
fn final_position(ends: Vec<Option<i64>>, watermarks: (i64, i64)) -> Option<i64> {
    let mut pass = Pass {
        task: task(1, String::new(), &[]),
        pass: 0,
        consumer: Box::new(ReportedEnds { ends: ends.into_iter(), watermarks }),
        history: Arc::new(TickingHistory::default()),
        positions: BTreeMap::new(),
        at_end: BTreeSet::new(),
        is_out_of_range: false,
    };
    let deadline_ns = 1_000 * 1_000_000_000;
    pass.read_to(&[(0, 653)].into(), deadline_ns).then(|| pass.positions[&0])
}

#[test]
fn a_final_pass_waits_for_the_high_watermark_of_a_new_leader() {
    assert_eq!(final_position(vec![Some(649), Some(649), Some(653)], (0, 653)), Some(653));
}

#[test]
fn a_final_pass_ends_if_the_log_stays_shorter() {
    assert_eq!(final_position(vec![Some(649)], (0, 649)), Some(649));
}

#[test]
fn a_final_pass_finds_the_end_of_a_log_whose_records_were_all_removed() {
    // librdkafka reports an end without a position. A driver reports nothing.
    assert_eq!(final_position(vec![None], (653, 653)), Some(653));
    assert_eq!(final_position(vec![], (653, 653)), Some(653));
}

#[test]
fn a_final_pass_does_not_skip_records_that_it_has_not_received() {
    assert_eq!(final_position(vec![None], (652, 653)), Some(0));
    assert_eq!(final_position(vec![], (652, 653)), None);
}

/// A broker whose metadata responses alternate between itself and an empty broker list.
struct ForgetfulBroker {
    port: u16,
    requests: AtomicU32,
}

impl ForgetfulBroker {
    fn serve(&self, mut stream: TcpStream) -> io::Result<()> {
        loop {
            let mut length = [0; 4];
            stream.read_exact(&mut length)?;
            let mut request = vec![0; u32::from_be_bytes(length) as usize];
            stream.read_exact(&mut request)?;
            let (api, version) = (request[1], request[3]);
            let mut answer = request[4..8].to_vec();
            match api {
                // ApiVersions: refuses newer versions, and then offers only Metadata version 1.
                18 if version > 0 => answer.extend([0, 35, 0, 0, 0, 0]),
                18 => answer.extend([0, 0, 0, 0, 0, 2, 0, 3, 0, 1, 0, 1, 0, 18, 0, 0, 0, 0]),
                3 => self.write_metadata(&mut answer),
                _ => return Ok(()),
            }
            stream.write_all(&(answer.len() as u32).to_be_bytes())?;
            stream.write_all(&answer)?;
        }
    }

    fn write_metadata(&self, answer: &mut Vec<u8>) {
        let is_known = self.requests.fetch_add(1, Ordering::Relaxed).is_multiple_of(2);
        answer.extend([0, 0, 0, u8::from(is_known)]);
        if is_known {
            answer.extend([0, 0, 0, 1, 0, 9]);
            answer.extend(b"127.0.0.1");
            answer.extend(u32::from(self.port).to_be_bytes());
            answer.extend([0xff, 0xff]);
        }
        // No controller. One topic with one partition, which has no leader.
        answer.extend([0xff, 0xff, 0xff, 0xff, 0, 0, 0, 1, 0, 0, 0, 5]);
        answer.extend(b"queue");
        answer.extend([0, 0, 0, 0, 1, 0, 5, 0, 0, 0, 0, 0xff, 0xff, 0xff, 0xff]);
        answer.extend([0; 8]);
    }
}

#[test]
fn a_reader_recovers_from_an_empty_broker_list() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let broker = Arc::new(ForgetfulBroker { port: address.port(), requests: AtomicU32::new(0) });
    let serving = broker.clone();
    std::thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let serving = serving.clone();
            // The client closes connections at any time.
            std::thread::spawn(move || drop(serving.serve(stream)));
        }
    });
    let task = task(1, address.to_string(), &[]);
    let mut pass = Pass::open(task, 0, PassKind::Live, Arc::new(DiscardedHistory)).unwrap();
    // Every second response triggers the race in which the library sometimes drops its brokers.
    while broker.requests.load(Ordering::Relaxed) < 8 {
        pass.poll_batch(Duration::from_millis(100));
        assert!(!pass.consumer.is_dead());
    }
    pass.close(false);
}

#[test]
fn the_partitions_of_several_topics_are_numbered_consecutively() {
    let task = ReaderTask { further_topics: vec!["b".into()], ..task(3, String::new(), &[]) };
    assert_eq!((task.number_of("b", 1), task.partition(4)), (Some(4), ("b", 1)));
    assert_eq!(task.log(4), LogRef { topic: TopicRef(task.topic_ref.0 + 1), partition: 1 });
    assert_eq!([task.number_of(&task.topic, 3), task.number_of("c", 0)], [None; 2]);
}
