//! Tests that a change to an agent cannot leave a waiting conversation unroutable.

use serde_json::json;
use testing::{AIKO, BERT, OWN_TENANT, QUEUE};

fn path(rest: &str) -> String {
    format!("/v1/admin/tenants/{OWN_TENANT}/{rest}")
}

#[tokio::test]
async fn last_eligible_agent_cannot_lose_the_queue_or_skill() {
    let rig = crate::tests::rig().await;
    rig.admin("PUT", &path("skills/billing"), Some(json!({}))).await.ok();
    let at = path(&format!("agents/{AIKO}"));
    let aiko =
        |queues: &[String], skills: serde_json::Value| json!({ "name": "aiko", "queues": queues, "skills": skills });
    let serves = [QUEUE.to_string()];
    let skilled = aiko(&serves, json!({ "billing": 5 }));
    rig.admin("PUT", &at, Some(skilled.clone())).await.ok();
    let start = json!({ "channel": "web_chat", "required": [{ "skill": "billing", "level": 3 }] });
    rig.post("/v1/conversations", &testing::customer("ann"), start)
        .await
        .ok();

    let without_queue = aiko(&[], json!({ "billing": 5 }));
    for (method, body) in [
        ("PUT", Some(without_queue.clone())),
        ("PUT", Some(aiko(&serves, json!({ "billing": 2 })))),
        ("DELETE", None),
    ] {
        assert_eq!(
            rig.admin(method, &at, body).await.problem(),
            (409, "would_be_unroutable")
        );
    }
    let refused = rig.admin("PUT", &at, Some(aiko(&serves, json!({})))).await;
    assert!(
        refused.json["detail"].as_str().unwrap().contains("(billing 3)"),
        "{refused:?}"
    );
    rig.admin("PUT", &at, Some(aiko(&serves, json!({ "billing": 3 }))))
        .await
        .ok();

    // Once another agent is eligible, Aiko can leave the queue.
    let bert = json!({ "name": "bert", "queues": serves, "skills": { "billing": 4 } });
    rig.admin("PUT", &path(&format!("agents/{BERT}")), Some(bert))
        .await
        .ok();
    rig.admin("PUT", &at, Some(without_queue)).await.ok();
    let bert = path(&format!("agents/{BERT}"));
    assert_eq!(
        rig.admin("DELETE", &bert, None).await.problem(),
        (409, "would_be_unroutable")
    );
    rig.admin("DELETE", &format!("{bert}?force=true"), None).await.ok();
}
