//! Passes events, in log order, from a replica's state machine to the task that supervises the shard's actors, and
//! to the readers of an [`EventTail`].

mod tail;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use routing::event::TenantEvent;
use routing::ids::TenantId;
use runtime::limits::EVENTS_PENDING_MAX;
use tokio::sync::Notify;

pub use self::tail::EventTail;
use self::tail::Tails;

/// The events produced by applying one Raft log entry.
#[derive(Debug)]
pub struct EventBatch {
    /// The log index of the entry.
    pub index: u64,
    /// The events that applying the entry produced, in order.
    pub events: Vec<TenantEvent>,
    /// The number of the newest feed item after the entry, for each tenant that had a command in it.
    pub feed_ends: Vec<(TenantId, u64)>,
    /// The tenant that requested this batch as a marker, or `None` for an ordinary batch. A marker has no events. It
    /// tells the tenant's queue manager that all earlier events have been delivered.
    pub mark: Option<TenantId>,
    /// The tenant that the shard has started or stopped serving because of a move. Such a batch has no events.
    pub moved: Option<TenantId>,
}

/// An update that the shard's supervisor receives from an [`EventFeed`].
#[derive(Debug)]
pub enum EventFeedUpdate {
    /// The pending event batches, in log order.
    Batches(Vec<Arc<EventBatch>>),
    /// Events were lost because the queue overflowed or a snapshot was installed. The shard's actors must restart and
    /// reload the routing state.
    StartAgain,
}

/// A bounded queue that passes events from the state machine to the shard's supervisor task. Publishing never blocks.
/// Clones share the same queue.
#[derive(Clone, Default)]
pub struct EventFeed {
    inner: Arc<Inner>,
}

#[derive(Default)]
struct Inner {
    pending: Mutex<Pending>,
    arrived: Notify,
    checkpoint_written: Notify,
    tails: Arc<Tails>,
}

#[derive(Default)]
struct Pending {
    open: bool,
    last_index: u64,
    start_again: bool,
    batches: VecDeque<Arc<EventBatch>>,
    checkpointed: BTreeSet<TenantId>,
}

impl EventFeed {
    /// Queues the events of log entry `index` if the feed is open. Call this while holding the routing state's lock.
    ///
    /// If the queue is full, all pending batches are dropped and the reader receives [`EventFeedUpdate::StartAgain`].
    /// Returns the batch, or `None` if there are no events.
    pub fn publish(
        &self,
        index: u64,
        events: Vec<TenantEvent>,
        feed_ends: Vec<(TenantId, u64)>,
    ) -> Option<Arc<EventBatch>> {
        let mut pending = self.inner.pending.lock();
        pending.last_index = index;
        if events.is_empty() {
            return None;
        }
        let batch = Arc::new(EventBatch {
            index,
            events,
            feed_ends,
            mark: None,
            moved: None,
        });
        self.inner.tails.push(&batch);
        if !pending.open {
            return Some(batch);
        }
        if pending.batches.len() >= EVENTS_PENDING_MAX {
            pending.batches.clear();
            pending.start_again = true;
        }
        if !pending.start_again {
            pending.batches.push_back(Arc::clone(&batch));
        }
        drop(pending);
        self.inner.arrived.notify_one();
        Some(batch)
    }

    /// Returns a tail of the tenant's events from now on. It works whether or not the feed is open.
    pub fn tail(&self, tenant: TenantId) -> EventTail {
        self.inner.tails.add(tenant)
    }

    /// Returns whether `tail` comes from this feed.
    pub(crate) fn has_tail(&self, tail: &EventTail) -> bool {
        std::ptr::eq(tail.source.as_ptr(), Arc::as_ptr(&self.inner.tails))
    }

    /// Queues a marker behind all events published so far. When the marker arrives, the tenant's queue manager knows
    /// that it has caught up.
    pub fn mark(&self, tenant: TenantId) {
        self.push_marker(Some(tenant), None);
    }

    /// Queues the notice that the shard has started or stopped serving a tenant.
    pub(super) fn moved(&self, tenant: TenantId) {
        self.push_marker(None, Some(tenant));
    }

    fn push_marker(&self, mark: Option<TenantId>, moved: Option<TenantId>) {
        let mut pending = self.inner.pending.lock();
        if pending.open && !pending.start_again {
            let index = pending.last_index;
            pending.batches.push_back(Arc::new(EventBatch {
                index,
                events: Vec::new(),
                feed_ends: Vec::new(),
                mark,
                moved,
            }));
        }
        drop(pending);
        self.inner.arrived.notify_one();
    }

    /// Signals that one of the tenant's checkpoints, such as a webhook's position in the event feed, is being written.
    /// Call this while holding the routing state's lock.
    ///
    /// Writing a checkpoint produces no event. Without this signal, a subscriber would not notice when an operator
    /// rewinds its checkpoint.
    pub fn checkpointed(&self, tenant: TenantId) {
        let mut pending = self.inner.pending.lock();
        if pending.open {
            pending.checkpointed.insert(tenant);
            self.inner.checkpoint_written.notify_one();
        }
    }

    /// Waits until [`Self::checkpointed`] is called, then returns the tenants whose checkpoints were written since this
    /// method last returned. This method is cancel safe.
    pub async fn take_checkpointed(&self) -> BTreeSet<TenantId> {
        self.inner.checkpoint_written.notified().await;
        std::mem::take(&mut self.inner.pending.lock().checkpointed)
    }

    /// Records that the state was replaced by a snapshot at `index`. An open feed then yields
    /// [`EventFeedUpdate::StartAgain`].
    pub fn restored_at(&self, index: u64) {
        self.inner.tails.clear();
        let mut pending = self.inner.pending.lock();
        pending.last_index = index;
        pending.batches.clear();
        pending.start_again = pending.open;
        drop(pending);
        self.inner.arrived.notify_one();
    }

    /// Starts buffering events for the reader.
    ///
    /// After this call, read the routing state and [`Self::last_index`] while holding the state's lock. That copy of
    /// the state includes exactly the log entries up to the returned index.
    pub fn open(&self) {
        let mut pending = self.inner.pending.lock();
        pending.open = true;
        pending.start_again = false;
        pending.batches.clear();
    }

    /// Stops buffering events and drops the pending ones.
    pub fn close(&self) {
        let mut pending = self.inner.pending.lock();
        pending.open = false;
        pending.start_again = false;
        pending.batches.clear();
    }

    /// Returns the index of the last applied log entry, even if the feed was closed at that time.
    pub fn last_index(&self) -> u64 {
        self.inner.pending.lock().last_index
    }

    /// Waits until an update is available and returns all pending batches, or a request to restart.
    pub async fn take(&self) -> EventFeedUpdate {
        loop {
            let arrived = self.inner.arrived.notified();
            {
                let mut pending = self.inner.pending.lock();
                if std::mem::take(&mut pending.start_again) {
                    return EventFeedUpdate::StartAgain;
                }
                if !pending.batches.is_empty() {
                    return EventFeedUpdate::Batches(pending.batches.drain(..).collect());
                }
            }
            arrived.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use routing::event::Event;
    use routing::ids::TenantId;

    fn events() -> Vec<TenantEvent> {
        vec![TenantEvent {
            tenant: TenantId(1),
            event: Event::SettingsChanged,
        }]
    }

    #[tokio::test]
    async fn overflow_requests_a_restart_and_then_resumes() {
        let feed = EventFeed::default();
        feed.publish(1, events(), Vec::new());
        feed.open();
        for index in 2..(EVENTS_PENDING_MAX as u64 + 10) {
            feed.publish(index, events(), Vec::new());
        }
        assert!(matches!(feed.take().await, EventFeedUpdate::StartAgain));
        let next = feed.last_index() + 1;
        feed.publish(next, events(), Vec::new());
        match feed.take().await {
            EventFeedUpdate::Batches(batches) => assert_eq!(batches[0].index, next),
            EventFeedUpdate::StartAgain => panic!("the feed should resume after the restart"),
        }
    }
}
