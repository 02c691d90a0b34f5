//! Tests of service level goals and SLA targets, from the policy to the reports.

use routing::ids::QueueId;
use serde_json::{Value, json};
use testing::{OWN_TENANT, QUEUE, TestResponse, supervisor};

use super::fixture::Fixture;

async fn change_policy(fixture: &Fixture, change: impl FnOnce(&mut Value)) -> TestResponse {
    let path = format!("/v1/admin/tenants/{OWN_TENANT}/policy");
    let mut policy = fixture.rig.admin("GET", &path, None).await.ok()["policy"].take();
    change(&mut policy);
    fixture.rig.admin("PUT", &path, Some(policy)).await
}

async fn set_goal(fixture: &Fixture, percent: u8) -> TestResponse {
    let queue = QUEUE.to_string();
    change_policy(fixture, |policy| {
        policy["queues"][&queue]["service_level_goal_percent"] = json!(percent)
    })
    .await
}

#[tokio::test]
async fn reports_and_the_wallboard_have_the_goal_of_their_queues() {
    let fixture = Fixture::new().await;
    fixture.add_history().await;
    let goal = async |params: &str| fixture.get(&format!("summary?report={params}")).await["service_level_goal"].take();
    assert_eq!(goal("queues").await, json!({"percent": 80, "threshold_ms": 30_000}));
    assert_eq!(goal("overview").await, Value::Null);

    let mail = json!({"name": "mail", "sla_threshold_ms": 3_600_000});
    change_policy(&fixture, |policy| policy["queues"][QueueId(77).to_string()] = mail)
        .await
        .ok();
    assert_eq!(goal("queues").await, json!({"percent": 80, "threshold_ms": null}));

    set_goal(&fixture, 90).await.ok();
    let own = json!({"percent": 90, "threshold_ms": 30_000});
    assert_eq!(goal("queues").await, Value::Null);
    assert_eq!(goal(&format!("channels&queue={QUEUE}")).await, own);
    assert_eq!(
        fixture.get("summary?report=queues").await["rows"][0]["service_level_goal"],
        own
    );
    let board = fixture.rig.get("/v1/reports/wallboard", &supervisor()).await.ok();
    assert_eq!(board["service_level_goal"], Value::Null);
    let mut queues = board["queues"].as_array().unwrap().iter();
    assert_eq!(
        queues.find(|queue| queue["name"] == "support").unwrap()["service_level_goal"],
        own
    );
}

#[tokio::test]
async fn a_goal_is_a_percentage_and_only_the_default_fits_log_version_1() {
    let fixture = Fixture::new().await;
    for percent in [0, 101] {
        let response = set_goal(&fixture, percent).await;
        assert!(
            response.status.is_client_error() && response.text.contains("service_level_goal_percent"),
            "{}",
            response.text
        );
    }
    *fixture.rig.node.older_version.lock() = Some(1);
    set_goal(&fixture, 80).await.ok();
    assert_eq!(set_goal(&fixture, 90).await.problem().1, "feature_not_enabled");
}
