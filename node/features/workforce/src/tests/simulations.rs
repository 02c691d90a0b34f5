//! Tests of the way from a forecast to a staffing plan, a schedule and its predicted service.

use planning::schedule::Shift;
use routing::ids::AgentId;
use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, QUEUE};

use super::fixture::{Fixture, HOUR_MS, at, column, day};
use crate::time_off::{TIME_OFF, time_key};

/// Returns a workspace with four agents in its queue, and the ID of a forecast for eight days.
async fn workspace() -> (Fixture, String) {
    let fixture = Fixture::with_history().await;
    fixture.hire(100..103).await;
    fixture
        .configure(|settings| settings["staffing"]["sample_size"] = json!(1_000))
        .await
        .ok();
    let (forecast, _) = fixture.forecast(8).await;
    (fixture, forecast)
}

#[tokio::test]
async fn scenarios_change_the_volume_and_the_policy() {
    let (fixture, forecast) = workspace().await;
    let old = fixture.get("choices").await["policy_versions"][0]["version"].take();
    fixture
        .change_policy(|policy| {
            policy["queues"][QUEUE.to_string()] = json!({"name": "help", "sla_threshold_ms": 5_000})
        })
        .await;
    let request = |scenario: Value| json!({"forecast": forecast, "days": 1, "scenario": scenario});
    let scenario = json!({"policy_version": old, "what_if": {"volume_factor": 2}});
    let (_, busy) = fixture.create("staffing-plans", request(scenario)).await;
    assert_eq!(busy["summary"]["scenario"]["policy_version"], old);
    assert_eq!(busy["plan"]["queues"][0]["threshold_s"], 30.0);
    assert_eq!(busy["plan"]["intervals"][22]["volume"].as_f64().unwrap().round(), 20.0);
    assert_eq!(busy["plan"]["warnings"], json!([]), "the renamed queue has its agents");

    for (request, code) in [
        (request(json!({"policy_version": 999})), "unknown_version"),
        (request(json!({"what_if": {"volume_factor": -1}})), "invalid_value"),
        (json!({"forecast": forecast, "start": day(2)}), "invalid_value"),
        (json!({"forecast": "other"}), "unknown_record"),
    ] {
        assert_eq!(fixture.call("POST", "staffing-plans", request).await.problem().1, code);
    }
}

#[tokio::test]
async fn a_generated_week_follows_profiles_and_time_off() {
    let (fixture, forecast) = workspace().await;
    fixture.set_profile(AgentId(102), json!({"excluded": true})).await.ok();
    fixture
        .set_profile(AIKO, json!({"shift_template": "Day", "time_zone": "Europe/Berlin"}))
        .await
        .ok();
    let store = fixture.node.state.records(OWN_TENANT);
    store
        .put(TIME_OFF, &time_key(at(4, 0)), &(AIKO, at(0, 0), at(4, 0)))
        .await
        .unwrap();
    let (plan, staffing) = fixture
        .create("staffing-plans", json!({"forecast": forecast, "days": 8}))
        .await;
    assert_eq!(
        column(&staffing["plan"]["groups"], "agents"),
        json!([["agent-100", "agent-101", "aiko"]])
    );

    let full_time = |settings: &mut Value| settings["contracts"][0]["rules"]["min_weekly_minutes"] = json!(2_400);
    fixture.configure(full_time).await.ok();
    let request = json!({"staffing_plan": plan, "start": day(1)});
    let (id, mut schedule) = fixture.create("schedules", request.clone()).await;
    assert_eq!(schedule["violations"], json!([]));
    let mut shifts: Vec<Shift> = serde_json::from_value(schedule["shifts"].take()).unwrap();
    shifts.retain(|shift| shift.agent == AIKO.to_string());
    let fits = |shift: &Shift| shift.start_ms > at(4, 0) && shift.start_ms % (24 * HOUR_MS) == 8 * HOUR_MS;
    assert!(!shifts.is_empty() && shifts.iter().all(fits), "{shifts:?}");

    let service_level = async |absent: u32| {
        let request = json!({"schedule": id, "scenario": {"what_if": {"absent_agents": absent}}});
        let (_, prediction) = fixture.create("predictions", request).await;
        assert_eq!(prediction["schedule_version"], schedule["version"]);
        prediction["evaluation"]["service"]["service_level"]["mean"]
            .as_f64()
            .unwrap()
    };
    let (planned, short) = (service_level(0).await, service_level(2).await);
    assert!(planned > 0.7 && short < planned - 0.1, "{planned} and {short}");

    fixture
        .configure(|settings| settings["contracts"][0]["rules"]["max_days_per_week"] = json!(4))
        .await
        .ok();
    let error = fixture.job("schedules", request).await["error"].take();
    assert_eq!(error["code"], "schedule_infeasible");
    assert!(error["detail"].as_str().unwrap().contains("agent-100"), "{error}");
    assert!(error["conflicts"].to_string().contains("max_days_per_week"), "{error}");
}
