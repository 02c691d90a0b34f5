//! Changes to published shifts that follow from swaps and time off.

use std::collections::BTreeMap;
use std::sync::Arc;

use engine::AppState;
use engine::service::records::Batch;
use jiff::tz::TimeZone;
use planning::schedule::{ScheduleViolation, Shift, check};
use routing::ids::{AgentId, TenantId};
use runtime::problem::Problem;

use super::draft::{ADJACENT_DAYS, DRAFTS, Schedule, Surroundings, sort_shifts};
use crate::compute::REQUEST_SLOTS;
use crate::period::date_at;
use crate::published::{self, PUBLISHED, Weeks};
use crate::workspace::Workspace;

/// A published shift and its new agent. Without one, the shift is removed.
type Move = (Shift, Option<AgentId>);

/// Adds the writes for `moves` to `batch`, and returns the violations that they would introduce. The drafts change too,
/// so that publishing them again does not undo the moves.
pub(crate) async fn reassign(
    state: &AppState,
    tenant: TenantId,
    moves: &[Move],
    batch: &mut Batch,
) -> Result<Vec<ScheduleViolation>, Problem> {
    let dates = Vec::from_iter(moves.iter().map(|(shift, _)| date_at(shift.start_ms, &TimeZone::UTC)));
    let Some((first, last)) = dates.iter().min().zip(dates.iter().max()) else {
        return Ok(Vec::new());
    };
    let workspace = Workspace::load(state, tenant).await?;
    batch.expect_revision(PUBLISHED, workspace.store.revision(PUBLISHED).await?);
    let mut weeks = published::weeks(
        state,
        tenant,
        first.plus_days(-7 - ADJACENT_DAYS),
        last.plus_days(1 + ADJACENT_DAYS),
    )
    .await?;
    let by_week = group_by_week(&weeks, moves)?;
    // A swap can span two weeks, so all of them change before any is checked.
    for (index, moves) in &by_week {
        let (start, week) = &mut weeks[*index];
        apply(&mut Arc::make_mut(week).shifts, moves);
        batch.put(PUBLISHED, &start.to_string(), week);
    }
    let mut introduced = Vec::new();
    for (index, moves) in by_week {
        let id = &weeks[index].1.schedule;
        let mut schedule = match Schedule::load(&workspace, id).await {
            // Only the schedule of a week that is over can have expired.
            Err(problem) if problem.code == "unknown_record" => continue,
            loaded => loaded?,
        };
        apply(&mut schedule.draft.shifts, &moves);
        batch
            .expect(DRAFTS, id, schedule.version)
            .put(DRAFTS, id, &schedule.draft);
        let (surroundings, weeks) = (schedule.surroundings(&workspace).await?, weeks.clone());
        let compare = move || {
            let before = violations(&schedule, &surroundings)?;
            let mut after = violations(&schedule, &Surroundings { weeks, ..surroundings })?;
            after.retain(|violation| !before.contains(violation));
            Ok::<_, Problem>(after)
        };
        introduced.extend(REQUEST_SLOTS.run(tenant, compare).await??);
    }
    Ok(introduced)
}

fn group_by_week<'a>(weeks: &Weeks, moves: &'a [Move]) -> Result<BTreeMap<usize, Vec<&'a Move>>, Problem> {
    let mut by_week = BTreeMap::<_, Vec<_>>::new();
    for one in moves {
        let index = weeks.iter().position(|(_, week)| week.shifts.contains(&one.0));
        by_week
            .entry(index.ok_or_else(published::shift_changed)?)
            .or_default()
            .push(one);
    }
    Ok(by_week)
}

/// Matches shifts by overlap, because a planner may have moved one in the draft since it was published.
fn apply(shifts: &mut Vec<Shift>, moves: &[&Move]) {
    shifts.retain_mut(|shift| {
        let matches = |moved: &Shift| {
            moved.agent == shift.agent && moved.start_ms < shift.end_ms && shift.start_ms < moved.end_ms
        };
        match moves.iter().find(|(moved, _)| matches(moved)) {
            Some((_, None)) => return false,
            Some((_, Some(agent))) => shift.agent = agent.to_string(),
            None => {}
        }
        true
    });
    sort_shifts(shifts);
}

/// Returns the violations of the schedule's published shifts.
fn violations(schedule: &Schedule, surroundings: &Surroundings) -> Result<Vec<ScheduleViolation>, Problem> {
    let problem = surroundings.problem(schedule)?;
    Ok(surroundings
        .published(schedule)
        .map(|week| check(&problem, &week.shifts))
        .unwrap_or_default())
}
