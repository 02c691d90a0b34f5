//! Tests that a replica stops at a command or snapshot that it cannot decode, and that a leader never proposes such a
//! command.

use cluster::error::{InvalidCommand, ProposeError};
use cluster::state_machine::ShardId;
use cluster::status::{Closed, Role};
use cluster::version::Unreadable;

use super::harness::{Cluster, propose, propose_each, propose_surely};

const SHARD: ShardId = ShardId(1);

/// Starts the stopped node 3. If `lacks_new_commands` is set, it simulates a build that cannot decode commands that
/// start with `new`.
async fn start_third(cluster: &mut Cluster, lacks_new_commands: bool) {
    cluster.nodes.get_mut(&3).unwrap().lacks_new_commands = lacks_new_commands;
    cluster.open(3).await;
}

/// Waits until the replica on node 3 stops because it cannot read an entry or snapshot, and returns that error.
async fn third_stops(cluster: &Cluster) -> Unreadable {
    let closed = || cluster.shards(3).closed_shards().remove(&SHARD);
    let closed = cluster.wait("the replica to stop", closed).await;
    assert_eq!(cluster.status(3, SHARD).role, Role::Stopped);
    match closed {
        Closed::Unreadable(why) => why,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_stops_at_an_undecodable_entry_and_resumes_with_a_build_that_decodes_it() {
    let mut cluster = Cluster::start(1, 10_000).await;
    let mut acked = propose_each(&cluster.shards(1), SHARD, 0..3).await;
    cluster.close(3).await;
    let index = propose_surely(&cluster.shards(1), SHARD, "new").await.index;
    propose_surely(&cluster.shards(1), SHARD, "after").await;

    // The node reaches the entry first while catching up, and then again while replaying its own log.
    for _ in 0..2 {
        start_third(&mut cluster, true).await;
        let why = third_stops(&cluster).await;
        let Unreadable::Entry { index: stopped_at, .. } = why else {
            panic!("{why:?}");
        };
        // A retry after an unknown outcome may have committed the command twice.
        assert!(
            stopped_at <= index && why.to_string().contains("unknown command"),
            "{why}"
        );
        assert!(cluster.status(3, SHARD).applied_index < stopped_at);
        for command in ["new", "after"] {
            assert_eq!(
                cluster.shards(3).rows().get(SHARD, 1, command.as_bytes()).unwrap(),
                None
            );
        }
        propose_surely(&cluster.shards(3), SHARD, "forwarded").await;
        cluster.close(3).await;
    }

    start_third(&mut cluster, false).await;
    acked.extend(["new", "after", "forwarded"].map(str::to_owned));
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_replica_stops_at_an_undecodable_snapshot_whether_received_or_stored() {
    let mut cluster = Cluster::start(1, 20).await;
    let mut acked = propose_each(&cluster.shards(1), SHARD, 0..3).await;
    cluster.close(3).await;
    let index = propose_surely(&cluster.shards(1), SHARD, "new").await.index;
    acked.push("new".to_owned());
    acked.extend(propose_each(&cluster.shards(1), SHARD, 3..100).await);
    acked.extend(cluster.propose_until_purged(SHARD, index).await);

    // The first two starts receive the snapshot from the leader. The last one finds it on its own disk.
    for is_stored in [false, false, true] {
        if is_stored {
            start_third(&mut cluster, false).await;
            cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
            cluster.close(3).await;
        }
        start_third(&mut cluster, true).await;
        let why = third_stops(&cluster).await;
        assert!(matches!(why, Unreadable::Snapshot { .. }), "{why:?}");
        cluster.close(3).await;
    }

    start_third(&mut cluster, false).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_leader_refuses_local_and_forwarded_commands_that_would_stop_replicas() {
    let cluster = Cluster::start_with_stable_leaders(1).await;
    let undecodable = InvalidCommand::Undecodable("malformed data: unknown command".to_owned());
    let too_new = InvalidCommand::VersionNotEnabled { needs: 2, on: 1 };
    for node in 1..=3 {
        for (command, why) in [("garbage", &undecodable), ("needs version 2", &too_new)] {
            cluster.leader(SHARD).await;
            let refused = propose(&cluster.shards(node), SHARD, command).await;
            assert_eq!(refused, Err(ProposeError::Invalid(why.clone())));
        }
    }
    let acked = propose_each(&cluster.shards(1), SHARD, 0..1).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
}
