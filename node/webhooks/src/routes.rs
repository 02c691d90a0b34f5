//! Webhooks and accounts of channels as they go: how far each is, what its other end says, and once more.

use axum::extract::State;
use engine::executor::list_resources;
use engine::feed::{Feed, wants};
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams, QueryParams, page_limit};
use engine::query::{self, FeedPage};
use engine::service::reads::{channel_findings, routing_config};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply};
use policy::lint::{FindingBody, FindingSubject};
use policy::resources::{ChannelAccount, Resource, Webhook, id_of};
use protocol::limits::PAGE_MAX;
use routing::command::Command;
use routing::ids::TenantId;
use routing::resources::{Checkpoint, ResourceVersion};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::progress::{DeliveryFailure, DeliveryProgress};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(channels))
        .routes(routes!(replay_channel))
        .routes(routes!(deliveries))
        .routes(routes!(replay))
}

/// How a webhook goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum WebhookState {
    /// What happens is delivered.
    Running,
    /// The receiver answers nothing; it is tried again.
    Failing,
    /// Its resource says `paused`.
    Paused,
    /// Nothing is sent until somebody asks for a replay: it said 410, or nothing for three days.
    Stopped,
    /// Channels only: messages are accepted and queued, but no agent takes the channel. See `warnings`.
    NoAgents,
}

/// A webhook, and how far it is.
#[derive(Debug, Serialize, ToSchema)]
pub struct WebhookStatus {
    /// Its name.
    pub name: String,
    /// How it goes.
    pub state: WebhookState,
    /// What the receiver said last, where something is wrong.
    pub answer: Option<String>,
    /// When it is tried again, where it fails.
    pub next_attempt_ms: Option<u64>,
    /// All that it wants has been looked at up to here: a cursor of the feed.
    pub read: String,
    /// Events behind that.
    pub lag: u64,
    /// Events up to there that are still to be delivered.
    pub in_flight: usize,
    /// Events that were given up after three days, or to make room; a replay sends them again.
    pub dead_lettered: usize,
    /// Events that were no longer kept when their turn came.
    pub dropped: u64,
    /// Channels only: the linter's findings about the account, such as `channel_without_agents`. Omitted if there are none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(required = false)]
    pub warnings: Vec<FindingBody>,
}

/// Webhooks.
#[derive(Debug, Serialize, ToSchema)]
pub struct WebhookStatusList {
    /// By name.
    pub webhooks: Vec<WebhookStatus>,
}

/// Accounts of channels.
#[derive(Debug, Serialize, ToSchema)]
pub struct ChannelStatusList {
    /// By name. `receiver` is the messaging service or mail server that takes answers.
    pub channels: Vec<WebhookStatus>,
}

/// What became of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DeliveryState {
    /// The receiver has it.
    Delivered,
    /// It was not sent yet.
    Waiting,
    /// The receiver has refused it, or not answered.
    Failing,
    /// Given up.
    DeadLettered,
}

/// An event for a webhook.
#[derive(Debug, Serialize, ToSchema)]
pub struct Delivery {
    /// As `webhook-id` has it; a cursor of the feed.
    pub event: String,
    /// Its type.
    #[serde(rename = "type")]
    #[schema(rename = "type")]
    pub kind: String,
    /// What it is about.
    pub subject: String,
    /// When it happened, by RFC 3339.
    pub time: String,
    /// What became of it.
    pub state: DeliveryState,
    /// How often it was sent, where it fails.
    pub attempts: Option<u32>,
    /// When it is sent again.
    pub next_attempt_ms: Option<u64>,
    /// What the receiver said last.
    pub answer: Option<String>,
}

/// Events for a webhook.
#[derive(Debug, Serialize, ToSchema)]
pub struct DeliveryPage {
    /// In the order of the feed.
    pub deliveries: Vec<Delivery>,
    /// `after` of the next page; `null`: that was all.
    pub next: Option<String>,
}

/// Which deliveries.
#[derive(Debug, Default, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct DeliveryListParams {
    /// `next` of the page before, or the id of an event; without it, from the oldest that is kept.
    pub after: Option<String>,
    /// Events of the feed to look at, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// What is sent again.
#[derive(Debug, Default, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default)]
pub struct RedeliveryRequest {
    /// Everything after this cursor of the feed; without it, what was parked.
    pub after: Option<String>,
}

/// The webhook or the account, and how far it is.
struct DestinationState {
    is_paused: bool,
    /// Types of events that it wants; none: all.
    types: Vec<String>,
    checkpoint: Checkpoint,
    progress: DeliveryProgress,
}

impl DestinationState {
    async fn of(state: &AppState, tenant: TenantId, resource: ResourceVersion) -> Result<Self, Problem> {
        let question = query::Checkpoint(resource.resource.clone());
        let Some(checkpoint) = state.query(tenant, question).await? else {
            return Err(unknown(&resource.resource.name));
        };
        let body = resource.body.as_deref().unwrap_or_default();
        let said = match resource.resource.kind == ChannelAccount::KIND {
            true => serde_json::from_str(body).map(|said: ChannelAccount| (said.paused, Vec::new())),
            false => serde_json::from_str(body).map(|said: Webhook| (said.paused, said.types)),
        };
        let (is_paused, types) = said.map_err(|_| Problem::internal())?;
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
    Problem::not_found(
        "unknown_resource",
        format!("there is no resource `{name}` of this kind"),
    )
}

/// The number in a cursor.
fn parse_cursor(feed: &Feed, cursor: &str) -> Result<u64, Problem> {
    let number = feed.number(cursor).ok().flatten();
    number.ok_or_else(|| Problem::bad_request("bad_cursor", "`after` is the id of an event of this cluster's feed"))
}

/// Webhooks of a tenant, and how each goes. They are set as resources of the kind `webhook`.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/webhooks", tag = "webhooks",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = WebhookStatusList))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<WebhookStatusList> {
    let webhooks = statuses(&state, tenant, Webhook::KIND).await?;
    Ok(axum::Json(WebhookStatusList { webhooks }))
}

/// Accounts of a tenant's channels, and how what agents answer goes out. They are set as resources of the kind `channel`.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/channels", tag = "channels",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = ChannelStatusList))
)]
pub async fn channels(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<ChannelStatusList> {
    let mut channels = statuses(&state, tenant, ChannelAccount::KIND).await?;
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

/// How all of a kind go, by name.
pub async fn statuses(state: &AppState, tenant: TenantId, kind: &str) -> Result<Vec<WebhookStatus>, Problem> {
    let feed = Feed::of(tenant, state.backend.status().cluster);
    let FeedPage { last, .. } = state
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
            dropped: progress.missed,
            warnings: Vec::new(),
        });
    }
    Ok(webhooks)
}

/// What became of the events that a webhook wants. The newest two seconds may not be told yet.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/webhooks/{name}/deliveries", tag = "webhooks",
    params(
        ("tenant" = String, Path, description = "`ten_…`"), ("name" = String, Path, description = "Its name"), DeliveryListParams
    ),
    responses((status = 200, body = DeliveryPage))
)]
pub async fn deliveries(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    QueryParams(wanted): QueryParams<DeliveryListParams>,
) -> Reply<DeliveryPage> {
    let limit = page_limit(wanted.limit, PAGE_MAX)?;
    let found = DestinationState::named::<Webhook>(&state, tenant, &name).await?;
    let (types, progress) = (found.types, found.progress);
    let feed = Feed::of(tenant, state.backend.status().cluster);
    let after = wanted.after.map_or(Ok(0), |cursor| parse_cursor(&feed, &cursor))?;
    // What happened before there was a webhook was never for it.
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
        if !wants(&types, &event.kind) {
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

/// Sends again what was parked, or everything after a cursor; a webhook that has stopped goes on. Events keep their ids, so that a receiver
/// that has one already knows it.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/webhooks/{name}/replay", tag = "webhooks", request_body = RedeliveryRequest,
    params(("tenant" = String, Path, description = "`ten_…`"), ("name" = String, Path, description = "Its name")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn replay(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    key: RequestKey,
    JsonBody(wanted): JsonBody<RedeliveryRequest>,
) -> Reply<ReceiptBody> {
    redeliver::<Webhook>(&state, (tenant, &name), admin, key, wanted).await
}

/// Lets an account go on that has stopped, because its service said nothing for three days. Messages that are still unsent are tried again.
/// Messages that were already sent or marked as failed are not.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/channels/{name}/replay", tag = "channels", request_body = RedeliveryRequest,
    params(("tenant" = String, Path, description = "`ten_…`"), ("name" = String, Path, description = "Its name")),
    responses((status = 200, body = ReceiptBody))
)]
pub async fn replay_channel(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, name)): PathParams<(TenantId, String)>,
    key: RequestKey,
    JsonBody(wanted): JsonBody<RedeliveryRequest>,
) -> Reply<ReceiptBody> {
    redeliver::<ChannelAccount>(&state, (tenant, &name), admin, key, wanted).await
}

async fn redeliver<T: Resource>(
    state: &AppState,
    (tenant, name): (TenantId, &str),
    admin: Administrator,
    key: RequestKey,
    RedeliveryRequest { after }: RedeliveryRequest,
) -> Reply<ReceiptBody> {
    let feed = Feed::of(tenant, state.backend.status().cluster);
    let after = after.map(|cursor| parse_cursor(&feed, &cursor)).transpose()?;
    let identity = admin.within(tenant);
    for attempt in 0.. {
        let DestinationState {
            checkpoint,
            mut progress,
            ..
        } = DestinationState::named::<T>(state, tenant, name).await?;
        progress.requeue(after);
        let command = Command::Checkpoint {
            resource: id_of::<T>(name),
            expected: checkpoint.revision,
            content: progress.write(),
        };
        match state.submit(&identity, key, command).await {
            // Its own deliveries were noted meanwhile.
            Err(problem) if problem.code == "stale_version" && attempt < 10 => {}
            done => return done,
        }
    }
    Err(Problem::internal())
}
