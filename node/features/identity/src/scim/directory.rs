//! A tenant's agents and teams, as SCIM presents them.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::executor::list_resources;
use engine::{AppState, query};
use policy::resources::Team;
use protocol::access::Identity;
use routing::ids::AgentId;
use routing::settings::AgentSettings;
use routing::settings::roles::TEAM_KIND;
use runtime::problem::Problem;
use serde_json::{Value, json};

use super::wire::{GROUP_SCHEMA, ScimError, ScimResult, USER_SCHEMA};

/// The context of an authenticated SCIM request.
#[derive(Clone)]
pub(super) struct Context {
    pub(super) state: AppState,
    /// The identity that limits what the request can change.
    pub(super) who: Identity,
}

impl Context {
    pub(super) fn url(&self, path: &str) -> String {
        format!("{}/scim/v2/{}/{path}", self.state.public_url, self.who.tenant)
    }
}

/// A team, and the version of its resource.
#[derive(Clone, Default)]
pub(super) struct Group {
    /// The team's name. Agents and API keys refer to it, so renaming the group does not change it.
    pub(super) name: String,
    pub(super) version: u64,
    pub(super) team: Team,
}

impl Group {
    fn id(&self) -> String {
        URL_SAFE_NO_PAD.encode(&self.name)
    }

    pub(super) fn display_name(&self) -> &str {
        self.team.display_name.as_deref().unwrap_or(&self.name)
    }
}

/// A snapshot of a tenant's agents and teams.
pub(super) struct Directory {
    pub(super) agents: BTreeMap<AgentId, Arc<AgentSettings>>,
    pub(super) groups: BTreeMap<String, Group>,
}

impl Directory {
    pub(super) async fn load(context: &Context) -> Result<Self, Problem> {
        let (state, tenant) = (&context.state, context.who.tenant);
        // The previous request may have changed an account through another node.
        state.backend.refresh_metadata().await?;
        let agents = state.query(tenant, query::Settings).await?.agents.into_iter().collect();
        let mut groups = BTreeMap::new();
        for stored in list_resources(&*state.backend, tenant, TEAM_KIND).await? {
            let Some(body) = stored.body else { continue };
            let team = serde_json::from_str(&body).map_err(|_| Problem::internal())?;
            let (name, version) = (stored.resource.name, stored.version);
            groups.insert(name.clone(), Group { name, version, team });
        }
        Ok(Self { agents, groups })
    }

    pub(super) fn find_user(&self, id: &str) -> ScimResult<(AgentId, &AgentSettings)> {
        let found = id
            .parse::<AgentId>()
            .ok()
            .and_then(|agent| self.agents.get_key_value(&agent));
        let (agent, settings) = found.ok_or_else(|| ScimError::not_found("user"))?;
        Ok((*agent, &**settings))
    }

    pub(super) fn find_group(&self, id: &str) -> ScimResult<&Group> {
        let found = self.groups.values().find(|group| group.id() == id);
        found.ok_or_else(|| ScimError::not_found("group"))
    }

    pub(super) fn members(&self, group: &Group) -> Vec<AgentId> {
        let members = self
            .agents
            .iter()
            .filter(|(_, settings)| settings.teams.contains(&group.name));
        members.map(|(agent, _)| *agent).collect()
    }

    pub(super) fn users(&self, context: &Context) -> Vec<Value> {
        let metadata = context.state.backend.metadata();
        let tenant = context.who.tenant;
        let user = |(&agent, settings): (&AgentId, &Arc<AgentSettings>)| {
            let member = metadata.staff.get(&(tenant, agent));
            let account = metadata.accounts.account(tenant, agent);
            let email = account.and_then(|account| account.email.as_ref());
            let groups = settings.teams.iter().filter_map(|name| self.groups.get(name));
            let groups = groups.map(|group| json!({"value": group.id(), "display": group.display_name()}));
            without_unassigned(json!({
                "schemas": [USER_SCHEMA], "id": agent, "userName": settings.name,
                "active": !metadata.is_disabled(tenant, agent),
                "externalId": member.and_then(|member| member.external_id.as_ref()),
                "emails": email.map(|email| json!([{"value": email, "type": "work", "primary": true}])),
                "groups": Value::from_iter(groups),
                "meta": {"resourceType": "User", "location": context.url(&format!("Users/{agent}"))},
            }))
        };
        self.agents.iter().map(user).collect()
    }

    pub(super) fn user(mut self, context: &Context, id: &str) -> ScimResult<Value> {
        let (agent, _) = self.find_user(id)?;
        self.agents.retain(|other, _| *other == agent);
        self.users(context).pop().ok_or_else(|| ScimError::not_found("user"))
    }

    pub(super) fn all_groups(&self, context: &Context) -> Vec<Value> {
        self.groups.values().map(|group| self.group(context, group)).collect()
    }

    pub(super) fn group(&self, context: &Context, group: &Group) -> Value {
        let member = |agent: AgentId| json!({"value": agent, "$ref": context.url(&format!("Users/{agent}"))});
        without_unassigned(json!({
            "schemas": [GROUP_SCHEMA], "id": group.id(), "displayName": group.display_name(),
            "externalId": group.team.external_id,
            "members": Value::from_iter(self.members(group).into_iter().map(member)),
            "meta": {"resourceType": "Group", "location": context.url(&format!("Groups/{}", group.id()))},
        }))
    }
}

/// Omits attributes that are null or empty lists, which SCIM treats as unassigned.
fn without_unassigned(mut resource: Value) -> Value {
    if let Some(fields) = resource.as_object_mut() {
        fields.retain(|_, value| !value.is_null() && !value.as_array().is_some_and(Vec::is_empty));
    }
    resource
}
