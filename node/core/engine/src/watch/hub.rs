//! Finds out once per node and tenant what has changed, and wakes the watches that it affects.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use foldhash::HashMap;
use parking_lot::Mutex;
use protocol::access::Identity;
use routing::ids::{AgentId, TenantId};
use routing::platform::records::KeyRange;
use routing::state::SettingsVersion;
use runtime::error::EngineError;
use runtime::metrics;
use runtime::problem::Problem;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout_at};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::topic::Interest;
use crate::freshness;
use crate::query::{Activity, ActivityPosition, ActivityReport, RecordHeads, Versions};
use crate::service::backend::Backend;

/// The time between two looks at a tenant in which something is happening. Short ticks keep bursts of loads small.
const TICK: Duration = Duration::from_millis(100);
/// The time between two looks at a quiet tenant.
const IDLE_TICK: Duration = Duration::from_millis(250);
/// The number of a tenant's watches that are opened again per tick, after a change that may affect them all.
const REOPENED_PER_TICK: usize = 30;
/// The pace grows by this much with each of the tenant's watches on the node, so that a small team hardly notices it.
const PACE_PER_WATCH: Duration = Duration::from_millis(50);
const PACE_MIN: Duration = Duration::from_millis(250);
const PACE_MAX: Duration = Duration::from_secs(5);

/// The number of a collection's keys that one query reads.
const PAGE_KEYS: usize = 256;

/// A record's collection and key.
type RecordName = (&'static str, String);

/// How urgently a watch must be loaded, in ascending order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Due {
    No,
    Paced,
    /// At the pace, and with a new source.
    PacedReopen,
    Now,
    /// At once, and with a new source.
    Reopen,
}

struct Watcher {
    agent: Option<AgentId>,
    interest: Option<Interest>,
    record: Option<RecordName>,
    due: Due,
    is_queued: bool,
    wake: Arc<Notify>,
}

impl Watcher {
    fn raise(&mut self, due: Due) {
        if due > self.due {
            self.due = due;
            self.wake.notify_one();
        }
    }

    fn due_after(&self, report: &ActivityReport) -> Due {
        let Some(interest) = &self.interest else {
            return Due::No;
        };
        if self
            .agent
            .is_some_and(|agent| report.views_of.binary_search(&agent).is_ok())
        {
            return Due::Reopen;
        }
        let position = |agent| report.agents.binary_search_by_key(&agent, |(other, _)| *other).ok();
        if let Some(position) = interest.agent.and_then(position)
            && report.agents[position].1 >= interest.impact
        {
            return if interest.uses_index { Due::Paced } else { Due::Now };
        }
        let has_others = |others: &super::topic::Others| {
            report.audiences.iter().any(|(audience, impact)| {
                *impact >= interest.impact
                    && others.queue.is_none_or(|queue| audience.queue == Some(queue))
                    && audience.is_in(others.scope.as_ref())
            })
        };
        let is_affected =
            || (interest.uses_index && report.history) || interest.others.as_ref().is_some_and(has_others);
        if self.due == Due::No && is_affected() {
            Due::Paced
        } else {
            Due::No
        }
    }
}

#[derive(Default)]
struct TenantWatches {
    watchers: HashMap<u64, Watcher>,
    /// The watches that wait for their turn to be opened again.
    reopening: VecDeque<u64>,
    last_id: u64,
}

/// What one look at a tenant found.
enum News {
    None,
    Activity(ActivityReport),
    /// The settings have changed, or it is unknown what has.
    Anything,
    /// The leader is too old to tell, so the watches of conversations are loaded at their pace.
    Unavailable,
}

impl TenantWatches {
    fn tell(&mut self, news: &News) {
        for (id, watcher) in self.watchers.iter_mut().filter(|_| !matches!(news, News::None)) {
            match news {
                News::Activity(report) => watcher.raise(watcher.due_after(report)),
                News::Anything if !watcher.is_queued => {
                    watcher.is_queued = true;
                    self.reopening.push_back(*id);
                }
                News::Unavailable if watcher.interest.is_some() => watcher.raise(Due::PacedReopen),
                _ => {}
            }
        }
        for id in self.reopening.drain(..REOPENED_PER_TICK.min(self.reopening.len())) {
            if let Some(watcher) = self.watchers.get_mut(&id) {
                watcher.is_queued = false;
                watcher.raise(Due::Reopen);
            }
        }
    }
}

/// The open watches of this node. Clones share them.
#[derive(Clone, Default)]
pub(super) struct Hub(Arc<Mutex<HashMap<TenantId, Arc<Mutex<TenantWatches>>>>>);

impl Hub {
    /// Registers a watch, which is due at once.
    pub(super) fn register(&self, backend: &Arc<dyn Backend>, identity: &Identity) -> Registration {
        let (tenant, wake) = (identity.tenant, Arc::new(Notify::new()));
        let mut tenants = self.0.lock();
        let shared = tenants.entry(tenant).or_insert_with(|| {
            let shared = Arc::default();
            runtime::task::spawn(self.clone().run(Arc::clone(backend), tenant, Arc::clone(&shared)));
            shared
        });
        let mut watches = shared.lock();
        watches.last_id += 1;
        let id = watches.last_id;
        let watcher = Watcher {
            agent: identity.agent(),
            interest: None,
            record: None,
            due: Due::Reopen,
            is_queued: false,
            wake: Arc::clone(&wake),
        };
        watches.watchers.insert(id, watcher);
        metrics::inbox::watches_changed(1);
        Registration {
            watches: Arc::clone(shared),
            id,
            wake,
        }
    }

    /// Follows a tenant until it has no watches.
    async fn run(self, backend: Arc<dyn Backend>, tenant: TenantId, watches: Arc<Mutex<TenantWatches>>) {
        let mut seen = Seen::default();
        loop {
            let needs_activity = watches.lock().watchers.values().any(|one| one.interest.is_some());
            let news = match freshness::recent(seen.advance(&*backend, tenant, needs_activity)).await {
                Ok(news) => news,
                Err(EngineError::NotSwitchedOn { .. }) => News::Unavailable,
                // The next attempt starts at the same position, so no change is missed.
                Err(error) => {
                    metrics::inbox::watch_retried(Problem::from(error).code);
                    News::None
                }
            };
            freshness::recent(seen.wake_for_records(&*backend, tenant, &watches)).await;
            let is_busy = {
                let mut watches = watches.lock();
                watches.tell(&news);
                matches!(news, News::Activity(_)) || !watches.reopening.is_empty()
            };
            sleep(if is_busy { TICK } else { IDLE_TICK }).await;
            let mut tenants = self.0.lock();
            if watches.lock().watchers.is_empty() {
                tenants.remove(&tenant);
                return;
            }
        }
    }
}

/// The state of a tenant that its watches have been told about.
#[derive(Default)]
struct Seen {
    settings: Option<SettingsVersion>,
    activity: Option<((u64, u64), ActivityPosition)>,
    /// The revision of each watched collection, and the versions of its records.
    records: HashMap<&'static str, (u64, HashMap<String, u64>)>,
}

impl Seen {
    /// Wakes the watches whose records have changed. After a failure, the next call finds the same changes.
    async fn wake_for_records(&mut self, backend: &dyn Backend, tenant: TenantId, watches: &Mutex<TenantWatches>) {
        let collections: BTreeSet<&'static str> = {
            let watches = watches.lock();
            let records = watches.watchers.values().filter_map(|one| one.record.as_ref());
            records.map(|(collection, _)| *collection).collect()
        };
        for collection in collections {
            let (revision, before) = self.records.entry(collection).or_default();
            match record_versions(backend, tenant, collection, *revision).await {
                Ok(None) => {}
                Ok(Some((newer, after))) => {
                    let has_changed =
                        |(name, key): &RecordName| *name == collection && before.get(key) != after.get(key);
                    for watcher in watches.lock().watchers.values_mut() {
                        if watcher.record.as_ref().is_some_and(has_changed) {
                            watcher.raise(Due::Now);
                        }
                    }
                    (*revision, *before) = (newer, after);
                }
                Err(error) => metrics::inbox::watch_retried(Problem::from(error).code),
            }
        }
    }

    async fn advance(
        &mut self,
        backend: &dyn Backend,
        tenant: TenantId,
        needs_activity: bool,
    ) -> Result<News, EngineError> {
        let versions = backend.query(tenant, Versions).await?;
        let settings = Some(with_accounts(backend, tenant, versions.settings));
        if self.settings != settings {
            self.settings = settings;
            return Ok(News::Anything);
        }
        if !needs_activity || self.activity.is_some_and(|(version, _)| version == versions.activity) {
            return Ok(News::None);
        }
        let after = self.activity.map(|(_, position)| position);
        let report = backend.query(tenant, Activity { after }).await?;
        self.activity = Some((versions.activity, report.position));
        Ok(if report.is_complete {
            News::Activity(report)
        } else {
            News::Anything
        })
    }
}

/// Returns a collection's revision and the versions of its records, or `None` if it still has the revision `known`.
async fn record_versions(
    backend: &dyn Backend,
    tenant: TenantId,
    collection: &str,
    known: u64,
) -> Result<Option<(u64, HashMap<String, u64>)>, EngineError> {
    let page = |range, limit| RecordHeads {
        collection: collection.to_owned(),
        range,
        limit,
    };
    let (revision, _) = backend.query(tenant, page(KeyRange::all(), 0)).await?;
    if revision == known {
        return Ok(None);
    }
    let (mut range, mut versions) = (KeyRange::all(), HashMap::default());
    loop {
        let (_, heads) = backend.query(tenant, page(range.clone(), PAGE_KEYS)).await?;
        let last = heads.get(PAGE_KEYS - 1).map(|(key, _)| key.clone());
        versions.extend(heads.into_iter().map(|(key, head)| (key, head.version)));
        match last {
            Some(last) => range = range.after(last),
            None => return Ok(Some((revision, versions))),
        }
    }
}

/// Returns the version of a tenant's settings. From log version 2, it is equal on all nodes.
///
/// # Errors
/// Returns an error if the query fails.
pub async fn settings_version(backend: &dyn Backend, tenant: TenantId) -> Result<SettingsVersion, EngineError> {
    let versions = backend.query(tenant, Versions).await?;
    Ok(with_accounts(backend, tenant, versions.settings))
}

/// Adds the settings that are kept in the cluster metadata.
fn with_accounts(backend: &dyn Backend, tenant: TenantId, mut version: SettingsVersion) -> SettingsVersion {
    let metadata = backend.metadata();
    if let Some(record) = metadata.tenants.get(&tenant) {
        version.configuration = xxh3_64_with_seed(record.name.as_bytes(), version.configuration);
    }
    version.members ^= metadata.staff.disabled_hash(tenant);
    version
}

/// A watch's place in the [`Hub`]. Dropping it removes the watch.
pub(super) struct Registration {
    watches: Arc<Mutex<TenantWatches>>,
    id: u64,
    wake: Arc<Notify>,
}

impl Registration {
    fn with<T>(&self, use_it: impl FnOnce(&mut Watcher) -> T) -> T {
        let mut watches = self.watches.lock();
        use_it(
            watches
                .watchers
                .get_mut(&self.id)
                .expect("only `drop` removes a watcher"),
        )
    }

    /// Sets the changes that make the watch due. Call it before loading, so that none is missed.
    pub(super) fn set_interest(&self, interest: Option<Interest>, record: Option<RecordName>) {
        self.with(|watcher| (watcher.interest, watcher.record) = (interest, record));
    }

    /// Returns the least time between two loads for other people's changes.
    pub(super) fn pace(&self) -> Duration {
        let watches = u32::try_from(self.watches.lock().watchers.len()).unwrap_or(u32::MAX);
        PACE_PER_WATCH.saturating_mul(watches).clamp(PACE_MIN, PACE_MAX)
    }

    /// Waits until the watch must be loaded, at `reload_at` at the latest, and returns why.
    pub(super) async fn due(&self, loaded_at: Instant, reload_at: Option<Instant>) -> Due {
        loop {
            let paced_at = match self.with(|watcher| watcher.due) {
                Due::Now | Due::Reopen => break,
                Due::Paced | Due::PacedReopen => Some(loaded_at + self.pace()),
                Due::No => None,
            };
            match paced_at.into_iter().chain(reload_at).min() {
                None => self.wake.notified().await,
                Some(deadline) if timeout_at(deadline, self.wake.notified()).await.is_err() => break,
                Some(_) => {}
            }
        }
        self.with(|watcher| std::mem::replace(&mut watcher.due, Due::No))
    }
}

impl Drop for Registration {
    fn drop(&mut self) {
        self.watches.lock().watchers.remove(&self.id);
        metrics::inbox::watches_changed(-1);
    }
}
