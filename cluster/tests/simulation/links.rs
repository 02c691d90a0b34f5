//! The simulated network. Frames are ordered per connection, with seeded delays and losses.
//!
//! - A frame that is lost or sent over a cut link never arrives. Its call fails at its deadline or when the connection
//!   times out.
//! - A frame on a held link waits until the link is released.
//! - A node whose process crashed refuses connections, and its peers' links close immediately. A node that lost power
//!   just stops responding.
//! - Frames on a broken connection may still arrive late, interleaved with those of the next connection.
//! - Raft requests may be delivered twice, as after a retry. Other frames are never duplicated.

mod transport;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::sync::{broadcast, mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub(super) use self::transport::SimulatedLinks;
use super::oracle::Oracle;
use cluster::transport::{Caller, LinkEvent, NodeId, Purpose, Reply, SharedHandler};

const EVENT_CAPACITY: usize = 1_024;
/// The frame kinds that openraft retries on its own: append, vote, pre-vote, leadership transfer and heartbeat.
const REPEATED_KINDS: std::ops::RangeInclusive<u16> = 1..=5;
/// The frame kind of an AppendEntries request other than a heartbeat or a commit notice.
const APPEND_KIND: u16 = 1;
const USUAL_DELAY_MAX_US: u64 = 3_000;
/// The delay after which a connection that lost a frame times out.
const GIVEN_UP_AFTER: Duration = Duration::from_millis(3_500);

/// How a simulated node responds to connection attempts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ListenerState {
    /// The node is running and accepts connections.
    Open,
    /// The process has crashed, so connections are refused.
    Refuses,
    /// The machine is down, so connection attempts get no response.
    Silent,
}

struct Endpoint {
    handler: SharedHandler,
    incarnation: u64,
    events: broadcast::Sender<LinkEvent>,
    listener_state: ListenerState,
}

struct Frame {
    arrives: Instant,
    kind: u16,
    body: Bytes,
    /// The channel for the reply, or `None` for a one-way frame.
    reply: Option<oneshot::Sender<Bytes>>,
}

/// A simulated connection that carries one kind of traffic from one node to another.
#[derive(Clone)]
struct Connection {
    number: u64,
    frames: mpsc::UnboundedSender<Frame>,
    /// A token that is canceled when the sender learns that the connection is broken.
    broken: CancellationToken,
    /// Whether the connection has lost a frame and will time out.
    is_doomed: bool,
}

/// Identifies a simulated connection by its sender, its receiver and the kind of traffic that it carries.
#[derive(Clone, Copy)]
struct Way {
    from: Caller,
    to: NodeId,
    purpose: Purpose,
}

/// The latency, loss rate and duplication rate of all simulated links.
#[derive(Clone, Copy)]
pub(super) struct Weather {
    pub(super) delay_max_us: u64,
    pub(super) loss: f64,
    /// The probability that a Raft request is delivered twice.
    pub(super) copies: f64,
}

const FAIR: Weather = Weather {
    delay_max_us: USUAL_DELAY_MAX_US,
    loss: 0.0,
    copies: 0.0,
};

/// The number of snapshot frames delivered so far, with the sender and receiver of the latest one.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Pieces {
    pub(super) count: u64,
    pub(super) from: NodeId,
    pub(super) to: NodeId,
}

struct State {
    random: SmallRng,
    endpoints: BTreeMap<NodeId, Endpoint>,
    /// The number of active faults that drop all frames in each `(from, to)` direction.
    cut: BTreeMap<(NodeId, NodeId), u32>,
    held: BTreeMap<(NodeId, NodeId), u32>,
    connections: BTreeMap<(NodeId, NodeId, Purpose), Connection>,
    numbers: u64,
    weather: Weather,
    /// Returns the fixed one-way delay between two nodes.
    distance: fn(NodeId, NodeId) -> Duration,
    /// The bandwidth of each connection for snapshots in bytes per second, if it is limited.
    transfer_rate: Option<u64>,
    transferred_bytes: u64,
    appends: u64,
    /// The `(from, to)` directions in which the next probe is reset.
    reset_probes: BTreeSet<(NodeId, NodeId)>,
}

/// The simulated network between all nodes. Clones share the same state.
#[derive(Clone)]
pub(super) struct Net {
    state: Arc<Mutex<State>>,
    /// Wakes delayed frames when a stalled link resumes.
    let_go: Arc<watch::Sender<()>>,
    pub(super) pieces: Arc<watch::Sender<Pieces>>,
    oracle: Oracle,
}

impl Net {
    pub(super) fn new(seed: u64, oracle: Oracle) -> Self {
        let state = State {
            random: SmallRng::seed_from_u64(seed),
            endpoints: BTreeMap::new(),
            cut: BTreeMap::new(),
            held: BTreeMap::new(),
            connections: BTreeMap::new(),
            numbers: 0,
            weather: FAIR,
            distance: |_, _| Duration::ZERO,
            transfer_rate: None,
            transferred_bytes: 0,
            appends: 0,
            reset_probes: BTreeSet::new(),
        };
        Self {
            state: Arc::new(Mutex::new(state)),
            let_go: Arc::new(watch::channel(()).0),
            pieces: Arc::new(watch::channel(Pieces::default()).0),
            oracle,
        }
    }

    /// Connects a newly started node to the simulated network and returns its transport. Breaks any connections left
    /// from the node's previous process.
    pub(super) fn join(&self, node: NodeId, handler: SharedHandler) -> SimulatedLinks {
        let mut state = self.state.lock();
        let incarnation = state.next_number();
        let events = broadcast::channel(EVENT_CAPACITY).0;
        let endpoint = Endpoint {
            handler,
            incarnation,
            events,
            listener_state: ListenerState::Open,
        };
        state.endpoints.insert(node, endpoint);
        state.forget_connections(|from, to| from == node || to == node);
        SimulatedLinks::new(self.clone(), node, incarnation)
    }

    /// Emits a [`LinkEvent::Up`] for `node` on every peer that can reach it.
    pub(super) fn announce(&self, node: NodeId) {
        let state = self.state.lock();
        let Some(incarnation) = state.endpoints.get(&node).map(|endpoint| endpoint.incarnation) else {
            return;
        };
        for (&peer, endpoint) in &state.endpoints {
            if peer != node && state.reaches(peer, node) {
                let _ = endpoint.events.send(LinkEvent::Up {
                    peer: node,
                    purpose: Purpose::Raft,
                    incarnation,
                });
            }
        }
    }

    /// Detaches a node from the network. If `seen` is true, its process crashed and its peers are notified. Otherwise
    /// its machine went down silently.
    pub(super) fn leave(&self, node: NodeId, seen: bool) {
        let mut state = self.state.lock();
        if let Some(endpoint) = state.endpoints.get_mut(&node) {
            endpoint.listener_state = if seen {
                ListenerState::Refuses
            } else {
                ListenerState::Silent
            };
        }
        if !seen {
            return;
        }
        for (&peer, endpoint) in &state.endpoints {
            if peer != node && !state.cut.contains_key(&(node, peer)) {
                let _ = endpoint.events.send(down(node));
            }
        }
        state.forget_connections(|from, to| from == node || to == node);
    }

    /// Breaks the connections between two nodes, which can reconnect immediately.
    pub(super) fn reset(&self, one: NodeId, other: NodeId) {
        let mut state = self.state.lock();
        for (here, peer) in [(one, other), (other, one)] {
            if let Some(endpoint) = state.endpoints.get(&here) {
                let _ = endpoint.events.send(down(peer));
            }
        }
        state.forget_connections(|from, to| (from, to) == (one, other) || (from, to) == (other, one));
    }

    /// Resets the next probe from `from` to `to`, as a process does that is exiting but still has its listener.
    pub(super) fn reset_next_probe(&self, from: NodeId, to: NodeId) {
        self.state.lock().reset_probes.insert((from, to));
    }

    /// Drops all frames from `from` to `to`. Each call must be undone by one call to [`Self::restore_link`].
    pub(super) fn cut(&self, from: NodeId, to: NodeId) {
        *self.state.lock().cut.entry((from, to)).or_default() += 1;
    }

    pub(super) fn restore_link(&self, from: NodeId, to: NodeId) {
        take_one(&mut self.state.lock().cut, (from, to));
    }

    /// Delays all frames from `from` to `to` until they are released. Each call must be undone by one call to
    /// [`Self::let_go`].
    pub(super) fn hold(&self, from: NodeId, to: NodeId) {
        *self.state.lock().held.entry((from, to)).or_default() += 1;
    }

    pub(super) fn let_go(&self, from: NodeId, to: NodeId) {
        take_one(&mut self.state.lock().held, (from, to));
        self.let_go.send_replace(());
    }

    /// Sets the latency, loss rate and duplication rate of all links.
    pub(super) fn set_weather(&self, weather: Weather) {
        self.state.lock().weather = weather;
    }

    pub(super) fn limit_transfers(&self, bytes_per_second: u64) {
        self.state.lock().transfer_rate = Some(bytes_per_second);
    }

    /// Returns the number of bytes delivered on the connections for snapshots.
    pub(super) fn transferred_bytes(&self) -> u64 {
        self.state.lock().transferred_bytes
    }

    /// Returns the number of delivered frames of [`APPEND_KIND`].
    pub(super) fn appends(&self) -> u64 {
        self.state.lock().appends
    }

    pub(super) fn clear_up(&self) {
        self.set_weather(FAIR);
    }

    pub(super) fn set_distance(&self, distance: fn(NodeId, NodeId) -> Duration) {
        self.state.lock().distance = distance;
    }

    fn delay(&self, from: NodeId, to: NodeId) -> Duration {
        let mut state = self.state.lock();
        let most = state.weather.delay_max_us;
        Duration::from_micros(state.random.random_range(200..=most.max(201))) + (state.distance)(from, to)
    }

    async fn while_held(&self, from: NodeId, to: NodeId) {
        let mut let_go = self.let_go.subscribe();
        while self.state.lock().held.contains_key(&(from, to)) {
            // This cannot fail, because `self` owns the sender.
            let _ = let_go.changed().await;
        }
    }

    /// Returns whether a frame from `from` to `to` is delivered, given random loss and cut links.
    fn passes(&self, from: NodeId, to: NodeId) -> bool {
        let mut state = self.state.lock();
        let loss = state.weather.loss;
        let lost = loss > 0.0 && state.random.random_bool(loss);
        !lost && !state.cut.contains_key(&(from, to))
    }

    fn handler(&self, to: NodeId) -> Option<SharedHandler> {
        let state = self.state.lock();
        let endpoint = state
            .endpoints
            .get(&to)
            .filter(|endpoint| endpoint.listener_state == ListenerState::Open);
        endpoint.map(|endpoint| endpoint.handler.clone())
    }

    /// Returns the current connection between two nodes for `purpose`, creating it if needed.
    fn connection(&self, from: NodeId, to: NodeId, purpose: Purpose) -> Connection {
        let mut state = self.state.lock();
        if let Some(connection) = state.connections.get(&(from, to, purpose)) {
            return connection.clone();
        }
        let number = state.next_number();
        let (frames, queue) = mpsc::unbounded_channel();
        let connection = Connection {
            number,
            frames,
            broken: CancellationToken::new(),
            is_doomed: false,
        };
        state.connections.insert((from, to, purpose), connection.clone());
        let caller = Caller {
            node: from,
            connection: number,
        };
        let way = Way {
            from: caller,
            to,
            purpose,
        };
        tokio::spawn(self.clone().carry(way, queue));
        connection
    }

    /// Simulates a TCP timeout on a connection that lost a frame. The connection breaks after [`GIVEN_UP_AFTER`],
    /// unless it has been replaced by then.
    fn doom(&self, way: Way) {
        let Way { from, to, purpose } = way;
        let key = (from.node, to, purpose);
        let is_new = {
            let mut state = self.state.lock();
            let connection = state.connections.get_mut(&key);
            let connection = connection.filter(|connection| connection.number == from.connection);
            connection.is_some_and(|connection| !std::mem::replace(&mut connection.is_doomed, true))
        };
        if !is_new {
            return;
        }
        let net = self.clone();
        tokio::spawn(async move {
            tokio::time::sleep(GIVEN_UP_AFTER).await;
            let mut state = net.state.lock();
            let is_current = |connection: &Connection| connection.number == from.connection;
            if state.connections.get(&key).is_some_and(is_current)
                && let Some(connection) = state.connections.remove(&key)
            {
                connection.broken.cancel();
                if let Some(endpoint) = state.endpoints.get(&from.node).filter(|_| purpose == Purpose::Raft) {
                    let _ = endpoint.events.send(down(to));
                }
            }
        });
    }

    /// Delivers the frames of one connection in the order in which they were sent.
    async fn carry(self, way: Way, mut frames: mpsc::UnboundedReceiver<Frame>) {
        let Way { from, to, purpose } = way;
        while let Some(frame) = frames.recv().await {
            tokio::time::sleep_until(frame.arrives).await;
            let bytes = frame.body.len() as u64;
            let rate = self.state.lock().transfer_rate;
            if let Some(rate) = rate.filter(|_| purpose == Purpose::Snapshots) {
                tokio::time::sleep(Duration::from_millis(bytes * 1_000 / rate)).await;
            }
            self.while_held(from.node, to).await;
            if !self.passes(from.node, to) {
                self.doom(way);
                if let Some(back) = frame.reply {
                    tokio::spawn(never(back));
                }
                continue;
            }
            if purpose == Purpose::Snapshots {
                self.state.lock().transferred_bytes += bytes;
                self.pieces.send_modify(|pieces| {
                    *pieces = Pieces {
                        count: pieces.count + 1,
                        from: from.node,
                        to,
                    }
                });
            }
            let Some(handler) = self.handler(to) else {
                continue;
            };
            self.state.lock().appends += u64::from(frame.kind == APPEND_KIND);
            self.copy_now_and_then(from, to, purpose, &frame);
            match frame.reply {
                None => handler.on_send(from, purpose, frame.kind, frame.body),
                Some(back) => {
                    let (reply, answered) = oneshot::channel();
                    let reply = Reply::new(|body| drop(body.map(|body| reply.send(body))));
                    handler.on_call(from, purpose, frame.kind, frame.body, reply);
                    tokio::spawn(self.clone().carry_back(way, answered, back));
                }
            }
        }
    }

    /// Randomly delivers a delayed duplicate of a Raft request on a new connection, and discards the reply.
    fn copy_now_and_then(&self, from: Caller, to: NodeId, purpose: Purpose, frame: &Frame) {
        if purpose != Purpose::Raft || !REPEATED_KINDS.contains(&frame.kind) {
            return;
        }
        let (connection, late_ms) = {
            let mut state = self.state.lock();
            let copies = state.weather.copies;
            if copies == 0.0 || !state.random.random_bool(copies) {
                return;
            }
            (state.next_number(), state.random.random_range(1..400))
        };
        let caller = Caller { connection, ..from };
        let (net, kind, body) = (self.clone(), frame.kind, frame.body.clone());
        tokio::spawn(async move {
            tokio::time::sleep(Duration::from_millis(late_ms)).await;
            net.while_held(caller.node, to).await;
            if let Some(handler) = net.handler(to).filter(|_| net.passes(caller.node, to)) {
                net.oracle.fired("frame repeated");
                handler.on_call(caller, purpose, kind, body, Reply::new(drop));
            }
        });
    }

    async fn carry_back(self, way: Way, answered: oneshot::Receiver<Bytes>, back: oneshot::Sender<Bytes>) {
        let (from, to) = (way.to, way.from.node);
        let answered = answered.await;
        tokio::time::sleep(self.delay(from, to)).await;
        self.while_held(from, to).await;
        let lives = self.handler(from).is_some();
        match answered {
            Ok(body) if lives && self.passes(from, to) => drop(back.send(body)),
            // The handler dropped the call, so fail it without waiting for the deadline.
            Err(_) if lives => drop(back),
            _ => {
                self.doom(way);
                never(back).await;
            }
        }
    }
}

fn down(peer: NodeId) -> LinkEvent {
    LinkEvent::Down {
        peer,
        purpose: Purpose::Raft,
        goodbye: false,
    }
}

fn take_one(counts: &mut BTreeMap<(NodeId, NodeId), u32>, way: (NodeId, NodeId)) {
    if let Some(count) = counts.get_mut(&way) {
        *count -= 1;
        if *count == 0 {
            counts.remove(&way);
        }
    }
}

/// Simulates a call that never gets a reply, by keeping its reply channel open until the caller gives up.
async fn never(back: oneshot::Sender<Bytes>) {
    let mut back = back;
    back.closed().await;
}

impl State {
    fn next_number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    /// Returns whether two nodes can connect. They cannot if a fault drops or delays their frames in either direction.
    fn reaches(&self, from: NodeId, to: NodeId) -> bool {
        let stopped = |way| self.cut.contains_key(&way) || self.held.contains_key(&way);
        !stopped((from, to)) && !stopped((to, from))
    }

    fn is_current(&self, node: NodeId, incarnation: u64) -> bool {
        self.endpoints.get(&node).is_some_and(|endpoint| {
            endpoint.incarnation == incarnation && endpoint.listener_state == ListenerState::Open
        })
    }

    /// Breaks the connections selected by `which`, failing their pending calls.
    fn forget_connections(&mut self, which: impl Fn(NodeId, NodeId) -> bool) {
        let broken = self.connections.extract_if(.., |(from, to, _), _| which(*from, *to));
        broken.for_each(|(_, connection)| connection.broken.cancel());
    }
}
