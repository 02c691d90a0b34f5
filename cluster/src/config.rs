//! Configuration of a cluster node.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::storage::encryption::StorageKey;
use crate::transport::tls::TlsFiles;
use crate::transport::{NodeId, PeerAddress};
use crate::version::Versions;

/// Raft heartbeat and election timing. All nodes should use the same values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftTimeouts {
    /// The interval between a leader's heartbeats, in milliseconds.
    pub heartbeat_ms: u64,
    /// The lower bound of the randomized election timeout, in milliseconds.
    pub election_min_ms: u64,
    /// The upper bound of the randomized election timeout, in milliseconds.
    pub election_max_ms: u64,
}

impl Default for RaftTimeouts {
    fn default() -> Self {
        Self {
            heartbeat_ms: 100,
            election_min_ms: 300,
            election_max_ms: 400,
        }
    }
}

/// The site of a node. Either all nodes of a cluster have one, or none.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SiteConfig {
    /// The site's name.
    pub name: String,
    /// The witness, which must be the same on all nodes.
    pub witness: Option<WitnessConfig>,
}

/// How a node reaches the [witness](crate::sites::witness).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WitnessConfig {
    /// The ID in the witness's certificate. No node may have the same ID.
    pub node: NodeId,
    /// The witness's address.
    pub address: PeerAddress,
    /// How long this node keeps serving without a renewal, at least one second. A promotion waits 10% longer.
    pub lease: Duration,
}

/// The configuration of one cluster node.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node's ID, which is unique within the cluster.
    pub node: NodeId,
    /// The directory for Raft logs, snapshots and the row store.
    pub data_dir: PathBuf,
    /// The key that [encrypts](crate::storage::encryption) them. A directory that was opened with one always needs it.
    pub storage_key: Option<StorageKey>,
    /// The local address on which to accept connections from other nodes.
    pub listen: SocketAddr,
    /// The address at which other nodes reach this one. If it differs from the address in the cluster's membership, the
    /// node announces the change.
    pub advertise: PeerAddress,
    /// Extra addresses for reaching other nodes, in addition to those recorded in the cluster's membership. They are
    /// needed when all nodes change address at once.
    pub peer_addresses: BTreeMap<NodeId, PeerAddress>,
    /// The certificate files for mutual TLS between nodes. `None` disables TLS and must be an explicit choice of the
    /// operator.
    pub tls: Option<TlsFiles>,
    /// Raft heartbeat and election timing.
    pub raft: RaftTimeouts,
    /// The number of log entries between snapshots.
    pub snapshot_entries: u64,
    /// The total size of the commands between snapshots, in bytes. A snapshot is taken when either limit is reached.
    pub snapshot_log_bytes: u64,
    /// The number of extra Raft log entries to keep so that slightly lagging followers can catch up without a snapshot.
    /// Entries since the second-newest snapshot are kept in any case.
    pub retained_log_entries: u64,
    /// The version of the data format that this build uses on disk and between nodes. See [`crate::format`].
    pub format: u16,
    /// The range of log format versions that this build can read. See [`crate::version`].
    pub reads: Versions,
    /// How long to wait before automatically enabling a newer log format version, once all nodes support it. If `None`,
    /// only an operator can enable it.
    pub auto_upgrade_after: Option<Duration>,
    /// The interval at which the replicas of a shard compare their full states. `None` disables the check.
    pub consistency_check_interval: Option<Duration>,
    /// How long erased data may remain in Raft logs and snapshots. If `None`, it remains until normal compaction
    /// removes it.
    pub erasure_deadline: Option<Duration>,
    /// This node's site, if the cluster has or will have a [standby site](crate::sites).
    pub site: Option<SiteConfig>,
    /// Whether this node joins every shard as a learner and is never promoted. It then serves reads, but counts toward
    /// no quorum. The value cannot change once the node has joined.
    pub non_voting: bool,
    /// The size in bytes up to which a log keeps entries that are not [archived](crate::log_archive) yet. `None` means
    /// that the log is not archived.
    pub log_archive_hold_bytes: Option<u64>,
}
