use protocol::messaging::{ChatAction, ChatItem, ChatMessage, NoticeKind};

use super::*;
use crate::inbound::Event;
use crate::testing::{self, FakeService, NOW_MS, deliver, only_chat_event, reply, text};
use crate::transport::Body;

// wechatpy computed the ciphertext and the signatures. The key's last character has nonzero trailing bits.
const KEY: &str = "kaiwaKAIWA0123456789bcdefghjlmnopqrstuvxyzZ";
const QUERY: &str = "timestamp=1800000000&nonce=n1&signature=33536408593d8913f77f75043abacb950ea9fe6d\
    &msg_signature=1c49ba9bcb3561a652cc30aea3070bf11c32e38b";
const BODY: &str = "<xml><Encrypt><![CDATA[wK29zAI9nWGT3t6bow/KImq06aFFX/pRbnSDq4meTNeWYfcFm3ngmfb58SwvJ4BSs1lbeiyja+uo\
    Z9OnUDtq6STjMZEjFNqDfOOP92/Nrn0MK0IkFNhGgZNxjDZMiEqWlLqHhHsO78SpU0APaQLKgPyqK5p/s8uDWcE75IZkyA9kyAODt0HM8+mnXQUsf7Mb\
    K8HEZyfALng/PZem3EIKiA==]]></Encrypt></xml>";

fn adapter(key: &str) -> (Box<dyn Adapter>, Arc<FakeService>) {
    testing::adapter(&SERVICE, &[("app_id", "wx01"), ("encoding_aes_key", key)])
}

fn issue_token(service: &FakeService, token: &str) {
    service.respond(200, json!({ "access_token": token, "expires_in": 7200 }));
}

fn events(kind: &str, elements: &str) -> Vec<Event> {
    let document = format!("<xml><FromUserName>o1</FromUserName><MsgType>{kind}</MsgType>{elements}</xml>");
    inbound::events(&xml::parse(document.as_bytes()).unwrap(), "wx01")
}

fn message(kind: &str, elements: &str) -> ChatMessage {
    match only_chat_event(events(kind, elements).into()).action {
        ChatAction::Message { message } => message,
        action => panic!("{action:?}"),
    }
}

#[test]
fn decrypts_a_message_in_safe_mode() {
    let webhook = deliver(&*adapter(KEY).0, QUERY, &[], BODY).unwrap();
    assert_eq!(webhook.response, Some(WebhookResponse::text("success")));
    let event = only_chat_event(webhook);
    assert_eq!((event.account.as_deref(), &*event.chat.address), (Some("wx01"), "o1"));
    assert_eq!(
        event.action,
        ChatAction::Message {
            message: ChatMessage::text("你好")
        }
    );
}

#[test]
fn rejects_forged_stale_and_plaintext_messages() {
    let (wechat, _) = adapter(KEY);
    assert_eq!(
        deliver(&*wechat, QUERY, &[], &BODY.replace("wK29", "wK30")),
        Err(WebhookError::BadSignature)
    );
    let late = WebhookRequest {
        query: QUERY,
        headers: &Default::default(),
        body: BODY.as_bytes(),
        now_ms: NOW_MS + 301_000,
    };
    assert_eq!(wechat.parse_webhook(&late), Err(WebhookError::BadSignature));

    let plaintext = "<xml><FromUserName>o1</FromUserName><MsgType>text</MsgType><Content>Hi</Content></xml>";
    assert!(matches!(
        deliver(&*wechat, QUERY, &[], plaintext),
        Err(WebhookError::Malformed(_))
    ));
    assert_eq!(deliver(&*wechat, "", &[], plaintext), Err(WebhookError::BadSignature));
    let (other_key, _) = adapter(&KEY.replace("kaiwa", "other"));
    assert!(matches!(
        deliver(&*other_key, QUERY, &[], BODY),
        Err(WebhookError::Malformed(_))
    ));
}

#[test]
fn answers_only_a_signed_url_verification() {
    let (wechat, _) = adapter(KEY);
    assert_eq!(
        deliver(&*wechat, &format!("{QUERY}&echostr=42"), &[], ""),
        Ok(WebhookResponse::text("42").into())
    );
    assert_eq!(
        deliver(&*wechat, "timestamp=1800000000&echostr=42", &[], ""),
        Err(WebhookError::BadSignature)
    );
}

#[test]
fn parses_xml_within_limits() {
    let parsed = xml::parse(b"<xml> <A>1 &lt; &#50;<![CDATA[ &]]></A> <B><C>x</C><C/></B></xml>");
    assert_eq!(parsed, Some(json!({ "A": "1 < 2 &", "B": { "C": ["x", ""] } })));
    assert_eq!(
        xml::parse(b"<!DOCTYPE xml [<!ENTITY e 'x'>]><xml><A>&e;</A></xml>"),
        None
    );
    assert_eq!(
        xml::parse(("<a>".repeat(xml::DEPTH_MAX + 8) + &"</a>".repeat(xml::DEPTH_MAX + 8)).as_bytes()),
        None
    );
}

#[test]
fn reads_messages() {
    let voice = message(
        "voice",
        "<MediaId>m1</MediaId><Format>amr</Format><Recognition>退货</Recognition>",
    );
    assert_eq!((&*voice.text, &*voice.media[0].source), ("退货", "m1"));
    let place = message(
        "location",
        "<Location_X>31.2</Location_X><Location_Y>121.5</Location_Y>",
    );
    assert!(matches!(&place.items[..], [ChatItem::Location { latitude, .. }] if latitude == "31.2"));
    let choice = message("text", "<Content>是</Content><bizmsgmenuid>1</bizmsgmenuid>");
    assert_eq!(
        choice.items,
        [ChatItem::Button {
            label: Some("是".into()),
            payload: Some("1".into())
        }]
    );
    let withheld = message("text", "<Content>[Unsupported Message]</Content>");
    assert!(matches!(withheld.items[..], [ChatItem::Unsupported { .. }]));
}

#[test]
fn reads_events() {
    let followed = events("event", "<Event>subscribe</Event><EventKey>qrscene_store7</EventKey>");
    let [Event::Chat(notice), Event::Chat(scan)] = &followed[..] else {
        panic!("{followed:?}")
    };
    assert_ne!(notice.id, scan.id);
    assert!(matches!(
        notice.action,
        ChatAction::Notice {
            kind: NoticeKind::Subscribed,
            ..
        }
    ));
    assert!(
        matches!(&scan.action, ChatAction::Referral { referral } if referral.reference.as_deref() == Some("store7"))
    );
    let unknown = only_chat_event(events("event", "<Event>wave</Event><Hand>left</Hand>").into());
    assert_eq!(
        unknown.action,
        ChatAction::Notice {
            kind: NoticeKind::Other,
            detail: Some("wave (Hand: left)".into())
        }
    );
    assert!(matches!(
        events("event", "<Event>MASSSENDJOBFINISH</Event>")[..],
        [Event::Account(_)]
    ));
}

#[tokio::test]
async fn caches_the_token_and_replaces_it_when_it_is_rejected() {
    let (wechat, service) = adapter(KEY);
    issue_token(&service, "first");
    service.respond(200, json!({ "errcode": 0 }));
    service.respond(200, json!({ "errcode": 42001 }));
    issue_token(&service, "second");
    service.respond(200, json!({ "errcode": 0 }));
    assert_eq!(wechat.send(&reply("o1", text("你好", &[]))).await, Ok(None));
    assert_eq!(wechat.send(&reply("o1", text("满意吗", &["是"]))).await, Ok(None));

    let requests = service.requests();
    assert!(requests[0].url.ends_with("/cgi-bin/stable_token"));
    assert!(matches!(&requests[1].body, Body::Bytes(body) if String::from_utf8_lossy(body).contains("你好")));
    assert!(requests[2].url.ends_with("=first") && requests[4].url.ends_with("=second"));
    assert_eq!(
        requests[4].body_value()["msgmenu"]["list"],
        json!([{ "id": "1", "content": "是" }])
    );
}

#[tokio::test]
async fn classifies_errors() {
    let (wechat, service) = adapter(KEY);
    service.respond(
        200,
        json!({ "errcode": 40164, "errmsg": "invalid ip 192.0.2.7, not in whitelist" }),
    );
    assert!(matches!(wechat.check().await, Err(Failure::Account(reason)) if reason.contains("192.0.2.7")));
    issue_token(&service, "token");
    for (code, kind) in [
        (-1, "Retry"),
        (45015, "Permanent"),
        (45047, "Permanent"),
        (48001, "Account"),
    ] {
        service.respond(200, json!({ "errcode": code }));
        let failure = wechat.send(&reply("o1", text("Hi", &[]))).await.unwrap_err();
        assert!(format!("{failure:?}").starts_with(kind), "{code}: {failure:?}");
    }
}

#[tokio::test]
async fn uploads_a_file_under_a_name_with_its_extension() {
    let (wechat, service) = adapter(KEY);
    issue_token(&service, "token");
    service.respond(200, json!({ "media_id": "m1" }));
    service.respond(200, json!({ "errcode": 0 }));
    let file = OutboundFile {
        name: "收据".into(),
        media_type: "image/jpeg".into(),
        ..OutboundFile::default()
    };
    wechat.send(&reply("o1", PartContent::File(file))).await.unwrap();
    let requests = service.requests();
    assert_eq!(requests[1].body_value()["media"], "file.jpg");
    assert_eq!(
        requests[2].body_value(),
        json!({ "touser": "o1", "msgtype": "image", "image": { "media_id": "m1" } })
    );
}

#[tokio::test]
async fn does_not_mistake_json_for_a_file() {
    let (wechat, service) = adapter(KEY);
    let media = ChatMedia {
        source: "m1".into(),
        ..ChatMedia::default()
    };
    issue_token(&service, "token");
    service.respond(200, json!({ "errcode": 40007 }));
    assert!(matches!(wechat.download(&media).await, Err(Failure::Permanent(_))));
    service.respond(200, json!({ "video_url": "https://video.example/1" }));
    service.respond(200, "frames");
    assert_eq!(wechat.download(&media).await.unwrap().content, "frames");
    assert_eq!(service.requests()[3].url, "https://video.example/1");
}
