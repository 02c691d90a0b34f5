//! `kaiwa-bench capacity --soak`: holds one mixed load for a long time, and checks every trial and the nodes' memory.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;
use std::process::ExitCode;

use anyhow::{Context, Result};
use serde::Serialize;

use super::trial::Trial;
use crate::modes::series::{BLOCKS, Growth, HOUR_S, median};

/// The fewest trials from which [`Growth`] computes a trend.
pub(super) const TRIALS_MIN: u64 = 2 * BLOCKS as u64;

/// The result of a soak test, as written to `soak.json`.
#[derive(Debug, Serialize)]
pub(super) struct SoakReport {
    /// Why the test failed. Empty if it passed.
    failures: Vec<String>,
    /// The resident memory of each node, by its admin address.
    memory: BTreeMap<String, Growth>,
    trials: Vec<Trial>,
}

impl SoakReport {
    /// Judges consecutive `trials` of `trial_ms` each. `stopped` is the error that ended the test early.
    pub(super) fn new(
        trials: Vec<Trial>,
        trial_ms: u64,
        growth_max_mib_per_hour: f64,
        stopped: Option<String>,
    ) -> Self {
        let mut failures = Vec::from_iter(stopped);
        let mut samples = BTreeMap::<String, Vec<(f64, f64)>>::new();
        for (number, trial) in (1..).zip(&trials) {
            failures.extend(trial.violations.iter().map(|why| format!("trial {number}: {why}")));
            if trial.usage.nodes_missing > 0 {
                failures.push(format!(
                    "trial {number}: a node restarted or did not report its metrics"
                ));
            }
            let hours = (number * trial_ms) as f64 / 1e3 / HOUR_S;
            for node in &trial.usage.nodes {
                samples
                    .entry(node.name.clone())
                    .or_default()
                    .push((hours, node.memory_mib));
            }
        }
        let memory: BTreeMap<_, _> = samples
            .into_iter()
            .map(|(node, points)| (node, Growth::of(&points)))
            .collect();
        for (node, growth) in &memory {
            if let Some(slope) = growth
                .mib_per_hour
                .filter(|slope| slope.surely_above(growth_max_mib_per_hour))
            {
                failures.push(format!("the memory of {node} grows by {:.0} MiB per hour", slope.by));
            }
        }
        Self {
            failures,
            memory,
            trials,
        }
    }

    /// Writes `soak.json` to `directory`, prints the report, and returns the exit code.
    #[expect(clippy::print_stdout, reason = "the report is this command's output")]
    pub(super) fn publish(&self, directory: &Path, as_json: bool) -> Result<ExitCode> {
        let (json, path) = (serde_json::to_string_pretty(self)?, directory.join("soak.json"));
        println!("{}", if as_json { json.clone() } else { self.to_string() });
        std::fs::write(&path, json).with_context(|| format!("cannot write {}", path.display()))?;
        Ok(ExitCode::from(u8::from(!self.failures.is_empty())))
    }
}

impl fmt::Display for SoakReport {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let total = |count: fn(&Trial) -> u64| self.trials.iter().map(count).sum::<u64>();
        writeln!(
            f,
            "soak: {} trials, {} operations, {} failed; {} messages lost, duplicated or reordered",
            self.trials.len(),
            total(|trial| trial.sent),
            total(Trial::error_count),
            total(|trial| trial.faults),
        )?;
        let mut p99_ms = BTreeMap::<&str, Vec<f64>>::new();
        for (measure, latency) in self.trials.iter().flat_map(|trial| &trial.latencies) {
            p99_ms.entry(measure).or_default().push(latency.p99_ms);
        }
        for (measure, values) in p99_ms {
            let third = values.len() / 3;
            if let Some((first, last)) = median(&values[..third]).zip(median(&values[values.len() - third..])) {
                writeln!(
                    f,
                    "  median {measure} p99: first third {first:.1} ms, last third {last:.1} ms"
                )?;
            }
        }
        for (node, growth) in &self.memory {
            writeln!(f, "  memory of {node}: {growth}")?;
        }
        for failure in &self.failures {
            writeln!(f, "  ✗ {failure}")?;
        }
        f.write_str(if self.failures.is_empty() { "PASS" } else { "FAIL" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::capacity::metrics::NodeUsage;

    /// Returns one trial per minute, in which one node uses `memory_mib(minute)`.
    fn trials(memory_mib: fn(f64) -> f64) -> Vec<Trial> {
        let trial = |minute| {
            let mut trial = Trial::default();
            trial.usage.nodes.push(NodeUsage {
                name: "n1".to_owned(),
                memory_mib: memory_mib(minute as f64),
                ..NodeUsage::default()
            });
            trial
        };
        (0..TRIALS_MIN).map(trial).collect()
    }

    fn failures(trials: Vec<Trial>) -> Vec<String> {
        SoakReport::new(trials, 60_000, 50.0, None).failures
    }

    #[test]
    fn a_leak_fails_but_a_cache_that_fills_does_not() {
        assert_eq!(
            failures(trials(|minute| 2.0 * minute)),
            ["the memory of n1 grows by 120 MiB per hour"]
        );
        assert!(failures(trials(|minute| (20.0 * minute).min(300.0))).is_empty());
    }

    #[test]
    fn a_failed_trial_or_a_restart_fails_the_soak() {
        let mut trials = trials(|_| 100.0);
        trials[2].violations.push("too slow".to_owned());
        trials[6].usage.nodes_missing = 1;
        assert_eq!(
            failures(trials),
            [
                "trial 3: too slow",
                "trial 7: a node restarted or did not report its metrics"
            ]
        );
    }
}
