mod lsm;
mod reads;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use bytes::Bytes;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use super::super::{RowsOpened, SledRows};
use super::*;
use crate::state_machine::{RUN_TABLES_FROM, Row, ShardId};
use crate::storage::{RowStore, rows_codec};
use crate::version::{FIRST, ROW_JOURNAL};

const SHARD: ShardId = ShardId(1);

const STEPS: [&str; 4] = [COPYING, COPIED, SWITCHING, SWITCHED];

fn open(dir: &Path) -> SledRows {
    open_at(dir, ROW_JOURNAL)
}

/// Opens a store without its compaction thread, so that only the test compacts it.
fn open_at(dir: &Path, log_version: u16) -> SledRows {
    let RowsOpened::Ready(mut rows) = SledRows::open(dir).unwrap() else {
        panic!("the store should be intact");
    };
    rows.shared.is_closing.store(true, Ordering::Relaxed);
    let compactor = rows.compactor.take().unwrap();
    compactor.thread().unpark();
    compactor.join().unwrap();
    rows.set_log_version(log_version);
    rows
}

fn key(number: u64) -> Vec<u8> {
    number.to_be_bytes().to_vec()
}

fn row(table: u8, number: u64, index: u64) -> Row {
    let (key, value) = (key(number), Some(Bytes::from(key(index).repeat(16))));
    Row { table, key, value }
}

/// Returns the log index of each row of a table.
fn content(rows: &SledRows, table: u8) -> BTreeMap<Vec<u8>, u64> {
    let found = rows.versions(SHARD, table, &[], &[0xff], usize::MAX).unwrap();
    found.into_iter().map(|row| (row.key, row.index)).collect()
}

fn fill_and_compact(rows: &SledRows, count: u64) {
    let all = (0..count).map(|number| row(1, number, 1));
    rows.write(SHARD, 1, all.collect()).unwrap();
    rows.barrier(SHARD, 1).unwrap();
    compact(&rows.shared, &|_| Ok(())).unwrap();
}

#[test]
fn writes_and_removals_during_compactions_survive_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let rows = open(dir.path());
    fill_and_compact(&rows, 2_000);
    let mut expected: BTreeMap<Vec<u8>, u64> = (0..2_000).map(|number| (key(number), 1)).collect();
    let mut index = 1;
    thread::scope(|scope| {
        let compactions = scope.spawn(|| (0..3).try_for_each(|_| compact(&rows.shared, &|_| Ok(()))));
        while index < 10 || !compactions.is_finished() {
            index += 1;
            let (written, removed) = (index * 37 % 3_000, index * 101 % 3_000);
            rows.write(SHARD, index, vec![row(1, written, index)]).unwrap();
            expected.insert(key(written), index);
            rows.evict(SHARD, 1, &key(removed), index).unwrap();
            expected.remove(&key(removed));
            assert_eq!(rows.get(SHARD, 1, &key(removed)).unwrap(), None);
        }
        compactions.join().unwrap().unwrap();
    });
    assert_eq!(content(&rows, 1), expected);
    assert_eq!(database::generations(dir.path()).unwrap(), [4]);
    drop(rows);
    let rows = open(dir.path());
    assert_eq!(content(&rows, 1), expected);
    assert_eq!(rows.durable_index(SHARD).unwrap(), index);
}

#[test]
fn removed_rows_free_their_space() {
    let dir = tempfile::tempdir().unwrap();
    let rows = open(dir.path());
    fill_and_compact(&rows, 5_000);
    let full = rows.shared.database().base_bytes();
    assert_eq!(rows.remove_prefix(SHARD, 1, &[]).unwrap(), 5_000);
    assert!(content(&rows, 1).is_empty());
    compact(&rows.shared, &|_| Ok(())).unwrap();
    assert!(rows.shared.database().base_bytes() < full / 10);
}

#[test]
fn a_removed_run_does_not_hide_the_run_that_replaced_it() {
    let dir = tempfile::tempdir().unwrap();
    let (rows, table) = (open(dir.path()), RUN_TABLES_FROM);
    for index in 1..=3 {
        rows.write(SHARD, index, vec![row(table, index, index)]).unwrap();
        rows.barrier(SHARD, index).unwrap();
    }
    compact(&rows.shared, &|_| Ok(())).unwrap();
    rows.discard_after(SHARD, 1).unwrap();
    let again = (2..=4).map(|number| row(table, number, 2));
    rows.write(SHARD, 2, again.collect()).unwrap();
    rows.barrier(SHARD, 2).unwrap();
    let written_at = |number| rows.written_at(SHARD, table, &key(number)).unwrap();
    assert_eq!([1, 3, 4, 5].map(written_at), [Some(1), Some(2), Some(2), None]);
}

#[test]
fn a_damaged_base_file_is_quarantined() {
    let dir = tempfile::tempdir().unwrap();
    let rows = open(dir.path());
    fill_and_compact(&rows, 2_000);
    let path = database::directory(dir.path(), 1).join(BASE_FILE);
    let mut bytes = fs::read(&path).unwrap();
    bytes[20] ^= 1;
    fs::write(&path, bytes).unwrap();
    let error = rows.get(SHARD, 1, &key(0)).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::InvalidData);
    assert!(error.to_string().contains(path.to_str().unwrap()), "{error}");
    drop(rows);
    let reopened = SledRows::open(dir.path()).unwrap();
    assert!(matches!(
        reopened,
        RowsOpened::Resync {
            quarantine: Some(_),
            ..
        }
    ));
}

#[test]
fn lost_or_damaged_metadata_quarantines_the_store() {
    let damages: [fn(&Path); 4] = [
        |dir| fs::remove_file(dir.join("rows-created")).unwrap(),
        |dir| fs::write(dir.join("rows-created"), "3").unwrap(),
        |dir| fs::remove_file(dir.join("sled-1/base")).unwrap(),
        |dir| {
            let bytes = fs::read(dir.join("sled-1/base")).unwrap();
            fs::write(dir.join("sled-1/base"), &bytes[..bytes.len() - 1]).unwrap();
        },
    ];
    for damage in damages {
        let dir = tempfile::tempdir().unwrap();
        fill_and_compact(&open(dir.path()), 10);
        damage(dir.path());
        let RowsOpened::Resync { quarantine, .. } = SledRows::open(dir.path()).unwrap() else {
            panic!("the damage should be detected");
        };
        assert!(quarantine.unwrap().join("db").exists());
    }
}

const RUNS: u8 = RUN_TABLES_FROM;
const PREFIXES: u8 = 16;

/// Changes a store at random, and tracks what it must contain.
struct Model {
    random: SmallRng,
    index: u64,
    /// The log index and value of each row, by table and key.
    rows: BTreeMap<(u8, Vec<u8>), (u64, Bytes)>,
    /// The last sequence number of each prefix in [`RUNS`].
    sequences: BTreeMap<u8, u64>,
}

fn prefixed(prefix: u8, number: u64) -> Vec<u8> {
    [vec![prefix], key(number)].concat()
}

impl Model {
    fn new(seed: u64) -> Self {
        Self {
            random: SmallRng::seed_from_u64(seed),
            index: 0,
            rows: BTreeMap::new(),
            sequences: BTreeMap::new(),
        }
    }

    fn any_key(&mut self) -> Vec<u8> {
        prefixed(self.random.random_range(0..PREFIXES), self.random.random_range(0..40))
    }

    fn write(&mut self, store: &SledRows) {
        self.index += 1;
        let length = self.random.random_range(1..200);
        let value = Bytes::from(key(self.index).repeat(length));
        let prefix = self.random.random_range(0..PREFIXES);
        let sequence = self.sequences.entry(prefix).or_default();
        *sequence += 1;
        let appended = prefixed(prefix, *sequence);
        let changes = [
            (RUNS, appended, Some(value.clone())),
            (1, self.any_key(), None),
            (1, self.any_key(), Some(value.clone())),
            (1, self.any_key(), Some(value)),
        ];
        let mut rows = Vec::new();
        for (table, key, value) in changes {
            match value.clone() {
                Some(value) => self.rows.insert((table, key.clone()), (self.index, value)),
                None => self.rows.remove(&(table, key.clone())),
            };
            rows.push(Row { table, key, value });
        }
        store.write(SHARD, self.index, rows).unwrap();
    }

    fn remove(&mut self, store: &SledRows) {
        let prefix = self.random.random_range(0..PREFIXES);
        let (table, up_to) = if self.random.random_bool(0.5) {
            let up_to = self.random.random_range(0..=self.index);
            store.evict(SHARD, 1, &[prefix], up_to).unwrap();
            (1, up_to)
        } else {
            let table = if self.random.random_bool(0.5) { 1 } else { RUNS };
            store.remove_prefix(SHARD, table, &[prefix]).unwrap();
            (table, self.index)
        };
        self.rows
            .retain(|(of, key), (index, _)| *of != table || key[0] != prefix || *index > up_to);
    }

    /// Makes random changes, and waits until they are durable.
    fn change(&mut self, store: &SledRows) {
        for _ in 0..3 {
            for _ in 0..30 {
                self.write(store);
            }
            self.remove(store);
            if self.random.random_bool(0.4) {
                lsm::flush(store).unwrap();
            }
        }
        store.barrier(SHARD, self.index).unwrap();
    }

    fn expected(&self, table: u8, from: &[u8], until: &[u8], limit: usize) -> Vec<(Vec<u8>, Bytes)> {
        let range = self.rows.range((table, from.to_vec())..(table, until.to_vec()));
        let pairs = range.map(|((_, key), (_, value))| (key.clone(), value.clone()));
        pairs.take(limit).collect()
    }

    fn check(&mut self, store: &SledRows) {
        assert_eq!(store.durable_index(SHARD).unwrap(), self.index);
        for table in [1, RUNS] {
            let all = store.scan(SHARD, table, &[], &[0xff], usize::MAX).unwrap();
            let expected = self.expected(table, &[], &[0xff], usize::MAX);
            assert!(all == expected, "table {table} at index {}", self.index);
            for _ in 0..30 {
                let mut bounds = [self.any_key(), self.any_key()];
                bounds.sort();
                let ([from, until], limit) = (bounds, self.random.random_range(1..20));
                let found = store.scan(SHARD, table, &from, &until, limit).unwrap();
                let expected = self.expected(table, &from, &until, limit);
                assert!(found == expected, "table {table} from {from:?} until {until:?}");
                let found = store.get(SHARD, table, &from).unwrap();
                let expected = self.rows.get(&(table, from)).map(|(_, value)| value);
                assert_eq!(found.as_ref(), expected);
            }
        }
    }
}

#[test]
fn the_store_matches_a_model_across_compactions_and_restarts() {
    for log_version in [FIRST, ROW_JOURNAL] {
        compare_with_model(log_version);
    }
}

fn compare_with_model(log_version: u16) {
    let dir = tempfile::tempdir().unwrap();
    let (mut rows, model) = (open_at(dir.path(), log_version), RefCell::new(Model::new(1)));
    for round in 0..6 {
        model.borrow_mut().change(&rows);
        model.borrow_mut().check(&rows);
        let on_step = |step: &'static str| -> io::Result<()> {
            // The switch holds the lock that changes need.
            if step != SWITCHING {
                model.borrow_mut().change(&rows);
            }
            model.borrow_mut().check(&rows);
            Ok(())
        };
        compact(&rows.shared, &on_step).unwrap();
        if round % 2 == 1 {
            drop(rows);
            rows = open_at(dir.path(), log_version);
        }
    }
    model.borrow_mut().check(&rows);
    assert_eq!(database::generations(dir.path()).unwrap(), [6]);
}

#[test]
fn an_export_continues_across_compactions() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (rows, replica, mut model) = (open(dir.path()), open(other.path()), Model::new(2));
    model.change(&rows);
    let (mut cursor, mut pages) = (None, 0);
    loop {
        let (page, next) = rows.export(SHARD, 0, model.index, cursor, 30_000).unwrap();
        replica.import(SHARD, &page).unwrap();
        pages += 1;
        cursor = next;
        if cursor.is_none() {
            break;
        }
        for store in [&rows, &replica] {
            store.shared.wait_until_written().unwrap();
            compact(&store.shared, &|_| Ok(())).unwrap();
        }
    }
    assert!(pages > 2, "{pages} pages");
    replica.barrier(SHARD, model.index).unwrap();
    model.check(&replica);
}

#[test]
fn a_shard_that_is_cleared_during_a_compaction_stays_empty() {
    let dir = tempfile::tempdir().unwrap();
    let rows = open(dir.path());
    fill_and_compact(&rows, 100);
    compact(&rows.shared, &|step| match step {
        COPIED => rows.clear(SHARD),
        _ => Ok(()),
    })
    .unwrap();
    drop(rows);
    let rows = open(dir.path());
    assert!(content(&rows, 1).is_empty());
    assert_eq!(rows.durable_index(SHARD).unwrap(), 0);
}

/// Returns a full export of [`SHARD`] in several pages.
fn pages_of(rows: &SledRows, index: u64) -> Vec<Vec<u8>> {
    let (mut pages, mut cursor) = (Vec::new(), None);
    loop {
        let (page, next) = rows.export(SHARD, 0, index, cursor, 10_000).unwrap();
        pages.push(page);
        cursor = next;
        if cursor.is_none() {
            assert!(pages.len() > 2, "{} pages", pages.len());
            return pages;
        }
    }
}

/// Returns a model and a full export of its rows.
fn exported_model(seed: u64) -> (Model, Vec<Vec<u8>>) {
    let dir = tempfile::tempdir().unwrap();
    let (rows, mut model) = (open(dir.path()), Model::new(seed));
    model.change(&rows);
    model.change(&rows);
    let pages = pages_of(&rows, model.index);
    (model, pages)
}

fn import(rows: &SledRows, shard: ShardId, pages: &[Vec<u8>]) {
    pages.iter().for_each(|page| rows.import(shard, page).unwrap());
}

fn import_file(dir: &Path, generation: u64) -> std::path::PathBuf {
    database::directory(dir, generation).join(database::IMPORT_FILE)
}

/// Returns every row of a shard in storage order, so that overlapping runs show up as duplicates.
fn stored_rows(rows: &SledRows, shard: ShardId) -> Vec<(Vec<u8>, Vec<u8>)> {
    let (page, next) = rows.export(shard, 0, u64::MAX, None, usize::MAX).unwrap();
    assert_eq!(next, None);
    rows_codec::read_export(shard, &page).unwrap()
}

#[test]
fn an_import_into_an_empty_range_bypasses_sled() {
    let (mut model, pages) = exported_model(3);
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (loaded, through_sled, shards) = (open(dir.path()), open(other.path()), [SHARD, ShardId(0)]);
    // Shards are transferred concurrently. Only the last page may be too small to bypass sled.
    for (number, page) in (1..).zip(&pages) {
        for shard in shards {
            let before = loaded.shared.database().base_bytes();
            loaded.import(shard, page).unwrap();
            through_sled.import_newer(shard, page).unwrap();
            let has_bypassed = loaded.shared.database().base_bytes() > before && loaded.shared.queue.lock().bytes == 0;
            assert!(has_bypassed || number == pages.len(), "page {number}");
        }
    }
    for shard in shards {
        through_sled.barrier(shard, model.index).unwrap();
        loaded.barrier(shard, model.index).unwrap();
        assert!(stored_rows(&loaded, shard) == stored_rows(&through_sled, shard));
    }
    model.check(&loaded);
    drop(loaded);
    let loaded = open(dir.path());
    model.check(&loaded);
    model.change(&loaded);
    model.check(&loaded);
    compact(&loaded.shared, &|_| Ok(())).unwrap();
    model.check(&loaded);
}

#[test]
fn an_import_accepts_late_and_repeated_rows() {
    let (mut model, pages) = exported_model(4);
    let mut mixed = Vec::new();
    // Every third row is late, which leaves gaps in the runs. Then every row arrives again.
    for is_late in [false, true] {
        let is_wanted = |_: u8, key: &[u8]| key[8].is_multiple_of(3) == is_late;
        let select = |page: &Vec<u8>| rows_codec::rows_that(SHARD, page, is_wanted).unwrap();
        mixed.extend(pages.iter().map(select));
    }
    mixed.extend(pages.iter().cloned());
    let dir = tempfile::tempdir().unwrap();
    let rows = open(dir.path());
    import(&rows, SHARD, &mixed);
    rows.barrier(SHARD, model.index).unwrap();
    model.check(&rows);
    assert_eq!(stored_rows(&rows, SHARD).len(), model.rows.len());
}

#[test]
fn an_import_between_two_keys_of_an_imported_block_hides_neither() {
    let (dir, other) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
    let (source, rows) = (open(dir.path()), open(other.path()));
    fill_and_compact(&source, 250);
    let (page, _) = source.export(SHARD, 0, 1, None, usize::MAX).unwrap();
    for is_middle in [false, true] {
        let is_wanted = |_: u8, key: &[u8]| (50..200).contains(&key[7]) == is_middle;
        import(&rows, SHARD, &[rows_codec::rows_that(SHARD, &page, is_wanted).unwrap()]);
    }
    assert_eq!(content(&rows, 1), content(&source, 1));
    assert_eq!(rows.written_at(SHARD, 1, &key(249)).unwrap(), Some(1));
}

#[test]
fn an_import_at_any_step_of_a_compaction_keeps_all_shards() {
    let (mut model, pages) = exported_model(5);
    for at in [COPYING, COPIED, SWITCHED] {
        let dir = tempfile::tempdir().unwrap();
        let (rows, neighbors) = (open(dir.path()), [ShardId(0), ShardId(2)]);
        for shard in neighbors {
            rows.write(shard, 1, vec![row(1, 7, 1)]).unwrap();
            rows.barrier(shard, 1).unwrap();
        }
        let on_step = |step: &'static str| {
            if step == at {
                import(&rows, SHARD, &pages);
            }
            Ok(())
        };
        compact(&rows.shared, &on_step).unwrap();
        rows.barrier(SHARD, model.index).unwrap();
        model.check(&rows);
        for shard in neighbors {
            assert_eq!(rows.written_at(shard, 1, &key(7)).unwrap(), Some(1));
        }
    }
}

#[test]
fn an_interrupted_import_can_be_resumed_or_started_again() {
    let (mut model, pages) = exported_model(6);
    let dir = tempfile::tempdir().unwrap();
    let rows = open(dir.path());
    import(&rows, SHARD, &pages[..1]);
    rows.barrier(SHARD, 0).unwrap();
    let durable = stored_rows(&rows, SHARD);
    import(&rows, SHARD, &pages[1..]);
    for starts_again in [false, true] {
        let crashed = tempfile::tempdir().unwrap();
        copy_directory(dir.path(), crashed.path()).unwrap();
        let rows = open(crashed.path());
        assert_eq!(rows.durable_index(SHARD).unwrap(), 0);
        assert!(stored_rows(&rows, SHARD).starts_with(&durable));
        if starts_again {
            rows.clear(SHARD).unwrap();
            assert!(stored_rows(&rows, SHARD).is_empty());
        }
        import(&rows, SHARD, &pages);
        rows.barrier(SHARD, model.index).unwrap();
        drop(rows);
        let rows = open(crashed.path());
        model.check(&rows);
        assert_eq!(stored_rows(&rows, SHARD).len(), model.rows.len());
    }
}

#[test]
fn a_lost_or_truncated_import_file_quarantines_the_store() {
    let (model, pages) = exported_model(7);
    let damages: [fn(&Path); 2] = [
        |file| fs::remove_file(file).unwrap(),
        |file| fs::write(file, &fs::read(file).unwrap()[1..]).unwrap(),
    ];
    for damage in damages {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(dir.path());
        import(&rows, SHARD, &pages);
        rows.barrier(SHARD, model.index).unwrap();
        drop(rows);
        damage(&import_file(dir.path(), 0));
        assert!(matches!(SledRows::open(dir.path()).unwrap(), RowsOpened::Resync { .. }));
    }
}

fn copy_directory(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy_directory(&entry.path(), &target)?;
        } else {
            fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// A copy of the files of a running store is what a killed process leaves behind.
#[test]
fn a_crash_at_any_step_loses_nothing_and_leaves_one_generation() {
    for log_version in [FIRST, ROW_JOURNAL] {
        crash_at_each_step(log_version);
    }
}

fn crash_at_each_step(log_version: u16) {
    let dir = tempfile::tempdir().unwrap();
    let (rows, model) = (open_at(dir.path(), log_version), RefCell::new(Model::new(3)));
    for generation in 0..2 {
        let visited = RefCell::new(Vec::new());
        let on_step = |step: &'static str| -> io::Result<()> {
            if step != SWITCHING {
                model.borrow_mut().change(&rows);
            }
            let image = tempfile::tempdir()?;
            copy_directory(dir.path(), image.path())?;
            model.borrow_mut().check(&open(image.path()));
            let current = generation + u64::from(step == SWITCHED);
            assert_eq!(database::generations(image.path())?, [current], "{step}");
            visited.borrow_mut().push(step);
            Ok(())
        };
        compact(&rows.shared, &on_step).unwrap();
        assert_eq!(visited.into_inner(), STEPS);
    }
}

#[test]
fn an_error_at_any_step_leaves_the_store_usable() {
    let dir = tempfile::tempdir().unwrap();
    let (rows, mut model) = (open(dir.path()), Model::new(4));
    for failing in STEPS {
        let on_step = |step: &'static str| -> io::Result<()> {
            if step == failing {
                return Err(io::ErrorKind::StorageFull.into());
            }
            Ok(())
        };
        compact(&rows.shared, &on_step).unwrap_err();
        let left = if failing == SWITCHED { vec![0, 1] } else { vec![0] };
        assert_eq!(database::generations(dir.path()).unwrap(), left, "{failing}");
        model.change(&rows);
        model.check(&rows);
    }
    compact(&rows.shared, &|_| Ok(())).unwrap();
    assert_eq!(database::generations(dir.path()).unwrap(), [2]);
    model.check(&rows);
}

#[test]
fn a_generation_that_missed_a_change_never_becomes_current() {
    let dir = tempfile::tempdir().unwrap();
    let rows = open(dir.path());
    let on_step = |step: &'static str| -> io::Result<()> {
        if step == COPIED {
            rows.shared.writing.lock().next = Some(Err(io::ErrorKind::StorageFull.into()));
        }
        Ok(())
    };
    compact(&rows.shared, &on_step).unwrap_err();
    rows.check().unwrap();
    assert_eq!(database::generations(dir.path()).unwrap(), [0]);
}

#[test]
fn a_failed_switch_stops_the_store_and_keeps_both_generations() {
    let dir = tempfile::tempdir().unwrap();
    let (rows, mut model) = (open(dir.path()), Model::new(5));
    model.change(&rows);
    compact(&rows.shared, &|step| match step {
        SWITCHING => fs::remove_file(dir.path().join("rows-created.new")),
        _ => Ok(()),
    })
    .unwrap_err();
    rows.check().unwrap_err();
    assert_eq!(database::generations(dir.path()).unwrap(), [0, 1]);
    drop(rows);
    model.check(&open(dir.path()));
}

#[test]
fn an_old_generation_is_due_without_changes() {
    let dir = tempfile::tempdir().unwrap();
    let rows = open(dir.path());
    fill_and_compact(&rows, 10);
    assert!(!is_due(&rows.shared));
    let long_ago = std::time::SystemTime::now() - 2 * GENERATION_AGE_MAX;
    let current = fs::File::open(dir.path().join("rows-created")).unwrap();
    current.set_modified(long_ago).unwrap();
    assert!(is_due(&rows.shared));
    compact(&rows.shared, &|_| Ok(())).unwrap();
    assert!(!is_due(&rows.shared));
}

const CALM: Activity = Activity {
    changed_keys: CALM_KEYS_MAX,
    recent_bytes: DEFERRAL_MAX_BYTES - 1,
};
const BUSY: Activity = Activity {
    changed_keys: CALM_KEYS_MAX + 1,
    ..CALM
};

#[test]
fn a_large_file_is_compacted_on_a_busy_node_but_not_during_the_pause() {
    let large = Activity {
        recent_bytes: DEFERRAL_MAX_BYTES,
        ..BUSY
    };
    let now = Instant::now();
    let mut schedule = Schedule::new(now);
    assert!(!schedule.should_start(now, true, BUSY));
    assert!(schedule.should_start(now, true, large));
    schedule.succeeded(now, Duration::ZERO);
    assert!(!schedule.should_start(now, true, large));
}

#[test]
fn a_busy_node_compacts_late_and_a_long_compaction_earns_a_long_pause() {
    let start = Instant::now();
    let mut schedule = Schedule::new(start);
    assert!(!schedule.should_start(start, false, CALM));
    assert!(!schedule.should_start(start, true, BUSY));
    let now = start + DEFERRAL_MAX;
    assert!(schedule.should_start(now, true, BUSY));

    schedule.failed(now, Duration::ZERO);
    assert!(!schedule.should_start(now, true, CALM));
    assert!(schedule.is_failing);
    let now = now + RETRY_DELAY;
    assert!(schedule.should_start(now, true, BUSY));

    schedule.succeeded(now, PAUSE);
    assert!(!schedule.is_failing);
    assert!(!schedule.should_start(now + PAUSE, true, CALM));
    assert!(schedule.should_start(now + PAUSE * PAUSE_FACTOR, true, CALM));
}

#[test]
fn a_copy_may_use_the_reserve_only_of_a_disk_that_is_already_low() {
    let spare = |free: u64| free.saturating_sub(reserved_bytes(free, 64));
    assert_eq!([200, 128, 96, 95, 63, 16].map(spare), [72, 0, 0, 79, 47, 0]);
}
