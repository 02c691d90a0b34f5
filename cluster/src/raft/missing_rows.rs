//! The record that a replica has installed a snapshot without its rows. `shard/backfill.rs` copies them.
//!
//! The record is a row itself. It is durable before the snapshot is installed, and every later version is queued behind
//! the rows that it accounts for. Whatever a crash keeps therefore describes the store correctly.

use std::io;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tokio::sync::{Mutex, OwnedMutexGuard, watch};

use crate::codec;
use crate::limits::ROW_VALUE_MAX_BYTES;
use crate::state_machine::{RESERVED_TABLE, Row, ShardId};
use crate::storage::RowStore;

const KEY: &[u8] = b"gap";

/// The rows that a replica may lack.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RowGap {
    /// The replica has all rows that were written after this log index.
    pub(crate) up_to: u64,
    /// The export cursor before which it has all rows, or `None` if it has copied none.
    pub(crate) cursor: Option<Vec<u8>>,
}

impl RowGap {
    /// Returns the shard's gap, or `None` if it lacks no rows.
    pub(crate) fn saved(rows: &dyn RowStore, shard: ShardId) -> io::Result<Option<Self>> {
        let Some(bytes) = rows.get(shard, RESERVED_TABLE, KEY)? else {
            return Ok(None);
        };
        match codec::decode(&bytes, ROW_VALUE_MAX_BYTES) {
            Ok(gap) => Ok(Some(gap)),
            Err(error) => Err(io::Error::new(io::ErrorKind::InvalidData, error.to_string())),
        }
    }

    /// Queues the shard's new gap, or its removal.
    pub(crate) fn save(gap: Option<&Self>, rows: &dyn RowStore, shard: ShardId) -> io::Result<()> {
        let row = Row {
            table: RESERVED_TABLE,
            key: KEY.to_vec(),
            value: gap.map(codec::encode),
        };
        rows.write_local(shard, row)
    }
}

/// Whether a replica has a [`RowGap`]. Clones share the same state.
#[derive(Clone, Default)]
pub(crate) struct MissingRows {
    any: watch::Sender<bool>,
    writer: Arc<Mutex<()>>,
}

impl MissingRows {
    /// Reads the state from the row store. Blocks the calling thread.
    pub(crate) fn load(rows: &dyn RowStore, shard: ShardId) -> io::Result<Self> {
        Ok(Self {
            any: watch::Sender::new(RowGap::saved(rows, shard)?.is_some()),
            writer: Arc::default(),
        })
    }

    pub(crate) fn any(&self) -> bool {
        *self.any.borrow()
    }

    pub(crate) fn subscribe(&self) -> watch::Receiver<bool> {
        self.any.subscribe()
    }

    /// Takes the write lock of the shard's rows and its gap. Every writer needs it, also while no rows are missing.
    ///
    /// An import looks up a row before it stores its own version, and would overwrite a newer one that came in between.
    /// A snapshot transfer ends by checking that no entry was applied, which must still hold at its barrier.
    pub(crate) async fn write_lock(&self) -> OwnedMutexGuard<()> {
        self.writer.clone().lock_owned().await
    }

    /// Durably records that the rows up to log index `up_to` are missing. The caller must hold the write lock.
    pub(crate) fn begin(&self, rows: &dyn RowStore, shard: ShardId, up_to: u64) -> io::Result<()> {
        self.any.send_replace(true);
        // The snapshot of an earlier transfer may be newer, and may still be installed.
        let up_to = RowGap::saved(rows, shard)?.map_or(up_to, |earlier| earlier.up_to.max(up_to));
        RowGap::save(Some(&RowGap { up_to, cursor: None }), rows, shard)?;
        rows.barrier(shard, 0)
    }

    /// Returns the gap. If none is left, makes the rows durable and lets the replica use them. The caller must hold the
    /// write lock.
    pub(crate) fn remaining(&self, rows: &dyn RowStore, shard: ShardId) -> io::Result<Option<RowGap>> {
        let gap = RowGap::saved(rows, shard)?;
        if gap.is_none() {
            rows.barrier(shard, 0)?;
            self.any.send_replace(false);
        }
        Ok(gap)
    }
}
