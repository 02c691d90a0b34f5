//! Tracks the state that determines when an HTTP connection times out or can be evicted.
//!
//! The state is shared by the connection's task, its stream and the listener's connection table. Only the connection's
//! own task writes the phase and timestamps.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize};
use std::task::{Context, Poll};
use std::time::Duration;

use engine::http::body_budget::{BodyCharge, FREE_BYTES};
use futures::task::AtomicWaker;
use parking_lot::Mutex;
use routing::ids::TenantId;
use tokio::time::Instant;

use super::ConnectionSlots;

/// The size of the header of a client's ping or pong, with its mask (RFC 6455, section 5.2).
const CONTROL_HEADER_BYTES: usize = 6;
/// The size of an incomplete message from which it is read in turns, and the bytes that each turn allows.
const PACED_FROM_BYTES: usize = 64 << 10;
const TURN_BYTES: usize = 16 << 10;
/// The time between two turns on one listener, which makes 8 MiB per second.
const TURN_INTERVAL: Duration = Duration::from_millis(2);
/// The value of `unread_since` when no response is buffered.
const NOTHING_BUFFERED: u64 = u64::MAX;

/// The connection is waiting for request headers. This phase starts when the client connects, or when the first byte of
/// a later request arrives.
const HEAD: u8 = 0;
/// The connection is waiting for a request handler to return.
const BUSY: u8 = 1;
/// The connection is idle between a response and the next request. A WebSocket also stays in this phase until it
/// authenticates.
const IDLE: u8 = 2;
/// The phase of an authenticated WebSocket, which enforces its own timeouts.
const SETTLED: u8 = 3;

/// The timeouts for reading headers, idling between requests and writing a response.
#[derive(Clone, Copy, Debug)]
pub(in crate::listener) struct ConnectionDeadlines {
    pub(in crate::listener) head: Duration,
    pub(in crate::listener) idle: Duration,
    pub(in crate::listener) write: Duration,
}

/// The phase, timestamps and eviction flag of one connection.
pub(in crate::listener) struct ConnectionState {
    slots: Arc<ConnectionSlots>,
    began: Instant,
    /// The charge for the read buffer, which stays as large as the largest headers or WebSocket message so far.
    buffer: Mutex<Option<BodyCharge>>,
    /// The bytes received of headers or of a WebSocket message that is not complete.
    incomplete: AtomicUsize,
    doing: AtomicU8,
    /// The start of the current phase, in milliseconds after `began`.
    since: AtomicU64,
    unread: AtomicUsize,
    /// The time when writing the response last made progress, in milliseconds after `began`. It is [`NOTHING_BUFFERED`]
    /// if no response is pending.
    unread_since: AtomicU64,
    cut: AtomicBool,
    task: AtomicWaker,
    /// The client address that this connection is counted under for the per-address limit. Written only while the
    /// listener's connection table is locked.
    pub(in crate::listener) counted: Mutex<Option<IpAddr>>,
    /// The index in the list of evictable connections, or `usize::MAX` if unlisted. Written only while the listener's
    /// connection table is locked.
    pub(in crate::listener) listed_at: AtomicUsize,
    /// The connection's key in the map of unread responses. Written only while that map is locked.
    pub(in crate::listener) unread_at: AtomicU64,
}

impl ConnectionState {
    pub(in crate::listener) fn new(slots: Arc<ConnectionSlots>) -> Self {
        Self {
            slots,
            began: Instant::now(),
            buffer: Mutex::new(None),
            incomplete: AtomicUsize::new(0),
            doing: AtomicU8::new(HEAD),
            since: AtomicU64::new(0),
            unread: AtomicUsize::new(0),
            unread_since: AtomicU64::new(NOTHING_BUFFERED),
            cut: AtomicBool::new(false),
            task: AtomicWaker::new(),
            counted: Mutex::new(None),
            listed_at: AtomicUsize::new(usize::MAX),
            unread_at: AtomicU64::new(0),
        }
    }

    fn now(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    fn begins(&self, doing: u8) {
        self.since.store(self.now(), Relaxed);
        self.doing.store(doing, Relaxed);
    }

    /// Counts `bytes` unless they belong to a body, and starts the header timeout if the connection was idle.
    ///
    /// Returns the time before which the connection must read no more, if it is receiving a large message. Such messages
    /// take turns, because reading them at once would delay the other sockets of their threads.
    pub(in crate::listener) fn on_bytes_received(&self, bytes: usize) -> Option<Instant> {
        match self.doing.load(Relaxed) {
            BUSY => return None,
            IDLE => self.begins(HEAD),
            _ => {}
        }
        let before = self.incomplete.fetch_add(bytes, Relaxed);
        let after = before + bytes;
        if after <= PACED_FROM_BYTES || before / TURN_BYTES == after / TURN_BYTES {
            return None;
        }
        let (mut last_turn, now) = (self.slots.last_turn.lock(), Instant::now());
        let turn = last_turn.map_or(now, |last| now.max(last + TURN_INTERVAL));
        *last_turn = Some(turn);
        Some(turn)
    }

    /// Sets the charge for the read buffer, or `None` if it is free.
    pub(in crate::listener) fn charge_to(&self, buffer: Option<BodyCharge>) {
        *self.buffer.lock() = buffer;
    }

    /// Charges for the incomplete headers or message before more is read. Returns `false` if the budget refuses them.
    pub(in crate::listener) fn try_charge_buffer(&self) -> bool {
        let bytes = self.incomplete.load(Relaxed);
        bytes <= FREE_BYTES || self.buffer.lock().as_ref().is_none_or(|charge| charge.try_reach(bytes))
    }

    /// Records that a request's headers are complete.
    pub(in crate::listener) fn on_request(&self) {
        self.doing.store(BUSY, Relaxed);
        self.incomplete.store(0, Relaxed);
    }

    /// Records that the handler has returned a response.
    pub(in crate::listener) fn on_response(&self) {
        self.begins(IDLE);
    }

    pub(in crate::listener) fn is_settled(&self) -> bool {
        self.doing.load(Relaxed) == SETTLED
    }

    /// Records the number of unread response bytes and returns the previous number. Any change restarts the write
    /// timeout.
    pub(in crate::listener) fn set_buffered_bytes(&self, bytes: usize) -> usize {
        let before = self.unread.swap(bytes, Relaxed);
        if bytes == 0 {
            self.unread_since.store(NOTHING_BUFFERED, Relaxed);
            // The next phase gets its full timeout.
            self.since.store(self.now(), Relaxed);
        } else if before != bytes {
            self.unread_since.store(self.now(), Relaxed);
        }
        before
    }

    pub(in crate::listener) fn unread(&self) -> usize {
        self.unread.load(Relaxed)
    }

    /// Returns the connection's current deadline and the reason to report in metrics if it expires, or `None` if no
    /// timeout applies.
    pub(in crate::listener) fn due(&self, deadlines: &ConnectionDeadlines) -> Option<(Instant, &'static str)> {
        let at = |since, most| self.began + Duration::from_millis(since) + most;
        let unread_since = self.unread_since.load(Relaxed);
        if unread_since != NOTHING_BUFFERED {
            return Some((at(unread_since, deadlines.write), "write_timeout"));
        }
        let since = self.since.load(Relaxed);
        match self.doing.load(Relaxed) {
            HEAD => Some((at(since, deadlines.head), "header_timeout")),
            IDLE => Some((at(since, deadlines.idle), "idle")),
            _ => None,
        }
    }

    /// Returns when the listener began waiting for the client to send a request or read a response. Returns `None` if
    /// it is not waiting or the connection is already evicted.
    pub(in crate::listener) fn idle_since(&self) -> Option<Instant> {
        let unread_since = self.unread_since.load(Relaxed);
        let since = match self.doing.load(Relaxed) {
            _ if self.is_evicted() => return None,
            _ if unread_since != NOTHING_BUFFERED => unread_since,
            HEAD | IDLE => self.since.load(Relaxed),
            _ => return None,
        };
        Some(self.began + Duration::from_millis(since))
    }

    /// Marks the connection as evicted and wakes its task.
    pub(in crate::listener) fn cut(&self) {
        self.cut.store(true, Relaxed);
        self.task.wake();
    }

    pub(in crate::listener) fn is_evicted(&self) -> bool {
        self.cut.load(Relaxed)
    }

    /// Waits until the connection is evicted.
    pub(in crate::listener) async fn evicted(&self) {
        let cut = |context: &mut Context<'_>| match self.poll_evicted(context) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        };
        std::future::poll_fn(cut).await;
    }

    /// Returns whether the connection is evicted, and registers the task to be woken on eviction.
    pub(in crate::listener) fn poll_evicted(&self, context: &Context<'_>) -> bool {
        self.task.register(context.waker());
        self.is_evicted()
    }
}

/// A handle to the client's connection, which the listener adds to the extensions of every request.
#[derive(Clone)]
pub struct ClientInfo(Arc<ConnectionState>);

impl ClientInfo {
    pub(in crate::listener) fn new(conn_state: &Arc<ConnectionState>) -> Self {
        Self(Arc::clone(conn_state))
    }

    /// Counts a connection that outlives its requests toward the listener's limits, until the result is dropped. The
    /// error names the exceeded limit.
    pub(crate) fn reserve(&self, client: IpAddr) -> Result<Box<dyn Send>, &'static str> {
        let slot = self.0.slots.take(Some(client))?;
        Self::new(slot.conn_state()).settled();
        Ok(Box::new(slot))
    }

    /// Charges the WebSocket's frames to `tenant` instead of its address. See [`BodyCharge::assign_to_tenant`].
    pub(crate) fn assign_to_tenant(&self, tenant: TenantId) {
        if let Some(charge) = &*self.0.buffer.lock() {
            charge.move_to_tenant(tenant);
        }
    }

    /// Records that a WebSocket message is complete.
    pub(crate) fn on_message(&self) {
        self.0.incomplete.store(0, Relaxed);
    }

    /// Records a complete ping or pong, which may have interrupted a message.
    pub(crate) fn on_control_frame(&self, payload_bytes: usize) {
        let incomplete = &self.0.incomplete;
        let rest = incomplete
            .load(Relaxed)
            .saturating_sub(CONTROL_HEADER_BYTES + payload_bytes);
        incomplete.store(rest, Relaxed);
    }

    /// Marks the connection as authenticated. The listener no longer evicts it or applies timeouts, so the caller must
    /// enforce its own.
    pub fn settled(&self) {
        let Self(conn_state) = self;
        conn_state.doing.store(SETTLED, Relaxed);
        conn_state.slots.settle(conn_state);
        conn_state.slots.set_buffered_bytes(conn_state, 0);
    }
}
