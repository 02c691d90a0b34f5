//! Staff tokens issued by the cluster, for tenants that have neither single sign-on nor their own token issuer.

use axum::extract::State;
use engine::http::caller::{Administrator, token_role};
use engine::http::input::{JsonBody, PathParams};
use engine::service::TokenClaims;
use engine::{AppState, Reply, query, routes};
use protocol::token::{Grant, SigningKey, issue_token, unix_now_s};
use routing::ids::{AgentId, TenantId};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

/// Returns the admin route that issues staff tokens.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(issue))
}

/// A request to issue a staff token for an agent.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct StaffTokenRequest {
    /// The lifetime of the token, in hours.
    #[schema(minimum = 1, maximum = 720, example = 12)]
    pub hours: u16,
}

/// A staff token issued for an agent.
#[derive(Debug, Serialize, ToSchema)]
pub struct StaffTokenResponse {
    /// The bearer token. It has the supervisor role if the agent is a supervisor. Open `/inbox#token=…` to sign in
    /// with it.
    pub token: String,
    /// The time at which the token expires, in Unix milliseconds.
    pub expires_at_ms: u64,
}

/// Issues a staff token for an agent.
///
/// The action is recorded in the audit log. The token stops working when all of the agent's sessions are ended, their
/// password is changed or reset, or they are disabled or removed.
///
/// # Errors
/// Returns 404 `unknown_tenant` or `unknown_agent` if the tenant or agent does not exist, and 403 `forbidden` if the
/// agent has permissions or queues that the caller lacks.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/agents/{agent}/token", tag = "settings", request_body = StaffTokenRequest,
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)"), ("agent" = String, Path, description = "The agent ID (`agt_…`)")),
    responses((status = 200, body = StaffTokenResponse)),
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: issue_token")))
)]
pub async fn issue(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
    JsonBody(StaffTokenRequest { hours }): JsonBody<StaffTokenRequest>,
) -> Reply<StaffTokenResponse> {
    let Some(record) = state.query(tenant, query::Access::ById(agent)).await? else {
        return Err(Problem::not_found(
            "unknown_agent",
            format!("agent {agent} was not found"),
        ));
    };
    let by = admin.within(tenant);
    engine::service::members::check_can_manage(&state, &by, agent).await?;
    state.audit_change(&by, "issue_token", agent).await?;
    let key = state.staff_token_key(tenant, agent).await?;
    let now_s = unix_now_s();
    let TokenClaims { audience, issuer } = state.token_claims.clone();
    let grant = Grant {
        tenant,
        role: token_role(record.permissions),
        // A name could be given to someone with more access later, or spell out their ID.
        subject: agent.to_string(),
        audience,
        issuer,
        origin: None,
        attributes: Default::default(),
        not_before_s: now_s,
        expires_at_s: now_s + u64::from(hours) * 3_600,
    };
    let token = issue_token(&key.kid, &SigningKey::Hs256(key.material), &grant);
    Ok(axum::Json(StaffTokenResponse {
        token: token.map_err(|_| Problem::internal())?,
        expires_at_ms: grant.expires_at_s * 1_000,
    }))
}
