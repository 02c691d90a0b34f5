//! Queries for a tenant's event feed and audit log.

use protocol::limits::PAGE_MAX;
use routing::event::Entry;
use routing::feed::FeedItem;
use routing::ids::Millis;
use routing::keys::CustomerNumber;
use routing::state::Tenant;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::page::{Paged, page_read};
use super::replica::{Replica, internal};
use crate::store::tables::{AUDIT, FEED, feed_key, read_plain};

/// Returns a page of the event feed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Feed {
    /// The sequence number of the last event that the caller has seen, or 0 to start from the beginning.
    pub after: u64,
    /// The maximum page size.
    pub limit: usize,
}

/// A page of a tenant's event feed and the range of retained events, as returned by [`Feed`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedPage {
    /// The number of the oldest retained event.
    pub first: u64,
    /// The number of the newest event.
    pub last: u64,
    /// The events of this page, in order.
    pub items: Vec<FeedRecord>,
}

/// An event in the feed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FeedRecord {
    /// The event's number. Numbers start at 1 and have no gaps.
    pub number: u64,
    /// The time of the event, in Unix milliseconds.
    pub at_ms: Millis,
    /// The kind of event and the conversation, agent, customer or resource that it concerns.
    pub item: FeedItem,
    /// The transcript entry that the event refers to, unless it is erased.
    pub entry: Option<Entry>,
}

impl Paged for FeedRecord {
    fn text_bytes(&self) -> usize {
        self.entry.as_ref().map_or(0, Paged::text_bytes)
    }
}

impl Feed {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<FeedPage, EngineError> {
        let (first, last) = replica.with_tenant(Tenant::feed)?;
        // The rows may be ahead of the state.
        let [from, until] = [self.after, last].map(|number| feed_key(replica.tenant, number.saturating_add(1)));
        let found = replica.scan(FEED, &from, &until, self.limit.clamp(1, PAGE_MAX))?;
        let items = page_read(
            found.iter().map(|(key, row)| feed_record(replica, key, row)),
            self.limit,
        )?;
        Ok(FeedPage { first, last, items })
    }
}

/// Decodes a stored feed event and fills in its personal data. That data is stored separately so that it can be erased.
fn feed_record(replica: &Replica<'_>, key: &[u8], row: &[u8]) -> Result<FeedRecord, EngineError> {
    let (at_ms, mut item, contact): (Millis, FeedItem, Option<CustomerNumber>) = read_plain(row).map_err(internal)?;
    let mut entry = None;
    match &mut item {
        FeedItem::Entry { conversation, seq } | FeedItem::Redacted { conversation, seq } => {
            entry = replica.entry(*conversation, *seq)?;
        }
        FeedItem::Started {
            conversation, customer, ..
        } => {
            let view = replica.conversation(*conversation)?;
            *customer = view.map_or_else(|| customer.clone(), |view| view.customer);
        }
        FeedItem::Customer { customer } => {
            let id = contact.map(|number| replica.contacts().whose(number)).transpose();
            *customer = id.map_err(internal)?.flatten().unwrap_or_else(|| customer.clone());
        }
        _ => {}
    }
    Ok(FeedRecord {
        number: key.last_chunk().copied().map_or(0, u64::from_be_bytes),
        at_ms,
        item,
        entry,
    })
}

/// Returns a page of the audit log, one JSON line per record.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AuditLog {
    /// The sequence number of the last audit record that the caller has seen, or 0 to start from the beginning.
    pub after: u64,
    /// The maximum page size.
    pub limit: usize,
}

impl AuditLog {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<String>, EngineError> {
        // The rows may be ahead of the state, and expired rows may not be deleted yet.
        let (first, last) = replica.with_tenant(Tenant::audit)?;
        let from = feed_key(replica.tenant, self.after.saturating_add(1).max(first));
        let until = feed_key(replica.tenant, last.saturating_add(1));
        let found = replica.scan(AUDIT, &from, &until, self.limit.clamp(1, PAGE_MAX))?;
        page_read(found.iter().map(|(_, row)| read_plain(row)), self.limit).map_err(internal)
    }
}
