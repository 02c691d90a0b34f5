//! Tests of elapsed-time rules that count business hours.

use routing::command::Command;
use routing::ids::CalendarId;
use routing::platform::automation::AutomationCommand;

use super::*;
use crate::tests::rig;

const HOUR_MS: u64 = 3_600_000;
const WEEK_MS: u64 = 7 * 24 * HOUR_MS;
const OFFICE: CalendarId = CalendarId(7);

/// Saves a calendar that is open from 09:00 to 17:00 in Tokyo on weekdays, which is 00:00 to 08:00 UTC.
async fn put_office_hours(rig: &TestNode) {
    let weekly = (1..=5).map(|weekday| json!({"weekday": weekday, "from_minute": 540, "to_minute": 1_020}));
    let calendar = json!({"name": "office", "time_zone": "Asia/Tokyo", "weekly": Value::from_iter(weekly)});
    rig.admin("PUT", &admin_path(&format!("calendars/{OFFICE}")), Some(calendar))
        .await
        .ok();
}

fn four_hours(calendar: Option<CalendarId>) -> Value {
    let mut trigger = json!({"type": "elapsed", "since": "customer_message", "after_ms": 4 * HOUR_MS});
    if let Some(calendar) = calendar {
        trigger["calendar"] = json!(calendar);
    }
    trigger
}

#[tokio::test]
async fn business_hours_pause_over_the_weekend() {
    let rig = rig().await;
    // Unix time began on a Thursday. The week is in the past, so that a dry run sees all of it.
    let friday_ms = (runtime::clock::now_ms() / WEEK_MS - 2) * WEEK_MS + 24 * HOUR_MS;
    let monday_ms = friday_ms + 72 * HOUR_MS;
    rig.node.began_ms.store(friday_ms + 7 * HOUR_MS, Ordering::Relaxed);
    put_office_hours(&rig).await;
    put_rule(&rig, "business", four_hours(Some(OFFICE)), json!([note("business")])).await;
    put_rule(&rig, "always", four_hours(None), json!([note("always")])).await;
    let (id, _) = rig.assigned_conversation().await;
    // The customer writes on Friday, one hour before closing.
    write(&rig, &id, "hello").await;
    let notes_at = async |at_ms: u64| {
        rig.node.began_ms.store(at_ms, Ordering::Relaxed);
        // Any command moves the log's time.
        let advance = AutomationCommand::Advance(Default::default());
        rig.run(OWN_TENANT, Command::Automation(Box::new(advance)));
        settle(&rig).await;
        notes(&rig, &id).await
    };
    for at_ms in [friday_ms + 12 * HOUR_MS, monday_ms, monday_ms + 3 * HOUR_MS - 1_000] {
        assert_eq!(notes_at(at_ms).await, ["always"]);
    }
    for at_ms in [monday_ms + 3 * HOUR_MS + 1_000, monday_ms + 30 * HOUR_MS] {
        assert_eq!(notes_at(at_ms).await, ["always", "business"]);
    }

    let written_ms = {
        let state = rig.node.state.read();
        let since = routing::platform::automation::ElapsedSince::CustomerMessage;
        state
            .tenant(OWN_TENANT)
            .unwrap()
            .period_start_ms(id.parse().unwrap(), since)
            .unwrap()
    };
    let rule = definition(four_hours(Some(OFFICE)), json!([]), json!([note("business")]));
    let tried = dry_run(&rig, rule).await.ok();
    assert_eq!(tried["matches"][0]["at_ms"], written_ms + 68 * HOUR_MS, "{tried}");
}

#[tokio::test]
async fn a_rule_needs_its_calendar() {
    let rig = rig().await;
    let rule = definition(four_hours(Some(OFFICE)), json!([]), json!([note("late")]));
    let refused = rig.resource("automation_rule", "late", rule.clone()).await;
    assert_eq!(refused.problem(), (422, "invalid_value"));
    assert_eq!(refused.json["errors"][0]["pointer"], "/trigger/calendar");
    assert_eq!(dry_run(&rig, rule.clone()).await.problem(), (422, "invalid_value"));

    let without_calendar = rig.admin("GET", &admin_path("policy"), None).await.ok()["policy"].take();
    put_office_hours(&rig).await;
    rig.resource("automation_rule", "late", rule).await.ok();
    let path = admin_path(&format!("calendars/{OFFICE}"));
    assert_eq!(rig.admin("DELETE", &path, None).await.problem(), (409, "in_use"));
    let replaced = rig.admin("PUT", &admin_path("policy"), Some(without_calendar)).await;
    assert_eq!(replaced.problem(), (409, "in_use"));

    put_rule(&rig, "late", four_hours(None), json!([note("late")])).await;
    rig.admin("DELETE", &path, None).await.ok();
}
