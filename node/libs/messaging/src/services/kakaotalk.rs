//! KakaoTalk channels, as a skill of a Kakao i Open Builder chatbot.
//!
//! A skill request must be answered within five seconds, which is too early for a reply. The first reply goes to the
//! request's one-time callback URL while it is valid. All others go through the Event API, which Kakao bills.

mod inbound;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use protocol::messaging::ChatMedia;
use serde_json::{Value, json};

use crate::inbound::{Webhook, WebhookError, WebhookRequest, WebhookResponse};
use crate::json::Lenient;
use crate::outbound::{ContentSupport, LengthUnit, Outbound, PartContent};
use crate::transport::{self, Request, Response, Transport, is_service_url, segment};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, Failure, Field, FieldKind, InboundKind, Service,
    Settings, SettingsError, signature,
};

const TITLE: &str = "KakaoTalk";
const CALLBACK_VALID_MS: u64 = 300_000;
/// The delays before each request for the result of an Event API task, in milliseconds.
const TASK_DELAYS_MS: [u64; 3] = [0, 500, 1_500];
/// The kinds of user ID other than `botUserKey`. Their addresses have the form `KIND:ID`.
const ALIAS_KINDS: [&str; 2] = ["plusfriendUserKey", "appUserId"];

pub(super) static SERVICE: Service = Service {
    id: "kakaotalk",
    title: TITLE,
    channel: "kakaotalk",
    hosts: &["bot-api.kakao.com"],
    fields: &[
        Field::new("bot_id", FieldKind::Text),
        Field::new("rest_api_key", FieldKind::Secret),
        Field::new("skill_secret", FieldKind::GeneratedSecret),
        Field::new("event_name", FieldKind::Text).or("kaiwa_reply").advanced(),
        // "Your message was received."
        Field::new("acknowledgment", FieldKind::Text)
            .or("메시지가 접수되었습니다.")
            .advanced(),
        Field::API_VERSION.or("v2"),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[InboundKind::Media, InboundKind::Form, InboundKind::Button],
        media_max_bytes: 50 << 20,
        sends: ContentSupport {
            text_max: Some(1_000),
            // The Event API has no quick replies, so their labels must fit in the text.
            text_with_choices_max: Some(800),
            length_unit: LengthUnit::Utf16,
            choices_max: 10,
            choice_max: 14,
            ..ContentSupport::TEXT
        },
        idempotent: false,
        reply_window_hours: None,
        templates: false,
        registers_webhook: false,
        uses_connection: false,
    },
    normalize_address: |_, address| address.trim().to_owned(),
    build,
};

struct KakaoTalk {
    transport: Arc<dyn Transport>,
    api_url: String,
    version: String,
    bot_id: String,
    rest_api_key: String,
    skill_secret: String,
    event_name: String,
    acknowledgment: String,
}

fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
    Ok(Box::new(KakaoTalk {
        transport,
        version: settings.api_version()?,
        api_url: settings.api_url("https://bot-api.kakao.com")?,
        bot_id: settings.required("bot_id")?,
        rest_api_key: settings.required("rest_api_key")?,
        skill_secret: settings.required("skill_secret")?,
        event_name: settings.required("event_name")?,
        acknowledgment: settings.required("acknowledgment")?,
    }))
}

impl KakaoTalk {
    async fn call(&self, request: Request) -> Result<Response, Failure> {
        let authorization = format!("KakaoAK {}", self.rest_api_key);
        self.transport
            .send(request.header("authorization", authorization))
            .await
    }

    async fn task(&self, id: &str) -> Result<Response, Failure> {
        self.call(Request::get(format!(
            "{}/{}/tasks/{}",
            self.api_url,
            self.version,
            segment(id)
        )))
        .await
    }

    /// Returns the callback URL of the customer's latest message, unless it has certainly expired or been used.
    fn callback_url<'a>(&self, message: &'a Outbound) -> Option<&'a str> {
        let inbound = message.last_inbound.as_ref()?;
        let is_usable = message.part.number == 1 && message.now_ms.saturating_sub(inbound.at_ms) < CALLBACK_VALID_MS;
        let url = inbound.reply_context.as_deref()?;
        (is_usable && is_service_url(url, &self.api_url, SERVICE.hosts)).then_some(url)
    }

    async fn send_event(&self, to: &str, text: &str, choices: &[String]) -> Result<(), Failure> {
        let alias = to.split_once(':').filter(|(kind, _)| ALIAS_KINDS.contains(kind));
        let (kind, id) = alias.unwrap_or(("botUserKey", to));
        let text = choices
            .iter()
            .fold(text.to_owned(), |text, label| text + "\n- " + label);
        let body = json!({
            "event": { "name": self.event_name, "data": { "text": text } },
            "user": [{ "type": kind, "id": id }],
        });
        let url = format!("{}/{}/bots/{}/talk", self.api_url, self.version, segment(&self.bot_id));
        match outcome(&self.call(Request::post(url).json(&body)).await?)?["taskId"].as_str() {
            Some(task) => self.await_task(task).await,
            None => Ok(()),
        }
    }

    /// Waits briefly for the result of an event, because Kakao accepts events that it cannot deliver. An event without
    /// a result counts as sent.
    async fn await_task(&self, id: &str) -> Result<(), Failure> {
        for delay_ms in TASK_DELAYS_MS {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            let Ok(response) = self.task(id).await else { break };
            let result = response.json();
            if result["fail"]["count"].integer().is_some_and(|count| count > 0) {
                let cause = result["fail"]["list"][0]["errorMsg"]
                    .as_str()
                    .unwrap_or("no reason given");
                let explanation = format!("not delivered; the customer must be a friend of the channel ({cause})");
                return Err(Failure::Permanent(
                    response.failure(TITLE, Some(&explanation)).to_string(),
                ));
            }
            if result["status"] == "ALL SUCCESS" {
                break;
            }
        }
        Ok(())
    }
}

#[async_trait]
impl Adapter for KakaoTalk {
    fn account_id(&self) -> Option<&str> {
        Some(production_id(&self.bot_id))
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        // Kakao does not sign requests, but adds the headers that are set in the skill's settings.
        signature::verify(request.header("x-kaiwa-secret"), &self.skill_secret)?;
        let payload = request.json()?;
        let response = match payload["userRequest"]["callbackUrl"].text() {
            Some(_) => json!({ "version": "2.0", "useCallback": true }),
            None => skill_response(&self.acknowledgment, &[]),
        };
        Ok(Webhook {
            events: vec![inbound::event(request, &payload)],
            response: Some(WebhookResponse::json(&response)),
        })
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        let PartContent::Text { text, choices } = &message.part.content else {
            return Err(Failure::permanent("KakaoTalk cannot send this kind of content"));
        };
        if let Some(url) = self.callback_url(message) {
            let request = Request::post(url).json(&skill_response(text, choices));
            match outcome(&self.transport.send(request).await?) {
                // Only Kakao knows whether the URL was already used. A refusal means that nothing was delivered.
                Err(Failure::Permanent(_) | Failure::Account(_)) => {}
                result => return result.map(|_| None),
            }
        }
        self.send_event(&message.to, text, choices).await.map(|()| None)
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        let max_bytes = SERVICE.capabilities.media_max_bytes;
        transport::download_public(&*self.transport, TITLE, &media.source, max_bytes).await
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        // Kakao has no API that describes a bot. Asking for a task that does not exist tests only the key.
        let response = self.task("0").await.map_err(Failure::repeatable)?;
        match outcome(&response) {
            Err(failure) if matches!(response.status, 401 | 403 | 429 | 500..) => Err(failure.repeatable()),
            _ => Ok(AccountInfo {
                name: self.bot_id.clone(),
                ..AccountInfo::default()
            }),
        }
    }
}

/// Removes the `!` that marks a bot's development channel.
fn production_id(bot_id: &str) -> &str {
    bot_id.trim_end_matches('!')
}

fn skill_response(text: &str, choices: &[String]) -> Value {
    let mut template = json!({ "outputs": [{ "simpleText": { "text": text } }] });
    if !choices.is_empty() {
        let quick_reply = |label| json!({ "label": label, "action": "message", "messageText": label });
        template["quickReplies"] = choices.iter().map(quick_reply).collect();
    }
    json!({ "version": "2.0", "template": template })
}

/// Returns the body of a successful response from a callback URL or the Event API.
fn outcome(response: &Response) -> Result<Value, Failure> {
    let body = response.json();
    match (response.status, body["status"].as_str()) {
        (200..300, Some("SUCCESS")) => Ok(body),
        (200..300, None) => Err(Failure::Unknown("KakaoTalk's response has no status".to_owned())),
        (403, _) => Err(Failure::account(
            "KakaoTalk denied access; check that the REST API key's app is linked to the bot's channel",
        )),
        _ => Err(response.failure(TITLE, body["message"].as_str().or(body["status"].as_str()))),
    }
}
