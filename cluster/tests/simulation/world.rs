//! The simulated cluster and the lifecycle of its nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::time::Instant;

use super::clock::NodeClock;
use super::disk::NodeFiles;
use super::faults;
use super::ledger::Ledger;
use super::links::Net;
use super::members::Members;
use super::oracle::Oracle;
use super::run::{Report, Settings};
use super::watch;
use super::watched_log::WatchedLog;
use cluster::config::Config;
use cluster::environment::{Blocking, Environment, Gate, Links, Resync};
use cluster::error::StartError;
use cluster::shards::{Service, Shards};
use cluster::state_machine::{ShardId, StateMachine};
use cluster::storage::LogEngine;
use cluster::storage::simulated::{DiskBehavior, SimulatedDisk};
use cluster::transport::{NodeId, PeerAddress};
use cluster::version::{ONE_WAY_COMMITS, Versions};

pub(super) const SHARD: ShardId = ShardId(0);

/// One run of a node's process, from startup until it crashes.
#[derive(Clone)]
pub(super) struct Life {
    pub(super) shards: Shards,
    pub(super) lives: Arc<AtomicBool>,
    pub(super) gate: Gate,
    /// Whether a disk fault was injected since the process started. If so, the replica is allowed to stop.
    pub(super) troubled: Arc<AtomicBool>,
}

pub(super) struct Node {
    pub(super) disk: SimulatedDisk,
    pub(super) files: NodeFiles,
    pub(super) clock: NodeClock,
    pub(super) life: Option<Life>,
    starting: bool,
    crashes: u64,
    /// Whether a fault is currently corrupting the node's disk. The node cannot be started while this is set.
    pub(super) rots: bool,
}

pub(super) struct NoService;

impl Service for NoService {
    fn call(&self, _from: NodeId, _kind: u16, _body: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move { Bytes::new() })
    }

    fn deliver(&self, _from: NodeId, _kind: u16, _body: Bytes) {}
}

/// A simulated cluster with its network and oracle. Clones share the same state.
#[derive(Clone)]
pub(super) struct World {
    pub(super) settings: Settings,
    pub(super) oracle: Oracle,
    pub(super) net: Net,
    pub(super) nodes: Arc<Mutex<BTreeMap<u64, Node>>>,
    pub(super) members: Members,
    random: Arc<Mutex<SmallRng>>,
    started: Instant,
    pub(super) next_command: Arc<AtomicU64>,
    pub(super) clients_run: Arc<AtomicBool>,
}

impl World {
    pub(super) fn new(settings: Settings) -> Self {
        let mut random = SmallRng::seed_from_u64(settings.seed);
        let oracle = Oracle::new();
        let world = Self {
            net: Net::new(random.random(), oracle.clone()),
            oracle,
            nodes: Arc::default(),
            members: Members::new(settings.nodes()),
            random: Arc::new(Mutex::new(random)),
            started: Instant::now(),
            next_command: Arc::default(),
            clients_run: Arc::new(AtomicBool::new(true)),
            settings,
        };
        for node in world.members.all() {
            world.make_node(node);
        }
        world
    }

    /// Creates a stopped node with an empty disk.
    pub(super) fn make_node(&self, node: u64) {
        let mut random = self.random.lock();
        let ahead_ms = if self.settings.fast_clock == Some(node) {
            10_000
        } else {
            0
        };
        let made = Node {
            disk: SimulatedDisk::new(random.random(), disk_behaviour(2_000)),
            files: NodeFiles::default(),
            clock: NodeClock::new(self.started, ahead_ms + random.random_range(0..300)),
            life: None,
            starting: false,
            crashes: 0,
            rots: false,
        };
        self.nodes.lock().insert(node, made);
    }

    /// Initializes the cluster, injects faults under client load, checks recovery and returns the report.
    pub(super) async fn run(self) -> Report {
        for node in self.members.all() {
            self.start_or_blame(node).await;
        }
        let founder = self.life(1).expect("node 1 was started");
        let init = founder.shards.init(addresses(self.members.all()), 0);
        let initialized = match self.settings.stillness {
            // A gate pauses only the replicas that were opened within it, and a new node has none until now.
            Some(_) => founder.gate.clone().within(init).await,
            None => init.await,
        };
        if let Err(error) = initialized {
            self.oracle
                .violated(format!("I: cluster initialization failed: {error}"));
            return self.oracle.report();
        }
        let mut replaced_after_ms = None;
        if let Some(still) = self.settings.stillness {
            replaced_after_ms = super::stillness::replaced_after_ms(&self, still).await;
        }
        let mut failover = None;
        if let Some(crash) = self.settings.leader_crash {
            failover = Some(super::leader_crash::fail_over(&self, crash).await);
        }
        self.run_clients();
        if let Some(interruption) = self.settings.slow_catch_up {
            super::catch_up::add_node(&self, interruption).await;
        }
        let changes = faults::run(&self).await;
        tokio::time::sleep(self.settings.quiet_for).await;
        self.heal(changes).await;
        Report {
            last_leader: self.leader(),
            replaced_after_ms,
            failover,
            transferred_bytes: self.net.transferred_bytes(),
            ..self.oracle.report()
        }
    }

    /// Starts a node's process from the contents of its disk. Does nothing if the node is already running or starting.
    pub(super) async fn start(&self, node: u64) -> Result<(), StartError> {
        let crashes = self.with_node(node, |node| {
            let may_start = node.life.is_none() && !node.rots && !node.starting;
            node.starting |= may_start;
            may_start.then_some(node.crashes)
        });
        let Some(crashes) = crashes else {
            return Ok(());
        };
        let lives = Arc::new(AtomicBool::new(true));
        let gate = Gate::default();
        let started = self.start_life(node, lives.clone(), gate.clone()).await;
        let crashed_meanwhile = self.with_node(node, |node| {
            node.starting &= node.crashes == crashes;
            !node.starting
        });
        if crashed_meanwhile {
            lives.store(false, Ordering::Relaxed);
            if let Ok(shards) = started {
                tokio::spawn(async move { shards.stop().await });
            }
            return Ok(());
        }
        let life = self.with_node(node, |node| {
            node.starting = false;
            node.life = started.as_ref().ok().map(|shards| Life {
                shards: shards.clone(),
                lives,
                gate,
                troubled: Arc::default(),
            });
            node.life.clone()
        });
        if let Some(life) = life {
            tokio::spawn(watch::watch(self.clone(), node, life));
        }
        started.map(drop)
    }

    async fn start_life(&self, node: u64, lives: Arc<AtomicBool>, gate: Gate) -> Result<Shards, StartError> {
        let environment = self.environment(node, lives.clone())?;
        let (oracle, is_large) = (self.oracle.clone(), self.settings.large_states());
        let has_large_rows = self.settings.slow_catch_up.is_some();
        let factory = Arc::new(move |_| {
            Box::new(Ledger::new(
                node,
                oracle.clone(),
                lives.clone(),
                is_large,
                has_large_rows,
            )) as Box<dyn StateMachine>
        });
        let mut config = config(node);
        if self.settings.leader_crash.is_some() {
            // A purge would shorten the log that the new leader searches.
            config.snapshot_entries = 1_000_000;
        }
        if self.settings.slow_catch_up.is_some() {
            // The rows then precede the snapshot, as they always do for a replica that is behind but not empty.
            config.reads = Versions::up_to(cluster::version::FIRST);
        }
        let starting = Shards::start_in(config, factory, Arc::new(NoService), environment);
        let started = gate.within(starting).await;
        if started.is_err() {
            self.net.leave(NodeId(node), true);
        }
        started
    }

    /// Starts a node, and records an invariant violation if it fails to start.
    pub(super) async fn start_or_blame(&self, node: u64) {
        if let Err(error) = self.start(node).await {
            self.oracle.violated(format!("I: node {node} failed to start: {error}"));
        }
    }

    fn environment(&self, node: u64, lives: Arc<AtomicBool>) -> Result<Environment, StartError> {
        let (disk, files, clock) =
            self.with_node(node, |node| (node.disk.clone(), node.files.clone(), node.clock.clone()));
        open_rows(&disk, &files)?;
        let in_life = files.in_life(lives.clone(), disk.clone(), self.oracle.clone());
        let (logs, snapshots, net, oracle) = (disk.clone(), in_life.clone(), self.net.clone(), self.oracle.clone());
        Ok(Environment {
            open_log: Arc::new(move |shard| {
                let log = WatchedLog::new(logs.open_log(shard)?, logs.clone(), node, oracle.clone(), lives.clone())?;
                Ok(Arc::new(log) as Arc<dyn LogEngine>)
            }),
            open_snapshots: Arc::new(move |shard| {
                files.set_damaged_aside(shard);
                Ok(Arc::new(snapshots.of_shard(shard)))
            }),
            rows: Arc::new(disk.open_rows()),
            identity: Arc::new(in_life),
            connect: Box::new(move |handler| {
                let links: Box<dyn Links> = Box::new(net.join(NodeId(node), handler));
                Ok::<_, StartError>(links)
            }),
            wall_clock: Arc::new(move || clock.now_ms()),
            blocking: Blocking::Inline,
            leader_restore: self.settings.leader_restore,
        })
    }

    /// Crashes a node's process. If `seen` is true, its peers notice immediately. If `torn` is true, some unflushed
    /// writes reach the disk.
    pub(super) fn crash(&self, node: u64, seen: bool, torn: bool) {
        let life = self.with_node(node, |node| {
            match torn {
                true => node.disk.crash_torn(),
                false => node.disk.crash(),
            }
            node.crashes += 1;
            node.life.take()
        });
        let Some(life) = life else {
            return;
        };
        self.oracle.fired(match (seen, torn) {
            (true, false) => "crash",
            (false, false) => "power lost",
            (_, true) => "torn write",
        });
        life.lives.store(false, Ordering::Relaxed);
        life.gate.open();
        self.net.leave(NodeId(node), seen);
        // Stop the remaining tasks in the background. The disk, network and oracle ignore them from now on.
        tokio::spawn(async move { life.shards.stop().await });
    }

    pub(super) fn with_node<T>(&self, node: u64, f: impl FnOnce(&mut Node) -> T) -> T {
        f(self.nodes.lock().get_mut(&node).expect("the node exists"))
    }

    pub(super) fn life(&self, node: u64) -> Option<Life> {
        self.with_node(node, |node| node.life.clone())
    }

    pub(super) fn shards(&self, node: u64) -> Option<Shards> {
        self.life(node).map(|life| life.shards)
    }

    pub(super) fn leader(&self) -> Option<u64> {
        self.members.all().into_iter().find(|&node| {
            let leadership = self.shards(node).and_then(|shards| shards.leadership(SHARD));
            leadership.is_some_and(|leadership| leadership.borrow().leader == Some(NodeId(node)))
        })
    }

    /// Picks the current leader with probability `leader`, and otherwise a random member.
    pub(super) fn any_node(&self, random: &mut SmallRng, leader: f64) -> u64 {
        let all: Vec<u64> = self.members.all().into_iter().collect();
        let any = all[random.random_range(0..all.len())];
        self.leader().filter(|_| random.random_bool(leader)).unwrap_or(any)
    }
}

/// Recovers a simulated node's row store at startup, as `environment/disk.rs` does for a real node. If rows are corrupt
/// or missing, the snapshots are quarantined too. A resync is needed unless the log can rebuild both.
fn open_rows(disk: &SimulatedDisk, files: &NodeFiles) -> Result<(), StartError> {
    disk.quarantine_damaged_rows();
    let newest = files.set_damaged_aside(SHARD).map_or(0, |newest| newest.index);
    if cluster::storage::RowStore::durable_index(&disk.open_rows(), SHARD)? >= newest {
        return Ok(());
    }
    let state = disk.open_log(SHARD).ok().and_then(|log| log.state().ok());
    match state.filter(|state| state.purged.is_none() && state.last.is_some_and(|last| last.index >= newest)) {
        Some(_) => files.quarantine_all(SHARD),
        None => files.mark_resync_pending(SHARD, Resync::StateAndRows),
    }
    Ok(())
}

pub(super) fn disk_behaviour(fsync_max_us: u64) -> DiskBehavior {
    DiskBehavior {
        fsync_max_us,
        ..DiskBehavior::default()
    }
}

fn socket_address(node: u64) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, node as u16))
}

pub(super) fn address(node: u64) -> PeerAddress {
    socket_address(node).into()
}

fn addresses(nodes: BTreeSet<u64>) -> BTreeMap<NodeId, PeerAddress> {
    nodes.into_iter().map(|node| (NodeId(node), address(node))).collect()
}

pub(super) fn config(node: u64) -> Config {
    Config {
        advertise: address(node),
        snapshot_entries: 25,
        retained_log_entries: 10,
        reads: Versions::up_to(ONE_WAY_COMMITS),
        ..crate::node_config::config(node, "unused".as_ref(), socket_address(node))
    }
}

/// Sleeps for a random number of milliseconds in the range `ms`.
pub(super) async fn pause(random: &mut SmallRng, ms: std::ops::Range<u64>) {
    tokio::time::sleep(Duration::from_millis(random.random_range(ms))).await;
}
