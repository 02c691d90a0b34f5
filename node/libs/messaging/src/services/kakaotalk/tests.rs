use protocol::messaging::{ChatAction, ChatItem, ChatMessage};

use super::*;
use crate::testing::{self, FakeService, NOW_MS, SECRET, deliver, only_chat_event, reply, text};

const CALLBACK_URL: &str = "https://bot-api.kakao.com/v1/callback/1";
const EVENT_URL: &str = "https://bot-api.kakao.com/v2/bots/b1/talk";

fn adapter() -> (Box<dyn Adapter>, Arc<FakeService>) {
    testing::adapter(&SERVICE, &[("bot_id", "b1")])
}

fn utterance(text: &str) -> Value {
    let user = json!({ "id": "u1", "properties": { "plusfriendUserKey": "p1" } });
    json!({ "bot": { "id": "b1!" }, "userRequest": { "utterance": text, "user": user } })
}

fn receive(payload: &Value, request_id: &str) -> Webhook {
    let headers = [("x-kaiwa-secret", SECRET), ("x-request-id", request_id)];
    deliver(&*adapter().0, "", &headers, &payload.to_string()).unwrap()
}

fn message(payload: &Value) -> ChatMessage {
    match only_chat_event(receive(payload, "r1")).action {
        ChatAction::Message { message } => message,
        action => panic!("{action:?}"),
    }
}

fn reply_after(age_ms: u64, callback_url: &str) -> Outbound {
    let mut message = reply("u1", text("Size?", &["S"]));
    let inbound = message.last_inbound.as_mut().unwrap();
    (inbound.at_ms, inbound.reply_context) = (NOW_MS - age_ms, Some(callback_url.to_owned()));
    message
}

#[test]
fn requires_the_secret_header() {
    for headers in [&[][..], &[("x-kaiwa-secret", "guess")]] {
        assert_eq!(
            deliver(&*adapter().0, "", headers, "{}"),
            Err(WebhookError::BadSignature)
        );
    }
}

#[test]
fn distinguishes_a_repeated_utterance_from_a_repeated_request() {
    let [first, again, second] = ["r1", "r1", "r2"].map(|id| only_chat_event(receive(&utterance("네"), id)));
    assert_eq!(first.id, again.id);
    assert_ne!(first.id, second.id);
    assert_eq!(first.account.as_deref(), Some("b1"));
    assert_eq!(first.chat.aliases, ["plusfriendUserKey:p1"]);
}

#[test]
fn always_returns_a_skill_response() {
    let response = |webhook: &Webhook| webhook.response.as_ref().unwrap().body.parse::<Value>().unwrap();
    let mut payload = utterance("Hi");
    let outputs = &response(&receive(&payload, "r1"))["template"]["outputs"];
    assert_eq!(outputs[0]["simpleText"]["text"], "메시지가 접수되었습니다.");
    payload["userRequest"]["callbackUrl"] = json!(CALLBACK_URL);
    let webhook = receive(&payload, "r1");
    assert_eq!(response(&webhook), json!({ "version": "2.0", "useCallback": true }));
    assert_eq!(only_chat_event(webhook).reply_context.as_deref(), Some(CALLBACK_URL));
}

#[test]
fn reads_photos_buttons_and_parameters() {
    let photo = message(&utterance("https://talk.kakaocdn.net/a.jpg"));
    assert_eq!((&*photo.text, photo.media.len()), ("", 1));
    assert_eq!(
        message(&utterance("https://shop.example/a.jpg")),
        ChatMessage::text("https://shop.example/a.jpg")
    );

    let mut payload = utterance("반품");
    let photos =
        json!({ "secureUrls": "List(https://secure.kakaocdn.net/1, https://secure.kakaocdn.net/2)" }).to_string();
    payload["action"] = json!({ "clientExtra": { "order": 7 }, "params": { "size": "270", "photos": photos } });
    let message = message(&payload);
    assert_eq!(message.media[1].source, "https://secure.kakaocdn.net/2");
    let [ChatItem::Button { label, payload }, ChatItem::Form { fields, .. }] = &message.items[..] else {
        panic!("{message:?}")
    };
    assert_eq!(
        (label.as_deref(), payload.as_deref()),
        (Some("반품"), Some(r#"{"order":7}"#))
    );
    assert_eq!(*fields, json!({ "size": "270" }).fields());
}

#[tokio::test]
async fn uses_the_callback_once_and_then_the_event_api() {
    let (kakao, service) = adapter();
    service.respond(200, json!({ "status": "SUCCESS" }));
    service.respond(400, json!({ "status": "FAIL" }));
    service.respond(200, json!({ "status": "SUCCESS", "taskId": "t1" }));
    service.respond(200, json!({ "status": "ALL SUCCESS" }));
    for _ in 0..2 {
        assert_eq!(kakao.send(&reply_after(1_000, CALLBACK_URL)).await, Ok(None));
    }
    let requests = service.requests();
    assert_eq!(
        (&*requests[0].url, requests[0].header_value("authorization")),
        (CALLBACK_URL, None)
    );
    assert_eq!(
        requests[0].body_value()["template"]["quickReplies"][0]["messageText"],
        "S"
    );
    assert_eq!(requests[2].url, EVENT_URL);
    let event = json!({ "name": "kaiwa_reply", "data": { "text": "Size?\n- S" } });
    assert_eq!(
        requests[2].body_value(),
        json!({ "event": event, "user": [{ "type": "botUserKey", "id": "u1" }] })
    );
}

#[tokio::test]
async fn skips_an_expired_or_foreign_callback() {
    let (kakao, service) = adapter();
    for message in [
        reply_after(CALLBACK_VALID_MS, CALLBACK_URL),
        reply_after(0, "https://evil.example/"),
    ] {
        service.respond(200, json!({ "status": "SUCCESS" }));
        kakao.send(&message).await.unwrap();
        assert_eq!(service.requests()[0].url, EVENT_URL);
    }
}

#[tokio::test]
async fn does_not_send_again_if_the_callback_may_have_succeeded() {
    let (kakao, service) = adapter();
    service.respond(502, "");
    assert!(matches!(
        kakao.send(&reply_after(0, CALLBACK_URL)).await,
        Err(Failure::Unknown(_))
    ));
}

#[tokio::test]
async fn reports_an_event_that_was_accepted_but_not_delivered() {
    let (kakao, service) = adapter();
    service.respond(200, json!({ "status": "SUCCESS", "taskId": "t1" }));
    service.respond(
        200,
        json!({ "status": "1 FAIL", "fail": { "count": 1, "list": [{ "errorMsg": "blocked" }] } }),
    );
    let result = kakao.send(&reply("appUserId:9", text("Hi", &[]))).await;
    assert!(matches!(result, Err(Failure::Permanent(reason)) if reason.contains("blocked")));
    assert_eq!(
        service.requests()[0].body_value()["user"],
        json!([{ "type": "appUserId", "id": "9" }])
    );
}

#[tokio::test]
async fn checks_the_key() {
    let (kakao, service) = adapter();
    service.respond(401, "");
    assert!(matches!(kakao.check().await, Err(Failure::Account(_))));
    service.respond(404, "");
    assert_eq!(kakao.check().await.unwrap().name, "b1");
}

#[test]
fn downloads_only_kakaos_own_files_from_parameters() {
    let mut payload = utterance("Hello");
    let typed = json!({ "secureUrls": "List(http://intranet.example/1)" }).to_string();
    payload["action"] = json!({ "params": { "note": typed } });
    let message = message(&payload);
    assert_eq!((message.media.len(), message.items.len()), (0, 1));
}
