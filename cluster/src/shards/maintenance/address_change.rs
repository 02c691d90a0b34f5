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
//! A node can also learn an address from one shard's membership before another shard's leader has heard of it. It then
//! uses the address at which the peer answers.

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

/// The initial interval between address checks.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum interval between checks for changed node addresses. The interval backs off to this value while a change
/// cannot be completed.
const IDLE_CHECK_INTERVAL: Duration = Duration::from_secs(60);
/// The timeout for an address announcement, during which the peer connects back to verify the address.
const RPC_TIMEOUT: Duration = Duration::from_secs(5);

/// This node's advertised address, plus the address changes of nodes that some shards have not recorded yet.
pub(crate) struct Addresses {
    pub(crate) own: PeerAddress,
    /// The new addresses of nodes that have moved, each verified by a connection.
    moved: Mutex<BTreeMap<NodeId, PeerAddress>>,
}

impl Addresses {
    pub(crate) fn new(own: PeerAddress) -> Self {
        Self {
            own,
            moved: Mutex::default(),
        }
    }

    /// Replaces the addresses in `peers` with the new addresses of nodes that have moved.
    pub(crate) fn apply_to(&self, peers: &mut BTreeMap<NodeId, PeerAddress>) {
        for (node, address) in &*self.moved.lock() {
            if let Some(known) = peers.get_mut(node) {
                known.clone_from(address);
            }
        }
    }
}

/// Runs the background task that handles node address changes. It announces this node's address if it has changed,
/// probes the configured `peer_addresses`, and records new addresses in each shard's membership.
pub(crate) async fn watch(inner: Arc<Inner>, mut peer_addresses: BTreeMap<NodeId, PeerAddress>) {
    let mut announced = None;
    let mut pause = CHECK_INTERVAL;
    // A host name that is known to resolve to this node, and the time at which that was verified.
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
        if announced != known_as {
            let advertised = &inner.addresses.own;
            match &known_as {
                Some(known_as) => {
                    tracing::warn!(%known_as, %advertised, "the cluster has a different address for this node; announcing the new one");
                }
                None => tracing::info!(%advertised, "the cluster has this node's current address"),
            }
            announced.clone_from(&known_as);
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
        inner.resolve_conflicts().await;
        inner.write_addresses().await;
        crate::ticks::sleep_to_tick(pause).await;
        if known_as.is_some() || !peer_addresses.is_empty() {
            pause = (pause * 2).min(IDLE_CHECK_INTERVAL);
        }
    }
}

impl Inner {
    /// Returns this node's outdated address if a shard's membership still lists one, or `None` if all match the
    /// advertised address.
    fn known_as(&self) -> Option<PeerAddress> {
        let is_other = |known: &PeerAddress| *known != self.addresses.own;
        let mut replicas = self.replicas().into_iter();
        replicas.find_map(|replica| Some(replica.members().remove(&self.node)?.endpoint()).filter(is_other))
    }

    /// Returns the distinct addresses that the memberships of the local shards list for each node.
    fn listed_addresses(&self) -> BTreeMap<NodeId, Vec<PeerAddress>> {
        let mut listed: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (node, address) in self.replicas().iter().flat_map(|replica| replica.members()) {
            let (addresses, address) = (listed.entry(node).or_default(), address.endpoint());
            if !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        listed
    }

    /// Finds the current address of each unreachable peer that the local shards list under different addresses.
    async fn resolve_conflicts(&self) {
        let is_conflict = |(node, addresses): &(NodeId, Vec<_>)| *node != self.node && addresses.len() > 1;
        for (node, addresses) in self.listed_addresses().into_iter().filter(is_conflict) {
            if self.transport.probe(node).await.is_ok() {
                continue;
            }
            for address in addresses {
                match self.is_at(node, &address).await {
                    Ok(true) => break,
                    Ok(false) => {}
                    Err(error) => {
                        tracing::debug!(peer = %node, %address, %error, "the peer is unreachable at a listed address");
                    }
                }
            }
        }
    }

    /// Announces this node's address to all peers, and learns the new addresses of other nodes from their responses.
    async fn announce_address(&self) {
        let own = &self.addresses.own;
        let peers = self.identity.get().map(|known| known.nodes).unwrap_or_default();
        let others = peers.into_keys().filter(|peer| *peer != self.node);
        let announcements = others.map(|peer| async move {
            let reply = self.ask_peer(peer, ShardId(0), kind::ADDRESS_CHANGED, own, RPC_TIMEOUT);
            reply.await as Option<Option<BTreeMap<NodeId, PeerAddress>>>
        });
        for moved in join_all(announcements).await.into_iter().flatten().flatten() {
            // A peer has verified the address, so this node may write it to the shards that it leads.
            self.addresses.moved.lock().insert(self.node, own.clone());
            for (node, address) in moved.into_iter().filter(|(node, _)| *node != self.node) {
                if let Err(error) = self.is_at(node, &address).await {
                    tracing::debug!(peer = %node, %address, %error, "the peer is unreachable at its reported address");
                }
            }
        }
    }

    /// Handles a peer's announcement of its new address, and returns the addresses of all nodes that are known to have
    /// moved.
    ///
    /// Returns `None` if the peer is unreachable at `address`, or if its existing host name still works.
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
                    "a peer is unreachable at the address that it announced; check its `node.cluster_advertise`"
                );
                None
            }
        }
    }

    /// Switches to `address` for connections to `node`, after verifying that the node is reachable there. An address
    /// that is already in use is verified again only if the local shards disagree about it.
    ///
    /// Returns `false` and changes nothing if `address` is an IP address and the node's known host name still works.
    async fn is_at(&self, node: NodeId, address: &PeerAddress) -> Result<bool, CallError> {
        let known = self.identity.get().and_then(|mut known| known.nodes.remove(&node));
        let known = known.ok_or_else(|| CallError::Unreachable(node, "not a cluster member".into()))?;
        let moved_to = self.addresses.moved.lock().get(&node).cloned();
        let shards_disagree = moved_to.is_none() && self.listed_addresses().get(&node).is_some_and(|all| all.len() > 1);
        let now = moved_to.unwrap_or(known.endpoint());
        if matches!((&now, address), (PeerAddress::Named(..), PeerAddress::At(_)))
            && self.transport.probe_at(node, &now).await.is_ok()
        {
            return Ok(false);
        }
        if now != *address || shards_disagree {
            self.transport.probe_at(node, address).await?;
            if now != *address {
                tracing::info!(peer = %node, before = %now, %address, "a peer's address changed");
            }
            self.addresses.moved.lock().insert(node, address.clone());
            self.refresh_peers();
        }
        Ok(true)
    }

    /// Writes changed node addresses to the memberships of the shards that this node leads. Stops tracking an address
    /// once every local shard has recorded it.
    async fn write_addresses(&self) {
        let moved = self.addresses.moved.lock().clone();
        for (node, address) in moved {
            let lacks = |replica: &Arc<crate::shard::Replica>| {
                let known = replica.members().remove(&node);
                known.is_some_and(|known| known.endpoint() != address)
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
                    tracing::debug!(shard = %replica.shard, peer = %node, why, "failed to update the peer's address in the membership; will retry");
                }
            }
        }
    }
}
