//! A signed-in browser.

use std::fmt;

use routing::ids::{AgentId, Millis, SessionId};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::account::TokenHash;

/// How a person proved who they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum SignInMethod {
    /// A password alone.
    Password,
    /// A password and a TOTP code.
    Totp,
    /// A password and a recovery code.
    RecoveryCode,
    /// A passkey.
    Passkey,
    /// Single sign-on.
    Sso,
    /// An invitation link.
    Invitation,
    /// A password reset link.
    PasswordReset,
}

impl SignInMethod {
    /// Returns whether the method proves only a password or a link. With single sign-on, the identity provider decides
    /// which factors it needs.
    pub fn is_single_factor(self) -> bool {
        match self {
            Self::Password | Self::Invitation | Self::PasswordReset => true,
            Self::Totp | Self::RecoveryCode | Self::Passkey | Self::Sso => false,
        }
    }

    /// Returns the method's name in the API, the audit log and metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Password => "password",
            Self::Totp => "totp",
            Self::RecoveryCode => "recovery_code",
            Self::Passkey => "passkey",
            Self::Sso => "sso",
            Self::Invitation => "invitation",
            Self::PasswordReset => "password_reset",
        }
    }
}

/// A person's session. Its `Debug` output omits all secrets.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Session {
    /// The session's ID, which is not secret.
    pub id: SessionId,
    /// The person who signed in.
    pub agent: AgentId,
    /// The hash of the cookie's value.
    pub cookie_hash: TokenHash,
    /// The key of the session's bearer tokens and CSRF token, sealed with the tenant's data key. No API returns or changes it.
    pub signing_key: String,
    /// How the person signed in.
    pub method: SignInMethod,
    /// The time of sign-in, in Unix milliseconds.
    pub created_at_ms: Millis,
    /// The expiry time, in Unix milliseconds.
    pub expires_at_ms: Millis,
    /// The client's IP address at sign-in.
    pub address: String,
    /// The start of the client's `User-Agent` header at sign-in.
    pub user_agent: String,
}

impl fmt::Debug for Session {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Session")
            .field("id", &self.id)
            .field("agent", &self.agent)
            .finish_non_exhaustive()
    }
}
