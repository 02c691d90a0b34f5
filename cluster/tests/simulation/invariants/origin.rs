//! Invariant F: every applied command was proposed by a client, is applied only once, and was not reported as rejected.

use std::collections::BTreeSet;

use super::super::oracle::CommandId;
use super::{CheckResult, demand};

#[derive(Default)]
pub(in super::super) struct Origin {
    pub(in super::super) proposed: BTreeSet<CommandId>,
    /// The commands that were rejected with a definite error. They must never be applied.
    pub(in super::super) refused: BTreeSet<CommandId>,
    applied: BTreeSet<CommandId>,
}

impl Origin {
    pub(in super::super) fn refuse(&mut self, command: CommandId) -> CheckResult {
        self.refused.insert(command);
        self.refused_is_not_applied(command)
    }

    pub(in super::super) fn apply(&mut self, command: CommandId) {
        self.applied.insert(command);
    }

    pub(in super::super) fn was_sent(&self, node: u64, index: u64, command: CommandId) -> CheckResult {
        demand(self.proposed.contains(&command), || {
            format!("F: node {node} applied command {command} at index {index}, but no client proposed it")
        })
    }

    pub(in super::super) fn refused_is_not_applied(&self, command: CommandId) -> CheckResult {
        demand(
            !(self.refused.contains(&command) && self.applied.contains(&command)),
            || format!("F: command {command} was applied, but was reported to its client as rejected"),
        )
    }

    /// Checks that a node applies a command only once. `is_new` is `false` if the node had already applied it.
    pub(in super::super) fn once(node: u64, index: u64, command: CommandId, is_new: bool) -> CheckResult {
        demand(is_new, || {
            format!("F: node {node} applied command {command} a second time at index {index}")
        })
    }
}
