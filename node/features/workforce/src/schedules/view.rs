//! A schedule as planners see it, checked against the current rules.

use std::collections::{BTreeMap, BTreeSet};

use planning::schedule::{GroupCoverage, ScheduleViolation, Shift, check, coverage};
use routing::ids::AgentId;
use runtime::problem::Problem;
use serde::Serialize;
use utoipa::ToSchema;

use super::draft::{Schedule, Surroundings};
use crate::catalog::PlanSummary;
use crate::compute::REQUEST_SLOTS;
use crate::workspace::Workspace;

/// A week's shifts, with their coverage and the rules that they break.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ScheduleView {
    /// The description.
    pub summary: PlanSummary,
    /// The version of the shifts. Edits, approved swaps and approved time off change it.
    pub version: u64,
    /// Whether the schedule is published and has been edited since.
    pub has_unpublished_changes: bool,
    /// The agents who can be scheduled or have shifts, ordered by name.
    pub agents: Vec<ScheduledAgent>,
    /// The shifts, ordered by agent ID and start.
    pub shifts: Vec<Shift>,
    /// The hard rules that the shifts break, under the current contracts and time off.
    pub violations: Vec<ScheduleViolation>,
    /// The required and scheduled agents of each skill group.
    pub coverage: Vec<GroupCoverage>,
}

/// An agent's row in a schedule.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ScheduledAgent {
    /// The agent's ID.
    id: AgentId,
    /// The agent's name.
    name: String,
    /// The skill groups that the agent can work for. It is empty if the agent has since been excluded or disabled.
    groups: Vec<String>,
    /// The name of the agent's contract.
    contract: String,
    /// The IANA time zone of the contract.
    time_zone: String,
    /// The approved time off in and around the week.
    time_off: Vec<ScheduledAbsence>,
}

/// A period of approved time off.
#[derive(Debug, Serialize, ToSchema)]
pub(crate) struct ScheduledAbsence {
    /// The start, in Unix milliseconds.
    start_ms: u64,
    /// The exclusive end.
    end_ms: u64,
}

impl ScheduleView {
    pub(crate) async fn of(workspace: &Workspace, schedule: Schedule) -> Result<Self, Problem> {
        let surroundings = schedule.surroundings(workspace).await?;
        REQUEST_SLOTS
            .run(workspace.tenant, move || Self::new(schedule, &surroundings))
            .await?
    }

    pub(super) fn new(schedule: Schedule, surroundings: &Surroundings) -> Result<Self, Problem> {
        let Surroundings {
            workspace,
            configuration,
            time_off,
            ..
        } = surroundings;
        let (problem, shifts) = (surroundings.problem(&schedule)?, &schedule.draft.shifts);
        let groups = BTreeMap::from_iter(problem.agents.iter().map(|agent| (&agent.id, &agent.groups)));
        let working = BTreeSet::from_iter(shifts.iter().map(|shift| &shift.agent));
        let mut agents = Vec::new();
        for (id, profile) in &configuration.profiles {
            let key = id.to_string();
            if groups.contains_key(&key) || working.contains(&key) {
                let absences = time_off.get(id).into_iter().flatten();
                agents.push(ScheduledAgent {
                    id: *id,
                    name: workspace.agents[id].name.clone(),
                    groups: groups.get(&key).map(|groups| groups.to_vec()).unwrap_or_default(),
                    contract: profile
                        .contract
                        .as_ref()
                        .unwrap_or(&configuration.settings.contracts[0].name)
                        .clone(),
                    time_zone: profile
                        .time_zone
                        .as_ref()
                        .unwrap_or(&schedule.summary.time_zone)
                        .clone(),
                    time_off: absences
                        .map(|off| ScheduledAbsence {
                            start_ms: off.start,
                            end_ms: off.end,
                        })
                        .collect(),
                });
            }
        }
        agents.sort_by(|a, b| a.name.cmp(&b.name));
        let published = surroundings
            .published(&schedule)
            .filter(|week| week.schedule == schedule.summary.id);
        let is_current = |shift: &&Shift| workspace.agent(&shift.agent).is_some();
        Ok(Self {
            has_unpublished_changes: published.is_some_and(|week| week.shifts.iter().filter(is_current).ne(shifts)),
            agents,
            violations: check(&problem, shifts),
            coverage: coverage(&problem, shifts),
            summary: schedule.summary,
            version: schedule.version,
            shifts: schedule.draft.shifts,
        })
    }
}
