//! A shared record of everything that the simulated clients send and receive during a run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use client::{ClientError, ClientEvent};
use local_cluster::ledger::Ledger;
use protocol::frames::{Ack, EntryContent, ServerFrame, TranscriptEntry};
use routing::event::{OfferOutcome, Phase};
use routing::ids::{ConversationId, Epoch, Millis, Seq};
use tokio::sync::Mutex as AsyncMutex;

use crate::deliveries::{Position, SharedDeliveries};
use crate::history::Recorder;

/// The transcript entries that one client received for one conversation, as (sequence number, previous sequence number,
/// text). The text is `None` if the entry is not a message.
pub type Seen = Vec<(Seq, Seq, Option<String>)>;

/// An offer of a conversation, as reported to the agent's client.
#[derive(Clone, Debug)]
pub struct OfferNote {
    /// The time at which the offer was made, in Unix milliseconds.
    pub at_ms: Millis,
    /// The time at which the offer expires, in Unix milliseconds.
    pub deadline_ms: Millis,
    /// The time at which the offer ended (in Unix milliseconds) and its outcome, or `None` if it is still open.
    pub ended: Option<(Millis, OfferOutcome)>,
}

/// A record of everything that the simulated customers and agents sent and received during a run.
#[derive(Default)]
pub struct ClientLog {
    /// Sent, acknowledged and rejected messages, identified by their text.
    pub ledger: Ledger<String, Position>,
    /// The conversations that customers started, each with the number that identifies its customer.
    pub conversations: BTreeMap<ConversationId, usize>,
    /// The entries that the customer of each conversation received.
    pub customers: BTreeMap<ConversationId, Seen>,
    /// The entries that agents received, by agent name and conversation.
    pub agents: BTreeMap<(String, ConversationId), Seen>,
    /// The offers that agents received, by agent name, conversation and assignment epoch. Parallel offers to several
    /// agents share an epoch.
    pub offers: BTreeMap<(String, ConversationId, Epoch), OfferNote>,
    /// The conversations whose customer disconnected permanently. These customers may have missed the end of the
    /// transcript.
    pub gone: BTreeSet<ConversationId>,
    /// Each agent's assigned conversations and their assignment epochs, as seen by the agent's client. Keyed by agent
    /// name.
    pub owned: BTreeMap<String, BTreeMap<ConversationId, Epoch>>,
    /// Descriptions of the gaps that clients detected in a transcript. A gap is a server bug, even though the client
    /// recovers from it.
    pub gaps: Vec<String>,
    /// Descriptions of events that no client should receive: duplicate offer notifications and permanently rejected
    /// connections.
    pub muddles: Vec<String>,
    /// The start of the current wait for an acknowledgment. It is reset by each acknowledgment and by
    /// [`ClientLog::watch_pause`].
    pub last_acknowledged: Option<Instant>,
    /// The longest time without an acknowledgment since the last call to [`ClientLog::watch_pause`].
    pub longest_pause: Duration,
    /// The longest interval between two acknowledgments in the whole run, whether or not an injected fault caused it.
    pub longest_outage: Duration,
    pub(crate) previous_acknowledgement: Option<Instant>,
    /// The number of times an agent finished wrap-up, the period of follow-up work after a conversation.
    pub wrap_ups: u64,
    /// The conversations that are still in wrap-up, by agent name.
    pub wrapping_up: BTreeMap<String, BTreeSet<ConversationId>>,
    /// The highest load that each agent's client saw, by agent name. The load is the number of open offers plus
    /// assigned conversations.
    pub highest_loads: BTreeMap<String, usize>,
    pub(crate) open_offers: BTreeMap<String, BTreeSet<(ConversationId, Epoch)>>,
    /// The history of client operations, for the linearizability check.
    pub recorder: Recorder,
    /// The record of acknowledged and delivered messages, used to check that every message and reply reached its
    /// recipient.
    pub deliveries: SharedDeliveries,
}

impl ClientLog {
    /// Resets `longest_pause`, so that it measures the longest wait for an acknowledgment from now on.
    pub fn watch_pause(&mut self) {
        self.last_acknowledged = Some(Instant::now());
        self.longest_pause = Duration::ZERO;
    }

    /// Records whether a message was acknowledged or rejected. Records nothing if the outcome is unknown.
    pub(crate) fn answered(&mut self, text: String, conversation: ConversationId, answer: Result<Ack, ClientError>) {
        match answer {
            Ok(ack) => {
                self.acknowledged_now();
                self.ledger
                    .acknowledged(text, Some((conversation, ack.seq.unwrap_or(0))));
            }
            Err(ClientError::Refused { .. }) => self.ledger.rejected(text),
            Err(ClientError::Ended | ClientError::TooMany) => {}
        }
    }

    /// Records the acknowledgment of a customer's message.
    pub(crate) fn customer_message_acknowledged(&mut self, text: String, position: Position) {
        self.acknowledged_now();
        self.deliveries.lock().messages.insert(text.clone(), Some(position));
        self.ledger.acknowledged(text, Some(position));
    }

    pub(crate) fn acknowledged_now(&mut self) {
        let now = Instant::now();
        if let Some(previous) = self.previous_acknowledgement.replace(now) {
            self.longest_outage = self.longest_outage.max(now.duration_since(previous));
        }
        if let Some(last) = self.last_acknowledged.replace(now) {
            self.longest_pause = self.longest_pause.max(now.duration_since(last));
        }
    }
}

impl ClientLog {
    /// Records an event that a customer's client received.
    pub(crate) fn record_customer_event(&mut self, customer: &str, event: &ClientEvent) {
        match event {
            ClientEvent::Frame(ServerFrame::Entry(entry)) => {
                self.deliveries.lock().customer_received(entry);
                let seen = self.customers.entry(entry.conversation).or_default();
                seen.push((entry.seq, entry.prev, text_of(entry)));
            }
            trouble => self.record_unexpected(customer, trouble),
        }
    }

    /// Records an event that indicates a server bug: a gap in a transcript, or a permanently rejected connection.
    fn record_unexpected(&mut self, name: &str, event: &ClientEvent) {
        match event {
            ClientEvent::Gap {
                conversation,
                have,
                prev,
            } => self.gaps.push(format!(
                "{name}: gap in {conversation}: the client has entry {have}, but the next entry follows {prev}"
            )),
            ClientEvent::Refused { code, detail } => self.muddles.push(format!(
                "the connection of {name} was permanently rejected: {code}: {detail}"
            )),
            _ => {}
        }
    }

    /// Records an event that an agent's client received. `subject` is the agent's ID from the welcome frame.
    pub(crate) fn record_agent_event(&mut self, name: &str, subject: &str, event: &ClientEvent) {
        match event {
            ClientEvent::Frame(ServerFrame::Entry(entry)) => {
                self.deliveries.lock().agent_received(entry);
                let seen = self.agents.entry((name.to_owned(), entry.conversation)).or_default();
                seen.push((entry.seq, entry.prev, text_of(entry)));
            }
            ClientEvent::Frame(frame) => {
                self.record_offer(name, frame);
                self.record_ownership(name, subject, frame);
                self.record_load(name, frame);
            }
            trouble => self.record_unexpected(name, trouble),
        }
    }

    /// Tracks the agent's peak load, which counts both open offers and assigned conversations.
    fn record_load(&mut self, name: &str, frame: &ServerFrame) {
        let open = self.open_offers.entry(name.to_owned()).or_default();
        match frame {
            ServerFrame::Offered {
                conversation, epoch, ..
            } => drop(open.insert((*conversation, *epoch))),
            ServerFrame::OfferEnded {
                conversation, epoch, ..
            }
            | ServerFrame::Assigned {
                conversation, epoch, ..
            } => drop(open.remove(&(*conversation, *epoch))),
            ServerFrame::Snapshot { conversations, .. } => {
                *open = conversations
                    .iter()
                    .filter(|c| c.phase == Phase::Offered)
                    .map(|c| (c.conversation, c.epoch.unwrap_or_default()))
                    .collect();
            }
            _ => return,
        }
        let load = open.len() + self.owned.get(name).map_or(0, BTreeMap::len);
        let highest = self.highest_loads.entry(name.to_owned()).or_default();
        *highest = load.max(*highest);
    }

    fn record_offer(&mut self, name: &str, frame: &ServerFrame) {
        match frame {
            ServerFrame::Offered {
                conversation,
                epoch,
                deadline_ms,
                at_ms,
                ..
            } => {
                let note = OfferNote {
                    at_ms: *at_ms,
                    deadline_ms: *deadline_ms,
                    ended: None,
                };
                let key = (name.to_owned(), *conversation, *epoch);
                if self.offers.insert(key, note).is_some() {
                    let muddle = format!("{name}: {conversation} was offered twice under {epoch:?}");
                    self.muddles.push(muddle);
                }
            }
            ServerFrame::OfferEnded {
                conversation,
                epoch,
                outcome,
                at_ms,
                ..
            } => {
                let key = (name.to_owned(), *conversation, *epoch);
                let ended = match self.offers.get_mut(&key) {
                    // The client received a snapshot instead of the offer's frame.
                    None => return,
                    Some(offer) => offer.ended.replace((*at_ms, outcome.clone())),
                };
                if let Some(before) = ended {
                    let muddle = format!("{name}: the offer of {conversation} under {epoch:?} ended twice: {before:?}");
                    self.muddles.push(muddle);
                }
            }
            _ => {}
        }
    }

    fn record_ownership(&mut self, name: &str, subject: &str, frame: &ServerFrame) {
        let owned = self.owned.entry(name.to_owned()).or_default();
        let wrapping_up = self.wrapping_up.entry(name.to_owned()).or_default();
        match frame {
            ServerFrame::Assigned {
                conversation, epoch, ..
            } => {
                owned.insert(*conversation, *epoch);
                wrapping_up.remove(conversation);
            }
            ServerFrame::Unassigned { conversation, .. } => {
                owned.remove(conversation);
            }
            ServerFrame::WrapUp { conversation, .. } => {
                owned.remove(conversation);
                wrapping_up.insert(*conversation);
            }
            ServerFrame::WrapUpEnded { conversation, .. } => {
                owned.remove(conversation);
                wrapping_up.remove(conversation);
                self.wrap_ups += 1;
            }
            ServerFrame::Snapshot { conversations, .. } => {
                *wrapping_up = conversations
                    .iter()
                    .filter(|c| c.phase == Phase::WrapUp && c.agent.is_some_and(|owner| owner.to_string() == subject))
                    .map(|c| c.conversation)
                    .collect();
                *owned = conversations
                    .iter()
                    .filter(|c| matches!(c.phase, Phase::Assigned | Phase::Paused))
                    // The snapshot also lists conversations in which the agent is only a participant.
                    .filter(|c| c.agent.is_some_and(|owner| owner.to_string() == subject))
                    .map(|c| (c.conversation, c.epoch.unwrap_or_default()))
                    .collect();
            }
            _ => {}
        }
    }
}

/// A [`ClientLog`] that is shared by all clients of a run.
pub type SharedClientLog = Arc<AsyncMutex<ClientLog>>;

fn text_of(frame: &TranscriptEntry) -> Option<String> {
    match &frame.content {
        EntryContent::Message { body, .. } => Some(body.text.clone()),
        _ => None,
    }
}
