//! Tests that holds, retention and receipts follow the inventory of stored data, also for data from log version 1.

use std::sync::atomic::Ordering;

use api::erasure::upkeep;
use engine::service::address_index;
use engine::service::records::Collection;
use engine::service::subjects::Inventory;
use routing::command::{Command, Principal, PrivacyCommand};
use routing::ids::{ConversationId, CustomerId};
use routing::platform::keys::RuleNumber;
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, agent, customer, supervisor};

use super::{HELD, archive, close, start, tenant_text};

const ADDRESS: &str = "okapi@example.org";

async fn rig_with_mailbox() -> TestNode {
    let rig = crate::tests::rig().await;
    rig.node.began_ms.store(now_ms(), Ordering::Relaxed);
    let email = json!({ "address": "help@shop.example", "smtp": "smtp://mail.example.org:25" });
    let account = json!({ "channel": "email", "email": email });
    rig.resource("channel", "mail", account).await.ok();
    rig
}

/// Emails the transcript of the conversation at `path`, and returns the path of the copy.
async fn copy_of(rig: &TestNode, path: &str) -> String {
    let to = json!({ "address": "outside@example.net" });
    let sent = rig.post(&format!("{path}/transcript"), &supervisor(), to).await.ok();
    format!("/v1/conversations/{}", sent["conversation"].as_str().unwrap())
}

/// Starts a chat in which Bob has typed [`ADDRESS`], and returns its ID.
async fn typed_chat(rig: &TestNode) -> Value {
    let request = json!({ "attributes": { "email": ADDRESS } });
    let started = rig.post("/v1/conversations", &customer("bob"), request).await.ok();
    started["receipt"]["conversation"].clone()
}

/// Creates a contact with [`ADDRESS`] and erases it.
async fn erase_owner(rig: &TestNode, name: &str) -> Value {
    let path = format!("/v1/contacts/{name}");
    let address = json!({ "add_addresses": [{ "channel": "email", "address": ADDRESS }] });
    rig.call("PATCH", &path, &supervisor(), address).await.ok();
    rig.call("DELETE", &path, &supervisor(), json!(null)).await.ok()
}

fn kept<'a>(erasure: &'a Value, kind: &str, reason: &str) -> Option<&'a Value> {
    let mut all = erasure["receipt"]["kept"].as_array().unwrap().iter();
    all.find(|kept| kept["kind"] == kind && kept["reason"] == reason)
}

#[tokio::test]
async fn an_erasure_admits_its_gap_until_the_backfill_is_complete() {
    let rig = crate::tests::rig().await;
    rig.node.began_ms.store(now_ms(), Ordering::Relaxed);
    *rig.node.older_version.lock() = Some(1);
    let chat = typed_chat(&rig).await;
    *rig.node.older_version.lock() = None;

    let early = erase_owner(&rig, "first").await;
    assert!(kept(&early, "conversations", "unindexed").is_some(), "{early}");
    assert!(kept(&early, "conversations", "unproven").is_none(), "{early}");

    assert!(!address_index::backfill_step(&rig.state, OWN_TENANT).await.unwrap());
    assert!(address_index::backfill_step(&rig.state, OWN_TENANT).await.unwrap());
    let late = erase_owner(&rig, "second").await;
    assert!(kept(&late, "conversations", "unindexed").is_none(), "{late}");
    assert_eq!(kept(&late, "conversations", "unproven").unwrap()["ids"], json!([chat]));
}

#[tokio::test]
async fn retention_waits_for_the_backfill_only_while_a_contact_is_held() {
    let rig = crate::tests::rig().await;
    rig.node.began_ms.store(now_ms(), Ordering::Relaxed);
    *rig.node.older_version.lock() = Some(1);
    typed_chat(&rig).await;
    *rig.node.older_version.lock() = None;
    let waits = |version: u16| {
        let state = rig.node.state.read();
        engine::query::delays_retention(version, state.tenant(OWN_TENANT).unwrap())
    };
    assert!(!waits(2));

    let reason = json!({ "reason": "case 7" });
    rig.call("PUT", "/v1/contacts/bob/hold", &supervisor(), reason)
        .await
        .ok();
    assert_eq!([waits(1), waits(2)], [false, true]);
    address_index::confirm_holds(&rig.state, OWN_TENANT).await.unwrap();
    assert!(!waits(2));
}

#[tokio::test]
async fn a_receipt_is_stored_without_personal_data() {
    let rig = crate::tests::rig().await;
    let chat = typed_chat(&rig).await;
    let clock_number = runtime::clock::now_ms() - routing::state::CLOCK_ORIGIN_MS;
    let erased = erase_owner(&rig, "okapi").await;
    assert_eq!(kept(&erased, "contacts", "unproven").unwrap()["ids"], json!(["bob"]));
    let number = erased["number"].as_u64().unwrap();
    assert!(number >= clock_number, "a restore could issue {number} again");

    let stored = rig.get(&format!("/v1/erasures/{number}"), &supervisor()).await.ok();
    assert_eq!(
        kept(&stored, "conversations", "unproven").unwrap()["ids"],
        json!([chat])
    );
    assert_eq!(kept(&stored, "contacts", "unproven").unwrap()["count"], 1);
    let listed = tenant_text(&rig, "erasures").await;
    assert!(!listed.contains("okapi") && !listed.contains("bob"), "{listed}");
    let listed: Value = serde_json::from_str(&listed).unwrap();
    assert_eq!(listed["erasures"], json!([stored]));
    assert_eq!(listed["is_index_complete"], true);
}

#[tokio::test]
async fn a_derived_record_cannot_be_written_without_its_conversation() {
    let rig = crate::tests::rig().await;
    let names = rig.state.extension::<Inventory>().derived_collections();
    assert!(names.contains(&"ai_agent.traces"), "{names:?}");
    let records = rig.state.records(OWN_TENANT);
    for name in names {
        let refused = records.put(Collection::<u8>::new(name), "key", &1).await;
        assert_eq!(refused.unwrap_err().status, 500, "{name}");
    }
}

#[tokio::test]
async fn a_hold_on_a_contact_covers_a_later_address_and_its_earlier_appearances() {
    let rig = rig_with_mailbox().await;
    let (id, _) = rig.assigned_conversation().await;
    let path = format!("/v1/conversations/{id}");
    let courier = json!({ "name": "courier", "at": { "account": "mail", "address": ADDRESS } });
    let participants = format!("{path}/external-participants");
    rig.post(&participants, &agent("aiko"), courier).await.ok();
    let call = async |method: &str, path: &str, body: Value| rig.call(method, path, &supervisor(), body).await;
    let name = json!({ "fields": { "name": "Okapi" } });
    call("PATCH", "/v1/contacts/okapi", name).await.ok();
    call("PUT", "/v1/contacts/okapi/hold", json!({ "reason": "case 7" }))
        .await
        .ok();
    let address = json!({ "add_addresses": [{ "channel": "email", "address": ADDRESS }] });
    call("PATCH", "/v1/contacts/okapi", address).await.ok();

    let contact = CustomerId("okapi".to_owned());
    upkeep::extend_hold(&rig.state, OWN_TENANT, &contact).await.unwrap();
    assert_eq!(call("DELETE", &path, json!(null)).await.problem(), HELD);
    call("DELETE", "/v1/contacts/okapi/hold", json!(null)).await.ok();
    upkeep::extend_hold(&rig.state, OWN_TENANT, &contact).await.unwrap();
    let unheld = call("DELETE", &path, json!(null)).await;
    assert_eq!(unheld.problem(), (409, "conversation_open"));
}

#[tokio::test]
async fn a_copy_expires_with_its_source_unless_it_is_held() {
    let rig = rig_with_mailbox().await;
    let (path, _) = start(&rig).await;
    close(&rig, &path).await;
    let source: ConversationId = path.rsplit('/').next().unwrap().parse().unwrap();
    let copies = [copy_of(&rig, &path).await, copy_of(&rig, &path).await];
    let hold = format!("{}/hold", copies[1]);
    let reason = json!({ "reason": "case 7" });
    rig.call("PUT", &hold, &supervisor(), reason).await.ok();
    archive(&rig, &path);
    // The copies are still in memory, so the purge spares them.
    let (rule, before_ms) = (RuleNumber::of(source), now_ms() + 86_400_000);
    rig.run(OWN_TENANT, Command::PurgeBefore { rule, before_ms });
    let status = async |path: &str| rig.get(path, &supervisor()).await.status.as_u16();
    assert_eq!([status(&path).await, status(&copies[0]).await], [404, 200]);

    upkeep::remove_expired_copies(&rig.state, OWN_TENANT).await.unwrap();
    assert_eq!([status(&copies[0]).await, status(&copies[1]).await], [404, 200]);
}

#[tokio::test]
async fn a_repeated_erasure_leaves_the_conversations_that_the_restore_did_not_erase() {
    let rig = crate::tests::rig().await;
    let (path, _) = start(&rig).await;
    let ann = CustomerId("ann".to_owned());
    let command = PrivacyCommand::EraseContacts {
        customers: vec![ann.clone()],
        marked_at: None,
        by: Principal::Admin("restore".to_owned()),
    };
    rig.run(OWN_TENANT, Command::Privacy(command));
    assert!(
        rig.node
            .state
            .read()
            .tenant(OWN_TENANT)
            .unwrap()
            .keys()
            .was_erased(&ann)
    );
    assert_eq!(rig.get(&path, &supervisor()).await.status, 200);
}

#[tokio::test]
async fn an_erasure_deletes_the_searches_and_reasons_that_name_the_contact() {
    let rig = crate::tests::rig().await;
    let records = rig.state.records(OWN_TENANT);
    let searches = Collection::<Value>::new("knowledge.failed_searches");
    let day = json!({ "counts": { "order of ann": 1, "annual fee": 2 }, "total": 3 });
    records.put(searches, "day", &day).await.unwrap();
    let reasons = Collection::<Value>::new("knowledge.reasons");
    let (named, other) = (
        json!({ "text": "Call Ms. Okapi", "at_ms": 2 }),
        json!({ "text": "Too short", "at_ms": 1 }),
    );
    let stored = json!({ "reasons": [named, other] });
    records.put(reasons, "returns", &stored).await.unwrap();

    let (path, name) = ("/v1/contacts/ann", json!({ "fields": { "name": "Ann Okapi" } }));
    rig.call("PATCH", path, &supervisor(), name).await.ok();
    let erased = rig.call("DELETE", path, &supervisor(), json!(null)).await.ok();
    for (collection, key, rest) in [
        (searches, "day", json!({ "counts": { "annual fee": 2 }, "total": 3 })),
        (reasons, "returns", json!({ "reasons": [other] })),
    ] {
        assert_eq!(records.get(collection, key).await.unwrap().unwrap().value, rest);
        let removed = erased["receipt"]["removed"].as_array().unwrap();
        assert!(removed.contains(&json!({ "kind": collection.name(), "count": 1 })));
    }
}
