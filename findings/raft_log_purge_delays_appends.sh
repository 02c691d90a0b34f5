#!/usr/bin/env bash
# After a purge, raft-log acknowledges no append until it has deleted every purged file.
#
# Expected:  A purge only frees space, so the time of the next append does not depend on how much was purged.
# Observed:  The thread that flushes the log also deletes the files, all in one request. The first append after a purge of 200 files
#            completes only when none of them is left, and takes many times as long as the appends before it. The library's
#            architecture page says that deletion follows the purge's flush, but not that later flushes wait for it.
# Version:   raft-log 0.4.6 with chunked-wal 0.2.3, on Linux
# Date:      2027-01-04
# Impact:    Each snapshot of a busy Raft group is followed by a purge, and so by a stall of its writes. kaiwa keeps the purged files
#            open, which makes the deletions cheap, and closes them on another thread (cluster/src/storage/log/segments.rs).
# Source:    https://github.com/drmingdrmer/chunked-wal, src/wal/flush_worker.rs (`RemoveChunks`)
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src log
cat > Cargo.toml <<'TOML'
[package]
name = "purge-delay"
version = "0.0.0"
edition = "2024"
[dependencies]
chunked-wal = "=0.2.3"
raft-log = "=0.4.6"
[workspace]
TOML
cat > src/main.rs <<'RUST'
use std::sync::Arc;
use std::sync::mpsc::{SyncSender, sync_channel};
use std::time::Instant;

use raft_log::api::raft_log_writer::RaftLogWriter;
use raft_log::{Config, RaftLog};

const FILE_BYTES: usize = 1 << 20;
const FILES: u64 = 200;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Texts;

impl raft_log::api::types::Types for Texts {
    type LogId = (u64, u64);
    type LogPayload = String;
    type Vote = (u64, u64);
    type UserData = String;
    type Callback = SyncSender<std::io::Result<()>>;

    fn log_index(id: &(u64, u64)) -> u64 {
        id.1
    }
    fn payload_size(text: &String) -> u64 {
        text.len() as u64
    }
}

/// Appends an entry, and returns the microseconds until it is on disk.
fn append(log: &mut RaftLog<Texts>, index: u64, bytes: usize) -> u128 {
    let ((done, flushed), began) = (sync_channel(1), Instant::now());
    log.append([((1, index), "x".repeat(bytes))]).unwrap();
    log.flush(true, Some(done)).unwrap();
    flushed.recv().unwrap().unwrap();
    began.elapsed().as_micros()
}

fn files() -> usize {
    let paths = std::fs::read_dir("log").unwrap().map(|entry| entry.unwrap().path());
    paths.filter(|path| path.extension().is_some_and(|end| end == "wal")).count()
}

fn main() {
    let mut config = Config::new("log");
    config.wal.chunk_max_size = Some(FILE_BYTES);
    let mut log = RaftLog::<Texts>::open(Arc::new(config)).unwrap();
    for index in 0..FILES {
        append(&mut log, index, FILE_BYTES);
    }
    let mut times = Vec::from_iter((FILES..FILES + 21).map(|index| append(&mut log, index, 10)));
    times.sort();
    println!("before {} files, median append {} us", files(), times[10]);

    log.purge((1, FILES)).unwrap();
    let (done, flushed) = sync_channel(1);
    log.flush(true, Some(done)).unwrap();
    flushed.recv().unwrap().unwrap();
    let time = append(&mut log, FILES + 21, 10);
    println!("after {} files, next append {time} us", files());
}
RUST
cargo run --quiet | tee seen
if awk '$1 == "before" { files = $2; time = $6 } $1 == "after" { exit !(files > 200 && $2 == 1 && $6 > 5 * time) }' seen; then
  echo "reproduced"
else
  echo "not reproduced: the behavior differs from this script's header"
  exit 1
fi
