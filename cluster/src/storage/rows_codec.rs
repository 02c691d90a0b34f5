//! The encoding of rows in storage and in export pages.
//!
//! Sizes are in bytes, and all numbers are big-endian.
//!
//! | Key | Value |
//! |---|---|
//! | `"i"` | The checksum of the base file (8), if there is one |
//! | `"j"` | The LSM tree's manifest, if there is a tree |
//! | `"k"` | Schema version (2) |
//! | Shard (4) | The shard's applied index (8) |
//! | Shard (4), table (1), key | Log index of the write (8), value |
//! | The same, in a table of runs | For each row of the run: sequence number (8), length (4), log index and value |
//!
//! A deleted row remains as a tombstone, so that exports carry the deletion to other replicas. A tombstone is an index
//! with its highest bit set and no value.

use std::io;

use xxhash_rust::xxh3::xxh3_64;

use super::RowVersion;
use crate::limits;
use crate::state_machine::{RUN_TABLES_FROM, Row, ShardId};

pub(super) const SCHEMA_KEY: &[u8] = b"k";
pub(super) const BASE_KEY: &[u8] = b"i";
pub(super) const MANIFEST_KEY: &[u8] = b"j";
/// The schema of version 1.0.0, which refuses any other.
pub(super) const SCHEMA: u16 = 3;
pub(super) const SCHEMA_WITH_LSM: u16 = 4;
/// The schema of a generation whose files are encrypted. It always has an LSM tree.
pub(super) const SCHEMA_ENCRYPTED: u16 = 5;
const EXPORT_SCHEMA: u16 = 1;
const REMOVED: u64 = 1 << 63;
/// The size in bytes of the sequence number and length that precede each row in a run (consecutive rows stored as one
/// value).
pub(super) const IN_RUN_HEAD_BYTES: usize = 12;

pub(super) fn applied_key(shard: ShardId) -> [u8; 4] {
    shard.0.to_be_bytes()
}

pub(super) fn row_key(shard: ShardId, table: u8, key: &[u8]) -> Vec<u8> {
    let mut row_key = Vec::with_capacity(5 + key.len());
    put_row_key(&mut row_key, shard, table, key);
    row_key
}

/// Writes a row's full key (shard, table and `key`) into the buffer `room`, replacing its content.
pub(super) fn put_row_key(room: &mut Vec<u8>, shard: ShardId, table: u8, key: &[u8]) {
    room.clear();
    room.extend_from_slice(&applied_key(shard));
    room.push(table);
    room.extend_from_slice(key);
}

/// Returns the exclusive upper bound of the keys in `shard`, or `None` for the highest shard ID.
pub(super) fn shard_end(shard: ShardId) -> Option<[u8; 4]> {
    shard.0.checked_add(1).map(u32::to_be_bytes)
}

/// Returns whether `key`, which includes the shard and table, belongs to a table that packs consecutive rows into one
/// value.
pub(super) fn is_in_run(key: &[u8]) -> bool {
    key.get(4).is_some_and(|table| *table >= RUN_TABLES_FROM)
}

/// Splits a row's key into its prefix, which consecutive rows share, and its trailing sequence number.
pub(super) fn split_run_key(key: &[u8]) -> io::Result<(&[u8], u64)> {
    match key.split_last_chunk::<8>() {
        Some((shared, number)) if shared.len() >= 5 => Ok((shared, u64::from_be_bytes(*number))),
        _ => Err(damaged("a row key is missing its sequence number")),
    }
}

/// Appends a row to `run`, a value that packs consecutive rows. The row is stored as its sequence number, its length,
/// `head` and `value`.
pub(super) fn add_to_run(run: &mut Vec<u8>, number: u64, [head, value]: [&[u8]; 2]) {
    let length = head.len() + value.len();
    run.reserve(IN_RUN_HEAD_BYTES + length);
    run.extend_from_slice(&number.to_be_bytes());
    // A stored row is far below 4 GiB.
    run.extend_from_slice(&(length as u32).to_be_bytes());
    run.extend_from_slice(head);
    run.extend_from_slice(value);
}

/// Decodes a value that packs consecutive rows, and returns each row's sequence number and stored value in order.
fn read_run(mut run: &[u8]) -> impl Iterator<Item = io::Result<(u64, &[u8])>> {
    std::iter::from_fn(move || {
        if run.is_empty() {
            return None;
        }
        let mut next = || {
            let (number, rest) = run.split_first_chunk::<8>()?;
            let (length, rest) = rest.split_first_chunk::<4>()?;
            let (stored, rest) = rest.split_at_checked(u32::from_be_bytes(*length) as usize)?;
            run = rest;
            Some((u64::from_be_bytes(*number), stored))
        };
        let row = next();
        if row.is_none() {
            run = &[];
        }
        Some(row.ok_or_else(|| damaged("a stored group of rows is truncated")))
    })
}

/// Calls `give` with the full key and stored value of each row in a sled value. Stops and returns `false` if `give`
/// returns `false`.
pub(super) fn each_row<'a>(
    key: &[u8],
    kept: &'a [u8],
    mut give: impl FnMut(&[u8], &'a [u8]) -> io::Result<bool>,
) -> io::Result<bool> {
    if !is_in_run(key) {
        return give(key, kept);
    }
    let (shared, _) = split_run_key(key)?;
    let mut whole = key.to_vec();
    for row in read_run(kept) {
        let (number, stored) = row?;
        whole[shared.len()..].copy_from_slice(&number.to_be_bytes());
        if !give(&whole, stored)? {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Validates a row and returns its full key and stored value.
pub(super) fn stored_row(shard: ShardId, index: u64, row: &Row) -> io::Result<(Vec<u8>, Vec<u8>)> {
    check(row)?;
    let (head, value) = stored_parts(index, row);
    Ok((row_key(shard, row.table, &row.key), [&head, value].concat()))
}

/// Returns the two parts of a row's stored value: the encoded log index and the payload. A deleted row has a flag in
/// the index and an empty payload.
pub(super) fn stored_parts(index: u64, row: &Row) -> ([u8; 8], &[u8]) {
    match &row.value {
        Some(value) => (index.to_be_bytes(), value),
        None => ((index | REMOVED).to_be_bytes(), &[]),
    }
}

/// Checks that a row is within the size limits. A row in an append-only table must also have a value and a sequence
/// number.
pub(super) fn check(row: &Row) -> io::Result<()> {
    let value_len = row.value.as_ref().map_or(0, |value| value.len());
    if value_len > limits::ROW_VALUE_MAX_BYTES || row.key.len() > limits::ROW_KEY_MAX_BYTES {
        let reason = format!(
            "a row in table {} is too large: its key has {} bytes and its value has {value_len} bytes",
            row.table,
            row.key.len()
        );
        return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
    }
    if row.table >= RUN_TABLES_FROM && (row.key.len() < 8 || row.value.is_none()) {
        let reason = format!(
            "a row in append-only table {} needs a value and a sequence number",
            row.table
        );
        return Err(io::Error::new(io::ErrorKind::InvalidInput, reason));
    }
    Ok(())
}

/// Decodes a stored row into the log index that wrote it and its value, which is `None` for a tombstone.
pub(super) fn read_row(stored: &[u8]) -> io::Result<(u64, Option<&[u8]>)> {
    let (head, value) = stored
        .split_first_chunk::<8>()
        .ok_or_else(|| damaged("a stored row is truncated"))?;
    let index = u64::from_be_bytes(*head);
    if index & REMOVED == 0 {
        Ok((index, Some(value)))
    } else {
        Ok((index & !REMOVED, None))
    }
}

/// Returns the version of a stored row. `key` includes the shard and table.
pub(super) fn version(key: &[u8], stored: &[u8]) -> io::Result<RowVersion> {
    let (index, value) = read_row(stored)?;
    Ok(RowVersion {
        key: key[5..].to_vec(),
        index,
        is_deleted: value.is_none(),
    })
}

pub(super) fn read_number(stored: &[u8]) -> io::Result<u64> {
    Ok(u64::from_be_bytes(stored.try_into().map_err(|_| {
        damaged("a stored log index or file offset is not 8 bytes long")
    })?))
}

pub(super) fn damaged(what: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, what.to_owned())
}

/// A page of exported rows.
///
/// It holds a 2-byte schema version, the rows, and an 8-byte checksum. Each row is its key (without the shard) and its
/// stored value, each prefixed with a 4-byte length.
pub(super) struct ExportPage {
    bytes: Vec<u8>,
    after: u64,
    up_to: u64,
}

impl ExportPage {
    pub(super) fn new(after: u64, up_to: u64) -> Self {
        Self {
            bytes: EXPORT_SCHEMA.to_be_bytes().to_vec(),
            after,
            up_to,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Adds a row to the export page if the log index that wrote it is in the exported range. `key` includes the shard
    /// and table.
    pub(super) fn offer(&mut self, key: &[u8], stored: &[u8]) -> io::Result<()> {
        let (index, value) = read_row(stored)?;
        // A full export needs no tombstones.
        let is_wanted = index > self.after && index <= self.up_to && (value.is_some() || self.after > 0);
        if is_wanted { self.take(key, stored) } else { Ok(()) }
    }

    fn take(&mut self, key: &[u8], stored: &[u8]) -> io::Result<()> {
        for part in [&key[4..], stored] {
            let length = u32::try_from(part.len()).map_err(|_| damaged("a row is too large to export"))?;
            self.bytes.extend_from_slice(&length.to_be_bytes());
            self.bytes.extend_from_slice(part);
        }
        Ok(())
    }

    pub(super) fn finish(mut self) -> Vec<u8> {
        let checksum = xxh3_64(&self.bytes);
        self.bytes.extend_from_slice(&checksum.to_be_bytes());
        self.bytes
    }
}

/// Returns a copy of an encoded [`ExportPage`] with only the rows that `is_wanted` accepts. The predicate receives each
/// row's table and key.
pub(crate) fn rows_that(shard: ShardId, exported: &[u8], is_wanted: impl Fn(u8, &[u8]) -> bool) -> io::Result<Vec<u8>> {
    let mut page = ExportPage::new(0, u64::MAX);
    for (key, stored) in read_export(shard, exported)? {
        if is_wanted(key[4], &key[5..]) {
            page.take(&key, &stored)?;
        }
    }
    Ok(page.finish())
}

/// Calls `visit` with the table, key and value of each row in an encoded [`ExportPage`]. A tombstone has no value.
pub(crate) fn visit_rows(
    shard: ShardId,
    exported: &[u8],
    mut visit: impl FnMut(u8, &[u8], Option<&[u8]>),
) -> io::Result<()> {
    for (key, stored) in read_export(shard, exported)? {
        visit(key[4], &key[5..], read_row(&stored)?.1);
    }
    Ok(())
}

/// Returns a copy of an encoded [`ExportPage`] with only the rows that were written after the log index that `known`
/// returns for their full key.
pub(crate) fn rows_newer_than(shard: ShardId, exported: &[u8], known: impl Fn(&[u8]) -> u64) -> io::Result<Vec<u8>> {
    let mut page = ExportPage::new(0, u64::MAX);
    for (key, stored) in read_export(shard, exported)? {
        if read_row(&stored)?.0 > known(&key) {
            page.take(&key, &stored)?;
        }
    }
    Ok(page.finish())
}

/// Verifies and decodes an [`ExportPage`]. Returns each row's key, prefixed with `shard`, and its stored value.
pub(super) fn read_export(shard: ShardId, exported: &[u8]) -> io::Result<Vec<(Vec<u8>, Vec<u8>)>> {
    let (body, checksum) = exported
        .split_last_chunk::<8>()
        .ok_or_else(|| damaged("a page of exported rows is truncated"))?;
    if xxh3_64(body) != u64::from_be_bytes(*checksum) {
        return Err(damaged("a page of exported rows has an invalid checksum"));
    }
    let (schema, mut rest) = body
        .split_first_chunk::<2>()
        .ok_or_else(|| damaged("a page of exported rows is truncated"))?;
    if u16::from_be_bytes(*schema) != EXPORT_SCHEMA {
        return Err(damaged("a page of exported rows has an unsupported schema"));
    }
    let mut part = || -> io::Result<Option<&[u8]>> {
        let Some((length, bytes)) = rest.split_first_chunk::<4>() else {
            return Ok(None);
        };
        let length = u32::from_be_bytes(*length) as usize;
        let (part, after) = bytes
            .split_at_checked(length)
            .ok_or_else(|| damaged("an exported row is truncated"))?;
        rest = after;
        Ok(Some(part))
    };
    let mut rows = Vec::new();
    while let Some(key) = part()? {
        let stored = part()?.ok_or_else(|| damaged("an exported row has no value"))?;
        read_row(stored)?;
        let mut whole_key = applied_key(shard).to_vec();
        whole_key.extend_from_slice(key);
        if whole_key.len() < 5 {
            return Err(damaged("an exported row's key is too short to identify its table"));
        }
        rows.push((whole_key, stored.to_vec()));
    }
    Ok(rows)
}
