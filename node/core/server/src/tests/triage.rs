//! Tests of updating and merging conversations, and of the access that agents have to asynchronous work.

use std::sync::atomic::Ordering;

use protocol::access::Permission;
use routing::command::{Command, Timer};
use routing::limits::EVICT_AFTER_MS;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, TestNode, TestResponse, agent, customer, supervisor};

fn path(id: &str) -> String {
    format!("/v1/conversations/{id}")
}

async fn email(rig: &TestNode, from: &str) -> String {
    let start = json!({"customer": from, "channel": "email", "to": {"external": true}, "message": {"text": format!("only for {from}")}});
    let started = rig.post("/v1/conversations", &supervisor(), start).await.ok();
    started["receipt"]["conversation"].as_str().unwrap().to_owned()
}

async fn patch(rig: &TestNode, id: &str, token: &str, update: Value) -> TestResponse {
    rig.call("PATCH", &path(id), token, update).await
}

#[tokio::test]
async fn backlog_metrics_separate_unassigned_email_from_chats() {
    let rig = crate::tests::rig().await;
    let counts = || {
        let state = rig.node.state.read();
        let backlog = engine::actors::backlog::Backlog::of(state.tenant(OWN_TENANT).unwrap(), testing::QUEUE);
        (backlog.live, backlog.asynchronous, backlog.oldest_since_ms.is_some())
    };
    let id = email(&rig, "eve").await;
    assert_eq!(counts(), (0, 1, true));
    rig.waiting_conversation().await;
    assert_eq!(counts(), (1, 1, true));
    patch(&rig, &id, &supervisor(), json!({"assignee": AIKO})).await.ok();
    assert_eq!(counts(), (1, 0, false));
}

#[tokio::test]
async fn a_deleted_conversation_returns_when_it_is_restored_or_its_customer_writes() {
    let (rig, sue) = (crate::tests::rig().await, supervisor());
    let id = rig.assigned_conversation().await.0;
    let state_of = |one: Value| json!([one["status"], one["spam"], one["deleted"]]);
    let change = async |update: Value| state_of(patch(&rig, &id, &sue, update).await.ok());
    let deleted = json!(["resolved", true, true]);
    assert_eq!(change(json!({"deleted": true})).await, deleted);
    assert_eq!(
        change(json!({"deleted": false})).await,
        json!(["resolved", false, null])
    );
    assert_eq!(change(json!({"deleted": true})).await, deleted);
    assert_eq!(change(json!({"spam": true})).await, json!(["resolved", true, null]));
    assert_eq!(change(json!({"deleted": false})).await, json!(["resolved", true, null]));
    assert_eq!(change(json!({"deleted": true})).await, deleted);
    let page = rig.get(&format!("{}/entries", path(&id)), &sue).await.ok();
    let entries = page["entries"].as_array().unwrap().iter();
    let changes = entries.map(|entry| &entry["content"]["change"]);
    let changes =
        changes.filter_map(|change| Some(format!("{}={}", change["field"].as_str()?, change["value"].as_bool()?)));
    assert_eq!(
        Vec::from_iter(changes).join(" "),
        "deleted=true deleted=false deleted=true spam=true deleted=true"
    );

    let (messages, text) = (format!("{}/messages", path(&id)), json!({"body": {"text": "Hello?"}}));
    rig.post(&messages, &customer("ann"), text).await.ok();
    let reopened = rig.get(&path(&id), &sue).await.ok();
    assert!(!reopened.to_string().contains("in_trash"));
    assert_eq!(state_of(reopened), json!(["open", false, null]));
}

#[tokio::test]
async fn an_agent_who_lacks_the_channel_is_refused_with_the_code_of_release_1_0_and_a_specific_one() {
    let rig = crate::tests::rig().await;
    let settings = routing::settings::AgentSettings {
        name: "bert".to_owned(),
        capacity: routing::settings::Capacity::default(),
        ..Default::default()
    };
    rig.run(OWN_TENANT, Command::PutAgent { agent: BERT, settings });
    rig.post("/v1/me/sign-in", &agent("bert"), json!({})).await.ok();
    let chat = rig.waiting_conversation().await;
    let refused = patch(&rig, &chat, &supervisor(), json!({"assignee": BERT})).await;
    assert_eq!(refused.problem(), (409, "no_capacity"));
    assert_eq!(refused.json["errors"][0]["code"], "channel_not_served");
    let body = json!({"conversations": [chat], "update": {"assignee": BERT}});
    let bulk = rig.post("/v1/conversations/bulk", &supervisor(), body).await.ok();
    assert_eq!(bulk["results"][0]["error"]["errors"], refused.json["errors"]);

    let why = routing::rejection::CHANNEL_NOT_SERVED.into();
    let error = runtime::error::EngineError::Rejected(routing::rejection::Rejection::NoCapacity { why });
    let frame = json!(runtime::problem::Problem::from(error).frame(None));
    assert_eq!(frame["code"], "no_capacity");
    assert_eq!(frame["reason"], "channel_not_served");
}

#[tokio::test]
async fn members_triage_unassigned_email_but_not_chats() {
    let (rig, aiko, bert) = (crate::tests::rig().await, agent("aiko"), agent("bert"));
    let (id, chat) = (email(&rig, "eve").await, rig.waiting_conversation().await);
    assert_eq!(patch(&rig, &chat, &aiko, json!({"spam": true})).await.problem().0, 403);
    let note = json!({"body": {"text": "looks odd"}});
    rig.post(&format!("{}/notes", path(&id)), &aiko, note).await.ok();
    assert_eq!(
        patch(&rig, &id, &bert, json!({"spam": true})).await.problem().0,
        404,
        "Bert is not in the queue"
    );
    let member = json!({"name": "bert", "queues": [testing::QUEUE]});
    rig.admin(
        "PUT",
        &format!("/v1/admin/tenants/{OWN_TENANT}/agents/{BERT}"),
        Some(member),
    )
    .await
    .ok();
    let spam = patch(&rig, &id, &aiko, json!({"spam": true})).await.ok();
    assert_eq!(
        json!([spam["number"], spam["status"], spam["spam"], spam["live"]]),
        json!([1, "resolved", true, false])
    );
    patch(&rig, &id, &bert, json!({"spam": false, "status": "open"}))
        .await
        .ok();

    let pick = |agent| json!({"assignee": agent, "if_unassigned": true});
    let picked = patch(&rig, &id, &aiko, pick(AIKO)).await.ok();
    assert_eq!(picked["assignee_name"], "aiko");
    assert_eq!(
        patch(&rig, &id, &bert, pick(BERT)).await.problem(),
        (409, "already_assigned")
    );
    assert_eq!(patch(&rig, &id, &bert, json!({"priority": 9})).await.problem().0, 404);
    let released = patch(&rig, &id, &aiko, json!({"assignee": null})).await.ok();
    assert_eq!(
        (released.get("assignee"), &released["phase"]),
        (None, &json!("waiting"))
    );
}

#[tokio::test]
async fn from_log_version_2_staff_see_who_caused_each_event() {
    for version in [1, 2] {
        let rig = crate::tests::rig().await;
        if version == 1 {
            *rig.node.older_version.lock() = Some(1);
        }
        let id = email(&rig, "eve").await;
        patch(&rig, &id, &agent("aiko"), json!({"assignee": BERT})).await.ok();
        patch(&rig, &id, &agent("bert"), json!({"status": "resolved"}))
            .await
            .ok();
        let (messages, message) = (format!("{}/messages", path(&id)), json!({"body": {"text": "Hello"}}));
        rig.post(&messages, &customer("eve"), message).await.ok();

        let actors = async |token: &str| {
            let page = rig.get(&format!("{}/entries", path(&id)), token).await.ok();
            let entries = page["entries"].as_array().unwrap();
            ["joined", "closed", "reopened"].map(|kind| {
                let entry = entries.iter().find(|entry| entry["content"]["kind"] == kind);
                entry.unwrap()["by"].clone()
            })
        };
        let nobody = [Value::Null, Value::Null, Value::Null];
        let named = [
            json!({"role": "agent", "agent": AIKO}),
            json!({"role": "agent", "agent": BERT}),
            json!({"role": "customer"}),
        ];
        assert_eq!(actors(&customer("eve")).await, nobody);
        assert_eq!(actors(&supervisor()).await, if version == 1 { nobody } else { named });
    }
}

#[tokio::test]
async fn an_assignment_can_be_undone_until_the_conversation_continues() {
    let (rig, aiko) = (crate::tests::rig().await, agent("aiko"));
    let id = email(&rig, "eve").await;
    rig.run(OWN_TENANT, Command::SignOut { agent: BERT });
    let old = email(&rig, "otto").await;
    patch(&rig, &old, &aiko, json!({"assignee": BERT})).await.ok();
    assert_eq!(
        patch(&rig, &old, &aiko, json!({})).await.problem().0,
        404,
        "the simulated clock is in 1970"
    );
    rig.node.began_ms.store(runtime::clock::now_ms(), Ordering::Relaxed);
    patch(&rig, &id, &aiko, json!({"assignee": BERT})).await.ok();
    assert_eq!(rig.get(&path(&id), &aiko).await.problem().0, 404);
    patch(&rig, &id, &aiko, json!({"assignee": null})).await.ok();

    patch(&rig, &id, &aiko, json!({"assignee": BERT})).await.ok();
    let reply = json!({"body": {"text": "on it"}});
    rig.post(&format!("{}/messages", path(&id)), &agent("bert"), reply)
        .await
        .ok();
    assert_eq!(
        patch(&rig, &id, &aiko, json!({"assignee": null})).await.problem().0,
        404
    );
}

#[tokio::test]
async fn the_customer_does_not_see_a_snooze() {
    for is_assigned in [true, false] {
        let rig = crate::tests::rig().await;
        let id = match is_assigned {
            true => rig.assigned_conversation().await.0,
            false => rig.waiting_conversation().await,
        };
        let seen = async || {
            let mut conversation = rig.get(&path(&id), &customer("ann")).await.ok();
            conversation.as_object_mut().unwrap().remove("waiting");
            (
                conversation,
                rig.get(&format!("{}/entries", path(&id)), &customer("ann")).await.ok(),
            )
        };
        let before = seen().await;
        let until_ms = before.0["started_at_ms"].as_u64().unwrap() + 86_400_000;
        let snoozed = patch(&rig, &id, &supervisor(), json!({"snoozed_until_ms": until_ms}))
            .await
            .ok();
        assert_eq!(
            json!([snoozed["status"], snoozed["snoozed_until_ms"], snoozed["assignee"]]),
            json!(["snoozed", until_ms, is_assigned.then_some(AIKO)])
        );
        assert_eq!(seen().await, before);
        patch(&rig, &id, &supervisor(), json!({"status": "open"})).await.ok();
        assert_eq!(seen().await, before);
    }
}

#[tokio::test]
async fn the_last_assignee_edits_and_reopens_after_eviction() {
    let (rig, aiko) = (crate::tests::rig().await, agent("aiko"));
    rig.resource("tag", "vip", json!({})).await.ok();
    rig.resource("team", "tea", json!({})).await.ok();
    rig.resource("conversation_field", "order_number", json!({"type": "number"}))
        .await
        .ok();
    let id = email(&rig, "eve").await;
    patch(&rig, &id, &aiko, json!({"assignee": AIKO})).await.ok();
    patch(&rig, &id, &aiko, json!({"status": "resolved"})).await.ok();
    rig.node.began_ms.fetch_add(EVICT_AFTER_MS, Ordering::Relaxed);
    let timer = Timer::Archive {
        conversation: id.parse().unwrap(),
    };
    rig.run(OWN_TENANT, Command::Fire { timer });

    let fields = json!({"order_number": 1042});
    let update = json!({"subject": "Refund", "team": "tea", "priority": 7, "add_tags": ["vip"], "fields": fields});
    let edited = patch(&rig, &id, &aiko, update).await.ok();
    let shown = ["status", "subject", "team", "priority", "tags", "fields"].map(|name| &edited[name]);
    assert_eq!(json!(shown), json!(["resolved", "Refund", "tea", 7, ["vip"], fields]));
    assert!(
        !rig.get(&path(&id), &customer("eve"))
            .await
            .ok()
            .to_string()
            .contains("order_number")
    );
    for (update, code) in [
        (json!({"fields": {"order_number": "x"}}), "invalid"),
        (json!({"fields": {"color": "red"}}), "unknown_resource"),
        (json!({"team": "coffee"}), "unknown_resource"),
        (json!({"add_tags": ["press"]}), "unknown_tag"),
        (json!({"status": "snoozed"}), "missing_field"),
        (json!({"status": "open", "spam": true}), "invalid"),
        (json!({"subject": "Hi\r\nBcc: eve@example.org"}), "invalid"),
    ] {
        assert_eq!(patch(&rig, &id, &aiko, update).await.problem().1, code);
    }
    let reopened = patch(&rig, &id, &aiko, json!({"status": "open"})).await.ok();
    assert_eq!(
        json!([reopened["phase"], reopened["assignee"]]),
        json!(["assigned", AIKO])
    );
}

#[tokio::test]
async fn write_permission_covers_only_descriptive_fields() {
    let rig = crate::tests::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let key = rig
        .api_key(&[Permission::ConversationsRead, Permission::ConversationsWrite])
        .await;
    patch(&rig, &id, &key, json!({"subject": "Refund"})).await.ok();
    assert_eq!(
        patch(&rig, &id, &key, json!({"status": "resolved"})).await.problem().0,
        403
    );
}

#[tokio::test]
async fn a_merge_shares_the_source_with_staff_but_not_with_customers() {
    let (rig, aiko) = (crate::tests::rig().await, agent("aiko"));
    let (target, source) = (email(&rig, "ann").await, email(&rig, "bob").await);
    patch(&rig, &target, &supervisor(), json!({"assignee": AIKO}))
        .await
        .ok();
    patch(&rig, &source, &supervisor(), json!({"assignee": BERT}))
        .await
        .ok();
    let merge = async |token: &str| {
        rig.post(&format!("{}/merge", path(&target)), token, json!({"source": source}))
            .await
    };
    let entries = async |id: &str, token: &str| rig.get(&format!("{}/entries", path(id)), token).await;
    assert_eq!(merge(&aiko).await.problem().0, 404);
    assert_eq!(merge(&agent("bert")).await.problem().0, 404);
    assert_eq!(merge(&supervisor()).await.ok()["merged"], json!([source]));
    assert_eq!(merge(&supervisor()).await.problem(), (409, "wrong_state"));

    assert!(entries(&source, &aiko).await.text.contains("only for bob"));
    assert_eq!(rig.get("/v1/conversations?number=2", &aiko).await.ok()["total"], 1);
    for (name, own, other) in [("ann", &target, &source), ("bob", &source, &target)] {
        let token = customer(name);
        assert_eq!(entries(other, &token).await.problem().0, 404);
        let seen = [entries(own, &token).await.ok(), rig.get(&path(own), &token).await.ok()];
        assert!(!json!(seen).to_string().contains(other.as_str()));
    }
    patch(&rig, &source, &supervisor(), json!({"status": "open"}))
        .await
        .ok();
    assert_eq!(entries(&source, &aiko).await.problem().0, 404);
}

#[tokio::test]
async fn merging_open_work_reopens_a_resolved_target() {
    let (rig, aiko) = (crate::tests::rig().await, agent("aiko"));
    let (target, source) = (email(&rig, "ann").await, email(&rig, "bob").await);
    patch(&rig, &source, &aiko, json!({"status": "pending"})).await.ok();
    patch(&rig, &target, &aiko, json!({"status": "resolved"})).await.ok();
    let merged = rig
        .post(&format!("{}/merge", path(&target)), &aiko, json!({"source": source}))
        .await;
    assert_eq!(merged.ok()["status"], "open");
}

#[tokio::test]
async fn nothing_waits_for_a_disabled_agent() {
    let (rig, sue) = (crate::tests::rig().await, supervisor());
    let (open, resolved) = (email(&rig, "ann").await, email(&rig, "bob").await);
    for id in [&open, &resolved] {
        patch(&rig, id, &sue, json!({"assignee": BERT})).await.ok();
    }
    patch(&rig, &resolved, &sue, json!({"status": "resolved"})).await.ok();
    let access = format!("/v1/admin/tenants/{OWN_TENANT}/agents/{BERT}/access");
    rig.admin("PUT", &access, Some(json!({"disabled": true}))).await.ok();
    let reply = json!({"body": {"text": "One more thing"}});
    rig.post(&format!("{}/messages", path(&resolved)), &customer("bob"), reply)
        .await
        .ok();
    for id in [&open, &resolved] {
        assert_eq!(rig.get(&path(id), &sue).await.ok()["phase"], "waiting");
    }
}

#[tokio::test]
async fn every_conversation_field_that_can_be_defined_can_be_set() {
    let rig = crate::tests::rig().await;
    let too_long = rig.resource("conversation_field", &"x".repeat(53), json!({})).await;
    assert_eq!(too_long.problem().1, "too_large");
    let name = "x".repeat(52);
    rig.resource("conversation_field", &name, json!({})).await.ok();
    let id = email(&rig, "eve").await;
    patch(&rig, &id, &supervisor(), json!({"fields": {name: "a"}}))
        .await
        .ok();
}
