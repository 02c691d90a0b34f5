//! Computes estimates and confidence intervals by the method of batch means.

use planning::quantiles::student;

/// The per-batch observations from which a long-run mean is estimated.
#[derive(Clone, Debug, Default)]
pub(crate) struct Batches {
    /// Each batch's `(numerator, denominator)` totals. The estimated mean is their overall ratio.
    pub sums: Vec<(f64, f64)>,
    /// Each batch's control variates, used to reduce the variance of the estimate. Each has an expected value of 0 and
    /// correlates with the batch's error. If the list is not empty, all batches have the same number of values.
    pub controls: Vec<Vec<f64>>,
}

/// An estimated mean and its standard error, from the method of batch means.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Estimate {
    pub mean: f64,
    pub error: f64,
    /// The degrees of freedom of the standard error.
    pub freedom: u32,
}

impl Batches {
    /// Estimates the mean as the ratio of the totals, corrected by regression on the control variates (Lavenberg and
    /// Welch 1981). The standard error comes from the regression's residuals.
    pub(crate) fn estimate(&self) -> Estimate {
        let count = self.sums.len() as f64;
        let (above, below) = self.sums.iter().fold((0.0, 0.0), |(a, b), (x, y)| (a + x, b + y));
        let (ratio, below) = (above / below, below / count);
        let rest: Vec<f64> = self.sums.iter().map(|(x, y)| x - ratio * y).collect();
        let kinds = self.controls.first().map_or(0, Vec::len);
        let column = |kind: usize| self.controls.iter().map(move |controls| controls[kind]);
        let means: Vec<f64> = (0..kinds).map(|kind| column(kind).sum::<f64>() / count).collect();
        let centred: Vec<Vec<f64>> = (0..kinds)
            .map(|kind| column(kind).map(|control| control - means[kind]).collect())
            .collect();
        let dot = |a: &[f64], b: &[f64]| a.iter().zip(b).map(|(a, b)| a * b).sum::<f64>();
        let products: Vec<Vec<f64>> = centred
            .iter()
            .map(|a| centred.iter().map(|b| dot(a, b)).collect())
            .collect();
        let slopes = solve(&products, centred.iter().map(|a| dot(a, &rest)).collect());
        let leverage = dot(&solve(&products, means.clone()), &means);
        let explained = |batch: usize| (0..kinds).map(|kind| slopes[kind] * centred[kind][batch]).sum::<f64>();
        let scatter: f64 = rest
            .iter()
            .enumerate()
            .map(|(n, rest)| (rest - explained(n)).powi(2))
            .sum();
        let freedom = count - 1.0 - kinds as f64;
        Estimate {
            mean: ratio - dot(&slopes, &means) / below,
            error: (scatter / freedom * (1.0 / count + leverage)).sqrt() / below,
            freedom: freedom as u32,
        }
    }
}

/// Solves a small positive semidefinite linear system by Gauss-Jordan elimination. Unknowns with a vanishing pivot are
/// set to 0.
fn solve(matrix: &[Vec<f64>], right: Vec<f64>) -> Vec<f64> {
    let mut rows: Vec<Vec<f64>> = matrix
        .iter()
        .zip(&right)
        .map(|(row, r)| [&row[..], &[*r]].concat())
        .collect();
    let size = rows.len();
    for pivot in 0..size {
        if rows[pivot][pivot] <= 1e-9 * matrix[pivot][pivot] {
            rows[pivot].fill(0.0);
            continue;
        }
        let scaled: Vec<f64> = rows[pivot].iter().map(|value| value / rows[pivot][pivot]).collect();
        for (other, row) in rows.iter_mut().enumerate() {
            let factor = if other == pivot { 0.0 } else { row[pivot] };
            row.iter_mut()
                .zip(&scaled)
                .for_each(|(value, scaled)| *value -= factor * scaled);
        }
        rows[pivot] = scaled;
    }
    rows.into_iter().map(|row| row[size]).collect()
}

impl Estimate {
    /// Returns the half-width of the confidence interval at confidence level 1 − `alpha`.
    pub(crate) fn half_width(&self, alpha: f64) -> f64 {
        self.error * student(1.0 - alpha / 2.0, self.freedom)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn plain(sums: Vec<(f64, f64)>) -> Batches {
        Batches {
            sums,
            controls: Vec::new(),
        }
    }

    #[test]
    fn estimate_is_ratio_of_sums_with_standard_error() {
        let estimate = plain(vec![(1.0, 1.0), (2.0, 1.0), (3.0, 1.0), (2.0, 1.0)]).estimate();
        assert!((estimate.mean - 2.0).abs() < 1e-12);
        assert!(
            (estimate.error - (2.0f64 / 12.0).sqrt()).abs() < 1e-12,
            "the error should equal that of a plain mean"
        );
        assert_eq!(estimate.freedom, 3);
        let proportional = plain(vec![(2.0, 1.0), (8.0, 4.0), (4.0, 2.0)]).estimate();
        assert!((proportional.mean - 2.0).abs() < 1e-12 && proportional.error < 1e-12);
    }

    #[test]
    fn control_variates_remove_explained_variance() {
        // The values are 5 + 3a − 2b, and the true mean is at a = b = 0.
        let controls = vec![
            vec![1.0, 0.5],
            vec![-0.5, 1.0],
            vec![2.0, -1.0],
            vec![0.5, 0.25],
            vec![-1.0, -2.0],
        ];
        let sums = controls.iter().map(|c| (5.0 + 3.0 * c[0] - 2.0 * c[1], 1.0)).collect();
        let estimate = Batches { sums, controls }.estimate();
        assert!((estimate.mean - 5.0).abs() < 1e-9, "{estimate:?}");
        assert!(estimate.error < 1e-9 && estimate.freedom == 2);
        // A constant control variate changes only the degrees of freedom.
        let sums = vec![(1.0, 1.0), (2.0, 1.0), (3.0, 1.0), (2.0, 1.0), (2.0, 1.0)];
        let controls = vec![vec![0.0, 0.0]; 5];
        let estimate = Batches { sums, controls }.estimate();
        assert!((estimate.mean - 2.0).abs() < 1e-12);
    }
}
