//! Measures and limits the commands that tenants submit through this node.
//!
//! Commands are counted where they enter the cluster, so a tenant's load stays known when it moves or its shard fails
//! over. Routing decisions and timers do not pass through here, and are never limited.
//!
//! The leader of the metadata shard plans tenant moves from these counts (`node/core/api/src/tenant_balancer.rs`).
//! Every second, it also collects rates and latencies, and returns limits for flooding tenants
//! (`node/core/server/src/flood_control/controller.rs`). This node paces their commands before it encodes them. Limits
//! expire after ten seconds.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use cluster::load::CommandRate;
use cluster::transport::NodeId;
use foldhash::HashMap;
use parking_lot::Mutex;
use routing::command::Command;
use routing::ids::TenantId;
use runtime::error::EngineError;
use runtime::metrics;
use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// How long limits apply unless they are renewed. No tenant stays throttled because the controller is gone.
const LIMIT_TTL: Duration = Duration::from_secs(10);
/// The longest that a throttled command waits for its turn.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// How long a rejection is held back, in milliseconds. This slows down clients that ignore `Retry-After`. The delay is
/// random because a new limit rejects most clients at once, and they would otherwise keep retrying in bursts.
const REJECTION_DELAY_MS: Range<u64> = 1_000..3_000;
/// How long an inactive tenant's average is kept, in milliseconds.
const IDLE_MAX_MS: u64 = 300_000;

/// The commands per second that one node admits for each throttled tenant.
pub type TenantLimits = BTreeMap<TenantId, u32>;
/// The reports of the nodes that responded.
pub type TrafficSurvey = BTreeMap<NodeId, TrafficReport>;

/// The traffic through one node. Its *window* is the time since the node last received limits.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct TrafficReport {
    /// The length of the window, in milliseconds.
    pub window_ms: u64,
    /// The recently active tenants.
    pub tenants: BTreeMap<TenantId, TenantTraffic>,
    /// The limits that applied during the window.
    pub limits: TenantLimits,
}

/// One tenant's traffic through one node.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct TenantTraffic {
    /// Commands per second, averaged over about 30 seconds.
    pub load: u64,
    /// The commands that completed in the window.
    pub commands: u64,
    /// The sum of their latencies in microseconds, without the time spent throttled.
    pub latency_us: u64,
    /// The commands that were delayed or rejected in the window.
    pub throttled: u64,
}

#[derive(Default)]
struct Meter {
    rate: CommandRate,
    active_at_ms: u64,
    window: TenantTraffic,
    next_turn: Option<Instant>,
}

struct Meters {
    tenants: HashMap<TenantId, Meter>,
    limits: TenantLimits,
    renewed_at: Instant,
}

/// This node's meters and limits.
pub(crate) struct Traffic {
    started: Instant,
    /// Spares commands a lock while no tenant is throttled.
    has_limits: AtomicBool,
    meters: Mutex<Meters>,
}

impl Traffic {
    pub(crate) fn new() -> Self {
        let started = Instant::now();
        Self {
            started,
            has_limits: AtomicBool::new(false),
            meters: Mutex::new(Meters {
                tenants: HashMap::default(),
                limits: TenantLimits::new(),
                renewed_at: started,
            }),
        }
    }

    /// Returns whether `command` must pass [`Self::admit`]. Only commands that bring new work do, so a throttled tenant
    /// can still accept offers, close conversations, erase data and change its settings.
    pub(crate) fn may_limit(&self, command: &Command) -> bool {
        self.has_limits.load(Ordering::Relaxed)
            && matches!(
                command,
                Command::StartConversation { .. }
                    | Command::StartOutbound { .. }
                    | Command::Ticket(routing::command::TicketCommand::Open(_))
                    | Command::PostMessage { .. }
                    | Command::PostNote { .. }
                    | Command::PostWhisper { .. }
                    | Command::ReceiveMessage { .. }
                    | Command::SendEmail { .. }
                    | Command::MarkRead { .. }
                    | Command::SetAttributes { .. }
                    | Command::ChangeTags { .. }
                    | Command::UpdateConversation { .. }
                    | Command::UpdateContacts { .. }
                    | Command::BeginFile { .. }
                    | Command::Import { .. }
            )
    }

    /// Waits for the tenant's next turn, or fails if that is more than [`WAIT_MAX`] away.
    pub(crate) async fn admit(&self, tenant: TenantId) -> Result<(), EngineError> {
        let wait = self.reserve(tenant).unwrap_or_default();
        if wait > WAIT_MAX {
            metrics::command_throttled("rejected");
            tokio::time::sleep(Duration::from_millis(rand::random_range(REJECTION_DELAY_MS))).await;
            let retry_after_ms = 500 + rand::random::<u64>() % 500;
            return Err(EngineError::TenantThrottled { retry_after_ms });
        }
        if !wait.is_zero() {
            metrics::command_throttled("delayed");
            tokio::time::sleep(wait).await;
        }
        Ok(())
    }

    /// Returns the time until the tenant's next turn, or `None` if it has no limit. Turns are evenly spaced, as in the
    /// virtual scheduling algorithm of ITU-T I.371, because bursts would delay other tenants.
    fn reserve(&self, tenant: TenantId) -> Option<Duration> {
        let (mut meters, now) = (self.meters.lock(), Instant::now());
        let limit = *meters.limits.get(&tenant)?;
        if now > meters.renewed_at + LIMIT_TTL {
            return None;
        }
        let meter = meters.tenants.entry(tenant).or_default();
        let turn = meter.next_turn.map_or(now, |turn| turn.max(now));
        meter.window.throttled += u64::from(turn > now);
        if turn <= now + WAIT_MAX {
            meter.next_turn = Some(turn + Duration::from_secs(1) / limit.max(1));
        }
        Some(turn - now)
    }

    /// Counts a command that was proposed at `began` and has just completed. Without `began`, the mean latency stays
    /// the same.
    pub(crate) fn record(&self, tenant: TenantId, began: Option<Instant>) {
        let now = Instant::now();
        let mut meters = self.meters.lock();
        let meter = meters.tenants.entry(tenant).or_default();
        meter.active_at_ms = (now - self.started).as_millis() as u64;
        meter.rate.record(meter.active_at_ms, 1);
        let mean_us = meter.window.latency_us / meter.window.commands.max(1);
        meter.window.commands += 1;
        meter.window.latency_us += began.map_or(mean_us, |began| (now - began).as_micros() as u64);
    }

    /// Reports the current window. With `limits`, also replaces the limits and starts a new window.
    pub(crate) fn report(&self, limits: Option<TenantLimits>) -> TrafficReport {
        let mut meters = self.meters.lock();
        let now_ms = self.started.elapsed().as_millis() as u64;
        let window = meters.renewed_at.elapsed();
        if window > LIMIT_TTL {
            meters.limits.clear();
        }
        let tenants = meters.tenants.iter().filter_map(|(tenant, meter)| {
            let load = meter.rate.per_second(now_ms);
            let is_active = load + meter.window.commands + meter.window.throttled > 0;
            is_active.then_some((*tenant, TenantTraffic { load, ..meter.window }))
        });
        let report = TrafficReport {
            window_ms: window.as_millis() as u64,
            tenants: tenants.collect(),
            limits: meters.limits.clone(),
        };
        if let Some(limits) = limits {
            self.has_limits.store(!limits.is_empty(), Ordering::Relaxed);
            meters.limits = limits;
            meters.renewed_at = Instant::now();
            meters.tenants.retain(|_, meter| {
                meter.window = TenantTraffic::default();
                now_ms < meter.active_at_ms + IDLE_MAX_MS
            });
        }
        report
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_limit_admits_one_second_of_a_burst_until_it_expires() {
        let traffic = Traffic::new();
        traffic.report(Some(TenantLimits::from([(TenantId(1), 10)])));
        let admitted = async |tenant: u128| {
            let results = join_all((0..25).map(|_| traffic.admit(TenantId(tenant)))).await;
            results.into_iter().flatten().count()
        };
        assert_eq!((admitted(1).await, admitted(2).await), (11, 25));
        assert!(!traffic.may_limit(&Command::DeleteTenant));
        tokio::time::sleep(LIMIT_TTL).await;
        assert_eq!(admitted(1).await, 25);
    }

    #[tokio::test(start_paused = true)]
    async fn the_rejections_of_a_burst_are_spread_over_time() {
        let traffic = Traffic::new();
        traffic.report(Some(TenantLimits::from([(TenantId(1), 1)])));
        let rejected_at = |_| async { traffic.admit(TenantId(1)).await.is_err().then(Instant::now) };
        let mut times: Vec<_> = join_all((0..200).map(rejected_at))
            .await
            .into_iter()
            .flatten()
            .collect();
        times.sort_unstable();
        assert_eq!(times.len(), 198);
        assert!(
            times
                .windows(100)
                .all(|half| half[99] - half[0] > Duration::from_millis(200))
        );
    }
}
