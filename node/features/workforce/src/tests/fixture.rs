//! A workspace with a planner, a small history and helpers that run jobs.

use std::sync::Arc;

use engine::query;
use engine::service::records::Batch;
use jiff::tz::TimeZone;
use planning::LocalDate;
use planning::schedule::{Shift, ShiftBreak};
use routing::command::Command;
use routing::ids::AgentId;
use routing::settings::AgentSettings;
use serde_json::{Value, json};
use testing::{AIKO, OWN_TENANT, TestNode, TestResponse, supervisor};

use crate::catalog::{PlanKind, PlanSummary};
use crate::jobs::JobRunner;
use crate::period::midnight_ms;
use crate::published::{PUBLISHED, PublishedWeek};
use crate::schedules::draft::{DRAFTS, Draft};
use crate::workspace::Workspace;

pub(super) const HOUR_MS: u64 = 3_600_000;

/// Returns the date that is `offset` days after Monday, March 4, 2024.
pub(super) fn day(offset: i32) -> LocalDate {
    LocalDate(jiff::civil::date(2024, 3, 4)).plus_days(offset)
}

pub(super) fn at(offset: i32, hour: u64) -> u64 {
    midnight_ms(day(offset), &TimeZone::UTC) + hour * HOUR_MS
}

/// Returns one field of each item of a list.
pub(super) fn column(list: &Value, field: &str) -> Value {
    list.as_array()
        .unwrap()
        .iter()
        .map(|item| item[field].clone())
        .collect()
}

/// Returns a shift that satisfies the default contract.
pub(super) fn shift(agent: AgentId, start_ms: u64) -> Shift {
    let minute = |minutes: u64| start_ms + minutes * 60_000;
    let pause = |(from, to, paid)| ShiftBreak {
        start_ms: minute(from),
        end_ms: minute(to),
        paid,
    };
    Shift {
        agent: agent.to_string(),
        group: "support".to_owned(),
        start_ms,
        end_ms: minute(510),
        breaks: [(120, 135, true), (240, 270, false), (390, 405, true)]
            .map(pause)
            .into(),
    }
}

/// Stores a schedule in which all agents form the group `support`, which always needs one of them.
pub(super) async fn store_schedule(node: &TestNode, summary: PlanSummary, mut shifts: Vec<Shift>) {
    let (workspace, mut batch) = (
        Workspace::load(&node.state, OWN_TENANT).await.unwrap(),
        Batch::default(),
    );
    shifts.sort_by_key(|shift| (shift.agent.clone(), shift.start_ms));
    if summary.published {
        let week = PublishedWeek {
            schedule: summary.id.clone(),
            shifts: shifts.clone(),
        };
        batch.put(PUBLISHED, &summary.start.to_string(), &week);
    }
    let draft = Draft {
        interval_minutes: 60,
        required: [("support".to_owned(), vec![1; 168])].into(),
        groups: workspace
            .agents
            .keys()
            .map(|agent| (*agent, vec!["support".to_owned()]))
            .collect(),
        shifts,
        ..Draft::default()
    };
    batch
        .put(DRAFTS, &summary.id, &draft)
        .put(PlanKind::Schedule.summaries(), &summary.id, &summary);
    workspace.store.commit(batch).await.unwrap();
}

/// Publishes a week without checking it. The schedule's ID is its first day.
pub(crate) async fn publish_shifts(node: &TestNode, start: LocalDate, shifts: Vec<Shift>) {
    let summary = PlanSummary::new(&start.to_string(), "", start, 7, "UTC".to_owned());
    store_schedule(
        node,
        PlanSummary {
            published: true,
            ..summary
        },
        shifts,
    )
    .await;
}

pub(super) struct Fixture {
    pub node: TestNode,
}

impl Fixture {
    pub(super) async fn new() -> Self {
        Self {
            node: TestNode::new(vec![Arc::new(crate::WorkforceFeature)]).await,
        }
    }

    /// Creates a workspace that had 40 chats a day for three weeks.
    pub(super) async fn with_history() -> Self {
        let fixture = Self::new().await;
        fixture.import(-21..0, "web_chat", 10).await.ok();
        fixture
    }

    pub(super) async fn call(&self, method: &str, path: &str, body: Value) -> TestResponse {
        self.node
            .call(method, &format!("/v1/workforce/{path}"), &supervisor(), body)
            .await
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        self.call("GET", path, json!({})).await.ok()
    }

    /// Imports `contacts` of ten minutes for each half hour from 10:00 to 12:00.
    pub(super) async fn import(&self, days: std::ops::Range<i32>, channel: &str, contacts: u32) -> TestResponse {
        let rows = days.flat_map(|offset| {
            ["10:00", "10:30", "11:00", "11:30"].map(|time| format!("{} {time},{contacts},600\n", day(offset)))
        });
        let csv = format!("start,contacts,handle_seconds\n{}", String::from_iter(rows));
        self.call(
            "POST",
            "history/import",
            json!({"csv": csv, "queue": "support", "channel": channel}),
        )
        .await
    }

    pub(super) async fn configure(&self, change: impl FnOnce(&mut Value)) -> TestResponse {
        let mut current = self.get("settings").await;
        change(&mut current["settings"]);
        self.call("PUT", "settings", current).await
    }

    pub(super) async fn set_profile(&self, agent: AgentId, profile: Value) -> TestResponse {
        self.call(
            "PATCH",
            "agents",
            json!({"agents": [{"agent": agent, "profile": profile}]}),
        )
        .await
    }

    pub(super) async fn change_policy(&self, change: impl FnOnce(&mut Value)) {
        let path = format!("/v1/admin/tenants/{OWN_TENANT}/policy");
        let mut policy = self.node.admin("GET", &path, None).await.ok()["policy"].take();
        change(&mut policy);
        self.node.admin("PUT", &path, Some(policy)).await.ok();
    }

    /// Adds agents with the queue and capacity of Aiko.
    pub(super) async fn hire(&self, numbers: std::ops::Range<u128>) {
        let aiko = self
            .node
            .state
            .query(OWN_TENANT, query::Agent(AIKO))
            .await
            .unwrap()
            .unwrap();
        for number in numbers {
            let settings = AgentSettings {
                name: format!("agent-{number}"),
                ..AgentSettings::clone(&aiko.settings)
            };
            self.node.run(
                OWN_TENANT,
                Command::PutAgent {
                    agent: AgentId(number),
                    settings,
                },
            );
        }
    }

    pub(super) async fn submit(&self, path: &str, request: Value) -> String {
        self.call("POST", path, request).await.ok()["id"]
            .as_str()
            .unwrap()
            .to_owned()
    }

    pub(super) async fn run_jobs(&self) {
        JobRunner::new(self.node.state.clone()).drain(OWN_TENANT).await.unwrap();
    }

    /// Runs a job and returns it.
    pub(super) async fn job(&self, path: &str, request: Value) -> Value {
        let id = self.submit(path, request).await;
        self.run_jobs().await;
        self.get(&format!("jobs/{id}")).await
    }

    /// Runs a job that must succeed, and returns the ID and the content of its result.
    pub(super) async fn create(&self, path: &str, request: Value) -> (String, Value) {
        let job = self.job(path, request).await;
        assert_eq!(job["status"], "succeeded", "{job}");
        let id = job["id"].as_str().unwrap();
        (id.to_owned(), self.get(&format!("{path}/{id}")).await)
    }

    pub(super) async fn forecast(&self, days: u16) -> (String, Value) {
        self.create("forecasts", json!({"start": day(0), "days": days})).await
    }

    pub(super) async fn assert_audited(&self, actions: &[&str]) {
        let log = self
            .node
            .admin("GET", &format!("/v1/admin/tenants/{OWN_TENANT}/audit"), None)
            .await
            .text;
        for action in actions {
            assert!(log.contains(&format!("\"{action}")), "{action} is not in {log}");
        }
    }
}
