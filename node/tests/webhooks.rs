//! Tests that real nodes deliver webhooks even if the receiver is unreliable and the shard's leader is killed.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};
use std::sync::Mutex;

use super::real_nodes::{Nodes, TENANT, TIMEOUT, token};
use super::tenant_files::file;

/// A fake webhook endpoint that records each accepted event with its `webhook-id`, in order of arrival.
#[derive(Default)]
struct Receiver {
    taken: Mutex<Vec<(String, Value)>>,
    requests: AtomicU64,
    is_moody: AtomicBool,
}

async fn receive(State(receiver): State<Arc<Receiver>>, headers: HeaderMap, body: String) -> StatusCode {
    let number = receiver.requests.fetch_add(1, Ordering::Relaxed);
    if receiver.is_moody.load(Ordering::Relaxed) {
        match number % 7 {
            2 => return StatusCode::INTERNAL_SERVER_ERROR,
            4 => return StatusCode::SERVICE_UNAVAILABLE,
            5 => tokio::time::sleep(Duration::from_millis(200)).await,
            _ => {}
        }
    }
    let body: Value = serde_json::from_str(&body).expect("JSON");
    let id = headers["webhook-id"].to_str().expect("an id").to_owned();
    assert!(
        headers.contains_key("webhook-signature")
            && headers["content-type"]
                .as_bytes()
                .starts_with(b"application/cloudevents")
    );
    let mut taken = receiver.taken.lock().unwrap();
    match body {
        Value::Array(events) => {
            assert!(
                id.starts_with("batch_") && (1..=10).contains(&events.len()),
                "{id}: {events:?}"
            );
            taken.extend(
                events
                    .into_iter()
                    .map(|event| (event["id"].as_str().expect("an id").to_owned(), event)),
            );
        }
        event => taken.push((id, event)),
    }
    StatusCode::NO_CONTENT
}

/// Returns the received message texts of each conversation in order of first arrival, ignoring redeliveries.
fn texts(receiver: &Receiver) -> BTreeMap<String, Vec<String>> {
    let mut texts: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut seen: BTreeMap<String, Value> = BTreeMap::new();
    for (id, event) in receiver.taken.lock().unwrap().iter() {
        assert_eq!(event["id"], id.as_str());
        if let Some(before) = seen.insert(id.clone(), event.clone()) {
            assert_eq!(&before, event, "a redelivered event must be identical");
            continue;
        }
        let text = event["data"]["content"]["body"]["text"].as_str().expect("a text");
        let subject = event["subject"].as_str().expect("a subject");
        texts.entry(subject.to_owned()).or_default().push(text.to_owned());
    }
    texts
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_event_arrives_in_order_despite_failover() {
    let mut nodes = Nodes::with_tenant(3, &file("\"support\"")).await;
    let receiver = Arc::new(Receiver::default());
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/hook", listener.local_addr().unwrap());
    let batched = Arc::new(Receiver::default());
    let router: Router = Router::new()
        .route("/hook", post(receive).with_state(receiver.clone()))
        .route("/hook/batched", post(receive).with_state(batched.clone()));
    let serving = tokio::spawn(async move { axum::serve(listener, router).await });

    let changes = json!({ "changes": [
        { "kind": "secret", "name": "ours", "resource": { "value": "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw" } },
        { "kind": "webhook", "name": "all", "resource": { "url": url, "secrets": ["ours"], "types": ["conversation.message"] } },
        { "kind": "webhook", "name": "in batches", "resource": {
            "url": format!("{url}/batched"), "secrets": ["ours"], "types": ["conversation.message"], "batch_size": 10, "concurrency": 2,
        } },
        { "kind": "webhook", "name": "dead", "resource": { "url": "http://127.0.0.1:9/", "secrets": ["ours"] } },
    ]});
    nodes.admin(Method::POST, "resources", Some(changes)).await;

    let http = nodes.http.clone();
    let call = async |url: String, who: &str, body: Value| -> Value {
        let token = token("ours", Role::Customer, who);
        let answer = http.post(url).bearer_auth(token).json(&body).send().await.unwrap();
        answer.error_for_status().unwrap().json().await.unwrap()
    };
    let mut chats = Vec::new();
    for who in ["ann", "bob", "eve"] {
        let url = format!("{}/v1/conversations", nodes.cluster.api_url(1).unwrap());
        let started = call(url, who, json!({})).await;
        chats.push((who, started["receipt"]["conversation"].as_str().unwrap().to_owned()));
    }
    let say = async |url: &str, numbers: std::ops::Range<u64>| {
        for number in numbers {
            for (who, conversation) in &chats {
                let url = format!("{url}/v1/conversations/{conversation}/messages");
                call(url, who, json!({ "body": { "text": number.to_string() } })).await;
            }
        }
    };
    receiver.is_moody.store(true, Ordering::Relaxed);
    batched.is_moody.store(true, Ordering::Relaxed);
    say(&nodes.cluster.api_url(1).unwrap(), 0..20).await;

    let leader = nodes.leader(1).await;
    let other = nodes.cluster.ids().into_iter().find(|id| *id != leader).unwrap();
    nodes.cluster.kill(leader).unwrap();
    say(&nodes.cluster.api_url(other).unwrap(), 20..40).await;
    receiver.is_moody.store(false, Ordering::Relaxed);
    batched.is_moody.store(false, Ordering::Relaxed);

    let expected: Vec<String> = (0..40).map(|number| number.to_string()).collect();
    let until = Instant::now() + 3 * TIMEOUT;
    loop {
        let texts: Vec<_> = texts(&receiver)
            .into_values()
            .chain(texts(&batched).into_values())
            .collect();
        if texts.len() == 2 * chats.len() && texts.iter().all(|all| all.len() == 40) {
            assert!(texts.iter().all(|all| *all == expected), "{texts:#?}");
            break;
        }
        assert!(Instant::now() < until, "{texts:#?}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let path = format!("/v1/admin/tenants/{TENANT}/webhooks");
    // A webhook's status is recorded every two seconds.
    let until = Instant::now() + TIMEOUT;
    loop {
        let status = nodes.cluster.admin(other, Method::GET, &path, None).await.unwrap();
        if status["webhooks"][1]["state"] == "failing" {
            break;
        }
        assert!(Instant::now() < until, "{status}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    serving.abort();
}
