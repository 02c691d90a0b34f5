//! Counts connections, in total and per address, and evicts idle ones when the listener is full.

pub(super) mod connection_state;

use std::collections::hash_map::Entry;
use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use parking_lot::Mutex;
use runtime::metrics;
use tokio::time::Instant;

use self::connection_state::ConnectionState;
use super::ListenerLimits;

/// The number of connections to examine when choosing one to evict. Scanning all connections would be too slow on an
/// overloaded listener.
const EVICTION_CANDIDATES: usize = 16;

/// Tracks a listener's open connections and unread response bytes, and enforces the limits on both.
pub(super) struct ConnectionSlots {
    name: &'static str,
    most: u64,
    per_address: Option<u64>,
    unread_most: usize,
    unread: Mutex<BufferedResponses>,
    taken: Mutex<SlotTable>,
    /// The latest turn that a connection has taken to read more of a large message.
    last_turn: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct SlotTable {
    all: u64,
    addresses: HashMap<IpAddr, u64>,
    /// The connections that may be evicted: HTTP connections and WebSockets that have not authenticated.
    unauthenticated: Vec<Arc<ConnectionState>>,
    /// The index in `unauthenticated` at which the next eviction sample starts.
    next: usize,
}

/// The responses that clients have not yet read.
#[derive(Default)]
struct BufferedResponses {
    /// The total size of the responses that clients have not yet read, in bytes.
    bytes: usize,
    /// The connections with a stalled response, oldest first, each with its number of unread bytes. A partial read does
    /// not change the order, so a client cannot hold memory indefinitely by reading slowly.
    answers: BTreeMap<u64, (Arc<ConnectionState>, usize)>,
    /// A counter that generates increasing keys for `answers`.
    count: u64,
}

/// A guard that counts one connection toward the listener's limits until it is dropped.
pub(super) struct ConnectionSlot {
    slots: Arc<ConnectionSlots>,
    conn_state: Arc<ConnectionState>,
}

impl ConnectionSlots {
    pub(super) fn new(limits: &ListenerLimits) -> Arc<Self> {
        Arc::new(Self {
            name: limits.name,
            most: limits.connections,
            per_address: limits.per_address,
            unread_most: limits.max_buffered_response_bytes,
            unread: Mutex::default(),
            taken: Mutex::default(),
            last_turn: Mutex::default(),
        })
    }

    /// Counts a new connection toward the listener's limits, evicting an idle connection if the listener is full. The
    /// error names the exceeded limit.
    ///
    /// If `from` is `None`, the per-address limit applies only after a call to [`Self::count`].
    pub(super) fn take(self: &Arc<Self>, from: Option<IpAddr>) -> Result<ConnectionSlot, &'static str> {
        let conn_state = Arc::new(ConnectionState::new(Arc::clone(self)));
        let mut taken = self.taken.lock();
        if let Some(address) = from {
            taken.count(&conn_state, address, self.per_address)?;
        }
        if taken.all >= self.most && !taken.evict_oldest() {
            taken.release_address(&conn_state);
            return Err("connections");
        }
        taken.all += 1;
        taken.list(&conn_state);
        drop(taken);
        metrics::accepted_connections(self.name, 1.0);
        Ok(ConnectionSlot {
            slots: Arc::clone(self),
            conn_state,
        })
    }

    /// Counts a connection toward the connection limit of the client `address`. If that limit is reached, returns its
    /// name as the error.
    pub(super) fn count(&self, conn_state: &ConnectionState, address: IpAddr) -> Result<(), &'static str> {
        self.taken.lock().count(conn_state, address, self.per_address)
    }

    /// Evicts an idle connection to free a file descriptor.
    pub(super) fn evict_idle(&self) {
        self.taken.lock().evict_oldest();
    }

    /// Exempts an authenticated connection from eviction.
    pub(super) fn settle(&self, conn_state: &Arc<ConnectionState>) {
        self.taken.lock().unlist(conn_state);
    }

    /// Records how many bytes of a connection's response the client has not yet read. If the total over all connections
    /// exceeds the limit, evicts the connections whose responses have waited longest.
    pub(super) fn set_buffered_bytes(&self, conn_state: &Arc<ConnectionState>, bytes: usize) {
        if conn_state.set_buffered_bytes(bytes) != bytes {
            let mut unread = self.unread.lock();
            unread.note(conn_state, bytes);
            unread.shrink(self.unread_most);
        }
    }
}

impl BufferedResponses {
    fn note(&mut self, conn_state: &Arc<ConnectionState>, bytes: usize) {
        let mut at = conn_state.unread_at.load(Relaxed);
        let before = self.answers.remove(&at);
        self.bytes -= before.as_ref().map_or(0, |(_, bytes)| *bytes);
        if bytes == 0 || conn_state.is_evicted() {
            return;
        }
        if before.is_none() {
            self.count += 1;
            at = self.count;
            conn_state.unread_at.store(at, Relaxed);
        }
        self.bytes += bytes;
        self.answers.insert(at, (Arc::clone(conn_state), bytes));
    }

    fn shrink(&mut self, most: usize) {
        while self.bytes > most
            && let Some((_, (conn_state, bytes))) = self.answers.pop_first()
        {
            self.bytes -= bytes;
            conn_state.cut();
        }
    }
}

impl SlotTable {
    fn count(&mut self, conn_state: &ConnectionState, address: IpAddr, most: Option<u64>) -> Result<(), &'static str> {
        let address = address_key(address);
        let from_there = self.addresses.get(&address).copied().unwrap_or(0);
        if most.is_some_and(|most| from_there >= most) {
            return Err("connections_per_address");
        }
        self.release_address(conn_state);
        *self.addresses.entry(address).or_default() += 1;
        *conn_state.counted.lock() = Some(address);
        Ok(())
    }

    /// Stops counting a connection toward the connection limit of its address.
    fn release_address(&mut self, conn_state: &ConnectionState) {
        let Some(address) = conn_state.counted.lock().take() else {
            return;
        };
        if let Entry::Occupied(mut count) = self.addresses.entry(address) {
            *count.get_mut() -= 1;
            if *count.get() == 0 {
                count.remove();
            }
        }
    }

    fn list(&mut self, conn_state: &Arc<ConnectionState>) {
        conn_state.listed_at.store(self.unauthenticated.len(), Relaxed);
        self.unauthenticated.push(Arc::clone(conn_state));
    }

    fn unlist(&mut self, conn_state: &Arc<ConnectionState>) {
        let at = conn_state.listed_at.swap(usize::MAX, Relaxed);
        if at < self.unauthenticated.len() {
            self.unauthenticated.swap_remove(at);
            if let Some(moved) = self.unauthenticated.get(at) {
                moved.listed_at.store(at, Relaxed);
            }
        }
    }

    /// Examines a sample of the connections and evicts the one that has been idle longest. Returns `false` if none of
    /// them is idle.
    fn evict_oldest(&mut self) -> bool {
        let count = self.unauthenticated.len();
        let looked_at = (0..count.min(EVICTION_CANDIDATES)).map(|step| (self.next + step) % count);
        let longest = looked_at
            .filter_map(|at| Some((self.unauthenticated[at].idle_since()?, at)))
            .min()
            .map(|(_, at)| Arc::clone(&self.unauthenticated[at]));
        self.next = (self.next + EVICTION_CANDIDATES) % count.max(1);
        if let Some(conn_state) = &longest {
            self.unlist(conn_state);
            conn_state.cut();
        }
        longest.is_some()
    }
}

impl ConnectionSlot {
    pub(super) fn conn_state(&self) -> &Arc<ConnectionState> {
        &self.conn_state
    }

    /// Records how many bytes of this connection's response the client has not yet read. See
    /// [`ConnectionSlots::set_buffered_bytes`].
    pub(super) fn set_buffered_bytes(&self, bytes: usize) {
        self.slots.set_buffered_bytes(&self.conn_state, bytes);
    }
}

impl Drop for ConnectionSlot {
    fn drop(&mut self) {
        self.slots.unread.lock().note(&self.conn_state, 0);
        let mut taken = self.slots.taken.lock();
        taken.all -= 1;
        taken.release_address(&self.conn_state);
        taken.unlist(&self.conn_state);
        drop(taken);
        metrics::accepted_connections(self.slots.name, -1.0);
    }
}

/// Returns the key for the per-address limit. IPv6 addresses are truncated to /64, because one client usually controls
/// the whole network.
fn address_key(address: IpAddr) -> IpAddr {
    match address.to_canonical() {
        IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() & !u128::from(u64::MAX)).into(),
        address => address,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn large_messages_take_turns_and_others_never_wait() {
        let slots = ConnectionSlots::new(&ListenerLimits::default());
        let [first, second, small, body] = [(); 4].map(|()| ConnectionState::new(Arc::clone(&slots)));
        let now = Instant::now();
        let wait_ms = |turn: Option<Instant>| turn.map(|at| (at - now).as_millis());
        for state in [&first, &second] {
            assert_eq!(state.on_bytes_received(64 << 10), None);
        }
        let waits = [&first, &second, &first].map(|state| wait_ms(state.on_bytes_received(16 << 10)));
        assert_eq!(waits, [Some(0), Some(2), Some(4)]);
        assert_eq!(first.on_bytes_received(512), None);
        assert_eq!(small.on_bytes_received(40 << 10), None);
        body.on_request();
        assert_eq!(body.on_bytes_received(1 << 20), None);
    }

    #[test]
    fn ipv6_network_counts_as_one_address() {
        let counted = |address: &str| address_key(address.parse().unwrap());
        assert_eq!(counted("2001:db8:1:2:3:4:5:6"), counted("2001:db8:1:2::1"));
        assert_ne!(counted("2001:db8:1:2::1"), counted("2001:db8:1:3::1"));
        assert_eq!(counted("::ffff:192.0.2.7"), counted("192.0.2.7"));
        assert_ne!(counted("192.0.2.7"), counted("192.0.2.8"));
    }
}
