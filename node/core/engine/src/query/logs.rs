//! Queries for a tenant's event feed and audit log.

use std::collections::{BTreeMap, BTreeSet};

use protocol::limits::PAGE_MAX;
use routing::command::Value;
use routing::event::feed::FeedItem;
use routing::event::{ConversationChange, Entry};
use routing::ids::{ConversationId, CustomerId, Millis};
use routing::platform::automation::ExternalEvent;
use routing::platform::contacts::{ContactUpdate, ContactUpdateRecord, FeedbackKind};
use routing::platform::keys::CustomerNumber;
use routing::state::Tenant;
use runtime::error::EngineError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::page::{Paged, page_read};
use super::replica::{Replica, internal};
use crate::store::tables::{AUDIT, CUSTOMERS, FEED, FeedData, FeedRow, fact_key, feed_key, read_plain};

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
    /// The hash under which the contact of a [`FeedItem::Customer`] is stored.
    pub contact: Option<CustomerNumber>,
    /// The contact update, survey response or order that the event refers to, unless it is erased.
    pub update: Option<ContactUpdateRecord>,
}

impl Paged for FeedRecord {
    fn text_bytes(&self) -> usize {
        let changed = |change: &ConversationChange| match change {
            ConversationChange::Attributes(values) => value_bytes(values),
            ConversationChange::Tags(tags) => tags.iter().map(String::len).sum(),
            ConversationChange::Disposition(Some(text)) | ConversationChange::Callback(Some(text)) => text.len(),
            _ => 0,
        };
        match (&self.item, self.update.as_ref().map(|record| &record.update)) {
            (FeedItem::Updated { changes, .. }, _) => changes.iter().map(changed).sum(),
            (FeedItem::External(Some(event)), _) => event.json.len(),
            (FeedItem::Feature(event), _) => event.json.len(),
            (_, Some(ContactUpdate::Fields(values))) => value_bytes(values),
            (_, Some(ContactUpdate::Feedback(feedback))) => match &feedback.kind {
                FeedbackKind::Survey { comments, .. } => comments.values().map(String::len).sum(),
                FeedbackKind::Order { id, .. } => id.len(),
                FeedbackKind::Review(_) => 0,
            },
            _ => self.entry.as_ref().map_or(0, Paged::text_bytes),
        }
    }
}

fn value_bytes(values: &BTreeMap<String, Option<Value>>) -> usize {
    let bytes = |(name, value): (&String, &Option<Value>)| match value {
        Some(Value::Text(text)) => name.len() + text.len(),
        _ => name.len(),
    };
    values.iter().map(bytes).sum()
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

/// The number of feed rows that one [`ExternalEvents`] query examines.
const EXTERNAL_SCAN_ROWS: usize = 10_000;
/// The size of the events at which a page of [`ExternalEvents`] ends, in bytes.
const EXTERNAL_PAGE_BYTES: usize = 256 << 10;

/// Searches a part of the feed for the CloudEvents about a contact. Unlike [`Feed`], it reads no transcripts.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExternalEvents {
    /// The contact's IDs. They select the events that name no conversation.
    pub customers: Vec<CustomerId>,
    /// The conversations whose events to return.
    pub conversations: BTreeSet<ConversationId>,
    /// The number of the last feed item that was examined, or 0 to start from the beginning.
    pub after: u64,
}

/// The result of [`ExternalEvents`].
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExternalEventPage {
    /// The events that are not erased, oldest first, each with the time of its arrival in Unix milliseconds.
    pub events: Vec<(Millis, ExternalEvent)>,
    /// The `after` of the next query, or `None` at the end of the feed.
    pub next: Option<u64>,
}

impl ExternalEvents {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<ExternalEventPage, EngineError> {
        let (_, last) = replica.with_tenant(Tenant::feed)?;
        let [from, until] = [self.after, last].map(|number| feed_key(replica.tenant, number.saturating_add(1)));
        let (mut page, mut bytes) = (ExternalEventPage::default(), 0);
        for (key, row) in replica.scan(FEED, &from, &until, EXTERNAL_SCAN_ROWS)? {
            let number = key.last_chunk().copied().map(u64::from_be_bytes);
            page.next = number.filter(|number| *number < last);
            let (at_ms, item, data): FeedRow = read_plain(&row).map_err(internal)?;
            let (FeedItem::External(_), Some(FeedData::Encrypted(encrypted))) = (item, data) else {
                continue;
            };
            let event = replica.decryptor.open::<ExternalEvent>(&encrypted).map_err(internal)?;
            if let Some(event) = event.filter(|event| self.selects(event)) {
                bytes += event.json.len();
                page.events.push((at_ms, event));
            }
            if bytes >= EXTERNAL_PAGE_BYTES {
                break;
            }
        }
        Ok(page)
    }

    fn selects(&self, event: &ExternalEvent) -> bool {
        match event.conversation {
            Some(id) => self.conversations.contains(&id),
            None => self.customers.contains(&event.customer),
        }
    }
}

/// Decodes a stored feed event and fills in its personal data. That data is stored separately so that it can be erased.
fn feed_record(replica: &Replica<'_>, key: &[u8], row: &[u8]) -> Result<FeedRecord, EngineError> {
    let (at_ms, mut item, data): FeedRow = read_plain(row).map_err(internal)?;
    let (mut entry, mut contact, mut update) = (None, None, None);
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
        FeedItem::Customer { customer } | FeedItem::CustomerImported { customer } => {
            if let Some(FeedData::Contact(number, index, place)) = data {
                contact = Some(number);
                if let Some(id) = replica.contacts().whose(number).map_err(internal)? {
                    *customer = id;
                }
                if let Some(row) = replica.get(CUSTOMERS, &fact_key(replica.tenant, number, index, place))? {
                    update = replica.decryptor.open::<ContactUpdateRecord>(&row).map_err(internal)?;
                }
            }
        }
        FeedItem::Updated { conversation, changes } => {
            if matches!(data, Some(FeedData::Encrypted(_))) || replica.keys().is_erased(*conversation) {
                *changes = decrypt(replica, *conversation, data)?.unwrap_or_default();
            }
            apply_redactions(replica, *conversation, changes)?;
        }
        FeedItem::External(event) => {
            if let Some(FeedData::Encrypted(row)) = data {
                *event = replica.decryptor.open(&row).map_err(internal)?;
            }
        }
        FeedItem::Feature(event) => {
            if let Some(FeedData::Encrypted(row)) = data {
                let json: Option<String> = replica.decryptor.open(&row).map_err(internal)?;
                std::sync::Arc::make_mut(event).json = json.unwrap_or_default();
            }
        }
        FeedItem::Survey { conversation } | FeedItem::Order { conversation } => {
            update = decrypt(replica, *conversation, data)?;
        }
        _ => {}
    }
    Ok(FeedRecord {
        number: key.last_chunk().copied().map_or(0, u64::from_be_bytes),
        at_ms,
        item,
        entry,
        contact,
        update,
    })
}

fn decrypt<T: DeserializeOwned>(
    replica: &Replica<'_>,
    id: ConversationId,
    data: Option<FeedData>,
) -> Result<Option<T>, EngineError> {
    match data {
        Some(FeedData::Encrypted(row)) => replica.decryptor.decrypt_for(id, &row).map_err(internal),
        _ => Ok(None),
    }
}

/// Replaces the attribute values in `changes` with the current ones if the conversation has a redaction, because an
/// earlier value may contain the redacted text.
fn apply_redactions(
    replica: &Replica<'_>,
    id: ConversationId,
    changes: &mut [ConversationChange],
) -> Result<(), EngineError> {
    for change in changes {
        if let ConversationChange::Attributes(values) = change
            && replica.keys().has_redactions(id)
        {
            let view = replica.conversation(id)?;
            for (name, value) in values {
                *value = view.as_ref().and_then(|view| view.attributes.get(name).cloned());
            }
        }
    }
    Ok(())
}

/// Returns the numbers of the first and the last retained audit record. The log is empty if the first is greater.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AuditRange;

impl AuditRange {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<(u64, u64), EngineError> {
        replica.with_tenant(Tenant::audit)
    }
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
