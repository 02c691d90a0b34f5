//! Queries for copying a tenant's objects to another system. They return only keys: those of all objects, or of the
//! objects that a part of the feed changed.

use std::collections::BTreeSet;

use routing::event::ConversationChange;
use routing::event::feed::FeedItem;
use routing::ids::{ConversationId, CustomerId, Millis};
use routing::platform::keys::CustomerNumber;
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::{Replica, internal};
use crate::store::tables::{FeedData, FeedRow, read_plain};

/// The number of feed events that one query examines.
const EVENTS_MAX: usize = 5_000;

/// Returns a page of the IDs of all conversations, including archived ones, in ascending order.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AllConversationIds {
    /// The last ID of the previous page.
    pub after: Option<ConversationId>,
    /// The maximum page size.
    pub limit: usize,
}

impl AllConversationIds {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<ConversationId>, EngineError> {
        let from = ConversationId(self.after.map_or(0, |after| after.0.saturating_add(1)));
        // A conversation is stored before it leaves memory, so this order of reads misses none.
        let mut ids: BTreeSet<_> =
            replica.with_tenant(|tenant| tenant.conversation_ids(from).take(self.limit).collect())?;
        ids.extend(replica.closed_ids(self.after, self.limit)?);
        Ok(ids.into_iter().take(self.limit).collect())
    }
}

/// Returns a page of the primary IDs of all contacts and companies. Only an empty page is the last.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AllContactIds {
    /// The last number of the previous page.
    pub after: Option<CustomerNumber>,
    /// The maximum page size.
    pub limit: usize,
}

impl AllContactIds {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<(CustomerNumber, CustomerId)>, EngineError> {
        let page = replica.contacts_after(self.after, self.limit)?.into_iter();
        Ok(page.map(|(number, profile)| (number, profile.customer)).collect())
    }
}

/// Returns what retention has erased, as `(rule, from_ms, until_ms)`. The times are those in the conversations' IDs,
/// and `until_ms` is exclusive.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ExpiredPeriods;

impl ExpiredPeriods {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<(u32, Millis, Millis)>, EngineError> {
        let mut periods = Vec::new();
        for expiry in replica.keys().expiries() {
            let mut from_ms = 0;
            for until_ms in expiry.kept_ms.into_iter().chain([expiry.before_ms]) {
                if from_ms < until_ms {
                    periods.push((expiry.rule.0, from_ms, until_ms));
                }
                from_ms = until_ms + 1;
            }
        }
        Ok(periods)
    }
}

/// The objects that [`ChangedObjects`] looks for.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum ObjectClass {
    /// Conversations.
    Conversations,
    /// Contacts.
    Contacts,
    /// Companies.
    Companies,
    /// The resources of one kind.
    Resources(String),
}

/// An object that changed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ChangedObject {
    /// A conversation, and whether it moved to another queue.
    Conversation(ConversationId, bool),
    /// A contact or company, with its primary ID.
    Contact(CustomerNumber, CustomerId),
    /// A contact, and the one that it is now part of.
    MergedContact(CustomerNumber, CustomerNumber),
    /// An erased contact or company.
    ErasedContact(CustomerNumber),
    /// A resource's name.
    Resource(String),
}

/// Returns the objects that the first events in `(after, last]` changed, and the number of the last event examined.
/// It stops at a missing event.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ChangedObjects {
    /// The objects to look for.
    pub class: ObjectClass,
    /// The number of the last event to skip.
    pub after: u64,
    /// The end of the feed according to an earlier query, so that this query's keys and rows reflect every event.
    pub last: u64,
    /// The number of objects after which no further event is examined.
    pub limit: usize,
}

impl ChangedObjects {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<(Vec<ChangedObject>, u64), EngineError> {
        let (mut objects, mut examined) = (BTreeSet::new(), self.after);
        for (key, row) in replica.feed_rows(self.after, self.last, EVENTS_MAX)? {
            let number = key.last_chunk().copied().map(u64::from_be_bytes);
            if objects.len() >= self.limit || number != Some(examined + 1) {
                break;
            }
            examined += 1;
            let (_, item, data): FeedRow = read_plain(&row).map_err(internal)?;
            self.collect(replica, (&item, data.as_ref()), &mut objects)?;
        }
        Ok((objects.into_iter().collect(), examined))
    }

    fn collect(
        &self,
        replica: &Replica<'_>,
        event: StoredItem<'_>,
        objects: &mut BTreeSet<ChangedObject>,
    ) -> Result<(), EngineError> {
        match (&self.class, event) {
            (ObjectClass::Conversations, (item, _)) => {
                if let Some(id) = item.conversation() {
                    objects.remove(&ChangedObject::Conversation(id, false));
                    let has_moved = objects.contains(&ChangedObject::Conversation(id, true))
                        || is_move(&changes_of(replica, event)?);
                    objects.insert(ChangedObject::Conversation(id, has_moved));
                }
            }
            (ObjectClass::Resources(kind), (FeedItem::Resource { resource, .. }, _)) if resource.kind == *kind => {
                objects.insert(ChangedObject::Resource(resource.name.clone()));
            }
            (ObjectClass::Resources(_), _) => {}
            (_, (FeedItem::CustomerErased { number }, _)) => {
                objects.insert(ChangedObject::ErasedContact(*number));
            }
            (class, (_, Some(FeedData::Contact(number, index, place)))) => {
                let mut customers = Vec::from_iter(replica.contacts().whose(*number).map_err(internal)?);
                if replica.merge_update(*number, *index, *place)?.is_some() {
                    customers = replica.related_customers(*number)?;
                }
                customers.retain(|customer| customer.is_company() == matches!(class, ObjectClass::Companies));
                for customer in &customers {
                    add_contact(replica, customer, objects)?;
                }
            }
            (ObjectClass::Contacts, _) => {
                if let Some(customer) = affected_customer(replica, event)? {
                    add_contact(replica, &customer, objects)?;
                }
            }
            (ObjectClass::Companies, _) => {}
        }
        Ok(())
    }
}

type StoredItem<'a> = (&'a FeedItem, Option<&'a FeedData>);

fn changes_of(replica: &Replica<'_>, event: StoredItem<'_>) -> Result<Vec<ConversationChange>, EngineError> {
    match event {
        (FeedItem::Updated { conversation, .. }, Some(FeedData::Encrypted(row))) => {
            let changes = replica.decryptor.decrypt_for(*conversation, row).map_err(internal)?;
            Ok(changes.unwrap_or_default())
        }
        (FeedItem::Updated { changes, .. }, _) => Ok(changes.clone()),
        _ => Ok(Vec::new()),
    }
}

fn is_move(changes: &[ConversationChange]) -> bool {
    // Only a new conversation's first update sets its number.
    changes
        .iter()
        .any(|change| matches!(change, ConversationChange::Queue(_)))
        && !changes
            .iter()
            .any(|change| matches!(change, ConversationChange::Number(_)))
}

/// Returns the customer whose contact a conversation's event may have created, changed or revealed to a queue.
fn affected_customer(replica: &Replica<'_>, event: StoredItem<'_>) -> Result<Option<CustomerId>, EngineError> {
    use ConversationChange::{Attributes, Customer, Queue};
    if let (_, Some(FeedData::Contacted(number, ..))) = event {
        return replica.contacts().whose(*number).map_err(internal);
    }
    let is_relevant = matches!(event.0, FeedItem::Started { .. } | FeedItem::Imported { .. })
        || (changes_of(replica, event)?.iter()).any(|change| matches!(change, Attributes(_) | Customer(_) | Queue(_)));
    match event.0.conversation().filter(|_| is_relevant) {
        Some(id) => Ok(replica.conversation(id)?.map(|view| view.customer)),
        None => Ok(None),
    }
}

fn add_contact(
    replica: &Replica<'_>,
    customer: &CustomerId,
    objects: &mut BTreeSet<ChangedObject>,
) -> Result<(), EngineError> {
    let primary = replica.contacts().primary(customer).map_err(internal)?;
    let number = replica.contact_key(&primary);
    if primary != *customer {
        objects.insert(ChangedObject::MergedContact(replica.contact_key(customer), number));
    }
    objects.insert(ChangedObject::Contact(number, primary));
    Ok(())
}
