//! Rounds the allowance for shrinkage to whole agents.

/// Keeps floating-point error from adding or removing an agent.
const TOLERANCE: f64 = 1e-9;

/// Returns the agents to schedule in each interval, given its `required` agents and its load in `erlangs`.
///
/// Rounding up each interval would double a requirement of one. Instead, the total of every `per_day` intervals is
/// rounded up and distributed by the largest remainder method. Ties go to the busiest part of the day.
pub(super) fn scheduled_totals(required: &[u32], erlangs: &[f64], per_day: usize, shrinkage: f64) -> Vec<u32> {
    let days = required.chunks(per_day).zip(erlangs.chunks(per_day));
    days.flat_map(|(required, erlangs)| round_day(required, erlangs, shrinkage))
        .collect()
}

fn round_day(required: &[u32], erlangs: &[f64], shrinkage: f64) -> Vec<u32> {
    let exact = |at: usize| f64::from(required[at]) / (1.0 - shrinkage);
    let mut totals: Vec<u32> = (0..required.len()).map(|at| (exact(at) + TOLERANCE) as u32).collect();
    let remainders: Vec<f64> = (0..required.len())
        .map(|at| exact(at) - f64::from(totals[at]))
        .collect();
    let extra = (remainders.iter().sum::<f64>() - TOLERANCE).ceil() as usize;
    // Smoothing the load keeps the extra intervals together, so that a shift can cover them.
    let reach = required.len() / 8 + 1;
    let smooth = |at: usize| -> f64 {
        let loads = erlangs.iter().enumerate();
        loads
            .map(|(other, load)| load * reach.saturating_sub(at.abs_diff(other)) as f64)
            .sum()
    };
    let busy: Vec<f64> = (0..required.len()).map(smooth).collect();
    let mut order: Vec<usize> = (0..required.len()).collect();
    order.sort_by(|&a, &b| {
        remainders[b]
            .total_cmp(&remainders[a])
            .then(busy[b].total_cmp(&busy[a]))
    });
    for at in order.into_iter().take(extra) {
        totals[at] += 1;
    }
    totals
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_team_gets_one_block_around_each_daily_peak() {
        let mut erlangs = [0.1; 24];
        erlangs[12] = 0.3;
        let mut expected = [1_u32; 24];
        expected[11..14].fill(2);
        assert_eq!(
            scheduled_totals(&[1; 168], &erlangs.repeat(7), 24, 0.1),
            expected.repeat(7)
        );
    }

    #[test]
    fn whole_numbers_are_not_rounded_up() {
        assert_eq!(scheduled_totals(&[0, 7, 21], &[1.0; 3], 24, 0.3), [0, 10, 30]);
    }
}
