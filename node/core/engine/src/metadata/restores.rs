//! The restores that led to this cluster. Each began a [timeline](crate::sites). A recovery counts as a restore.

use std::mem;

use cluster::log_archive::Timeline;
use routing::ids::Millis;
use routing::state::CLOCK_ORIGIN_MS;
use serde::{Deserialize, Serialize};

/// A timeline that a restore or an earlier promotion has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Ended {
    /// The prefix of its event IDs.
    prefix: String,
    /// Its surviving events are dated before this time, and later events are not.
    until_ms: Millis,
    /// The time of the first entry of the restored cluster to which the next timeline belongs, or 0 if that cluster was
    /// not restored. Nothing else distinguishes two restores of one backup.
    began_ms: Option<Millis>,
}

/// The timelines before this cluster's own, oldest first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Restores {
    ended: Vec<Ended>,
    /// The site epoch up to which `promotions` is complete.
    epoch: u64,
    /// A copy of this cluster's promotion times for the next restore, which gets none of the nodes' identities.
    promotions: Vec<Millis>,
}

impl Restores {
    /// Records the times of all promotions that led to the site epoch `epoch`, unless a later one is known.
    pub(crate) fn record_promotions(&mut self, epoch: u64, times_ms: Vec<Millis>) {
        if self.lacks_promotions(epoch) {
            (self.epoch, self.promotions) = (epoch, times_ms);
        }
    }

    /// Returns whether the promotion that began the site epoch `epoch` has yet to be recorded.
    pub(crate) fn lacks_promotions(&self, epoch: u64) -> bool {
        self.epoch < epoch
    }

    /// Records a restore of `source`, all of whose restored events are dated before `from_ms`.
    pub(crate) fn push(&mut self, source: Timeline, from_ms: Millis) {
        let cluster = source.cluster.to_string();
        let (epoch, promotions) = (mem::take(&mut self.epoch), mem::take(&mut self.promotions));
        let mut prefixes = Vec::from_iter((0..=promotions.len()).map(|count| self.own_prefix(&cluster, count)));
        let mut last = prefixes.pop().unwrap_or_default();
        if epoch != source.epoch {
            // The time of a promotion is unknown. An unused prefix cannot repeat the ID of an event that it lost.
            last = format!("{}e{}", self.own_prefix(&cluster, 0), source.epoch);
        }
        let began_ms = Some(self.began_ms(self.count()));
        let promoted = prefixes.into_iter().zip(promotions);
        self.ended.extend(promoted.map(|(prefix, until_ms)| Ended {
            prefix,
            until_ms: until_ms.min(from_ms),
            began_ms,
        }));
        self.ended.push(Ended {
            prefix: last,
            until_ms: from_ms,
            began_ms: None,
        });
    }

    /// Records the time of a log entry, if it is the first after a restore.
    pub(crate) fn begin(&mut self, at_ms: Millis) {
        if let Some(last) = self.ended.last_mut() {
            last.began_ms.get_or_insert(at_ms.max(last.until_ms));
        }
    }

    /// Returns whether the newest timeline has no name yet. It gets one when the first node registers its URL.
    pub fn is_pending(&self) -> bool {
        self.ended.last().is_some_and(|last| last.began_ms.is_none())
    }

    pub(crate) fn count(&self) -> usize {
        self.ended.len()
    }

    /// Returns the time at which each timeline before this cluster's own ended.
    pub(crate) fn ends(&self) -> impl Iterator<Item = Millis> {
        self.ended.iter().map(|ended| ended.until_ms)
    }

    /// Returns the prefix of the event IDs on a timeline, given this cluster's ID. Each index beyond [`Self::count`] is
    /// one of its promotions.
    pub(crate) fn prefix(&self, cluster: &str, timeline: usize) -> String {
        match self.ended.get(timeline) {
            Some(ended) => ended.prefix.clone(),
            None => self.own_prefix(cluster, timeline - self.count()),
        }
    }

    fn own_prefix(&self, cluster: &str, promotions: usize) -> String {
        let mut prefix: String = cluster.chars().take(8).collect();
        prefix.extend(
            self.ended
                .last()
                .map(|last| format!("r{:x}", last.began_ms.unwrap_or(0))),
        );
        prefix.extend((promotions > 0).then(|| format!("t{promotions}")));
        prefix
    }

    /// Returns the public number of a timeline. A promotion adds one. A restore skips to the second at which it began,
    /// which fits the 32-bit integers of generated clients.
    pub(crate) fn number(&self, timeline: usize) -> u64 {
        self.began_ms(timeline).saturating_sub(CLOCK_ORIGIN_MS) / 1_000 + timeline as u64
    }

    /// Returns when the restored cluster to which a timeline belongs began, or 0 if that cluster was not restored.
    fn began_ms(&self, timeline: usize) -> Millis {
        let previous = self.ended[..timeline.min(self.count())].last();
        previous.map_or(0, |ended| ended.began_ms.unwrap_or(ended.until_ms))
    }
}
