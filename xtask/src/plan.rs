//! Runs suites one after another, records their results in the [`Ledger`], and prints them as one table.

#![expect(clippy::print_stdout, reason = "the report is this program's output")]

use std::time::Duration;

use anyhow::Result;
use clap::ValueEnum;

use crate::Workspace;
use crate::ledger::{self, Entry, Ledger, Results};
use crate::runner::{self, Check, Outcome, Time, Totals};
use crate::suites::Suite;

/// A check as one suite declares it.
struct Item {
    suite: Suite,
    /// The name in the ledger. A check that is in several suites has the same one in all of them.
    full_name: String,
    is_seeded: bool,
    check: Check,
}

/// The checks of all suites, for one seed and one binary under test.
pub(crate) struct Plan<'a> {
    workspace: &'a Workspace,
    ledger: &'a Ledger,
    seed: u32,
    items: Vec<Item>,
}

impl<'a> Plan<'a> {
    pub(crate) fn new(workspace: &'a Workspace, ledger: &'a Ledger, seed: u32) -> Self {
        let checks = |suite: Suite, seed| suite.checks(workspace, seed, ledger.binary.as_deref());
        Self::with_checks(workspace, ledger, seed, checks)
    }

    fn with_checks(
        workspace: &'a Workspace,
        ledger: &'a Ledger,
        seed: u32,
        checks: impl Fn(Suite, u32) -> Vec<Check>,
    ) -> Self {
        let mut suites = Suite::value_variants().to_vec();
        // `smoke` borrows checks, which keep the name of their own suite. `soak` would delay other results by hours.
        suites.sort_by_key(|suite| (*suite == Suite::Soak, *suite == Suite::Smoke));
        let mut items: Vec<Item> = Vec::new();
        for suite in suites {
            for (check, reseeded) in checks(suite, seed).into_iter().zip(checks(suite, seed ^ 1)) {
                let full_name = match items.iter().find(|item| item.check.steps == check.steps) {
                    Some(original) => original.full_name.clone(),
                    None => format!("{}/{}", suite.name(), check.name),
                };
                let is_seeded = check.steps != reseeded.steps;
                items.push(Item {
                    suite,
                    full_name,
                    is_seeded,
                    check,
                });
            }
        }
        Self {
            workspace,
            ledger,
            seed,
            items,
        }
    }

    /// Returns the checks of `suites`, each once.
    fn items_of(&self, suites: &[Suite]) -> Vec<&Item> {
        let mut items: Vec<&Item> = Vec::new();
        for item in self.items.iter().filter(|item| suites.contains(&item.suite)) {
            if !items.iter().any(|other| other.full_name == item.full_name) {
                items.push(item);
            }
        }
        items
    }

    /// Returns whether the results of `suite` mean nothing, because it needs a release build and has none.
    fn lacks_binary(&self, suite: Suite) -> bool {
        suite == Suite::Soak && self.ledger.binary.is_none()
    }

    /// Runs the checks of `suites` that have not passed in `results`, and prints the table. Returns whether none failed.
    pub(crate) fn run(&self, title: &str, suites: &[Suite], mut results: Results) -> Result<bool> {
        let mut pending = self.items_of(suites);
        let count = pending.len();
        pending.retain(|item| {
            results
                .get(&item.full_name)
                .is_none_or(|entry| entry.outcome != Outcome::Passed)
        });
        println!(
            "seed {}; {} of {count} checks have already passed",
            self.seed,
            count - pending.len()
        );
        pending.retain(|item| !self.lacks_binary(item.suite));
        // Each suite builds just before it runs, because suites build the same files with different settings.
        for items in pending.chunk_by(|a, b| a.suite == b.suite) {
            let suite = items[0].suite;
            println!("=== {}", suite.name());
            self.run_suite(
                suite,
                items.iter().map(|item| item.check.clone()).collect(),
                &mut results,
            )?;
        }
        Ok(self.print_table(title, suites, &results, Some(self.seed)))
    }

    /// Runs checks of one suite, and returns whether none failed. Records the results of those that have their standard
    /// arguments, in the ledger and in `results`.
    pub(crate) fn run_suite(&self, suite: Suite, checks: Vec<Check>, results: &mut Results) -> Result<bool> {
        let (built_commit, binary_modified) = (self.commit(), self.ledger.binary_modified());
        runner::run(self.workspace, &suite.name(), checks, &mut |check, outcome, time| {
            let item = self.items.iter().find(|item| item.check.steps == check.steps);
            let Some(item) = item.filter(|_| !self.lacks_binary(suite)) else {
                return Ok(());
            };
            let mut commit = built_commit.clone();
            // Scripts are read when they run, so the check may have seen a change that was made after the build.
            if !commit.ends_with('+') && self.commit() != commit {
                commit.push('+');
            }
            let entry = Entry {
                check: item.full_name.clone(),
                commit,
                seed: item.is_seeded.then_some(self.seed),
                binary_modified,
                outcome,
                time,
            };
            self.ledger.record(&entry)?;
            ledger::merge(results, entry, Some(self.seed));
            Ok(())
        })
    }

    /// Returns the state of the working tree, in the format of [`Entry::commit`].
    fn commit(&self) -> String {
        let head = self.workspace.git(&["rev-parse", "--short=8", "HEAD"]);
        let status = self
            .workspace
            .git(&["status", "--porcelain", "--untracked-files=normal"]);
        match (head, status) {
            (Ok(head), Ok(status)) if status.is_empty() => head,
            (Ok(head), _) => head + "+",
            // Suites also run in an unpacked source archive.
            (Err(_), _) => "unknown".to_owned(),
        }
    }

    /// Prints the results of `suites`, and returns whether none failed.
    pub(crate) fn print_table(&self, title: &str, suites: &[Suite], results: &Results, seed: Option<u32>) -> bool {
        let (table, totals) = self.table(title, suites, results, seed);
        println!("\n{table}");
        totals.failed == 0
    }

    fn table(&self, title: &str, suites: &[Suite], results: &Results, seed: Option<u32>) -> (String, Totals) {
        let items = self.items_of(suites);
        let width = items.iter().map(|item| item.full_name.len()).max().unwrap_or(0);
        let row = |[check, commit, result, wall, cpu, note]: [&str; 6]| {
            let row = format!("{check:<width$}  {commit:<10} {result:<8} {wall:>8} {cpu:>8}  {note}");
            row.trim_end().to_owned()
        };
        let mut lines = vec![row(["check", "commit", "result", "wall", "CPU", ""])];
        let (mut totals, mut total_time, mut not_run, mut earlier_passes) = (Totals::default(), Time::default(), 0, 0);
        let head = self.commit();
        for item in items {
            let name = item.full_name.as_str();
            if self.lacks_binary(item.suite) {
                totals.skipped += 1;
                lines.push(row([name, "", "skipped", "", "", "needs a release build as --binary"]));
            } else if let Some(entry) = results.get(name) {
                totals.count(&entry.outcome);
                total_time.wall += entry.time.wall;
                total_time.cpu += entry.time.cpu;
                let is_earlier = entry.commit.trim_end_matches('+') != head.trim_end_matches('+');
                earlier_passes += usize::from(entry.outcome == Outcome::Passed && is_earlier);
                let (result, note) = self.describe(entry, seed);
                let (wall, cpu) = (seconds(entry.time.wall), seconds(entry.time.cpu));
                lines.push(row([name, &entry.commit, result, &wall, &cpu, &note]));
            } else {
                not_run += 1;
                lines.push(row([name, "", "not run", "", "", ""]));
            }
        }
        lines.push(row([
            "sum",
            "",
            "",
            &seconds(total_time.wall),
            &seconds(total_time.cpu),
            "",
        ]));
        let binary = self.ledger.binary.as_ref();
        let binary = binary.map_or("the debug build".to_owned(), |path| path.display().to_string());
        let seed = seed.map_or(String::new(), |seed| format!(", seed {seed}"));
        lines.push(format!(
            "Results for {binary}{seed}. The working tree is {head}; + marks uncommitted changes."
        ));
        if earlier_passes > 0 {
            lines.push(format!(
                "Passes from other commits: {earlier_passes}. `suite all --fresh` runs every check again."
            ));
        }
        lines.push(match not_run {
            0 => format!("{title}: {totals}"),
            _ => format!("{title}: {totals}, {not_run} not run"),
        });
        (lines.join("\n"), totals)
    }

    /// Returns the table's result and note for `entry`.
    fn describe(&self, entry: &Entry, seed: Option<u32>) -> (&'static str, String) {
        let (result, mut notes) = match &entry.outcome {
            Outcome::Passed => ("passed", Vec::new()),
            Outcome::Failed(reason) => ("FAILED", vec![reason.clone()]),
            Outcome::Skipped(reason) => ("skipped", vec![reason.clone()]),
        };
        notes.extend(
            entry
                .seed
                .filter(|own| Some(*own) != seed)
                .map(|own| format!("seed {own}")),
        );
        if entry.binary_modified != self.ledger.binary_modified() {
            notes.push("an earlier build of the binary".to_owned());
        }
        (result, notes.join("; "))
    }
}

fn seconds(duration: Duration) -> String {
    format!("{} s", duration.as_secs())
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs::{self, File};
    use std::time::UNIX_EPOCH;

    use super::*;
    use crate::runner::Step;

    /// Returns checks that append their name to `target/ran`. `flaky` and the build of `unbuilt` need the file `fix`.
    fn fake_checks(suite: Suite, seed: u32) -> Vec<Check> {
        let check = |name, then: &str| {
            let script = format!("echo {name} >>target/ran; {then}");
            Check::new(name, [Step::new("sh -c").args([script])])
        };
        match suite {
            Suite::Smoke => vec![check("shared", "true")],
            Suite::Chaos => vec![check("unbuilt", "true").after(Step::new("test -e fix"))],
            Suite::Api => vec![
                check("shared", "true"),
                check("flaky", &format!("test -e fix # {seed}")),
            ],
            Suite::Soak => vec![check("long", "true")],
            _ => Vec::new(),
        }
    }

    /// Runs `suite all`. Returns whether it passed, and the sorted names of the checks that ran.
    fn run_all(plan: &Plan) -> (bool, String) {
        let passed = plan.run("all", Suite::value_variants(), plan.ledger.read().unwrap().1);
        let file = plan.workspace.target("ran");
        let text = fs::read_to_string(&file).unwrap_or_default();
        fs::write(file, "").unwrap();
        let mut names = Vec::from_iter(text.lines());
        names.sort_unstable();
        (passed.unwrap(), names.join(" "))
    }

    /// Returns the table's row for `check`, with single spaces between the columns.
    fn row(plan: &Plan, check: &str) -> String {
        let (table, _) = plan.table("all", Suite::value_variants(), &plan.ledger.read().unwrap().1, Some(7));
        let line = table.lines().find(|line| line.starts_with(check)).unwrap();
        Vec::from_iter(line.split_whitespace()).join(" ")
    }

    #[test]
    fn a_rerun_after_a_fix_keeps_earlier_passes_with_their_commit() {
        let (workspace, directory) = Workspace::temporary();
        let ledger = Ledger::new(&workspace, None);
        let plan = Plan::with_checks(&workspace, &ledger, 7, fake_checks);
        let first = workspace.commit();
        assert_eq!(run_all(&plan), (false, "flaky shared".to_owned()));
        assert!(row(&plan, "chaos/unbuilt").contains("FAILED 0 s 0 s cannot build: `test -e fix`"));

        let second = workspace.commit();
        fs::write(directory.path().join("fix"), "").unwrap();
        assert_eq!(run_all(&plan), (true, "flaky unbuilt".to_owned()));
        assert_eq!(run_all(&plan), (true, String::new()));
        assert!(row(&plan, "api/shared").contains(&format!("{first} passed")));
        assert!(row(&plan, "api/flaky").contains(&format!("{second}+ passed")));
        assert_eq!(
            row(&plan, "soak/long"),
            "soak/long skipped needs a release build as --binary"
        );
        assert_eq!(row(&plan, "all:"), "all: 3 passed, 0 failed, 1 skipped");
    }

    #[test]
    fn a_single_suite_counts_only_with_its_standard_arguments() {
        let (workspace, _directory) = Workspace::temporary();
        let ledger = Ledger::new(&workspace, None);
        let plan = Plan::with_checks(&workspace, &ledger, 8, fake_checks);
        let run = |suite, checks| plan.run_suite(suite, checks, &mut Results::new()).unwrap();
        let mut narrowed = fake_checks(Suite::Smoke, 8);
        narrowed[0].steps[0].words.push("--only-one-case".to_owned());
        assert!(run(Suite::Smoke, narrowed));
        assert_eq!(row(&plan, "api/shared"), "api/shared not run");

        assert!(run(Suite::Smoke, fake_checks(Suite::Smoke, 8)));
        assert!(row(&plan, "api/shared").contains("passed"));
        assert!(!run(Suite::Api, fake_checks(Suite::Api, 8)));
        assert!(row(&plan, "api/flaky").ends_with("seed 8") && !row(&plan, "api/shared").contains("seed"));
    }

    #[test]
    fn results_of_an_earlier_build_of_the_binary_are_marked() {
        let (workspace, directory) = Workspace::temporary();
        let path = directory.path().join("kaiwa");
        let binary = File::create(&path).unwrap();
        let ledger = Ledger::new(&workspace, Some(&path));
        let plan = Plan::with_checks(&workspace, &ledger, 7, fake_checks);
        assert_eq!(run_all(&plan).1, "flaky long shared");
        assert!(!row(&plan, "soak/long").contains("earlier build"));
        binary.set_modified(UNIX_EPOCH).unwrap();
        assert!(row(&plan, "soak/long").contains("earlier build"));
    }

    /// Two checks with one name would share a result, and only one of them would run.
    #[test]
    fn different_checks_have_different_names() {
        let workspace = Workspace::load().unwrap();
        let ledger = Ledger::new(&workspace, None);
        let plan = Plan::new(&workspace, &ledger, 7);
        let commands = BTreeSet::from_iter(plan.items.iter().map(|item| item.check.commands()));
        assert_eq!(plan.items_of(Suite::value_variants()).len(), commands.len());
    }
}
