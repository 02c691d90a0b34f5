//! Who is being greeted: so many at a time, and members' addresses have places of their own.
//!
//! ```text
//!   accepted ──► from a member's address? ──yes──► members' places  ─┐
//!                                  └───────no────► strangers' places ─┴─► all taken: whoever has had theirs longest is let go
//! ```
//!
//! A member greets within milliseconds, whoever is silent holds a place until the deadline. So the newest always gets one, and a member
//! comes in even from an address that nobody knows: behind a NAT, by another interface, under a name that now means another
//! address. Having come in once, it is known there.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;

use crate::limits::{HANDSHAKES_MAX, HANDSHAKES_OF_MEMBERS_MAX, INBOUND_MAX};
use crate::transport::{NodeId, PeerAddress};

/// The places of one listener.
#[derive(Default)]
pub(super) struct Handshakes {
    known: RwLock<KnownPeers>,
    unknown_peers: Mutex<Slots>,
    members: Mutex<Slots>,
}

#[derive(Default)]
struct KnownPeers {
    nodes: BTreeSet<NodeId>,
    /// What they are reached at.
    told: BTreeSet<IpAddr>,
    /// Where they came from.
    seen: BTreeMap<IpAddr, NodeId>,
}

/// Those under way, oldest first.
#[derive(Default)]
struct Slots {
    next: u64,
    taken: BTreeMap<u64, CancellationToken>,
}

/// One handshake; its place is free again when it is dropped.
pub(super) struct Handshake {
    handshakes: Arc<Handshakes>,
    of_member: bool,
    number: u64,
    /// Somebody newer has its place.
    pub(super) release: CancellationToken,
}

impl Handshakes {
    /// Who the members are from now on, and where.
    pub(super) fn set_members(&self, peers: &BTreeMap<NodeId, PeerAddress>) {
        let mut known = self.known.write();
        known.nodes = peers.keys().copied().collect();
        // Who has a name is known by where they came from.
        let addresses = peers.values().filter_map(|peer| match peer {
            PeerAddress::At(address) => Some(address.ip().to_canonical()),
            PeerAddress::Named(..) => None,
        });
        known.told = addresses.collect();
        known.seen.retain(|_, node| peers.contains_key(node));
    }

    /// A node has proved its name, coming from there.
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
        known.told.contains(&from) || known.seen.contains_key(&from)
    }

    /// Takes a place. The second tells whether somebody else had to go for it.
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
    fn strangers_let_each_other_go_and_never_a_member() {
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
        assert!(!handshakes.begin(ip(9)).1, "a place is free again");
    }

    #[test]
    fn a_member_is_known_where_it_came_from_until_it_leaves() {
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
