//! Conversation numbers, which count up by one and skip ahead after a restore, a recovery or a site failover.
//!
//! Each node is restored separately, and all must reach the same state, so a restore cannot read a clock. The same backup
//! can also be restored twice. The restore therefore only marks each tenant, and the next conversation takes its number
//! from the log's time: the milliseconds since [`CLOCK_ORIGIN_MS`]. That exceeds every number on any other timeline, unless
//! the tenant has averaged more than 1,000 new conversations per second since an earlier restore.
//!
//! A shorter jump, from the restored number, is not safe. A restore cannot know how far other restores have jumped.

use crate::ids::Millis;

/// The log version that introduced the timelines of restores.
pub const TIMELINES_SINCE: u16 = 2;

/// The start of 2026 in Unix milliseconds. Numbers that come from the clock count from here, which keeps them short.
pub const CLOCK_ORIGIN_MS: Millis = 1_767_225_600_000;
/// The bit of a tenant's `last_number` that says that later numbers may have been issued and lost.
pub(super) const NUMBERS_LOST: u64 = 1 << 63;

/// Returns the number of a conversation that starts at `at_ms`, given the tenant's `last_number`.
pub(super) fn number_after(last_number: u64, at_ms: Millis) -> u64 {
    match last_number & NUMBERS_LOST {
        0 => last_number + 1,
        _ => ((last_number ^ NUMBERS_LOST) + 1).max(at_ms.saturating_sub(CLOCK_ORIGIN_MS)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_skip_to_the_clock_once_and_never_go_back() {
        let now_ms = CLOCK_ORIGIN_MS + 5_000;
        assert_eq!(number_after(7, now_ms), 8);
        let first = number_after(7 | NUMBERS_LOST, now_ms);
        assert_eq!((first, number_after(first, now_ms + 900)), (5_000, 5_001));
        assert_eq!(number_after(9_000 | NUMBERS_LOST, now_ms), 9_001);
    }
}
