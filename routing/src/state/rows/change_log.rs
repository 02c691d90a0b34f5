//! The recent changes of a tenant, from which a replica keeps derived data current without scanning the rows.
//!
//! The log is not replicated, and no decision depends on it. It is written where rows are committed, so a command
//! cannot forget it.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::ids::{AgentId, ConversationId};
use crate::platform::keys::CustomerNumber;

/// The number of changes that are kept in addition to one per conversation. A reader that is further behind can read
/// all conversations just as quickly.
const KEPT_MIN: usize = 1_024;

/// Something that a command changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Change {
    /// A conversation was added to memory, changed or removed from it.
    Conversation(ConversationId),
    /// A contact or company was updated, merged or split. Only the stored rows know the IDs that are merged with it.
    Contact(CustomerNumber),
    /// Feedback on a conversation was recorded.
    FeedbackOn(ConversationId),
    /// A feature stored or deleted its record of a conversation in memory.
    RecordOf(ConversationId),
    /// An agent saved or deleted a view, or began or ceased to follow a conversation.
    ViewsOf(AgentId),
    /// Conversations that are not in memory were imported, redacted or erased.
    History,
}

/// A position in one [`ChangeLog`].
#[derive(Clone, Debug)]
pub struct ChangeCursor {
    log: Arc<()>,
    number: u64,
}

/// The most recent changes of one copy of a tenant. A copy that is restored from a snapshot starts a new log.
#[derive(Debug, Default)]
pub struct ChangeLog {
    /// Its address identifies this log.
    identity: Arc<()>,
    count: u64,
    recent: VecDeque<Change>,
}

impl ChangeLog {
    /// Returns the number of changes that this log has recorded.
    pub fn count(&self) -> u64 {
        self.count
    }

    /// Returns the position after the latest change.
    pub fn end(&self) -> ChangeCursor {
        ChangeCursor {
            log: Arc::clone(&self.identity),
            number: self.count,
        }
    }

    /// Returns the changes after `cursor`, oldest first and with repetitions. Returns `None` if some are no longer
    /// kept, or if the cursor belongs to another log.
    pub fn since(&self, cursor: &ChangeCursor) -> Option<impl Iterator<Item = Change>> {
        let behind = usize::try_from(self.count.checked_sub(cursor.number)?).ok()?;
        let first = self.recent.len().checked_sub(behind)?;
        Arc::ptr_eq(&cursor.log, &self.identity).then(|| self.recent.range(first..).copied())
    }

    /// Appends a change of a tenant that has this many `conversations` in memory.
    pub(crate) fn record(&mut self, change: Change, conversations: usize) {
        while self.recent.len() >= KEPT_MIN + conversations {
            self.recent.pop_front();
        }
        self.recent.push_back(change);
        self.count += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reader_gets_all_changes_or_none() {
        let mut log = ChangeLog::default();
        let start = log.end();
        let count = |log: &ChangeLog, cursor| log.since(cursor).map(Iterator::count);
        assert_eq!(count(&log, &start), Some(0));
        assert_eq!(count(&ChangeLog::default(), &start), None, "another log");
        (0..KEPT_MIN + 2).for_each(|_| log.record(Change::History, 2));
        assert_eq!(count(&log, &start), Some(KEPT_MIN + 2));
        let later = log.end();
        log.record(Change::ViewsOf(AgentId(1)), 2);
        assert_eq!(count(&log, &start), None, "the oldest change was dropped");
        assert_eq!(
            Vec::from_iter(log.since(&later).unwrap()),
            [Change::ViewsOf(AgentId(1))]
        );
    }
}
