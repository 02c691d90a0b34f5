//! The fields that log version 2 adds to a conversation's row.
//!
//! The row's encoding is frozen, and only an enum can grow. These fields are therefore stored in a further variant of
//! [`OwedResponse`]. While they all have their defaults, the row is encoded as in version 1, so a command may change them
//! only once version 2 is enabled.

use std::borrow::Cow;

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::{Conversation, Responses};
use crate::ids::{Millis, Seq};
use crate::platform::keys::{BLOCK_SLOTS, Slot};
use crate::sla::SlaMetric;
use crate::state::rows::sla::OwedResponse;
use crate::state::rows::sparse_box::{SharedDefault, SparseBox, impl_shared_default};

/// The fields of log version 2. The struct is frozen when that version is released.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Extension {
    pub responses: Option<Responses>,
    /// For each elapsed-time rule that has run here, its key and the start of the period in which it last ran.
    pub rule_marks: Vec<(u64, Millis)>,
    /// The SLA targets that a merge brought and the conversation's own policy lacks, in milliseconds. Each applies once.
    pub inherited_targets: Vec<(SlaMetric, u64)>,
    /// The time of the customer's last message under log version 1, if that was after the start. Otherwise it is 0.
    pub version_1_message_ms: Millis,
    /// The time of the latest message or note that `Activity` does not record, or 0.
    pub written_ms: Millis,
    /// `None` unless an author has ever edited an entry. It lists each edited entry with the record of its last edit, but
    /// only since the conversation was last restored and the entry last redacted.
    pub edits: Option<Vec<(Seq, Seq)>>,
    /// Whether staff started the conversation with a note.
    pub is_logged: bool,
    /// Whether staff have excluded the ratings from the interval KPIs.
    pub is_rating_excluded: bool,
}

impl_shared_default!(Extension);

/// A field of version 1, and the extension that shares its place in the encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Extended {
    pub owed: OwedResponse,
    fields: SparseBox<Extension>,
}

#[derive(Serialize, Deserialize)]
enum Stored<'a> {
    First,
    Next,
    Nothing,
    Extended(OwedResponse, Cow<'a, Extension>),
}

impl From<OwedResponse> for Extended {
    fn from(owed: OwedResponse) -> Self {
        let fields = SparseBox::DEFAULT;
        Self { owed, fields }
    }
}

impl Extended {
    pub(super) fn compact(&mut self) {
        self.fields.compact();
    }
}

impl Serialize for Extended {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let stored = match self.owed {
            owed if *self.fields != *Extension::shared_default() => Stored::Extended(owed, Cow::Borrowed(&self.fields)),
            OwedResponse::First => Stored::First,
            OwedResponse::Next => Stored::Next,
            OwedResponse::Nothing => Stored::Nothing,
        };
        stored.serialize(to)
    }
}

impl<'de> Deserialize<'de> for Extended {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        Ok(match Stored::deserialize(from)? {
            Stored::First => OwedResponse::First.into(),
            Stored::Next => OwedResponse::Next.into(),
            Stored::Nothing => OwedResponse::Nothing.into(),
            Stored::Extended(owed, fields) => {
                let mut extended = Self::from(owed);
                *extended.fields = fields.into_owned();
                extended
            }
        })
    }
}

impl Conversation {
    /// Returns a number that identifies the recent edit of an entry, and that is not the slot of any key.
    pub(crate) fn edit_version(&self, seq: Seq) -> Option<Slot> {
        let (_, record) = self.extension().edits.as_ref()?.iter().find(|(of, _)| *of == seq)?;
        Some(BLOCK_SLOTS.end | *record as Slot)
    }

    /// Drops the recent edits of the entries that `is_dropped` accepts.
    pub(crate) fn drop_edits(&mut self, is_dropped: impl Fn(Seq) -> bool) {
        if self.extension().edits.is_some()
            && let Some(edits) = &mut self.extension_mut().edits
        {
            edits.retain(|(of, _)| !is_dropped(*of));
        }
    }

    pub(crate) fn extension(&self) -> &Extension {
        &self.tracking.extended.fields
    }

    pub(crate) fn extension_mut(&mut self) -> &mut Extension {
        &mut self.tracking.extended.fields
    }
}
