//! Decodes stored transcript entries. All readers go through this module, so none of them misses a redaction.

use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use routing::event::{Entry, EntryKind};
use routing::ids::{ConversationId, Seq, TenantId};
use runtime::error::EngineError;

use crate::store::tables::{Decryptor, REPLACEMENTS, replacement_key};

/// A reader of one tenant's transcripts.
pub(super) struct Transcripts<'a> {
    pub rows: &'a dyn RowStore,
    pub decryptor: &'a Decryptor,
    pub shard: ShardId,
    pub tenant: TenantId,
}

fn unreadable(error: std::io::Error) -> EngineError {
    EngineError::Internal(error.to_string())
}

impl Transcripts<'_> {
    /// Decodes a row of the entries table, or returns its replacement if it was redacted. Returns `None` if the
    /// conversation was erased.
    pub(super) fn decode(&self, id: ConversationId, key: &[u8], row: &[u8]) -> Result<Option<Entry>, EngineError> {
        let seq = key.last_chunk().copied().map_or(0, Seq::from_be_bytes);
        if let Some(replacement) = self.replacement(id, seq)? {
            return Ok(Some(replacement));
        }
        let mut entry: Option<Entry> = self.decryptor.decrypt_for(id, row).map_err(unreadable)?;
        if let Some(EntryKind::Redacted { of, replacement, .. }) = entry.as_mut().map(|entry| &mut entry.kind)
            && let Some(
                EntryKind::Message { body, .. } | EntryKind::Note { body, .. } | EntryKind::Whisper { body, .. },
            ) = self.replacement(id, *of)?.map(|entry| entry.kind)
        {
            *replacement = body;
        }
        Ok(entry)
    }

    /// Returns the replacement of an entry, or `None` if the entry is not redacted.
    fn replacement(&self, id: ConversationId, seq: Seq) -> Result<Option<Entry>, EngineError> {
        let Some(slot) = self.decryptor.keys().replacement(id, seq) else {
            return Ok(None);
        };
        let key = replacement_key(self.tenant, id, slot);
        let row = self.rows.get(self.shard, REPLACEMENTS, &key).map_err(unreadable)?;
        // The state is ahead of the rows for a moment while the redaction is applied.
        let row = row.ok_or(EngineError::Overloaded { retry_after_ms: 10 })?;
        self.decryptor.open(&row).map_err(unreadable)
    }
}
