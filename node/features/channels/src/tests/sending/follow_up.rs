//! Tests of the email that carries a chat's unread replies.

use lettre::Message;
use serde_json::{Value, json};
use testing::{agent, customer};

use super::fixture::{HANA, Thread, envelope, parse};
use crate::message::OutboundMessage;

async fn reply(chat: &Thread, text: &str) -> u64 {
    chat.post("messages", json!({"body": {"text": text}})).await
}

async fn ask(chat: &Thread, text: &str) {
    let body = json!({"body": {"text": text}});
    chat.rig.post(&chat.path("messages"), &customer("ann"), body).await.ok();
}

/// Returns the email that leaves for the reply `seq` if the customer has read up to `read_until`.
async fn follow_up(chat: &Thread, seq: u64, read_until: u64) -> Option<Message> {
    let message = OutboundMessage {
        read_until: Some(read_until),
        ..chat.message(seq).await
    };
    Some(chat.compose(&message, &chat.prepare(&message).await?))
}

#[tokio::test]
async fn unread_replies_leave_as_one_email_without_the_visitors_text() {
    let chat = Thread::chat(json!({})).await;
    ask(&chat, "Buy cheap watches").await;
    let read = reply(&chat, "Hello").await;
    let first = reply(&chat, "We ship to Osaka.").await;
    chat.post("notes", json!({"body": {"text": "internal"}})).await;
    // This is what remains of a reply that was unsent.
    reply(&chat, routing::event::DELETED).await;
    chat.upload("name=rates.csv", b"a,b\n").await;
    let last = reply(&chat, "It takes two days.").await;

    // A retry sends the same email.
    for _ in 0..2 {
        let mail = follow_up(&chat, last, read).await.unwrap();
        assert_eq!(envelope(&mail), [HANA]);
        let sent = parse(&mail);
        let lines: Vec<&str> = sent.text.lines().filter(|line| !line.is_empty()).collect();
        assert_eq!(lines, ["We ship to Osaka.", "It takes two days."]);
        assert_eq!(sent.attachments.len(), 1);
    }
    assert!(follow_up(&chat, first, read).await.is_none());
    // Edits rely on this to know which replies have left.
    let entries = crate::entries_after(&chat.rig.state, testing::OWN_TENANT, chat.id.parse().unwrap(), last).await;
    let quoted = entries.unwrap().into_iter().find_map(|entry| match entry.kind {
        routing::event::EntryKind::Email { email, .. } => email.composition.map(|it| it.quoted),
        _ => None,
    });
    assert_eq!(quoted, Some(vec![first]));

    let later = reply(&chat, "Anything else?").await;
    let sent = parse(&follow_up(&chat, later, read).await.unwrap());
    assert_eq!((sent.text.trim(), sent.attachments.len()), ("Anything else?", 0));
    assert_eq!(sent.references.len(), 1, "the emails form one thread");
}

#[tokio::test]
async fn the_email_links_to_the_chat_only_for_a_signed_in_customer_on_a_named_site() {
    let mut chat = Thread::chat(json!({})).await;
    let widget = json!({"origins": ["https://shop.example", "*"]});
    chat.rig.resource("widget", "shop", widget).await.ok();
    let url = format!("/v1/widgets/{}/shop", testing::OWN_TENANT);
    let request = testing::TestNode::request("POST", &url, None, Some("{}".to_owned()));
    let issued = testing::TestNode::send(&chat.rig.public, request).await.ok();
    let visitor = issued["token"].as_str().unwrap().to_owned();
    for (token, page, has_link) in [
        (customer("bob"), "https://shop.example/mugs?next=1#top", true),
        (customer("cho"), "https://evil.example/mugs", false),
        (visitor, "https://shop.example/mugs", false),
    ] {
        let start = json!({"channel": "web_chat", "attributes": {"chat_widget": "shop", "page": page}});
        let started = chat.rig.post("/v1/conversations", &token, start).await.ok();
        chat.id = started["receipt"]["conversation"].as_str().unwrap().to_owned();
        let (path, body) = (chat.path("messages"), json!({"body": {"text": "Hello"}}));
        let sent = chat.rig.post(&path, &testing::supervisor(), body).await.ok();
        let mail = follow_up(&chat, sent["seq"].as_u64().unwrap(), 0).await.unwrap();
        let text = parse(&mail).text;
        let link = format!("https://shop.example/mugs#kaiwa={}", chat.id);
        assert_eq!(
            (text.contains(&link), text.contains("#kaiwa")),
            (has_link, has_link),
            "{text}"
        );
    }
}

#[tokio::test]
async fn a_reply_that_was_read_or_answered_is_not_emailed() {
    let chat = Thread::chat(json!({})).await;
    let first = reply(&chat, "Hello").await;
    assert!(follow_up(&chat, first, first).await.is_none());
    ask(&chat, "Buy cheap watches").await;
    assert!(follow_up(&chat, first, 0).await.is_none());
    let second = reply(&chat, "No, thank you.").await;
    let sent = parse(&follow_up(&chat, second, 0).await.unwrap());
    assert_eq!(sent.text.trim(), "No, thank you.");
}

#[tokio::test]
async fn a_mailbox_follows_up_by_default_only_in_a_new_workspace() {
    for (is_new, settings, account) in [
        (true, json!({}), json!("account")),
        (true, json!({"email_continuity": false}), Value::Null),
        (false, json!({}), Value::Null),
        (false, json!({"email_continuity": true}), json!("account")),
    ] {
        let chat = Thread::chat(settings).await;
        if is_new {
            let marked = engine::service::workspace::mark_as_new(&chat.rig.state, testing::OWN_TENANT);
            marked.await.unwrap();
        }
        let follow_up = chat.rig.get(&chat.path("follow-up"), &agent("aiko")).await.ok();
        assert_eq!(follow_up["account"], account);
        let options = chat.rig.get("/v1/me/chat-options", &customer("ann")).await.ok();
        assert_eq!(options["email_replies"], account.is_string());
    }
}

#[tokio::test]
async fn an_address_that_an_agent_adds_does_not_show_its_owners_answer_to_the_visitor() {
    let (chat, aiko) = (Thread::chat(json!({"email_continuity": true})).await, agent("aiko"));
    let path = chat.path("follow-up");
    let unreachable = json!({"push": false, "account": "account"});
    assert_eq!(chat.rig.get(&path, &aiko).await.ok(), unreachable);
    let several = json!({"address": "a@example.org, b@example.org"});
    let refused = chat.rig.call("PUT", &path, &aiko, several).await;
    assert_eq!(refused.problem(), (422, "invalid_address"));
    chat.rig.call("PUT", &path, &aiko, json!({"address": HANA})).await.ok();
    assert_eq!(chat.rig.get(&path, &aiko).await.ok()["address"], HANA);

    let seq = reply(&chat, "What is your door code?").await;
    follow_up(&chat, seq, 0).await.unwrap();
    let email = chat.last_email().await;
    let headers = format!("In-Reply-To: {}\r\n", email["message_id"].as_str().unwrap());
    chat.receive(HANA, &headers, "It is 1234.").await;
    let contents = chat.contents().await;
    assert!(contents.iter().all(|entry| entry["body"]["text"] != "It is 1234."));
    let all = chat.rig.get("/v1/conversations", &testing::supervisor()).await.ok();
    let mut all = all["conversations"].as_array().unwrap().iter();
    assert!(all.any(|one| one["attributes"]["staff.in_reply_to"] == chat.id.as_str()));
}

#[tokio::test]
async fn only_a_signed_in_customer_is_emailed_at_a_verified_address_of_the_contact() {
    let (chat, sue) = (Thread::chat(json!({})).await, testing::supervisor());
    let address = async |id: &str| {
        let path = format!("/v1/conversations/{id}/follow-up");
        chat.rig.get(&path, &sue).await.ok()["address"].clone()
    };
    let start = async |token: String, attributes: Value| {
        let body = json!({"channel": "web_chat", "attributes": attributes});
        let started = chat.rig.post("/v1/conversations", &token, body).await.ok();
        started["receipt"]["conversation"].as_str().unwrap().to_owned()
    };
    start(customer("ann"), json!({"email": "typed@example.org"})).await;
    assert_eq!(
        address(&chat.id).await,
        Value::Null,
        "she only typed it, in another chat"
    );
    let stored = json!({"add_addresses": [{"channel": "email", "address": HANA}]});
    chat.rig.call("PATCH", "/v1/contacts/ann", &sue, stored).await.ok();
    assert_eq!(address(&chat.id).await, HANA);

    // A merge does not prove that the visitor is Ann.
    chat.rig
        .resource("widget", "shop", json!({"origins": ["*"]}))
        .await
        .ok();
    let path = format!("/v1/widgets/{}/shop", testing::OWN_TENANT);
    let issued = chat.rig.post(&path, "", json!({})).await.ok();
    let token = issued["token"].as_str().unwrap().to_owned();
    let visitor = chat.rig.get("/v1/me", &token).await.ok()["customer"].clone();
    let anonymous = start(token, json!({})).await;
    let merge = json!({"merged_id": visitor});
    chat.rig.post("/v1/contacts/ann/merge", &sue, merge).await.ok();
    assert_eq!(address(&anonymous).await, Value::Null);
}

#[tokio::test]
async fn the_signature_is_in_the_language_of_the_chat() {
    let chat = Thread::chat(json!({"signature": "Regards, {{ agent }}"})).await;
    let german = json!({"texts": {"Regards, {{ agent }}": "Viele Grüße, {{ agent }}"}});
    chat.rig.resource("translation", "de", german).await.ok();
    let chosen = json!({"attributes": {"chosen_language": "de"}});
    let (path, ann) = (chat.path("attributes"), customer("ann"));
    chat.rig.call("PATCH", &path, &ann, chosen).await.ok();
    let (aiko, own) = (agent("aiko"), json!({"text": "**Tea** desk"}));
    chat.rig.call("PUT", "/v1/me/signature", &aiko, own).await.ok();
    let seq = reply(&chat, "Hallo").await;
    let sent = parse(&follow_up(&chat, seq, 0).await.unwrap());
    assert!(sent.text.contains("Viele Grüße, aiko"), "{}", sent.text);
    let (personal, _) = sent.text.split_once("Viele").unwrap();
    assert!(personal.contains("Tea desk"), "{}", sent.text);
}

#[tokio::test]
async fn replies_follow_the_correction_of_a_typed_address() {
    let (chat, aiko) = (Thread::chat(json!({})).await, agent("aiko"));
    let typed = json!({"attributes": {"email": "Hana@exmaple.org", "phone": "090 1234"}});
    let (attributes, ann) = (chat.path("attributes"), customer("ann"));
    chat.rig.call("PATCH", &attributes, &ann, typed).await.ok();
    let correction = json!({
        "add_addresses": [{"channel": "email", "address": HANA}],
        "remove_addresses": [{"channel": "email", "address": "Hana@exmaple.org"}, {"channel": "sms", "address": "090 1234"}],
    });
    let contact = chat.rig.call("PATCH", "/v1/contacts/ann", &aiko, correction).await.ok();
    assert_eq!(contact["provided"]["email"], Value::Null);
    assert_eq!(contact["provided"]["phone"], Value::Null);
    assert_eq!(chat.rig.get(&chat.path("follow-up"), &aiko).await.ok()["address"], HANA);
    let view = chat
        .rig
        .get(&format!("/v1/conversations/{}", chat.id), &aiko)
        .await
        .ok();
    assert_eq!(view["attribute_verification"]["email"]["verified"], false);
    assert_eq!(view["attributes"]["phone"], Value::Null);
}
