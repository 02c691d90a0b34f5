//! Keeps the rows that are overwritten during a backup, so that the backup is exactly the state at its log index.
//!
//! The row store has only the newest version of each row, and an export skips the versions that are too new. A replica
//! makes up for that from the log, but a backup has no log.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use super::rows_codec::{self, ExportPage};
use crate::limits::{ROWS_PINNED_MAX_BYTES, SNAPSHOT_CHUNK_BYTES};
use crate::state_machine::ShardId;

/// Collects the earlier versions of a shard's overwritten and deleted rows until it is dropped.
#[derive(Default)]
pub struct RowPin(Arc<Mutex<Pinned>>);

#[derive(Default)]
struct Pinned {
    first_index: u64,
    /// The log indexes that are exported, as `(after, up_to]`, once they are known.
    range: Option<(u64, u64)>,
    /// Each stored row, by its full key and the log index that replaced it.
    rows: BTreeMap<(Vec<u8>, u64), Bytes>,
    bytes: usize,
    failure: Option<&'static str>,
}

impl Pinned {
    fn keep(&mut self, key: &[u8], replaced_at: u64, stored: Bytes) {
        let written_at = rows_codec::read_row(&stored).map_or(0, |(index, _)| index);
        let is_needed = |(after, up_to): (u64, u64)| after < written_at && written_at <= up_to && up_to < replaced_at;
        if self.failure.is_some() || !self.range.is_none_or(is_needed) {
            return;
        }
        self.bytes += key.len() + stored.len();
        self.rows.insert((key.to_vec(), replaced_at), stored);
        if self.bytes > ROWS_PINNED_MAX_BYTES {
            self.fail("too many rows were changed");
        }
    }

    fn fail(&mut self, reason: &'static str) {
        self.failure = Some(reason);
        self.rows.clear();
    }
}

impl RowPin {
    /// Returns the lowest log index at which the pin can complete an export.
    pub(crate) fn first_index(&self) -> u64 {
        self.0.lock().first_index
    }

    /// Limits the pin to what an export of the log indexes in `(after, up_to]` needs.
    pub(crate) fn narrow(&self, after: u64, up_to: u64) {
        let mut pinned = self.0.lock();
        pinned.range = Some((after, up_to));
        pinned.bytes = 0;
        for ((key, replaced_at), stored) in std::mem::take(&mut pinned.rows) {
            pinned.keep(&key, replaced_at, stored);
        }
    }

    /// Calls `give` with pages of the rows that the export may have skipped. Call this after its last page.
    pub(crate) fn finish(self, mut give: impl FnMut(Vec<u8>) -> io::Result<()>) -> io::Result<()> {
        let pinned = std::mem::take(&mut *self.0.lock());
        drop(self);
        if let Some(reason) = pinned.failure {
            return Err(io::Error::other(format!("{reason} during the backup; take it again")));
        }
        let (after, up_to) = pinned.range.unwrap_or_default();
        let mut rows = pinned.rows.into_iter().peekable();
        while rows.peek().is_some() {
            let mut page = ExportPage::new(after, up_to);
            while page.len() < SNAPSHOT_CHUNK_BYTES
                && let Some(((key, _), stored)) = rows.next()
            {
                page.offer(&key, &stored)?;
            }
            give(page.finish())?;
        }
        Ok(())
    }
}

/// The pins of a row store.
#[derive(Default)]
pub(super) struct Pins(Vec<(ShardId, Weak<Mutex<Pinned>>)>);

impl Pins {
    /// Adds a pin for a shard whose last write has the log index `first_index`.
    pub(super) fn add(&mut self, shard: ShardId, first_index: u64) -> RowPin {
        let pin = RowPin::default();
        pin.0.lock().first_index = first_index;
        self.0.retain(|(_, pinned)| pinned.strong_count() > 0);
        self.0.push((shard, Arc::downgrade(&pin.0)));
        pin
    }

    /// Returns the pins of one shard, or of all shards.
    fn of(&self, shard: Option<ShardId>) -> impl Iterator<Item = Arc<Mutex<Pinned>>> {
        let pins = self
            .0
            .iter()
            .filter(move |(of, _)| shard.is_none_or(|shard| shard == *of));
        pins.filter_map(|(_, pinned)| pinned.upgrade())
    }

    pub(super) fn has(&self, shard: ShardId) -> bool {
        self.of(Some(shard)).next().is_some()
    }

    /// Offers the stored version of a row that log entry `index` is about to replace.
    pub(super) fn keep(&self, shard: ShardId, key: &[u8], index: u64, stored: &Bytes) {
        for pinned in self.of(Some(shard)) {
            pinned.lock().keep(key, index, stored.clone());
        }
    }

    /// Fails the backups of one shard, or of all shards.
    pub(super) fn fail(&self, shard: Option<ShardId>, reason: &'static str) {
        for pinned in self.of(shard) {
            pinned.lock().fail(reason);
        }
    }
}
