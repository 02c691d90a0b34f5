//! Compares the backlog and the reopen rate with values that were calculated by hand.

use std::sync::atomic::Ordering;

use serde_json::json;
use testing::supervisor;

use super::fixture::{DAY_MS, Fixture, HOUR_MS, date};
use super::numbers::{assert_totals, assert_values};

async fn set_status(fixture: &Fixture, id: &str, status: &str) {
    let (path, body) = (format!("/v1/conversations/{id}"), json!({"status": status}));
    fixture.rig.call("PATCH", &path, &supervisor(), body).await.ok();
}

#[tokio::test]
async fn the_backlog_is_what_was_open_at_the_end_of_each_interval() {
    let fixture = Fixture::new().await;
    // In hours from the start of the first day, Ann's is open from -2 to 34, Bob's from 9 to 10, and Cy's from 20 to 30.
    let mut ids = Vec::new();
    for (contact, start, hours) in [("ann", 0_u64, 36_u64), ("bob", 11, 1), ("cy", 22, 10)] {
        let start_ms = fixture.day_ms - 2 * HOUR_MS + start * HOUR_MS;
        ids.push(
            fixture
                .import(contact, start_ms, [1, 2, hours * 3_600], json!({}))
                .await,
        );
    }
    // Bob's is open again from hour 44.
    set_status(&fixture, &ids[1], "open").await;

    let report = fixture.get("summary?by=agent").await;
    for (pointer, backlog) in [
        ("/previous/series/0/values", 0),
        ("/previous/totals", 1),
        ("/current/series/0/values", 2),
        ("/current/series/1/values", 1),
        ("/current/totals", 1),
        ("/rows/0/values", 1),
    ] {
        assert_values(&report, pointer, &json!({"backlog": backlog}));
    }
    let expected = json!({"overview&channel=email": {"backlog": 0}, "overview": {"reopen_rate": 0.3333}});
    assert_totals(&fixture, expected).await;

    // Nothing happens in any conversation on the third day.
    let day = date(fixture.day_ms + 2 * DAY_MS);
    let path = format!("/v1/reports/summary?from={day}&to={day}");
    let quiet = fixture.rig.get(&path, &supervisor()).await.ok();
    assert_values(&quiet, "/current/totals", &json!({"created": 0, "backlog": 1}));
}

#[tokio::test]
async fn a_reopening_counts_against_its_resolution_unless_it_is_an_undo() {
    let fixture = Fixture::new().await;
    let id = fixture.start("ann").await;
    for (minutes_later, status, resolved, rate) in [
        (0_u64, "resolved", 1, Some(0.0)),
        (1, "open", 0, None),
        (1, "resolved", 1, Some(0.0)),
        (10, "open", 1, Some(1.0)),
        (1, "resolved", 2, Some(0.5)),
    ] {
        fixture
            .rig
            .node
            .began_ms
            .fetch_add(minutes_later * 60_000, Ordering::Relaxed);
        set_status(&fixture, &id, status).await;
        let values = json!({"resolved": resolved, "reopen_rate": rate, "backlog": u8::from(status == "open")});
        assert_totals(&fixture, json!({"overview": values})).await;
    }
}
