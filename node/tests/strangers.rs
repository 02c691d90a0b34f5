//! A real node among strangers: who connects and says nothing, and who reads the disk.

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

const PATIENCE: Duration = Duration::from_secs(60);

/// One node, started by a shell that says `first` before.
async fn start(folder: &Path, first: &str, more: &str) -> LocalCluster {
    let script = format!("{first}; exec \"$0\" \"$@\"");
    let place = NodeSetup {
        launcher: ["sh", "-c", &script].map(Into::into).into(),
        ..NodeSetup::default()
    };
    let options = LocalOptions {
        more: more.to_owned(),
        places: BTreeMap::from([(1, place)]),
        ..real_nodes::options(folder, 1)
    };
    let cluster = LocalCluster::start(options).await.expect("the node starts");
    let tenant = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ops/demo-tenant.toml");
    cluster.load_tenant(&tenant, TENANT).unwrap();
    cluster
}

/// Something that must be written to the log.
async fn write(cluster: &LocalCluster, number: u32) -> anyhow::Result<()> {
    let path = format!("/v1/admin/tenants/{TENANT}/skills/skill-{}", number % 10);
    let body = json!({"description": format!("the {number}th time")});
    cluster.admin(1, Method::PUT, &path, Some(&body)).await.map(drop)
}

/// The same over one connection, so many times; some may be refused, and what takes too long is not waited for.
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
async fn silent_connections_take_neither_the_log_nor_the_place_of_others() {
    Descriptors::raise();
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = start(folder.path(), "ulimit -Sn 100; ulimit -Hn 400", "").await;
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
            assert!(page.expect("somebody who speaks is served").status().is_success());
        }
    }
    let told = cluster
        .metrics(1)
        .await
        .expect("the admin listener has places of its own");
    assert_eq!(told.sum("process_max_fds", ""), 400.0, "the soft limit was raised");
    // Those for whom there was not even a descriptor were turned away at once; on a slow machine some have been silent for too long first.
    let cut = told.sum("kaiwa_connections_dropped_total", "");
    let refused = told.sum("kaiwa_rate_limited_total", "limit=\"descriptors\"");
    assert!(cut + refused >= 600.0, "{cut} cut, {refused} refused");
    assert_eq!(cluster.running(), [1]);
    drop(silent);
    cluster.stop_all(PATIENCE).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_open_files_are_no_damage() {
    let folder = tempfile::tempdir().unwrap();
    let mut cluster = start(
        folder.path(),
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
        now.expect("one's own child can be limited");
    };
    // Every file that is opened now is one too many, and every connection but this one: first of all the file of the next snapshot.
    let mut wire = TcpStream::connect(("127.0.0.1", cluster.ports(1).unwrap().admin))
        .await
        .unwrap();
    write_many(&mut wire, cluster.admin_key(), 1).await;
    allowed(4);
    write_many(&mut wire, cluster.admin_key(), 300).await;
    let until = Instant::now() + PATIENCE;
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
    cluster.wait_ready(PATIENCE).await.unwrap();
    let until = Instant::now() + PATIENCE;
    while let Err(error) = write(&cluster, 1).await {
        assert!(Instant::now() < until, "{error:#}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    assert_eq!(cluster.running(), [1], "it is the same process");
    cluster.stop_all(PATIENCE).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_node_writes_is_for_its_own_user_alone() {
    let folder = tempfile::tempdir().unwrap();
    let data = folder.path().join("node-1");
    // As an operator might have created it.
    fs::create_dir(&data).unwrap();
    fs::set_permissions(&data, Permissions::from_mode(0o755)).unwrap();
    let mut cluster = start(folder.path(), "umask 022", "").await;
    write(&cluster, 1).await.unwrap();
    cluster.stop_all(PATIENCE).await.unwrap();
    let mut found = 0;
    let mut folders = vec![data];
    while let Some(folder) = folders.pop() {
        let entries = fs::read_dir(&folder).unwrap().map(|entry| entry.unwrap().path());
        for path in entries.chain([folder.clone()]) {
            let about = fs::metadata(&path).unwrap();
            let private = if about.is_dir() { 0o700 } else { 0o600 };
            assert_eq!(about.permissions().mode() & 0o777, private, "{}", path.display());
            found += 1;
            if about.is_dir() && path != folder {
                folders.push(path);
            }
        }
    }
    assert!(found > 10, "{found}");
    let log = fs::read_to_string(cluster.log_file(1)).unwrap();
    assert!(log.contains("now only its owner can"), "the operator is told");
}
