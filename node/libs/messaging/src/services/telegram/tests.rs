use super::*;
use crate::inbound::{ChatEvent, Event};
use crate::outbound::{OutboundFile, PartContent};
use crate::testing::{FakeService, SECRET, WEBHOOK_URL, adapter, deliver, only_chat_event, reply, text};

const TOKEN: &str = "4242:AAsecretpart";

fn telegram() -> (Box<dyn Adapter>, Arc<FakeService>) {
    adapter(&SERVICE, &[("bot_token", TOKEN)])
}

/// Delivers an update from Olek's private chat. `fields` add to the usual ones or replace them.
fn receive(kind: &str, fields: Value) -> Webhook {
    let mut body = json!({
        "message_id": 5, "date": 100, "from": { "id": 7, "first_name": "Olek" }, "chat": { "id": 7, "type": "private" },
    });
    body.as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    let update = json!({ "update_id": 90, kind: body }).to_string();
    deliver(
        &*telegram().0,
        "",
        &[("x-telegram-bot-api-secret-token", SECRET)],
        &update,
    )
    .unwrap()
}

fn event(kind: &str, fields: Value) -> ChatEvent {
    only_chat_event(receive(kind, fields))
}

fn message(fields: Value) -> Value {
    json!(event("message", fields).action)["message"].take()
}

fn sent() -> Value {
    json!({ "ok": true, "result": { "message_id": 6 } })
}

#[test]
fn rejects_a_wrong_secret() {
    let result = deliver(
        &*telegram().0,
        "",
        &[("x-telegram-bot-api-secret-token", "guess")],
        r#"{"update_id":1}"#,
    );
    assert_eq!(result, Err(WebhookError::BadSignature));
}

#[test]
fn a_channel_post_is_not_a_customers_message() {
    let post = json!({ "chat": { "id": -1001, "type": "channel" }, "text": "New teapots" });
    assert_eq!(json!(event("channel_post", post).action)["type"], "echo");
}

#[test]
fn edits_and_reactions_refer_to_the_message() {
    let original = event("message", json!({ "text": "House 12" }));
    assert_eq!(
        (&*original.id, original.chat.name.as_deref(), original.at_ms),
        ("7:5", Some("Olek"), Some(100_000))
    );
    let edit = event("edited_message", json!({ "text": "House 21", "edit_date": 160 }));
    assert_eq!((&*edit.id, edit.at_ms), ("update:90", Some(160_000)));
    assert_eq!(
        json!(edit.action),
        json!({ "type": "edit", "target": "7:5", "message": { "text": "House 21" } })
    );
    let reaction = event(
        "message_reaction",
        json!({ "new_reaction": [{ "type": "emoji", "emoji": "👎" }] }),
    );
    assert_eq!(
        json!(reaction.action),
        json!({ "type": "reaction", "target": "7:5", "emoji": "👎" })
    );
}

#[test]
fn reveals_hidden_links_after_astral_characters() {
    let entities = json!([{ "type": "text_link", "offset": 3, "length": 4, "url": "https://a.example" }]);
    assert_eq!(
        message(json!({ "text": "😀 here now", "entities": entities }))["text"],
        "😀 here (https://a.example) now"
    );
}

#[test]
fn reads_a_rich_message() {
    let blocks = json!([
        { "type": "paragraph", "text": ["See ", { "type": "url", "text": { "type": "bold", "text": "this" }, "url": "https://a.example" }] },
        { "type": "list", "items": [{ "label": "1.", "blocks": [
            { "type": "photo", "photo": [{ "file_id": "large", "width": 900 }, { "file_id": "small", "width": 90 }], "caption": { "text": "The lid" } },
        ] }] },
        { "type": "table", "cells": [[{ "text": "Size" }, { "text": "M" }]] },
    ]);
    assert_eq!(
        message(json!({ "rich_message": { "blocks": blocks } })),
        json!({ "text": "See this (https://a.example)\n1. The lid\nSize | M", "media": [{ "kind": "image", "source": "large" }] })
    );
}

#[test]
fn reads_structured_content() {
    let animation = message(json!({ "animation": { "file_id": "a" }, "document": { "file_id": "a" } }));
    assert_eq!(animation["media"], json!([{ "kind": "video", "source": "a" }]));
    let vcard = "BEGIN:VCARD\r\nTEL;CELL:+100\r\nitem1.EMAIL;WORK:rui@example.org\r\nEND:VCARD";
    let contact =
        &message(json!({ "contact": { "first_name": "Rui", "phone_number": "+100", "vcard": vcard } }))["items"][0];
    assert_eq!(
        (&contact["phones"], &contact["emails"]),
        (&json!(["+100"]), &json!(["rui@example.org"]))
    );
    for (currency, total) in [("EUR", "19.05 EUR"), ("JPY", "1905 JPY")] {
        let payment = message(json!({ "successful_payment": { "currency": currency, "total_amount": 1905 } }));
        assert_eq!(payment["items"][0]["total"], total);
    }
    let form = message(json!({ "web_app_data": { "button_text": "Book", "data": r#"{"seat":"4A"}"# } }));
    assert_eq!(form["items"][0]["fields"], json!([{ "label": "seat", "value": "4A" }]));
    assert_eq!(
        message(json!({ "text": "/start tents" }))["referral"]["reference"],
        "tents"
    );
    assert_eq!(
        message(json!({ "hologram": { "id": 1 } }))["items"][0]["kind"],
        "hologram"
    );
}

#[test]
fn a_button_has_its_label_and_is_acknowledged() {
    let keyboard = json!({ "inline_keyboard": [[{ "text": "Small", "callback_data": "s" }, { "text": "Large", "callback_data": "l" }]] });
    let origin = json!({ "message_id": 4, "chat": { "id": 7, "type": "private" }, "reply_markup": keyboard });
    let webhook = receive("callback_query", json!({ "id": "q1", "data": "l", "message": origin }));
    assert!(webhook.response.as_ref().unwrap().body.contains("answerCallbackQuery"));
    let item = &json!(only_chat_event(webhook).action)["message"]["items"][0];
    assert_eq!(*item, json!({ "type": "button", "label": "Large", "payload": "l" }));
}

#[test]
fn service_messages_are_notices_and_a_migration_keeps_the_group() {
    let timer = event(
        "message",
        json!({ "message_auto_delete_timer_changed": { "message_auto_delete_time": 60 } }),
    );
    assert_eq!(json!(timer.action)["type"], "notice");
    let migration = event(
        "message",
        json!({ "chat": { "id": -5, "type": "group" }, "migrate_to_chat_id": -1005 }),
    );
    assert_eq!(
        (&*migration.chat.address, migration.chat.aliases),
        ("-1005", vec!["-5".to_owned()])
    );
    let blocked = event("my_chat_member", json!({ "new_chat_member": { "status": "kicked" } }));
    assert_eq!(json!(blocked.action)["kind"], "unsubscribed");
}

#[tokio::test]
async fn a_reply_returns_to_its_topic() {
    let chat = json!({ "id": -1005, "type": "supergroup", "title": "Dealers" });
    let creation = json!({ "message_id": 3, "forum_topic_created": { "name": "Returns" } });
    let fields = json!({ "chat": chat, "text": "Hi", "is_topic_message": true, "message_thread_id": 3, "reply_to_message": creation });
    let event = event("message", fields);
    assert_eq!(event.chat.member.unwrap().name.as_deref(), Some("Olek"));
    assert_eq!(json!(event.action)["message"], json!({ "text": "Hi" }));

    let (telegram, service) = telegram();
    let mut message = reply(&event.chat.address, text("<b>Hello</b>", &[]));
    message.last_inbound.as_mut().unwrap().reply_context = event.reply_context;
    service.respond(200, sent());
    assert_eq!(telegram.send(&message).await, Ok(Some("-1005:6".to_owned())));
    let expected = json!({ "chat_id": "-1005", "message_thread_id": 3, "text": "<b>Hello</b>", "parse_mode": "HTML" });
    assert_eq!(service.requests()[0].body_value(), expected);
}

#[tokio::test]
async fn a_business_chat_is_apart_from_the_bots_own() {
    let business = |from: u64, bot: Value| {
        let fields =
            json!({ "business_connection_id": "b1", "text": "Hi", "from": { "id": from }, "sender_business_bot": bot });
        receive("business_message", fields)
    };
    let customer = only_chat_event(business(7, Value::Null));
    assert_eq!(
        (&*customer.id, &json!(customer.action)["type"]),
        ("7/business/b1:5", &json!("message"))
    );
    assert_eq!(json!(only_chat_event(business(8, Value::Null)).action)["type"], "echo");
    assert!(matches!(
        business(8, json!({ "id": 4242 })).events[..],
        [Event::Ignored(_)]
    ));
    let deleted = event(
        "deleted_business_messages",
        json!({ "business_connection_id": "b1", "message_ids": [5] }),
    );
    assert_eq!(
        json!(deleted.action),
        json!({ "type": "deletion", "target": customer.id })
    );

    let (telegram, service) = telegram();
    service.respond(200, sent());
    telegram
        .send(&reply(&customer.chat.address, text("Size?", &["Small"])))
        .await
        .unwrap();
    let body = service.requests()[0].body_value();
    assert_eq!(
        (&body["chat_id"], &body["business_connection_id"]),
        (&json!("7"), &json!("b1"))
    );
    assert_eq!(body["reply_markup"]["inline_keyboard"][0][0]["text"], "Small");
}

#[tokio::test]
async fn a_rejected_photo_is_sent_as_a_document() {
    let (telegram, service) = telegram();
    let file = OutboundFile {
        name: "long.png".to_owned(),
        media_type: "image/png".to_owned(),
        ..OutboundFile::default()
    };
    service.respond(
        400,
        json!({ "ok": false, "description": "Bad Request: PHOTO_INVALID_DIMENSIONS" }),
    );
    service.respond(200, sent());
    assert_eq!(
        telegram.send(&reply("7", PartContent::File(file))).await,
        Ok(Some("7:6".to_owned()))
    );
    let requests = service.requests();
    assert!(requests[0].url.ends_with("/sendPhoto") && requests[1].url.ends_with("/sendDocument"));
    assert_eq!(
        requests[1].body_value(),
        json!({ "chat_id": "7", "document": "long.png" })
    );
}

#[tokio::test]
async fn classifies_errors_without_revealing_the_token() {
    let (telegram, service) = telegram();
    let message = reply("7", text("Hello", &[]));
    service.respond(429, json!({ "ok": false, "parameters": { "retry_after": 3 } }));
    assert!(matches!(
        telegram.send(&message).await,
        Err(Failure::Retry { after_ms: 3_000, .. })
    ));
    service.respond(401, json!({ "ok": false, "description": "Unauthorized" }));
    assert!(matches!(telegram.send(&message).await, Err(Failure::Account(_))));
    service.respond(502, "Bad Gateway");
    assert!(matches!(telegram.send(&message).await, Err(Failure::Unknown(_))));
    service.respond(
        403,
        json!({ "ok": false, "description": format!("denied: /bot{TOKEN}") }),
    );
    assert_eq!(
        telegram.send(&message).await,
        Err(Failure::Permanent("Telegram: denied: /bot4242:[token]".to_owned()))
    );
}

#[tokio::test]
async fn downloads_a_file_by_its_path() {
    let (telegram, service) = telegram();
    service.respond(200, json!({ "ok": true, "result": { "file_path": "voice/1.oga" } }));
    service.respond(200, "sound");
    let media = ChatMedia {
        source: "f1".to_owned(),
        ..ChatMedia::default()
    };
    assert_eq!(telegram.download(&media).await.unwrap().content, "sound");
    assert_eq!(
        service.requests()[1].url,
        format!("https://api.telegram.org/file/bot{TOKEN}/voice/1.oga")
    );
}

#[tokio::test]
async fn registers_the_webhook_with_its_secret_and_reactions() {
    let (telegram, service) = telegram();
    service.respond(200, json!({ "ok": true, "result": true }));
    telegram.register_webhook().await.unwrap();
    let body = service.requests()[0].body_value();
    assert_eq!(
        (&body["url"], &body["secret_token"]),
        (&json!(WEBHOOK_URL), &json!(SECRET))
    );
    assert!(body["allowed_updates"].list().contains(&json!("message_reaction")));
}
