//! Keeps epochs apart. After a promotion, every frame carries its sender's epoch, and is dropped in any other.
//!
//! Raft's terms cannot do this, because the old site still has a quorum and can reach any term.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use futures::future::BoxFuture;
use parking_lot::RwLock;
use tokio::sync::broadcast;

use super::messages::{IN_EPOCH, SITE, WITNESS, WITNESS_VERSION};
use super::plan::Epoch;
use crate::config::WitnessConfig;
use crate::known_bugs::is_injected;
use crate::transport::{CallError, LinkEvent, NodeId, PeerAddress, Purpose, Transport};

/// The size of the epoch and the frame kind that precede a wrapped frame.
const HEADER_BYTES: usize = 8 + 8 + 2;
/// The shortest timeout of a Raft request to another site. The usual ones are meant for a local network.
const WAN_TIMEOUT: Duration = Duration::from_secs(2);

#[derive(Default)]
pub(crate) struct GateState {
    /// The node's epoch, or `None` until it belongs to a cluster.
    pub(crate) epoch: Option<Epoch>,
    /// Whether the node is frozen or fenced.
    pub(crate) is_closed: bool,
    /// The nodes at other sites.
    pub(crate) remote: BTreeSet<NodeId>,
}

/// The transport through which a node sends all frames.
pub(crate) struct EpochGate {
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) witness: Option<WitnessConfig>,
    pub(crate) state: RwLock<GateState>,
}

impl EpochGate {
    /// Returns the epoch, kind and body of a received frame, or `None` if it must be dropped.
    pub(crate) fn admit(&self, mut kind: u16, mut body: Bytes) -> Option<(Epoch, u16, Bytes)> {
        let mut epoch = Epoch::default();
        if kind == IN_EPOCH {
            if body.len() < HEADER_BYTES {
                return None;
            }
            (epoch.number, epoch.by, kind) = (body.get_u64_le(), NodeId(body.get_u64_le()), body.get_u16_le());
        }
        (kind == SITE || self.is_open_to(epoch)).then_some((epoch, kind, body))
    }

    pub(crate) fn is_open_to(&self, epoch: Epoch) -> bool {
        let state = self.state.read();
        !state.is_closed && (state.epoch.is_none_or(|own| own == epoch) || is_injected("cluster::unfenced_old_site"))
    }

    fn wrap(&self, kind: u16, body: Bytes) -> (u16, Bytes) {
        let epoch = self.state.read().epoch.unwrap_or_default();
        if epoch == Epoch::default() || matches!(kind, SITE | WITNESS | WITNESS_VERSION) {
            return (kind, body);
        }
        let mut wrapped = BytesMut::with_capacity(HEADER_BYTES + body.len());
        wrapped.put_u64_le(epoch.number);
        wrapped.put_u64_le(epoch.by.0);
        wrapped.put_u16_le(kind);
        wrapped.put_slice(&body);
        (IN_EPOCH, wrapped.freeze())
    }
}

impl Transport for EpochGate {
    fn node(&self) -> NodeId {
        self.transport.node()
    }

    fn call(
        &self,
        to: NodeId,
        purpose: Purpose,
        kind: u16,
        body: Bytes,
        mut deadline: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        if (1..100).contains(&kind) && self.state.read().remote.contains(&to) {
            deadline = deadline.max(WAN_TIMEOUT);
        }
        let (kind, body) = self.wrap(kind, body);
        self.transport.call(to, purpose, kind, body, deadline)
    }

    fn send(&self, to: NodeId, purpose: Purpose, kind: u16, body: Bytes) -> Result<(), CallError> {
        let (kind, body) = self.wrap(kind, body);
        self.transport.send(to, purpose, kind, body)
    }

    fn set_peers(&self, mut peers: BTreeMap<NodeId, PeerAddress>) {
        // Learning a peer's role must not look like a new address, which would close its connections.
        for address in peers.values_mut() {
            *address = address.clone().endpoint();
        }
        if let Some(witness) = &self.witness {
            peers.entry(witness.node).or_insert_with(|| witness.address.clone());
        }
        self.transport.set_peers(peers);
    }

    fn probe(&self, peer: NodeId) -> BoxFuture<'static, Result<u64, CallError>> {
        self.transport.probe(peer)
    }

    fn probe_at(&self, peer: NodeId, address: &PeerAddress) -> BoxFuture<'static, Result<(), CallError>> {
        self.transport.probe_at(peer, address)
    }

    fn watch(&self) -> broadcast::Receiver<LinkEvent> {
        self.transport.watch()
    }
}
