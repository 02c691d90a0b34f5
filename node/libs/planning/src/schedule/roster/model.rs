//! The model that the optimizer solves.

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

/// A rostering problem. Its cost is the sum of the costs of all cells, chosen shifts, lanes and days off.
#[derive(Clone, Debug)]
pub struct RosterModel {
    /// The demand.
    pub cells: Vec<Cell>,
    /// The staff.
    pub employees: Vec<Employee>,
}

/// A unit of demand, such as a quarter hour of one skill group.
#[derive(Clone, Copy, Debug, Default)]
pub struct Cell {
    /// The number of employees wanted.
    pub demand: f32,
    /// The cost of each missing employee.
    pub under: f32,
    /// The cost of each surplus employee.
    pub over: f32,
    /// The fraction by which the marginal cost grows per missing or surplus employee. It spreads deviations evenly.
    pub growth: f32,
}

/// The choices and hard rules of one employee.
#[derive(Clone, Debug)]
pub struct Employee {
    /// Consecutive days.
    pub days: Vec<Day>,
    /// The alternative blocks of cells that a shift can cover, at least one.
    pub lanes: Vec<Lane>,
    /// The hard rules.
    pub limits: Limits,
}

/// A block of cells, such as the timeline of one skill group.
#[derive(Clone, Copy, Debug, Default)]
pub struct Lane {
    /// The index of the first cell.
    pub offset: usize,
    /// The cost of each shift in this lane.
    pub cost: f32,
}

/// The hard rules of a line. The minimum lengths do not apply to a run that includes the first or last day.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The total minutes.
    pub minutes: RangeInclusive<u32>,
    /// The number of consecutive working days.
    pub working_run: RangeInclusive<usize>,
    /// The minimum number of consecutive days off.
    pub min_days_off: usize,
    /// The maximum number of weekends with a shift.
    pub weekends: usize,
    /// The maximum number of shifts for each value of [`Choice::quota`].
    pub quotas: Vec<usize>,
}

/// What an employee can do on one day.
#[derive(Clone, Debug)]
pub struct Day {
    /// The permitted shifts.
    pub choices: Arc<[Choice]>,
    /// The cost of a day off, or `None` if the employee must work.
    pub off_cost: Option<f32>,
    /// Whether this is one of the two days of a weekend.
    pub weekend: bool,
}

/// A shift that an employee can work.
#[derive(Clone, Debug, Default)]
pub struct Choice {
    /// The covered cells, relative to a lane.
    pub cells: Range<u32>,
    /// Up to 8 breaks, whose windows do not overlap.
    pub breaks: Arc<[BreakWindow]>,
    /// The start, on any scale that spans all days.
    pub start: u32,
    /// The earliest start of the next shift, on the same scale.
    pub ready: u32,
    /// The contribution to [`Limits::minutes`].
    pub minutes: u32,
    /// The index of the quota that the shift counts toward.
    pub quota: Option<u16>,
    /// The cost of working this shift.
    pub cost: f32,
}

/// The permitted positions of a break, in cells after the start of its shift.
#[derive(Clone, Debug)]
pub struct BreakWindow {
    /// The permitted first cells. The range is not empty.
    pub starts: Range<u8>,
    /// The number of cells that the break leaves uncovered.
    pub length: u8,
}

/// A chosen shift.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Assignment {
    /// The index in [`Day::choices`].
    pub choice: usize,
    /// The index in [`Employee::lanes`].
    pub lane: usize,
    /// The start of each of the choice's breaks.
    pub breaks: [u8; 8],
}

/// An employee's shift on each day, or `None` for a day off.
pub type Line = Vec<Option<Assignment>>;

/// A line with its own cost and the cells that it covers.
#[derive(Clone, Debug)]
pub(super) struct Column {
    pub(super) line: Line,
    /// In ascending order.
    pub(super) cells: Vec<u32>,
    pub(super) cost: f32,
}

impl Column {
    pub(super) fn reduced_cost(&self, prices: &[f32]) -> f32 {
        self.cost - self.cells.iter().map(|cell| prices[*cell as usize]).sum::<f32>()
    }
}

impl Cell {
    /// Returns the cost of `shortage` missing employees. A surplus is a negative shortage.
    pub(super) fn cost(&self, shortage: f32) -> f64 {
        let weight = if shortage > 0.0 { self.under } else { self.over };
        let size = f64::from(shortage.abs());
        f64::from(weight) * size * (1.0 + 0.5 * f64::from(self.growth) * size)
    }
}

impl Employee {
    pub(super) fn column(&self, line: Line) -> Column {
        let (mut cells, mut cost) = (Vec::new(), 0.0);
        for (day, assignment) in self.days.iter().zip(&line) {
            let Some(assignment) = assignment else {
                cost += day.off_cost.unwrap_or(0.0);
                continue;
            };
            let (choice, lane) = (&day.choices[assignment.choice], self.lanes[assignment.lane]);
            cost += choice.cost + lane.cost;
            let first = lane.offset as u32 + choice.cells.start;
            let mut next = first;
            for (window, start) in choice.breaks.iter().zip(assignment.breaks) {
                cells.extend(next..first + u32::from(start));
                next = first + u32::from(start + window.length);
            }
            cells.extend(next..lane.offset as u32 + choice.cells.end);
        }
        cells.sort_unstable();
        Column { line, cells, cost }
    }

    /// Returns the limit of each counter. Counter 0 counts weekends, and the others are the quotas.
    pub(super) fn counter_limits(&self) -> Vec<usize> {
        [&[self.limits.weekends], &self.limits.quotas[..]].concat()
    }

    /// Returns whether a shift on `day` adds a working weekend.
    pub(super) fn starts_weekend(&self, day: usize, worked_day_before: bool) -> bool {
        self.days[day].weekend && !(worked_day_before && self.days[day - 1].weekend)
    }

    /// Returns a line's minutes and the value of each counter.
    pub(super) fn usage(&self, line: &Line) -> (u32, Vec<usize>) {
        let (mut minutes, mut counters) = (0, vec![0; 1 + self.limits.quotas.len()]);
        for (day, assignment) in line.iter().enumerate() {
            let Some(assignment) = assignment else { continue };
            let choice = &self.days[day].choices[assignment.choice];
            minutes += choice.minutes;
            counters[0] += usize::from(self.starts_weekend(day, day > 0 && line[day - 1].is_some()));
            if let Some(quota) = choice.quota {
                counters[1 + usize::from(quota)] += 1;
            }
        }
        (minutes, counters)
    }

    /// Returns the problem of changing only the `free` days of a feasible line, the line's part in that problem, and
    /// the index of the part's first day.
    pub(super) fn restricted(&self, line: &Line, free: Range<usize>) -> (Self, Line, usize) {
        // The rules at the edges depend only on the nearest run of working days on each side, and the day off beyond it.
        let starts_run = |day: &usize| line[*day].is_none() && line[day + 1].is_some();
        let ends_run = |day: &usize| line[*day].is_none() && line[day - 1].is_some();
        let first = (0..free.start.saturating_sub(1)).rfind(starts_run).unwrap_or(0);
        let end = (free.end + 1..line.len())
            .find(ends_run)
            .map_or(line.len(), |day| day + 1);
        let mut part = line[first..end].to_vec();
        let mut days = self.days[first..end].to_vec();
        for index in (0..days.len()).filter(|index| !free.contains(&(first + index))) {
            let day = &mut days[index];
            day.choices = match &mut part[index] {
                None => Arc::default(),
                Some(assignment) => {
                    let choice = day.choices[std::mem::take(assignment).choice].clone();
                    day.off_cost = None;
                    Arc::new([Choice {
                        cells: 0..0,
                        breaks: Arc::default(),
                        ..choice
                    }])
                }
            };
        }
        let mut employee = Self {
            days,
            lanes: self.lanes.clone(),
            limits: self.limits.clone(),
        };
        let ((minutes, counters), (part_minutes, part_counters)) = (self.usage(line), employee.usage(&part));
        let (limits, outside) = (&mut employee.limits, minutes - part_minutes);
        limits.minutes = limits.minutes.start().saturating_sub(outside)..=limits.minutes.end() - outside;
        for (index, limit) in [&mut limits.weekends].into_iter().chain(&mut limits.quotas).enumerate() {
            *limit -= counters[index] - part_counters[index];
        }
        (employee, part, first)
    }
}
