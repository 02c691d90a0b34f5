//! The list of a tenant's plans: its forecasts, staffing plans, schedules and predictions.
//!
//! A plan has a small summary for lists, and content in one or more records whose keys start with the plan's ID.

use std::cmp::Reverse;

use axum::http::StatusCode;
use engine::service::records::{Batch, Collection, KeyRange, Record, RecordStore};
use planning::LocalDate;
use planning::staffing::WhatIf;
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::period::{Period, time_zone};
use crate::planner::Planner;

/// The number of plans of each kind that a tenant keeps.
pub(crate) const PLANS_MAX: usize = 100;

/// The kind of a plan, and of the job that computes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum PlanKind {
    Forecast,
    Staffing,
    Schedule,
    Prediction,
}

/// The description of a forecast, staffing plan, schedule or prediction.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct PlanSummary {
    /// The ID, which is also that of the job that computed the plan.
    pub id: String,
    /// The planner's label. It may be empty.
    pub name: String,
    /// The first day.
    pub start: LocalDate,
    /// The number of days.
    pub days: u16,
    /// The IANA time zone of the days.
    pub time_zone: String,
    /// When the plan was requested, in Unix milliseconds.
    pub created_at_ms: u64,
    /// The ID of a staffing plan's forecast, a schedule's staffing plan or a prediction's schedule.
    pub source: Option<String>,
    /// The assumptions of a what-if calculation. It is null for other plans.
    pub scenario: Option<ScenarioSummary>,
    /// Whether this is a schedule that agents see.
    pub published: bool,
}

/// The assumptions of a what-if calculation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub(crate) struct ScenarioSummary {
    /// The changes in volume, handle time and attendance.
    pub what_if: WhatIf,
    /// The version of the routing policy, if one was requested.
    pub policy_version: Option<u64>,
    /// Whether the request had a routing policy of its own.
    pub custom_policy: bool,
    /// Whether the intraday reforecast was used.
    pub reforecast: bool,
}

impl PlanSummary {
    pub(crate) fn new(id: &str, name: &str, start: LocalDate, days: u16, time_zone: String) -> Self {
        Self {
            id: id.to_owned(),
            name: name.to_owned(),
            start,
            days,
            time_zone,
            created_at_ms: now_ms(),
            source: None,
            scenario: None,
            published: false,
        }
    }

    /// Describes a new plan that is computed from some of this plan's days.
    pub(crate) fn derive(&self, id: &str, name: &str, start: LocalDate, days: u16) -> Result<Self, Problem> {
        self.check_covers(start, days)?;
        Ok(Self {
            source: Some(self.id.clone()),
            ..Self::new(id, name, start, days, self.time_zone.clone())
        })
    }

    pub(crate) fn check_covers(&self, start: LocalDate, days: u16) -> Result<(), Problem> {
        if (0..=i32::from(self.days) - i32::from(days)).contains(&start.days_since(self.start)) {
            return Ok(());
        }
        let detail = format!(
            "{days} days from {start} are needed, but the plan to build on has {} days from {}",
            self.days, self.start
        );
        Err(Problem::unprocessable("invalid_value", detail))
    }

    pub(crate) fn period(&self) -> Result<Period, Problem> {
        Ok(Period {
            start: self.start,
            days: self.days,
            zone: time_zone(&self.time_zone)?,
        })
    }
}

impl PlanKind {
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            Self::Forecast => "forecast",
            Self::Staffing => "staffing",
            Self::Schedule => "schedule",
            Self::Prediction => "prediction",
        }
    }

    fn noun(self) -> &'static str {
        if self == Self::Staffing {
            "staffing plan"
        } else {
            self.as_str()
        }
    }

    pub(crate) const fn summaries(self) -> Collection<PlanSummary> {
        Collection::new(match self {
            Self::Forecast => "workforce.forecasts",
            Self::Staffing => "workforce.staffing_plans",
            Self::Schedule => "workforce.schedules",
            Self::Prediction => "workforce.predictions",
        })
    }

    pub(crate) const fn contents<T>(self) -> Collection<T> {
        Collection::new(match self {
            Self::Forecast => "workforce.forecast_contents",
            Self::Staffing => "workforce.staffing_contents",
            Self::Schedule => "workforce.schedule_contents",
            Self::Prediction => "workforce.prediction_contents",
        })
    }

    /// Reads a record of a plan of this kind, and reports a missing one as a missing plan.
    pub(crate) async fn read<T: DeserializeOwned + Send + 'static>(
        self,
        store: &RecordStore,
        collection: Collection<T>,
        key: &str,
    ) -> Result<Record<T>, Problem> {
        let missing = || {
            Problem::not_found(
                "unknown_record",
                format!("the {} was not found; it may have been deleted", self.noun()),
            )
        };
        store.get(collection, key).await?.ok_or_else(missing)
    }

    pub(crate) async fn summary(self, store: &RecordStore, id: &str) -> Result<PlanSummary, Problem> {
        Ok(self.read(store, self.summaries(), id).await?.value)
    }

    /// Returns the plans of this kind, newest first.
    pub(crate) async fn list(self, store: &RecordStore) -> Result<Vec<PlanSummary>, Problem> {
        let records = store.all(self.summaries(), KeyRange::all()).await?;
        let mut plans = Vec::from_iter(records.into_iter().map(|record| record.value));
        plans.sort_by_key(|plan| Reverse(plan.created_at_ms));
        Ok(plans)
    }

    pub(crate) async fn delete(self, planner: &Planner, id: &str) -> Result<(), Problem> {
        let summary = self.read(&planner.store, self.summaries(), id).await?;
        if summary.value.published {
            return Err(Problem::new(
                StatusCode::CONFLICT,
                "in_use",
                "the schedule is published; unpublish it first",
            ));
        }
        let mut batch = Batch::default();
        batch.expect(self.summaries(), id, summary.version);
        self.add_deletion(&planner.store, id, &mut batch).await?;
        planner
            .commit(batch, "delete_plan", &format!("{} {id}", self.as_str()))
            .await
            .map(drop)
    }

    pub(crate) async fn add_deletion(self, store: &RecordStore, id: &str, batch: &mut Batch) -> Result<(), Problem> {
        let contents = self.contents::<()>();
        for (key, _) in store.keys(contents, KeyRange::prefix(id)).await? {
            batch.delete(contents, &key);
        }
        batch.delete(self.summaries(), id);
        Ok(())
    }

    /// Returns the ID of the plan that a new one replaces, if the tenant has [`PLANS_MAX`]. It is the oldest that is a
    /// prediction, a what-if calculation or over.
    pub(crate) async fn next_to_expire(self, store: &RecordStore) -> Result<Option<String>, Problem> {
        let plans = self.list(store).await?;
        if plans.len() < PLANS_MAX {
            return Ok(None);
        }
        for plan in plans.into_iter().rev() {
            if self == Self::Prediction || plan.scenario.is_some() || plan.period()?.millis().end < now_ms() {
                return Ok(Some(plan.id));
            }
        }
        let detail = format!(
            "there are already {PLANS_MAX} {}s that have not ended; delete one",
            self.noun()
        );
        Err(Problem::new(StatusCode::CONFLICT, "quota_exceeded", detail))
    }
}
