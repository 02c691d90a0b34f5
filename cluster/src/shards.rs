//! All shards of one node: opening them, proposing to them, reading from them, moving them.

mod bootstrap;
mod bundles;
mod failover;
mod forward;
mod gauges;
mod health;
mod maintenance;
mod read_index;
mod router;
mod versions;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::{Mutex, RwLock};
use tokio::sync::{Notify, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use self::maintenance::address_change::Addresses;
pub use self::maintenance::placement::{PlacementPolicy, Placer, Step};
use self::maintenance::resync::Resyncs;
use self::maintenance::{
    address_change, compaction, consistency_check, disk_space, failure_detector, heartbeats, placement, rebalance,
    replica_recovery, slow_disk,
};
use self::router::Router;
use self::versions::KnownVersions;
use crate::clock::NodeClock;
use crate::config::Config;
use crate::environment::{Blocking, Environment, Links, OpenLog, OpenSnapshots};
use crate::error::{InitError, MembershipError, ProposeError, ReadError, StartError};
use crate::identity::Identity;
use crate::known_bugs::put_in;
use crate::raft::frames::{ChangeFrame, ChangeResponse, ProposeFrame, ProposeResponse, ReadResponse};
pub use crate::raft::frames::{Lane, Proposed};
use crate::raft::settings;
use crate::shard::{Parts, Replica, TransferReason};
use crate::state_machine::{ShardId, StateMachineFactory};
use crate::status::{Closed, ClusterId, ClusterStatus, Leadership, ShardStatus};
use crate::storage::RowStore;
use crate::transport::tls::TlsError;
use crate::transport::{CallError, NodeId, PeerAddress, Purpose, Transport};
use crate::version::Versions;

/// Between two attempts while a shard has no leader.
const RETRY: Duration = Duration::from_millis(20);
/// For all steps of one shard's membership change, the learner's catching up included.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(120);
/// For the storage of replicas that were stopped.
const STORAGE_RELEASE_TIMEOUT: Duration = Duration::from_secs(10);
/// For handing over one leadership.
const LEADERSHIP_TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

/// Takes the user's own frames from other nodes (and from this one). Kinds are 1000 and above.
#[async_trait]
pub trait Service: Send + Sync + 'static {
    /// Answers a call; runs on a task of its own, so it may wait.
    async fn call(&self, from: NodeId, kind: u16, body: Bytes) -> Bytes;
    /// Takes a frame that wants no answer. Called in the order of the link; must return at once.
    fn deliver(&self, from: NodeId, kind: u16, body: Bytes);
}

/// All shards of one node. A cheap clone.
///
/// A cluster of one node that counts:
///
/// ```
/// use std::collections::BTreeMap;
/// use std::io::{self, Read};
/// use std::sync::Arc;
/// use std::time::Duration;
///
/// use async_trait::async_trait;
/// use bytes::Bytes;
/// use cluster::config::{Config, RaftTimeouts};
/// use cluster::shards::{Lane, Service, Shards};
/// use cluster::state_machine::{Applied, Batch, ShardId, SnapshotWriter, StateMachine};
/// use cluster::transport::{NodeId, PeerAddress};
/// use cluster::version::Versions;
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
/// /// Of calls between nodes that are no commands.
/// struct Nothing;
///
/// #[async_trait]
/// impl Service for Nothing {
///     async fn call(&self, _: NodeId, _: u16, _: Bytes) -> Bytes {
///         Bytes::new()
///     }
///     fn deliver(&self, _: NodeId, _: u16, _: Bytes) {}
/// }
///
/// # #[tokio::main]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let folder = tempfile::tempdir()?;
/// # let free = cluster::ports::reserve()?;
/// let config = Config {
///     node: NodeId(1),
///     data_dir: folder.path().to_owned(),
///     listen: free,
///     advertise: free.into(),
///     peer_addresses: BTreeMap::new(),
///     tls: None,
///     raft: RaftTimeouts::default(),
///     snapshot_entries: 1_000,
///     retained_log_entries: 100,
///     format: 2,
///     reads: Versions::up_to(1),
///     auto_upgrade_after: None,
///     consistency_check_interval: None,
///     erasure_deadline: None,
/// };
/// let shards = Shards::start(config, Arc::new(|_| Box::new(Counter::default())), Arc::new(Nothing)).await?;
/// shards.init(BTreeMap::from([(NodeId(1), free.into())]), 1).await?;
/// // Answered when it is on disk at a majority, and applied.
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
    pub(crate) tasks: TaskTracker,
    service: Arc<dyn Service>,
    links: Box<dyn Links>,
    identity: Identity,
    opening: Opening,
    rows: Arc<dyn RowStore>,
    clock: NodeClock,
    blocking: Blocking,
    replicas: RwLock<BTreeMap<ShardId, Arc<Replica>>>,
    /// Leaders as they are known here; they outlive a replica that is opened again.
    leaderships: Mutex<BTreeMap<ShardId, watch::Sender<Leadership>>>,
    /// Replicas that are closed, as they stood last; each says why.
    closed: Mutex<BTreeMap<ShardId, ShardStatus>>,
    resyncs: Resyncs,
    bundles: bundles::Bundles,
    silences: failure_detector::FailureDetector,
    /// See [`Config::format`].
    format: u16,
    versions: KnownVersions,
    /// See [`Config::consistency_check_interval`].
    consistency_check_interval: Option<Duration>,
    /// Why this node must stop.
    broken: watch::Sender<Option<String>>,
    /// The disk is nearly full.
    pub(crate) disk_low: AtomicBool,
    /// This node hands over what it leads, and takes nothing any more.
    leaves: AtomicBool,
    /// When this node handed a leadership over because its disk was slow.
    slow_disk_step_downs: Mutex<BTreeMap<ShardId, Instant>>,
    /// Nodes that are being added and are in no membership yet.
    joining: Mutex<BTreeMap<NodeId, PeerAddress>>,
    addresses: Addresses,
    stop: CancellationToken,
}

/// What every replica of this node is opened with.
struct Opening {
    settings: Arc<openraft::Config>,
    factory: StateMachineFactory,
    log: OpenLog,
    snapshots: OpenSnapshots,
    /// Told when a raft core ends by itself.
    ended: Arc<Notify>,
    /// Told when a shard has other members.
    members_changed: Arc<Notify>,
    /// Numbers of the snapshots that are sent.
    streams: Arc<AtomicU64>,
    open_lock: tokio::sync::Mutex<()>,
}

impl Inner {
    pub(crate) fn replicas(&self) -> Vec<Arc<Replica>> {
        self.replicas.read().values().cloned().collect()
    }

    /// Runs a task until it ends or this node stops, whatever it waits for then.
    fn spawn_maintenance(&self, task: impl Future<Output = ()> + Send + 'static) {
        let stop = self.stop.child_token();
        self.tasks.spawn(async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = task => {}
            }
        });
    }

    /// This node leads, and knows what its predecessors did.
    fn leads(&self, replica: &Replica) -> bool {
        let now = *replica.leadership.borrow();
        now.leader == Some(self.node) && now.ready
    }

    fn replica(&self, shard: ShardId) -> Option<Arc<Replica>> {
        self.replicas.read().get(&shard).cloned()
    }

    /// Opens a replica of `shard` on this node, unless it is open. One that must be filled anew first, or that a newer build wrote, is
    /// closed.
    async fn open_or_close(self: &Arc<Self>, shard: ShardId) -> Result<(), StartError> {
        let why = match self.open(shard).await {
            Err(StartError::Unreadable(unreadable)) => Closed::Unreadable(unreadable),
            Err(StartError::ResyncPending) => Closed::Resync,
            opened => return opened,
        };
        tracing::error!(%shard, %why, "the replica stays closed");
        self.leaderships.lock().entry(shard).or_default();
        let status = ShardStatus::closed(shard, why.clone());
        self.closed.lock().insert(shard, status);
        if why == Closed::Resync {
            self.spawn_resync(shard);
        }
        Ok(())
    }

    /// Opens a replica of `shard` on this node, unless it is open.
    async fn open(&self, shard: ShardId) -> Result<(), StartError> {
        let _one_at_a_time = self.opening.open_lock.lock().await;
        if self.stop.is_cancelled() || self.replicas.read().contains_key(&shard) {
            return Ok(());
        }
        let (open_log, open_snapshots) = (self.opening.log.clone(), self.opening.snapshots.clone());
        let opened = self
            .blocking
            .run(move || Ok::<_, std::io::Error>((open_log(shard)?, open_snapshots(shard)?)))
            .await?;
        let (engine, snapshots) = opened?;
        if snapshots.is_resync_pending()?.is_some() {
            return Err(StartError::ResyncPending);
        }
        let leadership = self.leaderships.lock().entry(shard).or_default().clone();
        let replica = Replica::open(Parts {
            shard,
            settings: self.opening.settings.clone(),
            engine,
            snapshots,
            rows: self.rows.clone(),
            transport: self.transport.clone(),
            user: (self.opening.factory)(shard),
            wall_clock: self.clock.corrected(),
            blocking: self.blocking,
            streams: self.opening.streams.clone(),
            tasks: self.tasks.clone(),
            stop: self.stop.child_token(),
            reads: self.versions.reads,
            members_changed: self.opening.members_changed.clone(),
            leadership,
            ended: self.opening.ended.clone(),
        })
        .await?;
        self.replicas.write().insert(shard, replica);
        Ok(())
    }

    /// Of the replicas here, those that wait for room included.
    fn statuses(&self) -> Vec<ShardStatus> {
        let mut statuses: BTreeMap<ShardId, ShardStatus> = self.closed.lock().clone();
        statuses.extend(self.replicas().iter().map(|replica| (replica.shard, replica.status())));
        statuses.into_values().collect()
    }

    /// A membership step, if this node leads the shard.
    async fn change_here(&self, shard: ShardId, step: ChangeFrame) -> ChangeResponse {
        let Some(replica) = self.replica(shard) else {
            return ChangeResponse::NotLeader(None);
        };
        let _one_at_a_time = match &step {
            ChangeFrame::AddLearner(..) | ChangeFrame::Switch(_) | ChangeFrame::Move(..) => {
                Some(replica.one_step.lock().await)
            }
            _ => None,
        };
        let may = match &step {
            ChangeFrame::AddLearner(new, address) => {
                // The link must be there before openraft replicates over it.
                self.joining.lock().insert(*new, address.clone());
                self.refresh_peers();
                let may = self.may_join(&replica, *new).await;
                if may.is_err() {
                    self.joining.lock().remove(new);
                }
                may
            }
            ChangeFrame::Switch(to) => self.may_enable(&replica, *to).await,
            _ => Ok(()),
        };
        match may {
            Ok(()) => replica.change(self.node, step).await,
            Err(answer) => answer,
        }
    }
}

impl Shards {
    /// Opens storage, links and every local replica.
    pub async fn start(
        config: Config,
        factory: StateMachineFactory,
        service: Arc<dyn Service>,
    ) -> Result<Self, StartError> {
        let (environment, data) = (Environment::open(&config)?, config.data_dir.clone());
        // A leader that resumes its term after a restart loses acknowledged commands (see the simulation).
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
            .spawn(disk_space::watch(inner.clone(), data, inner.stop.child_token()));
        inner.spawn_maintenance(replica_recovery::follow_leaders(inner.clone()));
        inner.spawn_maintenance(versions::watch(inner.clone()));
        inner.spawn_maintenance(consistency_check::watch(inner.clone()));
        if let Some(within) = erasure_deadline {
            inner.spawn_maintenance(compaction::watch(inner.clone(), within));
        }
        inner.spawn_maintenance(address_change::watch(inner.clone(), peer_addresses));
        inner.spawn_maintenance(health::watch(shards.clone()));
        inner.spawn_maintenance(rebalance::watch(inner.clone()));
        Ok(shards)
    }

    /// Like [`Self::start`], on the disk, links and clocks of `environment`.
    pub async fn start_in(
        config: Config,
        factory: StateMachineFactory,
        service: Arc<dyn Service>,
        environment: Environment,
    ) -> Result<Self, StartError> {
        let settings = settings(&config, environment.leader_restore)?;
        let identity = Identity::load(environment.identity)?;
        let known = identity.get();
        if let Some(known) = known.as_ref().filter(|known| known.node != config.node) {
            let (node, disk) = (config.node, known.node);
            return Err(StartError::Config(format!(
                "this is node {node}, but the data folder belongs to node {disk}"
            )));
        }
        let router = Arc::new(Router::default());
        let links = (environment.connect)(router.clone())?;
        let inner = Arc::new(Inner {
            node: config.node,
            transport: links.transport(),
            tasks: TaskTracker::new(),
            service,
            links,
            identity,
            opening: Opening {
                settings,
                factory,
                log: environment.open_log,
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
            silences: Default::default(),
            format: config.format,
            versions: KnownVersions::new(config.reads, config.auto_upgrade_after),
            consistency_check_interval: config.consistency_check_interval,
            broken: watch::channel(None).0,
            disk_low: AtomicBool::new(false),
            leaves: AtomicBool::new(false),
            slow_disk_step_downs: Mutex::default(),
            joining: Mutex::default(),
            addresses: Addresses::new(config.advertise),
            stop: CancellationToken::new(),
        });
        router.bind(&inner);
        // Before the first link comes up, so that every peer's first incarnation is seen.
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
            .tasks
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
        let heartbeat_interval = Duration::from_millis(config.raft.heartbeat_ms);
        inner.spawn_maintenance(heartbeats::run(inner.clone(), heartbeat_interval));
        inner.spawn_maintenance(failure_detector::watch(inner.clone(), config.raft));
        inner
            .tasks
            .spawn(slow_disk::watch(inner.clone(), inner.stop.child_token()));
        Ok(shards)
    }

    /// This node.
    pub fn node(&self) -> NodeId {
        self.inner.node
    }

    /// The cluster that this node belongs to; `None` before `init` or joining.
    pub fn cluster_id(&self) -> Option<ClusterId> {
        self.inner.identity.get().map(|known| known.cluster)
    }

    /// The node's rows.
    pub fn rows(&self) -> Arc<dyn RowStore> {
        self.inner.rows.clone()
    }

    /// Makes a cluster of `nodes` (this one included) with shards `0..=shard_count`, and waits until each has a
    /// leader. Idempotent: a call that was cut short may be repeated, with the same nodes.
    pub async fn init(&self, nodes: BTreeMap<NodeId, PeerAddress>, shard_count: u32) -> Result<ClusterId, InitError> {
        self.inner.bootstrap(nodes, shard_count).await
    }

    pub(crate) fn replica(&self, shard: ShardId) -> Option<Arc<Replica>> {
        self.inner.replica(shard)
    }

    pub(crate) fn format(&self) -> u16 {
        self.inner.format
    }

    /// All shards of the cluster; none before it is made or joined.
    pub fn all_shards(&self) -> BTreeSet<ShardId> {
        self.inner.identity.get().map(|known| known.shards).unwrap_or_default()
    }

    /// Who votes in each shard, as its leader has it; those without a leader are not in it.
    pub async fn voters(&self) -> BTreeMap<ShardId, BTreeSet<NodeId>> {
        let led = placement::led(&self.inner.all_hosted().await);
        led.into_iter().map(|(shard, (_, led))| (shard, led.voters)).collect()
    }

    /// Shards with an open replica on this node that takes part.
    pub fn local_shards(&self) -> Vec<ShardId> {
        let members = self.inner.replicas().into_iter().filter(|replica| replica.is_member());
        members.map(|replica| replica.shard).collect()
    }

    /// Proposes a command and waits until it is applied. Any node takes it and forwards it to the leader, one hop.
    /// `group` is what the proposer is fair between (a tenant's number).
    pub async fn propose(
        &self,
        shard: ShardId,
        group: u64,
        lane: Lane,
        command: Bytes,
        deadline: Duration,
    ) -> Result<Proposed, ProposeError> {
        let deadline = Instant::now() + deadline;
        let mut hint = None;
        for attempt in 0.. {
            if self.inner.stop.is_cancelled() {
                return Err(ProposeError::Stopped);
            }
            if Instant::now() >= deadline {
                break;
            }
            let answer = match self.inner.ask(shard, hint, attempt) {
                Some(to) => {
                    let frame = ProposeFrame {
                        group,
                        lane,
                        command: command.clone(),
                        deadline_ms: 0,
                    };
                    self.inner.propose_once(to, shard, frame, deadline).await
                }
                None => ProposeResponse::NotLeader(None),
            };
            match answer {
                ProposeResponse::Done(proposed) => return Ok(proposed),
                ProposeResponse::Overloaded { retry_after_ms } => {
                    return Err(ProposeError::Overloaded { retry_after_ms });
                }
                ProposeResponse::Unknown if put_in("cluster::unknown_called_failed") => break,
                ProposeResponse::Unknown => return Err(ProposeError::OutcomeUnknown),
                ProposeResponse::TooLarge => return Err(ProposeError::TooLarge),
                ProposeResponse::DiskFull => return Err(ProposeError::DiskFull),
                ProposeResponse::Invalid(why) => return Err(ProposeError::Invalid(why)),
                // Certainly not proposed: try again where the leader is, or when there is one.
                ProposeResponse::NotLeader(leader) => hint = leader,
            }
            // Boxed: it is seldom needed, and would be copied with every command.
            Box::pin(self.inner.wait_for_leader(shard, deadline)).await;
        }
        Err(ProposeError::NoLeader(shard))
    }

    /// Waits until the local replica has applied everything acknowledged before this call, by the leader's
    /// ReadIndex (see `shards/read_index.rs`); returns that index. What is then read from the local state is linearizable.
    pub async fn read_barrier(&self, shard: ShardId, deadline: Duration) -> Result<u64, ReadError> {
        let deadline = Instant::now() + deadline;
        let replica = self.inner.replica(shard).ok_or(ReadError::NoReplica(shard))?;
        let mut hint = None;
        for attempt in 0.. {
            if self.inner.stop.is_cancelled() {
                return Err(ReadError::Stopped);
            }
            if Instant::now() >= deadline {
                break;
            }
            let answer = match self.inner.ask(shard, hint, attempt) {
                Some(to) => self.inner.read_once(to, &replica, deadline).await,
                None => ReadResponse::NotLeader(None),
            };
            match answer {
                ReadResponse::Index(index) if replica.wait_applied(index, deadline).await => return Ok(index),
                ReadResponse::Index(_) => return Err(ReadError::Lagging(shard)),
                ReadResponse::NotLeader(leader) => hint = leader,
            }
            self.inner.wait_for_leader(shard, deadline).await;
        }
        Err(ReadError::NoLeader(shard))
    }

    /// Waits until the local replica has applied the entry at `index` and its rows are readable, and returns the applied index.
    ///
    /// Returns `None` if no replica is open on this node, or if it closes. Unlike [`Self::read_barrier`], it asks no other node.
    pub async fn wait_until_applied(&self, shard: ShardId, index: u64) -> Option<u64> {
        let mut mark = self.inner.replica(shard)?.mark.subscribe();
        let applied = mark.wait_for(|mark| mark.index >= index).await.ok()?;
        Some(applied.index)
    }

    /// Changes with every leader or term; `None` when there is no such shard. Goes on while no replica is open here: who leads is then
    /// learned from the others.
    pub fn leadership(&self, shard: ShardId) -> Option<watch::Receiver<Leadership>> {
        let leaderships = self.inner.leaderships.lock();
        leaderships.get(&shard).map(watch::Sender::subscribe)
    }

    /// The stamp that the shard would give now, Unix milliseconds; meaningful on its leader.
    pub fn now_ms(&self, shard: ShardId) -> u64 {
        self.inner
            .replica(shard)
            .map_or_else(|| self.inner.clock.corrected()(), |replica| replica.clock.now_ms())
    }

    /// The time of day that the nodes agreed on last, Unix milliseconds, and when that was; `None` as long as too few nodes
    /// were there to say whose clock is wrong. Who goes on from it does not follow a clock that jumps between two looks.
    pub fn cluster_time(&self) -> Option<(u64, std::time::Instant)> {
        let agreed = self.inner.clock.agreed();
        agreed.map(|(ms, at)| (ms, at.into_std()))
    }

    /// Calls the [`Service`] of a node (kinds from 1000). A call to this node does not leave it.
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
            answer.map_err(|_| CallError::OutcomeUnknown(to, "deadline passed".into()))
        }
        .boxed()
    }

    /// Sends a frame to the [`Service`] of a node, on the link for fan-out.
    pub fn send(&self, to: NodeId, kind: u16, body: Bytes) -> Result<(), CallError> {
        if to == self.inner.node {
            self.inner.service.deliver(to, kind, body);
            return Ok(());
        }
        self.inner.transport.send(to, Purpose::FanOut, kind, body)
    }

    /// What this node knows about itself and its replicas.
    pub fn status(&self) -> ClusterStatus {
        let known = self.inner.identity.get();
        ClusterStatus {
            node: self.node(),
            cluster: known.as_ref().map(|known| known.cluster),
            remote_shards: self.inner.remote_shards(),
            nodes: known.map(|known| known.nodes).unwrap_or_default(),
            versions: self.inner.versions.told(),
            upgrade: self.inner.upgrade(),
            shards: self.inner.statuses(),
        }
    }

    /// Replicas that are closed, and why.
    pub fn closed_shards(&self) -> BTreeMap<ShardId, Closed> {
        let closed = self.inner.closed.lock();
        closed
            .iter()
            .filter_map(|(shard, status)| Some((*shard, status.closed.clone()?)))
            .collect()
    }

    /// The version in force in a shard, as far as is applied here. While its replica is closed, that of the others: versions are
    /// switched on in all shards together.
    pub fn version(&self, shard: ShardId) -> u16 {
        self.inner.version(shard)
    }

    /// What the build of a node reads; `None`: it has not said so lately.
    pub fn reads(&self, node: NodeId) -> Option<Versions> {
        self.inner.versions.told().remove(&node)
    }

    /// Switches a version on in all shards: the newest that this build reads, if none is given. Refused when another node does not
    /// read it. Gives what is on then; there is no way back. May be repeated when it was cut short.
    pub async fn enable_version(&self, to: Option<u16>) -> Result<u16, MembershipError> {
        let to = to.unwrap_or(self.inner.versions.reads.newest);
        self.inner.enable_version(to).await?;
        let here: Vec<_> = self.inner.replicas().iter().map(|replica| replica.shard).collect();
        for &shard in &here {
            // A replica that follows may not have it yet. What it then does not say is said by `to`.
            let _ = self.read_barrier(shard, versions::UPGRADE_TIMEOUT).await;
        }
        let on = here.into_iter().map(|shard| self.version(shard)).min();
        Ok(on.unwrap_or(to).max(to))
    }

    /// Whether this node has an open replica of the shard that takes part. Others have, when it has none.
    pub fn is_here(&self, shard: ShardId) -> bool {
        self.inner.is_here(shard)
    }

    /// The disk of the data folder is nearly full: this node leads only when nobody else can.
    pub fn disk_low(&self) -> bool {
        self.inner.disk_low.load(Ordering::Relaxed)
    }

    /// Waits until storage has failed in a way that room does not mend, and says how. The node must stop then: it does not
    /// know what is on its disk before everything is read again.
    pub async fn broken(&self) -> String {
        let mut broken = self.inner.broken.subscribe();
        match broken.wait_for(Option::is_some).await {
            Ok(why) => why.clone().unwrap_or_default(),
            // Not while `self` is there.
            Err(_) => std::future::pending().await,
        }
    }

    /// Reads this node's certificates again, for new links.
    ///
    /// # Errors
    /// The files do not do; the certificates of before stay in force.
    pub fn renew_certificates(&self) -> Result<(), TlsError> {
        self.inner.links.renew_certificates()
    }

    /// When this node's certificate ends, seconds since 1970; `None` with plaintext links.
    pub fn certificate_expiry_unix(&self) -> Option<i64> {
        self.inner.links.certificate_expiry_unix()
    }

    /// Refreshes the gauges of the shards; call it now and then, and before a scrape.
    pub fn report_metrics(&self) {
        gauges::report(&self.inner);
    }

    /// Makes `node` a voter of every shard: learner, caught up, voter, one shard and one step at a time. Any node may
    /// be asked. The new node must run with an empty disk (or with this cluster's id).
    pub async fn add_node(&self, node: NodeId, address: PeerAddress) -> Result<(), MembershipError> {
        self.inner.add_node(node, address, |_| true).await
    }

    /// The same for a cluster whose shards are placed ([`Placer`]): a voter of shard 0, and of others as they are placed there.
    pub async fn add_node_for_placement(&self, node: NodeId, address: PeerAddress) -> Result<(), MembershipError> {
        self.inner.add_node(node, address, |shard| shard == ShardId(0)).await
    }

    /// Takes `node` out of every shard, after handing over its leaderships. Refuses what puts a quorum at risk.
    pub async fn remove_node(&self, node: NodeId) -> Result<(), MembershipError> {
        let known = self.inner.identity.get().ok_or(MembershipError::Stopped)?;
        for shard in known.shards {
            self.inner.change(shard, ChangeFrame::Remove(node)).await?;
        }
        Ok(())
    }

    /// Hands a shard's leadership to another voter.
    pub async fn transfer_leader(&self, shard: ShardId, to: NodeId) -> Result<(), MembershipError> {
        self.inner.change(shard, ChangeFrame::Transfer(to)).await
    }

    /// Hands over every leadership that this node has, for a drain. Tries every shard; the last failure is told.
    pub async fn transfer_all_leaderships(&self) -> Result<(), MembershipError> {
        self.inner.leaves.store(true, Ordering::Relaxed);
        let mut result = Ok(());
        for replica in self.inner.replicas() {
            if replica.leader() != Some(self.inner.node) {
                continue;
            }
            let deadline = Instant::now() + LEADERSHIP_TRANSFER_TIMEOUT;
            let done = replica
                .transfer_leadership_to_any(TransferReason::Drain, deadline)
                .await;
            if !done {
                result = Err(MembershipError::Timeout(replica.shard, "nobody took over".into()));
            }
        }
        result
    }

    /// Stops: says goodbye on the links, stops the shards, flushes, closes. Everything can be opened again once the
    /// last clone of this value is dropped.
    pub async fn stop(&self) {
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
                tracing::warn!(%shard, %error, "rows were not flushed; they will be made again from the log");
            }
        }
        let in_use: Vec<_> = replicas.values().map(|replica| replica.in_use()).collect();
        drop(replicas);
        // Who watches them ends.
        inner.leaderships.lock().clear();
        inner.tasks.close();
        if tokio::time::timeout(Duration::from_secs(5), inner.tasks.wait())
            .await
            .is_err()
        {
            tracing::warn!("some tasks did not end in time");
        }
        // openraft lets go of the storage in its own time: of the state machine's, and of the rows that its links to peers send
        // in snapshots. Whoever opens the folder next must find it free. A simulation opens nothing again at once.
        let until = Instant::now() + STORAGE_RELEASE_TIMEOUT;
        let is_held = || in_use.iter().any(|in_use| in_use.strong_count() > 0) || Arc::strong_count(&inner.rows) > 1;
        while inner.blocking == Blocking::Threads && is_held() && Instant::now() < until {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }
}
