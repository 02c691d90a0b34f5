//! Forwards requests to a shard's leader in a single hop, and sends queries to individual peers.

use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::sync::watch;
use tokio::time::Instant;

use super::{Inner, RETRY};
use crate::known_bugs::is_injected;
use crate::proposer::{Answer, Respond};
use crate::raft::frames::{ChangeFrame, ChangeResponse, ProposeFrame, ProposeResponse, kind, pack, unpack};
use crate::state_machine::ShardId;
use crate::status::Leadership;
use crate::transport::{CallError, NodeId, Purpose};

/// How long to keep waiting for a former leader's responses to forwarded requests after a new leader is known.
const SUCCEEDED_GRACE: Duration = Duration::from_millis(200);

/// Returns the outcome to report for a command when the RPC that forwarded it to the leader failed with `error`.
pub(super) fn not_answered(error: &CallError) -> ProposeResponse {
    match error {
        CallError::OutcomeUnknown(..) if is_injected("cluster::forward_repeated") => ProposeResponse::NotLeader(None),
        CallError::OutcomeUnknown(..) => ProposeResponse::Unknown,
        CallError::Busy(_) => ProposeResponse::Overloaded { retry_after_ms: 100 },
        CallError::Refused(_) | CallError::Unreachable(..) | CallError::Incompatible(..) => {
            ProposeResponse::NotLeader(None)
        }
    }
}

/// The pause between two attempts to reach a shard's leader.
pub(super) struct LeaderWatch(Option<watch::Receiver<Leadership>>);

impl LeaderWatch {
    /// Waits until the shard's leadership changes, the retry delay elapses or `deadline` passes.
    pub(super) async fn changed(self, deadline: Instant) {
        let until = deadline.min(Instant::now() + RETRY);
        match self.0 {
            Some(mut leadership) => _ = tokio::time::timeout_at(until, leadership.changed()).await,
            None => tokio::time::sleep_until(until).await,
        }
    }
}

impl Inner {
    /// Chooses the node that should receive a request for `shard`.
    ///
    /// This is normally the known leader, or else `hint`. If this node is not a member of the shard and has no hint, it
    /// also tries a different node on each `attempt`.
    pub(super) fn ask(&self, shard: ShardId, hint: Option<NodeId>, attempt: usize) -> Option<NodeId> {
        match self.replica(shard).filter(|replica| replica.is_member()) {
            Some(replica) => replica.leader().or(hint),
            None => hint.or_else(|| {
                // Try the cached leader only on every other attempt. It may be down, and the cache can be half a second
                // old.
                let known = self.leaderships.lock().get(&shard).and_then(|now| now.borrow().leader);
                if let Some(leader) = known.filter(|_| attempt.is_multiple_of(2)) {
                    return Some(leader);
                }
                let nodes = self.identity.get()?.nodes;
                let others: Vec<_> = nodes.into_keys().filter(|&node| node != self.node).collect();
                others.get(attempt % others.len().max(1)).copied()
            }),
        }
    }

    /// Sends a query to one peer and returns its response, or `None` if there is no valid response in time. Most
    /// queries have no payload (`&()`).
    pub(super) async fn ask_peer<T: DeserializeOwned>(
        &self,
        peer: NodeId,
        shard: ShardId,
        kind: u16,
        question: &impl Serialize,
        within: Duration,
    ) -> Option<T> {
        let question = pack(shard, question);
        let answer = self.transport.call(peer, Purpose::Raft, kind, question, within).await;
        Some(unpack::<T>(&answer.ok()?)?.1)
    }

    /// Starts watching the shard's leadership. Call it before an attempt, so that a change during it is not missed.
    pub(super) fn watch_leader(&self, shard: ShardId) -> LeaderWatch {
        LeaderWatch(self.replica(shard).map(|replica| replica.leadership.subscribe()))
    }

    /// Proposes a bundle of commands if this node leads the shard.
    pub(super) fn offer(&self, shard: ShardId, frames: Vec<ProposeFrame>, respond: Respond) {
        match self.replica(shard) {
            Some(replica) => replica.offer(Answer::of_bundle(frames.len(), respond).zip(frames)),
            None => respond(vec![ProposeResponse::NotLeader(None); frames.len()]),
        }
    }

    /// Sends a request to `to`, the presumed leader of `shard`. If another node becomes leader first, the call ends
    /// early with an unknown outcome.
    ///
    /// A paused process keeps its connections open, so callers would otherwise wait for their full timeout.
    pub(super) async fn call_leader(
        &self,
        to: NodeId,
        shard: ShardId,
        kind: u16,
        body: Bytes,
        left: Duration,
    ) -> Result<Bytes, CallError> {
        tokio::select! {
            biased;
            answer = self.transport.call(to, Purpose::Commands, kind, body, left) => answer,
            () = self.succeeded(shard, to) => Err(CallError::OutcomeUnknown(to, "another node became the leader".into())),
        }
    }

    /// Waits until another node has replaced `leader` and the grace period for outstanding responses has elapsed.
    async fn succeeded(&self, shard: ShardId, leader: NodeId) {
        let Some(replica) = self.replica(shard) else {
            return std::future::pending().await;
        };
        let mut leadership = replica.leadership.subscribe();
        let other = leadership.wait_for(|now| now.leader.is_some_and(|now| now != leader));
        if other.await.is_err() {
            return std::future::pending().await;
        }
        tokio::time::sleep(SUCCEEDED_GRACE).await;
    }

    pub(super) async fn change_once(
        &self,
        to: NodeId,
        shard: ShardId,
        step: ChangeFrame,
        deadline: Instant,
    ) -> ChangeResponse {
        if to == self.node {
            return self.change_here(shard, step).await;
        }
        let left = deadline.duration_since(Instant::now()).min(Duration::from_secs(15));
        match self
            .transport
            .call(to, Purpose::Commands, kind::CHANGE, pack(shard, &step), left)
            .await
        {
            Ok(body) => unpack(&body).map_or(ChangeResponse::NotLeader(None), |(_, answer)| answer),
            Err(error) => ChangeResponse::Failed(error.to_string()),
        }
    }
}
