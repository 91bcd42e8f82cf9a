//! What the explorations of one target have learned: `corpus/<target>/` in the store.
//!
//! Guarantees: files are replaced atomically, and by one exploration at a time. A file that cannot
//! be used is skipped with a message. There is at most one entry for each state and each failure.

mod entry;

pub use entry::Entry;

use crate::failure::Failure;
use crate::starting_corpus;
use anyhow::{Context, Result};
use console::note;
use explorer::{Coverage, Explored, Novelty, STEPS_FILE, Subject};
use model::fault::FaultRecord;
use model::random::Random;
use reports::formatting::counted;
use runner::Finished;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use store::Store;

const FILE: &str = "coverage.json";
const SCHEMA: &str = "highwater/coverage/1";

pub struct Corpus {
    pub directory: PathBuf,
    /// A message for each file that cannot be used.
    pub skipped: Vec<String>,
    /// The failures of earlier explorations that no round with a verdict has repeated yet. This
    /// includes those whose files are skipped.
    pub unrepeated: BTreeSet<String>,
    /// Whether steps that reach new states become entries. The states are those of replication, and
    /// say nothing about other subjects.
    follows_states: bool,
    counts: Counts,
    entries: BTreeMap<String, Entry>,
    /// The failures of earlier explorations that this one has not tried yet.
    due: BTreeSet<String>,
    _lock: File,
}

/// The content of `coverage.json`.
#[derive(Default, Serialize, Deserialize)]
struct Counts {
    schema: String,
    rounds: u64,
    /// How many rounds began with each entry.
    uses: BTreeMap<String, u64>,
    coverage: Coverage,
}

impl Corpus {
    pub fn open(store: &Store, target: &str, subject: Subject) -> Result<Corpus> {
        let directory = store.root().join("corpus").join(file_name(target));
        fs::create_dir_all(&directory).with_context(|| {
            format!(
                "cannot create {}; choose a writable directory with --store",
                directory.display()
            )
        })?;
        let follows_states = subject == Subject::Replication;
        let shipped = starting_corpus::entries().filter(|_| follows_states).filter_map(|shipped| {
            Entry::parse(&format!("simulation/{}", shipped.name), shipped.text).ok()
        });
        let mut corpus = Corpus {
            _lock: crate::files::lock(&directory, "exploration")?,
            skipped: Vec::new(),
            follows_states,
            counts: Counts { schema: SCHEMA.into(), ..Counts::default() },
            entries: shipped.map(|entry| (entry.name.clone(), entry)).collect(),
            unrepeated: BTreeSet::new(),
            due: BTreeSet::new(),
            directory,
        };
        let files = fs::read_dir(&corpus.directory)?.flatten().map(|file| file.path());
        for path in BTreeSet::from_iter(files) {
            if let Err(why) = corpus.load_file(&path) {
                let next = if path.ends_with(FILE) {
                    set_aside(&path)?;
                    "it is now coverage.json.skipped, and all states count as new"
                } else {
                    "correct or delete it"
                };
                let message =
                    secrets::mask_foreign(&format!("skipped {}: {why}; {next}", path.display()));
                note!("{message}");
                corpus.skipped.push(message);
            }
        }
        Ok(corpus)
    }

    fn load_file(&mut self, path: &Path) -> Result<(), String> {
        let text = || fs::read_to_string(path).map_err(|error| error.to_string());
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        if name == FILE {
            let counts: Counts =
                serde_json::from_str(&text()?).map_err(|error| error.to_string())?;
            if counts.schema != SCHEMA {
                return Err(format!("its schema is {}, not {SCHEMA}", counts.schema));
            }
            self.counts = counts;
        } else if let Some(name) = name.strip_suffix(".toml") {
            // A failure counts as unrepeated even if its file is skipped.
            if name.starts_with(entry::FAILURE) {
                self.unrepeated.insert(name.into());
            }
            let entry = Entry::parse(name, &text()?)?;
            if entry.is_failure() {
                self.due.insert(name.into());
            }
            self.entries.insert(name.into(), entry);
        }
        Ok(())
    }

    pub fn coverage(&self) -> &Coverage {
        &self.counts.coverage
    }

    pub fn rounds(&self) -> u64 {
        self.counts.rounds
    }

    pub fn summary(&self) -> String {
        let entries = counted(self.entries.len() as u64, "entry", "entries");
        let states = counted(self.coverage().states().count() as u64, "state", "states");
        format!("the corpus has {entries} and {states}")
    }

    pub fn due_failures(&self) -> Vec<Entry> {
        self.sorted_by_uses(self.due.iter().map(|name| self.entries[name].clone()).collect())
    }

    /// The entries, the least used first. Failures are left out: they would only be found again.
    pub fn least_used(&self, random: &mut Random) -> Vec<Entry> {
        let mut entries =
            Vec::from_iter(self.entries.values().filter(|entry| !entry.is_failure()).cloned());
        random.shuffle(&mut entries);
        self.sorted_by_uses(entries)
    }

    fn sorted_by_uses(&self, mut entries: Vec<Entry>) -> Vec<Entry> {
        entries.sort_by_key(|entry| self.counts.uses.get(&entry.name).copied());
        entries
    }

    pub fn count_use(&mut self, entry: &Entry) {
        self.due.remove(&entry.name);
        *self.counts.uses.entry(entry.name.clone()).or_default() += 1;
    }

    /// Saves what a round has reached, with the steps that led to a failure or to new states.
    pub fn learn(&mut self, round: &Finished, failures: &[Failure]) -> Result<Novelty> {
        let Some(explored) = &round.explored else { return Ok(Novelty::default()) };
        let steps = fs::read_to_string(round.run.file(STEPS_FILE)).unwrap_or_default();
        let entry_name = |Failure { signature, .. }: &Failure| {
            let name = signature.known.clone().unwrap_or_else(|| signature.to_string());
            file_name(&format!("{}{name}", entry::FAILURE))
        };
        let new_failure =
            failures.iter().map(entry_name).find(|name| !self.entries.contains_key(name));
        if let Some(name) = new_failure {
            self.add(&name, &steps)?;
        } else if failures.is_empty()
            && self.follows_states
            && let Some((recipe, state)) = self.best_episode(explored, &round.facts.verdict.faults)
            && let Some(text) = entry::with_recipe(&steps, recipe)
        {
            self.add(&file_name(&format!("state {state}")), &text)?;
        }
        self.counts.rounds += 1;
        let novelty = self.counts.coverage.merge(&explored.coverage);
        store::replace_file(&self.directory.join(FILE), &serde_json::to_vec(&self.counts)?)?;
        Ok(novelty)
    }

    /// The recipe that has reached the most new states, and one of them.
    fn best_episode<'a>(
        &self,
        explored: &Explored,
        faults: &'a [FaultRecord],
    ) -> Option<(&'a str, explorer::State)> {
        let mut by_recipe: BTreeMap<&str, Vec<explorer::State>> = BTreeMap::new();
        let new =
            explored.first_seen_ms.iter().filter(|(state, _)| self.coverage().visits(**state) == 0);
        for (state, seen_ms) in new {
            let before =
                faults.iter().filter(|fault| fault.asked_ms.is_some_and(|ms| ms <= *seen_ms));
            if let Some(recipe) =
                before.max_by_key(|fault| fault.asked_ms).and_then(|fault| fault.recipe.as_ref())
            {
                by_recipe.entry(recipe).or_default().push(*state);
            }
        }
        let (recipe, states) = by_recipe.into_iter().max_by_key(|(_, states)| states.len())?;
        Some((recipe, *states.last()?))
    }

    /// Adds an entry with this plan, and writes its file. A round that took no step, or whose
    /// settings promise nothing, gives no entry.
    fn add(&mut self, name: &str, text: &str) -> Result<()> {
        let entry = match Entry::parse(name, text) {
            Ok(entry) => entry,
            Err(why) if name.starts_with(entry::FAILURE) => {
                let why = secrets::mask_foreign(&why);
                note!("later explorations will not repeat the plan of this round: {why}");
                return Ok(());
            }
            Err(_) => return Ok(()),
        };
        let path = self.directory.join(format!("{name}.toml"));
        let is_new = self.entries.insert(name.into(), entry).is_none();
        // A file without an entry is one that was skipped.
        if is_new && path.exists() {
            set_aside(&path)?;
        }
        store::replace_file(&path, text.as_bytes())
    }
}

/// Keeps a skipped file that a round would replace: it may be of a newer version.
fn set_aside(path: &Path) -> Result<()> {
    let mut name = path.as_os_str().to_owned();
    name.push(".skipped");
    fs::rename(path, name).with_context(|| format!("cannot rename {}; delete it", path.display()))
}

fn file_name(text: &str) -> String {
    let words = text.split(|c: char| !c.is_ascii_alphanumeric() && c != '.');
    let name = Vec::from_iter(words.filter(|word| !word.is_empty())).join("-");
    name.to_lowercase().chars().take(200).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use plan::TargetKind;

    const PLAN: &str = "schema = 1\nname = 'p'\n[[fault]]\nname = 'kill'\non = 'leader'\n";

    #[test]
    fn damaged_and_outdated_files_are_skipped_and_a_failure_is_repeated_once() {
        let directory = tempfile::tempdir().expect("a directory");
        let open = || {
            Corpus::open(&Store::at(directory.path()), "Apache Kafka 3.9.1", Subject::Replication)
        };
        let mut first = open().expect("empty");
        first.add("failure-a", PLAN).expect("written");
        assert!(first.due_failures().is_empty() && open().is_err());
        let outdated = PLAN.replace("kill", "former-fault");
        for (name, text) in [(FILE, "{\"sch"), ("cut.toml", &PLAN[..30]), ("old.toml", &*outdated)]
        {
            fs::write(first.directory.join(name), text).expect("written");
        }
        drop(first);
        let mut second = open().expect("usable");
        assert_eq!(second.skipped.len(), 3, "{:?}", second.skipped);
        assert!(second.directory.join("coverage.json.skipped").exists());
        second.add("old", PLAN).expect("written");
        assert!(second.directory.join("old.toml.skipped").exists());
        second.count_use(&second.due_failures()[0]);
        assert!(second.due_failures().is_empty() && second.unrepeated.contains("failure-a"));
    }

    #[test]
    fn an_entry_chooses_neither_the_target_nor_a_program_nor_the_limits() {
        let more = "[target]\ndefects = ['ack-before-isr']\n[limits]\ndamaged = 3\n\
                    [workload]\nclient = './driver'\n";
        let entry = Entry::parse("e", &format!("{PLAN}{more}")).expect("valid");
        let kind = TargetKind::Bundled;
        let taken = format!("{}{}{}", entry.cluster(kind), entry.load(), entry.steps());
        assert!(!["defects", "damaged", "driver"].iter().any(|key| taken.contains(key)), "{taken}");
    }
}
