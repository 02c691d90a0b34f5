use std::collections::HashMap;
use std::sync::Arc;

use axum::http::StatusCode;
use axum::{Json, Router};
use parking_lot::Mutex;
use policy::resources::Secret;
use protocol::mailbox::MailboxErrorCode;
use reqwest::Url;
use runtime::secrets::hash_token;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, TestResponse};
use tokio::net::TcpListener;

use super::draft::MailboxDraft;
use crate::email::oauth::OAuthClient;
use crate::email::state::MailboxStore;
use crate::tests::rig;

const MAILBOX: &str = "mailboxes/support";
const PASSWORD: &str = "a real password";

async fn call(node: &TestNode, method: &str, path: &str, body: &Value) -> TestResponse {
    let body = Some(body.clone()).filter(|body| !body.is_null());
    let response = node
        .admin(method, &format!("/v1/admin/tenants/{OWN_TENANT}/{path}"), body)
        .await;
    assert!(!response.text.contains(PASSWORD), "{response:?}");
    response
}

fn settings() -> Value {
    json!({"address": "support@shop.example", "smtp": "smtps://mail.shop.example", "imap": "imaps://mail.shop.example"})
}

#[tokio::test]
async fn a_password_is_stored_for_its_servers_only() {
    let (node, mut input) = (rig().await, settings());
    input["password"] = json!(PASSWORD);
    let saved = call(&node, "PUT", MAILBOX, &input).await.ok();
    assert_eq!(saved["warnings"][0]["code"], "channel_without_agents");
    let mut input = saved["settings"].clone();
    assert_eq!(call(&node, "PUT", MAILBOX, &input).await.ok()["has_password"], true);
    assert_eq!(
        call(&node, "PUT", "mailboxes/again", &input).await.problem(),
        (409, "already_exists")
    );

    input["imap"] = json!("imaps://other.example");
    assert_eq!(
        call(&node, "PUT", MAILBOX, &input).await.problem(),
        (422, "secret_required")
    );
    let check = format!("{MAILBOX}/check");
    assert_eq!(
        call(&node, "POST", &check, &json!({"settings": input})).await.problem(),
        (422, "secret_required")
    );

    input["smtp"] = json!("smtps://other.example");
    input["password"] = json!("mailbox support password");
    call(
        &node,
        "PUT",
        "resources/channel/support",
        &json!({"channel": "email", "email": input}),
    )
    .await
    .ok();
    let checked = call(&node, "POST", &check, &json!({})).await.ok();
    assert_eq!(
        [&checked["receiving"]["code"], &checked["sending"]["code"]],
        ["invalid_settings"; 2]
    );

    call(&node, "DELETE", MAILBOX, &Value::Null).await.ok();
    assert!(
        node.state
            .resource::<Secret>(OWN_TENANT, "mailbox support password")
            .await
            .unwrap()
            .is_none()
    );
}

#[tokio::test]
async fn a_password_in_place_of_a_secret_name_is_not_echoed() {
    let mut account = json!({"channel": "email", "email": settings()});
    account["email"]["password"] = json!(PASSWORD);
    let response = call(&rig().await, "PUT", "resources/channel/support", &account).await;
    assert_eq!(response.problem(), (404, "unknown_resource"));
}

#[tokio::test]
async fn a_known_provider_is_suggested_and_keeps_its_tokens() {
    let (node, mut input) = (rig().await, settings());
    let presets = call(&node, "GET", "mailbox-presets?address=shop@GMail.com", &Value::Null)
        .await
        .ok();
    assert_eq!(presets["suggested"], "google");
    input["oauth"] = json!({"provider": "google", "client_id": "desk"});
    call(&node, "PUT", MAILBOX, &input).await.ok();
    assert_eq!(start_sign_in(&node).await["access_type"], "offline");
    let checked = call(&node, "POST", &format!("{MAILBOX}/check"), &json!({})).await.ok();
    assert_eq!(checked["receiving"]["code"], "invalid_settings");
}

/// A token endpoint that accepts only the latest refresh token.
#[derive(Default)]
struct Provider {
    challenge: String,
    issued: u32,
}

impl Provider {
    fn respond(&mut self, body: &str) -> (StatusCode, Json<Value>) {
        let form: HashMap<String, String> = form_urlencoded::parse(body.as_bytes()).into_owned().collect();
        let is_valid = match form.get("refresh_token") {
            Some(token) => *token == format!("refresh {}", self.issued),
            None => hash_token(&form["code_verifier"]) == self.challenge,
        };
        if !is_valid {
            return (StatusCode::BAD_REQUEST, Json(json!({"error": "invalid_grant"})));
        }
        self.issued += 1;
        let [access, refresh] = ["access", "refresh"].map(|kind| format!("{kind} {}", self.issued));
        (
            StatusCode::OK,
            Json(json!({"token_type": "Bearer", "access_token": access, "refresh_token": refresh})),
        )
    }
}

/// Returns the parameters of the authorization request.
async fn start_sign_in(node: &TestNode) -> HashMap<String, String> {
    let path = format!("{MAILBOX}/sign-in");
    assert_eq!(
        call(node, "POST", &path, &json!({"return_to": "//other.example"}))
            .await
            .status,
        422
    );
    let started = call(node, "POST", &path, &json!({"return_to": "/settings"})).await.ok();
    Url::parse(started["url"].as_str().unwrap())
        .unwrap()
        .query_pairs()
        .into_owned()
        .collect()
}

async fn callback(node: &TestNode, state: &str) -> TestResponse {
    let path = format!("/v1/mailbox-sign-in/callback?code=one&scope=mail&state={state}");
    TestNode::send(&node.public, TestNode::request("GET", &path, None, None)).await
}

async fn access_token(node: &TestNode, rejected: Option<&str>) -> Result<String, MailboxErrorCode> {
    let draft = MailboxDraft::existing(&node.state, OWN_TENANT, "support")
        .await
        .unwrap();
    let client = OAuthClient::new(&draft.settings, &draft.account(&node.state).await.unwrap()).unwrap();
    client.access_token(rejected).await.map_err(|error| error.code)
}

#[tokio::test]
async fn a_grant_is_rotated_once_and_bound_to_its_servers() {
    let (node, provider) = (rig().await, Arc::new(Mutex::new(Provider::default())));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let shared = Arc::clone(&provider);
    let router = Router::new().fallback(move |body: String| std::future::ready(shared.lock().respond(&body)));
    runtime::task::spawn(async { axum::serve(listener, router).await });
    let mut input = settings();
    input["oauth"] = json!({
        "provider": "custom", "client_id": "desk", "client_secret": PASSWORD, "authorization_url": url, "token_url": url,
    });
    assert_eq!(call(&node, "PUT", MAILBOX, &input).await.ok()["sign_in_required"], true);

    let request = start_sign_in(&node).await;
    provider.lock().challenge.clone_from(&request["code_challenge"]);
    assert_eq!(
        callback(&node, &format!("{OWN_TENANT}~guess~support")).await.status,
        400
    );
    assert_eq!(
        callback(&node, &request["state"]).await.header("location"),
        Some("/settings?oauth=ok")
    );
    assert_eq!(callback(&node, &request["state"]).await.status, 400);
    assert_eq!(access_token(&node, None).await.unwrap(), "access 1");
    let stored = MailboxStore::new(&node.state, OWN_TENANT, "support")
        .read()
        .await
        .unwrap();
    assert!(!json!(stored).to_string().contains("refresh 1"));

    let (first, second) = tokio::join!(
        access_token(&node, Some("access 1")),
        access_token(&node, Some("access 1"))
    );
    assert_eq!([first.unwrap(), second.unwrap()], ["access 2"; 2]);
    assert_eq!(access_token(&node, Some("access 2")).await.unwrap(), "access 3");

    let mut moved = input.clone();
    moved["smtp"] = json!("smtps://other.example");
    call(&node, "PUT", MAILBOX, &moved).await.ok();
    assert_eq!(access_token(&node, None).await, Err(MailboxErrorCode::SignInRequired));
    assert_eq!(
        call(&node, "PUT", MAILBOX, &input).await.ok()["sign_in_required"],
        false
    );

    provider.lock().issued += 1;
    assert_eq!(
        access_token(&node, Some("access 3")).await,
        Err(MailboxErrorCode::SignInRequired)
    );
    assert_eq!(
        call(&node, "GET", MAILBOX, &Value::Null).await.ok()["sign_in_required"],
        true
    );
}
