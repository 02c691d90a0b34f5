//! Webhook requests, and the events that adapters read from them.

use http::HeaderMap;
use protocol::messaging::{ChatAction, ChatItem, NoticeKind};

/// The maximum size of the payload of an unsupported item, in bytes.
const PAYLOAD_MAX_BYTES: usize = 8 << 10;

/// A webhook request from a messaging service.
#[derive(Clone, Copy, Debug)]
pub struct WebhookRequest<'a> {
    /// The query string as it was received, without the `?`.
    pub query: &'a str,
    /// The request headers.
    pub headers: &'a HeaderMap,
    /// The raw body. It is empty for `GET`.
    pub body: &'a [u8],
    /// The time of arrival, in Unix milliseconds.
    pub now_ms: u64,
}

impl WebhookRequest<'_> {
    /// Returns the value of a header, if it is present and ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name)?.to_str().ok()
    }

    /// Returns the decoded value of a query parameter.
    pub fn parameter(&self, name: &str) -> Option<String> {
        let mut parameters = form_urlencoded::parse(self.query.as_bytes());
        parameters.find_map(|(key, value)| (key == name).then(|| value.into_owned()))
    }

    /// Parses the body as a JSON object.
    ///
    /// # Errors
    /// Returns [`WebhookError::Malformed`] for any other body.
    pub fn json(&self) -> Result<serde_json::Value, WebhookError> {
        let object = serde_json::from_slice(self.body).map(serde_json::Value::Object);
        // The parser's message may quote the body.
        object.map_err(|_| WebhookError::Malformed("the body is not a JSON object".to_owned()))
    }
}

/// The content of an authenticated webhook request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Webhook {
    /// The events, in the order in which they occurred.
    pub events: Vec<Event>,
    /// The response that the service expects once the events are stored, such as the answer to a URL verification.
    /// `None` is an empty body.
    pub response: Option<WebhookResponse>,
}

impl From<Vec<Event>> for Webhook {
    fn from(events: Vec<Event>) -> Self {
        Self { events, response: None }
    }
}

/// The body of a successful response to a webhook request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WebhookResponse {
    /// The value of the `Content-Type` header.
    pub media_type: &'static str,
    /// The body.
    pub body: String,
}

impl WebhookResponse {
    /// Creates a plain-text response.
    pub fn text(body: impl Into<String>) -> Self {
        Self {
            media_type: "text/plain; charset=utf-8",
            body: body.into(),
        }
    }

    /// Creates a JSON response.
    pub fn json(body: &serde_json::Value) -> Self {
        Self {
            media_type: "application/json",
            body: body.to_string(),
        }
    }
}

impl From<WebhookResponse> for Webhook {
    fn from(response: WebhookResponse) -> Self {
        Self {
            events: Vec::new(),
            response: Some(response),
        }
    }
}

/// Why a webhook request was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum WebhookError {
    /// The channel does not accept webhooks. The response is 404 `unknown_channel`.
    Unsupported,
    /// The signature is missing, invalid or too old. The response is 401 `bad_signature`.
    BadSignature,
    /// The request is authentic but cannot be parsed. The response is 400 `invalid_webhook`. The reason must not quote
    /// the request.
    Malformed(String),
}

impl WebhookError {
    pub(crate) fn malformed(reason: &str) -> Self {
        Self::Malformed(reason.to_owned())
    }
}

/// One event from a messaging service.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// Something happened in a chat.
    Chat(ChatEvent),
    /// The status of an outbound message changed.
    Status(StatusUpdate),
    /// Something happened to the account, and belongs to no chat.
    Account(AccountEvent),
    /// A known kind of event that has no value to staff, such as a typing indicator. Contains the kind.
    Ignored(&'static str),
    /// An event that cannot be attributed to a chat. Contains the reason, which must not quote the event.
    Invalid(String),
}

impl Event {
    pub(crate) fn invalid(reason: impl Into<String>) -> Self {
        Self::Invalid(reason.into())
    }

    pub(crate) fn unhandled(kind: impl Into<String>) -> Self {
        Self::Account(AccountEvent::Unhandled(kind.into()))
    }

    pub(crate) fn problem(description: impl Into<String>) -> Self {
        Self::Account(AccountEvent::Problem(description.into()))
    }
}

/// An action in a chat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChatEvent {
    /// An ID that is the same in every redelivery, and differs between the account's events. For a message or an echo,
    /// it is the ID by which edits, reactions and quotes refer to it.
    pub id: String,
    /// The [ID of the account](crate::Adapter::account_id) that the event is for, if the event names one.
    pub account: Option<String>,
    /// The chat.
    pub chat: Chat,
    /// The time that the service gives for the action, in Unix milliseconds.
    pub at_ms: Option<u64>,
    /// A value that the adapter needs in order to reply, such as a reply token or a thread. That of the customer's
    /// latest message returns in [`LastInbound`](crate::outbound::LastInbound).
    pub reply_context: Option<String>,
    /// What happened.
    pub action: ChatAction,
}

/// A private chat with a customer, or a group chat. A group has a contact of its own.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Chat {
    /// The normalized address to which replies are sent.
    pub address: String,
    /// Other normalized addresses that the service asserts for the same customer or group.
    pub aliases: Vec<String>,
    /// The name of the customer or group, if the event has it.
    pub name: Option<String>,
    /// The member who acted. It is set exactly if the chat is a group.
    pub member: Option<Member>,
}

impl Chat {
    /// Creates a private chat without a name or aliases.
    pub fn with(address: impl Into<String>) -> Self {
        Self {
            address: address.into(),
            ..Self::default()
        }
    }
}

/// A member of a group chat.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Member {
    /// The service's user ID, if the event has it.
    pub id: Option<String>,
    /// The member's name, if the event has it.
    pub name: Option<String>,
}

/// A service's status update for an outbound message.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StatusUpdate {
    /// The [ID of the account](crate::Adapter::account_id) that the event is for, if the event names one.
    pub account: Option<String>,
    /// The recipient.
    pub chat: Chat,
    /// The messages that the status applies to.
    pub target: StatusTarget,
    /// The new status.
    pub status: DeliveryStatus,
}

/// The messages that a [`StatusUpdate`] applies to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StatusTarget {
    /// The message with this ID, as [`Adapter::send`](crate::Adapter::send) returned it.
    Message(String),
    /// All messages that were sent up to this time, in Unix milliseconds.
    SentUntil(u64),
}

/// The status in a [`StatusUpdate`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeliveryStatus {
    /// The message reached the recipient's device.
    Delivered,
    /// The recipient read the message.
    Read,
    /// Delivery failed for the given reason.
    Failed(String),
}

/// An event about the account itself. It is shown on the channel's page, so it must not contain customer data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AccountEvent {
    /// A message template was approved, rejected, paused or changed.
    TemplatesChanged,
    /// An administrator must act, for example because the app was uninstalled. Contains the description.
    Problem(String),
    /// An event of a kind that the adapter does not handle. Contains the service's name for the kind.
    Unhandled(String),
}

/// Returns the item that preserves content of an unknown `kind`. A long payload is truncated.
pub fn unsupported(kind: &str, payload: &impl ToString) -> ChatItem {
    let mut payload = payload.to_string();
    payload.truncate(payload.floor_char_boundary(PAYLOAD_MAX_BYTES));
    ChatItem::Unsupported {
        kind: kind.to_owned(),
        payload,
    }
}

pub(crate) fn notice(kind: NoticeKind, detail: Option<String>) -> ChatAction {
    ChatAction::Notice { kind, detail }
}
