//! Tests of which entries each user receives, and of when their access ends.

use std::net::SocketAddr;
use std::sync::Arc;

use protocol::access::Viewer;
use protocol::frames::TranscriptEntry;
use routing::command::{Author, Body, Command, Principal, Reader, Role};
use routing::event::{ConversationView, Entry, EntryKind, Phase, UnassignReason};
use routing::helpdesk::{Editor, Update};
use routing::ids::{AgentId, ConversationId, Epoch};
use serde_json::{Value, json};

use super::sockets::Raw;
use super::world::{SUPERVISOR, World, serve};
use crate::websocket::GatewaySettings;

async fn company(agents: u128) -> (Arc<World>, SocketAddr) {
    let world = World::new(agents);
    let node = serve(&world, 1, GatewaySettings::default()).await;
    (world, node)
}

/// A connected test user. It assigns consecutive IDs to the commands that it sends.
struct Person {
    raw: Raw,
    number: u64,
}

impl Person {
    async fn connect(node: SocketAddr, token: &str) -> Self {
        let raw = Raw::greeted(node, token, 7).await;
        Self { raw, number: 0 }
    }

    /// Sends a command and returns its acknowledgment.
    async fn does(&mut self, mut frame: Value) -> Value {
        self.number += 1;
        (frame["v"], frame["id"], frame["number"]) = (json!(1), json!(self.number), json!(self.number));
        let id = frame["id"].clone();
        self.raw.send(frame).await;
        let answered = |got: &Value| got["id"] == id && (got["type"] == "ack" || got["type"] == "error");
        let ack = self.raw.until(answered).await.pop().unwrap();
        assert_eq!(ack["type"], "ack", "{ack}");
        ack
    }

    async fn follows(&mut self, conversation: &Value) {
        let frame = json!({"v": 1, "id": 90, "type": "follow", "conversation": conversation, "cursor": 0});
        self.raw.send(frame).await;
        self.raw.frame("entry").await;
    }

    /// Signs in as an agent, accepts the first conversation offered, and returns the acknowledgment.
    async fn serves(&mut self) -> Value {
        self.number += 1;
        self.raw
            .send(json!({"v": 1, "type": "sign_in", "number": self.number}))
            .await;
        let offer = self.raw.frame("offered").await;
        let (conversation, epoch) = (&offer["conversation"], &offer["epoch"]);
        self.does(json!({"type": "accept", "conversation": conversation, "epoch": epoch}))
            .await
    }
}

async fn ann(node: SocketAddr) -> (Person, Value) {
    let mut ann = Person::connect(node, "customer:ann").await;
    let started = ann.does(json!({"type": "start", "message": {"text": "hello"}})).await;
    (ann, started["conversation"].clone())
}

#[tokio::test]
async fn erasure_sends_following_ended() {
    let (world, node) = company(1).await;
    world.set(Command::InitializeKeys { seed: [7; 16] });
    let (mut ann, conversation) = ann(node).await;
    let id = world.view(&conversation).conversation;
    ann.does(json!({"type": "close", "conversation": conversation})).await;
    let mut boss = Person::connect(node, &format!("supervisor:{}", { SUPERVISOR.0 })).await;
    boss.follows(&conversation).await;
    let erase = Command::Erase {
        conversations: vec![id],
        customers: Vec::new(),
        by: Principal::Agent(SUPERVISOR),
    };
    world.happens_unheard(id, [erase]);
    assert_eq!(boss.raw.frame("following_ended").await["conversation"], conversation);
}

#[tokio::test]
async fn losing_access_stops_entries_and_sends_following_ended() {
    let (_world, node) = company(2).await;
    let (mut ann, conversation) = ann(node).await;
    let mut onlooker = Person::connect(node, "agent:2").await;
    onlooker.follows(&conversation).await;

    let mut owner = Person::connect(node, "agent:1").await;
    owner.serves().await;
    for kind in ["message", "note", "whisper"] {
        owner
            .does(json!({"type": kind, "conversation": conversation, "body": {"text": "not for 2"}}))
            .await;
    }
    ann.does(json!({"type": "message", "conversation": conversation, "body": {"text": "not for 2"}}))
        .await;
    // The presence update uses the same path as the entries, so it arrives after them.
    onlooker
        .raw
        .send(
            json!({"v": 1, "id": 91, "type": "sign_in", "number": 1, "presence": {"state": "away", "reason": "lunch"}}),
        )
        .await;
    let got = onlooker.raw.until(|frame| frame["type"] == "presence").await;
    let about: Vec<_> = (got.iter().filter(|frame| frame["conversation"] == conversation)).collect();
    let ended = about.iter().position(|frame| frame["type"] == "following_ended");
    assert_eq!(
        ended,
        Some(about.len() - 1),
        "`following_ended` should arrive once and last: {about:#?}"
    );
    assert!(
        !about.iter().any(|frame| frame["type"] == "entry"),
        "even the assignment entry should be hidden: {about:#?}"
    );
    let again = json!({"type": "follow", "conversation": conversation, "cursor": 0});
    assert_eq!(onlooker.raw.refused(again, 92).await, "unknown_conversation");

    // A supervisor keeps access across the transfer.
    let mut boss = Person::connect(node, &format!("supervisor:{}", { SUPERVISOR.0 })).await;
    boss.follows(&conversation).await;
    owner
        .does(json!({"type": "transfer", "conversation": conversation, "to": {"kind": "agent", "agent": "agt_00000000000000000000000000000002", "wait_ms": 1}}))
        .await;
    ann.does(json!({"type": "message", "conversation": conversation, "body": {"text": "still there?"}}))
        .await;
    let got = (boss.raw)
        .until(|frame| frame["content"]["body"]["text"] == "still there?")
        .await;
    assert!(got.iter().all(|frame| frame["type"] != "following_ended"));
}

/// Returns the command that removes the assignee, who would otherwise keep access to a closed conversation.
fn unassign(conversation: ConversationId) -> Command {
    Command::UpdateConversation {
        conversation,
        editor: Editor {
            by: Principal::Agent(SUPERVISOR),
            supervising: true,
        },
        update: Box::new(Update {
            assignee: Some(None),
            ..Update::default()
        }),
    }
}

#[tokio::test]
async fn former_assignee_sees_close_but_no_later_entries() {
    let (world, node) = company(1).await;
    let (mut ann, conversation) = ann(node).await;
    let mut owner = Person::connect(node, "agent:1").await;
    let epoch = owner.serves().await["epoch"].clone();
    owner
        .does(json!({"type": "message", "conversation": conversation, "body": {"text": "hello, Ann"}}))
        .await;
    ann.does(json!({"type": "close", "conversation": conversation})).await;
    let closed = |frame: &Value| frame["content"]["kind"] == "closed";
    owner.raw.until(closed).await;
    owner
        .does(json!({"type": "finish_wrap_up", "conversation": conversation, "epoch": epoch}))
        .await;
    world.set(unassign(world.view(&conversation).conversation));
    ann.does(json!({"type": "rate", "conversation": conversation, "rating": 1, "comment": "slow"}))
        .await;
    owner.raw.send(json!({"v": 1, "type": "sign_out", "number": 9})).await;
    let got = owner.raw.until(|frame| frame["type"] == "presence").await;
    assert!(!got.iter().any(|frame| frame["content"]["kind"] == "rated"), "{got:#?}");
}

#[tokio::test]
async fn brief_assignee_sees_messages_before_close() {
    let (world, node) = company(1).await;
    let (_ann, conversation) = ann(node).await;
    let mut owner = Person::connect(node, "agent:1").await;
    owner.raw.send(json!({"v": 1, "type": "sign_in", "number": 1})).await;
    let epoch = Epoch(owner.raw.frame("offered").await["epoch"].as_u64().unwrap());
    let (id, agent) = (world.view(&conversation).conversation, AgentId(1));
    let text = "and my order number is 7".to_owned();
    let message_body = Body {
        media_type: "text/plain".to_owned(),
        text: text.clone(),
    };
    world.happens_at_once([
        Command::AcceptOffer {
            conversation: id,
            agent,
            epoch,
        },
        Command::PostMessage {
            conversation: id,
            author: Author::Customer,
            body: message_body,
        },
        Command::Close {
            conversation: id,
            by: Author::Agent { agent, epoch },
            disposition: None,
            resolved: None,
        },
        Command::FinishWrapUp {
            conversation: id,
            agent,
            epoch,
            disposition: None,
        },
        unassign(id),
    ]);
    let got = owner.raw.until(|frame| frame["type"] == "following_ended").await;
    let position = got.iter().position(|frame| frame["content"]["body"]["text"] == text);
    let closed = got.iter().position(|frame| frame["content"]["kind"] == "closed");
    assert!(position.is_some() && position < closed, "{got:#?}");
}

#[tokio::test]
async fn previous_assignee_does_not_see_close_when_reassignment_push_is_lost() {
    let (world, node) = company(2).await;
    let (mut ann, conversation) = ann(node).await;
    let mut before = Person::connect(node, "agent:1").await;
    before.serves().await;
    ann.does(json!({"type": "message", "conversation": conversation, "body": {"text": "for 1"}}))
        .await;
    before
        .raw
        .until(|frame| frame["content"]["body"]["text"] == "for 1")
        .await;
    let mut owner = Person::connect(node, "agent:2").await;
    owner.does(json!({"type": "sign_in"})).await;
    let id = conversation.as_str().unwrap().parse().unwrap();
    let by = Principal::Agent(SUPERVISOR);
    let given = Command::AssignManually {
        conversation: id,
        agent: AgentId(2),
        by: by.clone(),
    };
    let closed = Command::Close {
        conversation: id,
        by: Author::Supervisor(by),
        disposition: Some("not for 1".to_owned()),
        resolved: None,
    };
    world.happens_unheard(id, [given, closed]);
    assert_eq!(world.view(&conversation).agent, Some(AgentId(2)));
    let got = before.raw.until(|frame| frame["type"] == "following_ended").await;
    let late = |frame: &&Value| frame["agent"] == json!(AgentId(2)) || frame["phase"] == "wrap_up";
    assert_eq!(got.iter().find(late), None);
}

#[tokio::test]
async fn stale_view_does_not_unsubscribe_assignee() {
    let (world, node) = company(2).await;
    let (mut ann, conversation) = ann(node).await;
    Person::connect(node, "agent:1").await.serves().await;
    let before = world.view(&conversation);
    let mut owner = Person::connect(node, "agent:2").await;
    owner.does(json!({"type": "sign_in"})).await;
    world.set(Command::AssignManually {
        conversation: before.conversation,
        agent: AgentId(2),
        by: Principal::Agent(SUPERVISOR),
    });
    owner.raw.frame("entry").await;
    // The first view is visibly outdated. The second has the current version, so only a read can disprove it.
    let same_age = ConversationView {
        agent: Some(AgentId(1)),
        assignee: Some(AgentId(1)),
        ..world.view(&conversation)
    };
    for (late, text) in [(before, "still there?"), (same_age, "and now?")] {
        world.repeat(late);
        ann.does(json!({"type": "message", "conversation": conversation, "body": {"text": text}}))
            .await;
        let heard = |frame: &Value| frame["content"]["body"]["text"] == text || frame["type"] == "following_ended";
        let got = owner.raw.until(heard).await;
        assert_eq!(got.last().unwrap()["type"], "entry", "{got:#?}");
    }
}

#[tokio::test]
async fn pipelined_command_is_authorized_by_the_view_after_its_predecessor() {
    let (world, node) = company(1).await;
    let (_ann, conversation) = ann(node).await;
    let mut owner = Person::connect(node, "agent:1").await;
    owner.serves().await;
    let mut boss = Person::connect(node, "supervisor:boss").await;
    boss.does(json!({"type": "sign_in"})).await;
    boss.follows(&conversation).await;

    // In the cached view the supervisor has not joined, and may therefore write. A monitor may not.
    world.lose_views();
    let join = json!({"v": 1, "id": 2, "type": "join", "number": 2, "conversation": conversation, "role": "monitor"});
    let body = json!({"text": "hello"});
    let message = json!({"v": 1, "id": 3, "type": "message", "number": 3, "conversation": conversation, "body": body});
    boss.raw.send_together(&[join, message]).await;
    let got = boss.raw.until(|frame| frame["id"] == 3).await;
    assert_eq!(got.last().unwrap()["code"], "not_permitted", "{got:#?}");
}

fn rendered_for(kind: EntryKind, viewer: Viewer) -> String {
    let entry = Entry {
        conversation: ConversationId(1),
        seq: 4,
        prev_for_customer: 2,
        at_ms: 5,
        kind,
        by: None,
    };
    serde_json::to_string(&TranscriptEntry::of(&entry, viewer)).unwrap()
}

#[test]
fn staff_only_data_is_hidden_from_customers() {
    let (boss, body) = (AgentId(99), || Body {
        media_type: "text/plain".to_owned(),
        text: "x".to_owned(),
    });
    let from_above = || EntryKind::Message {
        author: Author::Supervisor(Principal::Agent(boss)),
        body: body(),
    };
    let left = || EntryKind::Left {
        agent: AgentId(1),
        reason: UnassignReason::NoReply,
    };
    for (kind, secret) in [(from_above(), boss.to_string()), (left(), "no_reply".to_owned())] {
        let text = rendered_for(kind.clone(), Viewer::Customer);
        assert!(text != "null" && !text.contains(&secret), "{text}");
        let text = rendered_for(kind, Viewer::Staff);
        assert!(text.contains(&secret), "{text}");
    }
    let (agent, role) = (boss, Role::Monitor);
    for hidden in [
        EntryKind::Note {
            by: Principal::Agent(agent),
            body: body(),
        },
        EntryKind::Whisper { agent, body: body() },
        EntryKind::ParticipantJoined { agent, role },
    ] {
        assert_eq!(rendered_for(hidden, Viewer::Customer), "null");
    }
}

#[tokio::test]
async fn supervisor_identity_is_hidden_from_customer() {
    let (world, node) = company(1).await;
    let (mut ann, conversation) = ann(node).await;
    let mut owner = Person::connect(node, "agent:1").await;
    owner.serves().await;
    owner.follows(&conversation).await;
    let mut boss = Person::connect(node, &format!("supervisor:{}", { SUPERVISOR.0 })).await;
    boss.follows(&conversation).await;
    let typing = json!({"v": 1, "type": "typing", "conversation": conversation, "typing": true});
    boss.raw.send(typing.clone()).await;
    let who = owner.raw.frame("typing").await["who"].clone();
    assert_eq!(who["agent"], json!(SUPERVISOR), "staff see the supervisor typing");
    boss.does(json!({"type": "message", "conversation": conversation, "body": {"text": "good day"}}))
        .await;
    owner.raw.send(typing).await;
    let got = ann.raw.until(|frame| frame["type"] == "typing").await;
    let text = serde_json::to_string(&got).unwrap();
    assert!(
        text.contains("good day") && !text.contains(&SUPERVISOR.to_string()),
        "{text}"
    );
    assert_eq!(
        got.last().unwrap()["who"]["role"],
        "agent",
        "the customer sees the assignee typing"
    );

    let view = (world.view(&conversation), Reader::Agent(SUPERVISOR));
    assert_eq!(view.0.phase, Phase::Assigned);
    assert!(!Viewer::Customer.notice(view.1, &view.0) && Viewer::Staff.notice(view.1, &view.0));
}
