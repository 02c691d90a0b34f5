//! The environment of a chaos run: nodes with their own network namespaces and disks, simulated clients, and a monitor.
//!
//! ```text
//!   lab (private network, mount and PID namespaces)
//!   ├─ clients 10.77.0.254 ── simulated clients, monitor, probes
//!   ├─ n1 10.77.0.1 ── kaiwa, data on a loop device with ext4
//!   ├─ n2 10.77.0.2 ── kaiwa, data on a loop device with XFS
//!   └─ n3 10.77.0.3 ── kaiwa, data on a fault-injecting file system
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use local_cluster::{LocalCluster, LocalOptions, NodeSetup};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use crate::archive::{self, ArchiveKind, ArchiveWorkload};
use crate::bucket::Bucket;
use crate::clients::{Clients, Pace};
use crate::deliveries::SharedDeliveries;
use crate::lab::clock::{AffectedClocks, Clock};
use crate::lab::disk::faulty_fs::{FaultyFs, Options as FaultyOptions};
use crate::lab::disk::loop_disk::{FileSystem, LoopDisk};
use crate::lab::net::{Host, Net, Router};
use crate::oracle::DiskFailureResponses;
use crate::platform::Platform;
use crate::provider::Provider;
use crate::watch::{Target, Watch};
use crate::world::{self, World};

/// The shard that holds all conversations of a chaos run. The only other shard is shard 0, which holds the cluster
/// metadata.
pub const SHARD: u32 = 1;
/// The size of each loop device, in bytes.
const DISK_BYTES: u64 = 384 << 20;
/// The number of spare network hosts reserved for nodes that join the cluster later. Clients know these addresses from
/// the start, as they would with a DNS name that covers all nodes.
const SPARES: u8 = 8;
/// The maximum time to wait for a node operation, such as becoming ready, when no fault prevents it.
pub const WAIT_TIMEOUT: Duration = Duration::from_secs(90);

/// The type of storage that holds a node's data directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskKind {
    /// An ordinary directory on the host's file system.
    Plain,
    /// A small dedicated file system on a loop device.
    Loop(FileSystem),
    /// A FUSE file system that can inject I/O errors, delays and data loss.
    Faulty,
}

/// The mounted storage that holds a node's data directory.
pub enum Disk {
    /// An ordinary directory on the host's file system.
    Plain,
    /// A dedicated file system on a loop device.
    Loop(LoopDisk),
    /// A FUSE file system that can inject I/O errors, delays and data loss.
    Faulty(FaultyFs),
}

impl Disk {
    /// Returns the path of the node's data directory on this disk, or `None` for an ordinary directory.
    fn data(&self) -> Option<PathBuf> {
        let dir = match self {
            Self::Plain => return None,
            Self::Loop(disk) => disk.dir(),
            Self::Faulty(layer) => layer.dir(),
        };
        Some(dir.join("data"))
    }
}

/// The cluster layout and workload of a [`Testbed`].
#[derive(Clone, Debug)]
pub struct TestbedOptions {
    /// The directory for the run's node data, logs and history.
    pub folder: PathBuf,
    /// The storage type of each initial node. The length is the size of the cluster.
    pub disks: Vec<DiskKind>,
    /// The IDs of the nodes whose wall clock can be manipulated.
    pub clocks: BTreeSet<u64>,
    /// The number of simulated customers who chat concurrently.
    pub customers: usize,
    /// The number of simulated agents.
    pub agents: usize,
    /// The maximum number of concurrent conversations per agent.
    pub concurrent: u16,
    /// The random seed that determines which packets are affected by network faults.
    pub seed: u64,
    /// The value of the `FAILPOINTS` environment variable on every node, or `None` to leave it unset.
    pub failpoints: Option<String>,
    /// Where the archive is, if the run seals every few seconds and has a workload for the archive.
    pub archive: Option<ArchiveKind>,
}

/// A running cluster with simulated clients, and the network, disks and clocks that faults can manipulate.
pub struct Testbed {
    /// The node processes and the test tenant.
    pub world: World,
    /// The virtual network, which can inject partitions and connection resets.
    pub net: Net,
    /// The user-space router, which can drop, delay, reorder and duplicate packets.
    pub router: Router,
    /// The simulated customers, agents and readers.
    pub clients: Clients,
    /// The simulated webhook receiver and file uploader.
    pub platform: Platform,
    /// The simulated messaging provider and its customers.
    pub provider: Provider,
    /// The clients that close and edit conversations for invariant R, if the run has them.
    pub archive: Option<ArchiveWorkload>,
    /// The workload of invariant S, if the run has one.
    pub automation: Option<crate::automation::AutomationWorkload>,
    /// The bucket that holds the archive, if the run has one.
    pub bucket: Option<Bucket>,
    /// The monitor that samples the nodes' status and metrics.
    pub watch: Watch,
    /// The options that the testbed was started with.
    pub options: TestbedOptions,
    disks: BTreeMap<u64, Disk>,
    clocks: BTreeMap<u64, Clock>,
    lives: BTreeMap<u64, u32>,
    /// How nodes have responded to injected disk failures.
    pub distrust: DiskFailureResponses,
    paused: BTreeSet<u64>,
    /// The IDs of the nodes that were removed from the cluster. They are never reused.
    gone: BTreeSet<u64>,
}

/// Returns the network host of the node with the given ID. Panics if the ID exceeds 255.
pub fn host(node: u64) -> Host {
    Host::Node(u8::try_from(node).expect("node IDs must not exceed 255"))
}

impl Testbed {
    /// Creates the network and disks, and starts the cluster and the simulated clients. Must be called inside the
    /// namespaces that [`crate::lab::enter`] creates.
    ///
    /// # Errors
    /// Returns an error if the network, a disk or a clock cannot be set up, or if the cluster or a workload fails to
    /// start.
    pub async fn start(options: TestbedOptions) -> Result<Self> {
        let nodes = u8::try_from(options.disks.len())?;
        let net = Net::make(nodes + SPARES)?;
        let router = Router::start(&net, options.seed)?;
        let (mut disks, mut clocks, mut places) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
        for (id, kind) in (1..).zip(&options.disks) {
            let disk = make_disk(&options, id, *kind)?;
            let mut place = place(&net, &options, id, &disk);
            if options.clocks.contains(&id) {
                let dir = options.folder.join(format!("clock-{id}"));
                std::fs::create_dir_all(&dir)?;
                let mut clock = Clock::make(&dir, AffectedClocks::Wall)?;
                place.environment.extend(dressed(&mut clock)?);
                clocks.insert(id, clock);
            }
            disks.insert(id, disk);
            places.insert(id, place);
        }
        let bucket = match options.archive {
            Some(ArchiveKind::Bucket) => Some(Bucket::start(Host::Clients.address().into()).await?),
            _ => None,
        };
        let sealing = options.archive.map(|_| archive::node_settings(bucket.as_ref()));
        let local = LocalOptions {
            log: "info,openraft=warn,chunked_wal=warn,raft_log=warn,rmcp=off".to_owned(),
            more: world::READS_ALL.to_owned() + &sealing.unwrap_or_default(),
            places,
            ..LocalOptions::new(world::kaiwa(), &options.folder, nodes.into())
        };
        let mut world = World::start_as(local, options.agents, options.concurrent).await?;
        world.urls = (1..=u64::from(nodes + SPARES))
            .map(|id| format!("http://{}:8000", host(id).address()))
            .collect();
        let watch = Watch::start(world.cluster.admin_key());
        let platform = Platform::start(&world).await?;
        let deliveries = SharedDeliveries::default();
        let provider = Provider::start(&world, deliveries.clone()).await?;
        let archive = match options.archive {
            Some(_) => Some(ArchiveWorkload::start(&world, options.seed).await?),
            None => None,
        };
        let clients = Clients::start_at(&world, options.customers, Pace::default(), deliveries);
        let lives = (1..=u64::from(nodes)).map(|id| (id, 1)).collect();
        let mut testbed = Self {
            world,
            net,
            router,
            clients,
            platform,
            provider,
            archive,
            automation: None,
            bucket,
            watch,
            options,
            disks,
            clocks,
            lives,
            distrust: DiskFailureResponses::default(),
            paused: BTreeSet::new(),
            gone: BTreeSet::new(),
        };
        testbed.look_around();
        Ok(testbed)
    }

    /// Returns the IDs of the cluster's members, including those whose process is not running.
    pub fn members(&self) -> Vec<u64> {
        let mut ids = self.world.cluster.ids();
        ids.retain(|id| !self.gone.contains(id));
        ids
    }

    /// Returns the IDs of the members whose process is running and not suspended.
    pub fn awake(&mut self) -> Vec<u64> {
        let mut running = self.world.cluster.running();
        running.retain(|id| !self.paused.contains(id) && !self.gone.contains(id));
        running
    }

    /// Returns the nodes in `nodes` whose process is running and not suspended.
    pub fn awake_among(&mut self, mut nodes: Vec<u64>) -> Vec<u64> {
        let awake = self.awake();
        nodes.retain(|node| awake.contains(node));
        nodes
    }

    /// Returns the ID of the node that leads the test tenant's shard. Asks each running node in turn, and returns
    /// `None` if none of them knows a leader.
    pub async fn leader(&mut self) -> Option<u64> {
        for id in self.awake() {
            let status = tokio::time::timeout(Duration::from_secs(1), self.world.cluster.status(id)).await;
            let Ok(Ok(status)) = status else { continue };
            if let Some(leader) = status.leader(SHARD).filter(|leader| !self.gone.contains(leader)) {
                return Some(leader);
            }
        }
        None
    }

    /// Returns the storage that holds a node's data directory.
    pub fn disk(&mut self, node: u64) -> &mut Disk {
        self.disks.entry(node).or_insert(Disk::Plain)
    }

    /// Returns the IDs of the members whose disk satisfies `wanted`.
    pub fn with_disk(&self, wanted: impl Fn(&Disk) -> bool) -> Vec<u64> {
        let disks = self.disks.iter().filter(|(id, _)| !self.gone.contains(id));
        disks.filter(|(_, disk)| wanted(disk)).map(|(id, _)| *id).collect()
    }

    /// Returns the IDs of the members whose data is in an ordinary directory.
    pub fn with_plain_disk(&self) -> Vec<u64> {
        let mut members = self.members();
        members.retain(|id| matches!(self.disks.get(id), None | Some(Disk::Plain)));
        members
    }

    /// Returns a node's wall clock, or `None` if it cannot be manipulated or the node was removed.
    pub fn clock(&mut self, node: u64) -> Option<&mut Clock> {
        self.clocks.get_mut(&node).filter(|_| !self.gone.contains(&node))
    }

    /// Returns the sum of a Prometheus metric over all running nodes that respond.
    pub async fn metric(&mut self, name: &str) -> f64 {
        let mut sum = 0.0;
        for node in self.awake() {
            if let Ok(scrape) = self.world.cluster.metrics(node).await {
                sum += scrape.sum(name, "");
            }
        }
        sum
    }

    /// Returns the IDs of the members whose wall clock can be manipulated.
    pub fn with_clock(&self) -> Vec<u64> {
        self.clocks
            .keys()
            .copied()
            .filter(|id| !self.gone.contains(id))
            .collect()
    }

    /// Returns the path of a node's data directory.
    pub fn data(&self, node: u64) -> PathBuf {
        let own = self.disks.get(&node).and_then(Disk::data);
        own.unwrap_or_else(|| self.options.folder.join(format!("node-{node}")))
    }

    /// Kills a node's process with SIGKILL.
    ///
    /// # Errors
    /// Returns an error if the process cannot be killed.
    pub fn kill(&mut self, node: u64) -> Result<()> {
        self.world.cluster.kill(node)?;
        self.paused.remove(&node);
        self.look_around();
        Ok(())
    }

    /// Starts a node's process unless it is already running. Does not wait until the node is ready.
    ///
    /// # Errors
    /// Returns an error if the node is unknown, or if its clock or process cannot be set up.
    pub fn start_node(&mut self, node: u64) -> Result<()> {
        if self.world.cluster.running().contains(&node) {
            return Ok(());
        }
        if let Some(clock) = self.clocks.get_mut(&node) {
            let environment = dressed(clock)?;
            self.world.cluster.place_mut(node)?.environment.extend(environment);
        }
        self.world.cluster.start_node(node)?;
        *self.lives.entry(node).or_default() += 1;
        self.look_around();
        Ok(())
    }

    /// Shuts a node down gracefully and waits for its process to exit.
    ///
    /// # Errors
    /// Returns an error if the node cannot be stopped.
    pub async fn stop(&mut self, node: u64) -> Result<()> {
        self.world.cluster.stop(node).await?;
        self.look_around();
        Ok(())
    }

    /// Suspends a node's process with SIGSTOP.
    ///
    /// # Errors
    /// Returns an error if the node is not running or the signal cannot be sent.
    pub fn pause(&mut self, node: u64) -> Result<()> {
        self.signal(node, Signal::STOP)?;
        self.paused.insert(node);
        self.look_around();
        Ok(())
    }

    /// Resumes a suspended node with SIGCONT. Does nothing if the node is not suspended.
    ///
    /// # Errors
    /// Returns an error if the node is no longer running or the signal cannot be sent.
    pub fn resume(&mut self, node: u64) -> Result<()> {
        if self.paused.remove(&node) {
            self.signal(node, Signal::CONT)?;
            self.look_around();
        }
        Ok(())
    }

    fn signal(&self, node: u64, signal: Signal) -> Result<()> {
        let pid = self.world.cluster.pid(node).context("the node is not running")?;
        let pid = i32::try_from(pid)
            .ok()
            .and_then(Pid::from_raw)
            .context("the node's process ID is invalid")?;
        Ok(kill_process(pid, signal)?)
    }

    /// Tells the status monitor to poll only the nodes that are currently running and not suspended.
    pub fn look_around(&mut self) {
        let targets = self.awake().into_iter().filter_map(|node| {
            Some(Target {
                node,
                life: self.lives.get(&node).copied().unwrap_or(1),
                url: self.world.cluster.admin_url(node).ok()?,
            })
        });
        self.watch.set_targets(targets.collect());
    }

    /// Starts a new node with an empty data directory, adds it to the cluster, and returns its ID.
    ///
    /// # Errors
    /// Returns an error if the node does not start or the cluster does not accept it within [`WAIT_TIMEOUT`].
    pub async fn add_node(&mut self) -> Result<u64> {
        let id = self.world.cluster.ids().last().map_or(1, |last| last + 1);
        if !self.net.nodes().contains(&host(id)) {
            let added = self.net.add()?;
            ensure!(
                added == host(id),
                "the network added the host {added} instead of {}",
                host(id)
            );
            self.router.add(&self.net, added)?;
        }
        let place = place(&self.net, &self.options, id, &Disk::Plain);
        self.world.cluster.set_place(id, place);
        self.world.cluster.prepare(id)?;
        self.start_node(id)?;
        self.until("the new node is live", WAIT_TIMEOUT, async |testbed| {
            testbed.answers(id, "/livez").await
        })
        .await?;
        let body = json!({"id": id, "address": self.world.cluster.cluster_address(id)?.to_string()});
        self.operate(reqwest::Method::POST, "/v1/admin/cluster/nodes", Some(body), &[id])
            .await
            .with_context(|| format!("failed to add node {id}"))?;
        Ok(id)
    }

    /// Removes a node from the cluster permanently and kills its process.
    ///
    /// # Errors
    /// Returns an error if the cluster does not remove the node within [`WAIT_TIMEOUT`], or if the process cannot be
    /// killed.
    pub async fn remove_node(&mut self, node: u64) -> Result<()> {
        let path = format!("/v1/admin/cluster/nodes/{node}");
        self.operate(reqwest::Method::DELETE, &path, None, &[node])
            .await
            .with_context(|| format!("failed to remove node {node}"))?;
        self.kill(node)?;
        self.gone.insert(node);
        self.watch.forget(node);
        self.look_around();
        Ok(())
    }

    /// Tries the operation `act` on each running node in turn, until one attempt succeeds or [`WAIT_TIMEOUT`] passes.
    /// The nodes listed in `but` are skipped.
    async fn by_anybody<T>(&mut self, but: &[u64], act: impl AsyncFn(&LocalCluster, u64) -> Result<T>) -> Result<T> {
        let until = Instant::now() + WAIT_TIMEOUT;
        loop {
            let mut last = None;
            for id in self.awake().into_iter().filter(|id| !but.contains(id)) {
                match act(&self.world.cluster, id).await {
                    Ok(done) => return Ok(done),
                    Err(error) => last = Some(error),
                }
            }
            let last = last.unwrap_or_else(|| anyhow::anyhow!("no node is running"));
            ensure!(
                Instant::now() < until,
                "the operation did not succeed within {WAIT_TIMEOUT:?}: {last:#}"
            );
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    /// Sends an admin API request to a running node, and retries until it succeeds. `but` lists the nodes to skip.
    ///
    /// # Errors
    /// Returns an error if the request does not succeed within [`WAIT_TIMEOUT`].
    pub async fn operate(
        &mut self,
        method: reqwest::Method,
        path: &str,
        body: Option<serde_json::Value>,
        but: &[u64],
    ) -> Result<()> {
        let call = async |cluster: &LocalCluster, id| cluster.admin(id, method.clone(), path, body.as_ref()).await;
        self.by_anybody(but, call).await.map(drop)
    }

    /// Reads from the admin API of any running node, and retries until that succeeds.
    pub(crate) async fn get(&mut self, path: &str) -> Result<serde_json::Value> {
        let call = async |cluster: &LocalCluster, id| cluster.admin(id, reqwest::Method::GET, path, None).await;
        self.by_anybody(&[], call).await
    }

    /// Runs `kaiwa backup create` and returns its output.
    ///
    /// # Errors
    /// Returns an error if the backup does not succeed on any node within [`WAIT_TIMEOUT`].
    pub async fn back_up(&mut self) -> Result<String> {
        let dir = self.backup();
        let take = async |cluster: &LocalCluster, id| cluster.kaiwa(id, &["backup", "create", &dir]).await;
        self.by_anybody(&[], take).await
    }

    fn backup(&self) -> String {
        self.options.folder.join("backup").display().to_string()
    }

    /// Deletes every member's data directory and restores it from the backup. All nodes must be stopped.
    ///
    /// # Errors
    /// Returns an error if a directory cannot be deleted or `kaiwa restore` fails.
    pub async fn restore_all(&mut self) -> Result<()> {
        let members = self.members();
        let at = |id: &u64| Ok(format!("--node={id}={}", self.world.cluster.cluster_address(*id)?));
        let nodes: Vec<String> = members.iter().map(at).collect::<Result<_>>()?;
        for id in members {
            std::fs::remove_dir_all(self.data(id))?;
            let config = self.world.cluster.config_file(id).display().to_string();
            let (backup, mut words) = (self.backup(), vec!["restore"]);
            words.extend([backup.as_str(), "--config", &config]);
            words.extend(nodes.iter().map(String::as_str));
            self.world.cluster.kaiwa(id, &words).await?;
        }
        // The logs continued after the backup, if only to record it in the backup history.
        for (shard, last_index) in self.backed_up_indexes()? {
            self.watch.rewind(shard, last_index);
        }
        Ok(())
    }

    /// Returns each shard's last log index in the backup, whose files are named `shard-SHARD/INDEX.backup`.
    fn backed_up_indexes(&self) -> Result<Vec<(u32, u64)>> {
        let mut found = Vec::new();
        for directory in std::fs::read_dir(self.backup())?.flatten() {
            if let Some(shard) = directory.file_name().to_string_lossy().strip_prefix("shard-") {
                let files = std::fs::read_dir(directory.path())?.flatten();
                let indexes = files.filter_map(|file| file.file_name().to_str()?.strip_suffix(".backup")?.parse().ok());
                found.push((shard.parse()?, indexes.max().context("a shard has no backup file")?));
            }
        }
        Ok(found)
    }

    /// Returns whether a GET request for `path` on a node's admin API succeeds within one second.
    pub async fn answers(&self, node: u64, path: &str) -> bool {
        let call = self.world.cluster.admin(node, reqwest::Method::GET, path, None);
        matches!(tokio::time::timeout(Duration::from_secs(1), call).await, Ok(Ok(_)))
    }

    /// Returns whether a node's `/readyz` probe succeeds.
    pub async fn is_ready(&self, node: u64) -> bool {
        self.answers(node, "/readyz").await
    }

    /// Polls the predicate `is_so` until it returns `true`, and returns the elapsed time. `what` describes the
    /// condition for the error message.
    ///
    /// # Errors
    /// Returns an error if the condition is not met before the timeout `within` expires.
    pub async fn until(
        &mut self,
        what: &str,
        within: Duration,
        is_so: impl AsyncFn(&mut Self) -> bool,
    ) -> Result<Duration> {
        let began = Instant::now();
        while !is_so(self).await {
            ensure!(
                began.elapsed() < within,
                "timed out after {within:?} waiting until {what}"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        Ok(began.elapsed())
    }

    /// Restores the cluster to health. Removes all network faults, resumes or restarts every node, and waits until all
    /// nodes are ready.
    ///
    /// # Errors
    /// Returns an error if the network cannot be healed, or if a node fails to start, exits, or is not ready within
    /// [`WAIT_TIMEOUT`].
    pub async fn make_whole(&mut self) -> Result<()> {
        self.net.heal()?;
        self.router.heal_all()?;
        for node in self.paused.clone() {
            self.resume(node)?;
        }
        for node in self.members() {
            self.start_node(node)?;
        }
        for node in self.members() {
            let ready = async |testbed: &mut Self| {
                testbed.is_ready(node).await || !testbed.world.cluster.running().contains(&node)
            };
            self.until(&format!("node {node} is ready"), WAIT_TIMEOUT, ready)
                .await?;
            ensure!(
                self.world.cluster.running().contains(&node),
                "node {node} exited unexpectedly; its log ends with:\n{}",
                self.world.cluster.log_tail(node)
            );
        }
        Ok(())
    }
}

/// Returns the environment variables that make a process use `clock`.
fn dressed(clock: &mut Clock) -> Result<BTreeMap<String, OsString>> {
    let mut command = std::process::Command::new("env");
    clock.dress(&mut command)?;
    let set = command
        .get_envs()
        .filter_map(|(name, value)| Some((name.to_str()?.to_owned(), value?.to_owned())));
    Ok(set.collect())
}

fn make_disk(options: &TestbedOptions, id: u64, kind: DiskKind) -> Result<Disk> {
    let point = options.folder.join(format!("disk-{id}"));
    Ok(match kind {
        DiskKind::Plain => Disk::Plain,
        DiskKind::Loop(file_system) => {
            std::fs::create_dir_all(&point)?;
            Disk::Loop(LoopDisk::create(file_system, DISK_BYTES, &point)?)
        }
        DiskKind::Faulty => {
            let underneath = options.folder.join(format!("underneath-{id}"));
            Disk::Faulty(FaultyFs::mount(&underneath, &point, FaultyOptions::default())?)
        }
    })
}

fn place(net: &Net, options: &TestbedOptions, id: u64, disk: &Disk) -> NodeSetup {
    let mut launcher = net.command_in(host(id), "env");
    launcher.arg("--");
    let words = std::iter::once(launcher.get_program()).chain(launcher.get_args());
    let mut environment: BTreeMap<String, OsString> = BTreeMap::new();
    // Use low thresholds, so that a short run takes snapshots, purges logs and transfers snapshots.
    for (setting, value) in [("SNAPSHOT_ENTRIES", "300"), ("RETAINED_LOG_ENTRIES", "100")] {
        environment.insert(format!("KAIWA_CLUSTER__{setting}"), value.into());
    }
    if options.archive.is_some() {
        environment.insert(
            "KAIWA_CLUSTER__ERASURE_DEADLINE_S".into(),
            archive::ERASURE_DEADLINE_S.into(),
        );
    }
    if let Some(failpoints) = &options.failpoints {
        environment.insert("FAILPOINTS".into(), failpoints.into());
    }
    NodeSetup {
        address: host(id).address().into(),
        data: disk.data(),
        launcher: words.map(OsString::from).collect(),
        environment,
    }
}
