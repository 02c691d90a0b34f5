//! The interface between this crate and the application's replicated state machine.

use std::io::{self, Read, Write};
use std::sync::Arc;

use bytes::Bytes;

use crate::codec::CodecError;

/// The ID of a shard, which is one Raft group. Shard 0 holds the cluster metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct ShardId(pub u32);

impl std::fmt::Display for ShardId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// A committed log entry: a batch of commands that share an index and a timestamp.
pub struct Batch<'a> {
    /// Index of the entry in the shard's log.
    pub index: u64,
    /// The Raft term of the leader that proposed the entry.
    pub term: u64,
    /// The leader's timestamp in Unix milliseconds. It never decreases from one entry to the next.
    pub at_ms: u64,
    /// The [version of the log format](crate::version) that is enabled at this entry. It never decreases, and this
    /// build always supports it.
    pub version: u16,
    /// The encoded commands, in order. Empty for a consistency check or a version change.
    pub commands: &'a [Bytes],
}

/// Tables with this number or higher are append-only, and use a storage layout that is much cheaper to write.
///
/// Consecutive rows, such as a conversation's messages, are packed into one stored value called a run. Keys in these
/// tables must end in a big-endian 8-byte sequence number. Their rows cannot be overwritten or individually deleted.
pub const RUN_TABLES_FROM: u8 = 128;

/// The table in which this crate keeps a replica's own records. The application must not use it.
pub const RESERVED_TABLE: u8 = RUN_TABLES_FROM - 1;

/// A write to the row store, the node's on-disk key-value store. The write is synced to disk before any snapshot that
/// includes its log entry is saved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// The table number, chosen by the application.
    pub table: u8,
    /// The key within the shard and table. Rows are sorted bytewise by key.
    pub key: Vec<u8>,
    /// The new value, of at most [`crate::limits::ROW_VALUE_MAX_BYTES`], or `None` to delete the row.
    pub value: Option<Bytes>,
}

/// The result of applying a [`Batch`].
#[derive(Default)]
pub struct Applied {
    /// One reply per command, in order.
    pub replies: Vec<Bytes>,
    /// The writes to the node's key-value store, in order.
    pub rows: Vec<Row>,
}

/// A function that serializes a point-in-time copy of the state into a snapshot. It runs on a blocking thread,
/// concurrently with [`StateMachine::apply`].
pub type SnapshotWriter = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// A function that decodes a command without applying it. Returns the oldest version of the log format that supports
/// the command, or the decoder's error.
pub type Validator = Arc<dyn Fn(&[u8]) -> Result<u16, CodecError> + Send + Sync>;

/// The application state of one replica.
///
/// The shard's apply task calls these methods one at a time. Implementations must be deterministic, so that the same
/// batches always produce the same state.
///
/// All shards share the thread that calls them and the [`Validator`]. A method must wrap work that can take more than a
/// few milliseconds in [`block_in_place`](crate::scheduling::block_in_place), except for applying a large batch.
pub trait StateMachine: Send + 'static {
    /// Applies one committed batch.
    ///
    /// # Errors
    ///
    /// Returns an error if a command cannot be decoded. The state must then be unchanged, so decode the whole batch
    /// before applying any of it. The replica stops at this entry, because skipping a command that other builds apply
    /// would make replicas diverge.
    fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError>;
    /// Returns the function that the leader uses to check each command before proposing it. The function must reject
    /// every command that would make [`Self::apply`] fail. The default accepts all commands.
    fn validator(&self) -> Validator {
        Arc::new(|_| Ok(crate::version::FIRST))
    }
    /// Returns a hash of the state that is equal on all replicas at the same log index. It is called after every batch,
    /// so it must be cheap.
    fn digest(&self) -> u64;
    /// Takes a point-in-time copy of the state and returns a function that serializes it later. This method must be
    /// fast, and the output must use the enabled log format version.
    ///
    /// Equal states must produce identical bytes, because consistency checks compare them.
    fn snapshot(&mut self) -> SnapshotWriter;
    /// Replaces the state with one that a [`SnapshotWriter`] serialized.
    ///
    /// # Errors
    ///
    /// Returns an error if reading fails or the state cannot be decoded. The state must be unchanged in both cases.
    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()>;
    /// Called after startup or after a snapshot is restored, with the index of the last log entry that the state
    /// includes. The index is 0 for an empty state.
    fn restored_at(&mut self, _index: u64) {}
    /// Called at the point of the log after which the promotion of a site, or a recovery, may have lost committed
    /// entries. From log version 2, every replica calls it between the same two batches.
    fn log_was_cut(&mut self) {}
}

/// A function that creates a shard's state machine when its replica opens on this node.
pub type StateMachineFactory = Arc<dyn Fn(ShardId) -> Box<dyn StateMachine> + Send + Sync>;
