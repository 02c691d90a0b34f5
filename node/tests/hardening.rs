//! Tests a real node's resistance to idle connection floods and file descriptor exhaustion, and the permissions of its
//! files.

use std::collections::BTreeMap;
use std::fs::{self, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::time::{Duration, Instant};

use cluster::descriptors::Descriptors;
use local_cluster::{LocalCluster, LocalOptions, NodeSetup};
use reqwest::Method;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use serde_json::json;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

use super::real_nodes::{self, TENANT};

const TIMEOUT: Duration = Duration::from_secs(60);

/// Starts a single node and loads the sample tenant. The shell command `first` runs before the node starts, for example
/// to set a `ulimit`. `more` is extra TOML for the node's configuration.
async fn start(dir: &Path, first: &str, more: &str) -> LocalCluster {
    let script = format!("{first}; exec \"$0\" \"$@\"");
    let place = NodeSetup {
        launcher: ["sh", "-c", &script].map(Into::into).into(),
        ..NodeSetup::default()
    };
    let options = LocalOptions {
        more: more.to_owned(),
        places: BTreeMap::from([(1, place)]),
        ..real_nodes::options(dir, 1)
    };
    let cluster = LocalCluster::start(options).await.expect("the node starts");
    let tenant = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ops/sample-tenant.toml");
    cluster.load_tenant(&tenant, TENANT).unwrap();
    cluster
}

/// Makes an admin request that requires a write to the Raft log.
async fn write(cluster: &LocalCluster, number: u32) -> anyhow::Result<()> {
    let path = format!("/v1/admin/tenants/{TENANT}/skills/skill-{}", number % 10);
    let body = json!({"description": format!("the {number}th time")});
    cluster.admin(1, Method::PUT, &path, Some(&body)).await.map(drop)
}

/// Pipelines `count` write requests over an existing connection. Ignores rejections, and waits at most ten seconds for
/// the responses.
async fn write_many(wire: &mut TcpStream, key: &str, count: usize) {
    let body = |number| format!("{{\"description\": \"{number}\"}}");
    let request = |number| {
        format!(
            "PUT /v1/admin/tenants/{TENANT}/skills/skill HTTP/1.1\r\nhost: here\r\nauthorization: Bearer {key}\r\ncontent-type: \
             application/json\r\ncontent-length: {}\r\n\r\n{}",
            body(number).len(),
            body(number)
        )
    };
    let requests: String = (0..count).map(request).collect();
    wire.write_all(requests.as_bytes()).await.unwrap();
    let mut answers = Vec::new();
    let read = async {
        while String::from_utf8_lossy(&answers).matches("HTTP/1.1 ").count() < count {
            if wire.read_buf(&mut answers).await.unwrap_or(0) == 0 {
                return;
            }
        }
    };
    let _ = tokio::time::timeout(Duration::from_secs(10), read).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn idle_connection_flood_does_not_block_writes_or_other_clients() {
    Descriptors::raise();
    let dir = tempfile::tempdir().unwrap();
    // Each thread for connections has descriptors of its own.
    let limits = "export TOKIO_WORKER_THREADS=2; ulimit -Sn 100; ulimit -Hn 400";
    let mut cluster = start(dir.path(), limits, "").await;
    let port = cluster.ports(1).unwrap().api;
    let http = reqwest::Client::builder()
        .pool_max_idle_per_host(0)
        .timeout(Duration::from_secs(5))
        .build()
        .unwrap();
    let mut silent = Vec::new();
    for round in 0..5 {
        for _ in 0..200 {
            silent.push(TcpStream::connect(("127.0.0.1", port)).await.unwrap());
        }
        for number in 0..10 {
            write(&cluster, 10 * round + number).await.expect("the log is written");
            let page = http.get(format!("http://127.0.0.1:{port}/")).send().await;
            assert!(page.expect("an active client is served").status().is_success());
        }
    }
    let metrics = cluster
        .metrics(1)
        .await
        .expect("the admin listener has its own connection slots");
    assert_eq!(metrics.sum("process_max_fds", ""), 400.0, "the soft limit was raised");
    // Connections are rejected immediately when no descriptor is free. On a slow machine, some time out first instead.
    let cut = metrics.sum("kaiwa_connections_dropped_total", "");
    let refused = metrics.sum("kaiwa_rate_limited_total", "limit=\"descriptors\"");
    assert!(cut + refused >= 600.0, "{cut} dropped, {refused} rejected");
    assert_eq!(cluster.running(), [1]);
    drop(silent);
    cluster.stop_all(TIMEOUT).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn node_recovers_from_file_descriptor_exhaustion() {
    let dir = tempfile::tempdir().unwrap();
    let mut cluster = start(
        dir.path(),
        "export KAIWA_CLUSTER__SNAPSHOT_ENTRIES=100 KAIWA_CLUSTER__RETAINED_LOG_ENTRIES=0",
        "",
    )
    .await;
    let pid = Pid::from_raw(cluster.pid(1).unwrap() as i32);
    let allowed = |current| {
        let now = prlimit(
            pid,
            Resource::Nofile,
            Rlimit {
                current: Some(current),
                maximum: Some(1_000),
            },
        );
        now.expect("a process can set its child's limits");
    };
    // Connect first. Once the limit is lowered, the node cannot accept connections or open files, such as the next
    // snapshot.
    let mut wire = TcpStream::connect(("127.0.0.1", cluster.ports(1).unwrap().admin))
        .await
        .unwrap();
    write_many(&mut wire, cluster.admin_key(), 1).await;
    allowed(4);
    write_many(&mut wire, cluster.admin_key(), 300).await;
    // The snapshot is due after 100 changes of settings, which take over a minute on a busy machine.
    let until = Instant::now() + 4 * TIMEOUT;
    while !fs::read_to_string(cluster.log_file(1))
        .unwrap()
        .contains("the replica is closed")
    {
        assert!(
            Instant::now() < until && cluster.running() == [1],
            "{}",
            cluster.log_tail(1)
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    assert_eq!(cluster.running(), [1], "{}", cluster.log_tail(1));
    allowed(1_000);
    cluster.wait_ready(TIMEOUT).await.unwrap();
    let until = Instant::now() + TIMEOUT;
    while let Err(error) = write(&cluster, 1).await {
        assert!(Instant::now() < until, "{error:#}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(cluster.running(), [1], "the node must recover without a restart");
    cluster.stop_all(TIMEOUT).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn data_files_are_accessible_only_to_their_owner() {
    let dir = tempfile::tempdir().unwrap();
    let data = dir.path().join("node-1");
    // Create the directory with the permissions that an operator might give it.
    fs::create_dir(&data).unwrap();
    fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
    let mut cluster = start(dir.path(), "umask 022", "").await;
    write(&cluster, 1).await.unwrap();
    cluster.stop_all(TIMEOUT).await.unwrap();
    let mut found = 0;
    let mut dirs = vec![data];
    while let Some(dir) = dirs.pop() {
        let entries = fs::read_dir(&dir).unwrap().map(|entry| entry.unwrap().path());
        for path in entries.chain([dir.clone()]) {
            let about = fs::metadata(&path).unwrap();
            let private = if about.is_dir() { 0o700 } else { 0o600 };
            assert_eq!(about.permissions().mode() & 0o777, private, "{}", path.display());
            found += 1;
            if about.is_dir() && path != dir {
                dirs.push(path);
            }
        }
    }
    assert!(found > 10, "{found}");
    let log = fs::read_to_string(cluster.log_file(1)).unwrap();
    assert!(
        log.contains("now only its owner can"),
        "the permission change must be logged"
    );
}
