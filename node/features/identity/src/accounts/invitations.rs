//! Invitations, with which people set their first password.
//!
//! A setup invitation has no email address. The operator creates it for a workspace's first owner, who then enters
//! their own name and address.

use std::collections::BTreeSet;

use axum::Json;
use axum::extract::State;
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use engine::http::caller::{Administrator, staff_identity};
use engine::http::input::{JsonBody, PathParams};
use engine::metadata::accounts::{Account, SignInMethod, TokenPurpose};
use engine::service::members::check_can_manage;
use engine::service::request_key::RequestKey;
use engine::{AppState, Reply, query, routes};
use protocol::access::{Identity, IdentityKind};
use routing::command::Command;
use routing::ids::{AgentId, QueueId, TenantId};
use routing::limits::NAME_MAX_BYTES;
use routing::settings::AgentSettings;
use routing::settings::roles::OWNER;
use runtime::clock::new_id;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use utoipa_axum::router::OpenApiRouter;

use super::defaults;
use super::login::{counted, start_session};
use super::mail::{AccountEmailLanguage, Email, Template, language_of};
use super::service::{
    AccountLink, LinkDelivery, account_of, admit, deliver_link, hash_new_password, settings_of, workspace_name,
    workspace_title,
};
use super::tokens::{self, Holder};
use crate::sessions::routes::CurrentSession;

const EMAIL_MAX_BYTES: usize = 254;

pub(super) fn public_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(look_up_invitation))
        .routes(routes!(accept_invitation))
}

pub(super) fn admin_routes() -> OpenApiRouter<AppState> {
    OpenApiRouter::new()
        .routes(routes!(create_invitation, list_invitations))
        .routes(routes!(resend_invitation))
        .routes(routes!(revoke_invitation))
}

fn has_credential(account: &Account) -> bool {
    account.password_hash.is_some() || account.sso.is_some() || !account.passkeys.is_empty()
}

/// Returns the expiry time of an account's invitation, which may have passed.
pub(super) fn invited_until(account: &Account) -> Option<u64> {
    let token = account
        .tokens
        .iter()
        .find(|token| token.purpose == TokenPurpose::Invitation);
    token
        .filter(|_| !has_credential(account))
        .map(|token| token.expires_at_ms)
}

fn already_exists(detail: &str) -> Problem {
    Problem::new(StatusCode::CONFLICT, "already_exists", detail)
}

fn already_joined() -> Problem {
    already_exists("this person already has an account: reset their password instead")
}

fn missing(field: &str) -> Problem {
    Problem::invalid("missing_field", format!("/{field}"), format!("`{field}` is required"))
}

pub(super) fn valid_email(email: &str) -> Result<String, Problem> {
    let email = email.trim();
    if email.len() > EMAIL_MAX_BYTES || email.parse::<lettre::Address>().is_err() {
        return Err(Problem::invalid(
            "invalid",
            "/email",
            "this is not a valid email address",
        ));
    }
    Ok(email.to_owned())
}

/// Returns whether one of the tenant's owners can sign in.
async fn is_set_up(state: &AppState, tenant: TenantId) -> Result<bool, Problem> {
    let agents = state.query(tenant, query::Settings).await?.agents;
    let mut owners = agents.iter().filter(|(_, settings)| settings.role == OWNER);
    Ok(owners.any(|(agent, _)| has_credential(&account_of(state, (tenant, *agent)))))
}

/// Checks that the caller may issue a setup invitation.
async fn check_setup(state: &AppState, by: &Identity) -> Result<(), Problem> {
    if !matches!(by.who, IdentityKind::Operator(_)) {
        return Err(missing("email"));
    }
    if is_set_up(state, by.tenant).await? {
        return Err(already_exists(
            "the workspace already has an owner, so an invitation needs an email address",
        ));
    }
    Ok(())
}

/// A request to invite a person.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct InvitationRequest {
    /// The address with which the person will sign in. Only the operator can omit it, for a workspace's first owner.
    email: Option<String>,
    /// The person's name, which is unique in the workspace. Required for a new agent.
    #[schema(min_length = 1, max_length = 64)]
    name: Option<String>,
    /// The name of the person's role. A new agent defaults to `shared_inbox_agent` if the `staff_policy` has
    /// `shared_inbox`, as in a new workspace, and otherwise to `agent`. A new `shared_inbox_agent` may pick waiting
    /// conversations.
    role: Option<String>,
    /// The names of the person's teams.
    #[schema(value_type = Option<Vec<String>>)]
    teams: Option<BTreeSet<String>>,
    /// Queues to add the person to. They receive conversations only from their queues.
    #[serde(default)]
    queues: Vec<QueueId>,
    /// An existing agent to give an account. Omitted fields keep the agent's current values.
    agent: Option<AgentId>,
    /// Whether to send the link by email. By default, it is sent if the node has a mail server.
    send_email: Option<bool>,
    /// The language of the email. Defaults to that of the request's `Accept-Language` header.
    language: Option<AccountEmailLanguage>,
}

/// Invites a person to the workspace.
///
/// This creates the agent if necessary, and returns a link that works once within 7 days. Inviting the same address
/// again replaces the link.
///
/// # Errors
/// Returns 409 `already_exists` if the person already has an account or the name is taken, and 403 `forbidden` if the
/// person has or would have access that the caller lacks.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/invitations", tag = "accounts", request_body = InvitationRequest,
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: invite"))),
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = AccountLink))
)]
async fn create_invitation(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams(tenant): PathParams<TenantId>,
    headers: HeaderMap,
    JsonBody(body): JsonBody<InvitationRequest>,
) -> Result<Response, Problem> {
    let by = admin.within(tenant);
    let email = body.email.as_deref().map(valid_email).transpose()?;
    state.backend.refresh_metadata().await?;
    let known = match &email {
        Some(email) => state
            .backend
            .metadata()
            .accounts
            .by_email(tenant, email)
            .map(|(agent, _)| agent),
        None => {
            check_setup(&state, &by).await?;
            if body.role.as_deref() != Some(OWNER) {
                return Err(missing("email"));
            }
            let named = query::AgentByName(body.name.clone().unwrap_or_default());
            let record = state.query(tenant, named).await?;
            record
                .filter(|record| record.settings.role == OWNER)
                .map(|record| record.agent)
        }
    };
    if known.zip(body.agent).is_some_and(|(known, given)| known != given) {
        return Err(already_exists("another agent has this email address"));
    }
    let (agent, before) = match body.agent.or(known) {
        Some(agent) => {
            let settings = settings_of(&state, (tenant, agent)).await?;
            check_can_manage(&state, &by, agent).await?;
            if has_credential(&account_of(&state, (tenant, agent))) {
                return Err(already_joined());
            }
            (agent, Some(settings))
        }
        None if body.name.is_none() => return Err(missing("name")),
        None => (AgentId(new_id()), None),
    };
    let current: AgentSettings = match before.as_deref() {
        Some(settings) => settings.clone(),
        None => defaults::new_member(&state, &by, body.role.clone()).await?,
    };
    let mut settings = AgentSettings {
        name: body.name.unwrap_or(current.name),
        role: body.role.unwrap_or(current.role),
        teams: body.teams.unwrap_or(current.teams),
        ..current
    };
    for queue in body.queues {
        settings.queues.entry(queue).or_default();
    }
    if before.as_deref() != Some(&settings) {
        let _receipt = state
            .submit(&by, RequestKey::own(), Command::PutAgent { agent, settings })
            .await?;
    }
    let delivery = LinkDelivery {
        send_email: body.send_email,
        language: body.language,
    };
    issue(&state, &by, agent, email, delivery, &headers).await
}

/// Replaces an agent's invitation with a new one, and delivers its link.
async fn issue(
    state: &AppState,
    by: &Identity,
    agent: AgentId,
    address: Option<String>,
    delivery: LinkDelivery,
    headers: &HeaderMap,
) -> Result<Response, Problem> {
    let (token, mut record) = tokens::generate(by.tenant, TokenPurpose::Invitation);
    record.author = Some(crate::author::of(state, by)?);
    state.audit_change(by, "invite", agent).await?;
    let store = |account: &mut Account| {
        if has_credential(account) {
            return Err(already_joined());
        }
        account.email_verified &= account.email == address;
        account.email.clone_from(&address);
        account.tokens = vec![record.clone()];
        Ok(())
    };
    state.update_account(by.tenant, agent, store).await?;
    let url = format!("{}/sign-in#invitation={token}", state.public_url);
    let email = Email {
        template: Template::Invitation,
        language: language_of(delivery.language, headers),
        to: address.as_deref().unwrap_or_default(),
        url: &url,
    };
    Ok(deliver_link(
        state,
        (by.tenant, agent),
        &email,
        record.expires_at_ms,
        delivery.send_email,
    )
    .await)
}

/// An invitation that has not been accepted.
#[derive(Serialize, ToSchema)]
struct PendingInvitation {
    /// The invited agent.
    agent: AgentId,
    /// The invited address, or `null` for the invitation of a workspace's first owner.
    email: Option<String>,
    /// The agent's name.
    name: String,
    /// The name of the agent's role.
    role: String,
    /// The expiry time, in Unix milliseconds. If it has passed, resend the invitation.
    expires_at_ms: u64,
}

/// A workspace's pending invitations.
#[derive(Serialize, ToSchema)]
struct PendingInvitationList {
    /// The invitations, ordered by agent ID.
    invitations: Vec<PendingInvitation>,
}

/// Lists the invitations that have not been accepted.
#[utoipa::path(
    get, path = "/v1/admin/tenants/{tenant}/invitations", tag = "accounts",
    extensions(("x-permission" = json!("members:read")), ("x-audit" = json!("none"))),
    params(("tenant" = String, Path, description = "The tenant ID (`ten_…`)")),
    responses((status = 200, body = PendingInvitationList))
)]
async fn list_invitations(
    State(state): State<AppState>,
    _: Administrator,
    PathParams(tenant): PathParams<TenantId>,
) -> Reply<PendingInvitationList> {
    state.backend.refresh_metadata().await?;
    let agents = state.query(tenant, query::Settings).await?.agents;
    let metadata = state.backend.metadata();
    let pending = agents.into_iter().filter_map(|(agent, settings)| {
        let account = metadata.accounts.account(tenant, agent)?;
        Some(PendingInvitation {
            agent,
            expires_at_ms: invited_until(account)?,
            email: account.email.clone(),
            name: settings.name.clone(),
            role: settings.role.clone(),
        })
    });
    let invitations = pending.collect();
    Ok(Json(PendingInvitationList { invitations }))
}

/// Returns the account of an invited agent whom the caller may manage.
async fn pending_account(state: &AppState, by: &Identity, agent: AgentId) -> Result<Account, Problem> {
    check_can_manage(state, by, agent).await?;
    state.backend.refresh_metadata().await?;
    let account = Some(account_of(state, (by.tenant, agent))).filter(|account| invited_until(account).is_some());
    account.ok_or_else(|| Problem::not_found("unknown_invitation", "the agent has no pending invitation"))
}

/// Replaces an invitation's link with a new one.
///
/// # Errors
/// Returns 404 `unknown_invitation` if the agent has no pending invitation, and 403 `forbidden` if the agent has access
/// that the caller lacks.
#[utoipa::path(
    post, path = "/v1/admin/tenants/{tenant}/invitations/{agent}/resend", tag = "accounts", request_body = LinkDelivery,
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: invite"))),
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("agent" = String, Path, description = "The agent ID (`agt_…`)"),
    ),
    responses((status = 200, body = AccountLink))
)]
async fn resend_invitation(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
    headers: HeaderMap,
    JsonBody(delivery): JsonBody<LinkDelivery>,
) -> Result<Response, Problem> {
    let by = admin.within(tenant);
    let account = pending_account(&state, &by, agent).await?;
    if account.email.is_none() {
        check_setup(&state, &by).await?;
    }
    issue(&state, &by, agent, account.email, delivery, &headers).await
}

/// Revokes an invitation.
///
/// The agent remains, and can be invited again or deleted.
///
/// # Errors
/// Returns 404 `unknown_invitation` if the agent has no pending invitation, and 403 `forbidden` if the agent has access
/// that the caller lacks.
#[utoipa::path(
    delete, path = "/v1/admin/tenants/{tenant}/invitations/{agent}", tag = "accounts",
    extensions(("x-permission" = json!("members:write")), ("x-audit" = json!("always: revoke_invitation"))),
    params(
        ("tenant" = String, Path, description = "The tenant ID (`ten_…`)"),
        ("agent" = String, Path, description = "The agent ID (`agt_…`)"),
    ),
    responses((status = 204, description = "The link no longer works."))
)]
async fn revoke_invitation(
    State(state): State<AppState>,
    admin: Administrator,
    PathParams((tenant, agent)): PathParams<(TenantId, AgentId)>,
) -> Result<StatusCode, Problem> {
    let by = admin.within(tenant);
    pending_account(&state, &by, agent).await?;
    state.audit_change(&by, "revoke_invitation", agent).await?;
    let revoke = |account: &mut Account| {
        if has_credential(account) {
            return Err(already_joined());
        }
        account.clear_tokens(TokenPurpose::Invitation);
        Ok(())
    };
    state.update_account(tenant, agent, revoke).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Finds the person whom a valid invitation is for.
async fn invitee(state: &AppState, token: &str) -> Result<Holder, Problem> {
    let holder = tokens::holder(state, TokenPurpose::Invitation, token).await?;
    if has_credential(&holder.account) || (holder.account.email.is_none() && is_set_up(state, holder.tenant).await?) {
        return Err(tokens::invalid());
    }
    Ok(holder)
}

/// A request for the details of an invitation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct InvitationLookup {
    /// The token in the invitation link.
    token: String,
}

/// The details of an invitation.
#[derive(Serialize, ToSchema)]
struct InvitationDetails {
    /// The workspace's name.
    workspace: String,
    /// The workspace's display name, if it differs from `workspace`, which people enter to sign in.
    #[serde(skip_serializing_if = "Option::is_none")]
    workspace_display_name: Option<String>,
    /// The invited address, or `null` if the person must enter one, because they are setting up the workspace.
    email: Option<String>,
    /// The person's name.
    name: String,
}

/// Returns the details of an invitation, without using it up.
///
/// # Errors
/// Returns 401 `token_invalid` if the invitation is unknown, expired, revoked or already accepted.
#[utoipa::path(
    post, path = "/v1/invitations/lookup", tag = "accounts", request_body = InvitationLookup,
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("none"))),
    responses((status = 200, body = InvitationDetails))
)]
async fn look_up_invitation(
    State(state): State<AppState>,
    request: Parts,
    JsonBody(body): JsonBody<InvitationLookup>,
) -> Reply<InvitationDetails> {
    admit(&state, &request)?;
    let Holder { tenant, agent, account } = invitee(&state, &body.token).await?;
    let name = settings_of(&state, (tenant, agent)).await?.name.clone();
    let title = workspace_title(&state, tenant).await;
    let workspace = workspace_name(&state, tenant);
    Ok(Json(InvitationDetails {
        workspace_display_name: (title != workspace).then_some(title),
        workspace,
        email: account.email,
        name,
    }))
}

/// The acceptance of an invitation.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct InvitationAcceptance {
    /// The token in the invitation link.
    token: String,
    /// The new password, 10 to 256 characters.
    #[schema(format = Password)]
    password: String,
    /// The person's email address. Required if the invitation has none, and otherwise ignored.
    email: Option<String>,
    /// The person's name. Ignored if the invitation has an email address.
    #[schema(min_length = 1, max_length = 64)]
    name: Option<String>,
    /// A new name for the workspace. Ignored if the invitation has an email address.
    #[schema(min_length = 1, max_length = 64)]
    workspace: Option<String>,
    /// The IANA time zone for a new workspace. Ignored if it is unknown, or if the invitation has an email address.
    #[schema(example = "Asia/Tokyo")]
    time_zone: Option<String>,
}

/// Accepts an invitation, sets the password and signs in.
///
/// If the first owner joins a workspace that has no queue, this also creates the default queue `Support` and the chat
/// widget `website`.
///
/// # Errors
/// Returns 401 `token_invalid` if the invitation is not valid, 422 `weak_password` if the password is too weak, and 409
/// `already_exists` if a name is taken.
#[utoipa::path(
    post, path = "/v1/invitations/accept", tag = "accounts", request_body = InvitationAcceptance,
    extensions(("x-permission" = json!("public")), ("x-audit" = json!("always: accept_invitation"))),
    responses((status = 200, body = CurrentSession))
)]
async fn accept_invitation(
    State(state): State<AppState>,
    request: Parts,
    JsonBody(body): JsonBody<InvitationAcceptance>,
) -> Result<Response, Problem> {
    counted("invitation", accept(&state, &request, &body).await)
}

async fn accept(state: &AppState, request: &Parts, body: &InvitationAcceptance) -> Result<Response, Problem> {
    admit(state, request)?;
    let Holder { tenant, agent, account } = invitee(state, &body.token).await?;
    let is_setup = account.email.is_none();
    let email = Some(match account.email {
        Some(email) => email,
        None => valid_email(body.email.as_deref().ok_or_else(|| missing("email"))?)?,
    });
    let hash = hash_new_password(state, (tenant, agent), email.clone(), &body.password).await?;
    let identity = staff_identity(&*state.backend, tenant, agent).await?;
    if is_setup {
        // This comes first, so that the link still works if a name is refused.
        apply_names(state, tenant, agent, body).await?;
        let (time_zone, language) = (body.time_zone.as_deref(), language_of(None, &request.headers));
        Box::pin(defaults::create(state, tenant, agent, time_zone, language)).await?;
    }
    state.audit_change(&identity, "accept_invitation", agent).await?;
    let activate = |account: &mut Account| {
        tokens::redeem(account, TokenPurpose::Invitation, &body.token)?;
        if has_credential(account) {
            return Err(tokens::invalid());
        }
        account.email.clone_from(&email);
        account.password_hash = Some(hash.clone());
        account.tokens.clear();
        Ok(account.clone())
    };
    let account = state.update_account(tenant, agent, activate).await?;
    start_session(state, (tenant, agent), &account, SignInMethod::Invitation, request).await
}

/// Gives the first owner and the workspace the names that the owner entered.
async fn apply_names(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    body: &InvitationAcceptance,
) -> Result<(), Problem> {
    // The operator who issued the link is the one who may rename a tenant.
    let by = Identity::operator(tenant, "setup");
    if let Some(name) = &body.name {
        let mut settings = AgentSettings::clone(&*settings_of(state, (by.tenant, agent)).await?);
        settings.name.clone_from(name);
        let _receipt = state
            .submit(&by, RequestKey::own(), Command::PutAgent { agent, settings })
            .await?;
    }
    if let Some(name) = &body.workspace {
        if name.len() > NAME_MAX_BYTES {
            let detail = format!("the workspace name must be at most {NAME_MAX_BYTES} bytes long");
            return Err(Problem::invalid("invalid", "/workspace", detail));
        }
        // People sign in with the name, which stops working for both workspaces if it is ambiguous.
        let metadata = state.backend.metadata();
        let is_taken = metadata
            .tenants
            .values()
            .any(|other| other.tenant != tenant && other.name.eq_ignore_ascii_case(name));
        if is_taken && *name != workspace_name(state, tenant) {
            return Err(already_exists("another workspace has this name"));
        }
        let RequestKey { instance, number } = RequestKey::own();
        state
            .backend
            .put_tenant(by.tenant, Some(by.key(instance, number)), name.clone())
            .await?;
    }
    Ok(())
}
