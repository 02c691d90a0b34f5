//! The steps of a move. All I/O goes through a [`Port`], so the simulation runs the same code as a node.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use bytes::Bytes;
use cluster::codec;
use cluster::limits::COMMAND_MAX_BYTES;
use cluster::state_machine::ShardId;
use futures::future::BoxFuture;
use routing::conversation::files::Blob;
use routing::ids::TenantId;
use routing::state::{CapturedState, MoveRefusal};
use tokio::time::{Instant, sleep, timeout};

use super::rows::RowCursor;
use crate::metadata::{MoveChange, MovePhase, TenantMove};
use crate::store::journal::{Journal, Journals, Record};
use crate::store::move_steps::{MoveCommand, Step};
use crate::store::state_machine::SharedState;

/// The size of a part. Only one is in flight, which leaves room in the target's log for its own tenants.
const PART_BYTES: usize = COMMAND_MAX_BYTES - 1024;
/// How much of the journal the target replays at once. It usually fits in one part.
const REPLAY_BYTES: usize = 96 << 10;
/// The size of the journal at which it takes turns with the rows. Until then the rows go first, because the row store
/// packs them best in ascending order.
const BACKLOG_BYTES: usize = 16 << 20;
/// The size of the journal at which the target has caught up.
const CAUGHT_UP_BYTES: usize = 2 * REPLAY_BYTES;
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(120);
/// How long [`Port::drain`] may take. It cancels the sinks' work well before that.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);
/// How long the tenant may be frozen before the target is prepared.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(3);
/// How long a standby site may take to have the start of a move. One that takes longer is not waited for until the end.
const STANDBY_PATIENCE: Duration = Duration::from_secs(3);
/// How long a frozen tenant waits for a standby site to have the copy, and then the commit.
pub(super) const STANDBY_GRACE: Duration = Duration::from_millis(500);
/// The interval between progress reports. A refused report is how the coordinator learns of a cancellation.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(1);

/// The coordinator's replica of the source shard. It may lag or stop at any time.
pub struct Source {
    /// The replica's state.
    pub state: SharedState,
    /// The journals that its state machine writes.
    pub journals: Journals,
    /// The tenant's epoch in the metadata from which the move's record was read, or `None` if the tenant was deleted.
    pub tenant_epoch: Option<u64>,
}

/// Some rows of a tenant, and the cursor after them.
type RowPage = (Vec<Record>, RowCursor);

/// The surroundings of the coordinator of one move. After an error, a proposal may still be applied at any later time.
pub trait Port: Sync {
    /// Returns the local replica of the source.
    fn source(&self) -> &Source;
    /// Returns the time in Unix milliseconds.
    fn now_ms(&self) -> u64;
    /// Commits a change to the move's record.
    ///
    /// # Errors
    /// Fails if the change is refused or not confirmed.
    fn record(&self, change: MoveChange) -> BoxFuture<'_, Result<()>>;
    /// Commits a step on a shard.
    ///
    /// # Errors
    /// Fails if the step is refused or not confirmed.
    fn propose(&self, shard: ShardId, command: MoveCommand) -> BoxFuture<'_, Result<()>>;
    /// Serializes a snapshot.
    ///
    /// # Errors
    /// Fails if a row cannot be encoded.
    fn serialize(&self, state: CapturedState) -> BoxFuture<'_, Result<Bytes>>;
    /// Calls [`RowCursor::next_page`], once the row store has the rows of all that the source's state has applied.
    ///
    /// # Errors
    /// Fails if the rows cannot be read.
    fn read_rows(&self, cursor: RowCursor) -> BoxFuture<'_, Result<Option<RowPage>>>;
    /// Waits until the tenant's sinks, which stop in the phase [`MovePhase::Cutover`], have no work in flight. Cancels
    /// work that takes too long.
    ///
    /// # Errors
    /// Fails if this node no longer leads the source.
    fn drain(&self) -> BoxFuture<'_, Result<()>>;
    /// Makes the tenant's archive durable on the target's nodes.
    ///
    /// # Errors
    /// Fails if too few copies could be stored.
    fn copy_archive(&self) -> BoxFuture<'_, Result<()>>;
    /// Waits until a standby site has all that this port has committed. Each shard replicates to it separately, so a
    /// promotion could otherwise keep a step and lose the one that it depends on.
    ///
    /// # Errors
    /// Fails if the standby does not catch up.
    fn wait_for_standby(&self) -> BoxFuture<'_, Result<()>>;
    /// Returns whether the cluster has enabled [`MoveChange::Revert`].
    fn can_revert(&self) -> bool;
    /// Reports that a step is done, so that tests can inject a fault.
    ///
    /// # Errors
    /// Returns the injected failure.
    fn reached(&self, step: &'static str) -> BoxFuture<'_, Result<()>>;
}

/// Brings a move to its end, and returns its final record. `found` may be stale, and `token` must be unique to the call.
///
/// The future can be dropped at any point, and any number of calls can overlap.
///
/// # Errors
/// Fails if a shard is unavailable or the move has gone on without this call. Call again with the current record.
pub async fn drive(port: &dyn Port, tenant: TenantId, found: TenantMove, token: u64) -> Result<TenantMove> {
    let mut coordinator = Coordinator {
        port,
        tenant,
        record: found,
        parts: 0,
        reported_at: Instant::now(),
        frozen_at: None,
        is_standby_behind: false,
    };
    loop {
        match coordinator.record.phase {
            MovePhase::Pending => coordinator.decide(token).await?,
            MovePhase::Copying | MovePhase::Cutover => {
                let error = "the move was interrupted, for example by a change of the source shard's leader";
                coordinator.abort(error.to_owned()).await?;
            }
            MovePhase::Committed => coordinator.complete().await?,
            MovePhase::RollingBack => coordinator.roll_back().await?,
            MovePhase::Completed | MovePhase::RolledBack => return Ok(coordinator.record),
        }
    }
}

struct Coordinator<'a> {
    port: &'a dyn Port,
    tenant: TenantId,
    record: TenantMove,
    /// The number of parts sent.
    parts: u64,
    reported_at: Instant,
    frozen_at: Option<Instant>,
    /// Whether the move has gone on without the standby site.
    is_standby_behind: bool,
}

impl Coordinator<'_> {
    async fn decide(&mut self, token: u64) -> Result<()> {
        self.record.coordinator = token;
        self.advance(MovePhase::Copying).await?;
        if let Err(error) = self.prepare().await {
            if self.frozen_at.is_some() {
                // Only this call could commit, so the tenant need not wait for the metadata shard. The rollback
                // repeats the step if it fails.
                let _ = self.step(self.record.from, Step::RollBack).await;
            }
            return self.abort(format!("{error:#}")).await;
        }
        self.advance(MovePhase::Committed).await
    }

    /// Leaves the tenant frozen on the source, and an exact copy on the target.
    async fn prepare(&mut self) -> Result<()> {
        self.port.reached("claimed").await?;
        self.keep_standby_close(STANDBY_PATIENCE).await?;
        self.step(self.record.to, Step::Begin).await?;
        self.port.reached("begun").await?;
        let journal = self.copy().await?;
        self.port.reached("copied").await?;
        self.catch_up(&journal).await?;
        // The standby catches up on the bulk of the copy before the tenant waits for it.
        self.keep_standby_close(CATCH_UP_TIMEOUT).await?;
        self.advance(MovePhase::Cutover).await?;
        let drained = timeout(DRAIN_TIMEOUT, self.port.drain()).await;
        drained.context("the tenant's outbound work did not finish in time")??;
        self.port.reached("drained").await?;
        self.catch_up(&journal).await?;
        // Do not freeze a tenant whose move was canceled, or cannot commit.
        self.advance(MovePhase::Cutover).await?;
        self.frozen_at = Some(Instant::now());
        let prepared = timeout(FREEZE_TIMEOUT, self.freeze(&journal)).await;
        prepared.context("the cutover took too long")?
    }

    /// Sends the tenant's state and rows as of now, and returns the journal of what follows.
    async fn copy(&mut self) -> Result<Arc<Journal>> {
        let (journal, snapshot, mut cursor) = {
            let source = self.port.source();
            let state = source.state.read();
            let tenant = state
                .tenant(self.tenant)
                .context("the source shard does not have the tenant")?;
            let cursor = RowCursor::new(tenant.residence().position(state.index()));
            (
                source.journals.open(self.tenant, self.record.epoch),
                state.capture_tenant(self.tenant),
                cursor,
            )
        };
        self.send(vec![Record::State(self.port.serialize(snapshot).await?)])
            .await?;
        while let Some((page, next)) = self.port.read_rows(cursor).await? {
            cursor = next;
            self.send(page).await?;
            if journal.bytes()? > BACKLOG_BYTES {
                self.catch_up(&journal).await?;
            }
        }
        Ok(journal)
    }

    async fn catch_up(&mut self, journal: &Journal) -> Result<()> {
        let started = Instant::now();
        loop {
            self.send(journal.take(REPLAY_BYTES)).await?;
            if journal.bytes()? <= CAUGHT_UP_BYTES {
                return Ok(());
            }
            ensure!(
                started.elapsed() < CATCH_UP_TIMEOUT,
                "the tenant changes faster than it can be copied"
            );
        }
    }

    async fn freeze(&mut self, journal: &Journal) -> Result<()> {
        self.step(self.record.from, Step::Freeze).await?;
        self.port.reached("frozen").await?;
        let mut is_complete = false;
        while !is_complete {
            if journal.bytes()? == 0 {
                // The local replica has lost leadership, and has yet to apply the freeze.
                sleep(Duration::from_millis(5)).await;
            }
            let records = journal.take(REPLAY_BYTES);
            is_complete = records.iter().any(|record| matches!(record, Record::Frozen { .. }));
            self.send(records).await?;
        }
        self.keep_standby_close(STANDBY_GRACE).await?;
        self.port.reached("prepared").await
    }

    /// Waits up to `limit` for the standby site, so that a promotion would lose little. The move continues without a
    /// standby that is down or behind, provided that a promoted site could undo it.
    async fn keep_standby_close(&mut self, limit: Duration) -> Result<()> {
        if !self.port.can_revert() {
            return self.port.wait_for_standby().await;
        }
        if !self.is_standby_behind {
            let caught_up = timeout(limit, self.port.wait_for_standby()).await;
            self.is_standby_behind = !matches!(caught_up, Ok(Ok(())));
        }
        Ok(())
    }

    async fn complete(&mut self) -> Result<()> {
        self.port.reached("committed").await?;
        if self.frozen_at.is_none() {
            self.stop_source().await?;
        }
        if !self.is_standby_behind {
            // A standby that lacks the commit would discard the target's writes, but the tenant cannot wait long for it.
            let _ = timeout(STANDBY_GRACE, self.port.wait_for_standby()).await;
        }
        match self.step(self.record.to, Step::Activate).await {
            Err(error) if error.downcast_ref() == Some(&MoveRefusal::OutOfOrder) => return self.revert().await,
            result => result?,
        }
        let pause_ms = self.frozen_at.map(|at| at.elapsed().as_millis() as u64);
        self.record.pause_ms = self.record.pause_ms.or(pause_ms);
        self.advance(MovePhase::Committed).await?;
        self.port.reached("activated").await?;
        self.port.copy_archive().await.context("handing over the archive")?;
        // Until the standby has the target's copy, a promoted site needs the source's.
        self.port.wait_for_standby().await?;
        self.step(self.record.from, Step::Release).await?;
        self.port.reached("released").await?;
        self.finish(MovePhase::Completed).await
    }

    /// Repeats the freeze of a committed move, because the source of a promoted site can lack it.
    async fn stop_source(&self) -> Result<()> {
        let Err(error) = self.step(self.record.from, Step::Freeze).await else {
            return Ok(());
        };
        match error.downcast_ref::<MoveRefusal>().copied() {
            // It even lacks the tenant's creation, so it has nothing to release.
            Some(MoveRefusal::Misplaced) => self.step(self.record.from, Step::RollBack).await,
            // It has finished its part.
            Some(_) => Ok(()),
            None => Err(error),
        }
    }

    /// Returns the tenant to the source, because a promoted site has the commit without the target's copy.
    async fn revert(&mut self) -> Result<()> {
        let (tenant, epoch) = (self.tenant, self.record.epoch);
        let source_epoch = {
            let state = self.port.source().state.read();
            let is_current = state.moves().get(&tenant).is_some_and(|known| known.epoch == epoch);
            ensure!(is_current, "the source replica was out of date");
            state.parked(tenant).map_or(1, |frozen| frozen.residence().epoch)
        };
        tracing::error!(%tenant, epoch, "a promotion lost a move's copy; returning the tenant to the source");
        self.port.record(MoveChange::Revert { epoch, source_epoch }).await?;
        self.record.phase = MovePhase::RollingBack;
        self.record.error = Some("a forced promotion lost the target's copy".to_owned());
        Ok(())
    }

    async fn abort(&mut self, error: String) -> Result<()> {
        let epoch = self.record.epoch;
        self.record.error = Some(error.clone());
        self.port.record(MoveChange::RollBack { epoch, error }).await?;
        self.record.phase = MovePhase::RollingBack;
        Ok(())
    }

    async fn roll_back(&mut self) -> Result<()> {
        self.port.reached("aborted").await?;
        self.step(self.record.from, Step::RollBack).await?;
        self.port.reached("resumed").await?;
        ensure!(
            !self.is_released(),
            "the source has released the tenant, so the target's copy is kept"
        );
        match self.step(self.record.to, Step::RollBack).await {
            Err(error) if error.downcast_ref() == Some(&MoveRefusal::Misplaced) => {
                let (tenant, epoch) = (self.tenant, self.record.epoch);
                tracing::error!(%tenant, epoch, "a promotion lost a move's commit; discarding the tenant's writes since the cutover");
                self.port.record(MoveChange::ReportLoss { epoch }).await?;
                self.step(self.record.to, Step::Revoke).await?;
            }
            result => result?,
        }
        self.port.reached("discarded").await?;
        self.finish(MovePhase::RolledBack).await
    }

    /// Returns whether the source has dropped the copy that the metadata names. The survivor of `kaiwa cluster recover`
    /// can have that step without the commit.
    fn is_released(&self) -> bool {
        let source = self.port.source();
        let state = source.state.read();
        source
            .tenant_epoch
            .is_some_and(|epoch| state.has_retired(self.tenant, epoch))
    }

    async fn finish(&mut self, phase: MovePhase) -> Result<()> {
        self.port.wait_for_standby().await?;
        let (epoch, at_ms) = (self.record.epoch, self.port.now_ms());
        self.port.record(MoveChange::Finish { epoch, at_ms }).await?;
        (self.record.phase, self.record.finished_at_ms) = (phase, Some(at_ms));
        Ok(())
    }

    async fn advance(&mut self, phase: MovePhase) -> Result<()> {
        let TenantMove {
            epoch,
            coordinator,
            copied_bytes,
            pause_ms,
            ..
        } = self.record;
        self.port
            .record(MoveChange::Advance {
                epoch,
                coordinator,
                phase,
                copied_bytes,
                pause_ms,
            })
            .await?;
        (self.record.phase, self.reported_at) = (phase, Instant::now());
        Ok(())
    }

    async fn step(&self, shard: u32, step: Step) -> Result<()> {
        let (tenant, epoch) = (self.tenant, self.record.epoch);
        let proposed = self.port.propose(ShardId(shard), MoveCommand { tenant, epoch, step });
        proposed.await.with_context(|| format!("shard {shard}"))
    }

    async fn send(&mut self, records: Vec<Record>) -> Result<()> {
        if records.is_empty() {
            return Ok(());
        }
        let mut rest = codec::encode(&records);
        drop(records);
        while !rest.is_empty() {
            let part = rest.split_to(PART_BYTES.min(rest.len()));
            let step = Step::Part {
                number: self.parts,
                content: Blob(part[..].into()),
                is_last: rest.is_empty(),
            };
            self.step(self.record.to, step).await?;
            self.parts += 1;
            self.record.copied_bytes += part.len() as u64;
            if self.frozen_at.is_none() && self.reported_at.elapsed() >= PROGRESS_INTERVAL {
                self.advance(self.record.phase).await?;
            }
        }
        Ok(())
    }
}
