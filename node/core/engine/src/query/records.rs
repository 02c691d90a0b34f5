//! Queries for records. Features use them through [`crate::service::records::RecordStore`].

use routing::conversation::files::Blob;
use routing::platform::records::{KeyRange, RecordHead};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::{Replica, internal};
use crate::store::tables::{RECORD_PARTS, record_part_key};

/// Returns the revision of a collection, and the keys and versions of its first records in a range.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecordHeads {
    pub(crate) collection: String,
    pub(crate) range: KeyRange,
    pub(crate) limit: usize,
}

impl RecordHeads {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<(u64, Vec<(String, RecordHead)>), EngineError> {
        replica.with_tenant(|tenant| {
            let heads = tenant.records(&self.collection, &self.range, self.limit);
            (tenant.record_revision(&self.collection), heads)
        })
    }
}

/// Returns parts of values, each given by the value's ID and an offset. A part is `None` if its record has been
/// replaced, deleted or erased.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecordParts(pub(crate) Vec<(u128, u64)>);

impl RecordParts {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<Option<Blob>>, EngineError> {
        let read = |(value, offset)| match replica.get(RECORD_PARTS, &record_part_key(replica.tenant, value, offset))? {
            Some(row) => replica.decryptor.open(&row).map_err(internal),
            None => Ok(None),
        };
        self.0.into_iter().map(read).collect()
    }
}
