//! Viber bots, through the REST Bot API.

mod inbound;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use protocol::messaging::ChatMedia;
use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::inbound::{Webhook, WebhookError, WebhookRequest};
use crate::json::Lenient;
use crate::outbound::{
    ContentSupport, FileDelivery, FileRule, LengthUnit, Markup, Outbound, OutboundFile, PartContent,
};
use crate::transport::{self, Request, Response, Transport};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, Failure, Field, FieldKind, InboundKind, MEDIA_MAX_BYTES,
    Service, Settings, SettingsError, signature,
};

const TITLE: &str = "Viber";
const SENDER_NAME_MAX_CHARS: usize = 28;
const PICTURE_MAX_BYTES: u64 = 1_000_000;
const VIDEO_MAX_BYTES: u64 = 26_000_000;

pub(super) static SERVICE: Service = Service {
    id: "viber",
    title: TITLE,
    channel: "viber",
    hosts: &["chatapi.viber.com"],
    fields: &[
        Field::new("auth_token", FieldKind::WebhookSecret),
        Field::new("sender_name", FieldKind::Text).advanced(),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[
            InboundKind::Media,
            InboundKind::Location,
            InboundKind::Contact,
            InboundKind::Referral,
            InboundKind::Status,
        ],
        media_max_bytes: MEDIA_MAX_BYTES,
        sends: ContentSupport {
            text_max: Some(7_000),
            // A request is limited to 30 KB, including the keyboard.
            text_with_choices_max: Some(4_000),
            length_unit: LengthUnit::Utf16,
            markup: Markup::Styling,
            choices_max: 24,
            choice_max: 80,
            files: FileDelivery::Url,
            file_rules: &[FileRule {
                media_type: "",
                max_bytes: 50_000_000,
            }],
            locations: true,
            location_titles: false,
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

struct Viber {
    transport: Arc<dyn Transport>,
    api_url: String,
    webhook_url: String,
    auth_token: String,
    /// Every message must name its sender. The default is the bot's name.
    sender_name: OnceCell<String>,
}

fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
    let sender_name = settings.get("sender_name");
    if sender_name.is_some_and(|name| name.chars().count() > SENDER_NAME_MAX_CHARS) {
        let reason = format!("it must have at most {SENDER_NAME_MAX_CHARS} characters");
        return Err(SettingsError::new("sender_name", reason));
    }
    Ok(Box::new(Viber {
        transport,
        api_url: settings.api_url("https://chatapi.viber.com")?,
        webhook_url: settings.webhook_url.clone(),
        auth_token: settings.required("auth_token")?,
        sender_name: OnceCell::new_with(sender_name.map(str::to_owned)),
    }))
}

impl Viber {
    async fn call(&self, method: &str, body: &Value) -> Result<Value, Failure> {
        let request = Request::post(format!("{}/pa/{method}", self.api_url));
        let request = request.header("x-viber-auth-token", &self.auth_token).json(body);
        outcome(&self.transport.send(request).await?)
    }
}

#[async_trait]
impl Adapter for Viber {
    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        let expected = hex::encode(signature::hmac_sha256(&self.auth_token, &[request.body]));
        let parameter = request.parameter("sig");
        let given = request.header("x-viber-content-signature").or(parameter.as_deref());
        signature::verify(given, &expected)?;
        Ok(inbound::events(&request.json()?).into())
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        let mut body = content(&message.part.content)?;
        let bot_name = || async { self.check().await.map(|account| sender_name(&account.name)) };
        body["sender"] = json!({ "name": self.sender_name.get_or_try_init(bot_name).await? });
        body["receiver"] = json!(message.to);
        Ok(self.call("send_message", &body).await?["message_token"].text())
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        let max_bytes = SERVICE.capabilities.media_max_bytes;
        transport::download_public(&*self.transport, TITLE, &media.source, max_bytes).await
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        let account = self.call("get_account_info", &json!({})).await;
        let account = account.map_err(Failure::repeatable)?;
        let handle = account["uri"].text();
        let name = account["name"].text().or_else(|| handle.clone());
        let name = name.ok_or_else(|| Failure::retry("Viber did not return the bot's name"))?;
        Ok(AccountInfo {
            chat_url: (handle.as_deref()).map(|uri| format!("viber://pa?chatURI={}", transport::segment(uri))),
            discovered: vec![("sender_name", sender_name(&name))],
            name,
            handle,
        })
    }

    async fn register_webhook(&self) -> Result<(), Failure> {
        // Without `event_types`, Viber sends every kind of event.
        let body = json!({ "url": self.webhook_url, "send_name": true, "send_photo": false });
        self.call("set_webhook", &body)
            .await
            .map(drop)
            .map_err(Failure::repeatable)
    }
}

fn sender_name(bot_name: &str) -> String {
    bot_name.chars().take(SENDER_NAME_MAX_CHARS).collect()
}

fn content(content: &PartContent) -> Result<Value, Failure> {
    Ok(match content {
        PartContent::Text { text, choices } if choices.is_empty() => json!({ "type": "text", "text": text }),
        PartContent::Text { text, choices } => {
            // Viber sends a button's `ActionBody` back as an ordinary text message.
            let button = |label| json!({ "ActionType": "reply", "ActionBody": label, "Text": label });
            let buttons: Vec<_> = choices.iter().map(button).collect();
            json!({ "type": "text", "text": text, "keyboard": { "Type": "keyboard", "Buttons": buttons } })
        }
        PartContent::File(file) => file_content(file),
        PartContent::Location {
            latitude, longitude, ..
        } => json!({ "type": "location", "location": { "lat": latitude, "lon": longitude } }),
        PartContent::Sticker(id) => match id.trim().parse::<u64>() {
            Ok(id) => json!({ "type": "sticker", "sticker_id": id }),
            Err(_) => return Err(Failure::permanent("a Viber sticker's ID must be a number")),
        },
        PartContent::SmsSegment(_) | PartContent::Template(_) => {
            return Err(Failure::permanent("Viber cannot send this kind of content"));
        }
    })
}

/// Viber accepts a picture or a video only if the path of its URL ends in a matching extension.
fn file_content(file: &OutboundFile) -> Value {
    let path = file.url.split('?').next().unwrap_or_default();
    match path.rsplit('.').next() {
        Some("jpg" | "jpeg" | "png") if file.bytes <= PICTURE_MAX_BYTES => {
            json!({ "type": "picture", "media": file.url, "text": "" })
        }
        Some("mp4") if file.bytes <= VIDEO_MAX_BYTES => {
            json!({ "type": "video", "media": file.url, "size": file.bytes })
        }
        _ => json!({ "type": "file", "media": file.url, "size": file.bytes, "file_name": file.name }),
    }
}

/// Returns the body of a successful response. Viber reports errors with HTTP 200 and a nonzero `status`.
fn outcome(response: &Response) -> Result<Value, Failure> {
    let body = response.json();
    let explanation = body["status_message"].as_str();
    if !response.is_success() {
        return Err(response.failure(TITLE, explanation));
    }
    Err(match body["status"].integer() {
        Some(0) => return Ok(body),
        Some(1) => {
            Failure::permanent("Viber rejected the URL; it must be public and use HTTPS with a trusted certificate")
        }
        Some(2 | 8) => {
            Failure::account("Viber rejected the authentication token; enter a new one in the channel's settings")
        }
        Some(5) => Failure::permanent("the customer is not registered with Viber"),
        Some(6) => Failure::permanent("the customer is not subscribed to the Viber bot"),
        Some(7 | 9 | 15) => {
            Failure::account("Viber has blocked, suspended or not authorized the bot; contact Viber support")
        }
        Some(10) => Failure::account("the Viber bot has no webhook; register it on the channel's page"),
        Some(11 | 13) => Failure::permanent("the customer's version of Viber cannot show this message"),
        Some(12) => Failure::retry("Viber's rate limit was reached"),
        Some(21) => Failure::permanent("Viber does not deliver this message to the customer's country"),
        Some(23 | 24) => {
            Failure::account("the Viber bot has used up its free messages or its balance; add funds with Viber")
        }
        Some(_) => response.failure(TITLE, explanation),
        None => Failure::Unknown("Viber's response has no status".to_owned()),
    })
}
