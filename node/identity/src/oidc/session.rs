//! A sign-in that goes on: tokens are short, and the provider says each time whether there is another. The browser keeps what the provider is
//! asked with, sealed, in a cookie that no script reads; the cluster keeps nothing.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::service::signed::tenant_of;
use engine::store::tables::Cipher;
use protocol::token::{TenantKey, unix_now_s};
use routing::ids::TenantId;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// How long a token is good that can be renewed, in seconds.
pub(super) const TOKEN_TTL_S: u64 = 900;
/// Browsers keep cookies of 4 KiB, with name and attributes.
const COOKIE_MAX_BYTES: usize = 3_800;
const ENCRYPTION_CONTEXT: &[u8] = b"kaiwa session";

/// Of one browser.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoginSession {
    /// With what the provider is asked.
    pub refresh_token: String,
    /// The agent's name or id, which must stay the same.
    pub subject: String,
    /// When they have to sign in again, Unix seconds.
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
    /// As a cookie's value; `None`: no browser would keep it.
    pub fn seal(&self, tenant: TenantId, key: &TenantKey) -> Option<String> {
        let said = serde_json::to_vec(self).ok()?;
        let sealed = cipher(key).encrypt(ENCRYPTION_CONTEXT, said, 0);
        let cookie = format!("{tenant}~{}", URL_SAFE_NO_PAD.encode(sealed));
        Some(cookie).filter(|cookie| cookie.len() <= COOKIE_MAX_BYTES)
    }

    /// Out of what [`Self::seal`] has made, if it is not over.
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
    fn a_session_is_its_own_clusters_and_has_an_end() {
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
        assert_eq!(session(0, 4_000).seal(tenant, &key), None, "no browser keeps that");
    }
}
