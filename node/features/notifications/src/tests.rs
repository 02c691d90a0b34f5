//! Tests from an event to the bell, a push service and a mail server. They run the sinks' steps at chosen times.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU16, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::http::{HeaderMap, StatusCode};
use engine::index::Indexer;
use engine::metadata::accounts::{Account, AccountCommand};
use engine::notifications::{MARKS, Mark, Notice, NotificationKind, Recipients, send};
use engine::service::records::{Batch, KeyRange};
use engine::watch::Watch;
use protocol::access::Permission;
use routing::command::{Command, PresenceChange};
use routing::conversation::channels::{DeliveryStatus, SentMessage};
use routing::ids::{AgentId, ConversationId, Millis};
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, SUE, TestNode, agent, customer, supervisor};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use crate::delivery::deliver;
use crate::feed::Follower;
use crate::inbox::{DUE, Inbox};
use crate::intake::Intake;
use crate::reading::Member;
use crate::references;
use crate::reminders::{REMINDERS, REMINDERS_MAX};

const MINUTE_MS: Millis = 60_000;
const PREFERENCES: &str = "/v1/me/notification-preferences";
/// The generator of the curve P-256.
const BROWSER_KEY: &str = "BGsX0fLhLEJH-Lzm5WOkQPJ3A32BLeszoPShOUXYmMKWT-NC4v4af5uO5-tKfA-eFivOM1drMV7Oy7ZAaDe_UfU";

/// What a fake server has received, and the status with which it answers.
#[derive(Default)]
struct Server {
    received: Mutex<Vec<String>>,
    status: AtomicU16,
}

impl Server {
    fn receive(&self, text: String) -> u16 {
        self.received.lock().unwrap().push(text);
        self.status.load(Ordering::Relaxed)
    }

    fn take(&self) -> Vec<String> {
        std::mem::take(&mut *self.received.lock().unwrap())
    }
}

async fn serve_smtp(stream: TcpStream, server: Arc<Server>) -> std::io::Result<()> {
    let (reader, mut writer) = stream.into_split();
    let mut lines = BufReader::new(reader).lines();
    writer.write_all(b"220 test\r\n").await?;
    while let Some(command) = lines.next_line().await? {
        let mut status = 250;
        if command == "DATA" {
            writer.write_all(b"354 Continue\r\n").await?;
            let mut email = String::new();
            while let Some(line) = lines.next_line().await?.filter(|line| line != ".") {
                email.extend([line.as_str(), "\n"]);
            }
            status = server.receive(email.replace("=\n", ""));
        }
        writer.write_all(format!("{status} done\r\n").as_bytes()).await?;
    }
    Ok(())
}

struct Fixture {
    rig: TestNode,
    mail: Arc<Server>,
    push: Arc<Server>,
    push_url: String,
}

impl Fixture {
    async fn new() -> Self {
        let fixture = Self::upgraded().await;
        let marked = engine::service::workspace::mark_as_new(&fixture.rig.state, OWN_TENANT);
        marked.await.unwrap();
        fixture
    }

    /// Returns a workspace from release 1.0.
    async fn upgraded() -> Self {
        let features: Vec<Arc<dyn engine::Feature>> = vec![
            Arc::new(webhooks::WebhooksFeature),
            Arc::new(files::FilesFeature::new(&runtime::config::settings::blank().files).unwrap()),
            Arc::new(channels::ChannelsFeature::default()),
            Arc::new(crate::NotificationsFeature),
        ];
        let rig = TestNode::new(features).await;
        let (mail, push) = (Arc::new(Server::default()), Arc::new(Server::default()));
        mail.status.store(250, Ordering::Relaxed);
        push.status.store(201, Ordering::Relaxed);

        let (listener, server) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::clone(&mail));
        let smtp = format!("smtp://{}", listener.local_addr().unwrap());
        runtime::task::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                runtime::task::spawn(serve_smtp(stream, Arc::clone(&server)));
            }
        });
        let mailbox = json!({"channel": "email", "email": {"address": "help@shop.example", "smtp": smtp}});
        rig.resource("channel", "help", mailbox).await.ok();

        let (listener, server) = (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::clone(&push));
        let push_url = format!("http://{}/", listener.local_addr().unwrap());
        let service = axum::Router::new().fallback(move |headers: HeaderMap| {
            let status = server.receive(headers["authorization"].to_str().unwrap().to_owned());
            std::future::ready(StatusCode::from_u16(status).unwrap())
        });
        runtime::task::spawn(async move { axum::serve(listener, service).await });
        let secret = json!({"value": channels::push::web::generate_key()});
        rig.resource("secret", "vapid", secret).await.ok();
        let settings = json!({"title": "Shop", "key": "vapid", "contact": "mailto:a@shop.example", "allowed_endpoints": [push_url]});
        let account = json!({"channel": "web_chat", "push": settings});
        rig.resource("channel", "push", account).await.ok();

        for (agent, name) in [(AIKO, "aiko"), (BERT, "bert")] {
            let account = Account {
                email: Some(format!("{name}@shop.example")),
                email_verified: true,
                ..Account::default()
            };
            let put = AccountCommand::PutAccount {
                agent,
                account,
                write_id: 1,
            };
            rig.state.change_accounts(OWN_TENANT, put).await.unwrap();
        }
        rig.call("PATCH", PREFERENCES, &supervisor(), json!({})).await.ok();
        Self {
            rig,
            mail,
            push,
            push_url,
        }
    }

    /// Handles the feed and the outbox from their saved state, as a new leader does.
    async fn settle(&self) {
        let mut follower = Follower::load(&self.rig.state, OWN_TENANT).await.unwrap();
        while follower.step(now_ms()).await.unwrap() {}
        let mut intake = Intake::new(&self.rig.state, OWN_TENANT);
        while intake.take_notices(now_ms()).await.unwrap() {}
    }

    /// Sends what is due `after_ms` from now, and returns the number of pushes and the emails.
    async fn deliver(&self, to: AgentId, after_ms: Millis) -> (usize, Vec<String>) {
        self.settle().await;
        let at_ms = now_ms() + after_ms;
        while deliver(&self.rig.state, OWN_TENANT, to, at_ms).await.unwrap() <= at_ms {}
        (self.push.take().len(), self.mail.take())
    }

    async fn bell(&self, token: &str) -> Vec<Value> {
        self.settle().await;
        let list = self.rig.get("/v1/me/notifications", token).await.ok();
        list["notifications"].as_array().unwrap().clone()
    }

    /// Returns the kinds of the unread notifications, newest first.
    async fn unread(&self, token: &str) -> Value {
        let all = self.bell(token).await;
        let unread = all.iter().filter(|one| one["read"] == false);
        unread.map(|one| one["kind"].clone()).collect()
    }

    /// Returns the conversations of the view `following`, and checks its count.
    async fn followed(&self, token: &str) -> Vec<Value> {
        let path = "/v1/conversations?following=me&status=open,pending,snoozed";
        let page = self.rig.get(path, token).await.ok();
        let views = self.rig.get("/v1/views", token).await.ok();
        let mut views = views["views"].as_array().unwrap().iter();
        assert_eq!(
            views.find(|view| view["id"] == "following").unwrap()["count"],
            page["total"]
        );
        let rows = page["conversations"].as_array().unwrap().iter();
        rows.map(|row| row["conversation"].clone()).collect()
    }

    async fn add_device(&self, token: &str) {
        let endpoint = format!("{}browser", self.push_url);
        let device = json!({"name": "Phone", "endpoint": endpoint, "p256dh": BROWSER_KEY, "auth": "A".repeat(22)});
        self.rig.post("/v1/me/push-devices", token, device).await.ok();
    }

    /// Returns the path of a conversation of Aiko's, who has read her notifications.
    async fn conversation(&self) -> String {
        let (id, _) = self.rig.assigned_conversation().await;
        self.read_all(&agent("aiko")).await;
        format!("/v1/conversations/{id}")
    }

    async fn read_all(&self, token: &str) {
        let ids = Vec::from_iter(self.bell(token).await.iter().map(|one| one["id"].clone()));
        let marked = self
            .rig
            .call("PATCH", "/v1/me/notifications", token, json!({"read": ids}));
        assert_eq!(marked.await.status, 204);
    }

    async fn write(&self, path: &str, text: &str) -> Value {
        let (path, body) = (format!("{path}/messages"), json!({"body": {"text": text}}));
        self.rig.post(&path, &customer("ann"), body).await.ok()["seq"].clone()
    }

    async fn mention_bert(&self, path: &str) {
        let note = json!({"body": {"text": "In blue?"}, "mentions": [BERT]});
        self.rig.post(&format!("{path}/notes"), &agent("aiko"), note).await.ok();
    }
}

#[tokio::test]
async fn an_unread_reply_moves_from_the_screen_to_push_to_email() {
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    fixture.add_device(&aiko).await;
    let path = fixture.conversation().await;
    fixture.write(&path, "Hello").await;
    fixture.write(&path, "Is it in stock?").await;
    assert_eq!(fixture.unread(&aiko).await, json!(["reply"]));
    assert_eq!(fixture.deliver(AIKO, 10_000).await, (0, Vec::new()), "she is online");

    let key = fixture.rig.post("/v1/me/push-key", &aiko, json!({})).await.ok();
    let at_ms = now_ms() + MINUTE_MS;
    deliver(&fixture.rig.state, OWN_TENANT, AIKO, at_ms).await.unwrap();
    let pushes = fixture.push.take();
    assert_eq!(pushes.len(), 1);
    assert!(pushes[0].ends_with(key["key"].as_str().unwrap()), "{pushes:?}");
    assert_eq!(fixture.deliver(AIKO, 2 * MINUTE_MS).await, (0, Vec::new()));

    let (pushes, emails) = fixture.deliver(AIKO, 7 * MINUTE_MS).await;
    assert_eq!((pushes, emails.len()), (0, 1));
    for part in [
        "To: aiko@shop.example",
        "Is it in stock?",
        "https://kaiwa.example/conversations/1",
    ] {
        assert!(emails[0].contains(part), "{part}: {}", emails[0]);
    }
    let newest = &fixture.bell(&aiko).await[0];
    assert_eq!(json!([newest["push"], newest["email"]]), json!(["sent", "sent"]));
    let store = fixture.rig.state.records(OWN_TENANT);
    assert_eq!(store.keys(DUE, KeyRange::all()).await.unwrap(), []);
}

#[tokio::test]
async fn the_reason_for_a_failed_delivery_is_in_the_language_of_the_member() {
    let catalogs = [
        (
            "app/en/reasons.json",
            r#"{"text.gone": "the mailbox no longer exists"}"#,
        ),
        ("app/ja/reasons.json", r#"{"text.gone": "メールボックスがありません"}"#),
    ];
    let catalogs = catalogs.map(|(path, json)| (path.to_owned(), json.to_owned()));
    i18n::reasons::install(&BTreeMap::from(catalogs), &BTreeMap::new());
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    let (id, epoch) = fixture.rig.assigned_conversation().await;
    let (path, reply) = (
        format!("/v1/conversations/{id}/messages"),
        json!({"body": {"text": "Hello"}, "epoch": epoch}),
    );
    let receipt = fixture.rig.post(&path, &aiko, reply).await.ok();
    let sent = SentMessage::Entry {
        conversation: id.parse().unwrap(),
        seq: receipt["seq"].as_u64().unwrap(),
    };
    let status = DeliveryStatus::Missed("the mailbox no longer exists".to_owned());
    fixture.rig.run(OWN_TENANT, Command::UpdateDelivery { sent, status });
    assert_eq!(fixture.bell(&aiko).await[0]["text"], "the mailbox no longer exists");
    let japanese = json!({"language": "ja"});
    fixture.rig.call("PATCH", PREFERENCES, &aiko, japanese).await.ok();
    assert_eq!(fixture.bell(&aiko).await[0]["text"], "メールボックスがありません");
}

#[tokio::test]
async fn an_upgraded_workspace_sends_neither_emails_nor_content_until_it_allows_them() {
    let (fixture, bert) = (Fixture::upgraded().await, agent("bert"));
    let path = fixture.conversation().await;
    for (round, (policy, count, has_content)) in (1..).zip([
        (json!({}), 0, false),
        (json!({"notification_emails": true}), 1, false),
        (
            json!({"notification_emails": true, "notification_content": true}),
            1,
            true,
        ),
    ]) {
        fixture.rig.resource("staff_policy", "default", policy).await.ok();
        let preferences = fixture.rig.get(PREFERENCES, &bert).await.ok();
        assert_eq!(preferences["can_send_email"], count == 1);
        fixture.mention_bert(&path).await;
        assert_eq!(fixture.bell(&bert).await[0]["text"], "In blue?");
        let (_, emails) = fixture.deliver(BERT, round * 10 * MINUTE_MS).await;
        assert_eq!(emails.len(), count, "{emails:?}");
        for email in emails {
            assert!(email.contains("https://kaiwa.example/conversations/1"), "{email}");
            assert_eq!(email.contains("In blue?"), has_content, "{email}");
        }
    }
}

#[tokio::test]
async fn the_assignee_is_notified_of_an_sla_at_risk_and_then_of_its_breach() {
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    let (rig, url) = (&fixture.rig, format!("/v1/admin/tenants/{OWN_TENANT}/policy"));
    let mut policy = rig.admin("GET", &url, None).await.ok()["policy"].take();
    policy["slas"] = json!([{"name": "Gold", "resolution_ms": 10 * MINUTE_MS}]);
    rig.admin("PUT", &format!("{url}?force=true"), Some(policy)).await.ok();
    let path = fixture.conversation().await;
    let conversation = path.rsplit('/').next().unwrap().parse().unwrap();
    for (minutes, kind) in [(9, "sla_warning"), (2, "sla_breach")] {
        rig.node.began_ms.fetch_add(minutes * MINUTE_MS, Ordering::Relaxed);
        let timer = routing::command::Timer::Sla { conversation };
        rig.run(OWN_TENANT, Command::Fire { timer });
        let newest = &fixture.bell(&aiko).await[0];
        assert_eq!(
            json!([newest["kind"], newest["text"], newest["read"]]),
            json!([kind, "Gold", false])
        );
    }
    let rename = json!({"changes": [{"kind": "display_name", "name": "sla/Gold", "resource": {"text": "Premium"}}]});
    let resources = format!("/v1/admin/tenants/{OWN_TENANT}/resources");
    rig.admin("POST", &resources, Some(rename)).await.ok();
    assert_eq!(fixture.bell(&aiko).await[0]["text"], "Premium");
    assert_eq!(fixture.unread(&agent("bert")).await, json!([]));
}

#[tokio::test]
async fn the_assignee_is_notified_once_when_a_snooze_ends() {
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    let (rig, path) = (&fixture.rig, fixture.conversation().await);
    rig.node.began_ms.store(now_ms(), Ordering::Relaxed);
    let until_ms = now_ms() + 60 * MINUTE_MS;
    let snooze = json!({"snoozed_until_ms": until_ms});
    rig.call("PATCH", &path, &aiko, snooze).await.ok();
    assert_eq!(fixture.unread(&aiko).await, json!([]));
    rig.node.began_ms.store(until_ms, Ordering::Relaxed);
    let conversation = path.rsplit('/').next().unwrap().parse().unwrap();
    let timer = routing::command::Timer::Scheduled { conversation };
    rig.run(OWN_TENANT, Command::Fire { timer });
    assert_eq!(fixture.unread(&aiko).await, json!(["snooze_ended"]));
}

#[tokio::test]
async fn what_was_read_in_the_conversation_is_not_sent() {
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    let path = fixture.conversation().await;
    let seq = fixture.write(&path, "Hello").await;
    assert_eq!(fixture.unread(&aiko).await, json!(["reply"]));
    let read = format!("{path}/read");
    fixture.rig.call("PUT", &read, &aiko, json!({"seq": seq})).await.ok();
    assert_eq!(fixture.unread(&aiko).await, json!([]));
    assert_eq!(fixture.deliver(AIKO, 10 * MINUTE_MS).await, (0, Vec::new()));
}

#[tokio::test]
async fn the_question_of_an_offer_that_was_accepted_at_once_is_not_a_reply() {
    let fixture = Fixture::new().await;
    let id = fixture.rig.waiting_conversation().await;
    let path = format!("/v1/conversations/{id}");
    fixture.write(&path, "Anyone there?").await;
    fixture.rig.assign(&id).await;
    assert_eq!(fixture.unread(&agent("aiko")).await, json!([]));
    fixture.write(&path, "Hello").await;
    assert_eq!(fixture.unread(&agent("aiko")).await, json!(["reply"]));
}

#[tokio::test]
async fn a_team_with_nobody_online_gets_one_email_about_waiting_customers() {
    let fixture = Fixture::new().await;
    let first = fixture.rig.waiting_conversation().await;
    fixture
        .write(&format!("/v1/conversations/{first}"), "Anyone there?")
        .await;
    let chat = json!({"channel": "web_chat"});
    fixture.rig.post("/v1/conversations", &customer("ben"), chat).await.ok();
    let (_, emails) = fixture.deliver(AIKO, 10_000).await;
    assert_eq!(emails.len(), 1);
    assert!(
        emails[0].contains("Subject: You have 2 unread") && emails[0].contains("Anyone there?"),
        "{emails:?}"
    );
    assert_eq!(
        fixture.unread(&agent("bert")).await,
        json!([]),
        "he is not in the queue"
    );

    fixture.rig.assign(&first).await;
    let unread = fixture.unread(&agent("aiko")).await;
    assert_eq!(unread, json!(["unattended"]), "she accepted the first one herself");
}

#[tokio::test]
async fn an_assignment_notifies_unless_the_member_made_it() {
    let (fixture, aiko, sue) = (Fixture::new().await, agent("aiko"), supervisor());
    let before = fixture.rig.state.backend.agent_settings(OWN_TENANT, AIKO).unwrap();
    let settings = routing::settings::AgentSettings {
        can_self_assign: true,
        ..(*before).clone()
    };
    fixture.rig.run(OWN_TENANT, Command::PutAgent { agent: AIKO, settings });
    fixture.rig.post("/v1/me/sign-in", &aiko, json!({})).await.ok();
    let path = format!("/v1/conversations/{}", fixture.rig.waiting_conversation().await);
    fixture
        .rig
        .call("PATCH", &path, &aiko, json!({"assignee": AIKO}))
        .await
        .ok();
    assert_eq!(fixture.unread(&aiko).await, json!([]));
    fixture
        .rig
        .call("PATCH", &path, &sue, json!({"assignee": null}))
        .await
        .ok();
    fixture
        .rig
        .call("PATCH", &path, &sue, json!({"assignee": AIKO}))
        .await
        .ok();
    assert_eq!(fixture.unread(&aiko).await, json!(["assigned"]));
}

#[tokio::test]
async fn every_waiting_conversation_is_announced_only_on_request() {
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    fixture.rig.post("/v1/me/sign-in", &aiko, json!({})).await.ok();
    fixture.rig.waiting_conversation().await;
    assert_eq!(fixture.unread(&aiko).await, json!([]));
    let events = json!({"events": [{"event": "waiting", "app": true, "push": false, "email": false}]});
    fixture.rig.call("PATCH", PREFERENCES, &aiko, events).await.ok();
    let chat = json!({"channel": "web_chat"});
    fixture.rig.post("/v1/conversations", &customer("ben"), chat).await.ok();
    assert_eq!(fixture.unread(&aiko).await[0], "waiting");
    assert_eq!(fixture.deliver(AIKO, 10 * MINUTE_MS).await, (0, Vec::new()));
}

#[tokio::test]
async fn a_waiting_conversation_costs_the_same_in_a_large_team() {
    for is_attended in [true, false] {
        let fixture = Fixture::new().await;
        let rig = &fixture.rig;
        let mut template = (*rig.state.backend.agent_settings(OWN_TENANT, AIKO).unwrap()).clone();
        if is_attended {
            rig.post("/v1/me/sign-in", &agent("aiko"), json!({})).await.ok();
        } else {
            // The newcomers are available, but not in this queue.
            template.queues.clear();
        }
        let (mut follower, mut costs) = (Follower::load(&rig.state, OWN_TENANT).await.unwrap(), Vec::new());
        for (round, newcomers) in [0, 2 * protocol::limits::PAGE_MAX as u128].into_iter().enumerate() {
            for number in 0..newcomers {
                let settings = routing::settings::AgentSettings {
                    name: format!("agent-{number}"),
                    ..template.clone()
                };
                let (agent, presence) = (AgentId(1_000 + number), PresenceChange::Available);
                rig.run(OWN_TENANT, Command::PutAgent { agent, settings });
                rig.run(OWN_TENANT, Command::SignIn { agent, presence });
            }
            // The first step after a change of the team reads it.
            for name in ["first", "second"] {
                let (visitor, chat) = (customer(&format!("{name}-{round}")), json!({"channel": "web_chat"}));
                rig.post("/v1/conversations", &visitor, chat).await.ok();
                let before = rig.node.queries.load(Ordering::Relaxed);
                while follower.step(now_ms()).await.unwrap() {}
                costs.push(rig.node.queries.load(Ordering::Relaxed) - before);
            }
        }
        assert_eq!(costs[1], costs[3], "{is_attended}: {costs:?}");
        let unread = fixture.unread(&agent("aiko")).await;
        assert_eq!(unread, json!(vec!["unattended"; if is_attended { 0 } else { 4 }]));
    }
}

#[tokio::test]
async fn a_queue_is_unattended_only_while_its_members_are_not_available() {
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    let rig = &fixture.rig;
    let mut follower = Follower::load(&rig.state, OWN_TENANT).await.unwrap();
    for (name, change, count) in [("ann", "sign-in", 0), ("ben", "sign-out", 1), ("cy", "sign-in", 1)] {
        rig.post(&format!("/v1/me/{change}"), &aiko, json!({})).await.ok();
        let chat = json!({"channel": "web_chat"});
        rig.post("/v1/conversations", &customer(name), chat).await.ok();
        while follower.step(now_ms()).await.unwrap() {}
        // The bell of the fixture would read the feed again, with another roster.
        let (_, inbox) = Inbox::load(&rig.state.records(OWN_TENANT), AIKO).await.unwrap();
        assert_eq!(inbox.items.len(), count, "{name}");
    }
}

#[tokio::test]
async fn a_mention_is_read_in_both_lists_and_survives_a_replay_of_the_feed_once() {
    let (fixture, bert) = (Fixture::new().await, agent("bert"));
    let path = fixture.conversation().await;
    let mut deposed = Follower::load(&fixture.rig.state, OWN_TENANT).await.unwrap();
    fixture.mention_bert(&path).await;
    fixture.settle().await;
    deposed.step(now_ms()).await.unwrap();
    let bell = fixture.bell(&bert).await;
    assert_eq!(bell.len(), 1);
    assert_eq!(
        json!([bell[0]["title"], bell[0]["text"]]),
        json!(["aiko mentioned you", "In blue?"])
    );
    fixture.read_all(&bert).await;
    assert_eq!(
        fixture.rig.get("/v1/me/mentions", &bert).await.ok()["mentions"],
        json!([])
    );

    fixture.mention_bert(&path).await;
    assert_eq!(fixture.unread(&bert).await, json!(["mention"]));
    let seen = json!({"until": 1_000});
    fixture.rig.post("/v1/me/mentions/seen", &bert, seen).await.ok();
    assert_eq!(fixture.deliver(BERT, MINUTE_MS).await, (0, Vec::new()));
}

#[tokio::test]
async fn mentions_from_before_the_first_use_are_listed() {
    let rig = TestNode::new(vec![Arc::new(crate::NotificationsFeature)]).await;
    let ((id, _), bert) = (rig.assigned_conversation().await, agent("bert"));
    let note = json!({"body": {"text": "In blue?"}, "mentions": [BERT]});
    let path = format!("/v1/conversations/{id}/notes");
    rig.post(&path, &agent("aiko"), note).await.ok();
    rig.call("PATCH", PREFERENCES, &bert, json!({"language": "ja"}))
        .await
        .ok();
    let list = rig.get("/v1/me/notifications", &bert).await.ok();
    assert_eq!(
        list["notifications"][0]["title"],
        "aikoさんがあなたをメンションしました"
    );
}

#[tokio::test]
async fn nothing_is_sent_or_listed_after_access_has_ended() {
    let (fixture, bert) = (Fixture::new().await, agent("bert"));
    let path = fixture.conversation().await;
    fixture.mention_bert(&path).await;
    assert_eq!(fixture.unread(&bert).await, json!(["mention"]));
    let grant = format!("{path}/grants/{BERT}");
    let revoked = fixture.rig.call("DELETE", &grant, &supervisor(), json!({})).await;
    assert!(revoked.status.is_success());
    assert_eq!(fixture.bell(&bert).await.len(), 0);
    assert_eq!(fixture.deliver(BERT, MINUTE_MS).await, (0, Vec::new()));
}

#[tokio::test]
async fn a_follower_hears_of_replies_until_the_conversation_is_erased() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    let path = fixture.conversation().await;
    let (following, own) = (format!("{path}/followers/{SUE}"), format!("{path}/followers/{BERT}"));
    let hidden = fixture.rig.call("PUT", &own, &agent("bert"), json!({})).await;
    assert_eq!(hidden.status, 404);
    let followed = fixture.rig.call("PUT", &following, &sue, json!({})).await.ok();
    assert_eq!(followed, json!({"followers": [SUE]}));
    fixture.write(&path, "Hello").await;
    assert_eq!(fixture.unread(&sue).await, json!(["followed"]));

    let resolved = json!({"status": "resolved"});
    fixture.rig.call("PATCH", &path, &sue, resolved).await.ok();
    fixture.rig.call("DELETE", &path, &sue, json!(null)).await.ok();
    assert_eq!(fixture.bell(&sue).await.len(), 0);
    let store = fixture.rig.state.records(OWN_TENANT);
    assert_eq!(Inbox::load(&store, SUE).await.unwrap().1.items, []);
    assert_eq!(store.keys(crate::marks::HOLDERS, KeyRange::all()).await.unwrap(), []);
    assert_eq!(store.keys(MARKS, KeyRange::all()).await.unwrap(), []);
}

#[tokio::test]
async fn a_colleague_who_may_see_a_conversation_is_added_as_a_follower_and_notified_once() {
    let (fixture, aiko, sue) = (Fixture::new().await, agent("aiko"), supervisor());
    let (rig, path) = (&fixture.rig, fixture.conversation().await);
    let list = format!("{path}/followers");
    let (of_bert, of_sue) = (format!("{list}/{BERT}"), format!("{list}/{SUE}"));
    let refused = rig.call("PUT", &of_bert, &aiko, json!({})).await;
    assert_eq!(refused.problem(), (422, "follower_without_access"));

    rig.call("PUT", &of_sue, &aiko, json!({})).await.ok();
    assert_eq!(fixture.unread(&sue).await, json!(["follower_added"]));
    fixture.read_all(&sue).await;
    rig.call("PUT", &of_sue, &aiko, json!({})).await.ok();
    assert_eq!(fixture.unread(&sue).await, json!([]));
    assert_eq!(rig.get(&list, &aiko).await.ok(), json!({"followers": [SUE]}));
    let left = rig.call("DELETE", &of_sue, &aiko, json!(null)).await.ok();
    assert_eq!(left, json!({"followers": []}));

    // A follower is listed only for as long as they have access.
    fixture.mention_bert(&path).await;
    let added = rig.call("PUT", &of_bert, &aiko, json!({})).await.ok();
    assert_eq!(added, json!({"followers": [BERT]}));
    let grant = format!("{path}/grants/{BERT}");
    assert!(rig.call("DELETE", &grant, &aiko, json!(null)).await.status.is_success());
    assert_eq!(rig.get(&list, &aiko).await.ok(), json!({"followers": []}));
}

#[tokio::test]
async fn the_following_view_has_what_the_member_follows() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    let rig = &fixture.rig;
    let id = rig.waiting_conversation().await;
    let chat = json!({"channel": "web_chat"});
    rig.post("/v1/conversations", &customer("ben"), chat).await.ok();
    let following = format!("/v1/conversations/{id}/followers/{SUE}");
    rig.call("PUT", &following, &sue, json!({})).await.ok();
    assert_eq!(fixture.followed(&sue).await, [json!(id)]);
    // Conversations that were followed later, and have left memory, do not hide an open one.
    for number in 1..=500 {
        let (key, mut batch) = (Mark::Follow.key(SUE, ConversationId(number)), Batch::default());
        batch.put_for_conversation(MARKS, &key, &(), id.parse().unwrap());
        rig.state.records(OWN_TENANT).commit(batch).await.unwrap();
    }
    assert_eq!(fixture.followed(&sue).await, [json!(id)]);
    assert!(fixture.followed(&agent("aiko")).await.is_empty());
    rig.call("DELETE", &following, &sue, json!(null)).await.ok();
    assert!(fixture.followed(&sue).await.is_empty());
    let refused = rig.get("/v1/conversations?following=you", &sue).await;
    assert_eq!(refused.problem(), (400, "bad_parameter"));
}

#[tokio::test]
async fn a_star_is_personal_and_does_not_follow() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    let rig = &fixture.rig;
    let id = rig.waiting_conversation().await;
    let (star, list) = (format!("/v1/conversations/{id}/star"), "/v1/conversations?starred=me");
    assert_eq!(rig.call("PUT", &star, &sue, json!({})).await.status, 204);
    assert_eq!(rig.get(list, &sue).await.ok()["total"], 1);
    assert_eq!(rig.get(list, &agent("aiko")).await.ok()["total"], 0);
    assert!(fixture.followed(&sue).await.is_empty());
    assert_eq!(rig.call("DELETE", &star, &sue, json!(null)).await.status, 204);
    assert_eq!(rig.get(list, &sue).await.ok()["total"], 0);
}

#[tokio::test]
async fn the_target_of_a_merge_gets_the_stars_and_followers() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    let rig = &fixture.rig;
    let source = rig.waiting_conversation().await;
    let chat = json!({"channel": "web_chat"});
    let started = rig.post("/v1/conversations", &customer("ben"), chat).await.ok();
    let target = started["receipt"]["conversation"].as_str().unwrap();
    for mark in ["star".to_owned(), format!("followers/{SUE}")] {
        let path = format!("/v1/conversations/{source}/{mark}");
        assert!(rig.call("PUT", &path, &sue, json!({})).await.status.is_success());
    }
    let merge = format!("/v1/conversations/{target}/merge");
    rig.post(&merge, &sue, json!({"source": source})).await.ok();
    fixture.settle().await;
    let list = rig.get("/v1/conversations?starred=me", &sue).await.ok();
    assert_eq!(list["total"], 1);
    assert_eq!(list["conversations"][0]["conversation"], target);
    assert!(fixture.followed(&sue).await.contains(&json!(target)));
}

#[tokio::test]
async fn an_offer_is_pushed_unless_a_tab_shows_it_or_it_has_ended() {
    for (case, pushes) in [("unseen", 1), ("shown", 0), ("accepted", 0), ("no device", 0)] {
        let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
        let rig = &fixture.rig;
        if case != "no device" {
            fixture.add_device(&aiko).await;
        }
        rig.post("/v1/me/sign-in", &aiko, json!({})).await.ok();
        let id = rig.waiting_conversation().await;
        let epoch = rig.offer(&id, AIKO).0;
        assert!(fixture.bell(&aiko).await.is_empty(), "{case}");
        let (_, inbox) = Inbox::load(&rig.state.records(OWN_TENANT), AIKO).await.unwrap();
        assert_eq!(inbox.items.len(), usize::from(case != "no device"), "{case}");
        if case == "shown" {
            let read = json!({"read": [inbox.items[0].id]});
            assert_eq!(rig.call("PATCH", "/v1/me/notifications", &aiko, read).await.status, 204);
        } else if case == "accepted" {
            let accept = format!("/v1/conversations/{id}/offer/accept");
            rig.post(&accept, &aiko, json!({"epoch": epoch})).await.ok();
        }
        assert_eq!(fixture.deliver(AIKO, 2_500).await, (pushes, Vec::new()), "{case}");
        assert_eq!(fixture.deliver(AIKO, 3_000).await, (0, Vec::new()), "{case}");
    }
}

#[tokio::test]
async fn quiet_hours_hold_everything_back_until_they_end() {
    let (fixture, bert) = (Fixture::new().await, agent("bert"));
    fixture.add_device(&bert).await;
    // Tokyo is nine hours ahead of UTC all year.
    let minute = now_ms() / MINUTE_MS + 9 * 60;
    let (start, end) = ((minute - 5) % 1_440, (minute + 120) % 1_440);
    let quiet = json!({"enabled": true, "start_minute": start, "end_minute": end, "days": []});
    let update = json!({"time_zone": "Asia/Tokyo", "quiet_hours": quiet});
    fixture.rig.call("PATCH", PREFERENCES, &bert, update).await.ok();
    let path = fixture.conversation().await;
    for _ in 0..4 {
        fixture.mention_bert(&path).await;
    }
    assert_eq!(fixture.deliver(BERT, 100 * MINUTE_MS).await, (0, Vec::new()));
    assert_eq!(
        fixture.deliver(BERT, 121 * MINUTE_MS).await,
        (1, Vec::new()),
        "one summary"
    );
    assert_eq!(fixture.deliver(BERT, 127 * MINUTE_MS).await.1.len(), 1);

    let refused = fixture
        .rig
        .call("PATCH", PREFERENCES, &bert, json!({"time_zone": "Mars"}));
    assert_eq!(refused.await.problem(), (422, "invalid_value"));
}

#[tokio::test]
async fn failed_deliveries_are_retried_and_then_shown_to_the_member() {
    let (fixture, bert) = (Fixture::new().await, agent("bert"));
    fixture.add_device(&bert).await;
    fixture.mention_bert(&fixture.conversation().await).await;
    fixture.push.status.store(410, Ordering::Relaxed);
    fixture.mail.status.store(451, Ordering::Relaxed);
    let (pushes, emails) = fixture.deliver(BERT, MINUTE_MS).await;
    assert_eq!((pushes, emails.len()), (1, 1));
    assert_eq!(fixture.unread(&bert).await, json!(["push_failed", "mention"]));
    assert_eq!(fixture.rig.get(PREFERENCES, &bert).await.ok()["devices"], json!([]));

    fixture.mail.status.store(550, Ordering::Relaxed);
    assert_eq!(fixture.deliver(BERT, 2 * MINUTE_MS).await.1.len(), 1);
    assert_eq!(
        fixture.unread(&bert).await,
        json!(["email_failed", "push_failed", "mention"])
    );
}

#[tokio::test]
async fn an_email_that_a_new_leader_repeats_has_the_same_message_id() {
    let fixture = Fixture::new().await;
    let next_id = async |after_ms: Millis| {
        let (_, emails) = fixture.deliver(BERT, after_ms).await;
        let id = emails[0].lines().find(|line| line.contains("<notification-"));
        id.unwrap().to_owned()
    };
    let path = fixture.conversation().await;
    fixture.mention_bert(&path).await;
    fixture.settle().await;
    let unsent = fixture.rig.node.save_state();
    let first = next_id(MINUTE_MS).await;
    // The leader failed before it recorded the delivery.
    fixture.rig.node.restore_state(&unsent);
    assert_eq!(next_id(2 * MINUTE_MS).await, first);
    fixture.mention_bert(&path).await;
    assert_ne!(next_id(10 * MINUTE_MS).await, first);
}

#[tokio::test]
async fn a_device_gets_nothing_after_its_session_is_revoked() {
    let fixture = Fixture::new().await;
    let session = fixture.rig.session(BERT).await;
    fixture.add_device(&session.bearer).await;
    let other = json!({"name": "x", "endpoint": "http://127.0.0.1:1/", "p256dh": BROWSER_KEY, "auth": "A".repeat(22)});
    let refused = fixture.rig.post("/v1/me/push-devices", &session.bearer, other).await;
    assert_eq!(refused.problem(), (422, "destination_not_allowed"));
    let end = AccountCommand::EndSession(session.id);
    fixture.rig.state.change_accounts(OWN_TENANT, end).await.unwrap();
    fixture.mention_bert(&fixture.conversation().await).await;
    let (pushes, emails) = fixture.deliver(BERT, MINUTE_MS).await;
    assert_eq!((pushes, emails.len()), (0, 1));
}

#[tokio::test]
async fn a_notice_reaches_the_holders_of_a_permission_and_wakes_their_watch() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    let state = &fixture.rig.state;
    let member = Member::load(state, OWN_TENANT, SUE).await.unwrap().unwrap();
    let mut watch = Watch::new(state, member.identity, 1, "notifications", BTreeMap::new()).unwrap();
    assert!(!watch.next().await.unwrap().concat().contains("time_off_requested"));

    let planners = Recipients::Permission(Permission::WorkforceManage);
    let mut notice = Notice {
        by: Some(AIKO),
        about: vec![AIKO],
        ..Notice::new(planners, NotificationKind::TimeOffRequested)
    };
    send(state, OWN_TENANT, &notice).await.unwrap();
    assert_eq!(fixture.bell(&sue).await[0]["title"], "aiko requested time off");
    assert_eq!(fixture.unread(&agent("bert")).await, json!([]));
    let frames = tokio::time::timeout(Duration::from_secs(30), watch.next()).await;
    assert!(frames.unwrap().unwrap().concat().contains("time_off_requested"));

    notice.is_withdrawal = true;
    send(state, OWN_TENANT, &notice).await.unwrap();
    assert_eq!(fixture.unread(&sue).await, json!([]));
}

#[tokio::test]
async fn a_rule_notifies_only_the_recipients_who_may_see_the_conversation() {
    use routing::platform::automation::{AutomationCommand, MacroRun, Operation, Plan, Step};

    let fixture = Fixture::new().await;
    let recipients = json!([{"type": "supervisors"}, {"type": "agent", "agent": BERT}]);
    let action = json!({"type": "notify", "recipients": recipients, "message": "Call back today"});
    let rule = json!({"title": "VIP", "trigger": {"type": "message_received"}, "actions": [action]});
    fixture.rig.resource("automation_rule", "vip", rule).await.ok();
    let path = fixture.conversation().await;
    // A macro writes the same entry as a rule, and needs no runner.
    let step = Step {
        action: "notify".to_owned(),
        operation: Operation::Update(Box::default()),
    };
    let run = MacroRun {
        plan: Plan {
            name: "vip".to_owned(),
            title: "VIP".to_owned(),
            steps: vec![step],
        },
        conversation: path.rsplit('/').next().unwrap().parse().unwrap(),
        editor: routing::helpdesk::Editor {
            by: routing::command::Principal::Agent(SUE),
            supervising: true,
        },
        may_write: false,
    };
    let run = AutomationCommand::RunMacro(run);
    fixture.rig.run(OWN_TENANT, Command::Automation(Box::new(run)));
    let bell = fixture.bell(&supervisor()).await;
    assert_eq!(
        json!([bell[0]["title"], bell[0]["text"]]),
        json!(["VIP", "Call back today"])
    );
    assert_eq!(fixture.unread(&agent("bert")).await, json!([]));
}

#[tokio::test]
async fn a_new_leader_sends_each_reminder_at_its_time_unless_it_was_canceled() {
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    let (rig, path) = (&fixture.rig, fixture.conversation().await);
    let text = json!({"body": {"text": "Ask the courier"}});
    let note = rig.post(&format!("{path}/notes"), &aiko, text).await.ok();
    let (url, at_ms) = (format!("{path}/reminders"), now_ms() + 60 * MINUTE_MS);
    // The later reminder is set first, and must not be taken for an outdated one.
    for reminder in [
        json!({"remind_at_ms": at_ms + 2, "of": note["seq"]}),
        json!({"remind_at_ms": at_ms, "of": note["seq"]}),
        json!({"remind_at_ms": at_ms + 1}),
        json!({"remind_at_ms": at_ms + 1, "canceled": true}),
    ] {
        rig.post(&url, &aiko, reminder).await.ok();
    }
    let in_seconds = rig.post(&url, &aiko, json!({"remind_at_ms": at_ms / 1_000})).await;
    assert_eq!(in_seconds.problem(), (422, "invalid_value"));

    for (now_ms, expected) in [
        (at_ms - 1, json!([])),
        (at_ms + 1, json!(["reminder"])),
        (at_ms + 2, json!(["reminder", "reminder"])),
    ] {
        let mut intake = Intake::new(&rig.state, OWN_TENANT);
        intake.take_notices(now_ms).await.unwrap();
        assert_eq!(fixture.unread(&aiko).await, expected);
    }
    assert_eq!(fixture.bell(&aiko).await[0]["text"], "Ask the courier");
    let conversation = rig.get(&path, &aiko).await.ok();
    assert_eq!(
        json!([conversation["status"], conversation["assignee"]]),
        json!(["open", AIKO])
    );
    let shown = rig.get(&format!("{path}/entries"), &customer("ann")).await.ok();
    assert!(!shown.to_string().contains("reminder"));
}

async fn add_references(rig: &TestNode, after_ms: Millis) {
    let mut after = String::new();
    while references::step(&rig.state, OWN_TENANT, &mut after, now_ms() + after_ms)
        .await
        .unwrap()
    {}
}

#[tokio::test]
async fn a_reference_waits_a_day_for_an_incomplete_index_without_holding_up_others() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    let rig = &fixture.rig;
    let start = async |name: &str| {
        let body = json!({"message": {"text": "Hello"}});
        let started = rig.post("/v1/conversations", &customer(name), body).await.ok();
        format!(
            "/v1/conversations/{}",
            started["receipt"]["conversation"].as_str().unwrap()
        )
    };
    let is_referenced = async |path: &str| {
        let page = rig.get(&format!("{path}/entries"), &sue).await.ok();
        let entries = page["entries"].as_array().unwrap();
        entries.iter().any(|it| it["content"]["kind"] == "referenced")
    };
    let archived = start("ann").await;
    rig.post(&format!("{archived}/close"), &sue, json!({})).await.ok();
    fixture.settle().await;
    let segment = rig.archive_now().await.remove(0);
    let (open, source) = (start("bob").await, start("cy").await);
    let note = json!({"body": {"text": "Like #1 and #2"}});
    rig.post(&format!("{source}/notes"), &sue, note).await.ok();
    fixture.settle().await;

    let store = &rig.archive().store;
    let content = store.get(OWN_TENANT, &segment).await.unwrap();
    store.delete(OWN_TENANT, segment.id).await.unwrap();
    rig.clear_archive_cache();
    rig.node.set_indexer(Indexer::in_memory());
    add_references(rig, 0).await;
    assert!(is_referenced(&open).await);

    store.put(OWN_TENANT, segment.id, content).await.unwrap();
    rig.clear_archive_cache();
    rig.node.set_indexer(Indexer::in_memory());
    add_references(rig, 0).await;
    assert!(is_referenced(&archived).await);

    let note = json!({"body": {"text": "Order #999"}});
    rig.post(&format!("{source}/notes"), &sue, note).await.ok();
    fixture.settle().await;
    store.delete(OWN_TENANT, segment.id).await.unwrap();
    rig.clear_archive_cache();
    rig.node.set_indexer(Indexer::in_memory());
    let records = rig.state.records(OWN_TENANT);
    for (after_ms, count) in [(references::WAIT_MAX_MS / 2, 1), (references::WAIT_MAX_MS, 0)] {
        add_references(rig, after_ms).await;
        let pending = records.list(references::PENDING, KeyRange::all(), 10).await.unwrap();
        assert_eq!(pending.len(), count);
    }
}

#[tokio::test]
async fn a_member_has_a_limited_number_of_pending_reminders() {
    let (fixture, aiko) = (Fixture::new().await, agent("aiko"));
    let (rig, path) = (&fixture.rig, fixture.conversation().await);
    let (url, at_ms) = (format!("{path}/reminders"), now_ms() + 60 * MINUTE_MS);
    // One place is free, because the first of these has passed.
    let times = (0..REMINDERS_MAX as u64).map(|number| 2 * number * at_ms);
    let others = std::collections::BTreeSet::from_iter(times.map(|time| (time, ConversationId(1))));
    let store = rig.state.records(OWN_TENANT);
    store.put(REMINDERS, &AIKO.to_string(), &others).await.unwrap();
    let (last, extra) = (json!({"remind_at_ms": at_ms}), json!({"remind_at_ms": at_ms + 1}));
    for _ in 0..2 {
        rig.post(&url, &aiko, last.clone()).await.ok();
    }
    assert_eq!(rig.post(&url, &aiko, extra.clone()).await.problem(), (422, "too_large"));
    let cancel = json!({"remind_at_ms": at_ms, "canceled": true});
    rig.post(&url, &aiko, cancel).await.ok();
    rig.post(&url, &aiko, extra).await.ok();
}

#[tokio::test]
async fn a_note_shows_once_in_a_conversation_that_it_names_and_that_its_author_may_see() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    let (rig, path) = (&fixture.rig, fixture.conversation().await);
    let start = json!({"customer": "eve", "channel": "email", "to": {"external": true}, "message": {"text": "Hello"}});
    let started = rig.post("/v1/conversations", &sue, start).await.ok();
    let other = format!(
        "/v1/conversations/{}",
        started["receipt"]["conversation"].as_str().unwrap()
    );
    let named = rig.call("PATCH", &other, &sue, json!({"assignee": SUE})).await.ok();
    assert_eq!(rig.get(&other, &agent("aiko")).await.status, 404);

    let note = json!({"body": {"text": format!("Like #{}, order #99999", named["number"])}});
    for author in [agent("aiko"), supervisor(), supervisor()] {
        rig.post(&format!("{path}/notes"), &author, note.clone()).await.ok();
    }
    fixture.settle().await;
    add_references(rig, 0).await;
    let page = rig.get(&format!("{other}/entries"), &sue).await.ok();
    let contents = page["entries"].as_array().unwrap().iter().map(|it| &it["content"]);
    let references = contents.filter(|it| it["kind"] == "referenced");
    let source = rig.get(&path, &sue).await.ok();
    assert_eq!(
        Vec::from_iter(references.map(|it| json!([it["agent"], it["other"], it["number"]]))),
        [json!([SUE, source["conversation"], source["number"]])]
    );
}
