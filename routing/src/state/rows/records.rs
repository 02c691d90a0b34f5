//! The index of a tenant's [records](crate::platform::records).

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::Millis;
use crate::platform::records::{RecordHead, RecordId, RecordValue};
use crate::util::chunked_map::ChunkedMap;

#[derive(Clone, Debug, Default)]
pub(crate) struct RecordRows {
    pub heads: ChunkedMap<RecordId, RecordHead>,
    pub staged: ChunkedMap<u128, StagedValue>,
    pub totals: Arc<RecordTotals>,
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
    pub(crate) fn commit(&mut self, changes: RecordChanges) {
        apply(&mut self.heads, changes.heads);
        apply(&mut self.staged, changes.staged);
        self.totals = Arc::new(changes.totals);
    }
}

fn apply<K: Ord + Clone, V>(rows: &mut ChunkedMap<K, V>, changes: BTreeMap<K, Option<V>>) {
    for (key, row) in changes {
        match row {
            Some(row) => _ = rows.put(key, Arc::new(row)),
            None => _ = rows.remove(&key),
        }
    }
}
