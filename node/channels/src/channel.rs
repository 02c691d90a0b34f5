//! The interface of a channel driver. See `docs/developers/adding-a-channel.md` for a complete example.
//!
//! A driver implements two traits. [`ChannelConfig`] holds the deserialized options and provides everything that does
//! not require secrets. [`Channel`] is built from it and communicates with the provider. The caller handles
//! deduplication, ordering, retries and failover.

use async_trait::async_trait;
use axum::http::HeaderMap;
use bytes::Bytes;
use engine::service::addresses::normalize_email;

use crate::Account;
use crate::message::{ContentSupport, InboundMessage, OutboundMessage};

/// The driver-specific options of a channel account, from which a [`Channel`] is built.
pub trait ChannelConfig: Send + Sync {
    /// Creates the channel for `account`.
    ///
    /// This runs on any node, and again after every configuration change, so it must not perform I/O.
    ///
    /// # Errors
    /// Returns a reason if the account is unusable, for example because a key is malformed. The account's outbound
    /// messages then fail with this reason.
    fn build(&self, account: &Account) -> Result<Box<dyn Channel>, String>;

    /// Returns the keys that the account's `driver.secrets` must have. They are checked when the account is saved.
    fn required_secrets(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns the channel's address type and delivery features.
    fn capabilities(&self) -> Capabilities {
        Capabilities::default()
    }

    /// Returns the canonical form of an address, so that all of its spellings identify the same customer.
    /// Implementations must be idempotent.
    ///
    /// The default trims and lowercases addresses that contain `@`, and leaves others unchanged.
    fn normalize_address(&self, address: String) -> String {
        normalize_email(address)
    }

    /// Returns whether staff can start a conversation with this normalized address.
    fn is_valid_address(&self, _address: &str) -> bool {
        true
    }
}

/// A connection between one channel account and its provider.
#[async_trait]
pub trait Channel: Send + Sync {
    /// Sends one message to the provider. The message contains only content that [`Self::content`] allows.
    ///
    /// Implementations must enforce their own timeout, because later messages wait for this one.
    async fn send(&self, message: &OutboundMessage) -> SendResult;

    /// Returns the content that [`Self::send`] accepts. The default is plain text of any length.
    fn content(&self) -> ContentSupport {
        ContentSupport::default()
    }

    /// Authenticates and parses a request to `/v1/channels/{tenant}/{account}`. This route has no other authentication.
    ///
    /// # Errors
    /// Returns a [`WebhookError`] if the signature is invalid or the payload is malformed. The default implementation
    /// always returns [`WebhookError::Unsupported`].
    fn parse_webhook(&self, _request: &WebhookRequest<'_>) -> Result<WebhookPayload, WebhookError> {
        Err(WebhookError::Unsupported)
    }

    /// Downloads a [`RemoteFile`] that [`Self::parse_webhook`] returned. A customer may control `url`, so
    /// implementations must validate its host.
    ///
    /// # Errors
    /// Returns a reason if the download fails. The reason is appended to the text of the message.
    async fn download(&self, _url: &str) -> Result<Bytes, String> {
        Err("this channel does not support downloading attachments".to_owned())
    }
}

/// The address type and delivery features of a channel.
#[derive(Clone, Copy, Debug, Default)]
pub struct Capabilities {
    /// The kind of address that identifies customers on this channel.
    pub address_kind: AddressKind,
    /// Whether the provider deduplicates by [`OutboundMessage::idempotency_key`]. If so, a message is sent again when
    /// it is unknown whether the provider received it.
    pub idempotent: bool,
    /// Whether the channel has email-style threads: messages have a subject, and replies and bounces identify their
    /// conversation. If not, incoming messages are matched by the customer's address alone.
    pub threaded: bool,
    /// Whether the account can continue a live chat by email, by emailing replies to a customer who has left the page.
    pub email_continuity: bool,
    /// Whether messages are sent as SMS segments.
    pub sms: bool,
    /// The number of hours that the provider allows for replying to a customer's last message. `None` is unlimited.
    pub reply_window_hours: Option<u16>,
}

impl Capabilities {
    /// Returns whether the channel is used only to notify customers of live chat replies, as Web Push is. Staff cannot
    /// address messages to such a channel.
    pub fn is_notification_only(&self) -> bool {
        self.address_kind == AddressKind::PushSubscription
    }
}

/// The kind of address that a channel uses. It determines which field of the customer's contact details is the default
/// recipient address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AddressKind {
    /// A user ID that is specific to the provider, such as a LINE user ID.
    #[default]
    Opaque,
    /// An email address.
    Email,
    /// A phone number.
    Phone,
    /// A browser's Web Push subscription.
    PushSubscription,
}

/// The result of one attempt to send a message. Reasons are shown to agents, so they must not contain secrets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SendResult {
    /// The provider accepted the message. Contains the provider's message ID, if any, which delivery receipts refer to.
    Accepted(Option<String>),
    /// The provider accepted an email for only some recipients. Contains the address and reason for each of the others.
    PartlyAccepted(Vec<String>),
    /// The message was permanently rejected for the given reason, and is marked as failed.
    Rejected(String),
    /// The attempt failed and is safe to retry. Contains the reason and the minimum delay in milliseconds.
    ///
    /// The reason is logged and stored where erasure does not reach, so it must not quote the provider's response.
    Retry(String, u64),
    /// The provider works, but cannot accept this recipient now. Only this message is retried, for a limited time. As
    /// with `Retry`, the reason must not quote the provider's response.
    RecipientDeferred(String),
    /// The outcome is unknown, so the provider may have accepted the message. The message is marked as failed and is
    /// not retried.
    Unknown(String),
    /// The recipient's address no longer exists. The message is marked as failed. On a push channel, the subscription
    /// is also removed.
    AddressGone(String),
}

impl SendResult {
    /// Returns the value of the `outcome` metric label for this result.
    pub(super) fn label(&self) -> &'static str {
        match self {
            Self::Accepted(_) | Self::PartlyAccepted(_) => "accepted",
            Self::Rejected(_) | Self::AddressGone(_) => "rejected",
            Self::Retry(..) | Self::RecipientDeferred(_) => "retried",
            Self::Unknown(_) => "unknown",
        }
    }
}

/// An inbound webhook request from a messaging provider.
pub struct WebhookRequest<'a> {
    /// The decoded query parameters.
    pub query: &'a [(String, String)],
    /// The request headers.
    pub headers: &'a HeaderMap,
    /// The raw body. It is empty for `GET`.
    pub body: &'a [u8],
}

/// The messages and delivery receipts parsed from a provider's authenticated webhook request. The driver does not need
/// to normalize their addresses.
#[derive(Debug, Default)]
pub struct WebhookPayload {
    /// The plain-text response to a provider's URL verification request. If it is set, the other fields are ignored.
    pub challenge: Option<String>,
    /// The inbound messages, each with the attachments to download for it.
    pub messages: Vec<(InboundMessage, Vec<RemoteFile>)>,
    /// Status updates of outbound messages.
    pub receipts: Vec<DeliveryReceipt>,
    /// The number of inbound messages that were skipped because the payload named no sender. They are logged and
    /// counted as failures.
    pub without_sender: usize,
}

/// The reason that a provider's webhook request was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WebhookError {
    /// The channel does not accept webhooks. The response is 404 `unknown_channel`.
    Unsupported,
    /// The request's signature is missing or invalid. The response is 401 `bad_signature`.
    BadSignature,
    /// The request is authentic but cannot be parsed, for the given reason. The response is 400 `invalid_webhook`.
    Malformed(String),
}

/// An attachment that is still stored at the provider.
#[derive(Debug)]
pub struct RemoteFile {
    /// The download URL, which is passed to [`Channel::download`]. It may contain a secret.
    pub url: String,
    /// The file name, if the provider gives one.
    pub name: Option<String>,
}

/// A provider's status update for an outbound message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryReceipt {
    /// The provider's message ID, as returned in [`SendResult::Accepted`].
    pub id: String,
    /// The recipient's address.
    pub to: String,
    /// The delivery status that the provider reports.
    pub status: DeliveryStatus,
}

/// The status in a [`DeliveryReceipt`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryStatus {
    /// The message reached the recipient's device.
    Delivered,
    /// The recipient read the message.
    Read,
    /// Delivery failed for the given reason.
    Failed(String),
}
