//! The entry point for commands and queries. The REST API, the gateway and the features all use it, on any node.
//!
//! Commands and rarely awaited futures are boxed to keep the enclosing futures small, because such a future is copied
//! for every message.

pub mod agent_cache;
mod backup;
mod busy_shards;
pub mod disk_reserve;
pub mod followed;
pub mod growth;
mod index_copy;
pub mod indexing;
mod leader;
pub(crate) mod local_tenants;
mod log_key;
mod moving;
pub(crate) mod prepared;
mod redaction;
mod retry;
mod stale;
pub mod tenants;
mod traffic_survey;
pub(crate) mod why;

use std::sync::Arc;
use std::time::{Duration, Instant};

use backon::Retryable;
use bytes::Bytes;
use cluster::codec;
use cluster::error::{InvalidCommand, ProposeError, ReadError};
use cluster::limits::COMMAND_MAX_BYTES;
use cluster::shards::{CatchUp, Lane, Outcome, Proposed, Service, Shards};
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use futures::FutureExt;
use futures::future::BoxFuture;
use protocol::limits::{PAGE_MAX, SIGNAL_MAX_BYTES};
use routing::command::{Command, IdempotencyKey};
use routing::event::{ConversationView, Receipt};
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::rejection::Rejection;
use routing::settings::AgentSettings;
use routing::state::Tenant;
use runtime::encryption::Keyring;
use runtime::error::EngineError;
use runtime::limits::{COMMAND_DEADLINE, JSON_COMMAND_MAX_BYTES, QUERY_DEADLINE, REPLY_MAX_BYTES};
use runtime::metrics;
use runtime::workers::Workers;
use tokio::sync::oneshot;

use self::agent_cache::{AgentCache, Agents};
use self::leader::Leader;
use self::redaction::RedactionCache;
use crate::access_log::AccessLogDedup;
use crate::actors::supervisor_mailbox::{SupervisorMessage, post_indicator};
use crate::archive::Archive;
use crate::freshness::Barriers;
use crate::index::Indexer;
use crate::metadata::{ClusterMetadata, METADATA_SHARD, MetadataCommand, MetadataReply};
use crate::query::{self, AnyOutput, AnyQuery, LocalReader, Query, QueryClass, Replica, is_full};
use crate::replicas::Replicas;
use crate::rpc::{
    ARCHIVE, GATEWAY, GatewayHandler, LISTEN, LISTEN_V2, ListenCallV2, ListenReply, PUSHES, PermissionsVersion, QUERY,
    QUERY_SETTINGS, QUERY_STALE, QueryCall, QueryReply, REDACTION_RULES, RIGHTS, SIGNAL, SignalFrame, TRAFFIC, TYPING,
    TypingFrame, VIEWING, ViewingFrame, WAIT_FOR_FEED,
};
use crate::store::log_codec;
use crate::store::log_codec::invalid_command;
use crate::store::log_encryption::{self, LogCipher, LogCiphers};
use crate::store::tables::{AUDIT, FEED, FileRef, feed_key};
use crate::store::tenant_rows;
use crate::subscriptions::Subscriptions;
use crate::subscriptions::positions::PositionFollowers;
use crate::subscriptions::source::Source;
use crate::traffic::Traffic;

/// The delay between retries of a query or command. A command is retried only if it never reached the log or has an
/// idempotency key.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// How long one attempt of a query waits for the local replica to catch up.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long the receipt of a command that may change a view waits for the local replica to apply that command.
const LOCAL_APPLY_TIMEOUT: Duration = Duration::from_secs(1);
/// The minimum interval between refreshes of the cluster metadata. A failed lookup triggers a refresh, so this limits
/// the load that invalid requests can cause.
const METADATA_READ_DELAY: Duration = Duration::from_millis(25);
/// The delay between applying a log entry and waking a reader of the event feed, so that events are read in batches.
const FEED_BATCHING: Duration = Duration::from_millis(50);
/// The longest time that this node waits for new feed events on behalf of another node. The RPC cannot be canceled, so
/// the wait may continue after the client has left.
const REMOTE_FEED_WAIT_MAX: Duration = Duration::from_secs(4);
/// The timeout of one attempt to commit an idempotent command. It is short so that a retry can reach a newly elected
/// leader in time.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// Encodes a command for the Raft log without encryption, so never propose a confidential command with it. `version` is
/// the enabled log version, which determines the commands that the log may contain.
///
/// # Errors
/// Returns [`EngineError::NotSwitchedOn`] if the command needs a newer version, and [`Rejection::TooLarge`] if it
/// exceeds the size limit.
pub fn encoded(
    tenant: TenantId,
    key: Option<IdempotencyKey>,
    command: Command,
    version: u16,
) -> Result<Bytes, EngineError> {
    encoded_with(None, tenant, key, command, version)
}

fn ensure_version(needs: u16, on: u16) -> Result<(), EngineError> {
    match needs <= on {
        true => Ok(()),
        false => Err(EngineError::NotSwitchedOn { needs, on }),
    }
}

/// Works like [`encoded`], but encrypts the command if `cipher`, that of the tenant's log key, is given.
fn encoded_with(
    cipher: Option<&LogCipher>,
    tenant: TenantId,
    key: Option<IdempotencyKey>,
    command: Command,
    version: u16,
) -> Result<Bytes, EngineError> {
    ensure_version(command.since(), version)?;
    let what = match &command {
        Command::ActivatePolicy { .. } => "the encoded policy size in bytes",
        _ => "the command size in bytes",
    };
    let bytes = match cipher {
        Some(cipher) => cipher.encode(key, command),
        None => log_codec::encode(tenant, key, command).map_err(|is| too_large(what, is, JSON_COMMAND_MAX_BYTES))?,
    };
    if bytes.len() > COMMAND_MAX_BYTES {
        return Err(too_large(what, bytes.len(), COMMAND_MAX_BYTES));
    }
    Ok(bytes)
}

fn decode_reply(reply: &[u8]) -> Result<Receipt, EngineError> {
    let result: Result<Receipt, Rejection> =
        codec::decode(reply, cluster::limits::FRAME_MAX_BYTES).map_err(|e| EngineError::Internal(e.to_string()))?;
    result.map_err(EngineError::Rejected)
}

fn too_large(what: &str, is: usize, max: usize) -> EngineError {
    EngineError::Rejected(Rejection::TooLarge {
        what: what.to_owned(),
        is: is as u64,
        max: max as u64,
    })
}

/// A node's handle for running commands and queries on any tenant. It forwards them to the shard's leader when
/// necessary. Cheap to clone.
#[derive(Clone)]
pub struct Engine {
    inner: Arc<Inner>,
}

struct Inner {
    shards: Shards,
    replicas: Replicas,
    subscriptions: Subscriptions,
    positions: PositionFollowers,
    archive: Archive,
    agent_cache: AgentCache,
    redaction_rules: RedactionCache,
    log_ciphers: LogCiphers,
    directory_read: tokio::sync::Mutex<MetadataRefresh>,
    access_log_dedup: AccessLogDedup,
    indexer: Indexer,
    traffic: Traffic,
    barriers: Barriers,
    /// The log versions that shards without a local replica have reported. A version never decreases.
    remote_versions: parking_lot::RwLock<std::collections::BTreeMap<ShardId, u16>>,
    gateway: std::sync::OnceLock<GatewayHandler>,
}

/// How a command is proposed.
#[derive(Clone, Copy)]
struct Submission {
    shard: ShardId,
    lane: Lane,
    /// Whether an attempt that may already have been applied can be retried.
    repeatable: bool,
    /// Whether the command may change who is assigned to a conversation or takes part in it.
    may_change_view: bool,
    /// Whether the command is accepted on a nearly full disk. See [`disk_reserve`].
    may_use_reserve: bool,
}

impl Submission {
    fn new(shard: ShardId, repeatable: bool) -> Self {
        Self {
            shard,
            lane: Lane::Client,
            repeatable,
            may_change_view: false,
            may_use_reserve: false,
        }
    }

    fn of(command: &Command, shard: ShardId, repeatable: bool) -> Self {
        let mut submission = Self::new(shard, repeatable);
        submission.may_use_reserve = disk_reserve::admits(command);
        match command {
            Command::PostMessage { .. } => {}
            Command::MarkRead { .. } => submission.lane = Lane::Deferred,
            _ => submission.may_change_view = true,
        }
        submission
    }

    /// Returns the timeout of one attempt, given the time that is `left` for all of them.
    fn attempt_timeout(self, left: Duration) -> Duration {
        match self.repeatable {
            true => left.min(ATTEMPT_TIMEOUT),
            false => left,
        }
    }
}

/// An attempt to propose a command that was made by [`Engine::enqueue`].
struct FirstAttempt {
    began: Instant,
    outcome: Outcome,
}

/// The state that lets concurrent refreshes of the cluster metadata share one read barrier.
#[derive(Default)]
struct MetadataRefresh {
    /// The start of the last barrier, even if its caller has gone away.
    started: Option<Instant>,
    /// The start and the result of the last barrier that completed.
    completed: Option<(Instant, Result<(), EngineError>)>,
}

impl Engine {
    /// Creates the engine for a cluster node that has already been started.
    pub fn new(shards: Shards, replicas: Replicas, subscriptions: Subscriptions, archive: Archive) -> Self {
        replicas.reads().set_archive(archive.reader().clone());
        Self {
            inner: Arc::new(Inner {
                shards,
                replicas,
                subscriptions,
                positions: PositionFollowers::default(),
                archive,
                agent_cache: AgentCache::default(),
                redaction_rules: RedactionCache::default(),
                log_ciphers: LogCiphers::default(),
                directory_read: tokio::sync::Mutex::default(),
                access_log_dedup: AccessLogDedup::default(),
                indexer: Indexer::default(),
                traffic: Traffic::new(),
                barriers: Barriers::default(),
                remote_versions: Default::default(),
                gateway: std::sync::OnceLock::new(),
            }),
        }
    }

    /// Sets the handler of [`GATEWAY`] calls. Only the first call has an effect.
    pub fn set_gateway_handler(&self, handler: GatewayHandler) {
        self.inner.gateway.get_or_init(|| handler);
    }

    /// Proposes a command to the tenant's shard and waits until it is applied.
    ///
    /// A receipt means that the command is durable on a quorum. The tenant's redaction rules are applied first.
    /// Repeating a command with the same `key` returns the first result. An evicted conversation that the command
    /// needs is restored first.
    ///
    /// # Errors
    /// Returns [`EngineError::Rejected`] if the command is invalid in the current state, and
    /// [`EngineError::OutcomeUnknown`] if it may or may not have been applied. Also fails if the tenant is unknown, the
    /// command needs a newer log version, or the cluster is unavailable, overloaded or out of disk space.
    pub fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> BoxFuture<'_, Result<Receipt, EngineError>> {
        // `Self::enqueue` does not pass here, so a check belongs in `prepared::prepare`.
        let applied = self.propose_and_wait(tenant, key, Box::new(command));
        Box::pin(applied.inspect(|result| prepared::returning(result.as_ref())))
    }

    fn submit(
        &self,
        tenant: TenantId,
        submission: Submission,
        bytes: Bytes,
    ) -> impl Future<Output = Result<Receipt, EngineError>> {
        self.submit_after(None, tenant, submission, bytes)
    }

    async fn submit_after(
        &self,
        first: Option<Box<FirstAttempt>>,
        tenant: TenantId,
        submission: Submission,
        bytes: Bytes,
    ) -> Result<Receipt, EngineError> {
        let proposed = self.propose_after(first, submission, tenant.0 as u64, bytes).await;
        if matches!(proposed, Err(EngineError::NotSwitchedOn { .. })) {
            // The cipher may have enabled the compact schema for a shard that the tenant has since left.
            self.inner.log_ciphers.remove(tenant);
        }
        let (Proposed { index, reply }, shard) = (proposed?, submission.shard);
        if submission.may_change_view && self.inner.subscriptions.source(shard) == Source::Local {
            // A connection authorizes its next command by the view that the replica has delivered.
            let applied = self.inner.shards.wait_until_applied(shard, index);
            let _ = Box::pin(tokio::time::timeout(LOCAL_APPLY_TIMEOUT, applied)).await;
        }
        decode_reply(&reply)
    }

    /// Proposes an encoded command, retrying until it is applied, it fails, or the deadline passes.
    fn propose(
        &self,
        submission: Submission,
        group: u64,
        bytes: Bytes,
    ) -> impl Future<Output = Result<Proposed, EngineError>> {
        self.propose_after(None, submission, group, bytes)
    }

    /// Works like [`Self::propose`] for a command whose `first` attempt may have been made already.
    async fn propose_after(
        &self,
        mut first: Option<Box<FirstAttempt>>,
        submission: Submission,
        group: u64,
        bytes: Bytes,
    ) -> Result<Proposed, EngineError> {
        let Submission {
            shard,
            lane,
            repeatable,
            may_use_reserve,
            ..
        } = submission;
        let shards = &self.inner.shards;
        let bytes = &runtime::next_format::encode(bytes, || shards.version(shard));
        let until = first.as_ref().map_or_else(Instant::now, |first| first.began) + COMMAND_DEADLINE;
        let left = || until.saturating_duration_since(Instant::now());
        let attempt = move |made: Option<Box<FirstAttempt>>, timeout: Duration| async move {
            let proposed = match made {
                Some(made) => made.outcome,
                None => shards.propose(shard, group, lane, bytes.clone(), timeout).await,
            };
            let proposed = match proposed {
                Err(ProposeError::DiskFull) if may_use_reserve => {
                    Box::pin(shards.propose(shard, group, Lane::Decision, bytes.clone(), timeout)).await
                }
                other => other,
            };
            proposed.map_err(|error| match error {
                ProposeError::OutcomeUnknown => EngineError::OutcomeUnknown,
                ProposeError::NoLeader(_) => EngineError::NoLeader,
                ProposeError::Overloaded { retry_after_ms } => EngineError::Overloaded { retry_after_ms },
                ProposeError::TooLarge => too_large("the command size in bytes", bytes.len(), COMMAND_MAX_BYTES),
                ProposeError::DiskFull => EngineError::DiskFull,
                ProposeError::Invalid(InvalidCommand::VersionNotEnabled { needs, on }) => {
                    EngineError::NotSwitchedOn { needs, on }
                }
                ProposeError::Invalid(why) => EngineError::Rejected(invalid_command(&why)),
                ProposeError::Stopped => EngineError::Stopping,
            })
        };
        let may_retry = |error: &EngineError| match error {
            EngineError::OutcomeUnknown => repeatable && left() > RETRY_DELAY,
            // This node has seen the version enabled, so the leader is about to apply that entry too.
            EngineError::NotSwitchedOn { .. } | EngineError::NoLeader => left() > RETRY_DELAY,
            _ => false,
        };
        let next_attempt = || attempt(first.take(), submission.attempt_timeout(left()));
        retry::retry_proposal(next_attempt, RETRY_DELAY, may_retry).await
    }

    /// Checks that a command fits into the Raft log, without proposing it.
    ///
    /// # Errors
    /// Returns an error if the command is too large or needs a cluster upgrade that is not finalized, the tenant is
    /// unknown, or the cluster is unavailable.
    pub async fn check_command_size(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<(), EngineError> {
        let shard = self.shard_of(tenant).await?;
        let version = self.version_for(shard, command.since()).await?;
        // Encryption adds the same number of bytes with any key.
        let cipher = log_encryption::is_confidential(&command).then(|| LogCipher::new(tenant, &[0; 16]));
        encoded_with(cipher.as_ref(), tenant, key, command, version).map(drop)
    }

    /// Checks that the tenant's shard has enabled log version `needs`.
    ///
    /// # Errors
    /// Returns [`EngineError::NotSwitchedOn`] if it has not. Also fails if the tenant is unknown or the cluster is
    /// unavailable.
    pub fn require_version(&self, tenant: TenantId, needs: u16) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            let shard = self.shard_of(tenant).await?;
            let mut on = self.version_for(shard, needs).await?;
            let is_confirmed = || self.inner.remote_versions.read().get(&shard) >= Some(&needs);
            // Without a replica, `on` is that of other shards, and an upgrade is finalized one shard at a time.
            if needs <= on && needs > cluster::version::FIRST && !self.inner.shards.is_here(shard) && !is_confirmed() {
                on = self.query(tenant, crate::query::LogVersion).await?;
                self.inner.remote_versions.write().insert(shard, on);
            }
            ensure_version(needs, on)
        })
    }

    /// Returns the shard's enabled log version, which determines the commands that the log may contain. If it is lower
    /// than `needs`, waits for the local replica to catch up with the leader and checks again.
    async fn version_for(&self, shard: ShardId, needs: u16) -> Result<u16, EngineError> {
        let on = self.inner.shards.version(shard);
        if needs <= on || !self.inner.shards.is_here(shard) {
            return Ok(on);
        }
        self.barrier(shard).await?;
        Ok(self.inner.shards.version(shard))
    }

    /// Deletes expired feed events and audit records from this node's replicas. Performs blocking I/O.
    ///
    /// # Errors
    /// Returns an error if the row store fails.
    pub fn purge_old_feeds(&self) -> std::io::Result<()> {
        for (shard, state) in self.inner.replicas.states() {
            if self.inner.shards.lacks_rows(shard) {
                continue;
            }
            let kept = |(id, tenant): (TenantId, &Tenant)| {
                let epoch = tenant.residence().epoch;
                [(id, epoch, FEED, tenant.feed().0), (id, epoch, AUDIT, tenant.audit().0)]
            };
            let kept: Vec<_> = state.read().tenants().flat_map(kept).collect();
            for (tenant, epoch, table, first) in kept.into_iter().filter(|(.., first)| *first > 1) {
                let (from, until) = (feed_key(tenant, 0), feed_key(tenant, first));
                let [(table, from), (_, until)] =
                    [&from, &until].map(|key| tenant_rows::locate(tenant, epoch, table, key));
                self.inner.shards.rows().forget_runs(shard, table, &from, &until)?;
            }
        }
        Ok(())
    }

    /// Returns whether any tenant with a replica on this node has a resource of this kind.
    pub fn has_resources(&self, kind: &str) -> bool {
        self.inner.replicas.states().iter().any(|(_, state)| {
            let state = state.read();
            let mut tenants = state.tenants();
            tenants.any(|(_, rows)| rows.resources(kind, "").next().is_some())
        })
    }

    /// Waits until the tenant's event feed may have items after sequence number `after`. The caller must read the feed
    /// to confirm.
    ///
    /// A node without a replica asks the shard's leader to wait, for a few seconds at most. Returns `false` if waiting
    /// is not possible, for example because the shard has no leader.
    pub async fn wait_for_feed(&self, tenant: TenantId, after: u64) -> bool {
        if self.wait_for_local_feed(tenant, after).await {
            return true;
        }
        let shards = &self.inner.shards;
        let leadership = self
            .metadata()
            .shard_of(tenant)
            .and_then(|shard| shards.leadership(shard));
        let Some(leader) = leadership.and_then(|leadership| leadership.borrow().leader) else {
            return false;
        };
        let (call, deadline) = (codec::encode(&(tenant, after)), 2 * REMOTE_FEED_WAIT_MAX);
        let reply = shards.call(leader, WAIT_FOR_FEED, call, deadline).await;
        reply.is_ok_and(|reply| codec::decode::<bool>(&reply, 64).unwrap_or(false))
    }

    /// Waits until the local replica has feed events after sequence number `after`. Returns `false` if this node has no
    /// replica, or the replica is closed during the wait.
    async fn wait_for_local_feed(&self, tenant: TenantId, after: u64) -> bool {
        let shards = &self.inner.shards;
        let shard = self.metadata().shard_of(tenant).filter(|shard| shards.is_here(*shard));
        let Some((shard, state)) = shard.and_then(|shard| Some((shard, self.inner.replicas.state(shard)?))) else {
            return false;
        };
        let mut next_index = 0;
        while let Some(applied) = shards.wait_until_applied(shard, next_index).await {
            // Bounds the wakeups of a reader on a busy shard, and lets items gather into a page.
            tokio::time::sleep(FEED_BATCHING).await;
            let last = state.read().tenant(tenant).map(|tenant| tenant.feed().1);
            // A tenant that has left may have new events on another shard.
            if last.is_none_or(|last| last > after) {
                return true;
            }
            next_index = applied + 1;
        }
        false
    }

    /// Returns the file uploads that are fully received but not yet finalized, across this node's replicas.
    pub fn unfinished_files(&self) -> Vec<FileRef> {
        let mut found = Vec::new();
        for (_, state) in self.inner.replicas.states() {
            for (tenant, rows) in state.read().tenants() {
                let whole = rows.uploads().filter(|(_, upload)| upload.received == upload.bytes);
                found.extend(whole.map(|(file, upload)| FileRef {
                    tenant,
                    conversation: upload.conversation,
                    file: *file,
                }));
            }
        }
        found
    }

    /// Returns the tenants of the shards that this node leads, each with a reference to its encryption keys. The
    /// reference points elsewhere after every erasure or purge.
    pub fn led_tenant_keys(&self) -> Vec<(TenantId, std::sync::Weak<routing::platform::keys::Keys>)> {
        self.read_led_tenants(|_, tenant| Arc::downgrade(tenant.keys()))
    }

    /// Calls `read` with the log version and the state of each tenant whose shard this node leads. It runs under the
    /// state's lock, so it must be quick.
    pub fn read_led_tenants<T>(&self, read: impl Fn(u16, &routing::state::Tenant) -> T) -> Vec<(TenantId, T)> {
        let mut found = Vec::new();
        for (shard, state) in self.inner.replicas.states() {
            let leadership = self.inner.shards.leadership(shard);
            if leadership.is_some_and(|leadership| leadership.borrow().ready) {
                let state = state.read();
                found.extend(state.tenants().map(|(id, tenant)| (id, read(state.version(), tenant))));
            }
        }
        found
    }

    /// Runs a query on a local replica, or on the shard's leader, and returns its output.
    ///
    /// # Errors
    /// Returns an error if the tenant is unknown, the shard has no leader within the deadline, or the query fails.
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, EngineError> {
        Q::unwrap_output(self.query_any(tenant, query.into()).await?)
    }

    /// Runs a type-erased query. See [`Self::query`] for the typed form.
    ///
    /// # Errors
    /// Returns an error if the tenant is unknown, the shard has no leader within the deadline, or the query fails.
    pub fn query_any(&self, tenant: TenantId, query: AnyQuery) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        let is_followed = query::AgentEvents::from_any(&query).is_some();
        self.run_query(tenant, query, is_followed)
    }

    /// Runs a query. If it `is_followed`, which means that a subscription needs it, its result is never newer than the
    /// local replica.
    fn run_query(
        &self,
        tenant: TenantId,
        query: AnyQuery,
        is_followed: bool,
    ) -> BoxFuture<'_, Result<AnyOutput, EngineError>> {
        Box::pin(async move {
            if query.since() > cluster::version::FIRST {
                // Every node can decode the query once any shard has enabled its version.
                let shard = self.shard_of(tenant).await?;
                if !(query.follows_changes() && self.inner.shards.is_here(shard)) {
                    ensure_version(query.since(), self.version_for(shard, query.since()).await?)?;
                }
            }
            let until = Instant::now() + QUERY_DEADLINE;
            let for_leader =
                query.class() == QueryClass::Leader || (self.inner.indexer.is_shared() && query.needs_search_engine());
            let attempt = || async {
                let shard = self.shard_of(tenant).await?;
                // The leader is known even on a node without a replica.
                let is_forwarded = !for_leader && !self.inner.shards.is_here(shard);
                let result = if for_leader || is_forwarded {
                    self.query_leader(tenant, shard, &query).await
                } else {
                    self.query_locally(tenant, shard, query.clone()).await
                };
                // Sockets may be switching to the replica, and must not have seen a newer state than it has.
                if is_forwarded && is_followed && self.inner.shards.is_here(shard) {
                    return Err(EngineError::NoLeader);
                }
                let has_moved = match &result {
                    Err(EngineError::UnknownTenant) => Box::pin(self.wait_for_move(tenant)).await,
                    Err(EngineError::SearchUnavailable) => self.metadata().shard_of(tenant) != Some(shard),
                    _ => false,
                };
                if has_moved { Err(EngineError::NoLeader) } else { result }
            };
            let may_retry = |error: &EngineError| *error == EngineError::NoLeader && Instant::now() < until;
            let result = attempt.retry(std::iter::repeat(RETRY_DELAY)).when(may_retry).await;
            result.inspect_err(metrics::request_failed)
        })
    }

    /// Runs a query on the local replica, after waiting for the replica to catch up with the shard's leader.
    async fn query_locally(&self, tenant: TenantId, shard: ShardId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        // File parts are immutable, and the caller has just looked up the file behind a barrier. A part that is present
        // is therefore correct. Only a missing part needs the barrier.
        if let Some(part) = query::FilePart::from_any(&query)
            && let Some(state) = self.inner.replicas.state(shard)
        {
            let reader = self
                .inner
                .replicas
                .reads()
                .reader(state, self.inner.shards.rows(), shard);
            let found = Box::pin(reader.query(tenant, part.clone())).await?;
            if found.is_some() {
                return Ok(query::FilePart::wrap_output(found));
            }
        }
        self.query_barrier(shard).await?;
        self.query_replica(tenant, shard, query).await
    }

    /// Runs a query on the local replica as it is now.
    async fn query_replica(&self, tenant: TenantId, shard: ShardId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        let state = self.inner.replicas.state(shard).ok_or(EngineError::NoLeader)?;
        let class = query.class();
        if matches!(class, QueryClass::Index | QueryClass::Leader) && state.read().tenant(tenant).is_none() {
            return Err(EngineError::UnknownTenant);
        }
        if class == QueryClass::Index {
            return Box::pin(self.query_index(tenant, shard, query)).await;
        }
        if class == QueryClass::Leader {
            let leader = Leader {
                shards: &self.inner.shards,
                replicas: &self.inner.replicas,
                state: &state,
                shard,
                tenant,
            };
            return Box::pin(leader.execute(query)).await;
        }
        let shards = &self.inner.shards;
        let mut reader = self.inner.replicas.reads().reader(state, shards.rows(), shard);
        if class == QueryClass::Scan {
            reader = reader.with_row_barrier(shards.clone());
        }
        reader.query_any(tenant, query).await
    }

    /// Returns a reader of the shard's replica on this node, or `None` if there is none.
    pub fn local_reader(&self, shard: ShardId) -> Option<LocalReader> {
        let (shards, replicas) = (&self.inner.shards, &self.inner.replicas);
        let state = replicas.state(shard).filter(|_| shards.is_here(shard))?;
        Some(replicas.reads().reader(state, shards.rows(), shard))
    }

    /// Calls `read` on a blocking thread with the tenant's local replica and its archive. There is no read barrier, so
    /// the replica may be stale. Use it for background work.
    ///
    /// # Errors
    /// Returns the error of `read`, [`EngineError::UnknownTenant`] if this node does not know the tenant, or
    /// [`EngineError::NoLeader`] if it has no replica.
    pub async fn read_local<T: Send + 'static>(
        &self,
        tenant: TenantId,
        read: impl FnOnce(&Replica<'_>) -> Result<T, EngineError> + Send + 'static,
    ) -> Result<T, EngineError> {
        let shard = self.metadata().shard_of(tenant).ok_or(EngineError::UnknownTenant)?;
        let reader = self.local_reader(shard).ok_or(EngineError::NoLeader)?;
        let reader = reader.with_row_barrier(self.inner.shards.clone());
        reader.read(tenant, read).await
    }

    /// Passes a read barrier, unless the current request has one that it can share. See [`crate::freshness`].
    async fn query_barrier(&self, shard: ShardId) -> Result<(), EngineError> {
        match self.inner.barriers.is_fresh(shard) {
            true => self.wait_for_rows(shard).await,
            false => self.barrier(shard).await,
        }
    }

    /// Waits until the rows of everything in the local state are readable. The caller may have seen a change in the
    /// state, or its event, before that.
    async fn wait_for_rows(&self, shard: ShardId) -> Result<(), EngineError> {
        let state = self.inner.replicas.state(shard).ok_or(EngineError::NoLeader)?;
        let index = state.read().index();
        let applied = tokio::time::timeout(BARRIER_TIMEOUT, self.inner.shards.wait_until_applied(shard, index));
        Box::pin(applied)
            .await
            .ok()
            .flatten()
            .map(drop)
            .ok_or(EngineError::NoLeader)
    }

    async fn barrier(&self, shard: ShardId) -> Result<(), EngineError> {
        metrics::read_barrier();
        let started = tokio::time::Instant::now();
        match Box::pin(self.inner.shards.read_barrier(shard, BARRIER_TIMEOUT)).await {
            Ok(_) => {
                self.inner.barriers.completed(shard, started);
                Ok(())
            }
            Err(ReadError::Stopped) => Err(EngineError::Stopping),
            Err(_) => Err(EngineError::NoLeader),
        }
    }

    async fn query_leader(&self, tenant: TenantId, shard: ShardId, query: &AnyQuery) -> Result<AnyOutput, EngineError> {
        let leader = self
            .inner
            .shards
            .leadership(shard)
            .and_then(|l| l.borrow().leader)
            .ok_or(EngineError::NoLeader)?;
        if leader == self.inner.shards.node() {
            return self.query_locally(tenant, shard, query.clone()).await;
        }
        self.query_peer(leader, tenant, shard, query).await
    }

    /// Runs a query on another node's replica.
    async fn query_peer(
        &self,
        peer: NodeId,
        tenant: TenantId,
        shard: ShardId,
        query: &AnyQuery,
    ) -> Result<AnyOutput, EngineError> {
        let call = codec::encode(&QueryCall {
            tenant,
            shard: shard.0,
            query: query.clone(),
        });
        let shards = &self.inner.shards;
        let timeout = Duration::from_secs(match query.uses_index() {
            true if query.scans_index() => 55,
            // A search may wait for the index to catch up.
            true => 8,
            false => 3,
        });
        let ask = async |kind| {
            let reply = shards.call(peer, kind, call.clone(), timeout).await;
            reply.map_err(|_| EngineError::NoLeader)
        };
        let unreadable = |error: cluster::codec::CodecError| EngineError::Internal(error.to_string());
        if query.has_json_output() {
            let reply = ask(QUERY_SETTINGS).await?;
            return query.read_settings_reply(log_codec::unpack(&reply, REPLY_MAX_BYTES).map_err(unreadable)?);
        }
        codec::decode::<QueryReply>(&ask(QUERY).await?, cluster::limits::FRAME_MAX_BYTES).map_err(unreadable)?
    }

    /// Returns the shard that stores the tenant. If the tenant is not found, refreshes this node's copy of the cluster
    /// metadata and looks again.
    async fn shard_of(&self, tenant: TenantId) -> Result<ShardId, EngineError> {
        for fresh in [false, true] {
            if fresh {
                self.barrier(METADATA_SHARD).await?;
            }
            let place = self.inner.replicas.metadata().read().shard_of(tenant);
            if let Some(shard) = place {
                if !self.inner.shards.is_here(shard) && !self.inner.agent_cache.has(tenant) {
                    // A failure is harmless. The load is retried soon, and until permissions change the cache only
                    // provides names.
                    let _ = Box::pin(self.load_agents(tenant, None)).await;
                }
                return Ok(shard);
            }
        }
        Err(EngineError::UnknownTenant)
    }

    /// Returns the cache of agents for tenants that have no replica on this node.
    pub(crate) fn agent_cache(&self) -> &AgentCache {
        &self.inner.agent_cache
    }

    /// Loads a tenant's agents from the shard's leader into the cache. `mark` holds the leader's node ID and its
    /// permissions version from before this call, and is used to detect later changes.
    pub(crate) async fn load_agents(
        &self,
        tenant: TenantId,
        mark: Option<(NodeId, PermissionsVersion)>,
    ) -> Result<(), EngineError> {
        let shard = self.metadata().shard_of(tenant).ok_or(EngineError::UnknownTenant)?;
        let (mut agents, mut after) = (Agents::default(), None);
        loop {
            let limit = PAGE_MAX;
            let next = AnyQuery::from(query::Agents { after, limit });
            let page = query::Agents::unwrap_output(self.query_leader(tenant, shard, &next).await?)?;
            let is_last = !is_full(&page, limit);
            after = page.last().map(|record| record.agent);
            agents
                .settings
                .extend(page.into_iter().map(|record| (record.agent, record.settings)));
            if is_last {
                break;
            }
        }
        let versions = self
            .query_leader(tenant, shard, &AnyQuery::from(query::AccessVersions))
            .await?;
        agents.versions.extend(query::AccessVersions::unwrap_output(versions)?);
        if self.inner.agent_cache.put(tenant, agents, mark) {
            self.inner.replicas.rights().grow();
        }
        Ok(())
    }

    /// Returns this node's copy of the cluster metadata, which may lag behind the leader's.
    pub fn metadata(&self) -> Arc<ClusterMetadata> {
        self.inner.replicas.metadata().read().clone()
    }

    /// Returns a receiver that is signaled when [`Self::metadata`] may have changed.
    pub fn metadata_changes(&self) -> tokio::sync::watch::Receiver<()> {
        self.inner.replicas.metadata_changes()
    }

    /// Brings the local cluster metadata up to date with a read barrier that starts after this call. Concurrent calls
    /// share a barrier, and at most one starts every 25 ms.
    ///
    /// Call this before treating a failed lookup as final, because a node that has just started may still be catching
    /// up.
    ///
    /// # Errors
    /// Returns an error if the metadata shard has no leader or this node is stopping.
    pub async fn refresh_metadata(&self) -> Result<(), EngineError> {
        // Unauthenticated clients can cause failed lookups, so limit the rate of barriers.
        let called = Instant::now();
        let mut refresh = self.inner.directory_read.lock().await;
        if let Some((started, result)) = &refresh.completed
            && *started > called
        {
            return result.clone();
        }
        if let Some(started) = refresh.started {
            tokio::time::sleep(METADATA_READ_DELAY.saturating_sub(started.elapsed())).await;
        }
        let started = Instant::now();
        refresh.started = Some(started);
        let result = self.barrier(METADATA_SHARD).await;
        refresh.completed = Some((started, result.clone()));
        result
    }

    /// Returns a counter that increases whenever this node learns of a change to agents, roles, teams or signing keys.
    pub fn permissions_version(&self) -> u64 {
        self.inner.replicas.rights().now()
    }

    /// Returns a counter that increases whenever this node learns that a session or API key has ended early.
    pub fn revocations(&self) -> u64 {
        self.inner.replicas.rights().revocations()
    }

    /// Returns an agent's settings from the local replica or the agent cache, or `None` if the agent is unknown there.
    /// The result may be stale.
    pub fn local_agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        let shard = self.metadata().shard_of(tenant)?;
        if !self.inner.shards.is_here(shard) {
            return self.inner.agent_cache.agent(tenant, agent);
        }
        let state = self.inner.replicas.state(shard)?;
        let state = state.read();
        let view = state.tenant(tenant).or_else(|| state.parked(tenant))?.agent(agent)?;
        Some(view.settings)
    }

    /// Returns [`query::access_fingerprint`] for `settings` from the local replica or the agent cache. The result may be
    /// stale.
    pub fn local_access_fingerprint(&self, tenant: TenantId, settings: &AgentSettings) -> u64 {
        query::access_fingerprint(settings, |id| {
            let shard = self.metadata().shard_of(tenant)?;
            if !self.inner.shards.is_here(shard) {
                return self.inner.agent_cache.version(tenant, id);
            }
            let state = self.inner.replicas.state(shard)?;
            let state = state.read();
            state.tenant(tenant).or_else(|| state.parked(tenant))?.resource(id)
        })
    }

    /// Returns a conversation from the local replica without a read barrier, so it may be stale. Returns `None` if this
    /// node has no replica or the conversation is unknown or evicted.
    pub fn local_view(&self, tenant: TenantId, conversation: ConversationId) -> Option<ConversationView> {
        let shard = self.metadata().shard_of(tenant);
        let shard = shard.filter(|shard| self.inner.shards.is_here(*shard))?;
        let state = self.inner.replicas.state(shard)?;
        state.read().tenant(tenant)?.conversation(conversation)
    }

    /// Returns the operator's encryption keys on this node.
    pub fn keyring(&self) -> &Keyring {
        self.inner.replicas.keyring()
    }

    /// Creates a tenant on the shard with the fewest tenants, avoiding busy shards, and initializes its encryption
    /// keys. If the tenant exists, it is renamed.
    ///
    /// # Errors
    /// Returns an error if the command is rejected, the cluster is not initialized or unavailable, or the outcome is
    /// unknown.
    pub async fn put_tenant(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        name: String,
    ) -> Result<(), EngineError> {
        let shards = self.active_shards();
        if shards == 0 {
            return Err(EngineError::NoLeader);
        }
        let metadata = self.metadata();
        let busy = match metadata.balancer.disabled || metadata.tenants.contains_key(&tenant) {
            true => Default::default(),
            false => busy_shards::select(self.inner.shards.shard_loads().await),
        };
        self.propose_metadata(MetadataCommand::PutTenant {
            tenant,
            name: name.clone(),
            shards,
            busy,
        })
        .await?;
        self.command(tenant, key, Command::PutTenant { name }).await?;
        // Initialize the keys before any data arrives, because rows written without keys stay unencrypted. If this
        // fails, the leader's retention worker does it.
        let begin = Command::InitializeKeys { seed: rand::random() };
        match self.propose_and_wait(tenant, None, Box::new(begin)).await {
            Err(EngineError::Rejected(Rejection::AlreadyExists { .. })) => Ok(()),
            begun => begun.map(|_| ()),
        }
    }

    /// Removes the tenant's token key with the ID `kid`.
    ///
    /// # Errors
    /// Returns an error if the tenant has no such key or the cluster is unavailable.
    pub async fn remove_key(&self, tenant: TenantId, kid: String) -> Result<(), EngineError> {
        self.propose_metadata(MetadataCommand::RemoveKey { tenant, kid }).await
    }

    /// Changes the cluster metadata and waits until the change is visible on this node.
    ///
    /// # Errors
    /// Returns an error if the command is rejected or the metadata shard is unavailable.
    pub async fn update_metadata(&self, command: MetadataCommand) -> Result<(), EngineError> {
        self.propose_metadata(command).await?;
        self.barrier(METADATA_SHARD).await
    }

    /// Commits a change to the cluster metadata, without waiting for this node to apply it. Metadata commands are
    /// idempotent, so an unknown outcome is retried.
    ///
    /// # Errors
    /// Returns an error if the command is rejected or needs a newer log version, or if the metadata shard is
    /// unavailable.
    pub fn propose_metadata(&self, command: MetadataCommand) -> BoxFuture<'_, Result<(), EngineError>> {
        Box::pin(async move {
            let needs = command.since();
            let on = self.version_for(METADATA_SHARD, needs).await?;
            if needs > on {
                return Err(EngineError::NotSwitchedOn { needs, on });
            }
            let submission = Submission {
                may_use_reserve: disk_reserve::admits_metadata(&command),
                ..Submission::new(METADATA_SHARD, true)
            };
            let reply = self.propose(submission, 0, codec::encode(&command)).await?.reply;
            match codec::decode(&reply, cluster::limits::FRAME_MAX_BYTES) {
                Ok(MetadataReply::Refused(why)) => Err(EngineError::Rejected(why)),
                Ok(_) => Ok(()),
                Err(error) => Err(EngineError::Internal(error.to_string())),
            }
        })
    }

    /// Returns the underlying Raft cluster, for status, membership changes and initialization.
    pub fn shards(&self) -> &Shards {
        &self.inner.shards
    }

    /// Returns this node's replicas.
    pub(crate) fn replicas(&self) -> &Replicas {
        &self.inner.replicas
    }

    /// Returns this node's handle to the archive.
    pub fn archive(&self) -> &Archive {
        &self.inner.archive
    }

    /// Returns the background workers that stop with the node.
    pub fn workers(&self) -> &Workers {
        self.inner.replicas.workers()
    }

    /// Returns the registry through which this node's client connections receive live updates.
    pub fn subscriptions(&self) -> &Subscriptions {
        &self.inner.subscriptions
    }

    /// Returns the registry through which this node's client connections receive queue positions.
    pub fn position_followers(&self) -> &PositionFollowers {
        &self.inner.positions
    }

    /// Returns the cache of the reads that this node recently recorded in the audit log.
    pub fn access_log_dedup(&self) -> &AccessLogDedup {
        &self.inner.access_log_dedup
    }

    /// Returns whether this node is draining, that is, refusing new connections and asking clients to reconnect
    /// elsewhere.
    pub fn draining(&self) -> bool {
        self.inner.shards.is_draining()
    }
}

/// Handles the engine-level RPCs and one-way messages that this node receives from other nodes.
pub struct NodeService {
    /// The shard replicas on this node.
    pub replicas: Replicas,
    /// The subscriptions of this node's clients. Live updates from shard leaders are delivered to them.
    pub subscriptions: Subscriptions,
    /// The node's engine. It is set after the cluster has started.
    pub engine: Arc<std::sync::OnceLock<Engine>>,
}

impl NodeService {
    /// Answers a [`LISTEN`] or [`LISTEN_V2`] call.
    async fn listen(&self, from: NodeId, kind: u16, body: &[u8]) -> Bytes {
        let limit = cluster::limits::FRAME_MAX_BYTES;
        let call = match kind {
            LISTEN => codec::decode(body, limit).map(|call| ListenCallV2 { call, is_local: false }),
            _ => codec::decode::<ListenCallV2>(body, limit),
        };
        let answer = match call.ok() {
            Some(call) => self.register(from, call).await,
            None => None,
        };
        codec::encode(&answer.unwrap_or(ListenReply::NotLeader))
    }

    /// Passes a node's report to the shard's supervisor, and returns its reply.
    async fn register(&self, from: NodeId, call: ListenCallV2) -> Option<ListenReply> {
        let supervisor = self.replicas.supervisor(ShardId(call.call.shard))?;
        let (reply, answer) = oneshot::channel();
        supervisor.post(SupervisorMessage::Listen(from, call, reply)).ok()?;
        answer.await.ok()
    }

    async fn query(&self, body: &[u8]) -> QueryReply {
        let call: QueryCall = codec::decode(body, cluster::limits::FRAME_MAX_BYTES)
            .map_err(|error| EngineError::Internal(error.to_string()))?;
        let engine = self.engine.get().ok_or(EngineError::NoLeader)?;
        engine.query_locally(call.tenant, ShardId(call.shard), call.query).await
    }

    async fn wait_for_feed(&self, body: &[u8]) -> bool {
        let (Some(engine), Ok((tenant, after))) = (self.engine.get(), codec::decode::<(TenantId, u64)>(body, 64))
        else {
            return false;
        };
        let grown = engine.wait_for_local_feed(tenant, after);
        tokio::time::timeout(REMOTE_FEED_WAIT_MAX, grown).await.unwrap_or(true)
    }
}

impl Service for NodeService {
    fn call(&self, from: NodeId, kind: u16, body: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move {
            match kind {
                LISTEN | LISTEN_V2 => self.listen(from, kind, &body).await,
                QUERY => codec::encode(&self.query(&body).await),
                QUERY_STALE => codec::encode(&match self.engine.get() {
                    Some(engine) => Box::pin(engine.answer_stale(&body)).await,
                    None => Err(EngineError::NoLeader),
                }),
                WAIT_FOR_FEED => codec::encode(&self.wait_for_feed(&body).await),
                ARCHIVE => match self.engine.get() {
                    Some(engine) => Box::pin(engine.archive().handle(from, &body)).await,
                    None => Bytes::new(),
                },
                crate::rpc::INDEX => match self.engine.get() {
                    Some(engine) => Box::pin(engine.serve_index(&body)).await,
                    None => Bytes::new(),
                },
                GATEWAY => match self.engine.get().and_then(|engine| engine.inner.gateway.get().cloned()) {
                    Some(handler) => handler(body).await,
                    None => Bytes::new(),
                },
                TRAFFIC => match (
                    self.engine.get(),
                    codec::decode(&body, cluster::limits::FRAME_MAX_BYTES),
                ) {
                    (Some(engine), Ok(limits)) => codec::encode(&engine.inner.traffic.report(limits)),
                    _ => Bytes::new(),
                },
                RIGHTS => codec::encode::<PermissionsVersion>(&(
                    self.subscriptions.incarnation(),
                    self.replicas.rights().now(),
                )),
                REDACTION_RULES => {
                    if let (Some(engine), Ok(tenant)) = (self.engine.get(), codec::decode(&body, 64)) {
                        engine.refresh_redaction_rules(tenant).await;
                    }
                    Bytes::new()
                }
                QUERY_SETTINGS => log_codec::pack(&self.query(&body).await, REPLY_MAX_BYTES).unwrap_or_default(),
                _ => {
                    tracing::warn!(%from, kind, "received an RPC of an unknown kind");
                    Bytes::new()
                }
            }
        })
    }

    fn catch_up(&self) -> Option<&dyn CatchUp> {
        Some(self)
    }

    fn deliver(&self, from: NodeId, kind: u16, body: Bytes) {
        match kind {
            PUSHES => self.subscriptions.deliver(&body),
            SIGNAL => {
                if let Ok(frame) = codec::decode::<SignalFrame>(&body, 2 * SIGNAL_MAX_BYTES)
                    && let Some(supervisor) = self.replicas.supervisor(ShardId(frame.shard))
                {
                    // Browsers resend unanswered signals.
                    let _ = supervisor.post(SupervisorMessage::Signal(frame));
                }
            }
            VIEWING => {
                if let Ok(frame) = codec::decode::<ViewingFrame>(&body, 1024)
                    && let Some(supervisor) = self.replicas.supervisor(ShardId(frame.shard))
                {
                    post_indicator(&supervisor, SupervisorMessage::Viewing(frame));
                }
            }
            TYPING => {
                if let Ok(frame) = codec::decode::<TypingFrame>(&body, 1024)
                    && let Some(supervisor) = self.replicas.supervisor(ShardId(frame.shard))
                {
                    post_indicator(&supervisor, SupervisorMessage::Typing(frame));
                }
            }
            _ => tracing::warn!(%from, kind, "received a frame of an unknown kind"),
        }
    }
}
