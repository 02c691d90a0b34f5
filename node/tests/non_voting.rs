//! Checks that a non-voting node serves clients from its own replica, also across a failover.

use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};

use super::real_nodes::{Nodes, PLAIN, Socket, TIMEOUT, token};
use super::watches::Watcher;

const NON_VOTING: u64 = 4;

/// Repeats a request to the non-voting node until it succeeds, and returns the response body. The path is the
/// idempotency key.
async fn request(nodes: &Nodes, path: &str, token: &str, body: Option<Value>) -> Value {
    let url = format!("{}/v1/{path}", nodes.cluster.api_url(NON_VOTING).unwrap());
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let request = match &body {
            Some(body) => nodes.http.post(&url).header("idempotency-key", path).json(body),
            None => nodes.http.get(&url),
        };
        let response = request.bearer_auth(token).send().await.unwrap();
        let (status, answer) = (response.status(), response.json::<Value>().await.unwrap());
        if status.is_success() {
            return answer;
        }
        assert!(status.is_server_error() && Instant::now() < deadline, "{answer}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn non_voting_node_serves_a_chat_while_the_leader_is_killed() {
    let mut nodes = Nodes::with_tenant(3, PLAIN).await;
    nodes.cluster.add_non_voting(NON_VOTING).await.unwrap();
    let status = nodes.cluster.status(NON_VOTING).await.unwrap();
    assert_eq!(status.non_voting, [NON_VOTING]);
    assert!(status.remote_shards.is_empty() && status.shards.iter().all(|replica| replica.role == "learner"));
    let (path, to) = ("/v1/admin/cluster/shards/1/leader", json!({ "node": NON_VOTING }));
    let refused = nodes.cluster.admin(NON_VOTING, Method::POST, path, Some(&to)).await;
    assert!(refused.unwrap_err().to_string().contains("node_non_voting"));

    let (eve, boss) = (token("k", Role::Customer, "eve"), token("k", Role::Supervisor, "boss"));
    let topics = [("conversations", json!({"status": "open"}))];
    let mut inbox = Watcher::new(&nodes, NON_VOTING, &boss, &topics).await;
    let begun = request(
        &nodes,
        "conversations",
        &eve,
        Some(json!({"message": {"text": "Hello"}})),
    )
    .await;
    let conversation = begun["receipt"]["conversation"].as_str().unwrap();
    let mut chat = Socket::greeted(&nodes.cluster, NON_VOTING, &boss).await;
    chat.send(&json!({"v": 1, "type": "follow", "conversation": conversation, "cursor": 0}))
        .await;

    let leader = nodes.leader(1).await;
    nodes.cluster.kill(leader).unwrap();
    let (path, text) = (format!("conversations/{conversation}/messages"), "My parcel is late");
    request(&nodes, &path, &eve, Some(json!({"body": {"text": text}}))).await;
    let page = request(&nodes, "conversations?status=open", &boss, None).await;
    assert_eq!(page["conversations"][0]["preview"]["text"], text, "{page}");
    let found = request(&nodes, "search?text=parcel", &boss, None).await;
    assert!(found.to_string().contains(conversation), "{found}");
    inbox
        .until(0, |list| list[conversation]["preview"]["text"] == text)
        .await;
    let deadline = Instant::now() + TIMEOUT;
    while !chat.frame().await.to_string().contains(text) {
        assert!(Instant::now() < deadline, "the message did not arrive");
    }

    // The last voter and the non-voting node are no quorum, so a load balancer must avoid both.
    nodes.cluster.kill(leader % 3 + 1).unwrap();
    let url = format!("{}/readyz", nodes.cluster.admin_url(NON_VOTING).unwrap());
    let deadline = Instant::now() + TIMEOUT;
    while nodes.http.get(&url).send().await.unwrap().status().is_success() {
        assert!(Instant::now() < deadline, "the node is ready without a quorum");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}
