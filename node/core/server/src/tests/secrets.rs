//! Tests that secrets are stored encrypted and cannot be read back.

use axum::http::HeaderMap;
use axum::{Json, Router};
use engine::service::backend::Backend;
use policy::resources::Secret;
use runtime::config::AdminKey;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, agent, customer};

const VALUE: &str = "the-value-of-the-shop-secret";
const SIGNING_KEY: &str = "the-material-of-a-key-that-signs-tokens";

fn path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}{rest}")
}

fn key(name: &str) -> AdminKey {
    let key = match name {
        "test" => "an-encryption-key-of-the-tests-only".to_owned(),
        name => format!("an-encryption-key-with-the-name-{name}"),
    };
    let name = name.to_owned();
    AdminKey { name, key }
}

async fn with_secret(secret: Value) -> TestNode {
    let node = TestNode::new(super::features()).await;
    node.admin("PUT", &path("/resources/secret/shop"), Some(secret))
        .await
        .ok();
    node
}

fn integration(url: &str, cards: &str) -> Value {
    let lookup = json!({"url": url, "headers": {"x-token": "secrets.token"}, "cards": cards});
    json!({"secrets": {"token": "shop"}, "lookup": lookup})
}

/// Starts a server that repeats the `x-token` header, and returns an expression for its URL.
async fn echo_server() -> String {
    let echo = |headers: HeaderMap| async move {
        let token = headers["x-token"].to_str().unwrap();
        Json(json!({"token": token, "is_valid": token == VALUE}))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("'http://{}/'", listener.local_addr().unwrap());
    let router = Router::new().route("/", axum::routing::get(echo));
    runtime::task::spawn(async move { axum::serve(listener, router).await });
    url
}

async fn look_up(node: &TestNode, integration: Value) -> testing::TestResponse {
    node.admin("PUT", &path("/resources/integration/shop"), Some(integration))
        .await
        .ok();
    let (id, _) = node.assigned_conversation().await;
    node.get(&format!("/v1/conversations/{id}/integration?name=shop"), &agent("aiko"))
        .await
}

#[tokio::test]
async fn secrets_are_neither_stored_nor_returned_in_plaintext() {
    let node = with_secret(json!({"value": VALUE})).await;
    let signing_key = json!({"algorithm": "HS256", "material": SIGNING_KEY});
    node.admin("PUT", &path("/keys/shop"), Some(signing_key)).await.ok();

    let (mut stored, rows) = node.node.save_state();
    stored.extend(rows.values().flat_map(|row| row.to_vec()));
    stored.extend(node.node.metadata().keys.values().flat_map(|key| key.material.bytes()));
    let mut texts = vec![String::from_utf8_lossy(&stored).into_owned()];
    assert!(texts[0].contains(runtime::encryption::SEALED_PREFIX));
    for rest in [
        "/resources/secret",
        "/resources/secret/shop/versions",
        "/keys",
        "/audit",
        "/export",
    ] {
        let response = node.admin("GET", &path(rest), None).await;
        assert!(
            response.status.is_success() && !response.text.contains("sealed."),
            "{response:?}"
        );
        texts.push(response.text);
    }
    assert!(
        !texts
            .iter()
            .any(|text| text.contains(VALUE) || text.contains(SIGNING_KEY))
    );
    let secret: Secret = node.state.resource(OWN_TENANT, "shop").await.unwrap().unwrap();
    assert_eq!(secret.value, VALUE);
}

#[tokio::test]
async fn rotation_frees_the_old_key_and_a_missing_key_is_reported() {
    let node = with_secret(json!({"value": VALUE})).await;
    let token = customer("ann");
    node.node.keyring().replace(&[key("new")]);
    let refused = node.get("/v1/conversations", &token).await;
    assert_eq!(refused.problem(), (503, "encryption_key_unavailable"));

    node.node.keyring().replace(&[key("new"), key("test")]);
    let rotation = node.admin("POST", "/v1/admin/cluster/rotate-key", None).await.ok();
    assert_eq!(rotation["keys_in_use"], json!({"new": 2}), "{rotation}");
    node.node.keyring().replace(&[key("new")]);
    node.get("/v1/conversations", &token).await.ok();
    let secret: Secret = node.state.resource(OWN_TENANT, "shop").await.unwrap().unwrap();
    assert_eq!(secret.value, VALUE);
}

#[tokio::test]
async fn cards_cannot_show_a_secret() {
    let (node, url) = (with_secret(json!({"value": VALUE})).await, echo_server().await);
    let printing = integration(&url, "[{'title': secrets.token}]");
    let refused = node
        .admin("PUT", &path("/resources/integration/shop"), Some(printing))
        .await;
    assert_eq!(refused.problem(), (422, "invalid_value"));

    let cards = "[{'title': answer.token, 'text': answer.is_valid ? 'accepted' : 'refused'}]";
    let text = look_up(&node, integration(&url, cards)).await.text;
    assert!(
        text.contains("accepted") && text.contains("[redacted]") && !text.contains(VALUE),
        "{text}"
    );
}

#[tokio::test]
async fn a_secret_is_not_sent_to_other_hosts() {
    let node = with_secret(json!({"value": VALUE, "hosts": ["shop.example"]})).await;
    let response = look_up(&node, integration(&echo_server().await, "[]")).await;
    assert!(response.text.contains("is not in the `hosts`"), "{response:?}");
    let widened = node
        .admin("PUT", &path("/resources/secret/shop"), Some(json!({"hosts": []})))
        .await;
    assert_eq!(widened.problem(), (422, "missing_field"));
}
