//! Limits the number of concurrent inbound handshakes.
//!
//! One limit applies to connections from the addresses of cluster members, and a separate limit to all other
//! connections. When a limit is reached, the oldest handshake under it is canceled.
//!
//! A member completes its handshake within milliseconds, while an idle connection stays until it times out. Because the
//! newest connection is never turned away, a member can connect even from an unknown address, for example through NAT.
//! That address is then remembered as a member's.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;

use crate::limits::{HANDSHAKES_MAX, HANDSHAKES_OF_MEMBERS_MAX, INBOUND_MAX};
use crate::transport::{NodeId, PeerAddress};

/// One listener's handshakes in progress, and the addresses known to belong to cluster members.
#[derive(Default)]
pub(super) struct Handshakes {
    known: RwLock<KnownPeers>,
    unknown_peers: Mutex<Slots>,
    members: Mutex<Slots>,
}

#[derive(Default)]
struct KnownPeers {
    nodes: BTreeSet<NodeId>,
    /// The IP addresses that members advertise.
    advertised: BTreeSet<IpAddr>,
    /// Additional IP addresses that members have connected from, for example through NAT. An address is added after a
    /// successful handshake.
    seen: BTreeMap<IpAddr, NodeId>,
}

/// The handshakes in progress that share one concurrency limit, ordered from oldest to newest.
#[derive(Default)]
struct Slots {
    next: u64,
    taken: BTreeMap<u64, CancellationToken>,
}

/// A guard that counts a handshake toward the concurrency limit until it is dropped.
pub(super) struct Handshake {
    handshakes: Arc<Handshakes>,
    of_member: bool,
    number: u64,
    /// A token that is canceled when a newer connection evicts this handshake.
    pub(super) release: CancellationToken,
}

impl Handshakes {
    /// Replaces the set of cluster members and their advertised addresses.
    pub(super) fn set_members(&self, peers: &BTreeMap<NodeId, PeerAddress>) {
        let mut known = self.known.write();
        known.nodes = peers.keys().copied().collect();
        // Members with a host name are recognized only by the addresses that they have connected from.
        let addresses = peers.values().filter_map(|peer| match peer {
            PeerAddress::At(address) | PeerAddress::NonVotingAt(address) => Some(address.ip().to_canonical()),
            PeerAddress::Named(..) | PeerAddress::NonVotingNamed(..) => None,
        });
        known.advertised = addresses.collect();
        known.seen.retain(|_, node| peers.contains_key(node));
    }

    /// Records that `node` completed a handshake from the address `from`. Has no effect unless the node is a member.
    pub(super) fn seen(&self, node: NodeId, from: IpAddr) {
        let from = from.to_canonical();
        if self.is_known(from) {
            return;
        }
        let mut known = self.known.write();
        if known.nodes.contains(&node) && known.seen.len() < INBOUND_MAX {
            known.seen.insert(from, node);
        }
    }

    fn is_known(&self, from: IpAddr) -> bool {
        let known = self.known.read();
        known.advertised.contains(&from) || known.seen.contains_key(&from)
    }

    /// Registers a handshake from the address `from`. Returns its guard, and whether an older handshake was canceled to
    /// stay within the concurrency limit.
    pub(super) fn begin(self: &Arc<Self>, from: IpAddr) -> (Handshake, bool) {
        let of_member = self.is_known(from.to_canonical());
        let release = CancellationToken::new();
        let (places, most) = self.places(of_member);
        let mut places = places.lock();
        let oldest = (places.taken.len() >= most).then(|| places.taken.pop_first()).flatten();
        let number = places.next;
        places.next += 1;
        places.taken.insert(number, release.clone());
        drop(places);
        if let Some((_, oldest)) = &oldest {
            oldest.cancel();
        }
        let handshake = Handshake {
            handshakes: Arc::clone(self),
            of_member,
            number,
            release,
        };
        (handshake, oldest.is_some())
    }

    fn places(&self, of_member: bool) -> (&Mutex<Slots>, usize) {
        if of_member {
            (&self.members, HANDSHAKES_OF_MEMBERS_MAX)
        } else {
            (&self.unknown_peers, HANDSHAKES_MAX)
        }
    }
}

impl Drop for Handshake {
    fn drop(&mut self) {
        let (places, _) = self.handshakes.places(self.of_member);
        places.lock().taken.remove(&self.number);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ip(last: u8) -> IpAddr {
        IpAddr::from([10, 0, 0, last])
    }

    #[test]
    fn unknown_peers_evict_each_other_but_never_a_member() {
        let handshakes = Arc::new(Handshakes::default());
        let address = std::net::SocketAddr::from((ip(1), 7000));
        handshakes.set_members(&BTreeMap::from([(NodeId(1), address.into())]));
        let (member, _) = handshakes.begin(ip(1));
        let mut unknown_peers: Vec<_> = (0..HANDSHAKES_MAX).map(|_| handshakes.begin(ip(9))).collect();
        assert!(unknown_peers.iter().all(|(_, crowded)| !crowded));
        let (newest, crowded) = handshakes.begin(ip(9));
        assert!(crowded && unknown_peers[0].0.release.is_cancelled() && !unknown_peers[1].0.release.is_cancelled());
        assert!(!member.release.is_cancelled() && !newest.release.is_cancelled());
        unknown_peers.pop();
        assert!(!handshakes.begin(ip(9)).1, "dropping a handshake frees its slot");
    }

    #[test]
    fn source_address_is_remembered_until_the_member_leaves() {
        let handshakes = Handshakes::default();
        let peers = |node| {
            let address = std::net::SocketAddr::from((ip(1), 7000));
            BTreeMap::from([(NodeId(node), address.into())])
        };
        handshakes.set_members(&peers(1));
        handshakes.seen(NodeId(1), ip(5));
        handshakes.seen(NodeId(7), ip(7));
        assert_eq!([1, 5, 7].map(|last| handshakes.is_known(ip(last))), [true, true, false]);
        handshakes.set_members(&peers(2));
        assert!(!handshakes.is_known(ip(5)));
    }
}
