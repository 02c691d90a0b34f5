//! Tests that tags, mentions, external participants and push subscriptions still work when a conversation has the
//! maximum number of attributes.

use serde_json::{Map, Value, json};
use testing::{BERT, OWN_TENANT, agent, customer};

#[tokio::test]
async fn a_visitor_who_fills_all_attributes_blocks_no_feature() {
    let rig = crate::tests::rig().await;
    rig.with_pigeons().await;
    let push = json!({ "key": "key", "contact": "mailto:web@shop.example", "title": "Shop" });
    for (resource, body) in [
        ("tag/press", json!({})),
        ("channel/push", json!({ "channel": "web_chat", "push": push })),
    ] {
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/{resource}");
        rig.admin("PUT", &path, Some(body)).await.ok();
    }
    let (id, _) = rig.assigned_conversation().await;
    let (path, ann, aiko) = (format!("/v1/conversations/{id}"), customer("ann"), agent("aiko"));
    let call = async |method: &str, action: &str, token: &str, body: Value| {
        rig.call(method, &format!("{path}/{action}"), token, body).await
    };

    let full: Map<String, Value> = (0..64).map(|n| (format!("a{n}"), json!(n))).collect();
    call("PATCH", "attributes", &ann, json!({ "attributes": full }))
        .await
        .ok();
    let one_more = call("PATCH", "attributes", &ann, json!({ "attributes": { "more": 1 } })).await;
    assert_eq!(one_more.problem(), (413, "too_large"));

    call("PATCH", "tags", &aiko, json!({ "add": ["press"] })).await.ok();
    let note = json!({ "body": { "text": "please look" }, "mentions": [BERT] });
    call("POST", "notes", &aiko, note).await.ok();
    let driver = json!({ "name": "driver", "at": { "account": "pigeon", "address": "090-1234-5678" } });
    call("POST", "external-participants", &aiko, driver).await.ok();
    let subscription = |account: &str| {
        let endpoint = "https://web.push.apple.com/1";
        json!({ "subscription": { "account": account, "endpoint": endpoint, "p256dh": "public-key", "auth": "auth-secret" } })
    };
    let wrong_account = call("PUT", "push-subscription", &ann, subscription("pigeon")).await;
    assert_eq!(wrong_account.problem(), (404, "unknown_channel"));
    call("PUT", "push-subscription", &ann, subscription("push")).await.ok();

    let checked = json!({ "attributes": { "checked": true } });
    call("PATCH", "attributes", &aiko, checked).await.ok();
    call("POST", "handoff", &ann, json!({})).await.ok();

    let (for_staff, for_customer) = (rig.get(&path, &aiko).await, rig.get(&path, &ann).await);
    for response in [&for_staff, &for_customer] {
        for secret in ["web.push.apple.com", "public-key", "auth-secret"] {
            assert!(!response.text.contains(secret), "{}", response.text);
        }
    }
    let (for_staff, for_customer) = (for_staff.ok(), for_customer.ok());
    assert_eq!(for_staff["attributes"]["staff.checked"], true);
    assert_eq!(for_staff["attributes"]["wants_person"], true);
    assert_eq!(for_staff["tags"], json!(["press"]));
    assert_eq!(for_staff["mentioned"], json!([BERT]));
    assert_eq!(for_staff["external_participants"][0]["name"], "driver");
    for field in ["tags", "mentioned", "external_participants"] {
        assert_eq!(for_customer.get(field), None, "{field} is for staff only");
    }
}

#[tokio::test]
async fn attributes_cannot_forge_feature_state() {
    let rig = crate::tests::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}");
    let set = async |token: &str, attributes: Value| {
        let body = json!({ "attributes": attributes });
        rig.call("PATCH", &format!("{path}/attributes"), token, body).await
    };
    let mentioned = format!("mentioned.{BERT}");
    let forged = json!({ mentioned: 1, "outsider.driver": "1\npigeon\n1\nken" });
    for token in [customer("ann"), agent("aiko")] {
        set(&token, forged.clone()).await.ok();
        assert_eq!(set(&token, json!({ "staff.tag.press": true })).await.problem().0, 403);
    }
    set(&customer("ann"), json!({ "tag.press": true })).await.ok();

    let seen = rig.get(&path, &agent("aiko")).await.ok();
    for field in ["tags", "mentioned", "external_participants"] {
        assert_eq!(seen.get(field), None, "{field}");
    }
    assert_eq!(rig.get(&path, &agent("bert")).await.problem().0, 404);
}
