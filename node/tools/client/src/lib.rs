//! A Rust client for kaiwa's WebSocket protocol, for customers, agents and supervisors.
//!
//! Each [`Client`] runs as one Tokio task, so a process can host hundreds of them. When a connection ends, the client
//! connects to the next node, resumes from its cursors and resends unacknowledged commands with their original numbers.
//! Each command therefore takes effect exactly once. Commands for the same conversation are sent one at a time, in
//! order. Read receipts neither wait for them nor delay them.
//!
//! # Example
//!
//! ```no_run
//! use std::collections::BTreeMap;
//!
//! use client::{Client, ClientError};
//!
//! # async fn chat(customer_token: String) -> Result<(), ClientError> {
//! let (client, _) = Client::connect(vec!["ws://127.0.0.1:8000".to_owned()], customer_token, 1);
//! let ack = client.start(BTreeMap::new(), Some("Hello")).await?;
//! if let Some(conversation) = ack.conversation {
//!     client.message(conversation, "Where is my order?").await?;
//! }
//! client.close();
//! # Ok(())
//! # }
//! ```
//!
//! # Out of scope
//!
//! The client does not support TLS (`wss://`) or the REST API, and it does not issue or refresh tokens.

use std::collections::BTreeMap;
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use routing::command::Role;
use routing::ids::{AgentId, ConversationId, Epoch, QueueId, Seq};
use tokio::sync::{mpsc, oneshot, watch};

use protocol::frames::{
    Ack, Attribute, ClientFrame, RequestedPresence, Resume, ScheduledFor, ServerFrame, Target, Text, Welcome, web_chat,
};

mod connection;
mod outbox;

/// The maximum number of unacknowledged commands per client. Further commands fail with [`ClientError::TooMany`].
pub const COMMANDS_WAITING_MAX: usize = 1_024;
/// The capacity of a client's event channel. While the channel is full, the client stops reading from its socket.
pub const EVENTS_WAITING_MAX: usize = 1_024;

/// Connection options for a [`Client`].
#[derive(Clone, Debug)]
pub struct ClientOptions {
    /// The URLs of the initial nodes, as `ws://host:port` or `http://host:port`. The client discovers the other nodes
    /// when it connects.
    pub urls: Vec<String>,
    /// The JWT that authenticates the customer, agent or supervisor.
    pub token: String,
    /// The ID of this client instance, which is part of each command's idempotency key. It must be below 2^53. Two
    /// clients of the same user must not use the same ID at the same time.
    pub instance: u64,
    /// The number to give the first command. Commands are numbered for deduplication, so it must be greater than every
    /// number that was used before with the same `instance`.
    pub first_number: u64,
    /// The last sequence numbers that the application received in an earlier session. The node sends only the data that
    /// follows them.
    pub resume: Resume,
    /// The timeout for one connection attempt, including the handshake.
    pub connect_deadline: Duration,
    /// The maximum backoff between connection attempts.
    pub pause_max: Duration,
    /// The idle timeout: the client reconnects if it receives nothing for this long. On an idle connection, it sends
    /// pings at intervals of one third of the timeout.
    pub silence_max: Duration,
}

impl ClientOptions {
    /// Creates options with the default timeouts: a 2-second connection timeout, a maximum backoff of 2 seconds, and a
    /// 10-second idle timeout.
    pub fn new(urls: Vec<String>, token: impl Into<String>, instance: u64) -> Self {
        Self {
            urls,
            token: token.into(),
            instance,
            first_number: 1,
            resume: Resume::default(),
            connect_deadline: Duration::from_secs(2),
            pause_max: Duration::from_secs(2),
            silence_max: Duration::from_secs(10),
        }
    }
}

/// An event that a [`Client`] reports to the application.
#[derive(Clone, Debug, PartialEq)]
pub enum ClientEvent {
    /// The client connected to a node and completed the handshake.
    Connected {
        /// The WebSocket URL of the node.
        url: String,
        /// The node's handshake response. If its `timeline` has changed, discard the entries received so far. The
        /// transcripts then arrive again from the start.
        welcome: Welcome,
    },
    /// The connection was lost or could not be established. The client retries automatically.
    Disconnected {
        /// The WebSocket URL of the node.
        url: String,
        /// A human-readable description of the cause.
        why: String,
    },
    /// A frame from the node. Transcript entries and agent notifications arrive in order, without duplicates. The
    /// client handles `welcome`, `ping`, `pong` and responses to commands itself and does not report them here.
    Frame(ServerFrame),
    /// The node skipped a transcript entry, which indicates a server bug. The client drops the out-of-order entry and
    /// requests the transcript again, starting after the last entry that it received.
    Gap {
        /// The conversation whose transcript has the gap.
        conversation: ConversationId,
        /// The sequence number of the last entry that the client received.
        have: Seq,
        /// The sequence number of the entry that directly precedes the out-of-order entry. The client did not receive
        /// it.
        prev: Seq,
    },
    /// The client stopped permanently and will not reconnect, for example because its token was rejected or has
    /// expired.
    Refused {
        /// A stable, machine-readable error code, such as `token_expired`.
        code: String,
        /// A human-readable description of the error.
        detail: String,
    },
}

/// The reason why a command was not acknowledged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClientError {
    /// The command was rejected and had no effect.
    #[error("{code}: {detail}")]
    Refused {
        /// A stable, machine-readable error code, such as `stale_epoch`.
        code: String,
        /// A human-readable description of the error.
        detail: String,
    },
    /// The client was closed or its token was rejected. The command may or may not have taken effect.
    #[error("the client stopped before the command was acknowledged, so the command may or may not have been applied")]
    Ended,
    /// The command was not sent because too many earlier commands are still unacknowledged.
    #[error(
        "too many unacknowledged commands (the limit is {COMMANDS_WAITING_MAX}): wait for earlier commands to complete"
    )]
    TooMany,
}

/// The receiver for a client's events. If it is dropped, the client keeps running and discards its events.
pub type ClientEvents = mpsc::Receiver<ClientEvent>;

/// A handle to a WebSocket client that reconnects automatically.
///
/// Clones share one connection, which closes when the last clone is dropped.
///
/// ```no_run
/// use std::collections::BTreeMap;
///
/// use client::{Client, ClientEvent};
/// use protocol::frames::ServerFrame;
///
/// # async fn chat(token: String) -> Result<(), client::ClientError> {
/// let (client, mut events) = Client::connect(vec!["http://127.0.0.1:8000".to_owned()], token, 1);
/// let started = client.start(BTreeMap::new(), Some("Where is my order?")).await?;
/// println!("acknowledged: {:?}", started.conversation);
/// while let Some(event) = events.recv().await {
///     if let ClientEvent::Frame(ServerFrame::Entry(entry)) = event {
///         println!("{}: {:?}", entry.seq, entry.content);
///     }
/// }
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct Client {
    orders: mpsc::UnboundedSender<Instruction>, // Commands are bounded by `waiting`.
    waiting: Arc<AtomicUsize>,
    connected: watch::Receiver<Option<String>>,
}

/// A message from a [`Client`] handle to its background task.
#[derive(Debug)]
enum Instruction {
    Command(ClientFrame, Reply),
    Say(ClientFrame),
    Break,
    Close,
}

/// The channel that returns a command's result to the application. Dropping it decrements the client's count of
/// unacknowledged commands.
#[derive(Debug)]
struct Reply {
    to: Option<oneshot::Sender<Result<Ack, ClientError>>>,
    waiting: Arc<AtomicUsize>,
}

impl Reply {
    fn settle(mut self, result: Result<Ack, ClientError>) {
        if let Some(to) = self.to.take() {
            let _ = to.send(result);
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        self.waiting.fetch_sub(1, Ordering::Relaxed);
    }
}

/// A future that resolves when a command is acknowledged or fails. Dropping it does not cancel the command.
#[derive(Debug)]
pub struct PendingAck(oneshot::Receiver<Result<Ack, ClientError>>);

impl Future for PendingAck {
    type Output = Result<Ack, ClientError>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        Pin::new(&mut self.0)
            .poll(context)
            .map(|received| received.unwrap_or(Err(ClientError::Ended)))
    }
}

impl Client {
    /// Spawns a client with default options on the current Tokio runtime and returns immediately.
    ///
    /// [`ClientEvent::Connected`] reports when the connection is established. See [`ClientOptions`] for the parameters.
    pub fn connect(urls: Vec<String>, token: impl Into<String>, instance: u64) -> (Self, ClientEvents) {
        Self::connect_with(ClientOptions::new(urls, token, instance))
    }

    /// Spawns a client with the given options on the current Tokio runtime and returns immediately.
    pub fn connect_with(options: ClientOptions) -> (Self, ClientEvents) {
        let (orders, taken) = mpsc::unbounded_channel();
        let (events, receiver) = mpsc::channel(EVENTS_WAITING_MAX);
        let (connected_tx, connected) = watch::channel(None);
        tokio::spawn(connection::run(options, taken, events, connected_tx));
        (
            Self {
                orders,
                waiting: Arc::default(),
                connected,
            },
            receiver,
        )
    }

    /// Sends a command and retries it until it is acknowledged or rejected. The client overwrites the frame's `number`.
    pub fn command(&self, frame: ClientFrame) -> PendingAck {
        let (to, receiver) = oneshot::channel();
        let full = self.waiting.fetch_add(1, Ordering::Relaxed) >= COMMANDS_WAITING_MAX;
        let reply = Reply {
            to: Some(to),
            waiting: Arc::clone(&self.waiting),
        };
        if full {
            reply.settle(Err(ClientError::TooMany));
        } else if let Err(mpsc::error::SendError(Instruction::Command(_, reply))) =
            self.orders.send(Instruction::Command(frame, reply))
        {
            reply.settle(Err(ClientError::Ended));
        }
        PendingAck(receiver)
    }

    /// Sends a frame that is not a command, such as `typing`, `read`, `follow`, `unfollow` or `targets`.
    ///
    /// The frame is dropped if the client is disconnected. However, `follow` and `unfollow` still apply after a
    /// reconnect.
    pub fn say(&self, frame: ClientFrame) {
        let _ = self.orders.send(Instruction::Say(frame));
    }

    /// Starts a web chat as a customer and subscribes to its transcript. The acknowledgment contains the conversation's
    /// ID.
    pub fn start(&self, attributes: BTreeMap<String, Attribute>, message: Option<&str>) -> PendingAck {
        let message = message.map(Text::plain);
        self.command(ClientFrame::Start {
            number: 0,
            customer: None,
            channel: web_chat(),
            attributes,
            message,
            schedule: None,
            callback: None,
        })
    }

    /// Starts a web chat for a customer who wants to be contacted later instead of waiting.
    ///
    /// `schedule` delays queuing until a given time or until an agent is available. `callback` is the address to call
    /// the customer back at, such as a phone number.
    pub fn start_later(
        &self,
        message: Option<&str>,
        schedule: Option<ScheduledFor>,
        callback: Option<&str>,
    ) -> PendingAck {
        self.command(ClientFrame::Start {
            number: 0,
            customer: None,
            channel: web_chat(),
            attributes: BTreeMap::new(),
            message: message.map(Text::plain),
            schedule,
            callback: callback.map(str::to_owned),
        })
    }

    /// Sends a plain-text message to a conversation. For an agent, the client adds the epoch (fencing token) of the
    /// current assignment.
    pub fn message(&self, conversation: ConversationId, text: impl Into<String>) -> PendingAck {
        self.command(ClientFrame::Message {
            number: 0,
            conversation,
            body: Text::plain(text),
            epoch: None,
        })
    }

    /// Sends a plain-text message as the conversation's assignee. `epoch` identifies the assignment, and the message is
    /// rejected if that assignment is no longer current.
    pub fn message_under(&self, conversation: ConversationId, epoch: Epoch, text: impl Into<String>) -> PendingAck {
        self.command(ClientFrame::Message {
            number: 0,
            conversation,
            body: Text::plain(text),
            epoch: Some(epoch),
        })
    }

    /// Adds an internal note to a conversation. The customer cannot see it.
    pub fn note(&self, conversation: ConversationId, text: impl Into<String>) -> PendingAck {
        self.command(ClientFrame::Note {
            number: 0,
            conversation,
            body: Text::plain(text),
            mentions: Vec::new(),
        })
    }

    /// Marks a conversation's entries as read, up to and including `seq`.
    pub fn read(&self, conversation: ConversationId, seq: Seq) {
        self.say(ClientFrame::Read { conversation, seq });
    }

    /// Turns this user's typing indicator in a conversation on or off.
    pub fn typing(&self, conversation: ConversationId, typing: bool) {
        self.say(ClientFrame::Typing { conversation, typing });
    }

    /// Closes a conversation without recording a disposition (outcome code).
    pub fn close_conversation(&self, conversation: ConversationId) -> PendingAck {
        self.close_as(conversation, None, None)
    }

    /// Closes a conversation, optionally recording a disposition code and whether the customer's issue was resolved.
    pub fn close_as(
        &self,
        conversation: ConversationId,
        disposition: Option<String>,
        resolved: Option<bool>,
    ) -> PendingAck {
        self.command(ClientFrame::Close {
            number: 0,
            conversation,
            epoch: None,
            disposition,
            resolved,
        })
    }

    /// Signs the agent in with the presence `available`.
    pub fn sign_in(&self) -> PendingAck {
        self.command(ClientFrame::SignIn {
            number: 0,
            presence: RequestedPresence::Available,
        })
    }

    /// Signs the agent out. No further conversations are offered to them.
    pub fn sign_out(&self) -> PendingAck {
        self.command(ClientFrame::SignOut { number: 0 })
    }

    /// Accepts the offer of a conversation, which assigns it to this agent. `epoch` comes from the `offered` frame.
    pub fn accept(&self, conversation: ConversationId, epoch: Epoch) -> PendingAck {
        self.command(ClientFrame::Accept {
            number: 0,
            conversation,
            epoch,
        })
    }

    /// Declines the offer of a conversation, so that it can go to another agent. `epoch` comes from the `offered`
    /// frame.
    pub fn decline(&self, conversation: ConversationId, epoch: Epoch, reason: impl Into<String>) -> PendingAck {
        self.command(ClientFrame::Decline {
            number: 0,
            conversation,
            epoch,
            reason: reason.into(),
        })
    }

    /// Ends the agent's wrap-up (after-conversation work) without recording a disposition (outcome code).
    pub fn finish_wrap_up(&self, conversation: ConversationId, epoch: Epoch) -> PendingAck {
        self.command(ClientFrame::FinishWrapUp {
            number: 0,
            conversation,
            epoch,
            disposition: None,
        })
    }

    /// Transfers a conversation from this agent to a queue.
    pub fn transfer_to_queue(&self, conversation: ConversationId, queue: QueueId) -> PendingAck {
        let to = Target::Queue { queue };
        self.command(ClientFrame::Transfer {
            number: 0,
            conversation,
            epoch: None,
            to,
        })
    }

    /// Transfers a conversation to another agent. It is reserved for that agent for `wait_ms` milliseconds and then
    /// returns to its queue.
    pub fn transfer_to_agent(&self, conversation: ConversationId, agent: AgentId, wait_ms: u64) -> PendingAck {
        let to = Target::Agent { agent, wait_ms };
        self.command(ClientFrame::Transfer {
            number: 0,
            conversation,
            epoch: None,
            to,
        })
    }

    /// Invites another agent to join a conversation, either to advise privately ([`Role::Consult`]) or to talk with the
    /// customer as well ([`Role::Conference`]).
    pub fn invite(&self, conversation: ConversationId, agent: AgentId, role: Role) -> PendingAck {
        self.command(ClientFrame::Invite {
            number: 0,
            conversation,
            epoch: None,
            agent,
            role,
        })
    }

    /// Accepts or declines an invitation to join a conversation.
    pub fn answer_invitation(&self, conversation: ConversationId, accept: bool) -> PendingAck {
        self.command(ClientFrame::AnswerInvitation {
            number: 0,
            conversation,
            accept,
        })
    }

    /// Joins a conversation as a supervisor, or changes the supervisor's role in it. `role` is [`Role::Monitor`],
    /// [`Role::Whisper`] or [`Role::Barge`].
    pub fn join_as(&self, conversation: ConversationId, role: Role) -> PendingAck {
        self.command(ClientFrame::Join {
            number: 0,
            conversation,
            role,
        })
    }

    /// Leaves a conversation that this agent or supervisor joined as an additional participant, rather than as its
    /// assignee.
    pub fn leave(&self, conversation: ConversationId) -> PendingAck {
        self.command(ClientFrame::Leave {
            number: 0,
            conversation,
        })
    }

    /// Removes a participant from a conversation that is assigned to this agent, or cancels their invitation.
    pub fn remove_participant(&self, conversation: ConversationId, agent: AgentId) -> PendingAck {
        self.command(ClientFrame::Remove {
            number: 0,
            conversation,
            epoch: None,
            agent,
        })
    }

    /// Completes a warm transfer by reassigning the conversation to the agent `to`, who must already have joined it.
    pub fn complete_transfer(&self, conversation: ConversationId, to: AgentId) -> PendingAck {
        self.command(ClientFrame::CompleteTransfer {
            number: 0,
            conversation,
            epoch: None,
            to,
        })
    }

    /// Sends a message that only the staff in the conversation can see.
    pub fn whisper(&self, conversation: ConversationId, text: impl Into<String>) -> PendingAck {
        self.command(ClientFrame::Whisper {
            number: 0,
            conversation,
            body: Text::plain(text),
        })
    }

    /// Snoozes a conversation until a given time or until an agent is available again.
    pub fn schedule(&self, conversation: ConversationId, schedule: ScheduledFor) -> PendingAck {
        self.command(ClientFrame::Snooze {
            number: 0,
            conversation,
            epoch: None,
            schedule,
        })
    }

    /// Returns a snoozed conversation to its queue immediately, instead of at the scheduled time.
    pub fn cancel_schedule(&self, conversation: ConversationId) -> PendingAck {
        self.command(ClientFrame::Unsnooze {
            number: 0,
            conversation,
        })
    }

    /// Requests a callback at `contact`, such as a phone number. The waiting customer keeps their position in the
    /// queue.
    pub fn request_callback(&self, conversation: ConversationId, contact: impl Into<String>) -> PendingAck {
        self.command(ClientFrame::Callback {
            number: 0,
            conversation,
            contact: contact.into(),
        })
    }

    /// Submits the customer's satisfaction rating, from 1 to 5, with an optional comment.
    pub fn rate(&self, conversation: ConversationId, rating: u8, comment: Option<String>) -> PendingAck {
        self.command(ClientFrame::Rate {
            number: 0,
            conversation,
            rating,
            comment,
        })
    }

    /// Returns a watch channel that holds the URL of the connected node, or `None` while disconnected.
    pub fn connected(&self) -> watch::Receiver<Option<String>> {
        self.connected.clone()
    }

    /// Waits until the client is connected. Returns `false` if the client has stopped permanently.
    pub async fn ready(&self) -> bool {
        self.connected.clone().wait_for(Option::is_some).await.is_ok()
    }

    /// Returns the number of commands that have not yet been acknowledged or rejected.
    pub fn waiting(&self) -> usize {
        self.waiting.load(Ordering::Relaxed)
    }

    /// Drops the connection without a closing handshake, to simulate a network failure. The client then reconnects.
    pub fn break_connection(&self) {
        let _ = self.orders.send(Instruction::Break);
    }

    /// Closes the connection gracefully and stops the client. Unacknowledged commands fail with [`ClientError::Ended`].
    pub fn close(&self) {
        let _ = self.orders.send(Instruction::Close);
    }
}
