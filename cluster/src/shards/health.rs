//! Determines whether each shard is available. The status API, metrics and log messages all report this result.
//!
//! Knowing a leader is not enough, because it may be dead or cut off from the quorum without its followers noticing.
//! Each replica therefore performs a periodic read, as a client would.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;

use super::Shards;
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// The minimum interval between availability checks. The interval grows with the number of shards.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
const CHECK_INTERVAL_PER_SHARD: Duration = Duration::from_millis(10);
/// The interval between availability checks while a shard is unavailable.
const RECHECK_DELAY: Duration = Duration::from_millis(500);
/// The timeout for the read that tests a shard's availability. It is longer than an election takes.
const RPC_TIMEOUT: Duration = Duration::from_secs(3);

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
    /// Probes each local shard with a linearizable read and returns those for which it fails.
    async fn unavailable_shards(&self) -> BTreeSet<ShardId> {
        let members = self.inner.replicas().into_iter().filter(|replica| replica.is_member());
        let checks = members.map(|replica| async move {
            let served = self.read_barrier(replica.shard, RPC_TIMEOUT).await.is_ok();
            replica.is_served.store(served, Ordering::Relaxed);
            (!served).then_some(replica.shard)
        });
        join_all(checks).await.into_iter().flatten().collect()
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
    let answering: BTreeMap<NodeId, _> = shards.inner.versions.reported_versions();
    let nodes = shards.status().nodes;
    let silent = listed(nodes.into_keys().filter(|node| !answering.contains_key(node)));
    tracing::error!(
        shards = listed(unavailable),
        silent_nodes = silent,
        "shards are unavailable because they have no quorum; committed data is safe, but requests fail until enough nodes return"
    );
}
