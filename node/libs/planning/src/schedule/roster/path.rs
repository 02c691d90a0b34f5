//! The resource-constrained shortest path through an employee's graph, by dynamic programming.
//!
//! Each node has a row with the least cost for every combination of resources: the total minutes and the tracked
//! counters, as digits of one index. Following an edge shifts a whole row, which the compiler vectorizes.

use super::graph::{Edge, Layer};
use super::model::Employee;

/// The counters that are digits of a row's index.
#[derive(Debug)]
pub(super) struct Counters {
    digits: Vec<Option<Digit>>,
    /// The number of combinations of all tracked counters.
    pub(super) combinations: usize,
}

#[derive(Clone, Debug)]
struct Digit {
    stride: usize,
    /// For each index of a row, infinity if the counter is at its limit, and otherwise zero.
    barrier: Vec<f32>,
}

impl Counters {
    /// Tracks the counters whose indexes in `limits` are `tracked`.
    pub(super) fn new(limits: &[usize], tracked: &[usize], layers: &[Layer]) -> Self {
        let combinations = tracked.iter().map(|counter| limits[*counter] + 1).product();
        let widest = layers.iter().map(|layer| layer.band.len()).max().unwrap_or(0);
        let (mut digits, mut stride) = (vec![None; limits.len()], 1);
        for &counter in tracked {
            let limit = limits[counter];
            let barrier = (0..combinations).map(|index| {
                if index / stride % (limit + 1) == limit {
                    f32::INFINITY
                } else {
                    0.0
                }
            });
            digits[counter] = Some(Digit {
                stride,
                barrier: barrier.collect::<Vec<_>>().repeat(widest),
            });
            stride *= limit + 1;
        }
        Self { digits, combinations }
    }
}

/// The rows of all nodes. It is reused between searches.
#[derive(Debug, Default)]
pub(super) struct Table {
    costs: Vec<f32>,
    /// The start of each reachable node's row in `costs`.
    rows: Vec<Option<usize>>,
    /// The index of each layer's first node.
    first_node: Vec<usize>,
}

/// One shortest path problem.
pub(super) struct PathSearch<'a> {
    pub(super) employee: &'a Employee,
    pub(super) layers: &'a [Layer],
    pub(super) counters: &'a Counters,
    /// The cost of each edge of each day.
    pub(super) edge_costs: &'a [Vec<f32>],
    pub(super) weekend_cost: f32,
}

/// An edge from a reachable node.
struct Step<'a> {
    run: usize,
    next_run: usize,
    /// The start of the node's row.
    row: usize,
    edge: Edge,
    /// The index of the edge, or `None` for a day off.
    shift: Option<usize>,
    cost: f32,
    counted: [Option<&'a Digit>; 2],
}

impl Step<'_> {
    fn stride(&self) -> usize {
        self.counted[0].map_or(0, |digit| digit.stride) + self.counted[1].map_or(0, |digit| digit.stride)
    }
}

/// The work of visiting a row, apart from its entries.
const ROW_WORK: u64 = 20;

impl PathSearch<'_> {
    /// Returns the edge of each day on the cheapest path, or `None` if there is no path.
    pub(super) fn solve(&self, table: &mut Table, work: &mut u64) -> Option<Vec<Option<usize>>> {
        if self.layers.iter().any(|layer| layer.band.is_empty()) {
            return None;
        }
        table.first_node.clear();
        table.rows.clear();
        for layer in self.layers {
            table.first_node.push(table.rows.len());
            table.rows.resize(table.rows.len() + self.runs() * layer.classes, None);
        }
        table.costs.clear();
        table.costs.resize(self.width(0), f32::INFINITY);
        table.costs[0] = 0.0;
        table.rows[self.rested()] = Some(0);
        for day in 0..self.employee.days.len() {
            *work += self.extend(table, day) + self.merge_classes(table, day + 1);
        }
        self.trace_back(table)
    }

    /// Returns the run after enough days off. Lower runs are fewer days off, and higher runs are working days.
    fn rested(&self) -> usize {
        self.employee.limits.min_days_off.saturating_sub(1)
    }

    fn runs(&self) -> usize {
        self.rested() + 1 + self.employee.limits.working_run.end()
    }

    fn width(&self, layer: usize) -> usize {
        self.layers[layer].band.len() * self.counters.combinations
    }

    /// Visits the steps from the nodes of one layer, whose `rows` are given.
    fn for_each_step(&self, day: usize, rows: &[Option<usize>], mut visit: impl FnMut(Step)) {
        let (layer, rested) = (&self.layers[day], self.rested());
        for run in 0..self.runs() {
            let rows = &rows[run * layer.classes..][..layer.classes];
            if rows[layer.classes - 1].is_none() {
                continue;
            }
            let worked = run.saturating_sub(rested);
            let may_stop = worked == 0 || worked == day || worked >= *self.employee.limits.working_run.start();
            if let Some(cost) = self.employee.days[day].off_cost.filter(|_| may_stop) {
                let next_run = if worked > 0 { 0 } else { rested.min(run + 1) };
                for &edge in &layer.off_edges {
                    let Some(row) = rows[usize::from(edge.from)] else {
                        continue;
                    };
                    visit(Step {
                        run,
                        next_run,
                        row,
                        edge,
                        shift: None,
                        cost,
                        counted: [None; 2],
                    });
                }
            }
            if run < rested || run + 1 == self.runs() {
                continue;
            }
            let (weekend, extra) = match self.employee.starts_weekend(day, worked > 0) {
                true => (self.counters.digits[0].as_ref(), self.weekend_cost),
                false => (None, 0.0),
            };
            for (index, &edge) in layer.edges.iter().enumerate() {
                let Some(row) = rows[usize::from(edge.from)] else {
                    continue;
                };
                let quota = edge
                    .quota
                    .and_then(|quota| self.counters.digits[1 + usize::from(quota)].as_ref());
                let cost = self.edge_costs[day][index] + extra;
                visit(Step {
                    run,
                    next_run: run + 1,
                    row,
                    edge,
                    shift: Some(index),
                    cost,
                    counted: [weekend, quota],
                });
            }
        }
    }

    /// Fills the layer after `day`, and returns the work done.
    fn extend(&self, table: &mut Table, day: usize) -> u64 {
        let (band, next) = (&self.layers[day].band, &self.layers[day + 1]);
        let (combinations, width) = (self.counters.combinations, self.width(day + 1));
        let (rows, next_rows) = table.rows.split_at_mut(table.first_node[day + 1]);
        let (costs, mut work) = (&mut table.costs, 0);
        self.for_each_step(day, &rows[table.first_node[day]..], |step| {
            let units = step.edge.units as usize;
            let totals = (band.start + units).max(next.band.start)..(band.end + units).min(next.band.end);
            let length = (totals.len() * combinations).saturating_sub(step.stride());
            work += ROW_WORK + length as u64 / 4;
            if length == 0 {
                return;
            }
            let row = *next_rows[step.next_run * next.classes + usize::from(step.edge.to)].get_or_insert_with(|| {
                costs.resize(costs.len() + width, f32::INFINITY);
                costs.len() - width
            });
            let (earlier, later) = costs.split_at_mut(row);
            let source = &earlier[step.row + (totals.start - units - band.start) * combinations..][..length];
            let target = &mut later[(totals.start - next.band.start) * combinations + step.stride()..][..length];
            match step.counted {
                [None, None] => relax(target, source, step.cost),
                [Some(a), Some(b)] => relax_counted(target, source, step.cost, &a.barrier, &b.barrier),
                [Some(a), None] | [None, Some(a)] => relax_counted(target, source, step.cost, &a.barrier, &a.barrier),
            }
        });
        work
    }

    /// Makes each row the minimum over its own and all lower rest classes, so that an edge reads only one row.
    fn merge_classes(&self, table: &mut Table, layer: usize) -> u64 {
        let (classes, width, mut work) = (self.layers[layer].classes, self.width(layer), 0);
        for rows in table.rows[table.first_node[layer]..]
            .chunks_mut(classes)
            .take(self.runs())
        {
            for class in 1..classes {
                let Some(lower) = rows[class - 1] else { continue };
                let row = *rows[class].get_or_insert(lower);
                if let Ok([source, target]) = table.costs.get_disjoint_mut([lower..lower + width, row..row + width]) {
                    relax(target, source, 0.0);
                    work += ROW_WORK + width as u64 / 4;
                }
            }
        }
        work
    }

    fn trace_back(&self, table: &Table) -> Option<Vec<Option<usize>>> {
        let (days, combinations) = (self.employee.days.len(), self.counters.combinations);
        let (mut least, mut state) = (f32::INFINITY, None);
        for (run, row) in table.rows[table.first_node[days]..].iter().enumerate() {
            let Some(row) = *row else { continue };
            for (index, &cost) in table.costs[row..][..self.width(days)].iter().enumerate() {
                if cost < least {
                    (least, state) = (cost, Some((run, 0, index)));
                }
            }
        }
        let mut path = vec![None; days];
        for day in (0..days).rev() {
            let (run, class, index) = state.take()?;
            let resources = index + self.layers[day + 1].band.start * combinations;
            least = f32::INFINITY;
            self.for_each_step(day, &table.rows[table.first_node[day]..], |step| {
                if step.next_run != run || step.edge.to > class {
                    return;
                }
                let offset = (self.layers[day].band.start + step.edge.units as usize) * combinations + step.stride();
                let Some(index) = resources.checked_sub(offset).filter(|index| *index < self.width(day)) else {
                    return;
                };
                let cost = table.costs[step.row + index] + step.cost;
                if cost < least && step.counted.iter().flatten().all(|digit| digit.barrier[index] == 0.0) {
                    (least, state, path[day]) = (cost, Some((step.run, step.edge.from, index)), step.shift);
                }
            });
        }
        state.map(|_| path)
    }
}

// These compare instead of calling `f32::min`, whose handling of NaN needs several instructions.
fn relax(target: &mut [f32], source: &[f32], cost: f32) {
    for (target, source) in target.iter_mut().zip(source) {
        let cost = source + cost;
        *target = if cost < *target { cost } else { *target };
    }
}

fn relax_counted(target: &mut [f32], source: &[f32], cost: f32, barrier: &[f32], other_barrier: &[f32]) {
    for ((target, source), (a, b)) in target.iter_mut().zip(source).zip(barrier.iter().zip(other_barrier)) {
        let cost = source + cost + a + b;
        *target = if cost < *target { cost } else { *target };
    }
}
