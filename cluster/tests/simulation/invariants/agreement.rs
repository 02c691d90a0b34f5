//! Invariant H: all replicas have the same state and rows at the same log index.

use std::collections::{BTreeMap, BTreeSet};

use super::super::oracle::CommandId;
use super::{CheckResult, demand};

/// For each log index, the first node that applied it and the hash of that node's state. All other nodes must produce
/// the same hash.
#[derive(Default)]
pub(in super::super) struct Digests(BTreeMap<u64, (u64, u64)>);

impl Digests {
    pub(in super::super) fn equal_at_equal_index(&mut self, node: u64, index: u64, digest: u64) -> CheckResult {
        let (other, first) = *self.0.entry(index).or_insert((node, digest));
        demand(first == digest, || {
            format!("H: nodes {other} and {node} differ at index {index}")
        })
    }
}

/// Checks that a replica's row store and its in-memory state contain exactly the same commands.
pub(in super::super) fn rows_belong_to_the_state(
    node: u64,
    rows: &BTreeSet<CommandId>,
    state: &BTreeSet<CommandId>,
) -> CheckResult {
    let missing = state.difference(rows).next();
    demand(missing.is_none(), || {
        format!("H: node {node} has no row for command {missing:?}, which is in its state")
    })?;
    let surplus = rows.difference(state).next();
    demand(surplus.is_none(), || {
        format!("H: node {node} has a row for command {surplus:?}, which is not in its state")
    })
}
