//! The admin routes that list roles and permissions, and return the staff policy. Both are changed through the resource routes.

use axum::extract::State;
use engine::executor::list_resources;
use engine::http::caller::Administrator;
use engine::http::input::PathParams;
use engine::service::workspace::{self, EffectiveStaffPolicy};
use engine::{AppState, Reply, routes};
use policy::resources::CustomRole;
use protocol::access::{Permission, built_in_role};
use routing::ids::TenantId;
use routing::settings::roles;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

const BUILT_IN: [(&str, &str); roles::BUILT_IN.len()] = [
    (
        roles::OWNER,
        "Can do everything, including deleting the workspace and appointing owners.",
    ),
    (
        roles::ADMINISTRATOR,
        "Manages the workspace's settings, members and security.",
    ),
    (roles::SUPERVISOR, "Oversees conversations, and reads reports."),
    (
        roles::SHARED_INBOX_AGENT,
        "Handles conversations, and reads, searches and takes over those of colleagues in the same queues.",
    ),
    (
        roles::AGENT,
        "Handles only the conversations that are offered or assigned to them.",
    ),
    (roles::READ_ONLY, "Reads conversations, contacts, reports and settings."),
];

/// Returns the admin routes that read roles and the staff policy.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list))
        .routes(routes!(get_staff_policy))
}

/// A role that agents can have.
#[derive(Debug, Serialize, ToSchema)]
pub struct RoleSummary {
    /// The role's name, as used in an agent's `role` setting.
    pub name: String,
    /// Whether the role is built in, and therefore cannot be changed.
    pub built_in: bool,
    /// Who the role is meant for.
    pub description: String,
    /// What agents with this role may do.
    pub permissions: Vec<Permission>,
}

/// A permission that a role or an API key can have.
#[derive(Debug, Serialize, ToSchema)]
pub struct PermissionSummary {
    /// The permission's name.
    pub name: Permission,
    /// What the permission allows.
    pub description: String,
}

/// A tenant's roles, and the permissions that roles are made of.
#[derive(Debug, Serialize, ToSchema)]
pub struct RoleList {
    /// The built-in roles, followed by the custom roles in order of name.
    pub roles: Vec<RoleSummary>,
    /// All permissions.
    pub permissions: Vec<PermissionSummary>,
}

/// Returns the staff policy that is in effect.
///
/// To change it, save the `staff_policy` resource named `default`.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/staff-policy", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = EffectiveStaffPolicy)),
    extensions(("x-permission" = json!("settings:read | members:read")), ("x-audit" = json!("none")))
)]
pub async fn get_staff_policy(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<EffectiveStaffPolicy> {
    workspace::staff_policy(&state, tenant).await.map(axum::Json)
}

/// Lists the built-in and custom roles, and all permissions.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/roles", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = RoleList)),
    extensions(("x-permission" = json!("members:read")), ("x-audit" = json!("none")))
)]
pub async fn list(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<RoleList> {
    let mut all = Vec::from(BUILT_IN.map(|(name, description)| RoleSummary {
        name: name.to_owned(),
        built_in: true,
        description: description.to_owned(),
        permissions: built_in_role(name).unwrap_or_default().iter().collect(),
    }));
    for current in list_resources(&*state.backend, tenant, roles::ROLE_KIND).await? {
        let body = current.body.as_deref().unwrap_or_default();
        let role: CustomRole = serde_json::from_str(body).map_err(|_| Problem::internal())?;
        // See `roles::SHARED_INBOX_AGENT`.
        all.retain(|listed| listed.name != current.resource.name);
        all.push(RoleSummary {
            name: current.resource.name,
            built_in: false,
            description: role.description,
            permissions: role.permissions,
        });
    }
    let permissions = Permission::ALL.map(|name| PermissionSummary {
        name,
        description: name.description().to_owned(),
    });
    Ok(axum::Json(RoleList {
        roles: all,
        permissions: permissions.into(),
    }))
}
