//! Tests of excluding a rating from reports.

use serde_json::json;
use testing::{OWN_TENANT, SUE, agent, customer, supervisor};

use super::fixture::{DAY_MS, Fixture, items};
use super::numbers::assert_totals;

#[tokio::test]
async fn an_excluded_rating_leaves_the_reports_until_it_is_included_again() {
    let fixture = Fixture::new().await;
    // Ann rated 5 and Bob 2, each with a comment.
    let (rig, bob) = (&fixture.rig, fixture.add_history().await);
    rig.archive_now().await;
    fixture.exclude_rating(&bob, Some(" Meant for the carrier ")).await;
    let without = json!({"satisfaction": {
        "csat": 1, "ratings": 1, "excluded_ratings": 1, "comments": 1, "negative_comments": 0, "detractors": 1,
        "five_star_ratings": 1, "two_star_ratings": 0,
    }});
    assert_totals(&fixture, without.clone()).await;
    rig.node.set_indexer(engine::index::Indexer::in_memory());
    assert_totals(&fixture, without).await;
    let list = fixture
        .get("conversations?report=satisfaction&metric=excluded_ratings")
        .await;
    assert_eq!(list["conversations"][0]["id"], bob);

    let path = format!("/v1/conversations/{bob}/entries");
    let transcript = rig.get(&path, &supervisor()).await.ok();
    assert_eq!(
        items(&transcript["entries"]).last().unwrap()["content"],
        json!({"kind": "rating_exclusion", "excluded": true, "reason": "Meant for the carrier", "agent": SUE})
    );
    let shown = rig.get(&path, &customer("bob")).await.ok();
    assert!(!shown.to_string().contains("carrier"));

    fixture.exclude_rating(&bob, None).await;
    let with = json!({"satisfaction": {"csat": 0.5, "ratings": 2, "excluded_ratings": 0, "negative_comments": 1}});
    assert_totals(&fixture, with).await;
    assert_totals(&fixture, json!({"satisfaction": {"two_star_ratings": 1}})).await;
    let log = format!("/v1/admin/tenants/{OWN_TENANT}/audit");
    let log = rig.admin("GET", &log, None).await.text;
    assert!(
        log.contains("exclude_rating") && log.contains("include_rating") && !log.contains("carrier"),
        "{log}"
    );
}

#[tokio::test]
async fn an_excluded_rating_leaves_the_interval_kpis_once() {
    let fixture = Fixture::new().await;
    // Ann rated 5 and Bob 2. Both conversations have the tag.
    let (rig, bob) = (&fixture.rig, fixture.add_history().await);
    rig.archive_now().await;
    let (from_ms, until_ms) = (fixture.day_ms, fixture.day_ms + DAY_MS);
    for (reason, expected) in [(Some("Unfair"), 1.0), (Some("Again"), 1.0), (None, 0.5), (None, 0.5)] {
        fixture.exclude_rating(&bob, reason).await;
        for by in ["tenant", "tag&tag=refund"] {
            let path = format!("/v1/reports?from_ms={from_ms}&until_ms={until_ms}&by={by}");
            let report = rig.get(&path, &supervisor()).await.ok();
            assert_eq!(report["rows"][0]["satisfaction"], expected, "by {by} after {reason:?}");
        }
    }
}

#[tokio::test]
async fn an_exclusion_needs_a_supervisor_a_reason_and_a_rating() {
    let fixture = Fixture::new().await;
    let rated = fixture
        .import("ann", fixture.day_ms, [1, 2, 60], json!({"rating": 1}))
        .await;
    let unrated = fixture.import("bob", fixture.day_ms, [1, 2, 60], json!({})).await;
    for (id, token, reason, expected) in [
        (&rated, agent("aiko"), "Unfair", (403, "forbidden")),
        (&rated, supervisor(), " ", (422, "invalid_value")),
        (&unrated, supervisor(), "Unfair", (409, "wrong_state")),
    ] {
        let path = format!("/v1/conversations/{id}/rating-exclusion");
        let body = json!({"excluded": true, "reason": reason});
        assert_eq!(fixture.rig.post(&path, &token, body).await.problem(), expected);
    }
    assert_totals(&fixture, json!({"satisfaction": {"ratings": 1}})).await;
}
