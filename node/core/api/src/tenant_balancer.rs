//! Plans tenant moves that even out the shards' load and give isolated tenants their own shards. The dry run and the
//! `tenant_balancer` worker both call [`plan`].
//!
//! This is the local search of [`crate::balancer`], with tenants as jobs and shards as machines.

use std::cmp::Reverse;

use cluster::load::{LoadSurvey, UnfitToLead};
use cluster::state_machine::ShardId;
use engine::metadata::{ClusterMetadata, MovePhase, PlacementMode, TenantMove, TenantRecord};
use engine::traffic::TrafficSurvey;
use routing::ids::TenantId;
use serde::Serialize;
use utoipa::ToSchema;

/// A measured load is trusted to within one part in this many.
const TOLERANCE: u64 = 16;
/// The least that must stay behind, as one part in this many of the source's load. Otherwise a move only relocates
/// the peak.
const REMAINDER: u64 = 32;
/// How long load does not move a tenant again.
pub const COOLDOWN_MS: u64 = 1_800_000;
/// How long load moves no tenant after a rollback, whose cause would probably stop the next move too.
pub const ROLLBACK_PAUSE_MS: u64 = 300_000;
/// The delay before an isolation that was rolled back is tried again.
const ISOLATION_RETRY_MS: u64 = 60_000;
/// The maximum number of moves in a plan.
const MOVES_MAX: usize = 16;

/// The load of tenants and shards, and the balancer's next tenant moves.
#[derive(Debug, Serialize, ToSchema)]
pub struct TenantPlan {
    /// The commands per second from which a shard gives up tenants, or 0 if load never moves a tenant.
    pub move_above: u32,
    /// The commands per second below which no tenant is throttled, or 0 if none ever is.
    pub throttle_above: u32,
    /// The number of tenant shards up to which the balancer adds shards to isolate tenants.
    pub max_shards: u32,
    /// The shards that accept tenants.
    pub shards: Vec<ShardLoad>,
    /// All tenants, busiest first.
    pub tenants: Vec<TenantLoad>,
    /// The next moves in order, at most 16. The balancer makes the first one and then plans again.
    pub moves: Vec<PlannedMove>,
    /// The number of tenant shards to which the balancer will grow the cluster to isolate a tenant.
    pub grow_to: Option<u32>,
    /// What keeps the balancer from doing more, in English.
    pub notes: Vec<String>,
}

/// The load that tenants put on a shard.
#[derive(Debug, Serialize, ToSchema)]
pub struct ShardLoad {
    /// The ID of the shard.
    pub shard: u32,
    /// The number of its tenants.
    pub tenants: usize,
    /// Their commands per second.
    pub load: u64,
    /// The commands per second after the planned moves.
    pub planned_load: u64,
    /// Why the shard receives no tenants: `unavailable`, `low_disk`, `reserved` or `flooded`.
    pub excluded: Option<String>,
}

/// A tenant's load and placement.
#[derive(Debug, Serialize, ToSchema)]
pub struct TenantLoad {
    /// The ID of the tenant.
    #[schema(value_type = String)]
    pub tenant: TenantId,
    /// The tenant's name.
    pub name: String,
    /// The ID of its shard. During a move, this is the target.
    pub shard: u32,
    /// Commands per second without routing decisions and timers, averaged over about 30 seconds.
    pub load: u64,
    /// How the balancer treats the tenant.
    pub mode: PlacementMode,
    /// Seconds until the balancer can move the tenant again.
    pub cooldown_s: u64,
    /// The commands per second to which the tenant is throttled, if it is.
    pub throttled_to: Option<u32>,
}

/// A planned move of a tenant.
#[derive(Debug, Serialize, ToSchema)]
pub struct PlannedMove {
    /// The ID of the tenant.
    #[schema(value_type = String)]
    pub tenant: TenantId,
    /// The tenant's name.
    pub name: String,
    /// The ID of its current shard.
    pub from: u32,
    /// The ID of the target shard.
    pub to: u32,
    /// Either `isolation` or `load`.
    pub reason: String,
    /// The reason in English, with the numbers behind it.
    pub explanation: String,
}

/// Returns the moves that balance the surveyed cluster, whether or not the balancer is enabled. Running moves count as
/// complete. `now_ms` is the Unix time in milliseconds. It does no I/O.
pub fn plan(survey: &LoadSurvey, traffic: &TrafficSurvey, metadata: &ClusterMetadata, now_ms: u64) -> TenantPlan {
    let records = metadata.tenants.values();
    let mut tenants: Vec<_> = records
        .map(|record| describe_tenant(record, traffic, metadata, now_ms))
        .collect();
    tenants.sort_by_key(|tenant| Reverse(tenant.load));
    let active = metadata
        .growth
        .active_or(survey.shards.last().map_or(0, |shard| shard.0));
    let mut plan = TenantPlan {
        move_above: metadata.balancer.move_above,
        throttle_above: metadata.balancer.throttle_above,
        max_shards: metadata.balancer.max_shards,
        shards: (1..=active)
            .map(|shard| describe_shard(shard, &tenants, survey))
            .collect(),
        tenants,
        moves: Vec::new(),
        grow_to: None,
        notes: Vec::new(),
    };
    plan.isolate();
    let has_failed =
        |last: &TenantMove| last.phase == MovePhase::RolledBack && age_ms(last, now_ms) < ROLLBACK_PAUSE_MS;
    if metadata.moves.values().any(has_failed) {
        plan.notes
            .push("load moves no tenant for five minutes after a move was rolled back".to_owned());
    } else if plan.move_above > 0 && plan.moves.is_empty() && plan.grow_to.is_none() {
        while plan.moves.len() < MOVES_MAX
            && let Some((tenant, to, explanation)) = plan.best_move()
        {
            plan.push(tenant, to, "load", explanation);
        }
    }
    plan
}

/// Returns the time since a move finished, or 0 while it runs.
fn age_ms(last: &TenantMove, now_ms: u64) -> u64 {
    last.finished_at_ms.map_or(0, |at_ms| now_ms.saturating_sub(at_ms))
}

fn describe_tenant(
    record: &TenantRecord,
    traffic: &TrafficSurvey,
    metadata: &ClusterMetadata,
    now_ms: u64,
) -> TenantLoad {
    let tenant = record.tenant;
    let (mode, last) = (metadata.balancer.mode(tenant), metadata.moves.get(&tenant));
    let cooldown_ms = last.map_or(0, |last| match (mode, last.phase) {
        (PlacementMode::Isolated, MovePhase::Completed) => 0,
        (PlacementMode::Isolated, _) => ISOLATION_RETRY_MS.saturating_sub(age_ms(last, now_ms)),
        _ => COOLDOWN_MS.saturating_sub(age_ms(last, now_ms)),
    });
    let reports = traffic.values().filter_map(|report| report.tenants.get(&tenant));
    let limits = traffic.values().filter_map(|report| report.limits.get(&tenant));
    TenantLoad {
        tenant,
        name: record.name.clone(),
        shard: metadata.destination(record),
        load: reports.map(|report| report.load).sum(),
        mode,
        cooldown_s: cooldown_ms.div_ceil(1_000),
        throttled_to: limits.copied().reduce(u32::saturating_add),
    }
}

fn describe_shard(shard: u32, tenants: &[TenantLoad], survey: &LoadSurvey) -> ShardLoad {
    let residents: Vec<_> = tenants.iter().filter(|tenant| tenant.shard == shard).collect();
    let mut replicas = survey.replicas(ShardId(shard));
    let excluded = if !survey.has_quorum(ShardId(shard)) {
        Some("unavailable")
    } else if replicas.any(|(_, report)| report.unfit == Some(UnfitToLead::LowDisk)) {
        Some("low_disk")
    } else if residents.iter().any(|tenant| tenant.mode == PlacementMode::Isolated) {
        Some("reserved")
    } else {
        residents
            .iter()
            .any(|tenant| tenant.throttled_to.is_some())
            .then_some("flooded")
    };
    let load = residents.iter().map(|tenant| tenant.load).sum();
    ShardLoad {
        shard,
        tenants: residents.len(),
        load,
        planned_load: load,
        excluded: excluded.map(str::to_owned),
    }
}

impl TenantPlan {
    /// Returns the shard of a tenant that could leave it now.
    fn source(&self, tenant: &TenantLoad) -> Option<&ShardLoad> {
        let shard = self.shards.get(tenant.shard as usize - 1)?;
        let is_planned = self.moves.iter().any(|planned| planned.tenant == tenant.tenant);
        (tenant.cooldown_s == 0 && !is_planned && shard.excluded.as_deref() != Some("unavailable")).then_some(shard)
    }

    /// Plans the next step for the busiest isolated tenant that still has neighbors.
    fn isolate(&mut self) {
        let Some(index) = self.tenants.iter().position(|tenant| {
            tenant.mode == PlacementMode::Isolated && self.source(tenant).is_some_and(|shard| shard.tenants > 1)
        }) else {
            return;
        };
        let empty = self.shards.iter().filter(|shard| shard.tenants == 0);
        let best = empty.map(|shard| (shard.excluded.is_some(), shard.shard)).min();
        let (name, count) = (self.tenants[index].name.clone(), self.shards.len() as u32);
        match best {
            Some((false, to)) => {
                self.push(
                    index,
                    to,
                    "isolation",
                    format!("the tenant is isolated and shard {to} is empty"),
                );
            }
            Some((true, to)) => self
                .notes
                .push(format!("{name} waits for shard {to}, which is excluded")),
            None if count < self.max_shards => self.grow_to = Some(count + 1),
            None => self.notes.push(format!(
                "{name} cannot be isolated: no shard is empty, and `max_shards` is reached"
            )),
        }
    }

    /// Returns the move from the heaviest shard that lowers the peak most, as the tenant's index, the target and the
    /// explanation. Ties go to the lighter tenant.
    fn best_move(&self) -> Option<(usize, u32, String)> {
        let open = self.shards.iter().filter(|shard| shard.excluded.is_none());
        let target = open.min_by_key(|shard| (shard.planned_load, shard.tenants))?;
        let (to, light) = (target.shard, target.planned_load);
        let candidates = self.tenants.iter().enumerate().filter_map(|(index, tenant)| {
            let heavy = self.source(tenant)?.planned_load;
            let rest = heavy - tenant.load;
            let may_move = tenant.mode == PlacementMode::Auto && tenant.throttled_to.is_none() && tenant.load > 0;
            let is_worthwhile = heavy >= u64::from(self.move_above)
                && rest > heavy / REMAINDER
                && rest - rest.div_ceil(TOLERANCE) > light + light.div_ceil(TOLERANCE);
            let peak = rest.max(light + tenant.load);
            (may_move && is_worthwhile).then_some((Reverse(heavy), peak, tenant.load, index))
        });
        let (Reverse(heavy), _, load, index) = candidates.min()?;
        let from = self.tenants[index].shard;
        let text =
            format!("shard {from} has {heavy} commands/s, {load} of them from this tenant, and shard {to} has {light}");
        Some((index, to, text))
    }

    fn push(&mut self, index: usize, to: u32, reason: &str, explanation: String) {
        let tenant = &self.tenants[index];
        self.shards[tenant.shard as usize - 1].planned_load -= tenant.load;
        self.shards[to as usize - 1].planned_load += tenant.load;
        self.moves.push(PlannedMove {
            tenant: tenant.tenant,
            name: tenant.name.clone(),
            from: tenant.shard,
            to,
            reason: reason.to_owned(),
            explanation,
        });
    }
}
