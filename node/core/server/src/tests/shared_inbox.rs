//! Tests of the role `shared_inbox_agent`, and that other roles gain nothing from it.

use protocol::access::Permission;
use routing::command::Command;
use routing::ids::{AgentId, QueueId, TenantId};
use routing::settings::resources::{ResourceChange, ResourceContent, ResourceId};
use routing::settings::roles::SHARED_INBOX_AGENT;
use routing::settings::{AgentSettings, Capacity, Membership, QueueSettings};
use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, QUEUE, TestNode, agent, supervisor};

fn path(id: &str) -> String {
    format!("/v1/conversations/{id}")
}

/// Gives Bert a role and one queue.
fn set_bert(rig: &TestNode, role: &str, queue: QueueId) {
    let settings = AgentSettings {
        name: "bert".to_owned(),
        role: role.to_owned(),
        queues: Membership::plain([queue]),
        capacity: Capacity::every_channel(3),
        ..AgentSettings::default()
    };
    rig.run(OWN_TENANT, Command::PutAgent { agent: BERT, settings });
}

/// Returns an email about matcha that is assigned to Aiko.
async fn colleagues_email(rig: &TestNode) -> String {
    let start = json!({"customer": "eve", "channel": "email", "to": {"external": true}, "message": {"text": "matcha"}});
    let started = rig.post("/v1/conversations", &supervisor(), start).await.ok();
    let id = started["receipt"]["conversation"].as_str().unwrap();
    let assign = json!({"assignee": AIKO});
    rig.call("PATCH", &path(id), &supervisor(), assign).await.ok();
    id.to_owned()
}

/// Returns whether Bert finds the conversation by link, in lists, by search and in the count of the view "All".
async fn found(rig: &TestNode, id: &str) -> [bool; 5] {
    let bert = agent("bert");
    let lists = async |path: &str| rig.get(path, &bert).await.ok().to_string().contains(id);
    let views = rig.get("/v1/views", &bert).await.ok();
    let is_counted = |view: &Value| view["id"] == "all" && view["count"] == 1;
    [
        rig.get(&format!("{}/entries", path(id)), &bert).await.status == 200,
        lists("/v1/conversations").await,
        lists("/v1/conversations?status=open").await,
        lists("/v1/search?text=matcha").await,
        views["views"].as_array().unwrap().iter().any(is_counted),
    ]
}

#[tokio::test]
async fn only_the_shared_role_finds_colleagues_conversations_and_only_in_its_queues() {
    let rig = super::rig().await;
    let (id, sales) = (colleagues_email(&rig).await, QueueId(8));
    let settings = QueueSettings::named("sales");
    rig.run(OWN_TENANT, Command::PutQueue { queue: sales, settings });
    for (role, queue, expected) in [
        ("agent", QUEUE, false),
        (SHARED_INBOX_AGENT, sales, false),
        (SHARED_INBOX_AGENT, QUEUE, true),
    ] {
        set_bert(&rig, role, queue);
        assert_eq!(found(&rig, &id).await, [expected; 5], "{role} in {queue}");
    }
    let audit = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let log = rig.admin("GET", &audit, None).await.text;
    assert!(log.contains(r#""action":"view""#), "{log}");
}

#[tokio::test]
async fn an_agent_covers_for_a_colleague() {
    let (rig, bert) = (super::rig().await, agent("bert"));
    let id = colleagues_email(&rig).await;
    set_bert(&rig, SHARED_INBOX_AGENT, QUEUE);
    let session = rig.get("/v1/session", &bert).await.ok();
    assert_eq!(session["inbox"]["shared_queues"], json!([QUEUE]));
    let (text, messages) = (json!({"body": {"text": "on it"}}), format!("{}/messages", path(&id)));
    rig.post(&format!("{}/notes", path(&id)), &bert, text.clone())
        .await
        .ok();
    let early = rig.post(&messages, &bert, text.clone()).await;
    assert!(
        early.status.is_client_error(),
        "only the assignee replies: {}",
        early.text
    );
    let taken = rig.call("PATCH", &path(&id), &bert, json!({"assignee": BERT})).await;
    assert_eq!(taken.ok()["assignee_name"], "bert");
    rig.post(&messages, &bert, text).await.ok();
}

#[tokio::test]
async fn only_the_shared_role_creates_tags_and_it_cannot_change_them() {
    let (rig, bert) = (super::rig().await, agent("bert"));
    let (id, tag) = (colleagues_email(&rig).await, json!({"name": "chipped"}));
    set_bert(&rig, "agent", QUEUE);
    assert_eq!(rig.post("/v1/tags", &bert, tag.clone()).await.problem().0, 403);
    set_bert(&rig, SHARED_INBOX_AGENT, QUEUE);
    rig.post("/v1/tags", &bert, tag.clone()).await.ok();
    let add = json!({"add_tags": ["chipped"]});
    rig.call("PATCH", &path(&id), &bert, add).await.ok();
    assert_eq!(rig.post("/v1/tags", &bert, tag).await.problem().1, "stale_version");
    let resource = format!("/v1/admin/tenants/{OWN_TENANT}/resources/tag/chipped");
    let archived = rig.call("PUT", &resource, &bert, json!({"archived": true})).await;
    assert_eq!(archived.problem().0, 403);
}

/// Starts a conversation for a customer in a queue.
async fn start_for(rig: &TestNode, customer: &str, queue: QueueId) {
    let start = json!({"customer": customer, "queues": [queue], "message": {"text": "hello"}});
    rig.post("/v1/conversations", &supervisor(), start).await.ok();
}

#[tokio::test]
async fn only_the_shared_role_blocks_and_merges_contacts_and_both_are_audited() {
    let (rig, bert) = (super::rig().await, agent("bert"));
    start_for(&rig, "eve", QUEUE).await;
    for (role, status) in [("agent", 403), (SHARED_INBOX_AGENT, 200)] {
        set_bert(&rig, role, QUEUE);
        let created = rig.post("/v1/contacts", &bert, json!({"fields": {"name": role}})).await;
        let duplicate = json!({"merged_id": created.ok()["customer"]});
        for (method, action, body) in [
            ("PUT", "block", json!({})),
            ("DELETE", "block", json!({})),
            ("POST", "merge", duplicate.clone()),
            ("POST", "unmerge", duplicate),
        ] {
            let reply = rig
                .call(method, &format!("/v1/contacts/eve/{action}"), &bert, body)
                .await;
            assert_eq!(reply.status, status, "{role}: {method} {action}: {}", reply.text);
        }
    }
    let audit = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let log = rig.admin("GET", &audit, None).await.text;
    for expected in ["blocklist", r#""merge_contacts""#, "unmerge_contacts"] {
        assert!(log.contains(expected), "{expected}: {log}");
    }
}

#[tokio::test]
async fn an_agents_merge_reaches_neither_another_queue_nor_another_account() {
    let (rig, bert, sales) = (super::rig().await, agent("bert"), QueueId(8));
    let settings = QueueSettings::named("sales");
    rig.run(OWN_TENANT, Command::PutQueue { queue: sales, settings });
    for (customer, queue) in [("eve", QUEUE), ("ann", QUEUE), ("sal", sales)] {
        start_for(&rig, customer, queue).await;
    }
    set_bert(&rig, SHARED_INBOX_AGENT, QUEUE);
    for (other, status) in [("sal", 404), ("ann", 403)] {
        let merge = json!({"merged_id": other});
        assert_eq!(rig.post("/v1/contacts/eve/merge", &bert, merge).await.status, status);
    }
    let hidden = rig.call("PUT", "/v1/contacts/sal/block", &bert, json!({})).await;
    assert_eq!(hidden.status, 404);
}

#[tokio::test]
async fn a_shared_inbox_does_not_bypass_routing() {
    let rig = super::rig().await;
    set_bert(&rig, SHARED_INBOX_AGENT, QUEUE);
    let chat = path(&rig.waiting_conversation().await);
    for update in [json!({"assignee": BERT}), json!({"assignee": BERT, "priority": 9})] {
        assert_eq!(rig.call("PATCH", &chat, &agent("bert"), update).await.problem().0, 403);
    }
}

#[tokio::test]
async fn granting_the_role_takes_access_to_colleagues_conversations() {
    use Permission::{ContactsRead, ContactsWrite, ConversationsHandle, MembersWrite};
    let rig = super::rig().await;
    let scopes = [MembersWrite, ConversationsHandle, ContactsRead, ContactsWrite];
    let key = rig.api_key(&scopes).await;
    let member = format!("/v1/admin/tenants/{OWN_TENANT}/agents/{}", AgentId(50));
    let put = async |role: &str| {
        rig.call("PUT", &member, &key, json!({"name": "new", "role": role}))
            .await
    };
    put("agent").await.ok();
    assert_eq!(put(SHARED_INBOX_AGENT).await.problem().0, 403);
}

#[tokio::test]
async fn a_custom_role_that_had_the_name_keeps_its_meaning() {
    let rig = super::rig().await;
    let (id, body) = (
        colleagues_email(&rig).await,
        json!({"permissions": ["conversations:handle"]}),
    );
    let refused = rig.resource("role", SHARED_INBOX_AGENT, body.clone()).await;
    assert_eq!(refused.problem().1, "invalid");
    let change = ResourceChange {
        resource: ResourceId {
            kind: "role".to_owned(),
            name: SHARED_INBOX_AGENT.to_owned(),
        },
        expected: None,
        content: Some(ResourceContent {
            body: body.to_string().into(),
            needs: Vec::new(),
        }),
    };
    let command = Command::ChangeResources {
        changes: vec![change],
        by: routing::command::Principal::Admin("operator".to_owned()),
        note: String::new(),
    };
    rig.run(OWN_TENANT, command);
    set_bert(&rig, SHARED_INBOX_AGENT, QUEUE);
    assert_eq!(found(&rig, &id).await, [false; 5]);
}

#[tokio::test]
async fn the_role_is_refused_until_the_upgrade_is_finalized() {
    let rig = super::rig().await;
    let member = format!("/v1/admin/tenants/{OWN_TENANT}/agents/{}", AgentId(50));
    let body = json!({"name": "new", "role": SHARED_INBOX_AGENT});
    *rig.node.older_version.lock() = Some(1);
    let refused = rig.admin("PUT", &member, Some(body.clone())).await;
    assert_eq!(refused.problem(), (409, "feature_not_enabled"));
    *rig.node.older_version.lock() = None;
    rig.admin("PUT", &member, Some(body)).await.ok();
}

#[tokio::test]
async fn only_a_new_workspace_makes_the_role_its_default() {
    let rig = super::rig().await;
    let interrupted = rig.state.backend.put_tenant(TenantId(10), None, "shop".to_owned());
    interrupted.await.unwrap();
    // Each tenant is created or renamed at this log version, and renamed again at the current one.
    for (tenant, version, expected) in [
        (OWN_TENANT, None, "agent"),
        (TenantId(8), Some(1), "agent"),
        (TenantId(9), None, SHARED_INBOX_AGENT),
        (TenantId(10), None, SHARED_INBOX_AGENT),
    ] {
        let base = format!("/v1/admin/tenants/{tenant}");
        *rig.node.older_version.lock() = version;
        let created = rig.admin("PUT", &base, Some(json!({"name": "shop"}))).await;
        assert_eq!(created.status, 204, "{}", created.text);
        *rig.node.older_version.lock() = None;
        let renamed = rig.admin("PUT", &base, Some(json!({"name": "store"}))).await;
        assert_eq!(renamed.status, 204, "{}", renamed.text);
        let role_after = async |id: u128, body: Value| {
            let member = format!("{base}/agents/{}", AgentId(id));
            rig.admin("PUT", &member, Some(body)).await.ok();
            let settings = rig.state.backend.agent_settings(tenant, AgentId(id));
            settings.unwrap().role.clone()
        };
        for _ in 0..2 {
            assert_eq!(role_after(50, json!({"name": "new"})).await, expected, "{tenant}");
        }
        role_after(51, json!({"name": "temp", "role": "agent"})).await;
        assert_eq!(role_after(51, json!({"name": "temp"})).await, "agent");
        let bot = json!({"name": "robo", "attributes": {"bot": true}});
        assert_eq!(role_after(53, bot).await, "agent");

        let is_shared = expected == SHARED_INBOX_AGENT;
        let policy = rig.admin("GET", &format!("{base}/staff-policy"), None).await.ok();
        assert_eq!(policy["shared_inbox"], is_shared);
        let opposite = json!({"shared_inbox": !is_shared});
        let resource = format!("{base}/resources/staff_policy/default");
        rig.admin("PUT", &resource, Some(opposite)).await.ok();
        assert_ne!(role_after(52, json!({"name": "later"})).await, expected);
    }
}
