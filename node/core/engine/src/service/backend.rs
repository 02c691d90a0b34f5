//! Traits that separate the HTTP handlers from the rest of the node, so that handlers can be tested without a cluster.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use cluster::backup::BackupError;
use cluster::error::{InitError, MembershipError};
use cluster::load::LoadSurvey;
use cluster::state_machine::ShardId;
use cluster::status::{ClusterId, ClusterStatus, NodeHealth};
use cluster::transport::{NodeId, PeerAddress};
use futures::future::BoxFuture;
use protocol::token::{KeyAlgorithm, TenantKey};
use routing::command::{Command, IdempotencyKey};
use routing::event::{ConversationView, Receipt};
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::platform::archive::ArchiveObject;
use routing::settings::AgentSettings;
use runtime::encryption::{DataKey, Keyring};
use runtime::error::EngineError;
use tokio::sync::mpsc;

use super::auth::{AdminKeys, AuthError, VerifiedToken, Verifier};
use crate::access_log::AccessLogDedup;
use crate::engine::Engine;
use crate::executor::CommandExecutor;
use crate::index::Offer;
use crate::metadata::{ClusterMetadata, METADATA_SHARD, MetadataCommand, TenantMove};
use crate::placement;
use crate::query::{AnyOutput, AnyQuery, Query};
use crate::secrets::Unsealer;
use crate::store::tenant_rows;
use crate::traffic::TrafficSurvey;

/// The engine and cluster operations that routes use. [`Engine`] implements it, and tests substitute an in-memory
/// version.
pub trait Backend: CommandExecutor {
    /// Checks that a command fits into the Raft log, without proposing it.
    ///
    /// # Errors
    /// Returns an error if the command is too large or needs a cluster upgrade that is not finalized, the tenant is
    /// unknown, or the cluster is unavailable.
    fn check_command_size(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<(), EngineError>>;
    /// Returns this node's copy of the cluster metadata, which may lag behind the leader's.
    fn metadata(&self) -> Arc<ClusterMetadata>;
    /// Brings the local cluster metadata up to date. Call this before treating a failed lookup as final.
    ///
    /// # Errors
    /// Returns an error if the metadata shard has no leader or this node is stopping.
    fn refresh_metadata(&self) -> BoxFuture<'_, Result<(), EngineError>>;
    /// Returns whether this node's copy of the cluster metadata has stopped following the other nodes' copies.
    fn is_metadata_stalled(&self) -> bool {
        false
    }
    /// Creates a tenant, or renames an existing one.
    ///
    /// # Errors
    /// Returns an error if the command is rejected or the cluster is unavailable.
    fn put_tenant(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        name: String,
    ) -> BoxFuture<'_, Result<(), EngineError>>;
    /// Adds or replaces a key that verifies the tenant's tokens.
    ///
    /// # Errors
    /// Returns an error if the tenant is unknown or has too many keys, or if the cluster is unavailable.
    fn put_key(&self, tenant: TenantId, mut key: TenantKey) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            if key.algorithm == KeyAlgorithm::Hs256 {
                key.material = self.ensure_data_key(tenant).await?.seal(&key.material);
            }
            self.update_metadata(MetadataCommand::PutKey { tenant, key }).await
        })
    }
    /// Returns the operator's encryption keys on this node.
    fn keyring(&self) -> &Keyring;
    /// Returns a decryptor of tenants' secrets.
    fn unsealer(&self) -> Unsealer {
        Unsealer {
            metadata: self.metadata(),
            keyring: self.keyring().clone(),
        }
    }
    /// Returns a tenant's data key, creating it on first use.
    ///
    /// # Errors
    /// Returns an error if this node lacks the operator's key, the tenant is unknown, or the cluster is unavailable.
    fn ensure_data_key(&self, tenant: TenantId) -> BoxFuture<'_, Result<Arc<DataKey>, EngineError>> {
        Box::pin(async move {
            let metadata = self.metadata();
            if !metadata.data_keys.contains_key(&tenant) {
                let key = self.keyring().generate(tenant);
                // A node that was started without the cluster's key must not store an unprotected data key.
                if key.wrapped_by.is_none() && metadata.data_keys.values().any(|other| other.wrapped_by.is_some()) {
                    tracing::error!(%tenant, "cannot create a data key, because `encryption.keys` is empty on this node");
                    runtime::metrics::unseal_failure("key_unavailable");
                    return Err(EngineError::EncryptionKeyUnavailable);
                }
                let replaces = None;
                self.update_metadata(MetadataCommand::PutDataKey { tenant, key, replaces })
                    .await?;
            }
            self.unsealer().data_key(tenant)
        })
    }
    /// Removes the tenant's token key with the ID `kid`.
    ///
    /// # Errors
    /// Returns an error if the tenant has no such key or the cluster is unavailable.
    fn remove_key(&self, tenant: TenantId, kid: String) -> BoxFuture<'_, Result<(), EngineError>>;
    /// Changes the cluster metadata and waits until the change is visible on this node.
    ///
    /// # Errors
    /// Returns an error if the command is rejected or the metadata shard is unavailable.
    fn update_metadata(&self, command: MetadataCommand) -> BoxFuture<'_, Result<(), EngineError>>;
    /// Creates a cluster from `nodes` with the given number of shards, and returns its ID.
    ///
    /// # Errors
    /// Returns an error if this node is not in `nodes`, a node is unreachable, incompatible or in another cluster, or a
    /// shard fails to start.
    fn init(&self, nodes: BTreeMap<NodeId, PeerAddress>, shards: u32) -> BoxFuture<'_, Result<ClusterId, InitError>>;
    /// Returns this node's view of the cluster's members and shards.
    fn status(&self) -> ClusterStatus;
    /// Returns the time of each promotion of a standby site, in Unix milliseconds.
    fn promotions(&self) -> Vec<u64> {
        Vec::new()
    }
    /// Returns the number of the current [timeline](crate::sites), which increases with each restore or promotion.
    fn current_timeline(&self) -> u64 {
        let metadata = self.metadata();
        let restores = &metadata.restores;
        restores.number(restores.count() + self.promotions().len())
    }
    /// Returns a number that tells a transcript entry of `at_ms`, in Unix milliseconds, apart from a lost entry with the
    /// same sequence number. Include it in keys by which other systems drop repeated requests. It is 0 for an entry from
    /// before the first restore or promotion.
    fn entry_salt(&self, at_ms: u64) -> u64 {
        crate::sites::entry_salt(&self.metadata(), &self.promotions(), at_ms)
    }
    /// Returns the converter for a tenant's feed events and cursors.
    fn feed(&self, tenant: TenantId) -> crate::feed::Feed {
        let restores = self.metadata().restores.clone();
        crate::feed::Feed::of(tenant, self.status().cluster, self.promotions()).with_restores(restores)
    }
    /// Asks every node for its condition. Waits at most four seconds.
    fn survey_health(&self) -> BoxFuture<'_, BTreeMap<NodeId, NodeHealth>> {
        Box::pin(async move { BTreeMap::new() })
    }
    /// Asks every node for the load of its replicas. Waits at most a second.
    fn survey_load(&self) -> BoxFuture<'_, LoadSurvey>;
    /// Asks every node for its tenants' traffic. Waits at most a second.
    fn survey_traffic(&self) -> BoxFuture<'_, TrafficSurvey>;
    /// Returns the highest shard that may hold tenants.
    fn active_shards(&self) -> u32;
    /// Starts to raise the number of tenant shards to `count`.
    ///
    /// # Errors
    /// See [`Engine::add_shards`].
    fn add_shards(&self, count: u32) -> BoxFuture<'_, Result<(), EngineError>>;
    /// Starts a move that an operator has requested.
    ///
    /// # Errors
    /// See [`Engine::start_move`].
    fn start_move(&self, tenant: TenantId, to: ShardId) -> BoxFuture<'_, Result<TenantMove, EngineError>>;
    /// Rolls back a tenant's running move.
    ///
    /// # Errors
    /// See [`Engine::cancel_move`].
    fn cancel_move(&self, tenant: TenantId) -> BoxFuture<'_, Result<TenantMove, EngineError>>;
    /// Returns a possibly stale copy of a conversation from the local replica, or `None` if it is not available
    /// locally.
    fn local_view(&self, _: TenantId, _: ConversationId) -> Option<ConversationView> {
        None
    }
    /// Waits until the tenant's event feed may have events after sequence number `_after`. Returns `false` if waiting
    /// is not possible.
    fn wait_for_feed(&self, _tenant: TenantId, _after: u64) -> BoxFuture<'_, bool> {
        Box::pin(async move { false })
    }
    /// Adds a running node to the cluster, and cancels a pending removal of it.
    ///
    /// # Errors
    /// Returns an error if the node is unreachable, incompatible or in another cluster, a shard has no leader, or a
    /// step times out.
    fn add_node(&self, node: NodeId, address: PeerAddress) -> BoxFuture<'_, Result<(), MembershipError>>;
    /// Moves a node's replicas to other nodes if necessary, removes the node from the cluster and retires its ID.
    ///
    /// # Errors
    /// Returns an error if the removal would put a quorum at risk, a shard has no leader, or a step times out.
    fn remove_node(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipError>>;
    /// Transfers the leadership of a shard to the voter `to`.
    ///
    /// # Errors
    /// Returns an error if `to` is not a voter or does not take over in time, or if the shard has no leader.
    fn transfer_leader(&self, shard: ShardId, to: NodeId) -> BoxFuture<'_, Result<(), MembershipError>>;
    /// Finalizes a rolling upgrade by enabling a log version, which determines the commands that the log may contain.
    /// `to` defaults to the newest supported version. Returns the enabled version.
    ///
    /// # Errors
    /// Returns an error if a node does not support the version or does not respond in time.
    fn enable_version(&self, to: Option<u16>) -> BoxFuture<'_, Result<u16, MembershipError>>;
    /// Starts a backup of a shard that includes only the rows written after log index `after`. Pass 0 for a full
    /// backup.
    ///
    /// # Errors
    /// Returns an error if this node has no up-to-date replica of the shard or the snapshot fails.
    fn back_up(&self, shard: ShardId, after: u64) -> BoxFuture<'_, Result<BackupStream, BackupError>>;
    /// Returns the verified content of an archive object for a backup.
    ///
    /// # Errors
    /// Returns an error if the archive is unavailable, or if the object is missing or corrupt.
    fn backup_object<'a>(
        &'a self,
        tenant: TenantId,
        object: &'a ArchiveObject,
    ) -> BoxFuture<'a, Result<Bytes, EngineError>>;
    /// Offers a checkpoint of this node's embedded index of a tenant, or returns `None` if it has none that is worth
    /// copying. With `may_purge`, it first removes erased text from the files.
    ///
    /// # Errors
    /// Returns an error if the replica or the index is unavailable.
    fn offer_index(&self, _tenant: TenantId, _may_purge: bool) -> BoxFuture<'_, Result<Option<Offer>, EngineError>> {
        Box::pin(async { Ok(None) })
    }
    /// Returns the chunk at `offset` of the file at position `file` in the manifest of an [`Offer`].
    ///
    /// # Errors
    /// Returns [`EngineError::SearchUnavailable`] if the lease has ended, or the file is damaged or has no such byte.
    fn read_offered_index(&self, _lease: u32, _file: u32, _offset: u64) -> BoxFuture<'_, Result<Bytes, EngineError>> {
        Box::pin(async { Err(EngineError::SearchUnavailable) })
    }
    /// Returns the number of local rows in `table` whose keys start with `prefix`, and their size in bytes.
    ///
    /// # Errors
    /// Returns an error if the row store cannot be read.
    fn count_rows(&self, shard: ShardId, table: u8, prefix: &[u8]) -> std::io::Result<(u64, u64)>;
}

impl dyn Backend {
    /// Runs a query and returns its output.
    ///
    /// # Errors
    /// Returns an error if the tenant is unknown, the shard has no leader within the deadline, or the query fails.
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, EngineError> {
        Q::unwrap_output(self.query_any(tenant, query.into()).await?)
    }
}

/// A stream of the chunks of a shard's backup. It ends after the first error.
pub type BackupStream = mpsc::Receiver<std::io::Result<Bytes>>;

impl CommandExecutor for Engine {
    fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<Receipt, EngineError>> {
        Engine::command(self, tenant, key, command)
    }

    fn require_version(&self, tenant: TenantId, needs: u16) -> BoxFuture<'_, Result<(), EngineError>> {
        Engine::require_version(self, tenant, needs)
    }

    fn query_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        Engine::query_any(self, tenant, query)
    }

    fn query_stale_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        Engine::query_stale_any(self, tenant, query)
    }

    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        self.local_agent_settings(tenant, agent)
    }

    fn secrets(&self) -> Option<Unsealer> {
        Some(self.unsealer())
    }

    fn access_log_dedup(&self) -> Option<&AccessLogDedup> {
        Some(Engine::access_log_dedup(self))
    }
}

impl Backend for Engine {
    fn check_command_size(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(Engine::check_command_size(self, tenant, key, command))
    }

    fn metadata(&self) -> Arc<ClusterMetadata> {
        Engine::metadata(self)
    }

    fn refresh_metadata(&self) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(Engine::refresh_metadata(self))
    }

    fn is_metadata_stalled(&self) -> bool {
        self.shards().is_stalled(METADATA_SHARD)
    }

    fn put_tenant(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        name: String,
    ) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(Engine::put_tenant(self, tenant, key, name))
    }

    fn keyring(&self) -> &Keyring {
        Engine::keyring(self)
    }

    fn remove_key(&self, tenant: TenantId, kid: String) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(Engine::remove_key(self, tenant, kid))
    }

    fn update_metadata(&self, command: MetadataCommand) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(Engine::update_metadata(self, command))
    }

    fn init(&self, nodes: BTreeMap<NodeId, PeerAddress>, shards: u32) -> BoxFuture<'_, Result<ClusterId, InitError>> {
        self.shards().init(nodes, shards)
    }

    fn local_view(&self, tenant: TenantId, conversation: ConversationId) -> Option<ConversationView> {
        Engine::local_view(self, tenant, conversation)
    }

    fn wait_for_feed(&self, tenant: TenantId, after: u64) -> BoxFuture<'_, bool> {
        Box::pin(Engine::wait_for_feed(self, tenant, after))
    }

    fn promotions(&self) -> Vec<u64> {
        self.shards().promotions()
    }

    fn status(&self) -> ClusterStatus {
        self.shards().status()
    }

    fn add_node(&self, node: NodeId, address: PeerAddress) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            let placement = &self.metadata().placement;
            if placement.leaving.contains(&node.0) {
                placement::set_leaving(self, node, false).await?;
            }
            // A shard that is added meanwhile may have been founded without the node.
            loop {
                let shards = self.shards().all_shards();
                match placement.replicas {
                    Some(_) => self.shards().add_node_for_placement(node, address.clone()).await?,
                    None => self.shards().add_node(node, address.clone()).await?,
                }
                if shards == self.shards().all_shards() {
                    return Ok(());
                }
            }
        })
    }

    fn remove_node(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            placement::empty(self, node).await?;
            // A shard that is added meanwhile may have been founded with the node.
            let removed = loop {
                let shards = self.shards().all_shards();
                let removed = self.shards().remove_node(node).await;
                if removed.is_err() || shards == self.shards().all_shards() {
                    break removed;
                }
            };
            if matches!(removed, Err(MembershipError::QuorumAtRisk { .. }))
                && self.metadata().placement.replicas.is_some()
            {
                placement::set_leaving(self, node, false).await?;
            }
            removed?;
            // The node has already left every shard. This stops redirecting clients to it and retires its ID.
            if let Err(error) = self
                .propose_metadata(MetadataCommand::RetireNode { node: node.0 })
                .await
            {
                tracing::warn!(%node, %error, "failed to delete the removed node from the cluster metadata");
            }
            Ok(())
        })
    }

    fn transfer_leader(&self, shard: ShardId, to: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        self.shards().transfer_leader(shard, to)
    }

    fn survey_traffic(&self) -> BoxFuture<'_, TrafficSurvey> {
        Engine::survey_traffic(self, None)
    }

    fn active_shards(&self) -> u32 {
        Engine::active_shards(self)
    }

    fn add_shards(&self, count: u32) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(Engine::add_shards(self, count))
    }

    fn start_move(&self, tenant: TenantId, to: ShardId) -> BoxFuture<'_, Result<TenantMove, EngineError>> {
        Box::pin(async move { Engine::start_move(self, tenant, to, "manual".to_owned()).await })
    }

    fn cancel_move(&self, tenant: TenantId) -> BoxFuture<'_, Result<TenantMove, EngineError>> {
        Box::pin(Engine::cancel_move(self, tenant))
    }

    fn survey_health(&self) -> BoxFuture<'_, BTreeMap<NodeId, NodeHealth>> {
        self.shards().survey_health()
    }

    fn survey_load(&self) -> BoxFuture<'_, LoadSurvey> {
        self.shards().survey_load()
    }

    fn enable_version(&self, to: Option<u16>) -> BoxFuture<'_, Result<u16, MembershipError>> {
        self.shards().enable_version(to)
    }

    fn back_up(&self, shard: ShardId, after: u64) -> BoxFuture<'_, Result<BackupStream, BackupError>> {
        Box::pin(self.stream_backup(shard, after))
    }

    fn backup_object<'a>(
        &'a self,
        tenant: TenantId,
        object: &'a ArchiveObject,
    ) -> BoxFuture<'a, Result<Bytes, EngineError>> {
        Box::pin(self.object_for_backup(tenant, object))
    }

    fn offer_index(&self, tenant: TenantId, may_purge: bool) -> BoxFuture<'_, Result<Option<Offer>, EngineError>> {
        Box::pin(Engine::offer_index(self, tenant, may_purge))
    }

    fn read_offered_index(&self, lease: u32, file: u32, offset: u64) -> BoxFuture<'_, Result<Bytes, EngineError>> {
        Box::pin(Engine::read_offered_index(self, lease, file, offset))
    }

    fn count_rows(&self, shard: ShardId, table: u8, prefix: &[u8]) -> std::io::Result<(u64, u64)> {
        let metadata = self.metadata();
        let (table, prefix) = match tenant_rows::tenant_of(prefix).and_then(|tenant| metadata.tenants.get(&tenant)) {
            Some(record) => tenant_rows::locate(record.tenant, record.epoch, table, prefix),
            None => (table, prefix.into()),
        };
        self.shards().rows().count(shard, table, &prefix)
    }
}

/// A verifier of bearer tokens and admin API keys.
pub trait Authenticator: Send + Sync + 'static {
    /// Verifies a bearer token and returns its claims.
    ///
    /// # Errors
    /// Returns an [`AuthError`] if the token is malformed, its key is unknown, or its signature, validity period or
    /// claims are invalid.
    fn token(&self, bearer: &str) -> Result<VerifiedToken, AuthError>;
    /// Verifies an admin API key and returns its configured name.
    ///
    /// # Errors
    /// Returns an [`AuthError`] if the key is empty or unknown.
    fn api_key(&self, key: &str) -> Result<String, AuthError>;
}

/// The production [`Authenticator`]. It takes token keys from the cluster metadata and API keys from the node's
/// configuration.
pub struct NodeAuthenticator {
    /// The verifier of token signatures and claims.
    pub verifier: Verifier,
    /// The admin API keys from the node's configuration.
    pub admin_keys: AdminKeys,
    /// The engine, which provides the tenants' token keys.
    pub engine: Engine,
}

impl Authenticator for NodeAuthenticator {
    fn token(&self, bearer: &str) -> Result<VerifiedToken, AuthError> {
        self.verifier.verify_stored(bearer, &self.engine.unsealer())
    }

    fn api_key(&self, key: &str) -> Result<String, AuthError> {
        self.admin_keys.check(key)
    }
}
