//! The worker that changes the segments of the shards that this node leads.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Weak;
use std::time::{Duration, Instant};

use cluster::state_machine::ShardId;
use futures::StreamExt;
use routing::ids::{ConversationId, Millis, TenantId};
use routing::platform::archive::{ObjectId, partition_of};
use routing::platform::keys::Keys;
use runtime::error::EngineError;
use runtime::metrics;

use super::rewrite::{CleanSegments, next_merge, purge, remove_expired_feedback, rewrite};
use super::segment::{SegmentBuilder, commit, covered_index};
use super::survey::{covering, each_page, internal, is_in_memory};
use super::{RETRY_DELAY, Settings, TICK, report_failure};
use crate::engine::Engine;
use crate::engine::local_tenants::LocalTenant;
use crate::query::Replica;
use crate::store::report_rows::DAY_MS;
use crate::store::tables::{CLOSED, ENTRIES, FEEDBACK, conversation_key};

/// The number of conversations that one round seals. It bounds the memory for their IDs.
const ROUND_MAX: usize = 100_000;
/// The number of conversations whose rows are measured to estimate the size of all.
const SAMPLE: usize = 32;
/// The number of segments that are built and published at once.
const CONCURRENT_SEGMENTS: usize = 3;
/// The number of unreadable conversations after which a segment is cut short.
const UNREADABLE_MAX: usize = 8;
/// The longest interval between searches for unsealed conversations on a shard that changes.
const SURVEY_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// The delay before a failed rewrite is repeated.
const REWRITE_RETRY_DELAY: Duration = Duration::from_secs(60);

/// What the worker remembers about a tenant while this node leads it.
struct Progress {
    /// The log index at the last survey, and the earliest time for the next.
    surveyed: (u64, Instant),
    unsealed: usize,
    /// The time since which the oldest unsealed conversation has waited.
    unsealed_since_ms: Option<Millis>,
    /// The keys at the last search for expired segments.
    expired_with: Weak<Keys>,
    /// The keys at the last thorough search for erased data, and the earliest time for the next.
    purged_with: (Weak<Keys>, Instant),
    clean: CleanSegments,
    /// The segments that were searched for expired feedback, each with the time to search it again, if that is needed.
    searched_for_feedback: BTreeMap<ObjectId, Option<Instant>>,
    rewrite_after: Instant,
}

/// Runs until the future is dropped.
pub(super) async fn run(engine: Engine, settings: Settings) {
    let mut all: BTreeMap<TenantId, Progress> = BTreeMap::new();
    let (archive, mut pause) = (engine.archive(), TICK);
    loop {
        let request = archive.sealing().next_request(pause).await;
        let mut result = match request {
            Some(_) => catch_up(&engine).await,
            None => Ok(Vec::new()),
        };
        let mut previous = std::mem::take(&mut all);
        pause = TICK;
        for tenant in engine.local_tenants().into_iter().filter(|tenant| tenant.is_led) {
            let mut progress = previous.remove(&tenant.id).unwrap_or_else(|| Progress::new(settings));
            match progress.advance(&engine, &tenant, settings, request.is_some()).await {
                Ok(true) => pause = Duration::ZERO,
                Ok(false) => {}
                Err(error) => result = Err(error),
            }
            all.insert(tenant.id, progress);
        }
        report(&engine, &all);
        if let Some(request) = request {
            archive.sealing().finish(request, result);
        }
    }
}

/// Confirms that this node still leads its shards and has applied all that they committed. Returns those shards.
async fn catch_up(engine: &Engine) -> Result<Vec<ShardId>, EngineError> {
    let led = engine.local_tenants().into_iter().filter(|tenant| tenant.is_led);
    let shards: BTreeSet<_> = led.map(|tenant| tenant.shard).collect();
    for shard in &shards {
        let barrier = engine.shards().read_barrier(*shard, RETRY_DELAY).await;
        barrier.map_err(|_| EngineError::NoLeader)?;
    }
    Ok(shards.into_iter().collect())
}

fn report(engine: &Engine, all: &BTreeMap<TenantId, Progress>) {
    let count = all.values().map(|progress| progress.unsealed as u64).sum();
    let since_ms = all.values().filter_map(|progress| progress.unsealed_since_ms).min();
    let age_ms = since_ms.map_or(0, |since_ms| runtime::clock::now_ms().saturating_sub(since_ms));
    metrics::archive::unsealed(count, Duration::from_millis(age_ms));
    engine.archive().update_status(|status| {
        status.unsealed_conversations = count;
        status.unsealed_age_ms = age_ms;
    });
}

impl Progress {
    fn new(settings: Settings) -> Self {
        let now = Instant::now();
        Self {
            surveyed: (0, now),
            unsealed: 0,
            unsealed_since_ms: None,
            expired_with: Weak::new(),
            purged_with: (Weak::new(), now + settings.first_pass()),
            clean: CleanSegments::new(),
            searched_for_feedback: BTreeMap::new(),
            rewrite_after: now,
        }
    }

    /// Does the work that is due, or all work if `is_forced`. Returns whether more is waiting.
    async fn advance(
        &mut self,
        engine: &Engine,
        tenant: &LocalTenant,
        settings: Settings,
        is_forced: bool,
    ) -> Result<bool, EngineError> {
        let mut sealed = self.seal(engine, tenant, settings, is_forced).await;
        while is_forced && sealed == Ok(true) {
            sealed = self.seal(engine, tenant, settings, is_forced).await;
        }
        if let Err(error) = &sealed {
            report_failure("seal", tenant.id, error);
            self.surveyed = (0, Instant::now() + RETRY_DELAY);
        }
        if !is_forced && Instant::now() < self.rewrite_after {
            return sealed;
        }
        let rewritten = self.rewrite(engine, tenant, settings, is_forced).await;
        if let Err(error) = &rewritten {
            report_failure("rewrite", tenant.id, error);
            self.rewrite_after = Instant::now() + REWRITE_RETRY_DELAY.min(settings.erasure_interval);
        }
        if is_forced {
            match super::reports::seal(engine, tenant).await {
                // A rejection means that the worker for reports replaced the same object at the same time.
                Ok(()) | Err(EngineError::Rejected(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(sealed? | rewritten?)
    }

    /// Seals one round of conversations if it is due. Returns whether more are waiting.
    async fn seal(
        &mut self,
        engine: &Engine,
        tenant: &LocalTenant,
        settings: Settings,
        is_forced: bool,
    ) -> Result<bool, EngineError> {
        let now_ms = runtime::clock::now_ms();
        let is_old = |since_ms: Millis| now_ms.saturating_sub(since_ms) >= settings.seal_after_ms;
        let (index, not_before) = self.surveyed;
        let has_news = index != tenant.index || self.unsealed_since_ms.is_some_and(is_old);
        if !is_forced && (!has_news || Instant::now() < not_before) {
            return Ok(false);
        }
        let (ids, bytes) = engine.read_local(tenant.id, unsealed).await?;
        let interval = Duration::from_millis(settings.seal_after_ms / 10).min(SURVEY_INTERVAL_MAX);
        self.surveyed = (tenant.index, Instant::now() + interval);
        self.unsealed = ids.len();
        if ids.is_empty() {
            self.unsealed_since_ms = None;
            return Ok(false);
        }
        // A new leader cannot know how long they have waited, so it counts from the last seal.
        let segments = tenant
            .catalog
            .iter()
            .filter(|object| index == 0 && object.partition().is_some());
        let first_seen_ms = segments.map(|object| object.sealed_at_ms).max().unwrap_or(now_ms);
        let since_ms = *self
            .unsealed_since_ms
            .get_or_insert(first_seen_ms.max(now_ms.saturating_sub(settings.seal_after_ms)));
        let has_more = ids.len() >= ROUND_MAX;
        if !(is_forced || has_more || bytes >= settings.seal_bytes || is_old(since_ms)) {
            return Ok(false);
        }
        let mut partitions: BTreeMap<_, Vec<ConversationId>> = BTreeMap::new();
        for id in ids {
            partitions.entry(partition_of(id)).or_default().push(id);
        }
        let sealing: Vec<_> = partitions
            .into_values()
            .map(|ids| seal_partition(engine, tenant, ids))
            .collect();
        let mut sealing = futures::stream::iter(sealing).buffer_unordered(CONCURRENT_SEGMENTS);
        let mut failures = Vec::new();
        while failures.len() < UNREADABLE_MAX
            && let Some(result) = sealing.next().await
        {
            failures.extend(result.err());
        }
        if let Some(error) = failures.pop() {
            return Err(error);
        }
        if has_more {
            self.surveyed = (0, Instant::now());
        } else {
            (self.unsealed, self.unsealed_since_ms) = (0, None);
        }
        Ok(has_more)
    }

    /// Removes erased data or expired feedback if that is due, or else merges some segments. Returns whether more may
    /// be waiting.
    async fn rewrite(
        &mut self,
        engine: &Engine,
        tenant: &LocalTenant,
        settings: Settings,
        is_forced: bool,
    ) -> Result<bool, EngineError> {
        let (purged_with, not_before) = &self.purged_with;
        let is_thorough = !purged_with.ptr_eq(&tenant.keys) && (is_forced || Instant::now() >= *not_before);
        if is_thorough || !self.expired_with.ptr_eq(&tenant.keys) {
            // The state's keys change before the rows of a redaction reach the store.
            engine.shards().wait_until_applied(tenant.shard, tenant.index).await;
            if is_thorough || !tenant.catalog.is_empty() {
                let purged = purge(engine, tenant, is_thorough, &mut self.clean).await;
                // Damage lasts until an operator repairs it, and small segments must not pile up meanwhile.
                if matches!(purged, Err(EngineError::ArchiveCorrupt(_))) {
                    self.merge(engine, tenant, settings).await?;
                }
                purged?;
            }
            self.expired_with = tenant.keys.clone();
            if is_thorough {
                self.purged_with = (tenant.keys.clone(), Instant::now() + settings.erasure_interval);
            }
            return Ok(false);
        }
        let has_searched = self.expire_feedback(engine, tenant, settings).await?;
        Ok(has_searched || self.merge(engine, tenant, settings).await?)
    }

    /// Searches one segment from before the report cutoff for expired feedback, and returns whether one was due.
    async fn expire_feedback(
        &mut self,
        engine: &Engine,
        tenant: &LocalTenant,
        settings: Settings,
    ) -> Result<bool, EngineError> {
        let (now, searched) = (Instant::now(), &mut self.searched_for_feedback);
        searched.retain(|id, again_at| tenant.catalog.get(*id).is_some() && again_at.is_none_or(|at| now < at));
        let due = tenant.catalog.iter().find(|object| {
            let day_ms = object.partition().map(|(_, day)| u64::from(day) * DAY_MS);
            day_ms.is_some_and(|day_ms| day_ms < tenant.report_cutoff_ms) && !searched.contains_key(&object.id)
        });
        let Some(object) = due else { return Ok(false) };
        // A segment that fails must not hold up the others.
        searched.insert(object.id, Some(now + settings.erasure_interval));
        if remove_expired_feedback(engine, tenant, object.clone()).await? {
            searched.insert(object.id, None);
        }
        Ok(true)
    }

    /// Merges some small segments, and returns whether there were any.
    async fn merge(&mut self, engine: &Engine, tenant: &LocalTenant, settings: Settings) -> Result<bool, EngineError> {
        let (inventory, now_ms) = (engine.archive().inventory(), runtime::clock::now_ms());
        let merged = next_merge(&tenant.catalog, now_ms, |object| {
            !inventory.is_doubtful(tenant.id, object.id)
        });
        let Some(objects) = merged else {
            self.rewrite_after = Instant::now() + RETRY_DELAY.min(settings.erasure_interval);
            return Ok(false);
        };
        rewrite(engine, tenant, objects).await?;
        metrics::archive::segment_changed("merged");
        Ok(true)
    }
}

/// Returns the conversations that have left memory and have rows that no segment covers, with an estimate of the size
/// of those rows.
fn unsealed(replica: &Replica<'_>) -> Result<(BTreeSet<ConversationId>, u64), EngineError> {
    let (catalog, mut ids) = (replica.catalog()?, BTreeSet::new());
    for table in [CLOSED, FEEDBACK] {
        each_page(replica, table, |page| {
            for (id, index) in page {
                if ids.contains(&id) || replica.keys().is_erased(id) || is_in_memory(replica, id)? {
                    continue;
                }
                // An unreadable footer must not hold up the other conversations. Sealing reports the error.
                let is_covered = |index| covering(replica, &catalog, id, index).map(|object| object.is_some());
                // Feedback can name a conversation that never closed, and that no segment can hold.
                let is_closed = || table == CLOSED || is_covered(0).unwrap_or(true);
                match is_covered(index) {
                    Err(error @ EngineError::ArchiveUnavailable(_)) => return Err(error),
                    Ok(true) => {}
                    _ if is_closed() => _ = ids.insert(id),
                    _ => {}
                }
            }
            Ok(ids.len() < ROUND_MAX)
        })?;
    }
    let (mut sampled, mut bytes) = (0_u64, 0_u64);
    for id in ids.iter().step_by(ids.len() / SAMPLE + 1) {
        sampled += 1;
        for table in [CLOSED, ENTRIES] {
            let prefix = conversation_key(replica.rows.tenant, *id);
            bytes += replica.rows.count(table, &prefix).map_err(internal)?.1;
        }
    }
    let estimate = bytes / sampled.max(1) * ids.len() as u64;
    Ok((ids, estimate))
}

/// Seals conversations of one retention rule and day, in as many segments as they need.
async fn seal_partition(engine: &Engine, tenant: &LocalTenant, ids: Vec<ConversationId>) -> Result<(), EngineError> {
    let mut rest = ids.into_iter();
    while !rest.as_slice().is_empty() {
        let index = covered_index(engine, tenant).await?;
        let build = move |replica: &Replica<'_>| {
            let (mut builder, mut failures) = (SegmentBuilder::default(), Vec::new());
            while !builder.is_full()
                && failures.len() < UNREADABLE_MAX
                && let Some(id) = rest.next()
            {
                // A conversation whose earlier segment is damaged stays in the row store, and the others go on.
                failures.extend(builder.encode(replica, id).err());
            }
            Ok((builder.finish(), rest, failures.pop()))
        };
        let (segment, remaining, failure) = engine.read_local(tenant.id, build).await?;
        if segment.is_some() {
            commit(engine, tenant, (segment, index), Vec::new()).await?;
            metrics::archive::segment_changed("sealed");
        }
        if let Some(error) = failure {
            return Err(error);
        }
        rest = remaining;
    }
    Ok(())
}
