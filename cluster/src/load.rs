//! The measured load of shards, and the reports from which an application balances their leaders.
//!
//! Each replica averages its shard's commands per second over log time.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::state_machine::ShardId;
use crate::transport::NodeId;

/// The time constant of the moving average, in seconds.
const TIME_CONSTANT_S: f64 = 30.0;

/// An exponentially weighted moving average of commands per second.
///
/// A shard's average runs on the log's timestamps. A new leader therefore already knows the rate, and replaying old
/// entries does not look like a burst.
#[derive(Default)]
pub struct CommandRate {
    rate: f64,
    at_ms: u64,
}

impl CommandRate {
    /// Counts commands at the time `at_ms`, in milliseconds since any fixed origin.
    pub fn record(&mut self, at_ms: u64, commands: usize) {
        self.rate = self.decayed(at_ms) + commands as f64 / TIME_CONSTANT_S;
        self.at_ms = at_ms;
    }

    /// Returns the average at the time `now_ms`.
    pub fn per_second(&self, now_ms: u64) -> u64 {
        self.decayed(now_ms).round() as u64
    }

    fn decayed(&self, now_ms: u64) -> f64 {
        let elapsed_s = now_ms.saturating_sub(self.at_ms) as f64 / 1_000.0;
        self.rate * (-elapsed_s / TIME_CONSTANT_S).exp()
    }
}

/// The reason why a node declines to lead a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UnfitToLead {
    /// The node is draining.
    Draining,
    /// Its disk is nearly full.
    LowDisk,
    /// Its disk is slow, or recently made it step down.
    SlowDisk,
    /// Its clock differs too much from the cluster's.
    ClockSkew,
}

/// A node's report on one of its open replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaReport {
    /// The term in which this replica leads, or `None` if it does not.
    pub leader_term: Option<u64>,
    /// The shard's voters.
    pub voters: BTreeSet<NodeId>,
    /// The shard's commands per second, averaged over about 30 seconds.
    pub load: u64,
    /// The timestamp of the last applied entry, in Unix milliseconds.
    pub applied_at_ms: u64,
    /// Why the replica must not become the leader, if there is a reason.
    pub unfit: Option<UnfitToLead>,
    /// Milliseconds since balancing last moved the leadership away from this replica.
    pub rebalanced_ms_ago: Option<u64>,
}

/// The reports of all nodes, collected at about the same time.
#[derive(Clone, Debug, Default)]
pub struct LoadSurvey {
    /// All shards of the cluster.
    pub shards: BTreeSet<ShardId>,
    /// The open replicas of each node that responded.
    pub nodes: BTreeMap<NodeId, BTreeMap<ShardId, ReplicaReport>>,
    /// The nodes that did not respond.
    pub unreachable: BTreeSet<NodeId>,
}

impl LoadSurvey {
    /// Returns the reports on `shard`, ordered by node.
    pub fn replicas(&self, shard: ShardId) -> impl Iterator<Item = (NodeId, &ReplicaReport)> {
        self.nodes
            .iter()
            .filter_map(move |(node, reports)| Some((*node, reports.get(&shard)?)))
    }

    /// Returns the leader of `shard` and its report. If two nodes claim to lead, the higher term wins.
    pub fn leader(&self, shard: ShardId) -> Option<(NodeId, &ReplicaReport)> {
        self.replicas(shard)
            .filter(|(_, report)| report.leader_term.is_some())
            .max_by_key(|(_, report)| report.leader_term)
    }

    /// Returns whether `shard` has a leader, and a majority of its voters responded.
    pub fn has_quorum(&self, shard: ShardId) -> bool {
        self.leader(shard).is_some_and(|(_, led)| {
            let present = self.replicas(shard).filter(|(node, _)| led.voters.contains(node));
            present.count() > led.voters.len() / 2
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_follows_a_steady_load_and_decays() {
        let mut rate = CommandRate::default();
        for tick in 1..=3_000 {
            rate.record(tick * 100, 10);
        }
        assert_eq!(rate.per_second(300_000), 100);
        assert_eq!(rate.per_second(330_000), 37);
        assert_eq!(rate.per_second(600_000), 0);
        assert_eq!(rate.per_second(0), 100, "a clock that is behind adds no load");
    }
}
