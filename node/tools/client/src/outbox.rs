//! The queue of outgoing commands, which decides when each is sent or retried.
//!
//! A command is numbered when it is first sent. At most one command per [`Lane`] is in flight, so retries cannot
//! reorder them. The numbers of the commands in flight differ by at most [`SPAN_MAX`], so the cluster can still
//! deduplicate every retry.

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap, VecDeque};
use std::time::Duration;

use routing::ids::ConversationId;
use tokio::time::Instant;

use super::{ClientError, Reply};
use protocol::frames::{Ack, ClientEnvelope, ClientFrame, ErrorFrame};

/// The maximum gap between the numbers of the oldest unanswered command and a newly sent one. The limit keeps retries
/// within the cluster's deduplication window.
pub(super) const SPAN_MAX: u64 = 48;
const _: () = assert!((SPAN_MAX as usize) < routing::limits::IDEMPOTENCY_WINDOW);

/// The ordering key of a command. Commands with the same key are sent one at a time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Lane {
    /// The commands for a conversation, or those without one.
    Commands(Option<ConversationId>),
    /// A conversation's read receipts. The node defers them, so a message must not wait for one. A late retry does no
    /// harm, because a read cursor never moves backward.
    Receipts(ConversationId),
}

impl Lane {
    fn of(frame: &ClientFrame) -> Self {
        match frame {
            ClientFrame::Read { conversation, .. } => Self::Receipts(*conversation),
            other => Self::Commands(other.conversation()),
        }
    }
}

/// Commands are boxed because frames are large, and each collection allocates room for several.
#[derive(Debug)]
pub(super) struct Outbox {
    next_number: u64,
    /// The position of the next command in the order of submission.
    next_position: u64,
    /// The unsent commands that are first in their lanes, by position.
    ready: BTreeMap<u64, Box<PendingCommand>>,
    /// The commands in flight, by number.
    out: BTreeMap<u64, Box<PendingCommand>>,
    /// For each lane with a command that is ready or in flight, the commands behind that one and their positions.
    blocked: HashMap<Lane, VecDeque<(u64, Box<PendingCommand>)>>,
}

#[derive(Debug)]
struct PendingCommand {
    frame: ClientFrame,
    reply: Reply,
    /// When to resend the command, or `None` while it awaits the node's response.
    repeat_at: Option<Instant>,
}

impl Outbox {
    pub(super) fn new(first_number: u64) -> Self {
        Self {
            next_number: first_number.max(1),
            next_position: 0,
            ready: BTreeMap::new(),
            out: BTreeMap::new(),
            blocked: HashMap::new(),
        }
    }

    pub(super) fn push(&mut self, frame: ClientFrame, reply: Reply) {
        let (lane, position) = (Lane::of(&frame), self.next_position);
        self.next_position += 1;
        let command = Box::new(PendingCommand {
            frame,
            reply,
            repeat_at: None,
        });
        match self.blocked.entry(lane) {
            Entry::Occupied(mut lane) => lane.get_mut().push_back((position, command)),
            Entry::Vacant(lane) => {
                lane.insert(VecDeque::new());
                self.ready.insert(position, command);
            }
        }
    }

    /// Removes the command in flight with this number, and unblocks the next one in its lane.
    fn finish(&mut self, number: u64) -> Option<PendingCommand> {
        let command = self.out.remove(&number)?;
        let lane = Lane::of(&command.frame);
        if let Some((position, next)) = self.blocked.get_mut(&lane).and_then(VecDeque::pop_front) {
            self.ready.insert(position, next);
        } else {
            self.blocked.remove(&lane);
        }
        Some(*command)
    }

    /// Schedules all in-flight commands to be resent on the new connection.
    pub(super) fn reconnected(&mut self, now: Instant) {
        for out in self.out.values_mut() {
            out.repeat_at = Some(now);
        }
    }

    /// Returns the next frame that may be sent now. Retries come before new commands, in numerical order.
    pub(super) fn next(&mut self, now: Instant) -> Option<ClientEnvelope> {
        let due = self
            .out
            .iter_mut()
            .find(|(_, out)| out.repeat_at.is_some_and(|at| at <= now));
        if let Some((&number, out)) = due {
            out.repeat_at = None;
            return Some(ClientEnvelope {
                id: number,
                frame: out.frame.clone(),
            });
        }
        let oldest = self.out.keys().next().copied().unwrap_or(self.next_number);
        if self.next_number - oldest >= SPAN_MAX {
            return None;
        }
        let (_, mut command) = self.ready.pop_first()?;
        let number = self.next_number;
        self.next_number += 1;
        if let Some(place) = command.frame.number_mut() {
            *place = number;
        }
        let frame = command.frame.clone();
        self.out.insert(number, command);
        Some(ClientEnvelope { id: number, frame })
    }

    /// Returns the time of the earliest scheduled retry.
    pub(super) fn repeat_at(&self) -> Option<Instant> {
        self.out.values().filter_map(|out| out.repeat_at).min()
    }

    /// Passes an acknowledgment to the caller that is waiting for it, and removes the command from the queue. Returns
    /// the command's frame, or `None` if no such command is in flight.
    pub(super) fn acknowledged(&mut self, ack: Ack) -> Option<ClientFrame> {
        let out = self.finish(ack.id)?;
        out.reply.settle(Ok(ack));
        Some(out.frame)
    }

    /// Fails the command that `error` refers to, or schedules a retry if the error allows one. Returns `false` if no
    /// such command is in flight.
    pub(super) fn refused(&mut self, error: &ErrorFrame, now: Instant) -> bool {
        let Some(id) = error.id else { return false };
        if let Some(after_ms) = error.retry_after_ms {
            let Some(out) = self.out.get_mut(&id) else { return false };
            out.repeat_at = Some(now + Duration::from_millis(after_ms));
            return true;
        }
        let Some(out) = self.finish(id) else { return false };
        out.reply.settle(Err(ClientError::Refused {
            code: error.code.clone(),
            detail: error.detail.clone(),
        }));
        true
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use rand::rngs::StdRng;
    use rand::{Rng, SeedableRng};

    use super::*;
    use protocol::frames::Text;

    fn push(outbox: &mut Outbox, conversation: u128) -> super::super::PendingAck {
        let frame = ClientFrame::Message {
            number: 0,
            conversation: ConversationId(conversation),
            body: Text::plain("x"),
            epoch: None,
        };
        push_frame(outbox, frame)
    }

    fn push_frame(outbox: &mut Outbox, frame: ClientFrame) -> super::super::PendingAck {
        let (to, receiver) = tokio::sync::oneshot::channel();
        let waiting = Arc::new(std::sync::atomic::AtomicUsize::new(1));
        outbox.push(frame, Reply { to: Some(to), waiting });
        super::super::PendingAck(receiver)
    }

    fn sent(outbox: &mut Outbox, now: Instant) -> Vec<(u64, u128)> {
        std::iter::from_fn(|| outbox.next(now))
            .map(|f| (f.id, f.frame.conversation().unwrap().0))
            .collect()
    }

    fn ack(id: u64) -> Ack {
        Ack { id, ..Ack::default() }
    }

    #[tokio::test]
    async fn each_conversation_has_one_command_in_flight() {
        let now = Instant::now();
        let mut outbox = Outbox::new(1);
        let first = push(&mut outbox, 1);
        let (_b, _c) = (push(&mut outbox, 1), push(&mut outbox, 2));
        assert_eq!(sent(&mut outbox, now), [(1, 1), (2, 2)]);
        assert!(outbox.acknowledged(ack(1)).is_some());
        assert_eq!(first.await.unwrap().id, 1);
        assert_eq!(sent(&mut outbox, now), [(3, 1)]);
    }

    #[test]
    fn the_oldest_command_of_a_free_lane_is_sent_first() {
        let now = Instant::now();
        // With more lanes than `SPAN_MAX`, commands also wait for the window.
        for lanes in [1, 5, 200] {
            let mut rng = StdRng::seed_from_u64(1);
            let mut outbox = Outbox::new(1);
            // The model scans its backlog of `(conversation, text)`. `flying` holds `(number, conversation)`.
            let mut backlog: Vec<(ConversationId, String)> = Vec::new();
            let mut flying: Vec<(u64, ConversationId)> = Vec::new();
            let mut number: u64 = 1;
            for step in 0..3_000_u32 {
                if step < 1_000 {
                    let conversation = ConversationId(rng.random_range(0..lanes));
                    let frame = ClientFrame::Message {
                        number: 0,
                        conversation,
                        body: Text::plain(step.to_string()),
                        epoch: None,
                    };
                    drop(push_frame(&mut outbox, frame));
                    backlog.push((conversation, step.to_string()));
                }
                if !flying.is_empty() && (step >= 1_000 || rng.random_bool(0.5)) {
                    let (id, _) = flying.remove(rng.random_range(0..flying.len()));
                    assert!(outbox.acknowledged(ack(id)).is_some());
                }
                while flying.first().is_none_or(|(oldest, _)| number - oldest < SPAN_MAX)
                    && let Some(at) = backlog
                        .iter()
                        .position(|(lane, _)| flying.iter().all(|(_, busy)| busy != lane))
                {
                    let (conversation, text) = backlog.remove(at);
                    let expected = ClientFrame::Message {
                        number,
                        conversation,
                        body: Text::plain(text),
                        epoch: None,
                    };
                    assert_eq!(outbox.next(now).map(|sent| sent.frame), Some(expected));
                    flying.push((number, conversation));
                    number += 1;
                }
                assert!(outbox.next(now).is_none());
            }
            assert_eq!((number, outbox.blocked.len()), (1_001, 0));
        }
    }

    #[tokio::test]
    async fn read_receipts_and_messages_do_not_wait_for_each_other() {
        let now = Instant::now();
        let mut outbox = Outbox::new(1);
        let conversation = ConversationId(1);
        let _receipts = [5, 6].map(|seq| push_frame(&mut outbox, ClientFrame::Read { conversation, seq }));
        let _messages = (push(&mut outbox, 1), push(&mut outbox, 1));
        assert_eq!(sent(&mut outbox, now), [(1, 1), (2, 1)]);
        // The second receipt passes both messages, which stay in order.
        assert!(matches!(
            outbox.acknowledged(ack(1)),
            Some(ClientFrame::Read { seq: 5, .. })
        ));
        assert_eq!(sent(&mut outbox, now), [(3, 1)]);
        assert!(matches!(
            outbox.acknowledged(ack(3)),
            Some(ClientFrame::Read { seq: 6, .. })
        ));
        assert_eq!(sent(&mut outbox, now), []);
        outbox.acknowledged(ack(2));
        assert_eq!(sent(&mut outbox, now), [(4, 1)]);
    }

    #[tokio::test]
    async fn unanswered_command_is_resent_with_the_same_number() {
        let now = Instant::now();
        let mut outbox = Outbox::new(7);
        let _pending: Vec<_> = (0..3).map(|n| push(&mut outbox, n)).collect();
        assert_eq!(sent(&mut outbox, now), [(7, 0), (8, 1), (9, 2)]);
        outbox.acknowledged(ack(8));
        outbox.reconnected(now);
        assert_eq!(sent(&mut outbox, now), [(7, 0), (9, 2)]);
        let again = ErrorFrame {
            id: Some(9),
            code: "no_leader".into(),
            reason: None,
            detail: String::new(),
            retry_after_ms: Some(50),
        };
        assert!(outbox.refused(&again, now));
        assert_eq!(sent(&mut outbox, now), []);
        let then = outbox.repeat_at().unwrap();
        assert_eq!(sent(&mut outbox, then), [(9, 2)]);
    }

    #[tokio::test]
    async fn numbers_in_flight_stay_within_the_idempotency_window() {
        let now = Instant::now();
        let mut outbox = Outbox::new(1);
        let _pending: Vec<_> = (0..200).map(|n| push(&mut outbox, n)).collect();
        assert_eq!(sent(&mut outbox, now).len() as u64, SPAN_MAX);
        (2..=SPAN_MAX).for_each(|n| drop(outbox.acknowledged(ack(n))));
        assert_eq!(sent(&mut outbox, now), [], "command 1 is still unacknowledged");
        outbox.acknowledged(ack(1));
        assert_eq!(sent(&mut outbox, now).len() as u64, SPAN_MAX);
    }

    #[tokio::test]
    async fn rejection_fails_the_command_and_unblocks_the_next() {
        let now = Instant::now();
        let mut outbox = Outbox::new(1);
        let (refused, _next) = (push(&mut outbox, 1), push(&mut outbox, 1));
        assert_eq!(sent(&mut outbox, now), [(1, 1)]);
        let error = ErrorFrame {
            id: Some(1),
            code: "wrong_state".into(),
            reason: None,
            detail: "closed".into(),
            retry_after_ms: None,
        };
        assert!(outbox.refused(&error, now));
        assert!(matches!(refused.await, Err(ClientError::Refused { code, .. }) if code == "wrong_state"));
        assert_eq!(sent(&mut outbox, now), [(2, 1)]);
    }
}
