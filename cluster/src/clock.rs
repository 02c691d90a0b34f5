//! The clock that a Raft leader uses to timestamp log entries.
//!
//! It advances with the monotonic clock and corrects itself gradually toward wall time. A jump in the wall clock
//! therefore neither fires nor stalls pending timers, and timestamps never decrease.
//!
//! A new leader continues from the time that it kept as a follower, because its wall clock may have just jumped.
//! Followers do not timestamp entries, so they can safely jump to the wall time that the cluster agrees on.
//! `shards/gauges.rs` compares the nodes' clocks. A node whose wall clock deviates from the cluster's median corrects
//! for it and transfers leadership.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

/// Limits how fast the log clock corrects itself toward wall time. The correction is at most the elapsed time divided
/// by this value, or 50 ms per second.
const SLEW_DIVISOR: i64 = 20;

pub(crate) type WallClock = Arc<dyn Fn() -> u64 + Send + Sync>;

/// This node's wall clock and its measured offset from the other nodes' clocks.
pub(crate) struct NodeClock {
    wall: WallClock,
    /// How far this node's clock is ahead of the cluster's, in milliseconds. It is 0 while the skew is within the
    /// allowed limit.
    off_ms: Arc<AtomicI64>,
    /// The last wall time that the nodes agreed on, in Unix milliseconds, and when it was measured.
    agreed: Mutex<Option<(u64, Instant)>>,
}

impl NodeClock {
    pub(crate) fn new(wall: WallClock) -> Self {
        Self {
            wall,
            off_ms: Arc::default(),
            agreed: Mutex::default(),
        }
    }

    /// Returns the uncorrected wall time in Unix milliseconds.
    pub(crate) fn wall_ms(&self) -> u64 {
        (self.wall)()
    }

    /// Returns a function that reads this node's wall clock, corrected for its measured offset from the other nodes'
    /// clocks.
    pub(crate) fn corrected(&self) -> WallClock {
        let (wall, off_ms) = (self.wall.clone(), self.off_ms.clone());
        Arc::new(move || wall().saturating_add_signed(-off_ms.load(Ordering::Relaxed)))
    }

    /// Records a clock comparison: at the instant `at`, this node's clock read `wall_ms` (Unix milliseconds) and was
    /// `off_ms` milliseconds ahead of the cluster's.
    pub(crate) fn agree(&self, wall_ms: u64, at: Instant, off_ms: i64) {
        self.off_ms.store(off_ms, Ordering::Relaxed);
        *self.agreed.lock() = Some((wall_ms.saturating_add_signed(-off_ms), at));
    }

    /// Returns whether the last comparison found this node's clock outside the allowed skew.
    pub(crate) fn is_skewed(&self) -> bool {
        self.off_ms.load(Ordering::Relaxed) != 0
    }

    /// Returns the last wall time that the nodes agreed on, in Unix milliseconds, and when it was measured.
    pub(crate) fn agreed(&self) -> Option<(u64, Instant)> {
        *self.agreed.lock()
    }
}

struct Reading {
    at: Instant,
    time_us: i64,
    last_stamp_ms: u64,
}

/// The clock that timestamps one shard's log entries on this node. It follows wall time gradually instead of jumping
/// with it.
pub(crate) struct ShardClock {
    wall: WallClock,
    reading: Mutex<Reading>,
}

impl ShardClock {
    pub(crate) fn new(wall: WallClock) -> Self {
        let time_us = wall_us(&wall);
        Self {
            wall,
            reading: Mutex::new(Reading {
                at: Instant::now(),
                time_us,
                last_stamp_ms: 0,
            }),
        }
    }

    /// Prepares the clock when this node becomes the shard's leader. The clock continues from its current time or from
    /// `floor_ms`, the log's last timestamp, whichever is later.
    ///
    /// Timestamps that were issued in earlier terms but never reached the log are forgotten. Otherwise the clock would
    /// stall until real time caught up with them.
    pub(crate) fn restart(&self, floor_ms: u64) {
        self.now_ms();
        let mut reading = self.reading.lock();
        let now = Instant::now();
        let plain = reading.time_us + micros(now.duration_since(reading.at));
        reading.at = now;
        reading.time_us = plain.max(floor_ms as i64 * 1000);
        reading.last_stamp_ms = floor_ms;
    }

    /// Advances the clock to `floor_ms`, the log's last timestamp, if the clock is behind it.
    pub(crate) fn raise(&self, floor_ms: u64) {
        let now_ms = self.now_ms();
        let mut reading = self.reading.lock();
        if now_ms < floor_ms {
            reading.at = Instant::now();
            reading.time_us = floor_ms as i64 * 1000;
            reading.last_stamp_ms = floor_ms;
        }
    }

    /// Sets the clock to this node's wall time immediately, even if that moves it backward. Call this only on a
    /// follower whose wall clock agrees with the cluster's.
    pub(crate) fn adopt_wall(&self) {
        let mut reading = self.reading.lock();
        reading.at = Instant::now();
        reading.time_us = wall_us(&self.wall);
        reading.last_stamp_ms = 0;
    }

    /// Returns the current time in Unix milliseconds. The value never decreases within a term.
    pub(crate) fn now_ms(&self) -> u64 {
        let mut reading = self.reading.lock();
        let now = Instant::now();
        let elapsed_us = micros(now.duration_since(reading.at));
        let plain = reading.time_us + elapsed_us;
        let most = elapsed_us / SLEW_DIVISOR;
        // Keep the old reading until the interval is long enough to slew, so that short intervals accumulate.
        if most > 0 {
            reading.time_us = plain + (wall_us(&self.wall) - plain).clamp(-most, most);
            reading.at = now;
        }
        let shown_us = if most > 0 { reading.time_us } else { plain };
        reading.last_stamp_ms = reading.last_stamp_ms.max((shown_us / 1000) as u64);
        reading.last_stamp_ms
    }
}

fn wall_us(wall: &WallClock) -> i64 {
    wall() as i64 * 1000
}

fn micros(duration: Duration) -> i64 {
    i64::try_from(duration.as_micros()).unwrap_or(i64::MAX / 2)
}

/// Returns how many milliseconds this node's clock reading, `own`, is ahead of the median of all readings, including
/// its own.
///
/// Returns `None` if `others` has fewer than two readings, because two clocks are not enough to tell which one is
/// wrong.
pub(crate) fn skew_ms(own: u64, others: &[u64]) -> Option<i64> {
    if others.len() < 2 {
        return None;
    }
    let mut all = others.to_vec();
    all.push(own);
    all.sort_unstable();
    Some(own as i64 - all[all.len() / 2] as i64)
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU64, Ordering};

    use super::*;

    fn clock(start_ms: u64) -> (ShardClock, Arc<AtomicU64>) {
        let wall = Arc::new(AtomicU64::new(start_ms));
        let read = wall.clone();
        (ShardClock::new(Arc::new(move || read.load(Ordering::Relaxed))), wall)
    }

    #[tokio::test(start_paused = true)]
    async fn wall_clock_jump_is_slewed() {
        let (clock, wall) = clock(1_000_000);
        wall.store(2_000_000, Ordering::Relaxed);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.now_ms(), 1_001_050);
        wall.store(500_000, Ordering::Relaxed);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert_eq!(clock.now_ms(), 1_002_000);
    }

    #[tokio::test(start_paused = true)]
    async fn frequent_readings_still_slew() {
        let (clock, wall) = clock(1_000_000);
        wall.store(2_000_000, Ordering::Relaxed);
        let mut last = 0;
        for _ in 0..100_000 {
            tokio::time::advance(Duration::from_micros(10)).await;
            let now = clock.now_ms();
            assert!(now >= last);
            last = now;
        }
        assert!((1_001_030..=1_001_050).contains(&last), "{last}");
    }

    #[tokio::test(start_paused = true)]
    async fn new_leader_starts_at_last_log_timestamp() {
        let (clock, _) = clock(1_000_000);
        clock.restart(1_000_500);
        assert_eq!(clock.now_ms(), 1_000_500);
    }

    #[tokio::test(start_paused = true)]
    async fn new_leader_ignores_recent_wall_clock_jump() {
        for jumped in [1_000_000 + 3_600_000, 1_000_000 - 900_000] {
            let (clock, wall) = clock(1_000_000);
            tokio::time::advance(Duration::from_secs(1)).await;
            wall.store(jumped, Ordering::Relaxed);
            clock.restart(1_000_500);
            let now = clock.now_ms();
            assert!((1_000_950..=1_001_050).contains(&now), "{now}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn follower_adopts_wall_time() {
        let (clock, wall) = clock(1_000_000);
        wall.store(4_600_000, Ordering::Relaxed);
        clock.adopt_wall();
        assert_eq!(clock.now_ms(), 4_600_000);
        wall.store(2_000_000, Ordering::Relaxed);
        clock.adopt_wall();
        assert_eq!(clock.now_ms(), 2_000_000);
    }

    #[tokio::test(start_paused = true)]
    async fn unlogged_timestamps_do_not_freeze_later_term() {
        let (clock, wall) = clock(1_020_000);
        clock.restart(1_000_000);
        assert_eq!(clock.now_ms(), 1_020_000);
        // The node loses leadership, and its clock is corrected while it follows.
        wall.store(1_000_100, Ordering::Relaxed);
        clock.adopt_wall();
        clock.restart(1_000_000);
        assert_eq!(clock.now_ms(), 1_000_100);
        tokio::time::advance(Duration::from_millis(100)).await;
        assert!((1_000_195..=1_000_200).contains(&clock.now_ms()));
        clock.raise(1_000_150);
        assert!((1_000_195..=1_000_200).contains(&clock.now_ms()));
        clock.raise(1_000_500);
        assert_eq!(clock.now_ms(), 1_000_500);
    }

    #[test]
    fn skew_is_against_the_median() {
        assert_eq!(skew_ms(1000, &[5000]), None);
        assert_eq!(skew_ms(9000, &[1000, 1100]), Some(7900));
        assert_eq!(skew_ms(1000, &[1010, 9000]), Some(-10));
    }
}
