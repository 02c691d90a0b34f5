//! Tests of the `http` driver with the invented service of `ops/channels/custom.toml`.

use messaging::outbound::OutboundFile;
use policy::resources::{ChannelAccount, Resource};
use protocol::messaging::ChatItem;

use super::*;

const NOW_S: u64 = 1_800_000_000;

/// Builds the sample's channel. Each secret has its own name as its value.
fn channel_with(change: impl FnOnce(&mut HttpService)) -> HttpChannel {
    let file: toml::Value = toml::from_str(include_str!("../../../../../ops/channels/custom.toml")).unwrap();
    let mut table = file["channel"][0].clone();
    table.as_table_mut().unwrap().remove("name");
    let mut settings: ChannelAccount = table.try_into().unwrap();
    change(settings.http.as_mut().unwrap());
    assert_eq!(settings.validation_error(), None);
    let secret = |name: &str| Ok::<_, ()>(serde_json::from_value(json!({"value": name})).ok());
    let account = Account::read(&Egress::allowing_loopback(), "custom", settings, secret).unwrap();
    HttpChannel::new(account.settings.http.as_ref().unwrap(), &account).unwrap()
}

fn channel() -> HttpChannel {
    channel_with(|_| {})
}

fn parse(channel: &HttpChannel, query: &str, headers: &header::HeaderMap, body: &str) -> Result<Webhook, WebhookError> {
    channel.parse_webhook(&WebhookRequest {
        query,
        headers,
        body: body.as_bytes(),
        now_ms: NOW_S * 1_000,
    })
}

fn signed(at_s: u64, body: &str) -> header::HeaderMap {
    let mut mac = <Hmac<Sha256> as Mac>::new_from_slice(b"custom signing secret").unwrap();
    mac.update(format!("{at_s}.{body}").as_bytes());
    let signature: String = mac
        .finalize()
        .into_bytes()
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    let mut headers = header::HeaderMap::new();
    headers.insert("x-signature", signature.parse().unwrap());
    headers.insert("x-timestamp", at_s.into());
    headers
}

fn deliver(channel: &HttpChannel, events: &Value) -> Vec<Event> {
    let body = json!({"events": events}).to_string();
    parse(channel, "", &signed(NOW_S, &body), &body).unwrap().events
}

fn message_of(event: &Event) -> &ChatMessage {
    match event {
        Event::Chat(ChatEvent {
            action: ChatAction::Message { message },
            ..
        }) => message,
        other => panic!("not a message: {other:?}"),
    }
}

#[test]
fn each_event_is_parsed_on_its_own() {
    let user = json!({"id": "u1", "name": "花子"});
    let events = deliver(
        &channel(),
        &json!([
            {"type": "message", "id": "m1", "user": user, "text": "納期は？"},
            {"type": "message", "id": "m2", "user": user, "smell": "rose"},
            {"type": "message", "id": "m3", "text": "from nobody"},
            {"type": "typing", "user": user},
            {"type": "status", "message": "m0", "user": user, "state": "failed", "error": "blocked"},
        ]),
    );
    let [Event::Chat(first), unknown, Event::Invalid(_), Event::Status(status)] = &events[..] else {
        panic!("{events:?}");
    };
    assert_eq!(
        (&*first.id, &*first.chat.address, first.chat.name.as_deref()),
        ("m1", "u1", Some("花子"))
    );
    assert_eq!(*message_of(&events[0]), ChatMessage::text("納期は？"));
    assert!(
        matches!(&message_of(unknown).items[..], [ChatItem::Unsupported { payload, .. }] if payload.contains("rose"))
    );
    assert_eq!(status.target, StatusTarget::Message("m0".to_owned()));
    assert_eq!(status.status, DeliveryStatus::Failed("blocked".to_owned()));
}

#[test]
fn the_signature_covers_the_raw_body_and_a_recent_timestamp() {
    let (channel, body) = (channel(), r#"{"events":[]}"#);
    assert!(parse(&channel, "", &signed(NOW_S, body), body).is_ok());
    let mut shifted = signed(NOW_S, body);
    shifted.insert("x-timestamp", (NOW_S + 1).into());
    let others = [
        signed(NOW_S - 3_600, body),
        signed(NOW_S + 3_600, body),
        signed(NOW_S, r#"{"events":[]} "#),
    ];
    for headers in others.into_iter().chain([shifted, header::HeaderMap::new()]) {
        assert_eq!(parse(&channel, "", &headers, body), Err(WebhookError::BadSignature));
    }
}

#[test]
fn verification_needs_the_token_and_cannot_print_or_probe_a_secret() {
    let verify = |channel: &HttpChannel, query: &str| parse(channel, query, &header::HeaderMap::new(), "");
    let answered = verify(&channel(), "token=custom+signing+secret&challenge=42");
    assert_eq!(answered, Ok(WebhookResponse::text("42").into()));
    assert!(verify(&channel(), "token=guessed&challenge=42").is_err());
    for expression in ["secrets.signing", "secrets.signing.startsWith('custom') ? 'yes' : ''"] {
        let channel = channel_with(|http| http.verification = Some(expression.to_owned()));
        assert!(verify(&channel, "").is_err(), "{expression}");
    }
}

#[test]
fn text_parameter_is_decoded_with_its_charset() {
    let text = |query: &str| parameters(query).remove(0).1;
    assert_eq!(
        text("text=%7D%0D%67%1F%30%6F%FF%1F&charset=UTF-16BE&from=%2B81"),
        "納期は？"
    );
    assert_eq!(text("text=Gr%FC%DFe+aus&charset=windows-1252"), "Grüße aus");
    assert_eq!(text("text=%E7%B4%8D&charset=UTF-8"), "納");
    assert_eq!(
        parameters("a=%2B81&&b"),
        [("a".to_owned(), "+81".to_owned()), ("b".to_owned(), String::new())]
    );
}

#[test]
fn text_and_files_use_the_configured_format() {
    let channel = channel();
    let body = |message: &OutboundMessage| {
        let values = HttpChannel::send_variables(message, &message.content.parts(&channel.content(), 0).unwrap()[0]);
        let over: Vec<(&str, &Value)> = values.iter().map(|(name, value)| (*name, value)).collect();
        channel.request.made(&over).unwrap().1
    };
    let mut message = OutboundMessage::example("u1", "Size?");
    message.content.choices = vec!["S".to_owned()];
    assert_eq!(body(&message), json!({"to": "u1", "text": "Size?", "buttons": ["S"]}));
    let mut message = OutboundMessage::example("u1", "");
    message.content.file = Some(OutboundFile {
        url: "https://files.example/1".to_owned(),
        ..OutboundFile::default()
    });
    assert_eq!(body(&message), json!({"to": "u1", "file": "https://files.example/1"}));
}

#[tokio::test]
async fn a_stored_file_url_has_no_secret_and_a_customer_cannot_add_one() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let origin = format!("http://{}", listener.local_addr().unwrap());
    let echo = axum::Router::new().fallback(|uri: axum::http::Uri| async move { uri.to_string() });
    let server = runtime::task::spawn(async move { axum::serve(listener, echo).await });
    let channel = channel_with(|http| {
        http.receive.file = Some(format!("'{origin}/' + event.file + '?token=' + secrets.token"));
        http.receive.allowed_file_hosts = vec![origin.clone()];
    });
    let events = deliver(
        &channel,
        &json!([{"type": "message", "id": "m1", "user": {"id": "u1"}, "file": "{signing}"}]),
    );
    let media = &message_of(&events[0]).media[0];
    assert_eq!(media.source, format!("{origin}/%7Bsigning}}?token={{token}}"));
    let download = channel.download(media).await.unwrap();
    assert_eq!(download.content, "/%7Bsigning%7D?token=custom%20api%20token");
    server.abort();
}

/// Fetching a customer's link would leak the account's token.
#[tokio::test]
async fn downloads_are_limited_to_allowed_hosts() {
    let channel = channel_with(|http| http.receive.allowed_file_hosts = vec![".cdn.example".to_owned()]);
    for url in [
        "http://169.254.169.254/latest",
        "https://cdn.example.evil.example/x",
        "https://evilcdn.example/x",
        "nonsense",
    ] {
        let reason = channel.get(url).await.unwrap_err().to_string();
        assert!(
            reason.contains("allowed_file_hosts") || reason.contains("valid URL"),
            "{reason}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn sends_respect_the_provider_rate_limit() {
    let channel = channel();
    // Idle time does not allow a burst.
    tokio::time::sleep(Duration::from_secs(60)).await;
    let began = Instant::now();
    futures::future::join_all((0..=160).map(|_| channel.wait_for_rate_limit())).await;
    assert_eq!(began.elapsed().as_secs(), 2, "the limit is 80 requests per second");
}
