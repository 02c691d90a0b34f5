//! Tests of the copies that a split leaves.

use axum::body::Body;
use axum::http::Request;
use hmac::{Hmac, Mac};
use serde_json::{Value, json};
use sha2::Sha256;
use testing::{OWN_TENANT, TestNode, supervisor};

const SECRET: &str = "the-app-secret-of-these-tests";

/// Delivers a WhatsApp message of the type `kind`.
async fn receive(rig: &TestNode, id: &str, kind: &str, content: Value) {
    let timestamp = (runtime::clock::now_ms() / 1_000).to_string();
    let message = json!({"from": "447700900123", "id": id, "timestamp": timestamp, "type": kind, kind: content});
    let value = json!({"messaging_product": "whatsapp", "metadata": {"phone_number_id": "100"}, "messages": [message]});
    let entry = json!({"id": "1", "changes": [{"field": "messages", "value": value}]});
    let body = json!({"object": "whatsapp_business_account", "entry": [entry]}).to_string();
    let mac = Hmac::<Sha256>::new_from_slice(SECRET.as_bytes()).unwrap();
    let signature = format!("sha256={:x}", mac.chain_update(&body).finalize().into_bytes());
    let request = Request::post(format!("/v1/channels/{OWN_TENANT}/shop")).header("x-hub-signature-256", signature);
    let response = TestNode::send(&rig.public, request.body(Body::from(body)).unwrap()).await;
    assert_eq!(response.status, 200, "{response:?}");
}

#[tokio::test]
async fn a_deletion_on_a_messaging_service_reaches_the_split_copy() {
    let (rig, sue) = (crate::tests::rig().await, supervisor());
    rig.resource("secret", "meta", json!({"value": SECRET})).await.ok();
    let driver = json!({
        "name": "whatsapp",
        "options": {"phone_number_id": "100", "api_url": "http://127.0.0.1:9"},
        "secrets": {"access_token": "meta", "app_secret": "meta", "verify_token": "meta"},
    });
    let account = json!({"channel": "whatsapp", "driver": driver});
    rig.resource("channel", "shop", account).await.ok();
    receive(&rig, "a", "text", json!({"body": "My PIN is zebra"})).await;
    let original = rig.get("/v1/conversations", &sue).await.ok()["conversations"][0]["conversation"].take();
    let entries = |id: &Value| format!("/v1/conversations/{}/entries", id.as_str().unwrap());
    let page = rig.get(&entries(&original), &sue).await.ok();
    let mut all = page["entries"].as_array().unwrap().iter();
    let message = all.find(|entry| entry["content"]["kind"] == "message").unwrap();
    let split = format!("{}/{}/split", entries(&original), message["seq"]);
    let copy = rig.post(&split, &sue, json!({"route": true})).await.ok()["id"].take();
    assert!(rig.get(&entries(&copy), &sue).await.text.contains("zebra"));

    receive(&rig, "b", "revoke", json!({"original_message_id": "a"})).await;
    for id in [&original, &copy] {
        let text = rig.get(&entries(id), &sue).await.text;
        assert!(text.contains("[redacted]") && !text.contains("zebra"), "{text}");
    }
}
