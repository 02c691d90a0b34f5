//! Invariant A: no acknowledged operation is lost.

use std::collections::BTreeSet;

use super::super::oracle::CommandId;
use super::{CheckResult, demand};

/// The commands acknowledged to clients, in order of acknowledgment.
#[derive(Default)]
pub(in super::super) struct Acknowledged(pub(in super::super) Vec<CommandId>);

impl Acknowledged {
    /// Checks that a replica's final state contains every acknowledged command.
    pub(in super::super) fn nothing_is_lost(&self, node: u64, state: &BTreeSet<CommandId>) -> CheckResult {
        let lost: Vec<_> = self.0.iter().filter(|command| !state.contains(command)).collect();
        demand(lost.is_empty(), || {
            format!("A: node {node} lost {} acknowledged commands: {lost:?}", lost.len())
        })
    }
}
