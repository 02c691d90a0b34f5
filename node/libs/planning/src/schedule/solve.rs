//! Generates a week's shifts, or explains why none exist.

use super::check::check;
use super::contract::{InvalidField, SLOT_MINUTES};
use super::encode::{AgentWeek, choice_count};
use super::problem::{ScheduleProblem, Shift, by_agent};
use super::roster::{Employee, RosterError, RosterModel, is_feasible, optimize};
use super::rules::{ScheduleConflict, ScheduleError, ScheduleRule};
use super::timeline::Timeline;
use crate::{Canceled, Control};

/// The search budget for each agent and unit of effort.
const WORK_PER_AGENT: u64 = 20_000_000;
/// A small team with flexible contracts needs more: this much per permitted shift, up to [`SMALL_TEAM_WORK`].
const WORK_PER_CHOICE: u64 = 100_000;
const SMALL_TEAM_WORK: u64 = 1_000_000_000;
/// The limit on the permitted shifts of all agents, which take 48 bytes each.
const MAX_CHOICES: usize = 12_000_000;
const MAX_CONFLICTS: usize = 20;

/// The settings of the search. The same problem and options give the same shifts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SolveOptions {
    /// The seed of the random choices.
    pub seed: u64,
    /// The length of the search, from 1 to 100. In a release build, each unit takes roughly 20 ms per agent, and up to
    /// a second for fewer than 50 agents.
    pub effort: u32,
}

impl Default for SolveOptions {
    fn default() -> Self {
        Self { seed: 0, effort: 1 }
    }
}

/// Returns shifts that keep every hard rule and cover the requirements as well as the search could, ordered by the
/// problem's agents and then by time. Too few agents is not an error: see [`coverage`](fn@super::coverage).
///
/// # Errors
///
/// Fails if the input is out of range, if an agent's rules conflict, or if `control` is canceled.
pub fn solve(
    problem: &ScheduleProblem,
    options: &SolveOptions,
    control: &Control,
) -> Result<Vec<Shift>, ScheduleError> {
    problem.validate()?;
    InvalidField::unless((1..=100).contains(&options.effort), "effort", "must be from 1 to 100")?;
    let timeline = Timeline::new(problem);
    let mut adjacent = by_agent(&problem.adjacent_shifts);
    let (mut weeks, mut employees, mut conflicts, mut choices) = (Vec::new(), Vec::new(), Vec::new(), 0);
    for agent in &problem.agents {
        control.report(0.0)?;
        let mut week = AgentWeek::new(&timeline, agent, adjacent.remove(agent.id.as_str()).unwrap_or_default());
        match feasible_employee(&mut week) {
            Some(employee) => employees.push(employee),
            None => conflicts.push(minimal_conflict(week.clone(), control)?),
        }
        if conflicts.len() == MAX_CONFLICTS {
            break;
        }
        choices += choice_count(&week.agent.contract);
        let advice = "have too many possible shifts; raise `step_minutes`, or narrow the start times or shift lengths";
        InvalidField::unless(choices <= MAX_CHOICES, "agents", advice)?;
        weeks.push(week);
    }
    if !conflicts.is_empty() {
        return Err(ScheduleError::Infeasible(conflicts));
    }

    let model = RosterModel {
        cells: timeline.cells(),
        employees,
    };
    let least_work = SMALL_TEAM_WORK.min(WORK_PER_CHOICE * choices as u64);
    let work = least_work.max(WORK_PER_AGENT * weeks.len() as u64) * u64::from(options.effort);
    let lines = match optimize(&model, options.seed, work, control) {
        Ok(lines) => lines,
        Err(RosterError::Canceled(canceled)) => return Err(canceled.into()),
        Err(RosterError::Infeasible(index)) => {
            return Err(ScheduleError::Infeasible(vec![minimal_conflict(
                weeks.swap_remove(index),
                control,
            )?]));
        }
    };
    let decoded = weeks.iter().zip(&model.employees).zip(&lines);
    let shifts: Vec<_> = decoded
        .flat_map(|((week, employee), line)| week.shifts(employee, line))
        .collect();
    let violations = check(problem, &shifts);
    if violations.is_empty() {
        Ok(shifts)
    } else {
        Err(ScheduleError::Rejected(violations))
    }
}

/// Encodes a week. Two restrictions are not hard rules, and give way if they must: that time off is not made up for on
/// other days, and the contract's step.
fn feasible_employee(week: &mut AgentWeek) -> Option<Employee> {
    let encode = |week: &AgentWeek| Some(week.employee()).filter(is_feasible);
    [week.agent.contract.step_minutes, SLOT_MINUTES]
        .into_iter()
        .find_map(|step| {
            week.agent.contract.step_minutes = step;
            week.shortened_by_time_off()
                .as_ref()
                .and_then(encode)
                .or_else(|| encode(week))
        })
}

/// Drops each rule without which the week stays infeasible (the deletion filter of Chinneck and Dravnieks, 1991).
fn minimal_conflict(mut week: AgentWeek, control: &Control) -> Result<ScheduleConflict, Canceled> {
    use ScheduleRule::*;
    let mut rules = Vec::new();
    // The rules whose removal enlarges the search most come last.
    for rule in [
        MinWeeklyMinutes,
        MinConsecutiveDaysOff,
        MaxConsecutiveDays,
        MinRest,
        TimeOff,
        MaxDaysPerWeek,
        Weekdays,
        MaxWeeklyMinutes,
        Breaks,
        StartTime,
        ShiftLength,
    ] {
        control.report(0.0)?;
        let relaxed = week.without(rule);
        if is_feasible(&relaxed.employee()) {
            rules.push(rule);
        } else {
            week = relaxed;
        }
    }
    rules.sort();
    Ok(ScheduleConflict {
        agent: week.agent.id,
        rules,
    })
}
