//! The admin route that lists the settings that refer to something, and so prevent its deletion.

use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::PathParams;
use engine::service::references::{self, Dependent};
use engine::{AppState, Reply, routes};
use policy::resources::Kind;
use routing::ids::{IdError, SkillName, TenantId};
use routing::settings::resources::Needed;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the admin route that lists dependents.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(list))
}

/// The settings that refer to something.
#[derive(Debug, Serialize, ToSchema)]
pub struct DependentList {
    /// The settings. Each one prevents a deletion.
    pub dependents: Vec<Dependent>,
}

fn target(kind: &str, name: String) -> Result<Needed, Problem> {
    let parsed: Result<Needed, IdError> = match kind {
        "queue" => name.parse().map(Needed::Queue),
        "agent" => name.parse().map(Needed::Agent),
        "calendar" => name.parse().map(Needed::Calendar),
        "skill" => Ok(Needed::Skill(SkillName(name))),
        "sla" => Ok(Needed::Sla(name)),
        _ if Kind::named(kind).is_some() => Ok(Needed::resource(kind, &name)),
        _ => {
            let detail = format!("unknown kind `{kind}`; use queue, agent, calendar, skill, sla or a kind of resource");
            return Err(Problem::not_found("unknown_kind", detail));
        }
    };
    parsed.map_err(|error| Problem::bad_request("bad_parameter", error.to_string()))
}

/// Lists the settings that refer to a resource, queue, agent, calendar, skill or SLA policy.
///
/// The list includes conditions, shared views and your own personal views. It omits conversations. The target need not
/// exist, so you can also find what still names a deleted agent.
///
/// # Errors
/// Returns `unknown_kind` if the kind does not exist, `bad_parameter` if an ID is malformed, and `forbidden` if you may
/// neither read nor change settings of the target's kind.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/dependents/{kind}/{name}", tag = "settings",
    params(
        ("tenant" = String, Path, description = "The ID of the tenant."),
        ("kind" = String, Path, description = "`queue`, `agent`, `calendar`, `skill`, `sla`, or a kind of resource such as `tag`."),
        ("name" = String, Path, description = "The ID of the queue, agent or calendar, or else the name.")
    ),
    responses((status = 200, body = DependentList)),
    extensions(
        ("x-permission" = json!("content:write | settings:read | settings:write | members:write | quality:manage")),
        ("x-audit" = json!("none"))
    )
)]
pub async fn list(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, kind, name)): PathParams<(TenantId, String, String)>,
) -> Reply<DependentList> {
    let identity = admin.within(tenant);
    let target = target(&kind, name)?;
    references::check_readable(&identity, &kind)?;
    let users = references::users(&state, &identity, target).await?;
    let dependents = users.into_iter().map(|user| user.redacted_for(&identity)).collect();
    Ok(axum::Json(DependentList { dependents }))
}
