//! The thread that moves queued rows into sled.

use std::sync::Arc;

use super::super::rows_codec;
use super::{Shared, WriteBatch};
use crate::limits;
use crate::scheduling::yield_to_foreground;

/// Writes batch after batch, until the store closes and the queue is empty, or a write fails.
pub(super) fn run(shared: &Arc<Shared>) {
    // With the threads of sled that it starts. The bursts of three nodes on two cores were seen in the p99 of messages.
    yield_to_foreground(limits::ROWS_WRITER_NICE);
    while let Some(write_batch) = next_batch(shared) {
        let mut batch = sled::Batch::default();
        let mut rows = 0;
        for (key, kept) in write_batch.reaching(&[]) {
            batch.insert(key, kept);
            rows += 1;
        }
        for (shard, index) in &write_batch.applied {
            batch.insert(&rows_codec::applied_key(*shard), &index.to_be_bytes());
        }
        if shared.with_sled("kv_write", |db| apply(db, batch, rows)).is_err() {
            return;
        }
        finish(shared, &write_batch);
    }
}

/// With so many rows, at most. sled gives back the memory of what it has replaced a little at a time, at every 128th operation, and a batch
/// is one operation: without others behind it, each row would cost four kilobytes for good (`findings/sled_batches_keep_memory.sh`).
pub(super) fn apply(db: &sled::Db, batch: sled::Batch, rows: usize) -> sled::Result<()> {
    db.apply_batch(batch)?;
    (0..rows.max(limits::ROWS_OPERATIONS_MIN)).try_for_each(|_| db.contains_key(b"").map(drop))
}

/// The oldest batch, once it is full or has waited for long enough.
fn next_batch(shared: &Shared) -> Option<Arc<WriteBatch>> {
    let mut queue = shared.queue.lock();
    while queue.is_empty() {
        if queue.is_closing {
            return None;
        }
        shared.work.wait(&mut queue);
    }
    // sled wakes all of its threads for every batch, however small.
    if !queue.hurries() {
        shared.hurry.wait_for(&mut queue, limits::ROWS_BATCH_DELAY);
    }
    if queue.closed.is_empty() {
        queue.close_batch();
    }
    queue.closed.front().cloned()
}

/// sled has the oldest batch.
fn finish(shared: &Shared, write_batch: &WriteBatch) {
    let mut queue = shared.queue.lock();
    queue.closed.pop_front();
    queue.bytes -= write_batch.bytes;
    queue.written = write_batch.last_write;
    queue.applied_written.extend(&write_batch.applied);
    drop(queue);
    shared.written.notify_all();
}
