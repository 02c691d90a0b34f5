//! What the routes need of the rest of the node, as traits, so that they can be tried without a cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use cluster::backup::BackupError;
use cluster::error::{InitError, MembershipError};
use cluster::state_machine::ShardId;
use cluster::status::{ClusterId, ClusterStatus};
use cluster::transport::{NodeId, PeerAddress};
use protocol::token::TenantKey;
use routing::command::{Command, IdempotencyKey};
use routing::event::{ConversationView, Receipt};
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::settings::AgentSettings;
use runtime::error::EngineError;
use tokio::sync::mpsc;

use super::auth::{AdminKeys, AuthError, VerifiedToken, Verifier};
use crate::access_log::AccessLogDedup;
use crate::engine::Engine;
use crate::executor::CommandExecutor;
use crate::metadata::{ClusterMetadata, MetadataCommand};
use crate::placement;
use crate::query::{AnyOutput, AnyQuery, Query};

/// The engine, and the cluster beneath it. See [`Engine`] and [`cluster::shards::Shards`] for what each call means.
#[async_trait]
#[allow(missing_docs)]
pub trait Backend: CommandExecutor {
    async fn check_command_size(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<(), EngineError>;
    fn metadata(&self) -> Arc<ClusterMetadata>;
    async fn refresh_metadata(&self) -> Result<(), EngineError>;
    async fn put_tenant(&self, tenant: TenantId, key: Option<IdempotencyKey>, name: String) -> Result<(), EngineError>;
    async fn put_key(&self, tenant: TenantId, key: TenantKey) -> Result<(), EngineError>;
    async fn remove_key(&self, tenant: TenantId, kid: String) -> Result<(), EngineError>;
    async fn update_metadata(&self, command: MetadataCommand) -> Result<(), EngineError>;
    async fn init(&self, nodes: BTreeMap<NodeId, PeerAddress>, shards: u32) -> Result<ClusterId, InitError>;
    fn status(&self) -> ClusterStatus;
    fn local_view(&self, _: TenantId, _: ConversationId) -> Option<ConversationView> {
        None
    }
    async fn wait_for_feed(&self, _tenant: TenantId, _after: u64) -> bool {
        false
    }
    async fn add_node(&self, node: NodeId, address: PeerAddress) -> Result<(), MembershipError>;
    async fn remove_node(&self, node: NodeId) -> Result<(), MembershipError>;
    async fn transfer_leader(&self, shard: ShardId, to: NodeId) -> Result<(), MembershipError>;
    async fn enable_version(&self, to: Option<u16>) -> Result<u16, MembershipError>;
    async fn back_up(&self, shard: ShardId, after: u64) -> Result<BackupStream, BackupError>;
    fn count_rows(&self, shard: ShardId, table: u8, prefix: &[u8]) -> std::io::Result<(u64, u64)>;
}

impl dyn Backend {
    /// Runs a query and returns its output.
    ///
    /// # Errors
    /// See [`crate::engine::Engine::query`].
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, EngineError> {
        Q::unwrap_output(self.query_any(tenant, query.into()).await?)
    }
}

/// Pieces of a backup, as they come.
pub type BackupStream = mpsc::Receiver<std::io::Result<Bytes>>;

#[async_trait]
impl CommandExecutor for Engine {
    async fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<Receipt, EngineError> {
        Engine::command(self, tenant, key, command).await
    }

    async fn query_any(&self, tenant: TenantId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        Engine::query_any(self, tenant, query).await
    }

    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        self.local_agent_settings(tenant, agent)
    }

    fn access_log_dedup(&self) -> Option<&AccessLogDedup> {
        Some(Engine::access_log_dedup(self))
    }
}

#[async_trait]
impl Backend for Engine {
    async fn check_command_size(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<(), EngineError> {
        Engine::check_command_size(self, tenant, key, command).await
    }

    fn metadata(&self) -> Arc<ClusterMetadata> {
        Engine::metadata(self)
    }

    async fn refresh_metadata(&self) -> Result<(), EngineError> {
        Engine::refresh_metadata(self).await
    }

    async fn put_tenant(&self, tenant: TenantId, key: Option<IdempotencyKey>, name: String) -> Result<(), EngineError> {
        Engine::put_tenant(self, tenant, key, name).await
    }

    async fn put_key(&self, tenant: TenantId, key: TenantKey) -> Result<(), EngineError> {
        Engine::put_key(self, tenant, key).await
    }

    async fn remove_key(&self, tenant: TenantId, kid: String) -> Result<(), EngineError> {
        Engine::remove_key(self, tenant, kid).await
    }

    async fn update_metadata(&self, command: MetadataCommand) -> Result<(), EngineError> {
        Engine::update_metadata(self, command).await
    }

    async fn init(&self, nodes: BTreeMap<NodeId, PeerAddress>, shards: u32) -> Result<ClusterId, InitError> {
        self.shards().init(nodes, shards).await
    }

    fn local_view(&self, tenant: TenantId, conversation: ConversationId) -> Option<ConversationView> {
        Engine::local_view(self, tenant, conversation)
    }

    async fn wait_for_feed(&self, tenant: TenantId, after: u64) -> bool {
        Engine::wait_for_feed(self, tenant, after).await
    }

    fn status(&self) -> ClusterStatus {
        self.shards().status()
    }

    async fn add_node(&self, node: NodeId, address: PeerAddress) -> Result<(), MembershipError> {
        let placement = &self.metadata().placement;
        if placement.leaving.contains(&node.0) {
            placement::set_leaving(self, node, false).await?;
        }
        match placement.replicas {
            Some(_) => self.shards().add_node_for_placement(node, address).await,
            None => self.shards().add_node(node, address).await,
        }
    }

    async fn remove_node(&self, node: NodeId) -> Result<(), MembershipError> {
        placement::empty(self, node).await?;
        let removed = self.shards().remove_node(node).await;
        if matches!(removed, Err(MembershipError::QuorumAtRisk { .. })) && self.metadata().placement.replicas.is_some()
        {
            placement::set_leaving(self, node, false).await?;
        }
        removed?;
        // Clients are not sent there any more; the node itself is gone from every shard already.
        if let Err(error) = self
            .propose_metadata(MetadataCommand::RetireNode { node: node.0 })
            .await
        {
            tracing::warn!(%node, %error, "the directory still names a node that was removed");
        }
        Ok(())
    }

    async fn transfer_leader(&self, shard: ShardId, to: NodeId) -> Result<(), MembershipError> {
        self.shards().transfer_leader(shard, to).await
    }

    async fn enable_version(&self, to: Option<u16>) -> Result<u16, MembershipError> {
        self.shards().enable_version(to).await
    }

    async fn back_up(&self, shard: ShardId, after: u64) -> Result<BackupStream, BackupError> {
        let (_, stream) = self.shards().back_up(shard, after).await?;
        Ok(stream)
    }

    fn count_rows(&self, shard: ShardId, table: u8, prefix: &[u8]) -> std::io::Result<(u64, u64)> {
        self.shards().rows().count(shard, table, prefix)
    }
}

/// Checks tokens and API keys.
pub trait Authenticator: Send + Sync + 'static {
    /// What a bearer token proves.
    fn token(&self, bearer: &str) -> Result<VerifiedToken, AuthError>;
    /// The name of the API key.
    fn api_key(&self, key: &str) -> Result<String, AuthError>;
}

/// The authority of a node: keys of tenants from the directory, API keys from the configuration.
pub struct NodeAuthenticator {
    /// How tokens are verified.
    pub verifier: Verifier,
    /// API keys.
    pub admin_keys: AdminKeys,
    /// Where tenants' keys are.
    pub engine: Engine,
}

impl Authenticator for NodeAuthenticator {
    fn token(&self, bearer: &str) -> Result<VerifiedToken, AuthError> {
        self.verifier.verify(bearer, |kid| self.engine.tenant_key(kid))
    }

    fn api_key(&self, key: &str) -> Result<String, AuthError> {
        self.admin_keys.check(key)
    }
}
