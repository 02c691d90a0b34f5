//! Admin routes that report the delivery status of webhooks and channel accounts, and replay their events.

use axum::extract::State;
use engine::executor::list_resources;
use engine::feed::{Feed, wants};
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::query::{self, FeedPage};
use engine::service::reads::{channel_findings, routing_config};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, counters, routes};
use policy::lint::{FindingBody, FindingSubject};
use policy::resources::{ChannelAccount, Resource, Webhook, id_of};
use protocol::channel_health::ChannelHealth;
use protocol::limits::PAGE_MAX;
use protocol::mailbox::MailboxHealth;
use routing::command::Command;
use routing::ids::TenantId;
use routing::settings::resources::{Checkpoint, CheckpointSlot, ResourceVersion};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

use crate::progress::{DeliveryFailure, DeliveryProgress};

/// Returns the admin routes for delivery status and replay.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(channels))
        .routes(routes!(replay_channel))
        .routes(routes!(deliveries))
        .routes(routes!(replay))
}

/// The delivery state of a webhook or channel account.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WebhookState {
    /// Events are being delivered normally.
    Running,
    /// The receiver is unavailable, and delivery is being retried. For a mailbox, receiving or sending fails.
    Failing,
    /// Delivery is paused by the resource's `paused` setting.
    Paused,
    /// Delivery has stopped because the receiver returned 410 or was unavailable for three days. Request a replay to
    /// resume it.
    Stopped,
    /// Inbound messages are accepted and queued, but no agent is configured to handle the channel. Applies only to
    /// channel accounts. See `warnings`.
    NoAgents,
}

/// The delivery status of a webhook, stream or channel account.
#[derive(Debug, Serialize, ToSchema)]
pub struct WebhookStatus {
    /// The name of the webhook, stream or channel account.
    pub name: String,
    /// The current delivery state.
    pub state: WebhookState,
    /// The last error from the receiver. `null` unless delivery is failing or has stopped.
    pub answer: Option<String>,
    /// The time of the next attempt, in Unix milliseconds. `null` unless `state` is `failing`.
    pub next_attempt_ms: Option<u64>,
    /// The event feed cursor of the last event that was picked up for delivery.
    pub read: String,
    /// The number of events in the feed that have not yet been picked up for delivery.
    pub lag: u64,
    /// The number of events that have been read but not yet delivered.
    pub in_flight: usize,
    /// The number of events that were abandoned after failing for three days, because too many events were failing, or
    /// because they are too large for a broker. A replay sends them again.
    pub dead_lettered: usize,
    /// The number of events that expired from the feed before they could be read for delivery.
    pub dropped: u64,
    /// Configuration problems that the linter found for a channel account, such as `channel_without_agents`. Omitted
    /// for webhooks and if there are no problems.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub warnings: Vec<FindingBody>,
    /// The health of an email account. Omitted for other destinations, and until the account has been used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mailbox: Option<MailboxHealth>,
    /// The health of a channel account other than a mailbox. Omitted until the account has been used.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub health: Option<ChannelHealth>,
}

/// The part of a channel account's connection checkpoint that describes its health.
#[derive(Default, Deserialize)]
struct ConnectionState {
    health: Option<MailboxHealth>,
    channel_health: Option<ChannelHealth>,
}

/// The delivery status of a tenant's webhooks.
#[derive(Debug, Serialize, ToSchema)]
pub struct WebhookStatusList {
    /// The status of each webhook, sorted by name.
    pub webhooks: Vec<WebhookStatus>,
}

/// The outbound delivery status of a tenant's channel accounts.
#[derive(Debug, Serialize, ToSchema)]
pub struct ChannelStatusList {
    /// The status of each channel account, sorted by name. The receiver is the account's messaging provider or mail
    /// server.
    pub channels: Vec<WebhookStatus>,
}

/// The delivery state of one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryState {
    /// The receiver accepted the event.
    Delivered,
    /// The event has not been sent yet.
    Waiting,
    /// The receiver rejected the event or did not respond. The event will be retried.
    Failing,
    /// Delivery was abandoned, and the event is no longer retried. Replay the webhook's events to send it again.
    DeadLettered,
}

/// The delivery of one event to a webhook.
#[derive(Debug, Serialize, ToSchema)]
pub struct Delivery {
    /// The event ID, which is sent in the `webhook-id` header. It also works as a cursor in the event feed.
    pub event: String,
    /// The event type, such as `conversation.started`.
    #[serde(rename = "type")]
    #[schema(rename = "type")]
    pub kind: String,
    /// The entity that the event concerns, such as a conversation.
    pub subject: String,
    /// The time of the event, in RFC 3339 format.
    pub time: String,
    /// Whether the event was delivered, is waiting to be sent, is being retried or was abandoned.
    pub state: DeliveryState,
    /// The number of failed attempts. `null` unless `state` is `failing`.
    pub attempts: Option<u32>,
    /// The time of the next attempt, in Unix milliseconds. `null` unless `state` is `failing`.
    pub next_attempt_ms: Option<u64>,
    /// The error from the last attempt. `null` unless `state` is `failing` or `dead_lettered`.
    pub answer: Option<String>,
}

/// A page of a webhook's deliveries.
#[derive(Debug, Serialize, ToSchema)]
pub struct DeliveryPage {
    /// The deliveries, oldest event first.
    pub deliveries: Vec<Delivery>,
    /// The cursor to pass as `after` for the next page. `null` on the last page.
    pub next: Option<String>,
}

/// The pagination parameters for listing a webhook's deliveries.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct DeliveryListParams {
    /// The `next` cursor of the previous page, or an event ID. If omitted, the list starts at the oldest retained
    /// event.
    pub after: Option<String>,
    /// The number of events to scan in the tenant's event feed, from 1 to 500. Defaults to 100. Events that the webhook
    /// does not subscribe to count toward the limit but are not returned.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// A request to deliver events again.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RedeliveryRequest {
    /// An event ID. Every later event is delivered again, unless it predates the webhook or channel account. If
    /// omitted, only dead-lettered events (those whose delivery was abandoned) are sent again.
    pub after: Option<String>,
}

/// The settings that all kinds of destinations share.
#[derive(Default, Deserialize)]
#[serde(default)]
struct CommonSettings {
    paused: bool,
    types: Vec<String>,
}

/// The settings and delivery progress of a webhook or channel account.
struct DestinationState {
    is_paused: bool,
    /// The subscribed event types. Empty means all types.
    types: Vec<String>,
    checkpoint: Checkpoint,
    progress: DeliveryProgress,
}

impl DestinationState {
    async fn of(state: &AppState, tenant: TenantId, resource: ResourceVersion) -> Result<Self, Problem> {
        let question = query::Checkpoint(resource.resource.clone(), CheckpointSlot::Progress);
        let Some(checkpoint) = state.query(tenant, question).await? else {
            return Err(unknown(&resource.resource.name));
        };
        let body = resource.body.as_deref().unwrap_or_default();
        let CommonSettings {
            paused: is_paused,
            types,
        } = serde_json::from_str(body).map_err(|_| Problem::internal())?;
        Ok(Self {
            is_paused,
            types,
            progress: DeliveryProgress::read(&checkpoint.content, checkpoint.begins_after),
            checkpoint,
        })
    }

    async fn named<T: Resource>(state: &AppState, tenant: TenantId, name: &str) -> Result<Self, Problem> {
        let id = id_of::<T>(name);
        let found = state.query(tenant, query::Resource { id, version: None }).await?;
        let resource = found.ok_or_else(|| unknown(name))?;
        Self::of(state, tenant, resource).await
    }
}

fn unknown(name: &str) -> Problem {
    Problem::not_found("unknown_resource", format!("resource `{name}` was not found"))
}

/// Returns the event number in a feed cursor, or `bad_cursor` if the cursor does not belong to this feed.
fn parse_cursor(feed: &Feed, cursor: &str) -> Result<u64, Problem> {
    let number = feed.position(cursor).ok().flatten().map(|(_, number)| number);
    number.ok_or_else(|| Problem::bad_request("bad_cursor", "`after` must be an event ID from this cluster's feed"))
}

/// Lists a tenant's webhooks with their delivery status.
///
/// Webhooks are configured as resources of kind `webhook`.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/webhooks", tag = "webhooks",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = WebhookStatusList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<WebhookStatusList> {
    let webhooks = statuses(&state, tenant, Webhook::KIND).await?;
    Ok(axum::Json(WebhookStatusList { webhooks }))
}

/// Lists a tenant's channel accounts with their delivery status and health.
///
/// Channel accounts are configured as resources of kind `channel`.
///
/// # Errors
///
/// Returns 404 `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/channels", tag = "channels",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = ChannelStatusList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn channels(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<ChannelStatusList> {
    let mut channels = statuses(&state, tenant, ChannelAccount::KIND).await?;
    for status in &mut channels {
        let account = id_of::<ChannelAccount>(&status.name);
        let stored =
            counters::read_slot::<ConnectionState>(&*state.backend, tenant, &account, CheckpointSlot::Connection);
        let (stored, _) = stored.await?;
        status.mailbox = stored.health;
        status.health = stored.channel_health.map(|health| health.current(now_ms()));
        let of_mailbox = status.mailbox.as_ref();
        let of_mailbox = of_mailbox.and_then(|health| health.receiving.as_ref().or(health.sending.as_ref()));
        let reason = match status.health.as_ref().and_then(ChannelHealth::failure) {
            Some(problem) => Some(problem.detail.clone()),
            None => of_mailbox.map(|failure| failure.reason.clone()),
        };
        // A paused account still receives.
        if reason.is_some() && status.state != WebhookState::Stopped {
            status.state = WebhookState::Failing;
            status.answer = reason;
        }
    }
    let (policy, agents) = routing_config(&state, tenant).await?;
    for finding in channel_findings(&state, tenant, &policy, &agents).await? {
        let is_about =
            |name: &str| matches!(&finding.spot.thing, FindingSubject::Channel(_, account) if account == name);
        if let Some(status) = channels.iter_mut().find(|status| is_about(&status.name)) {
            status.warnings.push(finding.to_body());
            if status.state == WebhookState::Running {
                status.state = WebhookState::NoAgents;
            }
        }
    }
    Ok(axum::Json(ChannelStatusList { channels }))
}

/// Returns the delivery status of each of the tenant's resources of `kind` (`webhook`, `stream` or `channel`), sorted by name.
///
/// # Errors
///
/// Returns an error if the tenant does not exist, the cluster is unavailable, or a resource is deleted during the call.
pub async fn statuses(state: &AppState, tenant: TenantId, kind: &str) -> Result<Vec<WebhookStatus>, Problem> {
    let feed = state.backend.feed(tenant);
    let FeedPage { first, last, .. } = state
        .query(
            tenant,
            query::Feed {
                after: u64::MAX,
                limit: 1,
            },
        )
        .await?;
    let mut webhooks = Vec::new();
    for resource in list_resources(&*state.backend, tenant, kind).await? {
        let name = resource.resource.name.clone();
        let DestinationState {
            is_paused, progress, ..
        } = DestinationState::of(state, tenant, resource).await?;
        let state = match &progress {
            _ if is_paused => WebhookState::Paused,
            DeliveryProgress { stopped: Some(_), .. } => WebhookState::Stopped,
            DeliveryProgress { down: Some(_), .. } => WebhookState::Failing,
            _ => WebhookState::Running,
        };
        let stopped = progress.stopped.map(|stopped| stopped.answer);
        let next_attempt_ms = progress.down.as_ref().map(|down| down.next_ms);
        webhooks.push(WebhookStatus {
            name,
            state,
            next_attempt_ms: next_attempt_ms.filter(|_| state == WebhookState::Failing),
            answer: stopped.or(progress.down.map(|down| down.answer)),
            read: feed.cursor(progress.read),
            lag: last.saturating_sub(progress.read),
            in_flight: progress.open.len(),
            dead_lettered: progress.parked.len(),
            // A paused or stopped destination counts expired events only when it resumes.
            dropped: progress.missed + first.saturating_sub(progress.read + 1),
            warnings: Vec::new(),
            mailbox: None,
            health: None,
        });
    }
    Ok(webhooks)
}

/// Lists the delivery state of each event that a webhook subscribes to.
///
/// The states can lag behind by about two seconds.
///
/// # Errors
///
/// Returns 404 `unknown_resource` if the webhook does not exist, 400 `bad_cursor` if `after` is invalid, or 400
/// `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/webhooks/{name}/deliveries", tag = "webhooks",
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("name" = String, Path, description = "The name of the webhook"), DeliveryListParams
    ),
    responses((status = 200, body = DeliveryPage)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn deliveries(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    QueryParams(params): QueryParams<DeliveryListParams>,
) -> Reply<DeliveryPage> {
    engine::service::scope::require_all_queues(&admin.within(tenant))?;
    let limit = page_limit(params.limit, PAGE_MAX)?;
    let found = DestinationState::named::<Webhook>(&state, tenant, &name).await?;
    let (types, progress) = (found.types, found.progress);
    let feed = state.backend.feed(tenant);
    let after = params.after.map_or(Ok(0), |cursor| parse_cursor(&feed, &cursor))?;
    // Events from before the webhook was created were never sent to it.
    let after = after.max(found.checkpoint.begins_after);
    let page = state.query(tenant, query::Feed { after, limit }).await?;
    let next = page
        .items
        .last()
        .map(|last| last.number)
        .filter(|number| *number < page.last);
    let mut deliveries = Vec::new();
    for item in page.items {
        let number = item.number;
        let event = feed.event(item);
        if !wants(&types, &event.kind) && !engine::feed::calls_webhook(&event.data, &name) {
            continue;
        }
        let parked = progress.parked.get(&number);
        let trouble: Option<&DeliveryFailure> = progress.open.get(&number).and_then(Option::as_ref);
        let state = match () {
            () if parked.is_some() => DeliveryState::DeadLettered,
            () if trouble.is_some() => DeliveryState::Failing,
            () if number > progress.read || progress.open.contains_key(&number) => DeliveryState::Waiting,
            () => DeliveryState::Delivered,
        };
        let answer = trouble.map(|trouble| &trouble.answer);
        deliveries.push(Delivery {
            event: event.id,
            kind: event.kind,
            subject: event.subject,
            time: event.time,
            state,
            attempts: trouble.map(|trouble| trouble.attempts),
            next_attempt_ms: trouble.map(|trouble| trouble.next_ms),
            answer: answer.or(parked.map(|parked| &parked.answer)).cloned(),
        });
    }
    let next = next.map(|number| feed.cursor(number));
    Ok(axum::Json(DeliveryPage { deliveries, next }))
}

/// Replays a webhook's dead-lettered events, or all events after a cursor.
///
/// A stopped webhook resumes delivery. Events keep their IDs, so the receiver can deduplicate them.
///
/// # Errors
///
/// Returns 404 `unknown_resource` if the webhook does not exist, or 400 `bad_cursor` if `after` is invalid.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/webhooks/{name}/replay", tag = "webhooks", request_body = RedeliveryRequest,
    params(("tenant" = String, Path, description = "`ten_…`"), ("name" = String, Path, description = "The name of the webhook")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("request: replay_deliveries")))
)]
pub async fn replay(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    key: RequestKey,
    JsonBody(request): JsonBody<RedeliveryRequest>,
) -> Reply<ReceiptBody> {
    redeliver::<Webhook>(&state, (tenant, &name), admin, key, request).await
}

/// Resumes outbound delivery for a channel account.
///
/// Delivery stops when the provider has been unavailable for three days. This request retries the unsent messages.
/// Messages that were already sent or marked as failed are not sent again.
///
/// # Errors
///
/// Returns 404 `unknown_resource` if the channel account does not exist, or 400 `bad_cursor` if `after` is invalid.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/channels/{name}/replay", tag = "channels", request_body = RedeliveryRequest,
    params(("tenant" = String, Path, description = "`ten_…`"), ("name" = String, Path, description = "The name of the channel account")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("request: replay_deliveries")))
)]
pub async fn replay_channel(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    key: RequestKey,
    JsonBody(request): JsonBody<RedeliveryRequest>,
) -> Reply<ReceiptBody> {
    redeliver::<ChannelAccount>(&state, (tenant, &name), admin, key, request).await
}

/// Requeues the dead-lettered events of the resource `name`, or all its events after a cursor, and resumes delivery.
///
/// # Errors
///
/// Returns 404 `unknown_resource` if the resource does not exist, or 400 `bad_cursor` if `after` is invalid.
pub async fn redeliver<T: Resource>(
    state: &AppState,
    (tenant, name): (TenantId, &str),
    admin: Administrator,
    key: RequestKey,
    RedeliveryRequest { after }: RedeliveryRequest,
) -> Reply<ReceiptBody> {
    let feed = state.backend.feed(tenant);
    let after = after.map(|cursor| parse_cursor(&feed, &cursor)).transpose()?;
    let identity = admin.within(tenant);
    for attempt in 0.. {
        let DestinationState {
            checkpoint,
            mut progress,
            ..
        } = DestinationState::named::<T>(state, tenant, name).await?;
        // Events from before the resource was created were never meant for it.
        progress.requeue(after.map(|after| after.max(checkpoint.begins_after)));
        let command = Command::Checkpoint {
            slot: CheckpointSlot::Progress,
            resource: id_of::<T>(name),
            expected: checkpoint.revision,
            content: progress.write(),
        };
        match state.submit(&identity, key, command).await {
            // The delivery loop wrote the checkpoint in the meantime, so read it again.
            Err(problem) if problem.code == "stale_version" && attempt < 10 => {}
            done => return done,
        }
    }
    Err(Problem::internal())
}
