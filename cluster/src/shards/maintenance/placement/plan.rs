//! Plans replica moves, one at a time. The goal is for each shard to have the desired number of replicas, spread over
//! zones and balanced across nodes.
//!
//! A placement is scored by two costs. The zone cost is the sum of the squared number of replicas that each shard has
//! in each zone. The node cost, which breaks ties, is the sum of the squared number of replicas on each node. Every
//! move must lower the cost, which guarantees that planning terminates.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Sub;

use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// One change to the placement of a shard's replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Step {
    /// Adds a replica of the shard on the node. It votes unless the node is at a standby site.
    Add(ShardId, NodeId),
    /// Removes the shard's replica from the node.
    Remove(ShardId, NodeId),
}

/// A node that is eligible to host replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Node {
    pub(super) zone: String,
    /// Whether the node is responding. A briefly unavailable node keeps its replicas but is assigned no new ones.
    pub(super) answers: bool,
}

pub(super) type Nodes = BTreeMap<NodeId, Node>;
type Placed = BTreeMap<ShardId, BTreeSet<NodeId>>;

/// How much one replica on a given node adds to the imbalance across zones and across nodes, in that order. Imbalance
/// is the sum of squared replica counts. The zone value takes precedence in comparisons.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct NodeLoad(i64, i64);

impl Sub for NodeLoad {
    type Output = Self;

    fn sub(self, other: Self) -> Self {
        Self(self.0 - other.0, self.1 - other.1)
    }
}

/// Returns the next replica to add or remove, or `None` if no change is needed or possible. `nodes` may host replicas
/// and `leaving` are being decommissioned, so no node may be in both.
pub(super) fn next_step(nodes: &Nodes, leaving: &BTreeSet<NodeId>, placed: &Placed, replicas: usize) -> Option<Step> {
    let held = |node: &NodeId| placed.values().filter(|members| members.contains(node)).count() as i64;
    let held: BTreeMap<NodeId, i64> = nodes.keys().map(|node| (*node, held(node))).collect();
    let zone = |node: &NodeId| nodes.get(node).map(|node| node.zone.as_str());
    let in_zone = |members: &BTreeSet<NodeId>, node: &NodeId| {
        let there = members.iter().filter(|member| zone(member) == zone(node));
        there.count() as i64
    };
    // (n + 1)² − n², and n² − (n − 1)².
    let joins =
        |members: &BTreeSet<NodeId>, node: &NodeId| NodeLoad(2 * in_zone(members, node) + 1, 2 * held[node] + 1);
    let leaves =
        |members: &BTreeSet<NodeId>, node: &NodeId| NodeLoad(2 * in_zone(members, node) - 1, 2 * held[node] - 1);
    let wanted = replicas.min(nodes.len());
    let stay = |members: &BTreeSet<NodeId>| -> BTreeSet<NodeId> {
        members
            .iter()
            .copied()
            .filter(|node| nodes.contains_key(node))
            .collect()
    };
    let others = |members: &BTreeSet<NodeId>| -> Vec<NodeId> {
        let others = nodes.iter().filter(|(node, is)| is.answers && !members.contains(node));
        others.map(|(node, _)| *node).collect()
    };

    // Add missing replicas before removing surplus ones.
    for (shard, members) in placed {
        let stay = stay(members);
        if stay.len() < wanted
            && let Some(node) = others(members).into_iter().min_by_key(|node| joins(&stay, node))
        {
            return Some(Step::Add(*shard, node));
        }
    }
    for (shard, members) in placed {
        let stay = stay(members);
        let leaves_now = members.intersection(leaving).next().filter(|_| stay.len() >= wanted);
        // Keep an unavailable node's replica until it is replaced, because the node may return.
        let gone = members.difference(&stay).next().filter(|_| stay.len() >= replicas);
        let surplus = stay.iter().max_by_key(|node| (leaves(&stay, node), Reverse(**node)));
        if let Some(node) = leaves_now.or(gone).or(surplus.filter(|_| stay.len() > wanted)) {
            return Some(Step::Remove(*shard, *node));
        }
    }
    // Do not rebalance while a node is unavailable, because it may return soon.
    if nodes.values().any(|node| !node.answers) {
        return None;
    }
    let mut best: Option<(NodeLoad, Step)> = None;
    for (shard, members) in placed {
        let stay = stay(members);
        for from in &stay {
            let mut left = stay.clone();
            left.remove(from);
            for to in others(members) {
                let gain = leaves(&stay, from) - joins(&left, &to);
                if gain > best.map_or(NodeLoad(0, 0), |(gain, _)| gain) {
                    best = Some((gain, Step::Add(*shard, to)));
                }
            }
        }
    }
    best.map(|(_, step)| step)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOBODY: BTreeSet<NodeId> = BTreeSet::new();

    /// Creates one node per character of `zones`, numbered from 1, with that character as its zone.
    fn nodes(zones: &str) -> Nodes {
        let zones = zones.chars().map(String::from);
        let nodes = zones.map(|zone| Node { zone, answers: true });
        (1..).map(NodeId).zip(nodes).collect()
    }

    fn everywhere(nodes: &Nodes, shards: u32) -> Placed {
        let all: BTreeSet<NodeId> = nodes.keys().copied().collect();
        (1..=shards).map(|shard| (ShardId(shard), all.clone())).collect()
    }

    /// Applies planned replica additions and removals to `placed` until no more are needed, and returns how many were
    /// applied.
    fn settle(nodes: &Nodes, placed: &mut Placed, replicas: usize) -> usize {
        for steps in 0..10_000 {
            match next_step(nodes, &NOBODY, placed, replicas) {
                Some(Step::Add(shard, node)) => assert!(placed.get_mut(&shard).unwrap().insert(node)),
                Some(Step::Remove(shard, node)) => assert!(placed.get_mut(&shard).unwrap().remove(&node)),
                None => return steps,
            }
        }
        panic!("placement did not converge: {placed:?}")
    }

    fn held(nodes: &Nodes, placed: &Placed) -> Vec<usize> {
        let held = |node| placed.values().filter(|members| members.contains(node)).count();
        nodes.keys().map(held).collect()
    }

    fn assert_spread(nodes: &Nodes, placed: &Placed, replicas: usize) {
        let zones: BTreeSet<&str> = nodes.values().map(|node| node.zone.as_str()).collect();
        for members in placed.values() {
            assert_eq!(members.len(), replicas);
            let there: BTreeSet<&str> = members.iter().map(|node| nodes[node].zone.as_str()).collect();
            assert_eq!(there.len(), replicas.min(zones.len()), "{placed:?}");
        }
    }

    #[test]
    fn fully_replicated_cluster_spreads_evenly() {
        let six = nodes("aabbcc");
        let mut placed = everywhere(&six, 8);
        settle(&six, &mut placed, 3);
        assert_spread(&six, &placed, 3);
        assert_eq!(held(&six, &placed), [4; 6]);
        assert_eq!(next_step(&six, &NOBODY, &placed, 3), None);
    }

    #[test]
    fn new_nodes_get_their_share_in_the_fewest_moves() {
        let five = nodes("-----");
        let mut placed: Placed = everywhere(&nodes("---"), 10);
        // Twelve replicas move, in two steps each.
        assert_eq!(settle(&five, &mut placed, 3), 24);
        assert_eq!(held(&five, &placed), [6; 5]);
    }

    #[test]
    fn lost_node_is_replaced_but_briefly_unavailable_node_is_not() {
        let mut five = nodes("abcab");
        let mut placed = everywhere(&five, 4);
        settle(&five, &mut placed, 3);
        let before = placed.clone();
        five.get_mut(&NodeId(3)).unwrap().answers = false;
        assert_eq!(settle(&five, &mut placed, 3), 0);
        five.remove(&NodeId(3));
        let first = next_step(&five, &NOBODY, &placed, 3);
        assert!(matches!(first, Some(Step::Add(..))), "{first:?}");
        settle(&five, &mut placed, 3);
        assert_spread(&five, &placed, 3);
        assert_ne!(placed, before);
        // No other node is available as a replacement.
        let placed = everywhere(&nodes("abc"), 4);
        assert_eq!(next_step(&nodes("ab"), &NOBODY, &placed, 3), None);
        // A decommissioned node is removed regardless of the desired replica count.
        let leaves = next_step(&nodes("ab"), &[NodeId(3)].into(), &placed, usize::MAX);
        assert_eq!(leaves, Some(Step::Remove(ShardId(1), NodeId(3))));
    }

    #[test]
    fn random_placements_converge() {
        for seed in 0..200_u64 {
            // A simple linear congruential generator is random enough here.
            let mut state = seed;
            let mut below = |most: u64| {
                state = state
                    .wrapping_mul(6_364_136_223_846_793_005)
                    .wrapping_add(1_442_695_040_888_963_407);
                (state >> 33) % most
            };
            let zones: String = (0..3 + below(7)).map(|_| ['a', 'b', 'c'][below(3) as usize]).collect();
            let nodes = nodes(&zones);
            let replicas = 3 + below(3) as usize;
            let mut placed = Placed::new();
            for shard in 1..=1 + below(12) as u32 {
                let members = nodes.keys().copied().filter(|_| below(2) == 0);
                placed.insert(ShardId(shard), members.collect());
            }
            settle(&nodes, &mut placed, replicas);
            assert_spread(&nodes, &placed, replicas.min(nodes.len()));
        }
    }
}
