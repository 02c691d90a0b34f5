#!/usr/bin/env bash
# Under a workload of only batch writes, sled retains about 4 kB of memory per row, regardless of `cache_capacity`.
#
# Expected:  Rows written in batches use as much memory as rows written individually.
# Observed:  Each row of a batch replaces a page. Epoch-based reclamation frees a few hundred old pages on every 128th operation of a
#            thread, but a batch of 2,048 rows counts as one operation and retires thousands. After a million rows, the heap holds
#            gigabytes. Reading a missing key once per row after each batch keeps memory at the level of individual writes.
# Version:   sled 0.34.7, with crossbeam-epoch 0.9
# Date:      2026-12-20
# Impact:    A store that is written in batches appears to leak memory. Batches are faster, and they write several rows atomically.
# Source:    https://github.com/spacejam/sled/tree/v0.34.7: src/tree.rs (`apply_batch_inner`);
#            https://github.com/crossbeam-rs/crossbeam: crossbeam-epoch/src/internal.rs (`PINNINGS_BETWEEN_COLLECT`, `COLLECT_STEPS`)
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src
cat > Cargo.toml <<'TOML'
[package]
name = "batches"
version = "0.0.0"
edition = "2024"
[dependencies]
sled = "=0.34.7"
[workspace]
TOML
cat > src/main.rs <<'RUST'
use std::alloc::{GlobalAlloc, Layout, System};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

struct Counting;
static LIVE: AtomicUsize = AtomicUsize::new(0);

unsafe impl GlobalAlloc for Counting {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        LIVE.fetch_add(layout.size(), Relaxed);
        unsafe { System.alloc(layout) }
    }
    unsafe fn dealloc(&self, at: *mut u8, layout: Layout) {
        LIVE.fetch_sub(layout.size(), Relaxed);
        unsafe { System.dealloc(at, layout) }
    }
}

#[global_allocator]
static ALLOCATOR: Counting = Counting;

const BATCH: u64 = 2_048;

fn main() -> sled::Result<()> {
    for (store, reads) in [("with reads between batches", BATCH), ("batches alone", 0)] {
        let before = LIVE.load(Relaxed);
        let rows = sled::Config::new().path(store).cache_capacity(16 << 20).flush_every_ms(None).open()?;
        for first in (0..200 * BATCH).step_by(BATCH as usize) {
            let mut batch = sled::Batch::default();
            for row in first..first + BATCH {
                batch.insert(&row.to_be_bytes(), &[7; 150][..]);
            }
            rows.apply_batch(batch)?;
            for _ in 0..reads {
                rows.contains_key(b"")?;
            }
            if first % (10 * BATCH) == 0 {
                rows.flush()?;
            }
        }
        println!("{} {store}", (LIVE.load(Relaxed) - before) >> 20);
    }
    Ok(())
}
RUST
cargo run --quiet --release > seen
echo "heap usage in MiB after 400,000 rows:"
cat seen
read -r between _ < seen
read -r alone _ < <(tail -n 1 seen)
if [ "$alone" -gt $((4 * between)) ]; then
  echo "reproduced"
else
  echo "not reproduced: the behavior differs from this script's header"
  exit 1
fi
