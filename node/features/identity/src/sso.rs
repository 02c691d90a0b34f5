//! Single sign-on (SSO) for staff, using the OpenID Connect authorization code flow with PKCE, or SAML 2.0.
//!
//! ```text
//! /v1/login?workspace=…  ──►  provider  ──►  /v1/login/callback?code=…  ──►  session cookie
//!          └──── sealed cookie: state, nonce, verifier ────┘  code → ID token → subject → agent
//! ```
//!
//! SAML differs only in how the provider vouches for a user, which the `saml` module describes.
//!
//! The attempt is stored in the browser, so any node can finish a sign-in that another node started. The result is an
//! ordinary session, which never depends on the provider again.
//!
//! Whoever saves the settings chooses the provider, and can therefore make it claim anything. A claim thus never
//! reaches an account or grants a role beyond the current permissions of that author.

mod attempt;
mod budget;
mod discovery;
mod error;
mod http;
mod linking;
mod provider;
mod routes;
mod saml;
mod saml_routes;
mod settings;

use std::sync::Arc;
use std::time::Duration;

use routing::ids::TenantId;
use runtime::cache::Cache;

use self::budget::Budgets;
use self::discovery::Discovery;
use self::provider::Provider;
pub(crate) use self::routes::routes;
use self::saml::Metadata;
pub(crate) use self::saml_routes::router as saml_router;
pub(crate) use self::settings::routes as admin_routes;

/// The node's state for single sign-on. Tenants share none of it.
#[derive(Clone)]
pub(crate) struct Sso {
    providers: Cache<TenantId, Arc<Provider>>,
    saml_metadata: Cache<TenantId, Arc<Discovery<Metadata>>>,
    budgets: Budgets,
}

impl Default for Sso {
    fn default() -> Self {
        Self {
            providers: Cache::builder().time_to_idle(Duration::from_secs(3_600)).build(),
            saml_metadata: Cache::builder().time_to_idle(Duration::from_secs(3_600)).build(),
            budgets: Budgets::default(),
        }
    }
}

impl Sso {
    fn provider(&self, tenant: TenantId) -> Arc<Provider> {
        self.providers.get_with(tenant, Arc::default)
    }

    fn saml_metadata(&self, tenant: TenantId) -> Arc<Discovery<Metadata>> {
        self.saml_metadata.get_with(tenant, Arc::default)
    }
}
