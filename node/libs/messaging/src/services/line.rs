//! LINE, through the Messaging API.
//!
//! An address is the ID of a user (`U…`), a group (`C…`) or a multi-person chat (`R…`).
//!
//! Replies are always push messages. A free reply message has no retry key, and LINE rejects a used reply token in the
//! same way as an expired one, so a retry could not know whether the customer already has the reply.

mod inbound;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use http::Method;
use protocol::messaging::ChatMedia;
use serde_json::{Value, json};

use crate::inbound::{Webhook, WebhookError, WebhookRequest};
use crate::json::Lenient;
use crate::outbound::{ContentSupport, FileDelivery, FileRule, LengthUnit, Outbound, PartContent};
use crate::transport::{self, Request, Response, Transport, segment};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, Failure, Field, FieldKind, InboundKind, MEDIA_MAX_BYTES,
    Service, Settings, SettingsError, signature,
};

/// An image is its own preview, so LINE's limit for previews applies.
const IMAGE_MAX_BYTES: u64 = 1_000_000;

pub(super) static SERVICE: Service = Service {
    id: "line",
    title: "LINE",
    channel: "line",
    hosts: &["api.line.me", "api-data.line.me"],
    fields: &[
        Field::new("channel_secret", FieldKind::WebhookSecret),
        Field::new("access_token", FieldKind::Secret),
        Field::new("bot_user_id", FieldKind::Text).advanced(),
        Field::API_VERSION.or("v2"),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[
            InboundKind::Media,
            InboundKind::Location,
            InboundKind::Form,
            InboundKind::Button,
            InboundKind::Edit,
            InboundKind::Deletion,
            InboundKind::Quote,
            InboundKind::Group,
        ],
        media_max_bytes: MEDIA_MAX_BYTES,
        sends: ContentSupport {
            text_max: Some(5_000),
            length_unit: LengthUnit::Utf16,
            choices_max: 13,
            choice_max: 20,
            files: FileDelivery::Url,
            file_rules: &[
                FileRule {
                    media_type: "image/jpeg",
                    max_bytes: IMAGE_MAX_BYTES,
                },
                FileRule {
                    media_type: "image/png",
                    max_bytes: IMAGE_MAX_BYTES,
                },
            ],
            locations: true,
            stickers: true,
            ..ContentSupport::TEXT
        },
        idempotent: true,
        reply_window_hours: None,
        templates: false,
        registers_webhook: true,
        uses_connection: false,
    },
    normalize_address: |_, address| address.trim().to_owned(),
    build,
};

struct Line {
    transport: Arc<dyn Transport>,
    channel_secret: String,
    access_token: String,
    bot_user_id: Option<String>,
    api_url: String,
    version: String,
    data_url: String,
    webhook_url: String,
}

fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
    Ok(Box::new(Line {
        transport,
        channel_secret: settings.required("channel_secret")?,
        access_token: settings.required("access_token")?,
        bot_user_id: settings.get("bot_user_id").map(str::to_owned),
        version: settings.api_version()?,
        api_url: settings.api_url("https://api.line.me")?,
        data_url: settings.api_url("https://api-data.line.me")?,
        webhook_url: settings.webhook_url.clone(),
    }))
}

impl Line {
    fn request(&self, method: Method, path: &str) -> Request {
        Request::new(method, format!("{}/{}/bot/{path}", self.api_url, self.version)).bearer(&self.access_token)
    }

    /// Makes a request that is safe to repeat. Returns `null` if LINE does not know the resource.
    async fn call(&self, request: Request) -> Result<Value, Failure> {
        let response = self.transport.send(request).await.map_err(Failure::repeatable)?;
        match response.status {
            200..300 => Ok(response.json()),
            404 => Ok(Value::Null),
            _ => Err(failure(&response).repeatable()),
        }
    }
}

#[async_trait]
impl Adapter for Line {
    fn account_id(&self) -> Option<&str> {
        self.bot_user_id.as_deref()
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        let expected = BASE64_STANDARD.encode(signature::hmac_sha256(&self.channel_secret, &[request.body]));
        signature::verify(request.header("x-line-signature"), &expected)?;
        let body = request.json()?;
        let events = body["events"].as_array();
        let events = events.ok_or_else(|| WebhookError::malformed("the body has no `events` array"))?;
        let events = events
            .iter()
            .map(|event| inbound::event(event, body["destination"].text()));
        Ok(events.collect::<Vec<_>>().into())
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        let body = json!({ "to": message.to, "messages": [message_object(&message.part.content)?] });
        let request = self.request(Method::POST, "message/push").json(&body);
        let request = request.header("x-line-retry-key", &message.idempotency_key);
        let response = self.transport.send(request).await?;
        // A conflict means that an earlier attempt with this retry key was accepted.
        if response.is_success() || response.status == 409 {
            return Ok(response.json()["sentMessages"][0]["id"].text());
        }
        Err(failure(&response))
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        if media.source.contains("://") {
            // This host is not LINE: it gets no token, and its 401 says nothing about the account.
            return transport::download_public(&*self.transport, "The file's host", &media.source, MEDIA_MAX_BYTES)
                .await;
        }
        let url = format!(
            "{}/{}/bot/message/{}/content",
            self.data_url,
            self.version,
            segment(&media.source)
        );
        let request = Request::get(url).bearer(&self.access_token);
        transport::download(&*self.transport, SERVICE.title, request, MEDIA_MAX_BYTES).await
    }

    async fn display_name(&self, address: &str, member: Option<&str>) -> Result<Option<String>, Failure> {
        let id = segment(address);
        let (path, key) = match (address.chars().next(), member.map(segment)) {
            (Some('R'), Some(member)) => (format!("room/{id}/member/{member}"), "displayName"),
            // A multi-person chat has no name.
            (Some('R'), None) => return Ok(None),
            (_, Some(member)) => (format!("group/{id}/member/{member}"), "displayName"),
            (Some('C'), None) => (format!("group/{id}/summary"), "groupName"),
            (_, None) => (format!("profile/{id}"), "displayName"),
        };
        Ok(self.call(self.request(Method::GET, &path)).await?[key].text())
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        let bot = self.call(self.request(Method::GET, "info")).await?;
        let user_id = bot["userId"].text();
        let user_id = user_id.ok_or_else(|| Failure::account("LINE did not describe the account; check `api_url`"))?;
        if self
            .bot_user_id
            .as_ref()
            .is_some_and(|configured| *configured != user_id)
        {
            return Err(Failure::Account(format!(
                "the access token belongs to the bot {user_id}; correct or clear `bot_user_id`"
            )));
        }
        let handle = bot["premiumId"].text().or_else(|| bot["basicId"].text());
        Ok(AccountInfo {
            name: bot["displayName"].text().unwrap_or_default(),
            chat_url: handle
                .as_ref()
                .map(|id| format!("https://line.me/R/ti/p/{}", segment(id))),
            handle,
            discovered: vec![("bot_user_id", user_id)],
        })
    }

    async fn register_webhook(&self) -> Result<(), Failure> {
        let request = self.request(Method::PUT, "channel/webhook/endpoint");
        let request = request.json(&json!({ "endpoint": self.webhook_url }));
        let response = self.transport.send(request).await.map_err(Failure::repeatable)?;
        if !response.is_success() {
            return Err(failure(&response).repeatable());
        }
        // The API can set the URL, but cannot turn webhooks on.
        let endpoint = self.call(self.request(Method::GET, "channel/webhook/endpoint")).await?;
        if endpoint["active"] == false {
            let advice = "the webhook URL is set; now turn on \"Use webhook\" in the LINE Developers Console";
            return Err(Failure::account(advice));
        }
        Ok(())
    }
}

fn message_object(content: &PartContent) -> Result<Value, Failure> {
    Ok(match content {
        PartContent::Text { text, choices } if choices.is_empty() => json!({ "type": "text", "text": text }),
        PartContent::Text { text, choices } => {
            let item =
                |label| json!({ "type": "action", "action": { "type": "message", "label": label, "text": label } });
            let items: Vec<_> = choices.iter().map(item).collect();
            json!({ "type": "text", "text": text, "quickReply": { "items": items } })
        }
        PartContent::File(file) => {
            json!({ "type": "image", "originalContentUrl": file.url, "previewImageUrl": file.url })
        }
        PartContent::Location {
            latitude,
            longitude,
            title,
        } => {
            // LINE requires both a title and an address.
            let address = format!("{latitude}, {longitude}");
            let title = if title.is_empty() { &address } else { title };
            json!({ "type": "location", "title": title, "address": address, "latitude": latitude, "longitude": longitude })
        }
        PartContent::Sticker(ids) => match ids.split_whitespace().collect::<Vec<_>>()[..] {
            [package, sticker] => json!({ "type": "sticker", "packageId": package, "stickerId": sticker }),
            _ => {
                return Err(Failure::permanent("a LINE sticker needs a package ID and a sticker ID"));
            }
        },
        PartContent::SmsSegment(_) | PartContent::Template(_) => {
            return Err(Failure::permanent("LINE cannot send this kind of content"));
        }
    })
}

fn failure(response: &Response) -> Failure {
    let body = response.json();
    let message = body["message"].text();
    match response.status {
        // Only the text distinguishes a used-up plan from a rate limit.
        429 if message.as_ref().is_some_and(|text| text.contains("monthly limit")) => Failure::Account(
            "the LINE account reached its monthly limit of messages; raise it in LINE Official Account Manager"
                .to_owned(),
        ),
        403 => Failure::account("LINE does not allow this request; check the account's plan and status"),
        _ => {
            let details = body["details"]
                .list()
                .iter()
                .filter_map(|detail| detail["message"].text());
            let explanation = message.map(|message| details.fold(message, |text, detail| format!("{text}; {detail}")));
            response.failure(SERVICE.title, explanation.as_deref())
        }
    }
}
