//! Fixtures for the relationship tests: a conversation in each lifecycle phase, and a token for each role.

use engine::executor::CommandExecutor;
use engine::query;
use protocol::token::Role;
use routing::command::{Command, PresenceChange};
use routing::ids::{AgentId, Epoch};
use routing::settings::{AgentSettings, Membership, QueueSettings, WrapUp};
use serde_json::{Value, json};
use testing::{AIKO, BERT, OTHER_TENANT, OWN_TENANT, QUEUE, SUE, TestNode, agent, customer, token};

/// The conversation phases under test. In `asked`, a second agent has been invited to an assigned conversation. In
/// `company`, that agent has joined as a consultant.
pub(super) const PHASES: [&str; 9] = [
    "waiting",
    "scheduled",
    "offered",
    "assigned",
    "asked",
    "company",
    "paused",
    "wrap_up",
    "closed",
];

/// Returns each role under test with its token and the phases in which it can see the test conversation.
pub(super) fn people() -> [(&'static str, String, &'static [&'static str]); 5] {
    let with_aiko = &[
        "waiting",
        "scheduled",
        "offered",
        "assigned",
        "asked",
        "company",
        "paused",
        "wrap_up",
    ];
    [
        ("customer", customer("ann"), &PHASES),
        ("assignee", agent("aiko"), with_aiko),
        ("colleague", agent("cleo"), &["waiting", "scheduled"]),
        ("guest", agent("bert"), &["asked", "company"]),
        ("supervisor", testing::supervisor(), &PHASES),
    ]
}

/// Returns a label and a token for each caller who must never have access to the test conversation.
pub(super) fn unauthorized_callers() -> [(&'static str, String); 5] {
    [
        ("another customer", customer("bob")),
        ("another agent", agent("dan")),
        ("another tenant's customer", token(OTHER_TENANT, Role::Customer, "ann")),
        ("another tenant's agent", token(OTHER_TENANT, Role::Agent, "aiko")),
        (
            "another tenant's supervisor",
            token(OTHER_TENANT, Role::Supervisor, "sue"),
        ),
    ]
}

/// Creates a test node with one conversation in `phase`. Returns the node, the conversation's ID and its assignment
/// epoch.
pub(super) async fn scene(phase: &str) -> (TestNode, String, u64) {
    let rig = crate::tests::rig().await;
    let wrap_up = WrapUp::Timed {
        length_ms: 60_000,
        extension_max_ms: 60_000,
    };
    let settings = QueueSettings {
        wrap_up,
        ..QueueSettings::named("support")
    };
    rig.run(OWN_TENANT, Command::PutQueue { queue: QUEUE, settings });
    for (number, name, queues) in [(14, "cleo", Some(QUEUE)), (15, "dan", None)] {
        let core: &dyn CommandExecutor = &*rig.node;
        let Ok(Some(aiko)) = core.query(OWN_TENANT, query::Agent(AIKO)).await else {
            panic!("agent aiko does not exist");
        };
        let settings = AgentSettings {
            name: name.to_owned(),
            queues: Membership::plain(queues),
            can_self_assign: true,
            ..AgentSettings::clone(&aiko.settings)
        };
        let agent = AgentId(number);
        rig.run(OWN_TENANT, Command::PutAgent { agent, settings });
        rig.run(OWN_TENANT, sign_in(agent));
    }
    [BERT, SUE]
        .into_iter()
        .for_each(|agent| _ = rig.run(OWN_TENANT, sign_in(agent)));
    let (id, epoch) = lead_to(&rig, phase).await;
    (rig, id, epoch)
}

fn sign_in(agent: AgentId) -> Command {
    let presence = PresenceChange::Available;
    Command::SignIn { agent, presence }
}

async fn lead_to(rig: &TestNode, phase: &str) -> (String, u64) {
    match phase {
        "waiting" => return (rig.waiting_conversation().await, 0),
        "scheduled" => {
            let body = json!({"channel": "web_chat", "schedule": {"at_ms": 90_000}});
            let started = rig.post("/v1/conversations", &customer("ann"), body).await.ok();
            return (started["receipt"]["conversation"].as_str().unwrap().to_owned(), 0);
        }
        "offered" => {
            rig.run(OWN_TENANT, sign_in(AIKO));
            let id = rig.waiting_conversation().await;
            let Epoch(epoch) = rig.offer(&id, AIKO);
            return (id, epoch);
        }
        _ => {}
    }
    let (id, epoch) = rig.assigned_conversation().await;
    let aiko = async |act: &str, body: Value| {
        let path = format!("/v1/conversations/{id}/{act}");
        rig.post(&path, &agent("aiko"), body).await.ok();
    };
    aiko("messages", json!({"epoch": epoch, "body": {"text": "Hello, Ann"}})).await;
    if ["asked", "company"].contains(&phase) {
        aiko("invitations", json!({"epoch": epoch, "agent": BERT, "role": "consult"})).await;
    }
    match phase {
        "company" => {
            let path = format!("/v1/conversations/{id}/invitation/accept");
            rig.post(&path, &agent("bert"), json!({})).await.ok();
        }
        "paused" => aiko("pause", json!({"epoch": epoch})).await,
        "wrap_up" => aiko("close", json!({"epoch": epoch})).await,
        "closed" => {
            aiko("close", json!({"epoch": epoch})).await;
            aiko("wrap-up/finish", json!({"epoch": epoch})).await;
        }
        _ => {}
    }
    (id, epoch)
}
