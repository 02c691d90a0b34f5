//! What administrators can see of a person's account.

use axum::Json;
use axum::extract::State;
use engine::http::caller::Administrator;
use engine::http::input::PathParams;
use engine::{AppState, Reply, query, routes};
use routing::ids::{AgentId, TenantId};
use runtime::clock::now_ms;
use serde::Serialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::invitations::invited_until;
use super::service::{account_of, service, settings_of};

pub(super) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(get_agent_account))
        .routes(routes!(list_agent_accounts))
}

/// How an agent can sign in.
#[derive(Serialize, ToSchema)]
struct AgentAccount {
    /// The agent.
    agent: AgentId,
    /// Whether the account is disabled, so that the agent cannot sign in at all.
    disabled: bool,
    /// The account's email address, or `null` if it has none.
    email: Option<String>,
    /// Whether the account has a password.
    has_password: bool,
    /// Whether signing in with the password needs a second factor.
    totp_enabled: bool,
    /// The number of registered passkeys.
    passkey_count: usize,
    /// Whether the account is linked to a single sign-on identity.
    sso: bool,
    /// The expiry time of the pending invitation, in Unix milliseconds, or `null` if there is none. It may have passed.
    invitation_expires_at_ms: Option<u64>,
    /// The time of the last sign-in whose session is still active, in Unix milliseconds, or `null` if there is none.
    last_sign_in_at_ms: Option<u64>,
}

/// Retrieves an agent's ways of signing in.
///
/// The response contains no secrets. For an agent without an account, the sign-in fields are empty.
///
/// # Errors
/// Returns 404 `unknown_agent` if the agent does not exist.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/agents/{agent}/account", tag = "accounts",
    extensions(("x-permission" = json!("members:read")), ("x-audit" = json!("none"))),
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("agent" = String, Path, description = "The agent ID (`agt_…`)"),
    ),
    responses((status = 200, body = AgentAccount))
)]
async fn get_agent_account(
    State(state): State<AppState>,
    _: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
) -> Reply<AgentAccount> {
    settings_of(&state, (tenant, agent)).await?;
    state.backend.refresh_metadata().await?;
    Ok(Json(describe(&state, tenant, agent)))
}

/// The accounts of a workspace.
#[derive(Serialize, ToSchema)]
struct AgentAccountList {
    /// One item for each agent, ordered by agent ID.
    accounts: Vec<AgentAccount>,
    /// Whether this node has a mail server for invitations and password reset links.
    can_send_email: bool,
}

/// Lists every agent's ways of signing in.
///
/// The response contains no secrets.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/accounts", tag = "accounts",
    extensions(("x-permission" = json!("members:read")), ("x-audit" = json!("none"))),
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = AgentAccountList))
)]
async fn list_agent_accounts(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<AgentAccountList> {
    let agents = state.query(tenant, query::Settings).await?.agents;
    state.backend.refresh_metadata().await?;
    Ok(Json(AgentAccountList {
        accounts: agents
            .iter()
            .map(|(agent, _)| describe(&state, tenant, *agent))
            .collect(),
        can_send_email: service(&state).mailer.is_some(),
    }))
}

fn describe(state: &AppState, tenant: TenantId, agent: AgentId) -> AgentAccount {
    let account = account_of(state, (tenant, agent));
    let metadata = state.backend.metadata();
    let sessions = metadata.accounts.sessions(tenant, agent, now_ms());
    let last_sign_in_at_ms = sessions.map(|session| session.created_at_ms).max();
    AgentAccount {
        agent,
        disabled: metadata.is_disabled(tenant, agent),
        has_password: account.password_hash.is_some(),
        totp_enabled: account.totp_secret.is_some(),
        passkey_count: account.passkeys.len(),
        sso: account.sso.is_some(),
        invitation_expires_at_ms: invited_until(&account),
        last_sign_in_at_ms,
        email: account.email,
    }
}
