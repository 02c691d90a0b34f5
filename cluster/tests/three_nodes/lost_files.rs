//! Tests for a node that has lost a part of its data directory. It repairs itself from its peers, and refuses to start
//! if it has none.
//!
//! The tests for single log segments are in `cluster/src/storage/log/tests.rs`.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use cluster::environment::Environment;
use cluster::recovery::{RecoveryError, force_new_cluster};
use cluster::shards::{Lane, PlacementPolicy, Placer};
use cluster::state_machine::ShardId;
use cluster::storage::Part;
use cluster::transport::NodeId;

use super::harness::{Cluster, DEADLINE, Spoil, propose_each, propose_surely};

const SHARD: ShardId = ShardId(1);
/// The node that loses data.
const NODE: u64 = 2;
/// Several election timeouts.
const ELECTIONS: Duration = Duration::from_secs(3);

/// How much of the history is in the log of [`SHARD`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Log {
    /// The log has every entry, although there is a snapshot.
    Complete,
    /// The first entries are only in a snapshot and in rows.
    Purged,
}

/// Returns a running cluster and the acknowledged commands.
async fn with_history(log: Log) -> (Cluster, Vec<String>) {
    let cluster = Cluster::start_changed(1, move |config| {
        config.snapshot_entries = 10;
        config.retained_log_entries = if log == Log::Complete { 10_000 } else { 5 };
    })
    .await;
    let mut acked = propose_each(&cluster.shards(1), SHARD, 0..12).await;
    if log == Log::Purged {
        acked.extend(cluster.propose_until_purged(SHARD, 0).await);
        // The purge is durable once a later entry is.
        acked.extend(propose_each(&cluster.shards(1), SHARD, 12..13).await);
    }
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    let has_snapshot = |node| cluster.status(node, SHARD).snapshot_index > 0;
    cluster.wait_until("snapshots", || (1..=3).all(has_snapshot)).await;
    (cluster, acked)
}

/// Returns a cluster whose only member is [`NODE`], which has stopped, and the acknowledged commands.
async fn single_node(log: Log) -> (Cluster, Vec<String>) {
    let (mut cluster, acked) = with_history(log).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
    force_new_cluster(&cluster.nodes[&NODE].config).unwrap();
    (cluster, acked)
}

fn path(cluster: &Cluster, node: u64, part: &str) -> PathBuf {
    cluster.nodes[&node].config.data_dir.join(part).components().collect()
}

/// Moves a file or directory out of the data directory, and returns its new path.
fn lose(cluster: &Cluster, node: u64, part: &str) -> PathBuf {
    let parent = path(cluster, node, "").with_file_name("");
    let aside = tempfile::tempdir_in(parent).unwrap().keep().join("lost");
    fs::rename(path(cluster, node, part), &aside).unwrap();
    aside
}

fn copy_tree(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap().map(Result::unwrap) {
        match entry.path().is_dir() {
            true => copy_tree(&entry.path(), &to.join(entry.file_name())),
            false => drop(fs::copy(entry.path(), to.join(entry.file_name())).unwrap()),
        }
    }
}

/// Returns the last file in a directory whose name ends with `suffix`.
fn last_file(dir: &Path, suffix: &str) -> PathBuf {
    let paths = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path());
    paths
        .filter(|path| path.to_string_lossy().ends_with(suffix))
        .max()
        .unwrap()
}

fn flip_a_bit(file: &Path) {
    use std::os::unix::fs::FileExt;
    let file = fs::File::options().read(true).write(true).open(file).unwrap();
    let (offset, mut byte) = (file.metadata().unwrap().len() / 2, [0]);
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 4], offset).unwrap();
}

/// Waits until `node` has finished its repairs, and has the same data as the other running nodes.
async fn assert_repaired(cluster: &Cluster, node: u64, acked: &[String]) {
    let shards = cluster.shards(node);
    let is_repaired =
        || [ShardId(0), SHARD].into_iter().all(|shard| shards.is_here(shard)) && shards.repairing().is_empty();
    cluster.wait_until("the repair", is_repaired).await;
    cluster.assert_equal(SHARD, &cluster.running(), acked).await;
}

/// Asserts that [`NODE`] repairs the loss of each of `parts`, and can then lead.
async fn is_repaired(log: Log, parts: &[&str]) {
    let (mut cluster, mut acked) = with_history(log).await;
    for (part, number) in parts.iter().zip(100..) {
        cluster.close(NODE).await;
        lose(&cluster, NODE, part);
        acked.extend(propose_each(&cluster.shards(1), SHARD, number..number + 1).await);
        cluster.open(NODE).await;
        assert_repaired(&cluster, NODE, &acked).await;
        cluster.shards(1).transfer_leader(SHARD, NodeId(NODE)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_parts_are_repaired_with_a_complete_log() {
    let parts = [
        "shards/1/snapshots",
        "rows",
        "rows/rows-created",
        "rows/sled/db",
        "rows/sled/imports",
    ];
    is_repaired(Log::Complete, &[&parts[..], &["shards/1/log", "shards/1", ""]].concat()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_logs_are_repaired_after_a_purge() {
    let files = ["log", "log/wal", "log/log-created", "log/log-id"].map(|part| format!("shards/1/{part}"));
    let mut parts = Vec::from_iter(files.iter().map(String::as_str));
    parts.extend(["shards/1.watermark", "shards/0", "shards"]);
    is_repaired(Log::Purged, &parts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_lost_parts_are_repaired_after_a_purge() {
    let parts = [
        "shards/1/snapshots",
        "rows",
        "rows/sled/db",
        "identity",
        "identity.copy",
        "format",
        "",
    ];
    is_repaired(Log::Purged, &parts).await;
}

/// Leaves the command `second` only on node 1, which is down, and on [`NODE`], which `damage` then takes it from. The
/// closure gets a copy of that node's data directory from before the command.
async fn loses_no_message(damage: impl FnOnce(&Cluster, &Path)) {
    let mut cluster = Cluster::start(1, 1_000).await;
    let acked = ["first", "second", "third"].map(str::to_owned);
    propose_surely(&cluster.shards(1), SHARD, "first").await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked[..1]).await;
    cluster.close(3).await;
    cluster.close(NODE).await;
    let older = path(&cluster, NODE, "").with_file_name("older");
    copy_tree(&path(&cluster, NODE, ""), &older);
    cluster.open(NODE).await;
    propose_surely(&cluster.shards(1), SHARD, "second").await;
    cluster.close(1).await;
    cluster.close(NODE).await;
    damage(&cluster, &older);

    // The node would elect node 3, which lacks the second command. A restart must not make it forget that it may not.
    cluster.open(NODE).await;
    cluster.close(NODE).await;
    cluster.open(NODE).await;
    cluster.open(3).await;
    let (shards, command) = (cluster.shards(3), Bytes::from("too early"));
    assert!(
        shards
            .propose(SHARD, 1, Lane::Client, command, ELECTIONS)
            .await
            .is_err()
    );
    assert!(cluster.shards(NODE).repairing().contains(&SHARD));
    // Neither a stale read nor a drain may rely on the replica.
    assert!(!cluster.shards(NODE).is_here(SHARD));
    assert!(shards.probe_voters(SHARD, ELECTIONS).await.peers.is_empty());

    cluster.open(1).await;
    assert_repaired(&cluster, NODE, &acked[..2]).await;
    cluster.close(1).await;
    propose_surely(&cluster.shards(3), SHARD, "third").await;
    cluster.assert_equal(SHARD, &[NODE, 3], &acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_without_its_log_loses_no_message() {
    loses_no_message(|cluster, _| drop(lose(cluster, NODE, "shards/1/log"))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_with_an_older_log_loses_no_message() {
    loses_no_message(|cluster, older| {
        lose(cluster, NODE, "shards/1/log");
        fs::rename(older.join("shards/1/log"), path(cluster, NODE, "shards/1/log")).unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_with_an_older_data_directory_loses_no_message() {
    loses_no_message(|cluster, older| {
        lose(cluster, NODE, "");
        fs::rename(older, path(cluster, NODE, "")).unwrap();
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_with_the_logs_of_another_node_loses_no_message() {
    loses_no_message(|cluster, _| {
        lose(cluster, NODE, "shards");
        copy_tree(&path(cluster, 3, "shards"), &path(cluster, NODE, "shards"));
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whole_cluster_can_be_copied_to_other_disks() {
    let (mut cluster, acked) = with_history(Log::Purged).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
    for node in 1..=3 {
        copy_tree(&lose(&cluster, node, ""), &path(&cluster, node, ""));
        cluster.open(node).await;
    }
    for node in 1..=3 {
        assert_repaired(&cluster, node, &acked).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn empty_node_is_repaired_while_another_abstains() {
    let (mut cluster, acked) = with_history(Log::Complete).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
    // Shard 0 can elect no leader until node 1 has its identity and has reported to the abstaining replica.
    lose(&cluster, 1, "");
    lose(&cluster, NODE, "shards/0.watermark");
    for node in 1..=3 {
        cluster.open(node).await;
    }
    for node in [1, NODE] {
        assert_repaired(&cluster, node, &acked).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_intact_row_store_repairs_two_without_a_leader() {
    let (mut cluster, acked) = with_history(Log::Purged).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
    for node in [1, NODE] {
        lose(&cluster, node, "rows");
    }
    for node in 1..=3 {
        cluster.open(node).await;
    }
    assert_repaired(&cluster, NODE, &acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_lost_logs_stop_the_shard_until_an_operator_decides() {
    let (mut cluster, acked) = with_history(Log::Complete).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
    for node in [1, NODE] {
        lose(&cluster, node, "shards/1/log");
    }
    for node in 1..=3 {
        cluster.open(node).await;
    }
    // Nothing shows that node 3 was not behind.
    assert!(cluster.shards(3).read_barrier(SHARD, ELECTIONS).await.is_err());
    for node in 1..=3 {
        cluster.close(node).await;
    }
    let refused = force_new_cluster(&cluster.nodes[&NODE].config);
    assert!(matches!(refused, Err(RecoveryError::Repairing(SHARD))), "{refused:?}");
    force_new_cluster(&cluster.nodes[&3].config).unwrap();
    cluster.open(3).await;
    cluster.shards(3).read_barrier(SHARD, DEADLINE).await.unwrap();
    cluster.assert_equal(SHARD, &[3], &acked).await;
}

/// Rolls `shards/` of the stopped `nodes` back to before an acknowledged command, and keeps their rows.
async fn roll_back_logs(cluster: &mut Cluster, nodes: &[u64]) {
    let older = |cluster: &Cluster, node: u64| path(cluster, node, "").with_file_name(format!("older-{node}"));
    for &node in nodes {
        copy_tree(&path(cluster, node, "shards"), &older(cluster, node));
        // Not every file system records the creation time, which reveals a copy.
        fs::remove_file(older(cluster, node).join("1.watermark")).unwrap();
        cluster.open(node).await;
    }
    let acked = propose_each(&cluster.shards(NODE), SHARD, 100..110).await;
    cluster.assert_equal(SHARD, nodes, &acked).await;
    for &node in nodes {
        cluster.close(node).await;
        lose(cluster, node, "shards");
        fs::rename(older(cluster, node), path(cluster, node, "shards")).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_is_refused_if_its_log_is_older_than_its_rows() {
    let (mut cluster, _) = single_node(Log::Complete).await;
    cluster.open(NODE).await;
    cluster.close(NODE).await;
    roll_back_logs(&mut cluster, &[NODE]).await;
    for _ in 0..2 {
        let message = cluster.try_open(NODE).await.unwrap_err().to_string();
        assert!(message.contains("the applied log entry"), "{message}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_logs_that_are_older_than_their_rows_stop_the_shard() {
    let (mut cluster, _) = with_history(Log::Complete).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
    roll_back_logs(&mut cluster, &[1, NODE]).await;
    for node in 1..=3 {
        cluster.open(node).await;
    }
    // No log has the last commands.
    assert!(cluster.shards(3).read_barrier(SHARD, ELECTIONS).await.is_err());
    assert!(cluster.shards(NODE).repairing().contains(&SHARD));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_of_two_voters_is_repaired_from_the_other() {
    let (mut cluster, acked) = single_node(Log::Purged).await;
    lose(&cluster, 1, "");
    cluster.open(1).await;
    cluster.open(NODE).await;
    let address = cluster.addresses()[&NodeId(1)].clone();
    cluster.shards(NODE).add_node(NodeId(1), address).await.unwrap();
    for part in ["shards/1/log", ""] {
        cluster.shards(1).transfer_leader(SHARD, NodeId(NODE)).await.unwrap();
        cluster.close(NODE).await;
        lose(&cluster, NODE, part);
        cluster.open(NODE).await;
        assert_repaired(&cluster, NODE, &acked).await;
    }

    // A voter that abstains may be an older copy, so only an operator makes it the source.
    for node in [1, NODE] {
        cluster.close(node).await;
    }
    lose(&cluster, 1, "");
    lose(&cluster, NODE, "shards/0.watermark");
    for node in [1, NODE] {
        cluster.open(node).await;
    }
    assert!(cluster.shards(NODE).read_barrier(ShardId(0), ELECTIONS).await.is_err());
    assert_eq!(cluster.shards(1).cluster_id(), None);
    let address = cluster.addresses()[&NodeId(1)].clone();
    cluster.shards(NODE).add_node(NodeId(1), address).await.unwrap();
    for node in [1, NODE] {
        assert_repaired(&cluster, node, &acked).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn single_node_is_refused_until_the_part_is_put_back() {
    let (mut cluster, acked) = single_node(Log::Purged).await;
    let parts = [
        ("shards", "shards/0/log"),
        ("shards/1", "shards/1/log"),
        ("shards/1/log/wal", "shards/1/log"),
        ("shards/1/log/log-created", "log-created"),
        ("shards/1/snapshots", "shards/1/snapshots"),
        ("rows", "/rows"),
    ];
    for (part, named) in parts {
        let aside = lose(&cluster, NODE, part);
        // A service manager restarts the node, and the first attempt must not hide the loss.
        for _ in 0..2 {
            let message = cluster.try_open(NODE).await.unwrap_err().to_string();
            assert!(message.contains(named), "{part}: {message}");
        }
        // `mv` would put the part inside a directory that the refused start has left.
        assert!(!path(&cluster, NODE, part).exists(), "{part}");
        fs::rename(aside, path(&cluster, NODE, part)).unwrap();
    }
    // These need no peer.
    for part in ["identity", "format", "shards/1.watermark"] {
        lose(&cluster, NODE, part);
    }
    cluster.open(NODE).await;
    cluster.shards(NODE).read_barrier(SHARD, DEADLINE).await.unwrap();
    assert_repaired(&cluster, NODE, &acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn data_without_any_identity_is_refused() {
    let (mut cluster, _) = with_history(Log::Complete).await;
    cluster.close(NODE).await;
    lose(&cluster, NODE, "identity");
    for part in ["identity.copy", "shards"] {
        lose(&cluster, NODE, part);
        let message = cluster.try_open(NODE).await.unwrap_err().to_string();
        assert!(message.contains("`identity`"), "{message}");
    }
}

/// Runs a placer until [`NODE`] has deleted its replica of [`SHARD`].
async fn release(cluster: &Cluster) {
    let mut placer = Placer::new(cluster.shards(1), DEADLINE);
    let wanted = PlacementPolicy {
        replicas: 3,
        leaving: [NodeId(NODE)].into(),
        ..PlacementPolicy::default()
    };
    let released = async {
        while !path(cluster, NODE, "shards/1/refill").exists() {
            let _ = placer.step(&wanted).await;
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(DEADLINE, released).await.unwrap();
}

async fn stale_identity_copy_deletes_no_replica(with_snapshot: bool) {
    let mut cluster = Cluster::start(1, if with_snapshot { 10 } else { 1_000 }).await;
    cluster.add_config(4);
    cluster.open(4).await;
    let address = cluster.addresses()[&NodeId(4)].clone();
    cluster.shards(1).add_node(NodeId(4), address).await.unwrap();
    let mut acked = propose_each(&cluster.shards(1), SHARD, 0..12).await;
    let marker = "the last command";
    propose_surely(&cluster.shards(1), SHARD, marker).await;
    acked.push(marker.to_owned());
    cluster.assert_equal(SHARD, &[1, 2, 3, 4], &acked).await;
    let has_snapshot = || !with_snapshot || cluster.status(NODE, SHARD).snapshot_index > 0;
    cluster.wait_until("a snapshot", has_snapshot).await;
    cluster.close(NODE).await;
    let data = path(&cluster, NODE, "");
    let holding = data.with_file_name("holding");
    copy_tree(&data, &holding);
    cluster.open(NODE).await;
    release(&cluster).await;
    cluster.close(NODE).await;

    // Version 1.0.0 leaves these files if it holds the shard again.
    fs::copy(data.join("identity.copy"), holding.join("identity.copy")).unwrap();
    lose(&cluster, NODE, "");
    fs::rename(holding, &data).unwrap();
    cluster.open(NODE).await;
    let shards = cluster.shards(NODE);
    let has_row = || shards.rows().get(SHARD, 1, acked[0].as_bytes()).unwrap().is_some();
    cluster.wait_until("the replica's rows", has_row).await;
    assert!(!data.join("shards/1/refill").exists());
    let has_entry = || {
        let files = fs::read_dir(data.join("shards/1/log/wal")).unwrap().flatten();
        let mut contents = files.filter_map(|file| fs::read(file.path()).ok());
        contents.any(|content| content.windows(marker.len()).any(|part| part == marker.as_bytes()))
    };
    assert!(has_entry());
    release(&cluster).await;
    assert!(!has_row());
    cluster.wait_until("the log's last file is gone", || !has_entry()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_identity_copy_deletes_no_snapshot() {
    stale_identity_copy_deletes_no_replica(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_identity_copy_deletes_no_complete_log() {
    stale_identity_copy_deletes_no_replica(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_log_is_not_recreated_by_a_recovery() {
    let (mut cluster, acked) = with_history(Log::Complete).await;
    cluster.close(NODE).await;
    let (aside, config) = (
        lose(&cluster, NODE, "shards/1/log"),
        cluster.nodes[&NODE].config.clone(),
    );
    let environment = Environment::open(&config).unwrap();
    assert!((environment.open_log)(SHARD).is_err());
    drop(environment);
    let message = force_new_cluster(&config).unwrap_err().to_string();
    assert!(message.contains("shards/1/log"), "{message}");

    fs::rename(aside, path(&cluster, NODE, "shards/1/log")).unwrap();
    cluster.open(NODE).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    let is_unchanged = || cluster.status(NODE, ShardId(0)).voters == [1, 2, 3].map(NodeId);
    cluster.wait_until("the voters of shard 0", is_unchanged).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scrub_writes_an_identity_and_a_snapshot_again() {
    let (cluster, _) = with_history(Log::Purged).await;
    let (shards, data) = (cluster.shards(NODE), path(&cluster, NODE, ""));
    assert_eq!(shards.scrub(&data).await, []);
    flip_a_bit(&data.join("identity"));
    assert_eq!(shards.scrub(&data).await, [Part::Identity]);
    let snapshots = data.join("shards/1/snapshots");
    loop {
        let damaged = last_file(&snapshots, ".snapshot");
        flip_a_bit(&damaged);
        let found = shards.scrub(&data).await;
        // The last snapshot of the history may still have been in progress. It then replaces the damaged one.
        if !found.is_empty() || last_file(&snapshots, ".snapshot") == damaged {
            assert_eq!(found, [Part::Snapshot]);
            break;
        }
    }
    let is_intact = async { while !shards.scrub(&data).await.is_empty() {} };
    tokio::time::timeout(DEADLINE, is_intact).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scrub_stops_a_damaged_node_only_while_its_peers_are_up() {
    let (mut cluster, acked) = with_history(Log::Purged).await;
    let data = path(&cluster, NODE, "");
    for part in [Part::Log, Part::Rows] {
        cluster.close(3).await;
        match part {
            Part::Log => flip_a_bit(&last_file(&data.join("shards/1/log/wal"), ".wal")),
            _ => drop(lose(&cluster, NODE, "rows/sled/db")),
        }
        let shards = cluster.shards(NODE);
        let is_stopping = || futures::FutureExt::now_or_never(shards.broken()).is_some();
        assert_eq!(shards.scrub(&data).await, [part]);
        assert!(!is_stopping());
        cluster.open(3).await;
        let stopping = async {
            while !is_stopping() {
                shards.scrub(&data).await;
            }
        };
        tokio::time::timeout(DEADLINE, stopping).await.unwrap();
        drop(shards);
        cluster.close(NODE).await;
        cluster.open(NODE).await;
        assert_repaired(&cluster, NODE, &acked).await;
        assert_eq!(cluster.shards(NODE).scrub(&data).await, []);
    }
}

/// Scrubs `node`, whose rows must be damaged, and asserts that it keeps running.
async fn assert_scrub_does_not_stop(cluster: &Cluster, node: u64) {
    let shards = cluster.shards(node);
    assert_eq!(shards.scrub(&path(cluster, node, "")).await, [Part::Rows]);
    assert!(futures::FutureExt::now_or_never(shards.broken()).is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scrub_stops_no_node_while_another_is_damaged() {
    let (mut cluster, acked) = with_history(Log::Complete).await;
    cluster.close(3).await;
    for node in [1, NODE] {
        lose(&cluster, node, "rows/sled/db");
        assert_scrub_does_not_stop(&cluster, node).await;
    }
    cluster.open(3).await;
    assert_repaired(&cluster, 3, &acked).await;
    for node in [1, NODE] {
        assert_scrub_does_not_stop(&cluster, node).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scrub_stops_no_node_with_a_closed_replica() {
    let cluster = Cluster::start(1, 1_000).await;
    *cluster.nodes[&NODE].spoil.lock() = Some(Spoil::Panics);
    propose_each(&cluster.shards(1), SHARD, 0..2).await;
    let is_closed = || cluster.shards(NODE).closed_shards().contains_key(&SHARD);
    cluster.wait_until("the replica to be closed", is_closed).await;
    lose(&cluster, NODE, "rows/sled/db");
    assert_scrub_does_not_stop(&cluster, NODE).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_data_directory_abstains_in_a_shard_that_was_added_since() {
    let (mut cluster, added) = (Cluster::start(1, 1_000).await, ShardId(2));
    cluster.close(NODE).await;
    let older = path(&cluster, NODE, "").with_file_name("older");
    copy_tree(&path(&cluster, NODE, ""), &older);
    cluster.open(NODE).await;
    for node in 1..=3 {
        cluster.shards(node).open_shards(added).await.unwrap();
    }
    cluster.close(NODE).await;
    lose(&cluster, NODE, "");
    fs::rename(older, path(&cluster, NODE, "")).unwrap();
    cluster.open(NODE).await;
    assert_repaired(&cluster, NODE, &[]).await;

    cluster.close(1).await;
    let shards = cluster.shards(NODE);
    shards.open_shards(added).await.unwrap();
    assert!(shards.repairing().contains(&added));
    cluster.open(1).await;
    cluster.wait_until("the repair", || shards.repairing().is_empty()).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn node_without_logs_does_not_take_an_empty_member_for_a_new_one() {
    let mut cluster = Cluster::start(1, 1_000).await;
    for node in 1..=3 {
        cluster.close(node).await;
    }
    lose(&cluster, 1, "");
    lose(&cluster, NODE, "shards");
    cluster.open(1).await;
    cluster.open(NODE).await;
    let (via, empty) = (cluster.shards(NODE), cluster.shards(1));
    let address = cluster.addresses()[&NodeId(1)].clone();
    // No shard has a leader, so the addition cannot finish.
    let add = async {
        let _ = via.add_node(NodeId(1), address).await;
        std::future::pending::<()>().await;
    };
    tokio::select! {
        () = add => {}
        () = cluster.wait_until("the abstention", || empty.repairing().contains(&SHARD)) => {}
    }
}
