//! Checks what still works when no node that could lead has enough disk space.

use std::time::{Duration, Instant};

use protocol::token::Role;
use reqwest::Method;
use serde_json::{Value, json};

use super::archive::{self, converse, is_readable, objects, seal};
use super::real_nodes::{Nodes, PLAIN, TENANT, TIMEOUT, token};

const EMAIL: &str = "ada@example.org";
const PASSWORD: &str = "quartz lantern meadow 71 drifts";

async fn until(what: &str, holds: impl AsyncFn() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds().await {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Sends a request with an idempotency key, as the SDKs do, and returns its status.
async fn post(nodes: &Nodes, path: &str, token: Option<&str>, body: Value) -> u16 {
    let url = format!("{}/v1/{path}", nodes.cluster.api_url(1).unwrap());
    let mut request = nodes.http.post(url).json(&body);
    if let Some(token) = token {
        let key = format!("key-{:x}", rand::random::<u64>());
        request = request.bearer_auth(token).header("idempotency-key", key);
    }
    request.send().await.unwrap().status().as_u16()
}

/// Makes the disk seem nearly full, and waits until new content is refused.
async fn fill_disk(nodes: &Nodes) {
    let (failpoint, on) = ("/v1/admin/failpoints/disk::low", json!({"actions": "return"}));
    nodes.cluster.admin(1, Method::PUT, failpoint, Some(&on)).await.unwrap();
    until("settings are refused", async || {
        let tag = format!("/v1/admin/tenants/{TENANT}/resources/tag/t{}", rand::random::<u32>());
        let saved = nodes.cluster.admin(1, Method::PUT, &tag, Some(&json!({}))).await;
        saved.is_err_and(|error| error.to_string().contains("disk_full"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn people_can_sign_in_read_erase_and_delete_on_a_nearly_full_disk() {
    let nodes = Nodes::with_tenant(1, PLAIN).await;
    let (ann, boss) = (token("k", Role::Customer, "ann"), token("k", Role::Supervisor, "boss"));
    let hello = json!({"message": {"text": "my parcel is wisteria"}});
    let (_, started) = nodes.call(Method::POST, "conversations", &ann, Some(&hello)).await;
    let id = started["receipt"]["conversation"].as_str().unwrap();
    let invitation = json!({"email": EMAIL, "name": "ada", "role": "agent"});
    let invited = nodes.admin(Method::POST, "invitations", Some(invitation)).await;
    let secret = invited["url"].as_str().unwrap().rsplit(['=', '#']).next().unwrap();
    let accept = json!({"token": secret, "password": PASSWORD});
    assert!(post(&nodes, "invitations/accept", None, accept).await < 300);

    fill_disk(&nodes).await;
    let messages = format!("conversations/{id}/messages");
    let say = async || {
        post(
            &nodes,
            &messages,
            Some(ann.as_str()),
            json!({"body": {"text": "hello"}}),
        )
        .await
    };
    until("messages are refused", async || say().await == 507).await;

    let credentials = json!({"workspace": TENANT, "email": EMAIL, "password": PASSWORD});
    assert_eq!(post(&nodes, "login/password", None, credentials).await, 200);
    let key = json!({"name": "privacy", "scopes": ["data:erase", "conversations:read"]});
    let key = nodes.admin(Method::POST, "api-keys", Some(key)).await;
    let key = key["secret"].as_str().unwrap();

    let transcript = format!("conversations/{id}/entries");
    let (status, entries) = nodes.call(Method::GET, &transcript, &boss, None).await;
    assert_eq!(status, 200, "{entries}");
    let audit = nodes.cluster.kaiwa(1, &["audit", "export", "plain"]).await.unwrap();
    let viewed = format!("\"action\":\"view\",\"conversation\":\"{id}\"");
    assert!(audit.contains(&viewed), "{audit}");
    // The key has not read the conversation yet, so its search is audited too.
    until("the search finds the conversation", async || {
        let (status, found) = nodes.call(Method::GET, "search?text=parcel", key, None).await;
        assert_ne!(status, 507, "{found}");
        found.to_string().contains(id)
    })
    .await;

    let mut entries = entries["entries"].as_array().unwrap().iter();
    let entry = entries.find(|entry| entry.to_string().contains("wisteria")).unwrap();
    let redact = format!("{transcript}/{}/redact", entry["seq"]);
    assert_eq!(
        post(&nodes, &redact, Some(key), json!({"substrings": ["wisteria"]})).await,
        200
    );
    assert_eq!(say().await, 507);
    let close = format!("conversations/{id}/close");
    assert_eq!(post(&nodes, &close, Some(ann.as_str()), json!({})).await, 200);
    nodes.admin(Method::DELETE, "contacts/ann", None).await;
    assert_eq!(nodes.call(Method::GET, &transcript, &boss, None).await.0, 404);

    let tenant = format!("/v1/admin/tenants/{TENANT}?confirm=plain");
    nodes.cluster.admin(1, Method::DELETE, &tenant, None).await.unwrap();
    until("the tenant has left its shard", async || {
        let log = std::fs::read_to_string(nodes.cluster.log_file(1)).unwrap();
        log.contains("removed a deleted tenant's state and keys from its shard")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn staff_can_resolve_and_shorten_retention_on_a_nearly_full_disk() {
    let nodes = Nodes::with_tenant(1, PLAIN).await;
    let (ann, boss) = (token("k", Role::Customer, "ann"), token("k", Role::Supervisor, "boss"));
    let hello = json!({"message": {"text": "hello"}});
    let (_, started) = nodes.call(Method::POST, "conversations", &ann, Some(&hello)).await;
    let path = format!("conversations/{}", started["receipt"]["conversation"].as_str().unwrap());
    fill_disk(&nodes).await;

    for (update, expected) in [
        (json!({"status": "resolved", "subject": "new content"}), 507),
        (json!({"status": "resolved"}), 200),
    ] {
        let (status, body) = nodes.call(Method::PATCH, &path, &boss, Some(&update)).await;
        assert_eq!(status, expected, "{update}: {body}");
    }
    let rule = json!({"retention_days": 30});
    nodes
        .admin(Method::PUT, "resources/retention_rule/all", Some(rule))
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_evicted_conversation_is_sealed_read_and_erased_on_a_nearly_full_disk() {
    let nodes = archive::start(1).await;
    let (hanas, mias) = (converse(&nodes, "hana").await, converse(&nodes, "mia").await);
    fill_disk(&nodes).await;
    seal(&nodes, 2).await;

    let boss = token("k", Role::Supervisor, "boss");
    let transcript = format!("conversations/{hanas}/entries");
    let (status, entries) = nodes.call(Method::GET, &transcript, &boss, None).await;
    assert_eq!(status, 200, "{entries}");
    assert!(entries.to_string().contains("hello from hana"), "{entries}");
    let audit = nodes.cluster.kaiwa(1, &["audit", "export", "plain"]).await.unwrap();
    let viewed = format!("\"action\":\"view\",\"conversation\":\"{hanas}\"");
    assert!(audit.contains(&viewed), "{audit}");

    let before = objects(&nodes, 1);
    nodes.admin(Method::DELETE, "contacts/hana", None).await;
    assert_eq!(nodes.call(Method::GET, &transcript, &boss, None).await.0, 404);
    until("the erased conversation's segment is deleted", async || {
        before.iter().any(|path| !path.exists())
    })
    .await;
    assert!(is_readable(&nodes, "mia", &mias).await);
}
