//! The changes that one step of the indexer writes.

use std::time::{Duration, Instant};

use routing::event::ConversationView;
use runtime::Pacer;
use search::Change;
use tokio::sync::watch;

use super::documents::Built;

/// The amount of text after which a batch is written.
const TEXT_BYTES_MAX: usize = 8 << 20;
/// The number of changes after which a batch is written.
const CHANGES_MAX: usize = 10_000;
/// How long each kind of work may add to a batch. It bounds how long one tenant delays the queries of the others.
const BUILD_TIME: Duration = Duration::from_millis(100);
/// The number of changes below which a kind of work gets [`EXTRA_BUILD_TIME`]. Every write has a high fixed cost, so a
/// busy node that wrote only a few documents at a time would never catch up.
pub(super) const TURN_CHANGES_MIN: usize = 128;
/// The same number for due work while no query waits.
pub(super) const UNHURRIED_CHANGES_MIN: usize = 4_000;
const EXTRA_BUILD_TIME: Duration = Duration::from_millis(1_400);

/// Counts the queries that wait for any of the node's indexes. Each holds a receiver.
pub(super) type WaitingQueries = watch::Sender<()>;

/// A list of changes with a budget of time and memory.
pub(super) struct Batch {
    pub changes: Vec<Change>,
    /// Whether the changes remove data that must also leave the index's files.
    pub erases: bool,
    /// The number of transcript entries whose text is in the documents.
    pub entries: usize,
    /// The views from which a rebuild built the documents of open conversations.
    pub rebuilt_open: Vec<ConversationView>,
    text_bytes: usize,
    deadline: Instant,
    /// The number of changes when the current kind of work began.
    turn_start: usize,
    /// The number of its changes below which the current kind of work has extra time, unless a query waits.
    changes_min: usize,
    waiting: WaitingQueries,
    pacer: Pacer,
}

impl Batch {
    pub(super) fn new(waiting: WaitingQueries) -> Self {
        Self {
            changes: Vec::new(),
            erases: false,
            entries: 0,
            rebuilt_open: Vec::new(),
            text_bytes: 0,
            deadline: Instant::now() + BUILD_TIME,
            turn_start: 0,
            changes_min: TURN_CHANGES_MIN,
            waiting,
            pacer: Pacer::default(),
        }
    }

    pub(super) fn push_conversation(&mut self, Built { document, entries, .. }: Built) {
        self.text_bytes += document.text.iter().map(String::len).sum::<usize>();
        self.entries += entries;
        self.push(Change::Conversation(document));
    }

    pub(super) fn push(&mut self, change: Change) {
        self.changes.push(change);
        self.pacer.pace();
    }

    /// Gives the next kind of work its own time, so that none is starved, and extra time until it has added
    /// `changes_min` changes. Returns whether the previous one was cut short.
    pub(super) fn next_turn(&mut self, changes_min: usize) -> bool {
        let was_full = self.is_full();
        self.deadline = Instant::now() + BUILD_TIME;
        (self.turn_start, self.changes_min) = (self.changes.len(), changes_min);
        was_full
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full_at(Instant::now())
    }

    fn is_full_at(&self, now: Instant) -> bool {
        // Tenants take turns, so a query of any of them waits until this batch is written.
        let changes_min = match self.waiting.receiver_count() {
            0 => self.changes_min,
            _ => TURN_CHANGES_MIN,
        };
        let is_small = self.changes.len() < self.turn_start + changes_min;
        let deadline = self.deadline + if is_small { EXTRA_BUILD_TIME } else { Duration::ZERO };
        self.text_bytes >= TEXT_BYTES_MAX || self.changes.len() >= CHANGES_MAX || now >= deadline
    }
}

#[cfg(test)]
mod tests {
    use routing::ids::ConversationId;

    use super::*;

    #[test]
    fn each_turn_has_extra_time_until_it_reaches_its_minimum() {
        let mut batch = Batch::new(WaitingQueries::new(()));
        for changes_min in [UNHURRIED_CHANGES_MIN, TURN_CHANGES_MIN] {
            batch.next_turn(changes_min);
            for _ in 0..changes_min {
                assert!(!batch.is_full_at(batch.deadline));
                assert!(batch.is_full_at(batch.deadline + EXTRA_BUILD_TIME));
                batch.push(Change::DeleteConversation(ConversationId(1)));
            }
            assert!(batch.is_full_at(batch.deadline));
        }
    }

    #[test]
    fn query_that_arrives_ends_an_unhurried_turn() {
        let waiting = WaitingQueries::new(());
        let mut batch = Batch::new(waiting.clone());
        batch.next_turn(UNHURRIED_CHANGES_MIN);
        for _ in 0..TURN_CHANGES_MIN {
            batch.push(Change::DeleteConversation(ConversationId(1)));
        }
        assert!(!batch.is_full_at(batch.deadline));
        let _query = waiting.subscribe();
        assert!(batch.is_full_at(batch.deadline));
    }
}
