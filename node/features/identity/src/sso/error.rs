//! The reasons for which a sign-in fails.

use runtime::problem::Problem;

/// Why a sign-in failed. The browser receives only the code, and the log receives the message.
#[derive(Clone, Debug, thiserror::Error)]
pub(super) enum SsoError {
    #[error("the workspace does not exist or has no single sign-on")]
    NotConfigured,
    #[error("the callback matches no current attempt of this browser")]
    InvalidState,
    #[error("the identity provider declined the request")]
    Denied,
    #[error("a request to the identity provider failed: {0}")]
    Provider(String),
    #[error("the ID token or SAML response is invalid: {0}")]
    InvalidToken(String),
    #[error("the SAML response is encrypted; turn off encryption at the identity provider")]
    Encrypted,
    #[error("the SAML name ID is transient; choose a persistent one at the identity provider")]
    TransientNameId,
    #[error("the SAML response was already used")]
    Replayed,
    #[error("the identity provider has not verified the email address")]
    EmailUnverified,
    #[error("the user is not an enabled member, or is in no permitted group")]
    NoAccess,
    #[error("the account must be linked from its own session")]
    LinkRequired,
    #[error("the account or the user is already linked to another")]
    AlreadyLinked,
    #[error("too many sign-in attempts")]
    RateLimited,
    #[error("the cluster failed: {0}")]
    Unavailable(String),
}

impl SsoError {
    /// Returns the code in `/sign-in#error=CODE`.
    pub(super) fn code(&self) -> &'static str {
        match self {
            Self::NotConfigured => "sso_not_configured",
            Self::InvalidState => "sso_invalid_state",
            Self::Denied => "sso_denied",
            Self::Provider(_) => "sso_provider_error",
            Self::InvalidToken(_) => "sso_invalid_token",
            Self::Encrypted => "sso_encrypted_assertion",
            Self::TransientNameId => "sso_transient_name_id",
            Self::Replayed => "sso_replayed",
            Self::EmailUnverified => "sso_email_unverified",
            Self::NoAccess => "sso_no_access",
            Self::LinkRequired => "sso_link_required",
            Self::AlreadyLinked => "sso_already_linked",
            Self::RateLimited => "rate_limited",
            Self::Unavailable(_) => "unavailable",
        }
    }

    /// Wraps an error of the provider or the library, with its causes.
    pub(super) fn provider(error: impl std::error::Error) -> Self {
        let mut message = error.to_string();
        let mut cause = error.source();
        while let Some(next) = cause {
            message.push_str(": ");
            message.push_str(&next.to_string());
            cause = next.source();
        }
        Self::Provider(message)
    }
}

impl From<Problem> for SsoError {
    fn from(problem: Problem) -> Self {
        match (problem.status, problem.code) {
            (_, "already_exists") => Self::AlreadyLinked,
            (403 | 404, _) => Self::NoAccess,
            (429, _) => Self::RateLimited,
            _ => Self::Unavailable(problem.detail),
        }
    }
}
