//! Delivery of a tenant's events to HTTP endpoints, as CloudEvents signed according to Standard Webhooks.
//!
//! Each webhook is a subscription on the shard's leader. It records its [`progress`] in a replicated checkpoint, from
//! which a new leader continues. Delivery is therefore at least once, and every attempt for an event has the same
//! event ID.
//!
//! Streams and outbound channels use the same loop, [`deliver`]. Some channel messages must not be sent twice. For those, the
//! checkpoint lists each message before it is sent, and a message that was in flight when the leader failed is reported
//! to the agent.
//!
//! # Example
//!
//! The delivery queue sends the events of one conversation in order:
//!
//! ```
//! use std::sync::Arc;
//!
//! use webhooks::progress::{DeliveryProgress, DeliveryQueue};
//! use webhooks::{DeliveryOutcome, OutboundEvent};
//!
//! let mut queue = DeliveryQueue::new(DeliveryProgress::default());
//! for number in [1, 2] {
//!     let subject = "conv_1".to_owned();
//!     let event = OutboundEvent { number, subject, ..OutboundEvent::default() };
//!     queue.push_event(number, Some(Arc::new(event)));
//! }
//!
//! let now_ms = 0;
//! assert_eq!(queue.next(now_ms).unwrap().number, 1);
//! assert!(queue.next(now_ms).is_none());
//!
//! queue.record_outcome(1, DeliveryOutcome::Delivered, now_ms);
//! assert_eq!(queue.next(now_ms).unwrap().number, 2);
//! ```
//!
//! # Scope
//!
//! This crate does not guarantee exactly-once delivery or ordering across subjects. The `engine` crate defines the
//! events, and the `channels` crate receives inbound webhooks from messaging providers.

mod concurrency;
mod feature;
mod held;
pub mod pages;
pub mod progress;
pub mod routes;
pub mod sending;
mod sink;
#[cfg(test)]
mod tests;

pub use self::feature::WebhooksFeature;
pub use self::sink::WebhookSink;

use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::shards::Lane;
use engine::actors::sink::Subscription;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use routing::command::Command;
use routing::ids::Millis;
use routing::platform::keys::Keys;
use routing::settings::resources::{Checkpoint, CheckpointSlot};
use runtime::clock::now_ms;
use runtime::metrics;

use crate::held::HeldEvents;
use crate::pages::FeedCache;
use crate::progress::{DeliveryLimits, DeliveryProgress, DeliveryQueue};

/// The interval between checkpoint writes. Events that were delivered since the last write are sent again after a
/// failover.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(2);
/// How often a loop that delays a transfer of leadership, or waits for one, checks on it.
const HANDOVER_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The interval between checkpoint writes while the feed has only unwanted events. Without them, the stored position
/// would expire and those events would count as missed.
const IDLE_CHECKPOINT_INTERVAL: Duration = Duration::from_secs(600);
/// The timeout for one checkpoint write.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between updates of the lag metric while events are undelivered.
const LAG_REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// The number of consecutive failed delivery attempts before the receiver is logged as unavailable. Shorter outages are
/// not logged.
const OUTAGE_LOG_ATTEMPT: u32 = 3;

/// An event from a tenant's feed, serialized for delivery to a webhook or channel.
#[derive(Debug, Default)]
pub struct OutboundEvent {
    /// The event's sequence number in the tenant's feed.
    pub number: u64,
    /// The event's public ID, which is sent in the `webhook-id` header.
    pub id: String,
    /// The event type, such as `conversation.started`.
    pub kind: String,
    /// The entity that the event concerns, such as a conversation. Events with the same subject are delivered in order.
    pub subject: String,
    /// The time of the event, in Unix milliseconds.
    pub at_ms: Millis,
    /// The event as CloudEvents JSON.
    pub body: Bytes,
}

/// The result of one attempt to deliver an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// The receiver accepted the event.
    Delivered,
    /// The receiver rejected this event. Contains the reason.
    Rejected(String),
    /// The receiver failed to process this event. It counts as a rejection, or as an outage if many events are failing.
    ServerError(String),
    /// No retry can deliver this event, for example because it is too large. It is dead-lettered at once.
    Undeliverable(String),
    /// The receiver is unreachable or overloaded. Contains the reason and the requested retry delay in milliseconds (0
    /// if none).
    Unavailable(String, u64),
    /// The receiver asked for no further events (HTTP 410), so delivery stops.
    Gone,
    /// The node may not connect to the receiver, so delivery stops. Contains the reason.
    Refused(String),
}

impl DeliveryOutcome {
    /// Returns the `outcome` label for metrics.
    pub fn label(&self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Rejected(_) | Self::ServerError(_) | Self::Undeliverable(_) | Self::Refused(_) => "rejected",
            Self::Unavailable(..) => "unavailable",
            Self::Gone => "gone",
        }
    }
}

/// A target to which [`deliver`] sends events, such as a webhook endpoint or a channel account.
pub trait Destination: Send + Sync {
    /// Returns whether `event` should be sent to this destination.
    fn wants(&self, event: &OutboundEvent) -> bool;

    /// Returns whether `event` must wait until [`Self::release`] decides on it, like a chat reply that the customer may
    /// still read. It is asked before [`Self::wants`]. A held event does not delay the later events of its subject.
    fn holds(&self, _event: &OutboundEvent) -> bool {
        false
    }

    /// Returns whether `event` may have been held and has not been sent since. A new leader asks it for every event from
    /// the oldest one that was held. It is also asked after [`Self::holds`], because a replay reads sent events again.
    ///
    /// # Errors
    /// Returns an error if that cannot be decided now. Delivery then starts again from its checkpoint.
    fn still_holds<'a>(&'a self, _event: &'a OutboundEvent) -> BoxFuture<'a, anyhow::Result<bool>> {
        Box::pin(std::future::ready(Ok(false)))
    }

    /// Decides on the held events of one subject, which are in feed order. It removes those that need no longer wait,
    /// and returns the ones among them that must be sent. It is called about once per second.
    fn release(&self, held: &mut Vec<Arc<OutboundEvent>>) -> Vec<Arc<OutboundEvent>> {
        std::mem::take(held)
    }

    /// Returns whether a change of settings resumes delivery after it has stopped, as a replay does.
    fn resumes_when_reconfigured(&self) -> bool {
        false
    }

    /// Returns whether it is safe to send an event to this destination more than once.
    fn is_idempotent(&self) -> bool {
        true
    }

    /// Returns how many events this destination can take now. One that takes batches must implement
    /// [`Self::send_batch`].
    fn limits(&self) -> DeliveryLimits {
        DeliveryLimits::default()
    }

    /// Sets the gauge for the age of the oldest event that destinations of this kind have not delivered.
    fn report_lag(&self, tenant: &str, lag: Duration) {
        metrics::webhook_lag_seconds(tenant, lag);
    }

    /// Makes one attempt to deliver `events`, of which there is at least one. The outcome applies to all of them.
    fn send_batch<'a>(&'a self, events: &'a [Arc<OutboundEvent>]) -> BoxFuture<'a, DeliveryOutcome> {
        Box::pin(async move { self.send(Arc::clone(&events[0]), false).await })
    }

    /// Makes one attempt to deliver `event`.
    ///
    /// `may_have_left` is `true` if the event may already have been sent, for example just before a failover. If
    /// duplicates are unsafe for this destination, it must then record a final delivery status instead of sending the
    /// event.
    fn send(&self, event: Arc<OutboundEvent>, may_have_left: bool) -> BoxFuture<'_, DeliveryOutcome>;
}

/// Delivers the tenant's events to `destination` until the subscription stops. Events with the same subject, such as a
/// conversation, are sent in order.
///
/// # Errors
///
/// Returns an error if the feed cannot be read or the checkpoint cannot be written.
pub async fn deliver(
    subscription: &mut Subscription,
    pages: &FeedCache,
    destination: &dyn Destination,
) -> anyhow::Result<()> {
    // A change to the settings may have fixed what was failing.
    let mut retry_now = subscription.reconfigured;
    while !subscription.is_stopping() {
        let Some(checkpoint) = checkpoint(subscription) else {
            break;
        };
        let mut progress = DeliveryProgress::read(&checkpoint.content, checkpoint.begins_after);
        if std::mem::take(&mut retry_now) {
            progress.retry_now();
            if destination.resumes_when_reconfigured() && progress.stopped.is_some() {
                progress.requeue(None);
            }
        }
        let mut delivery = DeliveryLoop {
            reported_missed: progress.missed,
            subscription: &mut *subscription,
            pages,
            destination,
            held: HeldEvents::resume(&progress),
            deliveries: DeliveryQueue::new(progress),
            keys: pages.keys(),
            revision: checkpoint.revision,
            checkpointed_at: Instant::now(),
            reported: Instant::now(),
        };
        delivery.recover().await?;
        delivery.run().await?;
    }
    Ok(())
}

/// Returns whether the subscription's destination is unavailable and has an event that is being retried.
pub fn is_retrying(subscription: &Subscription) -> bool {
    let progress = checkpoint(subscription).map(|stored| DeliveryProgress::read(&stored.content, stored.begins_after));
    progress.is_some_and(|progress| progress.down.is_some() && !progress.open.is_empty())
}

fn checkpoint(subscription: &Subscription) -> Option<Checkpoint> {
    let state = subscription.leader.state.read();
    state
        .tenant(subscription.tenant)?
        .checkpoint(&subscription.resource, CheckpointSlot::Progress)
        .cloned()
}

async fn attempt(destination: &dyn Destination, events: Vec<Arc<OutboundEvent>>) -> (Vec<u64>, DeliveryOutcome) {
    let outcome = destination.send_batch(&events).await;
    (events.iter().map(|event| event.number).collect(), outcome)
}

/// The state of the loop that delivers events to one destination. It is rebuilt from the stored checkpoint whenever
/// something else, such as a replay request, changes that checkpoint.
struct DeliveryLoop<'a> {
    subscription: &'a mut Subscription,
    pages: &'a FeedCache,
    destination: &'a dyn Destination,
    deliveries: DeliveryQueue,
    held: HeldEvents,
    /// The encryption keys with which the queued events were read.
    keys: Weak<Keys>,
    /// The revision of the checkpoint as this loop last read or wrote it.
    revision: u64,
    checkpointed_at: Instant,
    reported: Instant,
    /// The number of missed events that have been logged and counted.
    reported_missed: u64,
}

impl DeliveryLoop<'_> {
    /// Requeues the events that the stored checkpoint lists as undelivered. If an event may already have been sent and
    /// duplicates are unsafe, the destination is asked to record a final status for it instead.
    async fn recover(&mut self) -> anyhow::Result<()> {
        let open: Vec<u64> = self.deliveries.checkpoint().open.keys().copied().collect();
        for number in open {
            let Some(found) = self.pages.at(number).await? else {
                self.deliveries.discard(number, true);
                continue;
            };
            let mut event = Some(found).filter(|event| self.destination.wants(event));
            let is_uncertain =
                self.deliveries.checkpoint().leaving.contains(&number) && !self.destination.is_idempotent();
            if is_uncertain && let Some(event) = event.take() {
                // If this fails too, the outbox's deadline marks the message as failed.
                self.destination.send(event, true).await;
            }
            self.deliveries.push_event(number, event);
        }
        Ok(())
    }

    /// Reads the next page of the events that an earlier leader may have held, and holds those that still wait.
    async fn scan_for_held(&mut self) -> anyhow::Result<()> {
        let Some(from) = self.held.unscanned.clone().next() else {
            return Ok(());
        };
        let (_, events) = self.pages.after(from.saturating_sub(1)).await?;
        let next = events.last().map_or(u64::MAX, |last| last.number + 1);
        for event in events {
            let progress = self.deliveries.checkpoint();
            let is_queued = progress.open.contains_key(&event.number) || progress.parked.contains_key(&event.number);
            if self.held.unscanned.contains(&event.number) && !is_queued && self.destination.still_holds(&event).await?
            {
                self.held.insert(event);
            }
        }
        self.held.unscanned.start = next;
        Ok(())
    }

    /// Delivers events until the subscription stops or the stored checkpoint is changed externally, for example by a
    /// replay request.
    async fn run(&mut self) -> anyhow::Result<()> {
        let mut sending = FuturesUnordered::new();
        let leader = Arc::clone(&self.subscription.leader);
        // Held while the stored checkpoint lists an event as in flight, which a new leader could only mark as unknown.
        let mut hold = None;
        loop {
            let mut is_handing_over = false;
            let is_stopping = self.subscription.is_stopping();
            if is_stopping && sending.is_empty() {
                return self.write_checkpoint().await;
            }
            if !is_stopping {
                self.scan_for_held().await?;
                self.read_feed().await?;
                self.reload_after_erasure().await?;
                self.deliveries.limits = self.destination.limits();
                let new_hold = leader.shards.hold_leadership(leader.shard);
                is_handing_over = new_hold.is_none() && !self.destination.is_idempotent();
                let due = match is_handing_over {
                    true => Vec::new(),
                    false => std::iter::from_fn(|| self.deliveries.next_batch(now_ms())).collect(),
                };
                if !due.is_empty() && !self.destination.is_idempotent() {
                    hold = new_hold;
                    // Record these as in flight first, so that a new leader knows that they may have been sent.
                    self.deliveries.mark_in_flight(&due.concat());
                    self.write_checkpoint().await?;
                }
                for events in due {
                    sending.push(attempt(self.destination, events));
                }
            }
            if self.deliveries.changed
                && ((is_handing_over && hold.is_some()) || self.checkpointed_at.elapsed() >= CHECKPOINT_INTERVAL)
            {
                self.write_checkpoint().await?;
            }
            if sending.is_empty() && !self.deliveries.changed {
                hold = None;
            }
            self.report_lag();
            self.report_undelivered();
            let poll = (is_handing_over || hold.is_some()).then_some(HANDOVER_POLL_INTERVAL);
            let deadline = self.next_deadline().filter(|_| !is_stopping && !is_handing_over);
            let deadline = deadline.into_iter().chain(poll).min();
            tokio::select! {
                Some((numbers, outcome)) = sending.next() => self.record_outcome(&numbers, &outcome),
                _ = self.subscription.changed(), if !is_stopping => {}
                () = tokio::time::sleep(deadline.unwrap_or_default()), if deadline.is_some() => {}
            }
            // Attempts that finished together share the checkpoint write for their successors.
            while let Some(Some((numbers, outcome))) = sending.next().now_or_never() {
                self.record_outcome(&numbers, &outcome);
            }
            if checkpoint(self.subscription).is_none_or(|now| now.revision != self.revision) {
                return Ok(());
            }
        }
    }

    /// Reads the queued events again if data was erased or redacted since they were read, so that the old content is
    /// neither sent nor kept in memory.
    async fn reload_after_erasure(&mut self) -> anyhow::Result<()> {
        loop {
            let keys = self.pages.keys();
            if self.keys.ptr_eq(&keys) {
                return Ok(());
            }
            self.keys = keys;
            for old in self.deliveries.queued() {
                match self.pages.at(old.number).await? {
                    Some(new) if new.kind == old.kind || self.destination.wants(&new) => self.deliveries.replace(new),
                    Some(_) => self.deliveries.discard(old.number, false),
                    None => self.deliveries.discard(old.number, true),
                }
            }
            for number in self.held.take_numbers() {
                if let Some(event) = self.pages.at(number).await? {
                    self.held.insert(event);
                }
            }
        }
    }

    /// Reads new events from the feed while the delivery queue has capacity.
    async fn read_feed(&mut self) -> anyhow::Result<()> {
        let (destination, deliveries, held) = (self.destination, &mut self.deliveries, &mut self.held);
        for event in held.release(destination) {
            deliveries.push_event(event.number, Some(event));
        }
        let last = self.subscription.feed_end();
        while !self.subscription.is_stopping() && deliveries.has_capacity() && deliveries.checkpoint().read < last {
            let (first, events) = self.pages.after(deliveries.checkpoint().read).await?;
            deliveries.skip_to(first);
            if events.is_empty() {
                break;
            }
            deliveries.changed |= self.checkpointed_at.elapsed() >= IDLE_CHECKPOINT_INTERVAL;
            for event in events {
                let is_held = destination.holds(&event);
                if is_held && destination.still_holds(&event).await? {
                    held.insert(Arc::clone(&event));
                }
                let wanted = !is_held && destination.wants(&event);
                deliveries.push_event(event.number, wanted.then_some(event));
            }
        }
        Ok(())
    }

    /// Returns how long the delivery loop can sleep before its next timed task, or `None` if there is none. The tasks
    /// are retries, checkpoint writes, lag metric updates and checks of the held events.
    fn next_deadline(&self) -> Option<Duration> {
        let due_ms = self.deliveries.due_ms();
        let retry = due_ms.map(|due_ms| Duration::from_millis(due_ms.saturating_sub(now_ms())));
        let note =
            (self.deliveries.changed).then(|| CHECKPOINT_INTERVAL.saturating_sub(self.checkpointed_at.elapsed()));
        let report =
            (self.deliveries.oldest_ms() > 0).then(|| LAG_REPORT_INTERVAL.saturating_sub(self.reported.elapsed()));
        let scan = (!self.held.unscanned.is_empty()).then_some(Duration::ZERO);
        [retry, note, report, scan, self.held.next_check_delay()]
            .into_iter()
            .flatten()
            .min()
    }

    fn record_outcome(&mut self, numbers: &[u64], outcome: &DeliveryOutcome) {
        let before = self
            .deliveries
            .checkpoint()
            .down
            .as_ref()
            .map_or(0, |down| down.attempts);
        self.deliveries.record_batch(numbers, outcome, now_ms());
        // Log once per outage instead of once per failed attempt.
        if let Some(down) = &self.deliveries.checkpoint().down
            && before < down.attempts
            && down.attempts == OUTAGE_LOG_ATTEMPT
        {
            let (tenant, resource) = (self.subscription.tenant, &self.subscription.resource);
            let (kind, name) = (&resource.kind, &resource.name);
            tracing::warn!(%tenant, kind, name, why = down.answer, "delivery destination is unavailable, retrying with backoff");
        }
    }

    fn report_lag(&mut self) {
        let oldest_ms = self.deliveries.oldest_ms();
        if oldest_ms > 0 && self.reported.elapsed() >= LAG_REPORT_INTERVAL {
            self.reported = Instant::now();
            let subscription = &*self.subscription;
            let oldest_ms = self
                .pages
                .oldest_undelivered(&subscription.resource, oldest_ms, 2 * LAG_REPORT_INTERVAL);
            let behind = Duration::from_millis(now_ms().saturating_sub(oldest_ms));
            self.destination
                .report_lag(&subscription.leader.tenant_name(subscription.tenant), behind);
        }
    }

    /// Logs and counts the events that expired or were dead-lettered since the last call.
    fn report_undelivered(&mut self) {
        let missed = self.deliveries.checkpoint().missed;
        let expired = missed - std::mem::replace(&mut self.reported_missed, missed);
        let dead_lettered = std::mem::take(&mut self.deliveries.dead_lettered);
        for (reason, count) in [("expired", expired), ("dead_lettered", dead_lettered)] {
            if count > 0 {
                let (tenant, resource) = (self.subscription.tenant, &self.subscription.resource);
                tracing::warn!(%tenant, %resource, reason, count, "events were not delivered");
                metrics::events_undelivered(reason, count);
            }
        }
    }

    /// Saves the delivery progress to the replicated checkpoint. Fails if the checkpoint was changed concurrently, for
    /// example by a replay request.
    async fn write_checkpoint(&mut self) -> anyhow::Result<()> {
        (self.deliveries.changed, self.checkpointed_at) = (false, Instant::now());
        let mut progress = self.deliveries.checkpoint().clone();
        progress.held_from = self.held.low_water_mark();
        let command = Command::Checkpoint {
            slot: CheckpointSlot::Progress,
            resource: self.subscription.resource.clone(),
            expected: self.revision,
            content: progress.write(),
        };
        let (leader, tenant) = (&self.subscription.leader, self.subscription.tenant);
        leader
            .try_propose(tenant, Lane::Decision, &command, CHECKPOINT_TIMEOUT)
            .await??;
        self.revision += 1;
        Ok(())
    }
}
