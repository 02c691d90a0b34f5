//! Decides whether a shard's durable updates come from this node's replica or from the shard's leader.
//!
//! ```text
//!   Undecided ──► CatchingUp ──read barrier──► Local
//!                   ▲    │                       │
//!                   │    └──► Pushed, Stalled ◄──┘
//!                   └───────────────┘
//! ```
//!
//! The two sources never overlap, and the sockets read again after each switch. The read barrier ensures that the replica
//! has everything that the leader has sent, so no socket gets an older state than it has had. Such a state could
//! wrongly end a subscription. While no leader is known, the source stays as it is.
//!
//! A replica that has been cut off for longer than [`LAG_MAX`] needs a new barrier. The entries that it has missed may
//! contain text that has been redacted or erased since.

use std::time::{Duration, Instant};

use cluster::state_machine::ShardId;
use runtime::metrics;

/// How long a replica that is behind may apply nothing before it counts as stalled.
pub(crate) const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// The lag at which a replica counts as stalled although it makes progress. It is long because every switch makes all
/// sockets read again, which adds to an overload.
pub(super) const LAG_MAX: Duration = Duration::from_secs(5);
/// How long a stalled replica must lag by less than [`STALL_TIMEOUT`] before it is used again.
const RECOVERY_TIME: Duration = Duration::from_secs(5);

/// The source of a shard's durable updates on this node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Source {
    /// None yet, or the replica's state has been replaced.
    #[default]
    Undecided,
    /// None, until the replica has passed a read barrier.
    CatchingUp,
    /// The node's replica.
    Local,
    /// The leader, because the node has no replica or the shard has log version 1.
    Pushed,
    /// The leader, because the node's replica has stalled. The leader then also answers the subscriptions' reads.
    Stalled,
}

impl Source {
    /// Returns whether the leader sends the durable updates.
    pub(super) fn is_pushed(self) -> bool {
        matches!(self, Self::Pushed | Self::Stalled)
    }

    /// Returns the source that must follow this one. Only a read barrier leads to [`Self::Local`].
    pub(super) fn next(self, has_replica: bool, is_stalled: bool) -> Self {
        match self {
            _ if !has_replica => Self::Pushed,
            _ if is_stalled => Self::Stalled,
            Self::Local => Self::Local,
            _ => Self::CatchingUp,
        }
    }

    /// Changes the source, and reports that to the operator.
    pub(super) fn set(&mut self, shard: ShardId, next: Self) {
        let previous = std::mem::replace(self, next);
        if previous == next {
            return;
        }
        metrics::sockets::delivery_source_changed(shard.0, previous.label(), next.label());
        if next == Self::Stalled {
            tracing::warn!(%shard, "the local replica has stalled; serving clients through the leader");
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::Undecided | Self::CatchingUp => "switching",
            Self::Local => "local",
            Self::Pushed => "leader",
            Self::Stalled => "stalled",
        }
    }
}

/// Detects a stalled replica by timing how long it takes to apply an index that the leader has reported.
#[derive(Default)]
pub(super) struct StallDetector {
    awaited: Option<AwaitedIndex>,
    /// While the replica counts as stalled, when it was last found to be late.
    late_at: Option<Instant>,
}

struct AwaitedIndex {
    index: u64,
    reported_at: Instant,
    /// The replica's applied index, and when it was first seen.
    progress: (u64, Instant),
}

impl StallDetector {
    pub(super) fn is_stalled(&self) -> bool {
        self.late_at.is_some()
    }

    pub(super) fn set_stalled(&mut self, now: Instant) {
        self.late_at = Some(now);
    }

    /// Discards the running measurement. Call this when the leader fails or changes, because no replica can apply the
    /// last entries of a failed leader until the next one commits.
    pub(super) fn interrupt(&mut self) {
        self.awaited = None;
    }

    /// Takes the applied indexes of the leader and of the local replica.
    pub(super) fn observe(&mut self, leader_applied: u64, applied: u64, now: Instant) {
        let lag_max = if self.is_stalled() { STALL_TIMEOUT } else { LAG_MAX };
        match &mut self.awaited {
            Some(awaited) if applied < awaited.index => {
                if applied > awaited.progress.0 {
                    awaited.progress = (applied, now);
                }
                if now - awaited.progress.1 >= STALL_TIMEOUT || now - awaited.reported_at >= lag_max {
                    self.late_at = Some(now);
                }
                return;
            }
            Some(_) => self.late_at = self.late_at.filter(|at| now - *at < RECOVERY_TIME),
            None => {}
        }
        self.awaited = Some(AwaitedIndex {
            index: leader_applied,
            reported_at: now,
            progress: (applied, now),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Observes a leader that applies one entry per millisecond, four times a second for 30 s. `applied` gives the
    /// replica's index at a time. Returns the times at which the verdict changed, in milliseconds.
    fn switches(applied: impl Fn(u64) -> u64) -> Vec<u64> {
        let (mut detector, start) = (StallDetector::default(), Instant::now());
        let mut switches = Vec::new();
        for ms in (0..30_000).step_by(250) {
            let was_stalled = detector.is_stalled();
            detector.observe(ms, applied(ms), start + Duration::from_millis(ms));
            if detector.is_stalled() != was_stalled {
                switches.push(ms);
            }
        }
        switches
    }

    #[test]
    fn replica_that_makes_progress_stalls_only_far_behind() {
        assert_eq!(switches(|ms| ms.saturating_sub(3_000).max(ms / 2)), [0_u64; 0]);
        // The index that the leader reports at 2.5 s is the first to take more than 5 s.
        assert_eq!(switches(|ms| ms / 10), [7_500]);
    }

    #[test]
    fn hung_replica_stalls_after_a_second_and_recovers_once_it_keeps_up() {
        let hung = |ms: u64| if ms < 10_000 { ms.min(2_000) } else { ms };
        assert_eq!(switches(hung), [3_250, 14_750]);
        let still_slow = |ms: u64| if ms < 10_000 { ms.min(2_000) } else { ms - 2_000 };
        assert_eq!(switches(still_slow), [3_250]);
    }

    #[test]
    fn time_without_a_leader_neither_stalls_nor_recovers_a_replica() {
        let (mut detector, start) = (StallDetector::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        detector.observe(8, 7, at(0));
        detector.interrupt();
        detector.observe(9, 7, at(10));
        assert!(!detector.is_stalled());
        detector.observe(9, 7, at(11));
        assert!(detector.is_stalled());
        detector.interrupt();
        detector.observe(10, 7, at(30));
        assert!(detector.is_stalled());
    }
}
