//! Determines whether each shard is available. The status API, metrics and log messages all report this result.
//!
//! Knowing a leader is not enough, because it may be dead or cut off from the quorum without its followers noticing.
//! Each replica therefore performs a periodic read, as a client would.
//!
//! The same read finds **stalled** replicas. A replica is stalled if the read fails, it has applied nothing meanwhile or
//! its log does not flush, and another voter is ahead of it. The voters are asked directly, because a replica with a hung
//! disk may not know the leader. A replica that merely lags is not stalled, and neither is one that no other could replace.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{Either, join_all, select};

use super::Shards;
use crate::error::ReadError;
use crate::shard::Replica;
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// The minimum interval between availability checks. The interval grows with the number of shards.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const CHECK_INTERVAL_PER_SHARD: Duration = Duration::from_millis(10);
/// The interval between availability checks while a shard is unavailable.
const RECHECK_DELAY: Duration = Duration::from_millis(500);
/// The timeout for the read that tests a shard's availability. It is longer than an election takes.
const RPC_TIMEOUT: Duration = Duration::from_secs(3);
/// How long that read may take before the other voters are asked for their progress, and how long they have to answer.
/// The rest of [`RPC_TIMEOUT`] lets a healthy replica follow a leader that has only just been elected.
const PROBE_DELAY: Duration = Duration::from_secs(1);

/// Periodically checks the availability of the local shards and logs each change.
pub(super) async fn watch(shards: Shards) {
    let mut known = BTreeSet::new();
    loop {
        let unavailable = shards.unavailable_shards().await;
        // A node that is fenced or being promoted has no open replica that could fail the check.
        if unavailable != known && shards.is_serving() {
            log_change(&shards, &unavailable);
            known = unavailable;
        }
        let pause = match known.is_empty() {
            true => CHECK_INTERVAL.max(CHECK_INTERVAL_PER_SHARD * shards.local_shards().len() as u32),
            false => RECHECK_DELAY,
        };
        crate::ticks::sleep_to_tick(pause).await;
    }
}

impl Shards {
    /// Returns whether this node's replica of `shard` has stopped following the log, while other voters continue.
    ///
    /// A stall is noticed three to five seconds after the replica has fallen behind. It ends once the replica has applied
    /// what those voters had.
    pub fn is_stalled(&self, shard: ShardId) -> bool {
        self.inner.replica(shard).is_some_and(|replica| replica.is_stalled())
    }

    /// Returns whether any replica on this node [is stalled](Self::is_stalled).
    pub fn has_stalled_replica(&self) -> bool {
        self.inner.replicas().iter().any(|replica| replica.is_stalled())
    }

    /// Probes each local shard with a linearizable read and returns those for which it fails.
    async fn unavailable_shards(&self) -> BTreeSet<ShardId> {
        let members = self.inner.replicas().into_iter().filter(|replica| replica.is_member());
        let checks = members.map(|replica| async move {
            let is_served = self.check_replica(&replica).await;
            (!is_served).then_some(replica.shard)
        });
        join_all(checks).await.into_iter().flatten().collect()
    }

    /// Records whether a read of `replica` succeeds and whether it has stalled. Returns the former.
    async fn check_replica(&self, replica: &Replica) -> bool {
        let shard = replica.shard;
        let applied_before = replica.mark.borrow().index;
        let read = pin!(self.read_barrier(shard, RPC_TIMEOUT));
        let probe = pin!(async {
            tokio::time::sleep(PROBE_DELAY).await;
            let peers = self.probe_voters(shard, PROBE_DELAY).await.peers;
            peers.into_values().max().unwrap_or(0)
        });
        let has_passed = |read: Result<u64, ReadError>| matches!(read, Ok(_) | Err(ReadError::Incomplete(_)));
        let (is_served, applied_elsewhere) = match select(read, probe).await {
            Either::Left((result, _)) => (has_passed(result), 0),
            Either::Right((index, read)) => (has_passed(read.await), index),
        };
        replica.is_served.store(is_served, Ordering::Relaxed);
        let applied = replica.mark.borrow().index;
        let is_disk_hung = || replica.flush_times.typical().is_some_and(|took| took >= RPC_TIMEOUT);
        if is_served {
            replica.stalled_below.store(0, Ordering::Relaxed);
        } else if applied < applied_elsewhere && (applied == applied_before || is_disk_hung()) {
            let previous = replica.stalled_below.swap(applied_elsewhere, Ordering::Relaxed);
            if previous <= applied {
                tracing::warn!(%shard, applied, applied_elsewhere, "the local replica has stalled");
            }
        }
        is_served
    }
}

fn listed<T: ToString>(all: impl IntoIterator<Item = T>) -> String {
    let all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
    all.join(", ")
}

fn log_change(shards: &Shards, unavailable: &BTreeSet<ShardId>) {
    if unavailable.is_empty() {
        return tracing::info!("all shards are available again");
    }
    // Only this node's replica of a stalled shard is known to be at fault, and it has logged that.
    let unavailable = Vec::from_iter(unavailable.iter().filter(|shard| !shards.is_stalled(**shard)));
    if unavailable.is_empty() {
        return;
    }
    let answering: BTreeMap<NodeId, _> = shards.inner.versions.reported_versions();
    let nodes = shards.status().nodes;
    let silent = listed(nodes.into_keys().filter(|node| !answering.contains_key(node)));
    tracing::error!(
        shards = listed(unavailable),
        silent_nodes = silent,
        "shards are unavailable because they have no quorum; requests fail until enough nodes return with their data, \
         and `kaiwa cluster status` names any that have lost it"
    );
}
