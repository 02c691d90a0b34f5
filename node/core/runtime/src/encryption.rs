//! Envelope encryption of tenants' secrets.
//!
//! Each tenant has a random [`DataKey`] that seals its secrets. The cluster metadata stores it as a [`WrappedKey`],
//! encrypted with one of the operator's keys, which exist only in the nodes' configuration. Rotating an operator key
//! therefore rewrites one value per tenant.
//!
//! Both layers use AES-256-GCM-SIV (RFC 8452) with a fixed nonce, which reveals only whether two secrets of one tenant
//! are equal. In return, a retried command is identical to the first attempt.

use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;

use aes_gcm_siv::aead::{AeadInPlace, KeyInit};
use aes_gcm_siv::{Aes256GcmSiv, Nonce, Tag};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use parking_lot::RwLock;
use routing::ids::TenantId;
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::config::AdminKey;
use crate::error::EngineError;
use crate::metrics;

/// The prefix of a sealed value, which names its format.
pub const SEALED_PREFIX: &str = "sealed.v1.";
const KEY_BYTES: usize = 32;
const TAG_BYTES: usize = 16;

/// A cipher that binds each ciphertext to one tenant.
struct Cipher(Aes256GcmSiv);

impl Cipher {
    fn new(key: &[u8; KEY_BYTES]) -> Self {
        Self(Aes256GcmSiv::new(key.into()))
    }

    fn encrypt(&self, tenant: TenantId, plaintext: &[u8]) -> Vec<u8> {
        let (mut bytes, associated) = (plaintext.to_vec(), tenant.0.to_be_bytes());
        let tag = self
            .0
            .encrypt_in_place_detached(&Nonce::default(), &associated, &mut bytes);
        bytes.extend_from_slice(&tag.expect("AES-GCM-SIV fails only for inputs over 64 GiB"));
        bytes
    }

    fn decrypt(&self, tenant: TenantId, ciphertext: &[u8]) -> Option<Vec<u8>> {
        let (text, tag) = ciphertext.split_last_chunk::<TAG_BYTES>()?;
        let (mut bytes, associated) = (text.to_vec(), tenant.0.to_be_bytes());
        self.0
            .decrypt_in_place_detached(&Nonce::default(), &associated, &mut bytes, &Tag::from(*tag))
            .ok()?;
        Some(bytes)
    }
}

/// A tenant's data key, as the cluster metadata stores it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrappedKey {
    /// The name of the operator's key that encrypts the data key, or `None` if it is stored unencrypted.
    pub wrapped_by: Option<String>,
    bytes: Vec<u8>,
}

impl fmt::Debug for WrappedKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("WrappedKey")
            .field("wrapped_by", &self.wrapped_by)
            .finish_non_exhaustive()
    }
}

/// The key that seals one tenant's secrets.
pub struct DataKey {
    tenant: TenantId,
    bytes: [u8; KEY_BYTES],
    cipher: Cipher,
}

impl DataKey {
    /// Encrypts `plaintext`. The same plaintext always gives the same result.
    pub fn seal(&self, plaintext: &str) -> String {
        let bytes = self.cipher.encrypt(self.tenant, plaintext.as_bytes());
        format!("{SEALED_PREFIX}{}", URL_SAFE_NO_PAD.encode(bytes))
    }

    /// Like [`Self::unseal`], but does not count a failure in the metrics. Use it for values that a client sends, so
    /// that a forged one raises no alert.
    pub fn try_unseal(&self, sealed: &str) -> Option<String> {
        let bytes = URL_SAFE_NO_PAD.decode(sealed.strip_prefix(SEALED_PREFIX)?).ok()?;
        String::from_utf8(self.cipher.decrypt(self.tenant, &bytes)?).ok()
    }

    /// Decrypts a value from [`Self::seal`].
    ///
    /// # Errors
    /// Returns [`EngineError::Internal`] if the value is damaged or was not sealed with this key.
    pub fn unseal(&self, sealed: &str) -> Result<String, EngineError> {
        self.try_unseal(sealed).ok_or_else(|| {
            metrics::unseal_failure("corrupt");
            EngineError::Internal(format!("a secret of tenant {} cannot be decrypted", self.tenant))
        })
    }
}

/// The operator's encryption keys on this node. The first one wraps data keys, and all of them unwrap. Clones share the
/// keys.
#[derive(Clone, Default)]
pub struct Keyring(Arc<RwLock<Keys>>);

#[derive(Default)]
struct Keys {
    operator: Vec<(String, Cipher)>,
    /// The result of the last unwrapping per tenant. Failures are cached too, so that each is logged once.
    unwrapped: HashMap<TenantId, (WrappedKey, Option<Arc<DataKey>>)>,
}

impl Keyring {
    /// Replaces the operator's keys, for example after a configuration reload.
    pub fn replace(&self, keys: &[AdminKey]) {
        let derive = |key: &AdminKey| {
            let hash = Sha256::new()
                .chain_update("kaiwa key encryption key\0")
                .chain_update(&key.key);
            let bytes: [u8; KEY_BYTES] = hash.finalize().into();
            (key.name.clone(), Cipher::new(&bytes))
        };
        *self.0.write() = Keys {
            operator: keys.iter().map(derive).collect(),
            unwrapped: HashMap::new(),
        };
    }

    /// Returns the name of the key that wraps data keys, or `None` if the operator has configured no key.
    pub fn primary(&self) -> Option<String> {
        self.0.read().operator.first().map(|(name, _)| name.clone())
    }

    /// Generates a data key for `tenant`.
    pub fn generate(&self, tenant: TenantId) -> WrappedKey {
        self.wrap(tenant, &rand::random())
    }

    /// Returns the same data key, wrapped with the primary key.
    ///
    /// # Errors
    /// Returns [`EngineError::EncryptionKeyUnavailable`] if none of this node's keys unwraps it.
    pub fn rewrap(&self, tenant: TenantId, wrapped: &WrappedKey) -> Result<WrappedKey, EngineError> {
        Ok(self.wrap(tenant, &self.data_key(tenant, wrapped)?.bytes))
    }

    fn wrap(&self, tenant: TenantId, key: &[u8; KEY_BYTES]) -> WrappedKey {
        let keys = self.0.read();
        let primary = keys.operator.first();
        WrappedKey {
            wrapped_by: primary.map(|(name, _)| name.clone()),
            bytes: primary.map_or_else(|| key.to_vec(), |(_, cipher)| cipher.encrypt(tenant, key)),
        }
    }

    /// Unwraps a tenant's data key. The result is cached.
    ///
    /// # Errors
    /// Returns [`EngineError::EncryptionKeyUnavailable`] if none of this node's keys unwraps it.
    pub fn data_key(&self, tenant: TenantId, wrapped: &WrappedKey) -> Result<Arc<DataKey>, EngineError> {
        self.try_data_key(tenant, wrapped).ok_or_else(|| {
            metrics::unseal_failure("key_unavailable");
            EngineError::EncryptionKeyUnavailable
        })
    }

    /// Like [`Self::data_key`], but does not count a failure in the metrics.
    pub fn try_data_key(&self, tenant: TenantId, wrapped: &WrappedKey) -> Option<Arc<DataKey>> {
        if let Some((cached, key)) = self.0.read().unwrapped.get(&tenant)
            && cached == wrapped
        {
            return key.clone();
        }
        let mut keys = self.0.write();
        // Every key is tried, so that renaming one loses nothing.
        let bytes = match wrapped.wrapped_by {
            Some(_) => keys
                .operator
                .iter()
                .find_map(|(_, cipher)| cipher.decrypt(tenant, &wrapped.bytes)),
            None => Some(wrapped.bytes.clone()),
        };
        let bytes = bytes.and_then(|bytes| <[u8; KEY_BYTES]>::try_from(bytes).ok());
        let key = bytes.map(|bytes| {
            let cipher = Cipher::new(&bytes);
            Arc::new(DataKey { tenant, bytes, cipher })
        });
        if key.is_none() {
            let needed = wrapped.wrapped_by.as_deref().unwrap_or_default();
            tracing::error!(
                %tenant, key = needed,
                "cannot decrypt this tenant's secrets; add the key to `encryption.keys` and reload the configuration"
            );
        }
        keys.unwrapped.insert(tenant, (wrapped.clone(), key.clone()));
        key
    }

    /// Drops the cached data keys of the tenants for which `exists` returns `false`.
    pub fn retain(&self, exists: impl Fn(TenantId) -> bool) {
        self.0.write().unwrapped.retain(|tenant, _| exists(*tenant));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TENANT: TenantId = TenantId(1);

    fn keyring(names: &[&str]) -> Keyring {
        let key = |name: &&str| AdminKey {
            name: (*name).to_owned(),
            key: format!("the operator's key with the name {name}"),
        };
        let keyring = Keyring::default();
        keyring.replace(&names.iter().map(key).collect::<Vec<_>>());
        keyring
    }

    #[test]
    fn sealing_is_deterministic_and_bound_to_the_tenant() {
        let (keyring, other) = (keyring(&["a"]), TenantId(2));
        let wrapped = keyring.generate(TENANT);
        let key = keyring.data_key(TENANT, &wrapped).unwrap();
        let sealed = key.seal("password");
        assert_eq!(sealed, key.seal("password"));
        assert_eq!(key.unseal(&sealed).unwrap(), "password");
        assert!(key.unseal("password").is_err());
        assert_eq!(key.try_unseal("sealed.v1.forged"), None);
        assert!(keyring.data_key(other, &wrapped).is_err());
        let other_key = keyring.data_key(other, &keyring.generate(other)).unwrap();
        assert!(other_key.unseal(&sealed).is_err());
    }

    #[test]
    fn rewrapping_keeps_secrets_readable_without_the_old_key() {
        let unwrapped = keyring(&[]).generate(TENANT);
        assert_eq!(unwrapped.wrapped_by, None);
        let sealed = keyring(&[]).data_key(TENANT, &unwrapped).unwrap().seal("password");
        let old = keyring(&["old"]).rewrap(TENANT, &unwrapped).unwrap();
        let missing = keyring(&["new"]).data_key(TENANT, &old).err();
        assert_eq!(missing, Some(EngineError::EncryptionKeyUnavailable));
        let new = keyring(&["new", "old"]).rewrap(TENANT, &old).unwrap();
        assert_eq!(new.wrapped_by.as_deref(), Some("new"));
        let key = keyring(&["new"]).data_key(TENANT, &new).unwrap();
        assert_eq!(key.unseal(&sealed).unwrap(), "password");
    }

    #[test]
    fn removing_a_key_clears_the_cache() {
        let keyring = keyring(&["a"]);
        let wrapped = keyring.generate(TENANT);
        assert!(keyring.data_key(TENANT, &wrapped).is_ok());
        keyring.replace(&[]);
        assert!(keyring.data_key(TENANT, &wrapped).is_err());
    }
}
