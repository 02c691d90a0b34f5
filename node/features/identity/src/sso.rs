//! Single sign-on (SSO) for staff, using the OpenID Connect authorization code flow with PKCE.
//!
//! ```text
//! /v1/login?workspace=…  ──►  provider  ──►  /v1/login/callback?code=…  ──►  session cookie
//!          └──── sealed cookie: state, nonce, verifier ────┘  code → ID token → subject → agent
//! ```
//!
//! The attempt is stored in the browser, so any node can finish a sign-in that another node started. The result is an
//! ordinary session, which never depends on the provider again.
//!
//! Whoever saves the settings chooses the provider, and can therefore make it claim anything. A claim thus never
//! reaches an account or grants a role beyond the current permissions of that author.

mod attempt;
mod budget;
mod error;
mod http;
mod linking;
mod provider;
mod routes;
mod settings;

use std::sync::Arc;
use std::time::Duration;

use routing::ids::TenantId;
use runtime::cache::Cache;

use self::budget::Budgets;
use self::provider::Provider;
pub(crate) use self::routes::routes;
pub(crate) use self::settings::routes as admin_routes;

/// The node's state for single sign-on. Tenants share none of it.
#[derive(Clone)]
pub(crate) struct Sso {
    providers: Cache<TenantId, Arc<Provider>>,
    budgets: Budgets,
}

impl Default for Sso {
    fn default() -> Self {
        Self {
            providers: Cache::builder().time_to_idle(Duration::from_secs(3_600)).build(),
            budgets: Budgets::default(),
        }
    }
}

impl Sso {
    fn provider(&self, tenant: TenantId) -> Arc<Provider> {
        self.providers.get_with(tenant, Arc::default)
    }
}
