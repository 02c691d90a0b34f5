//! Keys of what is kept of people, made so that one can be forgotten for good while all others stay.
//!
//! They follow from one seed by a binary tree: each seed gives two, for the halves of what it stands for, and that of a leaf is a key
//! (Goldreich, Goldwasser and Micali, 1986). A leaf is forgotten by keeping the seeds beside its path in the place of those above it:
//! nothing that is left leads to it (as in Boneh and Waters' constrained functions, 2013). So those who are known cost nothing here, and
//! whoever is forgotten costs some kilobytes.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::ids::{ConversationId, CustomerId, Millis};

/// What a key is made of; the key itself, at a leaf.
pub type Seed = [u8; 16];

/// Part of a tree's leaves: the bits of the way there from above, then a one, then zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct KeyPath(pub u128);

impl KeyPath {
    const ALL: Self = Self(1 << 127);
    /// Of a conversation's leaf: the rule that it is kept by, its time, and enough of the rest of its id.
    const CONVERSATION_BITS: u32 = 112;
    /// Of a customer's. Two of three million share one once in ten billion cases.
    const CUSTOMER_BITS: u32 = 56;

    /// The first `bits` of `way`.
    fn of(way: u128, bits: u32) -> Self {
        let marker = 1 << (127 - bits);
        Self(way & !(marker | (marker - 1)) | marker)
    }

    fn bits(self) -> u32 {
        127 - self.0.trailing_zeros()
    }

    /// The marker moves on by one.
    fn halves(self) -> [Self; 2] {
        let marker = 1 << (127 - self.bits());
        [Self(self.0 ^ marker | marker >> 1), Self(self.0 | marker >> 1)]
    }

    fn covers(self, other: Self) -> bool {
        self.bits() <= other.bits() && Self::of(other.0, self.bits()) == self
    }

    /// Of what a conversation says, and all that belongs to it.
    pub fn conversation(id: ConversationId) -> Self {
        Self::of(with_rule(id) >> 1, Self::CONVERSATION_BITS)
    }

    /// Of what is known of a customer, by their [`CustomerNumber`].
    pub fn customer(number: CustomerNumber) -> Self {
        Self::of(number.0 >> 1 | 1 << 127, Self::CUSTOMER_BITS)
    }

    /// Of conversations that are kept by a rule and began before a moment.
    fn before(rule: RuleNumber, before_ms: Millis) -> impl Iterator<Item = Self> {
        let way = u128::from(rule.0) << 104 | u128::from(before_ms & MILLIS) << 56;
        let ones = (0..MILLIS_BITS).filter(move |bit| before_ms >> (MILLIS_BITS - 1 - bit) & 1 == 1);
        // Up to this one it is the way of that moment; with a zero in its place it is earlier.
        ones.map(move |bit| {
            let earlier = way & !(1 << (103 - bit));
            Self::of(earlier >> 1, 1 + RuleNumber::BITS + bit + 1)
        })
    }
}

const MILLIS_BITS: u32 = 48;
const MILLIS: Millis = (1 << MILLIS_BITS) - 1;

/// A rule that says how long conversations are kept; the last bits of their ids. 0: that for all that have no other.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RuleNumber(pub u32);

impl RuleNumber {
    const BITS: u32 = 24;

    /// Of the rule of this name.
    pub fn named(name: &str) -> Self {
        let [a, b, c, ..] = <[u8; 32]>::from(Sha256::digest(name));
        Self(u32::from_be_bytes([0, a, b, c]).max(1))
    }

    /// The same id, kept by this rule.
    pub fn tag_id(self, id: ConversationId) -> ConversationId {
        ConversationId(id.0 >> Self::BITS << Self::BITS | u128::from(self.0))
    }

    /// The rule that keeps a conversation.
    pub fn of(id: ConversationId) -> Self {
        Self((with_rule(id) >> 104) as u32)
    }
}

/// An id with the number of its rule before its time.
fn with_rule(id: ConversationId) -> u128 {
    id.0.rotate_right(RuleNumber::BITS)
}

/// A customer, in keys of rows: it tells who they are to nobody who does not ask for them by their id.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CustomerNumber(pub u128);

/// So that no number is that of another text.
fn number(parts: [&[u8]; 2]) -> u128 {
    let mut hash = Sha256::new();
    for part in parts {
        hash.update((part.len() as u64).to_be_bytes());
        hash.update(part);
    }
    let [half, _] = halves(hash);
    u128::from_be_bytes(half)
}

fn halves(hash: Sha256) -> [Seed; 2] {
    let whole: [u8; 32] = hash.finalize().into();
    let (mut left, mut right) = (Seed::default(), Seed::default());
    left.copy_from_slice(&whole[..16]);
    right.copy_from_slice(&whole[16..]);
    [left, right]
}

/// A tenant's.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    /// None stands for what another stands for; what none stands for is forgotten.
    pub(crate) seeds: BTreeMap<KeyPath, Seed>,
    /// How often those were forgotten who may come back under the same id.
    pub(crate) erasure_count: BTreeMap<u128, u32>,
}

impl Keys {
    /// All that follow from a seed.
    pub(crate) fn of(seed: Seed) -> Self {
        Self {
            seeds: BTreeMap::from([(KeyPath::ALL, seed)]),
            erasure_count: BTreeMap::new(),
        }
    }

    /// Whether there are any: before, rows are written as they are.
    pub fn any(&self) -> bool {
        !self.seeds.is_empty()
    }

    /// A customer's number, from when they were last forgotten on.
    pub fn customer(&self, id: &CustomerId) -> CustomerNumber {
        let first = number([id.0.as_bytes(), &[]]);
        let times = self.erasure_count.get(&first);
        CustomerNumber(times.map_or(first, |times| number([id.0.as_bytes(), &times.to_be_bytes()])))
    }

    /// An address of a channel, in keys of rows.
    pub fn address(channel: &str, address: &str) -> u128 {
        number([channel.as_bytes(), address.as_bytes()])
    }

    /// The key of a leaf; `None`: it is forgotten.
    pub fn key(&self, leaf: KeyPath) -> Option<Seed> {
        let (mut place, mut seed) = self.above(leaf)?;
        while place != leaf {
            (place, seed) = below(place, seed, leaf)[0];
        }
        Some(seed)
    }

    /// Whether a conversation is forgotten.
    pub fn is_erased(&self, id: ConversationId) -> bool {
        self.any() && self.above(KeyPath::conversation(id)).is_none()
    }

    /// The seed that a place's own follows from. No other is between the two, for none stands for what another does.
    fn above(&self, place: KeyPath) -> Option<(KeyPath, Seed)> {
        let before = self.seeds.range(..=place).next_back();
        let nearest = before.into_iter().chain(self.seeds.range(place..).next());
        let mut nearest = nearest.map(|(place, seed)| (*place, *seed));
        nearest.find(|(known, _)| known.covers(place))
    }

    fn erase(&mut self, place: KeyPath) {
        let low = KeyPath(place.0 & (place.0 - 1));
        let high = KeyPath(place.0 | (place.0 - 1));
        let inside: Vec<_> = self.seeds.range(low..=high).map(|(place, _)| *place).collect();
        for known in inside.into_iter().filter(|known| place.covers(*known)) {
            self.seeds.remove(&known);
        }
        let Some((mut above, mut seed)) = self.above(place) else {
            return;
        };
        self.seeds.remove(&above);
        while above != place {
            let [next, (beside, kept)] = below(above, seed, place);
            self.seeds.insert(beside, kept);
            (above, seed) = next;
        }
    }

    pub(crate) fn erase_conversation(&mut self, id: ConversationId) {
        self.erase(KeyPath::conversation(id));
    }

    /// What was known of them; what is told of them from now on is kept.
    pub(crate) fn erase_customer(&mut self, id: &CustomerId) {
        self.erase(KeyPath::customer(self.customer(id)));
        *self.erasure_count.entry(number([id.0.as_bytes(), &[]])).or_default() += 1;
    }

    /// Those that are kept by a rule and began before a moment, but for `still`.
    pub(crate) fn purge_before(&mut self, rule: RuleNumber, before_ms: Millis, still: &[ConversationId]) {
        let places = still.iter().map(|id| KeyPath::conversation(*id));
        let still: Vec<_> = places.filter_map(|leaf| Some((leaf, self.key(leaf)?))).collect();
        KeyPath::before(rule, before_ms).for_each(|place| self.erase(place));
        for (leaf, key) in still {
            if self.above(leaf).is_none() {
                self.seeds.insert(leaf, key);
            }
        }
    }
}

/// One step down towards a place: the half that it is in, and the other.
fn below(above: KeyPath, seed: Seed, place: KeyPath) -> [(KeyPath, Seed); 2] {
    let ([left, right], [of_left, of_right]) = (above.halves(), halves(Sha256::new().chain_update(seed)));
    let (left, right) = ((left, of_left), (right, of_right));
    match left.0.covers(place) {
        true => [left, right],
        false => [right, left],
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const DAY_MS: Millis = 86_400_000;

    fn id(at_ms: Millis, rest: u64) -> ConversationId {
        ConversationId(u128::from(at_ms) << 80 | u128::from(rest) << 24)
    }

    fn key(keys: &Keys, id: ConversationId) -> Option<Seed> {
        keys.key(KeyPath::conversation(id))
    }

    #[test]
    fn one_is_forgotten_and_its_neighbours_are_not() {
        let before = Keys::of([7; 16]);
        let mut keys = before.clone();
        let all: Vec<_> = (0..64).map(|n| id(1_795_233_600_000 + n / 8, n << 40)).collect();
        for gone in all.iter().step_by(3) {
            keys.erase_conversation(*gone);
            keys.erase_conversation(*gone);
        }
        for (n, id) in all.iter().enumerate() {
            let kept = (n % 3 != 0).then(|| key(&before, *id)).flatten();
            assert_eq!(key(&keys, *id), kept, "{n}");
            assert_eq!(keys.is_erased(*id), n % 3 == 0);
        }
        assert!(keys.seeds.len() < 22 * 80, "{}", keys.seeds.len());
    }

    #[test]
    fn a_rule_forgets_what_is_older_and_only_what_it_keeps() {
        let (rule, other) = (RuleNumber::named("chats"), RuleNumber::named("mails"));
        let mut keys = Keys::of([1; 16]);
        let began = |day: u64, rule: RuleNumber| rule.tag_id(id(day * DAY_MS, day << 20));
        let still = began(3, rule);
        keys.purge_before(rule, 10 * DAY_MS, &[still]);
        for day in 0..20 {
            assert_eq!(keys.is_erased(began(day, rule)), day < 10 && day != 3, "{day}");
            assert!(!keys.is_erased(began(day, other)) && !keys.is_erased(began(day, RuleNumber::default())));
        }
        assert_eq!(RuleNumber::of(still), rule);
        for day in 11..400 {
            keys.purge_before(rule, day * DAY_MS, &[]);
        }
        assert!(keys.is_erased(still), "it was open no longer");
        assert!(
            keys.seeds.len() < 80,
            "a year costs as much as a day: {}",
            keys.seeds.len()
        );
    }

    #[test]
    fn whoever_was_forgotten_may_come_back() {
        let mut keys = Keys::of([2; 16]);
        let hana = CustomerId("hana".to_owned());
        let (first, other) = (keys.customer(&hana), keys.customer(&CustomerId("mia".to_owned())));
        keys.erase_customer(&hana);
        assert_eq!(keys.key(KeyPath::customer(first)), None);
        assert!(keys.key(KeyPath::customer(other)).is_some());
        let second = keys.customer(&hana);
        assert!(second != first && keys.key(KeyPath::customer(second)).is_some());
        keys.erase_customer(&hana);
        assert_eq!(keys.key(KeyPath::customer(second)), None);
    }

    proptest! {
        #[test]
        fn nothing_that_is_left_leads_to_what_is_forgotten(
            gone in prop::collection::vec((0_u64..50, any::<u64>()), 1..20),
            other in (0_u64..50, any::<u64>()),
        ) {
            let ids: Vec<_> = gone.iter().map(|(day, rest)| id(day * DAY_MS, *rest)).collect();
            let before = Keys::of([9; 16]);
            let mut keys = before.clone();
            ids.iter().for_each(|id| keys.erase_conversation(*id));
            for leaf in ids.iter().map(|id| KeyPath::conversation(*id)) {
                prop_assert!(keys.key(leaf).is_none());
                let (mut place, mut seed) = (KeyPath::ALL, [9; 16]);
                while place != leaf {
                    prop_assert!(keys.seeds.values().all(|kept| *kept != seed));
                    (place, seed) = below(place, seed, leaf)[0];
                }
            }
            let other = id(other.0 * DAY_MS, other.1);
            if !ids.iter().any(|id| KeyPath::conversation(*id) == KeyPath::conversation(other)) {
                prop_assert_eq!(key(&keys, other), key(&before, other));
            }
        }
    }
}
