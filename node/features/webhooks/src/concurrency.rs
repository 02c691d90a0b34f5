//! Adapts the number of a webhook's concurrent requests to its receiver.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use crate::DeliveryOutcome;

/// The lowest and highest limits of a webhook without a `concurrency` setting.
const DEFAULT_LIMITS: (usize, usize) = (64, 256);
/// A slower response suggests that the receiver queues requests, so that more of them would not help.
const QUICK_RESPONSE: Duration = Duration::from_millis(500);

/// A limit that rises with each quick success, falls with each slow one, and starts over after a failure.
pub(crate) struct Concurrency {
    limit: AtomicUsize,
    min: usize,
    max: usize,
}

impl Concurrency {
    /// Creates a limit, which is fixed if the webhook has a `setting`.
    pub(crate) fn new(setting: Option<u16>) -> Self {
        let (min, max) = setting.map_or(DEFAULT_LIMITS, |fixed| (fixed.into(), fixed.into()));
        let limit = AtomicUsize::new(min);
        Self { limit, min, max }
    }

    pub(crate) fn limit(&self) -> usize {
        self.limit.load(Ordering::Relaxed)
    }

    /// Records a response. One task polls all of a webhook's requests, so calls never overlap.
    pub(crate) fn record(&self, outcome: &DeliveryOutcome, elapsed: Duration) {
        let limit = match outcome {
            DeliveryOutcome::Delivered if elapsed <= QUICK_RESPONSE => self.limit() + 1,
            DeliveryOutcome::Delivered => self.limit().saturating_sub(1),
            DeliveryOutcome::Unavailable(..) | DeliveryOutcome::ServerError(_) => self.min,
            _ => return,
        };
        self.limit.store(limit.clamp(self.min, self.max), Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_limit_follows_the_receiver_and_a_setting_is_fixed() {
        let both = [Concurrency::new(None), Concurrency::new(Some(4))];
        let limits_after = |count: usize, outcome: &DeliveryOutcome, elapsed_ms: u64| {
            both.each_ref().map(|one| {
                (0..count).for_each(|_| one.record(outcome, Duration::from_millis(elapsed_ms)));
                one.limit()
            })
        };
        assert_eq!(limits_after(1_000, &DeliveryOutcome::Delivered, 100), [256, 4]);
        assert_eq!(limits_after(56, &DeliveryOutcome::Delivered, 2_000), [200, 4]);
        assert_eq!(
            limits_after(1, &DeliveryOutcome::Unavailable(String::new(), 0), 1),
            [64, 4]
        );
    }
}
