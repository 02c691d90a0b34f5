//! The order of conversations within a queue.
//!
//! Strict priority, linear aging, earliest deadline and nearest SLA breach give each conversation a sort key that does
//! not depend on the time. The smallest key goes first.
//!
//! With accumulating priority, the order changes over time, but only between priorities. Within one priority, the older
//! conversation always has more credit. Each class of such a queue therefore holds a single priority ([`band`]) and is
//! sorted by age. Only the first conversations of the classes are compared when a decision is made
//! ([`OrderKey::standing`]).

use crate::command::factor::Factor;
use crate::ids::Millis;
use crate::limits::{PRIORITIES, PRIORITY_MAX};
use crate::settings::{Order, QueueSettings};
use crate::util::known_bugs;

/// The attributes of a conversation that determine its position in a queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct OrderInput {
    pub(super) expedited: bool,
    pub(super) priority: u8,
    pub(super) since_ms: Millis,
    pub(super) arrival: u64,
    pub(super) sla_due_ms: Option<Millis>,
}

/// A conversation's sort key, which does not change over time. The smallest key goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OrderKey {
    rank: u64,
    since_ms: Millis,
    arrival: u64,
}

/// The offset added to the rank of every conversation that is not expedited. Expedited conversations have rank 0, so
/// they always go first and are sorted among themselves by age.
const ORDINARY: u64 = 1 << 63;
/// The offset that puts conversations without an SLA deadline after those that have one.
const NO_DEADLINE: u64 = 1 << 62;

impl OrderKey {
    /// A sentinel that sorts after every real key.
    pub(super) const LAST: Self = Self {
        rank: u64::MAX,
        since_ms: u64::MAX,
        arrival: u64::MAX,
    };

    /// Returns a conversation's sort key among conversations with identical requirements. `order` must come from
    /// [`resolved`].
    pub(super) fn within(order: &Order, place: &OrderInput) -> Self {
        let below = u64::from(PRIORITY_MAX.saturating_sub(place.priority));
        let rank = match order {
            _ if place.expedited => 0,
            Order::StrictPriority | Order::AccumulatingPriority { .. } => ORDINARY | below,
            Order::EarliestDeadline { targets_ms } => {
                let target_ms = targets_ms[usize::from(place.priority.min(PRIORITY_MAX))];
                ORDINARY | place.since_ms.saturating_add(target_ms).min(ORDINARY - 1)
            }
            Order::NearestSlaBreach => match place.sla_due_ms {
                Some(due_ms) => return Self::by_sla_deadline(due_ms, place.arrival),
                None => ORDINARY | NO_DEADLINE | below,
            },
            // Equivalent to since − priority × step, offset by the highest priority to stay positive.
            Order::LinearAging { step_ms } => {
                ORDINARY
                    | place
                        .since_ms
                        .saturating_add(below.saturating_mul(*step_ms))
                        .min(ORDINARY - 1)
            }
        };
        // An injected bug, used to verify that the tests detect it.
        let newest_first = known_bugs::is_injected("queue_manager::newest_first");
        Self {
            rank,
            since_ms: if newest_first {
                Millis::MAX - place.since_ms
            } else {
                place.since_ms
            },
            arrival: place.arrival,
        }
    }

    /// Returns the key of a conversation with a running SLA clock under [`Order::NearestSlaBreach`].
    pub(super) fn by_sla_deadline(due_ms: Millis, arrival: u64) -> Self {
        Self {
            rank: ORDINARY | due_ms.min(NO_DEADLINE - 1),
            since_ms: 0,
            arrival,
        }
    }

    /// Returns the key for comparing conversations of different queues: expedited first, then by priority, then by age.
    pub(super) fn across(place: &OrderInput) -> Self {
        Self::within(&Order::StrictPriority, place)
    }

    /// Returns the conversation's rank within its whole queue at `now_ms`.
    pub(super) fn standing(self, order: &Order, now_ms: Millis) -> QueueRank {
        let rank = match order {
            Order::AccumulatingPriority { rates } if self.rank != 0 => {
                // This order uses strict-priority keys, so the priority can be recovered from the rank.
                let priority = u64::from(PRIORITY_MAX).saturating_sub(self.rank & (ORDINARY - 1));
                let rate = rates.get(priority as usize).copied().unwrap_or(0);
                let credit = u128::from(rate) * u128::from(now_ms.saturating_sub(self.since_ms));
                u128::MAX - 1 - credit
            }
            _ => u128::from(self.rank),
        };
        QueueRank {
            rank,
            since_ms: self.since_ms,
            arrival: self.arrival,
        }
    }
}

/// A conversation's rank within its queue at a given time. The smallest rank goes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct QueueRank {
    rank: u128,
    since_ms: Millis,
    arrival: u64,
}

/// Returns the rule for ordering the queue's conversations, with unset deadline targets replaced by the queue's SLA
/// threshold.
pub(super) fn resolved(settings: &QueueSettings) -> Order {
    match &settings.order {
        Order::EarliestDeadline { targets_ms } => {
            let mut targets_ms: [u64; PRIORITIES] = *targets_ms;
            for target_ms in targets_ms.iter_mut().filter(|target_ms| **target_ms == 0) {
                *target_ms = settings.sla_threshold_ms;
            }
            Order::EarliestDeadline { targets_ms }
        }
        other => other.clone(),
    }
}

/// Returns `Some(priority)` if the queue must keep a separate sorted list for each priority, and `None` otherwise. Only
/// accumulating priority needs this, because its order between priorities changes over time.
pub(super) fn band(order: &Order, priority: u8) -> Option<u8> {
    matches!(order, Order::AccumulatingPriority { .. }).then_some(priority)
}

/// Returns whether sort keys under this order can be compared directly with those of other queues.
pub(super) fn is_common(order: &Order) -> bool {
    matches!(order, Order::StrictPriority)
}

/// Returns the description of a queue order that is used in routing explanations, or `None` if explanations omit it.
pub(super) fn describe(order: &Order) -> Option<&'static str> {
    match order {
        Order::StrictPriority | Order::LinearAging { .. } => None,
        Order::AccumulatingPriority { .. } => Some(Factor::PriorityCredit.text()),
        Order::EarliestDeadline { .. } => Some(Factor::EarliestDeadline.text()),
        Order::NearestSlaBreach => Some(Factor::NearestSlaBreach.text()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(expedited: bool, priority: u8, since_ms: u64, arrival: u64) -> OrderInput {
        OrderInput {
            expedited,
            priority,
            since_ms,
            arrival,
            sla_due_ms: None,
        }
    }

    fn sorted(order: &Order, mut places: Vec<OrderInput>) -> Vec<u64> {
        places.sort_by_key(|p| OrderKey::within(order, p));
        places.iter().map(|p| p.arrival).collect()
    }

    #[test]
    fn strict_priority_beats_any_age_and_expedited_beats_any_priority() {
        let places = vec![
            place(false, 9, 900, 1),
            place(false, 5, 1, 2),
            place(true, 0, 950, 3),
            place(false, 9, 800, 4),
        ];
        assert_eq!(sorted(&Order::StrictPriority, places), [3, 4, 1, 2]);
    }

    #[test]
    fn linear_aging_trades_priority_for_age_and_breaks_ties_by_age() {
        let order = Order::LinearAging { step_ms: 100 };
        assert_eq!(
            sorted(&order, vec![place(false, 6, 1_101, 1), place(false, 5, 1_000, 2)]),
            [2, 1]
        );
        assert_eq!(
            sorted(&order, vec![place(false, 6, 1_099, 1), place(false, 5, 1_000, 2)]),
            [1, 2]
        );
        assert_eq!(
            sorted(&order, vec![place(false, 6, 1_100, 1), place(false, 5, 1_000, 2)]),
            [2, 1]
        );
    }

    #[test]
    fn credit_accumulates_at_priority_rate() {
        let mut rates = [1; PRIORITIES];
        rates[9] = 3;
        let order = Order::AccumulatingPriority { rates };
        let standing = |p: OrderInput, now_ms| OrderKey::within(&order, &p).standing(&order, now_ms);
        let (low, high) = (place(false, 2, 1_000, 1), place(false, 9, 1_200, 2));
        // 3 × (now − 1200) exceeds now − 1000 after 1300. The older conversation wins a tie.
        assert!(standing(low, 1_299) < standing(high, 1_299));
        assert!(standing(low, 1_300) < standing(high, 1_300));
        assert!(standing(low, 1_301) > standing(high, 1_301));
        assert!(standing(place(true, 0, 1_301, 3), 1_301) < standing(high, 1_301));
        // Edge cases: a time before the wait began, and the maximum time.
        assert!(standing(high, 0) > standing(high, 1_201));
        assert!(standing(high, u64::MAX) < standing(low, u64::MAX));
    }

    #[test]
    fn deadline_target_defaults_to_sla_threshold() {
        let mut settings = QueueSettings::named("q");
        settings.sla_threshold_ms = 500;
        let mut targets_ms = [0; PRIORITIES];
        targets_ms[9] = 100;
        settings.order = Order::EarliestDeadline { targets_ms };
        let order = resolved(&settings);
        let places = vec![
            place(false, 9, 1_399, 1),
            place(false, 5, 1_000, 2),
            place(false, 9, 1_401, 3),
            place(false, 0, 998, 4),
        ];
        assert_eq!(sorted(&order, places), [4, 1, 2, 3]);
    }

    #[test]
    fn huge_aging_step_does_not_overflow() {
        let order = Order::LinearAging { step_ms: u64::MAX };
        assert_eq!(
            sorted(
                &order,
                vec![place(false, 0, 1, 1), place(false, 9, 2, 2), place(true, 0, 3, 3)]
            ),
            [3, 2, 1]
        );
    }
}
