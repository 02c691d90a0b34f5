use std::sync::Arc;

use protocol::messaging::{ChatAction, ChatMedia, FilledTemplate, NoticeKind};
use serde_json::{Value, json};

use super::{SERVICE, address};
use crate::inbound::{AccountEvent, ChatEvent, DeliveryStatus, Event, Webhook};
use crate::outbound::{Outbound, OutboundFile, PartContent};
use crate::services::meta::tests::{message_of, notify};
use crate::services::meta::{HOUR_MS, WHATSAPP_OBJECT};
use crate::testing::{FakeService, NOW_MS, adapter, only_chat_event, reply, text};
use crate::{Adapter, Failure};

const ANA: &str = "+447700900123";

fn whatsapp() -> (Box<dyn Adapter>, Arc<FakeService>) {
    adapter(&SERVICE, &[("phone_number_id", "100"), ("business_account_id", "200")])
}

fn change(field: &str, mut value: Value) -> Webhook {
    value["metadata"] = json!({ "phone_number_id": "101" });
    let entry = json!({ "id": "200", "changes": [{ "field": field, "value": value }] });
    notify(&*whatsapp().0, WHATSAPP_OBJECT, entry)
}

fn receive(kind: &str, body: Value) -> ChatEvent {
    let message = json!({ "from": "447700900123", "id": "wamid.1", "type": kind, kind: body });
    only_chat_event(change("messages", json!({ "messages": [message] })))
}

/// Sends a message and returns the body of the request.
async fn sent(message: Outbound) -> Value {
    let (account, fake) = whatsapp();
    fake.respond(200, json!({ "messages": [{ "id": "wamid.2" }] }));
    assert_eq!(account.send(&message).await, Ok(Some("wamid.2".to_owned())));
    fake.requests()[0].body_value()
}

#[test]
fn numbers_have_their_other_forms_as_aliases() {
    for (id, expected) in [
        ("5215550100123", &["+525550100123", "+5215550100123"][..]),
        ("553185550101", &["+5531985550101", "+553185550101"]),
        ("+55 (31) 98555-0101", &["+5531985550101", "+553185550101"]),
        ("553135550101", &["+553135550101"]),
        ("5491155550101", &["+5491155550101", "+541155550101"]),
        ("BR.4400000001", &["BR.4400000001"]),
        ("120363000000000001@g.us", &["120363000000000001@g.us"]),
    ] {
        assert_eq!(address::forms(&address::normalize(id)), expected);
        assert!(expected.iter().all(|form| address::normalize(form) == *form));
    }
}

#[test]
fn a_batch_keeps_its_customers_apart() {
    let events = change("messages", json!({
        "contacts": [
            { "user_id": "BR.2", "profile": { "username": "@rui" } },
            { "wa_id": "447700900123", "user_id": "GB.1", "profile": { "name": "Ana" } },
        ],
        "messages": [
            { "from": "447700900123", "id": "a", "timestamp": "1800000000", "type": "text", "text": { "body": "One" } },
            { "id": "b", "type": "text" },
            { "from_user_id": "BR.2", "group_id": "7@g.us", "id": "c", "type": "text", "text": { "body": "Two" } },
        ],
    }))
    .events;
    let [Event::Chat(ana), Event::Invalid(_), Event::Chat(group)] = &events[..] else {
        panic!("{events:?}");
    };
    assert_eq!(
        (ana.chat.address.as_str(), ana.chat.name.as_deref()),
        (ANA, Some("Ana"))
    );
    assert_eq!(ana.chat.aliases, ["GB.1"]);
    assert_eq!((ana.account.as_deref(), ana.at_ms), (Some("101"), Some(NOW_MS)));
    assert_eq!((group.chat.address.as_str(), group.chat.aliases.len()), ("7@g.us", 0));
    assert_eq!(group.chat.member.as_ref().unwrap().name.as_deref(), Some("@rui"));
}

#[test]
fn changed_numbers_and_ids_are_aliases() {
    let event = receive(
        "system",
        json!({ "type": "user_changed_number", "wa_id": "447700900456", "body": "Changed" }),
    );
    assert_eq!(
        (event.chat.address.as_str(), &event.chat.aliases[..]),
        ("+447700900456", &[ANA.to_owned()][..])
    );
    assert!(matches!(
        event.action,
        ChatAction::Notice {
            kind: NoticeKind::AddressChanged,
            ..
        }
    ));

    let body = "User from GB.9 to GB.2 changed from GB.1 to GB.2";
    let system = json!({ "type": "user_changed_user_id", "user_id": "GB.2", "body": body });
    let event = only_chat_event(change(
        "messages",
        json!({ "messages": [{ "type": "system", "system": system }] }),
    ));
    assert_eq!(
        (event.chat.address, event.chat.aliases),
        ("GB.2".to_owned(), vec!["GB.1".to_owned()])
    );
}

#[test]
fn structured_messages_are_typed() {
    let read = |kind, body| json!(message_of(receive(kind, body)));
    let product = json!({ "product_retailer_id": "TEAPOT", "quantity": 2, "item_price": 19.5, "currency": "EUR" });
    let order = read("order", json!({ "text": "Gift wrap", "product_items": [product] }));
    assert_eq!(order["text"], "Gift wrap");
    assert_eq!(
        order["items"][0]["lines"],
        json!([{ "product": "TEAPOT", "quantity": "2", "price": "19.5 EUR" }])
    );

    let answers = json!({ "order": "A-1", "photos": [{ "id": 8, "mime_type": "image/png", "file_name": "lid.png" }] });
    let flow = read(
        "interactive",
        json!({ "type": "nfm_reply", "nfm_reply": { "response_json": answers.to_string() } }),
    );
    let fields = json!([{ "label": "order", "value": "A-1" }, { "label": "photos", "value": "lid.png" }]);
    assert_eq!(
        (&flow["items"][0]["fields"], &flow["media"][0]["source"]),
        (&fields, &json!("8"))
    );

    let card = read(
        "contacts",
        json!([{ "vcard": "BEGIN:VCARD\r\nFN:Rui\r\nEND:VCARD", "phones": [{ "phone": "+1 555" }] }]),
    );
    assert_eq!(
        (&card["items"][0]["name"], &card["items"][0]["phones"]),
        (&json!("Rui"), &json!(["+1 555"]))
    );

    let unknown = read("hologram", json!({ "caption": "Look", "depth": 3 }));
    assert_eq!(
        (&unknown["text"], &unknown["items"][0]["kind"]),
        (&json!("Look"), &json!("hologram"))
    );
}

#[test]
fn edits_reactions_and_echoes_are_not_messages() {
    let hello = json!({ "type": "text", "text": { "body": "Hello" } });
    let echo = json!({ "from": "15550100100", "to": "447700900123", "id": "e", "type": "text", "text": hello["text"] });
    let echo = only_chat_event(change("smb_message_echoes", json!({ "message_echoes": [echo] })));
    assert_eq!(echo.chat.address, ANA);
    let events = [
        receive("edit", json!({ "original_message_id": "a", "message": hello })),
        receive("revoke", json!({ "original_message_id": "a" })),
        receive("reaction", json!({ "message_id": "a", "emoji": "" })),
        receive("request_welcome", Value::Null),
        echo,
    ];
    let expected = json!([
        { "type": "edit", "target": "a", "message": { "text": "Hello" } },
        { "type": "deletion", "target": "a" },
        { "type": "reaction", "target": "a" },
        { "type": "notice", "kind": "other", "detail": "request_welcome" },
        { "type": "echo", "message": { "text": "Hello" } },
    ]);
    assert_eq!(json!(events.map(|event| event.action)), expected);
}

#[test]
fn statuses_and_account_events() {
    let status =
        json!({ "id": "a", "status": "failed", "recipient_id": "447700900123", "errors": [{ "code": 131_047 }] });
    let [Event::Status(update)] = &change("messages", json!({ "statuses": [status] })).events[..] else {
        panic!("expected a status");
    };
    assert!(matches!(&update.status, DeliveryStatus::Failed(reason) if reason.contains("template")));
    let events = change("message_template_status_update", json!({ "event": "REJECTED" })).events;
    assert_eq!(events, [Event::Account(AccountEvent::TemplatesChanged)]);
    let events = change("account_update", json!({ "event": "ACCOUNT_RESTRICTION" })).events;
    assert!(matches!(events[..], [Event::Account(AccountEvent::Problem(_))]));
}

#[tokio::test]
async fn replies_go_to_the_form_that_whatsapp_accepts() {
    let hello = |to| reply(to, text("Hello", &[]));
    assert_eq!(sent(hello("BR.44")).await["recipient"], "BR.44");
    assert_eq!(sent(hello("7@g.us")).await["recipient_type"], "group");
    let from = |to, wa_id: &str| {
        let mut message = hello(to);
        message.last_inbound.as_mut().unwrap().reply_context = Some(wa_id.to_owned());
        message
    };
    assert_eq!(sent(from("+5531985550101", "553185550101")).await["to"], "553185550101");
    assert_eq!(sent(from("+447700900456", "447700900123")).await["to"], "+447700900456");

    let (account, fake) = whatsapp();
    fake.respond(400, json!({ "error": { "code": 131_030 } }));
    fake.respond(200, json!({ "messages": [{ "id": "wamid.2" }] }));
    account.send(&from("+5491155550101", "5491155550101")).await.unwrap();
    assert_eq!(fake.requests()[1].body_value()["to"], "+541155550101");
}

#[tokio::test]
async fn choices_become_buttons_or_a_list() {
    let interactive = async |choices| sent(reply(ANA, text("Size?", choices))).await["interactive"].clone();
    assert_eq!(
        interactive(&["S", "M", "L"]).await["action"]["buttons"][2]["reply"]["title"],
        "L"
    );
    assert_eq!(
        interactive(&["S", "M", "L", "XL"]).await["action"]["sections"][0]["rows"][3]["title"],
        "XL"
    );
    assert_eq!(interactive(&["Twenty-one characters"]).await["type"], "list");
}

#[tokio::test]
async fn only_templates_leave_after_a_day() {
    let mut message = reply(ANA, text("Hello", &[]));
    message.last_inbound.as_mut().unwrap().at_ms = NOW_MS - 24 * HOUR_MS;
    let failure = whatsapp().0.send(&message).await.unwrap_err();
    assert!(matches!(failure, Failure::Permanent(reason) if reason.contains("template")));

    let values = [
        ("body.10", "ten"),
        ("body.9", "nine"),
        ("header.first_name", "Ana"),
        ("button.1.code", "TEA"),
    ];
    message.part.content = PartContent::Template(FilledTemplate {
        name: "ready".to_owned(),
        language: "en".to_owned(),
        values: values.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
    });
    let code = json!({ "type": "coupon_code", "coupon_code": "TEA" });
    let expected = json!([
        { "type": "header", "parameters": [{ "type": "text", "parameter_name": "first_name", "text": "Ana" }] },
        { "type": "body", "parameters": [{ "type": "text", "text": "nine" }, { "type": "text", "text": "ten" }] },
        { "type": "button", "sub_type": "copy_code", "index": "1", "parameters": [code] },
    ]);
    assert_eq!(sent(message).await["template"]["components"], expected);
}

#[tokio::test]
async fn templates_are_listed_across_pages() {
    let (account, fake) = whatsapp();
    let link = json!({ "type": "URL", "text": "Track", "url": "https://t.example/{{1}}", "example": ["https://t.example/A1"] });
    let ready = json!({ "name": "ready", "language": "en", "status": "APPROVED", "components": [
        { "type": "HEADER", "format": "IMAGE" },
        { "type": "BODY", "text": "Hi {{1}}, {{2}} is ready, {{1}}.", "example": { "body_text": [["Ana", "A1"]] } },
        { "type": "BUTTONS", "buttons": [{ "type": "QUICK_REPLY", "text": "Thanks" }, link] },
    ] });
    let named = json!({ "body_text_named_params": [{ "param_name": "name", "example": "Rui" }] });
    let offers = json!({ "name": "offers", "language": "en", "components": [
        { "type": "BODY", "text": "For {{name}}:", "example": named }, { "type": "CAROUSEL" },
    ] });
    fake.respond(
        200,
        json!({ "data": [ready], "paging": { "cursors": { "after": "p2" }, "next": "https://elsewhere.example" } }),
    );
    fake.respond(
        200,
        json!({ "data": [offers], "paging": { "cursors": { "after": "p3" } } }),
    );
    let templates = account.templates().await.unwrap();
    let url = &fake.requests()[1].url;
    assert!(url.starts_with("https://graph.facebook.com/v26.0/200/message_templates?") && url.contains("after=p2"));
    let expected = json!([
        { "key": "media.image", "example": null },
        { "key": "body.1", "example": "Ana" },
        { "key": "body.2", "example": "A1" },
        { "key": "button.1.url", "example": "A1" },
    ]);
    assert_eq!(
        (json!(templates[0].parameters), templates[0].status.as_str()),
        (expected, "approved")
    );
    assert_eq!(
        json!(templates[1].parameters),
        json!([{ "key": "body.name", "example": "Rui" }])
    );
    assert_eq!(
        [&templates[0].unsupported, &templates[1].unsupported],
        [&None, &Some("carousel".to_owned())]
    );
}

#[tokio::test]
async fn files_take_two_steps() {
    let (account, fake) = whatsapp();
    let media = ChatMedia {
        source: "8".to_owned(),
        ..ChatMedia::default()
    };
    fake.respond(200, json!({ "url": "https://lookaside.fbsbx.com/8" }));
    fake.respond(200, "bytes");
    assert_eq!(account.download(&media).await.unwrap().content, "bytes");
    assert!(fake.requests()[1].header_value("authorization").is_some());
    fake.respond(200, json!({ "url": "https://fbsbx.com.elsewhere.example/8" }));
    assert!(matches!(account.download(&media).await, Err(Failure::Permanent(_))));

    let file = OutboundFile {
        name: "invoice.pdf".to_owned(),
        media_type: "application/pdf".to_owned(),
        ..OutboundFile::default()
    };
    let message = reply(ANA, PartContent::File(file));
    // The customer has received nothing when an upload fails.
    fake.respond(502, "");
    assert!(matches!(account.send(&message).await, Err(Failure::Retry { .. })));
    fake.respond(200, json!({ "id": "9" }));
    fake.respond(200, json!({ "messages": [{ "id": "wamid.2" }] }));
    account.send(&message).await.unwrap();
    let body = fake.requests().pop().unwrap().body_value();
    assert_eq!(body["document"], json!({ "id": "9", "filename": "invoice.pdf" }));
}

#[tokio::test]
async fn check_discovers_the_business_account() {
    let (account, fake) = adapter(&SERVICE, &[("phone_number_id", "100")]);
    fake.respond(
        200,
        json!({ "verified_name": "Tea Shop", "display_phone_number": "+1 555-010-0100" }),
    );
    let entities = json!([{ "entity_type": "APP", "id": "77" }, { "entity_type": "WABA", "id": "200" }]);
    fake.respond(200, json!({ "health_status": { "entities": entities } }));
    let info = account.check().await.unwrap();
    assert_eq!(info.chat_url.as_deref(), Some("https://wa.me/15550100100"));
    assert_eq!(info.discovered, [("business_account_id", "200".to_owned())]);
    fake.respond(
        400,
        json!({ "error": { "code": 100, "error_subcode": 33, "message": "No such object" } }),
    );
    assert!(matches!(account.check().await, Err(Failure::Account(_))));
}
