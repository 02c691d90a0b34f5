//! The job that generates a schedule.

use engine::service::records::Batch;
use planning::schedule::{ScheduleError, SolveOptions, solve};
use planning::{Control, LocalDate};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::draft::{DRAFTS, Draft, Schedule, Surroundings, sort_shifts};
use crate::catalog::PlanKind::Staffing;
use crate::catalog::PlanSummary;
use crate::compute::{Computation, Failure, unusable};
use crate::period::Period;
use crate::staffing::{STAFFING_PLANS, StaffingPlanView};
use crate::workspace::Workspace;

/// The most skill groups per agent that the solver accepts.
const GROUPS_PER_AGENT: usize = 100;

/// The parameters of a new schedule for seven days.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScheduleRequest {
    /// A label.
    #[serde(default)]
    #[schema(max_length = 200)]
    name: String,
    /// The ID of the staffing plan to cover.
    #[schema(min_length = 1, max_length = 64)]
    staffing_plan: String,
    /// The first day. The default is that of the staffing plan.
    start: Option<LocalDate>,
    /// The length of the search, relative to the default of 1.
    #[schema(minimum = 1, maximum = 100)]
    effort: Option<u32>,
    /// The seed of the search. Another seed gives another schedule.
    #[serde(default)]
    seed: u32,
}

impl ScheduleRequest {
    pub(crate) async fn describe(&self, workspace: &Workspace, id: &str) -> Result<PlanSummary, Problem> {
        let plan = Staffing.summary(&workspace.store, &self.staffing_plan).await?;
        plan.derive(id, &self.name, self.start.unwrap_or(plan.start), 7)
    }

    pub(crate) async fn run(
        self,
        workspace: Workspace,
        summary: PlanSummary,
        computation: &Computation,
    ) -> Result<Batch, Failure> {
        let staffing = Staffing
            .read(&workspace.store, STAFFING_PLANS, &self.staffing_plan)
            .await?
            .value;
        let mut schedule = Schedule {
            draft: empty_draft(staffing, &summary.period()?),
            summary,
            version: 0,
        };
        let surroundings = schedule.surroundings(&workspace).await?;
        let options = SolveOptions {
            seed: self.seed.into(),
            effort: self.effort.unwrap_or(1),
        };
        let work = move |control: &Control| {
            let problem = surroundings.problem(&schedule)?;
            if problem.agents.is_empty() {
                return Err(unusable(
                    "no agent can be scheduled; add agents to the queues and calculate the staffing again",
                )
                .into());
            }
            schedule.draft.shifts =
                solve(&problem, &options, control).map_err(|error| failure(error, &surroundings))?;
            sort_shifts(&mut schedule.draft.shifts);
            let mut batch = Batch::default();
            batch.put(DRAFTS, &schedule.summary.id, &schedule.draft);
            Ok(batch)
        };
        computation.run(work).await
    }
}

fn empty_draft(StaffingPlanView { summary, plan, .. }: StaffingPlanView, week: &Period) -> Draft {
    let mut draft = Draft {
        forecast: summary.source.unwrap_or_default(),
        interval_minutes: plan.interval_minutes,
        ..Draft::default()
    };
    let week = week.millis();
    for group in plan.groups {
        let groups = Vec::from_iter(
            [group.name.clone()]
                .into_iter()
                .chain(group.covers)
                .take(GROUPS_PER_AGENT),
        );
        draft.groups.extend(
            group
                .agents
                .iter()
                .filter_map(|id| Some((id.parse().ok()?, groups.clone()))),
        );
        let starts = (plan.start_ms..).step_by(plan.interval_minutes as usize * 60_000);
        let required = starts
            .zip(group.with_shrinkage)
            .filter(|(start_ms, _)| week.contains(start_ms));
        draft
            .required
            .insert(group.name, required.map(|(_, agents)| agents).collect());
    }
    draft
}

fn failure(error: ScheduleError, surroundings: &Surroundings) -> Failure {
    let message = error.to_string();
    match error {
        ScheduleError::Infeasible(conflicts) => {
            let detail = conflicts.iter().fold(message, |message, conflict| {
                surroundings.with_name(&message, &conflict.agent)
            });
            Failure {
                problem: Box::new(Problem::unprocessable("schedule_infeasible", detail)),
                conflicts,
            }
        }
        ScheduleError::Rejected(_) => {
            tracing::error!(tenant = %surroundings.workspace.tenant, error = message, "the solver broke a hard rule");
            Problem::internal().into()
        }
        _ => unusable(message).into(),
    }
}
