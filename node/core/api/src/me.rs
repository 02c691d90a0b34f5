//! Routes that return the authenticated caller's identity, and let agents sign in, sign out and change their presence.

use axum::extract::State;
use engine::http::caller::Caller;
use engine::http::input::JsonBody;
use engine::query::{self, is_full};
use engine::service::reads::recent_conversations;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::{IdentityKind, Permission};
use protocol::frames::{ClientFrame, RequestedPresence};
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use crate::conversations::visible_views;
use crate::model::agent::{Agent, CurrentApiKey, Me, RoleName};

/// The maximum number of conversations that `/v1/me` returns for a customer. Clients can fetch the rest from
/// `/v1/conversations`.
const CUSTOMER_CONVERSATIONS_MAX: usize = 100;

/// Returns the routes that serve the caller's identity and presence.
pub fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(me))
        .routes(routes!(sign_in))
        .routes(routes!(sign_out))
        .routes(routes!(set_presence))
}

/// Retrieves the authenticated caller and their current conversations.
///
/// # Errors
/// Returns `unknown_agent` if the calling agent has just been deleted.
#[utoipa::path(
    get, path = "/v1/me", tag = "me", responses((status = 200, body = Me)),
    extensions(("x-permission" = json!("authenticated")), ("x-audit" = json!("none")))
)]
pub async fn me(State(state): State<AppState>, Caller(identity): Caller) -> Reply<Me> {
    let role = match &identity.who {
        IdentityKind::Customer(_) => RoleName::Customer,
        IdentityKind::ApiKey(_) => RoleName::ApiKey,
        _ if identity.has(Permission::ConversationsManage) => RoleName::Supervisor,
        _ => RoleName::Agent,
    };
    let (record, views) = match (identity.agent(), identity.customer()) {
        (Some(agent), _) => {
            let Some(record) = state.query(identity.tenant, query::Agent(agent)).await? else {
                return Err(Problem::not_found(
                    "unknown_agent",
                    "your agent account was not found; it may have been deleted",
                ));
            };
            // A cursor beyond the end of the stream returns no events, only the current conversations.
            let after = u64::MAX;
            let stream = state
                .query(identity.tenant, query::AgentEvents { agent, after })
                .await?;
            (Some(record), stream.desk)
        }
        (None, Some(customer)) => {
            let views = recent_conversations(&state, identity.tenant, customer, CUSTOMER_CONVERSATIONS_MAX);
            (None, views.await?)
        }
        (None, None) => (None, Vec::new()),
    };
    let api_key = match &identity.who {
        IdentityKind::ApiKey(name) => Some(CurrentApiKey {
            name: name.clone(),
            scopes: identity.permissions.iter().collect(),
        }),
        _ => None,
    };
    let is_page = identity.customer().is_some() && is_full(&views, CUSTOMER_CONVERSATIONS_MAX);
    let next = views.last().filter(|_| is_page);
    Ok(axum::Json(Me {
        role,
        tenant: identity.tenant.to_string(),
        customer: identity.customer().map(|customer| customer.0.clone()),
        agent: record.as_ref().map(Agent::from),
        api_key,
        conversations: visible_views(&state, &views, &identity),
        next_cursor: next.map(|view| view.conversation.to_string()),
    }))
}

/// A request to sign an agent in.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignInBody {
    /// The agent's presence after signing in. Defaults to `available`.
    #[serde(default)]
    pub presence: RequestedPresence,
}

/// A request to change an agent's presence.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SetPresenceRequest {
    /// The agent's new presence.
    pub presence: RequestedPresence,
}

/// A request to sign an agent out. It has no fields.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SignOutBody {}

/// Signs the calling agent in.
///
/// An agent who uses only REST stays signed in without renewing, until they sign out or the leader of the tenant's shard
/// changes, for example after a restart. About six seconds after a leader change, an agent with no WebSocket connection
/// is marked as disconnected and receives no offers. This also happens when an agent's last WebSocket connection closes.
///
/// A disconnected agent is signed out after their `disconnect_grace_ms` period (the presence lease, 30 seconds by
/// default). To stay signed in, check the agent's presence with `GET /v1/me` and call this endpoint again if needed, or
/// keep a WebSocket connection open.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer.
#[utoipa::path(
    post, path = "/v1/me/sign-in", tag = "me", request_body = SignInBody,
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn sign_in(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(SignInBody { presence }): JsonBody<SignInBody>,
) -> Reply<ReceiptBody> {
    let number = key.number;
    state
        .execute(&identity, key, ClientFrame::SignIn { number, presence })
        .await
}

/// Signs the calling agent out.
///
/// The agent's assigned conversations return to their queues with top priority and keep their original arrival times.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer.
#[utoipa::path(
    post, path = "/v1/me/sign-out", tag = "me", request_body = SignOutBody,
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn sign_out(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(SignOutBody {}): JsonBody<SignOutBody>,
) -> Reply<ReceiptBody> {
    let number = key.number;
    state.execute(&identity, key, ClientFrame::SignOut { number }).await
}

/// Sets the calling agent's presence, such as available or away.
///
/// # Errors
/// Returns `forbidden` if the caller is a customer. Returns `wrong_presence` if the agent is not signed in.
#[utoipa::path(
    put, path = "/v1/me/presence", tag = "me", request_body = SetPresenceRequest,
    responses((status = 200, body = ReceiptBody)),
    extensions(("x-permission" = json!("conversations:handle")), ("x-audit" = json!("none")))
)]
pub async fn set_presence(
    State(state): State<AppState>,
    Caller(identity): Caller,
    key: RequestKey,
    JsonBody(SetPresenceRequest { presence }): JsonBody<SetPresenceRequest>,
) -> Reply<ReceiptBody> {
    let number = key.number;
    state
        .execute(&identity, key, ClientFrame::Presence { number, presence })
        .await
}
