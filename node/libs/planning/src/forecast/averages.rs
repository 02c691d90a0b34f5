//! Medians and weighted ratios.

/// Returns the median, or zero if there are no values.
pub(super) fn median(values: impl IntoIterator<Item = f64>) -> f64 {
    let mut values: Vec<f64> = values.into_iter().collect();
    values.sort_unstable_by(f64::total_cmp);
    match values.len() {
        0 => 0.0,
        len => f64::midpoint(values[(len - 1) / 2], values[len / 2]),
    }
}

/// Returns the quotient if the denominator is positive.
pub(super) fn ratio(numerator: f64, denominator: f64) -> Option<f64> {
    (denominator > 0.0).then(|| numerator / denominator)
}

/// Returns the sum of the numerators divided by the sum of the denominators, if that is positive.
pub(super) fn ratio_of_sums(terms: impl IntoIterator<Item = (f64, f64)>) -> Option<f64> {
    let sums = terms
        .into_iter()
        .fold((0.0, 0.0), |sums, term| (sums.0 + term.0, sums.1 + term.1));
    ratio(sums.0, sums.1)
}

/// Returns the weight of an observation that is `age_days` old.
pub(super) fn decay(age_days: i32, half_life_days: f64) -> f64 {
    (-f64::from(age_days) / half_life_days).exp2()
}
