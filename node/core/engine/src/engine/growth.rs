//! Adds shards to a running cluster.
//!
//! ```text
//!   AddShards ──► every node opens the shards ──► a founder starts each election ──► ActivateShards
//! ```
//!
//! Each node compares the metadata with its own replicas, so a node that was down or joins later catches up by itself.
//!
//! `AddShards` records the new shards and their initial voters. Any of those voters may write the same first entry, so
//! no node is essential. `ActivateShards` opens the shards to tenants once each has a leader.

use std::collections::BTreeMap;
use std::time::Duration;

use cluster::state_machine::ShardId;
use cluster::transport::{NodeId, PeerAddress};
use futures::future::BoxFuture;
use runtime::error::EngineError;

use super::Engine;
use crate::metadata::{METADATA_SHARD, MetadataCommand, PendingShards};

const RETRY_INTERVAL: Duration = Duration::from_millis(250);
/// The attempts during which a shard is left to one founder. This avoids split votes and spreads the leaders.
const HEAD_START: u32 = 8;
/// One in this many failed attempts is logged.
const LOG_EVERY: u32 = 10;

type Failure = Box<dyn std::error::Error + Send + Sync>;

/// Creates the shards that the metadata lists, until the future is dropped.
pub fn run(engine: Engine) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let mut changes = engine.metadata_changes();
        loop {
            changes.mark_unchanged();
            for attempt in 1_u32.. {
                match engine.grow(attempt).await {
                    Ok(true) => break,
                    Err(error) if attempt.is_multiple_of(LOG_EVERY) => {
                        tracing::warn!(%error, "failed to add shards; will retry");
                    }
                    _ => {}
                }
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            // The engine owns the sender.
            let _ = changes.changed().await;
        }
    })
}

impl Engine {
    /// Returns the highest shard that may hold tenants, or 0 if the cluster is not initialized.
    pub fn active_shards(&self) -> u32 {
        let opened = self.shards().all_shards().last().map_or(0, |shard| shard.0);
        self.metadata().growth.active_or(opened)
    }

    /// Starts to raise the number of tenant shards to `count`. Does nothing if there are that many, or if other shards
    /// are still being created. The metadata's `growth` shows the outcome.
    ///
    /// # Errors
    /// Returns an error if the metadata shard is unavailable or its voters are changing.
    pub async fn add_shards(&self, count: u32) -> Result<(), EngineError> {
        self.barrier(METADATA_SHARD).await?;
        let founders = self.shards().founders().ok_or(EngineError::NoLeader)?;
        let pending = PendingShards {
            last: count,
            founders: founders.iter().map(|(node, at)| (node.0, at.to_string())).collect(),
            lineage: self.lineage(),
        };
        let existing = self.active_shards();
        self.update_metadata(MetadataCommand::AddShards { existing, pending })
            .await
    }

    /// Returns whether this node is the leader of the metadata shard.
    pub fn leads_metadata(&self) -> bool {
        let leadership = self.shards().leadership(METADATA_SHARD);
        leadership.is_some_and(|leadership| leadership.borrow().ready)
    }

    fn lineage(&self) -> (u128, u64) {
        let cluster = self.shards().cluster_id().map_or(0, |cluster| cluster.0);
        (cluster, self.shards().site_status().map_or(0, |site| site.epoch))
    }

    /// Takes this node's next steps, and returns whether none are left.
    async fn grow(&self, attempt: u32) -> Result<bool, Failure> {
        let (shards, growth) = (self.shards(), self.metadata().growth.clone());
        runtime::metrics::shards_pending(growth.last() - growth.active);
        shards.open_shards(ShardId(growth.last())).await?;
        let Some(pending) = &growth.pending else {
            return Ok(true);
        };
        // A node that is replaying its log sees requests that completed long ago.
        self.barrier(METADATA_SHARD).await?;
        if self.metadata().growth != growth {
            return Ok(false);
        }
        if pending.lineage != self.lineage() {
            if self.leads_metadata() {
                self.add_shards(pending.last).await?;
            }
            return Ok(false);
        }
        cluster::fail_point!("growth::opened");
        let mut founders = BTreeMap::new();
        for (node, address) in &pending.founders {
            founders.insert(NodeId(*node), address.parse::<PeerAddress>()?);
        }
        for shard in growth.active + 1..=pending.last {
            let first = founders.keys().cycle().nth(shard as usize).copied();
            if first == Some(shards.node()) || attempt > HEAD_START {
                shards.found_shard(ShardId(shard), &founders).await;
            }
        }
        if !self.leads_metadata() {
            return Ok(false);
        }
        let led = shards.voters().await;
        for shard in (growth.active + 1..=pending.last).map(ShardId) {
            if !led.contains_key(&shard) {
                return Err(format!("shard {shard} has no leader yet").into());
            }
            shards.complete_shard(shard).await?;
        }
        cluster::fail_point!("growth::founded");
        self.update_metadata(MetadataCommand::ActivateShards { last: pending.last })
            .await?;
        tracing::info!(shards = pending.last, "the new shards accept tenants");
        Ok(false)
    }
}
