//! Tests of history, adjustments and forecasts.

use std::sync::atomic::Ordering;

use jiff::tz::TimeZone;
use routing::command::{Command, Principal};
use routing::ids::CalendarId;
use routing::settings::resources::{ResourceChange, ResourceContent, ResourceId};
use serde_json::{Value, json};
use testing::{API_KEY, OWN_TENANT, QUEUE, TestNode};

use super::fixture::{Fixture, at, column, day};
use crate::forecasts::tracking;
use crate::period::Period;
use crate::scenario::PlanningScenario;
use crate::workspace::Workspace;

/// Records a chat that took five minutes.
async fn record_chat(Fixture { node }: &Fixture, start_ms: u64) {
    node.node.began_ms.store(at(30, 0), Ordering::Relaxed);
    let line = json!({
        "external_id": start_ms.to_string(), "contact": {"id": "ann"}, "queue": "support", "agent": "aiko",
        "channel": "web_chat", "started_at_ms": start_ms, "assigned_at_ms": start_ms, "closed_at_ms": start_ms + 300_000,
        "messages": [{"author": "agent", "at_ms": start_ms + 1_000, "text": "Hello"}],
    });
    let request = TestNode::request(
        "POST",
        &protocol::import::path(OWN_TENANT),
        Some(API_KEY),
        Some(line.to_string()),
    );
    let report = TestNode::send(&node.admin, request).await.ok();
    assert_eq!(report["results"][0]["status"], "imported", "{report}");
}

async fn daily(fixture: &Fixture, field: &str) -> Value {
    let history = fixture.get(&format!("history?from={}&to={}", day(-40), day(0))).await;
    column(&history["series"][0]["days"], field)
}

fn totals(forecast: &Value) -> Vec<f64> {
    let days = forecast["series"][0]["days"].as_array().unwrap();
    days.iter()
        .map(|day| day["contacts"]["expected"].as_f64().unwrap().round())
        .collect()
}

async fn adjust(fixture: &Fixture, adjustments: Value, sends: Value) {
    let body = json!({"version": 0, "adjustments": adjustments, "campaign_sends": sends});
    fixture.call("PUT", "adjustments", body).await.ok();
}

#[tokio::test]
async fn an_import_replaces_only_the_period_that_it_covers() {
    let fixture = Fixture::new().await;
    for offset in [-30, -3, -1] {
        record_chat(&fixture, at(offset, 10)).await;
    }
    fixture.import(-4..-1, "web_chat", 10).await.ok();
    for _ in 0..2 {
        assert_eq!(
            fixture.import(-2..-1, "web_chat", 5).await.ok()["series"][0]["contacts"],
            100
        );
    }
    assert_eq!(daily(&fixture, "contacts").await, json!([1, 40, 40, 20, 1]));
    assert_eq!(
        daily(&fixture, "handle_seconds").await,
        json!([300.0, 600.0, 600.0, 600.0, 300.0])
    );
    fixture.call("DELETE", "history/import", json!({})).await.ok();
    assert_eq!(daily(&fixture, "contacts").await, json!([1, 1, 1]));
    fixture
        .assert_audited(&["import_volume_history", "delete_volume_history"])
        .await;
}

#[tokio::test]
async fn a_mistyped_year_keeps_other_history() {
    let fixture = Fixture::new().await;
    record_chat(&fixture, at(-30, 10)).await;
    fixture.import(-4..-2, "web_chat", 10).await.ok();
    let file = |year: u16| {
        let csv = format!("start,contacts\n2024-03-03 10:00,7\n{year}-03-03 10:30,2\n");
        json!({"csv": csv, "queue": "support", "channel": "web_chat"})
    };
    let refused = fixture.call("POST", "history/import", file(2094)).await;
    assert_eq!(refused.problem(), (422, "invalid_csv"));
    assert!(
        refused.text.contains("2094-03-03, which is in the future"),
        "{refused:?}"
    );
    fixture.call("POST", "history/import", file(2014)).await.ok();
    assert_eq!(daily(&fixture, "contacts").await, json!([1, 40, 40, 7]));
}

#[tokio::test]
async fn a_bad_file_imports_nothing() {
    let fixture = Fixture::new().await;
    for (row, code, hint) in [
        ("support,many", "invalid_csv", "line 3"),
        ("typo,1", "unknown_name", "`typo`"),
    ] {
        let csv = format!("start,queue,contacts\n2024-03-01 10:00,support,4\n2024-03-01 10:30,{row}\n");
        let refused = fixture.call("POST", "history/import", json!({"csv": csv})).await;
        assert!(
            refused.problem() == (422, code) && refused.text.contains(hint),
            "{refused:?}"
        );
    }
    assert_eq!(fixture.get("history/import").await["series"], json!([]));
}

#[tokio::test]
async fn a_series_with_too_little_history_is_reported() {
    let fixture = Fixture::with_history().await;
    fixture.import(-3..0, "voice", 1).await.ok();
    let (_, forecast) = fixture.forecast(1).await;
    assert_eq!(column(&forecast["series"], "channel"), json!(["web_chat"]));
    assert_eq!(column(&forecast["warnings"], "channel"), json!(["voice"]));
    let job = fixture
        .job("forecasts", json!({"start": day(0), "days": 1, "history": "recorded"}))
        .await;
    assert_eq!(job["error"]["code"], "too_little_history");
}

#[tokio::test]
async fn the_time_since_an_import_does_not_count_as_no_volume() {
    let fixture = Fixture::new().await;
    fixture.import(-60..-35, "web_chat", 10).await.ok();
    assert_eq!(totals(&fixture.forecast(1).await.1), [40.0]);
}

#[tokio::test]
async fn holidays_exclusions_and_overrides_follow_a_renamed_queue() {
    let fixture = Fixture::new().await;
    fixture.import(-35..-14, "web_chat", 10).await.ok();
    fixture.import(-14..0, "web_chat", 90).await.ok();
    let adjustments = json!([
        {"kind": "exclude", "from": day(-14), "to": day(-1), "queue": "support"},
        {"kind": "override", "from": day(2), "to": day(2), "queue": "support", "contacts": 100},
    ]);
    adjust(&fixture, adjustments, json!([])).await;
    let (before, _) = fixture.forecast(1).await;
    let weekly =
        Vec::from_iter((1..=7).map(|weekday| json!({"weekday": weekday, "from_minute": 540, "to_minute": 1020})));
    let holiday = json!({"date": day(1), "name": "Founders' Day", "hours": []});
    let calendar = json!({"name": "office", "time_zone": "UTC", "weekly": weekly, "exceptions": [holiday]});
    let change = |policy: &mut Value| {
        policy["calendars"][CalendarId(1).to_string()] = calendar;
        policy["queues"][QUEUE.to_string()] = json!({"name": "help", "calendar": CalendarId(1)});
    };
    fixture.change_policy(change).await;
    assert_eq!(totals(&fixture.forecast(3).await.1), [40.0, 0.0, 100.0]);
    assert_eq!(
        fixture.get(&format!("forecasts/{before}")).await["series"][0]["queue"],
        "help"
    );
    fixture.assert_audited(&["update_forecast_adjustments"]).await;
}

#[tokio::test]
async fn a_campaign_adds_its_expected_replies() {
    let fixture = Fixture::new().await;
    fixture.import(-21..0, "sms", 10).await.ok();
    for channel in ["sms", "line"] {
        let campaign = json!({"account": channel, "text": "Sale", "time_zone": "UTC", "queue": QUEUE});
        let changes =
            [("channel", json!({"channel": channel})), ("campaign", campaign)].map(|(kind, body)| ResourceChange {
                resource: ResourceId {
                    kind: kind.to_owned(),
                    name: channel.to_owned(),
                },
                expected: None,
                content: Some(ResourceContent {
                    body: body.to_string().into(),
                    needs: Vec::new(),
                }),
            });
        let by = Principal::Admin("ops".to_owned());
        fixture.node.run(
            OWN_TENANT,
            Command::ChangeResources {
                changes: changes.into(),
                by,
                note: String::new(),
            },
        );
    }
    assert_eq!(fixture.get("choices").await["campaigns"], json!(["line", "sms"]));
    let sends = ["sms", "sms", "line"].map(|name| json!({"campaign": name, "date": day(1), "recipients": 300}));
    adjust(&fixture, json!([]), json!(sends)).await;
    let (_, forecast) = fixture.forecast(3).await;
    assert_eq!(totals(&forecast), [40.0, 100.0, 40.0]);
    assert_eq!(
        column(&forecast["warnings"], "kind"),
        json!(["campaign_without_history"])
    );
}

#[tokio::test]
async fn intervals_span_stored_weeks_and_a_daylight_saving_day() {
    let fixture = Fixture::with_history().await;
    fixture
        .configure(|settings| settings["time_zone"] = json!("America/New_York"))
        .await
        .ok();
    let (id, _) = fixture.forecast(10).await;
    let path = |to| format!("forecasts/{id}/intervals?from={}&to={}", day(6), day(to));
    let starts = column(&fixture.get(&path(7)).await["series"][0]["intervals"], "start_ms");
    assert_eq!(starts, Value::from_iter((at(6, 5)..at(8, 4)).step_by(1_800_000)));
    assert_eq!(
        fixture.call("GET", &path(5), json!({})).await.problem(),
        (400, "bad_parameter")
    );
}

#[tokio::test]
async fn actual_traffic_gives_accuracy_and_a_reforecast() {
    let fixture = Fixture::with_history().await;
    let (id, _) = fixture.forecast(7).await;
    fixture.import(0..1, "web_chat", 20).await.ok();
    let tracked = fixture.get(&format!("forecasts/{id}/accuracy")).await;
    assert_eq!(tracked["series"][0]["accuracy"]["bias"], -0.5, "{tracked}");

    let workspace = Workspace::load(&fixture.node.state, OWN_TENANT).await.unwrap();
    let today = &tracking::intraday(&workspace, &id, TimeZone::UTC, at(0, 11))
        .await
        .unwrap()[0]
        .reforecast;
    assert_eq!((today.actual_so_far, today.intervals[0].start_ms), (40.0, at(0, 11)));
    assert!(today.factor > 1.0, "{today:?}");
    let scenario: PlanningScenario = serde_json::from_value(json!({"reforecast": true})).unwrap();
    let period = Period::between(day(0), day(0), 1, TimeZone::UTC).unwrap();
    let input = scenario.input(&workspace, &id, &period, at(0, 11)).await.unwrap();
    assert_eq!(input.demand.series[0].volume[22], today.intervals[0].contacts.expected);
    assert_eq!(
        fixture.get(&format!("forecasts/{id}/intraday")).await["series"],
        json!([])
    );
}
