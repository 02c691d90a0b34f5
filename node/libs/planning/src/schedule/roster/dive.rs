//! Column generation and diving.
//!
//! The master problem gives each employee a convex combination of lines. It is solved by the augmented Lagrangian
//! method, with pairwise Frank-Wolfe steps for one employee at a time (Gidel, Pedregosa and Lacoste-Julien, 2018).
//! Unlike the simplex method, this accepts quadratic costs, and a step takes the same time for any number of cells.

use rand::seq::SliceRandom;

use super::model::{Cell, Column, Employee};
use super::pricing::{Context, Pricer};

/// The change of a price per missing employee, relative to [`Context::scale`].
const STIFFNESS: f32 = 0.04;
/// The fraction of the way to its price that a multiplier moves after each sweep.
const MULTIPLIER_STEP: f32 = 0.3;
/// The number of sweeps over all employees between two rounds of column generation.
const SWEEPS: usize = 10;
/// The maximum rounds of column generation before the first decision.
const FIRST_ROUNDS: usize = 30;
/// The maximum rounds before each later decision.
const LATER_ROUNDS: usize = 4;
/// The gap per employee that counts as converged, relative to [`Context::scale`].
const TOLERANCE: f32 = 0.002;
/// Each decision fixes the lines of one in this many free employees.
const FIXED_ONE_IN: usize = 12;

/// The fractional coverage of the cells, and the prices that follow from it.
struct Master<'a> {
    cells: &'a [Cell],
    /// The cells that the free employees can cover.
    reachable: Vec<usize>,
    shortage: Vec<f32>,
    multipliers: Vec<f32>,
    prices: Vec<f32>,
    /// The weight of the augmented Lagrangian's quadratic term.
    stiffness: f32,
}

impl Master<'_> {
    /// Changes a cell's shortage. Its price is the derivative of the Moreau envelope of its cost.
    fn add_shortage(&mut self, index: usize, amount: f32) {
        self.shortage[index] += amount;
        let cell = &self.cells[index];
        let wanted = self.multipliers[index] + self.stiffness * self.shortage[index];
        let linear = wanted.min(cell.under).max(-cell.over);
        let curvature = linear.abs() * cell.growth;
        self.prices[index] = linear + (wanted - linear) * curvature / (curvature + self.stiffness);
    }

    fn cover(&mut self, cells: &[u32], weight: f32) {
        for cell in cells {
            self.add_shortage(*cell as usize, -weight);
        }
    }

    fn update_multipliers(&mut self) {
        for position in 0..self.reachable.len() {
            let index = self.reachable[position];
            self.multipliers[index] += MULTIPLIER_STEP * (self.prices[index] - self.multipliers[index]);
            self.add_shortage(index, 0.0);
        }
    }

    /// Returns a lower bound of the reachable cells' cost, from the tangents whose slopes are the prices.
    fn tangent_cost(&self) -> f64 {
        let of_cell = |&index: &usize| {
            let (cell, price) = (&self.cells[index], self.prices[index]);
            let linear = price.min(cell.under).max(-cell.over);
            let conjugate = (price - linear).powi(2) / (2.0 * linear.abs() * cell.growth).max(f32::EPSILON);
            f64::from(price * self.shortage[index] - conjugate)
        };
        self.reachable.iter().map(of_cell).sum()
    }
}

/// An employee whose line is not decided yet.
struct Mixture<'a> {
    index: usize,
    pricer: Pricer<'a>,
    /// Columns with weights that add up to 1.
    columns: Vec<(Column, f32)>,
}

impl Mixture<'_> {
    /// Adds the cheapest line, and returns by how much it is cheaper than the mixture.
    fn generate(&mut self, master: &Master, context: &mut Context) -> f32 {
        let mut unused = self.columns.iter().filter(|(_, weight)| *weight == 0.0).count();
        self.columns.retain(|(_, weight)| {
            let stale = *weight == 0.0 && unused > SPARE_COLUMNS;
            unused -= usize::from(stale);
            !stale
        });
        let Some(new) = self.pricer.cheapest(&master.prices, 4, context) else {
            return 0.0;
        };
        let current: f32 = self
            .columns
            .iter()
            .map(|(column, weight)| weight * column.reduced_cost(&master.prices))
            .sum();
        let gap = current - new.reduced_cost(&master.prices);
        if self.columns.iter().all(|(column, _)| column.cells != new.cells) {
            self.columns.push((new, 0.0));
        }
        gap.max(0.0)
    }

    /// Moves weight from the most expensive column in use to the cheapest one.
    fn rebalance(&mut self, master: &mut Master, [gained, lost]: &mut [Vec<u32>; 2], context: &mut Context) {
        let (mut best, mut worst) = ((0, f32::INFINITY), (0, f32::NEG_INFINITY));
        for (index, (column, weight)) in self.columns.iter().enumerate() {
            let cost = column.reduced_cost(&master.prices);
            context.work += 10 + column.cells.len() as u64;
            if cost < best.1 {
                best = (index, cost);
            }
            if cost > worst.1 && *weight > 0.0 {
                worst = (index, cost);
            }
        }
        let Ok([to, from]) = self.columns.get_disjoint_mut([best.0, worst.0]) else {
            return;
        };
        differences(&to.0.cells, &from.0.cells, gained, lost);
        let changed = gained.len() + lost.len();
        let step = from
            .1
            .min((worst.1 - best.1) / (master.stiffness * changed.max(1) as f32));
        to.1 += step;
        from.1 -= step;
        master.cover(gained, step);
        master.cover(lost, -step);
        context.work += (4 * to.0.cells.len() + 10 * changed) as u64;
    }
}

/// The number of columns without weight that an employee keeps.
const SPARE_COLUMNS: usize = 5;

/// Finds the elements that only one of two sorted lists has.
fn differences(a: &[u32], b: &[u32], only_a: &mut Vec<u32>, only_b: &mut Vec<u32>) {
    only_a.clear();
    only_b.clear();
    let (mut i, mut j) = (0, 0);
    while let (Some(&x), Some(&y)) = (a.get(i), b.get(j)) {
        if x < y {
            only_a.push(x);
        } else if y < x {
            only_b.push(y);
        }
        i += usize::from(x <= y);
        j += usize::from(y <= x);
    }
    only_a.extend(&a[i..]);
    only_b.extend(&b[j..]);
}

/// A search for better lines for some employees.
pub(super) struct Dive<'a> {
    master: Master<'a>,
    free: Vec<Mixture<'a>>,
    fixed: Vec<(usize, Column)>,
    /// The cost of the initial lines and the reachable cells.
    incumbent: f64,
}

impl<'a> Dive<'a> {
    /// Starts from the employees' current lines, which leave the given `shortage` in each cell.
    pub(super) fn new(
        cells: &'a [Cell],
        shortage: &[f32],
        start: Vec<(&'a Employee, Column)>,
        context: &mut Context,
    ) -> Self {
        let mut incumbent = start.iter().map(|(_, column)| f64::from(column.cost)).sum();
        let mixture = |(index, (employee, column))| Mixture {
            index,
            pricer: Pricer::new(employee, context),
            columns: vec![(column, 1.0)],
        };
        let free: Vec<_> = start.into_iter().enumerate().map(mixture).collect();
        let mut is_reachable = vec![false; cells.len()];
        for range in free.iter().flat_map(|mixture| mixture.pricer.reach()) {
            is_reachable[range].fill(true);
        }
        let reachable: Vec<_> = (0..cells.len()).filter(|index| is_reachable[*index]).collect();
        incumbent += reachable
            .iter()
            .map(|index| cells[*index].cost(shortage[*index]))
            .sum::<f64>();
        context.work += 2 * cells.len() as u64;
        let mut master = Master {
            cells,
            reachable,
            shortage: shortage.to_vec(),
            multipliers: vec![0.0; cells.len()],
            prices: vec![0.0; cells.len()],
            stiffness: STIFFNESS * context.scale,
        };
        master.update_multipliers();
        Self {
            master,
            free,
            fixed: Vec::new(),
            incumbent,
        }
    }

    /// Returns a line for each employee. Gives up when an improvement is out of reach, or when `proceed` returns false
    /// for the work done so far.
    pub(super) fn run(mut self, context: &mut Context, proceed: impl Fn(u64) -> bool) -> Option<Vec<Column>> {
        let mut rounds = FIRST_ROUNDS;
        while !self.free.is_empty() {
            for round in 0..rounds {
                let (cost, gap) = self.improve(context);
                let settled = round >= rounds / 5;
                if !proceed(context.work) || (settled && cost - gap > self.incumbent + 0.02 * f64::from(context.scale))
                {
                    return None;
                }
                if settled && gap < f64::from(TOLERANCE * context.scale) * self.free.len() as f64 {
                    break;
                }
            }
            self.fix_heaviest();
            rounds = LATER_ROUNDS;
        }
        self.fixed.sort_by_key(|(index, _)| *index);
        Some(self.fixed.into_iter().map(|(_, column)| column).collect())
    }

    /// Generates one column per free employee. Returns estimates of the cost and of its distance from the optimum.
    fn improve(&mut self, context: &mut Context) -> (f64, f64) {
        let (mut gap, mut buffers) = (0.0, Default::default());
        self.free.shuffle(&mut context.rng);
        for _ in 0..SWEEPS {
            for mixture in &mut self.free {
                mixture.rebalance(&mut self.master, &mut buffers, context);
            }
            self.master.update_multipliers();
            context.work += 5 * self.master.reachable.len() as u64;
        }
        let free = self
            .free
            .iter()
            .flat_map(|mixture| &mixture.columns)
            .map(|(column, weight)| column.cost * weight);
        let lines: f32 = free.chain(self.fixed.iter().map(|(_, column)| column.cost)).sum();
        let cost = f64::from(lines) + self.master.tangent_cost();
        for mixture in &mut self.free {
            gap += f64::from(mixture.generate(&self.master, context));
            mixture.rebalance(&mut self.master, &mut buffers, context);
        }
        (cost, gap)
    }

    /// Decides the lines that have the most weight.
    fn fix_heaviest(&mut self) {
        for mixture in &mut self.free {
            mixture.columns.sort_by(|a, b| a.1.total_cmp(&b.1));
        }
        let heaviest = |mixture: &Mixture| mixture.columns[mixture.columns.len() - 1].1;
        self.free.sort_by(|a, b| heaviest(a).total_cmp(&heaviest(b)));
        let count = self.free.len().div_ceil(FIXED_ONE_IN);
        for mut mixture in self.free.split_off(self.free.len() - count) {
            for (column, weight) in &mixture.columns {
                self.master.cover(&column.cells, -weight);
            }
            if let Some((column, _)) = mixture.columns.pop() {
                self.master.cover(&column.cells, 1.0);
                self.fixed.push((mixture.index, column));
            }
        }
    }
}
