//! Checks the life of a segment on a real cluster: sealing, replication, repair, rewriting after an erasure, and backup.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use serde_json::json;

use super::real_nodes::{Nodes, PLAIN, TENANT, TIMEOUT, token};

/// Returns the objects in a node's directory.
fn objects(nodes: &Nodes, node: u64) -> BTreeSet<PathBuf> {
    let dir = nodes.dir().join(format!("node-{node}/archive/{TENANT}"));
    let files = fs::read_dir(dir)
        .into_iter()
        .flatten()
        .flatten()
        .map(|file| file.path());
    // An unfinished write has a `#` in its name.
    files.filter(|path| !path.to_string_lossy().contains('#')).collect()
}

async fn until(what: &str, timeout: Duration, is_so: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + timeout;
    while !is_so().await {
        assert!(Instant::now() < deadline, "timed out until {what}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Starts and closes a conversation, and returns its ID.
async fn converse(nodes: &Nodes, customer: &str) -> String {
    let token = token("k", Role::Customer, customer);
    let request = json!({ "message": { "text": format!("hello from {customer}") } });
    let (status, started) = nodes.call(Method::POST, "conversations", &token, Some(&request)).await;
    assert_eq!(status, 201, "{started}");
    let id = started["receipt"]["conversation"].as_str().unwrap().to_owned();
    let close = format!("conversations/{id}/close");
    assert_eq!(nodes.call(Method::POST, &close, &token, Some(&json!({}))).await.0, 200);
    id
}

async fn is_readable(nodes: &Nodes, customer: &str, id: &str) -> bool {
    let (path, token) = (
        format!("conversations/{id}/entries"),
        token("k", Role::Customer, customer),
    );
    let (status, entries) = nodes.call(Method::GET, &path, &token, None).await;
    status == 200 && entries.to_string().matches(&format!("hello from {customer}")).count() == 1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn segment_is_replicated_repaired_and_rewritten() {
    let environment = [("KAIWA_CLUSTER__ERASURE_DEADLINE_S", "12")];
    let mut nodes = Nodes::with_tenant_in(3, PLAIN, &environment).await;
    let kaiwa = async |command: &str| nodes.cluster.kaiwa(1, &["archive", command]).await;
    let (hanas, mias) = (converse(&nodes, "hana").await, converse(&nodes, "mia").await);

    // Conversations are sealed only after they have left memory.
    let eviction = Duration::from_millis(routing::limits::EVICT_AFTER_MS);
    until("a segment is sealed", 2 * eviction + TIMEOUT, async || {
        kaiwa("seal").await.unwrap();
        !objects(&nodes, 1).is_empty()
    })
    .await;
    for node in 1..=3 {
        until("the rows are removed", TIMEOUT, async || {
            kaiwa("seal").await.unwrap();
            let metrics = nodes.cluster.metrics(node).await.unwrap();
            !objects(&nodes, node).is_empty() && metrics.sum("kaiwa_archive_rows_removed_total", "") >= 4.0
        })
        .await;
    }
    assert!(is_readable(&nodes, "hana", &hanas).await && is_readable(&nodes, "mia", &mias).await);

    let copy = |node| objects(&nodes, node).pop_first().unwrap();
    let (paths, intact) = ([copy(1), copy(2), copy(3)], fs::read(copy(1)).unwrap());
    let corrupt: Vec<u8> = intact.iter().map(|byte| !byte).collect();
    fs::write(&paths[0], &corrupt).unwrap();
    fs::remove_file(&paths[1]).unwrap();
    kaiwa("scrub").await.unwrap();
    assert!(paths.iter().all(|path| fs::read(path).unwrap() == intact));

    paths.iter().for_each(|path| fs::write(path, &corrupt).unwrap());
    assert!(kaiwa("scrub").await.is_err());
    let name = paths[0].file_name().unwrap().to_str().unwrap();
    assert!(kaiwa("status").await.unwrap().contains(&format!("{name} is corrupt")));
    fs::write(&paths[2], &intact).unwrap();
    until("one restored copy repairs the others", TIMEOUT, async || {
        kaiwa("scrub").await.is_ok()
    })
    .await;

    let before: BTreeSet<_> = (1..=3).flat_map(|node| objects(&nodes, node)).collect();
    nodes.admin(Method::DELETE, "contacts/hana", None).await;
    for node in 1..=3 {
        until("the erased conversation's segment is deleted", TIMEOUT, async || {
            let mut files = before
                .iter()
                .filter(|path| path.starts_with(nodes.dir().join(format!("node-{node}"))));
            files.any(|path| !path.exists())
        })
        .await;
    }
    assert!(is_readable(&nodes, "mia", &mias).await && !is_readable(&nodes, "hana", &hanas).await);

    // This shares the test because a segment takes a minute to come about.
    super::backups::back_up_and_restore_archive(&mut nodes).await;
    assert!((1..=3).all(|node| !objects(&nodes, node).is_empty()));
    assert!(is_readable(&nodes, "mia", &mias).await && !is_readable(&nodes, "hana", &hanas).await);
}
