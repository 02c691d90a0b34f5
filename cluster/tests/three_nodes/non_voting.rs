//! Tests of non-voting nodes.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use cluster::config::{Config, SiteConfig, WitnessConfig};
use cluster::error::{InitError, MembershipError};
use cluster::recovery::{force_new_cluster, set_aside_diverged};
use cluster::shards::{Lane, PlacementPolicy, Placer};
use cluster::sites::witness::WitnessServer;
use cluster::sites::{PromoteOptions, SiteRole};
use cluster::state_machine::ShardId;
use cluster::status::Role;
use cluster::transport::NodeId;
use cluster::version::Versions;

use super::harness::{Cluster, DEADLINE, free_address, propose_each, propose_surely};

const SHARD: ShardId = ShardId(1);
/// How long a test waits for something that must not succeed.
const PATIENCE: Duration = Duration::from_secs(2);

/// Starts three voters with log version 2. The nodes from 5 on are non-voting.
async fn start(change: fn(&mut Config)) -> Cluster {
    Cluster::start_changed(1, move |config| {
        config.reads = Versions::up_to(2);
        config.non_voting = config.node.0 >= 5;
        change(config);
    })
    .await
}

fn config(cluster: &mut Cluster, node: u64) -> &mut Config {
    &mut cluster.nodes.get_mut(&node).unwrap().config
}

async fn add(cluster: &mut Cluster, node: u64) -> Result<(), MembershipError> {
    if !cluster.nodes.contains_key(&node) {
        cluster.add_config(node);
        cluster.open(node).await;
    }
    let address = config(cluster, node).advertise.clone();
    cluster.shards(1).add_node(NodeId(node), address).await
}

/// Waits until every running node sees these members of `shard`.
async fn assert_members(cluster: &Cluster, shard: ShardId, voters: &[u64], learners: &[u64]) {
    let ids = |nodes: &[u64]| Vec::from_iter(nodes.iter().copied().map(NodeId));
    let agrees = |node: &u64| {
        let status = cluster.status(*node, shard);
        (status.voters, status.learners) == (ids(voters), ids(learners))
    };
    cluster
        .wait_until("the members", || cluster.running().iter().all(agrees))
        .await;
}

/// Writes through node `from`, and reads the result on node `to` without waiting for anything but the read barrier.
async fn assert_read_follows_write(cluster: &Cluster, shard: ShardId, from: u64, to: u64, command: &str) {
    let written = propose_surely(&cluster.shards(from), shard, command).await;
    let reader = cluster.shards(to);
    assert!(reader.read_barrier(shard, DEADLINE).await.unwrap() >= written.index);
    assert!(reader.rows().get(shard, 1, command.as_bytes()).unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn non_voting_nodes_serve_reads_but_count_toward_no_quorum() {
    let mut cluster = start(|_| {}).await;
    for node in [5, 6, 7, 5] {
        add(&mut cluster, node).await.unwrap();
    }
    for shard in [ShardId(0), SHARD] {
        assert_members(&cluster, shard, &[1, 2, 3], &[5, 6, 7]).await;
    }
    for round in 0..20 {
        assert_read_follows_write(&cluster, SHARD, 1 + round % 3, 5 + round % 3, &format!("c{round}")).await;
    }
    assert_eq!(cluster.shards(1).catch_ups().await, []);
    let transferred = cluster.shards(1).transfer_leader(SHARD, NodeId(5)).await;
    assert_eq!(transferred, Err(MembershipError::NonVoting(NodeId(5))));

    let leader = cluster.leader(SHARD).await;
    let (second, last) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    cluster.close(leader).await;
    assert_read_follows_write(&cluster, SHARD, 5, 6, "after a failover").await;

    // Four of six nodes are up, but only one voter.
    cluster.close(second).await;
    for node in [last, 5] {
        let shards = cluster.shards(node);
        let (written, read) = tokio::join!(
            shards.propose(SHARD, 1, Lane::Client, "no quorum".into(), PATIENCE),
            shards.read_barrier(SHARD, PATIENCE),
        );
        assert!(written.is_err() && read.is_err(), "{written:?}, {read:?}");
    }
    for node in 5..=7 {
        assert_eq!(cluster.status(node, SHARD).role, Role::Learner);
        cluster.close(node).await;
    }

    // Two of six nodes are up, and both vote.
    cluster.open(second).await;
    assert_read_follows_write(&cluster, SHARD, second, last, "without them").await;
    cluster.remove_node(last, 7).await;
    assert_members(&cluster, SHARD, &[1, 2, 3], &[5, 6]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn absent_non_voting_node_delays_neither_a_purge_nor_a_new_shard() {
    let mut cluster = start(|config| config.snapshot_entries = 30).await;
    add(&mut cluster, 5).await.unwrap();
    let mut commands = propose_each(&cluster.shards(5), SHARD, 0..3).await;
    let had = cluster.status(5, SHARD).last_index;
    cluster.close(5).await;
    commands.extend(cluster.propose_until_purged(SHARD, had + 10).await);

    let (new, founders) = (ShardId(2), cluster.shards(1).founders().unwrap());
    assert!(founders.keys().map(|node| node.0).eq(1..=3));
    for node in 1..=3 {
        cluster.shards(node).open_shards(new).await.unwrap();
    }
    let started = Instant::now();
    while cluster.status(1, new).voters.is_empty() {
        assert!(started.elapsed() < DEADLINE, "the new shard has no voters");
        cluster.shards(1).found_shard(new, &founders).await;
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    cluster.leader(new).await;
    cluster.shards(1).complete_shard(new).await.unwrap();

    cluster.open(5).await;
    cluster.assert_equal(SHARD, &[1, 2, 3, 5], &commands).await;
    cluster.shards(5).open_shards(new).await.unwrap();
    assert_members(&cluster, new, &[1, 2, 3], &[5]).await;
    assert_read_follows_write(&cluster, new, 1, 5, "in the new shard").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn placement_neither_promotes_nor_counts_a_non_voting_node() {
    let mut cluster = start(|_| {}).await;
    cluster.add_config(5);
    cluster.open(5).await;
    let (first, address) = (cluster.shards(1), config(&mut cluster, 5).advertise.clone());
    first.add_node_for_placement(NodeId(5), address).await.unwrap();
    cluster.leader(SHARD).await;
    cluster
        .wait_until("all nodes to respond", || first.status().versions.len() == 4)
        .await;
    let mut placer = Placer::new(first, Duration::ZERO);
    for replicas in [3, usize::MAX] {
        let wanted = PlacementPolicy {
            replicas,
            ..PlacementPolicy::default()
        };
        assert_eq!(placer.step(&wanted).await, Ok(None));
    }
    assert_members(&cluster, SHARD, &[1, 2, 3], &[5]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn role_survives_a_new_address_and_changes_only_by_recovery() {
    let mut cluster = start(|_| {}).await;
    add(&mut cluster, 5).await.unwrap();
    for (node, non_voting) in [(3, false), (5, true)] {
        cluster.close(node).await;
        config(&mut cluster, node).non_voting = !non_voting;
        let error = cluster.try_open(node).await.unwrap_err().to_string();
        assert!(error.contains(&format!("`node.non_voting = {non_voting}`")), "{error}");
        let (config, address) = (config(&mut cluster, node), free_address());
        (config.non_voting, config.listen, config.advertise) = (non_voting, address, address.into());
        cluster.open(node).await;
        let has_moved =
            |peer: &u64| cluster.shards(*peer).status().nodes[&NodeId(node)].to_string() == address.to_string();
        cluster
            .wait_until("the new address", || cluster.running().iter().all(has_moved))
            .await;
    }
    assert!(cluster.shards(2).is_non_voting(NodeId(5)) && !cluster.shards(2).is_non_voting(NodeId(3)));
    add(&mut cluster, 5).await.unwrap();
    assert_members(&cluster, SHARD, &[1, 2, 3], &[5]).await;
    assert_read_follows_write(&cluster, SHARD, 1, 5, "kept").await;

    for node in cluster.running() {
        cluster.close(node).await;
    }
    config(&mut cluster, 5).non_voting = false;
    force_new_cluster(config(&mut cluster, 5)).unwrap();
    cluster.open(5).await;
    assert_read_follows_write(&cluster, SHARD, 5, 5, "alone").await;
    cluster.assert_equal(SHARD, &[5], &["kept".to_owned()]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn non_voting_node_joins_only_an_existing_cluster_with_log_version_2() {
    let mut cluster = start(|config| config.reads = Versions::up_to(if config.node.0 == 3 { 1 } else { 2 })).await;
    let refused = add(&mut cluster, 5).await;
    assert_eq!(refused, Err(MembershipError::NonVotingNotEnabled(NodeId(5))));
    assert_eq!(cluster.shards(5).cluster_id(), None);

    cluster.add_config(4);
    cluster.open(4).await;
    let mut pair = cluster.addresses();
    pair.retain(|node, _| node.0 >= 4);
    for founder in [5, 4] {
        let refused = cluster.shards(founder).init(pair.clone(), 1).await;
        assert!(matches!(refused, Err(InitError::NonVoting(NodeId(5)))), "{refused:?}");
    }
    pair.remove(&NodeId(5));
    cluster.shards(4).init(pair, 1).await.unwrap();
    cluster.close(4).await;

    cluster.close(3).await;
    config(&mut cluster, 3).reads = Versions::up_to(2);
    cluster.open(3).await;
    cluster.shards(1).enable_version(None).await.unwrap();
    add(&mut cluster, 5).await.unwrap();
    assert_members(&cluster, SHARD, &[1, 2, 3], &[5]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn site_does_not_count_its_non_voting_nodes() {
    let mut cluster = start(|config| {
        let name = if config.node.0 <= 3 { "east" } else { "west" }.to_owned();
        config.site = Some(SiteConfig { name, witness: None });
    })
    .await;
    for node in [5, 6] {
        add(&mut cluster, node).await.unwrap();
    }
    assert!(!cluster.shards(1).has_standby());
    add(&mut cluster, 4).await.unwrap();
    cluster.close(4).await;
    let index = propose_surely(&cluster.shards(5), SHARD, "kept").await.index;
    assert!(!cluster.shards(1).wait_for_standby(SHARD, index, PATIENCE).await);
    cluster.open(4).await;
    assert!(cluster.shards(1).wait_for_standby(SHARD, index, DEADLINE).await);

    // Node 4 alone is a majority of its site.
    for node in [1, 2, 3, 6] {
        cluster.close(node).await;
    }
    let options = PromoteOptions {
        confirm_down: true,
        ..PromoteOptions::default()
    };
    let report = cluster.shards(4).promote_site(options).await.unwrap();
    assert_eq!(report.shards[&SHARD].voters, BTreeSet::from([NodeId(4)]));

    let is_fenced = || cluster.shards(5).site_role() == Some(SiteRole::Fenced);
    cluster.wait_until("node 5 to be fenced", is_fenced).await;
    assert!(cluster.shards(5).rejoin_site().await.unwrap().contains(&NodeId(5)));
    cluster.close(5).await;
    set_aside_diverged(&config(&mut cluster, 5).data_dir, &[]).unwrap();
    cluster.open(5).await;
    let has_rejoined = || cluster.shards(5).site_role() == Some(SiteRole::Active);
    cluster.wait_until("node 5 to rejoin", has_rejoined).await;
    assert_members(&cluster, SHARD, &[4], &[1, 2, 3, 5, 6]).await;
    cluster.assert_equal(SHARD, &[4, 5], &["kept".to_owned()]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn witness_must_confirm_that_it_knows_non_voting_nodes() {
    let (directory, address) = (tempfile::tempdir().unwrap(), cluster::ports::reserve().unwrap());
    let mut cluster = Cluster::start_changed(1, move |config| {
        config.reads = Versions::up_to(2);
        config.non_voting = config.node.0 == 5;
        let witness = Some(WitnessConfig {
            node: NodeId(99),
            address: address.into(),
            lease: Duration::from_secs(3),
        });
        let name = "east".to_owned();
        config.site = Some(SiteConfig { name, witness });
    })
    .await;
    let refused = add(&mut cluster, 5).await;
    assert!(matches!(refused, Err(MembershipError::NonVotingNotEnabled(_))));
    let format = config(&mut cluster, 1).format;
    let _witness = WitnessServer::start(NodeId(99), format, address, None, directory.path()).unwrap();
    let deadline = Instant::now() + DEADLINE;
    while let Err(error) = add(&mut cluster, 5).await {
        assert!(Instant::now() < deadline, "{error}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
