//! The interface of a channel driver. See `docs/developers/adding-a-channel.md` for a complete example.
//!
//! A driver implements two traits. [`ChannelConfig`] is its deserialized options, and answers what can be known without secrets.
//! [`Channel`] is built from it, and talks to the provider. Deduplication, ordering, retries and failover are the caller's job.

use async_trait::async_trait;
use axum::http::HeaderMap;
use bytes::Bytes;
use engine::service::addresses::normalize_email;

use crate::Account;
use crate::message::{ContentSupport, InboundMessage, OutboundMessage};

/// The options of a channel account, as one driver reads them.
pub trait ChannelConfig: Send + Sync {
    /// Creates the channel. It is called on any node and again after every change, so it must not do I/O.
    ///
    /// # Errors
    /// Returns why the account is unusable, such as a malformed key. Its outbound messages then fail with this reason.
    fn build(&self, account: &Account) -> Result<Box<dyn Channel>, String>;

    /// Returns the keys that the account's `driver.secrets` must have. They are checked when the account is saved.
    fn required_secrets(&self) -> &'static [&'static str] {
        &[]
    }

    /// Returns how the channel addresses customers and delivers messages.
    fn capabilities(&self) -> Capabilities {
        Capabilities::default()
    }

    /// Returns the canonical form of an address, so that all spellings lead to one customer. Must be idempotent.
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
    /// Sends one message, which already fits [`Self::content`]. It must time out by itself, because later messages wait for it.
    async fn send(&self, message: &OutboundMessage) -> SendResult;

    /// Returns the content that [`Self::send`] accepts. The default is plain text of any length.
    fn content(&self) -> ContentSupport {
        ContentSupport::default()
    }

    /// Authenticates and parses a request to `/v1/channels/{tenant}/{account}`. This route has no other authentication.
    ///
    /// # Errors
    /// See [`WebhookError`]. The default returns [`WebhookError::Unsupported`].
    fn parse_webhook(&self, _request: &WebhookRequest<'_>) -> Result<WebhookPayload, WebhookError> {
        Err(WebhookError::Unsupported)
    }

    /// Downloads a [`RemoteFile`] that [`Self::parse_webhook`] returned. A customer may have chosen `url`, so check its host.
    ///
    /// # Errors
    /// Returns a reason, which is appended to the text of the message.
    async fn download(&self, _url: &str) -> Result<Bytes, String> {
        Err("this channel does not download files".to_owned())
    }
}

/// How a channel addresses customers and delivers messages.
#[derive(Clone, Copy, Debug, Default)]
pub struct Capabilities {
    /// The kind of the customers' addresses.
    pub address_kind: AddressKind,
    /// The provider drops a duplicate by [`OutboundMessage::idempotency_key`], so a message whose result is unknown is sent again.
    pub idempotent: bool,
    /// Messages have a subject, and replies and bounces name their conversation. Otherwise the address must identify the customer.
    pub threaded: bool,
    /// The account emails replies to customers who have left a live chat.
    pub email_continuity: bool,
    /// Messages are sent as SMS segments.
    pub sms: bool,
    /// How long after a customer's last message the provider allows replies, in hours. `None` is unlimited.
    pub reply_window_hours: Option<u16>,
}

impl Capabilities {
    /// Returns whether the channel only notifies customers of a live chat. Staff cannot address messages to it.
    pub fn is_notification_only(&self) -> bool {
        self.address_kind == AddressKind::PushSubscription
    }
}

/// The kind of address that a channel uses. It decides which contact field is the default address.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum AddressKind {
    /// An ID that only the provider knows.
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
    /// The provider accepted the message, with the ID that its receipts will use.
    Accepted(Option<String>),
    /// The provider will never accept the message. It is marked as failed.
    Rejected(String),
    /// The message is safe to send again. The number is the minimum delay in milliseconds.
    Retry(String, u64),
    /// The provider may have accepted the message. It is marked as failed, and not sent again.
    Unknown(String),
    /// The address no longer exists. The message is marked as failed, and a push subscription is removed.
    AddressGone(String),
}

impl SendResult {
    /// Returns the value of the metric label `outcome`.
    pub(super) fn label(&self) -> &'static str {
        match self {
            Self::Accepted(_) => "accepted",
            Self::Rejected(_) | Self::AddressGone(_) => "rejected",
            Self::Retry(..) => "retried",
            Self::Unknown(_) => "unknown",
        }
    }
}

/// An HTTP request from a provider.
pub struct WebhookRequest<'a> {
    /// The decoded query parameters.
    pub query: &'a [(String, String)],
    /// The request headers.
    pub headers: &'a HeaderMap,
    /// The raw body. It is empty for `GET`.
    pub body: &'a [u8],
}

/// The content of an authenticated webhook request. The caller normalizes its addresses.
#[derive(Debug, Default)]
pub struct WebhookPayload {
    /// The plain-text response to a provider's URL verification request. If it is set, the other fields are ignored.
    pub challenge: Option<String>,
    /// Customers' messages, each with the files to download for it.
    pub messages: Vec<(InboundMessage, Vec<RemoteFile>)>,
    /// Status updates of outbound messages.
    pub receipts: Vec<DeliveryReceipt>,
    /// The number of messages that were skipped because they have no sender. They are logged and counted as failed.
    pub without_sender: usize,
}

/// Why a webhook request was refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WebhookError {
    /// The channel receives no webhooks: 404 `unknown_channel`.
    Unsupported,
    /// The request is not from the provider: 401 `bad_signature`.
    BadSignature,
    /// The request is authentic but cannot be parsed, for this reason: 400 `invalid_webhook`.
    Malformed(String),
}

/// An attachment that is still stored at the provider.
#[derive(Debug)]
pub struct RemoteFile {
    /// The argument for [`Channel::download`]. It may contain a secret.
    pub url: String,
    /// The file name, if the provider gives one.
    pub name: Option<String>,
}

/// A provider's status update for an outbound message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryReceipt {
    /// The ID from [`SendResult::Accepted`].
    pub id: String,
    /// The recipient's address.
    pub to: String,
    /// The new status.
    pub status: DeliveryStatus,
}

/// The status in a [`DeliveryReceipt`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryStatus {
    /// The message reached the recipient's device.
    Delivered,
    /// The recipient read the message.
    Read,
    /// The message was not delivered, for this reason.
    Failed(String),
}
