//! Publishes events to a Kafka topic.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow, ensure};
use futures::future::BoxFuture;
use futures::future::join_all;
use policy::resources::StreamAuthentication;
use rskafka::BackoffConfig;
use rskafka::chrono::DateTime;
use rskafka::client::error::{Error, ProtocolError};
use rskafka::client::partition::{Compression, PartitionClient, UnknownTopicHandling};
use rskafka::client::{Client, ClientBuilder, Credentials, SaslConfig};
use rskafka::record::Record;
use tokio::sync::OnceCell;
use webhooks::progress::DeliveryLimits;
use webhooks::{DeliveryOutcome, OutboundEvent};

use crate::broker::{MEDIA_TYPE, Publisher, Target};
use crate::relay::Relay;

/// A partition stores a batch atomically, so a batch can have several events of a conversation.
pub(crate) const LIMITS: DeliveryLimits = DeliveryLimits {
    concurrency: 4,
    batch_size: 250,
};
/// The maximum number of partitions of the topic. The client opens a connection for each.
const PARTITIONS_MAX: usize = 256;
/// The maximum size of a broker's response. The largest is the list of all topics.
const RESPONSE_MAX_BYTES: usize = 16 << 20;
/// The client retries just long enough to follow a new partition leader. The delivery loop handles outages.
const BACKOFF: BackoffConfig = BackoffConfig {
    init_backoff: Duration::from_millis(100),
    max_backoff: Duration::from_millis(500),
    base: 2.0,
    deadline: Some(Duration::from_secs(1)),
};

pub(crate) struct KafkaPublisher {
    client: Client,
    topic: String,
    /// The client of each partition, which connects on first use.
    partitions: Vec<OnceCell<PartitionClient>>,
    relay: Relay,
}

impl KafkaPublisher {
    /// Connects to the cluster and looks up the topic's partitions.
    pub(crate) async fn connect(target: &Arc<Target>) -> anyhow::Result<Self> {
        let relay = Relay::start(Arc::clone(target)).await?;
        let mut builder = ClientBuilder::new(target.stream.servers.clone())
            .client_id("kaiwa")
            .socks5_proxy(relay.address().to_string())
            .max_message_size(RESPONSE_MAX_BYTES)
            .backoff_config(BACKOFF);
        if let Some(tls) = target.tls()? {
            builder = builder.tls_config(Arc::new(tls));
        }
        if let Some(method) = target.stream.authentication {
            let (username, password) = target.credentials();
            let credentials = Credentials::new(username, password);
            builder = builder.sasl_config(match method {
                StreamAuthentication::ScramSha256 => SaslConfig::ScramSha256(credentials),
                StreamAuthentication::ScramSha512 => SaslConfig::ScramSha512(credentials),
                _ => SaslConfig::Plain(credentials),
            });
        }
        let client = builder.build().await.map_err(|error| anyhow!(reason(&relay, &error)))?;
        let topics = client
            .list_topics()
            .await
            .map_err(|error| anyhow!(reason(&relay, &error)))?;
        let topic = topics.into_iter().find(|topic| topic.name == target.stream.topic);
        let topic = topic.context("the topic does not exist, or the user may not describe it")?;
        let count = topic.partitions.len();
        ensure!(
            (1..=PARTITIONS_MAX).contains(&count),
            "the topic has {count} partitions, but must have 1 to {PARTITIONS_MAX}"
        );
        Ok(Self {
            client,
            topic: topic.name,
            partitions: (0..count).map(|_| OnceCell::new()).collect(),
            relay,
        })
    }

    async fn produce(&self, partition: usize, records: Vec<Record>) -> Result<(), Error> {
        let connect = || {
            self.client
                .partition_client(self.topic.clone(), partition as i32, UnknownTopicHandling::Error)
        };
        let client = self.partitions[partition].get_or_try_init(connect).await?;
        client.produce(records, Compression::Snappy).await.map(drop)
    }
}

impl Publisher for KafkaPublisher {
    fn publish<'a>(&'a self, events: &'a [Arc<OutboundEvent>]) -> BoxFuture<'a, DeliveryOutcome> {
        Box::pin(async move {
            let mut batches: BTreeMap<usize, Vec<Record>> = BTreeMap::new();
            for event in events {
                let partition = partition_of(event.subject.as_bytes(), self.partitions.len());
                batches.entry(partition).or_default().push(Record {
                    key: Some(event.subject.clone().into_bytes()),
                    value: Some(event.body.to_vec()),
                    headers: [("content-type".to_owned(), MEDIA_TYPE.as_bytes().to_vec())].into(),
                    timestamp: DateTime::from_timestamp_millis(event.at_ms as i64).unwrap_or_default(),
                });
            }
            let mut requests = Vec::new();
            for (partition, records) in batches {
                requests.push(self.produce(partition, records));
            }
            match join_all(requests).await.into_iter().find_map(Result::err) {
                None => DeliveryOutcome::Delivered,
                Some(Error::ServerError {
                    protocol_error: ProtocolError::MessageTooLarge | ProtocolError::RecordListTooLarge,
                    ..
                }) => DeliveryOutcome::Undeliverable("the event exceeds the topic's `max.message.bytes`".to_owned()),
                Some(error) => DeliveryOutcome::Unavailable(reason(&self.relay, &error), 0),
            }
        })
    }
}

/// Returns the cause of a failure without the client's prefixes, because a stream's status keeps only its beginning.
fn reason(relay: &Relay, error: &Error) -> String {
    if let Error::ServerError { protocol_error, .. } = error {
        return format!("the broker returned {protocol_error}");
    }
    relay.take_failure().unwrap_or_else(|| {
        let mut cause: &dyn std::error::Error = error;
        while let Some(source) = cause.source() {
            cause = source;
        }
        without_prefixes(&cause.to_string()).to_owned()
    })
}

/// Removes the leading parts of a message that only say what the client was doing. The client formats these errors into
/// one another instead of returning them as sources.
fn without_prefixes(mut message: &str) -> &str {
    const PREFIXES: [&str; 8] = [
        "all retries failed",
        "Retry exceeded deadline",
        "Multiple errors",
        "error connecting to broker",
        "error getting cluster metadata",
        "cannot sync versions",
        "Request error",
        "IO Error",
    ];
    while let Some((first, rest)) = message.split_once(": ")
        && PREFIXES.into_iter().any(|prefix| first.starts_with(prefix))
    {
        message = rest;
    }
    message
}

/// Returns the partition that Kafka's default partitioner chooses for `key`.
fn partition_of(key: &[u8], partitions: usize) -> usize {
    (murmur2(key) & 0x7fff_ffff) as usize % partitions
}

/// Computes the 32-bit MurmurHash2 with Kafka's seed.
fn murmur2(data: &[u8]) -> u32 {
    const MULTIPLIER: u32 = 0x5bd1_e995;
    let little_endian = |bytes: &[u8]| {
        bytes
            .iter()
            .rev()
            .fold(0_u32, |word, byte| (word << 8) | u32::from(*byte))
    };
    let mut hash = 0x9747_b28c_u32 ^ data.len() as u32;
    for chunk in data.chunks(4) {
        hash = if chunk.len() == 4 {
            let word = little_endian(chunk).wrapping_mul(MULTIPLIER);
            hash.wrapping_mul(MULTIPLIER) ^ (word ^ (word >> 24)).wrapping_mul(MULTIPLIER)
        } else {
            (hash ^ little_endian(chunk)).wrapping_mul(MULTIPLIER)
        };
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(MULTIPLIER);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failure_starts_with_its_cause() {
        let retries = "all retries failed: Retry exceeded deadline. Source:";
        let several = "Multiple errors occured: error connecting to broker \"kafka.example.org:9093\": IO Error:";
        for (prefixes, cause) in [
            (format!("{retries} {several}"), "invalid peer certificate: Expired"),
            (
                retries.to_owned(),
                "Sasl handshake failed: API error: SaslAuthenticationFailed",
            ),
        ] {
            assert_eq!(without_prefixes(&format!("{prefixes} {cause}")), cause);
        }
    }

    /// The expected values are those of librdkafka's `murmur2` partitioner.
    #[test]
    fn partitions_match_the_standard_partitioner() {
        let keys = ["a", "ab", "abc", "abcd", "conversation-1", "会話"];
        assert_eq!(
            keys.map(|key| partition_of(key.as_bytes(), 251)),
            [173, 101, 118, 143, 16, 62]
        );
    }
}
