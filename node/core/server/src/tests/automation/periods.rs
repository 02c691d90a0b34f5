//! Tests of elapsed-time rules that run after their deadline, from log version 2.

use protocol::conversation::Text;
use routing::command::{Author, Command, Timer};
use routing::ids::{Channel, ConversationId, CustomerId, Epoch};
use routing::platform::automation::AutomationCommand;
use routing::settings::{AgentSettings, Classification};
use testing::{AIKO, QUEUE};

use super::*;
use crate::tests::{inbox, rig};

fn pass(rig: &TestNode, seconds: u64) {
    rig.node.began_ms.fetch_add(seconds * 1_000, Ordering::Relaxed);
    // Any command moves the log's time.
    let advance = AutomationCommand::Advance(Default::default());
    rig.run(OWN_TENANT, Command::Automation(Box::new(advance)));
}

fn older_than(seconds: u64, conditions: Value) -> Value {
    let trigger = json!({"type": "elapsed", "since": "created", "after_ms": seconds * 1_000});
    definition(trigger, conditions, json!([note("old")]))
}

fn is_urgent() -> Value {
    json!([{"field": "priority", "operator": "is", "values": ["9"]}])
}

async fn save(rig: &TestNode, rule: &Value) {
    rig.resource("automation_rule", "old", rule.clone()).await.ok();
}

async fn backlog(rig: &TestNode, rule: &Value) -> Value {
    let request = json!({"rule": rule, "name": "old"});
    rig.admin("POST", &admin_path("automation/backlog/preview"), Some(request))
        .await
        .ok()
}

#[tokio::test]
async fn a_rule_runs_once_when_its_conditions_come_true_later() {
    let rig = rig().await;
    let mut rule = older_than(60, is_urgent());
    save(&rig, &rule).await;
    let id = rig.waiting_conversation().await;
    let (mut runner, mut rival) = (load(&rig).await, load(&rig).await);
    pass(&rig, 61);
    drain(&rig, &mut runner).await;
    assert!(notes(&rig, &id).await.is_empty());

    // No scan is due for the first runner, so it must notice the change.
    patch(&rig, &id, json!({"priority": 9})).await;
    drain(&rig, &mut runner).await;
    assert_eq!(notes(&rig, &id).await, ["old"]);
    drain(&rig, &mut rival).await;

    for status in ["resolved", "open"] {
        patch(&rig, &id, json!({"status": status})).await;
    }
    rig.node.restore_state(&rig.node.save_state());
    rule["trigger"]["after_ms"] = json!(120_000);
    for is_enabled in [false, true] {
        rule["enabled"] = json!(is_enabled);
        save(&rig, &rule).await;
    }
    pass(&rig, 600);
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await, ["old"]);
}

#[tokio::test]
async fn a_rule_runs_after_a_snooze() {
    let rig = rig().await;
    let is_open = json!([{"field": "status", "operator": "is", "values": ["open"]}]);
    save(&rig, &older_than(60, is_open)).await;
    let (snoozed, _) = rig.assigned_conversation().await;
    let until_ms = rig.node.state.read().at_ms() + 300_000;
    patch(
        &rig,
        &snoozed,
        json!({"status": "snoozed", "snoozed_until_ms": until_ms}),
    )
    .await;
    let untouched = inbox::start(&rig, "kai").await;
    let mut runner = load(&rig).await;
    drain(&rig, &mut runner).await;

    // Only a later scan can find this deadline.
    pass(&rig, 301);
    drain(&rig, &mut runner).await;
    assert_eq!(notes(&rig, &untouched).await, ["old"]);
    assert!(notes(&rig, &snoozed).await.is_empty());

    let conversation = snoozed.parse().unwrap();
    let timer = Timer::Scheduled { conversation };
    rig.run(OWN_TENANT, Command::Fire { timer });
    drain(&rig, &mut runner).await;
    assert_eq!(notes(&rig, &snoozed).await, ["old"]);
}

#[tokio::test]
async fn a_customer_is_unanswered_after_a_handoff() {
    let rig = rig().await;
    let aiko = rig.node.state.read().tenant(OWN_TENANT).unwrap().agent(AIKO).unwrap();
    let mut settings = AgentSettings::clone(&aiko.settings);
    let is_bot = routing::command::Value::Bool(true);
    settings.attributes.insert("bot".to_owned(), is_bot);
    let (id, epoch) = rig.assigned_conversation().await;
    rig.run(OWN_TENANT, Command::PutAgent { agent: AIKO, settings });
    for since in ["customer_message", "agent_reply"] {
        let trigger = json!({"type": "elapsed", "since": since, "after_ms": 60_000});
        put_rule(&rig, since, trigger, json!([note(since)])).await;
    }
    write(&rig, &id, "Hello").await;
    let reply = Command::PostMessage {
        conversation: id.parse().unwrap(),
        author: Author::Agent {
            agent: AIKO,
            epoch: Epoch(epoch),
        },
        body: Text::plain("An agent will be with you.").into(),
    };
    rig.run(OWN_TENANT, reply);
    patch(&rig, &id, json!({"assignee": null})).await;
    pass(&rig, 61);
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await, ["customer_message"]);
}

#[tokio::test]
async fn a_rule_reaches_the_backlog_unless_it_ignores_it() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    patch(&rig, &id, json!({"priority": 9})).await;
    inbox::start(&rig, "kai").await;
    pass(&rig, 600);
    let rule = older_than(60, is_urgent());
    let preview = backlog(&rig, &rule).await;
    assert_eq!(preview["count"], 1);

    let mut sparing = rule.clone();
    sparing["ignore_before_ms"] = preview["ignore_before_ms"].clone();
    save(&rig, &sparing).await;
    settle(&rig).await;
    assert!(notes(&rig, &id).await.is_empty());

    save(&rig, &rule).await;
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await, ["old"]);
    assert_eq!(backlog(&rig, &rule).await["count"], 0);

    // A rule that takes the name of a deleted one is a new rule.
    let path = admin_path("resources/automation_rule/old");
    rig.admin("DELETE", &path, None).await.ok();
    save(&rig, &rule).await;
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await, ["old", "old"]);
}

#[tokio::test]
async fn a_new_deadline_does_not_wait_for_the_backlog() {
    let rig = rig().await;
    // The backlog is longer than one page.
    let (first, last) = (1 << 100, (1 << 100) + 1_100);
    for number in first..=last {
        let start = Command::StartConversation {
            conversation: ConversationId(number),
            channel: Channel("email".to_owned()),
            customer: CustomerId(format!("customer-{number}")),
            attributes: Default::default(),
            tags: Default::default(),
            classification: Classification {
                queues: vec![QUEUE],
                ..Classification::default()
            },
            message: None,
            schedule: None,
            callback: None,
        };
        rig.run(OWN_TENANT, start);
    }
    pass(&rig, 600);
    let (old, new) = (ConversationId(last).to_string(), rig.waiting_conversation().await);
    for id in [&old, &new] {
        patch(&rig, id, json!({"priority": 9})).await;
    }
    save(&rig, &older_than(60, is_urgent())).await;
    let mut runner = load(&rig).await;
    for seconds in [50, 11] {
        pass(&rig, seconds);
        let now_ms = rig.node.state.read().at_ms();
        assert!(runner.step(Vec::new(), now_ms).await.unwrap());
    }
    assert_eq!(notes(&rig, &new).await, ["old"]);
    assert!(notes(&rig, &old).await.is_empty());
    drain(&rig, &mut runner).await;
    assert_eq!(notes(&rig, &old).await, ["old"]);
}

#[tokio::test]
async fn an_upgrade_neither_repeats_runs_nor_sweeps_the_backlog() {
    let rig = rig().await;
    *rig.node.older_version.lock() = Some(1);
    let skipped = inbox::start(&rig, "kai").await;
    pass(&rig, 100);
    let mut rule = older_than(60, json!([]));
    save(&rig, &rule).await;
    let handled = inbox::start(&rig, "lea").await;
    pass(&rig, 61);
    let young = inbox::start(&rig, "max").await;
    let mut runner = load(&rig).await;
    drain(&rig, &mut runner).await;
    assert_eq!(stats(&rig).await["runs"], 1);

    *rig.node.older_version.lock() = None;
    pass(&rig, 0);
    drain(&rig, &mut runner).await;
    // The shorter time has passed for all three.
    pass(&rig, 30);
    rule["trigger"]["after_ms"] = json!(10_000);
    save(&rig, &rule).await;
    settle(&rig).await;
    for (id, runs) in [(skipped, 0), (handled, 1), (young, 1)] {
        assert_eq!(notes(&rig, &id).await.len(), runs);
    }
}

#[tokio::test]
async fn an_upgrade_keeps_the_run_that_a_second_message_had_postponed() {
    let rig = rig().await;
    *rig.node.older_version.lock() = Some(1);
    let trigger = json!({"type": "elapsed", "since": "customer_message", "after_ms": 60_000});
    put_rule(&rig, "late", trigger, json!([note("late")])).await;
    let handled = inbox::start(&rig, "ann").await;
    let (postponed, chased_again) = (inbox::start(&rig, "kai").await, inbox::start(&rig, "lea").await);
    let chase = async |id: &str, name: &str| {
        let (path, body) = (
            format!("/v1/conversations/{id}/messages"),
            json!({"body": {"text": "Hello?"}}),
        );
        rig.post(&path, &customer(name), body).await.ok();
    };
    pass(&rig, 10);
    chase(&handled, "ann").await;
    pass(&rig, 40);
    chase(&postponed, "kai").await;
    chase(&chased_again, "lea").await;
    pass(&rig, 40);
    settle(&rig).await;
    assert_eq!(stats(&rig).await["runs"], 1);

    *rig.node.older_version.lock() = None;
    pass(&rig, 1);
    chase(&handled, "ann").await;
    chase(&chased_again, "lea").await;
    for seconds in [1, 600] {
        pass(&rig, seconds);
        settle(&rig).await;
        for id in [&handled, &postponed, &chased_again] {
            assert_eq!(notes(&rig, id).await, ["late"]);
        }
    }
}

#[tokio::test]
async fn rules_that_undo_each_other_stop() {
    let rig = rig().await;
    let (id, _) = rig.assigned_conversation().await;
    for (from, to) in [("open", "pending"), ("pending", "open")] {
        let trigger = json!({"type": "elapsed", "since": "status_change", "after_ms": 1_000});
        let conditions = json!([{"field": "status", "operator": "is", "values": [from]}]);
        let rule = definition(trigger, conditions, json!([{"type": "set_status", "status": to}]));
        rig.resource("automation_rule", to, rule).await.ok();
    }
    for _ in 0..25 {
        pass(&rig, 2);
        settle(&rig).await;
    }
    assert_eq!(
        entries(&rig, &id, "automation", "/results/0/error/code").await[20..],
        ["loop_detected"]
    );
}

#[tokio::test]
async fn a_dry_run_sees_conditions_that_came_true_later() {
    let rig = rig().await;
    let (id, _) = rig.assigned_conversation().await;
    pass(&rig, 600);
    patch(&rig, &id, json!({"status": "pending"})).await;
    let rule = older_than(
        60,
        json!([{"field": "status", "operator": "is", "values": ["pending"]}]),
    );
    assert_eq!(dry_run(&rig, rule).await.ok()["matches"][0]["conversation"], id);
}
