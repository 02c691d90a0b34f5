//! Fills an empty store by writing exported rows directly to a base file, which avoids sled's cost per key.
//!
//! A load is a compaction that takes its rows from the pages instead of the current generation, so it is equally safe
//! against crashes. Rows that arrive out of order are imported through sled afterward.

use std::io;

use super::super::{PageSource, rows_codec};
use super::base::BaseWriter;
use super::database::Database;
use super::{Shared, compaction};
use crate::limits;

/// Implements [`RowStore::load`](super::RowStore::load).
pub(super) fn load(shared: &Shared, source: &mut PageSource<'_>) -> io::Result<()> {
    shared.wait_until_written()?;
    if !is_empty(shared, &shared.database())? {
        return source(&mut |shard, page| shared.import(shard, rows_codec::read_export(shard, page)?));
    }
    let mut late = Vec::new();
    compaction::replace(shared, &|_| Ok(()), |old, base| {
        // Only changes from here on reach the next generation. An earlier one must not be dropped silently.
        if !is_empty(shared, old)? {
            return Err(io::Error::other("the row store was written to during a load"));
        }
        let mut packer = Packer::default();
        source(&mut |shard, page| {
            let mut out_of_order = Vec::new();
            for (key, stored) in rows_codec::read_export(shard, page)? {
                if key > packer.last_row {
                    packer.push(base, key, &stored)?;
                } else {
                    out_of_order.push((key, stored));
                }
            }
            if !out_of_order.is_empty() {
                late.push((shard, out_of_order));
            }
            Ok(())
        })?;
        packer.finish_run(base)
    })?;
    // An import skips the rows that the base file already has, so it creates no overlapping runs.
    late.into_iter()
        .try_for_each(|(shard, rows)| shared.import(shard, rows))
}

/// Returns whether `db` has no row and no applied index.
fn is_empty(shared: &Shared, db: &Database) -> io::Result<bool> {
    shared.guarded("kv_scan", || {
        for pair in db.range(&[], None) {
            let (key, _) = pair?;
            if key[..] != *rows_codec::SCHEMA_KEY {
                return Ok(false);
            }
        }
        Ok(true)
    })
}

/// Writes ascending rows to a base file, and packs consecutive rows of append-only tables into runs.
#[derive(Default)]
struct Packer {
    /// The key of the last row.
    last_row: Vec<u8>,
    /// The key and value of the run that ends with the last row, if that is in an append-only table.
    run: Option<(Vec<u8>, Vec<u8>)>,
}

impl Packer {
    fn push(&mut self, base: &mut BaseWriter, key: Vec<u8>, stored: &[u8]) -> io::Result<()> {
        if rows_codec::is_in_run(&key) {
            let (prefix, number) = rows_codec::split_run_key(&key)?;
            if !self.continues_run(prefix, number, stored)? {
                self.finish_run(base)?;
            }
            let (_, run) = self.run.get_or_insert_with(|| (key.clone(), Vec::new()));
            rows_codec::add_to_run(run, number, [&[], stored]);
        } else {
            self.finish_run(base)?;
            base.push(&key, stored)?;
        }
        self.last_row = key;
        Ok(())
    }

    fn continues_run(&self, prefix: &[u8], number: u64, stored: &[u8]) -> io::Result<bool> {
        let Some((_, run)) = &self.run else {
            return Ok(false);
        };
        let (last_prefix, last_number) = rows_codec::split_run_key(&self.last_row)?;
        Ok(last_prefix == prefix
            && last_number.checked_add(1) == Some(number)
            && run.len() + stored.len() <= limits::ROWS_RUN_MAX_BYTES)
    }

    fn finish_run(&mut self, base: &mut BaseWriter) -> io::Result<()> {
        self.run.take().map_or(Ok(()), |(key, run)| base.push(&key, &run))
    }
}
