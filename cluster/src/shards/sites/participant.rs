//! A node's part in a promotion: it freezes and installs the plan, or it is fenced and rejoins.
//!
//! Each phase is saved before it is acted on, and acting on it is idempotent, so a restart resumes it.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use openraft::raft::VoteRequest;
use tokio::time::Instant;

use super::{INTERVAL, RPC_TIMEOUT};
use crate::environment::{Resync, SnapshotFiles};
use crate::error::{MembershipError, StartError};
use crate::known_bugs::is_injected;
use crate::raft::frames::{kind, unpack};
use crate::raft::log::{entry_bytes, term_of_vote, timestamp_of, vote_bytes};
use crate::raft::machine::read_head;
use crate::raft::network::transfer::highest_row_index;
use crate::raft::{Payload, TypeConfig, Vote, members_at};
use crate::shard::Replica;
use crate::shards::maintenance::repair::open_covering_snapshots;
use crate::shards::{Inner, RETRY, STORAGE_RELEASE_TIMEOUT, Shards};
use crate::sites::SiteError;
use crate::sites::messages::{Frozen, Request};
use crate::sites::plan::{Epoch, FrozenReplica, Plan};
use crate::sites::state::{Phase, SiteState};
use crate::state_machine::ShardId;
use crate::status::{Closed, ShardStatus};
use crate::storage::{LogEngine, LogPosition, durably};
use crate::transport::NodeId;

const RETRY_DELAY: Duration = Duration::from_secs(1);

impl Shards {
    /// Marks every reachable fenced node for a rejoin, and returns these nodes. Any node can call this.
    ///
    /// A marked node must then restart (see [`Self::restart_required`]), and catches up on its own.
    ///
    /// # Errors
    ///
    /// Returns an error if this node has no site.
    pub fn rejoin_site(&self) -> BoxFuture<'_, Result<BTreeSet<NodeId>, SiteError>> {
        Box::pin(async move {
            let inner = &self.inner;
            inner.sites.name().ok_or(SiteError::NotConfigured)?;
            let mut others = inner.all_nodes();
            others.remove(&inner.node);
            let mut marked: BTreeMap<NodeId, bool> = inner.ask_sites(&others, &Request::Rejoin, RPC_TIMEOUT).await;
            // This node goes last, because it may then stop.
            marked.insert(inner.node, inner.mark_for_rejoin().map_err(super::interrupted)?);
            marked.retain(|_, is_marked| *is_marked);
            Ok(marked.into_keys().collect())
        })
    }

    /// Waits until this node is marked for a rejoin. The caller must then stop it, call
    /// [`crate::recovery::set_aside_diverged`], and start it again.
    pub async fn restart_required(&self) {
        if self.inner.sites.config.is_none() {
            return std::future::pending().await;
        }
        let is_marked = |state: &SiteState| matches!(state.phase, Phase::Fenced { rejoin: true, .. });
        while !self.inner.site_state(is_marked) {
            tokio::time::sleep(INTERVAL).await;
        }
        // Lets the response to the operator leave first.
        tokio::time::sleep(INTERVAL).await;
    }
}

/// Closes, prepares and reopens the replicas as the phase requires.
pub(super) async fn follow_phase(inner: Arc<Inner>) {
    loop {
        match inner.act_on_phase().await {
            Ok(()) => inner.sites.phase_changed.notified().await,
            Err(error) => {
                tracing::error!(%error, "cannot complete this node's part of the promotion; will retry");
                tokio::time::sleep(RETRY_DELAY).await;
            }
        }
    }
}

/// Makes a rejoining node a member of its shards again, and a voter of those that are active at its site.
pub(super) async fn rejoin_shards(inner: Arc<Inner>) {
    loop {
        tokio::time::sleep(RETRY_DELAY).await;
        if inner.site_state(|state| state.is_rejoining && state.phase == Phase::Open) {
            match inner.rejoin_once().await {
                Ok(()) => tracing::info!("this node has caught up with the promoted site"),
                Err(error) => tracing::warn!(%error, "this node has not rejoined yet; will retry"),
            }
        }
    }
}

/// The storage of a closed replica.
struct Stored {
    log: Arc<dyn LogEngine>,
    snapshots: Arc<dyn SnapshotFiles>,
    replica: FrozenReplica,
}

impl Inner {
    /// Returns whether a Raft frame asks for a vote for a candidate that lacks the epoch's first entry. Such a candidate
    /// counts votes by a membership from before the promotion.
    pub(in crate::shards) fn is_stale_candidate(&self, frame: u16, body: &[u8]) -> bool {
        matches!(frame, kind::VOTE | kind::PRE_VOTE)
            && unpack::<VoteRequest<TypeConfig>>(body).is_some_and(|(shard, request)| {
                let first_term = self.site_state(|state| Some(state.plan.as_ref()?.starts.get(&shard)?.at.term));
                request.last_log_id.map(|id| id.leader_id.term) < first_term
            })
    }

    /// Returns the position of the epoch's first entry if `log` lacks it. The replica must not start elections then,
    /// because the only voter of an old membership would win without asking another node.
    pub(in crate::shards) fn awaited_epoch_start(
        &self,
        shard: ShardId,
        log: &dyn LogEngine,
    ) -> io::Result<Option<LogPosition>> {
        match self.site_state(|state| Some(state.plan.as_ref()?.starts.get(&shard)?.at)) {
            Some(start) if log.state()?.last < Some(start) => Ok(Some(start)),
            _ => Ok(None),
        }
    }

    pub(in crate::shards) fn allow_elections_from(&self, start: LogPosition, replica: &Arc<Replica>) {
        replica.awaits_epoch.store(true, Ordering::SeqCst);
        let (log, replica) = (replica.log.clone(), Arc::downgrade(replica));
        self.spawn_maintenance(async move {
            let state = || log.upgrade()?.state().ok();
            while state().is_some_and(|state| state.last < Some(start)) {
                tokio::time::sleep(INTERVAL).await;
            }
            if let Some(replica) = replica.upgrade() {
                replica.awaits_epoch.store(false, Ordering::SeqCst);
                replica.resume_elections();
            }
        });
    }

    /// Adopts `plan`, or fences this node. Returns `None` if that could not be saved.
    pub(super) async fn learn_plan(&self, plan: &Plan) -> Option<()> {
        let is_known = self.site_state(|state| state.newest_plan().is_some_and(|known| known.epoch >= plan.epoch));
        if is_known || (is_injected("cluster::unfenced_old_site") && self.sites.name() != Some(&plan.report.site)) {
            return Some(());
        }
        let _transition = self.sites.transition.lock().await;
        if let Err(error) = self.change_site_state(|state| state.learn(plan, self.node, self.sites.name())) {
            // The node must not go on serving in the old epoch.
            self.broken
                .send_replace(Some(format!("cannot record a site's promotion: {error}")));
            return None;
        }
        self.sites.phase_changed.notify_one();
        Some(())
    }

    pub(super) fn mark_for_rejoin(&self) -> io::Result<bool> {
        self.change_site_state(|state| match &mut state.phase {
            Phase::Fenced { rejoin, .. } => {
                *rejoin = true;
                true
            }
            _ => false,
        })
    }

    async fn rejoin_once(self: &Arc<Self>) -> Result<(), SiteError> {
        // Shards may have been added without this node.
        let last = self.site_state(|state| {
            let peers = state.peers.values().filter(|peer| peer.epoch == state.epoch());
            peers.filter_map(|peer| peer.shards.last().copied()).max()
        });
        let shards = Shards { inner: self.clone() };
        shards
            .open_shards(last.unwrap_or(ShardId(0)))
            .await
            .map_err(super::interrupted)?;
        let known = self.identity.get().ok_or(MembershipError::Stopped)?;
        for shard in known.held() {
            // Placement may have removed the replica meanwhile.
            if self.held_shards().contains(&shard) {
                let address = self.addresses.own.clone().with_non_voting(self.non_voting);
                self.add_member(shard, self.node, &address).await?;
            }
        }
        let done = |state: &mut SiteState| state.is_rejoining &= state.epoch() != known.sites.epoch();
        self.change_site_state(done).map_err(super::interrupted)
    }

    fn held_shards(&self) -> Vec<ShardId> {
        let shards = self.identity.read(|known| Some(known?.held().collect()));
        shards.unwrap_or_default()
    }

    /// Returns the shards whose log may lack entries that this node has confirmed, whether or not the replica is open.
    pub(super) async fn lost_logs(&self) -> BTreeSet<ShardId> {
        let mut lost = BTreeSet::new();
        for shard in self.held_shards() {
            let identity = self.identity.clone();
            let loss = self.blocking.run(move || identity.file.log_loss(shard)).await;
            if !matches!(loss, Ok(Ok(None))) {
                lost.insert(shard);
            }
        }
        lost
    }

    /// Promises `epoch`, closes the replicas, and reports what they have on disk.
    pub(super) async fn freeze(&self, epoch: Epoch) -> io::Result<Frozen> {
        let _transition = self.sites.transition.lock().await;
        if !self.change_site_state(|state| state.promise(epoch))? {
            return Err(io::Error::other(
                "the node is fenced, or takes part in a newer promotion",
            ));
        }
        tracing::warn!(epoch = epoch.number, "closing all replicas to promote this site");
        self.close_all(Closed::Promoting).await;
        let mut replicas = BTreeMap::new();
        for shard in self.held_shards() {
            let Stored { log, replica, .. } = self.inspect(shard).await?;
            // Saving the vote again syncs the log, so that a power loss cannot take back what is reported.
            if let Some(vote) = log.state()?.vote {
                durably(|done| log.save_vote(vote, done)).await?;
            }
            replicas.insert(shard, replica);
        }
        let plan = self.site_state(|state| state.plan.clone());
        Ok(Frozen { plan, replicas })
    }

    async fn close_all(&self, why: Closed) {
        // A replica that is opening has not seen the new phase.
        drop(self.opening.open_lock.lock().await);
        for replica in self.replicas() {
            self.close(&replica, why.clone()).await;
            replica.until_unused().await;
        }
        for shard in self.held_shards() {
            let mut closed = self.closed.lock();
            let status = closed
                .entry(shard)
                .or_insert_with(|| ShardStatus::closed(shard, why.clone()));
            status.closed = Some(why.clone());
        }
    }

    async fn act_on_phase(self: &Arc<Self>) -> Result<(), StartError> {
        let _transition = self.sites.transition.lock().await;
        let state = self.site_state(SiteState::clone);
        match (&state.phase, &state.plan) {
            (Phase::Fenced { by, .. }, _) => {
                let (site, epoch) = (&by.report.site, by.epoch.number);
                tracing::error!(
                    site,
                    epoch,
                    "this node is fenced, because a site was promoted without it"
                );
                self.close_all(Closed::Fenced).await;
                return Ok(());
            }
            (Phase::Installing, Some(plan)) => {
                let mut is_voter = true;
                for shard in self.held_shards() {
                    is_voter &= self.install(shard, plan).await?;
                }
                self.change_site_state(|state| (state.phase, state.is_rejoining) = (Phase::Open, !is_voter))?;
            }
            (Phase::Open, _) => {}
            _ => return Ok(()),
        }
        for shard in self
            .closed_for(Closed::Promoting)
            .into_iter()
            .chain(self.closed_for(Closed::Fenced))
        {
            self.open_or_close(shard).await?;
            if self.replica(shard).is_some() {
                self.closed.lock().remove(&shard);
            }
        }
        Ok(())
    }

    /// Prepares the closed replica of `shard` for the epoch of `plan`. Returns whether it is a voter there.
    async fn install(&self, shard: ShardId, plan: &Plan) -> io::Result<bool> {
        let (Some(start), Some(kept)) = (plan.starts.get(&shard), plan.report.shards.get(&shard)) else {
            return Ok(false);
        };
        let Stored {
            log,
            snapshots,
            replica,
        } = self.inspect(shard).await?;
        let (cut, is_source) = (start.at.index - 1, kept.source == self.node);
        if replica.voted_term < start.at.term {
            let vote = vote_bytes(&Vote::new(start.at.term, kept.source.0));
            durably(|done| log.save_vote(vote, done)).await?;
        }
        // New entries reuse the indexes and row keys of the lost ones. The plan is consulted too, because an interrupted
        // discard may have removed the evidence first.
        let is_pending = replica.last < start.at;
        if is_pending && (!replica.can_follow(cut) || (is_source && kept.rows_discarded)) {
            let rows = self.rows.clone();
            let repair = move || match is_source {
                true => rows.discard_after(shard, cut),
                false => snapshots.mark_resync_pending(Resync::StateAndRows),
            };
            self.blocking.run(repair).await??;
        }
        if is_source && is_pending {
            let voters = kept.voters.iter().map(|node| node.0).collect();
            let members = openraft::Membership::new(vec![voters], members_at(&start.members));
            let mut entries = vec![(
                start.at,
                entry_bytes(&Payload::Membership(members.map_err(io::Error::other)?)),
            )];
            match log.state()?.last {
                None if cut == 0 => entries.insert(0, (LogPosition::default(), entry_bytes(&Payload::Blank))),
                // The snapshot is ahead of the log.
                last if last < Some(replica.last) => durably(|done| log.purge(replica.last, done)).await?,
                _ => {}
            }
            durably(|done| log.append(entries, done)).await?;
        }
        // The replica has promised nothing in the new epoch, and the plan has accepted what it lost before. It could
        // otherwise wait forever for a voter that has lost nothing.
        let has_kept_entries = !is_source || replica.last.index >= cut;
        if has_kept_entries && self.identity.file.log_loss(shard)?.is_some() {
            let identity = self.identity.clone();
            self.blocking
                .run(move || identity.file.set_log_loss(shard, None))
                .await??;
        }
        Ok(kept.voters.contains(&self.node))
    }

    /// Opens the log of a replica that has just closed, and may still hold its lock.
    async fn open_released_log(&self, shard: ShardId) -> io::Result<Arc<dyn LogEngine>> {
        let deadline = Instant::now() + STORAGE_RELEASE_TIMEOUT;
        loop {
            let open = self.opening.log.clone();
            match self.blocking.run(move || open(shard)).await? {
                Err(error) if error.kind() == io::ErrorKind::ResourceBusy && Instant::now() < deadline => {}
                opened => return opened,
            }
            tokio::time::sleep(RETRY).await;
        }
    }

    async fn inspect(&self, shard: ShardId) -> io::Result<Stored> {
        let log = self.open_released_log(shard).await?;
        let (open_snapshots, rows, reads) = (self.opening.snapshots.clone(), self.rows.clone(), self.versions.reads);
        let identity = self.identity.clone();
        let inspect = move || {
            let state = log.state()?;
            let snapshots = open_covering_snapshots(&open_snapshots, &identity, shard, state.purged)?;
            let snapshot = snapshots.newest()?;
            let last = state.last.max(snapshot).unwrap_or_default();
            let after_snapshot = snapshot.max(state.purged).map_or(0, |at| at.index + 1)..=last.index;
            let last_at_ms = match (timestamp_of(&*log, after_snapshot.rev())?, snapshot) {
                (Some(at_ms), _) => at_ms,
                (None, Some(position)) => read_head(&mut *snapshots.open(position)?, reads)?.2,
                (None, None) => 0,
            };
            let replica = FrozenReplica {
                last,
                last_at_ms,
                voted_term: state.vote.as_deref().map(term_of_vote).transpose()?.unwrap_or(0),
                rows_index: highest_row_index(&*rows, shard)?,
                needs_resync: snapshots.is_resync_pending()?.is_some(),
            };
            Ok(Stored {
                log,
                snapshots,
                replica,
            })
        };
        self.blocking.run(inspect).await?
    }
}
