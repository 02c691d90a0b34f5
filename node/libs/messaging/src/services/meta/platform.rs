//! The adapter for the Messenger Platform, which serves both Facebook pages and Instagram accounts.

use async_trait::async_trait;
use protocol::messaging::ChatMedia;
use serde_json::{Value, json};

use super::inbound::{self, OWN_METADATA, USER_REF_PREFIX};
use super::{APP_ID, Graph, HOUR_MS, INSTAGRAM_OBJECT, PAGE_OBJECT, as_account_problem, since_last_inbound_ms};
use crate::inbound::{Webhook, WebhookError, WebhookRequest};
use crate::json::Lenient;
use crate::outbound::{Outbound, OutboundFile, PartContent};
use crate::transport::{self, FormField, Request};
use crate::{AccountInfo, Adapter, Download, Failure};

/// The time during which a person can reply. After the first 24 hours, the reply needs the tag `HUMAN_AGENT`.
pub(crate) const REPLY_WINDOW_HOURS: u16 = 7 * 24;
pub(crate) const MEDIA_MAX_BYTES: u64 = 100 << 20;

const PAGE_FIELDS: &str = "messages,message_echoes,message_edits,message_reactions,message_deliveries,message_reads,\
    messaging_postbacks,messaging_referrals,messaging_optins,messaging_handovers,messaging_policy_enforcement,standby";
const INSTAGRAM_FIELDS: &str = "messages,message_edit,message_reactions,messaging_seen,messaging_postbacks,\
    messaging_referral,messaging_handover,standby";

/// The product that an account uses.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Product {
    Messenger,
    /// Instagram with the access token of a linked Facebook page.
    InstagramWithFacebookLogin,
    /// Instagram with the account's own access token.
    InstagramWithInstagramLogin,
}

pub(crate) struct Platform {
    pub(crate) graph: Graph,
    pub(crate) product: Product,
    /// The ID of the page or the Instagram account.
    pub(crate) account_id: Option<String>,
}

#[async_trait]
impl Adapter for Platform {
    fn account_id(&self) -> Option<&str> {
        self.account_id.as_deref()
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        self.graph.parse_webhook(request, |object, entry| {
            // One app may send both objects to one URL. The other object's events are returned only if they can be
            // told apart from this account's.
            let names_other_account = self.account_id.is_some()
                && entry["id"].text().is_some_and(|id| self.account_id() != Some(&id))
                && [PAGE_OBJECT, INSTAGRAM_OBJECT].contains(&object);
            (object == self.object() || names_other_account)
                .then(|| inbound::read_entry(entry, self.graph.app_id.as_deref()))
        })
    }

    fn expiring_secret(&self) -> Option<&'static str> {
        (self.product == Product::InstagramWithInstagramLogin).then_some(super::ACCESS_TOKEN.key)
    }

    async fn renew_secret(&self) -> Result<String, Failure> {
        let request = Request::get(format!("{}/refresh_access_token", self.graph.api_url)).query(&[
            ("grant_type", "ig_refresh_token"),
            ("access_token", &self.graph.access_token),
        ]);
        let token = self.graph.call(request).await?["access_token"].text();
        token.ok_or_else(|| Failure::retry("Instagram returned no access token"))
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        let recipient = match message.to.strip_prefix(USER_REF_PREFIX) {
            Some(user_ref) => json!({ "user_ref": user_ref }),
            None => json!({ "id": message.to }),
        };
        let (messaging_type, tag) = self.messaging_type(message)?;
        let (mut content, upload) = self.content(&message.part.content)?;
        if self.product == Product::Messenger {
            content["metadata"] = OWN_METADATA.into();
        }
        let request = Request::post(self.graph.url(&["me", "messages"]));
        let request = match upload {
            Some(file) => {
                let mut fields = vec![
                    FormField::text("recipient", recipient.to_string()),
                    FormField::text("message", content.to_string()),
                    FormField::text("messaging_type", messaging_type),
                ];
                fields.extend(tag.map(|tag| FormField::text("tag", tag)));
                fields.push(FormField::file("filedata", file));
                request.multipart(fields)
            }
            None => {
                let mut body = json!({ "recipient": recipient, "message": content, "messaging_type": messaging_type });
                if let Some(tag) = tag {
                    body["tag"] = tag.into();
                }
                request.json(&body)
            }
        };
        Ok(self.graph.call(request).await?["message_id"].text())
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        // The URL is signed, so it needs no credentials.
        let request = Request::get(&media.source);
        let download = transport::download(&*self.graph.transport, self.graph.title, request, MEDIA_MAX_BYTES);
        download.await.map_err(|failure| match failure {
            Failure::Account(_) => Failure::permanent("the file's URL has expired"),
            other => other,
        })
    }

    async fn display_name(&self, address: &str, _member: Option<&str>) -> Result<Option<String>, Failure> {
        if address.starts_with(USER_REF_PREFIX) {
            return Ok(None);
        }
        let fields = match self.product {
            Product::Messenger => "name",
            _ => "name,username",
        };
        match self.graph.get(address, fields).await {
            Ok(profile) => Ok(profile["name"].text().or_else(|| profile["username"].text())),
            // Profiles need a permission of their own and the customer's consent. Messages work without them.
            Err(Failure::Permanent(_) | Failure::Account(_)) => Ok(None),
            Err(failure) => Err(failure),
        }
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        let (id, profile) = self.profile().await.map_err(as_account_problem)?;
        if self.account_id.as_ref().is_some_and(|expected| *expected != id) {
            return Err(Failure::Account(format!(
                "the access token belongs to the account {id}; correct the ID or enter another token"
            )));
        }
        let username = profile["username"].text();
        let (id_key, chat_url) = match self.product {
            Product::Messenger => ("page_id", Some(format!("https://m.me/{id}"))),
            _ => (
                "account_id",
                username.as_ref().map(|name| format!("https://ig.me/m/{name}")),
            ),
        };
        let mut discovered = Vec::from_iter(self.account_id.is_none().then_some((id_key, id)));
        if self.product != Product::InstagramWithInstagramLogin && self.graph.app_id.is_none() {
            // The channel works without the app ID.
            discovered.extend(self.graph.app_id().await.ok().map(|id| (APP_ID.key, id)));
        }
        Ok(AccountInfo {
            name: profile["name"].text().or_else(|| username.clone()).unwrap_or_default(),
            handle: username.map(|name| format!("@{name}")),
            chat_url,
            discovered,
        })
    }

    async fn register_webhook(&self) -> Result<(), Failure> {
        let install = async |fields| self.graph.install_app("me", &[("subscribed_fields", fields)]).await;
        match self.product {
            Product::Messenger => {
                self.graph.subscribe_app(PAGE_OBJECT, PAGE_FIELDS).await?;
                install(PAGE_FIELDS).await
            }
            Product::InstagramWithFacebookLogin => {
                self.graph.subscribe_app(INSTAGRAM_OBJECT, INSTAGRAM_FIELDS).await?;
                // The list replaces the page's earlier one, on which a Messenger channel may depend.
                install(PAGE_FIELDS).await
            }
            Product::InstagramWithInstagramLogin => {
                install(INSTAGRAM_FIELDS).await?;
                let advice = "the account is subscribed, but with Instagram Login you must enter the webhook URL and \
                              the verify token in the Meta app's dashboard";
                Err(Failure::permanent(advice))
            }
        }
    }
}

impl Platform {
    fn object(&self) -> &'static str {
        match self.product {
            Product::Messenger => PAGE_OBJECT,
            _ => INSTAGRAM_OBJECT,
        }
    }

    /// Returns the ID by which webhooks name the access token's account, and the account's profile.
    async fn profile(&self) -> Result<(String, Value), Failure> {
        let (profile, id_field) = match self.product {
            Product::Messenger => (self.graph.get("me", "id,name").await?, "id"),
            Product::InstagramWithFacebookLogin => {
                let page = self
                    .graph
                    .get("me", "instagram_business_account{id,name,username}")
                    .await?;
                (page["instagram_business_account"].clone(), "id")
            }
            // Here `id` is specific to the app.
            Product::InstagramWithInstagramLogin => (self.graph.get("me", "user_id,name,username").await?, "user_id"),
        };
        match profile[id_field].text() {
            Some(id) => Ok((id, profile)),
            None => Err(Failure::Account(format!(
                "no {} account is linked to the access token",
                self.graph.title
            ))),
        }
    }

    /// Returns the message's `messaging_type` and `tag`.
    fn messaging_type(&self, message: &Outbound) -> Result<(&'static str, Option<&'static str>), Failure> {
        let closed = |limit| {
            Err(Failure::Permanent(format!(
                "{} allows {limit} of the customer's last message; the customer must write again",
                self.graph.title
            )))
        };
        match since_last_inbound_ms(message).map(|ms| ms / HOUR_MS) {
            // An earlier conversation may have opened the window. If not, Meta rejects the request.
            None => Ok(("UPDATE", None)),
            Some(..24) => Ok(("RESPONSE", None)),
            Some(_) if message.is_automatic => closed("automatic messages only within 24 hours"),
            Some(hours) if hours < REPLY_WINDOW_HOURS.into() => Ok(("MESSAGE_TAG", Some("HUMAN_AGENT"))),
            Some(_) => closed("replies only within 7 days"),
        }
    }

    /// Returns the `message` object, and the file to upload with it.
    fn content<'a>(&self, content: &'a PartContent) -> Result<(Value, Option<&'a OutboundFile>), Failure> {
        match content {
            PartContent::Text { text, choices } if choices.is_empty() => Ok((json!({ "text": text }), None)),
            PartContent::Text { text, choices } => {
                let reply = |label| json!({ "content_type": "text", "title": label, "payload": label });
                let replies: Value = choices.iter().map(reply).collect();
                Ok((json!({ "text": text, "quick_replies": replies }), None))
            }
            PartContent::File(file) => {
                let kind = match (file.media_type.as_str(), file.media_type.split('/').next()) {
                    ("image/jpeg" | "image/png" | "image/gif", _) => "image",
                    (_, Some(kind @ ("audio" | "video"))) => kind,
                    _ => "file",
                };
                let (payload, upload) = match self.product {
                    Product::Messenger => (json!({}), Some(file)),
                    _ => (json!({ "url": file.url }), None),
                };
                Ok((json!({ "attachment": { "type": kind, "payload": payload } }), upload))
            }
            _ => Err(Failure::Permanent(format!(
                "{} cannot send this kind of content",
                self.graph.title
            ))),
        }
    }
}
