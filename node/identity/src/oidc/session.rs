//! Renewable single sign-on sessions.
//!
//! Staff tokens are short-lived, and each renewal is checked with the identity provider. The refresh token is stored in
//! an encrypted `HttpOnly` cookie, so the cluster stores no session state.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::service::signed::tenant_of;
use engine::store::tables::Cipher;
use protocol::token::{TenantKey, unix_now_s};
use routing::ids::TenantId;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The lifetime of a renewable staff token, in seconds.
pub(super) const TOKEN_TTL_S: u64 = 900;
/// The maximum size of the session cookie's value. Browsers limit a cookie to 4 KiB, including its name and attributes.
const COOKIE_MAX_BYTES: usize = 3_800;
const ENCRYPTION_CONTEXT: &[u8] = b"kaiwa session";

/// A renewable single sign-on session, stored in an encrypted browser cookie.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginSession {
    /// The OAuth refresh token issued by the identity provider.
    pub refresh_token: String,
    /// The agent's name or ID. A renewal fails if the provider returns a different one.
    pub subject: String,
    /// The time at which the session expires and the user must sign in again, in Unix seconds.
    pub until_s: u64,
}

fn cipher(key: &TenantKey) -> Cipher {
    let digest = Sha256::new_with_prefix(ENCRYPTION_CONTEXT)
        .chain_update(&key.material)
        .finalize();
    let mut half = [0; 16];
    half.copy_from_slice(&digest[..16]);
    Cipher::new(&half)
}

impl LoginSession {
    /// Encrypts the session into a cookie value. Returns `None` if the result is too large for a cookie.
    pub fn seal(&self, tenant: TenantId, key: &TenantKey) -> Option<String> {
        let said = serde_json::to_vec(self).ok()?;
        let sealed = cipher(key).encrypt(ENCRYPTION_CONTEXT, said, 0);
        let cookie = format!("{tenant}~{}", URL_SAFE_NO_PAD.encode(sealed));
        Some(cookie).filter(|cookie| cookie.len() <= COOKIE_MAX_BYTES)
    }

    /// Decrypts a cookie value created by [`Self::seal`]. Returns `None` if it is invalid or the session has expired.
    pub fn open(cookie: &str, key: &TenantKey) -> Option<Self> {
        let (_, sealed) = tenant_of(cookie)?;
        let said = cipher(key)
            .open(ENCRYPTION_CONTEXT, &URL_SAFE_NO_PAD.decode(sealed).ok()?)
            .ok()?;
        let session: Self = serde_json::from_slice(&said).ok()?;
        Some(session).filter(|session| session.until_s > unix_now_s())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::oidc::login_key_id;
    use engine::service::signed::new_key;

    #[test]
    fn session_cookie_requires_its_key_and_expires() {
        let (tenant, key) = (TenantId(7), new_key(login_key_id(TenantId(7))));
        let session = |until_s, length| LoginSession {
            refresh_token: "r".repeat(length),
            subject: "ann.of.the.shop".to_owned(),
            until_s,
        };
        let good = session(unix_now_s() + 60, 2_000);
        let cookie = good.seal(tenant, &key).unwrap();
        assert!(!cookie.contains("ann.of") && cookie.starts_with(&tenant.to_string()));
        assert_eq!(LoginSession::open(&cookie, &key), Some(good));
        assert_eq!(LoginSession::open(&cookie, &new_key(login_key_id(tenant))), None);
        let over = session(unix_now_s() - 1, 9).seal(tenant, &key).unwrap();
        assert_eq!(LoginSession::open(&over, &key), None);
        assert_eq!(
            session(0, 4_000).seal(tenant, &key),
            None,
            "the session is too large for a cookie"
        );
    }
}
