//! The node configuration that real and simulated test clusters start from.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::path::Path;

use cluster::config::{Config, RaftTimeouts};
use cluster::transport::NodeId;
use cluster::version::Versions;

/// Returns the configuration of a node that keeps its data in a subdirectory of `data`.
pub(crate) fn config(node: u64, data: &Path, address: SocketAddr) -> Config {
    Config {
        node: NodeId(node),
        data_dir: data.join(node.to_string()),
        listen: address,
        advertise: address.into(),
        peer_addresses: BTreeMap::new(),
        tls: None,
        raft: RaftTimeouts::default(),
        snapshot_entries: 1_000,
        snapshot_log_bytes: 256 << 20,
        retained_log_entries: 100,
        format: 2,
        reads: Versions::up_to(1),
        auto_upgrade_after: None,
        consistency_check_interval: None,
        erasure_deadline: None,
        site: None,
        non_voting: false,
        log_archive_hold_bytes: None,
        storage_key: None,
    }
}
