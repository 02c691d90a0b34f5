//! Finds the swaps within a week that the checker accepts.

use std::collections::BTreeMap;

use jiff::tz::TimeZone;
use planning::schedule::{ScheduleAgent, ScheduleProblem, Shift, check};
use routing::ids::{AgentId, Millis};
use runtime::clock::now_ms;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use crate::compute::REQUEST_SLOTS;
use crate::period::date_at;
use crate::published;
use crate::schedules::Schedule;
use crate::workspace::Workspace;

/// A swap that breaks no rule.
#[derive(Serialize, ToSchema)]
pub(super) struct ShiftSwapOption {
    /// The colleague who could take the shift.
    colleague: AgentId,
    /// The shift to take in return, or null to give the shift away.
    colleague_shift: Option<Shift>,
}

pub(super) async fn find(workspace: &Workspace, shift: Shift) -> Result<Vec<ShiftSwapOption>, Problem> {
    let date = date_at(shift.start_ms, &TimeZone::UTC);
    let weeks = published::weeks(
        &workspace.state,
        workspace.tenant,
        date.plus_days(-7),
        date.plus_days(1),
    )
    .await?;
    let (_, week) = weeks
        .into_iter()
        .find(|(_, week)| week.shifts.contains(&shift))
        .ok_or_else(published::shift_changed)?;
    let schedule = Schedule::load(workspace, &week.schedule).await?;
    let surroundings = schedule.surroundings(workspace).await?;
    let search = move || {
        surroundings
            .problem(&schedule)
            .map(|problem| options(&problem, &week.shifts, &shift, now_ms()))
    };
    REQUEST_SLOTS.run(workspace.tenant, search).await?
}

/// Every rule concerns one agent, so each side of a swap is checked alone and the search is linear in the shifts.
fn options(problem: &ScheduleProblem, shifts: &[Shift], offered: &Shift, now_ms: Millis) -> Vec<ShiftSwapOption> {
    let mut weeks = BTreeMap::from_iter(
        problem
            .agents
            .iter()
            .map(|agent| (&agent.id, AgentWeek::new(problem, agent))),
    );
    for shift in shifts {
        weeks
            .entry(&shift.agent)
            .and_modify(|week| week.shifts.push(shift.clone()));
    }
    for shift in &problem.adjacent_shifts {
        weeks
            .entry(&shift.agent)
            .and_modify(|week| week.problem.adjacent_shifts.push(shift.clone()));
    }
    let Some(own) = weeks.remove(&offered.agent) else {
        return Vec::new();
    };
    let is_useful = |other: &&Shift| {
        other.start_ms > now_ms && (other.start_ms, other.end_ms) != (offered.start_ms, offered.end_ms)
    };
    let mut options = Vec::new();
    for (id, week) in &weeks {
        let Ok(colleague) = id.parse() else { continue };
        for in_return in week.shifts.iter().filter(is_useful).map(Some).chain([None]) {
            if week.permits(in_return, Some(offered)) && own.permits(Some(offered), in_return) {
                options.push(ShiftSwapOption {
                    colleague,
                    colleague_shift: in_return.cloned(),
                });
            }
        }
    }
    options
}

/// A problem with a single agent, and that agent's shifts.
struct AgentWeek {
    problem: ScheduleProblem,
    shifts: Vec<Shift>,
}

impl AgentWeek {
    fn new(whole: &ScheduleProblem, agent: &ScheduleAgent) -> Self {
        let problem = ScheduleProblem {
            week_start: whole.week_start,
            time_zone: whole.time_zone.clone(),
            requirements: Vec::new(),
            agents: vec![agent.clone()],
            adjacent_shifts: Vec::new(),
        };
        Self {
            problem,
            shifts: Vec::new(),
        }
    }

    /// Returns whether the exchange adds no violation to those that a planner has accepted.
    fn permits(&self, given: Option<&Shift>, taken: Option<&Shift>) -> bool {
        let taken = taken.map(|shift| Shift {
            agent: self.problem.agents[0].id.clone(),
            ..shift.clone()
        });
        let after = Vec::from_iter(
            self.shifts
                .iter()
                .filter(|shift| Some(*shift) != given)
                .cloned()
                .chain(taken),
        );
        let accepted = check(&self.problem, &self.shifts);
        check(&self.problem, &after)
            .iter()
            .all(|violation| accepted.contains(violation))
    }
}
