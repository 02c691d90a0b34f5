//! A tenant's rules.

use axum::extract::State;
use axum::http::StatusCode;
use engine::http::caller::Administrator;
use engine::http::input::{JsonBody, PathParams};
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query};
use policy::rules::{RuleError, check_all};
use policy::settings::{RuleBody, RulesBody};
use routing::ids::TenantId;
use routing::settings::Rule;
use runtime::problem::{FieldProblem, Problem};
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use super::policy_edit::{self, PolicyEdit, PolicyEditParams, PolicyEditResponse};

/// The routes of this file.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(get, put))
}

/// The rules of a tenant, in order.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/rules", tag = "settings",
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = RulesBody))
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

/// Replaces all rules. Every expression is checked first; all that are wrong are named (`bad_rule`). What the linter says of them
/// comes back: rules may be saved before the agents who satisfy them.
#[utoipa::path(
    put, path = "/v1/admin/tenants/{tenant}/rules", tag = "settings", request_body = RulesBody,
    params(("tenant" = String, Path, description = "`ten_…`")),
    responses((status = 200, body = PolicyEditResponse))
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
    let wrong = check_all(&rules, fallback.as_ref());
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
        (Some(at), _) => format!("/rules/{at}/when"),
        (None, RuleError::TooMany(_)) => "/rules".to_owned(),
        (None, _) => "/fallback/queues".to_owned(),
    };
    FieldProblem {
        pointer,
        detail: error.to_string(),
    }
}
