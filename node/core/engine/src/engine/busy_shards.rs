//! Finds the shards that new tenants should avoid.
//!
//! A new tenant has no load yet. Always choosing the least loaded shard would therefore put a whole batch of tenants on
//! it, so load only rules shards out, and the tenant count decides among the rest.

use std::collections::{BTreeMap, BTreeSet};

use cluster::state_machine::ShardId;

use crate::metadata::METADATA_SHARD;

/// The commands per second below which a shard is never busy.
const BUSY_MIN: u64 = 10;

/// Returns the tenant shards whose load, in commands per second, is more than 25% above their mean.
pub(super) fn select(mut loads: BTreeMap<ShardId, u64>) -> BTreeSet<u32> {
    loads.remove(&METADATA_SHARD);
    let (count, total) = (loads.len() as u64, loads.values().sum::<u64>());
    loads.retain(|_, load| *load >= BUSY_MIN && *load * count * 4 > total * 5);
    loads.into_keys().map(|shard| shard.0).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_shards_well_above_the_mean_are_busy() {
        let busy = |loads: [u64; 4]| select((0..).map(ShardId).zip(loads).collect());
        assert!(busy([0, 9, 0, 0]).is_empty());
        assert!(busy([0, 110, 100, 90]).is_empty());
        assert_eq!(busy([9_000, 50, 0, 50]), BTreeSet::from([1, 3]));
    }
}
