//! Webhooks send a tenant's events to its operators' endpoints, as CloudEvents signed according to Standard Webhooks.
//!
//! Each webhook is a subscription on the shard's leader. It records its [`progress`] in a checkpoint in the log, and the next
//! leader continues from there. Every event therefore arrives at least once, always with the same `webhook-id`.
//!
//! Outbound channels use the same delivery loop. Some of their messages must not be sent twice. For those, the checkpoint lists
//! each message before it is sent, and a message that was in flight when the leader failed is reported to the agent.

mod feature;
pub mod pages;
pub mod progress;
pub mod routes;
pub mod sending;
#[cfg(test)]
mod tests;

pub use self::feature::WebhooksFeature;

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use cluster::shards::Lane;
use engine::actors::sink::{PerTenant, Sink, Subscription};
use engine::feed::wants;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use policy::resources::{Resource, Secret, Webhook};
use routing::command::Command;
use routing::ids::Millis;
use routing::resources::Checkpoint;
use runtime::clock::now_ms;
use runtime::metrics;

use crate::pages::FeedCache;
use crate::progress::{DeliveryProgress, DeliveryQueue};
use crate::sending::WebhookEndpoint;

/// Between two notes of how far one has come: so much is sent again after a leader has died.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(2);
/// How long a note may take; it is written again later.
const CHECKPOINT_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval between updates of the lag metric while events are undelivered.
const LAG_REPORT_INTERVAL: Duration = Duration::from_secs(5);
/// The log says that a receiver takes nothing when this try has failed, some seconds after the first.
const OUTAGE_LOG_ATTEMPT: u32 = 3;
/// For so long after a message in a chat its customer may turn out to have left before they saw it.
const DEPARTURE_WINDOW_MS: Millis = 15_000;
/// The shortest interval between two checks whether they have.
const DEPARTURE_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Of such messages, so many are looked after.
const RECENT_MESSAGES_MAX: usize = 10_000;

/// An event, ready to be sent.
#[derive(Debug, Default)]
pub struct OutboundEvent {
    /// Its number in the feed.
    pub number: u64,
    /// As outsiders know it.
    pub id: String,
    /// Its type.
    pub kind: String,
    /// What it is about: those about one thing arrive in order.
    pub subject: String,
    /// When it happened.
    pub at_ms: Millis,
    /// The CloudEvent.
    pub body: Bytes,
}

/// What came of sending an event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryOutcome {
    /// 2xx.
    Delivered,
    /// The receiver does not take this event: why.
    Rejected(String),
    /// It does not answer, or says that it cannot cope now: why, and how long it asks to be left alone, in milliseconds.
    Unavailable(String, u64),
    /// It wants nothing more.
    Gone,
}

impl DeliveryOutcome {
    /// Returns the `outcome` label of `kaiwa_webhook_attempts_total`.
    fn label(&self) -> &'static str {
        match self {
            Self::Delivered => "delivered",
            Self::Rejected(_) => "rejected",
            Self::Unavailable(..) => "unavailable",
            Self::Gone => "gone",
        }
    }
}

/// Where [`deliver`] sends events.
#[async_trait]
pub trait Destination: Send + Sync {
    /// Returns whether the event is to be sent here.
    fn wants(&self, event: &OutboundEvent) -> bool;

    /// Returns whether a chat message becomes wanted if its customer leaves without reading it.
    fn wants_if_customer_leaves(&self, _event: &OutboundEvent) -> bool {
        false
    }

    /// Returns whether an event may be sent twice.
    fn is_idempotent(&self) -> bool {
        true
    }

    /// Makes one attempt. `may_have_left` means that an earlier attempt has an unknown outcome. A destination that is not
    /// idempotent then settles the event without sending it.
    async fn send(&self, event: Arc<OutboundEvent>, may_have_left: bool) -> DeliveryOutcome;
}

/// The sink for webhooks. Their events need not belong to a conversation, so they do not pass through conversation actors.
pub struct WebhookSink {
    /// The feed cache, shared with outbound channels.
    pub pages: Arc<PerTenant<FeedCache>>,
}

#[async_trait]
impl Sink for WebhookSink {
    fn kind(&self) -> &'static str {
        Webhook::KIND
    }

    fn depends_on(&self) -> &'static [&'static str] {
        &[Secret::KIND]
    }

    async fn run(&self, subscription: &mut Subscription) -> anyhow::Result<()> {
        let tenant = subscription.tenant;
        let pages = self
            .pages
            .get_or_create(tenant, || FeedCache::new(&subscription.leader, tenant));
        let webhook = pages.resource::<Webhook>(&subscription.resource.name)?;
        let Some(webhook) = webhook.filter(|webhook| !webhook.paused) else {
            return Ok(());
        };
        let mut secrets = Vec::new();
        for name in &webhook.secrets {
            secrets.extend(pages.resource::<Secret>(name)?);
        }
        let endpoint = WebhookDestination {
            receiver: WebhookEndpoint::new(&webhook, &secrets)?,
            types: webhook.types,
        };
        deliver(subscription, &pages, &endpoint).await
    }
}

struct WebhookDestination {
    receiver: WebhookEndpoint,
    types: Vec<String>,
}

#[async_trait]
impl Destination for WebhookDestination {
    fn wants(&self, event: &OutboundEvent) -> bool {
        wants(&self.types, &event.kind)
    }

    async fn send(&self, event: Arc<OutboundEvent>, _may_have_left: bool) -> DeliveryOutcome {
        let outcome = self.receiver.send(&event).await;
        metrics::webhook_attempt(outcome.label());
        outcome
    }
}

/// Recent chat messages whose customers still seemed to be present. They are not tracked across a failover, because the message
/// itself is in the chat.
#[derive(Default)]
struct RecentMessages {
    events: VecDeque<Arc<OutboundEvent>>,
    checked: Option<Instant>,
}

impl RecentMessages {
    /// Returns the time until the next check, if one is needed.
    fn next_check_delay(&self) -> Option<Duration> {
        let elapsed = self
            .checked
            .map_or(DEPARTURE_CHECK_INTERVAL, |checked| checked.elapsed());
        (!self.events.is_empty()).then(|| DEPARTURE_CHECK_INTERVAL.saturating_sub(elapsed))
    }

    /// Removes and returns the messages whose customers have left without reading them.
    fn take_departed(&mut self, destination: &dyn Destination) -> Vec<Arc<OutboundEvent>> {
        if self.next_check_delay() != Some(Duration::ZERO) {
            return Vec::new();
        }
        self.checked = Some(Instant::now());
        let since_ms = now_ms().saturating_sub(DEPARTURE_WINDOW_MS);
        let too_many = self.events.len().saturating_sub(RECENT_MESSAGES_MAX);
        let recent = self.events.drain(..).skip(too_many);
        let (wanted, waiting): (Vec<_>, Vec<_>) = recent.partition(|event| destination.wants(event));
        // Expire messages only after checking them: a slow checkpoint write can delay this check beyond the window.
        self.events = waiting.into_iter().filter(|event| event.at_ms > since_ms).collect();
        wanted
    }

    /// Removes and returns the messages of the same conversation, which go first.
    fn before(&mut self, event: &OutboundEvent) -> VecDeque<Arc<OutboundEvent>> {
        let (same, others) = self.events.drain(..).partition(|other| other.subject == event.subject);
        self.events = others;
        same
    }
}

/// Sends the tenant's feed to `destination`, in order per subject, until the subscription stops.
///
/// # Errors
/// The feed cannot be read, or the checkpoint cannot be written.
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
        }
        let mut delivery = DeliveryLoop {
            subscription: &mut *subscription,
            pages,
            destination,
            deliveries: DeliveryQueue::new(progress),
            recent: RecentMessages::default(),
            revision: checkpoint.revision,
            checkpointed_at: Instant::now(),
            reported: Instant::now(),
        };
        delivery.recover().await?;
        delivery.run().await?;
    }
    Ok(())
}

fn checkpoint(subscription: &Subscription) -> Option<Checkpoint> {
    let state = subscription.leader.state.read();
    state
        .tenant(subscription.tenant)?
        .checkpoint(&subscription.resource)
        .cloned()
}

async fn attempt(destination: &dyn Destination, event: Arc<OutboundEvent>) -> (u64, DeliveryOutcome) {
    (event.number, destination.send(event, false).await)
}

/// The delivery loop, from one reading of the checkpoint.
struct DeliveryLoop<'a> {
    subscription: &'a mut Subscription,
    pages: &'a FeedCache,
    destination: &'a dyn Destination,
    deliveries: DeliveryQueue,
    recent: RecentMessages,
    /// The revision of the checkpoint as this loop last read or wrote it.
    revision: u64,
    checkpointed_at: Instant,
    reported: Instant,
}

impl DeliveryLoop<'_> {
    /// Loads the events that the checkpoint lists as undelivered, and settles those that must not be sent again.
    async fn recover(&mut self) -> anyhow::Result<()> {
        let open: Vec<u64> = self.deliveries.checkpoint().open.keys().copied().collect();
        for number in open {
            let found = self.pages.at(number).await?;
            let mut event = found.filter(|event| self.destination.wants(event));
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

    /// Runs until the subscription stops or somebody else writes the checkpoint, as a replay does.
    async fn run(&mut self) -> anyhow::Result<()> {
        let mut sending = FuturesUnordered::new();
        loop {
            let is_stopping = self.subscription.is_stopping();
            if is_stopping && sending.is_empty() {
                return self.write_checkpoint().await;
            }
            if !is_stopping {
                self.read_feed().await?;
                let due: Vec<_> = std::iter::from_fn(|| self.deliveries.next(now_ms())).collect();
                if !due.is_empty() && !self.destination.is_idempotent() {
                    // The next leader has to know that these may have been sent.
                    self.deliveries.mark_in_flight(&due);
                    self.write_checkpoint().await?;
                }
                for event in due {
                    sending.push(attempt(self.destination, event));
                }
            }
            if self.deliveries.changed && self.checkpointed_at.elapsed() >= CHECKPOINT_INTERVAL {
                self.write_checkpoint().await?;
            }
            self.report_lag();
            let deadline = self.next_deadline().filter(|_| !is_stopping);
            tokio::select! {
                Some((number, outcome)) = sending.next() => self.record_outcome(number, outcome),
                _ = self.subscription.changed(), if !is_stopping => {}
                () = tokio::time::sleep(deadline.unwrap_or_default()), if deadline.is_some() => {}
            }
            if checkpoint(self.subscription).is_none_or(|now| now.revision != self.revision) {
                return Ok(());
            }
        }
    }

    /// Reads new events for as long as there is room for them.
    async fn read_feed(&mut self) -> anyhow::Result<()> {
        let (destination, deliveries, recent) = (self.destination, &mut self.deliveries, &mut self.recent);
        for event in recent.take_departed(destination) {
            deliveries.push_event(event.number, Some(event));
        }
        let last = self.subscription.feed_end();
        while !self.subscription.is_stopping() && deliveries.has_capacity() && deliveries.checkpoint().read < last {
            let (first, events) = self.pages.after(deliveries.checkpoint().read).await?;
            deliveries.skip_to(first);
            if events.is_empty() {
                break;
            }
            for event in events {
                let wanted = destination.wants(&event);
                if wanted {
                    let before = recent
                        .before(&event)
                        .into_iter()
                        .filter(|before| destination.wants(before));
                    before.for_each(|event| deliveries.push_event(event.number, Some(event)));
                } else if destination.wants_if_customer_leaves(&event) {
                    recent.events.push_back(event.clone());
                }
                deliveries.push_event(event.number, wanted.then_some(event));
            }
        }
        Ok(())
    }

    /// Returns the time until there is work even if no event arrives.
    fn next_deadline(&self) -> Option<Duration> {
        let due_ms = self.deliveries.due_ms();
        let retry = due_ms.map(|due_ms| Duration::from_millis(due_ms.saturating_sub(now_ms())));
        let note =
            (self.deliveries.changed).then(|| CHECKPOINT_INTERVAL.saturating_sub(self.checkpointed_at.elapsed()));
        let report =
            (self.deliveries.oldest_ms() > 0).then(|| LAG_REPORT_INTERVAL.saturating_sub(self.reported.elapsed()));
        [retry, note, report, self.recent.next_check_delay()]
            .into_iter()
            .flatten()
            .min()
    }

    fn record_outcome(&mut self, number: u64, outcome: DeliveryOutcome) {
        let before = self
            .deliveries
            .checkpoint()
            .down
            .as_ref()
            .map_or(0, |down| down.attempts);
        self.deliveries.record_outcome(number, outcome, now_ms());
        // Once per outage, and not for each failed call.
        if let Some(down) = &self.deliveries.checkpoint().down
            && before < down.attempts
            && down.attempts == OUTAGE_LOG_ATTEMPT
        {
            let (tenant, resource) = (self.subscription.tenant, &self.subscription.resource);
            let (kind, name) = (&resource.kind, &resource.name);
            tracing::warn!(%tenant, kind, name, why = down.answer, "it takes nothing, and is tried again");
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
            metrics::webhook_lag_seconds(&subscription.leader.tenant_name(subscription.tenant), behind);
        }
    }

    /// Writes the checkpoint.
    async fn write_checkpoint(&mut self) -> anyhow::Result<()> {
        (self.deliveries.changed, self.checkpointed_at) = (false, Instant::now());
        let command = Command::Checkpoint {
            resource: self.subscription.resource.clone(),
            expected: self.revision,
            content: self.deliveries.checkpoint().write(),
        };
        let (leader, tenant) = (&self.subscription.leader, self.subscription.tenant);
        leader
            .try_propose(tenant, Lane::Decision, &command, CHECKPOINT_TIMEOUT)
            .await??;
        self.revision += 1;
        Ok(())
    }
}
