use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::{Resource, ResourceScope, StaffFields};

/// A NATS JetStream subject or a Kafka topic that receives the tenant's events.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = EventStream)]
pub struct Stream {
    /// The kind of message broker.
    pub broker: StreamBroker,
    /// The NATS servers or Kafka bootstrap servers, each as `HOST:PORT`.
    #[schema(min_items = 1, max_items = 8, example = json!(["kafka.example.org:9093"]))]
    pub servers: Vec<String>,
    /// The Kafka topic, or the prefix of the NATS subjects `PREFIX.TENANT.TYPE`.
    #[schema(min_length = 1, max_length = 200, example = "kaiwa")]
    pub topic: String,
    /// The event types to publish. A prefix such as `conversation` selects all types that start with it. Empty means
    /// all types.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 64, example = json!(["conversation", "customer"]))]
    pub types: Vec<String>,
    /// How to authenticate with `secret`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub authentication: Option<StreamAuthentication>,
    /// The user name for `password` and SCRAM authentication.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 256)]
    pub username: Option<String>,
    /// The name of the secret that holds the password, token or credentials file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub secret: Option<String>,
    /// Whether to connect without TLS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub plaintext: bool,
    /// The certificate authorities to trust instead of the system's, in PEM format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 8192)]
    pub ca_certificate: Option<String>,
    /// The certificate chain for mutual TLS, in PEM format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 8192)]
    pub client_certificate: Option<String>,
    /// The name of the secret that holds the private key of `client_certificate`, in PEM format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 64)]
    pub client_key: Option<String>,
    /// Whether publishing is paused. When it resumes, missed events from the last seven days are published.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub paused: bool,
}

/// The kind of message broker that a stream publishes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StreamBroker {
    /// NATS with JetStream.
    Nats,
    /// Apache Kafka, or a broker with the same protocol.
    Kafka,
}

/// How a stream authenticates with its broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum StreamAuthentication {
    /// A user name and a password. Kafka calls this SASL/PLAIN.
    Password,
    /// A NATS token.
    Token,
    /// The content of a NATS credentials file.
    Credentials,
    /// Kafka's SASL/SCRAM-SHA-256.
    ScramSha256,
    /// Kafka's SASL/SCRAM-SHA-512.
    ScramSha512,
}

impl Stream {
    /// Returns the host and port of each server. A validated stream has no malformed ones, which are skipped.
    pub fn addresses(&self) -> Vec<(&str, u16)> {
        self.servers.iter().filter_map(|server| address(server)).collect()
    }

    fn authentication_error(&self) -> Option<(&'static str, &'static str)> {
        use StreamAuthentication::{Credentials, Password, ScramSha256, ScramSha512, Token};

        if self.authentication.is_some() != self.secret.is_some() {
            return Some(("authentication", "set both `authentication` and `secret`, or neither"));
        }
        match (self.authentication?, self.broker) {
            (Token | Credentials, StreamBroker::Kafka) | (ScramSha256 | ScramSha512, StreamBroker::Nats) => {
                Some(("authentication", "the broker does not support this method"))
            }
            (Password | ScramSha256 | ScramSha512, _) if self.username.is_none() => {
                Some(("authentication", "this method requires `username`"))
            }
            _ => None,
        }
    }
}

/// Returns whether `text` consists of dot-separated labels, as host names, topics and subjects do.
fn is_dotted_name(text: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-_".contains(&byte);
    text.split('.')
        .all(|label| !label.is_empty() && label.bytes().all(is_allowed))
}

fn address(server: &str) -> Option<(&str, u16)> {
    let (host, port) = server.split_once(':').filter(|(host, _)| is_dotted_name(host))?;
    Some((host, port.parse().ok()?))
}

impl Resource for Stream {
    const KIND: &'static str = "stream";
    const SCOPE: ResourceScope = ResourceScope::Workspace;
    const STAFF_FIELDS: StaffFields = StaffFields::None;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let (field, message) = if self.addresses().len() < self.servers.len() {
            (
                "servers",
                "a server must have the form HOST:PORT, with a host name or an IPv4 address",
            )
        } else if !is_dotted_name(&self.topic) {
            ("topic", "use letters, digits, `-` and `_`, separated by single dots")
        } else if self.client_certificate.is_some() != self.client_key.is_some() {
            (
                "client_key",
                "set both `client_certificate` and `client_key`, or neither",
            )
        } else if self.plaintext && (self.ca_certificate.is_some() || self.client_key.is_some()) {
            ("plaintext", "certificates require TLS")
        } else {
            self.authentication_error()?
        };
        Some((field, message.to_owned()))
    }
}
