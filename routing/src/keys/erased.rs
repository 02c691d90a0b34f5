//! Describes what a key tree has lost, so that derived data can follow retention, which has no feed item.

use super::{KeyPath, Keys, MILLIS, MILLIS_BITS, RuleNumber};
use crate::ids::Millis;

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

impl Keys {
    /// Returns whether any key has been erased.
    pub fn has_erasures(&self) -> bool {
        self.any() && !self.seeds.contains_key(&KeyPath::ALL)
    }

    /// Returns how far each retention rule has erased its conversations.
    pub fn expiries(&self) -> Vec<Expiry> {
        let (mut all, mut kept_ms, mut finished) = (Vec::new(), Vec::new(), None);
        let of_conversations = self.seeds.keys().take_while(|place| place.0 >> 127 == 0);
        for place in of_conversations.filter(|place| place.bits() > RULE_DEPTH) {
            let start = place.0 & (place.0 - 1);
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
    use crate::ids::{ConversationId, CustomerId};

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
