//! Tests of the life cycle of jobs and of the plans that they store.

use std::sync::Arc;

use engine::service::records::{Batch, KeyRange};
use routing::command::Command;
use runtime::error::EngineError;
use serde_json::{Value, json};
use testing::{OWN_TENANT, TestNode, supervisor};
use tokio::sync::Semaphore;

use super::fixture::{Fixture, column, day};
use crate::catalog::{PLANS_MAX, PlanKind, PlanSummary};
use crate::compute::Computation;
use crate::jobs::attempt::{ATTEMPTS_MAX, Attempt};
use crate::jobs::queue::UNFINISHED_MAX;

fn request() -> Value {
    json!({"start": day(0), "days": 8})
}

async fn claim(fixture: &Fixture) -> Attempt {
    Attempt::claim_next(&fixture.node.state, OWN_TENANT)
        .await
        .unwrap()
        .unwrap()
}

async fn run(attempt: Attempt) -> Result<(), &'static str> {
    let permit = Arc::new(Semaphore::new(1)).acquire_owned().await.unwrap();
    attempt
        .run(Computation::new(permit))
        .await
        .map_err(|problem| problem.code)
}

async fn stored_records(fixture: &Fixture) -> usize {
    let store = fixture.node.state.records(OWN_TENANT);
    store
        .keys(PlanKind::Forecast.contents::<()>(), KeyRange::all())
        .await
        .unwrap()
        .len()
}

#[tokio::test]
async fn a_canceled_job_stores_nothing() {
    let fixture = Fixture::with_history().await;
    let ids = [
        fixture.submit("forecasts", request()).await,
        fixture.submit("forecasts", request()).await,
    ];
    let running = claim(&fixture).await;
    for (id, status) in ids.iter().zip(["running", "queued"]) {
        assert_eq!(fixture.get(&format!("jobs/{id}")).await["status"], status);
        fixture.call("POST", &format!("jobs/{id}/cancel"), json!({})).await.ok();
    }
    assert_eq!(run(running).await, Ok(()));
    fixture.run_jobs().await;
    assert_eq!(
        column(&fixture.get("jobs").await["items"], "status"),
        json!(["canceled", "canceled"])
    );
    assert_eq!(stored_records(&fixture).await, 0);
    fixture
        .assert_audited(&["start_planning_job", "cancel_planning_job"])
        .await;
}

#[tokio::test]
async fn a_new_claim_fences_off_the_former_leader() {
    let fixture = Fixture::with_history().await;
    let id = fixture.submit("forecasts", request()).await;
    let (former, current) = (claim(&fixture).await, claim(&fixture).await);
    assert_eq!(run(former).await, Err("stale_version"));
    assert_eq!(stored_records(&fixture).await, 0);
    assert_eq!(run(current).await, Ok(()));
    let job = fixture.call("POST", &format!("jobs/{id}/cancel"), json!({})).await.ok();
    assert_eq!(
        json!([job["status"], job["attempts"], job["percent"]]),
        json!(["succeeded", 2, 100])
    );

    assert_eq!(stored_records(&fixture).await, 3);
    fixture.call("DELETE", &format!("forecasts/{id}"), json!({})).await.ok();
    assert_eq!(stored_records(&fixture).await, 0);
    fixture.assert_audited(&["delete_plan"]).await;
}

#[tokio::test]
async fn a_job_outlasts_an_outage_and_a_snapshot() {
    let fixture = Fixture::with_history().await;
    let id = fixture.submit("forecasts", request()).await;
    let attempt = claim(&fixture).await;
    *fixture.node.node.fails_with.lock() = Some(EngineError::NoLeader);
    assert_eq!(run(attempt).await, Err("no_leader"));
    let restored = Fixture::new().await;
    restored.node.node.restore_state(&fixture.node.node.save_state());
    restored.run_jobs().await;
    assert_eq!(column(&restored.get("forecasts").await["items"], "id"), json!([id]));
}

#[tokio::test]
async fn a_job_that_is_always_interrupted_fails() {
    let fixture = Fixture::with_history().await;
    let id = fixture.submit("forecasts", request()).await;
    for _ in 0..ATTEMPTS_MAX {
        claim(&fixture).await;
    }
    fixture.forecast(1).await;
    assert_eq!(fixture.get(&format!("jobs/{id}")).await["error"]["code"], "internal");
}

#[tokio::test]
async fn deleting_the_tenant_ends_its_job_and_removes_its_plans() {
    let fixture = Fixture::with_history().await;
    fixture.forecast(1).await;
    fixture.submit("forecasts", request()).await;
    let attempt = claim(&fixture).await;
    fixture.node.run(OWN_TENANT, Command::DeleteTenant);
    assert_eq!(run(attempt).await, Err("unknown_tenant"));
    fixture.node.run(
        OWN_TENANT,
        Command::PutTenant {
            name: "again".to_owned(),
        },
    );
    assert_eq!(stored_records(&fixture).await, 0);
}

#[tokio::test]
async fn a_retried_request_takes_no_second_place_in_the_queue() {
    let fixture = Fixture::new().await;
    let send = async |number: usize| {
        let mut request = TestNode::request(
            "POST",
            "/v1/workforce/forecasts",
            Some(&supervisor()),
            Some(request().to_string()),
        );
        request
            .headers_mut()
            .insert("idempotency-key", format!("7-{number}").parse().unwrap());
        TestNode::send(&fixture.node.public, request).await
    };
    for number in 0..UNFINISHED_MAX {
        let (first, second) = tokio::join!(send(number), send(number));
        assert_eq!(first.ok(), second.ok());
    }
    assert_eq!(send(UNFINISHED_MAX).await.problem(), (409, "quota_exceeded"));
}

#[tokio::test]
async fn only_a_plan_that_is_over_makes_room_for_a_new_one() {
    let fixture = Fixture::with_history().await;
    let (future, mut batch) = (day(100_000), Batch::default());
    for id in (1..PLANS_MAX).map(|number| format!("future-{number}")) {
        batch.put(
            PlanKind::Forecast.summaries(),
            &id,
            &PlanSummary::new(&id, "", future, 7, "UTC".to_owned()),
        );
    }
    let store = fixture.node.state.records(OWN_TENANT);
    store.commit(batch).await.unwrap();
    let ((first, _), (second, _)) = (fixture.forecast(1).await, fixture.forecast(1).await);
    assert_eq!(
        fixture
            .call("GET", &format!("forecasts/{first}"), json!({}))
            .await
            .status,
        404
    );
    let postpone = |plan: Option<PlanSummary>| {
        Ok(PlanSummary {
            start: future,
            ..plan.unwrap()
        })
    };
    store
        .update(PlanKind::Forecast.summaries(), &second, postpone)
        .await
        .unwrap();
    assert_eq!(
        fixture.call("POST", "forecasts", request()).await.problem(),
        (409, "quota_exceeded")
    );
}
