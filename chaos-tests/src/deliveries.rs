//! Tracks which acknowledged messages and replies reached their recipients, to check that none was silently dropped
//! (invariants P and Q).
//!
//! It uses only what is visible outside the cluster: acknowledgments, frames that clients received and requests that
//! the messaging provider accepted. Messages are identified by their text, which is unique within a run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use protocol::frames::{EntryContent, Party, TranscriptEntry};
use routing::ids::{ConversationId, Seq};

/// The message that the test tenant's escalation rule sends before it closes a conversation.
pub const CLOSING_RULE_TEXT: &str = "Closed by the tenant's rule.";

/// The position of a transcript entry, as (conversation, sequence number).
pub type Position = (ConversationId, Seq);

/// The messages that were acknowledged during a run, and the messages that reached their recipients.
#[derive(Clone, Debug, Default)]
pub struct Deliveries {
    /// The acknowledged customer messages, by text. The position is `None` for messages from the messaging provider,
    /// whose acknowledgment does not include it.
    pub messages: BTreeMap<String, Option<Position>>,
    /// The texts of the messages that an agent's client received.
    pub shown: BTreeSet<String>,
    /// The positions of the transcript entries that mark a deliberate close, by the customer or by the tenant's
    /// escalation rule.
    pub ended: BTreeSet<Position>,
    /// The transcript positions of the acknowledged replies from agents and supervisors, by text.
    pub replies: BTreeMap<String, Position>,
    /// The texts of the messages that a customer's client received or that the messaging provider accepted.
    pub delivered: BTreeSet<String>,
    /// The transcript positions of the replies that were reported to an agent or supervisor as undelivered.
    pub failed: BTreeSet<Position>,
}

/// A [`Deliveries`] record that is shared by all clients of a run.
pub type SharedDeliveries = Arc<Mutex<Deliveries>>;

impl Deliveries {
    /// Records an entry that an agent's client received.
    pub fn agent_received(&mut self, entry: &TranscriptEntry) {
        if let EntryContent::Message { body, .. } = &entry.content {
            self.shown.insert(body.text.clone());
        }
        self.observer_received(entry);
    }

    /// Records a transcript entry that a supervisor received while monitoring a conversation. Only delivery failures
    /// and the escalation rule's closing message are recorded. Customer messages are ignored, because they count as
    /// delivered only when routed to an agent.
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

    /// Returns the acknowledged customer messages that no agent received. Messages are excluded if the customer or the
    /// tenant's rule later ended the conversation.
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

/// Waits until `is_done` returns `true`, for at most 60 seconds. A timeout is not an error, because the invariant
/// checks later report any messages that are still missing.
pub async fn wait_until(deliveries: &SharedDeliveries, is_done: impl Fn(&Deliveries) -> bool) {
    let deadline = Instant::now() + Duration::from_secs(60);
    while !is_done(&deliveries.lock()) && Instant::now() < deadline {
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}
