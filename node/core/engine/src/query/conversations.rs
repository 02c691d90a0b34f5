//! Queries for conversations and their transcripts.

use protocol::limits::PAGE_MAX;
use routing::event::{ConversationView, Entry};
use routing::ids::{AgentId, ConversationId, CustomerId, Millis, QueueId, Seq};
use routing::platform::keys::{KeyPath, Seed};
use runtime::error::EngineError;
use runtime::limits::{ENTRIES_PAGE_MAX, GATEWAY_CLOCK_SKEW_MS};
use serde::{Deserialize, Serialize};

use super::page::{page_of, page_read};
use super::replica::Replica;

/// Returns a conversation, whether open, closed or archived.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Conversation(pub ConversationId);

impl Conversation {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<ConversationView>, EngineError> {
        replica.conversation(self.0)
    }
}

/// Returns a page of the conversations that are in memory, ordered by ID.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Conversations {
    /// The conversations to include.
    pub filter: ConversationFilter,
    /// The ID of the last conversation on the previous page, or `None` for the first page.
    pub after: Option<ConversationId>,
    /// The maximum page size.
    pub limit: usize,
}

/// A filter for [`Conversations`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ConversationFilter {
    /// All conversations.
    All,
    /// A customer's conversations that are in memory, which include all open ones.
    Customer(CustomerId),
    /// A customer's open and recently closed conversations, including evicted ones.
    RecentOfCustomer(CustomerId),
    /// The conversations that an agent is involved in, for example as assignee, offer recipient or participant.
    Agent(AgentId),
    /// The conversations in a queue that are waiting for an agent or are being offered to one.
    Queue(QueueId),
}

impl Conversations {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ConversationView>, EngineError> {
        let (after, limit) = (self.after, self.limit.clamp(1, PAGE_MAX));
        let later = |id: &ConversationId| after.is_none_or(|after| *id > after);
        if let ConversationFilter::RecentOfCustomer(customer) = &self.filter {
            let at_ms = replica.state.read().at_ms();
            let mut ids = replica.with_tenant(|tenant| {
                let mut ids = tenant.recently_evicted(customer, at_ms);
                ids.extend(tenant.conversations_of_customer(customer));
                ids
            })?;
            ids.sort_unstable();
            let views = ids.into_iter().filter(later);
            return page_read(views.filter_map(|id| replica.conversation(id).transpose()), limit);
        }
        replica.with_tenant(|tenant| {
            let views = |ids: &mut dyn Iterator<Item = ConversationId>| -> Vec<ConversationView> {
                page_of(ids.filter(later).filter_map(|id| tenant.conversation(id)), limit)
            };
            match &self.filter {
                ConversationFilter::All => page_of(tenant.conversations(after), limit),
                ConversationFilter::Customer(customer) | ConversationFilter::RecentOfCustomer(customer) => {
                    views(&mut tenant.conversations_of_customer(customer))
                }
                ConversationFilter::Agent(agent) => views(&mut tenant.conversations_of_agent(*agent)),
                ConversationFilter::Queue(queue) => {
                    let mut ids: Vec<ConversationId> = tenant.conversations_in_queue(*queue).filter(later).collect();
                    if ids.len() > limit {
                        ids.select_nth_unstable(limit);
                        ids.truncate(limit);
                    }
                    ids.sort_unstable();
                    views(&mut ids.into_iter())
                }
            }
        })
    }
}

/// Returns a page of the closed conversations that started in a period, ordered by ID.
///
/// The period is widened by the allowed clock skew. Filter by `started_at_ms` for exact bounds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClosedConversations {
    /// The start of the period in Unix milliseconds, inclusive.
    pub from_ms: Millis,
    /// The end of the period in Unix milliseconds, exclusive.
    pub until_ms: Millis,
    /// The ID of the last conversation on the previous page, or `None` for the first page.
    pub after: Option<ConversationId>,
    /// The maximum page size.
    pub limit: usize,
}

impl ClosedConversations {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ConversationView>, EngineError> {
        let limit = self.limit.clamp(1, PAGE_MAX);
        let from = self.after.map_or_else(
            || dated_from(self.from_ms.saturating_sub(GATEWAY_CLOCK_SKEW_MS)),
            |after| ConversationId(after.0.saturating_add(1)),
        );
        let until = dated_from(self.until_ms.saturating_add(GATEWAY_CLOCK_SKEW_MS));
        let ids = replica.closed_ids_in((from, until), limit)?;
        let views = ids.into_iter().filter_map(|id| replica.closed(id).transpose());
        page_read(views.map(|closed| closed.map(|closed| closed.view)), limit)
    }
}

/// Returns the lowest conversation ID with the timestamp `at_ms`. IDs are UUIDv7, so they sort by the clock of the node
/// that generated them.
pub fn dated_from(at_ms: Millis) -> ConversationId {
    ConversationId(u128::from(at_ms.min((1 << 48) - 1)) << 80)
}

/// Returns a page of a conversation's transcript, in order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Entries {
    /// The conversation to read.
    pub conversation: ConversationId,
    /// The sequence number of the last entry on the previous page, or 0 for the first page.
    pub after: Seq,
    /// The maximum page size.
    pub limit: usize,
}

impl Entries {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<Entry>, EngineError> {
        let entries = replica.entries(self.conversation, self.after, self.limit.clamp(1, ENTRIES_PAGE_MAX))?;
        Ok(page_of(entries.into_iter(), self.limit))
    }
}

/// Returns the key that encrypts a conversation's data outside the cluster, or `None` if the conversation is erased or
/// the tenant has no keys.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ConversationKey(pub ConversationId);

impl ConversationKey {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Option<Seed>, EngineError> {
        Ok(replica.decryptor.keys().key(KeyPath::conversation(self.0)))
    }
}

/// Returns the size of the tenant's archive.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ArchiveUsage;

/// The size of a tenant's archive, as returned by [`ArchiveUsage`]. Each pair is a number of items and of bytes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ArchiveSize {
    /// The segments. A conversation that is in several counts once for each.
    pub conversations: (u64, u64),
    /// The objects with report rows and presence changes.
    pub reports: (u64, u64),
}

impl ArchiveUsage {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<ArchiveSize, EngineError> {
        let mut size = ArchiveSize::default();
        for object in replica.catalog()?.iter() {
            let (items, bytes) = match object.partition() {
                Some(_) => &mut size.conversations,
                None => &mut size.reports,
            };
            *items += u64::from(object.items);
            *bytes += object.bytes;
        }
        Ok(size)
    }
}
