//! Scheduled against required agents.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::problem::{MINUTE_MS, Requirement, ScheduleProblem, Shift};

/// The required and scheduled agents of one skill group in consecutive intervals.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct GroupCoverage {
    /// The name of the skill group.
    pub group: String,
    /// The start of the first interval, in milliseconds since the Unix epoch.
    pub start_ms: u64,
    /// The length of each interval.
    pub interval_minutes: u32,
    /// The required agents per interval.
    pub required: Vec<f64>,
    /// The mean number of agents who are on a shift and not on a break, per interval.
    pub scheduled: Vec<f64>,
    /// The required agent hours in all intervals.
    pub required_hours: f64,
    /// The agent hours that are missing in understaffed intervals.
    pub understaffed_hours: f64,
    /// The surplus agent hours in overstaffed intervals.
    pub overstaffed_hours: f64,
}

/// Returns the coverage of each requirement by `shifts` and the problem's adjacent shifts. Malformed shifts cover nothing.
pub fn coverage(problem: &ScheduleProblem, shifts: &[Shift]) -> Vec<GroupCoverage> {
    let of_group = |requirement: &Requirement| {
        let scheduled = scheduled_agents(requirement, shifts.iter().chain(&problem.adjacent_shifts));
        let hours = f64::from(requirement.interval_minutes) / 60.0;
        let excess = |a: &[f64], b: &[f64]| a.iter().zip(b).map(|(a, b)| (a - b).max(0.0) * hours).sum();
        GroupCoverage {
            group: requirement.group.clone(),
            start_ms: requirement.start_ms,
            interval_minutes: requirement.interval_minutes,
            required: requirement.agents.clone(),
            required_hours: requirement.agents.iter().sum::<f64>() * hours,
            understaffed_hours: excess(&requirement.agents, &scheduled),
            overstaffed_hours: excess(&scheduled, &requirement.agents),
            scheduled,
        }
    };
    problem.requirements.iter().map(of_group).collect()
}

/// Returns the mean number of working agents in each interval of `requirement`.
pub(super) fn scheduled_agents<'a>(requirement: &Requirement, shifts: impl Iterator<Item = &'a Shift>) -> Vec<f64> {
    let interval_ms = u64::from(requirement.interval_minutes.max(1)) * MINUTE_MS;
    let mut worked_ms = vec![0; requirement.agents.len()];
    let shifts = shifts.filter(|shift| shift.group == requirement.group && shift.is_well_formed());
    for period in shifts.flat_map(Shift::working_periods) {
        let [start, end] = [period.start, period.end].map(|at| at.saturating_sub(requirement.start_ms));
        for index in start / interval_ms..end.div_ceil(interval_ms).min(worked_ms.len() as u64) {
            worked_ms[index as usize] += end.min((index + 1) * interval_ms) - start.max(index * interval_ms);
        }
    }
    worked_ms.iter().map(|ms| *ms as f64 / interval_ms as f64).collect()
}
