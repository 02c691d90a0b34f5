//! Reads of stored conversations. They merge a conversation's block in the archive with its overlay, which is the rows
//! that are in the row store.
//!
//! The row store may hold any part of the rows that a block covers: they are removed gradually, and a replica that was
//! restored or received a snapshot keeps those that it had before. So nothing here assumes that rows are complete or
//! newer than the block. It checks, and reads the archive only if the rows do not suffice.
//!
//! The row store is read before the catalog, because rows are removed after their object enters the catalog.

use std::collections::{BTreeMap, BTreeSet};

use protocol::limits::PAGE_MAX;
use routing::event::{ClosedConversation, ConversationView, Entry, EntryKind};
use routing::ids::{ConversationId, Seq};
use routing::platform::contacts::Feedback;
use routing::platform::keys::Keys;
use runtime::error::EngineError;

use super::replica::{Block, Replica, internal};
use super::segments::keys_from;
use crate::store::block::ArchivedConversation;
use crate::store::tables::{
    CLOSED, ENTRIES, FEEDBACK, REPLACEMENTS, conversation_key, edit_key, entry_key, feedback_key, replacement_key,
};

/// The error while the state is ahead of the rows, which it is for a moment while a command is applied.
const NOT_WRITTEN_YET: EngineError = EngineError::Overloaded { retry_after_ms: 10 };

/// Returns the number at the end of a key in [`ENTRIES`] or [`FEEDBACK`].
fn number_of(key: &[u8]) -> u64 {
    key.last_chunk().copied().map_or(0, u64::from_be_bytes)
}

fn entry_in(block: &Block, seq: Seq) -> Option<Entry> {
    let entries = &block.content.entries;
    let position = entries.binary_search_by_key(&seq, |entry| entry.seq).ok()?;
    entries.get(position).cloned()
}

impl Replica<'_> {
    /// Returns a conversation from memory, the row store or the archive, or `None` if it is unknown or erased.
    ///
    /// # Errors
    /// Returns an error if the row store or the archive cannot be read.
    pub fn conversation(&self, id: ConversationId) -> Result<Option<ConversationView>, EngineError> {
        match self.with_tenant(|tenant| tenant.conversation(id))? {
            Some(view) => Ok(Some(view)),
            None => Ok(self.closed(id)?.map(|closed| closed.view)),
        }
    }

    /// Returns the stored form of a closed conversation, or `None` if it has never closed or is erased. It is outdated
    /// if the conversation is in memory, so read the state first.
    ///
    /// # Errors
    /// Returns an error if the row store or the archive cannot be read.
    pub fn closed(&self, id: ConversationId) -> Result<Option<ClosedConversation>, EngineError> {
        let key = conversation_key(self.tenant, id);
        // The index comes first, so that it is never newer than the row.
        let written_at = self.written_at(CLOSED, &key)?;
        let row: Option<ClosedConversation> = self.conversation_row(id, CLOSED, &key)?;
        let since = row.as_ref().map_or(0, |_| written_at.saturating_add(1));
        let block = self.block(id, since)?;
        Ok(block.map(|block| block.content.closed.clone()).or(row))
    }

    /// Returns everything that is stored about a conversation, or `None` if it has never closed or is erased.
    ///
    /// # Errors
    /// Returns an error if the row store or the archive cannot be read.
    pub fn complete(&self, id: ConversationId) -> Result<Option<ArchivedConversation>, EngineError> {
        let Some(closed) = self.closed(id)? else {
            return Ok(None);
        };
        let mut entries: Vec<Entry> = Vec::new();
        let mut last_seq = closed.view.last_seq;
        loop {
            let after = entries.last().map_or(0, |entry| entry.seq);
            let page = self.entries_until(id, after, PAGE_MAX, || Ok(Some(last_seq)))?;
            let is_last = page.len() < PAGE_MAX;
            entries.extend(page);
            last_seq = last_seq.max(entries.last().map_or(0, |entry| entry.seq));
            if is_last {
                break;
            }
        }
        Ok(Some(ArchivedConversation {
            closed,
            entries,
            feedback: self.feedback(id, true)?,
        }))
    }

    /// Returns the lowest `limit` IDs above `after` of the conversations that are stored as closed, in the row store or
    /// in the archive. Erased conversations are skipped, and a page with fewer IDs is the last one.
    ///
    /// # Errors
    /// Returns an error if the row store or the archive cannot be read.
    pub fn closed_ids(&self, after: Option<ConversationId>, limit: usize) -> Result<Vec<ConversationId>, EngineError> {
        let from = ConversationId(after.map_or(0, |after| after.0.saturating_add(1)));
        self.closed_ids_in((from, ConversationId(u128::MAX)), limit)
    }

    /// Like [`Self::closed_ids`], for the IDs in `from..until`.
    pub(crate) fn closed_ids_in(
        &self,
        range: (ConversationId, ConversationId),
        limit: usize,
    ) -> Result<Vec<ConversationId>, EngineError> {
        let local = self.local_ids(CLOSED, range, limit)?;
        Ok(self
            .add_archived_ids(local, range, limit, keys_from)?
            .into_iter()
            .collect())
    }

    /// Returns the lowest `limit` conversations in `from..until` that have a row in `table` and are not erased.
    pub(super) fn local_ids(
        &self,
        table: u8,
        (mut from, until): (ConversationId, ConversationId),
        limit: usize,
    ) -> Result<BTreeSet<ConversationId>, EngineError> {
        let until = conversation_key(self.tenant, until);
        let mut ids = BTreeSet::new();
        while ids.len() < limit {
            let wanted = limit - ids.len();
            let rows = self.scan(table, &conversation_key(self.tenant, from), &until, wanted)?;
            for (key, _) in &rows {
                let id = key.get(16..).and_then(<[u8]>::first_chunk).copied();
                let id = ConversationId(id.map_or(u128::MAX, u128::from_be_bytes));
                from = ConversationId(id.0.saturating_add(1));
                if !self.keys().is_erased(id) {
                    ids.insert(id);
                }
            }
            if rows.len() < wanted {
                break;
            }
        }
        Ok(ids)
    }

    /// Returns one transcript entry, or `None` if it does not exist or is erased.
    pub(super) fn entry(&self, id: ConversationId, seq: Seq) -> Result<Option<Entry>, EngineError> {
        let row = self.get(ENTRIES, &entry_key(self.tenant, id, seq))?;
        let has_edits = self.has_edits(id)?;
        let original = match row {
            Some(row) => self.decryptor.decrypt_for(id, &row).map_err(internal)?,
            // The feed reports redactions of archived entries, and must not wait for the archive to do so.
            None if self.replacement(id, seq, has_edits)?.is_some() => None,
            None => self.block(id, 0)?.and_then(|block| entry_in(&block, seq)),
        };
        self.current(id, seq, original, has_edits)
    }

    /// Returns up to `limit` entries of a transcript that follow the sequence number `after`.
    ///
    /// # Errors
    /// Returns an error if the row store or the archive cannot be read.
    pub fn entries(&self, id: ConversationId, after: Seq, limit: usize) -> Result<Vec<Entry>, EngineError> {
        // Most reads only confirm that no push was lost, and need no scan.
        let in_memory = self.with_tenant(|tenant| tenant.last_seq(id))?;
        if in_memory.is_some_and(|last| last <= after) || self.keys().is_erased(id) {
            return Ok(Vec::new());
        }
        // A scan that ends at the last entry needs no file if the rows are recent.
        let limit = in_memory.map_or(limit, |last| limit.min((last - after) as usize));
        self.entries_until(id, after, limit, || match in_memory {
            Some(last) => Ok(Some(last)),
            None => Ok(self.closed(id)?.map(|closed| closed.view.last_seq)),
        })
    }

    /// Reads a page of entries. `last_seq` tells whether rows that do not fill the page reach the transcript's end.
    fn entries_until(
        &self,
        id: ConversationId,
        after: Seq,
        limit: usize,
        last_seq: impl FnOnce() -> Result<Option<Seq>, EngineError>,
    ) -> Result<Vec<Entry>, EngineError> {
        let [from, until] = [after.saturating_add(1), Seq::MAX].map(|seq| entry_key(self.tenant, id, seq));
        let rows = self.scan(ENTRIES, &from, &until, limit)?;
        let end = after.saturating_add(rows.len() as u64);
        let is_gapless = rows.last().is_none_or(|(key, _)| number_of(key) == end);
        let suffices = is_gapless && (rows.len() == limit || last_seq()?.is_none_or(|last| last <= end));
        let mut originals: BTreeMap<Seq, Option<Entry>> = BTreeMap::new();
        for (key, row) in &rows {
            originals.insert(number_of(key), self.decryptor.decrypt_for(id, row).map_err(internal)?);
        }
        if !suffices && let Some(block) = self.block(id, 0)? {
            let later = block.content.entries.iter().skip_while(|entry| entry.seq <= after);
            originals.extend(later.take(limit).map(|entry| (entry.seq, Some(entry.clone()))));
        }
        let (page, has_edits) = (originals.into_iter().take(limit), self.has_edits(id)?);
        page.filter_map(|(seq, original)| self.current(id, seq, original, has_edits).transpose())
            .collect()
    }

    /// Returns whether a conversation has edited entries. Call it after reading the entries, which may announce an edit.
    fn has_edits(&self, id: ConversationId) -> Result<bool, EngineError> {
        if let Some(known) = self.with_tenant(|tenant| tenant.has_edits(id))? {
            return Ok(known);
        }
        let (from, until) = (edit_key(self.tenant, id, 1, None), entry_key(self.tenant, id, u64::MAX));
        Ok(!self.scan(REPLACEMENTS, &from, &until, 1)?.is_empty())
    }

    /// Applies redactions and edits to the entry at `seq`. `original` is `None` if its key was destroyed.
    fn current(
        &self,
        id: ConversationId,
        seq: Seq,
        original: Option<Entry>,
        has_edits: bool,
    ) -> Result<Option<Entry>, EngineError> {
        let mut entry = self.replacement(id, seq, has_edits)?.or(original);
        if let Some(EntryKind::Redacted { of, replacement, .. }) = entry.as_mut().map(|entry| &mut entry.kind)
            && let Some(body) = self
                .replacement(id, *of, has_edits)?
                .and_then(|entry| entry.kind.replacement_body())
        {
            *replacement = body;
        }
        Ok(entry)
    }

    /// Returns the replacement of an entry, or `None` if the entry is neither redacted nor edited.
    fn replacement(&self, id: ConversationId, seq: Seq, has_edits: bool) -> Result<Option<Entry>, EngineError> {
        let slot = self.keys().replacement(id, seq);
        if has_edits && let Some(row) = self.get(REPLACEMENTS, &edit_key(self.tenant, id, seq, slot))? {
            let edit: Option<Entry> = self.decryptor.open(&row).map_err(internal)?;
            // The key has no room for the high bits of `seq`, which a request can set.
            return Ok(edit.filter(|edit| edit.seq == seq));
        }
        let Some(slot) = slot else {
            return Ok(None);
        };
        if let Some(row) = self.get(REPLACEMENTS, &replacement_key(self.tenant, id, slot))? {
            return self.decryptor.open(&row).map_err(internal);
        }
        let block = self.block(id, 0)?;
        let block = block.filter(|block| block.slot >= Keys::block_slot_after(slot));
        let entry = block.and_then(|block| entry_in(&block, seq));
        entry.map(Some).ok_or(NOT_WRITTEN_YET)
    }

    /// Returns a conversation's feedback in ascending order of number. Reads only the rows unless `may_be_archived`.
    pub(super) fn feedback(
        &self,
        id: ConversationId,
        may_be_archived: bool,
    ) -> Result<Vec<(u64, Feedback)>, EngineError> {
        // Sealing reads through here too, so a new block leaves expired feedback out.
        if self.is_feedback_expired(id)? {
            return Ok(Vec::new());
        }
        let [from, until] = [0, u64::MAX].map(|number| feedback_key(self.tenant, (id, number)));
        let mut all = BTreeMap::new();
        for (key, row) in self.scan(FEEDBACK, &from, &until, usize::MAX)? {
            let feedback: Option<Feedback> = self.decryptor.decrypt_for(id, &row).map_err(internal)?;
            all.extend(feedback.map(|feedback| (number_of(&key), feedback)));
        }
        if may_be_archived && let Some(block) = self.block(id, 0)? {
            for (number, feedback) in &block.content.feedback {
                let key = feedback_key(self.tenant, (id, *number));
                if !all.contains_key(number) || self.written_at(FEEDBACK, &key)? <= block.index {
                    all.insert(*number, feedback.clone());
                }
            }
        }
        Ok(all.into_iter().collect())
    }

    /// Returns whether a conversation is in memory and none of its rows have moved to the archive.
    pub(crate) fn is_active_and_local(&self, id: ConversationId) -> Result<bool, EngineError> {
        let Some(last_seq) = self.with_tenant(|tenant| tenant.last_seq(id))? else {
            return Ok(false);
        };
        // Sealing removes the transcript first, from its start.
        Ok(last_seq == 0 || self.get(ENTRIES, &entry_key(self.tenant, id, 1))?.is_some())
    }
}
