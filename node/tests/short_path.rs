//! Checks that messages on a warm connection, which need no future of their own, still pass every check.

use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};

use super::real_nodes::{Nodes, PLAIN, Socket, TIMEOUT, token};

/// The socket answers pings only while it is read. This also postpones its periodic check of the block list.
const NO_IDLE_TIMEOUT: (&str, &str) = ("KAIWA_LIMITS__IDLE_TIMEOUT_MS", "600000");

/// A customer who follows their conversation and has sent a message, which fills the node's caches.
struct Customer {
    socket: Socket,
    conversation: Value,
    number: u64,
}

impl Customer {
    async fn connect(nodes: &Nodes) -> Self {
        let mut socket = Socket::greeted(&nodes.cluster, 1, &token("k", Role::Customer, "eve")).await;
        let start = json!({"v": 1, "id": 1, "type": "start", "number": 1});
        socket.send(&start).await;
        let conversation = loop {
            let frame = socket.frame().await;
            if frame["type"] == "conversation" {
                break frame["conversation"].clone();
            }
        };
        let mut customer = Self {
            socket,
            conversation,
            number: 1,
        };
        assert_eq!(customer.say("hello").await["type"], "ack");
        customer
    }

    fn message(&self, text: &str) -> Value {
        let (number, conversation, body) = (self.number, &self.conversation, json!({ "text": text }));
        json!({"v": 1, "id": number, "type": "message", "number": number, "conversation": conversation, "body": body})
    }

    async fn send(&mut self, text: &str) {
        self.number += 1;
        let message = self.message(text);
        self.socket.send(&message).await;
    }

    /// Returns the acknowledgment or error for the frame `id`, and skips earlier frames.
    async fn answer(&mut self, id: u64) -> Value {
        loop {
            let frame = self.socket.frame().await;
            if frame["id"] == id {
                return frame;
            }
        }
    }

    async fn say(&mut self, text: &str) -> Value {
        self.send(text).await;
        self.answer(self.number).await
    }

    /// Sends messages, well below the connection's rate limit, until one is refused. Returns the error's code.
    async fn say_until_refused(&mut self) -> Value {
        let until = Instant::now() + 2 * TIMEOUT;
        loop {
            let answer = self.say("again").await;
            if answer["type"] == "error" {
                return answer["code"].clone();
            }
            assert!(Instant::now() < until, "no message is refused");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }
}

async fn add_resource(nodes: &Nodes, kind: &str, resource: Value) {
    let changes = json!({"changes": [{"kind": kind, "name": "new", "resource": resource}]});
    nodes.admin(Method::POST, "resources", Some(changes)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_keep_their_order_and_their_keys() {
    let nodes = Nodes::with_tenant_in(1, PLAIN, &[NO_IDLE_TIMEOUT]).await;
    let mut customer = Customer::connect(&nodes).await;
    let first = customer.number + 1;
    for _ in 0..10 {
        customer.send("one of many").await;
    }
    let mut seq = 0;
    for id in first..=customer.number {
        let ack = customer.answer(id).await;
        assert!(ack["seq"].as_u64() > Some(seq), "{ack}");
        seq = ack["seq"].as_u64().unwrap();
    }
    let read = json!({"v": 1, "id": 100, "type": "read", "conversation": customer.conversation, "seq": seq});
    customer.socket.request(&read).await;

    let (same, other) = (customer.message("one of many"), customer.message("another"));
    let repeated = customer.socket.request(&same).await;
    assert!(repeated["repeated"] == true && repeated["seq"] == seq, "{repeated}");
    customer.socket.send(&other).await;
    assert_eq!(customer.answer(customer.number).await["code"], "key_reused");
    assert_eq!(customer.say("the lane is free").await["type"], "ack");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_redaction_rule_and_block_list_entry_apply() {
    let nodes = Nodes::with_tenant_in(1, PLAIN, &[NO_IDLE_TIMEOUT]).await;
    let mut customer = Customer::connect(&nodes).await;
    let rule = json!({"pattern": r"KD-\d+", "replacement": "[number]"});
    add_resource(&nodes, "redaction_rule", rule).await;
    customer.send("I am KD-555").await;
    let text = loop {
        let frame = customer.socket.frame().await;
        let text = frame["content"]["body"]["text"].as_str().unwrap_or_default();
        if text.starts_with("I am") {
            break text.to_owned();
        }
    };
    assert_eq!(text, "I am [number]");

    add_resource(&nodes, "blocklist", json!({"contact": "eve"})).await;
    assert_eq!(customer.say_until_refused().await, "blocked");
    // The first refusal has filled the cache.
    assert_eq!(customer.say("again").await["code"], "blocked");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_count_toward_the_request_quota() {
    let nodes = Nodes::with_tenant_in(1, PLAIN, &[NO_IDLE_TIMEOUT]).await;
    let mut customer = Customer::connect(&nodes).await;
    let quotas = json!({"requests_per_second": 1});
    nodes.admin(Method::PUT, "quotas", Some(quotas)).await;
    assert_eq!(customer.say_until_refused().await, "quota_exceeded");
}
