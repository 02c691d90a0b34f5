//! Checks that a message sent between WebSockets on a three-node cluster is exported as a single OpenTelemetry trace.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::body::Bytes;
use axum::routing::post;
use local_cluster::{LocalCluster, LocalOptions};
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::trace::v1::Span;
use parking_lot::Mutex;
use prost::Message;
use protocol::token::Role;
use serde_json::{Value, json};

use super::real_nodes::{self, PLAIN, Socket, TENANT, TIMEOUT, token};

/// The collected spans by trace ID, each with the node that exported it.
type Traces = Arc<Mutex<BTreeMap<Vec<u8>, Vec<(String, Span)>>>>;

async fn collector() -> (String, Traces) {
    let traces = Traces::default();
    let kept = traces.clone();
    let take = move |body: Bytes| async move {
        let request = ExportTraceServiceRequest::decode(body).expect("a valid OTLP request");
        for of_node in request.resource_spans {
            let resource = of_node.resource.expect("a resource").attributes;
            let node = resource.iter().find(|about| about.key == "service.instance.id");
            let node = format!("{:?}", node.expect("the resource identifies the node").value);
            for span in of_node.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                let mut kept = kept.lock();
                kept.entry(span.trace_id.clone())
                    .or_default()
                    .push((node.clone(), span));
            }
        }
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = Router::new().route("/v1/traces", post(take));
    tokio::spawn(async move { axum::serve(listener, router).await });
    (url, traces)
}

/// Returns the next frame that satisfies `is_it`. Panics on an error frame or on timeout.
async fn heard(socket: &mut Socket, is_it: impl Fn(&Value) -> bool) -> Value {
    let until = Instant::now() + TIMEOUT;
    loop {
        let frame = socket.frame().await;
        assert!(frame["type"] != "error" && Instant::now() < until, "{frame}");
        if is_it(&frame) {
            return frame;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn message_delivery_across_nodes_is_one_trace() {
    let (url, traces) = collector().await;
    let dir = tempfile::tempdir().unwrap();
    let options = LocalOptions {
        more: format!("[tracing]\notlp_url = \"{url}\"\nsample_one_in = 1\n"),
        log: "info,runtime::traces=debug".to_owned(),
        ..real_nodes::options(dir.path(), 3)
    };
    let cluster = LocalCluster::start(options).await.unwrap();
    let tenant = dir.path().join("tenant.toml");
    std::fs::write(&tenant, PLAIN).unwrap();
    cluster.load_tenant(&tenant, TENANT).unwrap();

    let mut customer = Socket::greeted(&cluster, 1, &token("k", Role::Customer, "ann")).await;
    let mut boss = Socket::greeted(&cluster, 2, &token("k", Role::Supervisor, "boss")).await;
    let start = json!({"v": 1, "type": "start", "id": 1, "number": 1, "channel": "web_chat"});
    customer.send(&start).await;
    let conversation = heard(&mut customer, |frame| frame["type"] == "ack").await["conversation"].clone();
    let follow = json!({"v": 1, "type": "follow", "id": 1, "conversation": conversation});
    boss.send(&follow).await;
    heard(&mut boss, |frame| frame["type"] == "ack").await;
    let text = "what nobody else may read";
    let say =
        json!({"v": 1, "type": "message", "id": 2, "number": 2, "conversation": conversation, "body": {"text": text}});
    customer.send(&say).await;
    for socket in [&mut boss, &mut customer] {
        heard(socket, |frame| frame["content"]["body"]["text"] == text).await;
    }

    let until = Instant::now() + TIMEOUT;
    let trace = loop {
        let found = traces
            .lock()
            .values()
            .find(|spans| {
                let has = |name: &str| spans.iter().any(|(_, span)| span.name == name);
                has("message") && has("commit") && spans.iter().filter(|(_, span)| span.name == "deliver").count() >= 2
            })
            .cloned();
        match found {
            Some(trace) => break trace,
            None => assert!(Instant::now() < until, "{:#?}", traces.lock()),
        }
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
    };
    let first = trace.iter().find(|(_, span)| span.name == "message").unwrap();
    assert!(first.1.parent_span_id.is_empty(), "{first:?}");
    for (node, span) in &trace {
        assert!(span.start_time_unix_nano <= span.end_time_unix_nano, "{span:?}");
        assert!(
            span.name == "message" || span.parent_span_id == first.1.span_id,
            "{node}: {span:?}"
        );
    }
    let nodes = trace
        .iter()
        .filter(|(_, span)| span.name == "deliver")
        .map(|(node, _)| node);
    assert!(
        nodes.clone().any(|node| *node != first.0),
        "expected a delivery span on another node: {trace:?}"
    );
    assert!(
        !format!("{trace:?}").contains(text),
        "traces must not contain message text"
    );
    let id: String = first.1.trace_id.iter().map(|byte| format!("{byte:02x}")).collect();
    for node in [1, 2] {
        let log = std::fs::read_to_string(cluster.log_file(node)).unwrap();
        assert!(log.contains(&id), "the log of node {node} does not mention trace {id}");
    }
}
