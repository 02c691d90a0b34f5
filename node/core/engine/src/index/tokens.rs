//! The tokens of a deferred conversation, by which a search decides whether to have it indexed.

use std::collections::BTreeSet;

use routing::event::{ConversationView, Entry};
use routing::ids::{ConversationId, Seq};
use runtime::error::EngineError;
use runtime::limits::ENTRIES_PAGE_MAX;
use search::text::{ClauseMatcher, TokenizedText};
use xxhash_rust::xxh3::xxh3_64;

use super::documents::{Built, entry_text, searchable_fields};
use super::properties;
use crate::query::Replica;

/// The most tokens that are kept for one tenant, in bytes.
pub(super) const TENANT_BYTES_MAX: usize = 64 << 20;

/// Returns how many bytes of tokens a conversation may have if the tenant's others have `others`. It is half of what is
/// free, so that a very long conversation leaves room for short ones.
pub(super) fn room(others: usize) -> usize {
    TENANT_BYTES_MAX.saturating_sub(others) / 2
}

/// The tokens of a conversation's transcript from its start, and of every value that its fields have had since it was
/// indexed. They therefore cover both its document and its current text.
#[derive(Debug, Default)]
pub(super) struct Tokens {
    text: TokenizedText,
    /// The [properties of the entries](properties::of_entry), as (name, value).
    properties: BTreeSet<(String, String)>,
    /// The last entry that was added.
    through: Seq,
    /// A hash of the fields that were added last.
    fields: Option<u64>,
}

impl Tokens {
    /// Returns the tokens of the transcript in a document.
    pub(super) fn of(built: &Built) -> Self {
        let mut text = TokenizedText::default();
        for item in &built.document.text[..built.entries] {
            text.push(item);
        }
        let all = built.document.properties.iter();
        Self {
            text,
            properties: all
                .filter(|(name, _)| properties::is_of_entries(name))
                .cloned()
                .collect(),
            through: built.last_seq,
            fields: None,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.text.bytes()
    }

    pub(super) fn contains(&self, clause: &ClauseMatcher) -> bool {
        self.text.contains(clause)
    }

    pub(super) fn has_property(&self, property: &(String, String)) -> bool {
        self.properties.contains(property)
    }

    /// Returns whether the transcript was added up to entry `seq`.
    pub(super) fn reaches(&self, seq: Seq) -> bool {
        self.through >= seq
    }

    /// Adds an entry, unless an earlier one is missing.
    pub(super) fn add_next(&mut self, entry: &Entry) {
        if entry.seq == self.through + 1 {
            self.add(entry);
        }
    }

    fn add(&mut self, entry: &Entry) {
        self.through = entry.seq;
        self.properties.extend(properties::of_entry(entry));
        if let Some(text) = entry_text(entry) {
            self.text.push(&text);
        }
    }

    /// Adds the missing entries up to `seq` from the row store. It stops early beyond `room` bytes, and does not wait
    /// for the archive.
    pub(super) fn read(
        &mut self,
        replica: &Replica<'_>,
        id: ConversationId,
        seq: Seq,
        room: usize,
    ) -> Result<(), EngineError> {
        if self.reaches(seq) || !replica.is_active_and_local(id)? {
            return Ok(());
        }
        while !self.reaches(seq) && self.bytes() <= room {
            let limit = (seq - self.through).min(ENTRIES_PAGE_MAX as u64) as usize;
            let page = replica.entries(id, self.through, limit)?;
            if page.is_empty() {
                break;
            }
            page.iter().for_each(|entry| self.add(entry));
        }
        Ok(())
    }

    pub(super) fn has_fields(&self) -> bool {
        self.fields.is_some()
    }

    /// Adds the text that is outside the transcript, if it has changed.
    pub(super) fn add_fields(&mut self, view: &ConversationView) {
        let fields = searchable_fields(view);
        let hash = xxh3_64(&cluster::codec::encode(&fields));
        if self.fields.replace(hash) != Some(hash) {
            let (title, text) = fields;
            title.iter().chain(&text).for_each(|item| self.text.push(item));
        }
    }
}
