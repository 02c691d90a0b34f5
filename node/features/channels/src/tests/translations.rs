//! Tests of the translations of automatic messages, and of a widget's audience.

use routing::command::Command;
use routing::settings::QueueSettings;
use serde_json::{Value, json};
use testing::{OWN_TENANT, QUEUE, TestNode, customer, supervisor};

async fn set_greeting(rig: &TestNode, greeting: &str) {
    let queues = rig.state.query(OWN_TENANT, engine::query::Queues).await.unwrap();
    let record = queues.iter().find(|record| record.queue == QUEUE).unwrap();
    let mut settings = QueueSettings::clone(&record.settings);
    greeting.clone_into(&mut settings.greeting);
    rig.run(OWN_TENANT, Command::PutQueue { queue: QUEUE, settings });
}

/// Starts a chat, and returns the first message in it.
async fn greeted(rig: &TestNode, name: &str, attributes: Value) -> Value {
    let (token, body) = (customer(name), json!({"channel": "web_chat", "attributes": attributes}));
    let started = rig.post("/v1/conversations", &token, body).await.ok();
    let id = started["receipt"]["conversation"].as_str().unwrap();
    let page = rig.get(&format!("/v1/conversations/{id}/entries"), &token).await.ok();
    let mut entries = page["entries"].as_array().unwrap().iter();
    let message = entries.find(|entry| entry["content"]["kind"] == "message").unwrap();
    message["content"]["body"]["text"].clone()
}

async fn public(rig: &TestNode) -> Value {
    let request = TestNode::request("GET", &format!("/v1/widgets/{OWN_TENANT}/shop"), None, None);
    TestNode::send(&rig.public, request).await.ok()
}

#[tokio::test]
async fn a_queue_greets_in_the_language_of_the_conversation() {
    let rig = crate::tests::rig().await;
    set_greeting(&rig, "Welcome!").await;
    for (language, text) in [("de", "Willkommen!"), ("ja", "ようこそ！")] {
        let translation = json!({"texts": {"Welcome!": text}});
        rig.resource("translation", language, translation).await.ok();
    }
    assert_eq!(greeted(&rig, "a", json!({"language": "de-CH"})).await, "Willkommen!");
    let chosen = json!({"language": "de", "chosen_language": "ja"});
    assert_eq!(greeted(&rig, "b", chosen).await, "ようこそ！");
    assert_eq!(greeted(&rig, "c", json!({"language": "fr"})).await, "Welcome!");

    let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/translation/de");
    rig.admin("DELETE", &path, None).await.ok();
    assert_eq!(greeted(&rig, "d", json!({"language": "de"})).await, "Welcome!");
    set_greeting(&rig, "We have moved.").await;
    assert_eq!(greeted(&rig, "e", json!({"language": "ja"})).await, "We have moved.");
}

#[tokio::test]
async fn a_translation_needs_a_language_code_and_valid_texts() {
    let rig = crate::tests::rig().await;
    let named = rig.resource("translation", "swiss_german", json!({})).await;
    assert_eq!(named.problem().0, 422);
    let leaking = json!({"texts": {"Hello": "Hallo {{ contact_notes }}"}});
    let refused = rig.resource("translation", "de", leaking).await;
    assert_eq!(refused.problem(), (422, "invalid_value"));
}

#[tokio::test]
async fn a_widget_gets_only_its_own_translations() {
    let rig = crate::tests::rig().await;
    set_greeting(&rig, "Welcome!").await;
    let field = json!({"name": "topic", "label": {"en": "Topic"}, "choices": ["order", "return"]});
    let widget = json!({"origins": ["*"], "greeting": {"en": "Hi", "de": "Servus"}, "fields": [field]});
    rig.resource("widget", "shop", widget).await.ok();
    let texts = json!({"Hi": "Hallo", "Topic": "Thema", "order": "Bestellung", "Welcome!": "Willkommen!"});
    rig.resource("translation", "de", json!({"texts": texts})).await.ok();

    let shown = public(&rig).await;
    assert_eq!(shown["widget"]["greeting"]["de"], "Servus");
    assert_eq!(
        shown["widget"]["fields"][0]["label"],
        json!({"en": "Topic", "de": "Thema"})
    );
    assert_eq!(shown["widget"]["fields"][0]["choices"], json!(["order", "return"]));
    assert_eq!(shown["translations"], json!({"order": {"de": "Bestellung"}}));

    let renamed = rig.resource("display_name", "widget%2Fshop", json!({"text": "Tea shop"}));
    renamed.await.ok();
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/translatable-texts");
    let listed = rig.admin("GET", &path, None).await.ok();
    let originals = |index: usize| -> Vec<Value> {
        let texts = listed["settings"][index]["texts"].as_array().unwrap();
        texts.iter().map(|text| text["original"].clone()).collect()
    };
    assert_eq!(originals(0), ["Hi", "Topic", "order", "return"]);
    assert_eq!(listed["settings"][0]["texts"][0]["own"]["de"], "Servus");
    assert_eq!(listed["settings"][0]["title"], "Tea shop");
    assert!(listed["settings"][1]["title"].is_string());
    assert_eq!(listed["settings"][1]["name"], json!(QUEUE));
    assert_eq!(originals(1), ["Welcome!"]);
}

#[tokio::test]
async fn a_widget_for_a_segment_tells_each_customer_only_the_result() {
    let rig = crate::tests::rig().await;
    let condition = json!({"field": "field.location", "operator": "is", "values": ["Kyoto"]});
    let segment = json!({"title": "Locals", "conditions": {"all": [condition]}});
    rig.resource("segment", "locals", segment).await.ok();
    let invalid = json!({"origins": ["*"], "targeting": {"pages": ["help"]}});
    assert_eq!(rig.resource("widget", "shop", invalid).await.problem().0, 422);
    let widget =
        json!({"origins": ["*"], "segments": ["locals"], "proactive_messages": [{"text": {"en": "Visit us"}}]});
    rig.resource("widget", "shop", widget).await.ok();
    rig.waiting_conversation().await;
    let fields = json!({"fields": {"location": "Kyoto"}});
    rig.call("PATCH", "/v1/contacts/ann", &supervisor(), fields).await.ok();

    let shown = public(&rig).await;
    assert_eq!(
        json!([shown["in_audience"], shown["has_segments"]]),
        json!([false, true])
    );
    for secret in ["locals", "Kyoto", "Visit us"] {
        assert!(!shown.to_string().contains(secret), "{shown}");
    }
    let path = "/v1/me/widgets/shop/proactive-messages";
    let member = rig.get(path, &customer("ann")).await.ok();
    assert_eq!(
        json!([member["in_audience"], member["has_open_chat"]]),
        json!([true, true])
    );
    let non_member = rig.get(path, &customer("bob")).await.ok();
    assert_eq!(
        non_member,
        json!({"in_audience": false, "has_open_chat": false, "proactive_messages": []})
    );
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/segment/locals");
    assert_eq!(rig.admin("DELETE", &path, None).await.problem().0, 409);
}
