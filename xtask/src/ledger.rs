//! The durable record of the long suites' results, from which `cargo xtask suite all` continues.
//!
//! A ledger is an append-only file with one JSON value per line, so concurrent runs can share it and a crash loses at
//! most the line that was being written.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::io::{ErrorKind, Write};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::Workspace;
use crate::runner::{Outcome, Time};

/// The result of one run of a check.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// The check's full name, as `suite/check`.
    pub(crate) check: String,
    /// The abbreviated commit, followed by `+` if the working tree differed from it.
    pub(crate) commit: String,
    /// The seed, if the check uses one.
    pub(crate) seed: Option<u32>,
    /// The modification time of `--binary`, which tells builds at the same path apart.
    pub(crate) binary_modified: Option<SystemTime>,
    pub(crate) outcome: Outcome,
    pub(crate) time: Time,
}

/// The current result of each check, by its full name.
pub(crate) type Results = BTreeMap<String, Entry>;

/// Makes `entry` its check's current result, unless that would hide what is known about the check.
pub(crate) fn merge(results: &mut Results, entry: Entry, seed_of_all: Option<u32>) {
    let is_inconclusive = results
        .get(&entry.check)
        .is_some_and(|old| match (&old.outcome, &entry.outcome) {
            (Outcome::Passed | Outcome::Failed(_), Outcome::Skipped(_)) => true,
            // Another seed may simply miss the bug.
            (Outcome::Failed(_), _) => {
                old.seed.is_some() && old.seed == seed_of_all && entry.seed.is_some_and(|seed| Some(seed) != old.seed)
            }
            _ => false,
        });
    if !is_inconclusive {
        results.insert(entry.check.clone(), entry);
    }
}

#[derive(Serialize, Deserialize)]
enum Line {
    Seed(u32),
    Result(Entry),
}

/// The results for one binary under test.
pub(crate) struct Ledger {
    file: PathBuf,
    /// The path given as `--binary`, or `None` for the debug build.
    pub(crate) binary: Option<PathBuf>,
}

impl Ledger {
    pub(crate) fn new(workspace: &Workspace, binary: Option<&Path>) -> Self {
        let name = binary.map_or("debug".to_owned(), |path| {
            let mut hasher = DefaultHasher::new();
            path.hash(&mut hasher);
            format!("{:016x}", hasher.finish())
        });
        Self {
            file: workspace.target(&format!("checks/results-{name}.jsonl")),
            binary: binary.map(Path::to_owned),
        }
    }

    pub(crate) fn binary_modified(&self) -> Option<SystemTime> {
        fs::metadata(self.binary.as_ref()?).ok()?.modified().ok()
    }

    /// Returns the seed of `suite all`, if that has run, and the results.
    pub(crate) fn read(&self) -> Result<(Option<u32>, Results)> {
        let bytes = match fs::read(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            bytes => bytes.with_context(|| format!("cannot read {}", self.file.display()))?,
        };
        let (mut seed, mut results) = (None, Results::new());
        for line in bytes.split(|byte| *byte == b'\n') {
            match serde_json::from_slice(line) {
                Ok(Line::Seed(value)) => seed = Some(value),
                Ok(Line::Result(entry)) => merge(&mut results, entry, seed),
                // The line is empty, or was cut off by a crash.
                Err(_) => {}
            }
        }
        Ok((seed, results))
    }

    pub(crate) fn keep_seed(&self, seed: u32) -> Result<()> {
        self.append(&Line::Seed(seed))
    }

    pub(crate) fn record(&self, entry: &Entry) -> Result<()> {
        self.append(&Line::Result(entry.clone()))
    }

    /// Discards the seed and all results.
    pub(crate) fn clear(&self) -> Result<()> {
        match fs::remove_file(&self.file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            result => result.with_context(|| format!("cannot delete {}", self.file.display())),
        }
    }

    fn append(&self, line: &Line) -> Result<()> {
        // The newline comes first, so that it also ends a line that a crash has cut off.
        let text = format!("\n{}", serde_json::to_string(line)?);
        let directory = self.file.parent().expect("the ledger is in a directory");
        let write = || {
            fs::create_dir_all(directory)?;
            let mut file = File::options().create(true).append(true).open(&self.file)?;
            file.write_all(text.as_bytes())?;
            file.sync_data()?;
            File::open(directory)?.sync_all()
        };
        write().with_context(|| format!("cannot write {}", self.file.display()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(check: &str, seed: Option<u32>, outcome: Outcome) -> Entry {
        Entry {
            check: check.to_owned(),
            commit: "0123abcd".to_owned(),
            seed,
            binary_modified: None,
            outcome,
            time: Time::default(),
        }
    }

    #[test]
    fn a_line_that_was_cut_off_loses_no_other_result() {
        let (workspace, _directory) = Workspace::temporary();
        let ledger = Ledger::new(&workspace, None);
        ledger.keep_seed(7).unwrap();
        ledger.record(&entry("a", None, Outcome::Passed)).unwrap();
        ledger.record(&entry("b", None, Outcome::Passed)).unwrap();
        let bytes = fs::read(&ledger.file).unwrap();
        fs::write(&ledger.file, &bytes[..bytes.len() - 5]).unwrap();
        ledger.record(&entry("c", None, Outcome::Passed)).unwrap();
        let (seed, results) = ledger.read().unwrap();
        assert_eq!(seed, Some(7));
        assert_eq!(Vec::from_iter(results.keys()), ["a", "c"]);
        ledger.clear().unwrap();
        assert_eq!(ledger.read().unwrap(), (None, Results::new()));
    }

    #[test]
    fn each_binary_has_its_own_results() {
        let (workspace, _directory) = Workspace::temporary();
        let ledger = |binary: Option<&str>| Ledger::new(&workspace, binary.map(Path::new));
        ledger(Some("/a/kaiwa"))
            .record(&entry("a", None, Outcome::Passed))
            .unwrap();
        let counts = [Some("/a/kaiwa"), Some("/b/kaiwa"), None].map(|binary| ledger(binary).read().unwrap().1.len());
        assert_eq!(counts, [1, 0, 0]);
    }

    #[test]
    fn neither_a_skip_nor_another_seed_hides_a_failure() {
        let failed = Outcome::Failed("see the log".to_owned());
        let mut results = Results::new();
        let mut after = |seed, outcome| {
            merge(&mut results, entry("a", Some(seed), outcome), Some(7));
            results["a"].outcome.clone()
        };
        assert_eq!(after(7, failed.clone()), failed);
        assert_eq!(after(7, Outcome::Skipped("needs root".to_owned())), failed);
        assert_eq!(after(8, Outcome::Passed), failed);
        assert_eq!(after(7, Outcome::Passed), Outcome::Passed);
        assert_eq!(after(8, failed.clone()), failed);
    }
}
