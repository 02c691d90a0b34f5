//! The [`Feature`] implementation that installs this crate on a node.

use axum::Router;
use axum::http::Extensions;
use engine::service::subjects::{About, StoredKind};
use engine::{AppState, Feature};
use routing::platform::records::SAML_ATTEMPTS_COLLECTION;
use utoipa_axum::router::OpenApiRouter;

use crate::sso::{self, Sso};
use crate::{scim, staff_tokens};

/// The node feature that provides single sign-on, SCIM provisioning and staff tokens.
#[derive(Default)]
pub struct IdentityFeature {
    sso: Sso,
}

impl Feature for IdentityFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(self.sso.clone());
    }

    fn stored_kinds(&self) -> Vec<StoredKind> {
        vec![StoredKind::internal_records(SAML_ATTEMPTS_COLLECTION, About::Nobody)]
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        sso::routes().merge(crate::sessions::routes::public_routes())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        sso::admin_routes()
            .merge(staff_tokens::routes())
            .merge(crate::sessions::routes::admin_routes())
            .merge(crate::api_keys::routes())
            .merge(crate::sign_in_policy::routes())
    }

    fn protocol_routes(&self, state: &AppState) -> Router {
        scim::router(state.clone())
            .merge(crate::oauth::router(state.clone()))
            .merge(sso::saml_router(state.clone()))
    }
}
