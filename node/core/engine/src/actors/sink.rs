//! The interface between the event consumer and the features that react to events.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use routing::ids::{ConversationId, TenantId};
use routing::settings::resources::ResourceId;
use runtime::error::EngineError;
use tokio::sync::broadcast;
use tokio::sync::broadcast::error::TryRecvError;
use tokio_util::sync::CancellationToken;

use super::effect::Effects;
use super::feed_tail::FeedTail;
use super::leader_context::LeaderContext;
use crate::query::{self, FeedRecord};
use crate::store::applied_events::EventBatch;

/// All features on a node that react to events with side effects, such as webhook delivery.
pub type Sinks = Arc<[Arc<dyn Sink>]>;

/// A feature that reacts to events with side effects, such as webhook delivery. The shard's leader runs one
/// [`Subscription`] for each resource that configures the feature, such as each webhook.
pub trait Sink: Send + Sync + 'static {
    /// Returns the kind of resource that configures this sink. It is also the `kind` label in metrics.
    fn kind(&self) -> &'static str;

    /// Returns the other resource kinds that this sink depends on. When a tenant changes such a resource, this sink's
    /// subscriptions for that tenant restart.
    fn depends_on(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns whether one subscription serves all of a tenant's resources of this kind. Its resource name is empty.
    fn is_per_tenant(&self) -> bool {
        false
    }

    /// Returns the collection of records that this sink serves instead of resources. Each tenant has one subscription
    /// while its collection is not empty. A change of records does not restart it, so it must run until it is stopped.
    fn collection(&self) -> Option<&'static str> {
        None
    }

    /// Returns whether a stopping subscription may finish its work in flight, such as a delivery that the next run would
    /// repeat or report as unconfirmed. The next run for the same resource waits for that. Otherwise, [`Self::run`] is
    /// dropped one second after the request to stop.
    fn finishes_work(&self) -> bool {
        false
    }

    /// Processes events for one resource, such as a webhook, starting from its checkpoint and the current state.
    ///
    /// The future [can be dropped](super#cancellation) at any `await`, so the next run must be able to continue from
    /// the replicated state. It needs to check for a request to stop only if the sink [finishes its
    /// work](Self::finishes_work). Returning without one means that there is nothing to do until the resource changes.
    ///
    /// # Errors
    /// Returns an error if the sink cannot continue. After an error or a panic, the consumer calls `run` again with
    /// backoff.
    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>>;
}

/// A notification that a tenant's state has changed. It lists no conversations if something else changed, such as an
/// agent or a checkpoint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changes {
    /// Conversations that have new entries or a new state. May contain duplicates.
    pub conversations: Vec<ConversationId>,
    /// Whether notifications were dropped, in which case any conversation may have changed.
    pub overflowed: bool,
}

/// The context in which a [`Sink`] serves one resource, such as a webhook. It provides change notifications and the
/// tenant's event feed.
pub struct Subscription {
    /// The shard's state and shared resources for the current leadership term.
    pub leader: Arc<LeaderContext>,
    /// The tenant that owns the resource.
    pub tenant: TenantId,
    /// The resource that this subscription serves.
    pub resource: ResourceId,
    /// The handle for running side effects on conversation actors.
    pub effects: Effects,
    /// Whether the subscription was restarted because its resource or a dependency changed. It is `false` after a
    /// failure or a leader change.
    pub reconfigured: bool,
    pub(super) changes: broadcast::Receiver<Changes>,
    pub(super) batches: broadcast::Sender<Arc<EventBatch>>,
    pub(super) stop: CancellationToken,
}

impl Subscription {
    /// Returns whether this subscription has been asked to stop. That happens when its resource is changed or deleted,
    /// when the tenant moves, or when the event consumer restarts.
    pub fn is_stopping(&self) -> bool {
        self.stop.is_cancelled()
    }

    /// Waits for changes and returns all of them since the previous call, or `None` if the subscription is stopping.
    ///
    /// When this method returns, the changes can already be read from the tenant's event feed. This method is cancel
    /// safe.
    pub async fn changed(&mut self) -> Option<Changes> {
        let first = tokio::select! {
            biased;
            () = self.stop.cancelled() => return None,
            first = self.changes.recv() => first,
        };
        Some(merge(first.ok(), &mut self.changes))
    }

    /// Returns the version of the last write to a collection of the tenant's records.
    pub fn revision(&self, collection: &str) -> u64 {
        let state = self.leader.state.read();
        state
            .tenant(self.tenant)
            .map_or(0, |tenant| tenant.record_revision(collection))
    }

    /// Waits until a collection's [revision](Self::revision) differs from `seen`. Returns `false` if the subscription
    /// is stopping. This method is cancel safe.
    pub async fn records_changed(&mut self, collection: &str, seen: u64) -> bool {
        while self.revision(collection) == seen && self.changed().await.is_some() {}
        !self.is_stopping()
    }

    /// Waits until the subscription is stopping.
    pub async fn stopped(&self) {
        self.stop.cancelled().await;
    }

    /// Sleeps for `duration`. Returns `false` as soon as the subscription is stopping.
    pub async fn sleep(&self, duration: Duration) -> bool {
        self.stop.run_until_cancelled(tokio::time::sleep(duration)).await;
        !self.is_stopping()
    }

    /// Returns the sequence number of the newest item in the tenant's event feed.
    pub fn feed_end(&self) -> u64 {
        let state = self.leader.state.read();
        state.tenant(self.tenant).map_or(0, |tenant| tenant.feed().1)
    }

    /// Starts following the tenant's feed in memory.
    pub fn tail(&self) -> FeedTail {
        FeedTail {
            tenant: self.tenant,
            batches: self.batches.subscribe(),
        }
    }

    /// Reads up to `limit` feed items after the number `after` from the local replica. If there are none, wait for
    /// [`Self::changed`].
    ///
    /// # Errors
    /// Returns an error if the tenant does not exist or its rows cannot be read.
    pub async fn read_feed(&self, after: u64, limit: usize) -> Result<Vec<FeedRecord>, EngineError> {
        // The read itself rarely yields, and a sink may be days behind.
        tokio::task::yield_now().await;
        Ok(self
            .leader
            .reader
            .query(self.tenant, query::Feed { after, limit })
            .await?
            .items)
    }
}

/// Combines `first` and all notifications queued in `receiver` into one. If `first` is `None`, the receiver has missed
/// notifications and the result is marked as overflowed.
fn merge(first: Option<Changes>, receiver: &mut broadcast::Receiver<Changes>) -> Changes {
    let mut merged = first.unwrap_or(Changes {
        conversations: Vec::new(),
        overflowed: true,
    });
    loop {
        match receiver.try_recv() {
            Ok(next) => {
                merged.conversations.extend(next.conversations);
                merged.overflowed |= next.overflowed;
            }
            Err(TryRecvError::Lagged(_)) => merged.overflowed = true,
            Err(TryRecvError::Empty | TryRecvError::Closed) => return merged,
        }
    }
}

/// A value that is shared among the subscriptions of each tenant, such as a cache or a concurrency limit. A tenant's
/// value is dropped when no subscription uses it.
pub struct PerTenant<T>(Mutex<HashMap<TenantId, Weak<T>>>);

impl<T> Default for PerTenant<T> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<T> PerTenant<T> {
    /// Returns the tenant's shared value, or creates it if no reference to it is alive.
    pub fn get_or_create(&self, tenant: TenantId, create: impl FnOnce() -> T) -> Arc<T> {
        let mut values = self.0.lock();
        let existing = values.get(&tenant).and_then(Weak::upgrade);
        let value = existing.unwrap_or_else(|| Arc::new(create()));
        values.insert(tenant, Arc::downgrade(&value));
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn change(conversation: u128) -> Changes {
        Changes {
            conversations: vec![ConversationId(conversation)],
            overflowed: false,
        }
    }

    #[test]
    fn waiting_notifications_are_merged_and_dropped_ones_are_reported() {
        let (sender, mut receiver) = broadcast::channel(2);
        sender.send(change(2)).unwrap();
        let merged = merge(Some(change(1)), &mut receiver);
        assert_eq!(merged.conversations, [ConversationId(1), ConversationId(2)]);
        assert!(!merged.overflowed);

        for conversation in 3..6 {
            sender.send(change(conversation)).unwrap();
        }
        assert!(merge(Some(change(1)), &mut receiver).overflowed);
        assert!(merge(None, &mut receiver).overflowed);
    }
}
