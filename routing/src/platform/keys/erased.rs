//! Describes what a key tree has lost, so that derived data can follow retention, which has no feed item, and so that
//! a restore can repeat erasures.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;

use super::{CustomerNumber, KeyPath, Keys, MILLIS, MILLIS_BITS, RuleNumber, Slot, number};
use crate::ids::{ConversationId, CustomerId, Millis, Seq};

/// The depth of the subtree that holds the conversations of one retention rule.
const RULE_DEPTH: u32 = 1 + RuleNumber::BITS;
/// The depth of the subtree that holds one rule's conversations of one millisecond.
const MILLISECOND_DEPTH: u32 = RULE_DEPTH + MILLIS_BITS;

/// The conversations that a retention rule has erased.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The retention rule.
    pub rule: RuleNumber,
    /// The exclusive upper bound of the timestamps in the erased conversations' IDs.
    pub before_ms: Millis,
    /// The earlier timestamps at which some conversation still has its key, in ascending order.
    pub kept_ms: Vec<Millis>,
}

/// How many keys in a range of conversation IDs are erased.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErasedKeys {
    /// No key is erased.
    None,
    /// This many are erased, including the keys of unused IDs. Every erasure in the range increases the number.
    Some(u128),
    /// Every key is erased.
    All,
}

/// The conversations and contacts that were erased on request between two states of a tenant's key tree.
///
/// It omits what retention rules have erased, because a restore may be meant to undo a wrong rule.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Erasures {
    /// The subtree of each erased conversation.
    conversations: BTreeSet<KeyPath>,
    /// The erased subtrees that hold customers' keys.
    customers: BTreeSet<KeyPath>,
    /// The increased values of [`Keys::erasure_count`].
    counts: BTreeMap<u128, u32>,
    /// The entries with new redactions, each with the slot of its latest replacement.
    pub redacted: BTreeMap<(ConversationId, Seq), Slot>,
}

impl Erasures {
    /// Adds what `later` has erased and `earlier` has not. Does nothing unless both derive from the same seed.
    pub fn add(&mut self, earlier: &Keys, later: &Keys) {
        if !earlier.any() || earlier.hash_key != later.hash_key {
            return;
        }
        let expiries = later.expiries();
        let is_expired = |place: KeyPath| {
            let rule = RuleNumber((place.0 >> (128 - RULE_DEPTH)) as u32);
            let at_ms = (place.0 >> (128 - MILLISECOND_DEPTH)) as Millis & MILLIS;
            expiries.iter().any(|one| one.rule == rule && at_ms < one.before_ms)
        };
        let mut places = KeyPath::ALL.halves().to_vec();
        while let Some(place) = places.pop() {
            if later.above(place).is_some() {
                continue;
            }
            if later.has_seed_inside(place) {
                // Redactions split a conversation's subtree without erasing it.
                if place.bits() < KeyPath::CONVERSATION_BITS {
                    places.extend(place.halves());
                }
            } else if earlier.above(place).is_some() || earlier.has_seed_inside(place) {
                if place.0 >> 127 == 1 {
                    self.customers.insert(place);
                } else if place.bits() == KeyPath::CONVERSATION_BITS && !is_expired(place) {
                    self.conversations.insert(place);
                }
            }
        }
        for (customer, count) in &later.erasure_count {
            if earlier.erasure_count.get(customer) < Some(count) {
                let known = self.counts.entry(*customer).or_default();
                *known = (*known).max(*count);
            }
        }
        for (entry, slot) in &later.redacted {
            if earlier.redacted.get(entry) < Some(slot) {
                let known = self.redacted.entry(*entry).or_default();
                *known = (*known).max(*slot);
            }
        }
    }

    /// Returns the number of erased conversations, and that of erased customer IDs.
    pub fn counts(&self) -> (usize, usize) {
        (self.conversations.len(), self.counts.len())
    }

    /// Returns the first and the last customer number of each erased subtree of customers' keys.
    pub fn customer_ranges(&self) -> impl Iterator<Item = (CustomerNumber, CustomerNumber)> {
        let spans = self.customers.iter().map(|place| place.span().into_inner());
        spans.map(|(low, high)| (CustomerNumber(low << 1), CustomerNumber(high << 1 | 1)))
    }

    /// Drops the erasures of a customer whom a command will erase instead. `keys` are the earlier keys.
    pub fn leave_out(&mut self, keys: &Keys, id: &CustomerId) {
        let first = number(&keys.hash_key, [id.0.as_bytes(), &[]]);
        self.customers.remove(&KeyPath::customer(keys.customer(id)));
        // The customer may have returned and been erased again. Their next data needs one of those keys.
        for times in 1..self.counts.remove(&first).unwrap_or(0) {
            let next = number(&keys.hash_key, [id.0.as_bytes(), &times.to_be_bytes()]);
            self.customers.remove(&KeyPath::customer(CustomerNumber(next)));
        }
    }

    /// Returns whether a conversation was erased.
    pub fn has_conversation(&self, id: ConversationId) -> bool {
        self.conversations.contains(&KeyPath::subtree(id))
    }

    /// Returns whether a customer ID was erased. `keys` are the earlier keys.
    pub fn has_customer(&self, keys: &Keys, id: &CustomerId) -> bool {
        let first = number(&keys.hash_key, [id.0.as_bytes(), &[]]);
        self.counts.contains_key(&first)
    }

    /// Erases the same keys in `keys`.
    pub(crate) fn repeat(&self, keys: &mut Keys) {
        for place in self.conversations.iter().chain(&self.customers) {
            keys.erase(*place);
        }
        keys.redacted.retain(|(id, _), _| !self.has_conversation(*id));
        keys.erasure_count.extend(self.counts.clone());
    }
}

impl Keys {
    fn has_seed_inside(&self, place: KeyPath) -> bool {
        let (low, high) = place.span().into_inner();
        let mut near = self.seeds_around(KeyPath(low)).take_while(|(known, _)| known.0 <= high);
        near.any(|(known, _)| place.covers(known))
    }

    /// Returns how many keys of the conversations from `first` to `last` are erased. Both must have the same retention
    /// rule. The time is proportional to the number of erasures in the range, not to the number of conversations.
    pub fn erased_between(&self, first: ConversationId, last: ConversationId) -> ErasedKeys {
        let (low, high) = (
            *KeyPath::subtree(first).span().start(),
            *KeyPath::subtree(last).span().end(),
        );
        // The leaves have the odd positions.
        let leaves = |from: u128, to: u128| (to + 1).saturating_sub(from) / 2;
        let spans = self
            .seeds_around(KeyPath(low))
            .map(|(place, _)| place.span().into_inner());
        let remaining: u128 = spans
            .take_while(|(start, _)| *start <= high)
            .map(|(start, end)| leaves(start.max(low), end.min(high)))
            .sum();
        match leaves(low, high) - remaining {
            erased if erased == 0 || !self.any() => ErasedKeys::None,
            _ if remaining == 0 => ErasedKeys::All,
            erased => ErasedKeys::Some(erased),
        }
    }

    /// Returns whether any key has been erased.
    pub fn has_erasures(&self) -> bool {
        self.any() && !self.seeds.contains(&KeyPath::ALL)
    }

    /// Returns how far each retention rule has erased its conversations.
    pub fn expiries(&self) -> Vec<Expiry> {
        let (mut all, mut kept_ms, mut finished) = (Vec::new(), Vec::new(), None);
        let of_conversations = self
            .seeds
            .iter()
            .map(|(place, _)| place)
            .take_while(|place| place.0 >> 127 == 0);
        for place in of_conversations.filter(|place| place.bits() > RULE_DEPTH) {
            let start = *place.span().start();
            let rule = RuleNumber((start >> (128 - RULE_DEPTH)) as u32);
            let at_ms = (start >> (128 - MILLISECOND_DEPTH)) as Millis & MILLIS;
            if finished == Some(rule) {
                continue;
            }
            if place.bits() > MILLISECOND_DEPTH {
                kept_ms.push(at_ms);
                continue;
            }
            // The rule's first intact millisecond ends its erased period.
            finished = Some(rule);
            kept_ms.dedup();
            let kept_ms = std::mem::take(&mut kept_ms);
            if at_ms > 0 {
                all.push(Expiry {
                    rule,
                    before_ms: at_ms,
                    kept_ms,
                });
            }
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn repeating_erasures_leaves_out_retention_and_redactions() {
        let started = |at_ms: u128| ConversationId(at_ms << 80 | 0x7abc << 64);
        let (old, held, erased, redacted) = (started(10), started(20), started(2_000), started(3_000));
        let hana = CustomerId("hana".to_owned());
        let mut earlier = Keys::of([1; 16]);
        earlier.erase_conversation(started(4_000));
        let mut later = earlier.clone();
        later.purge_before(RuleNumber::default(), 1_000, &[held]);
        later.erase_conversation(erased);
        later.redact(redacted, 1, 1 << 14);
        later.erase_customer(&hana);
        later.erase_customer(&hana);

        let mut erasures = Erasures::default();
        erasures.add(&Keys::of([2; 16]), &later);
        assert_eq!(erasures, Erasures::default());
        erasures.add(&earlier, &later);
        assert_eq!(erasures.counts(), (1, 1));
        assert_eq!(erasures.redacted, BTreeMap::from([((redacted, 1), 1 << 14)]));

        let mut keys = earlier.clone();
        erasures.repeat(&mut keys);
        let is_erased = [old, held, erased, redacted].map(|id| keys.is_erased(id));
        assert_eq!(is_erased, [false, false, true, false]);
        assert!(keys.key(KeyPath::message(redacted, 1)).is_some());
        assert!(keys.is_customer_erased(earlier.customer(&hana)));
        assert_eq!(keys.customer(&hana), later.customer(&hana));
        assert!(!keys.is_customer_erased(keys.customer(&hana)));
    }

    #[test]
    fn customer_who_is_left_out_keeps_all_keys() {
        let [hana, mia] = ["hana", "mia"].map(|id| CustomerId(id.to_owned()));
        let earlier = Keys::of([1; 16]);
        let mut later = earlier.clone();
        for id in [&hana, &hana, &mia] {
            later.erase_customer(id);
        }
        let mut erasures = Erasures::default();
        erasures.add(&earlier, &later);
        let own = earlier.customer(&hana);
        let ranges = erasures.customer_ranges();
        assert_eq!(ranges.filter(|(low, high)| (*low..=*high).contains(&own)).count(), 1);

        erasures.leave_out(&earlier, &hana);
        let mut keys = earlier.clone();
        erasures.repeat(&mut keys);
        assert!(keys.is_customer_erased(earlier.customer(&mia)));
        assert!(!keys.was_erased(&hana) && !keys.is_customer_erased(own));
        keys.erase_customer(&hana);
        assert!(!keys.is_customer_erased(keys.customer(&hana)));
    }

    #[test]
    fn erased_keys_are_counted_within_the_range_and_rule() {
        let rule = RuleNumber::named("short");
        let started = |at_ms: u128| rule.tag_id(ConversationId(at_ms << 80 | 0x7abc << 64));
        let erased = |keys: &Keys| keys.erased_between(started(1_000), started(2_000));
        assert_eq!(erased(&Keys::default()), ErasedKeys::None);
        let mut keys = Keys::of([1; 16]);
        assert_eq!(erased(&keys), ErasedKeys::None);
        keys.purge_before(rule, 1_000, &[]);
        keys.purge_before(RuleNumber::default(), 9_000, &[]);
        keys.erase_conversation(started(2_001));
        assert_eq!(erased(&keys), ErasedKeys::None);

        for (count, at_ms) in [(1, 1_000), (2, 1_500), (3, 2_000)] {
            keys.erase_conversation(started(at_ms));
            assert_eq!(erased(&keys), ErasedKeys::Some(count << 15));
        }
        keys.redact(started(1_234), 1, 1 << 14);
        assert_eq!(erased(&keys), ErasedKeys::Some((3 << 15) + 1));

        keys.purge_before(rule, 3_000, &[started(1_234)]);
        assert!(matches!(erased(&keys), ErasedKeys::Some(_)), "one conversation is held");
        keys.purge_before(rule, 3_000, &[]);
        assert_eq!(erased(&keys), ErasedKeys::All);
    }

    #[test]
    fn expiries_have_the_cutoff_and_the_kept_conversations() {
        let rule = RuleNumber::named("short");
        let started = |at_ms: u128| rule.tag_id(ConversationId(at_ms << 80 | 0x7abc << 64));
        let mut keys = Keys::of([1; 16]);
        assert!(!keys.has_erasures());
        keys.erase_conversation(started(9_000));
        keys.erase_customer(&CustomerId("hana".to_owned()));
        assert!(keys.has_erasures());
        assert_eq!(keys.expiries(), []);

        keys.purge_before(rule, 5_000, &[started(1_234)]);
        let expiry = Expiry {
            rule,
            before_ms: 5_000,
            kept_ms: vec![1_234],
        };
        assert_eq!(keys.expiries(), [expiry]);
    }
}
