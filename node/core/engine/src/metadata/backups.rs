//! The history of backup runs. A client takes the backups, so the cluster knows only what that client reports.

use std::collections::BTreeMap;

use routing::ids::Millis;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

const RUNS_KEPT: usize = 20;

/// The outcome of one run of `kaiwa backup create`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupRun {
    /// The directory or bucket that the run wrote to. Only the first 500 characters are kept.
    pub location: String,
    /// Whether the backup is encrypted.
    pub encrypted: bool,
    /// How long the run took, in milliseconds.
    pub duration_ms: u64,
    /// The reason why the run failed, or `null` if it succeeded. Only the first 500 characters are kept.
    pub error: Option<String>,
}

/// The 20 latest backup runs. The latest successful run is among them, however old it is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupHistory(BTreeMap<Millis, BackupRun>);

impl BackupHistory {
    /// Returns the runs with the times at which they finished, newest first.
    pub fn runs(&self) -> impl Iterator<Item = (Millis, &BackupRun)> {
        self.0.iter().rev().map(|(at_ms, run)| (*at_ms, run))
    }

    /// Sets the metrics for the latest successful run and the latest failed run.
    pub fn report_metrics(&self) {
        for is_success in [true, false] {
            if let Some((at_ms, _)) = self.runs().find(|(_, run)| run.error.is_none() == is_success) {
                runtime::metrics::backup_finished(is_success, at_ms);
            }
        }
    }

    pub(super) fn record(&mut self, finished_at_ms: Millis, run: BackupRun) {
        self.0.insert(finished_at_ms, run);
        let last_success = self.runs().find(|(_, run)| run.error.is_none()).map(|(at_ms, _)| at_ms);
        let oldest = self.0.keys().copied().find(|at_ms| Some(*at_ms) != last_success);
        if let Some(oldest) = oldest.filter(|_| self.0.len() > RUNS_KEPT) {
            self.0.remove(&oldest);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_do_not_evict_the_last_success() {
        let mut history = BackupHistory::default();
        for at_ms in 1..=50 {
            let error = (at_ms > 2).then(|| "disk full".to_owned());
            history.record(
                at_ms,
                BackupRun {
                    error,
                    ..BackupRun::default()
                },
            );
        }
        let times = Vec::from_iter(history.runs().map(|(at_ms, _)| at_ms));
        assert_eq!(times, Vec::from_iter((32..=50).rev().chain([2])));
    }
}
