//! Decides which tenants to throttle, and how much, from one round of traffic reports per second.
//!
//! A tenant floods its shard if its rate has surged while its neighbors' latency has risen. Latency alone, as from a
//! slow disk, and a surge alone throttle nobody. The limit then probes for spare capacity: it rises slowly while the
//! neighbors' latency is normal, and falls quickly while it is not.
//!
//! Shards share CPUs and disks, so an isolated tenant keeps the tenants of its previous shard as its neighbors.

use std::collections::BTreeMap;

use cluster::transport::NodeId;
use engine::metadata::{ClusterMetadata, PlacementMode, TenantRecord};
use engine::traffic::{TenantLimits, TrafficSurvey};
use routing::ids::TenantId;
use runtime::metrics;

/// A rate or latency is elevated if it exceeds its usual value by this factor.
const ELEVATED: f64 = 1.5;
/// A limit rises only while the neighbors' latency is within this factor of the usual one.
const RELAXED: f64 = 1.25;
/// A limit is halved while the neighbors' latency exceeds the usual one by this factor.
const SEVERE: f64 = 2.0;
/// The bounds of a shard's usual latency, in milliseconds. Less is noise, and more is never normal.
const USUAL_LATENCY_MS: (f64, f64) = (2.0, 150.0);
/// The neighbors' latency up to which no tenant becomes throttled, in milliseconds.
const HARMLESS_MS: f64 = 7.5;
/// The share of its shard's commands from which a tenant can be responsible for the latency.
const SHARE_MIN: f64 = 0.25;
/// The number of calm rounds over which the usual values are averaged.
const MEMORY: u32 = 300;
/// The rounds of flooding before a tenant is throttled.
const THROTTLE_AFTER: u32 = 3;
/// The rounds in which a tenant is held back before it is isolated.
const ISOLATE_AFTER: u32 = 60;
/// The rounds in which a tenant stays well below its limit, or its neighbors send nothing, before the limit is lifted.
const RELEASE_AFTER: u32 = 10;
/// The factor by which a limit rises per round. One that was halved by mistake recovers long before isolation.
const INCREASE: f64 = 1.05;

/// Traffic in one round, summed over all nodes.
#[derive(Clone, Copy, Default)]
struct Sample {
    /// Commands per second.
    rate: f64,
    commands: u64,
    latency_us: u64,
    throttled: u64,
}

impl Sample {
    fn plus(self, other: Self) -> Self {
        Self {
            rate: self.rate + other.rate,
            commands: self.commands + other.commands,
            latency_us: self.latency_us + other.latency_us,
            throttled: self.throttled + other.throttled,
        }
    }

    fn of(tenant: TenantId, reports: &TrafficSurvey) -> Self {
        let samples = reports.values().filter_map(|report| {
            let traffic = report.tenants.get(&tenant)?;
            Some(Self {
                rate: traffic.commands as f64 * 1_000.0 / report.window_ms.max(1_000) as f64,
                commands: traffic.commands,
                latency_us: traffic.latency_us,
                throttled: traffic.throttled,
            })
        });
        samples.fold(Self::default(), Self::plus)
    }

    fn latency_ms(self) -> Option<f64> {
        (self.commands > 0).then(|| self.latency_us as f64 / self.commands as f64 / 1_000.0)
    }
}

/// The mean of the first [`MEMORY`] values, and an exponentially weighted average afterward.
#[derive(Clone, Copy, Default)]
struct Average {
    value: f64,
    count: u32,
}

impl Average {
    fn record(&mut self, value: f64) {
        self.count = MEMORY.min(self.count + 1);
        self.value += (value - self.value) / f64::from(self.count);
    }
}

#[derive(Default)]
struct TenantState {
    usual_rate: Average,
    /// Commands per second in the whole cluster.
    limit: Option<f64>,
    flooding_rounds: u32,
    held_rounds: u32,
    quiet_rounds: u32,
    /// The rounds since a neighbor last completed a command.
    lone_rounds: u32,
}

impl TenantState {
    /// `slowdown` is the neighbors' latency divided by the usual one, or `None` if they sent nothing.
    fn update(&mut self, sample: Sample, is_surging: bool, slowdown: Option<f64>, floor: f64) {
        self.lone_rounds = if slowdown.is_some() { 0 } else { self.lone_rounds + 1 };
        if self.lone_rounds >= RELEASE_AFTER {
            // Otherwise the rare background commands of an idle neighbor would add up to a flood.
            return self.release();
        }
        let Some(limit) = self.limit else {
            self.flooding_rounds = match slowdown {
                Some(slowdown) if is_surging && slowdown > ELEVATED => self.flooding_rounds + 1,
                None if is_surging => self.flooding_rounds,
                _ => 0,
            };
            self.limit = (self.flooding_rounds >= THROTTLE_AFTER).then_some(floor.max(sample.rate / 2.0));
            return;
        };
        let next = match slowdown {
            Some(slowdown) if slowdown > SEVERE => limit / 2.0,
            Some(slowdown) if slowdown > RELAXED => limit * 0.9,
            _ => limit * INCREASE,
        };
        self.limit = Some(next.max(floor));
        // With random arrivals, the share of commands that wait equals the utilization of the limit.
        if sample.throttled * 4 > sample.commands * 3 {
            self.held_rounds += 1;
            self.quiet_rounds = 0;
        } else {
            self.quiet_rounds += 1;
        }
        if self.quiet_rounds >= RELEASE_AFTER {
            self.release();
        }
    }

    fn release(&mut self) {
        *self = Self {
            usual_rate: self.usual_rate,
            ..Self::default()
        };
    }
}

/// Returns the shard whose tenants are protected from this one.
fn neighborhood(record: &TenantRecord, metadata: &ClusterMetadata) -> u32 {
    let residents = metadata.tenants.values().filter(|other| other.shard == record.shard);
    let is_isolated = metadata.balancer.mode(record.tenant) == PlacementMode::Isolated && residents.count() == 1;
    let isolation = metadata.moves.get(&record.tenant).filter(|_| is_isolated);
    isolation.map_or(record.shard, |last| last.from)
}

/// The usual rates and latencies, and the current limits.
#[derive(Default)]
pub(super) struct FloodController {
    usual_latency_ms: BTreeMap<u32, Average>,
    tenants: BTreeMap<TenantId, TenantState>,
}

impl FloodController {
    pub(super) fn is_new(&self) -> bool {
        self.tenants.is_empty()
    }

    /// Adopts the limits that the nodes enforce.
    pub(super) fn inherit(&mut self, reports: &TrafficSurvey) {
        for (tenant, limit) in reports.values().flat_map(|report| &report.limits) {
            *self.tenants.entry(*tenant).or_default().limit.get_or_insert(0.0) += f64::from(*limit);
        }
    }

    /// Updates the limits with one round of reports.
    pub(super) fn observe(&mut self, reports: &TrafficSurvey, metadata: &ClusterMetadata) {
        self.tenants.retain(|tenant, _| metadata.tenants.contains_key(tenant));
        let mut shards = BTreeMap::<u32, Vec<_>>::new();
        for record in metadata.tenants.values() {
            let sample = Sample::of(record.tenant, reports);
            let shard = neighborhood(record, metadata);
            shards.entry(shard).or_default().push((record, sample));
        }
        for (shard, samples) in shards {
            self.observe_shard(shard, &samples, f64::from(metadata.balancer.throttle_above));
        }
    }

    fn observe_shard(&mut self, shard: u32, samples: &[(&TenantRecord, Sample)], guaranteed: f64) {
        let total = samples.iter().fold(Sample::default(), |sum, (_, one)| sum.plus(*one));
        let is_surging = |state: &TenantState, sample: &Sample| {
            sample.rate > guaranteed.max(state.usual_rate.value * ELEVATED) && sample.rate >= total.rate * SHARE_MIN
        };
        let (mut neighbors, mut their_growth, mut has_suspect) = (Sample::default(), 0.0, false);
        for (record, sample) in samples {
            let state = self.tenants.entry(record.tenant).or_default();
            if state.limit.is_some() || is_surging(state, sample) {
                has_suspect = true;
            } else {
                neighbors = neighbors.plus(*sample);
                their_growth += sample.rate - state.usual_rate.value;
            }
        }
        let usual = self.usual_latency_ms.entry(shard).or_default();
        let usual_ms = match usual.count {
            0 => USUAL_LATENCY_MS.1,
            _ => usual.value.clamp(USUAL_LATENCY_MS.0, USUAL_LATENCY_MS.1),
        };
        let slowdown = neighbors.latency_ms().map(|latency_ms| latency_ms / usual_ms);
        let is_harmless = neighbors
            .latency_ms()
            .is_some_and(|latency_ms| latency_ms <= HARMLESS_MS);
        let is_calm = total
            .latency_ms()
            .is_none_or(|latency_ms| latency_ms <= HARMLESS_MS.max(usual_ms * ELEVATED));
        if let Some(latency_ms) = total.latency_ms()
            && (!has_suspect || usual.count == 0)
        {
            // The cap keeps one stall, such as a failover, from raising the average for minutes.
            usual.record(latency_ms.min(usual_ms * 2.0));
        }
        for (record, sample) in samples {
            let tenant = record.tenant;
            let state = self.tenants.entry(tenant).or_default();
            let before = state.limit;
            if samples.len() == 1 || guaranteed == 0.0 {
                state.release();
            } else {
                // If all tenants grow together, the shard is overloaded and none of them is to blame.
                let usual_rate = state.usual_rate.value;
                let is_cause = is_surging(state, sample) && sample.rate - usual_rate > 2.0 * their_growth;
                state.update(*sample, is_cause && !is_harmless, slowdown, guaranteed.max(usual_rate));
            }
            match (before, state.limit) {
                (None, Some(limit)) => {
                    let rate = sample.rate;
                    tracing::warn!(%tenant, shard, rate, limit, slowdown, "throttling a tenant that floods its shard");
                }
                (Some(_), Some(limit)) => metrics::tenant_throttle_limit(&record.name, limit),
                (Some(_), None) => tracing::info!(%tenant, shard, "the tenant is no longer throttled"),
                (None, None) if is_calm => state.usual_rate.record(sample.rate),
                (None, None) => {}
            }
        }
    }

    /// Divides each limit among the nodes in proportion to the tenant's demand there.
    pub(super) fn limits(&self, reports: &TrafficSurvey) -> BTreeMap<NodeId, TenantLimits> {
        let mut limits = BTreeMap::<NodeId, TenantLimits>::new();
        for (tenant, state) in &self.tenants {
            let Some(limit) = state.limit else {
                continue;
            };
            // Every node gets a small share, for clients that connect before the next round.
            let spare = limit / 10.0 / reports.len() as f64;
            let demands = reports.iter().map(|(node, report)| {
                let traffic = report.tenants.get(tenant).copied().unwrap_or_default();
                (*node, (traffic.commands + traffic.throttled) as f64 + spare)
            });
            let total: f64 = demands.clone().map(|(_, demand)| demand).sum();
            for (node, demand) in demands {
                let share = (limit * (demand / total)).ceil() as u32;
                limits.entry(node).or_default().insert(*tenant, share);
            }
        }
        limits
    }

    /// Returns the tenants that have been held back for long enough to be isolated.
    pub(super) fn persistent(&self) -> Vec<TenantId> {
        let due = self
            .tenants
            .iter()
            .filter(|(_, state)| state.held_rounds >= ISOLATE_AFTER);
        due.map(|(tenant, _)| *tenant).collect()
    }
}

#[cfg(test)]
mod tests {
    use engine::metadata::{MetadataCommand, MoveChange};
    use engine::traffic::{TenantTraffic, TrafficReport};

    use super::*;

    const NOISY: TenantId = TenantId(0);

    /// Two tenants on one shard, after a calm period at 10 ms.
    #[derive(Default)]
    struct Model {
        controller: FloodController,
        metadata: ClusterMetadata,
        limit: Option<u64>,
    }

    impl Model {
        fn new(usual_rate: u64) -> Self {
            let mut model = Self::default();
            for tenant in [NOISY, TenantId(1)] {
                model.metadata.apply(MetadataCommand::PutTenant {
                    tenant,
                    name: String::new(),
                    shards: 1,
                    busy: Default::default(),
                });
            }
            model.run(MEMORY, [usual_rate, 20], |_| 10);
            model
        }

        /// Runs rounds with the tenants' demands, and returns the highest latency in milliseconds.
        fn run(&mut self, rounds: u32, [demand, neighbor]: [u64; 2], latency_ms: fn(u64) -> u64) -> u64 {
            let mut worst = 0;
            for _ in 0..rounds {
                let rate = demand.min(self.limit.unwrap_or(demand));
                let traffic = |commands: u64, demand: u64| TenantTraffic {
                    load: commands,
                    commands,
                    latency_us: commands * latency_ms(rate) * 1_000,
                    throttled: if commands < demand { demand } else { 0 },
                };
                let report = TrafficReport {
                    window_ms: 1_000,
                    tenants: BTreeMap::from([(NOISY, traffic(rate, demand)), (TenantId(1), traffic(neighbor, 0))]),
                    limits: TenantLimits::new(),
                };
                let reports = TrafficSurvey::from([(NodeId(1), report)]);
                self.controller.observe(&reports, &self.metadata);
                let limits = self.controller.limits(&reports).remove(&NodeId(1));
                assert!(limits.as_ref().is_none_or(|limits| limits.len() == 1));
                self.limit = limits.map(|limits| u64::from(limits[&NOISY]));
                worst = worst.max(latency_ms(rate));
            }
            worst
        }
    }

    /// An M/M/1 queue that saturates at 10,000 commands per second.
    fn queueing(rate: u64) -> u64 {
        100_000 / (10_000 - rate)
    }

    #[test]
    fn a_flood_is_throttled_then_due_for_isolation_and_released_when_it_ends() {
        let mut model = Model::new(100);
        model.run(THROTTLE_AFTER - 1, [9_900, 20], queueing);
        assert_eq!(model.limit, None);
        model.run(10, [9_900, 20], queueing);
        assert!(model.controller.persistent().is_empty());
        assert!(model.run(600, [9_900, 20], queueing) < 15);
        assert!(model.limit > Some(1_000), "the tenant uses the spare capacity");
        assert_eq!(model.controller.persistent(), [NOISY]);
        model.run(RELEASE_AFTER, [100, 20], queueing);
        assert_eq!(model.limit, None);
    }

    #[test]
    fn only_a_surge_that_hurts_a_neighbor_is_throttled() {
        let limit = |usual_rate: u64, demands: [u64; 2], latency_ms: fn(u64) -> u64| {
            let mut model = Model::new(usual_rate);
            model.run(12, demands, latency_ms);
            model.limit
        };
        assert_eq!(limit(100, [9_000, 20], |_| 900), Some(500));
        assert_eq!(limit(2_000, [9_000, 20], |_| 900), Some(2_000));
        assert_eq!(limit(100, [9_000, 20], |_| 12), None, "a harmless surge");
        assert_eq!(limit(100, [9_000, 0], |_| 900), None, "an idle neighbor");
        assert_eq!(limit(5_000, [5_000, 20], |_| 900), None, "a slow disk");
        assert_eq!(limit(0, [499, 20], |_| 900), None, "a slow machine");
        assert_eq!(limit(20, [600, 490], |_| 900), None, "general growth");
    }

    #[test]
    fn the_rare_commands_of_an_idle_neighbor_throttle_nobody() {
        let mut model = Model::new(100);
        for _ in 0..10 {
            model.run(RELEASE_AFTER, [9_900, 0], queueing);
            model.run(1, [9_900, 1], queueing);
            assert_eq!(model.limit, None);
        }
    }

    #[test]
    fn an_isolated_tenant_stays_throttled_only_while_it_slows_its_former_neighbors() {
        let mut model = Model::new(100);
        model.run(20, [9_900, 20], queueing);
        let change = MoveChange::Start {
            epoch: 2,
            to: 2,
            reason: String::new(),
            at_ms: 0,
        };
        model.metadata.apply(MetadataCommand::Move { tenant: NOISY, change });
        model.metadata.balancer.modes.insert(NOISY, PlacementMode::Isolated);
        model.metadata.tenants.get_mut(&NOISY).unwrap().shard = 2;
        assert!(model.run(100, [9_900, 20], queueing) < 15);
        model.run(60, [9_900, 20], |_| 10);
        assert_eq!(model.limit, None);
    }

    #[test]
    fn a_tenant_alone_on_its_shard_is_released() {
        let mut model = Model::new(100);
        model.run(5, [9_900, 20], queueing);
        assert!(model.limit.is_some());
        model.metadata.tenants.get_mut(&NOISY).unwrap().shard = 2;
        model.run(1, [9_900, 20], queueing);
        assert_eq!(model.limit, None);
    }
}
