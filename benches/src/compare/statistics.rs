//! Significance tests for autocorrelated time series.
//!
//! Measurements from adjacent seconds are correlated, for example by a flush, a compaction or another process on the
//! machine. A plain t-test would mistake that noise for a real difference.
//!
//! This module derives the variance of a mean from the *long-run variance*, which is the sum of the autocovariances
//! weighted by the Bartlett kernel (Newey and West, Econometrica 55, 1987). latte (`github.com/pkolaczk/latte`) uses
//! the same estimator. The resulting effective sample size is used in Welch's t-test (1947), and Holm's method (1979)
//! corrects for multiple comparisons.

/// Controls how many lags the variance estimate includes. A series of `n` values uses lags up to
/// `n.powf(BANDWIDTH_POWER)`.
const BANDWIDTH_POWER: f64 = 0.4;
/// The upper bound on the estimated lag-1 autocorrelation.
const CARRIED_MAX: f64 = 0.97;
/// The lower bound on the effective sample size of a series.
const WORTH_MIN: f64 = 2.0;

/// An estimated mean and its uncertainty.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Mean {
    pub mean: f64,
    /// The variance of the estimated mean (the squared standard error).
    pub variance: f64,
    /// The effective sample size: the number of independent values that would give the same precision.
    pub worth: f64,
}

/// Estimates the mean of a time series, accounting for autocorrelation. The variance is infinite if there are fewer
/// than four values.
pub(super) fn of_series(values: &[f64]) -> Mean {
    let n = values.len() as f64;
    let mean = values.iter().sum::<f64>() / n.max(1.0);
    if values.len() < 4 {
        return Mean {
            mean,
            variance: f64::INFINITY,
            worth: WORTH_MIN,
        };
    }
    let centred: Vec<f64> = values.iter().map(|value| value - mean).collect();
    let plain = covariance(&centred, 0);
    if plain <= 0.0 {
        return Mean {
            mean,
            variance: 0.0,
            worth: n,
        };
    }
    // Prewhiten the series by removing its lag-1 autocorrelation, which is restored in `long_run`. A kernel alone
    // underestimates the variance of such series (Andrews and Monahan, Econometrica 60, 1992). The autocorrelation
    // estimate is corrected for its downward bias of (1 + 3ρ) / n (Kendall 1954).
    let carried = covariance(&centred, 1) / plain;
    let carried = (carried + (1.0 + 3.0 * carried) / n).clamp(0.0, CARRIED_MAX);
    let rest: Vec<f64> = centred.windows(2).map(|pair| pair[1] - carried * pair[0]).collect();
    let bandwidth = n.powf(BANDWIDTH_POWER);
    let lags = 1..bandwidth.ceil() as usize;
    let weighted = lags.map(|lag| 2.0 * (1.0 - lag as f64 / bandwidth) * covariance(&rest, lag));
    let long_run = (covariance(&rest, 0) + weighted.sum::<f64>()) / (1.0 - carried).powi(2);
    // Cap the effective sample size at `n`. Negative autocorrelation would otherwise push it higher.
    let worth = (n * plain / long_run.max(plain)).max(WORTH_MIN);
    Mean {
        mean,
        // Bessel's correction.
        variance: plain / (worth - 1.0).max(1.0),
        // Cap at the equivalent degrees of freedom of the Bartlett kernel (Priestley 1981).
        worth: worth.min(1.0 + 1.5 * n / bandwidth),
    }
}

/// Returns the autocovariance at `lag` of a series whose mean is 0.
fn covariance(centred: &[f64], lag: usize) -> f64 {
    let products = centred[lag..].iter().zip(centred).map(|(a, b)| a * b);
    products.sum::<f64>() / centred.len() as f64
}

/// Estimates the mean of independent observations, one per run.
pub(super) fn of_runs(values: &[f64]) -> Mean {
    let n = values.len() as f64;
    let mean = values.iter().sum::<f64>() / n;
    let scatter: f64 = values.iter().map(|value| (value - mean).powi(2)).sum();
    Mean {
        mean,
        variance: scatter / (n - 1.0) / n,
        worth: n,
    }
}

/// Returns the two-sided p-value of Welch's t-test for the difference between two means.
pub(super) fn by_chance(a: Mean, b: Mean) -> f64 {
    let variance = a.variance + b.variance;
    if variance.is_infinite() {
        return 1.0;
    }
    if variance <= 0.0 {
        return if a.mean == b.mean { 1.0 } else { 0.0 };
    }
    let t = (a.mean - b.mean) / variance.sqrt();
    let part = |mean: Mean| mean.variance.powi(2) / (mean.worth - 1.0).max(1.0);
    let freedom = variance.powi(2) / (part(a) + part(b));
    beta_regularised(freedom / 2.0, 0.5, freedom / (freedom + t * t))
}

/// Adjusts p-values for multiple comparisons with Holm's method. The result is in the same order as the input.
pub(super) fn holm(probabilities: &[f64]) -> Vec<f64> {
    let mut order: Vec<usize> = (0..probabilities.len()).collect();
    order.sort_by(|a, b| probabilities[*a].total_cmp(&probabilities[*b]));
    let mut corrected = vec![1.0; probabilities.len()];
    let mut most: f64 = 0.0;
    for (rank, at) in order.into_iter().enumerate() {
        most = most
            .max(probabilities[at] * (probabilities.len() - rank) as f64)
            .min(1.0);
        corrected[at] = most;
    }
    corrected
}

/// Returns the natural logarithm of the gamma function for x > 0, using the Lanczos approximation with g = 7.
fn ln_gamma(x: f64) -> f64 {
    const C: [f64; 9] = [
        0.999_999_999_999_809_9,
        676.520_368_121_885_1,
        -1_259.139_216_722_402_8,
        771.323_428_777_653_1,
        -176.615_029_162_140_6,
        12.507_343_278_686_905,
        -0.138_571_095_265_720_12,
        9.984_369_578_019_572e-6,
        1.505_632_735_149_311_6e-7,
    ];
    if x < 0.5 {
        let pi = std::f64::consts::PI;
        return (pi / (pi * x).sin()).ln() - ln_gamma(1.0 - x);
    }
    let x = x - 1.0;
    let sum = C
        .iter()
        .enumerate()
        .skip(1)
        .fold(C[0], |sum, (n, c)| sum + c / (x + n as f64));
    let t = x + 7.5;
    0.5 * (2.0 * std::f64::consts::PI).ln() + (x + 0.5) * t.ln() - t + sum.ln()
}

/// Evaluates the regularized incomplete beta function as a continued fraction (Lentz's method, Numerical Recipes 6.4).
fn beta_regularised(a: f64, b: f64, x: f64) -> f64 {
    if x <= 0.0 || x >= 1.0 {
        return x.clamp(0.0, 1.0);
    }
    let front = (ln_gamma(a + b) - ln_gamma(a) - ln_gamma(b) + a * x.ln() + b * (1.0 - x).ln()).exp();
    if x < (a + 1.0) / (a + b + 2.0) {
        front * fraction(a, b, x) / a
    } else {
        1.0 - front * fraction(b, a, 1.0 - x) / b
    }
}

fn fraction(a: f64, b: f64, x: f64) -> f64 {
    const STEPS: u32 = 500;
    const TINY: f64 = 1e-300;
    let safe = |value: f64| if value.abs() < TINY { TINY } else { value };
    let mut c = 1.0;
    let mut d = 1.0 / safe(1.0 - (a + b) * x / (a + 1.0));
    let mut h = d;
    for m in (1..=STEPS).map(f64::from) {
        let even = m * (b - m) * x / ((a + 2.0 * m - 1.0) * (a + 2.0 * m));
        let odd = -(a + m) * (a + b + m) * x / ((a + 2.0 * m) * (a + 2.0 * m + 1.0));
        let mut change = 1.0;
        for step in [even, odd] {
            d = 1.0 / safe(1.0 + step * d);
            c = safe(1.0 + step / c);
            change = c * d;
            h *= change;
        }
        if (change - 1.0).abs() < 1e-14 {
            break;
        }
    }
    h
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;
    use rand_distr::{Distribution, StandardNormal};

    use super::*;

    /// Generates an AR(1) series with the given mean, unit variance and lag-1 autocorrelation `rho`.
    fn series(mean: f64, rho: f64, count: usize, seed: u64) -> Vec<f64> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        let mut last = 0.0;
        let mut next = || {
            let noise: f64 = StandardNormal.sample(&mut rng);
            last = rho * last + (1.0 - rho * rho).sqrt() * noise;
            mean + last
        };
        (0..200).for_each(|_| {
            next();
        });
        (0..count).map(|_| next()).collect()
    }

    #[test]
    fn p_values_match_t_tables() {
        // Two-sided 5 % and 1 % points of Student's t.
        for (t, freedom, p) in [
            (2.228, 10.0, 0.05),
            (3.169, 10.0, 0.01),
            (1.960, 1e7, 0.05),
            (12.706, 1.0, 0.05),
        ] {
            let found: f64 = beta_regularised(freedom / 2.0, 0.5, freedom / (freedom + t * t));
            assert!((found - p).abs() < 2e-4, "{t} {freedom}: {found}");
        }
    }

    #[test]
    fn autocorrelation_increases_variance_of_mean() {
        let spread = |rho: f64| {
            let of = |seed| of_series(&series(10.0, rho, 400, seed)).variance;
            (0..20).map(of).sum::<f64>() / 20.0
        };
        // The theoretical variance is 1 / 400 times (1 + ρ) / (1 − ρ). That factor is 9 for ρ = 0.8.
        assert!((0.8..1.3).contains(&(spread(0.0) * 400.0)), "{}", spread(0.0) * 400.0);
        assert!((6.5..12.0).contains(&(spread(0.8) * 400.0)), "{}", spread(0.8) * 400.0);
    }

    /// Counts the false positives at the 1% level among 400 pairs of series from the same distribution.
    fn false_alarms(rho: f64, mean_of: fn(&[f64]) -> Mean) -> usize {
        let is_significant = |seed: &u64| {
            let (a, b) = (series(10.0, rho, 120, 2 * seed), series(10.0, rho, 120, 2 * seed + 1));
            by_chance(mean_of(&a), mean_of(&b)) < 0.01
        };
        (1_000..1_400_u64).filter(is_significant).count()
    }

    #[test]
    fn false_positives_are_rare() {
        // The expected count is 4 of 400. The bounds are higher because the variance is itself an estimate.
        assert!(false_alarms(0.0, of_series) <= 12, "{}", false_alarms(0.0, of_series));
        assert!(false_alarms(0.6, of_series) <= 14, "{}", false_alarms(0.6, of_series));
        // A test that ignores autocorrelation gives far more false positives.
        assert!(false_alarms(0.6, of_runs) >= 60, "{}", false_alarms(0.6, of_runs));
    }

    #[test]
    fn slowdown_is_detected() {
        let found = |seed: &u64| {
            let (a, b) = (series(10.0, 0.5, 120, 2 * seed), series(11.0, 0.5, 120, 2 * seed + 1));
            by_chance(of_series(&a), of_series(&b)) < 0.01
        };
        let count = (0..100_u64).filter(found).count();
        assert!(count >= 90, "{count} of 100");
    }

    #[test]
    fn holm_adjusts_p_values() {
        let corrected = holm(&[0.01, 0.04, 0.03]);
        for (found, wanted) in corrected.iter().zip([0.03, 0.06, 0.06]) {
            assert!((found - wanted).abs() < 1e-12, "{corrected:?}");
        }
    }
}
