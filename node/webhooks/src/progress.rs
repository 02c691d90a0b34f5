//! How far the deliveries of a webhook have come. Pure: events and answers in, what to send next out; what it says is kept in the log as the
//! checkpoint of the webhook's resource, so that another leader goes on from there.
//!
//! Events with one subject, a conversation for one, are sent one after another; others pass them. So an event that the receiver refuses
//! holds up its own conversation, and a receiver that does not answer holds up itself.

use std::collections::{BTreeMap, BTreeSet, HashMap, VecDeque};
use std::sync::Arc;

use routing::ids::Millis;
use runtime::limits::{
    WEBHOOK_CONCURRENCY, WEBHOOK_HELD_MAX, WEBHOOK_OPEN_MAX, WEBHOOK_PARKED_MAX, WEBHOOK_RETRY_WINDOW_MS,
};
use serde::{Deserialize, Serialize};

use crate::{DeliveryOutcome, OutboundEvent};

/// Between tries; the last one goes on.
const BACKOFF_MS: [u64; 9] = [
    1_000, 5_000, 30_000, 120_000, 600_000, 1_800_000, 3_600_000, 7_200_000, 14_400_000,
];
/// Between tries of a receiver that answers nothing at all, one call at a time: it should not wait long once it is back, and customers wait for answers.
const OUTAGE_BACKOFF_MAX_MS: u64 = 30_000;
/// Of an answer, so much is kept.
const RESPONSE_EXCERPT_MAX: usize = 80;

/// What went wrong, and when it is tried again.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeliveryFailure {
    /// Since when.
    pub since_ms: Millis,
    /// How often it was tried.
    pub attempts: u32,
    /// When it is tried next.
    pub next_ms: Millis,
    /// What came of the last try.
    pub answer: String,
}

/// Given up, until somebody asks for it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DeadLetter {
    /// When.
    pub at_ms: Millis,
    /// What came of the last try.
    pub answer: String,
}

/// As the log has it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct DeliveryProgress {
    /// All events up to this number have been looked at; what is in none of the lists was delivered, or not wanted.
    pub read: u64,
    /// Those that are still to be delivered.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub open: BTreeMap<u64, Option<DeliveryFailure>>,
    /// Those that were given up; the oldest make room.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub parked: BTreeMap<u64, DeadLetter>,
    /// The receiver answers nothing, whatever is sent.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down: Option<DeliveryFailure>,
    /// Nothing is sent until somebody says so, and this is why.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stopped: Option<DeadLetter>,
    /// Events that were no longer kept when their turn came.
    #[serde(skip_serializing_if = "is_none")]
    pub missed: u64,
    /// Of the open ones, those that may have left: for who cannot send twice.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub leaving: BTreeSet<u64>,
}

fn is_none(count: &u64) -> bool {
    *count == 0
}

impl DeliveryProgress {
    /// Of a checkpoint; one that begins after an item of the feed, if there is none yet.
    pub fn read(content: &str, begins_after: u64) -> Self {
        serde_json::from_str(content).unwrap_or_else(|_| Self {
            read: begins_after,
            ..Self::default()
        })
    }

    /// For the log.
    pub fn write(&self) -> Arc<str> {
        serde_json::to_string(self).unwrap_or_default().into()
    }

    /// Does not wait any longer with what is to be tried again.
    pub fn retry_now(&mut self) {
        let all = self.open.values_mut().flatten().chain(&mut self.down);
        all.for_each(|trouble| (trouble.next_ms, trouble.attempts) = (0, 0));
    }

    /// Sends again what was given up, and, with `after`, all that came after that; and goes on if it had stopped.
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

/// What is kept, and what is known beside it as long as this node delivers.
pub struct DeliveryQueue {
    kept: DeliveryProgress,
    events: HashMap<u64, Arc<OutboundEvent>>,
    /// Numbers by subject, in order: the first of each may be sent.
    lines: HashMap<String, VecDeque<u64>>,
    sending: BTreeSet<u64>,
    /// Something to be kept has changed.
    pub changed: bool,
}

impl DeliveryQueue {
    /// From what is kept; the open ones still have to come.
    pub fn new(kept: DeliveryProgress) -> Self {
        Self {
            kept,
            events: HashMap::new(),
            lines: HashMap::new(),
            sending: BTreeSet::new(),
            changed: false,
        }
    }

    /// As it is to be kept. What is being sent counts as not delivered.
    pub fn checkpoint(&self) -> &DeliveryProgress {
        &self.kept
    }

    /// When the oldest event happened that is not delivered; 0: there is none.
    pub fn oldest_ms(&self) -> Millis {
        let oldest = self.kept.open.keys().next();
        let oldest = oldest.and_then(|number| self.events.get(number));
        oldest.map_or(0, |event| event.at_ms)
    }

    /// Whether to read on.
    pub fn has_capacity(&self) -> bool {
        self.kept.stopped.is_none() && self.kept.open.len() < WEBHOOK_OPEN_MAX
    }

    /// The next event of the feed; `None`: one that is not wanted. Also one that is open, after a start.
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

    /// The feed is kept from `first` on: what came before is lost to this webhook.
    pub fn skip_to(&mut self, first: u64) {
        if first > self.kept.read + 1 {
            self.kept.missed += first - 1 - self.kept.read;
            self.kept.read = first - 1;
            self.changed = true;
        }
    }

    /// Those that may be sent: of each subject the first, unless it is on its way. With when.
    fn heads(&self) -> impl Iterator<Item = (Millis, u64)> {
        let lines = self.lines.values().filter_map(|line| line.front().copied());
        let waiting = lines.filter(|number| !self.sending.contains(number));
        let next_ms = |number| {
            let trouble = self.kept.open.get(&number).and_then(Option::as_ref);
            (trouble.map_or(0, |trouble| trouble.next_ms), number)
        };
        waiting.map(next_ms)
    }

    /// How many may be on their way, and when the next may follow.
    fn send_limits(&self) -> (usize, Millis) {
        match &self.kept.down {
            _ if self.kept.stopped.is_some() => (0, 0),
            Some(down) => (1, down.next_ms),
            None => (WEBHOOK_CONCURRENCY, 0),
        }
    }

    /// Something to send now.
    pub fn next(&mut self, now_ms: Millis) -> Option<Arc<OutboundEvent>> {
        let (most, from_ms) = self.send_limits();
        if self.sending.len() >= most || from_ms > now_ms {
            return None;
        }
        let (_, number) = match self.kept.down {
            // One after another: it may be an event that the receiver cannot cope with.
            Some(_) => self.heads().min(),
            None => self
                .heads()
                .filter(|(next_ms, _)| *next_ms <= now_ms)
                .min_by_key(|(_, number)| *number),
        }?;
        self.sending.insert(number);
        self.events.get(&number).cloned()
    }

    /// These are about to be sent.
    pub fn mark_in_flight(&mut self, events: &[Arc<OutboundEvent>]) {
        self.kept.leaving.extend(events.iter().map(|event| event.number));
    }

    /// When there will be something to send, after [`Self::next`] had nothing, if nothing else happens until then.
    pub fn due_ms(&self) -> Option<Millis> {
        let (most, from_ms) = self.send_limits();
        let (first_ms, _) = self.heads().min().filter(|_| self.sending.len() < most)?;
        Some(if self.kept.down.is_some() { from_ms } else { first_ms })
    }

    /// What came of sending an event.
    pub fn record_outcome(&mut self, number: u64, outcome: DeliveryOutcome, now_ms: Millis) {
        self.sending.remove(&number);
        self.kept.leaving.remove(&number);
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
                // Those that were on their way together fail together, and count once.
                let again_already = down.as_ref().is_some_and(|down| down.next_ms > now_ms);
                let mut down = match down {
                    Some(down) if again_already => down,
                    before => next_failure(before, answer.clone(), now_ms, OUTAGE_BACKOFF_MAX_MS),
                };
                down.next_ms = down.next_ms.max(now_ms + retry_after_ms);
                let trouble = next_failure(trouble, answer, now_ms, OUTAGE_BACKOFF_MAX_MS);
                if down.since_ms + WEBHOOK_RETRY_WINDOW_MS <= now_ms {
                    self.stop(format!("no answer for three days: {}", down.answer), now_ms);
                }
                self.kept.down = Some(down);
                self.schedule_retry(number, trouble, now_ms);
            }
            DeliveryOutcome::Gone => self.stop("410 Gone: the receiver wants no more".to_owned(), now_ms),
        }
    }

    /// To be tried again, unless it was for too long. A receiver that has answered nothing in that time has stopped, and loses nothing.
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

    /// Who refuses much and takes the rest does not get the rest later for it.
    fn make_room(&mut self, now_ms: Millis) {
        while self.kept.open.values().flatten().count() > WEBHOOK_HELD_MAX {
            // What is on its way may yet be delivered, and its answer has to find it in its line.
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
    // Those who failed together do not all come back together.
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
    fn each_conversation_in_order_and_none_for_another() {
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
    fn another_leader_sends_what_was_not_answered_and_nothing_else() {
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
            "a new one begins when it was made"
        );
    }

    #[test]
    fn a_silent_receiver_is_asked_less_and_less_and_one_event_at_a_time() {
        let mut all = with(&[(1, "a"), (2, "b"), (3, "c")]);
        assert_eq!(due(&mut all, 0), [1, 2, 3]);
        for number in 1..=3 {
            all.record_outcome(number, DeliveryOutcome::Unavailable("refused".to_owned(), 0), 0);
        }
        assert_eq!(
            all.checkpoint().down.as_ref().map(|down| down.attempts),
            Some(1),
            "all at once is once"
        );
        assert_eq!(due(&mut all, 0), [0; 0]);
        let mut now_ms = 0;
        let mut tries = 0;
        while all.checkpoint().stopped.is_none() {
            now_ms = all.due_ms().expect("it is tried again");
            let sent = due(&mut all, now_ms);
            assert_eq!(sent.len(), 1, "at {now_ms}");
            all.record_outcome(sent[0], DeliveryOutcome::Unavailable("refused".to_owned(), 0), now_ms);
            tries += 1;
        }
        assert!((72 * HOUR_MS..73 * HOUR_MS).contains(&now_ms), "{now_ms}");
        assert!((7_000..9_000).contains(&tries), "each half minute: {tries}");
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
    fn what_is_refused_for_three_days_is_parked_and_the_next_has_its_turn() {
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
        assert_eq!((kept.read, kept.open.len()), (0, 0), "all of it comes again");
    }

    #[test]
    fn what_is_on_its_way_is_not_parked_to_make_room() {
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
        assert_eq!(parked, [WEBHOOK_CONCURRENCY as u64], "the oldest that waits");
        all.record_outcome(1, DeliveryOutcome::Rejected("400".to_owned()), HOUR_MS);
        assert!(due(&mut all, 2 * HOUR_MS).contains(&1), "it comes again");
    }

    #[test]
    fn whoever_refuses_much_gets_the_rest_in_time() {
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
    fn who_says_gone_is_left_alone_and_what_is_not_kept_is_counted() {
        let mut all = with(&[(1, "a")]);
        due(&mut all, 0);
        all.record_outcome(1, DeliveryOutcome::Gone, 5);
        assert!(!all.has_capacity() && all.next(u64::MAX).is_none());
        let mut late = DeliveryQueue::new(DeliveryProgress::default());
        late.skip_to(11);
        assert_eq!((late.checkpoint().read, late.checkpoint().missed), (10, 10));
    }
}
