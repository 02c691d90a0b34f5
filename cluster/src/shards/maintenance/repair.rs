//! Repairs a replica from its peers, under the same node ID.
//!
//! | Lost or damaged | Repair |
//! |---|---|
//! | A log | It is replaced with an empty one. The replica [abstains](crate::raft::abstention) while the leader fills it. |
//! | Snapshots or rows | A complete log rebuilds them. Otherwise a [resync](super::resync) fetches them, and the log is kept. |
//! | The identity file or the format file | Each has a copy. |
//! | The whole data directory | The leader of shard 0, or a replica that waits for the node, sends it its identity, and every log counts as lost. |
//!
//! A replica is repaired when it is opened, so damage that a running node finds takes the same path after a restart. Each
//! repair is recorded on disk first, and continues after a crash. A node without peers replaces nothing, and refuses to start.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::future::join_all;
use openraft::raft::VoteRequest;
use tokio::time::Instant;

use crate::environment::{OpenLog, OpenSnapshots, Resync, SnapshotFiles};
use crate::identity::Identity;
use crate::raft::abstention::{Floor, LogReport, most_recent};
use crate::raft::frames::{OpenResponse, ReadResponse, kind};
use crate::raft::log::log_id;
use crate::raft::{Vote, address_of};
use crate::shard::Replica;
use crate::shards::Inner;
use crate::shards::read_index::is_quorum;
use crate::state_machine::ShardId;
use crate::status::{Closed, ClusterId};
use crate::storage::instruments::{self, Part};
use crate::storage::{LogEngine, LogLoss, LogPosition, StorageError, durably};
use crate::transport::NodeId;

const RPC_TIMEOUT: Duration = Duration::from_secs(1);
/// The interval at which a replica that abstains asks its peers and checks its own log.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The interval at which a replica logs what its repair is waiting for.
const WARNING_INTERVAL: Duration = Duration::from_secs(30);
/// The interval at which members that do not respond to Raft are asked whether they still know the cluster.
const MEMBER_CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// The candidate of a vote that only closes a term. A forgotten vote may have gone to any real one.
const NOBODY: u64 = u64::MAX;

/// Wraps `open`, so that a node with peers gets an empty log in place of a lost one.
pub(crate) fn replacing_lost_logs(open: OpenLog, identity: Arc<Identity>) -> OpenLog {
    Arc::new(move |shard| {
        let opened = open(shard);
        match opened.as_ref().err().and_then(StorageError::loss_within) {
            Some(loss) if identity.has_peers() => {
                instruments::repair(Part::Log, loss);
                identity.file.replace_log(shard)?;
                open(shard)
            }
            _ => opened,
        }
    })
}

/// Opens a shard's snapshots. If none replaces the entries up to `purged`, a node with peers marks them for a resync.
pub(crate) fn open_covering_snapshots(
    open: &OpenSnapshots,
    identity: &Identity,
    shard: ShardId,
    purged: Option<LogPosition>,
) -> io::Result<Arc<dyn SnapshotFiles>> {
    let snapshots = open(shard)?;
    // Without the snapshot, openraft may take an empty state for the result of the purged entries.
    match snapshots.check_covers(purged) {
        Err(error) if StorageError::loss_within(&error).is_some() && identity.has_peers() => {
            instruments::repair(Part::Snapshot, &error);
            let snapshots = open(shard)?;
            snapshots.mark_resync_pending(Resync::State)?;
            Ok(snapshots)
        }
        checked => checked.map(|()| snapshots),
    }
}

/// Makes `log` continue from `snapshot`. A snapshot that a resync has fetched, or that has outlived a lost log, can be
/// ahead of the log or conflict with its uncommitted entries.
pub(crate) async fn align_log(log: &dyn LogEngine, snapshot: LogPosition) -> io::Result<()> {
    let state = log.state()?;
    let settled = state.committed.max(state.purged);
    if settled.is_none_or(|settled| settled.index < snapshot.index) {
        let found = log.read(snapshot.index, snapshot.index + 1)?;
        if found.first().is_none_or(|(at, _)| at.term != snapshot.term) {
            // A purge drops conflicting entries only once no committed one is left.
            for position in settled.into_iter().chain([snapshot]) {
                durably(|done| log.purge(position, done)).await?;
            }
        }
    }
    // openraft treats the snapshot as committed, but does not save that. Log reports read the saved position.
    log.save_committed(Some(snapshot))
}

impl Replica {
    /// Returns the report for a peer that abstains, or `None` if the replica has stopped.
    pub(crate) async fn log_report(&self, identity: &Identity) -> Option<LogReport> {
        // Read first, so that the report of a log that is still incomplete says so.
        let loss = self.inbound.abstention.loss();
        let report = self.raft.with_raft_state(move |state| {
            let membership = state.membership_state.effective().membership();
            let voters = membership.get_joint_config().iter().filter(|voters| !voters.is_empty());
            let members = membership.nodes();
            LogReport {
                loss,
                term: state.vote_ref().leader_id.term,
                voters: voters.map(|set| set.iter().copied().map(NodeId).collect()).collect(),
                members: members
                    .filter_map(|(&node, at)| Some((NodeId(node), address_of(at)?)))
                    .collect(),
                ..LogReport::default()
            }
        });
        // The log is read first, so that the membership is at least as recent as its last entry.
        let state = self.log.upgrade()?.state().ok()?;
        let shards = identity.read(|known| Some(known?.shards.clone()))?;
        Some(LogReport {
            last: state.last.map(log_id),
            committed: state.committed.map(log_id),
            shards,
            ..report.await.ok()?
        })
    }

    /// Durably refuses to vote in `term` or an earlier one, or to follow the leader of an earlier one.
    async fn close_terms_up_to(&self, term: u64) -> io::Result<()> {
        if self.promised.term() >= term {
            return Ok(());
        }
        let request = VoteRequest {
            vote: Vote::new(term, NOBODY),
            last_log_id: Some(log_id(LogPosition {
                term: u64::MAX,
                ..LogPosition::default()
            })),
            leadership_transfer: true,
        };
        match self.raft.vote(request).await.map_err(io::Error::other)?.vote_granted {
            true => Ok(()),
            false => Err(io::Error::other("the replica did not accept the term")),
        }
    }
}

impl Inner {
    /// Returns the shards whose local replica is being rebuilt, or may not vote yet.
    pub(crate) fn repairing(&self) -> BTreeSet<ShardId> {
        let abstaining = self.replicas().into_iter().filter(|replica| replica.abstains());
        let shards = abstaining.map(|replica| replica.shard);
        shards.chain(self.closed_for(Closed::Resync)).collect()
    }

    /// Makes a suspected `loss` certain if the rows are from entries that `log` lacks, and then fails on a node without
    /// peers. New entries would reuse those indexes, and the row store would ignore their rows.
    ///
    /// The result is not recorded, so that a recovery can still discard the rows.
    pub(crate) fn confirm_loss(
        &self,
        shard: ShardId,
        log: &dyn LogEngine,
        loss: Option<LogLoss>,
    ) -> io::Result<Option<LogLoss>> {
        if loss != Some(LogLoss::Suspected) {
            return Ok(loss);
        }
        let applied = self.rows.durable_index(shard)?;
        if applied <= log.state()?.last.map_or(0, |last| last.index) {
            return Ok(loss);
        }
        let missing = StorageError::Missing {
            what: format!("the applied log entry {applied}"),
            path: format!("shards/{shard}/log").into(),
        };
        if !self.identity.has_peers() {
            return Err(missing.into());
        }
        instruments::repair(Part::Log, &missing);
        Ok(Some(LogLoss::Certain))
    }

    /// Creates the log of a shard that the identity does not list yet. While shard 0 abstains, the data directory may be
    /// a copy from before this node first opened the shard, so the new log is suspected too.
    pub(crate) fn prepare_new_shard(&self, shard: ShardId) -> io::Result<()> {
        let is_listed = self
            .identity
            .read(|known| known.is_some_and(|known| known.shards.contains(&shard)));
        if is_listed {
            return Ok(());
        }
        let is_suspected = self.replica(ShardId(0)).is_some_and(|replica| replica.abstains());
        self.identity.prepare(shard)?;
        if is_suspected && self.identity.file.log_loss(shard)?.is_none() {
            self.identity.file.set_log_loss(shard, Some(LogLoss::Suspected))?;
        }
        Ok(())
    }

    /// Returns the reports of all nodes that answer and have an open replica of the shard, including this one.
    pub(super) async fn log_reports(&self, replica: &Replica) -> BTreeMap<NodeId, LogReport> {
        let asked = self
            .all_nodes()
            .into_iter()
            .filter(|&node| node != self.node)
            .map(|node| async move {
                let report = self.ask_peer(node, replica.shard, kind::LOG_REPORT, &(), RPC_TIMEOUT);
                Some((node, report.await?))
            });
        let mut reports: BTreeMap<_, _> = join_all(asked).await.into_iter().flatten().collect();
        reports.extend(replica.log_report(&self.identity).await.map(|own| (self.node, own)));
        reports
    }

    /// Makes up for what an abstaining replica may have forgotten, and then lets it vote. Ends if the replica closes.
    pub(crate) async fn end_abstention(self: Arc<Self>, replica: Weak<Replica>) {
        let mut warn_at = Instant::now() + 5 * RPC_TIMEOUT;
        while let Some(replica) = replica.upgrade() {
            let shard = replica.shard;
            match self.try_end_abstention(&replica).await {
                Ok(true) => return tracing::info!(%shard, "the replica has all that it may have acknowledged"),
                Err(why) if Instant::now() >= warn_at => {
                    warn_at = Instant::now() + WARNING_INTERVAL;
                    tracing::error!(%shard, %why, "the replica may have lost part of its log, and does not vote");
                }
                Ok(false) | Err(_) => {}
            }
            drop(replica);
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns whether the abstention has ended.
    async fn try_end_abstention(&self, replica: &Replica) -> io::Result<bool> {
        let abstention = &replica.inbound.abstention;
        let reports = self.log_reports(replica).await;
        let members = most_recent(&reports).map(|newest| newest.members.clone());
        let (members, nodes) = (members.unwrap_or_default(), self.all_nodes());
        if members.keys().any(|member| !nodes.contains(member)) {
            // They joined after the identity was written.
            self.identity.change(|known| {
                for (member, address) in members.clone() {
                    known.nodes.entry(member).or_insert(address);
                }
            })?;
            self.refresh_peers();
        }
        if replica.shard == ShardId(0) {
            // The application may open them only after the abstention has ended.
            for &shard in reports.values().flat_map(|report| &report.shards) {
                self.prepare_new_shard(shard)?;
            }
        }
        let floor = Floor::of(&reports, &nodes);
        if let Ok(mut floor) = floor {
            if abstention.is_silent() {
                replica.close_terms_up_to(floor.term).await?;
            }
            // No leader sends entries to a node that is not a member, and none counts it.
            floor.last = floor.last.filter(|_| members.contains_key(&self.node));
            abstention.bound(floor);
        }
        let Some(log) = replica.log.upgrade() else {
            return Ok(false);
        };
        if !abstention.is_covered_by(log.state()?.last.map(log_id)) {
            return floor.map(|_| false).map_err(io::Error::other);
        }
        durably(|done| log.append(Vec::new(), done)).await?;
        let (identity, shard) = (self.identity.clone(), replica.shard);
        // Holding the log keeps it from being replaced, and its new record from being cleared.
        let clear = move || identity.file.set_log_loss(shard, None).map(|()| drop(log));
        self.blocking.run(clear).await??;
        abstention.end();
        replica.resume_elections();
        self.opening.members_changed.notify_one();
        Ok(true)
    }

    /// Returns whether a quorum of the voters respond and have kept their logs, and the most recent one lists `node` too.
    async fn is_voter_by_logs(&self, replica: &Replica, node: NodeId) -> bool {
        let mut reports = self.log_reports(replica).await;
        reports.retain(|_, report| report.loss != Some(LogLoss::Certain));
        let kept: BTreeSet<NodeId> = reports.keys().copied().collect();
        most_recent(&reports).is_some_and(|newest| {
            newest.voters.iter().any(|voters| voters.contains(&node)) && is_quorum(&newest.voters, &kept)
        })
    }

    /// Sends its identity to each member that has lost its data directory.
    async fn reinstate_members(&self) -> Option<()> {
        let replica = self.replica(ShardId(0))?;
        // Two voters cannot elect a leader without each other.
        let is_pair = || replica.voter_sets().iter().all(|voters| voters.len() == 2) && !replica.abstains();
        // A silent replica waits for every voter, and there may be no leader without it.
        let is_silent = replica.inbound.abstention.is_silent();
        if !self.leads(&replica) && !is_pair() && !is_silent {
            return None;
        }
        for node in replica.unresponsive_members() {
            let cluster: Option<Option<ClusterId>> = self
                .ask_peer(node, replica.shard, kind::CLUSTER, &(), RPC_TIMEOUT)
                .await;
            // A node that was left behind by a recovery must not claim one that is about to join the new cluster.
            if cluster == Some(None)
                && (is_pair()
                    || (is_silent && self.is_voter_by_logs(&replica, node).await)
                    || matches!(self.round(&replica, None).await, ReadResponse::Index(_)))
            {
                tracing::warn!(%node, "a member has lost its data directory; repairing it");
                let frame = self.open_frame(self.identity.get()?, true);
                if let Ok(OpenResponse::Failed(why)) = self.request_open(node, &frame, Instant::now()).await {
                    tracing::warn!(%node, why, "the member did not accept its identity");
                }
            }
        }
        Some(())
    }
}

/// Looks for members that have lost their data directory. They know no peer, so they cannot ask for help.
pub(crate) async fn watch_members(inner: Arc<Inner>) {
    loop {
        crate::ticks::sleep_to_tick(MEMBER_CHECK_INTERVAL).await;
        inner.reinstate_members().await;
    }
}
