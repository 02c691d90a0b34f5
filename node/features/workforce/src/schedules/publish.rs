//! Publishing and withdrawing a schedule.

use std::collections::BTreeMap;

use axum::http::StatusCode;
use engine::notifications::{Notice, NotificationKind, Recipients};
use engine::service::records::Batch;
use planning::schedule::{ScheduleRule, ScheduleViolation, Shift};
use routing::ids::AgentId;
use runtime::problem::Problem;
use serde::Deserialize;
use utoipa::ToSchema;

use super::draft::{DRAFTS, Schedule, Surroundings};
use super::view::ScheduleView;
use crate::catalog::PlanKind;
use crate::compute::REQUEST_SLOTS;
use crate::planner::{Planner, check_version};
use crate::published::{MY_SCHEDULE_PATH, PUBLISHED, PublishedWeek};
use crate::time_off::TIME_OFF;

/// The rules that a planner cannot waive, because agents' calendars and adherence depend on them.
const MANDATORY: [ScheduleRule; 3] = [ScheduleRule::Overlap, ScheduleRule::OutsideWeek, ScheduleRule::TimeOff];

/// The conditions for publishing a schedule.
#[derive(Clone, Copy, Debug, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct PublishScheduleRequest {
    /// The version that the planner reviewed.
    version: u64,
    /// Whether to publish despite broken rules, for example for agreed overtime. The rules `overlap`, `outside_week`
    /// and `time_off` still apply.
    #[serde(default)]
    allow_violations: bool,
}

impl PublishScheduleRequest {
    pub(crate) async fn commit(self, planner: &Planner, id: &str) -> Result<ScheduleView, Problem> {
        let (store, summaries, mut batch) = (&planner.store, PlanKind::Schedule.summaries(), Batch::default());
        // Time off or a neighboring week could otherwise change between the check and the commit.
        batch.expect_revision(TIME_OFF, store.revision(TIME_OFF).await?);
        batch.expect_revision(PUBLISHED, store.revision(PUBLISHED).await?);
        let workspace = planner.workspace().await?;
        let mut schedule = Schedule::load(&workspace, id).await?;
        check_version(self.version, schedule.version)?;
        let (surroundings, start) = (schedule.surroundings(&workspace).await?, schedule.summary.start);
        if let Some((other, _)) = surroundings
            .weeks
            .iter()
            .find(|(other, _)| (1..7).contains(&other.days_since(start).abs()))
        {
            let detail = format!("the week overlaps the published week from {other}; unpublish that one first");
            return Err(Problem::new(StatusCode::CONFLICT, "wrong_state", detail));
        }
        if let Some(week) = surroundings.published(&schedule).filter(|week| week.schedule != id)
            && let Some(mut replaced) = store.get(summaries, &week.schedule).await?
        {
            replaced.value.published = false;
            batch
                .expect(summaries, &replaced.key, replaced.version)
                .put(summaries, &replaced.key, &replaced.value);
        }
        schedule.summary.published = true;
        batch
            .expect(DRAFTS, id, schedule.version)
            .put(summaries, id, &schedule.summary);
        let work = move || {
            let view = ScheduleView::new(schedule, &surroundings)?;
            self.check(&view.violations, &surroundings)?;
            let week = PublishedWeek {
                schedule: view.summary.id.clone(),
                shifts: view.shifts.clone(),
            };
            let before = surroundings.weeks.iter().find(|(other, _)| *other == start);
            let before = before.map_or(&[][..], |(_, week)| week.shifts.as_slice());
            notify_changed(&mut batch, start.to_string(), before, &week.shifts);
            batch.put(PUBLISHED, &start.to_string(), &week);
            Ok::<_, Problem>((view, batch))
        };
        let (view, batch) = REQUEST_SLOTS.run(workspace.tenant, work).await??;
        let target = format!("{id} (week from {start}, {} violations)", view.violations.len());
        planner.commit(batch, "publish_schedule", &target).await?;
        Ok(ScheduleView {
            has_unpublished_changes: false,
            ..view
        })
    }

    fn check(self, violations: &[ScheduleViolation], surroundings: &Surroundings) -> Result<(), Problem> {
        let Some(first) = violations
            .iter()
            .find(|one| !self.allow_violations || MANDATORY.contains(&one.rule))
        else {
            return Ok(());
        };
        let detail = surroundings.with_name(
            &format!("the schedule was not published, because {first}"),
            &first.agent,
        );
        Err(Problem::new(StatusCode::CONFLICT, "schedule_rule_violated", detail))
    }
}

/// Notifies the agents whose shifts differ in the week from `start`.
fn notify_changed(batch: &mut Batch, start: String, before: &[Shift], after: &[Shift]) {
    let mut by_agent = BTreeMap::<&str, [Vec<&Shift>; 2]>::new();
    for (side, shifts) in [before, after].into_iter().enumerate() {
        for shift in shifts {
            by_agent.entry(&shift.agent).or_default()[side].push(shift);
        }
    }
    by_agent.retain(|_, [old, new]| old.len() != new.len() || old.iter().any(|shift| !new.contains(shift)));
    let agents: Vec<AgentId> = by_agent.keys().filter_map(|agent| agent.parse().ok()).collect();
    if !agents.is_empty() {
        let notice = Notice {
            reference: start.clone(),
            detail: Some(start),
            path: Some(MY_SCHEDULE_PATH.to_owned()),
            ..Notice::new(Recipients::Agents(agents), NotificationKind::ScheduleChanged)
        };
        notice.add_to(batch);
    }
}

/// Hides a schedule from agents. Does nothing if it is not published.
pub(crate) async fn unpublish(planner: &Planner, id: &str) -> Result<(), Problem> {
    let (summaries, mut batch) = (PlanKind::Schedule.summaries(), Batch::default());
    let mut summary = PlanKind::Schedule.read(&planner.store, summaries, id).await?;
    if std::mem::take(&mut summary.value.published) {
        batch
            .expect(summaries, id, summary.version)
            .put(summaries, id, &summary.value);
        let start = summary.value.start.to_string();
        batch.delete(PUBLISHED, &start);
        if let Some(week) = planner.store.get(PUBLISHED, &start).await? {
            notify_changed(&mut batch, start, &week.value.shifts, &[]);
        }
        planner.commit(batch, "unpublish_schedule", id).await?;
    }
    Ok(())
}
