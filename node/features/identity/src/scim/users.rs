//! SCIM users, which are agents.

use axum::Extension;
use axum::extract::{Path, Query};
use axum::http::StatusCode;
use axum::response::IntoResponse;
use engine::service::members::{check_agent_change, check_can_disable, check_can_manage};
use engine::service::references;
use engine::service::request_key::RequestKey;
use protocol::access::Permission;
use routing::command::Command;
use routing::ids::AgentId;
use routing::limits::NAME_MAX_BYTES;
use routing::settings::AgentSettings;
use routing::settings::resources::Needed;
use serde_json::Value;

use super::directory::{Context, Directory};
use super::wire::{
    Operation, Params, ScimError, ScimResult, boolean, field, is_same_name, respond, respond_located, text, values,
};
use crate::accounts::defaults::new_member;

/// The attributes of a user that kaiwa stores.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct User {
    name: String,
    disabled: bool,
    external_id: Option<String>,
    email: Option<String>,
}

impl User {
    fn current(context: &Context, agent: AgentId, settings: &AgentSettings) -> Self {
        let (metadata, tenant) = (context.state.backend.metadata(), context.who.tenant);
        let member = metadata.staff.get(&(tenant, agent)).cloned().unwrap_or_default();
        let account = metadata.accounts.account(tenant, agent);
        Self {
            name: settings.name.clone(),
            disabled: member.disabled,
            external_id: member.external_id,
            email: account.and_then(|account| account.email.clone()),
        }
    }

    fn apply(mut self, operations: &[Operation]) -> ScimResult<Self> {
        for operation in operations {
            let value = operation.new_value();
            match operation.attribute.as_str() {
                "username" => self.name = operation.required_text("userName")?,
                "externalid" => self.external_id = text("externalId", value)?,
                "active" => {
                    let active = boolean(value).or(value.is_null().then_some(true));
                    self.disabled = !active.ok_or_else(|| ScimError::invalid("`active` must be true or false"))?;
                }
                "emails" if sets_work_address(operation)? => self.email = email(value)?,
                _ => {}
            }
        }
        if self.name.len() > NAME_MAX_BYTES {
            return Err(ScimError::invalid(format!(
                "`userName` must be at most {NAME_MAX_BYTES} bytes"
            )));
        }
        Ok(self)
    }
}

/// Returns whether an operation on `emails` concerns the one address that is stored.
fn sets_work_address(operation: &Operation) -> ScimResult<bool> {
    let path = operation.path.to_ascii_lowercase();
    let is_address = path.ends_with("emails") || path.ends_with(']') || path.ends_with(".value");
    let filter = operation.filter()?;
    Ok(is_address && filter.is_none_or(|filter| filter.attribute != "type" || is_same_name(&filter.value, "work")))
}

/// Picks the primary address, or else the work address, or else the first one.
fn email(value: &Value) -> ScimResult<Option<String>> {
    let all = values(value);
    let primary = all.iter().find(|one| boolean(field(one, "primary")) == Some(true));
    let work = all.iter().find(|one| field(one, "type").as_str() == Some("work"));
    let Some(chosen) = primary.or(work).or(all.first()) else {
        return Ok(None);
    };
    match text(
        "emails",
        if chosen.is_object() {
            field(chosen, "value")
        } else {
            chosen
        },
    )? {
        Some(address) if address.parse::<lettre::Address>().is_err() => {
            Err(ScimError::invalid("`emails` must contain a valid email address"))
        }
        address => Ok(address),
    }
}

/// Creates or updates an agent. Everything is checked before the first change.
async fn save(
    context: &Context,
    directory: &Directory,
    (agent, settings): (AgentId, &AgentSettings),
    (before, after): (&User, &User),
) -> ScimResult<()> {
    // Providers also send unchanged users, including those that they may not change.
    if before == after {
        return Ok(());
    }
    let Context { state, who } = context;
    let settings = AgentSettings {
        name: after.name.clone(),
        ..settings.clone()
    };
    let is_renamed = before.name != after.name;
    if !who.has(Permission::MembersWrite) {
        let detail = "the SCIM token was set by someone without `members:write`";
        return Err(ScimError::new(StatusCode::FORBIDDEN, None, detail));
    }
    check_can_manage(state, who, agent).await?;
    if after.disabled && !before.disabled {
        check_can_disable(state, who, agent).await?;
    }
    if is_renamed {
        check_agent_change(state, who, agent, &settings).await?;
    }
    check_unique(context, directory, agent, before, after)?;

    // Store the disabled flag first, so that an inactive user is never enabled, even briefly.
    let disabled = (before.disabled != after.disabled).then_some(after.disabled);
    let external_id = (before.external_id != after.external_id).then(|| after.external_id.clone());
    if let Some(disabled) = disabled {
        state.audit_agent_access(who, agent, disabled).await?;
    }
    if disabled.is_some() || external_id.is_some() {
        state.update_member((who.tenant, agent), disabled, external_id).await?;
    }
    if is_renamed {
        let put = Command::PutAgent { agent, settings };
        let _receipt = state.submit(who, RequestKey::own(), put).await?;
        // A new agent did not exist yet when the flag was stored, so the tenant's state does not have it.
        if after.disabled {
            state.update_member((who.tenant, agent), Some(true), None).await?;
        }
    }
    if before.email != after.email {
        state.audit_change(who, "change_email", agent).await?;
        let update = state.update_account(who.tenant, agent, |account| {
            account.set_email(after.email.clone());
            Ok(())
        });
        update.await?;
    }
    Ok(())
}

fn check_unique(
    context: &Context,
    directory: &Directory,
    agent: AgentId,
    before: &User,
    after: &User,
) -> ScimResult<()> {
    let mut others = directory.agents.iter().filter(|(other, _)| **other != agent);
    if before.name != after.name && others.any(|(_, other)| is_same_name(&other.name, &after.name)) {
        return Err(ScimError::not_unique("userName"));
    }
    let metadata = context.state.backend.metadata();
    let email = after.email.as_deref();
    match email.and_then(|email| metadata.accounts.by_email(context.who.tenant, email)) {
        Some((other, _)) if other != agent => Err(ScimError::not_unique("emails")),
        _ => Ok(()),
    }
}

async fn render(context: &Context, id: &str) -> ScimResult<Value> {
    Directory::load(context).await?.user(context, id)
}

pub(super) async fn list(Extension(context): Extension<Context>, Query(params): Query<Params>) -> ScimResult {
    params.list(Directory::load(&context).await?.users(&context))
}

pub(super) async fn search(Extension(context): Extension<Context>, body: String) -> ScimResult {
    let params = Params::from_body(&body)?;
    params.list(Directory::load(&context).await?.users(&context))
}

pub(super) async fn show(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
    Query(params): Query<Params>,
) -> ScimResult {
    Ok(respond(StatusCode::OK, &params.project(render(&context, &id).await?)))
}

pub(super) async fn create(Extension(context): Extension<Context>, body: String) -> ScimResult {
    let user = User::default().apply(&Operation::of_resource(&body, "userName")?)?;
    let agent = AgentId(uuid::Uuid::now_v7().as_u128());
    let settings = new_member(&context.state, &context.who, None).await?;
    let directory = Directory::load(&context).await?;
    save(&context, &directory, (agent, &settings), (&User::default(), &user)).await?;
    Ok(respond_located(
        StatusCode::CREATED,
        &render(&context, &agent.to_string()).await?,
    ))
}

pub(super) async fn replace(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
    body: String,
) -> ScimResult {
    let directory = Directory::load(&context).await?;
    let (agent, settings) = directory.find_user(&id)?;
    let before = User::current(&context, agent, settings);
    // `PUT` resets omitted attributes, except for an address that may come from an invitation, and a deactivation.
    let reset = User {
        disabled: before.disabled,
        email: before.email.clone(),
        ..User::default()
    };
    let after = reset.apply(&Operation::of_resource(&body, "userName")?)?;
    save(&context, &directory, (agent, settings), (&before, &after)).await?;
    Ok(respond_located(StatusCode::OK, &render(&context, &id).await?))
}

pub(super) async fn patch(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
    body: String,
) -> ScimResult {
    let directory = Directory::load(&context).await?;
    let (agent, settings) = directory.find_user(&id)?;
    let before = User::current(&context, agent, settings);
    let after = before.clone().apply(&Operation::of_patch(&body)?)?;
    save(&context, &directory, (agent, settings), (&before, &after)).await?;
    Ok(respond_located(StatusCode::OK, &render(&context, &id).await?))
}

/// Disables and then deletes an agent. An agent who still has conversations is only disabled, and the response is 409
/// so that the identity provider retries later.
///
/// Settings that name the agent do not prevent this, because a retry would never succeed. The audit log lists them.
pub(super) async fn remove(
    Extension(context): Extension<Context>,
    Path((_, id)): Path<(String, String)>,
) -> ScimResult {
    let Context { state, who } = &context;
    let directory = Directory::load(&context).await?;
    let (agent, _) = directory.find_user(&id)?;
    check_can_disable(state, who, agent).await?;
    state.audit_agent_access(who, agent, true).await?;
    state.update_member((who.tenant, agent), Some(true), None).await?;
    let users = references::users(state, who, Needed::Agent(agent)).await?;
    match state.remove_agent(who, RequestKey::own(), agent).await {
        Ok(_) => {
            for user in users {
                let broken = format!("{user} refers to the deleted agent {agent}");
                state.audit_change(who, "break_reference", broken).await?;
            }
            Ok(StatusCode::NO_CONTENT.into_response())
        }
        Err(problem) if problem.status >= 500 || problem.status == 429 => Err(problem.into()),
        Err(problem) => {
            let detail = format!("the user is disabled but cannot be deleted yet: {}", problem.detail);
            Err(ScimError::new(StatusCode::CONFLICT, None, detail))
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn patched(operation: Value) -> Option<User> {
        let operations = Operation::of_patch(&json!({"Operations": [operation]}).to_string()).ok()?;
        User::default().apply(&operations).ok()
    }

    #[test]
    fn patch_accepts_provider_variations() {
        // The standard form, then Entra ID's, then Okta's.
        for operation in [
            json!({"op": "replace", "path": "active", "value": false}),
            json!({"op": "Replace", "path": "active", "value": "False"}),
            json!({"op": "replace", "value": {"active": false}}),
        ] {
            assert!(patched(operation).unwrap().disabled);
        }
        assert_eq!(
            patched(json!({"op": "replace", "path": "active", "value": "perhaps"})),
            None
        );
        assert_eq!(patched(json!({"op": "remove", "path": "userName"})), None);
    }

    #[test]
    fn only_the_work_address_is_stored() {
        let address = |path: &str| {
            patched(json!({"op": "Add", "path": path, "value": "ann@example.org"}))
                .unwrap()
                .email
        };
        assert_eq!(
            address(r#"emails[type eq "work"].value"#).as_deref(),
            Some("ann@example.org")
        );
        assert_eq!(address(r#"emails[type eq "home"].value"#), None);
        assert_eq!(address(r#"emails[type eq "work"].display"#), None);
    }
}
