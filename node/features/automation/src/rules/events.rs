//! The route at which other systems post events.

use axum::body::Body;
use axum::extract::State;
use axum::http::HeaderMap;
use base64::prelude::{BASE64_STANDARD, Engine};
use engine::http::caller::Caller;
use engine::http::input::{deadline, whole};
use engine::service::addresses::normalize_email;
use engine::service::scope::require_all_queues;
use engine::{AppState, Reply, query};
use routing::command::Command;
use routing::ids::{Channel, ConversationId, CustomerId, TenantId};
use routing::platform::automation::{AutomationCommand, EVENT_MAX_BYTES, ExternalEvent};
use runtime::limits::REQUEST_MAX_BYTES;
use runtime::problem::Problem;
use serde::Serialize;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use utoipa::ToSchema;

use super::cloud_events::decode;

/// An event in the CloudEvents 1.0 JSON format. Other attributes and extensions are accepted too.
#[derive(Debug, Serialize, ToSchema)]
pub(super) struct CloudEvent {
    /// The version of the specification.
    #[schema(pattern = "^(1[.]0|0[.]3)$", example = "1.0")]
    pub specversion: String,
    /// The event's ID, which is unique within its source.
    #[schema(min_length = 1, example = "cart-1042")]
    pub id: String,
    /// The system that produced the event.
    #[schema(min_length = 1, example = "https://shop.example.com")]
    pub source: String,
    /// The type that rules are triggered by.
    #[serde(rename = "type")]
    #[schema(min_length = 1, example = "com.example.cart.abandoned")]
    pub event_type: String,
    /// A conversation's ID, a contact's customer ID, or a contact's verified address as a `mailto:` or `tel:` URI.
    /// Required unless `kaiwasubject` is set.
    #[schema(example = "mailto:hana@example.org")]
    pub subject: Option<String>,
    /// An extension that takes the place of `subject`, for producers that use `subject` for something else.
    pub kaiwasubject: Option<String>,
    /// The payload.
    pub data: Option<Value>,
}

/// The acknowledgment of posted events.
#[derive(Debug, Default, Serialize, ToSchema)]
pub(super) struct EventsReceipt {
    /// The number of new events.
    pub accepted: u32,
    /// The number of events that had been received before.
    pub duplicates: u32,
}

/// Posts CloudEvents that trigger automation rules.
///
/// The route accepts the binary, structured and batched modes of the HTTP binding, with up to 100 events of 96 KiB each in
/// 1 MiB. It responds when the events are durable. Events are deduplicated by `source` and `id`, so retrying is safe.
///
/// # Errors
/// Returns `unknown_conversation` or `unknown_customer` if a subject does not exist, and `forbidden` if the caller is limited
/// to some queues. If one event of a batch is invalid, none is accepted.
#[utoipa::path(
    post, path = "/v1/events", tag = "automation",
    request_body(content(
        (CloudEvent = "application/cloudevents+json"),
        (Vec<CloudEvent> = "application/cloudevents-batch+json")
    )),
    responses((status = 200, body = EventsReceipt)),
    extensions(("x-permission" = json!("conversations:write")), ("x-audit" = json!("none")))
)]
pub(super) async fn post_events(
    State(state): State<AppState>,
    Caller(identity): Caller,
    headers: HeaderMap,
    body: Body,
) -> Reply<EventsReceipt> {
    require_all_queues(&identity)?;
    let body = whole(body, REQUEST_MAX_BYTES, deadline(REQUEST_MAX_BYTES)).await?;
    let mut commands = Vec::new();
    for (pointer, event) in decode(&headers, &body)? {
        let json = event.to_string();
        if json.len() > EVENT_MAX_BYTES {
            return Err(Problem::invalid(
                "too_large",
                pointer,
                format!("an event can have at most {EVENT_MAX_BYTES} bytes as JSON"),
            ));
        }
        let attribute = if event["kaiwasubject"].is_null() {
            "subject"
        } else {
            "kaiwasubject"
        };
        let pointer = format!("{pointer}/{attribute}");
        let Some(subject) = event[attribute].as_str() else {
            return Err(Problem::invalid(
                "missing_field",
                pointer,
                "the event's subject must name a conversation or a contact",
            ));
        };
        let (customer, conversation) = resolve(&state, identity.tenant, subject)
            .await
            .map_err(|problem| problem.at(pointer))?;
        commands.push(AutomationCommand::ReceiveEvent {
            key: BASE64_STANDARD.encode(Sha256::digest(json!([event["source"], event["id"]]).to_string())),
            event: ExternalEvent {
                customer,
                conversation,
                json,
            },
        });
    }
    let mut receipt = EventsReceipt::default();
    for command in commands {
        let is_duplicate = state
            .backend
            .command(identity.tenant, None, Command::Automation(Box::new(command)))
            .await?
            .repeated;
        runtime::metrics::automation::event_received(is_duplicate);
        match is_duplicate {
            true => receipt.duplicates += 1,
            false => receipt.accepted += 1,
        }
    }
    Ok(axum::Json(receipt))
}

async fn resolve(
    state: &AppState,
    tenant: TenantId,
    subject: &str,
) -> Result<(CustomerId, Option<ConversationId>), Problem> {
    if let Ok(id) = subject.parse::<ConversationId>() {
        return Ok((state.view(tenant, id).await?.customer, Some(id)));
    }
    let (channels, address): (&[&str], &str) = match subject.split_once(':') {
        Some(("mailto", address)) => (&["email"], address),
        Some(("tel", number)) => (&["sms", "whatsapp", "voice"], number),
        _ => (&[], ""),
    };
    for channel in channels {
        let owners = query::ContactsByAddress {
            channel: Channel((*channel).to_owned()),
            address: normalize_email(address.to_owned()),
        };
        if let Some(contact) = state.query(tenant, owners).await?.into_iter().next() {
            return Ok((contact.customer, None));
        }
    }
    match state
        .query(tenant, query::Contact(CustomerId(subject.to_owned())))
        .await?
    {
        Some(contact) if !contact.customer.is_company() => Ok((contact.customer, None)),
        _ => Err(Problem::not_found(
            "unknown_customer",
            "no contact has the event's subject as its ID or verified address",
        )),
    }
}
