//! Periodic timers that expire together.
//!
//! Waking a thread costs more than most periodic checks do. These timers expire at multiples of their period, counted
//! from one origin per process, so that one wakeup serves all that are due. Prefer periods that are multiples of the
//! heartbeat interval.

use std::sync::LazyLock;
use std::time::Duration;

use tokio::time::{Instant, Interval, MissedTickBehavior, Sleep, interval_at, sleep_until};

static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

/// Returns the latest multiple of `period` that is not after `at`.
fn last_tick(at: Instant, period: Duration) -> Instant {
    // A simulation must not depend on when its process started.
    if crate::simulation::is_seeded() {
        return at;
    }
    let since_tick = at.duration_since(*ORIGIN).as_nanos() % period.as_nanos().max(1);
    at - Duration::from_nanos(since_tick as u64)
}

/// Returns an interval that ticks at once, and then at every multiple of `period`. Missed ticks are skipped.
///
/// # Panics
///
/// Panics if `period` is zero.
pub fn ticks(period: Duration) -> Interval {
    let mut ticks = interval_at(last_tick(Instant::now(), period), period);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Skip);
    ticks
}

/// Returns the next multiple of `period`.
pub fn next_tick(period: Duration) -> Instant {
    last_tick(Instant::now(), period) + period
}

/// Sleeps until the next multiple of `period`, which may come at once. Use it as the pause of a periodic loop.
pub fn sleep_to_tick(period: Duration) -> Sleep {
    sleep_until(next_tick(period))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn timers_with_different_starts_expire_together() {
        let period = Duration::from_millis(500);
        sleep_to_tick(period).await;
        let first = next_tick(period);
        tokio::time::sleep(period / 3).await;
        assert_eq!(next_tick(period), first);
        let mut late = ticks(period);
        assert!(late.tick().await < first);
        assert_eq!(late.tick().await, first);
    }
}
