//! Checks the life of a segment on real nodes: sealing, replication, repair, rewriting, expiry and backup.

use std::collections::BTreeSet;
use std::fs;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use protocol::token::{Role, unix_now_s};
use reqwest::Method;
use routing::ids::TenantId;
use serde_json::{Value, json};

use super::real_nodes::{Nodes, PLAIN, TENANT, TIMEOUT, token};

/// Starts a cluster that evicts closed conversations after a second, and deletes replaced objects after two.
pub(super) async fn start(nodes: u64) -> Nodes {
    let file = format!("{PLAIN}\n[routing]\nevict_after = \"1s\"\n");
    Nodes::with_tenant_in(nodes, &file, &[("KAIWA_CLUSTER__ERASURE_DEADLINE_S", "8")]).await
}

fn directory(nodes: &Nodes, node: u64) -> PathBuf {
    nodes.dir().join(format!("node-{node}/archive/{TENANT}"))
}

/// Returns the objects in a node's directory.
pub(super) fn objects(nodes: &Nodes, node: u64) -> BTreeSet<PathBuf> {
    let files = fs::read_dir(directory(nodes, node)).into_iter().flatten().flatten();
    // An unfinished write has a `#` in its name.
    let complete = files.filter(|file| !file.file_name().to_string_lossy().contains('#'));
    complete.map(|file| file.path()).collect()
}

async fn until(what: &str, is_so: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !is_so().await {
        assert!(Instant::now() < deadline, "timed out until {what}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

/// Seals until the archive has `count` conversations and no node has a transcript in its database.
pub(super) async fn seal(nodes: &Nodes, count: u64) {
    let (path, empty) = (format!("/v1/admin/tenants/{TENANT}/disk-usage"), json!({}));
    for node in nodes.cluster.ids() {
        until("the conversations are archived", async || {
            let sealed = nodes
                .cluster
                .admin(node, Method::POST, "/v1/admin/archive/seal", Some(&empty))
                .await;
            let usage = nodes
                .cluster
                .admin(node, Method::GET, &path, None)
                .await
                .unwrap_or_default();
            let archived = usage["archived_conversations"]["records"].as_u64();
            sealed.is_ok() && archived >= Some(count) && usage["entries"]["records"] == 0
        })
        .await;
    }
}

/// Kills and restarts a cluster of one node, which empties its caches.
async fn restart(nodes: &mut Nodes) {
    nodes.cluster.kill(1).unwrap();
    nodes.cluster.start_node(1).unwrap();
    nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
}

/// Starts and closes a conversation, and returns its ID.
pub(super) async fn converse(nodes: &Nodes, customer: &str) -> String {
    let token = token("k", Role::Customer, customer);
    let request = json!({ "message": { "text": format!("hello from {customer}") } });
    let (status, started) = nodes.call(Method::POST, "conversations", &token, Some(&request)).await;
    assert_eq!(status, 201, "{started}");
    let id = started["receipt"]["conversation"].as_str().unwrap().to_owned();
    let close = format!("conversations/{id}/close");
    assert_eq!(nodes.call(Method::POST, &close, &token, Some(&json!({}))).await.0, 200);
    id
}

async fn transcript(nodes: &Nodes, customer: &str, id: &str) -> (u16, Value) {
    let (path, token) = (
        format!("conversations/{id}/entries"),
        token("k", Role::Customer, customer),
    );
    nodes.call(Method::GET, &path, &token, None).await
}

pub(super) async fn is_readable(nodes: &Nodes, customer: &str, id: &str) -> bool {
    let (status, entries) = transcript(nodes, customer, id).await;
    status == 200 && entries.to_string().matches(&format!("hello from {customer}")).count() == 1
}

/// Returns the number of conversations that contain `word`, or `None` if the index is unavailable or incomplete.
async fn search(nodes: &Nodes, word: &str) -> Option<u64> {
    let path = format!("/v1/admin/tenants/{TENANT}/conversations?text={word}");
    let page = nodes.cluster.admin(1, Method::GET, &path, None).await.ok()?;
    page["total"].as_u64().filter(|_| page["incomplete"] == false)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn segment_is_replicated_repaired_rewritten_and_restored() {
    let mut nodes = start(3).await;
    let kaiwa = async |command: &str| nodes.cluster.kaiwa(1, &["archive", command]).await;
    let (hanas, mias) = (converse(&nodes, "hana").await, converse(&nodes, "mia").await);
    seal(&nodes, 2).await;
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
    until("one restored copy repairs the others", async || {
        kaiwa("scrub").await.is_ok()
    })
    .await;

    let before = [1, 2, 3].map(|node| objects(&nodes, node));
    nodes.admin(Method::DELETE, "contacts/hana", None).await;
    until("every node deletes the erased conversation's segment", async || {
        before.iter().all(|files| files.iter().any(|path| !path.exists()))
    })
    .await;
    assert!(is_readable(&nodes, "mia", &mias).await && !is_readable(&nodes, "hana", &hanas).await);

    super::backups::back_up_and_restore_archive(&mut nodes).await;
    assert!((1..=3).all(|node| !objects(&nodes, node).is_empty()));
    assert!(is_readable(&nodes, "mia", &mias).await && !is_readable(&nodes, "hana", &hanas).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redaction_replaces_the_segment() {
    let mut nodes = start(1).await;
    let id = converse(&nodes, "hana").await;
    seal(&nodes, 1).await;
    let before = objects(&nodes, 1);

    let (_, page) = transcript(&nodes, "hana", &id).await;
    let mut entries = page["entries"].as_array().unwrap().iter();
    let seq = &entries.find(|entry| entry.to_string().contains("hello")).unwrap()["seq"];
    let key = json!({ "name": "privacy", "scopes": ["data:erase", "conversations:read"] });
    let key = nodes.admin(Method::POST, "api-keys", Some(key)).await;
    let (path, body) = (
        format!("conversations/{id}/entries/{seq}/redact"),
        json!({ "substrings": ["hello"] }),
    );
    let (status, receipt) = nodes
        .call(Method::POST, &path, key["secret"].as_str().unwrap(), Some(&body))
        .await;
    assert_eq!(status, 200, "{receipt}");
    until("the old segment is deleted", async || {
        before.iter().any(|path| !path.exists())
    })
    .await;
    seal(&nodes, 1).await;

    restart(&mut nodes).await;
    let text = transcript(&nodes, "hana", &id).await.1.to_string();
    assert!(
        text.contains("[redacted] from hana") && !text.contains("hello"),
        "{text}"
    );
    until("only the remaining words are found", async || {
        (search(&nodes, "hello").await, search(&nodes, "from").await) == (Some(0), Some(1))
    })
    .await;
}

/// Imports a conversation of 30 days ago, and returns its ID. `order` sorts it among the others of that day. Its text does
/// not compress well, so its segment is by far the largest object.
async fn import_old(nodes: &Nodes, customer: &str, order: u64) -> String {
    let word = |n: u64| format!("{:x} ", n.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    let text: String = (1..1500).map(word).collect();
    let at_ms = (unix_now_s() / 86_400 - 30) * 86_400_000 + order;
    let old = json!({
        "external_id": customer, "contact": { "id": customer }, "started_at_ms": at_ms, "closed_at_ms": at_ms + 1000,
        "messages": [{ "author": "customer", "at_ms": at_ms, "text": format!("hello from {customer} wisteria {text}") }],
    });
    let url = nodes.cluster.admin_url(1).unwrap() + &protocol::import::path(TENANT);
    let import = nodes.http.post(url).bearer_auth(nodes.cluster.admin_key());
    let import = import.header("content-type", protocol::import::MEDIA_TYPE);
    let response = import.body(format!("{old}\n")).send().await.unwrap();
    let report: Value = response.error_for_status().unwrap().json().await.unwrap();
    report["results"][0]["conversation"].as_str().unwrap().to_owned()
}

/// Adds a retention rule that expires the conversations of [`import_old`].
async fn expire_old(nodes: &Nodes) {
    let rule = json!({ "retention_days": 7 });
    nodes
        .admin(Method::PUT, "resources/retention_rule/week", Some(rule))
        .await;
    // A new tenant makes the leader apply the rules at once, instead of within a minute. So would a restart, but a
    // segment that expires just as the node starts may be left to the much later search for unused objects.
    let file = nodes.dir().join("other.toml");
    let other = "[tenant]\nname = \"other\"\n[[queue]]\nname = \"general\"\n[fallback]\nqueues = [\"general\"]\n";
    fs::write(&file, other).unwrap();
    nodes.cluster.load_tenant(&file, TenantId(TENANT.0 + 1)).unwrap();
}

fn largest_object(nodes: &Nodes, node: u64) -> PathBuf {
    let bytes = |path: &PathBuf| path.metadata().map_or(0, |file| file.len());
    objects(nodes, node).into_iter().max_by_key(bytes).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn held_conversation_outlives_its_expired_segment() {
    let mut nodes = start(1).await;
    import_old(&nodes, "ann", 1).await;
    let held = import_old(&nodes, "bob", 2).await;
    import_old(&nodes, "cy", 3).await;
    seal(&nodes, 3).await;
    let segment = largest_object(&nodes, 1);
    let key = json!({ "name": "legal", "scopes": ["data:erase", "conversations:read"] });
    let key = nodes.admin(Method::POST, "api-keys", Some(key)).await;
    let (path, reason) = (format!("conversations/{held}/hold"), json!({ "reason": "case 7" }));
    let (status, hold) = nodes
        .call(Method::PUT, &path, key["secret"].as_str().unwrap(), Some(&reason))
        .await;
    assert_eq!(status, 200, "{hold}");

    expire_old(&nodes).await;
    until("the segment is replaced", async || !segment.exists()).await;
    until("only the held conversation is found", async || {
        search(&nodes, "wisteria").await == Some(1)
    })
    .await;
    restart(&mut nodes).await;
    assert!(is_readable(&nodes, "bob", &held).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_segment_blocks_neither_backups_nor_retention() {
    let mut nodes = start(3).await;
    let (lost, recent) = (import_old(&nodes, "ann", 0).await, converse(&nodes, "mia").await);
    seal(&nodes, 2).await;
    let copies = [1, 2, 3].map(|node| largest_object(&nodes, node));
    copies.iter().for_each(|copy| fs::remove_file(copy).unwrap());
    let name = copies[0].file_name().unwrap().to_str().unwrap();

    super::backups::back_up_and_restore_without(&mut nodes, name).await;
    assert!(is_readable(&nodes, "mia", &recent).await);
    assert_eq!(transcript(&nodes, "ann", &lost).await.1["code"], "archive_corrupt");
    let is_reported = async || {
        nodes
            .cluster
            .kaiwa(1, &["archive", "status"])
            .await
            .unwrap()
            .contains(name)
    };
    until("the segment is reported", &is_reported).await;
    let error = nodes.cluster.kaiwa(1, &["reindex"]).await.unwrap_err();
    assert!(format!("{error:#}").contains("is incomplete"), "{error:#}");

    expire_old(&nodes).await;
    until("the segment has expired", async || !is_reported().await).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retention_frees_the_space() {
    let nodes = start(1).await;
    import_old(&nodes, "ann", 0).await;
    let recent = converse(&nodes, "mia").await;
    seal(&nodes, 2).await;
    until("the old conversation is found", async || {
        search(&nodes, "wisteria").await == Some(1)
    })
    .await;
    let bytes = |nodes: &Nodes| -> u64 {
        let files = objects(nodes, 1).into_iter().filter_map(|path| path.metadata().ok());
        files.map(|file| file.len()).sum()
    };
    let before = bytes(&nodes);

    expire_old(&nodes).await;
    until("the expired segment is deleted", async || {
        bytes(&nodes) + 8_000 < before
    })
    .await;
    until("the old conversation is not found", async || {
        search(&nodes, "wisteria").await == Some(0)
    })
    .await;
    assert!(is_readable(&nodes, "mia", &recent).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_node_votes_before_it_has_the_objects_and_no_other_node_is_removed() {
    let mut nodes = start(3).await;
    let id = converse(&nodes, "hana").await;
    seal(&nodes, 1).await;
    nodes.cluster.prepare(4).unwrap();
    nodes.cluster.start_node(4).unwrap();
    nodes.cluster.wait_live(TIMEOUT).await.unwrap();
    // A file in the place of the tenant's directory keeps the node from storing objects.
    let obstacle = directory(&nodes, 4);
    fs::create_dir_all(obstacle.parent().unwrap()).unwrap();
    fs::write(&obstacle, "").unwrap();

    let is_voter = async |node: u64| {
        let status = nodes.cluster.status(1).await.unwrap();
        status.replica(1).unwrap().voters.contains(&node)
    };
    let failures = async || {
        let metrics = nodes.cluster.metrics(4).await.unwrap();
        metrics.sum("kaiwa_archive_errors_total", "fetch")
    };
    let assert_complete = || {
        for original in objects(&nodes, 1) {
            let copy = obstacle.join(original.file_name().unwrap());
            assert_eq!(fs::read(copy).unwrap(), fs::read(original).unwrap());
        }
    };
    let address = nodes.cluster.cluster_address(4).unwrap().to_string();
    let add = async {
        let arguments = ["cluster", "add-node", "4", &address];
        nodes.cluster.kaiwa(1, &arguments).await.unwrap();
        assert_complete();
    };
    let remove = async {
        until("the node votes", async || is_voter(4).await).await;
        let arguments = ["cluster", "remove-node", "3"];
        nodes.cluster.kaiwa(1, &arguments).await.unwrap();
        assert_complete();
    };
    let observe = async {
        until("the node votes", async || is_voter(4).await).await;
        let before = failures().await;
        until("the node fails to fetch again", async || failures().await > before).await;
        assert!(is_voter(3).await && is_readable(&nodes, "hana", &id).await);
        fs::remove_file(&obstacle).unwrap();
    };
    tokio::join!(add, remove, observe);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn deleted_index_is_rebuilt_from_the_archive_while_the_node_serves() {
    let nodes = start(1).await;
    converse(&nodes, "hana").await;
    seal(&nodes, 1).await;
    until("the conversation is found", async || {
        search(&nodes, "hello").await == Some(1)
    })
    .await;

    let indexes = fs::read_dir(nodes.dir().join("node-1/search")).unwrap();
    let indexes: Vec<_> = indexes.map(|index| index.unwrap().path()).collect();
    assert!(!indexes.is_empty());
    for index in indexes {
        // A checkpoint may add a file while the directory is being deleted.
        until("the index is deleted", async || fs::remove_dir_all(&index).is_ok()).await;
    }
    let id = converse(&nodes, "mia").await;
    assert!(is_readable(&nodes, "mia", &id).await);
    until("the index is rebuilt", async || {
        search(&nodes, "hello").await == Some(2)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_archive_and_index_are_rebuilt_after_a_restart() {
    let mut nodes = start(3).await;
    let id = converse(&nodes, "hana").await;
    seal(&nodes, 1).await;
    until("the conversation is found", async || {
        search(&nodes, "hello").await == Some(1)
    })
    .await;

    nodes.cluster.kill(1).unwrap();
    for part in ["archive", "search"] {
        fs::remove_dir_all(nodes.dir().join("node-1").join(part)).unwrap();
    }
    nodes.cluster.start_node(1).unwrap();
    nodes.cluster.wait_ready(TIMEOUT).await.unwrap();
    until("the segment is fetched", async || !objects(&nodes, 1).is_empty()).await;
    until("the index is rebuilt", async || {
        search(&nodes, "hello").await == Some(1)
    })
    .await;
    assert!(is_readable(&nodes, "hana", &id).await);
}
