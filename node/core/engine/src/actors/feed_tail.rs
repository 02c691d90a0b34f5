//! Gives a subscription the newest items of its tenant's feed without reading or decrypting rows.

use std::sync::Arc;

use routing::event::Event;
use routing::event::feed::FeedItem;
use routing::ids::TenantId;
use tokio::sync::broadcast::Receiver;
use tokio::sync::broadcast::error::TryRecvError;

use crate::query::FeedRecord;
use crate::store::applied_events::EventBatch;

/// A lossy stream of feed items. It keeps the shard's events in memory until they are taken, so poll it regularly.
pub struct FeedTail {
    pub(super) tenant: TenantId,
    pub(super) batches: Receiver<Arc<EventBatch>>,
}

impl FeedTail {
    /// Returns the consecutive items that were applied since the last call. Items before them may have been dropped, and
    /// must then be read from storage. The records have the current time and no `contact`.
    pub fn take(&mut self) -> Vec<FeedRecord> {
        let (mut records, at_ms) = (Vec::<FeedRecord>::new(), runtime::clock::now_ms());
        loop {
            let batch = match self.batches.try_recv() {
                Ok(batch) => batch,
                Err(TryRecvError::Lagged(_)) => continue,
                Err(TryRecvError::Empty | TryRecvError::Closed) => return records,
            };
            let Some(&(_, end)) = batch.feed_ends.iter().find(|(tenant, _)| *tenant == self.tenant) else {
                continue;
            };
            let events = batch.events.iter().filter(|one| one.tenant == self.tenant);
            let items: Vec<_> = events
                .filter_map(|one| Some((FeedItem::of(&one.event)?, &one.event)))
                .collect();
            let before = end.saturating_sub(items.len() as u64);
            if records.last().is_some_and(|last| last.number != before) {
                records.clear();
            }
            for (number, (item, event)) in (before + 1..).zip(items) {
                let (entry, update) = match event {
                    Event::Entry(entry) => (Some(entry.clone()), None),
                    Event::Redacted { entry, .. } | Event::Edited { entry, .. } => (Some((**entry).clone()), None),
                    Event::Customer(update) => (None, Some((**update).clone())),
                    _ => (None, None),
                };
                records.push(FeedRecord {
                    number,
                    at_ms,
                    item,
                    entry,
                    contact: None,
                    update,
                });
            }
        }
    }
}
