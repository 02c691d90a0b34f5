//! Tests that each kind of caller can write only the reserved attributes that the table grants it.

use protocol::access::Permission;
use protocol::attribute::reserved::{ADDRESSEE, IN_REPLY_TO};
use routing::command::{Command, Value as Stored};
use serde_json::{Value, json};
use testing::{OWN_TENANT, QUEUE, TestNode, TestResponse, agent, customer, customer_with_attributes, supervisor};

use super::import;

const RESERVED: (u16, &str) = (403, "reserved_attribute");

async fn set(rig: &TestNode, id: &str, token: &str, attributes: Value) -> TestResponse {
    let path = format!("/v1/conversations/{id}/attributes");
    rig.call("PATCH", &path, token, json!({ "attributes": attributes }))
        .await
}

async fn stored(rig: &TestNode, id: &str) -> Value {
    let path = format!("/v1/conversations/{id}");
    rig.get(&path, &supervisor()).await.ok()["attributes"].take()
}

#[tokio::test]
async fn an_agent_cannot_turn_a_conversation_into_a_transcript() {
    let rig = crate::tests::rig().await;
    let ((id, epoch), aiko) = (rig.assigned_conversation().await, agent("aiko"));
    let own = json!({ "summary": "Refunded", "in_call": epoch, "language": "ja", "recording": "agreed" });
    set(&rig, &id, &aiko, own).await.ok();
    let before = stored(&rig, &id).await;
    assert_eq!(before["staff.recording"], "agreed");

    for name in ["transcript_of", "staff.transcript_of", "model_summary", "campaign"] {
        let refused = set(&rig, &id, &aiko, json!({ name: id, "plan": "gold" })).await;
        assert_eq!(refused.problem(), RESERVED, "{name}");
    }
    assert_eq!(stored(&rig, &id).await, before);
}

#[tokio::test]
async fn an_administrator_can_undo_what_staff_set_before_the_table_was_enforced() {
    let rig = crate::tests::rig().await;
    let id = rig.waiting_conversation().await;
    let command = Command::SetAttributes {
        conversation: id.parse().unwrap(),
        attributes: [("staff.transcript_of".to_owned(), Some(Stored::Text(id.clone())))].into(),
    };
    rig.run(OWN_TENANT, command);
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/api-keys");
    for (scopes, status) in [(&[][..], 403), (&["settings:write"], 200)] {
        let scopes = [scopes, &["conversations:read", "conversations:write"]].concat();
        let body = json!({"name": format!("key {status}"), "scopes": scopes});
        let key = rig.admin("POST", &path, Some(body)).await.ok();
        let key = key["secret"].as_str().unwrap();
        assert_eq!(
            set(&rig, &id, key, json!({"transcript_of": "other"})).await.problem(),
            RESERVED
        );
        assert_eq!(set(&rig, &id, key, json!({"transcript_of": null})).await.status, status);
    }
    assert_eq!(stored(&rig, &id).await.get("staff.transcript_of"), None);
}

#[tokio::test]
async fn a_client_can_write_back_what_it_has_read() {
    let rig = crate::tests::rig().await;
    let ((id, _), aiko) = (rig.assigned_conversation().await, agent("aiko"));
    let text = |name: &str, text: &str| (name.to_owned(), Some(Stored::Text(text.to_owned())));
    let command = Command::SetAttributes {
        conversation: id.parse().unwrap(),
        attributes: [text(IN_REPLY_TO, "earlier"), text(ADDRESSEE, "help@shop.example")].into(),
    };
    rig.run(OWN_TENANT, command);

    let read = json!({ IN_REPLY_TO: "earlier", ADDRESSEE: "help@shop.example" });
    set(&rig, &id, &aiko, read).await.ok();
    assert_eq!(stored(&rig, &id).await.get("staff.recipient"), None);
    for changed in [json!("another"), Value::Null] {
        let refused = set(&rig, &id, &aiko, json!({ "in_reply_to": changed })).await;
        assert_eq!(refused.problem(), RESERVED);
    }
    // Staff can still remove the customer's attribute of the same name.
    set(&rig, &id, &aiko, json!({ "recipient": null })).await.ok();
    let after = stored(&rig, &id).await;
    assert_eq!((&after[IN_REPLY_TO], after.get(ADDRESSEE)), (&json!("earlier"), None));
}

#[tokio::test]
async fn an_api_key_starts_a_conversation_only_with_the_attributes_that_it_may_write() {
    let rig = crate::tests::rig().await;
    let key = rig.api_key(&[Permission::ConversationsWrite]).await;
    let start = async |attributes: Value| {
        let body = json!({ "customer": "kai", "attributes": attributes });
        rig.post("/v1/conversations", &key, body).await
    };
    assert_eq!(start(json!({ "asks.survey": "nps" })).await.problem(), RESERVED);
    let started = start(json!({ "external_id": "crm-7", "intent": "billing" })).await.ok();
    let attributes = stored(&rig, started["receipt"]["conversation"].as_str().unwrap()).await;
    assert_eq!(attributes["staff.external_id"], "crm-7");
}

#[tokio::test]
async fn a_signed_token_cannot_make_a_chat_pass_for_a_call() {
    let rig = crate::tests::rig().await;
    for name in ["telephone_line", "voice_bridge"] {
        let token = customer_with_attributes(name, json!({ name: "main" }));
        let started = rig.post("/v1/conversations", &token, json!({})).await.ok();
        let id = started["receipt"]["conversation"].as_str().unwrap();
        assert_eq!(stored(&rig, id).await, json!({ format!("token.claim_{name}"): "main" }));
    }
    let token = customer_with_attributes("kai", json!({ "churn_risk": 80, "campaign": "spring" }));
    let started = rig.post("/v1/conversations", &token, json!({})).await.ok();
    let id = started["receipt"]["conversation"].as_str().unwrap();
    // A customer's own attribute has no prefix, so no feature reads it.
    set(&rig, id, &customer("kai"), json!({ "transcript_of": id }))
        .await
        .ok();
    assert_eq!(
        stored(&rig, id).await,
        json!({ "token.churn_risk": 80, "token.campaign": "spring", "transcript_of": id })
    );
}

#[tokio::test]
async fn an_administrator_can_test_a_rule_for_phone_calls() {
    let rig = crate::tests::rig().await;
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/policy");
    let mut policy = rig.admin("GET", &path, None).await.ok()["policy"].take();
    let parts = json!([{ "weight": 1, "classification": { "queues": [QUEUE], "priority": 9 } }]);
    policy["rules"] = json!([{ "name": "real-calls", "when": "has(trusted.telephone_line)", "parts": parts }]);
    let sample = json!({ "channel": "voice", "policy": policy, "trusted": { "telephone_line": "main" } });
    let result = rig.admin("POST", &format!("{path}/try"), Some(sample)).await.ok();
    assert_eq!(result["rule"], "real-calls");
}

#[tokio::test]
async fn an_import_brings_history_but_no_links_between_conversations() {
    let (rig, day_ms) = import::rig().await;
    let lines = [("ann", "staff.transcript_of"), ("bob", "staff.handoff_reason")].map(|(customer, name)| {
        let mut line = import::line(customer, day_ms);
        line["attributes"] = json!({ name: "requested" });
        line
    });
    let results = import::import(&rig, &lines).await;
    assert_eq!([&results[0]["status"], &results[1]["status"]], ["failed", "imported"]);
    let error = results[0]["error"].as_str().unwrap();
    assert!(error.contains("`staff.transcript_of` is reserved"), "{error}");
}
