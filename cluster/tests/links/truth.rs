//! The test oracle, which compares what the transport reports with the actual state of the simulation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use cluster::transport::{CallError, Caller, NodeId, Purpose};
use parking_lot::Mutex;

/// How long a link may keep reporting a refused connection after the peer restarts. Covers the maximum backoff, a
/// handshake and a margin.
const REMEMBERED: Duration = Duration::from_millis(3_500);
const TICK: Duration = Duration::from_millis(2);
pub(super) const PORT: u16 = 7_000;

/// The results of a run: invariant violations, a hash of all events, and event counts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) violations: Vec<String>,
    pub(super) trace: u64,
    counts: BTreeMap<&'static str, u64>,
}

impl Seen {
    pub(super) fn add(&mut self, other: &Self) {
        for (what, count) in &other.counts {
            *self.counts.entry(what).or_default() += count;
        }
    }

    pub(super) fn count(&self, what: &str) -> u64 {
        self.counts.get(what).copied().unwrap_or(0)
    }
}

#[derive(Default)]
struct Life {
    incarnation: u64,
    is_dead: bool,
    deaths: u64,
    last_dead: Duration,
    stops: bool,
}

#[derive(Default)]
struct State {
    seen: Seen,
    now: Duration,
    lives: BTreeMap<u64, Life>,
    /// The number of the last frame received on each connection.
    last: BTreeMap<(u64, Caller, u8), u64>,
    received: BTreeSet<(u64, u64)>,
    /// The time of the last successful call, by caller and callee.
    answered: BTreeMap<(u64, u64), Duration>,
    stops: bool,
}

/// The oracle that records events and checks the transport's invariants. Clones share the same state.
#[derive(Clone)]
pub(super) struct Truth(Arc<Mutex<State>>);

impl State {
    fn note(&mut self, what: &'static str, words: &[u64]) {
        *self.seen.counts.entry(what).or_default() += 1;
        let now = self.now.as_micros() as u64;
        for &word in [now, what.len() as u64].iter().chain(words) {
            self.seen.trace = (self.seen.trace ^ word).wrapping_mul(0x0100_0000_01b3).rotate_left(23);
        }
    }

    fn demand(&mut self, holds: bool, reason: impl FnOnce() -> String) {
        if !holds && self.seen.violations.len() < 20 {
            let at = format!("{} ms: {}", self.now.as_millis(), reason());
            self.seen.violations.push(at);
        }
    }

    fn was_recently_dead(&self, node: u64) -> bool {
        self.lives
            .get(&node)
            .is_none_or(|life| life.is_dead || life.stops || life.deaths > 0 && self.now <= life.last_dead + REMEMBERED)
            || self.now < REMEMBERED
    }
}

/// Returns the node that has `address`. turmoil assigns addresses in the order in which hosts are created.
fn node_at(address: SocketAddr) -> u64 {
    match address.ip() {
        std::net::IpAddr::V4(ip) => u64::from(ip.octets()[3]),
        std::net::IpAddr::V6(_) => 0,
    }
}

impl Truth {
    pub(super) fn new() -> Self {
        Self(Arc::default())
    }

    pub(super) fn now(&self, now: Duration) {
        self.0.lock().now = now;
    }

    pub(super) fn fired(&self, fault: &'static str) {
        self.0.lock().note(fault, &[]);
    }

    pub(super) fn dies(&self, node: u64) {
        let life = &mut *self.0.lock();
        let now = life.now;
        let life = life.lives.entry(node).or_default();
        (life.is_dead, life.deaths, life.last_dead) = (true, life.deaths + 1, now);
    }

    pub(super) fn lives(&self, node: u64) {
        let state = &mut *self.0.lock();
        let now = state.now;
        let life = state.lives.entry(node).or_default();
        (life.is_dead, life.last_dead) = (false, now);
    }

    /// Records that a node's process started. Returns a number that identifies this run of the process (its
    /// incarnation).
    pub(super) fn begins(&self, node: u64) -> u64 {
        let mut state = self.0.lock();
        let life = state.lives.entry(node).or_default();
        life.incarnation += 1;
        node * 1_000 + life.incarnation
    }

    pub(super) fn deaths_at(&self, address: SocketAddr) -> u64 {
        let state = self.0.lock();
        state.lives.get(&node_at(address)).map_or(0, |life| life.deaths)
    }

    pub(super) fn lived_since(&self, address: SocketAddr, deaths: u64) -> bool {
        let state = self.0.lock();
        let life = state.lives.get(&node_at(address));
        life.is_some_and(|life| !life.is_dead && !life.stops && life.deaths == deaths && life.incarnation > 0)
    }

    /// Records that a node received a frame, and checks that the frame is in order and not a duplicate. `at` is the
    /// receiver's node ID.
    pub(super) fn record_received(&self, at: u64, from: Caller, purpose: Purpose, number: u64) {
        let state = &mut *self.0.lock();
        state.note("came", &[at, from.node.0, number]);
        let before = state.last.insert((at, from, purpose as u8), number).unwrap_or(0);
        state.demand(number > before, || {
            format!("node {at}: frame {number} of {from:?} arrived after frame {before}")
        });
        let is_new = state.received.insert((from.node.0, number));
        state.demand(is_new, || {
            format!("node {at}: frame {number} of {from:?} arrived twice")
        });
    }

    /// Records the result of a call and checks it. The call must end by its deadline, a reply must echo the request,
    /// and only a recently stopped peer may refuse the connection.
    pub(super) fn ended(
        &self,
        from: u64,
        to: u64,
        sent: &[u8],
        result: Result<&[u8], &CallError>,
        took: Duration,
        deadline: Duration,
    ) {
        let state = &mut *self.0.lock();
        state.demand(took <= deadline + TICK, || {
            format!("a call from node {from} took {took:?}, but its deadline was {deadline:?}")
        });
        let what = match result {
            Ok(reply) => {
                state.demand(reply == sent, || {
                    format!("node {from} received the reply to a different call")
                });
                let now = state.now;
                state.answered.insert((from, to), now);
                "answered"
            }
            Err(CallError::Refused(NodeId(peer))) => {
                let was_dead = state.was_recently_dead(*peer);
                state.demand(was_dead, || {
                    format!("node {from}: node {peer} reportedly refused the connection, but it is running")
                });
                "refused"
            }
            Err(CallError::Unreachable(..) | CallError::Incompatible(..)) => "unreachable",
            Err(CallError::OutcomeUnknown(..)) => "unknown",
            Err(CallError::Busy(_)) => "busy",
        };
        state.note(what, &[from, to, took.as_micros() as u64]);
    }

    pub(super) fn link_up(&self, at: u64, peer: u64, incarnation: u64) {
        let state = &mut *self.0.lock();
        state.note("up", &[at, peer, incarnation]);
        let newest = state.lives.get(&peer).map_or(0, |life| life.incarnation);
        state.demand((1..=newest).contains(&(incarnation - peer * 1_000)), || {
            format!("node {at} connected to incarnation {incarnation} of node {peer}, which never existed")
        });
    }

    pub(super) fn link_down(&self, at: u64, peer: u64, goodbye: bool) {
        let state = &mut *self.0.lock();
        state.note(if goodbye { "goodbye" } else { "down" }, &[at, peer]);
        let stops = state.lives.get(&peer).is_some_and(|life| life.stops);
        state.demand(!goodbye || stops, || {
            format!("node {at} received a goodbye from node {peer}, which did not stop")
        });
    }

    pub(super) fn refused(&self, at: u64, peer: u64) {
        let state = &mut *self.0.lock();
        state.note("reported gone", &[at, peer]);
        let was_dead = state.was_recently_dead(peer);
        state.demand(was_dead, || {
            format!("node {at} reported node {peer} as dead, but it is running")
        });
    }

    /// Checks that a link's send queue stayed within its limit during a burst of frames. `taken` is the number of
    /// frames queued, and `most` is the limit.
    pub(super) fn flooded(&self, from: u64, taken: usize, most: usize) {
        let state = &mut *self.0.lock();
        state.note("flooded", &[from, taken as u64]);
        state.demand(taken <= most, || {
            format!("node {from}: a link queued {taken} frames, but the limit is {most}")
        });
    }

    pub(super) fn busy(&self) {
        self.0.lock().note("busy", &[]);
    }

    /// Checks that every node received a reply from every other node within `window` before `now`.
    pub(super) fn demand_service(&self, window: Duration, now: Duration) {
        let state = &mut *self.0.lock();
        for from in super::NODES {
            for to in super::NODES.into_iter().filter(|&to| to != from) {
                let last = state.answered.get(&(from, to)).copied();
                state.demand(last.is_some_and(|last| last + window >= now), || {
                    format!("node {from} has had no reply from node {to} since {last:?}")
                });
            }
        }
    }

    /// Tells all nodes to shut down gracefully.
    pub(super) fn stop(&self) {
        self.0.lock().stops = true;
    }

    pub(super) fn is_to_stop(&self, node: u64) -> bool {
        let mut state = self.0.lock();
        let stops = state.stops;
        state.lives.entry(node).or_default().stops |= stops;
        stops
    }

    pub(super) fn seen(&self) -> Seen {
        self.0.lock().seen.clone()
    }
}
