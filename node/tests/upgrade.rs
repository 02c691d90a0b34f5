//! Tests rolling upgrades on real nodes. A newer release is simulated with the test-only log format in
//! `runtime::next_format`.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use local_cluster::LocalCluster;
use reqwest::Method;
use routing::command::VERSION;
use routing::ids::QueueId;
use serde_json::json;

use super::real_nodes::{Nodes, PLAIN, TENANT, TIMEOUT};

/// The timeout for a node to start, which matches that of `LocalCluster::start`.
const START_DEADLINE: Duration = Duration::from_secs(120);

const CURRENT: &str = "";
const NEXT: &str = "format::next_build=return";
const UNVERSIONED: &str = "format::unversioned_change=return";

/// Starts a stopped node and waits until it responds. `build` is the failpoint setting that selects which release the
/// node simulates.
async fn start(cluster: &mut LocalCluster, node: u64, build: &str) {
    let environment = &mut cluster.place_mut(node).unwrap().environment;
    environment.insert("FAILPOINTS".to_owned(), build.into());
    cluster.start_node(node).unwrap();
    cluster.wait_live(START_DEADLINE).await.unwrap();
}

async fn replace(cluster: &mut LocalCluster, node: u64, build: &str) {
    cluster.stop(node).await.unwrap();
    start(cluster, node, build).await;
}

/// Polls `check` until it succeeds, and fails with its last error at the deadline.
async fn eventually(check: impl AsyncFn() -> anyhow::Result<()>) {
    let deadline = Instant::now() + TIMEOUT;
    while let Err(error) = check().await {
        assert!(Instant::now() < deadline, "{error:#}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Commits a command to the tenant's shard through `node`. The request is idempotent.
async fn put_queue(cluster: &LocalCluster, node: u64, number: u128) {
    let path = format!("/v1/admin/tenants/{TENANT}/queues/{}", QueueId(number));
    let body = json!({"name": format!("queue-{number}")});
    eventually(async || cluster.admin(node, Method::PUT, &path, Some(&body)).await.map(drop)).await;
}

/// Waits until all three nodes are ready, use log format `version` and have identical state. Then asserts that the
/// queues numbered `1..=queues` exist.
async fn assert_converges(cluster: &mut LocalCluster, version: u16, queues: u128) {
    cluster.wait_ready(TIMEOUT).await.unwrap();
    eventually(async || {
        let mut states = BTreeSet::new();
        for node in 1..=3 {
            for shard in cluster.status(node).await?.shards {
                anyhow::ensure!(shard.version == version, "{shard:?}");
                states.insert((shard.shard, shard.digest_index, shard.digest));
            }
        }
        anyhow::ensure!(states.len() == 2, "{states:?}");
        Ok(())
    })
    .await;
    for number in 1..=queues {
        let path = format!("/v1/admin/tenants/{TENANT}/queues/{}", QueueId(number));
        cluster.admin(3, Method::GET, &path, None).await.unwrap();
    }
}

/// Waits until both shard replicas on node 3 have stopped. Asserts that the status API, `/readyz`, the log and the CLI
/// all report `reason`, and that the metrics count both replicas.
async fn assert_third_stops(cluster: &LocalCluster, reason: &str) {
    let says = |what: &str, text: String| {
        anyhow::ensure!(text.contains(reason), "{what} does not say `{reason}`: {text}");
        Ok(())
    };
    eventually(async || {
        let shards = cluster.status(3).await?.shards;
        anyhow::ensure!(shards.len() == 2, "{shards:?}");
        for shard in shards {
            says("the status API", shard.closed.unwrap_or_default())?;
        }
        let ready = cluster.admin(3, Method::GET, "/readyz", None).await;
        says(
            "/readyz",
            ready.err().map(|error| error.to_string()).unwrap_or_default(),
        )?;
        let metrics = cluster.metrics(3).await?;
        let closed = metrics.sum("kaiwa_raft_closed_replicas", "reason=\"unreadable\"");
        anyhow::ensure!(closed == 2.0, "the metric counts {closed} closed replicas");
        says("the log", std::fs::read_to_string(cluster.log_file(3))?)
    })
    .await;
    let status = cluster.kaiwa(3, &["cluster", "status"]).await;
    says("the CLI", status.unwrap_or_else(|error| format!("{error:#}"))).unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "restarts every node several times: cargo xtask suite upgrade"]
async fn nodes_can_roll_back_until_finalization_and_an_outdated_node_stops_after_it() {
    let mut nodes = Nodes::with_tenant(3, PLAIN).await;
    let cluster = &mut nodes.cluster;
    let (path, to) = ("/v1/admin/cluster/version", json!({"to": VERSION + 1}));
    let mut queues = 0;
    for (node, build) in [(3, NEXT), (3, CURRENT), (1, NEXT), (2, NEXT), (3, NEXT)] {
        let refused = cluster.admin(1, Method::POST, path, Some(&to)).await;
        assert!(refused.unwrap_err().to_string().contains("build_too_old"));
        replace(cluster, node, build).await;
        queues += 1;
        put_queue(cluster, node, queues).await;
        assert_converges(cluster, VERSION, queues).await;
    }

    cluster.admin(1, Method::POST, path, Some(&to)).await.unwrap();
    put_queue(cluster, 3, queues + 1).await;
    assert_converges(cluster, VERSION + 1, queues + 1).await;

    replace(cluster, 3, CURRENT).await;
    assert_third_stops(cluster, &format!("run a build that supports version {}", VERSION + 1)).await;
    put_queue(cluster, 1, queues + 2).await;
    replace(cluster, 3, NEXT).await;
    assert_converges(cluster, VERSION + 1, queues + 2).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_cannot_decode_a_committed_command_stops_and_says_why() {
    let mut nodes = Nodes::with_tenant(3, PLAIN).await;
    let cluster = &mut nodes.cluster;
    cluster.kill_all().unwrap();
    start(cluster, 1, UNVERSIONED).await;
    start(cluster, 2, UNVERSIONED).await;
    put_queue(cluster, 1, 1).await;
    let (path, tenant) = (format!("/v1/admin/tenants/{TENANT}"), json!({"name": "renamed"}));
    eventually(async || cluster.admin(1, Method::PUT, &path, Some(&tenant)).await.map(drop)).await;

    // Node 3 encounters the commands first while it catches up, and then while it replays its own log after a restart.
    for number in [2, 3] {
        replace(cluster, 3, CURRENT).await;
        assert_third_stops(cluster, "cannot decode a command in log entry").await;
        put_queue(cluster, 1, number).await;
    }
    replace(cluster, 3, UNVERSIONED).await;
    assert_converges(cluster, VERSION, 3).await;
}
