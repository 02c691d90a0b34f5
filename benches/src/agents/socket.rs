//! One person's WebSocket, with the heartbeats, retries and reconnection of the TypeScript SDK.
//!
//! The `client` crate is not used, because it has no TLS, does not answer heartbeats as a web page does, and parses
//! every frame. Most frames here are heartbeats or indicators, whose type is all that matters.

use std::borrow::Cow;
use std::cell::{Cell, RefCell};
use std::collections::{BTreeMap, VecDeque};
use std::net::SocketAddr;
use std::rc::Rc;
use std::time::Duration;

use futures::{SinkExt, StreamExt};
use protocol::frames::{Ack, ClientEnvelope, ClientFrame, ErrorFrame, Resume, ServerFrame, Welcome};
use tokio::sync::{Notify, oneshot};
use tokio::task::spawn_local;
use tokio::time::{Instant, sleep, timeout};
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Error, Message, Utf8Bytes};
use tokio_tungstenite::{WebSocketStream, client_async_with_config};

use super::network::{Host, Stream, backoff};
use crate::modes::raw::reason;

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
const PONG: &str = r#"{"v":1,"type":"pong"}"#;

/// The page that uses a socket.
pub(super) trait Listener {
    /// Returns the cursors for the next handshake.
    fn resume(&self) -> Resume;
    /// Reports a handshake. `lost_at` is when the previous connection was lost, unless it was closed on purpose.
    fn connected(self: &Rc<Self>, welcome: Welcome, lost_at: Option<Instant>);
    /// Passes on a frame that the socket does not handle itself. `kind` is its type.
    fn receive(self: &Rc<Self>, kind: &str, text: &str);
}

/// A frame that has not been answered.
struct Pending {
    text: String,
    reply: oneshot::Sender<Ack>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum State {
    Connecting,
    Connected,
    Closed,
}

pub(super) struct Socket {
    host: Rc<Host>,
    token: String,
    state: Cell<State>,
    outgoing: RefCell<VecDeque<Message>>,
    /// Wakes the task when there is a frame to send, or the state has changed.
    wake: Notify,
    pending: RefCell<BTreeMap<u64, Pending>>,
    last_id: Cell<u64>,
    last_number: Cell<u64>,
}

impl Socket {
    pub(super) fn new(host: Rc<Host>, token: String) -> Self {
        Self {
            host,
            token,
            state: Cell::new(State::Connecting),
            outgoing: RefCell::default(),
            wake: Notify::new(),
            pending: RefCell::default(),
            last_id: Cell::default(),
            last_number: Cell::default(),
        }
    }

    /// Sends a frame that is not answered. It is dropped while there is no connection.
    pub(super) fn send(&self, frame: ClientFrame) {
        self.push(ClientEnvelope { id: 0, frame }.to_text());
    }

    /// Sends a frame until it is answered, and numbers it if it is a command. The result is an error if the frame was
    /// refused, which the recorder counts. The result need not be awaited.
    pub(super) fn request(&self, mut frame: ClientFrame) -> oneshot::Receiver<Ack> {
        if let Some(number) = frame.number_mut() {
            *number = self.last_number.get() + 1;
            self.last_number.set(*number);
        }
        let id = self.last_id.get() + 1;
        self.last_id.set(id);
        let (reply, answer) = oneshot::channel();
        let text = ClientEnvelope { id, frame }.to_text();
        self.push(text.clone());
        self.pending.borrow_mut().insert(id, Pending { text, reply });
        answer
    }

    /// Replaces the connection with a new one.
    pub(super) fn reconnect(&self) {
        self.state.set(State::Connecting);
        self.wake.notify_one();
    }

    pub(super) fn close(&self) {
        self.state.set(State::Closed);
        self.pending.take();
        self.wake.notify_one();
    }

    fn push(&self, text: String) {
        if self.state.get() == State::Connected {
            self.outgoing.borrow_mut().push_back(Message::text(text));
            self.wake.notify_one();
        }
    }

    /// Keeps the socket connected until it is closed.
    pub(super) async fn run(self: Rc<Self>, listener: Rc<impl Listener>) {
        let (mut failures, mut lost_at) = (0, None);
        while self.state.get() != State::Closed {
            let node = self.host.node();
            let greeting = timeout(HANDSHAKE_TIMEOUT, Box::pin(self.greet(node, listener.resume())));
            let error = match greeting.await.unwrap_or_else(|_| Err("handshake timed out".to_owned())) {
                Ok(_) if self.state.get() == State::Closed => return,
                Ok((stream, welcome)) => {
                    self.begin(&welcome);
                    listener.connected(welcome, lost_at.take());
                    failures = 0;
                    let Err(error) = self.converse(stream, &listener).await else {
                        continue;
                    };
                    lost_at = Some(Instant::now());
                    error
                }
                Err(error) => {
                    failures += 1;
                    error
                }
            };
            if self.state.get() == State::Connected {
                self.state.set(State::Connecting);
            }
            self.host.network.recorder.error(&format!("{error} (WebSocket)"));
            self.host.avoid(node);
            sleep(backoff(failures / self.host.node_count())).await;
        }
    }

    async fn greet(&self, node: SocketAddr, resume: Resume) -> Result<(WebSocketStream<Stream>, Welcome), String> {
        let connected = self.host.connect(node, |traffic| &mut traffic.socket).await;
        let stream = connected.map_err(|error| error.kind().to_string())?;
        // tungstenite zeroes its read buffer before each read.
        let config = WebSocketConfig::default().read_buffer_size(2 << 10);
        let upgraded = client_async_with_config(format!("wss://{node}/v1/ws"), stream, Some(config)).await;
        let (mut stream, _) = upgraded.map_err(|error| reason(&error))?;
        let frame = ClientFrame::Hello {
            token: Some(self.token.clone()),
            instance: 1,
            resume,
        };
        let hello = Message::text(ClientEnvelope { id: 0, frame }.to_text());
        stream.send(hello).await.map_err(|error| reason(&error))?;
        loop {
            match text_of(stream.next().await)?.map(|text| ServerFrame::parse(&text)) {
                Some(Ok(ServerFrame::Welcome(welcome))) => return Ok((stream, welcome)),
                Some(Ok(ServerFrame::Error(error))) => {
                    sleep(Duration::from_millis(error.retry_after_ms.unwrap_or(0))).await;
                    return Err(error.code);
                }
                _ => {}
            }
        }
    }

    /// Switches to JSON heartbeats, and sends the unanswered frames again.
    fn begin(&self, welcome: &Welcome) {
        self.state.set(State::Connected);
        self.outgoing.take();
        if welcome.ping_ms > 0 {
            self.push(PONG.to_owned());
        }
        for pending in self.pending.borrow().values() {
            self.push(pending.text.clone());
        }
    }

    /// Exchanges frames. Succeeds when the page ends the connection.
    async fn converse(
        self: &Rc<Self>,
        mut stream: WebSocketStream<Stream>,
        listener: &Rc<impl Listener>,
    ) -> Result<(), String> {
        while self.state.get() == State::Connected {
            let next = self.outgoing.borrow_mut().pop_front();
            if let Some(message) = next {
                stream.send(message).await.map_err(|error| reason(&error))?;
                continue;
            }
            let message = tokio::select! {
                message = stream.next() => message,
                () = self.wake.notified() => continue,
            };
            let Some(text) = text_of(message)? else { continue };
            let kind = type_of(&text);
            // Only the listener knows an update's topic.
            if kind != "watch_update" {
                self.host.network.recorder.received(self.host.role, &kind, &text);
            }
            match &*kind {
                "ping" => self.outgoing.borrow_mut().push_back(Message::text(PONG)),
                "ack" | "error" => self.answer(&text),
                kind => listener.receive(kind, &text),
            }
        }
        // The page is gone, whether or not the node learns why.
        let _ = stream.close(None).await;
        Ok(())
    }

    fn answer(self: &Rc<Self>, text: &str) {
        let recorder = &self.host.network.recorder;
        match ServerFrame::parse(text) {
            Ok(ServerFrame::Ack(ack)) => {
                if let Some(pending) = self.pending.borrow_mut().remove(&ack.id) {
                    let _ = pending.reply.send(ack);
                }
            }
            Ok(ServerFrame::Error(ErrorFrame {
                id: Some(id),
                code,
                retry_after_ms: Some(after_ms),
                ..
            })) => {
                recorder.error(&code);
                let socket = Rc::clone(self);
                spawn_local(async move {
                    sleep(Duration::from_millis(after_ms)).await;
                    if let Some(pending) = socket.pending.borrow().get(&id) {
                        socket.push(pending.text.clone());
                    }
                });
            }
            Ok(ServerFrame::Error(error)) => match error.id.and_then(|id| self.pending.borrow_mut().remove(&id)) {
                Some(pending) => recorder.failure(&format!("{} (frame {})", error.code, type_of(&pending.text))),
                None => recorder.error(&error.code),
            },
            _ => recorder.failure("unreadable frame"),
        }
    }
}

/// Returns a message's text, or `None` for a control frame. The error says why the connection has ended.
fn text_of(message: Option<Result<Message, Error>>) -> Result<Option<Utf8Bytes>, String> {
    match message {
        Some(Ok(Message::Text(text))) => Ok(Some(text)),
        Some(Ok(Message::Close(Some(frame)))) => Err(frame.reason.to_string()),
        Some(Ok(Message::Close(None))) | None => Err("closed".to_owned()),
        Some(Ok(_)) => Ok(None),
        Some(Err(error)) => Err(reason(&error)),
    }
}

/// Returns a frame's type. Nodes write it first, so the rest of the frame is rarely read.
fn type_of(text: &str) -> Cow<'_, str> {
    let rest = text.strip_prefix(r#"{"v":1,"type":""#);
    if let Some((kind, _)) = rest.and_then(|rest| rest.split_once('"')) {
        return kind.into();
    }
    let frame: serde_json::Value = serde_json::from_str(text).unwrap_or_default();
    frame["type"].as_str().unwrap_or_default().to_owned().into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_type_is_found_in_any_position() {
        assert_eq!(type_of(&ServerFrame::Ping {}.to_text()), "ping");
        assert_eq!(
            type_of(r#"{"set":{"type":"no"},"type":"watch_update","v":1}"#),
            "watch_update"
        );
    }
}
