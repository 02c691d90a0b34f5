//! The messages of a snapshot transfer.

use std::time::Duration;

use bytes::Bytes;
use openraft::raft::SnapshotResponse;
use serde::{Deserialize, Serialize};

use super::coverage::Coverage;
use crate::limits::SNAPSHOT_CHUNKS_IN_FLIGHT;
use crate::raft::{SnapshotMeta, TypeConfig, Vote};
use crate::transport::NodeId;

/// The time allowed for sending one message and for the receiver to write it.
pub(super) const MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for a chunk, which may have to wait for the chunks ahead of it.
pub(super) const CHUNK_TIMEOUT: Duration = MESSAGE_TIMEOUT.saturating_mul(SNAPSHOT_CHUNKS_IN_FLIGHT as u32);

/// Identifies one attempt to transfer a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct TransferId {
    pub(super) sender: NodeId,
    pub(super) term: u64,
    pub(super) number: u64,
}

/// A message from the sender of a snapshot.
#[derive(Serialize, Deserialize)]
pub(super) enum TransferFrame {
    /// Starts the transfer of the snapshot at log index `index`.
    Begin {
        index: u64,
    },
    /// Chunks are numbered from 0 and are written in that order.
    Chunk {
        sequence: u64,
        chunk: Chunk,
    },
    Finish {
        vote: Vote,
        meta: SnapshotMeta,
    },
    /// Works like `Begin`, and allows an empty replica to copy the rows after the transfer. It needs log version 2.
    BeginWithRowsLater {
        index: u64,
    },
}

#[derive(Serialize, Deserialize)]
pub(super) enum Chunk {
    /// A page of exported rows, and the export cursor that follows it.
    Rows { page: Bytes, next: Option<Vec<u8>> },
    /// The next part of the snapshot file.
    State(Bytes),
}

/// The receiver's response to a snapshot transfer message.
#[derive(Serialize, Deserialize)]
pub(super) enum TransferResponse {
    /// The response to `Begin`, with the rows and the length of the snapshot file that the receiver already has.
    Resume { rows: Coverage, state_bytes: u64 },
    /// The message was accepted.
    Accepted,
    /// The response to `Finish`. The snapshot was installed, or was rejected because the receiver has a higher vote.
    Installed(SnapshotResponse<TypeConfig>),
    /// The attempt failed for the given reason.
    Failed(String),
}
