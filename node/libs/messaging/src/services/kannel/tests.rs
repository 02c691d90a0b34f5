use protocol::messaging::ChatItem;

use super::*;
use crate::testing::{self, FakeService, SECRET, WEBHOOK_URL, deliver, only_chat_event};

const CUSTOMER: &str = "+819000000001";

fn kannel(values: &[(&str, &str)]) -> (Box<dyn Adapter>, Arc<FakeService>) {
    let required = [
        ("api_url", "http://gateway.example:13013"),
        ("username", "kaiwa"),
        ("country", "JP"),
    ];
    testing::adapter(&SERVICE, &[&required, values].concat())
}

fn receive(query: &str) -> Result<Webhook, WebhookError> {
    deliver(&*kannel(&[]).0, &format!("key={SECRET}&{query}"), &[], "")
}

fn message(query: &str) -> ChatMessage {
    match only_chat_event(receive(&format!("id=1&from=110&{query}")).unwrap()).action {
        ChatAction::Message { message } => message,
        action => panic!("expected a message, found {action:?}"),
    }
}

fn segment(text: &str, number: usize) -> Outbound {
    let segments = text::sms::parts(text, 7);
    let mut outbound = testing::reply(CUSTOMER, PartContent::SmsSegment(segments[number - 1].clone()));
    (outbound.part.number, outbound.part.count) = (number, segments.len());
    outbound
}

fn sent_parameter(request: &Request, name: &str) -> Option<String> {
    let url = url::Url::parse(&request.url).unwrap();
    url.query_pairs()
        .find(|(key, _)| key == name)
        .map(|(_, value)| value.into_owned())
}

#[test]
fn rejects_a_wrong_key_and_missing_parameters() {
    for query in ["id=1&from=110&text=a", "key=wrong&id=1&from=110&text=a"] {
        assert_eq!(
            deliver(&*kannel(&[]).0, query, &[], ""),
            Err(WebhookError::BadSignature)
        );
    }
    for query in ["from=110&text=a", "id=1&text=a", "id=1&from=110", "receipt=1&state=2"] {
        assert!(matches!(receive(query), Err(WebhookError::Malformed(_))), "{query}");
    }
}

#[test]
fn normalizes_numbers_and_keeps_other_senders() {
    let senders = [
        ("%2B819000000001", CUSTOMER),
        ("09000000001", CUSTOMER),
        ("819000000001", CUSTOMER),
        ("12345", "12345"),
        ("Bank24", "Bank24"),
    ];
    for (from, address) in senders {
        let event =
            only_chat_event(receive(&format!("id=1&from={from}&to=0312345678&text=a&time=1700000000")).unwrap());
        assert_eq!(event.chat.address, address);
        assert_eq!(
            event.account.as_deref(),
            kannel(&[("phone_number", "+81 3 1234 5678")]).0.account_id()
        );
        assert_eq!(event.at_ms, Some(1_700_000_000_000));
    }
}

#[test]
fn decodes_text_in_its_character_set() {
    assert_eq!(message("text=%7D%0D%67%1F%00+&charset=UTF-16BE").text, "納期 ");
    assert_eq!(message("text=5+%E2%82%AC&charset=UTF-8").text, "5 €");
    assert_eq!(message("text=plain&charset=8-BIT").text, "plain");
    let binary = message("text=%01%FF&charset=8-BIT");
    assert!(matches!(&binary.items[..], [ChatItem::Unsupported { payload, .. }] if payload == "01ff"));
}

#[test]
fn labels_segments_that_arrive_separately() {
    assert_eq!(message("text=a&udh=%05%00%03%F9%03%02").text, "[Part 2 of 3] a");
    assert_eq!(
        message("text=a&udh=%0A%04%02%01%01%08%04%01%02%04%01").text,
        "[Part 1 of 4] a"
    );
    let reference = |header: &str| message(&format!("text=a&udh={header}")).segment.unwrap().reference;
    assert_eq!(reference("%05%00%03%F9%03%02"), 0xF9);
    assert_eq!(reference("%06%08%04%01%02%04%01"), 0x0102);
    for header in ["", "%05%00%03%09%01%01", "%05%00%FF%09"] {
        assert_eq!(message(&format!("text=a&udh={header}")).text, "a");
    }
}

#[test]
fn text_that_looks_like_a_report_is_a_message() {
    assert_eq!(
        message("text=id:1+stat:DELIVRD%26receipt=1").text,
        "id:1 stat:DELIVRD&receipt=1"
    );
}

#[tokio::test]
async fn only_the_last_segment_is_delivered_but_any_can_fail() {
    let (adapter, gateway) = kannel(&[]);
    for (number, state, expected) in [
        (1, 8, "none"),
        (1, 1, "none"),
        (1, 16, "failed"),
        (3, 2, "failed"),
        (3, 1, "delivered"),
    ] {
        gateway.respond(202, "0: Accepted for delivery");
        let id = adapter.send(&segment(&"x".repeat(400), number)).await.unwrap().unwrap();
        let url = sent_parameter(&gateway.requests()[0], "dlr-url").unwrap();
        let url = url.replace("%p", "09000000001").replace("%d", &state.to_string());
        let query = url.strip_prefix(&format!("{WEBHOOK_URL}?")).unwrap();
        let outcome = match &deliver(&*adapter, query, &[], "").unwrap().events[..] {
            [Event::Ignored(_)] => "none",
            [Event::Status(update)] => {
                assert_eq!(
                    (&*update.chat.address, &update.target),
                    (CUSTOMER, &StatusTarget::Message(id))
                );
                if update.status == DeliveryStatus::Delivered {
                    "delivered"
                } else {
                    "failed"
                }
            }
            events => panic!("unexpected {events:?}"),
        };
        assert_eq!(outcome, expected, "segment {number}, state {state}");
    }
}

#[tokio::test]
async fn sends_a_segment_with_its_header() {
    let (adapter, gateway) = kannel(&[("phone_number", "110")]);
    gateway.respond(202, "3: Queued for later delivery");
    adapter.send(&segment(&"あ".repeat(71), 2)).await.unwrap();
    let request = &gateway.requests()[0];
    assert!(request.url.starts_with("http://gateway.example:13013/cgi-bin/sendsms?"));
    let expected = [
        ("to", CUSTOMER),
        ("from", "110"),
        ("text", "ああああ"),
        ("coding", "2"),
        ("udh", "\x05\0\x03\x07\x02\x02"),
    ];
    for (name, value) in expected {
        assert_eq!(sent_parameter(request, name).as_deref(), Some(value));
    }
}

#[tokio::test]
async fn classifies_refusals() {
    let (adapter, gateway) = kannel(&[]);
    let mut message = segment("a", 1);
    gateway.respond(403, "Authorization failed for sendsms");
    assert!(matches!(adapter.send(&message).await, Err(Failure::Account(_))));
    gateway.respond(403, "Not routable. Do not try again.");
    assert!(matches!(adapter.send(&message).await, Err(Failure::Permanent(_))));
    gateway.respond(503, "Temporal failure, try again later.");
    assert!(matches!(adapter.send(&message).await, Err(Failure::Retry { .. })));
    message.to = "110 119".to_owned();
    assert!(matches!(adapter.send(&message).await, Err(Failure::Permanent(_))));
}

#[tokio::test]
async fn checks_the_password_without_sending() {
    let (adapter, gateway) = kannel(&[]);
    gateway.respond(400, "Missing receiver number, rejected");
    adapter.check().await.unwrap();
    assert_eq!(sent_parameter(&gateway.requests()[0], "to"), None);
    gateway.respond(200, "<html>");
    assert_eq!(adapter.check().await, Err(wrong_url()));
}

#[test]
fn a_failure_does_not_repeat_the_credentials() {
    let response = Response {
        status: 400,
        headers: http::HeaderMap::new(),
        body: "Cannot GET /cgi-bin/sendsms?username=kaiwa&password=secret".into(),
    };
    assert_eq!(failure(&response), Failure::permanent("Kannel returned HTTP 400"));
}
