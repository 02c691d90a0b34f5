//! What a user replicates: bytes in, bytes out.

use std::io::{self, Read, Write};
use std::sync::Arc;

use bytes::Bytes;

use crate::codec::CodecError;

/// Which shard (Raft group). Shard 0 is the directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct ShardId(pub u32);

impl std::fmt::Display for ShardId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// One committed entry: commands that share an index and a stamp.
pub struct Batch<'a> {
    /// Index of the entry in the shard's log.
    pub index: u64,
    /// Term of the leader that stamped it.
    pub term: u64,
    /// The leader's stamp, Unix milliseconds; never smaller than that of an earlier entry.
    pub at_ms: u64,
    /// The version in force here ([`crate::version`]); never smaller than that of an earlier entry, and always one that this
    /// build reads: a replica that meets another stops before it.
    pub version: u16,
    /// The commands, in order; none at a checkpoint.
    pub commands: &'a [Bytes],
}

/// Tables from this number on hold runs: their keys end in a number of eight bytes, big-endian, and rows whose keys differ
/// in it alone follow on each other (a conversation's entries). Such a row is written once, and neither replaced nor removed;
/// the store keeps neighbours together, which makes them many times cheaper.
pub const RUN_TABLES_FROM: u8 = 128;

/// A row for the row store: written with the entry that made it, durable before a snapshot covers that entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Row {
    /// Which table; the user numbers them.
    pub table: u8,
    /// Key within (shard, table); rows are ordered by it, bytewise.
    pub key: Vec<u8>,
    /// `None` removes the row. At most [`crate::limits::ROW_VALUE_MAX_BYTES`].
    pub value: Option<Bytes>,
}

/// What applying a [`Batch`] gave.
#[derive(Default)]
pub struct Applied {
    /// One reply per command, in order.
    pub replies: Vec<Bytes>,
    /// Rows to write, in order.
    pub rows: Vec<Row>,
}

/// Writes a captured state; runs beside `apply`, on a blocking thread.
pub type SnapshotWriter = Box<dyn FnOnce(&mut dyn Write) -> io::Result<()> + Send>;

/// Decodes a command without applying it. Returns the first version that has the command, or the decoder's error.
pub type Validator = Arc<dyn Fn(&[u8]) -> Result<u16, CodecError> + Send + Sync>;

/// One replica's state. Calls come one at a time, from the shard's apply task; equal batches must give equal states.
pub trait StateMachine: Send + 'static {
    /// Applies one committed batch.
    ///
    /// # Errors
    /// A command does not decode. The state must be unchanged, so decode the whole batch before applying any of it. The replica
    /// stops at this entry, because skipping a command that other builds apply would make replicas diverge.
    fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError>;
    /// Returns the check that the leader runs on every command before proposing it. It must fail for every command that
    /// [`Self::apply`] fails on. The default accepts all commands.
    fn validator(&self) -> Validator {
        Arc::new(|_| Ok(crate::version::FIRST))
    }
    /// A digest of the state, comparable between replicas at equal index. Cheap: called after every batch.
    fn digest(&self) -> u64;
    /// Captures the state quickly; the returned writer serialises it later, as builds of the version in force read it. Equal
    /// states must give equal bytes: replicas are compared by them.
    fn snapshot(&mut self) -> SnapshotWriter;
    /// Replaces the state by one that a snapshot writer wrote.
    ///
    /// # Errors
    /// `from` fails, or the state does not decode. The state must be unchanged in both cases.
    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()>;
    /// Told after a restore or a start: the index that the state stands at (0 = empty).
    fn restored_at(&mut self, _index: u64) {}
}

/// Makes the state machine of a shard when its replica opens on this node.
pub type StateMachineFactory = Arc<dyn Fn(ShardId) -> Box<dyn StateMachine> + Send + Sync>;
