//! Admin routes that manage a tenant's skills, which are used for skills-based routing.

use std::collections::BTreeMap;

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query, routes};
use routing::command::Command;
use routing::ids::{SkillName, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::policy_edit::{self, PolicyEdit, PolicyEditParams, PolicyEditResponse};

/// Returns the admin routes that manage skills.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get, put, remove))
}

/// The skills that a tenant has defined.
#[derive(Debug, Serialize, ToSchema)]
pub struct SkillList {
    /// The description of each skill, keyed by skill name.
    pub skills: BTreeMap<String, String>,
}

/// A skill that agents can have and conversations can require.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SkillBody {
    /// A human-readable description of the skill.
    #[serde(default)]
    pub description: String,
}

async fn skills(state: &AppState, tenant: TenantId) -> Result<BTreeMap<SkillName, String>, Problem> {
    state.query(tenant, query::Skills).await
}

/// Lists a tenant's skills.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/skills", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = SkillList)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<SkillList> {
    let skills = skills(&state, tenant)
        .await?
        .into_iter()
        .map(|(SkillName(name), text)| (name, text))
        .collect();
    Ok(axum::Json(SkillList { skills }))
}

/// Retrieves a skill's description.
///
/// # Errors
/// Returns `unknown_skill` if the skill does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/skills/{skill}", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("skill" = String, Path, min_length = 1, max_length = 64, description = "The name of the skill.")),
    responses((status = 200, body = SkillBody)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, skill)): PathParams<(TenantId, SkillName)>,
) -> Reply<SkillBody> {
    let description = skills(&state, tenant).await?.remove(&skill);
    let description =
        description.ok_or_else(|| Problem::not_found("unknown_skill", format!("skill `{}` was not found", skill.0)))?;
    Ok(axum::Json(SkillBody { description }))
}

/// Creates a skill or updates its description.
///
/// # Errors
/// Returns `invalid` or `too_large` if the name or description is not valid.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/skills/{skill}", tag = "settings", request_body = SkillBody,
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("skill" = String, Path, min_length = 1, max_length = 64, description = "The name of the skill.")),
    responses((status = 200, body = PolicyEditResponse)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: put_skill")))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, skill)): PathParams<(TenantId, SkillName)>,
    key: RequestKey,
    JsonBody(SkillBody { description }): JsonBody<SkillBody>,
) -> Reply<PolicyEditResponse> {
    let part = PolicyEdit::Skill(skill, description);
    policy_edit::save(&state, &admin.within(tenant), key, PolicyEditParams::default(), part).await
}

/// Deletes a skill.
///
/// # Errors
/// Returns `unknown_skill` if the skill does not exist, and `in_use` if an agent has it or a conversation requests it.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/skills/{skill}", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant."), ("skill" = String, Path, min_length = 1, max_length = 64, description = "The name of the skill.")),
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: remove_skill")))
)]
pub async fn remove(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, skill)): PathParams<(TenantId, SkillName)>,
    key: RequestKey,
) -> Reply<ReceiptBody> {
    state
        .submit(&admin.within(tenant), key, Command::RemoveSkill { skill })
        .await
}
