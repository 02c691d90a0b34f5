//! Gives the demo a forecast, a staffing plan and a published schedule for the current week, through the public API.

use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, bail};
use jiff::civil::{Date, DateTime};
use jiff::{Timestamp, ToSpan};
use rand::SeedableRng;
use rand::rngs::StdRng;
use rand_distr::{Distribution, Normal, Poisson};
use reqwest::Method;
use serde_json::{Value, json};

use super::fixture::Fixture;
use super::ticker::Kind;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
const HISTORY_WEEKS: i32 = 8;
/// Each queue's chats in a busy half hour, its handle time in seconds, and the days from Monday on which it has chats.
const QUEUES: [(&str, f64, u32, usize); 4] = [
    ("Support", 20.0, 330, 7),
    ("Sales", 10.0, 270, 6),
    ("Billing", 6.0, 360, 5),
    ("Website", 2.0, 240, 5),
];
/// The relative volume from Monday to Sunday.
const WEEK_PROFILE: [f64; 7] = [1.1, 1.0, 0.95, 0.9, 0.85, 0.25, 0.2];
/// The relative volume of each half hour from 9:00.
const DAY_PROFILE: [f64; 17] = [
    0.35, 0.55, 0.8, 0.95, 1.0, 0.9, 0.7, 0.6, 0.6, 0.7, 0.85, 0.9, 0.8, 0.7, 0.55, 0.4, 0.3,
];

/// Plans the current week unless it has a schedule. The demo continues if that fails.
pub(super) async fn seed(fixture: Arc<Fixture>) {
    if let Err(error) = Planner(&fixture).plan_week().await {
        tracing::warn!("failed to plan the sample week: {error:#}");
        fixture
            .ticker
            .log_activity(Kind::Fault, format!("The sample week was not planned: {error:#}"));
    }
}

/// A client of the workforce API that acts as the supervisor.
struct Planner<'a>(&'a Fixture);

impl Planner<'_> {
    async fn plan_week(&self) -> Result<()> {
        let mut settings = self.get("settings").await?;
        let zone = settings["settings"]["time_zone"]
            .as_str()
            .context("the settings have no time zone")?;
        let now = Timestamp::from_millisecond(runtime::clock::now_ms().try_into()?)?
            .in_tz(zone)?
            .datetime();
        let monday = now.date() - now.weekday().to_monday_zero_offset().days();
        let start = monday.to_string();
        let schedules = self.get("schedules").await?;
        let schedules = schedules["items"].as_array().context("expected a list of schedules")?;
        if schedules.iter().any(|schedule| schedule["start"] == start) {
            return Ok(());
        }
        if settings["version"] == 0 {
            configure(&mut settings["settings"]);
            self.call(Method::PUT, "settings", settings).await?;
        }
        let csv = history(monday - HISTORY_WEEKS.weeks(), now)?;
        self.call(Method::POST, "history/import", json!({"csv": csv})).await?;
        let forecast = self
            .run_job("forecasts", json!({"start": start, "days": 28, "history": "imported"}))
            .await?;
        let plan = self.run_job("staffing-plans", json!({"forecast": forecast})).await?;
        let schedule = self.run_job("schedules", json!({"staffing_plan": plan})).await?;
        let draft = self.get(&format!("schedules/{schedule}")).await?;
        self.call(
            Method::POST,
            &format!("schedules/{schedule}/publish"),
            json!({"version": draft["version"]}),
        )
        .await?;
        Ok(())
    }

    /// Starts a job, waits for it, and returns the ID of its result.
    async fn run_job(&self, path: &str, request: Value) -> Result<String> {
        let job = self.call(Method::POST, path, request).await?;
        let id = job["id"].as_str().context("the job has no ID")?;
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let job = self.get(&format!("jobs/{id}")).await?;
            match job["status"].as_str() {
                Some("queued" | "running") => {}
                Some("succeeded") => return Ok(id.to_owned()),
                _ => bail!("the job for {path} ended as {}: {}", job["status"], job["error"]),
            }
        }
    }

    async fn get(&self, path: &str) -> Result<Value> {
        self.call(Method::GET, path, Value::Null).await
    }

    async fn call(&self, method: Method, path: &str, body: Value) -> Result<Value> {
        let path = format!("/v1/workforce/{path}");
        self.0.call(&self.0.personas.supervisor, method, &path, body).await
    }
}

/// Adapts the default settings to a small team that works full time during the day.
fn configure(settings: &mut Value) {
    settings["staffing"] = json!({
        // The demo often runs as a debug build, which simulates slowly.
        "sample_size": 2_000,
        // Seven agents cannot offer every language at all times.
        "queues": [{"queue": "Support", "mix": [{"weight": 1, "priority": 5}]}],
    });
    let rules = json!({"min_weekly_minutes": 2_400, "earliest_start_minute": 8 * 60, "latest_start_minute": 10 * 60});
    settings["contracts"] = json!([{"name": "Full time", "rules": rules}]);
}

/// Returns sample chat volumes as CSV, for the half hours that have ended by `now`.
fn history(first: Date, now: DateTime) -> Result<String> {
    let mut csv = "start,queue,channel,contacts,handle_seconds\n".to_owned();
    for date in first.series(1.day()).take_while(|date| *date <= now.date()) {
        // A later run repeats the volumes of a day.
        let mut random = StdRng::seed_from_u64(date.day_of_year() as u64);
        let weekday = date.weekday().to_monday_zero_offset() as usize;
        let level = WEEK_PROFILE[weekday] * Normal::new(1.0, 0.06)?.sample(&mut random);
        let starts = date.at(9, 0, 0, 0).series(30.minutes());
        for (start, share) in starts.take_while(|start| *start + 30.minutes() <= now).zip(DAY_PROFILE) {
            for (queue, peak, handle_seconds, _) in QUEUES.iter().filter(|(.., days)| weekday < *days) {
                let contacts = Poisson::new(peak * level * share)?.sample(&mut random);
                csv += &format!("{start},{queue},web_chat,{contacts},{handle_seconds}\n");
            }
        }
    }
    Ok(csv)
}
