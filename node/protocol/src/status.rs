//! What a node says of its cluster: `GET /v1/admin/cluster/status`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The cluster, as one node sees it.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct StatusBody {
    /// The node that answers.
    pub node: u64,
    /// The cluster's number; absent before it is made or joined.
    pub cluster: Option<String>,
    /// Nodes and their cluster addresses.
    pub nodes: BTreeMap<String, String>,
    /// Public addresses of nodes.
    pub public_urls: BTreeMap<String, String>,
    /// Nodes that drain.
    pub draining: Vec<u64>,
    /// Versions that the build of each node reads; those that do not answer are not in it.
    #[serde(default)]
    pub versions: BTreeMap<String, VersionsBody>,
    /// A newer version that every node reads; absent when there is none.
    #[serde(default)]
    pub upgrade: Option<UpgradeBody>,
    /// Rules of time zones on the node that answers.
    #[serde(default)]
    pub time_zones: Option<TimeZonesBody>,
    /// Replicas on the node that answers.
    pub shards: Vec<ShardBody>,
    /// Shards that other nodes hold, and this one does not.
    #[serde(default)]
    pub remote_shards: Vec<u32>,
    /// So many nodes are to hold each shard; absent: as they were added.
    #[serde(default)]
    pub replicas: Option<u16>,
    /// Zones of nodes that have one.
    #[serde(default)]
    pub zones: BTreeMap<String, String>,
}

/// Rules of time zones: the newest of the binary's and the host's.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct TimeZonesBody {
    /// Release of the IANA data base.
    #[schema(example = "2026f")]
    pub release: String,
    /// `binary`, or the host's folder.
    pub source: String,
}

/// Versions of the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct VersionsBody {
    /// The oldest.
    pub oldest: u16,
    /// The newest.
    pub newest: u16,
}

/// What can be switched on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UpgradeBody {
    /// The version.
    pub to: u16,
    /// In so many seconds the cluster does it by itself; absent when only an operator does.
    pub due_s: Option<u64>,
}

impl StatusBody {
    /// Who leads a shard, as far as the node that answers knows.
    pub fn leader(&self, shard: u32) -> Option<u64> {
        self.replica(shard)?.leader
    }

    /// Its replica of a shard.
    pub fn replica(&self, shard: u32) -> Option<&ShardBody> {
        self.shards.iter().find(|replica| replica.shard == shard)
    }
}

/// A replica.
#[derive(Debug, Clone, Serialize, Deserialize, ToSchema)]
pub struct ShardBody {
    /// The shard; 0 is the directory.
    pub shard: u32,
    /// `leader`, `follower`, `candidate`, `learner` or `stopped`.
    pub role: String,
    /// Current term.
    pub term: u64,
    /// The leader, if there is one whom a majority of the members confirms.
    pub leader: Option<u64>,
    /// Members with a vote.
    pub voters: Vec<u64>,
    /// Members without one.
    pub learners: Vec<u64>,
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
    /// Index of `digest`.
    pub digest_index: u64,
    /// Digest of the state at `digest_index`, hexadecimal.
    pub digest: String,
    /// The version in force: what a build must read to take part.
    #[serde(default)]
    pub version: u16,
    /// Why the replica is closed; absent when it is not.
    #[serde(default)]
    pub closed: Option<String>,
    /// Commands that wait to be proposed.
    pub pending: u64,
    /// On the leader: entries that each other member lacks.
    pub lag: BTreeMap<String, u64>,
}

/// What the configuration of a node says now, and did not when it was read before.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReloadBody {
    /// By the order of the file. Certificates are read again with every reload, whether their settings have changed or not.
    pub changes: Vec<ChangeBody>,
}

/// A setting that is another one now.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ChangeBody {
    /// `section.key`.
    #[schema(example = "limits.connections")]
    pub setting: String,
    /// As the node has it, in TOML; empty: not given. Of keys, the names.
    #[schema(example = "100000")]
    pub from: String,
    /// As it is written.
    #[schema(example = "50000")]
    pub to: String,
    /// Whether it holds from the next start on only.
    pub requires_restart: bool,
}
