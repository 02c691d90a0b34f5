//! Prevents privilege escalation through changes to agents, roles and teams.
//!
//! Nobody can grant access that they lack, or act on someone who has more access than they do. [`AppState::submit`]
//! applies these rules to every command. Changes that are stored elsewhere, such as disabling an account or issuing a
//! credential for it, must call [`check_can_disable`] or [`check_can_manage`].
//!
//! A limit on queues outlasts the team that set it: the member gets the attribute [`ALL_QUEUES`] with the value `false`.
//! Only a change that sets it to `true` lifts the limit.

use std::collections::{BTreeMap, BTreeSet};

use policy::resources::{CustomRole, StaffPolicy, Team, id_of};
use protocol::access::{Identity, IdentityKind, Permission, Permissions, QueueScope, built_in_role, needed_to_grant};
use routing::command::{Command, Value};
use routing::ids::{AgentId, QueueId, TenantId};
use routing::rejection::Rejection;
use routing::settings::resources::{ResourceChange, ResourceId};
use routing::settings::roles::{OWNER, ROLE_KIND, SHARED_INBOX_AGENT, SHARED_INBOX_SINCE, TEAM_KIND};
use routing::settings::{ALL_QUEUES, AgentSettings};
use runtime::error::EngineError;
use runtime::problem::Problem;

use super::{AppState, commands, workspace};
use crate::executor::list_resources;
use crate::query;

/// A tenant's custom roles and teams.
#[derive(Clone, Default)]
struct Definitions {
    roles: BTreeMap<String, Permissions>,
    /// The queues of each team that lists any.
    teams: BTreeMap<String, Vec<QueueId>>,
}

impl Definitions {
    async fn load(state: &AppState, tenant: TenantId) -> Result<Self, Problem> {
        let mut all = Self::default();
        for kind in [ROLE_KIND, TEAM_KIND] {
            for current in list_resources(&*state.backend, tenant, kind).await? {
                all.set(&current.resource, current.body.as_deref())?;
            }
        }
        Ok(all)
    }

    /// Replaces the definition of a role or team with the JSON `body`, or removes it.
    fn set(&mut self, id: &ResourceId, body: Option<&str>) -> Result<(), Problem> {
        let invalid = |_: serde_json::Error| Problem::internal();
        if id.kind == ROLE_KIND {
            let role = body
                .map(serde_json::from_str::<CustomRole>)
                .transpose()
                .map_err(invalid)?;
            let permissions = role.unwrap_or_default().permissions.into_iter().collect();
            self.roles.insert(id.name.clone(), permissions);
        } else {
            let team = body.map(serde_json::from_str::<Team>).transpose().map_err(invalid)?;
            match team.and_then(|team| team.queues) {
                Some(queues) => self.teams.insert(id.name.clone(), queues),
                None => self.teams.remove(&id.name),
            };
        }
        Ok(())
    }

    /// Returns the permissions and queues that a role or team lists.
    fn listed(&self, id: &ResourceId) -> (Permissions, QueueScope) {
        let permissions = self.roles.get(&id.name).filter(|_| id.kind == ROLE_KIND);
        let queues = self.teams.get(&id.name).filter(|_| id.kind == TEAM_KIND);
        (
            permissions.copied().unwrap_or_default(),
            QueueScope::only(queues.into_iter().flatten().copied()),
        )
    }

    /// Returns whether an agent with these settings is limited to some queues.
    fn limits(&self, settings: &AgentSettings) -> bool {
        !self.access(settings).1.is_all()
    }

    /// Returns the permissions and queues of an agent with these settings.
    fn access(&self, settings: &AgentSettings) -> (Permissions, QueueScope) {
        let own = || -> BTreeSet<QueueId> { settings.queues.keys().copied().collect() };
        let mut limit = settings.is_always_limited().then(own);
        for queues in settings.teams.iter().filter_map(|team| self.teams.get(team)) {
            limit.get_or_insert_with(own).extend(queues);
        }
        let scope = limit.map_or(QueueScope::All, QueueScope::only);
        let custom = self.roles.get(&settings.role).copied();
        let permissions = match built_in_role(&settings.role) {
            Some(_) if settings.shares_inbox() && custom.is_some() => custom,
            Some(permissions) => Some(needed_to_grant(&settings.role, permissions)),
            None => custom,
        };
        (scope.confine(permissions.unwrap_or_default()), scope)
    }
}

const GRANT: &str = "you cannot grant permissions or queues that you do not have";
const MANAGE: &str = "you cannot change a member, role or team that has permissions or queues that you do not have";

/// Returns whether the caller is an owner or the operator. An owner must be able to lift any limit, even their own.
fn is_unrestricted(by: &Identity) -> bool {
    by.has(Permission::WorkspaceOwn) && !matches!(by.who, IdentityKind::ApiKey(_))
}

fn require_within(
    by: &Identity,
    (permissions, queues): &(Permissions, QueueScope),
    detail: &str,
) -> Result<(), Problem> {
    match is_unrestricted(by) || by.includes(*permissions, queues) {
        true => Ok(()),
        false => Err(Problem::forbidden(detail)),
    }
}

fn is_operator(by: &Identity) -> bool {
    matches!(by.who, IdentityKind::Operator(_))
}

/// Checks a command that changes an agent, a role or a team, and keeps it from lifting a limit implicitly. Other commands
/// pass.
pub(super) async fn check_command(state: &AppState, by: &Identity, command: &mut Command) -> Result<(), Problem> {
    match command {
        Command::PutAgent { agent, settings } => {
            if settings.shares_inbox() {
                let custom = state.resource::<CustomRole>(by.tenant, SHARED_INBOX_AGENT).await?;
                if custom.is_none() {
                    state.backend.require_version(by.tenant, SHARED_INBOX_SINCE).await?;
                }
            }
            let lifts_limit = keep_limit(state, by.tenant, *agent, settings).await?;
            check_agent_change(state, by, *agent, settings).await?;
            match lifts_limit {
                true => state.audit_change(by, "lift_queue_limit", *agent).await,
                false => Ok(()),
            }
        }
        Command::RemoveAgent { agent } => check_can_disable(state, by, *agent).await,
        Command::ChangeResources { changes, .. } => {
            let is_reserved = |id: &ResourceId| id.kind == ROLE_KIND && id.name == SHARED_INBOX_AGENT;
            if (changes.iter()).any(|change| change.content.is_some() && is_reserved(&change.resource)) {
                let detail = format!("`{SHARED_INBOX_AGENT}` is a built-in role and cannot be changed");
                return Err(Problem::invalid("invalid", "/name", detail));
            }
            check_resource_changes(state, by, changes).await?;
            check_staff_policy(state, by, changes).await?;
            keep_limits_of_members(state, by, changes).await
        }
        _ => Ok(()),
    }
}

/// Amends an agent's new settings so that a limited agent stays limited, unless they set [`ALL_QUEUES`] to `true`.
/// Returns whether they lift a limit.
async fn keep_limit(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    after: &mut AgentSettings,
) -> Result<bool, Problem> {
    let is_explicit = after.attributes.get(ALL_QUEUES) == Some(&Value::Bool(true));
    if is_explicit {
        // A stored `true` would be copied by a later change, and lift a limit that was set in between.
        after.attributes.remove(ALL_QUEUES);
    }
    let Some(before) = state.query(tenant, query::Access::ById(agent)).await? else {
        return Ok(false);
    };
    let widens = before.queues.is_some() && !Definitions::load(state, tenant).await?.limits(after);
    if widens && !is_explicit {
        after.attributes.insert(ALL_QUEUES.to_owned(), Value::Bool(false));
    }
    Ok(widens && is_explicit)
}

/// Sets [`ALL_QUEUES`] to `false` for the members who would lose their limit because a team stops listing queues. This
/// alters nobody's current access, so it can stay if `changes` are then rejected.
async fn keep_limits_of_members(state: &AppState, by: &Identity, changes: &[ResourceChange]) -> Result<(), Problem> {
    let teams = Vec::from_iter(changes.iter().filter(|change| change.resource.kind == TEAM_KIND));
    if teams.is_empty() {
        return Ok(());
    }
    let before = Definitions::load(state, by.tenant).await?;
    let mut after = before.clone();
    for ResourceChange { resource, content, .. } in teams {
        // A team that has members cannot be deleted.
        if let Some(content) = content {
            after.set(resource, Some(&*content.body))?;
        }
    }
    let agents = state.query(by.tenant, query::Settings).await?.agents;
    for (agent, listed) in agents {
        if !before.limits(&listed) || after.limits(&listed) {
            continue;
        }
        // A large team takes a while, so the list could overwrite a newer change to the agent.
        if let Some(record) = state.query(by.tenant, query::Agent(agent)).await? {
            let mut settings = AgentSettings::clone(&record.settings);
            settings.attributes.insert(ALL_QUEUES.to_owned(), Value::Bool(false));
            let _receipt = commands::submit(&*state.backend, by, None, Command::PutAgent { agent, settings }).await?;
        }
    }
    Ok(())
}

/// Checks that the caller has all the access that `agent` has, and may therefore act on their account. An agent who
/// does not exist passes.
///
/// # Errors
/// Returns `forbidden` (403) if the agent has a permission or queue that the caller lacks. Also fails if a query fails.
pub async fn check_can_manage(state: &AppState, by: &Identity, agent: AgentId) -> Result<(), Problem> {
    let Some(access) = state.query(by.tenant, query::Access::ById(agent)).await? else {
        return Ok(());
    };
    let scope = access.scope();
    let permissions = needed_to_grant(&access.settings.role, access.permissions);
    require_within(by, &(scope.confine(permissions), scope), MANAGE)
}

/// Checks that the caller may disable or remove `agent`.
///
/// # Errors
/// Returns `forbidden` (403) if the caller lacks `members:write` or fails [`check_can_manage`], and `last_owner` (409)
/// if no other enabled owner would remain. Also fails if a query fails.
pub async fn check_can_disable(state: &AppState, by: &Identity, agent: AgentId) -> Result<(), Problem> {
    by.require(Permission::MembersWrite)?;
    check_can_manage(state, by, agent).await?;
    check_not_last_owner(state, by.tenant, agent).await
}

/// Checks that the caller has `members:write`, or is a supervisor who changes only which work `agent` gets.
///
/// [`check_agent_change`] still keeps the agent within the caller's own access.
///
/// # Errors
/// Returns `forbidden` (403) otherwise. Also fails if a query fails.
pub async fn check_can_edit(
    state: &AppState,
    by: &Identity,
    agent: AgentId,
    after: &AgentSettings,
) -> Result<(), Problem> {
    use Permission::{ConversationsManage, ConversationsRead, MembersRead, MembersWrite};
    if by.has(MembersWrite) || is_operator(by) {
        return Ok(());
    }
    let denied = || by.require(MembersWrite).map_err(Problem::from);
    let IdentityKind::Agent { settings: own, .. } = &by.who else {
        return denied();
    };
    // A queue's members can read its conversations, so the caller must already read them.
    let supervises = Permissions::of(&[ConversationsRead, ConversationsManage, MembersRead]).is_subset(by.permissions);
    if !supervises || !workspace::staff_policy(state, by.tenant).await?.supervisors_edit_agents {
        return denied();
    }
    // A bot's queues decide which conversations leave the workspace.
    let access = state.query(by.tenant, query::Access::ById(agent)).await?;
    let Some(access) = access.filter(|access| !access.settings.is_bot()) else {
        return denied();
    };
    let before: &AgentSettings = &access.settings;
    let mut allowed = AgentSettings {
        queues: after.queues.clone(),
        skills: after.skills.clone(),
        capacity: after.capacity.clone(),
        can_self_assign: after.can_self_assign,
        ..before.clone()
    };
    // Teams decide what a supervisor oversees. Even a team without queues can be mentioned in any conversation, so a
    // limited caller may use only their own teams.
    let mut changed_teams = before.teams.symmetric_difference(&after.teams);
    let may_use_teams = by.queues.is_all() || changed_teams.all(|team| own.teams.contains(team));
    if may_use_teams && !access.permissions.contains(ConversationsManage) {
        allowed.teams.clone_from(&after.teams);
        // `keep_limit` adds this when the agent leaves their last team with queues.
        if after.is_always_limited() {
            allowed.attributes.insert(ALL_QUEUES.to_owned(), Value::Bool(false));
        }
    }
    match allowed == *after {
        true => Ok(()),
        false => denied(),
    }
}

/// Checks that only a caller with `members:write` lets supervisors edit agents.
async fn check_staff_policy(state: &AppState, by: &Identity, changes: &[ResourceChange]) -> Result<(), Problem> {
    let id = id_of::<StaffPolicy>(StaffPolicy::NAME);
    let Some(change) = changes.iter().find(|change| change.resource == id) else {
        return Ok(());
    };
    let chosen = (change.content.as_ref()).and_then(|content| serde_json::from_str::<StaffPolicy>(&content.body).ok());
    let is_on = match chosen.and_then(|chosen| chosen.supervisors_edit_agents) {
        Some(is_on) => is_on,
        None => workspace::is_new(state, by.tenant).await?,
    };
    if is_on && !workspace::staff_policy(state, by.tenant).await?.supervisors_edit_agents {
        by.require(Permission::MembersWrite)?;
    }
    Ok(())
}

/// Checks that the caller may create `agent` with the settings `after`, or replace the agent's settings with them.
///
/// # Errors
/// Returns `forbidden` (403) if the agent has or would have access that the caller lacks, or if the change affects
/// access and the caller fails [`check_can_edit`]. Returns `last_owner` (409) if it demotes the last enabled owner. Also
/// fails if a query fails.
pub async fn check_agent_change(
    state: &AppState,
    by: &Identity,
    agent: AgentId,
    after: &AgentSettings,
) -> Result<(), Problem> {
    if is_operator(by) {
        return Ok(());
    }
    let before = state
        .query(by.tenant, query::Agent(agent))
        .await?
        .map(|record| record.settings);
    // The name counts, because tokens and single sign-on identify an agent by it.
    let keeps_access = (before.as_ref())
        .is_some_and(|before| before.name == after.name && before.role == after.role && before.teams == after.teams);
    if !keeps_access {
        Box::pin(check_can_edit(state, by, agent, after)).await?;
    }
    let definitions = Definitions::load(state, by.tenant).await?;
    if let Some(before) = &before {
        require_within(by, &definitions.access(before), MANAGE)?;
    }
    require_within(by, &definitions.access(after), GRANT)?;
    match before.is_some_and(|before| before.role == OWNER) && after.role != OWNER {
        true => check_not_last_owner(state, by.tenant, agent).await,
        false => Ok(()),
    }
}

/// Checks that the caller may make the changes to roles and teams that are among `changes`.
///
/// # Errors
/// Returns `forbidden` (403) if the caller lacks `members:write`, or lacks access that a changed role, team or affected
/// member has before or after the change. Also fails if a query fails.
pub async fn check_resource_changes(
    state: &AppState,
    by: &Identity,
    changes: &[ResourceChange],
) -> Result<(), Problem> {
    let changes: Vec<_> = changes
        .iter()
        .filter(|change| policy::resources::defines_access(&change.resource))
        .collect();
    if changes.is_empty() || is_operator(by) {
        return Ok(());
    }
    by.require(Permission::MembersWrite)?;
    let before = Definitions::load(state, by.tenant).await?;
    let mut after = before.clone();
    for ResourceChange { resource, content, .. } in changes {
        after.set(resource, content.as_ref().map(|content| &*content.body))?;
        require_within(by, &before.listed(resource), MANAGE)?;
        require_within(by, &after.listed(resource), GRANT)?;
    }
    for (_, settings) in state.query(by.tenant, query::Settings).await?.agents {
        let (old, new) = (before.access(&settings), after.access(&settings));
        if old != new {
            require_within(by, &old, MANAGE)?;
            require_within(by, &new, GRANT)?;
        }
    }
    Ok(())
}

/// Checks that `agent` is not the tenant's only enabled owner.
///
/// From log version 2, the state machine decides this, also for concurrent requests. This earlier check serves version 1,
/// and keeps a refused change out of the audit log.
///
/// # Errors
/// Returns `last_owner` (409) if they are. Also fails if the query fails.
async fn check_not_last_owner(state: &AppState, tenant: TenantId, agent: AgentId) -> Result<(), Problem> {
    let agents = state.query(tenant, query::Settings).await?.agents;
    let metadata = state.backend.metadata();
    let owners = agents
        .into_iter()
        .filter(|(id, settings)| settings.role == OWNER && !metadata.is_disabled(tenant, *id));
    if owners.map(|(id, _)| id).eq([agent]) {
        return Err(EngineError::Rejected(Rejection::LastOwner).into());
    }
    Ok(())
}
