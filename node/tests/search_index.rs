//! Tests that real nodes keep their search indexes current, and copy or rebuild them.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};

use super::backups::{SECRET, restored};
use super::real_nodes::{Nodes, TENANT, TIMEOUT, token};
use super::tenant_files::file;

async fn start(nodes: &Nodes, customer: &str) {
    let (token, body) = (
        token("ours", Role::Customer, customer),
        json!({"message": {"text": "wisteria"}}),
    );
    let (status, body) = nodes.call(Method::POST, "conversations", &token, Some(&body)).await;
    assert_eq!(status, 201, "{body}");
}

/// Returns the total of the first complete result that a node gives. It must already be current.
async fn total(nodes: &Nodes, node: u64) -> u64 {
    let path = format!("/v1/admin/tenants/{TENANT}/conversations?text=wisteria");
    let until = Instant::now() + TIMEOUT;
    loop {
        match nodes.cluster.admin(node, Method::GET, &path, None).await {
            Ok(page) if page["incomplete"] == false => return page["total"].as_u64().unwrap(),
            other => assert!(Instant::now() < until, "node {node} has no complete index: {other:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_finds_acknowledged_messages_after_a_crash_and_a_reindex() {
    crash_and_reindex(&mut Nodes::with_tenant(3, &file("\"support\"")).await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs OpenSearch: cargo xtask suite history opensearch"]
async fn shared_index_stays_complete_when_each_node_fails() {
    let url = std::env::var("KAIWA_TEST_OPENSEARCH_URL").unwrap();
    let settings = [("KAIWA_SEARCH__OPENSEARCH_URL", url.as_str())];
    let mut nodes = Nodes::with_tenant_in(3, &file("\"support\""), &settings).await;
    crash_and_reindex(&mut nodes).await;
    // Only the leader writes to the index. It is killed before it has indexed the latest conversation.
    for node in 1..=3 {
        start(&nodes, &format!("customer-{node}")).await;
        nodes.cluster.kill(node).unwrap();
        assert_eq!(total(&nodes, node % 3 + 1).await, 3 + node);
        nodes.cluster.start_node(node).unwrap();
        nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
    }
    let status = nodes.admin(Method::GET, "search-index", None).await;
    assert_eq!(status["shared"], true, "{status}");
}

/// Starts three conversations, and checks that all nodes find them after a crash and a rebuild.
async fn crash_and_reindex(nodes: &mut Nodes) {
    for (count, customer) in [(1, "ann"), (2, "bob")] {
        start(nodes, customer).await;
        for node in 1..=3 {
            assert_eq!(total(nodes, node).await, count, "node {node}");
        }
    }

    nodes.cluster.kill(3).unwrap();
    // This waits for a leader, in case the killed node was one.
    assert_eq!(total(nodes, 1).await, 2);
    start(nodes, "eve").await;
    nodes.cluster.start_node(3).unwrap();
    assert_eq!(total(nodes, 3).await, 3);

    let output = Command::new(env!("CARGO_BIN_EXE_kaiwa"))
        .args(["reindex", "--admin", &nodes.cluster.admin_url(3).unwrap()])
        .args(["--key", nodes.cluster.admin_key()])
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&output.stdout);
    assert!(
        output.status.success() && printed.contains("3 conversations"),
        "{output:?}"
    );
    assert_eq!(total(nodes, 3).await, 3);
}

/// The number of conversations in [`with_history`]. Their events make an index worth copying.
const HISTORY: u64 = 40;

/// Starts a cluster with [`HISTORY`] archived conversations. That of `customer-N` has the words `wisteria` and `wordN`.
async fn with_history(count: u64) -> Nodes {
    let file = format!("{}[routing]\nevict_after = \"1s\"\n", file("\"support\""));
    let nodes = Nodes::with_tenant(count, &file).await;
    futures::future::join_all((0..HISTORY).map(|number| add_closed(&nodes, number))).await;
    // A node indexes the conversations that are in memory itself, before it copies an index.
    super::archive::seal(&nodes, HISTORY).await;
    for node in 1..=count {
        assert_eq!(total(&nodes, node).await, HISTORY);
    }
    nodes
}

async fn add_closed(nodes: &Nodes, number: u64) {
    let token = token("ours", Role::Customer, &format!("customer-{number}"));
    let body = json!({"message": {"text": format!("wisteria word{number}")}});
    let (status, started) = nodes.call(Method::POST, "conversations", &token, Some(&body)).await;
    assert_eq!(status, 201, "{started}");
    let id = started["receipt"]["conversation"].as_str().unwrap();
    let close = format!("conversations/{id}/close");
    assert_eq!(nodes.call(Method::POST, &close, &token, Some(&json!({}))).await.0, 200);
}

/// Returns the totals and the sorted IDs that a node finds for several searches.
async fn results(nodes: &Nodes, node: u64) -> Vec<(Value, Vec<String>)> {
    total(nodes, node).await;
    let mut all = Vec::new();
    for text in ["wisteria", "word1*", "%22wisteria%20word7%22", "word0"] {
        let path = format!("/v1/admin/tenants/{TENANT}/conversations?limit=100&text={text}");
        let page = nodes.cluster.admin(node, Method::GET, &path, None).await.unwrap();
        let found = page["conversations"].as_array().unwrap().iter();
        let mut ids: Vec<String> = found
            .map(|one| one["conversation"].as_str().unwrap().to_owned())
            .collect();
        ids.sort_unstable();
        all.push((page["total"].clone(), ids));
    }
    all
}

/// Returns how many indexes a node has copied, and how many conversations it has indexed itself, since it started.
async fn work(nodes: &Nodes, node: u64) -> (u64, u64) {
    let metrics = nodes.metrics(node).await;
    let written = metrics.sum("kaiwa_index_documents_written_total", "kind=\"conversation\"");
    (metrics.sum("kaiwa_index_copies_total", "") as u64, written as u64)
}

/// Checks that a node's results stay the same when it rebuilds its index, which it must do from history.
async fn assert_equals_rebuilt(nodes: &Nodes, node: u64) {
    let (found, conversations) = (results(nodes, node).await, total(nodes, node).await);
    let before = work(nodes, node).await;
    nodes.cluster.kaiwa(node, &["reindex"]).await.unwrap();
    assert_eq!(results(nodes, node).await, found);
    let after = work(nodes, node).await;
    assert!(
        after.0 == before.0 && after.1 >= before.1 + conversations,
        "{before:?} {after:?}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_node_and_damaged_node_copy_the_index_from_a_peer() {
    let mut nodes = with_history(1).await;
    nodes.admin(Method::DELETE, "contacts/customer-0", None).await;
    nodes.cluster.add_non_voting(2).await.unwrap();
    assert_eq!(total(&nodes, 2).await, HISTORY - 1);
    let (copies, written) = work(&nodes, 2).await;
    assert!(copies == 1 && written < HISTORY / 2, "{copies} {written}");
    // The copy follows the feed.
    add_closed(&nodes, HISTORY).await;
    assert_eq!(total(&nodes, 2).await, HISTORY);

    nodes.cluster.kill(2).unwrap();
    let directory = nodes.dir().join(format!("node-2/search/{TENANT}"));
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        let mut bytes = fs::read(&path).unwrap();
        if path.extension().is_some_and(|extension| extension == "pos") && !bytes.is_empty() {
            bytes[0] ^= 1;
            fs::write(&path, bytes).unwrap();
        }
    }
    nodes.cluster.start_node(2).unwrap();
    assert_eq!(total(&nodes, 2).await, HISTORY);
    let (copies, written) = work(&nodes, 2).await;
    assert!(copies == 1 && written < HISTORY / 2, "{copies} {written}");
    let metrics = nodes.metrics(2).await;
    assert_eq!(metrics.sum("kaiwa_storage_repairs_total", "part=\"index\""), 1.0);
    assert_equals_rebuilt(&nodes, 2).await;

    // Neither node waits for the other when both have lost the index.
    nodes.cluster.kill_all().unwrap();
    for node in 1..=2 {
        fs::remove_dir_all(nodes.dir().join(format!("node-{node}/search"))).unwrap();
        nodes.cluster.start_node(node).unwrap();
    }
    assert_eq!((total(&nodes, 1).await, total(&nodes, 2).await), (HISTORY, HISTORY));
}

/// Runs `kaiwa backup`, and returns its output.
async fn backup(nodes: &Nodes, location: &str, command: &[&str]) -> String {
    let mut arguments = vec!["backup"];
    arguments.extend_from_slice(command);
    arguments.extend([location, "--backup-key", SECRET]);
    nodes.cluster.kaiwa(1, &arguments).await.unwrap()
}

/// Returns the index files in a backup location whose names contain `part`.
fn stored(location: &str, part: &str) -> BTreeSet<PathBuf> {
    let list = |dir: &Path| Vec::from_iter(fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()));
    let has = |path: &Path, part: &str| path.file_name().unwrap().to_string_lossy().contains(part);
    let directories = list(Path::new(location)).into_iter().filter(|dir| has(dir, "search-"));
    let files = directories.flat_map(|dir| list(&dir));
    files.filter(|file| has(file, part)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_succeeds_if_the_manifest_of_an_index_cannot_be_written() {
    let nodes = with_history(1).await;
    let location = nodes.dir().join("backup").display().to_string();
    backup(&nodes, &location, &["create"]).await;
    let manifest = stored(&location, ".manifest").pop_first().unwrap();
    fs::remove_file(&manifest).unwrap();
    // The next manifest is named after this log index or a later one. A directory blocks each name.
    let name = manifest.to_str().unwrap().strip_suffix(".manifest").unwrap();
    let (prefix, index) = name.rsplit_once('.').unwrap();
    let index: u64 = index.parse().unwrap();
    for index in index..index + 500 {
        fs::create_dir(format!("{prefix}.{index:020}.manifest")).unwrap();
    }
    let output = backup(&nodes, &location, &["create"]).await;
    assert!(output.contains("search index"), "{output}");
    assert!(stored(&location, ".manifest").iter().all(|path| path.is_dir()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn backup_has_the_index_without_erased_text_and_a_restore_installs_it() {
    let mut nodes = with_history(1).await;
    let location = nodes.dir().join("backup").display().to_string();
    let first = backup(&nodes, &location, &["create"]).await;
    assert!(first.contains("search index") && !first.contains("stored 0"), "{first}");
    let second = backup(&nodes, &location, &["create"]).await;
    assert!(second.contains("stored 0 files"), "{second}");

    // The index's files now hold erased text, so the next backup relies on the earlier checkpoint and the feed.
    nodes.admin(Method::DELETE, "contacts/customer-0", None).await;
    add_closed(&nodes, HISTORY).await;
    let (expected, before) = (results(&nodes, 1).await, stored(&location, ""));
    backup(&nodes, &location, &["create"]).await;
    assert_eq!(stored(&location, ""), before);
    add_closed(&nodes, HISTORY + 1).await;
    restored(&mut nodes, &location, &[1], &[]).await;
    assert_eq!(results(&nodes, 1).await, expected);
    assert!(work(&nodes, 1).await.1 < HISTORY / 2);

    // A full backup has the index purged, and pruning then deletes the files with the erased text.
    let location = nodes.dir().join("second-backup").display().to_string();
    backup(&nodes, &location, &["create"]).await;
    let old_terms = stored(&location, ".term.");
    nodes.admin(Method::DELETE, "contacts/customer-1", None).await;
    backup(&nodes, &location, &["create", "--full"]).await;
    assert_equals_rebuilt(&nodes, 1).await;
    // The first backup's index has text that the restore erases again, so it is not used.
    let list = backup(&nodes, &location, &["list"]).await;
    let first = list.lines().find_map(|line| line.strip_prefix("backup at ")).unwrap();
    restored(&mut nodes, &location, &[1], &["--backup", first]).await;
    assert_eq!(total(&nodes, 1).await, HISTORY - 1);
    assert!(work(&nodes, 1).await.1 >= HISTORY - 1);
    backup(&nodes, &location, &["prune"]).await;
    assert!(!old_terms.is_subset(&stored(&location, ".term.")));
    let counts = [".del.", ".manifest"].map(|part| stored(&location, part).len());
    assert_eq!(counts, [0, 1]);

    // Damage to the index in a backup costs only a rebuild.
    fs::write(stored(&location, ".term.").first().unwrap(), "damaged content").unwrap();
    restored(&mut nodes, &location, &[1], &[]).await;
    assert_eq!(total(&nodes, 1).await, HISTORY - 1);
    assert!(work(&nodes, 1).await.1 >= HISTORY - 1);
}
