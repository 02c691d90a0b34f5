//! Translates an agent's week into the optimizer's model, and a line back into shifts.

use std::sync::Arc;

use jiff::ToSpan;
use jiff::civil::Date;

use super::contract::{BreakRule, Contract, LONGEST_RUN, LONGEST_SHIFT, SLOT_MINUTES};
use super::problem::{MINUTE_MS, ScheduleAgent, Shift, ShiftBreak, instant_ms, local_time};
use super::roster::{BreakWindow, Choice, Day, Employee, Lane, Limits, Line};
use super::rules::ScheduleRule;
use super::timeline::Timeline;

// A missing agent costs at least 1 per quarter hour.
/// The cost of a shift on a preferred day off.
const DAY_OFF_COST: f32 = 2.0;
/// The cost of each hour between a shift's start and the preferred start.
const START_HOUR_COST: f32 = 0.25;
/// The cost of a shift for a skill group other than the agent's first.
const OTHER_GROUP_COST: f32 = 0.1;

/// Everything that determines one agent's feasible weeks.
#[derive(Clone)]
pub(super) struct AgentWeek<'a> {
    timeline: &'a Timeline<'a>,
    pub(super) agent: ScheduleAgent,
    adjacent: Vec<&'a Shift>,
    min_minutes: u32,
}

/// Returns the breaks of a shift of `length` minutes.
fn break_rules(contract: &Contract, length: u32) -> impl Iterator<Item = &BreakRule> {
    contract
        .breaks
        .iter()
        .filter(move |rule| length >= rule.min_shift_minutes.max(rule.earliest_after_minutes + rule.minutes))
}

/// Returns the values from `first` in the given steps, and the last quarter hour up to `last`.
fn steps(first: u32, last: u32, step: u32) -> impl Iterator<Item = u32> {
    let last = last / SLOT_MINUTES * SLOT_MINUTES;
    (first..last).step_by(step as usize).chain([last])
}

/// Returns an upper bound of the number of different shifts that a contract permits in a week.
pub(super) fn choice_count(contract: &Contract) -> usize {
    contract.weekdays.len()
        * steps(
            contract.earliest_start_minute,
            contract.latest_start_minute,
            contract.step_minutes,
        )
        .count()
        * steps(
            contract.min_shift_minutes,
            contract.max_shift_minutes,
            contract.step_minutes,
        )
        .count()
}

impl<'a> AgentWeek<'a> {
    pub(super) fn new(timeline: &'a Timeline<'a>, agent: &ScheduleAgent, adjacent: Vec<&'a Shift>) -> Self {
        Self {
            timeline,
            agent: agent.clone(),
            adjacent,
            min_minutes: agent.min_weekly_minutes(timeline.problem.week_start),
        }
    }

    /// Returns this week without one of its rules.
    pub(super) fn without(&self, rule: ScheduleRule) -> Self {
        let mut week = self.clone();
        let contract = &mut week.agent.contract;
        match rule {
            ScheduleRule::TimeOff => week.agent.time_off.clear(),
            ScheduleRule::Weekdays => contract.weekdays = (1..=7).collect(),
            ScheduleRule::StartTime => (contract.earliest_start_minute, contract.latest_start_minute) = (0, 1439),
            ScheduleRule::ShiftLength => {
                (contract.min_shift_minutes, contract.max_shift_minutes) = (SLOT_MINUTES, LONGEST_SHIFT)
            }
            ScheduleRule::Breaks => contract.breaks.clear(),
            ScheduleRule::MinRest => contract.min_rest_minutes = 0,
            ScheduleRule::MinWeeklyMinutes => week.min_minutes = 0,
            ScheduleRule::MaxWeeklyMinutes => contract.max_weekly_minutes = week.min_minutes + LONGEST_SHIFT * 7,
            ScheduleRule::MaxDaysPerWeek => contract.max_days_per_week = 7,
            ScheduleRule::MaxConsecutiveDays => contract.max_consecutive_days = 7 + 2 * LONGEST_RUN,
            ScheduleRule::MinConsecutiveDaysOff => contract.min_consecutive_days_off = 1,
            ScheduleRule::MalformedShift
            | ScheduleRule::UnknownAgent
            | ScheduleRule::OutsideWeek
            | ScheduleRule::SkillGroup
            | ScheduleRule::Overlap
            | ScheduleRule::OneShiftPerDay => {}
        }
        week
    }

    /// Returns this week with one working day less for each whole day of time off, if there is such a day.
    pub(super) fn shortened_by_time_off(&self) -> Option<Self> {
        let agent = &self.agent;
        let is_off = |date: &Date| {
            let [start, end] = [0, 1440].map(|minute| instant_ms(*date, minute, &agent.time_zone));
            agent.contract.weekdays.contains(&(date.weekday() as u8))
                && agent.time_off.iter().any(|off| off.start <= start && end <= off.end)
        };
        let days_off = self.dates().filter(is_off).count() as u32;
        (days_off > 0).then(|| {
            let mut week = self.clone();
            week.agent.contract.max_days_per_week = agent.working_days().saturating_sub(days_off);
            week
        })
    }

    fn dates(&self) -> impl Iterator<Item = Date> {
        self.timeline.problem.week_start.series(1.day()).take(7)
    }

    pub(super) fn employee(&self) -> Employee {
        let contract = &self.agent.contract;
        let lengths = steps(
            contract.min_shift_minutes,
            contract.max_shift_minutes,
            contract.step_minutes,
        );
        let shapes: Vec<_> = lengths.map(|length| shape(contract, length)).collect();
        let mut days = self.adjacent_days(-1, -1);
        days.reverse();
        days.extend(self.dates().map(|date| Day {
            choices: self.choices(date, &shapes).into(),
            off_cost: Some(0.0),
            weekend: false,
        }));
        days.extend(self.adjacent_days(7, 1));
        let lanes = self.agent.groups.iter().enumerate().map(|(index, group)| Lane {
            offset: self.timeline.offsets[group.as_str()],
            cost: if index == 0 { 0.0 } else { OTHER_GROUP_COST },
        });
        let limits = Limits {
            minutes: self.min_minutes..=contract.max_weekly_minutes,
            working_run: 1..=days.len().min(contract.max_consecutive_days as usize),
            min_days_off: contract.min_consecutive_days_off as usize,
            weekends: days.len(),
            quotas: vec![contract.max_days_per_week as usize],
        };
        Employee {
            days,
            lanes: lanes.collect(),
            limits,
        }
    }

    /// Returns the fixed days that the rules on consecutive days depend on, from day `first` away from the week.
    fn adjacent_days(&self, first: i32, direction: i32) -> Vec<Day> {
        let contract = &self.agent.contract;
        let day_of = |shift: &&Shift| {
            (local_time(shift.start_ms, &self.agent.time_zone).date() - self.timeline.problem.week_start).get_days()
        };
        let worked: Vec<_> = self.adjacent.iter().map(day_of).collect();
        let works = |distance: &u32| worked.contains(&(first + direction * *distance as i32));
        let (off, on) = match (0..contract.min_consecutive_days_off).find(works) {
            None => (0, 0),
            Some(0) => (
                0,
                (0..contract.max_consecutive_days.min(LONGEST_RUN))
                    .take_while(works)
                    .count(),
            ),
            Some(off) => (off as usize, 1),
        };
        // `choices` already keeps the rest around these shifts.
        let shift = Choice {
            start: u32::MAX,
            ..Choice::default()
        };
        let mut days = vec![
            Day {
                choices: Arc::default(),
                off_cost: Some(0.0),
                weekend: false
            };
            off
        ];
        days.resize(
            off + on,
            Day {
                choices: Arc::new([shift]),
                off_cost: None,
                weekend: false,
            },
        );
        days
    }

    fn choices(&self, date: Date, shapes: &[Choice]) -> Vec<Choice> {
        let (agent, contract) = (&self.agent, &self.agent.contract);
        let mut choices = Vec::new();
        if !contract.weekdays.contains(&(date.weekday() as u8)) {
            return choices;
        }
        let rest_ms = u64::from(contract.min_rest_minutes) * MINUTE_MS;
        let latest_ms = instant_ms(date, contract.latest_start_minute, &agent.time_zone)
            .min(instant_ms(date, 1440, &agent.time_zone) - 1);
        for minute in steps(
            contract.earliest_start_minute,
            contract.latest_start_minute,
            contract.step_minutes,
        ) {
            let start_ms = instant_ms(date, minute, &agent.time_zone);
            let cost = self.preference_cost(date, minute);
            for shape in shapes {
                let Some(start) = self.timeline.slot(start_ms, shape.cells.end) else {
                    continue;
                };
                let end = start + shape.cells.end;
                let end_ms = self.timeline.time_ms(end);
                let too_close = |other: &&Shift| start_ms < other.end_ms + rest_ms && other.start_ms < end_ms + rest_ms;
                if start_ms <= latest_ms
                    && !agent.has_time_off(start_ms, end_ms)
                    && !self.adjacent.iter().any(too_close)
                {
                    choices.push(Choice {
                        cells: start..end,
                        start,
                        ready: start + shape.ready,
                        cost,
                        ..shape.clone()
                    });
                }
            }
        }
        choices
    }

    fn preference_cost(&self, date: Date, minute: u32) -> f32 {
        let preferences = &self.agent.preferences;
        let distance = preferences
            .start_minute
            .map_or(0, |preferred| preferred.abs_diff(minute));
        let on_day_off = preferences.days_off.contains(&(date.weekday() as u8));
        START_HOUR_COST * distance.min(1440 - distance) as f32 / 60.0 + DAY_OFF_COST * f32::from(on_day_off)
    }

    /// Returns the shifts of a `line` of this week's `employee`, without those of the adjacent weeks.
    pub(super) fn shifts(&self, employee: &Employee, line: &Line) -> Vec<Shift> {
        let shifts = employee.days.iter().zip(line).filter_map(|(day, assignment)| {
            let assignment = assignment.filter(|_| day.off_cost.is_some())?;
            let cells = &day.choices[assignment.choice].cells;
            let rules = break_rules(&self.agent.contract, cells.len() as u32 * SLOT_MINUTES);
            let breaks = rules.zip(assignment.breaks).map(|(rule, position)| {
                let start_ms = self.timeline.time_ms(cells.start + u32::from(position));
                ShiftBreak {
                    start_ms,
                    end_ms: start_ms + u64::from(rule.minutes) * MINUTE_MS,
                    paid: rule.paid,
                }
            });
            Some(Shift {
                agent: self.agent.id.clone(),
                group: self.agent.groups[assignment.lane].clone(),
                start_ms: self.timeline.time_ms(cells.start),
                end_ms: self.timeline.time_ms(cells.end),
                breaks: breaks.collect(),
            })
        });
        shifts.collect()
    }
}

/// Returns a shift of `length` minutes that starts in slot 0.
fn shape(contract: &Contract, length: u32) -> Choice {
    let window = |rule: &BreakRule| {
        let latest = rule.latest_after_minutes.min(length - rule.minutes);
        BreakWindow {
            starts: (rule.earliest_after_minutes / SLOT_MINUTES) as u8..(latest / SLOT_MINUTES) as u8 + 1,
            length: rule.minutes.div_ceil(SLOT_MINUTES) as u8,
        }
    };
    let unpaid: u32 = break_rules(contract, length)
        .filter(|rule| !rule.paid)
        .map(|rule| rule.minutes)
        .sum();
    Choice {
        cells: 0..length / SLOT_MINUTES,
        breaks: break_rules(contract, length).map(window).collect(),
        ready: (length + contract.min_rest_minutes).div_ceil(SLOT_MINUTES),
        minutes: length - unpaid,
        quota: Some(0),
        ..Choice::default()
    }
}
