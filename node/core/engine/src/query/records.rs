//! Queries for records. Features use them through [`crate::service::records::RecordStore`].

use routing::conversation::files::Blob;
use routing::ids::ConversationId;
use routing::platform::records::{KeyRange, RecordHead, RecordId};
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

/// Returns the version and value of each conversation's record in a collection, and omits conversations without one.
/// A value is `None` if it was replaced while the query ran.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct RecordsOf {
    pub(crate) collection: String,
    pub(crate) conversations: Vec<ConversationId>,
}

impl RecordsOf {
    pub(super) fn execute(
        self,
        replica: &Replica<'_>,
    ) -> Result<Vec<(ConversationId, u64, Option<Blob>)>, EngineError> {
        let heads = replica.with_tenant(|tenant| {
            let head = |id| {
                Some((
                    id,
                    tenant.record(&RecordId::of_conversation(self.collection.clone(), id))?,
                ))
            };
            Vec::from_iter(self.conversations.iter().copied().filter_map(head))
        })?;
        let values = RecordParts(heads.iter().map(|(_, head)| (head.value.id, 0)).collect()).execute(replica)?;
        let records = heads.into_iter().zip(values);
        Ok(records.map(|((id, head), value)| (id, head.version, value)).collect())
    }
}
