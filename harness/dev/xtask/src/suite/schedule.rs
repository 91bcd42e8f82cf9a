//! Decides which tests run at the same time.
//!
//! Tests that wait for real processes run side by side, and tests that compute use the rest of the
//! processor. Then the tests that need the whole machine run one after the other.

use super::case::{Case, Company, Load, Run};
use anyhow::Result;
use std::sync::Mutex;

#[derive(Clone, Copy)]
pub struct Limits {
    /// The number of computing tests at a time.
    pub cores: usize,
    /// The number of waiting tests at a time.
    pub waiting: usize,
}

/// Runs each test with `run_case`, and passes its outcome to `record`. `run_case` returns `None`
/// for a test that has refused to run beside others, which then runs alone.
pub fn run(
    cases: &[Case],
    limits: Limits,
    run_case: impl Fn(&Case, Company) -> Result<Option<Run>> + Sync,
    record: impl FnMut(&Case, Run) -> Result<()> + Send,
) -> Result<()> {
    let recorder = Mutex::new(record);
    let record = |case: &Case, run| recorder.lock().expect("no panic")(case, run);
    let with_load = |load| cases.iter().filter(move |case| case.load == load);
    let computing = Mutex::new(with_load(Load::Computes));
    let waiting = Mutex::new(with_load(Load::Waits));
    // One entry for each worker thread: the queue from which it takes its tests.
    let mut queues = vec![&computing; limits.cores];
    queues.extend(vec![&waiting; limits.waiting]);

    let postponed = std::thread::scope(|scope| {
        let start_worker = |worker: usize| {
            let (queue, run_case, record) = (queues[worker], &run_case, &record);
            scope.spawn(move || {
                let mut postponed = Vec::new();
                for case in std::iter::from_fn(|| queue.lock().expect("no panic").next()) {
                    match run_case(case, Company::BesideOthers)? {
                        Some(run) => record(case, run)?,
                        None => postponed.push(case),
                    }
                }
                Ok(postponed)
            })
        };
        let workers: Vec<_> = (0..queues.len()).map(start_worker).collect();
        let joined = workers.into_iter().map(|worker| worker.join().expect("no panic"));
        joined.collect::<Result<Vec<Vec<&Case>>>>()
    })?;

    let mut alone = postponed.concat();
    alone.sort_by_key(|case| &case.name);
    for case in alone.into_iter().chain(with_load(Load::WholeMachine)) {
        let run = run_case(case, Company::Alone)?;
        record(case, run.expect("a test that runs alone has an outcome"))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::suite::case::Outcome;
    use std::sync::Barrier;

    #[test]
    fn tests_run_side_by_side_before_those_that_need_the_whole_machine() {
        let cases = [
            ("plan", Load::WholeMachine),
            ("kafka", Load::Waits),
            ("beside", Load::Waits),
            ("beside", Load::Waits),
            ("beside", Load::Computes),
        ];
        let cases = cases.map(|(name, load)| Case { name: name.into(), load, ..Case::default() });
        let all_three = Barrier::new(3);
        let run_case = |case: &Case, company| {
            if case.name == "beside" {
                all_three.wait();
            } else if company == Company::BesideOthers {
                return Ok(None);
            }
            Ok(Some(Run { seconds: 0.0, outcome: Outcome::Passed, releases: Vec::new() }))
        };
        let mut order = Vec::new();
        let record = |case: &Case, _| {
            order.push(case.name.clone());
            Ok(())
        };
        run(&cases, Limits { cores: 1, waiting: 2 }, run_case, record).unwrap();
        assert_eq!(order, ["beside", "beside", "beside", "kafka", "plan"]);
    }
}
