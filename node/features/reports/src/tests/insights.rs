//! Tests of topics, content gaps, bot outcomes and churn risk.

use std::time::Duration;

use protocol::access::Permission::{ContactsRead, ConversationsRead, ReportsRead};
use serde_json::{Value, json};
use testing::{OTHER_TENANT, OWN_TENANT, QUEUE, customer, supervisor};

use super::fixture::{DAY_MS, Fixture, HOUR_MS, items};

async fn ask(fixture: &Fixture, contact: &str, at_ms: u64, text: &str, mut details: Value) -> String {
    details["messages"] = json!([
        {"author": "customer", "at_ms": at_ms, "text": "Hello!"},
        {"author": "customer", "at_ms": at_ms, "text": text},
        {"author": "agent", "at_ms": at_ms + 20_000, "text": "Let me check."},
    ]);
    fixture.import(contact, at_ms, [10, 20, 60], details).await
}

async fn erase(fixture: &Fixture, contact: &str) {
    let owner = fixture.rig.session_with_role("owner").await;
    let path = format!("/v1/contacts/{contact}");
    fixture.rig.with_cookie(&owner, "DELETE", &path, None).await.ok();
}

#[tokio::test]
async fn topics_include_the_archive_and_forget_erased_conversations() {
    let fixture = Fixture::new().await;
    let day_ms = fixture.day_ms;
    let earlier = ask(&fixture, "ann", day_ms - HOUR_MS, "Is my gift card valid?", json!({})).await;
    let first = ask(&fixture, "bob", day_ms, "How do I buy a gift card?", json!({})).await;
    let second = ask(&fixture, "cy", day_ms + DAY_MS, "My gift card expired", json!({})).await;
    let other = ask(&fixture, "dee", day_ms, "Is the wool organic?", json!({})).await;
    assert!(!fixture.rig.archive_now().await.is_empty());

    let report = fixture.insight(&supervisor(), "topics?").await;
    let topic = &report["topics"][0];
    assert_eq!(
        json!([
            topic["label"],
            topic["count"],
            topic["previous"],
            topic["series"][0],
            topic["series"][24],
            report["other"]
        ]),
        json!(["Gift card", 2, [earlier], [first], [second], [other]])
    );

    erase(&fixture, "cy").await;
    let report = fixture.insight(&supervisor(), "topics?").await;
    assert_eq!(json!([report["topics"], report["coverage"]["total"]]), json!([[], 3]));
    let path = format!("/v1/reports/conversation-details?ids={second},{first}");
    let rows = fixture.rig.get(&path, &supervisor()).await.ok();
    assert_eq!(rows["conversations"][0]["id"], first);
    assert_eq!(rows["conversations"][0]["title"], "How do I buy a gift card?");
}

#[tokio::test]
async fn a_gap_disappears_once_a_public_article_answers_it() {
    let fixture = Fixture::new().await;
    let questions = [
        "Do you offer gift wrapping?",
        "Is gift wrapping free?",
        "Is the wool organic?",
    ];
    for (contact, text) in ["ann", "bob", "cy"].into_iter().zip(questions) {
        let details = json!({"attributes": {"unanswered": text}});
        ask(&fixture, contact, fixture.day_ms, "Where is my parcel?", details).await;
    }
    ask(&fixture, "dee", fixture.day_ms, "Can I pay by invoice?", json!({})).await;
    let sizes = async |source: &str| -> Vec<usize> {
        let report = fixture
            .insight(&supervisor(), &format!("content-gaps?source={source}&"))
            .await;
        items(&report["gaps"])
            .iter()
            .map(|gap| items(&gap["conversations"]).len())
            .collect()
    };
    assert_eq!(sizes("bots").await, [2, 1]);
    assert_eq!(sizes("all").await, [2, 1, 1]);

    for (internal, expected) in [(true, vec![2, 1]), (false, vec![1])] {
        let article = json!({
            "title": {"en": "Gift wrapping"}, "text": {"en": "We offer free gift wrapping."},
            "questions": {"en": questions[..2]}, "internal": internal,
        });
        fixture.rig.resource("article", "wrapping", article).await.ok();
        assert_eq!(sizes("bots").await, expected);
    }
}

#[tokio::test]
async fn insights_cover_only_what_the_caller_may_read() {
    let fixture = Fixture::new().await;
    let id = ask(&fixture, "ann", fixture.day_ms, "Please close my account", json!({})).await;
    fixture
        .rig
        .resource("team", "elsewhere", json!({"queues": []}))
        .await
        .ok();
    let all = [ReportsRead, ConversationsRead, ContactsRead];
    for (tenant, scopes, team, expected) in [
        (OWN_TENANT, &all[..], None, [1, 1, 1, 1]),
        (OWN_TENANT, &all[..2], None, [1, 1, 1, 0]),
        (OWN_TENANT, &all[..1], None, [0; 4]),
        (OWN_TENANT, &all[..], Some("elsewhere"), [0; 4]),
        (OTHER_TENANT, &all[..], None, [0; 4]),
    ] {
        let key = fixture.rig.api_key_in(tenant, scopes, team.as_slice()).await;
        let details = format!("/v1/reports/conversation-details?ids={id}");
        let lists = [
            fixture.insight(&key, "topics?").await["other"].take(),
            fixture.insight(&key, "content-gaps?source=all&").await["gaps"].take(),
            fixture.rig.get(&details, &key).await.ok()["conversations"].take(),
            fixture.rig.get("/v1/reports/churn-risk", &key).await.ok()["contacts"].take(),
        ];
        assert_eq!(lists.map(|list| items(&list).len()), expected, "{scopes:?} {team:?}");
    }
}

#[tokio::test]
async fn a_bot_gets_credit_only_for_customers_that_it_helped() {
    let fixture = Fixture::new().await;
    fixture.add_chats().await;
    fixture.add_bot_failures().await;
    for (metric, expected) in [
        ("bot_resolved", 1),
        ("bot_unresolved", 4),
        ("bot_handoffs&by=handoff_reason&row=requested", 1),
    ] {
        let list = fixture.get(&format!("conversations?report=bots&metric={metric}")).await;
        assert_eq!(list["total"], expected, "{metric}");
    }
}

#[tokio::test]
async fn contacts_are_ranked_with_reasons_until_they_are_erased() {
    let fixture = Fixture::new().await;
    let bob = fixture.add_history().await;
    ask(&fixture, "dee", fixture.day_ms, "定期便を解約したいです", json!({})).await;
    fixture.rig.archive_now().await;
    let get = async |path: &str| fixture.rig.get(path, &supervisor()).await.ok();
    let risk = json!({"score": 60, "level": "high", "reasons": [
        {"signal": "low_rating", "points": 30, "conversations": [bob]},
        {"signal": "detractor", "points": 30, "conversations": [bob]},
    ]});
    let page = get("/v1/reports/churn-risk?limit=1").await;
    assert_eq!(get("/v1/contacts/bob/churn-risk").await["risk"], risk);
    assert_eq!(json!([page["total"], page["contacts"][0]["risk"]]), json!([2, risk]));
    let page = get(&format!(
        "/v1/reports/churn-risk?cursor={}",
        page["next_cursor"].as_str().unwrap()
    ))
    .await;
    assert_eq!(page["contacts"][0]["customer"], "dee");
    erase(&fixture, "bob").await;
    assert_eq!(get("/v1/reports/churn-risk").await["total"], 1);
}

/// Stops Tokio's clock while `work` runs, so that a busy machine cannot exceed the deadline of a history lookup.
async fn without_timeouts<T>(work: impl Future<Output = T>) -> T {
    // A paused clock skips ahead to the next timer unless a blocking task is running.
    let (_running, done) = std::sync::mpsc::channel::<()>();
    tokio::task::spawn_blocking(move || done.recv_timeout(Duration::from_secs(30)));
    tokio::time::pause();
    let output = work.await;
    tokio::time::resume();
    output
}

#[tokio::test]
async fn routing_rules_route_by_churn_risk() {
    let condition = json!({"field": "trusted.churn_risk", "operator": "at_least", "values": ["50"]});
    for mut rule in [
        json!({"conditions": {"all": [condition]}}),
        json!({"when": "trusted.churn_risk >= 50"}),
    ] {
        let fixture = Fixture::new().await;
        let rig = &fixture.rig;
        fixture.add_history().await;
        rule["name"] = json!("at-risk");
        rule["parts"] = json!([{"weight": 1, "classification": {"queues": [QUEUE], "priority": 9}}]);
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/policy");
        let mut policy = rig.admin("GET", &path, None).await.ok()["policy"].take();
        policy["rules"] = json!([rule]);
        policy["fallback"] = json!({"queues": [QUEUE], "priority": 3});
        rig.admin("PUT", &path, Some(policy)).await.ok();
        // This waits for the index, which routing does not.
        rig.get("/v1/reports/churn-risk", &supervisor()).await.ok();

        let priority = async |name: &str, text: &str| {
            // A customer's own claim must have no effect.
            let start = json!({"message": {"text": text}, "attributes": {"churn_risk": 100}});
            let started = without_timeouts(rig.post("/v1/conversations", &customer(name), start))
                .await
                .ok();
            let path = format!(
                "/v1/conversations/{}",
                started["receipt"]["conversation"].as_str().unwrap()
            );
            let priority = rig.get(&path, &supervisor()).await.ok()["priority"].take();
            rig.post(&format!("{path}/close"), &customer(name), json!({}))
                .await
                .ok();
            priority
        };
        assert_eq!(priority("ann", "Hello").await, 3);
        assert_eq!(priority("new", "I want to cancel my subscription").await, 9);
        assert_eq!(priority("bob", "Hello").await, 9);
    }
}
