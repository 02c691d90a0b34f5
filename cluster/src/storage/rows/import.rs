//! Imports rows from another replica or a backup.
//!
//! sled's cost per key would dominate adding a node and restoring a backup. A sorted page whose key range is empty in
//! the store is therefore appended to the generation's import file instead, as compressed blocks. This is the idea of
//! RocksDB's `IngestExternalFile`.

use std::io;

use super::super::rows_codec;
use super::base::{BlockEncoder, ZSTD_LEVEL};
use super::{Shared, WriteBatch};
use crate::limits;
use crate::state_machine::ShardId;

/// The size below which a page is not worth the sync of the import file.
const INGEST_MIN_BYTES: usize = 8 << 10;

/// A row's full key and its stored value.
type StoredRow = (Vec<u8>, Vec<u8>);

/// Stores those of `rows` that are newer than what the store has.
pub(super) fn import(shared: &Shared, shard: ShardId, rows: Vec<StoredRow>) -> io::Result<()> {
    shared.pins.read().fail(Some(shard), "the replica received a snapshot");
    let keys = || rows.iter().map(|(key, _)| key);
    // On a new replica, one lookup for the page replaces one for each row.
    let is_vacant = match (keys().min(), keys().max()) {
        (Some(first), Some(last)) => shared.is_vacant(first, last)?,
        _ => true,
    };
    let remaining = match is_vacant {
        true if ingest(shared, &rows)? => Vec::new(),
        true => rows,
        false => newer_rows(shared, rows)?,
    };
    // Even without rows, this records that the index of the shard's newest row is no longer known.
    let put = |batch: &mut WriteBatch| remaining.iter().for_each(|(key, stored)| batch.put(key, [&[], stored]));
    shared.enqueue(shard, None, put)
}

fn newer_rows(shared: &Shared, rows: Vec<StoredRow>) -> io::Result<Vec<StoredRow>> {
    let index_of = |stored: &[u8]| rows_codec::read_row(stored).map(|(index, _)| index);
    let mut newer = Vec::new();
    for (key, stored) in rows {
        let present = shared.stored(&key)?.as_deref().map(index_of).transpose();
        if present.map_err(|error| shared.damaged(error))? < Some(index_of(&stored)?) {
            newer.push((key, stored));
        }
    }
    Ok(newer)
}

/// Appends `rows` to the import file. Returns `false`, without storing any, if they have to go through sled.
fn ingest(shared: &Shared, rows: &[StoredRow]) -> io::Result<bool> {
    let bytes: usize = rows.iter().map(|(key, stored)| key.len() + stored.len()).sum();
    if bytes < INGEST_MIN_BYTES || !rows.is_sorted_by(|earlier, later| earlier.0 < later.0) {
        return Ok(false);
    }
    let mut encoder = BlockEncoder::new(ZSTD_LEVEL, shared.storage_key.as_ref())?;
    let (mut packer, mut blocks) = (Packer::default(), Vec::new());
    let mut push = |key: &[u8], value: &[u8]| encoder.push(key, value).map(|block| blocks.extend(block));
    for (key, stored) in rows {
        packer.push(&mut push, key, stored)?;
    }
    packer.finish_run(&mut push)?;
    blocks.extend(encoder.finish_block()?);

    let writing = shared.writing.lock();
    // A running compaction may already have scanned past these keys.
    if writing.next.is_some() {
        return Ok(false);
    }
    shared.with_sled("kv_write", |db| db.ingest(&rows[0].0, packer.last_row, &blocks))
}

/// Receives a key and its value in the layout of sled.
type Output<'a> = &'a mut dyn FnMut(&[u8], &[u8]) -> io::Result<()>;

/// Packs consecutive rows of append-only tables into runs. Rows must be in ascending order.
#[derive(Default)]
struct Packer<'a> {
    /// The key of the last row.
    last_row: &'a [u8],
    /// The key and value of the run that ends with the last row, if that is in an append-only table.
    run: Option<(&'a [u8], Vec<u8>)>,
}

impl<'a> Packer<'a> {
    fn push(&mut self, output: Output<'_>, key: &'a [u8], stored: &[u8]) -> io::Result<()> {
        if rows_codec::is_in_run(key) {
            let (prefix, number) = rows_codec::split_run_key(key)?;
            if !self.continues_run(prefix, number, stored)? {
                self.finish_run(output)?;
            }
            let (_, run) = self.run.get_or_insert_with(|| (key, Vec::new()));
            rows_codec::add_to_run(run, number, [&[], stored]);
        } else {
            self.finish_run(output)?;
            output(key, stored)?;
        }
        self.last_row = key;
        Ok(())
    }

    fn continues_run(&self, prefix: &[u8], number: u64, stored: &[u8]) -> io::Result<bool> {
        let Some((_, run)) = &self.run else {
            return Ok(false);
        };
        let (last_prefix, last_number) = rows_codec::split_run_key(self.last_row)?;
        Ok(last_prefix == prefix
            && last_number.checked_add(1) == Some(number)
            && run.len() + stored.len() <= limits::ROWS_RUN_MAX_BYTES)
    }

    fn finish_run(&mut self, output: Output<'_>) -> io::Result<()> {
        self.run.take().map_or(Ok(()), |(key, run)| output(key, &run))
    }
}
