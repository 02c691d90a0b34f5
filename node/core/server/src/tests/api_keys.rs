//! Tests of tenants' API keys.

use std::time::Duration;

use engine::service::credentials::verify_api_key;
use protocol::access::Permission;
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{OTHER_TENANT, OWN_TENANT, QUEUE, TestNode};

use super::rig;

const INVALID: (u16, &str) = (401, "api_key_invalid");

fn keys() -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}/api-keys")
}

fn secret(issued: &Value) -> &str {
    issued["secret"].as_str().unwrap()
}

fn path(issued: &Value) -> String {
    format!("{}/{}", keys(), issued["api_key"]["id"].as_str().unwrap())
}

async fn create(rig: &TestNode, body: Value) -> Value {
    rig.admin("POST", &keys(), Some(body)).await.ok()
}

#[tokio::test]
async fn a_key_works_within_its_scopes_and_tenant_until_it_is_revoked() {
    let rig = rig().await;
    let conversation = format!("/v1/conversations/{}/entries", rig.waiting_conversation().await);
    let key = create(&rig, json!({"name": "crm", "scopes": ["conversations:read"]})).await;
    rig.get(&conversation, secret(&key)).await.ok();
    assert_eq!(rig.get(&keys(), secret(&key)).await.status, 403);
    let foreign = rig.api_key_in(OTHER_TENANT, &Permission::ALL, &[]).await;
    assert!(rig.get(&keys(), &foreign).await.status.is_client_error());
    let on_admin_port = TestNode::request("GET", &keys(), Some(secret(&key)), None);
    assert_eq!(TestNode::send(&rig.admin, on_admin_port).await.status, 401);

    let recorded = async {
        while rig.admin("GET", &keys(), None).await.ok()["api_keys"][0]["last_used_at_ms"].is_null() {
            tokio::task::yield_now().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(10), recorded).await.unwrap();
    rig.admin("DELETE", &path(&key), None).await.ok();
    assert_eq!(rig.get(&conversation, secret(&key)).await.problem(), INVALID);
    let audit = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let audit = rig.admin("GET", &audit, None).await.text;
    assert!(audit.contains("create_api_key") && audit.contains("revoke_api_key"));
    assert!(!audit.contains(secret(&key)));
}

#[tokio::test]
async fn a_key_sees_only_the_queues_of_its_teams() {
    let rig = rig().await;
    let conversation = format!("/v1/conversations/{}/entries", rig.waiting_conversation().await);
    rig.resource("team", "support", json!({"queues": [QUEUE]})).await.ok();
    let body = json!({"name": "crm", "scopes": ["conversations:read"], "teams": ["support"]});
    let key = create(&rig, body).await;
    rig.get(&conversation, secret(&key)).await.ok();
    let feed = format!("/v1/admin/tenants/{OWN_TENANT}/feed");
    let limited = rig.api_key_in(OWN_TENANT, &Permission::ALL, &["support"]).await;
    assert_eq!(rig.get(&feed, &limited).await.status, 403);
    rig.resource("team", "support", json!({})).await.ok();
    assert_eq!(rig.get(&conversation, secret(&key)).await.status, 404);
}

#[tokio::test]
async fn a_key_cannot_exceed_or_outlive_its_creator() {
    let rig = rig().await;
    let (expires_at_ms, scopes) = (now_ms() + 3_600_000, ["security:write"]);
    let body = json!({"name": "parent", "scopes": scopes, "expires_at_ms": expires_at_ms});
    let parent = create(&rig, body).await;
    let wider = json!({"name": "child", "scopes": ["data:erase"]});
    assert_eq!(rig.post(&keys(), secret(&parent), wider).await.status, 403);
    let longer = json!({"name": "child", "scopes": scopes, "expires_at_ms": expires_at_ms + 1});
    assert_eq!(rig.post(&keys(), secret(&parent), longer).await.status, 422);
    for name in ["voice", routing::platform::automation::ACTOR] {
        let reserved = json!({"name": name, "scopes": scopes});
        assert_eq!(rig.post(&keys(), secret(&parent), reserved).await.status, 422);
    }
    let body = json!({"name": "child", "scopes": scopes});
    let child = rig.post(&keys(), secret(&parent), body).await.ok();
    assert_eq!(child["api_key"]["expires_at_ms"], expires_at_ms);
    let rotate_parent = format!("{}/rotate", path(&parent));
    assert_eq!(rig.post(&rotate_parent, secret(&child), json!({})).await.status, 403);
    rig.admin("DELETE", &path(&parent), None).await.ok();
    assert_eq!(rig.get(&keys(), secret(&child)).await.problem(), INVALID);
}

#[tokio::test]
async fn an_administrator_cannot_obtain_an_owners_key_by_rotating_it() {
    let rig = rig().await;
    let admin = rig.session_with_role("administrator").await;
    let key = create(&rig, json!({"name": "export", "scopes": ["workspace:own"]})).await;
    let rotate = format!("{}/rotate", path(&key));
    assert_eq!(rig.post(&rotate, &admin.bearer, json!({})).await.status, 403);
}

#[tokio::test]
async fn a_replaced_secret_works_only_during_its_grace_period() {
    let rig = rig().await;
    let first = create(&rig, json!({"name": "crm", "scopes": ["security:write"]})).await;
    let rotate = format!("{}/rotate", path(&first));
    let second = rig
        .post(&rotate, secret(&first), json!({"grace_period_s": 600}))
        .await
        .ok();
    let listed = rig.get(&keys(), secret(&first)).await;
    assert!(listed.status.is_success() && !listed.text.contains(secret(&second)));
    assert_eq!(rig.post(&rotate, secret(&first), json!({})).await.status, 403);
    let third = rig.post(&rotate, secret(&second), json!({})).await.ok();
    for old in [&first, &second] {
        assert_eq!(rig.get(&keys(), secret(old)).await.problem(), INVALID);
    }
    rig.get(&keys(), secret(&third)).await.ok();
}

#[tokio::test]
async fn revoking_a_key_ends_its_event_stream() {
    let rig = rig().await;
    let key = create(&rig, json!({"name": "feed", "scopes": ["events:read"]})).await;
    let feed = format!("/v1/admin/tenants/{OWN_TENANT}/feed?after=latest");
    let mut request = TestNode::request("GET", &feed, Some(secret(&key)), None);
    let accept = "text/event-stream".parse().unwrap();
    request.headers_mut().insert("accept", accept);
    let stream = tower::ServiceExt::oneshot(rig.public.clone(), request).await.unwrap();
    assert_eq!(stream.status(), 200);
    rig.admin("DELETE", &path(&key), None).await.ok();
    let rest = axum::body::to_bytes(stream.into_body(), 1 << 20);
    let ended = tokio::time::timeout(Duration::from_secs(10), rest).await;
    assert!(ended.is_ok(), "the stream is still open");
}

#[tokio::test]
async fn a_key_follows_the_access_of_its_creator() {
    let rig = rig().await;
    let creator = rig.session_with_role("administrator").await;
    let member = format!("/v1/admin/tenants/{OWN_TENANT}/agents/{}", creator.agent);
    let audit = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let body = |name: &str| json!({"name": name, "scopes": ["security:write", "audit:read"]});
    let key = rig.post(&keys(), &creator.bearer, body("a")).await.ok();
    let child = rig.post(&keys(), secret(&key), body("b")).await.ok();
    let inherited = rig.post(&keys(), &creator.bearer, body("c")).await.ok();
    assert_eq!(rig.get(&audit, secret(&child)).await.status, 200);

    let demoted = json!({"name": "former", "role": "agent"});
    rig.admin("PUT", &member, Some(demoted)).await.ok();
    for key in [&key, &child] {
        assert_eq!(rig.get(&audit, secret(key)).await.status, 403);
    }
    let listed = rig.admin("GET", &keys(), None).await.ok();
    assert_eq!(listed["api_keys"][0]["effective_scopes"], json!([]));
    let disabled = json!({"disabled": true});
    rig.admin("PUT", &format!("{member}/access"), Some(disabled)).await.ok();
    assert_eq!(rig.get(&audit, secret(&key)).await.problem(), INVALID);

    let successor = rig.session_with_role("administrator").await;
    let rotate = format!("{}/rotate", path(&inherited));
    let inherited = rig.post(&rotate, &successor.bearer, json!({})).await.ok();
    rig.admin("DELETE", &member, None).await.ok();
    let listed = rig.get(&keys(), secret(&inherited)).await.ok();
    assert_eq!(listed["api_keys"].as_array().unwrap().len(), 1);
}

async fn request_token(rig: &TestNode, key: &Value, secret: &str, scope: &str) -> Value {
    let id = key["api_key"]["id"].as_str().unwrap();
    let form = format!("grant_type=client_credentials&client_id={id}&client_secret={secret}&scope={scope}");
    let mut request = TestNode::request("POST", "/oauth/token", None, Some(form));
    let media_type = "application/x-www-form-urlencoded".parse().unwrap();
    request.headers_mut().insert("content-type", media_type);
    serde_json::from_str(&TestNode::send(&rig.public, request).await.text).unwrap()
}

#[tokio::test]
async fn the_token_endpoint_respects_the_allowed_networks() {
    let rig = super::rig_with_protocols().await;
    let key = create(&rig, json!({"name": "crm", "scopes": ["events:read"]})).await;
    assert!(request_token(&rig, &key, secret(&key), "").await["access_token"].is_string());
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/sign-in-policy");
    let policy = json!({"allowed_networks": ["203.0.113.0/24"]});
    rig.admin("PUT", &path, Some(policy)).await.ok();
    let refused = request_token(&rig, &key, secret(&key), "").await;
    assert_eq!(refused["error"], "unauthorized_client");
}

#[tokio::test]
async fn an_access_token_cannot_gain_scopes_or_time() {
    let rig = super::rig_with_protocols().await;
    let key = create(
        &rig,
        json!({"name": "crm", "scopes": ["security:write", "events:read"]}),
    )
    .await;
    let issued = request_token(&rig, &key, secret(&key), "security:write").await;
    let token = issued["access_token"].as_str().unwrap();
    rig.get(&keys(), token).await.ok();
    let feed = format!("/v1/admin/tenants/{OWN_TENANT}/feed");
    assert_eq!(rig.get(&feed, token).await.status, 403);

    let wider = request_token(&rig, &key, secret(&key), "").await;
    let wider = wider["access_token"].as_str().unwrap();
    rig.get(&feed, wider).await.ok();
    let spliced = [wider.rsplit_once('.').unwrap().0, token.rsplit_once('.').unwrap().1].join(".");
    assert_eq!(rig.get(&feed, &spliced).await.problem(), (401, "token_invalid"));

    assert_eq!(request_token(&rig, &key, token, "").await["error"], "invalid_client");
    let child = json!({"name": "child", "scopes": ["security:write"]});
    assert_eq!(rig.post(&keys(), token, child).await.status, 403);
    let later = verify_api_key(&*rig.state.backend, token, now_ms() + 3_602_000).await;
    assert_eq!(later.unwrap_err().code, "token_expired");

    rig.admin("DELETE", &path(&key), None).await.ok();
    assert_eq!(rig.get(&keys(), token).await.problem(), (401, "token_invalid"));
}

#[tokio::test]
async fn an_access_token_cannot_obtain_a_secret_from_a_stored_response() {
    let rig = super::rig_with_protocols().await;
    let key = create(&rig, json!({"name": "crm", "scopes": ["security:write"]})).await;
    let issued = request_token(&rig, &key, secret(&key), "").await;
    let create_child = |bearer: &str| {
        let body = json!({"name": "child", "scopes": ["security:write"]}).to_string();
        let mut request = TestNode::request("POST", &keys(), Some(bearer), Some(body));
        request
            .headers_mut()
            .insert("idempotency-key", "child".parse().unwrap());
        TestNode::send(&rig.public, request)
    };
    create_child(secret(&key)).await.ok();
    let replay = create_child(issued["access_token"].as_str().unwrap()).await;
    assert_eq!(replay.problem(), (410, "idempotency_result_unavailable"));
}
