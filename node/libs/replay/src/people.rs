//! Estimates each customer's handling time and patience (how long they will wait), independently of the routing policy.
//!
//! Recorded history does not show the patience of customers who were answered, or the handling time of those who gave
//! up. These values are sampled with the conversation ID as the seed, so every policy is tested with the same
//! customers.
//!
//! An answered customer's wait is only a lower bound on their patience (a right-censored observation). The distribution
//! is therefore estimated with the Kaplan-Meier method (1958). A sampled patience is always longer than the customer's
//! actual wait.

use std::collections::BTreeMap;

use routing::event::CloseOutcome;
use routing::ids::{ConversationId, Millis, QueueId};
use routing::util::random::SplitMix64;

use super::trace::HistoryConversation;

/// The minimum number of observations that a queue needs for its own distribution to be used. With fewer, values are
/// sampled from the data of all queues.
const ENOUGH: usize = 20;

/// The simulated behavior of one conversation's customer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Person {
    /// The handling time of the conversation, in milliseconds.
    pub service_ms: u64,
    /// How long the customer waits before giving up, in milliseconds. `None` if the recorded history gives no estimate,
    /// for example because nobody who waited this long gave up.
    pub patience_ms: Option<u64>,
}

/// The distributions of handling time and customer patience in a trace, overall and per queue.
#[derive(Debug)]
pub struct People {
    all: Sample,
    by_queue: BTreeMap<QueueId, Sample>,
}

#[derive(Debug, Default)]
struct Sample {
    /// The observed handling times in milliseconds, in ascending order.
    served_ms: Vec<u64>,
    /// The recorded waits as `(milliseconds waited, whether the customer gave up)`, shortest first.
    waits: Vec<(u64, bool)>,
    survival: Vec<(u64, f64)>,
}

impl People {
    /// Estimates the distributions of handling time and customer patience from recorded conversations.
    pub fn of(conversations: &[HistoryConversation]) -> Self {
        let mut people = Self {
            all: Sample::default(),
            by_queue: BTreeMap::new(),
        };
        for conversation in conversations {
            people.all.add(conversation);
            if let Some(queue) = conversation.entered {
                people.by_queue.entry(queue).or_default().add(conversation);
            }
        }
        people.by_queue.values_mut().for_each(Sample::finish);
        people.all.finish();
        people
    }

    /// Returns a conversation's handling time and how long its customer is willing to wait. Values missing from the
    /// recorded history are sampled, with the conversation ID as the seed.
    pub fn person(&self, of: &HistoryConversation) -> Person {
        let own = of.entered.and_then(|queue| self.by_queue.get(&queue));
        let left = |sample: &&Sample| sample.waits.iter().filter(|(_, left)| *left).count() >= ENOUGH;
        let served = |sample: &&Sample| sample.served_ms.len() >= ENOUGH;
        let service_ms = match of.answered_at_ms {
            Some(_) => of.work_ms(),
            None => own
                .filter(served)
                .unwrap_or(&self.all)
                .service_ms(draw(of.conversation, 1)),
        };
        let patience_ms = match (wait_ms(of), has_left(of)) {
            (Some(waited_ms), true) => Some(waited_ms),
            (Some(waited_ms), false) => own
                .filter(left)
                .unwrap_or(&self.all)
                .patience_ms(waited_ms, draw(of.conversation, 2)),
            (None, _) => None,
        };
        Person {
            service_ms,
            patience_ms,
        }
    }
}

impl Sample {
    fn add(&mut self, of: &HistoryConversation) {
        if of.answered_at_ms.is_some() {
            self.served_ms.push(of.work_ms());
        }
        if let Some(waited_ms) = wait_ms(of) {
            self.waits.push((waited_ms, has_left(of)));
        }
    }

    fn finish(&mut self) {
        self.served_ms.sort_unstable();
        // Order abandonments first among ties, because the censored customers were still at risk at that time.
        self.waits.sort_unstable_by_key(|(waited_ms, left)| (*waited_ms, !left));
        let (mut survival, mut at_risk) = (1.0, self.waits.len());
        for (waited_ms, left) in &self.waits {
            if *left {
                survival *= 1.0 - 1.0 / at_risk as f64;
                self.survival.push((*waited_ms, survival));
            }
            at_risk -= 1;
        }
    }

    fn service_ms(&self, u: f64) -> u64 {
        let at = (u * self.served_ms.len() as f64) as usize;
        self.served_ms.get(at).copied().unwrap_or(0)
    }

    /// Samples how long a customer will wait in total, given that they have already waited `waited_ms`.
    ///
    /// Applies inverse transform sampling to the survival curve, with `u` as the uniform random value. Returns `None`
    /// if the curve never falls low enough.
    fn patience_ms(&self, waited_ms: u64, u: f64) -> Option<u64> {
        let after = self.survival.partition_point(|(at_ms, _)| *at_ms <= waited_ms);
        let now = after.checked_sub(1).map_or(1.0, |before| self.survival[before].1);
        let later = self.survival[after..].iter().find(|(_, survival)| *survival <= u * now);
        later.map(|(at_ms, _)| *at_ms)
    }
}

/// The outcome of a customer's wait, as counted in reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WaitOutcome {
    /// An agent answered the conversation.
    Answered,
    /// The customer abandoned the conversation before it was answered.
    Left,
    /// The conversation ended unanswered because it was rejected or canceled, or because its queue was full or closed.
    TurnedAway,
}

impl WaitOutcome {
    /// Classifies an ended conversation by its answer time and close outcome.
    pub fn of(answered_at_ms: Option<Millis>, outcome: Option<CloseOutcome>) -> Self {
        match (answered_at_ms, outcome) {
            // An abandonment counts even if an agent had already accepted the conversation.
            (_, Some(CloseOutcome::Abandoned | CloseOutcome::ShortAbandoned)) => Self::Left,
            (Some(_), _) => Self::Answered,
            (None, _) => Self::TurnedAway,
        }
    }
}

/// Returns whether the customer gave up waiting. This includes customers who never responded to the agent's first
/// message, although reports count those conversations as answered.
fn has_left(of: &HistoryConversation) -> bool {
    WaitOutcome::of(of.answered_at_ms, of.outcome) == WaitOutcome::Left
        || of.outcome == Some(CloseOutcome::SilentAbandoned)
}

/// Returns how long the customer waited until the conversation was answered or ended, in milliseconds. Returns `None`
/// if there was no wait, for example because the queue was closed.
pub fn wait_ms(of: &HistoryConversation) -> Option<u64> {
    if of.waited_ms.is_some() {
        return of.waited_ms;
    }
    let until_ms = match (of.answered_at_ms, of.outcome) {
        (Some(answered_at_ms), _) => answered_at_ms,
        (None, Some(CloseOutcome::Offline)) | (None, None) => return None,
        (None, Some(_)) => of.ended_at_ms?,
    };
    Some(until_ms.saturating_sub(of.started_at_ms))
}

/// Returns a deterministic pseudorandom value in `[0, 1)` for a conversation. Use a different `stream` for each
/// quantity that is sampled.
fn draw(conversation: ConversationId, stream: u64) -> f64 {
    (seed(conversation, stream) >> 11) as f64 / (1_u64 << 53) as f64
}

/// Seeds a random number generator with the conversation ID, skips `stream` outputs and returns the next one.
fn seed(conversation: ConversationId, stream: u64) -> u64 {
    let mut numbers = SplitMix64::new(conversation.0 as u64 ^ (conversation.0 >> 64) as u64);
    for _ in 0..stream {
        numbers.draw();
    }
    numbers.draw()
}

#[cfg(test)]
mod tests {
    use super::*;
    use routing::ids::Channel;

    fn conversation(n: u128, waited_ms: u64, left: bool) -> HistoryConversation {
        HistoryConversation {
            conversation: ConversationId(n),
            channel: Channel("chat".to_owned()),
            started_at_ms: 1_000,
            rule: None,
            entered: Some(QueueId(1)),
            priority: 5,
            required: Vec::new(),
            preferred: Vec::new(),
            selectors: Vec::new(),
            attributes: BTreeMap::new(),
            unverified: Default::default(),
            tags: Default::default(),
            answered_at_ms: (!left).then_some(1_000 + waited_ms),
            ended_at_ms: Some(1_000 + waited_ms + 500),
            outcome: Some(if left {
                CloseOutcome::Abandoned
            } else {
                CloseOutcome::Answered
            }),
            served_ms: if left { 0 } else { 500 },
            waited_ms: None,
            story: Vec::new(),
            schedule: None,
            offers_failed: 0,
            imported_replies: Vec::new(),
        }
    }

    #[test]
    fn survival_matches_kaplan_meier_estimate() {
        // Of six customers, one abandons at time 1 (5/6), one of the remaining four at 3 (× 3/4), and one of the
        // remaining two at 5 (× 1/2). The others are answered at 2, 4 and 6.
        let mut sample = Sample::default();
        let mut leaving = conversation(1, 1, true);
        leaving.ended_at_ms = Some(1_001);
        sample.add(&leaving);
        for (waited, left) in [(2, false), (3, true), (4, false), (5, true), (6, false)] {
            let mut one = conversation(2, waited, left);
            if left {
                one.ended_at_ms = Some(1_000 + waited);
            }
            sample.add(&one);
        }
        sample.finish();
        let expected = [(1, 5.0 / 6.0), (3, 5.0 / 8.0), (5, 5.0 / 16.0)];
        for (is, wanted) in sample.survival.iter().zip(expected) {
            assert_eq!(is.0, wanted.0);
            assert!((is.1 - wanted.1).abs() < 1e-12, "{is:?} is not {wanted:?}");
        }
        // A customer answered at 4 would abandon at 5 with probability 1/2. Otherwise the patience is unknown.
        assert_eq!(sample.patience_ms(4, 0.6), Some(5));
        assert_eq!(sample.patience_ms(4, 0.4), None);
    }

    #[test]
    fn silent_abandonment_counts_as_answered_but_ends_patience() {
        let mut silent = conversation(1, 10, false);
        assert!(!has_left(&silent));
        silent.outcome = Some(CloseOutcome::SilentAbandoned);
        assert!(has_left(&silent));
        assert_eq!(
            WaitOutcome::of(silent.answered_at_ms, silent.outcome),
            WaitOutcome::Answered
        );
        assert_eq!(
            WaitOutcome::of(None, Some(CloseOutcome::ShortAbandoned)),
            WaitOutcome::Left
        );
        assert_eq!(
            WaitOutcome::of(None, Some(CloseOutcome::Canceled)),
            WaitOutcome::TurnedAway
        );
        assert_eq!(WaitOutcome::of(None, None), WaitOutcome::TurnedAway);
    }

    #[test]
    fn sampling_is_deterministic_and_preserves_observed_values() {
        let mut all: Vec<_> = (0..50).map(|n| conversation(n, 10 + n as u64, n % 2 == 0)).collect();
        for one in &mut all {
            if one.answered_at_ms.is_none() {
                one.ended_at_ms = Some(one.started_at_ms + 10 + one.conversation.0 as u64);
            }
        }
        let people = People::of(&all);
        for one in &all {
            let person = people.person(one);
            assert_eq!(person, people.person(one));
            assert_eq!(person.service_ms, 500);
            let waited = 10 + one.conversation.0 as u64;
            match one.answered_at_ms {
                None => assert_eq!(person.patience_ms, Some(waited)),
                Some(_) => assert!(person.patience_ms.is_none_or(|patience| patience > waited)),
            }
        }
    }
}
