//! The webhook endpoint that messaging providers call to deliver events.

use std::collections::{BTreeSet, HashMap, HashSet};

use axum::body::Body;
use axum::extract::{RawQuery, State};
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use engine::executor::list_resources;
use engine::http::input::{PathParams, deadline, whole};
use engine::{AppState, routes};
use futures::future::join_all;
use messaging::inbound::{Chat, Event, Webhook, WebhookError, WebhookRequest};
use policy::resources::{ChannelAccount, Resource};
use routing::ids::TenantId;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use utoipa_axum::router::OpenApiRouter;

use crate::inbound::{active_channel, store_event, unknown_channel};
use crate::messaging::health;
use crate::registry::ActiveChannel;
use crate::truncate;

/// The maximum size of a webhook's body, in bytes. Meta sends batches of up to 3 MB.
const WEBHOOK_MAX_BYTES: usize = 4 << 20;
/// The number of events in a batch for which one more of them is stored concurrently.
const EVENTS_PER_LANE: usize = 32;
const LANES_MAX: usize = 16;

/// Returns the routes for webhooks from messaging providers.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(call)).routes(routes!(test_channel))
}

/// Receives a webhook from a messaging provider.
///
/// The request contains messages, delivery receipts or other events, and is authenticated by the provider's signature.
/// A 200 response is sent only after all of them are committed. Media is downloaded afterward. After a temporary
/// failure, the provider should redeliver the webhook.
///
/// # Errors
/// Returns 404 `unknown_channel` if the account does not exist, is misconfigured or does not accept webhooks, 401
/// `bad_signature` if the signature is invalid, and 400 `invalid_webhook` if the payload cannot be parsed. Returns 422
/// `invalid_event` if no event can be stored, or 422 `unknown_account` if one is for a business number or page that
/// has no channel account. The other events of the request are then stored.
#[utoipa::path(
    post, path = "/v1/channels/{tenant}/{channel}", tag = "channels", security(()),
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)"), ("channel" = String, Path, description = "The name of the channel account")),
    request_body(content = Object, content_type = "application/json", description = "The payload, in the provider's own format"),
    responses((status = 200, description = "The webhook was processed", body = String)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn call(
    State(state): State<AppState>,
    at: PathParams<(TenantId, String)>,
    query: RawQuery,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let body = whole(body, WEBHOOK_MAX_BYTES, deadline(WEBHOOK_MAX_BYTES)).await?;
    process_payload(&state, at, query, &headers, &body).await
}

/// Receives a provider's `GET` webhook or URL verification request.
///
/// Use this for providers, such as SMS gateways, that send messages and delivery receipts as query parameters. A
/// verification request is answered with its challenge as plain text.
///
/// # Errors
/// Returns 404 `unknown_channel` if the account does not exist, is misconfigured or does not accept webhooks, 401
/// `bad_signature` if the signature is invalid, and 400 `invalid_webhook` if the parameters cannot be parsed.
#[utoipa::path(
    get, path = "/v1/channels/{tenant}/{channel}", tag = "channels", security(()),
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)"), ("channel" = String, Path, description = "The name of the channel account")),
    responses((status = 200, description = "The webhook was processed", body = String)),
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none")))
)]
pub async fn test_channel(
    State(state): State<AppState>,
    at: PathParams<(TenantId, String)>,
    query: RawQuery,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    process_payload(&state, at, query, &headers, &[]).await
}

async fn process_payload(
    state: &AppState,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    RawQuery(query): RawQuery,
    headers: &HeaderMap,
    body: &[u8],
) -> Result<Response, Problem> {
    let active = active_channel(state, tenant, &name).await?;
    let request = WebhookRequest {
        query: query.as_deref().unwrap_or_default(),
        headers,
        body,
        now_ms: now_ms(),
    };
    let Webhook { events, response } = parse(state, tenant, &name, &active, &request).await?;
    let event_count = events.len();
    let own_id = active.channel.account_id();
    let is_own = |event: &Event| own_id.is_none() || account_of(event).is_none_or(|id| Some(id) == own_id);
    let (own, others): (Vec<Event>, Vec<Event>) = events.into_iter().partition(is_own);
    let mut problems = store_all(state, tenant, &name, &active, own).await;
    let other_ids: BTreeSet<&str> = others.iter().filter_map(account_of).collect();
    for id in other_ids {
        match store_elsewhere(state, tenant, id, &request).await? {
            Some(more) => problems.extend(more),
            None => {
                for _ in others.iter().filter(|event| account_of(event) == Some(id)) {
                    metrics::messaging_event(&active.driver_name, "unknown_account");
                }
                problems.push(report_unknown_account(state, tenant, &name, id).await);
            }
        }
    }
    // Services redeliver a refused batch for days, and then disable the webhook. The account's page shows the bad events.
    if problems.len() < event_count {
        problems.retain(|problem| problem.code != "invalid_event");
    }
    // Some services redeliver only after a server error.
    if let Some(problem) = problems.into_iter().max_by_key(|problem| problem.status) {
        return Err(problem);
    }
    Ok(match response {
        Some(response) => ([(header::CONTENT_TYPE, response.media_type)], response.body).into_response(),
        // An SMS gateway would send a body to the customer as a reply.
        None => StatusCode::OK.into_response(),
    })
}

async fn parse(
    state: &AppState,
    tenant: TenantId,
    name: &str,
    active: &ActiveChannel,
    request: &WebhookRequest<'_>,
) -> Result<Webhook, Problem> {
    match active.channel.parse_webhook(request) {
        Ok(webhook) => Ok(webhook),
        Err(WebhookError::Unsupported) => Err(unknown_channel(name)),
        Err(WebhookError::BadSignature) => {
            metrics::auth_failure("channel");
            let detail = "the webhook request does not have a valid, recent signature from the channel's provider";
            tracing::info!(%tenant, channel = name, detail, "rejected a provider's webhook request");
            Err(Problem::new(StatusCode::UNAUTHORIZED, "bad_signature", detail))
        }
        Err(WebhookError::Malformed(reason)) => {
            tracing::warn!(%tenant, channel = name, reason, "failed to parse a provider's webhook request");
            metrics::channel_received(false);
            metrics::messaging_event(&active.driver_name, "invalid");
            health::record_problem(state, tenant, name, "invalid_webhook", &reason).await;
            Err(Problem::bad_request("invalid_webhook", reason))
        }
    }
}

/// Returns the service's ID of the business number or page that an event is for, if it names one.
fn account_of(event: &Event) -> Option<&str> {
    match event {
        Event::Chat(event) => event.account.as_deref(),
        Event::Status(update) => update.account.as_deref(),
        Event::Account(_) | Event::Ignored(_) | Event::Invalid(_) => None,
    }
}

fn chat_of(event: &Event) -> Option<&Chat> {
    match event {
        Event::Chat(event) => Some(&event.chat),
        Event::Status(update) => Some(&update.chat),
        Event::Account(_) | Event::Ignored(_) | Event::Invalid(_) => None,
    }
}

/// Stores the request's events for the business number or page `id` in the channel account that has this ID. One app
/// has one webhook URL for all of them. Returns `None` unless such an account authenticates the request too.
async fn store_elsewhere(
    state: &AppState,
    tenant: TenantId,
    id: &str,
    request: &WebhookRequest<'_>,
) -> Result<Option<Vec<Problem>>, Problem> {
    for account in list_resources(&*state.backend, tenant, ChannelAccount::KIND).await? {
        let name = &account.resource.name;
        let active = match active_channel(state, tenant, name).await {
            Err(problem) if problem.code == "unknown_channel" => continue,
            result => result?,
        };
        if active.channel.account_id() == Some(id)
            && let Ok(Webhook { mut events, .. }) = active.channel.parse_webhook(request)
        {
            events.retain(|event| account_of(event) == Some(id));
            if !events.is_empty() {
                return Ok(Some(store_all(state, tenant, name, &active, events).await));
            }
        }
    }
    Ok(None)
}

async fn report_unknown_account(state: &AppState, tenant: TenantId, name: &str, id: &str) -> Problem {
    let id = truncate(id, routing::limits::NAME_MAX_BYTES);
    tracing::warn!(%tenant, channel = name, id, "received events for a business account that has no channel account");
    let detail = format!(
        "received an event for the business number or page `{id}`; add a channel account with this ID and the same app \
         secret, or unsubscribe it from the webhook"
    );
    health::record_problem(state, tenant, name, "unknown_account", &detail).await;
    Problem::unprocessable("unknown_account", detail)
}

/// Stores events, each chat's in order, and returns the problems of those that were not stored.
async fn store_all(
    state: &AppState,
    tenant: TenantId,
    name: &str,
    active: &ActiveChannel,
    events: Vec<Event>,
) -> Vec<Problem> {
    let mut lanes = Vec::new();
    for lane in split_by_chat(events) {
        lanes.push(store_in_order(state, tenant, name, active, lane));
    }
    join_all(lanes).await.into_iter().flatten().collect()
}

/// Splits a large batch into lanes that can be stored concurrently, so that the response comes before the service
/// gives up. All events of a chat are in one lane.
fn split_by_chat(events: Vec<Event>) -> Vec<Vec<Event>> {
    let mut lanes = vec![Vec::new(); events.len().div_ceil(EVENTS_PER_LANE).min(LANES_MAX)];
    let mut lane_of = HashMap::<String, usize>::new();
    for event in events {
        let chat = chat_of(&event).into_iter();
        let addresses: Vec<&String> = chat
            .flat_map(|chat| chat.aliases.iter().chain([&chat.address]))
            .collect();
        let known = addresses.iter().find_map(|address| lane_of.get(*address).copied());
        let shortest = || (0..lanes.len()).min_by_key(|lane| lanes[*lane].len());
        let lane = known.or_else(shortest).unwrap_or_default();
        lane_of.extend(addresses.into_iter().map(|address| (address.clone(), lane)));
        lanes[lane].push(event);
    }
    lanes
}

async fn store_in_order(
    state: &AppState,
    tenant: TenantId,
    name: &str,
    active: &ActiveChannel,
    events: Vec<Event>,
) -> Vec<Problem> {
    let (mut problems, mut delayed) = (Vec::new(), HashSet::new());
    for event in events {
        let address = chat_of(&event).map(|chat| chat.address.clone());
        // A chat's later events must not overtake one that will be redelivered.
        if address.as_ref().is_some_and(|address| delayed.contains(address)) {
            continue;
        }
        let Err(problem) = store_event(state, tenant, name, active, event).await else {
            continue;
        };
        if problem.code != "invalid_event" {
            delayed.extend(address);
        }
        // If the cluster is unavailable, each of the remaining events would wait for the same timeout.
        let is_outage = problem.status >= 500 && problems.last().is_some_and(|last: &Problem| last.status >= 500);
        problems.push(problem);
        if is_outage {
            break;
        }
    }
    problems
}
