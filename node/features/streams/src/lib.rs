//! Event sinks for NATS JetStream and Kafka.
//!
//! Each `stream` resource is a subscription on the shard's leader. It runs the delivery loop of [`webhooks`], and so has
//! the same events, replicated checkpoint, retries and status. Delivery is at least once, and in order per conversation.
//!
//! Both client libraries open their own sockets. To apply the egress policy, the NATS client gets only checked IP
//! addresses, and the Kafka client connects through a relay on the loopback interface.

mod broker;
mod feature;
mod kafka;
mod nats;
mod relay;
mod routes;
mod sink;
#[cfg(test)]
mod tests;

pub use self::feature::StreamsFeature;
