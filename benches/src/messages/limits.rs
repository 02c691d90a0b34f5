//! Upper limits on the counts that `counts` and `instructions` measure.

use std::collections::BTreeMap;
use std::io::{self, Write};

use anyhow::{Context, Result};

/// Parses a limit such as `polls=55`.
pub(super) fn parse(text: &str) -> Result<(String, u64), &'static str> {
    let limit = text
        .split_once('=')
        .and_then(|(name, most)| Some((name.to_owned(), most.parse().ok()?)));
    limit.ok_or("expected a name, `=` and a whole number")
}

/// Prints each count that exceeds its limit, and returns whether none does.
///
/// # Errors
///
/// Fails if a limit names a count that was not measured.
pub(super) fn check(counts: &BTreeMap<&str, u64>, limits: &[(String, u64)]) -> Result<bool> {
    let mut holds = true;
    for (name, most) in limits {
        let count = counts.get(name.as_str());
        let count = count.with_context(|| format!("`{name}` has a limit, but was not measured"))?;
        if count > most {
            writeln!(io::stdout(), "{name}: {count} exceeds the limit of {most}")?;
            holds = false;
        }
    }
    Ok(holds)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limits_are_inclusive_and_need_a_count() {
        let counts = BTreeMap::from([("polls", 55)]);
        let holds = |limit: &str| check(&counts, &[parse(limit).unwrap()]);
        assert!(holds("polls=55").unwrap());
        assert!(!holds("polls=54").unwrap());
        assert!(holds("poll=55").is_err());
    }
}
