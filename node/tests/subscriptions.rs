//! Checks on a real node that subscribing to a conversation does not cause it to be resent to its existing subscribers.

use protocol::token::Role;
use reqwest::Method;
use serde_json::json;

use super::real_nodes::{Nodes, PLAIN, Socket, token};

/// Reads frames until one of type `wanted` arrives, and returns the number of `conversation` frames before it.
async fn views_before(socket: &mut Socket, wanted: &str) -> usize {
    let mut views = 0;
    loop {
        match socket.frame().await["type"].as_str().unwrap() {
            found if found == wanted => return views,
            found => views += usize::from(found == "conversation"),
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_followers_do_not_resend_the_conversation_to_others() {
    let nodes = Nodes::with_tenant(1, PLAIN).await;
    let (customer, boss) = (token("k", Role::Customer, "cus"), token("k", Role::Supervisor, "boss"));
    let start = json!({"channel": "web_chat"});
    let (_, begun) = nodes.call(Method::POST, "conversations", &customer, Some(&start)).await;
    let id = begun["receipt"]["conversation"].as_str().unwrap();

    let mut sockets = Vec::new();
    for _ in 0..3 {
        let mut socket = Socket::greeted(&nodes.cluster, 1, &boss).await;
        let follow = json!({"v": 1, "id": 1, "type": "follow", "conversation": id, "cursor": 0});
        socket.send(&follow).await;
        views_before(&mut socket, "conversation").await;
        sockets.push(socket);
    }
    let (path, body) = (
        format!("conversations/{id}/messages"),
        json!({"body": {"text": "hello"}}),
    );
    let (status, answer) = nodes.call(Method::POST, &path, &customer, Some(&body)).await;
    assert!(status < 300, "{answer}");
    for socket in &mut sockets {
        assert_eq!(views_before(socket, "entry").await, 0);
    }
}
