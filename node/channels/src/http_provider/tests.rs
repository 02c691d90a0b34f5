//! Tests of the sample configurations in `ops/channels`. The requests follow the providers' API references and SDKs as
//! of 2026.

use axum::http::HeaderValue;
use routing::ids::FileId;
use serde_json::json;

use super::*;
use crate::message::OutboundFile;
use crate::registry::ActiveChannel;

/// Loads the channel account from the sample configuration `name`. Each secret is given its own name as a dummy value.
fn account(name: &str) -> Account {
    let (_, text) = bundled_providers()
        .into_iter()
        .find(|(known, _)| *known == name)
        .unwrap();
    let file: toml::Value = toml::from_str(text).unwrap();
    let mut said = file["channel"][0].clone();
    let called = said.as_table_mut().unwrap().remove("name").unwrap();
    assert_eq!(called.as_str(), Some(name));
    let said: policy::resources::ChannelAccount = said.try_into().unwrap();
    assert_eq!(policy::resources::Resource::validation_error(&said), None, "{name}");
    let secrets = said.secrets().map(|name| (name.to_owned(), name.to_owned())).collect();
    Account {
        store: None,
        secret_hosts: Default::default(),
        name: name.to_owned(),
        settings: said,
        secrets,
        egress: Egress::allowing_loopback(),
    }
}

fn service(name: &str) -> HttpChannel {
    let account = account(name);
    HttpChannel::new(account.settings.http.as_ref().unwrap(), &account).unwrap()
}

impl HttpChannel {
    /// Returns the URL and the body of the request that would send this message.
    fn made(&self, to: &str, text: &str, file: Option<&Value>) -> (String, Value) {
        let mut message = OutboundMessage::example(to, text);
        message.part.sms = text::sms::parts(text, 0).pop();
        message.file = file.map(|file| {
            let field = |name: &str| file[name].as_str().unwrap().to_owned();
            OutboundFile {
                file: FileId(1),
                name: field("name"),
                media_type: field("media_type"),
                url: field("url"),
                content: Bytes::new(),
            }
        });
        let values = Self::send_variables(&message);
        let mut over: Vec<(&str, &Value)> = values.iter().map(|(name, value)| (*name, value)).collect();
        over.push(("secrets", self.secrets.placeholders()));
        self.request.made(&over).unwrap_or_else(|why| panic!("{why}"))
    }
}

fn signed(secret: &str, text: &[u8]) -> Vec<u8> {
    let mut mac = <Hmac<Sha256> as Mac>::new_from_slice(secret.as_bytes()).unwrap();
    mac.update(text);
    mac.finalize().into_bytes().to_vec()
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

fn read(
    service: &HttpChannel,
    headers: &[(&'static str, String)],
    query: &[(&str, &str)],
    body: &[u8],
) -> Option<WebhookPayload> {
    let given = headers.iter();
    let headers = given.map(|(name, value)| {
        let name = header::HeaderName::from_static(name);
        (name, HeaderValue::from_str(value).unwrap())
    });
    let query: Vec<_> = query
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    let headers: header::HeaderMap = headers.collect();
    let request = WebhookRequest {
        query: &query,
        headers: &headers,
        body,
    };
    service.parse_webhook(&request).ok()
}

fn texts(said: &WebhookPayload) -> Vec<(&str, &str)> {
    said.messages
        .iter()
        .map(|(came, _)| (&*came.from, &*came.text))
        .collect()
}

#[test]
fn every_bundled_provider_builds() {
    for (name, _) in bundled_providers() {
        ActiveChannel::build(&account(name)).unwrap();
    }
}

#[test]
fn attachments_use_each_providers_format() {
    let picture = json!({ "name": "cat.png", "media_type": "image/png", "url": "https://x/1" });
    let paper = json!({ "name": "bill.pdf", "media_type": "application/pdf", "url": "https://x/2" });
    let goes = |name: &str, file: &Value| service(name).made("U1", "hello", Some(file)).1;
    assert_eq!(
        goes("line", &picture)["messages"][0]["originalContentUrl"],
        "https://x/1"
    );
    assert_eq!(goes("line", &paper)["messages"][0]["text"], "bill.pdf\nhttps://x/2");
    assert_eq!(goes("whatsapp", &picture)["image"]["link"], "https://x/1");
    assert_eq!(
        goes("whatsapp", &paper)["document"],
        json!({ "link": "https://x/2", "filename": "bill.pdf" })
    );
    assert_eq!(goes("messenger", &paper)["message"]["attachment"]["type"], "file");
    assert_eq!(
        goes("telegram", &picture),
        json!({ "chat_id": "U1", "photo": "https://x/1" })
    );
    assert!(
        service("telegram")
            .made("U1", "", Some(&picture))
            .0
            .ends_with("/sendPhoto")
    );
    for (name, takes_files) in [
        ("line", true),
        ("whatsapp", true),
        ("messenger", true),
        ("telegram", true),
        ("slack", true),
        ("sms", false),
    ] {
        let service = service(name);
        assert_eq!(service.content().files == FileDelivery::Url, takes_files, "{name}");
        assert!(
            service.made("U1", "hello", None).1.to_string().contains("hello"),
            "{name}"
        );
    }
}

#[test]
fn line_verifies_raw_body_and_parses_events_independently() {
    let line = service("line");
    // Unknown source and message types must be tolerated. `line-bot-sdk` 3.27 drops such events.
    let body = json!({ "destination": "U0", "events": [
        { "type": "message", "source": { "type": "hologram", "userId": "U1" }, "message": { "id": "1", "type": "text", "text": "納期は？" } },
        { "type": "message", "source": { "type": "user", "userId": "U1" }, "message": { "id": "2", "type": "smell" } },
        { "type": "follow", "source": { "type": "user", "userId": "U2" } },
        { "type": "message", "source": { "type": "user" }, "message": { "id": "3", "type": "text", "text": "from nobody" } },
        { "type": "message", "source": { "type": "user", "userId": "U1" }, "message": { "id": "4", "type": "image", "contentProvider": { "type": "line" } } },
    ]});
    let body = serde_json::to_vec(&body).unwrap();
    let signature = STANDARD.encode(signed("line channel secret", &body));
    let said = read(&line, &[("x-line-signature", signature.clone())], &[], &body).unwrap();
    assert_eq!(texts(&said), [("U1", "納期は？"), ("U1", "(smell)"), ("U1", "(image)")]);
    assert_eq!(said.messages[0].0.id, "1");
    assert_eq!(
        said.messages[2].1[0].url,
        "https://api-data.line.me/v2/bot/message/4/content"
    );
    // One extra space invalidates the signature.
    assert!(
        read(
            &line,
            &[("x-line-signature", signature)],
            &[],
            &[&body[..], b" "].concat()
        )
        .is_none()
    );
    assert!(read(&line, &[], &[], &body).is_none());
}

#[test]
fn whatsapp_challenge_messages_and_receipts_are_parsed() {
    let whatsapp = service("whatsapp");
    let asks = |token| {
        let query = [
            ("hub.mode", "subscribe"),
            ("hub.verify_token", token),
            ("hub.challenge", "1158201444"),
        ];
        read(&whatsapp, &[], &query, b"")
    };
    assert_eq!(
        asks("whatsapp verify").unwrap().challenge.as_deref(),
        Some("1158201444")
    );
    assert!(asks("guessed").is_none());
    let value = |value| json!({ "entry": [{ "id": "0", "changes": [{ "field": "messages", "value": value }] }] });
    let call = |body: Value| {
        let body = serde_json::to_vec(&body).unwrap();
        let signature = format!("sha256={}", hex(&signed("whatsapp app secret", &body)));
        read(&whatsapp, &[("x-hub-signature-256", signature)], &[], &body).unwrap()
    };
    let said = call(value(json!({
        "contacts": [{ "profile": { "name": "花子" }, "wa_id": "819000000001" }],
        "messages": [{ "from": "819000000001", "id": "wamid.A", "type": "text", "text": { "body": "hello" } }]
    })));
    assert_eq!(texts(&said), [("819000000001", "hello")]);
    assert_eq!(said.messages[0].0.name.as_deref(), Some("花子"));
    let said = call(value(json!({ "statuses": [
        { "id": "wamid.B", "recipient_id": "819000000001", "status": "delivered" },
        { "id": "wamid.C", "recipient_id": "819000000001", "status": "failed", "errors": [{ "code": 131_047, "title": "Re-engagement message" }] },
    ]})));
    assert!(said.messages.is_empty());
    let states: Vec<_> = said.receipts.iter().map(|one| (&*one.id, one.status.clone())).collect();
    assert_eq!(
        states,
        [
            ("wamid.B", DeliveryStatus::Delivered),
            ("wamid.C", DeliveryStatus::Failed("Re-engagement message".to_owned()))
        ]
    );
}

#[test]
fn slack_signature_covers_timestamp() {
    let slack = service("slack");
    let body = br#"{"type":"event_callback","event_id":"Ev1","event":{"type":"message","channel":"D1","user":"U1","text":"hi"}}"#;
    let call = |signed_at: u64, at: u64| {
        let text = [format!("v0:{signed_at}:").as_bytes(), &body[..]].concat();
        let headers = [
            (
                "x-slack-signature",
                format!("v0={}", hex(&signed("slack signing secret", &text))),
            ),
            ("x-slack-request-timestamp", at.to_string()),
        ];
        read(&slack, &headers, &[], body)
    };
    let now_s = unix_now_s();
    assert_eq!(texts(&call(now_s, now_s).unwrap()), [("D1", "hi")]);
    assert!(call(now_s, now_s + 1).is_none());
    for at in [now_s - 3_600, now_s + 3_600] {
        assert!(call(at, at).is_none(), "a replay is refused");
    }
}

#[test]
fn telegram_and_messenger_webhooks_are_parsed() {
    let telegram = service("telegram");
    let body = br#"{"update_id":1,"message":{"message_id":7,"from":{"id":5,"first_name":"Ann"},"chat":{"id":-5},"date":1,"text":"hi"}}"#;
    let header = |secret: &str| [("x-telegram-bot-api-secret-token", secret.to_owned())];
    let said = read(&telegram, &header("telegram webhook secret"), &[], body).unwrap();
    assert_eq!(texts(&said), [("-5", "hi")]);
    assert_eq!(
        (&*said.messages[0].0.id, said.messages[0].0.name.as_deref()),
        ("-5:7", Some("Ann"))
    );
    assert!(read(&telegram, &header("telegram webhook secre"), &[], body).is_none());
    let messenger = service("messenger");
    let body = br#"{"object":"page","entry":[{"messaging":[{"sender":{"id":"9"},"message":{"mid":"m1","text":"hi"}},{"sender":{"id":"0"},"message":{"mid":"m2","is_echo":true,"text":"ours"}}]}]}"#;
    let signature = format!("sha256={}", hex(&signed("messenger app secret", body)));
    let said = read(&messenger, &[("x-hub-signature-256", signature)], &[], body).unwrap();
    assert_eq!(texts(&said), [("9", "hi")]);
}

/// Checks that attachments are downloaded only from allowed hosts (SSRF protection). Fetching a customer's link would
/// leak the account's token.
#[tokio::test]
async fn downloads_are_limited_to_allowed_hosts() {
    let messenger = service("messenger");
    for url in [
        "http://169.254.169.254/latest",
        "https://fbcdn.net.evil.example/x",
        "https://evilfbcdn.net/x",
        "nonsense",
    ] {
        let why = messenger.download(url).await.unwrap_err();
        assert!(why.contains("allowed_file_hosts") || why.contains("address"), "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn sends_respect_the_provider_rate_limit() {
    let whatsapp = service("whatsapp");
    // Idle time does not allow a burst.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let began = Instant::now();
    futures::future::join_all((0..=160).map(|_| whatsapp.wait_for_rate_limit())).await;
    assert_eq!(began.elapsed().as_secs(), 2, "the limit is 80 requests per second");
}

#[test]
fn verification_cannot_print_or_probe_a_secret() {
    for expression in ["secrets.verify", "secrets.verify.startsWith('whatsapp') ? 'yes' : ''"] {
        let mut account = account("whatsapp");
        account.settings.http.as_mut().unwrap().verification = Some(expression.to_owned());
        let service = HttpChannel::new(account.settings.http.as_ref().unwrap(), &account).unwrap();
        assert!(read(&service, &[], &[], b"").is_none(), "{expression}");
    }
}
