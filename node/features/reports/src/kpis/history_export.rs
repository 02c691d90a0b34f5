//! Admin routes that export the data needed to run a routing simulation: closed conversations, agent presence changes
//! and routing settings.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams, moment, page_limit};
use engine::query::{self, is_full};
use engine::service::reads::lifecycle_entries;
use engine::{AppState, Reply, routes};
use protocol::limits::PAGE_MAX;
use replay::trace::{HistoryConversation, Setting};
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use routing::view::Presence;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;

/// The action of the audit record that each request writes.
const EXPORT_ACTION: &str = "export_history";

/// Returns the admin routes that export history for simulations.
pub(super) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(conversations))
        .routes(routes!(presences))
        .routes(routes!(setting))
}

/// The time range and pagination parameters for exporting conversations.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct HistoryExportParams {
    /// The start of the time range (inclusive), in Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub from_ms: Millis,
    /// The end of the time range (exclusive), in Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub until_ms: Millis,
    /// The `next_cursor` value of the previous page. Omit it to get the first page.
    pub cursor: Option<ConversationId>,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// A page of exported conversations.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct HistoryExportPage {
    /// The closed conversations that started in the time range, ordered by ID.
    pub conversations: Vec<HistoryConversation>,
    /// The value to pass as `cursor` to get the next page, or `null` if there are no more results.
    pub next_cursor: Option<String>,
}

/// Exports the closed conversations that started in a time range.
///
/// Each record includes the conversation's start time, wait time, handling time and outcome. Message content is not
/// included.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist. Returns `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/history/conversations", tag = "reports",
    params(("tenant" = String, Path, description = "The ID of the tenant."), HistoryExportParams),
    responses((status = 200, body = HistoryExportPage)),
    extensions(("x-permission" = json!("data:export")), ("x-audit" = json!("always: export_history")))
)]
async fn conversations(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(period): QueryParams<HistoryExportParams>,
) -> Reply<HistoryExportPage> {
    let identity = admin.within(tenant);
    let limit = page_limit(period.limit, PAGE_MAX)?;
    let question = query::ClosedConversations {
        from_ms: period.from_ms,
        until_ms: period.until_ms,
        after: period.cursor,
        limit,
    };
    let views = state.query(tenant, question).await?;
    // Every page is recorded, because a client can start at any cursor.
    let exported = format!("conversations {}..{}", period.from_ms, period.until_ms);
    state.audit_change(&identity, EXPORT_ACTION, exported).await?;
    let next = views.last().filter(|_| is_full(&views, limit));
    let of_period = |started_at_ms: Millis| (period.from_ms..period.until_ms).contains(&started_at_ms);
    let next_cursor = next.map(|view| view.conversation.to_string());
    let mut conversations = Vec::new();
    for view in views
        .iter()
        .filter(|view| of_period(view.started_at_ms) && identity.queues.covers(view.queue))
    {
        let entries = lifecycle_entries(&state, tenant, view.conversation).await?;
        conversations.push(HistoryConversation::of(view, &entries));
    }
    Ok(axum::Json(HistoryExportPage {
        conversations,
        next_cursor,
    }))
}

/// The time range and page size for exporting presence changes.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct PresenceHistoryParams {
    /// The start of the time range (inclusive), in Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub from_ms: Millis,
    /// The end of the time range (exclusive), in Unix milliseconds.
    #[serde(deserialize_with = "moment")]
    pub until_ms: Millis,
    /// The maximum number of results to return, from 1 to 500. Defaults to 100.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// A record that an agent's presence (availability status) changed.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct PresenceChanged {
    /// The ID of the agent.
    pub agent: AgentId,
    /// The time of the change, in Unix milliseconds.
    pub at_ms: Millis,
    /// The agent's new presence.
    pub presence: Presence,
}

/// A page of agent presence changes.
///
/// To get the next page, pass the last change's `at_ms` as `from_ms`. Changes with that timestamp can appear on both
/// pages, so skip any that you have already received.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct PresencePage {
    /// The presence changes, oldest first.
    pub presences: Vec<PresenceChanged>,
    /// Whether more changes may follow. This is `true` if the page is full.
    pub more: bool,
}

/// Exports the presence changes of a tenant's agents in a time range.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist. Returns `bad_parameter` if `limit` is out of range.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/history/presences", tag = "reports",
    params(("tenant" = String, Path, description = "The ID of the tenant."), PresenceHistoryParams),
    responses((status = 200, body = PresencePage)),
    extensions(("x-permission" = json!("data:export")), ("x-audit" = json!("always: export_history")))
)]
async fn presences(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(moments): QueryParams<PresenceHistoryParams>,
) -> Reply<PresencePage> {
    let identity = admin.within(tenant);
    engine::service::scope::require_all_queues(&identity)?;
    let limit = page_limit(moments.limit, PAGE_MAX)?;
    engine::service::report_cutoff::require_from(&state, tenant, moments.from_ms).await?;
    let question = query::PresenceChanges {
        from_ms: moments.from_ms,
        until_ms: moments.until_ms,
        limit,
    };
    let found = state.query(tenant, question).await?;
    let exported = format!("presences {}..{}", moments.from_ms, moments.until_ms);
    state.audit_change(&identity, EXPORT_ACTION, exported).await?;
    let changed = |(agent, at_ms, presence)| PresenceChanged { agent, at_ms, presence };
    Ok(axum::Json(PresencePage {
        more: found.len() >= limit,
        presences: found.into_iter().map(changed).collect(),
    }))
}

/// Exports a tenant's current routing policy and agent settings.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/history/settings", tag = "reports",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = Setting)),
    extensions(("x-permission" = json!("data:export")), ("x-audit" = json!("always: export_history")))
)]
async fn setting(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<Setting> {
    let identity = admin.within(tenant);
    engine::service::scope::require_all_queues(&identity)?;
    let query::TenantSettings { policy, agents } = state.query(tenant, query::Settings).await?;
    state.audit_change(&identity, EXPORT_ACTION, "settings").await?;
    Ok(axum::Json(Setting { policy, agents }))
}
