//! A deterministic simulation of both balancers, with the real planners, pacing of moves and metadata state machine.
//!
//! Loads are noisy, nodes fail or are cut off in any phase of a move, and a deposed leader's decision arrives late. A move
//! is reduced to its record, because `node/core/engine/tests/moves/` simulates the rest.
//!
//! `KAIWA_SIMULATION_SEEDS=100..200` selects the seeds.

use cluster::load::{LoadSurvey, ReplicaReport};
use engine::metadata::{MetadataCommand, MetadataReply, MoveChange, MovePhase, PlacementMode};
use engine::traffic::TrafficSurvey;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use routing::ids::TenantId;

use super::*;

const NODES: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
const TENANTS: u128 = 40;
const PINNED: TenantId = TenantId(0);
const ISOLATED: TenantId = TenantId(1);
const ROUND_MS: u64 = 15_000;
const FAULTY_ROUNDS: u64 = 240;
/// Enough for several cooldowns.
const CALM_ROUNDS: u64 = 480;

struct World {
    seed: u64,
    rng: SmallRng,
    started: Instant,
    now_ms: u64,
    metadata: ClusterMetadata,
    /// The mean commands per second of each tenant.
    loads: Vec<u64>,
    /// The leader of each shard.
    leaders: Vec<NodeId>,
    down: Option<NodeId>,
    imbalance: Option<Imbalance>,
    /// A command that was proposed but has not been applied.
    delayed: Option<MetadataCommand>,
}

impl World {
    /// Starts with all tenants on the first of three shards, and all leaders on one node.
    fn new(seed: u64) -> Self {
        let (mut rng, mut metadata) = (SmallRng::seed_from_u64(seed), ClusterMetadata::default());
        for tenant in (0..TENANTS).map(TenantId) {
            metadata.apply(MetadataCommand::PutTenant {
                tenant,
                name: tenant.to_string(),
                shards: 1,
                busy: BTreeSet::new(),
            });
        }
        metadata.balancer.modes.insert(PINNED, PlacementMode::Pinned);
        Self {
            seed,
            loads: (0..TENANTS).map(|_| rng.random_range(30..400)).collect(),
            rng,
            started: Instant::now(),
            now_ms: 0,
            metadata,
            leaders: vec![NODES[0]; 4],
            down: None,
            imbalance: None,
            delayed: None,
        }
    }

    fn survey(&mut self) -> (LoadSurvey, TrafficSurvey) {
        let (mut survey, mut traffic) = (LoadSurvey::default(), TrafficSurvey::new());
        let up: Vec<_> = NODES.into_iter().filter(|node| Some(*node) != self.down).collect();
        let mut totals = vec![0; self.leaders.len()];
        for (record, mean) in self.metadata.tenants.values().zip(&self.loads) {
            let load = self.rng.random_range(mean - mean / 20..=mean + mean / 20);
            totals[record.shard as usize] += load;
            // The traffic that entered through an unreachable node is missing.
            let entry = NODES[record.tenant.0 as usize % NODES.len()];
            if up.contains(&entry) {
                let report = traffic.entry(entry).or_default();
                report.tenants.entry(record.tenant).or_default().load = load;
            }
        }
        survey.unreachable.extend(self.down);
        for (shard, (leader, load)) in (0..).map(ShardId).zip(self.leaders.iter().zip(totals)) {
            survey.shards.insert(shard);
            for node in &up {
                let report = ReplicaReport {
                    leader_term: (node == leader).then_some(1),
                    voters: NODES.into(),
                    load,
                    ..ReplicaReport::default()
                };
                survey.nodes.entry(*node).or_default().insert(shard, report);
            }
        }
        (survey, traffic)
    }

    fn inject_fault(&mut self) {
        match self.rng.random_range(0..40) {
            0..3 => self.down = Some(NODES[self.rng.random_range(0..NODES.len())]),
            3..10 => self.down = None,
            10 => self.metadata.balancer.disabled = true,
            11..16 => self.metadata.balancer.disabled = false,
            _ => {}
        }
    }

    fn lead(&mut self, shard: usize, node: NodeId) {
        self.leaders[shard] = node;
        if shard == 0 {
            self.imbalance = None;
        }
    }

    /// Takes each running move one phase further. The loss of its coordinator rolls it back.
    fn advance_moves(&mut self) {
        for (tenant, record) in self.metadata.moves.clone() {
            let (epoch, at_ms) = (record.epoch, self.now_ms);
            let advance = |phase| MoveChange::Advance {
                epoch,
                coordinator: 0,
                phase,
                copied_bytes: 0,
                pause_ms: None,
            };
            let change = match record.phase {
                MovePhase::Completed | MovePhase::RolledBack => continue,
                MovePhase::Committed | MovePhase::RollingBack => MoveChange::Finish { epoch, at_ms },
                _ if self.down == Some(self.leaders[record.from as usize]) => {
                    let error = "interrupted".to_owned();
                    MoveChange::RollBack { epoch, error }
                }
                MovePhase::Pending => advance(MovePhase::Copying),
                MovePhase::Copying => advance(MovePhase::Cutover),
                MovePhase::Cutover => advance(MovePhase::Committed),
            };
            let reply = self.metadata.apply(MetadataCommand::Move { tenant, change });
            assert_eq!(reply, MetadataReply::Done, "seed {}", self.seed);
        }
    }

    fn start_move(&mut self, next: PlannedMove, survey: &LoadSurvey, is_delayed: bool) {
        let (seed, metadata, tenant) = (self.seed, &self.metadata, next.tenant);
        let since_ms = |at_ms| self.now_ms - at_ms;
        let rested_ms = metadata.moves.get(&tenant).map(|last| since_ms(last.started_at_ms));
        assert!(!metadata.balancer.disabled && tenant != PINNED, "seed {seed}");
        assert!(
            metadata.moves.values().all(|last| last.phase.is_finished()),
            "seed {seed}"
        );
        assert!(
            tenant == ISOLATED || rested_ms.is_none_or(|ms| ms >= 1_800_000),
            "seed {seed}"
        );
        assert!(survey.has_quorum(ShardId(next.to)), "seed {seed}");
        assert!(!metadata.reserved_shards().contains(&next.to), "seed {seed}");
        let change = MoveChange::Start {
            epoch: metadata.next_epoch(tenant),
            to: next.to,
            reason: next.reason,
            at_ms: self.now_ms,
        };
        let command = MetadataCommand::Move { tenant, change };
        if is_delayed {
            self.delayed = Some(command);
        } else {
            assert_eq!(self.metadata.apply(command), MetadataReply::Done, "seed {seed}");
        }
    }

    fn round(&mut self, has_faults: bool) {
        self.now_ms += ROUND_MS;
        if has_faults {
            self.inject_fault();
        }
        self.advance_moves();
        if let Some(command) = self.delayed.take_if(|_| self.rng.random_ratio(1, 4)) {
            self.metadata.apply(command);
        }
        for shard in 0..self.leaders.len() {
            if self.down == Some(self.leaders[shard]) {
                // The election fails if it draws the same node.
                let elected = NODES[self.rng.random_range(0..NODES.len())];
                self.lead(shard, elected);
            }
        }
        let (survey, traffic) = self.survey();
        let leaders = api::balancer::plan(&survey, &self.metadata);
        if let Some(next) = leaders.transfers.first().filter(|_| leaders.enabled) {
            let mut moves = self.metadata.moves.values();
            let interrupts = moves.any(|last| last.phase.is_undecided() && last.from == next.shard);
            assert!(!interrupts && self.down != Some(NodeId(next.to)), "seed {}", self.seed);
            self.lead(next.shard as usize, NodeId(next.to));
        }
        let planned = plan(&survey, &traffic, &self.metadata, self.now_ms);
        let (nodes, now) = (
            traffic.into_keys().collect(),
            self.started + Duration::from_millis(self.now_ms),
        );
        let is_delayed = has_faults && self.rng.random_ratio(1, 4);
        match decide(planned, nodes, &self.metadata, &mut self.imbalance, now) {
            Some(Action::Grow(count)) => self.leaders.resize(count as usize + 1, self.leaders[0]),
            Some(Action::Move(next)) => self.start_move(next, &survey, is_delayed),
            None => {}
        }
    }
}

#[test]
fn the_load_evens_out_and_settles_after_faults() {
    let range = std::env::var("KAIWA_SIMULATION_SEEDS").unwrap_or_else(|_| "0..2".to_owned());
    let (start, end) = range.split_once("..").expect("a range such as 100..200");
    for seed in start.parse::<u64>().unwrap()..end.parse().unwrap() {
        let mut world = World::new(seed);
        let isolated_at = world.rng.random_range(0..FAULTY_ROUNDS);
        for round in 0..FAULTY_ROUNDS {
            if round == isolated_at {
                world.metadata.balancer.modes.insert(ISOLATED, PlacementMode::Isolated);
            }
            world.round(true);
        }
        (world.down, world.metadata.balancer.disabled) = (None, false);
        (0..CALM_ROUNDS).for_each(|_| world.round(false));

        let (survey, traffic) = world.survey();
        let shards = plan(&survey, &traffic, &world.metadata, world.now_ms).shards;
        let (reserved, shared): (Vec<_>, Vec<_>) = shards.iter().partition(|shard| shard.excluded.is_some());
        assert!(
            matches!(reserved[..], [own] if own.tenants == 1),
            "seed {seed}: {shards:?}"
        );
        let mean = shared.iter().map(|shard| shard.load).sum::<u64>() / shared.len() as u64;
        assert!(
            shared.iter().all(|shard| shard.load < mean * 4 / 3),
            "seed {seed}: {shards:?}"
        );
        assert!(NODES.iter().all(|node| world.leaders.contains(node)), "seed {seed}");
        let moves = world.metadata.moves.values();
        let recent = moves.filter(|last| last.started_at_ms + 1_800_000 > world.now_ms);
        assert!(recent.count() <= 2, "seed {seed}: tenants keep moving");
    }
}
