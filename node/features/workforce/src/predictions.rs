//! Predictions of the service that a schedule gives.

use std::collections::BTreeSet;

use engine::service::records::{Batch, Collection};
use planning::Control;
use planning::staffing::{self, DutyPeriod, ScheduleEvaluation};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::catalog::{PlanKind, PlanSummary};
use crate::compute::{Computation, Failure, unusable};
use crate::scenario::PlanningScenario;
use crate::schedules::Schedule;
use crate::workspace::Workspace;

pub(crate) const PREDICTIONS: Collection<PredictionView> = PlanKind::Prediction.contents();

/// The parameters of a new prediction.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PredictionRequest {
    /// A label.
    #[serde(default)]
    #[schema(max_length = 200)]
    name: String,
    /// The ID of the schedule. Its unpublished changes are included.
    #[schema(min_length = 1, max_length = 64)]
    schedule: String,
    /// The ID of a forecast. The default is the one on which the schedule is based.
    #[schema(min_length = 1, max_length = 64)]
    forecast: Option<String>,
    /// What-if assumptions.
    #[serde(default)]
    scenario: PlanningScenario,
}

/// The predicted service of one version of a schedule.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct PredictionView {
    /// The description.
    summary: PlanSummary,
    /// The version of the schedule that was simulated.
    schedule_version: u64,
    /// The start of the first interval, in Unix milliseconds.
    start_ms: u64,
    /// The length of each interval.
    interval_minutes: u32,
    /// The predicted service.
    evaluation: ScheduleEvaluation,
}

impl PredictionRequest {
    pub(crate) async fn describe(&self, workspace: &Workspace, id: &str) -> Result<PlanSummary, Problem> {
        let Schedule { summary, draft, .. } = Schedule::load(workspace, &self.schedule).await?;
        let forecast = PlanKind::Forecast
            .summary(&workspace.store, self.forecast.as_ref().unwrap_or(&draft.forecast))
            .await?;
        forecast.check_covers(summary.start, summary.days)?;
        let plan = summary.derive(id, &self.name, summary.start, summary.days)?;
        Ok(PlanSummary {
            scenario: self.scenario.describe(workspace).await?,
            ..plan
        })
    }

    pub(crate) async fn run(
        self,
        workspace: Workspace,
        summary: PlanSummary,
        computation: &Computation,
    ) -> Result<Batch, Failure> {
        let (schedule, period) = (Schedule::load(&workspace, &self.schedule).await?, summary.period()?);
        let forecast = self.forecast.as_ref().unwrap_or(&schedule.draft.forecast);
        let mut input = self.scenario.input(&workspace, forecast, &period, now_ms()).await?;
        let surroundings = schedule.surroundings(&workspace).await?;
        let work = move |control: &Control| {
            input.expand_calendars()?;
            let (adjacent, week) = (surroundings.problem(&schedule)?.adjacent_shifts, period.millis());
            let present = BTreeSet::from_iter(input.center.agents.iter().map(|agent| &agent.name));
            let mut duties = Vec::new();
            for shift in schedule
                .draft
                .shifts
                .iter()
                .chain(&adjacent)
                .filter(|shift| present.contains(&shift.agent))
            {
                let periods = shift
                    .working_periods()
                    .filter(|duty| duty.start < week.end && duty.end > week.start);
                duties.extend(periods.map(|duty| DutyPeriod {
                    agent: shift.agent.clone(),
                    start_ms: duty.start,
                    end_ms: duty.end,
                }));
            }
            let evaluation = staffing::evaluate(
                &input.center,
                &input.demand,
                &input.options,
                &duties,
                input.uncertainty,
                control,
            );
            let view = PredictionView {
                summary,
                schedule_version: schedule.version,
                start_ms: input.demand.start_ms,
                interval_minutes: input.demand.interval_minutes,
                evaluation: evaluation.map_err(unusable)?,
            };
            let mut batch = Batch::default();
            batch.put(PREDICTIONS, &view.summary.id, &view);
            Ok(batch)
        };
        computation.run(work).await
    }
}
