//! Issues tokens for the demo and practice tenants.

use protocol::attribute::Attributes;
use protocol::token::{Grant, KeyError, Role, SigningKey, issue_token, unix_now_s};
use routing::ids::TenantId;

/// The lifetime of a token in seconds.
const TOKEN_S: u64 = 7 * 24 * 3_600;

/// Signs access tokens with a tenant's key.
#[derive(Clone, Debug)]
pub(crate) struct TokenIssuer {
    /// The tenant for which the tokens are valid.
    pub tenant: TenantId,
    /// The ID under which the tenant has registered the key.
    pub kid: String,
    /// The tenant's signing key.
    pub key: SigningKey,
}

impl TokenIssuer {
    /// Issues a token for `subject` with the given role.
    pub(crate) fn token(&self, role: Role, subject: &str) -> Result<String, KeyError> {
        self.token_of(role, subject, Attributes::new())
    }

    /// Issues a token for `subject` with the given role and signed attributes.
    pub(crate) fn token_of(&self, role: Role, subject: &str, attributes: Attributes) -> Result<String, KeyError> {
        issue_token(&self.kid, &self.key, &self.grant(role, subject, attributes))
    }

    /// Issues a customer's token that the widget accepts on the site `origin`.
    pub(crate) fn widget_token(
        &self,
        customer: &str,
        attributes: Attributes,
        origin: String,
    ) -> Result<String, KeyError> {
        let grant = Grant {
            origin: Some(origin),
            ..self.grant(Role::Customer, customer, attributes)
        };
        issue_token(&self.kid, &self.key, &grant)
    }

    fn grant(&self, role: Role, subject: &str, attributes: Attributes) -> Grant {
        let now_s = unix_now_s();
        Grant {
            tenant: self.tenant,
            role,
            subject: subject.to_owned(),
            audience: "kaiwa".to_owned(),
            issuer: None,
            origin: None,
            attributes,
            not_before_s: now_s.saturating_sub(60),
            expires_at_s: now_s + TOKEN_S,
        }
    }
}
