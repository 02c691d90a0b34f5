//! Publishes events to NATS JetStream.

use std::error::Error as _;
use std::net::SocketAddr;
use std::sync::Arc;

use anyhow::anyhow;
use async_nats::ConnectOptions;
use async_nats::jetstream::context::{PublishError, PublishErrorKind};
use async_nats::jetstream::message::PublishMessage;
use async_nats::jetstream::{self, ErrorCode};
use futures::future::BoxFuture;
use policy::resources::StreamAuthentication;
use routing::ids::TenantId;
use webhooks::progress::DeliveryLimits;
use webhooks::{DeliveryOutcome, OutboundEvent};

use crate::broker::{MEDIA_TYPE, Publisher, Target};

/// Messages of different conversations are pipelined. JetStream can refuse one message and store the next, so each
/// conversation waits for the acknowledgment of its previous one.
pub(crate) const LIMITS: DeliveryLimits = DeliveryLimits {
    concurrency: 256,
    batch_size: 1,
};

pub(crate) struct NatsPublisher {
    context: jetstream::Context,
    prefix: String,
    tenant: TenantId,
}

impl NatsPublisher {
    /// Connects to the first server that accepts the connection.
    pub(crate) async fn connect(target: &Target) -> anyhow::Result<Self> {
        let mut failure = anyhow!("the stream has no servers");
        for (host, port) in target.stream.addresses() {
            target.check_secrets(host)?;
            let addresses = target.egress.resolve(host, port).await.unwrap_or_else(|error| {
                failure = error.into();
                Vec::new()
            });
            for address in addresses {
                match Self::connect_to(target, host, address).await {
                    Ok(publisher) => return Ok(publisher),
                    Err(error) => failure = error,
                }
            }
        }
        Err(failure)
    }

    async fn connect_to(target: &Target, host: &str, address: SocketAddr) -> anyhow::Result<Self> {
        // Advertised servers would bypass the egress policy. The sink reconnects itself, and resolves the name again.
        let mut options = ConnectOptions::new()
            .name("kaiwa")
            .ignore_discovered_servers()
            .max_reconnects(1_usize);
        if let Some(tls) = target.tls()? {
            options = options.require_tls(true).tls_client_config(tls).tls_server_name(host);
        }
        let (username, secret) = target.credentials();
        let options = match target.stream.authentication {
            None => options,
            Some(StreamAuthentication::Token) => options.token(secret),
            Some(StreamAuthentication::Credentials) => options.credentials(&secret)?,
            Some(_) => options.user_and_password(username, secret),
        };
        Ok(Self {
            context: jetstream::new(options.connect(format!("nats://{address}")).await?),
            prefix: target.stream.topic.clone(),
            tenant: target.tenant,
        })
    }

    async fn publish_one(&self, event: &OutboundEvent) -> Result<(), PublishError> {
        // Event IDs are unique only within a tenant, and tenants can share a JetStream stream.
        let message = PublishMessage::build()
            .message_id(format!("{}:{}", self.tenant, event.id))
            .header("Content-Type", MEDIA_TYPE)
            .payload(event.body.clone());
        let subject = format!("{}.{}.{}", self.prefix, self.tenant, event.kind);
        let acknowledgment = self.context.send_publish(subject, message).await?;
        acknowledgment.await.map(drop)
    }
}

impl Publisher for NatsPublisher {
    fn publish<'a>(&'a self, events: &'a [Arc<OutboundEvent>]) -> BoxFuture<'a, DeliveryOutcome> {
        Box::pin(async move {
            for event in events {
                match self.publish_one(event).await {
                    Ok(()) => {}
                    Err(error) if is_too_large(&error) => return DeliveryOutcome::Undeliverable(error.to_string()),
                    Err(error) => return DeliveryOutcome::Unavailable(error.to_string(), 0),
                }
            }
            DeliveryOutcome::Delivered
        })
    }
}

/// Returns whether a message exceeds the server's `max_payload` or the stream's `max_msg_size`.
fn is_too_large(error: &PublishError) -> bool {
    let response = error
        .source()
        .and_then(|source| source.downcast_ref::<jetstream::Error>());
    error.kind() == PublishErrorKind::MaxPayloadExceeded
        || response.is_some_and(|response| response.error_code() == ErrorCode::STREAM_MESSAGE_EXCEEDS_MAXIMUM)
}
