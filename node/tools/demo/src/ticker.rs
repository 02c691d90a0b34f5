//! The log of node failures and elections in the cluster panel.

use std::collections::VecDeque;

use parking_lot::Mutex;
use serde::Serialize;

use runtime::clock::now_ms;

/// The maximum number of lines that the activity log retains.
const LINES_MAX: usize = 20;

/// The category of an activity log line, which determines its color in the cluster panel.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    /// A node stopped or restarted.
    Node,
    /// A shard elected a leader.
    Election,
    /// A client failed, or replicas diverged.
    Fault,
}

/// One line of the demo's activity log.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Line {
    /// The line's sequence number, starting at 1.
    pub id: u64,
    /// The time of the event in Unix milliseconds.
    pub at_ms: u64,
    /// The category of the event.
    pub kind: Kind,
    /// The description shown in the cluster panel.
    pub text: String,
}

/// A bounded log of the demo's most recent events.
#[derive(Default)]
pub(super) struct Ticker {
    lines: Mutex<(u64, VecDeque<Line>)>,
}

impl Ticker {
    /// Appends a line to the activity log, and drops the oldest line if the log is full.
    pub(super) fn log_activity(&self, kind: Kind, text: impl Into<String>) {
        let mut lines = self.lines.lock();
        lines.0 += 1;
        let line = Line {
            id: lines.0,
            at_ms: now_ms(),
            kind,
            text: text.into(),
        };
        lines.1.push_back(line);
        if lines.1.len() > LINES_MAX {
            lines.1.pop_front();
        }
    }

    /// Returns the retained lines, newest first.
    pub(super) fn latest(&self) -> Vec<Line> {
        self.lines.lock().1.iter().rev().cloned().collect()
    }
}
