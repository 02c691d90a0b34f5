//! Events that a destination has read from the feed, but may or may not send later.
//!
//! Holding an event writes no checkpoint. A new leader finds it either after the stored position, or in the list that
//! was stored with that position.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::{Destination, OutboundEvent};

/// The minimum interval between calls of [`Destination::release`] for one subject.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of subjects with held events. The events of further ones are sent at once, if they are wanted.
const SUBJECTS_MAX: usize = 10_000;
/// The maximum number of held events of one subject. The oldest are dropped.
const EVENTS_MAX: usize = 50;
/// The maximum number of held events that a checkpoint lists.
const STORED_MAX: usize = 500;

/// The held events of one destination.
#[derive(Default)]
pub(crate) struct HeldEvents {
    by_subject: HashMap<String, Vec<Arc<OutboundEvent>>>,
    checked: Option<Instant>,
}

impl HeldEvents {
    /// Holds an event. Returns `false` if there is no room for it.
    pub(crate) fn insert(&mut self, event: Arc<OutboundEvent>) -> bool {
        if self.by_subject.len() >= SUBJECTS_MAX && !self.by_subject.contains_key(&event.subject) {
            return false;
        }
        let events = self.by_subject.entry(event.subject.clone()).or_default();
        // A replay reads held events again.
        if let Err(at) = events.binary_search_by_key(&event.number, |held| held.number) {
            events.insert(at, event);
        }
        events.drain(..events.len().saturating_sub(EVENTS_MAX));
        true
    }

    /// Returns the time until the next check, or `None` if nothing is held.
    pub(crate) fn next_check_delay(&self) -> Option<Duration> {
        let elapsed = self.checked.map_or(CHECK_INTERVAL, |checked| checked.elapsed());
        (!self.by_subject.is_empty()).then(|| CHECK_INTERVAL.saturating_sub(elapsed))
    }

    /// Returns the events that `destination` now wants to be sent, if a check is due.
    pub(crate) fn release(&mut self, destination: &dyn Destination) -> Vec<Arc<OutboundEvent>> {
        let mut released = Vec::new();
        if self.next_check_delay() == Some(Duration::ZERO) {
            self.checked = Some(Instant::now());
            self.by_subject.retain(|_, events| {
                released.extend(destination.release(events));
                !events.is_empty()
            });
        }
        released
    }

    /// Returns the numbers to store in a checkpoint: the latest event of each recently active subject.
    pub(crate) fn latest_numbers(&self) -> Vec<u64> {
        let latest = self.by_subject.values().filter_map(|events| events.last());
        let mut numbers: Vec<u64> = latest.map(|event| event.number).collect();
        numbers.sort_unstable();
        numbers.split_off(numbers.len().saturating_sub(STORED_MAX))
    }

    /// Removes all events and returns their numbers.
    pub(crate) fn take_numbers(&mut self) -> Vec<u64> {
        let events = self.by_subject.drain().flat_map(|(_, events)| events);
        events.map(|event| event.number).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::progress::DeliveryProgress;

    #[test]
    fn a_checkpoint_keeps_the_latest_held_event_of_each_subject() {
        let mut held = HeldEvents::default();
        for (number, subject) in [(3, "a"), (4, "b"), (7, "a"), (3, "a")] {
            assert!(held.insert(Arc::new(OutboundEvent {
                number,
                subject: subject.to_owned(),
                ..OutboundEvent::default()
            })));
        }
        let mut progress = DeliveryProgress::default();
        progress.held = held.latest_numbers();
        assert_eq!(DeliveryProgress::read(&progress.write(), 0).held, [4, 7]);
        assert_eq!(held.take_numbers().len(), 3);
        assert_eq!(held.next_check_delay(), None);
    }
}
