//! Tests of settings, profiles and access to the planner's routes.

use protocol::access::Permission;
use protocol::token::Role;
use routing::command::Command;
use serde_json::json;
use testing::{AIKO, BERT, OTHER_TENANT, OWN_TENANT, QUEUE, agent, token};

use super::fixture::{Fixture, column};

#[tokio::test]
async fn settings_start_from_the_tenant_and_refuse_a_stale_change() {
    let fixture = Fixture::new().await;
    fixture
        .change_policy(|policy| policy["routing"]["time_zone"] = json!("Asia/Tokyo"))
        .await;
    let defaults = fixture.get("settings").await;
    assert_eq!(defaults["settings"]["time_zone"], "Asia/Tokyo");
    let saved = fixture
        .configure(|settings| settings["interval_minutes"] = json!(15))
        .await
        .ok();
    assert_eq!(
        fixture.call("PUT", "settings", defaults).await.problem(),
        (409, "stale_version")
    );
    assert_eq!(fixture.get("settings").await, saved);
    fixture.assert_audited(&["update_planning_settings"]).await;
}

#[tokio::test]
async fn a_workspace_that_plans_keeps_the_module() {
    let fixture = Fixture::new().await;
    fixture
        .configure(|settings| settings["interval_minutes"] = json!(15))
        .await
        .ok();
    let names = fixture.node.get("/v1/directory/names", &agent("aiko")).await.ok();
    assert_eq!(names["hidden_modules"], json!(["phone", "outbound", "quality"]));
}

#[tokio::test]
async fn invalid_settings_name_the_field() {
    let fixture = Fixture::new().await;
    for (field, value, pointer) in [
        ("/time_zone", json!("Mars/Olympus"), "/time_zone"),
        ("/interval_minutes", json!(20), "/interval_minutes"),
        ("/staffing/shrinkage", json!(1.5), "/staffing"),
        ("/staffing/what_if/absent_agents", json!(1), "/staffing/what_if"),
        (
            "/staffing/queues",
            json!([{"queue": "typo"}]),
            "/staffing/queues/0/queue",
        ),
        (
            "/contracts/0/rules/breaks/1/minutes",
            json!(7),
            "/contracts/0/rules/breaks/1/minutes",
        ),
        ("/shift_templates/0/minutes", json!(100), "/shift_templates/0"),
    ] {
        let refused = fixture
            .configure(|settings| *settings.pointer_mut(field).unwrap() = value)
            .await;
        assert_eq!(
            refused.json["errors"][0]["pointer"],
            format!("/settings{pointer}"),
            "{refused:?}"
        );
    }
}

#[tokio::test]
async fn a_template_stays_until_its_agent_is_removed() {
    let fixture = Fixture::new().await;
    for profile in [
        json!({"contract": "Other"}),
        json!({"time_zone": "Moon"}),
        json!({"preferences": {"days_off": [8]}}),
    ] {
        assert_eq!(
            fixture.set_profile(AIKO, profile).await.problem(),
            (422, "invalid_value")
        );
    }
    fixture.set_profile(BERT, json!({"shift_template": "Day"})).await.ok();
    let remove = async || {
        fixture
            .configure(|settings| settings["shift_templates"] = json!([]))
            .await
    };
    assert_eq!(remove().await.problem(), (409, "in_use"));
    fixture.node.run(OWN_TENANT, Command::RemoveAgent { agent: BERT });
    remove().await.ok();
    assert_eq!(
        column(&fixture.get("agents").await["items"], "name"),
        json!(["aiko", "sue"])
    );
    assert_eq!(
        fixture.set_profile(BERT, json!({})).await.problem(),
        (404, "unknown_agent")
    );
    let stored = crate::settings::profile(&fixture.node.state, OWN_TENANT, BERT).await;
    assert_eq!(stored.unwrap().shift_template, None);
    fixture.assert_audited(&["update_planning_profiles"]).await;
}

#[tokio::test]
async fn plans_are_hidden_from_agents_teams_and_other_tenants() {
    let fixture = Fixture::with_history().await;
    let (node, path) = (
        &fixture.node,
        format!("/v1/workforce/forecasts/{}", fixture.forecast(1).await.0),
    );
    node.resource("team", "front", json!({"queues": [QUEUE]})).await.ok();
    let limited = node
        .api_key_in(OWN_TENANT, &[Permission::WorkforceRead], &["front"])
        .await;
    for (caller, status) in [
        (agent("aiko"), 403),
        (limited, 403),
        (token(OTHER_TENANT, Role::Supervisor, "sue"), 404),
    ] {
        assert_eq!(node.get(&path, &caller).await.status, status);
    }
    let reader = node.api_key(&[Permission::WorkforceRead]).await;
    node.get(&path, &reader).await.ok();
    assert_eq!(node.call("DELETE", &path, &reader, json!({})).await.status, 403);
}
