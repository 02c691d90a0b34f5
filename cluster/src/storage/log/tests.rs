use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use super::super::simulated::{DiskBehavior, SimulatedDisk};
use super::*;
use crate::state_machine::ShardId;

fn position(term: u64, index: u64) -> LogPosition {
    LogPosition { term, leader: 1, index }
}

fn entry(term: u64, index: u64) -> (LogPosition, Bytes) {
    (
        position(term, index),
        Bytes::from(format!("entry {index} of term {term}")),
    )
}

/// Creates a temporary directory, in memory if possible. These tests check content, not durability.
fn temp_dir() -> tempfile::TempDir {
    tempfile::tempdir_in("/dev/shm")
        .or_else(|_| tempfile::tempdir())
        .unwrap()
}

/// Runs a log operation and waits for its callback.
fn flushed(call: impl FnOnce(OnFlushed) -> io::Result<()>) -> io::Result<()> {
    let (sender, receiver) = mpsc::sync_channel(1);
    call(Box::new(move |result| drop(sender.send(result))))?;
    receiver
        .recv_timeout(Duration::from_secs(30))
        .expect("the callback should run")
}

fn append(log: &WalLog, entries: impl IntoIterator<Item = (LogPosition, Bytes)>) -> io::Result<()> {
    flushed(|done| log.append(entries.into_iter().collect(), done))
}

fn wal_files(dir: &Path) -> Vec<std::path::PathBuf> {
    let entries = fs::read_dir(dir.join("wal"))
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let mut files: Vec<_> = entries
        .filter(|path| path.extension().is_some_and(|extension| extension == "wal"))
        .collect();
    files.sort();
    files
}

#[test]
fn everything_survives_a_restart() {
    let dir = temp_dir();
    {
        let log = WalLog::open(dir.path()).unwrap();
        assert_eq!(log.state().unwrap(), LogState::default());
        flushed(|done| log.save_vote(Bytes::from_static(b"vote 9"), done)).unwrap();
        flushed(|done| log.save_vote(Bytes::from_static(b"vote 10"), done)).unwrap();
        append(&log, (0..10).map(|index| entry(1, index))).unwrap();
        flushed(|done| log.truncate_after(Some(position(1, 7)), done)).unwrap();
        append(&log, [entry(2, 8), entry(2, 9)]).unwrap();
        log.save_committed(Some(position(2, 8))).unwrap();
        flushed(|done| log.purge(position(1, 3), done)).unwrap();
    }
    let log = WalLog::open(dir.path()).unwrap();
    let expected = LogState {
        vote: Some(Bytes::from_static(b"vote 10")),
        committed: Some(position(2, 8)),
        purged: Some(position(1, 3)),
        last: Some(position(2, 9)),
    };
    assert_eq!(log.state().unwrap(), expected);
    let entries: Vec<_> = (4..8)
        .map(|index| entry(1, index))
        .chain([entry(2, 8), entry(2, 9)])
        .collect();
    assert_eq!(log.read(0, 100).unwrap(), entries);
    assert_eq!(log.read(5, 6).unwrap(), [entry(1, 5)]);
}

#[test]
fn callbacks_come_in_order_and_appends_share_flushes() {
    let dir = temp_dir();
    let log = WalLog::open(dir.path()).unwrap();
    let (sender, receiver) = mpsc::channel();
    for index in 0..2_000 {
        let sender = sender.clone();
        log.append(
            vec![entry(1, index)],
            Box::new(move |result| sender.send((index, result.is_ok())).unwrap()),
        )
        .unwrap();
        assert_eq!(
            log.read(index, index + 1).unwrap(),
            [entry(1, index)],
            "readable on return"
        );
    }
    drop(sender);
    let calls: Vec<_> = receiver.iter().collect();
    assert_eq!(calls, (0..2_000).map(|index| (index, true)).collect::<Vec<_>>());
    let flushes = log.with_log(|log| Ok(log.stat().flush_metrics.clone())).unwrap();
    assert!(
        flushes.sync_batch_count < 1_000,
        "{} flushes for 2,000 appends",
        flushes.sync_batch_count
    );
}

#[test]
fn invalid_changes_are_rejected_without_effect() {
    let dir = temp_dir();
    let log = WalLog::open(dir.path()).unwrap();
    append(&log, (0..5).map(|index| entry(2, index))).unwrap();
    log.save_committed(Some(position(2, 2))).unwrap();
    let before = log.state().unwrap();
    for refused in [
        append(&log, [entry(2, 5), entry(2, 7)]),
        append(&log, [entry(1, 5)]),
        flushed(|done| log.truncate_after(Some(position(1, 3)), done)),
        flushed(|done| log.truncate_after(Some(position(2, 1)), done)),
        flushed(|done| log.truncate_after(None, done)),
    ] {
        assert_eq!(refused.unwrap_err().kind(), io::ErrorKind::InvalidInput);
    }
    assert_eq!(log.state().unwrap(), before);
    append(&log, [entry(2, 5)]).unwrap();
}

#[test]
fn commit_position_never_exceeds_stored_entries() {
    let dir = temp_dir();
    let log = WalLog::open(dir.path()).unwrap();
    append(&log, (0..5).map(|index| entry(1, index))).unwrap();
    log.save_committed(Some(position(1, 9))).unwrap();
    log.save_committed(Some(position(2, 3))).unwrap();
    assert_eq!(log.state().unwrap().committed, None);
    log.save_committed(Some(position(1, 3))).unwrap();
    log.save_committed(Some(position(1, 2))).unwrap();
    log.save_committed(None).unwrap();
    assert_eq!(log.state().unwrap().committed, Some(position(1, 3)));
}

#[test]
fn conflicting_snapshot_replaces_uncommitted_tail() {
    for (snapshot, rest) in [
        (position(3, 3), None),
        (position(2, 20), None),
        (position(2, 3), Some(position(2, 5))),
    ] {
        let dir = temp_dir();
        {
            let log = WalLog::open(dir.path()).unwrap();
            append(&log, (0..6).map(|index| entry(2, index))).unwrap();
            flushed(|done| log.purge(snapshot, done)).unwrap();
        }
        let log = WalLog::open(dir.path()).unwrap();
        let state = log.state().unwrap();
        assert_eq!((state.purged, state.last), (Some(snapshot), rest.or(Some(snapshot))));
        append(&log, [entry(5, state.last.unwrap().index + 1)]).unwrap();
    }
}

#[test]
fn purged_files_are_deleted() {
    let dir = temp_dir();
    let log = WalLog::open(dir.path()).unwrap();
    let large = Bytes::from(vec![7; 4 << 20]);
    for index in 0..20 {
        append(&log, [(position(1, index), large.clone())]).unwrap();
    }
    assert_eq!(
        log.read(0, 1).unwrap()[0].1,
        large,
        "evicted entries are read from disk"
    );
    let before = log.bytes();
    assert!(wal_files(dir.path()).len() > 1);
    flushed(|done| log.purge(position(1, 19), done)).unwrap();
    assert!(log.bytes() < before / 2);
    drop(log);
    assert_eq!(wal_files(dir.path()).len(), 1);

    // A deleted file keeps its space and its data for as long as it is open.
    let has_open_files = || {
        let mut descriptors = fs::read_dir("/proc/self/fd").into_iter().flatten().flatten();
        descriptors.any(|entry| fs::read_link(entry.path()).is_ok_and(|target| target.starts_with(dir.path())))
    };
    let deadline = Instant::now() + Duration::from_secs(30);
    while has_open_files() {
        assert!(Instant::now() < deadline, "a purged file is still open");
        std::thread::sleep(Duration::from_millis(10));
    }
}

#[test]
fn torn_tail_is_truncated() {
    /// The size in bytes of the record that ends each flush: record type, header, one-byte vote and checksum.
    const MARK_BYTES: u64 = 4 + 24 + 1 + 8;
    let dir = temp_dir();
    let (file, whole) = {
        let log = WalLog::open(dir.path()).unwrap();
        flushed(|done| log.save_vote(Bytes::from_static(b"v"), done)).unwrap();
        append(&log, [entry(1, 0), entry(1, 1)]).unwrap();
        drop(log);
        let file = wal_files(dir.path()).pop().unwrap();
        let acknowledged = fs::metadata(&file).unwrap().len();
        let log = WalLog::open(dir.path()).unwrap();
        append(&log, [entry(1, 2)]).unwrap();
        drop(log);
        (file.clone(), (acknowledged, fs::read(&file).unwrap()))
    };
    let (acknowledged, bytes) = whole;
    let length = bytes.len() as u64;
    assert!(acknowledged < length);
    let zeros = std::iter::once((acknowledged, 100));
    for (torn, zeros) in (acknowledged..length).map(|torn| (torn, 0)).chain(zeros) {
        for file in wal_files(dir.path()) {
            fs::remove_file(file).unwrap();
        }
        let mut bytes = bytes[..usize::try_from(torn).unwrap()].to_vec();
        // The length may reach the disk before the data.
        bytes.resize(bytes.len() + zeros, 0);
        fs::write(&file, bytes).unwrap();
        let log = WalLog::open(dir.path()).unwrap();
        // Only the flush marker follows the last entry.
        let whole = if torn + MARK_BYTES < length { 2 } else { 3 };
        let expected: Vec<_> = (0..whole).map(|index| entry(1, index)).collect();
        assert_eq!(log.read(0, 9).unwrap(), expected, "torn at {torn} of {length}");
        assert_eq!(log.state().unwrap().vote.as_deref(), Some(&b"v"[..]));
        append(&log, [entry(1, whole)]).unwrap();
    }
}

/// Pages that a power failure left unwritten in the last flush are truncated. Zeroed pages in earlier flushes are
/// reported as corruption.
#[test]
fn torn_flush_is_truncated_but_corruption_is_reported() {
    const PAGE: usize = 4096;
    let large = |index| (position(1, index), Bytes::from(vec![b'a' + index as u8; 2_500]));
    let dir = temp_dir();
    let log = WalLog::open(dir.path()).unwrap();
    flushed(|done| log.save_vote(Bytes::from_static(b"v"), done)).unwrap();
    let file = wal_files(dir.path()).pop().unwrap();
    let mut flushes = Vec::new();
    for first in [0, 5, 10] {
        append(&log, (first..first + 5).map(large)).unwrap();
        flushes.push(fs::read(&file).unwrap());
    }
    drop(log);
    let open_with = |bytes: &[u8]| {
        fs::write(&file, bytes).unwrap();
        let log = WalLog::open(dir.path());
        log.map(|log| log.state().unwrap().last.unwrap().index)
    };
    // `choice` is a bitmask of lost pages. The last page is always kept, since losing it would only shorten the file.
    let holes = |synced: &[u8], whole: &[u8], choice: usize| {
        let mut torn = whole.to_vec();
        let pages = (synced.len() / PAGE..whole.len() / PAGE).enumerate();
        for (_, page) in pages.filter(|(bit, _)| choice >> bit & 1 == 1) {
            torn[(page * PAGE).max(synced.len())..(page + 1) * PAGE].fill(0);
        }
        torn
    };
    for choice in 1..8 {
        let last = open_with(&holes(&flushes[1], &flushes[2], choice)).unwrap();
        assert!(
            (9..14).contains(&last),
            "lost pages {choice:b}: acknowledged up to 9, found {last}"
        );
        let mut corrupted = holes(&flushes[0], &flushes[1], choice);
        corrupted.extend_from_slice(&flushes[2][flushes[1].len()..]);
        let damaged = open_with(&corrupted).unwrap_err();
        assert!(matches!(damaged, StorageError::DamagedLog { .. }), "{damaged}");
    }
}

/// Flipping any single bit must make the log report damage when it is opened.
#[test]
fn every_flipped_bit_is_detected() {
    let dir = temp_dir();
    let write = |last: &dyn Fn(&WalLog)| {
        let _ = fs::remove_dir_all(dir.path().join("wal"));
        let _ = fs::remove_file(dir.path().join(CREATED_MARK));
        let log = WalLog::open(dir.path()).unwrap();
        flushed(|done| log.save_vote(Bytes::from_static(b"vote"), done)).unwrap();
        append(&log, [entry(1, 0), entry(1, 1)]).unwrap();
        log.save_committed(Some(position(1, 0))).unwrap();
        last(&log);
    };
    let last_records: [&dyn Fn(&WalLog); 5] = [
        &|log| append(log, [entry(1, 2)]).unwrap(),
        &|log| flushed(|done| log.save_vote(Bytes::from_static(b""), done)).unwrap(),
        &|log| flushed(|done| log.truncate_after(Some(position(1, 0)), done)).unwrap(),
        &|log| flushed(|done| log.purge(position(1, 0), done)).unwrap(),
        &|log| log.save_committed(Some(position(1, 1))).unwrap(),
    ];
    let mut unharmed = BTreeSet::new();
    for (case, last) in last_records.iter().enumerate() {
        write(last);
        let file = wal_files(dir.path()).pop().unwrap();
        let bytes = fs::read(&file).unwrap();
        for bit in 0..bytes.len() * 8 {
            let mut damaged = bytes.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            fs::write(&file, damaged).unwrap();
            match WalLog::open(dir.path()) {
                Err(StorageError::DamagedLog { .. }) => {}
                Err(other) => panic!("case {case}, bit {bit}: {other}"),
                Ok(_) => drop(unharmed.insert((case, bit))),
            }
            fs::write(&file, &bytes).unwrap();
        }
    }
    assert_eq!(unharmed, BTreeSet::new());
}

#[test]
fn missing_log_files_are_reported_as_damage() {
    let dir = temp_dir();
    drop(WalLog::open(dir.path()).unwrap());
    fs::remove_dir_all(dir.path().join("wal")).unwrap();
    let error = WalLog::open(dir.path()).err().unwrap();
    assert!(matches!(error, StorageError::DamagedLog { .. }), "{error}");
}

/// Writes a log with the entries 0 to 3 in three segments. Only the newest segment has the vote.
fn three_segments() -> (tempfile::TempDir, [PathBuf; 3]) {
    let dir = temp_dir();
    drop(WalLog::open(dir.path()).unwrap());
    let log = reopen(dir.path()).unwrap();
    let large = Bytes::from(vec![7; limits::LOG_CHUNK_BYTES]);
    append(&log, [entry(1, 0), (position(1, 1), large.clone())]).unwrap();
    append(&log, [(position(1, 2), large)]).unwrap();
    append(&log, [entry(1, 3)]).unwrap();
    flushed(|done| log.save_vote(Bytes::from_static(b"vote"), done)).unwrap();
    drop(log);
    let files: [PathBuf; 3] = wal_files(dir.path()).try_into().unwrap();
    (dir, files)
}

fn reopen(dir: &Path) -> Result<WalLog, StorageError> {
    WalLog::open_existing(dir, &dir.join("watermark"), NodeId(1))
}

/// Asserts that the log in `dir` is refused, also on a second attempt, and returns the message.
fn refusal(dir: &Path) -> String {
    let [_, message] = [(); 2].map(|()| reopen(dir).err().expect("a refusal").to_string());
    assert!(message.contains(dir.to_str().unwrap()), "{message}");
    assert!(reopen(dir).is_err_and(|error| error.is_loss()), "{message}");
    message
}

#[test]
fn lost_first_segment_is_refused() {
    let (dir, [first, ..]) = three_segments();
    fs::remove_file(first).unwrap();
    assert!(refusal(dir.path()).contains("oldest file"));
}

#[test]
fn lost_first_segment_is_refused_after_a_purge() {
    let (dir, [first, ..]) = three_segments();
    let log = WalLog::open(dir.path()).unwrap();
    flushed(|done| log.purge(position(1, 0), done)).unwrap();
    drop(log);
    fs::remove_file(first).unwrap();
    assert!(refusal(dir.path()).contains("oldest file"));
}

#[test]
fn segment_that_a_purge_deleted_is_not_lost() {
    let (dir, [first, ..]) = three_segments();
    let log = WalLog::open(dir.path()).unwrap();
    flushed(|done| log.purge(position(1, 1), done)).unwrap();
    drop(log);
    assert!(!first.exists());
    let log = reopen(dir.path()).unwrap();
    assert_eq!(log.read(3, 4).unwrap(), [entry(1, 3)]);
}

#[test]
fn a_new_file_replaces_one_whose_entries_are_all_purged() {
    let (dir, [.., last]) = three_segments();
    let log = WalLog::open(dir.path()).unwrap();
    let position = log.state().unwrap().last.unwrap();
    flushed(|done| log.purge(position, done)).unwrap();
    assert!(last.exists());
    log.begin_file().unwrap();
    drop(log);
    assert!(!last.exists());
    assert_eq!(reopen(dir.path()).unwrap().state().unwrap().purged, Some(position));
}

#[test]
fn lost_middle_segment_is_refused() {
    let (dir, [_, middle, _]) = three_segments();
    fs::remove_file(middle).unwrap();
    refusal(dir.path());
}

#[test]
fn lost_last_segment_with_the_vote_is_refused() {
    let (dir, [_, middle, last]) = three_segments();
    let content = fs::read(&last).unwrap();
    // Without a complete first record, a segment is as good as missing.
    for length in [0, 5] {
        fs::write(&last, &content[..length]).unwrap();
        assert!(refusal(dir.path()).contains(last.to_str().unwrap()));
    }
    fs::write(&last, &content).unwrap();
    drop(reopen(dir.path()).unwrap());
    fs::remove_file(&last).unwrap();
    let message = refusal(dir.path());
    assert!(message.contains(middle.to_str().unwrap()), "{message}");
    assert!(message.contains("a later file is missing"), "{message}");
}

/// Version 1.0.0 writes no watermark.
#[test]
fn lost_last_segment_is_refused_after_a_log_without_a_watermark_was_adopted() {
    let (dir, [.., last]) = three_segments();
    for file in ["watermark", "log-id"] {
        fs::remove_file(dir.path().join(file)).unwrap();
    }
    let log = reopen(dir.path()).unwrap();
    assert_eq!(log.state().unwrap().last, Some(position(1, 3)));
    drop(log);
    fs::remove_file(last).unwrap();
    refusal(dir.path());
}

/// Writes a log with a watermark and a vote, and one flush of entries with `bytes` each. Returns its only segment.
fn with_watermark(bytes: usize) -> (tempfile::TempDir, PathBuf) {
    let dir = temp_dir();
    drop(WalLog::open(dir.path()).unwrap());
    let log = reopen(dir.path()).unwrap();
    flushed(|done| log.save_vote(Bytes::from_static(b"vote"), done)).unwrap();
    append(
        &log,
        (0..3).map(|index| (position(1, index), Bytes::from(vec![7; bytes]))),
    )
    .unwrap();
    let [segment] = wal_files(dir.path()).try_into().unwrap();
    (dir, segment)
}

#[test]
fn log_that_is_cut_or_zeroed_anywhere_is_refused() {
    let (dir, segment) = with_watermark(10);
    let whole = fs::read(&segment).unwrap();
    for kept in 0..whole.len() {
        let mut zeroed = whole.clone();
        zeroed[kept..].fill(0);
        for damaged in [&whole[..kept], &zeroed]
            .into_iter()
            .filter(|damaged| **damaged != whole)
        {
            fs::write(&segment, damaged).unwrap();
            refusal(dir.path());
        }
    }
    fs::write(&segment, whole).unwrap();
    assert_eq!(reopen(dir.path()).unwrap().state().unwrap().last, Some(position(1, 2)));
}

#[test]
fn hole_in_the_last_acknowledged_flush_is_refused() {
    let (dir, segment) = with_watermark(5_000);
    let mut bytes = fs::read(&segment).unwrap();
    bytes[4096..8192].fill(0);
    fs::write(&segment, bytes).unwrap();
    refusal(dir.path());
}

#[test]
fn torn_write_after_the_watermark_is_truncated() {
    let (dir, segment) = with_watermark(10);
    let (watermark, acknowledged) = (dir.path().join("watermark"), fs::read(&segment).unwrap().len());
    let before = fs::read(&watermark).unwrap();
    append(&reopen(dir.path()).unwrap(), [entry(1, 3)]).unwrap();
    fs::write(&segment, &fs::read(&segment).unwrap()[..acknowledged + 5]).unwrap();
    fs::write(&watermark, before).unwrap();
    for _ in 0..2 {
        assert_eq!(reopen(dir.path()).unwrap().state().unwrap().last, Some(position(1, 2)));
    }
}

/// A power failure can leave the watermark torn, or behind a purge.
#[test]
fn lagging_or_torn_watermark_is_accepted() {
    let (dir, first) = with_watermark(10);
    let watermark = dir.path().join("watermark");
    let old = fs::read(&watermark).unwrap();
    let log = reopen(dir.path()).unwrap();
    append(&log, [(position(1, 3), Bytes::from(vec![7; limits::LOG_CHUNK_BYTES]))]).unwrap();
    drop(log);
    let log = reopen(dir.path()).unwrap();
    append(&log, [entry(1, 4)]).unwrap();
    flushed(|done| log.purge(position(1, 3), done)).unwrap();
    drop(log);
    assert!(!first.exists());
    for content in [&old[..], &old[..10], &[0; 28]] {
        fs::write(&watermark, content).unwrap();
        assert_eq!(reopen(dir.path()).unwrap().read(4, 5).unwrap(), [entry(1, 4)]);
    }
}

#[test]
fn open_log_is_locked() {
    let dir = temp_dir();
    let _log = WalLog::open(dir.path()).unwrap();
    assert!(matches!(WalLog::open(dir.path()), Err(StorageError::InUse { .. })));
}

#[test]
fn after_a_failure_every_call_gives_the_first_error() {
    let dir = temp_dir();
    let log = WalLog::open(dir.path()).unwrap();
    append(&log, [entry(1, 0)]).unwrap();
    // Removing the directory makes the creation of the next file fail.
    fs::remove_dir_all(dir.path().join("wal")).unwrap();
    let large = Bytes::from(vec![0; limits::LOG_CHUNK_BYTES]);
    append(&log, [(position(1, 1), large)]).unwrap_err();
    let first = log.state().unwrap_err().to_string();
    assert_eq!(append(&log, [entry(1, 1)]).unwrap_err().to_string(), first);
    assert_eq!(log.read(0, 1).unwrap_err().to_string(), first);
    assert_eq!(
        flushed(|done| log.save_vote(Bytes::new(), done))
            .unwrap_err()
            .to_string(),
        first
    );
    assert_eq!(log.save_committed(Some(position(1, 0))).unwrap_err().to_string(), first);
}

/// The simulation is only meaningful if its log accepts, rejects and returns the same things as the real one.
#[tokio::test(start_paused = true)]
async fn the_simulated_log_behaves_like_the_real_one() {
    for seed in 0..60 {
        let mut random = SmallRng::seed_from_u64(seed);
        let dir = temp_dir();
        let disk = SimulatedDisk::new(seed, DiskBehavior::default());
        let shard = ShardId(0);
        let (mut real, mut simulated) = (WalLog::open(dir.path()).unwrap(), disk.open_log(shard).unwrap());
        let mut term = 1;
        for step in 0..60 {
            term += u64::from(random.random_bool(0.1));
            let last = real.state().unwrap().last.map_or(0, |last| last.index);
            // Most operations are valid, but some are not.
            let held = real.read(0, last + 1).unwrap();
            let near = last.saturating_sub(random.random_range(0..8)) + random.random_range(0..3);
            let known = held
                .iter()
                .find(|(position, _)| position.index == near)
                .map(|(position, _)| *position);
            let some = known.unwrap_or(position(random.random_range(1..=term), near));
            let nothing = || -> OnFlushed { Box::new(|_| {}) };
            let choice = random.random_range(0..10);
            let first = if real.state().unwrap().last.is_none() {
                0
            } else {
                last + 1
            };
            let entries: Vec<_> = (first..first + random.random_range(0..4))
                .map(|index| entry(term, index))
                .collect();
            let act = |log: &dyn LogEngine| match choice {
                0..4 => log.append(entries.clone(), nothing()),
                4 => log.append(vec![(some, Bytes::new())], nothing()),
                5 => log.truncate_after(Some(some), nothing()),
                6 => log.purge(some, nothing()),
                7 => log.save_vote(Bytes::from(format!("vote {step}")), nothing()),
                _ => log.save_committed(Some(some)),
            };
            let results = [act(&real), act(&simulated)].map(|result| result.map_err(|error| error.kind()));
            assert_eq!(
                results[0], results[1],
                "seed {seed}, step {step}, choice {choice}, {some:?}"
            );
            if random.random_bool(0.1) {
                // Reopening the real log corresponds to flushing and then crashing the simulated one.
                drop(real);
                real = WalLog::open(dir.path()).unwrap();
                simulated
                    .save_vote(real.state().unwrap().vote.unwrap_or_default(), nothing())
                    .unwrap();
                real.save_vote(real.state().unwrap().vote.unwrap_or_default(), nothing())
                    .unwrap();
                tokio::time::sleep(Duration::from_millis(10)).await;
                disk.crash();
                simulated = disk.open_log(shard).unwrap();
            }
            assert_eq!(
                real.state().unwrap(),
                simulated.state().unwrap(),
                "seed {seed}, step {step}, choice {choice}"
            );
            assert_eq!(
                real.read(0, 1_000).unwrap(),
                simulated.read(0, 1_000).unwrap(),
                "seed {seed}, step {step}"
            );
        }
    }
}
