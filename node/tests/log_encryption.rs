//! Checks that what customers write never reaches a node's disk unencrypted.

use std::path::Path;

use protocol::token::Role;
use reqwest::Method;
use serde_json::json;

use super::erasure::{disk, with};
use super::real_nodes::{Nodes, PLAIN, Socket, TENANT, token};

const MARKER: &str = "pachycephalosaurus";
const CHANNEL: &str = r#"
[[secret]]
name = "gateway key"
value = "…"

[[channel]]
name = "gateway"
channel = "gateway"

[channel.http]
secrets = { key = "gateway key" }
signature = { header = "x-key", algorithm = "secret", secret = "key" }
receive = { id = "event.id", from = "event.from", text = "event.text" }
send = { url = "'https://gateway.example/'", body = "{'to': to, 'text': text}" }
"#;
const WEBHOOK_SECRET: &str = "a-secret-for-tests-only";

/// The search index holds the words of messages by design.
fn is_search_index(path: &Path) -> bool {
    path.iter().any(|part| part == "index" || part == "search")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn acknowledged_messages_are_in_no_file_as_plaintext() {
    let channel = CHANNEL.replace("value = \"…\"", &format!("value = \"{WEBHOOK_SECRET}\""));
    let nodes = Nodes::with_tenant(1, &format!("{PLAIN}\n{channel}")).await;
    let api = nodes.cluster.api_url(1).unwrap();
    let text = |way: &str| format!("{MARKER} by {way}");

    let hana = token("k", Role::Customer, "hana");
    let mut socket = Socket::greeted(&nodes.cluster, 1, &hana).await;
    let first = json!({"text": text("first message")});
    let start = json!({"v": 1, "type": "start", "id": 1, "number": 1, "message": first});
    let started = socket.request(&start).await;
    let chat = started["conversation"].as_str().unwrap();
    let body = json!({"text": text("chat")});
    let message = json!({"v": 1, "type": "message", "id": 2, "number": 2, "conversation": chat, "body": body});
    socket.request(&message).await;

    let upload = nodes
        .http
        .post(format!("{api}/v1/conversations/{chat}/files?name={MARKER}.txt"));
    let upload = upload.bearer_auth(&hana).body(text("file"));
    upload.send().await.unwrap().error_for_status().unwrap();

    let mia = token("k", Role::Customer, "mia");
    let start = json!({"message": {"text": text("REST")}});
    let (status, started) = nodes.call(Method::POST, "conversations", &mia, Some(&start)).await;
    assert_eq!(status, 201, "{started}");

    let update = json!({"id": "1", "from": "kai", "text": text("channel")});
    let webhook = nodes.http.post(format!("{api}/v1/channels/{TENANT}/gateway"));
    let webhook = webhook.header("x-key", WEBHOOK_SECRET);
    webhook.json(&update).send().await.unwrap().error_for_status().unwrap();

    let mut files = disk(&nodes, 1);
    files.retain(|path, _| !is_search_index(path.strip_prefix(nodes.dir()).unwrap()));
    let found = with(&files, &[MARKER.as_bytes()]);
    assert!(found.is_empty(), "{found:?}");
    // The tenant's name is not encrypted, so this shows that the search can succeed.
    assert!(!with(&files, &[b"plain"]).is_empty());

    let boss = token("k", Role::Supervisor, "boss");
    let (_, page) = nodes.call(Method::GET, "conversations", &boss, None).await;
    let mut transcripts = String::new();
    for conversation in page["conversations"].as_array().unwrap() {
        let id = conversation["conversation"].as_str().unwrap();
        let path = format!("conversations/{id}/entries");
        transcripts += &nodes.call(Method::GET, &path, &boss, None).await.1.to_string();
    }
    for way in ["first message", "chat", "REST", "channel"] {
        assert!(transcripts.contains(&text(way)), "{way}: {transcripts}");
    }
}
