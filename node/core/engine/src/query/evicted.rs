//! Queries that find what a command needs of a conversation that is no longer in memory.

use routing::conversation::channels::{ChannelAddress, ProviderId};
use routing::event::ClosedConversation;
use routing::ids::{ConversationId, CustomerId, Seq};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::{Replica, internal};

/// The number of a customer's latest conversations that are searched for a provider's message ID.
const SEARCHED_CONVERSATIONS_MAX: usize = 50;

/// Returns the stored form of a closed conversation, from which it can be restored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StoredConversation(pub ConversationId);

impl StoredConversation {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<ClosedConversation>, EngineError> {
        replica.closed(self.0)
    }
}

/// Returns the address at which a conversation's customer receives replies, also after the conversation was evicted.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ReplyAddress(pub ConversationId);

impl ReplyAddress {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<ChannelAddress>, EngineError> {
        match replica.with_tenant(|tenant| tenant.conversation(self.0).map(|_| tenant.reach(self.0).cloned()))? {
            Some(reach) => Ok(reach),
            None => Ok(replica.closed(self.0)?.and_then(|closed| closed.reach())),
        }
    }
}

/// Finds an outbound message in a customer's latest stored conversations by the ID that its provider gave it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SentByProvider {
    /// The customer to whom the message was sent.
    pub customer: CustomerId,
    /// The hash of the provider's message ID.
    pub id: ProviderId,
}

impl SentByProvider {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<(ConversationId, Seq)>, EngineError> {
        let ids = replica
            .contacts()
            .history(&[self.customer], None, SEARCHED_CONVERSATIONS_MAX);
        for conversation in ids.map_err(internal)? {
            if let Some(seq) = replica
                .closed(conversation)?
                .and_then(|closed| closed.sent_message(self.id))
            {
                return Ok(Some((conversation, seq)));
            }
        }
        Ok(None)
    }
}
