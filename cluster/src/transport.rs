//! Message transport between nodes. Each node has a separate link to each peer for each [`Purpose`], so bulk transfers
//! never delay Raft votes.
//!
//! Frames on one link reach the peer's [`Handler`] in the order in which they were passed to [`Transport::call`] and
//! [`Transport::send`]. Replies can arrive in any order. The transport never resends a frame. When a connection breaks,
//! its pending calls fail and a [`LinkEvent::Down`] is emitted.

mod address;
pub mod certificates;
mod connection;
mod frame;
mod handshakes;
#[cfg(test)]
mod hostile_tests;
mod inbound;
mod link;
#[cfg(test)]
mod metrics_tests;
mod outbox;
pub mod sockets;
pub mod tcp;
#[cfg(test)]
mod tcp_tests;
pub mod tls;
#[cfg(test)]
mod tls_tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::sync::broadcast;

pub use address::{NoAddress, PeerAddress};
#[cfg(feature = "fuzz")]
pub(crate) use frame::read_all;

/// A node's identifier. IDs are unique within a cluster and are never reused.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, serde::Serialize, serde::Deserialize)]
pub struct NodeId(pub u64);

impl std::fmt::Display for NodeId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.0)
    }
}

/// The kind of traffic on a connection between two nodes. Each kind has its own connection, so bulk transfers never
/// delay Raft messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[repr(u8)]
pub enum Purpose {
    /// Raft votes, log replication and heartbeats.
    Raft = 0,
    /// Commands and queries forwarded to a leader, and cluster management requests.
    Commands = 1,
    /// Updates for subscribed clients, sent to the nodes that those clients are connected to.
    FanOut = 2,
    /// Bulk transfers of snapshots and stored rows.
    Snapshots = 3,
}

impl Purpose {
    /// All purposes, in the order of their wire values.
    pub const ALL: [Self; 4] = [Self::Raft, Self::Commands, Self::FanOut, Self::Snapshots];

    /// Returns the `purpose` label used in metrics and logs, such as `fan_out`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Commands => "commands",
            Self::FanOut => "fan_out",
            Self::Snapshots => "snapshots",
        }
    }
}

/// An error sending a frame to a peer or receiving its reply.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum CallError {
    /// The peer's host refused the connection, which indicates that its process is not running. The frame was not
    /// delivered.
    #[error("node {0} refused the connection")]
    Refused(NodeId),
    /// There is no connection to the peer, or the frame is too large. The frame was not delivered. The string gives the
    /// reason.
    #[error("node {0} is unreachable: {1}")]
    Unreachable(NodeId, String),
    /// The peer runs a build with a different data format. The frame was not delivered.
    #[error("node {0} runs an incompatible build: {1}")]
    Incompatible(NodeId, String),
    /// The frame was queued, but the connection broke, the deadline passed or the peer failed to reply. The peer may
    /// have processed the frame.
    #[error("no reply from node {0}: {1}")]
    OutcomeUnknown(NodeId, String),
    /// The link has too many queued frames or pending calls. The peer's handler did not receive the frame, so it is
    /// safe to retry.
    #[error("the connection to node {0} is overloaded")]
    Busy(NodeId),
}

/// A change in the state of a link to a peer. Failover uses these events to detect a dead leader early.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LinkEvent {
    /// An outbound link connected, or a probe (a short-lived test connection) reached the peer. For a probe, the
    /// purpose is [`Purpose::Raft`], and no `Down` event follows.
    Up {
        /// The peer that accepted the connection.
        peer: NodeId,
        /// The kind of traffic on the connection, such as Raft messages or snapshots.
        purpose: Purpose,
        /// A number that changes each time the peer's process starts.
        incarnation: u64,
    },
    /// An outbound link lost its connection. Not emitted for links that this node closes on purpose.
    Down {
        /// The peer that was disconnected.
        peer: NodeId,
        /// The kind of traffic that the connection carried, such as Raft messages or snapshots.
        purpose: Purpose,
        /// Whether the peer announced a graceful shutdown.
        goodbye: bool,
    },
    /// A connection attempt was refused because no process is listening at the peer's address.
    ///
    /// Each link emits this once for a series of refused attempts. Every refused probe also emits it.
    Refused {
        /// The node that should have been listening at the address that refused the connection.
        peer: NodeId,
    },
}

/// Sends frames to other nodes.
///
/// Each frame has a `kind`, a message type that the transport does not interpret. Kinds 1–99 are reserved for Raft and
/// 100–199 for this crate's other requests. Applications use 1000 and above.
pub trait Transport: Send + Sync + 'static {
    /// Returns the ID of the local node.
    fn node(&self) -> NodeId;
    /// Sends a request to the node `to` and waits up to `deadline` for its reply.
    ///
    /// The frame is queued before this method returns, so the order of frames does not depend on when the future is
    /// polled.
    ///
    /// # Errors
    ///
    /// Returns [`CallError::OutcomeUnknown`] if the frame was queued but no reply arrived. Any other error means that
    /// the peer did not process the frame.
    fn call(
        &self,
        to: NodeId,
        purpose: Purpose,
        kind: u16,
        body: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>>;
    /// Queues a one-way frame for the node `to`. Success does not guarantee delivery.
    ///
    /// # Errors
    ///
    /// Returns an error if the link is down, its queue is full or the frame is too large.
    fn send(&self, to: NodeId, purpose: Purpose, kind: u16, body: Bytes) -> Result<(), CallError>;
    /// Replaces the set of peers. Connects to new peers and closes the links to those that are no longer listed.
    fn set_peers(&self, peers: BTreeMap<NodeId, PeerAddress>);
    /// Opens a new connection to `peer` and returns its incarnation, a number that changes each time its process
    /// starts.
    ///
    /// A successful or refused probe is also reported as a [`LinkEvent`].
    ///
    /// # Errors
    ///
    /// Returns [`CallError::Refused`] if no process is listening at the peer's address, and [`CallError::Unreachable`]
    /// for any other failure.
    fn probe(&self, peer: NodeId) -> BoxFuture<'static, Result<u64, CallError>>;
    /// Checks that `peer` is reachable at the given address, without storing the address.
    ///
    /// The default implementation ignores the address and calls [`Self::probe`].
    ///
    /// # Errors
    ///
    /// Returns an error if the connection or the handshake fails.
    fn probe_at(&self, peer: NodeId, _address: &PeerAddress) -> BoxFuture<'static, Result<(), CallError>> {
        let met = self.probe(peer);
        async move { met.await.map(drop) }.boxed()
    }
    /// Subscribes to future changes in the state of this node's outbound links.
    fn watch(&self) -> broadcast::Receiver<LinkEvent>;
}

/// A handle for replying to a call from a peer. Dropping it without replying fails the call.
pub struct Reply(Option<Box<dyn FnOnce(Option<Bytes>) + Send + Sync>>);

impl Reply {
    /// Creates a handle that calls `respond` exactly once: with the reply, or with `None` if it is dropped.
    pub fn new(respond: impl FnOnce(Option<Bytes>) + Send + Sync + 'static) -> Self {
        Self(Some(Box::new(respond)))
    }

    /// Sends `body` to the caller as the reply to its call.
    pub fn send(mut self, body: Bytes) {
        self.finish(Some(body));
    }

    fn finish(&mut self, body: Option<Bytes>) {
        if let Some(respond) = self.0.take() {
            respond(body);
        }
    }
}

impl Drop for Reply {
    fn drop(&mut self) {
        self.finish(None);
    }
}

/// The node and connection from which a frame was received.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Caller {
    /// The sender's node ID. With TLS, it has been verified against the sender's certificate.
    pub node: NodeId,
    /// A connection ID that is unique within this process.
    pub connection: u64,
}

/// Handles frames received from peers, in the order in which they were sent on each link.
///
/// Methods must not block. Queue the work or spawn a task instead.
pub trait Handler: Send + Sync + 'static {
    /// Handles a request that expects a reply.
    ///
    /// The transport limits the unanswered calls per connection. Calls over the limit fail with [`CallError::Busy`] and
    /// never reach the handler.
    fn on_call(&self, from: Caller, purpose: Purpose, kind: u16, body: Bytes, reply: Reply);
    /// Handles a one-way frame.
    ///
    /// The transport applies no backpressure to these frames, so the handler must drop them or use a bounded queue.
    fn on_send(&self, from: Caller, purpose: Purpose, kind: u16, body: Bytes);
}

/// A reference-counted [`Handler`].
pub type SharedHandler = Arc<dyn Handler>;
