//! Removes the subject of a redacted email from the places that inherited it.

use std::collections::BTreeMap;

use mail::subject::strip_prefixes;
use routing::conversation::channels::SUBJECT;
use routing::conversation::email::Email;
use routing::event::ConversationView;
use routing::ids::Seq;
use routing::limits::ATTRIBUTE_VALUE_MAX_BYTES;

use super::{COPY_MIN_BYTES, PLACEHOLDER, remove};

/// A subject without prefixes such as `Re:`.
pub(super) struct Subject(String);

impl Subject {
    /// Returns the subject of the email whose text is the entry `seq`, unless it only repeats an earlier email's.
    pub(super) fn introduced_by(emails: &BTreeMap<Seq, Email>, seq: Seq) -> Option<Self> {
        let subject = strip_prefixes(&emails.get(&seq)?.subject);
        let is_new = emails
            .range(..seq)
            .all(|(_, email)| strip_prefixes(&email.subject) != subject);
        (is_new && !subject.is_empty()).then(|| Self(subject.to_owned()))
    }

    /// Returns the subject `other` without this one.
    pub(super) fn remove_from(&self, other: &str, max_bytes: usize) -> String {
        match self.0.len() >= COPY_MIN_BYTES || strip_prefixes(other) == self.0 {
            true => remove(other, std::slice::from_ref(&self.0), max_bytes),
            false => other.to_owned(),
        }
    }

    /// Returns the name and new value of the conversation's subject attribute, if it changes.
    pub(super) fn attribute(&self, view: &ConversationView) -> Option<(String, String)> {
        let old = view.subject()?;
        // The attribute may be truncated.
        let new = match old.len() >= COPY_MIN_BYTES && self.0.starts_with(old) {
            true => PLACEHOLDER.to_owned(),
            false => self.remove_from(old, ATTRIBUTE_VALUE_MAX_BYTES),
        };
        (new != old).then(|| (SUBJECT.to_owned(), new))
    }
}
