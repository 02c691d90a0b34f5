//! The restores that led to this cluster. Each began a [timeline](crate::sites). A recovery counts as a restore.

use cluster::log_archive::Timeline;
use routing::ids::Millis;
use routing::state::CLOCK_ORIGIN_MS;
use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Restore {
    /// The prefix of the event IDs on the timeline that the restore ended.
    source: String,
    /// Restored events are dated before this time, and new ones are not.
    from_ms: Millis,
    /// The time of the restored cluster's first entry. Nothing else distinguishes two restores of one backup.
    began_ms: Option<Millis>,
}

/// The restores in a cluster's history, oldest first. Timeline 0 precedes the first one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restores(Vec<Restore>);

impl Restores {
    /// Records a restore of `source`, all of whose restored events are dated before `from_ms`.
    pub(crate) fn push(&mut self, source: Timeline, from_ms: Millis) {
        let name = self.prefix(&source.cluster.to_string());
        // A backup does not say when its cluster was promoted. An unused prefix cannot repeat a lost event's ID.
        let source = match source.epoch {
            0 => name,
            epoch => format!("{name}e{epoch}"),
        };
        self.0.push(Restore {
            source,
            from_ms,
            began_ms: None,
        });
    }

    /// Records the time of a log entry, if it is the first after a restore.
    pub(crate) fn begin(&mut self, at_ms: Millis) {
        if let Some(last) = self.0.last_mut() {
            last.began_ms.get_or_insert(at_ms.max(last.from_ms));
        }
    }

    /// Returns whether the newest timeline has no name yet. It gets one when the first node registers its URL.
    pub fn is_pending(&self) -> bool {
        self.0.last().is_some_and(|last| last.began_ms.is_none())
    }

    pub(crate) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns the time at which each timeline but the newest ended.
    pub(crate) fn ends(&self) -> impl Iterator<Item = Millis> {
        self.0.iter().map(|restore| restore.from_ms)
    }

    /// Returns the prefix of the event IDs on a timeline that a restore has ended.
    pub(crate) fn ended_prefix(&self, timeline: usize) -> Option<&str> {
        self.0.get(timeline).map(|restore| restore.source.as_str())
    }

    /// Returns the prefix of the event IDs on the newest timeline, given the cluster's ID.
    pub(crate) fn prefix(&self, cluster: &str) -> String {
        let cluster: String = cluster.chars().take(8).collect();
        match self.0.last() {
            None => cluster,
            Some(last) => format!("{cluster}r{:x}", last.began_ms.unwrap_or(0)),
        }
    }

    /// Returns the public number of a timeline. Indexes beyond the last restore are promotions, which add one each. A
    /// restore skips to the second at which it began, which fits the 32-bit integers of generated clients.
    pub(crate) fn number(&self, timeline: usize) -> u64 {
        let restores = timeline.min(self.0.len());
        let began_s = self.0[..restores].last().map_or(0, |restore| {
            let began_ms = restore.began_ms.unwrap_or(restore.from_ms);
            began_ms.saturating_sub(CLOCK_ORIGIN_MS) / 1_000
        });
        began_s + timeline as u64
    }
}
