//! Tests of session cookies, session tokens and their revocation.

use std::time::Duration;

use axum::http::HeaderValue;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use engine::metadata::accounts::{OneTimeToken, SignInMethod, TokenHash, TokenPurpose};
use engine::query;
use runtime::error::EngineError;
use runtime::problem::Problem;
use serde_json::json;
use testing::{AIKO, BERT, OWN_TENANT, PUBLIC_URL, TestNode, agent};

use super::rig;

const ENDED: (u16, &str) = (401, "session_expired");

#[tokio::test]
async fn signing_in_sets_a_protected_cookie_and_is_audited() {
    let rig = rig().await;
    let (parts, _) = TestNode::request("POST", "/", None, None).into_parts();
    let (method, lifetime) = (SignInMethod::Passkey, Duration::from_secs(60));
    let set_cookie = identity::sessions::start(&rig.state, OWN_TENANT, AIKO, method, lifetime, &parts);
    let set_cookie = set_cookie.await.unwrap();
    let attributes = Vec::from_iter(set_cookie.to_str().unwrap().split("; "));
    for expected in ["HttpOnly", "SameSite=Lax", "Secure", "Path=/", "Max-Age=60"] {
        assert!(attributes.contains(&expected), "{attributes:?}");
    }
    let mut request = TestNode::request("GET", "/v1/session", None, None);
    request.headers_mut().insert("cookie", attributes[0].parse().unwrap());
    let session = TestNode::send(&rig.public, request).await.ok();
    assert_eq!((&session["name"], &session["role"]), (&json!("aiko"), &json!("agent")));
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let audit = rig.admin("GET", &path, None).await.text;
    assert!(audit.contains("by passkey from 127.0.0.1"), "{audit}");
}

#[tokio::test]
async fn forged_requests_cannot_use_the_cookie() {
    let rig = rig().await;
    let (session, other) = (rig.session(AIKO).await, rig.session(BERT).await);
    let send = async |name: &'static str, value: &str| {
        let mut request = session.request("POST", "/v1/session/token", None);
        let value = HeaderValue::from_str(value).unwrap();
        request.headers_mut().insert(name, value);
        TestNode::send(&rig.public, request).await
    };
    for token in ["", other.csrf_token.as_str()] {
        assert_eq!(send("x-csrf-token", token).await.problem(), (403, "csrf_token_invalid"));
    }
    for origin in ["https://shop.example", "http://kaiwa.example", "null"] {
        assert_eq!(send("origin", origin).await.problem(), (403, "cross_origin_request"));
    }
    assert_eq!(send("cookie", &format!("{}x", session.cookie)).await.problem(), ENDED);
    send("origin", PUBLIC_URL).await.ok();
}

#[tokio::test]
async fn signing_out_ends_the_session_and_the_last_one_takes_the_agent_offline() {
    let rig = rig().await;
    let (first, last) = (rig.session(AIKO).await, rig.session(AIKO).await);
    let issued = rig.with_cookie(&first, "POST", "/v1/session/token", None).await.ok();
    let token = issued["token"].as_str().unwrap();
    rig.post("/v1/me/sign-in", token, json!({})).await.ok();
    let is_offline = async || {
        let record = rig.state.query(OWN_TENANT, query::Agent(AIKO)).await.unwrap();
        record.unwrap().presence == routing::view::Presence::Offline
    };

    let response = rig.with_cookie(&first, "POST", "/v1/logout", None).await;
    assert!(response.header("set-cookie").unwrap().contains("Max-Age=0"));
    let renewed = rig.with_cookie(&first, "POST", "/v1/session/token", None).await;
    assert_eq!(renewed.problem(), ENDED);
    assert_eq!(rig.get("/v1/session", token).await.problem(), ENDED);
    assert!(!is_offline().await);

    rig.with_cookie(&last, "POST", "/v1/logout", None).await.ok();
    assert!(is_offline().await);
}

#[tokio::test]
async fn a_session_token_cannot_be_renewed_or_moved_to_another_session() {
    let rig = rig().await;
    let (session, owner) = (rig.session(AIKO).await, rig.session_with_role("owner").await);
    for token in [session.bearer.clone(), agent("aiko")] {
        let renewed = rig.post("/v1/session/token", &token, json!({})).await;
        assert_eq!(renewed.problem(), (400, "session_required"));
    }
    let claims = json!({"tenant": OWN_TENANT, "sub": owner.agent, "sid": owner.id, "exp": u32::MAX});
    let fields = Vec::from_iter(session.bearer.split('.'));
    let forged = [fields[0], &URL_SAFE_NO_PAD.encode(claims.to_string()), fields[2]].join(".");
    assert_eq!(rig.get("/v1/session", &forged).await.problem(), (401, "token_invalid"));
    let permissions = rig.get("/v1/session", &owner.bearer).await.ok()["permissions"].clone();
    assert!(permissions.as_array().unwrap().contains(&json!("workspace:own")));
}

#[tokio::test]
async fn people_list_and_revoke_only_their_own_sessions() {
    let rig = rig().await;
    let (here, there) = (rig.session(AIKO).await, rig.session(AIKO).await);
    let other = rig.session(BERT).await;
    let expired = rig.session_in(OWN_TENANT, AIKO, 0).await;
    assert_eq!(
        rig.with_cookie(&expired, "GET", "/v1/session", None).await.problem(),
        ENDED
    );
    let listed = rig.with_cookie(&here, "GET", "/v1/me/sessions", None).await.ok();
    assert_eq!(listed["sessions"].as_array().unwrap().len(), 2);

    let path = format!("/v1/me/sessions/{}", there.id);
    let refused = rig.with_cookie(&other, "DELETE", &path, None).await;
    assert_eq!(refused.problem(), (404, "unknown_session"));
    rig.with_cookie(&here, "DELETE", &path, None).await.ok();
    assert_eq!(rig.get("/v1/session", &there.bearer).await.problem(), ENDED);
    rig.get("/v1/session", &here.bearer).await.ok();
}

#[tokio::test]
async fn administrators_end_sessions_but_not_those_of_owners() {
    let rig = rig().await;
    let admin = rig.session_with_role("administrator").await;
    let (session, owner) = (rig.session(AIKO).await, rig.session_with_role("owner").await);
    let path = |agent| format!("/v1/admin/tenants/{OWN_TENANT}/agents/{agent}/sessions");
    rig.with_cookie(&admin, "DELETE", &path(AIKO), None).await.ok();
    assert_eq!(rig.get("/v1/session", &session.bearer).await.problem(), ENDED);
    let refused = rig.with_cookie(&admin, "DELETE", &path(owner.agent), None).await;
    assert_eq!(refused.problem(), (403, "forbidden"));
}

#[tokio::test]
async fn disabling_or_removing_an_agent_ends_their_sessions_for_good() {
    let rig = rig().await;
    let (aiko, bert) = (rig.session(AIKO).await, rig.session(BERT).await);
    for disabled in [true, false] {
        let updated = rig.state.update_member((OWN_TENANT, AIKO), Some(disabled), None);
        updated.await.unwrap();
    }
    assert_eq!(rig.get("/v1/session", &aiko.bearer).await.problem(), ENDED);

    let created = rig.state.update_account(OWN_TENANT, BERT, |account| {
        account.email = Some("bert@example.org".to_owned());
        Ok(())
    });
    created.await.unwrap();
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/agents/{BERT}");
    rig.admin("DELETE", &path, None).await.ok();
    assert_eq!(rig.get("/v1/session", &bert.bearer).await.problem(), ENDED);
    assert!(
        rig.state
            .backend
            .metadata()
            .accounts
            .account(OWN_TENANT, BERT)
            .is_none()
    );
}

#[tokio::test]
async fn a_token_that_the_tenant_signed_ends_with_the_sessions() {
    let rig = rig().await;
    let (old, other) = (testing::agent("aiko"), testing::agent("bert"));
    rig.get("/v1/session", &old).await.ok();
    rig.state.end_sessions(OWN_TENANT, AIKO, None).await.unwrap();
    assert_eq!(rig.get("/v1/session", &old).await.problem(), (401, "token_invalid"));
    rig.get("/v1/session", &other).await.ok();
    rig.get("/v1/session", &testing::agent("aiko")).await.ok();
}

#[tokio::test]
async fn an_api_key_ends_with_the_session_that_created_it() {
    let rig = rig().await;
    let owner = rig.session_with_role("owner").await;
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/api-keys");
    let request = serde_json::json!({"name": "copy", "scopes": ["contacts:read"]});
    assert!(rig.post(&path, &owner.bearer, request).await.status.is_success());
    rig.state.end_sessions(OWN_TENANT, owner.agent, None).await.unwrap();
    let metadata = rig.state.backend.metadata();
    assert!(metadata.accounts.api_key_named(OWN_TENANT, "copy").is_none());

    let review = format!("/v1/admin/tenants/{OWN_TENANT}/access-review");
    let item =
        serde_json::json!({"kind": "revoked_api_key", "name": "copy", "author": owner.agent, "is_stopped": true});
    assert_eq!(rig.admin("GET", &review, None).await.ok()["items"][0], item);
    let noted = rig.admin("POST", &format!("{review}/revoked_api_key/copy"), None).await;
    assert_eq!(noted.status, 204);
    assert!(rig.admin("GET", &review, None).await.ok()["items"][0].is_null());
}

#[tokio::test]
async fn an_unavailable_cluster_does_not_report_a_session_as_ended() {
    let rig = rig().await;
    let (known, unknown) = (rig.session(AIKO).await, rig.session(BERT).await);
    rig.state.end_sessions(OWN_TENANT, BERT, None).await.unwrap();
    *rig.node.fails_with.lock() = Some(EngineError::NoLeader);
    for session in [known, unknown] {
        assert_eq!(rig.with_cookie(&session, "GET", "/v1/session", None).await.status, 503);
        assert_eq!(rig.get("/v1/session", &session.bearer).await.status, 503);
    }
}

#[tokio::test]
async fn of_two_concurrent_redemptions_of_a_token_only_one_succeeds() {
    let rig = rig().await;
    let (purpose, hash) = (TokenPurpose::PasswordReset, TokenHash::of("secret"));
    let token = OneTimeToken {
        purpose,
        hash,
        expires_at_ms: 10,
        state: None,
        author: None,
    };
    let issued = rig.state.update_account(OWN_TENANT, AIKO, |account| {
        account.add_token(token.clone(), 0);
        Ok(())
    });
    issued.await.unwrap();
    let mut attempts = 0;
    let slower = rig.state.update_account(OWN_TENANT, AIKO, |account| {
        attempts += 1;
        if attempts == 1 {
            // Another request redeems the token between this request's read and its write.
            let faster = rig.state.update_account(OWN_TENANT, AIKO, |account| {
                account.take_token(purpose, &hash, 0).ok_or_else(Problem::internal)
            });
            futures::executor::block_on(faster).unwrap();
        }
        account.take_token(purpose, &hash, 0).ok_or_else(Problem::internal)
    });
    assert!(slower.await.is_err());
    assert_eq!(attempts, 2);
}
