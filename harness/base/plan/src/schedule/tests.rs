use super::*;
use crate::{load, shipped};

fn shipped_plan(name: &str) -> Plan {
    load(name, shipped::plan(name).unwrap().text, &[]).unwrap().plan
}

#[test]
fn the_same_seed_gives_the_same_schedule_and_another_seed_another() {
    for shipped in shipped::PLANS {
        let plan = shipped_plan(shipped.name);
        assert_eq!(Schedule::new(&plan, 8412), Schedule::new(&plan, 8412));
        let items =
            |seed| Vec::from_iter(plan.clusters().map(|(_, plan)| Schedule::new(plan, seed).items));
        assert_ne!(items(8412), items(8413));
    }
}

#[test]
fn a_seed_gives_the_same_schedule_in_every_version() {
    let schedule = Schedule::new(&shipped_plan("smoke"), 1).to_string();
    let expected = "    0.500 s  #1   kill leader of partition 1 for 1.000 s, and until the \
                    failover\n    5.000 s  #2   stall leader of partition 1 for 1.500 s, and \
                    until the failover\n";
    assert_eq!(schedule, expected);
}

#[test]
fn faults_are_numbered_in_the_order_of_their_times() {
    for name in ["acked-writes-survive", "acks-and-min-insync", "everything-at-random"] {
        let schedule = Schedule::new(&shipped_plan(name), 7);
        let mut next = 1;
        let mut last_ms = 0;
        for item in &schedule.items {
            assert!(item.at_ms >= last_ms);
            assert_eq!(item.first_fault, next);
            next += match item.kind {
                ItemKind::Nothing => 0,
                ItemKind::Fault { .. } => 1,
                ItemKind::Recipe(at) => schedule.recipes[at].fault_count(),
            };
            last_ms = item.at_ms;
        }
        assert_eq!(schedule.fault_count(), next - 1);
    }
}

#[test]
fn the_default_plan_kills_and_has_splits_and_stalls_longer_than_the_session_timeout() {
    let plan = shipped_plan("acked-writes-survive");
    for seed in 0..100 {
        let schedule = Schedule::new(&plan, seed);
        let count = |wanted: Fault, role: &Role| {
            let hits = schedule.items.iter().filter(|item| {
                matches!(
                    &item.kind,
                    ItemKind::Fault { fault, on, .. } if *fault == wanted && on == role
                )
            });
            hits.count()
        };
        assert_eq!(count(Fault::Kill, &Role::Leader), 3);
        assert_eq!(count(Fault::Kill, &Role::Controller), 1);
        assert_eq!(count(Fault::Cut(Default::default()), &Role::Leader), 2);
        let isolate = Fault::Isolate { how: Default::default(), connections: Default::default() };
        assert_eq!(count(isolate, &Role::Controller), 1);
        assert_eq!(count(Fault::Stall, &Role::Leader) + count(Fault::Stall, &Role::Controller), 3);
        for item in &schedule.items {
            let ItemKind::Fault { fault, hold_ms, .. } = item.kind else {
                panic!("no recipes here")
            };
            assert!(item.at_ms + hold_ms < plan.time.run.0);
            assert!(fault == Fault::Kill || hold_ms > plan.target.profile.session_timeout_ms());
        }
        let gaps = schedule.items.windows(2).map(|pair| pair[1].at_ms - pair[0].at_ms);
        assert!(gaps.min().unwrap() >= 7_000);
    }
}

#[test]
fn another_fault_in_the_plan_does_not_change_the_draws_of_the_others() {
    let plan = shipped_plan("acked-writes-survive");
    let mut longer = plan.clone();
    let mut more = plan.faults[0].clone();
    more.on = Role::One;
    longer.faults.push(more);
    let items = |schedule: Schedule| -> Vec<(u64, u32, u64)> {
        let has_fixed_target =
            |item: &&Item| !matches!(&item.kind, ItemKind::Fault { on: Role::One, .. });
        let kept = schedule.items.iter().filter(has_fixed_target);
        kept.map(|item| (item.at_ms, item.partition, item.draw)).collect()
    };
    assert_eq!(items(Schedule::new(&plan, 3)), items(Schedule::new(&longer, 3)));
}

/// A mix of two faults and a recipe, next to a fault and a recipe with times of their own.
fn mixed(more: &str) -> Plan {
    let text = format!(
        "schema = 1\nname = \"x\"\n[target]\ncontrollers = 1\n\
         [[fault]]\nname = \"kill\"\non = \"n3\"\nevery = \"7s\"\n\
         [[recipe]]\nname = \"fail-over-twice\"\n\
         [[mix]]\nfrom = \"1s\"\nevery = \"100ms\"\n{more}\
         [[mix.fault]]\nname = \"kill\"\non = \"n1\"\nfor = \"1s..4s\"\n\
         [[mix.fault]]\nname = \"stall\"\non = \"n2\"\nweight = 3\n\
         [[mix.fault]]\nname = \"wipe\"\non = \"n2\"\nweight = 0\n\
         [[mix.recipe]]\nname = \"kill-leader-mid-retry\"\n"
    );
    load("x", &text, &[]).unwrap_or_else(|error| panic!("{error}")).plan
}

#[test]
fn a_mix_selects_entries_by_weight() {
    let schedule = Schedule::new(&mixed("none = 2\n"), 1);
    let count =
        |what: fn(&ItemKind) -> bool| schedule.items.iter().filter(|i| what(&i.kind)).count();
    let items_of = |wanted: Fault, node: &str| {
        let is_it = |item: &&Item| {
            matches!(&item.kind, ItemKind::Fault { fault, on: Role::Node(name), .. }
                if *fault == wanted && name == node)
        };
        schedule.items.iter().filter(is_it).count()
    };
    let nothing = count(|what| *what == ItemKind::Nothing);
    let recipes = count(|what| matches!(what, ItemKind::Recipe(1)));
    let drawn = [nothing, items_of(Fault::Kill, "n1"), items_of(Fault::Stall, "n2"), recipes];
    assert_eq!(drawn.iter().sum::<usize>(), 590, "one each 100 ms from 1 s to 60 s");
    for (times, weight) in drawn.into_iter().zip([2, 1, 3, 1]) {
        let expected = 590 * weight / 7;
        assert!(times.abs_diff(expected) < 30, "{drawn:?}");
    }
    assert_eq!(items_of(Fault::Wipe, "n2"), 0, "of weight 0");
    assert_eq!(schedule.recipes[1].name, "kill-leader-mid-retry");
}

#[test]
fn a_mix_does_not_change_other_draws_and_a_longer_run_begins_like_a_shorter_one() {
    let plan = mixed("");
    let times = |plan: &Plan, wanted: fn(&Item) -> bool| -> Vec<(u64, u32, u64)> {
        let items = Schedule::new(plan, 5).items.into_iter().filter(wanted);
        items.map(|item| (item.at_ms, item.partition, item.draw)).collect()
    };
    let alone = |item: &Item| match &item.kind {
        ItemKind::Fault { on, .. } => *on == Role::Node("n3".to_string()),
        what => *what == ItemKind::Recipe(0),
    };
    let without = Plan { mixes: Vec::new(), ..plan.clone() };
    assert_eq!(times(&plan, alone), times(&without, alone));
    let mut longer = Plan { faults: Vec::new(), recipes: Vec::new(), ..plan.clone() };
    let mut shorter = longer.clone();
    longer.mixes[0].recurrence.count = 590;
    shorter.mixes[0].recurrence.count = 100;
    let (longer, shorter) = (Schedule::new(&longer, 5), Schedule::new(&shorter, 5));
    let whats = |schedule: &Schedule| -> Vec<ItemKind> {
        schedule.items.iter().take(90).map(|item| item.kind.clone()).collect()
    };
    assert_eq!(whats(&longer), whats(&shorter));
}

#[test]
fn a_mix_has_the_same_schedule_from_its_resolved_form() {
    for seed in 0..20 {
        for plan in [mixed("none = 2\n"), shipped_plan("everything-at-random")] {
            let again = load("resolved", &plan.to_toml(), &[]).unwrap().plan;
            assert_eq!(Schedule::new(&again, seed), Schedule::new(&plan, seed));
        }
    }
}

#[test]
fn an_item_without_a_fault_is_printed_as_nothing() {
    let shown = Schedule::new(&mixed("count = 9\nnone = 4000000000\n"), 1).to_string();
    let nothing = shown.lines().filter(|line| line.ends_with(" s       nothing"));
    assert_eq!(nothing.count(), 9, "{shown}");
}
