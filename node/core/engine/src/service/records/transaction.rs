//! Transactions, and the records that belong to a conversation in memory.

use std::marker::PhantomData;

use routing::command::{self, Command};
use routing::ids::{ConversationId, Seq};
use routing::platform::feature_history::{FeatureEntry, FeatureEvent};
use routing::platform::records::{CONVERSATION_COLLECTIONS, RecordId, RecordWrite};
use routing::trust::Trust;
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde::Serialize;

use super::Batch;
use crate::feature_history::{EntryType, EventType};

/// A feature's state on each open conversation, as one record of type `T` per conversation.
///
/// The state machine deletes a record when it evicts or erases its conversation, which happens about a minute after the
/// conversation has closed. Write what must last longer as an entry. A value can have
/// [`routing::limits::CONVERSATION_RECORD_MAX_BYTES`] of compressed JSON, and a field can be added if it has a default.
pub struct ConversationCollection<T>(&'static str, PhantomData<fn() -> T>);

impl<T> Clone for ConversationCollection<T> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<T> Copy for ConversationCollection<T> {}

impl<T> ConversationCollection<T> {
    /// Declares a collection. Start `name` with that of the feature, as in `voice.calls`.
    pub const fn new(name: &'static str) -> Self {
        Self(name, PhantomData)
    }

    pub(super) fn stored_name(self) -> String {
        format!("{CONVERSATION_COLLECTIONS}{}", self.0)
    }

    fn id(self, conversation: ConversationId) -> RecordId {
        RecordId::of_conversation(self.stored_name(), conversation)
    }
}

/// A core command, records, transcript entries and events that take effect together or not at all.
///
/// [`super::RecordStore::prepare`] turns it into a command. See [`routing::command::Transaction`] for its receipt.
#[derive(Default)]
pub struct Transaction {
    /// The conditions on ordinary records, and the changes to them.
    pub records: Batch,
    rest: command::Transaction,
    error: Option<serde_json::Error>,
}

impl Transaction {
    /// Returns a transaction that applies `command`, which must be [transactional](Command::is_transactional).
    pub fn with_command(command: Command) -> Self {
        let mut transaction = Self::default();
        transaction.rest.command = Some(command);
        transaction
    }

    /// States the trust in a `staff.` attribute of the conversation that the transaction's command starts or changes.
    pub fn state_trust(&mut self, name: &str, trust: Trust) -> &mut Self {
        self.rest.trust.insert(name.to_owned(), trust);
        self
    }

    /// States that the conversation of the transaction's command copies `sources`, so that it is erased and held with them.
    pub fn derive_from(&mut self, sources: &[ConversationId]) -> &mut Self {
        self.rest.sources.extend_from_slice(sources);
        self
    }

    /// Requires that a conversation's record has `version`. 0 requires that it does not exist.
    pub fn expect<T>(
        &mut self,
        collection: ConversationCollection<T>,
        conversation: ConversationId,
        version: u64,
    ) -> &mut Self {
        self.records.expect_id(collection.id(conversation), version);
        self
    }

    /// Requires that the last entry of a conversation's transcript is `seq`.
    pub fn expect_last_entry(&mut self, conversation: ConversationId, seq: Seq) -> &mut Self {
        self.rest.last_entry = Some((conversation, seq));
        self
    }

    /// Creates or replaces a conversation's record. Redaction rules do not apply to it.
    pub fn put<T: Serialize>(
        &mut self,
        collection: ConversationCollection<T>,
        conversation: ConversationId,
        value: &T,
    ) -> &mut Self {
        self.records.add(collection.id(conversation), value, Some(conversation));
        self
    }

    /// Deletes a conversation's record if it exists.
    pub fn delete<T>(&mut self, collection: ConversationCollection<T>, conversation: ConversationId) -> &mut Self {
        self.records.delete_id(collection.id(conversation));
        self
    }

    /// Appends an entry to a conversation's transcript.
    pub fn add_entry<T: EntryType>(&mut self, conversation: ConversationId, entry: &T) -> &mut Self {
        let entry = FeatureEntry {
            kind: T::KIND.to_owned(),
            audience: T::AUDIENCE,
            json: self.encode(entry),
        };
        self.rest.entries.push((conversation, entry));
        self.rest.verbatim_fields.insert(T::KIND, T::VERBATIM_FIELDS);
        self
    }

    /// Publishes an event to the feed, webhooks and streams. Its data is erased with `conversation`, so an event without
    /// one must contain no personal data.
    pub fn add_event<T: EventType>(&mut self, conversation: Option<ConversationId>, event: &T) -> &mut Self {
        let event = FeatureEvent {
            kind: T::TYPE.to_owned(),
            conversation,
            json: self.encode(event),
        };
        self.rest.events.push(event);
        self.rest.verbatim_fields.insert(T::TYPE, T::VERBATIM_FIELDS);
        self
    }

    fn encode(&mut self, value: &impl Serialize) -> String {
        let json = serde_json::to_string(value);
        json.map_err(|error| self.error = Some(error)).unwrap_or_default()
    }

    /// Returns the writes that stage large values, and the command that follows them.
    pub(super) fn into_commands(mut self) -> Result<(Vec<RecordWrite>, Command), Problem> {
        if let Some(error) = self.error {
            return Err(EngineError::Internal(format!("failed to encode an entry or event: {error}")).into());
        }
        // The state checks this too, but a command that changes settings would not even reach it.
        if self.rest.command.as_ref().is_some_and(|it| !it.is_transactional()) {
            return Err(EngineError::Internal("the command cannot be part of a transaction".to_owned()).into());
        }
        let (staging, last) = self.records.into_writes(cluster::codec::encode(&self.rest).len())?;
        self.rest.records = last;
        Ok((staging, Command::Transaction(Box::new(self.rest))))
    }
}

#[cfg(test)]
mod tests {
    use policy::resources::{RedactionRule, Redactor};
    use routing::command::{Body, Principal};
    use serde_json::json;

    use super::*;
    use crate::feature::Audience;

    #[derive(Serialize, serde::Deserialize, utoipa::ToSchema)]
    struct OrderRemark {
        order: String,
        reason: String,
    }

    impl EntryType for OrderRemark {
        const KIND: &str = "order_remark";
        const AUDIENCE: Audience = Audience::Staff;
        const VERBATIM_FIELDS: &[&str] = &["order"];
    }

    impl EventType for OrderRemark {
        const TYPE: &str = "order.remarked";
    }

    #[test]
    fn redaction_rules_reach_every_part_except_verbatim_fields() {
        let (conversation, order, reason) = (ConversationId(1), "KD-1".to_owned(), "see KD-2".to_owned());
        let note = |text: &str| Command::PostNote {
            conversation,
            by: Principal::Admin("root".to_owned()),
            body: Body {
                media_type: "text/plain".to_owned(),
                text: text.to_owned(),
            },
        };
        let (mut transaction, remark) = (Transaction::with_command(note("KD-3")), OrderRemark { order, reason });
        transaction.add_entry(conversation, &remark).add_event(None, &remark);
        let (_, mut command) = transaction.into_commands().unwrap();
        let rule: RedactionRule = serde_json::from_value(json!({"pattern": r"KD-\d+", "replacement": "#"})).unwrap();
        let rules = Redactor::from_iter([rule]);
        for text in crate::redaction::user_text(&mut command) {
            text.redact(&rules);
        }
        let Command::Transaction(redacted) = command else {
            panic!("{command:?}")
        };
        assert_eq!(redacted.command, Some(note("#")));
        assert_eq!(redacted.entries[0].1.json, r##"{"order":"KD-1","reason":"see #"}"##);
        assert_eq!(redacted.events[0].json, r##"{"order":"#","reason":"see #"}"##);
    }

    #[test]
    fn a_large_record_leaves_room_for_the_other_parts() {
        let noise: String = (0..8_000).map(|_| format!("{:032x}", rand::random::<u128>())).collect();
        for length in (150_000..noise.len()).step_by(8_000) {
            let remark = OrderRemark {
                order: String::new(),
                reason: noise[..30_000].to_owned(),
            };
            let mut transaction = Transaction::default();
            transaction
                .add_entry(ConversationId(1), &remark)
                .add_event(None, &remark);
            transaction
                .records
                .put(super::super::Collection::new("test"), "key", &&noise[..length]);
            let (_, command) = transaction.into_commands().unwrap();
            assert!(cluster::codec::encode(&command).len() < cluster::limits::COMMAND_MAX_BYTES);
        }
    }
}
