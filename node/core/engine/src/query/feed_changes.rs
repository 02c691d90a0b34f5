//! Tells the indexer and the search for repeat contacts what a tenant's feed items changed.
//!
//! The changes come from the applied events. The feed's rows are read only for items that an [`EventTail`] lacks.

use std::collections::BTreeMap;
use std::sync::Arc;

use routing::event::feed::FeedItem;
use routing::event::{Entry, Event};
use routing::ids::Millis;
use routing::platform::contacts::{ContactUpdate, ContactUpdateRecord};
use routing::platform::keys::CustomerNumber;
use routing::platform::repeats::Mark;
use runtime::error::EngineError;
use runtime::metrics;

use super::replica::{Replica, internal};
use crate::store::applied_events::{EventBatch, EventTail};
use crate::store::tables::{CUSTOMERS, FeedData, FeedRow, fact_key, read_plain};

/// A feed item, and the contact that it concerns.
pub(crate) struct FeedChange {
    pub number: u64,
    /// The item. It may lack its personal data.
    pub item: FeedItem,
    /// The contact that changed, if any.
    pub contact: Option<CustomerNumber>,
    /// Whether that contact was merged or split, and when. `None` if it was neither.
    pub merge: Option<(bool, Millis)>,
    /// The customer who made contact in the item's conversation, and the times of their first and last mark.
    pub contacted: Option<(CustomerNumber, Millis, Millis)>,
    /// The batch and position of the applied event, unless the item was read from its row.
    applied: Option<(Arc<EventBatch>, usize)>,
}

impl FeedChange {
    /// Returns the transcript entry that the item added, if it is in memory. A later item may have redacted it.
    pub(crate) fn entry(&self) -> Option<&Entry> {
        let (batch, place) = self.applied.as_ref()?;
        match &batch.events[*place].event {
            Event::Entry(entry) => Some(entry),
            _ => None,
        }
    }
}

fn merge_in(record: &ContactUpdateRecord) -> Option<(bool, Millis)> {
    match record.update {
        ContactUpdate::Merge { merged, .. } => Some((merged, record.at_ms)),
        _ => None,
    }
}

impl Replica<'_> {
    /// Returns about `limit` of the first changes in `(after, last]`. `last` must be a number at which the feed has
    /// ended. The row store has everything that they wrote.
    pub(crate) fn feed_changes(
        &self,
        tail: Option<&EventTail>,
        (after, last): (u64, u64),
        limit: usize,
    ) -> Result<Vec<FeedChange>, EngineError> {
        let (mut changes, mut read, mut missing) = (Vec::new(), after, limit);
        while let Some((end, batch)) = tail.and_then(|tail| tail.advance(read))
            && end <= last
            && changes.len() < limit
        {
            let (count, applied) = self.applied_changes(&batch, end);
            let before = end.saturating_sub(count);
            if before > read {
                missing = (before - read).min(limit as u64) as usize;
                break;
            }
            changes.extend(applied.filter(|change| change.number > read));
            read = end;
        }
        if changes.is_empty() && after < last {
            changes = self.stored_events(after, last, missing)?;
            metrics::feed_items_read("rows", changes.len());
        } else if !changes.is_empty() {
            self.wait_for_applied_rows()?;
            metrics::feed_items_read("applied", changes.len());
        }
        Ok(changes)
    }

    /// Waits until the row store has the rows of everything that the state has applied.
    pub(crate) fn wait_for_applied_rows(&self) -> Result<(), EngineError> {
        let index = self.state.read().index();
        self.wait_for_rows(index)
    }

    /// Counts and returns the tenant's changes in a batch whose last feed item has the number `end`.
    fn applied_changes(&self, batch: &Arc<EventBatch>, end: u64) -> (u64, impl Iterator<Item = FeedChange>) {
        let (mut count, mut contacted) = (0, BTreeMap::new());
        let events = batch.events.iter().enumerate();
        let events = events.filter(|(_, one)| one.tenant == self.tenant);
        for (_, one) in events.clone() {
            if let Event::Marked {
                conversation,
                customer,
                at_ms,
                mark,
            } = &one.event
            {
                let marks = contacted.entry(*conversation);
                let marks = marks.and_modify(|(.., until_ms): &mut (_, _, Millis)| *until_ms = *at_ms);
                if *mark == Mark::Contacted {
                    marks.or_insert((*customer, *at_ms, *at_ms));
                }
            }
            count += u64::from(FeedItem::exists_for(&one.event));
        }
        let numbers = end.saturating_sub(count) + 1..;
        let items = events.filter_map(|(place, one)| Some((place, FeedItem::of(&one.event)?)));
        let change = move |(number, (place, item)): (u64, (usize, FeedItem))| {
            let contacted = item.conversation().and_then(|id| contacted.get(&id).copied());
            let contact = match &item {
                FeedItem::Customer { customer } | FeedItem::CustomerImported { customer } => {
                    Some(self.keys().customer(customer))
                }
                FeedItem::Imported { .. } => contacted.map(|(customer, ..)| customer),
                _ => None,
            };
            let merge = match &batch.events[place].event {
                Event::Customer(record) => merge_in(record),
                _ => None,
            };
            FeedChange {
                number,
                item,
                contact,
                merge,
                contacted,
                applied: Some((Arc::clone(batch), place)),
            }
        };
        (count, numbers.zip(items).map(change))
    }

    /// Returns up to `limit` changes with numbers in `(after, last]` from the feed's rows.
    pub(crate) fn stored_events(&self, after: u64, last: u64, limit: usize) -> Result<Vec<FeedChange>, EngineError> {
        let mut changes = Vec::new();
        for (key, row) in self.feed_rows(after, last, limit)? {
            let (_, item, data): FeedRow = read_plain(&row).map_err(internal)?;
            let (mut contact, mut merge, mut contacted) = (None, None, None);
            match data {
                Some(FeedData::Contact(customer, index, place)) => {
                    contact = Some(customer);
                    merge = self.merge_update(customer, index, place)?;
                }
                Some(FeedData::Contacted(customer, from_ms, until_ms)) => {
                    contact = matches!(item, FeedItem::Imported { .. }).then_some(customer);
                    contacted = Some((customer, from_ms, until_ms));
                }
                Some(FeedData::Encrypted(_)) | None => {}
            }
            changes.push(FeedChange {
                number: key.last_chunk().copied().map_or(0, u64::from_be_bytes),
                item,
                contact,
                merge,
                contacted,
                applied: None,
            });
        }
        Ok(changes)
    }

    /// Returns whether a stored contact update merged or split contacts and when, or `None` if it did neither.
    pub(super) fn merge_update(
        &self,
        customer: CustomerNumber,
        index: u64,
        place: u32,
    ) -> Result<Option<(bool, Millis)>, EngineError> {
        let Some(row) = self.get(CUSTOMERS, &fact_key(self.tenant, customer, index, place))? else {
            return Ok(None);
        };
        let record: Option<ContactUpdateRecord> = self.decryptor.open(&row).map_err(internal)?;
        Ok(record.as_ref().and_then(merge_in))
    }

    /// Returns the time of the first stored feed item in `(after, last]`.
    pub(crate) fn feed_time_after(&self, after: u64, last: u64) -> Result<Option<Millis>, EngineError> {
        let rows = self.feed_rows(after, last, 1)?;
        let first = rows.first().map(|(_, row)| read_plain::<FeedRow>(row)).transpose();
        Ok(first.map_err(internal)?.map(|(at_ms, ..)| at_ms))
    }
}
