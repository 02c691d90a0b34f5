//! An outbound connection to one peer for one kind of traffic. It carries this node's calls and their replies, and
//! reconnects automatically.
//!
//! ```text
//!   down(reason) ──connect──► up ──error, timeout, goodbye──► down ──backoff──► …
//! ```

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use foldhash::HashMap;
use futures::FutureExt;
use futures::future::BoxFuture;
use metrics::{counter, histogram};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::sync::{broadcast, oneshot};
use tokio::time::{Instant, sleep, timeout, timeout_at};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::connection::{ConnectError, Connection, Identity, LinkTimeouts, byte_counter, dial, reason};
use super::frame::{Frame, FrameReader, FrameType, HelloError};
use super::outbox::{NotQueued, Outbox};
use crate::limits::{FRAME_MAX_BYTES, LINK_CALLS_MAX, LINK_QUEUE, LINK_QUEUE_BYTES};
use crate::simulation::next_seed;
use crate::ticks::ticks;
use crate::transport::{CallError, LinkEvent, NodeId, PeerAddress, Purpose};

/// The upper bound on a call's timeout. Longer timeouts are clamped to this value.
const DEADLINE_MAX: Duration = Duration::from_secs(86_400);

type Answer = oneshot::Sender<Result<Bytes, CallError>>;

enum State {
    Down(CallError),
    Up(Up),
}

struct Up {
    outbox: Arc<Outbox>,
    open: HashMap<u64, Answer>,
    /// Whether a frame has been queued since the last liveness check.
    has_queued: bool,
    /// The cluster ID that the peer sent in its handshake.
    cluster: Option<[u8; 16]>,
    /// Closes the current connection when canceled. The link then reconnects.
    cut: CancellationToken,
}

/// The reason an outbound connection ended.
enum End {
    Goodbye,
    Broken(String),
    /// The local node removed the peer or is shutting down.
    Release,
}

/// An outbound connection to one peer for one kind of traffic. It reconnects automatically.
pub(super) struct Link {
    peer: NodeId,
    purpose: Purpose,
    address: PeerAddress,
    next_call: std::sync::atomic::AtomicU64,
    state: Mutex<State>,
    /// Shuts the link down permanently when canceled.
    pub(super) release: CancellationToken,
}

/// Returns the metric that counts failed attempts to connect to `peer`. It is initialized to 0 when the link is
/// created, so that alerts can detect the first increase.
fn connect_failures(peer: NodeId, purpose: Purpose) -> metrics::Counter {
    counter!("kaiwa_link_connect_failures_total", "peer" => peer.to_string(), "purpose" => purpose.name())
}

/// A guard that removes a call from the link's pending calls when the caller stops waiting.
struct Forget {
    link: Arc<Link>,
    call: u64,
}

impl Drop for Forget {
    fn drop(&mut self) {
        if let State::Up(up) = &mut *self.link.state.lock() {
            up.open.remove(&self.call);
        }
    }
}

impl Link {
    pub(super) fn new(peer: NodeId, purpose: Purpose, address: PeerAddress, release: CancellationToken) -> Arc<Self> {
        let state = Mutex::new(State::Down(CallError::Unreachable(peer, "connecting".into())));
        connect_failures(peer, purpose).increment(0);
        Arc::new(Self {
            peer,
            purpose,
            address,
            next_call: 1.into(),
            state,
            release,
        })
    }

    pub(super) fn address(&self) -> &PeerAddress {
        &self.address
    }

    /// Queues a call immediately and returns a future that waits up to `deadline` for the reply.
    pub(super) fn call(
        self: &Arc<Self>,
        kind: u16,
        body: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        let peer = self.peer;
        let deadline = Instant::now() + deadline.min(DEADLINE_MAX);
        let call = self.next_call.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
        let (answer, answered) = oneshot::channel();
        if let Err(error) = self.queue(
            Frame {
                frame_type: FrameType::Call,
                kind,
                call,
                body,
            },
            Some(answer),
        ) {
            return std::future::ready(Err(error)).boxed();
        }
        let forget = Forget {
            link: Arc::clone(self),
            call,
        };
        async move {
            let _forget = forget;
            match timeout_at(deadline, answered).await {
                Ok(Ok(result)) => result,
                Ok(Err(_)) => Err(CallError::OutcomeUnknown(peer, "the connection was closed".into())),
                Err(_) => Err(CallError::OutcomeUnknown(peer, "the request timed out".into())),
            }
        }
        .boxed()
    }

    /// Queues a one-way frame, which gets no reply.
    pub(super) fn send(&self, kind: u16, body: Bytes) -> Result<(), CallError> {
        self.queue(
            Frame {
                frame_type: FrameType::Send,
                kind,
                call: 0,
                body,
            },
            None,
        )
    }

    fn queue(&self, frame: Frame, answer: Option<Answer>) -> Result<(), CallError> {
        let peer = self.peer;
        if frame.body.len() > FRAME_MAX_BYTES {
            let reason = format!(
                "a frame of {} bytes is too large (the limit is {FRAME_MAX_BYTES} bytes)",
                frame.body.len()
            );
            return Err(CallError::Unreachable(peer, reason));
        }
        // One lock covers the queue and the pending calls, so frames are sent in order and a disconnect fails every
        // call.
        let mut state = self.state.lock();
        let up = match &mut *state {
            State::Down(error) => return Err(error.clone()),
            State::Up(up) => up,
        };
        if answer.is_some() && up.open.len() >= LINK_CALLS_MAX {
            return Err(CallError::Busy(peer));
        }
        let call = frame.call;
        up.outbox.push(frame).map_err(|error| match error {
            NotQueued::Full => CallError::Busy(peer),
            NotQueued::Closed => CallError::Unreachable(peer, "the connection is closing".into()),
        })?;
        up.has_queued = true;
        if let Some(answer) = answer {
            up.open.insert(call, answer);
        }
        Ok(())
    }

    /// Returns what the link has carried since the previous call. `has_received` is whether any data has arrived.
    fn take_traffic(&self, has_received: bool) -> Traffic {
        let State::Up(up) = &mut *self.state.lock() else {
            return Traffic::Idle;
        };
        match std::mem::take(&mut up.has_queued) {
            true if has_received => Traffic::TwoWay,
            false if up.open.is_empty() => Traffic::Idle,
            _ => Traffic::Unconfirmed,
        }
    }

    fn go_up(&self, connection: &Connection, cut: CancellationToken) -> Arc<Outbox> {
        let outbox = Arc::new(Outbox::new(LINK_QUEUE, LINK_QUEUE_BYTES));
        let cluster = connection.peer.cluster;
        *self.state.lock() = State::Up(Up {
            outbox: Arc::clone(&outbox),
            open: HashMap::default(),
            has_queued: false,
            cluster,
            cut,
        });
        outbox
    }

    fn go_down(&self, error: CallError, why: &str) {
        let before = std::mem::replace(&mut *self.state.lock(), State::Down(error));
        if let State::Up(up) = before {
            up.outbox.discard();
            // Fail the calls in order, to keep simulation runs deterministic.
            let mut open: Vec<_> = up.open.into_iter().collect();
            open.sort_unstable_by_key(|(call, _)| *call);
            for (_, answer) in open {
                let _ = answer.send(Err(CallError::OutcomeUnknown(self.peer, why.to_owned())));
            }
        }
    }

    fn settle(&self, call: u64, result: Result<Bytes, CallError>) {
        let answer = match &mut *self.state.lock() {
            State::Up(up) => up.open.remove(&call),
            State::Down(_) => None,
        };
        // There is no entry if the caller has stopped waiting.
        if let Some(answer) = answer {
            let _ = answer.send(result);
        }
    }

    /// Closes the current connection if the peer's cluster ID conflicts with the local node's.
    pub(super) fn disconnect_if_foreign(&self, identity: &Identity) {
        if let State::Up(up) = &*self.state.lock()
            && !identity.same_cluster(up.cluster)
        {
            up.cut.cancel();
        }
    }

    /// Keeps the link connected until `release` is canceled, reconnecting with jittered exponential backoff.
    pub(super) async fn run(
        self: Arc<Self>,
        identity: Arc<Identity>,
        times: LinkTimeouts,
        events: broadcast::Sender<LinkEvent>,
    ) {
        let release = self.release.clone();
        let mut backoff = times.backoff_min;
        let mut random = SmallRng::seed_from_u64(next_seed());
        loop {
            let dialled = tokio::select! {
                dialled = dial(&identity, &times, self.peer, &self.address, self.purpose as u8) => dialled,
                () = release.cancelled() => break,
            };
            match dialled {
                Ok(connection) => {
                    let since = Instant::now();
                    if !self.live(connection, &times, &events).await {
                        break;
                    }
                    if since.elapsed() >= times.backoff_max {
                        backoff = times.backoff_min;
                        continue;
                    }
                }
                Err(error) => self.not_connected(&error, &events),
            }
            let pause = backoff.mul_f64(random.random_range(0.75..1.0));
            backoff = (backoff * 2).min(times.backoff_max);
            tokio::select! {
                () = sleep(pause) => {}
                () = release.cancelled() => break,
            }
        }
        self.go_down(
            CallError::Unreachable(self.peer, "not a known peer".into()),
            "this node closed the connection",
        );
    }

    /// Serves one established connection until it ends, emitting an `Up` event before and a `Down` event after. Returns
    /// `false` if the link was shut down and must not reconnect.
    async fn live(
        self: &Arc<Self>,
        connection: Connection,
        times: &LinkTimeouts,
        events: &broadcast::Sender<LinkEvent>,
    ) -> bool {
        let (peer, purpose) = (self.peer, self.purpose);
        let incarnation = connection.peer.incarnation;
        let cut = CancellationToken::new();
        let outbox = self.go_up(&connection, cut.clone());
        tracing::info!(%peer, purpose = purpose.name(), "connected to a peer");
        let _ = events.send(LinkEvent::Up {
            peer,
            purpose,
            incarnation,
        });
        let (goodbye, why) = match self.drive(connection, &outbox, &cut, times).await {
            End::Release => return false,
            End::Goodbye => (true, "the peer is shutting down".to_owned()),
            End::Broken(why) => (false, why),
        };
        self.go_down(CallError::Unreachable(peer, why.clone()), &why);
        tracing::info!(%peer, purpose = purpose.name(), goodbye, why, "lost the connection to a peer");
        let _ = events.send(LinkEvent::Down { peer, purpose, goodbye });
        true
    }

    fn not_connected(&self, error: &ConnectError, events: &broadcast::Sender<LinkEvent>) {
        let peer = self.peer;
        let refused = matches!(error, ConnectError::ConnectionRefused);
        let why = error.to_string();
        let now = match error {
            ConnectError::ConnectionRefused => CallError::Refused(peer),
            ConnectError::Hello(HelloError::Format { .. }) => CallError::Incompatible(peer, why.clone()),
            _ => CallError::Unreachable(peer, why.clone()),
        };
        let before = std::mem::replace(&mut *self.state.lock(), State::Down(now.clone()));
        connect_failures(peer, self.purpose).increment(1);
        // Report only when the error changes, not on every attempt.
        if matches!(&before, State::Down(before) if *before == now) {
            return;
        }
        if matches!(now, CallError::Incompatible(..)) {
            tracing::error!(%peer, purpose = self.purpose.name(), why, "the peer runs an incompatible build");
        } else {
            tracing::info!(%peer, purpose = self.purpose.name(), why, "cannot connect to a peer");
        }
        if refused {
            let _ = events.send(LinkEvent::Refused { peer });
        }
    }

    async fn drive(
        &self,
        connection: Connection,
        outbox: &Arc<Outbox>,
        cut: &CancellationToken,
        times: &LinkTimeouts,
    ) -> End {
        let Connection { mut reader, writer, .. } = connection;
        let (received, written) = (byte_counter(self.purpose, "in"), byte_counter(self.purpose, "out"));
        let queue = Arc::clone(outbox);
        let mut write =
            AbortOnDropHandle::new(crate::task::spawn(async move { queue.write_to(writer, written).await }));
        let mut writing = true;
        let mut pings = Pings::new(self.peer);
        let (mut tick, mut silent_ticks) = (ticks(times.tick), 0);
        let (mut foreign, mut released) = (pin!(cut.cancelled()), pin!(self.release.cancelled()));
        loop {
            tokio::select! {
                read = reader.fill() => match read {
                    Ok(0) => return End::Broken("the peer closed the connection".into()),
                    Err(error) => return End::Broken(error.to_string()),
                    Ok(bytes) => {
                        silent_ticks = 0;
                        received.increment(bytes as u64);
                        if let Some(end) = self.take_frames(&mut reader, &mut pings) {
                            return end;
                        }
                    }
                },
                _ = tick.tick() => {
                    silent_ticks += 1;
                    if silent_ticks > times.silent_ticks || !writing {
                        return End::Broken("the peer stopped responding".into());
                    }
                    pings.tick(outbox, self.take_traffic(silent_ticks == 1));
                }
                // A `Goodbye` frame may still be in flight, so keep reading until the next tick.
                _ = &mut write, if writing => writing = false,
                () = &mut foreign => return End::Broken("the nodes belong to different clusters".into()),
                () = &mut released => {
                    outbox.close_with(Frame::control(FrameType::Goodbye, 0, Bytes::new()));
                    let until_closed = async { while !matches!(reader.read_frame().await, Ok(None) | Err(_)) {} };
                    let _ = timeout(times.farewell, until_closed).await;
                    return End::Release;
                }
            }
        }
    }

    /// Processes every complete frame in the read buffer. Returns `Some` if the connection must end.
    fn take_frames<R: tokio::io::AsyncRead + Unpin>(
        &self,
        reader: &mut FrameReader<R>,
        pings: &mut Pings,
    ) -> Option<End> {
        let peer = self.peer;
        loop {
            let frame = match reader.next_frame() {
                Ok(Some(frame)) => frame,
                Ok(None) => return None,
                Err(error) => return Some(End::Broken(error.to_string())),
            };
            match frame.frame_type {
                FrameType::Reply => self.settle(frame.call, Ok(frame.body)),
                FrameType::Failed => self.settle(frame.call, Err(CallError::OutcomeUnknown(peer, reason(&frame)))),
                FrameType::Busy => self.settle(frame.call, Err(CallError::Busy(peer))),
                FrameType::Pong => pings.pong(frame.call),
                FrameType::Goodbye => return Some(End::Goodbye),
                FrameType::Refused => {
                    return Some(End::Broken(format!(
                        "the peer rejected the connection: {}",
                        reason(&frame)
                    )));
                }
                FrameType::Hello | FrameType::Call | FrameType::Send | FrameType::Ping => {
                    return Some(End::Broken(format!(
                        "received an unexpected {:?} frame",
                        frame.frame_type
                    )));
                }
            }
        }
    }
}

/// What a link has carried between two liveness checks.
#[derive(Clone, Copy)]
enum Traffic {
    /// Data in both directions, which tells each side as much as a ping and its pong.
    TwoWay,
    /// Frames without a response, or a call is pending.
    Unconfirmed,
    /// No frames and no pending call. Pings are then rarer, so a stall closes the connection up to one check sooner.
    Idle,
}

/// Sends periodic pings to the peer and records their round-trip time.
struct Pings {
    sent: u64,
    sent_at: Instant,
    /// The number of liveness checks since the last ping or two-way traffic.
    quiet_ticks: u32,
    seconds: metrics::Histogram,
}

impl Pings {
    fn new(peer: NodeId) -> Self {
        let seconds = histogram!("kaiwa_raft_peer_rtt_seconds", "peer" => peer.to_string());
        Self {
            sent: 0,
            sent_at: Instant::now(),
            // The first ping is due at once.
            quiet_ticks: u32::MAX,
            seconds,
        }
    }

    fn tick(&mut self, outbox: &Outbox, traffic: Traffic) {
        self.quiet_ticks = self.quiet_ticks.saturating_add(1);
        match traffic {
            // The traffic may be as old as the previous check.
            Traffic::TwoWay => self.quiet_ticks = 1,
            Traffic::Unconfirmed if self.quiet_ticks < 2 => {}
            Traffic::Idle if self.quiet_ticks < 3 => {}
            Traffic::Unconfirmed | Traffic::Idle => {
                self.quiet_ticks = 0;
                self.sent += 1;
                self.sent_at = Instant::now();
                outbox.push_urgent(Frame::control(FrameType::Ping, self.sent, Bytes::new()));
            }
        }
    }

    fn pong(&self, number: u64) {
        if number == self.sent {
            self.seconds.record(self.sent_at.elapsed().as_secs_f64());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn pings_fill_only_the_gaps_in_two_way_traffic() {
        let address: PeerAddress = std::net::SocketAddr::from(([127, 0, 0, 1], 1)).into();
        let link = Link::new(NodeId(2), Purpose::Commands, address, CancellationToken::new());
        let outbox = Arc::new(Outbox::new(LINK_QUEUE, LINK_QUEUE_BYTES));
        *link.state.lock() = State::Up(Up {
            outbox: Arc::clone(&outbox),
            open: HashMap::default(),
            has_queued: false,
            cluster: None,
            cut: CancellationToken::new(),
        });
        let mut pings = Pings::new(NodeId(2));
        let mut pings_of_six_ticks = |sends: bool, receives: bool| {
            let before = pings.sent;
            for _ in 0..6 {
                if sends {
                    link.send(1, Bytes::new()).unwrap();
                }
                pings.tick(&outbox, link.take_traffic(receives));
            }
            pings.sent - before
        };
        assert_eq!(pings_of_six_ticks(false, false), 2, "idle");
        assert_eq!(pings_of_six_ticks(true, true), 0, "two-way traffic");
        assert_eq!(pings_of_six_ticks(true, false), 3, "one-way frames");
        let _pending = link.call(1, Bytes::new(), DEADLINE_MAX);
        assert_eq!(pings_of_six_ticks(false, false), 3, "a slow call");
        assert_eq!(pings_of_six_ticks(false, true), 3, "the peer receives nothing else");
    }
}
