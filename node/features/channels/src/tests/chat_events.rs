//! Tests of events from messaging services, from a signed WhatsApp webhook to what the API shows.

mod edge_cases;

use std::sync::Arc;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use axum::body::Body;
use axum::http::{Request, StatusCode, Uri};
use axum::response::IntoResponse;
use engine::query;
use messaging::inbound::{
    Chat, ChatEvent, DeliveryStatus as ReportedStatus, Event, Member, StatusTarget, StatusUpdate,
};
use protocol::messaging::{ChatAction, ChatMessage, Referral};
use routing::command::{Author, Command, Principal, Reader};
use routing::conversation::channels::{DeliveryStatus, SentMessage, provider_id};
use routing::conversation::chat::PendingDownload;
use routing::ids::{ConversationId, Seq};
use routing::platform::holds::HoldTarget;
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, customer, supervisor};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;

use crate::inbound::{active_channel, last_inbound, store_event};

const SECRET: &str = "the-app-secret-of-these-tests";
const ANA: &str = "447700900123";
const ALIAS: &str = "GB.4400000001";
const PNG: &[u8] = b"\x89PNG\r\n\x1a\nand what follows";

/// A tenant with the WhatsApp accounts `shop` (number 100) and `outlet` (number 200).
struct Shop {
    node: TestNode,
    /// The status with which the stand-in for the service answers.
    media_status: Arc<AtomicU16>,
    service: JoinHandle<()>,
}

impl Drop for Shop {
    fn drop(&mut self) {
        self.service.abort();
    }
}

impl Shop {
    async fn new() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let media_status = Arc::new(AtomicU16::new(200));
        let (status, file_url) = (media_status.clone(), format!("{url}/file"));
        let router = axum::Router::new().fallback(move |uri: Uri| {
            let response = match (status.load(Ordering::Relaxed), uri.path()) {
                (200, "/file") => PNG.into_response(),
                (200, _) => axum::Json(json!({"url": file_url})).into_response(),
                (status, _) => StatusCode::from_u16(status).unwrap().into_response(),
            };
            std::future::ready(response)
        });
        let service = runtime::task::spawn(async move { axum::serve(listener, router).await.unwrap() });
        let node = super::rig().await;
        node.resource("secret", "meta", json!({"value": SECRET})).await.ok();
        for (name, number) in [("shop", "100"), ("outlet", "200")] {
            let driver = json!({
                "name": "whatsapp",
                "options": {"phone_number_id": number, "api_url": url},
                "secrets": {"access_token": "meta", "app_secret": "meta", "verify_token": "meta"},
            });
            node.resource("channel", name, json!({"channel": "whatsapp", "driver": driver}))
                .await
                .ok();
        }
        Self {
            node,
            media_status,
            service,
        }
    }

    /// Posts `value` for each business number to the URL of `shop`, and returns the status and the error code.
    async fn post(&self, values: Vec<(&str, &str, Value)>) -> (u16, String) {
        let changes = values.into_iter().map(|(number, field, mut value)| {
            value["messaging_product"] = json!("whatsapp");
            value["metadata"] = json!({"phone_number_id": number});
            json!({"field": field, "value": value})
        });
        let entry = json!({"id": "1", "changes": changes.collect::<Vec<_>>()});
        let body = json!({"object": "whatsapp_business_account", "entry": [entry]}).to_string();
        let key = ring::hmac::Key::new(ring::hmac::HMAC_SHA256, SECRET.as_bytes());
        let tag = ring::hmac::sign(&key, body.as_bytes());
        let signature: Vec<String> = tag.as_ref().iter().map(|byte| format!("{byte:02x}")).collect();
        let request = Request::post(format!("/v1/channels/{OWN_TENANT}/shop"))
            .header("x-hub-signature-256", format!("sha256={}", signature.concat()))
            .body(Body::from(body));
        let response = TestNode::send(&self.node.public, request.unwrap()).await;
        match response.status == 200 {
            true => (200, String::new()),
            false => (response.problem().0, response.problem().1.to_owned()),
        }
    }

    async fn receive(&self, messages: Value) {
        let result = self
            .post(vec![("100", "messages", json!({"messages": messages}))])
            .await;
        assert_eq!(result, (200, String::new()));
    }

    async fn store(&self, event: Event) {
        let state = &self.node.state;
        let active = active_channel(state, OWN_TENANT, "shop").await.unwrap();
        store_event(state, OWN_TENANT, "shop", &active, event).await.unwrap();
    }

    /// Returns all conversations, oldest first.
    async fn conversations(&self) -> Vec<Value> {
        let page = self
            .node
            .get("/v1/conversations?limit=200&status=open,resolved", &supervisor())
            .await
            .ok();
        let mut all = page["conversations"].as_array().unwrap().clone();
        all.sort_by_key(|conversation| conversation["number"].as_u64());
        all
    }

    async fn only(&self) -> Value {
        let mut all = self.conversations().await;
        assert_eq!(all.len(), 1, "{all:?}");
        all.remove(0)
    }

    async fn id(&self) -> ConversationId {
        self.only().await["conversation"].as_str().unwrap().parse().unwrap()
    }

    async fn reach(&self) -> routing::conversation::channels::ChannelAddress {
        let query = query::ReplyAddress(self.id().await);
        self.node.state.query(OWN_TENANT, query).await.unwrap().unwrap()
    }

    /// Returns the contents of the only conversation's entries of one kind, each with its `seq`.
    async fn entries(&self, kind: &str) -> Vec<Value> {
        let path = format!("/v1/conversations/{}/entries?limit=500", self.id().await);
        let page = self.node.get(&path, &supervisor()).await.ok();
        let contents = page["entries"].as_array().unwrap().iter().map(|entry| {
            let mut content = entry["content"].clone();
            content["seq"] = entry["seq"].clone();
            content
        });
        contents
            .filter(|content| kind.is_empty() || content["kind"] == kind)
            .collect()
    }

    async fn transcript(&self) -> String {
        json!(self.entries("").await).to_string()
    }

    /// Posts a reply, and records that the service accepted it as `id`.
    async fn reply(&self, id: Option<&str>) -> Seq {
        let conversation = self.id().await;
        let command = Command::PostMessage {
            conversation,
            author: Author::Supervisor(Principal::Admin("root".to_owned())),
            body: protocol::frames::Text::plain("On its way").into(),
        };
        let seq = self.node.run(OWN_TENANT, command).seq.unwrap();
        if let Some(id) = id {
            let sent = SentMessage::Entry { conversation, seq };
            let status = DeliveryStatus::Accepted(Some(provider_id("shop", id)));
            self.node.run(OWN_TENANT, Command::UpdateDelivery { sent, status });
        }
        seq
    }

    async fn resolve(&self) {
        let path = format!("/v1/conversations/{}", self.id().await);
        self.node
            .call("PATCH", &path, &supervisor(), json!({"status": "resolved"}))
            .await
            .ok();
    }

    /// Makes one attempt to download the file of the `channel_event` entry `event`, as the shard's leader does.
    async fn download(&self, event: &Value) -> Option<Duration> {
        let download = PendingDownload {
            file: event["files"][0].as_str().unwrap().parse().unwrap(),
            event: event["seq"].as_u64().unwrap(),
            account: "shop".into(),
            author: Author::Customer,
            deadline_ms: u64::MAX,
        };
        crate::media::attempt(&self.node.state, OWN_TENANT, self.id().await, &download).await
    }
}

fn message(id: &str, kind: &str, content: Value) -> Value {
    json!({"from": ANA, "id": id, "timestamp": (now_ms() / 1_000).to_string(), "type": kind, kind: content})
}

fn text(id: &str, body: &str) -> Value {
    message(id, "text", json!({"body": body}))
}

fn chat(address: &str, aliases: &[&str]) -> Chat {
    Chat {
        aliases: aliases.iter().map(|alias| (*alias).to_owned()).collect(),
        ..Chat::with(address)
    }
}

fn event(id: &str, chat: Chat, action: ChatAction) -> ChatEvent {
    ChatEvent {
        id: id.to_owned(),
        account: None,
        chat,
        at_ms: None,
        reply_context: None,
        action,
    }
}

fn hello() -> ChatAction {
    let message = ChatMessage::text("Hello");
    ChatAction::Message { message }
}

#[tokio::test]
async fn a_large_batch_is_stored_once_and_in_order() {
    let shop = Shop::new().await;
    let texts: Vec<String> = (0..100).map(|number| number.to_string()).collect();
    let batch: Vec<Value> = texts.iter().map(|number| text(number, number)).collect();
    for _ in 0..2 {
        shop.receive(json!(batch)).await;
    }
    let stored = shop.entries("message").await;
    assert_eq!(
        json!(stored.iter().map(|entry| &entry["body"]["text"]).collect::<Vec<_>>()),
        json!(texts)
    );
}

#[tokio::test]
async fn events_reach_the_account_that_they_name() {
    let shop = Shop::new().await;
    let to = |number, messages: Value| (number, "messages", json!({"messages": messages}));
    let batch = vec![
        to("300", json!([text("c", "bread")])),
        to("100", json!([text("a", "bicycle")])),
        to("200", json!([text("b", "tent")])),
    ];
    assert_eq!(shop.post(batch).await, (422, "unknown_account".to_owned()));
    let mut accounts = Vec::new();
    for conversation in shop.conversations().await {
        let id = conversation["conversation"].as_str().unwrap().parse().unwrap();
        let reach = shop
            .node
            .state
            .query(OWN_TENANT, query::ReplyAddress(id))
            .await
            .unwrap();
        accounts.push(reach.unwrap().account.to_string());
    }
    assert_eq!(accounts, ["shop", "outlet"]);
}

#[tokio::test]
async fn a_bad_event_costs_only_that_event() {
    let shop = Shop::new().await;
    let messages = json!({"messages": [{"id": "a", "type": "text"}, text("b", "Hello")]});
    let result = shop.post(vec![("100", "messages", messages)]).await;
    assert_eq!(result, (200, String::new()));
    let only_bad = json!({"messages": [{"id": "a", "type": "text"}]});
    assert_eq!(
        shop.post(vec![("100", "messages", only_bad)]).await,
        (422, "invalid_event".to_owned())
    );
    assert_eq!(shop.entries("message").await.len(), 1);
}

#[tokio::test]
async fn aliases_lead_to_one_contact_and_one_conversation() {
    let (number, alias, both) = (chat(ANA, &[]), chat(ALIAS, &[]), chat(ANA, &[ALIAS]));
    for order in [
        [&both, &alias, &number],
        [&alias, &both, &number],
        [&number, &both, &alias],
    ] {
        let shop = Shop::new().await;
        for (id, chat) in ["a", "b", "c"].into_iter().zip(order) {
            shop.store(Event::Chat(event(id, chat.clone(), hello()))).await;
        }
        assert_eq!(shop.entries("message").await.len(), 3);
    }

    // Two contacts are merged once the service links their addresses.
    let shop = Shop::new().await;
    for (id, chat) in [("a", number), ("b", alias), ("c", both)] {
        shop.store(Event::Chat(event(id, chat, hello()))).await;
    }
    let customer = shop.conversations().await[0]["customer"].as_str().unwrap().to_owned();
    let contact = query::Contact(routing::ids::CustomerId(customer));
    let profile = shop.node.state.query(OWN_TENANT, contact).await.unwrap().unwrap();
    assert_eq!((profile.others.len(), profile.addresses.len()), (1, 2));
}

#[tokio::test]
async fn an_imported_number_is_recognized_and_keeps_its_name() {
    let shop = Shop::new().await;
    // The state clamps the service's timestamps to its own clock.
    shop.node.node.began_ms.store(now_ms(), Ordering::Relaxed);
    let known = json!({"add_addresses": [{"channel": "whatsapp", "address": format!("+{ANA}")}]});
    let saved = shop.node.call("PATCH", "/v1/contacts/ana", &supervisor(), known).await;
    saved.ok();
    let mut named = event("a", chat(ANA, &[]), hello());
    (named.chat.name, named.reply_context) = (Some("Ana Prado".to_owned()), Some("reply-token".to_owned()));
    named.chat.member = Some(Member::default());
    shop.store(Event::Chat(named)).await;
    let mut late = event("b", chat(ANA, &[]), hello());
    late.at_ms = Some(now_ms() - 20 * 3_600_000);
    let deadline = shop.only().await["attributes"]["answer_until_ms"].clone();
    shop.store(Event::Chat(late)).await;

    let conversation = shop.only().await;
    assert_eq!(conversation["customer"], "ana");
    assert_eq!(
        conversation["attributes"],
        json!({"name": "Ana Prado", "answer_until_ms": deadline})
    );
    let last = last_inbound(&shop.node.state, OWN_TENANT, shop.id().await, &shop.reach().await)
        .await
        .unwrap();
    assert_eq!(last.unwrap().reply_context.as_deref(), Some("reply-token"));
    assert!(!shop.transcript().await.contains("reply-token"));
    let path = format!("/v1/conversations/{}/entries", shop.id().await);
    assert!(
        !shop
            .node
            .get(&path, &customer("ana"))
            .await
            .ok()
            .to_string()
            .contains("channel_event")
    );
}

#[tokio::test]
async fn reactions_and_echoes_reopen_nothing() {
    let shop = Shop::new().await;
    let reaction = json!([message("r", "reaction", json!({"message_id": "sent", "emoji": "👍"}))]);
    shop.receive(reaction.clone()).await;
    assert!(shop.conversations().await.is_empty());

    shop.receive(json!([text("a", "Where is it?")])).await;
    let echo = |id| {
        let message = ChatMessage::text("Tomorrow");
        Event::Chat(event(id, chat(ANA, &[]), ChatAction::Echo { message }))
    };
    shop.store(echo("e")).await;
    let view = shop.node.state.view(OWN_TENANT, shop.id().await).await.unwrap();
    assert!(!view.awaiting_reply);
    let sent = shop.reply(Some("sent")).await;
    shop.store(echo("sent")).await;
    shop.resolve().await;
    shop.node.archive_now().await;
    for _ in 0..2 {
        shop.receive(reaction.clone()).await;
    }
    let events = shop.entries("channel_event").await;
    let kinds: Vec<_> = events
        .iter()
        .map(|event| (&event["action"]["type"], &event["target"]))
        .collect();
    assert_eq!(json!(kinds), json!([["echo", null], ["reaction", sent]]));
    assert_eq!(shop.only().await["status"], "resolved");
}

#[tokio::test]
async fn a_referral_reaches_the_conversation_that_follows() {
    let shop = Shop::new().await;
    let referral = Referral {
        title: Some("Winter tents".to_owned()),
        ..Referral::default()
    };
    shop.store(Event::Chat(event(
        "r",
        chat(ANA, &[]),
        ChatAction::Referral { referral },
    )))
    .await;
    assert_eq!(shop.only().await["status"], "resolved");
    shop.receive(json!([text("a", "More about this?")])).await;
    let conversation = shop.only().await;
    assert_eq!(conversation["status"], "open");
    assert_eq!(conversation["attributes"]["referral_title"], "Winter tents");
}

#[tokio::test]
async fn a_watermark_marks_only_sent_messages_as_read() {
    let shop = Shop::new().await;
    shop.receive(json!([text("a", "Hello")])).await;
    let sent = shop.reply(Some("sent")).await;
    shop.reply(None).await;
    shop.store(Event::Status(StatusUpdate {
        account: None,
        chat: chat(ALIAS, &[ANA]),
        target: StatusTarget::SentUntil(u64::MAX),
        status: ReportedStatus::Read,
    }))
    .await;
    let view = shop.node.state.view(OWN_TENANT, shop.id().await).await.unwrap();
    assert!(view.read.contains(&(Reader::Customer, sent)), "{:?}", view.read);
}

#[tokio::test]
async fn media_is_retried_and_stored_once_or_reported() {
    let shop = Shop::new().await;
    let photo = |id| message(id, "image", json!({"id": "4100"}));
    shop.receive(json!([photo("a"), photo("b")])).await;
    shop.resolve().await;
    let events = shop.entries("channel_event").await;

    for (status, event, is_retried) in [(503, 0, true), (200, 0, false), (200, 0, false), (404, 1, false)] {
        shop.media_status.store(status, Ordering::Relaxed);
        assert_eq!(shop.download(&events[event]).await.is_some(), is_retried, "{status}");
    }
    let (files, failures) = (shop.entries("file").await, shop.entries("download_failed").await);
    assert_eq!((files.len(), failures.len()), (1, 1));
    assert_eq!(
        (&files[0]["file"], &failures[0]["file"]),
        (&events[0]["files"][0], &events[1]["files"][0])
    );
    assert_eq!(
        (&files[0]["name"], &files[0]["author"]["role"]),
        (&json!("image.png"), &json!("customer"))
    );
    assert_eq!(shop.only().await["status"], "resolved");
}

#[tokio::test]
async fn a_deletion_destroys_the_message_unless_it_is_held() {
    for is_held in [false, true] {
        let shop = Shop::new().await;
        shop.receive(json!([message(
            "a",
            "image",
            json!({"id": "71717", "caption": "house 12"})
        )]))
        .await;
        shop.download(&shop.entries("channel_event").await[0]).await;
        let (target, message) = ("a".to_owned(), ChatMessage::text("house 21"));
        shop.store(Event::Chat(event(
            "e",
            chat(ANA, &[]),
            ChatAction::Edit { target, message },
        )))
        .await;
        if is_held {
            let hold = Command::PlaceHold {
                target: HoldTarget::Conversation(shop.id().await),
                reason: "case 1".to_owned(),
                customers: Vec::new(),
                conversations: Vec::new(),
                by: Principal::Admin("root".to_owned()),
            };
            shop.node.run(OWN_TENANT, hold);
        }
        let deletion = event("d", chat(ANA, &[]), ChatAction::Deletion { target: "a".to_owned() });
        shop.store(Event::Chat(deletion.clone())).await;
        let transcript = shop.transcript().await;
        for content in ["house 12", "house 21", "image.png", "\"71717\""] {
            assert_eq!(transcript.contains(content), is_held, "{content} in {transcript}");
        }
        assert!(transcript.contains("deletion"));
        shop.store(Event::Chat(deletion)).await;
        assert_eq!(shop.transcript().await, transcript);
    }
}
