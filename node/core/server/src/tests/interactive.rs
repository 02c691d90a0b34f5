//! Tests of interactive messages and their answers through the REST API.

use routing::conversation::rich::RICH;
use serde_json::{Value, json};
use testing::{agent, customer};

const INVALID: (u16, &str) = (422, "invalid_rich_message");

fn rich(content: Value) -> Value {
    json!({"text": content.to_string(), "media_type": RICH})
}

#[tokio::test]
async fn an_answer_is_checked_and_described_by_the_server() {
    let (rig, aiko, ann) = (crate::tests::rig().await, agent("aiko"), customer("ann"));
    let path = format!("/v1/conversations/{}", rig.assigned_conversation().await.0);
    let (messages, notes) = (format!("{path}/messages"), format!("{path}/notes"));
    let items = json!([{"value": "std", "label": "Standard"}, {"value": "fast", "unavailable": true}]);
    let question = json!({"body": rich(json!({"text": "Shipping?", "options": {"items": items}}))});
    let note = rig.post(&notes, &aiko, question.clone()).await.ok()["seq"].take();
    let asked = rig.post(&messages, &aiko, question).await.ok()["seq"].take();
    let answer = |to: &Value, value: &str| {
        let content = json!({"text": "Free express", "answer": {"to": to, "values": [value]}});
        json!({"body": rich(content)})
    };
    for body in [
        answer(&asked, "fast"),
        answer(&note, "std"),
        answer(&json!(u64::MAX), "std"),
    ] {
        assert_eq!(rig.post(&messages, &ann, body).await.problem(), INVALID);
    }
    assert_eq!(
        rig.post(&messages, &aiko, answer(&asked, "std")).await.problem(),
        INVALID
    );

    rig.post(&messages, &ann, answer(&asked, "std")).await.ok();
    let list = rig.get("/v1/conversations", &aiko).await.ok();
    assert_eq!(list["conversations"][0]["preview"]["text"], "Standard");
}

#[tokio::test]
async fn a_customer_cannot_forge_a_cart_or_an_answer() {
    let rig = crate::tests::rig().await;
    let messages = format!("/v1/conversations/{}/messages", rig.assigned_conversation().await.0);
    let items = json!([{"title": "Fee", "unit_amount": 100}]);
    let cart = rich(json!({"cart": {"currency": "EUR", "items": items, "payment_link": "https://pay.example"}}));
    rig.post(&messages, &agent("aiko"), json!({"body": cart})).await.ok();
    for body in [cart, rich(json!({"answer": {"to": 1, "values": ["Paid"]}}))] {
        let later = rig.post(&messages, &customer("ann"), json!({"body": body})).await;
        assert_eq!(later.problem(), INVALID);
        let first = rig
            .post("/v1/conversations", &customer("max"), json!({"message": body}))
            .await;
        assert_eq!(first.problem(), INVALID);
    }
}
