//! Checks that erased data disappears from the API immediately. The data, and the seeds of its encryption keys, must
//! later disappear from every node's disk too.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use axum::http::StatusCode;
use cluster::state_machine::ShardId;
use cluster::storage::RowStore;
use cluster::storage::rows::{RowsOpened, SledRows};
use engine::store::tables::Decryptor;
use engine::store::tables::ENTRIES;
use engine::store::tables::conversation_key;
use protocol::token::Role;
use reqwest::Method;
use routing::event::Entry;
use routing::ids::ConversationId;
use routing::platform::keys::{KeyPath, Keys, Seed};
use routing::state::State;
use serde_json::{Value, json};

use super::real_nodes::{Nodes, TENANT, TIMEOUT, token};
use super::tenant_files::file;

/// A distinctive word that the test puts in a message, a customer ID, an address and an attribute, and then searches
/// for on disk.
const WORD: &str = "quetzalcoatlus";
const SHARD: ShardId = ShardId(1);

fn files(dir: &Path, found: &mut Vec<PathBuf>) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        match entry.path() {
            path if path.is_dir() => files(&path, found),
            path => found.push(path),
        }
    }
}

/// Reads every file in a node's data directory, skipping files that are deleted in the meantime.
pub(crate) fn disk(nodes: &Nodes, node: u64) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = Vec::new();
    files(&nodes.dir().join(format!("node-{node}")), &mut found);
    let read = |path: PathBuf| Some((path.clone(), fs::read(path).ok()?));
    found.into_iter().filter_map(read).collect()
}

/// Returns the files that contain any of the byte strings in `wanted`. Each file is scanned only once, because log
/// files are 32 MiB.
pub(crate) fn with(disk: &BTreeMap<PathBuf, Vec<u8>>, wanted: &[&[u8]]) -> Vec<PathBuf> {
    let first_two = |bytes: &[u8]| usize::from(bytes[0]) << 8 | usize::from(bytes[1]);
    let mut begins = vec![false; 1 << 16];
    wanted.iter().for_each(|wanted| begins[first_two(wanted)] = true);
    let has = |bytes: &[u8]| {
        let mut last = 0;
        for (at, byte) in bytes.iter().enumerate() {
            let two = (last << 8 | usize::from(*byte)) & 0xffff;
            last = two & 0xff;
            if begins[two] && at > 0 && wanted.iter().any(|wanted| bytes[at - 1..].starts_with(wanted)) {
                return true;
            }
        }
        false
    };
    let found = disk.iter().filter(|(_, bytes)| has(bytes));
    found.map(|(path, _)| path.clone()).collect()
}

/// Returns the test tenant's encryption keys from each snapshot file in `disk`.
fn keys(disk: &BTreeMap<PathBuf, Vec<u8>>) -> Vec<Keys> {
    let snapshots = disk
        .iter()
        .filter(|(path, _)| path.extension().is_some_and(|kind| kind == "snapshot"));
    let state = |bytes: &Vec<u8>| {
        let begin = bytes.windows(6).position(|six| six == b"kaiwaS")?;
        State::read(&mut &bytes[begin..]).ok()
    };
    let states = snapshots.filter_map(|(_, bytes)| state(bytes));
    states
        .filter_map(|state| Some(Keys::clone(state.tenant(TENANT)?.keys())))
        .collect()
}

/// Returns the encryption key at `leaf` in the key derivation tree, and every ancestor seed that could be used to
/// derive it again.
fn leading_to(keys: &Keys, leaf: KeyPath) -> Vec<Seed> {
    let above = (0..128).filter(|bit| 1_u128 << bit >= leaf.0 & leaf.0.wrapping_neg());
    let above = above.map(|bit| {
        let marker: u128 = 1 << bit;
        KeyPath(leaf.0 & !(marker | (marker - 1)) | marker)
    });
    above.filter_map(|place| keys.key(place)).collect()
}

/// Decrypts a conversation's entries from the database of a stopped node with `keys`, and returns their `Debug` output.
fn decrypted_entries(nodes: &Nodes, node: u64, keys: Keys, conversation: ConversationId) -> Vec<String> {
    let dir = nodes.dir().join(format!("node-{node}")).join("rows");
    let Ok(RowsOpened::Ready(rows)) = SledRows::open(&dir) else {
        panic!("cannot open the database of node {node}");
    };
    let from = conversation_key(TENANT, conversation);
    let until = conversation_key(TENANT, ConversationId(conversation.0 + 1));
    let found = rows.scan(SHARD, ENTRIES, &from, &until, 100).unwrap();
    let decryptor = Decryptor::new(keys.into());
    let entries = found
        .iter()
        .filter_map(|(_, row)| decryptor.open::<Entry>(row).unwrap());
    entries.map(|entry| format!("{entry:?}")).collect()
}

async fn until(what: &str, mut is_so: impl FnMut() -> Result<(), String>) {
    let deadline = Instant::now() + 10 * TIMEOUT;
    while let Err(why) = is_so() {
        assert!(Instant::now() < deadline, "{what}: {why}");
        tokio::time::sleep(Duration::from_millis(500)).await;
    }
}

/// A webhook receiver that is unavailable until `is_up` is set.
#[derive(Default)]
struct Receiver {
    is_up: AtomicBool,
    refused: Mutex<String>,
    accepted: Mutex<String>,
}

impl Receiver {
    /// Starts a receiver and subscribes it to all events as the webhook `all`.
    async fn subscribe(nodes: &Nodes) -> Arc<Self> {
        let receiver = Arc::new(Self::default());
        let shared = receiver.clone();
        let receive = move |body: String| {
            let (bodies, status) = match shared.is_up.load(Ordering::Relaxed) {
                true => (&shared.accepted, StatusCode::NO_CONTENT),
                false => (&shared.refused, StatusCode::SERVICE_UNAVAILABLE),
            };
            bodies.lock().unwrap().push_str(&body);
            std::future::ready(status)
        };
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}/", listener.local_addr().unwrap());
        let router = axum::Router::new().fallback(receive);
        tokio::spawn(async move { axum::serve(listener, router).await });
        let changes = json!({ "changes": [
            { "kind": "secret", "name": "hook", "resource": { "value": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw" } },
            { "kind": "webhook", "name": "all", "resource": { "url": url, "secrets": ["hook"] } },
        ]});
        nodes.admin(Method::POST, "resources", Some(changes)).await;
        receiver
    }

    /// Waits for the event that reports the erasure, and returns all events accepted since the previous call.
    async fn take_until_erasure(&self) -> String {
        until("the erasure is delivered", || {
            let accepted = self.accepted.lock().unwrap();
            match accepted.contains("conversation.erased") {
                true => Ok(()),
                false => Err(accepted.clone()),
            }
        })
        .await;
        std::mem::take(&mut *self.accepted.lock().unwrap())
    }
}

/// Erases one contact and redacts a message of another, while a webhook is behind. Then looks for the marker in the
/// API, webhooks, logs, the data directory and a new backup, and tries to decrypt what is left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_and_redacted_text_is_found_nowhere() {
    let environment = [("KAIWA_CLUSTER__ERASURE_DEADLINE_S", "12")];
    let mut nodes = Nodes::with_tenant_in(1, &file("\"support\""), &environment).await;
    let receiver = Receiver::subscribe(&nodes).await;
    let hana = format!("hana-{WORD}");
    let start = async |customer: &str, text: String| {
        let (token, request) = (
            token("ours", Role::Customer, customer),
            json!({ "message": { "text": text } }),
        );
        let (status, started) = nodes.call(Method::POST, "conversations", &token, Some(&request)).await;
        assert_eq!(status, 201, "{started}");
        let id: ConversationId = started["receipt"]["conversation"].as_str().unwrap().parse().unwrap();
        (id, token)
    };
    let (erased, hanas) = start(&hana, format!("my {WORD} is ill")).await;
    let (redacted, mias) = start("mia", format!("the password is {WORD}")).await;
    let url = format!(
        "{}/v1/conversations/{erased}/files?name={WORD}.txt",
        nodes.cluster.api_url(1).unwrap()
    );
    let upload = nodes.http.post(url).bearer_auth(&hanas).body(WORD.repeat(10_000));
    upload.send().await.unwrap().error_for_status().unwrap();
    let close = format!("conversations/{erased}/close");
    assert_eq!(nodes.call(Method::POST, &close, &hanas, Some(&json!({}))).await.0, 200);
    until("the webhook has queued the marker", || {
        let is_queued = receiver.refused.lock().unwrap().contains(WORD);
        is_queued.then_some(()).ok_or_else(String::new)
    })
    .await;
    let mut old_keys = None;
    until("a snapshot has the keys", || {
        old_keys = keys(&disk(&nodes, 1)).into_iter().find(Keys::any);
        old_keys.as_ref().map(drop).ok_or_else(String::new)
    })
    .await;
    let old_keys = old_keys.unwrap();
    let first_event = nodes.admin(Method::GET, "feed", None).await["events"][0]["id"].clone();

    let transcript = format!("conversations/{redacted}/entries");
    let (_, entries) = nodes.call(Method::GET, &transcript, &mias, None).await;
    let mut entries = entries["entries"].as_array().unwrap().iter();
    let seq = entries.find(|entry| entry.to_string().contains(WORD)).unwrap()["seq"]
        .as_u64()
        .unwrap();
    let key = json!({ "name": "privacy", "scopes": ["data:erase", "conversations:read"] });
    let key = nodes.admin(Method::POST, "api-keys", Some(key)).await;
    let key = key["secret"].as_str().unwrap();
    let (redact, request) = (format!("{transcript}/{seq}/redact"), json!({ "substrings": [WORD] }));
    let (status, answer) = nodes.call(Method::POST, &redact, key, Some(&request)).await;
    assert_eq!(status, 200, "{answer}");
    nodes.admin(Method::DELETE, &format!("contacts/{hana}"), None).await;

    receiver.is_up.store(true, Ordering::Relaxed);
    let mut texts = vec![receiver.take_until_erasure().await];
    let replay = json!({ "after": first_event });
    nodes.admin(Method::POST, "webhooks/all/replay", Some(replay)).await;
    texts.push(receiver.take_until_erasure().await);
    for path in ["feed", "contacts", "contacts/mia/export", "webhooks/all/deliveries"] {
        texts.push(nodes.admin(Method::GET, path, None).await.to_string());
    }
    let (status, found) = nodes.call(Method::GET, "search?text=password", key, None).await;
    assert!(status == 200 && found.to_string().contains("[redacted]"), "{found}");
    texts.push(found.to_string());
    texts.push(fs::read_to_string(nodes.dir().join("node-1.log")).unwrap());
    for text in texts {
        assert!(!text.contains(WORD), "{text}");
    }
    let deadline = Instant::now() + TIMEOUT;
    while nodes.admin(Method::GET, "disk-usage", None).await["files"]["bytes"] != 0 {
        assert!(Instant::now() < deadline, "the file is still stored");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    let leaves = [
        KeyPath::conversation(erased),
        KeyPath::message(erased, seq),
        KeyPath::message(redacted, seq),
    ];
    let seeds: Vec<_> = leaves.iter().flat_map(|leaf| leading_to(&old_keys, *leaf)).collect();
    let wanted: Vec<&[u8]> = seeds.iter().map(|seed| &seed[..]).chain([WORD.as_bytes()]).collect();
    let backup = nodes.dir().join("backup");
    let create = ["backup", "create", backup.to_str().unwrap()];
    nodes.cluster.kaiwa(1, &create).await.unwrap();
    let mut paths = Vec::new();
    files(&backup, &mut paths);
    let backup: BTreeMap<_, _> = paths
        .into_iter()
        .map(|path| (path.clone(), fs::read(path).unwrap()))
        .collect();
    assert!(!with(&backup, &[b"kaiwaS"]).is_empty(), "the backup must be searchable");
    assert_eq!(with(&backup, &wanted), [] as [PathBuf; 0]);
    until("nothing is left", || match &with(&disk(&nodes, 1), &wanted)[..] {
        [] => Ok(()),
        left => Err(format!("{left:?}")),
    })
    .await;

    // The redacted row is still there, but only the destroyed key can decrypt it. The erased rows may be gone already.
    nodes.cluster.stop(1).await.unwrap();
    let remaining = keys(&disk(&nodes, 1));
    assert!(!remaining.is_empty());
    for conversation in [erased, redacted] {
        let has_word = |keys: &Keys| {
            let entries = decrypted_entries(&nodes, 1, keys.clone(), conversation);
            entries.iter().any(|entry| entry.contains(WORD))
        };
        assert!(conversation == erased || has_word(&old_keys));
        assert!(!remaining.iter().any(has_word));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn erased_data_is_removed_from_every_disk() {
    let environment = [("KAIWA_CLUSTER__ERASURE_DEADLINE_S", "24")];
    let mut nodes = Nodes::with_tenant_in(3, &file("\"support\""), &environment).await;
    let hana = format!("hana-{WORD}");
    let (ours, admin) = (token("ours", Role::Customer, &hana), format!("contacts/{hana}"));
    let start = json!({ "message": { "text": format!("my {WORD} is ill") }, "attributes": { "pet": WORD } });
    let (status, begun) = nodes.call(Method::POST, "conversations", &ours, Some(&start)).await;
    assert_eq!(status, 201, "{begun}");
    let conversation = begun["receipt"]["conversation"].as_str().unwrap().to_owned();
    let news = json!({ "customers": [{
        "customer": hana,
        "update": { "add_addresses": [{ "channel": "email", "address": format!("{WORD}@example.org") }] },
    }]});
    nodes.admin(Method::POST, "contacts", Some(news)).await;
    let other = token("ours", Role::Customer, "mia");
    let kept = json!({ "message": { "text": "my cat is well" } });
    let (_, kept) = nodes.call(Method::POST, "conversations", &other, Some(&kept)).await;
    let kept = kept["receipt"]["conversation"].as_str().unwrap().to_owned();

    // Before the erasure, every node has a snapshot with the customer's ID and the key that decrypts the rows.
    let id: ConversationId = conversation.parse().unwrap();
    let leaf = KeyPath::conversation(id);
    let mut seeds = Vec::new();
    until("the word and its key are on every disk", || {
        let read = nodes.cluster.ids().into_iter().map(|node| disk(&nodes, node));
        for (disk, node) in read.zip(1..) {
            let keys = keys(&disk);
            let key = keys.iter().find(|keys| keys.key(leaf).is_some());
            let key = key.ok_or_else(|| format!("node {node} has no snapshot with the key"))?;
            seeds = leading_to(key, leaf);
            if with(&disk, &[WORD.as_bytes()]).is_empty() {
                return Err(format!("no file on node {node} contains the word"));
            }
        }
        Ok(())
    })
    .await;
    assert!(seeds.len() > 100, "{}", seeds.len());
    let away = 3;
    nodes.cluster.stop(away).await.unwrap();
    let keys_then = keys(&disk(&nodes, away)).pop().unwrap();
    let rows = decrypted_entries(&nodes, away, keys_then, id);
    assert!(rows.iter().any(|entry| entry.contains(WORD)), "{rows:?}");

    // Erase the contact while one node is down.
    let path = format!("/v1/admin/tenants/{TENANT}/{admin}");
    let refused = nodes.cluster.admin(1, Method::DELETE, &path, None).await;
    assert!(format!("{refused:?}").contains("conversation_open"), "{refused:?}");
    let closing = format!("conversations/{conversation}/close");
    let (status, closed) = nodes.call(Method::POST, &closing, &ours, Some(&json!({}))).await;
    assert_eq!(status, 200, "{closed}");
    let forgotten = nodes.cluster.admin(1, Method::DELETE, &path, None).await.unwrap();
    assert_eq!(
        json!([forgotten["conversations"], forgotten["customers"]]),
        json!([1, [hana]])
    );
    let look = |of: &str| format!("conversations/{of}/entries");
    let (status, _) = nodes.call(Method::GET, &look(&conversation), &ours, None).await;
    assert_eq!(status, 404);
    let unknown: Result<Value, _> = nodes.cluster.admin(1, Method::GET, &path, None).await;
    assert!(format!("{unknown:?}").contains("unknown_customer"), "{unknown:?}");

    // The data must disappear from the running nodes, stay gone after a restart, and disappear from the node that was
    // down.
    let wanted: Vec<&[u8]> = seeds.iter().map(|seed| &seed[..]).chain([WORD.as_bytes()]).collect();
    let clean = |nodes: &Nodes, node| match &with(&disk(nodes, node), &wanted)[..] {
        [] => Ok(()),
        left => Err(format!("node {node}: {left:?}")),
    };
    for node in [1, 2] {
        until("nothing is left", || clean(&nodes, node)).await;
    }
    nodes.cluster.kill(2).unwrap();
    nodes.cluster.start_node(2).unwrap();
    nodes.cluster.start_node(away).unwrap();
    nodes.cluster.wait_ready(2 * TIMEOUT).await.unwrap();
    for node in nodes.cluster.ids() {
        until("nothing is left after a restart", || clean(&nodes, node)).await;
    }
    // Other customers are unaffected, and the erased customer can start a new conversation.
    let (status, messages) = nodes.call(Method::GET, &look(&kept), &other, None).await;
    assert!(
        status == 200 && messages.to_string().contains("my cat is well"),
        "{messages}"
    );
    let (status, again) = nodes.call(Method::POST, "conversations", &ours, Some(&json!({}))).await;
    assert_eq!(status, 201, "{again}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_rows_and_the_index_of_a_deleted_tenant_are_removed() {
    let mut nodes = Nodes::with_tenant(1, &file("\"support\"")).await;
    let (hana, start) = (
        token("ours", Role::Customer, "hana"),
        json!({ "message": { "text": WORD } }),
    );
    assert_eq!(
        nodes.call(Method::POST, "conversations", &hana, Some(&start)).await.0,
        201
    );
    let deadline = Instant::now() + TIMEOUT;
    while nodes.admin(Method::GET, "disk-usage", None).await["entries"]["records"] == 0 {
        assert!(Instant::now() < deadline, "the transcript is not stored");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }

    let index = nodes.dir().join("node-1").join("search").join(TENANT.to_string());
    until("the index exists", || {
        index.exists().then_some(()).ok_or_else(String::new)
    })
    .await;

    let path = format!("/v1/admin/tenants/{TENANT}?confirm=ours");
    nodes.cluster.admin(1, Method::DELETE, &path, None).await.unwrap();
    until("the index is removed", || {
        (!index.exists()).then_some(()).ok_or_else(String::new)
    })
    .await;
    until("the rows are removed", || {
        let log = fs::read_to_string(nodes.dir().join("node-1.log")).unwrap();
        log.contains("removed a deleted tenant's rows").then_some(()).ok_or(log)
    })
    .await;
    nodes.cluster.stop(1).await.unwrap();
    let Ok(RowsOpened::Ready(rows)) = SledRows::open(&nodes.dir().join("node-1").join("rows")) else {
        panic!("cannot open the database");
    };
    for table in 1..=u8::MAX {
        let (records, _) = rows.count(SHARD, table, &TENANT.0.to_be_bytes()).unwrap();
        assert_eq!(records, 0, "table {table}");
    }
}
