//! A minimal WebSocket client for generating load.
//!
//! The client shares the machine with the nodes, so it uses as little CPU as possible. It parses only the fields that
//! it needs and batches its writes. It never reconnects or retries, so a closed connection or a rejected command fails
//! the run.

use std::borrow::Cow;
use std::collections::{HashMap, VecDeque};
use std::fmt::Write;
use std::sync::Arc;

use anyhow::{Context, Result, bail};
use futures::{FutureExt, SinkExt, StreamExt};
use local_cluster::ledger::Side;
use protocol::frames::{ClientEnvelope, ClientFrame, Resume};
use serde::Deserialize;
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Message, Utf8Bytes};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::fixture::SharedRecorders;
use super::padding;
use super::recorder::MessageId;

/// The size of the send window, counted in commands from the oldest unanswered one. It is smaller than the 64 responses
/// that the cluster remembers per connection (see `docs/reference/websocket-protocol.md`).
const NUMBERS_OUT_MAX: u64 = 48;
/// The maximum number of outgoing commands or incoming frames to handle in one batch. The limit prevents either
/// direction from starving the other.
const AT_ONCE: usize = 256;

type Socket = WebSocketStream<TcpStream>;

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
        let socket = greeted(url, token).await.with_context(|| url.to_owned())?;
        let (orders, taken) = mpsc::unbounded_channel();
        let talking = ConnectionTask {
            socket,
            board,
            side,
            number,
            next: 1,
            open: VecDeque::new(),
            waiting: VecDeque::new(),
            heard: HashMap::new(),
        };
        tokio::spawn(talking.run(taken));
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

async fn greeted(url: &str, token: String) -> Result<Socket> {
    let authority = url
        .strip_prefix("http://")
        .context("the node URL must start with http://")?;
    let stream = TcpStream::connect(authority).await?;
    stream.set_nodelay(true)?;
    let config = WebSocketConfig::default().read_buffer_size(16 << 10);
    let (mut socket, _) = client_async_with_config(format!("ws://{authority}/v1/ws"), stream, Some(config)).await?;
    let hello = ClientEnvelope {
        id: 0,
        frame: ClientFrame::Hello {
            token: Some(token),
            // Command numbers restart with each connection, and must not be mistaken for retries.
            instance: u64::from(rand::random::<u32>()) + 1,
            resume: Resume::default(),
        },
    };
    socket.send(Message::text(hello.to_text())).await?;
    while let Some(message) = socket.next().await {
        if let Message::Text(text) = message? {
            let frame: IncomingFrame<'_> = serde_json::from_str(&text)?;
            match frame.kind {
                "welcome" => return Ok(socket),
                "error" => bail!("{text}"),
                _ => {}
            }
        }
    }
    bail!("the connection closed during the handshake")
}

/// The fields of a server frame that the benchmark needs.
#[derive(Deserialize)]
struct IncomingFrame<'a> {
    #[serde(rename = "type")]
    kind: &'a str,
    id: Option<u64>,
    code: Option<&'a str>,
    #[serde(borrow)]
    conversation: Option<&'a str>,
    seq: Option<u64>,
    prev: Option<u64>,
    epoch: Option<u64>,
    #[serde(borrow)]
    content: Option<Content<'a>>,
}

#[derive(Deserialize)]
struct Content<'a> {
    #[serde(borrow)]
    body: Option<Body<'a>>,
}

#[derive(Deserialize)]
struct Body<'a> {
    #[serde(borrow)]
    text: Cow<'a, str>,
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
    socket: Socket,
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
    heard: HashMap<String, u64>,
}

impl ConnectionTask {
    async fn run(mut self, mut orders: mpsc::UnboundedReceiver<Instruction>) {
        let mut taken = Vec::new();
        let ended = loop {
            if let Err(error) = self.write().await {
                break error.to_string();
            }
            tokio::select! {
                message = self.socket.next() => {
                    if let Err(error) = self.read(message) {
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

    /// Writes as many queued commands as the limit on unanswered commands allows, then flushes once.
    async fn write(&mut self) -> Result<()> {
        let mut wrote = false;
        while (self.open.len() as u64) < NUMBERS_OUT_MAX
            && let Some(order) = self.waiting.pop_front()
        {
            let number = self.next;
            let (text, open) = match order {
                Instruction::Command(mut frame, to) => {
                    if let Some(place) = frame.number_mut() {
                        *place = number;
                    }
                    (
                        ClientEnvelope { id: number, frame }.to_text(),
                        PendingCommand::Command(to),
                    )
                }
                Instruction::Message(message) => (message.to_text(number), PendingCommand::Message(message)),
            };
            self.next += 1;
            self.open.push_back(Some(open));
            self.socket.feed(Message::Text(Utf8Bytes::from(text))).await?;
            wrote = true;
        }
        if wrote {
            self.socket.flush().await?;
        }
        Ok(())
    }

    /// Processes `first` and any further frames that can be read without waiting. In a closed loop, each
    /// acknowledgment queues another message.
    fn read(&mut self, first: Option<Result<Message, tokio_tungstenite::tungstenite::Error>>) -> Result<()> {
        let mut news = Vec::new();
        let mut next = Some(first);
        while let Some(message) = next {
            match message.context("the node closed the connection")?? {
                Message::Text(text) => self.frame(&text, &mut news)?,
                Message::Close(why) => bail!("the node closed the connection: {why:?}"),
                _ => {}
            }
            next = (news.len() < AT_ONCE)
                .then(|| self.socket.next().now_or_never())
                .flatten();
        }
        let side = self.side;
        self.board.with_recorder(|recorder, run, now_us| {
            for item in news {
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
        Ok(())
    }

    fn frame(&mut self, text: &str, news: &mut Vec<EventBatch>) -> Result<()> {
        let frame: IncomingFrame<'_> = serde_json::from_str(text).with_context(|| text.to_owned())?;
        match frame.kind {
            "ack" | "error" => match frame.id.and_then(|id| self.take(id)) {
                Some(PendingCommand::Message(message)) => news.push(match frame.code {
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
                self.follows_on(conversation, seq, frame.prev.unwrap_or(0));
                let body = frame.content.and_then(|content| content.body);
                if let Some((run, id)) = body.and_then(|body| id_of(&body.text)) {
                    news.push(EventBatch::Seen(run, id, seq));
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

    fn follows_on(&mut self, conversation: &str, seq: u64, prev: u64) {
        let have = match self.heard.get_mut(conversation) {
            Some(have) => have,
            None => self.heard.entry(conversation.to_owned()).or_default(),
        };
        if prev > *have {
            self.board.gap();
        }
        *have = seq.max(*have);
    }
}

impl OutgoingMessage {
    /// Serializes the message as a JSON frame with the given command number. No field needs escaping.
    fn to_text(&self, number: u64) -> String {
        let mut out = String::with_capacity(self.bytes + 160);
        let conversation = &self.conversation;
        let _ = write!(
            out,
            r#"{{"v":1,"type":"message","id":{number},"number":{number},"conversation":"{conversation}""#
        );
        if let Some(epoch) = self.epoch {
            let _ = write!(out, r#","epoch":{epoch}"#);
        }
        out.push_str(r#","body":{"text":""#);
        text_of(&mut out, self.run, self.id, self.bytes);
        out.push_str(self.text.as_deref().unwrap_or_default());
        out.push_str("\"}}");
        out
    }
}

/// Appends a message text that encodes the run and the message ID, padded to `bytes` bytes.
fn text_of(out: &mut String, run: u64, id: MessageId, bytes: usize) {
    let from = out.len();
    let _ = write!(out, "{run}:{}:{}:>", id.sender, id.number);
    let short = bytes.saturating_sub(out.len() - from);
    padding::append(out, id, short);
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
        let conversation = routing::ids::ConversationId(7).to_string();
        for epoch in [None, Some(4)] {
            let message = OutgoingMessage {
                run: 1,
                id: ID,
                conversation: conversation.as_str().into(),
                epoch,
                bytes: 50,
                text: None,
            };
            let read = ClientEnvelope::parse(&message.to_text(9)).unwrap();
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
