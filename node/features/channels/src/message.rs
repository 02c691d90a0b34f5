//! Inbound and outbound message types.

use std::collections::BTreeMap;
use std::sync::Arc;

use messaging::outbound::{LastInbound, Message};
use protocol::attribute::Attributes;
use routing::conversation::channels::{ChannelAddress, provider_id};
use routing::conversation::email::SenderClaim;
use routing::conversation::features::PushSubscription;
use routing::conversation::verification::VerificationSource;
use routing::ids::{ConversationId, FileId, Seq};

/// A message from a customer.
#[derive(Clone, Debug, Default)]
pub struct InboundMessage {
    /// The provider's message ID, which is used to drop redeliveries.
    pub id: String,
    /// The sender's address, to which replies are sent.
    pub from: String,
    /// The headers of an email, and what is known about its sender. `None` if the provider vouches for `from`.
    pub claim: Option<Box<SenderClaim>>,
    /// The body of the message, as plain text.
    pub text: String,
    /// The sender's display name.
    pub name: Option<String>,
    /// The conversation that the message replies to, if the message identifies one.
    pub thread: Option<ConversationId>,
    /// Conversation attributes, which routing rules can read.
    pub attributes: Attributes,
}

impl InboundMessage {
    /// Returns what vouches for the sender's address.
    pub(crate) fn source(&self) -> VerificationSource {
        self.claim
            .as_ref()
            .map_or(VerificationSource::Provider, |claim| claim.email.source)
    }

    /// Returns the address that needs the answer, if it is not the sender's. It is never verified.
    pub(crate) fn requester(&self) -> Option<&str> {
        self.claim.as_ref()?.email.requester_address()
    }
}

/// An outbound message to one recipient on a channel.
#[derive(Clone, Debug)]
pub struct OutboundMessage {
    /// The conversation that the message belongs to.
    pub conversation: ConversationId,
    /// The sequence number of the message in the conversation.
    pub seq: Seq,
    /// Distinguishes the message from one with the same `seq` that was lost in a restore or a site failover.
    pub salt: u64,
    /// The sending channel account and the recipient's address.
    pub to: ChannelAddress,
    /// The whole message, before it is split into parts.
    pub content: Message,
    /// The ID under which the file in `content` is stored.
    pub file: Option<FileId>,
    /// Whether a bot or the system wrote the message.
    pub is_automatic: bool,
    /// Whether this is the first message of the conversation, so that the customer has not written yet.
    pub is_unsolicited: bool,
    /// For a reply in a live chat, the last entry that the customer has read. An email also carries the replies between
    /// that entry and this message.
    pub read_until: Option<Seq>,
    /// The recipient's name if the recipient is an external participant (a third party in the conversation). `None` for
    /// the customer.
    pub external: Option<String>,
    /// The conversation's text attributes, such as `subject`. They are filled in just before sending.
    pub attributes: BTreeMap<String, String>,
    /// The browser or device to notify. It is filled in just before sending.
    pub push_subscription: Option<PushSubscription>,
    /// The recipient's latest message, for a messaging service. It is filled in just before sending.
    pub last_inbound: Option<LastInbound>,
    /// The complete email if the account is a mailbox. It is filled in just before sending.
    pub email: Option<Arc<OutboundEmail>>,
}

/// An email that is ready to be encoded.
#[derive(Debug)]
pub struct OutboundEmail {
    /// The sender, recipients, subject, references and list of attachments.
    pub headers: routing::conversation::email::Email,
    /// The body as plain text, including the signature and quotes.
    pub text: String,
    /// The same body as an HTML document.
    pub html: String,
    /// The bytes of each of `headers.attachments`, in the same order.
    pub contents: Vec<Vec<u8>>,
    /// The recipients and files that were left out, each as its address or name and the reason.
    pub withheld: Vec<String>,
}

impl OutboundMessage {
    /// Returns a UUID for the part with this number. It is the same for every retry, and differs between messages, parts
    /// and recipients.
    pub fn idempotency_key(&self, part: usize) -> String {
        let recipient = self.external.as_ref().map_or(0, |_| provider_id("", &self.to.address));
        let position = (u128::from(self.seq) << 16) ^ part as u128 ^ (u128::from(recipient) << 48);
        uuid::Uuid::from_u128(self.conversation.0 ^ position ^ (u128::from(self.salt) << 80)).to_string()
    }
}

#[cfg(test)]
impl OutboundMessage {
    /// Returns a plain-text message for tests, with conversation ID 42 and sequence number 3.
    pub(super) fn example(to: &str, text: &str) -> Self {
        Self {
            conversation: ConversationId(42),
            seq: 3,
            salt: 0,
            to: ChannelAddress {
                account: "account".into(),
                address: to.into(),
            },
            content: Message {
                text: text.to_owned(),
                ..Message::default()
            },
            file: None,
            is_automatic: false,
            is_unsolicited: false,
            read_until: None,
            external: None,
            attributes: BTreeMap::new(),
            push_subscription: None,
            last_inbound: None,
            email: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_in_the_place_of_a_lost_one_has_another_key() {
        let lost = OutboundMessage::example("hana", "Hello");
        // A leader that runs release 1.0 derives the same key.
        assert_eq!(lost.idempotency_key(0), "00000000-0000-0000-0000-00000003002a");
        let later = OutboundMessage {
            salt: 1_800_000_000_000,
            ..lost.clone()
        };
        assert_ne!(later.idempotency_key(0), lost.idempotency_key(0));
    }
}
