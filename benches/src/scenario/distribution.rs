//! Probability distributions for the durations and numbers in a scenario.
//!
//! A duration is written as `"20s"`, `{ exponential = "3m" }`, `{ uniform = ["1s", "5s"] }` or
//! `{ log_normal = { median = "2m", p90 = "6m" } }`. Numbers use the same forms, and also `{ geometric = 5 }`.

use policy::toml_input::{InputErrors, InputLocation, Item, RawValue, Reader, duration_ms};
use rand::Rng;
use rand_distr::{Distribution as _, LogNormal};

/// The 90th percentile of the standard normal distribution.
const NORMAL_P90: f64 = 1.281_551_565_544_6;

/// The type of value that a scenario key expects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unit {
    /// A duration such as `"20s"`, which is converted to milliseconds.
    Time,
    /// A non-negative number without a unit.
    Number,
}

/// A probability distribution of a duration in milliseconds or of a plain number.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Distribution {
    /// A fixed value.
    Constant(f64),
    /// An exponential distribution with this mean.
    Exponential(f64),
    /// A uniform distribution between a lower and an upper bound.
    Uniform(f64, f64),
    /// A log-normal distribution, defined by its median and 90th percentile.
    LogNormal { median: f64, p90: f64 },
    /// A geometric distribution over the positive integers with this mean.
    Geometric(f64),
}

impl Distribution {
    /// Draws a random value, which is never negative.
    pub(crate) fn draw(&self, rng: &mut impl Rng) -> f64 {
        match *self {
            Self::Constant(value) => value,
            // 1 - u is in (0, 1], so its logarithm is finite.
            Self::Exponential(mean) => -mean * (1.0 - rng.random::<f64>()).ln(),
            Self::Uniform(from, to) => from + (to - from) * rng.random::<f64>(),
            Self::LogNormal { median, p90 } => match LogNormal::new(median.ln(), (p90 / median).ln() / NORMAL_P90) {
                Ok(law) => law.sample(rng),
                // Unreachable, because both parameters are validated during parsing.
                Err(_) => median,
            },
            Self::Geometric(mean) if mean <= 1.0 => 1.0,
            Self::Geometric(mean) => 1.0 + ((1.0 - rng.random::<f64>()).ln() / (1.0 - 1.0 / mean).ln()).floor(),
        }
    }

    /// Returns the distribution's expected value.
    pub(crate) fn mean(&self) -> f64 {
        match *self {
            Self::Constant(value) | Self::Exponential(value) => value,
            Self::Geometric(mean) => mean.max(1.0),
            Self::Uniform(from, to) => f64::midpoint(from, to),
            Self::LogNormal { median, p90 } => {
                let sigma = (p90 / median).ln() / NORMAL_P90;
                median * (sigma * sigma / 2.0).exp()
            }
        }
    }

    /// Returns whether the distribution is exponential, as the Erlang models assume.
    pub(crate) fn exponential(&self) -> bool {
        matches!(self, Self::Exponential(_))
    }
}

/// Parses `item` as a duration in milliseconds or as a number. Returns `None` if it has the wrong type, is negative or
/// is not finite.
pub(crate) fn scalar(item: &Item, unit: Unit) -> Option<f64> {
    match (&item.value, unit) {
        (RawValue::Text(text), Unit::Time) => duration_ms(text).map(|ms| ms as f64),
        (RawValue::Integer(number), Unit::Number) => Some(*number as f64),
        (RawValue::Float(text), Unit::Number) => text.replace('_', "").parse().ok(),
        _ => None,
    }
    .filter(|value| value.is_finite() && *value >= 0.0)
}

fn expected_message(unit: Unit) -> &'static str {
    match unit {
        Unit::Time => "expected a duration such as \"20s\", \"250ms\" or \"1m30s\"",
        Unit::Number => "expected a non-negative number",
    }
}

/// Reads the required duration (in milliseconds) or number at `key`. If it is missing or invalid, adds an error to
/// `errors` and returns 0.
pub(crate) fn needed(reader: &mut Reader<'_>, key: &'static str, unit: Unit, errors: &mut InputErrors) -> f64 {
    let Some(item) = reader.item(key) else {
        reader.wrong(key, errors, "missing", expected_message(unit));
        return 0.0;
    };
    scalar(item, unit).unwrap_or_else(|| {
        let wrong = format!("{} is not valid", item.value.describe());
        reader.wrong(key, errors, wrong, expected_message(unit));
        0.0
    })
}

/// Reads a value like [`needed`], but returns `None` without an error if `key` is absent.
pub(crate) fn optional(
    reader: &mut Reader<'_>,
    key: &'static str,
    unit: Unit,
    errors: &mut InputErrors,
) -> Option<f64> {
    reader.item(key)?;
    Some(needed(reader, key, unit, errors))
}

/// Reads the value at `key` as a constant or a probability distribution, adding any problems to `errors`. Returns
/// `None` if the key is absent or its table does not define a distribution.
pub(crate) fn read(
    reader: &mut Reader<'_>,
    key: &'static str,
    unit: Unit,
    errors: &mut InputErrors,
) -> Option<Distribution> {
    let item = reader.item(key)?;
    if !matches!(item.value, RawValue::Table(_)) {
        return Some(Distribution::Constant(needed(reader, key, unit, errors)));
    }
    let line = reader.line_of(key);
    let path = reader.path_of(key);
    let mut table = reader.table(key, errors)?;
    let mut found = Vec::new();
    if let Some(mean) = optional(&mut table, "exponential", unit, errors) {
        found.push(Distribution::Exponential(mean));
    }
    if unit == Unit::Number
        && let Some(mean) = optional(&mut table, "geometric", unit, errors)
    {
        found.push(Distribution::Geometric(mean));
    }
    if let Some(item) = table.item("uniform") {
        let pair = match &item.value {
            RawValue::List(list) if list.len() == 2 => scalar(&list[0], unit).zip(scalar(&list[1], unit)),
            _ => None,
        };
        match pair {
            Some((from, to)) if from <= to => found.push(Distribution::Uniform(from, to)),
            _ => table.wrong(
                "uniform",
                errors,
                "invalid range",
                "expected [from, to] with the smaller value first",
            ),
        }
    }
    if let Some(mut law) = table.table("log_normal", errors) {
        let median = needed(&mut law, "median", unit, errors);
        let p90 = needed(&mut law, "p90", unit, errors);
        if !(median > 0.0 && p90 > median) {
            law.wrong(
                "p90",
                errors,
                "invalid log-normal parameters",
                "`median` must be greater than 0, and `p90` must be greater than `median`",
            );
        }
        law.finish(errors);
        found.push(Distribution::LogNormal { median, p90 });
    }
    table.finish(errors);
    if found.len() != 1 && errors.is_empty() {
        let right = "expected exactly one of: exponential, uniform, log_normal, geometric (numbers only)";
        errors.add(
            InputLocation::Line(line),
            &path,
            format!("found {} distributions", found.len()),
            right,
        );
    }
    found.first().copied()
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;
    use rand_chacha::ChaCha8Rng;

    use super::*;

    #[test]
    fn sample_means_match_expected_values() {
        let all = [
            Distribution::Constant(3.0),
            Distribution::Exponential(40.0),
            Distribution::Uniform(2.0, 8.0),
            Distribution::LogNormal {
                median: 10.0,
                p90: 30.0,
            },
            Distribution::Geometric(5.0),
        ];
        for law in all {
            let mut rng = ChaCha8Rng::seed_from_u64(1);
            let mean = (0..200_000).map(|_| law.draw(&mut rng)).sum::<f64>() / 200_000.0;
            assert!(
                (mean / law.mean() - 1.0).abs() < 0.02,
                "{law:?}: got {mean}, expected {}",
                law.mean()
            );
        }
    }

    #[test]
    fn log_normal_matches_its_median_and_p90() {
        let law = Distribution::LogNormal {
            median: 10.0,
            p90: 30.0,
        };
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut drawn: Vec<f64> = (0..100_000).map(|_| law.draw(&mut rng)).collect();
        drawn.sort_by(f64::total_cmp);
        assert!((drawn[50_000] - 10.0).abs() < 0.2 && (drawn[90_000] - 30.0).abs() < 0.8);
    }
}
