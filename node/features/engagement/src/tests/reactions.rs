//! Tests of reactions to notes.

use serde_json::json;
use testing::{AIKO, agent, customer};

#[tokio::test]
async fn only_a_note_takes_a_reaction_and_only_staff_see_it() {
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
    assert_eq!(react(&note, &ann).await.problem(), (403, "forbidden"));
    react(&note, &aiko).await.ok();

    let page = rig.get(&format!("{path}/entries"), &aiko).await.ok();
    assert_eq!(
        page["entries"].as_array().unwrap().last().unwrap()["content"],
        json!({"kind": "note_reaction", "of": note["seq"], "agent": AIKO, "emoji": "thumbs_up", "removed": false})
    );
    let shown = rig.get(&format!("{path}/entries"), &ann).await.ok();
    assert!(!shown.to_string().contains("note_reaction"));
}
