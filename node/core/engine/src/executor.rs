//! The interface for running commands and queries, which the engine and its test doubles implement.

use std::sync::Arc;

use futures::future::BoxFuture;
use protocol::limits::PAGE_MAX;
use routing::command::{Command, IdempotencyKey};
use routing::event::Receipt;
use routing::ids::{AgentId, TenantId};
use routing::settings::AgentSettings;
use routing::settings::resources::ResourceVersion;
use runtime::error::EngineError;

use crate::access_log::AccessLogDedup;
use crate::query::{self, AnyOutput, AnyQuery, Query, is_full};
use crate::secrets::Unsealer;

/// An executor of commands and queries: a node's engine, or a test double.
pub trait CommandExecutor: Send + Sync + 'static {
    /// Commits a command and returns its receipt. See [`crate::engine::Engine::command`].
    ///
    /// # Errors
    /// Returns an error if the command is rejected, the cluster is unavailable, or the outcome is unknown.
    fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<Receipt, EngineError>>;
    /// Runs a type-erased query. Callers normally use the typed `query` method of the trait object.
    ///
    /// # Errors
    /// Returns an error if the tenant is unknown, the shard has no leader within the deadline, or the query fails.
    fn query_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>>;
    /// Runs a type-erased query without a read barrier. Callers normally use [`StaleReads`].
    ///
    /// # Errors
    /// See [`crate::engine::Engine::query_stale_any`].
    fn query_stale_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        self.query_any(tenant, query)
    }
    /// Checks that the tenant's shard has enabled log version `needs`. A test double has enabled every version.
    ///
    /// # Errors
    /// See [`crate::engine::Engine::require_version`].
    fn require_version(&self, _tenant: TenantId, _needs: u16) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(std::future::ready(Ok(())))
    }
    /// Returns an agent's settings from local, possibly stale data, or `None` if this node does not know the agent.
    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>>;
    /// Returns an agent's name from local, possibly stale data, or `None` if this node does not know the agent.
    fn agent_name(&self, tenant: TenantId, agent: AgentId) -> Option<String> {
        Some(self.agent_settings(tenant, agent)?.name.clone())
    }
    /// Returns a decryptor of tenants' secrets, or `None` if this executor has no access to them.
    fn secrets(&self) -> Option<Unsealer> {
        None
    }
    /// Returns the cache of recently audited reads, or `None` to audit every read.
    fn access_log_dedup(&self) -> Option<&AccessLogDedup> {
        None
    }
}

impl dyn CommandExecutor {
    /// Runs a query and returns its output.
    ///
    /// # Errors
    /// Returns an error if the tenant is unknown, the shard has no leader within the deadline, or the query fails.
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, EngineError> {
        Q::unwrap_output(self.query_any(tenant, query.into()).await?)
    }
}

/// An executor whose queries have no read barrier. See [`crate::engine::Engine::query_stale_any`].
pub struct StaleReads(pub Arc<dyn CommandExecutor>);

impl CommandExecutor for StaleReads {
    fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<Receipt, EngineError>> {
        self.0.command(tenant, key, command)
    }

    fn query_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        self.0.query_stale_any(tenant, query)
    }

    fn require_version(&self, tenant: TenantId, needs: u16) -> BoxFuture<'_, Result<(), EngineError>> {
        self.0.require_version(tenant, needs)
    }

    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        self.0.agent_settings(tenant, agent)
    }
}

/// Returns the current version of each of the tenant's resources of `kind`, ordered by name.
///
/// # Errors
/// Returns an error if the tenant is unknown or a query fails.
pub fn list_resources<'a>(
    core: &'a dyn CommandExecutor,
    tenant: TenantId,
    kind: &'a str,
) -> BoxFuture<'a, Result<Vec<ResourceVersion>, EngineError>> {
    Box::pin(async move {
        let mut all: Vec<ResourceVersion> = Vec::new();
        loop {
            let (kind, limit) = (kind.to_owned(), PAGE_MAX);
            let after = all.last().map_or_else(String::new, |last| last.resource.name.clone());
            let found = core.query(tenant, query::Resources { kind, after, limit }).await?;
            let is_last = !is_full(&found, limit);
            all.extend(found);
            if is_last {
                return Ok(all);
            }
        }
    })
}
