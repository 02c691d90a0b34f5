//! The index of a tenant's [records](crate::platform::records).

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::Millis;
use crate::platform::grants::{DUE_COLLECTION, EXPIRY_COLLECTION};
use crate::platform::records::{RecordHead, RecordId, RecordValue};
use crate::util::chunked_map::ChunkedMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct RecordRows {
    pub heads: ChunkedMap<RecordId, RecordHead>,
    pub staged: ChunkedMap<u128, StagedValue>,
    pub totals: Arc<RecordTotals>,
    /// The number of `heads` that hold the expiry times of grants.
    expiries: usize,
}

/// A value that no record refers to yet.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct StagedValue {
    pub value: RecordValue,
    /// The number of bytes that have arrived.
    pub received: u64,
    pub at_ms: Millis,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct RecordTotals {
    /// The version of the last write.
    pub version: u64,
    /// The version of the last write to each collection.
    pub revisions: BTreeMap<String, u64>,
    /// The size of all stored and staged values.
    pub bytes: u64,
    /// The last record that was checked for an erased conversation.
    pub swept: RecordId,
}

/// The changes of one command. `None` removes a row.
#[derive(Default)]
pub(crate) struct RecordChanges {
    pub heads: BTreeMap<RecordId, Option<RecordHead>>,
    pub staged: BTreeMap<u128, Option<StagedValue>>,
    pub totals: RecordTotals,
}

impl RecordRows {
    pub(crate) fn new(
        heads: ChunkedMap<RecordId, RecordHead>,
        staged: ChunkedMap<u128, StagedValue>,
        totals: Arc<RecordTotals>,
    ) -> Self {
        let expiries = heads.iter().filter(|(id, _)| is_expiry(id)).count();
        Self {
            heads,
            staged,
            totals,
            expiries,
        }
    }

    /// Returns the number of records and staged values that count toward the tenant's limit. The expiry times of grants
    /// do not: they end by themselves, and mentions must not stop other features from writing.
    pub(crate) fn counted(&self) -> usize {
        self.heads.len() + self.staged.len() - self.expiries
    }

    pub(crate) fn commit(&mut self, changes: RecordChanges) {
        for (id, head) in changes.heads.iter().filter(|(id, _)| is_expiry(id)) {
            self.expiries = self.expiries + usize::from(head.is_some()) - usize::from(self.heads.contains(id));
        }
        apply(&mut self.heads, changes.heads);
        apply(&mut self.staged, changes.staged);
        self.totals = Arc::new(changes.totals);
    }
}

fn is_expiry(id: &RecordId) -> bool {
    matches!(id.collection.as_str(), EXPIRY_COLLECTION | DUE_COLLECTION)
}

fn apply<K: Ord + Clone, V>(rows: &mut ChunkedMap<K, V>, changes: BTreeMap<K, Option<V>>) {
    for (key, row) in changes {
        match row {
            Some(row) => _ = rows.put(key, Arc::new(row)),
            None => _ = rows.remove(&key),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expiry_times_of_grants_do_not_count_toward_the_limit() {
        let mut rows = RecordRows::default();
        let value = RecordValue {
            id: 0,
            bytes: 0,
            conversation: None,
        };
        let head = Some(RecordHead { version: 1, value });
        for (collection, head, expected) in [
            ("drafts", head, 1),
            (DUE_COLLECTION, head, 1),
            (DUE_COLLECTION, head, 1),
            (EXPIRY_COLLECTION, None, 1),
            (DUE_COLLECTION, None, 1),
            ("drafts", None, 0),
        ] {
            let mut changes = RecordChanges::default();
            let (collection, key) = (collection.to_owned(), "a".to_owned());
            changes.heads.insert(RecordId { collection, key }, head);
            rows.commit(changes);
            let restored = RecordRows::new(rows.heads.clone(), rows.staged.clone(), Arc::clone(&rows.totals));
            assert_eq!([rows.counted(), restored.counted()], [expected; 2]);
        }
    }
}
