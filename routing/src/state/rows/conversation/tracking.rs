//! The part of a conversation's row that tracks its queueing, its waiting times and the delivery of its messages.
//!
//! These fields share one box to keep the row small.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::Conversation;
use super::activity::Activity;
use super::extension::Extended;
use crate::command::Author;
use crate::conversation::channels::{ChannelAddress, DeliveryStatus, ProviderId};
use crate::conversation::chat::{ChatSummary, LastMessage, PendingDownload};
use crate::ids::{AgentId, CustomerId, Millis, QueueId, Seq};
use crate::limits;
use crate::sla::ConversationSla;
use crate::state::platform::outbox::Outbox;
use crate::state::report::PackedWaits;
use crate::state::rows::sla::OwedResponse;
use crate::state::rows::sparse_box::{SparseBox, impl_shared_default};

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Tracking {
    /// The conversation's number within its tenant.
    pub number: u64,
    /// The time of the last transcript entry or change of a field.
    pub updated_at_ms: Millis,
    pub activity: Activity,
    pub extended: Extended,
    pub sla: Option<Arc<ConversationSla>>,
    queueing: SparseBox<Queueing>,
    waits: PackedWaits,
    delivery: SparseBox<Delivery>,
}

/// Queueing details that most conversations leave at their defaults, such as escalation, snooze and deferred admission.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Queueing {
    /// The priority before an escalation raised it.
    pub requested_priority: Option<u8>,
    /// The queue that the conversation is waiting to enter. It moves there as soon as that queue can accept it.
    pub pending_queue: Option<QueueId>,
    /// Whether the conversation arrived while its queue was closed. It is not offered before the queue opens.
    pub awaits_opening: bool,
    /// Whether the conversation is asynchronous and waits in a pick-only queue.
    pub awaits_pick: bool,
    /// A preferred agent who was skipped because they could not take the conversation in time.
    pub skipped_agent: Option<AgentId>,
    /// The time to deduct from the conversation's wait, in milliseconds. It covers time spent snoozed, closed or
    /// outside business hours.
    pub excluded_ms: u64,
    /// When the current snooze began.
    pub snoozed_since_ms: Option<Millis>,
    /// The agents who transferred the conversation away and may not be offered it again yet, earliest first.
    pub transferred_by: Vec<AgentId>,
}

/// Stands for the entry of a received message that was passed on to another conversation.
pub(crate) const NO_ENTRY: Seq = 0;

/// Message delivery state for a conversation on an external channel, such as email or SMS.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Delivery {
    /// The address that the customer last wrote from, or `None` if they use a direct connection such as web chat.
    pub reach: Option<ChannelAddress>,
    /// The channel provider's IDs of the latest inbound events, each with its transcript sequence number. They are used
    /// to detect redeliveries, and to find the message that a reaction or quote refers to.
    pub received: Vec<(ProviderId, Seq)>,
    /// The channel provider's IDs of the latest outbound messages, each with its transcript sequence number.
    pub sent: Vec<(ProviderId, Seq)>,
    /// Delivery receipts that cannot be matched to a message yet, because they arrived before the channel provider
    /// returned the message's ID.
    pub early: Vec<(ProviderId, DeliveryStatus)>,
    /// The transcript sequence numbers of messages that did not reach the customer.
    pub failed: Vec<Seq>,
    /// The time of the last message, or 0 if no participant uses an external channel such as email or SMS.
    pub last_message_ms: Millis,
    /// The sequence numbers and authors of the latest automatic replies, such as out-of-office emails.
    pub automatic_replies: Vec<(Seq, Author)>,
    /// The latest senders who wrote under another ID than the conversation's customer, each with the author that their
    /// message was recorded as. Their attachments get the same author.
    pub senders: Vec<(CustomerId, Author)>,
    /// The latest files of inbound emails, so that concurrent deliveries of one email store each of them once.
    pub email_files: Vec<crate::ids::FileId>,
    /// A hash of the `From` address of the customer's last message, if that was an email.
    pub email_sender: Option<u64>,
    pub outbox: Outbox,
    /// The customer's latest message on a messaging service.
    pub last_message: Option<LastMessage>,
    /// The files that must still be downloaded from a messaging service, oldest first.
    pub downloads: Vec<PendingDownload>,
}

impl Delivery {
    pub(crate) fn has_received(&self, id: ProviderId) -> bool {
        self.received.iter().any(|(known, _)| *known == id)
    }

    pub(crate) fn record_received(&mut self, id: ProviderId, seq: Seq) {
        self.received.push((id, seq));
        self.keep_latest_received(limits::RECEIVED_IDS_MAX);
    }

    pub(crate) fn keep_latest_received(&mut self, count: usize) {
        self.received.drain(..self.received.len().saturating_sub(count));
    }

    /// Returns the inbound or outbound entry that the channel provider knows as `id`.
    pub(crate) fn entry_of(&self, id: ProviderId) -> Option<Seq> {
        let found = self.sent.iter().chain(&self.received).find(|(known, _)| *known == id);
        found.map(|(_, seq)| *seq).filter(|seq| *seq != NO_ENTRY)
    }
}

impl_shared_default!(Queueing, Delivery);

impl Tracking {
    pub(crate) fn new(number: u64, at_ms: Millis) -> Self {
        Self {
            number,
            updated_at_ms: at_ms,
            activity: Activity::default(),
            extended: OwedResponse::First.into(),
            sla: None,
            queueing: SparseBox::DEFAULT,
            waits: PackedWaits::None,
            delivery: SparseBox::DEFAULT,
        }
    }
}

impl Conversation {
    pub(crate) fn queueing(&self) -> &Queueing {
        &self.tracking.queueing
    }

    pub(crate) fn waits(&self) -> &PackedWaits {
        &self.tracking.waits
    }

    pub(crate) fn delivery(&self) -> &Delivery {
        &self.tracking.delivery
    }

    pub(crate) fn chat_summary(&self, target: Option<ProviderId>) -> ChatSummary {
        let delivery = self.delivery();
        ChatSummary {
            conversation: self.id,
            customer: CustomerId::clone(&self.customer),
            reach: delivery.reach.clone(),
            is_open: self.open(),
            is_sending: !delivery.outbox.unsent.is_empty(),
            target: target.and_then(|id| delivery.entry_of(id)),
            last_message: delivery.last_message.clone(),
        }
    }

    pub(crate) fn update_queueing(&mut self, change: impl FnOnce(&mut Queueing)) {
        self.update_tracking(|tracking| change(&mut tracking.queueing));
    }

    pub(crate) fn update_waits(&mut self, change: impl FnOnce(&mut PackedWaits)) {
        self.update_tracking(|tracking| change(&mut tracking.waits));
    }

    pub(crate) fn update_delivery(&mut self, change: impl FnOnce(&mut Delivery)) {
        self.update_tracking(|tracking| change(&mut tracking.delivery));
    }

    fn update_tracking(&mut self, change: impl FnOnce(&mut Tracking)) {
        change(&mut self.tracking);
        self.tracking.queueing.compact();
        self.tracking.delivery.compact();
    }
}
