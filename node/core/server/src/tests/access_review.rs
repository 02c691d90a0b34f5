//! Tests of what becomes of a setting after its author has lost access.

use serde_json::json;
use testing::OWN_TENANT;

use super::rig;

#[tokio::test]
async fn a_webhook_is_listed_while_nobody_with_access_is_responsible() {
    let rig = rig().await;
    let (author, colleague) = (
        rig.session_with_role("administrator").await,
        rig.session_with_role("owner").await,
    );
    let workspace = format!("/v1/admin/tenants/{OWN_TENANT}");
    let (review, webhook) = (
        format!("{workspace}/access-review"),
        format!("{workspace}/resources/webhook/crm"),
    );
    rig.resource(
        "secret",
        "signing",
        json!({"value": "whsec_b25seSB0aGUgcmV2aWV3IHRlc3Qgc2lnbnMgd2l0aCBpdA=="}),
    )
    .await
    .ok();
    let body = json!({"url": "https://crm.example/events", "secrets": ["signing"]});
    rig.call("PUT", &webhook, &author.bearer, body).await.ok();
    assert_eq!(rig.get(&review, &colleague.bearer).await.ok()["items"], json!([]));

    let disabled = rig.state.update_member((OWN_TENANT, author.agent), Some(true), None);
    disabled.await.unwrap();
    let item = json!({"kind": "webhook", "name": "crm", "author": author.agent, "is_stopped": false});
    assert_eq!(rig.get(&review, &colleague.bearer).await.ok()["items"], json!([item]));

    let confirmation = format!("{review}/webhook/crm");
    let confirmed = rig.call("POST", &confirmation, &colleague.bearer, json!({})).await;
    assert_eq!(confirmed.status, 204);
    assert_eq!(rig.get(&review, &colleague.bearer).await.ok()["items"], json!([]));
}
