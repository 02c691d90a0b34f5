//! Tests for a node that has lost a part of its data directory. It must rebuild that part or refuse to start.
//!
//! The tests for single log segments are in `cluster/src/storage/log/tests.rs`.

use std::fs;
use std::path::PathBuf;

use cluster::environment::Environment;
use cluster::recovery::force_new_cluster;
use cluster::state_machine::ShardId;
use cluster::transport::NodeId;

use super::harness::{Cluster, propose_each, propose_surely};

const SHARD: ShardId = ShardId(1);
/// The node that loses data.
const NODE: u64 = 2;

/// How much of the history is in the log of [`SHARD`].
#[derive(Clone, Copy, PartialEq, Eq)]
enum Log {
    /// The log has every entry, although there is a snapshot.
    Complete,
    /// The first entries are only in a snapshot and in rows.
    Purged,
}

/// Returns a cluster in which [`NODE`] has stopped, and the acknowledged commands.
async fn with_stopped_node(log: Log) -> (Cluster, Vec<String>) {
    let mut cluster = Cluster::start_changed(1, move |config| {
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
    cluster
        .wait_until("a snapshot", || cluster.status(NODE, SHARD).snapshot_index > 0)
        .await;
    cluster.close(NODE).await;
    (cluster, acked)
}

fn path(cluster: &Cluster, part: &str) -> PathBuf {
    cluster.nodes[&NODE].config.data_dir.join(part)
}

/// Moves a file or directory out of the data directory, and returns its new path.
fn lose(cluster: &Cluster, part: &str) -> PathBuf {
    let name = format!("lost-{}", part.replace('/', "-"));
    let aside = cluster.nodes[&NODE].config.data_dir.with_file_name(name);
    fs::rename(path(cluster, part), &aside).unwrap();
    aside
}

/// Asserts that [`NODE`] refuses to start with a message that contains each of `expected`. It tries twice, because a
/// service manager restarts the node, and the first attempt must not hide the loss.
async fn assert_refused(cluster: &mut Cluster, expected: &[&str]) {
    for _ in 0..2 {
        let message = cluster.try_open(NODE).await.unwrap_err().to_string();
        assert!(expected.iter().all(|text| message.contains(*text)), "{message}");
    }
}

/// Asserts that the node refuses to start without `part`, names `named`, and starts once the part is back.
async fn is_refused_until_put_back(log: Log, part: &str, named: &str) {
    let (mut cluster, acked) = with_stopped_node(log).await;
    let aside = lose(&cluster, part);
    let data = cluster.nodes[&NODE].config.data_dir.display().to_string();
    assert_refused(&mut cluster, &[data.as_str(), named, "kaiwa cluster remove-node"]).await;
    // `mv` would put the part inside a directory that the refused start has left.
    assert!(!path(&cluster, part).exists());
    fs::rename(aside, path(&cluster, part)).unwrap();
    cluster.open(NODE).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
}

/// Asserts that the node rebuilds each of `parts` from a complete log.
async fn is_rebuilt(parts: &[&str]) {
    let (mut cluster, acked) = with_stopped_node(Log::Complete).await;
    for part in parts {
        lose(&cluster, part);
        cluster.open(NODE).await;
        cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
        cluster.close(NODE).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn voter_without_its_log_loses_no_message() {
    let mut cluster = Cluster::start(1, 1_000).await;
    let acked = ["first", "second", "third"].map(str::to_owned);
    propose_surely(&cluster.shards(1), SHARD, "first").await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked[..1]).await;
    cluster.close(3).await;
    propose_surely(&cluster.shards(1), SHARD, "second").await;
    cluster.close(1).await;
    cluster.close(NODE).await;
    lose(&cluster, "shards/1/log");

    // With an empty log, the node would elect node 3, which lacks the second message.
    cluster.open(3).await;
    assert_refused(&mut cluster, &["shards/1/log", "kaiwa cluster remove-node"]).await;
    cluster.open(1).await;
    propose_surely(&cluster.shards(3), SHARD, "third").await;
    cluster.assert_equal(SHARD, &[1, 3], &acked).await;

    // Follow the instructions in the message.
    cluster.remove_node(1, NODE).await;
    cluster.add_config(4);
    cluster.open(4).await;
    let address = cluster.addresses()[&NodeId(4)].clone();
    cluster.shards(1).add_node(NodeId(4), address).await.unwrap();
    cluster.assert_equal(SHARD, &[1, 3, 4], &acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_replica_directory_is_refused() {
    is_refused_until_put_back(Log::Complete, "shards/1", "shards/1/log").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_shards_directory_is_refused() {
    is_refused_until_put_back(Log::Complete, "shards", "shards/0/log").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_metadata_shard_is_refused() {
    is_refused_until_put_back(Log::Complete, "shards/0", "shards/0/log").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_segment_directory_is_refused() {
    is_refused_until_put_back(Log::Complete, "shards/1/log/wal", "shards/1/log").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_log_marker_is_refused() {
    is_refused_until_put_back(Log::Complete, "shards/1/log/log-created", "log-created").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_identity_is_refused() {
    is_refused_until_put_back(Log::Complete, "identity", "`identity`").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_identity_and_shards_are_refused() {
    let (mut cluster, _) = with_stopped_node(Log::Complete).await;
    lose(&cluster, "identity");
    lose(&cluster, "shards");
    assert_refused(&mut cluster, &["`identity`", "kaiwa cluster remove-node"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_identity_and_format_are_not_mistaken_for_an_old_format() {
    let (mut cluster, _) = with_stopped_node(Log::Complete).await;
    lose(&cluster, "identity");
    lose(&cluster, "format");
    assert_refused(&mut cluster, &["/format", "is missing"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_format_is_refused_until_it_is_copied() {
    let (mut cluster, acked) = with_stopped_node(Log::Complete).await;
    lose(&cluster, "format");
    assert_refused(&mut cluster, &["/format", "copy it from another node"]).await;
    let original = cluster.nodes[&1].config.data_dir.join("format");
    fs::copy(original, path(&cluster, "format")).unwrap();
    cluster.open(NODE).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_snapshots_are_refused_after_a_purge() {
    is_refused_until_put_back(Log::Purged, "shards/1/snapshots", "shards/1/snapshots").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_snapshots_are_rebuilt_from_a_complete_log() {
    is_rebuilt(&["shards/1/snapshots"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_rows_are_refused_after_a_purge() {
    is_refused_until_put_back(Log::Purged, "rows", "/rows").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_row_database_is_refused_after_a_purge() {
    let (mut cluster, _) = with_stopped_node(Log::Purged).await;
    lose(&cluster, "rows/sled/db");
    assert_refused(&mut cluster, &["/rows", "kaiwa cluster remove-node"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_of_another_shard_or_node_is_refused() {
    let (mut cluster, _) = with_stopped_node(Log::Complete).await;
    cluster.close(1).await;
    lose(&cluster, "shards/1/log");
    let (own, foreign) = (
        path(&cluster, "shards/1/log"),
        cluster.nodes[&1].config.data_dir.join("shards/1/log"),
    );
    fs::rename(&foreign, &own).unwrap();
    assert_refused(&mut cluster, &["shards/1/log", "another log"]).await;
    fs::rename(&own, &foreign).unwrap();
    fs::rename(path(&cluster, "shards/0/log"), &own).unwrap();
    fs::rename(&foreign, path(&cluster, "shards/0/log")).unwrap();
    assert_refused(&mut cluster, &["another log"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shards_directory_of_another_node_is_refused() {
    let (mut cluster, _) = with_stopped_node(Log::Complete).await;
    cluster.close(1).await;
    lose(&cluster, "shards");
    fs::rename(
        cluster.nodes[&1].config.data_dir.join("shards"),
        path(&cluster, "shards"),
    )
    .unwrap();
    assert_refused(&mut cluster, &["belongs to node 1", "kaiwa cluster remove-node"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn older_copy_of_a_log_is_refused() {
    let (mut cluster, _) = with_stopped_node(Log::Complete).await;
    let segments = || {
        fs::read_dir(path(&cluster, "shards/1/log/wal"))
            .unwrap()
            .map(|entry| entry.unwrap().path())
    };
    let copies = Vec::from_iter(segments().map(|segment| (fs::read(&segment).unwrap(), segment)));
    cluster.open(NODE).await;
    cluster.close(NODE).await;
    for (content, segment) in copies {
        fs::write(segment, content).unwrap();
    }
    assert_refused(
        &mut cluster,
        &["shards/1/log", "older copy", "kaiwa cluster remove-node"],
    )
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_rows_are_rebuilt_from_a_complete_log() {
    is_rebuilt(&["rows", "rows/rows-created", "rows/sled/db", "rows/sled/imports"]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_log_of_an_added_shard_is_refused() {
    let mut cluster = Cluster::start(0, 1_000).await;
    cluster.shards(NODE).open_shards(SHARD).await.unwrap();
    cluster.close(NODE).await;
    lose(&cluster, "shards/1");
    assert_refused(&mut cluster, &["shards/1/log"]).await;
}

/// A running node reopens a log after a full disk, a resync or a promotion, and a recovery opens it offline.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_log_is_not_recreated_by_reopening_or_recovery() {
    let (mut cluster, acked) = with_stopped_node(Log::Complete).await;
    let (aside, config) = (lose(&cluster, "shards/1/log"), cluster.nodes[&NODE].config.clone());
    let environment = Environment::open(&config).unwrap();
    assert!((environment.open_log)(SHARD).is_err());
    drop(environment);
    let message = force_new_cluster(&config).unwrap_err().to_string();
    assert!(message.contains("shards/1/log"), "{message}");
    assert!(!path(&cluster, "shards/1/log").exists());

    fs::rename(aside, path(&cluster, "shards/1/log")).unwrap();
    cluster.open(NODE).await;
    cluster.assert_equal(SHARD, &[1, 2, 3], &acked).await;
    let is_unchanged = || cluster.status(NODE, ShardId(0)).voters == [1, 2, 3].map(NodeId);
    cluster.wait_until("the voters of shard 0", is_unchanged).await;
}
