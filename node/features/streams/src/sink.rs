//! The sink that runs a tenant's streams.

use std::sync::Arc;
use std::time::Duration;

use engine::actors::sink::{Sink, Subscription};
use engine::feed::wants;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use policy::resources::{Resource, Secret, Stream, StreamBroker};
use runtime::egress::Egress;
use runtime::metrics;
use tokio::sync::OnceCell;
use tokio::time::timeout;
use webhooks::pages::{FeedCache, FeedCaches};
use webhooks::progress::DeliveryLimits;
use webhooks::{DeliveryOutcome, Destination, OutboundEvent, deliver};

use crate::broker::{Publisher, Target};
use crate::kafka::{self, KafkaPublisher};
use crate::nats::{self, NatsPublisher};

/// The timeout for one attempt, including connecting. It allows for several servers that do not respond.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(45);

pub(crate) struct StreamSink {
    pub egress: Egress,
    pub pages: FeedCaches,
}

impl Sink for StreamSink {
    fn kind(&self) -> &'static str {
        Stream::KIND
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
            let stream = pages.resource::<Stream>(&subscription.resource.name)?;
            let Some(stream) = stream.filter(|stream| !stream.paused) else {
                return Ok(());
            };
            let secret = |name: Option<&str>| name.map_or(Ok(None), |name| pages.resource::<Secret>(name));
            let destination = StreamDestination::new(Target {
                tenant,
                secret: secret(stream.secret.as_deref())?,
                client_key: secret(stream.client_key.as_deref())?,
                stream,
                egress: self.egress.clone(),
            });
            deliver(subscription, &pages, &destination).await
        })
    }
}

/// One attempt to connect, whose result concurrent requests share.
type Connection = OnceCell<Result<Box<dyn Publisher>, String>>;

pub(crate) struct StreamDestination {
    target: Arc<Target>,
    connection: Mutex<Arc<Connection>>,
}

impl StreamDestination {
    pub(crate) fn new(target: Target) -> Self {
        Self {
            target: Arc::new(target),
            connection: Mutex::default(),
        }
    }

    async fn connect(&self) -> anyhow::Result<Box<dyn Publisher>> {
        let publisher: Box<dyn Publisher> = match self.target.stream.broker {
            StreamBroker::Nats => Box::new(NatsPublisher::connect(&self.target).await?),
            StreamBroker::Kafka => Box::new(KafkaPublisher::connect(&self.target).await?),
        };
        Ok(publisher)
    }

    async fn publish(&self, connection: &Connection, events: &[Arc<OutboundEvent>]) -> DeliveryOutcome {
        let connect = || async { self.connect().await.map_err(|error| error.to_string()) };
        match connection.get_or_init(connect).await {
            Ok(publisher) => publisher.publish(events).await,
            // A refused address is retried too, so the stream recovers when the operator allows it.
            Err(reason) => DeliveryOutcome::Unavailable(reason.clone(), 0),
        }
    }
}

impl Destination for StreamDestination {
    fn wants(&self, event: &OutboundEvent) -> bool {
        wants(&self.target.stream.types, &event.kind)
    }

    fn limits(&self) -> DeliveryLimits {
        match self.target.stream.broker {
            StreamBroker::Nats => nats::LIMITS,
            StreamBroker::Kafka => kafka::LIMITS,
        }
    }

    fn report_lag(&self, tenant: &str, lag: Duration) {
        metrics::stream_lag_seconds(tenant, lag);
    }

    fn send(&self, event: Arc<OutboundEvent>, _may_have_left: bool) -> BoxFuture<'_, DeliveryOutcome> {
        Box::pin(async move { self.send_batch(&[event]).await })
    }

    fn send_batch<'a>(&'a self, events: &'a [Arc<OutboundEvent>]) -> BoxFuture<'a, DeliveryOutcome> {
        Box::pin(async move {
            let connection = Arc::clone(&self.connection.lock());
            let outcome = timeout(ATTEMPT_TIMEOUT, self.publish(&connection, events)).await;
            let outcome =
                outcome.unwrap_or_else(|_| DeliveryOutcome::Unavailable("the broker timed out".to_owned(), 0));
            if matches!(outcome, DeliveryOutcome::Unavailable(..)) {
                let mut current = self.connection.lock();
                if Arc::ptr_eq(&current, &connection) {
                    *current = Arc::default();
                }
            }
            metrics::stream_attempt(outcome.label());
            outcome
        })
    }
}
