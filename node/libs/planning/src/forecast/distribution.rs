//! Prediction intervals for counts.
//!
//! Poisson arrivals at an uncertain, gamma-distributed rate give a negative binomial count (Jongbloed and Koole,
//! "Managing uncertainty in call centres using Poisson mixtures", 2001). A second, wider component stands for outliers,
//! and a point mass at zero for outages.

use super::output::{ForecastUncertainty, VolumePrediction, rounded};

/// The largest mean for which probabilities are summed exactly.
const EXACT_MEAN_MAX: f64 = 40.0;

impl ForecastUncertainty {
    /// Returns the prediction for an interval with the given mean.
    pub(super) fn interval(&self, mean: f64) -> VolumePrediction {
        let expected = rounded(mean);
        if expected <= 0.0 {
            return VolumePrediction::default();
        }
        let variance = |cv: f64| self.dispersion * mean + (cv * cv + self.interval_cv.powi(2)) * mean * mean;
        let (normal, outlier) = (variance(self.day_cv), variance(self.outlier_cv.max(self.day_cv)));
        let below = |count: u32| {
            let reachable = (1.0 - self.outlier_probability) * probability_below(count, mean, normal)
                + self.outlier_probability * probability_below(count, mean, outlier);
            (1.0 - self.outage_probability) * reachable + self.outage_probability * f64::from(count > 0)
        };
        // By Cantelli's inequality, less than 2.5% of any distribution lies beyond seven standard deviations.
        let limit = (mean + 7.0 * outlier.sqrt() + 2.0) as u32;
        let bounds = |coverage: f64| {
            // Outages use up a part of the allowed misses, and the two tails share the rest. If outages would use up most
            // of them, the interval includes zero instead.
            let (misses, outages) = (1.0 - coverage, self.outage_probability);
            let lower = match outages > 0.6 * misses {
                true => 0,
                false => nearest_cut(&below, f64::midpoint(outages, misses), limit).min(mean as u32),
            };
            // Plain quantiles of small counts cover too much. The upper bound makes up for the rounding of the lower.
            let upper = nearest_cut(&below, (below(lower) + coverage).min(0.99), limit).saturating_sub(1);
            (lower, upper.max(mean.round() as u32))
        };
        let ((lower_80, upper_80), (lower_95, upper_95)) = (bounds(0.8), bounds(0.95));
        VolumePrediction {
            expected,
            lower_80,
            upper_80,
            lower_95,
            upper_95: upper_95.max(upper_80),
        }
    }

    /// Returns the prediction for a day with the given mean. `day_cv` already includes the noise of its intervals.
    pub(super) fn day(&self, mean: f64) -> VolumePrediction {
        Self {
            interval_cv: 0.0,
            dispersion: 1.0,
            outage_probability: 0.0,
            ..*self
        }
        .interval(mean)
    }
}

/// Returns the count up to `limit` for which the increasing function `below` is nearest to `probability`.
fn nearest_cut(below: &impl Fn(u32) -> f64, probability: f64, limit: u32) -> u32 {
    let (mut low, mut high) = (0, limit);
    while high - low > 1 {
        let middle = u32::midpoint(low, high);
        match below(middle) < probability {
            true => low = middle,
            false => high = middle,
        }
    }
    if probability - below(low) < below(high) - probability {
        low
    } else {
        high
    }
}

/// Returns the probability that a negative binomial variable is less than `count`.
fn probability_below(count: u32, mean: f64, variance: f64) -> f64 {
    if count == 0 {
        return 0.0;
    }
    if mean > EXACT_MEAN_MAX {
        // The cube root of a gamma variable is nearly normal (Wilson and Hilferty, 1931).
        let spread = variance / (9.0 * mean * mean);
        let score = (((f64::from(count) - 0.5) / mean).cbrt() - 1.0 + spread) / spread.sqrt();
        return 0.5 * libm::erfc(-score / std::f64::consts::SQRT_2);
    }
    let failure = (1.0 - mean / variance).max(1e-6);
    let size = mean * (1.0 - failure) / failure;
    let (mut sum, mut mass) = (0.0, (1.0 - failure).powf(size));
    for value in (0..count).map(f64::from) {
        sum += mass;
        mass *= failure * (value + size) / (value + 1.0);
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn probabilities_match_known_distributions() {
        // Poisson with mean 3, geometric with mean 4, and Poisson with mean 100.
        assert!((probability_below(3, 3.0, 3.0) - 8.5 * (-3.0_f64).exp()).abs() < 1e-5);
        assert!((probability_below(5, 4.0, 20.0) - (1.0 - 0.8_f64.powi(5))).abs() < 1e-9);
        assert!((probability_below(111, 100.0, 100.0) - 0.8529).abs() < 0.003);
    }
}
