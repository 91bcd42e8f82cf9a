//! The open-loop schedule of one producer: a send is due at its scheduled time, whether or not
//! earlier ones got a response.
//!
//! Latency is measured from the scheduled time, so a stalled cluster also delays the sends behind
//! it in the statistics (no coordinated omission).

use model::history::{LogRef, TopicRef};
use model::random::Random;

/// One send that is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Due {
    /// Number of this send within its producer session, from 0.
    pub sequence: u64,
    pub log: LogRef,
    /// The scheduled time, in nanoseconds since the run began.
    pub intended_mono_ns: u64,
}

/// The rate of one producer.
#[derive(Clone, Copy, Debug)]
pub struct Rate {
    /// Sends per second; 0: as fast as the client accepts them.
    pub per_second: f64,
    /// The most sends that one call returns. After a stall of the machine, overdue sends are
    /// returned in several calls.
    pub burst_max: usize,
}

/// Sends are due at their rate for `burst_ns`, and then none for `idle_ns`, in turn.
#[derive(Clone, Copy, Debug)]
pub struct Bursts {
    pub burst_ns: u64,
    pub idle_ns: u64,
}

/// A schedule of sends to the partitions of one topic or of several, chosen uniformly.
#[derive(Clone, Debug)]
pub struct OpenLoop {
    topic: TopicRef,
    topics: u32,
    partitions: u32,
    rate: Rate,
    bursts: Option<Bursts>,
    started_mono_ns: u64,
    /// Sends returned since the schedule started.
    issued: u64,
    /// Since when some send has always been overdue.
    behind_since_ns: Option<u64>,
    next_sequence: u64,
    random: Random,
}

impl OpenLoop {
    /// A schedule for one topic without bursts. Panics without partitions, or with an invalid rate.
    pub fn new(
        topic: TopicRef,
        partitions: u32,
        rate: Rate,
        started_mono_ns: u64,
        random: Random,
    ) -> Self {
        assert!(partitions > 0, "a topic has at least one partition");
        assert!(rate.per_second >= 0.0 && rate.burst_max > 0);
        OpenLoop {
            topic,
            topics: 1,
            partitions,
            rate,
            bursts: None,
            started_mono_ns,
            issued: 0,
            behind_since_ns: None,
            next_sequence: 0,
            random,
        }
    }

    /// Sends go to this many topics with consecutive numbers and the same number of partitions.
    pub fn with_topics(self, topics: u32) -> Self {
        OpenLoop { topics, ..self }
    }

    /// The schedule begins with a burst, also after a restart.
    pub fn with_bursts(self, bursts: Option<Bursts>) -> Self {
        assert!(bursts.is_none_or(|bursts| bursts.burst_ns > 0));
        OpenLoop { bursts, ..self }
    }

    /// For a new producer session: sequences start at 0 again, the schedule continues.
    pub fn restart_sequence(&mut self) {
        self.next_sequence = 0;
    }

    /// Restarts the schedule at `now_ns` and drops overdue sends.
    pub fn restart_schedule(&mut self, now_ns: u64) {
        (self.started_mono_ns, self.issued) = (now_ns, 0);
        self.behind_since_ns = None;
    }

    /// Halves the rate so many times, and restarts the schedule.
    pub fn restart_slower(&mut self, now_ns: u64, halvings: u8) {
        self.rate.per_second /= 2_f64.powi(halvings.into());
        self.restart_schedule(now_ns);
    }

    /// Drops the overdue sends, and returns their number, if some send has been overdue at every
    /// call for `limit_ns`: then the client cannot keep up with the rate, and their delay says
    /// nothing about the cluster. For clients that never wait for the cluster.
    pub fn drop_backlog(&mut self, now_ns: u64, limit_ns: u64) -> u64 {
        if self.rate.per_second == 0.0 || self.next_due_ns() > now_ns {
            self.behind_since_ns = None;
            return 0;
        }
        if now_ns - *self.behind_since_ns.get_or_insert(now_ns) < limit_ns {
            return 0;
        }
        let overdue_ns = self.sending_ns(now_ns) - self.sending_ns(self.next_due_ns());
        self.restart_schedule(now_ns);
        (overdue_ns as f64 * self.rate.per_second / 1e9) as u64 + 1
    }

    /// The time from the start of the schedule until `mono_ns`, without the idle times.
    fn sending_ns(&self, mono_ns: u64) -> u64 {
        let elapsed_ns = mono_ns - self.started_mono_ns;
        let Some(Bursts { burst_ns, idle_ns }) = self.bursts else { return elapsed_ns };
        let period_ns = burst_ns + idle_ns;
        elapsed_ns / period_ns * burst_ns + burst_ns.min(elapsed_ns % period_ns)
    }

    /// The topic of the next sends; of several topics, the first.
    pub fn topic(&self) -> TopicRef {
        self.topic
    }

    /// Later sends go to `topic`.
    pub fn set_topic(&mut self, topic: TopicRef) {
        self.topic = topic;
    }

    /// The number of partitions of each topic that the next sends choose from.
    pub fn partitions(&self) -> u32 {
        self.partitions
    }

    /// Later sends go to this many partitions.
    pub fn set_partitions(&mut self, partitions: u32) {
        assert!(partitions >= self.partitions, "Kafka cannot remove partitions of a topic");
        self.partitions = partitions;
    }

    /// The scheduled time of the next send, in nanoseconds since the run began.
    pub fn next_due_ns(&self) -> u64 {
        if self.rate.per_second == 0.0 {
            return self.started_mono_ns;
        }
        let sending_ns = (self.issued as f64 * 1e9 / self.rate.per_second) as u64;
        let idle_ns = self.bursts.map_or(0, |bursts| sending_ns / bursts.burst_ns * bursts.idle_ns);
        self.started_mono_ns + sending_ns + idle_ns
    }

    /// Appends the sends that are due at `now_ns` to `out`, oldest first.
    pub fn take_due(&mut self, now_ns: u64, out: &mut Vec<Due>) {
        for _ in 0..self.rate.burst_max {
            let scheduled = self.next_due_ns();
            if scheduled > now_ns {
                break;
            }
            // Without a rate there is no schedule, so no send can be late.
            let intended_mono_ns = if self.rate.per_second == 0.0 { now_ns } else { scheduled };
            let drawn = self.random.below(u64::from(self.topics * self.partitions)) as u32;
            let topic = TopicRef(self.topic.0 + drawn / self.partitions);
            out.push(Due {
                sequence: self.next_sequence,
                log: LogRef { topic, partition: drawn % self.partitions },
                intended_mono_ns,
            });
            self.issued += 1;
            self.next_sequence += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn schedule(per_second: f64, burst_max: usize) -> OpenLoop {
        OpenLoop::new(TopicRef(0), 4, Rate { per_second, burst_max }, 1_000, Random::new(1, "load"))
    }

    #[test]
    fn the_rate_does_not_depend_on_how_often_it_is_called() {
        let mut source = schedule(1000.0, 100);
        let mut due = Vec::new();
        for now_ms in 0..=500u64 {
            source.take_due(1_000 + now_ms * 1_000_000, &mut due);
        }
        assert_eq!(due.len(), 501);
        assert_eq!(due[500].intended_mono_ns, 1_000 + 500 * 1_000_000);
        assert!(due.windows(2).all(|pair| pair[0].sequence + 1 == pair[1].sequence));
    }

    #[test]
    fn overdue_sends_are_returned_in_bursts_with_their_scheduled_times() {
        let mut source = schedule(1000.0, 10);
        let mut due = Vec::new();
        source.take_due(1_000_001_000, &mut due);
        assert_eq!(due.len(), 10);
        assert_eq!(due[9].intended_mono_ns, 1_000 + 9 * 1_000_000);
        assert!(source.next_due_ns() < 1_000_001_000);
    }

    #[test]
    fn no_send_is_due_or_dropped_in_an_idle_time() {
        const MS: u64 = 1_000_000;
        let bursts = Some(Bursts { burst_ns: 3 * MS, idle_ns: 7 * MS });
        let (mut source, mut due) = (schedule(1000.0, 100).with_bursts(bursts), Vec::new());
        source.take_due(1_000 + 20 * MS, &mut due);
        let due_ms = Vec::from_iter(due.iter().map(|due| due.intended_mono_ns / MS));
        assert_eq!(due_ms, [0, 1, 2, 10, 11, 12, 20]);
        // Those at 21, 22, 30 and 31 ms.
        assert_eq!(source.drop_backlog(1_000 + 31 * MS, 0), 4);
    }

    #[test]
    fn a_client_that_cannot_keep_up_drops_sends() {
        const MS: u64 = 1_000_000;
        let mut source = schedule(1000.0, 10);
        let mut due = Vec::new();
        let (mut dropped, mut latest_ms) = (0, 0);
        // It can send 500 a second.
        for now_ms in (0..10_000).step_by(20) {
            let now_ns = 1_000 + now_ms * MS;
            due.clear();
            source.take_due(now_ns, &mut due);
            latest_ms = latest_ms.max((now_ns - due[0].intended_mono_ns) / MS);
            dropped += source.drop_backlog(now_ns, 500 * MS);
        }
        assert!((4_500..=5_100).contains(&dropped), "{dropped}");
        assert!(latest_ms <= 500, "{latest_ms}");
    }

    #[test]
    fn a_client_that_catches_up_drops_nothing() {
        const MS: u64 = 1_000_000;
        let mut source = schedule(1000.0, 100);
        let mut due = Vec::new();
        // It was blocked for two seconds.
        for now_ms in 2_000..3_000 {
            source.take_due(1_000 + now_ms * MS, &mut due);
            assert_eq!(source.drop_backlog(1_000 + now_ms * MS, 500 * MS), 0);
        }
        assert_eq!(due.len(), 3_000);
    }

    #[test]
    fn sends_reach_partitions_that_were_added() {
        let mut source = schedule(0.0, 100);
        let mut due = Vec::new();
        source.take_due(5_000, &mut due);
        source.set_partitions(6);
        source.take_due(5_000, &mut due);
        let highest = |due: &[Due]| due.iter().map(|due| due.log.partition).max();
        assert_eq!((highest(&due[..100]), highest(&due[100..])), (Some(3), Some(5)));
        assert!(due.windows(2).all(|pair| pair[0].sequence + 1 == pair[1].sequence));
    }

    #[test]
    fn the_schedule_continues_with_another_topic() {
        let mut source = schedule(0.0, 10);
        let mut due = Vec::new();
        source.take_due(5_000, &mut due);
        source.set_topic(TopicRef(7));
        source.take_due(5_000, &mut due);
        let sends_to =
            |topic: u32| due.iter().filter(|due| due.log.topic == TopicRef(topic)).count();
        assert_eq!((source.topic(), sends_to(0), sends_to(7)), (TopicRef(7), 10, 10));
        assert!(due.windows(2).all(|pair| pair[0].sequence + 1 == pair[1].sequence));
    }

    #[test]
    fn without_a_rate_sends_are_always_due() {
        let mut source = schedule(0.0, 3);
        let mut due = Vec::new();
        source.take_due(5_000, &mut due);
        assert_eq!(due.iter().map(|d| d.intended_mono_ns).collect::<Vec<_>>(), [5_000; 3]);
    }

    #[test]
    fn sends_reach_every_partition_of_every_topic() {
        let mut due = Vec::new();
        schedule(0.0, 200).with_topics(3).take_due(5_000, &mut due);
        let logs = std::collections::BTreeSet::from_iter(due.iter().map(|due| due.log));
        assert_eq!(logs.len(), 12);
        assert_eq!(logs.last(), Some(&LogRef { topic: TopicRef(2), partition: 3 }));
    }
}
