//! Tests of surveys, orders and their reports.

use std::sync::atomic::Ordering;

use runtime::clock::now_ms;
use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, QUEUE, TestNode, agent, customer, supervisor};

const DAY_MS: u64 = 86_400_000;

/// Creates a conversation that an agent answered and closed `ago_ms` ago. Returns the node, the conversation's ID and
/// the survey's path.
async fn served(ago_ms: u64) -> (TestNode, String, String) {
    let rig = crate::tests::rig().await;
    rig.node.began_ms.store(now_ms() - ago_ms, Ordering::Relaxed);
    let questions =
        json!([{"name": "recommend", "type": "nps"}, {"name": "why"}, {"name": "solved", "choices": ["yes"]}]);
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/resources/survey/after");
    rig.admin("PUT", &path, Some(json!({"questions": questions})))
        .await
        .ok();
    let (id, _) = rig.assigned_conversation().await;
    let its = |what: &str| format!("/v1/conversations/{id}/{what}");
    rig.post(&its("messages"), &agent("aiko"), json!({"body": {"text": "Yes."}}))
        .await
        .ok();
    rig.post(&its("close"), &agent("aiko"), json!({})).await.ok();
    let asked = rig.get(&its("survey"), &customer("ann")).await.ok();
    let path = format!("/v1/surveys/{}", asked["survey"]["token"].as_str().unwrap());
    (rig, id, path)
}

async fn report(rig: &TestNode, route: &str) -> Value {
    let day = |at_ms: u64| {
        jiff::Timestamp::from_millisecond(at_ms as i64)
            .unwrap()
            .strftime("%F")
            .to_string()
    };
    let (from, to) = (day(now_ms() - DAY_MS), day(now_ms() + DAY_MS));
    rig.get(&format!("/v1/reports/{route}&from={from}&to={to}"), &supervisor())
        .await
        .ok()
}

/// Returns the key of a report's first row, and its values by metric.
async fn first_row(rig: &TestNode, params: &str) -> (Value, Value) {
    let report = report(rig, &format!("summary?{params}")).await;
    let (metrics, row) = (
        report["metrics"].as_array().unwrap().iter().enumerate(),
        &report["rows"][0],
    );
    let values =
        metrics.map(|(index, metric)| (metric["key"].as_str().unwrap(), row["values"][index]["value"].clone()));
    (row["key"].clone(), values.collect())
}

fn order(id: &str, total: f64) -> Value {
    json!({"id": id, "total": total, "currency": "EUR"})
}

#[tokio::test]
async fn latest_survey_response_counts_and_is_erased_with_its_conversation() {
    let (rig, id, survey) = served(0).await;
    let rating = json!({"rating": 4, "comment": "kind"});
    rig.post(&format!("/v1/conversations/{id}/rating"), &customer("ann"), rating)
        .await
        .ok();
    for answers in [json!({"recommend": 2}), json!({"recommend": 9, "why": "quick"})] {
        rig.post(&survey, "", json!({"answers": answers})).await.ok();
    }
    assert_eq!(rig.get(&survey, "").await.ok()["answered"], true);
    let (key, row) = first_row(&rig, "report=satisfaction").await;
    assert_eq!(
        json!([key, row["csat"], row["nps_answers"], row["nps"]]),
        json!([AIKO, 1.0, 1.0, 100.0])
    );
    let comments = "conversations?report=satisfaction&metric=comments";
    assert_eq!(
        report(&rig, comments).await["conversations"][0]["comments"],
        json!({"why": "quick", "comment": "kind"})
    );

    rig.admin("DELETE", &format!("/v1/admin/tenants/{OWN_TENANT}/contacts/ann"), None)
        .await
        .ok();
    assert_eq!(report(&rig, comments).await["conversations"], json!([]));
    assert_eq!(rig.get(&survey, "").await.problem(), (404, "unknown_survey"));
}

#[tokio::test]
async fn invalid_answers_and_forged_tokens_are_rejected() {
    let (rig, _, survey) = served(0).await;
    for answers in [
        json!({}),
        json!({"recommend": 11}),
        json!({"why": 1}),
        json!({"solved": "no"}),
        json!({"age": 3}),
    ] {
        let got = rig.post(&survey, "", json!({"answers": answers})).await;
        assert_eq!(got.problem(), (422, "invalid_value"), "{answers}");
    }
    for at in "/v1/surveys/".len()..survey.len() {
        let mut forged = survey.clone();
        forged.replace_range(at..=at, if &survey[at..=at] == "A" { "B" } else { "A" });
        assert_eq!(rig.get(&forged, "").await.problem(), (404, "unknown_survey"), "{at}");
    }
}

#[tokio::test]
async fn order_counts_once_and_only_after_a_conversation() {
    let (rig, id, _) = served(0).await;
    for (who, order, counts_for) in [
        ("ann", order("A1", 99.0), json!(id)),
        ("ann", order("A1", 0.1), json!(id)),
        ("ann", order("A2", 0.2), json!(id)),
        ("bob", order("B1", 5.0), Value::Null),
    ] {
        assert_eq!(
            rig.post("/v1/me/orders", &customer(who), order).await.ok()["conversation"],
            counts_for
        );
    }
    let (key, row) = first_row(&rig, "report=business&by=queue").await;
    assert_eq!(
        json!([key, row["orders"], row["conversion_rate"], row["revenue.EUR"]]),
        json!([QUEUE, 2.0, 1.0, 0.3])
    );
    let less = rig.post("/v1/me/orders", &customer("ann"), order("A3", -0.5)).await;
    assert_eq!(less.problem().0, 422);
}

#[tokio::test]
async fn orders_are_attributed_for_7_days_and_surveys_stay_open_for_30() {
    for (days, counts, status) in [(6, true, 200), (8, false, 200), (31, false, 404)] {
        let (rig, _, survey) = served(days * DAY_MS).await;
        let counted = rig.post("/v1/me/orders", &customer("ann"), order("A1", 1.0)).await.ok();
        assert_eq!(counted["conversation"].is_string(), counts, "{days}");
        assert_eq!(rig.get(&survey, "").await.status, status, "{days}");
    }
}

#[tokio::test]
async fn a_choice_is_shown_translated_and_answered_as_it_was_written() {
    let (rig, _, survey) = served(0).await;
    let texts = json!({"texts": {"yes": "ja", "Another text": "Ein anderer Text"}});
    rig.resource("translation", "de", texts).await.ok();
    let shown = rig.get(&survey, "").await.ok();
    assert_eq!(shown["translations"], json!({"yes": {"de": "ja"}}));
    rig.post(&survey, "", json!({"answers": {"solved": "yes"}})).await.ok();
}
