//! Asking a shard's leader, wherever it is: one hop, with the deadline in the frame; and asking any one node.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::time::Instant;

use super::{Inner, RETRY};
use crate::known_bugs::put_in;
use crate::limits::COMMAND_MAX_BYTES;
use crate::raft::frames::{ChangeFrame, ChangeResponse, ProposeFrame, ProposeResponse, kind, pack, unpack};
use crate::state_machine::ShardId;
use crate::transport::{CallError, NodeId, Purpose};

/// A leader that hands over answers what it was asked before, and does so quickly.
const SUCCEEDED_GRACE: Duration = Duration::from_millis(200);

/// What became of a command whose call failed.
pub(super) fn not_answered(error: &CallError) -> ProposeResponse {
    match error {
        CallError::OutcomeUnknown(..) if put_in("cluster::forward_repeated") => ProposeResponse::NotLeader(None),
        CallError::OutcomeUnknown(..) => ProposeResponse::Unknown,
        CallError::Busy(_) => ProposeResponse::Overloaded { retry_after_ms: 100 },
        CallError::Refused(_) | CallError::Unreachable(..) | CallError::Incompatible(..) => {
            ProposeResponse::NotLeader(None)
        }
    }
}

impl Inner {
    /// The node to ask for `shard`'s leader: the leader if it is known here, else any other node in turn.
    pub(super) fn ask(&self, shard: ShardId, hint: Option<NodeId>, attempt: usize) -> Option<NodeId> {
        match self.replica(shard).filter(|replica| replica.is_member()) {
            Some(replica) => replica.leader().or(hint),
            None => hint.or_else(|| {
                // Not twice in a row: it may be gone, and what is known here is half a second old.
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

    /// Asks one node; `None` when no answer came. Most questions are all in their kind (`&()`).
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

    /// Until the shard's leader changes, or a moment has passed.
    pub(super) async fn wait_for_leader(&self, shard: ShardId, deadline: Instant) {
        let until = deadline.min(Instant::now() + RETRY);
        match self.replica(shard) {
            Some(replica) => {
                let mut leadership = replica.leadership.subscribe();
                let _ = tokio::time::timeout_at(until, leadership.changed()).await;
            }
            None => tokio::time::sleep_until(until).await,
        }
    }

    pub(super) async fn propose_once(
        self: &Arc<Self>,
        to: NodeId,
        shard: ShardId,
        frame: ProposeFrame,
        deadline: Instant,
    ) -> ProposeResponse {
        if to == self.node {
            return match self.replica(shard) {
                Some(replica) => replica.propose(frame.group, frame.lane, frame.command, deadline).await,
                None => ProposeResponse::NotLeader(None),
            };
        }
        // One that is too large for a frame must not take others with it.
        if frame.command.len() > COMMAND_MAX_BYTES {
            return ProposeResponse::TooLarge;
        }
        self.propose_in_bundle(to, shard, frame, deadline).await
    }

    /// Calls the node that leads `shard` as far as is known here; the outcome is unknown when another has succeeded it
    /// meanwhile. A process that stands still keeps its links, and everybody who asked it before would wait for their
    /// deadline.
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
            () = self.succeeded(shard, to) => Err(CallError::OutcomeUnknown(to, "another leads by now".into())),
        }
    }

    /// Until `leader` has been succeeded for so long that it would have answered, were it alive.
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
