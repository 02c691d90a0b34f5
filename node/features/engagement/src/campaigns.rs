//! Outbound campaigns.
//!
//! The API client owns the recipient list and submits one recipient at a time. This module checks the recipient's
//! consent, their local time, and the capacity of the agents who would handle replies. Nothing is queued. A message
//! that cannot be sent yet is rejected with a retry delay.

use std::collections::BTreeMap;

use axum::extract::State;
use axum::http::StatusCode;
use channels::registry;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::message_text::template_message;
use engine::query::customers::{Profile, UNSUBSCRIBED};
use engine::query::{self, SpareCapacity};
use engine::service::addresses::customer_for_address;
use engine::service::commands::Start;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use policy::resources::{Campaign, ChannelAccount, CustomerField};
use protocol::access::Identity;
use protocol::attribute::reserved::{SURVEY_INVITATION, SURVEY_OF};
use protocol::attribute::{Attribute, Attributes};
use protocol::frames::Text;
use routing::command::{Command, Value};
use routing::conversation::channels::{CAMPAIGN, ChannelAddress, SUBJECT};
use routing::ids::{Channel, TenantId};
use routing::platform::keys::RuleNumber;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// The assumed time that an agent spends on a conversation, in milliseconds. It is used to pace campaigns until the
/// queue has a measured handle time.
const DEFAULT_HANDLE_TIME_MS: u64 = 300_000;
/// The retry delay when the queue that handles a campaign's replies has no spare capacity, in milliseconds.
const BUSY_RETRY_MS: u64 = 5_000;
const MINUTE_MS: u64 = 60_000;

/// Returns the admin route for sending campaign messages.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(send))
}

/// The recipient of one campaign message.
#[derive(Clone, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CampaignRecipient {
    /// The recipient's address on the campaign's channel, such as a phone number or email address.
    #[schema(min_length = 1, max_length = 254, example = "+819012345678")]
    pub address: String,
    /// The values for the campaign's templates, by variable name.
    #[serde(default)]
    #[schema(example = json!({"name": "Hana", "when": "tomorrow"}))]
    pub values: BTreeMap<String, String>,
    /// The recipient's IANA time zone. Defaults to the campaign's time zone.
    #[serde(default)]
    #[schema(max_length = 64, example = "Asia/Tokyo")]
    pub time_zone: Option<String>,
}

fn retry_later(code: &'static str, detail: impl Into<String>, after_ms: u64) -> Problem {
    let problem = Problem::new(StatusCode::TOO_MANY_REQUESTS, code, detail);
    Problem {
        retry_after_ms: Some(after_ms.max(1)),
        ..problem
    }
}

fn unknown(name: &str) -> Problem {
    Problem::not_found("unknown_campaign", format!("campaign `{name}` was not found"))
}

/// Sends a campaign message to one recipient.
///
/// # Errors
///
/// Returns 404 `unknown_campaign` if the campaign does not exist, 409 `no_consent` if the recipient has not opted in or
/// is unsubscribed, or 422 `invalid_value` if a template value is missing or the time zone is invalid. On a service with
/// message templates, returns 422 `template_required`, `unknown_template`, `template_not_approved` or `invalid_template_values`.
///
/// Returns 429 with `Retry-After` if the message can be sent later:
///
/// - `outside_hours`: the recipient's local time is outside the campaign's sending hours.
/// - `queue_closed`: the queue that handles replies is closed.
/// - `agents_busy`: that queue has no spare capacity.
/// - `too_fast`: the previous message was sent too recently.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/campaigns/{campaign}/messages", tag = "channels", request_body = CampaignRecipient,
    params(("tenant" = String, Path, description = "`ten_…`"), ("campaign" = String, Path, description = "The name of the campaign")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("campaigns:send")), ("x-audit" = json!("batch: send_campaign")))
)]
pub async fn send(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    key: RequestKey,
    JsonBody(to): JsonBody<CampaignRecipient>,
) -> Reply<ReceiptBody> {
    let campaign: Campaign = state.resource(tenant, &name).await?.ok_or_else(|| unknown(&name))?;
    send_to_recipient(&state, &admin.within(tenant), (name, campaign), key, to, None, |text| {
        Text::plain(text)
    })
    .await
}

/// Sends one campaign message after checking consent, sending hours and agent capacity. `format` turns the
/// campaign's rendered text into the message. `survey` names the survey to which the message invites, if any.
pub(crate) async fn send_to_recipient(
    state: &AppState,
    identity: &Identity,
    (name, campaign): (String, Campaign),
    key: RequestKey,
    to: CampaignRecipient,
    survey: Option<(&str, routing::ids::ConversationId)>,
    format: impl FnOnce(&str) -> Text,
) -> Reply<ReceiptBody> {
    let tenant = identity.tenant;
    let message = campaign
        .render(&to.values)
        .map_err(|error| Problem::invalid("invalid_value", "/values", error.to_string()))?;
    let account: Option<ChannelAccount> = state.resource(tenant, &campaign.account).await?;
    let account = account.ok_or_else(Problem::internal)?;
    let address = registry::config(&account)?.normalize_address(to.address);
    let drivers = state.channel_drivers();
    drivers.check_unsolicited(&account, message.template.is_some())?;
    let body = match &message.template {
        Some(template) => {
            let preview = drivers.check_template(state, tenant, Some(&campaign.account), template);
            let preview = preview.await?.unwrap_or_else(|| {
                let values = template.values.values().map(|value| format!("\n{value}"));
                format!("[{}]{}", template.name, values.collect::<String>())
            });
            template_message(&preview, template)
        }
        None => format(&message.text),
    };
    let channel = Channel(account.channel);
    let known = consenting_contact(state, tenant, &campaign, &channel, &address).await?;
    let zone = to.time_zone.as_deref().unwrap_or(&campaign.time_zone);
    let waits_ms = campaign.waits_ms(zone, now_ms());
    match waits_ms.map_err(|wrong| Problem::invalid("invalid_value", "/time_zone", wrong))? {
        0 => {}
        wait_ms => {
            let detail = format!(
                "in time zone {zone}, this campaign sends messages only from {} to {}",
                campaign.start_time, campaign.end_time
            );
            return Err(retry_later("outside_hours", detail, wait_ms));
        }
    }
    let room = state.query(tenant, query::QueueCapacity(campaign.queue)).await?;
    let room = room.ok_or_else(Problem::internal)?;
    let pace_ms = pace_ms(&campaign, &room)?;
    files::routes::ensure_link_key(state, tenant).await?;
    let customer = customer_for_address(known.map(|known| known.customer), &channel.0, &address);
    // A template's variable may have any name, such as `recipient`.
    let attributes: Attributes = to
        .values
        .into_iter()
        .filter(|(name, _)| !identity.is_reserved_attribute(name))
        .map(|(name, value)| (name, Attribute::Text(value)))
        .collect();
    let mut start = Start::new(identity, customer, channel, attributes, None)?;
    start.attributes.insert(CAMPAIGN.to_owned(), Value::Text(name));
    let rule = match survey {
        // An invitation expires under the retention rule of its source.
        Some((_, about)) => RuleNumber::of(about),
        None => engine::service::classify::retention_rule(state, tenant, campaign.queue, &start.channel).await?,
    };
    start.conversation = rule.tag_id(start.conversation);
    if let Some((survey, about)) = survey {
        start
            .attributes
            .insert(SURVEY_OF.to_owned(), Value::Text(about.to_string()));
        start
            .attributes
            .insert(SURVEY_INVITATION.to_owned(), Value::Text(survey.to_owned()));
    }
    if let Some(subject) = message.subject {
        start.attributes.insert(SUBJECT.to_owned(), Value::Text(subject));
    }
    start.set_company(state.query(tenant, start.company_query()).await?);
    let command = Command::BeginOutbound {
        to: ChannelAddress {
            account: campaign.account.into(),
            address: address.into(),
        },
        conversation: start.conversation,
        channel: start.channel,
        customer: start.customer,
        attributes: start.attributes,
        queue: campaign.queue,
        body: body.into(),
        reply_window_ms: u64::from(campaign.reply_window_hours) * 60 * MINUTE_MS,
        pace_ms,
    };
    let sent = state.submit(identity, key, command).await;
    sent.map_err(|problem| match problem.code {
        "not_due" => retry_later("too_fast", "the campaign's send rate is exceeded; retry later", pace_ms),
        _ => problem,
    })
}

/// Returns the contact whose verified address this is, if any. Fails with `no_consent` if the campaign may not write to it.
async fn consenting_contact(
    state: &AppState,
    tenant: TenantId,
    campaign: &Campaign,
    channel: &Channel,
    address: &str,
) -> Result<Option<Profile>, Problem> {
    let key = (channel.clone(), address.to_owned());
    let (channel, address) = key.clone();
    let all = state
        .query(tenant, query::ContactsByAnyAddress { channel, address })
        .await?;
    // Only consent needs a verified address. A request to stop counts from anyone who has the address.
    let mut is_unsubscribed = all.iter().any(Profile::is_unsubscribed);
    if is_unsubscribed && campaign.consent_field.is_none() {
        // A workspace's own field of that name, as from release 1.0, must not stop messages that customers requested.
        is_unsubscribed = state.resource::<CustomerField>(tenant, UNSUBSCRIBED).await?.is_none();
    }
    let is_owner = |contact: &Profile| contact.addresses.get(&key).is_some_and(|source| source.is_verified());
    let known = all.into_iter().find(is_owner);
    if is_unsubscribed || !wants(campaign, known.as_ref()) {
        let detail = "the recipient has not opted in to this campaign, or has opted out";
        return Err(Problem::new(StatusCode::CONFLICT, "no_consent", detail));
    }
    Ok(known)
}

fn wants(campaign: &Campaign, known: Option<&Profile>) -> bool {
    let Some(field) = &campaign.consent_field else {
        return true;
    };
    known.is_some_and(|known| known.fields.get(field) == Some(&Value::Bool(true)))
}

/// Returns the minimum delay between campaign messages that keeps the expected replies within the agents' spare
/// capacity. Fails with 429 if the reply queue is closed or at capacity.
fn pace_ms(campaign: &Campaign, room: &SpareCapacity) -> Result<u64, Problem> {
    if !room.open {
        return Err(retry_later(
            "queue_closed",
            "the queue that handles replies to this campaign is closed; retry later",
            MINUTE_MS,
        ));
    }
    if room.waiting > 0 || room.free == 0 {
        let detail = "the agents who handle replies to this campaign are at capacity; retry later";
        return Err(retry_later("agents_busy", detail, BUSY_RETRY_MS));
    }
    let handle_ms = if room.handle_ms == 0 {
        DEFAULT_HANDLE_TIME_MS
    } else {
        room.handle_ms
    };
    let answers = u64::from(campaign.expected_reply_percent);
    let by_agents = handle_ms * answers / (100 * u64::from(room.free));
    Ok(by_agents.max(MINUTE_MS / u64::from(campaign.per_minute_max)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn campaign() -> Campaign {
        let body = serde_json::json!({
            "account": "sms", "text": "x", "time_zone": "Asia/Tokyo", "queue": "que_00000000000000000000000000000001",
            "expected_reply_percent": 20,
        });
        serde_json::from_value(body).unwrap()
    }

    #[test]
    fn send_rate_follows_spare_agent_capacity() {
        let room = |free, waiting| SpareCapacity {
            open: true,
            waiting,
            free,
            handle_ms: 600_000,
        };
        // 40 free slots, ten minutes per conversation and one reply per five messages allow 20 messages a minute.
        assert_eq!(pace_ms(&campaign(), &room(40, 0)).unwrap(), 3_000);
        assert_eq!(
            pace_ms(&campaign(), &room(4_000, 0)).unwrap(),
            1_000,
            "60 a minute at most"
        );
        for (busy, code) in [
            (room(0, 0), "agents_busy"),
            (room(9, 1), "agents_busy"),
            (SpareCapacity::default(), "queue_closed"),
        ] {
            let problem = pace_ms(&campaign(), &busy).unwrap_err();
            assert_eq!((problem.status, problem.code), (429, code));
            assert!(problem.retry_after_ms.is_some());
        }
    }
}
