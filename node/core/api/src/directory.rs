//! The names of a workspace's agents, queues, teams and statuses, for all staff.

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::Staff;
use engine::query::{self, is_full};
use engine::{AppState, Reply, routes};
use policy::resources::{AgentStatus, Resource, Team};
use protocol::limits::PAGE_MAX;
use routing::ids::{AgentId, QueueId, TenantId};
use routing::view::Presence;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the route of the directory.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(directory))
}

/// The agents, queues, teams and statuses of a workspace. Each list is ordered by name.
#[derive(Debug, Serialize, ToSchema)]
pub struct Directory {
    /// The workspace's name.
    pub workspace: String,
    /// All members and bots, including those who are offline.
    pub agents: Vec<DirectoryAgent>,
    /// All queues.
    pub queues: Vec<DirectoryQueue>,
    /// All teams.
    pub teams: Vec<DirectoryEntry>,
    /// The `agent_status` resources, or Break, Lunch, Meeting and Training if there are none.
    pub statuses: Vec<DirectoryEntry>,
}

/// A member of the workspace, or a bot.
#[derive(Debug, Serialize, ToSchema)]
pub struct DirectoryAgent {
    /// The agent's ID.
    pub agent: AgentId,
    /// The agent's display name.
    pub name: String,
    /// The agent's current presence.
    pub presence: Presence,
    /// The agent's reason for being away, if it is one of the directory's `statuses`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// Whether the agent is a bot.
    pub bot: bool,
    /// Whether the member is deactivated and cannot sign in. Absent if they are active.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub disabled: bool,
    /// The names of the agent's teams.
    pub teams: Vec<String>,
}

/// A queue's ID and name.
#[derive(Debug, Serialize, ToSchema)]
pub struct DirectoryQueue {
    /// The queue's ID.
    pub queue: QueueId,
    /// The queue's name.
    pub name: String,
}

/// A team or an agent status.
#[derive(Debug, Serialize, ToSchema)]
pub struct DirectoryEntry {
    /// The name, which also identifies it.
    pub name: String,
}

/// Returns the names of the tenant's resources of one kind, in order.
pub(crate) async fn resource_names(state: &AppState, tenant: TenantId, kind: &str) -> Result<Vec<String>, Problem> {
    let resources = list_resources(&*state.backend, tenant, kind).await?;
    Ok(resources.into_iter().map(|one| one.resource.name).collect())
}

/// Returns the tenant's queues, ordered by name.
pub(crate) async fn queues(state: &AppState, tenant: TenantId) -> Result<Vec<DirectoryQueue>, Problem> {
    let records = state.query(tenant, query::Queues).await?.into_iter();
    let mut queues: Vec<_> = records
        .map(|record| DirectoryQueue {
            queue: record.queue,
            name: record.settings.name.clone(),
        })
        .collect();
    queues.sort_by_cached_key(|queue| queue.name.to_lowercase());
    Ok(queues)
}

async fn agents(state: &AppState, tenant: TenantId) -> Result<Vec<query::AgentRecord>, Problem> {
    let mut all: Vec<query::AgentRecord> = Vec::new();
    loop {
        let (after, limit) = (all.last().map(|record| record.agent), PAGE_MAX);
        let page = state.query(tenant, query::Agents { after, limit }).await?;
        let is_last = !is_full(&page, limit);
        all.extend(page);
        if is_last {
            all.sort_by_cached_key(|record| record.settings.name.to_lowercase());
            return Ok(all);
        }
    }
}

/// Lists the workspace's agents, queues, teams and agent statuses.
///
/// Use it to show names instead of IDs, and to fill pickers for assignment and mentions.
///
/// # Errors
/// Returns `forbidden` if the caller is not a member of the workspace.
#[utoipa::path(
    get, path = "/v1/directory", tag = "me", responses((status = 200, body = Directory)),
    extensions(("x-permission" = json!("staff")))
)]
pub async fn directory(State(state): State<AppState>, Staff(identity): Staff) -> Reply<Directory> {
    let tenant = identity.tenant;
    let (agents, queues, teams, mut statuses) = futures::future::try_join4(
        agents(&state, tenant),
        queues(&state, tenant),
        resource_names(&state, tenant, Team::KIND),
        resource_names(&state, tenant, AgentStatus::KIND),
    )
    .await?;
    if statuses.is_empty() {
        statuses = AgentStatus::DEFAULTS.map(str::to_owned).into();
    }
    let metadata = state.backend.metadata();
    let agents = agents.into_iter().map(|record| DirectoryAgent {
        agent: record.agent,
        name: record.settings.name.clone(),
        status: match &record.presence {
            Presence::Away(reason) if statuses.contains(reason) => Some(reason.clone()),
            _ => None,
        },
        presence: record.presence,
        bot: record.settings.is_bot(),
        disabled: metadata.is_disabled(tenant, record.agent),
        teams: record.settings.teams.iter().cloned().collect(),
    });
    let entries = |names: Vec<String>| names.into_iter().map(|name| DirectoryEntry { name }).collect();
    Ok(axum::Json(Directory {
        workspace: metadata
            .tenants
            .get(&tenant)
            .map(|record| record.name.clone())
            .unwrap_or_default(),
        agents: agents.collect(),
        queues,
        teams: entries(teams),
        statuses: entries(statuses),
    }))
}
