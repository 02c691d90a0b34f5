//! The kinds of work that a job can do.

use engine::service::records::Batch;
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use crate::catalog::{PlanKind, PlanSummary};
use crate::compute::{Computation, Failure};
use crate::forecasts::ForecastRequest;
use crate::predictions::PredictionRequest;
use crate::schedules::ScheduleRequest;
use crate::staffing::StaffingPlanRequest;
use crate::workspace::Workspace;

#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Task {
    Forecast(ForecastRequest),
    Staffing(StaffingPlanRequest),
    Schedule(ScheduleRequest),
    Prediction(PredictionRequest),
}

impl Task {
    /// Validates the request, and describes the plan that it will produce.
    pub(super) async fn describe(&self, workspace: &Workspace, id: &str) -> Result<(PlanKind, PlanSummary), Problem> {
        Ok(match self {
            Self::Forecast(request) => (PlanKind::Forecast, request.describe(workspace, id).await?),
            Self::Staffing(request) => (PlanKind::Staffing, request.describe(workspace, id).await?),
            Self::Schedule(request) => (PlanKind::Schedule, request.describe(workspace, id).await?),
            Self::Prediction(request) => (PlanKind::Prediction, request.describe(workspace, id).await?),
        })
    }

    /// Computes the plan, and returns the writes that store its content.
    pub(super) async fn run(
        self,
        workspace: Workspace,
        plan: PlanSummary,
        computation: &Computation,
    ) -> Result<Batch, Failure> {
        match self {
            Self::Forecast(request) => request.run(workspace, plan, computation).await,
            Self::Staffing(request) => request.run(workspace, plan, computation).await,
            Self::Schedule(request) => request.run(workspace, plan, computation).await,
            Self::Prediction(request) => request.run(workspace, plan, computation).await,
        }
    }
}
