//! Tests of indirect ways to gain or keep access to an account.

use engine::metadata::accounts::{AccountCommand, Passkey, Session, SignInMethod};
use engine::metadata::{CLUSTER_KEY_OWNER, MetadataCommand};
use routing::ids::SessionId;
use testing::OTHER_TENANT;

use super::*;
use crate::accounts::login::start_session;
use crate::accounts::service::{reauthenticate, workspace_name};

#[tokio::test]
async fn a_link_follows_the_current_access_of_its_author() {
    let node = node_with_account().await;
    let admin = node.session_with_role("administrator").await;
    let request = json!({"email": "mia@example.org", "name": "Mia"});
    let link = node.post(&workspace("invitations"), &admin.bearer, request).await.ok();
    let agent: AgentId = serde_json::from_value(link["agent"].clone()).unwrap();
    let settings = routing::settings::AgentSettings {
        name: "Mia".to_owned(),
        role: "owner".to_owned(),
        ..Default::default()
    };
    node.run(OWN_TENANT, routing::command::Command::PutAgent { agent, settings });
    assert_eq!(accept(&node, &link, PASSWORD).await.problem(), (401, "token_invalid"));

    let path = workspace(&format!("agents/{AIKO}/password-reset"));
    let link = node.post(&path, &admin.bearer, json!({})).await.ok();
    let body = json!({"token": token_in(&link), "password": NEW_PASSWORD});
    for (is_disabled, status) in [(true, 401), (false, 200)] {
        let update = node
            .state
            .update_member((OWN_TENANT, admin.agent), Some(is_disabled), None);
        update.await.unwrap();
        let reset = anonymous(&node, "/v1/password-reset/confirm", body.clone()).await;
        assert_eq!(reset.status.as_u16(), status);
    }
}

#[tokio::test]
async fn a_sign_in_that_races_a_reset_starts_no_session() {
    let node = node_with_account().await;
    let passkey = Passkey {
        id: "key".to_owned(),
        name: "Laptop".to_owned(),
        credential: String::new(),
        created_at_ms: 0,
        last_used_at_ms: None,
    };
    change(&node, AIKO, |account| account.passkeys = vec![passkey.clone()]).await;
    node.state.end_sessions(OWN_TENANT, AIKO, None).await.unwrap();
    let (parts, _) = TestNode::request("POST", "/", None, None).into_parts();
    let resets: [fn(&mut Account); 3] = [
        |account| account.password_hash = Some("other".to_owned()),
        |account| account.totp_secret = Some("other".to_owned()),
        |account| account.passkeys.clear(),
    ];
    for reset in resets {
        let checked = account_of(&node.state, (OWN_TENANT, AIKO));
        change(&node, AIKO, reset).await;
        let started = start_session(&node.state, (OWN_TENANT, AIKO), &checked, SignInMethod::Passkey, &parts).await;
        assert_eq!(started.unwrap_err().code, "invalid_credentials");
        let metadata = node.state.backend.metadata();
        assert_eq!(metadata.accounts.sessions(OWN_TENANT, AIKO, 0).count(), 0);
    }
}

#[tokio::test]
async fn the_key_of_a_session_is_stored_sealed() {
    let node = node_with_account().await;
    let metadata = node.state.backend.metadata();
    let session = metadata.accounts.sessions(OWN_TENANT, AIKO, 0).next().unwrap();
    let key = node.state.unseal(OWN_TENANT, &session.signing_key).unwrap();
    assert!(!session.signing_key.contains(&key));
}

#[tokio::test]
async fn single_sign_on_does_not_replace_the_password_for_changing_credentials() {
    let node = node_with_account().await;
    let metadata = node.state.backend.metadata();
    let first = metadata.accounts.sessions(OWN_TENANT, AIKO, 0).next().unwrap();
    let session = Session {
        id: SessionId(1),
        method: SignInMethod::Sso,
        ..Session::clone(first)
    };
    let start = AccountCommand::StartSession(session);
    node.state.change_accounts(OWN_TENANT, start).await.unwrap();
    let identity = engine::http::caller::staff_identity(&*node.state.backend, OWN_TENANT, AIKO);
    let mut identity = identity.await.unwrap();
    identity.session = Some(SessionId(1));
    let refused = reauthenticate(&node.state, &identity, None).await;
    assert_eq!(refused.unwrap_err().code, "password_required");
    reauthenticate(&node.state, &identity, Some(PASSWORD)).await.unwrap();
}

#[tokio::test]
async fn setup_cannot_take_the_name_of_another_workspace() {
    let node = node_with(&MailSettings::default()).await;
    let renamed = node.state.backend.put_tenant(OTHER_TENANT, None, "Rival".to_owned());
    renamed.await.unwrap();
    let link = invite(&node, json!({"name": "Owner", "role": "owner"})).await.ok();
    let body = |name: &str| json!({"token": token_in(&link), "password": PASSWORD, "email": EMAIL, "workspace": name});
    let refused = anonymous(&node, "/v1/invitations/accept", body("RIVAL")).await;
    assert_eq!(refused.problem(), (409, "already_exists"));
    anonymous(&node, "/v1/invitations/accept", body("Shop")).await.ok();
    assert_eq!(workspace_name(&node.state, OWN_TENANT), "Shop");
}

#[tokio::test]
async fn a_passkey_sign_in_depends_on_no_other_tenant() {
    let node = node_with_account().await;
    let bearer = node.session(AIKO).await.bearer;
    let challenge = node.post("/v1/me/passkeys/options", &bearer, json!({})).await.ok();
    let (authenticator, credential) = Authenticator::create(&challenge["options"]);
    let body = json!({"token": challenge["token"], "name": "Laptop", "credential": credential});
    node.post("/v1/me/passkeys", &bearer, body).await.ok();

    let challenge = anonymous(&node, "/v1/login/passkey/options", json!({})).await.ok();
    let token = challenge["token"].as_str().unwrap();
    node.state.unseal(CLUSTER_KEY_OWNER, token).unwrap();
    let delete = MetadataCommand::DeleteTenant { tenant: OTHER_TENANT };
    node.state.backend.update_metadata(delete).await.unwrap();
    let body = json!({"token": token, "credential": authenticator.get(&challenge["options"], PUBLIC_URL)});
    anonymous(&node, "/v1/login/passkey", body).await.ok();
}

#[tokio::test]
async fn an_administrator_changes_an_address_under_the_rules_of_recovery() {
    let node = node_with_account().await;
    let admin = node.session_with_role("administrator").await;
    let owner = node.session_with_role("owner").await;
    let put = async |bearer: &str, agent: AgentId, body: Value| {
        let path = workspace(&format!("agents/{agent}/email"));
        node.call("PUT", &path, bearer, body).await
    };
    let new = json!({"email": "new@example.org"});
    let key = node.api_key(&Permission::ALL[..]).await;
    assert_eq!(put(&key, AIKO, new.clone()).await.status, 403);
    assert_eq!(put(&admin.bearer, owner.agent, new.clone()).await.status, 403);
    assert_eq!(put(&admin.bearer, BERT, json!({"email": EMAIL})).await.status, 409);
    let hash = account_of(&node.state, (OWN_TENANT, AIKO)).password_hash;
    change(&node, admin.agent, |account| account.password_hash.clone_from(&hash)).await;
    let own = |password: &str| json!({"email": "own@example.org", "password": password});
    assert_eq!(
        put(&admin.bearer, admin.agent, own("wrong")).await.problem(),
        (422, "wrong_password")
    );
    assert_eq!(put(&admin.bearer, admin.agent, own(PASSWORD)).await.status, 204);

    let path = workspace(&format!("agents/{AIKO}/password-reset"));
    let link = node.post(&path, &admin.bearer, json!({})).await.ok();
    assert_eq!(put(&admin.bearer, AIKO, new).await.status, 204);
    let body = json!({"token": token_in(&link), "password": NEW_PASSWORD});
    assert_eq!(anonymous(&node, "/v1/password-reset/confirm", body).await.status, 401);
    assert_eq!(sign_in(&node, EMAIL, PASSWORD).await.status, 401);
    sign_in(&node, "new@example.org", PASSWORD).await.ok();
}

#[tokio::test]
async fn a_password_reset_removes_passkeys_on_request() {
    let node = node_with_account().await;
    super::add_passkey(&node, &node.session(AIKO).await.bearer).await;
    for (remove_passkeys, left) in [(false, 1), (true, 0)] {
        super::reset_password(&node, remove_passkeys).await.ok();
        assert_eq!(super::account_of(&node.state, (OWN_TENANT, AIKO)).passkeys.len(), left);
    }
}
