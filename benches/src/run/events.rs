//! Converts the frames and acknowledgments that clients receive into timestamped events for the simulation thread.

use std::fmt::Write;
use std::sync::mpsc::{self, Receiver, Sender};
use std::time::{Duration, Instant};

use client::{Client, ClientError, ClientEvent, ClientEvents, PendingAck};
use local_cluster::ledger::{Side, Stream};
use protocol::frames::{EntryContent, ServerFrame, TranscriptEntry};
use routing::event::{OfferOutcome, Phase, UnassignReason};
use routing::ids::{ConversationId, Epoch};
use tokio::runtime::Handle;

/// The identity of a simulated agent or customer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ClientId {
    Agent(usize),
    /// A simulated customer, identified by the number that the run gave to the customer's conversation.
    Customer(u32),
}

/// Identifies the command that a client sent, so the simulation can handle its response.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Purpose {
    Start(u32),
    Message(u32, Side, u32),
    /// A command to close the conversation with this number.
    Close(u32),
    /// Any other command. The simulation does not need to match its response to a conversation or message.
    Other,
}

/// A transcript entry showing that an agent joined or left, or that the conversation closed. Only distributed runs need
/// these, because the customer and the agent may be simulated by different processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Turn {
    Joined,
    /// An agent left the conversation. The flag is `true` if the reason was a transfer. Only agents' clients can see
    /// that reason.
    Left(bool),
    Closed,
}

/// An event observed by a simulated client.
#[derive(Debug)]
pub(crate) enum ClientEventKind {
    /// The client received a message that was sent during this run.
    ///
    /// `of` is the conversation number, and `number` is the message's position in `stream`. `intended_us` is the
    /// scheduled send time, if the text contains it. `at_ms` is the time at which the cluster logged the message.
    Message {
        of: u32,
        stream: Stream,
        number: u32,
        intended_us: Option<u64>,
        seq: u64,
        at_ms: u64,
    },
    Turned {
        conversation: ConversationId,
        turn: Turn,
    },
    Offered {
        customer: u32,
        conversation: ConversationId,
        epoch: Epoch,
    },
    /// A conversation that was offered to the agent is no longer on offer, and the agent did not accept it.
    OfferGone {
        conversation: ConversationId,
    },
    Assigned {
        customer: u32,
        conversation: ConversationId,
        epoch: Epoch,
        at_ms: u64,
    },
    Unassigned {
        conversation: ConversationId,
        at_ms: u64,
        wanted: bool,
    },
    WrapUp {
        conversation: ConversationId,
        epoch: Epoch,
    },
    WrapUpEnded {
        conversation: ConversationId,
    },
    /// A snapshot of an agent's conversations, as `(conversation ID, customer number, phase, assignment epoch)` tuples.
    Desk {
        at_ms: u64,
        has: Vec<(ConversationId, u32, Phase, Epoch)>,
    },
    Connected,
    Disconnected,
    Gap,
    /// The server rejected the client's token, so the client stopped. Contains the error code and detail.
    Ended(String),
    Answered {
        purpose: Purpose,
        result: Result<(Option<ConversationId>, u64), String>,
    },
    /// A probe timer that was due at `intended` fired. Its delay shows whether the client runtime is overloaded.
    Canary {
        intended: Instant,
    },
}

/// A client event with the client that observed it and the time of observation.
#[derive(Debug)]
pub(crate) struct WorldEvent {
    pub at: Instant,
    pub who: ClientId,
    pub what: ClientEventKind,
}

/// Builds a message text that identifies the run and the message, padded to at least `bytes` bytes.
///
/// `id` holds the conversation number, stream and message number. `intended_us` lets another generator compute the
/// delivery latency.
pub(crate) fn text_of(nonce: u32, id: (u32, Stream, u32), intended_us: Option<u64>, bytes: usize) -> String {
    let (conversation, stream, number) = id;
    let mut text = format!("{nonce:08x}:{conversation}:{}:{number}:", stream.letter());
    if let Some(intended_us) = intended_us {
        let _ = write!(text, "{intended_us}:");
    }
    let padding = "x".repeat(bytes.saturating_sub(text.len()));
    text.push_str(&padding);
    text
}

/// Parses the message ID and optional intended send time from text built by [`text_of`]. Returns `None` if the text is
/// not from the run identified by `nonce`.
pub(crate) fn id_of(text: &str, nonce: u32) -> Option<((u32, Stream, u32), Option<u64>)> {
    let mut parts = text.split(':');
    if u32::from_str_radix(parts.next()?, 16).ok()? != nonce {
        return None;
    }
    let conversation = parts.next()?.parse().ok()?;
    let stream = Stream::from_letter(parts.next()?)?;
    let number = parts.next()?.parse().ok()?;
    let intended_us = parts.next().and_then(|text| text.parse().ok());
    Some(((conversation, stream, number), intended_us))
}

/// Returns the name of customer `number` in the run identified by `nonce`.
pub(crate) fn customer_name(nonce: u32, number: u32) -> String {
    format!("{nonce:08x}-{number}")
}

fn customer_of(name: &str, nonce: u32) -> Option<u32> {
    let (run, number) = name.split_once('-')?;
    (u32::from_str_radix(run, 16).ok()? == nonce).then(|| number.parse().ok())?
}

fn of_entry(entry: &TranscriptEntry, nonce: u32, turns: bool) -> Option<ClientEventKind> {
    let turn = match &entry.content {
        EntryContent::Message { body, .. } => {
            let ((of, stream, number), intended_us) = id_of(&body.text, nonce)?;
            return Some(ClientEventKind::Message {
                of,
                stream,
                number,
                intended_us,
                seq: entry.seq,
                at_ms: entry.at_ms,
            });
        }
        EntryContent::Joined { .. } => Turn::Joined,
        EntryContent::Left { reason, .. } => Turn::Left(*reason == Some(UnassignReason::Transferred)),
        EntryContent::Closed { .. } => Turn::Closed,
        _ => return None,
    };
    let conversation = entry.conversation;
    turns.then_some(ClientEventKind::Turned { conversation, turn })
}

fn of_frame(frame: ServerFrame, nonce: u32, turns: bool) -> Option<ClientEventKind> {
    Some(match frame {
        ServerFrame::Entry(entry) => of_entry(&entry, nonce, turns)?,
        ServerFrame::Offered {
            conversation,
            epoch,
            customer,
            ..
        } => ClientEventKind::Offered {
            customer: customer_of(&customer, nonce)?,
            conversation,
            epoch,
        },
        ServerFrame::OfferEnded {
            outcome: OfferOutcome::Accepted,
            ..
        } => return None,
        ServerFrame::OfferEnded { conversation, .. } => ClientEventKind::OfferGone { conversation },
        ServerFrame::Assigned {
            conversation,
            epoch,
            at_ms,
            customer,
            ..
        } => ClientEventKind::Assigned {
            customer: customer_of(&customer, nonce)?,
            conversation,
            epoch,
            at_ms,
        },
        ServerFrame::Unassigned {
            conversation,
            at_ms,
            reason,
            ..
        } => {
            let wanted = matches!(reason, UnassignReason::Closed | UnassignReason::Transferred);
            ClientEventKind::Unassigned {
                conversation,
                at_ms,
                wanted,
            }
        }
        ServerFrame::WrapUp {
            conversation, epoch, ..
        } => ClientEventKind::WrapUp { conversation, epoch },
        ServerFrame::WrapUpEnded { conversation, .. } => ClientEventKind::WrapUpEnded { conversation },
        ServerFrame::Snapshot {
            conversations, at_ms, ..
        } => {
            let has = conversations.into_iter().filter_map(|frame| {
                let customer = customer_of(&frame.customer, nonce)?;
                Some((frame.conversation, customer, frame.phase, frame.epoch?))
            });
            ClientEventKind::Desk {
                at_ms,
                has: has.collect(),
            }
        }
        _ => return None,
    })
}

/// A handle that connects clients and forwards their events to the simulation thread.
#[derive(Clone)]
pub(crate) struct EventSender {
    news: Sender<WorldEvent>,
    runtime: Handle,
    pub nonce: u32,
    /// Whether to emit an event when a transcript shows that an agent joined or left, or that the conversation closed.
    pub turns: bool,
}

impl EventSender {
    /// Creates a sender and the receiver for its events. Must be called within a Tokio runtime.
    pub(crate) fn new(nonce: u32, turns: bool) -> (Self, Receiver<WorldEvent>) {
        let (news, heard) = mpsc::channel();
        let runtime = Handle::current();
        (
            Self {
                news,
                runtime,
                nonce,
                turns,
            },
            heard,
        )
    }

    fn emit(&self, who: ClientId, what: ClientEventKind) {
        // The receiver is dropped when the run ends.
        let _ = self.news.send(WorldEvent {
            at: Instant::now(),
            who,
            what,
        });
    }

    /// Connects a client and forwards its events, labeled with `who`.
    pub(crate) fn connect(&self, urls: &[String], token: String, who: ClientId) -> Client {
        let _inside = self.runtime.enter();
        let (client, events) = Client::connect(urls.to_vec(), token, 1);
        self.runtime.spawn(read(events, self.clone(), who));
        client
    }

    /// Awaits the response to a command in the background and forwards it as an event.
    pub(crate) fn expect(&self, pending: PendingAck, who: ClientId, purpose: Purpose) {
        let wire = self.clone();
        self.runtime.spawn(async move {
            let result = match pending.await {
                Ok(ack) => Ok((ack.conversation, ack.seq.unwrap_or(0))),
                Err(ClientError::Refused { code, .. }) => Err(code),
                Err(ClientError::TooMany) => Err("client_full".to_owned()),
                Err(ClientError::Ended) => Err("client_ended".to_owned()),
            };
            wire.emit(who, ClientEventKind::Answered { purpose, result });
        });
    }

    /// Starts a timer that emits an event every 20 ms, to measure how late the async runtime fires timers. The timer
    /// stops when the event receiver is dropped.
    pub(crate) fn canary(&self) {
        const EVERY: Duration = Duration::from_millis(20);
        let wire = self.clone();
        self.runtime.spawn(async move {
            loop {
                let intended = Instant::now() + EVERY;
                tokio::time::sleep_until(intended.into()).await;
                let what = ClientEventKind::Canary { intended };
                if wire
                    .news
                    .send(WorldEvent {
                        at: Instant::now(),
                        who: ClientId::Agent(0),
                        what,
                    })
                    .is_err()
                {
                    return;
                }
            }
        });
    }
}

/// Forwards one client's events to the simulation thread until the client shuts down.
async fn read(mut events: ClientEvents, wire: EventSender, who: ClientId) {
    while let Some(event) = events.recv().await {
        let what = match event {
            ClientEvent::Frame(frame) => match of_frame(frame, wire.nonce, wire.turns) {
                Some(what) => what,
                None => continue,
            },
            ClientEvent::Connected { .. } => ClientEventKind::Connected,
            ClientEvent::Disconnected { .. } => ClientEventKind::Disconnected,
            ClientEvent::Gap { .. } => ClientEventKind::Gap,
            ClientEvent::Refused { code, detail } => ClientEventKind::Ended(format!("{code}: {detail}")),
        };
        wire.emit(who, what);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_round_trip_through_texts_and_names() {
        let id = (41, Stream::agents_of(0), 1_234);
        let text = text_of(0xabc, id, None, 200);
        assert_eq!((text.len(), id_of(&text, 0xabc)), (200, Some((id, None))));
        let id = (41, Stream::agents_of(2), 7);
        let timed = text_of(0xabc, id, Some(5_000_123), 10);
        assert_eq!(id_of(&timed, 0xabc), Some((id, Some(5_000_123))));
        assert_eq!(id_of(&text, 0xabd), None, "text from another run must be ignored");
        assert_eq!(id_of("hello", 0xabc), None);
        assert_eq!(customer_of(&customer_name(0xabc, 7), 0xabc), Some(7));
        assert_eq!(customer_of("mia", 0xabc), None);
    }
}
