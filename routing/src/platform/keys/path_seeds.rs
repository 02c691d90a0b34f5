//! A cache that makes the keys of consecutive messages cheap to derive.

use super::{KeyPath, Keys, Seed, child_seeds};

/// The depth of the leaves in a conversation's subtree.
const SLOT_BITS: u32 = 127;
/// The number of levels, counted from the leaves, at which a [`PathSeeds`] keeps seeds.
const LEVELS: usize = 5;

/// The seeds along the path to the key that was derived last.
///
/// A step down the tree costs mostly its AES key schedule, which serves both children. Both are therefore kept, so
/// consecutive messages take little more than one key schedule each instead of 15.
///
/// The seeds lead to keys that may be erased later. Discard this value when the [`Keys`] change.
#[derive(Clone, Copy, Default)]
pub struct PathSeeds {
    /// The last [`KeyPath::group`], if it has a seed.
    group: Option<(KeyPath, Seed)>,
    /// The leaf that `children` leads to.
    last: Option<KeyPath>,
    /// The seeds of both children of that leaf's nearest ancestors, starting with its parent.
    children: [[Seed; 2]; LEVELS],
}

impl PathSeeds {
    /// Creates a cache that starts with a [`KeyPath::group`] and its seed, if they are given.
    pub fn new(group: Option<(KeyPath, Seed)>) -> Self {
        Self {
            group,
            ..Self::default()
        }
    }

    /// Returns the same as [`Keys::key`]. `keys` must be the same in every call.
    pub fn key(&mut self, keys: &Keys, leaf: KeyPath) -> Option<Seed> {
        if leaf.bits() < SLOT_BITS {
            return self.derive_from_group(keys, leaf);
        }
        // A leaf's position ends with the marker. The bit before it is the last step of the path.
        let ancestor = |level: usize| KeyPath::of(leaf.0, SLOT_BITS - 1 - level as u32);
        let side = |level: usize| usize::from((leaf.0 >> (level + 1)) & 1 == 1);
        let is_shared = |level: &usize| self.last.is_some_and(|last| (last.0 ^ leaf.0) >> (level + 2) == 0);
        let shared = (0..LEVELS).find(is_shared);
        let mut seed = match shared {
            Some(level) => self.children[level][side(level)],
            None => match self.derive_from_group(keys, ancestor(LEVELS - 1)) {
                Some(seed) => seed,
                None => return keys.key(leaf),
            },
        };
        for level in (0..shared.unwrap_or(LEVELS)).rev() {
            self.children[level] = child_seeds(&seed, ancestor(level));
            seed = self.children[level][side(level)];
        }
        self.last = Some(leaf);
        Some(seed)
    }

    /// Returns a node's seed. It has none if an erasure has split its subtree, although nodes below it may have one.
    fn derive_from_group(&mut self, keys: &Keys, node: KeyPath) -> Option<Seed> {
        let group = node.group();
        if self.group.is_none_or(|(known, _)| known != group) {
            self.group = keys.key(group).map(|seed| (group, seed));
        }
        match self.group {
            Some((_, seed)) => Some(group.derive(seed, node)),
            None => keys.key(node),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::ConversationId;
    use crate::platform::keys::CustomerNumber;

    #[test]
    fn cached_seeds_lead_to_the_same_keys_as_the_tree() {
        let [whole, redacted, erased] = [1_u128, 2, 3].map(|number| ConversationId(number << 80));
        let mut keys = Keys::of([7; 16]);
        keys.redact(redacted, 37, 1 << 14);
        keys.erase_conversation(erased);
        let mut path = PathSeeds::default();
        let mut check = |leaf: KeyPath| assert_eq!(path.key(&keys, leaf), keys.key(leaf), "{leaf:?}");
        for id in [whole, redacted, erased] {
            for seq in (0..100).chain((0..100).map(|step| step * 27 % 100)) {
                check(KeyPath::message(id, seq));
            }
        }
        for seq in 28..40 {
            check(KeyPath::message(redacted, seq));
            check(KeyPath::customer(CustomerNumber(9)));
            check(KeyPath::message(redacted, seq + 1));
            check(KeyPath::message(whole, seq + 1));
            check(KeyPath::conversation(whole));
        }
        assert_eq!(path.key(&keys, KeyPath::message(redacted, 37)), None);
    }
}
