//! A stand-in for a WebSocket that is fed by HTTP requests.
//!
//! A [`Pipe`] counts the frames in both directions. A request names its position in the count, so lost, repeated and
//! reordered requests neither drop nor duplicate a frame. The connection's task holds the [`PipeSocket`].

use std::collections::VecDeque;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::extract::ws::{Message, Utf8Bytes};
use futures::task::AtomicWaker;
use futures::{Sink, Stream};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

/// The size of unacknowledged frames at which a pipe stops accepting more, like a full TCP send buffer.
pub(super) const WINDOW_BYTES: usize = 128 << 10;
/// How long a client's frames wait for the connection to read the previous ones.
const SEND_WAIT: Duration = Duration::from_secs(3);
/// Limits the requests that the rate limit for frames does not see, such as repeated polls.
const REQUESTS_PER_SECOND_MAX: u32 = 500;

/// Consecutive frames for a client.
#[derive(Debug, Serialize, Deserialize)]
pub struct Batch {
    /// The number of frames that the connection has sent, including these.
    pub(super) cursor: u64,
    pub(super) frames: Vec<String>,
    /// The close code and reason, if no more frames follow.
    pub(super) closed: Option<(u16, String)>,
}

/// The reason that a request had no effect.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Refusal {
    /// The connection has ended or never existed, or its node is unreachable.
    Gone,
    /// The request skips frames, or a later request has replaced it.
    OutOfSequence,
    /// The client must slow down.
    Busy,
}

#[derive(Default)]
struct State {
    inbound: VecDeque<Message>,
    /// The number of frames accepted from the client, without `hello`.
    accepted: u64,
    /// The frames that the client has not acknowledged.
    outbound: VecDeque<Utf8Bytes>,
    outbound_bytes: usize,
    /// The number of frames before `outbound`.
    acknowledged: u64,
    /// The only request that may wait for frames.
    reader: u64,
    closed: Option<(u16, String)>,
    /// Whether the client has closed the connection, or has received its last batch.
    client_left: bool,
    socket_dropped: bool,
    /// The start of the current second, and the number of requests in it.
    requests: Option<(Instant, u32)>,
}

impl State {
    fn sent(&self) -> u64 {
        self.acknowledged + self.outbound.len() as u64
    }

    /// Returns the index in `outbound` of the frame after `cursor`.
    fn index_of(&self, cursor: u64) -> Result<usize, Refusal> {
        if (self.acknowledged..=self.sent()).contains(&cursor) {
            Ok((cursor - self.acknowledged) as usize)
        } else {
            Err(Refusal::OutOfSequence)
        }
    }

    fn count_request(&mut self) -> Result<(), Refusal> {
        let current = self
            .requests
            .filter(|(start, _)| start.elapsed() < Duration::from_secs(1));
        let (start, count) = current.unwrap_or_else(|| (Instant::now(), 0));
        if count >= REQUESTS_PER_SECOND_MAX {
            return Err(Refusal::Busy);
        }
        self.requests = Some((start, count + 1));
        Ok(())
    }
}

/// The frames in transit between a client's requests and its connection.
#[derive(Default)]
pub(super) struct Pipe {
    state: Mutex<State>,
    /// Wakes the requests.
    changed: Notify,
    readable: AtomicWaker,
    writable: AtomicWaker,
}

impl Pipe {
    /// Creates a pipe whose first inbound frame is `hello`. Its reader is 0.
    pub(super) fn new(hello: &str) -> Arc<Self> {
        let pipe = Self::default();
        pipe.state.lock().inbound.push_back(Message::Text(hello.into()));
        Arc::new(pipe)
    }

    /// Accepts the client's `frames`, which follow `offset` earlier ones. Skips those that it already has.
    pub(super) async fn send(&self, offset: u64, frames: Vec<String>, close: bool) -> Result<(), Refusal> {
        self.state.lock().count_request()?;
        self.wait(SEND_WAIT, |state| close || state.inbound.is_empty()).await;
        let mut state = self.state.lock();
        if state.socket_dropped || state.client_left {
            return Err(Refusal::Gone);
        }
        if !close && !state.inbound.is_empty() {
            return Err(Refusal::Busy);
        }
        let known = state.accepted.checked_sub(offset).ok_or(Refusal::OutOfSequence)?;
        for frame in frames.into_iter().skip(known as usize) {
            state.inbound.push_back(Message::Text(frame.into()));
            state.accepted += 1;
        }
        if close {
            state.inbound.push_back(Message::Close(None));
            state.client_left = true;
        }
        self.readable.wake();
        Ok(())
    }

    /// Discards the frames up to `cursor`, and replaces any waiting request with `reader`.
    pub(super) fn acknowledge(&self, reader: u64, cursor: u64) -> Result<(), Refusal> {
        let mut state = self.state.lock();
        state.count_request()?;
        let count = state.index_of(cursor)?;
        let bytes: usize = state.outbound.drain(..count).map(|frame| frame.len()).sum();
        state.outbound_bytes -= bytes;
        state.acknowledged = cursor;
        state.reader = reader;
        self.writable.wake();
        self.changed.notify_waiters();
        Ok(())
    }

    /// Returns the frames after `cursor`. If there are none, waits up to `wait` for one.
    pub(super) async fn receive(&self, reader: u64, cursor: u64, wait: Duration) -> Result<Batch, Refusal> {
        let has_news = |state: &State| state.sent() > cursor || state.closed.is_some() || state.reader != reader;
        self.wait(wait, has_news).await;
        let mut state = self.state.lock();
        if state.reader != reader {
            return Err(Refusal::OutOfSequence);
        }
        if state.closed.is_some() {
            state.client_left = true;
            self.readable.wake();
        } else if state.socket_dropped {
            return Err(Refusal::Gone);
        }
        let frames = state.outbound.iter().skip(state.index_of(cursor)?);
        let frames: Vec<String> = frames.map(|frame| frame.as_str().to_owned()).collect();
        Ok(Batch {
            cursor: state.sent(),
            frames,
            closed: state.closed.clone(),
        })
    }

    /// Waits until `is_ready` holds, the connection ends or `limit` has passed.
    async fn wait(&self, limit: Duration, is_ready: impl Fn(&State) -> bool + Send + Sync) {
        let is_over = || {
            let state = self.state.lock();
            state.socket_dropped || is_ready(&state)
        };
        let _ = timeout(limit, async {
            loop {
                let changed = self.changed.notified();
                if is_over() {
                    return;
                }
                changed.await;
            }
        })
        .await;
    }
}

/// The connection's end of a [`Pipe`], with the interface of a WebSocket.
pub(super) struct PipeSocket {
    pipe: Arc<Pipe>,
    _guard: Box<dyn Send>,
}

impl PipeSocket {
    /// Creates the socket. `guard` is dropped when the connection ends.
    pub(super) fn new(pipe: Arc<Pipe>, guard: impl Send + 'static) -> Self {
        Self {
            pipe,
            _guard: Box::new(guard),
        }
    }
}

impl Drop for PipeSocket {
    fn drop(&mut self) {
        self.pipe.state.lock().socket_dropped = true;
        self.pipe.changed.notify_waiters();
    }
}

impl Stream for PipeSocket {
    type Item = Result<Message, axum::Error>;

    fn poll_next(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.pipe.readable.register(context.waker());
        let mut state = self.pipe.state.lock();
        let message = state.inbound.pop_front();
        if message.is_none() && !state.client_left {
            return Poll::Pending;
        }
        if state.inbound.is_empty() {
            self.pipe.changed.notify_waiters();
        }
        Poll::Ready(message.map(Ok))
    }
}

impl Sink<Message> for PipeSocket {
    type Error = axum::Error;

    fn poll_ready(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        self.pipe.writable.register(context.waker());
        if self.pipe.state.lock().outbound_bytes < WINDOW_BYTES {
            return Poll::Ready(Ok(()));
        }
        Poll::Pending
    }

    fn start_send(self: Pin<&mut Self>, message: Message) -> Result<(), Self::Error> {
        let mut state = self.pipe.state.lock();
        match message {
            Message::Text(frame) => {
                state.outbound_bytes += frame.len();
                state.outbound.push_back(frame);
            }
            Message::Close(frame) => state.closed = frame.map(|frame| (frame.code, frame.reason.as_str().to_owned())),
            // These connections use JSON heartbeats, and no connection sends binary frames.
            Message::Ping(_) | Message::Pong(_) | Message::Binary(_) => {}
        }
        self.pipe.changed.notify_waiters();
        Ok(())
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }

    fn poll_close(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<Result<(), Self::Error>> {
        Poll::Ready(Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt, StreamExt};

    use super::*;

    #[tokio::test]
    async fn frames_wait_until_the_connection_has_read_the_previous_ones() {
        let pipe = Pipe::new("hello");
        let mut socket = PipeSocket::new(Arc::clone(&pipe), ());
        let mut send = pipe.send(0, vec!["next".to_owned()], false).boxed();
        assert!(send.as_mut().now_or_never().is_none());
        assert_eq!(socket.next().await.unwrap().unwrap(), Message::Text("hello".into()));
        assert_eq!(send.await, Ok(()));
        assert_eq!(socket.next().await.unwrap().unwrap(), Message::Text("next".into()));
    }

    #[tokio::test]
    async fn only_the_newest_request_waits_for_frames() {
        let pipe = Pipe::new("hello");
        let mut old = pipe.receive(0, 0, Duration::from_secs(60)).boxed();
        assert!(old.as_mut().now_or_never().is_none());
        pipe.acknowledge(1, 0).unwrap();
        assert_eq!(old.now_or_never().unwrap().unwrap_err(), Refusal::OutOfSequence);
    }

    #[tokio::test]
    async fn repeated_polls_are_limited() {
        let pipe = Pipe::new("hello");
        let refusal = (0..100_000).find_map(|reader| pipe.acknowledge(reader, 0).err());
        assert_eq!(refusal, Some(Refusal::Busy));
    }
}
