//! Accepts connections from other nodes, passes their frames to the handler and sends back the replies.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use bytes::Bytes;
use metrics::counter;
use parking_lot::Mutex;
use tokio::io::AsyncRead;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use super::connection::{ConnectError, Connection, Identity, LinkTimeouts, accept, byte_counter, refusal};
use super::frame::{Frame, FrameReader, FrameType, HelloError, PURPOSE_PROBE, purpose_from_u8};
use super::handshakes::Handshakes;
use super::outbox::{NotQueued, Outbox};
use super::sockets::{Listener, Socket};
use crate::limits::{FRAME_MAX_BYTES, INBOUND_MAX, LINK_CALLS_MAX, LINK_CALLS_MAX_BYTES, LINK_QUEUE_BYTES};
use crate::task::TaskTracker;
use crate::ticks::ticks;
use crate::transport::{Caller, NodeId, Purpose, Reply, SharedHandler};

/// The delay before retrying a failed `accept`, for example when the process has run out of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(50);

struct Open {
    connection: u64,
    cluster: Option<[u8; 16]>,
    cut: CancellationToken,
}

/// The state shared by the listener and all inbound connections.
pub(super) struct Inbound {
    pub identity: Arc<Identity>,
    pub times: LinkTimeouts,
    pub handler: SharedHandler,
    pub stop: CancellationToken,
    pub tasks: TaskTracker,
    pub handshakes: Arc<Handshakes>,
    next_connection: AtomicU64,
    open: Mutex<BTreeMap<(NodeId, Purpose), Open>>,
    pub connections: AtomicUsize,
}

/// The reason an inbound connection ended.
enum End {
    Closed,
    Broken(String),
    Stopped,
}

impl Inbound {
    pub(super) fn new(
        identity: Arc<Identity>,
        times: LinkTimeouts,
        handler: SharedHandler,
        stop: CancellationToken,
        tasks: TaskTracker,
    ) -> Self {
        Self {
            identity,
            times,
            handler,
            stop,
            tasks,
            handshakes: Arc::default(),
            next_connection: 1.into(),
            open: Mutex::default(),
            connections: 0.into(),
        }
    }

    /// Accepts connections until the transport stops, and then releases the port.
    pub(super) async fn listen(self: Arc<Self>, listener: Box<dyn Listener>) {
        let mut failing = false;
        loop {
            let accepted = tokio::select! {
                accepted = listener.accept() => accepted,
                () = self.stop.cancelled() => return,
            };
            let (tcp, from) = match accepted {
                Ok(accepted) => {
                    failing = false;
                    accepted
                }
                Err(error) => {
                    if !std::mem::replace(&mut failing, true) {
                        tracing::warn!(%error, "failed to accept a peer connection; retrying");
                    }
                    tokio::time::sleep(ACCEPT_PAUSE).await;
                    continue;
                }
            };
            let (handshake, crowded) = self.handshakes.begin(from.ip());
            if crowded {
                refused("handshakes");
            }
            let inbound = Arc::clone(&self);
            self.tasks.spawn(async move {
                let connection = tokio::select! {
                    connection = inbound.greet(tcp, from) => connection,
                    () = inbound.stop.cancelled() => None,
                    () = handshake.release.cancelled() => None,
                };
                drop(handshake);
                if let Some((connection, purpose)) = connection {
                    inbound.serve(connection, purpose).await;
                }
            });
        }
    }

    async fn greet(&self, tcp: Box<dyn Socket>, from: SocketAddr) -> Option<(Connection, Purpose)> {
        let accepted = accept(&self.identity, &self.times, tcp).await;
        if let Ok(connection) = &accepted {
            self.handshakes.seen(NodeId(connection.peer.node), from.ip());
        }
        match accepted {
            Ok(connection) if connection.peer.purpose == PURPOSE_PROBE => None,
            Ok(connection) => purpose_from_u8(connection.peer.purpose).map(|purpose| (connection, purpose)),
            Err(error) => {
                match &error {
                    // These errors need an operator's attention. Others, such as junk from a port scanner, do not.
                    ConnectError::OtherCluster
                    | ConnectError::Certificate(_)
                    | ConnectError::NotAdmitted(_)
                    | ConnectError::Hello(HelloError::Format { .. }) => {
                        tracing::warn!(%from, %error, "rejected a peer connection");
                    }
                    _ => tracing::debug!(%from, %error, "rejected a peer connection"),
                }
                refused(match error {
                    ConnectError::OtherCluster => "cluster",
                    ConnectError::NotAdmitted(_) => "member",
                    ConnectError::Certificate(_) | ConnectError::Tls(_) => "tls",
                    ConnectError::Deadline => "deadline",
                    _ => "hello",
                });
                None
            }
        }
    }

    async fn serve(&self, connection: Connection, purpose: Purpose) {
        let Connection {
            mut reader,
            writer,
            peer,
        } = connection;
        let cut = CancellationToken::new();
        let Some(registered) = self.register(NodeId(peer.node), purpose, peer.cluster, cut.clone()) else {
            refused("connections");
            return;
        };
        let serving = Serving::new(self, registered.caller, purpose);
        let (queue, written) = (Arc::clone(&serving.calls), byte_counter(purpose, "out"));
        let mut write = AbortOnDropHandle::new(crate::task::spawn(async move {
            queue.outbox.write_to(writer, written).await
        }));
        let end = serving.run(&mut reader, &mut write, &cut).await;
        if let End::Broken(why) = end {
            tracing::info!(peer = %peer.node, purpose = purpose.name(), why, "closing an inbound peer connection");
            serving.calls.outbox.close_with(refusal(&why));
            // The writer may have finished already, and a finished task must not be polled again.
            if !write.is_finished() {
                let _ = timeout(self.times.farewell, &mut write).await;
            }
        }
    }

    /// Registers an inbound connection and closes any older one with the same node and purpose. Returns `None` if
    /// [`INBOUND_MAX`] connections are already open.
    fn register(
        &self,
        node: NodeId,
        purpose: Purpose,
        cluster: Option<[u8; 16]>,
        cut: CancellationToken,
    ) -> Option<Registered<'_>> {
        if self.connections.fetch_add(1, Ordering::Relaxed) >= INBOUND_MAX {
            self.connections.fetch_sub(1, Ordering::Relaxed);
            return None;
        }
        let connection = self.next_connection.fetch_add(1, Ordering::Relaxed);
        let older = self.open.lock().insert(
            (node, purpose),
            Open {
                connection,
                cluster,
                cut,
            },
        );
        if let Some(older) = older {
            older.cut.cancel();
        }
        Some(Registered {
            inbound: self,
            caller: Caller { node, connection },
            purpose,
        })
    }

    /// Closes connections from nodes that belong to a different cluster or are no longer allowed to connect.
    pub(super) fn disconnect_foreign(&self) {
        for ((node, _), open) in &*self.open.lock() {
            if !self.identity.same_cluster(open.cluster) || !self.identity.admits(*node) {
                open.cut.cancel();
            }
        }
    }
}

/// A guard for a registered inbound connection. Dropping it unregisters the connection and notifies the handler.
struct Registered<'a> {
    inbound: &'a Inbound,
    caller: Caller,
    purpose: Purpose,
}

impl Drop for Registered<'_> {
    fn drop(&mut self) {
        let key = (self.caller.node, self.purpose);
        let mut open = self.inbound.open.lock();
        if open
            .get(&key)
            .is_some_and(|open| open.connection == self.caller.connection)
        {
            open.remove(&key);
        }
        drop(open);
        self.inbound.connections.fetch_sub(1, Ordering::Relaxed);
    }
}

/// The calls of an inbound connection that the handler has not answered yet, and the queue for their replies.
struct Calls {
    outbox: Outbox,
    count: AtomicUsize,
    /// The total size of the requests, in bytes.
    bytes: AtomicUsize,
    /// Set when a reply did not fit in the queue.
    has_overflowed: AtomicBool,
}

impl Calls {
    fn answer(&self, call: u64, bytes: usize, answer: Option<Bytes>) {
        self.count.fetch_sub(1, Ordering::Relaxed);
        self.bytes.fetch_sub(bytes, Ordering::Relaxed);
        self.reply(match answer {
            Some(body) if body.len() <= FRAME_MAX_BYTES => Frame::control(FrameType::Reply, call, body),
            Some(body) => Frame::control(
                FrameType::Failed,
                call,
                format!("a reply of {} bytes is too large to send", body.len()),
            ),
            None => Frame::control(
                FrameType::Failed,
                call,
                "the handler dropped the request without replying",
            ),
        });
    }

    fn reply(&self, frame: Frame) {
        if self.outbox.push(frame) == Err(NotQueued::Full) {
            self.has_overflowed.store(true, Ordering::Relaxed);
        }
    }
}

/// The state of an established inbound connection.
struct Serving<'a> {
    inbound: &'a Inbound,
    caller: Caller,
    purpose: Purpose,
    calls: Arc<Calls>,
}

impl Drop for Serving<'_> {
    fn drop(&mut self) {
        // Late replies must not pile up.
        self.calls.outbox.discard();
    }
}

impl<'a> Serving<'a> {
    fn new(inbound: &'a Inbound, caller: Caller, purpose: Purpose) -> Self {
        let calls = Arc::new(Calls {
            // Space for a reply to every pending call and as many `Busy` frames. A peer that lets the queue fill up is
            // disconnected.
            outbox: Outbox::new(2 * LINK_CALLS_MAX, LINK_QUEUE_BYTES),
            count: 0.into(),
            bytes: 0.into(),
            has_overflowed: false.into(),
        });
        Self {
            inbound,
            caller,
            purpose,
            calls,
        }
    }

    async fn run<R: AsyncRead + Unpin>(
        &self,
        reader: &mut FrameReader<R>,
        write: &mut AbortOnDropHandle<std::io::Result<()>>,
        cut: &CancellationToken,
    ) -> End {
        let times = self.inbound.times;
        let received = byte_counter(self.purpose, "in");
        let (mut tick, mut silent_ticks) = (ticks(times.tick), 0);
        let (mut replaced, mut stopped) = (pin!(cut.cancelled()), pin!(self.inbound.stop.cancelled()));
        loop {
            let ended = tokio::select! {
                read = reader.fill() => match read {
                    Ok(0) => Err(End::Closed),
                    Err(error) => Err(End::Broken(error.to_string())),
                    Ok(bytes) => {
                        silent_ticks = 0;
                        received.increment(bytes as u64);
                        self.take_frames(reader)
                    }
                },
                _ = tick.tick() => {
                    // The connecting side sends pings, so a healthy connection is never idle for long.
                    silent_ticks += 1;
                    if silent_ticks > times.silent_ticks { Err(End::Broken("the peer stopped responding".into())) } else { Ok(()) }
                }
                _ = &mut *write => Err(End::Closed),
                () = &mut replaced => Err(End::Broken("a newer connection replaced this one, or the peer is no longer a cluster member".into())),
                () = &mut stopped => {
                    self.calls.outbox.close_with(Frame::control(FrameType::Goodbye, 0, Bytes::new()));
                    let until_closed = async { while !matches!(reader.read_frame().await, Ok(None) | Err(_)) {} };
                    let _ = timeout(times.farewell, until_closed).await;
                    Err(End::Stopped)
                }
            };
            if let Err(end) = ended {
                return end;
            }
            if self.calls.has_overflowed.load(Ordering::Relaxed) {
                return End::Broken("the peer is not reading the replies to its requests".into());
            }
        }
    }

    /// Processes every complete frame in the read buffer.
    fn take_frames<R: AsyncRead + Unpin>(&self, reader: &mut FrameReader<R>) -> Result<(), End> {
        while let Some(frame) = reader.next_frame().map_err(|error| End::Broken(error.to_string()))? {
            match frame.frame_type {
                FrameType::Call => self.take_call(frame),
                FrameType::Send => self
                    .inbound
                    .handler
                    .on_send(self.caller, self.purpose, frame.kind, frame.body),
                FrameType::Ping => {
                    self.calls
                        .outbox
                        .push_urgent(Frame::control(FrameType::Pong, frame.call, Bytes::new()))
                }
                FrameType::Goodbye => return Err(End::Closed),
                other => return Err(End::Broken(format!("received an unexpected {other:?} frame"))),
            }
        }
        Ok(())
    }

    fn take_call(&self, frame: Frame) {
        let (calls, call, bytes) = (Arc::clone(&self.calls), frame.call, frame.body.len());
        let count = calls.count.load(Ordering::Relaxed);
        let is_too_large = calls.bytes.load(Ordering::Relaxed) + bytes > LINK_CALLS_MAX_BYTES;
        if count >= LINK_CALLS_MAX || (is_too_large && count > 0) {
            return calls.reply(Frame::control(FrameType::Busy, call, Bytes::new()));
        }
        calls.count.fetch_add(1, Ordering::Relaxed);
        calls.bytes.fetch_add(bytes, Ordering::Relaxed);
        let reply = Reply::new(move |answer| calls.answer(call, bytes, answer));
        self.inbound
            .handler
            .on_call(self.caller, self.purpose, frame.kind, frame.body, reply);
    }
}

fn refused(reason: &'static str) {
    counter!("kaiwa_link_rejected_total", "reason" => reason).increment(1);
}
