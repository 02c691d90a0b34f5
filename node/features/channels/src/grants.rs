//! The routes that list, change and revoke a conversation's [grants](routing::platform::grants).
//!
//! They are in this crate because it alone knows who gets copies of an email thread.

use axum::extract::State;
use engine::http::caller::Staff;
use engine::http::input::{JsonBody, PathParams};
use engine::service::grants::expiries;
use engine::service::receipt::ReceiptBody;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, routes};
use protocol::access::{Action, Identity};
use routing::command::Command;
use routing::event::ConversationView;
use routing::ids::{ConversationId, Millis, TenantId};
use routing::platform::grants::{GRANT_LIFETIME_MS, GRANTS_SINCE, Grantee};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

pub(crate) fn routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(list_grants))
        .routes(routes!(change_grant, revoke_grant))
}

/// The way in which a conversation is shared.
#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum ConversationGrantKind {
    /// An agent can read it, because a note mentions them or their reply could not be delivered.
    Mention,
    /// An external participant gets its messages.
    ExternalParticipant,
    /// An address in `To` or `Cc` gets each reply to all.
    Copy,
}

/// Access to a conversation for a person who is neither its customer nor serves it.
#[derive(Serialize, ToSchema)]
struct ConversationGrant {
    /// The grant's ID within the conversation. For a mention, it is the agent's ID.
    id: String,
    /// The way in which the conversation is shared.
    kind: ConversationGrantKind,
    /// The name of the agent or external participant, or the address that gets copies.
    name: String,
    /// The time at which the grant ends, in Unix milliseconds. Null before log version 2.
    expires_at_ms: Option<u64>,
}

/// The grants of a conversation.
#[derive(Serialize, ToSchema)]
struct ConversationGrantList {
    /// The grants that have not ended.
    grants: Vec<ConversationGrant>,
}

/// A change to a grant.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct ConversationGrantChange {
    /// The new expiry time, in Unix milliseconds. A time more than 30 days from now, or none, means 30 days from now.
    #[serde(default)]
    expires_at_ms: Option<u64>,
}

async fn load(state: &AppState, tenant: TenantId, view: &ConversationView) -> Result<Vec<ConversationGrant>, Problem> {
    let stored = expiries(&*state.backend, tenant, view.conversation).await?;
    let (stored, mut grants) = (stored.unwrap_or_default(), Vec::new());
    let mut add = |grantee: Grantee, kind, name, expires_at_ms: Option<Millis>| {
        grants.push(ConversationGrant {
            id: grantee.to_string(),
            kind,
            name,
            expires_at_ms: expires_at_ms.or_else(|| stored.get(&grantee).copied()),
        });
    };
    for agent in view.features.mentioned.iter().copied() {
        let name = state.backend.agent_name(tenant, agent);
        let name = name.unwrap_or_else(|| agent.to_string());
        add(Grantee::Agent(agent), ConversationGrantKind::Mention, name, None);
    }
    for one in &view.features.external_participants {
        let kind = ConversationGrantKind::ExternalParticipant;
        add(Grantee::External(one.since), kind, one.name.clone(), None);
    }
    for (grantee, address, at_ms) in Box::pin(crate::email::routes::copies(state, tenant, view)).await? {
        add(grantee, ConversationGrantKind::Copy, address, Some(at_ms));
    }
    Ok(grants)
}

/// Lists the people with whom a conversation is shared.
///
/// These are the mentioned agents, the external participants, and the addresses that get the next reply to all or
/// a reply that waits for delivery. A grant lasts 30 days, unless staff change that.
///
/// # Errors
/// Returns `unknown_conversation` if the conversation is not visible to the caller.
#[utoipa::path(
    get, path = "/v1/conversations/{conversation}/grants", tag = "participants",
    params(("conversation" = String, Path, description = "The ID of the conversation.")),
    responses((status = 200, body = ConversationGrantList)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:read")),
        ("x-audit" = json!("sometimes: view"))
    )
)]
async fn list_grants(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams(conversation): PathParams<ConversationId>,
) -> Reply<ConversationGrantList> {
    let view = state.authorize_read(&identity, conversation).await?;
    let grants = load(&state, identity.tenant, &view).await?;
    Ok(axum::Json(ConversationGrantList { grants }))
}

/// Returns the holder of the grant `id`, if the caller may change it.
async fn find(state: &AppState, by: &Identity, conversation: ConversationId, id: &str) -> Result<Grantee, Problem> {
    let view = state.authorize(by, Action::Update, conversation).await?;
    state.backend.require_version(by.tenant, GRANTS_SINCE).await?;
    let exists = load(state, by.tenant, &view).await?.iter().any(|grant| grant.id == id);
    let grantee = Grantee::parse(id).filter(|_| exists);
    grantee.ok_or_else(|| Problem::not_found("unknown_grant", "the grant was not found; it may have ended"))
}

/// Renews or shortens a grant.
///
/// # Errors
/// Returns `forbidden` if the caller may not update the conversation or holds the grant, `unknown_grant` if it has
/// ended, and `feature_not_enabled` before log version 2.
#[utoipa::path(
    patch, path = "/v1/conversations/{conversation}/grants/{grant}", tag = "participants",
    request_body = ConversationGrantChange,
    params(
        ("conversation" = String, Path, description = "The ID of the conversation."),
        ("grant" = String, Path, description = "The ID of the grant.")
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:manage")),
        ("x-audit" = json!("always: change_grant"))
    )
)]
async fn change_grant(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams((conversation, grant)): PathParams<(ConversationId, String)>,
    JsonBody(change): JsonBody<ConversationGrantChange>,
) -> Reply<ReceiptBody> {
    let grantee = find(&state, &identity, conversation, &grant).await?;
    if identity.agent().map(Grantee::Agent) == Some(grantee) {
        return Err(Problem::forbidden("you cannot change your own grant; ask a colleague"));
    }
    let latest_ms = now_ms() + GRANT_LIFETIME_MS;
    let at_ms = change.expires_at_ms.map_or(latest_ms, |at_ms| at_ms.min(latest_ms));
    set_expiry(&state, &identity, "change_grant", (conversation, grantee), at_ms).await
}

/// Revokes a grant.
///
/// A mentioned agent loses access, also on an open connection. An outside recipient gets no further messages, including
/// those that wait for delivery. A new mention, or a verified email in which the customer copies the address, is a new
/// grant.
///
/// # Errors
/// Returns `forbidden` if the caller may not update the conversation, `unknown_grant` if the grant has ended, and
/// `feature_not_enabled` before log version 2.
#[utoipa::path(
    delete, path = "/v1/conversations/{conversation}/grants/{grant}", tag = "participants",
    params(
        ("conversation" = String, Path, description = "The ID of the conversation."),
        ("grant" = String, Path, description = "The ID of the grant.")
    ),
    responses((status = 200, body = ReceiptBody)),
    extensions(
        ("x-permission" = json!("conversations:handle | conversations:manage")),
        ("x-audit" = json!("always: revoke_grant"))
    )
)]
async fn revoke_grant(
    State(state): State<AppState>,
    Staff(identity): Staff,
    PathParams((conversation, grant)): PathParams<(ConversationId, String)>,
) -> Reply<ReceiptBody> {
    let grantee = find(&state, &identity, conversation, &grant).await?;
    set_expiry(&state, &identity, "revoke_grant", (conversation, grantee), 0).await
}

async fn set_expiry(
    state: &AppState,
    by: &Identity,
    action: &str,
    (conversation, grantee): (ConversationId, Grantee),
    at_ms: Millis,
) -> Reply<ReceiptBody> {
    // The audit log cannot be erased, so it does not get the hash of an address.
    let target = match grantee {
        Grantee::Copy(seq, _) => format!("{conversation} copy-{seq}"),
        _ => format!("{conversation} {grantee}"),
    };
    state.audit_change(by, action, target).await?;
    let command = Command::ChangeGrant {
        conversation,
        grantee,
        expires_at_ms: Some(at_ms),
    };
    // A renewal depends on the time of the request, so a retry is a different command.
    state.submit(by, RequestKey::own(), command).await
}
