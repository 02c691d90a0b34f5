//! Tests of triggers, deduplication, loop prevention and dry runs.

use protocol::access::Permission;
use routing::command::Command;
use routing::platform::automation::{AutomationCommand, Cause, Operation, Plan, RuleRun, Step};
use testing::{AIKO, BERT, agent};

use super::*;
use crate::tests::rig;

fn on(trigger: &str) -> Value {
    json!({"type": trigger})
}

fn mentions_refund() -> Value {
    json!([{"field": "message", "operator": "contains", "values": ["Refund"]}])
}

#[tokio::test]
async fn a_rule_runs_once_per_matching_message_after_it_was_enabled() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    // This keeps the cursor behind the messages that the other rule must ignore.
    put_rule(&rig, "unused", on("rated"), json!([note("rated")])).await;
    let mut rule = definition(
        on("message_received"),
        mentions_refund(),
        json!([note("#{{ number }}")]),
    );
    for is_enabled in [false, true] {
        write(&rig, &id, "an early refund").await;
        rule["enabled"] = json!(is_enabled);
        rig.resource("automation_rule", "refund", rule.clone()).await.ok();
    }
    for text in ["REFUND please", "hello", "my refund?"] {
        write(&rig, &id, text).await;
    }
    // An edit does not drop pending events.
    rule["position"] = json!(3);
    rig.resource("automation_rule", "refund", rule).await.ok();
    let (mut first, mut second, mut late) = (load(&rig).await, load(&rig).await, load(&rig).await);
    tokio::join!(drain(&rig, &mut first), drain(&rig, &mut second));
    drain(&rig, &mut late).await;
    assert_eq!(notes(&rig, &id).await, ["#1", "#1"]);
    assert_eq!(stats(&rig).await["runs"], 2);
    let seen = rig
        .get(&format!("/v1/conversations/{id}/entries"), &customer("ann"))
        .await
        .ok();
    assert!(!seen.to_string().contains("A rule"), "{seen}");
}

#[tokio::test]
async fn a_snapshot_remembers_the_runs_beyond_the_cursor() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    put_rule(&rig, "rule", on("message_received"), json!([note("again")])).await;
    write(&rig, &id, "hello").await;
    let (version, event) = rig
        .node
        .state
        .read()
        .tenant(OWN_TENANT)
        .map(|tenant| (tenant.resources_version(), tenant.feed().1))
        .unwrap();
    let step = Step {
        action: "add_note".to_owned(),
        operation: Operation::Note(protocol::frames::Text::plain("first").into()),
    };
    let run = RuleRun {
        plan: Plan {
            name: "rule".to_owned(),
            title: String::new(),
            steps: vec![step],
        },
        version,
        cause: Cause::Event(event),
        customer: routing::ids::CustomerId("ann".to_owned()),
        conversation: id.parse().ok(),
        runs_max: None,
    };
    rig.run(
        OWN_TENANT,
        Command::Automation(Box::new(AutomationCommand::RunRule(run))),
    );
    rig.node.restore_state(&rig.node.save_state());
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await, ["first"]);
}

#[tokio::test]
async fn a_runner_does_not_skip_the_events_of_a_newer_rule() {
    let rig = rig().await;
    put_rule(&rig, "old", on("rated"), json!([note("old")])).await;
    let mut runner = load(&rig).await;
    put_rule(&rig, "new", on("conversation_created"), json!([note("new")])).await;
    let id = rig.waiting_conversation().await;
    drain(&rig, &mut runner).await;
    assert_eq!(notes(&rig, &id).await, ["new"]);
}

#[tokio::test]
async fn each_change_triggers_its_rule_and_a_rules_own_changes_trigger_none() {
    let rig = rig().await;
    for tag in ["vip", "other"] {
        rig.resource("tag", tag, json!({})).await.ok();
    }
    rig.resource("conversation_field", "plan", json!({"type": "text"}))
        .await
        .ok();
    let triggers = [
        on("conversation_created"),
        on("assigned"),
        on("agent_replied"),
        on("priority_changed"),
        json!({"type": "tag_added", "tag": "vip"}),
        json!({"type": "field_changed", "field": "plan"}),
        json!({"type": "status_changed", "status": "resolved"}),
        on("rated"),
        on("note_added"),
    ];
    let names = triggers.each_ref().map(|trigger| trigger["type"].as_str().unwrap());
    for (priority, (name, trigger)) in names.iter().zip(&triggers).enumerate() {
        put_rule(
            &rig,
            name,
            trigger.clone(),
            json!([note("ran"), {"type": "set_priority", "priority": priority}]),
        )
        .await;
    }
    let id = rig.waiting_conversation().await;
    settle(&rig).await;
    rig.assign(&id).await;
    let (path, body) = (
        |route: &str| format!("/v1/conversations/{id}/{route}"),
        json!({"body": {"text": "hello"}}),
    );
    rig.post(&path("messages"), &agent("aiko"), body.clone()).await.ok();
    for update in [
        json!({"priority": 9}),
        json!({"add_tags": ["vip"]}),
        json!({"add_tags": ["other"]}),
        json!({"fields": {"plan": "gold"}}),
        json!({"status": "pending"}),
        json!({"status": "resolved"}),
    ] {
        patch(&rig, &id, update).await;
    }
    rig.post(&path("rating"), &customer("ann"), json!({"rating": 2}))
        .await
        .ok();
    rig.post(&path("notes"), &supervisor(), body).await.ok();
    settle(&rig).await;
    assert_eq!(entries(&rig, &id, "automation", "/name").await, names);
}

#[tokio::test]
async fn a_failed_action_is_undone_and_reported_and_the_others_apply() {
    let rig = rig().await;
    let (id, _) = rig.assigned_conversation().await;
    // Bert has no capacity for chats, which the state finds only after it has unassigned Aiko.
    let settings = routing::settings::AgentSettings {
        name: "bert".to_owned(),
        capacity: routing::settings::Capacity::default(),
        ..Default::default()
    };
    rig.run(OWN_TENANT, Command::PutAgent { agent: BERT, settings });
    rig.post("/v1/me/sign-in", &agent("bert"), json!({})).await.ok();
    let actions = json!([{"type": "assign_agent", "agent": BERT}, note("{{ subject }}"), note("for {{ agent }}")]);
    put_rule(&rig, "rule", on("message_received"), actions).await;
    write(&rig, &id, "hello").await;
    settle(&rig).await;
    assert_eq!(view(&rig, &id).await["assignee"], json!(AIKO));
    assert!(entries(&rig, &id, "left", "").await.is_empty());
    assert_eq!(notes(&rig, &id).await, ["for aiko"]);
    assert_eq!(
        entries(&rig, &id, "automation", "/results/1/error/code").await,
        ["invalid_value"]
    );
    assert_eq!(stats(&rig).await["last_failure"]["error"]["code"], "no_capacity");
    assert_eq!(
        rig.node.state.read().tenant(OWN_TENANT).unwrap().mentions(AIKO).len(),
        1
    );
}

#[tokio::test]
async fn all_rules_share_one_limit_on_changes_of_status() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    let snooze = json!([note("ran"), {"type": "snooze", "duration_ms": 7_200_000}]);
    for name in ["first", "second"] {
        put_rule(&rig, name, on("priority_changed"), snooze.clone()).await;
    }
    for round in 0..11 {
        patch(&rig, &id, json!({"priority": round % 2})).await;
    }
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await.len(), 20);
    write(&rig, &id, "hello").await;
    patch(&rig, &id, json!({"priority": 9})).await;
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await.len(), 22);
    assert_eq!(view(&rig, &id).await["preview"]["text"], "hello");
}

#[tokio::test]
async fn a_loop_through_another_system_is_stopped_until_the_next_message() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    put_rule(&rig, "rule", on("priority_changed"), json!([note("ran")])).await;
    for round in 0..25 {
        patch(&rig, &id, json!({"priority": round % 2})).await;
    }
    settle(&rig).await;
    assert_eq!(
        entries(&rig, &id, "automation", "/results/0/error/code").await[20..],
        ["loop_detected"]
    );
    write(&rig, &id, "hello").await;
    patch(&rig, &id, json!({"priority": 9})).await;
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await.len(), 21);
}

#[tokio::test]
async fn replies_are_limited_and_programs_get_none() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    put_rule(
        &rig,
        "rule",
        on("message_received"),
        json!([{"type": "reply", "text": "pong"}]),
    )
    .await;
    for _ in 0..21 {
        write(&rig, &id, "ping").await;
    }
    settle(&rig).await;
    let attributes = [(
        routing::conversation::channels::AUTOMATIC.to_owned(),
        Some(routing::command::Value::Bool(true)),
    )]
    .into();
    rig.run(
        OWN_TENANT,
        Command::SetAttributes {
            conversation: id.parse().unwrap(),
            attributes,
        },
    );
    write(&rig, &id, "ping").await;
    settle(&rig).await;
    assert_eq!(entries(&rig, &id, "message", "").await.len(), 22 + 20);
    assert_eq!(
        entries(&rig, &id, "automation", "/results/0/error/code").await[20..],
        ["reply_limit", "automated_sender"]
    );
}

#[tokio::test]
async fn spam_triggers_nothing() {
    let rig = rig().await;
    put_rule(&rig, "created", on("conversation_created"), json!([note("ran")])).await;
    put_rule(&rig, "status", on("status_changed"), json!([note("ran")])).await;
    let id = rig.waiting_conversation().await;
    patch(&rig, &id, json!({"spam": true})).await;
    settle(&rig).await;
    assert!(notes(&rig, &id).await.is_empty());
}

#[tokio::test]
async fn elapsed_time_fires_once_per_uninterrupted_period_in_log_version_1() {
    let rig = rig().await;
    *rig.node.older_version.lock() = Some(1);
    let (id, _) = rig.assigned_conversation().await;
    let after = async |seconds: u64| {
        rig.node.began_ms.fetch_add(seconds * 1_000, Ordering::Relaxed);
        // Any command moves the log's time.
        rig.run(
            OWN_TENANT,
            Command::Automation(Box::new(AutomationCommand::Advance(Default::default()))),
        );
        settle(&rig).await;
        notes(&rig, &id).await
    };
    after(100).await;
    for since in ["created", "customer_message", "agent_reply"] {
        put_rule(
            &rig,
            since,
            json!({"type": "elapsed", "since": since, "after_ms": 60_000}),
            json!([note(since)]),
        )
        .await;
    }
    for _ in 0..2 {
        write(&rig, &id, "hello").await;
        assert!(after(59).await.is_empty());
    }
    assert_eq!(after(2).await, ["customer_message"]);
    assert_eq!(after(600).await, ["customer_message"]);
    write(&rig, &id, "hello?").await;
    rig.post(
        &format!("/v1/conversations/{id}/messages"),
        &agent("aiko"),
        json!({"body": {"text": "yes"}}),
    )
    .await
    .ok();
    assert_eq!(after(61).await, ["customer_message", "agent_reply"]);
}

#[tokio::test]
async fn a_dry_run_sees_the_status_at_the_time_and_changes_nothing() {
    let rig = rig().await;
    for text in ["a refund", "hello"] {
        let id = rig.waiting_conversation().await;
        write(&rig, &id, text).await;
        patch(&rig, &id, json!({"status": "resolved"})).await;
    }
    let mut rule = definition(
        on("message_received"),
        mentions_refund(),
        json!([note("#{{ number }}")]),
    );
    rule["expression"] = json!("conversation.status == 'open'");
    // Repeated runs share one audit record, so a rule that matches nothing writes it beforehand.
    let mut idle = rule.clone();
    idle["expression"] = json!("conversation.status == 'none'");
    assert_eq!(dry_run(&rig, idle).await.ok()["matches"], json!([]));
    let audit = format!("/v1/admin/tenants/{}/audit", testing::OWN_TENANT);
    assert!(rig.admin("GET", &audit, None).await.text.contains("try_rule"));
    let before = rig.node.rows_hash();
    let result = dry_run(&rig, rule).await.ok();
    assert_eq!(result["examined"], 2);
    assert_eq!(result["matches"].as_array().unwrap().len(), 1, "{result}");
    assert_eq!(
        result["matches"][0]["actions"],
        json!([{"action": "add_note", "text": "#1"}])
    );
    assert!(before == rig.node.rows_hash());
}

#[tokio::test]
async fn an_invalid_rule_is_refused_at_its_field() {
    let rig = rig().await;
    for (conditions, action, pointer) in [
        (json!([]), note("{{ custmer }}"), "/actions/0/text"),
        (json!([]), on("assign_to_me"), "/actions/0/type"),
        (mentions_refund(), note("x"), "/conditions/all/0/field"),
    ] {
        let response = rig
            .resource(
                "automation_rule",
                "rule",
                definition(on("assigned"), conditions, json!([action])),
            )
            .await;
        assert_eq!(response.json["errors"][0]["pointer"], pointer, "{response:?}");
    }
}

#[tokio::test]
async fn rules_give_no_access_to_conversations() {
    let rig = rig().await;
    let key = rig
        .api_key(&[Permission::SettingsRead, Permission::SettingsWrite])
        .await;
    let rule = definition(
        on("conversation_created"),
        json!([]),
        json!([{"type": "assign_agent", "agent": BERT}]),
    );
    let saved = rig
        .call("PUT", &admin_path("resources/automation_rule/mine"), &key, rule.clone())
        .await;
    let tried = rig
        .post(&admin_path("automation/dry-run"), &key, json!({"rule": rule}))
        .await;
    for response in [saved, tried] {
        assert!(
            response.status == 403 && response.text.contains("conversations:read"),
            "{response:?}"
        );
    }
}

#[tokio::test]
async fn actions_that_cannot_work_are_refused() {
    let rig = rig().await;
    let rule = |action: &Value| definition(on("assigned"), json!([]), json!([action]));
    let assign_unknown_agent = json!({"type": "assign_agent", "agent": routing::ids::AgentId(999)});
    for (action, hint) in [
        (assign_unknown_agent.clone(), "was not found"),
        (note(" \n"), "blank"),
        (note("{{ contact.name }}"), "underscore"),
    ] {
        let response = rig.resource("automation_rule", "broken", rule(&action)).await;
        assert!(response.status == 422 && response.text.contains(hint), "{response:?}");
    }
    let mut disabled = rule(&assign_unknown_agent);
    disabled["enabled"] = json!(false);
    rig.resource("automation_rule", "broken", disabled).await.ok();
}

#[tokio::test]
async fn a_dry_run_reports_pending_without_an_assignee() {
    let rig = rig().await;
    crate::tests::inbox::start(&rig, "ann").await;
    let pending = json!({"type": "set_status", "status": "pending"});
    for (first, code) in [
        (note("x"), Some("wrong_state")),
        (json!({"type": "assign_agent", "agent": BERT}), None),
    ] {
        let rule = definition(on("conversation_created"), json!([]), json!([first, pending]));
        let action = dry_run(&rig, rule).await.ok()["matches"][0]["actions"][1].take();
        assert_eq!(
            json!([action["action"], action["error"]["code"]]),
            json!(["set_status", code])
        );
    }
}
