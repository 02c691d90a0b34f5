//! Tests of editing and publishing schedules.

use engine::notifications::{NotificationKind, OUTBOX, Recipients};
use engine::service::records::{Batch, KeyRange};
use planning::schedule::{ScheduleRule, Shift};
use routing::command::Command;
use routing::ids::AgentId;
use serde_json::{Value, json};
use testing::{AIKO, BERT, OWN_TENANT, TestResponse};

use super::fixture::{Fixture, at, column, day, publish_shifts, shift, store_schedule};
use crate::catalog::PlanSummary;
use crate::published;
use crate::schedules::reassign;
use crate::time_off::{TIME_OFF, time_key};

async fn draft(fixture: &Fixture, id: &str, offset: i32, shifts: &[Shift]) -> Value {
    store_schedule(
        &fixture.node,
        PlanSummary::new(id, "", day(offset), 7, "UTC".to_owned()),
        shifts.to_vec(),
    )
    .await;
    fixture.get(&format!("schedules/{id}")).await
}

fn path(view: &Value) -> String {
    format!("schedules/{}", view["summary"]["id"].as_str().unwrap())
}

async fn edit(fixture: &Fixture, view: &Value, mut changes: Value) -> TestResponse {
    changes["version"] = view["version"].clone();
    fixture.call("PATCH", &path(view), changes).await
}

async fn publish(fixture: &Fixture, view: &Value, allow_violations: bool) -> TestResponse {
    let body = json!({"version": view["version"], "allow_violations": allow_violations});
    fixture.call("POST", &format!("{}/publish", path(view)), body).await
}

async fn visible(fixture: &Fixture) -> Vec<Shift> {
    published::shifts(&fixture.node.state, OWN_TENANT, at(0, 0), at(14, 0))
        .await
        .unwrap()
}

#[tokio::test]
async fn agents_see_an_edit_only_once_it_is_published() {
    let fixture = Fixture::new().await;
    let (early, late) = ([shift(AIKO, at(0, 6))], [shift(AIKO, at(0, 12))]);
    let first = draft(&fixture, "a", 0, &early).await;
    assert_eq!(visible(&fixture).await, []);
    publish(&fixture, &first, false).await.ok();
    let change = json!({"remove": [{"agent": AIKO, "start_ms": at(0, 6)}], "add": late});
    let second = edit(&fixture, &first, change).await.ok();
    assert_eq!(second, fixture.get("schedules/a").await);
    assert_eq!(second["has_unpublished_changes"], true);
    assert_eq!(publish(&fixture, &first, false).await.problem(), (409, "stale_version"));
    assert_eq!(visible(&fixture).await, early);
    assert_eq!(
        publish(&fixture, &second, false).await.ok(),
        fixture.get("schedules/a").await
    );
    assert_eq!(visible(&fixture).await, late);

    assert_eq!(
        fixture.call("DELETE", "schedules/a", json!({})).await.problem(),
        (409, "in_use")
    );
    fixture.call("POST", "schedules/a/unpublish", json!({})).await.ok();
    assert_eq!(visible(&fixture).await, []);
    fixture
        .assert_audited(&["edit_schedule", "publish_schedule", "unpublish_schedule"])
        .await;
}

#[tokio::test]
async fn publishing_notifies_only_the_agents_whose_shifts_changed() {
    let fixture = Fixture::new().await;
    let store = fixture.node.state.records(OWN_TENANT);
    let notified = async || {
        let mut all = store.all(OUTBOX, KeyRange::all()).await.unwrap();
        let record = all.pop().unwrap();
        assert!(all.is_empty() && record.value.kind == NotificationKind::ScheduleChanged);
        store.delete(OUTBOX, &record.key).await.unwrap();
        record.value.recipients
    };
    let first = draft(&fixture, "a", 0, &[shift(AIKO, at(0, 6))]).await;
    publish(&fixture, &first, false).await.ok();
    assert_eq!(notified().await, Recipients::Agents(vec![AIKO]));
    let second = edit(&fixture, &first, json!({"add": [shift(BERT, at(0, 9))]})).await;
    publish(&fixture, &second.ok(), false).await.ok();
    assert_eq!(notified().await, Recipients::Agents(vec![BERT]));
    fixture.call("POST", "schedules/a/unpublish", json!({})).await.ok();
    assert_eq!(notified().await, Recipients::Agents(vec![AIKO, BERT]));
}

#[tokio::test]
async fn one_of_two_concurrent_edits_is_refused() {
    let fixture = Fixture::new().await;
    let view = draft(&fixture, "a", 0, &[]).await;
    let add = |agent| edit(&fixture, &view, json!({"add": [shift(agent, at(0, 9))]}));
    let mut responses = <[_; 2]>::from(tokio::join!(add(AIKO), add(BERT)));
    responses.sort_by_key(|response| response.status);
    assert_eq!(responses[1].problem(), (409, "stale_version"));
    assert_eq!(fixture.get("schedules/a").await, responses[0].json);
}

#[tokio::test]
async fn an_edit_with_an_unusable_shift_changes_nothing() {
    let fixture = Fixture::new().await;
    let (view, good) = (draft(&fixture, "a", 0, &[]).await, shift(AIKO, at(0, 9)));
    for bad in [
        good.clone(),
        shift(AgentId(99), at(0, 9)),
        shift(BERT, at(30, 9)),
        Shift {
            end_ms: 0,
            ..shift(BERT, at(0, 9))
        },
        Shift {
            group: "sales".to_owned(),
            ..shift(BERT, at(0, 9))
        },
    ] {
        let refused = edit(&fixture, &view, json!({"add": [good, bad]})).await;
        assert_eq!(refused.json["errors"][0]["pointer"], "/add/1", "{bad:?}");
    }
    assert_eq!(fixture.get("schedules/a").await, view);
}

#[tokio::test]
async fn rest_after_the_previous_week_can_be_waived_but_time_off_cannot() {
    let fixture = Fixture::new().await;
    publish_shifts(&fixture.node, day(-7), vec![shift(AIKO, at(-1, 22))]).await;
    assert_eq!(
        visible(&fixture).await.len(),
        1,
        "the night shift reaches into the week"
    );
    let view = draft(&fixture, "a", 0, &[shift(AIKO, at(0, 9))]).await;
    assert_eq!(column(&view["violations"], "rule"), json!(["min_rest"]));
    let refused = publish(&fixture, &view, false).await;
    assert!(
        refused.problem() == (409, "schedule_rule_violated") && refused.text.contains("aiko"),
        "{refused:?}"
    );
    publish(&fixture, &view, true).await.ok();
    let store = fixture.node.state.records(OWN_TENANT);
    store
        .put(TIME_OFF, &time_key(at(1, 0)), &(AIKO, at(0, 12), at(1, 0)))
        .await
        .unwrap();
    assert_eq!(
        publish(&fixture, &view, true).await.problem(),
        (409, "schedule_rule_violated")
    );
}

#[tokio::test]
async fn a_day_has_one_published_schedule() {
    let fixture = Fixture::new().await;
    for (id, agent) in [("a", AIKO), ("b", BERT)] {
        publish(
            &fixture,
            &draft(&fixture, id, 0, &[shift(agent, at(0, 9))]).await,
            false,
        )
        .await
        .ok();
    }
    fixture.call("POST", "schedules/a/unpublish", json!({})).await.ok();
    assert_eq!(visible(&fixture).await, [shift(BERT, at(0, 9))]);
    assert_eq!(
        publish(&fixture, &draft(&fixture, "c", 6, &[]).await, true)
            .await
            .problem(),
        (409, "wrong_state")
    );
}

#[tokio::test]
async fn a_removed_agent_leaves_a_gap_that_a_new_one_can_fill() {
    let fixture = Fixture::new().await;
    let view = draft(&fixture, "a", 0, &[shift(BERT, at(0, 9))]).await;
    assert_eq!(
        publish(&fixture, &view, false).await.ok()["coverage"][0]["understaffed_hours"],
        160.5
    );
    fixture.node.run(OWN_TENANT, Command::RemoveAgent { agent: BERT });
    fixture.hire(100..101).await;
    let view = fixture.get("schedules/a").await;
    assert_eq!(view["coverage"][0]["understaffed_hours"], 168.0);
    assert_eq!(column(&view["agents"], "name"), json!(["agent-100", "aiko", "sue"]));
    let view = edit(&fixture, &view, json!({"add": [shift(AgentId(100), at(0, 9))]}))
        .await
        .ok();
    publish(&fixture, &view, false).await.ok();
}

#[tokio::test]
async fn a_swap_across_weeks_is_checked_as_a_whole_and_reaches_the_drafts() {
    let fixture = Fixture::new().await;
    let (state, night, morning) = (&fixture.node.state, shift(AIKO, at(6, 20)), shift(BERT, at(7, 9)));
    publish_shifts(&fixture.node, day(0), vec![night.clone()]).await;
    publish_shifts(&fixture.node, day(7), vec![morning.clone()]).await;
    let (moves, mut batch) = ([(night, Some(BERT)), (morning, Some(AIKO))], Batch::default());
    let one_way = reassign(state, OWN_TENANT, &moves[..1], &mut Batch::default()).await;
    assert_eq!(one_way.unwrap()[0].rule, ScheduleRule::MinRest);
    assert_eq!(reassign(state, OWN_TENANT, &moves, &mut batch).await, Ok(Vec::new()));
    state.records(OWN_TENANT).commit(batch).await.unwrap();
    publish(&fixture, &fixture.get(&format!("schedules/{}", day(0))).await, false)
        .await
        .ok();
    assert_eq!(visible(&fixture).await, [shift(BERT, at(6, 20)), shift(AIKO, at(7, 9))]);
}
