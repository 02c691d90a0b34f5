//! Tests that macros are atomic and use their caller's permissions.

use testing::{BERT, agent};

use super::*;
use crate::tests::rig;

async fn apply(rig: &TestNode, id: &str, actions: Value, draft_reply: bool) -> TestResponse {
    rig.resource("macro", "test", json!({"title": "Test", "actions": actions}))
        .await
        .ok();
    rig.post(
        &format!("/v1/conversations/{id}/macros"),
        &agent("aiko"),
        json!({"macro": "test", "draft_reply": draft_reply}),
    )
    .await
}

async fn uses(rig: &TestNode) -> Value {
    let usage = rig.get("/v1/reports/usage?kind=macro", &testing::supervisor()).await;
    usage.ok()["uses"]["test"].take()
}

#[tokio::test]
async fn a_macro_drafts_or_sends_its_reply_and_triggers_rules() {
    let rig = rig().await;
    let (id, _) = rig.assigned_conversation().await;
    put_rule(&rig, "rule", json!({"type": "priority_changed"}), json!([note("ran")])).await;
    let actions = json!([{"type": "reply", "text": "I am {{ agent }}."}, {"type": "set_priority", "priority": 8}]);
    let drafted = apply(&rig, &id, actions.clone(), true).await.ok();
    assert_eq!(drafted["draft"], "I am aiko.");
    assert_eq!(drafted["conversation"]["priority"], 8);
    apply(&rig, &id, actions, false).await.ok();
    assert_eq!(entries(&rig, &id, "message", "/author/role").await, ["agent"]);
    settle(&rig).await;
    assert_eq!(entries(&rig, &id, "automation", "/is_macro").await, [true, true, false]);
    assert_eq!(uses(&rig).await, 2);
}

#[tokio::test]
async fn a_macro_applies_all_of_its_actions_or_none() {
    let rig = rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let response = apply(
        &rig,
        &id,
        json!([note("x"), {"type": "assign_agent", "agent": BERT}]),
        false,
    )
    .await;
    assert_eq!(response.problem(), (409, "wrong_presence"));
    assert!(notes(&rig, &id).await.is_empty());
    assert_eq!(uses(&rig).await, 0);
}

#[tokio::test]
async fn a_macro_can_do_only_what_its_user_can() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    for action in [
        note("x"),
        json!({"type": "reply", "text": "x"}),
        json!({"type": "set_status", "status": "resolved"}),
    ] {
        assert_eq!(apply(&rig, &id, json!([action]), false).await.status, 403, "{action}");
    }
}
