//! Ends long-lived responses, such as event streams, when their caller loses access.

use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::HeaderMap;
use protocol::access::{Identity, IdentityKind};
use runtime::clock;
use runtime::problem::Problem;
use tokio::time::{Instant, sleep_until};

use super::api_key::api_key_identity;
use super::caller::{bearer, ensure_revocations_known, session_identity};
use crate::service::AppState;
use crate::service::abuse::Client;
use crate::service::backend::Backend;
use crate::service::credentials::{local_session, verify_api_key};
use crate::service::sign_in_policy::check_network;

/// The interval between checks. It is short enough for a revocation to take effect within a second.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Watches the session or API key with which a long-lived response was requested.
pub struct StreamAccess {
    backend: Arc<dyn Backend>,
    identity: Identity,
    api_key: Option<String>,
    address: Option<IpAddr>,
    check_at: Instant,
}

impl StreamAccess {
    /// Starts watching the credential of a request that was authenticated as `identity`.
    pub fn new(state: &AppState, identity: Identity, headers: &HeaderMap) -> Self {
        let is_api_key = matches!(identity.who, IdentityKind::ApiKey(_));
        Self {
            backend: Arc::clone(&state.backend),
            identity,
            api_key: bearer(headers).filter(|_| is_api_key).map(str::to_owned),
            address: Client::current().map(|client| client.address()),
            check_at: Instant::now() + CHECK_INTERVAL,
        }
    }

    /// Checks the caller's access, unless that was done very recently. Call this before sending data.
    ///
    /// # Errors
    /// Returns 401 if the credential has ended, and 403 if the caller has lost a permission or a queue. Also fails if
    /// the cluster is unavailable.
    pub async fn check(&mut self) -> Result<(), Problem> {
        let started = Instant::now();
        if started < self.check_at {
            return Ok(());
        }
        let (backend, before, now_ms) = (&*self.backend, &self.identity, clock::now_ms());
        let current = match (before.session, &self.api_key) {
            (Some(id), _) => session_identity(backend, &local_session(backend, before.tenant, id, now_ms)?).await?,
            (None, Some(secret)) => api_key_identity(backend, &verify_api_key(backend, secret, now_ms).await?).await?,
            (None, None) => return Ok(()),
        };
        ensure_revocations_known(backend)?;
        if let Some(address) = self.address {
            check_network(backend, &current, address)?;
        }
        if !before.permissions.is_subset(current.permissions) || !before.queues.is_subset(&current.queues) {
            return Err(Problem::forbidden("your permissions have changed: repeat the request"));
        }
        self.check_at = started + CHECK_INTERVAL;
        Ok(())
    }

    /// Waits until [`Self::check`] fails, and returns its error. Use this while there is nothing to send.
    pub async fn ended(&mut self) -> Problem {
        if self.identity.session.is_none() && self.api_key.is_none() {
            return std::future::pending().await;
        }
        loop {
            sleep_until(self.check_at).await;
            if let Err(problem) = self.check().await {
                return problem;
            }
        }
    }
}
