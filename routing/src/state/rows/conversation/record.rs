//! The encoding of a closed conversation for storage outside the state.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Conversation;
use crate::command::{Command, Reader};
use crate::conversation::channels::{ChannelAddress, ProviderId};
use crate::conversation::chat::ChatSummary;
use crate::conversation::features::Features;
use crate::conversation::files::Blob;
use crate::event::ClosedConversation;
use crate::ids::{Millis, Seq};
use crate::limits;
use crate::state::idempotency::Unpacked;
use crate::util::binary_encoding;

/// The content of [`ClosedConversation::record`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Record {
    /// The row without its attributes and feature state. They can be large, and the view already has them.
    pub row: Conversation,
    /// The idempotency windows of the conversation's customer, by client instance.
    pub windows: Vec<(u64, Unpacked)>,
}

impl Record {
    pub(crate) fn decode(record: &Blob) -> Option<Self> {
        binary_encoding::read(&record.0).ok()
    }
}

impl Conversation {
    /// Returns the form in which the conversation is stored once it is closed, together with `windows`.
    pub(crate) fn to_closed(&self, windows: Vec<(u64, Unpacked)>) -> ClosedConversation {
        let mut record = Record {
            row: self.clone(),
            windows,
        };
        let (row, mut view) = (&mut record.row, self.view());
        row.attributes = Arc::default();
        row.alarms.clear();
        if let Some(extras) = &mut row.extras {
            extras.features = Features::NONE;
        }
        if binary_encoding::encoded_len(&(&view, &record)) as u64 > limits::CLOSED_MAX_BYTES {
            // These are the only large fields that a closed conversation can do without.
            let row = &mut record.row;
            (view.selectors, view.explanation) = (Vec::new(), None);
            Arc::make_mut(&mut row.needs).selectors = Arc::from([]);
            row.notes.explanation = None;
            row.notes.read.retain(|(reader, _)| !matches!(reader, Reader::Inbox(_)));
            view.read = row.notes.read.to_vec();
            row.update_delivery(|delivery| {
                delivery.keep_latest_received(limits::INBOUND_DEDUP_WINDOW);
                delivery.last_message = None;
                delivery.downloads.clear();
                delivery.early.clear();
                delivery.senders.clear();
                delivery.automatic_replies.clear();
            });
        }
        let mut bytes = Vec::new();
        binary_encoding::append(&mut bytes, &record).expect("writing to a vector cannot fail");
        ClosedConversation {
            view,
            record: Blob(bytes.into()),
        }
    }
}

impl ClosedConversation {
    /// Returns the command that brings the conversation back into memory. `read_at_ms` is the time in the
    /// [`Rejection::Evicted`](crate::rejection::Rejection::Evicted) after which the conversation was read.
    pub fn into_restore(self, read_at_ms: Millis) -> Command {
        Command::Restore {
            conversation: self.view.conversation,
            record: self.record,
            attributes: self.view.attributes,
            features: self.view.features,
            read_at_ms,
        }
    }

    /// Returns the address at which the customer receives replies, unless they used a direct connection.
    pub fn reach(&self) -> Option<ChannelAddress> {
        Record::decode(&self.record)?.row.delivery().reach.clone()
    }

    /// Returns the conversation's [`ChatSummary`], with the entry that its provider knows as `target`.
    pub fn chat_summary(&self, target: Option<ProviderId>) -> Option<ChatSummary> {
        Some(Record::decode(&self.record)?.row.chat_summary(target))
    }

    /// Returns the sequence number of the outbound message that its provider knows as `id`.
    pub fn sent_message(&self, id: ProviderId) -> Option<Seq> {
        let record = Record::decode(&self.record)?;
        let found = record.row.delivery().sent.iter().find(|(known, _)| *known == id);
        found.map(|(_, seq)| *seq)
    }
}
