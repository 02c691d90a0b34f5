//! Tests of the retention preview, and of the retention of contacts and report data.

use api::retention::{expire_contacts, expire_report_data};
use engine::query;
use engine::service::records::Collection;
use protocol::access::Permission;
use routing::command::{Command, Principal, PrivacyCommand};
use routing::ids::CustomerId;
use routing::platform::contacts::{EXPIRING_COLLECTION, expiring_key};
use routing::platform::keys::RuleNumber;
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, customer, supervisor};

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

async fn set_policy(rig: &TestNode, policy: Value) {
    rig.resource("retention_policy", "default", policy).await.ok();
}

fn expire_conversations(rig: &TestNode, before_ms: u64) {
    let rule = RuleNumber::default();
    rig.run(OWN_TENANT, Command::PurgeBefore { rule, before_ms });
}

async fn run_pass(rig: &TestNode, at_ms: u64) {
    while expire_contacts(&rig.state, OWN_TENANT, at_ms).await.unwrap() {}
}

async fn exists(rig: &TestNode, name: &str) -> bool {
    let contact = query::Contact(CustomerId(name.to_owned()));
    rig.state.query(OWN_TENANT, contact).await.unwrap().is_some()
}

#[tokio::test]
async fn an_inactive_contact_is_erased_after_its_conversations_unless_it_is_held() {
    let (rig, day_ms) = rig().await;
    let lines = [
        line("ann", day_ms),
        line("held", day_ms),
        line("bob", day_ms + 5 * DAY_MS),
    ];
    let imported = import(&rig, &lines).await;
    expire_conversations(&rig, day_ms + DAY_MS);
    let key = rig.api_key(&Permission::ALL[..]).await;
    let reason = json!({"reason": "Case 1"});
    rig.call("PUT", "/v1/contacts/held/hold", &key, reason).await.ok();
    let company = rig.post("/v1/companies", &key, json!({"name": "Acme"})).await.ok();
    set_policy(&rig, json!({"contact_days": 10})).await;

    // The period of an imported contact counts from the import.
    run_pass(&rig, now_ms()).await;
    assert!(exists(&rig, "ann").await);

    let later_ms = now_ms() + 11 * DAY_MS;
    run_pass(&rig, later_ms).await;
    assert!(!exists(&rig, "ann").await);
    for name in ["held", "bob", company["company"].as_str().unwrap()] {
        assert!(exists(&rig, name).await, "{name}");
    }
    let kept = query::Conversation(id_of(&imported[2]));
    assert!(rig.state.query(OWN_TENANT, kept).await.unwrap().is_some());
    let audit = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    assert!(rig.admin("GET", &audit, None).await.text.contains("admin retention"));

    // A day has one pass.
    rig.call("DELETE", "/v1/contacts/held/hold", &key, Value::Null)
        .await
        .ok();
    run_pass(&rig, later_ms).await;
    assert!(exists(&rig, "held").await);
    run_pass(&rig, later_ms + DAY_MS).await;
    assert!(!exists(&rig, "held").await);
}

#[tokio::test]
async fn contacts_expire_together_and_take_only_their_own_views() {
    let (rig, day_ms) = rig().await;
    let names = ["one", "two", "three"];
    import(&rig, &names.map(|name| line(name, day_ms))).await;
    expire_conversations(&rig, day_ms + DAY_MS);
    let key = rig.api_key(&Permission::ALL[..]).await;
    let fields = json!({"fields": {"name": "John Smith"}});
    rig.call("PATCH", "/v1/contacts/one", &key, fields).await.ok();
    for (name, filter) in [
        ("By ID", json!({"customer": "one"})),
        ("By name", json!({"text": "John Smith"})),
    ] {
        let view = json!({"name": name, "filter": filter});
        rig.post("/v1/views", &supervisor(), view).await.ok();
    }
    set_policy(&rig, json!({"contact_days": 10})).await;
    run_pass(&rig, now_ms() + 11 * DAY_MS).await;

    for name in names {
        assert!(!exists(&rig, name).await, "{name}");
    }
    let views = rig.get("/v1/views", &supervisor()).await.text;
    assert!(!views.contains("By ID") && views.contains("By name"), "{views}");
    let audit = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let audit = rig.admin("GET", &audit, None).await.text;
    assert_eq!(audit.matches("admin retention").count(), 1, "{audit}");
    assert_eq!(rig.get("/v1/erasures", &supervisor()).await.ok()["erasures"], json!([]));
}

#[tokio::test]
async fn contacts_stop_expiring_at_the_quota_until_it_is_raised() {
    let (rig, day_ms) = rig().await;
    import(&rig, &["one", "two", "three"].map(|name| line(name, day_ms))).await;
    expire_conversations(&rig, day_ms + DAY_MS);
    set_policy(&rig, json!({"contact_days": 10})).await;
    for (days, max, expected) in [(11, 2, 2), (12, 2, 2), (13, 9, 3)] {
        let mut state = rig.state.clone();
        state.quotas = rig.state.quotas.clone().with_erased_contacts_max(max);
        let at_ms = now_ms() + days * DAY_MS;
        while expire_contacts(&state, OWN_TENANT, at_ms).await.unwrap() {}
        let keys = rig.node.state.read().tenant(OWN_TENANT).unwrap().keys().clone();
        assert_eq!(keys.erased_customer_count(), expected, "day {days}");
    }
}

#[tokio::test]
async fn activity_after_the_mark_prevents_the_erasure() {
    const MARKS: Collection<bool> = Collection::new(EXPIRING_COLLECTION);
    let (rig, day_ms) = rig().await;
    let names = ["edited", "returned", "inactive"];
    import(&rig, &names.map(|name| line(name, day_ms))).await;
    expire_conversations(&rig, day_ms + DAY_MS);
    let key = rig.api_key(&Permission::ALL[..]).await;
    for name in names {
        let id = CustomerId(name.to_owned());
        let number = rig.node.state.read().tenant(OWN_TENANT).unwrap().keys().customer(&id);
        let records = rig.state.records(OWN_TENANT);
        let revision = records.put(MARKS, &expiring_key(number), &true).await.unwrap();
        if name == "edited" {
            let fields = json!({"fields": {"notes": "Called back"}});
            rig.call("PATCH", "/v1/contacts/edited", &key, fields).await.ok();
        } else if name == "returned" {
            rig.post("/v1/conversations", &customer(name), json!({"channel": "web_chat"}))
                .await
                .ok();
        }
        let expire = Command::Privacy(PrivacyCommand::EraseContacts {
            customers: vec![id],
            marked_at: Some(revision),
            by: Principal::Admin("retention".to_owned()),
        });
        let is_erased = rig.state.backend.command(OWN_TENANT, None, expire).await.is_ok();
        assert_eq!(is_erased, name == "inactive", "{name}");
        assert_eq!(exists(&rig, name).await, !is_erased, "{name}");
        let is_marked = records.version(MARKS, &expiring_key(number)).await.unwrap() > 0;
        assert_eq!(is_marked, is_erased, "{name}");
    }
}

#[tokio::test]
async fn reports_say_that_their_data_has_expired_even_after_the_period_is_raised() {
    let (rig, day_ms) = rig().await;
    let recent_ms = day_ms + 25 * DAY_MS;
    let tenant = format!("/v1/admin/tenants/{OWN_TENANT}");
    let (policy, path) = (json!({"report_days": 10}), format!("{tenant}/retention/policy-preview"));
    let days_removed = async || {
        let preview = rig.admin("POST", &path, Some(policy.clone())).await.ok();
        preview["report_days_removed"].as_u64().unwrap()
    };
    let before = days_removed().await;
    let imported = import(&rig, &[line("ann", day_ms), line("bob", recent_ms)]).await;
    assert_eq!(days_removed().await, before + 1);

    let (at_ms, cutoff_ms) = (day_ms + 30 * DAY_MS, day_ms + 20 * DAY_MS);
    for policy in [policy.clone(), json!({"report_days": 100})] {
        set_policy(&rig, policy).await;
        expire_report_data(&rig.state, OWN_TENANT, at_ms).await.unwrap();
        let path = format!("{tenant}/reports?from_ms={day_ms}&until_ms={cutoff_ms}");
        let removed = rig.admin("GET", &path, None).await;
        assert_eq!(removed.problem(), (410, "report_data_expired"));
        let path = format!("{tenant}/reports?from_ms={day_ms}&until_ms={at_ms}");
        let shortened = rig.admin("GET", &path, None).await.ok();
        assert_eq!(shortened["expired_before_ms"], cutoff_ms);
        assert_eq!(shortened["from_ms"], cutoff_ms);
    }
    let days = rig
        .state
        .query(OWN_TENANT, query::StoredDays { since_index: 0 })
        .await
        .unwrap();
    assert_eq!(days.conversations.first(), Some(&((recent_ms / DAY_MS) as u32)));
    let expired = query::Conversation(id_of(&imported[0]));
    assert!(rig.state.query(OWN_TENANT, expired).await.unwrap().is_some());
}

#[tokio::test]
async fn a_policy_with_another_name_is_refused() {
    let (rig, _) = rig().await;
    let response = rig
        .resource("retention_policy", "main", json!({"contact_days": 10}))
        .await;
    assert_eq!(response.status, 422);
}
