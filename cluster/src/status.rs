//! What a node can tell about itself and its shards.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::state_machine::ShardId;
use crate::transport::{NodeId, PeerAddress};
use crate::version::{Unreadable, Versions};

/// A cluster's number, made once by `init`; 128 random bits, written as hexadecimal.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct ClusterId(pub u128);

impl std::fmt::Display for ClusterId {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}

impl std::str::FromStr for ClusterId {
    type Err = std::num::ParseIntError;

    fn from_str(s: &str) -> Result<Self, Self::Err> {
        u128::from_str_radix(s, 16).map(Self)
    }
}

impl Serialize for ClusterId {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for ClusterId {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        text.parse().map_err(serde::de::Error::custom)
    }
}

/// Who leads a shard, as this node knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The term.
    pub term: u64,
    /// This node leads, and the first entry of its term is applied here.
    pub ready: bool,
}

/// What a replica is at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Leads the shard.
    Leader,
    /// Follows, with a vote.
    Follower,
    /// Stands for election.
    Candidate,
    /// Follows without a vote.
    Learner,
    /// Stopped.
    Stopped,
}

/// Why a replica is closed. Clients of its node are served by way of the others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Closed {
    /// It opens again when there is room.
    #[error("there is no room on the disk, or too many files are open")]
    NoSpace,
    /// It opens again when a newer build runs.
    #[error(transparent)]
    Unreadable(Unreadable),
    /// It opens again when the leader has sent all of it.
    #[error("its state was not that of the other replicas; it is filled anew from the leader")]
    Resync,
    /// It opens again when the node is started again.
    #[error("a fault of this program ended its replica: start the node again, and tell us, with its log")]
    Fault,
}

impl Closed {
    /// All that [`Self::reason`] gives.
    pub(crate) const REASONS: [&str; 4] = ["disk_full", "unreadable", "resync", "internal_error"];

    /// As metrics have it.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::NoSpace => "disk_full",
            Self::Unreadable(_) => "unreadable",
            Self::Resync => "resync",
            Self::Fault => "internal_error",
        }
    }
}

/// A newer version that all nodes read, and that is not on everywhere.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upgrade {
    /// The version.
    pub to: u16,
    /// When it is switched on by itself, in milliseconds from now; `None`: only an operator does.
    pub due_ms: Option<u64>,
}

/// How far the leader knows a peer's replica to be.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerProgress {
    /// Last index known to be on the peer's disk.
    pub matched: u64,
    /// Entries it lacks.
    pub lag: u64,
}

/// One local replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardStatus {
    /// The shard.
    pub shard: ShardId,
    /// Current term.
    pub term: u64,
    /// The leader, if there is one whom a majority confirms.
    pub leader: Option<NodeId>,
    /// This replica's part.
    pub role: Role,
    /// Members with a vote.
    pub voters: Vec<NodeId>,
    /// Members without one.
    pub learners: Vec<NodeId>,
    /// Last index in the log.
    pub last_index: u64,
    /// Last index known to be committed.
    pub commit_index: u64,
    /// Last index applied.
    pub applied_index: u64,
    /// Index of the newest snapshot.
    pub snapshot_index: u64,
    /// Last index purged from the log.
    pub purged_index: u64,
    /// The index at which `digest` was taken, at most `applied_index`.
    pub digest_index: u64,
    /// Digest of the state at `digest_index`.
    pub digest: u64,
    /// The version in force ([`crate::version`]).
    pub version: u16,
    /// Why it is closed, if it is.
    pub closed: Option<Closed>,
    /// Commands waiting in the proposer.
    pub pending: u64,
    /// On the leader only: every other member's progress.
    pub peers: BTreeMap<NodeId, PeerProgress>,
}

impl ShardStatus {
    /// Of a replica that did not open.
    pub(crate) fn closed(shard: ShardId, why: Closed) -> Self {
        Self {
            shard,
            term: 0,
            leader: None,
            role: Role::Stopped,
            voters: Vec::new(),
            learners: Vec::new(),
            last_index: 0,
            commit_index: 0,
            applied_index: 0,
            snapshot_index: 0,
            purged_index: 0,
            digest_index: 0,
            digest: 0,
            version: 0,
            closed: Some(why),
            pending: 0,
            peers: BTreeMap::new(),
        }
    }
}

/// One node's view of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// This node.
    pub node: NodeId,
    /// The cluster, once it is made or joined.
    pub cluster: Option<ClusterId>,
    /// Every node that this one knows, itself included.
    pub nodes: BTreeMap<NodeId, PeerAddress>,
    /// What the build of each node reads, of those that answer.
    pub versions: BTreeMap<NodeId, Versions>,
    /// What could be switched on.
    pub upgrade: Option<Upgrade>,
    /// The replicas on this node.
    pub shards: Vec<ShardStatus>,
    /// Shards that other nodes hold, and this one does not, or not yet.
    pub remote_shards: BTreeSet<ShardId>,
}
