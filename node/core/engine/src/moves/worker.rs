//! A node's part in moves: it coordinates those of the shards that it leads, redirects its sockets, and removes the rows
//! that moves leave behind.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail, ensure};
use bytes::Bytes;
use cluster::codec;
use cluster::error::ProposeError;
use cluster::limits::FRAME_MAX_BYTES;
use cluster::shards::Lane;
use cluster::state_machine::ShardId;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use routing::ids::TenantId;
use routing::state::{CapturedState, MoveRefusal};
use runtime::limits::{COMMAND_DEADLINE, WEBHOOK_RESPONSE_TIMEOUT};
use runtime::metrics;
use runtime::task::spawn_blocking;
use tokio::sync::oneshot;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::coordinator::{Port, STANDBY_GRACE, Source, drive};
use super::forgotten::{adopt_released, leaves_a_copy, undo_forgotten};
use super::rows::RowCursor;
use crate::actors::supervisor_mailbox::SupervisorMessage;
use crate::engine::Engine;
use crate::metadata::moves::{ADOPT_SINCE, REVERT_SINCE};
use crate::metadata::{METADATA_SHARD, MetadataCommand, MetadataReply, MoveChange, MovePhase, TenantMove};
use crate::query;
use crate::store::journal::Record;
use crate::store::move_steps::{MoveCommand, Step};
use crate::store::tenant_rows::remove_stay;

/// The interval at which leadership is checked while a move runs, and the delay before a failed attempt is repeated.
const TICK: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(10);
/// The timeout of one proposal. It is short so that a retry reaches a new leader soon.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a cutover waits for work in flight before it cancels that work. A webhook has time to respond.
const FINISH_TIMEOUT: Duration = Duration::from_secs(WEBHOOK_RESPONSE_TIMEOUT.as_secs() + 1);
const STANDBY_TIMEOUT: Duration = Duration::from_secs(30);
const REMOVAL_INTERVAL: Duration = Duration::from_secs(2);
/// How often to look again for rows of stays that have ended. A snapshot from another replica can bring them back.
const RECHECK_INTERVAL: Duration = Duration::from_secs(600);

/// Drives moves and follows their results until the future is dropped.
pub fn run(engine: Engine) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (mut changes, mut seen) = (engine.metadata_changes(), BTreeMap::new());
        let (mut tasks, mut running) = (JoinSet::new(), HashMap::new());
        loop {
            while let Some(ended) = tasks.try_join_next_with_id() {
                running.remove(&ended.map_or_else(|panic| panic.id(), |(id, ())| id));
            }
            let (metadata, mut oldest_ms) = (engine.metadata(), None::<u64>);
            for (&tenant, record) in &metadata.moves {
                let now = (
                    metadata.tenants.get(&tenant).map_or(1, |place| place.epoch),
                    record.phase.is_finished(),
                );
                let before = seen.insert(tenant, now).unwrap_or((1, false));
                if before.0 != now.0 {
                    engine.subscriptions().tenant_moved(tenant);
                }
                if before != now {
                    // Sockets check their permissions again, which loads the agent cache if the replica is now elsewhere.
                    engine.replicas().rights().grow();
                }
                if record.phase.is_finished() {
                    continue;
                }
                oldest_ms = oldest_ms.into_iter().chain([record.started_at_ms]).min();
                if running.values().any(|other| *other == tenant) {
                    continue;
                }
                // A transfer of leadership would roll a claimed move back, so the next leader gets to claim it.
                if record.phase == MovePhase::Pending && engine.shards().hold_leadership(ShardId(record.from)).is_none()
                {
                    continue;
                }
                if leads(&engine, record.from) {
                    running.insert(
                        tasks.spawn(coordinate(engine.clone(), tenant, record.epoch)).id(),
                        tenant,
                    );
                } else if record.phase == MovePhase::Committed && record.pause_ms.is_none() && leads(&engine, record.to)
                {
                    running.insert(
                        tasks.spawn(activate(engine.clone(), tenant, record.clone())).id(),
                        tenant,
                    );
                }
            }
            let age_ms = oldest_ms.map_or(0, |at_ms| runtime::clock::now_ms().saturating_sub(at_ms));
            metrics::tenant_move_age(Duration::from_millis(age_ms));
            // The sender lives as long as the engine, and a timeout is the regular tick.
            let _ = timeout(
                if oldest_ms.is_some() { TICK } else { RECHECK_INTERVAL },
                changes.changed(),
            )
            .await;
        }
    })
}

fn leads(engine: &Engine, shard: u32) -> bool {
    let leadership = engine.shards().leadership(ShardId(shard));
    leadership.is_some_and(|leadership| leadership.borrow().ready)
}

/// Returns the tenant's unfinished move and the tenant's epoch, as of the same moment.
fn find_move(engine: &Engine, tenant: TenantId) -> Option<(TenantMove, Option<u64>)> {
    let metadata = engine.metadata();
    let tenant_epoch = metadata.tenants.get(&tenant).map(|record| record.epoch);
    Some((metadata.running_move(tenant)?.clone(), tenant_epoch))
}

/// Drives a move for as long as this node leads its source.
async fn coordinate(engine: Engine, tenant: TenantId, epoch: u64) {
    let mut delay = TICK;
    while let Some((record, tenant_epoch)) = find_move(&engine, tenant)
        && record.epoch == epoch
        && leads(&engine, record.from)
        && let Some((state, journals)) = engine.replicas().journals(ShardId(record.from))
    {
        let (from, to) = (ShardId(record.from), ShardId(record.to));
        let port = NodePort {
            engine: engine.clone(),
            source: Source {
                state,
                journals,
                tenant_epoch,
            },
            tenant,
            from,
            to,
            committed: Mutex::default(),
        };
        match drive(&port, tenant, record, rand::random()).await {
            Ok(finished) => {
                // If this fails, the last steps are repeated.
                let _ = engine.refresh_metadata().await;
                // Several coordinators can finish a move. The record keeps the time of the first, which reports it.
                let is_repeat = engine.metadata().moves.get(&tenant).is_some_and(|last| {
                    last.epoch == epoch && last.phase.is_finished() && last.finished_at_ms != finished.finished_at_ms
                });
                if !is_repeat {
                    let (outcome, pause_ms, error) = (finished.phase.as_str(), finished.pause_ms, finished.error);
                    metrics::tenant_move_finished(outcome, pause_ms.map(Duration::from_millis));
                    tracing::info!(%tenant, %from, %to, outcome, pause_ms, error, "a tenant move finished");
                }
                return;
            }
            Err(error) => {
                let error = format!("{error:#}");
                tracing::warn!(%tenant, %from, %to, error, "a step of a tenant move failed; will retry");
            }
        }
        sleep(delay).await;
        delay = (delay * 2).min(ATTEMPT_TIMEOUT);
    }
}

/// Activates the tenant of a committed move, so that it does not wait for a source that has failed.
async fn activate(engine: Engine, tenant: TenantId, record: TenantMove) {
    sleep(STANDBY_GRACE).await;
    let (shard, epoch) = (ShardId(record.to), record.epoch);
    let state = engine.replicas().state(shard);
    if state.is_some_and(|state| state.read().parked(tenant).is_some()) {
        let command = MoveCommand {
            tenant,
            epoch,
            step: Step::Activate,
        };
        // The next tick tries again.
        let _ = commit(&engine, shard, Lane::Decision, command.encode()).await;
    }
}

/// Commits an idempotent command, and returns its log index and reply.
async fn commit(engine: &Engine, shard: ShardId, lane: Lane, command: Bytes) -> Result<(u64, Bytes)> {
    let (shards, started) = (engine.shards(), Instant::now());
    let command = runtime::next_format::encode(command, || shards.version(shard));
    loop {
        match shards.propose(shard, 0, lane, command.clone(), ATTEMPT_TIMEOUT).await {
            Ok(proposed) => return Ok((proposed.index, proposed.reply)),
            Err(ProposeError::NoLeader(_) | ProposeError::OutcomeUnknown | ProposeError::Overloaded { .. })
                if started.elapsed() < COMMAND_DEADLINE =>
            {
                sleep(POLL_INTERVAL).await
            }
            Err(error) => return Err(error.into()),
        }
    }
}

struct NodePort {
    engine: Engine,
    source: Source,
    tenant: TenantId,
    from: ShardId,
    to: ShardId,
    /// The last log index of each shard that the standby site is not known to have.
    committed: Mutex<BTreeMap<ShardId, u64>>,
}

impl Port for NodePort {
    fn source(&self) -> &Source {
        &self.source
    }

    fn now_ms(&self) -> u64 {
        runtime::clock::now_ms()
    }

    fn record(&self, change: MoveChange) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let command = codec::encode(&MetadataCommand::Move {
                tenant: self.tenant,
                change,
            });
            let (index, reply) = commit(&self.engine, METADATA_SHARD, Lane::Decision, command).await?;
            self.committed.lock().insert(METADATA_SHARD, index);
            match codec::decode(&reply, FRAME_MAX_BYTES)? {
                MetadataReply::Refused(why) => Err(why.into()),
                _ => Ok(()),
            }
        })
    }

    fn propose(&self, shard: ShardId, command: MoveCommand) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let lane = match command.step {
                Step::Part { .. } => Lane::Client,
                _ => Lane::Decision,
            };
            let (index, reply) = commit(&self.engine, shard, lane, command.encode()).await?;
            self.committed.lock().insert(shard, index);
            Ok(codec::decode::<Result<(), MoveRefusal>>(&reply, FRAME_MAX_BYTES)??)
        })
    }

    fn serialize(&self, state: CapturedState) -> BoxFuture<'_, Result<Bytes>> {
        Box::pin(async move {
            let mut bytes = Vec::new();
            Ok(spawn_blocking(move || state.write(&mut bytes).map(|()| Bytes::from(bytes))).await??)
        })
    }

    fn read_rows(&self, cursor: RowCursor) -> BoxFuture<'_, Result<Option<(Vec<Record>, RowCursor)>>> {
        Box::pin(async move {
            let index = self.source.state.read().index();
            let applied = self.engine.shards().wait_until_applied(self.from, index).await;
            let reader = applied.and_then(|_| self.engine.local_reader(self.from));
            let reader = reader.context("the source replica was closed")?;
            Ok(reader
                .read(self.tenant, move |replica| cursor.next_page(replica))
                .await?)
        })
    }

    fn drain(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            // Once this node knows of the cutover, it starts no more sinks.
            self.engine.refresh_metadata().await?;
            let started = Instant::now();
            loop {
                ensure!(
                    self.engine.metadata().is_cutting_over(self.tenant),
                    "the move was canceled"
                );
                ensure!(leads(&self.engine, self.from.0), "the source shard's leader changed");
                let (reply, has_effects) = oneshot::channel();
                let (supervisor, ask) = (
                    self.engine.replicas().supervisor(self.from),
                    SupervisorMessage::HasEffects(self.tenant, reply),
                );
                if started.elapsed() >= FINISH_TIMEOUT
                    && let Some(supervisor) = &supervisor
                {
                    // The next round repeats it.
                    let _ = supervisor.post(SupervisorMessage::CancelEffects(self.tenant));
                }
                if supervisor.is_some_and(|supervisor| supervisor.post(ask).is_ok()) && has_effects.await == Ok(false) {
                    return Ok(());
                }
                sleep(POLL_INTERVAL).await;
            }
        })
    }

    fn copy_archive(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            self.engine.shards().read_barrier(self.from, ATTEMPT_TIMEOUT).await?;
            let catalog = self
                .source
                .state
                .read()
                .parked(self.tenant)
                .map(|frozen| frozen.archive().clone());
            if let Some(catalog) = catalog.filter(|_| !self.engine.metadata().deleted.contains_key(&self.tenant)) {
                self.engine
                    .archive()
                    .hand_over(self.tenant, &catalog, self.from, self.to)
                    .await?;
            }
            Ok(())
        })
    }

    fn wait_for_standby(&self) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let committed = std::mem::take(&mut *self.committed.lock());
            let waits = committed
                .into_iter()
                .map(|(shard, index)| self.engine.shards().wait_for_standby(shard, index, STANDBY_TIMEOUT));
            let caught_up = futures::future::join_all(waits).await;
            ensure!(!caught_up.contains(&false), "the standby site is unreachable or behind");
            Ok(())
        })
    }

    fn can_revert(&self) -> bool {
        self.engine.shards().version(METADATA_SHARD) >= REVERT_SINCE
    }

    fn reached(&self, step: &'static str) -> BoxFuture<'_, Result<()>> {
        Box::pin(async move {
            let mut is_held = false;
            while let Some(action) = failpoint(&format!("moves::{step}")) {
                if action != "hold" {
                    bail!("failpoint moves::{step}");
                }
                if !std::mem::replace(&mut is_held, true) {
                    tracing::warn!(tenant = %self.tenant, step, "a tenant move is held at a failpoint");
                }
                sleep(POLL_INTERVAL).await;
            }
            Ok(())
        })
    }
}

/// Returns the argument of a failpoint's `return` action.
fn failpoint(name: &str) -> Option<String> {
    cluster::fail_point!(name, |argument: Option<String>| Some(argument.unwrap_or_default()));
    None
}

/// Assigns each tenant that a recovery has left on a shard that released it to the shard that has its data.
async fn adopt_released_tenants(engine: &Engine) -> Result<()> {
    let (states, now_ms) = (engine.replicas().states(), runtime::clock::now_ms());
    let find = || adopt_released(&states, &engine.metadata(), now_ms);
    if find().is_empty() || engine.shards().version(METADATA_SHARD) < ADOPT_SINCE {
        return Ok(());
    }
    // Usually this node's metadata only lags.
    engine.refresh_metadata().await?;
    for (tenant, change) in find() {
        tracing::warn!(%tenant, ?change, "a recovery lost a move's commit; assigning the tenant to the shard that has its data");
        let command = codec::encode(&MetadataCommand::Move { tenant, change });
        commit(engine, METADATA_SHARD, Lane::Decision, command).await?;
    }
    Ok(())
}

/// Undoes the moves that a forced promotion has left without a record, on the shards that this node leads.
async fn end_forgotten_moves(engine: &Engine) -> Result<()> {
    adopt_released_tenants(engine).await?;
    for (shard, state) in engine.replicas().states() {
        let metadata = engine.metadata();
        let commands = undo_forgotten(shard, &state.read(), &metadata);
        if commands.is_empty() || !leads(engine, shard.0) {
            continue;
        }
        engine.refresh_metadata().await?;
        for command in commands {
            let (tenant, epoch) = (command.tenant, command.epoch);
            let metadata = engine.metadata();
            let is_safe = leaves_a_copy(shard, &state, &metadata, tenant, is_served(engine, tenant)).await;
            if !engine.metadata().has_forgotten(tenant, epoch, shard.0) {
                continue;
            }
            if is_safe {
                tracing::error!(%tenant, %shard, epoch, "a promotion lost a move's record; undoing the move and the tenant's writes since the cutover");
                commit(engine, shard, Lane::Decision, command.encode()).await?;
            } else {
                tracing::warn!(%tenant, %shard, epoch, "a move has no record; keeping its copy, because no other shard serves the tenant");
            }
        }
    }
    Ok(())
}

/// Returns whether the shard that the metadata names serves the tenant. Any query fails otherwise.
async fn is_served(engine: &Engine, tenant: TenantId) -> bool {
    let answer = timeout(ATTEMPT_TIMEOUT, engine.query(tenant, query::TimeZone)).await;
    matches!(answer, Ok(Ok(_)))
}

/// Removes this node's rows of tenants that have left a shard, or never arrived, and ends moves that have no record.
/// Runs until the future is dropped.
pub fn remove_rows(engine: Engine) -> BoxFuture<'static, ()> {
    Box::pin(async move {
        let (mut removed, mut removed_since) = (BTreeSet::new(), Instant::now());
        loop {
            sleep(REMOVAL_INTERVAL).await;
            if let Err(error) = end_forgotten_moves(&engine).await {
                tracing::warn!(%error, "failed to check for tenant moves without a record; will retry");
            }
            if removed_since.elapsed() > RECHECK_INTERVAL {
                (removed, removed_since) = (BTreeSet::new(), Instant::now());
            }
            let mut retired = Vec::new();
            for (shard, state) in engine.replicas().states() {
                for (tenant, known) in state.read().moves() {
                    retired.extend(known.retired.iter().map(|epoch| (shard, *tenant, *epoch)));
                }
            }
            for stay @ (shard, tenant, epoch) in retired {
                // A running backup may have a snapshot in which the tenant is still here.
                if removed.contains(&stay) || engine.archive().is_held() || engine.shards().lacks_rows(shard) {
                    continue;
                }
                let store = engine.shards().rows();
                let result = spawn_blocking(move || remove_stay(store.as_ref(), shard, tenant, epoch)).await;
                match result.unwrap_or_else(|panic| Err(panic.into())) {
                    Ok(0) => _ = removed.insert(stay),
                    Ok(rows) => {
                        tracing::info!(%tenant, %shard, epoch, rows, "removed the rows that a tenant move left behind")
                    }
                    Err(error) => {
                        tracing::warn!(%tenant, %shard, %error, "failed to remove a moved tenant's rows; will retry")
                    }
                }
            }
        }
    })
}
