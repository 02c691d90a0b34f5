use protocol::messaging::{ChatAction, MediaKind, NoticeKind};
use serde_json::json;

use super::*;
use crate::inbound::{AccountEvent, DeliveryStatus, Event, StatusTarget};
use crate::outbound::OutboundFile;
use crate::signature;
use crate::testing::{self, FakeService, SECRET, WEBHOOK_URL, deliver, only_chat_event, reply, text};

const BUSINESS: &str = "+15005550006";
const CUSTOMER: &str = "+14155550100";
const ACCOUNT_URL: &str = "https://api.twilio.com/2010-04-01/Accounts/AC1";
/// The form whose signatures were computed by `RequestValidator` of the Python SDK 9.14.1.
const FORM: &str = "To=%2B15005550006&From=%2B14155550100&MessageSid=SM1&Body=5+%E2%82%AC+%2B+%E7%B4%8D%E6%9C%9F";

fn twilio(values: &[(&str, &str)]) -> (Box<dyn Adapter>, Arc<FakeService>) {
    testing::adapter(
        &SERVICE,
        &[&[("account_sid", "AC1"), ("phone_number", "+1 500 555 0006")], values].concat(),
    )
}

fn receive(fields: &[(&str, &str)]) -> Webhook {
    let mut fields = [fields, &[("MessageSid", "SM1")]].concat();
    fields.sort_unstable();
    let signed: String = fields.iter().flat_map(|(name, value)| [*name, *value]).collect();
    let signature = BASE64_STANDARD.encode(signature::hmac_sha1(
        SECRET,
        &[WEBHOOK_URL.as_bytes(), signed.as_bytes()],
    ));
    let body = form_urlencoded::Serializer::new(String::new())
        .extend_pairs(fields)
        .finish();
    deliver(&*twilio(&[]).0, "", &[("x-twilio-signature", &signature)], &body).unwrap()
}

#[test]
fn verifies_the_signatures_of_the_sdk() {
    let (adapter, _) = twilio(&[]);
    let requests = [
        ("", FORM, "NF4DHovXxq+iSc9Ipx8cKwfAPso="),
        ("", FORM, "/1qbIlJAdxt2hPP5UfSk5Ji/ip8="), // with the port
        ("a=b%20c", FORM, "5xrfcrx2IO5bp3qT+lhOwEazlgY="),
        (FORM, "", "Cb54TS2WnuMSzoMtCnefyFN+mzI="),
    ];
    for (query, body, signature) in requests {
        let headers = [("x-twilio-signature", signature)];
        let webhook = deliver(&*adapter, query, &headers, body).unwrap();
        assert!(webhook.response.as_ref().unwrap().body.ends_with("<Response/>"));
        let event = only_chat_event(webhook);
        assert_eq!((&*event.id, &*event.chat.address), ("SM1", CUSTOMER));
        assert_eq!(event.account.as_deref(), adapter.account_id());
        assert!(matches!(event.action, ChatAction::Message { message } if message.text == "5 € + 納期"));
        assert_eq!(
            deliver(&*adapter, query, &headers, &format!("{body}&a=b")),
            Err(WebhookError::BadSignature)
        );
        assert_eq!(deliver(&*adapter, query, &[], body), Err(WebhookError::BadSignature));
    }
}

#[test]
fn verifies_the_signature_of_a_shared_key() {
    let headers = [
        ("x-twilio-signature", "F4PRCAPq0UFFiTM9oEx8WQGmqOU9SQ++iLCeFfA2l20="),
        ("x-twilio-webhooks-signature-settings", "key=k1,algorithm=HMAC_SHA256"),
    ];
    let (adapter, _) = twilio(&[("signing_secret", "fedcba9876543210fedcba9876543210")]);
    deliver(&*adapter, "", &headers, FORM).unwrap();
    assert_eq!(
        deliver(&*twilio(&[]).0, "", &headers, FORM),
        Err(WebhookError::BadSignature)
    );
}

#[test]
fn normalizes_numbers_only() {
    let settings = SERVICE.settings([("country".to_owned(), "US".to_owned())], WEBHOOK_URL);
    for (address, expected) in [("(415) 555-0100", CUSTOMER), ("894546", "894546"), ("Bank24", "Bank24")] {
        assert_eq!((SERVICE.normalize_address)(&settings, address), expected);
    }
}

#[tokio::test]
async fn downloads_media_and_keeps_credentials_from_other_hosts() {
    let url = format!("{ACCOUNT_URL}/Messages/SM1/Media/ME1");
    let event = only_chat_event(receive(&[
        ("From", CUSTOMER),
        ("SmsStatus", "received"),
        ("MediaUrl0", &url),
        ("MediaContentType0", "image/png"),
        ("MediaUrl1", "https://other.example/card"),
    ]));
    let ChatAction::Message { message } = event.action else {
        panic!("expected a message")
    };
    assert_eq!(message.media[0].kind, MediaKind::Image);

    let (adapter, service) = twilio(&[]);
    service.respond_with(307, &[("location", "https://cdn.example/1")], "");
    for media in &message.media {
        service.respond(200, "content");
        assert_eq!(adapter.download(media).await.unwrap().content, "content");
    }
    let requests = service.requests();
    let is_authorized: Vec<_> = requests
        .iter()
        .map(|request| request.header_value("authorization").is_some())
        .collect();
    assert_eq!(is_authorized, [true, false, false]);
}

#[test]
fn an_opt_out_is_a_message_and_a_notice() {
    let events = receive(&[("From", CUSTOMER), ("Body", "STOP"), ("OptOutType", "STOP")]).events;
    let [Event::Chat(message), Event::Chat(notice)] = &events[..] else {
        panic!("unexpected {events:?}")
    };
    assert!(matches!(message.action, ChatAction::Message { .. }));
    assert!(matches!(
        notice.action,
        ChatAction::Notice {
            kind: NoticeKind::Unsubscribed,
            ..
        }
    ));
    assert_ne!(message.id, notice.id);
}

#[test]
fn reads_status_callbacks() {
    let callback = |status, code| {
        receive(&[
            ("From", BUSINESS),
            ("To", CUSTOMER),
            ("MessageStatus", status),
            ("ErrorCode", code),
        ])
        .events
    };
    assert!(matches!(callback("sent", "")[..], [Event::Ignored(_)]));
    assert!(matches!(
        callback("beamed", "")[..],
        [Event::Account(AccountEvent::Unhandled(_))]
    ));
    let [Event::Status(update)] = &callback("delivered", "")[..] else {
        panic!("expected a status")
    };
    assert_eq!(
        (update.account.as_deref(), &*update.chat.address),
        (Some(BUSINESS), CUSTOMER)
    );
    assert_eq!(
        (&update.target, &update.status),
        (&StatusTarget::Message("SM1".to_owned()), &DeliveryStatus::Delivered)
    );
    let [Event::Status(update), Event::Account(AccountEvent::Problem(_))] = &callback("undelivered", "30034")[..]
    else {
        panic!("expected a status and a problem");
    };
    assert!(matches!(&update.status, DeliveryStatus::Failed(reason) if reason.contains("10DLC")));
}

#[tokio::test]
async fn sends_from_the_accounts_own_number() {
    let (adapter, service) = twilio(&[("messaging_service_sid", "MG1")]);
    service.respond(201, json!({"sid": "SM2"}));
    assert_eq!(
        adapter.send(&reply(CUSTOMER, text("Hello", &[]))).await,
        Ok(Some("SM2".to_owned()))
    );
    let request = &service.requests()[0];
    assert_eq!(request.url, format!("{ACCOUNT_URL}/Messages.json"));
    let callback = format!("{WEBHOOK_URL}{RETRY_POLICY}");
    let form = json!({"To": CUSTOMER, "From": BUSINESS, "Body": "Hello", "StatusCallback": callback, "MessagingServiceSid": "MG1"});
    assert_eq!(request.body_value(), form);

    service.respond(201, json!({"sid": "MM3"}));
    let file = OutboundFile {
        url: "https://support.example/f/1".to_owned(),
        ..OutboundFile::default()
    };
    adapter.send(&reply(CUSTOMER, PartContent::File(file))).await.unwrap();
    assert_eq!(
        service.requests()[0].body_value()["MediaUrl"],
        "https://support.example/f/1"
    );
}

#[tokio::test]
async fn classifies_errors_by_code() {
    let (adapter, service) = twilio(&[]);
    let failure = async |status, code| {
        service.respond_with(
            status,
            &[("retry-after", "2")],
            json!({"code": code, "message": "Explanation"}),
        );
        adapter.send(&reply(CUSTOMER, text("Hello", &[]))).await.unwrap_err()
    };
    assert!(matches!(failure(400, 21610).await, Failure::Permanent(reason) if reason.contains("opted out")));
    assert!(matches!(
        failure(400, 21611).await,
        Failure::Retry { after_ms: 2_000, .. }
    ));
    assert!(matches!(failure(400, 21660).await, Failure::Account(_)));
    assert!(matches!(failure(500, 20500).await, Failure::Unknown(_)));
    assert_eq!(
        failure(400, 1).await,
        Failure::Permanent("Twilio: Explanation".to_owned())
    );
}

#[tokio::test]
async fn checks_the_account_and_registers_the_number() {
    let (adapter, service) = twilio(&[]);
    let other = json!({"sid": "PN1", "phone_number": "+150055500061"});
    let numbers = json!({"incoming_phone_numbers": [other, {"sid": "PN2", "phone_number": BUSINESS}]});
    for page in [&numbers, &json!({"incoming_phone_numbers": [other]})] {
        service.respond(200, json!({"friendly_name": "Shop", "status": "active"}));
        service.respond(200, page);
    }
    assert_eq!(adapter.check().await.unwrap().name, "Shop");
    assert!(matches!(adapter.check().await, Err(Failure::Account(_))));

    service.respond(200, &numbers);
    service.respond(200, "{}");
    adapter.register_webhook().await.unwrap();
    let request = service.requests().pop().unwrap();
    assert_eq!(request.url, format!("{ACCOUNT_URL}/IncomingPhoneNumbers/PN2.json"));
    assert_eq!(
        request.body_value(),
        json!({"SmsUrl": format!("{WEBHOOK_URL}{RETRY_POLICY}"), "SmsMethod": "POST"})
    );

    let (adapter, service) = twilio(&[("messaging_service_sid", "MG1")]);
    service.respond(200, &numbers);
    service.respond(200, json!({"use_inbound_webhook_on_number": false}));
    assert!(matches!(adapter.register_webhook().await, Err(Failure::Account(_))));
}
