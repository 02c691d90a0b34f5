//! SMS through a self-hosted [Kannel](https://www.kannel.org) gateway.
//!
//! Kannel calls a URL whose parameters the administrator chooses. `docs/administrators/sms.md` lists the ones that this
//! adapter expects.

#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use encoding_rs::{Encoding, UTF_8};
use percent_encoding::percent_decode_str;
use protocol::messaging::{ChatAction, ChatMessage, ChatSegment};

use super::sms::{self, Numbering};
use crate::inbound::{
    self, Chat, ChatEvent, DeliveryStatus, Event, StatusTarget, StatusUpdate, Webhook, WebhookError, WebhookRequest,
};
use crate::outbound::{ContentSupport, Outbound, PartContent};
use crate::transport::{Request, Response, Transport};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Failure, Field, FieldKind, InboundKind, Service, Settings,
    SettingsError, signature,
};

/// The delivery reports to ask for: delivered (1), not delivered (2) and rejected by the carrier (16).
const REPORT_MASK: &str = "19";

pub(super) static SERVICE: Service = Service {
    id: "kannel",
    title: "Kannel",
    channel: "sms",
    hosts: &[],
    fields: &[
        Field::new("api_url", FieldKind::Text),
        Field::new("username", FieldKind::Text),
        Field::new("password", FieldKind::Secret),
        Field::new("country", FieldKind::Text),
        Field::new("phone_number", FieldKind::Text).optional(),
        Field::new("webhook_secret", FieldKind::GeneratedSecret),
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Phone,
        receives: &[InboundKind::Status],
        media_max_bytes: 0,
        sends: ContentSupport {
            sms_segments: true,
            ..ContentSupport::TEXT
        },
        idempotent: false,
        reply_window_hours: None,
        templates: false,
        registers_webhook: false,
        uses_connection: false,
    },
    normalize_address: sms::normalize_address,
    build: Kannel::build,
};

struct Kannel {
    transport: Arc<dyn Transport>,
    send_url: String,
    username: String,
    password: String,
    numbering: Numbering,
    /// The sender as the administrator wrote it, because carriers differ in the form that they accept.
    sender: Option<String>,
    account_id: Option<String>,
    webhook_url: String,
    webhook_secret: String,
}

impl Kannel {
    fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
        const SEND_PATH: &str = "/cgi-bin/sendsms";
        let numbering = Numbering::new(settings)?;
        let sender = settings.get("phone_number");
        Ok(Box::new(Self {
            transport,
            send_url: settings.api_url("")?.trim_end_matches(SEND_PATH).to_owned() + SEND_PATH,
            username: settings.required("username")?,
            password: settings.required("password")?,
            numbering,
            sender: sender.map(str::to_owned),
            account_id: sender.map(|sender| numbering.normalize(sender)),
            webhook_url: settings.webhook_url.clone(),
            webhook_secret: settings.required("webhook_secret")?,
        }))
    }

    fn request(&self) -> Request {
        Request::get(&self.send_url).query(&[("username", &self.username), ("password", &self.password)])
    }

    /// Returns the URL that Kannel calls with the delivery reports of one segment.
    fn report_url(&self, message: &Outbound) -> String {
        let is_last = message.part.number == message.part.count;
        let request = Request::get(&self.webhook_url).query(&[
            ("key", &self.webhook_secret),
            ("receipt", &message.idempotency_key),
            ("last", &is_last.to_string()),
        ]);
        // Kannel replaces `%p` with the recipient and `%d` with the state, so other percent signs must be doubled.
        request.url.replace('%', "%%") + "&to=%p&state=%d"
    }

    fn address(&self, request: &WebhookRequest<'_>, name: &str) -> Option<String> {
        let address = self.numbering.normalize(&request.parameter(name)?);
        (!address.is_empty()).then_some(address)
    }

    fn report(&self, request: &WebhookRequest<'_>, id: String) -> Option<Event> {
        let status = match request.parameter("state")?.as_str() {
            "1" if request.parameter("last")? == "true" => DeliveryStatus::Delivered,
            "2" => DeliveryStatus::Failed("the carrier could not deliver the message to the phone".to_owned()),
            "16" => DeliveryStatus::Failed("the carrier rejected the message".to_owned()),
            _ => return Some(Event::Ignored("intermediate delivery report")),
        };
        Some(Event::Status(StatusUpdate {
            account: None,
            chat: Chat::with(self.address(request, "to")?),
            target: StatusTarget::Message(id),
            status,
        }))
    }

    fn message(&self, request: &WebhookRequest<'_>) -> Option<Event> {
        let mut message = decode(&raw_parameter(request, "text")?, request.parameter("charset"));
        // Kannel joins the segments of a long message, and passes them on separately only if one is overdue.
        message.segment = raw_parameter(request, "udh").and_then(|header| segment_position(&header));
        if let Some(segment) = message.segment {
            message.text.insert_str(0, &segment.label());
        }
        let seconds = request.parameter("time").and_then(|time| time.parse::<u32>().ok());
        Some(Event::Chat(ChatEvent {
            id: request.parameter("id").filter(|id| !id.is_empty())?,
            account: self.address(request, "to"),
            chat: Chat::with(self.address(request, "from")?),
            at_ms: seconds
                .filter(|seconds| *seconds > 0)
                .map(|seconds| u64::from(seconds) * 1_000),
            reply_context: None,
            action: ChatAction::Message { message },
        }))
    }
}

#[async_trait]
impl Adapter for Kannel {
    fn account_id(&self) -> Option<&str> {
        self.account_id.as_deref()
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        signature::verify(request.parameter("key").as_deref(), &self.webhook_secret)?;
        // A customer's text can look like a delivery report, so only the URL tells the two apart.
        let event = match request.parameter("receipt") {
            Some(id) => (self.report(request, id)).ok_or("a delivery report needs `to`, `state` and `last`"),
            None => (self.message(request)).ok_or("Kannel's `get-url` needs the parameters `id`, `from` and `text`"),
        };
        Ok(vec![event.map_err(WebhookError::malformed)?].into())
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        let PartContent::SmsSegment(segment) = &message.part.content else {
            return Err(Failure::permanent("Kannel can send only text"));
        };
        // Kannel would read the address as a list of recipients.
        if message.to.contains(char::is_whitespace) {
            return Err(Failure::permanent("the recipient is not a phone number"));
        }
        let mut request = self.request().query(&[
            ("to", &message.to),
            ("text", &segment.text),
            ("charset", "UTF-8"),
            ("coding", if segment.seven_bits { "0" } else { "2" }),
            ("dlr-mask", REPORT_MASK),
            ("dlr-url", &self.report_url(message)),
        ]);
        if !segment.header.is_empty() {
            request = request.query(&[("udh", &segment.header)]);
        }
        if let Some(sender) = &self.sender {
            request = request.query(&[("from", sender)]);
        }
        let response = self.transport.send(request).await?;
        match response.is_success() {
            true => Ok(Some(message.idempotency_key.clone())),
            false => Err(failure(&response)),
        }
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        // Kannel checks the password before it notices that the request has no recipient.
        let response = self.transport.send(self.request()).await.map_err(Failure::repeatable)?;
        if !response.body.starts_with(b"Missing receiver") {
            return Err(match failure(&response).repeatable() {
                Failure::Permanent(_) => wrong_url(),
                failure => failure,
            });
        }
        Ok(AccountInfo {
            name: self.sender.clone().unwrap_or_else(|| "Kannel".to_owned()),
            handle: self.account_id.clone(),
            chat_url: self.account_id.as_ref().map(|number| format!("sms:{number}")),
            discovered: Vec::new(),
        })
    }
}

/// Classifies a refusal. Kannel has no error codes, and uses 400 and 403 for problems of both accounts and messages.
fn failure(response: &Response) -> Failure {
    let text = String::from_utf8_lossy(&response.body);
    let advice = match text.trim() {
        text if text.starts_with("Authorization failed") => {
            "Kannel rejected the user name or password; compare them with its `sendsms-user` group"
        }
        text if text.starts_with("Sender missing") => {
            "Kannel has no sender; enter the channel's phone number, or set Kannel's `global-sender`"
        }
        _ if response.status == 404 => return wrong_url(),
        // A proxy's error page can repeat the URL, which contains the credentials.
        text if text.contains("password") => return response.failure("Kannel", None),
        text => return response.failure("Kannel", Some(text)),
    };
    Failure::account(advice)
}

fn wrong_url() -> Failure {
    Failure::account("the URL is not Kannel's; enter the address of its `sendsms-port`")
}

/// Returns the bytes of a query parameter, which need not be UTF-8.
fn raw_parameter(request: &WebhookRequest<'_>, name: &str) -> Option<Vec<u8>> {
    let value = (request.query.split('&')).find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='))?;
    Some(percent_decode_str(&value.replace('+', " ")).collect())
}

fn decode(bytes: &[u8], charset: Option<String>) -> ChatMessage {
    if bytes.is_empty() {
        return ChatMessage::item(inbound::unsupported("empty SMS", &""));
    }
    // Kannel's name for binary data, `8-BIT`, is no encoding.
    match charset.map_or(Some(UTF_8), |label| Encoding::for_label(label.as_bytes())) {
        Some(encoding) => ChatMessage::text(encoding.decode_without_bom_handling(bytes).0),
        None => match str::from_utf8(bytes) {
            Ok(text) if !text.contains(|c: char| c.is_control() && !c.is_whitespace()) => ChatMessage::text(text),
            _ => ChatMessage::item(inbound::unsupported("binary SMS", &hex::encode(bytes))),
        },
    }
}

/// Returns a segment's position from its User Data Header (3GPP TS 23.040, 9.2.3.24).
fn segment_position(header: &[u8]) -> Option<ChatSegment> {
    let mut elements = header.get(1..)?;
    while let [kind, length, rest @ ..] = elements {
        let (value, rest) = rest.split_at_checked(usize::from(*length))?;
        if let (0, &[_, count @ 2..=255, number]) | (8, &[_, _, count @ 2..=255, number]) = (kind, value) {
            let reference = match kind {
                0 => value[0].into(),
                _ => u16::from_be_bytes([value[0], value[1]]),
            };
            return Some(ChatSegment {
                reference,
                number,
                count,
            });
        }
        elements = rest;
    }
    None
}
