//! Tests of the handshake, frame validation, limits and timeouts, using raw WebSockets.

use std::time::Duration;

use futures::{SinkExt, StreamExt};
use runtime::clock::now_ms;
use runtime::rate_limit::RateLimiter;
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;
use tokio::net::TcpStream;
use tokio::time::timeout;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::client::IntoClientRequest;
use tokio_tungstenite::tungstenite::protocol::CloseFrame;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async};

use super::world::{World, serve, serve_behind};
use crate::listener::ListenerLimits;
use crate::websocket::GatewaySettings;

const TIMEOUT: Duration = Duration::from_secs(20);

pub(super) struct Raw(WebSocketStream<MaybeTlsStream<TcpStream>>);

impl Raw {
    pub(super) async fn open(address: std::net::SocketAddr) -> Self {
        Self(connect_async(format!("ws://{address}/v1/ws")).await.unwrap().0)
    }

    pub(super) async fn greeted(address: std::net::SocketAddr, token: &str, instance: u64) -> Self {
        let mut raw = Self::open(address).await;
        raw.send(json!({"v": 1, "type": "hello", "token": token, "instance": instance}))
            .await;
        assert_eq!(raw.frame("welcome").await["v"], 1);
        raw
    }

    pub(super) async fn send(&mut self, frame: Value) {
        self.0.send(Message::text(frame.to_string())).await.unwrap();
    }

    /// Sends frames in one write, so that the node has them all before the first one completes.
    pub(super) async fn send_together(&mut self, frames: &[Value]) {
        for frame in frames {
            self.0.feed(Message::text(frame.to_string())).await.unwrap();
        }
        self.0.flush().await.unwrap();
    }

    /// Returns the next frame of type `kind`.
    pub(super) async fn frame(&mut self, kind: &str) -> Value {
        self.until(|frame| frame["type"] == kind).await.pop().unwrap()
    }

    /// Returns all frames up to and including the first that matches `wanted`.
    pub(super) async fn until(&mut self, wanted: impl Fn(&Value) -> bool) -> Vec<Value> {
        let mut got: Vec<Value> = Vec::new();
        loop {
            let message = timeout(TIMEOUT, self.0.next())
                .await
                .unwrap_or_else(|_| panic!("timed out waiting for the frame; received: {got:?}"));
            if let Message::Text(text) = message.expect("open").expect("readable") {
                got.push(serde_json::from_str(&text).unwrap());
                if wanted(&got[got.len() - 1]) {
                    return got;
                }
            }
        }
    }

    /// Sends a frame that should be rejected and returns the error code.
    pub(super) async fn refused(&mut self, mut frame: Value, id: u64) -> String {
        frame["v"] = json!(1);
        frame["id"] = json!(id);
        self.send(frame).await;
        let error = self.frame("error").await;
        assert_eq!(error["id"], id, "{error}");
        error["code"].as_str().unwrap().to_owned()
    }

    /// Waits for the server's close frame and returns its code and reason.
    pub(super) async fn closed(&mut self) -> (u16, String) {
        loop {
            match timeout(TIMEOUT, self.0.next()).await.expect("connection closes") {
                Some(Ok(Message::Close(Some(frame)))) => return (frame.code.into(), frame.reason.to_string()),
                Some(Ok(_)) => {}
                other => panic!("connection ended without a close frame: {other:?}"),
            }
        }
    }
}

#[tokio::test]
async fn missing_or_invalid_hello_closes_connection() {
    let world = World::new(1);
    let settings = GatewaySettings {
        handshake: Duration::from_millis(300),
        ..GatewaySettings::default()
    };
    let node = serve(&world, 1, settings).await;

    let mut silent = Raw::open(node).await;
    assert_eq!(silent.closed().await, (1008, "handshake_timeout".to_owned()));

    // The other cases must not race the short timeout.
    let world = World::new(1);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let cases = [
        (
            json!({"v": 1, "type": "hello", "instance": 1}),
            "unauthenticated",
            "unauthenticated",
        ),
        (
            json!({"v": 1, "type": "hello", "instance": 1, "token": "x"}),
            "token_invalid",
            "unauthenticated",
        ),
        (json!({"v": 1, "type": "ping"}), "hello_expected", "handshake"),
        (
            json!({"v": 9, "type": "hello", "instance": 1, "token": "customer:a"}),
            "unsupported_version",
            "handshake",
        ),
        (
            json!({"v": 1, "type": "hello", "instance": 1, "token": "customer:a", "x": 1}),
            "invalid_frame",
            "handshake",
        ),
    ];
    for (hello, code, reason) in cases {
        let mut raw = Raw::open(node).await;
        raw.send(hello).await;
        assert_eq!(raw.frame("error").await["code"], code);
        assert_eq!(raw.closed().await, (1008, reason.to_owned()));
    }
}

#[tokio::test]
async fn a_close_frame_is_answered_before_and_after_authentication() {
    let world = World::new(1);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    for mut raw in [Raw::open(node).await, Raw::greeted(node, "customer:ann", 1).await] {
        let (code, reason) = (4000.into(), "done".into());
        raw.0.close(Some(CloseFrame { code, reason })).await.unwrap();
        assert_eq!(raw.closed().await, (4000, "done".to_owned()));
        assert!(timeout(TIMEOUT, raw.0.next()).await.unwrap().is_none());
    }
}

#[tokio::test]
async fn a_protocol_violation_gets_a_close_frame() {
    let world = World::new(1);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    for (kind, code, reason) in [
        (Data::Text, 1007, "invalid_utf8"),
        (Data::Continue, 1002, "protocol_error"),
    ] {
        let mut raw = Raw::greeted(node, "customer:ann", 1).await;
        let frame = Frame::message(vec![0xff], OpCode::Data(kind), true);
        raw.0.send(Message::Frame(frame)).await.unwrap();
        assert_eq!(raw.closed().await, (code, reason.to_owned()));
    }
}

#[tokio::test]
async fn token_is_accepted_in_subprotocol_header() {
    let world = World::new(1);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut request = format!("ws://{node}/v1/ws").into_client_request().unwrap();
    request.headers_mut().insert(
        "sec-websocket-protocol",
        "kaiwa.v1, token.customer:ann".parse().unwrap(),
    );
    request
        .headers_mut()
        .insert("origin", format!("http://{node}").parse().unwrap());
    let (socket, response) = connect_async(request).await.unwrap();
    assert_eq!(response.headers()["sec-websocket-protocol"], "kaiwa.v1");
    let mut raw = Raw(socket);
    raw.send(json!({"v": 1, "type": "hello", "instance": 4})).await;
    assert_eq!(raw.frame("welcome").await["subject"], "ann");
}

#[tokio::test]
async fn disallowed_origins_are_rejected() {
    let world = World::new(1);
    let settings = GatewaySettings {
        allowed_origins: vec!["https://shop.example".into()],
        ..GatewaySettings::default()
    };
    let node = serve(&world, 1, settings).await;
    let named = "customer:ann from https://named.example";
    for (origin, token, answer) in [
        ("https://evil.example", "customer:ann", "error"),
        ("null", "customer:ann", "error"),
        ("https://evil.example", named, "error"),
        ("https://shop.example", "customer:ann", "welcome"),
        ("https://named.example", named, "welcome"),
    ] {
        let mut request = format!("ws://{node}/v1/ws").into_client_request().unwrap();
        request.headers_mut().insert("origin", origin.parse().unwrap());
        let mut raw = Raw(connect_async(request).await.unwrap().0);
        raw.send(json!({"v": 1, "type": "hello", "token": token, "instance": 4}))
            .await;
        let got = raw.frame(answer).await;
        assert!(
            answer == "welcome" || got["code"] == "origin_not_allowed",
            "{origin}: {got}"
        );
    }
}

#[tokio::test]
async fn bad_frames_are_answered_and_change_nothing() {
    let world = World::new(2);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut ann = Raw::greeted(node, "customer:ann", 1).await;
    ann.send(json!({"v": 1, "id": 1, "type": "start", "number": 1})).await;
    let conversation = ann.frame("ack").await["conversation"].clone();
    let nowhere = "conv_000000000000000000000000000000ff";

    for text in ["", "{", "[]", "\"hello\"", "null", "{\"v\":1}"] {
        ann.0.send(Message::text(text)).await.unwrap();
        let code = ann.frame("error").await["code"].clone();
        assert!(code == "malformed" || code == "invalid_frame", "{text}: {code}");
    }
    let body = json!({"text": "x"});
    let long = json!({"text": "x".repeat(routing::limits::BODY_MAX_BYTES + 1)});
    let cases = [
        (
            json!({"type": "message", "number": 2, "conversation": conversation, "body": body, "html": 1}),
            "invalid_frame",
        ),
        (
            json!({"type": "message", "number": "2", "conversation": conversation, "body": body}),
            "invalid_frame",
        ),
        (
            json!({"type": "message", "number": 2, "conversation": nowhere, "body": body}),
            "unknown_conversation",
        ),
        (
            json!({"type": "message", "number": 2, "conversation": conversation, "body": long}),
            "too_large",
        ),
        (
            json!({"type": "note", "number": 2, "conversation": conversation, "body": body}),
            "forbidden",
        ),
        (
            json!({"type": "pull", "number": 2, "conversation": conversation}),
            "forbidden",
        ),
        (
            json!({"type": "accept", "number": 2, "conversation": conversation, "epoch": 1}),
            "forbidden",
        ),
        (json!({"type": "sign_in", "number": 2}), "forbidden"),
        (json!({"type": "targets"}), "forbidden"),
        (
            json!({"type": "typing", "conversation": nowhere, "typing": true}),
            "not_following",
        ),
        (
            json!({"type": "follow", "conversation": conversation, "cursor": 99}),
            "cursor_ahead",
        ),
        (
            json!({"type": "hello", "instance": 1, "token": "agent:1"}),
            "already_greeted",
        ),
        (json!({"type": "dance"}), "unknown_type"),
    ];
    for (number, (frame, code)) in cases.into_iter().enumerate() {
        assert_eq!(ann.refused(frame.clone(), 10 + number as u64).await, code, "{frame}");
    }

    // Another customer and an unrelated agent cannot act on the conversation.
    let mut bob = Raw::greeted(node, "customer:bob", 1).await;
    for (number, frame) in [
        json!({"type": "follow", "conversation": conversation}),
        json!({"type": "message", "number": 1, "conversation": conversation, "body": body}),
        json!({"type": "close", "number": 1, "conversation": conversation}),
        json!({"type": "read", "conversation": conversation, "seq": 1}),
        json!({"type": "resume", "number": 1, "conversation": conversation}),
    ]
    .into_iter()
    .enumerate()
    {
        assert_eq!(
            bob.refused(frame.clone(), number as u64).await,
            "unknown_conversation",
            "{frame}"
        );
    }
    let mut agent = Raw::greeted(node, "agent:2", 1).await;
    let message = json!({"type": "message", "number": 1, "conversation": conversation, "body": body, "epoch": 1});
    let code = agent.refused(message, 1).await;
    assert!(
        ["wrong_state", "stale_epoch", "not_permitted"].contains(&&*code),
        "{code}"
    );
    let note = json!({"type": "note", "number": 1, "conversation": conversation, "body": body});
    assert_eq!(agent.refused(note, 2).await, "forbidden");

    let id = conversation.as_str().unwrap().parse().unwrap();
    assert_eq!(world.transcript(id), [], "nothing changed");
}

#[tokio::test]
async fn retry_on_another_node_returns_original_ack() {
    let world = World::new(1);
    let settings = GatewaySettings::default;
    let [one, two] = [serve(&world, 1, settings()).await, serve(&world, 2, settings()).await];
    let start = json!({"v": 1, "id": 5, "type": "start", "number": 1, "message": {"text": "hi"}});
    let mut first = Raw::greeted(one, "customer:ann", 77).await;
    first.send(start.clone()).await;
    let ack = first.frame("ack").await;
    let mut second = Raw::greeted(two, "customer:ann", 77).await;
    second.send(start.clone()).await;
    let again = second.frame("ack").await;
    assert_eq!(
        (&again["conversation"], &again["repeated"]),
        (&ack["conversation"], &json!(true))
    );
    let mut other = Raw::greeted(two, "customer:ann", 78).await;
    other.send(start).await;
    let continued = other.frame("ack").await;
    assert_ne!(
        continued["repeated"], true,
        "idempotency keys are scoped to the instance"
    );
    assert_eq!(
        (&continued["conversation"], &continued["seq"]),
        (&ack["conversation"], &json!(2))
    );
}

#[tokio::test]
async fn oversized_frame_is_rejected_and_binary_frame_closes_connection() {
    let world = World::new(1);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut long = Raw::greeted(node, "customer:ann", 1).await;
    let text = json!({"text": "x".repeat(protocol::limits::FRAME_MAX_BYTES)});
    let code = long
        .refused(json!({"type": "start", "number": 1, "message": text}), 7)
        .await;
    assert_eq!(code, "too_large");
    long.send(json!({"v": 1, "id": 8, "type": "ping"})).await;
    assert_eq!(long.frame("pong").await["id"], 8, "the connection stays open");
    let mut binary = Raw::greeted(node, "customer:ann", 1).await;
    binary.0.send(Message::binary(vec![1, 2, 3])).await.unwrap();
    assert_eq!(binary.closed().await, (1003, "binary".to_owned()));
}

#[tokio::test]
async fn token_expiry_closes_connection() {
    let world = World::new(1);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut raw = Raw::greeted(node, &format!("customer:ann@{}", now_ms() + 3_000), 1).await;
    assert_eq!(raw.closed().await, (1008, "token_expired".to_owned()));
}

#[tokio::test]
async fn idle_timeout_closes_connection() {
    let world = World::new(1);
    let settings = GatewaySettings {
        idle: Duration::from_millis(900),
        ..GatewaySettings::default()
    };
    let node = serve(&world, 1, settings).await;
    let mut raw = Raw::open(node).await;
    raw.send(json!({"v": 1, "type": "hello", "token": "customer:ann", "instance": 1}))
        .await;
    // The client reads below the WebSocket library, so it does not answer pings.
    let mut bytes = Vec::new();
    let read = timeout(TIMEOUT, raw.0.get_mut().read_to_end(&mut bytes)).await;
    read.expect("connection closes").unwrap();
    let close_frame = [&[0x88, 6][..], &1008_u16.to_be_bytes(), b"idle"].concat();
    assert!(bytes.ends_with(&close_frame), "{bytes:?}");
}

#[tokio::test]
async fn rate_limited_frame_gets_retry_after() {
    let world = World::new(1);
    let settings = GatewaySettings {
        rates: RateLimiter::new(1, 3),
        ..GatewaySettings::default()
    };
    let node = serve(&world, 1, settings).await;
    let mut raw = Raw::greeted(node, "customer:ann", 1).await;
    for id in 1..=4 {
        raw.send(json!({"v": 1, "id": id, "type": "ping"})).await;
    }
    let error = raw.frame("error").await;
    assert_eq!((&error["code"], &error["id"]), (&json!("rate_limited"), &json!(4)));
    let wait_ms = error["retry_after_ms"].as_u64().unwrap();
    assert!((1..=1_000).contains(&wait_ms), "{wait_ms}");
}

#[tokio::test]
async fn connections_per_principal_are_limited() {
    let world = World::new(1);
    let settings = GatewaySettings {
        connections_per_principal: 1,
        ..GatewaySettings::default()
    };
    let node = serve(&world, 1, settings).await;
    let first = Raw::greeted(node, "customer:ann", 1).await;
    let mut second = Raw::open(node).await;
    second
        .send(json!({"v": 1, "type": "hello", "token": "customer:ann", "instance": 2}))
        .await;
    assert_eq!(second.frame("error").await["code"], "too_many_connections");
    assert_eq!(second.closed().await.0, 1013);
    drop(first);
    let _other = Raw::greeted(node, "customer:bob", 3).await;
}

#[tokio::test]
async fn only_unauthenticated_sockets_are_evicted() {
    let world = World::new(1);
    let limits = ListenerLimits {
        connections: 4,
        ..ListenerLimits::default()
    };
    let node = serve_behind(&world, 1, GatewaySettings::default(), limits).await;
    let mut ann = Raw::greeted(node, "customer:ann", 1).await;
    let mut silent = Vec::new();
    for _ in 0..12 {
        silent.push(Raw::open(node).await);
    }
    let mut bob = Raw::greeted(node, "customer:bob", 2).await;
    for greeted in [&mut ann, &mut bob] {
        greeted.send(json!({"v": 1, "id": 1, "type": "ping"})).await;
        greeted.frame("pong").await;
    }
    let ended = timeout(TIMEOUT, silent[0].0.next())
        .await
        .expect("the oldest unauthenticated socket is evicted");
    assert!(!matches!(ended, Some(Ok(Message::Text(_)))), "{ended:?}");
}

#[tokio::test]
async fn slow_consumer_is_disconnected_and_resumes_without_loss() {
    let world = World::new(1);
    let settings = GatewaySettings {
        max_buffered_socket_bytes: 256 << 10,
        rates: RateLimiter::new(100, 10_000),
        ..GatewaySettings::default()
    };
    let node = serve(&world, 1, settings).await;
    let mut slow = Raw::greeted(node, "customer:ann", 1).await;
    slow.send(json!({"v": 1, "type": "start", "number": 1})).await;
    let conversation = slow.frame("ack").await["conversation"].clone();
    // A second connection of the same customer sends messages that the first does not read.
    let mut other = Raw::greeted(node, "customer:ann", 2).await;
    let body = json!({"text": "x".repeat(30_000)});
    const MESSAGES: u64 = 500; // 15 MB, more than the kernel and the node buffer
    for number in 1..=MESSAGES {
        other
            .send(json!({"v": 1, "id": number, "type": "message", "number": number, "conversation": conversation, "body": body}))
            .await;
        while other.frame("ack").await["id"] != number {}
    }
    let mut last = 0;
    let ended = timeout(TIMEOUT, async {
        loop {
            match slow.0.next().await {
                Some(Ok(Message::Text(text))) => {
                    let frame: Value = serde_json::from_str(&text).unwrap();
                    if frame["type"] == "entry" {
                        assert_eq!(frame["prev"], last);
                        last = frame["seq"].as_u64().unwrap();
                    }
                }
                Some(Ok(_)) => {}
                Some(Err(_)) | None => return,
            }
        }
    });
    ended.await.expect("the slow consumer is disconnected");
    assert!(last < MESSAGES, "it should be disconnected before the last message");
    // The client reconnects with its cursor.
    let mut back = Raw::open(node).await;
    let resume = json!({"conversations": {conversation.as_str().unwrap(): last}});
    back.send(json!({"v": 1, "type": "hello", "token": "customer:ann", "instance": 1, "resume": resume}))
        .await;
    while last < MESSAGES {
        let entry = back.frame("entry").await;
        assert_eq!(entry["prev"], last);
        last = entry["seq"].as_u64().unwrap();
    }
}

/// Escapes every byte as `\uXXXX`, which is the largest possible JSON encoding.
fn escaped(text: &str) -> String {
    text.bytes().map(|byte| format!("\\u{byte:04x}")).collect()
}

#[tokio::test]
async fn maximum_size_content_fits_into_frames() {
    use routing::limits::{
        ATTRIBUTE_KEY_MAX_BYTES, ATTRIBUTE_VALUE_MAX_BYTES, ATTRIBUTES_MAX, BODY_MAX_BYTES, REMARK_MAX_BYTES,
    };
    const CHATS: usize = 5;
    const MESSAGES: usize = 30;
    let world = World::new(1);
    // Even with a tiny buffer, large reads must not disconnect a client that keeps reading.
    let settings = GatewaySettings {
        max_buffered_socket_bytes: 64 << 10,
        ..GatewaySettings::default()
    };
    let node = serve(&world, 1, settings).await;
    let mut agent = Raw::greeted(node, "agent:1", 1).await;
    agent.send(json!({"v": 1, "type": "sign_in", "number": 1})).await;
    agent.frame("ack").await;

    let body = escaped(&"\0".repeat(BODY_MAX_BYTES));
    let value = escaped(&"\0".repeat(ATTRIBUTE_VALUE_MAX_BYTES));
    let attributes: Vec<String> = (0..ATTRIBUTES_MAX)
        .map(|key| {
            format!(
                "\"{}\":\"{value}\"",
                escaped(&format!("{key:0>ATTRIBUTE_KEY_MAX_BYTES$}"))
            )
        })
        .collect();
    let start = format!(
        r#"{{"v":1,"type":"start","number":1,"message":{{"text":"{body}"}},"callback":"{}","attributes":{{{}}}}}"#,
        escaped(&"\0".repeat(REMARK_MAX_BYTES)),
        attributes.join(","),
    );
    let mut conversation = Value::Null;
    for chat in 0..CHATS {
        let mut customer = Raw::greeted(node, &format!("customer:{chat}"), 1).await;
        customer.0.send(Message::text(start.clone())).await.unwrap();
        conversation = customer.frame("ack").await["conversation"].take();
        // The first entry is the callback request.
        while customer.frame("entry").await["content"]["body"]["text"] != "\0".repeat(BODY_MAX_BYTES) {}
        let epoch = agent.frame("offered").await["epoch"].take();
        let accept =
            json!({"v": 1, "type": "accept", "number": 2 + chat, "conversation": conversation, "epoch": epoch});
        agent.send(accept).await;
        agent.frame("ack").await;
    }
    drop(agent);
    let mut customer = Raw::greeted(node, &format!("customer:{}", CHATS - 1), 2).await;
    for number in 2..=MESSAGES {
        let message = format!(
            r#"{{"v":1,"id":{number},"type":"message","number":{number},"conversation":{conversation},"body":{{"text":"{body}"}}}}"#
        );
        customer.0.send(Message::text(message)).await.unwrap();
        while customer.frame("ack").await["id"] != number {}
    }

    // Read everything from the start: the snapshot in parts, and the longest transcript.
    let mut boss = Raw::greeted(node, "supervisor:99", 1).await;
    boss.send(json!({"v": 1, "type": "follow", "conversation": conversation}))
        .await;
    let texts = async {
        for seq in 1..=MESSAGES {
            let entry = boss.frame("entry").await;
            assert_eq!(entry["seq"], seq);
        }
    };
    let desk = async {
        let mut again = Raw::greeted(node, "agent:1", 2).await;
        let (mut conversations, mut parts) = (0, 0);
        loop {
            let Some(Ok(Message::Text(text))) = timeout(TIMEOUT, again.0.next()).await.expect("snapshot arrives")
            else {
                panic!("disconnected before the snapshot");
            };
            assert!(text.len() <= protocol::limits::FRAME_MAX_BYTES, "{}", text.len());
            let frame: Value = serde_json::from_str(&text).unwrap();
            conversations += frame["conversations"].as_array().map_or(0, Vec::len);
            match frame["type"].as_str().unwrap() {
                "snapshot" => return (conversations, parts),
                "snapshot_part" => parts += 1,
                _ => {}
            }
        }
    };
    let ((), (conversations, parts)) = tokio::join!(texts, desk);
    assert_eq!(conversations, CHATS);
    assert!(parts > 0, "the snapshot should need several frames");
}

#[tokio::test]
async fn targets_are_paginated_and_searchable_by_name() {
    let world = World::new(1_200);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    let mut agent = Raw::greeted(node, "agent:7", 1).await;
    agent.send(json!({"v": 1, "type": "sign_in", "number": 1})).await;
    agent.frame("ack").await;
    let (mut seen, mut queues, mut after) = (Vec::new(), 0, Value::Null);
    loop {
        let mut wanted = json!({"v": 1, "id": 2, "type": "targets"});
        if !after.is_null() {
            wanted["after"] = after;
        }
        agent.send(wanted).await;
        let mut page = agent.frame("targets").await;
        let agents = page["agents"].as_array().unwrap();
        queues += page["queues"].as_array().unwrap().len();
        assert!(agents.len() <= protocol::limits::PAGE_MAX);
        seen.extend(agents.iter().map(|agent| agent["agent"].as_str().unwrap().to_owned()));
        after = page["next"].take();
        if after.is_null() {
            break;
        }
    }
    assert!(seen.is_sorted());
    assert_eq!((seen.len(), queues), (1_200, 1));
    let cases = [
        (json!({"search": "AGENT119"}), 11, 0),
        (json!({"search": "help"}), 0, 1),
        (json!({"search": seen[41]}), 1, 0),
        (json!({"search": "agent", "available": true}), 1, 0),
        (json!({"limit": 3}), 2, 1),
    ];
    for (mut wanted, agents, queues) in cases {
        wanted["v"] = json!(1);
        wanted["type"] = json!("targets");
        agent.send(wanted.clone()).await;
        let page = agent.frame("targets").await;
        let found = ["agents", "queues"].map(|kind| page[kind].as_array().unwrap().len());
        assert_eq!(found, [agents, queues], "{wanted}");
        assert_eq!(page["next"].is_string(), wanted["limit"].is_u64(), "{wanted}");
    }
    let code = agent.refused(json!({"type": "targets", "limit": 501}), 3).await;
    assert_eq!(code, "invalid_frame");
}

/// Checks that WebSocket pongs no longer keep a connection alive once the client has sent a protocol-level `pong`
/// frame. Browsers answer WebSocket pings even when a page is frozen or in the back/forward cache.
#[tokio::test]
async fn websocket_pongs_are_ignored_after_a_pong_frame() {
    let world = World::new(1);
    let settings = GatewaySettings {
        idle: Duration::from_secs(3),
        ..GatewaySettings::default()
    };
    let node = serve(&world, 1, settings).await;
    let mut program = Raw::greeted(node, "customer:ann", 1).await;
    let program = runtime::task::spawn(async move { program.closed().await });

    let mut page = Raw::open(node).await;
    page.send(json!({"v": 1, "type": "hello", "token": "customer:bob", "instance": 2}))
        .await;
    assert_eq!(page.frame("welcome").await["ping_ms"], 1_000);
    page.send(json!({"v": 1, "type": "pong"})).await;
    // Answer pings for longer than the idle timeout.
    for _ in 0..5 {
        page.frame("ping").await;
        page.send(json!({"v": 1, "type": "pong"})).await;
    }
    // From here on, the client sends only WebSocket-level pongs.
    let began = std::time::Instant::now();
    assert_eq!(page.closed().await, (1008, "idle".to_owned()));
    assert!(began.elapsed() >= Duration::from_secs(2), "{:?}", began.elapsed());
    assert!(!program.is_finished(), "WebSocket pongs keep other clients connected");
    program.abort();
}
