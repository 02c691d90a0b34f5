//! Adherence from the presence history of the routing state.

use std::sync::atomic::Ordering;

use jiff::tz::TimeZone;
use protocol::access::Permission::WorkforceRead;
use routing::command::{Command, PresenceChange};
use routing::ids::AgentId;
use routing::view::Presence;
use runtime::clock::now_ms;
use serde_json::json;
use testing::{AIKO, BERT, OWN_TENANT, SUE};

use super::fixture::{Fixture, HOUR_MS, at, column, day, publish_shifts, shift};
use crate::adherence::imported::expire;
use crate::period::date_at;

fn set_presence(Fixture { node }: &Fixture, agent: AgentId, at_ms: u64, presence: Presence) {
    let next_index = node.node.state.read().index() + 1;
    node.node.began_ms.store(at_ms - next_index, Ordering::Relaxed);
    let command = match presence {
        Presence::Available => Command::SignIn {
            agent,
            presence: PresenceChange::Available,
        },
        Presence::Away(reason) => Command::SetPresence {
            agent,
            presence: PresenceChange::Away(reason),
        },
        _ => Command::SignOut { agent },
    };
    node.run(OWN_TENANT, command);
}

#[tokio::test]
async fn report_of_a_night_shift_matches_a_hand_calculation() {
    let fixture = Fixture::new().await;
    publish_shifts(
        &fixture.node,
        day(0),
        vec![shift(AIKO, at(0, 21)), shift(BERT, at(2, 9))],
    )
    .await;
    // Aiko is an hour late, skips all breaks, and leaves half an hour early.
    set_presence(&fixture, AIKO, at(0, 0), Presence::Offline);
    set_presence(&fixture, AIKO, at(0, 22), Presence::Available);
    set_presence(&fixture, AIKO, at(1, 5), Presence::Away("=Lunch".to_owned()));
    let period = format!("from={}&to={}", day(0), day(6));
    let query = format!("{period}&agent={AIKO}");

    let report = fixture.get(&format!("adherence?{query}")).await;
    let minutes = ["scheduled_ms", "adherent_ms", "scheduled_work_ms", "worked_ms"]
        .map(|name| report["totals"][name].as_u64().unwrap() / 60_000);
    assert_eq!(minutes, [510, 360, 450, 420]);
    let csv = fixture
        .call("GET", &format!("adherence?{query}&format=csv"), json!({}))
        .await
        .text;
    let expected = [
        format!("2024-03-04,{AIKO},aiko,10800,6300,9900,7200,0.5833,0.7273"),
        format!("2024-03-05,{AIKO},aiko,19800,15300,17100,18000,0.7727,1.0526"),
    ];
    assert_eq!(Vec::from_iter(csv.lines().skip(1)), expected);
    let in_tokyo = fixture.get(&format!("adherence?{query}&time_zone=Asia/Tokyo")).await;
    assert_eq!(in_tokyo["days"], json!({"2024-03-05": report["totals"]}));
    let csv = fixture
        .call("GET", &format!("adherence/intervals?{query}&format=csv"), json!({}))
        .await
        .text;
    assert!(
        csv.ends_with("2024-03-05T05:00:00Z,2024-03-05T05:30:00Z,1800,work,away,'=Lunch,false\n"),
        "{csv}"
    );

    assert_eq!(
        column(&fixture.get(&format!("adherence?{period}")).await["agents"], "name"),
        json!(["aiko", "bert"])
    );
    fixture
        .node
        .resource("team", "care", json!({"queues": [testing::QUEUE]}))
        .await
        .ok();
    let key = fixture.node.api_key_in(OWN_TENANT, &[WorkforceRead], &["care"]).await;
    assert_eq!(
        fixture
            .node
            .get(&format!("/v1/workforce/adherence?{period}"), &key)
            .await
            .ok(),
        report
    );
}

#[tokio::test]
async fn imported_statuses_replace_recorded_ones_until_they_are_replaced_or_expire() {
    let fixture = Fixture::new().await;
    publish_shifts(&fixture.node, day(0), vec![shift(AIKO, at(0, 21))]).await;
    set_presence(&fixture, AIKO, at(0, 0), Presence::Offline);
    set_presence(&fixture, AIKO, at(1, 2), Presence::Available);
    set_presence(&fixture, AIKO, at(1, 5), Presence::Offline);
    let import = async |periods: &[(AgentId, &str, u64, u64)]| {
        let periods = Vec::from_iter(periods.iter().map(|(agent, status, start_ms, end_ms)| {
            json!({"agent": agent, "status": status, "start_ms": start_ms, "end_ms": end_ms})
        }));
        let request = json!({"from": day(0), "to": day(1), "periods": periods});
        fixture.call("POST", "adherence/import", request).await
    };
    let hours_worked = async |zone: &str| {
        let path = format!("adherence?from={}&to={}&time_zone={zone}", day(0), day(6));
        fixture.get(&path).await["totals"]["worked_ms"].as_u64().unwrap() / HOUR_MS
    };
    assert_eq!(hours_worked("UTC").await, 3);

    // Four more hours across midnight, and one less within the recorded ones.
    let periods = [
        (AIKO, "away", at(1, 3), at(1, 4)),
        (AIKO, "available", at(0, 21), at(1, 1)),
    ];
    import(&periods).await.ok();
    assert_eq!([hours_worked("UTC").await, hours_worked("Asia/Tokyo").await], [6, 6]);
    fixture.assert_audited(&["import_statuses"]).await;
    for invalid in [
        (AgentId(999), "away", at(0, 1), at(0, 2)),
        (AIKO, "away", at(0, 2), at(0, 2)),
        (AIKO, "away", at(1, 23), at(2, 1)),
    ] {
        assert_eq!(import(&[invalid]).await.problem(), (422, "invalid_value"));
    }
    expire(&fixture.node.state, OWN_TENANT, at(1, 12)).await.unwrap();
    assert_eq!(hours_worked("UTC").await, 3);
    import(&periods[1..]).await.ok();
    assert_eq!(hours_worked("UTC").await, 7);
    import(&[]).await.ok();
    assert_eq!(hours_worked("UTC").await, 3);

    *fixture.node.node.older_version.lock() = Some(1);
    assert_eq!(import(&periods).await.problem(), (409, "feature_not_enabled"));
}

#[tokio::test]
async fn live_adherence_lists_absent_and_early_agents() {
    let (fixture, start_ms) = (Fixture::new().await, now_ms() - HOUR_MS);
    let shifts = vec![
        shift(AIKO, start_ms),
        shift(BERT, start_ms),
        shift(SUE, start_ms + 3 * HOUR_MS),
    ];
    publish_shifts(&fixture.node, date_at(start_ms, &TimeZone::UTC), shifts).await;
    for agent in [AIKO, BERT, SUE] {
        set_presence(&fixture, agent, start_ms - HOUR_MS, Presence::Offline);
    }
    for agent in [AIKO, SUE] {
        set_presence(&fixture, agent, start_ms + 5, Presence::Available);
    }
    let live = fixture.get("adherence/live").await;
    assert_eq!(json!([live["on_shift"], live["adherent"]]), json!([2, 1]));
    let expected = json!([
        {"agent": BERT, "name": "bert", "scheduled": "work", "presence": "offline", "since_ms": start_ms},
        {"agent": SUE, "name": "sue", "scheduled": "off", "presence": "available", "since_ms": start_ms + 5},
    ]);
    assert_eq!(live["deviations"], expected);
}
