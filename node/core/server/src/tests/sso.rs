//! Tests of single sign-on against a stub provider.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use engine::query;
use identity::sessions::{self, DEFAULT_LIFETIME, SignInMethod};
use routing::ids::AgentId;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OTHER_TENANT, OWN_TENANT, TestNode};

use super::rig_with_protocols;
use super::sso_provider::{Provider, STALLING_CODE, Visit, browse, cookie, merged};

fn path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}{rest}")
}

async fn set_up(settings: &Value) -> (TestNode, Arc<Provider>) {
    let (rig, provider) = (rig_with_protocols().await, Provider::start().await);
    provider.configure(&rig, OWN_TENANT, settings).await;
    (rig, provider)
}

fn verified(email: &str) -> Value {
    json!({"email": email, "email_verified": true})
}

/// Signs in, and returns the session cookie or the error code.
async fn sign_in(rig: &TestNode, provider: &Provider, claims: &Value) -> Result<String, String> {
    let visit = Visit::begin(rig, &format!("workspace={OWN_TENANT}")).await;
    let response = browse(rig, "GET", &provider.authorize(&visit, claims), &visit.cookie).await;
    let location = response.header("location").unwrap();
    match location.strip_prefix("/sign-in#error=") {
        Some(code) => {
            assert_eq!(response.header("set-cookie"), None);
            Err(code.to_owned())
        }
        None => {
            assert_eq!(location, "/inbox");
            Ok(cookie(&response, "kaiwa_session").unwrap())
        }
    }
}

async fn refusal(rig: &TestNode, provider: &Provider, claims: &Value) -> String {
    sign_in(rig, provider, claims).await.unwrap_err()
}

async fn session(rig: &TestNode, cookie: &str) -> Option<Value> {
    let response = browse(rig, "GET", "/v1/session", cookie).await;
    response.status.is_success().then_some(response.json)
}

/// Sends a `POST` request with the session's CSRF token.
async fn post(rig: &TestNode, path: &str, cookie: &str) -> Value {
    let csrf = session(rig, cookie).await.unwrap()["csrf_token"].clone();
    let mut request = TestNode::request("POST", path, None, Some("{}".to_owned()));
    let headers = request.headers_mut();
    headers.insert("cookie", cookie.parse().unwrap());
    headers.insert("x-csrf-token", csrf.as_str().unwrap().parse().unwrap());
    TestNode::send(&rig.public, request).await.ok()
}

async fn name_of(rig: &TestNode, agent: AgentId) -> String {
    let record = rig.state.query(OWN_TENANT, query::Agent(agent)).await.unwrap();
    record.unwrap().settings.name.clone()
}

#[tokio::test]
async fn login_checks_the_id_token() {
    let (rig, provider) = set_up(&json!({})).await;
    sign_in(&rig, &provider, &verified("aiko")).await.unwrap();
    for (wrong, code) in [
        (json!({"state": "other"}), "sso_invalid_state"),
        (json!({"nonce": "other"}), "sso_invalid_token"),
        (json!({"aud": "other"}), "sso_invalid_token"),
        (json!({"aud": ["kaiwa", "other"]}), "sso_invalid_token"),
        (json!({"azp": "other"}), "sso_invalid_token"),
        (json!({"iss": "https://example.net"}), "sso_invalid_token"),
        (json!({"exp": 1}), "sso_invalid_token"),
        (json!({"signer": 9}), "sso_invalid_token"),
        (json!({"alg": "HS256"}), "sso_invalid_token"),
        (json!({"email_verified": false}), "sso_email_unverified"),
    ] {
        assert_eq!(
            refusal(&rig, &provider, &merged(verified("aiko"), &wrong)).await,
            code,
            "{wrong}"
        );
    }
    let unsigned = merged(verified("aiko"), &json!({"alg": "none"}));
    assert!(sign_in(&rig, &provider, &unsigned).await.is_err());
}

#[tokio::test]
async fn login_needs_a_confirmed_address() {
    let (rig, provider) = set_up(&json!({})).await;
    assert_eq!(
        refusal(&rig, &provider, &json!({"email": "aiko"})).await,
        "sso_email_unverified"
    );
    let foreign = json!({"user_info": merged(verified("aiko"), &json!({"sub": "second"}))});
    assert_eq!(refusal(&rig, &provider, &foreign).await, "sso_provider_error");
    let cookie = sign_in(&rig, &provider, &json!({"user_info": verified("AIKO")}))
        .await
        .unwrap();
    assert_eq!(session(&rig, &cookie).await.unwrap()["agent"], json!(AIKO));
}

#[tokio::test]
async fn only_the_bound_subject_signs_in_until_an_administrator_unlinks_it() {
    let (rig, provider) = set_up(&json!({})).await;
    sign_in(&rig, &provider, &verified("aiko")).await.unwrap();
    let second = merged(verified("aiko"), &json!({"sub": "second"}));
    assert_eq!(refusal(&rig, &provider, &second).await, "sso_already_linked");
    let cookie = sign_in(&rig, &provider, &verified("bert")).await.unwrap();
    assert_eq!(session(&rig, &cookie).await.unwrap()["agent"], json!(AIKO));

    let unlinked = rig.admin("DELETE", &path(&format!("/agents/{AIKO}/sso")), None).await;
    assert_eq!(unlinked.status, 204);
    assert_eq!(session(&rig, &cookie).await, None);
    sign_in(&rig, &provider, &second).await.unwrap();
}

#[tokio::test]
async fn an_external_id_can_replace_a_missing_verification() {
    let (rig, provider) = set_up(&json!({"external_id_claim": "oid"})).await;
    let claims = json!({"email": "aiko", "oid": "7"});
    assert_eq!(refusal(&rig, &provider, &claims).await, "sso_email_unverified");
    let provisioned = rig
        .state
        .update_member((OWN_TENANT, AIKO), None, Some(Some("7".to_owned())));
    provisioned.await.unwrap();
    for wrong in [json!({"oid": "8"}), json!({"email_verified": false})] {
        assert_eq!(
            refusal(&rig, &provider, &merged(claims.clone(), &wrong)).await,
            "sso_email_unverified"
        );
    }
    sign_in(&rig, &provider, &claims).await.unwrap();
}

#[tokio::test]
async fn owners_and_accounts_with_a_password_are_linked_only_from_their_own_session() {
    let (rig, provider) = set_up(&json!({})).await;
    let update = rig.state.update_account(OWN_TENANT, BERT, |account| {
        account.password_hash = Some("hash".to_owned());
        Ok(())
    });
    update.await.unwrap();
    assert_eq!(refusal(&rig, &provider, &verified("bert")).await, "sso_link_required");
    let owner = rig.session_with_role("owner").await;
    let claims = verified(&name_of(&rig, owner.agent).await);
    assert_eq!(refusal(&rig, &provider, &claims).await, "sso_link_required");

    let started = rig.with_cookie(&owner, "POST", "/v1/me/sso", Some(json!({}))).await;
    let visit = Visit::new(started.json["url"].as_str().unwrap(), &started);
    let callback = provider.authorize(&visit, &claims);
    let elsewhere = browse(&rig, "GET", &callback, &visit.cookie).await;
    assert_eq!(elsewhere.header("location"), Some("/sign-in#error=sso_invalid_state"));
    let linked = browse(&rig, "GET", &callback, &format!("{}; {}", visit.cookie, owner.cookie)).await;
    assert_eq!(linked.header("location"), Some("/account"));
    sign_in(&rig, &provider, &claims).await.unwrap();

    // An administrator can neither remove the link nor claim the same subject from another provider.
    let (admin, own) = (rig.session_with_role("administrator").await, Provider::start().await);
    let unlink = path(&format!("/agents/{}/sso", owner.agent));
    assert_eq!(rig.with_cookie(&admin, "DELETE", &unlink, None).await.status, 403);
    let settings = Some(own.settings(&json!({"required": true})));
    assert_eq!(
        rig.with_cookie(&admin, "PUT", &path("/login"), settings).await.status,
        204
    );
    assert_eq!(refusal(&rig, &own, &claims).await, "sso_already_linked");
}

#[tokio::test]
async fn groups_set_roles_but_never_appoint_owners() {
    let mapping = |role: &str| json!({"agents": ["support"], "roles": [{"group": "leads", "role": role}]});
    let (rig, provider) = set_up(&mapping("supervisor")).await;
    let member_of = |group: &str| merged(verified("aiko"), &json!({"groups": [group]}));
    for (group, role) in [("leads", "supervisor"), ("support", "agent")] {
        let cookie = sign_in(&rig, &provider, &member_of(group)).await.unwrap();
        assert_eq!(session(&rig, &cookie).await.unwrap()["role"], role);
    }
    assert_eq!(refusal(&rig, &provider, &member_of("sales")).await, "sso_no_access");
    let settings = Some(provider.settings(&mapping("owner")));
    assert_eq!(rig.admin("PUT", &path("/login"), settings).await.status, 403);
}

#[tokio::test]
async fn required_single_sign_on_exempts_owners() {
    let (rig, provider) = set_up(&json!({"required": true})).await;
    let owner = rig.session_with_role("owner").await.agent;
    let (parts, _) = TestNode::request("POST", "/", None, None).into_parts();
    for (agent, code) in [(AIKO, Some("sso_required")), (owner, None)] {
        let started = sessions::start(
            &rig.state,
            OWN_TENANT,
            agent,
            SignInMethod::Password,
            DEFAULT_LIFETIME,
            &parts,
        );
        assert_eq!(started.await.err().map(|problem| problem.code), code);
    }
    sign_in(&rig, &provider, &verified("aiko")).await.unwrap();
}

#[tokio::test]
async fn an_unknown_key_causes_one_refetch() {
    let (rig, provider) = set_up(&json!({})).await;
    sign_in(&rig, &provider, &verified("aiko")).await.unwrap();
    *provider.key.lock().unwrap() = 1;
    sign_in(&rig, &provider, &verified("aiko")).await.unwrap();
    let unknown = merged(verified("aiko"), &json!({"kid": "9"}));
    assert_eq!(refusal(&rig, &provider, &unknown).await, "sso_invalid_token");
    assert_eq!(provider.key_fetches.load(Ordering::Relaxed), 2);
}

#[tokio::test]
async fn a_sign_in_returns_only_to_this_site() {
    let (rig, provider) = set_up(&json!({})).await;
    for (return_to, expected) in [("/live", "/live"), ("//example.net", "/inbox")] {
        let visit = Visit::begin(&rig, &format!("tenant={OWN_TENANT}&return_to={return_to}")).await;
        let response = browse(
            &rig,
            "GET",
            &provider.authorize(&visit, &verified("aiko")),
            &visit.cookie,
        )
        .await;
        assert_eq!(response.header("location"), Some(expected));
    }
}

#[tokio::test]
async fn strangers_cannot_end_staff_sessions() {
    let (rig, provider) = set_up(&json!({})).await;
    provider.configure(&rig, OTHER_TENANT, &json!({})).await;
    let cookie = sign_in(&rig, &provider, &verified("aiko")).await.unwrap();
    let visit = Visit::begin(&rig, &format!("workspace={OTHER_TENANT}")).await;
    let callback = format!("/v1/login/callback?code={STALLING_CODE}&state={}", visit.query["state"]);
    let flood = futures::future::join_all((0..40).map(|_| browse(&rig, "GET", &callback, &visit.cookie)));
    let staff = async {
        let mut ticks = tokio::time::interval(Duration::from_millis(5));
        while provider.stalled.load(Ordering::Relaxed) < 32 {
            ticks.tick().await;
        }
        assert!(post(&rig, "/v1/session/token", &cookie).await["token"].is_string());
        sign_in(&rig, &provider, &verified("aiko")).await.unwrap();
    };
    tokio::select! {
        _ = flood => panic!("the callbacks ended before the staff were served"),
        () = staff => {}
    }
}

#[tokio::test]
async fn signing_out_ends_the_session() {
    let (rig, provider) = set_up(&json!({"agent_claim": "name"})).await;
    let claims = json!({"name": "aiko"});
    let cookie = sign_in(&rig, &provider, &claims).await.unwrap();
    let token = post(&rig, "/v1/session/token", &cookie).await;
    post(&rig, "/v1/logout", &cookie).await;
    assert_eq!(session(&rig, &cookie).await, None);
    assert_eq!(rig.get("/v1/me", token["token"].as_str().unwrap()).await.status, 401);

    let cookie = sign_in(&rig, &provider, &claims).await.unwrap();
    assert_eq!(rig.admin("DELETE", &path("/login"), None).await.status, 204);
    assert_eq!(session(&rig, &cookie).await, None);
}

#[tokio::test]
async fn deactivation_ends_access() {
    let (own, other) = ("p".repeat(40), "q".repeat(40));
    let (rig, provider) = set_up(&json!({"scim_token": own})).await;
    provider
        .configure(&rig, OTHER_TENANT, &json!({"scim_token": other}))
        .await;
    let cookie = sign_in(&rig, &provider, &verified("aiko")).await.unwrap();
    let token = post(&rig, "/v1/session/token", &cookie).await;
    let token = token["token"].as_str().unwrap();
    let user = format!("/scim/v2/{OWN_TENANT}/Users/{AIKO}");
    let off = json!({"Operations": [{"op": "replace", "path": "active", "value": false}]});
    for wrong in ["", other.as_str(), token] {
        assert_eq!(rig.call("PATCH", &user, wrong, off.clone()).await.status, 401);
    }
    rig.get("/v1/me", token).await.ok();
    rig.call("PATCH", &user, &own, off).await.ok();
    assert_eq!(session(&rig, &cookie).await, None);
    assert_eq!(rig.get("/v1/me", token).await.status, 401);
    assert_eq!(refusal(&rig, &provider, &verified("aiko")).await, "sso_no_access");
}

#[tokio::test]
async fn the_provider_loses_its_reach_with_the_author_of_the_settings() {
    let (rig, provider) = (rig_with_protocols().await, Provider::start().await);
    let (admin, token) = (rig.session_with_role("administrator").await, "p".repeat(40));
    let settings = Some(provider.settings(&json!({"scim_token": token})));
    assert_eq!(
        rig.with_cookie(&admin, "PUT", &path("/login"), settings).await.status,
        204
    );
    let users = format!("/scim/v2/{OWN_TENANT}/Users");
    rig.get(&users, &token).await.ok();
    sign_in(&rig, &provider, &verified("aiko")).await.unwrap();

    let disabled = rig.state.update_member((OWN_TENANT, admin.agent), Some(true), None);
    disabled.await.unwrap();
    assert_eq!(rig.get(&users, &token).await.status, 401);
    let unlinked = merged(verified("bert"), &json!({"sub": "second"}));
    assert_eq!(refusal(&rig, &provider, &unlinked).await, "sso_link_required");
    sign_in(&rig, &provider, &verified("aiko")).await.unwrap();
}
