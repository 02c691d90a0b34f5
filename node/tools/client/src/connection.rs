//! The client's background task, which connects, performs the handshake, exchanges frames and reconnects.

use std::collections::{HashMap, HashSet, VecDeque};
use std::pin::pin;
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use rand::Rng;
use routing::event::Phase;
use routing::ids::{ConversationId, Epoch};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep_until, timeout};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Error as WsError, Message};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::outbox::Outbox;
use super::{ClientEvent, ClientOptions, Instruction, Reply};
use protocol::frames::{ClientEnvelope, ClientFrame, Conversation, ErrorFrame, Resume, ServerFrame, Welcome, close};
use protocol::limits::FRAME_MAX_BYTES;

type Socket = WebSocketStream<TcpStream>;

/// The initial upper bound of the reconnect delay. It doubles after each round of failed attempts to reach every node.
const BACKOFF_INITIAL: Duration = Duration::from_millis(20);
/// The soft limit on the number of transcript positions that the client remembers, one per conversation. Above it, the
/// client forgets conversations that are no longer assigned to the agent.
const CURSORS_MAX: usize = 512;

struct Connection {
    options: ClientOptions,
    urls: Vec<String>,
    at: usize,
    orders: mpsc::UnboundedReceiver<Instruction>,
    events: mpsc::Sender<ClientEvent>,
    connected: watch::Sender<Option<String>>,
    outbox: Outbox,
    resume: Resume,
    /// A buffer for an agent's conversation list while it arrives in several `snapshot_part` frames. The contents are
    /// merged into the final `snapshot` frame.
    desk_parts: Vec<Conversation>,
    /// The token's subject, as reported in the `welcome` frame.
    subject: String,
    /// The conversations whose transcripts the application explicitly subscribed to with a `follow` frame.
    followed: HashSet<ConversationId>,
    lost: VecDeque<ConversationId>,
    /// The epoch (fencing token) of each conversation assigned to this agent. It is added to commands that do not
    /// specify one.
    epochs: HashMap<ConversationId, Epoch>,
    /// The time to disconnect and the URL to reconnect to, if the node has announced that it is shutting down. The node
    /// serves requests normally until then.
    leave: Option<(Instant, Option<String>)>,
}

/// The reason why a connection or a connection attempt ended.
enum Disconnect {
    Broken(String),
    Drained(Option<String>),
    Refused { code: String, detail: String },
    Closed,
}

pub(super) async fn run(
    options: ClientOptions,
    orders: mpsc::UnboundedReceiver<Instruction>,
    events: mpsc::Sender<ClientEvent>,
    connected: watch::Sender<Option<String>>,
) {
    let urls: Vec<String> = options.urls.iter().map(|url| endpoint(url)).collect();
    let at = if urls.is_empty() {
        0
    } else {
        rand::rng().random_range(0..urls.len())
    };
    let connection = Connection {
        outbox: Outbox::new(options.first_number),
        resume: options.resume.clone(),
        desk_parts: Vec::new(),
        subject: String::new(),
        followed: HashSet::new(),
        lost: VecDeque::new(),
        epochs: HashMap::new(),
        leave: None,
        options,
        urls,
        at,
        orders,
        events,
        connected,
    };
    connection.run().await;
}

/// Normalizes a node's URL to its WebSocket endpoint. For example, `http://a:1` becomes `ws://a:1/v1/ws`.
fn endpoint(url: &str) -> String {
    let rest = url
        .strip_prefix("http://")
        .or_else(|| url.strip_prefix("ws://"))
        .unwrap_or(url);
    let authority = rest.split('/').next().unwrap_or(rest);
    format!("ws://{authority}/v1/ws")
}

impl Connection {
    async fn run(mut self) {
        let mut failures: u32 = 0;
        loop {
            let Some(url) = self.urls.get(self.at % self.urls.len().max(1)).cloned() else {
                let why = ("no_nodes".to_owned(), "no node URLs were provided".to_owned());
                self.emit(ClientEvent::Refused {
                    code: why.0,
                    detail: why.1,
                })
                .await;
                return;
            };
            let end = match self.handshake(&url).await {
                Ok((socket, welcome)) => {
                    failures = 0;
                    self.update_nodes(&welcome);
                    self.resume.enter_timeline(welcome.timeline);
                    self.subject.clone_from(&welcome.subject);
                    self.connected.send_replace(Some(url.clone()));
                    self.emit(ClientEvent::Connected {
                        url: url.clone(),
                        welcome,
                    })
                    .await;
                    self.outbox.reconnected(Instant::now());
                    self.converse(socket).await
                }
                Err(end) => {
                    failures += 1;
                    end
                }
            };
            self.connected.send_replace(None);
            self.at = (self.at + 1) % self.urls.len();
            match end {
                Disconnect::Closed => return,
                Disconnect::Refused { code, detail } => {
                    self.emit(ClientEvent::Refused { code, detail }).await;
                    return;
                }
                Disconnect::Broken(why) => self.emit(ClientEvent::Disconnected { url, why }).await,
                Disconnect::Drained(next) => {
                    if let Some(next) = next.map(|next| endpoint(&next)) {
                        self.at = self.urls.iter().position(|known| *known == next).unwrap_or_else(|| {
                            self.urls.push(next);
                            self.urls.len() - 1
                        });
                    }
                    self.emit(ClientEvent::Disconnected {
                        url,
                        why: "the node is draining".to_owned(),
                    })
                    .await;
                }
            }
            if self.pause(failures).await {
                return;
            }
        }
    }

    /// Waits before the next connection attempt, using exponential backoff with full jitter. Returns `true` if the
    /// client was closed in the meantime.
    async fn pause(&mut self, failures: u32) -> bool {
        let rounds = failures / self.urls.len().max(1) as u32;
        let longest = if failures == 0 {
            Duration::from_millis(5)
        } else {
            (BACKOFF_INITIAL * 2u32.saturating_pow(rounds.min(10))).min(self.options.pause_max)
        };
        let until = Instant::now() + longest.mul_f64(rand::rng().random::<f64>());
        loop {
            tokio::select! {
                () = sleep_until(until) => return false,
                order = self.orders.recv() => match order {
                    None | Some(Instruction::Close) => return true,
                    Some(Instruction::Command(frame, reply)) => self.push(frame, reply),
                    Some(Instruction::Say(frame)) => { self.remember(&frame); }
                    Some(Instruction::Break) => {}
                },
            }
        }
    }

    async fn handshake(&mut self, url: &str) -> Result<(Socket, Welcome), Disconnect> {
        let hello = ClientEnvelope {
            id: 0,
            frame: ClientFrame::Hello {
                token: Some(self.options.token.clone()),
                instance: self.options.instance,
                resume: self.resume.clone(),
            },
        };
        match timeout(self.options.connect_deadline, greeting(url, &hello)).await {
            Ok(result) => result,
            Err(_) => Err(Disconnect::Broken("timed out waiting for the welcome frame".to_owned())),
        }
    }

    fn update_nodes(&mut self, welcome: &Welcome) {
        for url in welcome.nodes.iter().map(|url| endpoint(url)) {
            if !self.urls.contains(&url) {
                self.urls.push(url);
            }
        }
    }

    async fn converse(&mut self, mut socket: Socket) -> Disconnect {
        for conversation in self.followed.clone() {
            let cursor = self.resume.conversations.get(&conversation).copied().unwrap_or(0);
            let frame = ClientFrame::Follow { conversation, cursor };
            if let Err(end) = write(&mut socket, ClientEnvelope { id: 0, frame }).await {
                return end;
            }
        }
        let mut heard = Instant::now();
        let ping_interval = self.options.silence_max / 3;
        // Frames do not touch this timer. It is postponed when it fires early.
        let mut ping = pin!(sleep_until(heard + ping_interval));
        self.leave = None;
        self.desk_parts.clear();
        loop {
            while let Some(frame) = self.outbox.next(Instant::now()) {
                let (id, text) = (frame.id, frame.to_text());
                if text.len() > FRAME_MAX_BYTES {
                    // Sending it would make the node close the connection on every retry.
                    self.outbox.refused(&too_large(id, text.len()), Instant::now());
                } else if let Err(end) = write_text(&mut socket, text).await {
                    return end;
                }
            }
            let repeat_at = self.outbox.repeat_at();
            let leave_at = self.leave.as_ref().map(|(at, _)| *at);
            let result = tokio::select! {
                message = socket.next() => {
                    heard = Instant::now();
                    match message {
                        Some(Ok(message)) => self.received(&mut socket, message).await,
                        Some(Err(error)) => Err(Disconnect::Broken(error.to_string())),
                        None => Err(Disconnect::Broken("the connection was closed unexpectedly".to_owned())),
                    }
                }
                order = self.orders.recv() => self.ordered(&mut socket, order).await,
                () = wait_until(repeat_at) => Ok(()),
                () = wait_until(leave_at) => {
                    let next = self.leave.take().and_then(|(_, next)| next);
                    let _ = timeout(Duration::from_secs(1), socket.close(None)).await;
                    Err(Disconnect::Drained(next))
                }
                () = &mut ping => {
                    let is_early = ping.deadline() < heard + ping_interval;
                    let from = if is_early { heard } else { ping.deadline() };
                    ping.as_mut().reset(from + ping_interval);
                    if is_early {
                        Ok(())
                    } else if heard.elapsed() >= self.options.silence_max {
                        Err(Disconnect::Broken("timed out waiting for data from the node".to_owned()))
                    } else {
                        write(&mut socket, ClientEnvelope { id: 0, frame: ClientFrame::Ping {} }).await
                    }
                }
            };
            if let Err(end) = result {
                return end;
            }
        }
    }

    async fn ordered(&mut self, socket: &mut Socket, order: Option<Instruction>) -> Result<(), Disconnect> {
        match order {
            Some(Instruction::Command(frame, reply)) => {
                self.push(frame, reply);
                Ok(())
            }
            Some(Instruction::Say(frame)) => {
                self.remember(&frame);
                write(socket, ClientEnvelope { id: 0, frame }).await
            }
            Some(Instruction::Break) => Err(Disconnect::Broken("the application dropped the connection".to_owned())),
            None | Some(Instruction::Close) => {
                let _ = timeout(Duration::from_secs(1), socket.close(None)).await;
                Err(Disconnect::Closed)
            }
        }
    }

    /// Queues a command for sending. The epoch (fencing token) of the agent's assignment is filled in now, so retries
    /// keep it even if the conversation is reassigned.
    fn push(&mut self, mut frame: ClientFrame, reply: Reply) {
        if let Some((conversation, epoch)) = frame.owners_epoch_mut() {
            *epoch = epoch.or_else(|| self.epochs.get(&conversation).copied());
        }
        self.outbox.push(frame, reply);
    }

    fn update_epochs(&mut self, frame: &ServerFrame) {
        match frame {
            ServerFrame::Snapshot { conversations, .. } => {
                let held = conversations
                    .iter()
                    .filter(|view| matches!(view.phase, Phase::Assigned | Phase::Paused))
                    // The snapshot also lists conversations in which the agent is only a participant.
                    .filter(|view| view.agent.is_some_and(|owner| owner.to_string() == self.subject));
                self.epochs = held.filter_map(|view| Some((view.conversation, view.epoch?))).collect();
            }
            ServerFrame::Assigned {
                conversation, epoch, ..
            } => {
                self.epochs.insert(*conversation, *epoch);
            }
            ServerFrame::Unassigned { conversation, .. } => {
                self.epochs.remove(conversation);
            }
            _ => {}
        }
    }

    fn remember(&mut self, frame: &ClientFrame) {
        match frame {
            ClientFrame::Follow { conversation, cursor } => {
                self.followed.insert(*conversation);
                self.resume.conversations.insert(*conversation, *cursor);
            }
            ClientFrame::Unfollow { conversation } => {
                self.followed.remove(conversation);
                self.resume.conversations.remove(conversation);
            }
            _ => {}
        }
    }

    async fn received(&mut self, socket: &mut Socket, message: Message) -> Result<(), Disconnect> {
        let text = match message {
            Message::Text(text) => text,
            Message::Close(frame) => {
                // tungstenite queues the reply that completes the closing handshake, but only a flush sends it.
                let _ = timeout(Duration::from_secs(1), socket.flush()).await;
                let (code, reason) = frame
                    .map(|f| (u16::from(f.code), f.reason.to_string()))
                    .unwrap_or((1005, String::new()));
                if code == close::POLICY && reason == "token_expired" {
                    return Err(Disconnect::Refused {
                        code: reason,
                        detail: "the token has expired".to_owned(),
                    });
                }
                return Err(Disconnect::Broken(format!("closed by the node: {code} {reason}")));
            }
            _ => return Ok(()),
        };
        let frame = ServerFrame::parse(&text)
            .map_err(|error| Disconnect::Broken(format!("failed to parse a frame from the node: {error}")))?;
        match frame {
            ServerFrame::Ack(ack) => {
                self.outbox.acknowledged(ack);
                Ok(())
            }
            ServerFrame::Error(error) => {
                if !self.outbox.refused(&error, Instant::now()) {
                    self.emit(ClientEvent::Frame(ServerFrame::Error(error))).await;
                }
                Ok(())
            }
            // This client does not opt in to `ping` frames. Its replies to WebSocket pings already prove that it is
            // alive.
            ServerFrame::Ping {} | ServerFrame::Pong { .. } | ServerFrame::Welcome(_) => Ok(()),
            ServerFrame::Drain { url, after_ms } => {
                self.leave = Some((Instant::now() + Duration::from_millis(after_ms), url.clone()));
                self.emit(ClientEvent::Frame(ServerFrame::Drain { url, after_ms }))
                    .await;
                Ok(())
            }
            ServerFrame::FollowingEnded { conversation } => {
                self.followed.remove(&conversation);
                self.deliver(socket, ServerFrame::FollowingEnded { conversation }).await
            }
            ServerFrame::SnapshotPart { conversations } => {
                self.desk_parts.extend(conversations);
                Ok(())
            }
            ServerFrame::Snapshot {
                agent_seq,
                at_ms,
                presence,
                conversations,
            } => {
                let mut whole = std::mem::take(&mut self.desk_parts);
                whole.extend(conversations);
                let frame = ServerFrame::Snapshot {
                    agent_seq,
                    at_ms,
                    presence,
                    conversations: whole,
                };
                self.deliver(socket, frame).await
            }
            frame => self.deliver(socket, frame).await,
        }
    }

    /// Emits a frame to the application unless it is a duplicate, and records its sequence number for resuming after a
    /// reconnect.
    async fn deliver(&mut self, socket: &mut Socket, frame: ServerFrame) -> Result<(), Disconnect> {
        if let ServerFrame::Entry(entry) = &frame {
            let conversation = entry.conversation;
            let have = self.resume.conversations.get(&conversation).copied().unwrap_or(0);
            if entry.seq <= have {
                return Ok(());
            }
            if entry.prev > have {
                self.emit(ClientEvent::Gap {
                    conversation,
                    have,
                    prev: entry.prev,
                })
                .await;
                let frame = ClientFrame::Follow {
                    conversation,
                    cursor: have,
                };
                return write(socket, ClientEnvelope { id: 0, frame }).await;
            }
            self.resume.conversations.insert(conversation, entry.seq);
        }
        if let Some(agent_seq) = frame.agent_seq() {
            let is_desk = matches!(frame, ServerFrame::Snapshot { .. });
            if !is_desk && self.resume.agent_seq.is_some_and(|have| agent_seq <= have) {
                return Ok(());
            }
            self.resume.agent_seq = Some(agent_seq);
            self.update_epochs(&frame);
        }
        if let ServerFrame::Unassigned { conversation, .. } = &frame {
            self.lost.push_back(*conversation);
            while self.resume.conversations.len() > CURSORS_MAX
                && let Some(oldest) = self.lost.pop_front()
            {
                self.resume.conversations.remove(&oldest);
            }
        }
        self.emit(ClientEvent::Frame(frame)).await;
        Ok(())
    }

    async fn emit(&mut self, event: ClientEvent) {
        let _ = self.events.send(event).await; // Events are discarded if the receiver was dropped.
    }
}

/// Waits until `deadline`, or forever if there is none. Unlike a disabled branch of `select!`, that creates no timer.
async fn wait_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

async fn greeting(url: &str, hello: &ClientEnvelope) -> Result<(Socket, Welcome), Disconnect> {
    let broken = |error: String| Disconnect::Broken(error);
    let authority = url.trim_start_matches("ws://").split('/').next().unwrap_or_default();
    let stream = TcpStream::connect(authority).await.map_err(|e| broken(e.to_string()))?;
    stream.set_nodelay(true).map_err(|e| broken(e.to_string()))?;
    let config = WebSocketConfig::default()
        .read_buffer_size(4 << 10)
        .write_buffer_size(0)
        .max_write_buffer_size(2 * FRAME_MAX_BYTES)
        .max_message_size(Some(FRAME_MAX_BYTES))
        .max_frame_size(Some(FRAME_MAX_BYTES));
    let (mut socket, _) = client_async_with_config(url, stream, Some(config))
        .await
        .map_err(|e: WsError| broken(e.to_string()))?;
    socket
        .send(Message::text(hello.to_text()))
        .await
        .map_err(|e| broken(e.to_string()))?;
    loop {
        let text = match socket.next().await {
            Some(Ok(Message::Text(text))) => text,
            Some(Ok(Message::Close(frame))) => {
                return Err(broken(format!("closed by the node during the handshake: {frame:?}")));
            }
            Some(Ok(_)) => continue,
            Some(Err(error)) => return Err(broken(error.to_string())),
            None => return Err(broken("the connection was closed during the handshake".to_owned())),
        };
        match ServerFrame::parse(&text) {
            Ok(ServerFrame::Welcome(welcome)) => return Ok((socket, welcome)),
            Ok(ServerFrame::Error(ErrorFrame {
                code,
                detail,
                retry_after_ms: None,
                ..
            })) => {
                return Err(Disconnect::Refused { code, detail });
            }
            Ok(ServerFrame::Error(ErrorFrame { detail, .. })) => return Err(broken(detail)),
            Ok(_) => {}
            Err(error) => return Err(broken(format!("failed to parse a frame from the node: {error}"))),
        }
    }
}

fn too_large(id: u64, bytes: usize) -> ErrorFrame {
    ErrorFrame {
        id: Some(id),
        code: "too_large".to_owned(),
        reason: None,
        detail: format!("the frame is {bytes} bytes long, but the limit is {FRAME_MAX_BYTES} bytes"),
        retry_after_ms: None,
    }
}

async fn write(socket: &mut Socket, frame: ClientEnvelope) -> Result<(), Disconnect> {
    write_text(socket, frame.to_text()).await
}

async fn write_text(socket: &mut Socket, text: String) -> Result<(), Disconnect> {
    match timeout(Duration::from_secs(10), socket.send(Message::text(text))).await {
        Ok(Ok(())) => Ok(()),
        Ok(Err(error)) => Err(Disconnect::Broken(error.to_string())),
        Err(_) => Err(Disconnect::Broken("timed out writing to the node".to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;
    use crate::Client;

    const WELCOME: &str = r#"{"v":1,"type":"welcome","node":1,"nodes":[],"role":"customer","subject":"a","name":"a","at_ms":1,"expires_at_ms":2}"#;

    #[tokio::test]
    async fn a_server_that_falls_silent_is_left() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("ws://{}", listener.local_addr().unwrap());
        let _client = Client::connect_with(ClientOptions {
            silence_max: Duration::from_millis(150),
            ..ClientOptions::new(vec![url], "token", 1)
        });

        let exchange = async {
            let (stream, _) = listener.accept().await.unwrap();
            let mut socket = tokio_tungstenite::accept_async(stream).await.unwrap();
            socket.send(Message::text(WELCOME)).await.unwrap();
            // This arrives after the ping timer is set, so that the timer fires early.
            socket.send(Message::Pong(Vec::<u8>::new().into())).await.unwrap();
            while let Some(Ok(_)) = socket.next().await {}
        };
        timeout(Duration::from_secs(10), exchange)
            .await
            .expect("the client stayed connected");
    }

    #[tokio::test]
    async fn a_close_frame_from_the_server_is_answered() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("ws://{}", listener.local_addr().unwrap());
        let _client = Client::connect(vec![url], "token", 1);

        let exchange = async {
            let (stream, _) = listener.accept().await.unwrap();
            let mut socket = tokio_tungstenite::accept_async(stream).await.unwrap();
            socket.send(Message::text(WELCOME)).await.unwrap();
            socket.close(None).await.unwrap();
            while !matches!(socket.next().await.unwrap().unwrap(), Message::Close(_)) {}
        };
        timeout(Duration::from_secs(10), exchange)
            .await
            .expect("the client did not answer the close frame");
    }
}
