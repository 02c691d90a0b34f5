//! The adapter for openraft. No openraft type leaves this crate, and few leave this module.
//!
//! The rest of the crate relies on these guarantees:
//!
//! * There is at most one leader per term (openraft's standard leader ID).
//! * A restarted leader does **not** resume its term (`enable_leader_restore: Some(false)`). openraft replicates entries
//!   before it flushes them locally, so a resumed term could assign one log ID to two entries.
//! * Reads use only the ReadIndex implementation in `shards/read_index.rs`. Lease reads would be unsafe, because followers
//!   drop a dead leader's lease early. openraft's own ReadIndex can count responses that were sent before the read began.
//!
//! openraft is pinned to one prerelease. With its default for `enable_leader_restore`, a quickly restarted leader loses
//! acknowledged writes. `cluster/tests/known_bugs.rs` injects this and other bugs to prove that the simulation finds
//! them.

pub(crate) mod abstention;
pub(crate) mod digests;
pub(crate) mod entry;
pub(crate) mod failure;
pub(crate) mod followers;
pub(crate) mod frames;
pub(crate) mod inbound;
pub(crate) mod log;
pub(crate) mod log_growth;
pub(crate) mod machine;
pub(crate) mod missing_rows;
pub(crate) mod network;
pub(crate) mod runtime;

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use openraft::impls::leader_id_std;
use openraft::{Config as RaftConfig, Membership, SnapshotPolicy, StepDownPolicy};
use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::error::StartError;
use crate::transport::{NodeId, PeerAddress};

openraft::declare_raft_types!(
    /// The type configuration for openraft.
    pub(crate) TypeConfig:
        D = entry::CommandBatch,
        R = entry::Replies,
        NodeId = u64,
        Node = NodeRecord,
        Term = u64,
        LeaderId = leader_id_std::LeaderId<Self::Term, Self::NodeId>,
        AsyncRuntime = runtime::Runtime,
);

pub(crate) type LeaderId = leader_id_std::LeaderId<u64, u64>;
pub(crate) type CommittedLeaderId = <LeaderId as openraft::vote::RaftLeaderId>::Committed;
pub(crate) type LogId = openraft::LogId<CommittedLeaderId>;
pub(crate) type Vote = openraft::Vote<LeaderId>;
pub(crate) type Payload = openraft::EntryPayload<entry::CommandBatch, u64, NodeRecord>;
pub(crate) type Entry = openraft::Entry<CommittedLeaderId, Payload>;
pub(crate) type StoredMembership = openraft::StoredMembership<CommittedLeaderId, u64, NodeRecord>;
pub(crate) type SnapshotMeta = openraft::SnapshotMeta<CommittedLeaderId, u64, NodeRecord>;
pub(crate) type Snapshot = openraft::Snapshot<CommittedLeaderId, u64, NodeRecord, machine::SnapshotFile>;
pub(crate) type Raft = openraft::Raft<TypeConfig, machine::Machine>;

/// A member's entry in a Raft membership. It is encoded like openraft's `BasicNode`, but is cheap to clone, which a
/// follower's Raft core does with its leader's record several times per entry.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct NodeRecord {
    addr: Arc<str>,
}

/// Follows the address in the record of a non-voting node.
const NON_VOTING_SUFFIX: &str = " non-voting";

/// Converts a peer address to a node record.
pub(crate) fn node_at(address: &PeerAddress) -> NodeRecord {
    let suffix = if address.is_non_voting() { NON_VOTING_SUFFIX } else { "" };
    NodeRecord {
        addr: format!("{address}{suffix}").into(),
    }
}

/// Reverses [`node_at`]. Returns `None` if the record is malformed.
pub(crate) fn address_of(node: &NodeRecord) -> Option<PeerAddress> {
    let marked = node.addr.strip_suffix(NON_VOTING_SUFFIX);
    let address: PeerAddress = marked.unwrap_or(&node.addr).parse().ok()?;
    Some(address.with_non_voting(marked.is_some()))
}

/// Converts a map of peer addresses to node records, keyed by node ID.
pub(crate) fn members_at(nodes: &BTreeMap<NodeId, PeerAddress>) -> BTreeMap<u64, NodeRecord> {
    nodes.iter().map(|(node, at)| (node.0, node_at(at))).collect()
}

/// Builds a Raft membership in which all of `nodes` are voters.
pub(crate) fn all_voters(nodes: &BTreeMap<NodeId, PeerAddress>) -> io::Result<Membership<u64, NodeRecord>> {
    let voters = nodes.keys().map(|node| node.0).collect();
    Membership::new(vec![voters], members_at(nodes)).map_err(io::Error::other)
}

/// Builds and validates the openraft configuration that all shards share.
///
/// `leader_restore` controls whether a restarted leader resumes its term. That is unsafe, so it is `Some(false)` except
/// in the simulation test that deliberately injects the bug.
pub(crate) fn settings(config: &Config, leader_restore: Option<bool>) -> Result<Arc<RaftConfig>, StartError> {
    let times = &config.raft;
    let settings = RaftConfig {
        cluster_name: "kaiwa".into(),
        heartbeat_interval: times.heartbeat_ms,
        election_timeout_min: times.election_min_ms,
        election_timeout_max: times.election_max_ms,
        // `network/transfer.rs` ignores this timeout and has one for each message.
        install_snapshot_timeout: 60_000,
        max_payload_entries: 64,
        max_append_entries: Some(256),
        replication_lag_threshold: config
            .snapshot_entries
            .saturating_mul(2)
            .saturating_add(config.retained_log_entries),
        snapshot_policy: SnapshotPolicy::LogsSinceLast(config.snapshot_entries),
        // `log_retention.rs` purges the log instead.
        max_in_snapshot_log_to_keep: u64::MAX,
        purge_batch_size: 64,
        enable_pre_vote: Some(true),
        removed_leader_step_down: StepDownPolicy::After(150),
        quorum_loss_probe_interval: Some(2 * times.election_max_ms),
        backoff: "20ms 50ms 100ms 200ms ...500ms".into(),
        enable_leader_restore: leader_restore,
        // A follower that has lost its log is sent it again. `abstention.rs` makes that safe.
        allow_log_reversion: Some(true),
        ..Default::default()
    };
    settings
        .validate()
        .map(Arc::new)
        .map_err(|error| StartError::Config(error.to_string()))
}

#[cfg(test)]
mod tests {
    use std::net::SocketAddr;

    use super::*;
    use crate::codec;

    /// Existing logs and snapshots, and peers of earlier releases, use `BasicNode`.
    #[test]
    fn node_record_is_encoded_like_basic_node() {
        let address: PeerAddress = SocketAddr::from(([127, 0, 0, 1], 1)).into();
        let record = node_at(&address);
        let addr = address.to_string();
        let basic = codec::encode(&openraft::BasicNode { addr });
        assert_eq!(codec::encode(&record), basic);
        assert_eq!(codec::decode::<NodeRecord>(&basic, basic.len()), Ok(record));
    }
}
