//! The results of commands with an [opaque key](IdempotencyKey::opaque_number). Unlike the keys of an idempotency
//! window, these have no order, so each one is kept until it expires.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::digest;
use crate::command::IdempotencyKey;
use crate::event::Receipt;
use crate::ids::Millis;
use crate::limits::{IDEMPOTENCY_TTL_MS, OPAQUE_KEYS_MAX};
use crate::rejection::Rejection;
use crate::util::chunked_map::ChunkedMap;

/// The number of expired results that each new one removes. It exceeds 1, so the table shrinks without a timer.
const SWEEP_ROWS: usize = 8;

/// The hash of a key and a hash of its principal. An erased customer therefore leaves no ID here.
pub(crate) type ResultId = (u64, u64);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RequestResult {
    /// The key's number, which holds the fingerprint of the request.
    number: u64,
    receipt: Receipt,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct RequestResults {
    rows: ChunkedMap<ResultId, RequestResult>,
    by_age: ChunkedMap<(Millis, ResultId), RequestResult>,
}

fn id_of(key: &IdempotencyKey) -> ResultId {
    (key.instance, digest::chain(key.instance, &key.principal))
}

fn is_expired(stored_at_ms: Millis, at_ms: Millis) -> bool {
    stored_at_ms.saturating_add(IDEMPOTENCY_TTL_MS) <= at_ms
}

impl RequestResults {
    pub(crate) fn of(rows: ChunkedMap<ResultId, RequestResult>) -> Self {
        let mut by_age = ChunkedMap::default();
        for (id, row) in rows.iter() {
            by_age.put((row.receipt.at_ms, *id), Arc::clone(row));
        }
        Self { rows, by_age }
    }

    pub(crate) fn rows(&self) -> &ChunkedMap<ResultId, RequestResult> {
        &self.rows
    }

    pub(crate) fn get(&self, key: &IdempotencyKey, at_ms: Millis) -> Result<Option<Receipt>, Rejection> {
        let row = self.rows.get(&id_of(key));
        match row.filter(|row| !is_expired(row.receipt.at_ms, at_ms)) {
            Some(row) if row.number != key.number => Err(Rejection::KeyReused { number: key.number }),
            Some(row) => Ok(Some(Receipt {
                repeated: true,
                ..row.receipt.clone()
            })),
            None => Ok(None),
        }
    }

    pub(crate) fn insert(&mut self, key: &IdempotencyKey, receipt: &Receipt) {
        self.make_room(receipt.at_ms, OPAQUE_KEYS_MAX);
        let id = id_of(key);
        let row = Arc::new(RequestResult {
            number: key.number,
            receipt: receipt.clone(),
        });
        if let Some(expired) = self.rows.put(id, Arc::clone(&row)) {
            self.by_age.remove(&(expired.receipt.at_ms, id));
        }
        self.by_age.put((receipt.at_ms, id), row);
    }

    fn make_room(&mut self, at_ms: Millis, capacity: usize) {
        for _ in 0..SWEEP_ROWS {
            let Some((stored_at_ms, id)) = self.by_age.iter().next().map(|(oldest, _)| *oldest) else {
                return;
            };
            if self.rows.len() < capacity && !is_expired(stored_at_ms, at_ms) {
                return;
            }
            self.by_age.remove(&(stored_at_ms, id));
            self.rows.remove(&id);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Principal;

    fn key(instance: u64, fingerprint: u32) -> IdempotencyKey {
        IdempotencyKey {
            principal: Principal::Admin("crm".to_owned()),
            instance,
            number: IdempotencyKey::opaque_number(fingerprint),
        }
    }

    fn receipt(at_ms: Millis) -> Receipt {
        Receipt {
            at_ms,
            ..Receipt::default()
        }
    }

    /// Returns a table, as after a snapshot, in which the keys 100 down to 1 were used at the times 0 to 99.
    fn filled() -> RequestResults {
        let mut results = RequestResults::default();
        for at_ms in 0..100 {
            results.insert(&key(100 - at_ms, 0), &receipt(at_ms));
        }
        RequestResults::of(results.rows)
    }

    #[test]
    fn a_key_is_bound_to_its_request_until_it_expires() {
        let results = filled();
        assert!(results.get(&key(100, 0), IDEMPOTENCY_TTL_MS - 1).unwrap().is_some());
        assert!(results.get(&key(100, 1), IDEMPOTENCY_TTL_MS - 1).is_err());
        assert_eq!(results.get(&key(100, 1), IDEMPOTENCY_TTL_MS), Ok(None));
    }

    #[test]
    fn the_sweep_keeps_a_key_that_was_used_again_after_it_expired() {
        let (mut results, later) = (filled(), 2 * IDEMPOTENCY_TTL_MS);
        for instance in 1..=20 {
            results.insert(&key(instance, 1), &receipt(later));
        }
        assert_eq!((results.rows.len(), results.by_age.len()), (20, 20));
        assert!(results.get(&key(1, 1), later).unwrap().is_some());
    }

    #[test]
    fn a_full_table_drops_its_oldest_result() {
        let mut results = filled();
        results.make_room(100, 100);
        assert_eq!(results.get(&key(100, 0), 100), Ok(None));
        assert_eq!(results.rows.len(), 99);
    }
}
