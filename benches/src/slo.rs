//! The latency limits that make up a service level objective (SLO).

use std::fmt;

use policy::toml_input::duration_ms;
use serde::Serialize;

use crate::run::record::Summary;

const STATISTICS: [&str; 6] = ["p50", "p90", "p99", "p999", "max", "mean"];

/// An upper bound on one statistic of one latency, such as `search.p99<2s`.
#[derive(Clone, Copy, Debug, PartialEq, Serialize)]
pub(crate) struct Limit {
    pub measure: &'static str,
    pub statistic: &'static str,
    pub limit_ms: f64,
}

/// Parses `[MEASURE.]STATISTIC<TIME`. The measure is one of `measures`, or `default` if it is omitted.
///
/// # Errors
///
/// Returns a message that names the invalid part and its valid values.
pub(crate) fn parse(text: &str, default: &str, measures: &[&'static str]) -> Result<Limit, String> {
    let invalid = || format!("invalid limit `{text}`: expected a value such as p99<100ms or {default}.p50<1s");
    let (name, time) = text.split_once('<').ok_or_else(invalid)?;
    let (measure, statistic) = name.trim().split_once('.').unwrap_or((default, name.trim()));
    Ok(Limit {
        measure: one_of(measure, measures)?,
        statistic: one_of(statistic, &STATISTICS)?,
        limit_ms: duration_ms(time).filter(|ms| *ms > 0).ok_or_else(invalid)? as f64,
    })
}

fn one_of(name: &str, known: &[&'static str]) -> Result<&'static str, String> {
    let found = known.iter().copied().find(|known| *known == name);
    found.ok_or_else(|| format!("`{name}` is not one of {}", known.join(", ")))
}

impl Limit {
    /// Returns the limited statistic of `summary`, in milliseconds.
    pub(crate) fn measured_ms(&self, summary: &Summary) -> f64 {
        match self.statistic {
            "p50" => summary.p50_ms,
            "p90" => summary.p90_ms,
            "p99" => summary.p99_ms,
            "p999" => summary.p999_ms,
            "max" => summary.max_ms,
            _ => summary.mean_ms,
        }
    }

    /// Returns the number of samples below which the statistic says little.
    pub(crate) fn samples_min(&self) -> u64 {
        match self.statistic {
            "p99" => 100,
            "p999" => 1_000,
            _ => 10,
        }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} < {} ms", self.measure, self.statistic, self.limit_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_parsed() {
        let read = |text: &str| parse(text, "chat", &["chat", "search"]).map(|limit| limit.to_string());
        assert_eq!(read("p99<100ms").unwrap(), "chat p99 < 100 ms");
        assert_eq!(read(" search.max < 1s").unwrap(), "search max < 1000 ms");
        for invalid in ["", "p99", "p99<100", "p98<1s", "nothing.p99<1s", "p99<0s"] {
            assert!(read(invalid).is_err(), "{invalid}");
        }
    }
}
