//! Slack, through the Events API and the Web API.
//!
//! The address of a direct message is the user's ID, because forms and shortcuts name no conversation. That of a
//! channel is the channel's ID. A timestamp identifies a message only within its conversation, so message IDs have the
//! form `CONVERSATION:TS`. The reply context is `CONVERSATION`, or `CONVERSATION:TS` for a thread.

mod inbound;
mod mrkdwn;
mod outbound;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use async_trait::async_trait;
use protocol::messaging::ChatMedia;
use serde_json::Value;

use crate::inbound::{Webhook, WebhookError, WebhookRequest};
use crate::json::Lenient;
use crate::outbound::{ContentSupport, FileDelivery, FileRule, Markup, Outbound};
use crate::transport::{self, Request, Response, Transport, is_service_url};
use crate::{
    AccountInfo, Adapter, AddressKind, Capabilities, Download, Failure, Field, FieldKind, InboundKind, MEDIA_MAX_BYTES,
    Service, Settings, SettingsError, signature,
};

const TIMESTAMP_TOLERANCE_SECONDS: u64 = 5 * 60;
/// The scopes without which direct messages do not work.
const REQUIRED_SCOPES: [&str; 2] = ["chat:write", "im:history"];

pub(super) static SERVICE: Service = Service {
    id: "slack",
    title: "Slack",
    channel: "slack",
    hosts: &["slack.com", "files.slack.com"],
    fields: &[
        Field::new("signing_secret", FieldKind::WebhookSecret),
        Field::new("bot_token", FieldKind::Secret),
        Field::new("team_id", FieldKind::Text).advanced(),
        Field::API_URL,
    ],
    capabilities: Capabilities {
        address_kind: AddressKind::Opaque,
        receives: &[
            InboundKind::Media,
            InboundKind::Form,
            InboundKind::Button,
            InboundKind::Reaction,
            InboundKind::Edit,
            InboundKind::Deletion,
            InboundKind::Quote,
            InboundKind::Group,
        ],
        media_max_bytes: MEDIA_MAX_BYTES,
        sends: ContentSupport {
            text_max: Some(4_000),
            text_with_choices_max: Some(3_000),
            markup: Markup::Slack,
            choices_max: 25,
            choice_max: 75,
            files: FileDelivery::Content,
            file_rules: &[FileRule {
                media_type: "",
                max_bytes: MEDIA_MAX_BYTES,
            }],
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

struct Slack {
    transport: Arc<dyn Transport>,
    signing_secret: String,
    bot_token: String,
    team_id: Option<String>,
    api_url: String,
}

fn build(settings: &Settings, transport: Arc<dyn Transport>) -> Result<Box<dyn Adapter>, SettingsError> {
    Ok(Box::new(Slack {
        transport,
        signing_secret: settings.required("signing_secret")?,
        bot_token: settings.required("bot_token")?,
        team_id: settings.get("team_id").map(str::to_owned),
        api_url: settings.api_url("https://slack.com")?,
    }))
}

fn is_user(id: &str) -> bool {
    id.starts_with(['U', 'W'])
}

impl Slack {
    fn post(&self, method: &str) -> Request {
        Request::post(format!("{}/api/{method}", self.api_url)).bearer(&self.bot_token)
    }

    fn get(&self, method: &str) -> Request {
        Request::get(format!("{}/api/{method}", self.api_url)).bearer(&self.bot_token)
    }

    async fn call(&self, request: Request) -> Result<Value, Failure> {
        result(&self.transport.send(request).await?)
    }

    /// Makes a request that is safe to repeat.
    async fn look_up(&self, request: Request) -> Result<Value, Failure> {
        self.call(request).await.map_err(Failure::repeatable)
    }

    fn authenticate(&self, request: &WebhookRequest<'_>) -> Result<(), WebhookError> {
        let timestamp = request.header("x-slack-request-timestamp").unwrap_or_default();
        let seconds: u64 = timestamp.parse().map_err(|_| WebhookError::BadSignature)?;
        if seconds.abs_diff(request.now_ms / 1_000) > TIMESTAMP_TOLERANCE_SECONDS {
            return Err(WebhookError::BadSignature);
        }
        let mac = signature::hmac_sha256(
            &self.signing_secret,
            &[b"v0:", timestamp.as_bytes(), b":", request.body],
        );
        signature::verify(request.header("x-slack-signature"), &format!("v0={}", hex::encode(mac)))
    }
}

#[async_trait]
impl Adapter for Slack {
    fn account_id(&self) -> Option<&str> {
        self.team_id.as_deref()
    }

    fn parse_webhook(&self, request: &WebhookRequest<'_>) -> Result<Webhook, WebhookError> {
        self.authenticate(request)?;
        // Events are JSON. Slash commands are forms, and interactions are JSON in a form's `payload`.
        let body = request.json().or_else(|error| {
            let form: Value = form_urlencoded::parse(request.body).collect();
            match form["payload"].as_str() {
                Some(payload) => serde_json::from_str(payload).map_err(|_| error),
                None => Ok(form),
            }
        })?;
        inbound::webhook(&body)
    }

    async fn send(&self, message: &Outbound) -> Result<Option<String>, Failure> {
        outbound::send(self, message).await
    }

    async fn download(&self, media: &ChatMedia) -> Result<Download, Failure> {
        let mut url = media.source.clone();
        if !url.contains("://") {
            // In Slack Connect channels, an event has only the file's ID.
            let info = self.look_up(self.get("files.info").query(&[("file", &url)])).await?;
            url = info["file"]["url_private"].text().unwrap_or_default();
        }
        if !is_service_url(&url, &self.api_url, SERVICE.hosts) {
            return Err(Failure::permanent("the file is not stored at Slack"));
        }
        let request = Request::get(url).bearer(&self.bot_token);
        let response = transport::fetch(&*self.transport, request, MEDIA_MAX_BYTES).await?;
        // A token that may not read the file is redirected to the sign-in page, which has status 200.
        let is_html = |media_type: Option<&str>| media_type.is_some_and(|value| value.starts_with("text/html"));
        let is_page = is_html(response.header("content-type")) && response.header("content-disposition").is_none();
        match response.status {
            200 if is_page && !is_html(media.media_type.as_deref()) => Err(Failure::account(
                "Slack denied access to a file; add the scope `files:read` and reinstall the app",
            )),
            200 => Ok(Download {
                content: response.body,
                name: None,
            }),
            _ => Err(response.failure(SERVICE.title, None).repeatable()),
        }
    }

    async fn display_name(&self, address: &str, member: Option<&str>) -> Result<Option<String>, Failure> {
        let id = member.unwrap_or(address);
        let request = match is_user(id) {
            true => self.get("users.info").query(&[("user", id)]),
            false => self.get("conversations.info").query(&[("channel", id)]),
        };
        let info = match self.look_up(request).await {
            Err(Failure::Permanent(_)) => return Ok(None),
            info => info?,
        };
        let (user, profile) = (&info["user"], &info["user"]["profile"]);
        let names = [
            &user["real_name"],
            &profile["real_name"],
            &profile["display_name"],
            &user["name"],
        ];
        let channel = info["channel"]["name"].text().map(|name| format!("#{name}"));
        Ok(names.into_iter().find_map(Lenient::text).or(channel))
    }

    async fn check(&self) -> Result<AccountInfo, Failure> {
        let response = self
            .transport
            .send(self.post("auth.test"))
            .await
            .map_err(Failure::repeatable)?;
        let auth = result(&response).map_err(Failure::repeatable)?;
        if let Some(granted) = response.header("x-oauth-scopes") {
            let is_missing = |scope: &&str| !granted.split(',').any(|granted| granted.trim() == *scope);
            if let Some(scope) = REQUIRED_SCOPES.into_iter().find(is_missing) {
                return Err(missing_scope(scope));
            }
        }
        let team_id = auth["team_id"].text();
        if let (Some(configured), Some(actual)) = (&self.team_id, &team_id)
            && configured != actual
        {
            return Err(Failure::Account(format!(
                "the bot token belongs to the workspace {actual}; correct or clear `team_id`"
            )));
        }
        let bot = auth["user_id"].text().zip(team_id.as_ref());
        Ok(AccountInfo {
            name: auth["team"].text().unwrap_or_default(),
            handle: auth["user"].text().map(|name| format!("@{name}")),
            chat_url: bot.map(|(user, team)| format!("https://slack.com/app_redirect?channel={user}&team={team}")),
            discovered: team_id.map(|id| ("team_id", id)).into_iter().collect(),
        })
    }
}

fn missing_scope(scope: &str) -> Failure {
    Failure::Account(format!(
        "the Slack app lacks the scope `{scope}`; add it and reinstall the app"
    ))
}

/// Returns the body of a successful response, or classifies its error. Most errors have status 200.
fn result(response: &Response) -> Result<Value, Failure> {
    let body = response.json();
    if body["ok"] == true {
        return Ok(body);
    }
    Err(match body["error"].as_str() {
        Some("ratelimited" | "rate_limited" | "service_unavailable" | "request_timeout" | "team_added_to_org") => {
            Failure::Retry {
                reason: "Slack is busy or limits the rate of requests".to_owned(),
                after_ms: response.retry_after_ms(),
            }
        }
        // Slack documents that the request may have succeeded in part.
        Some("internal_error" | "fatal_error") => Failure::Unknown("Slack had an internal error".to_owned()),
        Some(
            code @ ("invalid_auth"
            | "not_authed"
            | "token_revoked"
            | "token_expired"
            | "account_inactive"
            | "not_allowed_token_type"
            | "team_access_not_granted"),
        ) => Failure::Account(format!(
            "Slack rejected the bot token ({code}); reinstall the app and enter its token"
        )),
        Some("missing_scope") => missing_scope(body["needed"].as_str().unwrap_or("that this request needs")),
        Some("messages_tab_disabled") => Failure::account("turn on the Messages tab under the Slack app's App Home"),
        Some("message_limit_exceeded") => Failure::account("the Slack workspace exceeded its message limit"),
        Some("not_in_channel" | "channel_not_found") => {
            Failure::permanent("the app is not in this Slack conversation, or it was deleted")
        }
        Some("is_archived") => Failure::permanent("the Slack channel is archived"),
        None if response.is_success() => Failure::Unknown("Slack's response could not be read".to_owned()),
        code => response.failure(SERVICE.title, code),
    })
}
