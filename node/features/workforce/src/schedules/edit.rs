//! A planner's changes to the shifts of a draft.

use engine::service::records::Batch;
use planning::schedule::Shift;
use routing::ids::AgentId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;

use super::draft::{DRAFTS, Schedule};
use super::view::ScheduleView;
use crate::compute::REQUEST_SLOTS;
use crate::planner::{Planner, check_version};
use crate::workspace::Workspace;

const SHIFTS_PER_AGENT_MAX: usize = 21;
const BREAKS_MAX: usize = 16;

/// Changes that apply together. To change a shift, remove it and add its replacement.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ScheduleEdit {
    /// The version of the schedule on which the changes are based.
    version: u64,
    /// The shifts to remove.
    #[serde(default)]
    #[schema(max_items = 2000)]
    remove: Vec<ShiftKey>,
    /// The shifts to add. They may break rules, which the response then lists.
    #[serde(default)]
    #[schema(max_items = 2000)]
    add: Vec<Shift>,
}

/// The identity of a shift in a schedule.
#[derive(Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ShiftKey {
    /// The agent.
    agent: AgentId,
    /// The start of the shift, in Unix milliseconds.
    start_ms: u64,
}

fn position(shifts: &[Shift], agent: &str, start_ms: u64) -> Result<usize, usize> {
    shifts.binary_search_by_key(&(agent, start_ms), |shift| (shift.agent.as_str(), shift.start_ms))
}

impl ScheduleEdit {
    pub(crate) async fn commit(self, planner: &Planner, id: &str) -> Result<ScheduleView, Problem> {
        let workspace = planner.workspace().await?;
        let mut schedule = Schedule::load(&workspace, id).await?;
        check_version(self.version, schedule.version)?;
        let target = format!("{id} ({} removed, {} added)", self.remove.len(), self.add.len());
        let surroundings = schedule.surroundings(&workspace).await?;
        let work = move || {
            self.apply(&mut schedule, &surroundings.workspace)?;
            let (id, mut batch) = (&schedule.summary.id, Batch::default());
            batch
                .expect(DRAFTS, id, schedule.version)
                .put(DRAFTS, id, &schedule.draft);
            ScheduleView::new(schedule, &surroundings).map(|view| (view, batch))
        };
        let (view, batch) = REQUEST_SLOTS.run(workspace.tenant, work).await??;
        let version = planner.commit(batch, "edit_schedule", &target).await?;
        Ok(ScheduleView { version, ..view })
    }

    fn apply(self, schedule: &mut Schedule, workspace: &Workspace) -> Result<(), Problem> {
        let (reach, shifts) = (schedule.reach()?, &mut schedule.draft.shifts);
        for (index, key) in self.remove.iter().enumerate() {
            let missing = |_| {
                Problem::invalid(
                    "invalid_value",
                    format!("/remove/{index}"),
                    "the schedule has no such shift",
                )
            };
            shifts.remove(position(shifts, &key.agent.to_string(), key.start_ms).map_err(missing)?);
        }
        for (index, shift) in self.add.into_iter().enumerate() {
            let count = shifts.partition_point(|other| other.agent <= shift.agent)
                - shifts.partition_point(|other| other.agent < shift.agent);
            let reason = match position(shifts, &shift.agent, shift.start_ms) {
                _ if workspace.agent(&shift.agent).is_none() => "the shift's agent was not found".to_owned(),
                _ if !schedule.draft.required.contains_key(&shift.group) => {
                    "the schedule has no such skill group".to_owned()
                }
                _ if !shift.is_well_formed() => {
                    "a shift must last up to 24 hours and contain its breaks, in order".to_owned()
                }
                _ if !reach.contains(&shift.start_ms) => "the shift is outside the schedule's week".to_owned(),
                _ if shift.breaks.len() > BREAKS_MAX => format!("a shift can have at most {BREAKS_MAX} breaks"),
                _ if count >= SHIFTS_PER_AGENT_MAX => {
                    format!("an agent can have at most {SHIFTS_PER_AGENT_MAX} shifts")
                }
                Ok(_) => "the agent already has a shift that starts at this time".to_owned(),
                Err(free) => {
                    shifts.insert(free, shift);
                    continue;
                }
            };
            return Err(Problem::invalid("invalid_value", format!("/add/{index}"), reason));
        }
        Ok(())
    }
}
