//! The thread that moves queued rows into the database.

use std::sync::Arc;

use sled::IVec;

use super::super::rows_codec;
use super::database::Change;
use super::{Shared, WriteBatch};
use crate::limits;
use crate::scheduling::yield_to_foreground;

/// Writes batches until the store is closed and the queue is empty, or until a write fails.
pub(super) fn run(shared: &Arc<Shared>) {
    // Also applies to sled threads spawned from here. With three nodes on two cores, write bursts raised the p99
    // message latency.
    yield_to_foreground(limits::ROWS_WRITER_NICE);
    let mut unsynced_bytes = 0;
    while let Some(write_batch) = next_batch(shared) {
        let mut changes: Vec<Change> = write_batch.pairs().map(|(key, kept)| (key, Some(kept))).collect();
        for (shard, index) in &write_batch.applied {
            let (key, index) = (rows_codec::applied_key(*shard), index.to_be_bytes());
            changes.push((IVec::from(&key[..]), Some(IVec::from(&index[..]))));
        }
        let written = shared.start_lsm().and_then(|()| shared.apply("kv_write", changes));
        if written.is_err() {
            return;
        }
        finish(shared, &write_batch);
        // One large sync before a snapshot would delay the log's flushes, which share the disk.
        unsynced_bytes += write_batch.bytes;
        if unsynced_bytes >= limits::ROWS_PACE_BYTES {
            unsynced_bytes = 0;
            if shared.sync().is_err() {
                return;
            }
        }
    }
}

/// Returns the oldest batch once it is full or has waited long enough, or `None` when the store is closed and drained.
fn next_batch(shared: &Shared) -> Option<Arc<WriteBatch>> {
    let mut queue = shared.queue.lock();
    while queue.is_empty() {
        if queue.is_closing {
            return None;
        }
        shared.work.wait(&mut queue);
    }
    // Wait for more rows, because sled wakes all of its threads for every batch, however small.
    if !queue.hurries() {
        shared.hurry.wait_for(&mut queue, limits::ROWS_BATCH_DELAY);
    }
    if queue.closed.is_empty() {
        queue.close_batch();
    }
    queue.closed.front().cloned()
}

/// Removes the oldest batch from the queue after it was stored in sled, and wakes the waiters.
fn finish(shared: &Shared, write_batch: &WriteBatch) {
    let mut queue = shared.queue.lock();
    queue.closed.pop_front();
    queue.bytes -= write_batch.bytes;
    queue.written = write_batch.last_write;
    queue.applied_written.extend(&write_batch.applied);
    drop(queue);
    shared.written.notify_all();
}
