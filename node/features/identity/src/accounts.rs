//! Built-in accounts: invitations, passwords, password reset, TOTP and passkeys.
//!
//! Credentials are stored in the cluster metadata and changed by compare-and-swap, so a link, code or ceremony works
//! once, whichever node receives it. Only the rate limits are local to a node.

pub(crate) mod defaults;
mod email;
mod factors;
mod invitations;
mod login;
mod mail;
mod me;
mod overview;
mod passkeys;
mod password;
mod recovery;
mod service;
#[cfg(test)]
mod tests;
mod throttle;
mod tokens;
mod totp;
mod two_factor;

use std::sync::Arc;

use axum::http::Extensions;
use engine::{AppState, Feature};
use runtime::config::MailSettings;
use utoipa_axum::router::OpenApiRouter;

pub use self::mail::Mailer;
use self::service::AccountService;

/// The node feature that provides built-in accounts.
pub struct AccountsFeature {
    service: Arc<AccountService>,
}

impl AccountsFeature {
    /// Creates the feature for a node.
    ///
    /// # Errors
    /// Returns an error if `mail.smtp_url` or `mail.from` is invalid.
    pub fn new(mail: &MailSettings) -> anyhow::Result<Self> {
        let service = Arc::new(AccountService::new(Mailer::new(mail)?));
        Ok(Self { service })
    }
}

/// Returns the operator's mail server, or `None` if the node has none.
pub fn mailer(state: &AppState) -> Option<&Mailer> {
    state.extensions.get::<Arc<AccountService>>()?.mailer.as_ref()
}

impl Feature for AccountsFeature {
    fn install(&self, extensions: &mut Extensions) {
        extensions.insert(Arc::clone(&self.service));
    }

    fn public_routes(&self) -> OpenApiRouter<AppState> {
        login::routes()
            .merge(invitations::public_routes())
            .merge(recovery::public_routes())
            .merge(me::routes())
            .merge(two_factor::routes())
            .merge(passkeys::routes())
    }

    fn admin_routes(&self) -> OpenApiRouter<AppState> {
        invitations::admin_routes()
            .merge(recovery::admin_routes())
            .merge(email::admin_routes())
            .merge(overview::admin_routes())
    }
}
