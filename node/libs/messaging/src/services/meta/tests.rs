use protocol::messaging::{ChatAction, ChatItem, ChatMedia, ChatMessage, MediaKind, NoticeKind};
use serde_json::{Value, json};

use super::HOUR_MS;
use crate::inbound::{AccountEvent, ChatEvent, DeliveryStatus, Event, StatusTarget, Webhook, WebhookError};
use crate::outbound::{OutboundFile, PartContent};
use crate::services::{instagram, messenger};
use crate::testing::{NOW_MS, SECRET, WEBHOOK_URL, adapter, deliver, only_chat_event, reply, text};
use crate::{Adapter, Failure, signature};

/// Delivers a correctly signed notification with one entry.
pub(crate) fn notify(adapter: &dyn Adapter, object: &str, entry: Value) -> Webhook {
    let body = json!({ "object": object, "entry": [entry] }).to_string();
    let signature = format!(
        "sha256={}",
        hex::encode(signature::hmac_sha256(SECRET, &[body.as_bytes()]))
    );
    deliver(adapter, "", &[("x-hub-signature-256", &signature)], &body).unwrap()
}

#[track_caller]
pub(crate) fn message_of(event: ChatEvent) -> ChatMessage {
    match event.action {
        ChatAction::Message { message } => message,
        other => panic!("expected a message, found {other:?}"),
    }
}

/// Returns the entry for an event between customer 9001 and account 55.
fn entry(mut event: Value) -> Value {
    let (sender, recipient) = if event["message"]["is_echo"] == true {
        ("55", "9001")
    } else {
        ("9001", "55")
    };
    event["sender"] = json!({ "id": sender });
    event["recipient"] = json!({ "id": recipient });
    event["timestamp"] = NOW_MS.into();
    json!({ "id": "55", "messaging": [event] })
}

fn receive(event: Value) -> Webhook {
    notify(
        &*adapter(&messenger::SERVICE, &[("app_id", "77")]).0,
        "page",
        entry(event),
    )
}

#[test]
fn webhooks_are_authenticated() {
    let (page, _) = adapter(&messenger::SERVICE, &[]);
    // pywa 4.5.0 accepts this signature.
    let header = [(
        "x-hub-signature-256",
        "sha256=7cbc46b042d7e131c845c3f08d7028636dc75bdd529a85bfd25451ef6fc04d04",
    )];
    let body = r#"{"object":"page","entry":[]}"#;
    assert_eq!(deliver(&*page, "", &header, body), Ok(Webhook::default()));
    assert_eq!(
        deliver(&*page, "", &header, &format!("{body} ")),
        Err(WebhookError::BadSignature)
    );
    assert_eq!(deliver(&*page, "", &[], body), Err(WebhookError::BadSignature));

    let verify = |token| {
        deliver(
            &*page,
            &format!("hub.mode=subscribe&hub.challenge=42&hub.verify_token={token}"),
            &[],
            "",
        )
    };
    assert_eq!(verify(SECRET).unwrap().response.unwrap().body, "42");
    assert_eq!(verify("wrong"), Err(WebhookError::BadSignature));
}

#[test]
fn events_come_from_messaging_standby_and_changes() {
    let event = |mid, time: Value| json!({ "sender": { "id": "9001" }, "recipient": { "id": "55" }, "timestamp": time, "message": { "mid": mid, "text": "Hi" } });
    let entry = json!({
        "id": "55",
        "messaging": [{ "message": { "mid": "m.0" } }, event("m.1", json!(NOW_MS))],
        "standby": [event("m.2", json!(NOW_MS))],
        "changes": [{ "field": "messages", "value": event("m.3", json!("1800000000")) }, { "field": "feed", "value": {} }],
    });
    let events = notify(&*adapter(&messenger::SERVICE, &[]).0, "page", entry).events;
    let [
        Event::Invalid(_),
        Event::Chat(a),
        Event::Chat(b),
        Event::Chat(c),
        Event::Account(feed),
    ] = &events[..]
    else {
        panic!("{events:?}");
    };
    assert_eq!([a, b, c].map(|event| event.id.as_str()), ["m.1", "m.2", "m.3"]);
    assert_eq!([a, b, c].map(|event| event.at_ms), [Some(NOW_MS); 3]);
    assert_eq!(*feed, AccountEvent::Unhandled("feed".to_owned()));
}

#[test]
fn instagram_events_never_become_messenger_messages() {
    let event = || entry(json!({ "message": { "mid": "m.1", "text": "Hi" } }));
    let (page, _) = adapter(&messenger::SERVICE, &[("page_id", "1")]);
    assert_eq!(
        only_chat_event(notify(&*page, "instagram", event())).account.as_deref(),
        Some("55")
    );
    let (page_without_id, _) = adapter(&messenger::SERVICE, &[]);
    assert!(matches!(
        notify(&*page_without_id, "instagram", event()).events[..],
        [Event::Invalid(_)]
    ));
    assert!(matches!(
        notify(&*page, "whatsapp_business_account", event()).events[..],
        [Event::Invalid(_)]
    ));
}

#[test]
fn only_foreign_echoes_are_shown() {
    let echo = |app_id, metadata| {
        receive(
            json!({ "message": { "mid": "m.1", "is_echo": true, "text": "Done", "app_id": app_id, "metadata": metadata } }),
        )
    };
    assert_eq!(echo(1, "kaiwa").events, [Event::Ignored("echo")]);
    assert_eq!(echo(77, "").events, [Event::Ignored("echo")]);
    let event = only_chat_event(echo(1, ""));
    let message = ChatMessage::text("Done");
    assert_eq!(
        (event.chat.address.as_str(), event.action),
        ("9001", ChatAction::Echo { message })
    );
}

#[test]
fn changes_to_a_message_have_their_own_ids() {
    let events = [
        json!({ "message_edit": { "mid": "m.1", "text": "House 21", "num_edit": 1 } }),
        json!({ "reaction": { "mid": "m.1", "action": "react", "emoji": "👍" } }),
        json!({ "reaction": { "mid": "m.1", "action": "unreact", "emoji": "👍" } }),
        json!({ "message": { "mid": "m.1", "is_deleted": true } }),
    ]
    .map(|event| only_chat_event(receive(event)));
    let ids: std::collections::BTreeSet<_> = events.iter().map(|event| event.id.as_str()).chain(["m.1"]).collect();
    assert_eq!(ids.len(), 5);
    let expected = json!([
        { "type": "edit", "target": "m.1", "message": { "text": "House 21" } },
        { "type": "reaction", "target": "m.1", "emoji": "👍" },
        { "type": "reaction", "target": "m.1" },
        { "type": "deletion", "target": "m.1" },
    ]);
    assert_eq!(json!(events.map(|event| event.action)), expected);
}

#[test]
fn shared_content_is_linked_and_copies_are_downloaded() {
    let copy = "https://lookaside.fbsbx.com/ig_messaging_cdn/?asset_id=1";
    let attachments = json!([
        { "type": "share", "payload": { "url": copy, "title": "Teapot" } },
        { "type": "ig_post", "payload": { "url": copy, "title": "Teapot" } },
        { "type": "ig_reel", "payload": { "url": "https://www.instagram.com/reel/a/", "title": "Tea" } },
        { "type": "story_mention", "payload": { "url": format!("{copy}2") } },
        { "type": "file", "payload": { "url": "https://cdn.fbsbx.com/v/My%20invoice.pdf?a=1" } },
        { "type": "hologram" },
    ]);
    let message = message_of(only_chat_event(receive(
        json!({ "message": { "mid": "m.1", "attachments": attachments } }),
    )));
    let labels = message.items.iter().map(|item| match item {
        ChatItem::Link {
            title, url: Some(_), ..
        } => title.as_deref().unwrap(),
        ChatItem::Unsupported { kind, .. } => kind,
        other => panic!("{other:?}"),
    });
    assert_eq!(
        labels.collect::<Vec<_>>(),
        ["Teapot", "Tea", "Mention in a story", "hologram"]
    );
    let media: Vec<_> = message
        .media
        .iter()
        .map(|media| (media.kind, media.name.as_deref()))
        .collect();
    assert_eq!(
        media,
        [(MediaKind::Image, None), (MediaKind::Document, Some("My invoice.pdf"))]
    );
}

#[test]
fn postbacks_keep_their_referral_and_notices_drop_tokens() {
    let referral = json!({ "source": "ADS", "ad_id": "6", "ads_context_data": { "ad_title": "Winter tents" } });
    let event = receive(json!({ "postback": { "title": "Start", "payload": "GO", "referral": referral } }));
    let expected = json!({
        "items": [{ "type": "button", "label": "Start", "payload": "GO" }],
        "referral": { "source": "ads", "id": "6", "title": "Winter tents" },
    });
    assert_eq!(json!(message_of(only_chat_event(event))), expected);

    let event = receive(json!({ "account_linking": { "status": "linked", "authorization_code": "private" } }));
    let (kind, detail) = (NoticeKind::Other, Some("account_linking (status: linked)".to_owned()));
    assert_eq!(only_chat_event(event).action, ChatAction::Notice { kind, detail });
}

#[test]
fn receipts_name_messages_or_a_watermark() {
    let statuses = |event| -> Vec<_> {
        let status = |event| match event {
            Event::Status(update) => (update.target, update.status),
            other => panic!("{other:?}"),
        };
        receive(event).events.into_iter().map(status).collect()
    };
    let (by_id, by_time) = (StatusTarget::Message("m.1".to_owned()), StatusTarget::SentUntil(NOW_MS));
    assert_eq!(
        statuses(json!({ "delivery": { "mids": ["m.1"], "watermark": NOW_MS } })),
        [
            (by_id.clone(), DeliveryStatus::Delivered),
            (by_time.clone(), DeliveryStatus::Delivered)
        ]
    );
    assert_eq!(
        statuses(json!({ "read": { "watermark": NOW_MS } })),
        [(by_time, DeliveryStatus::Read)]
    );
    assert_eq!(
        statuses(json!({ "read": { "mid": "m.1" } })),
        [(by_id, DeliveryStatus::Read)]
    );
}

#[tokio::test]
async fn only_people_reply_after_a_day() {
    let (page, fake) = adapter(&messenger::SERVICE, &[]);
    let after = |hours, is_automatic| {
        let mut message = reply("9001", text("Hello", &["Yes"]));
        message.last_inbound.as_mut().unwrap().at_ms = NOW_MS - hours * HOUR_MS;
        message.is_automatic = is_automatic;
        message
    };
    for (message, kind, tag) in [
        (after(23, true), "RESPONSE", None),
        (after(167, false), "MESSAGE_TAG", Some("HUMAN_AGENT")),
    ] {
        fake.respond(200, json!({ "message_id": "m.2" }));
        assert_eq!(page.send(&message).await, Ok(Some("m.2".to_owned())));
        let body = fake.requests()[0].body_value();
        assert_eq!(
            (body["messaging_type"].as_str(), body["tag"].as_str()),
            (Some(kind), tag)
        );
        assert_eq!(body["message"]["metadata"], "kaiwa");
        assert_eq!(body["message"]["quick_replies"][0]["title"], "Yes");
    }
    for message in [after(24, true), after(168, false)] {
        assert!(matches!(page.send(&message).await, Err(Failure::Permanent(_))));
    }
}

#[tokio::test]
async fn errors_are_classified_by_code() {
    let (page, fake) = adapter(&messenger::SERVICE, &[]);
    for (status, code, subcode, expected) in [
        (400, 190, Some(463), "Account"),
        (403, 200, None, "Account"),
        (400, 200, Some(1_545_041), "Permanent"),
        (400, 10, Some(2_018_278), "Permanent"),
        (400, 613, None, "Retry"),
        (400, 130_429, None, "Retry"),
        (400, 131_056, None, "RecipientThrottled"),
        (500, 2, None, "Unknown"),
        (400, 987_654, None, "Permanent"),
    ] {
        fake.respond(
            status,
            json!({ "error": { "code": code, "error_subcode": subcode, "message": "No" } }),
        );
        let failure = page.send(&reply("9001", text("Hello", &[]))).await.unwrap_err();
        assert!(format!("{failure:?}").starts_with(expected), "{code}: {failure:?}");
    }
}

#[tokio::test]
async fn each_product_sends_files_its_own_way() {
    let file = OutboundFile {
        name: "lid.png".to_owned(),
        media_type: "image/png".to_owned(),
        url: "https://support.example/lid".to_owned(),
        ..OutboundFile::default()
    };
    let send = async |service, token| {
        let (account, fake) = adapter(service, &[("access_token", token)]);
        fake.respond(200, json!({ "message_id": "m.2" }));
        account
            .send(&reply("9001", PartContent::File(file.clone())))
            .await
            .unwrap();
        fake.requests().remove(0)
    };
    // facebook-business 27.0.2 computes this proof.
    let facebook = "https://graph.facebook.com/v27.0/me/messages\
                    ?appsecret_proof=3ed5c45291669ee788e82dfd074125ffd6cef0f510cae95b5d0bcfb96cd18cd2";
    let request = send(&messenger::SERVICE, "EAAtoken").await;
    assert_eq!(
        (request.url.as_str(), &request.body_value()["filedata"]),
        (facebook, &json!("lid.png"))
    );
    assert_eq!(send(&instagram::SERVICE, "EAAtoken").await.url, facebook);
    let request = send(&instagram::SERVICE, "IGAAtoken").await;
    assert_eq!(request.url, "https://graph.instagram.com/v27.0/me/messages");
    assert_eq!(
        request.body_value()["message"],
        json!({ "attachment": { "type": "image", "payload": { "url": file.url } } })
    );
}

#[tokio::test]
async fn downloads_carry_no_credentials_and_profiles_are_optional() {
    let (account, fake) = adapter(&instagram::SERVICE, &[]);
    fake.respond(200, "bytes");
    let media = ChatMedia {
        source: "https://elsewhere.example/1".to_owned(),
        ..ChatMedia::default()
    };
    assert_eq!(account.download(&media).await.unwrap().content, "bytes");
    assert!(fake.requests()[0].headers.is_empty());

    fake.respond(200, json!({ "username": "mio" }));
    assert_eq!(account.display_name("9001", None).await, Ok(Some("mio".to_owned())));
    fake.respond(400, json!({ "error": { "code": 230 } }));
    assert_eq!(account.display_name("9001", None).await, Ok(None));
}

#[tokio::test]
async fn setup_discovers_ids_and_subscribes() {
    let (account, fake) = adapter(&instagram::SERVICE, &[("access_token", "IGAAtoken")]);
    fake.respond(200, json!({ "id": "1", "user_id": "55", "username": "teashop" }));
    assert_eq!(
        account.check().await.unwrap().discovered,
        [("account_id", "55".to_owned())]
    );

    let (page, fake) = adapter(&messenger::SERVICE, &[("page_id", "55")]);
    fake.respond(200, json!({ "id": "56", "name": "Another page" }));
    assert!(matches!(page.check().await, Err(Failure::Account(_))));
    for body in [
        json!({ "id": "77" }),
        json!({ "success": true }),
        json!({ "success": true }),
    ] {
        fake.respond(200, body);
    }
    page.register_webhook().await.unwrap();
    let requests = fake.requests();
    assert!(requests[2].url.ends_with("/77/subscriptions"));
    assert_eq!(
        requests[2].header_value("authorization"),
        Some(format!("Bearer 77|{SECRET}").as_str())
    );
    assert_eq!(requests[2].body_value()["callback_url"], WEBHOOK_URL);
    assert!(requests[3].url.contains("/me/subscribed_apps"));
}
