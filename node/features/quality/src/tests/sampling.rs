//! Sampling rules. Loading a sampler is what a new leader does.

use std::sync::atomic::Ordering;

use routing::command::{Command, Principal};
use routing::ids::CustomerId;
use routing::platform::contacts::{ContactUpdate, Feedback, FeedbackKind};
use serde_json::{Value, json};
use testing::{OWN_TENANT, agent, customer};

use super::fixture::{DAY_MS, Fixture, review};
use crate::sampler::Sampler;

async fn put_rule(f: &Fixture, name: &str, mut rule: Value) {
    (rule["title"], rule["scorecard"], rule["percent"]) = (json!(name), json!("support"), json!(100));
    f.rig.resource("sampling_rule", name, rule).await.ok();
}

async fn load(f: &Fixture) -> Sampler<'_> {
    Sampler::load(&f.rig.state, OWN_TENANT).await.unwrap().unwrap()
}

/// Handles the rest of the feed, and checks the queue.
async fn expect_queue(f: &Fixture, mut expected: Vec<&str>) {
    let mut sampler = load(f).await;
    while sampler.step().await.unwrap() {}
    expected.sort_by(|a, b| b.cmp(a));
    assert_eq!(f.list(&f.rita, "reviews?status=queued").await, expected);
}

#[tokio::test]
async fn a_conversation_is_queued_once_by_overlapping_rules_and_leaders() {
    let f = Fixture::new().await;
    for name in ["first", "second"] {
        put_rule(&f, name, json!({})).await;
    }
    let (skipped, reviewed, waiting) = (f.chat("ann").await, f.chat("bob").await, f.chat("cy").await);
    let mut deposed = load(&f).await;
    expect_queue(&f, vec![&skipped, &reviewed, &waiting]).await;
    assert!(f.list(&agent("aiko"), "reviews?status=queued").await.is_empty());
    assert_eq!(f.rig.get(&review(&waiting), &agent("aiko")).await.status, 404);

    assert_eq!(
        f.rig
            .call("DELETE", &review(&skipped), &f.rita, Value::Null)
            .await
            .status,
        204
    );
    assert_eq!(
        f.submit(&reviewed, &f.rita, json!([1, 2, 5])).await.ok()["review"]["rule"]["title"],
        "first"
    );
    assert_eq!(deposed.step().await.unwrap_err().code, "stale_version");
    expect_queue(&f, vec![&waiting]).await;
}

#[tokio::test]
async fn a_rule_covers_the_time_since_it_was_enabled_even_if_it_is_edited() {
    let f = Fixture::new().await;
    put_rule(&f, "all", json!({"enabled": false})).await;
    f.chat("ann").await;
    put_rule(&f, "all", json!({})).await;
    let id = f.chat("bob").await;
    put_rule(&f, "all", json!({"weekly_limit_per_agent": 9})).await;
    expect_queue(&f, vec![&id]).await;
}

#[tokio::test]
async fn a_rating_or_survey_after_the_end_selects_a_conversation() {
    let f = Fixture::new().await;
    put_rule(
        &f,
        "low",
        json!({"conditions": {"all": [{"field": "rating", "operator": "at_most", "values": ["2"]}]}}),
    )
    .await;
    let (low, high, surveyed) = (f.chat("ann").await, f.chat("bob").await, f.chat("cy").await);
    expect_queue(&f, vec![]).await;
    for (id, name, rating) in [(&low, "ann", 1), (&high, "bob", 5)] {
        f.rig
            .post(
                &format!("/v1/conversations/{id}/rating"),
                &customer(name),
                json!({"rating": rating}),
            )
            .await
            .ok();
    }
    let kind = FeedbackKind::Survey {
        survey: Some("later".to_owned()),
        rating: Some(2),
        nps: None,
        comments: [].into(),
    };
    let feedback = Feedback {
        conversation: surveyed.parse().unwrap(),
        agent: None,
        kind,
    };
    let updates = vec![(CustomerId("cy".to_owned()), ContactUpdate::Feedback(Box::new(feedback)))];
    f.rig.run(
        OWN_TENANT,
        Command::UpdateContacts {
            updates,
            by: Principal::Admin("ops".to_owned()),
        },
    );
    expect_queue(&f, vec![&low, &surveyed]).await;
}

#[tokio::test]
async fn the_weekly_limit_outlasts_a_leader_and_resets_on_monday() {
    let f = Fixture::new().await;
    put_rule(&f, "weekly", json!({"weekly_limit_per_agent": 1})).await;
    let monday = f.chat("ann").await;
    expect_queue(&f, vec![&monday]).await;
    f.rig.node.began_ms.fetch_add(6 * DAY_MS, Ordering::Relaxed);
    f.chat("bob").await;
    f.rig.node.began_ms.fetch_add(DAY_MS, Ordering::Relaxed);
    let next_monday = f.chat("cy").await;
    expect_queue(&f, vec![&monday, &next_monday]).await;
}

#[tokio::test]
async fn a_full_queue_takes_no_more() {
    let f = Fixture::new().await;
    put_rule(&f, "all", json!({})).await;
    let first = f.chat("ann").await;
    expect_queue(&f, vec![&first]).await;
    let (second, _) = (f.chat("bob").await, f.chat("cy").await);
    let mut sampler = load(&f).await;
    sampler.queue_max = 2;
    while sampler.step().await.unwrap() {}
    expect_queue(&f, vec![&first, &second]).await;
}
