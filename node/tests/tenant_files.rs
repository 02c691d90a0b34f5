//! Tests `kaiwa tenant load` and `kaiwa tenant export` on real nodes.

use std::process::{Command, Output};

use local_cluster::LocalCluster;
use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};

use super::real_nodes::{Nodes, SECRET, TENANT, token};

/// Returns a tenant file with one key, one agent and one queue. `queue` is the queue's quoted name, optionally followed
/// by more lines of queue settings.
pub(crate) fn file(queue: &str) -> String {
    let name = queue.lines().next().unwrap();
    format!(
        "[tenant]\nname = \"ours\"\n[[key]]\nkid = \"ours\"\nalgorithm = \"HS256\"\nsecret = \"{SECRET}\"\n\
         [[queue]]\nname = {queue}\n[fallback]\nqueues = [{name}]\n\
         [[agent]]\nname = \"aiko\"\nqueues = [{name}]\nchannels = {{ web_chat = {{ concurrent_max = 3 }} }}\n"
    )
}

fn load(cluster: &LocalCluster, text: &str) -> Output {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("tenant.toml");
    std::fs::write(&path, text).unwrap();
    let path = path.to_str().unwrap();
    tenant(cluster, 1, &["load", path, "--tenant", &TENANT.to_string()])
}

fn tenant(cluster: &LocalCluster, node: u64, arguments: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_kaiwa"))
        .arg("tenant")
        .args(arguments)
        .args(["--admin", &cluster.admin_url(node).unwrap()])
        .args(["--key", cluster.admin_key()])
        .output()
        .unwrap()
}

async fn queues(nodes: &Nodes) -> Vec<(String, String)> {
    let answer = nodes.admin(Method::GET, "queues", None).await;
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let queues = answer["queues"].as_array().unwrap().iter();
    queues
        .map(|queue| (text(&queue["id"]), text(&queue["settings"]["name"])))
        .collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renaming_a_queue_with_waiting_conversations_requires_its_old_name() {
    let nodes = Nodes::start(1).await;
    let cluster = &nodes.cluster;
    let loaded = load(cluster, &file("\"support\""));
    assert!(loaded.status.success(), "{loaded:?}");
    let ann = token("ours", Role::Customer, "ann");
    let (_, started) = nodes.call(Method::POST, "conversations", &ann, Some(&json!({}))).await;
    let before = queues(&nodes).await;

    let refused = load(cluster, &file("\"help\""));
    let why = String::from_utf8_lossy(&refused.stderr);
    for words in [
        "1 conversation is waiting in queue `support`, which would have no eligible agents",
        "add was = \"support\" below its new name",
        "nothing was changed",
    ] {
        assert!(why.contains(words), "{words} in {why}");
    }
    assert!(!refused.status.success());
    assert_eq!(queues(&nodes).await, before);

    let renamed = file("\"help\"\nwas = \"support\"");
    for _ in 0..2 {
        let loaded = load(cluster, &renamed);
        assert!(loaded.status.success(), "{loaded:?}");
        assert_eq!(queues(&nodes).await, [(before[0].0.clone(), "help".to_owned())]);
    }
    let path = format!("conversations/{}", started["receipt"]["conversation"].as_str().unwrap());
    let (_, view) = nodes.call(Method::GET, &path, &ann, None).await;
    assert_eq!(view["phase"], "waiting");
}

/// Checks that an exported tenant file contains what was loaded and can be loaded again. The export must be identical
/// on different nodes and after a full cluster restart.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn export_round_trips_a_loaded_file() {
    let mut nodes = Nodes::start(3).await;
    let written = file("\"support\"")
        + "[[canned_response]]\nname = \"good day\"\ntext = \"Good day,\\n{{ customer }}.\"\nqueues = [\"support\"]\n\
           [[disposition]]\nname = \"返金\"\n";
    let loaded = load(&nodes.cluster, &written);
    let stdout = String::from_utf8_lossy(&loaded.stdout).into_owned();
    assert!(
        loaded.status.success() && stdout.contains("canned_response `good day`"),
        "{loaded:?}"
    );
    let export = |cluster: &LocalCluster, node| {
        let exported = tenant(cluster, node, &["export", &TENANT.to_string()]);
        assert!(exported.status.success(), "{exported:?}");
        String::from_utf8(exported.stdout).unwrap()
    };
    let first = export(&nodes.cluster, 2);
    for line in [
        "name = \"good day\"",
        "queues = [\"support\"]",
        "name = \"返金\"",
        "name = \"aiko\"",
    ] {
        assert!(first.contains(line), "{line} in {first}");
    }

    let again = load(&nodes.cluster, &first);
    let stdout = String::from_utf8_lossy(&again.stdout).into_owned();
    assert!(again.status.success(), "{again:?}");
    assert!(
        !stdout.contains("canned_response") && stdout.contains("policy version"),
        "reloading the export must change no resource: {stdout}"
    );

    nodes.cluster.kill_all().unwrap();
    for node in nodes.cluster.ids() {
        nodes.cluster.start_node(node).unwrap();
    }
    nodes
        .cluster
        .wait_ready(std::time::Duration::from_secs(60))
        .await
        .unwrap();
    assert_eq!(export(&nodes.cluster, 3), first);
}
