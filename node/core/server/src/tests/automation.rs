//! Tests of automation. The in-memory node runs no sinks, so the tests step the runner themselves.

mod business_hours;
mod events;
mod holds;
mod macros;
mod opt_outs;
mod periods;
mod rules;
mod triggers;

use std::sync::atomic::Ordering;

use automation::rules::Runner;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, TestResponse, customer, supervisor};

fn definition(trigger: Value, conditions: Value, actions: Value) -> Value {
    json!({"title": "A rule", "trigger": trigger, "conditions": {"all": conditions}, "actions": actions})
}

async fn put_rule(rig: &TestNode, name: &str, trigger: Value, actions: Value) {
    rig.resource("automation_rule", name, definition(trigger, json!([]), actions))
        .await
        .ok();
}

fn note(text: &str) -> Value {
    json!({"type": "add_note", "text": text})
}

async fn load(rig: &TestNode) -> Runner {
    Runner::load(rig.state.clone(), rig.node.state.clone(), OWN_TENANT)
        .await
        .unwrap()
}

async fn drain(rig: &TestNode, runner: &mut Runner) {
    let now_ms = rig.node.began_ms.load(Ordering::Relaxed) + rig.node.state.read().index();
    // The later rounds read what the earlier ones wrote.
    for _ in 0..3 {
        while runner.step(Vec::new(), now_ms).await.unwrap() {}
    }
    runner.save().await.unwrap();
}

/// Evaluates everything that is pending, as a new leader would.
async fn settle(rig: &TestNode) {
    drain(rig, &mut load(rig).await).await;
}

async fn write(rig: &TestNode, id: &str, text: &str) {
    rig.post(
        &format!("/v1/conversations/{id}/messages"),
        &customer("ann"),
        json!({"body": {"text": text}}),
    )
    .await
    .ok();
}

async fn patch(rig: &TestNode, id: &str, update: Value) -> Value {
    rig.call("PATCH", &format!("/v1/conversations/{id}"), &supervisor(), update)
        .await
        .ok()
}

async fn view(rig: &TestNode, id: &str) -> Value {
    rig.get(&format!("/v1/conversations/{id}"), &supervisor()).await.ok()
}

/// Returns the value at `pointer` in each of the conversation's entries of one kind.
async fn entries(rig: &TestNode, id: &str, kind: &str, pointer: &str) -> Vec<Value> {
    let page = rig
        .get(&format!("/v1/conversations/{id}/entries?limit=200"), &supervisor())
        .await
        .ok();
    let contents = page["entries"]
        .as_array()
        .unwrap()
        .iter()
        .map(|entry| &entry["content"]);
    contents
        .filter(|content| content["kind"] == kind)
        .map(|content| json!(content.pointer(pointer)))
        .collect()
}

async fn notes(rig: &TestNode, id: &str) -> Vec<Value> {
    entries(rig, id, "note", "/body/text").await
}

fn admin_path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}/{rest}")
}

/// Returns the statistics of the first rule.
async fn stats(rig: &TestNode) -> Value {
    rig.admin("GET", &admin_path("automation/stats"), None).await.ok()["rules"][0].take()
}

async fn dry_run(rig: &TestNode, rule: Value) -> TestResponse {
    rig.admin("POST", &admin_path("automation/dry-run"), Some(json!({"rule": rule})))
        .await
}

#[tokio::test]
async fn a_notify_action_records_the_success_that_notifications_act_on() {
    let rig = crate::tests::rig().await;
    let actions = json!([{"type": "notify", "recipients": [{"type": "supervisors"}]}]);
    put_rule(&rig, "tell", json!({"type": "message_received"}), actions).await;
    let (id, _) = rig.assigned_conversation().await;
    write(&rig, &id, "Hello").await;
    settle(&rig).await;
    let results = entries(&rig, &id, "automation", "/results/0").await;
    assert_eq!(
        json!([results[0]["action"], results[0]["error"]]),
        json!(["notify", null])
    );
}
