//! The receiving side of a snapshot transfer.

use std::io;
use std::sync::Arc;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::coverage::Coverage;
use super::messages::{CHUNK_TIMEOUT, Chunk, TransferFrame, TransferId, TransferResponse};
use crate::environment::{Blocking, SnapshotFiles, Spool};
use crate::limits::ROWS_IMPORT_SYNC_BYTES;
use crate::raft::frames::{pack, unpack};
use crate::raft::machine::{SnapshotFile, copy_of, index_of, position_of};
use crate::raft::missing_rows::MissingRows;
use crate::raft::{Raft, Snapshot, SnapshotMeta, Vote};
use crate::state_machine::ShardId;
use crate::storage::RowStore;
use crate::transport::NodeId;

/// An incoming transfer. It outlasts an interruption, so that the sender's next attempt can continue the file.
struct Incoming {
    id: TransferId,
    index: u64,
    /// The sequence number of the next chunk.
    next: u64,
    rows: Coverage,
    unsynced_bytes: usize,
    spool: Box<dyn Spool>,
    state_bytes: u64,
}

/// The receiver of snapshot transfers for one shard. It accepts one transfer at a time.
pub(crate) struct Receiver {
    shard: ShardId,
    rows: Arc<dyn RowStore>,
    snapshots: Arc<dyn SnapshotFiles>,
    blocking: Blocking,
    missing_rows: MissingRows,
    /// Returns whether the replica may install a snapshot without its rows, provided that it has none.
    may_copy_rows_later: Box<dyn Fn() -> bool + Send + Sync>,
    /// Held during disk I/O, so only blocking threads lock it.
    incoming: Mutex<Option<Incoming>>,
    /// The current transfer and the sequence number of its next chunk, for the chunks that wait for their turn.
    turn: watch::Sender<Option<(TransferId, u64)>>,
}

fn not_found() -> io::Error {
    io::Error::other("the snapshot transfer was not found on the receiving node")
}

impl Receiver {
    pub(crate) fn new(
        shard: ShardId,
        rows: Arc<dyn RowStore>,
        snapshots: Arc<dyn SnapshotFiles>,
        blocking: Blocking,
    ) -> Self {
        Self {
            shard,
            rows,
            snapshots,
            blocking,
            missing_rows: MissingRows::default(),
            may_copy_rows_later: Box::new(|| false),
            incoming: Mutex::new(None),
            turn: watch::channel(None).0,
        }
    }

    /// Lets a replica without rows install a snapshot before it has copied them, whenever `is_allowed` returns `true`.
    pub(crate) fn with_rows_later(
        mut self,
        missing_rows: MissingRows,
        is_allowed: impl Fn() -> bool + Send + Sync + 'static,
    ) -> Self {
        self.missing_rows = missing_rows;
        self.may_copy_rows_later = Box::new(is_allowed);
        self
    }

    /// Handles one snapshot transfer message and returns the encoded response, or `None` if the message is invalid.
    ///
    /// The completed snapshot is installed in `raft`. If `raft` is `None`, the replica is closed and the snapshot is
    /// only written to disk.
    pub(crate) async fn take(self: Arc<Self>, raft: Option<Raft>, from: NodeId, body: Bytes) -> Option<Bytes> {
        let (shard, (id, frame)) = unpack::<(TransferId, TransferFrame)>(&body)?;
        if id.sender != from {
            return None;
        }
        let answer = match frame {
            TransferFrame::Begin { index } => self.locked(move |this, slot| this.begin(slot, id, index, false)).await,
            TransferFrame::BeginWithRowsLater { index } => {
                self.locked(move |this, slot| this.begin(slot, id, index, true)).await
            }
            TransferFrame::Chunk { sequence, chunk } => {
                self.wait_for_turn(id, sequence).await;
                self.locked(move |this, slot| this.write(slot, id, sequence, chunk))
                    .await
            }
            TransferFrame::Finish { vote, meta } => self.finish(raft, id, vote, meta).await,
        };
        let answer = answer.unwrap_or_else(|error| TransferResponse::Failed(error.to_string()));
        Some(pack(shard, &answer))
    }

    /// Discards a partly received snapshot that the log has overtaken. No sender will continue it, and it may hold data
    /// that was erased by an entry up to `applied`.
    pub(crate) async fn discard_up_to(self: &Arc<Self>, applied: u64) -> io::Result<()> {
        self.locked(move |_, slot| {
            drop(slot.take_if(|incoming| incoming.index <= applied));
            Ok(())
        })
        .await
    }

    /// Runs `step` on a blocking thread with exclusive access to the incoming transfer.
    async fn locked<T: Send + 'static>(
        self: &Arc<Self>,
        step: impl FnOnce(&Self, &mut Option<Incoming>) -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        let rows_lock = self.missing_rows.write_lock().await;
        let this = self.clone();
        let run = move || {
            let _rows_lock = rows_lock;
            let mut slot = this.incoming.lock();
            let result = step(&this, &mut slot);
            this.turn
                .send_replace(slot.as_ref().map(|incoming| (incoming.id, incoming.next)));
            result
        };
        self.blocking.run(run).await?
    }

    /// Waits until the earlier chunks are written or the transfer has ended. Each message is handled in its own task,
    /// so they may start in any order.
    async fn wait_for_turn(&self, id: TransferId, sequence: u64) {
        let mut turn = self.turn.subscribe();
        let ready = turn.wait_for(|turn| turn.is_none_or(|(current, next)| current != id || next >= sequence));
        // `write` rejects the chunk if its turn never came.
        let _ = tokio::time::timeout(CHUNK_TIMEOUT, ready).await;
    }

    fn begin(
        &self,
        slot: &mut Option<Incoming>,
        id: TransferId,
        index: u64,
        offers_rows_later: bool,
    ) -> io::Result<TransferResponse> {
        if slot.as_ref().is_some_and(|current| current.id.term > id.term) {
            return Err(io::Error::other("a newer leader is sending a snapshot"));
        }
        let rows = Coverage::current(&*self.rows, self.shard)?;
        let is_same_file = |old: &Incoming| (old.id.sender, old.id.term, old.index) == (id.sender, id.term, index);
        let (spool, state_bytes) = match slot.take().filter(is_same_file) {
            Some(old) => (old.spool, old.state_bytes),
            None => (self.snapshots.spool()?, 0),
        };
        rows.save(&*self.rows, self.shard)?;
        let mut not_needed = rows.clone();
        if offers_rows_later && rows.base == 0 && !rows.has_imports() && (self.may_copy_rows_later)() {
            self.missing_rows.begin(&*self.rows, self.shard, index)?;
            not_needed.base = index;
        }
        *slot = Some(Incoming {
            id,
            index,
            next: 0,
            rows,
            unsynced_bytes: 0,
            spool,
            state_bytes,
        });
        Ok(TransferResponse::Resume {
            rows: not_needed,
            state_bytes,
        })
    }

    fn write(
        &self,
        slot: &mut Option<Incoming>,
        id: TransferId,
        sequence: u64,
        chunk: Chunk,
    ) -> io::Result<TransferResponse> {
        // A failure drops the transfer, because the file may then end with part of a chunk.
        let mut incoming = slot
            .take_if(|incoming| (incoming.id, incoming.next) == (id, sequence))
            .ok_or_else(not_found)?;
        match chunk {
            Chunk::Rows { page, next } => {
                self.check_imports(&incoming)?;
                self.rows.import(self.shard, &page)?;
                incoming.rows.extend(next, incoming.index);
                incoming.rows.save(&*self.rows, self.shard)?;
                incoming.unsynced_bytes += page.len();
                if incoming.unsynced_bytes >= ROWS_IMPORT_SYNC_BYTES {
                    incoming.unsynced_bytes = 0;
                    self.rows.barrier(self.shard, 0)?;
                }
            }
            Chunk::State(bytes) => {
                incoming.spool.write_all(&bytes)?;
                incoming.state_bytes += bytes.len() as u64;
            }
        }
        incoming.next += 1;
        *slot = Some(incoming);
        Ok(TransferResponse::Accepted)
    }

    /// Fails if the row store has lost imported rows, as it can when it is reopened after a full disk.
    fn check_imports(&self, incoming: &Incoming) -> io::Result<()> {
        match Coverage::saved(&*self.rows, self.shard)? {
            Some(saved) if saved == incoming.rows => Ok(()),
            _ => Err(io::Error::other("the row store lost rows during the transfer")),
        }
    }

    /// Ends the transfer and returns the snapshot file, if the imported rows are still intact. The caller must hold the
    /// write lock of the rows, so that no entry is applied between that check and the barrier.
    fn complete(&self, slot: &mut Option<Incoming>, id: TransferId, index: u64) -> io::Result<Box<dyn Spool>> {
        let incoming = slot
            .take_if(|incoming| (incoming.id, incoming.index) == (id, index))
            .ok_or_else(not_found)?;
        self.check_imports(&incoming)?;
        if Coverage::current(&*self.rows, self.shard)?.base != incoming.rows.base {
            return Err(io::Error::other("the replica applied log entries during the transfer"));
        }
        // Raft may still apply older entries before it installs the snapshot. Their rows would replace imported ones, or
        // a whole run with its beginning, so the store must skip them from now on.
        self.rows.barrier(self.shard, index)?;
        Ok(incoming.spool)
    }

    async fn finish(
        self: &Arc<Self>,
        raft: Option<Raft>,
        id: TransferId,
        vote: Vote,
        meta: SnapshotMeta,
    ) -> io::Result<TransferResponse> {
        let (position, index) = (position_of(&meta), index_of(&meta));
        let spool = self.locked(move |this, slot| this.complete(slot, id, index)).await?;
        let Some(raft) = raft else {
            // The replica loads the rows and the snapshot when it opens.
            let this = self.clone();
            // The digest is unknown until the snapshot is restored.
            let store = move || this.snapshots.publish(position, 0, copy_of(spool));
            self.blocking.run(store).await??;
            return Ok(TransferResponse::Accepted);
        };
        let snapshot = Snapshot {
            meta,
            snapshot: SnapshotFile::Received(spool),
        };
        let response = raft
            .install_full_snapshot(vote, snapshot)
            .await
            .map_err(io::Error::other)?;
        Ok(TransferResponse::Installed(response))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::network::tests::NoFiles;
    use crate::state_machine::Row;
    use crate::storage::simulated::{DiskBehavior, SimulatedDisk};

    #[test]
    fn an_entry_that_is_applied_before_the_install_replaces_no_imported_row() {
        let shard = ShardId(1);
        let open = || Arc::new(SimulatedDisk::new(0, DiskBehavior::default()).open_rows());
        let row = |value: &'static str| {
            let (table, key, value) = (0, b"key".to_vec(), Some(Bytes::from(value)));
            vec![Row { table, key, value }]
        };
        let (leader, rows) = (open(), open());
        leader.write(shard, 9, row("new")).unwrap();
        leader.barrier(shard, 10).unwrap();
        let (page, next) = leader.export(shard, 1, 10, None, usize::MAX).unwrap();

        let receiver = Receiver::new(shard, rows.clone(), Arc::new(NoFiles), Blocking::Inline);
        let id = TransferId {
            sender: NodeId(1),
            term: 1,
            number: 0,
        };
        let slot = &mut *receiver.incoming.lock();
        receiver.begin(slot, id, 10, false).unwrap();
        let page = page.into();
        receiver.write(slot, id, 0, Chunk::Rows { page, next }).unwrap();
        drop(receiver.complete(slot, id, 10).unwrap());
        rows.write(shard, 5, row("old")).unwrap();
        assert_eq!(rows.get(shard, 0, b"key").unwrap(), Some(Bytes::from("new")));
    }

    #[tokio::test]
    async fn partial_snapshot_is_kept_until_the_log_overtakes_it() {
        let rows = Arc::new(SimulatedDisk::new(0, DiskBehavior::default()).open_rows());
        let receiver = Arc::new(Receiver::new(ShardId(1), rows, Arc::new(NoFiles), Blocking::Inline));
        let id = TransferId {
            sender: NodeId(1),
            term: 1,
            number: 0,
        };
        receiver.begin(&mut receiver.incoming.lock(), id, 10, false).unwrap();
        receiver.discard_up_to(9).await.unwrap();
        assert!(receiver.incoming.lock().is_some());
        receiver.discard_up_to(10).await.unwrap();
        assert!(receiver.incoming.lock().is_none());
    }
}
