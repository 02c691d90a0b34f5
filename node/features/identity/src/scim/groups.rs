//! SCIM groups, which are teams. A team's description and queues are not managed here.

use std::collections::BTreeSet;

use axum::Extension;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use engine::query;
use engine::service::members::check_can_manage;
use engine::service::references;
use engine::service::request_key::RequestKey;
use policy::resources::{Resource, Team, id_of};
use routing::command::Command;
use routing::ids::AgentId;
use routing::settings::AgentSettings;
use routing::settings::resources::{ResourceChange, ResourceContent};
use runtime::problem::Problem;

use super::directory::{Context, Directory, Group};
use super::wire::{
    Op, Operation, Params, ScimError, ScimResult, field, is_same_name, respond, respond_located, text, values,
};

/// The maximum length of a team name that is derived from a group's name, which leaves room for a suffix.
const STEM_MAX_BYTES: usize = 48;

/// The attributes of a group that SCIM manages.
#[derive(Debug, Default)]
struct Attributes {
    display_name: String,
    external_id: Option<String>,
    members: BTreeSet<AgentId>,
}

impl Attributes {
    fn apply(mut self, operations: &[Operation]) -> ScimResult<Self> {
        for operation in operations {
            match operation.attribute.as_str() {
                "displayname" => self.display_name = operation.required_text("displayName")?,
                "externalid" => self.external_id = text("externalId", operation.new_value())?,
                "members" => self.change_members(operation)?,
                _ => {}
            }
        }
        Ok(self)
    }

    fn change_members(&mut self, operation: &Operation) -> ScimResult<()> {
        let mut listed = BTreeSet::new();
        for member in values(&operation.value) {
            let id = field(member, "value")
                .as_str()
                .and_then(|id| id.parse::<AgentId>().ok());
            listed.insert(id.ok_or_else(|| ScimError::invalid("the `value` of a member must be the ID of a user"))?);
        }
        match (operation.op, operation.filter()?) {
            (Op::Add, None) => self.members.extend(listed),
            (Op::Replace, None) => self.members = listed,
            (Op::Remove, None) if operation.value.is_null() => self.members.clear(),
            // Entra ID lists the members to remove as the value, and Okta selects one in the path.
            (Op::Remove, None) => self.members.retain(|member| !listed.contains(member)),
            (Op::Remove, Some(filter)) if filter.attribute == "value" => {
                self.members.retain(|member| member.to_string() != filter.value);
            }
            _ => {
                return Err(ScimError::bad_request(
                    "invalidPath",
                    "a filter on `members` can only remove by `value`",
                ));
            }
        }
        Ok(())
    }
}

/// Derives an unused team name from a group's name.
fn team_name(directory: &Directory, display_name: &str) -> String {
    let words = display_name.split(|c: char| !c.is_ascii_alphanumeric());
    let mut stem = words.filter(|word| !word.is_empty()).collect::<Vec<_>>().join("-");
    stem.make_ascii_lowercase();
    stem.truncate(STEM_MAX_BYTES);
    if stem.is_empty() {
        stem.push_str("team");
    }
    let (mut name, mut number) = (stem.clone(), 1);
    while directory.groups.contains_key(&name) {
        number += 1;
        name = format!("{stem}-{number}");
    }
    name
}

/// Stores or deletes a team, unless someone else has changed it since it was read.
async fn put_team(context: &Context, group: &Group, team: Option<&Team>) -> Result<(), Problem> {
    let content = match team {
        Some(team) => Some(ResourceContent {
            body: serde_json::to_string(team).map_err(|_| Problem::internal())?.into(),
            needs: team.needs(),
        }),
        None => None,
    };
    let command = Command::ChangeResources {
        changes: vec![ResourceChange {
            resource: id_of::<Team>(&group.name),
            expected: Some(group.version),
            content,
        }],
        by: context.who.principal(),
        note: String::new(),
    };
    let _receipt = context.state.submit(&context.who, RequestKey::own(), command).await?;
    Ok(())
}

async fn set_membership(context: &Context, agent: AgentId, team: &str, is_member: bool) -> Result<(), Problem> {
    let Context { state, who } = context;
    // A large group takes a while, so the snapshot could overwrite a newer change to the agent.
    let Some(record) = state.query(who.tenant, query::Agent(agent)).await? else {
        return Ok(());
    };
    let mut settings = AgentSettings::clone(&record.settings);
    if is_member {
        settings.teams.insert(team.to_owned());
    } else {
        settings.teams.remove(team);
    }
    let _receipt = state
        .submit(who, RequestKey::own(), Command::PutAgent { agent, settings })
        .await?;
    Ok(())
}

/// Creates or updates a team and its members, and responds with the group as it then is.
async fn save(context: &Context, directory: &Directory, group: &Group, wanted: Attributes) -> ScimResult {
    let is_new = !directory.groups.contains_key(&group.name);
    let is_taken = (directory.groups.values())
        .any(|other| other.name != group.name && is_same_name(other.display_name(), &wanted.display_name));
    if is_taken && (is_new || group.display_name() != wanted.display_name) {
        return Err(ScimError::not_unique("displayName"));
    }
    if let Some(unknown) = wanted
        .members
        .iter()
        .find(|agent| !directory.agents.contains_key(*agent))
    {
        return Err(ScimError::invalid(format!("the member {unknown} is not a user")));
    }
    let team = Team {
        display_name: Some(wanted.display_name).filter(|name| *name != group.name),
        external_id: wanted.external_id,
        ..group.team.clone()
    };
    if is_new || team != group.team {
        put_team(context, group, Some(&team)).await?;
    }
    let current = BTreeSet::from_iter(directory.members(group));
    let changed: Vec<AgentId> = current.symmetric_difference(&wanted.members).copied().collect();
    for agent in changed {
        match set_membership(context, agent, &group.name, wanted.members.contains(&agent)).await {
            // A group that contains an owner must not block everyone else's changes. The response shows the outcome.
            Err(problem) if problem.status == 403 => {
                tracing::warn!(tenant = %context.who.tenant, %agent, "SCIM may not change this member's teams");
            }
            outcome => outcome?,
        }
    }
    let directory = Directory::load(context).await?;
    let saved = directory
        .groups
        .get(&group.name)
        .ok_or_else(|| ScimError::not_found("group"))?;
    let status = if is_new { StatusCode::CREATED } else { StatusCode::OK };
    Ok(respond_located(status, &directory.group(context, saved)))
}

pub(super) async fn list(Extension(context): Extension<Context>, Query(params): Query<Params>) -> ScimResult {
    params.list(Directory::load(&context).await?.all_groups(&context))
}

pub(super) async fn search(Extension(context): Extension<Context>, body: String) -> ScimResult {
    let params = Params::from_body(&body)?;
    params.list(Directory::load(&context).await?.all_groups(&context))
}

pub(super) async fn show(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
    Query(params): Query<Params>,
) -> ScimResult {
    let directory = Directory::load(&context).await?;
    let group = directory.group(&context, directory.find_group(&id)?);
    Ok(respond(StatusCode::OK, &params.project(group)))
}

pub(super) async fn create(Extension(context): Extension<Context>, body: String) -> ScimResult {
    let wanted = Attributes::default().apply(&Operation::of_resource(&body, "displayName")?)?;
    let directory = Directory::load(&context).await?;
    let group = Group {
        name: team_name(&directory, &wanted.display_name),
        ..Group::default()
    };
    save(&context, &directory, &group, wanted).await
}

pub(super) async fn replace(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
    body: String,
) -> ScimResult {
    let directory = Directory::load(&context).await?;
    let group = directory.find_group(&id)?;
    let wanted = Attributes::default().apply(&Operation::of_resource(&body, "displayName")?)?;
    save(&context, &directory, group, wanted).await
}

pub(super) async fn patch(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
    body: String,
) -> ScimResult {
    let directory = Directory::load(&context).await?;
    let group = directory.find_group(&id)?;
    let current = Attributes {
        display_name: group.display_name().to_owned(),
        external_id: group.team.external_id.clone(),
        members: BTreeSet::from_iter(directory.members(group)),
    };
    let wanted = current.apply(&Operation::of_patch(&body)?)?;
    save(&context, &directory, group, wanted).await
}

/// Removes a team's members and deletes it. If a setting names the team, nothing changes and the response is 409.
pub(super) async fn remove(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
) -> ScimResult {
    let directory = Directory::load(&context).await?;
    let group = directory.find_group(&id)?;
    let members = directory.members(group);
    for agent in &members {
        check_can_manage(&context.state, &context.who, *agent).await?;
    }
    references::check_team(&context.state, &context.who, &group.name).await?;
    for agent in members {
        set_membership(&context, agent, &group.name, false).await?;
    }
    put_team(&context, group, None).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}
