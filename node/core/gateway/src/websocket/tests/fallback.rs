//! Tests of server-sent events and long polling.

use std::net::SocketAddr;
use std::sync::atomic::Ordering;
use std::time::Duration;

use runtime::rate_limit::RateLimiter;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::abuse::{limited, start, visitor};
use super::sockets::Raw;
use super::world::{World, serve, serve_behind};
use crate::listener::{ListenerLimits, TrustedProxies};
use crate::websocket::GatewaySettings;

const TIMEOUT: Duration = Duration::from_secs(20);

fn post(node: SocketAddr, path: &str, body: Value) -> reqwest::RequestBuilder {
    let client = reqwest::Client::builder().no_proxy().tls_built_in_root_certs(false);
    let url = format!("http://{node}/v1/connections{path}");
    client
        .build()
        .unwrap()
        .post(url)
        .timeout(TIMEOUT)
        .body(body.to_string())
}

/// Returns the response's body, or null if it has none.
async fn body(request: reqwest::RequestBuilder) -> Value {
    let text = request.send().await.unwrap().text().await.unwrap();
    if text.is_empty() {
        Value::Null
    } else {
        serde_json::from_str(&text).unwrap()
    }
}

fn hello(token: &str) -> Value {
    json!({"v": 1, "type": "hello", "token": token, "instance": 1})
}

fn ping(id: u64) -> Value {
    json!({"v": 1, "type": "ping", "id": id})
}

struct Http {
    node: SocketAddr,
    id: Value,
    frames: Vec<Value>,
    closed: Value,
}

impl Http {
    async fn open(node: SocketAddr, token: &str) -> Self {
        let batch = body(post(node, "", hello(token))).await;
        let mut http = Self {
            node,
            id: batch["connection"].clone(),
            frames: Vec::new(),
            closed: Value::Null,
        };
        http.add(&batch);
        http
    }

    fn add(&mut self, batch: &Value) {
        let frames = batch["frames"].as_array().unwrap_or_else(|| panic!("{batch}"));
        self.frames.extend(frames.iter().cloned());
        assert_eq!(batch["cursor"], self.frames.len());
        self.closed = batch["closed"].clone();
    }

    /// Returns `field` of each received frame of type `kind`.
    fn all(&self, kind: &str, field: &str) -> Vec<Value> {
        let frames = self.frames.iter().filter(|frame| frame["type"] == kind);
        frames.map(|frame| frame[field].clone()).collect()
    }

    /// Sends frames, and returns the error code or null.
    async fn send(&self, offset: u64, frames: &[Value]) -> Value {
        let request = json!({"connection": self.id, "offset": offset, "frames": frames});
        body(post(self.node, "/send", request)).await["code"].clone()
    }

    fn receive(&self, cursor: usize) -> reqwest::RequestBuilder {
        post(self.node, "/receive", json!({"connection": self.id, "cursor": cursor}))
    }

    async fn poll_until(&mut self, is_done: impl Fn(&Self) -> bool) {
        while !is_done(self) {
            let batch = body(self.receive(self.frames.len())).await;
            self.add(&batch);
        }
    }

    async fn stream(&self) -> reqwest::Response {
        let request = self.receive(self.frames.len()).header("accept", "text/event-stream");
        request.send().await.unwrap()
    }

    async fn read_to_end(&mut self, stream: reqwest::Response) {
        for event in stream.text().await.unwrap().split_terminator("\n\n") {
            self.add(&serde_json::from_str::<Value>(event.strip_prefix("data:").unwrap()).unwrap());
        }
    }

    /// Starts a conversation with ten messages, which are larger than two windows.
    async fn fill(&mut self) {
        self.send(0, &[start()]).await;
        self.poll_until(|http| !http.all("ack", "id").is_empty()).await;
        let (conversation, text) = (self.all("ack", "conversation").remove(0), "x".repeat(30_000));
        let message = |number: u64| json!({"v": 1, "type": "message", "number": number, "conversation": conversation, "body": {"text": text}});
        assert_eq!(self.send(1, &Vec::from_iter((2..12).map(message))).await, Value::Null);
    }

    /// Waits for the connection to end, without acknowledging a frame.
    async fn ended(&self, limit: Duration) {
        let gone = async {
            while body(self.receive(usize::MAX)).await["code"] != "unknown_connection" {
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(limit, gone).await.expect("the connection ends");
    }
}

#[tokio::test]
async fn repeated_and_reordered_requests_deliver_each_frame_once_through_any_node() {
    let world = World::new(1);
    let owner = serve(&world, 1, GatewaySettings::default()).await;
    for node in [owner, serve(&world, 2, GatewaySettings::default()).await] {
        let mut ann = Http::open(owner, "customer:ann").await;
        ann.node = node;
        assert_eq!(ann.send(2, &[ping(3)]).await, "out_of_sequence");
        for (offset, ids) in [(0, [1, 2]), (0, [1, 2]), (1, [2, 3]), (0, [1, 2]), (3, [4, 5])] {
            assert_eq!(ann.send(offset, &ids.map(ping)).await, Value::Null);
        }
        let lost = body(ann.receive(ann.frames.len())).await;
        assert_eq!(lost["frames"][0]["id"], 1);
        ann.poll_until(|ann| ann.all("pong", "id").contains(&json!(5))).await;
        assert_eq!(ann.all("pong", "id"), [1, 2, 3, 4, 5]);
        for cursor in [0, 1_000] {
            assert_eq!(body(ann.receive(cursor)).await["code"], "out_of_sequence");
        }
    }
}

#[tokio::test]
async fn a_stream_ends_at_a_full_window_and_polling_continues_it() {
    let world = World::new(1);
    let mut ann = Http::open(serve(&world, 1, GatewaySettings::default()).await, "customer:ann").await;
    ann.node = serve(&world, 2, GatewaySettings::default()).await;
    ann.fill().await;
    let stream = ann.stream().await;
    assert_eq!(stream.headers()["content-type"], "text/event-stream");
    assert_eq!(stream.headers()["x-accel-buffering"], "no");
    ann.read_to_end(stream).await;
    assert!((2..=6).contains(&ann.all("entry", "seq").len()));
    ann.poll_until(|ann| ann.all("entry", "seq").len() >= 11).await;
    assert_eq!(ann.all("entry", "seq"), Vec::from_iter(1..=11_u64));
}

#[tokio::test]
async fn a_client_that_does_not_receive_is_disconnected() {
    let world = World::new(1);
    let settings = GatewaySettings {
        write: Duration::from_secs(2),
        ..GatewaySettings::default()
    };
    let mut ann = Http::open(serve(&world, 1, settings).await, "customer:ann").await;
    ann.fill().await;
    ann.ended(runtime::limits::PAGE_IDLE_TIMEOUT).await;
}

#[tokio::test]
async fn an_open_stream_does_not_replace_heartbeats() {
    let world = World::new(1);
    let settings = GatewaySettings {
        idle: Duration::from_secs(3),
        ..GatewaySettings::default()
    };
    let mut ann = Http::open(serve(&world, 1, settings).await, "customer:ann").await;
    let stream = ann.stream().await;
    ann.read_to_end(stream).await;
    assert!(!ann.all("ping", "v").is_empty());
    assert_eq!(ann.closed, json!({"code": 1008, "reason": "idle"}));
}

#[tokio::test]
async fn a_client_that_has_sent_nothing_gets_a_ping_before_it_times_out() {
    let world = World::new(1);
    let mut ann = Http::open(serve(&world, 1, GatewaySettings::default()).await, "customer:ann").await;
    ann.poll_until(|ann| !ann.all("ping", "v").is_empty() || !ann.closed.is_null())
        .await;
    assert_eq!(ann.closed, Value::Null);
}

#[tokio::test]
async fn a_draining_node_redirects_and_closes() {
    let world = World::new(1);
    let mut ann = Http::open(serve(&world, 1, GatewaySettings::default()).await, "customer:ann").await;
    world.drain(1, Some("http://next.example".to_owned()));
    ann.poll_until(|ann| !ann.closed.is_null()).await;
    assert_eq!(ann.all("drain", "url"), ["http://next.example"]);
    assert_eq!(ann.closed, json!({"code": 1001, "reason": "draining"}));
}

#[tokio::test]
async fn the_handshake_checks_the_token_and_the_origin() {
    let world = World::new(1);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let named = "customer:ann from https://shop.example";
    for (origin, token, field, expected) in [
        ("https://shop.example", named, "type", "welcome"),
        ("https://shop.example", "forged", "code", "token_invalid"),
        ("https://evil.example", named, "code", "origin_not_allowed"),
        ("null", "customer:ann", "code", "origin_not_allowed"),
    ] {
        let response = post(node, "", hello(token))
            .header("origin", origin)
            .send()
            .await
            .unwrap();
        assert_eq!(response.headers()["access-control-allow-origin"], "*");
        let batch: Value = response.json().await.unwrap();
        assert_eq!(batch["frames"][0][field], expected);
    }
}

#[tokio::test]
async fn bad_requests_are_refused_and_leave_the_connection_open() {
    let world = World::new(1);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut ann = Http::open(node, "customer:ann").await;
    for id in ["", "1.0", "1.x", "9.1"] {
        let request = post(node, "/receive", json!({"connection": id, "cursor": 0}));
        assert_eq!(body(request).await["code"], "unknown_connection");
    }
    assert_eq!(body(post(node, "/send", json!({}))).await["code"], "invalid_value");
    assert_eq!(
        body(post(node, "", Value::Null).body("{")).await["code"],
        "malformed_json"
    );
    assert_eq!(ann.send(0, &vec![ping(1); 257]).await, "too_large");
    ann.send(0, &[json!({"v": 1, "type": "ping", "x": 1})]).await;
    ann.poll_until(|ann| ann.all("error", "code") == ["invalid_frame"])
        .await;
}

#[tokio::test]
async fn limits_and_budgets_are_shared_with_websockets() {
    let world = World::new(1);
    let settings = GatewaySettings {
        connections_per_principal: 1,
        rates: RateLimiter::new(1, 2),
        ..limited(|abuse| abuse.connections.address = 1)
    };
    let node = serve(&world, 1, settings).await;
    let _sockets = [
        Raw::greeted(node, "customer:ann", 1).await,
        Raw::greeted(node, &visitor(1), 1).await,
    ];
    for token in ["customer:ann".to_owned(), visitor(2)] {
        assert_eq!(
            Http::open(node, &token).await.all("error", "code"),
            ["too_many_connections"]
        );
    }
    let mut bob = Http::open(node, "customer:bob").await;
    bob.send(0, &vec![ping(1); 10]).await;
    bob.poll_until(|bob| bob.all("error", "code").contains(&json!("rate_limited")))
        .await;
}

#[tokio::test]
async fn a_connection_takes_a_slot_of_its_forwarded_address_until_it_is_closed() {
    let world = World::new(1);
    let limits = ListenerLimits {
        per_address: Some(1),
        proxies: TrustedProxies::new(&["127.0.0.0/8".parse().unwrap()]),
        ..ListenerLimits::default()
    };
    let node = serve_behind(&world, 1, GatewaySettings::default(), limits).await;
    let open = |address: &'static str| body(post(node, "", hello("customer:ann")).header("x-forwarded-for", address));
    let id = open("192.0.2.1").await["connection"].clone();
    assert_eq!(open("192.0.2.1").await["code"], "too_many_connections");
    assert_eq!(open("192.0.2.2").await["frames"][0]["type"], "welcome");

    body(post(
        node,
        "/send",
        json!({"connection": id, "offset": 0, "frames": [], "close": true}),
    ))
    .await;
    assert_eq!(open("192.0.2.1").await["frames"][0]["type"], "welcome");
}

#[tokio::test]
async fn a_large_request_with_a_wrong_secret_is_not_forwarded() {
    let world = World::new(1);
    serve(&world, 1, GatewaySettings::default()).await;
    let other = serve(&world, 2, GatewaySettings::default()).await;
    let request = json!({"connection": "1.0", "offset": 0, "frames": ["x".repeat(100_000)]});
    assert_eq!(body(post(other, "/send", request)).await["code"], "unknown_connection");
    assert!((1..100).contains(&world.forwarded_bytes.load(Ordering::Relaxed)));
}
