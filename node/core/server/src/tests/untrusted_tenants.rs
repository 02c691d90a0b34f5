//! Tests that a tenant's configuration reaches neither the node's network nor another tenant.

use engine::service::signed::new_key;
use protocol::token::{Grant, Role, SigningKey, issue_token, unix_now_s};
use routing::ids::TenantId;
use runtime::egress::Allowlist;
use serde_json::{Value, json};
use testing::{OTHER_TENANT, OWN_TENANT, TestNode, TestResponse};

use super::rig;

async fn put(node: &TestNode, tenant: TenantId, path: &str, body: Value) -> TestResponse {
    node.admin("PUT", &format!("/v1/admin/tenants/{tenant}/{path}"), Some(body))
        .await
}

fn mailbox(address: &str, smtp: &str) -> Value {
    json!({"channel": "email", "email": {"address": address, "smtp": smtp}})
}

fn provider(url: &str) -> Value {
    json!({"channel": "sms", "http": {
        "secrets": {"key": "key"},
        "signature": {"header": "?key", "algorithm": "secret", "secret": "key"},
        "receive": {"id": "event.id", "from": "event.from", "text": "event.text"},
        "send": {"url": format!("'{url}'"), "body": "{'to': to}"},
    }})
}

#[tokio::test]
async fn a_private_address_is_refused_when_it_is_saved() {
    let node = rig().await;
    node.state
        .egress
        .set_allowlist(Allowlist::parse(&["10.1.0.0/16"]).unwrap());
    for (path, body) in [
        (
            "llm_provider/a",
            json!({"url": "http://169.254.169.254/v1", "model": "m"}),
        ),
        ("channel/a", mailbox("a@shop.example", "smtp://2130706433:25")),
        ("channel/b", provider("http://[::1]:9000/send")),
    ] {
        let response = put(&node, OWN_TENANT, &format!("resources/{path}"), body).await;
        assert_eq!(response.problem(), (422, "destination_not_allowed"), "{path}");
        assert!(response.text.contains("egress.allow"));
    }
    let allowed = mailbox("a@shop.example", "smtp://10.1.0.9:25");
    put(&node, OWN_TENANT, "resources/channel/a", allowed).await.ok();
}

#[tokio::test]
async fn a_placeholder_is_refused_as_a_signing_secret() {
    let node = rig().await;
    let (secret, channel) = ("resources/secret/key", "resources/channel/texts");
    let account = provider("https://sms.example/send");
    put(&node, OWN_TENANT, secret, json!({"value": "…"})).await.ok();
    let response = put(&node, OWN_TENANT, channel, account.clone()).await;
    assert_eq!(response.problem(), (422, "weak_secret"));

    put(&node, OWN_TENANT, secret, json!({"value": "a real signing secret"}))
        .await
        .ok();
    put(&node, OWN_TENANT, channel, account).await.ok();
    let response = put(&node, OWN_TENANT, secret, json!({"value": "short"})).await;
    assert_eq!(response.problem(), (422, "weak_secret"));
}

#[tokio::test]
async fn a_tenant_cannot_take_another_tenants_mailbox() {
    let node = rig().await;
    let path = "resources/channel/mail";
    let account = mailbox("support@shop.example", "smtp://mail.example");
    put(&node, OWN_TENANT, path, account.clone()).await.ok();
    let mut copy = mailbox("Support@Shop.example", "smtp://mail.example");
    let response = put(&node, OTHER_TENANT, path, copy.clone()).await;
    assert_eq!(response.problem(), (409, "already_exists"));
    put(&node, OWN_TENANT, path, account).await.ok();

    for domain in [
        "shop.example.",
        "shop.example ",
        "ｓhop.example",
        "shop。example",
        "shop.example@a.example",
    ] {
        let respelled = mailbox(&format!("support@{domain}"), "smtp://mail.example");
        assert_eq!(put(&node, OTHER_TENANT, path, respelled).await.status, 422, "{domain}");
    }

    // An IMAP account receives only what its own password opens.
    copy["email"]["imap"] = json!("imaps://mail.example");
    put(&node, OTHER_TENANT, path, copy).await.ok();
}

#[tokio::test]
async fn a_tenant_cannot_define_reserved_key_ids() {
    let node = rig().await;
    for owner in [OWN_TENANT, OTHER_TENANT] {
        for purpose in ["files", "widget", "staff", "session"] {
            let key = json!({"algorithm": "HS256", "material": "k".repeat(40)});
            let response = put(&node, OWN_TENANT, &format!("keys/{purpose}.{owner}"), key).await;
            assert_eq!(response.problem(), (400, "bad_id"), "{purpose}");
        }
    }
}

#[tokio::test]
async fn the_first_signing_key_wins_until_it_is_deleted() {
    let node = rig().await;
    let (tenant, kid) = (OWN_TENANT, format!("files.{OWN_TENANT}"));
    let first = node.state.signing_key(tenant, kid.clone()).await.unwrap();
    let key = new_key(kid.clone());
    node.state.backend.put_key(tenant, key).await.unwrap();
    assert_eq!(node.state.signing_key(tenant, kid.clone()).await.unwrap(), first);
    assert!(node.state.signing_key(OTHER_TENANT, kid.clone()).await.is_err());

    let path = format!("/v1/admin/tenants/{tenant}/keys/{kid}");
    assert_eq!(node.admin("DELETE", &path, None).await.status, 204);
    assert_ne!(node.state.signing_key(tenant, kid).await.unwrap(), first);
}

#[tokio::test]
async fn a_reserved_key_verifies_only_tokens_for_its_purpose() {
    let node = rig().await;
    for (purpose, role, status) in [
        ("widget", Role::Customer, 200),
        ("widget", Role::Agent, 401),
        ("staff", Role::Agent, 200),
        ("staff", Role::Customer, 401),
        ("files", Role::Customer, 401),
        ("files", Role::Agent, 401),
    ] {
        let key = node
            .state
            .signing_key(OWN_TENANT, format!("{purpose}.{OWN_TENANT}"))
            .await
            .unwrap();
        let grant = Grant {
            tenant: OWN_TENANT,
            role,
            subject: "aiko".to_owned(),
            audience: "kaiwa".to_owned(),
            issuer: None,
            origin: None,
            attributes: Default::default(),
            not_before_s: unix_now_s(),
            expires_at_s: unix_now_s() + 600,
        };
        let token = issue_token(&key.kid, &SigningKey::Hs256(key.material), &grant).unwrap();
        assert_eq!(node.get("/v1/me", &token).await.status, status, "{purpose}, {role:?}");
    }
}

#[tokio::test]
async fn a_password_in_a_mail_server_url_is_refused() {
    let node = rig().await;
    for field in ["smtp", "imap"] {
        let mut account = mailbox("support@shop.example", "smtp://mail.example");
        account["email"][field] = json!(format!("{field}s://shop:sesame@mail.example"));
        let response = node.resource("channel", "mail", account).await;
        assert_eq!(response.status, 422, "{field}");
        assert!(
            response.text.contains("name of a secret") && !response.text.contains("sesame"),
            "{response:?}"
        );
    }
}
