//! What WhatsApp, Messenger and Instagram share: the Graph API and its webhooks.

mod errors;
mod inbound;
mod platform;
#[cfg(test)]
pub(super) mod tests;

use std::sync::Arc;

use serde_json::Value;

pub(super) use self::errors::{OUTSIDE_WHATSAPP_WINDOW, as_account_problem, explain};
pub(super) use self::platform::{MEDIA_MAX_BYTES, Platform, Product, REPLY_WINDOW_HOURS};
use crate::inbound::{Event, Webhook, WebhookError, WebhookRequest, WebhookResponse};
use crate::json::Lenient;
use crate::outbound::Outbound;
use crate::transport::{Request, Response, Transport, segment};
use crate::{Failure, Field, FieldKind, Settings, SettingsError, signature};

pub(super) const ACCESS_TOKEN: Field = Field::new("access_token", FieldKind::Secret);
pub(super) const APP_SECRET: Field = Field::new("app_secret", FieldKind::WebhookSecret);
pub(super) const VERIFY_TOKEN: Field = Field::new("verify_token", FieldKind::GeneratedSecret);
pub(super) const APP_ID: Field = Field::new("app_id", FieldKind::Text).advanced();

pub(super) const FACEBOOK_API: &str = "https://graph.facebook.com";
pub(super) const HOUR_MS: u64 = 3_600_000;

/// The values of a webhook's `object` that carry messages.
pub(super) const WHATSAPP_OBJECT: &str = "whatsapp_business_account";
const PAGE_OBJECT: &str = "page";
const INSTAGRAM_OBJECT: &str = "instagram";

/// A client of the Graph API for one account.
pub(super) struct Graph {
    /// The product's name in failures.
    title: &'static str,
    pub(super) transport: Arc<dyn Transport>,
    pub(super) api_url: String,
    pub(super) access_token: String,
    version: String,
    app_id: Option<String>,
    app_secret: String,
    /// Apps can require this proof with every call. Meta also rejects a wrong one, which reveals a wrong app secret.
    app_secret_proof: Option<String>,
    verify_token: String,
    webhook_url: String,
}

impl Graph {
    pub(super) fn new(
        title: &'static str,
        origin: &str,
        settings: &Settings,
        transport: Arc<dyn Transport>,
    ) -> Result<Self, SettingsError> {
        let version = settings.required(Field::API_VERSION.key)?;
        let version = version.trim_start_matches('v');
        if !version
            .split_once('.')
            .is_some_and(|(major, minor)| is_digits(major) && is_digits(minor))
        {
            return Err(SettingsError::new(
                Field::API_VERSION.key,
                "it must have the form v26.0",
            ));
        }
        let access_token = settings.required(ACCESS_TOKEN.key)?;
        let app_secret = settings.required(APP_SECRET.key)?;
        let proof = hex::encode(signature::hmac_sha256(&app_secret, &[access_token.as_bytes()]));
        Ok(Self {
            title,
            transport,
            api_url: settings.api_url(origin)?,
            access_token,
            version: format!("v{version}"),
            app_id: settings.get(APP_ID.key).map(str::to_owned),
            app_secret,
            app_secret_proof: (origin == FACEBOOK_API).then_some(proof),
            verify_token: settings.required(VERIFY_TOKEN.key)?,
            webhook_url: settings.webhook_url.clone(),
        })
    }

    /// Returns the URL of a node or an edge.
    pub(super) fn url(&self, path: &[&str]) -> String {
        let path: Vec<_> = path.iter().map(|part| segment(part)).collect();
        format!("{}/{}/{}", self.api_url, self.version, path.join("/"))
    }

    /// Sends a request with the account's credentials.
    pub(super) async fn send(&self, mut request: Request) -> Result<Response, Failure> {
        if let Some(proof) = &self.app_secret_proof {
            request = request.query(&[("appsecret_proof", proof)]);
        }
        self.transport.send(request.bearer(&self.access_token)).await
    }

    /// Returns the body of a successful response, or classifies the error.
    pub(super) fn result(&self, response: &Response) -> Result<Value, Failure> {
        let body = response.json();
        if !response.is_success() || body["error"].is_object() {
            return Err(errors::classify(self.title, response, &body["error"]));
        }
        match body.is_object() {
            true => Ok(body),
            false => Err(Failure::Unknown(format!(
                "{} returned an unreadable response",
                self.title
            ))),
        }
    }

    pub(super) async fn call(&self, request: Request) -> Result<Value, Failure> {
        self.result(&self.send(request).await?)
    }

    /// Reads the comma-separated `fields` of a node.
    pub(super) async fn get(&self, node: &str, fields: &str) -> Result<Value, Failure> {
        let request = Request::get(self.url(&[node])).query(&[("fields", fields)]);
        self.call(request).await.map_err(Failure::repeatable)
    }

    /// Points the app's webhook for `object` at this account. Meta verifies the URL before it responds.
    pub(super) async fn subscribe_app(&self, object: &str, fields: &str) -> Result<(), Failure> {
        let app_id = self.app_id().await?;
        let request = Request::post(self.url(&[&app_id, "subscriptions"]))
            .bearer(&format!("{app_id}|{}", self.app_secret))
            .form(&[
                ("object", object),
                ("callback_url", &self.webhook_url),
                ("verify_token", &self.verify_token),
                ("fields", fields),
            ]);
        let response = self.transport.send(request).await.map_err(Failure::repeatable)?;
        self.result(&response).map(drop).map_err(Failure::repeatable)
    }

    /// Makes a page or a business account send its events to the app.
    pub(super) async fn install_app(&self, node: &str, form: &[(&str, &str)]) -> Result<(), Failure> {
        let request = Request::post(self.url(&[node, "subscribed_apps"])).form(form);
        self.call(request).await.map(drop).map_err(Failure::repeatable)
    }

    async fn app_id(&self) -> Result<String, Failure> {
        let id = match &self.app_id {
            Some(id) => Some(id.clone()),
            None => self.get("app", "id").await?["id"].text(),
        };
        id.ok_or_else(|| Failure::permanent("enter the app ID in the channel's settings"))
    }

    /// Answers a URL verification, or authenticates a notification and passes each of its entries to `read_entry`,
    /// together with the notification's `object`. `read_entry` returns `None` for an object that it does not read.
    pub(super) fn parse_webhook(
        &self,
        request: &WebhookRequest<'_>,
        read_entry: impl Fn(&str, &Value) -> Option<Vec<Event>>,
    ) -> Result<Webhook, WebhookError> {
        if request.body.is_empty() {
            signature::verify(request.parameter("hub.verify_token").as_deref(), &self.verify_token)?;
            let challenge = request.parameter("hub.challenge");
            return Ok(WebhookResponse::text(
                challenge.ok_or_else(|| WebhookError::malformed("hub.challenge is missing"))?,
            )
            .into());
        }
        let digest = hex::encode(signature::hmac_sha256(&self.app_secret, &[request.body]));
        signature::verify(request.header("x-hub-signature-256"), &format!("sha256={digest}"))?;
        let body = request.json()?;
        let (Some(object), Some(entries)) = (body["object"].as_str(), body["entry"].as_array()) else {
            return Err(WebhookError::malformed("the body has no `object` or no `entry` list"));
        };
        let events = entries.iter().flat_map(|entry| match read_entry(object, entry) {
            Some(events) if events.is_empty() => vec![Event::invalid("an entry has no events")],
            Some(events) => events,
            // Acknowledging these would lose a customer's message.
            None if [WHATSAPP_OBJECT, PAGE_OBJECT, INSTAGRAM_OBJECT].contains(&object) => {
                vec![Event::invalid(format!(
                    "an event of the object `{object}` arrived at a {} channel; give that object its own channel's URL",
                    self.title
                ))]
            }
            None => vec![Event::unhandled(object)],
        });
        Ok(events.collect::<Vec<_>>().into())
    }
}

pub(super) fn is_digits(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit())
}

/// Returns the time since the customer's latest message in milliseconds, or `None` if they have not written.
pub(super) fn since_last_inbound_ms(message: &Outbound) -> Option<u64> {
    Some(message.now_ms.saturating_sub(message.last_inbound.as_ref()?.at_ms))
}

/// Reads a time in Unix milliseconds. Meta writes seconds in some events and milliseconds in others.
pub(super) fn timestamp_ms(value: &Value) -> Option<u64> {
    // As seconds, this is in the year 5138, and as milliseconds, in 1973.
    const SECONDS_MAX: u64 = 100_000_000_000;
    value
        .integer()
        .map(|time| if time < SECONDS_MAX { time * 1_000 } else { time })
}
