//! The construction of a first roster, and the large neighborhood search that improves it.

use std::ops::Range;

use rand::Rng;
use rand::seq::SliceRandom;

use super::dive::Dive;
use super::model::{Column, Employee, Line, RosterModel};
use super::pricing::{Context, Pricer, SHORT_HORIZON, first_column};
use crate::{Canceled, Control};

/// The reason why [`optimize`] returned no roster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RosterError {
    /// No line was found for the employee with this index. That proves that none exists if there are at most 56 days,
    /// and at most one of the quotas and the limit on weekends can be exceeded.
    #[error("found no line that keeps the rules of employee {0}")]
    Infeasible(usize),
    /// The search was canceled.
    #[error(transparent)]
    Canceled(#[from] Canceled),
}

/// Returns a line for each employee that keeps all hard rules, at the least cost found.
///
/// `work` limits a count of operations, so the result depends only on the arguments. A billion takes roughly a second
/// in a release build. The first feasible roster is completed regardless of the limit.
///
/// # Errors
///
/// Fails if no line is found for an employee, or if `control` is canceled.
///
/// # Panics
///
/// Panics if the model refers to a cell or quota that it does not have.
pub fn optimize(model: &RosterModel, seed: u64, work: u64, control: &Control) -> Result<Vec<Line>, RosterError> {
    let scale = model.cells.iter().map(|cell| cell.under).fold(1.0, f32::max);
    let mut search = Search {
        roster: Roster::new(model),
        lines: Vec::new(),
        context: Context::new(seed, scale),
        work,
        control,
    };
    for (index, employee) in model.employees.iter().enumerate() {
        search.report()?;
        let column = first_column(employee, &search.roster.prices, &mut search.context);
        let column = column.ok_or(RosterError::Infeasible(index))?;
        search.roster.add(&column, 1);
        search.lines.push(column.line);
    }
    let mut neighborhoods = neighborhoods(model);
    while search.context.work < work && !model.employees.is_empty() {
        let Some(next) = neighborhoods.iter_mut().min_by_key(|neighborhood| neighborhood.charged) else {
            break;
        };
        let (cost, started) = (search.roster.cost, search.context.work);
        search.improve(next);
        search.report()?;
        let improved = search.roster.cost < cost - 1e-3;
        next.charged += (search.context.work - started) / if improved { 8 } else { 1 };
    }
    control.report(1.0)?;
    Ok(search.lines)
}

/// The size of a part of the roster that is optimized at once.
struct Neighborhood {
    employees: usize,
    days: usize,
    /// The work spent on this size, with a discount for successes. The size with the least is tried next.
    charged: u64,
}

fn neighborhoods(model: &RosterModel) -> Vec<Neighborhood> {
    let staff = model.employees.len();
    let horizon = model
        .employees
        .iter()
        .map(|employee| employee.days.len())
        .max()
        .unwrap_or(0);
    let whole = if horizon <= SHORT_HORIZON { horizon } else { 28 };
    let mut sizes = vec![(1, whole), (6, whole), (16, whole), (64, whole)];
    if horizon >= 28 {
        sizes.extend([(16, 14), (128, 10)]);
    }
    if (SHORT_HORIZON + 1..=2 * SHORT_HORIZON).contains(&horizon) {
        // Only this moves working weekends between distant weeks. It is too slow for longer horizons.
        sizes.push((64, horizon));
    }
    let neighborhood = |(employees, days): (usize, usize)| {
        let employees = employees.min(staff);
        // Small neighborhoods go first, because they repair a poor roster faster.
        Neighborhood {
            employees,
            days,
            charged: (employees * staff * whole) as u64 * 100,
        }
    };
    sizes.into_iter().map(neighborhood).collect()
}

/// The coverage and cost of a set of lines.
struct Roster<'a> {
    model: &'a RosterModel,
    staffed: Vec<i32>,
    shortage: Vec<f32>,
    /// The saving from one more employee in each cell.
    prices: Vec<f32>,
    cost: f64,
}

impl<'a> Roster<'a> {
    fn new(model: &'a RosterModel) -> Self {
        let cells = model.cells.len();
        let mut roster = Self {
            model,
            staffed: vec![0; cells],
            shortage: vec![0.0; cells],
            prices: vec![0.0; cells],
            cost: 0.0,
        };
        (0..cells).for_each(|index| roster.staff(index, 0));
        roster
    }

    fn staff(&mut self, index: usize, count: i32) {
        let cell = &self.model.cells[index];
        self.staffed[index] += count;
        let shortage = cell.demand - self.staffed[index] as f32;
        self.cost += cell.cost(shortage) - cell.cost(self.shortage[index]);
        self.prices[index] = (cell.cost(shortage) - cell.cost(shortage - 1.0)) as f32;
        self.shortage[index] = shortage;
    }

    /// Adds a line if `count` is 1, and removes it if `count` is -1.
    fn add(&mut self, column: &Column, count: i32) {
        self.cost += f64::from(column.cost) * f64::from(count);
        column.cells.iter().for_each(|cell| self.staff(*cell as usize, count));
    }

    fn replace(&mut self, old: &[Column], new: &[Column]) {
        old.iter().for_each(|column| self.add(column, -1));
        new.iter().for_each(|column| self.add(column, 1));
    }
}

/// The days of one employee that a step of the search may change.
struct Part {
    index: usize,
    free: Range<usize>,
    /// The day of the whole line that is day 0 of `employee`.
    first_day: usize,
    employee: Employee,
}

struct Search<'a> {
    roster: Roster<'a>,
    lines: Vec<Line>,
    context: Context,
    work: u64,
    control: &'a Control,
}

impl Search<'_> {
    fn report(&self) -> Result<(), Canceled> {
        self.control.report(self.context.work as f64 / self.work.max(1) as f64)
    }

    /// Picks random days and employees, preferring employees who can replace each other. Also returns their columns.
    fn select(&mut self, size: &Neighborhood) -> (Vec<Part>, Vec<Column>) {
        let (employees, rng) = (&self.roster.model.employees, &mut self.context.rng);
        let mut chosen = vec![rng.random_range(0..employees.len())];
        let seed = &employees[chosen[0]];
        if size.employees > 1 {
            let offset = seed.lanes[rng.random_range(0..seed.lanes.len())].offset;
            chosen = (0..employees.len())
                .filter(|index| employees[*index].lanes.iter().any(|lane| lane.offset == offset))
                .collect();
            chosen.shuffle(rng);
            chosen.truncate(size.employees);
        }
        let middle = rng.random_range(0..=seed.days.len());
        let part = |index: usize| {
            let line = &self.lines[index];
            let start = middle
                .saturating_sub(size.days / 2)
                .min(line.len().saturating_sub(size.days));
            let free = start..line.len().min(start + size.days);
            let (employee, line, first_day) = employees[index].restricted(line, free.clone());
            let column = employee.column(line);
            (
                Part {
                    index,
                    free,
                    first_day,
                    employee,
                },
                column,
            )
        };
        chosen.into_iter().map(part).unzip()
    }

    /// Optimizes a random part of the roster, and keeps the result unless it is worse.
    fn improve(&mut self, size: &Neighborhood) {
        let (parts, old) = self.select(size);
        let (roster, context) = (&mut self.roster, &mut self.context);
        let mut new = old.clone();
        if parts.len() > 1 {
            let start = parts.iter().map(|part| &part.employee).zip(new).collect();
            let proceed = |work| work < self.work && self.control.report(work as f64 / self.work as f64).is_ok();
            let dive = Dive::new(&roster.model.cells, &roster.shortage, start, context);
            let Some(columns) = dive.run(context, proceed) else {
                return;
            };
            new = columns;
        }
        let cost = roster.cost;
        roster.replace(&old, &new);
        polish(roster, &parts, &mut new, context);
        if roster.cost > cost + 1e-6 {
            roster.replace(&new, &old);
            return;
        }
        for (part, column) in parts.into_iter().zip(new) {
            for day in part.free {
                self.lines[part.index][day] = column.line[day - part.first_day];
            }
        }
    }
}

/// Gives each employee in turn the best line against all other lines, while that lowers the cost.
fn polish(roster: &mut Roster, parts: &[Part], columns: &mut [Column], context: &mut Context) {
    let mut pricers: Vec<_> = parts.iter().map(|part| Pricer::new(&part.employee, context)).collect();
    for _ in 0..parts.len().min(6) {
        let cost = roster.cost;
        for (pricer, column) in pricers.iter_mut().zip(columns.iter_mut()) {
            roster.add(column, -1);
            if let Some(new) = pricer.cheapest(&roster.prices, 12, context)
                && new.reduced_cost(&roster.prices) <= column.reduced_cost(&roster.prices)
            {
                *column = new;
            }
            roster.add(column, 1);
            context.work += 40 * column.cells.len() as u64;
        }
        if roster.cost > cost - 1e-3 {
            break;
        }
    }
}
