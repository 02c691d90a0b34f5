//! Decides whether a shard's durable updates come from this node's replica or from the shard's leader.
//!
//! ```text
//!   Undecided ──► CatchingUp ──read barrier──► Local
//!                   ▲    │                       │
//!                   │    └───────► Pushed ◄──────┘
//!                   └────────────────┘
//! ```
//!
//! The two sources never overlap, and the sockets read again after each switch. The read barrier ensures that the replica
//! has everything that the leader has sent, so no socket gets an older state than it has had. Such a state could
//! wrongly end a subscription. While no leader is known, the source stays as it is.
//!
//! A replica that has been cut off for longer than [`LAG_MAX`] needs a new barrier. The entries that it has missed may
//! contain text that has been redacted or erased since.
//!
//! The leader never stands in for a replica that is behind, because the node checks access against that replica.

use std::time::Duration;

use cluster::state_machine::ShardId;
use runtime::metrics;

/// How long the leader may be silent before the replica needs a new barrier. It is long because every switch makes all
/// sockets read again, which adds to an overload.
pub(super) const LAG_MAX: Duration = Duration::from_secs(5);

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
}

impl Source {
    /// Returns whether the leader sends the durable updates.
    pub(super) fn is_pushed(self) -> bool {
        self == Self::Pushed
    }

    /// Returns the source that must follow this one. Only a read barrier leads to [`Self::Local`].
    pub(super) fn next(self, has_replica: bool) -> Self {
        match self {
            _ if !has_replica => Self::Pushed,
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
    }

    fn label(self) -> &'static str {
        match self {
            Self::Undecided | Self::CatchingUp => "switching",
            Self::Local => "local",
            Self::Pushed => "leader",
        }
    }
}
