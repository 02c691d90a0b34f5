use std::num::NonZeroU64;

use oauth1_request::{Builder, HMAC_SHA1, Token};
use protocol::messaging::{ChatAction, ChatItem, ChatMessage};
use serde_json::Value;

use super::*;
use crate::inbound::{Event, StatusTarget};
use crate::outbound::OutboundFile;
use crate::testing::{self, FakeService, NOW_MS, SECRET, WEBHOOK_URL, deliver, only_chat_event, reply, text};

fn adapter() -> (Box<dyn Adapter>, Arc<FakeService>) {
    testing::adapter(&SERVICE, &[("access_token", "42-token")])
}

fn receive(body: Value) -> Webhook {
    let body = body.to_string();
    let signature = format!(
        "sha256={}",
        BASE64.encode(signature::hmac_sha256(SECRET, &[body.as_bytes()]))
    );
    deliver(
        &*adapter().0,
        "",
        &[("x-twitter-webhooks-signature", &signature)],
        &body,
    )
    .unwrap()
}

fn activity(event_type: &str, payload: Value) -> Webhook {
    receive(json!({ "data": { "event_type": event_type, "filter": { "user_id": "42" }, "payload": payload } }))
}

fn direct_message(from: &str, to: &str, data: Value) -> Value {
    let details = json!({ "sender_id": from, "target": { "recipient_id": to }, "message_data": data });
    json!({ "type": "message_create", "id": "900", "created_timestamp": "5", "message_create": details })
}

#[test]
fn answers_challenges_but_does_not_sign_events() {
    let (x, _) = adapter();
    let expected = json!({ "response_token": "sha256=c5sXDnnuZ4TyiUTG2O/yKCmnyFBsZexw9sV0o4GMe34=" });
    assert_eq!(
        deliver(&*x, "crc_token=Y2hhbGxlbmdl", &[], ""),
        Ok(WebhookResponse::json(&expected).into())
    );
    assert_eq!(
        deliver(&*x, "crc_token=+%7B%7D", &[], ""),
        Err(WebhookError::BadSignature)
    );
    assert_eq!(deliver(&*x, "crc_token=a", &[], "{}"), Err(WebhookError::BadSignature));
}

#[test]
fn signs_requests_as_oauthlib_does() {
    let mut builder = Builder::with_token(
        Token::from_parts("key", "secret", "42-token", "token secret"),
        HMAC_SHA1,
    );
    builder.nonce("nonce").timestamp(NonZeroU64::new(1_800_000_000));
    let request = Request::get("https://api.x.com/2/media/upload").query(&[("media_id", "7"), ("command", "a b/c")]);
    let request = api::sign(builder, request);
    assert!(
        request
            .header_value("authorization")
            .unwrap()
            .contains("XbFi3CpNGPR0xPYUM6YofqhJpvY%3D")
    );
}

#[test]
fn restores_the_text_and_finds_the_attachment() {
    let data = json!({
        "text": "a &lt; b &amp;lt; https://t.co/a https://t.co/m",
        "entities": { "urls": [
            { "url": "https://t.co/a", "expanded_url": "https://shop.example/?a&amp;b" },
            { "url": "https://t.co/m", "expanded_url": "https://x.com/messages/media/900" },
        ] },
        "attachment": { "media": { "url": "https://t.co/m", "media_url_https": "https://ton.x.com/1.jpg" } },
    });
    let users = json!({ "7": { "data": { "name": "Ada" } } });
    let payload = json!({ "direct_message_events": [direct_message("7", "42", data)], "users": users });
    let event = only_chat_event(activity("dm.received", payload));
    assert_eq!(
        (&*event.id, event.at_ms, event.chat.name.as_deref()),
        ("900", Some(5), Some("Ada"))
    );
    let ChatAction::Message { message } = event.action else {
        panic!("not a message")
    };
    assert_eq!(message.text, "a < b &lt; https://shop.example/?a&amp;b");
    assert_eq!(message.media[0].source, "https://ton.x.com/1.jpg");
}

#[test]
fn reads_an_echo_despite_an_invalid_event() {
    let events = [json!({}), direct_message("43", "7", json!({ "text": "Done" }))];
    let webhook = receive(json!({ "for_user_id": "43", "direct_message_events": events }));
    let [Event::Invalid(_), Event::Chat(echo)] = &webhook.events[..] else {
        panic!("{webhook:?}")
    };
    assert_eq!((echo.account.as_deref(), &*echo.chat.address), (Some("43"), "7"));
    assert_eq!(
        echo.action,
        ChatAction::Echo {
            message: ChatMessage::text("Done")
        }
    );
}

#[test]
fn reports_an_encrypted_message_without_its_token() {
    let payload = json!({ "id": "e1", "sender_id": "7", "conversation_id": "7:42", "conversation_token": "hidden" });
    let event = only_chat_event(activity("chat.received", payload));
    let ChatAction::Message { message } = event.action else {
        panic!("not a message")
    };
    assert!(matches!(&message.items[..], [ChatItem::Unsupported { payload, .. }] if !payload.contains("hidden")));
}

#[test]
fn reads_receipts_and_revocations() {
    let receipts = json!({ "direct_message_mark_read_events": [{ "sender_id": "7", "last_read_event_id": "900" }] });
    let events = activity("dm.read", receipts).events;
    assert!(matches!(&events[..], [Event::Status(update)] if update.target == StatusTarget::Message("900".into())));
    assert!(matches!(
        activity("oauth.revoke", json!({ "user_id": "42" })).events[..],
        [Event::Account(_)]
    ));
    assert_eq!(
        activity("oauth.revoke", json!({ "user_id": "43" })).events,
        [Event::Ignored("revoke")]
    );
}

#[tokio::test]
async fn uploads_a_video_in_chunks_and_waits_for_it() {
    let (x, service) = adapter();
    service.respond(200, json!({ "data": { "id": "m1" } }));
    service.respond(200, json!({}));
    service.respond(204, "");
    service.respond(
        200,
        json!({ "data": { "processing_info": { "state": "pending", "check_after_secs": 0 } } }),
    );
    service.respond(200, json!({ "data": { "processing_info": { "state": "succeeded" } } }));
    service.respond(201, json!({ "data": { "dm_event_id": "901" } }));
    let file = OutboundFile {
        media_type: "video/mp4".into(),
        content: vec![0; 5 << 20].into(),
        ..OutboundFile::default()
    };
    assert_eq!(
        x.send(&reply("7", PartContent::File(file))).await,
        Ok(Some("901".into()))
    );
    let requests = service.requests();
    assert_eq!(requests[2].body_value()["segment_index"], "1");
    assert_eq!(requests[5].url, "https://api.x.com/2/dm_conversations/with/7/messages");
    assert_eq!(
        requests[5].body_value(),
        json!({ "attachments": [{ "media_id": "m1" }] })
    );
}

#[tokio::test]
async fn classifies_errors() {
    let (x, service) = adapter();
    let cases = [
        (403, "oauth1-permissions", "Account"),
        (429, "usage-capped", "Account"),
        (403, "", "Permanent"),
        (500, "", "Unknown"),
    ];
    for (status, problem, kind) in cases {
        service.respond(
            status,
            json!({ "type": format!("https://api.x.com/2/problems/{problem}") }),
        );
        let failure = x.send(&reply("7", text("Hi", &[]))).await.unwrap_err();
        assert!(format!("{failure:?}").starts_with(kind), "{status}: {failure:?}");
    }
}

#[tokio::test]
async fn waits_for_the_exhausted_rate_limit_only() {
    let service = FakeService::default();
    let headers = [
        ("x-rate-limit-remaining", "0"),
        ("x-rate-limit-reset", "1800000060"),
        ("x-user-limit-24hour-remaining", "900"),
        ("x-user-limit-24hour-reset", "1800080000"),
    ];
    service.respond_with(429, &headers, "");
    let response = service.send(Request::get("")).await.unwrap();
    assert!(matches!(
        api::failure(&response, NOW_MS),
        Failure::Retry { after_ms: 60_000, .. }
    ));
}

#[tokio::test]
async fn sends_credentials_only_to_its_own_media_hosts() {
    let (x, service) = adapter();
    for (source, is_signed) in [
        ("https://ton.twitter.com/1.jpg", true),
        ("https://evil.example/1.jpg", false),
    ] {
        service.respond(200, "pixels");
        x.download(&ChatMedia {
            source: source.into(),
            ..ChatMedia::default()
        })
        .await
        .unwrap();
        assert_eq!(service.requests()[0].header_value("authorization").is_some(), is_signed);
    }
}

#[tokio::test]
async fn registers_only_what_is_missing() {
    let (x, service) = adapter();
    let subscription = |kind| json!({ "event_type": kind, "filter": { "user_id": "42" }, "webhook_id": "w1" });
    let existing = ["dm.received", "dm.sent", "dm.read"].map(subscription);
    service.respond(200, json!({ "data": { "id": "42" } }));
    service.respond(200, json!({ "access_token": "app" }));
    service.respond(
        200,
        json!({ "data": [{ "id": "w1", "url": WEBHOOK_URL, "valid": true }] }),
    );
    service.respond(200, json!({ "data": existing }));
    service.respond(200, json!({ "data": {} }));
    x.register_webhook().await.unwrap();
    let requests = service.requests();
    assert_eq!(requests[2].header_value("authorization"), Some("Bearer app"));
    assert_eq!(requests[4].body_value(), subscription("chat.received"));
}

#[tokio::test]
async fn falls_back_to_the_account_activity_api() {
    let (x, service) = adapter();
    service.respond(200, json!({ "data": { "id": "42" } }));
    service.respond(200, json!({ "access_token": "app" }));
    service.respond(200, json!({ "meta": { "result_count": 0 } }));
    service.respond(200, json!({ "data": { "id": "w1", "valid": true } }));
    service.respond(403, "");
    service.respond(200, json!({ "data": { "subscribed": false } }));
    service.respond(200, json!({ "data": { "subscribed": true } }));
    x.register_webhook().await.unwrap();
    let requests = service.requests();
    assert_eq!(requests[3].body_value(), json!({ "url": WEBHOOK_URL }));
    assert!(
        requests[6]
            .url
            .ends_with("/account_activity/webhooks/w1/subscriptions/all")
    );
}

#[test]
fn the_answer_to_a_challenge_authenticates_nothing() {
    let (adapter, _) = adapter();
    let answer = deliver(&*adapter, "crc_token=abc", &[], "").unwrap().response.unwrap();
    let answer: serde_json::Value = serde_json::from_str(&answer.body).unwrap();
    let headers = [(
        "x-twitter-webhooks-signature",
        answer["response_token"].as_str().unwrap(),
    )];
    assert_eq!(deliver(&*adapter, "", &headers, "abc"), Err(WebhookError::BadSignature));
}

#[tokio::test]
async fn a_response_that_is_not_an_object_is_a_failure() {
    let (adapter, server) = adapter();
    server.respond_with(200, &[], "[]");
    assert!(matches!(adapter.check().await, Err(Failure::Retry { .. })));
}
