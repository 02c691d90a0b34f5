//! Plans leadership transfers that even out the nodes' load. The dry run and the `balancer` worker both call [`plan`].
//!
//! The planner is a local search with the *jump* neighborhood (Schuurman and Vredeveld, "Performance Guarantees of Local
//! Search for Multiprocessor Scheduling", 2007). A shard moves only if its leader carries more without it than the
//! target does. Each such move lowers the sum of the squared node weights, so the search ends.
//!
//! For hysteresis, the comparison underestimates the leader's shards and overestimates the target's. A move then lowers
//! the true sum even if every measurement is off by 10%, so noise of that size cannot cause a cycle.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use cluster::load::{LoadSurvey, ReplicaReport, UnfitToLead};
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use engine::metadata::{ClusterMetadata, METADATA_SHARD};
use serde::Serialize;
use utoipa::ToSchema;

/// The least that a shard weighs, in commands per second. Idle shards weigh the same, so they are balanced by count.
pub const WEIGHT_MIN: u64 = 10;
/// The smallest difference in weight that justifies a transfer, in commands per second.
const MARGIN: u64 = WEIGHT_MIN / 2;
/// A measured load is trusted to within one part in this many.
const TOLERANCE: u64 = 8;
/// How long a shard stays with its new leader while the cluster is under load.
pub const COOLDOWN_MS: u64 = 300_000;
/// How far a target may be behind the leader, in log time. The leader checks more strictly just before a transfer.
const LAG_MAX_MS: u64 = 1_000;
/// The maximum number of transfers in a plan.
const TRANSFERS_MAX: usize = 16;

/// The balancer's settings, measurements and next transfers.
#[derive(Debug, Serialize, ToSchema)]
pub struct BalancePlan {
    /// Whether the balancer carries out its plan.
    pub enabled: bool,
    /// The zone whose nodes lead whenever they can.
    pub preferred_zone: Option<String>,
    /// Why no transfers can be planned, such as a lost quorum.
    pub blocked_by: Option<String>,
    /// The nodes that responded.
    pub nodes: Vec<BalanceNode>,
    /// The shards that have a leader.
    pub shards: Vec<BalanceShard>,
    /// The next transfers in order, at most 16. The balancer makes the first one and then plans again.
    pub transfers: Vec<BalanceTransfer>,
}

/// The load that a node carries as a leader.
#[derive(Debug, Serialize, ToSchema)]
pub struct BalanceNode {
    /// The ID of the node.
    pub node: u64,
    /// The node's zone.
    pub zone: Option<String>,
    /// The number of shards that it leads.
    pub leaders: usize,
    /// The commands per second of those shards.
    pub load: u64,
    /// Its commands per second after the planned transfers.
    pub planned_load: u64,
}

/// A shard's load and the nodes that could lead it.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct BalanceShard {
    /// The ID of the shard.
    pub shard: u32,
    /// The ID of its leader.
    pub leader: u64,
    /// Commands per second, averaged over about 30 seconds.
    pub load: u64,
    /// Seconds until load can move the shard again.
    pub cooldown_s: u64,
    /// The IDs of the voters that can receive the leadership.
    pub eligible: Vec<u64>,
    /// The voters that cannot.
    pub excluded: Vec<BalanceExclusion>,
}

/// A voter that cannot receive a shard's leadership.
#[derive(Clone, Debug, Serialize, ToSchema)]
pub struct BalanceExclusion {
    /// The ID of the node.
    pub node: u64,
    /// One of `draining`, `leaving`, `unavailable`, `low_disk`, `slow_disk`, `clock_skew`, `lagging` and
    /// `tenant_move`.
    pub reason: String,
}

/// A planned transfer of a shard's leadership.
#[derive(Debug, Serialize, ToSchema)]
pub struct BalanceTransfer {
    /// The ID of the shard.
    pub shard: u32,
    /// The ID of the node that gives up the leadership.
    pub from: u64,
    /// The ID of the node that receives it.
    pub to: u64,
    /// One of `preferred_zone`, `load` and `leader_count`.
    pub reason: String,
    /// The reason in English, with the numbers behind it.
    pub explanation: String,
}

/// The totals of some shards. All but `count` are in commands per second.
#[derive(Clone, Copy, Default)]
struct Weight {
    count: usize,
    load: u64,
    low: u64,
    expected: u64,
    high: u64,
}

impl Weight {
    fn of(load: u64) -> Self {
        Self::default().plus(load)
    }

    fn plus(self, load: u64) -> Self {
        let error = load.div_ceil(TOLERANCE);
        Self {
            count: self.count + 1,
            load: self.load + load,
            low: self.low + (load - error).max(WEIGHT_MIN),
            expected: self.expected + load.max(WEIGHT_MIN),
            high: self.high + (load + error).max(WEIGHT_MIN),
        }
    }
}

struct NodeWeights(BTreeMap<u64, Weight>);

impl NodeWeights {
    fn new(shards: &[BalanceShard]) -> Self {
        let mut weights = BTreeMap::<u64, Weight>::new();
        for shard in shards {
            let weight = weights.entry(shard.leader).or_default();
            *weight = weight.plus(shard.load);
        }
        Self(weights)
    }

    fn get(&self, node: u64) -> Weight {
        self.0.get(&node).copied().unwrap_or_default()
    }
}

/// Returns the transfers that balance the surveyed cluster, whether or not the balancer is enabled. It does no I/O.
pub fn plan(survey: &LoadSurvey, metadata: &ClusterMetadata) -> BalancePlan {
    let described = survey.shards.iter().filter_map(|id| describe(*id, survey, metadata));
    let mut shards: Vec<BalanceShard> = described.collect();
    let is_idle = shards.iter().all(|shard| Weight::of(shard.load).high == WEIGHT_MIN);
    if is_idle {
        // Counts are exact, so they need no damping.
        for shard in &mut shards {
            shard.cooldown_s = 0;
        }
    }
    let blocked_by = blocker(survey);
    let mut planned = shards.clone();
    let transfers = match blocked_by {
        Some(_) => Vec::new(),
        None => std::iter::from_fn(|| step(&mut planned, metadata, is_idle))
            .take(TRANSFERS_MAX)
            .collect(),
    };
    let (before, after) = (NodeWeights::new(&shards), NodeWeights::new(&planned));
    let nodes = survey.nodes.keys().map(|&NodeId(node)| BalanceNode {
        node,
        zone: metadata.placement.zones.get(&node).cloned(),
        leaders: before.get(node).count,
        load: before.get(node).load,
        planned_load: after.get(node).load,
    });
    BalancePlan {
        enabled: !metadata.balancer.disabled,
        preferred_zone: metadata.balancer.preferred_zone.clone(),
        blocked_by,
        nodes: nodes.collect(),
        shards,
        transfers,
    }
}

fn blocker(survey: &LoadSurvey) -> Option<String> {
    if survey.shards.is_empty() {
        return Some("the cluster is not initialized".to_owned());
    }
    // Without a quorum, this node may be the one that is cut off.
    (!survey.has_quorum(METADATA_SHARD)).then(|| "the metadata shard has no leader or no quorum".to_owned())
}

/// Returns `None` if the shard has no leader.
fn describe(shard: ShardId, survey: &LoadSurvey, metadata: &ClusterMetadata) -> Option<BalanceShard> {
    let (leader, led) = survey.leader(shard)?;
    let (mut eligible, mut excluded) = (Vec::new(), Vec::new());
    let is_source = metadata.is_move_source(shard.0);
    for voter in &led.voters {
        let report = survey.nodes.get(voter).and_then(|reports| reports.get(&shard));
        match exclusion(voter.0, report, led, metadata).or(is_source.then_some("tenant_move")) {
            None => eligible.push(voter.0),
            Some(reason) => excluded.push(BalanceExclusion {
                node: voter.0,
                reason: reason.to_owned(),
            }),
        }
    }
    let moves = survey
        .replicas(shard)
        .filter_map(|(_, report)| report.rebalanced_ms_ago);
    let cooldown_ms = moves.min().map_or(0, |ago_ms| COOLDOWN_MS.saturating_sub(ago_ms));
    Some(BalanceShard {
        shard: shard.0,
        leader: leader.0,
        load: led.load,
        cooldown_s: cooldown_ms.div_ceil(1_000),
        eligible,
        excluded,
    })
}

fn exclusion(
    node: u64,
    report: Option<&ReplicaReport>,
    leader: &ReplicaReport,
    metadata: &ClusterMetadata,
) -> Option<&'static str> {
    let Some(report) = report else {
        return Some("unavailable");
    };
    match report.unfit {
        Some(UnfitToLead::Draining) => Some("draining"),
        Some(UnfitToLead::LowDisk) => Some("low_disk"),
        Some(UnfitToLead::SlowDisk) => Some("slow_disk"),
        Some(UnfitToLead::ClockSkew) => Some("clock_skew"),
        None if metadata.draining.contains(&node) => Some("draining"),
        None if metadata.placement.leaving.contains(&node) => Some("leaving"),
        None => (leader.applied_at_ms.saturating_sub(report.applied_at_ms) > LAG_MAX_MS).then_some("lagging"),
    }
}

/// Applies the best transfer to `shards` and returns it, or returns `None` if none is worthwhile.
///
/// Transfers into the preferred zone come first, then those from the heaviest node that lower the peak most. Ties go to
/// the lightest target and the lowest IDs.
fn step(shards: &mut [BalanceShard], metadata: &ClusterMetadata, is_idle: bool) -> Option<BalanceTransfer> {
    let zone = metadata.balancer.preferred_zone.as_ref();
    let is_preferred = |node: u64| zone.is_some() && metadata.placement.zones.get(&node) == zone;
    let weights = NodeWeights::new(shards);
    let mut candidates = Vec::new();
    for (index, shard) in shards.iter().enumerate() {
        let (from, moved) = (shard.leader, Weight::of(shard.load));
        for &to in &shard.eligible {
            let (source, target) = (weights.get(from), weights.get(to));
            let is_for_balance = is_preferred(from) == is_preferred(to);
            let is_worthwhile = match is_for_balance {
                true => shard.cooldown_s == 0 && source.low - moved.low >= target.high + MARGIN,
                false => is_preferred(to),
            };
            if is_worthwhile {
                let peak = (source.expected - moved.expected).max(target.expected + moved.expected);
                let rank = (Reverse(source.expected), from, peak, target.expected);
                candidates.push((is_for_balance, rank, index, to));
            }
        }
    }
    let (is_for_balance, _, index, to) = candidates.into_iter().min()?;
    let shard = &mut shards[index];
    let from = std::mem::replace(&mut shard.leader, to);
    if !is_idle {
        shard.cooldown_s = COOLDOWN_MS / 1_000;
    }
    let (source, target) = (weights.get(from), weights.get(to));
    let (reason, explanation) = if !is_for_balance {
        let text = format!("node {to} is in the preferred zone and node {from} is not");
        ("preferred_zone", text)
    } else if is_idle || source.load <= target.load {
        let text = format!(
            "node {from} leads {} shards and node {to} leads {}",
            source.count, target.count
        );
        ("leader_count", text)
    } else {
        let text = format!(
            "node {from} leads {} commands/s, {} of them in this shard, and node {to} leads {}",
            source.load, shard.load, target.load
        );
        ("load", text)
    };
    Some(BalanceTransfer {
        shard: shard.shard,
        from,
        to,
        reason: reason.to_owned(),
        explanation,
    })
}
