//! A required second factor, session limits and allowed networks.

use std::sync::Arc;

use engine::http::client_address::ClientAddress;
use engine::service::credentials::local_session;
use protocol::access::Permission;
use runtime::clock::now_ms;
use runtime::config::MailSettings;
use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, TestNode, agent, customer};

use super::{EMAIL, NEW_PASSWORD, PASSWORD, add_passkey, enable_totp, join, reset_password, sign_in, workspace};
use crate::IdentityFeature;
use crate::accounts::{AccountsFeature, totp};

async fn node() -> TestNode {
    let accounts = AccountsFeature::new(&MailSettings::default()).unwrap();
    let node = TestNode::new(vec![Arc::new(accounts), Arc::new(IdentityFeature::default())]).await;
    join(&node).await;
    node
}

async fn set_policy(node: &TestNode, policy: Value) {
    node.admin("PUT", &workspace("sign-in-policy"), Some(policy)).await.ok();
}

#[tokio::test]
async fn a_person_without_a_required_second_factor_can_only_enroll() {
    let node = node().await;
    let (own, stolen) = (node.session(AIKO).await, node.session(AIKO).await);
    set_policy(&node, json!({"require_second_factor": true})).await;
    let post = async |path: &str, body: Value| node.with_cookie(&own, "POST", path, Some(body)).await;
    let refused = (403, "second_factor_required");
    assert_eq!(node.get("/v1/me/sessions", &own.bearer).await.problem(), refused);
    assert_eq!(post("/v1/session/token", json!({})).await.problem(), refused);
    assert_eq!(sign_in(&node, EMAIL, PASSWORD).await.ok()["must_enroll"], true);

    let enrollment = post("/v1/me/totp", json!({})).await.ok();
    let generator = totp::generator(enrollment["secret"].as_str().unwrap(), "a", "b").unwrap();
    let code = generator.generate(now_ms() / 1_000).to_string();
    post("/v1/me/totp/confirm", json!({"code": code})).await.ok();
    node.get("/v1/me/sessions", &own.bearer).await.ok();
    let another = node
        .with_cookie(&stolen, "POST", "/v1/me/passkeys/options", Some(json!({})))
        .await;
    assert_eq!(another.problem(), (401, "session_expired"));
    assert_eq!(
        post("/v1/me/totp/disable", json!({})).await.problem(),
        (409, "last_second_factor")
    );
}

#[tokio::test]
async fn neither_a_password_nor_a_reset_link_replaces_a_required_passkey() {
    let node = node().await;
    let bearer = node.session(AIKO).await.bearer;
    let passkey = add_passkey(&node, &bearer).await;
    set_policy(&node, json!({"require_second_factor": true})).await;
    let removed = node
        .post(&format!("/v1/me/passkeys/{passkey}/remove"), &bearer, json!({}))
        .await;
    assert_eq!(removed.problem(), (409, "last_second_factor"));
    assert_eq!(reset_password(&node, true).await.problem(), (409, "last_second_factor"));
    assert_eq!(reset_password(&node, false).await.problem(), (403, "passkey_required"));
    assert_eq!(
        sign_in(&node, EMAIL, NEW_PASSWORD).await.problem(),
        (403, "passkey_required")
    );
}

#[tokio::test]
async fn a_password_reset_still_asks_for_a_required_code() {
    let node = node().await;
    enable_totp(&node).await;
    set_policy(&node, json!({"require_second_factor": true})).await;
    assert!(reset_password(&node, true).await.ok()["second_factor"].is_string());
}

#[tokio::test]
async fn only_reported_activity_extends_a_session() {
    let node = node().await;
    let session = node.session(AIKO).await;
    let lasts = |minutes: u64| {
        local_session(
            &*node.state.backend,
            OWN_TENANT,
            session.id,
            now_ms() + minutes * 60_000,
        )
        .is_ok()
    };
    set_policy(&node, json!({"idle_timeout_minutes": 10})).await;
    // A longer timeout makes a renewal due, as the passing of time would.
    set_policy(&node, json!({"idle_timeout_minutes": 30})).await;
    node.get("/v1/session", &session.bearer).await.ok();
    node.with_cookie(&session, "POST", "/v1/session/token", None).await.ok();
    assert!(!lasts(11));

    let report = async || {
        node.post("/v1/session/activity", &session.bearer, json!({}))
            .await
            .status
    };
    assert_eq!(report().await, 204);
    assert!(lasts(11) && !lasts(31));
    let before = node.state.backend.metadata();
    assert_eq!(report().await, 204);
    assert_eq!(node.state.backend.metadata(), before);
}

#[tokio::test]
async fn allowed_networks_bind_staff_and_keys_but_not_customers() {
    let node = node().await;
    let (session, key) = (node.session(AIKO).await, node.api_key(&Permission::ALL).await);
    set_policy(&node, json!({"allowed_networks": ["203.0.113.0/24", "2001:db8::1"]})).await;
    let is_refused = async |token: &str, address: &str| {
        let mut request = TestNode::request("GET", "/v1/session", Some(token), None);
        request.extensions_mut().insert(ClientAddress(address.parse().unwrap()));
        TestNode::send(&node.public, request).await.json["code"] == "network_not_allowed"
    };
    for token in [session.bearer, key, agent("aiko")] {
        assert!(is_refused(&token, "198.51.100.1").await);
        for address in ["203.0.113.9", "::ffff:203.0.113.9", "2001:db8::1"] {
            assert!(!is_refused(&token, address).await);
        }
    }
    assert!(!is_refused(&customer("ann"), "198.51.100.1").await);
    assert_eq!(
        sign_in(&node, EMAIL, PASSWORD).await.problem(),
        (403, "network_not_allowed")
    );
    let audit = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let recorded = async {
        while !node.admin("GET", &audit, None).await.text.contains("sign_in_failed") {
            tokio::task::yield_now().await;
        }
    };
    let deadline = std::time::Duration::from_secs(30);
    tokio::time::timeout(deadline, recorded).await.unwrap();
    set_policy(&node, json!({})).await;
    sign_in(&node, EMAIL, PASSWORD).await.ok();
}

#[tokio::test]
async fn a_policy_cannot_lock_out_its_author() {
    let node = node().await;
    let (owner, path) = (node.session_with_role("owner").await, workspace("sign-in-policy"));
    for (policy, status) in [
        (json!({"require_second_factor": true}), 409),
        (json!({"allowed_networks": ["203.0.113.0/24"]}), 409),
        (json!({"allowed_networks": ["office"]}), 422),
        (json!({"idle_timeout_minutes": 0}), 422),
        (json!({"session_max_hours": 0}), 422),
        (json!({"allowed_networks": ["127.0.0.1"]}), 200),
    ] {
        assert_eq!(node.call("PUT", &path, &owner.bearer, policy).await.status, status);
    }
}
