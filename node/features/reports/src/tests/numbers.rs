//! Compares reports with values that were calculated by hand.

use serde_json::{Value, json};
use testing::{AIKO, supervisor};

use super::fixture::{DAY_MS, Fixture, date, items};

/// Checks the values at a JSON pointer into a report. `expected` is keyed by metric.
#[track_caller]
pub(super) fn assert_values(report: &Value, pointer: &str, expected: &Value) {
    for (key, value) in expected.as_object().unwrap() {
        let column = items(&report["metrics"])
            .iter()
            .position(|metric| metric["key"] == *key)
            .expect(key);
        assert_eq!(
            report.pointer(pointer).unwrap()[column]["value"].as_f64(),
            value.as_f64(),
            "{key} at {pointer}"
        );
    }
}

pub(super) async fn assert_totals(fixture: &Fixture, expected: Value) {
    for (params, values) in expected.as_object().unwrap() {
        assert_values(
            &fixture.get(&format!("summary?report={params}")).await,
            "/current/totals",
            values,
        );
    }
}

#[tokio::test]
async fn imported_history_has_the_expected_values() {
    let fixture = Fixture::new().await;
    fixture.add_history().await;
    let expected = json!({
        "overview": {
            "created": 3, "resolved": 4, "unresolved": 0, "first_response_time": 90_000, "resolution_time": 600_000,
            "first_contact_resolution": 0.75, "sla_attainment": null, "csat": 0.5,
        },
        "overview&time_zone=Asia/Tokyo": {"created": 4},
        "overview&tag=refund&channel=email": {"created": 1},
        "overview&tag=": {"created": 1, "resolved": 2},
        "queues": {
            "answered": 3, "service_level": 0.6667, "average_wait": 50_000, "wait_p90": 120_000,
            "longest_wait": 120_000, "handle_time": 550_000, "resolution_rate": 1,
        },
        "agents": {"median_first_response_time": 60_000},
        "teams&team=front": {"resolved": 3, "first_response_time": 45_000, "csat": 1},
        "satisfaction": {"ratings": 2, "nps": 33.3333, "promoters": 2, "detractors": 1, "negative_comments": 1},
        "business": {
            "conversion_rate": 0.6667, "orders": 3, "revenue.EUR": 120, "revenue.JPY": 3_000, "recovered_carts": 1,
            "lost_carts": 1, "lost_cart_value": 40.5, "cost": 20, "cost_per_contact": 6.6667, "return_on_investment": 5,
        },
    });
    assert_totals(&fixture, expected).await;

    let report = fixture.get("summary?by=agent").await;
    assert_eq!(report["rows"][1]["label"], "bert");
    assert_values(&report, "/rows/1/values", &json!({"resolved": 1, "csat": 0}));
    assert_values(
        &report,
        "/current/series/0/values",
        &json!({"created": 2, "resolved": 3}),
    );
    assert_values(&report, "/previous/totals", &json!({"created": 1, "resolved": 0}));

    let (from_ms, until_ms) = (fixture.day_ms, fixture.day_ms + 2 * DAY_MS);
    let kpis = fixture
        .rig
        .get(
            &format!("/v1/reports?from_ms={from_ms}&until_ms={until_ms}"),
            &supervisor(),
        )
        .await
        .ok();
    let kpis = &kpis["rows"][0];
    let same = json!({"queues": {
        "answered": kpis["answered"], "service_level": kpis["service_level"], "first_response_time": kpis["first_reply_ms"],
        "average_wait": kpis["average_speed_of_answer_ms"], "resolution_time": kpis["full_resolution_ms"],
    }});
    assert_totals(&fixture, same).await;
}

#[tokio::test]
async fn chats_count_for_bots_and_slas_but_spam_and_duplicates_do_not() {
    let fixture = Fixture::new().await;
    fixture.add_chats().await;
    let expected = json!({
        "overview": {"created": 5, "resolved": 2, "unresolved": 2},
        "queues": {"answered": 2, "abandoned": 1, "service_level": 0.5},
        "workload": {"offer_acceptance": 1},
        "bots": {"bot_conversations": 2, "bot_resolved": 1, "bot_handoffs": 1, "bot_resolution_rate": 0.5, "bot_csat": 1},
        format!("agents&agent={AIKO}"): {"answered": 2, "transferred": 1, "resolved": 1},
        "sla": {"sla_breached": 1, "sla_first_response": 0.5},
        // The breach happened before the chat was assigned.
        format!("sla&agent={AIKO}"): {"sla_met": 1, "sla_breached": 0, "sla_first_response": 1, "sla_resolution": 1},
    });
    assert_totals(&fixture, expected).await;
}

#[tokio::test]
async fn all_conversations_share_the_fixed_costs() {
    let fixture = Fixture::new().await;
    fixture.add_history().await;
    fixture
        .rig
        .resource("costs", "default", json!({"currency": "EUR", "per_month": 900}))
        .await
        .ok();
    let day: jiff::civil::Date = date(fixture.day_ms).parse().unwrap();
    let path = format!("/v1/reports/summary?report=business&channel=email&from={day}&to={day}");
    // The email is one of that day's two conversations.
    let cost = (450.0 / f64::from(day.days_in_month()) * 10_000.0).round() / 10_000.0;
    assert_values(
        &fixture.rig.get(&path, &supervisor()).await.ok(),
        "/current/totals",
        &json!({"cost": cost}),
    );
}

#[tokio::test]
async fn fixed_costs_accrue_evenly_with_or_without_conversations() {
    let fixture = Fixture::new().await;
    fixture.add_history().await;
    fixture
        .rig
        .resource("costs", "default", json!({"currency": "EUR", "per_month": 900}))
        .await
        .ok();
    let path = "/v1/reports/summary?report=business&from=2024-06-01&to=2024-06-30";
    let empty = fixture.rig.get(path, &supervisor()).await.ok();
    let expected = json!({"cost": 900, "cost_per_contact": null, "return_on_investment": -1});
    assert_values(&empty, "/current/totals", &expected);
    assert_values(&empty, "/current/series/0/values", &json!({"cost": 30}));

    // The first day has twice as many conversations as the second.
    let report = fixture.get("summary?report=business").await;
    let column = items(&report["metrics"])
        .iter()
        .position(|metric| metric["key"] == "cost")
        .unwrap();
    for point in items(&report["current"]["series"]) {
        let cost = point["values"][column]["value"].as_f64().unwrap();
        assert!((29.0..33.0).contains(&cost), "{cost}");
    }
}

#[tokio::test]
async fn resolving_without_a_reply_counts_as_resolved() {
    let fixture = Fixture::new().await;
    let path = format!("/v1/conversations/{}", fixture.rig.waiting_conversation().await);
    fixture
        .rig
        .call("PATCH", &path, &supervisor(), json!({"status": "resolved"}))
        .await
        .ok();
    assert_totals(
        &fixture,
        json!({"overview": {"created": 1, "resolved": 1}, "queues": {"answered": 0}}),
    )
    .await;
}

#[tokio::test]
async fn a_merged_conversation_is_still_a_repeat_contact() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    let rig = &fixture.rig;
    let assert_overview = async |created: u64, rate: f64| {
        let values = json!({"created": created, "resolved": 1, "first_contact_resolution": rate});
        assert_totals(&fixture, json!({"overview": values})).await;
    };
    let first = format!("/v1/conversations/{}", fixture.start("ann").await);
    let resolve = json!({"status": "resolved"});
    rig.call("PATCH", &first, &sue, resolve).await.ok();
    // The target belongs to another customer, so that it is not a repeat contact itself.
    let merge = format!("/v1/conversations/{}/merge", fixture.start("bob").await);
    assert_overview(2, 1.0).await;

    // Nobody answers the repeat contact, so it has no results of its own.
    let repeat = fixture.start("ann").await;
    assert_overview(3, 0.0).await;
    rig.post(&merge, &sue, json!({"source": repeat})).await.ok();
    assert_overview(2, 0.0).await;
}

#[tokio::test]
async fn reports_follow_archiving_edits_merges_and_erasure() {
    let fixture = Fixture::new().await;
    let (rig, bob, sue) = (&fixture.rig, fixture.add_history().await, supervisor());
    let route = "summary?report=satisfaction&by=topic";
    let before = fixture.get(route).await;
    rig.archive_now().await;
    rig.node.set_indexer(engine::index::Indexer::in_memory());
    assert_eq!(fixture.get(route).await, before);

    rig.resource("tag", "late", json!({})).await.ok();
    rig.call(
        "PATCH",
        &format!("/v1/conversations/{bob}/tags"),
        &sue,
        json!({"add": ["late"]}),
    )
    .await
    .ok();
    assert_totals(
        &fixture,
        json!({"satisfaction&tag=late": {"comments": 1}, "satisfaction": {"ratings": 2}}),
    )
    .await;
    rig.post("/v1/contacts/bob/merge", &sue, json!({"merged_id": "cy"}))
        .await
        .ok();
    assert_totals(&fixture, json!({"overview": {"first_contact_resolution": 0.5}})).await;
    rig.call("DELETE", "/v1/contacts/ann", &sue, json!(null)).await.ok();
    assert_totals(&fixture, json!({"overview": {"created": 1}, "business": {"orders": 0}})).await;
}

#[tokio::test]
async fn csv_has_labels_local_dates_and_no_formulas() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    fixture.add_history().await;
    let rows = fixture.get_as(&sue, "summary?by=topic&format=csv").await.text;
    let lines: Vec<&str> = rows.split_terminator("\r\n").collect();
    assert!(
        lines[0].starts_with("\u{feff}Topic,New conversations,Resolved,Unresolved,First response time,"),
        "{rows}"
    );
    assert_eq!(lines[1], "'=1+1,1,1,0,0:00:30,0:05:00,100%,,,,2,0,0%");
    assert_eq!(lines[5..], ["Total,3,4,0,0:01:30,0:10:00,75%,,50%,,2,0,0%"]);

    let series = fixture
        .get_as(&sue, "summary?format=series_csv&language=ja&time_zone=Asia/Tokyo")
        .await
        .text;
    assert!(series.starts_with("\u{feff}日付 (Asia/Tokyo),新規の会話,"), "{series}");
    assert!(series.contains(&format!("\n{},3,", date(fixture.day_ms))), "{series}");
}

#[tokio::test]
async fn hourly_csv_distinguishes_the_hour_that_repeats() {
    let fixture = Fixture::new().await;
    let times = async |day: &str| {
        let route = format!("/v1/reports/summary?format=series_csv&time_zone=America/New_York&from={day}&to={day}");
        let csv = fixture.rig.get(&route, &supervisor()).await.text;
        let rows = csv.lines().filter(|row| row.starts_with(day));
        Vec::from_iter(rows.map(|row| row.split([' ', ',']).nth(1).unwrap().to_owned()))
    };
    let long_day = times("2025-11-02").await;
    assert_eq!(long_day.len(), 25);
    assert_eq!(
        long_day[..4],
        ["00:00-04:00", "01:00-04:00", "01:00-05:00", "02:00-05:00"]
    );
    assert_eq!(times("2025-11-03").await[..2], ["00:00", "01:00"]);
}

#[tokio::test]
async fn invalid_parameters_are_rejected() {
    let (fixture, sue) = (Fixture::new().await, supervisor());
    for route in [
        "summary?time_zone=Europe/Nowhere",
        "summary?report=workload&by=tag",
        "conversations?metric=nps",
        "agent-intervals?metric=online_time",
        "agent-intervals?report=workload&metric=created",
        "agent-intervals?report=workload&metric=online_time&cursor=x",
        "agent-intervals?report=workload&metric=busy_time&by_status=true",
        "conversations?metric=created&point=2",
        "conversations?metric=created&previous=true&compare=none",
    ] {
        assert_eq!(
            fixture.get_as(&sue, route).await.problem(),
            (400, "bad_parameter"),
            "{route}"
        );
    }
    for to in ["2025-01-31", "2025-02-30", "2045-01-01", "9999-12-31"] {
        let response = fixture
            .rig
            .get(&format!("/v1/reports/summary?from=2025-02-01&to={to}"), &sue)
            .await;
        assert_eq!(response.problem(), (400, "bad_parameter"), "{to}");
    }
}
