//! The steps that add a shard to a running cluster. Each is idempotent.
//!
//! The application first commits the shard's *founders*, its initial voters, to shard 0. Every founder may then write
//! the same first log entry at any time, and Raft elects one leader among them.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::Instant;

use super::Shards;
use crate::error::{MembershipError, StartError};
use crate::raft::frames::ChangeFrame;
use crate::raft::members_at;
use crate::state_machine::ShardId;
use crate::transport::{NodeId, PeerAddress};

const METADATA: ShardId = ShardId(0);
const STEP_TIMEOUT: Duration = Duration::from_secs(5);

impl Shards {
    /// Returns the founders for a new shard, which are the voters of shard 0. Returns `None` while those are changing,
    /// or if this node has no open replica of shard 0.
    pub fn founders(&self) -> Option<BTreeMap<NodeId, PeerAddress>> {
        let replica = self.inner.replica(METADATA)?;
        let [voters] = <[_; 1]>::try_from(replica.voter_sets()).ok()?;
        let mut members = replica.members();
        members.retain(|node, _| voters.contains(node));
        Some(members)
    }

    /// Opens an empty replica of each shard up to `last` that this node does not know yet.
    ///
    /// # Errors
    ///
    /// Returns an error if a replica cannot be opened or the node's identity cannot be saved.
    pub fn open_shards(&self, last: ShardId) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async move {
            let Some(known) = self.inner.identity.get() else {
                return Ok(());
            };
            for shard in (1..=last.0).map(ShardId).filter(|shard| !known.shards.contains(shard)) {
                // The identity is saved last, so that a replica that cannot open does not keep the node from starting.
                self.inner.prepare_new_shard(shard)?;
                self.inner.open_or_close(shard).await?;
                self.inner.identity.change(|known| known.shards.insert(shard))?;
                tracing::info!(%shard, "opened a replica of a new shard");
            }
            Ok(())
        })
    }

    /// Starts the first election of `shard`, unless it has begun, this node is no founder, or a quorum of the founders
    /// has yet to open the shard. All calls for a shard, on all nodes, must pass the same `founders`.
    pub fn found_shard<'a>(&'a self, shard: ShardId, founders: &'a BTreeMap<NodeId, PeerAddress>) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let Some(replica) = self.inner.replica(shard) else {
                return;
            };
            if !founders.contains_key(&self.inner.node) || !replica.members().is_empty() || replica.abstains() {
                return;
            }
            let mut hosts = self.inner.all_hosted().await;
            hosts.retain(|node, hosted| founders.contains_key(node) && hosted.shards.contains(&shard));
            if hosts.len() > founders.len() / 2
                && let Err(error) = replica.raft.initialize(members_at(founders)).await
            {
                tracing::debug!(%shard, %error, "another founder initialized the shard first");
            }
        })
    }

    /// Gives a new shard the learners and the log version of shard 0. Success proves that the shard has a quorum.
    ///
    /// # Errors
    ///
    /// Returns an error if the shard has no leader, or a member does not confirm that it supports the log version.
    pub fn complete_shard(&self, shard: ShardId) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            let unavailable = || MembershipError::NoLeader(METADATA);
            let voters = self.founders().ok_or_else(unavailable)?;
            let members = self.inner.replica(METADATA).ok_or_else(unavailable)?.members();
            let mut steps = vec![ChangeFrame::Switch(self.version(METADATA))];
            for (node, address) in members {
                if !voters.contains_key(&node) {
                    steps.push(ChangeFrame::AddLearner(node, address));
                }
            }
            for step in steps {
                self.inner.change_by(shard, step, Instant::now() + STEP_TIMEOUT).await?;
            }
            Ok(())
        })
    }
}
