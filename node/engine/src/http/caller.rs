//! Extractors that read bearer tokens, API keys and idempotency keys from request headers.

use std::sync::Arc;

use axum::extract::FromRequestParts;
use axum::http::header::{AUTHORIZATION, HeaderName};
use axum::http::request::Parts;
use axum::http::{HeaderMap, StatusCode};
use protocol::access::{Identity, IdentityKind};
use protocol::attribute::attributes_in;
use protocol::token::Role;
use routing::ids::{CustomerId, TenantId};
use runtime::error::EngineError;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::time::Instant;

use crate::query;
use crate::service::AppState;
use crate::service::auth::{AuthError, VerifiedToken};
use crate::service::backend::{Authenticator, Backend};
use crate::service::request_key::RequestKey;

/// An extractor that requires the bearer token of a customer, agent or supervisor.
pub struct Caller(pub Identity);

/// An extractor that requires the bearer token of an agent or supervisor.
pub struct Staff(pub Identity);

/// An extractor that requires the bearer token of a supervisor.
pub struct Supervisor(pub Identity);

/// An extractor that requires an admin API key. It holds the key's name.
pub struct Administrator(pub String);

impl Administrator {
    /// Returns the identity under which this administrator acts in `tenant`.
    pub fn within(self, tenant: TenantId) -> Identity {
        Identity {
            tenant,
            who: IdentityKind::Admin(self.0),
            signed: Arc::default(),
        }
    }
}

/// The `Idempotency-Key` header, whose value has the form `<instance>-<number>`.
pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// The `X-Api-Key` header, an alternative to `Authorization: Bearer` for admin API keys.
pub const API_KEY: HeaderName = HeaderName::from_static("x-api-key");

impl<S: Send + Sync> FromRequestParts<S> for RequestKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        let Some(value) = parts.headers.get(IDEMPOTENCY_KEY) else {
            return Ok(Self::own());
        };
        value.to_str().ok().and_then(Self::parse).ok_or_else(|| {
            Problem::bad_request(
                "bad_idempotency_key",
                "Idempotency-Key must have the form <instance>-<number>, with two unsigned 64-bit integers",
            )
        })
    }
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
        Err(AuthError::UnknownKey) => {
            backend.refresh_metadata().await?;
            Ok(authority.token(bearer))
        }
        known => Ok(known),
    }
}

/// Resolves a verified token to an identity. A staff token is looked up among the tenant's agents, while a customer
/// token needs no lookup.
///
/// # Errors
/// Returns `forbidden` (403) if the agent is unknown or disabled, or if the token claims the supervisor role for an
/// agent who is not a supervisor. Also fails if the query fails.
pub async fn identify(backend: &dyn Backend, verified: VerifiedToken) -> Result<Identity, Problem> {
    let VerifiedToken {
        tenant,
        role,
        subject,
        agent,
        attributes,
        ..
    } = verified;
    let signed = Arc::new(attributes_in(attributes));
    if role == Role::Customer {
        let who = IdentityKind::Customer(CustomerId(subject));
        return Ok(Identity { tenant, who, signed });
    }
    let record = match agent {
        Some(agent) => backend.query(tenant, query::Agent(agent)).await?,
        None => backend.query(tenant, query::AgentByName(subject)).await?,
    };
    let record = record.ok_or(AuthError::UnknownAgent)?;
    let (agent, settings) = (record.agent, Arc::clone(&record.settings));
    if backend.metadata().is_disabled(tenant, agent) {
        return Err(AuthError::Disabled.into());
    }
    let who = match role {
        Role::Supervisor if !routing::roles::is_supervisory(&settings.role) => {
            return Err(Problem::forbidden(
                "the token has the supervisor role, but the agent is not a supervisor: set `role = \"supervisor\"` in the agent's settings",
            ));
        }
        Role::Supervisor => IdentityKind::Supervisor { agent, settings },
        _ => IdentityKind::Agent { agent, settings },
    };
    Ok(Identity { tenant, who, signed })
}

impl FromRequestParts<AppState> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        let token = bearer(&parts.headers).ok_or(AuthError::Missing)?;
        let verified = verify(&*state.authority, &*state.backend, token).await??;
        let identity = identify(&*state.backend, verified).await?;
        check_rate_limit(state, &identity)?;
        Ok(Self(identity))
    }
}

/// Counts one request against the caller's rate limit.
///
/// # Errors
/// Returns `rate_limited` (429), with a retry delay, if the limit is exceeded.
pub fn check_rate_limit(state: &AppState, identity: &Identity) -> Result<(), Problem> {
    state.rates.of(identity).take(Instant::now()).map_err(|retry_after_ms| {
        metrics::rate_limited("requests");
        let detail = "too many requests; the rate limit is shared by all of your connections";
        Problem {
            retry_after_ms: Some(retry_after_ms),
            ..Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", detail)
        }
    })
}

/// Checks that the caller is a supervisor or an administrator.
///
/// # Errors
/// Returns `forbidden` (403) for any other caller.
pub fn require_supervisor(identity: &Identity) -> Result<(), Problem> {
    if identity.oversees() {
        return Ok(());
    }
    Err(Problem::forbidden(
        "not permitted: only supervisors can perform this action",
    ))
}

impl FromRequestParts<AppState> for Supervisor {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        let Caller(identity) = Caller::from_request_parts(parts, state).await?;
        require_supervisor(&identity).map(|()| Self(identity))
    }
}

impl FromRequestParts<AppState> for Staff {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        let Caller(identity) = Caller::from_request_parts(parts, state).await?;
        match identity.who {
            IdentityKind::Customer(_) => Err(Problem::forbidden(
                "only agents and supervisors can perform this action",
            )),
            _ => Ok(Self(identity)),
        }
    }
}

impl FromRequestParts<AppState> for Administrator {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        let given = parts.headers.get(API_KEY).and_then(|value| value.to_str().ok());
        let Some(key) = given.or_else(|| bearer(&parts.headers)) else {
            let detail = "an API key is required: send `Authorization: Bearer <key>` or `X-Api-Key: <key>`";
            return Err(Problem::unauthenticated("unauthenticated", detail));
        };
        Ok(Self(state.authority.api_key(key)?))
    }
}
