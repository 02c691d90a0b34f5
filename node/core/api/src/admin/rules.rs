//! Admin routes that read and replace a tenant's routing rules.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::cpu_slots::check_rules;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query, routes};
use policy::rules::RuleError;
use policy::settings::{RuleBody, RulesBody};
use routing::ids::TenantId;
use routing::settings::Rule;
use runtime::problem::{FieldProblem, Problem};
use utoipa_axum::router::OpenApiRouter;

use super::policy_edit::{self, PolicyEdit, PolicyEditParams, PolicyEditResponse};

/// Returns the admin routes that manage routing rules.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get, put))
}

/// Retrieves a tenant's routing rules, in evaluation order.
///
/// # Errors
/// Returns `unknown_tenant` if the tenant does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/rules", tag = "settings",
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = RulesBody)),
    extensions(("x-permission" = json!("settings:read")), ("x-audit" = json!("none")))
)]
pub async fn get(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<RulesBody> {
    let query::RuleSet { rules, fallback, .. } = state.query(tenant, query::Rules).await?;
    Ok(axum::Json(RulesBody {
        rules: rules.iter().map(RuleBody::from).collect(),
        fallback: fallback.as_ref().map(Into::into),
    }))
}

/// Replaces all of a tenant's routing rules.
///
/// The response includes the linter's findings. You can save rules before you create the agents who satisfy them.
///
/// # Errors
/// Returns `bad_rule`, with a list of all invalid rules, if any rule is invalid. Returns `policy_rejected` if the
/// linter finds another error in the rules, and `unknown_queue` if a rule refers to a queue that does not exist.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/rules", tag = "settings", request_body = RulesBody,
    params(("tenant" = String, Path, description = "The ID of the tenant.")),
    responses((status = 200, body = PolicyEditResponse)),
    extensions(("x-permission" = json!("settings:write")), ("x-audit" = json!("always: put_rules")))
)]
pub async fn put(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    key: RequestKey,
    JsonBody(RulesBody { rules, fallback }): JsonBody<RulesBody>,
) -> Reply<PolicyEditResponse> {
    let rules: Vec<Rule> = rules.into_iter().map(Into::into).collect();
    let fallback = fallback.map(Into::into);
    let wrong = check_rules(tenant, &rules, fallback.as_ref()).await?;
    if let Some((_, first)) = wrong.first() {
        let mut problem = Problem::new(StatusCode::UNPROCESSABLE_ENTITY, "bad_rule", first.to_string());
        problem.errors = wrong.iter().map(|(at, error)| field(*at, error)).collect();
        return Err(problem);
    }
    let part = PolicyEdit::Rules(rules, fallback);
    policy_edit::save(&state, &admin.within(tenant), key, PolicyEditParams::default(), part).await
}

fn field(rule: Option<usize>, error: &RuleError) -> FieldProblem {
    let pointer = match (rule, error) {
        (Some(at), RuleError::DuplicateName(_)) => format!("/rules/{at}/name"),
        (Some(at), RuleError::NoParts | RuleError::NoQueue(_)) => format!("/rules/{at}/parts"),
        (Some(at), RuleError::Condition(error)) => format!("/rules/{at}/conditions{}", error.pointer()),
        (Some(at), _) => format!("/rules/{at}/when"),
        (None, RuleError::TooMany(_)) => "/rules".to_owned(),
        (None, _) => "/fallback/queues".to_owned(),
    };
    FieldProblem {
        pointer,
        code: "bad_rule",
        detail: error.to_string(),
    }
}
