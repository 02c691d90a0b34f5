//! Tests of pinned entries.

use serde_json::{Value, json};
use testing::{AIKO, agent, customer};

#[tokio::test]
async fn only_staff_pin_a_message_and_see_the_pin() {
    let rig = crate::tests::rig().await;
    let path = format!("/v1/conversations/{}", rig.assigned_conversation().await.0);
    let (ann, aiko, text) = (customer("ann"), agent("aiko"), json!({"body": {"text": "Hello"}}));
    let message = rig.post(&format!("{path}/messages"), &ann, text).await.ok();
    let pin = async |receipt: &Value, token: &str| {
        let url = format!("{path}/entries/{}/pin", receipt["seq"]);
        rig.post(&url, token, json!({"pinned": true})).await
    };
    assert_eq!(pin(&message, &ann).await.problem(), (403, "forbidden"));
    let event = pin(&message, &aiko).await.ok();
    assert_eq!(pin(&event, &aiko).await.problem(), (404, "unknown_entry"));

    let page = rig.get(&format!("{path}/entries"), &aiko).await.ok();
    assert_eq!(
        page["entries"].as_array().unwrap().last().unwrap()["content"],
        json!({"kind": "entry_pinned", "of": message["seq"], "agent": AIKO, "pinned": true})
    );
    let shown = rig.get(&format!("{path}/entries"), &ann).await.ok();
    assert!(!shown.to_string().contains("entry_pinned"));
}
