//! Tests of service level goals and SLA targets, from the policy to the reports.

use std::sync::atomic::Ordering;

use routing::ids::QueueId;
use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, QUEUE, TestResponse, agent, customer, supervisor};

use super::fixture::{Fixture, items};

const MINUTE_MS: u64 = 60_000;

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

async fn set_target(fixture: &Fixture, metric: &str) -> TestResponse {
    let mut sla = json!({"name": "Standard"});
    sla[format!("{metric}_ms")] = json!(10 * MINUTE_MS);
    change_policy(fixture, |policy| policy["slas"] = json!([sla])).await
}

/// A chat whose SLA policy has one target, of ten minutes.
struct Chat {
    fixture: Fixture,
    id: String,
    path: String,
}

impl Chat {
    async fn new(metric: &str) -> Self {
        let fixture = Fixture::new().await;
        set_target(&fixture, metric).await.ok();
        fixture.rig.post("/v1/me/sign-in", &agent("aiko"), json!({})).await.ok();
        let id = fixture.start("ann").await;
        let path = format!("/v1/conversations/{id}");
        Self { fixture, id, path }
    }

    fn wait(&self, minutes: u64) {
        (self.fixture.rig.node.began_ms).fetch_add(minutes * MINUTE_MS, Ordering::Relaxed);
    }

    async fn send(&self, token: &str) {
        let (path, body) = (format!("{}/messages", self.path), json!({"body": {"text": "Hello"}}));
        self.fixture.rig.post(&path, token, body).await.ok();
    }

    async fn update(&self, body: Value) {
        self.fixture
            .rig
            .call("PATCH", &self.path, &supervisor(), body)
            .await
            .ok();
    }

    /// Returns the target as `[status, minutes until the deadline, times met, times breached]`.
    async fn target(&self) -> Value {
        let conversation = self.fixture.rig.get(&self.path, &supervisor()).await.ok();
        let (target, now_ms) = (
            &conversation["sla"]["targets"][0],
            self.fixture.rig.node.began_ms.load(Ordering::Relaxed),
        );
        let minutes = (target["due_ms"].as_u64()).map(|due_ms| due_ms.saturating_sub(now_ms) / MINUTE_MS);
        json!([target["status"], minutes, target["met"], target["breached"]])
    }

    /// Returns a metric of the SLA report by row label.
    async fn report(&self, by: &str, key: &str) -> Value {
        self.report_of("sla", by, key).await
    }

    /// Returns a metric of any report by row label.
    async fn report_of(&self, kind: &str, by: &str, key: &str) -> Value {
        let report = self.fixture.get(&format!("summary?report={kind}&by={by}")).await;
        let column = items(&report["metrics"])
            .iter()
            .position(|metric| metric["key"] == key)
            .unwrap();
        let cell = |row: &Value| {
            (
                row["label"].as_str().unwrap().to_owned(),
                row["values"][column]["value"].clone(),
            )
        };
        Value::Object(items(&report["rows"]).iter().map(cell).collect())
    }
}

#[tokio::test]
async fn only_the_reply_of_a_person_restarts_a_periodic_update() {
    let chat = Chat::new("periodic_update").await;
    assert_eq!(chat.target().await, json!([null, null, 0, 0]));
    chat.fixture.answer(&chat.id, AIKO).await;
    chat.wait(4);
    chat.send(&customer("ann")).await;
    assert_eq!(chat.target().await, json!(["active", 6, 0, 0]));
    for met in 1..=2 {
        chat.wait(5);
        chat.send(&agent("aiko")).await;
        assert_eq!(chat.target().await, json!(["active", 10, met, 0]));
    }
    assert_eq!(chat.report("agent", "sla_periodic_update").await, json!({"aiko": 1.0}));

    chat.wait(3);
    chat.update(json!({"status": "pending"})).await;
    chat.wait(30);
    chat.update(json!({"status": "open"})).await;
    assert_eq!(chat.target().await, json!(["active", 7, 2, 0]));
    chat.wait(8);
    chat.send(&agent("aiko")).await;
    assert_eq!(chat.target().await, json!(["active", 10, 2, 1]));
    chat.update(json!({"status": "resolved"})).await;
    assert_eq!(chat.target().await, json!(["missed", null, 2, 1]));
    assert_eq!(chat.report("agent", "sla_periodic_update").await, json!({"aiko": 0.0}));
    let list = chat.fixture.get("conversations?report=sla&metric=sla_breached").await;
    let target = &list["slas"][&chat.id]["targets"][0];
    assert_eq!(
        json!([target["metric"], target["breached"]]),
        json!(["periodic_update", 1])
    );
}

#[tokio::test]
async fn a_list_has_the_first_question_and_the_time_by_which_a_target_was_missed() {
    let chat = Chat::new("resolution").await;
    chat.fixture.answer(&chat.id, AIKO).await;
    chat.wait(14);
    chat.update(json!({"status": "resolved"})).await;
    chat.wait(30);
    let list = chat.fixture.get("conversations?report=sla&metric=sla_breached").await;
    assert_eq!(list["conversations"][0]["title"], "Hello", "not the agent's reply");
    let missed_by_ms = list["slas"][&chat.id]["targets"][0]["missed_by_ms"].as_u64().unwrap();
    assert_eq!(missed_by_ms / MINUTE_MS, 4);
}

#[tokio::test]
async fn each_team_has_its_own_time_and_keeps_its_result() {
    let chat = Chat::new("team_time").await;
    chat.fixture.rig.resource("team", "back", json!({})).await.ok();
    chat.fixture.answer(&chat.id, AIKO).await;
    chat.wait(20);
    assert_eq!(chat.target().await, json!([null, null, 0, 0]));
    chat.update(json!({"team": "front"})).await;
    chat.wait(11);
    chat.update(json!({"team": "back"})).await;
    assert_eq!(chat.target().await, json!(["active", 10, 0, 1]));

    chat.wait(4);
    chat.update(json!({"status": "resolved"})).await;
    assert_eq!(chat.target().await, json!(["missed", null, 1, 1]));
    chat.wait(30);
    chat.update(json!({"status": "open"})).await;
    assert_eq!(chat.target().await, json!(["active", 6, 1, 1]));
    assert_eq!(
        chat.report("team", "sla_team_time").await,
        json!({"front": 0.0, "back": 1.0})
    );
    assert_eq!(chat.report("sla", "sla_attainment").await, json!({"Standard": 0.0}));
}

#[tokio::test]
async fn results_stay_with_the_team_that_had_the_conversation() {
    let chat = Chat::new("next_response").await;
    // Aiko is in neither team, so a result can reach their rows only through the conversation's team.
    for team in ["billing", "returns"] {
        chat.fixture.rig.resource("team", team, json!({})).await.ok();
    }
    let respond_and_resolve = async |minutes: u64| {
        chat.send(&customer("ann")).await;
        chat.wait(minutes);
        chat.send(&agent("aiko")).await;
        chat.update(json!({"status": "resolved"})).await;
    };
    chat.update(json!({"team": "billing"})).await;
    chat.fixture.answer(&chat.id, AIKO).await;
    respond_and_resolve(1).await;

    // An earlier reopening would undo the closure.
    chat.wait(30);
    chat.update(json!({"status": "open"})).await;
    chat.update(json!({"team": "returns"})).await;
    respond_and_resolve(11).await;

    let first_responses = chat.report_of("teams", "team", "first_response_time").await;
    assert!(first_responses["billing"].is_number(), "{first_responses}");
    assert!(first_responses["returns"].is_null(), "{first_responses}");
    assert_eq!(
        chat.report("team", "sla_next_response").await,
        json!({"billing": 1.0, "returns": 0.0})
    );
    assert_eq!(
        chat.report_of("teams", "team", "resolved").await,
        json!({"billing": 1.0, "returns": 1.0})
    );
}

#[tokio::test]
async fn periodic_updates_and_team_time_need_log_version_2() {
    let fixture = Fixture::new().await;
    *fixture.rig.node.older_version.lock() = Some(1);
    set_target(&fixture, "resolution").await.ok();
    for metric in ["periodic_update", "team_time"] {
        assert_eq!(set_target(&fixture, metric).await.problem().1, "feature_not_enabled");
    }
}
