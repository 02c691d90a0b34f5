//! Measures the flush latency of a shard's log, to detect a leader with a slow disk.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use super::OnFlushed;
use crate::limits::{FLUSH_SECONDS, FLUSH_SECONDS_MIN, FLUSH_WINDOW};

/// The length of a sample. Flushes that complete within one sample are averaged.
const SECOND: Duration = Duration::from_secs(1);

/// Tracks how long recent log writes took to reach the disk. Clones share the same samples.
#[derive(Clone, Default)]
pub(crate) struct FlushTimes(Arc<Mutex<Times>>);

#[derive(Default)]
struct Times {
    /// Samples for the most recent seconds in which a flush completed.
    seconds: VecDeque<Second>,
    /// The start time of each write that has not been flushed yet.
    in_progress: BTreeMap<u64, Instant>,
    calls: u64,
}

struct Second {
    began: Instant,
    flushes: u32,
    took: Duration,
}

/// Tracks one log write that is waiting to be flushed. Dropped when the write is flushed or fails.
struct Call {
    times: FlushTimes,
    number: u64,
}

impl FlushTimes {
    /// Wraps `flushed` so that the time until it is called is recorded.
    pub(crate) fn measured(&self, flushed: OnFlushed) -> OnFlushed {
        let call = self.call();
        Box::new(move |result| {
            if result.is_ok() {
                call.ended();
            }
            drop(call);
            flushed(result);
        })
    }

    /// Returns the current flush latency, or `None` if there are too few samples.
    ///
    /// The result is the median of the recent one-second means or the age of the oldest pending flush, whichever is
    /// greater. The latter detects a hung disk.
    pub(crate) fn typical(&self) -> Option<Duration> {
        let now = Instant::now();
        let times = self.0.lock();
        let oldest = times.in_progress.first_key_value().map(|(_, since)| now - *since);
        let median = times.median(now);
        match (median, oldest) {
            (Some(median), oldest) => Some(median.max(oldest.unwrap_or_default())),
            // Without a median, a pending flush counts only after a full second.
            (None, oldest) => oldest.filter(|oldest| *oldest >= SECOND),
        }
    }

    fn call(&self) -> Call {
        let mut times = self.0.lock();
        times.calls += 1;
        let number = times.calls;
        times.in_progress.insert(number, Instant::now());
        drop(times);
        Call {
            times: self.clone(),
            number,
        }
    }
}

impl Times {
    fn note(&mut self, now: Instant, took: Duration) {
        match self.seconds.back_mut() {
            Some(last) if now.saturating_duration_since(last.began) < SECOND => {
                last.flushes = last.flushes.saturating_add(1);
                last.took += took;
            }
            _ => {
                self.seconds.push_back(Second {
                    began: now,
                    flushes: 1,
                    took,
                });
                if self.seconds.len() > FLUSH_SECONDS {
                    self.seconds.pop_front();
                }
            }
        }
    }

    fn median(&self, now: Instant) -> Option<Duration> {
        let recent = self
            .seconds
            .iter()
            .filter(|second| now.saturating_duration_since(second.began) < FLUSH_WINDOW);
        let mut means: Vec<Duration> = recent.map(|second| second.took / second.flushes).collect();
        means.sort_unstable();
        (means.len() >= FLUSH_SECONDS_MIN).then(|| means[means.len() / 2])
    }
}

impl Call {
    fn ended(&self) {
        let mut times = self.times.0.lock();
        if let Some(since) = times.in_progress.get(&self.number).copied() {
            let now = Instant::now();
            times.note(now, now.saturating_duration_since(since));
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.times.0.lock().in_progress.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use std::io;

    use super::*;

    const MS: fn(u64) -> Duration = Duration::from_millis;

    /// Simulates one flush of the given duration.
    async fn flush(times: &FlushTimes, takes: Duration) {
        let flushed = times.measured(Box::new(|_| {}));
        tokio::time::sleep(takes).await;
        flushed(Ok(()));
    }

    /// Simulates back-to-back flushes of equal duration for `seconds`.
    async fn flush_for(times: &FlushTimes, takes: Duration, seconds: u64) {
        let until = Instant::now() + SECOND * seconds as u32;
        while Instant::now() < until {
            flush(times, takes).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn one_stall_is_not_a_slow_disk_but_three_slow_seconds_are() {
        let times = FlushTimes::default();
        assert_eq!(times.typical(), None);
        flush_for(&times, MS(10), 5).await;
        assert_eq!(times.typical(), Some(MS(10)));
        flush(&times, MS(1_500)).await;
        assert_eq!(times.typical(), Some(MS(10)));
        flush_for(&times, MS(10), 5).await;
        flush_for(&times, MS(300), 4).await;
        assert_eq!(times.typical(), Some(MS(300)));
        flush_for(&times, MS(10), 4).await;
        assert_eq!(times.typical(), Some(MS(10)));
    }

    #[tokio::test(start_paused = true)]
    async fn hung_flush_counts_while_pending() {
        let times = FlushTimes::default();
        flush_for(&times, MS(10), 5).await;
        let hangs = times.measured(Box::new(|_| {}));
        tokio::time::sleep(MS(400)).await;
        assert_eq!(times.typical(), Some(MS(400)));
        tokio::time::sleep(MS(60_000)).await;
        assert_eq!(times.typical(), Some(MS(60_400)), "even after all samples expired");
        hangs(Ok(()));
        assert_eq!(times.typical(), None);
    }

    #[tokio::test(start_paused = true)]
    async fn failed_flush_is_ignored() {
        let times = FlushTimes::default();
        let refused = times.measured(Box::new(|_| {}));
        let failed = times.measured(Box::new(|_| {}));
        tokio::time::sleep(MS(2_000)).await;
        drop(refused);
        failed(Err(io::ErrorKind::Other.into()));
        assert_eq!(times.typical(), None);
        assert!(times.0.lock().seconds.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn too_few_or_expired_samples_give_no_estimate() {
        let times = FlushTimes::default();
        flush(&times, MS(300)).await;
        tokio::time::sleep(MS(1_000)).await;
        flush(&times, MS(300)).await;
        assert_eq!(times.typical(), None);
        tokio::time::sleep(MS(1_000)).await;
        flush(&times, MS(300)).await;
        assert_eq!(times.typical(), Some(MS(300)));
        tokio::time::sleep(FLUSH_WINDOW).await;
        assert_eq!(times.typical(), None);
    }
}
