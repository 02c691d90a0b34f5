//! Tests of the reports by customer and by company.

use protocol::access::Permission::{ContactsRead, ConversationsRead, ReportsRead};
use serde_json::{Value, json};
use testing::supervisor;

use super::fixture::{Fixture, items};

/// Returns each row's label and new conversations, after checking that its list has as many.
async fn ranking(fixture: &Fixture, by: &str) -> Value {
    let (report, mut all) = (fixture.get(&format!("summary?by={by}")).await, Vec::new());
    for row in items(&report["rows"]) {
        let (key, created) = (row["key"].as_str().unwrap(), &row["values"][0]["conversations"]);
        let list = fixture
            .get(&format!("conversations?by={by}&metric=created&row={key}"))
            .await;
        assert_eq!(list["total"], *created, "{key}");
        all.push(json!([row["label"], created]));
    }
    json!(all)
}

#[tokio::test]
async fn rows_follow_companies_merges_and_erasure() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    let rig = &fixture.rig;
    let acme = json!({"name": "Acme", "domains": ["acme.example"]});
    rig.post("/v1/companies", &sue, acme).await.ok();
    for (id, name, domain, count) in [
        ("ann", "Ann", "acme", 3_u64),
        ("bob", "Bob", "acme", 1),
        ("cy", "Cy", "mail", 2),
    ] {
        for number in 0..count {
            let fields = json!({"name": name, "email": format!("{id}@{domain}.example")});
            let details = json!({"contact": {"id": id, "fields": fields}});
            fixture.import(id, fixture.day_ms + number, [1, 2, 60], details).await;
        }
    }
    assert_eq!(
        ranking(&fixture, "company").await,
        json!([["Acme", 4], ["No company", 2]])
    );
    assert_eq!(
        ranking(&fixture, "customer").await,
        json!([["Ann", 3], ["Bob", 1], ["Cy", 2]])
    );

    rig.post("/v1/contacts/bob/merge", &sue, json!({"merged_id": "cy"}))
        .await
        .ok();
    rig.call("DELETE", "/v1/contacts/ann", &sue, json!(null)).await.ok();
    assert_eq!(ranking(&fixture, "customer").await, json!([["Bob", 3]]));
    // A conversation keeps the company that its customer had at its start.
    assert_eq!(
        ranking(&fixture, "company").await,
        json!([["Acme", 1], ["No company", 2]])
    );
}

#[tokio::test]
async fn only_the_top_customers_have_a_row_and_the_total_has_all() {
    let fixture = Fixture::new().await;
    let once = (0..110).map(|number| format!("once-{number}"));
    let twice = (0..10).map(|number| format!("twice-{}", number / 2));
    for (offset_ms, id) in (0_u64..).zip(once.chain(twice)) {
        fixture
            .import(&id, fixture.day_ms + offset_ms, [1, 2, 60], json!({}))
            .await;
    }
    let report = fixture.get("summary?by=customer").await;
    let rows = items(&report["rows"]);
    let regulars = rows.iter().filter(|row| row["values"][0]["conversations"] == 2);
    assert_eq!([rows.len(), regulars.count()], [100, 5]);
    assert_eq!(report["current"]["totals"][0]["conversations"], 120);
}

#[tokio::test]
async fn names_need_access_to_contacts_and_stay_out_of_schedules() {
    let fixture = Fixture::new().await;
    for (scopes, route, status) in [
        (&[ReportsRead, ConversationsRead][..], "summary?by=customer", 403),
        (&[ReportsRead, ContactsRead][..], "summary?by=company", 403),
        (
            &[ReportsRead, ContactsRead, ConversationsRead][..],
            "summary?by=customer",
            200,
        ),
        (
            &[ReportsRead, ContactsRead, ConversationsRead][..],
            "summary?by=customer&format=csv",
            403,
        ),
    ] {
        let key = fixture.rig.api_key(scopes).await;
        assert_eq!(
            fixture.get_as(&key, route).await.status.as_u16(),
            status,
            "{scopes:?} {route}"
        );
    }
    let schedule = json!({
        "report": "overview", "by": "customer", "frequency": "daily", "time_zone": "UTC",
        "recipients": ["lead@example.org"], "mailbox": "mail",
    });
    let refused = fixture.rig.resource("report_schedule", "top", schedule).await;
    assert!(refused.text.contains("cannot list customers"), "{}", refused.text);
}

#[tokio::test]
async fn log_version_1_has_no_rankings_and_leaves_out_the_new_metrics() {
    let fixture = Fixture::new().await;
    *fixture.rig.node.older_version.lock() = Some(1);
    let refused = fixture.get_as(&supervisor(), "summary?by=company").await;
    assert_eq!(refused.problem(), (409, "feature_not_enabled"));
    let report = fixture.get("summary?report=overview").await;
    assert!(
        items(&report["metrics"])
            .iter()
            .all(|metric| metric["key"] != "backlog")
    );
}
