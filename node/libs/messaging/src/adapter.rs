//! The interface that each messaging service implements.

use async_trait::async_trait;
use bytes::Bytes;
use protocol::messaging::{ChatMedia, MessageTemplate};

use crate::inbound::{Event, Webhook, WebhookError, WebhookRequest};
use crate::outbound::Outbound;

/// The translation between one account of a messaging service and kaiwa's events and messages.
///
/// Any node may have an adapter for the account at the same time, and replaces it when the settings change.
#[async_trait]
pub trait Adapter: Send + Sync {
    /// Returns the ID by which events name this account, such as a WhatsApp phone number ID. `None` accepts the events
    /// of every account.
    fn account_id(&self) -> Option<&str> {
        None
    }

    /// Authenticates and parses a webhook request. It returns the events of other accounts too.
    ///
    /// An event that cannot be read becomes [`Event::Invalid`] and does not affect the others.
    ///
    /// # Errors
    /// Fails if the signature is invalid or the request as a whole is malformed.
    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError>;

    /// Sends one part of a message, and returns the service's ID for it if there is one. The customer receives either
    /// all of the part or nothing.
    ///
    /// # Errors
    /// Returns a failure whose kind says whether to try again.
    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure>;

    /// Downloads a file of an inbound message.
    ///
    /// # Errors
    /// Returns [`Failure::Permanent`] if the file is too large or no longer exists. Other failures are retried.
    async fn download(&self, _media: &ChatMedia) -> Result<Download, Failure> {
        Err(Failure::Permanent("the service has no files to download".to_owned()))
    }

    /// Looks up the name of a customer or a group. `member` selects a [member](crate::inbound::Member) of the group
    /// `address`. Returns `None` if the service does not disclose it.
    ///
    /// # Errors
    /// Fails if the service cannot be asked.
    async fn display_name(&self, _address: &str, _member: Option<&str>) -> Result<Option<String>, Failure> {
        Ok(None)
    }

    /// Checks the credentials with the service, and describes the account. It changes nothing.
    ///
    /// # Errors
    /// Returns [`Failure::Account`] with advice if the service rejects the settings.
    async fn check(&self) -> Result<AccountInfo, Failure>;

    /// Tells the service to send the account's events to its webhook URL, which must already be served.
    ///
    /// # Errors
    /// Fails if the service rejects the URL, or has no API for this.
    async fn register_webhook(&self) -> Result<(), Failure> {
        Err(Failure::Permanent(
            "set the webhook URL in the service's console".to_owned(),
        ))
    }

    /// Returns the field key of a secret that expires unless [`Self::renew_secret`] replaces it every few weeks.
    fn expiring_secret(&self) -> Option<&'static str> {
        None
    }

    /// Returns a new value for [`Self::expiring_secret`]. It must be safe to repeat if the result cannot be saved.
    ///
    /// # Errors
    /// Fails if the service cannot be asked, or if the secret has already expired.
    async fn renew_secret(&self) -> Result<String, Failure> {
        Err(Failure::permanent("the service's credentials do not expire"))
    }

    /// Returns the account's message templates in every language and status.
    ///
    /// # Errors
    /// Fails if the service cannot be asked.
    async fn templates(&self) -> Result<Vec<MessageTemplate>, Failure> {
        Ok(Vec::new())
    }

    /// Connects to the service and passes events to `sink` until the connection fails. Only one node calls this at a
    /// time, on the adapter that also sends. It is called only if the service
    /// [uses a connection](crate::Capabilities::uses_connection).
    async fn listen(&self, _sink: &dyn EventSink) -> Failure {
        Failure::Permanent("the service delivers events by webhook".to_owned())
    }
}

/// The receiver of events that arrive over a connection.
#[async_trait]
pub trait EventSink: Send + Sync {
    /// Reports that the connection is established and authenticated.
    async fn connected(&self);

    /// Stores an event. It returns only when the event is durable or can never be stored, so acknowledge the event to
    /// the service afterward.
    async fn store(&self, event: Event);
}

/// Why a call to a service failed. Reasons are shown to staff, so they never contain credentials.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Failure {
    /// The service did not act on the request, and may succeed later.
    ///
    /// The reason is stored where erasure does not reach, so it must not quote the service's response.
    #[error("{reason}")]
    Retry {
        /// The cause, such as a rate limit.
        reason: String,
        /// The minimum delay before the next attempt, in milliseconds.
        after_ms: u64,
    },
    /// The service cannot accept more messages for this recipient now. Other recipients are not affected. The reason
    /// must not quote the service's response.
    #[error("{0}")]
    RecipientThrottled(String),
    /// This request will never succeed, for example because the customer blocked the account.
    #[error("{0}")]
    Permanent(String),
    /// No request will succeed until an administrator acts, for example because the token expired or the plan is used
    /// up. The reason says what to do, and must not contain customer data.
    #[error("{0}")]
    Account(String),
    /// The service may have acted on the request. The reason must not quote the service's response.
    #[error("{0}")]
    Unknown(String),
}

impl Failure {
    /// Creates a [`Self::Retry`] without a minimum delay.
    pub fn retry(reason: impl Into<String>) -> Self {
        Self::Retry {
            reason: reason.into(),
            after_ms: 0,
        }
    }

    pub(crate) fn permanent(reason: impl Into<String>) -> Self {
        Self::Permanent(reason.into())
    }

    pub(crate) fn account(advice: impl Into<String>) -> Self {
        Self::Account(advice.into())
    }

    /// Makes an unknown outcome retryable. Use it for requests that are safe to repeat, such as uploads and lookups.
    #[must_use]
    pub fn repeatable(self) -> Self {
        match self {
            Self::Unknown(reason) => Self::retry(reason),
            other => other,
        }
    }
}

/// A file that was downloaded from a service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Download {
    /// The file's bytes.
    pub content: Bytes,
    /// The file name, if the service revealed one with the download.
    pub name: Option<String>,
}

/// What a service says about an account whose credentials it accepted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AccountInfo {
    /// The name that customers see.
    pub name: String,
    /// The phone number or user name at which customers reach the account.
    pub handle: Option<String>,
    /// A URL that opens a chat with the account, with which an administrator can send a test message.
    pub chat_url: Option<String>,
    /// Values for options that were left out, such as the account's ID, by field key.
    pub discovered: Vec<(&'static str, String)>,
}
