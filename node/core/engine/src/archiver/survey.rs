//! Finds out, from the row store alone, which conversations are sealed and which are not.

use routing::ids::ConversationId;
use routing::platform::archive::{ArchiveObject, Catalog};
use runtime::error::EngineError;

use crate::query::Replica;
use crate::store::tables::conversation_key;

/// The number of rows to read at a time.
pub(super) const PAGE_ROWS: usize = 4096;

pub(crate) fn internal(error: impl ToString) -> EngineError {
    EngineError::Internal(error.to_string())
}

/// Returns the 128-bit number that starts at byte `at` of a key.
pub(crate) fn number_at(key: &[u8], at: usize) -> Option<u128> {
    key.get(at..)?.first_chunk().copied().map(u128::from_be_bytes)
}

/// Returns an upper bound of all keys that start with `prefix`.
pub(crate) fn end_of(prefix: &[u8]) -> Vec<u8> {
    [prefix, &[u8::MAX; 64]].concat()
}

/// Calls `visit` with pages of the conversations that have rows in `table`, until it returns `false`. Each
/// conversation comes with the highest log index of its rows on that page, so it can recur on the next page.
pub(super) fn each_page(
    replica: &Replica<'_>,
    table: u8,
    mut visit: impl FnMut(Vec<(ConversationId, u64)>) -> Result<bool, EngineError>,
) -> Result<(), EngineError> {
    let (rows, tenant) = (replica.rows, replica.rows.tenant);
    let mut from = conversation_key(tenant, ConversationId(0));
    let until = end_of(&tenant.0.to_be_bytes());
    loop {
        let found = rows.versions(table, &from, &until, PAGE_ROWS).map_err(internal)?;
        let mut page: Vec<(ConversationId, u64)> = Vec::new();
        for row in &found {
            let Some(id) = number_at(&row.key, 16).map(ConversationId) else {
                continue;
            };
            match page.last_mut() {
                Some((last, index)) if *last == id => *index = row.index.max(*index),
                _ => page.push((id, row.index)),
            }
        }
        if !visit(page)? {
            return Ok(());
        }
        match found.get(PAGE_ROWS - 1) {
            Some(last) => from = [last.key.as_slice(), &[0]].concat(),
            None => return Ok(()),
        }
    }
}

/// Returns the newest segment that holds a conversation, if it covers the rows written at log index `index`.
pub(crate) fn covering<'a>(
    replica: &Replica<'_>,
    catalog: &'a Catalog,
    id: ConversationId,
    index: u64,
) -> Result<Option<&'a ArchiveObject>, EngineError> {
    for object in catalog.containing(id).take_while(|object| object.index >= index) {
        if replica.archive_footer(object)?.contains(id.0) {
            return Ok(Some(object));
        }
    }
    Ok(None)
}

/// Returns whether a conversation is in the replicated state.
pub(super) fn is_in_memory(replica: &Replica<'_>, id: ConversationId) -> Result<bool, EngineError> {
    replica.with_tenant(|tenant| tenant.last_seq(id).is_some())
}
