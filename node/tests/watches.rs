//! Tests of watches on real nodes.

use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};

use super::api_parity::TENANT;
use super::real_nodes::{Nodes, Socket, token};

/// A socket with watches, and the items that its frames add up to.
pub(crate) struct Watcher {
    socket: Socket,
    items: Vec<Value>,
    /// The frames that have arrived since it was last emptied, except pings.
    received: Vec<Value>,
}

impl Watcher {
    /// Watches each topic with its parameters, and waits for their items. A watch's number is its position.
    pub(crate) async fn new(nodes: &Nodes, node: u64, token: &str, topics: &[(&str, Value)]) -> Self {
        let mut watcher = Self {
            socket: Socket::greeted(&nodes.cluster, node, token).await,
            items: vec![Value::Null; topics.len()],
            received: Vec::new(),
        };
        for (watch, (topic, params)) in topics.iter().enumerate() {
            let frame = json!({"v": 1, "type": "watch", "watch": watch, "topic": topic, "params": params});
            watcher.socket.send(&frame).await;
            watcher.until(watch, Value::is_object).await;
        }
        watcher
    }

    async fn receive(&mut self) -> Value {
        let frame = self.socket.frame().await;
        if frame["type"] == "watch_update" {
            let items = &mut self.items[frame["watch"].as_u64().unwrap() as usize];
            if frame["reset"] == true {
                *items = json!({});
            }
            let items = items.as_object_mut().unwrap();
            items.retain(|key, _| {
                !frame["remove"]
                    .as_array()
                    .is_some_and(|keys| keys.contains(&json!(key)))
            });
            items.extend(frame["set"].as_object().cloned().unwrap_or_default());
            for (key, patch) in frame["patch"].as_object().cloned().unwrap_or_default() {
                protocol::merge_patch::apply(&mut items[&key], patch);
            }
        }
        if frame["type"] != "ping" {
            self.received.push(frame.clone());
        }
        frame
    }

    /// Receives frames until the items of a watch satisfy `is_reached`.
    pub(crate) async fn until(&mut self, watch: usize, is_reached: impl Fn(&Value) -> bool) {
        while !is_reached(&self.items[watch]) {
            let frame = self.receive().await;
            assert!(frame["type"] != "error" && frame["type"] != "watch_ended", "{frame}");
        }
    }
}

fn rows(items: &Value) -> usize {
    items["page"]["conversations"].as_array().map_or(0, Vec::len)
}

async fn start(nodes: &Nodes, customer: &str) -> String {
    let (customer, body) = (
        token("k", Role::Customer, customer),
        json!({"message": {"text": "Hello"}}),
    );
    let (status, begun) = nodes.call(Method::POST, "conversations", &customer, Some(&body)).await;
    assert!(status < 300, "{begun}");
    begun["receipt"]["conversation"].as_str().unwrap().to_owned()
}

/// Adds a supervisor, and returns her token.
async fn supervisor(nodes: &Nodes) -> String {
    let (path, kim) = (
        format!("agents/agt_{:032x}", 77),
        json!({"name": "kim", "role": "supervisor"}),
    );
    nodes.admin(Method::PUT, &path, Some(kim)).await;
    token("k", Role::Supervisor, "kim")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_agent_receives_nothing_when_a_stranger_writes_or_a_colleague_signs_in() {
    let nodes = Nodes::with_tenant(1, TENANT).await;
    let kim = supervisor(&nodes).await;
    let mine = json!({"status": "open,pending", "assignee": "me"});
    let inbox = [("settings", json!({})), ("views", json!({})), ("conversations", mine)];
    // bert serves the second queue, and every chat enters the first.
    let mut bert = Watcher::new(&nodes, 1, &token("k", Role::Agent, "bert"), &inbox).await;
    let everything = [("conversations", json!({"status": "open"})), ("presence", json!({}))];
    let mut witness = Watcher::new(&nodes, 1, &kim, &everything).await;

    let conversation = start(&nodes, "eve").await;
    witness.until(0, |list| rows(list) == 1).await;
    let (aiko, available) = (
        token("k", Role::Agent, "aiko"),
        json!({"presence": {"state": "available"}}),
    );
    nodes.call(Method::POST, "me/sign-in", &aiko, Some(&available)).await;
    witness
        .until(1, |presence| presence.to_string().contains("available"))
        .await;
    let (path, message) = (
        format!("conversations/{conversation}/messages"),
        json!({"body": {"text": "Anyone?"}}),
    );
    nodes
        .call(Method::POST, &path, &token("k", Role::Customer, "eve"), Some(&message))
        .await;
    witness
        .until(0, |list| list[&conversation]["preview"]["text"] == "Anyone?")
        .await;

    // This change concerns bert, so it follows whatever the others would have sent him.
    bert.received.clear();
    nodes.admin(Method::PUT, "resources/tag/vip", Some(json!({}))).await;
    let before = bert.items[0]["configuration"].clone();
    bert.until(0, |settings| settings["configuration"] != before).await;
    bert.received.retain(|frame| frame["type"] != "snapshot");
    assert_eq!(bert.received.len(), 1, "{:?}", bert.received);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn watch_survives_a_failover_and_follows_permissions() {
    let mut nodes = Nodes::with_tenant(3, TENANT).await;
    let kim = supervisor(&nodes).await;
    let leader = nodes.leader(1).await;
    let (survivor, topics) = (
        leader % 3 + 1,
        [("conversations", json!({"status": "open"})), ("wallboard", json!({}))],
    );
    let mut watcher = Watcher::new(&nodes, survivor, &kim, &topics).await;
    start(&nodes, "eve").await;
    watcher.until(0, |list| rows(list) == 1).await;

    nodes.cluster.kill(leader).unwrap();
    let mut customer = Socket::greeted(&nodes.cluster, survivor, &token("k", Role::Customer, "fay")).await;
    let begin = json!({"v": 1, "type": "start", "number": 1, "message": {"text": "Hello"}});
    customer.send(&begin).await;
    watcher.until(0, |list| rows(list) == 2).await;
    watcher.until(1, |items| items["board"]["now"]["waiting"] == 2).await;

    // This role may still read every conversation, so the connection stays open.
    let admin = async |path: &str, body: Value| {
        let path = format!("/v1/admin/tenants/{}/{path}", super::real_nodes::TENANT);
        nodes
            .cluster
            .admin(survivor, Method::PUT, &path, Some(&body))
            .await
            .unwrap();
    };
    admin("resources/role/reader", json!({"permissions": ["conversations:read"]})).await;
    admin(
        &format!("agents/agt_{:032x}", 77),
        json!({"name": "kim", "role": "reader"}),
    )
    .await;
    let ended = loop {
        let frame = watcher.receive().await;
        if frame["type"] == "watch_ended" {
            break frame;
        }
    };
    assert_eq!((&ended["watch"], &ended["code"]), (&json!(1), &json!("forbidden")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn connection_replaces_ends_and_limits_its_watches() {
    let nodes = Nodes::with_tenant(1, TENANT).await;
    let (kim, open) = (supervisor(&nodes).await, ("conversations", json!({"status": "open"})));
    let mut watcher = Watcher::new(&nodes, 1, &kim, &vec![open; 16]).await;
    let mut ask = async |mut frame: Value| {
        (frame["v"], frame["id"]) = (json!(1), json!(9));
        watcher.socket.send(&frame).await;
        loop {
            let reply = watcher.receive().await;
            if reply["id"] == 9 {
                return reply["code"].clone();
            }
        }
    };
    assert_eq!(
        ask(json!({"type": "watch", "watch": 16, "topic": "views"})).await,
        "too_many_watches"
    );
    assert_eq!(
        ask(json!({"type": "watch", "watch": 0, "topic": "views"})).await,
        Value::Null
    );
    for watch in 1..16 {
        assert_eq!(ask(json!({"type": "unwatch", "watch": watch})).await, Value::Null);
    }
    start(&nodes, "eve").await;
    watcher.until(0, |views| views["unassigned"] == 1).await;
    assert!(watcher.items[0].get("page").is_none() && watcher.items[1..].iter().all(|list| rows(list) == 0));
    assert_eq!(nodes.metrics(1).await.sum("kaiwa_watches", ""), 1.0);
}
