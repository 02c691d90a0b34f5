//! Tests for enabling log versions during rolling upgrades, and for detecting and resyncing diverged replicas.

use std::time::Duration;

use cluster::error::MembershipError;
use cluster::state_machine::ShardId;
use cluster::status::{Closed, Role};
use cluster::transport::NodeId;
use cluster::version::{Unreadable, Versions};

use super::harness::{Cluster, Spoil, propose_surely};

const SHARD: ShardId = ShardId(1);

/// Starts a cluster that supports only version 1 of the log format, then restarts each node as a build that also
/// supports version 2.
async fn with_newer_builds(auto_upgrade_after: Option<Duration>) -> Cluster {
    let mut cluster = Cluster::start_changed(1, move |config| {
        config.snapshot_entries = 30;
        config.auto_upgrade_after = auto_upgrade_after;
    })
    .await;
    propose_surely(&cluster.shards(1), SHARD, "before").await;
    for node in 1..=3 {
        replace(&mut cluster, node, Versions::up_to(2)).await;
        propose_surely(&cluster.shards(node), SHARD, &format!("rolling{node}")).await;
    }
    cluster
}

/// Restarts `node` as a build that supports the given range of log format versions.
async fn replace(cluster: &mut Cluster, node: u64, reads: Versions) {
    cluster.close(node).await;
    if let Some(node) = cluster.nodes.get_mut(&node) {
        node.config.reads = reads;
    }
    cluster.open(node).await;
}

fn acked(commands: &[&str]) -> Vec<String> {
    commands.iter().copied().map(str::to_owned).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn old_build_stops_at_an_unsupported_version_and_resumes_after_upgrade() {
    let mut cluster = with_newer_builds(None).await;
    assert_eq!(cluster.status(1, SHARD).version, 1);
    // A node can roll back until the new version is enabled.
    replace(&mut cluster, 3, Versions::up_to(1)).await;
    propose_surely(&cluster.shards(3), SHARD, "back").await;
    for to in [Some(2), None] {
        let refused = cluster.shards(1).enable_version(to).await;
        let Err(MembershipError::TooOld { reason, .. }) = &refused else {
            panic!("{refused:?}");
        };
        assert_eq!(reason, "cannot enable log format version 2: node 3 supports only 1");
    }
    replace(&mut cluster, 3, Versions::up_to(2)).await;
    // Node 1 has supported version 2 for a while. Closing it writes all of its rows.
    let row_journals = cluster.nodes[&1].config.data_dir.join("rows/sled/lsm");
    replace(&mut cluster, 1, Versions::up_to(2)).await;
    assert!(!row_journals.exists());
    propose_surely(&cluster.shards(2), SHARD, "restarted").await;
    assert_eq!(cluster.shards(2).enable_version(None).await.unwrap(), 2);
    assert_eq!(
        cluster.shards(2).enable_version(Some(1)).await.unwrap(),
        2,
        "an enabled version cannot be lowered"
    );
    propose_surely(&cluster.shards(1), SHARD, "of version 2").await;
    let is_enabled = || (1..=3).all(|node| cluster.status(node, SHARD).version == 2);
    cluster.wait_until("version 2 on every node", is_enabled).await;
    cluster.wait_until("the row journal", || row_journals.exists()).await;

    // A node that rolls back now stops its replica without losing data, whether it finds the version in its log or in a
    // snapshot.
    let unreadable = Unreadable::Version {
        needs: 2,
        reads: Versions::up_to(1),
    };
    for round in 0..2 {
        replace(&mut cluster, 3, Versions::up_to(1)).await;
        cluster
            .wait("the old build to stop", || {
                let closed = cluster.shards(3).closed_shards();
                (closed.get(&SHARD) == Some(&Closed::Unreadable(unreadable.clone()))).then_some(())
            })
            .await;
        assert_eq!(cluster.status(3, SHARD).role, Role::Stopped);
        // The node still forwards commands to the others.
        propose_surely(&cluster.shards(3), SHARD, &format!("meanwhile{round}")).await;
        for n in 0..100 * round {
            propose_surely(&cluster.shards(1), SHARD, &format!("filler{n}")).await;
        }
    }
    replace(&mut cluster, 3, Versions::up_to(2)).await;
    let all = acked(&[
        "before",
        "rolling1",
        "back",
        "of version 2",
        "meanwhile0",
        "filler99",
        "meanwhile1",
    ]);
    cluster.assert_equal(SHARD, &[1, 2, 3], &all).await;

    cluster.add_config(4);
    cluster.open(4).await;
    let address = cluster.addresses()[&NodeId(4)].clone();
    let refused = cluster.shards(1).add_node(NodeId(4), address).await;
    assert!(matches!(refused, Err(MembershipError::TooOld { .. })), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_shard_that_lacks_the_version_waits_for_an_old_build_but_not_for_a_node_that_is_down() {
    const NEW: ShardId = ShardId(2);
    let mut cluster = Cluster::start_changed(1, |config| config.reads = Versions::up_to(2)).await;
    let is_enabled = || (1..=3).all(|node| cluster.status(node, ShardId(0)).version == 2);
    cluster.wait_until("version 2 on every node", is_enabled).await;
    replace(&mut cluster, 3, Versions::up_to(1)).await;
    let is_known = || (1..=2).all(|node| cluster.shards(node).reads(NodeId(3)) == Some(Versions::up_to(1)));
    cluster.wait_until("the old build to report", is_known).await;
    for node in 1..=2 {
        cluster.shards(node).open_shards(NEW).await.unwrap();
    }
    cluster.shards(1).found_shard(NEW, &cluster.addresses()).await;
    propose_surely(&cluster.shards(1), NEW, "of version 1").await;

    let refused = cluster.shards(1).enable_version(None).await;
    assert!(
        matches!(refused, Err(MembershipError::TooOld { shard: NEW, .. })),
        "{refused:?}"
    );
    assert_eq!(cluster.status(1, NEW).version, 1);

    cluster.close(3).await;
    let is_completed = || cluster.status(1, NEW).version == 2;
    cluster.wait_until("the upgrade to complete", is_completed).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_version_is_enabled_automatically_after_the_delay() {
    let cluster = with_newer_builds(Some(Duration::from_millis(500))).await;
    cluster
        .wait("version 2 to be enabled", || {
            let on = |node| {
                [ShardId(0), SHARD]
                    .iter()
                    .all(|shard| cluster.status(node, *shard).version == 2)
            };
            [1, 2, 3].into_iter().all(on).then_some(())
        })
        .await;
    cluster
        .wait_until("the upgrade to end", || cluster.shards(1).status().upgrade.is_none())
        .await;
}

/// Corrupts the state of a follower and then that of the leader. Checks each time that the cluster detects the
/// divergence and rebuilds the replica.
async fn assert_detected_and_resynced(spoil: Spoil) {
    let cluster = Cluster::start_changed(1, |config| {
        config.consistency_check_interval = Some(Duration::from_secs(1));
        config.snapshot_entries = 40;
    })
    .await;
    let mut acked = Vec::new();
    let leader = cluster.leader(SHARD).await;
    for (round, odd) in [leader % 3 + 1, leader].into_iter().enumerate() {
        for n in 0..60 {
            acked.push(format!("{round}-{n}"));
            propose_surely(&cluster.shards(1), SHARD, &acked[acked.len() - 1]).await;
        }
        *cluster.nodes[&odd].spoil.lock() = Some(spoil);
        acked.push(format!("spoiled{round}"));
        // The replica is closed only briefly, possibly before the proposal returns.
        let is_closed = || cluster.shards(odd).closed_shards().get(&SHARD) == Some(&Closed::Resync);
        let proposer = cluster.shards(1);
        tokio::join!(
            propose_surely(&proposer, SHARD, &acked[acked.len() - 1]),
            cluster.wait_until("the diverged replica to be closed", is_closed)
        );
        // The other replicas keep serving, and the affected node forwards commands to them.
        acked.push(format!("meanwhile{round}"));
        propose_surely(&cluster.shards(odd), SHARD, &acked[acked.len() - 1]).await;
        cluster
            .wait("the replica to be resynced", || {
                cluster.shards(odd).closed_shards().is_empty().then_some(())
            })
            .await;
        cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_with_a_different_digest_is_resynced() {
    assert_detected_and_resynced(Spoil::Digest).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn silently_corrupted_replica_is_resynced_after_a_consistency_check() {
    assert_detected_and_resynced(Spoil::StoredState).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_new_cluster_starts_with_the_newest_version() {
    let cluster = Cluster::start_changed(1, |config| config.reads = Versions::up_to(2)).await;
    let is_enabled = || (1..=3).all(|node| [ShardId(0), SHARD].map(|it| cluster.status(node, it).version) == [2, 2]);
    cluster.wait_until("version 2 on every node", is_enabled).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn repeating_the_initialization_does_not_finalize_an_upgrade() {
    let cluster = with_newer_builds(None).await;
    cluster.shards(1).init(cluster.addresses(), 1).await.unwrap();
    propose_surely(&cluster.shards(1), SHARD, "after").await;
    assert_eq!(cluster.status(1, SHARD).version, 1);
}
