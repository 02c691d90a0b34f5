//! Tests of indirect ways to reach data or accounts that a caller's permissions and teams do not cover.

use std::time::Duration;

use protocol::access::Permission;
use routing::command::Command;
use routing::ids::AgentId;
use routing::settings::AgentSettings;
use serde_json::json;
use testing::{OWN_TENANT, QUEUE, SUE, TestNode, supervisor};

use super::rig;

fn path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}/{rest}")
}

#[tokio::test]
async fn an_agent_named_after_another_agents_id_does_not_get_their_token() {
    let rig = rig().await;
    let conversation = format!("/v1/conversations/{}", rig.waiting_conversation().await);
    let role = json!({"permissions": ["members:write"]});
    rig.resource("role", "hiring", role).await.ok();
    let recruiter = rig.session_with_role("hiring").await;
    let decoy = path(&format!("agents/{}", AgentId(99)));
    let settings = json!({"name": SUE.to_string(), "role": "hiring"});
    rig.call("PUT", &decoy, &recruiter.bearer, settings).await.ok();
    let issued = rig
        .post(&format!("{decoy}/token"), &recruiter.bearer, json!({"hours": 1}))
        .await
        .ok();
    assert_eq!(
        rig.get(&conversation, issued["token"].as_str().unwrap()).await.status,
        403
    );
}

#[tokio::test]
async fn saving_a_destination_requires_access_to_the_feed() {
    let rig = rig().await;
    let secret = json!({"value": "whsec_MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY="});
    rig.resource("secret", "key", secret).await.ok();
    let settings_only = rig.api_key(&[Permission::SettingsWrite]).await;
    let with_feed = rig.api_key(&[Permission::SettingsWrite, Permission::EventsRead]).await;
    let url = "https://crm.example.org/kaiwa";
    for (kind, body) in [
        ("webhook", json!({"url": url, "secrets": ["key"]})),
        (
            "stream",
            json!({"broker": "nats", "servers": ["nats.example.org:4222"], "topic": "kaiwa"}),
        ),
        ("llm_provider", json!({"url": url, "model": "m"})),
    ] {
        let resource = path(&format!("resources/{kind}/crm"));
        assert_eq!(
            rig.call("PUT", &resource, &settings_only, body.clone()).await.status,
            403
        );
        let batch = json!({"changes": [{"kind": kind, "name": "crm", "resource": body}]});
        assert_eq!(rig.post(&path("resources"), &settings_only, batch).await.status, 403);
        rig.call("PUT", &resource, &with_feed, body).await.ok();
    }
}

#[tokio::test]
async fn a_key_that_is_limited_to_a_team_cannot_act_on_the_whole_workspace() {
    let rig = rig().await;
    rig.resource("team", "support", json!({"queues": [QUEUE]})).await.ok();
    let key = rig.api_key_in(OWN_TENANT, &Permission::ALL, &["support"]).await;
    for (method, path) in [
        ("GET", path("export")),
        ("GET", path("webhooks/crm/deliveries")),
        ("DELETE", path("resources/retention_rule/all")),
        ("DELETE", format!("/v1/admin/tenants/{OWN_TENANT}?confirm=x")),
    ] {
        let response = TestNode::send(&rig.public, TestNode::request(method, &path, Some(&key), None)).await;
        assert_eq!(response.status, 403, "{method} {path}");
    }
}

#[tokio::test]
async fn a_token_without_a_session_cannot_list_or_end_sessions() {
    let rig = rig().await;
    let session = rig.session(SUE).await;
    let (token, own) = (supervisor(), format!("/v1/me/sessions/{}", session.id));
    for (method, path) in [("GET", "/v1/me/sessions"), ("DELETE", own.as_str())] {
        let response = TestNode::send(&rig.public, TestNode::request(method, path, Some(&token), None)).await;
        assert_eq!(response.problem(), (400, "session_required"));
    }
}

#[tokio::test]
async fn ending_a_session_aborts_its_export() {
    let rig = rig().await;
    // More records than the export buffers.
    for number in 100..300 {
        let settings = AgentSettings {
            name: format!("agent-{number}"),
            ..AgentSettings::default()
        };
        let agent = AgentId(number);
        rig.run(OWN_TENANT, Command::PutAgent { agent, settings });
    }
    let owner = rig.session_with_role("owner").await;
    let request = owner.request("GET", &path("export"), None);
    let export = tower::ServiceExt::oneshot(rig.public.clone(), request).await.unwrap();
    assert_eq!(export.status(), 200);
    rig.state.end_sessions(OWN_TENANT, owner.agent, None).await.unwrap();
    tokio::time::pause();
    tokio::time::advance(Duration::from_secs(1)).await;
    assert!(axum::body::to_bytes(export.into_body(), 1 << 24).await.is_err());
}
