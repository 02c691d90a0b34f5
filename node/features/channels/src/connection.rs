//! The background work of a channel account other than a mailbox. It runs on the leader of the tenant's shard, also while
//! the account is paused.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use engine::AppState;
use engine::actors::leader_context::LeaderContext;
use messaging::inbound::Event;
use messaging::{Adapter, EventSink};
use parking_lot::Mutex;
use protocol::channel_health::{CONNECTION_FAILED, MISCONFIGURED};
use runtime::clock::now_ms;
use runtime::metrics;
use tokio::time::{Instant, sleep};

use crate::inbound::store_event;
use crate::messaging::health::{Observation, record_problem};
use crate::messaging::renewal::renew_if_due;
use crate::messaging::state::AccountStore;
use crate::registry::ActiveChannel;

const REPORT_INTERVAL: Duration = Duration::from_secs(5);
const RENEWAL_CHECK_INTERVAL: Duration = Duration::from_secs(3_600);
const RETRY_MIN: Duration = Duration::from_millis(500);
const RETRY_MAX: Duration = Duration::from_secs(60);
/// How often an event that needs the archive is retried. The account's later events wait meanwhile.
const ARCHIVE_RETRIES_MAX: u32 = 5;

/// Reports an account's health, renews its token, and holds its connection if it has one.
pub(crate) struct AccountMonitor<'a> {
    state: &'a AppState,
    leader: &'a LeaderContext,
    store: &'a AccountStore,
    /// The latest observation of the connection, which is recorded again if its write was lost.
    connection: Mutex<Option<Observation<'static>>>,
}

impl<'a> AccountMonitor<'a> {
    pub(crate) fn new(state: &'a AppState, leader: &'a LeaderContext, store: &'a AccountStore) -> Self {
        Self {
            state,
            leader,
            store,
            connection: Mutex::new(None),
        }
    }

    /// Runs until it is dropped. `active` must be the channel that also sends, because it owns the connection.
    pub(crate) async fn run(&self, active: &Result<ActiveChannel, String>) {
        let connection = async {
            let active = match active {
                Ok(active) => active,
                Err(reason) => return self.record(Observation::Problem(MISCONFIGURED, reason)).await,
            };
            self.record(Observation::Resolved(MISCONFIGURED)).await;
            match active.channel.adapter() {
                Some(adapter) if active.config.capabilities().uses_connection => self.listen(active, adapter).await,
                _ => self.record_connection(None).await,
            }
        };
        tokio::join!(connection, self.report(active), self.renew(active));
    }

    async fn renew(&self, active: &Result<ActiveChannel, String>) {
        let adapter = active.as_ref().ok().and_then(|active| active.channel.adapter());
        let Some(adapter) = adapter.filter(|adapter| adapter.expiring_secret().is_some()) else {
            return;
        };
        loop {
            if let Err(problem) = Box::pin(renew_if_due(self.state, self.store, adapter, now_ms())).await {
                let (tenant, account) = (self.store.tenant, &self.store.account.name);
                tracing::warn!(%tenant, account, code = problem.code, "failed to renew an access token, will retry");
            }
            sleep(RENEWAL_CHECK_INTERVAL).await;
        }
    }

    async fn record(&self, observation: Observation<'_>) {
        observation.record_as_leader(self.store, self.leader).await;
    }

    async fn record_connection(&self, connected: Option<bool>) {
        let observation = Observation::Connection(connected);
        *self.connection.lock() = Some(observation);
        self.record(observation).await;
    }

    /// Records the states again that do not recur, in case their writes failed. It writes nothing otherwise.
    async fn repair_health(&self, active: &Result<ActiveChannel, String>) {
        let problems = self.store.read_local(self.leader).channel_health.problems;
        let is_listed = problems.iter().any(|problem| problem.code == MISCONFIGURED);
        match active {
            Err(reason) if !is_listed => self.record(Observation::Problem(MISCONFIGURED, reason)).await,
            Ok(_) if is_listed => self.record(Observation::Resolved(MISCONFIGURED)).await,
            _ => {}
        }
        let connection = *self.connection.lock();
        if let Some(observation) = connection {
            self.record(observation).await;
        }
    }

    async fn listen(&self, active: &ActiveChannel, adapter: &dyn Adapter) {
        self.record_connection(Some(false)).await;
        let mut delay = RETRY_MIN;
        loop {
            let sink = Sink {
                monitor: self,
                active,
                has_connected: AtomicBool::new(false),
            };
            let started = Instant::now();
            let failure = adapter.listen(&sink).await.to_string();
            self.record_connection(Some(false)).await;
            self.record(Observation::Problem(CONNECTION_FAILED, &failure)).await;
            // A server that accepts the connection and drops it at once must not cause a busy loop.
            if sink.has_connected.into_inner() && started.elapsed() > delay {
                delay = RETRY_MIN;
            }
            sleep(delay).await;
            delay = RETRY_MAX.min(delay * 2);
        }
    }

    async fn report(&self, active: &Result<ActiveChannel, String>) {
        let (tenant, account) = (self.store.tenant, &self.store.account.name);
        loop {
            let is_failing = self.store.read_local(self.leader).channel_health.failure().is_some();
            metrics::channel_failing(&self.leader.tenant_name(tenant), account, is_failing);
            sleep(REPORT_INTERVAL).await;
            self.repair_health(active).await;
        }
    }
}

/// The receiver of the events of one connection.
struct Sink<'a> {
    monitor: &'a AccountMonitor<'a>,
    active: &'a ActiveChannel,
    has_connected: AtomicBool,
}

#[async_trait]
impl EventSink for Sink<'_> {
    async fn connected(&self) {
        self.has_connected.store(true, Ordering::Relaxed);
        self.monitor.record_connection(Some(true)).await;
    }

    async fn store(&self, event: Event) {
        let AccountMonitor { state, store, .. } = *self.monitor;
        let (tenant, account) = (store.tenant, &store.account.name);
        let (mut delay, mut archive_retries) = (RETRY_MIN, 0);
        // Nothing redelivers an acknowledged event, so a temporary failure is retried here.
        while let Err(problem) = Box::pin(store_event(state, tenant, account, self.active, event.clone())).await {
            if problem.code == "invalid_event" {
                return;
            }
            if problem.code == "archive_unavailable" {
                if archive_retries == ARCHIVE_RETRIES_MAX {
                    let detail =
                        "an event about an archived conversation was dropped, because the archive is unavailable";
                    record_problem(state, tenant, account, "event_dropped", detail).await;
                    return;
                }
                archive_retries += 1;
            }
            let detail = format!("an inbound event could not be stored yet ({})", problem.code);
            record_problem(state, tenant, account, "event_delayed", &detail).await;
            sleep(delay).await;
            delay = RETRY_MAX.min(delay * 2);
        }
    }
}
