//! The way back when a majority is lost for good: one node that is left goes on alone, as a new cluster of one.
//!
//! Offline, on its data folder: each shard's log gets one more entry, which says that this node is the only member, above everything that
//! any leader can have written. What the lost nodes had and this one lacks is gone. What this one has and nobody had confirmed counts from now on;
//! clients that were never answered find it done.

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

/// Why nothing was done, or not all.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// There is nothing to go on with.
    #[error("the data folder belongs to no cluster")]
    NoCluster,
    /// The rest of the cluster is not here.
    #[error("this node does not hold {0}: what is in them would be lost. Restore a backup, which has them all")]
    Partial(String),
    /// The folder does not open: the node must be stopped.
    #[error(transparent)]
    Open(#[from] StartError),
    /// The disk.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// Where a shard's log on this node ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SurvivingLog {
    /// Last entry.
    pub last_index: u64,
    /// Last entry that is known to be at a majority; later ones may have been acknowledged or not.
    pub committed_index: u64,
}

/// What this node has, by shard: of several that are left, the one with the highest indexes goes on. Changes nothing.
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

/// Makes this node the only member of all its shards, in a cluster of its own. May be repeated when it was cut short.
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
    // Those who were lost, and come back after all, are not let in.
    let cluster = ClusterId(rand::rng().random());
    identity.set(identity::Membership {
        cluster,
        nodes,
        ..known
    })?;
    Ok(cluster)
}
