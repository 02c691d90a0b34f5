//! What the state remembers of recently evicted conversations.
//!
//! Some commands find a closed conversation by its customer or by a provider's message ID. A tombstone holds enough
//! hashes to tell that such a command may concern the conversation, which must then be restored first. A hash collision
//! only causes a needless restore.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thin_vec::ThinVec;

use crate::ids::{ConversationId, Millis};
use crate::util::chunked_map::ChunkedMap;

/// The number of tombstones that each insertion checks for expiry. In a steady state, about one in this many is expired.
const SWEEP_LEN: usize = 8;

/// The trace of an evicted conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tombstone {
    /// A keyed hash of the customer's ID.
    pub customer: u64,
    /// The last moment at which the customer's message reopens the conversation, or 0 if it never does.
    pub reopen_until_ms: Millis,
    /// The last moment at which the conversation is listed for its customer, receives replies to its thread and is
    /// spared by retention.
    pub recent_until_ms: Millis,
    /// The last moment at which any lookup needs the tombstone.
    pub expires_ms: Millis,
    /// A hash of the channel and the subject.
    pub subject: u32,
    /// A hash of the channel and the conversation that this one replies to.
    pub in_reply_to: u32,
    /// Hashes of the provider's message IDs, and of the client instances whose idempotency windows left with it.
    pub fingerprints: ThinVec<u32>,
    /// The highest command number in those windows.
    pub newest_number: u64,
    /// Whether the customer went on without the conversation while it could not be read.
    pub is_skipped: bool,
}

/// A customer's hash and the two halves of a conversation ID. A `u128` would pad each entry by half.
type CustomerKey = (u64, u64, u64);

fn customer_key(customer: u64, id: ConversationId) -> CustomerKey {
    (customer, (id.0 >> 64) as u64, id.0 as u64)
}

fn conversation_of(&(_, high, low): &CustomerKey) -> ConversationId {
    ConversationId(u128::from(high) << 64 | u128::from(low))
}

/// A tenant's tombstones. Expired ones may linger, so readers check the time.
#[derive(Clone, Debug, Default)]
pub(crate) struct Tombstones {
    by_id: ChunkedMap<ConversationId, Tombstone>,
    /// The same rows by customer. Snapshots omit this index.
    by_customer: ChunkedMap<CustomerKey, Tombstone>,
    /// The number of rows with [`Tombstone::is_skipped`].
    skipped: usize,
}

impl Tombstones {
    pub(crate) fn of(by_id: ChunkedMap<ConversationId, Tombstone>) -> Self {
        let mut by_customer = ChunkedMap::default();
        for (id, row) in by_id.iter() {
            by_customer.put(customer_key(row.customer, *id), row.clone());
        }
        let skipped = by_id.iter().filter(|(_, row)| row.is_skipped).count();
        Self {
            by_id,
            by_customer,
            skipped,
        }
    }

    /// Returns whether the restore of any conversation was skipped. That is rare, and asking is much cheaper than
    /// hashing a customer's ID.
    pub(crate) fn any_skipped(&self) -> bool {
        self.skipped > 0
    }

    pub(crate) fn rows(&self) -> &ChunkedMap<ConversationId, Tombstone> {
        &self.by_id
    }

    /// Returns the tombstones of the customer with this hash, oldest conversation first.
    pub(crate) fn of_customer(&self, customer: u64) -> impl Iterator<Item = (ConversationId, &Tombstone)> {
        let rows = self.by_customer.iter_from((customer, 0, 0));
        rows.take_while(move |(key, _)| key.0 == customer)
            .map(|(key, row)| (conversation_of(key), &**row))
    }

    /// Adds a tombstone, and drops the expired ones among its neighbors. Customers' hashes are spread evenly, so this
    /// bounds the number of expired tombstones without a timer or a walk over all of them.
    pub(crate) fn insert(&mut self, id: ConversationId, tombstone: Tombstone, at_ms: Millis) {
        self.remove(id);
        let neighbors = self.by_customer.iter_from((tombstone.customer, 0, 0));
        let expired: Vec<ConversationId> = (neighbors.chain(self.by_customer.iter()).take(SWEEP_LEN))
            .filter(|(_, row)| row.expires_ms < at_ms)
            .map(|(key, _)| conversation_of(key))
            .collect();
        for id in expired {
            self.remove(id);
        }
        self.skipped += usize::from(tombstone.is_skipped);
        let row = Arc::new(tombstone);
        self.by_customer.put(customer_key(row.customer, id), row.clone());
        self.by_id.put(id, row);
    }

    pub(crate) fn remove(&mut self, id: ConversationId) {
        if let Some(row) = self.by_id.remove(&id) {
            self.by_customer.remove(&customer_key(row.customer, id));
            self.skipped -= usize::from(row.is_skipped);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::random::SplitMix64;

    #[test]
    fn expired_tombstones_do_not_accumulate() {
        let (mut tombstones, mut numbers) = (Tombstones::default(), SplitMix64::new(1));
        for at_ms in 0..20_000_u64 {
            let expires_ms = at_ms + 1_000;
            let tombstone = Tombstone {
                customer: numbers.below(1 << 40),
                reopen_until_ms: expires_ms,
                recent_until_ms: expires_ms,
                expires_ms,
                subject: 0,
                in_reply_to: 0,
                fingerprints: ThinVec::new(),
                newest_number: 0,
                is_skipped: at_ms.is_multiple_of(7),
            };
            tombstones.insert(ConversationId(at_ms.into()), tombstone, at_ms);
        }
        assert!((1_000..1_500).contains(&tombstones.rows().len()));
        assert_eq!(tombstones.by_customer.len(), tombstones.rows().len());
        assert_eq!(tombstones.skipped, Tombstones::of(tombstones.rows().clone()).skipped);
        assert!(tombstones.any_skipped() && !Tombstones::default().any_skipped());
        assert!((19_000..20_000).all(|id| tombstones.rows().contains(&ConversationId(id))));
    }
}
