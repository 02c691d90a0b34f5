//! What a replay needs of a period: conversations as they went, who was there, and what was set.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{PathParams, QueryParams, moment, page_limit};
use engine::query::{self, is_full};
use engine::service::reads::lifecycle_entries;
use engine::{AppState, Reply};
use protocol::limits::PAGE_MAX;
use replay::trace::{HistoryConversation, Setting};
use routing::ids::{AgentId, ConversationId, Millis, TenantId};
use routing::view::Presence;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(conversations))
        .routes(routes!(presences))
        .routes(routes!(setting))
}

/// Which period and page.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct HistoryExportParams {
    /// First millisecond since the Unix epoch.
    #[serde(deserialize_with = "moment")]
    pub from_ms: Millis,
    /// First millisecond after it.
    #[serde(deserialize_with = "moment")]
    pub until_ms: Millis,
    /// `next_cursor` of the page before.
    pub cursor: Option<ConversationId>,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// A page of a trace.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct HistoryExportPage {
    /// Those that began in the period and have ended, in the order of their ids.
    pub conversations: Vec<HistoryConversation>,
    /// Give this as `cursor` to get more; absent: there are no more.
    pub next_cursor: Option<String>,
}

/// Conversations of a period that have ended: arrivals, waits, service, and how they ended. Without what was said.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/history/conversations", tag = "reports",
    params(("tenant" = String, Path, description = "`ten_…`"), HistoryExportParams),
    responses((status = 200, body = HistoryExportPage))
)]
pub async fn conversations(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(period): QueryParams<HistoryExportParams>,
) -> Reply<HistoryExportPage> {
    let limit = page_limit(period.limit, PAGE_MAX)?;
    let question = query::ClosedConversations {
        from_ms: period.from_ms,
        until_ms: period.until_ms,
        after: period.cursor,
        limit,
    };
    let views = state.query(tenant, question).await?;
    let next = views.last().filter(|_| is_full(&views, limit));
    let of_period = |started_at_ms: Millis| (period.from_ms..period.until_ms).contains(&started_at_ms);
    let next_cursor = next.map(|view| view.conversation.to_string());
    let mut conversations = Vec::new();
    for view in views.iter().filter(|view| of_period(view.started_at_ms)) {
        let entries = lifecycle_entries(&state, tenant, view.conversation).await?;
        conversations.push(HistoryConversation::of(view, &entries));
    }
    Ok(axum::Json(HistoryExportPage {
        conversations,
        next_cursor,
    }))
}

/// Which period of presences.
#[derive(Debug, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct PresenceHistoryParams {
    /// First millisecond since the Unix epoch.
    #[serde(deserialize_with = "moment")]
    pub from_ms: Millis,
    /// First millisecond after it.
    #[serde(deserialize_with = "moment")]
    pub until_ms: Millis,
    /// Rows, 1–500; 100 unless given.
    #[param(minimum = 1, maximum = 500)]
    pub limit: Option<usize>,
}

/// A change of an agent's presence.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct PresenceChanged {
    /// Who.
    pub agent: AgentId,
    /// When.
    pub at_ms: Millis,
    /// What they became.
    pub presence: Presence,
}

/// Changes of presence, in order of time. A full page may end within a millisecond: go on from the last `at_ms`.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub struct PresencePage {
    /// In order of time.
    pub presences: Vec<PresenceChanged>,
    /// There may be more.
    pub more: bool,
}

/// Who became what, when.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/history/presences", tag = "reports",
    params(("tenant" = String, Path, description = "`ten_…`"), PresenceHistoryParams),
    responses((status = 200, body = PresencePage))
)]
pub async fn presences(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    QueryParams(moments): QueryParams<PresenceHistoryParams>,
) -> Reply<PresencePage> {
    let limit = page_limit(moments.limit, PAGE_MAX)?;
    let question = query::PresenceChanges {
        from_ms: moments.from_ms,
        until_ms: moments.until_ms,
        limit,
    };
    let found = state.query(tenant, question).await?;
    let changed = |(agent, at_ms, presence)| PresenceChanged { agent, at_ms, presence };
    Ok(axum::Json(PresencePage {
        more: found.len() >= limit,
        presences: found.into_iter().map(changed).collect(),
    }))
}

/// What is set now: the policy, and the agents.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/history/settings", tag = "reports",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = Setting))
)]
pub async fn setting(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<Setting> {
    let query::TenantSettings { policy, agents } = state.query(tenant, query::Settings).await?;
    Ok(axum::Json(Setting { policy, agents }))
}
