//! The [`Feature`] implementation that installs this crate on a node.

use axum::Router;
use axum::http::Extensions;
use engine::service::TokenClaims;
use engine::{AppState, Feature};
use runtime::config::NodeConfig;
use utoipa_axum::router::OpenApiRouter;

use crate::oidc::OidcClient;
use crate::{admin_routes, routes, scim, staff_tokens};

/// The node feature that provides single sign-on, SCIM provisioning and staff tokens.
pub struct IdentityFeature {
    oidc: OidcClient,
}

impl IdentityFeature {
    /// Creates the feature for a node. The scheme of `node.api_advertise` decides whether cookies require HTTPS.
    pub fn new(config: &NodeConfig) -> Self {
        let TokenClaims { audience, issuer } = TokenClaims::from(&config.auth);
        let is_secure = config.node.api_advertise.starts_with("https://");
        let oidc = OidcClient::new(audience, issuer, if is_secure { "https" } else { "http" });
        Self { oidc }
    }
}

impl Feature for IdentityFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(self.oidc.clone());
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        routes::routes().merge(crate::sessions::routes::public_routes())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        admin_routes::routes()
            .merge(staff_tokens::routes())
            .merge(crate::sessions::routes::admin_routes())
            .merge(crate::api_keys::routes())
    }

    fn protocol_routes(&self, state: &AppState) -> Router {
        scim::router(state.clone())
    }
}
