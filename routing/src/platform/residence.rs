//! How a tenant's order of changes continues when it moves between shards.

use serde::{Deserialize, Serialize};

/// A tenant's stay on one shard.
///
/// Log indexes order a tenant's rows and archive objects, but each shard counts them separately. The tenant therefore
/// uses *positions*, which keep increasing across moves. They equal the log indexes until its first move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Residence {
    /// The epoch of the move that brought the tenant here, or 1 if it was created here.
    pub epoch: u64,
    /// The tenant's last position on its previous shard.
    pub offset: u64,
}

impl Default for Residence {
    fn default() -> Self {
        Self { epoch: 1, offset: 0 }
    }
}

impl Residence {
    /// Returns the position of one of this shard's log entries.
    pub fn position(self, index: u64) -> u64 {
        index.saturating_add(self.offset)
    }

    /// Returns the log index of a position, or 0 for a position on an earlier shard.
    pub fn index(self, position: u64) -> u64 {
        position.saturating_sub(self.offset)
    }
}
