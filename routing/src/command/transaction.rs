//! The command through which features change their own state. It needs log version 2.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Command;
use crate::ids::{ConversationId, Seq};
use crate::platform::feature_history::{FeatureEntry, FeatureEvent};
use crate::platform::records::{RecordPart, RecordWrite};
use crate::trust::Trust;

/// Changes that take effect together or not at all. Every part is optional.
///
/// The conditions of `records` are checked first. Then `command` is applied, followed by the other parts in the order
/// of their fields. If `command` turns out to be a duplicate, such as a redelivered email, the other parts are skipped.
/// If it continues a conversation instead of starting the one that it names, the parts about that one are skipped.
///
/// The receipt is that of `command`. Without one, it names the last entry, or else has the version of the records.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Transaction {
    /// A command for which [`Command::is_transactional`] holds.
    pub command: Option<Command>,
    /// A conversation and the sequence number that its last entry must have, as a further condition.
    pub last_entry: Option<(ConversationId, Seq)>,
    /// The trust in `staff.` attributes of the conversation of `command`, by stored name. Other names are ignored.
    pub trust: BTreeMap<String, Trust>,
    /// The conversations whose content `command` copies into its own. Their erasure and legal holds then reach it. None
    /// may be erased, and there can be at most [`crate::limits::ERASE_BATCH_MAX`].
    pub sources: Vec<ConversationId>,
    /// The records to check, store and delete.
    pub records: RecordWrite,
    /// The entries to append, at most [`crate::limits::TRANSACTION_ITEMS_MAX`].
    pub entries: Vec<(ConversationId, FeatureEntry)>,
    /// The events to publish, at most [`crate::limits::TRANSACTION_ITEMS_MAX`].
    pub events: Vec<FeatureEvent>,
    /// The JSON fields that redaction patterns must leave alone, by the kind of an entry or event. Only the proposer
    /// needs them, so they are not logged.
    #[serde(skip)]
    pub verbatim_fields: BTreeMap<&'static str, &'static [&'static str]>,
}

impl Transaction {
    /// Returns the ID that `command` gives to a conversation if it starts one.
    pub(crate) fn new_conversation(&self) -> Option<ConversationId> {
        match self.command.as_ref()? {
            Command::StartConversation { conversation, .. } | Command::ReceiveMessage { conversation, .. } => {
                Some(*conversation)
            }
            Command::StartOutbound(start) => Some(start.conversation),
            Command::Ticket(super::TicketCommand::Open(ticket)) => Some(ticket.conversation),
            _ => None,
        }
    }

    /// Returns the other parts, except those about `conversation`.
    pub(crate) fn parts_without(&self, conversation: ConversationId) -> Self {
        let mut rest = Self {
            command: None,
            trust: BTreeMap::new(),
            sources: Vec::new(),
            ..self.clone()
        };
        let is_dropped = |part: &mut RecordPart| part.value.conversation == Some(conversation);
        for part in Vec::from_iter(rest.records.parts.extract_if(.., is_dropped)) {
            rest.records.changes.retain(|(_, value)| *value != Some(part.value.id));
        }
        rest.entries.retain(|(id, _)| *id != conversation);
        rest.events.retain(|event| event.conversation != Some(conversation));
        rest
    }
}

impl Command {
    /// Returns the command of a [`Transaction`], or `self` if there is none. Use this wherever the kind of a command
    /// decides how it is treated, so that a transaction does not bypass a limit or the audit log.
    pub fn inner(&self) -> &Self {
        match self {
            Self::Transaction(transaction) => transaction.command.as_ref().unwrap_or(self),
            _ => self,
        }
    }

    /// Returns whether the command may be part of a [`Transaction`].
    pub fn is_transactional(&self) -> bool {
        let is_excluded = matches!(
            self,
            // These overlap with the transaction's own parts.
            Self::Transaction(_) | Self::WriteRecords(_)
            // These create or destroy the keys that the other parts are checked against.
            | Self::PutTenant { .. } | Self::DeleteTenant | Self::InitializeKeys { .. }
            | Self::Erase { .. } | Self::PurgeBefore { .. } | Self::UpdateArchive { .. }
            | Self::Privacy(super::PrivacyCommand::EraseContacts { .. })
            // The engine proposes these, or acts on them outside the state.
            | Self::Offer { .. } | Self::OfferToMany { .. } | Self::Fire { .. }
            | Self::Restore { .. } | Self::SkipRestore { .. } | Self::UpdateDelivery { .. } | Self::RemoveAgent { .. }
        );
        // Settings have no binary encoding.
        !is_excluded && !self.is_settings()
    }
}
