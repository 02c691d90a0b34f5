//! The results of a run, and whether they meet the objective.

use std::collections::BTreeMap;

use anyhow::Result;
use local_cluster::ledger::Faults;
use serde::{Deserialize, Serialize};

use super::plan::{Period, Role, Window};
use super::recorder::Tally;
use super::usage::Usage;
use crate::report::{Environment, Verdict};
use crate::run::record::{COUNTS, Count, Interval, MEASURES, Measure, PackedRecord, Record, Summary};
use crate::run::sampler::Sample;
use crate::run::verdict;

/// The names of the judged latencies in the report, and the limits on their p99 in milliseconds.
pub(super) const OBJECTIVE: [(Measure, &str, f64); 3] = [
    (Measure::MessageDelivery, "Delivery", 100.0),
    (Measure::StartOffer, "Offer", 100.0),
    (Measure::List, "List", 300.0),
];
/// The time within which every client must be served again after the leader was killed.
const RECOVERY_MAX_MS: f64 = 3_000.0;
const FAILED_SHARE_MAX: f64 = 0.001;
/// A lag counts as growing if it has risen by this much. Batching alone makes the gauges vary by less.
const LAG_GROWTH_MAX_S: f64 = 5.0;

/// One cluster at one size.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Run {
    /// The name of the nodes' build.
    pub label: String,
    pub agents: u64,
    pub supervisors: u64,
    pub nodes: u64,
    /// Whether the clients used watches. Otherwise they sent the requests of 1.0.
    pub has_watches: bool,
    pub generators: usize,
    pub setup_s: f64,
    pub environment: Environment,
    /// The violations of the delivery guarantees during the whole run.
    pub faults: Faults,
    /// The acknowledged messages that were stored, but had not reached both sides after the run. `faults` has the others.
    #[serde(default)]
    pub undelivered: u64,
    /// The steady load, followed by the events.
    pub measurements: Vec<Measurement>,
}

impl Run {
    pub(super) fn measurement(&self, period: Period) -> Option<&Measurement> {
        self.measurements
            .iter()
            .find(|measurement| measurement.period == period)
    }
}

/// The results of one window.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Measurement {
    pub period: Period,
    pub seconds: f64,
    pub verdict: Verdict,
    pub reasons: Vec<String>,
    /// The agents divided by the cores that all nodes used.
    pub agents_per_core: f64,
    /// The bytes per second that an agent sent and received.
    pub bytes_per_agent_s: f64,
    /// The messages that were acknowledged.
    pub messages_per_s: f64,
    /// The chats that were resolved.
    pub chats_per_s: f64,
    /// After the leader was killed, the longest time that any client waited for anything.
    pub recovery_ms: Option<f64>,
    pub latencies: BTreeMap<String, Summary>,
    pub tally: Tally,
    pub usage: Usage,
    pub intervals: Vec<Interval>,
}

impl Measurement {
    /// Merges the generators' measurements of a window, and judges them.
    ///
    /// # Errors
    ///
    /// Fails if a histogram is invalid.
    pub(super) fn new(
        window: &Window,
        agents: u64,
        parts: Vec<(PackedRecord, Tally)>,
        usage: Usage,
        faults: &[(&str, u64)],
    ) -> Result<Self> {
        let (records, tallies): (Vec<_>, Vec<_>) = parts.into_iter().unzip();
        let record = Record::new(0, window.length.as_micros() as u64).merge(&records)?;
        let (intervals, latencies, counts) = record.close();
        let mut tally = Tally::default();
        tallies.iter().for_each(|part| tally.add(part));
        let seconds = window.length.as_secs_f64();
        let per_s = |count: Count| counts[COUNTS[count as usize].1] as f64 / seconds;
        let traffic = tally.bytes.get(&Role::Agent).copied().unwrap_or_default();
        let cores: f64 = usage.nodes.iter().map(|node| node.cores).sum();
        // A search waits for the index, and a list for its next update, even when no node has failed.
        let served = latencies
            .iter()
            .filter(|(name, _)| !["search", "list_update"].contains(&name.as_str()));
        let longest_ms = served.map(|(_, summary)| summary.max_ms).fold(0.0, f64::max);
        let mut measurement = Self {
            period: window.period,
            seconds,
            verdict: Verdict::Pass,
            reasons: Vec::new(),
            agents_per_core: agents as f64 / cores.max(1e-6),
            bytes_per_agent_s: (traffic.socket.total() + traffic.http.total()) as f64 / agents as f64 / seconds,
            messages_per_s: per_s(Count::Acknowledged),
            chats_per_s: per_s(Count::Closed),
            recovery_ms: (window.period == Period::Failover).then_some(longest_ms),
            latencies,
            tally,
            usage,
            intervals,
        };
        measurement.judge(faults);
        Ok(measurement)
    }

    pub(super) fn latency(&self, measure: Measure) -> Option<Summary> {
        self.latencies.get(MEASURES[measure as usize].1).copied()
    }

    fn judge(&mut self, faults: &[(&str, u64)]) {
        let faults = faults.iter().filter(|(_, count)| *count > 0);
        let mut failures: Vec<String> = faults
            .map(|(name, count)| format!("{count} {name} during the run"))
            .collect();
        let Tally {
            operations,
            failures: failed,
            ..
        } = self.tally;
        if failed as f64 > FAILED_SHARE_MAX * operations as f64 {
            failures.push(format!("{failed} of {operations} operations failed"));
        }
        let mut invalid = Vec::new();
        match &self.usage.lags_s {
            Some(lags) => {
                let growing = lags
                    .iter()
                    .filter(|(_, (first, last))| last - first >= LAG_GROWTH_MAX_S);
                failures
                    .extend(growing.map(|(name, (first, last))| format!("{name} grew from {first:.1} to {last:.1}")));
            }
            None => invalid.push("a node's metrics could not be read, so its lag is unknown".to_owned()),
        }
        let (misses, slowest) = self.misses(&mut invalid);
        // The latencies include the generator's lag, so it can cause a miss but never a pass.
        let limits = slowest
            .map(|slowest| self.generator_limits(slowest))
            .unwrap_or_default();
        match limits.is_empty() {
            true => failures.extend(misses),
            false => invalid.extend(misses.into_iter().chain(limits)),
        }
        self.verdict = Verdict::of(&failures, &invalid);
        self.reasons = [failures, invalid].concat();
    }

    /// Describes the latency limits that were missed, and returns the slowest of those latencies.
    fn misses(&self, invalid: &mut Vec<String>) -> (Vec<String>, Option<Summary>) {
        if let Some(ms) = self.recovery_ms {
            let miss = format!("a client was served again after {ms:.0} ms (limit {RECOVERY_MAX_MS} ms)");
            return (Vec::from_iter((ms > RECOVERY_MAX_MS).then_some(miss)), None);
        }
        let (mut misses, mut slowest) = (Vec::new(), None::<Summary>);
        for (measure, name, limit_ms) in OBJECTIVE {
            match self.latency(measure) {
                None => invalid.push(format!("{name}: no samples")),
                Some(summary) if summary.p99_ms >= limit_ms => {
                    misses.push(format!("{name}: p99 {:.0} ms (limit {limit_ms} ms)", summary.p99_ms));
                    slowest = slowest.filter(|other| other.p99_ms > summary.p99_ms).or(Some(summary));
                }
                Some(_) => {}
            }
        }
        (misses, slowest)
    }

    fn generator_limits(&self, measured: Summary) -> Vec<String> {
        let sample = Sample {
            nodes_cpu: self.usage.nodes.iter().map(|node| node.cores).collect(),
            generator_cpu: self.usage.generator_cores,
            machine_cpu: self.usage.machine_cores,
            ..Sample::default()
        };
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as f64;
        let lag = self.latency(Measure::Lag).unwrap_or_default();
        verdict::limits(lag, Summary::default(), measured, 0, &[&sample], cores)
    }
}

/// Returns a count with its noun, such as `1 agent` or `2 agents`.
pub(super) fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// Returns the worst verdict of the runs, or `None` if there are none.
pub(super) fn worst(runs: &[Run]) -> Option<Verdict> {
    let verdicts = || {
        runs.iter()
            .flat_map(|run| &run.measurements)
            .map(|measurement| measurement.verdict)
    };
    [Verdict::Fail, Verdict::Invalid, Verdict::Pass]
        .into_iter()
        .find(|worst| verdicts().any(|verdict| verdict == *worst))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::agents::usage::NodeUsage;

    /// A window that meets the objective, until `change` alters it.
    struct Case {
        period: Period,
        ms: BTreeMap<Measure, u64>,
        tally: Tally,
        usage: Usage,
        faults: Faults,
    }

    fn measure(change: impl FnOnce(&mut Case)) -> Measurement {
        let node = |cores| NodeUsage {
            cores,
            ..NodeUsage::default()
        };
        let mut case = Case {
            period: Period::Steady,
            ms: [
                (Measure::MessageDelivery, 99),
                (Measure::StartOffer, 99),
                (Measure::List, 299),
                (Measure::Lag, 1),
            ]
            .into(),
            tally: Tally {
                operations: 1_000,
                failures: 1,
                ..Tally::default()
            },
            usage: Usage {
                nodes: vec![node(0.25), node(0.125), node(0.125)],
                lags_s: Some([("lag".to_owned(), (8.0, 9.0))].into()),
                ..Usage::default()
            },
            faults: Faults::default(),
        };
        change(&mut case);
        let mut record = Record::in_part(0, 10_000_000);
        case.ms
            .iter()
            .for_each(|(measure, ms)| record.took(*measure, 0, ms * 1_000));
        let window = Window {
            period: case.period,
            from: Duration::ZERO,
            length: Duration::from_secs(10),
            ramp: Duration::ZERO,
        };
        Measurement::new(
            &window,
            100,
            vec![(record.pack(), case.tally)],
            case.usage,
            &case.faults.all(),
        )
        .unwrap()
    }

    #[test]
    fn each_part_of_the_objective_decides_the_verdict() {
        let passed = measure(|_| {});
        assert_eq!((passed.verdict, passed.agents_per_core), (Verdict::Pass, 200.0));
        let failing: [fn(&mut Case); 6] = [
            |case| case.ms.extend([(Measure::MessageDelivery, 101)]),
            |case| case.ms.extend([(Measure::StartOffer, 101)]),
            |case| case.ms.extend([(Measure::List, 301)]),
            |case| case.tally.failures = 2,
            |case| case.faults.lost = 1,
            |case| case.usage.lags_s = Some([("lag".to_owned(), (1.0, 9.0))].into()),
        ];
        for change in failing {
            let failed = measure(change);
            assert_eq!(
                (failed.verdict, failed.reasons.len()),
                (Verdict::Fail, 1),
                "{:?}",
                failed.reasons
            );
        }
    }

    #[test]
    fn a_late_generator_invalidates_only_a_miss() {
        assert_eq!(
            measure(|case| case.ms.extend([(Measure::Lag, 90)])).verdict,
            Verdict::Pass
        );
        let missed = measure(|case| case.ms.extend([(Measure::Lag, 90), (Measure::MessageDelivery, 101)]));
        assert_eq!(missed.verdict, Verdict::Invalid);
        assert_eq!(measure(|case| case.ms.clear()).verdict, Verdict::Invalid);
    }

    #[test]
    fn a_failover_is_judged_by_the_longest_wait() {
        for (reconnect_ms, verdict) in [(2_900, Verdict::Pass), (3_100, Verdict::Fail)] {
            let measured = measure(|case| {
                case.period = Period::Failover;
                case.ms
                    .extend([(Measure::MessageDelivery, 1_000), (Measure::Reconnect, reconnect_ms)]);
            });
            assert_eq!(measured.verdict, verdict);
        }
    }
}
