//! Response bodies of the admin API for cluster status (`GET /v1/admin/cluster/status`) and configuration reloads.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The status of the cluster, as seen by the responding node.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct StatusBody {
    /// The ID of the responding node.
    pub node: u64,
    /// The cluster's ID, or `null` until the node has initialized or joined a cluster.
    pub cluster: Option<String>,
    /// The address that each node uses for traffic within the cluster, by node ID.
    pub nodes: BTreeMap<String, String>,
    /// The public API URL of each node, by node ID.
    pub public_urls: BTreeMap<String, String>,
    /// The IDs of the nodes that are moving their work and clients to other nodes before they stop.
    pub draining: Vec<u64>,
    /// The IDs of the non-voting nodes, which are permanent learners of every shard.
    #[serde(default)]
    pub non_voting: Vec<u64>,
    /// The Raft log format versions that each node's software supports, by node ID. Unreachable nodes are omitted.
    #[serde(default)]
    pub versions: BTreeMap<String, VersionsBody>,
    /// The pending upgrade of the Raft log format, or `null` if there is none. An upgrade is pending when all nodes
    /// support a newer format than the one in use.
    #[serde(default)]
    pub upgrade: Option<UpgradeBody>,
    /// The time zone database in use on the responding node.
    #[serde(default)]
    pub time_zones: Option<TimeZonesBody>,
    /// The shard replicas on the responding node.
    pub shards: Vec<ShardBody>,
    /// The shards that have no replica on the responding node.
    #[serde(default)]
    pub remote_shards: Vec<u32>,
    /// The target number of replicas per shard. If `null`, no target is set and the cluster does not move replicas
    /// automatically.
    #[serde(default)]
    pub replicas: Option<u16>,
    /// The zone (failure domain) of each node that has one, by node ID.
    #[serde(default)]
    pub zones: BTreeMap<String, String>,
    /// The replicas that are catching up, in the shards that the responding node leads or whose membership it is
    /// changing.
    #[serde(default)]
    pub catching_up: Vec<CatchUpBody>,
    /// The shards whose replica on the responding node is being repaired from its peers.
    #[serde(default)]
    pub repairing: Vec<u32>,
    /// The condition of each node, by node ID. Empty unless the request has `probe=true`.
    #[serde(default)]
    pub health: BTreeMap<String, NodeHealthBody>,
}

/// The most serious condition of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NodeHealthBody {
    /// One of `down`, `closed`, `repairing`, `behind`, `no_leader`, `low_disk` and `healthy`, or `up` for a node that
    /// responds but is too old to report its condition.
    pub state: String,
    /// The shards whose replicas have that condition. Empty if it concerns the whole node.
    pub shards: Vec<u32>,
    /// Why the first of those replicas is closed, if the state is `closed`. With `repairing`, it is set only if the
    /// node has no data of those shards.
    pub reason: Option<String>,
}

/// The progress of a replica that is copying data from its shard's leader.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CatchUpBody {
    /// The shard that the replica belongs to.
    pub shard: u32,
    /// The ID of the node that has the replica.
    pub node: u64,
    /// What the replica is doing: `waiting`, `rows`, `snapshot`, `install`, `log` or `fetch`.
    pub phase: String,
    /// The number of bytes that the current leader has sent, not counting log entries.
    pub sent_bytes: u64,
    /// The number of log entries by which the replica is behind the leader.
    pub lag: u64,
    /// The number of bytes of archive objects that the replica still has to fetch. Known only in the phase `fetch`.
    pub missing_bytes: u64,
    /// Seconds since the replica last made progress, or `null` if it has made none under the current leader.
    pub idle_s: Option<u64>,
}

/// The time zone database that a node uses: either the built-in one or the host's, whichever is newer.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TimeZonesBody {
    /// The release of the IANA time zone database.
    #[schema(example = "2026f")]
    pub release: String,
    /// `binary` for the built-in database, or the directory of the host's database.
    pub source: String,
}

/// The oldest and newest Raft log format versions that a node's software supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VersionsBody {
    /// The oldest Raft log format version that the node's software supports.
    pub oldest: u16,
    /// The newest Raft log format version that the node's software supports.
    pub newest: u16,
}

/// A pending upgrade of the Raft log format. All nodes support the new version, but it is not enabled until the upgrade
/// is finalized.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpgradeBody {
    /// The Raft log format version that the cluster will use after the upgrade.
    pub to: u16,
    /// The number of seconds until the upgrade is finalized automatically, or `null` if an operator must finalize it.
    pub due_s: Option<u64>,
}

impl StatusBody {
    /// Returns the ID of a shard's leader, or `None` if the responding node has no replica of the shard or knows no
    /// leader.
    pub fn leader(&self, shard: u32) -> Option<u64> {
        self.replica(shard)?.leader
    }

    /// Returns the status of the responding node's replica of a shard, if it has one.
    pub fn replica(&self, shard: u32) -> Option<&ShardBody> {
        self.shards.iter().find(|replica| replica.shard == shard)
    }
}

/// The Raft status of one shard replica.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ShardBody {
    /// The shard number. Shard 0 holds the cluster metadata.
    pub shard: u32,
    /// The replica's Raft role: `leader`, `follower`, `candidate`, `learner` or `stopped`.
    pub role: String,
    /// The replica's current Raft term.
    pub term: u64,
    /// The node ID of the shard's leader, or `null` if no leader is confirmed by a quorum.
    pub leader: Option<u64>,
    /// The node IDs of the shard's voting members.
    pub voters: Vec<u64>,
    /// The node IDs of the shard's non-voting members.
    pub learners: Vec<u64>,
    /// The index of the last entry in the replica's log.
    pub last_index: u64,
    /// The highest log index known to be committed.
    pub commit_index: u64,
    /// The highest log index applied to the state machine.
    pub applied_index: u64,
    /// The log index of the latest snapshot.
    pub snapshot_index: u64,
    /// The highest index purged from the log.
    pub purged_index: u64,
    /// The log index at which `digest` was computed.
    pub digest_index: u64,
    /// A hexadecimal digest of the replica's state at `digest_index`, for comparing replicas.
    pub digest: String,
    /// The Raft log format version that the shard currently uses. A node must support this version to host a replica.
    #[serde(default)]
    pub version: u16,
    /// The reason why the replica is not running, or `null` if it is running.
    #[serde(default)]
    pub closed: Option<String>,
    /// The number of commands queued for submission to the shard's Raft log.
    pub pending: u64,
    /// How many log entries each of the shard's other replicas is behind, by node ID. Reported only by the leader.
    pub lag: BTreeMap<String, u64>,
}

/// The result of reloading a node's configuration.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReloadBody {
    /// The settings that changed, in the order of the default configuration file. Every reload also reloads the
    /// certificates, even if their settings are unchanged.
    pub changes: Vec<ChangeBody>,
}

/// A node setting whose value changed in a configuration reload.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangeBody {
    /// The setting's name, as `section.key`.
    #[schema(example = "limits.connections")]
    pub setting: String,
    /// The previous value in TOML syntax, or an empty string if it was not set. Admin keys are shown only by name.
    #[schema(example = "100000")]
    pub from: String,
    /// The new value in TOML syntax, or an empty string if it is not set.
    #[schema(example = "50000")]
    pub to: String,
    /// Whether the change takes effect only after the node restarts.
    pub requires_restart: bool,
}
