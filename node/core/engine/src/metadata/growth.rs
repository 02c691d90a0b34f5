//! The replicated record of shards that were added after the cluster's initialization.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The maximum number of tenant shards in a cluster.
pub const SHARDS_MAX: u32 = 1_024;

/// The number of tenant shards, once it has been raised.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Growth {
    /// The highest shard that may hold tenants, or 0 if no shard was ever added.
    pub active: u32,
    /// The shards above `active` that are being created.
    pub pending: Option<PendingShards>,
}

/// Shards that are being created. They hold no tenants.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingShards {
    /// The highest new shard.
    pub last: u32,
    /// The initial voters of each new shard, as `host:port` by node ID.
    pub founders: BTreeMap<u64, String>,
    /// The cluster ID and the number of forced promotions when the founders were chosen. After a restore, a recovery
    /// or a promotion, the founders are gone and must be chosen again.
    pub lineage: (u128, u64),
}

impl Growth {
    /// Returns the highest added shard, active or not, or 0 if there is none.
    pub fn last(&self) -> u32 {
        self.pending.as_ref().map_or(self.active, |pending| pending.last)
    }

    /// Returns the highest shard that may hold tenants, given the highest shard that a node has opened.
    pub fn active_or(&self, opened: u32) -> u32 {
        if self.active == 0 { opened } else { self.active }
    }

    /// Returns whether `shard` is still being created.
    pub fn is_pending(&self, shard: u32) -> bool {
        self.pending.is_some() && shard > self.active
    }

    /// Within a lineage, the first founders win. A second set could elect a second leader.
    pub(super) fn begin(&mut self, existing: u32, wanted: PendingShards) {
        self.active = self.active_or(existing);
        let is_free = self.pending.as_ref().is_none_or(|old| old.lineage != wanted.lineage);
        if is_free && wanted.last > self.active {
            let last = wanted.last.max(self.last());
            self.pending = Some(PendingShards { last, ..wanted });
        }
    }

    pub(super) fn activate(&mut self, last: u32) {
        if self.pending.take_if(|pending| pending.last == last).is_some() {
            self.active = last;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pending(last: u32, founder: u64, cluster: u128) -> PendingShards {
        PendingShards {
            last,
            founders: BTreeMap::from([(founder, String::new())]),
            lineage: (cluster, 0),
        }
    }

    #[test]
    fn founders_change_only_with_the_lineage_and_late_commands_do_nothing() {
        let mut growth = Growth::default();
        growth.begin(4, pending(6, 1, 7));
        growth.begin(6, pending(8, 2, 7));
        growth.activate(8);
        assert_eq!((growth.active, growth.pending.clone()), (4, Some(pending(6, 1, 7))));
        growth.begin(6, pending(5, 2, 9));
        assert_eq!(growth.pending, Some(pending(6, 2, 9)));
        growth.activate(6);
        growth.begin(4, pending(6, 3, 9));
        assert_eq!((growth.active, growth.pending), (6, None));
    }
}
