//! All that a face (REST, gateway, channel, command line) may do: commands in, queries out, on any node.
//!
//! A command, and what it seldom waits for, are boxed: a future is as large as the largest thing in it, and is copied for every message.

pub mod agent_cache;
mod leader;
mod redaction;
pub(crate) mod why;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use backon::Retryable;
use bytes::Bytes;
use cluster::codec;
use cluster::error::{InvalidCommand, ProposeError, ReadError};
use cluster::limits::COMMAND_MAX_BYTES;
use cluster::shards::{Lane, Service, Shards};
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use futures::TryFutureExt;
use protocol::limits::{PAGE_MAX, SIGNAL_MAX_BYTES};
use protocol::token::TenantKey;
use routing::command::{Command, IdempotencyKey};
use routing::event::{ConversationView, Receipt};
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::rejection::Rejection;
use routing::settings::AgentSettings;
use routing::state::Tenant;
use runtime::error::EngineError;
use runtime::limits::{COMMAND_DEADLINE, JSON_COMMAND_MAX_BYTES, QUERY_DEADLINE, REPLY_MAX_BYTES};
use runtime::workers::Workers;
use runtime::{metrics, traces};
use tokio::sync::{Semaphore, oneshot};

use self::agent_cache::{AgentCache, Agents};
use self::leader::Leader;
use self::redaction::RedactionCache;
use crate::access_log::AccessLogDedup;
use crate::actors::supervisor_mailbox::SupervisorMessage;
use crate::metadata::{ClusterMetadata, METADATA_SHARD, MetadataCommand, MetadataReply};
use crate::query::{self, AnyOutput, AnyQuery, Query, QueryClass, Replica, is_full};
use crate::replicas::Replicas;
use crate::rpc::{
    LISTEN, ListenCall, ListenReply, PUSHES, PermissionsVersion, QUERY, QUERY_SETTINGS, QueryCall, QueryReply,
    REDACTION_RULES, RIGHTS, SIGNAL, SignalFrame, TYPING, TypingFrame, WAIT_FOR_FEED,
};
use crate::store::log_codec;
use crate::store::log_codec::invalid_command;
use crate::store::tables::{AUDIT, FEED, FileRef, feed_key};
use crate::subscriptions::Subscriptions;

/// Between tries of a command that was certainly not proposed, or that carries a key.
const RETRY_DELAY: Duration = Duration::from_millis(20);
/// Between two reads of the directory for the sake of what is not in it.
const METADATA_READ_DELAY: Duration = Duration::from_millis(500);
/// The delay between an applied entry and the wakeup of a feed reader.
const FEED_BATCHING: Duration = Duration::from_millis(50);
/// The longest wait for the feed on behalf of another node. A call cannot be canceled, so it may outlive its reader.
const REMOTE_FEED_WAIT_MAX: Duration = Duration::from_secs(4);
/// How long one try may take; a command with a key is then tried again, elsewhere if leadership moved.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(3);

/// A command as the log has it while `version` is on, if that version has it and it is not too large.
pub fn encoded(
    tenant: TenantId,
    key: Option<IdempotencyKey>,
    command: Command,
    version: u16,
) -> Result<Bytes, EngineError> {
    let needs = command.since();
    if needs > version {
        return Err(EngineError::NotSwitchedOn { needs, on: version });
    }
    let what = match &command {
        Command::ActivatePolicy { .. } => "the policy, in bytes as one command of the log,",
        _ => "the command, in bytes,",
    };
    let bytes = log_codec::encode(tenant, key, command).map_err(|is| too_large(what, is, JSON_COMMAND_MAX_BYTES))?;
    if bytes.len() > COMMAND_MAX_BYTES {
        return Err(too_large(what, bytes.len(), COMMAND_MAX_BYTES));
    }
    Ok(bytes)
}

fn too_large(what: &str, is: usize, max: usize) -> EngineError {
    EngineError::Rejected(Rejection::TooLarge {
        what: what.to_owned(),
        is: is as u64,
        max: max as u64,
    })
}

/// The engine of one node. A cheap clone.
#[derive(Clone)]
pub struct Engine {
    inner: Arc<Inner>,
}

struct Inner {
    shards: Shards,
    replicas: Replicas,
    subscriptions: Subscriptions,
    agent_cache: AgentCache,
    redaction_rules: RedactionCache,
    draining: AtomicBool,
    directory_read: tokio::sync::Mutex<Option<Instant>>,
    access_log_dedup: AccessLogDedup,
    /// One search or report at a time.
    searches: Semaphore,
}

impl Engine {
    /// The engine over a started cluster.
    pub fn new(shards: Shards, replicas: Replicas, subscriptions: Subscriptions) -> Self {
        Self {
            inner: Arc::new(Inner {
                shards,
                replicas,
                subscriptions,
                agent_cache: AgentCache::default(),
                redaction_rules: RedactionCache::default(),
                draining: AtomicBool::new(false),
                directory_read: tokio::sync::Mutex::default(),
                access_log_dedup: AccessLogDedup::default(),
                searches: Semaphore::new(1),
            }),
        }
    }

    /// Proposes a command to the tenant's shard and waits until it is applied. The reply is the acknowledgement:
    /// what it says is on disk at a majority. A repeat of `key` gets the first answer.
    pub fn command(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> impl Future<Output = Result<Receipt, EngineError>> {
        self.propose_and_wait(tenant, key, Box::new(command))
            .inspect_err(metrics::request_failed)
    }

    async fn propose_and_wait(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        mut command: Box<Command>,
    ) -> Result<Receipt, EngineError> {
        let traced = traces::name_of(&command).zip(traces::begin());
        let shard = self.shard_of(tenant).await?;
        self.redact(tenant, shard, &mut command).await?;
        let sets_masks = redaction::changes_rules(&command);
        let repeatable = key.is_some();
        let version = self.version_for(shard, command.since()).await?;
        let bytes = encoded(tenant, key, *command, version)?;
        let reply = self.propose(shard, tenant.0 as u64, bytes, repeatable).await?;
        let result: Result<Receipt, Rejection> = codec::decode(&reply, cluster::limits::FRAME_MAX_BYTES)
            .map_err(|e| EngineError::Internal(e.to_string()))?;
        if let (Ok(receipt), Some((name, began))) = (&result, traced) {
            traces::command(tenant, name, began, receipt);
        }
        if sets_masks && result.is_ok() {
            Box::pin(self.broadcast_redaction_rules(tenant)).await;
        }
        result.map_err(EngineError::Rejected)
    }

    /// Proposes until an answer is certain or the deadline has passed. What may have been done is tried again only when
    /// a repeat does no harm.
    async fn propose(&self, shard: ShardId, group: u64, bytes: Bytes, repeatable: bool) -> Result<Bytes, EngineError> {
        let bytes = runtime::next_format::encode(bytes, || self.inner.shards.version(shard));
        let until = Instant::now() + COMMAND_DEADLINE;
        let left = || until.saturating_duration_since(Instant::now());
        let attempt = || async {
            let timeout = if repeatable {
                left().min(ATTEMPT_TIMEOUT)
            } else {
                left()
            };
            let proposed = self
                .inner
                .shards
                .propose(shard, group, Lane::Client, bytes.clone(), timeout)
                .await;
            proposed.map(|proposed| proposed.reply).map_err(|error| match error {
                ProposeError::OutcomeUnknown => EngineError::OutcomeUnknown,
                ProposeError::NoLeader(_) => EngineError::NoLeader,
                ProposeError::Overloaded { retry_after_ms } => EngineError::Overloaded { retry_after_ms },
                ProposeError::TooLarge => too_large("the command, in bytes,", bytes.len(), COMMAND_MAX_BYTES),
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
            // This node has seen the version switched on, so the leader is about to apply the switch too.
            EngineError::NotSwitchedOn { .. } | EngineError::NoLeader => left() > RETRY_DELAY,
            _ => false,
        };
        attempt.retry(std::iter::repeat(RETRY_DELAY)).when(may_retry).await
    }

    /// Whether the log would take the command now; nothing is proposed.
    pub async fn check_command_size(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        command: Command,
    ) -> Result<(), EngineError> {
        let shard = self.shard_of(tenant).await?;
        let version = self.version_for(shard, command.since()).await?;
        encoded(tenant, key, command, version).map(drop)
    }

    /// The version that is on. What was switched on a moment ago may not be applied here yet: who needs it looks once more.
    async fn version_for(&self, shard: ShardId, needs: u16) -> Result<u16, EngineError> {
        let on = self.inner.shards.version(shard);
        if needs <= on || !self.inner.shards.is_here(shard) {
            return Ok(on);
        }
        self.barrier(shard).await?;
        Ok(self.inner.shards.version(shard))
    }

    /// Forgets what is too old of the feeds and audit logs of this node's replicas. Blocks.
    pub fn purge_old_feeds(&self) -> std::io::Result<()> {
        for (shard, state) in self.inner.replicas.states() {
            let kept = |(id, tenant): (TenantId, &Tenant)| [(id, FEED, tenant.feed().0), (id, AUDIT, tenant.audit().0)];
            let kept: Vec<_> = state.read().tenants().flat_map(kept).collect();
            for (tenant, table, first) in kept.into_iter().filter(|(.., first)| *first > 1) {
                let (from, until) = (feed_key(tenant, 0), feed_key(tenant, first));
                self.inner.shards.rows().forget_runs(shard, table, &from, &until)?;
            }
        }
        Ok(())
    }

    /// Whether a tenant has any resource of this kind, as far as this node knows.
    pub fn has_resources(&self, kind: &str) -> bool {
        self.inner.replicas.states().iter().any(|(_, state)| {
            let state = state.read();
            let mut tenants = state.tenants();
            tenants.any(|(_, rows)| rows.resources(kind, "").next().is_some())
        })
    }

    /// Waits until the tenant's feed may have items after the number `after`. The caller then reads the feed to find out.
    ///
    /// A node without a replica waits on the shard's leader, for a few seconds at most. Returns `false` if it cannot wait, for
    /// example because the shard has no leader.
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

    /// Waits until the local replica has feed items after the number `after`. Returns `false` if there is no replica, or it closes.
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
            let last = state.read().tenant(tenant).map_or(0, |tenant| tenant.feed().1);
            if last > after {
                return true;
            }
            next_index = applied + 1;
        }
        false
    }

    /// Files of which everything is here, as far as this node knows, and which nobody has finished yet.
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

    /// Runs a query on a local replica, or on the shard's leader, and returns its output.
    ///
    /// # Errors
    /// Returns an error if the tenant is unknown, the shard has no leader within the deadline, or the query fails.
    pub async fn query<Q: Query>(&self, tenant: TenantId, query: Q) -> Result<Q::Output, EngineError> {
        Q::unwrap_output(self.query_any(tenant, query.into()).await?)
    }

    /// The type-erased form of [`Self::query`].
    pub async fn query_any(&self, tenant: TenantId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        let shard = self.shard_of(tenant).await?;
        let until = Instant::now() + QUERY_DEADLINE;
        let for_leader = query.class() == QueryClass::Leader;
        let attempt = || async {
            // Who leads is known without a replica, too.
            if for_leader || !self.inner.shards.is_here(shard) {
                self.query_leader(tenant, shard, &query).await
            } else {
                self.query_locally(tenant, shard, query.clone()).await
            }
        };
        let may_retry = |error: &EngineError| *error == EngineError::NoLeader && Instant::now() < until;
        let result = attempt.retry(std::iter::repeat(RETRY_DELAY)).when(may_retry).await;
        result.inspect_err(metrics::request_failed)
    }

    /// Two short questions that any replica answers, the second after the first. With a replica here they share one read barrier.
    pub async fn query_both_any(
        &self,
        tenant: TenantId,
        [first, second]: [AnyQuery; 2],
    ) -> Result<[AnyOutput; 2], EngineError> {
        let shard = self.shard_of(tenant).await?;
        if self.inner.shards.is_here(shard)
            && self.barrier(shard).await.is_ok()
            && let Some(state) = self.inner.replicas.state(shard)
        {
            let rows = self.inner.shards.rows();
            let replica = Replica::new(&state, rows.as_ref(), shard, tenant)?;
            return Ok([first.execute(&replica)?, second.execute(&replica)?]);
        }
        let first = Box::pin(self.query_any(tenant, first)).await?;
        Ok([first, Box::pin(self.query_any(tenant, second)).await?])
    }

    /// Answers from the local replica, after a read barrier.
    async fn query_locally(&self, tenant: TenantId, shard: ShardId, query: AnyQuery) -> Result<AnyOutput, EngineError> {
        // Parts of files never change, and whoever asks for one has just asked, behind a barrier, whether the file is there: a part that is
        // here is right. Only one that is not may be on its way.
        if let Some(part) = query::FilePart::from_any(&query)
            && let Some(state) = self.inner.replicas.state(shard)
        {
            let rows = self.inner.shards.rows();
            let found = Replica::new(&state, rows.as_ref(), shard, tenant)?.query(part.clone())?;
            if found.is_some() {
                return Ok(query::FilePart::wrap_output(found));
            }
        }
        self.barrier(shard).await?;
        let state = self.inner.replicas.state(shard).ok_or(EngineError::NoLeader)?;
        let class = query.class();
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
        let rows = self.inner.shards.rows();
        let execute = move || -> Result<AnyOutput, EngineError> {
            let replica = Replica::new(&state, rows.as_ref(), shard, tenant)?;
            query.execute(&replica)
        };
        if class == QueryClass::Scan {
            // No conversation waits for a scan, so scans take turns on a blocking thread.
            let _turn = self.inner.searches.acquire().await;
            let found = tokio::task::spawn_blocking(execute).await;
            return found.map_err(|error| EngineError::Internal(error.to_string()))?;
        }
        // sled reads may touch the disk; they are short, and cached.
        execute()
    }

    async fn barrier(&self, shard: ShardId) -> Result<(), EngineError> {
        match Box::pin(self.inner.shards.read_barrier(shard, Duration::from_secs(2))).await {
            Ok(_) => Ok(()),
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
        let call = codec::encode(&QueryCall {
            tenant,
            shard: shard.0,
            query: query.clone(),
        });
        let shards = &self.inner.shards;
        let ask = async |kind| {
            let reply = shards.call(leader, kind, call.clone(), Duration::from_secs(3)).await;
            reply.map_err(|_| EngineError::NoLeader)
        };
        let unreadable = |error: cluster::codec::CodecError| EngineError::Internal(error.to_string());
        if query.class() == QueryClass::Settings {
            let reply = ask(QUERY_SETTINGS).await?;
            return log_codec::unpack::<QueryReply>(&reply, REPLY_MAX_BYTES).map_err(unreadable)?;
        }
        codec::decode::<QueryReply>(&ask(QUERY).await?, cluster::limits::FRAME_MAX_BYTES).map_err(unreadable)?
    }

    /// Where a tenant is. The local directory may be a little behind: who is not in it is looked for once more, behind a
    /// read barrier.
    async fn shard_of(&self, tenant: TenantId) -> Result<ShardId, EngineError> {
        for fresh in [false, true] {
            if fresh {
                self.barrier(METADATA_SHARD).await?;
            }
            let place = self.inner.replicas.metadata().read().shard_of(tenant);
            if let Some(shard) = place {
                if !self.inner.shards.is_here(shard) && !self.inner.agent_cache.has(tenant) {
                    // It is tried again soon, and needed for names alone as long as nobody's rights change.
                    let _ = Box::pin(self.load_agents(tenant, None)).await;
                }
                return Ok(shard);
            }
        }
        Err(EngineError::UnknownTenant)
    }

    /// Agents of tenants that other nodes hold.
    pub(crate) fn agent_cache(&self) -> &AgentCache {
        &self.inner.agent_cache
    }

    /// Reads a tenant's agents from who leads its shard; `mark`: what that node said of them before.
    pub(crate) async fn load_agents(
        &self,
        tenant: TenantId,
        mark: Option<(NodeId, PermissionsVersion)>,
    ) -> Result<(), EngineError> {
        let shard = self.metadata().shard_of(tenant).ok_or(EngineError::UnknownTenant)?;
        let (mut agents, mut after) = (Agents::new(), None);
        loop {
            let limit = PAGE_MAX;
            let next = AnyQuery::from(query::Agents { after, limit });
            let page = query::Agents::unwrap_output(self.query_leader(tenant, shard, &next).await?)?;
            let is_last = !is_full(&page, limit);
            after = page.last().map(|record| record.agent);
            agents.extend(page.into_iter().map(|record| (record.agent, record.settings)));
            if is_last {
                break;
            }
        }
        if self.inner.agent_cache.put(tenant, agents, mark) {
            self.inner.replicas.rights().grow();
        }
        Ok(())
    }

    /// The local copy of the directory, as far as it has been applied here.
    pub fn metadata(&self) -> Arc<ClusterMetadata> {
        self.inner.replicas.metadata().read().clone()
    }

    /// Returns a receiver that is signaled when [`Self::metadata`] may have changed.
    pub fn metadata_changes(&self) -> tokio::sync::watch::Receiver<()> {
        self.inner.replicas.metadata_changes()
    }

    /// Waits until the local copy of the directory is as new as it was anywhere a moment ago. For what is not found in it: a
    /// node that has just started does not know yet what the cluster has known for long.
    pub async fn refresh_metadata(&self) -> Result<(), EngineError> {
        // Anybody may name what does not exist: that asks the leader now and then, not each time.
        let mut last = self.inner.directory_read.lock().await;
        if last.is_none_or(|at| at.elapsed() >= METADATA_READ_DELAY) {
            self.barrier(METADATA_SHARD).await?;
            *last = Some(Instant::now());
        }
        Ok(())
    }

    /// Grows when agents or keys have changed, as far as this node knows.
    pub fn permissions_version(&self) -> u64 {
        self.inner.replicas.rights().now()
    }

    /// An agent's settings as this node has them, without asking anybody; `None`: there is no such agent here (yet, or any more).
    pub fn local_agent_settings(&self, tenant: TenantId, agent: AgentId) -> Option<Arc<AgentSettings>> {
        let shard = self.metadata().shard_of(tenant)?;
        if !self.inner.shards.is_here(shard) {
            return self.inner.agent_cache.agent(tenant, agent);
        }
        let state = self.inner.replicas.state(shard)?;
        let view = state.read().tenant(tenant)?.agent(agent)?;
        Some(view.settings)
    }

    /// A conversation as this node's replica has it, without asking anybody: it may be behind.
    pub fn local_view(&self, tenant: TenantId, conversation: ConversationId) -> Option<ConversationView> {
        let shard = self.metadata().shard_of(tenant);
        let shard = shard.filter(|shard| self.inner.shards.is_here(*shard))?;
        let state = self.inner.replicas.state(shard)?;
        state.read().tenant(tenant)?.conversation(conversation)
    }

    /// The key with this id, and whose it is (from the local copy of the directory).
    pub fn tenant_key(&self, kid: &str) -> Option<(TenantId, TenantKey)> {
        self.metadata().keys.get(kid).cloned()
    }

    /// Makes a tenant (in the shard with the fewest), or renames it.
    pub async fn put_tenant(
        &self,
        tenant: TenantId,
        key: Option<IdempotencyKey>,
        name: String,
    ) -> Result<(), EngineError> {
        let shards = self.inner.shards.all_shards().last().map_or(0, |shard| shard.0);
        if shards == 0 {
            return Err(EngineError::NoLeader);
        }
        self.propose_metadata(MetadataCommand::PutTenant {
            tenant,
            name: name.clone(),
            shards,
        })
        .await?;
        self.command(tenant, key, Command::PutTenant { name }).await?;
        // Before anybody can write anything: what is written without keys is never sealed. If this fails, the leader does it.
        let begin = Command::InitializeKeys { seed: rand::random() };
        match self.propose_and_wait(tenant, None, Box::new(begin)).await {
            Err(EngineError::Rejected(Rejection::AlreadyExists { .. })) => Ok(()),
            begun => begun.map(|_| ()),
        }
    }

    /// Makes or replaces a key of a tenant.
    pub async fn put_key(&self, tenant: TenantId, key: TenantKey) -> Result<(), EngineError> {
        self.propose_metadata(MetadataCommand::PutKey { tenant, key }).await
    }

    /// Removes a key of a tenant.
    pub async fn remove_key(&self, tenant: TenantId, kid: String) -> Result<(), EngineError> {
        self.propose_metadata(MetadataCommand::RemoveKey { tenant, kid }).await
    }

    /// Changes the directory; this node knows it then.
    pub async fn update_metadata(&self, command: MetadataCommand) -> Result<(), EngineError> {
        self.propose_metadata(command).await?;
        self.barrier(METADATA_SHARD).await
    }

    /// Proposes to the directory. All of its commands may be repeated.
    pub async fn propose_metadata(&self, command: MetadataCommand) -> Result<(), EngineError> {
        let needs = command.since();
        let on = self.version_for(METADATA_SHARD, needs).await?;
        if needs > on {
            return Err(EngineError::NotSwitchedOn { needs, on });
        }
        let reply = self.propose(METADATA_SHARD, 0, codec::encode(&command), true).await?;
        match codec::decode(&reply, cluster::limits::FRAME_MAX_BYTES) {
            Ok(MetadataReply::Refused(why)) => Err(EngineError::Rejected(why)),
            Ok(_) => Ok(()),
            Err(error) => Err(EngineError::Internal(error.to_string())),
        }
    }

    /// The cluster beneath: status, membership, bootstrap.
    pub fn shards(&self) -> &Shards {
        &self.inner.shards
    }

    /// Returns the background workers that stop with the node.
    pub fn workers(&self) -> &Workers {
        self.inner.replicas.workers()
    }

    /// Where sockets learn what happens.
    pub fn subscriptions(&self) -> &Subscriptions {
        &self.inner.subscriptions
    }

    /// What staff has looked at lately, by way of this node.
    pub fn access_log_dedup(&self) -> &AccessLogDedup {
        &self.inner.access_log_dedup
    }

    /// This node drains: it takes no new connections and tells the old ones to go elsewhere.
    pub fn draining(&self) -> bool {
        self.inner.draining.load(Ordering::Relaxed)
    }

    /// Fails readiness, hands leadership over, sends clients elsewhere. The process goes on until it is stopped.
    pub async fn drain(&self) {
        if self.inner.draining.swap(true, Ordering::Relaxed) {
            return;
        }
        let node = self.inner.shards.node().0;
        if let Err(error) = self
            .propose_metadata(MetadataCommand::SetDraining { node, draining: true })
            .await
        {
            tracing::warn!(%error, "the other nodes were not told of the drain");
        }
        let is_alone = self.inner.shards.status().nodes.len() == 1;
        if !is_alone && let Err(error) = self.inner.shards.transfer_all_leaderships().await {
            tracing::warn!(%error, "not every shard was handed over");
        }
        let directory = self.metadata();
        let elsewhere = directory
            .nodes
            .iter()
            .find(|(id, _)| **id != node && !directory.draining.contains(id));
        self.inner.subscriptions.drain(elsewhere.map(|(_, url)| url.clone()));
    }
}

/// Takes the frames of other nodes.
pub struct NodeService {
    /// This node's replicas.
    pub replicas: Replicas,
    /// This node's hub.
    pub subscriptions: Subscriptions,
    /// The engine, once it is there.
    pub engine: Arc<std::sync::OnceLock<Engine>>,
}

impl NodeService {
    async fn listen(&self, from: NodeId, body: &[u8]) -> ListenReply {
        let Ok(call) = codec::decode::<ListenCall>(body, cluster::limits::FRAME_MAX_BYTES) else {
            return ListenReply::NotLeader;
        };
        let Some(supervisor) = self.replicas.supervisor(ShardId(call.shard)) else {
            return ListenReply::NotLeader;
        };
        let (reply, answer) = oneshot::channel();
        match supervisor.post(SupervisorMessage::Listen(from, call, reply)) {
            Ok(()) => answer.await.unwrap_or(ListenReply::NotLeader),
            Err(_) => ListenReply::NotLeader,
        }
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

#[async_trait]
impl Service for NodeService {
    async fn call(&self, from: NodeId, kind: u16, body: Bytes) -> Bytes {
        match kind {
            LISTEN => codec::encode(&self.listen(from, &body).await),
            QUERY => codec::encode(&self.query(&body).await),
            WAIT_FOR_FEED => codec::encode(&self.wait_for_feed(&body).await),
            RIGHTS => {
                codec::encode::<PermissionsVersion>(&(self.subscriptions.incarnation(), self.replicas.rights().now()))
            }
            REDACTION_RULES => {
                if let (Some(engine), Ok(tenant)) = (self.engine.get(), codec::decode(&body, 64)) {
                    engine.refresh_redaction_rules(tenant).await;
                }
                Bytes::new()
            }
            QUERY_SETTINGS => log_codec::pack(&self.query(&body).await, REPLY_MAX_BYTES).unwrap_or_default(),
            _ => {
                tracing::warn!(%from, kind, "a call of an unknown kind");
                Bytes::new()
            }
        }
    }

    fn deliver(&self, from: NodeId, kind: u16, body: Bytes) {
        match kind {
            PUSHES => self.subscriptions.deliver(&body),
            SIGNAL => {
                if let Ok(frame) = codec::decode::<SignalFrame>(&body, 2 * SIGNAL_MAX_BYTES)
                    && let Some(supervisor) = self.replicas.supervisor(ShardId(frame.shard))
                {
                    // Browsers repeat what gets no answer.
                    let _ = supervisor.post(SupervisorMessage::Signal(frame));
                }
            }
            TYPING => {
                if let Ok(frame) = codec::decode::<TypingFrame>(&body, 1024)
                    && let Some(supervisor) = self.replicas.supervisor(ShardId(frame.shard))
                {
                    // Typing may be lost.
                    let _ = supervisor.post(SupervisorMessage::Typing(frame));
                }
            }
            _ => tracing::warn!(%from, kind, "a frame of an unknown kind"),
        }
    }
}
