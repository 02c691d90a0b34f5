//! A replica of one shard, with its Raft instance, proposer, clock and leadership state.

mod backfill;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::time::Duration;

use openraft::ServerState;
use openraft::async_runtime::WatchReceiver;
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::clock::{ShardClock, WallClock};
use crate::environment::{Blocking, SnapshotFiles};
use crate::error::{InvalidCommand, StartError};
use crate::handover::Handover;
use crate::limits::COMMAND_MAX_BYTES;
use crate::log_retention::{LogRetention, RetentionPolicy};
use crate::proposer::{Answer, Proposer};
use crate::raft::abstention::Abstention;
use crate::raft::digests::Digests;
use crate::raft::failure::{FailureCause, FailureSlot};
use crate::raft::followers::{Followers, Replication};
use crate::raft::frames::{Lane, ProposeFrame, ProposeResponse};
use crate::raft::inbound::Inbound;
use crate::raft::log::{LogStore, Promised};
use crate::raft::log_growth::LogGrowth;
use crate::raft::machine::{AppliedMark, Machine, Stores};
use crate::raft::missing_rows::MissingRows;
use crate::raft::network::Links;
use crate::raft::network::transfer::Receiver;
use crate::raft::{Raft, StoredMembership, address_of};
use crate::read_rounds::Rounds;
use crate::state_machine::{ShardId, StateMachine, Validator};
use crate::status::{CatchUpProgress, Leadership, PeerProgress, Role, ShardStatus};
use crate::storage::flush_times::FlushTimes;
use crate::storage::{LogEngine, LogLoss, RowStore};
use crate::task::TaskTracker;
use crate::transport::{NodeId, PeerAddress, Transport};
use crate::version::Versions;

/// The reason for a leadership transfer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TransferReason {
    /// The transfer was explicitly requested. The request may come from an operator, a membership change, or the
    /// application when one of its tasks keeps failing on the leader.
    Requested,
    /// The leader's node is draining, which means that it is handing off leadership of all its shards.
    Drain,
    /// The leader's disk is nearly full.
    NoSpace,
    /// The leader's disk is slow.
    SlowDisk,
    /// The leader's clock differs too much from the clocks of the other nodes.
    Clock,
    /// The leader's state has diverged from the state of the majority of replicas.
    Diverged,
    /// The transfer evens out the load, or moves the leader to the preferred zone.
    Rebalance,
    /// The voters have moved to another site.
    Switchover,
    /// The leader has not copied all rows yet.
    MissingRows,
}

impl TransferReason {
    /// Returns the value of the `reason` metric label.
    fn label(self) -> &'static str {
        match self {
            Self::Requested => "requested",
            Self::Drain => "drain",
            Self::NoSpace => "low_disk",
            Self::SlowDisk => "slow_disk",
            Self::Clock => "clock_skew",
            Self::Diverged => "diverged",
            Self::Rebalance => "rebalance",
            Self::Switchover => "switchover",
            Self::MissingRows => "missing_rows",
        }
    }
}

/// The dependencies needed to open a [`Replica`].
pub(crate) struct Parts {
    pub(crate) shard: ShardId,
    pub(crate) settings: Arc<openraft::Config>,
    pub(crate) retention: RetentionPolicy,
    /// The free space on the data directory's disk, in bytes.
    pub(crate) free_bytes: Arc<AtomicU64>,
    pub(crate) engine: Arc<dyn LogEngine>,
    /// Whether the log may lack votes or entries that this node has acknowledged.
    pub(crate) loss: Option<LogLoss>,
    pub(crate) snapshots: Arc<dyn SnapshotFiles>,
    pub(crate) rows: Arc<dyn RowStore>,
    /// Whether an empty replica may install a snapshot before it has copied the rows.
    pub(crate) may_copy_rows_later: bool,
    pub(crate) transport: Arc<dyn Transport>,
    pub(crate) user: Box<dyn StateMachine>,
    pub(crate) wall_clock: WallClock,
    pub(crate) blocking: Blocking,
    pub(crate) streams: Arc<AtomicU64>,
    pub(crate) tasks: TaskTracker,
    /// The runtime of the [commit thread](crate::commit_thread).
    pub(crate) commit: Handle,
    pub(crate) stop: CancellationToken,
    /// The versions of the log format that this build supports.
    pub(crate) reads: Versions,
    /// The channel that publishes the shard's leader and term. It outlives the replica, so that subscriptions survive
    /// when the replica is reopened.
    pub(crate) leadership: watch::Sender<Leadership>,
    /// Whether the node has its site's lease, or needs none.
    pub(crate) serving: watch::Receiver<bool>,
    /// Notified when a Raft instance stops unexpectedly.
    pub(crate) ended: Arc<tokio::sync::Notify>,
    /// Notified whenever the shard's membership changes.
    pub(crate) members_changed: Arc<tokio::sync::Notify>,
}

pub(crate) struct Replica {
    pub(crate) shard: ShardId,
    pub(crate) raft: Raft,
    pub(crate) inbound: Inbound,
    pub(crate) proposer: Arc<Proposer>,
    validator: Validator,
    pub(crate) clock: Arc<ShardClock>,
    pub(crate) leadership: watch::Sender<Leadership>,
    pub(crate) mark: watch::Sender<AppliedMark>,
    /// The term of the last leader that this replica found dead and tried to replace. It prevents starting a failover
    /// twice for the same term.
    pub(crate) campaigned_against: AtomicU64,
    /// The first failure of the storage or the state machine.
    pub(crate) failure: FailureSlot,
    /// Recent flush latencies of the log.
    pub(crate) flush_times: FlushTimes,
    pub(crate) promised: Promised,
    /// Reads that are waiting for a quorum to confirm this node's leadership.
    pub(crate) rounds: Rounds,
    /// Reads on a follower that are waiting for the leader to report which log index they must wait for (the read
    /// index).
    pub(crate) questions: Rounds,
    pub(crate) handover: Handover,
    /// When balancing last moved the leadership away from this replica.
    pub(crate) rebalanced_at: parking_lot::Mutex<Option<Instant>>,
    growth: Arc<LogGrowth>,
    pub(crate) digests: Digests,
    pub(crate) links: Links,
    /// The shard's Raft log. The reference is weak so that it does not keep the log open.
    pub(crate) log: Weak<dyn LogEngine>,
    /// The highest index that the log archive no longer needs, or `u64::MAX` if the log is not archived.
    pub(crate) archived: watch::Sender<u64>,
    /// A weak reference that shows whether openraft is still using the replica's storage. openraft may keep using it
    /// for a while after the replica is stopped.
    in_use: Weak<()>,
    /// A lock held while adding a member or enabling a new log format version. If the two ran concurrently, a node
    /// could join without supporting the new version.
    pub(crate) one_step: tokio::sync::Mutex<()>,
    /// Whether the Raft instance stopped unexpectedly.
    ended: AtomicBool,
    /// Whether the shard was available at the last health check, meaning that it had a leader that a quorum confirmed.
    pub(crate) is_served: AtomicBool,
    /// The replica is stalled until it has applied this index. The health check sets it.
    pub(crate) stalled_below: AtomicU64,
    /// Whether the log lacks the latest promotion's membership. The replica must not start an election until it has it.
    pub(crate) awaits_epoch: AtomicBool,
    /// Whether client commands are rejected because the disk is nearly full and no other node can lead.
    pub(crate) refuses_clients: AtomicBool,
    stop: CancellationToken,
    node: NodeId,
}

impl Replica {
    /// Opens a replica by restoring the newest snapshot and replaying the log, and starts its background tasks.
    pub(crate) async fn open(parts: Parts) -> Result<Arc<Self>, StartError> {
        let shard = parts.shard;
        let node = parts.transport.node();
        let (mark, _) = watch::channel(AppliedMark::default());
        let rows = parts.rows.clone();
        let missing_rows = parts.blocking.run(move || MissingRows::load(&*rows, shard)).await??;
        let stores = Stores {
            shard,
            rows: parts.rows.clone(),
            missing_rows: missing_rows.clone(),
            snapshots: parts.snapshots.clone(),
            blocking: parts.blocking,
            failure: FailureSlot::default(),
            reads: parts.reads,
            digests: Digests::default(),
            growth: Arc::default(),
            in_use: Arc::default(),
        };
        let growth = stores.growth.clone();
        let in_use = Arc::downgrade(&stores.in_use);
        let (failure, digests) = (stores.failure.clone(), stores.digests.clone());
        let flush_times = FlushTimes::default();
        let links = Links {
            shard,
            transport: parts.transport,
            rows: parts.rows,
            missing_rows: missing_rows.clone(),
            snapshots: parts.snapshots,
            blocking: parts.blocking,
            streams: parts.streams,
            mark: mark.subscribe(),
            announced: Arc::default(),
            followers: Followers::new(shard),
        };
        let log_engine = Arc::downgrade(&parts.engine);
        let log = LogStore::new(
            parts.engine,
            failure.clone(),
            flush_times.clone(),
            stores.in_use.clone(),
        )?;
        let promised = log.promised();
        let validator = parts.user.validator();
        let machine = Machine::new(stores, parts.user, mark.clone());
        let raft = Raft::build(node.0, parts.settings, links.clone(), log, machine)
            .await
            .map_err(|fatal| match failure.cause() {
                Some(FailureCause::Unreadable(unreadable)) => StartError::Unreadable(unreadable),
                _ => StartError::Raft {
                    shard,
                    reason: fatal.to_string(),
                },
            })?;
        {
            let _commit_thread = parts.commit.enter();
            raft.run();
        }
        let receiver = Receiver::new(shard, links.rows.clone(), links.snapshots.clone(), links.blocking);
        // A snapshot replaces the log, whose entries may be the only other copy of the rows.
        let (is_allowed, own_log) = (parts.may_copy_rows_later, log_engine.clone());
        let receiver = receiver.with_rows_later(missing_rows, move || {
            let state = own_log.upgrade().and_then(|log| log.state().ok());
            is_allowed && state.is_some_and(|state| state.last.is_none())
        });
        let inbound = Inbound::new(
            shard,
            raft.clone(),
            receiver,
            Abstention::new(parts.loss),
            parts.tasks.clone(),
        );
        let archived = watch::Sender::new(parts.retention.initially_archived());
        let retention = LogRetention {
            archived: archived.subscribe(),
            policy: parts.retention,
            raft: raft.clone(),
            log: log_engine.clone(),
            growth: growth.clone(),
            followers: links.followers.clone(),
            free_bytes: parts.free_bytes,
        };
        let stop = parts.stop.clone();
        parts.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = retention.run() => {}
            }
        });
        let clock = Arc::new(ShardClock::new(parts.wall_clock));
        let replica = Arc::new(Self {
            shard,
            raft: raft.clone(),
            inbound,
            proposer: Arc::new(Proposer::new(shard, raft, clock.clone(), mark.subscribe())),
            validator,
            clock,
            leadership: parts.leadership,
            mark,
            campaigned_against: AtomicU64::new(0),
            failure,
            flush_times,
            promised,
            rounds: Rounds::default(),
            questions: Rounds::default(),
            handover: Handover::default(),
            rebalanced_at: parking_lot::Mutex::default(),
            growth,
            digests,
            links,
            log: log_engine,
            archived,
            in_use,
            one_step: tokio::sync::Mutex::default(),
            ended: AtomicBool::new(false),
            is_served: AtomicBool::new(true),
            stalled_below: AtomicU64::new(0),
            awaits_epoch: AtomicBool::new(false),
            refuses_clients: AtomicBool::new(false),
            stop: parts.stop.clone(),
            node,
        });
        let (stop, backfill) = (parts.stop.clone(), replica.clone().backfill());
        parts.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = backfill => {}
            }
        });
        let commit_tasks = parts.tasks.on(&parts.commit);
        commit_tasks.spawn(replica.proposer.clone().run_timer());
        commit_tasks.spawn(
            replica
                .clone()
                .follow(parts.serving, parts.members_changed, parts.ended, parts.stop),
        );
        Ok(replica)
    }

    /// Publishes changes of the shard's leader and term, and signals membership changes. Runs until `stop` is canceled
    /// or the replica fails.
    async fn follow(
        self: Arc<Self>,
        mut serving: watch::Receiver<bool>,
        members_changed: Arc<tokio::sync::Notify>,
        ended: Arc<tokio::sync::Notify>,
        stop: CancellationToken,
    ) {
        let mut server = self.raft.server_metrics();
        let mut mark = self.mark.subscribe();
        let mut missing_rows = self.links.missing_rows.subscribe();
        let mut members = None;
        loop {
            let is_serving = *serving.borrow_and_update();
            let lacks_rows = *missing_rows.borrow_and_update();
            let (now, is_member) = {
                let server = server.borrow_and_update();
                let known = server.membership_config.log_id();
                if members.as_ref() != Some(known) {
                    members = Some(*known);
                    members_changed.notify_one();
                }
                let leads = server.state == ServerState::Leader;
                let term = server.vote.leader_id.term;
                let now = Leadership {
                    leader: server
                        .current_leader
                        .map(NodeId)
                        .filter(|&leader| leads || leader != self.node),
                    term,
                    ready: leads && mark.borrow_and_update().term == term && is_serving && !lacks_rows,
                };
                (now, has(&server.membership_config, self.node))
            };
            // A non-member receives no leader updates, so its view is stale. `shards/maintenance/placement.rs` asks
            // other nodes instead.
            if is_member || self.leader() == Some(self.node) {
                self.lead_or_follow(now);
            }
            let waits_for_first_entry = now.leader == Some(self.node) && !now.ready;
            tokio::select! {
                biased;
                () = stop.cancelled() => break,
                // openraft waits for no truncation or purge, so an idle instance would not notice that one has failed.
                () = self.failure.failed() => break,
                changed = server.changed() => if changed.is_err() { break },
                changed = serving.changed() => if changed.is_err() { break },
                changed = missing_rows.changed() => if changed.is_err() { break },
                changed = mark.changed(), if waits_for_first_entry => if changed.is_err() { break },
            }
        }
        self.proposer.close();
        let by_itself = !stop.is_cancelled();
        if by_itself {
            // A storage error or a bug stopped Raft. `shards/maintenance/replica_recovery.rs` decides how to recover.
            tracing::error!(shard = %self.shard, cause = ?self.failure.cause(), "the Raft instance stopped unexpectedly");
            self.ended.store(true, Ordering::Relaxed);
        }
        let last = *self.leadership.borrow();
        self.lead_or_follow(Leadership {
            leader: None,
            ready: false,
            ..last
        });
        if by_itself {
            ended.notify_one();
            let _ = self.raft.shutdown().await;
        }
    }

    /// Returns whether the Raft instance stopped unexpectedly.
    pub(crate) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Relaxed)
    }

    fn lead_or_follow(&self, now: Leadership) {
        let before = *self.leadership.borrow();
        if before == now {
            return;
        }
        let leads = now.leader == Some(self.node);
        if leads {
            let last_stamp_ms = self.mark.borrow().at_ms;
            match (before.leader, before.term) == (now.leader, now.term) {
                true => self.clock.raise(last_stamp_ms),
                false => self.clock.restart(last_stamp_ms),
            }
        }
        if (before.leader, before.term) != (now.leader, now.term) {
            let leader = now.leader.map(|node| node.0);
            tracing::info!(shard = %self.shard, leader, term = now.term, "leadership changed");
            metrics::counter!("kaiwa_raft_leader_changes_total", "shard" => self.shard.to_string()).increment(1);
        }
        self.leadership.send_replace(now);
        if !leads {
            self.proposer.refuse_all(now.leader);
        }
    }

    /// Returns a handle whose strong count drops to zero once this replica can no longer write to storage.
    pub(crate) fn in_use(&self) -> Weak<()> {
        self.in_use.clone()
    }

    /// Returns the version of the log format that is enabled as of the last applied entry.
    pub(crate) fn version(&self) -> u16 {
        self.mark.borrow().version
    }

    /// Returns the shard's recent commands per second.
    pub(crate) fn load(&self) -> u64 {
        let now_ms = self.clock.now_ms();
        self.growth.rate.lock().per_second(now_ms)
    }

    pub(crate) fn leader(&self) -> Option<NodeId> {
        self.leadership.borrow().leader
    }

    /// Returns whether this replica has stopped following the log. See `shards/health.rs`.
    pub(crate) fn is_stalled(&self) -> bool {
        let applied = self.mark.borrow().index;
        applied < self.stalled_below.load(Ordering::Relaxed) && self.is_member()
    }

    /// Returns whether this replica has accepted a later term than it has published. Raft publishes nothing until the
    /// vote is durable, so a leader with a hung disk still appears to lead after it has been replaced.
    pub(crate) fn is_superseded(&self) -> bool {
        self.promised.term() > self.leadership.borrow().term
    }

    /// Returns whether this replica may have forgotten votes or entries, and has yet to make up for them.
    pub(crate) fn abstains(&self) -> bool {
        self.inbound.abstention.loss().is_some()
    }

    /// Returns whether the replica neither abstains nor lacks rows. Only then can it serve, lead or count as a copy.
    pub(crate) fn is_whole(&self) -> bool {
        !self.abstains() && !self.lacks_rows()
    }

    /// Returns a term above which this replica has promised nothing.
    pub(crate) fn promised_at_most(&self) -> u64 {
        match self.inbound.abstention.is_silent() {
            true => u64::MAX,
            false => self.promised.term(),
        }
    }

    pub(crate) fn may_campaign(&self) -> bool {
        !self.abstains() && !self.awaits_epoch.load(Ordering::SeqCst)
    }

    /// Enables elections, unless something still forbids them. Call it after lifting a reason that did.
    pub(crate) fn resume_elections(&self) {
        if self.may_campaign() {
            self.raft.runtime_config().elect(true);
        }
    }

    /// Validates and proposes a bundle of commands without waiting. Each response is sent to its [`Answer`].
    pub(crate) fn offer(&self, commands: impl Iterator<Item = (Answer, ProposeFrame)>) {
        let (now, leader) = (Instant::now(), self.leader());
        for (answer, frame) in commands {
            let deadline = now + Duration::from_millis(frame.deadline_ms);
            if leader != Some(self.node) {
                answer.send(ProposeResponse::NotLeader(leader));
            } else if frame.lane != Lane::Decision && self.refuses_clients.load(Ordering::Relaxed) {
                answer.send(ProposeResponse::DiskFull);
            } else if let Err(why) = self.validate(&frame.command) {
                answer.send(ProposeResponse::Invalid(why));
            } else {
                self.proposer
                    .offer(frame.group, frame.lane, frame.command, deadline, answer);
            }
        }
        self.proposer.propose();
    }

    /// Checks a command before it is proposed. The command must be decodable and must not require a newer log format
    /// version than the shard has enabled.
    fn validate(&self, command: &[u8]) -> Result<(), InvalidCommand> {
        // The proposer rejects oversized commands.
        if command.len() > COMMAND_MAX_BYTES {
            return Ok(());
        }
        let needs = (self.validator)(command).map_err(|error| {
            tracing::error!(shard = %self.shard, %error, "rejected a command that this build cannot decode");
            InvalidCommand::Undecodable(error.to_string())
        })?;
        // The version never decreases, so the entry that will hold the command has at least this one.
        let on = self.version();
        if needs > on {
            return Err(InvalidCommand::VersionNotEnabled { needs, on });
        }
        Ok(())
    }

    /// Waits until `index` is applied locally. Returns `false` if the deadline passes first.
    pub(crate) async fn wait_applied(&self, index: u64, deadline: Instant) -> bool {
        let mut mark = self.mark.subscribe();
        let applied = mark.wait_for(|mark| mark.index >= index);
        matches!(tokio::time::timeout_at(deadline, applied).await, Ok(Ok(_)))
    }

    /// Returns whether the replica's latest Raft membership lists this node. It is `false` on a node that has received
    /// the shard's data but has not been added yet.
    pub(crate) fn is_member(&self) -> bool {
        let metrics = self.raft.server_metrics();
        has(&metrics.borrow_watched().membership_config, self.node)
    }

    /// Returns the address of each member of the shard, including changes that are not committed yet. The map is empty
    /// until the replica has a membership entry.
    ///
    /// This reads openraft's server metrics, as [`Self::follow`] does, because openraft's other metrics are updated
    /// later.
    pub(crate) fn members(&self) -> BTreeMap<NodeId, PeerAddress> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let nodes = metrics.membership_config.nodes();
        nodes
            .filter_map(|(&node, at)| Some((NodeId(node), address_of(at)?)))
            .collect()
    }

    /// Returns the shard's voters, including changes that are not committed yet. Normally there is one set. During a
    /// membership change (joint consensus), both the old and the new set are returned.
    pub(crate) fn voter_sets(&self) -> Vec<BTreeSet<NodeId>> {
        let metrics = self.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        let sets = metrics.membership_config.membership().get_joint_config();
        sets.iter()
            .map(|set| set.iter().copied().map(NodeId).collect())
            .collect()
    }

    /// Returns the voters that could take over as leader, ordered from the most to the least up-to-date log. The list
    /// is empty unless this node is the leader.
    pub(crate) fn successors(&self) -> Vec<NodeId> {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let Some(replication) = &metrics.replication else {
            return Vec::new();
        };
        let voters = metrics
            .membership_config
            .voter_ids()
            .filter(|&voter| voter != self.node.0);
        let mut voters: Vec<_> = voters
            .map(|voter| {
                (
                    replication.get(&voter).cloned().flatten().map_or(0, |id| id.index),
                    voter,
                )
            })
            .collect();
        voters.sort_by_key(|&(matched, voter)| (std::cmp::Reverse(matched), voter));
        voters.into_iter().map(|(_, voter)| NodeId(voter)).collect()
    }

    /// Transfers leadership to `to`. Returns whether this node stopped leading before the deadline.
    pub(crate) async fn transfer_leadership(&self, to: NodeId, why: TransferReason, deadline: Instant) -> bool {
        let mut leadership = self.leadership.subscribe();
        while leadership.borrow_and_update().leader == Some(self.node) {
            if Instant::now() >= deadline || self.raft.trigger().transfer_leader(to.0).await.is_err() {
                return false;
            }
            let again = deadline.min(Instant::now() + Duration::from_secs(1));
            let _ = tokio::time::timeout_at(again, leadership.wait_for(|now| now.leader != Some(self.node))).await;
        }
        metrics::counter!(
            "kaiwa_raft_leadership_transfers_total",
            "shard" => self.shard.to_string(),
            "reason" => why.label()
        )
        .increment(1);
        true
    }

    /// Tries to transfer leadership to each of [`Self::successors`] in turn. Returns whether a transfer succeeded.
    pub(crate) async fn transfer_leadership_to_any(&self, why: TransferReason, deadline: Instant) -> bool {
        for to in self.successors() {
            if self.transfer_leadership(to, why, deadline).await {
                return true;
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        false
    }

    /// Returns the progress of the replicas that are catching up. The list is empty unless this node is the leader.
    pub(crate) fn catch_ups(&self) -> Vec<CatchUpProgress> {
        self.links.followers.progress(&Replication::of(&self.raft))
    }

    pub(crate) fn status(&self) -> ShardStatus {
        let metrics = self.raft.metrics();
        let metrics = metrics.borrow_watched();
        let mark = *self.mark.borrow();
        let leadership = *self.leadership.borrow();
        let last = metrics.last_log_index.unwrap_or(0);
        let index = |id: &Option<crate::raft::LogId>| id.map_or(0, |id| id.index);
        let peers = metrics
            .replication
            .iter()
            .flatten()
            .filter(|(peer, _)| **peer != self.node.0);
        let peers = peers.map(|(&peer, matched)| {
            let matched = index(matched);
            (
                NodeId(peer),
                PeerProgress {
                    matched,
                    lag: last.saturating_sub(matched),
                },
            )
        });
        let voters: Vec<NodeId> = metrics.membership_config.voter_ids().map(NodeId).collect();
        let members = metrics.membership_config.nodes().map(|(&node, _)| NodeId(node));
        ShardStatus {
            shard: self.shard,
            term: metrics.current_term,
            leader: leadership.leader.filter(|_| self.is_served.load(Ordering::Relaxed)),
            role: match (&metrics.running_state, metrics.state) {
                _ if self.has_ended() => Role::Stopped,
                (Err(_), _) | (_, ServerState::Shutdown) => Role::Stopped,
                // See `is_superseded`.
                (_, ServerState::Leader) if self.promised.term() > metrics.current_term => Role::Follower,
                (_, ServerState::Leader) => Role::Leader,
                (_, ServerState::Candidate) => Role::Candidate,
                (_, ServerState::Follower) => Role::Follower,
                (_, ServerState::Learner) => Role::Learner,
            },
            learners: members.filter(|member| !voters.contains(member)).collect(),
            voters,
            last_index: last,
            commit_index: index(&metrics.local_committed),
            applied_index: mark.index,
            snapshot_index: index(&metrics.snapshot),
            purged_index: index(&metrics.purged),
            digest_index: mark.index,
            digest: mark.digest,
            version: mark.version,
            closed: None,
            pending: self.proposer.pending() as u64,
            peers: peers.collect(),
        }
    }

    /// Stops the background tasks and the Raft instance.
    pub(crate) async fn stop(&self) {
        self.stop.cancel();
        if let Err(error) = self.raft.shutdown().await {
            tracing::warn!(shard = %self.shard, %error, "the Raft instance did not shut down cleanly");
        }
    }
}

fn has(membership: &StoredMembership, node: NodeId) -> bool {
    membership.membership().get_node(&node.0).is_some()
}
