//! Tests of new conversations that wait for the rules before they are assigned, from log version 2.

use engine::executor::CommandExecutor;
use routing::command::{Command, Explanation, PresenceChange, Principal, Timer};
use routing::ids::{Channel, ConversationId, CustomerId, QueueId};
use routing::platform::automation::HOLD_MAX_MS;
use routing::settings::resources::{BOT_KIND, ResourceChange, ResourceContent, ResourceId};
use routing::settings::{AgentSettings, Classification, Preference, QueueSettings};
use routing::view::{Demand, Views};
use testing::{AIKO, QUEUE};

use super::*;
use crate::tests::{inbox, rig};

const OTHER: QueueId = QueueId(8);

/// Returns a node on which `aiko` is available and one rule has this trigger and action.
async fn rig_with_rule(trigger: &str, action: Value) -> TestNode {
    let rig = rig().await;
    let (queue, settings) = (OTHER, QueueSettings::named("other"));
    rig.run(OWN_TENANT, Command::PutQueue { queue, settings });
    let (agent, presence) = (AIKO, PresenceChange::Available);
    rig.run(OWN_TENANT, Command::SignIn { agent, presence });
    put_rule(&rig, "rule", json!({"type": trigger}), json!([action])).await;
    rig
}

fn move_to_other() -> Value {
    json!({"type": "move_to_queue", "queue": OTHER})
}

fn views(rig: &TestNode) -> Views {
    rig.node.state.read().tenant(OWN_TENANT).unwrap().views()
}

/// Returns what the queue manager knows about the only waiting conversation.
fn demand(rig: &TestNode) -> Demand {
    views(rig).demands.remove(0)
}

async fn succeeds(rig: &TestNode, command: Command) -> bool {
    let result = CommandExecutor::command(&*rig.node, OWN_TENANT, None, command).await;
    result.is_ok()
}

fn offer(conversation: ConversationId) -> Command {
    Command::Offer {
        conversation,
        agent: AIKO,
        explanation: Explanation::default(),
    }
}

#[tokio::test]
async fn a_rule_moves_a_conversation_before_it_is_assigned() {
    for trigger in ["conversation_created", "message_received"] {
        let rig = rig_with_rule(trigger, move_to_other()).await;
        let id = inbox::start(&rig, "ann").await;
        assert!(demand(&rig).awaits_rules, "{trigger}");
        assert!(!succeeds(&rig, offer(id.parse().unwrap())).await, "{trigger}");
        rig.node.restore_state(&rig.node.save_state());
        settle(&rig).await;
        let demand = demand(&rig);
        assert_eq!((demand.queue, demand.awaits_rules), (OTHER, false), "{trigger}");
    }
}

#[tokio::test]
async fn a_hold_ends_if_no_rule_matches() {
    let rig = rig_with_rule("message_received", move_to_other()).await;
    let id = rig.waiting_conversation().await;
    assert!(demand(&rig).awaits_rules);
    settle(&rig).await;
    assert!(succeeds(&rig, offer(id.parse().unwrap())).await);
}

#[tokio::test]
async fn other_rules_hold_nothing() {
    for (trigger, action) in [("message_received", note("Seen")), ("assigned", move_to_other())] {
        let rig = rig_with_rule(trigger, action).await;
        let id = inbox::start(&rig, "ann").await;
        assert!(succeeds(&rig, offer(id.parse().unwrap())).await, "{trigger}");
    }
}

#[tokio::test]
async fn a_timer_ends_the_hold_if_the_rules_do_not_run() {
    let rig = rig_with_rule("conversation_created", note("New")).await;
    let id = inbox::start(&rig, "ann").await;
    let conversation: ConversationId = id.parse().unwrap();
    let timer = Timer::RuleHold { conversation };
    assert!(views(&rig).timers.iter().any(|due| due.timer == timer));
    assert!(!succeeds(&rig, Command::Fire { timer }).await);
    rig.node.began_ms.fetch_add(HOLD_MAX_MS, Ordering::Relaxed);
    rig.run(OWN_TENANT, Command::Fire { timer });
    assert!(succeeds(&rig, offer(conversation)).await);
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await, ["New"]);
}

#[tokio::test]
async fn a_move_by_a_rule_does_not_bypass_the_bot() {
    let rig = rig_with_rule("conversation_created", move_to_other()).await;
    let aiko = rig.node.state.read().tenant(OWN_TENANT).unwrap().agent(AIKO).unwrap();
    let mut settings = AgentSettings::clone(&aiko.settings);
    let is_bot = routing::command::Value::Bool(true);
    settings.attributes.insert("bot".to_owned(), is_bot);
    rig.run(OWN_TENANT, Command::PutAgent { agent: AIKO, settings });
    let changes = vec![ResourceChange {
        resource: ResourceId {
            kind: BOT_KIND.to_owned(),
            name: "aiko".to_owned(),
        },
        expected: None,
        content: Some(ResourceContent {
            body: "{}".into(),
            needs: Vec::new(),
        }),
    }];
    let (by, note) = (Principal::Admin("ops".to_owned()), String::new());
    rig.run(OWN_TENANT, Command::ChangeResources { changes, by, note });
    let (conversation, wait_ms) = (ConversationId(1), 1_000);
    let start = Command::StartConversation {
        conversation,
        channel: Channel("web_chat".to_owned()),
        customer: CustomerId("ann".to_owned()),
        attributes: Default::default(),
        tags: Default::default(),
        classification: Classification {
            queues: vec![QUEUE],
            preferred_agent: Some(Preference { agent: AIKO, wait_ms }),
            ..Classification::default()
        },
        message: None,
        schedule: None,
        callback: None,
    };
    let started_ms = rig.run(OWN_TENANT, start).at_ms;
    rig.node.began_ms.fetch_add(2_000, Ordering::Relaxed);
    settle(&rig).await;
    let demand = demand(&rig);
    assert_eq!((demand.queue, demand.only), (OTHER, Some(AIKO)));

    // The bot's time counts from the end of the hold.
    let timer = Timer::PreferenceEnd { conversation };
    let due = views(&rig).timers.into_iter().find(|due| due.timer == timer);
    assert!((3_000..3_100).contains(&(due.unwrap().at_ms - started_ms)));
}
