//! The limits and timeouts of this crate, with compile-time checks of the relations between them.

use std::time::Duration;

/// Maximum number of commands in one log entry.
pub const BATCH_MAX_COMMANDS: usize = 256;
/// Maximum total size of the commands in one log entry, in bytes.
pub const BATCH_MAX_BYTES: usize = 256 << 10;
/// Minimum number of queued commands needed to propose another batch. Element `n` applies while `n` batches are
/// being replicated.
///
/// The array's length is the maximum number of such batches. Waiting for larger batches saves work, because every
/// batch costs one log entry, two appends and three flushes regardless of its size.
pub const BATCH_MIN_COMMANDS: [usize; 8] = [1, 4, 32, 64, 128, 128, 256, 256];
/// Number of commands that a leader gathers into one log entry while clients send a steady stream. A larger number saves
/// CPU time and adds latency.
pub const GATHER_COMMANDS: usize = 7;
/// How long after a commit a leader waits for [`GATHER_COMMANDS`]. The timer can be up to two milliseconds late.
pub const GATHER_MAX: Duration = Duration::from_millis(5);
/// Maximum number of commands queued on a shard's leader. Further commands are rejected as overloaded.
pub const PROPOSER_QUEUE: usize = 16_384;
/// The share of a leader's command queue ([`PROPOSER_QUEUE`]) that is reserved for routing decisions and timers, in
/// commands. Client commands cannot use it.
pub const PROPOSER_RESERVED: usize = 2_048;
/// Maximum size of one command, in bytes.
pub const COMMAND_MAX_BYTES: usize = 128 << 10;
/// Maximum size of one frame between nodes, in bytes.
pub const FRAME_MAX_BYTES: usize = 8 << 20;
/// Maximum number of frames queued for one peer connection. Further sends fail as busy.
pub const LINK_QUEUE: usize = 8_192;
/// Maximum number of bytes queued for one peer connection. Further sends fail as busy, but an empty queue always
/// accepts one frame.
pub const LINK_QUEUE_BYTES: usize = 64 << 20;
/// Maximum number of unanswered RPCs on one peer connection, enforced by both sides. Further calls fail as busy.
pub const LINK_CALLS_MAX: usize = 16_384;
/// Maximum total size of the unanswered incoming RPCs on one peer connection, in bytes. Further calls fail as busy.
pub const LINK_CALLS_MAX_BYTES: usize = 64 << 20;
/// Maximum size of a handshake message or a close reason, in bytes. Unauthenticated peers may send nothing larger.
pub const HELLO_MAX_BYTES: usize = 1 << 10;
/// Maximum number of pending handshakes from addresses that are not known to belong to cluster members. At the limit, a
/// new connection evicts the oldest one.
pub const HANDSHAKES_MAX: usize = 128;
/// Maximum number of pending handshakes from the addresses of cluster members. A new connection evicts the oldest.
pub const HANDSHAKES_OF_MEMBERS_MAX: usize = 128;
/// Maximum number of inbound connections from other nodes.
pub const INBOUND_MAX: usize = 1_024;
/// Maximum size of the log entries read for one AppendEntries request, in bytes. The last entry may exceed it.
pub const READ_MAX_BYTES: usize = 1 << 20;
/// Maximum total size of the commands queued on a shard's leader, in bytes.
pub const PROPOSER_QUEUE_BYTES: usize = 64 << 20;
/// Maximum number of AppendEntries requests in flight to one follower of a shard.
pub const APPENDS_IN_FLIGHT: usize = 32;
/// How long a [deferred](crate::shards::Lane::Deferred) command waits for another one. It is short because a client
/// may wait for the response to its read receipt before it sends the next message.
pub const DEFER_MAX: Duration = Duration::from_millis(50);
/// Size in bytes from which a log entry is applied on a thread of its own, in parallel with Raft and other shards.
pub const APPLY_INLINE_MAX_BYTES: usize = 32 << 10;
/// Size of one chunk of a snapshot transfer, in bytes.
pub const SNAPSHOT_CHUNK_BYTES: usize = 1 << 20;
/// Maximum number of unacknowledged chunks in a snapshot transfer.
pub const SNAPSHOT_CHUNKS_IN_FLIGHT: usize = 4;
/// Maximum number of entries by which a replica may lag and still count as caught up.
pub const CAUGHT_UP_ENTRIES: u64 = 64;
/// How long a leader holds its log for a replica that is catching up but makes no progress.
pub const CATCH_UP_STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// Number of bytes of rows that a replica imports between syncs. It bounds what a crash loses, and keeps a transfer from
/// filling the row store's queue, which would block the other shards.
pub const ROWS_IMPORT_SYNC_BYTES: usize = 4 << 20;
/// Number of bytes that the row store writes between syncs, so that a snapshot does not have to sync them all at once.
pub const ROWS_PACE_BYTES: usize = 2 << 20;
/// Number of bytes by which a deleted snapshot file is shortened at a time. Freeing a large file at once delays log
/// flushes, which wait for the file system's journal.
pub const SNAPSHOT_FREE_BYTES: u64 = 8 << 20;
/// The scheduling priority (`nice` value) of the thread that builds a snapshot. The priority is low because a snapshot
/// of a million conversations takes seconds of CPU time.
pub const SNAPSHOT_NICE: i32 = 10;
/// The `nice` value of a backup's work. It is moderate, because replaced rows stay in memory until they are exported.
pub const BACKUP_NICE: i32 = 5;
/// Number of bytes written to a snapshot file between syncs, so that one large sync does not delay log flushes.
pub const SNAPSHOT_PACE_BYTES: usize = 2 << 20;
/// Maximum size of a value in the row store, in bytes. Writing a larger one is a fatal storage error.
///
/// sled 0.34 would store much larger values in blob files, which it never syncs.
pub const ROW_VALUE_MAX_BYTES: usize = 128 << 10;
/// Maximum number of unflushed bytes in a shard's log. Beyond this limit, `append` blocks until a flush completes.
pub const LOG_UNFLUSHED_MAX_BYTES: usize = 64 << 20;
/// Maximum size of one log file, in bytes. Entries in the newest file are always cached in memory.
pub const LOG_CHUNK_BYTES: usize = 8 << 20;
/// Number of padding records to write at a time when forcing the log to start a new file. The log only rotates a full
/// file, and padding in small steps avoids blocking appends for long.
pub const LOG_PADDING_RECORDS: usize = 1_000;
/// Size of a shard's log entry cache, in bytes, not counting the entries of the newest file.
pub const LOG_CACHE_BYTES: usize = 8 << 20;
/// Maximum size of a key in the row store, in bytes.
pub const ROW_KEY_MAX_BYTES: usize = 1 << 10;
/// Maximum total size of the rows waiting to be written to the row store, in bytes. Beyond this limit,
/// `RowStore::write` blocks.
pub const ROWS_PENDING_MAX_BYTES: usize = 64 << 20;
/// Maximum total size of the overwritten rows that one backup keeps in memory, in bytes. Beyond it, the backup fails.
pub const ROWS_PINNED_MAX_BYTES: usize = 256 << 20;
/// The `nice` value of the row store's writer thread. Writes do not wait for this thread unless its queue is full.
pub const ROWS_WRITER_NICE: i32 = 5;
/// Maximum size of one write batch of the row store, in runs. A run is a group of consecutive rows stored as one value.
///
/// The limit exists because, before log version 2, readers are blocked while a batch is written. A row that is stored
/// on its own counts as [`ROWS_RUN_TYPICAL`] runs.
pub const ROWS_BATCH_MAX: usize = 16_384;
/// Maximum size of one write batch of the row store, in bytes. The batch's last write may exceed it.
pub const ROWS_BATCH_MAX_BYTES: usize = 8 << 20;
/// Maximum number of keys that sled writes at once, from log version 2. Its readers wait meanwhile.
pub const ROWS_SLED_BATCH_MAX: usize = 256;
/// Memory use at which the newest rows of the append-only tables move to a sorted file, in bytes. One write batch may
/// exceed it. It also limits how much of the journal is replayed at startup.
pub const ROWS_MEMTABLE_BYTES: u64 = 16 << 20;
/// Typical number of consecutive rows that the row store packs into one value under load.
pub const ROWS_RUN_TYPICAL: usize = 8;
/// Maximum size of the consecutive rows that the row store packs into one value, in bytes.
pub const ROWS_RUN_MAX_BYTES: usize = 16 << 10;
/// How long the row store collects rows before writing a batch, unless the batch is full or a caller is waiting for it.
///
/// Queued rows are read from memory. After a crash they are rebuilt from the log.
pub const ROWS_BATCH_DELAY: Duration = Duration::from_secs(2);
/// Maximum number of stored values that one call to `RowStore::export` scans.
pub const ROWS_EXPORT_SCAN_MAX: usize = 50_000;
/// Size of sled's page cache, in bytes.
pub const ROWS_CACHE_BYTES: u64 = 32 << 20;
/// Size of the cache of decompressed blocks from the row store's other files, in bytes.
pub const ROWS_BLOCK_CACHE_BYTES: usize = 32 << 20;
/// Minimum number of empty operations that the row store performs after each write batch. They prompt the sled database
/// to free memory, which it does only once per this many operations.
pub const ROWS_OPERATIONS_MIN: usize = 128;
/// Interval at which other nodes are polled for the versions of the log format that they support.
pub const VERSION_POLL_INTERVAL: Duration = Duration::from_secs(10);
/// Interval at which the state digests of a shard's replicas are compared.
pub const DIGEST_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum time between two rebuilds of a replica from the leader. Repeated divergence suggests a fault that rebuilding
/// cannot repair.
pub const RESYNC_BACKOFF: Duration = Duration::from_secs(600);
/// Number of recent state digests that a replica retains for comparison with other replicas.
pub const DIGESTS_RETAINED: usize = 4_096;
/// Interval at which the free space on the data directory's disk is checked.
pub const DISK_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Interval at which the data directory's size is measured. Each measurement visits every file.
pub const DISK_USAGE_INTERVAL: Duration = Duration::from_secs(10);
/// Sets the low disk space threshold as a fraction of the disk's size: 100 means 1%. The threshold is clamped between
/// [`DISK_LOW_MIN_BYTES`] and [`DISK_LOW_MAX_BYTES`].
///
/// A node with less free space than the threshold leads a shard only if no other node can.
pub const DISK_LOW_DIVISOR: u64 = 100;
/// Lower bound of the low disk space threshold, in bytes. It leaves space for several new log files and a row store
/// segment.
pub const DISK_LOW_MIN_BYTES: u64 = 64 << 20;
/// Upper bound of the low disk space threshold, in bytes.
pub const DISK_LOW_MAX_BYTES: u64 = 1 << 30;

/// Returns the low disk space threshold of a file system of `total_bytes`, in bytes.
pub fn disk_low_bytes(total_bytes: u64) -> u64 {
    (total_bytes / DISK_LOW_DIVISOR).clamp(DISK_LOW_MIN_BYTES, DISK_LOW_MAX_BYTES)
}

/// Returns the free space at which a disk that fell below the threshold `low_bytes` is no longer low, in bytes.
pub(crate) fn disk_recovered_bytes(low_bytes: u64) -> u64 {
    low_bytes + low_bytes / 2
}

/// How long a shard must be without a leader before a node that is low on disk space stands for election.
pub const DISK_LOW_ELECTION_DELAY: Duration = Duration::from_secs(3);
/// Number of one-second samples kept to estimate the flush latency of a shard's log. The estimate is their median.
pub const FLUSH_SECONDS: usize = 5;
/// Minimum number of samples needed to estimate a log's flush latency. Each sample covers one second and must be newer
/// than [`FLUSH_WINDOW`].
pub const FLUSH_SECONDS_MIN: usize = 3;
/// Maximum age of a flush latency sample.
pub const FLUSH_WINDOW: Duration = Duration::from_secs(10);
/// The log flush latency threshold for a slow disk. A leader that exceeds it transfers leadership if another voter's
/// disk is much faster.
pub const SLOW_FLUSH: Duration = Duration::from_millis(100);
/// A leader with a slow disk transfers leadership only to a voter whose disk is at least this many times faster.
pub const SLOW_DISK_RATIO: u32 = 4;
/// How long a leader's disk must stay slow before it transfers leadership.
pub const SLOW_DISK_DURATION: Duration = Duration::from_secs(3);
/// Minimum time between two leadership transfers of a shard that are caused by a slow disk, whichever node starts them.
/// It prevents two slow nodes from passing leadership back and forth.
pub const SLOW_DISK_COOLDOWN: Duration = Duration::from_secs(30);
/// Initial delay between attempts to reopen a replica that closed, for example on a full disk. It doubles up to
/// [`RECOVERY_BACKOFF_MAX`].
pub const RECOVERY_BACKOFF_MIN: Duration = Duration::from_millis(500);
/// Maximum delay between attempts to reopen a closed replica.
pub const RECOVERY_BACKOFF_MAX: Duration = Duration::from_secs(30);
/// How long a leader waits for a quorum to confirm that it is still the leader. It needs this confirmation before it
/// serves reads.
pub const QUORUM_ROUND_TIMEOUT: Duration = Duration::from_millis(500);
/// How long a follower waits for the leader to answer a Raft ReadIndex request. It allows for two leadership checks,
/// because one may already be in progress when the request arrives.
pub const READ_INDEX_TIMEOUT: Duration = QUORUM_ROUND_TIMEOUT.saturating_mul(2);
/// Maximum difference between a leader's clock and the median of the nodes' clocks, in milliseconds. A leader that
/// exceeds it transfers leadership.
pub const CLOCK_SKEW_MAX_MS: u64 = 500;

// sled stores a page of 16 values as a blob if it exceeds a quarter of a segment. Even 16 full runs, each with a row of
// the maximum size, must stay below that.
const _: () = assert!(16 * (ROWS_RUN_MAX_BYTES + ROW_VALUE_MAX_BYTES + ROW_KEY_MAX_BYTES + 64) < (16 << 20) / 4);
const _: () =
    assert!(BATCH_MIN_COMMANDS[0] == 1 && BATCH_MIN_COMMANDS[BATCH_MIN_COMMANDS.len() - 1] <= BATCH_MAX_COMMANDS);
const _: () = assert!(2 * ROWS_BATCH_MAX_BYTES <= ROWS_PENDING_MAX_BYTES);
const _: () = assert!(COMMAND_MAX_BYTES <= BATCH_MAX_BYTES);
const _: () = assert!(BATCH_MAX_BYTES * 4 < FRAME_MAX_BYTES);
const _: () = assert!(READ_MAX_BYTES + 2 * BATCH_MAX_BYTES < FRAME_MAX_BYTES);
const _: () = assert!(SNAPSHOT_CHUNK_BYTES * 2 < FRAME_MAX_BYTES);
const _: () = assert!(FRAME_MAX_BYTES <= LINK_QUEUE_BYTES && FRAME_MAX_BYTES <= LINK_CALLS_MAX_BYTES);
const _: () = assert!(2 * SNAPSHOT_CHUNK_BYTES * SNAPSHOT_CHUNKS_IN_FLIGHT <= LINK_CALLS_MAX_BYTES);
const _: () = assert!(HELLO_MAX_BYTES < FRAME_MAX_BYTES);
const _: () = assert!(LINK_QUEUE <= LINK_CALLS_MAX);
const _: () = assert!(FLUSH_SECONDS_MIN <= FLUSH_SECONDS && FLUSH_SECONDS as u64 <= FLUSH_WINDOW.as_secs());
const _: () = assert!(SLOW_DISK_DURATION.as_secs() < SLOW_DISK_COOLDOWN.as_secs());
const _: () = assert!(DISK_LOW_MIN_BYTES < DISK_LOW_MAX_BYTES);
const _: () = assert!(PROPOSER_RESERVED < PROPOSER_QUEUE);
