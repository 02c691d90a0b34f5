//! The interface of a channel driver. See `docs/developers/adding-a-channel.md` for a complete example.
//!
//! A driver implements two traits. [`ChannelConfig`] holds the deserialized options and provides everything that does
//! not require secrets. [`Channel`] is built from it and communicates with the provider. The caller handles
//! deduplication, ordering, retries and failover.

use engine::service::addresses::normalize_email;
use futures::future::BoxFuture;
use messaging::inbound::{Webhook, WebhookError, WebhookRequest};
use messaging::outbound::{ContentSupport, Part};
pub use messaging::{Adapter, AddressKind, Download, Failure, inbound, outbound};
use protocol::messaging::ChatMedia;

use crate::Account;
use crate::message::OutboundMessage;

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
pub trait Channel: Send + Sync {
    /// Sends one part of a message to the provider. The part contains only content that [`Self::content`] allows.
    ///
    /// Implementations must enforce their own timeout, because later messages wait for this one.
    fn send<'a>(&'a self, message: &'a OutboundMessage, part: &'a Part) -> BoxFuture<'a, SendResult>;

    /// Returns the content that [`Self::send`] accepts. The default is plain text of any length.
    fn content(&self) -> ContentSupport {
        ContentSupport::TEXT
    }

    /// See [`Adapter::account_id`].
    fn account_id(&self) -> Option<&str> {
        None
    }

    /// Authenticates and parses a request to `/v1/channels/{tenant}/{account}`. This route has no other authentication.
    ///
    /// # Errors
    /// Returns a [`WebhookError`] if the signature is invalid or the payload is malformed. The default implementation
    /// always returns [`WebhookError::Unsupported`].
    fn parse_webhook(&self, _request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        Err(WebhookError::Unsupported)
    }

    /// Downloads a file of an inbound message. A customer may control its source, so implementations must validate the
    /// host.
    ///
    /// # Errors
    /// Returns [`Failure::Permanent`] if the file cannot be downloaded. Other failures are retried.
    fn download<'a>(&'a self, _media: &'a ChatMedia) -> BoxFuture<'a, Result<Download, Failure>> {
        Box::pin(async move { Err(Failure::Permanent("this channel cannot download files".to_owned())) })
    }

    /// See [`Adapter::display_name`].
    ///
    /// # Errors
    /// Fails if the provider cannot be asked.
    fn display_name<'a>(
        &'a self,
        _address: &'a str,
        _member: Option<&'a str>,
    ) -> BoxFuture<'a, Result<Option<String>, Failure>> {
        Box::pin(async move { Ok(None) })
    }

    /// Returns the adapter, if the channel is one of the built-in [messaging services](messaging::services).
    fn adapter(&self) -> Option<&dyn Adapter> {
        None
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
    /// Whether the account can continue a live chat by email, by emailing the replies that a customer has not read.
    pub email_continuity: bool,
    /// Whether messages are sent as SMS segments.
    pub sms: bool,
    /// The number of hours that the provider allows for replying to a customer's last message. `None` is unlimited.
    pub reply_window_hours: Option<u16>,
    /// Whether the provider has message templates, and delivers nothing else to a customer who has not written.
    pub templates: bool,
    /// Whether events arrive through [`Adapter::listen`] instead of webhooks.
    pub uses_connection: bool,
}

impl Capabilities {
    /// Returns whether the channel sends to phone numbers, so that an account's `sending_limits` apply.
    pub fn uses_phone_numbers(&self) -> bool {
        self.sms || self.address_kind == AddressKind::Phone
    }

    /// Returns whether the channel is used only to notify customers of live chat replies, as Web Push is. Staff cannot
    /// address messages to such a channel.
    pub fn is_notification_only(&self) -> bool {
        self.address_kind == AddressKind::PushSubscription
    }
}

/// Returns whether an address on a channel that uses phone numbers is a service's user ID instead.
pub(crate) fn is_user_id(address: &str) -> bool {
    address.contains(char::is_alphabetic)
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
    /// The provider accepts no messages until an administrator acts. The message is marked as failed, and the account's
    /// page shows the reason, which must not contain customer data.
    AccountError(String),
}

impl From<Failure> for SendResult {
    fn from(failure: Failure) -> Self {
        match failure {
            Failure::Retry { reason, after_ms } => Self::Retry(reason, after_ms),
            Failure::RecipientThrottled(reason) => Self::RecipientDeferred(reason),
            Failure::Permanent(reason) => Self::Rejected(reason),
            Failure::Account(reason) => Self::AccountError(reason),
            Failure::Unknown(reason) => Self::Unknown(reason),
        }
    }
}

impl SendResult {
    /// Returns the value of the `outcome` metric label for this result.
    pub(super) fn label(&self) -> &'static str {
        match self {
            Self::Accepted(_) | Self::PartlyAccepted(_) => "accepted",
            Self::Rejected(_) | Self::AddressGone(_) | Self::AccountError(_) => "rejected",
            Self::Retry(..) | Self::RecipientDeferred(_) => "retried",
            Self::Unknown(_) => "unknown",
        }
    }
}
