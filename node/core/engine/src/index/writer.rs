//! Writes one tenant's index, and tells queries how current it is.

use std::sync::Weak;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use routing::ids::TenantId;
use routing::platform::keys::Keys;
use routing::state::Tenant;
use runtime::error::EngineError;
use runtime::metrics;
use search::{Change, Position, SearchError, SearchIndex, TantivyIndex, VerifiedIndex};
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use super::batch::WaitingQueries;
use super::source::ReplicaSource;
use super::tracker::{Demand, Prepared, Progress, Step, Tracker};

/// The interval between steps while no query waits and nothing is overdue. It lets changes gather into batches.
pub(super) const INTERVAL: Duration = Duration::from_secs(1);
/// The pause between steps while there is more to do.
const BUSY_PAUSE: Duration = Duration::from_millis(5);
/// After a flush for queries, the next one waits for this multiple of its duration, within the bounds below. Even a
/// flush of one document creates a segment, which must later be merged and synced.
const FLUSH_PAUSE_FACTOR: u32 = 3;
const FLUSH_PAUSE_MIN: Duration = Duration::from_millis(250);
const FLUSH_PAUSE_MAX: Duration = Duration::from_secs(1);
/// How much idle time counts toward later pauses. One search can need three flushes in a row: for contacts, for its
/// text, and for the conversations of the contacts that it found.
const FLUSH_CREDIT_MAX: Duration = Duration::from_millis(750);
/// How often the writer checks whether a copy has arrived.
const COPY_POLL: Duration = Duration::from_millis(100);
/// How often the position is written while no document changes.
const POSITION_INTERVAL: Duration = Duration::from_secs(60);

/// The reason why a step failed.
#[derive(Debug, thiserror::Error)]
enum StepError {
    #[error(transparent)]
    Index(#[from] SearchError),
    #[error(transparent)]
    Replica(#[from] EngineError),
}

/// What queries can expect of an index.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Status {
    /// The progress after the last successful step.
    pub progress: Progress,
    /// Whether `progress` describes the index. It does not before the first step, or after a failed one.
    pub is_valid: bool,
    /// Why the last step failed.
    pub failure: Option<String>,
}

/// The state that is only used by steps.
#[derive(Default)]
struct Writer {
    /// `None` before the first step, and after one that failed or was canceled.
    tracker: Option<Tracker>,
    /// The last position that was written, and when.
    written: Option<(Position, Instant)>,
    flush: Option<Flush>,
    next_flush: Option<Instant>,
    next_step: Option<Instant>,
    /// The task that copies the index from another replica. It runs beside the steps, which serve all tenants in turn.
    copy: Option<AbortOnDropHandle<Option<VerifiedIndex>>>,
}

/// The steps that serve the waiting queries.
struct Flush {
    demand: Demand,
    started: std::time::Instant,
    has_written: bool,
}

impl Flush {
    fn new(demand: Demand) -> Self {
        Self {
            demand,
            started: std::time::Instant::now(),
            has_written: false,
        }
    }
}

/// One tenant's index on this node.
pub(super) struct TenantIndex {
    tenant: TenantId,
    waiting: WaitingQueries,
    writer: tokio::sync::Mutex<Writer>,
    pub status: watch::Sender<Status>,
    /// What the queries need that arrived since the last step of a flush began.
    pub wanted: Mutex<Demand>,
    /// Set to discard the index and rebuild it from history, without trying to copy it.
    pub must_rebuild: AtomicBool,
    /// Set to read the index's position again, because the index may be lost.
    pub must_reopen: AtomicBool,
    /// Set when erased data was deleted from the index, until it is purged from the files.
    pub must_purge: AtomicBool,
    /// The number of writes that have deleted erased data.
    pub erasures: AtomicU64,
    /// How many of these writes a purge has followed.
    pub purged: AtomicU64,
    /// The numbers of conversations and contacts, until the next write.
    pub documents: Mutex<Option<(u64, u64)>>,
    /// When this process last emptied the index to rebuild it.
    pub cleared_at: Mutex<Option<Instant>>,
}

impl TenantIndex {
    pub(super) fn new(tenant: TenantId, waiting: WaitingQueries) -> Self {
        Self {
            tenant,
            waiting,
            writer: tokio::sync::Mutex::default(),
            status: watch::Sender::new(Status::default()),
            wanted: Mutex::default(),
            must_rebuild: AtomicBool::new(false),
            must_reopen: AtomicBool::new(false),
            must_purge: AtomicBool::new(false),
            erasures: AtomicU64::new(0),
            purged: AtomicU64::new(0),
            documents: Mutex::default(),
            cleared_at: Mutex::default(),
        }
    }

    /// Runs a step if one is due, and returns when to call again unless a query arrives first. `head` holds the
    /// tenant's latest feed event and its keys.
    pub(super) async fn poll(
        &self,
        source: &impl ReplicaSource,
        index: &dyn SearchIndex,
        head: (u64, &Weak<Keys>),
    ) -> Instant {
        let mut writer = self.writer.lock().await;
        let now = Instant::now();
        let is_awaited = !self.wanted.lock().is_empty();
        if is_awaited && (writer.flush.is_some() || writer.next_flush.is_none_or(|at| now >= at)) {
            if writer.flush.is_none() {
                writer.next_step = None;
            }
            // A query joins a flush that is under way, which may take many steps.
            let flush = writer.flush.get_or_insert_with(|| Flush::new(Demand::default()));
            flush.demand.add(std::mem::take(&mut *self.wanted.lock()));
        }
        let is_requested = self.must_rebuild.load(Ordering::Relaxed) || self.must_reopen.load(Ordering::Relaxed);
        let is_idle = writer
            .tracker
            .as_ref()
            .is_some_and(|one| one.is_idle(head.0, head.1, now));
        if is_idle && !is_requested && writer.flush.is_none() {
            writer.next_step = None;
        } else if writer.next_step.is_none_or(|at| now >= at) {
            let has_more = self.step(&mut writer, source, index).await;
            writer.next_step = Some(Instant::now() + if has_more { BUSY_PAUSE } else { INTERVAL });
        }
        let mut next_step = writer.next_step.unwrap_or(now + INTERVAL);
        // After a failed step, the copy waits for the retry.
        if let Some(copy) = writer.copy.as_ref().filter(|_| writer.tracker.is_some()) {
            if copy.is_finished() {
                writer.next_step = None;
            }
            next_step = next_step.min(now + COPY_POLL);
        }
        let is_awaited = writer.flush.is_none() && !self.wanted.lock().is_empty();
        match is_awaited {
            true => next_step.min(writer.next_flush.unwrap_or(now)),
            false => next_step,
        }
    }

    /// Indexes everything that is due or that `demand` requires, and finishes any rebuild, without pausing.
    pub(super) async fn catch_up(&self, source: &impl ReplicaSource, index: &dyn SearchIndex, demand: Demand) {
        let mut writer = self.writer.lock().await;
        writer.flush = Some(Flush::new(Demand {
            is_eager: true,
            ..demand
        }));
        while self.step(&mut writer, source, index).await {}
    }

    /// Runs one step, and returns whether more work is due now.
    async fn step(&self, writer: &mut Writer, source: &impl ReplicaSource, index: &dyn SearchIndex) -> bool {
        let error = match self.try_step(writer, source, index).await {
            Ok(has_more) => return has_more,
            Err(error) => error,
        };
        (writer.flush, writer.next_flush) = (None, Some(Instant::now() + INTERVAL));
        self.status.send_modify(|status| status.is_valid = false);
        // The replica is closed or catching up, which is not a fault of the index.
        if !matches!(
            error,
            StepError::Replica(EngineError::NoLeader | EngineError::UnknownTenant | EngineError::Stopping)
        ) {
            metrics::index_error(if matches!(error, StepError::Index(_)) {
                "write"
            } else {
                "read"
            });
            if self.status.borrow().failure.is_none() {
                tracing::warn!(tenant = %self.tenant, %error, "failed to update the search index; will retry");
            }
            self.status
                .send_modify(|status| status.failure = Some(error.to_string()));
        }
        // An index on disk now has no position, so the next step replaces it, and may copy it.
        if matches!(error, StepError::Index(SearchError::Missing)) && TantivyIndex::on_disk(index).is_none() {
            self.must_rebuild.store(true, Ordering::Relaxed);
        }
        false
    }

    async fn try_step(
        &self,
        writer: &mut Writer,
        source: &impl ReplicaSource,
        index: &dyn SearchIndex,
    ) -> Result<bool, StepError> {
        // A replica that is replaying its log or has just installed a snapshot can lack both the rows of a sealed
        // conversation and its segment's entry in the catalog. The conversation would never be indexed.
        source.catch_up(self.tenant).await?;
        let must_reopen = self.must_reopen.swap(false, Ordering::Relaxed);
        let mut tracker = match writer.tracker.take().filter(|_| !must_reopen) {
            _ if self.must_rebuild.load(Ordering::Relaxed) => {
                self.clear(source, index, "it was requested or lost", false).await?
            }
            Some(tracker) => tracker,
            None => match index.position(self.tenant).await?.as_ref().and_then(Tracker::resuming) {
                Some(tracker) => tracker,
                None => self.clear(source, index, "it does not exist", true).await?,
            },
        };
        let demand = writer.flush.as_ref().map(|flush| flush.demand.clone());
        let demand = demand.unwrap_or_default();
        let (mut has_caught_up, mut may_copy) = (false, true);
        let step = loop {
            if let Some(copied) = self.follow_copy(writer, source, index, &mut tracker).await? {
                // If this copy does not fit the feed, neither would the next.
                (tracker, may_copy) = (copied, false);
            }
            if let Some(events) = source.events(self.tenant) {
                tracker.follow(&events, self.tenant);
            }
            let prepared;
            (tracker, prepared) = prepare(source, self.tenant, tracker, demand.clone(), self.waiting.clone()).await?;
            match prepared {
                Prepared::Step(step) => break step,
                Prepared::OutdatedKeys => {}
                Prepared::Ahead if !has_caught_up => {
                    source.catch_up(self.tenant).await?;
                    has_caught_up = true;
                }
                Prepared::Ahead => tracker = self.clear(source, index, "it is ahead of the feed", may_copy).await?,
                Prepared::Expired => {
                    tracker = self
                        .clear(source, index, "its feed position has expired", may_copy)
                        .await?
                }
            }
        };
        let has_more = self.write(writer, index, step).await?;
        writer.tracker = Some(tracker);
        Ok(has_more)
    }

    /// Starts the copy that `tracker` waits for, or installs it and returns its tracker. If there is none, it lets the
    /// rebuild continue.
    async fn follow_copy(
        &self,
        writer: &mut Writer,
        source: &impl ReplicaSource,
        index: &dyn SearchIndex,
        tracker: &mut Tracker,
    ) -> Result<Option<Tracker>, SearchError> {
        let Some(files) = TantivyIndex::on_disk(index).filter(|_| tracker.awaits_copy) else {
            (writer.copy, tracker.awaits_copy) = (None, false);
            return Ok(None);
        };
        if writer.copy.is_none() {
            let task = source.copy_index(self.tenant);
            writer.copy = task.map(|task| AbortOnDropHandle::new(runtime::task::spawn(task)));
            tracker.awaits_copy = writer.copy.is_some();
        }
        let Some(task) = writer.copy.take_if(|task| task.is_finished()) else {
            return Ok(None);
        };
        let Ok(Some(copy)) = task.await else {
            tracing::info!(tenant = %self.tenant, "no other node provided the search index; continuing the rebuild");
            tracker.awaits_copy = false;
            return Ok(None);
        };
        self.status.send_modify(|status| status.is_valid = false);
        files.install(self.tenant, copy).await?;
        *self.documents.lock() = None;
        metrics::index_copied();
        tracing::info!(tenant = %self.tenant, "copied the search index from another node");
        let position = index.position(self.tenant).await?;
        let copied = position.as_ref().and_then(Tracker::resuming);
        copied.map(Some).ok_or(SearchError::Missing)
    }

    /// Empties the index and returns the tracker that rebuilds it.
    async fn clear(
        &self,
        source: &impl ReplicaSource,
        index: &dyn SearchIndex,
        reason: &'static str,
        may_copy: bool,
    ) -> Result<Tracker, StepError> {
        tracing::info!(tenant = %self.tenant, reason, "rebuilding the search index");
        self.status.send_modify(|status| {
            status.is_valid = false;
            status.progress.rebuild_percent = Some(0);
        });
        index.clear(self.tenant).await?;
        *self.cleared_at.lock() = Some(Instant::now());
        self.must_rebuild.store(false, Ordering::Relaxed);
        *self.documents.lock() = None;
        let (_, last) = source
            .read(self.tenant, |replica| replica.with_tenant(Tenant::feed))
            .await?;
        Ok(Tracker::rebuilding(last, may_copy))
    }

    /// Writes a step's batch and publishes its progress. Returns whether more work is due now.
    async fn write(&self, writer: &mut Writer, index: &dyn SearchIndex, step: Step) -> Result<bool, SearchError> {
        let Step {
            batch,
            position,
            progress,
            met,
            has_more,
        } = step;
        let has_changes = !batch.changes.is_empty();
        let was_rebuilding = self.status.borrow().progress.rebuild_percent.is_some();
        let has_finished_rebuild = was_rebuilding && progress.rebuild_percent.is_none();
        let is_position_due = (writer.written.as_ref())
            .is_none_or(|(written, at)| *written != position && at.elapsed() >= POSITION_INTERVAL);
        if has_changes || has_finished_rebuild || is_position_due {
            let count = |is_kind: fn(&Change) -> bool| batch.changes.iter().filter(|one| is_kind(one)).count();
            let conversations = count(|change| matches!(change, Change::Conversation(_)));
            let contacts = count(|change| matches!(change, Change::Contact(_)));
            index.apply(self.tenant, batch.changes, position.clone()).await?;
            metrics::index_written(conversations, contacts, batch.entries);
            writer.written = Some((position, Instant::now()));
            *self.documents.lock() = None;
        }
        self.must_purge.fetch_or(batch.erases, Ordering::Relaxed);
        self.erasures.fetch_add(u64::from(batch.erases), Ordering::SeqCst);
        if has_finished_rebuild {
            let incomplete = progress.lacks_conversations || progress.lacks_contacts;
            tracing::info!(tenant = %self.tenant, incomplete, "rebuilt the search index");
        }
        if let Some(flush) = &mut writer.flush {
            flush.has_written |= has_changes;
        }
        met.iter().for_each(|probe| probe.set_met());
        let is_served =
            |demand: &Demand| progress.covered.includes(demand.coverage) && demand.open_probes().count() == 0;
        let finished = writer.flush.take_if(|flush| is_served(&flush.demand));
        if let Some(flush) = finished.filter(|flush| flush.has_written) {
            writer.next_flush = Some(next_flush(writer.next_flush, flush.started.elapsed(), Instant::now()));
        }
        // A flush that cannot finish is given up. The queries that still wait ask for another one.
        writer
            .flush
            .take_if(|flush| !has_more && flush.started.elapsed() > INTERVAL);
        self.status.send_replace(Status {
            progress,
            is_valid: true,
            failure: None,
        });
        Ok(has_more || writer.flush.is_some())
    }
}

/// Returns when the next flush may start, after one that was allowed from `allowed`, lasted for `took` and ended `now`.
fn next_flush(allowed: Option<Instant>, took: Duration, now: Instant) -> Instant {
    let idle = allowed.map_or(FLUSH_CREDIT_MAX, |at| now.saturating_duration_since(at + took));
    let next = now + (took * FLUSH_PAUSE_FACTOR).clamp(FLUSH_PAUSE_MIN, FLUSH_PAUSE_MAX);
    next.checked_sub(idle.min(FLUSH_CREDIT_MAX)).unwrap_or(next)
}

async fn prepare(
    source: &impl ReplicaSource,
    tenant: TenantId,
    mut tracker: Tracker,
    demand: Demand,
    waiting: WaitingQueries,
) -> Result<(Tracker, Prepared), EngineError> {
    let prepared = source.read(tenant, move |replica| {
        let prepared = tracker.prepare(replica, &demand, waiting)?;
        Ok((tracker, prepared))
    });
    prepared.await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flushes_pause_only_after_a_burst() {
        let took = Duration::from_millis(10);
        let (mut now, mut allowed) = (Instant::now(), None);
        // The second round follows an idle period.
        for _ in 0..2 {
            let mut pauses = Vec::new();
            for _ in 0..6 {
                now += took;
                let next = next_flush(allowed, took, now);
                pauses.push(next.saturating_duration_since(now).as_millis());
                (now, allowed) = (now.max(next), Some(next));
            }
            assert_eq!(pauses, [0, 0, 0, 250, 250, 250]);
            now += Duration::from_secs(60);
        }
    }
}
