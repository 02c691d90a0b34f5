//! Direct messages on X, through API v2 and webhooks of the X Activity API or the Account Activity API.

mod api;
mod inbound;
mod setup;
#[cfg(test)]
mod tests;
mod upload;

use std::sync::Arc;

use async_trait::async_trait;
use base64::Engine;
use base64::engine::general_purpose::STANDARD as BASE64;
use protocol::messaging::ChatMedia;
use serde_json::json;

use self::api::Api;
use crate::inbound::{Webhook, WebhookError, WebhookRequest, WebhookResponse};
use crate::json::Lenient;
use crate::outbound::{ContentSupport, FileDelivery, FileRule, LengthUnit, Outbound, PartContent};
use crate::transport::{self, Request, Transport, is_service_url, segment};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, Failure, Field, FieldKind, InboundKind, MEDIA_MAX_BYTES,
    Service, Settings, SettingsError, signature,
};

const TITLE: &str = "X";

pub(super) static SERVICE: Service = Service {
    id: "x",
    title: TITLE,
    channel: "x",
    hosts: &["api.x.com", "ton.x.com", "ton.twitter.com"],
    fields: &[
        Field::new("api_key", FieldKind::Secret),
        Field::new("api_secret", FieldKind::WebhookSecret),
        Field::new("access_token", FieldKind::Secret),
        Field::new("access_token_secret", FieldKind::Secret),
        Field::new("user_id", FieldKind::Text).advanced(),
        Field::API_VERSION.or("2"),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[
            InboundKind::Media,
            InboundKind::Location,
            InboundKind::Button,
            InboundKind::Referral,
            InboundKind::Echo,
            InboundKind::Status,
        ],
        media_max_bytes: MEDIA_MAX_BYTES,
        sends: ContentSupport {
            text_max: Some(10_000),
            length_unit: LengthUnit::Utf16,
            files: FileDelivery::Content,
            file_rules: &[
                FileRule::megabytes("image/jpeg", 5),
                FileRule::megabytes("image/png", 5),
                FileRule::megabytes("image/webp", 5),
                FileRule::megabytes("image/gif", 15),
                // X accepts larger videos, but the whole file is held in memory.
                FileRule::megabytes("video/mp4", 50),
            ],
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

struct X {
    api: Api,
    user_id: Option<String>,
    webhook_url: String,
}

fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
    // An access token starts with the ID of its user.
    let token_owner = settings.get("access_token").and_then(|token| token.split_once('-'));
    let token_owner = token_owner.map(|(id, _)| id).filter(|id| is_user_id(id));
    if settings.get("user_id").is_some_and(|id| !is_user_id(id)) {
        return Err(SettingsError::new("user_id", "it must be the account's numeric ID"));
    }
    Ok(Box::new(X {
        api: Api::new(settings, transport)?,
        user_id: settings.get("user_id").or(token_owner).map(str::to_owned),
        webhook_url: settings.webhook_url.clone(),
    }))
}

fn is_user_id(id: &str) -> bool {
    id.parse::<u64>().is_ok()
}

impl X {
    fn signature(&self, content: &[u8]) -> String {
        let digest = signature::hmac_sha256(self.api.consumer_secret(), &[content]);
        format!("sha256={}", BASE64.encode(digest))
    }
}

#[async_trait]
impl Adapter for X {
    fn account_id(&self) -> Option<&str> {
        self.user_id.as_deref()
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        if let Some(challenge) = request.parameter("crc_token").filter(|_| request.body.is_empty()) {
            // Anyone can send a challenge, and its answer is also the valid signature of a body with the same bytes.
            // Every body is a JSON object, so a challenge without a brace cannot be used to forge one.
            if challenge.contains('{') {
                return Err(WebhookError::BadSignature);
            }
            return Ok(
                WebhookResponse::json(&json!({ "response_token": self.signature(challenge.as_bytes()) })).into(),
            );
        }
        signature::verify(
            request.header("x-twitter-webhooks-signature"),
            &self.signature(request.body),
        )?;
        // For the same reason, a signed body that is not a JSON object proves nothing about its sender.
        let body = request.json().map_err(|_| WebhookError::BadSignature)?;
        Ok(inbound::events(&body, self.account_id()).into())
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        if !is_user_id(&message.to) {
            return Err(Failure::permanent(
                "the recipient must be the numeric ID of an X user; answer group chats in the X app",
            ));
        }
        let body = match &message.part.content {
            PartContent::Text { text, .. } => json!({ "text": text }),
            PartContent::File(file) => {
                let media_id = upload::upload(&self.api, file).await.map_err(Failure::repeatable)?;
                json!({ "attachments": [{ "media_id": media_id }] })
            }
            _ => return Err(Failure::permanent("X cannot send this kind of content")),
        };
        let url = self
            .api
            .url(&format!("dm_conversations/with/{}/messages", segment(&message.to)));
        Ok(self.api.call(Request::post(url).json(&body)).await?["dm_event_id"].text())
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        let transport = &*self.api.transport;
        // Photos need the account's credentials. Videos are on a public host.
        if !is_service_url(&media.source, &self.api.api_url, SERVICE.hosts) {
            return transport::download_public(transport, TITLE, &media.source, MEDIA_MAX_BYTES).await;
        }
        let request = self.api.authorize(Request::get(&media.source));
        transport::download(transport, TITLE, request, MEDIA_MAX_BYTES).await
    }

    async fn display_name(&self, address: &str, member: Option<&str>) -> Result<Option<String>, Failure> {
        let Some(id) = Some(member.unwrap_or(address)).filter(|id| is_user_id(id)) else {
            return Ok(None);
        };
        let request = Request::get(self.api.url(&format!("users/{}", segment(id))));
        match self.api.call(request).await {
            Ok(user) => Ok(inbound::name(&user)),
            Err(Failure::Permanent(_)) => Ok(None),
            Err(failure) => Err(failure.repeatable()),
        }
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        let (id, user) = setup::account(&self.api).await?;
        if self.user_id.as_ref().is_some_and(|configured| *configured != id) {
            let reason = format!("the access token belongs to the X user {id}; correct or clear `user_id`");
            return Err(Failure::Account(reason));
        }
        Ok(AccountInfo {
            name: inbound::name(&user).unwrap_or_else(|| id.clone()),
            handle: user["username"].text().map(|name| format!("@{name}")),
            chat_url: Some(format!("https://x.com/messages/compose?recipient_id={}", segment(&id))),
            discovered: vec![("user_id", id)],
        })
    }

    async fn register_webhook(&self) -> Result<(), Failure> {
        setup::register(&self.api, &self.webhook_url)
            .await
            .map_err(Failure::repeatable)
    }
}
