//! The types of transcript entries and events that features define.

use routing::event::EntryKind;
pub use routing::platform::feature_history::Audience;
use serde::Serialize;
use serde::de::DeserializeOwned;
use utoipa::ToSchema;
use utoipa::openapi::{RefOr, Schema};

/// A kind of transcript entry. Implement it for a struct, list it in [`crate::Feature::history_types`], and write it
/// with [`crate::service::records::Transaction::add_entry`].
///
/// The API shows the struct's fields beside `kind`, and the feed has a `conversation.KIND` event for each entry. Stored
/// entries are never converted, so a field that is added later must be optional. A stored field whose name begins with
/// `_` is left out of the API and the feed.
pub trait EntryType: Serialize + DeserializeOwned + ToSchema {
    /// The entry's `kind` in the API, such as `refund_issued`.
    const KIND: &'static str;
    /// Who can see the entry.
    const AUDIENCE: Audience;
    /// The string fields that hold IDs or enum values. A tenant's redaction patterns apply to all other strings.
    const VERBATIM_FIELDS: &'static [&'static str] = &[];

    /// Returns the value of a stored entry, or `None` if the entry has another kind or was redacted.
    fn from_entry(entry: &EntryKind) -> Option<Self> {
        match entry {
            EntryKind::Feature(entry) if entry.kind == Self::KIND => serde_json::from_str(&entry.json).ok(),
            _ => None,
        }
    }
}

/// A type of event. Implement it for a struct, list it in [`crate::Feature::history_types`], and write it with
/// [`crate::service::records::Transaction::add_event`].
///
/// The struct is the event's `data`. A field that is added later must be optional. Staff cannot redact a stored event,
/// so put what users write into an entry instead.
pub trait EventType: Serialize + ToSchema {
    /// The event's `type`, such as `refund.issued`.
    const TYPE: &'static str;
    /// See [`EntryType::VERBATIM_FIELDS`].
    const VERBATIM_FIELDS: &'static [&'static str] = &[];
}

/// The description of an [`EntryType`] or [`EventType`] for the OpenAPI and AsyncAPI documents.
pub struct HistoryType {
    /// The entry's `kind`, or the event's `type`.
    pub name: &'static str,
    /// Whether this describes an entry.
    pub is_entry: bool,
    /// The schema of the struct.
    pub schema: RefOr<Schema>,
    /// The schemas that it refers to, by name.
    pub references: Vec<(String, RefOr<Schema>)>,
    /// Parses an entry's fields and returns them as they are stored. It is `None` for an event, which is never parsed.
    pub normalize: Option<fn(&str) -> serde_json::Result<String>>,
}

impl HistoryType {
    /// Describes the entry type `T`.
    pub fn entry<T: EntryType>() -> Self {
        Self {
            normalize: Some(|json| serde_json::to_string(&serde_json::from_str::<T>(json)?)),
            ..Self::of::<T>(T::KIND, true)
        }
    }

    /// Describes the event type `T`.
    pub fn event<T: EventType>() -> Self {
        Self::of::<T>(T::TYPE, false)
    }

    /// Returns the `type` of the events that the feed has for it.
    pub fn event_type(&self) -> String {
        match self.is_entry {
            true => crate::feed::EventPayload::entry_type(self.name),
            false => self.name.to_owned(),
        }
    }

    fn of<T: ToSchema>(name: &'static str, is_entry: bool) -> Self {
        let mut references = Vec::new();
        T::schemas(&mut references);
        Self {
            name,
            is_entry,
            schema: T::schema(),
            references,
            normalize: None,
        }
    }
}
