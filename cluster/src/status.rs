//! Status information about a node and its shards.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::state_machine::ShardId;
use crate::transport::{NodeId, PeerAddress};
use crate::version::{Unreadable, Versions};

/// A 128-bit cluster ID, assigned when the cluster is created and displayed in hexadecimal.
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

/// The leadership of a shard, as this node sees it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Leadership {
    /// The leader, if one is known.
    pub leader: Option<NodeId>,
    /// The current Raft term.
    pub term: u64,
    /// Whether this node is the leader and has caught up. A new leader has caught up once it has applied the first log
    /// entry of its own term. It is `false` while the node lacks its [site's](crate::sites) lease, or the replica
    /// [lacks rows](crate::shards::Shards::lacks_rows).
    pub ready: bool,
}

/// The current Raft role of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// The replica leads the shard.
    Leader,
    /// The replica follows the leader and can vote.
    Follower,
    /// The replica is standing for election.
    Candidate,
    /// The replica follows the leader but cannot vote.
    Learner,
    /// The replica is closed or has shut down.
    Stopped,
}

/// The reason why a replica is closed. While it is closed, its node forwards client requests for the shard to other
/// nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum Closed {
    /// The node ran out of disk space or file descriptors. The replica reopens when they are available again.
    #[error("the disk is full or too many files are open")]
    NoSpace,
    /// This build cannot read the replica's log or snapshot. The replica reopens under a newer build.
    #[error(transparent)]
    Unreadable(Unreadable),
    /// The replica's state diverged from the other replicas, or its snapshots or rows are damaged. It reopens once it has
    /// been rebuilt from another replica.
    #[error("the replica is damaged or has diverged, and is being resynchronized from another node")]
    Resync,
    /// An internal error stopped the replica. It reopens when the node restarts.
    #[error("an internal error stopped the replica: restart the node and report the bug with the node's log")]
    Fault,
    /// The node's site is being promoted. The replica reopens when the promotion is decided.
    #[error("this site is being promoted: repeat the promotion if it was interrupted")]
    Promoting,
    /// A site was promoted without this node. The replica is replaced when the node rejoins.
    #[error("the node is fenced because a site was promoted without it: rejoin it")]
    Fenced,
}

impl Closed {
    /// All values that [`Self::reason`] can return.
    pub(crate) const REASONS: [&str; 6] = [
        "disk_full",
        "unreadable",
        "resync",
        "internal_error",
        "promoting",
        "fenced",
    ];

    /// Returns the value of the `reason` metric label.
    pub(crate) fn reason(&self) -> &'static str {
        match self {
            Self::NoSpace => "disk_full",
            Self::Unreadable(_) => "unreadable",
            Self::Resync => "resync",
            Self::Fault => "internal_error",
            Self::Promoting => "promoting",
            Self::Fenced => "fenced",
        }
    }
}

/// A newer version of the log format that all nodes support but that is not yet enabled on every shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Upgrade {
    /// The version of the log format that can be enabled.
    pub to: u16,
    /// Milliseconds until the version is enabled automatically, or `None` if an operator must enable it.
    pub due_ms: Option<u64>,
}

/// The replication progress of another replica, as the leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PeerProgress {
    /// The last log index known to be on the peer's disk.
    pub matched: u64,
    /// The number of log entries by which the peer is behind the leader.
    pub lag: u64,
}

/// What a replica that is catching up is currently doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum CatchUpPhase {
    /// The replica is not receiving anything yet.
    Waiting,
    /// The replica is receiving rows.
    Rows,
    /// The replica is receiving the snapshot file.
    Snapshot,
    /// The replica is restoring its state from the snapshot.
    Install,
    /// The replica is receiving or applying log entries.
    Log,
    /// The application is fetching data outside Raft. See [`crate::shards::CatchUp`].
    Fetch,
}

impl CatchUpPhase {
    /// Returns the phase's name in lowercase.
    pub fn name(self) -> &'static str {
        match self {
            Self::Waiting => "waiting",
            Self::Rows => "rows",
            Self::Snapshot => "snapshot",
            Self::Install => "install",
            Self::Log => "log",
            Self::Fetch => "fetch",
        }
    }
}

/// The progress of a learner, or of a replica that needed a snapshot, as the shard's leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CatchUpProgress {
    /// The shard that the replica belongs to.
    pub shard: ShardId,
    /// The node that has the replica.
    pub node: NodeId,
    /// What the replica is doing.
    pub phase: CatchUpPhase,
    /// The bytes of rows and snapshots that the current leader has sent.
    pub sent_bytes: u64,
    /// The number of log entries by which the replica is behind the leader.
    pub lag: u64,
    /// The bytes that the replica still has to fetch outside Raft. Known only in [`CatchUpPhase::Fetch`].
    pub missing_bytes: u64,
    /// Milliseconds since the replica last made progress, or `None` if it has made none under the current leader.
    pub idle_ms: Option<u64>,
}

impl CatchUpProgress {
    /// Returns how much is left of a `timeout` that restarts whenever the replica makes progress.
    pub fn time_left(&self, timeout: Duration) -> Duration {
        let idle = self.idle_ms.map_or(timeout, Duration::from_millis);
        timeout.saturating_sub(idle)
    }
}

/// The status of one replica on this node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardStatus {
    /// The shard that this replica belongs to.
    pub shard: ShardId,
    /// The current Raft term.
    pub term: u64,
    /// The shard's leader, or `None` if no leader is confirmed by a quorum.
    pub leader: Option<NodeId>,
    /// The replica's current Raft role.
    pub role: Role,
    /// The shard's voting members.
    pub voters: Vec<NodeId>,
    /// The shard's non-voting members.
    pub learners: Vec<NodeId>,
    /// The index of the last entry in the local log.
    pub last_index: u64,
    /// The last log index known to be committed.
    pub commit_index: u64,
    /// The last log index applied to the state machine.
    pub applied_index: u64,
    /// The last log index that the newest snapshot covers, or 0 if there is no snapshot.
    pub snapshot_index: u64,
    /// The last index purged from the log, or 0 if nothing has been purged.
    pub purged_index: u64,
    /// The log index that `digest` corresponds to. It never exceeds `applied_index`.
    pub digest_index: u64,
    /// The hash of the state at `digest_index`, for comparison with other replicas.
    pub digest: u64,
    /// The enabled [version of the log format](crate::version).
    pub version: u16,
    /// The reason why the replica is closed, or `None` if it is open.
    pub closed: Option<Closed>,
    /// The number of commands that are queued to be proposed.
    pub pending: u64,
    /// The replication progress of every other member. Empty unless this replica is the leader.
    pub peers: BTreeMap<NodeId, PeerProgress>,
}

impl ShardStatus {
    /// Returns the lag of each of [`Self::peers`]. A leader remembers what a peer has acknowledged even after the peer
    /// has lost it, so a peer that has no data according to `health` lags by the whole log.
    pub fn lags(&self, health: &BTreeMap<NodeId, NodeHealth>) -> BTreeMap<NodeId, u64> {
        let lags = self.peers.iter().map(|(node, progress)| {
            let is_empty = health.get(node).is_some_and(|peer| peer.has_no_data(self.shard));
            (*node, if is_empty { self.last_index } else { progress.lag })
        });
        lags.collect()
    }

    /// Returns the status of a closed replica.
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
    /// The ID of the reporting node.
    pub node: NodeId,
    /// The cluster's ID, or `None` until this node creates or joins a cluster.
    pub cluster: Option<ClusterId>,
    /// The address of every known node, including this one.
    pub nodes: BTreeMap<NodeId, PeerAddress>,
    /// The versions of the log format that each responding node supports.
    pub versions: BTreeMap<NodeId, Versions>,
    /// The available upgrade to a newer version of the log format, if any.
    pub upgrade: Option<Upgrade>,
    /// The replicas on this node.
    pub shards: Vec<ShardStatus>,
    /// The shards that have no replica on this node, or one that is still copying its rows.
    pub remote_shards: BTreeSet<ShardId>,
    /// The replicas that are catching up, in the shards that this node leads or whose membership it is changing.
    pub catching_up: Vec<CatchUpProgress>,
    /// The shards whose replica on this node is being repaired from its peers.
    #[serde(default)]
    pub repairing: BTreeSet<ShardId>,
}

/// The condition of a node, from the most to the least serious.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeState {
    /// The node does not respond.
    Down,
    /// A replica is closed, for a reason other than a repair.
    Closed,
    /// A replica is being repaired from its peers, or is missing and waits for that.
    Repairing,
    /// A replica is catching up, has stalled or lags far behind another.
    Behind,
    /// A replica knows no leader that a quorum confirms.
    NoLeader,
    /// The node's disk is nearly full.
    LowDisk,
    /// The node responds, but its build is too old to report its condition.
    Up,
    /// Nothing is wrong.
    Healthy,
}

impl NodeState {
    /// Returns the state's name in the admin API.
    pub fn name(self) -> &'static str {
        match self {
            Self::Down => "down",
            Self::Closed => "closed",
            Self::Repairing => "repairing",
            Self::Behind => "behind",
            Self::NoLeader => "no_leader",
            Self::LowDisk => "low_disk",
            Self::Up => "up",
            Self::Healthy => "healthy",
        }
    }
}

/// The most serious condition of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeHealth {
    /// The condition.
    pub state: NodeState,
    /// The shards whose replicas have that condition. Empty if it concerns the whole node.
    pub shards: Vec<ShardId>,
    /// Why the first of those replicas is closed, if the state is [`NodeState::Closed`]. With
    /// [`NodeState::Repairing`], it is set only if the node has no data of those shards.
    pub reason: Option<String>,
}

impl NodeHealth {
    /// Returns whether the node has no data of `shard`, of which it is a member.
    fn has_no_data(&self, shard: ShardId) -> bool {
        // A repair concerns the whole node only if it has no replica at all.
        self.state == NodeState::Repairing
            && (self.shards.is_empty() || (self.reason.is_some() && self.shards.contains(&shard)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_without_data_lags_by_the_whole_log() {
        let (shard, peer) = (ShardId(1), NodeId(2));
        let leader = ShardStatus {
            last_index: 12,
            closed: None,
            peers: BTreeMap::from([(peer, PeerProgress { matched: 12, lag: 0 })]),
            ..ShardStatus::closed(shard, Closed::Fault)
        };
        for (state, shards, reason, lag) in [
            (NodeState::Repairing, vec![shard], Some("no data"), 12),
            (NodeState::Repairing, vec![], None, 12),
            (NodeState::Repairing, vec![ShardId(0)], Some("no data"), 0),
            (NodeState::Repairing, vec![shard], None, 0),
            (NodeState::Healthy, vec![], None, 0),
        ] {
            let reason = reason.map(str::to_owned);
            let health = BTreeMap::from([(peer, NodeHealth { state, shards, reason })]);
            assert_eq!(leader.lags(&health)[&peer], lag, "{health:?}");
        }
    }
}
