//! Implements openraft's network traits on the peer transport, for the outgoing requests of one shard.

#[cfg(test)]
pub(super) mod tests;
pub(crate) mod transfer;

use std::future::Future;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use futures::{Stream, StreamExt};
use openraft::OptionalSend;
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Timeout, Unreachable};
use openraft::network::{RPCOption, RPCTypes, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendEntriesResponse, SnapshotResponse, StreamAppendResult, TransferLeaderRequest,
    TransferLeaderResponse, VoteRequest, VoteResponse,
};
use serde::de::DeserializeOwned;
use tokio::sync::watch;

use super::followers::Followers;
use super::frames::{kind, pack, unpack};
use super::machine::{AppliedMark, SnapshotFile};
use super::missing_rows::MissingRows;
use super::{CommittedLeaderId, LogId, NodeRecord, Snapshot, TypeConfig, Vote};
use crate::environment::{Blocking, SnapshotFiles};
use crate::limits::APPENDS_IN_FLIGHT;
use crate::state_machine::ShardId;
use crate::storage::RowStore;
use crate::transport::{CallError, NodeId, Purpose, Transport};
use crate::version::ONE_WAY_COMMITS;

/// A factory for one shard's Raft clients, with the stores that snapshot transfers need.
#[derive(Clone)]
pub(crate) struct Links {
    pub(crate) shard: ShardId,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) rows: Arc<dyn RowStore>,
    pub(crate) missing_rows: MissingRows,
    pub(crate) snapshots: Arc<dyn SnapshotFiles>,
    pub(crate) blocking: Blocking,
    /// A counter that gives each stream of AppendEntries requests a higher number. Followers of release 1.0 use it to
    /// discard late requests from a stream that failed.
    pub(crate) streams: Arc<AtomicU64>,
    pub(crate) mark: watch::Receiver<AppliedMark>,
    /// The highest commit index that has been sent to a follower, which may have applied it before the leader has.
    pub(crate) announced: Arc<AtomicU64>,
    pub(crate) followers: Followers,
}

impl RaftNetworkFactory<TypeConfig> for Links {
    type Network = Peer;

    async fn new_client(&mut self, target: u64, _node: &NodeRecord) -> Peer {
        Peer {
            links: self.clone(),
            target: NodeId(target),
            heartbeat: false,
            search: Search::Starting,
        }
    }

    async fn new_heartbeat_client(&mut self, target: u64, _node: &NodeRecord) -> Peer {
        Peer {
            links: self.clone(),
            target: NodeId(target),
            heartbeat: true,
            search: Search::Over,
        }
    }
}

/// A Raft client for one peer of one shard.
pub(crate) struct Peer {
    links: Links,
    target: NodeId,
    heartbeat: bool,
    search: Search,
}

/// The progress of a new leader's search for the end of a follower's log.
///
/// openraft bisects the whole log, with a round trip per step, and commits nothing until it is done. A follower nearly
/// always has the last entry that the leader has applied. Once it has confirmed that, it also has every earlier entry
/// (the Log Matching property), so the steps below it are answered here. openraft counts those answers as contact with
/// the follower, which is harmless because no read relies on its lease.
#[derive(Clone, Copy)]
enum Search {
    Starting,
    /// The follower has confirmed that it has this committed entry.
    Confirmed(LogId),
    /// Every request goes to the follower, which may lose its log later.
    Over,
}

impl Peer {
    /// Returns the last entry of `request` if the follower is known to have it. See [`Search`].
    async fn known_match(
        &mut self,
        request: &Append,
        deadline: Duration,
    ) -> Result<Option<LogId>, RPCError<TypeConfig>> {
        let Some(last) = request.entries.last().map(|entry| entry.log_id) else {
            return Ok(None);
        };
        let AppliedMark { index, term, .. } = *self.links.mark.borrow();
        if matches!(self.search, Search::Starting) && last.index < index {
            let leader_id = CommittedLeaderId::new(term);
            let applied = LogId { leader_id, index };
            let question = Append {
                vote: request.vote,
                prev_log_id: Some(applied),
                entries: Vec::new(),
                leader_commit: None,
            };
            let body = pack(self.links.shard, &question);
            let answer: StreamAppendResult<TypeConfig> = self.unary(kind::HEARTBEAT, body, deadline).await?;
            if answer.is_ok() {
                self.search = Search::Confirmed(applied);
            }
        }
        if matches!(self.search, Search::Confirmed(known) if last <= known) {
            return Ok(Some(last));
        }
        self.search = Search::Over;
        Ok(None)
    }

    fn call(
        &self,
        purpose: Purpose,
        kind: u16,
        body: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        self.links.transport.call(self.target, purpose, kind, body, deadline)
    }

    async fn unary<T: DeserializeOwned>(
        &self,
        kind: u16,
        body: Bytes,
        deadline: Duration,
    ) -> Result<T, RPCError<TypeConfig>> {
        let answer = self.call(Purpose::Raft, kind, body, deadline).await;
        self.read(kind, deadline, answer)
    }

    fn read<T: DeserializeOwned>(
        &self,
        kind: u16,
        deadline: Duration,
        answer: Result<Bytes, CallError>,
    ) -> Result<T, RPCError<TypeConfig>> {
        decode_response(
            self.links.shard,
            &*self.links.transport,
            self.target,
            kind,
            deadline,
            answer,
        )
    }
}

fn rpc_name(kind: u16) -> (RPCTypes, &'static str) {
    match kind {
        kind::VOTE => (RPCTypes::Vote, "vote"),
        kind::PRE_VOTE => (RPCTypes::Vote, "pre_vote"),
        kind::TRANSFER_LEADER => (RPCTypes::TransferLeader, "transfer_leader"),
        kind::HEARTBEAT => (RPCTypes::AppendEntries, "heartbeat"),
        _ => (RPCTypes::AppendEntries, "append"),
    }
}

/// Returns the metric that counts failed Raft calls of the given frame kind to `peer`.
pub(crate) fn failures(shard: ShardId, peer: NodeId, kind: u16) -> metrics::Counter {
    let (_, name) = rpc_name(kind);
    metrics::counter!(
        "kaiwa_raft_rpc_failures_total",
        "shard" => shard.to_string(), "peer" => peer.to_string(), "rpc" => name
    )
}

fn decode_response<T: DeserializeOwned>(
    shard: ShardId,
    transport: &dyn Transport,
    target: NodeId,
    kind: u16,
    deadline: Duration,
    answer: Result<Bytes, CallError>,
) -> Result<T, RPCError<TypeConfig>> {
    let (action, name) = rpc_name(kind);
    if answer.is_err() {
        failures(shard, target, kind).increment(1);
    }
    match answer {
        Ok(body) => match unpack(&body) {
            Some((_, value)) => Ok(value),
            None => Err(NetworkError::from_string("cannot decode the peer's response").into()),
        },
        Err(error @ (CallError::Refused(_) | CallError::Unreachable(..) | CallError::Incompatible(..))) => {
            Err(Unreachable::from_string(error).into())
        }
        Err(CallError::OutcomeUnknown(_, reason)) => {
            tracing::debug!(%shard, %target, name, reason, "no response to a Raft request");
            let (id, target) = (transport.node().0, target.0);
            Err(Timeout {
                action,
                id,
                target,
                timeout: deadline,
            }
            .into())
        }
        Err(error @ CallError::Busy(_)) => Err(NetworkError::from_string(error).into()),
    }
}

/// Returns the timeout for an append request, which allows for a slow disk on the follower.
///
/// openraft's default of 3/4 of the heartbeat interval would stall replication on every longer fsync. A broken
/// connection still fails its appends immediately.
fn append_deadline(option: &RPCOption) -> Duration {
    option.soft_ttl() * 4
}

/// Sends the commit notices in one stream of AppendEntries requests as one-way frames.
///
/// After each commit, openraft sends an empty request with the new commit index, unless new entries carry it. The
/// follower needs it at once to deliver the entry, but its response would only repeat the previous one. openraft does
/// not miss it, because it applies each response to all requests that end at or before the same entry. If a notice is
/// lost, the next heartbeat replaces it.
struct CommitNotices {
    links: Links,
    target: NodeId,
    /// The entry at which the stream's previous request ended.
    sent: Option<LogId>,
}

impl CommitNotices {
    /// Sends `request` if it is a notice, and returns whether it was. Call it with every request of the stream.
    fn send(&mut self, request: &Append) -> bool {
        let committed = request.leader_commit.map_or(0, |id| id.index);
        self.links.announced.fetch_max(committed, Ordering::SeqCst);
        let last = request.entries.last().map(|entry| entry.log_id).or(request.prev_log_id);
        let repeats = std::mem::replace(&mut self.sent, last) == last && last.is_some() && request.entries.is_empty();
        if !repeats || self.links.mark.borrow().version < ONE_WAY_COMMITS {
            return false;
        }
        let (transport, body) = (&self.links.transport, pack(self.links.shard, request));
        // If the link is down, the request is sent as a call, whose failure openraft then sees.
        transport.send(self.target, Purpose::Raft, kind::COMMIT, body).is_ok()
    }
}

type Append = AppendEntriesRequest<TypeConfig>;
type Appended = Result<StreamAppendResult<TypeConfig>, RPCError<TypeConfig>>;

impl Peer {
    /// Sends each request without waiting for the previous responses. The responses end with the first failure.
    fn send_all(
        &self,
        input: impl Stream<Item = Append> + Send + Unpin + 'static,
        option: &RPCOption,
    ) -> BoxStream<'static, Appended> {
        let (shard, target) = (self.links.shard, self.target);
        let transport = self.links.transport.clone();
        let number = self.links.streams.fetch_add(1, Ordering::Relaxed);
        let (kind, deadline) = match self.heartbeat {
            true => (kind::HEARTBEAT, option.soft_ttl()),
            false => (kind::APPEND, append_deadline(option)),
        };
        let heartbeat = self.heartbeat;
        let mut notices = CommitNotices {
            links: self.links.clone(),
            target,
            sent: None,
        };
        // `call` queues each frame immediately, in request order, and `buffered` yields the responses in the same
        // order.
        let answers = input
            .filter(move |request| std::future::ready(!notices.send(request)))
            .map(move |request| {
                let body = if heartbeat {
                    pack(shard, &request)
                } else {
                    pack(shard, &(number, &request))
                };
                let answer = transport.call(target, Purpose::Raft, kind, body, deadline);
                let transport = transport.clone();
                async move { decode_response(shard, &*transport, target, kind, deadline, answer.await) }
            })
            .buffered(APPENDS_IN_FLIGHT);
        let until_first_failure = stream::unfold(Some(answers), |answers| async {
            let mut answers = answers?;
            let answer: Appended = answers.next().await?;
            let rest = matches!(answer, Ok(Ok(_))).then_some(answers);
            Some((answer, rest))
        });
        until_first_failure.boxed()
    }
}

impl RaftNetworkV2<TypeConfig> for Peer {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        rpc: Append,
        option: RPCOption,
    ) -> Result<AppendEntriesResponse<TypeConfig>, RPCError<TypeConfig>> {
        let body = pack(self.links.shard, &rpc);
        let result: StreamAppendResult<TypeConfig> =
            self.unary(kind::HEARTBEAT, body, append_deadline(&option)).await?;
        Ok(result.into())
    }

    fn stream_append<'s, S>(
        &'s mut self,
        mut input: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Appended>, RPCError<TypeConfig>>>
    where
        S: Stream<Item = Append> + OptionalSend + Unpin + 'static,
    {
        Box::pin(async move {
            let mut first = None;
            if !matches!(self.search, Search::Over) {
                let Some(request) = input.next().await else {
                    return Ok(stream::empty().boxed());
                };
                if let Some(last) = self.known_match(&request, append_deadline(&option)).await? {
                    return Ok(stream::iter([Ok(Ok(Some(last)))]).boxed());
                }
                first = Some(request);
            }
            Ok(self.send_all(stream::iter(first).chain(input), &option))
        })
    }

    async fn vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.unary(kind::VOTE, pack(self.links.shard, &rpc), option.soft_ttl())
            .await
    }

    async fn pre_vote(
        &mut self,
        rpc: VoteRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<VoteResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.unary(kind::PRE_VOTE, pack(self.links.shard, &rpc), option.soft_ttl())
            .await
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
        let sending = transfer::send(&self.links, self.target, vote, snapshot);
        tokio::select! {
            biased;
            closed = cancel => Err(closed.into()),
            sent = sending => sent,
        }
    }

    async fn transfer_leader(
        &mut self,
        req: TransferLeaderRequest<TypeConfig>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<TypeConfig>, RPCError<TypeConfig>> {
        self.unary(
            kind::TRANSFER_LEADER,
            pack(self.links.shard, &req),
            option.hard_ttl() * 4,
        )
        .await
    }
}
