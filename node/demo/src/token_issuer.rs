//! Tokens for a tenant whose key this program has.

use protocol::attribute::Attributes;
use protocol::token::{Grant, KeyError, Role, SigningKey, issue_token, unix_now_s};
use routing::ids::TenantId;

/// They are good for so long.
const TOKEN_S: u64 = 7 * 24 * 3_600;

/// Signs them.
#[derive(Clone, Debug)]
pub(crate) struct TokenIssuer {
    /// The tenant.
    pub tenant: TenantId,
    /// Key id.
    pub kid: String,
    /// The key.
    pub key: SigningKey,
}

impl TokenIssuer {
    /// A token for somebody.
    pub(crate) fn token(&self, role: Role, subject: &str) -> Result<String, KeyError> {
        self.token_of(role, subject, Attributes::new())
    }

    /// The same, with what it says of them.
    pub(crate) fn token_of(&self, role: Role, subject: &str, attributes: Attributes) -> Result<String, KeyError> {
        let now_s = unix_now_s();
        let grant = Grant {
            tenant: self.tenant,
            role,
            subject: subject.to_owned(),
            audience: "kaiwa".to_owned(),
            issuer: None,
            origin: None,
            attributes,
            not_before_s: now_s.saturating_sub(60),
            expires_at_s: now_s + TOKEN_S,
        };
        issue_token(&self.kid, &self.key, &grant)
    }
}
