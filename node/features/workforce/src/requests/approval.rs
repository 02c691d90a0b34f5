//! What approving a request does to the published schedule.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use engine::AppState;
use engine::service::records::Batch;
use planning::schedule::{ScheduleRule, ScheduleViolation, Shift};
use routing::ids::{AgentId, TenantId};
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::model::RequestedChange;
use crate::absences;
use crate::published::{self, PUBLISHED};
use crate::schedules::reassign;
use crate::time_off::{self, TIME_OFF};

/// The consequences of approving a request.
#[derive(Default, Serialize, ToSchema)]
pub(super) struct RequestImpact {
    /// The published shifts that the time off overlaps, and that would be removed.
    removed_shifts: Vec<Shift>,
    /// The other agents with approved time off in the same period.
    #[schema(value_type = Vec<AgentId>)]
    pub also_off: BTreeSet<AgentId>,
    /// The rules that the schedule would newly break. They prevent a swap, but not time off.
    violations: Vec<ScheduleViolation>,
    /// Whether the agent would be out of office during the time off. It must last a day or longer.
    out_of_office: bool,
}

/// Adds the writes for an agent's change to `batch`, and returns their impact.
pub(super) async fn prepare(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    change: &RequestedChange,
    batch: &mut Batch,
) -> Result<RequestImpact, Problem> {
    let (store, mut impact) = (state.records(tenant), RequestImpact::default());
    batch.expect_revision(PUBLISHED, store.revision(PUBLISHED).await?);
    batch.expect_revision(TIME_OFF, store.revision(TIME_OFF).await?);
    let moves: Vec<_> = match change {
        &RequestedChange::TimeOff { start_ms, end_ms, .. } => {
            impact.out_of_office = absences::applies(&store, (start_ms, end_ms)).await?;
            let absent = time_off::approved(state, tenant, start_ms, end_ms).await?;
            impact.also_off = absent
                .into_iter()
                .map(|(other, ..)| other)
                .filter(|other| *other != agent)
                .collect();
            impact.removed_shifts = published::shifts_of(state, tenant, agent, start_ms, end_ms).await?;
            impact
                .removed_shifts
                .iter()
                .map(|shift| (shift.clone(), None))
                .collect()
        }
        RequestedChange::Swap {
            shift,
            colleague,
            colleague_shift,
        } => {
            let in_return = colleague_shift.clone().map(|shift| (shift, Some(agent)));
            in_return
                .into_iter()
                .chain([(shift.clone(), Some(*colleague))])
                .collect()
        }
    };
    impact.violations = reassign(state, tenant, &moves, batch).await?;
    if change.is_time_off() {
        // Time off lowers the weekly minimum, but the checker does not know of this period yet.
        impact
            .violations
            .retain(|violation| violation.rule != ScheduleRule::MinWeeklyMinutes);
    }
    Ok(impact)
}

/// Like [`prepare`], but fails if a swap would break a rule.
pub(super) async fn apply(
    state: &AppState,
    tenant: TenantId,
    agent: AgentId,
    change: &RequestedChange,
    batch: &mut Batch,
) -> Result<(), Problem> {
    let impact = prepare(state, tenant, agent, change, batch).await?;
    match impact.violations.first() {
        // Agents see this message, so it leaves out the numbers of the colleague's contract.
        Some(violation) if !change.is_time_off() => {
            let detail = format!("the swap would break the rule \"{}\"", violation.rule);
            Err(Problem::new(StatusCode::CONFLICT, "schedule_rule_violated", detail))
        }
        _ => Ok(()),
    }
}
