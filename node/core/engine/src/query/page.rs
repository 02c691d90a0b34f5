//! Pagination of query outputs.

use std::collections::BTreeMap;
use std::convert::Infallible;

use routing::command::Value;
use routing::event::{ConversationView, Entry, EntryKind};
use routing::settings::resources::ResourceVersion;
use runtime::limits::PAGE_TEXT_BYTES;

/// A row in the output of a paginated query.
///
/// A page ends when it reaches its row limit or its total text reaches [`PAGE_TEXT_BYTES`]. This keeps every page small
/// enough for one message between nodes.
pub trait Paged {
    /// Returns the size of the row's variable-length text, in bytes.
    fn text_bytes(&self) -> usize;
}

/// Collects rows into a page until it has `limit` rows or reaches [`PAGE_TEXT_BYTES`] of text.
pub fn page_of<T: Paged>(rows: impl Iterator<Item = T>, limit: usize) -> Vec<T> {
    let Ok(page) = page_read(rows.map(Ok::<_, Infallible>), limit);
    page
}

/// Collects one page from an iterator of fallible rows, and stops reading as soon as the page is full.
///
/// # Errors
/// Returns the first error that the iterator yields before the page is full.
pub fn page_read<T: Paged, E>(rows: impl Iterator<Item = Result<T, E>>, limit: usize) -> Result<Vec<T>, E> {
    let mut page = Vec::new();
    let mut bytes = 0;
    for row in rows.take(limit) {
        let row = row?;
        bytes += row.text_bytes();
        page.push(row);
        if bytes >= PAGE_TEXT_BYTES {
            break;
        }
    }
    Ok(page)
}

/// Returns whether a page has reached its row or size limit, in which case more rows may follow.
pub fn is_full<T: Paged>(page: &[T], limit: usize) -> bool {
    page.len() >= limit || page.iter().map(Paged::text_bytes).sum::<usize>() >= PAGE_TEXT_BYTES
}

impl Paged for Entry {
    fn text_bytes(&self) -> usize {
        match &self.kind {
            EntryKind::Message { body, .. } | EntryKind::Note { body, .. } | EntryKind::Whisper { body, .. } => {
                body.text.len()
            }
            EntryKind::Redacted { replacement, .. } => replacement.text.len(),
            EntryKind::Email { email, .. } => email.encoded_len(),
            EntryKind::ChannelEvent(event) => event.details.len(),
            EntryKind::Feature(entry) => entry.json.len(),
            _ => 0,
        }
    }
}

impl Paged for String {
    fn text_bytes(&self) -> usize {
        self.len()
    }
}

impl Paged for ResourceVersion {
    fn text_bytes(&self) -> usize {
        self.body.as_deref().map_or(0, str::len)
    }
}

pub(super) fn attribute_bytes(attributes: &BTreeMap<String, Value>) -> usize {
    let bytes = |(key, value): (&String, &Value)| {
        let text = match value {
            Value::Text(text) => text.len(),
            _ => 0,
        };
        key.len() + text
    };
    attributes.iter().map(bytes).sum()
}

impl Paged for ConversationView {
    fn text_bytes(&self) -> usize {
        attribute_bytes(&self.attributes) + self.features.text_bytes()
    }
}
