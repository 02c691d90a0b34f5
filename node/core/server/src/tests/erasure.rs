//! Tests of erasing conversations and contacts.

use serde_json::json;
use testing::{OWN_TENANT, agent, customer, supervisor};

#[tokio::test]
async fn supervisors_can_erase_closed_conversations_and_contacts() {
    let rig = crate::tests::rig().await;
    let (id, epoch) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}");
    let forget = async |path: &str, by: &str| rig.call("DELETE", path, by, json!(null)).await;
    for by in [customer("ann"), agent("aiko")] {
        assert_eq!(forget(&path, &by).await.status.as_u16(), 403);
        assert_eq!(forget("/v1/contacts/ann", &by).await.status.as_u16(), 403);
    }
    for path in [&path[..], "/v1/contacts/ann"] {
        assert_eq!(forget(path, &supervisor()).await.problem(), (409, "conversation_open"));
    }
    let close = rig
        .post(&format!("{path}/close"), &agent("aiko"), json!({ "epoch": epoch }))
        .await;
    close.ok();
    let finish = format!("{path}/wrap-up/finish");
    rig.post(&finish, &agent("aiko"), json!({ "epoch": epoch })).await;
    let forgotten = forget(&path, &supervisor()).await.ok();
    assert_eq!(
        json!([forgotten["conversations"], forgotten["customers"]]),
        json!([1, []])
    );
    assert_eq!(
        forgotten["receipt"]["removed"][0],
        json!({ "kind": "conversations", "count": 1 })
    );
    assert_eq!(rig.get(&path, &supervisor()).await.status.as_u16(), 404);
    assert_eq!(forget(&path, &supervisor()).await.status.as_u16(), 404);

    let feed = rig
        .admin("GET", &format!("/v1/admin/tenants/{OWN_TENANT}/feed"), None)
        .await;
    let page = feed.ok();
    let events = page["events"].as_array().unwrap();
    assert_eq!(events.last().unwrap()["type"], "conversation.erased");
    let began = events.iter().find(|event| event["type"] == "conversation.started");
    assert_eq!(began.unwrap()["data"]["customer"], json!(null));

    // The contact remains until it is erased separately.
    let forgotten = forget("/v1/contacts/ann", &supervisor()).await.ok();
    assert_eq!(
        json!([forgotten["conversations"], forgotten["customers"]]),
        json!([0, ["ann"]])
    );
    assert_eq!(
        forgotten["receipt"]["removed"][0],
        json!({ "kind": "contacts", "count": 1 })
    );
    assert_eq!(rig.get("/v1/contacts/ann", &supervisor()).await.status.as_u16(), 404);
}
