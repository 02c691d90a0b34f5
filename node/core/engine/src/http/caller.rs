//! Authenticates requests, and provides extractors for the caller and the idempotency key.
//!
//! The router's access layer authenticates each request once, enforces the route's `x-permission`, and stores the
//! caller in the request's extensions. The extractors read it from there.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::header::{AUTHORIZATION, HeaderName};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use futures::future::BoxFuture;
use protocol::access::{Identity, IdentityKind, Permissions, built_in_role};
use protocol::attribute::attributes_in;
use protocol::token::Role;
use routing::command::Principal;
use routing::ids::{AgentId, CustomerId, TenantId};
use routing::settings::roles::API_KEY_PREFIX;
use runtime::budgets::Budget;
use runtime::clock;
use runtime::error::EngineError;
use runtime::metrics;
use runtime::problem::Problem;

use super::api_key::{api_key_identity, current_access, record_use};
use super::client_address::ClientAddress;
use super::session_cookie;
use crate::query;
use crate::service::AppState;
use crate::service::abuse;
use crate::service::auth::{AuthError, VerifiedToken};
use crate::service::backend::{Authenticator, Backend};
use crate::service::credentials::{
    VerifiedSession, is_api_key, is_session_token, verify_api_key, verify_session_token,
};
use crate::service::request_key::RequestKey;
use crate::service::sign_in_policy::{ENROLLMENT_PATHS, SecondFactorStatus, check_network};

/// An extractor for the authenticated caller on the public port: a customer, a member of the workspace or an API key.
/// In a route made by [`for_tenant`](super::tenant_routes::for_tenant), it can also be the operator.
#[derive(Clone)]
pub struct Caller(pub Identity);

/// An extractor like [`Caller`] that refuses customers.
pub struct Staff(pub Identity);

/// An extractor for the caller of a route under `/v1/admin/`, who has met the route's `x-permission`.
#[derive(Clone)]
pub enum Administrator {
    /// The cluster's operator on the admin port, identified by the name of their key.
    Operator(String),
    /// A member or API key, on the public port, of the tenant in the request path.
    Workspace(Identity),
}

impl Administrator {
    /// Returns the identity under which the caller acts in `tenant`, which must be the tenant in the request path.
    pub fn within(self, tenant: TenantId) -> Identity {
        match self {
            Self::Operator(name) => Identity::operator(tenant, name),
            Self::Workspace(identity) => identity,
        }
    }
}

/// The `Idempotency-Key` header.
pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// The header that marks the response to a request that had already been carried out.
pub const IDEMPOTENT_REPLAYED: HeaderName = HeaderName::from_static("idempotent-replayed");
/// The maximum length of an idempotency key, without its quotes.
pub const IDEMPOTENCY_KEY_MAX_BYTES: usize = 255;
/// The `X-Api-Key` header, an alternative to `Authorization: Bearer` for admin API keys.
pub const API_KEY: HeaderName = HeaderName::from_static("x-api-key");

impl<S: Send + Sync> FromRequestParts<S> for RequestKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        // The router's idempotency layer derives the key, because that needs the body.
        match parts.extensions.get::<Self>() {
            Some(key) => Ok(*key),
            None => idempotency_key(&parts.headers).map(|_| Self::own()),
        }
    }
}

/// Returns the value of the `Idempotency-Key` header. The IETF draft puts it in quotes and Stripe does not, so both
/// forms name the same key.
///
/// # Errors
/// Returns `bad_idempotency_key` (400) unless the key has 1 to 255 printable ASCII characters.
pub fn idempotency_key(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    let Some(value) = headers.get(IDEMPOTENCY_KEY) else {
        return Ok(None);
    };
    let text = value.to_str().unwrap_or_default().trim();
    let unquoted = text.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
    let key = unquoted.unwrap_or(text);
    if key.is_empty() || key.len() > IDEMPOTENCY_KEY_MAX_BYTES || key.contains('\t') {
        let detail = format!("`Idempotency-Key` must have 1 to {IDEMPOTENCY_KEY_MAX_BYTES} printable ASCII characters");
        return Err(Problem::bad_request("bad_idempotency_key", detail));
    }
    Ok(Some(key))
}

/// Returns the credential in the `Authorization: Bearer` header, or `None` if it is missing or empty.
pub fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

impl From<AuthError> for Problem {
    /// Converts the error and counts it in the authentication failure metric.
    fn from(error: AuthError) -> Self {
        metrics::auth_failure(error.reason());
        let code = match &error {
            AuthError::Missing => "unauthenticated",
            AuthError::EncryptionKeyUnavailable => return EngineError::EncryptionKeyUnavailable.into(),
            AuthError::Expired => "token_expired",
            AuthError::UnknownAdminKey => "api_key_invalid",
            AuthError::UnknownAgent | AuthError::Disabled => return Self::forbidden(error.to_string()),
            _ => "token_invalid",
        };
        Self::unauthenticated(code, error.to_string())
    }
}

/// Verifies a bearer token. The inner result reports whether the token is valid.
///
/// If the signing key is unknown, refreshes the cluster metadata and tries once more, so that a node that has just
/// started does not reject valid tokens.
///
/// # Errors
/// Returns an error if the cluster metadata cannot be refreshed.
pub async fn verify(
    authority: &dyn Authenticator,
    backend: &dyn Backend,
    bearer: &str,
) -> Result<Result<VerifiedToken, AuthError>, EngineError> {
    match authority.token(bearer) {
        // A refresh costs a round trip to a quorum, so an address that keeps failing does not get one.
        // A node without metadata, such as a fenced one, knows no key and must not blame the client for that.
        Err(AuthError::UnknownKey)
            if backend.metadata().tenants.is_empty() || abuse::charge_address(None, Budget::AuthFailures).is_ok() =>
        {
            backend.refresh_metadata().await?;
            Ok(authority.token(bearer))
        }
        known => Ok(known),
    }
}

/// Resolves a verified token to an identity. A staff token is looked up among the tenant's agents, while a customer
/// token needs no lookup. The permissions never exceed those of the built-in role in the token's `role` claim.
///
/// # Errors
/// Returns `forbidden` (403) if the agent is unknown or disabled, or if the token claims the supervisor role for someone
/// who has only an agent's permissions. Also fails if the query fails.
pub fn identify(backend: &dyn Backend, verified: VerifiedToken) -> BoxFuture<'_, Result<Identity, Problem>> {
    Box::pin(async move {
        let VerifiedToken {
            tenant,
            role,
            subject,
            agent,
            attributes,
            signed_by,
            ..
        } = verified;
        let signed = Arc::new(attributes_in(attributes));
        if role == Role::Customer {
            let customer = Identity::for_customer(tenant, CustomerId(subject));
            return Ok(Identity { signed, ..customer });
        }
        let person = agent.map_or(query::Access::ByName(subject), query::Access::ById);
        let identity = resolve(backend, tenant, person).await?;
        if (identity.agent()).is_some_and(|agent| signed_by.has_ended(&backend.metadata(), tenant, agent)) {
            metrics::auth_failure("expired");
            let detail =
                "the agent's sessions were ended after this token was issued; sign a new one with an `iat` claim";
            return Err(Problem::unauthenticated("token_invalid", detail));
        }
        if role == Role::Supervisor && token_role(identity.permissions) != Role::Supervisor {
            return Err(Problem::forbidden(
                "the token has the supervisor role, but the agent is not a supervisor: change `role` in the agent's settings",
            ));
        }
        Ok(Identity {
            signed,
            permissions: identity.permissions.intersection(token_permissions(role)),
            ..identity
        })
    })
}

/// Returns the most that a token with this `role` claim can do.
pub fn token_permissions(role: Role) -> Permissions {
    let name = match role {
        Role::Customer => return Permissions::NONE,
        Role::Agent => "agent",
        Role::Supervisor => "supervisor",
    };
    built_in_role(name).unwrap_or_default()
}

/// Returns the `role` claim for a token of a person with `permissions`.
pub fn token_role(permissions: Permissions) -> Role {
    match permissions.is_subset(token_permissions(Role::Agent)) {
        true => Role::Agent,
        false => Role::Supervisor,
    }
}

/// Returns the identity of a member of the workspace, with the permissions of their role and the queues of their teams.
/// It has no session.
///
/// # Errors
/// Returns `forbidden` (403) if the agent is unknown or disabled. Also fails if the query fails.
pub async fn staff_identity(backend: &dyn Backend, tenant: TenantId, agent: AgentId) -> Result<Identity, Problem> {
    resolve(backend, tenant, query::Access::ById(agent)).await
}

/// Returns what the author of an earlier change may do now. Use it to authorize an effect that happens later, such as a
/// scheduled delivery. Returns `None` for a customer, a member who is disabled or removed, and a key that is not valid.
///
/// # Errors
/// Returns an error if a query fails.
pub fn author_identity<'a>(
    backend: &'a dyn Backend,
    tenant: TenantId,
    author: &'a Principal,
) -> BoxFuture<'a, Result<Option<Identity>, Problem>> {
    Box::pin(async move {
        let name = match author {
            Principal::Customer(_) => return Ok(None),
            Principal::Agent(agent) => {
                return match staff_identity(backend, tenant, *agent).await {
                    Err(problem) if problem.status == 403 => Ok(None),
                    outcome => outcome.map(Some),
                };
            }
            Principal::Admin(name) => name,
        };
        let Some(key_name) = name.strip_prefix(API_KEY_PREFIX) else {
            return Ok(Some(Identity::operator(tenant, name.as_str())));
        };
        let key = backend.metadata().accounts.api_key_named(tenant, key_name).cloned();
        match key.filter(|key| key.expires_at_ms.is_none_or(|expiry_ms| clock::now_ms() < expiry_ms)) {
            Some(key) => current_access(backend, tenant, &key).await,
            None => Ok(None),
        }
    })
}

/// Returns the identity of the person who is signed in to a session, with all permissions of their role.
///
/// # Errors
/// Returns `forbidden` (403) if the agent is unknown or disabled, and `second_factor_required` (403) or `session_expired`
/// (401) if the session lacks a required second factor. Also fails if the query fails.
pub async fn session_identity(backend: &dyn Backend, verified: &VerifiedSession) -> Result<Identity, Problem> {
    verified.second_factor_status(backend).check()?;
    let identity = staff_identity(backend, verified.tenant, verified.session.agent).await?;
    Ok(Identity {
        session: Some(verified.session.id),
        ..identity
    })
}

/// Like [`session_identity`], but lets a person who must enroll a second factor do that, without any permission.
async fn cookie_identity(backend: &dyn Backend, verified: &VerifiedSession, path: &str) -> Result<Identity, Problem> {
    if !ENROLLMENT_PATHS.contains(&path) || verified.second_factor_status(backend) != SecondFactorStatus::MustEnroll {
        return session_identity(backend, verified).await;
    }
    let identity = staff_identity(backend, verified.tenant, verified.session.agent).await?;
    Ok(Identity {
        session: Some(verified.session.id),
        permissions: Permissions::NONE,
        ..identity
    })
}

async fn resolve(backend: &dyn Backend, tenant: TenantId, person: query::Access) -> Result<Identity, Problem> {
    let access = backend.query(tenant, person).await?.ok_or(AuthError::UnknownAgent)?;
    if backend.metadata().is_disabled(tenant, access.agent) {
        return Err(AuthError::Disabled.into());
    }
    let who = IdentityKind::Agent {
        agent: access.agent,
        settings: Arc::clone(&access.settings),
    };
    Ok(Identity {
        queues: access.scope(),
        fingerprint: access.fingerprint,
        ..Identity::new(tenant, who, access.scope().confine(access.permissions))
    })
}

/// Checks that this node would know if a credential had been revoked. Call this before trusting one.
///
/// # Errors
/// Returns `not_ready` (503) while the node's replica of the cluster metadata is stalled.
pub fn ensure_revocations_known(backend: &dyn Backend) -> Result<(), Problem> {
    if backend.is_metadata_stalled() {
        let detail = "a replica on this node has stalled; send the request to another node";
        return Err(Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail));
    }
    Ok(())
}

/// Authenticates a request on the public port by its bearer token or API key or, if it has neither, by its session
/// cookie. The operator's keys are not valid there.
///
/// # Errors
/// Returns 401 if the credential is missing or invalid, and 403 if its owner has no access or the workspace's sign-in
/// policy refuses them. Also fails if the cluster is unavailable.
pub async fn authenticate(parts: &Parts, state: &AppState) -> Result<Identity, Problem> {
    let identity = identify_request(parts, state).await?;
    check_network(&*state.backend, &identity, ClientAddress::of(&parts.extensions).0)?;
    Ok(identity)
}

fn identify_request<'a>(parts: &'a Parts, state: &'a AppState) -> BoxFuture<'a, Result<Identity, Problem>> {
    Box::pin(async move {
        let backend = &*state.backend;
        ensure_revocations_known(backend)?;
        let Some(token) = bearer(&parts.headers) else {
            let session = session_cookie::authenticate(state, parts).await?;
            return cookie_identity(backend, &session.ok_or(AuthError::Missing)?, parts.uri.path()).await;
        };
        if is_api_key(token) {
            let identity = api_key_identity(backend, &verify_api_key(backend, token, clock::now_ms()).await?).await?;
            record_use(&state.backend, &identity);
            return Ok(identity);
        }
        if is_session_token(token) {
            return session_identity(backend, &verify_session_token(backend, token, clock::now_ms()).await?).await;
        }
        let verified = verify(&*state.authority, &*state.backend, token).await??;
        identify(&*state.backend, verified).await
    })
}

/// Authenticates a request on the admin port, and returns the name of the operator's key.
///
/// # Errors
/// Returns 401 if the key is missing or unknown.
pub fn authenticate_operator(headers: &HeaderMap, state: &AppState) -> Result<String, Problem> {
    let given = headers.get(API_KEY).and_then(|value| value.to_str().ok());
    let Some(key) = given.or_else(|| bearer(headers)) else {
        let detail = "an API key is required: send `Authorization: Bearer <key>` or `X-Api-Key: <key>`";
        return Err(Problem::unauthenticated("unauthenticated", detail));
    };
    Ok(state.authority.api_key(key)?)
}

impl FromRequestParts<AppState> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        if let Some(caller) = parts.extensions.get::<Self>() {
            return Ok(caller.clone());
        }
        let caller = Self(authenticate(parts, state).await?);
        // Admission comes first, so that refused callers do not use the tenant's request quota.
        state.admit(&caller.0).await?;
        check_rate_limit(state, &caller.0)?;
        parts.extensions.insert(caller.clone());
        Ok(caller)
    }
}

/// Counts one request against the caller's rate limit.
///
/// # Errors
/// Returns `rate_limited` (429), with a retry delay, if the limit is exceeded, and `quota_exceeded` (429) if the
/// tenant as a whole sends too many requests.
pub fn check_rate_limit(state: &AppState, identity: &Identity) -> Result<(), Problem> {
    state.rates.of(identity).take().map_err(|retry_after_ms| {
        metrics::rate_limited("requests");
        let detail = "too many requests; the rate limit is shared by all of your connections";
        Problem {
            retry_after_ms: Some(retry_after_ms),
            ..Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", detail)
        }
    })?;
    Ok(state.check_request_quota(identity.tenant)?)
}

impl FromRequestParts<AppState> for Staff {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        let Caller(identity) = Caller::from_request_parts(parts, state).await?;
        match identity.who {
            IdentityKind::Customer(_) => Err(Problem::forbidden(
                "not permitted: customers cannot perform this action",
            )),
            _ => Ok(Self(identity)),
        }
    }
}

impl<S: Send + Sync> FromRequestParts<S> for Administrator {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        // Only the access layer knows the port and the route's requirement, so there is no fallback here.
        let admin = parts.extensions.get::<Self>().cloned();
        admin.ok_or_else(|| AuthError::Missing.into())
    }
}
