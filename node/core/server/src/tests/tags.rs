//! Tests of tagging conversations with the tenant's tags.

use serde_json::json;
use testing::{AIKO, OWN_TENANT, agent, customer, supervisor};

#[tokio::test]
async fn staff_can_apply_only_defined_tags() {
    let rig = crate::tests::rig().await;
    let (id, _) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}/tags");
    let tag = async |token: &str, changes| rig.call("PATCH", &path, token, changes).await;
    let none = tag(&agent("aiko"), json!({ "add": ["press"] })).await;
    assert_eq!(none.problem(), (404, "unknown_tag"));
    assert!(none.text.contains("available tags: none"), "{}", none.text);

    for (name, content) in [
        ("press", json!({ "description": "Somebody from the press asks." })),
        ("vip", json!({})),
        ("old", json!({ "archived": true })),
    ] {
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/tag/{name}");
        rig.admin("PUT", &path, Some(content)).await.ok();
    }
    for unknown in ["pres", "old"] {
        let refused = tag(&agent("aiko"), json!({ "add": ["vip", unknown] })).await;
        assert_eq!(refused.problem(), (404, "unknown_tag"));
        assert!(refused.text.contains("available tags: press, vip"), "{}", refused.text);
    }
    assert_eq!(tag(&customer("ann"), json!({ "add": ["vip"] })).await.problem().0, 403);

    tag(&agent("aiko"), json!({ "add": ["vip", "press"] })).await.ok();
    tag(&supervisor(), json!({ "remove": ["vip", "old"] })).await.ok();
    let path = format!("/v1/conversations/{id}");
    let seen = rig.get(&path, &agent("aiko")).await.ok();
    assert_eq!((&seen["tags"], &seen["agent"]), (&json!(["press"]), &json!(AIKO)));
    let seen = rig.get(&path, &customer("ann")).await.ok();
    assert_eq!(seen.get("tags"), None, "for staff only");
}

#[tokio::test]
async fn rules_see_the_tags_that_a_conversation_begins_with() {
    let rig = crate::tests::rig().await;
    let admin = format!("/v1/admin/tenants/{OWN_TENANT}");
    let other = "que_00000000000000000000000000000021";
    let queue = json!({ "name": "press office" });
    rig.admin("PUT", &format!("{admin}/queues/{other}"), Some(queue))
        .await
        .ok();
    rig.admin("PUT", &format!("{admin}/resources/tag/press"), Some(json!({})))
        .await
        .ok();
    let rule = json!({ "name": "press", "when": "'tag.press' in trusted", "parts": [{ "classification": { "queues": [other] } }] });
    let rules = json!({ "rules": [rule], "fallback": null });
    rig.admin("PUT", &format!("{admin}/rules"), Some(rules)).await.ok();

    let start = json!({ "customer": "eve", "tags": ["press"] });
    let begun = rig.post("/v1/conversations", &supervisor(), start).await.ok();
    assert_eq!(begun["conversation"]["queue"], other, "{begun}");
    let stolen = json!({ "attributes": { "staff.tag.press": true } });
    assert_eq!(
        rig.post("/v1/conversations", &customer("bob"), stolen)
            .await
            .problem()
            .0,
        403
    );
}
