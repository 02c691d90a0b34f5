//! The outcome of a run, and Markdown tables that summarize several runs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write;
use std::fs;
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};

use crate::faults;
use crate::invariants;

/// A record of one fault that was injected and healed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fired {
    /// The fault's name, such as `kill-leader`.
    pub fault: String,
    /// A description of what the fault did, such as which node it killed.
    pub what: String,
    /// The number of processes, packets or other items that the fault affected. It is 0 if the fault had no effect.
    pub met: u64,
    /// The time from injection to healing, in milliseconds.
    pub lasted_ms: u64,
    /// The time from healing to the next acknowledged message, in milliseconds.
    pub back_ms: u64,
    /// The longest period in which the cluster acknowledged no message, in milliseconds. It is measured from the
    /// fault's injection until the cluster recovers.
    pub stood_still_ms: u64,
}

/// The result of one chaos run, which is saved as `outcome.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outcome {
    /// The name of the scenario that was run.
    pub scenario: String,
    /// The random seed that selected the run's faults.
    pub seed: u64,
    /// The invariants that held. Maps each invariant's identifying letter to the number of items checked.
    pub held: BTreeMap<char, u64>,
    /// The invariants that do not apply to this run. Maps each invariant's identifying letter to the reason.
    pub not_looked_at: BTreeMap<char, String>,
    /// The invariants that were violated. Maps each invariant's identifying letter to a description of the violation.
    pub violations: BTreeMap<char, String>,
    /// The faults that were injected, in the order in which they were healed.
    pub fired: Vec<Fired>,
    /// The names of the faults that had no effect despite repeated injection. The run fails unless this is empty.
    pub ineffective: BTreeSet<String>,
    /// The number of conversations that customers started.
    pub conversations: usize,
    /// The number of messages that the cluster acknowledged.
    pub messages: usize,
    /// The number of client operations in the history.
    pub operations: usize,
    /// The number of offers that agents received.
    pub offers: usize,
    /// The number of Raft terms in which a leader was observed, summed over all shards.
    pub terms: u64,
    /// The number of node status samples that were collected.
    pub samples: u64,
    /// The wall-clock duration of the run, in seconds.
    pub took_s: u64,
}

impl Outcome {
    /// Reads a run's outcome from a JSON file.
    ///
    /// # Errors
    /// Returns an error if the file cannot be read or parsed.
    pub fn read(path: &Path) -> Result<Self> {
        let text = fs::read_to_string(path).with_context(|| path.display().to_string())?;
        Ok(serde_json::from_str(&text)?)
    }

    /// Writes the outcome to `path` as JSON.
    ///
    /// # Errors
    /// Returns an error if the file cannot be written.
    pub fn write(&self, path: &Path) -> Result<()> {
        Ok(fs::write(path, serde_json::to_string_pretty(self)?)?)
    }

    /// Returns whether every invariant held, every fault had an effect, and messages were acknowledged.
    pub fn is_good(&self) -> bool {
        self.violations.is_empty() && self.ineffective.is_empty() && self.messages > 0
    }

    /// Returns a human-readable summary of the run, with one line per invariant.
    pub fn text(&self) -> String {
        let mut text = String::new();
        let _ = writeln!(
            text,
            "{} (seed {}): {} conversations, {} acknowledged messages, {} operations, {} offers, {} terms, {} faults in {} s",
            self.scenario,
            self.seed,
            self.conversations,
            self.messages,
            self.operations,
            self.offers,
            self.terms,
            self.fired.len(),
            self.took_s
        );
        for invariant in invariants::ALL {
            let letter = &invariant.letter;
            let _ = match (
                self.violations.get(letter),
                self.held.get(letter),
                self.not_looked_at.get(letter),
            ) {
                (Some(how), ..) => writeln!(text, "  {letter} VIOLATED: {how}"),
                (None, Some(count), _) => writeln!(text, "  {letter} holds ({count}): {}", invariant.name),
                (None, None, Some(why)) => writeln!(text, "  {letter} not applicable: {why}"),
                (None, None, None) => writeln!(text, "  {letter} not checked"),
            };
        }
        for fault in &self.ineffective {
            let _ = writeln!(text, "  FAILED: the fault {fault} had no effect in any attempt");
        }
        for fired in self.fired.iter().filter(|fired| fired.met == 0) {
            let _ = writeln!(text, "  no effect: {} ({})", fired.fault, fired.what);
        }
        text
    }
}

/// Returns a Markdown table of faults and invariants over several runs, with one row per fault that had an effect.
///
/// A cell names the scenarios in which the invariant held. Otherwise it reads `VIOLATED`, `–` (the fault does not test
/// the invariant), `n/a` (not applicable) or `not checked` (the run ended early).
pub fn matrix(outcomes: &[Outcome]) -> String {
    let mut table = String::from("| fault |");
    for invariant in invariants::ALL {
        let _ = write!(table, " {} |", invariant.letter);
    }
    table.push_str("\n|---|");
    table.push_str(&"---|".repeat(invariants::ALL.len()));
    table.push('\n');
    for kind in faults::all() {
        let had_effect = |outcome: &&Outcome| {
            outcome
                .fired
                .iter()
                .any(|fired| fired.fault == kind.name && fired.met > 0)
        };
        let runs: Vec<&Outcome> = outcomes.iter().filter(had_effect).collect();
        if runs.is_empty() {
            continue;
        }
        let _ = write!(table, "| `{}` |", kind.name);
        for invariant in invariants::ALL {
            let _ = write!(table, " {} |", cell(&runs, kind, invariant.letter));
        }
        table.push('\n');
    }
    table
}

fn cell(runs: &[&Outcome], kind: &faults::Kind, letter: char) -> String {
    let held = runs.iter().filter(|run| run.held.contains_key(&letter));
    let held: BTreeSet<&str> = held.map(|run| run.scenario.as_str()).collect();
    if runs.iter().any(|run| run.violations.contains_key(&letter)) {
        "VIOLATED".to_owned()
    } else if !held.is_empty() {
        Vec::from_iter(held).join(", ")
    } else if !kind.holds.contains(letter) {
        "–".to_owned()
    } else if runs.iter().any(|run| run.not_looked_at.contains_key(&letter)) {
        "n/a".to_owned()
    } else {
        "not checked".to_owned()
    }
}

/// Returns a Markdown table with statistics for each fault over several runs: the number of injections and affected
/// items, the service stalls and the recovery time.
pub fn fault_statistics(outcomes: &[Outcome]) -> String {
    let mut table = String::from(
        "| fault | injections | items affected | median stall | longest stall | longest recovery |\n|---|---|---|---|---|---|\n",
    );
    for kind in faults::all() {
        let all = outcomes.iter().flat_map(|outcome| &outcome.fired);
        let fired: Vec<&Fired> = all.filter(|fired| fired.fault == kind.name).collect();
        if fired.is_empty() {
            continue;
        }
        let mut still: Vec<u64> = fired.iter().map(|fired| fired.stood_still_ms).collect();
        still.sort_unstable();
        let back = fired.iter().map(|fired| fired.back_ms).max().unwrap_or(0);
        let _ = writeln!(
            table,
            "| `{}` | {} | {} | {} ms | {} ms | {back} ms |",
            kind.name,
            fired.len(),
            fired.iter().map(|fired| fired.met).sum::<u64>(),
            still[still.len() / 2],
            still[still.len() - 1],
        );
    }
    let sum = |of: fn(&Outcome) -> usize| outcomes.iter().map(of).sum::<usize>();
    let lost = outcomes
        .iter()
        .filter(|outcome| outcome.violations.contains_key(&'A'))
        .count();
    let _ = writeln!(
        table,
        "\n{} runs, {} s: {} conversations, {} acknowledged messages, {} operations checked, {} faults; runs that lost an acknowledged \
         operation: {lost}",
        outcomes.len(),
        outcomes.iter().map(|outcome| outcome.took_s).sum::<u64>(),
        sum(|outcome| outcome.conversations),
        sum(|outcome| outcome.messages),
        sum(|outcome| outcome.operations),
        sum(|outcome| outcome.fired.len()),
    );
    table
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::{Fired, Outcome, fault_statistics, matrix};

    fn outcome(met: u64) -> Outcome {
        let fired = Fired {
            fault: "pause".into(),
            what: "stopped 1".into(),
            met,
            lasted_ms: 10,
            back_ms: 20,
            stood_still_ms: 30,
        };
        Outcome {
            scenario: "time".into(),
            held: BTreeMap::from([('B', 5)]),
            not_looked_at: BTreeMap::from([('C', "no offers".into())]),
            fired: vec![fired],
            messages: 1,
            ..Outcome::default()
        }
    }

    fn row<'a>(table: &'a str, fault: &str) -> Vec<&'a str> {
        let row = table.lines().find(|line| line.starts_with(&format!("| `{fault}`")));
        row.expect("every fault has a row").split('|').map(str::trim).collect()
    }

    #[test]
    fn matrix_cells_show_each_invariant_status() {
        let violated = Outcome {
            violations: BTreeMap::from([('D', "over capacity".into())]),
            ..outcome(1)
        };
        let table = matrix(&[outcome(1), violated]);
        assert_eq!(
            row(&table, "pause")[2..7],
            ["–", "time", "n/a", "VIOLATED", "not checked"],
            "{table}"
        );
        assert!(!table.contains("kill-all"), "{table}");
        assert!(outcome(1).text().contains("C not applicable: no offers"));
    }

    #[test]
    fn a_fault_without_effect_fails_the_run() {
        assert!(!matrix(&[outcome(0)]).contains("pause"));
        let ineffective = Outcome {
            ineffective: ["kill-one".to_owned()].into(),
            ..outcome(1)
        };
        assert!(outcome(1).is_good() && !ineffective.is_good());
        assert!(ineffective.text().contains("FAILED: the fault kill-one"));
    }

    #[test]
    fn statistics_aggregate_all_runs() {
        let table = fault_statistics(&[outcome(1), outcome(2)]);
        assert_eq!(
            row(&table, "pause")[2..7],
            ["2", "3", "30 ms", "30 ms", "20 ms"],
            "{table}"
        );
    }
}
