//! Tracks a tenant's timers on the leader, including which expired timers already have a pending command to fire them.

use std::collections::{BTreeMap, BTreeSet};

use super::DecisionId;
use crate::command::{Due, Timer};
use crate::ids::Millis;

/// The delay before retrying a command to fire a timer after it failed unexpectedly, in milliseconds.
const REJECTION_BACKOFF_MS: u64 = 1_000;

#[derive(Clone, Copy, Debug)]
struct Entry {
    /// The due time recorded in the replicated state.
    due_ms: Millis,
    /// The time of the next attempt to fire the timer. Equals `due_ms` unless an earlier attempt failed.
    next_ms: Millis,
    proposed: Option<DecisionId>,
}

/// All timers of one tenant, ordered by when they should fire.
#[derive(Debug, Default)]
pub(super) struct Timers {
    entries: BTreeMap<Timer, Entry>,
    /// The timers in firing order, excluding those that already have a pending command to fire them.
    ready: BTreeSet<FiringOrder>,
}

/// The sort key for firing timers. Among simultaneous timers, business-hours changes fire first, because they affect
/// how the others are handled.
type FiringOrder = (Millis, bool, Timer);

fn turn(at_ms: Millis, timer: Timer) -> FiringOrder {
    (at_ms, !matches!(timer, Timer::CalendarEdge { .. }), timer)
}

impl Timers {
    /// Sets or reschedules a timer. If an earlier attempt to fire the timer is still in progress, its outcome will be
    /// ignored.
    pub(super) fn set(&mut self, due: Due) {
        self.clear(due.timer);
        self.entries.insert(
            due.timer,
            Entry {
                due_ms: due.at_ms,
                next_ms: due.at_ms,
                proposed: None,
            },
        );
        self.ready.insert(turn(due.at_ms, due.timer));
    }

    pub(super) fn clear(&mut self, timer: Timer) {
        if let Some(entry) = self.entries.remove(&timer) {
            self.ready.remove(&turn(entry.next_ms, timer));
        }
    }

    /// Returns the earliest expired timer that is not already being fired, and marks it as being fired. `id` identifies
    /// the command that will fire it.
    pub(super) fn propose_due(&mut self, now_ms: Millis, id: DecisionId) -> Option<Timer> {
        self.ready.first().filter(|(next_ms, ..)| *next_ms <= now_ms)?;
        let (.., timer) = self.ready.pop_first()?;
        if let Some(entry) = self.entries.get_mut(&timer) {
            entry.proposed = Some(id);
        }
        Some(timer)
    }

    pub(super) fn next_ms(&self) -> Option<Millis> {
        self.ready.first().map(|(next_ms, ..)| *next_ms)
    }

    /// Removes a timer after the attempt `id` to fire it found that it no longer exists. Does nothing if the timer has
    /// been rescheduled since that attempt.
    pub(super) fn invalidate(&mut self, timer: Timer, id: DecisionId) {
        if self.entries.get(&timer).is_some_and(|entry| entry.proposed == Some(id)) {
            self.clear(timer);
        }
    }

    /// Schedules a retry at `at_ms` after the attempt `id` failed to fire the timer. Does nothing if the timer has been
    /// rescheduled since that attempt.
    pub(super) fn again(&mut self, timer: Timer, id: DecisionId, at_ms: Millis) {
        if let Some(entry) = self.entries.get_mut(&timer).filter(|entry| entry.proposed == Some(id)) {
            entry.proposed = None;
            entry.next_ms = at_ms;
            self.ready.insert(turn(at_ms, timer));
        }
    }

    /// Schedules a delayed retry after a command to fire the timer failed unexpectedly.
    pub(super) fn back_off(&mut self, timer: Timer, id: DecisionId, now_ms: Millis) {
        self.again(timer, id, now_ms.saturating_add(REJECTION_BACKOFF_MS));
    }

    /// Returns the timer's due time in the replicated state, or `None` if the timer is not set.
    pub(super) fn due_ms(&self, timer: Timer) -> Option<Millis> {
        self.entries.get(&timer).map(|entry| entry.due_ms)
    }

    pub(super) fn all(&self) -> impl Iterator<Item = Due> + '_ {
        self.entries.iter().map(|(&timer, entry)| Due {
            at_ms: entry.due_ms,
            timer,
        })
    }
}
