//! Tests of the LSM tree within a running store.

use std::path::PathBuf;

use super::super::merging::{merge, remove_obsolete};
use super::*;
use crate::socket_threads::{self, without_waiting};

/// Flushes the memtable as if it were full, in both generations during a compaction.
pub(super) fn flush(rows: &SledRows) -> io::Result<()> {
    let flush = |db: &Database| match db.lsm() {
        Some(lsm) => db.flush_memtable(lsm),
        None => Ok(()),
    };
    let mut writing = rows.shared.writing.lock();
    writing.with_next(flush);
    rows.shared.with_sled("test", flush)
}

fn merge_and_remove(rows: &SledRows) {
    merge(&rows.shared, 0, &|_| Ok(())).unwrap();
    remove_obsolete(&rows.shared).unwrap();
}

fn sorted_files(rows: &SledRows) -> usize {
    rows.shared.database().lsm().map_or(0, Lsm::sorted_files)
}

/// Returns the tree's files with the given extension.
fn files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    files_of(dir, database::read_current(dir).unwrap().unwrap(), extension)
}

fn files_of(dir: &Path, generation: u64, extension: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(database::directory(dir, generation).join(database::LSM_DIR));
    let paths = entries.into_iter().flatten().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().unwrap() == extension).collect()
}

/// Changes the store until a merge is due, and leaves some rows in the journal.
fn change_until_merge_is_due(rows: &SledRows, model: &mut Model) {
    let is_due = || {
        !rows
            .shared
            .database()
            .lsm()
            .unwrap()
            .due_for_merge(u64::MAX, 0)
            .0
            .is_empty()
    };
    model.change(rows);
    while !is_due() {
        model.change(rows);
    }
    for _ in 0..3 {
        model.write(rows);
        rows.barrier(SHARD, model.index).unwrap();
    }
}

#[test]
fn the_store_matches_a_model_across_an_upgrade_merges_compactions_and_restarts() {
    for seed in 0..3 {
        let dir = tempfile::tempdir().unwrap();
        let (mut rows, model) = (open_at(dir.path(), FIRST), RefCell::new(Model::new(seed)));
        let mut merges = 0;
        // The tree starts above rows in the base file and in sled, and with one seed during a compaction.
        for round in 0..20 {
            model.borrow_mut().change(&rows);
            if round == 0 || (round > 8 && model.borrow_mut().random.random_bool(0.15)) {
                let on_step = |step: &'static str| {
                    if step == COPYING && seed == 0 {
                        rows.set_log_version(ROW_JOURNAL);
                    }
                    if step != SWITCHING {
                        model.borrow_mut().change(&rows);
                    }
                    Ok(())
                };
                compact(&rows.shared, &on_step).unwrap();
            }
            if round == 1 {
                rows.set_log_version(ROW_JOURNAL);
            }
            // The tree may be flushed while its older files are merged.
            let on_step = |_| {
                model.borrow_mut().change(&rows);
                Ok(())
            };
            let was_due = rows.shared.database().lsm().map(|lsm| lsm.due_for_merge(u64::MAX, 0).1) > Some(0);
            merge(&rows.shared, 0, &on_step).unwrap();
            remove_obsolete(&rows.shared).unwrap();
            merges += usize::from(was_due);
            assert_eq!(files(dir.path(), "sorted").len(), sorted_files(&rows));
            if round % 5 == 4 {
                drop(rows);
                rows = open_at(dir.path(), FIRST);
            }
            model.borrow_mut().check(&rows);
        }
        assert!(merges > 0, "seed {seed}");
        assert_eq!(stored_rows(&rows, SHARD).len(), model.borrow().rows.len());
    }
}

#[test]
fn only_a_store_with_a_tree_has_a_schema_that_version_1_refuses() {
    let schema = |rows: &SledRows| rows.shared.database().get(b"k").unwrap().unwrap().to_vec();
    let dir = tempfile::tempdir().unwrap();
    let (rows, mut model) = (open_at(dir.path(), FIRST), Model::new(1));
    for _ in 0..2 {
        model.change(&rows);
        assert_eq!((schema(&rows), files(dir.path(), "journal").len()), (vec![0, 3], 0));
        compact(&rows.shared, &|_| Ok(())).unwrap();
    }
    rows.set_log_version(ROW_JOURNAL);
    model.change(&rows);
    assert_eq!(schema(&rows), [0, 4]);
    drop(rows);
    let rows = open_at(dir.path(), FIRST);
    compact(&rows.shared, &|_| Ok(())).unwrap();
    assert_eq!(schema(&rows), [0, 4]);
}

/// The files are always ahead of sled, which may have any prefix of its batches after a crash.
#[test]
fn a_crash_between_any_two_sled_batches_keeps_all_of_an_entry_or_nothing() {
    for is_upgrade in [false, true] {
        let mut outcomes = Vec::new();
        for batches in 0.. {
            let dir = tempfile::tempdir().unwrap();
            let version = if is_upgrade { FIRST } else { ROW_JOURNAL };
            let rows = open_at(dir.path(), version);
            let entry = |index: u64| {
                let overwritten = (0..600).map(|number| row(1, number, index));
                overwritten.chain([row(RUNS, index, index)]).collect()
            };
            rows.write(SHARD, 1, entry(1)).unwrap();
            rows.barrier(SHARD, 1).unwrap();
            rows.shared.database().batches_left.store(batches, Ordering::Relaxed);
            rows.set_log_version(ROW_JOURNAL);
            rows.write(SHARD, 2, entry(2)).unwrap();
            let is_acknowledged = rows.barrier(SHARD, 2).is_ok();
            assert_eq!(rows.check().is_ok(), is_acknowledged);
            drop(rows);

            let rows = open(dir.path());
            let index = rows.durable_index(SHARD).unwrap();
            assert_eq!(Vec::from_iter(content(&rows, 1).into_values()), [index; 600]);
            assert!(content(&rows, RUNS).into_values().eq(1..=index));
            outcomes.push(index);
            // What was completed at this start must not be completed again at the next one.
            rows.write(SHARD, 3, vec![row(1, 0, 3)]).unwrap();
            drop(rows);
            assert_eq!(open(dir.path()).written_at(SHARD, 1, &key(0)).unwrap(), Some(3));
            if is_acknowledged {
                break;
            }
        }
        // The batches are the first manifest, if any, the partial one, three with rows, and the final manifest.
        assert_eq!(outcomes[usize::from(is_upgrade)..], [1, 2, 2, 2, 2, 2]);
    }
}

#[test]
fn an_entry_that_fills_the_memtable_skips_the_journal_and_commits_with_one_sled_batch() {
    for batches in [0, 1] {
        let dir = tempfile::tempdir().unwrap();
        let rows = open(dir.path());
        rows.write(SHARD, 1, vec![row(1, 0, 1), row(RUNS, 0, 1)]).unwrap();
        rows.barrier(SHARD, 1).unwrap();
        let journal = files(dir.path(), "journal").remove(0);
        let before = fs::read(&journal).unwrap();
        rows.shared.database().batches_left.store(batches, Ordering::Relaxed);
        let value = Some(Bytes::from(vec![1; 100_000]));
        let large = (1..=170).map(|number| Row {
            value: value.clone(),
            ..row(RUNS, number, 2)
        });
        rows.write(SHARD, 2, large.chain([row(1, 0, 2)]).collect()).unwrap();
        assert_eq!(rows.barrier(SHARD, 2).is_ok(), batches == 1);
        assert!(fs::read(&journal).unwrap() == before);
        drop(rows);

        let rows = open(dir.path());
        assert_eq!(rows.durable_index(SHARD).unwrap(), 1 + batches);
        assert_eq!(rows.written_at(SHARD, 1, &key(0)).unwrap(), Some(1 + batches));
        assert_eq!(content(&rows, RUNS).len() as u64, 1 + 170 * batches);
        assert_eq!(files(dir.path(), "sorted").len() as u64, batches);
    }
}

#[test]
fn a_crash_before_sled_has_a_flush_or_a_merge_loses_nothing() {
    let steps: [fn(&SledRows) -> io::Result<()>; 2] = [flush, |rows| merge(&rows.shared, 0, &|_| Ok(())).map(drop)];
    for step in steps {
        let dir = tempfile::tempdir().unwrap();
        let (rows, mut model) = (open(dir.path()), Model::new(2));
        change_until_merge_is_due(&rows, &mut model);
        let before = sorted_files(&rows);
        rows.shared.database().batches_left.store(0, Ordering::Relaxed);
        step(&rows).unwrap_err();
        remove_obsolete(&rows.shared).unwrap_err();
        drop(rows);
        model.check(&open(dir.path()));
        let left = ["journal", "sorted"].map(|extension| files(dir.path(), extension).len());
        assert_eq!(left, [1, before]);
    }
}

#[test]
fn a_merge_that_cannot_write_leaves_the_store_usable() {
    let dir = tempfile::tempdir().unwrap();
    let (rows, mut model) = (open(dir.path()), Model::new(3));
    change_until_merge_is_due(&rows, &mut model);
    let before = sorted_files(&rows);
    merge(&rows.shared, 0, &|_| Err(io::ErrorKind::StorageFull.into())).unwrap_err();
    assert_eq!(files(dir.path(), "sorted").len(), before);
    merge_and_remove(&rows);
    assert!(files(dir.path(), "sorted").len() < before);
    model.check(&rows);
}

#[test]
fn a_compaction_merges_new_files_and_deletes_replaced_ones_as_it_goes() {
    let dir = tempfile::tempdir().unwrap();
    let (rows, model) = (open(dir.path()), RefCell::new(Model::new(7)));
    // These rows make the compaction report several times.
    let (filler, value) = (ShardId(0), Some(Bytes::from(vec![1; 100_000])));
    let large = (0..50).map(|number| Row {
        value: value.clone(),
        ..row(RUNS, number, 1)
    });
    rows.write(filler, 1, large.collect()).unwrap();
    change_until_merge_is_due(&rows, &mut model.borrow_mut());
    let (scanned, counts) = (files(dir.path(), "sorted"), RefCell::new(Vec::new()));
    let on_step = |step: &'static str| {
        if step != COPYING {
            return Ok(());
        }
        let journals = [0, 1].map(|generation| files_of(dir.path(), generation, "journal").len());
        assert_eq!(journals, [1, 1]);
        assert_eq!(files(dir.path(), "sorted").len(), sorted_files(&rows));
        assert!(scanned.iter().all(|file| file.exists()));
        let image = tempfile::tempdir()?;
        copy_directory(dir.path(), image.path())?;
        model.borrow_mut().check(&open(image.path()));

        counts.borrow_mut().push(sorted_files(&rows) - scanned.len());
        while rows
            .shared
            .database()
            .lsm()
            .unwrap()
            .due_for_merge(u64::MAX, scanned.len())
            .1
            == 0
        {
            model.borrow_mut().change(&rows);
        }
        counts.borrow_mut().push(sorted_files(&rows) - scanned.len());
        Ok(())
    };
    compact(&rows.shared, &on_step).unwrap();
    let counts = counts.into_inner();
    assert!(counts[2] < counts[1], "{counts:?}");
    drop(rows);
    let rows = open(dir.path());
    model.borrow_mut().check(&rows);
    assert_eq!(rows.scan(filler, RUNS, &[], &[0xff], usize::MAX).unwrap().len(), 50);
}

fn edit(file: &Path, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(file).unwrap();
    change(&mut bytes);
    fs::write(file, bytes).unwrap();
}

#[test]
fn a_torn_write_after_the_committed_records_is_discarded() {
    let dir = tempfile::tempdir().unwrap();
    let mut model = Model::new(4);
    change_until_merge_is_due(&open(dir.path()), &mut model);
    let tears: [fn(&mut Vec<u8>); 2] = [|bytes| bytes.extend([0; 5_000]), |bytes| bytes.extend_from_within(..40)];
    for tear in tears {
        drop(open(dir.path()));
        edit(&files(dir.path(), "journal")[0], tear);
        let rows = open(dir.path());
        model.check(&rows);
        model.write(&rows);
    }
    model.check(&open(dir.path()));
}

#[test]
fn damage_to_any_file_of_the_tree_quarantines_the_store() {
    let original = tempfile::tempdir().unwrap();
    change_until_merge_is_due(&open(original.path()), &mut Model::new(5));
    // This removes the obsolete journals.
    drop(open(original.path()));
    let damages: [fn(&Path); 5] = [
        |file| fs::remove_file(file).unwrap(),
        |file| edit(file, |bytes| _ = bytes.pop()),
        |file| edit(file, |bytes| bytes[0] ^= 1),
        |file| edit(file, |bytes| bytes[30] ^= 1),
        |file| edit(file, |bytes| *bytes.last_mut().unwrap() ^= 1),
    ];
    for extension in ["journal", "sorted"] {
        for (case, damage) in damages.iter().enumerate() {
            let dir = tempfile::tempdir().unwrap();
            copy_directory(original.path(), dir.path()).unwrap();
            let file = files(dir.path(), extension)
                .into_iter()
                .max_by_key(|file| file.metadata().unwrap().len());
            let file = file.unwrap();
            damage(&file);
            let mut opened = SledRows::open(dir.path()).unwrap();
            // A block is verified when it is read.
            if let RowsOpened::Ready(rows) = opened {
                assert_eq!(extension, "sorted", "case {case}");
                let error = rows.scan(SHARD, RUNS, &[], &[0xff], usize::MAX).unwrap_err();
                assert_eq!(error.kind(), io::ErrorKind::InvalidData);
                rows.check().unwrap_err();
                drop(rows);
                opened = SledRows::open(dir.path()).unwrap();
            }
            let RowsOpened::Resync { reason, .. } = opened else {
                panic!("{extension}, case {case}: the damage should be detected");
            };
            assert!(reason.contains(file.to_str().unwrap()), "{reason}");
        }
    }
}

#[test]
fn the_journal_is_bounded_and_a_few_remaining_rows_keep_no_old_file() {
    let dir = tempfile::tempdir().unwrap();
    let (rows, mut noise) = (open(dir.path()), vec![0; 100_000]);
    SmallRng::seed_from_u64(6).fill(&mut noise[..]);
    let (long, short) = (Bytes::from(noise), Bytes::from_static(b"open for weeks"));
    for index in 1..=400 {
        let entry = [(0, &long), (1, &short)].map(|(prefix, value)| Row {
            table: RUNS,
            key: prefixed(prefix, index),
            value: Some(value.clone()),
        });
        rows.write(SHARD, index, entry.to_vec()).unwrap();
    }
    rows.barrier(SHARD, 400).unwrap();
    assert_eq!(rows.sled_keys_written(), 0);
    merge_and_remove(&rows);
    let [journal] = &files(dir.path(), "journal")[..] else {
        panic!("only the current journal should remain");
    };
    assert!(journal.metadata().unwrap().len() < limits::ROWS_MEMTABLE_BYTES);
    assert!(rows.shared.database().lsm().unwrap().bytes() > 40_000_000);

    rows.evict(SHARD, RUNS, &[0], 400).unwrap();
    assert_eq!(rows.sled_keys_written(), 0);
    assert!(is_due(&rows.shared));
    compact(&rows.shared, &|_| Ok(())).unwrap();
    assert_eq!(database::generations(dir.path()).unwrap(), [1]);
    let db = rows.shared.database();
    assert!(db.base_bytes() + db.lsm().unwrap().bytes() < 20_000);
    assert_eq!(content(&rows, RUNS).len(), 400);
}

/// Runs `task` on a runtime that serves sockets.
fn on_socket_thread<T: Send + 'static>(task: impl Future<Output = T> + Send + 'static) -> Option<T> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    let runtime = socket_threads::mark(builder.worker_threads(1)).build().unwrap();
    runtime.block_on(runtime.spawn(task)).ok()
}

#[test]
fn a_socket_thread_reads_only_what_is_in_memory() {
    let dir = tempfile::tempdir().unwrap();
    let rows = Arc::new(open(dir.path()));
    for index in [1, 2, 3, 4, 6] {
        let entry = vec![row(RUNS, index, index), row(1, index, index)];
        rows.write(SHARD, index, entry).unwrap();
        rows.barrier(SHARD, index).unwrap();
        if index == 2 {
            flush(&rows).unwrap();
        }
    }
    let shared = rows.clone();
    let reads = async move {
        let scan = |from, until, limit| {
            // The error is ignored on purpose.
            let found = without_waiting(|| shared.scan(SHARD, RUNS, &key(from), &key(until), limit));
            found.map(|found| found.unwrap().len())
        };
        assert_eq!(
            [scan(3, 5, 9), scan(3, 9, 2), scan(4, 9, 1)],
            [Some(2), Some(2), Some(1)]
        );
        // These rows are in a file, or may be.
        assert_eq!([scan(2, 5, 9), scan(3, 7, 9), scan(6, 9, 2)], [None; 3]);
        assert!(without_waiting(|| shared.get(SHARD, RUNS, &key(6))).is_some());
        assert!(without_waiting(|| shared.get(SHARD, 1, &key(6))).is_none());
        let blocking = crate::task::spawn_blocking(move || shared.get(SHARD, 1, &key(6)));
        assert!(blocking.await.unwrap().unwrap().is_some());
    };
    on_socket_thread(reads).unwrap();

    let shared = rows.clone();
    let unchecked = on_socket_thread(async move { shared.get(SHARD, 1, &key(6)) });
    assert_eq!(unchecked.is_none(), cfg!(debug_assertions), "the task should panic");
    rows.check().unwrap();
}
