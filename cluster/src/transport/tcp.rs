//! [`Transport`] over TCP, with or without TLS.

use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::RwLock;
use tokio::sync::broadcast;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::connection::{ConnectError, Identity, LinkTimeouts, dial};
use super::frame::PURPOSE_PROBE;
use super::inbound::Inbound;
use super::link::Link;
use super::sockets::{Sockets, SystemSockets};
use super::tls::{TlsContext, TlsError, TlsFiles};
use crate::task::TaskTracker;
use crate::transport::{
    CallError, Caller, Handler, LinkEvent, NodeId, PeerAddress, Purpose, Reply, SharedHandler, Transport,
};

/// The number of link events buffered for subscribers. A subscriber that falls further behind gets a `Lagged` error.
const EVENT_CAPACITY: usize = 1_024;

/// An error starting a [`TcpTransport`].
#[derive(Debug, thiserror::Error)]
pub enum StartError {
    /// The listen address could not be bound.
    #[error("cannot listen on {0}: {1}")]
    Listen(SocketAddr, #[source] std::io::Error),
    /// The TLS certificate, key or CA could not be loaded.
    #[error("cannot set up TLS: {0}")]
    Tls(#[from] TlsError),
}

/// A [`Handler`] that forwards to another handler, which is set later. Use it when the real handler needs a reference
/// to the transport.
///
/// Until [`Self::bind`] is called, calls fail and one-way frames are dropped.
#[derive(Default)]
pub struct LateHandler(OnceLock<SharedHandler>);

impl LateHandler {
    /// Creates a forwarding handler with no target. Calls fail until `bind` sets one.
    pub fn new() -> Arc<Self> {
        Arc::default()
    }

    /// Sets the handler to which frames are forwarded. Only the first call has an effect.
    pub fn bind(&self, handler: SharedHandler) {
        let _ = self.0.set(handler);
    }
}

impl Handler for LateHandler {
    fn on_call(&self, from: Caller, purpose: Purpose, kind: u16, body: Bytes, reply: Reply) {
        if let Some(handler) = self.0.get() {
            handler.on_call(from, purpose, kind, body, reply);
        }
    }

    fn on_send(&self, from: Caller, purpose: Purpose, kind: u16, body: Bytes) {
        if let Some(handler) = self.0.get() {
            handler.on_send(from, purpose, kind, body);
        }
    }
}

/// A [`Transport`] over TCP, with optional mutual TLS.
///
/// Call [`TcpTransport::stop`] to shut it down. Dropping it starts the same shutdown in the background. To avoid a
/// reference cycle, a handler must hold its transport weakly or release it after stopping.
pub struct TcpTransport {
    identity: Arc<Identity>,
    inbound: Arc<Inbound>,
    times: LinkTimeouts,
    local_addr: SocketAddr,
    events: broadcast::Sender<LinkEvent>,
    links: RwLock<BTreeMap<(NodeId, Purpose), Arc<Link>>>,
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl TcpTransport {
    /// Starts a transport that listens on `listen`. Must be called within a Tokio runtime.
    ///
    /// `incarnation` is a random number that must change each time the process starts. Peers with a different data
    /// `format` are rejected. Without `tls`, peers are not authenticated.
    ///
    /// # Errors
    ///
    /// Returns an error if the TLS files cannot be loaded or the address cannot be bound.
    pub fn start(
        node: NodeId,
        format: u16,
        listen: SocketAddr,
        tls: Option<&TlsFiles>,
        incarnation: u64,
        handler: SharedHandler,
    ) -> Result<Arc<Self>, StartError> {
        Self::start_with(node, format, listen, tls, incarnation, handler, LinkTimeouts::default())
    }

    /// Starts a transport without TLS over custom `sockets`, for simulations. See [`Self::start`].
    ///
    /// # Errors
    ///
    /// Returns [`StartError::Listen`] if the address cannot be bound.
    pub fn start_over(
        sockets: Arc<dyn Sockets>,
        node: NodeId,
        listen: SocketAddr,
        incarnation: u64,
        handler: SharedHandler,
    ) -> Result<Arc<Self>, StartError> {
        // All nodes in a simulation run the same build, so the format does not matter.
        let identity = Identity::new(node, 0, incarnation, None, sockets);
        Self::start_as(identity, listen, handler, LinkTimeouts::default())
    }

    pub(super) fn start_with(
        node: NodeId,
        format: u16,
        listen: SocketAddr,
        tls: Option<&TlsFiles>,
        incarnation: u64,
        handler: SharedHandler,
        times: LinkTimeouts,
    ) -> Result<Arc<Self>, StartError> {
        let tls = tls.map(|files| TlsContext::load(node, files)).transpose()?;
        let identity = Identity::new(node, format, incarnation, tls, Arc::new(SystemSockets));
        Self::start_as(identity, listen, handler, times)
    }

    fn start_as(
        identity: Identity,
        listen: SocketAddr,
        handler: SharedHandler,
        times: LinkTimeouts,
    ) -> Result<Arc<Self>, StartError> {
        let failed = |error| StartError::Listen(listen, error);
        let listener = identity.sockets.listen(listen).map_err(failed)?;
        let local_addr = listener.local_addr().map_err(failed)?;
        let identity = Arc::new(identity);
        let (stop, tasks) = (CancellationToken::new(), TaskTracker::new());
        let inbound = Arc::new(Inbound::new(
            Arc::clone(&identity),
            times,
            handler,
            stop.clone(),
            tasks.clone(),
        ));
        tasks.spawn(Arc::clone(&inbound).listen(listener));
        Ok(Arc::new(Self {
            identity,
            inbound,
            times,
            local_addr,
            events: broadcast::channel(EVENT_CAPACITY).0,
            links: RwLock::default(),
            stop,
            tasks,
        }))
    }

    /// Returns the address that the transport listens on, including the assigned port if port 0 was requested.
    pub fn local_addr(&self) -> SocketAddr {
        self.local_addr
    }

    /// Sets the cluster ID sent in handshakes. Peers from other clusters are disconnected and rejected from then on.
    ///
    /// The check is skipped while either side has no cluster ID, so call this before [`Transport::set_peers`] if the ID
    /// is known.
    pub fn set_cluster_id(&self, cluster: Option<[u8; 16]>) {
        *self.identity.cluster.write() = cluster;
        self.inbound.disconnect_foreign();
        for link in self.links.read().values() {
            link.disconnect_if_foreign(&self.identity);
        }
    }

    /// Restricts inbound connections to `nodes` and disconnects all other nodes. This locks out removed nodes, whose
    /// certificates remain valid.
    ///
    /// `None`, the default, admits any node. With TLS, it still needs a certificate from the cluster's CA.
    pub fn set_admitted(&self, nodes: Option<BTreeSet<NodeId>>) {
        *self.identity.admitted.write() = nodes;
        self.inbound.disconnect_foreign();
    }

    /// Reloads the TLS files for future handshakes. Existing connections are not affected. Does nothing without TLS.
    ///
    /// # Errors
    ///
    /// Returns an error if the files are unreadable or invalid. The previous certificates then remain in use.
    pub fn reload(&self) -> Result<(), TlsError> {
        self.identity.tls.as_ref().map_or(Ok(()), TlsContext::reload)
    }

    /// Returns when this node's certificate expires, in seconds since the Unix epoch, or `None` without TLS.
    pub fn not_after_unix(&self) -> Option<i64> {
        self.identity.tls.as_ref().map(TlsContext::not_after_unix)
    }

    #[cfg(test)]
    pub(super) fn inbound_connections(&self) -> usize {
        self.inbound.connections.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Closes all connections gracefully and releases the listening port. Pending calls fail.
    pub async fn stop(&self) {
        self.stop.cancel();
        self.links.write().clear();
        self.tasks.close();
        // Each task also has its own shutdown timeout.
        let _ = timeout(self.times.farewell * 4, self.tasks.wait()).await;
    }

    fn link(&self, to: NodeId, purpose: Purpose) -> Result<Arc<Link>, CallError> {
        let link = self.links.read().get(&(to, purpose)).cloned();
        link.ok_or_else(|| CallError::Unreachable(to, "not a known peer".into()))
    }
}

impl Drop for TcpTransport {
    fn drop(&mut self) {
        self.stop.cancel();
    }
}

impl Transport for TcpTransport {
    fn node(&self) -> NodeId {
        self.identity.node
    }

    fn call(
        &self,
        to: NodeId,
        purpose: Purpose,
        kind: u16,
        body: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        match self.link(to, purpose) {
            Ok(link) => link.call(kind, body, deadline),
            Err(error) => std::future::ready(Err(error)).boxed(),
        }
    }

    fn send(&self, to: NodeId, purpose: Purpose, kind: u16, body: Bytes) -> Result<(), CallError> {
        self.link(to, purpose)?.send(kind, body)
    }

    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>) {
        self.inbound.handshakes.set_members(&peers);
        let mut links = self.links.write();
        links.retain(|(peer, _), link| {
            let stays = peers.get(peer).is_some_and(|at| at == link.address());
            if !stays {
                link.release.cancel();
            }
            stays
        });
        if self.stop.is_cancelled() {
            return;
        }
        for (&peer, at) in peers.iter().filter(|(peer, _)| **peer != self.identity.node) {
            for purpose in Purpose::ALL {
                links.entry((peer, purpose)).or_insert_with(|| {
                    let link = Link::new(peer, purpose, at.clone(), self.stop.child_token());
                    let run = Arc::clone(&link).run(Arc::clone(&self.identity), self.times, self.events.clone());
                    self.tasks.spawn(run);
                    link
                });
            }
        }
    }

    fn probe(&self, peer: NodeId) -> BoxFuture<'static, Result<u64, CallError>> {
        let address = match self.link(peer, Purpose::Raft) {
            Ok(link) => link.address().clone(),
            Err(error) => return std::future::ready(Err(error)).boxed(),
        };
        let (identity, times, events) = (Arc::clone(&self.identity), self.times, self.events.clone());
        async move {
            match dial(&identity, &times, peer, &address, PURPOSE_PROBE).await {
                Ok(connection) => {
                    let incarnation = connection.peer.incarnation;
                    let _ = events.send(LinkEvent::Up {
                        peer,
                        purpose: Purpose::Raft,
                        incarnation,
                    });
                    Ok(incarnation)
                }
                Err(ConnectError::ConnectionRefused) => {
                    let _ = events.send(LinkEvent::Refused { peer });
                    Err(CallError::Refused(peer))
                }
                Err(error) => Err(CallError::Unreachable(peer, error.to_string())),
            }
        }
        .boxed()
    }

    fn probe_at(&self, peer: NodeId, address: &PeerAddress) -> BoxFuture<'static, Result<(), CallError>> {
        let (identity, times, address) = (Arc::clone(&self.identity), self.times, address.clone());
        async move {
            let met = dial(&identity, &times, peer, &address, PURPOSE_PROBE).await;
            met.map(drop)
                .map_err(|error| CallError::Unreachable(peer, error.to_string()))
        }
        .boxed()
    }

    fn watch(&self) -> broadcast::Receiver<LinkEvent> {
        self.events.subscribe()
    }
}
