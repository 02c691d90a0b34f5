//! Finds a queue's length, its oldest conversation and any conversation's position without a full scan.
//!
//! Under most queue orders, conversations of the same priority are served oldest first, as are expedited ones. A queue
//! is therefore split into *lanes*, one per priority and one for expedited conversations, each sorted by age. The
//! entries that precede a given conversation form a prefix of each lane, which binary search finds. A lane is a list of
//! short sorted chunks, so a search compares O(log n) entries and adds one length for each preceding chunk.
//!
//! The order by nearest SLA breach is the exception. Conversations with an SLA deadline therefore have lanes of their
//! own, and are also listed by deadline.

use std::collections::VecDeque;

use super::order::{OrderInput, OrderKey};
use crate::ids::Millis;
use crate::limits::PRIORITIES;
use crate::settings::Order;

/// The maximum number of entries in a chunk, which bounds the data moved by an insertion or removal.
const CHUNK: usize = 256;

/// The time at which a conversation began to wait, and its arrival number as a tie-breaker.
type Entry = (Millis, u64);

/// An index for looking up a conversation's position in one queue. Conversations are grouped by priority and sorted by
/// age.
#[derive(Debug, Default)]
pub(super) struct Lanes {
    by_priority: [Lane; PRIORITIES],
    expedited: Lane,
    with_deadline: [Lane; PRIORITIES],
    /// The conversations of `with_deadline`, as (SLA deadline, arrival number).
    by_deadline: Lane,
}

impl Lanes {
    pub(super) fn insert(&mut self, place: &OrderInput) {
        self.lane(place).insert((place.since_ms, place.arrival));
        if let Some(due_ms) = place.sla_due_ms.filter(|_| !place.expedited) {
            self.by_deadline.insert((due_ms, place.arrival));
        }
    }

    pub(super) fn remove(&mut self, place: &OrderInput) {
        self.lane(place).remove((place.since_ms, place.arrival));
        if let Some(due_ms) = place.sla_due_ms.filter(|_| !place.expedited) {
            self.by_deadline.remove((due_ms, place.arrival));
        }
    }

    pub(super) fn len(&self) -> u64 {
        self.all().map(|(lane, _)| lane.len as u64).sum()
    }

    pub(super) fn oldest_since_ms(&self) -> Option<Millis> {
        self.all()
            .filter_map(|(lane, _)| lane.first())
            .map(|(since_ms, _)| since_ms)
            .min()
    }

    /// Counts the conversations ahead of a given one at `now_ms`, when the queue is sorted by `order`. `place` holds
    /// that conversation's priority and age.
    pub(super) fn ahead(&self, order: &Order, place: &OrderInput, now_ms: Millis) -> u64 {
        let standing = |place: &OrderInput| OrderKey::within(order, place).standing(order, now_ms);
        let mine = standing(place);
        let before = |(lane, of): (&Lane, OrderInput)| {
            lane.prefix(|&(since_ms, arrival)| {
                standing(&OrderInput {
                    since_ms,
                    arrival,
                    ..of
                }) < mine
            })
        };
        if *order != Order::NearestSlaBreach {
            return self.all().map(before).sum();
        }
        let others: u64 = self.all().filter(|(_, of)| of.sla_due_ms.is_none()).map(before).sum();
        let is_before =
            |&(due_ms, arrival): &Entry| OrderKey::by_sla_deadline(due_ms, arrival).standing(order, now_ms) < mine;
        others + self.by_deadline.prefix(is_before)
    }

    fn lane(&mut self, place: &OrderInput) -> &mut Lane {
        let priority = usize::from(place.priority).min(PRIORITIES - 1);
        match (place.expedited, place.sla_due_ms) {
            (true, _) => &mut self.expedited,
            (false, Some(_)) => &mut self.with_deadline[priority],
            (false, None) => &mut self.by_priority[priority],
        }
    }

    /// Iterates over the lanes (lists of equally urgent conversations), each with the priority and expedited flag that
    /// its entries share. `sla_due_ms` only tells whether they have deadlines.
    fn all(&self) -> impl Iterator<Item = (&Lane, OrderInput)> {
        let place = |expedited, priority, sla_due_ms| OrderInput {
            expedited,
            priority,
            since_ms: 0,
            arrival: 0,
            sla_due_ms,
        };
        let ordinary =
            (self.by_priority.iter().zip(0..)).map(move |(lane, priority)| (lane, place(false, priority, None)));
        let timed =
            (self.with_deadline.iter().zip(0..)).map(move |(lane, priority)| (lane, place(false, priority, Some(0))));
        ordinary
            .chain(timed)
            .chain(std::iter::once((&self.expedited, place(true, 0, None))))
    }
}

/// A sorted list of entries, stored in nonempty chunks.
#[derive(Debug, Default)]
struct Lane {
    chunks: Vec<VecDeque<Entry>>,
    len: usize,
}

impl Lane {
    fn insert(&mut self, entry: Entry) {
        self.len += 1;
        // A new entry usually belongs at the end.
        let at = self.chunk_of(&entry);
        let Some(chunk) = self.chunks.get_mut(at) else {
            self.chunks.push(VecDeque::from([entry]));
            return;
        };
        let place = chunk.partition_point(|other| *other < entry);
        if chunk.len() == CHUNK {
            let from = if place == CHUNK { CHUNK } else { CHUNK / 2 };
            let mut rest = chunk.split_off(from);
            match place.checked_sub(from) {
                Some(place) => rest.insert(place, entry),
                None => chunk.insert(place, entry),
            }
            self.chunks.insert(at + 1, rest);
        } else {
            chunk.insert(place, entry);
        }
    }

    fn remove(&mut self, entry: Entry) {
        // The removed entry is usually among the oldest, so a linear scan of the chunk touches less memory than a
        // binary search.
        let at = self.chunk_of(&entry);
        if let Some(chunk) = self.chunks.get_mut(at)
            && let Some(place) = chunk.iter().position(|other| *other == entry)
        {
            chunk.remove(place);
            self.len -= 1;
            if chunk.is_empty() {
                self.chunks.remove(at);
            }
        }
    }

    fn first(&self) -> Option<Entry> {
        self.chunks.first()?.front().copied()
    }

    /// Returns the index of the first chunk that could contain `entry`, or of the last chunk if there is none.
    fn chunk_of(&self, entry: &Entry) -> usize {
        self.chunks[..self.chunks.len().saturating_sub(1)]
            .partition_point(|chunk| chunk.back().is_some_and(|last| last < entry))
    }

    /// Returns the number of leading entries for which `before` is true.
    fn prefix(&self, before: impl Fn(&Entry) -> bool) -> u64 {
        let at = self.chunks.partition_point(|chunk| chunk.back().is_some_and(&before));
        let whole: usize = self.chunks[..at].iter().map(VecDeque::len).sum();
        let part = self.chunks.get(at).map_or(0, |chunk| chunk.partition_point(&before));
        (whole + part) as u64
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn order() -> impl Strategy<Value = Order> {
        prop_oneof![
            Just(Order::StrictPriority),
            Just(Order::NearestSlaBreach),
            (0..200u64).prop_map(|step_ms| Order::LinearAging { step_ms }),
            prop::collection::vec(0..5u32, PRIORITIES).prop_map(|mut rates| {
                rates.sort_unstable();
                Order::AccumulatingPriority {
                    rates: std::array::from_fn(|at| rates[at]),
                }
            }),
            prop::collection::vec(0..300u64, PRIORITIES).prop_map(|targets| Order::EarliestDeadline {
                targets_ms: std::array::from_fn(|at| targets[at]),
            }),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::with_cases(48) })]

        #[test]
        fn positions_match_full_scan(
            order in order(),
            recent_arrivals in prop::collection::vec((prop::bool::weighted(0.1), 0..10u8, 0..1_000u64), 1..1_500),
            going in prop::collection::vec(any::<prop::sample::Index>(), 0..900),
        ) {
            let mut lanes = Lanes::default();
            let mut all = Vec::new();
            for ((expedited, priority, since_ms), arrival) in recent_arrivals.into_iter().zip(0..) {
                let sla_due_ms = (arrival % 3 > 0).then_some(since_ms * 7 % 100);
                let place = OrderInput { expedited, priority, since_ms, arrival, sla_due_ms };
                lanes.insert(&place);
                all.push(place);
            }
            for at in going {
                if !all.is_empty() {
                    let gone = all.swap_remove(at.index(all.len()));
                    lanes.remove(&gone);
                    lanes.remove(&gone);
                }
            }
            prop_assert_eq!(lanes.len(), all.len() as u64);
            prop_assert_eq!(lanes.oldest_since_ms(), all.iter().map(|place| place.since_ms).min());
            let now_ms = 1_200;
            let standing = |place: &OrderInput| OrderKey::within(&order, place).standing(&order, now_ms);
            for place in all.iter().step_by(37) {
                let scanned = all.iter().filter(|other| standing(other) < standing(place)).count() as u64;
                prop_assert_eq!(lanes.ahead(&order, place, now_ms), scanned);
            }
        }
    }

    #[test]
    fn chronological_inserts_fill_chunks_completely() {
        let mut lane = Lane::default();
        (0..10 * CHUNK as u64).for_each(|n| lane.insert((n, n)));
        assert_eq!(lane.chunks.len(), 10);
        (0..5 * CHUNK as u64).for_each(|n| lane.remove((n, n)));
        assert_eq!(
            (lane.chunks.len(), lane.first()),
            (5, Some((5 * CHUNK as u64, 5 * CHUNK as u64)))
        );
    }
}
