//! A minimal WebSocket client for generating load.
//!
//! The client shares the machine with the nodes, so it uses as little CPU as possible. It parses only the fields that
//! it needs and batches its writes. It never reconnects or retries, so a closed connection or a rejected command fails
//! the run.

mod frame;
mod socket;

use std::collections::{BTreeMap, VecDeque};
use std::fmt::Write;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use local_cluster::ledger::Side;
use protocol::frames::{ClientEnvelope, ClientFrame, Resume};
use routing::ids::ConversationId;
use tokio::sync::{mpsc, oneshot};

use super::fixture::SharedRecorders;
use super::recorder::MessageId;
use frame::IncomingFrame;
use socket::Socket;

/// The size of the send window, counted in commands from the oldest unanswered one. It is smaller than the 64 responses
/// that the cluster remembers per connection (see `docs/reference/websocket-protocol.md`).
const NUMBERS_OUT_MAX: u64 = 48;
/// The maximum number of outgoing commands to take in one batch, so that they cannot starve the incoming frames.
const AT_ONCE: usize = 256;

/// A benchmark message that is queued for sending.
#[derive(Clone, Debug)]
pub(super) struct OutgoingMessage {
    /// The number of the run that the message belongs to.
    pub run: u64,
    /// The message's ID within the run.
    pub id: MessageId,
    /// The ID of the conversation to send the message to.
    pub conversation: Arc<str>,
    /// The epoch that identifies the sending agent's current assignment to the conversation, or `None` if the sender is
    /// a customer.
    pub epoch: Option<u64>,
    /// The length of the message text, in bytes.
    pub bytes: usize,
    /// Text to append after the padding. It must need no escaping in JSON.
    pub text: Option<Arc<str>>,
}

/// The result of any command except sending a message. `Ok` holds the conversation ID if the command created one, and
/// `Err` holds the error code.
type CommandReply = std::result::Result<Option<String>, String>;

enum Instruction {
    Command(ClientFrame, oneshot::Sender<CommandReply>),
    Message(OutgoingMessage),
}

/// A handle to a WebSocket connection. It is cheap to clone, and the connection closes when the last clone is dropped.
#[derive(Clone, Debug)]
pub(crate) struct LoadConnection(mpsc::UnboundedSender<Instruction>);

impl LoadConnection {
    /// Connects to a node and spawns a task that drives the connection.
    pub(crate) async fn connect(
        url: &str,
        token: String,
        board: SharedRecorders,
        side: Side,
        number: usize,
    ) -> Result<Self> {
        let mut talking = ConnectionTask {
            board,
            side,
            number,
            next: 1,
            open: VecDeque::new(),
            waiting: VecDeque::new(),
            heard: BTreeMap::new(),
            news: Vec::new(),
        };
        let socket = talking.greet(url, token).await.with_context(|| url.to_owned())?;
        let (orders, taken) = mpsc::unbounded_channel();
        tokio::spawn(talking.run(socket, taken));
        Ok(Self(orders))
    }

    /// Sends a command other than a message and returns the ID of the conversation that it created, if any.
    pub(crate) async fn command(&self, frame: ClientFrame) -> Result<Option<String>> {
        let (to, answer) = oneshot::channel();
        let _ = self.0.send(Instruction::Command(frame, to));
        match answer
            .await
            .context("the connection closed before the command was answered")?
        {
            Ok(conversation) => Ok(conversation),
            Err(code) => bail!("the command was rejected: {code}"),
        }
    }

    /// Queues a message, which is sent as soon as the limit on unanswered commands allows. The outcome is reported to
    /// the shared recorder.
    pub(super) fn say(&self, message: OutgoingMessage) {
        // If the connection has closed, the message stays unanswered, which fails the run.
        let _ = self.0.send(Instruction::Message(message));
    }
}

/// A command that has been sent and is awaiting its response.
enum PendingCommand {
    Command(oneshot::Sender<CommandReply>),
    Message(OutgoingMessage),
}

/// An acknowledgment, rejection or delivery of a benchmark message. These events are collected while reading frames and
/// recorded as a batch.
enum EventBatch {
    Acknowledged(OutgoingMessage, u64),
    Refused(u64, MessageId, String),
    Seen(u64, MessageId, u64),
}

struct ConnectionTask {
    board: SharedRecorders,
    side: Side,
    number: usize,
    /// The number of the next command, which is also its frame ID.
    next: u64,
    /// The sent commands, starting with the oldest unanswered one, whose number is `next - open.len()`. An answered
    /// command is replaced by `None`.
    open: VecDeque<Option<PendingCommand>>,
    waiting: VecDeque<Instruction>,
    /// The highest sequence number received for each conversation ID.
    heard: BTreeMap<ConversationId, u64>,
    /// The events that are not recorded yet.
    news: Vec<EventBatch>,
}

impl ConnectionTask {
    /// Connects, sends `hello` and waits for `welcome`.
    async fn greet(&mut self, url: &str, token: String) -> Result<Socket> {
        let authority = url
            .strip_prefix("http://")
            .context("the node URL must start with http://")?;
        let mut socket = Socket::connect(authority).await?;
        let hello = ClientEnvelope {
            id: 0,
            frame: ClientFrame::Hello {
                token: Some(token),
                // Command numbers restart with each connection, and must not be mistaken for retries.
                instance: u64::from(rand::random::<u32>()) + 1,
                resume: Resume::default(),
            },
        };
        socket.queue(&hello.to_text())?;
        let mut is_welcome = false;
        while !is_welcome {
            socket.flush().await?;
            socket.receive().await?;
            socket.take_frames(|text| {
                if is_welcome {
                    return self.frame(text);
                }
                match IncomingFrame::parse(text)?.kind {
                    "welcome" => is_welcome = true,
                    "error" => bail!("{text}"),
                    _ => {}
                }
                Ok(())
            })?;
        }
        self.record();
        Ok(socket)
    }

    async fn run(mut self, mut socket: Socket, mut orders: mpsc::UnboundedReceiver<Instruction>) {
        let (mut taken, mut text) = (Vec::new(), String::new());
        let ended = loop {
            if let Err(error) = self.write(&mut socket, &mut text).await {
                break error.to_string();
            }
            tokio::select! {
                received = socket.receive() => {
                    let read = received.and_then(|()| socket.take_frames(|frame| self.frame(frame)));
                    self.record();
                    if let Err(error) = read {
                        break error.to_string();
                    }
                }
                count = orders.recv_many(&mut taken, AT_ONCE) => {
                    if count == 0 {
                        return;
                    }
                    self.waiting.extend(taken.drain(..));
                }
            }
        };
        self.board
            .disconnected(&format!("{:?} {}", self.side, self.number), &ended);
    }

    /// Writes as many queued commands as the limit on unanswered commands allows, then flushes once. `text` is a
    /// buffer for one frame.
    async fn write(&mut self, socket: &mut Socket, text: &mut String) -> Result<()> {
        while (self.open.len() as u64) < NUMBERS_OUT_MAX
            && let Some(order) = self.waiting.pop_front()
        {
            let number = self.next;
            let open = match order {
                Instruction::Command(mut frame, to) => {
                    if let Some(place) = frame.number_mut() {
                        *place = number;
                    }
                    socket.queue(&ClientEnvelope { id: number, frame }.to_text())?;
                    PendingCommand::Command(to)
                }
                Instruction::Message(message) => {
                    text.clear();
                    message.serialize(text, number);
                    socket.queue(text)?;
                    PendingCommand::Message(message)
                }
            };
            self.next += 1;
            self.open.push_back(Some(open));
        }
        socket.flush().await
    }

    /// Passes the collected events to the recorder. In a closed loop, each acknowledgment queues another message.
    fn record(&mut self) {
        let side = self.side;
        self.board.with_recorder(|recorder, run, now_us| {
            for item in self.news.drain(..) {
                match item {
                    EventBatch::Acknowledged(mut message, seq) if message.run == run => {
                        recorder.acknowledged(message.id, seq, now_us);
                        if let Some(id) = recorder.sent_again(message.id.sender, now_us) {
                            message.id = id;
                            self.waiting.push_back(Instruction::Message(message));
                        }
                    }
                    EventBatch::Refused(of, id, code) if of == run => recorder.refused(id, code),
                    EventBatch::Seen(of, id, seq) if of == run => recorder.seen(id, side, seq, now_us),
                    // An event from an earlier run, which already counted the message as lost or unanswered.
                    _ => {}
                }
            }
        });
        // Between runs, there is no recorder.
        self.news.clear();
    }

    fn frame(&mut self, text: &str) -> Result<()> {
        let frame = IncomingFrame::parse(text)?;
        match frame.kind {
            "ack" | "error" => match frame.id.and_then(|id| self.take(id)) {
                Some(PendingCommand::Message(message)) => self.news.push(match frame.code {
                    None => EventBatch::Acknowledged(message, frame.seq.unwrap_or(0)),
                    Some(code) => EventBatch::Refused(message.run, message.id, code.to_owned()),
                }),
                Some(PendingCommand::Command(to)) => {
                    let answer = match frame.code {
                        None => Ok(frame.conversation.map(str::to_owned)),
                        Some(code) => Err(code.to_owned()),
                    };
                    let _ = to.send(answer);
                }
                None => bail!("received a response that matches no pending command: {text}"),
            },
            "entry" => {
                let (conversation, seq) = (frame.conversation.unwrap_or_default(), frame.seq.unwrap_or(0));
                self.follows_on(conversation.parse()?, seq, frame.prev.unwrap_or(0));
                if let Some((run, id)) = frame.text().and_then(id_of) {
                    self.news.push(EventBatch::Seen(run, id, seq));
                }
            }
            "assigned" => {
                let (conversation, epoch) = (frame.conversation.unwrap_or_default(), frame.epoch.unwrap_or(0));
                self.board.assigned(conversation.to_owned(), self.number, epoch);
            }
            _ => {}
        }
        Ok(())
    }

    fn take(&mut self, number: u64) -> Option<PendingCommand> {
        let oldest = self.next - self.open.len() as u64;
        let open = self
            .open
            .get_mut(usize::try_from(number.checked_sub(oldest)?).ok()?)?
            .take();
        while matches!(self.open.front(), Some(None)) {
            self.open.pop_front();
        }
        open
    }

    fn follows_on(&mut self, conversation: ConversationId, seq: u64, prev: u64) {
        let have = self.heard.entry(conversation).or_default();
        if prev > *have {
            self.board.gap();
        }
        *have = seq.max(*have);
    }
}

impl OutgoingMessage {
    /// Appends the message to `out` as a JSON frame with the given command number. No field needs escaping.
    fn serialize(&self, out: &mut String, number: u64) {
        let conversation = &self.conversation;
        let _ = write!(
            out,
            r#"{{"v":1,"type":"message","id":{number},"number":{number},"conversation":"{conversation}""#
        );
        if let Some(epoch) = self.epoch {
            let _ = write!(out, r#","epoch":{epoch}"#);
        }
        out.push_str(r#","body":{"text":""#);
        text_of(out, self.run, self.id, self.bytes);
        out.push_str(self.text.as_deref().unwrap_or_default());
        out.push_str("\"}}");
    }
}

/// Appends a message text that encodes the run and the message ID, padded to `bytes` bytes.
fn text_of(out: &mut String, run: u64, id: MessageId, bytes: usize) {
    let from = out.len();
    let _ = write!(out, "{run}:{}:{}:", id.sender, id.number);
    let short = bytes.saturating_sub(out.len() - from);
    out.push_str(&"x".repeat(short));
}

fn id_of(text: &str) -> Option<(u64, MessageId)> {
    let mut parts = text.splitn(4, ':');
    let mut number = || parts.next()?.parse().ok();
    let (run, sender, number) = (number()?, number()?, number()?);
    let id = MessageId {
        sender: sender as usize,
        number: number as u32,
    };
    Some((run, id))
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: MessageId = MessageId {
        sender: 41,
        number: 1_234,
    };

    #[test]
    fn message_text_encodes_id_and_is_padded() {
        let mut text = String::new();
        text_of(&mut text, 3, ID, 200);
        assert_eq!((text.len(), id_of(&text)), (200, Some((3, ID))));
        assert_eq!(id_of("hello"), None);
    }

    #[test]
    fn handwritten_frames_match_the_protocol() {
        let conversation = ConversationId(7).to_string();
        for epoch in [None, Some(4)] {
            let message = OutgoingMessage {
                run: 1,
                id: ID,
                conversation: conversation.as_str().into(),
                epoch,
                bytes: 50,
                text: None,
            };
            let mut text = String::new();
            message.serialize(&mut text, 9);
            let read = ClientEnvelope::parse(&text).unwrap();
            let ClientFrame::Message {
                number,
                body,
                epoch: under,
                ..
            } = read.frame
            else {
                panic!("expected a message frame");
            };
            assert_eq!((read.id, number, under.map(|epoch| epoch.0)), (9, 9, epoch));
            assert_eq!((body.text.len(), id_of(&body.text)), (50, Some((1, ID))));
        }
    }
}
