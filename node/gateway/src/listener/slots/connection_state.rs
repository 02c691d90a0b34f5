//! What is known of one connection: what it is doing, since when, and whether it must go.
//!
//! Its task, its stream and the list of places share it. Everything is written by the connection's own task, apart from `cut`.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, AtomicUsize};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::ConnectionSlots;

/// Nothing waits for its reader.
const NOTHING_BUFFERED: u64 = u64::MAX;

/// A request's head is awaited, from the first connect or from its first byte on.
const HEAD: u8 = 0;
/// A request is being answered.
const BUSY: u8 = 1;
/// An answer is given, and no further request has begun. So is a WebSocket that has not greeted.
const IDLE: u8 = 2;
/// It has said who it is: the gateway has the deadlines.
const SETTLED: u8 = 3;

/// How long each step may take.
#[derive(Clone, Copy, Debug)]
pub(in crate::listener) struct ConnectionDeadlines {
    pub(in crate::listener) head: Duration,
    pub(in crate::listener) idle: Duration,
    pub(in crate::listener) write: Duration,
}

/// One connection.
pub(in crate::listener) struct ConnectionState {
    slots: Arc<ConnectionSlots>,
    began: Instant,
    doing: AtomicU8,
    /// Milliseconds after `began`.
    since: AtomicU64,
    unread: AtomicUsize,
    /// Since when nothing of it could be written, or [`NOTHING_BUFFERED`].
    unread_since: AtomicU64,
    cut: AtomicBool,
    task: AtomicWaker,
    /// Among whose connections it is counted. Written with all places locked.
    pub(in crate::listener) counted: Mutex<Option<IpAddr>>,
    /// Where it is in the list of those who may be asked to go. Written with that list locked.
    pub(in crate::listener) listed_at: AtomicUsize,
    /// Where it is among the answers that wait for their readers, if it is. Written with those locked.
    pub(in crate::listener) unread_at: AtomicU64,
}

impl ConnectionState {
    pub(in crate::listener) fn new(slots: Arc<ConnectionSlots>) -> Self {
        Self {
            slots,
            began: Instant::now(),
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

    /// Bytes came.
    pub(in crate::listener) fn on_bytes_received(&self) {
        if self.doing.load(Relaxed) == IDLE {
            self.begins(HEAD);
        }
    }

    /// A request's head is there.
    pub(in crate::listener) fn on_request(&self) {
        self.doing.store(BUSY, Relaxed);
    }

    /// Its answer is ready to be written.
    pub(in crate::listener) fn on_response(&self) {
        self.begins(IDLE);
    }

    pub(in crate::listener) fn is_settled(&self) -> bool {
        self.doing.load(Relaxed) == SETTLED
    }

    /// `bytes` wait for their reader; tells how many did before. When they are fewer, some were taken, and the rest has the whole
    /// time again.
    pub(in crate::listener) fn set_buffered_bytes(&self, bytes: usize) -> usize {
        let before = self.unread.swap(bytes, Relaxed);
        if bytes == 0 {
            self.unread_since.store(NOTHING_BUFFERED, Relaxed);
            // What comes next has the whole time.
            self.since.store(self.now(), Relaxed);
        } else if before != bytes {
            self.unread_since.store(self.now(), Relaxed);
        }
        before
    }

    pub(in crate::listener) fn unread(&self) -> usize {
        self.unread.load(Relaxed)
    }

    /// When it has taken too long, and over what.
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

    /// Since when it has been waited for, if it is: for a request, or for reading its answer. Who goes already is not.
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

    /// It must go.
    pub(in crate::listener) fn cut(&self) {
        self.cut.store(true, Relaxed);
        self.task.wake();
    }

    pub(in crate::listener) fn is_evicted(&self) -> bool {
        self.cut.load(Relaxed)
    }

    /// Waits for that.
    pub(in crate::listener) async fn evicted(&self) {
        let cut = |context: &mut Context<'_>| match self.poll_evicted(context) {
            true => Poll::Ready(()),
            false => Poll::Pending,
        };
        std::future::poll_fn(cut).await;
    }

    /// The same, for one who is about to wait: it is woken when it must go.
    pub(in crate::listener) fn poll_evicted(&self, context: &Context<'_>) -> bool {
        self.task.register(context.waker());
        self.is_evicted()
    }
}

/// Who asks, in the extensions of every request.
#[derive(Clone)]
pub struct ClientInfo(Arc<ConnectionState>);

impl ClientInfo {
    pub(in crate::listener) fn new(conn_state: &Arc<ConnectionState>) -> Self {
        Self(Arc::clone(conn_state))
    }

    /// Among whose connections it is counted: an IPv6 address stands for its network.
    pub fn address(&self) -> Option<IpAddr> {
        *self.0.counted.lock()
    }

    /// It has said who it is, and somebody else watches over it from now on.
    pub fn settled(&self) {
        let Self(conn_state) = self;
        conn_state.doing.store(SETTLED, Relaxed);
        conn_state.slots.settle(conn_state);
        conn_state.slots.set_buffered_bytes(conn_state, 0);
    }
}
