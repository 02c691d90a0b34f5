//! Tests of conditions in routing rules and conversation lists.

use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, QUEUE, agent, supervisor};

use super::inbox::{numbers, staffed_rig, start, update};

/// Parses a list of `FIELD OPERATOR VALUE…`, separated by commas.
fn list(text: &str) -> Vec<Value> {
    let parse = |line: &str| {
        let words: Vec<&str> = line.split_whitespace().collect();
        json!({"field": words[0], "operator": words[1], "values": words[2..]})
    };
    text.split_terminator(',').map(parse).collect()
}

fn query(all: &str, any: &str) -> String {
    let json = json!({"all": list(all), "any": list(any)}).to_string();
    let bytes: Vec<String> = json.bytes().map(|byte| format!("%{byte:02x}")).collect();
    format!("order=asc&conditions={}", bytes.concat())
}

#[tokio::test]
async fn conditions_match_the_same_in_memory_and_in_the_index() {
    let (rig, sue) = (staffed_rig().await, supervisor());
    rig.resource("team", "billing", json!({})).await.ok();
    rig.resource("tag", "vip", json!({})).await.ok();
    for (name, kind) in [("city", "text"), ("total", "number")] {
        rig.resource("conversation_field", name, json!({"type": kind}))
            .await
            .ok();
    }
    for (name, change) in [
        ("ann", json!({"assignee": AIKO, "priority": 9})),
        (
            "bob",
            json!({"team": "billing", "add_tags": ["vip"], "fields": {"city": "Köln"}}),
        ),
        ("cy", json!({"priority": 7, "fields": {"total": 9.5}})),
    ] {
        update(&rig, &start(&rig, name).await, change).await;
    }
    for (all, any, expected) in [
        ("", "", &[1, 2, 3][..]),
        ("priority greater_than 5", "", &[1, 3]),
        ("priority greater_than 9", "", &[]),
        ("priority is_not 9, tag is_not vip", "", &[3]),
        ("tag is_not_set", "", &[1, 3]),
        ("team is_set, channel is web_chat email", "", &[2]),
        ("team is_not_set, contact is_not ann", "", &[3]),
        ("channel is_not_set", "", &[]),
        ("status is open", "field.city is KÖLN, field.total is 9.50", &[2, 3]),
        ("", "assignee is_not_set, rating at_most 2", &[2, 3]),
        ("field.city is_not köln", "", &[1, 3]),
        (
            "attribute.name is_set, trusted.name is_not_set, sla is_not_set",
            "",
            &[1, 2, 3],
        ),
    ] {
        for status in ["open", "open,resolved"] {
            let found = numbers(&rig, &sue, &format!("{}&status={status}", query(all, any))).await;
            assert_eq!(found, expected, "{all} / {any} / {status}");
        }
    }
    assert_eq!(numbers(&rig, &agent("aiko"), &query("assignee is me", "")).await, [1]);
    // Alternatives must not widen the caller's scope. Bert belongs to no queue.
    let urgent = query("", "priority is 9, priority is 7");
    assert_eq!(numbers(&rig, &sue, &urgent).await, [1, 3]);
    assert!(numbers(&rig, &agent("bert"), &urgent).await.is_empty());
    for invalid in [query("message contains parcel", ""), "conditions=all".to_owned()] {
        let response = rig.get(&format!("/v1/conversations?{invalid}"), &sue).await;
        assert_eq!(response.problem(), (400, "bad_parameter"));
    }
}

#[tokio::test]
async fn rules_test_the_first_message_and_the_company() {
    let (rig, sue) = (staffed_rig().await, supervisor());
    let acme = json!({"name": "Acme", "domains": ["acme.example"]});
    let company = rig.post("/v1/companies", &sue, acme).await.ok()["company"].take();
    let is_acme = format!("company is {}", company.as_str().unwrap());
    let address = json!({"add_addresses": [{"channel": "email", "address": "ann@acme.example"}]});
    rig.call("PATCH", "/v1/contacts/ann", &sue, address).await.ok();
    let rules = json!({
        "rules": [{
            "name": "acme",
            "conditions": {"all": list(&format!("{is_acme}, message contains PARCEL"))},
            "parts": [{"classification": {"queues": [QUEUE], "priority": 9}}],
        }],
        "fallback": {"queues": [QUEUE]},
    });
    let tenant = format!("/v1/admin/tenants/{OWN_TENANT}");
    rig.admin("PUT", &format!("{tenant}/rules"), Some(rules)).await.ok();

    start(&rig, "ann").await;
    // An address that a visitor types into a form does not make them a member.
    let claim = json!({"message": {"text": "parcel"}, "attributes": {"email": "eve@acme.example"}});
    rig.post("/v1/conversations", &testing::customer("eve"), claim)
        .await
        .ok();
    assert_eq!(numbers(&rig, &sue, "priority_min=9").await, [1]);
    assert_eq!(numbers(&rig, &sue, &query(&is_acme, "")).await, [1]);

    for (message, rule) in [("my parcel", json!("acme")), ("hello", Value::Null)] {
        let sample = json!({"channel": "email", "company": company, "message": message});
        assert_eq!(
            rig.admin("POST", &format!("{tenant}/policy/try"), Some(sample))
                .await
                .ok()["rule"],
            rule
        );
    }
}
