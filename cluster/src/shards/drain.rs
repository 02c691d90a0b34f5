//! The steps of a gradual drain. The application decides on their order and pace.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use tokio::time::Instant;

use super::{LEADERSHIP_TRANSFER_TIMEOUT, Shards};
use crate::raft::frames::{FlushesResponse, kind};
use crate::shard::TransferReason;
use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// The state of a shard's voters, as returned by [`Shards::probe_voters`].
#[derive(Clone, Debug, Default)]
pub struct VoterProbe {
    /// The sets of voters that each need a majority. There are two during a membership change (joint consensus).
    pub voter_sets: Vec<BTreeSet<NodeId>>,
    /// This node's applied log index when the probe began.
    pub applied: u64,
    /// The applied log index of each other voter that responded, is not draining and has enough disk space.
    pub peers: BTreeMap<NodeId, u64>,
}

impl Shards {
    /// Returns whether this node is draining.
    pub fn is_draining(&self) -> bool {
        self.inner.leaves.load(Ordering::SeqCst)
    }

    /// Sets whether this node is draining. A draining node reports itself as unfit to lead, but still votes and can win
    /// an election.
    pub fn set_draining(&self, draining: bool) {
        self.inner.leaves.store(draining, Ordering::SeqCst);
    }

    /// Asks the other voters of `shard` for their state, and waits up to `timeout` for them. The result is empty if this
    /// node has no open replica.
    pub fn probe_voters(&self, shard: ShardId, timeout: Duration) -> BoxFuture<'_, VoterProbe> {
        Box::pin(async move {
            let Some(replica) = self.inner.replica(shard) else {
                return VoterProbe::default();
            };
            let voter_sets = replica.voter_sets();
            let applied = replica.mark.borrow().index;
            let mut others: BTreeSet<NodeId> = voter_sets.iter().flatten().copied().collect();
            others.remove(&self.inner.node);
            let probes = others.into_iter().map(|peer| async move {
                let response: FlushesResponse = self.inner.ask_peer(peer, shard, kind::FLUSHES, &(), timeout).await?;
                response.can_lead.then_some((peer, response.applied))
            });
            let peers = join_all(probes).await.into_iter().flatten().collect();
            VoterProbe {
                voter_sets,
                applied,
                peers,
            }
        })
    }

    /// Transfers this node's leadership of `shard` to the voter `to`, after waiting for side effects in progress.
    /// Returns whether this node no longer leads the shard.
    pub fn drain_leadership(&self, shard: ShardId, to: NodeId) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(replica) = self.inner.replica(shard) else {
                return true;
            };
            let _handover = replica.handover.begin().await;
            let deadline = Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT;
            replica.transfer_leadership(to, TransferReason::Drain, deadline).await
        })
    }
}
