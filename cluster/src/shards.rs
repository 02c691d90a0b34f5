//! Manages the Raft shards of one node: startup, proposals, linearizable reads and membership changes.

mod bootstrap;
mod bundles;
mod catch_up;
mod drain;
mod failover;
mod forward;
mod gauges;
mod growth;
mod health;
mod maintenance;
mod node_health;
mod non_voting;
mod outcomes;
mod read_index;
mod router;
mod sites;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

pub use self::drain::VoterProbe;
use self::maintenance::address_change::Addresses;
pub use self::maintenance::placement::{PlacementPolicy, Placer, Step};
use self::maintenance::resync::Resyncs;
use self::maintenance::{
    address_change, compaction, consistency_check, disk_space, failure_detector, heartbeats, placement, repair,
    replica_recovery, scrub, slow_disk,
};
pub use self::outcomes::{Outcome, Outcomes};
use self::router::Router;
use self::sites::Sites;
use self::versions::KnownVersions;
use crate::clock::NodeClock;
use crate::commit_thread::CommitThread;
use crate::config::Config;
use crate::environment::{Blocking, Environment, Links, OpenLog, OpenSnapshots};
use crate::error::{InitError, MembershipError, ProposeError, ReadError, StartError};
use crate::identity::Identity;
use crate::known_bugs::is_injected;
use crate::limits::COMMAND_MAX_BYTES;
use crate::log_retention::RetentionPolicy;
use crate::raft::frames::{ChangeFrame, ChangeResponse, ReadResponse};
pub use crate::raft::frames::{Lane, Proposed};
use crate::raft::settings;
use crate::shard::{Parts, Replica, TransferReason};
use crate::state_machine::{ShardId, StateMachineFactory};
use crate::status::{CatchUpProgress, Closed, ClusterId, ClusterStatus, Leadership, ShardStatus};
use crate::storage::RowStore;
use crate::task::TaskTracker;
use crate::transport::tls::TlsError;
use crate::transport::{CallError, NodeId, PeerAddress, Purpose, Transport};
use crate::version::Versions;

/// The delay between retries, for example while a shard has no leader.
const RETRY: Duration = Duration::from_millis(20);
/// The timeout for a membership change in one shard. It restarts whenever the new replica makes progress.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);
/// The maximum time to wait for stopped replicas to release their storage.
const STORAGE_RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
/// The timeout for transferring the leadership of one shard.
const LEADERSHIP_TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// A handler for application-defined messages between nodes, including those that a node sends to itself.
///
/// Application message kinds start at 1000. Lower values are reserved for this crate.
pub trait Service: Send + Sync + 'static {
    /// Handles a request from node `from` and returns the response body. Requests run concurrently, so this method may
    /// wait.
    fn call(&self, from: NodeId, kind: u16, body: Bytes) -> BoxFuture<'_, Bytes>;
    /// Handles a one-way message from node `from`. This method must not block, because the messages of a connection are
    /// delivered one at a time, in order.
    fn deliver(&self, from: NodeId, kind: u16, body: Bytes);
    /// Returns the hook that reports what local replicas still have to fetch outside Raft. By default there is none.
    fn catch_up(&self) -> Option<&dyn CatchUp> {
        None
    }
}

/// Reports the data that a replica needs besides its log, snapshot and rows, such as archive objects. The application
/// provides it through [`Service::catch_up`], and fetches that data on its own.
pub trait CatchUp: Send + Sync {
    /// Returns how many bytes the local replica of `shard` still has to fetch, according to its currently applied state.
    ///
    /// A replica counts as a copy of the shard's history only when this is zero, so return a positive number while the
    /// answer is unknown. It may vote and lead before that, and must then read what it lacks from its peers. A
    /// decreasing number counts as progress. The method is called several times per second while a membership change
    /// waits for the replica, and should return within a second.
    fn missing_bytes(&self, shard: ShardId) -> BoxFuture<'_, u64>;
}

/// A handle to all Raft shards of one node, used to propose commands, read and manage the cluster. It is cheap to clone.
///
/// # Examples
///
/// A single-node cluster that replicates a counter:
///
/// ```
/// use std::collections::BTreeMap;
/// use std::io::{self, Read};
/// use std::sync::Arc;
/// use std::time::Duration;
///
/// use bytes::Bytes;
/// use cluster::config::{Config, RaftTimeouts};
/// use cluster::shards::{Lane, Service, Shards};
/// use cluster::state_machine::{Applied, Batch, ShardId, SnapshotWriter, StateMachine};
/// use cluster::transport::{NodeId, PeerAddress};
/// use cluster::version::Versions;
/// use futures::future::BoxFuture;
///
/// #[derive(Default)]
/// struct Counter(u64);
///
/// impl StateMachine for Counter {
///     fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, cluster::codec::CodecError> {
///         let count = |_| {
///             self.0 += 1;
///             Bytes::from(self.0.to_string())
///         };
///         Ok(Applied { replies: batch.commands.iter().map(count).collect(), rows: Vec::new() })
///     }
///     fn digest(&self) -> u64 {
///         self.0
///     }
///     fn snapshot(&mut self) -> SnapshotWriter {
///         let count = self.0;
///         Box::new(move |out| out.write_all(&count.to_be_bytes()))
///     }
///     fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
///         let mut count = [0; 8];
///         from.read_exact(&mut count)?;
///         self.0 = u64::from_be_bytes(count);
///         Ok(())
///     }
/// }
///
/// /// A service that ignores all application messages between nodes.
/// struct Nothing;
///
/// impl Service for Nothing {
///     fn call(&self, _: NodeId, _: u16, _: Bytes) -> BoxFuture<'_, Bytes> {
///         Box::pin(async { Bytes::new() })
///     }
///     fn deliver(&self, _: NodeId, _: u16, _: Bytes) {}
/// }
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let dir = tempfile::tempdir()?;
/// # let free = cluster::ports::reserve()?;
/// let config = Config {
///     node: NodeId(1),
///     data_dir: dir.path().to_owned(),
///     listen: free,
///     advertise: free.into(),
///     peer_addresses: BTreeMap::new(),
///     tls: None,
///     raft: RaftTimeouts::default(),
///     snapshot_entries: 1_000,
///     snapshot_log_bytes: 256 << 20,
///     retained_log_entries: 100,
///     format: 2,
///     reads: Versions::up_to(1),
///     auto_upgrade_after: None,
///     consistency_check_interval: None,
///     erasure_deadline: None,
///     site: None,
///     non_voting: false,
///     log_archive_hold_bytes: None,
///     storage_key: None,
/// };
/// let shards = Shards::start(config, Arc::new(|_| Box::new(Counter::default())), Arc::new(Nothing)).await?;
/// shards.init(BTreeMap::from([(NodeId(1), free.into())]), 1).await?;
/// // Returns once the command is durable on a quorum and has been applied.
/// let done = shards.propose(ShardId(1), 0, Lane::Client, Bytes::from("one more"), Duration::from_secs(10)).await?;
/// assert_eq!(done.reply, "1");
/// shards.stop().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Shards {
    inner: Arc<Inner>,
}

pub(crate) struct Inner {
    pub(crate) node: NodeId,
    pub(crate) transport: Arc<dyn Transport>,
    /// Spawns on the runtime that started the node.
    pub(crate) tasks: TaskTracker,
    /// The same tracker, which spawns on the commit thread.
    commit_tasks: TaskTracker,
    commit_thread: CommitThread,
    service: Arc<dyn Service>,
    links: Box<dyn Links>,
    identity: Arc<Identity>,
    opening: Opening,
    rows: Arc<dyn RowStore>,
    clock: NodeClock,
    blocking: Blocking,
    replicas: RwLock<BTreeMap<ShardId, Arc<Replica>>>,
    /// The known leader of each shard. The channels persist when a replica is closed and reopened.
    leaderships: Mutex<BTreeMap<ShardId, watch::Sender<Leadership>>>,
    /// The last status of each closed replica, including the reason for closing it.
    closed: Mutex<BTreeMap<ShardId, ShardStatus>>,
    resyncs: Resyncs,
    bundles: bundles::Bundles,
    catch_up_reports: catch_up::Reports,
    silences: failure_detector::FailureDetector,
    survey: node_health::SharedSurvey,
    /// See [`Config::format`].
    format: u16,
    /// See [`Config::non_voting`].
    non_voting: bool,
    versions: KnownVersions,
    /// See [`Config::consistency_check_interval`].
    consistency_check_interval: Option<Duration>,
    /// The storage failure that requires this node to stop, if any.
    broken: watch::Sender<Option<String>>,
    /// Whether the last scrub found damage that only a restart repairs.
    is_damaged: AtomicBool,
    /// Whether the disk is nearly full.
    pub(crate) disk_low: AtomicBool,
    /// Whether this node is draining. A draining node transfers leadership of its shards to other nodes and does not
    /// accept leadership of any shard.
    leaves: AtomicBool,
    /// For each shard, when this node last transferred leadership because its disk was slow.
    slow_disk_step_downs: Mutex<BTreeMap<ShardId, Instant>>,
    /// Nodes that are being added and are not yet a member of any shard.
    joining: Mutex<BTreeMap<NodeId, PeerAddress>>,
    addresses: Addresses,
    sites: Sites,
    stop: CancellationToken,
}

/// The settings and resources needed to open a replica on this node.
struct Opening {
    settings: Arc<openraft::Config>,
    retention: RetentionPolicy,
    /// The free space on the data directory's disk in bytes, or `u64::MAX` if it is unknown.
    free_bytes: Arc<AtomicU64>,
    factory: StateMachineFactory,
    log: OpenLog,
    snapshots: OpenSnapshots,
    /// Notified when a Raft core stops unexpectedly.
    ended: Arc<Notify>,
    /// Notified when a shard's membership changes.
    members_changed: Arc<Notify>,
    /// A counter that assigns a unique number to each outgoing stream of AppendEntries requests and each snapshot
    /// transfer.
    streams: Arc<AtomicU64>,
    open_lock: tokio::sync::Mutex<()>,
}

impl Inner {
    pub(crate) fn replicas(&self) -> Vec<Arc<Replica>> {
        self.replicas.read().values().cloned().collect()
    }

    /// Spawns a background task that is canceled when this node stops.
    fn spawn_maintenance(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_until_stopped(&self.tasks, task.boxed());
    }

    /// Works like [`Self::spawn_maintenance`] on the commit thread, for a task that never blocks.
    fn spawn_on_commit_thread(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_until_stopped(&self.commit_tasks, task.boxed());
    }

    fn spawn_until_stopped(&self, tasks: &TaskTracker, task: BoxFuture<'static, ()>) {
        let stop = self.stop.child_token();
        tasks.spawn(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = task => {}
            }
        });
    }

    /// Returns whether this node leads the replica's shard and has applied all entries from earlier terms.
    fn leads(&self, replica: &Replica) -> bool {
        let now = *replica.leadership.borrow();
        now.leader == Some(self.node) && now.ready
    }

    fn replica(&self, shard: ShardId) -> Option<Arc<Replica>> {
        self.replicas.read().get(&shard).cloned()
    }

    /// Opens the local replica of `shard`, unless it is already open.
    ///
    /// If the replica must first be rebuilt from the leader, or this build cannot decode its data, it is marked as
    /// closed and no error is returned.
    async fn open_or_close(self: &Arc<Self>, shard: ShardId) -> Result<(), StartError> {
        let why = match self.open(shard).await {
            Err(StartError::Unreadable(unreadable)) => Closed::Unreadable(unreadable),
            Err(StartError::ResyncPending) => Closed::Resync,
            opened => return opened,
        };
        tracing::error!(%shard, %why, "cannot open the replica");
        self.leaderships.lock().entry(shard).or_default();
        let status = ShardStatus::closed(shard, why.clone());
        self.closed.lock().insert(shard, status);
        if why == Closed::Resync {
            self.spawn_resync(shard);
        }
        Ok(())
    }

    /// Opens the local replica of `shard`, unless it is already open.
    async fn open(self: &Arc<Self>, shard: ShardId) -> Result<(), StartError> {
        let _one_at_a_time = self.opening.open_lock.lock().await;
        if self.stop.is_cancelled() || self.replicas.read().contains_key(&shard) {
            return Ok(());
        }
        if let Some(why) = self.site_state(|state| state.closed()) {
            self.leaderships.lock().entry(shard).or_default();
            self.closed.lock().insert(shard, ShardStatus::closed(shard, why));
            return Ok(());
        }
        let (open_log, open_snapshots) = (self.opening.log.clone(), self.opening.snapshots.clone());
        let identity = self.identity.clone();
        let open = move || {
            let engine = open_log(shard)?;
            let snapshots = repair::open_covering_snapshots(&open_snapshots, &identity, shard, engine.state()?.purged)?;
            std::io::Result::Ok((engine, snapshots, identity.file.log_loss(shard)?))
        };
        let (engine, snapshots, loss) = self.blocking.run(open).await??;
        let loss = loss.filter(|_| !is_injected("cluster::vote_while_repairing"));
        if snapshots.is_resync_pending()?.is_some() {
            return Err(StartError::ResyncPending);
        }
        if let Some(snapshot) = snapshots.newest()? {
            repair::align_log(&*engine, snapshot).await?;
        }
        let loss = self.confirm_loss(shard, &*engine, loss)?;
        let leadership = self.leaderships.lock().entry(shard).or_default().clone();
        // A slow clock must not date an entry before the promotion that it follows.
        let promoted_at_ms = self.site_state(|state| state.plan.as_ref().map_or(0, |plan| plan.report.at_ms));
        let wall_clock = self.clock.corrected();
        let awaited_start = self.awaited_epoch_start(shard, &*engine)?;
        let mut settings = self.opening.settings.clone();
        if awaited_start.is_some() || loss.is_some() {
            Arc::make_mut(&mut settings).enable_elect = false;
        }
        let replica = Replica::open(Parts {
            shard,
            settings,
            retention: self.opening.retention,
            free_bytes: self.opening.free_bytes.clone(),
            engine,
            loss,
            snapshots,
            rows: self.rows.clone(),
            may_copy_rows_later: self.may_copy_rows_later(),
            transport: self.transport.clone(),
            user: (self.opening.factory)(shard),
            wall_clock: Arc::new(move || wall_clock().max(promoted_at_ms)),
            serving: self.sites.serving.subscribe(),
            blocking: self.blocking,
            streams: self.opening.streams.clone(),
            tasks: self.tasks.clone(),
            commit: self.commit_thread.runtime.clone(),
            stop: self.stop.child_token(),
            reads: self.versions.reads,
            members_changed: self.opening.members_changed.clone(),
            leadership,
            ended: self.opening.ended.clone(),
        })
        .await?;
        if let Some(start) = awaited_start {
            self.allow_elections_from(start, &replica);
        }
        self.replicas.write().insert(shard, replica.clone());
        if loss.is_some() {
            self.spawn_maintenance(self.clone().end_abstention(Arc::downgrade(&replica)));
        }
        Ok(())
    }

    /// Returns the status of every local replica, including closed ones.
    fn statuses(&self) -> Vec<ShardStatus> {
        let mut statuses: BTreeMap<ShardId, ShardStatus> = self.closed.lock().clone();
        statuses.extend(self.replicas().iter().map(|replica| (replica.shard, replica.status())));
        statuses.into_values().collect()
    }

    /// Performs one membership change step locally. Returns `NotLeader` if this node does not lead the shard.
    async fn change_here(&self, shard: ShardId, step: ChangeFrame) -> ChangeResponse {
        let Some(replica) = self.replica(shard) else {
            return ChangeResponse::NotLeader(None);
        };
        let _one_at_a_time = match &step {
            ChangeFrame::AddLearner(..) | ChangeFrame::Switch(_) | ChangeFrame::Move(..) => {
                Some(replica.one_step.lock().await)
            }
            // These steps count the complete voters, which must not change before the step is taken.
            ChangeFrame::Promote(_) | ChangeFrame::Remove(_) => Some(replica.one_step.lock().await),
            // A learner must not become a voter at a site that the other voters are leaving.
            ChangeFrame::MoveVoters(_) if self.sites.config.is_some() => Some(replica.one_step.lock().await),
            _ => None,
        };
        // Boxing keeps the futures of callers within the compiler's nesting limit.
        let may = match &step {
            ChangeFrame::AddLearner(new, address) => {
                // openraft needs a connection to the new node before it can replicate to it.
                self.joining.lock().insert(*new, address.clone());
                self.refresh_peers();
                let may = self.may_join(&replica, *new).await;
                if may.is_err() {
                    self.joining.lock().remove(new);
                }
                may
            }
            ChangeFrame::Promote(learner) => self.may_vote(&replica, *learner).boxed().await,
            ChangeFrame::Remove(old) => self.may_remove(&replica, *old).boxed().await,
            ChangeFrame::MoveVoters(nodes) => self.may_move_voters(&replica, nodes).boxed().await,
            ChangeFrame::Switch(to) => self.may_enable(&replica, *to).await,
            _ => Ok(()),
        };
        match may {
            Ok(()) => replica.change(self.node, step).boxed().await,
            Err(answer) => answer,
        }
    }
}

impl Shards {
    /// Starts this node's shards by opening its storage, peer connections and local replicas.
    ///
    /// `factory` creates each replica's state machine, and `service` handles application messages from other nodes.
    ///
    /// # Errors
    ///
    /// Returns an error if the configuration is invalid, the data directory belongs to another node, has an
    /// incompatible format or has lost a part that no peer can replace, or the storage, the peer listener or a replica cannot be
    /// opened.
    pub fn start(
        config: Config,
        factory: StateMachineFactory,
        service: Arc<dyn Service>,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let (environment, data) = (Environment::open(&config)?, config.data_dir.clone());
            // A leader that resumes its term after a restart can lose acknowledged commands. See
            // `cluster/tests/known_bugs.rs`.
            assert_eq!(
                environment.leader_restore,
                Some(false),
                "enable_leader_restore must be off"
            );
            let (peer_addresses, erasure_deadline) = (config.peer_addresses.clone(), config.erasure_deadline);
            let shards = Self::start_in(config, factory, service, environment).await?;
            let inner = &shards.inner;
            inner
                .tasks
                .spawn(disk_space::watch(inner.clone(), data.clone(), inner.stop.child_token()));
            inner.spawn_maintenance(versions::watch(inner.clone()));
            inner.spawn_maintenance(consistency_check::watch(inner.clone()));
            if let Some(within) = erasure_deadline {
                inner.spawn_maintenance(compaction::watch(inner.clone(), within));
                inner.spawn_maintenance(maintenance::quarantine::watch(inner.clone(), data.clone(), within));
            }
            inner.spawn_maintenance(scrub::watch(inner.clone(), data));
            inner.spawn_maintenance(address_change::watch(inner.clone(), peer_addresses));
            inner.spawn_maintenance(health::watch(shards.clone()));
            Ok(shards)
        })
    }

    /// Starts this node's shards on the storage, network and clock of `environment`, for example in a simulation.
    ///
    /// Unlike [`Self::start`], it omits some background tasks, such as disk space monitoring and consistency checks.
    ///
    /// # Errors
    ///
    /// Returns an error if the configuration is invalid, the stored identity belongs to another node, or the storage,
    /// the network or a replica cannot be opened.
    pub fn start_in(
        config: Config,
        factory: StateMachineFactory,
        service: Arc<dyn Service>,
        environment: Environment,
    ) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(async move {
            let settings = settings(&config, environment.leader_restore)?;
            Sites::validate(&config)?;
            let identity = Arc::new(Identity::load(environment.identity)?);
            let known = identity.get();
            if let Some(known) = known.as_ref().filter(|known| known.node != config.node) {
                let (node, disk) = (config.node, known.node);
                return Err(StartError::Config(format!(
                    "this node is configured as node {node}, but the data directory belongs to node {disk}"
                )));
            }
            if let Some(known) = &known {
                non_voting::check_role(&config, known)?;
            }
            identity.check_logs(config.node)?;
            // One of the two files is intact, and the scrub writes the other once there is space.
            if let Err(error) = identity.repair()
                && !crate::storage::is_full(&error)
            {
                return Err(error.into());
            }
            let router = Arc::new(Router::default());
            let (tasks, commit_thread) = (TaskTracker::new(), CommitThread::start(environment.blocking)?);
            let links = {
                let _commit_thread = commit_thread.runtime.enter();
                (environment.connect)(router.clone())?
            };
            let sites = Sites::new(config.site.clone(), links.transport());
            let inner = Arc::new(Inner {
                node: config.node,
                transport: sites.gate.clone(),
                sites,
                commit_tasks: tasks.on(&commit_thread.runtime),
                tasks,
                commit_thread,
                service,
                links,
                identity: identity.clone(),
                opening: Opening {
                    settings,
                    retention: RetentionPolicy::of(&config),
                    free_bytes: Arc::new(AtomicU64::new(u64::MAX)),
                    factory,
                    log: repair::replacing_lost_logs(environment.open_log, identity),
                    snapshots: environment.open_snapshots,
                    ended: Arc::default(),
                    members_changed: Arc::default(),
                    streams: Arc::default(),
                    open_lock: tokio::sync::Mutex::default(),
                },
                rows: environment.rows,
                clock: NodeClock::new(environment.wall_clock),
                blocking: environment.blocking,
                replicas: RwLock::default(),
                leaderships: Mutex::default(),
                closed: Mutex::default(),
                resyncs: Resyncs::default(),
                bundles: Default::default(),
                catch_up_reports: Default::default(),
                silences: Default::default(),
                survey: Default::default(),
                format: config.format,
                non_voting: config.non_voting,
                versions: KnownVersions::new(config.reads, config.auto_upgrade_after),
                consistency_check_interval: config.consistency_check_interval,
                broken: watch::channel(None).0,
                is_damaged: AtomicBool::new(false),
                disk_low: AtomicBool::new(false),
                leaves: AtomicBool::new(false),
                slow_disk_step_downs: Mutex::default(),
                joining: Mutex::default(),
                addresses: Addresses::new(config.advertise),
                stop: CancellationToken::new(),
            });
            inner.update_gate();
            router.bind(&inner);
            // Subscribe before any connection is established, so that every peer's first incarnation is seen.
            let link_events = inner.transport.watch();
            let shards = Self { inner };
            if let Some(known) = known
                && let Err(error) = shards.inner.join(known).await
            {
                shards.stop().await;
                return Err(error);
            }
            let inner = &shards.inner;
            inner
                .commit_tasks
                .spawn(failover::watch(inner.clone(), link_events, inner.stop.child_token()));
            inner
                .tasks
                .spawn(router::maintain_peers(inner.clone(), inner.stop.child_token()));
            inner
                .tasks
                .spawn(gauges::watch_skew(inner.clone(), inner.stop.child_token()));
            inner.tasks.spawn(replica_recovery::recover_replicas(
                inner.clone(),
                inner.stop.child_token(),
            ));
            inner.spawn_maintenance(replica_recovery::follow_leaders(inner.clone()));
            inner.spawn_maintenance(repair::watch_members(inner.clone()));
            inner.start_site_tasks();
            let heartbeat_interval = Duration::from_millis(config.raft.heartbeat_ms);
            inner.spawn_on_commit_thread(heartbeats::run(inner.clone(), heartbeat_interval));
            inner.spawn_on_commit_thread(failure_detector::watch(inner.clone(), config.raft));
            inner
                .tasks
                .spawn(slow_disk::watch(inner.clone(), inner.stop.child_token()));
            Ok(shards)
        })
    }

    /// Returns this node's ID.
    pub fn node(&self) -> NodeId {
        self.inner.node
    }

    /// Returns the ID of this node's cluster, or `None` if the node has not created or joined one yet.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.inner.identity.get().map(|known| known.cluster)
    }

    /// Returns the key-value row store that all replicas on this node share.
    pub fn rows(&self) -> Arc<dyn RowStore> {
        self.inner.rows.clone()
    }

    /// Creates a cluster of `nodes` with shards `0..=shard_count`, waits until each shard has a leader, and returns the
    /// cluster ID.
    ///
    /// `nodes` must include this node. The call is idempotent, so an interrupted call can be retried with the same
    /// arguments.
    ///
    /// # Errors
    ///
    /// Returns an error if this node is not in `nodes`, or if a node is unreachable, is non-voting, runs an
    /// incompatible build or already belongs to a different cluster. Also fails if a replica cannot be opened or a shard
    /// does not elect a leader within 30 seconds.
    pub fn init(
        &self,
        nodes: BTreeMap<NodeId, PeerAddress>,
        shard_count: u32,
    ) -> BoxFuture<'_, Result<ClusterId, InitError>> {
        Box::pin(async move { self.inner.bootstrap(nodes, shard_count).await })
    }

    pub(crate) fn replica(&self, shard: ShardId) -> Option<Arc<Replica>> {
        self.inner.replica(shard)
    }

    pub(crate) fn format(&self) -> u16 {
        self.inner.format
    }

    /// Returns the IDs of all shards in the cluster. The set is empty until this node has created or joined a cluster.
    pub fn all_shards(&self) -> BTreeSet<ShardId> {
        self.inner.identity.get().map(|known| known.shards).unwrap_or_default()
    }

    /// Returns the voters of each shard, as reported by its leader. Shards without a reachable leader are omitted.
    pub async fn voters(&self) -> BTreeMap<ShardId, BTreeSet<NodeId>> {
        let led = placement::led(&self.inner.all_hosted().await);
        led.into_iter().map(|(shard, (_, led))| (shard, led.voters)).collect()
    }

    /// Returns the progress of every replica that is catching up, as reported by the reachable leaders. For a few
    /// seconds, [`Self::status`] then includes it too.
    pub async fn catch_ups(&self) -> Vec<CatchUpProgress> {
        self.inner.poll_catch_ups().await
    }

    /// Returns the shards for which this node has an open replica and is a member.
    pub fn local_shards(&self) -> Vec<ShardId> {
        let members = self.inner.replicas().into_iter().filter(|replica| replica.is_member());
        members.map(|replica| replica.shard).collect()
    }

    /// Proposes a command to a shard and waits until it is committed and applied.
    ///
    /// Any node can call this method. A node that is not the leader forwards the command. The leader shares its queue
    /// fairly among values of `group`, typically one per tenant. `deadline` is the timeout for the whole call.
    ///
    /// # Errors
    ///
    /// Returns [`ProposeError::OutcomeUnknown`] if the command may or may not have been applied. With any other error,
    /// the command was not proposed: no leader was reachable, the leader is overloaded or low on disk space, the
    /// command is too large or invalid, or this node is stopping.
    pub async fn propose(
        &self,
        shard: ShardId,
        group: u64,
        lane: Lane,
        command: Bytes,
        deadline: Duration,
    ) -> Result<Proposed, ProposeError> {
        // Reject an oversized command here, so that it does not fail the other commands in its bundle.
        if command.len() > COMMAND_MAX_BYTES {
            return Err(ProposeError::TooLarge);
        }
        let deadline = Instant::now() + deadline;
        self.inner.propose((shard, group, lane), command, deadline).await
    }

    /// Proposes a client's command like [`Self::propose`], but without waiting. Returns the ticket number with which
    /// its outcome will arrive in `outcomes`, at the latest at `deadline`. [`Lane::Decision`] has no priority here.
    pub fn enqueue(
        &self,
        shard: ShardId,
        group: u64,
        lane: Lane,
        command: Bytes,
        deadline: Instant,
        outcomes: &mut Outcomes,
    ) -> u64 {
        let ticket = outcomes.ticket();
        let number = ticket.number;
        match command.len() > COMMAND_MAX_BYTES {
            true => ticket.send(Err(ProposeError::TooLarge)),
            false => self.inner.enqueue((shard, group, lane), command, deadline, ticket),
        }
        number
    }

    /// Waits until the local replica has applied every command that was acknowledged before this call. Returns the log
    /// index that it waited for (the read index).
    ///
    /// Subsequent reads of the local state are linearizable. This uses Raft's ReadIndex protocol (Ongaro's thesis,
    /// section 6.4).
    ///
    /// # Errors
    ///
    /// Returns an error if this node has no open replica of the shard or is stopping. Also fails if the `deadline`
    /// timeout expires before a leader confirms the read index and the replica catches up, or if the replica
    /// [lacks rows](Self::lacks_rows).
    pub async fn read_barrier(&self, shard: ShardId, deadline: Duration) -> Result<u64, ReadError> {
        let deadline = Instant::now() + deadline;
        let epoch = self.inner.sites.gate.state.read().epoch;
        let replica = self.inner.replica(shard).ok_or(ReadError::NoReplica(shard))?;
        let mut hint = None;
        for attempt in 0.. {
            if self.inner.stop.is_cancelled() {
                return Err(ReadError::Stopped);
            }
            if Instant::now() >= deadline {
                break;
            }
            let leadership = self.inner.watch_leader(shard);
            let answer = match self.inner.ask(shard, hint, attempt) {
                Some(to) => self.inner.read_once(to, &replica, deadline).await,
                None => ReadResponse::NotLeader(None),
            };
            match answer {
                // Another site may have been promoted, and have acknowledged newer commands.
                ReadResponse::Index(_) if self.inner.sites.permit() != epoch => {}
                ReadResponse::Index(index) if replica.wait_applied(index, deadline).await => {
                    return match replica.lacks_rows() {
                        true => Err(ReadError::Incomplete(shard)),
                        false => Ok(index),
                    };
                }
                ReadResponse::Index(_) => return Err(ReadError::Lagging(shard)),
                ReadResponse::NotLeader(leader) => hint = leader,
            }
            leadership.changed(deadline).await;
        }
        Err(ReadError::NoLeader(shard))
    }

    /// Waits until the local replica has applied the log entry at `index`, and returns the replica's applied index. The
    /// entry's key-value rows are then readable.
    ///
    /// Returns `None` if this node has no open replica of the shard, or if the replica closes. Unlike
    /// [`Self::read_barrier`], this method does not contact other nodes.
    pub async fn wait_until_applied(&self, shard: ShardId, index: u64) -> Option<u64> {
        let mut mark = self.inner.replica(shard)?.mark.subscribe();
        let applied = mark.wait_for(|mark| mark.index >= index).await.ok()?;
        Some(applied.index)
    }

    /// Subscribes to changes of a shard's leader and term. Returns `None` if the shard does not exist.
    ///
    /// Updates continue while this node has no open replica of the shard, because it then polls other nodes for the
    /// leader.
    pub fn leadership(&self, shard: ShardId) -> Option<watch::Receiver<Leadership>> {
        let leaderships = self.inner.leaderships.lock();
        leaderships.get(&shard).map(watch::Sender::subscribe)
    }

    /// Returns the current time on the clock that timestamps the log entries of `shard`, in Unix milliseconds. The
    /// value is authoritative only on the shard's leader.
    pub fn now_ms(&self, shard: ShardId) -> u64 {
        self.inner
            .replica(shard)
            .map_or_else(|| self.inner.clock.corrected()(), |replica| replica.clock.now_ms())
    }

    /// Returns the wall-clock time that the cluster last agreed on, in Unix milliseconds, and the instant at which it
    /// was measured.
    ///
    /// Adding the time elapsed since that instant gives a clock that is unaffected by jumps of the local wall clock.
    /// Returns `None` until enough nodes have responded to detect a wrong clock.
    pub fn cluster_time(&self) -> Option<(u64, std::time::Instant)> {
        let agreed = self.inner.clock.agreed();
        agreed.map(|(ms, at)| (ms, at.into_std()))
    }

    /// Sends a request to the [`Service`] of node `to` and returns its response. A request to this node bypasses the
    /// network.
    ///
    /// `kind` must be at least 1000.
    ///
    /// # Errors
    ///
    /// Returns [`CallError::OutcomeUnknown`] if the connection breaks or the `deadline` timeout expires after the
    /// request was queued. Any other error means that the request was not delivered.
    pub fn call(
        &self,
        to: NodeId,
        kind: u16,
        body: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        if to != self.inner.node {
            return self.inner.transport.call(to, Purpose::Commands, kind, body, deadline);
        }
        let service = self.inner.service.clone();
        async move {
            let answer = tokio::time::timeout(deadline, service.call(to, kind, body)).await;
            answer.map_err(|_| CallError::OutcomeUnknown(to, "request timed out".into()))
        }
        .boxed()
    }

    /// Calls the [`Service`] of another node like [`Self::call`], but over the connection for bulk transfers, so that a
    /// large request or response delays no command.
    ///
    /// # Errors
    ///
    /// Fails in the same cases as [`Self::call`].
    pub fn call_bulk(
        &self,
        to: NodeId,
        kind: u16,
        body: Bytes,
        deadline: Duration,
    ) -> BoxFuture<'static, Result<Bytes, CallError>> {
        self.inner.transport.call(to, Purpose::Snapshots, kind, body, deadline)
    }

    /// Queues a one-way message for the [`Service`] of node `to`. Delivery is not guaranteed. The message does not
    /// share a connection with Raft traffic.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no connection to the node, the connection's queue is full, or the message is too
    /// large.
    pub fn send(&self, to: NodeId, kind: u16, body: Bytes) -> Result<(), CallError> {
        if to == self.inner.node {
            self.inner.service.deliver(to, kind, body);
            return Ok(());
        }
        self.inner.transport.send(to, Purpose::FanOut, kind, body)
    }

    /// Returns this node's view of the cluster and the status of its local replicas.
    pub fn status(&self) -> ClusterStatus {
        let known = self.inner.identity.get();
        let mut remote_shards = self.inner.remote_shards();
        let copying = self.inner.replicas().into_iter().filter(|replica| replica.lacks_rows());
        remote_shards.extend(copying.map(|replica| replica.shard));
        ClusterStatus {
            node: self.node(),
            cluster: known.as_ref().map(|known| known.cluster),
            remote_shards,
            nodes: known.map(|known| known.nodes).unwrap_or_default(),
            versions: self.inner.versions.reported_versions(),
            upgrade: self.inner.upgrade(),
            shards: self.inner.statuses(),
            catching_up: self.inner.known_catch_ups(),
            repairing: self.inner.repairing(),
        }
    }

    /// Returns the shards whose local replica is being rebuilt from its peers, or may not vote yet.
    pub fn repairing(&self) -> BTreeSet<ShardId> {
        self.inner.repairing()
    }

    /// Returns the shards whose local replica is closed, each with the reason.
    pub fn closed_shards(&self) -> BTreeMap<ShardId, Closed> {
        let closed = self.inner.closed.lock();
        closed
            .iter()
            .filter_map(|(shard, status)| Some((*shard, status.closed.clone()?)))
            .collect()
    }

    /// Returns the [log format version](crate::version) that is enabled in a shard, as applied on this node.
    ///
    /// If the shard has no open replica here, returns the highest version among the local replicas, because all shards
    /// are upgraded together.
    pub fn version(&self, shard: ShardId) -> u16 {
        self.inner.version(shard)
    }

    /// Returns the versions of the log format that a node's build supports, or `None` if the node did not respond to
    /// the latest poll.
    pub fn reads(&self, node: NodeId) -> Option<Versions> {
        self.inner.versions.reported_versions().remove(&node)
    }

    /// Upgrades all shards to [log format version](crate::version) `to`, and returns the version that is then enabled.
    /// `None` selects the newest version that this build supports.
    ///
    /// The upgrade cannot be rolled back. An interrupted call can be retried.
    ///
    /// # Errors
    ///
    /// Returns [`MembershipError::TooOld`] if a node does not support the version. Also fails if a node or a shard's
    /// leader does not respond in time, or if this node is stopping or is not in a cluster.
    pub fn enable_version(&self, to: Option<u16>) -> BoxFuture<'_, Result<u16, MembershipError>> {
        Box::pin(async move {
            let to = to.unwrap_or(self.inner.versions.reads.newest);
            self.inner.enable_version(to).await?;
            let here: Vec<_> = self.inner.replicas().iter().map(|replica| replica.shard).collect();
            for &shard in &here {
                // A local follower may not have applied the upgrade yet. If the barrier fails, the result falls back to
                // `to`.
                let _ = self.read_barrier(shard, versions::UPGRADE_TIMEOUT).await;
            }
            let on = here.into_iter().map(|shard| self.version(shard)).min();
            Ok(on.unwrap_or(to).max(to))
        })
    }

    /// Returns whether this node is a member of the shard and has an open replica of it, with all rows. A replica whose
    /// log is being repaired does not count, because its state may be empty or long outdated.
    pub fn is_here(&self, shard: ShardId) -> bool {
        let replica = self.inner.replica(shard);
        // Rows are known to be missing before the snapshot makes the node a member, so this order leaves no gap.
        replica.is_some_and(|replica| replica.is_member() && replica.is_whole())
    }

    /// Returns whether the local replica of `shard` is still copying the rows of its first snapshot. It votes and
    /// applies the log meanwhile, but its rows must be neither read nor removed.
    pub fn lacks_rows(&self, shard: ShardId) -> bool {
        self.inner.lacks_rows(shard)
    }

    /// Returns whether the data directory's disk is nearly full. In that case, this node leads a shard only if no other
    /// node can.
    pub fn disk_low(&self) -> bool {
        self.inner.disk_low.load(Ordering::Relaxed)
    }

    /// Waits for a storage failure that freeing disk space cannot fix, and returns its description.
    ///
    /// The caller must then stop the node, because the state on disk is unknown until a restart reloads it.
    pub async fn broken(&self) -> String {
        let mut broken = self.inner.broken.subscribe();
        let why = broken.wait_for(Option::is_some).await.map(|why| why.clone());
        match why {
            Ok(why) => why.unwrap_or_default(),
            // Unreachable, because `self` owns the sender.
            Err(_) => std::future::pending().await,
        }
    }

    /// Reloads this node's TLS certificates from disk. New peer connections use the reloaded certificates.
    ///
    /// # Errors
    ///
    /// Returns an error if the files cannot be read or are invalid. The previous certificates then remain in use.
    pub fn renew_certificates(&self) -> Result<(), TlsError> {
        self.inner.links.renew_certificates()
    }

    /// Returns the expiry time of this node's TLS certificate in Unix seconds, or `None` if peer connections do not use
    /// TLS.
    pub fn certificate_expiry_unix(&self) -> Option<i64> {
        self.inner.links.certificate_expiry_unix()
    }

    /// Updates the shards' gauge metrics. Call it periodically and before each scrape.
    pub fn report_metrics(&self) {
        gauges::report(&self.inner);
    }

    /// Adds `node` as a voter of every shard, one shard at a time. It joins as a learner and is promoted once it has
    /// the log. The call returns once it also has the shards' history. This may take any time, as long as the node makes
    /// progress, which [`Self::status`] reports.
    ///
    /// A [non-voting](Config::non_voting) node, or one at another site than the voters, stays a learner.
    ///
    /// Any member can call this method. The new node must be running, with a data directory that is empty or belongs to
    /// this cluster.
    ///
    /// # Errors
    ///
    /// Returns an error if the new node is unreachable, runs an incompatible or outdated build, or belongs to another
    /// cluster. Also fails if a shard has no leader, a step times out, or this node is stopping or is not in a cluster.
    /// Returns [`MembershipError::NonVotingNotEnabled`] for a non-voting node before log format version 2.
    pub fn add_node(&self, node: NodeId, address: PeerAddress) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move { self.inner.add_node(node, address, |_| true).await })
    }

    /// Adds `node` to the cluster as a voter of the metadata shard (shard 0) only. Use this when a [`Placer`] assigns
    /// the other shards to nodes. A non-voting node joins every shard regardless.
    ///
    /// # Errors
    ///
    /// Fails under the same conditions as [`Self::add_node`].
    pub fn add_node_for_placement(
        &self,
        node: NodeId,
        address: PeerAddress,
    ) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move { self.inner.add_node(node, address, |shard| shard == ShardId(0)).await })
    }

    /// Removes `node` from every shard. If the node leads a shard, leadership is first transferred to another voter.
    /// Waits for voters that are still copying the shard's history.
    ///
    /// # Errors
    ///
    /// Returns [`MembershipError::QuorumAtRisk`] if too few voters, or too few responsive voters, would remain. Also
    /// fails if a shard has no leader, a step times out, or this node is stopping or is not in a cluster.
    pub fn remove_node(&self, node: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            let known = self.inner.identity.get().ok_or(MembershipError::Stopped)?;
            for shard in known.shards {
                self.inner.change(shard, ChangeFrame::Remove(node)).await?;
            }
            Ok(())
        })
    }

    /// Transfers the leadership of a shard to the voter `to`, and waits until `to` has committed an entry as the leader.
    ///
    /// # Errors
    ///
    /// Returns an error if `to` is not a voter or does not take over in time, if the shard has no leader, or if this
    /// node is stopping.
    pub fn transfer_leader(&self, shard: ShardId, to: NodeId) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            if self.is_non_voting(to) {
                return Err(MembershipError::NonVoting(to));
            }
            self.inner.change(shard, ChangeFrame::Transfer(to)).await
        })
    }

    /// Delays rebalancing, draining and requested transfers of `shard` while a side effect is in progress. Returns
    /// `None` if such a transfer has begun, or if this node has no open replica or is not [serving](Self::is_serving).
    pub fn hold_leadership(&self, shard: ShardId) -> Option<crate::handover::LeadershipHold> {
        self.inner.sites.permit()?;
        self.inner.replica(shard)?.handover.hold()
    }

    /// Waits up to four seconds for the [holds](Self::hold_leadership) of all shards, and refuses new ones. Call it before
    /// stopping a node that cannot transfer its leadership.
    pub fn finish_side_effects(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let replicas = self.inner.replicas();
            futures::future::join_all(replicas.iter().map(|replica| replica.handover.close())).await;
        })
    }

    /// Drains this node by transferring leadership of every shard that it leads to another voter.
    ///
    /// # Errors
    ///
    /// Returns [`MembershipError::Timeout`] if no other voter took over a shard. The remaining shards are still
    /// attempted, and the error names the last one that failed.
    pub fn transfer_all_leaderships(&self) -> BoxFuture<'_, Result<(), MembershipError>> {
        Box::pin(async move {
            self.inner.leaves.store(true, Ordering::Relaxed);
            let mut result = Ok(());
            for replica in self.inner.replicas() {
                if replica.leader() != Some(self.inner.node) {
                    continue;
                }
                let _handover = replica.handover.begin().await;
                let deadline = Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT;
                let done = replica
                    .transfer_leadership_to_any(TransferReason::Drain, deadline)
                    .await;
                if !done {
                    result = Err(MembershipError::Timeout(
                        replica.shard,
                        "no other voter took over leadership".into(),
                    ));
                }
            }
            result
        })
    }

    /// Shuts down gracefully by closing the peer connections, stopping the replicas and flushing their rows.
    ///
    /// The data directory can be reopened once the last clone of this handle is dropped.
    pub fn stop(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let inner = &self.inner;
            inner.stop.cancel();
            inner.links.stop().await;
            let _nothing_opens = inner.opening.open_lock.lock().await;
            let replicas = std::mem::take(&mut *inner.replicas.write());
            for replica in replicas.values() {
                replica.stop().await;
                let (rows, shard, index) = (inner.rows.clone(), replica.shard, replica.mark.borrow().index);
                let flushed = inner
                    .blocking
                    .run(move || rows.barrier(shard, index))
                    .await
                    .and_then(|flushed| flushed);
                if let Err(error) = flushed {
                    tracing::warn!(%shard, %error, "failed to flush rows; they will be rebuilt from the log");
                }
            }
            let in_use: Vec<_> = replicas.values().map(|replica| replica.in_use()).collect();
            drop(replicas);
            // Dropping the senders ends the tasks that watch them.
            inner.leaderships.lock().clear();
            inner.tasks.close();
            if tokio::time::timeout(Duration::from_secs(5), inner.tasks.wait())
                .await
                .is_err()
            {
                tracing::warn!("timed out waiting for background tasks to stop");
            }
            // openraft releases the log, the snapshots and the row store asynchronously. Wait for that, so that the
            // data directory can be reopened. Simulations never reopen it immediately and skip the wait.
            let until = Instant::now() + STORAGE_RELEASE_TIMEOUT;
            let is_held =
                || in_use.iter().any(|in_use| in_use.strong_count() > 0) || Arc::strong_count(&inner.rows) > 1;
            while inner.blocking == Blocking::Threads && is_held() {
                if Instant::now() >= until {
                    tracing::warn!("timed out waiting for the storage to be released");
                    break;
                }
                tokio::time::sleep(Duration::from_millis(5)).await;
            }
        })
    }
}
