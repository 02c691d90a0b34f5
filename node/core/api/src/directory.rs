//! The names of a workspace's agents, queues, teams and statuses, for all staff.

mod modules;
mod names;
mod topics;

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::Staff;
use engine::query::{self, is_full};
use engine::service::display_names::{self, DisplayNames};
use engine::{AppState, Reply, routes};
use policy::resources::{AgentStatus, Bot, DisplayName, Resource, Team};
use protocol::access::{Permission, built_in_role};
use protocol::limits::PAGE_MAX;
use routing::ids::{AgentId, QueueId, TenantId};
use routing::settings::roles::{ADMINISTRATOR, OWNER};
use routing::view::Presence;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

pub(crate) use self::names::NamesCache;
pub(crate) use self::topics::{PRESENCE_TOPIC, PresenceCache, SETTINGS_TOPIC};

/// Returns the routes of the directory.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(directory))
        .routes(routes!(names::names))
}

/// The agents, queues, teams and statuses of a workspace. Each list is ordered by name.
#[derive(Debug, Serialize, ToSchema)]
pub struct Directory {
    /// The workspace's display name, or else its name.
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
    /// Whether the member is an owner or administrator, who can change other members' access. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub administrator: bool,
    /// Whether the member has a built-in role that can redact messages. Absent if not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub can_redact: bool,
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
            return Ok(all);
        }
    }
}

async fn statuses(state: &AppState, tenant: TenantId) -> Result<Vec<String>, Problem> {
    let custom = resource_names(state, tenant, AgentStatus::KIND).await?;
    Ok(if custom.is_empty() {
        AgentStatus::DEFAULTS.map(str::to_owned).into()
    } else {
        custom
    })
}

/// Returns an agent's reason for being away, if it is one of `statuses`.
fn status_of(presence: &Presence, statuses: &[String]) -> Option<String> {
    match presence {
        Presence::Away(reason) if statuses.contains(reason) => Some(reason.clone()),
        _ => None,
    }
}

/// Lists the workspace's agents, queues, teams and agent statuses.
///
/// It includes presence, so it changes constantly. To show names, prefer `GET /v1/directory/names`.
///
/// # Errors
/// Returns `forbidden` if the caller is not a member of the workspace.
#[utoipa::path(
    get, path = "/v1/directory", tag = "me", responses((status = 200, body = Directory)),
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none")))
)]
pub async fn directory(State(state): State<AppState>, Staff(identity): Staff) -> Reply<Directory> {
    Ok(axum::Json(load(&state, identity.tenant).await?.0))
}

/// Returns the directory, and the display names that all staff may read.
async fn load(state: &AppState, tenant: TenantId) -> Result<(Directory, DisplayNames), Problem> {
    let (mut agents, queues, teams, statuses, mut shown) = futures::future::try_join5(
        agents(state, tenant),
        queues(state, tenant),
        resource_names(state, tenant, Team::KIND),
        statuses(state, tenant),
        display_names::all(state, tenant),
    )
    .await?;
    shown.retain(|kind, _| DisplayName::is_for_staff(kind));
    let display_name = |kind: &str, name: &str| shown.get(kind)?.get(name).cloned();
    let name_of = |record: &query::AgentRecord| {
        let of_bot = display_name(Bot::KIND, &record.settings.name).filter(|_| record.settings.is_bot());
        of_bot.unwrap_or_else(|| record.settings.name.clone())
    };
    agents.sort_by_cached_key(|record| name_of(record).to_lowercase());
    let metadata = state.backend.metadata();
    let agents = agents.into_iter().map(|record| DirectoryAgent {
        agent: record.agent,
        name: name_of(&record),
        status: status_of(&record.presence, &statuses),
        presence: record.presence,
        bot: record.settings.is_bot(),
        disabled: metadata.is_disabled(tenant, record.agent),
        administrator: [OWNER, ADMINISTRATOR].contains(&record.settings.role.as_str()),
        can_redact: built_in_role(&record.settings.role).is_some_and(|role| role.contains(Permission::DataErase)),
        teams: record.settings.teams.iter().cloned().collect(),
    });
    let entries = |names: Vec<String>| names.into_iter().map(|name| DirectoryEntry { name }).collect();
    let directory = Directory {
        workspace: display_name(DisplayName::WORKSPACE_KIND, DisplayName::WORKSPACE_NAME)
            .or_else(|| metadata.tenants.get(&tenant).map(|record| record.name.clone()))
            .unwrap_or_default(),
        agents: agents.collect(),
        queues,
        teams: entries(teams),
        statuses: entries(statuses),
    };
    Ok((directory, shown))
}
