//! The routes that show, use and end sessions.

use std::cmp::Reverse;

use axum::Json;
use axum::extract::State;
use axum::http::header::{CACHE_CONTROL, SET_COOKIE};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use engine::http::caller::{Administrator, Caller, bearer};
use engine::http::input::{JsonBody, PathParams};
use engine::http::session_cookie::set_cookie;
use engine::metadata::MetadataCommand;
use engine::metadata::accounts::{AccountCommand, SignInMethod};
use engine::metadata::sign_in::SignInCommand;
use engine::service::credentials::local_session;
use engine::service::members::check_can_manage;
use engine::service::request_key::RequestKey;
use engine::service::sign_in_policy::SecondFactorStatus;
use engine::{AppState, Reply, query, routes};
use protocol::access::{Identity, IdentityKind, Permission};
use protocol::frames::ClientFrame;
use routing::ids::{AgentId, SessionId, TenantId};
use runtime::clock;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::DEFAULT_LIFETIME;

/// Returns the routes with which people use and manage their own sessions.
pub fn public_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(current_session))
        .routes(routes!(issue_session_token))
        .routes(routes!(report_session_activity))
        .routes(routes!(log_out))
        .routes(routes!(list_sessions))
        .routes(routes!(revoke_session))
}

/// Returns the route with which an administrator signs someone out.
pub fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new().routes(routes!(revoke_agent_sessions))
}

fn people_only() -> Problem {
    Problem::forbidden("only people have sessions")
}

/// Returns the person who is signed in. A token that someone else can issue for them does not count.
fn signed_in_person(identity: &Identity) -> Result<AgentId, Problem> {
    let agent = identity.agent().ok_or_else(people_only)?;
    match identity.session {
        Some(_) => Ok(agent),
        None => Err(session_required("sign in to manage your sessions")),
    }
}

fn session_required(detail: &str) -> Problem {
    Problem::bad_request("session_required", detail)
}

/// The queues in which a person handles conversations.
#[derive(Debug, Serialize, ToSchema)]
pub struct InboxAccess {
    /// The queues from which the person receives conversations.
    pub queues: Vec<routing::ids::QueueId>,
    /// The queues in which the person's role lets them read and take over colleagues' conversations, whatever their
    /// permissions. It is `null` unless the role is `shared_inbox_agent`.
    pub shared_queues: Option<Vec<routing::ids::QueueId>>,
    /// Whether the person may pick a chat or call that is waiting in their queues.
    pub can_self_assign: bool,
}

impl InboxAccess {
    pub(crate) fn of(identity: &Identity) -> Option<Self> {
        let IdentityKind::Agent { settings, .. } = &identity.who else {
            return None;
        };
        let served = engine::service::scope::served_queues(identity).limit();
        identity.has(Permission::ConversationsHandle).then(|| Self {
            queues: settings.queues.keys().copied().collect(),
            shared_queues: served.filter(|_| identity.shares_inbox()),
            can_self_assign: settings.can_self_assign,
        })
    }
}

/// The signed-in person.
#[derive(Debug, Serialize, ToSchema)]
pub struct CurrentSession {
    /// The person's workspace.
    pub tenant: TenantId,
    /// The person's agent ID.
    pub agent: AgentId,
    /// The person's name.
    pub name: String,
    /// The email address of the person's account, or `null` if there is none.
    pub email: Option<String>,
    /// The name of the person's role.
    pub role: String,
    /// What the caller may do.
    pub permissions: Vec<Permission>,
    /// Whether the permissions apply to all queues. It is `false` if the person's teams limit them to some.
    pub all_queues: bool,
    /// The queues to which the person is limited, or `null` if they have all queues.
    pub queues: Option<Vec<routing::ids::QueueId>>,
    /// The person's place in the inbox, or `null` if they do not handle conversations.
    pub inbox: Option<InboxAccess>,
    /// The value to send in `X-CSRF-Token` along with the session cookie, or `null` if the caller has no session.
    pub csrf_token: Option<String>,
    /// Whether the person must enroll a second factor. Until then, the session can do nothing else.
    pub must_enroll: bool,
    /// Whether the workspace ends sessions that do not report activity to `POST /v1/session/activity`.
    pub has_idle_timeout: bool,
}

/// Returns the signed-in person, their permissions and their CSRF token.
///
/// # Errors
/// Returns 401 `session_expired` if the session has ended.
#[utoipa::path(
    get, path = "/v1/session", tag = "me",
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none"))),
    responses((status = 200, body = CurrentSession))
)]
pub async fn current_session(State(state): State<AppState>, Caller(identity): Caller) -> Result<Response, Problem> {
    let IdentityKind::Agent { agent, settings } = &identity.who else {
        return Err(people_only());
    };
    let (tenant, metadata) = (identity.tenant, state.backend.metadata());
    let session = identity
        .session
        .map(|id| local_session(&*state.backend, tenant, id, clock::now_ms()))
        .transpose()?;
    let status = session
        .as_ref()
        .map(|session| session.second_factor_status(&*state.backend));
    let account = metadata.accounts.account(tenant, *agent);
    let body = CurrentSession {
        tenant,
        agent: *agent,
        name: settings.name.clone(),
        email: account.and_then(|account| account.email.clone()),
        role: settings.role.clone(),
        permissions: identity.permissions.iter().collect(),
        all_queues: identity.queues.is_all(),
        queues: identity.queues.limit(),
        inbox: InboxAccess::of(&identity),
        csrf_token: session.map(|session| session.csrf_token()),
        must_enroll: status == Some(SecondFactorStatus::MustEnroll),
        has_idle_timeout: metadata.sign_in_policy(tenant).idle_timeout_minutes.is_some(),
    };
    Ok(([(CACHE_CONTROL, "no-store")], Json(body)).into_response())
}

/// The body of a request that acts on the current session. It has no fields and can be omitted.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SessionActionRequest {}

/// A bearer token that is bound to a session.
#[derive(Debug, Serialize, ToSchema)]
pub struct SessionToken {
    /// The token, for `Authorization: Bearer` and the WebSocket `hello` frame.
    pub token: String,
    /// The time at which the token expires, in Unix milliseconds. A WebSocket that it opened stays open for as long as
    /// the session lasts.
    pub expires_at_ms: u64,
}

/// Issues a bearer token for the current session.
///
/// The token is valid on every node for 15 minutes, or until the session ends if that is sooner.
///
/// # Errors
/// Returns 400 `session_required` unless the session cookie authenticates the request.
#[utoipa::path(
    post, path = "/v1/session/token", tag = "me", request_body = SessionActionRequest,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none"))),
    responses((status = 200, body = SessionToken))
)]
pub async fn issue_session_token(
    State(state): State<AppState>,
    Caller(identity): Caller,
    headers: HeaderMap,
    JsonBody(SessionActionRequest {}): JsonBody<SessionActionRequest>,
) -> Result<Response, Problem> {
    // A token that could renew itself would not be short-lived.
    let id = identity.session.filter(|_| bearer(&headers).is_none());
    let id = id.ok_or_else(|| session_required("send the session cookie, and no bearer token"))?;
    let now_ms = clock::now_ms();
    let (token, expires_at_ms) =
        local_session(&*state.backend, identity.tenant, id, now_ms)?.issue_token(&*state.backend, now_ms)?;
    let body = SessionToken { token, expires_at_ms };
    Ok(([(CACHE_CONTROL, "no-store")], Json(body)).into_response())
}

/// Reports that the person is using the current session.
///
/// This restarts the workspace's idle timeout, which no other request does. Call it only after the person's own input,
/// and at most once a minute.
///
/// # Errors
/// Returns 400 `session_required` if the caller's token does not belong to a session.
#[utoipa::path(
    post, path = "/v1/session/activity", tag = "me", request_body = SessionActionRequest,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none"))),
    responses((status = 204, description = "The activity was accepted."))
)]
pub async fn report_session_activity(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(SessionActionRequest {}): JsonBody<SessionActionRequest>,
) -> Result<StatusCode, Problem> {
    let id = identity
        .session
        .ok_or_else(|| session_required("this token does not belong to a session"))?;
    let (tenant, metadata, at_ms) = (identity.tenant, state.backend.metadata(), clock::now_ms());
    let session = local_session(&*state.backend, tenant, id, at_ms)?.session;
    let lifetime_s = match metadata.logins.get(&tenant) {
        Some(sso) if session.method == SignInMethod::Sso => u64::from(sso.settings.session_hours) * 3_600,
        _ => DEFAULT_LIFETIME.as_secs(),
    };
    let until_ms = session.created_at_ms + lifetime_s * 1_000;
    let policy = metadata.sign_in_policies.get(&tenant);
    if policy.is_some_and(|policy| policy.is_renewal_due(&session, at_ms, until_ms)) {
        let command = SignInCommand::Renew { id, at_ms, until_ms };
        state
            .backend
            .update_metadata(MetadataCommand::SignIn { tenant, command })
            .await?;
    }
    Ok(StatusCode::NO_CONTENT)
}

/// Ends the current session.
///
/// Its cookie, tokens and WebSockets stop working on every node. If it was the person's last session, they also go
/// offline, and their conversations return to their queues.
///
/// # Errors
/// Returns 400 `session_required` if the caller's token does not belong to a session.
#[utoipa::path(
    post, path = "/v1/logout", tag = "me", request_body = SessionActionRequest,
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("always: sign_out"))),
    responses((status = 204, description = "The session has ended."))
)]
pub async fn log_out(
    State(state): State<AppState>,
    Caller(identity): Caller,
    JsonBody(SessionActionRequest {}): JsonBody<SessionActionRequest>,
) -> Result<Response, Problem> {
    let id = identity.session;
    let id =
        id.ok_or_else(|| session_required("this token does not belong to a session, so it cannot be signed out"))?;
    end(&state, &identity, id, "sign_out").await?;
    Ok((StatusCode::NO_CONTENT, [(SET_COOKIE, set_cookie(&state, "", 0)?)]).into_response())
}

/// Ends one of the caller's sessions, and takes the caller offline if it was the last one.
async fn end(state: &AppState, identity: &Identity, id: SessionId, action: &str) -> Result<(), Problem> {
    let (tenant, agent) = (identity.tenant, identity.agent().ok_or_else(people_only)?);
    state.audit_change(identity, action, id).await?;
    state.change_accounts(tenant, AccountCommand::EndSession(id)).await?;
    let metadata = state.backend.metadata();
    let remaining = metadata.accounts.sessions(tenant, agent, clock::now_ms()).count();
    if remaining == 0 && identity.session == Some(id) && identity.has(Permission::ConversationsHandle) {
        let key = RequestKey::own();
        let frame = ClientFrame::SignOut { number: key.number };
        // The session has ended either way, and an agent without connections goes offline after the grace period.
        if let Err(problem) = state.execute(identity, key, frame).await {
            tracing::warn!(%tenant, %agent, code = problem.code, "failed to take a signed-out agent offline");
        }
    }
    Ok(())
}

/// One of a person's sessions.
#[derive(Debug, Serialize, ToSchema)]
pub struct SessionSummary {
    /// The session's ID.
    pub id: SessionId,
    /// Whether this request belongs to the session.
    pub current: bool,
    /// How the person signed in.
    pub method: SignInMethod,
    /// The time of sign-in, in Unix milliseconds.
    pub created_at_ms: u64,
    /// The expiry time, in Unix milliseconds.
    pub expires_at_ms: u64,
    /// The IP address from which the person signed in.
    pub address: String,
    /// The `User-Agent` header of the browser that signed in.
    pub user_agent: String,
}

/// A person's sessions.
#[derive(Debug, Serialize, ToSchema)]
pub struct SessionList {
    /// The sessions, newest first.
    pub sessions: Vec<SessionSummary>,
}

/// Lists the caller's sessions.
///
/// # Errors
/// Returns 403 `forbidden` if the caller is not a person.
#[utoipa::path(
    get, path = "/v1/me/sessions", tag = "me",
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("none"))),
    responses((status = 200, body = SessionList))
)]
pub async fn list_sessions(State(state): State<AppState>, Caller(identity): Caller) -> Reply<SessionList> {
    let agent = signed_in_person(&identity)?;
    state.backend.refresh_metadata().await?;
    let metadata = state.backend.metadata();
    let own = metadata.accounts.sessions(identity.tenant, agent, clock::now_ms());
    let mut sessions = Vec::from_iter(own.map(|session| SessionSummary {
        id: session.id,
        current: identity.session == Some(session.id),
        method: session.method,
        created_at_ms: session.created_at_ms,
        expires_at_ms: session.expires_at_ms,
        address: session.address.clone(),
        user_agent: session.user_agent.clone(),
    }));
    sessions.sort_by_key(|session| Reverse(session.created_at_ms));
    Ok(Json(SessionList { sessions }))
}

/// Ends one of the caller's sessions.
///
/// # Errors
/// Returns 404 `unknown_session` if the caller has no such session.
#[utoipa::path(
    delete, path = "/v1/me/sessions/{session}", tag = "me",
    extensions(("x-permission" = json!("staff")), ("x-audit" = json!("always: revoke_session"))),
    params(("session" = String, Path, description = "The session ID (`ses_…`)")),
    responses((status = 204, description = "The session has ended."))
)]
pub async fn revoke_session(
    State(state): State<AppState>,
    Caller(identity): Caller,
    PathParams(id): PathParams<SessionId>,
) -> Result<StatusCode, Problem> {
    let agent = signed_in_person(&identity)?;
    state.backend.refresh_metadata().await?;
    let metadata = state.backend.metadata();
    let session = metadata.accounts.session(identity.tenant, id);
    if session.is_none_or(|session| session.agent != agent) {
        return Err(Problem::not_found("unknown_session", "the session was not found"));
    }
    end(&state, &identity, id, "revoke_session").await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends all sessions of an agent.
///
/// The agent can sign in again. To prevent that, disable the agent.
///
/// # Errors
/// Returns 404 `unknown_agent` if the agent does not exist, and 403 `forbidden` if the agent has more access than
/// the caller.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/agents/{agent}/sessions", tag = "settings",
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: revoke_sessions"))),
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("agent" = String, Path, description = "The agent ID (`agt_…`)"),
    ),
    responses((status = 204, description = "The agent has no sessions."))
)]
pub async fn revoke_agent_sessions(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
) -> Result<StatusCode, Problem> {
    let by = admin.within(tenant);
    if state.query(tenant, query::Agent(agent)).await?.is_none() {
        return Err(Problem::not_found(
            "unknown_agent",
            format!("agent {agent} was not found"),
        ));
    }
    check_can_manage(&state, &by, agent).await?;
    state.audit_change(&by, "revoke_sessions", agent).await?;
    state.end_sessions(tenant, agent, None).await?;
    Ok(StatusCode::NO_CONTENT)
}
