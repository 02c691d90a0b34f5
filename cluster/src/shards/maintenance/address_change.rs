//! Handles nodes that restart with another address, such as a pod, a DHCP host or a renumbered network.
//!
//! ```text
//!   a node's address differs from the one in the membership
//!        │ it notifies every node that it can reach      each notified node verifies the address by connecting to it,
//!        ▼                                               and uses it from then on
//!   known locally ──► each shard's leader writes it into the membership ──► durable and known to all nodes
//! ```
//!
//! The response lists the other nodes that have moved, so two nodes that moved at the same time find each other through a third. If all
//! nodes have moved, one must be configured with the new addresses ([`crate::config::Config::peer_addresses`]).

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::raft::frames::{ChangeFrame, ChangeResponse, kind};
use crate::shards::Inner;
use crate::state_machine::ShardId;
use crate::transport::{CallError, NodeId, PeerAddress};

/// Between two looks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The same when it helped nothing for a while.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// For a node to answer, which connects to this one first.
const RPC_TIMEOUT: Duration = Duration::from_secs(5);

/// Where nodes are, when the shards have it otherwise.
pub(crate) struct Addresses {
    own: PeerAddress,
    /// Nodes that answered there.
    moved: Mutex<BTreeMap<NodeId, PeerAddress>>,
}

impl Addresses {
    pub(crate) fn new(own: PeerAddress) -> Self {
        Self {
            own,
            moved: Mutex::default(),
        }
    }

    /// In the place of what the shards have.
    pub(crate) fn put_into(&self, peers: &mut BTreeMap<NodeId, PeerAddress>) {
        for (node, address) in &*self.moved.lock() {
            if let Some(known) = peers.get_mut(node) {
                known.clone_from(address);
            }
        }
    }
}

/// Tells others where this node is, looks where others may be, and writes it down.
pub(crate) async fn watch(inner: Arc<Inner>, mut peer_addresses: BTreeMap<NodeId, PeerAddress>) {
    let mut told_of = None;
    let mut pause = CHECK_INTERVAL;
    // A name that leads here, and since when that is known.
    let mut right: Option<(PeerAddress, Instant)> = None;
    loop {
        let is_right = |known: &PeerAddress| {
            let of = right
                .as_ref()
                .filter(|(_, since)| since.elapsed() < IDLE_CHECK_INTERVAL);
            of.is_some_and(|(name, _)| name == known)
        };
        let mut known_as = inner.known_as().filter(|known| !is_right(known));
        if let Some(name @ PeerAddress::Named(..)) = &known_as
            && inner.transport.probe_at(inner.node, name).await.is_ok()
        {
            right = known_as.take().map(|name| (name, Instant::now()));
        }
        if told_of != known_as {
            let advertised = &inner.addresses.own;
            match &known_as {
                Some(known_as) => {
                    tracing::warn!(%known_as, %advertised, "the cluster knows this node at another address: it is told");
                }
                None => tracing::info!(%advertised, "the cluster knows where this node is"),
            }
            told_of.clone_from(&known_as);
            pause = CHECK_INTERVAL;
        }
        let mut found = Vec::new();
        for (&node, address) in &peer_addresses {
            if inner.is_at(node, address).await.is_ok() {
                found.push(node);
            }
        }
        peer_addresses.retain(|node, _| !found.contains(node));
        if known_as.is_some() {
            inner.announce_address().await;
        }
        inner.write_addresses().await;
        tokio::time::sleep(pause).await;
        if known_as.is_some() || !peer_addresses.is_empty() {
            pause = (pause * 2).min(IDLE_CHECK_INTERVAL);
        }
    }
}

impl Inner {
    /// Where a shard has this node, if that is not where it says that it is.
    fn known_as(&self) -> Option<PeerAddress> {
        let is_other = |known: &PeerAddress| *known != self.addresses.own;
        let mut replicas = self.replicas().into_iter();
        replicas.find_map(|replica| replica.members().remove(&self.node).filter(is_other))
    }

    /// Tells each node that answers; learns where others have moved to.
    async fn announce_address(&self) {
        let own = &self.addresses.own;
        let peers = self.identity.get().map(|known| known.nodes).unwrap_or_default();
        let others = peers.into_keys().filter(|peer| *peer != self.node);
        let told = others.map(|peer| async move {
            let told = self.ask_peer(peer, ShardId(0), kind::ADDRESS_CHANGED, own, RPC_TIMEOUT);
            told.await as Option<Option<BTreeMap<NodeId, PeerAddress>>>
        });
        for moved in join_all(told).await.into_iter().flatten().flatten() {
            // Somebody has met this node there: it may write that down where it leads.
            self.addresses.moved.lock().insert(self.node, own.clone());
            for (node, address) in moved.into_iter().filter(|(node, _)| *node != self.node) {
                if let Err(error) = self.is_at(node, &address).await {
                    tracing::debug!(peer = %node, %address, %error, "it does not answer there");
                }
            }
        }
    }

    /// A node says where it is. Gives where others are who have moved; `None` when nobody of its name answers there.
    pub(crate) async fn on_address_announced(
        &self,
        node: NodeId,
        address: PeerAddress,
    ) -> Option<BTreeMap<NodeId, PeerAddress>> {
        match self.is_at(node, &address).await {
            Ok(is_there) => is_there.then(|| self.addresses.moved.lock().clone()),
            Err(error) => {
                tracing::warn!(
                    peer = %node, %address, %error,
                    "a node says that it is there, and does not answer there: look at its `node.cluster_advertise`"
                );
                None
            }
        }
    }

    /// Connects to the node there, unless that is where it is known to be; from then on its links go there. `false`: it has a name that leads
    /// to it, which is better than a number.
    async fn is_at(&self, node: NodeId, address: &PeerAddress) -> Result<bool, CallError> {
        let known = self.identity.get().and_then(|mut known| known.nodes.remove(&node));
        let known = known.ok_or_else(|| CallError::Unreachable(node, "not a member".into()))?;
        let now = self.addresses.moved.lock().get(&node).cloned().unwrap_or(known);
        if matches!((&now, address), (PeerAddress::Named(..), PeerAddress::At(_)))
            && self.transport.probe_at(node, &now).await.is_ok()
        {
            return Ok(false);
        }
        if now != *address {
            self.transport.probe_at(node, address).await?;
            tracing::info!(peer = %node, before = %now, %address, "a node has another address");
            self.addresses.moved.lock().insert(node, address.clone());
            self.refresh_peers();
        }
        Ok(true)
    }

    /// Where this node leads, the membership gets the addresses that it lacks. What all shards have is forgotten here.
    async fn write_addresses(&self) {
        let moved = self.addresses.moved.lock().clone();
        for (node, address) in moved {
            let lacks = |replica: &Arc<crate::shard::Replica>| {
                let known = replica.members().remove(&node);
                known.is_some_and(|known| known != address)
            };
            let lacking: Vec<_> = self.replicas().into_iter().filter(lacks).collect();
            if lacking.is_empty() {
                self.addresses
                    .moved
                    .lock()
                    .retain(|of, at| *of != node || *at != address);
            }
            for replica in lacking.iter().filter(|replica| replica.leader() == Some(self.node)) {
                let step = ChangeFrame::Move(node, address.clone());
                if let ChangeResponse::Failed(why) | ChangeResponse::TooOld(why) =
                    self.change_here(replica.shard, step).await
                {
                    tracing::debug!(shard = %replica.shard, peer = %node, why, "its address is not written yet");
                }
            }
        }
    }
}
