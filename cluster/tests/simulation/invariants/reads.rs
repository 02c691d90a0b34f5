//! Invariant B: reads are linearizable. A read reflects everything that was acknowledged or returned by another read
//! before it began.

use std::collections::BTreeSet;

use super::super::oracle::CommandId;
use super::durability::Acknowledged;
use super::{CheckResult, demand};

/// The writes that had been acknowledged or observed when a read began. The read must see all of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in super::super) struct Before {
    acknowledged: usize,
    index: u64,
}

/// Tracks the highest log index that any client has observed.
#[derive(Default)]
pub(in super::super) struct Reads {
    newest_index: u64,
}

impl Reads {
    pub(in super::super) fn begin(&self, acknowledged: &Acknowledged) -> Before {
        Before {
            acknowledged: acknowledged.0.len(),
            index: self.newest_index,
        }
    }

    pub(in super::super) fn seen_up_to(&mut self, index: u64) {
        self.newest_index = self.newest_index.max(index);
    }

    /// Checks that a read does not return older data than an earlier operation. Its log index must be at least the
    /// highest one that any client had seen when it began.
    pub(in super::super) fn no_read_goes_back(&self, node: u64, before: Before, index: u64) -> CheckResult {
        demand(index >= before.index, || {
            format!(
                "B: a read on node {node} returned index {index} after index {} had been observed",
                before.index
            )
        })
    }

    /// Checks that a read sees every command that was acknowledged before it began.
    pub(in super::super) fn no_read_is_stale(
        node: u64,
        before: Before,
        acknowledged: &Acknowledged,
        state: &BTreeSet<CommandId>,
    ) -> CheckResult {
        let mut wanted = acknowledged.0[..before.acknowledged].iter();
        match wanted.find(|command| !state.contains(command)) {
            None => Ok(()),
            Some(missing) => Err(format!(
                "B: a read on node {node} missed command {missing}, which was acknowledged before the read began"
            )),
        }
    }
}
