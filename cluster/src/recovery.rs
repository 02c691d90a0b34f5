//! Disaster recovery after a permanent loss of quorum. It turns a surviving node into a new single-node cluster.
//!
//! Recovery runs offline on the node's data directory. It appends an entry to each shard's log that makes this node the
//! only member. The entry's term is higher than any that the node has seen.
//!
//! Entries that were stored only on the lost nodes cannot be recovered. Uncommitted entries on this node become
//! committed, so commands that were never acknowledged may take effect.
//!
//! A node without peers that starts from a copy of its data [recovers in the same way](recover_if_copied).
//!
//! This module also sets aside the data of a [fenced](crate::sites) node, so that it can rejoin.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

use bytes::Bytes;
use rand::Rng;

use crate::config::Config;
use crate::environment::disk::{IdentityOnDisk, check_no_logs, check_snapshot_dir, is_log_suspected};
use crate::environment::{Environment, IdentityFile};
use crate::error::StartError;
use crate::identity::{self, Identity};
use crate::log_archive::Timeline;
use crate::raft::entry::CommandBatch;
use crate::raft::log::{decode_entry, entry_bytes, term_of_vote, vote_bytes};
use crate::raft::machine::read_head;
use crate::raft::missing_rows::RowGap;
use crate::raft::{Payload, Vote, all_voters};
use crate::sites::state::{Phase, SiteState};
use crate::state_machine::ShardId;
use crate::status::ClusterId;
use crate::storage::durable_file::sync_dir;
use crate::storage::encryption::key_files;
use crate::storage::rows::SledRows;
use crate::storage::{LogLoss, LogPosition, flushed, instruments};
use crate::transport::{NodeId, PeerAddress};
use crate::version::{FIRST, Versions};

const DIVERGED_PREFIX: &str = "diverged-";

/// An error from inspecting or recovering a data directory.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The data directory does not belong to a cluster.
    #[error("cannot recover from this data directory: it does not belong to a cluster")]
    NoCluster,
    /// This node has no replica of the listed shards, so recovering from it would lose their data.
    #[error("cannot recover the cluster from this node because it has no replica of {0}: restore a backup instead")]
    Partial(String),
    /// This node's replica of the shard was damaged, and its repair has not finished.
    #[error("cannot recover the cluster from this node because its replica of shard {0} is damaged: use another node")]
    Repairing(ShardId),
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
    surviving_logs(&environment, &known.ok_or(RecoveryError::NoCluster)?)
}

/// Reads the log of each local replica. Fails if a replica has lost its log or its snapshot.
fn surviving_logs(
    environment: &Environment,
    known: &identity::Membership,
) -> Result<BTreeMap<ShardId, SurvivingLog>, RecoveryError> {
    let left = known.held().map(|shard| {
        let state = (environment.open_log)(shard)?.state()?;
        let snapshots = (environment.open_snapshots)(shard)?;
        snapshots.check_covers(state.purged)?;
        if snapshots.is_resync_pending()?.is_some() || environment.identity.log_loss(shard)? == Some(LogLoss::Certain) {
            return Err(RecoveryError::Repairing(shard));
        }
        let index = |at: Option<LogPosition>| at.map_or(0, |at| at.index);
        let left = SurvivingLog {
            last_index: index(state.last),
            committed_index: index(state.committed),
        };
        Ok((shard, left))
    });
    left.collect()
}

/// The owner of a data directory, and the members of its cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredIdentity {
    /// The node that wrote the directory.
    pub node: NodeId,
    /// The last known address of each member.
    pub nodes: BTreeMap<NodeId, PeerAddress>,
}

/// Reads a data directory's identity without locking or changing it. Returns `None` if it belongs to no cluster.
///
/// # Errors
///
/// Returns an error if the identity file is unreadable or damaged.
pub fn stored_identity(data_dir: &Path) -> io::Result<Option<StoredIdentity>> {
    let folder = data_dir.to_owned();
    let known = Identity::load(Arc::new(IdentityOnDisk { folder }))?.get();
    Ok(known.map(|known| StoredIdentity {
        node: known.node,
        nodes: known.nodes,
    }))
}

/// Looks for a missing identity, log, snapshot directory or key-value store in a data directory, without changing it.
/// Returns an error for each, or `None` if a running node holds the directory. Of their contents, only the identity and
/// the end of each log are verified.
///
/// # Errors
///
/// Returns an error if the directory or its identity file cannot be read.
pub fn missing_files(data_dir: &Path) -> io::Result<Option<Vec<io::Error>>> {
    let rows = data_dir.join("rows");
    if SledRows::is_in_use(&rows)? {
        return Ok(None);
    }
    let folder = data_dir.to_owned();
    let identity = Identity::load(Arc::new(IdentityOnDisk { folder }))?;
    let Some(known) = identity.get() else {
        return Ok(Some(Vec::from_iter(check_no_logs(data_dir).err())));
    };
    let mut checks = vec![SledRows::check_present(&rows)];
    checks.extend(
        known
            .shards
            .iter()
            .map(|shard| identity.file.check_log(*shard, known.node)),
    );
    checks.extend(known.held().map(|shard| check_snapshot_dir(data_dir, shard)));
    Ok(Some(checks.into_iter().filter_map(Result::err).collect()))
}

/// Makes this stopped node the only member of a new cluster, and returns that cluster's ID. It is safe to repeat after
/// an interruption.
///
/// # Errors
///
/// Returns an error if the data directory cannot be opened or written, does not belong to a cluster, or lacks a replica
/// of any shard.
pub fn force_new_cluster(config: &Config) -> Result<ClusterId, RecoveryError> {
    force_new_cluster_with(config, |_, _| None)
}

/// Like [`force_new_cluster`], but lets the application record the recovery in shard 0.
///
/// `announce` receives the timeline that ends, and the log version that shard 0 has enabled. It returns the new
/// cluster's first command, with its timestamp in Unix milliseconds. The node applies it before it opens any other shard.
/// A repeated recovery appends that command again.
///
/// # Errors
///
/// Fails in the same cases as [`force_new_cluster`].
pub fn force_new_cluster_with(
    config: &Config,
    announce: impl FnOnce(Timeline, u16) -> Option<(u64, Bytes)>,
) -> Result<ClusterId, RecoveryError> {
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
    // No shard may be changed unless all are intact.
    surviving_logs(&environment, &known)?;
    for &shard in &known.shards {
        if RowGap::saved(&*environment.rows, shard)?.is_some() {
            return Err(RecoveryError::Partial(format!(
                "shard {shard} that has copied all data"
            )));
        }
    }
    let version = stored_version(&environment, ShardId(0), config.reads)?;
    let mut first = announce(timeline_of(&known), version)
        .map(|(at_ms, command)| Payload::Normal(CommandBatch::new(version, at_ms, std::iter::once(&command))));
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
        let save_vote = || flushed(|done| log.save_vote(vote_bytes(&Vote::new(term, config.node.0)), done));
        save_vote()?;
        let mut entries = vec![(at, entry_bytes(&alone))];
        if let Some(first) = first.take_if(|_| shard == ShardId(0)) {
            let index = at.index + 1;
            entries.push((LogPosition { index, ..at }, entry_bytes(&first)));
        }
        let announced = entries.get(1).map(|(position, _)| *position);
        flushed(|done| log.append(entries, done))?;
        if announced.is_some() {
            // A replica applies its committed entries while it opens, so no other shard can act before the announcement.
            log.save_committed(announced)?;
            // This flushes the commit position.
            save_vote()?;
        }
    }
    // A new cluster ID keeps the lost nodes out if they ever return.
    let cluster = ClusterId(rand::rng().random());
    let shards = known.shards.clone();
    identity.set(identity::Membership {
        cluster,
        nodes,
        sites: SiteState::default(),
        ..known
    })?;
    // This comes last, so that the next start repeats an interrupted recovery of a copy.
    for shard in shards {
        environment.identity.set_log_loss(shard, None)?;
    }
    Ok(cluster)
}

fn timeline_of(known: &identity::Membership) -> Timeline {
    Timeline {
        cluster: known.cluster,
        epoch: known.sites.epoch().number,
    }
}

/// Runs [`force_new_cluster_with`] if this node has no peers and one of its logs may be an older copy. Nobody can
/// confirm that such a log is complete, so it counts as a restore. Call it before the node starts.
///
/// The copy is only reported if `announce` returns `None`, if the node belongs to a site, whose promises a recovery
/// would drop, or if a recovery refuses the node.
///
/// # Errors
///
/// Returns an error if the data directory cannot be opened, read or written.
pub fn recover_if_copied(
    config: &Config,
    announce: impl FnOnce(Timeline, u16) -> Option<(u64, Bytes)>,
) -> Result<(), StartError> {
    let folder = config.data_dir.clone();
    // The start that follows reports an identity that is unreadable or belongs to another node.
    let identity = Identity::load(Arc::new(IdentityOnDisk { folder })).ok();
    let known = identity
        .filter(|identity| !identity.has_peers())
        .and_then(|identity| identity.get());
    let Some(known) = known.filter(|known| known.node == config.node) else {
        return Ok(());
    };
    let mut suspected = Vec::new();
    for shard in known.held() {
        if is_log_suspected(&config.data_dir, shard)? {
            suspected.push(shard);
        }
    }
    if suspected.is_empty() {
        return Ok(());
    }
    match recover_copy(config, &known, &suspected, announce) {
        Ok(()) => Ok(()),
        Err(RecoveryError::Open(error)) => Err(error),
        Err(RecoveryError::Io(error)) => Err(error.into()),
        Err(refusal) => {
            instruments::started_from_copy();
            tracing::warn!(%refusal, "the copy cannot begin a timeline, so it may reuse numbers");
            Ok(())
        }
    }
}

fn recover_copy(
    config: &Config,
    known: &identity::Membership,
    suspected: &[ShardId],
    announce: impl FnOnce(Timeline, u16) -> Option<(u64, Bytes)>,
) -> Result<(), RecoveryError> {
    let environment = Environment::open(config)?;
    let logs = surviving_logs(&environment, known)?;
    for &shard in suspected {
        let snapshot = (environment.open_snapshots)(shard)?.newest()?.map_or(0, |at| at.index);
        // Newer rows prove a loss, which only an operator may accept. The replica refuses to open.
        if environment.rows.durable_index(shard)? > logs[&shard].last_index.max(snapshot) {
            return Ok(());
        }
    }
    let version = stored_version(&environment, ShardId(0), config.reads)?;
    drop(environment);
    let has_site = config.site.is_some() || known.sites.phase != SiteState::default().phase;
    match announce(timeline_of(known), version).filter(|_| !has_site) {
        Some(first) => {
            let cluster = force_new_cluster_with(config, |_, _| Some(first))?;
            tracing::warn!(%cluster, "the copy begins a timeline as a new cluster; send backups to an empty location");
        }
        None => tracing::warn!(
            version,
            has_site,
            "the copy cannot begin a timeline, so it may reuse numbers"
        ),
    }
    instruments::started_from_copy();
    Ok(())
}

/// Returns the log version that a stopped replica will have enabled once it has applied its whole log.
fn stored_version(environment: &Environment, shard: ShardId, reads: Versions) -> io::Result<u16> {
    let (snapshots, log) = ((environment.open_snapshots)(shard)?, (environment.open_log)(shard)?);
    let (mut version, mut from) = (FIRST, 0);
    if let Some(position) = snapshots.newest()? {
        version = read_head(&mut *snapshots.open(position)?, reads)?.0;
        from = position.index + 1;
    }
    let until = log.state()?.last.map_or(0, |last| last.index + 1);
    for index in (from..until).rev() {
        if let Some(stored) = log.read(index, index + 1)?.pop()
            && let Payload::Normal(batch) = decode_entry(stored)?.payload
        {
            return Ok(version.max(batch.version().unwrap_or(FIRST)));
        }
    }
    Ok(version)
}

/// Moves the data of a node that is marked for a rejoin to `diverged-<epoch>` in `data_dir`, and returns that directory.
/// Does nothing on any other node. Call it before anything opens the data directory. It resumes after an interruption.
///
/// `also` names the application's entries in `data_dir` that are derived from the log. The result is a data directory
/// that [`force_new_cluster`] can open, and it is never deleted.
///
/// # Errors
///
/// Returns an error if a disk operation fails.
pub fn set_aside_diverged(data_dir: &Path, also: &[&str]) -> io::Result<Option<PathBuf>> {
    let folder = data_dir.to_owned();
    reset_for_rejoin(Arc::new(IdentityOnDisk { folder }), |epoch| {
        let aside = data_dir.join(format!("{DIVERGED_PREFIX}{epoch}"));
        fs::create_dir_all(&aside)?;
        sync_dir(data_dir)?;
        // Either file of a pair may be missing or damaged.
        let of_key = key_files::names(data_dir)?;
        let pairs = ["format", "format.copy", "identity", "identity.copy"];
        for name in pairs.into_iter().chain(of_key.iter().map(String::as_str)) {
            if data_dir.join(name).try_exists()? {
                fs::copy(data_dir.join(name), aside.join(name))?;
                fs::File::open(aside.join(name))?.sync_all()?;
            }
        }
        // With the rows already moved, `shards` can only hold the empty logs of an interrupted attempt.
        let (shards, is_moved) = (data_dir.join("shards"), aside.join("shards").try_exists()?);
        if is_moved && shards.try_exists()? && !data_dir.join("rows").try_exists()? {
            fs::remove_dir_all(shards)?;
        }
        for name in ["shards", "rows"].iter().chain(also) {
            if data_dir.join(name).try_exists()? {
                fs::rename(data_dir.join(name), aside.join(name))?;
            }
        }
        sync_dir(&aside)?;
        sync_dir(data_dir)?;
        tracing::warn!(path = %aside.display(), "set this node's diverged data aside to rejoin the cluster");
        Ok(aside)
    })
}

/// Does what [`set_aside_diverged`] does, on any storage. `set_aside` receives the new epoch, and must durably remove
/// all logs, snapshots and rows.
///
/// The node keeps its ID although it loses its votes, because it has never voted in the new epoch.
///
/// # Errors
///
/// Returns an error if `set_aside` fails or the identity cannot be saved.
pub fn reset_for_rejoin<T>(
    file: Arc<dyn IdentityFile>,
    set_aside: impl FnOnce(u64) -> io::Result<T>,
) -> io::Result<Option<T>> {
    // The start that follows reports an unreadable identity, after it has checked the data format.
    let Ok(identity) = Identity::load(file.clone()) else {
        return Ok(None);
    };
    let Some(Phase::Fenced { by, rejoin: true }) = identity.get().map(|known| known.sites.phase) else {
        return Ok(None);
    };
    let result = set_aside(by.epoch.number)?;
    // The shards stay listed, so the next start expects their logs.
    for &shard in by.starts.keys() {
        file.create_log(shard)?;
    }
    identity.change(|known| {
        // The promotion may have lost the addition of a shard.
        known.shards = by.starts.keys().copied().collect();
        known.remote_shards.retain(|shard| by.starts.contains_key(shard));
        let old = std::mem::replace(&mut known.sites, SiteState::joining(Some(*by)));
        (known.sites.peers, known.sites.used_shards) = (old.peers, &old.used_shards & &known.shards);
        known.sites.is_rejoining = true;
    })?;
    Ok(Some(result))
}

/// Returns the directories that [`set_aside_diverged`] has left in `data_dir`.
pub fn diverged_dirs(data_dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(data_dir).into_iter().flatten().flatten();
    let diverged = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(DIVERGED_PREFIX));
    let mut paths: Vec<PathBuf> = diverged.map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::sites::PromotionReport;
    use crate::sites::plan::{Epoch, Plan, ShardStart};

    fn marked_for_rejoin() -> identity::Membership {
        let start = ShardStart {
            at: LogPosition::default(),
            members: BTreeMap::new(),
        };
        let by = Box::new(Plan {
            epoch: Epoch {
                number: 1,
                by: NodeId(2),
            },
            report: PromotionReport {
                site: "west".to_owned(),
                epoch: 1,
                at_ms: 0,
                witnessed: true,
                nodes: BTreeSet::new(),
                missing_nodes: BTreeSet::new(),
                shards: BTreeMap::new(),
            },
            starts: BTreeMap::from([(ShardId(0), start.clone()), (ShardId(1), start)]),
            history: Vec::new(),
        });
        identity::Membership {
            node: NodeId(1),
            cluster: ClusterId(7),
            shards: BTreeSet::from([ShardId(0)]),
            nodes: BTreeMap::new(),
            remote_shards: BTreeSet::new(),
            sites: SiteState {
                phase: Phase::Fenced { by, rejoin: true },
                ..SiteState::default()
            },
        }
    }

    #[test]
    fn rejoin_needs_only_the_copies_of_the_identity_and_the_format() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        crate::format::prepare_data_dir(data, 2).unwrap();
        let folder = data.to_owned();
        let identity = Identity::load(Arc::new(IdentityOnDisk { folder })).unwrap();
        identity.set(marked_for_rejoin()).unwrap();
        for name in ["format", "identity"] {
            fs::remove_file(data.join(name)).unwrap();
        }
        let aside = set_aside_diverged(data, &[]).unwrap().unwrap();
        for dir in [data, aside.as_path()] {
            crate::format::check_data_dir(dir, 2).unwrap();
            assert_eq!(stored_identity(dir).unwrap().unwrap().node, NodeId(1));
        }
    }

    #[test]
    fn interrupted_rejoin_is_not_mistaken_for_lost_data() {
        let dir = tempfile::tempdir().unwrap();
        let data = dir.path();
        let load = || {
            let folder = data.to_owned();
            Identity::load(Arc::new(IdentityOnDisk { folder })).unwrap()
        };
        load().set(marked_for_rejoin()).unwrap();
        fs::write(data.join("format"), "2").unwrap();
        fs::create_dir(data.join("rows")).unwrap();
        fs::write(data.join("shards/0/diverged"), "").unwrap();
        let fenced = fs::read(data.join("identity")).unwrap();
        // Putting the identity back equals a crash just before it was saved.
        for _ in 0..2 {
            fs::write(data.join("identity"), &fenced).unwrap();
            fs::remove_file(data.join("identity.copy")).unwrap();
            let aside = set_aside_diverged(data, &[]).unwrap().unwrap();
            assert!(aside.join("shards/0/diverged").exists() && !data.join("shards/0/diverged").exists());
            load().check_logs(NodeId(1)).unwrap();
        }
    }
}
