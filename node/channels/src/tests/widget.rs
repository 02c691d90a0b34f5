//! Tests of the widget's origin check and visitor tokens.

use axum::body::Body;
use axum::http::Request;
use engine::service::auth::unverified_origin;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, TestResponse};

const SHOP: &str = "https://shop.example";

async fn ask(rig: &TestNode, method: &str, name: &str, origin: &str, body: Value) -> TestResponse {
    let path = format!("/v1/widgets/{OWN_TENANT}/{name}");
    let request = Request::builder().method(method).uri(path).header("origin", origin);
    let request = request.header("content-type", "application/json");
    let body = if method == "GET" {
        Body::empty()
    } else {
        Body::from(body.to_string())
    };
    TestNode::send(&rig.public, request.body(body).unwrap()).await
}

#[tokio::test]
async fn widget_checks_origin_and_recognizes_returning_visitors() {
    let rig = crate::tests::rig().await;
    let widget = json!({ "kind": "widget", "name": "shop", "resource": { "origins": [SHOP], "color": "#1f6f5c" } });
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources");
    let changes = json!({ "changes": [widget] });
    rig.admin("POST", &path, Some(changes)).await.ok();

    let shown = ask(&rig, "GET", "shop", SHOP, Value::Null).await.ok();
    assert_eq!(shown["widget"]["color"], "#1f6f5c");
    assert!(shown["availability"]["can_wait"].is_boolean(), "{shown}");
    for method in ["GET", "POST"] {
        let elsewhere = ask(&rig, method, "shop", "https://evil.example", json!({})).await;
        assert_eq!(elsewhere.problem(), (403, "origin_not_allowed"));
        let unknown = ask(&rig, method, "shoppe", SHOP, json!({})).await;
        assert_eq!(unknown.problem(), (404, "unknown_widget"));
    }

    let visit = async |body| {
        let got = ask(&rig, "POST", "shop", SHOP, body).await.ok();
        got["token"].as_str().unwrap().to_owned()
    };
    let who = async |token: &str| rig.get("/v1/me", token).await.ok()["customer"].clone();
    let first = visit(json!({})).await;
    assert_eq!(
        unverified_origin(&first).as_deref(),
        Some(SHOP),
        "the token must be bound to the page's origin"
    );
    let again = visit(json!({ "token": first })).await;
    let other = visit(json!({ "token": "made up" })).await;
    assert_eq!(who(&first).await, who(&again).await);
    assert_ne!(who(&first).await, who(&other).await);
}

#[tokio::test]
async fn a_challenge_pays_for_one_new_visitor() {
    use base64::Engine;

    let rig = crate::tests::rig().await;
    let widget = json!({ "origins": [SHOP], "challenge": true });
    rig.resource("widget", "shop", widget).await.ok();
    let visit = async |body| ask(&rig, "POST", "shop", SHOP, body).await;
    assert_eq!(visit(json!({})).await.problem(), (403, "challenge_required"));
    let issued = ask(&rig, "GET", "shop/challenge", SHOP, Value::Null).await.ok();
    assert_eq!(issued["parameters"]["cost"], crate::challenge::COST);

    // The real cost would be too slow to solve in an unoptimized build.
    let key = rig
        .state
        .signing_key(OWN_TENANT, protocol::token::visitor_key_id(OWN_TENANT))
        .await;
    let cheap = crate::challenge::create(crate::challenge::secret(&key.unwrap(), "shop"), 1).unwrap();
    let solution = altcha::solve_challenge(altcha::SolveChallengeOptions::new(&cheap)).unwrap();
    let request = |challenge: Value| {
        let payload = json!({ "challenge": challenge, "solution": solution }).to_string();
        json!({ "challenge": base64::engine::general_purpose::STANDARD.encode(payload) })
    };
    assert_eq!(visit(request(issued)).await.problem(), (403, "challenge_failed"));
    let token = visit(request(json!(cheap))).await.ok()["token"].clone();
    assert_eq!(visit(request(json!(cheap))).await.problem(), (403, "challenge_failed"));
    visit(json!({ "token": token })).await.ok();
}
