//! Tests of events from other systems.

use super::*;
use crate::tests::rig;

const STRUCTURED: &str = "application/cloudevents+json; charset=utf-8";
const BATCH: &str = "application/cloudevents-batch+json";

fn event(id: &str, subject: &str) -> Value {
    json!({"specversion": "1.0", "id": id, "source": "/shop", "type": "order", "subject": subject, "data": {"line_items": [{"sku": "MUG"}]}})
}

fn on_order() -> Value {
    json!({"type": "event", "event_type": "order"})
}

async fn post(rig: &TestNode, content_type: &str, headers: &[(&'static str, &str)], body: Value) -> TestResponse {
    let mut request = TestNode::request("POST", "/v1/events", Some(&supervisor()), Some(body.to_string()));
    for (name, value) in headers.iter().chain(&[("content-type", content_type)]) {
        request.headers_mut().insert(*name, value.parse().unwrap());
    }
    TestNode::send(&rig.public, request).await
}

async fn received(rig: &TestNode) -> String {
    rig.admin("GET", &admin_path("feed?types=event"), None)
        .await
        .ok()
        .to_string()
}

#[tokio::test]
async fn all_content_modes_share_one_deduplication() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    let actions = json!([note("{{ event_id }} {{ event_data_line_items_0_sku }}")]);
    put_rule(&rig, "rule", on_order(), actions.clone()).await;
    let headers = [
        ("ce-specversion", "1.0"),
        ("ce-id", "%E2%82%AC"),
        ("ce-source", "\"/shop\""),
        ("ce-type", "order"),
        ("ce-subject", "ann"),
    ];
    post(&rig, "application/json", &headers, event("", "")["data"].take())
        .await
        .ok();
    post(&rig, STRUCTURED, &[], event("2", "ann")).await.ok();
    rig.node.restore_state(&rig.node.save_state());
    let mut other_source = event("2", "ann");
    other_source["source"] = json!("/outlet");
    let receipt = post(
        &rig,
        BATCH,
        &[],
        json!([event("€", "ann"), event("2", &id), other_source]),
    )
    .await
    .ok();
    assert_eq!(receipt, json!({"accepted": 1, "duplicates": 2}));
    settle(&rig).await;
    assert_eq!(notes(&rig, &id).await, ["€ MUG", "2 MUG", "2 MUG"]);
    let tried = dry_run(&rig, definition(on_order(), json!([]), actions)).await.ok();
    assert_eq!(tried["matches"][2]["actions"][0]["text"], "€ MUG");
}

#[tokio::test]
async fn an_invalid_event_refuses_its_batch() {
    let rig = rig().await;
    rig.waiting_conversation().await;
    let before = rig.node.rows_hash();
    for (name, value, code, pointer) in [
        ("id", json!(""), "missing_field", "/1/id"),
        ("specversion", json!("2.0"), "invalid_value", "/1"),
        ("time", json!("yesterday"), "invalid_value", "/1"),
        ("cart", json!({"items": 2}), "wrong_type", "/1/cart"),
        ("price/unit", json!(9.5), "wrong_type", "/1/price~1unit"),
        ("subject", json!(null), "missing_field", "/1/subject"),
        (
            "kaiwasubject",
            json!("mailto:nobody@example.org"),
            "unknown_customer",
            "/1/kaiwasubject",
        ),
        ("data", json!("x".repeat(100_000)), "too_large", "/1"),
    ] {
        let mut batch = json!([event("1", "ann"), event("2", "ann")]);
        batch[1][name] = value;
        let response = post(&rig, BATCH, &[], batch).await;
        assert_eq!(
            (response.problem().1, &response.json["errors"][0]["pointer"]),
            (code, &json!(pointer))
        );
    }
    assert!(before == rig.node.rows_hash());
}

#[tokio::test]
async fn event_data_is_erased_with_its_subject() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    patch(&rig, &id, json!({"status": "resolved"})).await;
    for (subject, path) in [
        (id.as_str(), format!("/v1/conversations/{id}")),
        ("ann", "/v1/contacts/ann".to_owned()),
    ] {
        post(&rig, STRUCTURED, &[], event(subject, subject)).await.ok();
        assert!(received(&rig).await.contains("MUG"));
        rig.call("DELETE", &path, &supervisor(), json!(null)).await.ok();
        assert!(!received(&rig).await.contains("MUG"));
    }
}

#[tokio::test]
async fn a_contacts_export_has_their_events_until_they_are_erased() {
    let rig = rig().await;
    let id = rig.waiting_conversation().await;
    patch(&rig, &id, json!({"status": "resolved"})).await;
    let chat = json!({"channel": "web_chat"});
    let other = rig.post("/v1/conversations", &customer("bob"), chat).await.ok();
    let other = other["receipt"]["conversation"].as_str().unwrap();
    // Together these exceed one page of the query.
    let subjects = [id.as_str(), "bob", "ann", other, "ann", "ann", "ann"];
    for (index, subject) in subjects.into_iter().enumerate() {
        let mut event = event(&index.to_string(), subject);
        event["data"]["padding"] = json!("x ".repeat(45_000));
        post(&rig, STRUCTURED, &[], event).await.ok();
    }
    let exported = async |contact: &str| {
        let path = admin_path(&format!("contacts/{contact}/export"));
        let export = rig.admin("GET", &path, None).await.ok();
        let events = export["events"].as_array().unwrap().iter();
        Value::from_iter(events.map(|one| {
            assert_eq!(one["event"]["data"]["line_items"][0]["sku"], "MUG");
            json!([one["event"]["id"], one["conversation"]])
        }))
    };
    assert_eq!(
        exported("ann").await,
        json!([["0", id], ["2", null], ["4", null], ["5", null], ["6", null]])
    );

    rig.call("DELETE", "/v1/contacts/ann", &supervisor(), json!(null))
        .await
        .ok();
    rig.waiting_conversation().await;
    assert_eq!(exported("ann").await, json!([]));
    assert_eq!(
        received(&rig).await.matches("MUG").count(),
        2,
        "only Bob's events remain"
    );
    assert_eq!(exported("bob").await, json!([["1", null], ["3", other]]));
}

#[tokio::test]
async fn an_unsubscribed_contact_gets_only_the_messages_that_need_no_consent() {
    let rig = rig().await;
    rig.with_pigeons().await;
    rig.resource("customer_field", "offers", json!({"type": "bool"}))
        .await
        .ok();
    let address = json!({"channel": "web_chat", "address": "+819012345678"});
    let hana = json!({"fields": {"unsubscribed": true, "offers": true}, "add_addresses": [address]});
    rig.call("PATCH", "/v1/contacts/hana", &supervisor(), hana).await.ok();
    let mut start =
        json!({"type": "start_conversation", "account": "pigeon", "queue": testing::QUEUE, "text": "Hello"});
    put_rule(&rig, "rule", on_order(), json!([start])).await;
    post(&rig, STRUCTURED, &[], event("1", "hana")).await.ok();
    settle(&rig).await;
    assert_eq!(stats(&rig).await["last_failure"], Value::Null);

    start["consent_field"] = json!("offers");
    put_rule(&rig, "rule", on_order(), json!([start])).await;
    post(&rig, STRUCTURED, &[], event("2", "hana")).await.ok();
    settle(&rig).await;
    assert_eq!(stats(&rig).await["last_failure"]["error"]["code"], "no_consent");
}

#[tokio::test]
async fn an_event_starts_a_conversation_only_with_consent() {
    let rig = rig().await;
    rig.with_pigeons().await;
    rig.writes(1, "%2B819012345678", "hello").await;
    let first = rig.get("/v1/conversations", &supervisor()).await.ok()["conversations"][0].take();
    let (id, contact) = (
        first["conversation"].as_str().unwrap(),
        first["customer"].as_str().unwrap(),
    );
    let mut start =
        json!({"type": "start_conversation", "account": "pigeon", "queue": testing::QUEUE, "text": "Shipped"});
    for (is_open, status) in [(false, "resolved"), (true, "open")] {
        start["open"] = json!(is_open);
        put_rule(&rig, "rule", on_order(), json!([start, note("new")])).await;
        post(&rig, STRUCTURED, &[], event(status, contact)).await.ok();
        settle(&rig).await;
        let result = entries(&rig, id, "automation", "/results/0").await.pop().unwrap();
        let started = result["conversation"].as_str().unwrap_or_else(|| panic!("{result}"));
        assert_eq!(view(&rig, started).await["status"], status);
        assert_eq!(entries(&rig, started, "message", "/body/text").await, ["Shipped"]);
        assert_eq!(notes(&rig, started).await, ["new"]);
    }
    rig.resource("customer_field", "offers", json!({"type": "bool"}))
        .await
        .ok();
    start["consent_field"] = json!("offers");
    put_rule(&rig, "rule", on_order(), json!([start, note("new")])).await;
    post(&rig, STRUCTURED, &[], event("3", id)).await.ok();
    settle(&rig).await;
    assert_eq!(stats(&rig).await["last_failure"]["error"]["code"], "no_consent");
    assert!(notes(&rig, id).await.is_empty());

    rig.writes(2, "%2B819012345678", "STOP").await;
    let contact = engine::query::Contact(routing::ids::CustomerId(contact.to_owned()));
    let fields = rig.state.query(OWN_TENANT, contact).await.unwrap().unwrap().fields;
    assert_eq!(fields["offers"], routing::command::Value::Bool(false));
}
