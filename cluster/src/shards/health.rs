//! Whether each shard is available. The status API, the metrics and the log all take it from here.
//!
//! A known leader may be dead or cut off from the quorum without its followers being notified. Each replica therefore performs a periodic
//! read, as a client would.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::join_all;

use super::Shards;
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// Between two looks; longer with many shards.
const LOOK_EVERY: Duration = Duration::from_secs(2);
const LOOK_EVERY_PER_SHARD: Duration = Duration::from_millis(10);
/// The same while something stands still.
const LOOK_AGAIN: Duration = Duration::from_millis(500);
/// An election takes less.
const ANSWER: Duration = Duration::from_secs(3);

/// Looks until it is dropped; says once what changes.
pub(super) async fn watch(shards: Shards) {
    let mut known = BTreeSet::new();
    loop {
        let standing = shards.look().await;
        if standing != known {
            tell(&shards, &standing);
            known = standing;
        }
        let pause = match known.is_empty() {
            true => LOOK_EVERY.max(LOOK_EVERY_PER_SHARD * shards.local_shards().len() as u32),
            false => LOOK_AGAIN,
        };
        tokio::time::sleep(pause).await;
    }
}

impl Shards {
    /// Shards that nobody serves at the moment.
    async fn look(&self) -> BTreeSet<ShardId> {
        let members = self.inner.replicas().into_iter().filter(|replica| replica.is_member());
        let looked = members.map(|replica| async move {
            let served = self.read_barrier(replica.shard, ANSWER).await.is_ok();
            replica.is_served.store(served, Ordering::Relaxed);
            (!served).then_some(replica.shard)
        });
        join_all(looked).await.into_iter().flatten().collect()
    }
}

fn listed<T: ToString>(all: impl IntoIterator<Item = T>) -> String {
    let all: Vec<String> = all.into_iter().map(|one| one.to_string()).collect();
    all.join(", ")
}

fn tell(shards: &Shards, standing: &BTreeSet<ShardId>) {
    if standing.is_empty() {
        return tracing::info!("all shards are served again");
    }
    let answering: BTreeMap<NodeId, _> = shards.inner.versions.told();
    let nodes = shards.status().nodes;
    let silent = listed(nodes.into_keys().filter(|node| !answering.contains_key(node)));
    tracing::error!(
        shards = listed(standing),
        silent_nodes = silent,
        "shards stand still: too few of their members answer. Nothing is lost, and nothing is taken there until they are back"
    );
}
