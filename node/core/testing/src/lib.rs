//! An in-memory node for the tests of feature crates.
//!
//! [`TestNode`] serves the core API and the given features over the real routing state machine. Requests go directly to
//! the routers, without a network.
//!
//! There is no Raft, disk storage, actor or queue manager. Tests make offers with [`TestNode::offer`], and queries such
//! as the queue position return fixed values. Most helpers panic on failure.
//!
//! # Examples
//!
//! ```no_run
//! use testing::{TestNode, customer};
//!
//! # async fn run() {
//! let node = TestNode::new(Vec::new()).await;
//! let id = node.waiting_conversation().await;
//! let response = node.get(&format!("/v1/conversations/{id}"), &customer("ann")).await;
//! assert!(response.status.is_success());
//! # }
//! ```

mod accounts;
mod archived;
mod credentials;
mod search_index;
pub mod uploads;

use std::any::{Any, TypeId};
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

use api::ApiFeature;
use api::drain::{DrainAction, DrainResponse};
use api::health::{NodeControl, Readiness};
use api::router::{RouteTable, Routers};
use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, Request, StatusCode};
use bytes::Bytes;
use cluster::backup::BackupError;
use cluster::error::{InitError, MembershipError};
use cluster::load::LoadSurvey;
use cluster::state_machine::{Row, ShardId};
use cluster::status::{ClusterId, ClusterStatus};
use cluster::storage::{Eviction, RowStore, RowVersion};
use cluster::transport::{NodeId, PeerAddress};
use cluster::version::Versions;
use engine::AppState;
use engine::Feature;
use engine::access_log::AccessLogDedup;
use engine::engine::encoded;
use engine::executor::CommandExecutor;
use engine::index::Indexer;
use engine::metadata::{ClusterMetadata, MetadataCommand, MetadataReply, TenantMove, TenantRecord};
use engine::query::{
    self, AnyOutput, AnyQuery, LocalReader, Query, QueueAvailability, RoutingExplanation, SpareCapacity, WaitStatus,
};
use engine::restore::Restorer;
use engine::secrets::Unsealer;
use engine::service::auth::{AdminKeys, AuthError, VerifiedToken, Verifier};
use engine::service::backend::{Authenticator, Backend, BackupStream};
use engine::store::state_machine::{self, SharedState};
use engine::store::tables::Encryptor;
use engine::traffic::TrafficSurvey;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use protocol::token::{Grant, KeyAlgorithm, Role, SigningKey, TenantKey, issue_token, unix_now_s};
use routing::command::{Command, Envelope, Explanation, IdempotencyKey, VERSION, WaitEstimate};
use routing::event::Receipt;
use routing::ids::{AgentId, Channel, ConversationId, Epoch, QueueId, TenantId};
use routing::settings::{AgentSettings, Capacity, ChannelCapacity, Classification, QueueSettings};
use routing::state::State;
use runtime::config::{AdminKey, AuthSettings};
use runtime::encryption::Keyring;
use runtime::error::EngineError;
use runtime::rate_limit::RateLimiter;
use serde_json::{Value, json};
use tower::ServiceExt;

pub use self::archived::TestArchive;
pub use self::credentials::TestSession;

/// The tenant that the test helpers use by default.
pub const OWN_TENANT: TenantId = TenantId(1);
/// A second tenant with the same setup, for testing tenant isolation.
pub const OTHER_TENANT: TenantId = TenantId(2);
/// The ID of the `support` queue. Both test tenants use the same ID for their own queue.
pub const QUEUE: QueueId = QueueId(7);
/// The ID of the test agent `aiko`, who is a member of [`QUEUE`].
pub const AIKO: AgentId = AgentId(11);
/// The ID of the test agent `bert`, who belongs to no queue.
pub const BERT: AgentId = AgentId(12);
/// The ID of the test supervisor `sue`, who belongs to no queue.
pub const SUE: AgentId = AgentId(13);
/// The key that the test node's admin API accepts.
pub const API_KEY: &str = "an-api-key-of-the-tests-only-0001";
/// The test node's `auth.public_url`.
pub const PUBLIC_URL: &str = "https://kaiwa.example";

fn secret(tenant: TenantId) -> String {
    format!("secret-of-a-tenant-in-tests-only-{}", { tenant.0 })
}

fn kid(tenant: TenantId) -> String {
    format!("key-{}", { tenant.0 })
}

/// Returns a token signed with a test tenant's key that expires at `expires_at_s`, in seconds since the Unix epoch.
pub fn token_until(tenant: TenantId, role: Role, subject: &str, expires_at_s: u64) -> String {
    let grant = Grant {
        not_before_s: unix_now_s() - 3_600,
        ..Grant::new(tenant, role, subject, expires_at_s)
    };
    issue_token(&kid(tenant), &SigningKey::Hs256(secret(tenant)), &grant).unwrap()
}

/// Returns a token signed with a test tenant's key that is valid for ten minutes.
pub fn token(tenant: TenantId, role: Role, subject: &str) -> String {
    token_until(tenant, role, subject, unix_now_s() + 600)
}

/// Returns a token for the customer `name` in [`OWN_TENANT`].
pub fn customer(name: &str) -> String {
    token(OWN_TENANT, Role::Customer, name)
}

/// Returns a token for the customer `name` in [`OWN_TENANT`], with the JSON object `attributes` as its claim of that name.
pub fn customer_with_attributes(name: &str, attributes: Value) -> String {
    let grant = Grant {
        attributes: serde_json::from_value(attributes).unwrap(),
        ..Grant::new(OWN_TENANT, Role::Customer, name, unix_now_s() + 600)
    };
    issue_token(&kid(OWN_TENANT), &SigningKey::Hs256(secret(OWN_TENANT)), &grant).unwrap()
}

/// Returns a token for the agent `name` in [`OWN_TENANT`].
pub fn agent(name: &str) -> String {
    token(OWN_TENANT, Role::Agent, name)
}

/// Returns the default budgets. Loopback is exempt, so they apply only to requests with a `ClientAddress` extension.
fn default_budgets() -> runtime::budgets::Budgets {
    let text = "[node]\nid = 1\ndata_dir = '/d'\n[tls]\ninsecure_plaintext = true\n[abuse]\nexempt = ['127.0.0.0/8']\n";
    let config = runtime::config::NodeConfig::parse("test", text, Vec::new()).unwrap();
    runtime::budgets::Budgets::new(&config)
}

/// Returns a token for the supervisor `sue` in [`OWN_TENANT`].
pub fn supervisor() -> String {
    token(OWN_TENANT, Role::Supervisor, "sue")
}

/// A snapshot of the test backend: its serialized routing state and a copy of its key-value store. Created by
/// [`InMemoryBackend::save_state`].
pub type StoredState = (Vec<u8>, Rows);

/// The contents of the in-memory key-value store, keyed by table number and key.
pub type Rows = BTreeMap<(u8, Vec<u8>), Bytes>;

/// A test backend that applies commands directly to an in-memory routing state, without replication.
pub struct InMemoryBackend {
    /// The routing state of all tenants.
    pub state: SharedState,
    rows: InMemoryRowStore,
    directory: Mutex<ClusterMetadata>,
    /// Token signing keys that are hidden to simulate stale cluster metadata. The next metadata refresh makes them
    /// visible again.
    known_elsewhere: Mutex<BTreeMap<(TenantId, String), TenantKey>>,
    /// An error to inject. While it is set, commands, queries and metadata refreshes fail with it.
    pub fails_with: Mutex<Option<EngineError>>,
    /// An error with which only commands fail.
    pub refuses_commands: Mutex<Option<EngineError>>,
    /// Set this to simulate losing the Raft leader right after the next command. Later requests then fail with
    /// `NoLeader`.
    pub last_command: AtomicBool,
    /// The start time of the simulated clock, in milliseconds. Each command's timestamp is this value plus its log
    /// index.
    pub began_ms: AtomicU64,
    /// Set this to simulate a cluster whose upgrade is not finalized. `None` means the newest log version. The state enters
    /// that version with the next command, and never goes back.
    pub older_version: Mutex<Option<u16>>,
    /// A command that another node commits just before the next one, to simulate a race.
    pub overtaking_command: Mutex<Option<Command>>,
    /// The number of queries so far, for tests of what an operation costs.
    pub queries: AtomicU64,
    access_log_dedup: AccessLogDedup,
    indexer: Mutex<Option<Arc<Indexer>>>,
    keyring: Keyring,
    archive: archived::ArchiveReads,
}

impl InMemoryBackend {
    fn log_version(&self) -> u16 {
        self.older_version.lock().unwrap_or(VERSION)
    }

    fn apply(&self, tenant: TenantId, key: Option<IdempotencyKey>, command: Command) -> Result<Receipt, EngineError> {
        if let Some(error) = self.fails_with.lock().clone() {
            return Err(error);
        }
        if let Some(error) = self.refuses_commands.lock().clone() {
            return Err(error);
        }
        encoded(tenant, key.clone(), command.clone(), self.log_version())?;
        let mut state = self.state.write();
        state.enter(self.log_version());
        let envelope = Envelope {
            schema: routing::command::COMMAND_SCHEMA,
            tenant,
            key,
            command,
        };
        let (index, mut events) = (state.index() + 1, Vec::new());
        let result = state.apply(
            index,
            self.began_ms.load(Ordering::Relaxed) + index,
            &envelope,
            &mut events,
        );
        self.rows.take(
            index,
            state_machine::rows(&events, index, &state, &mut Encryptor::default()),
        );
        result.map_err(EngineError::Rejected)
    }

    /// Returns a handle to the in-memory key-value store that commands write to.
    pub fn row_store(&self) -> Arc<dyn RowStore> {
        Arc::new(self.rows.clone())
    }

    /// Returns a reader of the state, the key-value store and the archive.
    pub fn reader(&self) -> LocalReader {
        let pool = self.archive.pool.lock();
        pool.reader(self.state.clone(), self.row_store(), ShardId(1))
    }

    /// Returns a copy of the routing state and key-value store for [`Self::restore_state`]. Cluster metadata is not
    /// included.
    pub fn save_state(&self) -> StoredState {
        let mut bytes = Vec::new();
        self.state.read().capture().write(&mut bytes).unwrap();
        (bytes, self.rows.0.lock().clone())
    }

    /// Replaces the routing state and key-value store with a copy from [`Self::save_state`].
    pub fn restore_state(&self, (bytes, rows): &StoredState) {
        *self.state.write() = State::read(&mut &bytes[..]).unwrap();
        *self.rows.0.lock() = rows.clone();
        *self.indexer.lock() = None;
    }

    /// Replaces the cluster metadata with a copy from [`Self::rows_hash`].
    pub fn restore_metadata(&self, metadata: &ClusterMetadata) {
        self.directory.lock().clone_from(metadata);
    }

    /// Simulates a node with stale cluster metadata by hiding all token signing keys until the next metadata refresh.
    pub fn forget_keys(&self) {
        *self.known_elsewhere.lock() = std::mem::take(&mut self.directory.lock().keys);
    }

    /// Returns a hash of the routing state and a copy of the cluster metadata, for checking that a request changed
    /// nothing.
    pub fn rows_hash(&self) -> (u64, ClusterMetadata) {
        (self.state.read().rows_hash(), self.directory.lock().clone())
    }
}

/// The log index that wrote each row.
type RowIndexes = BTreeMap<(u8, Vec<u8>), u64>;

#[derive(Clone, Default)]
struct InMemoryRowStore(Arc<Mutex<Rows>>, Arc<Mutex<RowIndexes>>);

impl InMemoryRowStore {
    fn take(&self, index: u64, rows: Vec<Row>) {
        let mut kept = self.0.lock();
        for Row { table, key, value } in rows {
            self.1.lock().insert((table, key.clone()), index);
            match value {
                Some(value) => _ = kept.insert((table, key), value),
                None => _ = kept.remove(&(table, key)),
            }
        }
    }
}

/// Implements only the key-value operations that queries need. The other operations do nothing.
impl RowStore for InMemoryRowStore {
    fn get(&self, _: ShardId, table: u8, key: &[u8]) -> io::Result<Option<Bytes>> {
        Ok(self.0.lock().get(&(table, key.to_vec())).cloned())
    }

    fn written_at(&self, _: ShardId, table: u8, key: &[u8]) -> io::Result<Option<u64>> {
        Ok(self.1.lock().get(&(table, key.to_vec())).copied())
    }

    fn scan(
        &self,
        _: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<(Vec<u8>, Bytes)>> {
        let kept = self.0.lock();
        let found = kept.range((table, from.to_vec())..(table, until.to_vec()).max((table, from.to_vec())));
        Ok(found
            .take(limit)
            .map(|((_, key), value)| (key.clone(), value.clone()))
            .collect())
    }

    fn write(&self, _: ShardId, index: u64, rows: Vec<Row>) -> io::Result<()> {
        self.take(index, rows);
        Ok(())
    }

    fn barrier(&self, _: ShardId, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn durable_index(&self, _: ShardId) -> io::Result<u64> {
        Ok(u64::MAX)
    }

    fn export(
        &self,
        _: ShardId,
        _: u64,
        _: u64,
        _: Option<Vec<u8>>,
        _: usize,
    ) -> io::Result<(Vec<u8>, Option<Vec<u8>>)> {
        Ok(Default::default())
    }

    fn import(&self, _: ShardId, _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn clear(&self, _: ShardId) -> io::Result<()> {
        Ok(())
    }

    fn forget_runs(&self, _: ShardId, _: u8, _: &[u8], _: &[u8]) -> io::Result<()> {
        Ok(())
    }

    fn versions(
        &self,
        shard: ShardId,
        table: u8,
        from: &[u8],
        until: &[u8],
        limit: usize,
    ) -> io::Result<Vec<RowVersion>> {
        let rows = self.scan(shard, table, from, until, limit)?;
        let indexes = self.1.lock();
        let versions = rows.into_iter().map(|(key, _)| RowVersion {
            index: indexes.get(&(table, key.clone())).copied().unwrap_or(u64::MAX),
            key,
            is_deleted: false,
        });
        Ok(versions.collect())
    }

    fn evict_all(&self, _: ShardId, evictions: &[Eviction]) -> io::Result<usize> {
        let (mut rows, indexes) = (self.0.lock(), self.1.lock());
        let before = rows.len();
        for eviction in evictions {
            rows.retain(|row, _| {
                let is_old = indexes.get(row).is_some_and(|index| *index <= eviction.up_to_index);
                !(is_old && row.0 == eviction.table && row.1.starts_with(&eviction.prefix))
            });
        }
        Ok(before - rows.len())
    }

    fn bytes(&self) -> u64 {
        0
    }
}

impl CommandExecutor for InMemoryBackend {
    fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<Receipt, EngineError>> {
        Box::pin(async move {
            if !self.directory.lock().tenants.contains_key(&tenant) {
                return Err(EngineError::UnknownTenant);
            }
            // As during a real commit, concurrent requests make progress meanwhile.
            tokio::task::yield_now().await;
            let overtaking = self.overtaking_command.lock().take();
            if let Some(command) = overtaking {
                self.apply(tenant, None, command)
                    .expect("the overtaking command applies");
            }
            let restorer = Restorer::of(&command);
            let submit = || std::future::ready(self.apply(tenant, key.clone(), command.clone()));
            let first = submit().await;
            let done = restorer.finish(self, tenant, first, submit).await;
            if self.last_command.swap(false, Ordering::Relaxed) {
                *self.fails_with.lock() = Some(EngineError::NoLeader);
            }
            done
        })
    }

    fn require_version(&self, _: TenantId, needs: u16) -> BoxFuture<'_, Result<(), EngineError>> {
        let on = self.log_version();
        let result = (needs <= on)
            .then_some(())
            .ok_or(EngineError::NotSwitchedOn { needs, on });
        Box::pin(std::future::ready(result))
    }

    fn query_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        Box::pin(async move {
            if let Some(error) = self.fails_with.lock().clone() {
                return Err(error);
            }
            self.require_version(tenant, query.since()).await?;
            self.queries.fetch_add(1, Ordering::Relaxed);
            if query.uses_index() {
                return self.indexer().answer(self, tenant, &query).await;
            }
            // Return fixed values for the queries that would need a queue manager.
            let estimate = WaitEstimate {
                p50_ms: 40_000,
                p90_ms: 90_000,
            };
            if let Some(query::Availability { classification, .. }) = query::Availability::from_any(&query) {
                let prospect = self.state.read().preview_admission(tenant, &classification.queues, 0);
                let prospect = prospect.ok_or(EngineError::UnknownTenant)?;
                let is_open = prospect.queue.is_some() && prospect.open;
                return Ok(query::Availability::wrap_output(QueueAvailability {
                    staffed: is_open,
                    estimate: is_open.then_some(estimate),
                    prospect,
                }));
            }
            let capacity = |_: &query::QueueCapacity| {
                Some(SpareCapacity {
                    open: true,
                    free: 3,
                    ..SpareCapacity::default()
                })
            };
            let position = |_: &query::QueuePosition| {
                Some(WaitStatus {
                    position: 3,
                    estimate: Some(estimate),
                })
            };
            let explanation = |_: &query::Explain| RoutingExplanation {
                position: Some(1),
                removed: vec![("presence".to_owned(), 2)],
                summary: "no agent is available".to_owned(),
                ..RoutingExplanation::default()
            };
            let canned = query
                .answer_with(capacity)
                .or_else(|| query.answer_with(position))
                .or_else(|| query.answer_with(explanation));
            match canned {
                Some(output) => Ok(output),
                None => self.reader().query_any(tenant, query).await,
            }
        })
    }

    fn secrets(&self) -> Option<Unsealer> {
        Some(self.unsealer())
    }

    fn access_log_dedup(&self) -> Option<&AccessLogDedup> {
        Some(&self.access_log_dedup)
    }

    fn agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        let state = self.state.read();
        Some(state.tenant(tenant)?.agent(agent)?.settings)
    }
}

impl Backend for InMemoryBackend {
    fn check_command_size(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move { encoded(tenant, key, command, VERSION).map(drop) })
    }

    fn metadata(&self) -> Arc<ClusterMetadata> {
        Arc::new(self.directory.lock().clone())
    }

    fn refresh_metadata(&self) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            if let Some(error) = self.fails_with.lock().clone() {
                return Err(error);
            }
            let known_elsewhere = std::mem::take(&mut *self.known_elsewhere.lock());
            self.directory.lock().keys.extend(known_elsewhere);
            Ok(())
        })
    }

    fn put_tenant(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        name: String,
    ) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            self.apply(tenant, key, Command::PutTenant { name: name.clone() })?;
            // The engine also initializes the encryption keys of a new tenant.
            match self.apply(tenant, None, Command::InitializeKeys { seed: [7; 16] }) {
                Ok(_) | Err(EngineError::Rejected(routing::rejection::Rejection::AlreadyExists { .. })) => {}
                Err(error) => return Err(error),
            }
            let place = TenantRecord {
                tenant,
                name,
                shard: 1,
                epoch: 1,
            };
            self.directory.lock().tenants.insert(tenant, place);
            Ok(())
        })
    }

    fn keyring(&self) -> &Keyring {
        &self.keyring
    }

    fn remove_key(&self, tenant: TenantId, kid: String) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            self.directory.lock().keys.remove(&(tenant, kid));
            Ok(())
        })
    }

    fn update_metadata(&self, command: MetadataCommand) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            match self.directory.lock().apply(command) {
                MetadataReply::Refused(rejection) => Err(EngineError::Rejected(rejection)),
                _ => Ok(()),
            }
        })
    }

    fn init(&self, nodes: BTreeMap<NodeId, PeerAddress>, _: u32) -> BoxFuture<'_, Result<ClusterId, InitError>> {
        Box::pin(async move {
            match nodes.contains_key(&NodeId(1)) {
                true => Ok(ClusterId(0xc1)),
                false => Err(InitError::NotAmongNodes(NodeId(1))),
            }
        })
    }

    fn status(&self) -> ClusterStatus {
        ClusterStatus {
            node: NodeId(1),
            cluster: Some(ClusterId(0xc1)),
            nodes: BTreeMap::new(),
            versions: BTreeMap::from([(NodeId(1), Versions::up_to(VERSION))]),
            upgrade: None,
            shards: Vec::new(),
            remote_shards: Default::default(),
            catching_up: Vec::new(),
            repairing: Default::default(),
        }
    }

    fn add_node(&self, node: NodeId, _: PeerAddress) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move { Err(MembershipError::Unreachable(node, "refused".to_owned())) })
    }

    fn count_rows(&self, _: ShardId, table: u8, _: &[u8]) -> std::io::Result<(u64, u64)> {
        Ok((table.into(), 1 << 20))
    }

    fn back_up(&self, shard: ShardId, _: u64) -> BoxFuture<'_, Result<BackupStream, BackupError>> {
        Box::pin(async move { Err(BackupError::NoReplica(shard)) })
    }

    fn backup_object<'a>(
        &'a self,
        tenant: TenantId,
        object: &'a routing::platform::archive::ArchiveObject,
    ) -> BoxFuture<'a, Result<Bytes, EngineError>> {
        Box::pin(async move {
            let content = self.archive.bucket.store.get(tenant, object).await;
            content.map_err(|_| EngineError::ArchiveCorrupt(object.id))
        })
    }

    fn remove_node(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move { Err(MembershipError::UnknownNode(node)) })
    }

    fn survey_traffic(&self) -> BoxFuture<'_, TrafficSurvey> {
        Box::pin(async move { TrafficSurvey::new() })
    }

    fn active_shards(&self) -> u32 {
        1
    }

    fn add_shards(&self, _: u32) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move { Err(EngineError::NoLeader) })
    }

    fn start_move(&self, _: TenantId, _: ShardId) -> BoxFuture<'_, Result<TenantMove, EngineError>> {
        Box::pin(async move { Err(EngineError::NoLeader) })
    }

    fn cancel_move(&self, _: TenantId) -> BoxFuture<'_, Result<TenantMove, EngineError>> {
        Box::pin(async move { Err(EngineError::NoLeader) })
    }

    fn survey_load(&self) -> BoxFuture<'_, LoadSurvey> {
        Box::pin(async move { LoadSurvey::default() })
    }

    fn transfer_leader(&self, shard: ShardId, _: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move { Err(MembershipError::NoLeader(shard)) })
    }

    fn enable_version(&self, to: Option<u16>) -> BoxFuture<'_, Result<u16, MembershipError>> {
        Box::pin(async move { Ok(to.unwrap_or(VERSION)) })
    }
}

struct Keys {
    verifier: Verifier,
    admin_keys: AdminKeys,
    node: Arc<InMemoryBackend>,
}

impl Authenticator for Keys {
    fn token(&self, bearer: &str) -> Result<VerifiedToken, AuthError> {
        self.verifier.verify_stored(bearer, &self.node.unsealer())
    }

    fn api_key(&self, key: &str) -> Result<String, AuthError> {
        self.admin_keys.check(key)
    }
}

/// A fully buffered HTTP response from a [`TestNode`].
#[derive(Debug)]
pub struct TestResponse {
    /// The HTTP status code.
    pub status: StatusCode,
    /// The HTTP response headers.
    pub headers: HeaderMap,
    /// The response body as text.
    pub text: String,
    /// The response body parsed as JSON, or `Null` if it is not valid JSON.
    pub json: Value,
}

impl TestResponse {
    /// Asserts that the response is a well-formed `application/problem+json` error, and returns its HTTP status and
    /// error code.
    #[track_caller]
    pub fn problem(&self) -> (u16, &str) {
        assert_eq!(
            self.header("content-type"),
            Some("application/problem+json"),
            "{self:?}"
        );
        let code = self.json["code"].as_str().expect("the problem has a code");
        assert_eq!(self.json["type"], format!("urn:kaiwa:problem:{code}"));
        assert_eq!(self.json["status"], self.status.as_u16());
        assert!(self.json["title"].is_string() && self.json["detail"].as_str().is_some_and(|d| !d.is_empty()));
        (self.status.as_u16(), code)
    }

    /// Returns the value of a response header, or `None` if it is missing or not ASCII.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers.get(name).and_then(|value| value.to_str().ok())
    }

    /// Asserts that the status is 2xx and returns the JSON body.
    #[track_caller]
    pub fn ok(self) -> Value {
        assert!(self.status.is_success(), "{self:?}");
        self.json
    }
}

/// An in-memory node that serves the public and admin APIs for tests.
pub struct TestNode {
    /// The application state that all request handlers share.
    pub state: AppState,
    /// The in-memory backend, for inspecting state and injecting failures.
    pub node: Arc<InMemoryBackend>,
    /// The authenticator that verifies tokens and admin API keys.
    pub authority: Arc<dyn Authenticator>,
    /// The router of the public API.
    pub public: Router,
    /// The router of the admin API.
    pub admin: Router,
    /// Whether the node reports itself as ready. Tests clear this to make the readiness check fail.
    pub ready: Arc<AtomicBool>,
    /// Whether a request has asked the node to drain.
    pub drained: Arc<AtomicBool>,
}

/// Returns the routes of `features`, which the tests of a process collect only once.
fn route_table(features: &[Arc<dyn Feature>]) -> Arc<RouteTable> {
    static TABLES: Mutex<BTreeMap<Vec<TypeId>, Arc<RouteTable>>> = Mutex::new(BTreeMap::new());
    let types = features.iter().map(|feature| (&**feature as &dyn Any).type_id());
    let mut tables = TABLES.lock();
    let table = tables.entry(types.collect());
    Arc::clone(table.or_insert_with(|| Arc::new(RouteTable::new(features))))
}

impl TestNode {
    /// Creates a node that serves the core API and `features`.
    ///
    /// The node has two tenants. Each has a queue, a fallback rule that routes to it, the agents [`AIKO`] and [`BERT`],
    /// and the supervisor [`SUE`].
    pub async fn new(mut features: Vec<Arc<dyn Feature>>) -> Self {
        let node = Arc::new(InMemoryBackend {
            state: SharedState::default(),
            rows: InMemoryRowStore::default(),
            directory: Mutex::default(),
            known_elsewhere: Mutex::default(),
            fails_with: Mutex::new(None),
            last_command: AtomicBool::new(false),
            began_ms: AtomicU64::new(1_000),
            refuses_commands: Mutex::default(),
            older_version: Mutex::new(Some(1)),
            overtaking_command: Mutex::default(),
            queries: AtomicU64::new(0),
            access_log_dedup: AccessLogDedup::default(),
            indexer: Mutex::default(),
            keyring: Keyring::default(),
            archive: archived::ArchiveReads::default(),
        });
        node.keyring.replace(&[AdminKey {
            name: "test".to_owned(),
            key: "an-encryption-key-of-the-tests-only".to_owned(),
        }]);
        let auth = AuthSettings {
            admin_keys: Vec::new(),
            audience: "kaiwa".to_owned(),
            issuers: Vec::new(),
            leeway_s: 0,
            allowed_origins: Vec::new(),
            public_url: PUBLIC_URL.to_owned(),
        };
        let authority: Arc<dyn Authenticator> = Arc::new(Keys {
            verifier: Verifier::new(&auth),
            admin_keys: AdminKeys::new(&[AdminKey {
                name: "ops".to_owned(),
                key: API_KEY.to_owned(),
            }]),
            node: Arc::clone(&node),
        });
        let (ready, drained) = (Arc::new(AtomicBool::new(true)), Arc::new(AtomicBool::new(false)));
        let (probed, switch) = (Arc::clone(&ready), Arc::clone(&drained));
        let control = NodeControl {
            readiness: Arc::new(move || {
                let reasons = match probed.load(Ordering::Relaxed) {
                    true => Vec::new(),
                    false => vec!["shard 1: no leader".to_owned()],
                };
                Box::pin(async move {
                    Readiness {
                        reasons,
                        is_standby: false,
                    }
                })
            }),
            metrics: Arc::new(|| "kaiwa_ready 1\n".to_owned()),
            reload: Arc::new(|dry_run| match dry_run {
                true => Ok(Vec::new()),
                false => Err("node.toml: 1 configuration error".to_owned()),
            }),
            drain: Arc::new(move |action| {
                match action {
                    DrainAction::Start(_) => switch.store(true, Ordering::Relaxed),
                    DrainAction::Cancel => switch.store(false, Ordering::Relaxed),
                    DrainAction::Inspect => {}
                }
                Box::pin(async { Ok(DrainResponse::default()) })
            }),
            shard_count: 6,
            archive: None,
        };
        features.push(Arc::new(ApiFeature { node: control }));
        let extensions = engine::feature::install_unchecked(&features);
        let state = AppState {
            backend: Arc::clone(&node) as Arc<dyn Backend>,
            authority: Arc::clone(&authority),
            token_claims: (&auth).into(),
            public_url: PUBLIC_URL.into(),
            rates: RateLimiter::new(1_000, 10_000),
            quotas: runtime::quotas::QuotaEnforcer::default(),
            budgets: default_budgets(),
            blocklists: Default::default(),
            classifier: Arc::default(),
            egress: runtime::egress::Egress::allowing_loopback(),
            extensions: Arc::new(extensions),
        };
        let Routers { public, admin } = route_table(&features).routers(&state);
        let rig = Self {
            node,
            authority,
            state,
            public,
            admin,
            ready,
            drained,
        };
        for tenant in [OWN_TENANT, OTHER_TENANT] {
            rig.settle(tenant).await;
        }
        *rig.node.older_version.lock() = None;
        rig
    }

    async fn settle(&self, tenant: TenantId) {
        self.node.put_tenant(tenant, None, "a tenant".to_owned()).await.unwrap();
        let key = TenantKey {
            kid: kid(tenant),
            algorithm: KeyAlgorithm::Hs256,
            material: secret(tenant),
        };
        self.node.put_key(tenant, key).await.unwrap();
        self.run(
            tenant,
            Command::PutQueue {
                queue: QUEUE,
                settings: QueueSettings::named("support"),
            },
        );
        let people = [(AIKO, "aiko", true), (BERT, "bert", false), (SUE, "sue", false)];
        for (agent, name, serves) in people {
            let chat = ChannelCapacity {
                concurrent_max: 5,
                cost: 1,
                exclusive: false,
                interruptible: false,
            };
            let settings = AgentSettings {
                name: name.to_owned(),
                queues: routing::settings::Membership::plain(serves.then_some(QUEUE)),
                capacity: Capacity {
                    total: 5,
                    channels: BTreeMap::from([(Channel("web_chat".to_owned()), chat)]),
                    interruptible: 0,
                    other_channels: false,
                },
                role: if agent == SUE { "supervisor" } else { "agent" }.to_owned(),
                disconnect_grace_ms: 30_000,
                ..AgentSettings::default()
            };
            self.run(tenant, Command::PutAgent { agent, settings });
        }
        let fallback = Some(Classification {
            queues: vec![QUEUE],
            priority: 5,
            ..Classification::default()
        });
        let rules = Vec::new();
        self.run(tenant, Command::PutRules { rules, fallback });
    }

    /// Applies a command directly to the routing state, bypassing the HTTP API. Use this to simulate the node's
    /// internal components, such as the queue manager.
    ///
    /// # Panics
    /// Panics if the command is rejected.
    #[track_caller]
    pub fn run(&self, tenant: TenantId, command: Command) -> Receipt {
        self.node.apply(tenant, None, command).unwrap()
    }

    /// Offers a conversation of [`OWN_TENANT`] to an agent, as the router would. Returns the assignment epoch, which
    /// the agent needs to accept the offer.
    #[track_caller]
    pub fn offer(&self, conversation: &str, agent: AgentId) -> Epoch {
        let offer = Command::Offer {
            conversation: conversation.parse::<ConversationId>().unwrap(),
            agent,
            explanation: Explanation::default(),
        };
        self.run(OWN_TENANT, offer).epoch.unwrap()
    }

    /// Starts a web chat for the customer `ann` and returns the ID of the waiting conversation.
    pub async fn waiting_conversation(&self) -> String {
        let started = self
            .post("/v1/conversations", &customer("ann"), json!({"channel": "web_chat"}))
            .await
            .ok();
        started["receipt"]["conversation"].as_str().unwrap().to_owned()
    }

    /// Starts a web chat for the customer `ann` and assigns it to the agent `aiko`. Returns the conversation's ID and
    /// its assignment epoch, which the agent's requests must include.
    pub async fn assigned_conversation(&self) -> (String, u64) {
        let id = self.waiting_conversation().await;
        let epoch = self.assign(&id).await;
        (id, epoch)
    }

    /// Assigns a waiting conversation to the agent `aiko`, and returns the assignment epoch.
    pub async fn assign(&self, id: &str) -> u64 {
        self.post("/v1/me/sign-in", &agent("aiko"), json!({})).await.ok();
        let Epoch(epoch) = self.offer(id, AIKO);
        let path = format!("/v1/conversations/{id}/offer/accept");
        let receipt = self.post(&path, &agent("aiko"), json!({"epoch": epoch})).await.ok();
        receipt["epoch"].as_u64().unwrap()
    }

    /// Sends a request to `router` and buffers the response, whose body must be UTF-8 and at most 4 MiB.
    pub async fn send(router: &Router, request: Request<Body>) -> TestResponse {
        let response = router.clone().oneshot(request).await.unwrap();
        let (parts, body) = response.into_parts();
        let bytes = axum::body::to_bytes(body, 4 << 20).await.unwrap();
        let text = match parts.headers.contains_key("content-encoding") {
            true => String::new(),
            false => String::from_utf8(bytes.to_vec()).unwrap(),
        };
        TestResponse {
            status: parts.status,
            headers: parts.headers,
            json: serde_json::from_str(&text).unwrap_or(Value::Null),
            text,
        }
    }

    /// Builds an HTTP request with an optional bearer token and an optional JSON body.
    pub fn request(method: &str, path: &str, token: Option<&str>, body: Option<String>) -> Request<Body> {
        let mut request = Request::builder().method(method).uri(path);
        if let Some(token) = token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        if let Some(body) = &body {
            request = request.header("content-type", "application/json");
            request = request.header("content-length", body.len());
        }
        request.body(body.map_or_else(Body::empty, Body::from)).unwrap()
    }

    /// Sends a `GET` request to the public API with a bearer token.
    pub async fn get(&self, path: &str, token: &str) -> TestResponse {
        Self::send(&self.public, Self::request("GET", path, Some(token), None)).await
    }

    /// Sends a `POST` request to the public API with a bearer token and a JSON body.
    pub async fn post(&self, path: &str, token: &str, body: Value) -> TestResponse {
        self.call("POST", path, token, body).await
    }

    /// Sends a request with any HTTP method to the public API, with a bearer token and a JSON body.
    pub async fn call(&self, method: &str, path: &str, token: &str, body: Value) -> TestResponse {
        Self::send(
            &self.public,
            Self::request(method, path, Some(token), Some(body.to_string())),
        )
        .await
    }

    /// Sends a request to the admin API, authenticated with [`API_KEY`].
    pub async fn admin(&self, method: &str, path: &str, body: Option<Value>) -> TestResponse {
        let body = body.map(|body| body.to_string());
        Self::send(&self.admin, Self::request(method, path, Some(API_KEY), body)).await
    }
}
