//! Tests of the routes with which a supervisor acts on an agent.

use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, SUE, TestNode, agent, supervisor};

async fn audit_log(rig: &TestNode) -> String {
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    rig.admin("GET", &path, None).await.text
}

async fn presence(rig: &TestNode) -> String {
    rig.get("/v1/me", &agent("aiko")).await.ok()["agent"]["presence"].to_string()
}

#[tokio::test]
async fn a_supervisor_sets_the_status_and_signs_out() {
    let (rig, sue) = (super::rig().await, supervisor());
    let (chat, _) = rig.assigned_conversation().await;
    let (path, lunch) = (
        format!("/v1/agents/{AIKO}/presence"),
        json!({"presence": {"state": "away", "reason": "Lunch"}}),
    );
    rig.call("PUT", &path, &sue, lunch.clone()).await.ok();
    assert!(presence(&rig).await.contains("Lunch"));

    rig.post(&format!("/v1/agents/{AIKO}/sign-out"), &sue, json!({}))
        .await
        .ok();
    assert!(presence(&rig).await.contains("offline"));
    let chat = rig.get(&format!("/v1/conversations/{chat}"), &sue).await.ok();
    assert_eq!(chat["phase"], "waiting");
    assert_eq!(rig.call("PUT", &path, &sue, lunch).await.problem().1, "wrong_presence");

    let log = audit_log(&rig).await;
    for action in ["set_agent_status", "sign_out_agent"] {
        assert_eq!(log.matches(action).count(), 1, "{action}: {log}");
    }
}

#[tokio::test]
async fn reassigning_moves_what_it_can_and_reports_the_rest() {
    let (rig, sue) = (super::rig().await, supervisor());
    let (chat, _) = rig.assigned_conversation().await;
    let start = json!({"customer": "eve", "channel": "email", "to": {"external": true}, "message": {"text": "hi"}});
    let started = rig.post("/v1/conversations", &sue, start).await.ok();
    let email = started["receipt"]["conversation"].as_str().unwrap();
    let path = format!("/v1/conversations/{email}");
    rig.call("PATCH", &path, &sue, json!({"assignee": AIKO})).await.ok();
    rig.call("PATCH", &path, &sue, json!({"status": "pending"})).await.ok();
    rig.post(&format!("/v1/agents/{BERT}/sign-out"), &sue, json!({}))
        .await
        .ok();

    let reassign = async |body: Value| {
        let response = rig.post(&format!("/v1/agents/{AIKO}/reassign"), &sue, body).await.ok();
        let results = response["results"].as_array().unwrap().iter();
        let mut outcomes = Vec::from_iter(results.map(|one| (one["conversation"] == chat, one["ok"] == true)));
        outcomes.sort_unstable();
        outcomes
    };
    // Bert is offline, so he can have the email but not the chat.
    assert_eq!(
        reassign(json!({"assignee": BERT})).await,
        [(false, true), (true, false)]
    );
    let moved = rig.get(&path, &sue).await.ok();
    assert_eq!(
        json!([moved["assignee_name"], moved["status"]]),
        json!(["bert", "pending"])
    );
    assert_eq!(reassign(json!({})).await, [(true, true)]);
    assert!(reassign(json!({})).await.is_empty());
    assert_eq!(audit_log(&rig).await.matches("reassign_work").count(), 2);
}

#[tokio::test]
async fn out_of_office_is_listed_hands_over_and_ends_when_the_agent_is_available() {
    let (rig, sue, aiko) = (super::rig().await, supervisor(), agent("aiko"));
    rig.assigned_conversation().await;
    let start = json!({"customer": "eve", "channel": "email", "to": {"external": true}, "message": {"text": "hi"}});
    let started = rig.post("/v1/conversations", &sue, start).await.ok();
    let email = started["receipt"]["conversation"].as_str().unwrap();
    let (path, own) = (format!("/v1/conversations/{email}"), "/v1/me/out-of-office");
    rig.call("PATCH", &path, &sue, json!({"assignee": AIKO})).await.ok();
    let absence = async || {
        let names = rig.get("/v1/directory/names", &sue).await.ok();
        let mut agents = names["agents"].as_array().unwrap().iter();
        agents.find(|one| one["name"] == "aiko").unwrap()["out_of_office"].clone()
    };
    assert_eq!(absence().await, Value::Null);

    let past = json!({"enabled": true, "until_ms": 1});
    assert_eq!(rig.call("PUT", own, &aiko, past).await.problem().1, "invalid");
    let other = format!("/v1/agents/{AIKO}/out-of-office");
    rig.call("PUT", &other, &sue, json!({"enabled": true})).await.ok();
    assert_eq!(absence().await, json!({}));
    assert!(presence(&rig).await.contains("offline"));
    assert_eq!(rig.get(&path, &sue).await.ok()["assignee_name"], "aiko");

    let until_ms = runtime::clock::now_ms() + 86_400_000;
    let body = json!({"enabled": true, "until_ms": until_ms, "hand_over": true});
    rig.call("PUT", own, &aiko, body).await.ok();
    assert_eq!(absence().await, json!({"until_ms": until_ms}));
    assert_eq!(rig.get(&path, &sue).await.ok()["assignee_name"], Value::Null);

    rig.post("/v1/me/sign-in", &aiko, json!({})).await.ok();
    assert_eq!(absence().await, Value::Null);
    rig.call("PUT", own, &aiko, json!({"enabled": true})).await.ok();
    rig.call("PUT", &other, &sue, json!({"enabled": false})).await.ok();
    assert_eq!(absence().await, Value::Null);
}

#[tokio::test]
async fn a_supervisor_in_a_team_cannot_act_on_other_agents() {
    let rig = super::rig().await;
    rig.resource("team", "empty", json!({"queues": []})).await.ok();
    let sue = json!({"name": "sue", "role": "supervisor", "teams": ["empty"]});
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/agents/{SUE}");
    rig.admin("PUT", &path, Some(sue)).await.ok();
    for (method, action, body) in [
        ("PUT", "presence", json!({"presence": {"state": "draining"}})),
        ("POST", "sign-out", json!({})),
        ("POST", "reassign", json!({})),
    ] {
        let path = format!("/v1/agents/{AIKO}/{action}");
        let response = rig.call(method, &path, &supervisor(), body).await;
        assert_eq!(response.problem(), (404, "unknown_agent"), "{action}");
    }
}
