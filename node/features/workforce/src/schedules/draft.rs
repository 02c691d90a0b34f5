//! The stored schedule, and the scheduling problem that it poses under the current contracts and time off.

use std::collections::BTreeMap;
use std::ops::Range;

use engine::service::records::Collection;
use planning::schedule::{Requirement, ScheduleAgent, ScheduleProblem, Shift};
use routing::ids::{AgentId, Millis};
use runtime::problem::Problem;
use serde::{Deserialize, Serialize};

use crate::catalog::{PlanKind, PlanSummary};
use crate::compute::unusable;
use crate::period::time_zone;
use crate::published::{self, PublishedWeek, Weeks};
use crate::settings::Configuration;
use crate::time_off;
use crate::workspace::Workspace;

pub(crate) const DRAFTS: Collection<Draft> = PlanKind::Schedule.contents();
/// How far a week's shifts can lie outside it, through agents' time zones and night shifts.
const MARGIN_MS: u64 = 51 * 3_600_000;
/// How many days apart two weeks can start and still share the longest run of working days that a contract allows.
pub(super) const ADJACENT_DAYS: i32 = 20;

/// A week's shifts, with a copy of the requirement so that the staffing plan can be deleted.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Draft {
    /// The ID of the staffing plan's forecast.
    pub forecast: String,
    pub interval_minutes: u32,
    /// The agents to schedule in each interval, by skill group.
    pub required: BTreeMap<String, Vec<u32>>,
    /// The skill groups that each agent can work for. The agent's own comes first.
    pub groups: BTreeMap<AgentId, Vec<String>>,
    /// The shifts in the order of [`sort_shifts`].
    pub shifts: Vec<Shift>,
}

pub(super) fn sort_shifts(shifts: &mut [Shift]) {
    shifts.sort_by(|a, b| (&a.agent, a.start_ms).cmp(&(&b.agent, b.start_ms)));
}

pub(crate) struct Schedule {
    pub summary: PlanSummary,
    /// The version of the draft.
    pub version: u64,
    pub draft: Draft,
}

impl Schedule {
    /// Returns a schedule without the agents who were removed, so that their shifts show as missing coverage.
    pub(crate) async fn load(workspace: &Workspace, id: &str) -> Result<Self, Problem> {
        let summary = PlanKind::Schedule.summary(&workspace.store, id).await?;
        let mut stored = PlanKind::Schedule.read(&workspace.store, DRAFTS, id).await?;
        stored
            .value
            .shifts
            .retain(|shift| workspace.agent(&shift.agent).is_some());
        Ok(Self {
            summary,
            version: stored.version,
            draft: stored.value,
        })
    }

    /// Returns the period in which the week's shifts can lie.
    pub(super) fn reach(&self) -> Result<Range<Millis>, Problem> {
        let week = self.summary.period()?.millis();
        Ok(week.start.saturating_sub(MARGIN_MS)..week.end + MARGIN_MS)
    }

    pub(crate) async fn surroundings(&self, workspace: &Workspace) -> Result<Surroundings, Problem> {
        let (state, tenant, start, reach) = (&workspace.state, workspace.tenant, self.summary.start, self.reach()?);
        let mut absences = BTreeMap::<_, Vec<_>>::new();
        for (agent, from_ms, until_ms) in time_off::approved(state, tenant, reach.start, reach.end).await? {
            absences.entry(agent).or_default().push(from_ms..until_ms);
        }
        Ok(Surroundings {
            configuration: Configuration::load(workspace).await?,
            time_off: absences,
            weeks: published::weeks(
                state,
                tenant,
                start.plus_days(-ADJACENT_DAYS),
                start.plus_days(ADJACENT_DAYS),
            )
            .await?,
            workspace: workspace.clone(),
        })
    }
}

/// Everything outside a schedule that its rules depend on.
pub(crate) struct Surroundings {
    pub(super) workspace: Workspace,
    pub(super) configuration: Configuration,
    pub(super) time_off: BTreeMap<AgentId, Vec<Range<Millis>>>,
    /// The published weeks around the schedule, including its own.
    pub(super) weeks: Weeks,
}

impl Surroundings {
    /// Returns what is published for the schedule's week, which may come from another schedule.
    pub(super) fn published(&self, schedule: &Schedule) -> Option<&PublishedWeek> {
        self.weeks
            .iter()
            .find(|(start, _)| *start == schedule.summary.start)
            .map(|(_, week)| &**week)
    }

    /// Returns an agent's skill groups. An agent who joined after the staffing plan gets those of an equal colleague.
    fn groups_of<'a>(&self, agent: AgentId, draft: &'a Draft) -> Option<&'a Vec<String>> {
        let abilities = |agent| {
            self.workspace
                .agents
                .get(&agent)
                .map(|one| (&one.queues, &one.skills, &one.capacity))
        };
        let own = abilities(agent);
        draft
            .groups
            .get(&agent)
            .or_else(|| Some(draft.groups.iter().find(|(other, _)| abilities(**other) == own)?.1))
    }

    pub(crate) fn problem(&self, Schedule { summary, draft, .. }: &Schedule) -> Result<ScheduleProblem, Problem> {
        let (period, mut agents) = (summary.period()?, Vec::new());
        for id in self.configuration.schedulable(&self.workspace) {
            let Some(groups) = self.groups_of(id, draft) else {
                continue;
            };
            let profile = &self.configuration.profiles[&id];
            agents.push(ScheduleAgent {
                id: id.to_string(),
                groups: groups.clone(),
                time_zone: profile
                    .time_zone
                    .as_deref()
                    .map_or_else(|| Ok(period.zone.clone()), time_zone)?,
                contract: self.configuration.settings.contract_of(profile).map_err(unusable)?,
                preferences: profile.preferences.clone(),
                time_off: self.time_off.get(&id).cloned().unwrap_or_default(),
            });
        }
        let requirements = draft.required.iter().map(|(group, required)| Requirement {
            group: group.clone(),
            start_ms: period.millis().start,
            interval_minutes: draft.interval_minutes,
            agents: required.iter().copied().map(f64::from).collect(),
        });
        let adjacent = self
            .weeks
            .iter()
            .filter(|(start, _)| start.days_since(summary.start).abs() >= 7);
        let adjacent = adjacent
            .flat_map(|(_, week)| &week.shifts)
            .filter(|shift| self.workspace.agent(&shift.agent).is_some());
        Ok(ScheduleProblem {
            week_start: summary.start.0,
            requirements: requirements.collect(),
            time_zone: period.zone,
            agents,
            adjacent_shifts: adjacent.cloned().collect(),
        })
    }

    /// Replaces an agent's ID in a message with the agent's name.
    pub(super) fn with_name(&self, message: &str, agent: &str) -> String {
        message.replace(
            agent,
            self.workspace.agent(agent).map_or(agent, |settings| &settings.name),
        )
    }
}
