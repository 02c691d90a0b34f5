//! Tests for replica placement when shards are hosted on a subset of the nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use cluster::shards::{PlacementPolicy, Placer};
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;

use super::harness::{Cluster, DEADLINE, propose_each, propose_surely};

const SHARDS: std::ops::RangeInclusive<u32> = 1..=4;

/// Moves replicas until every shard has the requested number and they are spread evenly. Nodes that are leaving the
/// cluster get none. Returns each shard's voters.
async fn settled(
    placer: &mut Placer,
    wanted: &PlacementPolicy,
    cluster: &Cluster,
) -> BTreeMap<ShardId, BTreeSet<NodeId>> {
    let until = Instant::now() + 2 * DEADLINE;
    let nodes = cluster.running().into_iter().map(NodeId);
    let stay: Vec<NodeId> = nodes.filter(|node| !wanted.leaving.contains(node)).collect();
    let replicas = wanted.replicas.min(stay.len());
    loop {
        let step = placer.step(wanted).await;
        let mut voters = cluster.shards(1).voters().await;
        voters.remove(&ShardId(0));
        let holds = |node: &NodeId| voters.values().filter(|voters| voters.contains(node)).count();
        let least = SHARDS.count() * replicas / stay.len();
        if matches!(step, Ok(None))
            && voters.len() == SHARDS.count()
            && voters.values().all(|voters| voters.len() == replicas)
            && stay.iter().all(|node| (least..=least + 1).contains(&holds(node)))
        {
            return voters;
        }
        assert!(
            Instant::now() < until,
            "placement did not settle: voters {voters:?}, last step {step:?}"
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Asserts that each shard's voters have all the expected `commands`, and that no other node stores rows for the
/// shard.
async fn all_is_where_it_belongs(cluster: &Cluster, voters: &BTreeMap<ShardId, BTreeSet<NodeId>>, commands: &[String]) {
    for (shard, voters) in voters {
        let holders: Vec<u64> = voters.iter().map(|node| node.0).collect();
        cluster.assert_equal(*shard, &holders, commands).await;
        for node in cluster.running().into_iter().filter(|node| !holders.contains(node)) {
            cluster
                .wait("the old replica to be deleted", || {
                    let is_elsewhere = cluster.shards(node).status().remote_shards.contains(shard);
                    let rows = cluster.shards(node).rows().count(*shard, 1, b"").unwrap();
                    (is_elsewhere && rows == (0, 0)).then_some(())
                })
                .await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "moves replicas for a minute: cargo xtask suite failover"]
async fn replicas_follow_the_placement_policy_and_every_node_serves_them() {
    let mut cluster = Cluster::start_changed(*SHARDS.end(), |config| {
        config.snapshot_entries = 20;
    })
    .await;
    let mut commands = Vec::new();
    let mut numbers = (0..).step_by(30);
    let mut say = async |cluster: &Cluster| {
        // Propose through every node, whether or not it hosts the shard.
        let from = numbers.next().unwrap();
        for shard in SHARDS.map(ShardId) {
            for node in cluster.running() {
                let by: Vec<String> = propose_each(&cluster.shards(node), shard, from..from + 6).await;
                commands.extend(by);
            }
        }
        commands.sort();
        commands.dedup();
        commands.clone()
    };
    say(&cluster).await;
    for node in [4, 5] {
        cluster.add_config(node);
        cluster.open(node).await;
        let address = cluster.addresses()[&NodeId(node)].clone();
        cluster
            .shards(1)
            .add_node_for_placement(NodeId(node), address)
            .await
            .unwrap();
    }
    let mut placer = Placer::new(cluster.shards(2), Duration::from_secs(600));
    let mut wanted = PlacementPolicy {
        replicas: 3,
        ..PlacementPolicy::default()
    };
    let voters = settled(&mut placer, &wanted, &cluster).await;
    let now = say(&cluster).await;
    all_is_where_it_belongs(&cluster, &voters, &now).await;

    // A restarted node keeps its replicas.
    cluster.close(5).await;
    cluster.open(5).await;
    assert_eq!(settled(&mut placer, &wanted, &cluster).await, voters);
    let now = say(&cluster).await;
    all_is_where_it_belongs(&cluster, &voters, &now).await;

    wanted.leaving.insert(NodeId(4));
    let voters = settled(&mut placer, &wanted, &cluster).await;
    assert!(voters.values().all(|voters| !voters.contains(&NodeId(4))), "{voters:?}");
    all_is_where_it_belongs(&cluster, &voters, &now).await;

    // Nodes can host shards again after giving them up.
    wanted = PlacementPolicy {
        replicas: usize::MAX,
        ..PlacementPolicy::default()
    };
    let voters = settled(&mut placer, &wanted, &cluster).await;
    propose_surely(&cluster.shards(4), ShardId(1), "everywhere").await;
    all_is_where_it_belongs(&cluster, &voters, &now).await;
}
