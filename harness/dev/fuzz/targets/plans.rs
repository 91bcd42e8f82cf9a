//! Fuzzes plan files. A line `#set PATH=VALUE` is also passed as `--set`.
//!
//! A refusal has a message, and points to a line of the file. An accepted plan equals its resolved
//! form (`plan.resolved.toml`), and a seed draws the same schedule from both.
#![no_main]

use libfuzzer_sys::fuzz_target;
use plan::Schedule;

fuzz_target!(|input: &[u8]| {
    let Ok(text) = str::from_utf8(input) else { return };
    let overrides = text.lines().filter_map(|line| line.strip_prefix("#set ")?.split_once('='));
    let overrides: Vec<_> = overrides.map(|(key, text)| plan::Override::parse(key, text)).collect();
    let problems = match plan::load("plan.toml", text, &overrides) {
        Ok(loaded) => {
            let mut plan = loaded.plan;
            plan.matrix = Default::default();
            let resolved = plan.to_toml();
            let again = plan::load("plan.resolved.toml", &resolved, &[]);
            let again = again.unwrap_or_else(|error| panic!("{error}\n{resolved}")).plan;
            assert_eq!(again, plan);
            assert!(plan.duration_ms_max() >= plan.time.run.0);
            assert_eq!(Schedule::new(&again, 1), Schedule::new(&plan, 1));
            loaded.warnings
        }
        Err(error) => {
            assert!(!error.problems.is_empty());
            error.problems
        }
    };
    for problem in problems {
        assert!(!problem.message.is_empty() && problem.to_string().contains(&problem.message));
        if let Some(location) = problem.location {
            let line = text.split('\n').nth(location.line - 1);
            assert_eq!(line.map(str::trim_end), Some(location.source.as_str()));
        }
    }
});
