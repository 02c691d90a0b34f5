//! Checks that text matched by a redaction rule is never written to disk. A rule must take effect on every node as soon
//! as it is saved. It must cover REST and WebSocket messages, including the one that starts a conversation.

use std::fs;
use std::path::Path;
use std::time::Duration;

use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};

use super::real_nodes::{Nodes, Socket, token};
use super::tenant_files::file;

const SUE: &str = "[[agent]]\nname = \"sue\"\nrole = \"supervisor\"\nqueues = []\nchannels = {}\n";
/// A test card number that appears nowhere else, so that the nodes' files can be searched for it.
const CARD: &str = "5105 1051 0510 5100";
const WIDE_CARD: &str = "５１０５ー１０５１ー０５１０ー５１００";

/// Appends the content of every file under `dir` to `found`.
fn files(dir: &Path, found: &mut Vec<String>) {
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        match entry.file_type().unwrap() {
            kind if kind.is_dir() => files(&entry.path(), found),
            kind if kind.is_file() => {
                found.push(String::from_utf8_lossy(&fs::read(entry.path()).unwrap()).into_owned())
            }
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn redacted_text_is_never_written_to_disk() {
    let mut nodes = Nodes::with_tenant(3, &(file("\"support\"") + SUE)).await;
    let post = async |node: u64, path: &str, who: &str, body: Value| -> Value {
        let role = if who == "sue" { Role::Supervisor } else { Role::Customer };
        let url = format!("{}/v1/conversations{path}", nodes.cluster.api_url(node).unwrap());
        let request = nodes.http.post(url).bearer_auth(token("ours", role, who));
        let answer = request.json(&body).send().await.unwrap();
        answer.error_for_status().unwrap().json().await.unwrap()
    };
    // Make each node cache the tenant's redaction rules while there are none.
    for node in nodes.cluster.ids() {
        let request = json!({ "message": { "text": "KD-777" } });
        post(node, "", &format!("early-{node}"), request).await;
    }

    let masks = json!({ "changes": [
        { "kind": "redaction_rule", "name": "cards", "resource": { "card_numbers": true } },
        { "kind": "redaction_rule", "name": "customers", "resource": { "pattern": r"\bKD-\d+", "replacement": "[customer]" } },
    ]});
    nodes.admin(Method::POST, "resources", Some(masks)).await;

    let request = json!({ "text": format!("I am KD-555111, with {CARD}") });
    let mut conversations = Vec::new();
    for node in nodes.cluster.ids() {
        let (rest, socket) = (format!("rest-{node}"), format!("socket-{node}"));
        let start = json!({ "message": request, "attributes": { "card": CARD, "wide": WIDE_CARD } });
        let begun = post(node, "", &rest, start).await;
        let id = begun["receipt"]["conversation"].as_str().unwrap().to_owned();
        post(node, &format!("/{id}/messages"), &rest, json!({ "body": request })).await;
        post(node, &format!("/{id}/notes"), "sue", json!({ "body": request })).await;
        conversations.push((id, 3));

        let mut socket = Socket::greeted(&nodes.cluster, node, &token("ours", Role::Customer, &socket)).await;
        let start = json!({ "v": 1, "type": "start", "id": 1, "number": 1, "message": request, "attributes": { "card": CARD } });
        let begun = socket.request(&start).await;
        let id = begun["conversation"].as_str().unwrap().to_owned();
        let more = json!({ "v": 1, "type": "message", "id": 2, "number": 2, "conversation": id, "body": request });
        socket.request(&more).await;
        conversations.push((id, 2));
    }
    // Stored text is encrypted, so read it back. Without the rules, nothing can redact it on the way out.
    for name in ["cards", "customers"] {
        let path = format!("resources/redaction_rule/{name}");
        nodes.admin(Method::DELETE, &path, None).await;
    }
    for (id, many) in &conversations {
        let path = format!("conversations/{id}/export?format=json");
        let (_, whole) = nodes
            .call(Method::GET, &path, &token("ours", Role::Supervisor, "sue"), None)
            .await;
        let entries = whole["entries"].as_array().unwrap().iter();
        let texts: Vec<_> = entries
            .filter_map(|entry| entry["content"]["body"]["text"].as_str())
            .collect();
        assert_eq!(
            texts,
            vec!["I am [customer], with **** **** **** 5100"; *many],
            "{whole}"
        );
        assert_eq!(whole["conversation"]["attributes"]["card"], "**** **** **** 5100");
    }

    nodes.cluster.stop_all(Duration::from_secs(30)).await.unwrap();
    let mut all = Vec::new();
    files(nodes.dir(), &mut all);
    let stands = |text: &str| all.iter().filter(|file| file.contains(text)).count();
    assert!(
        stands("redaction_rule") >= 3,
        "unencrypted text, such as a resource's kind, must be found"
    );
    assert_eq!([CARD, WIDE_CARD, "KD-555111"].map(stands), [0; 3]);
}
