#!/usr/bin/env bash
# The first base2histogram histogram allocates 27 MB of heap. Every process that uses openraft 0.10.0-alpha creates one.
#
# Expected:  A histogram with the default width (3 bits, 252 buckets) uses a few kilobytes.
# Observed:  The first histogram builds lookup tables for all 16 possible widths, and they are never freed. The widest has over a million
#            buckets. The second histogram uses 2 KB.
# Version:   base2histogram 0.2.3, a dependency of openraft 0.10.0-alpha.37 and of its log store, raft-log 0.4 (chunked-wal 0.2)
# Date:      2026-12-17
# Impact:    This is one of a node's largest fixed allocations. Heap profiles attribute it to `LogScale::new`, which can be mistaken for
#            a leak in the Raft log. Its size does not depend on the number of shards.
# Source:    https://github.com/drmingdrmer/base2histogram, src/histogram/scale/log_scale.rs (`LOG_SCALES`)
set -euo pipefail
folder=$(mktemp -d)
trap 'rm -rf "$folder"' EXIT
cd "$folder"
mkdir src
cat > Cargo.toml <<'TOML'
[package]
name = "first-histogram"
version = "0.0.0"
edition = "2024"
[dependencies]
base2histogram = "=0.2.3"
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

fn main() {
    let mut kept = Vec::with_capacity(2);
    for which in ["first", "second"] {
        let before = LIVE.load(Relaxed);
        let mut histogram: base2histogram::Histogram = base2histogram::Histogram::new();
        histogram.record(1);
        kept.push(histogram);
        println!("{which} {}", LIVE.load(Relaxed) - before);
    }
}
RUST
cargo run --quiet --release > seen
echo "heap bytes retained by each histogram after one sample:"
cat seen
first=$(awk '$1 == "first" { print $2 }' seen)
second=$(awk '$1 == "second" { print $2 }' seen)
if [ "$first" -gt 20000000 ] && [ "$second" -lt 100000 ]; then
  echo "reproduced"
else
  echo "not reproduced: the behavior differs from this script's header"
  exit 1
fi
