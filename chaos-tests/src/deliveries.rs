//! The record that invariants P and Q are judged by: acknowledged messages and replies, and which of them reached a client.
//!
//! Only acknowledgements, frames that clients received and calls that the messaging provider accepted go in. Nothing is read
//! from the nodes' state. Messages are identified by their text, which is unique within a run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use protocol::frames::{EntryContent, Party, TranscriptEntry};
use routing::ids::{ConversationId, Seq};

/// The text that the tenant's own closing rule sends before it closes a conversation.
pub const CLOSING_RULE_TEXT: &str = "Closed by the tenant's rule.";

/// A position in a transcript.
pub type Position = (ConversationId, Seq);

/// Acknowledgements and receptions of one run.
#[derive(Clone, Debug, Default)]
pub struct Deliveries {
    /// Acknowledged customer messages. The position is `None` for the provider, whose acknowledgement names none.
    pub messages: BTreeMap<String, Option<Position>>,
    /// Messages that an agent's client received.
    pub shown: BTreeSet<String>,
    /// Positions at which the customer or the tenant's closing rule ended a conversation.
    pub ended: BTreeSet<Position>,
    /// Acknowledged replies of agents and supervisors.
    pub replies: BTreeMap<String, Position>,
    /// Messages that a customer's client received or that the provider accepted.
    pub delivered: BTreeSet<String>,
    /// Replies that a staff client was shown as undelivered.
    pub failed: BTreeSet<Position>,
}

/// The record as all clients of a run share it.
pub type SharedDeliveries = Arc<Mutex<Deliveries>>;

impl Deliveries {
    /// Records an entry that an agent's client received.
    pub fn agent_received(&mut self, entry: &TranscriptEntry) {
        if let EntryContent::Message { body, .. } = &entry.content {
            self.shown.insert(body.text.clone());
        }
        self.observer_received(entry);
    }

    /// Records an entry that a supervisor received by following a conversation. This does not count as showing a message to an
    /// agent, because the harness picked the conversation and routing did not.
    pub fn observer_received(&mut self, entry: &TranscriptEntry) {
        match &entry.content {
            EntryContent::Undelivered { of, .. } => {
                self.failed.insert((entry.conversation, *of));
            }
            EntryContent::Message {
                author: Party::System,
                body,
            } if body.text == CLOSING_RULE_TEXT => {
                self.ended.insert((entry.conversation, entry.seq));
            }
            _ => {}
        }
    }

    /// Records an entry that a customer's client received.
    pub fn customer_received(&mut self, entry: &TranscriptEntry) {
        if let EntryContent::Message { body, .. } = &entry.content {
            self.delivered.insert(body.text.clone());
        }
    }

    /// Returns the acknowledged customer messages that no agent received and that no later permitted ending excuses.
    pub fn unshown(&self) -> Vec<(&String, &Option<Position>)> {
        let is_excused = |(id, seq): Position| self.ended.range((id, seq)..=(id, Seq::MAX)).next().is_some();
        let unshown = self.messages.iter().filter(|(text, _)| !self.shown.contains(*text));
        unshown
            .filter(|(_, position)| !position.is_some_and(is_excused))
            .collect()
    }

    /// Returns the acknowledged replies that were neither delivered nor shown as failed.
    pub fn lost_replies(&self) -> Vec<(&String, &Position)> {
        let undelivered = self.replies.iter().filter(|(text, _)| !self.delivered.contains(*text));
        undelivered
            .filter(|(_, position)| !self.failed.contains(position))
            .collect()
    }
}

/// Waits until `is_done` holds, for at most 60 s. Invariants P and Q report whatever is still missing after that.
pub async fn wait_until(deliveries: &SharedDeliveries, is_done: impl Fn(&Deliveries) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !is_done(&deliveries.lock()) && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
