//! Tests for nodes that restart with a different address or an empty disk.

use std::collections::BTreeMap;

use cluster::error::InitError;
use cluster::state_machine::ShardId;
use cluster::transport::{NodeId, PeerAddress};

use super::harness::{Cluster, free_address, propose_surely};

const SHARD: ShardId = ShardId(1);

/// Stops the given nodes and restarts them on new addresses.
async fn move_nodes(cluster: &mut Cluster, nodes: &[u64]) {
    for &node in nodes {
        cluster.close(node).await;
    }
    for &node in nodes {
        let address = free_address();
        let config = &mut cluster.nodes.get_mut(&node).unwrap().config;
        (config.listen, config.advertise) = (address, address.into());
    }
    for &node in nodes {
        cluster.open(node).await;
    }
}

/// Stops all nodes and gives them new addresses. Only node 1 is configured with the new addresses of the others.
async fn stop_and_renumber_all(cluster: &mut Cluster) {
    let others = [(2, free_address()), (3, free_address())];
    for node in 1..=3 {
        cluster.close(node).await;
    }
    for (node, address) in others.into_iter().chain([(1, free_address())]) {
        let config = &mut cluster.nodes.get_mut(&node).unwrap().config;
        (config.listen, config.advertise) = (address, address.into());
    }
    let peer_addresses = others.map(|(node, address)| (NodeId(node), address.into()));
    cluster.nodes.get_mut(&1).unwrap().config.peer_addresses = BTreeMap::from(peer_addresses);
}

/// Checks that the cluster works after an address change. Every node must learn all current addresses and apply the
/// newly proposed `command`.
async fn all_is_well(cluster: &Cluster, command: &str) {
    propose_surely(&cluster.shards(1), SHARD, command).await;
    let addresses = cluster.addresses();
    cluster
        .wait("all addresses", || {
            let knows = |node: &u64| cluster.shards(*node).status().nodes == addresses;
            cluster.running().iter().all(knows).then_some(())
        })
        .await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &[command.to_owned()]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_rejoin_after_changing_address() {
    let mut cluster = Cluster::start(1, 1_000).await;
    move_nodes(&mut cluster, &[3]).await;
    all_is_well(&cluster, "one has moved").await;
    move_nodes(&mut cluster, &[1, 2]).await;
    all_is_well(&cluster, "a majority has moved").await;
    stop_and_renumber_all(&mut cluster).await;
    for node in 1..=3 {
        cluster.open(node).await;
    }
    all_is_well(&cluster, "all have moved").await;
}

/// Node 2 leads a shard, but learns the new address of node 3 only from the membership of another shard.
#[tokio::test(flavor = "multi_thread")]
async fn late_node_rejoins_after_all_have_changed_address() {
    let mut cluster = Cluster::start_with_stable_leaders(1).await;
    stop_and_renumber_all(&mut cluster).await;
    for node in 1..=2 {
        cluster.open(node).await;
    }
    let addresses = cluster.addresses();
    let knows = |(node, other)| cluster.shards(node).status().nodes[&NodeId(other)] == addresses[&NodeId(other)];
    let have_met = || [(1, 1), (1, 2), (2, 1), (2, 2)].into_iter().all(knows);
    cluster.wait_until("the addresses of two nodes", have_met).await;
    for (shard, leader) in [(ShardId(0), 1), (SHARD, 2)] {
        cluster.leader(shard).await;
        cluster.shards(1).transfer_leader(shard, NodeId(leader)).await.unwrap();
    }
    cluster.open(3).await;
    all_is_well(&cluster, "the last has moved").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn host_names_are_resolved_and_not_replaced_by_ip_addresses() {
    let mut cluster = Cluster::start_changed(1, |config| {
        config.advertise = PeerAddress::Named("localhost".into(), config.listen.port());
    })
    .await;
    all_is_well(&cluster, "by name").await;
    for node in 1..=3 {
        cluster.close(node).await;
        // An advertised IP address must not replace a stored host name.
        let config = &mut cluster.nodes.get_mut(&node).unwrap().config;
        config.advertise = config.listen.into();
        cluster.open(node).await;
    }
    propose_surely(&cluster.shards(1), SHARD, "again").await;
    let nodes = cluster.shards(2).status().nodes;
    assert!(
        nodes.values().all(|at| matches!(at, PeerAddress::Named(..))),
        "{nodes:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_node_cannot_initialize_a_second_cluster() {
    let mut cluster = Cluster::start(1, 1_000).await;
    cluster.close(3).await;
    std::fs::remove_dir_all(&cluster.nodes[&3].config.data_dir).unwrap();
    cluster.open(3).await;
    let wiped = cluster.shards(3);
    let made = wiped.init(cluster.addresses(), 1).await;
    assert!(matches!(made, Err(InitError::AlreadyInCluster(NodeId(1)))), "{made:?}");
    assert_eq!(wiped.cluster_id(), None);
}
