//! The shapes of network partitions, each defined by the set of one-way links that it cuts.

use std::collections::BTreeSet;
use std::fmt;

use super::Host;

/// A one-way network link, as `(sender, receiver)`.
pub type Line = (Host, Host);

/// The shape of a network partition. Clients can still reach every node unless the variant says otherwise.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Partition {
    /// Packets between two hosts are dropped in one direction only.
    OneWay {
        /// The host whose packets are dropped.
        from: Host,
        /// The host that no longer receives the packets.
        to: Host,
    },
    /// Packets between two hosts are dropped in both directions.
    Between(Host, Host),
    /// A node is isolated from all other nodes, but clients can still reach it.
    Lonely(Host),
    /// A node loses either its incoming or its outgoing links to all other nodes.
    Deaf {
        /// The node whose links are cut in one direction.
        node: Host,
        /// Whether the node's incoming packets are dropped. If false, its outgoing packets are dropped.
        hears_nobody: bool,
    },
    /// A node is isolated from the clients, but other nodes can still reach it.
    Hidden(Host),
    /// A node is isolated from all other nodes and from the clients.
    Gone(Host),
    /// The given nodes are isolated from the remaining nodes, but can reach each other.
    Split(BTreeSet<Host>),
    /// All nodes except the given one are split into two halves that cannot reach each other. The given node can reach
    /// both halves.
    Bridge(Host),
    /// Each node can reach only its two neighbors in a ring ordered by node number. With fewer than four nodes, no link
    /// is cut.
    Ring,
}

impl Partition {
    /// Returns the one-way links to block in order to create this partition among `nodes`. The result may include links
    /// to and from the client host.
    pub fn lines(&self, nodes: &[Host]) -> BTreeSet<Line> {
        let rest = |but: Host| nodes.iter().copied().filter(move |node| *node != but);
        match self {
            Self::OneWay { from, to } => BTreeSet::from([(*from, *to)]),
            Self::Between(a, b) => both_ways([(*a, *b)]),
            Self::Lonely(node) => both_ways(rest(*node).map(|other| (*node, other))),
            Self::Deaf {
                node,
                hears_nobody: true,
            } => rest(*node).map(|other| (other, *node)).collect(),
            Self::Deaf { node, .. } => rest(*node).map(|other| (*node, other)).collect(),
            Self::Hidden(node) => both_ways([(*node, Host::Clients)]),
            Self::Gone(node) => both_ways(rest(*node).chain([Host::Clients]).map(|other| (*node, other))),
            Self::Split(part) => {
                let (these, those): (Vec<_>, Vec<_>) = nodes.iter().partition(|node| part.contains(node));
                between(&these, &those)
            }
            Self::Bridge(middle) => {
                let others: Vec<_> = rest(*middle).collect();
                let (these, those) = others.split_at(others.len() / 2);
                between(these, those)
            }
            Self::Ring => non_neighbors_in_ring(nodes),
        }
    }
}

fn both_ways(pairs: impl IntoIterator<Item = Line>) -> BTreeSet<Line> {
    pairs.into_iter().flat_map(|(a, b)| [(a, b), (b, a)]).collect()
}

fn between(these: &[Host], those: &[Host]) -> BTreeSet<Line> {
    both_ways(these.iter().flat_map(|a| those.iter().map(|b| (*a, *b))))
}

fn non_neighbors_in_ring(nodes: &[Host]) -> BTreeSet<Line> {
    let count = nodes.len();
    let pairs = (0..count).flat_map(|a| (0..a).map(move |b| (a, b)));
    let non_neighbors = pairs.filter(|(a, b)| !matches!(a - b, 1) && a - b != count - 1);
    both_ways(non_neighbors.map(|(a, b)| (nodes[a], nodes[b])))
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OneWay { from, to } => write!(f, "packets from {from} to {to} are dropped"),
            Self::Between(a, b) => write!(f, "{a} and {b} cannot reach each other"),
            Self::Lonely(node) => write!(f, "{node} is isolated from the other nodes"),
            Self::Deaf {
                node,
                hears_nobody: true,
            } => write!(f, "{node} cannot receive from other nodes"),
            Self::Deaf { node, .. } => write!(f, "{node} cannot send to other nodes"),
            Self::Hidden(node) => write!(f, "clients cannot reach {node}"),
            Self::Gone(node) => write!(f, "{node} is isolated from all nodes and clients"),
            Self::Split(part) => {
                write!(f, "split from the other nodes:")?;
                part.iter().try_for_each(|node| write!(f, " {node}"))
            }
            Self::Bridge(middle) => write!(f, "only {middle} can reach both halves of the cluster"),
            Self::Ring => write!(f, "each node can reach only its neighbors in a ring"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(count: u8) -> Vec<Host> {
        (1..=count).map(Host::Node).collect()
    }

    fn cut(partition: &Partition, count: u8) -> Vec<String> {
        let lines = partition.lines(&nodes(count));
        lines.iter().map(|(from, to)| format!("{from}>{to}")).collect()
    }

    #[test]
    fn bridge_node_reaches_both_halves() {
        let bridge = Partition::Bridge(Host::Node(3));
        let lines = bridge.lines(&nodes(5));
        assert_eq!(lines.len(), 8, "expected four pairs cut in both directions: {lines:?}");
        assert!(lines.iter().all(|(a, b)| *a != Host::Node(3) && *b != Host::Node(3)));
        assert_eq!(cut(&Partition::Bridge(Host::Node(1)), 3), ["n2>n3", "n3>n2"]);
    }

    #[test]
    fn ring_leaves_each_node_two_neighbors() {
        let lines = Partition::Ring.lines(&nodes(5));
        for node in nodes(5) {
            assert_eq!(lines.iter().filter(|(from, _)| *from == node).count(), 2, "{lines:?}");
        }
        assert!(!lines.contains(&(Host::Node(1), Host::Node(5))));
        assert_eq!(cut(&Partition::Ring, 4), ["n1>n3", "n2>n4", "n3>n1", "n4>n2"]);
        assert!(cut(&Partition::Ring, 3).is_empty());
    }

    #[test]
    fn partitions_cut_the_expected_directions_and_client_links() {
        let one_way = Partition::OneWay {
            from: Host::Node(1),
            to: Host::Node(2),
        };
        assert_eq!(cut(&one_way, 3), ["n1>n2"]);
        assert_eq!(
            cut(&Partition::Lonely(Host::Node(2)), 3),
            ["n1>n2", "n2>n1", "n2>n3", "n3>n2"]
        );
        assert_eq!(cut(&Partition::Hidden(Host::Node(2)), 3), ["clients>n2", "n2>clients"]);
        assert_eq!(
            cut(&Partition::Gone(Host::Node(2)), 2),
            ["clients>n2", "n1>n2", "n2>clients", "n2>n1"]
        );
        let deaf = |hears_nobody| Partition::Deaf {
            node: Host::Node(1),
            hears_nobody,
        };
        assert_eq!(cut(&deaf(true), 3), ["n2>n1", "n3>n1"]);
        assert_eq!(cut(&deaf(false), 3), ["n1>n2", "n1>n3"]);
        let split = Partition::Split(BTreeSet::from([Host::Node(1), Host::Node(2)]));
        assert_eq!(cut(&split, 3), ["n1>n3", "n2>n3", "n3>n1", "n3>n2"]);
    }
}
