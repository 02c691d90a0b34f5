//! Forecasts the history, plans the past and coming weeks, and imports the statuses that agents had on their shifts.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use jiff::Timestamp;
use jiff::tz::TimeZone;
use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use reqwest::Method;
use routing::ids::{AgentId, Millis};
use serde::Deserialize;
use serde_json::{Value, json};

use super::{DAY_MS, MINUTE_MS, weekday};
use crate::fixture::Fixture;
use crate::scenario::{SHIFT_MINUTES, STORIES, Staff};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Enough to cover the period with which the adherence report opens.
const PAST_WEEKS: u64 = 5;
/// The current week and the next.
const COMING_WEEKS: u64 = 2;
const FORECAST_DAYS_MIN: u64 = 28;

#[derive(Deserialize)]
struct Shift {
    agent: AgentId,
    start_ms: Millis,
    end_ms: Millis,
    breaks: Vec<Break>,
}

#[derive(Deserialize)]
struct Break {
    start_ms: Millis,
    end_ms: Millis,
}

/// Plans the weeks around `now_ms` that have no schedule, and imports the statuses until then.
pub(super) async fn plan(fixture: &Fixture, now_ms: Millis) -> Result<()> {
    let (planner, today) = (Planner(fixture), now_ms / DAY_MS);
    let monday = today + 1 - weekday(today);
    let first = monday - 7 * PAST_WEEKS;
    planner.configure().await?;
    planner.exclude_others().await?;
    let mut shifts = planner.plan_weeks("Past weeks", first, PAST_WEEKS).await?;
    shifts.extend(planner.plan_weeks("Coming weeks", monday, COMING_WEEKS).await?);
    let mut periods = Vec::new();
    for staff in &STORIES.staff {
        let agent = fixture.personas.agents.get(&staff.name);
        for shift in shifts.iter().filter(|shift| Some(&shift.agent) == agent) {
            periods.extend(statuses(staff, shift, now_ms));
        }
    }
    let import = json!({"from": date(first)?, "to": date(today)?, "periods": periods});
    planner.call(Method::POST, "adherence/import", import).await.map(drop)
}

/// Formats a day since the Unix epoch.
fn date(day: u64) -> Result<String> {
    let start = Timestamp::from_millisecond((day * DAY_MS).try_into()?)?;
    Ok(TimeZone::UTC.to_datetime(start).date().to_string())
}

/// Returns the statuses of an agent who begins late, takes late and long breaks and leaves early, as is their habit.
fn statuses(staff: &Staff, shift: &Shift, now_ms: Millis) -> Vec<Value> {
    let mut random = StdRng::seed_from_u64(shift.start_ms + staff.slack_minutes);
    let mut slack_ms = || random.random_range(0..=staff.slack_minutes * MINUTE_MS);
    let mut edges = vec![shift.start_ms + slack_ms()];
    for pause in &shift.breaks {
        let delay_ms = slack_ms();
        edges.extend([pause.start_ms + delay_ms, pause.end_ms + delay_ms + slack_ms()]);
    }
    edges.push(shift.end_ms - slack_ms());
    let periods = edges.windows(2).zip(["available", "away"].into_iter().cycle());
    let periods = periods.filter_map(|(edges, status)| {
        let (start_ms, end_ms) = (edges[0], edges[1].min(now_ms));
        let period = json!({"agent": shift.agent, "status": status, "start_ms": start_ms, "end_ms": end_ms});
        (start_ms < end_ms).then_some(period)
    });
    periods.collect()
}

/// Returns a contract that allows exactly the shifts on which the history is based.
fn contract(staff: &Staff) -> Value {
    let weekly_minutes = SHIFT_MINUTES * staff.weekdays.len() as u64;
    let rules = json!({
        "weekdays": staff.weekdays,
        "earliest_start_minute": staff.start_minute,
        "latest_start_minute": staff.start_minute,
        "min_shift_minutes": SHIFT_MINUTES,
        "max_shift_minutes": SHIFT_MINUTES,
        "min_weekly_minutes": weekly_minutes,
        "max_weekly_minutes": weekly_minutes,
        "max_days_per_week": staff.weekdays.len(),
        "breaks": [{"minutes": 15, "paid": true, "earliest_after_minutes": 90, "latest_after_minutes": 225}],
    });
    json!({"name": staff.contract, "rules": rules})
}

/// Returns the profile changes that exclude the listed agents who have no contract.
fn exclusions(agents: &Value) -> Vec<Value> {
    let all = agents["items"].as_array().into_iter().flatten();
    all.filter(|agent| agent["profile"]["contract"].is_null() && agent["profile"]["excluded"] != true)
        .map(|agent| {
            let mut profile = agent["profile"].clone();
            profile["excluded"] = json!(true);
            json!({"agent": agent["id"], "profile": profile})
        })
        .collect()
}

/// A client of the workforce API that acts as the supervisor.
struct Planner<'a>(&'a Fixture);

impl Planner<'_> {
    /// Enters the staff's contracts, unless that was done before.
    async fn configure(&self) -> Result<()> {
        let mut current = self.get("settings").await?;
        if current["version"] != 0 {
            return Ok(());
        }
        let mut contracts: Vec<Value> = STORIES.staff.iter().map(contract).collect();
        contracts.sort_by_key(|contract| contract["name"].to_string());
        contracts.dedup();
        let settings = &mut current["settings"];
        settings["time_zone"] = json!("UTC");
        settings["contracts"] = json!(contracts);
        settings["shift_templates"] = json!([]);
        settings["staffing"] = json!({
            // The demo often runs as a debug build, which simulates slowly.
            "sample_size": 1_000,
            "shrinkage": 0.05,
            // So few agents cannot offer every language at all times.
            "queues": [{"queue": "Support", "mix": [{"weight": 1, "priority": 5}]}],
        });
        self.call(Method::PUT, "settings", current).await?;
        let mut profiles = Vec::new();
        for staff in &STORIES.staff {
            if let Some(agent) = self.0.personas.agents.get(&staff.name) {
                profiles.push(json!({"agent": agent, "profile": {"contract": staff.contract}}));
            }
        }
        let profiles = json!({"agents": profiles});
        self.call(Method::PATCH, "agents", profiles).await.map(drop)
    }

    /// Excludes the agents without a contract from schedules, and returns whether there were any.
    async fn exclude_others(&self) -> Result<bool> {
        let changes = exclusions(&self.get("agents").await?);
        if changes.is_empty() {
            return Ok(false);
        }
        self.call(Method::PATCH, "agents", json!({"agents": changes})).await?;
        Ok(true)
    }

    /// Drafts a schedule and returns its path. Planning takes minutes, and a person who is invited meanwhile must not
    /// get shifts.
    async fn draft(&self, staffing_plan: &str) -> Result<String> {
        loop {
            let request = json!({"staffing_plan": staffing_plan});
            let path = format!("schedules/{}", self.run_job("schedules", request).await?);
            if !self.exclude_others().await? {
                return Ok(path);
            }
            self.call(Method::DELETE, &path, Value::Null).await?;
        }
    }

    /// Publishes a schedule for each week from the day `monday` on that has none, and returns the shifts of all of them.
    async fn plan_weeks(&self, name: &str, monday: u64, weeks: u64) -> Result<Vec<Shift>> {
        let existing = self.get("schedules").await?;
        let existing = existing["items"].as_array().context("expected a list of schedules")?;
        let (mut forecast, mut shifts) = (String::new(), Vec::new());
        for week in 0..weeks {
            let start = date(monday + 7 * week)?;
            let found = existing.iter().find(|schedule| schedule["start"] == start);
            let mut schedule = match found.and_then(|schedule| schedule["id"].as_str()) {
                Some(id) => self.get(&format!("schedules/{id}")).await?,
                None => {
                    if forecast.is_empty() {
                        let days = (7 * (weeks - week)).max(FORECAST_DAYS_MIN);
                        let request = json!({"name": name, "start": start, "days": days});
                        forecast = self.run_job("forecasts", request).await?;
                    }
                    let request = json!({"forecast": forecast, "start": start});
                    let plan = self.run_job("staffing-plans", request).await?;
                    let path = self.draft(&plan).await?;
                    let draft = self.get(&path).await?;
                    let reviewed = json!({"version": draft["version"]});
                    self.call(Method::POST, &format!("{path}/publish"), reviewed).await?
                }
            };
            shifts.extend(serde_json::from_value::<Vec<Shift>>(schedule["shifts"].take())?);
        }
        Ok(shifts)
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
        self.0.supervise(method, &format!("/v1/workforce/{path}"), body).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invited_agent_is_excluded_once() {
        let agents = json!({"items": [
            {"id": "staff", "profile": {"excluded": false, "contract": "Weekday mornings"}},
            {"id": "owner", "profile": {"excluded": true, "contract": null}},
            {"id": "invited", "profile": {"excluded": false, "contract": null}},
        ]});
        let expected = json!({"agent": "invited", "profile": {"excluded": true, "contract": null}});
        assert_eq!(exclusions(&agents), [expected]);
    }
}
