//! Who calls, from the headers: tokens, API keys, idempotency keys.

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

/// A customer, agent or supervisor, by their token.
pub struct Caller(pub Identity);

/// An agent or supervisor, by their token.
pub struct Staff(pub Identity);

/// A supervisor, by their token.
pub struct Supervisor(pub Identity);

/// An administrator, by the name of their API key.
pub struct Administrator(pub String);

impl Administrator {
    /// As one who acts in a tenant.
    pub fn within(self, tenant: TenantId) -> Identity {
        Identity {
            tenant,
            who: IdentityKind::Admin(self.0),
            signed: Arc::default(),
        }
    }
}

/// The header's name.
pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("idempotency-key");
/// The header of an API key, beside `Authorization: Bearer`.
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
                "Idempotency-Key is written <instance>-<number>: two unsigned 64-bit integers",
            )
        })
    }
}

/// The token or key of `Authorization: Bearer …`.
pub fn bearer(headers: &HeaderMap) -> Option<&str> {
    let (scheme, token) = headers.get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

impl From<AuthError> for Problem {
    /// Counts it, too: whoever is refused is told by this.
    fn from(error: AuthError) -> Self {
        metrics::auth_failure(error.reason());
        let code = match &error {
            AuthError::Missing => "unauthenticated",
            AuthError::Expired => "token_expired",
            AuthError::UnknownAdminKey => "api_key_invalid",
            AuthError::UnknownAgent | AuthError::Disabled => return Self::forbidden(error.to_string()),
            _ => "token_invalid",
        };
        Self::unauthenticated(code, error.to_string())
    }
}

/// What a token proves. A key that is not known here is looked for once more when the local directory is up to date: a client
/// that comes back as soon as a node has started is not sent away for good.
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

/// Finds the agent whom a token names; a customer is who the token says. For the gateway too.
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
        Role::Supervisor if !settings.supervisor => {
            return Err(Problem::forbidden(
                "the token says supervisor, but the agent is not one: set `supervisor = true` in the agent's settings",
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

/// Counts a request of theirs.
pub fn check_rate_limit(state: &AppState, identity: &Identity) -> Result<(), Problem> {
    state.rates.of(identity).take(Instant::now()).map_err(|retry_after_ms| {
        metrics::rate_limited("requests");
        let detail = "too many requests at once; this goes for all connections together";
        Problem {
            retry_after_ms: Some(retry_after_ms),
            ..Problem::new(StatusCode::TOO_MANY_REQUESTS, "rate_limited", detail)
        }
    })
}

/// Supervisors only.
pub fn require_supervisor(identity: &Identity) -> Result<(), Problem> {
    if identity.oversees() {
        return Ok(());
    }
    Err(Problem::forbidden("not permitted: this needs a supervisor"))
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
            IdentityKind::Customer(_) => Err(Problem::forbidden("this is for staff")),
            _ => Ok(Self(identity)),
        }
    }
}

impl FromRequestParts<AppState> for Administrator {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &AppState) -> Result<Self, Problem> {
        let given = parts.headers.get(API_KEY).and_then(|value| value.to_str().ok());
        let Some(key) = given.or_else(|| bearer(&parts.headers)) else {
            let detail = "an API key is needed: `Authorization: Bearer <key>` or `X-Api-Key: <key>`";
            return Err(Problem::unauthenticated("unauthenticated", detail));
        };
        Ok(Self(state.authority.api_key(key)?))
    }
}
