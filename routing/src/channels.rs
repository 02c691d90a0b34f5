//! Customers who are not connected: what comes from them by a channel's account, and what becomes of what is sent to them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::ids::{Channel, ConversationId, CustomerId, Seq};
use crate::limits::REMARK_MAX_BYTES;
use crate::payload::{Body, Schedule, Value};
use crate::settings::Classification;

/// The resource kind of channel accounts.
pub const ACCOUNT_KIND: &str = "channel";

/// Attribute with what a message is about, where its channel has such a thing: those about something else are another conversation.
pub const SUBJECT: &str = "subject";

/// Attribute of what a program wrote: why it is taken for that; otherwise false.
pub const AUTOMATIC: &str = "automatic";

/// Attribute with the address that a customer of the chat left.
pub const EMAIL: &str = "email";

/// Attribute of what began with a message to a customer who had not written: the name of its campaign.
pub const CAMPAIGN: &str = "staff.campaign";

/// Attribute of a telephone call: the name of its line. Nobody can change it.
pub const TELEPHONE_LINE: &str = "token.telephone_line";

/// Attribute of a chat whose customer and owner are in a call, with the epoch of that assignment: so it ends with a transfer.
pub const IN_CALL: &str = "staff.in_call";

/// Where a customer was last heard from.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ChannelAddress {
    /// The account: a resource of the kind `channel`.
    pub account: Arc<str>,
    /// Theirs there.
    pub address: Arc<str>,
}

/// The delivery state of one transcript entry, as [`crate::state::Tenant::route`] returns it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeliveryState<'a> {
    /// It must be sent to this address.
    Unsent(&'a ChannelAddress),
    /// It must not be sent: the provider accepted it, it failed, or it is not meant for the customer.
    Settled,
    /// It was written in a web chat, so the state does not track its delivery.
    Untracked,
}

/// A conversation that staff start with a customer who is reached through a channel account.
///
/// It is queued like any other conversation. The queue's greeting and offline message are left out, because the customer has not written.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)] // The other fields are those of `Command::StartConversation`.
pub struct OutboundStart {
    /// The account and address that messages are sent to. The account must exist.
    pub to: ChannelAddress,
    pub conversation: ConversationId,
    pub channel: Channel,
    pub customer: CustomerId,
    pub attributes: BTreeMap<String, Value>,
    pub tags: BTreeSet<String>,
    pub classification: Classification,
    pub message: Option<Body>,
    pub schedule: Option<Schedule>,
    pub callback: Option<String>,
}

/// What a provider calls a message, as a number ([`provider_id`]).
pub type ProviderId = u64;

/// Of what a provider calls a message at one of its accounts.
pub fn provider_id(account: &str, id: &str) -> ProviderId {
    xxhash_rust::xxh3::xxh3_64_with_seed(id.as_bytes(), xxhash_rust::xxh3::xxh3_64(account.as_bytes()))
}

/// Which message that was sent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs)]
pub enum SentMessage {
    Entry {
        conversation: ConversationId,
        seq: Seq,
    },
    /// As its provider calls it, to whom it went.
    ByProviderId {
        customer: CustomerId,
        id: ProviderId,
    },
}

/// What became of it. Each says more than the one before; a failure is final.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DeliveryStatus {
    /// The provider has taken it, and calls it this.
    Accepted(Option<ProviderId>),
    /// The customer's device has it.
    Delivered,
    /// They have read it.
    Read,
    /// They will not get it: why.
    Failed(String),
    /// Somebody who takes part beside them will not: who, and why.
    Missed(String),
}

impl DeliveryStatus {
    /// With as much of a reason as there is room for.
    #[must_use]
    pub fn fit(mut self) -> Self {
        if let Self::Failed(why) | Self::Missed(why) = &mut self {
            why.truncate(why.floor_char_boundary(REMARK_MAX_BYTES));
        }
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_reason_is_cut_between_characters() {
        let DeliveryStatus::Failed(why) = DeliveryStatus::Failed("届".repeat(REMARK_MAX_BYTES)).fit() else {
            unreachable!("it stays what it was")
        };
        assert!(why.len() <= REMARK_MAX_BYTES && why.len() > REMARK_MAX_BYTES - 3);
        assert_eq!(
            DeliveryStatus::Failed("no".to_owned()).fit(),
            DeliveryStatus::Failed("no".to_owned())
        );
    }
}
