//! Transfers a snapshot between nodes over the dedicated snapshot connections.
//!
//! The sender first sends the rows that the receiver lacks, then the snapshot file in chunks. Each message has its own timeout.
//! Rows derive from committed entries, so importing them is always safe.
//!
//! ```text
//!   sender: Begin{index S} ──► receiver: rows are durable up to index D
//!           Rows(export D..S)* ──► import
//!           Chunk* ──► spool
//!           Finish{vote, meta} ──► Raft::install_full_snapshot ──► restore, rows barrier, publish
//! ```

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use openraft::errors::{NetworkError, StreamingError, Timeout, Unreachable};
use openraft::network::RPCTypes;
use openraft::raft::SnapshotResponse;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

use super::Links;
use crate::environment::Spool;
use crate::known_bugs::put_in;
use crate::limits::SNAPSHOT_CHUNK_BYTES;
use crate::raft::frames::{kind, pack, unpack};
use crate::raft::machine::{SnapshotFile, copy_of, index_of, position_of};
use crate::raft::{Raft, Snapshot, SnapshotMeta, TypeConfig, Vote};
use crate::storage::RowStore;
use crate::transport::{CallError, NodeId, Purpose};

/// The timeout for sending one chunk of a snapshot, including the time that the receiver needs to write it.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for the final step of a snapshot transfer, in which the receiver restores its state and syncs its
/// key-value rows.
const FINISH_TIMEOUT: Duration = Duration::from_secs(60);

/// A message from the sender of a snapshot. `number` identifies the transfer.
#[derive(Serialize, Deserialize)]
enum TransferFrame {
    Begin {
        number: u64,
        index: u64,
    },
    Rows {
        number: u64,
        bytes: Bytes,
    },
    Chunk {
        number: u64,
        bytes: Bytes,
    },
    Finish {
        number: u64,
        vote: Vote,
        meta: SnapshotMeta,
    },
}

/// The receiver's response to a snapshot transfer message.
#[derive(Serialize, Deserialize)]
enum TransferResponse {
    /// The message was accepted. In response to `Begin`, holds a log index. The receiver already has the key-value rows
    /// up to that index on disk.
    Continue(u64),
    /// The response to `Finish`. The snapshot was installed, or was rejected because the receiver has a higher vote.
    Installed(SnapshotResponse<TypeConfig>),
    /// The transfer failed for the given reason and must be restarted.
    Failed(String),
}

fn call_error(links: &Links, target: NodeId, error: CallError) -> StreamingError<TypeConfig> {
    match error {
        CallError::OutcomeUnknown(..) => Timeout {
            action: RPCTypes::InstallSnapshot,
            id: links.transport.node().0,
            target: target.0,
            timeout: CHUNK_TIMEOUT,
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
}

async fn send_frame(route: &Route<'_>, piece: TransferFrame) -> Result<TransferResponse, StreamingError<TypeConfig>> {
    let &Route { links, target, kind } = route;
    let deadline = if matches!(piece, TransferFrame::Finish { .. }) {
        FINISH_TIMEOUT
    } else {
        CHUNK_TIMEOUT
    };
    let body = pack(links.shard, &piece);
    let answer = links
        .transport
        .call(target, Purpose::Snapshots, kind, body, deadline)
        .await
        .map_err(|error| call_error(links, target, error))?;
    match unpack(&answer) {
        Some((_, TransferResponse::Failed(reason))) => Err(Unreachable::from_string(reason).into()),
        Some((_, answer)) => Ok(answer),
        None => Err(NetworkError::from_string("cannot decode the peer's response").into()),
    }
}

/// Sends a snapshot to a peer, along with the key-value rows that the peer lacks.
pub(crate) async fn send(
    links: &Links,
    target: NodeId,
    vote: Vote,
    snapshot: Snapshot,
) -> Result<SnapshotResponse<TypeConfig>, StreamingError<TypeConfig>> {
    let kind = kind::SNAPSHOT;
    match send_all(&Route { links, target, kind }, vote, snapshot).await? {
        TransferResponse::Installed(response) => Ok(response),
        _ => Err(NetworkError::from_string("unexpected response to the end of a snapshot transfer").into()),
    }
}

/// Sends a snapshot and the missing rows to a closed replica that is being rebuilt.
pub(crate) async fn send_for_resync(
    links: &Links,
    target: NodeId,
    vote: Vote,
    snapshot: Snapshot,
) -> Result<(), StreamingError<TypeConfig>> {
    let kind = kind::RESYNC_DATA;
    send_all(&Route { links, target, kind }, vote, snapshot).await.map(drop)
}

async fn send_all(
    route: &Route<'_>,
    vote: Vote,
    snapshot: Snapshot,
) -> Result<TransferResponse, StreamingError<TypeConfig>> {
    let links = route.links;
    let SnapshotFile::Stored { position } = snapshot.snapshot else {
        return Err(local_error(io::Error::other(
            "cannot send the snapshot because it has not been saved to the snapshot store",
        )));
    };
    let index = position.index;
    let started = tokio::time::Instant::now();
    let number = links.streams.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    // Open the file before sending the rows, so that it stays readable if a newer snapshot replaces it.
    let mut content = links.snapshots.open(position).map_err(local_error)?;
    let TransferResponse::Continue(durable) = send_frame(route, TransferFrame::Begin { number, index }).await? else {
        return Err(NetworkError::from_string("unexpected response to the start of a snapshot transfer").into());
    };
    send_rows(route, number, durable, index).await?;
    loop {
        let blocking = links.blocking;
        let (back, chunk) = blocking
            .run(move || {
                let mut chunk = Vec::new();
                let read = (&mut content).take(SNAPSHOT_CHUNK_BYTES as u64).read_to_end(&mut chunk);
                (content, read.map(|_| chunk))
            })
            .await
            .map_err(local_error)?;
        content = back;
        let chunk = chunk.map_err(local_error)?;
        if chunk.is_empty() {
            break;
        }
        send_frame(
            route,
            TransferFrame::Chunk {
                number,
                bytes: chunk.into(),
            },
        )
        .await?;
    }
    let answer = send_frame(
        route,
        TransferFrame::Finish {
            number,
            vote,
            meta: snapshot.meta,
        },
    )
    .await?;
    let shard = links.shard.to_string();
    metrics::histogram!("kaiwa_raft_snapshot_duration_seconds", "shard" => shard, "op" => "send")
        .record(started.elapsed().as_secs_f64());
    Ok(answer)
}

async fn send_rows(route: &Route<'_>, number: u64, after: u64, up_to: u64) -> Result<(), StreamingError<TypeConfig>> {
    if after >= up_to || put_in("cluster::snapshot_without_rows") {
        return Ok(());
    }
    let mut cursor = None;
    loop {
        let links = route.links;
        let (rows, shard) = (links.rows.clone(), links.shard);
        let (bytes, next) = links
            .blocking
            .run(move || rows.export(shard, after, up_to, cursor, SNAPSHOT_CHUNK_BYTES))
            .await
            .and_then(|exported| exported)
            .map_err(local_error)?;
        if !bytes.is_empty() {
            send_frame(
                route,
                TransferFrame::Rows {
                    number,
                    bytes: bytes.into(),
                },
            )
            .await?;
        }
        match next {
            Some(next) => cursor = Some(next),
            None => return Ok(()),
        }
    }
}

/// An incoming snapshot transfer. Each sender has at most one in progress.
struct IncomingSnapshot {
    number: u64,
    index: u64,
    spool: Box<dyn Spool>,
}

/// The receiver of snapshot transfers for one shard.
pub(crate) struct Receiver {
    links: Links,
    arriving: Mutex<BTreeMap<NodeId, IncomingSnapshot>>,
}

impl Receiver {
    pub(crate) fn new(links: Links) -> Self {
        Self {
            links,
            arriving: Mutex::new(BTreeMap::new()),
        }
    }

    /// Handles one snapshot transfer message and returns the encoded response, or `None` if the message cannot be
    /// decoded.
    ///
    /// The completed snapshot is installed in `raft`. If `raft` is `None`, the replica is closed and the snapshot is
    /// only written to disk.
    pub(crate) async fn take(self: Arc<Self>, raft: Option<Raft>, from: NodeId, body: Bytes) -> Option<Bytes> {
        let (shard, piece) = unpack::<TransferFrame>(&body)?;
        let answer = match piece {
            TransferFrame::Finish { number, vote, meta } => self.finish(raft, from, number, vote, meta).await,
            piece => {
                let this = self.clone();
                self.links
                    .blocking
                    .run(move || this.collect(from, piece))
                    .await
                    .and_then(|taken| taken)
            }
        };
        Some(pack(
            shard,
            &answer.unwrap_or_else(|error| TransferResponse::Failed(error.to_string())),
        ))
    }

    fn collect(&self, from: NodeId, piece: TransferFrame) -> io::Result<TransferResponse> {
        let rows: &dyn RowStore = &*self.links.rows;
        let shard = self.links.shard;
        match piece {
            TransferFrame::Begin { number, index } => {
                let spool = self.links.snapshots.spool()?;
                self.arriving
                    .lock()
                    .insert(from, IncomingSnapshot { number, index, spool });
                Ok(TransferResponse::Continue(rows.durable_index(shard)?))
            }
            TransferFrame::Rows { number, bytes } => {
                let known = self
                    .arriving
                    .lock()
                    .get(&from)
                    .is_some_and(|arriving| arriving.number == number);
                if !known {
                    return Err(io::Error::other(
                        "the snapshot transfer was not found on the receiving node",
                    ));
                }
                rows.import(shard, &bytes)?;
                Ok(TransferResponse::Continue(0))
            }
            TransferFrame::Chunk { number, bytes } => {
                let mut all = self.arriving.lock();
                let arriving = all.get_mut(&from).filter(|arriving| arriving.number == number);
                let arriving = arriving
                    .ok_or_else(|| io::Error::other("the snapshot transfer was not found on the receiving node"))?;
                arriving.spool.write_all(&bytes)?;
                Ok(TransferResponse::Continue(0))
            }
            TransferFrame::Finish { .. } => Err(io::Error::other("unexpected final message in a snapshot transfer")),
        }
    }

    async fn finish(
        &self,
        raft: Option<Raft>,
        from: NodeId,
        number: u64,
        vote: Vote,
        meta: SnapshotMeta,
    ) -> io::Result<TransferResponse> {
        let arrived = self.arriving.lock().remove(&from);
        let arrived = arrived.filter(|arrived| arrived.number == number && arrived.index == index_of(&meta));
        let arrived =
            arrived.ok_or_else(|| io::Error::other("the snapshot transfer was not found on the receiving node"))?;
        let Some(raft) = raft else {
            self.store(&meta, arrived.spool).await?;
            return Ok(TransferResponse::Continue(arrived.index));
        };
        let snapshot = Snapshot {
            meta,
            snapshot: SnapshotFile::Received(arrived.spool),
        };
        let response = raft
            .install_full_snapshot(vote, snapshot)
            .await
            .map_err(io::Error::other)?;
        Ok(TransferResponse::Installed(response))
    }

    /// Makes the received rows and snapshot durable, so that the replica loads them when it opens.
    async fn store(&self, meta: &SnapshotMeta, spool: Box<dyn Spool>) -> io::Result<()> {
        let (rows, snapshots, shard) = (self.links.rows.clone(), self.links.snapshots.clone(), self.links.shard);
        let (position, index) = (position_of(meta), index_of(meta));
        let store = move || {
            rows.barrier(shard, index)?;
            // The digest is unknown until the snapshot is restored.
            snapshots.publish(position, 0, copy_of(spool))
        };
        self.links.blocking.run(store).await?
    }
}
