//! Transfers a snapshot between nodes over the dedicated snapshot connections.
//!
//! The sender first sends the rows that the receiver lacks, then the snapshot file, with several chunks in flight. Each
//! message has its own timeout. Rows derive from committed entries, so importing them is always safe.
//!
//! ```text
//!   sender: Begin{index S} ──► receiver: the rows and the part of the file that it has
//!           Rows(up to S)* ──► import, and record how far it got
//!           State* ──► spool
//!           Finish{vote, meta} ──► rows barrier ──► Raft::install_full_snapshot ──► restore, publish
//! ```
//!
//! From log version 2, an empty replica answers that it needs no rows, and copies them once it votes
//! (`shard/backfill.rs`).
//!
//! After an interruption, imported rows are not sent again, even if the receiver restarted or the leader changed. The
//! file continues only if the same leader sends the same snapshot to the same process.
//!
//! The sender may have overwritten a row, or removed it locally, because of an entry after S. That row is not sent, and
//! the receiver no longer needs it once it has applied that entry.

mod coverage;
mod messages;
mod receiver;

use std::collections::VecDeque;
use std::io::{self, Read};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use openraft::errors::{NetworkError, StreamingError, Timeout, Unreachable};
use openraft::network::RPCTypes;
use openraft::raft::SnapshotResponse;

use self::coverage::Coverage;
pub(crate) use self::coverage::{highest_imported_index, highest_row_index};
use self::messages::{CHUNK_TIMEOUT, Chunk, MESSAGE_TIMEOUT, TransferFrame, TransferId, TransferResponse};
pub(crate) use self::receiver::Receiver;
use super::Links;
use crate::known_bugs::is_injected;
use crate::limits::{SNAPSHOT_CHUNK_BYTES, SNAPSHOT_CHUNKS_IN_FLIGHT};
use crate::raft::followers::Sending;
use crate::raft::frames::{kind, pack, unpack};
use crate::raft::machine::SnapshotFile;
use crate::raft::{Snapshot, TypeConfig, Vote};
use crate::scheduling::block_in_place;
use crate::status::CatchUpPhase;
use crate::storage::rows_newer_than;
use crate::transport::{CallError, NodeId, Purpose};
use crate::version::EARLY_VOTES;

/// The timeout for the final step of a snapshot transfer, in which the receiver restores its state and syncs its
/// key-value rows.
const FINISH_TIMEOUT: Duration = Duration::from_secs(60);
/// The size below which a shard's rows always precede its snapshot. The metadata shard, which has none, is therefore
/// never incomplete.
const FEW_ROWS_BYTES: usize = 256;

type Sent<T> = Result<T, StreamingError<TypeConfig>>;

fn call_error(id: TransferId, target: NodeId, timeout: Duration, error: CallError) -> StreamingError<TypeConfig> {
    match error {
        CallError::OutcomeUnknown(..) => Timeout {
            action: RPCTypes::InstallSnapshot,
            id: id.sender.0,
            target: target.0,
            timeout,
        }
        .into(),
        CallError::Refused(_) | CallError::Unreachable(..) | CallError::Incompatible(..) => {
            Unreachable::from_string(error).into()
        }
        CallError::Busy(_) => NetworkError::from_string(error).into(),
    }
}

fn local_error(error: io::Error) -> StreamingError<TypeConfig> {
    // `Unreachable` makes openraft back off before it retries.
    Unreachable::from_string(format!("cannot read the snapshot: {error}")).into()
}

/// The destination of a snapshot transfer.
struct Route<'a> {
    links: &'a Links,
    target: NodeId,
    /// The frame kind: [`kind::SNAPSHOT`] for a running replica, or [`kind::RESYNC_DATA`] for a closed replica that is
    /// being rebuilt.
    kind: u16,
    id: TransferId,
}

impl Route<'_> {
    /// Queues a message immediately, and returns a future for its response.
    fn call(&self, frame: &TransferFrame, timeout: Duration) -> BoxFuture<'static, Sent<TransferResponse>> {
        let (id, target) = (self.id, self.target);
        let body = pack(self.links.shard, &(id, frame));
        let transport = &self.links.transport;
        let answer = transport.call(target, Purpose::Snapshots, self.kind, body, timeout);
        Box::pin(async move {
            let answer = match answer.await {
                Ok(answer) => answer,
                Err(error) => return Err(call_error(id, target, timeout, error)),
            };
            match unpack::<TransferResponse>(&answer) {
                Some((_, TransferResponse::Failed(reason))) => Err(Unreachable::from_string(reason).into()),
                Some((_, answer)) => Ok(answer),
                None => Err(NetworkError::from_string("cannot decode the peer's response").into()),
            }
        })
    }
}

/// Sends a snapshot to a peer, along with the key-value rows that the peer lacks.
pub(crate) async fn send(
    links: &Links,
    target: NodeId,
    vote: Vote,
    snapshot: Snapshot,
) -> Sent<SnapshotResponse<TypeConfig>> {
    match send_all(links, target, kind::SNAPSHOT, vote, snapshot).await? {
        TransferResponse::Installed(response) => Ok(response),
        _ => Err(NetworkError::from_string("unexpected response to the end of a snapshot transfer").into()),
    }
}

/// Sends a snapshot and the missing rows to a closed replica that is being rebuilt.
pub(crate) async fn send_for_resync(links: &Links, target: NodeId, vote: Vote, snapshot: Snapshot) -> Sent<()> {
    send_all(links, target, kind::RESYNC_DATA, vote, snapshot).await?;
    Ok(())
}

async fn send_all(links: &Links, target: NodeId, kind: u16, vote: Vote, snapshot: Snapshot) -> Sent<TransferResponse> {
    let SnapshotFile::Stored { position } = snapshot.snapshot else {
        return Err(local_error(io::Error::other(
            "cannot send the snapshot because it has not been saved to the snapshot store",
        )));
    };
    if links.missing_rows.any() {
        return Err(local_error(io::Error::other(
            "this replica has not copied all rows yet",
        )));
    }
    let (index, shard) = (position.index, links.shard.to_string());
    let started = tokio::time::Instant::now();
    let id = TransferId {
        sender: links.transport.node(),
        term: vote.leader_id.term,
        number: links.streams.fetch_add(1, Ordering::Relaxed),
    };
    let route = Route {
        links,
        target,
        kind,
        id,
    };
    // Open the file before sending the rows, so that it stays readable if a newer snapshot replaces it.
    let content = block_in_place(|| links.snapshots.open(position)).map_err(local_error)?;
    let begin = match may_send_rows_later(links, index).await.map_err(local_error)? {
        true => TransferFrame::BeginWithRowsLater { index },
        false => TransferFrame::Begin { index },
    };
    let begun = route.call(&begin, MESSAGE_TIMEOUT);
    let TransferResponse::Resume { rows, state_bytes } = begun.await? else {
        return Err(NetworkError::from_string("unexpected response to the start of a snapshot transfer").into());
    };
    if rows.has_imports() || state_bytes > 0 {
        metrics::counter!("kaiwa_raft_catch_up_resumptions_total", "shard" => shard.clone()).increment(1);
    }
    let mut pipeline = Pipeline {
        route: &route,
        // The log is held only from here on, so that attempts to reach a node that is down do not hold it.
        sending: links.followers.begin_transfer(target, id.number, index),
        sent_bytes: metrics::counter!("kaiwa_raft_catch_up_sent_bytes_total", "shard" => shard.clone()),
        sequence: 0,
        in_flight: VecDeque::new(),
    };
    pipeline.send_rows(rows, index).await?;
    pipeline.sending.enter(CatchUpPhase::Snapshot);
    pipeline.send_state(content, state_bytes).await?;
    pipeline.wait_until_at_most(0).await?;
    pipeline.sending.enter(CatchUpPhase::Install);
    let meta = snapshot.meta;
    let finished = route.call(&TransferFrame::Finish { vote, meta }, FINISH_TIMEOUT);
    let answer = finished.await?;
    pipeline.sending.advance(0);
    metrics::histogram!("kaiwa_raft_snapshot_duration_seconds", "shard" => shard, "op" => "send")
        .record(started.elapsed().as_secs_f64());
    Ok(answer)
}

/// Returns whether the receiver may copy the rows up to log index `up_to` after the transfer.
async fn may_send_rows_later(links: &Links, up_to: u64) -> io::Result<bool> {
    let version = links.mark.borrow().version;
    if version < EARLY_VOTES || is_injected("cluster::snapshot_without_rows") {
        return Ok(false);
    }
    let (rows, shard) = (links.rows.clone(), links.shard);
    let export = move || rows.export(shard, 1, up_to, None, FEW_ROWS_BYTES);
    let (_, next) = links.blocking.run(export).await??;
    Ok(next.is_some())
}

/// Sends chunks without waiting for each response, so that reading, sending and writing overlap.
struct Pipeline<'a> {
    route: &'a Route<'a>,
    sending: Sending,
    sent_bytes: metrics::Counter,
    sequence: u64,
    /// The size and the pending response of each unacknowledged chunk, oldest first.
    in_flight: VecDeque<(u64, BoxFuture<'static, Sent<TransferResponse>>)>,
}

impl Pipeline<'_> {
    async fn push(&mut self, chunk: Chunk) -> Sent<()> {
        self.wait_until_at_most(SNAPSHOT_CHUNKS_IN_FLIGHT - 1).await?;
        let (Chunk::Rows { page: bytes, .. } | Chunk::State(bytes)) = &chunk;
        let (bytes, sequence) = (bytes.len() as u64, self.sequence);
        self.sequence += 1;
        let answer = self
            .route
            .call(&TransferFrame::Chunk { sequence, chunk }, CHUNK_TIMEOUT);
        self.in_flight.push_back((bytes, answer));
        Ok(())
    }

    async fn wait_until_at_most(&mut self, in_flight: usize) -> Sent<()> {
        while self.in_flight.len() > in_flight {
            let Some((bytes, answer)) = self.in_flight.pop_front() else {
                break;
            };
            answer.await?;
            self.sending.advance(bytes);
            self.sent_bytes.increment(bytes);
        }
        Ok(())
    }

    /// Sends the rows up to log index `up_to` that `known` does not cover.
    async fn send_rows(&mut self, known: Coverage, up_to: u64) -> Sent<()> {
        // An export after index 0 would omit deletions, which the receiver needs for the rows that it already has. No
        // row is lost, because entry 1 is the first leader's blank entry.
        let after = known.index().max(1);
        if after >= up_to || is_injected("cluster::snapshot_without_rows") {
            return Ok(());
        }
        let (links, known) = (self.route.links, Arc::new(known));
        let mut cursor = None;
        loop {
            let (rows, shard, known) = (links.rows.clone(), links.shard, known.clone());
            let export = move || {
                let (mut page, next) = rows.export(shard, after, up_to, cursor, SNAPSHOT_CHUNK_BYTES)?;
                if known.has_imports() {
                    page = rows_newer_than(shard, &page, |key| known.index_of(key))?;
                }
                io::Result::Ok((Bytes::from(page), next))
            };
            let exported = links.blocking.run(export).await;
            let (page, next) = exported.and_then(|exported| exported).map_err(local_error)?;
            cursor = next.clone();
            self.push(Chunk::Rows { page, next }).await?;
            if cursor.is_none() {
                return Ok(());
            }
        }
    }

    /// Sends the snapshot file, except for its first `skip` bytes.
    async fn send_state(&mut self, mut content: Box<dyn Read + Send>, mut skip: u64) -> Sent<()> {
        let blocking = self.route.links.blocking;
        loop {
            let read = move || {
                io::copy(&mut (&mut content).take(skip), &mut io::sink())?;
                let mut chunk = Vec::new();
                (&mut content)
                    .take(SNAPSHOT_CHUNK_BYTES as u64)
                    .read_to_end(&mut chunk)?;
                io::Result::Ok((content, chunk))
            };
            let read = blocking.run(read).await;
            let (rest, chunk) = read.and_then(|read| read).map_err(local_error)?;
            if chunk.is_empty() {
                return Ok(());
            }
            (content, skip) = (rest, 0);
            self.push(Chunk::State(chunk.into())).await?;
        }
    }
}
