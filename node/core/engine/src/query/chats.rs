//! Queries that find a customer's conversations on a messaging service.

use routing::conversation::channels::ProviderId;
use routing::conversation::chat::{ChatSummary, LastMessage};
use routing::ids::{ConversationId, CustomerId};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::{Replica, internal};

/// The number of a customer's latest conversations that are searched.
const SEARCHED_CONVERSATIONS_MAX: usize = 32;

/// Finds the conversation that an event from a messaging service belongs to. That is the one with the message `target`,
/// else the latest unresolved one that is answered from `account`, else the latest resolved one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FindChat {
    /// The IDs under which the customer may have conversations.
    pub customers: Vec<CustomerId>,
    /// The name of the channel account.
    pub account: String,
    /// The hash of the service's ID of an inbound or outbound message.
    pub target: Option<ProviderId>,
    /// Whether to search evicted conversations too, which may read the archive.
    pub evicted: EvictedChats,
}

/// Whether [`FindChat`] searches evicted conversations.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum EvictedChats {
    /// They are not searched.
    Excluded,
    /// They are searched, except for those that the archive cannot provide.
    IfReadable,
    /// They are searched, and the query fails if the archive cannot provide one.
    Required,
}

impl FindChat {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<ChatSummary>, EngineError> {
        let mut best: Option<ChatSummary> = None;
        let mut includes_evicted = self.evicted != EvictedChats::Excluded;
        let may_skip = self.evicted == EvictedChats::IfReadable;
        for id in latest(replica, &self.customers)? {
            // An evicted conversation is resolved, so it beats a later one only by having the target.
            let reads_stored = includes_evicted && (best.is_none() || self.target.is_some());
            let chat = match summary(replica, id, self.target, reads_stored) {
                Ok(Some(chat)) => chat,
                Ok(None) => continue,
                Err(EngineError::ArchiveCorrupt(_)) if may_skip => continue,
                // Each further read could wait for a timeout.
                Err(EngineError::ArchiveUnavailable(_) | EngineError::ArchiveBusy) if may_skip => {
                    includes_evicted = false;
                    continue;
                }
                Err(error) => return Err(error),
            };
            if chat.target.is_some() {
                return Ok(Some(chat));
            }
            let uses_account = chat.reach.as_ref().is_some_and(|reach| *reach.account == *self.account);
            if uses_account && best.as_ref().is_none_or(|best| chat.is_open && !best.is_open) {
                best = Some(chat);
            }
        }
        Ok(best)
    }
}

/// Returns the customer's latest message to the channel account from which a conversation is answered. If staff started
/// the conversation, that message is in an earlier one.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LastChatMessage(pub ConversationId);

impl LastChatMessage {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<LastMessage>, EngineError> {
        let Some(own) = summary(replica, self.0, None, true)? else {
            return Ok(None);
        };
        let Some(reach) = own.reach else { return Ok(None) };
        let uses_account = |message: &LastMessage| message.from.account == reach.account;
        if let Some(message) = own.last_message.filter(uses_account) {
            return Ok(Some(message));
        }
        for id in latest(replica, &[own.customer])? {
            let other = match summary(replica, id, None, true) {
                // A reply must not depend on the archive.
                Err(EngineError::ArchiveUnavailable(_) | EngineError::ArchiveBusy | EngineError::ArchiveCorrupt(_)) => {
                    break;
                }
                other => other?,
            };
            if let Some(message) = other.and_then(|other| other.last_message).filter(uses_account) {
                return Ok(Some(message));
            }
        }
        Ok(None)
    }
}

fn latest(replica: &Replica<'_>, customers: &[CustomerId]) -> Result<Vec<ConversationId>, EngineError> {
    let ids = replica.contacts().history(customers, None, SEARCHED_CONVERSATIONS_MAX);
    ids.map_err(internal)
}

fn summary(
    replica: &Replica<'_>,
    id: ConversationId,
    target: Option<ProviderId>,
    reads_stored: bool,
) -> Result<Option<ChatSummary>, EngineError> {
    match replica.with_tenant(|tenant| tenant.chat_summary(id, target))? {
        None if reads_stored => Ok(replica.closed(id)?.and_then(|closed| closed.chat_summary(target))),
        found => Ok(found),
    }
}
