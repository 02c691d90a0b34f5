//! Tests of reopening a conversation after its queue was deleted.

use engine::executor::CommandExecutor;
use routing::command::{Author, Command, PresenceChange, Principal};
use routing::ids::QueueId;
use routing::settings::{AgentSettings, Classification, QueueSettings, Rule};
use serde_json::{Value, json};
use testing::uploads::{PNG, send};
use testing::{AIKO, OWN_TENANT, QUEUE, TestNode, agent, customer, supervisor};

const GENERAL: QueueId = QueueId(21);
const BILLING: QueueId = QueueId(22);

fn to(queue: QueueId, priority: u8) -> Classification {
    Classification {
        queues: vec![queue],
        priority,
        ..Classification::default()
    }
}

/// How a test deletes the queue: by removing it directly, by activating a policy without it, or by removing it along
/// with all routing rules.
#[derive(Clone, Copy, PartialEq)]
enum Deletion {
    ByApi,
    ByPolicy,
    LeavingNoRules,
}

/// Has an agent accept and close the conversation, then deletes its queue and creates the queues `general` and
/// `billing`.
async fn close_and_delete_queue(rig: &TestNode, id: &str, deletion: Deletion) {
    let (conversation, agent) = (id.parse().unwrap(), AIKO);
    let presence = PresenceChange::Available;
    rig.run(OWN_TENANT, Command::SignIn { agent, presence });
    let epoch = rig.offer(id, agent);
    let accept = Command::AcceptOffer {
        conversation,
        agent,
        epoch,
    };
    rig.run(OWN_TENANT, accept);
    let attributes = [(
        "topic".to_owned(),
        Some(routing::command::Value::Text("invoice".to_owned())),
    )]
    .into();
    let topic = Command::SetAttributes {
        conversation,
        attributes,
    };
    rig.run(OWN_TENANT, topic);
    let close = Command::Close {
        conversation,
        by: Author::Agent { agent, epoch },
        disposition: None,
        resolved: None,
    };
    rig.run(OWN_TENANT, close);

    let settings = AgentSettings {
        queues: Default::default(),
        ..(*rig.node.agent_settings(OWN_TENANT, agent).unwrap()).clone()
    };
    rig.run(OWN_TENANT, Command::PutAgent { agent, settings });
    let queues = [(GENERAL, "general"), (BILLING, "billing")].map(|(id, name)| (id, QueueSettings::named(name)));
    let invoices = Rule {
        name: "invoices".to_owned(),
        conditions: Default::default(),
        when: "attributes.topic == 'invoice'".to_owned(),
        parts: vec![(1, to(BILLING, 8))],
    };
    let (rules, fallback) = match deletion {
        Deletion::LeavingNoRules => (Vec::new(), None),
        _ => (vec![invoices], Some(to(GENERAL, 5))),
    };
    if deletion == Deletion::ByPolicy {
        let policy = routing::settings::Policy {
            queues: queues.into(),
            rules,
            fallback,
            ..Default::default()
        };
        let activate = Command::ActivatePolicy {
            policy: Box::new(policy),
            expected: None,
            by: Principal::Admin("ops".to_owned()),
            note: String::new(),
        };
        rig.run(OWN_TENANT, activate);
        return;
    }
    for (queue, settings) in queues {
        rig.run(OWN_TENANT, Command::PutQueue { queue, settings });
    }
    rig.run(OWN_TENANT, Command::PutRules { rules, fallback });
    rig.run(OWN_TENANT, Command::RemoveQueue { queue: QUEUE });
}

/// Returns the conversation's phase, queue and priority.
async fn routing_of(rig: &TestNode, id: &str) -> Value {
    let view = rig.get(&format!("/v1/conversations/{id}"), &supervisor()).await.ok();
    json!([view["phase"], view["queue"], view["priority"]])
}

async fn count_of(rig: &TestNode, id: &str, text: &str) -> usize {
    let entries = rig.get(&format!("/v1/conversations/{id}/entries"), &supervisor()).await;
    entries.ok().to_string().matches(text).count()
}

#[tokio::test]
async fn a_customer_message_goes_through_the_rules_again() {
    for deletion in [Deletion::ByApi, Deletion::ByPolicy] {
        let rig = crate::tests::rig().await;
        let id = rig.waiting_conversation().await;
        close_and_delete_queue(&rig, &id, deletion).await;
        let (path, message) = (
            format!("/v1/conversations/{id}/messages"),
            json!({"body": {"text": "one more thing"}}),
        );
        rig.post(&path, &customer("ann"), message).await.ok();
        assert_eq!(routing_of(&rig, &id).await, json!(["waiting", BILLING, 8]));
        assert_eq!(count_of(&rig, &id, "one more thing").await, 1);
    }
}

#[tokio::test]
async fn an_explicit_reopen_goes_through_the_rules_again() {
    for token in [customer("ann"), supervisor()] {
        let rig = crate::tests::rig().await;
        let id = rig.waiting_conversation().await;
        close_and_delete_queue(&rig, &id, Deletion::ByApi).await;
        let path = format!("/v1/conversations/{id}/reopen");
        assert_eq!(rig.post(&path, &agent("bert"), json!({})).await.problem().0, 404);
        assert_eq!(routing_of(&rig, &id).await, json!(["closed", QUEUE, 5]));
        rig.post(&path, &token, json!({})).await.ok();
        assert_eq!(routing_of(&rig, &id).await, json!(["waiting", BILLING, 8]));
    }
}

#[tokio::test]
async fn a_customer_file_goes_through_the_rules_again() {
    let rig = crate::tests::rig().await;
    let id = rig.waiting_conversation().await;
    close_and_delete_queue(&rig, &id, Deletion::ByApi).await;
    let path = format!("/v1/conversations/{id}/files?name=receipt.png");
    let sent = send(&rig, "POST", &path, &customer("ann"), &[], PNG).await;
    assert!(sent.status().is_success(), "{sent:?}");
    assert_eq!(routing_of(&rig, &id).await, json!(["waiting", BILLING, 8]));
}

#[tokio::test]
async fn a_channel_message_is_accepted_with_or_without_a_matching_rule() {
    for (deletion, queue, priority) in [(Deletion::ByApi, BILLING, 8), (Deletion::LeavingNoRules, GENERAL, 5)] {
        let rig = crate::tests::rig().await;
        rig.with_pigeons().await;
        rig.writes(1, "819012345678", "hello").await;
        let all = rig.get("/v1/conversations", &supervisor()).await.ok();
        let id = all["conversations"][0]["conversation"].as_str().unwrap();
        close_and_delete_queue(&rig, id, deletion).await;
        // The provider delivers the message twice.
        rig.writes(2, "819012345678", "once+more").await;
        rig.writes(2, "819012345678", "once+more").await;
        assert_eq!(routing_of(&rig, id).await, json!(["assigned", queue, priority]));
        assert_eq!(count_of(&rig, id, "once more").await, 1);
    }
}
