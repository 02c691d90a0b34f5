//! Passes one tenant's applied events to a reader on any replica, so that it need not read them back from the feed's rows.

use std::collections::VecDeque;
use std::sync::{Arc, Weak};

use foldhash::HashMap;
use parking_lot::Mutex;
use routing::event::feed::FeedItem;
use routing::event::{Event, TenantEvent};
use routing::ids::TenantId;

use super::EventBatch;
use crate::store::log_encryption::content_of;

/// The estimated memory of one reader's batches at which the oldest are dropped.
const BYTES_MAX: usize = 32 << 20;
/// The assumed size of an imported transcript entry.
const IMPORTED_ENTRY_BYTES: usize = 1 << 10;

#[derive(Default)]
struct Queue {
    /// Each batch, after the number of the tenant's last feed item in it and its estimated size.
    batches: VecDeque<(u64, usize, Arc<EventBatch>)>,
    bytes: usize,
}

impl Queue {
    fn drop_while(&mut self, is_dropped: impl Fn(u64, usize) -> bool) {
        while let Some(&(end, bytes, _)) = self.batches.front()
            && is_dropped(end, self.bytes)
        {
            self.batches.pop_front();
            self.bytes -= bytes;
        }
    }
}

/// The latest batches that have feed items of one tenant. Any of them may be missing.
///
/// The batches hold plaintext, so read them whenever the feed grows, or drop the tail.
pub struct EventTail {
    queue: Arc<Mutex<Queue>>,
    pub(super) source: Weak<Tails>,
}

impl EventTail {
    /// Drops the batches up to feed item `after`. Returns the next one, after the number of its last feed item.
    pub(crate) fn advance(&self, after: u64) -> Option<(u64, Arc<EventBatch>)> {
        let mut queue = self.queue.lock();
        queue.drop_while(|end, _| end <= after);
        queue.batches.front().map(|(end, _, batch)| (*end, Arc::clone(batch)))
    }
}

/// The tails of one replica.
#[derive(Default)]
pub(super) struct Tails(Mutex<HashMap<TenantId, Vec<Weak<Mutex<Queue>>>>>);

impl Tails {
    pub(super) fn add(self: &Arc<Self>, tenant: TenantId) -> EventTail {
        let (queue, mut all) = (Arc::default(), self.0.lock());
        let queues = all.entry(tenant).or_default();
        queues.retain(|other| other.strong_count() > 0);
        queues.push(Arc::downgrade(&queue));
        let source = Arc::downgrade(self);
        EventTail { queue, source }
    }

    pub(super) fn push(&self, batch: &Arc<EventBatch>) {
        let (all, mut bytes) = (self.0.lock(), None);
        for &(tenant, end) in &batch.feed_ends {
            let is_item = |one: &TenantEvent| one.tenant == tenant && FeedItem::exists_for(&one.event);
            // Readers look only when the feed grows, so any other batch could stay for good.
            let queues = all.get(&tenant).filter(|_| batch.events.iter().any(is_item));
            for queue in queues.into_iter().flatten().filter_map(Weak::upgrade) {
                let bytes = *bytes.get_or_insert_with(|| estimated_bytes(batch));
                let mut queue = queue.lock();
                queue.batches.push_back((end, bytes, Arc::clone(batch)));
                queue.bytes += bytes;
                queue.drop_while(|_, total| total > BYTES_MAX);
            }
        }
    }

    pub(super) fn clear(&self) {
        for queue in self.0.lock().values().flatten().filter_map(Weak::upgrade) {
            *queue.lock() = Queue::default();
        }
    }
}

fn estimated_bytes(batch: &EventBatch) -> usize {
    let content = |one: &TenantEvent| match &one.event {
        Event::Imported { entries, .. } => entries.len() * IMPORTED_ENTRY_BYTES,
        other => content_of(other).map_or(0, <[u8]>::len),
    };
    // The vector also has room for the events that rejected commands did not emit.
    batch.events.capacity() * size_of::<TenantEvent>() + batch.events.iter().map(content).sum::<usize>()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::applied_events::EventFeed;

    #[test]
    fn unused_capacity_counts_toward_the_limit() {
        let (feed, tenant) = (EventFeed::default(), TenantId(1));
        let tail = feed.tail(tenant);
        for index in 1..=2 {
            let mut events = Vec::with_capacity(BYTES_MAX * 2 / 3 / size_of::<TenantEvent>());
            let event = Event::PolicyActivated { version: 1 };
            events.push(TenantEvent { tenant, event });
            feed.publish(index, events, vec![(tenant, index)]);
        }
        assert_eq!(tail.advance(0).map(|(end, _)| end), Some(2));
    }
}
