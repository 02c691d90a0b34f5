//! Tests of the changes that a supervisor may make to an agent without `members:write`.

use protocol::access::Permission;
use routing::command::Command;
use routing::ids::{AgentId, QueueId};
use routing::settings::QueueSettings;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, QUEUE, SUE, TestNode, supervisor};

const SALES: QueueId = QueueId(8);

fn path(agent: AgentId) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}/agents/{agent}")
}

/// Returns an agent's current settings with the fields of `changes`.
async fn with(rig: &TestNode, agent: AgentId, changes: Value) -> Value {
    let mut settings = rig.admin("GET", &path(agent), None).await.ok()["settings"].clone();
    for (field, value) in changes.as_object().unwrap() {
        settings[field] = value.clone();
    }
    settings
}

async fn set(rig: &TestNode, agent: AgentId, changes: Value) {
    let settings = with(rig, agent, changes).await;
    rig.admin("PUT", &path(agent), Some(settings)).await.ok();
}

async fn edit(rig: &TestNode, token: &str, agent: AgentId, changes: Value) -> u16 {
    let settings = with(rig, agent, changes).await;
    rig.call("PUT", &path(agent), token, settings).await.status.as_u16()
}

async fn new_workspace() -> TestNode {
    let rig = super::rig().await;
    engine::service::workspace::mark_as_new(&rig.state, OWN_TENANT)
        .await
        .unwrap();
    let (queue, settings) = (SALES, QueueSettings::named("sales"));
    rig.run(OWN_TENANT, Command::PutQueue { queue, settings });
    rig.resource("team", "support", json!({"queues": [QUEUE]})).await.ok();
    rig.resource("team", "finance", json!({})).await.ok();
    rig
}

#[tokio::test]
async fn an_upgraded_workspace_needs_an_administrator_to_opt_in() {
    let (rig, sue) = (super::rig().await, supervisor());
    let join = json!({"queues": [QUEUE]});
    assert_eq!(edit(&rig, &sue, BERT, join.clone()).await, 403);

    let policy = format!("/v1/admin/tenants/{OWN_TENANT}/resources/staff_policy/default");
    let (key, on) = (
        rig.api_key(&[Permission::SettingsWrite]).await,
        json!({"supervisors_edit_agents": true}),
    );
    rig.call("PUT", &policy, &key, json!({"shared_inbox": false}))
        .await
        .ok();
    assert_eq!(rig.call("PUT", &policy, &key, on.clone()).await.status, 403);
    rig.admin("PUT", &policy, Some(on)).await.ok();
    assert_eq!(edit(&rig, &sue, BERT, join).await, 200);
}

#[tokio::test]
async fn a_supervisor_changes_only_which_work_a_person_gets() {
    let (rig, sue) = (new_workspace().await, supervisor());
    for changes in [
        json!({"queues": [SALES], "can_self_assign": true, "capacity": {"total": 7}}),
        json!({"teams": ["support", "finance"]}),
        json!({"teams": []}),
    ] {
        assert_eq!(edit(&rig, &sue, BERT, changes.clone()).await, 200, "{changes}");
    }
    let saved = with(&rig, BERT, json!({})).await;
    assert_eq!(saved["queues"], json!([SALES]));
    assert_eq!(saved["attributes"]["all_queues"], false);
    for (agent, changes) in [
        (BERT, json!({"role": "supervisor"})),
        (BERT, json!({"name": "bertram"})),
        (BERT, json!({"attributes": {"all_queues": true}})),
        (AIKO, json!({"attributes": {"bot": true}})),
        (SUE, json!({"teams": ["support"]})),
        (SUE, json!({"attributes": {"all_queues": false}})),
    ] {
        assert_eq!(edit(&rig, &sue, agent, changes.clone()).await, 403, "{changes}");
    }
    let newcomer = json!({"name": "new", "role": "agent"});
    assert_eq!(rig.call("PUT", &path(AgentId(50)), &sue, newcomer).await.status, 403);

    let move_to_sales = json!({"queues": [SALES]});
    let key = rig.api_key(&[Permission::ConversationsManage]).await;
    assert_eq!(edit(&rig, &key, AIKO, move_to_sales.clone()).await, 403);
    for above in [
        json!({"attributes": {"bot": true}}),
        json!({"attributes": {}, "role": "administrator"}),
    ] {
        set(&rig, AIKO, above.clone()).await;
        assert_eq!(edit(&rig, &sue, AIKO, move_to_sales.clone()).await, 403, "{above}");
    }
}

#[tokio::test]
async fn a_limited_supervisor_gives_nobody_another_queue_or_team() {
    let (rig, sue) = (new_workspace().await, supervisor());
    for agent in [SUE, BERT] {
        set(&rig, agent, json!({"teams": ["support"]})).await;
    }
    for (agent, changes, status) in [
        (BERT, json!({"queues": [QUEUE]}), 200),
        (BERT, json!({"queues": [QUEUE, SALES]}), 403),
        (BERT, json!({"teams": ["support", "finance"]}), 403),
        (SUE, json!({"queues": [SALES]}), 403),
        (SUE, json!({"teams": []}), 403),
        (AIKO, json!({"can_self_assign": true}), 403),
    ] {
        assert_eq!(edit(&rig, &sue, agent, changes.clone()).await, status, "{changes}");
    }
}

#[tokio::test]
async fn a_member_who_cannot_read_a_queue_cannot_join_it() {
    let rig = new_workspace().await;
    let permissions = ["conversations:handle", "conversations:manage", "members:read"];
    rig.resource("role", "dispatcher", json!({"permissions": permissions}))
        .await
        .ok();
    set(&rig, BERT, json!({"role": "dispatcher"})).await;
    let bert = rig.session(BERT).await.bearer;
    assert_eq!(edit(&rig, &bert, BERT, json!({"queues": [SALES]})).await, 403);
}
