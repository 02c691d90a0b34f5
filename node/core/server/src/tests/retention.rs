//! Tests of the retention preview.

use protocol::access::Permission;
use routing::command::Command;
use routing::platform::keys::RuleNumber;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, supervisor};

use super::import::{DAY_MS, id_of, import, line, rig};

async fn preview(rig: &TestNode, name: &str, rule: Value) -> Value {
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/retention/preview");
    rig.admin("POST", &path, Some(json!({"name": name, "rule": rule})))
        .await
        .ok()
}

fn counts(preview: &Value) -> [u64; 5] {
    [
        "erased_now",
        "erased_after_closing",
        "held",
        "erased_later",
        "kept_indefinitely",
    ]
    .map(|name| preview[name].as_u64().unwrap())
}

#[tokio::test]
async fn the_preview_counts_what_a_purge_erases() {
    let (rig, day_ms) = rig().await;
    let mut imported = import(&rig, &["archived", "held", "reopened"].map(|name| line(name, day_ms))).await;
    rig.archive_now().await;
    let recent_ms = day_ms + 25 * DAY_MS;
    imported.extend(import(&rig, &[line("stored", day_ms), line("recent", recent_ms)]).await);
    let ids: Vec<_> = imported.iter().map(id_of).collect();
    let key = rig.api_key(&Permission::ALL[..]).await;
    let hold = format!("/v1/conversations/{}/hold", ids[1]);
    rig.call("PUT", &hold, &key, json!({"reason": "Case 1"})).await.ok();
    rig.post(
        &format!("/v1/conversations/{}/reopen", ids[2]),
        &supervisor(),
        json!({}),
    )
    .await
    .ok();

    let rule = json!({"retention_days": 10});
    let before = preview(&rig, "default", rule.clone()).await;
    assert_eq!(counts(&before), [2, 1, 1, 1, 0]);
    assert_eq!(before["next_expiry_ms"], recent_ms + 10 * DAY_MS + 3_600_000);

    let purge = Command::PurgeBefore {
        rule: RuleNumber::default(),
        before_ms: before["cutoff_ms"].as_u64().unwrap(),
    };
    rig.run(OWN_TENANT, purge);
    let keys = rig.node.state.read().tenant(OWN_TENANT).unwrap().keys().clone();
    let erased: Vec<_> = ids.iter().map(|id| keys.is_erased(*id)).collect();
    assert_eq!(erased, [true, false, false, true, false]);
    assert_eq!(counts(&preview(&rig, "default", rule).await), [0, 1, 1, 1, 0]);
}

#[tokio::test]
async fn a_conversation_stays_under_the_rule_that_it_started_with() {
    let (rig, day_ms) = rig().await;
    let chats = |days: u32| json!({"retention_days": days, "channels": ["web_chat"]});
    import(&rig, &[line("ann", day_ms)]).await;
    assert_eq!(counts(&preview(&rig, "chats", chats(1)).await), [0; 5]);

    rig.resource("retention_rule", "chats", chats(365)).await.ok();
    import(&rig, &[line("bob", day_ms), line("cy", day_ms)]).await;
    assert_eq!(counts(&preview(&rig, "chats", chats(1)).await), [2, 0, 0, 0, 0]);
    let widened = preview(&rig, "chats", json!({"retention_days": 1})).await;
    assert_eq!(counts(&widened), [1, 0, 0, 0, 2]);

    rig.resource("retention_rule", "default", json!({"retention_days": 90}))
        .await
        .ok();
    assert_eq!(counts(&preview(&rig, "chats", Value::Null).await), [0, 0, 0, 0, 2]);
    let second_default = preview(&rig, "longer", json!({"retention_days": 900})).await;
    assert_eq!(second_default["retention_days"], 90);
}
