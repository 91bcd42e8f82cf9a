//! The summary of a run or a comparison for terminals and pipes: plain text without colours. The
//! harness wraps long lines.

use crate::answer::{Answer, excused_outage, is_watch};
use crate::count::Count;
use crate::facts::{Facts, Mirror};
use crate::formatting::{counted, duration, grouped, latency, percent, role};
use crate::incident::{Incident, incidents};
use crate::mirror::{self, Figure};
use crate::{objectives, outages, program};
use model::fault::{FaultRecord, FaultState};
use model::finding::Kind;
use model::objective::ObjectiveResult;
use model::verdict::{Verdict, VerdictKind};
use program_checker::report::Report;
use std::collections::BTreeMap;
use std::fmt::Write as _;

/// The maximum number of lines of a node's log on the terminal.
const LOG_LINES_MAX: usize = 8;
/// The page has all of them.
const INCIDENTS_MAX: usize = 5;
const OUTAGES_MAX: usize = 3;
const EVENTS_MAX: usize = 20;

/// The summary of a run. The answer is at the end, where it stays on the screen.
pub fn run(facts: &Facts) -> String {
    let (info, incidents) = (&facts.info, incidents(facts));
    let mut out = match (&facts.mirror, &facts.program) {
        (Some(mirror), _) => sites(facts, mirror),
        (None, Some(report)) => program_overview(facts, report),
        (None, None) => measurements(facts),
    };
    out.push_str(&remarks(&facts.verdict));
    let answer = Answer::new(facts, &incidents);
    for incident in incidents.iter().take(INCIDENTS_MAX) {
        let Incident { title, verdict, paragraph, prevention, .. } = incident;
        let _ = writeln!(out, "\nincident   {title} ({})", verdict.as_str());
        out.extend(paragraph.lines().map(|line| format!("           {line}\n")));
        if *prevention != answer.change {
            let _ = writeln!(out, "  change   {prevention}");
        }
    }
    if incidents.len() > INCIDENTS_MAX {
        let _ = writeln!(out, "\nThe report has all {} incidents.", incidents.len());
    }
    if facts.mirror.is_none() && facts.program.is_none() {
        out.push_str(&outage_groups(facts));
    }
    if let Some(worst) = incidents.first().filter(|worst| !worst.log.is_empty()) {
        let _ = writeln!(out, "\nlog        of the program, in the first incident");
        out.extend(worst.log.iter().take(LOG_LINES_MAX).map(|line| format!("    {line}\n")));
    }
    out.extend(facts.program.as_deref().map(by_fault));
    out.push_str(&logs_of_missing_nodes(&facts.verdict, LOG_LINES_MAX));
    if let Some(mirror) = &facts.mirror {
        out.push_str(&figures(mirror));
        out.extend(info.speed_caveat().map(|caveat| format!("{caveat}\n")));
    }
    out.push_str(&conclusion(&facts.verdict, &answer));
    if let Some(summary) = objectives::summary(&facts.verdict.objectives) {
        let _ = writeln!(out, "{}", summary.to_uppercase());
    }
    for ObjectiveResult { name, status, because } in &facts.verdict.objectives {
        let _ = writeln!(out, "  {:<7}  {name}: {because}", status.as_str());
    }
    let _ = writeln!(out, "report   {}/report.html", info.directory);
    let _ = writeln!(out, "repeat   {}", info.again);
    if let Some(next) = &info.next {
        let _ = writeln!(out, "next     {next}");
    }
    printable(&out)
}

/// The load, the faults and what they cost.
fn measurements(facts: &Facts) -> String {
    let verdict = &facts.verdict;
    let info = &facts.info;
    let mut out = String::new();
    let _ = writeln!(
        out,
        "{} · {} · seed {} · {}\n  settings {}",
        info.plan,
        info.target,
        info.seed,
        duration(info.duration_ms),
        info.settings
    );
    out.extend(info.driver().map(|driver| format!("  client   {driver}\n")));
    let counts = &verdict.counts;
    let sent = counts.ok + counts.fail + counts.info + counts.unacknowledged;
    let workload = &info.workload;
    let _ = write!(out, "  load     {workload}   {} sent   ", grouped(sent));
    if counts.unacknowledged > 0 {
        let _ = write!(
            out,
            "{} unacknowledged   lost: {}",
            grouped(counts.unacknowledged),
            Count::missing(verdict)
        );
    } else {
        let _ = write!(
            out,
            "{} ok   {} fail   {} indeterminate",
            grouped(counts.ok),
            grouped(counts.fail),
            grouped(counts.info)
        );
    }
    let _ = writeln!(
        out,
        "\n           read back: {}, {} indeterminate{}",
        match counts.unacknowledged {
            0 => format!("{} ok", grouped(counts.ok_read)),
            _ => format!("{} sent", grouped(counts.ok_read + counts.unacknowledged_read)),
        },
        grouped(counts.info_read),
        match counts.ok_removed {
            0 => String::new(),
            removed =>
                format!("; {} ok deleted by request, retention or compaction", grouped(removed)),
        }
    );
    out.push_str(&events(verdict));
    if !is_watch(verdict) {
        let _ = writeln!(out, "  faults   {}", faults(&verdict.faults));
    }
    if let Some(by) = facts.info.versions.get(crate::facts::NETWORK_CUTS) {
        let _ = writeln!(out, "           network cuts by the {by}");
    }
    if verdict.injections > 0 {
        let (count, all) = (verdict.faults_with_sends_in_flight, verdict.injections);
        let _ = writeln!(
            out,
            "           {count} of {all} hit a leader or in-sync follower with sends in flight"
        );
    }
    out.push_str(&outages_and_latency(facts));
    if let Some(tiers) = &facts.tiers {
        let _ = writeln!(out, "  tiers    {}", tiers.reads_text());
        out.extend(tiers.rebuild_text().map(|text| format!("  rebuild  {text}\n")));
    }
    out
}

/// What others did to the cluster, each with its outage.
fn events(verdict: &Verdict) -> String {
    let events = Vec::from_iter(verdict.faults.iter().filter(|fault| fault.is_observed()));
    if events.is_empty() {
        return if is_watch(verdict) { "  events   none\n".into() } else { String::new() };
    }
    let mut out = format!("  events   {} that highwater did not inject\n", events.len());
    for FaultRecord { id, name, nodes, planned_ms, cleared_ms, .. } in
        events.iter().take(EVENTS_MAX)
    {
        let length = cleared_ms.map_or("not over".into(), |ms| {
            format!("for {}", duration(ms.saturating_sub(*planned_ms)))
        });
        let overlaps = |other: &&FaultRecord| {
            other.id != *id
                && cleared_ms.is_none_or(|ms| other.planned_ms < ms)
                && other.cleared_ms.is_none_or(|ms| *planned_ms < ms)
        };
        let outage = match verdict.recoveries.iter().find(|recovery| recovery.fault == *id) {
            None => "not measured".into(),
            // The load has stopped before the event could show its effect.
            Some(recovery) if recovery.pause_ms == 0 && cleared_ms.is_none() => "unknown".into(),
            Some(recovery) if recovery.pause_ms == 0 && events.iter().any(overlaps) => {
                "see the event at the same time".into()
            }
            Some(recovery) if recovery.pause_ms == 0 => "none".into(),
            Some(recovery) => duration(recovery.pause_ms),
        };
        let (nodes, at) = (nodes.join(" "), duration(*planned_ms));
        let _ = writeln!(
            out,
            "           {nodes} {name} at {at}, {length}; outage of writes: {outage}"
        );
    }
    out.extend((events.len() > EVENTS_MAX).then_some("           The report has the others.\n"));
    out
}

fn outages_and_latency(Facts { verdict, info, .. }: &Facts) -> String {
    if verdict.availability.is_unmeasured {
        return "  outages  unknown: no send was measured\n".into();
    }
    let mut out = String::new();
    let outcome =
        if verdict.counts.unacknowledged > 0 { "left the producer" } else { "acknowledged" };
    let a = &verdict.availability;
    let _ = writeln!(
        out,
        "  outages  longest {}, total {}   {} of sends {outcome} within {}",
        duration(a.longest_outage_ms),
        duration(a.total_outage_ms),
        percent(a.request),
        duration(a.deadline_ms)
    );
    if let Some(others) = outages::longest_of_others(a) {
        let _ = writeln!(out, "           longest of {others}");
    }
    if a.latency_max_ms == 0.0 {
        return out + "  latency  unknown: no measured send was acknowledged\n";
    }
    let _ = writeln!(
        out,
        "  latency  median {}, p99 {}, max {}",
        latency(a.latency_p50_ms),
        latency(a.latency_p99_ms),
        latency(a.latency_max_ms)
    );
    out.extend(info.speed_caveat().map(|caveat| format!("           {caveat}\n")));
    out
}

/// The longest outage with its phases and its advice, and the next kinds in a line each.
fn outage_groups(facts: &Facts) -> String {
    let groups = outages::groups(facts);
    let Some((first, others)) = groups.split_first() else { return String::new() };
    let mut out = format!("\noutage     {}: {}.\n", first.title, first.sides);
    for phase in &first.phases {
        let setting = Some(&phase.setting).filter(|setting| !setting.is_empty());
        let setting = setting.map_or(String::new(), |setting| format!(" ({setting})"));
        let _ = writeln!(out, "{:>9}  {}{setting}", duration(phase.length_ms), phase.text);
    }
    let _ = writeln!(out, "  shorten  {}", first.advice.change);
    out.extend(first.advice.command.iter().map(|command| format!("  try $    {command}\n")));
    for other in others.iter().take(OUTAGES_MAX - 1) {
        let _ = writeln!(out, "outage     {}: {}.", other.title, other.sides);
    }
    if groups.len() > OUTAGES_MAX {
        let _ = writeln!(out, "           The report has all {} kinds of outage.", groups.len());
    }
    out
}

/// The program, its load, and what the proxy saw of it.
fn program_overview(facts: &Facts, report: &Report) -> String {
    let info = &facts.info;
    let length = duration(info.duration_ms);
    let mut out = format!("{} · {} · seed {} · {length}\n", info.plan, info.target, info.seed);
    let _ = writeln!(out, "  program  {}", report.setup.command);
    let _ = writeln!(out, "  load     {}", program::flow(report));
    let clients = program::clients(report);
    out.extend((!clients.is_empty()).then(|| format!("  proxy    it {clients}\n")));
    out
}

/// One row for each fault.
fn by_fault(report: &Report) -> String {
    let mut rows = vec![program::COLUMNS.map(String::from)];
    rows.extend(program::rows(report).into_iter().map(|row| row.cells));
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let mut out = String::from("\n");
    for row in &rows {
        let _ = write!(out, "{:1$}", row[0], width(0));
        for (column, cell) in row.iter().enumerate().skip(1) {
            let _ = write!(out, "  {cell:>0$}", width(column));
        }
        out.push('\n');
    }
    out
}

/// The load and the faults of both clusters and of the mirror, and the drill.
fn sites(facts: &Facts, mirror: &Mirror) -> String {
    let info = &facts.info;
    let mut out = format!("{} · seed {} · {}\n", info.plan, info.seed, duration(info.duration_ms));
    for (site, Facts { info, verdict, .. }) in facts.sites() {
        let _ = writeln!(out, "  {site}        {} · {}", info.target, info.settings);
        let _ = writeln!(out, "           {}", counts(verdict));
        let _ = writeln!(out, "           faults: {}", faults(&verdict.faults));
    }
    out.extend(info.driver().map(|driver| format!("  client   {driver}\n")));
    let _ = writeln!(out, "  mirror   {}", mirror::title(facts));
    let _ = writeln!(out, "           {}", mirror::copied(mirror));
    let _ = writeln!(out, "           faults: {}", faults(&mirror.faults));
    for step in &mirror.report.moves {
        let _ =
            writeln!(out, "  drill    at {} {}", duration(step.left_ms), mirror::departure(step));
    }
    out
}

fn figures(mirror: &Mirror) -> String {
    let figures = mirror::figures(mirror);
    let width = figures.iter().map(|figure| figure.name.len()).max().unwrap_or(0);
    let mut out = String::from("\n");
    for Figure { name, value, detail, .. } in figures {
        let _ = writeln!(out, "{name:width$}  {value} ({detail})");
    }
    out
}

fn remarks(verdict: &Verdict) -> String {
    let mut out = String::new();
    for defect in &verdict.defects {
        let _ = writeln!(out, "  defect   {defect} (seeded)");
    }
    for warning in &verdict.warnings {
        let _ = writeln!(out, "  warning  {warning}");
    }
    out
}

/// The answer, its scope, and the broken or unknown promises that it does not mention.
fn conclusion(verdict: &Verdict, answer: &Answer) -> String {
    let Answer { headline, why, change, promise, .. } = answer;
    let mut out =
        format!("\n{}  {headline} {promise}", uppercase(verdict.verdict)).trim_end().to_string();
    let _ = writeln!(out, "\n  why      {why}\n  change   {change}");
    if !scope(verdict).is_empty() {
        let _ = writeln!(out, "  scope    {}", scope(verdict));
    }
    for item in &verdict.not_checked {
        let _ = writeln!(out, "           Not checked: {item}.");
    }
    if let Some(liveness) = excused_outage(verdict).filter(|_| answer.has_losses) {
        let _ = writeln!(out, "  outage   {}", liveness.because);
    }
    let others = Vec::from_iter(verdict.promises.iter().filter(|promise| {
        let is_deciding = verdict.because == format!("{}: {}", promise.name, promise.because);
        promise.verdict >= VerdictKind::Unknown && !is_deciding
    }));
    for alike in others.chunk_by(|a, b| (a.verdict, &a.because) == (b.verdict, &b.because)) {
        let names = Vec::from_iter(alike.iter().map(|promise| promise.name.as_str())).join(", ");
        let _ = writeln!(out, "  {:<7}  {names}: {}", alike[0].verdict.as_str(), alike[0].because);
    }
    out
}

/// The settings to which the verdict applies.
pub(crate) fn scope(verdict: &Verdict) -> String {
    let mut text = String::new();
    if !verdict.tested.is_empty() {
        let _ = write!(text, "Tested: {}.", verdict.tested);
    }
    // A held run has this in its reason.
    if !verdict.failovers.is_empty() && verdict.verdict != VerdictKind::Held {
        let _ = write!(text, " {}", crate::answer::replaced(&verdict.failovers));
    }
    if !verdict.weaker_defaults.is_empty() {
        let _ = write!(
            text,
            " Warning: the cluster's defaults are weaker ({}).",
            verdict.weaker_defaults.join(", ")
        );
    }
    text
}

/// The log lines of the last start of each node that did not return, limited in number.
pub(crate) fn logs_of_missing_nodes(verdict: &Verdict, lines_max: usize) -> String {
    let mut out = String::new();
    for absent in verdict.absent.iter().filter(|absent| !absent.lines.is_empty()) {
        let node = &absent.node;
        let _ = writeln!(out, "  log      last start of {node} (nodes/{node}/broker.log)");
        for line in absent.lines.iter().take(lines_max) {
            let _ = writeln!(out, "    {line}");
        }
    }
    out
}

/// Replaces control characters, which could move the terminal's cursor or change its colours.
pub(crate) fn printable(text: &str) -> String {
    text.chars().map(|c| if c.is_control() && c != '\n' { '\u{fffd}' } else { c }).collect()
}

fn uppercase(verdict: VerdictKind) -> String {
    verdict.as_str().to_uppercase()
}

/// `6 kills (4 leader, 2 controller), 3 stalls (3 leader): all confirmed, all cleared`
fn faults(faults: &[FaultRecord]) -> String {
    let faults = Vec::from_iter(faults.iter().filter(|fault| !fault.is_observed()));
    if faults.is_empty() {
        return "none".to_string();
    }
    let mut by_name: BTreeMap<&str, BTreeMap<String, u64>> = BTreeMap::new();
    for fault in faults.iter().filter(|f| f.asked_ms.is_some()) {
        *by_name.entry(&fault.name).or_default().entry(role(&fault.role)).or_default() += 1;
    }
    let summary: Vec<String> = by_name
        .iter()
        .map(|(name, roles)| {
            let total: u64 = roles.values().sum();
            let roles: Vec<String> =
                roles.iter().map(|(role, count)| format!("{count} {role}")).collect();
            let ending = match name {
                // `power-loss`
                name if name.ends_with("ss") => "es",
                // `delete-records`
                name if name.ends_with('s') => "",
                _ => "s",
            };
            format!("{} ({})", counted(total, name, &format!("{name}{ending}")), roles.join(", "))
        })
        .collect();
    let requested = faults.iter().filter(|f| f.asked_ms.is_some()).count();
    if requested == 0 {
        return format!("{} not injected", faults.len());
    }
    let confirmed = faults
        .iter()
        .filter(|f| f.confirmed_ms.is_some() && f.state != FaultState::NotConfirmed)
        .count();
    let cleared = faults.iter().filter(|f| f.state == FaultState::Cleared).count();
    let share = |part: usize| {
        if part == requested { "all".to_string() } else { format!("{part} of {requested}") }
    };
    let missed = faults.len() - requested;
    let missed = if missed > 0 { format!(", {missed} not injected") } else { String::new() };
    format!(
        "{}: {} confirmed, {} cleared{missed}",
        summary.join(", "),
        share(confirmed),
        share(cleared)
    )
}

/// The result in one line, for chats and headings.
pub fn one_line(facts: &Facts) -> String {
    let Facts { info, verdict, .. } = facts;
    let (target, figures) = match (&facts.mirror, &facts.program) {
        (Some(mirror), _) => (mirror::title(facts), mirror::one_line(&mirror.figures())),
        (None, Some(report)) => (info.target.as_str(), program::one_line(report)),
        (None, None) => (info.target.as_str(), counts(verdict)),
    };
    let word = uppercase(verdict.verdict);
    let mut line = format!("{word} {} on {target} (seed {}): {figures}", info.plan, info.seed);
    line.extend(objectives::summary(&verdict.objectives).map(|text| format!("; {text}")));
    line
}

fn counts(verdict: &Verdict) -> String {
    let outcome = if verdict.counts.unacknowledged > 0 { "sent" } else { "acknowledged" };
    format!(
        "{} {outcome}, lost {}, duplicates {}, longest outage {}",
        grouped(verdict.counts.ok + verdict.counts.unacknowledged),
        Count::lost(verdict),
        Count::from_check(verdict, Kind::Duplicate),
        outages::longest_of_writes(&verdict.availability)
    )
}
