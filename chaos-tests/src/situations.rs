//! Test cases that check that routing operations survive when nodes are killed.
//!
//! Each case's `begin` method starts an operation, such as an offer or a transfer. The test then kills nodes and lets
//! any deadline pass. The `check` method verifies that the expected action happened exactly once and on time.

pub mod idle;
pub mod multiparty;
pub mod offered;
pub mod scheduled;
pub mod waiting;

use std::collections::BTreeMap;
use std::fmt;

/// The number of conversations or events that passed each routing test case, by label.
#[derive(Debug, Default)]
pub struct SituationCounts(BTreeMap<&'static str, usize>);

impl SituationCounts {
    /// Increases the count for the label `what` by the amount `many`.
    pub fn add(&mut self, what: &'static str, many: usize) {
        *self.0.entry(what).or_default() += many;
    }

    /// Returns each label with its count, in alphabetical order.
    pub fn all(&self) -> impl Iterator<Item = (&'static str, usize)> + '_ {
        self.0.iter().map(|(what, many)| (*what, *many))
    }
}

impl fmt::Display for SituationCounts {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let all: Vec<String> = self.all().map(|(what, many)| format!("{what} {many}")).collect();
        f.write_str(&all.join(", "))
    }
}
