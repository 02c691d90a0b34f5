//! Delivery scheduling for one webhook or channel account, without I/O.
//!
//! [`DeliveryQueue`] receives events and outcomes, and decides which event to send next. Its [`DeliveryProgress`] is
//! stored as the resource's checkpoint, from which a new leader continues.
//!
//! Events with the same subject, such as a conversation, are sent in order, in one request at a time. A rejected event
//! therefore delays only its own subject, and an unavailable receiver delays only its own deliveries.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use routing::ids::Millis;
use runtime::limits::{
    WEBHOOK_BATCH_MAX_BYTES, WEBHOOK_BLOCKED_MAX, WEBHOOK_CONCURRENCY, WEBHOOK_HELD_MAX, WEBHOOK_OPEN_MAX,
    WEBHOOK_PARKED_MAX, WEBHOOK_RETRY_WINDOW_MS,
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
    /// The sequence number of the oldest event that the destination [holds](crate::Destination::holds).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_from: Option<u64>,
    /// The stored form of the `open` events without retry state: the differences between their numbers. It is empty in
    /// memory.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    waiting: Vec<u64>,
}

/// How many events a destination receives at once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DeliveryLimits {
    /// The maximum number of requests in flight.
    pub concurrency: usize,
    /// The maximum number of events per request.
    pub batch_size: usize,
}

impl Default for DeliveryLimits {
    fn default() -> Self {
        Self {
            concurrency: WEBHOOK_CONCURRENCY,
            batch_size: 1,
        }
    }
}

fn is_none(count: &u64) -> bool {
    *count == 0
}

impl DeliveryProgress {
    /// Parses the JSON content of a checkpoint. If it is empty or invalid, delivery starts after the event number
    /// `begins_after`.
    pub fn read(content: &str, begins_after: u64) -> Self {
        let mut progress = serde_json::from_str(content).unwrap_or_else(|_| Self {
            read: begins_after,
            ..Self::default()
        });
        let mut number = 0;
        for difference in std::mem::take(&mut progress.waiting) {
            number += difference;
            progress.open.insert(number, None);
        }
        progress
    }

    /// Serializes the progress as JSON for a checkpoint. To bound its size, only the oldest [`WEBHOOK_HELD_MAX`] failing
    /// events keep their retry state.
    pub fn write(&self) -> Arc<str> {
        let (mut stored, mut previous) = (self.clone(), 0);
        for (number, failure) in std::mem::take(&mut stored.open) {
            if failure.is_some() && stored.open.len() < WEBHOOK_HELD_MAX {
                stored.open.insert(number, failure);
            } else {
                stored.waiting.push(number - previous);
                previous = number;
            }
        }
        serde_json::to_string(&stored).unwrap_or_default().into()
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
    /// The sequence numbers of the undelivered events of each subject, such as a conversation, in order. A
    /// request takes them from the front.
    lines: HashMap<String, VecDeque<u64>>,
    /// The first event of each line.
    fronts: BTreeSet<u64>,
    sending: BTreeSet<u64>,
    /// The number of requests in flight.
    requests: usize,
    /// The events that the receiver rejected, as opposed to those that failed in an outage.
    rejected: BTreeSet<u64>,
    /// The events of rejected batches. They are sent one by one, to find those that the receiver does not accept.
    isolated: BTreeSet<u64>,
    /// The number of events that this queue has dead-lettered.
    pub(crate) dead_lettered: u64,
    /// The limits for the next requests.
    pub limits: DeliveryLimits,
    /// Whether the progress has changed since the last checkpoint was written.
    pub changed: bool,
}

impl DeliveryQueue {
    /// Creates a queue from stored progress. The caller must then reload each undelivered event with
    /// [`Self::push_event`].
    pub fn new(kept: DeliveryProgress) -> Self {
        let failed = kept
            .open
            .iter()
            .filter(|(_, failure)| failure.is_some() && kept.down.is_none());
        let rejected = failed.map(|(number, _)| *number).collect();
        Self {
            kept,
            events: HashMap::new(),
            lines: HashMap::new(),
            fronts: BTreeSet::new(),
            sending: BTreeSet::new(),
            requests: 0,
            rejected,
            isolated: BTreeSet::new(),
            dead_lettered: 0,
            limits: DeliveryLimits::default(),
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
        let fronts = self.rejected.intersection(&self.fronts);
        let blocked: usize = fronts
            .filter_map(|number| self.line_of(*number))
            .map(VecDeque::len)
            .sum();
        self.kept.stopped.is_none() && self.kept.open.len() < WEBHOOK_OPEN_MAX + blocked.min(WEBHOOK_BLOCKED_MAX)
    }

    fn line_of(&self, number: u64) -> Option<&VecDeque<u64>> {
        self.lines.get(&self.events.get(&number)?.subject)
    }

    fn change_line(&mut self, subject: &str, change: impl FnOnce(&mut VecDeque<u64>)) {
        let (subject, mut line) = self
            .lines
            .remove_entry(subject)
            .unwrap_or_else(|| (subject.to_owned(), VecDeque::new()));
        if let Some(front) = line.front() {
            self.fronts.remove(front);
        }
        change(&mut line);
        if let Some(&front) = line.front() {
            self.fronts.insert(front);
            self.lines.insert(subject, line);
        }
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
                self.change_line(&event.subject, |line| line.push_back(number));
                self.events.insert(number, event);
            }
            None => self.close(number),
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
        self.change_line(&event.subject, |line| {
            line.insert(line.partition_point(|number| *number < event.number), event.number);
        });
        self.events.insert(event.number, event);
    }

    /// Removes a queued event without delivering it. `is_missed` is `true` if it expired from the feed, and `false` if
    /// the destination no longer wants it. The outcome of an attempt in flight is ignored.
    pub fn discard(&mut self, number: u64, is_missed: bool) {
        self.close(number);
        self.sending.remove(&number);
        self.kept.leaving.remove(&number);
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
    /// flight. They are ordered by sequence number.
    fn heads(&self) -> impl Iterator<Item = (Millis, u64)> {
        let waiting = self.fronts.difference(&self.sending).copied();
        let next_ms = |number| {
            let trouble = self.kept.open.get(&number).and_then(Option::as_ref);
            (trouble.map_or(0, |trouble| trouble.next_ms), number)
        };
        waiting.map(next_ms)
    }

    /// Returns the maximum number of requests in flight, and the earliest time for the next attempt.
    fn send_limits(&self) -> (usize, Millis) {
        match &self.kept.down {
            _ if self.kept.stopped.is_some() => (0, 0),
            Some(down) => (1, down.next_ms),
            None => (self.limits.concurrency, 0),
        }
    }

    /// Returns the next event to send at `now_ms`, or `None` if none can be sent yet. The caller must report the result
    /// with [`Self::record_outcome`].
    pub fn next(&mut self, now_ms: Millis) -> Option<Arc<OutboundEvent>> {
        let (most, from_ms) = self.send_limits();
        if self.requests >= most || from_ms > now_ms {
            return None;
        }
        let (_, number) = match self.kept.down {
            // Rotate through the subjects during an outage, because one particular event may be causing it.
            Some(_) => self.heads().min(),
            None => self.heads().find(|(next_ms, _)| *next_ms <= now_ms),
        }?;
        let event = self.events.get(&number).cloned()?;
        self.sending.insert(number);
        self.requests += 1;
        Some(event)
    }

    /// Returns the events of the next request in feed order, or `None` if none can be sent yet. The caller must report
    /// the result with [`Self::record_batch`].
    pub fn next_batch(&mut self, now_ms: Millis) -> Option<Vec<Arc<OutboundEvent>>> {
        let event = self.next(now_ms)?;
        let (first, mut bytes, size) = (event.number, event.body.len(), self.limits.batch_size);
        let mut batch = vec![event];
        let goes_alone = |number: u64| self.rejected.contains(&number) || self.isolated.contains(&number);
        if size == 1 || self.kept.down.is_some() || goes_alone(first) {
            return Some(batch);
        }
        let due = self.heads().filter(|(next_ms, _)| *next_ms <= now_ms);
        let fronts = std::iter::once(first).chain(due.map(|(_, number)| number));
        for line in fronts.filter_map(|front| self.line_of(front)) {
            let rest = line.iter().filter(|number| **number != first);
            for event in rest.filter_map(|number| self.events.get(number)) {
                let fits = batch.len() < size && bytes + event.body.len() <= WEBHOOK_BATCH_MAX_BYTES;
                if !fits || goes_alone(event.number) || self.sending.contains(&event.number) {
                    break;
                }
                bytes += event.body.len();
                batch.push(Arc::clone(event));
            }
            if batch.len() >= size {
                break;
            }
        }
        batch.sort_unstable_by_key(|event| event.number);
        self.sending.extend(batch.iter().map(|event| event.number));
        Some(batch)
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
        if self.requests >= most {
            return None;
        }
        let (first_ms, _) = self.heads().min()?;
        Some(if self.kept.down.is_some() { from_ms } else { first_ms })
    }

    /// Records the outcome of an attempt to deliver event `number`, and schedules a retry if it failed.
    pub fn record_outcome(&mut self, number: u64, outcome: DeliveryOutcome, now_ms: Millis) {
        self.record_batch(&[number], &outcome, now_ms);
    }

    /// Records the outcome of one request with the events `numbers`.
    pub fn record_batch(&mut self, numbers: &[u64], outcome: &DeliveryOutcome, now_ms: Millis) {
        self.requests = self.requests.saturating_sub(1);
        let is_rejected = matches!(
            outcome,
            DeliveryOutcome::Rejected(_) | DeliveryOutcome::ServerError(_) | DeliveryOutcome::Undeliverable(_)
        );
        for &number in numbers {
            if is_rejected && numbers.len() > 1 {
                self.sending.remove(&number);
                self.isolated
                    .extend(self.kept.open.contains_key(&number).then_some(number));
            } else {
                self.record_event(number, outcome.clone(), now_ms);
            }
        }
    }

    fn record_event(&mut self, number: u64, outcome: DeliveryOutcome, now_ms: Millis) {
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
            // With this many failures the receiver is at fault, and dead-lettering would lose its events.
            DeliveryOutcome::ServerError(answer)
                if self.rejected.len() >= WEBHOOK_HELD_MAX && !self.rejected.contains(&number) =>
            {
                self.record_event(number, DeliveryOutcome::Unavailable(answer, 0), now_ms);
            }
            DeliveryOutcome::Undeliverable(answer) => {
                self.kept.down = None;
                self.dead_letter(number, answer.chars().take(RESPONSE_EXCERPT_MAX).collect(), now_ms);
            }
            DeliveryOutcome::Rejected(answer) | DeliveryOutcome::ServerError(answer) => {
                self.kept.down = None;
                self.rejected.insert(number);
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
        self.rejected.remove(&number);
        self.isolated.remove(&number);
        self.unload(number);
    }

    fn unload(&mut self, number: u64) {
        if let Some(event) = self.events.remove(&number) {
            self.change_line(&event.subject, |line| line.retain(|other| *other != number));
        }
    }

    fn dead_letter(&mut self, number: u64, answer: String, at_ms: Millis) {
        self.close(number);
        self.dead_lettered += 1;
        self.kept.parked.insert(number, DeadLetter { at_ms, answer });
        while self.kept.parked.len() > WEBHOOK_PARKED_MAX {
            self.kept.parked.pop_first();
        }
    }

    /// Dead-letters the oldest failing events until at most [`WEBHOOK_HELD_MAX`] remain. This prevents failing events
    /// from filling the queue and blocking others.
    fn make_room(&mut self, now_ms: Millis) {
        while self.rejected.len() > WEBHOOK_HELD_MAX {
            // Skip events in flight. They may still succeed, and their outcome needs their queue entry.
            let answer = |number: &u64| Some((*number, self.kept.open.get(number)?.as_ref()?.answer.clone()));
            let oldest = self.rejected.difference(&self.sending).find_map(answer);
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
mod tests;
