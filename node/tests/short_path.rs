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

/// A connection that receives by server-sent events or by long polling.
struct HttpConnection<'a> {
    http: &'a reqwest::Client,
    url: String,
    streams: bool,
    id: Value,
    sent: usize,
    frames: Vec<Value>,
}

impl HttpConnection<'_> {
    async fn post(&self, path: &str, accept: &str, body: Value) -> reqwest::Response {
        let request = self.http.post(format!("{}/v1/connections{path}", self.url));
        let request = request.header("accept", accept).timeout(TIMEOUT).json(&body);
        request.send().await.unwrap().error_for_status().unwrap()
    }

    fn add(&mut self, batch: &Value) {
        self.frames.extend_from_slice(batch["frames"].as_array().unwrap());
        assert!(batch["closed"].is_null() && self.all("error", "").is_empty(), "{batch}");
    }

    /// Returns the value at `pointer` of each received frame of type `kind` that has one.
    fn all(&self, kind: &str, pointer: &str) -> Vec<Value> {
        let frames = self.frames.iter().filter(|frame| frame["type"] == kind);
        frames.filter_map(|frame| frame.pointer(pointer).cloned()).collect()
    }

    /// Sends `frames`, and receives until `is_done` returns `true`.
    async fn exchange(&mut self, frames: &[Value], is_done: impl Fn(&Self) -> bool) {
        let body = json!({"connection": self.id, "offset": self.sent, "frames": frames});
        self.post("/send", "*/*", body).await;
        self.sent += frames.len();
        let until = Instant::now() + TIMEOUT;
        while !is_done(self) {
            assert!(Instant::now() < until, "{:?}", self.frames);
            let body = json!({"connection": self.id, "cursor": self.frames.len()});
            if !self.streams {
                let batch: Value = self.post("/receive", "*/*", body).await.json().await.unwrap();
                self.add(&batch);
                continue;
            }
            let mut stream = self.post("/receive", "text/event-stream", body).await;
            let mut text = String::new();
            while !is_done(self)
                && let Some(chunk) = stream.chunk().await.unwrap()
            {
                text.push_str(&String::from_utf8_lossy(&chunk));
                while let Some((event, rest)) = text.split_once("\n\n") {
                    self.add(&serde_json::from_str::<Value>(event.strip_prefix("data:").unwrap()).unwrap());
                    text = rest.to_owned();
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_follower_takes_messages_over_server_sent_events_and_long_polling() {
    const TEXT: &str = "/content/body/text";
    let nodes = Nodes::with_tenant_in(3, PLAIN, &[NO_IDLE_TIMEOUT]).await;
    let follower = nodes.leader(1).await % 3 + 1;
    for (customer, streams) in [("streams", true), ("polls", false)] {
        let mut client = HttpConnection {
            http: &nodes.http,
            url: nodes.cluster.api_url(follower).unwrap(),
            streams,
            id: Value::Null,
            sent: 0,
            frames: Vec::new(),
        };
        let hello = json!({"v": 1, "type": "hello", "token": token("k", Role::Customer, customer), "instance": 1});
        let opened: Value = client.post("", "*/*", hello).await.json().await.unwrap();
        client.id = opened["connection"].clone();
        client.add(&opened);
        let start = json!({"v": 1, "id": 1, "type": "start", "number": 1});
        let is_following = |client: &HttpConnection<'_>| !client.all("conversation", "").is_empty();
        client.exchange(&[start], is_following).await;
        let conversation = client.all("conversation", "/conversation").remove(0);

        // The first message fills the node's caches.
        let texts = Vec::from_iter((2..12).map(|number| format!("message {number}")));
        let messages = Vec::from_iter(texts.iter().zip(2_u64..).map(|(text, id)| {
            let body = json!({ "text": text });
            json!({"v": 1, "id": id, "type": "message", "number": id, "conversation": conversation, "body": body})
        }));
        let has_entries = |client: &HttpConnection<'_>| client.all("entry", TEXT).len() >= texts.len();
        client.exchange(&messages, has_entries).await;
        let seq = client.all("entry", "/seq").pop().unwrap();
        let read = json!({"v": 1, "id": 12, "type": "read", "conversation": conversation, "seq": seq});
        let has_acks = |client: &HttpConnection<'_>| client.all("ack", "").len() >= 12;
        client.exchange(&[read], has_acks).await;
        assert_eq!(client.all("entry", TEXT), texts);
        // A read receipt does not wait for the acknowledgments of messages.
        let mut acks = client.all("ack", "/id");
        acks.retain(|id| *id != 1 && *id != 12);
        assert_eq!(acks, Vec::from_iter(2..12_u64));
    }
    let status = nodes.cluster.status(follower).await.unwrap();
    assert!(
        status.replica(1).unwrap().version >= 2,
        "the compact schema was not enabled"
    );
}
