//! Tests that queues and teams limit lists, searches, contacts and reports.

use std::sync::atomic::Ordering;

use protocol::access::Permission;
use routing::command::Command;
use routing::ids::QueueId;
use routing::settings::QueueSettings;
use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, QUEUE, SUE, TestNode, TestResponse, agent, supervisor};

const PRIVATE: QueueId = QueueId(8);

async fn rig() -> TestNode {
    let rig = super::rig().await;
    let settings = QueueSettings::named("private");
    rig.run(
        OWN_TENANT,
        Command::PutQueue {
            queue: PRIVATE,
            settings,
        },
    );
    rig
}

/// Files a conversation for a customer, and returns its path.
async fn start(rig: &TestNode, customer: &str, queue: QueueId) -> String {
    let body = json!({
        "customer": customer, "queues": [queue], "message": {"text": "parcel"},
        "attributes": {"answer": format!("answer in {queue}")},
    });
    let key = rig.api_key(&[Permission::ConversationsWrite]).await;
    let started = rig.post("/v1/conversations", &key, body).await.ok();
    format!(
        "/v1/conversations/{}",
        started["receipt"]["conversation"].as_str().unwrap()
    )
}

async fn closed(rig: &TestNode, customer: &str, queue: QueueId) -> String {
    let path = start(rig, customer, queue).await;
    rig.post(&format!("{path}/close"), &supervisor(), json!({})).await.ok();
    path
}

/// Puts the supervisor in a team that has only `QUEUE`.
async fn limit_supervisor(rig: &TestNode) {
    let base = format!("/v1/admin/tenants/{OWN_TENANT}");
    rig.admin(
        "PUT",
        &format!("{base}/resources/team/support"),
        Some(json!({"queues": [QUEUE]})),
    )
    .await
    .ok();
    let limited = json!({"name": "sue", "role": "supervisor", "teams": ["support"]});
    rig.admin("PUT", &format!("{base}/agents/{SUE}"), Some(limited))
        .await
        .ok();
}

/// Reads a list one item at a time, and returns the customer of each item.
async fn customers(rig: &TestNode, path: &str, field: &str, token: &str) -> Vec<String> {
    let (mut all, mut cursor) = (Vec::new(), String::new());
    loop {
        let page = rig.get(&format!("{path}?limit=1{cursor}"), token).await.ok();
        let items = page[field].as_array().unwrap().iter();
        all.extend(items.map(|item| item["customer"].as_str().unwrap().to_owned()));
        let Some(next) = page["next_cursor"].as_str() else {
            all.sort();
            return all;
        };
        cursor = format!("&cursor={next}");
    }
}

#[tokio::test]
async fn an_agent_cannot_start_into_other_queues() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    let private = closed(&rig, "hana", PRIVATE).await;
    let own = closed(&rig, "hana", QUEUE).await;
    rig.post("/v1/me/sign-in", &aiko, json!({})).await.ok();
    let current = start(&rig, "hana", QUEUE).await;
    rig.offer(current.rsplit('/').next().unwrap(), AIKO);
    rig.get(&format!("{own}/entries"), &aiko).await.ok();
    assert_eq!(rig.get(&format!("{private}/entries"), &aiko).await.status, 404);
    let found = rig.get("/v1/search?text=parcel", &aiko).await;
    assert!(
        found.text.contains(&QUEUE.to_string()) && !found.text.contains(&PRIVATE.to_string()),
        "{found:?}"
    );

    start(&rig, "ken", PRIVATE).await;
    let intrusion = json!({"customer": "ken", "queues": [QUEUE], "message": {"text": "hello"}});
    let hidden = rig.post("/v1/conversations", &aiko, intrusion).await;
    assert_eq!(hidden.problem(), (404, "unknown_customer"));

    closed(&rig, "liv", QUEUE).await;
    start(&rig, "liv", PRIVATE).await;
    let intrusion = json!({"customer": "liv", "message": {"text": "hello"}});
    assert_eq!(rig.post("/v1/conversations", &aiko, intrusion).await.status, 403);
}

#[tokio::test]
async fn an_agent_does_not_see_other_queues_by_history() {
    let (rig, aiko) = (rig().await, agent("aiko"));
    closed(&rig, "hana", PRIVATE).await;
    closed(&rig, "ken", QUEUE).await;
    closed(&rig, "ken", PRIVATE).await;
    assert_eq!(customers(&rig, "/v1/contacts", "customers", &aiko).await, ["ken"]);
    assert_eq!(
        customers(&rig, "/v1/contacts/ken/conversations", "conversations", &aiko).await,
        ["ken"]
    );
    for path in ["/v1/contacts/hana", "/v1/contacts/hana/conversations"] {
        assert_eq!(rig.get(path, &aiko).await.problem(), (404, "unknown_customer"));
    }

    let empty_update = rig.call("PATCH", "/v1/contacts/hana", &aiko, json!({})).await;
    assert_eq!(empty_update.problem(), (404, "unknown_customer"));

    let address = json!({"add_addresses": [{"channel": "email", "address": "hana@example.org"}]});
    assert_eq!(
        rig.call("PATCH", "/v1/contacts/hana", &aiko, address.clone())
            .await
            .status,
        404
    );
    rig.call("PATCH", "/v1/contacts/hana", &supervisor(), address.clone())
        .await
        .ok();
    assert_eq!(rig.call("PATCH", "/v1/contacts/ken", &aiko, address).await.status, 403);
    let found = rig.get("/v1/contacts?address=hana@example.org", &aiko).await.ok();
    assert_eq!(found["customers"], json!([]));
}

#[tokio::test]
async fn a_team_limits_what_a_supervisor_sees() {
    let (rig, sue) = (rig().await, supervisor());
    closed(&rig, "bo", PRIVATE).await;
    for (customer, queue) in [("al", PRIVATE), ("bo", QUEUE), ("cy", PRIVATE), ("di", QUEUE)] {
        start(&rig, customer, queue).await;
    }
    limit_supervisor(&rig).await;

    assert_eq!(
        customers(&rig, "/v1/conversations", "conversations", &sue).await,
        ["bo", "di"]
    );
    for path in ["/v1/conversations", "/v1/contacts", "/v1/search?text=parcel"] {
        assert_eq!(rig.get(path, &sue).await.ok()["total"], 2, "{path}");
    }
    assert_eq!(customers(&rig, "/v1/contacts", "customers", &sue).await, ["bo", "di"]);
    for path in [
        "/v1/search?text=parcel",
        "/v1/reports/live",
        "/v1/reports/wallboard",
        "/v1/reports?from_ms=0&until_ms=4000000000000&by=queue&format=csv",
    ] {
        let text = rig.get(path, &sue).await.text;
        assert!(
            text.contains(&QUEUE.to_string()) && !text.contains(&PRIVATE.to_string()),
            "{path}: {text}"
        );
    }
    assert_eq!(rig.get("/v1/reports/wallboard", &sue).await.ok()["now"]["waiting"], 2);
    assert_eq!(
        rig.post("/v1/contacts/bo/merge", &sue, json!({"merged_id": "al"}))
            .await
            .status,
        404
    );
    assert_eq!(
        rig.call("DELETE", "/v1/contacts/bo", &sue, Value::Null).await.status,
        403
    );
    let elsewhere = json!({"customer": "ed", "queues": [PRIVATE]});
    assert_eq!(rig.post("/v1/conversations", &sue, elsewhere).await.status, 403);
}

#[tokio::test]
async fn address_changes_and_merges_are_audited_without_personal_data() {
    let (rig, sue) = (rig().await, supervisor());
    closed(&rig, "hana", QUEUE).await;
    for change in ["add_addresses", "remove_addresses"] {
        let body = json!({change: [{"channel": "email", "address": "hana@example.org"}]});
        rig.call("PATCH", "/v1/contacts/hana", &sue, body).await.ok();
    }
    for change in ["merge", "unmerge"] {
        rig.post(
            &format!("/v1/contacts/hana/{change}"),
            &sue,
            json!({"merged_id": "ken"}),
        )
        .await
        .ok();
    }
    let audit = rig
        .admin("GET", &format!("/v1/admin/tenants/{OWN_TENANT}/audit"), None)
        .await
        .text;
    for action in ["add_address", "remove_address", "merge_contacts", "unmerge_contacts"] {
        assert!(audit.contains(&format!("\"{action}\"")), "{audit}");
    }
    assert!(!audit.contains("hana"), "{audit}");
}

async fn merge(rig: &TestNode, action: &str, customer: &str, other: &str) -> TestResponse {
    let path = format!("/v1/contacts/{customer}/{action}");
    rig.post(&path, &supervisor(), json!({"merged_id": other})).await
}

async fn remove_address(rig: &TestNode, customer: &str, token: &str) -> TestResponse {
    let body = json!({"remove_addresses": [{"channel": "email", "address": "hana@example.org"}]});
    rig.call("PATCH", &format!("/v1/contacts/{customer}"), token, body)
        .await
}

#[tokio::test]
async fn removing_addresses_and_merging_require_all_of_a_contacts_queues() {
    let rig = rig().await;
    for customer in ["al", "bo", "cy", "di", "sms:1"] {
        closed(&rig, customer, QUEUE).await;
    }
    closed(&rig, "al", PRIVATE).await;
    merge(&rig, "merge", "bo", "al").await.ok();
    limit_supervisor(&rig).await;

    for token in [agent("aiko"), supervisor()] {
        assert_eq!(remove_address(&rig, "bo", &token).await.problem(), (403, "forbidden"));
        remove_address(&rig, "cy", &token).await.ok();
    }
    for (action, customer, other) in [
        ("merge", "bo", "cy"),
        ("merge", "cy", "bo"),
        ("unmerge", "bo", "al"),
        // The account would get the number's later messages in every queue.
        ("merge", "cy", "sms:1"),
    ] {
        let refused = merge(&rig, action, customer, other).await;
        assert_eq!(refused.problem(), (403, "forbidden"), "{action} {customer} {other}");
    }
    merge(&rig, "merge", "cy", "di").await.ok();
    merge(&rig, "unmerge", "cy", "di").await.ok();
}

#[tokio::test]
async fn contacts_stay_limited_to_their_queues_while_the_archive_is_lost() {
    let rig = rig().await;
    closed(&rig, "al", QUEUE).await;
    closed(&rig, "bo", PRIVATE).await;
    for segment in rig.archive_now().await {
        rig.archive().store.delete(OWN_TENANT, segment.id).await.unwrap();
    }
    rig.clear_archive_cache();
    limit_supervisor(&rig).await;

    let page = rig.get("/v1/contacts", &supervisor()).await.ok();
    assert!(page["total"] == 1 && page["incomplete"] == false, "{page}");
    rig.get("/v1/contacts/al", &supervisor()).await.ok();
    assert_eq!(rig.get("/v1/contacts/bo", &supervisor()).await.problem().0, 404);
}

#[tokio::test]
async fn a_legal_hold_prevents_merges_and_the_removal_of_addresses() {
    let (rig, sue) = (rig().await, supervisor());
    for customer in ["al", "bo", "cy"] {
        closed(&rig, customer, QUEUE).await;
    }
    merge(&rig, "merge", "al", "bo").await.ok();
    let hold = "/v1/contacts/al/hold";
    rig.call("PUT", hold, &sue, json!({"reason": "case 7"})).await.ok();
    for refused in [
        remove_address(&rig, "al", &sue).await,
        remove_address(&rig, "bo", &sue).await,
        merge(&rig, "merge", "al", "cy").await,
        merge(&rig, "merge", "cy", "al").await,
        merge(&rig, "unmerge", "al", "bo").await,
    ] {
        assert_eq!(refused.problem(), (409, "legal_hold"));
    }
    rig.call("DELETE", hold, &sue, Value::Null).await.ok();
    remove_address(&rig, "al", &sue).await.ok();
    merge(&rig, "unmerge", "al", "bo").await.ok();
}

#[tokio::test]
async fn reports_name_customers_only_to_those_who_may_read_them() {
    let rig = rig().await;
    let now_ms = runtime::clock::now_ms();
    rig.node.began_ms.store(now_ms, Ordering::Relaxed);
    start(&rig, "hana", QUEUE).await;
    let with_contacts = rig.api_key(&[Permission::ReportsRead, Permission::ContactsRead]).await;
    let reports_only = rig.api_key(&[Permission::ReportsRead]).await;
    let (from_ms, until_ms) = (now_ms - 3_600_000, now_ms + 3_600_000);
    let intraday = format!("/v1/reports/intraday?from_ms={from_ms}&until_ms={until_ms}");
    for path in ["/v1/reports/wallboard", intraday.as_str()] {
        assert_eq!(
            rig.get(path, &with_contacts).await.ok()["longest"][0]["customer"],
            "hana"
        );
        let report = rig.get(path, &reports_only).await.ok();
        assert!(report["longest"][0]["conversation"].is_string(), "{report}");
        assert!(!report.to_string().contains("hana"), "{report}");
    }
}

#[tokio::test]
async fn an_api_key_can_read_its_own_scopes() {
    let rig = rig().await;
    let key = rig.api_key(&[Permission::ReportsRead]).await;
    let me = rig.get("/v1/me", &key).await.ok();
    assert_eq!(me["role"], "api_key");
    assert_eq!(me["api_key"]["scopes"], json!(["reports:read"]));
}
