//! Estimates how often new arrivals will overtake a waiting conversation.
//!
//! Arrivals are counted by priority over the current and the previous window of [`WINDOW_MS`]. The counts are not
//! replicated, so they affect only wait estimates and never routing decisions.

use super::order::{OrderInput, OrderKey};
use crate::ids::Millis;
use crate::limits::{PRIORITIES, PRIORITY_MAX};
use crate::settings::Order;

const WINDOW_MS: u64 = 5 * 60_000;
/// The number of samples used to estimate how many new arrivals will overtake a waiting conversation. The samples are
/// evenly spaced over its remaining wait.
const PARTS: u64 = 4;

/// The number of arrivals in one queue by priority, for the current and the previous time window.
#[derive(Debug, Default)]
pub(super) struct RecentArrivals {
    since_ms: Millis,
    now: [u32; PRIORITIES],
    before: [u32; PRIORITIES],
}

impl RecentArrivals {
    pub(super) fn add(&mut self, priority: u8, now_ms: Millis) {
        let lasted_ms = now_ms.saturating_sub(self.since_ms);
        if lasted_ms >= WINDOW_MS {
            // Discard the counts if they are older than the previous window.
            let last = std::mem::take(&mut self.now);
            self.before = if lasted_ms < 2 * WINDOW_MS {
                last
            } else {
                Default::default()
            };
            self.since_ms = now_ms - lasted_ms % WINDOW_MS;
        }
        let count = &mut self.now[usize::from(priority.min(PRIORITY_MAX))];
        *count = count.saturating_add(1);
    }

    /// Estimates how often new arrivals will move ahead of a waiting conversation (`place`) during the next `wait_ms`.
    /// Returns the mean interval between them in milliseconds, or 0 if none are expected.
    pub(super) fn overtaken_ms(&self, order: &Order, place: &OrderInput, wait_ms: u64, now_ms: Millis) -> u64 {
        let lasted_ms = now_ms.saturating_sub(self.since_ms);
        if place.expedited || lasted_ms >= 2 * WINDOW_MS {
            return 0;
        }
        let then_ms = now_ms.saturating_add(wait_ms);
        let standing = |place: &OrderInput| OrderKey::within(order, place).standing(order, then_ms);
        let mine = standing(place);
        let before = |priority: u8, part: u64| {
            let since_ms = now_ms.saturating_add(wait_ms / PARTS * part);
            let newcomer = OrderInput {
                expedited: false,
                priority,
                since_ms,
                arrival: u64::MAX,
                sla_due_ms: None,
            };
            u64::from(standing(&newcomer) < mine)
        };
        // The number of overtaking arrivals, scaled by `PARTS`.
        let count: u64 = (0..=PRIORITY_MAX)
            .map(|priority| {
                let at = usize::from(priority);
                let arrivals = u64::from(self.now[at]) + u64::from(self.before[at]);
                match arrivals {
                    0 => 0,
                    _ => arrivals * (0..PARTS).map(|part| before(priority, part)).sum::<u64>(),
                }
            })
            .sum();
        let known_ms = lasted_ms + if self.before == [0; PRIORITIES] { 0 } else { WINDOW_MS };
        // A single arrival is not enough to estimate a rate.
        match count {
            0..=PARTS => 0,
            _ => (known_ms * PARTS / count).max(1),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(priority: u8, since_ms: Millis) -> OrderInput {
        OrderInput {
            expedited: false,
            priority,
            since_ms,
            arrival: 1,
            sla_due_ms: None,
        }
    }

    #[test]
    fn only_overtaking_arrivals_are_counted() {
        let mut recent_arrivals = RecentArrivals::default();
        for n in 0..60 {
            recent_arrivals.add(9, n * 10_000);
            recent_arrivals.add(2, n * 10_000);
        }
        let between =
            |order: &Order, place: &OrderInput, wait_ms| recent_arrivals.overtaken_ms(order, place, wait_ms, 600_000);
        let near = |ms: u64| assert!(ms.abs_diff(10_000) < 500, "{ms}");
        near(between(&Order::StrictPriority, &place(5, 500_000), 1_000_000));
        assert_eq!(between(&Order::StrictPriority, &place(9, 500_000), 1_000_000), 0);
        // Priority 9 has a 400 s advantage over priority 5, so it overtakes a conversation that arrived 100 s ago for
        // another 300 s.
        let aging = Order::LinearAging { step_ms: 100_000 };
        near(between(&aging, &place(5, 500_000), 100_000));
        near(between(&aging, &place(5, 500_000), 1_200_000) / 4);
        assert_eq!(between(&aging, &place(5, 100_000), 100_000), 0);
    }
}
