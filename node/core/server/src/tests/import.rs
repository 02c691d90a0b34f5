//! Tests of importing conversations, and of the repeat contacts that are found in stored history.

use std::sync::atomic::Ordering;

use engine::query;
use routing::command::{Command, Principal};
use routing::ids::{ConversationId, CustomerId};
use routing::platform::contacts::ContactUpdate;
use serde_json::{Value, json};
use testing::{API_KEY, OWN_TENANT, TestNode, supervisor};

pub(super) const DAY_MS: u64 = 86_400_000;

/// Returns a node whose clock is correct, and the start of a UTC day about 30 days ago.
pub(super) async fn rig() -> (TestNode, u64) {
    let (rig, now_ms) = (crate::tests::rig().await, runtime::clock::now_ms());
    rig.node.began_ms.store(now_ms, Ordering::Relaxed);
    (rig, (now_ms / DAY_MS - 30) * DAY_MS)
}

pub(super) fn line(customer: &str, at_ms: u64) -> Value {
    json!({
        "external_id": format!("{customer}-{at_ms}"),
        "contact": {"id": customer, "fields": {"name": "Ann", "email": format!("{customer}@example.org")}},
        "queue": "support",
        "agent": "aiko",
        "started_at_ms": at_ms,
        "closed_at_ms": at_ms + 60_000,
        "rating": 4,
        "messages": [
            {"author": "customer", "at_ms": at_ms, "text": "Where is my parcel?"},
            {"author": "agent", "agent": "Former Colleague", "note": true, "at_ms": at_ms + 1_000, "text": "It is late."},
            {"author": "agent", "at_ms": at_ms + 5_000, "text": "It arrives tomorrow."},
        ],
    })
}

pub(super) async fn import(rig: &TestNode, lines: &[Value]) -> Vec<Value> {
    let body: Vec<String> = lines.iter().map(Value::to_string).collect();
    let path = protocol::import::path(OWN_TENANT);
    let request = TestNode::request("POST", &path, Some(API_KEY), Some(body.join("\n")));
    let report = TestNode::send(&rig.admin, request).await.ok();
    report["results"].as_array().unwrap().clone()
}

fn statuses(results: &[Value]) -> Vec<&str> {
    results.iter().map(|line| line["status"].as_str().unwrap()).collect()
}

pub(super) fn id_of(result: &Value) -> ConversationId {
    result["conversation"].as_str().unwrap().parse().unwrap()
}

async fn admin_get(rig: &TestNode, path: &str) -> Value {
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/{path}");
    rig.admin("GET", &path, None).await.ok()
}

async fn counts(rig: &TestNode, from_ms: u64, days: u64) -> Value {
    let path = format!("reports?from_ms={from_ms}&until_ms={}", from_ms + days * DAY_MS);
    admin_get(rig, &path).await["rows"][0].clone()
}

/// Does one pass of the leader's worker over the whole feed, and returns the number of repeats that it counted.
async fn count_repeats(rig: &TestNode) -> usize {
    let progress = rig.node.state.read().tenant(OWN_TENANT).unwrap().repeat_progress();
    let reader = rig.node.reader();
    let scan = reader
        .read(OWN_TENANT, |replica| replica.find_repeats(None, 0))
        .await
        .unwrap();
    for batch in progress.advance(scan.checked, &scan.repeats) {
        rig.run(OWN_TENANT, Command::CountRepeats(batch));
    }
    scan.repeats.len()
}

#[tokio::test]
async fn imported_conversations_get_their_contacts_company() {
    let (rig, day_ms) = rig().await;
    let acme = json!({"name": "Acme", "domains": ["acme.example"]});
    let acme = rig.post("/v1/companies", &supervisor(), acme).await.ok()["company"].take();
    let with_fields = |customer: &str, at_ms: u64, fields: Value| {
        let mut line = line(customer, at_ms);
        line["contact"]["fields"] = fields;
        line
    };
    let new_contacts = [
        with_fields("ann", day_ms, json!({"email": "ann@Acme.example"})),
        with_fields("bob", day_ms, json!({"company_id": acme})),
        with_fields("cy", day_ms, json!({"email": "cy@acme.example", "company_id": ""})),
        line("dee", day_ms),
    ];
    let mut results = import(&rig, &new_contacts).await;
    results.extend(import(&rig, &[with_fields("bob", day_ms + DAY_MS, json!({}))]).await);
    let mut companies = Vec::new();
    for result in &results {
        let view = rig
            .get(&format!("/v1/conversations/{}", id_of(result)), &supervisor())
            .await
            .ok();
        companies.push(view["attributes"][routing::conditions::COMPANY].clone());
    }
    assert_eq!(json!(companies), json!([acme, acme, null, null, acme]));
}

#[tokio::test]
async fn imported_conversation_is_readable_reported_and_editable() {
    let (rig, day_ms) = rig().await;
    let mut unknown_queue = line("bob", day_ms);
    unknown_queue["queue"] = json!("nowhere");
    let results = import(&rig, &[json!("text"), line("ann", day_ms), unknown_queue]).await;
    assert_eq!(statuses(&results), ["failed", "imported", "failed"]);
    assert!(results[2]["error"].as_str().unwrap().contains("nowhere"));
    let id = id_of(&results[1]);
    assert_eq!(rig.node.state.read().tenant(OWN_TENANT).unwrap().last_seq(id), None);

    let path = format!("/v1/conversations/{id}");
    let page = rig.get(&format!("{path}/entries"), &supervisor()).await.ok();
    let entries = page["entries"].as_array().unwrap();
    let kinds: Vec<_> = entries.iter().map(|entry| entry["content"]["kind"].clone()).collect();
    assert_eq!(kinds, ["message", "note", "joined", "message", "closed", "rated"]);
    assert_eq!(entries[0]["at_ms"], day_ms);
    assert_eq!(entries[1]["content"]["api_key"], "Former Colleague");
    let contact = rig
        .state
        .query(OWN_TENANT, query::Contact(CustomerId("ann".to_owned())));
    let contact = contact.await.unwrap().unwrap();
    assert_eq!((contact.fields.len(), contact.addresses.len()), (2, 1));
    let counts = counts(&rig, day_ms, 1).await;
    assert_eq!((&counts["closed"], &counts["ratings"]), (&json!(1), &json!(1)));

    let feed = admin_get(&rig, "feed?types=conversation,customer").await;
    assert_eq!(feed["events"], json!([]));
    let feed = admin_get(&rig, "feed?types=conversation.imported").await;
    assert_eq!(feed["events"][0]["subject"], id.to_string());

    rig.post(&format!("{path}/reopen"), &supervisor(), json!({})).await.ok();
    assert_eq!(count_repeats(&rig).await, 0, "the window has passed");
}

#[tokio::test]
async fn import_keeps_undefined_tags_and_rejects_invalid_ones() {
    let (rig, day_ms) = rig().await;
    let lines = [("ann", "legacy"), ("bob", "a,b"), ("eve", "a\nb"), ("joe", "")].map(|(customer, tag)| {
        let mut tagged = line(customer, day_ms);
        tagged["tags"] = json!([tag]);
        tagged
    });
    let results = import(&rig, &lines).await;
    assert_eq!(statuses(&results), ["imported", "failed", "failed", "failed"]);
    assert!(results[1]["error"].as_str().unwrap().contains("a,b"));
    let page = rig.get("/v1/conversations?tag=legacy", &supervisor()).await.ok();
    assert_eq!(page["conversations"][0]["tags"], json!(["legacy"]));

    let defined = rig.resource("tag", "a,b", json!({})).await;
    assert!(defined.text.contains("must not contain commas"), "{}", defined.text);
}

#[tokio::test]
async fn import_skips_a_byte_order_mark_and_rejects_times_in_seconds() {
    let (rig, day_ms) = rig().await;
    let body = format!("\u{feff}{}\n{}", line("ann", day_ms), line("bob", day_ms / 1_000));
    let path = protocol::import::path(OWN_TENANT);
    let request = TestNode::request("POST", &path, Some(API_KEY), Some(body));
    let report = TestNode::send(&rig.admin, request).await.ok();
    let results = report["results"].as_array().unwrap();
    assert_eq!(statuses(results), ["imported", "failed"]);
    assert!(results[1]["error"].to_string().contains("not seconds"), "{report}");
}

#[tokio::test]
async fn repeated_import_stores_and_counts_a_conversation_once() {
    let (rig, day_ms) = rig().await;
    let lines = [line("ann", day_ms), line("ann", day_ms), line("bob", day_ms)];
    let (first, second) = tokio::join!(import(&rig, &lines), import(&rig, &lines));
    let mut both = [statuses(&first), statuses(&second)];
    both.sort_unstable();
    assert_eq!(both, [["exists"; 3], ["imported", "exists", "imported"]]);

    rig.archive_now().await;
    let rule = json!({"retention_days": 365, "channels": ["web_chat"]});
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/retention_rule/chats");
    rig.admin("PUT", &path, Some(rule)).await.ok();
    let mut renamed = lines[2].clone();
    renamed["contact"]["id"] = json!("robert");
    let again = import(&rig, &[lines[0].clone(), renamed]).await;
    assert_eq!(statuses(&again), ["exists", "exists"]);
    assert_eq!(id_of(&again[1]), id_of(&first[2]));
    assert_eq!(counts(&rig, day_ms, 1).await["closed"], 2);

    let erase = Command::Erase {
        conversations: vec![id_of(&first[0])],
        customers: Vec::new(),
        by: Principal::Admin("root".to_owned()),
    };
    rig.run(OWN_TENANT, erase);
    let results = import(&rig, &[lines[0].clone(), line("cy", day_ms - 365 * DAY_MS)]).await;
    assert_eq!(statuses(&results), ["erased", "expired"]);
}

#[tokio::test]
async fn long_conversation_resumes_after_an_interruption() {
    let (rig, day_ms) = rig().await;
    let mut long = line("ann", day_ms);
    let message = |number| json!({"author": "customer", "at_ms": day_ms, "text": format!("{number:0>20000}")});
    long["messages"] = (0..20).map(message).collect();
    let lines = [long];
    let imports = || rig.node.state.read().tenant(OWN_TENANT).unwrap().imports();
    let interrupt = async {
        while imports() == 0 {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        biased;
        () = interrupt => {}
        results = import(&rig, &lines) => panic!("the import was not interrupted: {results:?}"),
    }

    let results = import(&rig, &lines).await;
    assert_eq!(statuses(&results), ["imported"]);
    let (id, reader) = (id_of(&results[0]), rig.node.reader());
    let stored = reader.read(OWN_TENANT, move |replica| replica.complete(id)).await;
    let entries = stored.unwrap().unwrap().entries;
    let links: Vec<_> = entries
        .iter()
        .map(|entry| (entry.seq, entry.prev_for_customer))
        .collect();
    assert_eq!(links, (1..=22).map(|seq| (seq, seq - 1)).collect::<Vec<_>>());
}

#[tokio::test]
async fn tag_reports_have_no_first_contact_resolution() {
    let (rig, day_ms) = rig().await;
    rig.resource("tag", "refund", json!({})).await.ok();
    let mut tagged = line("ann", day_ms);
    tagged["tags"] = json!(["refund"]);
    assert_eq!(statuses(&import(&rig, &[tagged]).await), ["imported"]);
    assert_eq!(counts(&rig, day_ms, 1).await["first_contact_resolution"], 1.0);
    for parameter in ["by=tag", "tag=refund"] {
        let path = format!("reports?from_ms={day_ms}&until_ms={}&{parameter}", day_ms + DAY_MS);
        let report = admin_get(&rig, &path).await;
        let row = &report["rows"][0];
        assert_eq!(row["closed"], 1, "{parameter}");
        assert!(row["first_contact_resolution"].is_null(), "{parameter}");
        assert!(row["repeated"].is_null(), "{parameter}");
    }
}

#[tokio::test]
async fn repeats_are_found_after_many_contacts_of_one_customer() {
    let (rig, day_ms) = rig().await;
    let lines: Vec<Value> = (0..20).map(|hour| line("ann", day_ms + hour * 3_600_000)).collect();
    import(&rig, &lines).await;
    assert_eq!(count_repeats(&rig).await, 19);
}

#[tokio::test]
async fn repeats_are_found_in_any_order_and_across_merged_contacts() {
    let (rig, day_ms) = rig().await;
    let at = |customer, day: u64| line(customer, day_ms + day * DAY_MS);
    import(&rig, &[at("ann", 2), at("ann", 20), at("bob", 25)]).await;
    assert_eq!(count_repeats(&rig).await, 0);
    import(&rig, &[at("ann", 0)]).await;
    assert_eq!(count_repeats(&rig).await, 1);
    assert_eq!(count_repeats(&rig).await, 0, "a resolution counts once");
    assert_eq!(counts(&rig, day_ms, 1).await["repeated"], 1);

    let merge = ContactUpdate::Merge {
        other: CustomerId("bob".to_owned()),
        merged: true,
    };
    let updates = vec![(CustomerId("ann".to_owned()), merge)];
    let by = Principal::Admin("root".to_owned());
    rig.run(OWN_TENANT, Command::UpdateContacts { updates, by });
    assert_eq!(count_repeats(&rig).await, 1);
    rig.waiting_conversation().await;
    assert_eq!(count_repeats(&rig).await, 1, "a live contact follows imported history");
    assert_eq!(counts(&rig, day_ms, 29).await["repeated"], 3);
}

#[tokio::test]
async fn import_waits_for_a_search_index_that_is_behind() {
    let (rig, day_ms) = rig().await;
    // Events are dated a minute ago, and the test node's index catches up only when something waits for it.
    rig.node.began_ms.fetch_sub(60_000, Ordering::Relaxed);
    for customer in ["ann", "bob"] {
        assert_eq!(statuses(&import(&rig, &[line(customer, day_ms)]).await), ["imported"]);
    }
    let status = admin_get(&rig, "search-index").await;
    assert_eq!((&status["conversations"], &status["contacts"]), (&json!(1), &json!(1)));
}

#[tokio::test]
async fn email_address_matches_a_contact_unless_both_have_their_own_ids() {
    let (rig, day_ms) = rig().await;
    let lines = ["ann", &CustomerId::contact(7).0, "bob"].map(|customer| {
        let mut line = line(customer, day_ms);
        line["contact"]["fields"]["email"] = json!("Family@example.org");
        line
    });
    for _ in 0..2 {
        let results = import(&rig, &lines).await;
        let customers: Vec<_> = results.iter().map(|result| result["customer"].clone()).collect();
        assert_eq!(customers, ["ann", "ann", "bob"]);
    }
}

#[tokio::test]
async fn changed_conversation_is_reported_with_the_time_of_its_last_imported_message() {
    let (rig, day_ms) = rig().await;
    let (first, mut later) = (line("ann", day_ms), line("ann", day_ms));
    later["messages"][2]["at_ms"] = json!(day_ms + 9_000);
    let results = import(&rig, &[first, later]).await;
    assert_eq!(statuses(&results), ["imported", "changed"]);
    assert_eq!(results[1]["imported_until_ms"], day_ms + 5_000);
}

fn erase_contact(rig: &TestNode, customer: &str) {
    let erase = Command::Erase {
        conversations: Vec::new(),
        customers: vec![CustomerId(customer.to_owned())],
        by: Principal::Admin("root".to_owned()),
    };
    rig.run(OWN_TENANT, erase);
}

#[tokio::test]
async fn erased_contact_is_not_recreated_under_another_id() {
    let (rig, day_ms) = rig().await;
    import(&rig, &[line("ann", day_ms)]).await;
    erase_contact(&rig, "ann");
    let mut later = line("ann", day_ms + DAY_MS);
    later["contact"]["id"] = json!(CustomerId::contact(7).0);
    let results = import(&rig, &[later, line("bob", day_ms)]).await;
    assert_eq!(statuses(&results), ["erased", "imported"]);

    let mut moved = line("bob", day_ms);
    moved["contact"]["id"] = json!("ann");
    assert_eq!(statuses(&import(&rig, &[moved]).await), ["erased"]);
    let path = format!("/v1/conversations/{}", id_of(&results[1]));
    rig.get(&path, &supervisor()).await.ok();
}

#[tokio::test]
async fn resumed_import_erases_the_files_of_an_erased_contact() {
    let (rig, day_ms) = rig().await;
    let post = |path: &str, body: String| {
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/import/{path}");
        TestNode::send(&rig.admin, TestNode::request("POST", &path, Some(API_KEY), Some(body)))
    };
    let planned = post("conversations?dry_run=true", line("ann", day_ms).to_string())
        .await
        .ok();
    let id = id_of(&planned["results"][0]);
    post(&format!("files?conversation={id}&name=a.txt"), "Passport".to_owned())
        .await
        .ok();
    erase_contact(&rig, "ann");

    assert_eq!(statuses(&import(&rig, &[line("ann", day_ms)]).await), ["erased"]);
    assert!(rig.node.state.read().tenant(OWN_TENANT).unwrap().keys().is_erased(id));
}
