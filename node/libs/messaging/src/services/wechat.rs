//! WeChat official accounts, through message push in safe mode and the customer service message API.

mod api;
mod envelope;
mod inbound;
#[cfg(test)]
mod tests;
mod xml;

use std::sync::Arc;

use async_trait::async_trait;
use protocol::messaging::ChatMedia;
use serde_json::{Value, json};

use self::api::Api;
use self::envelope::Envelope;
use crate::inbound::{Webhook, WebhookError, WebhookRequest, WebhookResponse};
use crate::json::Lenient;
use crate::outbound::{ContentSupport, FileDelivery, FileRule, LengthUnit, Outbound, OutboundFile, PartContent};
use crate::transport::{self, FormField, Request, Transport};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, Failure, Field, FieldKind, InboundKind, Service,
    Settings, SettingsError,
};

const TITLE: &str = "WeChat";
const MEDIA_MAX_BYTES: u64 = 100 << 20;

pub(super) static SERVICE: Service = Service {
    id: "wechat",
    title: TITLE,
    channel: "wechat",
    hosts: &["api.weixin.qq.com"],
    fields: &[
        Field::new("app_id", FieldKind::Text),
        Field::new("app_secret", FieldKind::Secret),
        Field::new("token", FieldKind::GeneratedSecret),
        Field::new("encoding_aes_key", FieldKind::WebhookSecret),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[
            InboundKind::Media,
            InboundKind::Location,
            InboundKind::Order,
            InboundKind::Form,
            InboundKind::Button,
            InboundKind::Referral,
        ],
        media_max_bytes: MEDIA_MAX_BYTES,
        sends: ContentSupport {
            text_max: Some(2_000),
            // The text and the entries of a menu share one message.
            text_with_choices_max: Some(1_000),
            length_unit: LengthUnit::Bytes,
            choices_max: 10,
            choice_max: 96,
            files: FileDelivery::Content,
            file_rules: &[
                FileRule::megabytes("image/jpeg", 10),
                FileRule::megabytes("image/png", 10),
                FileRule::megabytes("image/gif", 10),
                FileRule::megabytes("video/mp4", 10),
                FileRule::megabytes("audio/amr", 2),
            ],
            ..ContentSupport::TEXT
        },
        idempotent: false,
        reply_window_hours: Some(48),
        templates: false,
        registers_webhook: false,
        uses_connection: false,
    },
    normalize_address: |_, address| address.trim().to_owned(),
    build,
};

struct WeChat {
    api: Api,
    envelope: Envelope,
}

fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
    Ok(Box::new(WeChat {
        api: Api::new(settings, transport)?,
        envelope: Envelope::new(settings)?,
    }))
}

impl WeChat {
    /// Uploads a file as temporary media, and returns the type and content of the message that sends it.
    async fn upload(&self, file: &OutboundFile) -> Result<(&'static str, Value), Failure> {
        let (kind, extension) = match file.media_type.split(['/', ';']).collect::<Vec<_>>()[..] {
            ["image", "jpeg", ..] => ("image", "jpg"),
            ["image", subtype, ..] => ("image", subtype),
            ["audio", subtype, ..] => ("voice", subtype),
            _ => ("video", "mp4"),
        };
        // WeChat determines the format from the extension, and does not show the name.
        let renamed = OutboundFile {
            name: format!("file.{extension}"),
            ..file.clone()
        };
        let request = Request::post(self.api.url("media/upload")).query(&[("type", kind)]);
        let response = self
            .api
            .call(request.multipart(vec![FormField::file("media", &renamed)]))
            .await;
        let media_id = response.map_err(Failure::repeatable)?.json()["media_id"].text();
        let media_id = media_id.ok_or_else(|| Failure::retry("WeChat returned no ID for the uploaded file"))?;
        Ok((kind, json!({ "media_id": media_id })))
    }
}

#[async_trait]
impl Adapter for WeChat {
    fn account_id(&self) -> Option<&str> {
        Some(&self.api.app_id)
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        if let Some(challenge) = request.parameter("echostr").filter(|_| request.body.is_empty()) {
            self.envelope.verify_url(request)?;
            return Ok(WebhookResponse::text(challenge).into());
        }
        let (document, app_id) = self.envelope.open(request)?;
        let event = xml::parse(&document).ok_or_else(|| WebhookError::malformed("the message is not XML"))?;
        Ok(Webhook {
            events: inbound::events(&event, &app_id),
            // WeChat shows the customer an error if the response is any other text.
            response: Some(WebhookResponse::text("success")),
        })
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        let (kind, content) = match &message.part.content {
            PartContent::Text { text, choices } if choices.is_empty() => ("text", json!({ "content": text })),
            PartContent::Text { text, choices } => {
                let entry = |(label, number): (_, u32)| json!({ "id": number.to_string(), "content": label });
                let list: Vec<_> = choices.iter().zip(1..).map(entry).collect();
                (
                    "msgmenu",
                    json!({ "head_content": text, "list": list, "tail_content": "" }),
                )
            }
            PartContent::File(file) => self.upload(file).await?,
            _ => return Err(Failure::permanent("WeChat cannot send this kind of content")),
        };
        // WeChat shows `\u` escapes literally. `serde_json` writes them only for control characters.
        let body = json!({ "touser": message.to, "msgtype": kind, kind: content });
        let request = Request::post(self.api.url("message/custom/send")).json(&body);
        match self.api.call(request).await?.json()["errcode"].as_i64() {
            Some(_) => Ok(None),
            None => Err(Failure::Unknown("WeChat's response has no result code".to_owned())),
        }
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        let url = if media.source.contains("://") {
            media.source.clone()
        } else {
            let request = Request::get(self.api.url("media/get")).query(&[("media_id", &media.source)]);
            let response = self.api.call(request).await.map_err(Failure::repeatable)?;
            match response.json()["video_url"].text() {
                Some(url) => url,
                None => {
                    return Ok(Download {
                        content: response.body,
                        name: None,
                    });
                }
            }
        };
        transport::download_public(&*self.api.transport, TITLE, &url, MEDIA_MAX_BYTES).await
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        self.api.request_token().await?;
        Ok(AccountInfo {
            name: self.api.app_id.clone(),
            ..AccountInfo::default()
        })
    }
}
