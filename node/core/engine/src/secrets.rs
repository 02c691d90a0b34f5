//! Seals and unseals the secrets in resources and token keys. See [`runtime::encryption`] for the scheme.

use std::sync::Arc;

use policy::resources::{Kind, Resource};
use protocol::token::{KeyAlgorithm, TenantKey};
use routing::ids::TenantId;
use routing::settings::resources::ResourceChange;
use runtime::encryption::{DataKey, Keyring};
use runtime::error::EngineError;
use serde_json::Value;

use crate::metadata::ClusterMetadata;

/// Decrypts tenants' secrets with the data keys in one version of the cluster metadata.
pub struct Unsealer {
    /// The metadata that holds the wrapped data keys.
    pub metadata: Arc<ClusterMetadata>,
    /// The operator's keys on this node.
    pub keyring: Keyring,
}

impl Unsealer {
    /// Returns a tenant's data key.
    ///
    /// # Errors
    /// Returns [`EngineError::EncryptionKeyUnavailable`] if this node does not have the data key yet or cannot unwrap
    /// it.
    pub fn data_key(&self, tenant: TenantId) -> Result<Arc<DataKey>, EngineError> {
        let wrapped = self.metadata.data_keys.get(&tenant);
        self.keyring
            .data_key(tenant, wrapped.ok_or(EngineError::EncryptionKeyUnavailable)?)
    }

    /// Returns the tenant's token key with the ID `kid` in plaintext, or `None` if there is none.
    ///
    /// # Errors
    /// Returns an error if the key cannot be decrypted.
    pub fn token_key(&self, tenant: TenantId, kid: &str) -> Result<Option<TenantKey>, EngineError> {
        let Some(mut key) = self.metadata.keys.get(&(tenant, kid.to_owned())).cloned() else {
            return Ok(None);
        };
        if key.algorithm == KeyAlgorithm::Hs256 {
            key.material = self.data_key(tenant)?.unseal(&key.material)?;
        }
        Ok(Some(key))
    }

    /// Parses the stored body of a resource and decrypts its write-only fields.
    ///
    /// # Errors
    /// Returns an error if the body is malformed or a field cannot be decrypted.
    pub fn resource<T: Resource>(&self, tenant: TenantId, body: &str) -> Result<T, EngineError> {
        if T::HIDDEN.is_empty() {
            return serde_json::from_str(body).map_err(malformed);
        }
        let key = self.data_key(tenant)?;
        let body = map_hidden(body, T::HIDDEN, |sealed| key.unseal(sealed))?;
        policy::schema_reader::deserialize(body).map_err(|error| malformed(error.into_inner()))
    }
}

/// Returns the write-only fields of the resource that `change` stores. A deletion has none.
pub(crate) fn hidden_fields(change: &ResourceChange) -> &'static [&'static str] {
    let kind = Kind::named(&change.resource.kind).filter(|_| change.content.is_some());
    kind.map_or(&[][..], |kind| kind.hidden)
}

/// Encrypts the write-only fields of the resource that `change` stores.
pub(crate) fn seal_change(key: &DataKey, change: &mut ResourceChange) -> Result<(), EngineError> {
    let hidden = hidden_fields(change);
    if let Some(content) = change.content.as_mut().filter(|_| !hidden.is_empty()) {
        content.body = map_hidden(&content.body, hidden, |plaintext| Ok(key.seal(plaintext)))?
            .to_string()
            .into();
    }
    Ok(())
}

fn map_hidden(
    body: &str,
    hidden: &[&str],
    map: impl Fn(&str) -> Result<String, EngineError>,
) -> Result<Value, EngineError> {
    let mut body: Value = serde_json::from_str(body).map_err(malformed)?;
    for field in hidden {
        match body.get_mut(*field) {
            Some(Value::String(text)) => *text = map(text)?,
            None | Some(Value::Null) => {}
            Some(_) => {
                return Err(EngineError::Internal(format!(
                    "the write-only field `{field}` is not a string"
                )));
            }
        }
    }
    Ok(body)
}

/// Leaves out the parser's message, which can quote the input.
fn malformed(error: serde_json::Error) -> EngineError {
    EngineError::Internal(format!("a stored resource is malformed at column {}", error.column()))
}
