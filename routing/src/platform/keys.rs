//! Encryption keys for crypto-shredding: one conversation's or customer's data is erased by discarding its key, without
//! affecting any other key.
//!
//! All keys derive from one seed through a binary tree. Each seed generates the seeds of its two children, and the seed
//! of a leaf is a key (Goldreich, Goldwasser and Micali, 1986). To erase a leaf, the stored seed of its ancestor is
//! replaced by the seeds of the siblings along the path to the leaf. Those seeds derive every other key, but not the
//! erased one (as in the constrained pseudorandom functions of Boneh and Waters, 2013). A live key therefore needs no
//! storage, and each erasure adds a few kilobytes.
//!
//! A child's seed is its position, encrypted with AES-128 under the parent's seed. A key is up to 127 steps from the root,
//! and every read of an archived conversation derives one, so a step must be cheaper than a hash.
//!
//! Each conversation has a subtree of 2^15 leaves, called slots. Slot 0 encrypts everything that is erased only with
//! the whole conversation. The rest of the lower half holds one key per message, so that a single message can be
//! redacted. The third quarter holds the keys of the entries that replace redacted ones. The last quarter holds the keys
//! of the conversation's block in the archive, which gets a new key when it is rewritten after a redaction.

mod erased;
mod path_seeds;

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::sync::Arc;

use aes::Aes128Enc;
use aes::cipher::{BlockEncrypt, KeyInit};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub use self::erased::{ErasedKeys, Erasures, Expiry};
pub use self::path_seeds::PathSeeds;
use crate::ids::{ConversationId, CustomerId, Millis, Seq};
use crate::util::chunked_map::ChunkedMap;

/// The 128-bit secret of a node in the key tree. The seed of a leaf is an encryption key.
pub type Seed = [u8; 16];

/// The position of a node in the binary tree of encryption keys. It is encoded as the path from the root (one bit per
/// level), followed by a 1 bit and zero padding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct KeyPath(pub u128);

impl KeyPath {
    const ALL: Self = Self(1 << 127);
    /// The depth of a conversation's subtree in the tree of encryption keys. The path to it encodes the retention
    /// rule, the start time and further bits of the conversation's ID.
    const CONVERSATION_BITS: u32 = 112;
    /// The depth of a customer's leaf in the tree of encryption keys. With three million customers, the probability
    /// that a given one shares their key with another is below 1 in 10^10.
    const CUSTOMER_BITS: u32 = 56;

    /// Returns the node of the key tree at depth `bits`. The leading bits of `way` give its path from the root.
    fn of(way: u128, bits: u32) -> Self {
        let marker = 1 << (127 - bits);
        Self(way & !(marker | (marker - 1)) | marker)
    }

    fn bits(self) -> u32 {
        127 - self.0.trailing_zeros()
    }

    /// Returns this node's left and right children in the key tree.
    fn halves(self) -> [Self; 2] {
        let marker = 1 << (127 - self.bits());
        [Self(self.0 ^ marker | marker >> 1), Self(self.0 | marker >> 1)]
    }

    /// Returns the range that holds the positions of this node and of all nodes below it. Those of siblings are adjacent.
    fn span(self) -> RangeInclusive<u128> {
        self.0 & (self.0 - 1)..=self.0 | (self.0 - 1)
    }

    fn covers(self, other: Self) -> bool {
        self.bits() <= other.bits() && Self::of(other.0, self.bits()) == self
    }

    /// Returns the root of the subtree that holds all of a conversation's keys.
    fn subtree(id: ConversationId) -> Self {
        Self::of(with_rule(id) >> 1, Self::CONVERSATION_BITS)
    }

    fn slot(id: ConversationId, slot: Slot) -> Self {
        Self(Self::subtree(id).0 >> 16 << 16 | u128::from(slot) << 1 | 1)
    }

    /// Returns the position in the key tree of the key that encrypts a conversation's data, except for its messages.
    pub fn conversation(id: ConversationId) -> Self {
        Self::slot(id, 0)
    }

    /// Returns the position of the key that encrypts the message at transcript position `seq`. Beyond the first 16,383
    /// entries, this is the conversation's key.
    pub fn message(id: ConversationId, seq: Seq) -> Self {
        let slot = Slot::try_from(seq).ok().filter(|slot| *slot < REPLACEMENT_SLOTS.start);
        Self::slot(id, slot.unwrap_or(0))
    }

    /// Returns the position of the key that encrypts the replacement of a redacted entry.
    pub fn replacement(id: ConversationId, slot: Slot) -> Self {
        Self::slot(id, slot)
    }

    /// Returns the position of the key that encrypts an author's edit. It is the key of the content that was edited, so
    /// one redaction destroys both. `replacement` is the entry's [`Keys::replacement`].
    pub fn edit(id: ConversationId, seq: Seq, replacement: Option<Slot>) -> Self {
        replacement.map_or_else(|| Self::message(id, seq), |slot| Self::replacement(id, slot))
    }

    /// Returns the position of the key that encrypts a conversation's block in the archive.
    pub fn block(id: ConversationId, slot: Slot) -> Self {
        Self::slot(id, slot % BLOCK_SLOTS.end)
    }

    /// Returns the root of the conversation's subtree if this is one of its leaves, and otherwise this node itself.
    /// Keys with the same group are cheap to derive from the group's seed with [`Self::derive`].
    #[must_use]
    pub fn group(self) -> Self {
        Self::of(self.0, self.bits().min(Self::CONVERSATION_BITS))
    }

    /// Returns the node above a conversation's [`Self::group`] that it shares with the conversations that started within
    /// the same 256 milliseconds under the same retention rule. Returns `None` for a customer's key.
    pub fn period(self) -> Option<Self> {
        const PERIOD_BITS: u32 = 1 + RuleNumber::BITS + MILLIS_BITS - 8;
        (self.bits() >= Self::CONVERSATION_BITS).then(|| Self::of(self.0, PERIOD_BITS))
    }

    /// Derives the key at `leaf` from this node's `seed`. `leaf` must be in this node's subtree.
    pub fn derive(self, seed: Seed, leaf: Self) -> Seed {
        (self.bits()..leaf.bits()).fold(seed, |seed, depth| child_seed(&seed, Self::of(leaf.0, depth + 1)))
    }

    /// Returns the position in the key tree of the key that encrypts a customer's contact data.
    pub fn customer(number: CustomerNumber) -> Self {
        Self::of(number.0 >> 1 | 1 << 127, Self::CUSTOMER_BITS)
    }

    /// Returns the position of the key that encrypts the records that belong to no conversation. It is the leaf of a
    /// customer whose keyed hash starts with 55 zero bits, so in practice no erasure reaches it.
    pub fn records() -> Self {
        Self::customer(CustomerNumber(0))
    }

    /// Returns the subtrees of the key tree to erase for a retention cutoff. Together they hold the keys of all
    /// conversations under `rule` that started before `before_ms`.
    fn before(rule: RuleNumber, before_ms: Millis) -> impl Iterator<Item = Self> {
        let way = u128::from(rule.0) << 104 | u128::from(before_ms & MILLIS) << 56;
        let ones = (0..MILLIS_BITS).filter(move |bit| before_ms >> (MILLIS_BITS - 1 - bit) & 1 == 1);
        // Clearing a one bit of the timestamp, and keeping the bits before it, gives a subtree of earlier times.
        ones.map(move |bit| {
            let earlier = way & !(1 << (103 - bit));
            Self::of(earlier >> 1, 1 + RuleNumber::BITS + bit + 1)
        })
    }
}

/// The number of a leaf in a conversation's subtree of the key tree.
pub type Slot = u16;

/// The slots whose keys encrypt the replacements of redacted entries.
const REPLACEMENT_SLOTS: std::ops::Range<Slot> = 1 << 14..BLOCK_SLOTS.start - 1;
/// The slots whose keys encrypt a conversation's block in the archive: one for each possible number of redactions.
pub const BLOCK_SLOTS: std::ops::Range<Slot> = 3 << 13..1 << 15;

const MILLIS_BITS: u32 = 48;
const MILLIS: Millis = (1 << MILLIS_BITS) - 1;

/// A 24-bit identifier of a retention rule, stored in the low bits of conversation IDs. 0 is the default rule.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct RuleNumber(pub u32);

impl RuleNumber {
    const BITS: u32 = 24;

    /// Derives a retention rule's number from a hash of its name. The result is never 0.
    pub fn named(name: &str) -> Self {
        let [a, b, c, ..] = <[u8; 32]>::from(Sha256::digest(name));
        Self(u32::from_be_bytes([0, a, b, c]).max(1))
    }

    /// Returns `id` with its low 24 bits replaced by this number, which puts the conversation under this retention
    /// rule.
    pub fn tag_id(self, id: ConversationId) -> ConversationId {
        ConversationId(id.0 >> Self::BITS << Self::BITS | u128::from(self.0))
    }

    /// Returns the number of the retention rule that applies to a conversation.
    pub fn of(id: ConversationId) -> Self {
        Self((with_rule(id) >> 104) as u32)
    }
}

/// Rotates the bits of a conversation ID to put its retention rule number first, ahead of its timestamp.
fn with_rule(id: ConversationId) -> u128 {
    id.0.rotate_right(RuleNumber::BITS)
}

/// A keyed hash of a customer ID. It replaces the ID in storage keys, which would otherwise reveal it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CustomerNumber(pub u128);

/// Hashes a pair of byte strings to 128 bits with the secret `key`. Each string is prefixed with its length, so that
/// `("ab", "c")` and `("a", "bc")` hash differently.
fn number(key: &Seed, parts: [&[u8]; 2]) -> u128 {
    let mut hash = Sha256::new().chain_update(key);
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

/// A tenant's key tree, from which the encryption keys of its conversations and customers are derived.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Keys {
    /// The stored secret seeds, each of which derives the keys in one subtree of the key tree. The subtrees do not
    /// overlap. A key outside all of them has been erased.
    ///
    /// Each erasure adds dozens of seeds, and clones the tree if a reader holds it, so the clones share their chunks.
    pub(crate) seeds: ChunkedMap<KeyPath, Seed>,
    /// The number of times that each customer's data has been erased, indexed by a hash of the customer ID. The count
    /// is part of the key derivation, so a customer who returns after an erasure gets a new encryption key.
    pub(crate) erasure_count: BTreeMap<u128, u32>,
    /// The secret key of the hashes of customer IDs and addresses, and the source of [`Self::log_key`]. It reveals
    /// nothing about the seeds.
    pub(crate) hash_key: Seed,
    /// The redacted transcript entries, each with the slot of the key that encrypts its replacement.
    pub(crate) redacted: BTreeMap<(ConversationId, Seq), Slot>,
}

impl Keys {
    /// Creates a key tree from its root seed.
    pub(crate) fn of(seed: Seed) -> Self {
        Self {
            seeds: ChunkedMap::from_iter([(KeyPath::ALL, seed)]),
            erasure_count: BTreeMap::new(),
            hash_key: number(&seed, [b"hash key", &[]]).to_be_bytes(),
            redacted: BTreeMap::new(),
        }
    }

    /// Returns whether the tenant has any encryption keys. A tenant without keys stores its data unencrypted.
    pub fn any(&self) -> bool {
        self.seeds.len() > 0
    }

    /// Returns the key that encrypts the tenant's commands in the replicated log, or `None` if the tenant has no keys.
    /// It is outside the key tree, so no erasure changes it.
    pub fn log_key(&self) -> Option<Seed> {
        // The input is shorter than any of `number`, whose results are stored unencrypted.
        let [key, _] = halves(Sha256::new().chain_update(self.hash_key).chain_update(b"log key"));
        self.any().then_some(key)
    }

    /// Returns the hash under which a customer's data is stored. It changes each time the customer is erased.
    pub fn customer(&self, id: &CustomerId) -> CustomerNumber {
        let first = number(&self.hash_key, [id.0.as_bytes(), &[]]);
        let times = self.erasure_count.get(&first);
        CustomerNumber(times.map_or(first, |times| {
            number(&self.hash_key, [id.0.as_bytes(), &times.to_be_bytes()])
        }))
    }

    /// Returns a keyed hash of `value`. Different scopes give unrelated hashes.
    pub(crate) fn hash(&self, scope: &str, value: &str) -> u64 {
        number(&self.hash_key, [scope.as_bytes(), value.as_bytes()]) as u64
    }

    /// Returns whether the customer's data has ever been erased.
    pub fn was_erased(&self, id: &CustomerId) -> bool {
        self.customer(id).0 != number(&self.hash_key, [id.0.as_bytes(), &[]])
    }

    /// Returns the number of customer IDs that have ever been erased. The seeds that each has added stay forever.
    pub fn erased_customer_count(&self) -> usize {
        self.erasure_count.len()
    }

    /// Returns the hash that represents a channel address in storage keys.
    pub fn address(&self, channel: &str, address: &str) -> u128 {
        number(&self.hash_key, [channel.as_bytes(), address.as_bytes()])
    }

    /// Derives the encryption key at position `leaf` in the key tree. Returns `None` if the key was erased or the tree
    /// is not initialized.
    pub fn key(&self, leaf: KeyPath) -> Option<Seed> {
        let (place, seed) = self.above(leaf)?;
        Some(place.derive(seed, leaf))
    }

    /// Returns the slot of the key that encrypts a redacted entry's replacement, or `None` if it is not redacted.
    pub fn replacement(&self, id: ConversationId, seq: Seq) -> Option<Slot> {
        self.redacted.get(&(id, seq)).copied()
    }

    /// Returns whether any entry of a conversation is redacted.
    pub fn has_redactions(&self, id: ConversationId) -> bool {
        self.redacted.range((id, 0)..=(id, Seq::MAX)).next().is_some()
    }

    /// Returns the slot for a conversation's next redaction, or `None` if all have been used.
    pub(crate) fn next_replacement(&self, id: ConversationId) -> Option<Slot> {
        let used = self.redacted.range((id, 0)..=(id, Seq::MAX)).map(|(_, slot)| *slot);
        let next = used.max().map_or(REPLACEMENT_SLOTS.start, |last| last + 1);
        REPLACEMENT_SLOTS.contains(&next).then_some(next)
    }

    /// Returns the slot of the key for a block that reflects all of a conversation's redactions so far.
    pub fn block_slot(&self, id: ConversationId) -> Slot {
        let used = self.redacted.range((id, 0)..=(id, Seq::MAX)).map(|(_, slot)| *slot);
        used.max().map_or(BLOCK_SLOTS.start, Self::block_slot_after)
    }

    /// Returns the lowest slot of a block that reflects the redaction whose replacement has the slot `replacement`.
    pub fn block_slot_after(replacement: Slot) -> Slot {
        BLOCK_SLOTS.start + 1 + replacement.saturating_sub(REPLACEMENT_SLOTS.start)
    }

    /// Erases the keys of a conversation's blocks that precede the one in `slot`, and so hold redacted text. The current
    /// key is never erased.
    pub(crate) fn erase_blocks_before(&mut self, id: ConversationId, slot: Slot) {
        for earlier in BLOCK_SLOTS.start..slot.min(self.block_slot(id)) {
            self.erase(KeyPath::block(id, earlier));
        }
    }

    /// Erases the key of an entry's current content, and records that its replacement uses the key in `slot`.
    pub(crate) fn redact(&mut self, id: ConversationId, seq: Seq, slot: Slot) {
        let current = match self.redacted.insert((id, seq), slot) {
            Some(earlier) => KeyPath::replacement(id, earlier),
            None => KeyPath::message(id, seq),
        };
        if current != KeyPath::conversation(id) {
            self.erase(current);
        }
    }

    /// Returns whether a conversation's key has been erased, which makes its content unreadable.
    pub fn is_erased(&self, id: ConversationId) -> bool {
        self.any() && self.above(KeyPath::conversation(id)).is_none()
    }

    /// Returns whether the key of a customer's data has been erased. This is much cheaper than deriving the key.
    pub fn is_customer_erased(&self, number: CustomerNumber) -> bool {
        self.any() && self.above(KeyPath::customer(number)).is_none()
    }

    /// Returns the position and seed of the stored key tree node whose subtree contains `place`. Returns `None` if
    /// there is no such node, for example after an erasure.
    fn above(&self, place: KeyPath) -> Option<(KeyPath, Seed)> {
        self.seeds_around(place).take(2).find(|(known, _)| known.covers(place))
    }

    /// Returns the stored seeds in ascending order, starting with the last one before `place`.
    fn seeds_around(&self, place: KeyPath) -> impl Iterator<Item = (KeyPath, Seed)> {
        let seeds = self
            .seeds
            .last_before(&place)
            .into_iter()
            .chain(self.seeds.iter_from(place));
        seeds.map(|(known, seed)| (*known, **seed))
    }

    /// Returns the stored seeds in the subtree of `place`.
    fn inside(&self, place: KeyPath) -> Vec<(KeyPath, Seed)> {
        let (low, high) = place.span().into_inner();
        let near = self.seeds_around(KeyPath(low)).take_while(|(known, _)| known.0 <= high);
        near.filter(|(known, _)| place.covers(*known)).collect()
    }

    fn erase(&mut self, place: KeyPath) {
        for (known, _) in self.inside(place) {
            self.seeds.remove(&known);
        }
        let Some((mut above, mut seed)) = self.above(place) else {
            return;
        };
        self.seeds.remove(&above);
        while above != place {
            let [next, (beside, kept)] = below(above, seed, place);
            self.seeds.put(beside, Arc::new(kept));
            (above, seed) = next;
        }
    }

    pub(crate) fn erase_conversation(&mut self, id: ConversationId) {
        self.erase(KeyPath::subtree(id));
        self.redacted
            .extract_if((id, 0)..=(id, Seq::MAX), |_, _| true)
            .for_each(drop);
    }

    /// Erases a customer's current key. Data that is recorded later uses a new key.
    pub(crate) fn erase_customer(&mut self, id: &CustomerId) {
        self.erase(KeyPath::customer(self.customer(id)));
        let first = number(&self.hash_key, [id.0.as_bytes(), &[]]);
        *self.erasure_count.entry(first).or_default() += 1;
    }

    /// Erases the keys of conversations that started before `before_ms` under the given retention rule. The
    /// conversations listed in `still` keep their keys.
    pub(crate) fn purge_before(&mut self, rule: RuleNumber, before_ms: Millis, still: &[ConversationId]) {
        let mut kept = Vec::new();
        for subtree in still.iter().map(|id| KeyPath::subtree(*id)) {
            match self.key(subtree) {
                Some(seed) => kept.push((subtree, seed)),
                // A redaction has split the subtree.
                None => kept.extend(self.inside(subtree)),
            }
        }
        KeyPath::before(rule, before_ms).for_each(|place| self.erase(place));
        for (place, seed) in kept {
            if self.above(place).is_none() {
                self.seeds.put(place, Arc::new(seed));
            }
        }
        let mut redacted = std::mem::take(&mut self.redacted);
        redacted.retain(|(id, _), _| !self.is_erased(*id));
        self.redacted = redacted;
    }
}

fn child_seed(parent: &Seed, child: KeyPath) -> Seed {
    let mut block = child.0.to_be_bytes().into();
    Aes128Enc::new(parent.into()).encrypt_block(&mut block);
    block.into()
}

/// Returns the [`child_seed`] of both children of `node`, with one key schedule.
fn child_seeds(seed: &Seed, node: KeyPath) -> [Seed; 2] {
    let mut blocks = node.halves().map(|child| aes::Block::from(child.0.to_be_bytes()));
    Aes128Enc::new(seed.into()).encrypt_blocks(&mut blocks);
    blocks.map(Into::into)
}

/// Descends the key tree by one level toward the node `place`. Returns the child whose subtree contains that node,
/// followed by the other child, each with its seed.
fn below(above: KeyPath, seed: Seed, place: KeyPath) -> [(KeyPath, Seed); 2] {
    let [left, right] = above.halves().map(|child| (child, child_seed(&seed, child)));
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
    fn erasure_leaves_neighboring_keys_intact() {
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
    fn purge_erases_only_older_conversations_of_its_rule() {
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
        assert!(keys.is_erased(still), "a later purge no longer exempts it");
        assert!(
            keys.seeds.len() < 80,
            "daily purges must not accumulate seeds: {}",
            keys.seeds.len()
        );
    }

    #[test]
    fn redaction_erases_one_key_and_survives_a_purge_that_exempts_the_conversation() {
        let (before, chat) = (Keys::of([3; 16]), id(DAY_MS, 1 << 40));
        let mut keys = before.clone();
        let first = keys.next_replacement(chat).unwrap();
        keys.redact(chat, 2, first);
        let second = keys.next_replacement(chat).unwrap();
        keys.redact(chat, 2, second);
        // This entry shares the conversation's key, which must survive.
        keys.redact(chat, 20_000, second + 1);
        keys.purge_before(RuleNumber::default(), 2 * DAY_MS, &[chat]);
        assert_eq!(keys.replacement(chat, 2), Some(second));
        assert_eq!(keys.key(KeyPath::message(chat, 2)), None);
        assert_eq!(keys.key(KeyPath::replacement(chat, first)), None);
        let others = [KeyPath::conversation(chat), KeyPath::message(chat, 3)];
        for leaf in others.into_iter().chain([KeyPath::replacement(chat, second)]) {
            assert_eq!(keys.key(leaf), before.key(leaf));
        }
        keys.purge_before(RuleNumber::default(), 3 * DAY_MS, &[]);
        assert!(keys.is_erased(chat) && keys.redacted.is_empty());
        assert_eq!(keys.key(KeyPath::message(chat, 3)), None);
    }

    #[test]
    fn block_key_outlives_a_redaction_until_the_block_is_rewritten() {
        let (mut keys, chat) = (Keys::of([3; 16]), id(DAY_MS, 1 << 40));
        let has_key = |keys: &Keys, slot| keys.key(KeyPath::block(chat, slot)).is_some();
        let first = keys.block_slot(chat);
        keys.redact(chat, 2, keys.next_replacement(chat).unwrap());
        let second = keys.block_slot(chat);
        assert!(second > first && has_key(&keys, first));
        keys.erase_blocks_before(chat, Slot::MAX);
        assert!(!has_key(&keys, first) && has_key(&keys, second) && !keys.is_erased(chat));
        keys.erase_conversation(chat);
        assert!(!has_key(&keys, second));
        assert!(BLOCK_SLOTS.contains(&Keys::block_slot_after(REPLACEMENT_SLOTS.end - 1)));
    }

    /// The example from appendix C.1 of FIPS 197.
    #[test]
    fn child_seed_is_the_encrypted_position() {
        let parent = 0x0001_0203_0405_0607_0809_0a0b_0c0d_0e0f_u128.to_be_bytes();
        let seed = child_seed(&parent, KeyPath(0x0011_2233_4455_6677_8899_aabb_ccdd_eeff));
        assert_eq!(u128::from_be_bytes(seed), 0x69c4_e0d8_6a7b_0430_d8cd_b780_70b4_c55a);
    }

    #[test]
    fn hashes_depend_on_the_tenant_key() {
        let (ours, theirs) = (Keys::of([1; 16]), Keys::of([2; 16]));
        assert_ne!(ours.address("sms", "+15550100"), theirs.address("sms", "+15550100"));
        let hana = CustomerId("hana".to_owned());
        assert_ne!(ours.customer(&hana), theirs.customer(&hana));
    }

    #[test]
    fn erased_customer_gets_new_key() {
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

    /// The memory use in the operators' guide follows from this.
    #[test]
    fn each_of_n_erased_customers_adds_55_minus_log_n_seeds() {
        let mut keys = Keys::of([2; 16]);
        for index in 0..1_024 {
            keys.erase_customer(&CustomerId(format!("customer-{index}")));
        }
        assert_eq!(keys.erased_customer_count(), 1_024);
        assert!(
            (44 * 1_024..46 * 1_024).contains(&keys.seeds.len()),
            "{}",
            keys.seeds.len()
        );
    }

    proptest! {
        #[test]
        fn erased_keys_cannot_be_derived_from_remaining_seeds(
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
                    prop_assert!(keys.seeds.iter().all(|(_, kept)| **kept != seed));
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
