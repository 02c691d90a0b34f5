//! Event sinks for NATS JetStream and Kafka.
