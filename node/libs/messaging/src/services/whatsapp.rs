//! The WhatsApp Cloud API.

mod address;
mod content;
mod inbound;
mod outbound;
mod templates;
#[cfg(test)]
mod tests;

use async_trait::async_trait;
use protocol::messaging::{ChatMedia, MessageTemplate};

use super::meta::{self, Graph};
use crate::inbound::{Webhook, WebhookError, WebhookRequest};
use crate::json::Lenient;
use crate::outbound::Outbound;
use crate::transport::{self, Request, is_service_url};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, Failure, Field, FieldKind, InboundKind, Service,
};

const TITLE: &str = "WhatsApp";
const HOSTS: &[&str] = &["graph.facebook.com", ".fbsbx.com"];
const MEDIA_MAX_BYTES: u64 = 100 << 20;
const REPLY_WINDOW_HOURS: u16 = 24;
const BUSINESS_ACCOUNT_ID: Field = Field::new("business_account_id", FieldKind::Text).optional();

/// A business account has at most 6,000 templates.
const TEMPLATE_PAGES_MAX: usize = 200;
const WEBHOOK_FIELDS: &str = "messages,smb_message_echoes,calls,user_preferences,user_id_update,account_update,\
    phone_number_quality_update,message_template_status_update,message_template_components_update,\
    template_category_update,group_lifecycle_update,group_participants_update,group_settings_update";

pub(super) static SERVICE: Service = Service {
    id: "whatsapp",
    title: TITLE,
    channel: "whatsapp",
    hosts: HOSTS,
    fields: &[
        Field::new("phone_number_id", FieldKind::Text),
        BUSINESS_ACCOUNT_ID,
        meta::ACCESS_TOKEN,
        meta::APP_SECRET,
        meta::VERIFY_TOKEN,
        Field::new("list_button", FieldKind::Text).advanced().or("Options"),
        meta::APP_ID,
        Field::API_VERSION.or("v26.0"),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Phone,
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
            InboundKind::Status,
            InboundKind::Group,
        ],
        media_max_bytes: MEDIA_MAX_BYTES,
        sends: outbound::SUPPORT,
        idempotent: false,
        reply_window_hours: Some(REPLY_WINDOW_HOURS),
        templates: true,
        registers_webhook: true,
        uses_connection: false,
    },
    normalize_address: |_, address| address::normalize(address),
    build: |settings, transport| {
        Ok(Box::new(WhatsApp {
            graph: Graph::new(TITLE, meta::FACEBOOK_API, settings, transport)?,
            phone_number_id: settings.required("phone_number_id")?,
            business_account_id: settings.get(BUSINESS_ACCOUNT_ID.key).map(str::to_owned),
            list_button: outbound::list_button(settings)?,
        }))
    },
};

struct WhatsApp {
    graph: Graph,
    phone_number_id: String,
    business_account_id: Option<String>,
    /// The label of the button that opens a list of choices.
    list_button: String,
}

#[async_trait]
impl Adapter for WhatsApp {
    fn account_id(&self) -> Option<&str> {
        Some(&self.phone_number_id)
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        let read = |object: &str, entry: &_| (object == meta::WHATSAPP_OBJECT).then(|| inbound::read_entry(entry));
        self.graph.parse_webhook(request, read)
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        self.send_part(message).await
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        // A file's URL is valid for five minutes, so each attempt asks for a new one.
        let lookup = self.graph.call(Request::get(self.graph.url(&[&media.source])));
        let file = lookup.await.map_err(Failure::repeatable)?;
        if file["file_size"].integer().is_some_and(|bytes| bytes > MEDIA_MAX_BYTES) {
            return Err(Failure::permanent("the file is larger than 100 MB"));
        }
        let Some(url) = file["url"]
            .text()
            .filter(|url| is_service_url(url, &self.graph.api_url, HOSTS))
        else {
            return Err(Failure::permanent(
                "WhatsApp gave no URL for the file on its own servers",
            ));
        };
        let request = Request::get(url).bearer(&self.graph.access_token);
        transport::download(&*self.graph.transport, TITLE, request, MEDIA_MAX_BYTES).await
    }

    async fn display_name(&self, address: &str, member: Option<&str>) -> Result<Option<String>, Failure> {
        // The names of people are available only in webhooks.
        if member.is_some() || address::kind(address) != address::Kind::Group {
            return Ok(None);
        }
        Ok(self.graph.get(address, "subject").await?["subject"].text())
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        let number = self
            .graph
            .get(&self.phone_number_id, "verified_name,display_phone_number")
            .await;
        let number = number.map_err(meta::as_account_problem)?;
        let handle = number["display_phone_number"]
            .text()
            .map(|number| address::normalize(&number));
        let mut discovered = Vec::new();
        if self.business_account_id.is_none() {
            // Replies work without the ID.
            discovered.extend(
                self.business_account_id()
                    .await
                    .ok()
                    .map(|id| (BUSINESS_ACCOUNT_ID.key, id)),
            );
        }
        Ok(AccountInfo {
            name: number["verified_name"]
                .text()
                .or_else(|| handle.clone())
                .unwrap_or_default(),
            chat_url: handle
                .as_ref()
                .map(|number| format!("https://wa.me/{}", number.trim_start_matches('+'))),
            handle,
            discovered,
        })
    }

    async fn register_webhook(&self) -> Result<(), Failure> {
        let business_account_id = self.business_account_id().await?;
        self.graph.subscribe_app(meta::WHATSAPP_OBJECT, WEBHOOK_FIELDS).await?;
        self.graph.install_app(&business_account_id, &[]).await
    }

    async fn templates(&self) -> Result<Vec<MessageTemplate>, Failure> {
        let url = self
            .graph
            .url(&[&self.business_account_id().await?, "message_templates"]);
        let first =
            Request::get(url).query(&[("fields", "name,language,category,status,components"), ("limit", "100")]);
        let (mut request, mut templates) = (first.clone(), Vec::new());
        for _ in 0..TEMPLATE_PAGES_MAX {
            let page = self.graph.call(request).await.map_err(Failure::repeatable)?;
            templates.extend(page["data"].list().iter().filter_map(templates::parse));
            // The last page has a cursor too, but no `next`.
            match page["paging"]["cursors"]["after"].as_str() {
                Some(after) if page["paging"]["next"].is_string() => request = first.clone().query(&[("after", after)]),
                _ => return Ok(templates),
            }
        }
        Err(Failure::retry("WhatsApp's list of templates does not end"))
    }
}

impl WhatsApp {
    async fn business_account_id(&self) -> Result<String, Failure> {
        if let Some(id) = &self.business_account_id {
            return Ok(id.clone());
        }
        // A number has no field for its owner, but its health status lists it.
        let number = self.graph.get(&self.phone_number_id, "health_status").await?;
        let mut entities = number["health_status"]["entities"].list().iter();
        let id = entities
            .find(|entity| entity["entity_type"] == "WABA")
            .and_then(|entity| entity["id"].text());
        id.ok_or_else(|| Failure::permanent("enter the WhatsApp Business Account ID in the channel's settings"))
    }
}
