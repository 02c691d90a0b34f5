//! The sink that runs a tenant's webhooks.

use std::sync::Arc;
use std::time::Instant;

use engine::actors::sink::{PerTenant, Sink, Subscription};
use engine::feed::{AUTOMATION_EVENT, calls_webhook, wants};
use futures::future::BoxFuture;
use policy::resources::{Resource, Secret, Webhook};
use runtime::egress::Egress;
use runtime::limits::{WEBHOOK_CONCURRENCY, WEBHOOK_TENANT_REQUESTS_MAX};
use runtime::metrics;
use tokio::sync::Semaphore;

use crate::concurrency::Concurrency;
use crate::pages::FeedCache;
use crate::progress::DeliveryLimits;
use crate::sending::WebhookEndpoint;
use crate::{DeliveryOutcome, Destination, OutboundEvent, deliver};

/// The event consumer that delivers a tenant's events to its webhooks. It reads the event feed directly instead of
/// going through conversation actors, because some events belong to no conversation.
pub struct WebhookSink {
    /// The client that sends the requests.
    pub egress: Egress,
    /// Each tenant's cache of recent events, which is shared with outbound messaging channels.
    pub pages: Arc<PerTenant<FeedCache>>,
    /// Each tenant's budget of concurrent requests.
    pub requests: PerTenant<Semaphore>,
}

impl Sink for WebhookSink {
    fn kind(&self) -> &'static str {
        Webhook::KIND
    }

    fn depends_on(&self) -> &'static [&'static str] {
        &[Secret::KIND]
    }

    fn finishes_work(&self) -> bool {
        true
    }

    fn run<'a>(&'a self, subscription: &'a mut Subscription) -> BoxFuture<'a, anyhow::Result<()>> {
        Box::pin(async move {
            let tenant = subscription.tenant;
            let pages = self
                .pages
                .get_or_create(tenant, || FeedCache::new(&subscription.leader, tenant));
            let webhook = pages.resource::<Webhook>(&subscription.resource.name)?;
            let Some(webhook) = webhook.filter(|webhook| !webhook.paused) else {
                return Ok(());
            };
            let secret = |name: &str| {
                let found = pages.resource::<Secret>(name)?;
                found.ok_or_else(|| anyhow::anyhow!("the secret `{name}` was not found"))
            };
            let endpoint = WebhookDestination {
                receiver: WebhookEndpoint::new(&self.egress, tenant, &webhook, secret)?,
                concurrency: Concurrency::new(webhook.concurrency),
                batch_size: webhook.batch_size.unwrap_or(1).into(),
                requests: self
                    .requests
                    .get_or_create(tenant, || Semaphore::new(WEBHOOK_TENANT_REQUESTS_MAX)),
                types: webhook.types,
                name: subscription.resource.name.clone(),
            };
            deliver(subscription, &pages, &endpoint).await
        })
    }
}

struct WebhookDestination {
    receiver: WebhookEndpoint,
    concurrency: Concurrency,
    batch_size: usize,
    requests: Arc<Semaphore>,
    types: Vec<String>,
    name: String,
}

impl Destination for WebhookDestination {
    fn wants(&self, event: &OutboundEvent) -> bool {
        let is_called = || {
            serde_json::from_slice::<serde_json::Value>(&event.body)
                .is_ok_and(|body| calls_webhook(&body["data"], &self.name))
        };
        wants(&self.types, &event.kind) || (event.kind == AUTOMATION_EVENT && is_called())
    }

    fn limits(&self) -> DeliveryLimits {
        let mut limits = DeliveryLimits {
            concurrency: self.concurrency.limit(),
            batch_size: self.batch_size,
        };
        if self.requests.available_permits() == 0 {
            limits.concurrency = limits.concurrency.min(WEBHOOK_CONCURRENCY);
        }
        limits
    }

    fn send(&self, event: Arc<OutboundEvent>, _may_have_left: bool) -> BoxFuture<'_, DeliveryOutcome> {
        Box::pin(async move { self.send_batch(&[event]).await })
    }

    fn send_batch<'a>(&'a self, events: &'a [Arc<OutboundEvent>]) -> BoxFuture<'a, DeliveryOutcome> {
        Box::pin(async move {
            // A request never waits for a permit, because its events could be erased meanwhile.
            let _permit = self.requests.try_acquire();
            let started = Instant::now();
            let outcome = self.receiver.send(events).await;
            self.concurrency.record(&outcome, started.elapsed());
            metrics::webhook_attempt(outcome.label());
            outcome
        })
    }
}
