//! The interface for running commands and queries, which the engine and its test doubles implement.

use std::sync::Arc;

use async_trait::async_trait;
use protocol::limits::PAGE_MAX;
use routing::command::{Command, IdempotencyKey};
use routing::event::Receipt;
use routing::ids::{AgentId, TenantId};
use routing::resources::ResourceVersion;
use routing::settings::AgentSettings;
use runtime::error::EngineError;

use crate::access_log::AccessLogDedup;
use crate::query::{self, AnyOutput, AnyQuery, Query, is_full};

/// Carries out commands and answers queries: a node's engine, or what tests put in its place.
#[async_trait]
pub trait CommandExecutor: Send + Sync + 'static {
    /// [`crate::engine::Engine::command`].
    async fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<Receipt, EngineError>;
    /// [`crate::engine::Engine::query_any`]. Callers use the typed `query` method of the trait object.
    async fn query_any(&self, tenant: TenantId, query: AnyQuery) -> Result<AnyOutput, EngineError>;
    /// An agent, as far as this node knows.
    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>>;
    /// How an agent is called, as far as this node knows.
    fn agent_name(&self, tenant: TenantId, agent: AgentId) -> Option<String> {
        Some(self.agent_settings(tenant, agent)?.name.clone())
    }
    /// What staff has looked at lately; `None`: nobody keeps that, and each look is noted.
    fn access_log_dedup(&self) -> Option<&AccessLogDedup> {
        None
    }
}

impl dyn CommandExecutor {
    /// Runs a query and returns its output.
    ///
    /// # Errors
    /// See [`crate::engine::Engine::query`].
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, EngineError> {
        Q::unwrap_output(self.query_any(tenant, query.into()).await?)
    }
}

/// All resources of a kind, by name.
pub async fn list_resources(
    core: &dyn CommandExecutor,
    tenant: TenantId,
    kind: &str,
) -> Result<Vec<ResourceVersion>, EngineError> {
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
}
