//! Settings of the cluster layer, with the defaults that the measurements in the design recommend.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use crate::transport::tls::TlsFiles;
use crate::transport::{NodeId, PeerAddress};
use crate::version::Versions;

/// Times of the Raft protocol, milliseconds. All nodes should share them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftTimeouts {
    /// Between heartbeats.
    pub heartbeat_ms: u64,
    /// Election timeout, lower end.
    pub election_min_ms: u64,
    /// Election timeout, upper end.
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

/// One node of a cluster.
#[derive(Clone, Debug)]
pub struct Config {
    /// This node.
    pub node: NodeId,
    /// Folder for logs, snapshots and rows.
    pub data_dir: PathBuf,
    /// Where the cluster's links are accepted.
    pub listen: SocketAddr,
    /// Where the other nodes reach this one. They are told when the cluster has another address for it.
    pub advertise: PeerAddress,
    /// Where to look for other nodes, beside what the cluster has: for one all of whose addresses changed at once.
    pub peer_addresses: BTreeMap<NodeId, PeerAddress>,
    /// Mutual TLS; `None` only where the operator said so in as many words.
    pub tls: Option<TlsFiles>,
    /// Times of the Raft protocol.
    pub raft: RaftTimeouts,
    /// Take a snapshot after so many entries since the last.
    pub snapshot_entries: u64,
    /// Entries kept behind the snapshot before the newest, for followers that lag a little.
    pub retained_log_entries: u64,
    /// The data format of this build; see [`crate::format`].
    pub format: u16,
    /// Versions that this build reads; see [`crate::version`].
    pub reads: Versions,
    /// A version is switched on by itself when all nodes have run builds that read it for so long; `None`: only an operator
    /// does it.
    pub auto_upgrade_after: Option<Duration>,
    /// Between two checkpoints, at which the replicas of a shard compare their whole states; `None`: there are none.
    pub consistency_check_interval: Option<Duration>,
    /// What the state has forgotten is gone from logs and snapshots after so long; `None`: some day.
    pub erasure_deadline: Option<Duration>,
}
