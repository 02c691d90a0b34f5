//! Examples and seeded property tests of the tenant planner.

use std::collections::BTreeSet;

use api::tenant_balancer::{COOLDOWN_MS, ROLLBACK_PAUSE_MS, TenantPlan, plan};
use cluster::load::{LoadSurvey, ReplicaReport};
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use engine::metadata::{ClusterMetadata, MetadataCommand, MovePhase, PlacementMode, TenantMove};
use engine::traffic::{TrafficReport, TrafficSurvey};
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use routing::ids::TenantId;

/// Returns metadata in which tenant `i` is on `shards[i]`.
fn placed(shards: &[u32]) -> ClusterMetadata {
    let mut metadata = ClusterMetadata::default();
    for (tenant, shard) in (0..).map(TenantId).zip(shards) {
        create(&mut metadata, tenant);
        metadata.tenants.get_mut(&tenant).unwrap().shard = *shard;
    }
    metadata
}

fn create(metadata: &mut ClusterMetadata, tenant: TenantId) {
    metadata.apply(MetadataCommand::PutTenant {
        tenant,
        name: tenant.to_string(),
        shards: 3,
        busy: BTreeSet::new(),
    });
}

/// Plans for three healthy shards.
fn planned(metadata: &ClusterMetadata, loads: &[u64], now_ms: u64) -> TenantPlan {
    let (mut survey, mut traffic) = (LoadSurvey::default(), TrafficReport::default());
    for shard in (0..=3).map(ShardId) {
        let report = ReplicaReport {
            leader_term: Some(1),
            voters: BTreeSet::from([NodeId(1)]),
            ..ReplicaReport::default()
        };
        survey.shards.insert(shard);
        survey.nodes.entry(NodeId(1)).or_default().insert(shard, report);
    }
    for (tenant, load) in (0..).map(TenantId).zip(loads) {
        traffic.tenants.entry(tenant).or_default().load = *load;
    }
    plan(&survey, &TrafficSurvey::from([(NodeId(1), traffic)]), metadata, now_ms)
}

fn moves(metadata: &ClusterMetadata, loads: &[u64], now_ms: u64) -> Vec<(usize, u32)> {
    let moves = planned(metadata, loads, now_ms).moves;
    moves.iter().map(|one| (one.tenant.0 as usize, one.to)).collect()
}

/// No cooldown applies, so this tests the hysteresis alone.
#[test]
fn a_noisy_load_evens_out_and_never_returns_to_an_earlier_placement() {
    for seed in 0..10 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let loads: Vec<u64> = (0..40).map(|_| rng.random_range(20..400)).collect();
        let mut shards = vec![1; 40];
        let mut seen = BTreeSet::new();
        for _ in 0..60 {
            let noisy = loads
                .iter()
                .map(|&load| rng.random_range(load - load / 20..=load + load / 20));
            if let Some(&(tenant, to)) = moves(&placed(&shards), &noisy.collect::<Vec<_>>(), 0).first() {
                shards[tenant] = to;
                assert!(seen.insert(shards.clone()), "seed {seed}");
            }
        }
        let mean = loads.iter().sum::<u64>() / 3;
        let result = planned(&placed(&shards), &loads, 0);
        assert!(
            result.shards.iter().all(|shard| shard.load < mean * 5 / 4),
            "seed {seed}"
        );
    }
}

#[test]
fn the_threshold_pins_cooldowns_and_rollbacks_hold_tenants_back() {
    let mut metadata = placed(&[1, 1]);
    assert!(moves(&metadata, &[300, 199], 0).is_empty());
    assert_eq!(moves(&metadata, &[300, 200], 0), [(1, 2)]);
    let last = TenantMove {
        epoch: 2,
        from: 1,
        to: 2,
        reason: String::new(),
        phase: MovePhase::RolledBack,
        started_at_ms: 0,
        finished_at_ms: Some(0),
        copied_bytes: 0,
        pause_ms: None,
        error: None,
        coordinator: 0,
    };
    metadata.moves.insert(TenantId(1), last);
    assert!(moves(&metadata, &[300, 200], ROLLBACK_PAUSE_MS - 1).is_empty());
    assert_eq!(moves(&metadata, &[300, 200], ROLLBACK_PAUSE_MS), [(0, 2)]);
    metadata.balancer.modes.insert(TenantId(0), PlacementMode::Pinned);
    assert!(moves(&metadata, &[300, 200], COOLDOWN_MS - 1).is_empty());
    assert_eq!(moves(&metadata, &[300, 200], COOLDOWN_MS), [(1, 2)]);
}

#[test]
fn an_isolated_tenant_gets_a_shard_and_keeps_it_to_itself() {
    let isolating = |shards: &[u32]| {
        let mut metadata = placed(shards);
        metadata.balancer.modes.insert(TenantId(0), PlacementMode::Isolated);
        metadata
    };
    assert_eq!(moves(&isolating(&[1, 1, 2]), &[], 0), [(0, 3)]);
    let mut full = isolating(&[1, 1, 2, 3]);
    assert_eq!(planned(&full, &[], 0).grow_to, Some(4));
    full.balancer.max_shards = 3;
    let capped = planned(&full, &[], 0);
    assert_eq!((capped.grow_to, capped.notes.len()), (None, 1));
    let mut alone = isolating(&[1, 2, 2, 3, 3]);
    assert!(moves(&alone, &[0, 900, 900, 900, 900], 0).is_empty());
    create(&mut alone, TenantId(9));
    assert_eq!(alone.shard_of(TenantId(9)), Some(ShardId(2)));
}
