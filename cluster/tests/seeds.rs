//! Selects the random seeds that the simulation tests run.

use std::ops::Range;

/// Returns the range in `KAIWA_SIMULATION_SEEDS` (for example `1000..2000`), or else the first `default_count` seeds.
pub(crate) fn range(default_count: u64) -> Range<u64> {
    let Ok(range) = std::env::var("KAIWA_SIMULATION_SEEDS") else {
        return 0..default_count;
    };
    let (start, end) = range.split_once("..").expect("a range such as 1000..2000");
    start.parse().expect("a number")..end.parse().expect("a number")
}
