//! Measures whether the processors of this machine limit a load, from `/proc` (proc_stat(5) and
//! proc_pid_stat(5)).

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;

/// How long the processors and this process's threads have run, in clock ticks.
pub struct ProcessorTimes {
    /// The busy and idle time of all processors, since the start of the machine.
    total: u64,
    idle: u64,
    processors: usize,
    /// The busy time of each thread of this process, such as a proxy's, by its id.
    threads: BTreeMap<OsString, u64>,
}

impl ProcessorTimes {
    /// Reads the current times. `None`: this system does not report them, or only for more
    /// processors than this process may use, as in a container with a quota.
    pub fn now() -> Option<ProcessorTimes> {
        let mut times = ProcessorTimes::parse(&fs::read_to_string("/proc/stat").ok()?)?;
        for thread in fs::read_dir("/proc/self/task").ok()?.flatten() {
            // A thread may end meanwhile.
            let line = fs::read_to_string(thread.path().join("stat")).unwrap_or_default();
            times.threads.extend(busy_ticks(&line).map(|ticks| (thread.file_name(), ticks)));
        }
        (times.processors == crate::environment::cores()).then_some(times)
    }

    fn parse(text: &str) -> Option<ProcessorTimes> {
        let mut lines = text.lines().filter(|line| line.starts_with("cpu"));
        // The later fields, the times of guests, are also part of the first two.
        let fields = lines.next()?.split_whitespace().skip(1).take(8);
        let ticks: Vec<u64> = fields.map(|field| field.parse().ok()).collect::<Option<_>>()?;
        let [_user, _nice, _system, idle, io_wait, ..] = ticks[..] else { return None };
        Some(ProcessorTimes {
            total: ticks.iter().sum(),
            idle: idle + io_wait,
            processors: lines.count(),
            threads: BTreeMap::new(),
        })
    }

    /// The part of the time since these times in which the processors were busy, or the busiest
    /// thread of this process, whichever is higher.
    pub fn busy_share(self) -> Option<f64> {
        ProcessorTimes::now()?.busy_share_since(&self)
    }

    fn busy_share_since(&self, earlier: &ProcessorTimes) -> Option<f64> {
        let total = self.total.checked_sub(earlier.total).filter(|ticks| *ticks > 0)? as f64;
        let machine_share = 1.0 - self.idle.saturating_sub(earlier.idle) as f64 / total;
        let thread_ticks = self
            .threads
            .iter()
            .map(|(id, ticks)| ticks.saturating_sub(earlier.threads.get(id).copied().unwrap_or(0)));
        let elapsed_ticks = total / self.processors as f64;
        Some(machine_share.max(thread_ticks.max().unwrap_or(0) as f64 / elapsed_ticks))
    }
}

/// The sum of `utime` and `stime`, the fields 14 and 15 of a thread's `stat`.
fn busy_ticks(line: &str) -> Option<u64> {
    // The second field is the name, which may contain spaces and parentheses.
    let (_, from_third) = line.rsplit_once(')')?;
    from_third.split_whitespace().skip(11).take(2).map(|field| field.parse::<u64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn times(sum: &str) -> ProcessorTimes {
        ProcessorTimes::parse(&format!("cpu  {sum}\ncpu0\ncpu1\nintr 1")).unwrap()
    }

    #[test]
    fn a_processor_that_waits_for_a_disk_is_not_busy() {
        let (earlier, later) = (times("0 0 0 0 0 0 0 0 0 0"), times("50 0 20 15 10 0 0 5 9 0"));
        assert_eq!(later.busy_share_since(&earlier), Some(0.75));
        assert_eq!(later.busy_share_since(&later), None);
    }

    #[test]
    fn one_busy_thread_is_a_limit_although_other_processors_are_idle() {
        let (earlier, mut later) = (times("0 0 0 0 0 0 0 0"), times("40 0 10 50 0 0 0 0"));
        let ticks = busy_ticks("7 (a) b) R 1 7 7 0 -1 0 9 0 0 0 40 10 0 0").unwrap();
        later.threads.insert("7".into(), ticks);
        assert_eq!(later.busy_share_since(&earlier), Some(1.0));
    }
}
