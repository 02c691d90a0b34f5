//! Staffing plans: the agents that a forecast requires under the tenant's routing policy.

use engine::service::records::{Batch, Collection};
use planning::staffing::{self, StaffingOptions, StaffingPlan};
use planning::{Control, LocalDate};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::catalog::PlanKind::{Forecast, Staffing};
use crate::catalog::PlanSummary;
use crate::compute::{Computation, Failure, unusable};
use crate::scenario::PlanningScenario;
use crate::workspace::Workspace;

/// The stored plans list the members of skill groups by ID.
pub(crate) const STAFFING_PLANS: Collection<StaffingPlanView> = Staffing.contents();

/// The parameters of a new staffing plan.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct StaffingPlanRequest {
    /// A label.
    #[serde(default)]
    #[schema(max_length = 200)]
    name: String,
    /// The ID of the forecast.
    #[schema(min_length = 1, max_length = 64)]
    forecast: String,
    /// The first day. The default is that of the forecast.
    start: Option<LocalDate>,
    /// The number of days. The default is 7.
    #[schema(minimum = 1, maximum = 42)]
    days: Option<u16>,
    /// What-if assumptions.
    #[serde(default)]
    scenario: PlanningScenario,
}

/// A staffing plan with its assumptions.
#[derive(Debug, Serialize, Deserialize, ToSchema)]
pub(crate) struct StaffingPlanView {
    /// The description.
    pub summary: PlanSummary,
    /// The goals and shrinkage that were applied.
    pub options: StaffingOptions,
    /// The required agents.
    pub plan: StaffingPlan,
}

impl StaffingPlanRequest {
    pub(crate) async fn describe(&self, workspace: &Workspace, id: &str) -> Result<PlanSummary, Problem> {
        let forecast = Forecast.summary(&workspace.store, &self.forecast).await?;
        let plan = forecast.derive(
            id,
            &self.name,
            self.start.unwrap_or(forecast.start),
            self.days.unwrap_or(7),
        )?;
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
        let mut input = self
            .scenario
            .input(&workspace, &self.forecast, &summary.period()?, now_ms())
            .await?;
        let work = move |control: &Control| {
            input.expand_calendars()?;
            let plan = staffing::plan(&input.center, &input.demand, &input.options, control).map_err(unusable)?;
            let (view, mut batch) = (
                StaffingPlanView {
                    summary,
                    options: input.options,
                    plan,
                },
                Batch::default(),
            );
            batch.put(STAFFING_PLANS, &view.summary.id, &view);
            Ok(batch)
        };
        computation.run(work).await
    }
}

impl StaffingPlanView {
    /// Returns a plan with the current names of its agents.
    pub(crate) async fn load(workspace: &Workspace, id: &str) -> Result<Self, Problem> {
        let mut view = Staffing.read(&workspace.store, STAFFING_PLANS, id).await?.value;
        for group in &mut view.plan.groups {
            group.agents = group
                .agents
                .iter()
                .filter_map(|id| Some(workspace.agent(id)?.name.clone()))
                .collect();
            group.agents.sort();
        }
        Ok(view)
    }
}
