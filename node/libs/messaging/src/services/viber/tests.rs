use protocol::messaging::{ChatAction, ChatItem, ChatMessage, MediaKind, NoticeKind};

use super::*;
use crate::inbound::{DeliveryStatus, Event, StatusTarget};
use crate::testing::{SECRET, WEBHOOK_URL, adapter, deliver, only_chat_event, reply, text};

/// A token that a 64-bit float cannot represent.
const TOKEN: u64 = 5_912_661_846_655_238_145;

fn receive(event: Value) -> Webhook {
    let body = event.to_string();
    let signature = hex::encode(signature::hmac_sha256(SECRET, &[body.as_bytes()]));
    deliver(
        &*adapter(&SERVICE, &[]).0,
        "",
        &[("x-viber-content-signature", &signature)],
        &body,
    )
    .unwrap()
}

fn message(content: Value) -> ChatMessage {
    let sender = json!({ "id": "a+b==", "name": "Olena" });
    let event =
        json!({ "event": "message", "timestamp": 5, "message_token": TOKEN, "sender": sender, "message": content });
    let event = only_chat_event(receive(event));
    assert_eq!((event.id, event.at_ms), (TOKEN.to_string(), Some(5)));
    assert_eq!(
        (&*event.chat.address, event.chat.name.as_deref()),
        ("a+b==", Some("Olena"))
    );
    let ChatAction::Message { message } = event.action else {
        panic!("not a message")
    };
    message
}

#[test]
fn verifies_a_signature_computed_by_viberbot() {
    let (viber, _) = adapter(&SERVICE, &[]);
    let query = "sig=04d7c9bba63277a07a7765ad7dcd7fe9abc69f395c6230fc86198dac2886b98f";
    let body = r#"{"event":"webhook","timestamp":1800000000000}"#;
    assert_eq!(
        deliver(&*viber, query, &[], body).unwrap().events,
        [Event::Ignored("webhook")]
    );
    assert_eq!(deliver(&*viber, query, &[], "{}"), Err(WebhookError::BadSignature));
    assert_eq!(deliver(&*viber, "", &[], body), Err(WebhookError::BadSignature));
}

#[test]
fn reads_messages() {
    assert_eq!(
        message(json!({ "type": "text", "text": "Hi" })),
        ChatMessage::text("Hi")
    );
    let photo = message(json!({ "type": "picture", "text": "Torn", "media": "https://cdn.example/1" }));
    assert_eq!((&*photo.text, photo.media[0].kind), ("Torn", MediaKind::Image));
    let place = message(json!({ "type": "location", "location": { "lat": 50.45, "lon": 30.52 } }));
    assert!(matches!(&place.items[..], [ChatItem::Location { latitude, .. }] if latitude == "50.45"));
    let card = message(json!({ "type": "contact", "contact": { "phone_number": "+380 1" } }));
    assert!(matches!(&card.items[..], [ChatItem::Contact { phones, .. }] if phones == &["+380 1"]));
    let unknown = message(json!({ "type": "hologram", "text": "Look" }));
    assert!(unknown.text == "Look" && matches!(unknown.items[..], [ChatItem::Unsupported { .. }]));
}

#[test]
fn reads_other_events() {
    let opened = json!({ "event": "conversation_started", "user": { "id": "u" }, "context": "spring" });
    let action = only_chat_event(receive(opened)).action;
    assert!(matches!(action, ChatAction::Referral { referral } if referral.reference.as_deref() == Some("spring")));
    let action = only_chat_event(receive(json!({ "event": "unsubscribed", "user_id": "u" }))).action;
    assert!(matches!(
        action,
        ChatAction::Notice {
            kind: NoticeKind::Unsubscribed,
            ..
        }
    ));

    let seen = receive(json!({ "event": "seen", "user_id": "u", "message_token": TOKEN, "timestamp": 9 }));
    let [Event::Status(last), Event::Status(earlier)] = &seen.events[..] else {
        panic!("{seen:?}")
    };
    assert_eq!(
        (&last.target, &last.status),
        (&StatusTarget::Message(TOKEN.to_string()), &DeliveryStatus::Read)
    );
    assert_eq!(earlier.target, StatusTarget::SentUntil(9));
}

#[tokio::test]
async fn sends_a_keyboard_under_the_bots_name() {
    let (viber, service) = adapter(&SERVICE, &[]);
    service.respond(200, json!({ "status": 0, "name": "Shop", "uri": "shop" }));
    for _ in 0..2 {
        service.respond(200, json!({ "status": 0, "message_token": TOKEN }));
        assert_eq!(
            viber.send(&reply("u", text("Size?", &["S"]))).await,
            Ok(Some(TOKEN.to_string()))
        );
    }
    let request = &service.requests()[2];
    assert_eq!(request.header_value("x-viber-auth-token"), Some(SECRET));
    let body = request.body_value();
    assert_eq!(
        (&body["sender"]["name"], &body["receiver"]),
        (&json!("Shop"), &json!("u"))
    );
    assert_eq!(body["keyboard"]["Buttons"][0]["ActionBody"], "S");
}

#[test]
fn sends_a_picture_only_if_its_url_has_an_extension() {
    for (url, bytes, kind) in [
        ("/a.png?link=x.y", 9, "picture"),
        ("/a?link=x.png", 9, "file"),
        ("/a.png", 1 << 21, "file"),
    ] {
        let url = format!("https://support.example{url}");
        assert_eq!(
            file_content(&OutboundFile {
                url,
                bytes,
                ..OutboundFile::default()
            })["type"],
            kind
        );
    }
}

#[tokio::test]
async fn classifies_errors_in_successful_responses() {
    let (viber, service) = adapter(&SERVICE, &[("sender_name", "Shop")]);
    for (status, kind) in [
        (json!(2), "Account"),
        (json!(6), "Permanent"),
        (json!(12), "Retry"),
        (json!(null), "Unknown"),
    ] {
        service.respond(200, json!({ "status": status }));
        let failure = viber.send(&reply("u", text("Hi", &[]))).await.unwrap_err();
        assert!(format!("{failure:?}").starts_with(kind), "{status}: {failure:?}");
    }
}

#[tokio::test]
async fn registers_the_webhook() {
    let (viber, service) = adapter(&SERVICE, &[]);
    service.respond(200, json!({ "status": 0 }));
    viber.register_webhook().await.unwrap();
    let request = &service.requests()[0];
    assert_eq!(request.url, "https://chatapi.viber.com/pa/set_webhook");
    assert_eq!(request.body_value()["url"], WEBHOOK_URL);
}
