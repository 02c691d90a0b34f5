//! Background tasks that keep the shards of a node healthy and balanced.

pub(super) mod address_change;
pub(super) mod compaction;
pub(super) mod consistency_check;
pub(super) mod disk_space;
pub(super) mod failure_detector;
pub(super) mod heartbeats;
pub(super) mod placement;
pub(super) mod quarantine;
pub(super) mod rebalance;
pub(super) mod repair;
pub(super) mod replica_recovery;
pub(super) mod resync;
pub(super) mod scrub;
pub(super) mod slow_disk;
