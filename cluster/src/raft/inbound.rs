//! Handles incoming Raft requests for one shard.
//!
//! AppendEntries requests are passed to the Raft core as they arrive, and so in the leader's order. The core sends each
//! response itself, without another task.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, StreamAppendResult, TransferLeaderRequest, VoteRequest};
use tokio::sync::watch;
use tokio::time::Instant;

use super::abstention::Abstention;
use super::frames::{kind, pack, unpack};
use super::network::transfer::Receiver;
use super::{Raft, TypeConfig};
use crate::state_machine::ShardId;
use crate::task::{TaskTracker, run_inline};
use crate::transport::{NodeId, Reply};

type Append = AppendEntriesRequest<TypeConfig>;

/// The handler of incoming Raft requests for one shard.
pub(crate) struct Inbound {
    shard: ShardId,
    raft: Raft,
    pub(crate) snapshots: Arc<Receiver>,
    pub(crate) abstention: Abstention,
    heartbeat_accepted: Arc<AtomicBool>,
    /// When this replica last denied a pre-vote, unless that has been reported.
    denied_at: watch::Sender<Option<Instant>>,
    tasks: TaskTracker,
}

impl Inbound {
    pub(crate) fn new(
        shard: ShardId,
        raft: Raft,
        snapshots: Receiver,
        abstention: Abstention,
        tasks: TaskTracker,
    ) -> Self {
        Self {
            shard,
            raft,
            snapshots: Arc::new(snapshots),
            abstention,
            heartbeat_accepted: Arc::default(),
            denied_at: watch::Sender::default(),
            tasks,
        }
    }

    /// Dispatches an incoming Raft request to its handler without blocking. If the request is discarded, for example
    /// because it is malformed, the sender's call fails.
    pub(crate) fn take(&self, from: NodeId, frame: u16, body: Bytes, reply: Reply) {
        if self.abstention.is_silent() {
            return;
        }
        match frame {
            kind::APPEND => {
                // Only release 1.0 needs the stream's number.
                if let Some((_, (_, request))) = unpack::<(u64, Append)>(&body) {
                    self.append(request, Some(reply), None);
                }
            }
            kind::HEARTBEAT => {
                if let Some((_, request)) = unpack(&body) {
                    self.append(request, Some(reply), Some(self.heartbeat_accepted.clone()));
                }
            }
            kind::VOTE | kind::PRE_VOTE => self.vote(frame == kind::PRE_VOTE, &body, reply),
            kind::TRANSFER_LEADER => self.transfer_leader(&body, reply),
            kind::SNAPSHOT => {
                let (raft, receiver) = (self.raft.clone(), self.snapshots.clone());
                self.tasks.spawn(async move {
                    if let Some(answer) = receiver.take(Some(raft), from, body).await {
                        reply.send(answer);
                    }
                });
            }
            _ => tracing::warn!(frame, shard = %self.shard, "dropping a Raft frame of an unknown kind"),
        }
    }

    /// Handles a [`kind::COMMIT`] frame.
    pub(crate) fn take_commit(&self, body: &[u8]) {
        if !self.abstention.is_silent()
            && let Some((_, request)) = unpack(body)
        {
            self.append(request, None, None);
        }
    }

    /// Returns whether this replica has accepted a heartbeat from a leader since the previous call, and clears the
    /// flag. An accepted heartbeat restarts the election timeout.
    pub(crate) fn take_heartbeat_accepted(&self) -> bool {
        self.heartbeat_accepted.swap(false, Ordering::Relaxed)
    }

    /// Waits until this replica denies a pre-vote, or has done so `within` the given time. Each denial ends one wait.
    pub(crate) async fn denied_pre_vote(&self, within: Duration) {
        let is_recent = |at: &Option<Instant>| at.is_some_and(|at| at.elapsed() < within);
        let _ = self.denied_at.subscribe().wait_for(is_recent).await;
        self.denied_at.send_replace(None);
    }

    /// Queues a request for the Raft core. `accepted` is set if it succeeds.
    fn append(&self, request: Append, reply: Option<Reply>, accepted: Option<Arc<AtomicBool>>) {
        let (shard, raft) = (self.shard, self.raft.clone());
        run_inline(async move {
            let prev = request.prev_log_id;
            let last = request.entries.last().map(|entry| entry.log_id).or(prev);
            if let (Ok(response), Some(reply)) = (raft.append_entries(request).await, reply) {
                if let Some(accepted) = accepted {
                    accepted.fetch_or(response.is_success(), Ordering::Relaxed);
                }
                let result: StreamAppendResult<TypeConfig> = response.into_stream_result(prev, last);
                reply.send(pack(shard, &result));
            }
        });
    }

    fn vote(&self, pre_vote: bool, body: &[u8], reply: Reply) {
        let Some((shard, request)) = unpack::<VoteRequest<TypeConfig>>(body) else {
            return;
        };
        if !self.abstention.is_covered_by(request.last_log_id) {
            return;
        }
        let (raft, denied_at) = (self.raft.clone(), self.denied_at.clone());
        run_inline(async move {
            let response = if pre_vote {
                raft.pre_vote(request).await
            } else {
                raft.vote(request).await
            };
            if let Ok(response) = response {
                if pre_vote && !response.vote_granted {
                    denied_at.send_replace(Some(Instant::now()));
                }
                reply.send(pack(shard, &response));
            }
        });
    }

    fn transfer_leader(&self, body: &[u8], reply: Reply) {
        let Some((shard, request)) = unpack::<TransferLeaderRequest<TypeConfig>>(body) else {
            return;
        };
        // The target of a transfer starts an election at once, and votes for itself.
        if self.abstention.loss().is_some() && *request.to_node_id() == *self.raft.node_id() {
            return;
        }
        let raft = self.raft.clone();
        self.tasks.spawn(async move {
            if let Ok(response) = raft.handle_transfer_leader(request).await {
                reply.send(pack(shard, &response));
            }
        });
    }
}
