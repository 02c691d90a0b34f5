//! Telegram, through the Bot API.
//!
//! An address is a chat's ID, with a suffix for the chats that the ID does not identify; see [`Address`]. Message IDs
//! are unique only within a chat, so they have the form `ADDRESS:MESSAGE_ID`.

mod content;
mod inbound;
mod outbound;
#[cfg(test)]
mod tests;
mod text;

use std::fmt;
use std::sync::Arc;

use async_trait::async_trait;
use protocol::messaging::ChatMedia;
use serde_json::{Value, json};

use crate::inbound::{Webhook, WebhookError, WebhookRequest, WebhookResponse};
use crate::json::Lenient;
use crate::outbound::{ContentSupport, FileDelivery, FileRule, LengthUnit, Markup, Outbound};
use crate::transport::{self, Request, Response, Transport, segment};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, Failure, Field, FieldKind, InboundKind, Service,
    Settings, SettingsError, signature,
};

/// The size of the largest file that Telegram lets a bot download.
const MEDIA_MAX_BYTES: u64 = 20 << 20;
/// Telegram sends reactions only if they are listed.
const ALLOWED_UPDATES: [&str; 11] = [
    "message",
    "edited_message",
    "message_reaction",
    "callback_query",
    "poll_answer",
    "my_chat_member",
    "business_connection",
    "business_message",
    "edited_business_message",
    "deleted_business_messages",
    "guest_message",
];

pub(super) static SERVICE: Service = Service {
    id: "telegram",
    title: "Telegram",
    channel: "telegram",
    hosts: &["api.telegram.org"],
    fields: &[
        Field::new("bot_token", FieldKind::Secret),
        Field::new("webhook_secret", FieldKind::GeneratedSecret),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[
            InboundKind::Media,
            InboundKind::Location,
            InboundKind::Contact,
            InboundKind::Order,
            InboundKind::Form,
            InboundKind::Button,
            InboundKind::Reaction,
            InboundKind::Edit,
            InboundKind::Deletion,
            InboundKind::Quote,
            InboundKind::Referral,
            InboundKind::Echo,
            InboundKind::Group,
        ],
        media_max_bytes: MEDIA_MAX_BYTES,
        sends: ContentSupport {
            text_max: Some(4_096),
            length_unit: LengthUnit::Utf16,
            markup: Markup::TelegramHtml,
            choices_max: 100,
            choice_max: 128,
            files: FileDelivery::Content,
            file_rules: &[FileRule {
                media_type: "",
                max_bytes: 50_000_000,
            }],
            locations: true,
            stickers: true,
            ..ContentSupport::TEXT
        },
        idempotent: false,
        reply_window_hours: None,
        templates: false,
        registers_webhook: true,
        uses_connection: false,
    },
    normalize_address: |_, address| address.trim().to_owned(),
    build,
};

/// A chat, written as `CHAT_ID` or `CHAT_ID/KIND/ID`.
struct Address<'a> {
    chat_id: &'a str,
    scope: Scope<'a>,
}

/// What distinguishes chats that have the same ID.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope<'a> {
    /// The bot's own chat with a user or a group.
    Bot,
    /// A chat of a connected business account. Contains the connection's ID.
    Business(&'a str),
    /// One user's direct messages to a channel. Contains the topic's ID.
    Direct(&'a str),
    /// A chat that the bot is not in, where a user mentioned it. Contains the user's ID.
    Guest(&'a str),
}

impl<'a> Address<'a> {
    fn parse(address: &'a str) -> Self {
        let (chat_id, scope) = match address.splitn(3, '/').collect::<Vec<_>>()[..] {
            [chat_id, "business", id] => (chat_id, Scope::Business(id)),
            [chat_id, "direct", id] => (chat_id, Scope::Direct(id)),
            [chat_id, "guest", id] => (chat_id, Scope::Guest(id)),
            _ => (address, Scope::Bot),
        };
        Self { chat_id, scope }
    }
}

impl fmt::Display for Address<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.chat_id)?;
        match self.scope {
            Scope::Bot => Ok(()),
            Scope::Business(id) => write!(f, "/business/{id}"),
            Scope::Direct(id) => write!(f, "/direct/{id}"),
            Scope::Guest(id) => write!(f, "/guest/{id}"),
        }
    }
}

/// Returns the account-wide ID of a message. Ephemeral messages have the number 0, and therefore no ID.
fn message_id(address: &str, number: &Value) -> Option<String> {
    let number = number.integer().filter(|number| *number != 0)?;
    Some(format!("{address}:{number}"))
}

struct Telegram {
    transport: Arc<dyn Transport>,
    /// `BOT_ID:SECRET`.
    token: String,
    webhook_secret: String,
    api_url: String,
    webhook_url: String,
}

fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
    let token = settings.required("bot_token")?;
    if token.contains(|c: char| !c.is_ascii_graphic() || "/\\?#".contains(c)) {
        return Err(SettingsError::new(
            "bot_token",
            "it must be the token from BotFather, such as `123456:ABC-DEF`",
        ));
    }
    Ok(Box::new(Telegram {
        transport,
        token,
        webhook_secret: settings.required("webhook_secret")?,
        api_url: settings.api_url("https://api.telegram.org")?,
        webhook_url: settings.webhook_url.clone(),
    }))
}

impl Telegram {
    fn method_url(&self, method: &str) -> String {
        format!("{}/bot{}/{method}", self.api_url, self.token)
    }

    /// Makes a request that is safe to repeat, and returns its result.
    async fn call(&self, request: Request) -> Result<Value, Failure> {
        let result = self
            .transport
            .send(request)
            .await
            .and_then(|response| result(&response));
        result.map_err(|failure| self.redact(failure).repeatable())
    }

    /// Removes the token from a failure. It is part of every URL, which a transport or a proxy may quote.
    fn redact(&self, mut failure: Failure) -> Failure {
        let (Failure::Retry { reason, .. }
        | Failure::RecipientThrottled(reason)
        | Failure::Permanent(reason)
        | Failure::Account(reason)
        | Failure::Unknown(reason)) = &mut failure;
        // The colon may be percent-encoded, so only what follows it is matched.
        let secret = self.token.split_once(':').map_or(&*self.token, |(_, secret)| secret);
        if !secret.is_empty() {
            *reason = reason.replace(secret, "[token]");
        }
        failure
    }
}

#[async_trait]
impl Adapter for Telegram {
    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        signature::verify(request.header("x-telegram-bot-api-secret-token"), &self.webhook_secret)?;
        let update = request.json()?;
        let update_id = update["update_id"].text();
        let update_id = update_id.ok_or_else(|| WebhookError::malformed("the body has no `update_id`"))?;
        let bot_id = self.token.split_once(':').map(|(id, _)| id);
        Ok(Webhook {
            events: inbound::events(&update, &update_id, bot_id),
            // The button shows a progress indicator until the query is answered.
            response: update["callback_query"]["id"]
                .text()
                .map(|id| WebhookResponse::json(&json!({ "method": "answerCallbackQuery", "callback_query_id": id }))),
        })
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        outbound::send(self, message)
            .await
            .map_err(|failure| self.redact(failure))
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        let request = Request::get(self.method_url("getFile")).query(&[("file_id", &media.source)]);
        let path = self.call(request).await?["file_path"].text();
        let path = path.ok_or_else(|| Failure::permanent("Telegram no longer has the file"))?;
        let segments: Vec<_> = path.split('/').map(segment).collect();
        let request = Request::get(format!(
            "{}/file/bot{}/{}",
            self.api_url,
            self.token,
            segments.join("/")
        ));
        let download = transport::download(&*self.transport, SERVICE.title, request, MEDIA_MAX_BYTES).await;
        download.map_err(|failure| self.redact(failure))
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        let bot = self.call(Request::get(self.method_url("getMe"))).await?;
        let username = bot["username"].text();
        Ok(AccountInfo {
            name: bot["first_name"].text().unwrap_or_default(),
            handle: username.as_ref().map(|name| format!("@{name}")),
            chat_url: username.map(|name| format!("https://t.me/{}", segment(&name))),
            discovered: Vec::new(),
        })
    }

    async fn register_webhook(&self) -> Result<(), Failure> {
        let body =
            json!({ "url": self.webhook_url, "secret_token": self.webhook_secret, "allowed_updates": ALLOWED_UPDATES });
        self.call(Request::post(self.method_url("setWebhook")).json(&body))
            .await
            .map(drop)
    }
}

/// Returns the `result` of a response, or classifies its error.
fn result(response: &Response) -> Result<Value, Failure> {
    let mut body = response.json();
    if body["ok"] == true {
        return Ok(body["result"].take());
    }
    let description = body["description"].as_str();
    let mentions = |text| description.is_some_and(|description| description.contains(text));
    Err(match response.status {
        // A malformed token makes the URL unknown.
        401 | 404 => Failure::account("Telegram rejected the bot token; get the current one from BotFather"),
        429 => Failure::Retry {
            reason: "Telegram's rate limit was reached".to_owned(),
            after_ms: (body["parameters"]["retry_after"].integer())
                .map_or_else(|| response.retry_after_ms(), |seconds| seconds.saturating_mul(1_000)),
        },
        200..300 if description.is_none() => Failure::Unknown("Telegram's response could not be read".to_owned()),
        403 if mentions("blocked by the user") => Failure::permanent("the customer blocked the bot on Telegram"),
        400 if mentions("file is too big") => {
            Failure::permanent("Telegram does not let bots download files over 20 MB")
        }
        400 if mentions("BUSINESS_PEER_USAGE_MISSING") => Failure::permanent(
            "a bot can reply for a business account only within 24 hours of the customer's last message",
        ),
        _ => response.failure(SERVICE.title, description),
    })
}
