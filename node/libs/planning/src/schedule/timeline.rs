//! The week as one timeline of quarter hours per skill group, with the cost of understaffing and overstaffing.

use std::collections::{BTreeMap, BTreeSet};

use jiff::ToSpan;

use super::contract::SLOT_MINUTES;
use super::coverage::scheduled_agents;
use super::problem::{MINUTE_MS, Requirement, SLOT_MS, ScheduleProblem, instant_ms, local_time};
use super::roster::Cell;

/// The timeline starts this long before the week, because time zones differ by up to 26 hours.
const LEAD_SLOTS: u64 = 28 * 4;
/// The lead, the week, the same margin after it, and the longest shift.
const SLOTS: usize = (28 + 7 * 24 + 28 + 16) * 4;
/// The cost of a surplus agent for a quarter hour. A missing agent costs 1.
const OVERSTAFFING_COST: f32 = 0.1;
/// The same cost while no skill group needs an agent. It keeps surplus hours within the business hours.
const CLOSED_COST: f32 = 0.125;
/// The weight of demand outside the week, which another week's schedule can also cover.
const OUTSIDE_WEIGHT: f32 = 0.5;

pub(super) struct Timeline<'a> {
    pub(super) problem: &'a ScheduleProblem,
    start_ms: u64,
    /// The first cell of each skill group that has an agent.
    pub(super) offsets: BTreeMap<&'a str, usize>,
}

impl<'a> Timeline<'a> {
    pub(super) fn new(problem: &'a ScheduleProblem) -> Self {
        let groups: BTreeSet<_> = problem.agents.iter().flat_map(|agent| &agent.groups).collect();
        Self {
            problem,
            start_ms: (instant_ms(problem.week_start, 0, &problem.time_zone) / SLOT_MS - LEAD_SLOTS) * SLOT_MS,
            offsets: groups
                .into_iter()
                .enumerate()
                .map(|(index, group)| (group.as_str(), index * SLOTS))
                .collect(),
        }
    }

    /// Returns the slot that starts exactly at `at_ms`, if `length` slots from there fit on the timeline.
    pub(super) fn slot(&self, at_ms: u64, length: u32) -> Option<u32> {
        let slot = (at_ms.checked_sub(self.start_ms)? / SLOT_MS) as u32;
        (self.time_ms(slot) == at_ms && slot + length <= SLOTS as u32).then_some(slot)
    }

    pub(super) fn time_ms(&self, slot: u32) -> u64 {
        self.start_ms + u64::from(slot) * SLOT_MS
    }

    /// Returns the demand that the adjacent shifts leave.
    pub(super) fn cells(&self) -> Vec<Cell> {
        let times: Vec<_> = (0..SLOTS as u32)
            .map(|slot| self.time_ms(slot))
            .map(|at| (at, self.same_time_in_week(at)))
            .collect();
        let (mut cells, mut is_open) = (Vec::new(), [false; SLOTS]);
        for &group in self.offsets.keys() {
            let requirement = self
                .problem
                .requirements
                .iter()
                .find(|requirement| requirement.group == group);
            let required = |at: u64| {
                let Requirement {
                    start_ms,
                    interval_minutes,
                    agents,
                    ..
                } = requirement?;
                agents
                    .get((at.checked_sub(*start_ms)? / (u64::from(*interval_minutes) * MINUTE_MS)) as usize)
                    .copied()
            };
            // Shifts reach beyond the week at night and from other time zones. Without demand there, every week would
            // leave the same hours uncovered, so the requirement is assumed to repeat.
            let agents = times
                .iter()
                .map(|(at, in_week)| required(*at).or(required(*in_week)).unwrap_or(0.0));
            let slots = Requirement {
                group: group.to_owned(),
                start_ms: self.start_ms,
                interval_minutes: SLOT_MINUTES,
                agents: agents.collect(),
            };
            for (is_open, required) in is_open.iter_mut().zip(&slots.agents) {
                *is_open |= *required > 0.0;
            }
            let covered = scheduled_agents(&slots, self.problem.adjacent_shifts.iter());
            cells.extend(
                slots
                    .agents
                    .iter()
                    .zip(covered)
                    .zip(&times)
                    .map(|((required, covered), (at, in_week))| Cell {
                        demand: (required - covered) as f32,
                        under: if at == in_week { 1.0 } else { OUTSIDE_WEIGHT },
                        over: OVERSTAFFING_COST,
                        // The last missing agent of an interval costs three times as much as the first.
                        growth: 2.0 / required.max(1.0) as f32,
                    }),
            );
        }
        for slot in (0..SLOTS).filter(|slot| !is_open[*slot]) {
            for offset in self.offsets.values() {
                cells[offset + slot].over = CLOSED_COST;
            }
        }
        cells
    }

    fn same_time_in_week(&self, at_ms: u64) -> u64 {
        let local = local_time(at_ms, &self.problem.time_zone);
        let weeks = (local.date() - self.problem.week_start).get_days().div_euclid(7);
        local.saturating_sub(weeks.weeks()).timestamp().as_millisecond() as u64
    }
}
