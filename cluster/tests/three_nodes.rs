//! Tests with three real nodes in one process, using loopback TCP and on-disk storage.

#[path = "three_nodes/backfill.rs"]
mod backfill;
#[path = "three_nodes/backup.rs"]
mod backup;
#[path = "three_nodes/formats.rs"]
mod formats;
#[path = "three_nodes/full_disk.rs"]
mod full_disk;
#[path = "three_nodes/harness.rs"]
pub(crate) mod harness;
#[path = "three_nodes/lost_files.rs"]
mod lost_files;
#[path = "three_nodes/moved.rs"]
mod moved;
#[path = "three_nodes/non_voting.rs"]
mod non_voting;
#[path = "three_nodes/placing.rs"]
mod placing;
#[path = "three_nodes/slow_disk.rs"]
mod slow_disk;
#[path = "three_nodes/slow_line.rs"]
mod slow_line;
#[path = "three_nodes/undecodable.rs"]
mod undecodable;
#[path = "three_nodes/versions.rs"]
mod versions;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use cluster::error::MembershipError;
use cluster::shards::{Lane, Outcomes, Shards};
use cluster::state_machine::ShardId;
use cluster::status::Closed;
use cluster::transport::NodeId;

use self::full_disk::Disk;
use self::harness::{Cluster, DEADLINE, Spoil, propose, propose_each, propose_surely};
use self::slow_disk::SlowDisk;
use self::slow_line::Line;

const SHARD: ShardId = ShardId(1);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_accepts_commands_and_reads_are_linearizable() {
    let mut cluster = Cluster::start_with_stable_leaders(1).await;
    let mut acked = Vec::new();
    for round in 0..30 {
        let node = round % 3 + 1;
        let command = format!("c{round}");
        let proposed = propose(&cluster.shards(node), SHARD, &command).await.unwrap();
        acked.push(command.clone());
        assert_eq!(proposed.reply, Bytes::from(acked.len().to_string()));
        // An immediate read on another node must see the acknowledged command.
        let reader = cluster.shards((round + 1) % 3 + 1);
        let index = reader.read_barrier(SHARD, DEADLINE).await.unwrap();
        assert!(index >= proposed.index);
        assert!(reader.rows().get(SHARD, 1, command.as_bytes()).unwrap().is_some());
    }
    let echoed = cluster
        .shards(1)
        .call(NodeId(2), 1_000, Bytes::from_static(b"hi"), Duration::from_secs(5))
        .await;
    assert_eq!(echoed.unwrap(), "1:1000:hi");
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn enqueued_commands_get_their_own_outcomes() {
    let mut cluster = Cluster::start_with_stable_leaders(1).await;
    let (mut outcomes, mut commands) = (Outcomes::default(), std::collections::BTreeMap::new());
    let deadline = tokio::time::Instant::now() + DEADLINE;
    for number in 0..30 {
        let (shards, command) = (cluster.shards(number % 3 + 1), format!("c{number}"));
        let ticket = shards.enqueue(SHARD, 1, Lane::Client, command.clone().into(), deadline, &mut outcomes);
        commands.insert(ticket, command);
    }
    // A reply is the command's position in the log.
    let mut acked = vec![String::new(); commands.len()];
    while !commands.is_empty() {
        std::future::poll_fn(|context| outcomes.poll_ready(context)).await;
        let (ticket, outcome) = outcomes.pop().unwrap();
        let position: usize = str::from_utf8(&outcome.unwrap().reply).unwrap().parse().unwrap();
        acked[position - 1] = commands.remove(&ticket).unwrap();
    }
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn all_nodes_restart_from_disk() {
    let mut cluster = Cluster::start(2, 40).await;
    let mut acked = propose_each(&cluster.shards(1), SHARD, 0..100).await;
    let before = cluster.shards(1).cluster_id();
    for node in 1..=3 {
        cluster.close(node).await;
    }
    for node in 1..=3 {
        cluster.open(node).await;
    }
    cluster.leader(SHARD).await;
    cluster.leader(ShardId(0)).await;
    assert_eq!(cluster.shards(1).cluster_id(), before);
    propose_surely(&cluster.shards(2), SHARD, "after").await;
    acked.push("after".into());
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    cluster
        .wait_until("a snapshot", || cluster.status(1, SHARD).snapshot_index > 0)
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn restarted_node_catches_up_by_log_and_by_snapshot() {
    let mut cluster = Cluster::start(1, 50).await;
    let mut acked = Vec::new();
    let next = |acked: &mut Vec<String>| {
        acked.push(format!("c{}", acked.len()));
        acked.last().unwrap().clone()
    };
    propose_surely(&cluster.shards(1), SHARD, &next(&mut acked)).await;
    // The node misses a few entries, which are still in the leader's log.
    cluster.close(3).await;
    for _ in 0..5 {
        propose_surely(&cluster.shards(1), SHARD, &next(&mut acked)).await;
    }
    cluster.open(3).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    // The node misses so many entries that the leader purges them and must send a snapshot.
    cluster.close(3).await;
    for _ in 0..300 {
        propose_surely(&cluster.shards(1), SHARD, &next(&mut acked)).await;
    }
    let lacks = acked.len() as u64 / 2;
    acked.extend(cluster.propose_until_purged(SHARD, lacks).await);
    cluster.open(3).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    cluster
        .wait_until("the snapshot", || cluster.status(3, SHARD).snapshot_index > lacks)
        .await;
    // The installed snapshot survives a restart.
    cluster.close(3).await;
    cluster.open(3).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bytes_of_log_trigger_a_snapshot() {
    let cluster = Cluster::start_changed(1, |config| config.snapshot_log_bytes = 100).await;
    propose_surely(&cluster.shards(1), SHARD, &"a".repeat(100)).await;
    let taken = async {
        while cluster.status(1, SHARD).snapshot_index == 0 {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    let taken = tokio::time::timeout(DEADLINE, taken).await;
    taken.expect("a snapshot is taken long before the entry limit");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_can_be_transferred() {
    let cluster = Cluster::start_with_stable_leaders(2).await;
    for to in [2, 3, 1, 3] {
        cluster.shards(1).transfer_leader(SHARD, NodeId(to)).await.unwrap();
        assert_eq!(cluster.leader(SHARD).await, to);
        propose(&cluster.shards(2), SHARD, &format!("to{to}")).await.unwrap();
    }
    cluster.shards(3).transfer_all_leaderships().await.unwrap();
    for shard in [0, 1, 2].map(ShardId) {
        assert_ne!(cluster.leader(shard).await, 3);
    }
    let unknown = cluster.shards(1).transfer_leader(SHARD, NodeId(9)).await;
    assert_eq!(unknown, Err(MembershipError::UnknownNode(NodeId(9))));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_fourth_node_joins_and_the_first_leaves_under_traffic() {
    let mut cluster = Cluster::start(1, 100).await;
    let stop = Arc::new(AtomicBool::new(false));
    let traffic = traffic(cluster.shards(2), &stop);
    let refused = cluster.shards(3).remove_node(NodeId(1)).await;
    assert!(
        matches!(refused, Err(MembershipError::QuorumAtRisk { .. })),
        "{refused:?}"
    );
    cluster.add_config(4);
    cluster.open(4).await;
    let address = cluster.addresses()[&NodeId(4)].clone();
    cluster.shards(2).add_node(NodeId(4), address).await.unwrap();
    let has_joined = || cluster.status(2, SHARD).voters == [1, 2, 3, 4].map(NodeId);
    cluster.wait_until("four voters", has_joined).await;
    cluster.remove_node(3, 1).await;
    cluster.close(1).await;
    let left = |node| cluster.status(node, SHARD).voters == [2, 3, 4].map(NodeId);
    cluster
        .wait("the new membership", || [2, 3, 4].into_iter().all(left).then_some(()))
        .await;
    stop.store(true, Ordering::Relaxed);
    let acked = traffic.await.unwrap();
    assert!(!acked.is_empty());
    cluster.assert_equal(SHARD, &[2, 3, 4], &acked).await;
    assert_eq!(cluster.shards(4).cluster_id(), cluster.shards(2).cluster_id());
    let is_forgotten = || !cluster.shards(2).status().nodes.contains_key(&NodeId(1));
    cluster.wait_until("node 1 to be forgotten", is_forgotten).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replication_works_over_mutual_tls() {
    let mut cluster = Cluster::start_with_tls(1).await;
    let mut acked = Vec::new();
    for round in 0..10 {
        let command = format!("c{round}");
        propose_surely(&cluster.shards(round % 3 + 1), SHARD, &command).await;
        acked.push(command);
    }
    cluster.close(3).await;
    propose_surely(&cluster.shards(1), SHARD, "meanwhile").await;
    acked.push("meanwhile".into());
    cluster.open(3).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_with_a_wiped_disk_can_be_added_again() {
    let mut cluster = Cluster::start(0, 1_000).await;
    let acked = ["before".to_owned()];
    propose_surely(&cluster.shards(1), ShardId(0), &acked[0]).await;
    cluster.close(3).await;
    std::fs::remove_dir_all(&cluster.nodes[&3].config.data_dir).unwrap();
    cluster.open(3).await;
    let address = cluster.addresses()[&NodeId(3)].clone();
    cluster.shards(1).add_node(NodeId(3), address).await.unwrap();
    cluster.assert_equal(ShardId(0), &[1, 2, 3], &acked).await;
}

/// Checks that a deposed leader does not confirm a read with responses to requests that it sent before the read began.
///
/// The leader is isolated while an entry is in flight, and a successor acknowledges a newer write. After the read
/// starts, one follower's delayed response commits the old entry, and then the other's arrives. Neither response proves
/// that the old leader still leads.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_append_responses_do_not_confirm_a_read() {
    /// The frame kind of Raft's AppendEntries requests.
    const APPEND: u16 = 1;
    const A_MOMENT: Duration = Duration::from_millis(10);
    let mut cluster = Cluster::start(1, 1_000).await;
    let line = Line::new();
    cluster.lead_with(SHARD, |environment| line.under(environment)).await;
    propose_surely(&cluster.shards(3), SHARD, "before").await;

    line.keep_answers();
    let in_progress = cluster.status(3, SHARD).last_index + 1;
    let leader = cluster.shards(3);
    let proposing = tokio::spawn(async move { propose(&leader, SHARD, "under way").await });
    cluster
        .wait("an entry on all disks", || {
            let answered =
                |node| line.withheld_replies(node, APPEND) > 0 && cluster.status(node, SHARD).last_index == in_progress;
            (answered(1) && answered(2)).then_some(())
        })
        .await;
    line.cut();
    let successor = cluster
        .wait("a successor", || {
            let leads = |&node: &u64| {
                let leadership = cluster.shards(node).leadership(SHARD);
                leadership.is_some_and(|now| now.borrow().ready)
            };
            [1, 2].into_iter().find(leads)
        })
        .await;
    let acknowledged = propose_surely(&cluster.shards(successor), SHARD, "after").await.index;

    let reader = cluster.shards(3);
    // The status would hide the leader as soon as a health check fails.
    assert_eq!(
        reader.leadership(SHARD).unwrap().borrow().leader,
        Some(NodeId(3)),
        "node 3 still considers itself the leader"
    );
    let reading = tokio::spawn(async move { reader.read_barrier(SHARD, DEADLINE).await });
    // Let the read reach the Raft core before any response arrives.
    tokio::time::sleep(A_MOMENT).await;
    line.let_through(1);
    cluster
        .wait("the entry to be committed on the deposed leader", || {
            (cluster.status(3, SHARD).commit_index >= in_progress).then_some(())
        })
        .await;
    tokio::time::sleep(A_MOMENT).await;
    line.let_through(2);
    tokio::time::sleep(A_MOMENT).await;
    line.heal();
    let index = reading.await.unwrap().unwrap();
    assert!(index >= acknowledged, "read at {index}, acknowledged at {acknowledged}");
    // The outcome of the proposal does not matter.
    let _ = proposing.await.unwrap();
}

/// Measures an operation's throughput by running it in a loop on `in_flight` concurrent clients for three seconds.
/// Returns operations per second. The operation `one` receives the client's number and its iteration count.
async fn rate<F: Future<Output: Send> + Send + 'static>(
    in_flight: u32,
    one: impl Fn(u32, u64) -> F + Clone + Send + 'static,
) -> f64 {
    let started = std::time::Instant::now();
    let clients = (0..in_flight).map(|client| {
        let one = one.clone();
        tokio::spawn(async move {
            let mut count = 0_u64;
            while started.elapsed() < Duration::from_secs(3) {
                one(client, count).await;
                count += 1;
            }
            count
        })
    });
    let counts = futures::future::join_all(clients.collect::<Vec<_>>()).await;
    let total: u64 = counts.into_iter().map(Result::unwrap).sum();
    total as f64 / started.elapsed().as_secs_f64()
}

/// Measures write and read throughput. This benchmark runs only with `--ignored --nocapture`.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a measurement"]
async fn throughput() {
    for in_flight in [1_u32, 64, 512] {
        let cluster = Cluster::start(1, 1_000_000).await;
        let leader = cluster.leader(SHARD).await;
        let (here, there) = (cluster.shards(leader), cluster.shards(leader % 3 + 1));
        let writes = rate(in_flight, move |client, count| {
            let here = here.clone();
            async move { propose_surely(&here, SHARD, &format!("{client:05}-{count:0194}")).await }
        });
        let writes = writes.await;
        let here = cluster.shards(leader);
        let mut reads = Vec::new();
        for reader in [here, there] {
            let read = move |_, _| {
                let reader = reader.clone();
                async move { reader.read_barrier(SHARD, DEADLINE).await.unwrap() }
            };
            reads.push(rate(in_flight, read).await);
        }
        eprintln!(
            "{in_flight} in flight, all three nodes in one process: {writes:.0} writes/s of 200 bytes, {:.0} reads/s on the \
             leader, {:.0} reads/s on a follower",
            reads[0], reads[1]
        );
    }
}

/// Starts a cluster with node 3 as the leader. Also returns a handle that makes the log writes of node 3 fail with
/// errors of the given `kind`.
async fn with_a_disk(kind: std::io::ErrorKind) -> (Cluster, Disk) {
    let mut cluster = Cluster::start(1, 1_000).await;
    let disk = Disk::failing_with(kind);
    cluster.lead_with(SHARD, |environment| disk.under(environment)).await;
    (cluster, disk)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn full_disk_closes_replicas_until_space_is_freed() {
    let (mut cluster, disk) = with_a_disk(std::io::ErrorKind::StorageFull).await;
    let mut acked = Vec::new();
    for round in 0..20 {
        let command = format!("before{round}");
        propose_surely(&cluster.shards(3), SHARD, &command).await;
        acked.push(command);
    }
    let mut leadership = cluster.shards(3).leadership(SHARD).unwrap();
    disk.set_failing(true);
    for round in 0..20 {
        let command = format!("during{round}");
        // Also propose through the node with the full disk, which forwards to the others.
        propose_surely(&cluster.shards(round % 3 + 1), SHARD, &command).await;
        acked.push(command);
    }
    cluster
        .wait("the replica to be closed", || {
            (cluster.shards(3).closed_shards().contains_key(&SHARD)).then_some(())
        })
        .await;
    assert_eq!(cluster.status(3, SHARD).role, cluster::status::Role::Stopped);
    assert!(
        cluster
            .shards(3)
            .read_barrier(SHARD, Duration::from_secs(1))
            .await
            .is_err()
    );
    cluster.assert_equal(SHARD, &[1, 2], &acked).await;

    disk.set_failing(false);
    cluster
        .wait("all replicas to reopen", || {
            cluster.shards(3).closed_shards().is_empty().then_some(())
        })
        .await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    cluster.shards(3).read_barrier(SHARD, DEADLINE).await.unwrap();
    // A subscription from before the replica closed still receives leadership updates.
    let led = leadership.wait_for(|now| now.leader.is_some());
    tokio::time::timeout(DEADLINE, led).await.unwrap().unwrap();
    for node in 1..=3 {
        cluster.close(node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn disk_failure_stops_the_node_without_a_retry() {
    let (mut cluster, disk) = with_a_disk(std::io::ErrorKind::Other).await;
    propose_surely(&cluster.shards(1), SHARD, "before").await;
    disk.set_failing(true);
    propose_surely(&cluster.shards(1), SHARD, "during").await;
    let broken = cluster.shards(3);
    let why = tokio::time::timeout(DEADLINE, broken.broken()).await.unwrap();
    assert!(why.starts_with("shard "), "{why}");
    // The replica stays stopped even if the disk recovers, because only a restart can establish what is on it.
    disk.set_failing(false);
    propose_surely(&cluster.shards(1), SHARD, "after").await;
    assert_eq!(cluster.status(3, SHARD).role, cluster::status::Role::Stopped);
    drop(broken);
    cluster.close(3).await;
    cluster.open(3).await;
    let acked = ["before", "during", "after"].map(str::to_owned);
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_purge_stops_an_idle_replica() {
    let mut cluster = Cluster::start(1, 20).await;
    let disk = Disk::failing_with(std::io::ErrorKind::Other);
    disk.hold_purges();
    cluster.close(3).await;
    cluster.open_with(3, |environment| disk.under(environment)).await;
    cluster.propose_until_purged(SHARD, 0).await;
    // No other operation fails, so openraft never sees an error.
    disk.fail_held_purges();
    let why = tokio::time::timeout(DEADLINE, cluster.shards(3).broken())
        .await
        .unwrap();
    assert!(why.starts_with("shard "), "{why}");
    assert_eq!(cluster.status(3, SHARD).role, cluster::status::Role::Stopped);
    for node in 1..=3 {
        cluster.close(node).await;
    }
}

/// Spawns a task that proposes commands through `shards` until `stop` is set. The task returns the acknowledged
/// commands.
fn traffic(shards: Shards, stop: &Arc<AtomicBool>) -> tokio::task::JoinHandle<Vec<String>> {
    let stop = stop.clone();
    tokio::spawn(async move {
        let mut acked = Vec::new();
        while !stop.load(Ordering::Relaxed) {
            let command = format!("t{}", acked.len());
            propose_surely(&shards, SHARD, &command).await;
            acked.push(command);
        }
        acked
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_moves_away_from_a_slow_disk_and_stays_away() {
    let mut cluster = Cluster::start_with_stable_leaders(1).await;
    let disk = SlowDisk::default();
    cluster.lead_with(SHARD, |environment| disk.under(environment)).await;
    let stop = Arc::new(AtomicBool::new(false));
    let traffic = traffic(cluster.shards(1), &stop);
    disk.set_delay(Some(Duration::from_millis(300)));
    cluster
        .wait("another leader", || {
            cluster.status(1, SHARD).leader.filter(|&leader| leader != NodeId(3))
        })
        .await;
    let leader = cluster.leader(SHARD).await;
    let term = cluster.status(leader, SHARD).term;
    // Keep the follower slow for longer than a leader is allowed to be, and check that the term does not change.
    let since = cluster.status(leader, SHARD).applied_index;
    let long = Duration::from_secs(5);
    let moved = tokio::time::timeout(long, async {
        let mut leadership = cluster.shards(leader).leadership(SHARD).unwrap();
        leadership.wait_for(|now| now.term != term).await.map(|now| *now)
    });
    assert!(moved.await.is_err(), "leadership changed again");
    assert!(cluster.status(leader, SHARD).applied_index > since);
    disk.set_delay(None);
    stop.store(true, Ordering::Relaxed);
    let acked = traffic.await.unwrap();
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    assert_eq!(cluster.leader(SHARD).await, leader);
    assert_eq!(cluster.status(leader, SHARD).term, term);
    for node in 1..=3 {
        cluster.close(node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_moves_away_from_a_disk_that_hangs() {
    let mut cluster = Cluster::start(1, 1_000).await;
    let disk = SlowDisk::default();
    cluster.lead_with(SHARD, |environment| disk.under(environment)).await;
    propose_surely(&cluster.shards(1), SHARD, "before").await;
    disk.set_delay(Some(Duration::from_secs(3_600)));
    // One command is enough, because the flush in progress reveals the hang.
    propose_surely(&cluster.shards(1), SHARD, "during").await;
    let remote_shards = |node| {
        let leader = cluster.status(node, SHARD).leader;
        leader.filter(|&leader| leader != NodeId(3))
    };
    cluster
        .wait("another leader", || {
            remote_shards(1).filter(|_| remote_shards(1) == remote_shards(2))
        })
        .await;
    propose_surely(&cluster.shards(1), SHARD, "after").await;
    disk.set_delay(None);
    let acked = ["before", "during", "after"].map(str::to_owned);
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn election_on_slow_disks_completes_in_few_terms() {
    let mut cluster = Cluster::start_with_stable_leaders(1).await;
    let disk = SlowDisk::default();
    for node in [1, 2] {
        cluster.close(node).await;
        cluster.open_with(node, |environment| disk.under(environment)).await;
    }
    let mut terms = Vec::new();
    for round in 0..3 {
        cluster.lead_with(SHARD, |_| {}).await;
        let before = format!("before {round}");
        propose_surely(&cluster.shards(1), SHARD, &before).await;
        cluster.assert_equal(SHARD, &[1, 2, 3], &[before]).await;
        let term = cluster.status(1, SHARD).term;
        // An election needs two flushes, which now take longer than the survivors initially wait for it.
        disk.set_delay(Some(Duration::from_millis(60)));
        cluster.close(3).await;
        propose_surely(&cluster.shards(1), SHARD, &format!("after {round}")).await;
        terms.push(cluster.status(1, SHARD).term - term);
        disk.set_delay(None);
        cluster.open(3).await;
    }
    eprintln!("elections: {terms:?}");
    assert!(terms.iter().any(|terms| *terms <= 3), "elections: {terms:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn panicked_replica_is_closed_and_its_node_forwards_commands() {
    let mut cluster = Cluster::start(1, 1_000).await;
    let leader = cluster.leader(SHARD).await;
    let odd = leader % 3 + 1;
    *cluster.nodes[&odd].spoil.lock() = Some(Spoil::Panics);
    let all = ["panics there", "found out", "meanwhile"].map(str::to_owned);
    propose_surely(&cluster.shards(leader), SHARD, &all[0]).await;
    propose_surely(&cluster.shards(leader), SHARD, &all[1]).await;
    cluster
        .wait("the replica to be closed", || {
            let closed = cluster.shards(odd).closed_shards();
            (closed.get(&SHARD) == Some(&Closed::Fault)).then_some(())
        })
        .await;
    propose_surely(&cluster.shards(odd), SHARD, &all[2]).await;
    cluster.close(odd).await;
    cluster.open(odd).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &all).await;
}
