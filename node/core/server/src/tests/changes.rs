//! Tests of the lists of changes, through a client that keeps a copy.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

use protocol::access::Permission;
use routing::command::Command;
use routing::ids::QueueId;
use routing::limits::FEED_RETENTION_MS;
use routing::platform::keys::RuleNumber;
use routing::settings::QueueSettings;
use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{BERT, OTHER_TENANT, OWN_TENANT, QUEUE, TestNode, TestResponse, customer, supervisor};

/// A client's copy of one list.
struct Mirror<'a> {
    rig: &'a TestNode,
    list: &'static str,
    token: String,
    after: Option<String>,
    /// The last `upserted` change of each key.
    rows: BTreeMap<String, Value>,
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

impl<'a> Mirror<'a> {
    async fn new(rig: &'a TestNode, list: &'static str) -> Self {
        let token = rig.api_key(&Permission::ALL).await;
        Self {
            rig,
            list,
            token,
            after: None,
            rows: BTreeMap::new(),
        }
    }

    async fn fetch(&self) -> TestResponse {
        let after = self
            .after
            .as_ref()
            .map(|after| format!("&after={after}"))
            .unwrap_or_default();
        self.rig
            .get(&format!("/v1/changes/{}?limit=2{after}", self.list), &self.token)
            .await
    }

    async fn apply_page(&mut self) -> Value {
        let page = self.fetch().await.ok();
        for change in page["changes"].as_array().unwrap() {
            match text(&change["type"]) {
                "upserted" => self.rows.insert(text(&change["key"]).to_owned(), change.clone()),
                _ => self.rows.remove(text(&change["key"])),
            };
        }
        for range in page["expired"].as_array().into_iter().flatten() {
            let range = text(&range["start"])..text(&range["end"]);
            self.rows.retain(|_, row| !range.contains(&text(&row["retention_key"])));
        }
        self.after = Some(text(&page["next"]).to_owned());
        page
    }

    /// Catches up, and returns the changes.
    async fn sync(&mut self) -> Vec<Value> {
        let mut changes = Vec::new();
        for _ in 0..100 {
            let page = self.apply_page().await;
            changes.extend_from_slice(page["changes"].as_array().unwrap());
            if page["has_more"] == false {
                return changes;
            }
        }
        panic!("the list does not end");
    }

    /// Catches up, and returns one field of every object, sorted.
    async fn column(&mut self, field: &str) -> Vec<&str> {
        self.sync().await;
        let mut values: Vec<_> = self.rows.values().map(|row| text(&row["data"][field])).collect();
        values.sort_unstable();
        values
    }

    async fn call(&self, method: &str, path: &str, body: Value) -> Value {
        self.rig.call(method, path, &self.token, body).await.ok()
    }
}

/// Starts a conversation and returns its path.
async fn start(rig: &TestNode, name: &str) -> String {
    let started = rig.post("/v1/conversations", &customer(name), json!({})).await;
    started.header("location").unwrap().to_owned()
}

async fn start_and_close(rig: &TestNode, name: &str) -> String {
    let path = start(rig, name).await;
    rig.post(&format!("{path}/close"), &customer(name), json!({}))
        .await
        .ok();
    path
}

#[tokio::test]
async fn a_full_sync_covers_the_archive_and_changes_behind_its_cursor() {
    let rig = super::rig().await;
    let (first, second) = (start(&rig, "a").await, start_and_close(&rig, "b").await);
    for name in ["c", "d", "e"] {
        start_and_close(&rig, name).await;
    }
    let mut mirror = Mirror::new(&rig, "conversations").await;
    assert_eq!(mirror.apply_page().await["has_more"], true);
    assert!(!rig.archive_now().await.is_empty());
    let changed = mirror.call("PATCH", &first, json!({"priority": 9})).await;
    mirror.call("DELETE", &second, json!({})).await;
    start(&rig, "f").await;
    assert_eq!(mirror.column("customer").await, ["a", "c", "d", "e", "f"]);
    assert_eq!(mirror.rows[text(&changed["conversation"])]["data"]["priority"], 9);
    assert!(mirror.sync().await.is_empty());
}

#[tokio::test]
async fn retention_removes_only_the_conversations_that_it_erased() {
    let rig = super::rig().await;
    rig.node.began_ms.store(now_ms(), Ordering::Relaxed);
    start_and_close(&rig, "closed").await;
    // Ranges have a resolution of one millisecond.
    let closed_ms = now_ms();
    while now_ms() == closed_ms {
        tokio::task::yield_now().await;
    }
    start(&rig, "open").await;
    rig.archive_now().await;
    let mut mirror = Mirror::new(&rig, "conversations").await;
    assert_eq!(mirror.column("customer").await, ["closed", "open"]);
    rig.node.began_ms.fetch_add(10 * FEED_RETENTION_MS, Ordering::Relaxed);
    let (rule, before_ms) = (RuleNumber::default(), now_ms() + 1_000);
    rig.run(OWN_TENANT, Command::PurgeBefore { rule, before_ms });
    assert_eq!(mirror.column("customer").await, ["open"]);
    assert_eq!(mirror.apply_page().await["expired"], json!([]));
}

#[tokio::test]
async fn contacts_and_companies_follow_merges_and_erasures() {
    let rig = super::rig().await;
    let (mut contacts, mut companies) = (
        Mirror::new(&rig, "contacts").await,
        Mirror::new(&rig, "companies").await,
    );
    let acme = companies.call("POST", "/v1/companies", json!({"name": "Acme"})).await;
    for id in ["a", "b", "c"] {
        contacts
            .call("PATCH", &format!("/v1/contacts/{id}"), json!({"fields": {"name": id}}))
            .await;
    }
    assert_eq!(contacts.column("customer").await, ["a", "b", "c"]);
    assert_eq!(companies.column("name").await, ["Acme"]);

    contacts
        .call("POST", "/v1/contacts/a/merge", json!({"merged_id": "b"}))
        .await;
    let changes = contacts.sync().await;
    let merged = changes.iter().find(|change| change["type"] == "merged").unwrap();
    assert_eq!(contacts.rows[text(&merged["merged_into"])]["data"]["customer"], "a");
    assert_eq!(contacts.column("customer").await, ["a", "c"]);

    contacts
        .call("POST", "/v1/contacts/a/unmerge", json!({"merged_id": "b"}))
        .await;
    contacts.call("DELETE", "/v1/contacts/c", json!({})).await;
    start(&rig, "d").await;
    companies.call("POST", "/v1/companies", json!({"name": "Bolt"})).await;
    companies
        .call(
            "DELETE",
            &format!("/v1/companies/{}", text(&acme["company"])),
            json!({}),
        )
        .await;
    assert_eq!(contacts.column("customer").await, ["a", "b", "d"]);
    assert_eq!(companies.column("name").await, ["Bolt"]);
}

#[tokio::test]
async fn agents_and_resources_report_removals_and_no_secrets() {
    let rig = super::rig().await;
    let (mut agents, mut secrets) = (
        Mirror::new(&rig, "agents").await,
        Mirror::new(&rig, "resources/secret").await,
    );
    rig.resource("secret", "old", json!({"value": "hunter2"})).await.ok();
    assert_eq!(secrets.column("name").await, ["old"]);
    agents.sync().await;
    assert!(agents.rows.contains_key(&BERT.to_string()));

    rig.resource("secret", "new", json!({"value": "hunter2"})).await.ok();
    rig.resource("tag", "vip", json!({})).await.ok();
    rig.admin(
        "DELETE",
        &format!("/v1/admin/tenants/{OWN_TENANT}/resources/secret/old"),
        None,
    )
    .await
    .ok();
    rig.run(OWN_TENANT, Command::RemoveAgent { agent: BERT });
    assert_eq!(agents.sync().await, [json!({"type": "deleted", "key": BERT})]);
    assert_eq!(secrets.column("name").await, ["new"]);
    assert_eq!(secrets.rows["new"]["data"]["resource"].get("value"), None);
    secrets.token = rig.api_key(&[Permission::ContentWrite]).await;
    assert_eq!(secrets.fetch().await.status, 403);
}

#[tokio::test]
async fn a_team_sees_conversations_enter_and_leave_its_queues() {
    let rig = super::rig().await;
    let (queue, settings) = (QueueId(99), QueueSettings::named("sales"));
    rig.run(OWN_TENANT, Command::PutQueue { queue, settings });
    rig.resource("team", "sales", json!({"queues": [queue]})).await.ok();
    let (mut mirror, mut contacts) = (
        Mirror::new(&rig, "conversations").await,
        Mirror::new(&rig, "contacts").await,
    );
    let scopes = [Permission::ConversationsRead, Permission::ContactsRead];
    mirror.token = rig.api_key_in(OWN_TENANT, &scopes, &["sales"]).await;
    contacts.token.clone_from(&mirror.token);
    let path = format!("{}/override", start(&rig, "ann").await);
    assert!(mirror.sync().await.is_empty() && contacts.sync().await.is_empty());
    start(&rig, "bob").await;
    assert!(mirror.sync().await.is_empty());

    for (to, expected) in [(queue, vec!["ann"]), (QUEUE, Vec::new())] {
        rig.post(&path, &supervisor(), json!({"change": {"move": to}}))
            .await
            .ok();
        assert_eq!(mirror.column("customer").await, expected);
        assert_eq!(contacts.column("customer").await, expected);
    }
    rig.post("/v1/contacts/ann/merge", &supervisor(), json!({"merged_id": "bob"}))
        .await
        .ok();
    let hidden = contacts.sync().await;
    assert!(!hidden.is_empty());
    for change in hidden {
        assert_eq!(change, json!({"type": "deleted", "key": change["key"]}));
    }
    rig.resource("team", "sales", json!({"queues": [QUEUE]})).await.ok();
    assert_eq!(mirror.fetch().await.problem(), (410, "cursor_expired"));
}

#[tokio::test]
async fn a_cursor_is_valid_for_one_list_while_the_feed_retains_it() {
    let rig = super::rig().await;
    start(&rig, "ann").await;
    let mut mirror = Mirror::new(&rig, "conversations").await;
    mirror.after = Some("latest".to_owned());
    assert!(mirror.sync().await.is_empty());
    let foreign = rig.api_key_in(OTHER_TENANT, &Permission::ALL, &[]).await;
    let cursor = mirror.after.as_deref().unwrap();
    for (list, token, after) in [
        ("contacts", &mirror.token, cursor),
        ("conversations", &foreign, cursor),
        ("conversations", &mirror.token, "7"),
    ] {
        let response = rig.get(&format!("/v1/changes/{list}?after={after}"), token).await;
        assert_eq!(response.problem(), (400, "bad_cursor"));
    }
    for name in ["a", "b", "c"] {
        start(&rig, name).await;
        rig.node.began_ms.fetch_add(FEED_RETENTION_MS, Ordering::Relaxed);
    }
    assert_eq!(mirror.fetch().await.problem(), (410, "cursor_expired"));
}
