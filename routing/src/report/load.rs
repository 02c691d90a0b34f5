//! How many conversations were waiting and being served over time, and which ones waited longest.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::ids::ConversationId;

/// The number of longest waits that a row keeps.
pub const LONGEST_WAITS: usize = 50;

/// The data of the intraday report. Only rows of [`super::Subject::Load`] have any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Load {
    /// The net change in the number of `(waiting, active)` conversations, by second since the start of the row's
    /// interval. Unlike peaks, changes can be summed over queues.
    pub changes: BTreeMap<u32, (i32, i32)>,
    /// The [`LONGEST_WAITS`] longest finished waits, longest first.
    pub longest: Vec<FinishedWait>,
}

/// A conversation's first wait for an agent, after it has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FinishedWait {
    /// The time from the conversation's start to the end of the wait, in milliseconds.
    pub waited_ms: u64,
    /// The conversation that waited.
    pub conversation: ConversationId,
    /// Whether the conversation reached an agent.
    pub answered: bool,
}

impl Load {
    /// Records a change in the number of `(waiting, active)` conversations.
    pub fn change(&mut self, second: u32, (waiting, active): (i32, i32)) {
        let sum = self.changes.entry(second).or_default();
        *sum = (sum.0.saturating_add(waiting), sum.1.saturating_add(active));
        if *sum == (0, 0) {
            self.changes.remove(&second);
        }
    }

    /// Records a wait if it is among the longest.
    pub fn record(&mut self, wait: FinishedWait) {
        if let Err(at) = self
            .longest
            .binary_search_by_key(&Reverse(wait), |other| Reverse(*other))
            && at < LONGEST_WAITS
        {
            self.longest.insert(at, wait);
            self.longest.truncate(LONGEST_WAITS);
        }
    }

    /// Merges another row of the same interval into this one.
    pub fn add(&mut self, other: &Self) {
        for (second, change) in &other.changes {
            self.change(*second, *change);
        }
        other.longest.iter().for_each(|wait| self.record(*wait));
    }
}
