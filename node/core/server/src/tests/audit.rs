//! Tests of which actions the audit log records.

use routing::event::audit::AuditVerifier;
use serde_json::{Value, json};
use testing::{AIKO, OTHER_TENANT, OWN_TENANT, QUEUE, SUE, TestNode, agent, customer, supervisor};

/// Returns the verified audit records after number `after`, without their numbers, timestamps and hashes.
async fn records(rig: &TestNode, after: u64) -> Vec<Value> {
    let got = rig
        .admin(
            "GET",
            &format!("/v1/admin/tenants/{OWN_TENANT}/audit?after={after}"),
            None,
        )
        .await;
    assert_eq!(got.header("content-type"), Some("application/jsonl"), "{got:?}");
    let mut verifier = AuditVerifier::default();
    let read = |line: &str| {
        verifier.read(line).unwrap();
        let mut record: Value = serde_json::from_str(line).unwrap();
        for name in ["number", "at_ms", "prev_hash", "hash"] {
            assert!(record.as_object_mut().unwrap().remove(name).is_some(), "{line}");
        }
        record
    };
    got.text.lines().map(read).collect()
}

#[tokio::test]
async fn viewing_a_conversation_without_owning_it_is_audited() {
    let rig = crate::tests::rig().await;
    let waiting = rig.waiting_conversation().await;
    let before = records(&rig, 0).await.len() as u64;
    let path = |id: &str, what: &str| format!("/v1/conversations/{id}/{what}");
    let look = |by: &str, id: &str| json!({ "by": by, "action": "view", "conversation": id });

    // The conversation waits in Aiko's queue but is not assigned to her. Bert cannot see it.
    rig.get(&path(&waiting, "entries"), &customer("ann")).await.ok();
    rig.get(&path(&waiting, "entries"), &agent("aiko")).await.ok();
    assert_eq!(rig.get(&path(&waiting, "entries"), &agent("bert")).await.status, 404);
    let aiko = AIKO.to_string();
    assert_eq!(records(&rig, before).await, [look(&aiko, &waiting)]);

    rig.post("/v1/me/sign-in", &agent("aiko"), json!({})).await.ok();
    rig.offer(&waiting, AIKO);
    let before = before + 1;
    rig.get(&path(&waiting, "entries"), &agent("aiko")).await.ok();
    assert_eq!(records(&rig, before).await, [] as [Value; 0]);

    // Repeated reads by the same viewer produce one record.
    for what in ["entries", "entries?after=1", "export"] {
        rig.get(&path(&waiting, what), &supervisor()).await.ok();
    }
    let sue = SUE.to_string();
    let export = json!({ "by": sue, "action": "export_conversation", "to": waiting });
    assert_eq!(records(&rig, before).await, [look(&sue, &waiting), export]);
}

#[tokio::test]
async fn repeated_bulk_reads_are_audited_once_without_their_query() {
    let rig = crate::tests::rig().await;
    rig.waiting_conversation().await;
    let before = records(&rig, 0).await.len() as u64;
    let refused = rig.get("/v1/changes/companies?limit=0", &supervisor()).await;
    assert!(refused.status.is_client_error(), "{refused:?}");
    for path in ["changes/contacts", "changes/contacts?limit=1", "contacts?text=ann"] {
        rig.get(&format!("/v1/{path}"), &supervisor()).await.ok();
    }
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/contacts");
    rig.admin("GET", &path, None).await.ok();
    let sue = SUE.to_string();
    let expected = [
        json!({ "by": sue, "action": "sync_contacts", "to": "GET /v1/changes/contacts" }),
        json!({ "by": sue, "action": "search_contacts", "to": "GET /v1/contacts" }),
        json!({ "by": "admin ops", "action": "search_contacts", "to": "GET /v1/admin/tenants/{tenant}/contacts" }),
    ];
    assert_eq!(records(&rig, before).await, expected);
}

#[tokio::test]
async fn a_request_is_audited_before_its_handler_runs() {
    let rig = crate::tests::rig().await;
    let before = records(&rig, 0).await.len() as u64;
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/webhooks/missing/replay");
    assert_eq!(rig.post(&path, &agent("aiko"), json!({})).await.status, 403);
    let failed = rig.admin("POST", &path, Some(json!({}))).await;
    assert!(failed.status.is_client_error(), "{failed:?}");
    let to = "POST /v1/admin/tenants/{tenant}/webhooks/missing/replay";
    let expected = json!({ "by": "admin ops", "action": "replay_deliveries", "to": to });
    assert_eq!(records(&rig, before).await, [expected]);
}

#[tokio::test]
async fn history_exports_are_audited() {
    let rig = crate::tests::rig().await;
    for (part, exported) in [
        ("conversations?from_ms=0&until_ms=9", "conversations 0..9"),
        ("presences?from_ms=0&until_ms=9", "presences 0..9"),
        ("settings", "settings"),
    ] {
        let before = records(&rig, 0).await.len() as u64;
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/history/{part}");
        rig.admin("GET", &path, None).await.ok();
        let added = records(&rig, before).await;
        assert_eq!(added.len(), 1, "{part}");
        assert_eq!(added[0]["action"], "export_history");
        assert_eq!(added[0]["to"], exported);
    }
}

#[tokio::test]
async fn settings_changes_are_audited() {
    let rig = crate::tests::rig().await;
    let before = records(&rig, 0).await;
    assert_eq!(before[0]["action"], "put_tenant");
    let last = before.len() as u64;
    let tenant = format!("/v1/admin/tenants/{OWN_TENANT}");
    let hello = json!({ "text": "my secret words" });
    rig.admin("PUT", &format!("{tenant}/resources/canned_response/hello"), Some(hello))
        .await
        .ok();
    rig.admin(
        "PUT",
        &format!("{tenant}/skills/billing"),
        Some(json!({ "description": "" })),
    )
    .await
    .ok();
    let refused = rig.admin("DELETE", &format!("{tenant}/queues/{QUEUE}"), None).await;
    assert!(refused.status.is_client_error(), "{refused:?}");
    let now = records(&rig, last).await;
    let expected = [
        json!({ "by": "admin ops", "action": "change_resources", "kind": "canned_response", "name": "hello", "version": 1, "removed": false }),
        json!({ "by": "admin ops", "action": "put_skill", "skill": "billing", "policy_version": now[1]["policy_version"] }),
    ];
    assert_eq!(now, expected);

    let page = |query: &str| format!("{tenant}/audit?{query}");
    let one = rig.admin("GET", &page("limit=1&after=1"), None).await;
    assert!(one.text.starts_with("{\"number\":2,") && one.text.lines().count() == 1);
    let end = rig.admin("GET", &page(&format!("after={}", last + 2)), None).await;
    assert_eq!((end.status.as_u16(), end.text.as_str()), (200, ""));
    let bad = rig.admin("GET", &page("limit=0"), None).await;
    assert_eq!(bad.problem(), (400, "bad_parameter"));
    let theirs = format!("/v1/admin/tenants/{OTHER_TENANT}/audit");
    let theirs = rig.admin("GET", &theirs, None).await;
    assert!(!theirs.text.contains("billing"), "each tenant has its own audit log");
}

#[tokio::test]
async fn the_log_can_be_read_backward() {
    let rig = crate::tests::rig().await;
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let all = rig.admin("GET", &path, None).await.text;
    let all: Vec<_> = all.lines().collect();
    for (query, expected) in [
        ("before=999999&limit=2", &all[all.len() - 2..]),
        ("before=4&limit=2", &all[1..3]),
        ("before=4&after=2", &all[2..3]),
        ("before=3", &all[..2]),
        ("before=1", &all[..0]),
    ] {
        let page = rig.admin("GET", &format!("{path}?{query}"), None).await.text;
        assert_eq!(page.lines().collect::<Vec<_>>(), expected, "{query}");
    }
}
