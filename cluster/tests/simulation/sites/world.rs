//! The nodes, the witness and the clients of the site simulation.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{Rng, SeedableRng};
use tokio::time::{Instant, sleep};

use super::super::clock::NodeClock;
use super::super::disk::NodeFiles;
use super::super::invariants::CheckResult;
use super::super::links::Net;
use super::super::oracle::{CommandId, Oracle};
use super::super::world::{NoService, address, config, disk_behaviour};
use super::history::{Acknowledgment, History};
use cluster::codec::{self, CodecError};
use cluster::config::{Config, SiteConfig, WitnessConfig};
use cluster::environment::{Blocking, Environment, Links};
use cluster::error::{ProposeError, StartError};
use cluster::recovery::reset_for_rejoin;
use cluster::shards::{Lane, Shards};
use cluster::sites::SiteRole;
use cluster::sites::witness::Witness;
use cluster::state_machine::{Applied, Batch, Row, ShardId, SnapshotWriter, StateMachine};
use cluster::storage::LogEngine;
use cluster::storage::simulated::SimulatedDisk;
use cluster::transport::NodeId;

#[derive(Clone, Copy)]
pub(super) struct Site {
    pub(super) name: &'static str,
    pub(super) nodes: [u64; 3],
}

pub(super) const EAST: Site = Site {
    name: "east",
    nodes: [1, 2, 3],
};
pub(super) const WEST: Site = Site {
    name: "west",
    nodes: [4, 5, 6],
};
pub(super) const NODES: RangeInclusive<u64> = 1..=6;
pub(super) const WITNESS: u64 = 7;
pub(super) const SHARDS: [ShardId; 2] = [ShardId(0), ShardId(1)];
pub(super) const LEASE: Duration = Duration::from_secs(2);
/// The one-way delay between sites.
pub(super) const WAN_DELAY: Duration = Duration::from_millis(40);
const DEADLINE: Duration = Duration::from_secs(1);

/// A state machine that lists each command with its log index, and writes a row for it.
#[derive(Clone, Default)]
struct Journal(Arc<Mutex<Vec<(CommandId, u64)>>>);

impl StateMachine for Journal {
    fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError> {
        let mut applied = Applied::default();
        for command in batch.commands {
            let id = CommandId::from_be_bytes(command[..].try_into().expect("commands are 8 bytes"));
            self.0.lock().push((id, batch.index));
            let (key, value) = (command.to_vec(), Some(command.clone()));
            applied.rows.push(Row { table: 0, key, value });
            applied.replies.push(Bytes::new());
        }
        Ok(applied)
    }

    fn digest(&self) -> u64 {
        self.0.lock().len() as u64
    }

    fn snapshot(&mut self) -> SnapshotWriter {
        let bytes = codec::encode(&*self.0.lock());
        Box::new(move |out| out.write_all(&bytes))
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        *self.0.lock() = codec::decode(&bytes, 1 << 20).map_err(io::Error::other)?;
        Ok(())
    }
}

#[derive(Clone)]
pub(super) struct Process {
    pub(super) shards: Shards,
    lives: Arc<AtomicBool>,
    journals: Arc<Mutex<BTreeMap<ShardId, Journal>>>,
}

impl Process {
    pub(super) fn is_alive(&self) -> bool {
        self.lives.load(Ordering::Relaxed)
    }

    fn applied(&self, shard: ShardId) -> Vec<(CommandId, u64)> {
        let journal = self.journals.lock().get(&shard).cloned().unwrap_or_default();
        journal.0.lock().clone()
    }
}

struct Machine {
    disk: SimulatedDisk,
    files: NodeFiles,
    clock: NodeClock,
    /// Whether a process is running or starting.
    lives: Arc<AtomicBool>,
    process: Option<Process>,
    /// The number of faults that keep the machine down.
    outages: u32,
}

/// A fault that ends when it is dropped.
pub(super) struct Fault(Box<dyn Fn() + Send + Sync>);

impl Drop for Fault {
    fn drop(&mut self) {
        (self.0)();
    }
}

/// The simulated deployment. Clones share the same state.
#[derive(Clone)]
pub(super) struct Sites {
    pub(super) has_witness: bool,
    pub(super) has_faults: bool,
    pub(super) oracle: Oracle,
    pub(super) history: Arc<Mutex<History>>,
    net: Net,
    machines: Arc<BTreeMap<u64, Mutex<Machine>>>,
    random: Arc<Mutex<SmallRng>>,
    next_command: Arc<AtomicU64>,
    clients_stop: Arc<AtomicBool>,
}

impl Sites {
    pub(super) fn new(seed: u64, has_faults: bool) -> Self {
        let (mut random, oracle) = (SmallRng::seed_from_u64(seed), Oracle::new());
        let net = Net::new(random.random(), oracle.clone());
        net.set_distance(|from, to| WAN_DELAY * u32::from(from.0.div_ceil(3) != to.0.div_ceil(3)));
        let machines = (1..=WITNESS).map(|node| {
            let machine = Machine {
                disk: SimulatedDisk::new(random.random(), disk_behaviour(2_000)),
                files: NodeFiles::default(),
                clock: NodeClock::new(Instant::now(), random.random_range(0..300)),
                lives: Arc::default(),
                process: None,
                outages: 0,
            };
            (node, Mutex::new(machine))
        });
        Self {
            has_witness: seed.is_multiple_of(2),
            has_faults,
            oracle,
            history: Arc::default(),
            net,
            machines: Arc::new(machines.collect()),
            random: Arc::new(Mutex::new(random)),
            next_command: Arc::default(),
            clients_stop: Arc::default(),
        }
    }

    pub(super) fn chance(&self, probability: f64) -> bool {
        self.random.lock().random_bool(probability)
    }

    pub(super) fn below(&self, limit: u64) -> u64 {
        self.random.lock().random_range(0..limit)
    }

    pub(super) fn any_of(&self, site: Site) -> u64 {
        site.nodes[self.below(3) as usize]
    }

    pub(super) async fn pause(&self, ms: Range<u64>) {
        sleep(Duration::from_millis(ms.start + self.below(ms.end - ms.start))).await;
    }

    pub(super) fn process(&self, node: u64) -> Option<Process> {
        self.machines[&node].lock().process.clone()
    }

    pub(super) fn running(&self, node: u64) -> Result<Shards, String> {
        Ok(self
            .process(node)
            .ok_or_else(|| format!("node {node} is not running"))?
            .shards)
    }

    pub(super) fn role(&self, node: u64) -> Option<SiteRole> {
        self.process(node)?.shards.site_role()
    }

    pub(super) fn epoch(&self, node: u64) -> u64 {
        let status = self.process(node).and_then(|process| process.shards.site_status());
        status.map_or(0, |status| status.epoch)
    }

    /// Starts a node or the witness, unless it is running or kept down.
    pub(super) async fn start(&self, node: u64) {
        let lives = Arc::new(AtomicBool::new(true));
        {
            let mut machine = self.machines[&node].lock();
            if machine.outages > 0 || machine.lives.load(Ordering::Relaxed) {
                return;
            }
            machine.lives = lives.clone();
        }
        if let Err(error) = self.boot(node, lives.clone()).await
            && lives.load(Ordering::Relaxed)
        {
            self.oracle.violated(format!("node {node} failed to start: {error}"));
        }
    }

    async fn boot(&self, node: u64, lives: Arc<AtomicBool>) -> Result<(), StartError> {
        let (disk, files, clock) = {
            let mut machine = self.machines[&node].lock();
            let files = machine
                .files
                .in_life(lives.clone(), machine.disk.clone(), self.oracle.clone());
            if node == WITNESS {
                self.net.join(NodeId(node), Arc::new(Witness::open(Arc::new(files))?));
                return Ok(());
            }
            reset_for_rejoin(Arc::new(files.clone()), |epoch| {
                machine.disk = SimulatedDisk::new(node + epoch, disk_behaviour(2_000));
                machine.files.keep_only_identity();
                Ok(())
            })?;
            (machine.disk.clone(), files, machine.clock.clone())
        };
        let (net, may_open) = (self.net.clone(), lives.clone());
        let environment = Environment {
            rows: Arc::new(disk.open_rows()),
            identity: Arc::new(files.clone()),
            open_log: Arc::new(move |shard| match may_open.load(Ordering::Relaxed) {
                true => Ok(Arc::new(disk.open_log(shard)?) as Arc<dyn LogEngine>),
                false => Err(io::Error::other("this node has crashed")),
            }),
            open_snapshots: Arc::new(move |shard| Ok(Arc::new(files.of_shard(shard)))),
            connect: Box::new(move |handler| Ok(Box::new(net.join(NodeId(node), handler)) as Box<dyn Links>)),
            wall_clock: Arc::new(move || clock.now_ms()),
            blocking: Blocking::Inline,
            leader_restore: Some(false),
        };
        let site = Some(SiteConfig {
            name: if EAST.nodes.contains(&node) { EAST } else { WEST }.name.to_owned(),
            witness: self.has_witness.then(|| WitnessConfig {
                node: NodeId(WITNESS),
                address: address(WITNESS),
                lease: LEASE,
            }),
        });
        let journals: Arc<Mutex<BTreeMap<ShardId, Journal>>> = Arc::default();
        let opened = journals.clone();
        let factory = Arc::new(move |shard| {
            let journal = Journal::default();
            opened.lock().insert(shard, journal.clone());
            Box::new(journal) as Box<dyn StateMachine>
        });
        let shards = Shards::start_in(
            Config { site, ..config(node) },
            factory,
            Arc::new(NoService),
            environment,
        )
        .await?;
        let process = Process {
            shards,
            lives,
            journals,
        };
        if process.is_alive() {
            self.machines[&node].lock().process = Some(process.clone());
            self.net.announce(NodeId(node));
        }
        tokio::spawn(self.clone().supervise(node, process));
        Ok(())
    }

    /// Restarts a process when it asks for that, and ends its tasks after a crash.
    async fn supervise(self, node: u64, process: Process) {
        let crashed = async {
            while process.is_alive() {
                sleep(Duration::from_millis(50)).await;
            }
        };
        let failure = tokio::select! {
            biased;
            () = crashed => None,
            () = process.shards.restart_required() => None,
            why = process.shards.broken() => Some(why),
        };
        match failure {
            _ if !process.is_alive() => {}
            Some(why) => self.oracle.violated(format!("node {node} broke: {why}")),
            None => drop(self.keep_down(node)),
        }
        process.shards.stop().await;
    }

    /// Kills a process and loses some of its unflushed writes. It restarts when the fault ends.
    pub(super) fn keep_down(&self, node: u64) -> Fault {
        let mut machine = self.machines[&node].lock();
        machine.outages += 1;
        machine.lives.store(false, Ordering::Relaxed);
        machine.process = None;
        machine.disk.crash_torn();
        self.net.leave(NodeId(node), self.chance(0.5));
        let sites = self.clone();
        Fault(Box::new(move || {
            sites.machines[&node].lock().outages -= 1;
            let sites = sites.clone();
            tokio::spawn(async move { sites.start(node).await });
        }))
    }

    /// Cuts all links between two groups of nodes.
    pub(super) fn cut(&self, these: &[u64], those: &[u64]) -> Fault {
        let pairs = these
            .iter()
            .flat_map(|&a| those.iter().flat_map(move |&b| [(a, b), (b, a)]));
        let links: Vec<_> = pairs.map(|(from, to)| (NodeId(from), NodeId(to))).collect();
        links.iter().for_each(|&(from, to)| self.net.cut(from, to));
        let net = self.net.clone();
        Fault(Box::new(move || {
            links.iter().for_each(|&(from, to)| net.restore_link(from, to))
        }))
    }

    pub(super) fn run_clients(&self) {
        for (site, shard) in [EAST, WEST]
            .into_iter()
            .flat_map(|site| SHARDS.map(|shard| (site, shard)))
        {
            let sites = self.clone();
            tokio::spawn(async move {
                while !sites.clients_stop.load(Ordering::Relaxed) {
                    sites.pause(1..150).await;
                    sites.write(sites.any_of(site), shard).await;
                    sites.read(sites.any_of(site), shard).await;
                }
            });
        }
    }

    pub(super) async fn stop_clients(&self) {
        self.clients_stop.store(true, Ordering::Relaxed);
        sleep(2 * DEADLINE).await;
    }

    /// Proposes a new command and returns whether it was acknowledged.
    pub(super) async fn write(&self, node: u64, shard: ShardId) -> bool {
        let Some(process) = self.process(node) else {
            return false;
        };
        let command = self.next_command.fetch_add(1, Ordering::Relaxed);
        self.oracle.proposes(command);
        let body = Bytes::copy_from_slice(&command.to_be_bytes());
        let index = match process.shards.propose(shard, 0, Lane::Client, body, DEADLINE).await {
            _ if !process.is_alive() => return false,
            Ok(proposed) => proposed.index,
            Err(ProposeError::OutcomeUnknown) => return false,
            Err(_) => {
                self.history.lock().refused.insert(command);
                return false;
            }
        };
        let (epoch, history) = (self.epoch(node), self.history.clone());
        history
            .lock()
            .acknowledge(command, Acknowledgment { shard, epoch, index });
        self.oracle.check(history.lock().served(node, epoch, self.has_witness));
        tokio::spawn(async move {
            if process.shards.wait_for_standby(shard, index, 4 * WAN_DELAY).await {
                history.lock().on_standby.insert(command);
            }
        });
        true
    }

    /// Reads and returns whether that succeeded.
    pub(super) async fn read(&self, node: u64, shard: ShardId) -> bool {
        let Some(process) = self.process(node) else {
            return false;
        };
        let epoch = self.epoch(node);
        let expected = self.history.lock().highest(epoch, shard);
        if process.shards.read_barrier(shard, DEADLINE).await.is_err() || !process.is_alive() {
            return false;
        }
        if process.applied(shard).last().map_or(0, |(_, index)| *index) < expected {
            self.oracle
                .violated(format!("reads: node {node} lacks entry {expected} of shard {shard}"));
        }
        self.oracle
            .check(self.history.lock().served(node, epoch, self.has_witness));
        true
    }

    pub(super) fn have_converged(&self) -> bool {
        let content = |node| {
            self.process(node)
                .map(|it| (SHARDS.map(|shard| it.applied(shard)), it.shards.promotions()))
        };
        NODES.into_iter().all(|node| content(node) == content(1))
    }

    pub(super) fn check_replicas(&self, node: u64) -> CheckResult {
        let process = self.process(node).ok_or("a node is not running")?;
        for shard in SHARDS {
            let applied = process.applied(shard);
            self.history.lock().check(shard, &applied)?;
            let mut expected: Vec<_> = applied.iter().map(|(id, _)| id.to_be_bytes().to_vec()).collect();
            expected.sort();
            let rows = process.shards.rows().scan(shard, 0, &[], &[u8::MAX], 1 << 20);
            if !rows.is_ok_and(|rows| rows.into_iter().map(|(key, _)| key).eq(expected)) {
                return Err(format!(
                    "agreement: the rows of shard {shard} on node {node} differ from its state"
                ));
            }
        }
        Ok(())
    }

    /// Describes every replica, for the message of a failed run.
    pub(super) fn describe(&self) -> String {
        let mut lines = Vec::new();
        for node in NODES {
            let (role, epoch) = (self.role(node), self.epoch(node));
            for it in self
                .running(node)
                .map(|shards| shards.status().shards)
                .unwrap_or_default()
            {
                lines.push(format!(
                    "node {node} {role:?} epoch {epoch}, shard {}: {:?} term {} applied {}/{} voters {:?} closed {:?}",
                    it.shard, it.role, it.term, it.applied_index, it.last_index, it.voters, it.closed
                ));
            }
        }
        lines.join("\n")
    }
}
