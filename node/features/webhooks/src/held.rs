//! Events that a destination has read from the feed, but may or may not send later.
//!
//! Holding an event writes no checkpoint. A checkpoint has the number of the oldest held event as a low-water mark, so its
//! size does not depend on how many there are. A new leader reads the feed again from that mark, between its other work.

use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::progress::DeliveryProgress;
use crate::{Destination, OutboundEvent};

/// The minimum interval between calls of [`Destination::release`] for one subject.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval grows by [`CHECK_INTERVAL`] for each this many subjects, which bounds the rate of calls.
const SUBJECTS_PER_INTERVAL: usize = 10_000;

/// The held events of one destination.
#[derive(Default)]
pub(crate) struct HeldEvents {
    by_subject: HashMap<String, Vec<Arc<OutboundEvent>>>,
    checked: Option<Instant>,
    /// The numbers of the events that an earlier leader may have held, and that have not been read again yet.
    pub(crate) unscanned: Range<u64>,
}

impl HeldEvents {
    /// Continues from a checkpoint.
    pub(crate) fn resume(progress: &DeliveryProgress) -> Self {
        Self {
            unscanned: progress.held_from.map_or(0..0, |from| from..progress.read + 1),
            ..Self::default()
        }
    }

    /// Holds an event.
    pub(crate) fn insert(&mut self, event: Arc<OutboundEvent>) {
        let events = self.by_subject.entry(event.subject.clone()).or_default();
        // A replay reads held events again.
        if let Err(at) = events.binary_search_by_key(&event.number, |held| held.number) {
            events.insert(at, event);
        }
    }

    /// Returns the time until the next check, or `None` if there is nothing to check.
    pub(crate) fn next_check_delay(&self) -> Option<Duration> {
        let interval = CHECK_INTERVAL * (1 + self.by_subject.len() / SUBJECTS_PER_INTERVAL) as u32;
        let elapsed = self.checked.map_or(interval, |checked| checked.elapsed());
        // During a scan, a subject's later events may still be missing.
        (!self.by_subject.is_empty() && self.unscanned.is_empty()).then(|| interval.saturating_sub(elapsed))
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

    /// Returns the number from which a new leader must read the feed to find every held event.
    pub(crate) fn low_water_mark(&self) -> Option<u64> {
        let oldest = self.by_subject.values().filter_map(|events| events.first());
        let unscanned = self.unscanned.clone().next();
        oldest.map(|event| event.number).chain(unscanned).min()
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

    #[test]
    fn a_small_checkpoint_covers_any_number_of_held_events() {
        let mut held = HeldEvents::default();
        // Every other event belongs to the same subject.
        for number in (3..=50_000).chain([3]) {
            held.insert(Arc::new(OutboundEvent {
                number,
                subject: (number % 2 * number).to_string(),
                ..OutboundEvent::default()
            }));
        }
        let mut progress = DeliveryProgress::default();
        (progress.read, progress.held_from) = (60_000, held.low_water_mark());
        let stored = progress.write();
        assert_eq!(&*stored, r#"{"read":60000,"held_from":3}"#);
        assert_eq!(held.take_numbers().len(), 49_998);
        assert_eq!((held.next_check_delay(), held.low_water_mark()), (None, None));

        // A leader that fails during its scan leaves the rest to the next one.
        let mut resumed = HeldEvents::resume(&DeliveryProgress::read(&stored, 0));
        assert_eq!(resumed.unscanned, 3..60_001);
        resumed.unscanned.start = 500;
        assert_eq!(resumed.low_water_mark(), Some(500));
    }
}
