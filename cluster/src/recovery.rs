//! Disaster recovery after a permanent loss of quorum. It turns a surviving node into a new single-node cluster.
//!
//! Recovery runs offline on the node's data directory. It appends an entry to each shard's log that makes this node the
//! only member. The entry's term is higher than any that the node has seen.
//!
//! Entries that were stored only on the lost nodes cannot be recovered. Uncommitted entries on this node become
//! committed, so commands that were never acknowledged may take effect.

use std::collections::BTreeMap;
use std::io;

use rand::Rng;

use crate::config::Config;
use crate::environment::Environment;
use crate::error::StartError;
use crate::identity::{self, Identity};
use crate::raft::log::{entry_bytes, term_of_vote, vote_bytes};
use crate::raft::{Payload, Vote, all_voters};
use crate::state_machine::ShardId;
use crate::status::ClusterId;
use crate::storage::{LogPosition, flushed};

/// An error from inspecting or recovering a data directory.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The data directory does not belong to a cluster.
    #[error("cannot recover from this data directory: it does not belong to a cluster")]
    NoCluster,
    /// This node has no replica of the listed shards, so recovering from it would lose their data.
    #[error("cannot recover the cluster from this node because it has no replica of {0}: restore a backup instead")]
    Partial(String),
    /// The data directory could not be opened, for example because the node is still running.
    #[error(transparent)]
    Open(#[from] StartError),
    /// A disk operation failed.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The last stored and last committed index of a shard's log, on a node that survived the loss of quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SurvivingLog {
    /// The index of the last entry, or 0 if there is none.
    pub last_index: u64,
    /// The index of the last entry known to be committed. Later entries may or may not have been acknowledged.
    pub committed_index: u64,
}

/// Returns the last stored and last committed index of each shard's log on this stopped node. The cluster membership is
/// not changed.
///
/// If several nodes survive, recover the one with the highest indexes.
///
/// # Errors
///
/// Returns an error if the data directory cannot be opened or read, or does not belong to a cluster.
pub fn inspect(config: &Config) -> Result<BTreeMap<ShardId, SurvivingLog>, RecoveryError> {
    let environment = Environment::open(config)?;
    let known = Identity::load(environment.identity.clone())?.get();
    let known = known.ok_or(RecoveryError::NoCluster)?;
    let left = known.held().map(|shard| {
        let state = (environment.open_log)(shard)?.state()?;
        let index = |at: Option<LogPosition>| at.map_or(0, |at| at.index);
        let left = SurvivingLog {
            last_index: index(state.last),
            committed_index: index(state.committed),
        };
        Ok((shard, left))
    });
    left.collect()
}

/// Makes this stopped node the only member of a new cluster, and returns that cluster's ID. It is safe to repeat after
/// an interruption.
///
/// # Errors
///
/// Returns an error if the data directory cannot be opened or written, does not belong to a cluster, or lacks a replica
/// of any shard.
pub fn force_new_cluster(config: &Config) -> Result<ClusterId, RecoveryError> {
    let environment = Environment::open(config)?;
    let identity = Identity::load(environment.identity.clone())?;
    let known = identity.get().ok_or(RecoveryError::NoCluster)?;
    if !known.remote_shards.is_empty() {
        let lacking: Vec<String> = known
            .remote_shards
            .iter()
            .map(|shard| format!("shard {shard}"))
            .collect();
        return Err(RecoveryError::Partial(lacking.join(", ")));
    }
    let nodes = BTreeMap::from([(config.node, config.advertise.clone())]);
    for &shard in &known.shards {
        let newest = (environment.open_snapshots)(shard)?.newest()?;
        let log = (environment.open_log)(shard)?;
        let state = log.state()?;
        let last = state.last.max(newest).unwrap_or_default();
        // A power loss or an interrupted transfer can leave rows of entries that this log lacks. New entries reuse
        // their indexes and keys.
        environment.rows.discard_after(shard, last.index)?;
        let voted = state.vote.as_deref().map(term_of_vote).transpose()?.unwrap_or(0);
        let term = voted.max(last.term) + 1;
        let alone = Payload::Membership(all_voters(&nodes)?);
        let at = LogPosition {
            term,
            leader: 0,
            index: last.index + 1,
        };
        flushed(|done| log.save_vote(vote_bytes(&Vote::new(term, config.node.0)), done))?;
        flushed(|done| log.append(vec![(at, entry_bytes(&alone))], done))?;
    }
    // A new cluster ID keeps the lost nodes out if they ever return.
    let cluster = ClusterId(rand::rng().random());
    identity.set(identity::Membership {
        cluster,
        nodes,
        ..known
    })?;
    Ok(cluster)
}
