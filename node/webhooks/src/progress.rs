//! Delivery scheduling for one webhook or channel account, without I/O.
//!
//! [`DeliveryQueue`] receives events and outcomes, and decides which event to send next. Its [`DeliveryProgress`] is
//! stored as the resource's checkpoint, from which a new leader continues.
//!
//! Events with the same subject, such as a conversation, are sent one at a time and in order. A rejected event
//! therefore delays only its own subject, and an unavailable receiver delays only its own deliveries.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use routing::ids::Millis;
use runtime::limits::{
    WEBHOOK_CONCURRENCY, WEBHOOK_HELD_MAX, WEBHOOK_OPEN_MAX, WEBHOOK_PARKED_MAX, WEBHOOK_RETRY_WINDOW_MS,
};
use serde::{Deserialize, Serialize};

use crate::{DeliveryOutcome, OutboundEvent};

/// The delays between successive delivery attempts, in milliseconds. The last delay repeats.
const BACKOFF_MS: [u64; 9] = [
    1_000, 5_000, 30_000, 120_000, 600_000, 1_800_000, 3_600_000, 7_200_000, 14_400_000,
];
/// The maximum delay between attempts during an outage. It is short so that delivery resumes soon after the receiver
/// recovers.
const OUTAGE_BACKOFF_MAX_MS: u64 = 30_000;
/// The maximum number of characters of an error message that are stored.
const RESPONSE_EXCERPT_MAX: usize = 80;

/// The retry state of a failing event or receiver.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryFailure {
    /// The time of the first failure, in Unix milliseconds.
    pub since_ms: Millis,
    /// The number of failed attempts.
    pub attempts: u32,
    /// The time of the next attempt, in Unix milliseconds.
    pub next_ms: Millis,
    /// The error from the last attempt, truncated to 80 characters.
    pub answer: String,
}

/// A record of when and why delivery was abandoned, either for one event or for an entire webhook or channel account.
/// An administrator can resume delivery by requesting a replay.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetter {
    /// The time at which delivery was abandoned, in Unix milliseconds.
    pub at_ms: Millis,
    /// The error from the last delivery attempt.
    pub answer: String,
}

/// The delivery state of a webhook or channel account, as stored in its replicated checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeliveryProgress {
    /// The sequence number of the last event that was read from the feed. Events up to this number need no further
    /// delivery, unless they are listed as undelivered (`open`) or dead-lettered (`parked`).
    pub read: u64,
    /// The undelivered events by number, each with its retry state if an attempt has failed.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub open: BTreeMap<u64, Option<DeliveryFailure>>,
    /// The dead-lettered (abandoned) events by sequence number. The oldest are discarded when there are too many.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub parked: BTreeMap<u64, DeadLetter>,
    /// The retry state of the receiver during an outage, or `None` if the receiver is available.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<DeliveryFailure>,
    /// The time and reason if delivery has stopped. No events are sent until a replay is requested.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped: Option<DeadLetter>,
    /// The number of events that expired from the feed before they were read.
    #[serde(skip_serializing_if = "is_none")]
    pub missed: u64,
    /// The sequence numbers of events that may have been sent but have no recorded outcome. Tracked only for
    /// destinations that must not receive duplicates.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub leaving: BTreeSet<u64>,
}

fn is_none(count: &u64) -> bool {
    *count == 0
}

impl DeliveryProgress {
    /// Parses the JSON content of a checkpoint. If it is empty or invalid, delivery starts after the event number
    /// `begins_after`.
    pub fn read(content: &str, begins_after: u64) -> Self {
        serde_json::from_str(content).unwrap_or_else(|_| Self {
            read: begins_after,
            ..Self::default()
        })
    }

    /// Serializes the progress as JSON for a checkpoint.
    pub fn write(&self) -> Arc<str> {
        serde_json::to_string(self).unwrap_or_default().into()
    }

    /// Resets all backoff, so that failed deliveries are retried immediately.
    pub fn retry_now(&mut self) {
        let all = self.open.values_mut().flatten().chain(&mut self.down);
        all.for_each(|trouble| (trouble.next_ms, trouble.attempts) = (0, 0));
    }

    /// Requeues the dead-lettered events, clears all failures, and resumes delivery if it had stopped.
    ///
    /// If `after` is given, all events after that number are also delivered again.
    pub fn requeue(&mut self, after: Option<u64>) {
        let parked = std::mem::take(&mut self.parked);
        self.open.extend(parked.into_keys().map(|number| (number, None)));
        self.open.values_mut().for_each(|trouble| *trouble = None);
        (self.down, self.stopped) = (None, None);
        if let Some(after) = after.filter(|after| *after < self.read) {
            self.read = after;
            self.open.retain(|number, _| *number <= after);
        }
    }
}

/// An in-memory queue that schedules deliveries and retries for one destination, and tracks the progress to checkpoint.
pub struct DeliveryQueue {
    kept: DeliveryProgress,
    events: HashMap<u64, Arc<OutboundEvent>>,
    /// The sequence numbers of the undelivered events of each subject, such as a conversation, in order. Only a
    /// subject's first event may be sent.
    lines: HashMap<String, VecDeque<u64>>,
    sending: BTreeSet<u64>,
    /// Whether the progress has changed since the last checkpoint was written.
    pub changed: bool,
}

impl DeliveryQueue {
    /// Creates a queue from stored progress. The caller must then reload each undelivered event with
    /// [`Self::push_event`].
    pub fn new(kept: DeliveryProgress) -> Self {
        Self {
            kept,
            events: HashMap::new(),
            lines: HashMap::new(),
            sending: BTreeSet::new(),
            changed: false,
        }
    }

    /// Returns the progress to store in a checkpoint. Events in flight count as undelivered.
    pub fn checkpoint(&self) -> &DeliveryProgress {
        &self.kept
    }

    /// Returns the time of the oldest undelivered event in Unix milliseconds, or 0 if there is none.
    pub fn oldest_ms(&self) -> Millis {
        let oldest = self.kept.open.keys().next();
        let oldest = oldest.and_then(|number| self.events.get(number));
        oldest.map_or(0, |event| event.at_ms)
    }

    /// Returns whether the queue can accept more events, which it cannot if it is full or delivery has stopped.
    pub fn has_capacity(&self) -> bool {
        self.kept.stopped.is_none() && self.kept.open.len() < WEBHOOK_OPEN_MAX
    }

    /// Queues `event` for delivery under its feed sequence `number`. If `event` is `None`, that number is marked as
    /// needing no delivery.
    ///
    /// After [`Self::new`], call this method for each event that the stored progress lists as undelivered.
    pub fn push_event(&mut self, number: u64, event: Option<Arc<OutboundEvent>>) {
        self.changed |= number > self.kept.read && event.is_some();
        self.kept.read = self.kept.read.max(number);
        match event {
            Some(event) => {
                self.kept.open.entry(number).or_default();
                self.lines.entry(event.subject.clone()).or_default().push_back(number);
                self.events.insert(number, event);
            }
            None => _ = self.kept.open.remove(&number),
        }
    }

    /// Returns the undelivered events, oldest first.
    pub fn queued(&self) -> Vec<Arc<OutboundEvent>> {
        let numbers = self.kept.open.keys();
        numbers.filter_map(|number| self.events.get(number)).cloned().collect()
    }

    /// Replaces the content of a queued event, and keeps its retry state.
    pub fn replace(&mut self, event: Arc<OutboundEvent>) {
        // The subject changes if it was the ID of an erased customer.
        self.unload(event.number);
        let line = self.lines.entry(event.subject.clone()).or_default();
        line.insert(line.partition_point(|number| *number < event.number), event.number);
        self.events.insert(event.number, event);
    }

    /// Removes a queued event without delivering it. `is_missed` is `true` if it expired from the feed, and `false` if
    /// the destination no longer wants it. The outcome of an attempt in flight is ignored.
    pub fn discard(&mut self, event: &OutboundEvent, is_missed: bool) {
        self.close(event.number);
        self.sending.remove(&event.number);
        self.kept.leaving.remove(&event.number);
        self.kept.missed += u64::from(is_missed);
        self.changed = true;
    }

    /// Skips events that expired from the feed before they were read, and counts them as missed. `first` is the
    /// sequence number of the oldest event still in the feed.
    pub fn skip_to(&mut self, first: u64) {
        if first > self.kept.read + 1 {
            self.kept.missed += first - 1 - self.kept.read;
            self.kept.read = first - 1;
            self.changed = true;
        }
    }

    /// Returns the candidates for the next delivery, as `(next attempt time in Unix milliseconds, sequence number)`.
    /// Each subject, such as a conversation, contributes its oldest undelivered event unless that event is already in
    /// flight.
    fn heads(&self) -> impl Iterator<Item = (Millis, u64)> {
        let lines = self.lines.values().filter_map(|line| line.front().copied());
        let waiting = lines.filter(|number| !self.sending.contains(number));
        let next_ms = |number| {
            let trouble = self.kept.open.get(&number).and_then(Option::as_ref);
            (trouble.map_or(0, |trouble| trouble.next_ms), number)
        };
        waiting.map(next_ms)
    }

    /// Returns the maximum number of events in flight, and the earliest time for the next attempt.
    fn send_limits(&self) -> (usize, Millis) {
        match &self.kept.down {
            _ if self.kept.stopped.is_some() => (0, 0),
            Some(down) => (1, down.next_ms),
            None => (WEBHOOK_CONCURRENCY, 0),
        }
    }

    /// Returns the next event to send at `now_ms`, or `None` if none can be sent yet. The caller must report the result
    /// with [`Self::record_outcome`].
    pub fn next(&mut self, now_ms: Millis) -> Option<Arc<OutboundEvent>> {
        let (most, from_ms) = self.send_limits();
        if self.sending.len() >= most || from_ms > now_ms {
            return None;
        }
        let (_, number) = match self.kept.down {
            // Rotate through the subjects during an outage, because one particular event may be causing it.
            Some(_) => self.heads().min(),
            None => self
                .heads()
                .filter(|(next_ms, _)| *next_ms <= now_ms)
                .min_by_key(|(_, number)| *number),
        }?;
        self.sending.insert(number);
        self.events.get(&number).cloned()
    }

    /// Marks `events` as about to be sent. Once this is checkpointed, a leader that takes over knows that they may
    /// already have been delivered.
    pub fn mark_in_flight(&mut self, events: &[Arc<OutboundEvent>]) {
        self.kept.leaving.extend(events.iter().map(|event| event.number));
    }

    /// Returns the time of the next scheduled attempt in Unix milliseconds, for use after [`Self::next`] has returned
    /// `None`.
    ///
    /// Returns `None` if delivery has stopped, or if nothing can be sent until a new event or outcome arrives.
    pub fn due_ms(&self) -> Option<Millis> {
        let (most, from_ms) = self.send_limits();
        let (first_ms, _) = self.heads().min().filter(|_| self.sending.len() < most)?;
        Some(if self.kept.down.is_some() { from_ms } else { first_ms })
    }

    /// Records the outcome of an attempt to deliver event `number`, and schedules a retry if it failed.
    pub fn record_outcome(&mut self, number: u64, outcome: DeliveryOutcome, now_ms: Millis) {
        self.sending.remove(&number);
        self.kept.leaving.remove(&number);
        if !self.kept.open.contains_key(&number) {
            // The event was discarded while it was in flight.
            return;
        }
        self.changed = true;
        let trouble = self.kept.open.get(&number).cloned().flatten();
        match outcome {
            DeliveryOutcome::Delivered => {
                self.kept.down = None;
                self.close(number);
            }
            DeliveryOutcome::Rejected(answer) => {
                self.kept.down = None;
                let trouble = next_failure(trouble, answer, now_ms, u64::MAX);
                self.schedule_retry(number, trouble, now_ms);
                self.make_room(now_ms);
            }
            DeliveryOutcome::Unavailable(answer, retry_after_ms) => {
                let down = self.kept.down.take();
                // Concurrent attempts fail together, so they count as one failure of the receiver.
                let again_already = down.as_ref().is_some_and(|down| down.next_ms > now_ms);
                let mut down = match down {
                    Some(down) if again_already => down,
                    before => next_failure(before, answer.clone(), now_ms, OUTAGE_BACKOFF_MAX_MS),
                };
                down.next_ms = down.next_ms.max(now_ms + retry_after_ms);
                let trouble = next_failure(trouble, answer, now_ms, OUTAGE_BACKOFF_MAX_MS);
                if down.since_ms + WEBHOOK_RETRY_WINDOW_MS <= now_ms {
                    self.stop(
                        format!("the destination was unavailable for three days: {}", down.answer),
                        now_ms,
                    );
                }
                self.kept.down = Some(down);
                self.schedule_retry(number, trouble, now_ms);
            }
            DeliveryOutcome::Refused(reason) => self.stop(reason, now_ms),
            DeliveryOutcome::Gone => self.stop("the destination returned HTTP 410 Gone".to_owned(), now_ms),
        }
    }

    /// Schedules a retry of a failed event, or dead-letters it if it has been failing for longer than the retry window.
    /// While delivery is stopped, the event stays queued instead of being dead-lettered.
    fn schedule_retry(&mut self, number: u64, trouble: DeliveryFailure, now_ms: Millis) {
        let too_long = trouble.since_ms + WEBHOOK_RETRY_WINDOW_MS <= now_ms;
        match too_long && self.kept.stopped.is_none() {
            true => self.dead_letter(number, trouble.answer, now_ms),
            false => _ = self.kept.open.insert(number, Some(trouble)),
        }
    }

    fn stop(&mut self, answer: String, at_ms: Millis) {
        self.kept.stopped = Some(DeadLetter { at_ms, answer });
    }

    fn close(&mut self, number: u64) {
        self.kept.open.remove(&number);
        self.unload(number);
    }

    fn unload(&mut self, number: u64) {
        if let Some(event) = self.events.remove(&number)
            && let Some(line) = self.lines.get_mut(&event.subject)
        {
            line.retain(|other| *other != number);
            if line.is_empty() {
                self.lines.remove(&event.subject);
            }
        }
    }

    fn dead_letter(&mut self, number: u64, answer: String, at_ms: Millis) {
        self.close(number);
        self.kept.parked.insert(number, DeadLetter { at_ms, answer });
        while self.kept.parked.len() > WEBHOOK_PARKED_MAX {
            self.kept.parked.pop_first();
        }
    }

    /// Dead-letters the oldest failing events until at most [`WEBHOOK_HELD_MAX`] remain. This prevents failing events
    /// from filling the queue and blocking others.
    fn make_room(&mut self, now_ms: Millis) {
        while self.kept.open.values().flatten().count() > WEBHOOK_HELD_MAX {
            // Skip events in flight. They may still succeed, and their outcome needs their queue entry.
            let mut waiting = self
                .kept
                .open
                .iter()
                .filter(|(number, _)| !self.sending.contains(number));
            let oldest = waiting.find_map(|(number, trouble)| Some((*number, trouble.as_ref()?.answer.clone())));
            let Some((number, answer)) = oldest else { return };
            self.dead_letter(number, answer, now_ms);
        }
    }
}

fn next_failure(before: Option<DeliveryFailure>, answer: String, now_ms: Millis, pause_max_ms: u64) -> DeliveryFailure {
    let DeliveryFailure { since_ms, attempts, .. } = before.unwrap_or(DeliveryFailure {
        since_ms: now_ms,
        ..DeliveryFailure::default()
    });
    let pause_ms = BACKOFF_MS[(attempts as usize).min(BACKOFF_MS.len() - 1)].min(pause_max_ms);
    // Add jitter, so that events that failed together are not all retried together.
    let spread_ms = rand::random_range(0..=pause_ms / 10);
    DeliveryFailure {
        since_ms,
        attempts: attempts + 1,
        next_ms: now_ms + pause_ms + spread_ms,
        answer: answer.chars().take(RESPONSE_EXCERPT_MAX).collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HOUR_MS: u64 = 3_600_000;

    fn event(number: u64, subject: &str) -> Arc<OutboundEvent> {
        Arc::new(OutboundEvent {
            number,
            id: number.to_string(),
            kind: "conversation.message".to_owned(),
            subject: subject.to_owned(),
            at_ms: number,
            body: Default::default(),
        })
    }

    fn with(events: &[(u64, &str)]) -> DeliveryQueue {
        let mut all = DeliveryQueue::new(DeliveryProgress::default());
        for (number, subject) in events {
            all.push_event(*number, Some(event(*number, subject)));
        }
        all
    }

    fn due(all: &mut DeliveryQueue, now_ms: Millis) -> Vec<u64> {
        std::iter::from_fn(|| all.next(now_ms))
            .map(|event| event.number)
            .collect()
    }

    #[test]
    fn replaced_events_keep_their_order_and_discarded_ones_are_not_retried() {
        let mut all = with(&[(1, "hana"), (2, "hana"), (3, "b")]);
        assert_eq!(due(&mut all, 0), [1, 3]);
        all.replace(event(1, ""));
        all.replace(event(2, ""));
        all.discard(&event(3, "b"), false);
        assert!(all.queued().iter().all(|event| event.subject.is_empty()));
        assert_eq!(due(&mut all, 0), [0; 0], "2 waits for 1");
        all.record_outcome(3, DeliveryOutcome::Rejected("400".to_owned()), 0);
        all.record_outcome(1, DeliveryOutcome::Delivered, 0);
        assert_eq!(due(&mut all, HOUR_MS), [2]);
        assert_eq!(all.checkpoint().open.len(), 1);
    }

    #[test]
    fn events_are_ordered_per_subject_without_blocking_other_subjects() {
        let mut all = with(&[(1, "a"), (2, "a"), (3, "b"), (4, "a")]);
        assert_eq!(due(&mut all, 0), [1, 3]);
        all.record_outcome(3, DeliveryOutcome::Delivered, 0);
        assert_eq!(due(&mut all, 0), [0; 0]);
        all.record_outcome(1, DeliveryOutcome::Rejected("400".to_owned()), 0);
        assert_eq!(due(&mut all, 0), [0; 0], "2 waits for 1");
        all.push_event(5, Some(event(5, "b")));
        assert_eq!(due(&mut all, 0), [5]);
        assert_eq!(due(&mut all, 2_000), [1]);
        all.record_outcome(1, DeliveryOutcome::Delivered, 2_000);
        assert_eq!(due(&mut all, 2_000), [2]);
        let open: Vec<_> = all.checkpoint().open.keys().copied().collect();
        assert_eq!((all.checkpoint().read, open), (5, vec![2, 4, 5]));
    }

    #[test]
    fn new_leader_resends_only_unacknowledged_events() {
        let mut all = with(&[(1, "a"), (2, "b"), (3, "b")]);
        all.push_event(4, None);
        due(&mut all, 0);
        all.record_outcome(1, DeliveryOutcome::Delivered, 0);
        let kept = DeliveryProgress::read(&all.checkpoint().write(), 0);
        assert_eq!(&kept, all.checkpoint());
        let mut next = DeliveryQueue::new(kept);
        for number in [2, 3] {
            next.push_event(number, Some(event(number, "b")));
        }
        assert_eq!((next.checkpoint().read, due(&mut next, 0)), (4, vec![2]));
        assert_eq!(
            DeliveryProgress::read("", 7).read,
            7,
            "a new webhook starts at the feed position of its creation"
        );
    }

    #[test]
    fn unavailable_receiver_is_retried_with_backoff_one_event_at_a_time() {
        let mut all = with(&[(1, "a"), (2, "b"), (3, "c")]);
        assert_eq!(due(&mut all, 0), [1, 2, 3]);
        for number in 1..=3 {
            all.record_outcome(number, DeliveryOutcome::Unavailable("refused".to_owned(), 0), 0);
        }
        assert_eq!(
            all.checkpoint().down.as_ref().map(|down| down.attempts),
            Some(1),
            "concurrent failures count as one attempt"
        );
        assert_eq!(due(&mut all, 0), [0; 0]);
        let mut now_ms = 0;
        let mut tries = 0;
        while all.checkpoint().stopped.is_none() {
            now_ms = all.due_ms().expect("a retry is scheduled");
            let sent = due(&mut all, now_ms);
            assert_eq!(sent.len(), 1, "at {now_ms}");
            all.record_outcome(sent[0], DeliveryOutcome::Unavailable("refused".to_owned(), 0), now_ms);
            tries += 1;
        }
        assert!((72 * HOUR_MS..73 * HOUR_MS).contains(&now_ms), "{now_ms}");
        assert!(
            (7_000..9_000).contains(&tries),
            "expected one attempt every 30 s: {tries}"
        );
        assert_eq!((due(&mut all, now_ms * 2), all.due_ms()), (vec![], None));

        let mut kept = all.checkpoint().clone();
        kept.requeue(None);
        let mut back = DeliveryQueue::new(kept);
        for (number, subject) in [(1, "a"), (2, "b"), (3, "c")] {
            back.push_event(number, Some(event(number, subject)));
        }
        assert_eq!(due(&mut back, now_ms), [1, 2, 3], "nothing was lost");
    }

    #[test]
    fn event_rejected_for_three_days_is_dead_lettered_and_unblocks_its_subject() {
        let mut all = with(&[(1, "a"), (2, "a")]);
        let mut now_ms = 0;
        while all.checkpoint().parked.is_empty() {
            assert_eq!(due(&mut all, now_ms), [1]);
            all.record_outcome(1, DeliveryOutcome::Rejected("500".to_owned()), now_ms);
            now_ms = all.due_ms().unwrap_or(0).max(now_ms);
        }
        assert!(now_ms >= 72 * HOUR_MS - 14_400_000 * 2, "{now_ms}");
        assert_eq!(due(&mut all, now_ms), [2]);
        let mut kept = all.checkpoint().clone();
        kept.requeue(None);
        assert_eq!(kept.open.keys().copied().collect::<Vec<_>>(), [1, 2]);
        kept.requeue(Some(0));
        assert_eq!((kept.read, kept.open.len()), (0, 0), "all events are replayed");
    }

    #[test]
    fn event_in_flight_is_not_dead_lettered_to_free_capacity() {
        let last = WEBHOOK_HELD_MAX as u64 + 1;
        let mut all = DeliveryQueue::new(DeliveryProgress::default());
        for number in 1..=last {
            all.push_event(number, Some(event(number, &number.to_string())));
            assert_eq!(due(&mut all, 0), [number]);
            if number < last {
                all.record_outcome(number, DeliveryOutcome::Rejected("400".to_owned()), 0);
            }
        }
        let again = due(&mut all, HOUR_MS);
        assert_eq!(again, (1..WEBHOOK_CONCURRENCY as u64).collect::<Vec<_>>());
        all.record_outcome(last, DeliveryOutcome::Rejected("400".to_owned()), HOUR_MS);
        let parked: Vec<_> = all.checkpoint().parked.keys().copied().collect();
        assert_eq!(
            parked,
            [WEBHOOK_CONCURRENCY as u64],
            "the oldest event that is not in flight"
        );
        all.record_outcome(1, DeliveryOutcome::Rejected("400".to_owned()), HOUR_MS);
        assert!(due(&mut all, 2 * HOUR_MS).contains(&1), "the event is retried");
    }

    #[test]
    fn rejected_events_do_not_fill_the_queue_or_overflow_the_checkpoint() {
        let subjects: Vec<String> = (0..WEBHOOK_HELD_MAX as u64 + 50).map(|n| n.to_string()).collect();
        let mut all = DeliveryQueue::new(DeliveryProgress::default());
        for (number, subject) in (1..).zip(&subjects) {
            assert!(all.has_capacity());
            all.push_event(number, Some(event(number, subject)));
            assert_eq!(due(&mut all, 0), [number]);
            all.record_outcome(number, DeliveryOutcome::Rejected("x".repeat(500)), 0);
        }
        assert_eq!(
            (all.checkpoint().open.len(), all.checkpoint().parked.len()),
            (WEBHOOK_HELD_MAX, 50)
        );
        for number in 1_000..1_000 + (WEBHOOK_OPEN_MAX + WEBHOOK_PARKED_MAX) as u64 {
            all.push_event(number, Some(event(number, "one")));
            all.kept.parked.entry(number - 900).or_insert_with(|| DeadLetter {
                at_ms: u64::MAX,
                answer: "y".repeat(RESPONSE_EXCERPT_MAX),
            });
        }
        while all.kept.parked.len() > WEBHOOK_PARKED_MAX {
            all.kept.parked.pop_first();
        }
        while all.kept.open.len() > WEBHOOK_OPEN_MAX {
            all.kept.open.pop_last();
        }
        let most = all.checkpoint().write().len();
        assert!(most < routing::limits::CHECKPOINT_MAX_BYTES, "{most}");
    }

    #[test]
    fn gone_stops_delivery_and_expired_events_are_counted() {
        let mut all = with(&[(1, "a")]);
        due(&mut all, 0);
        all.record_outcome(1, DeliveryOutcome::Gone, 5);
        assert!(!all.has_capacity() && all.next(u64::MAX).is_none());
        let mut late = DeliveryQueue::new(DeliveryProgress::default());
        late.skip_to(11);
        assert_eq!((late.checkpoint().read, late.checkpoint().missed), (10, 10));
    }
}
