//! Tests of the `Idempotency-Key` header.

use std::sync::atomic::Ordering;

use api::idempotency::delete_expired_responses;
use axum::body::Body;
use axum::http::Request;
use engine::service::records::{Collection, KeyRange, Record};
use futures::future::join_all;
use protocol::access::Permission;
use routing::limits::{IDEMPOTENCY_TTL_MS, IDEMPOTENCY_WINDOW};
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, TestResponse, agent, customer, supervisor};

const UUID: &str = "8e03978e-40d5-43e8-bc93-6894a57f9324";
const REQUESTS: Collection<Value> = Collection::new("api.requests");
const REUSED: (u16, &str) = (422, "idempotency_key_reused");
const UNAVAILABLE: (u16, &str) = (410, "idempotency_result_unavailable");

fn request(path: &str, token: &str, key: &str, body: &Value) -> Request<Body> {
    let mut request = TestNode::request("POST", path, Some(token), Some(body.to_string()));
    request.headers_mut().insert("idempotency-key", key.parse().unwrap());
    request
}

async fn post(rig: &TestNode, path: &str, token: &str, key: &str, body: &Value) -> TestResponse {
    TestNode::send(&rig.public, request(path, token, key, body)).await
}

fn is_replay(response: &TestResponse) -> bool {
    response.header("idempotent-replayed") == Some("true")
}

fn message(text: &str) -> Value {
    json!({"body": {"text": text}})
}

async fn records(rig: &TestNode) -> Vec<Record<Value>> {
    rig.state
        .records(OWN_TENANT)
        .all(REQUESTS, KeyRange::all())
        .await
        .unwrap()
}

async fn count_entries(rig: &TestNode, id: &str, kind: &str) -> usize {
    let page = rig
        .get(&format!("/v1/conversations/{id}/entries?limit=500"), &supervisor())
        .await
        .ok();
    let entries = page["entries"].as_array().unwrap().iter();
    entries.filter(|entry| entry["content"]["kind"] == kind).count()
}

/// Rewrites the only record as if its node had died a minute ago, before it stored the response.
async fn lose_response(rig: &TestNode) {
    let mut record = records(rig).await.pop().unwrap();
    record.value["progress"] = json!({"running": 1});
    record.value["written_at_ms"] = json!(now_ms() - 60_000);
    rig.state
        .records(OWN_TENANT)
        .put(REQUESTS, &record.key, &record.value)
        .await
        .unwrap();
}

#[tokio::test]
async fn any_key_in_any_order_costs_one_command_and_survives_a_snapshot() {
    let (rig, ann) = (super::rig().await, customer("ann"));
    let id = rig.waiting_conversation().await;
    let path = format!("/v1/conversations/{id}/messages");
    let mut keys = vec![UUID.to_owned(), "order 7/a".to_owned(), "x".repeat(255)];
    keys.extend((0..=IDEMPOTENCY_WINDOW).rev().map(|number| format!("7-{number}")));
    let (before, mut seqs) = (rig.node.state.read().index(), Vec::new());
    for key in &keys {
        let first = post(&rig, &path, &ann, key, &message("hi")).await;
        assert!(!is_replay(&first), "{key}");
        seqs.push(first.ok()["seq"].take());
    }
    assert_eq!(rig.node.state.read().index() - before, keys.len() as u64);
    rig.node.restore_state(&rig.node.save_state());
    for (key, seq) in keys.iter().zip(seqs) {
        let retry = post(&rig, &path, &ann, &format!("\"{key}\""), &message("hi")).await;
        assert!(is_replay(&retry), "{key}");
        assert_eq!(retry.ok()["seq"], seq);
    }
    assert_eq!(count_entries(&rig, &id, "message").await, keys.len());
}

#[tokio::test]
async fn a_key_belongs_to_one_request_across_all_kinds_of_routes() {
    let (rig, sue) = (super::rig().await, supervisor());
    let id = rig.waiting_conversation().await;
    let (notes, files) = (
        format!("/v1/conversations/{id}/notes"),
        format!("/v1/conversations/{id}/files?private=true"),
    );
    let requests = [
        (notes.as_str(), message("a")),
        (notes.as_str(), message("b")),
        (files.as_str(), json!("a")),
        (files.as_str(), json!("b")),
        ("/v1/companies", json!({"name": "A"})),
        ("/v1/companies", json!({"name": "B"})),
        ("/v1/contacts", json!({"fields": {"name": "A"}})),
        (
            "/v1/conversations/bulk",
            json!({"conversations": [id], "update": {"priority": 3}}),
        ),
    ];
    for (index, (path, body)) in requests.iter().enumerate() {
        let key = index.to_string();
        post(&rig, path, &sue, &key, body).await.ok();
        let before = rig.node.rows_hash();
        for (other, (path, body)) in requests.iter().enumerate() {
            let response = post(&rig, path, &sue, &key, body).await;
            match other == index {
                true => assert!(is_replay(&response), "{response:?}"),
                false => assert_eq!(response.problem(), REUSED, "{index} then {other}"),
            }
        }
        assert!(before == rig.node.rows_hash(), "{path}");
    }
}

#[tokio::test]
async fn a_failed_request_does_not_use_up_its_key() {
    let (rig, sue) = (super::rig().await, supervisor());
    let failed = post(&rig, "/v1/companies", &sue, UUID, &json!({})).await;
    assert_eq!(failed.problem(), (422, "missing_field"));
    post(&rig, "/v1/companies", &sue, UUID, &json!({"name": "Acme"}))
        .await
        .ok();
}

#[tokio::test]
async fn concurrent_and_interrupted_uploads_post_one_file_per_caller() {
    let (rig, ann, content) = (super::rig().await, customer("ann"), json!("invoice"));
    let (id, _) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}/files");
    let all = join_all((0..5).map(|_| post(&rig, &path, &ann, UUID, &content))).await;
    assert_eq!(all.iter().filter(|response| is_replay(response)).count(), 4);
    for response in &all {
        assert_eq!((response.status.as_u16(), &response.text), (201, &all[0].text));
        assert_eq!(response.header("location"), all[0].header("location"));
    }
    lose_response(&rig).await;
    assert_eq!(
        post(&rig, &path, &ann, UUID, &content).await.ok()["file"],
        all[0].json["file"]
    );
    assert_eq!(count_entries(&rig, &id, "file").await, 1);
    post(&rig, &path, &agent("aiko"), UUID, &content).await.ok();
    assert_eq!(count_entries(&rig, &id, "file").await, 2);
}

#[tokio::test]
async fn a_secret_is_sealed_and_never_issued_twice() {
    let rig = super::rig().await;
    let owner = rig.session_with_role("owner").await.bearer;
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/api-keys");
    let body = json!({"name": "crm", "scopes": ["events:read"]});
    let first = post(&rig, &path, &owner, UUID, &body).await.ok();
    assert_eq!(post(&rig, &path, &owner, UUID, &body).await.ok(), first);
    let stored = records(&rig).await[0].value.to_string();
    assert!(!stored.contains(first["secret"].as_str().unwrap()), "{stored}");
    lose_response(&rig).await;
    assert_eq!(post(&rig, &path, &owner, UUID, &body).await.problem(), UNAVAILABLE);
}

#[tokio::test]
async fn a_retry_after_an_erasure_neither_reveals_nor_restores_the_data() {
    let (rig, ann, sue) = (super::rig().await, customer("ann"), supervisor());
    let (start, contact) = (json!({"channel": "web_chat"}), json!({"fields": {"name": "Hana"}}));
    let started = post(&rig, "/v1/conversations", &ann, "start", &start).await;
    let [files, close] = ["files", "close"].map(|end| format!("{}/{end}", started.header("location").unwrap()));
    post(&rig, &files, &ann, "file", &json!("passport")).await.ok();
    let closed = post(&rig, &close, &ann, "close", &json!({})).await.ok();
    let created = post(&rig, "/v1/contacts", &sue, "contact", &contact).await.ok();
    let admin = rig.api_key(&Permission::ALL).await;
    let import = json!({"rows": [{"customer": "ann", "fields": {"name": "Ann"}}]});
    post(&rig, "/v1/contact-import", &admin, "import", &import).await.ok();
    assert_eq!(records(&rig).await.len(), 2);

    for id in ["ann", created["customer"].as_str().unwrap()] {
        rig.call("DELETE", &format!("/v1/contacts/{id}"), &admin, json!({}))
            .await
            .ok();
    }
    assert!(records(&rig).await.is_empty());
    let before = rig.node.rows_hash();
    for (path, token, key, body) in [
        ("/v1/conversations", &ann, "start", start),
        (files.as_str(), &ann, "file", json!("passport")),
        ("/v1/contacts", &sue, "contact", contact),
        ("/v1/contact-import", &admin, "import", import),
    ] {
        assert_eq!(
            post(&rig, path, token, key, &body).await.problem(),
            UNAVAILABLE,
            "{key}"
        );
    }
    assert_eq!(
        post(&rig, &close, &ann, "close", &json!({})).await.ok()["at_ms"],
        closed["at_ms"]
    );
    assert!(before == rig.node.rows_hash());
}

#[tokio::test]
async fn a_key_is_free_again_after_a_day() {
    let (rig, sue) = (super::rig().await, supervisor());
    let (store, started_ms) = (rig.state.records(OWN_TENANT), now_ms());
    post(&rig, "/v1/companies", &sue, UUID, &json!({"name": "A"}))
        .await
        .ok();
    delete_expired_responses(&store, started_ms + IDEMPOTENCY_TTL_MS - 1)
        .await
        .unwrap();
    assert_eq!(records(&rig).await.len(), 1);
    rig.node.began_ms.fetch_add(IDEMPOTENCY_TTL_MS, Ordering::Relaxed);
    delete_expired_responses(&store, now_ms() + IDEMPOTENCY_TTL_MS)
        .await
        .unwrap();
    assert_eq!(
        post(&rig, "/v1/companies", &sue, UUID, &json!({"name": "B"}))
            .await
            .ok()["name"],
        "B"
    );
}

#[tokio::test]
async fn an_erasure_does_not_let_an_unfinished_request_run_again() {
    let rig = super::rig().await;
    let admin = rig.api_key(&Permission::ALL).await;
    let import = json!({"rows": [{"customer": "ann", "fields": {"name": "Ann"}}]});
    post(&rig, "/v1/contact-import", &admin, UUID, &import).await.ok();
    lose_response(&rig).await;
    rig.call("DELETE", "/v1/contacts/ann", &admin, json!({})).await.ok();
    assert_eq!(records(&rig).await[0].value["progress"], "interrupted");
    let retry = post(&rig, "/v1/contact-import", &admin, UUID, &import).await;
    assert_eq!(retry.problem(), UNAVAILABLE);
}
