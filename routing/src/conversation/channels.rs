//! Types for asynchronous channels such as email and SMS: addresses, provider message IDs and delivery status.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, LazyLock};

use serde::{Deserialize, Serialize};

use crate::ids::{Channel, ConversationId, CustomerId, Seq};
use crate::limits::REMARK_MAX_BYTES;
use crate::payload::{Body, Principal, Schedule, Value};
use crate::settings::Classification;

/// The resource kind of channel accounts, such as a mailbox or an SMS number.
pub const ACCOUNT_KIND: &str = "channel";

/// The conversation attribute that holds an email's subject. An inbound message with a different subject starts a new
/// conversation, unless it replies to an existing thread.
pub const SUBJECT: &str = "subject";

/// The conversation attribute that marks the latest inbound message as automated, such as an out-of-office reply. It
/// holds the reason why the message is considered automated, or `false` if it is not.
pub const AUTOMATIC: &str = "automatic";

/// The value of [`AUTOMATIC`] for an out-of-office reply, which never reopens or wakes a conversation.
pub const AUTO_REPLY: &str = "auto-reply";

/// The conversation attribute that holds the email address that a web chat customer provided.
pub const EMAIL: &str = "email";

/// The conversation attribute that holds the email address that staff chose when they started the conversation.
pub const RECIPIENT: &str = "staff.recipient";

/// The conversation attribute that holds the ID of the conversation that the first email replied to but could not join.
pub const IN_REPLY_TO: &str = "staff.in_reply_to";

/// The read-only attribute of a conversation that staff logged or split off, until staff or the customer send a message
/// in it. The customer cannot see such a conversation, and is sent nothing about it.
pub const INTERNAL: &str = "staff.internal_ticket";

/// The conversation attribute that holds the kind of a ticket that staff logged: `phone` or `task`.
pub const LOGGED_AS: &str = "staff.logged_as";

/// Returns the kind of a logged ticket if it replaces `channel`, which says only how a reply would be sent. A task for
/// a customer with an address continues as an ordinary email or SMS conversation, so it keeps its channel.
pub(crate) fn logged_channel(channel: &Channel, attributes: &BTreeMap<String, Value>) -> Option<&'static Arc<Channel>> {
    static PHONE: LazyLock<Arc<Channel>> = LazyLock::new(|| Arc::new(Channel("phone".to_owned())));
    static TASK: LazyLock<Arc<Channel>> = LazyLock::new(|| Arc::new(Channel("task".to_owned())));
    match attributes.get(LOGGED_AS)? {
        Value::Text(kind) if *kind == PHONE.0 => Some(&*PHONE),
        Value::Text(kind) if *kind == TASK.0 && channel.0 == "web_chat" => Some(&*TASK),
        _ => None,
    }
}

/// The conversation attribute that holds the name of the outbound campaign that started the conversation.
pub const CAMPAIGN: &str = "staff.campaign";

/// The conversation attribute of an emailed transcript. It holds the ID of the conversation that was copied.
pub const TRANSCRIPT_OF: &str = "staff.transcript_of";

/// The conversation attribute of a survey invitation. It holds the ID of the conversation that the survey is about.
pub const SURVEY_OF: &str = "staff.asks.conversation";

/// The read-only conversation attribute that holds the name of the telephone line that carries a call.
pub const TELEPHONE_LINE: &str = "token.telephone_line";

/// The agent's message that records when they and the caller are connected. It is a symbol so that it needs no
/// translation.
pub const CALL_ANSWERED: &str = "☎";

/// The read-only conversation attribute that says how a phone call ended in the IVR. Such a conversation is created
/// closed, and reports do not count it, because it never entered a queue.
pub const IVR_OUTCOME: &str = "token.ivr_outcome";

/// The read-only conversation attribute that marks a call that an agent placed. It holds the call's progress, such as
/// `ringing` or `busy`.
pub const DIAL_STATUS: &str = "token.dial_status";

/// The read-only conversation attribute that holds the outside phone number that an agent added to a call.
pub const EXTERNAL_NUMBER: &str = "token.external_number";

/// The conversation attribute that is set while a chat's customer and assigned agent are in a call. Its value is the
/// sequence number (epoch) of the agent's assignment. After a transfer, the number no longer matches and the attribute
/// is ignored.
pub const IN_CALL: &str = "staff.in_call";

/// The address of a customer or third party, such as an email address, and the channel account used to send to it.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ChannelAddress {
    /// The name of the channel account, which is a resource of kind `channel`.
    pub account: Arc<str>,
    /// The recipient's address on that channel, such as an email address or a phone number.
    pub address: Arc<str>,
}

/// The delivery state of one transcript entry, as [`crate::state::Tenant::route`] returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryState<'a> {
    /// The entry must still be sent to this address.
    Unsent(&'a ChannelAddress),
    /// The entry must not be sent. Either the channel provider already accepted it, its delivery failed, or it is not
    /// meant for the customer.
    Settled,
    /// The entry was written in a web chat, so its delivery is not tracked.
    Untracked,
}

/// A request from staff to start a conversation with a customer through a channel account, such as a mailbox.
///
/// The conversation is queued like any other. The queue's greeting and offline message are not sent, because the
/// customer has not written yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutboundStart {
    /// The account and address that messages are sent to. The account must exist.
    pub to: ChannelAddress,
    /// The ID for the new conversation. It must not be in use.
    pub conversation: ConversationId,
    /// The channel of the new conversation, such as `email` or `sms`.
    pub channel: Channel,
    /// The customer to contact.
    pub customer: CustomerId,
    /// The conversation's initial attributes, by name.
    pub attributes: BTreeMap<String, Value>,
    /// The names of the conversation's initial tags.
    pub tags: BTreeSet<String>,
    /// The queues, priority and skills that the routing rules selected.
    pub classification: Classification,
    /// The first message to the customer, if any.
    pub message: Option<Body>,
    /// When the conversation joins its queue. `None` queues it immediately.
    pub schedule: Option<Schedule>,
    /// A phone number or address at which the customer can be called back.
    pub callback: Option<String>,
}

/// A request from staff to continue an assigned conversation on another channel.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChannelChange {
    /// The assigned or paused conversation. It must not be a call.
    pub conversation: ConversationId,
    /// The member of staff or the API key that makes the change.
    pub by: Principal,
    /// The new channel, such as `email`.
    pub channel: Channel,
    /// The account and address that later messages are sent to. The account must exist.
    pub to: ChannelAddress,
    /// The customer ID under which replies from the address arrive. It replaces the conversation's.
    pub customer: CustomerId,
    /// The attributes to set. A value of `None` removes the attribute.
    pub attributes: BTreeMap<String, Option<Value>>,
}

/// A 64-bit hash of the ID that a channel provider assigned to a message. See [`provider_id`].
pub type ProviderId = u64;

/// Hashes a provider's message ID together with the channel account's name, using XXH3.
pub fn provider_id(account: &str, id: &str) -> ProviderId {
    xxhash_rust::xxh3::xxh3_64_with_seed(id.as_bytes(), xxhash_rust::xxh3::xxh3_64(account.as_bytes()))
}

/// A reference to an outbound message whose delivery status is being reported.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SentMessage {
    /// A message identified by its position in a transcript.
    Entry {
        /// The conversation that contains the message.
        conversation: ConversationId,
        /// The message's sequence number in the transcript.
        seq: Seq,
    },
    /// A message identified by its recipient and the provider's message ID.
    ByProviderId {
        /// The customer to whom the message was sent.
        customer: CustomerId,
        /// The hash of the provider's message ID.
        id: ProviderId,
    },
}

/// Precedes the stored reason of a failed delivery if the provider may have accepted the message nevertheless.
pub const UNCONFIRMED: &str = "it may have been sent: ";

/// The delivery status of an outbound message. It advances from `Accepted` through `Delivered` to `Read`. `Failed` is
/// final.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DeliveryStatus {
    /// The provider accepted the message. Contains the provider's message ID, if it returned one.
    Accepted(Option<ProviderId>),
    /// The message reached the customer's device.
    Delivered,
    /// The customer has read the message.
    Read,
    /// The message cannot be delivered to the customer. Contains the reason.
    Failed(String),
    /// The message cannot be delivered to an external participant. Contains the participant's name and the reason.
    Missed(String),
    /// An email was returned after the mail server had accepted it.
    Bounced(Box<Bounce>),
    /// The provider accepted one part of the message under this ID, and more parts follow. The message stays unsent.
    PartAccepted(ProviderId),
}

/// A report that an outbound email did not reach some of its recipients.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Bounce {
    /// The hash of the report, which is used to detect redeliveries.
    pub id: ProviderId,
    /// The email's recipients that the report names, in lowercase. If there are none, the report concerns the customer.
    pub recipients: Vec<String>,
    /// The mail server's explanation.
    pub reason: String,
    /// Whether the email belongs to a side conversation, and so was never meant for the customer.
    pub is_side: bool,
    /// Whether the conversation needs an agent's attention. A lost greeting does not.
    pub reopens: bool,
}

impl DeliveryStatus {
    /// Truncates the failure reason, if any, to [`REMARK_MAX_BYTES`] at a character boundary.
    #[must_use]
    pub fn fit(mut self) -> Self {
        let reason = match &mut self {
            Self::Failed(reason) | Self::Missed(reason) => reason,
            Self::Bounced(bounce) => &mut bounce.reason,
            Self::Accepted(_) | Self::PartAccepted(_) | Self::Delivered | Self::Read => return self,
        };
        reason.truncate(reason.floor_char_boundary(REMARK_MAX_BYTES));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_reason_is_truncated_at_char_boundary() {
        let DeliveryStatus::Failed(why) = DeliveryStatus::Failed("届".repeat(REMARK_MAX_BYTES)).fit() else {
            unreachable!("truncation preserves the variant")
        };
        assert!(why.len() <= REMARK_MAX_BYTES && why.len() > REMARK_MAX_BYTES - 3);
        assert_eq!(
            DeliveryStatus::Failed("no".to_owned()).fit(),
            DeliveryStatus::Failed("no".to_owned())
        );
    }
}
