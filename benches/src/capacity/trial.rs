//! The measurements of one trial, and the conditions under which it passes.

use std::collections::BTreeMap;

use hdrhistogram::Histogram;
use serde::Serialize;

use super::metrics::{NodeUsage, Usage};
use crate::run::record::Summary;
use crate::slo::Limit;

/// The fraction of operations that may fail.
const ERROR_RATIO_MAX: f64 = 0.001;

/// The result of running one load.
#[derive(Clone, Debug, Default, Serialize)]
pub(super) struct Trial {
    /// The offered load, in operations per second.
    pub rate: f64,
    /// The operations that succeeded during the measurement, per second.
    pub throughput: f64,
    /// The number of operations, including the warm-up.
    pub sent: u64,
    /// The latencies that have samples, by measure.
    pub latencies: BTreeMap<&'static str, Summary>,
    /// The number of failed operations by error code, including the warm-up.
    pub errors: BTreeMap<String, u64>,
    /// The number of chat messages that were lost, duplicated or reordered.
    pub faults: u64,
    /// Whether the trial ended early because too many operations were outstanding.
    pub aborted: bool,
    /// The p99 of the generator's schedule lag or timer lag, whichever is higher.
    pub generator_lag_ms: f64,
    pub usage: Usage,
    /// The reasons why the trial failed.
    pub violations: Vec<String>,
}

impl Trial {
    pub(super) fn add_latency(&mut self, measure: &'static str, latency_us: &Histogram<u64>) {
        if !latency_us.is_empty() {
            self.latencies.insert(measure, Summary::from(latency_us));
        }
    }

    pub(super) fn add_errors(&mut self, code: &str, count: u64) {
        if count > 0 {
            *self.errors.entry(code.to_owned()).or_default() += count;
        }
    }

    pub(super) fn error_count(&self) -> u64 {
        self.errors.values().sum()
    }

    pub(super) fn has_too_many_errors(&self) -> bool {
        self.error_count() as f64 > ERROR_RATIO_MAX * self.sent as f64
    }

    /// Returns the value that `limit` applies to, or `None` without samples.
    pub(super) fn measured_ms(&self, limit: &Limit) -> Option<f64> {
        self.latencies
            .get(limit.measure)
            .map(|summary| limit.measured_ms(summary))
    }

    /// Returns each exceeded limit with the measured value in milliseconds.
    pub(super) fn exceeded(&self, objective: &[Limit]) -> Vec<(Limit, f64)> {
        let measured = objective
            .iter()
            .filter_map(|limit| Some((*limit, self.measured_ms(limit)?)));
        measured.filter(|(limit, ms)| *ms > limit.limit_ms).collect()
    }

    /// Fills in `violations`. A load under which a backlog grows is not sustainable, even if its latency is low.
    pub(super) fn judge(&mut self, objective: &[Limit]) {
        let mut violations = Vec::new();
        for (limit, ms) in self.exceeded(objective) {
            violations.push(format!("{} {} was {ms:.1} ms", limit.measure, limit.statistic));
        }
        if self.aborted {
            violations.push("aborted because too many operations were outstanding".to_owned());
        } else if objective.iter().all(|limit| self.measured_ms(limit).is_none()) {
            violations.push("no limited latency had any samples".to_owned());
        }
        if self.has_too_many_errors() {
            let codes: Vec<String> = self
                .errors
                .iter()
                .map(|(code, count)| format!("{count} {code}"))
                .collect();
            violations.push(format!("{} in {} operations", codes.join(", "), self.sent));
        }
        if self.faults > 0 {
            violations.push(format!("{} messages were lost, duplicated or reordered", self.faults));
        }
        violations.extend(self.usage.nodes.iter().find_map(NodeUsage::index_backlog));
        violations.extend(self.usage.nodes.iter().find_map(NodeUsage::archive_backlog));
        self.violations = violations;
    }

    pub(super) fn passed(&self) -> bool {
        self.violations.is_empty()
    }

    pub(super) fn verdict(&self) -> String {
        if self.passed() {
            "✓ passed".to_owned()
        } else {
            format!("✗ {}", self.violations.join("; "))
        }
    }
}
