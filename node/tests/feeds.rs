//! Tests the event feed on real nodes, including resuming from a cursor on another node after the leader is killed.

use std::process::Command;
use std::time::Duration;

use protocol::token::Role;
use reqwest::Method;
use reqwest::header::AUTHORIZATION;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::{self, client::IntoClientRequest};

use super::real_nodes::{Nodes, Socket, TENANT, token};
use super::tenant_files::file;

/// Reads `many` server-sent events from the feed of `node`, starting after the cursor `after`.
async fn streamed(nodes: &Nodes, node: u64, after: &str, many: usize) -> Vec<Value> {
    let url = format!(
        "{}/v1/admin/tenants/{TENANT}/feed",
        nodes.cluster.admin_url(node).unwrap()
    );
    let asked = reqwest::Client::new().get(url).bearer_auth(nodes.cluster.admin_key());
    let asked = asked
        .header("accept", "text/event-stream")
        .header("last-event-id", after);
    let mut stream = asked.send().await.unwrap().error_for_status().unwrap();
    let (mut text, mut events) = (String::new(), Vec::new());
    while events.len() < many {
        let chunk = tokio::time::timeout(Duration::from_secs(30), stream.chunk()).await;
        let chunk = chunk
            .expect("an event arrives in time")
            .unwrap()
            .expect("the stream stays open");
        text.push_str(std::str::from_utf8(&chunk).unwrap());
        while let Some((event, rest)) = text.split_once("\n\n") {
            let data = event.lines().find_map(|line| line.strip_prefix("data: "));
            events.extend(data.map(|data| serde_json::from_str::<Value>(data).unwrap()));
            text = rest.to_owned();
        }
    }
    events
}

/// Opens a WebSocket to the event feed of `node`.
async fn socket(nodes: &Nodes, node: u64, query: &str) -> tungstenite::Result<Socket> {
    let url = nodes.cluster.admin_url(node).unwrap().replace("http", "ws");
    let mut request = format!("{url}/v1/admin/tenants/{TENANT}/feed?{query}").into_client_request()?;
    let key = format!("Bearer {}", nodes.cluster.admin_key()).parse().unwrap();
    request.headers_mut().insert(AUTHORIZATION, key);
    Socket::connected(request).await
}

/// Reads `many` events from the feed of `node` over a WebSocket.
async fn spoken(nodes: &Nodes, node: u64, query: &str, many: usize) -> Vec<Value> {
    let mut socket = socket(nodes, node, query).await.unwrap();
    let mut events = Vec::new();
    while events.len() < many {
        events.push(socket.frame().await);
    }
    events
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feed_resumes_on_another_node_after_failover() {
    let mut nodes = Nodes::with_tenant(3, &file("\"support\"")).await;
    let ann = token("ours", Role::Customer, "ann");
    let call = async |nodes: &Nodes, node: u64, path: &str, body: Value| -> Value {
        let url = format!("{}/v1/conversations{path}", nodes.cluster.api_url(node).unwrap());
        let answer = nodes.http.post(url).bearer_auth(&ann).json(&body).send().await.unwrap();
        answer.error_for_status().unwrap().json().await.unwrap()
    };
    let started = call(&nodes, 1, "", json!({})).await;
    let conversation = started["receipt"]["conversation"].as_str().unwrap().to_owned();
    let path = format!("/{conversation}/messages");
    let say = async |nodes: &Nodes, node: u64, number: u64| {
        let body = json!({ "body": { "text": format!("message {number}") } });
        call(nodes, node, &path, body).await;
    };
    let feed = async |nodes: &Nodes, node: u64| -> Vec<Value> {
        let path = format!("/v1/admin/tenants/{TENANT}/feed?types=conversation&limit=500");
        let page = nodes.cluster.admin(node, Method::GET, &path, None).await.unwrap();
        page["events"].as_array().unwrap().clone()
    };
    for number in 0..5 {
        say(&nodes, 1, number).await;
    }
    let before = feed(&nodes, 2).await;
    assert_eq!(
        before.len(),
        7,
        "expected a start, an update and five messages: {before:?}"
    );
    let last = before.last().unwrap()["id"].as_str().unwrap().to_owned();

    let leader = nodes.leader(1).await;
    let other = nodes.cluster.ids().into_iter().find(|id| *id != leader).unwrap();
    nodes.cluster.kill(leader).unwrap();
    let goes_on = format!("after={last}");
    let (from_stream, from_socket, ()) = tokio::join!(
        streamed(&nodes, other, &last, 5),
        spoken(&nodes, other, &goes_on, 5),
        async {
            for number in 5..10 {
                say(&nodes, other, number).await;
            }
        }
    );
    assert_eq!(
        from_socket, from_stream,
        "WebSocket and server-sent events must return the same events"
    );
    let texts: Vec<_> = from_stream
        .iter()
        .map(|event| event["data"]["content"]["body"]["text"].as_str().unwrap())
        .collect();
    assert_eq!(texts, ["message 5", "message 6", "message 7", "message 8", "message 9"]);

    nodes.cluster.start_node(leader).unwrap();
    nodes.cluster.wait_ready(Duration::from_secs(60)).await.unwrap();
    let whole = [before, from_stream].concat();
    for node in nodes.cluster.ids() {
        assert_eq!(feed(&nodes, node).await, whole, "node {node}");
    }
    let messages = spoken(&nodes, leader, "types=conversation.message", 10).await;
    assert_eq!(
        messages,
        whole[2..],
        "expected all events except the start and the update"
    );
    let restored = format!("after=feedfeed-{}", last.split_once('-').unwrap().1);
    match socket(&nodes, leader, &restored).await.err() {
        Some(tungstenite::Error::Http(refused)) => {
            assert_eq!(refused.status(), 410);
            let why = String::from_utf8_lossy(refused.body().as_deref().unwrap_or_default());
            assert!(why.contains("cursor_expired"), "{why}");
        }
        other => panic!("a cursor from before a restore was not rejected: {other:?}"),
    }
    let printed = Command::new(env!("CARGO_BIN_EXE_kaiwa"))
        .args(["feed", &TENANT.to_string(), "--types", "conversation"])
        .args([
            "--admin",
            &nodes.cluster.admin_url(1).unwrap(),
            "--key",
            nodes.cluster.admin_key(),
        ])
        .output()
        .unwrap();
    let printed = String::from_utf8(printed.stdout).unwrap();
    let printed: Vec<Value> = printed
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(printed, whole);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn sockets_close_cleanly_from_either_side() {
    let mut nodes = Nodes::with_tenant(1, &file("\"support\"")).await;
    for query in ["", "after=latest"] {
        let mut feed = socket(&nodes, 1, query).await.unwrap();
        feed.close().await;
        assert_eq!(feed.close_code().await, 1000);
    }

    let mut feed = socket(&nodes, 1, "after=latest").await.unwrap();
    let url = nodes.cluster.api_url(1).unwrap().replace("http", "ws");
    let mut unauthenticated = Socket::connected(format!("{url}/v1/ws")).await.unwrap();
    let (stopped, feed, chat) = tokio::join!(nodes.cluster.stop(1), feed.close_code(), unauthenticated.close_code());
    stopped.unwrap();
    assert_eq!((feed, chat), (1001, 1001));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn feed_socket_refuses_a_large_message() {
    let nodes = Nodes::with_tenant(1, &file("\"support\"")).await;
    let mut feed = socket(&nodes, 1, "after=latest").await.unwrap();
    feed.send(&json!("x".repeat(5_000))).await;
    loop {
        if let tungstenite::Message::Close(frame) = feed.next().await {
            assert_eq!(u16::from(frame.expect("a close code").code), 1009);
            break;
        }
    }
}
