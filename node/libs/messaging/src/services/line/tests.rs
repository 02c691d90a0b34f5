use protocol::messaging::{ChatAction, ChatItem, MediaKind, NoticeKind};

use super::*;
use crate::inbound::{ChatEvent, Event};
use crate::testing::{SECRET, WEBHOOK_URL, adapter, deliver, only_chat_event, reply, text};

fn receive(events: Value) -> Webhook {
    let body = json!({ "destination": "Ubot", "events": events }).to_string();
    let signature = BASE64_STANDARD.encode(signature::hmac_sha256(SECRET, &[body.as_bytes()]));
    deliver(
        &*adapter(&SERVICE, &[]).0,
        "",
        &[("x-line-signature", &signature)],
        &body,
    )
    .unwrap()
}

fn event(kind: &str, key: &str, value: Value) -> ChatEvent {
    let source = json!({ "type": "group", "groupId": "C1", "userId": "U1" });
    only_chat_event(receive(json!([
        { "type": kind, "timestamp": 1234, "webhookEventId": "E1", "replyToken": "once", "source": source, key: value }
    ])))
}

fn action(kind: &str, key: &str, value: Value) -> Value {
    json!(event(kind, key, value).action)
}

#[test]
fn verifies_the_signature() {
    let (line, _) = adapter(&SERVICE, &[]);
    // `SignatureValidator` of line-bot-sdk 3.27.0 accepts this signature.
    let headers = [("x-line-signature", "uOXhYS9SZTuRd9ahsldz+RDpMX+x899j8NDPLv38AqM=")];
    assert_eq!(
        deliver(&*line, "", &headers, r#"{"events":[]}"#),
        Ok(Webhook::default())
    );
    assert_eq!(
        deliver(&*line, "", &headers, r#"{"events":[1]}"#),
        Err(WebhookError::BadSignature)
    );
    assert_eq!(
        deliver(&*line, "", &[], r#"{"events":[]}"#),
        Err(WebhookError::BadSignature)
    );
}

#[test]
fn a_group_message_names_its_account_member_and_quote() {
    let event = event(
        "message",
        "message",
        json!({ "type": "text", "id": "7", "text": "This one", "quotedMessageId": "5" }),
    );
    assert_eq!(
        (&*event.id, event.account.as_deref(), event.at_ms),
        ("7", Some("Ubot"), Some(1234))
    );
    assert_eq!(
        (&*event.chat.address, event.chat.member.unwrap().id.as_deref()),
        ("C1", Some("U1"))
    );
    assert_eq!(
        json!(event.action)["message"],
        json!({ "text": "This one", "quote": { "target": "5" } })
    );
}

#[test]
fn edits_and_unsends_refer_to_the_message() {
    let edit = event(
        "messageEdited",
        "message",
        json!({ "type": "text", "id": "7", "text": "House 21" }),
    );
    assert_eq!(edit.id, "E1");
    assert_eq!(
        json!(edit.action),
        json!({ "type": "edit", "target": "7", "message": { "text": "House 21" } })
    );
    assert_eq!(
        action("unsend", "unsend", json!({ "messageId": "7" })),
        json!({ "type": "deletion", "target": "7" })
    );
}

#[test]
fn a_postback_keeps_the_picked_date() {
    let picked = action(
        "postback",
        "postback",
        json!({ "data": "book", "params": { "date": "2027-01-15" } }),
    );
    assert_eq!(picked["message"]["items"][0]["payload"], "book");
    assert_eq!(
        picked["message"]["items"][1]["fields"],
        json!([{ "label": "date", "value": "2027-01-15" }])
    );
    let switched = action(
        "postback",
        "postback",
        json!({ "data": "tab", "params": { "newRichMenuAliasId": "b" } }),
    );
    assert_eq!(switched["type"], "notice");
}

#[test]
fn unknown_kinds_are_kept_and_a_bad_event_costs_only_itself() {
    let source = json!({ "type": "user", "userId": "U1" });
    let webhook = receive(json!([
        { "type": "message", "message": { "type": "text", "id": "1", "text": "From nobody" } },
        { "type": "message", "source": source, "message": { "type": "hologram", "id": "2" } },
        { "type": "wave", "source": source, "replyToken": "once", "hand": "left" },
    ]));
    let [Event::Invalid(_), Event::Chat(hologram), Event::Chat(wave)] = &webhook.events[..] else {
        panic!("{webhook:?}")
    };
    let ChatAction::Message { message } = &hologram.action else {
        panic!("{hologram:?}")
    };
    assert!(matches!(&message.items[..], [ChatItem::Unsupported { kind, .. }] if kind == "hologram"));
    assert_eq!(
        wave.action,
        ChatAction::Notice {
            kind: NoticeKind::Other,
            detail: Some("wave (hand: left)".to_owned())
        }
    );
}

#[tokio::test]
async fn only_line_receives_the_token_with_a_download() {
    let (line, service) = adapter(&SERVICE, &[]);
    let external = json!({ "type": "external", "originalContentUrl": "https://cdn.example/a.jpg" });
    for provider in [json!({ "type": "line" }), external] {
        let action = event(
            "message",
            "message",
            json!({ "type": "image", "id": "9", "contentProvider": provider }),
        )
        .action;
        let ChatAction::Message { message } = action else {
            panic!("{action:?}")
        };
        assert_eq!(message.media[0].kind, MediaKind::Image);
        service.respond(200, "image");
        assert_eq!(line.download(&message.media[0]).await.unwrap().content, "image");
    }
    let requests = service.requests();
    let requests: Vec<_> = requests
        .iter()
        .map(|request| (&*request.url, request.header_value("authorization").is_some()))
        .collect();
    assert_eq!(
        requests,
        [
            ("https://api-data.line.me/v2/bot/message/9/content", true),
            ("https://cdn.example/a.jpg", false)
        ]
    );
}

#[tokio::test]
async fn a_repeated_push_returns_the_first_id() {
    let (line, service) = adapter(&SERVICE, &[]);
    let message = reply("U1", text("Which size?", &["Small"]));
    service.respond(
        409,
        json!({ "message": "The retry key is already accepted", "sentMessages": [{ "id": "41" }] }),
    );
    assert_eq!(line.send(&message).await, Ok(Some("41".to_owned())));
    let request = &service.requests()[0];
    assert_eq!(request.url, "https://api.line.me/v2/bot/message/push");
    assert_eq!(
        request.header_value("x-line-retry-key"),
        Some(&*message.idempotency_key)
    );
    assert_eq!(
        request.body_value()["messages"][0]["quickReply"]["items"][0]["action"]["text"],
        "Small"
    );
}

#[tokio::test]
async fn the_monthly_limit_is_not_a_rate_limit() {
    let (line, service) = adapter(&SERVICE, &[]);
    let message = reply("U1", text("Hello", &[]));
    service.respond(429, json!({ "message": "You have reached your monthly limit." }));
    assert!(matches!(line.send(&message).await, Err(Failure::Account(_))));
    service.respond(
        429,
        json!({ "message": "The API rate limit has been exceeded. Try again later." }),
    );
    assert!(matches!(line.send(&message).await, Err(Failure::Retry { .. })));
}

#[tokio::test]
async fn looks_up_names() {
    let (line, service) = adapter(&SERVICE, &[]);
    for (address, member, path, name) in [
        ("U1", None, "profile/U1", "Mio"),
        ("C1", None, "group/C1/summary", "Team"),
        ("C1", Some("U1"), "group/C1/member/U1", "Mio"),
        ("R1", Some("U1"), "room/R1/member/U1", "Mio"),
    ] {
        service.respond(200, json!({ "displayName": "Mio", "groupName": "Team" }));
        assert_eq!(line.display_name(address, member).await.unwrap().as_deref(), Some(name));
        assert_eq!(service.requests()[0].url, format!("https://api.line.me/v2/bot/{path}"));
    }
    service.respond(404, json!({ "message": "Not found" }));
    assert_eq!(line.display_name("U2", None).await, Ok(None));
}

#[tokio::test]
async fn setup_discovers_the_bot_and_reports_webhooks_that_are_off() {
    let (line, service) = adapter(&SERVICE, &[]);
    service.respond(
        200,
        json!({ "userId": "Ubot", "basicId": "@shop", "displayName": "Shop" }),
    );
    assert_eq!(
        line.check().await.unwrap().discovered,
        [("bot_user_id", "Ubot".to_owned())]
    );
    service.respond(200, "{}");
    service.respond(200, json!({ "endpoint": WEBHOOK_URL, "active": false }));
    assert!(matches!(line.register_webhook().await, Err(Failure::Account(_))));
    assert_eq!(service.requests()[1].body_value(), json!({ "endpoint": WEBHOOK_URL }));
}
