//! Tests of a row store with a storage key.

use std::fs;
use std::path::Path;

use bytes::Bytes;

use super::{RowsOpened, SledRows, database};
use crate::state_machine::{RUN_TABLES_FROM, Row, ShardId};
use crate::storage::RowStore;
use crate::storage::encryption::StorageKey;

const SHARD: ShardId = ShardId(1);
const TABLES: [u8; 2] = [1, RUN_TABLES_FROM];
const MARKER: &[u8] = b"ada@example.com";

fn open(dir: &Path, key: Option<u8>) -> SledRows {
    let key = key.map(|byte| StorageKey::new(&[byte; 32]));
    match SledRows::open_with_key(dir, key).unwrap() {
        RowsOpened::Ready(rows) => rows,
        RowsOpened::Resync { reason, .. } => panic!("{reason}"),
    }
}

fn key(number: u64) -> Vec<u8> {
    [MARKER, &number.to_be_bytes()[..]].concat()
}

/// Writes the rows of log entry `index`, which are 500 in each table.
fn fill(rows: &SledRows, index: u64) {
    let row = |table, number| Row {
        table,
        key: key(number),
        value: Some(Bytes::from_static(MARKER)),
    };
    let of_table = |table| (index * 500..index * 500 + 500).map(move |number| row(table, number));
    rows.write(SHARD, index, TABLES.into_iter().flat_map(of_table).collect())
        .unwrap();
    rows.barrier(SHARD, index).unwrap();
}

fn counts(rows: &SledRows) -> [u64; 2] {
    TABLES.map(|table| rows.count(SHARD, table, MARKER).unwrap().0)
}

fn shows_marker(path: &Path) -> bool {
    match fs::read_dir(path) {
        Ok(mut entries) => entries.any(|entry| shows_marker(&entry.unwrap().path())),
        Err(_) => fs::read(path).unwrap().windows(MARKER.len()).any(|part| part == MARKER),
    }
}

#[test]
fn a_storage_key_hides_the_keys_and_values_of_old_and_new_rows() {
    for version in [1, 2] {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(dir.path(), None);
        rows.set_log_version(version);
        fill(&rows, 1);
        drop(rows);
        assert!(shows_marker(dir.path()));

        let rows = open(dir.path(), Some(1));
        fill(&rows, 2);
        let db = rows.shared.database();
        db.flush_memtable(db.lsm().unwrap()).unwrap();
        drop(db);
        fill(&rows, 3);
        // One row each from the base file, a sorted file and the journal.
        for number in [500, 1_000, 1_500] {
            assert_eq!(rows.get(SHARD, 1, &key(number)).unwrap().as_deref(), Some(MARKER));
            assert_eq!(rows.evict(SHARD, 1, &key(number), 3).unwrap(), 1);
            assert_eq!(rows.get(SHARD, 1, &key(number)).unwrap(), None);
        }
        rows.barrier(SHARD, 4).unwrap();
        drop(rows);
        assert!(!shows_marker(dir.path()));

        let rows = open(dir.path(), Some(1));
        assert_eq!(counts(&rows), [1_497, 1_500]);
        assert_eq!(rows.durable_index(SHARD).unwrap(), 4);
        rows.verify(&|| true).unwrap();
    }
}

#[test]
fn imported_rows_are_encrypted_with_the_receivers_key() {
    let (from, to) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (source, target) = (open(from.path(), Some(1)), open(to.path(), Some(2)));
    fill(&source, 1);
    let (page, next) = source.export(SHARD, 0, 1, None, 1 << 20).unwrap();
    assert_eq!(next, None);
    target.import(SHARD, &page).unwrap();
    target.barrier(SHARD, 1).unwrap();
    assert!(target.shared.database().base_bytes() > 0, "the import file was used");
    drop(target);
    let sled = database::open_sled(&database::directory(to.path(), 0)).unwrap();
    let is_empty = sled.open_tree("imports").unwrap().is_empty();
    assert!(is_empty, "version 1.0.0 would take the entries for damage");
    drop(sled);
    assert!(!shows_marker(to.path()));
    assert_eq!(counts(&open(to.path(), Some(2))), [500, 500]);
}

#[test]
fn a_missing_or_wrong_storage_key_quarantines_nothing() {
    let dir = tempfile::tempdir().unwrap();
    fill(&open(dir.path(), Some(1)), 1);
    for key in [None, Some(StorageKey::new(&[2; 32]))] {
        assert!(SledRows::open_with_key(dir.path(), key).is_err_and(|error| !error.is_loss()));
    }
    assert_eq!(counts(&open(dir.path(), Some(1))), [500, 500]);
}
