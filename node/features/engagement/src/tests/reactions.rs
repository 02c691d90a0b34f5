//! Tests of reactions to notes and replies.

use serde_json::json;
use testing::{AIKO, agent, customer, supervisor};

#[tokio::test]
async fn staff_react_only_to_a_note_and_only_staff_see_it() {
    let rig = crate::tests::rig().await;
    let path = format!("/v1/conversations/{}", rig.assigned_conversation().await.0);
    let (ann, aiko, text) = (customer("ann"), agent("aiko"), json!({"body": {"text": "Hello"}}));
    let message = rig.post(&format!("{path}/messages"), &ann, text.clone()).await.ok();
    let note = rig.post(&format!("{path}/notes"), &aiko, text).await.ok();
    let react = async |receipt: &serde_json::Value, token: &str| {
        let url = format!("{path}/entries/{}/reactions", receipt["seq"]);
        rig.post(&url, token, json!({"emoji": "thumbs_up"})).await
    };
    assert_eq!(react(&message, &aiko).await.problem(), (404, "unknown_entry"));
    assert_eq!(react(&note, &ann).await.problem(), (404, "unknown_entry"));
    react(&note, &aiko).await.ok();

    let page = rig.get(&format!("{path}/entries"), &aiko).await.ok();
    assert_eq!(
        page["entries"].as_array().unwrap().last().unwrap()["content"],
        json!({"kind": "note_reaction", "of": note["seq"], "agent": AIKO, "emoji": "thumbs_up", "removed": false})
    );
    let shown = rig.get(&format!("{path}/entries"), &ann).await.ok();
    assert!(!shown.to_string().contains("note_reaction"));
}

#[tokio::test]
async fn a_customer_reacts_only_to_a_reply_and_reopens_nothing() {
    let rig = crate::tests::rig().await;
    let path = format!("/v1/conversations/{}", rig.assigned_conversation().await.0);
    let (ann, sue, text) = (customer("ann"), supervisor(), json!({"body": {"text": "Hello"}}));
    let own = rig.post(&format!("{path}/messages"), &ann, text.clone()).await.ok();
    let reply = rig.post(&format!("{path}/messages"), &agent("aiko"), text).await.ok();
    rig.post(&format!("{path}/close"), &ann, json!({})).await.ok();
    let react = async |receipt: &serde_json::Value, token: &str| {
        let url = format!("{path}/entries/{}/reactions", receipt["seq"]);
        rig.post(&url, token, json!({"emoji": "heart"})).await
    };
    assert_eq!(react(&own, &ann).await.problem(), (404, "unknown_entry"));
    let refused = react(&reply, &customer("bob")).await;
    assert_eq!(refused.problem(), (404, "unknown_conversation"));
    react(&reply, &ann).await.ok();

    for reader in [&ann, &sue] {
        let page = rig.get(&format!("{path}/entries"), reader).await.ok();
        assert_eq!(
            page["entries"].as_array().unwrap().last().unwrap()["content"],
            json!({"kind": "customer_reaction", "of": reply["seq"], "emoji": "heart", "removed": false})
        );
    }
    assert_eq!(rig.get(&path, &ann).await.ok()["phase"], "closed");
}
