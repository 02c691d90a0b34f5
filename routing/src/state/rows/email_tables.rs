//! Bounded tables that outlive conversations: recent inbound emails, and counters of automatic replies.
//!
//! Their keys are keyed hashes, so they hold no addresses or message IDs.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use thin_vec::ThinVec;

use crate::ids::{ConversationId, Millis, Seq};
use crate::util::chunked_map::ChunkedMap;

/// The number of rows that each insertion checks for expiry.
const SWEEP_LEN: usize = 8;

/// The place where an inbound email was stored.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KnownEmail {
    pub conversation: ConversationId,
    pub seq: Seq,
    pub side: Option<Seq>,
    /// Hashes of the addresses of the email's sender and recipients.
    pub participants: ThinVec<u32>,
    pub expires_ms: Millis,
}

/// The number of automatic replies in a fixed window.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ReplyCount {
    pub sent: u16,
    pub expires_ms: Millis,
}

/// Inserts a row, and drops the expired ones among its neighbors. If the table has `capacity` rows, also drops the
/// neighbor that expires first. Keys are spread evenly, so the neighbors are a random sample.
pub(crate) fn insert_bounded<V>(
    table: &mut ChunkedMap<u64, V>,
    key: u64,
    row: V,
    capacity: usize,
    at_ms: Millis,
    expiry: impl Fn(&V) -> Millis,
) {
    table.remove(&key);
    let neighbors = table.iter_from(key).chain(table.iter()).take(SWEEP_LEN);
    let mut neighbors: Vec<(Millis, u64)> = neighbors.map(|(key, row)| (expiry(row), *key)).collect();
    neighbors.sort_unstable();
    for (expires_ms, neighbor) in neighbors {
        if expires_ms < at_ms || table.len() >= capacity {
            table.remove(&neighbor);
        }
    }
    table.put(key, Arc::new(row));
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::util::random::SplitMix64;

    #[test]
    fn a_table_is_bounded_by_expiry_and_by_capacity() {
        for (capacity, expected) in [(usize::MAX, 500..750), (100, 100..101)] {
            let (mut table, mut keys) = (ChunkedMap::default(), SplitMix64::new(1));
            for at_ms in 0..5_000_u64 {
                insert_bounded(&mut table, keys.below(1 << 40), at_ms + 500, capacity, at_ms, |row| {
                    *row
                });
            }
            assert!(expected.contains(&table.len()), "{}", table.len());
        }
    }
}
