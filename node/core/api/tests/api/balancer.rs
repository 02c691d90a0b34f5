//! Examples and seeded property tests of the planner.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use api::balancer::{COOLDOWN_MS, WEIGHT_MIN, plan};
use cluster::load::{LoadSurvey, ReplicaReport, UnfitToLead};
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;
use engine::metadata::ClusterMetadata;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

/// Returns a healthy cluster in which `leaders[i]` leads shard `i` with `loads[i]`.
fn surveyed(nodes: u64, leaders: &[u64], loads: &[u64]) -> LoadSurvey {
    let mut survey = LoadSurvey::default();
    for (index, (&leader, &load)) in leaders.iter().zip(loads).enumerate() {
        let shard = ShardId(index as u32);
        survey.shards.insert(shard);
        for node in 1..=nodes {
            let report = ReplicaReport {
                leader_term: (node == leader).then_some(1),
                voters: (1..=nodes).map(NodeId).collect(),
                load,
                applied_at_ms: 10_000,
                ..ReplicaReport::default()
            };
            survey.nodes.entry(NodeId(node)).or_default().insert(shard, report);
        }
    }
    survey
}

fn edit(survey: &mut LoadSurvey, node: u64, change: impl FnMut(&mut ReplicaReport)) {
    survey
        .nodes
        .get_mut(&NodeId(node))
        .unwrap()
        .values_mut()
        .for_each(change);
}

/// Returns the planned transfers as (shard, target).
fn moves(survey: &LoadSurvey, metadata: &ClusterMetadata) -> Vec<(usize, u64)> {
    let transfers = plan(survey, metadata).transfers;
    transfers.iter().map(|one| (one.shard as usize, one.to)).collect()
}

fn preferring(nodes: &[u64]) -> ClusterMetadata {
    let mut metadata = ClusterMetadata::default();
    metadata.balancer.preferred_zone = Some("a".to_owned());
    metadata.placement.zones = nodes.iter().map(|node| (*node, "a".to_owned())).collect();
    metadata
}

/// Returns a node count, leaders and loads.
fn random_cluster(rng: &mut SmallRng, load_max: u64) -> (u64, Vec<u64>, Vec<u64>) {
    let (nodes, shards) = (rng.random_range(2..=5_u64), rng.random_range(2..=12_u32));
    let leaders = (0..shards).map(|_| rng.random_range(1..=nodes)).collect();
    let loads = (0..shards).map(|_| rng.random_range(0..=load_max) >> rng.random_range(0..6_u32));
    (nodes, leaders, loads.collect())
}

#[test]
fn an_idle_cluster_is_balanced_by_count() {
    for seed in 0..300 {
        let (nodes, leaders, loads) = random_cluster(&mut SmallRng::seed_from_u64(seed), 8);
        let count = |node: u64| leaders.iter().filter(|leader| **leader == node).count();
        let expected = (0..leaders.len())
            .flat_map(|shard| (1..=nodes).map(move |to| (shard, to)))
            .filter(|&(shard, to)| count(leaders[shard]) >= count(to) + 2)
            .min_by_key(|&(shard, to)| (Reverse(count(leaders[shard])), leaders[shard], count(to), shard, to));
        let mut survey = surveyed(nodes, &leaders, &loads);
        edit(&mut survey, 1, |report| report.rebalanced_ms_ago = Some(0));
        let planned = moves(&survey, &ClusterMetadata::default());
        assert_eq!(planned.first().copied(), expected, "seed {seed}");
    }
}

#[test]
fn a_steady_load_converges_to_a_balance() {
    let metadata = ClusterMetadata::default();
    for seed in 0..200 {
        let (nodes, mut leaders, loads) = random_cluster(&mut SmallRng::seed_from_u64(seed), 5_000);
        let mut made = 0;
        while let Some(&(shard, to)) = moves(&surveyed(nodes, &leaders, &loads), &metadata).first() {
            leaders[shard] = to;
            made += 1;
            assert!(made <= 3 * leaders.len(), "seed {seed}");
        }
        let weight = |shard: usize| loads[shard].max(WEIGHT_MIN);
        let total = |node: u64| -> u64 { (0..loads.len()).filter(|at| leaders[*at] == node).map(weight).sum() };
        let lightest = (1..=nodes).map(total).min().unwrap();
        for (shard, leader) in leaders.iter().enumerate() {
            assert!(total(*leader) - weight(shard) <= lightest * 13 / 10 + 20, "seed {seed}");
        }
    }
}

/// No cooldown is reported, so this tests the hysteresis alone.
#[test]
fn noise_never_brings_back_an_earlier_assignment() {
    for seed in 0..60 {
        let mut rng = SmallRng::seed_from_u64(seed);
        let (nodes, mut leaders, loads) = random_cluster(&mut rng, [100, 5_000][seed as usize % 2]);
        let metadata = preferring(&[1, 2][..seed as usize % 3]);
        let mut seen = BTreeSet::from([leaders.clone()]);
        for _ in 0..60 {
            let noisy = loads
                .iter()
                .map(|&load| rng.random_range(load - load / 10..=load + load / 10));
            let noisy: Vec<u64> = noisy.collect();
            if let Some(&(shard, to)) = moves(&surveyed(nodes, &leaders, &noisy), &metadata).first() {
                leaders[shard] = to;
                assert!(seen.insert(leaders.clone()), "seed {seed}");
            }
        }
    }
}

#[test]
fn busy_shards_are_separated_once_their_cooldown_ends() {
    let metadata = ClusterMetadata::default();
    let mut survey = surveyed(3, &[2, 1, 1, 2, 3], &[0, 500, 500, 0, 0]);
    edit(&mut survey, 2, |report| {
        report.rebalanced_ms_ago = Some(COOLDOWN_MS - 1)
    });
    assert!(moves(&survey, &metadata).is_empty());
    edit(&mut survey, 2, |report| report.rebalanced_ms_ago = Some(COOLDOWN_MS));
    assert_eq!(moves(&survey, &metadata), [(1, 3), (4, 2)]);
    survey.nodes.remove(&NodeId(3));
    survey.unreachable.insert(NodeId(3));
    assert_eq!(moves(&survey, &metadata), [(1, 2)]);
    survey.nodes.remove(&NodeId(1));
    assert!(plan(&survey, &metadata).blocked_by.is_some());
    assert!(moves(&survey, &metadata).is_empty());
}

#[test]
fn leaders_enter_the_preferred_zone_and_stay() {
    let metadata = preferring(&[2, 3]);
    assert_eq!(moves(&surveyed(3, &[1, 1], &[0, 0]), &metadata), [(0, 2), (1, 3)]);
    assert!(moves(&surveyed(3, &[2, 2, 3, 3], &[900; 4]), &metadata).is_empty());
}

#[test]
fn an_excluded_node_receives_nothing_even_in_the_preferred_zone() {
    for reason in ["draining", "leaving", "lagging", "slow_disk", "unavailable"] {
        let (mut survey, mut metadata) = (surveyed(3, &[1, 1], &[500, 500]), preferring(&[2]));
        match reason {
            "draining" => metadata.draining = BTreeSet::from([2]),
            "leaving" => metadata.placement.leaving = BTreeSet::from([2]),
            "lagging" => edit(&mut survey, 2, |report| report.applied_at_ms = 0),
            "slow_disk" => edit(&mut survey, 2, |report| report.unfit = Some(UnfitToLead::SlowDisk)),
            _ => survey.nodes.get_mut(&NodeId(2)).unwrap().clear(),
        }
        assert_eq!(moves(&survey, &metadata), [(0, 3)], "{reason}");
        assert_eq!(plan(&survey, &metadata).shards[0].excluded[0].reason, reason);
    }
}
