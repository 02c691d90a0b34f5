//! Finds the key with which this node encrypts a tenant's commands. See [`crate::store::log_encryption`].

use std::sync::Arc;

use cluster::state_machine::ShardId;
use routing::command::Command;
use routing::ids::TenantId;
use routing::rejection::Rejection;
use runtime::error::EngineError;

use super::{Engine, Submission, encoded};
use crate::query;
use crate::store::log_encryption::{COMPACT_SINCE, LogCipher};

impl Engine {
    /// Returns the cipher of the tenant's log key. A node without a replica asks the leader once.
    pub(super) async fn log_cipher(&self, tenant: TenantId, shard: ShardId) -> Result<Arc<LogCipher>, EngineError> {
        match self.cached_log_cipher(tenant, shard) {
            Some(cipher) => Ok(cipher),
            None => Box::pin(self.prepare_log_cipher(tenant, shard)).await,
        }
    }

    /// Returns the result of [`Self::log_cipher`], unless that may have to wait.
    pub(super) fn cached_log_cipher(&self, tenant: TenantId, shard: ShardId) -> Option<Arc<LogCipher>> {
        let is_current =
            |cipher: &Arc<LogCipher>| cipher.is_compact() || self.inner.shards.version(shard) < COMPACT_SINCE;
        self.inner.log_ciphers.get(tenant).filter(is_current)
    }

    async fn prepare_log_cipher(&self, tenant: TenantId, shard: ShardId) -> Result<Arc<LogCipher>, EngineError> {
        let cipher = match self.inner.log_ciphers.get(tenant) {
            Some(cipher) => cipher,
            None => self.load_log_cipher(tenant, shard).await?,
        };
        // Without a replica, this node knows only the version of other shards, which may be ahead of the tenant's.
        let may_be_enabled = self.inner.shards.version(shard) >= COMPACT_SINCE;
        if may_be_enabled && self.require_version(tenant, COMPACT_SINCE).await.is_ok() {
            cipher.enable_compact();
        }
        Ok(cipher)
    }

    async fn load_log_cipher(&self, tenant: TenantId, shard: ShardId) -> Result<Arc<LogCipher>, EngineError> {
        let (ciphers, state) = (&self.inner.log_ciphers, self.inner.replicas.state(shard));
        if let Some(cipher) = state.and_then(|state| ciphers.get_or_load(tenant, &state)) {
            return Ok(cipher);
        }
        let mut key = self.query(tenant, query::LogKey).await?;
        if key.is_none() {
            // The tenant's creation is in progress or was interrupted. Its data must not enter the log unencrypted.
            let command = Command::InitializeKeys { seed: rand::random() };
            let bytes = encoded(tenant, None, command, self.inner.shards.version(shard))?;
            match self.submit(tenant, Submission::new(shard, true), bytes).await {
                Ok(_) | Err(EngineError::Rejected(Rejection::AlreadyExists { .. })) => {}
                Err(error) => return Err(error),
            }
            key = self.query(tenant, query::LogKey).await?;
        }
        let key = key.ok_or_else(|| EngineError::Internal("the tenant has no encryption keys".to_owned()))?;
        Ok(ciphers.insert(tenant, &key))
    }
}
