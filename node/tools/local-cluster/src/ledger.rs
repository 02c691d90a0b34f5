//! Verifies that messages are processed exactly once.
//!
//! [`Ledger`] compares the responses that clients received with the messages that a node has stored. [`DeliveryLedger`]
//! checks the messages that connected clients receive during a conversation.

mod delivery;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

pub use delivery::{DeliveryLedger, Faults, Side, Stream, Unseen};

/// A record of sent, acknowledged and rejected messages.
///
/// `Id` identifies a message, for example by a unique text. `Position` is its place in the store, such as a sequence number.
/// A message that was sent and never answered may be stored once or not at all.
///
/// ```
/// use local_cluster::ledger::{Ledger, ViolationKind};
///
/// let mut ledger = Ledger::default();
/// ledger.sent("hello");
/// ledger.acknowledged("hello", Some(1));
/// assert!(ledger.audit([("hello", 1)]).is_empty());
/// assert_eq!(ledger.audit([("hello", 1), ("hello", 2)])[0].kind, ViolationKind::Duplicated);
/// ```
#[derive(Clone, Debug)]
pub struct Ledger<Id, Position> {
    sent: BTreeSet<Id>,
    rejected: BTreeSet<Id>,
    /// The acknowledged messages with their positions. A message that is acknowledged at two different positions
    /// appears twice.
    acknowledged: BTreeSet<(Id, Option<Position>)>,
}

/// The ways in which stored messages can contradict a [`Ledger`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ViolationKind {
    /// The message was acknowledged, but it was not stored.
    Lost,
    /// The message is stored at a different position than its acknowledgment reported. This includes reordered
    /// messages. For a duplicated message, only the first copy is checked.
    Misplaced,
    /// The message is stored more than once.
    Duplicated,
    /// The message is stored, but no client recorded sending it with [`Ledger::sent`].
    Phantom,
    /// The message was stored even though the client was told that it was rejected.
    StoredAfterRejection,
}

/// A message that was not processed exactly once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation<Id, Position> {
    /// The guarantee that was violated.
    pub kind: ViolationKind,
    /// The identifier of the affected message.
    pub message: Id,
    /// The position reported in the acknowledgement. Only set for lost and misplaced messages.
    pub acknowledged_at: Option<Position>,
    /// The positions of all stored copies.
    pub stored_at: Vec<Position>,
}

impl<Id, Position> Default for Ledger<Id, Position> {
    fn default() -> Self {
        Self {
            sent: BTreeSet::new(),
            rejected: BTreeSet::new(),
            acknowledged: BTreeSet::new(),
        }
    }
}

impl<Id: Clone + Ord, Position: Copy + Ord> Ledger<Id, Position> {
    /// Records that a message is about to be sent.
    pub fn sent(&mut self, message: Id) {
        self.sent.insert(message);
    }

    /// Records that a message was acknowledged, with the position that the acknowledgement reported, if any.
    pub fn acknowledged(&mut self, message: Id, position: Option<Position>) {
        self.acknowledged.insert((message, position));
    }

    /// Records that the cluster rejected a message. A timeout is not a rejection, because the message may have been stored.
    pub fn rejected(&mut self, message: Id) {
        self.rejected.insert(message);
    }

    /// Returns the number of distinct acknowledgements.
    pub fn acknowledgements(&self) -> usize {
        self.acknowledged.len()
    }

    /// Checks the messages that one node has stored against the ledger, and returns the violations. `stored` must
    /// contain all of the node's messages, with duplicates in storage order.
    ///
    /// Each acknowledgment yields at most one violation, either `Lost` or `Misplaced`. Violations of these two kinds
    /// come first in the result.
    pub fn audit(&self, stored: impl IntoIterator<Item = (Id, Position)>) -> Vec<Violation<Id, Position>> {
        let mut copies: BTreeMap<Id, Vec<Position>> = BTreeMap::new();
        for (message, position) in stored {
            copies.entry(message).or_default().push(position);
        }
        let mut violations = Vec::new();
        let mut report = |kind: ViolationKind, message: &Id, acknowledged_at: Option<Position>| {
            violations.push(Violation {
                kind,
                message: message.clone(),
                acknowledged_at,
                stored_at: copies.get(message).cloned().unwrap_or_default(),
            });
        };
        for (message, position) in &self.acknowledged {
            match copies.get(message) {
                None => report(ViolationKind::Lost, message, *position),
                Some(stored_at) if position.is_some_and(|position| position != stored_at[0]) => {
                    report(ViolationKind::Misplaced, message, *position);
                }
                Some(_) => {}
            }
        }
        for (message, stored_at) in &copies {
            if stored_at.len() > 1 {
                report(ViolationKind::Duplicated, message, None);
            }
            if !self.sent.contains(message) {
                report(ViolationKind::Phantom, message, None);
            }
            if self.rejected.contains(message) {
                report(ViolationKind::StoredAfterRejection, message, None);
            }
        }
        violations
    }
}

impl ViolationKind {
    /// Returns whether this violation means that an acknowledged message was lost or misplaced. All other kinds mean
    /// that an unexpected message was stored.
    pub fn breaks_acknowledgement(self) -> bool {
        matches!(self, Self::Lost | Self::Misplaced)
    }
}

impl<Id: fmt::Debug, Position: fmt::Debug> fmt::Display for Violation<Id, Position> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problem = match self.kind {
            ViolationKind::Lost => "is lost",
            ViolationKind::Misplaced => "is misplaced",
            ViolationKind::Duplicated => "is duplicated",
            ViolationKind::Phantom => "was never sent",
            ViolationKind::StoredAfterRejection => "was rejected",
        };
        write!(f, "{:?} {problem}: ", self.message)?;
        if let Some(position) = &self.acknowledged_at {
            write!(f, "acknowledged at {position:?}, ")?;
        }
        write!(f, "stored at {:?}", self.stored_at)
    }
}

#[cfg(test)]
mod tests {
    use super::ViolationKind::{Duplicated, Lost, Misplaced, Phantom, StoredAfterRejection};
    use super::*;

    /// Returns a test ledger with five messages:
    ///
    /// - "first" and "second" were acknowledged at positions 1 and 2.
    /// - "anywhere" was acknowledged without a position.
    /// - "unanswered" timed out.
    /// - "rejected" was rejected.
    fn ledger() -> Ledger<&'static str, u64> {
        let mut ledger = Ledger::default();
        for message in ["first", "second", "anywhere", "unanswered", "rejected"] {
            ledger.sent(message);
        }
        ledger.acknowledged("first", Some(1));
        ledger.acknowledged("second", Some(2));
        ledger.acknowledged("anywhere", None);
        ledger.rejected("rejected");
        ledger
    }

    /// Checks `transcript` against the ledger and returns the violations. Positions in the transcript start at 1.
    fn audit(ledger: &Ledger<&'static str, u64>, transcript: &[&'static str]) -> Vec<(ViolationKind, &'static str)> {
        let violations = ledger.audit(transcript.iter().copied().zip(1_u64..));
        violations.iter().map(|found| (found.kind, found.message)).collect()
    }

    #[test]
    fn an_unanswered_message_may_be_stored_or_not() {
        assert!(audit(&ledger(), &["first", "second", "anywhere"]).is_empty());
        assert!(audit(&ledger(), &["first", "second", "unanswered", "anywhere"]).is_empty());
    }

    #[test]
    fn detects_lost_messages() {
        assert_eq!(audit(&ledger(), &["first"]), [(Lost, "anywhere"), (Lost, "second")]);
    }

    #[test]
    fn detects_reordered_messages() {
        let found = audit(&ledger(), &["second", "first", "anywhere"]);
        assert_eq!(found, [(Misplaced, "first"), (Misplaced, "second")]);
    }

    #[test]
    fn detects_duplicates_with_or_without_an_acknowledgement() {
        let found = audit(
            &ledger(),
            &["first", "second", "anywhere", "first", "unanswered", "unanswered"],
        );
        assert_eq!(found, [(Duplicated, "first"), (Duplicated, "unanswered")]);
    }

    #[test]
    fn a_retry_that_was_applied_again_breaks_its_acknowledgement() {
        let found = audit(&ledger(), &["second", "second", "anywhere"]);
        assert_eq!(found, [(Lost, "first"), (Misplaced, "second"), (Duplicated, "second")]);
    }

    #[test]
    fn detects_phantom_and_rejected_messages() {
        let found = audit(&ledger(), &["first", "second", "anywhere", "phantom", "rejected"]);
        assert_eq!(found, [(Phantom, "phantom"), (StoredAfterRejection, "rejected")]);
    }

    #[test]
    fn detects_conflicting_acknowledgements() {
        let mut ledger = ledger();
        ledger.acknowledged("first", Some(1));
        assert_eq!(ledger.acknowledgements(), 3, "an identical acknowledgement counts once");
        ledger.acknowledged("first", Some(9));
        let violations = ledger.audit([("first", 9), ("second", 2), ("anywhere", 3)]);
        let messages: Vec<String> = violations.iter().map(ToString::to_string).collect();
        assert_eq!(messages, [r#""first" is misplaced: acknowledged at 1, stored at [9]"#]);
    }
}
