//! Finds an employee's cheapest feasible line, given a reward for covering each cell.
//!
//! A counter joins the dynamic program only after a path exceeds its limit (decremental state-space relaxation; Righini
//! and Salani, 2008). If the table would become too large, the counter gets a rising penalty instead.

use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};

use super::graph::{Layer, layers, narrow};
use super::model::{Assignment, Column, Employee, Line};
use super::path::{Counters, PathSearch, Table};

/// Up to this number of days, the first exceeded counter is always tracked. The search is then exact for one counter.
pub(super) const SHORT_HORIZON: usize = 56;

/// The approximate number of table entries above which a counter gets a penalty instead of being tracked.
const TABLE_LIMIT: usize = 100_000;
/// The same limit when penalties have failed to find any feasible line.
const LARGE_TABLE_LIMIT: usize = 50_000_000;
/// The range of the random cost of a shift, relative to [`Context::scale`].
const NOISE: f32 = 0.0005;

/// The state that all steps of one search share.
pub(super) struct Context {
    pub(super) rng: SmallRng,
    /// A deterministic count of the operations so far.
    pub(super) work: u64,
    /// The highest cost of one missing employee in a cell. Tolerances and penalties are relative to it.
    pub(super) scale: f32,
    table: Table,
}

impl Context {
    pub(super) fn new(seed: u64, scale: f32) -> Self {
        Self {
            rng: SmallRng::seed_from_u64(seed),
            work: 0,
            scale,
            table: Table::default(),
        }
    }
}

/// Returns whether a line is found that keeps all of the employee's rules.
pub(in crate::schedule) fn is_feasible(employee: &Employee) -> bool {
    let cells = employee
        .days
        .iter()
        .flat_map(|day| day.choices.iter())
        .map(|choice| choice.cells.end)
        .max();
    let offset = employee.lanes.iter().map(|lane| lane.offset).max();
    let prices = vec![0.0; offset.unwrap_or(0) + cells.unwrap_or(0) as usize];
    first_column(employee, &prices, &mut Context::new(0, 1.0)).is_some()
}

/// Finds a feasible line, trying quick searches before thorough ones.
pub(super) fn first_column(employee: &Employee, prices: &[f32], context: &mut Context) -> Option<Column> {
    if employee.days.len() <= SHORT_HORIZON {
        return Pricer::new(employee, context).cheapest(prices, 200, context);
    }
    [
        (4, TABLE_LIMIT),
        (12, TABLE_LIMIT),
        (12, LARGE_TABLE_LIMIT),
        (employee.days.len(), LARGE_TABLE_LIMIT),
    ]
    .into_iter()
    .find_map(|(slack, table_limit)| {
        let mut pricer = Pricer::new(employee, context);
        narrow(&mut pricer.layers, slack);
        (pricer.table_limit, pricer.penalty_step) = (table_limit, 0.2);
        pricer.cheapest(prices, 40, context)
    })
}

/// The pricing problem of one employee. It remembers which counters matter.
pub(super) struct Pricer<'a> {
    employee: &'a Employee,
    layers: Vec<Layer>,
    limits: Vec<usize>,
    tracked: Vec<usize>,
    counters: Counters,
    penalties: Vec<f32>,
    penalty_step: f32,
    table_limit: usize,
}

impl<'a> Pricer<'a> {
    pub(super) fn new(employee: &'a Employee, context: &mut Context) -> Self {
        let (layers, limits) = (layers(employee), employee.counter_limits());
        context.work += layers
            .iter()
            .map(|layer| 600 + 100 * layer.edge_of.len() as u64)
            .sum::<u64>();
        let tracked: Vec<_> = (0..limits.len()).filter(|counter| limits[*counter] == 0).collect();
        Self {
            employee,
            counters: Counters::new(&limits, &tracked, &layers),
            penalties: vec![0.0; limits.len()],
            layers,
            limits,
            tracked,
            penalty_step: 0.02,
            table_limit: TABLE_LIMIT,
        }
    }

    /// Returns the ranges of the cells that the employee can cover.
    pub(super) fn reach(&self) -> impl Iterator<Item = std::ops::Range<usize>> {
        let in_lane = |offset| {
            self.layers
                .iter()
                .map(move |layer| offset + layer.cells.start..offset + layer.cells.end)
        };
        self.employee.lanes.iter().map(|lane| lane.offset).flat_map(in_lane)
    }

    /// Returns the line with the least cost less the `prices` of its cells. Returns `None` if no line exists, or if
    /// `attempts` paths all exceeded a counter.
    pub(super) fn cheapest(&mut self, prices: &[f32], attempts: usize, context: &mut Context) -> Option<Column> {
        let best: Vec<_> = (0..self.employee.days.len())
            .map(|day| self.best_per_edge(day, prices, context))
            .collect();
        self.penalties.iter_mut().for_each(|penalty| *penalty *= 0.8);
        for _ in 0..attempts {
            let edge_costs = self.edge_costs(&best, context);
            let search = PathSearch {
                employee: self.employee,
                layers: &self.layers,
                counters: &self.counters,
                edge_costs: &edge_costs,
                weekend_cost: self.penalties[0],
            };
            let path = search.solve(&mut context.table, &mut context.work)?;
            let line: Line = path
                .iter()
                .zip(&best)
                .map(|(edge, best)| edge.map(|edge| best[edge].1))
                .collect();
            let (_, used) = self.employee.usage(&line);
            let exceeded: Vec<_> = (0..used.len())
                .filter(|counter| used[*counter] > self.limits[*counter])
                .collect();
            if exceeded.is_empty() {
                return Some(self.employee.column(line));
            }
            for counter in exceeded {
                self.enforce(counter, context.scale);
            }
        }
        None
    }

    /// Adds the penalties. They vary at random, or else all shifts of one kind would become too expensive at once.
    fn edge_costs(&self, best: &[Vec<(f32, Assignment)>], context: &mut Context) -> Vec<Vec<f32>> {
        let of_day = self.layers.iter().zip(best).map(|(layer, best)| {
            let costs = layer.edges.iter().zip(best).map(|(edge, (cost, _))| {
                let penalty = edge.quota.map_or(0.0, |quota| self.penalties[1 + usize::from(quota)]);
                if penalty > 0.0 {
                    cost + penalty * (0.5 + context.rng.random::<f32>())
                } else {
                    *cost
                }
            });
            costs.collect()
        });
        of_day.collect()
    }

    fn enforce(&mut self, counter: usize, scale: f32) {
        let per_run: usize = self.layers.iter().map(|layer| layer.classes * layer.band.len()).sum();
        let size = per_run * self.employee.limits.working_run.end() * self.counters.combinations;
        let is_first = self.counters.combinations == 1 && self.employee.days.len() <= SHORT_HORIZON;
        if is_first || size * (self.limits[counter] + 1) <= self.table_limit {
            self.tracked.push(counter);
            self.counters = Counters::new(&self.limits, &self.tracked, &self.layers);
        } else {
            self.penalties[counter] = 1.4 * self.penalties[counter] + self.penalty_step * scale;
        }
    }

    /// Returns the cheapest choice, lane and break positions for each edge of a day.
    fn best_per_edge(&self, day: usize, prices: &[f32], context: &mut Context) -> Vec<(f32, Assignment)> {
        let (layer, choices) = (&self.layers[day], &self.employee.days[day].choices);
        let mut best = vec![(f32::INFINITY, Assignment::default()); layer.edges.len()];
        let mut sums = vec![0.0; layer.cells.len() + 1];
        for (lane_index, lane) in self.employee.lanes.iter().enumerate() {
            for (index, price) in prices[lane.offset..][layer.cells.clone()].iter().enumerate() {
                sums[index + 1] = sums[index] + price;
            }
            context.work += 200 + 2 * sums.len() as u64;
            for (index, choice) in choices.iter().enumerate() {
                let Some(edge) = layer.edge_of[index] else { continue };
                let sums = &sums[choice.cells.start as usize - layer.cells.start..];
                // Breaking ties at random lets the search cross plateaus.
                let noise = NOISE * context.scale * (context.rng.random::<f32>() - 0.5);
                let mut cost = choice.cost + lane.cost + noise - (sums[choice.cells.len()] - sums[0]);
                let mut breaks = [0; 8];
                for (window, position) in choice.breaks.iter().zip(&mut breaks) {
                    let mut least = f32::INFINITY;
                    for start in window.starts.clone() {
                        let lost = sums[usize::from(start + window.length)] - sums[usize::from(start)];
                        if lost < least {
                            (least, *position) = (lost, start);
                        }
                    }
                    cost += least;
                }
                context.work += 15 * (1 + choice.breaks.len() as u64);
                if cost < best[edge as usize].0 {
                    best[edge as usize] = (
                        cost,
                        Assignment {
                            choice: index,
                            lane: lane_index,
                            breaks,
                        },
                    );
                }
            }
        }
        best
    }
}
