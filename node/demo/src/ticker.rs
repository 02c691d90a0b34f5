//! The activity log shown on the demo page.

use std::collections::VecDeque;

use parking_lot::Mutex;
use serde::Serialize;

use runtime::clock::now_ms;

/// The maximum number of lines that the activity log retains.
const LINES_MAX: usize = 300;

/// The category of an activity log line, which determines its color on the demo page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Kind {
    /// A customer started a conversation.
    Started,
    /// A conversation was offered to an agent.
    Offered,
    /// A conversation offer ended without the agent accepting it.
    OfferEnded,
    /// A conversation was assigned to an agent.
    Assigned,
    /// An agent transferred a conversation.
    Transferred,
    /// A conversation was closed.
    Closed,
    /// A customer left before an agent answered.
    Left,
    /// An agent event that no other category covers, such as a change of presence.
    Agent,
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
    /// The description shown on the demo page.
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

    /// Returns up to `most` of the newest activity log lines with an ID greater than `after`, in chronological order.
    pub(super) fn after(&self, after: u64, most: usize) -> Vec<Line> {
        let lines = self.lines.lock();
        let fresh = lines.1.iter().filter(|line| line.id > after).count();
        let fresh = lines.1.iter().skip(lines.1.len() - fresh.min(most));
        fresh.cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn after_returns_only_the_newest_lines() {
        let ticker = Ticker::default();
        for n in 1..=LINES_MAX + 5 {
            ticker.log_activity(Kind::Started, n.to_string());
        }
        let all = ticker.after(0, usize::MAX);
        assert_eq!((all.len(), all[0].text.as_str()), (LINES_MAX, "6"));
        let last = ticker.after(303, 100);
        assert_eq!(last.iter().map(|line| line.id).collect::<Vec<_>>(), [304, 305]);
        assert_eq!(ticker.after(0, 2)[0].id, 304);
        assert!(ticker.after(305, 10).is_empty());
    }
}
