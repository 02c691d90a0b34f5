//! The state and steps that the account routes share.

use std::net::IpAddr;
use std::sync::Arc;

use axum::Json;
use axum::http::header::CACHE_CONTROL;
use axum::http::request::Parts;
use axum::response::{IntoResponse, Response};
use engine::http::client_address::ClientAddress;
use engine::http::session_cookie::require_same_origin;
use engine::metadata::ClusterMetadata;
use engine::metadata::accounts::{Account, SignInMethod};
use engine::service::credentials::live_session;
use engine::service::display_names;
use engine::{AppState, query};
use protocol::access::Identity;
use routing::ids::{AgentId, Millis, TenantId};
use routing::settings::AgentSettings;
use runtime::clock::now_ms;
use runtime::metrics;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use webauthn_rs::prelude::Url;
use webauthn_rs::{Webauthn, WebauthnBuilder};

use super::mail::{AccountEmailLanguage, Email, Mailer};
use super::password::Hasher;
use super::throttle::{Person, Throttle};

/// How long after a sign-in its session may change credentials without the password, in milliseconds.
const RECENT_SIGN_IN_MS: Millis = 10 * 60_000;

pub(super) struct AccountService {
    pub(super) hasher: Hasher,
    pub(super) throttle: Throttle,
    pub(super) mailer: Option<Mailer>,
}

impl AccountService {
    pub(super) fn new(mailer: Option<Mailer>) -> Self {
        Self {
            hasher: Hasher::new(),
            throttle: Throttle::new(),
            mailer,
        }
    }
}

pub(super) fn service(state: &AppState) -> &AccountService {
    state.extension::<Arc<AccountService>>()
}

/// Returns a JSON response that must not be cached, because it contains a secret.
pub(super) fn private(body: impl Serialize) -> Response {
    ([(CACHE_CONTROL, "no-store")], Json(body)).into_response()
}

/// Checks the origin and the rate of an anonymous request, and returns the client's address.
pub(super) fn admit(state: &AppState, request: &Parts) -> Result<IpAddr, Problem> {
    require_same_origin(state, &request.headers)?;
    let ClientAddress(address) = ClientAddress::of(&request.extensions);
    if !state.budgets.is_exempt(address) {
        service(state).throttle.request(address)?;
    }
    Ok(address)
}

/// Finds the enabled account with this email address and a password. `workspace` is a tenant's ID or unique name.
pub(super) fn find_password_account<'a>(
    metadata: &'a ClusterMetadata,
    workspace: Option<&str>,
    email: &str,
) -> Option<(Person, &'a Account)> {
    let workspace = workspace.map(str::trim).filter(|text| !text.is_empty());
    let tenant = match workspace.and_then(|text| text.parse::<TenantId>().ok()) {
        Some(tenant) => tenant,
        None => {
            let tenants = metadata.tenants.values();
            let mut named =
                tenants.filter(|record| workspace.is_none_or(|name| record.name.eq_ignore_ascii_case(name)));
            let first = named.next()?;
            named.next().is_none().then_some(first.tenant)?
        }
    };
    let (agent, account) = metadata.accounts.by_email(tenant, email.trim())?;
    let is_usable = account.password_hash.is_some() && !metadata.is_disabled(tenant, agent);
    is_usable.then_some(((tenant, agent), account))
}

/// Returns this node's copy of an account, which is empty if the agent has none.
pub(super) fn account_of(state: &AppState, (tenant, agent): Person) -> Account {
    let metadata = state.backend.metadata();
    metadata.accounts.account(tenant, agent).cloned().unwrap_or_default()
}

/// Returns the name with which people sign in.
pub(super) fn workspace_name(state: &AppState, tenant: TenantId) -> String {
    let metadata = state.backend.metadata();
    metadata
        .tenants
        .get(&tenant)
        .map(|record| record.name.clone())
        .unwrap_or_default()
}

/// Returns the name to show. Signing in needs only the metadata shard, so the tenant's shard may be unavailable.
pub(super) async fn workspace_title(state: &AppState, tenant: TenantId) -> String {
    let title = display_names::of_workspace(state, tenant).await;
    title.unwrap_or_else(|_| workspace_name(state, tenant))
}

pub(super) async fn settings_of(state: &AppState, (tenant, agent): Person) -> Result<Arc<AgentSettings>, Problem> {
    let record = state.query(tenant, query::Agent(agent)).await?;
    let record = record.ok_or_else(|| Problem::not_found("unknown_agent", format!("agent {agent} was not found")))?;
    Ok(record.settings)
}

/// Checks and hashes the new password of a person whose email address is `email`.
pub(super) async fn hash_new_password(
    state: &AppState,
    person: Person,
    email: Option<String>,
    password: &str,
) -> Result<String, Problem> {
    let name = settings_of(state, person).await?.name.clone();
    let personal = vec![name, workspace_name(state, person.0), email.unwrap_or_default()];
    service(state).hasher.hash_new(password, personal).await
}

/// Returns the WebAuthn relying party for `auth.public_url`.
pub(super) fn relying_party(state: &AppState) -> Result<Webauthn, Problem> {
    let build = || {
        let origin = Url::parse(&state.public_url).ok()?;
        let domain = origin.domain()?;
        let is_secure = origin.scheme() == "https" || domain.rsplit('.').next() == Some("localhost");
        let party = WebauthnBuilder::new(domain, &origin)
            .ok()?
            .rp_name("kaiwa")
            .build()
            .ok()?;
        is_secure.then_some(party)
    };
    build().ok_or_else(|| {
        let detail = "browsers do not allow passkeys on IP addresses or plain HTTP: set `auth.public_url` to an HTTPS URL \
                      with a domain name, or to `http://localhost:PORT`";
        Problem::unprocessable("passkeys_unavailable", detail)
    })
}

/// Sends an email, and logs and counts the outcome. The error is safe to show to a tenant.
pub(super) async fn send_email(state: &AppState, tenant: TenantId, email: &Email<'_>) -> Result<(), &'static str> {
    let kind = email.template.as_str();
    let Some(mailer) = &service(state).mailer else {
        metrics::account_email(kind, "not_configured");
        return Err("the operator has not configured a mail server");
    };
    let workspace = workspace_title(state, tenant).await;
    let sent = mailer.send(&workspace, email).await;
    metrics::account_email(kind, if sent.is_ok() { "sent" } else { "failed" });
    sent.map_err(|error| {
        tracing::warn!(%tenant, kind, error = %format!("{error:#}"), "failed to send an account email");
        "the mail server is unreachable or refused the email"
    })
}

/// How to deliver a link.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct LinkDelivery {
    /// Whether to send the link by email. By default, it is sent if the node has a mail server.
    pub(super) send_email: Option<bool>,
    /// The language of the email. Defaults to that of the request's `Accept-Language` header.
    pub(super) language: Option<AccountEmailLanguage>,
}

/// A link that works once. It cannot be retrieved again.
#[derive(Serialize, ToSchema)]
pub(super) struct AccountLink {
    /// The agent whom the link is for.
    agent: AgentId,
    /// The link. Anyone who has it can set the agent's password.
    url: String,
    /// The expiry time, in Unix milliseconds.
    expires_at_ms: u64,
    /// Whether the mail server accepted an email with the link.
    emailed: bool,
    /// Why the email was not sent, or `null` if it was sent or none was due.
    email_error: Option<&'static str>,
}

/// Emails a link that an administrator created, if that is wanted, and returns the response that shows it.
pub(super) async fn deliver_link(
    state: &AppState,
    (tenant, agent): Person,
    email: &Email<'_>,
    expires_at_ms: Millis,
    is_wanted: Option<bool>,
) -> Response {
    let is_due = !email.to.is_empty() && is_wanted.unwrap_or(service(state).mailer.is_some());
    let email_error = if !is_due {
        None
    } else if service(state).throttle.tenant_emails.take(&tenant).is_err() {
        Some("the workspace has sent too many emails; try again later")
    } else {
        send_email(state, tenant, email).await.err()
    };
    private(AccountLink {
        agent,
        url: email.url.to_owned(),
        expires_at_ms,
        emailed: is_due && email_error.is_none(),
        email_error,
    })
}

/// Proof that the person at the browser owns the account.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct PasswordConfirmation {
    /// The current password. It can be omitted for 10 minutes after signing in.
    #[schema(format = Password)]
    pub(super) password: Option<String>,
}

/// Returns the caller if they have a session. A token that a tenant signed must not give lasting access.
pub(super) fn session_owner(identity: &Identity) -> Result<Person, Problem> {
    let agent = identity.agent().filter(|_| identity.session.is_some());
    let agent =
        agent.ok_or_else(|| Problem::forbidden("sign in to manage your account: tokens and API keys cannot"))?;
    Ok((identity.tenant, agent))
}

/// Checks that the caller may change their credentials, and returns them with their account.
pub(super) async fn reauthenticate(
    state: &AppState,
    identity: &Identity,
    password: Option<&str>,
) -> Result<(Person, Account), Problem> {
    let person = session_owner(identity)?;
    state.backend.refresh_metadata().await?;
    let account = account_of(state, person);
    if account.password_hash.is_none() {
        // A credential of their own would outlast the person's access at the identity provider.
        return Err(Problem::forbidden(
            "this account has no password: its identity provider manages how it signs in",
        ));
    }
    let Some(password) = password else {
        let id = identity.session.ok_or_else(Problem::internal)?;
        let current = live_session(&*state.backend, person.0, id, now_ms()).await?;
        let is_recent = now_ms().saturating_sub(current.session.created_at_ms) <= RECENT_SIGN_IN_MS;
        // Whoever controls the identity provider must not be able to add a credential that outlasts the link.
        if !is_recent || current.session.method == SignInMethod::Sso {
            return Err(Problem::unprocessable("password_required", "enter your password"));
        }
        return Ok((person, account));
    };
    service(state).throttle.confirmations.take(&person)?;
    if !service(state)
        .hasher
        .verify(password, account.password_hash.clone())
        .await?
    {
        metrics::auth_failure("wrong_password");
        return Err(wrong_password());
    }
    Ok((person, account))
}

pub(super) fn wrong_password() -> Problem {
    Problem::unprocessable("wrong_password", "the current password is wrong")
}
