//! Typed collections, and the encoding of atomic writes as commands.

use std::marker::PhantomData;

use routing::command::Principal;
use routing::conversation::files::{Blob, parts};
use routing::ids::{ConversationId, CustomerId};
use routing::limits::FILE_PART_MAX_BYTES;
use routing::platform::contacts::Feedback;
use routing::platform::records::{RecordCondition, RecordId, RecordPart, RecordValue, RecordWrite};
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::Serialize;

/// The maximum size of a value as uncompressed JSON, in bytes.
const VALUE_MAX_BYTES: usize = 64 << 20;
/// The size up to which a command is filled, in bytes. It leaves room for the envelope.
const COMMAND_FILL_BYTES: usize = cluster::limits::COMMAND_MAX_BYTES * 3 / 4;
/// An upper bound for the encoded size of a part without its content, in bytes.
const PART_HEADER_BYTES: usize = 96;

/// A named set of records whose values have the type `T`.
///
/// Values are stored as JSON, so a field can be added to `T` if it has a default.
pub struct Collection<T>(&'static str, PhantomData<fn() -> T>);

impl<T> Clone for Collection<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for Collection<T> {}

impl<T> Collection<T> {
    /// Declares a collection. Start `name` with that of the feature, as in `workforce.jobs`.
    pub const fn new(name: &'static str) -> Self {
        Self(name, PhantomData)
    }

    /// Returns the collection's name.
    pub const fn name(self) -> &'static str {
        self.0
    }

    fn id(self, key: &str) -> RecordId {
        RecordId {
            collection: self.0.to_owned(),
            key: key.to_owned(),
        }
    }
}

struct Put {
    json: serde_json::Result<Vec<u8>>,
    conversation: Option<ConversationId>,
}

/// Changes that take effect together or not at all. A later change of a key replaces an earlier one.
///
/// Each value can have up to 64 MiB of JSON. The keys must fit into one command, which 500 changes and conditions do.
#[derive(Default)]
pub struct Batch {
    conditions: Vec<RecordCondition>,
    changes: Vec<(RecordId, Option<Put>)>,
    feedback: Vec<(CustomerId, Feedback, Principal)>,
}

impl Batch {
    /// Requires that a record has `version`. 0 requires that it does not exist.
    pub fn expect<T>(&mut self, collection: Collection<T>, key: &str, version: u64) -> &mut Self {
        self.expect_id(collection.id(key), version)
    }

    pub(super) fn expect_id(&mut self, id: RecordId, version: u64) -> &mut Self {
        self.conditions.push(RecordCondition::Version(id, version));
        self
    }

    /// Requires that a collection has not been written since it had `revision`.
    pub fn expect_revision<T>(&mut self, collection: Collection<T>, revision: u64) -> &mut Self {
        self.conditions
            .push(RecordCondition::Revision(collection.0.to_owned(), revision));
        self
    }

    /// Creates or replaces a record. `key` is not encrypted, so it must contain no personal data.
    pub fn put<T: Serialize>(&mut self, collection: Collection<T>, key: &str, value: &T) -> &mut Self {
        self.add(collection.id(key), value, None)
    }

    /// Like [`Self::put`], for a record that is erased together with `conversation`.
    pub fn put_for_conversation<T: Serialize>(
        &mut self,
        collection: Collection<T>,
        key: &str,
        value: &T,
        conversation: ConversationId,
    ) -> &mut Self {
        self.add(collection.id(key), value, Some(conversation))
    }

    /// Deletes a record if it exists.
    pub fn delete<T>(&mut self, collection: Collection<T>, key: &str) -> &mut Self {
        self.delete_id(collection.id(key))
    }

    pub(super) fn delete_id(&mut self, id: RecordId) -> &mut Self {
        self.changes.push((id, None));
        self
    }

    /// Records feedback on one of the customer's conversations, such as a score for reports. It is not redacted.
    pub fn add_feedback(&mut self, customer: CustomerId, feedback: Feedback, by: Principal) -> &mut Self {
        self.feedback.push((customer, feedback, by));
        self
    }

    pub(super) fn add(
        &mut self,
        id: RecordId,
        value: &impl Serialize,
        conversation: Option<ConversationId>,
    ) -> &mut Self {
        let json = serde_json::to_vec(value);
        self.changes.push((id, Some(Put { json, conversation })));
        self
    }

    /// Returns the collection of each record that is stored without a conversation.
    pub(super) fn unowned_collections(&self) -> impl Iterator<Item = &str> {
        let changes = self.changes.iter();
        let unowned = changes.filter(|(_, put)| put.as_ref().is_some_and(|put| put.conversation.is_none()));
        unowned.map(|(id, _)| id.collection.as_str())
    }

    /// Compresses the values and returns the writes that only stage parts, and the one that then changes the records.
    /// The latter leaves room for `other_bytes` in its command.
    pub(super) fn into_writes(self, other_bytes: usize) -> Result<(Vec<RecordWrite>, RecordWrite), Problem> {
        let (mut writes, mut open, mut filled) = (Vec::new(), RecordWrite::default(), 0);
        let mut reserve = |open: &mut RecordWrite, bytes: usize| {
            if filled > 0 && filled + bytes > COMMAND_FILL_BYTES {
                writes.push(std::mem::take(open));
                filled = 0;
            }
            filled += bytes;
        };
        let mut changes = Vec::new();
        for (id, put) in self.changes {
            let parts = put.map_or(Ok(Vec::new()), Put::into_parts)?;
            changes.push((id, parts.first().map(|part| part.value.id)));
            for part in parts {
                reserve(&mut open, PART_HEADER_BYTES + part.content.0.len());
                open.parts.push(part);
            }
        }
        reserve(
            &mut open,
            cluster::codec::encode(&(&self.conditions, &changes)).len() + other_bytes,
        );
        (open.conditions, open.changes, open.feedback) = (self.conditions, changes, self.feedback);
        Ok((writes, open))
    }
}

impl Put {
    fn into_parts(self) -> Result<Vec<RecordPart>, Problem> {
        let failed = |error: std::io::Error| EngineError::Internal(format!("failed to encode a record: {error}"));
        let json = self.json.map_err(|error| failed(error.into()))?;
        if json.len() > VALUE_MAX_BYTES {
            let detail = format!(
                "the record has {} bytes, but the limit is {VALUE_MAX_BYTES}",
                json.len()
            );
            return Err(Problem::unprocessable("too_large", detail));
        }
        let packed = zstd::bulk::compress(&json, zstd::DEFAULT_COMPRESSION_LEVEL).map_err(failed)?;
        let value = RecordValue {
            id: rand::random(),
            bytes: packed.len() as u64,
            conversation: self.conversation,
        };
        let chunks = parts(value.bytes).zip(packed.chunks(FILE_PART_MAX_BYTES));
        Ok(chunks
            .map(|(offset, chunk)| RecordPart {
                value,
                offset,
                content: Blob(chunk.into()),
            })
            .collect())
    }
}
