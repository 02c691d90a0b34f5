//! The child processes of the power failure tests. Writers print what was acknowledged, and readers print what they
//! find on disk.

use std::io::{self, Read, Write};
use std::path::Path;

use bytes::Bytes;
use cluster::state_machine::{RUN_TABLES_FROM, Row, ShardId};
use cluster::storage::log::WalLog;
use cluster::storage::rows::{RowsOpened, SledRows};
use cluster::storage::snapshot::{SnapshotMeta, SnapshotStore};
use cluster::storage::{self, LogEngine, LogPosition, OnFlushed, RowStore};
use cluster::version::{FIRST, ROW_JOURNAL};

/// The environment variable that selects what a child process does, such as `write-log` or `read-rows`.
pub(super) const ROLE: &str = "KAIWA_POWER_CUT_ROLE";
pub(super) const DIR: &str = "KAIWA_POWER_CUT_FOLDER";
pub(super) const SIZES: &str = "KAIWA_POWER_CUT_SIZES";

const MARK: &str = "power-cut:";
const COMPACT_ALWAYS: &str = "rows::compact_always";
const SHARD: ShardId = ShardId(7);

pub(super) fn play(role: &str, dir: &Path) {
    match role {
        "write-log" => write_log(dir),
        "read-log" => read_log(dir),
        "write-rows" => write_rows(dir, ROW_JOURNAL, None),
        "write-version-1-rows" => write_rows(dir, FIRST, None),
        "write-compacted-rows" => write_rows(dir, ROW_JOURNAL, Some(COMPACT_ALWAYS)),
        "write-merged-rows" => write_rows(dir, ROW_JOURNAL, Some("rows::flush_always")),
        "read-rows" | "read-version-1-rows" | "read-compacted-rows" | "read-merged-rows" => read_rows(dir),
        "write-imports" => write_imports(dir),
        "read-imports" => read_imports(dir),
        _ => panic!("unknown role {role}"),
    }
}

/// Reports a write that was acknowledged or found on disk by printing a line for the parent process. Panics if stdout
/// is closed.
fn say(kind: &str, number: u64) {
    let mut output = io::stdout().lock();
    writeln!(output, "{MARK} {kind} {number}")
        .and_then(|()| output.flush())
        .unwrap();
}

pub(super) fn parse(line: &str) -> Option<(String, u64)> {
    // The test harness may have printed a prefix on the same line.
    let (_, report) = line.split_once(MARK)?;
    let (kind, number) = report.trim().split_once(' ')?;
    Some((kind.to_owned(), number.parse().ok()?))
}

fn is_large() -> bool {
    std::env::var(SIZES).is_ok_and(|sizes| sizes == "large")
}

fn position(index: u64) -> LogPosition {
    LogPosition {
        term: 1 + index / 1_000,
        leader: 1,
        index,
    }
}

fn content(index: u64, bytes: usize) -> Bytes {
    (0..bytes as u64)
        .map(|n| (index.wrapping_mul(31) ^ n.wrapping_mul(7)) as u8)
        .collect()
}

fn entry_bytes(index: u64) -> usize {
    if is_large() {
        300_000
    } else {
        100 + (index * 37 % 2_000) as usize
    }
}

fn flushed(call: impl FnOnce(OnFlushed) -> io::Result<()>) {
    storage::flushed(call).unwrap();
}

fn write_log(dir: &Path) {
    let log = WalLog::open(dir).unwrap();
    let mut next = 0;
    for round in 0_u64.. {
        if round % 3 == 0 {
            flushed(|done| log.save_vote(round.to_be_bytes().to_vec().into(), done));
            say("vote", round);
        }
        let count = if is_large() { 1 } else { 1 + round % 16 };
        let entries = (next..next + count).map(|index| (position(index), content(index, entry_bytes(index))));
        flushed(|done| log.append(entries.collect(), done));
        next += count;
        say("entries", next);
        log.save_committed(Some(position(next - 1))).unwrap();
        if round % 40 == 39 {
            flushed(|done| log.purge(position(next - 10), done));
            say("purged", next - 10);
        }
    }
}

fn read_log(dir: &Path) {
    let log = WalLog::open(dir).unwrap();
    let state = log.state().unwrap();
    if let Some(vote) = state.vote {
        say("vote", u64::from_be_bytes(vote[..].try_into().unwrap()));
    }
    let first = state.purged.map_or(0, |purged| purged.index + 1);
    let entries = log.read(0, u64::MAX).unwrap();
    for (expected, (found, bytes)) in (first..).zip(&entries) {
        assert_eq!(*found, position(expected));
        assert_eq!(*bytes, content(expected, entry_bytes(expected)), "entry {expected}");
    }
    assert!(state.committed <= state.last);
    say("entries", first + entries.len() as u64);
    say("purged", first.saturating_sub(1));
    // The recovered log must also accept writes.
    let next = first + entries.len() as u64;
    flushed(|done| log.append(vec![(position(next), content(next, 10))], done));
}

/// Returns the row changes for a log index: eight inserts, two rows of an append-only table and, after index 5, the
/// deletion of an earlier row. Some entries also overwrite more rows than fit in one sled batch.
fn rows_of(index: u64) -> Vec<Row> {
    let row = |n: u64| {
        let bytes = if is_large() && n < 2 { 50_000 } else { 1_000 };
        let key = [index.to_be_bytes(), n.to_be_bytes()].concat();
        Row {
            table: 1,
            key,
            value: Some(content(index + n, bytes)),
        }
    };
    let mut rows: Vec<Row> = (0..8).map(row).collect();
    rows.extend([index % 3, 3].map(|prefix| Row {
        table: RUN_TABLES_FROM,
        key: [prefix.to_be_bytes(), index.to_be_bytes()].concat(),
        value: Some(content(index + prefix, 300)),
    }));
    if index % 10 == 3 {
        rows.extend((0..300_u64).map(|n| Row {
            table: 2,
            key: n.to_be_bytes().to_vec(),
            value: Some(content(index + n, 8)),
        }));
    }
    if index > 5 {
        rows.push(Row {
            table: 1,
            key: [(index - 5).to_be_bytes(), 3_u64.to_be_bytes()].concat(),
            value: None,
        });
    }
    rows
}

fn open_rows(dir: &Path) -> SledRows {
    match SledRows::open(&dir.join("rows")).unwrap() {
        RowsOpened::Ready(rows) => rows,
        RowsOpened::Resync { reason, .. } => panic!("the rows are damaged: {reason}"),
    }
}

fn write_rows(dir: &Path, log_version: u16, failpoint: Option<&str>) {
    if let Some(failpoint) = failpoint {
        fail::cfg(failpoint, "return").unwrap();
    }
    let rows = open_rows(dir);
    let snapshots = SnapshotStore::open(&dir.join("snapshots"), SHARD).unwrap();
    // The parent's deadline fails the test if compactions do not run.
    while failpoint == Some(COMPACT_ALWAYS) && dir.join("rows/sled").exists() {
        std::thread::sleep(std::time::Duration::from_millis(1));
    }
    for index in 1_u64.. {
        // Early cuts hit the upgrade.
        rows.set_log_version(if index > 4 { log_version } else { FIRST });
        rows.write(SHARD, index, rows_of(index)).unwrap();
        if index % 4 == 0 {
            rows.barrier(SHARD, index).unwrap();
            say("rows", index);
        }
        if index % 12 == 0 {
            let meta = SnapshotMeta {
                position: position(index),
                membership: Bytes::new(),
                digest: index,
            };
            snapshots
                .publish(meta, Box::new(move |to| to.write_all(&content(index, 50_000))))
                .unwrap();
            say("snapshot", index);
            snapshots.prune(2).unwrap();
        }
    }
}

fn read_rows(dir: &Path) {
    let rows = open_rows(dir);
    let durable = rows.durable_index(SHARD).unwrap();
    let mut expected = std::collections::BTreeMap::new();
    for row in (1..=durable).flat_map(rows_of) {
        match row.value {
            Some(value) => drop(expected.insert((row.table, row.key), value)),
            None => drop(expected.remove(&(row.table, row.key))),
        }
    }
    let mut found = Vec::new();
    for table in [1, 2, RUN_TABLES_FROM] {
        let of_table = rows.scan(SHARD, table, &[], &[255; 17], usize::MAX).unwrap();
        found.extend(of_table.into_iter().map(|(key, value)| ((table, key), value)));
    }
    assert_eq!(found.len(), expected.len(), "rows at {durable}");
    for ((found_key, found), (key, value)) in found.into_iter().zip(expected) {
        assert_eq!(found_key, key);
        assert!(found == value, "row {key:?} at {durable}");
    }
    say("rows", durable);
    let snapshots = SnapshotStore::open(&dir.join("snapshots"), SHARD).unwrap();
    if let Some(latest) = snapshots.latest() {
        let index = latest.meta.position.index;
        assert!(index <= durable, "a snapshot at {index} without its rows");
        let mut state = Vec::new();
        snapshots
            .open_reader(latest.meta.position)
            .unwrap()
            .read_to_end(&mut state)
            .unwrap();
        assert!(state == content(index, 50_000));
        say("snapshot", index);
    }
    // The recovered row store must also accept writes.
    rows.write(SHARD, durable + 1, rows_of(durable + 1)).unwrap();
    rows.barrier(SHARD, durable + 1).unwrap();
}

/// Returns a row that is large enough for its page to bypass sled.
fn imported_row(index: u64) -> Row {
    Row {
        table: 1,
        key: index.to_be_bytes().to_vec(),
        value: Some(content(index, 20_000)),
    }
}

fn write_imports(dir: &Path) {
    let (source, rows) = (open_rows(&dir.join("source")), open_rows(dir));
    for index in 1_u64.. {
        source.write(SHARD, index, vec![imported_row(index)]).unwrap();
        source.barrier(SHARD, index).unwrap();
        let (page, _) = source.export(SHARD, index - 1, index, None, usize::MAX).unwrap();
        rows.import(SHARD, &page).unwrap();
        rows.barrier(SHARD, index).unwrap();
        say("imports", index);
    }
}

fn read_imports(dir: &Path) {
    let rows = open_rows(dir);
    let durable = rows.durable_index(SHARD).unwrap();
    for row in (1..=durable).map(imported_row) {
        assert!(rows.get(SHARD, 1, &row.key).unwrap() == row.value, "row {:?}", row.key);
    }
    say("imports", durable);
}
