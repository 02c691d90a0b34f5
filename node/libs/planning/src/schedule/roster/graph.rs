//! The layered graph whose paths are an employee's lines.
//!
//! A layer is the boundary before a day. A node in it is a *run* (how many days in a row the employee has worked or
//! rested) and a *rest class* (which later shifts the minimum rest permits). A lower class permits more shifts.

use std::ops::Range;

use super::model::Employee;

/// Choices of one day that have the same effect on all rules, so that only the cheapest matters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Edge {
    /// The highest rest class that permits the shift.
    pub(super) from: u16,
    /// The rest class after the shift.
    pub(super) to: u16,
    /// The minutes, divided by the greatest common divisor of all shifts' minutes.
    pub(super) units: u32,
    pub(super) quota: Option<u16>,
}

#[derive(Debug, Default)]
pub(super) struct Layer {
    pub(super) classes: usize,
    /// The totals of units before this day from which the required total may still be reached.
    pub(super) band: Range<usize>,
    pub(super) edges: Vec<Edge>,
    /// The edge of each choice, if it can be worked.
    pub(super) edge_of: Vec<Option<u32>>,
    /// The changes of the rest class by a day off.
    pub(super) off_edges: Vec<Edge>,
    /// The cells of all choices, relative to a lane.
    pub(super) cells: Range<usize>,
}

/// Returns one layer per day and a final one.
pub(super) fn layers(employee: &Employee) -> Vec<Layer> {
    let choices = || employee.days.iter().flat_map(|day| day.choices.iter());
    let unit = choices().fold(0, |unit, choice| gcd(choice.minutes, unit)).max(1);
    let starts = sorted_set(choices().map(|choice| choice.start));
    let mut first_start = vec![u32::MAX; employee.days.len() + 1];
    for (index, day) in employee.days.iter().enumerate().rev() {
        first_start[index] = day
            .choices
            .iter()
            .map(|choice| choice.start)
            .fold(first_start[index + 1], u32::min);
    }

    // Each class is represented by the first start that it permits.
    let mut classes = vec![0];
    let mut layers = Vec::new();
    for (index, day) in employee.days.iter().enumerate() {
        let round_up = |ready: u32| {
            let rank = starts.partition_point(|start| *start < ready.max(first_start[index + 1]));
            starts.get(rank).copied().unwrap_or(u32::MAX)
        };
        let after_work: Vec<_> = day.choices.iter().map(|choice| round_up(choice.ready)).collect();
        let after_rest: Vec<_> = classes.iter().map(|ready| round_up(*ready)).collect();
        let next = sorted_set(after_work.iter().chain(&after_rest).copied());
        let class = |ready| next.partition_point(|other| *other < ready) as u16;
        let of_choice = day.choices.iter().zip(after_work).map(|(choice, ready)| {
            let from = classes.partition_point(|ready| *ready <= choice.start).checked_sub(1)? as u16;
            let quota = choice
                .quota
                .filter(|quota| employee.limits.quotas[usize::from(*quota)] < employee.days.len());
            Some(Edge {
                from,
                to: class(ready),
                units: choice.minutes / unit,
                quota,
            })
        });
        let of_choice: Vec<_> = of_choice.collect();
        let edges = sorted_set(of_choice.iter().flatten().copied());
        let highest = (0..classes.len()).filter(|from| after_rest.get(from + 1) != Some(&after_rest[*from]));
        let first_cell = day.choices.iter().map(|choice| choice.cells.start).min().unwrap_or(0);
        let end_cell = day.choices.iter().map(|choice| choice.cells.end).max().unwrap_or(0);
        layers.push(Layer {
            classes: classes.len(),
            band: 0..0,
            edge_of: of_choice
                .iter()
                .map(|edge| Some(edges.binary_search(edge.as_ref()?).ok()? as u32))
                .collect(),
            edges,
            off_edges: highest
                .map(|from| Edge {
                    from: from as u16,
                    to: class(after_rest[from]),
                    units: 0,
                    quota: None,
                })
                .collect(),
            cells: first_cell as usize..end_cell as usize,
        });
        classes = next;
    }
    layers.push(Layer {
        classes: 1,
        ..Layer::default()
    });
    set_bands(employee, unit, &mut layers);
    layers
}

fn set_bands(employee: &Employee, unit: u32, layers: &mut [Layer]) {
    let limits = &employee.limits;
    let (min, max) = (
        limits.minutes.start().div_ceil(unit) as usize,
        (limits.minutes.end() / unit) as usize,
    );
    let per_day = employee.days.iter().zip(layers.iter()).map(|(day, layer)| {
        let units = layer.edges.iter().map(|edge| edge.units as usize);
        let least = units.clone().min().filter(|_| day.off_cost.is_none());
        (least.unwrap_or(0), units.max().unwrap_or(0))
    });
    let per_day: Vec<_> = per_day.collect();
    let longest = per_day.iter().map(|(_, most)| *most).max().unwrap_or(0);
    let total = |days: &[(usize, usize)]| {
        let (least, most) = days.iter().fold((0, 0), |sum, day| (sum.0 + day.0, sum.1 + day.1));
        let run = *limits.working_run.end();
        let cycle = run + limits.min_days_off.max(1);
        (
            least,
            most.min(longest * (days.len() / cycle * run + run.min(days.len() % cycle))),
        )
    };
    for (index, layer) in layers.iter_mut().enumerate() {
        let (before, after) = (total(&per_day[..index]), total(&per_day[index..]));
        layer.band = before.0.max(min.saturating_sub(after.1))..(before.1 + 1).min((max + 1).saturating_sub(after.0));
    }
}

/// Keeps only the paths that stay within about `shifts` shifts of an even pace.
pub(super) fn narrow(layers: &mut [Layer], shifts: usize) {
    let longest = layers
        .iter()
        .flat_map(|layer| &layer.edges)
        .map(|edge| edge.units)
        .max()
        .unwrap_or(0);
    let slack = shifts * longest as usize;
    let workable = layers.iter().filter(|layer| !layer.edges.is_empty()).count().max(1);
    let total = layers[layers.len() - 1].band.clone();
    let mut elapsed = 0;
    for layer in layers {
        layer.band.start = layer
            .band
            .start
            .max((total.start * elapsed / workable).saturating_sub(slack));
        layer.band.end = layer.band.end.min(total.end * elapsed / workable + slack + 1);
        elapsed += usize::from(!layer.edges.is_empty());
    }
}

fn sorted_set<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items: Vec<_> = items.collect();
    items.sort();
    items.dedup();
    items
}

fn gcd(a: u32, b: u32) -> u32 {
    if b == 0 { a } else { gcd(b, a % b) }
}
