use serde_json::json;

use super::*;
use crate::inbound::{ChatEvent, Event, WebhookResponse};
use crate::outbound::{OutboundFile, PartContent};
use crate::testing::{NOW_MS, SECRET, adapter, deliver, only_chat_event, reply, text};

fn signed(body: &str, seconds: u64) -> Result<Webhook, WebhookError> {
    let mac = signature::hmac_sha256(SECRET, &[format!("v0:{seconds}:{body}").as_bytes()]);
    let (timestamp, signature) = (seconds.to_string(), format!("v0={}", hex::encode(mac)));
    let headers = [
        ("x-slack-request-timestamp", &*timestamp),
        ("x-slack-signature", &*signature),
    ];
    deliver(&*adapter(&SERVICE, &[]).0, "", &headers, body)
}

fn receive(event: Value) -> Webhook {
    let body = json!({
        "type": "event_callback", "api_app_id": "A1", "team_id": "Tother", "event_id": "Ev1", "event": event,
        "authorizations": [{ "team_id": "T1", "user_id": "Ubot", "is_bot": true }],
    });
    signed(&body.to_string(), NOW_MS / 1_000).unwrap()
}

fn action(event: Value) -> Value {
    json!(only_chat_event(receive(event)).action)
}

fn submit(fields: &[(&str, &str)]) -> ChatEvent {
    let body = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(fields)
        .finish();
    only_chat_event(signed(&body, NOW_MS / 1_000).unwrap())
}

#[test]
fn answers_a_signed_and_recent_url_verification() {
    let body = r#"{"type":"url_verification","challenge":"c-42"}"#;
    // Computed by `SignatureVerifier` of slack_sdk 3.53.0.
    let signature = "v0=935c70542ea555d2096e2fe90cca4fac75d5d6fb7125f90a26ab04d5afa4cf7d";
    let headers = [
        ("x-slack-request-timestamp", "1800000000"),
        ("x-slack-signature", signature),
    ];
    let (slack, _) = adapter(&SERVICE, &[]);
    assert_eq!(
        deliver(&*slack, "", &headers, body),
        Ok(WebhookResponse::text("c-42").into())
    );
    assert_eq!(deliver(&*slack, "", &headers, "{}"), Err(WebhookError::BadSignature));
    assert!(signed(body, NOW_MS / 1_000 - 300).is_ok());
    assert_eq!(signed(body, NOW_MS / 1_000 - 301), Err(WebhookError::BadSignature));
    assert!(matches!(
        signed("{broken", NOW_MS / 1_000),
        Err(WebhookError::Malformed(_))
    ));
}

#[test]
fn resolves_markup() {
    for (markup, expected) in [
        ("R&amp;D &lt;3 &amp;lt;", "R&D <3 &lt;"),
        (
            "<mailto:kim@example.org|kim@example.org> <https://a.example/?a=1&amp;b=2>",
            "kim@example.org https://a.example/?a=1&b=2",
        ),
        (
            "<https://a.example|the shop> <http://a.example|a.example>",
            "the shop (https://a.example) a.example",
        ),
        (
            "<@U1> <#C1|help> <#C2|> <!here> <!subteam^S1|@ops>",
            "@U1 #help #C2 @here @ops",
        ),
        (
            ":+1::skin-tone-3: :our_logo: a:b:c 10:30 <é",
            "👍🏼 :our_logo: a:b:c 10:30 <é",
        ),
    ] {
        assert_eq!(mrkdwn::plain(&json!(markup)).as_deref(), Some(expected));
    }
}

#[test]
fn a_direct_message_belongs_to_its_user() {
    let event = only_chat_event(receive(
        json!({ "type": "message", "channel": "D1", "user": "U1", "text": "Hi", "ts": "100.250900" }),
    ));
    assert_eq!(
        (&*event.chat.address, event.chat.aliases, event.chat.member),
        ("U1", vec!["D1".to_owned()], None)
    );
    assert_eq!(
        (event.account.as_deref(), event.at_ms, event.reply_context.as_deref()),
        (Some("T1"), Some(100_250), Some("D1"))
    );
}

#[tokio::test]
async fn a_mention_is_one_message_and_is_answered_in_its_thread() {
    let event = |kind| {
        only_chat_event(receive(
            json!({ "type": kind, "channel": "C1", "user": "U1", "text": "<@Ubot> help", "ts": "1.5" }),
        ))
    };
    let mention = event("app_mention");
    assert_eq!(mention, event("message"));
    assert_eq!((&*mention.id, &*mention.chat.address), ("C1:1.5", "C1"));

    let (slack, service) = adapter(&SERVICE, &[]);
    let mut message = reply("C1", text("Size?", &["Small"]));
    message.last_inbound.as_mut().unwrap().reply_context = mention.reply_context;
    service.respond(200, json!({ "ok": true, "channel": "C1", "ts": "2.5" }));
    assert_eq!(slack.send(&message).await, Ok(Some("C1:2.5".to_owned())));
    let body = service.requests()[0].body_value();
    assert_eq!(
        (&body["thread_ts"], &body["blocks"][1]["elements"][0]["value"]),
        (&json!("1.5"), &json!("Small"))
    );
}

#[test]
fn edits_deletions_and_reactions_refer_to_the_message() {
    let version = |text| json!({ "user": "U1", "ts": "1.5", "text": text });
    let change = |text| {
        json!({
            "type": "message", "subtype": "message_changed", "channel": "D1", "ts": "2.5", "message": version(text), "previous_message": version("12"),
        })
    };
    assert_eq!(
        action(change("21")),
        json!({ "type": "edit", "target": "D1:1.5", "message": { "text": "21" } })
    );
    assert!(matches!(receive(change("12")).events[..], [Event::Ignored(_)]));
    let deletion = json!({ "type": "message", "subtype": "message_deleted", "channel": "D1", "deleted_ts": "1.5", "previous_message": version("12") });
    assert_eq!(action(deletion), json!({ "type": "deletion", "target": "D1:1.5" }));
    let reaction = |kind| {
        action(json!({ "type": kind, "user": "U1", "reaction": "-1", "item": { "channel": "D1", "ts": "1.5" } }))
    };
    assert_eq!(
        reaction("reaction_added"),
        json!({ "type": "reaction", "target": "D1:1.5", "emoji": "👎" })
    );
    assert_eq!(
        reaction("reaction_removed"),
        json!({ "type": "reaction", "target": "D1:1.5" })
    );
}

#[test]
fn bots_start_nothing() {
    let from = |user, app| json!({ "type": "message", "channel": "C1", "ts": "1.5", "text": "Build failed", "bot_id": "B1", "user": user, "app_id": app });
    assert!(matches!(receive(from("Ubot", "")).events[..], [Event::Ignored(_)]));
    assert!(matches!(receive(from("", "A1")).events[..], [Event::Ignored(_)]));
    let other = action(from("U9", "A2"));
    assert!(other["type"] == "notice" && other["detail"].as_str().unwrap().contains("Build failed"));
}

#[test]
fn reads_buttons_forms_and_commands() {
    let button = json!({ "type": "button", "text": { "type": "plain_text", "text": "Small" }, "value": "s" });
    let payload =
        json!({ "type": "block_actions", "user": { "id": "U1" }, "channel": { "id": "D1" }, "actions": [button] });
    let pressed = submit(&[("payload", &payload.to_string())]);
    assert_eq!(
        json!(pressed.action)["message"]["items"],
        json!([{ "type": "button", "label": "Small", "payload": "s" }])
    );

    let blocks =
        json!([{ "block_id": "z", "label": { "text": "Order" } }, { "block_id": "a", "label": { "text": "Colors" } }]);
    let options = json!([{ "text": { "text": "Red" }, "value": "r" }, { "text": { "text": "Blue" }, "value": "b" }]);
    let state =
        json!({ "values": { "a": { "x": { "selected_options": options } }, "z": { "y": { "value": "A-4711" } } } });
    let payload =
        json!({ "type": "view_submission", "user": { "id": "U1" }, "view": { "blocks": blocks, "state": state } });
    let fields = &json!(submit(&[("payload", &payload.to_string())]).action)["message"]["items"][0]["fields"];
    assert_eq!(
        *fields,
        json!([{ "label": "Order", "value": "A-4711" }, { "label": "Colors", "value": "Red, Blue" }])
    );

    let command = submit(&[
        ("command", "/help"),
        ("text", "VPN"),
        ("user_id", "U1"),
        ("channel_id", "C1"),
    ]);
    assert_eq!(
        (&*command.chat.address, &json!(command.action)["message"]["text"]),
        ("U1", &json!("/help VPN"))
    );
}

#[tokio::test]
async fn downloads_only_files_from_slack() {
    let (slack, service) = adapter(&SERVICE, &[]);
    let media = |source: &str| ChatMedia {
        source: source.to_owned(),
        ..ChatMedia::default()
    };
    assert!(matches!(
        slack.download(&media("https://evil.example/a")).await,
        Err(Failure::Permanent(_))
    ));
    service.respond(
        200,
        json!({ "ok": true, "file": { "url_private": "https://files.slack.com/a" } }),
    );
    service.respond(200, "bytes");
    assert_eq!(slack.download(&media("F1")).await.unwrap().content, "bytes");
    assert!(service.requests()[1].header_value("authorization").is_some());
    service.respond_with(200, &[("content-type", "text/html; charset=utf-8")], "Sign in");
    assert!(matches!(
        slack.download(&media("https://files.slack.com/a")).await,
        Err(Failure::Account(_))
    ));
}

#[tokio::test]
async fn uploads_a_file_to_a_user() {
    let (slack, service) = adapter(&SERVICE, &[]);
    let file = OutboundFile {
        name: "invoice.pdf".to_owned(),
        content: "%PDF".into(),
        ..OutboundFile::default()
    };
    service.respond(200, json!({ "ok": true, "channel": { "id": "D1" } }));
    service.respond(
        200,
        json!({ "ok": true, "file_id": "F1", "upload_url": "https://files.slack.com/upload/1" }),
    );
    service.respond(200, "OK - 4");
    service.respond(200, json!({ "ok": true }));
    assert_eq!(slack.send(&reply("U1", PartContent::File(file))).await, Ok(None));
    let requests = service.requests();
    assert_eq!(
        requests[1].body_value(),
        json!({ "filename": "invoice.pdf", "length": "4" })
    );
    assert_eq!(requests[2].url, "https://files.slack.com/upload/1");
    assert_eq!(
        requests[3].body_value(),
        json!({ "files": r#"[{"id":"F1","title":"invoice.pdf"}]"#, "channel_id": "D1" })
    );
}

#[tokio::test]
async fn classifies_errors_that_have_status_200() {
    let (slack, service) = adapter(&SERVICE, &[]);
    let fail = async |status, code| {
        service.respond_with(status, &[("retry-after", "7")], json!({ "ok": false, "error": code }));
        slack.send(&reply("U1", text("Hello", &[]))).await.unwrap_err()
    };
    assert!(matches!(fail(200, "token_revoked").await, Failure::Account(_)));
    assert!(matches!(fail(200, "internal_error").await, Failure::Unknown(_)));
    assert_eq!(
        fail(200, "user_disabled").await,
        Failure::Permanent("Slack: user_disabled".to_owned())
    );
    assert!(matches!(
        fail(429, "ratelimited").await,
        Failure::Retry { after_ms: 7_000, .. }
    ));
}

#[tokio::test]
async fn looks_up_names_and_checks_scopes() {
    let (slack, service) = adapter(&SERVICE, &[]);
    service.respond(200, json!({ "ok": true, "user": { "real_name": "Kim Lee" } }));
    assert_eq!(
        slack.display_name("C1", Some("U1")).await.unwrap().as_deref(),
        Some("Kim Lee")
    );
    service.respond(200, json!({ "ok": true, "channel": { "name": "help" } }));
    assert_eq!(slack.display_name("C1", None).await.unwrap().as_deref(), Some("#help"));
    let auth = json!({ "ok": true, "team_id": "T1" });
    service.respond_with(200, &[("x-oauth-scopes", "im:history,chat:write")], &auth);
    assert_eq!(slack.check().await.unwrap().discovered, [("team_id", "T1".to_owned())]);
    service.respond_with(200, &[("x-oauth-scopes", "im:history")], &auth);
    assert_eq!(slack.check().await, Err(missing_scope("chat:write")));
}
