//! Checks on a real node that REST and WebSocket clients see the same data, for every kind of transcript entry and
//! every role.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use protocol::token::{Role, unix_now_s};
use reqwest::Method;
use serde_json::{Value, json};

use super::real_nodes::{Nodes, Socket, TIMEOUT, token};

pub(crate) const TENANT: &str = r#"
[tenant]
name = "one model"

[[key]]
kid = "k"
algorithm = "HS256"
secret = "a secret for tests only, of more than 32 bytes"

[[queue]]
name = "first"

[[queue]]
name = "second"

[fallback]
queues = ["first"]

[[sla]]
name = "impossible"
first_response = "1ms"
conditions.all = [{ field = "attribute.topic", operator = "is", values = ["delivery"] }]

[[agent]]
name = "aiko"
queues = ["first"]
channels = { web_chat = { concurrent_max = 5 } }
disconnect_grace = "10m"

[[agent]]
name = "bert"
queues = ["second"]
channels = { web_chat = { concurrent_max = 5 } }
disconnect_grace = "10m"

[[agent]]
name = "sue"
queues = []
role = "supervisor"
channels = { web_chat = { concurrent_max = 5 } }
disconnect_grace = "10m"
"#;

const ROLES: [(Role, &str); 4] = [
    (Role::Customer, "ann"),
    (Role::Agent, "aiko"),
    (Role::Agent, "bert"),
    (Role::Supervisor, "sue"),
];

struct Chat {
    nodes: Nodes,
    conversation: String,
    /// The kinds of transcript entries that have been compared so far.
    kinds: BTreeSet<String>,
}

fn of(name: &str) -> String {
    let (role, name) = ROLES.into_iter().find(|(_, one)| *one == name).unwrap();
    token("k", role, name)
}

/// The conversation and its transcript entries (keyed by sequence number) as one user sees them, or the error that the
/// user received.
type Shown = Result<(Value, BTreeMap<u64, Value>), String>;

impl Chat {
    async fn does(&self, who: &str, act: &str, body: Value) -> Value {
        let path = format!("conversations/{}/{act}", self.conversation);
        let (status, answer) = self.nodes.call(Method::POST, &path, &of(who), Some(&body)).await;
        assert_eq!(status, 200, "{who} {act}: {answer}");
        answer
    }

    /// Waits until the conversation is offered to `agent`, and accepts the offer.
    async fn accepted(&self, agent: &str) {
        let until = Instant::now() + TIMEOUT;
        loop {
            let (_, me) = self.nodes.call(Method::GET, "me", &of(agent), None).await;
            let shown = &me["conversations"][0];
            if shown["phase"] == "offered" {
                self.does(agent, "offer/accept", json!({"epoch": shown["epoch"]})).await;
                return;
            }
            if Instant::now() > until {
                let path = format!("conversations/{}/explanation", self.conversation);
                let why = self.nodes.call(Method::GET, &path, &of("sue"), None).await.1;
                panic!("not offered: {why}");
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Checks that REST and WebSocket clients see the same `undelivered` and external participant entries. To produce
    /// them, it uses a second conversation on a channel that fails every send.
    async fn loses_an_answer(&mut self) {
        let key = json!({"value": "the-gateway-secret"});
        self.nodes.admin(Method::PUT, "resources/secret/key", Some(key)).await;
        let service = json!({"channel": "web_chat", "http": {
            "secrets": {"key": "key"},
            "signature": {"header": "?key", "algorithm": "secret", "secret": "key"},
            "receive": {"id": "event.id", "from": "event.from", "text": "event.text"},
            "send": {"url": "'http://127.0.0.1/'", "body": "{'to': to.nowhere}"},
        }});
        self.nodes
            .admin(Method::PUT, "resources/channel/pigeon", Some(service))
            .await;
        let api = self.nodes.cluster.api_url(1).unwrap();
        let path = format!("/v1/channels/{}/pigeon", super::real_nodes::TENANT);
        let response = reqwest::get(format!("{api}{path}?key=the-gateway-secret&id=1&from=P1&text=hello")).await;
        assert_eq!(response.unwrap().status(), 200);
        let until = Instant::now() + TIMEOUT;
        let other = loop {
            let (_, me) = self.nodes.call(Method::GET, "me", &of("aiko"), None).await;
            if let Some(id) = me["conversations"][0]["conversation"].as_str() {
                break id.to_owned();
            }
            assert!(Instant::now() < until, "the inbound message was not assigned: {me}");
            tokio::time::sleep(Duration::from_millis(50)).await;
        };
        let this = std::mem::replace(&mut self.conversation, other);
        self.does("aiko", "messages", json!({"body": {"text": "good day"}}))
            .await;
        let is_undelivered = |(_, entries): &(Value, BTreeMap<u64, Value>)| {
            let mut kinds = entries.values().map(|entry| &entry["content"]["kind"]);
            kinds.any(|kind| kind == "undelivered")
        };
        while !self.over_rest("aiko").await.as_ref().is_ok_and(is_undelivered) {
            assert!(Instant::now() < until, "no `undelivered` entry appeared");
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
        let carrier = json!({"name": "carrier", "at": {"account": "pigeon", "address": "P2"}});
        self.does("aiko", "external-participants", carrier).await;
        self.does("aiko", "channel", json!({"account": "pigeon", "address": "P1"}))
            .await;
        self.compare("undelivered reply and external participant").await;
        self.does("aiko", "close", json!({})).await;
        self.conversation = this;
    }

    /// Checks the entries of an edit, a scheduled reply, a split and a change of customer.
    async fn is_corrected(&mut self, later_ms: u64) {
        let conversation = format!("conversations/{}", self.conversation);
        let (sue, body) = (of("sue"), json!({"text": "welcome back"}));
        let path = format!(
            "{conversation}/entries/{}",
            self.seq_of("we are glad to have you").await
        );
        let edit = json!({"body": body});
        let edited = self.nodes.call(Method::PATCH, &path, &sue, Some(&edit)).await;
        assert_eq!(edited.0, 200, "{edited:?}");
        let reply = json!({"send_at_ms": later_ms, "body": body});
        let scheduled = self.does("sue", "scheduled-replies", reply).await;
        let split = format!("entries/{}/split", self.seq_of("hello").await);
        self.does("sue", &split, json!({})).await;
        self.compare("edited, scheduled and split").await;

        // Otherwise the change of customer would stop the reply during the comparison.
        let path = format!("{conversation}/scheduled-replies/{}", scheduled["seq"]);
        let canceled = self.nodes.call(Method::DELETE, &path, &sue, None).await;
        assert_eq!(canceled.0, 200, "{canceled:?}");
        for customer in ["bob", "ann"] {
            self.does("sue", "customer", json!({"customer": customer})).await;
            self.compare("customer changed").await;
        }
    }

    /// Returns the sequence number of the first entry whose text is `text`.
    async fn seq_of(&self, text: &str) -> u64 {
        let (_, entries) = self.over_rest("sue").await.unwrap();
        let has_text = |(_, entry): &(u64, Value)| entry["content"]["body"]["text"] == text;
        entries.into_iter().find(has_text).unwrap().0
    }

    /// Redacts the message whose text is `text`, with an API key because no token has the permission.
    async fn redact(&self, text: &str) {
        let seq = self.seq_of(text).await;
        let key = json!({"name": "privacy", "scopes": ["data:erase", "conversations:read"]});
        let key = self.nodes.admin(Method::POST, "api-keys", Some(key)).await;
        let key = key["secret"].as_str().unwrap();
        let path = format!("conversations/{}/entries/{seq}/redact", self.conversation);
        let (status, answer) = self.nodes.call(Method::POST, &path, key, Some(&json!({}))).await;
        assert_eq!(status, 200, "{answer}");
    }

    async fn over_rest(&self, who: &str) -> Shown {
        let path = format!("conversations/{}", self.conversation);
        let (status, mut shown) = self.nodes.call(Method::GET, &path, &of(who), None).await;
        if status != 200 {
            return Err(shown["code"].to_string());
        }
        // WebSocket clients receive this field in a separate, periodic frame.
        shown.as_object_mut().unwrap().remove("waiting");
        // Frames omit these, because a follower has the transcript and can look up the contact.
        for name in ["contact_name", "preview", "unread"] {
            shown.as_object_mut().unwrap().remove(name);
        }
        let path = format!("{path}/entries?limit=500");
        let (_, page) = self.nodes.call(Method::GET, &path, &of(who), None).await;
        let entries = page["entries"].as_array().unwrap().iter().cloned();
        let entries = entries.map(|entry| (entry["seq"].as_u64().unwrap(), entry));
        Ok((shown, entries.collect()))
    }

    async fn over_websocket(&self, who: &str) -> Shown {
        let mut socket = Socket::greeted(&self.nodes.cluster, 1, &of(who)).await;
        let follow = json!({"v": 1, "id": 9, "type": "follow", "conversation": self.conversation, "cursor": 0});
        socket.send(&follow).await;
        let (mut shown, mut entries) = (None::<Value>, BTreeMap::new());
        loop {
            let mut frame = socket.frame().await;
            let fields = frame.as_object_mut().unwrap();
            let about_it = fields.get("conversation") == Some(&json!(self.conversation));
            fields.remove("v");
            match fields.remove("type").unwrap().as_str().unwrap() {
                "entry" if about_it => _ = entries.insert(frame["seq"].as_u64().unwrap(), frame),
                "conversation" if about_it => shown = Some(frame),
                "error" => return Err(frame["code"].to_string()),
                "following_ended" => return Err("following ended".to_owned()),
                _ => {}
            }
            if let Some(shown) = shown.take_if(|shown| entries.contains_key(&shown["last_seq"].as_u64().unwrap())) {
                return Ok((shown, entries));
            }
        }
    }

    /// Asserts that each test user sees the same conversation and entries over REST and WebSocket. `when` labels
    /// failures.
    async fn compare(&mut self, when: &str) {
        for (_, who) in ROLES {
            // Ignore presence, because opening a WebSocket as the customer changes it.
            let without_presence = |shown: Shown| {
                shown.map(|(mut shown, entries)| {
                    assert!(shown.as_object_mut().unwrap().remove("customer_present").is_some());
                    assert_eq!(shown["agent"].is_null(), shown["agent_name"].is_null(), "{shown}");
                    (shown, entries)
                })
            };
            let rest = without_presence(self.over_rest(who).await);
            let websocket = without_presence(self.over_websocket(who).await);
            assert_eq!(rest, websocket, "{when}, {who}");
            let entries = rest.into_iter().flat_map(|(_, entries)| entries.into_values());
            (self.kinds).extend(entries.map(|entry| entry["content"]["kind"].as_str().unwrap().to_owned()));
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rest_and_websocket_match_for_every_role() {
    whole_conversation(Nodes::with_tenant(1, TENANT).await).await;
}

/// Runs a conversation through its whole lifecycle on node 1, producing every kind of entry, and compares REST and
/// WebSocket at each stage.
pub(crate) async fn whole_conversation(nodes: Nodes) -> Nodes {
    let agents = nodes.admin(Method::GET, "agents", None).await["agents"].clone();
    let agents = agents.as_array().unwrap().clone();
    let id = |name: &str| agents.iter().find(|agent| agent["settings"]["name"] == name).unwrap()["id"].clone();
    let queues = nodes.admin(Method::GET, "queues", None).await["queues"].clone();
    let second = queues
        .as_array()
        .unwrap()
        .iter()
        .find(|queue| queue["settings"]["name"] == "second");
    let second = second.unwrap()["id"].clone();

    let hello = json!({"message": {"text": "hello"}, "attributes": {"topic": "delivery"}});
    let secret = json!({"value": "the-secret-of-the-voice-line"});
    nodes.admin(Method::PUT, "resources/secret/line", Some(secret)).await;
    let line = json!({"secret": "line", "country": "JP", "bridge_url": "http://127.0.0.1:9", "allowed_destinations": ["+81", "+1"]});
    nodes.admin(Method::PUT, "resources/voice_line/line", Some(line)).await;
    let widget = json!({"origins": ["https://shop.example"]});
    nodes.admin(Method::PUT, "resources/widget/site", Some(widget)).await;
    let path = format!("widgets/{}/site", super::real_nodes::TENANT);
    let (_, issued) = nodes.call(Method::POST, &path, "", Some(&json!({}))).await;
    let visitor = issued["token"].as_str().unwrap().to_owned();
    let (_, started) = nodes.call(Method::POST, "conversations", &visitor, Some(&hello)).await;
    let was = json!({"visitor": visitor});
    let identified = nodes.call(Method::POST, "me/identify", &of("ann"), Some(&was)).await;
    assert_eq!(identified.0, 200, "{identified:?}");
    let mut chat = Chat {
        nodes,
        conversation: started["receipt"]["conversation"].as_str().unwrap().to_owned(),
        kinds: BTreeSet::new(),
    };
    // Keep a socket open, so that the user stays present when the sockets used for comparison close.
    let mut there = vec![Socket::greeted(&chat.nodes.cluster, 1, &of("ann")).await];
    let text = |text: &str| json!({"body": {"text": text}});
    chat.does("ann", "callback", json!({"contact": "+81 3 1234 5678"}))
        .await;
    chat.compare("waiting").await;

    for agent in ["aiko", "bert"] {
        there.push(Socket::greeted(&chat.nodes.cluster, 1, &of(agent)).await);
        let (status, _) = chat
            .nodes
            .call(Method::POST, "me/sign-in", &of(agent), Some(&json!({})))
            .await;
        assert_eq!(status, 200);
    }
    chat.accepted("aiko").await;
    chat.does("aiko", "messages", text("good day")).await;
    let path = format!("conversations/{}/files?name=bill.json", chat.conversation);
    let sent = chat
        .nodes
        .call(Method::POST, &path, &of("aiko"), Some(&json!({"total": 5})))
        .await;
    assert_eq!(sent.0, 201, "{sent:?}");
    let note = chat.does("aiko", "notes", text("a regular")).await;
    let reactions = format!("entries/{}/reactions", note["seq"]);
    chat.does("aiko", &reactions, json!({"emoji": "eyes"})).await;
    let pin = format!("entries/{}/pin", note["seq"]);
    chat.does("aiko", &pin, json!({"pinned": true})).await;
    let reminder = json!({"remind_at_ms": 1_000 * (unix_now_s() + 3_600), "of": note["seq"]});
    chat.does("aiko", "reminders", reminder).await;
    let welcome = chat.does("sue", "messages", text("we are glad to have you")).await;
    let reactions = format!("entries/{}/reactions", welcome["seq"]);
    chat.does("ann", &reactions, json!({"emoji": "heart"})).await;
    chat.does("ann", "messages", text("my password is swordfish")).await;
    chat.redact("my password is swordfish").await;
    chat.compare("redacted").await;
    for role in ["consult", "conference"] {
        chat.does("aiko", "invitations", json!({"agent": id("bert"), "role": role}))
            .await;
        chat.compare("colleague invited").await;
        chat.does("bert", "invitation/accept", json!({})).await;
        chat.does("bert", "whispers", text("give them a discount")).await;
        chat.compare("colleague joined").await;
        chat.does("bert", "leave", json!({})).await;
    }
    for (owner, colleague) in [("aiko", "bert"), ("bert", "aiko")] {
        let invitation = json!({"agent": id(colleague), "role": "conference"});
        chat.does(owner, "invitations", invitation).await;
        chat.does(colleague, "invitation/accept", json!({})).await;
        let to = json!({"to": {"kind": "agent", "agent": id(colleague)}});
        chat.does(owner, "transfer", to).await;
    }
    chat.does("aiko", "pause", json!({})).await;
    chat.compare("paused").await;
    chat.does("aiko", "resume", json!({})).await;
    let to = json!({"to": {"kind": "queue", "queue": second}});
    chat.does("aiko", "transfer", to).await;
    chat.accepted("bert").await;
    let in_an_hour = 1_000 * (unix_now_s() + 3_600);
    let later = json!({"schedule": {"at_ms": in_an_hour, "agent": id("bert"), "keep_age": true}});
    chat.does("bert", "snooze", later).await;
    chat.compare("snoozed").await;
    chat.does("sue", "unsnooze", json!({})).await;
    chat.does("sue", "assign", json!({"agent": id("aiko")})).await;
    chat.does("aiko", "close", json!({"disposition": "solved"})).await;
    chat.compare("in wrap-up").await;
    chat.does("ann", "rating", json!({"rating": 4, "comment": "quick"}))
        .await;
    chat.does("sue", "rating-exclusion", json!({"excluded": true, "reason": "a test"}))
        .await;
    chat.compare("closed").await;
    chat.loses_an_answer().await;
    chat.does("ann", "reopen", json!({})).await;
    chat.compare("reopened").await;
    let (path, snooze) = (
        format!("conversations/{}", chat.conversation),
        json!({"snoozed_until_ms": in_an_hour}),
    );
    let snoozed = chat.nodes.call(Method::PATCH, &path, &of("sue"), Some(&snooze)).await;
    assert_eq!(snoozed.0, 200, "{snoozed:?}");
    let duplicate = json!({"customer": "bob"});
    let (_, started) = chat
        .nodes
        .call(Method::POST, "conversations", &of("sue"), Some(&duplicate))
        .await;
    chat.does("sue", "merge", json!({"source": started["receipt"]["conversation"]}))
        .await;
    let escalate = json!({"title": "Escalate", "actions": [{"type": "set_priority", "priority": 8}]});
    chat.nodes
        .admin(Method::PUT, "resources/macro/escalate", Some(escalate))
        .await;
    chat.does("sue", "macros", json!({"macro": "escalate"})).await;
    chat.compare("snoozed by staff and merged").await;
    chat.is_corrected(in_an_hour).await;

    let document = chat
        .nodes
        .call(Method::GET, "../openapi.json?strict=true", "", None)
        .await
        .1;
    let kinds = &document["components"]["schemas"]["EntryContent"]["discriminator"]["mapping"];
    let mut all: BTreeSet<String> = kinds.as_object().unwrap().keys().cloned().collect();
    // These nodes have no mail server or messaging service.
    all.retain(|kind| !["email", "transcript_emailed", "channel_event", "download_failed"].contains(&kind.as_str()));
    // Only a workspace that uses notifications has it.
    all.remove("referenced");
    assert_eq!(all, chat.kinds, "every kind of entry is compared");
    chat.nodes
}
