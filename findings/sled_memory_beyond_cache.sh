#!/usr/bin/env bash
# sled's memory usage grows by about 13 bytes per row on disk, regardless of `cache_capacity`.
#
# Expected:  Once the cache is full, adding rows does not increase memory usage.
# Observed:  Page contents are evicted, but each page's disk location stays in memory. A leaf page holds at most 16 rows, or 8 when keys
#            are inserted in order. Between one and four million rows of 72 bytes, the heap grows by 39 MB with an 8 MB cache.
# Version:   sled 0.34.7
# Date:      2026-12-17
# Impact:    A billion rows need 13 GB of memory for page locations alone, and a steady write load looks like a leak. To bound the
#            growth, limit retention or store fewer, larger rows.
# Source:    https://github.com/spacejam/sled/tree/v0.34.7: src/node.rs (`should_split`), src/pagecache/mod.rs (`Page`)
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src
cat > Cargo.toml <<'TOML'
[package]
name = "rows"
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

fn main() -> sled::Result<()> {
    let store = sled::Config::new().path("store").cache_capacity(8 << 20).flush_every_ms(None).open()?;
    for row in 1..=4_000_000_u64 {
        store.insert(row.to_be_bytes(), &[7; 64][..])?;
        if row % 20_000 == 0 {
            store.flush()?;
        }
        if row % 1_000_000 == 0 {
            println!("{row} {}", LIVE.load(Relaxed));
        }
    }
    Ok(())
}
RUST
cargo run --quiet --release > seen
echo "rows and heap bytes:"
cat seen
a_row=$(awk 'NR == 1 { first = $2 } END { printf "%d", ($2 - first) / 3000000 }' seen)
echo "heap bytes per additional row: $a_row"
if [ "$a_row" -ge 5 ]; then
  echo "reproduced"
else
  echo "not reproduced: the behavior differs from this script's header"
  exit 1
fi
