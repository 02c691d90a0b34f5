//! A test cluster on the loopback interface, with real storage and transport and a simple state machine.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::codec::CodecError;
use cluster::config::{Config, RaftTimeouts};
use cluster::environment::Environment;
use cluster::error::{MembershipError, ProposeError, StartError};
use cluster::shards::{Lane, Proposed, Service, Shards};
use cluster::state_machine::{
    Applied, Batch, Row, ShardId, SnapshotWriter, StateMachine, StateMachineFactory, Validator,
};
use cluster::status::ShardStatus;
use cluster::transport::{NodeId, PeerAddress, certificates};
use futures::future::BoxFuture;
use parking_lot::Mutex;

pub(crate) use crate::node_config::config;

pub(crate) const DEADLINE: Duration = Duration::from_secs(60);

/// Timeouts for tests that assert who leads. With the defaults, a stall of 300 ms on a busy machine causes an election.
pub(crate) const LONG_TIMEOUTS: RaftTimeouts = RaftTimeouts {
    heartbeat_ms: 100,
    election_min_ms: 2_000,
    election_max_ms: 2_500,
};

/// A state machine that stores the set of applied commands and an order-dependent digest, and writes one row per
/// command.
#[derive(Default)]
pub(crate) struct Ledger {
    seen: BTreeSet<Vec<u8>>,
    digest: u64,
    at_ms: u64,
    spoil: Arc<Mutex<Option<Spoil>>>,
    lacks_new_commands: bool,
}

/// Simulates decoding a test command, and returns the minimum log format version that it needs. The command `garbage`
/// never decodes. Commands that start with `new` fail if `lacks_new_commands` is set.
fn decode(command: &[u8], lacks_new_commands: bool) -> Result<u16, CodecError> {
    if command == b"garbage" || (lacks_new_commands && command.starts_with(b"new")) {
        return Err(CodecError::Malformed("unknown command".to_owned()));
    }
    Ok(if command == b"needs version 2" { 2 } else { 1 })
}

/// A fault, such as memory corruption, that a replica's state machine simulates when it applies its next batch of
/// commands.
#[derive(Clone, Copy)]
pub(crate) enum Spoil {
    /// Corrupts the digest that the state machine reports.
    Digest,
    /// Corrupts the state without changing the reported digest.
    StoredState,
    /// Makes the state machine panic.
    Panics,
}

impl StateMachine for Ledger {
    fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError> {
        for command in batch.commands {
            decode(command, self.lacks_new_commands)?;
        }
        assert!(batch.at_ms >= self.at_ms, "log timestamps went backward");
        self.at_ms = batch.at_ms;
        match self.spoil.lock().take() {
            Some(Spoil::Digest) => self.digest ^= 1,
            Some(Spoil::StoredState) => _ = self.seen.insert(b"never said".to_vec()),
            Some(Spoil::Panics) => panic!("panic injected by a test"),
            None => {}
        }
        let mut applied = Applied::default();
        for command in batch.commands {
            self.seen.insert(command.to_vec());
            for &byte in command.iter().chain(&batch.index.to_le_bytes()) {
                self.digest = (self.digest ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
            }
            applied.replies.push(Bytes::from(self.seen.len().to_string()));
            let value = Some(Bytes::from(batch.index.to_string()));
            applied.rows.push(Row {
                table: 1,
                key: command.to_vec(),
                value,
            });
        }
        Ok(applied)
    }

    fn validator(&self) -> Validator {
        let lacks_new_commands = self.lacks_new_commands;
        Arc::new(move |command| decode(command, lacks_new_commands))
    }

    fn digest(&self) -> u64 {
        self.digest
    }

    fn snapshot(&mut self) -> SnapshotWriter {
        let (seen, digest, at_ms) = (self.seen.clone(), self.digest, self.at_ms);
        Box::new(move |out| {
            out.write_all(&digest.to_le_bytes())?;
            out.write_all(&at_ms.to_le_bytes())?;
            for command in &seen {
                out.write_all(&(command.len() as u32).to_le_bytes())?;
                out.write_all(command)?;
            }
            Ok(())
        })
    }

    fn restore(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let mut bytes = Vec::new();
        from.read_to_end(&mut bytes)?;
        let mut rest = &bytes[16..];
        self.digest = u64::from_le_bytes(bytes[..8].try_into().unwrap());
        self.at_ms = u64::from_le_bytes(bytes[8..16].try_into().unwrap());
        self.seen.clear();
        while !rest.is_empty() {
            let length = u32::from_le_bytes(rest[..4].try_into().unwrap()) as usize;
            decode(&rest[4..4 + length], self.lacks_new_commands).map_err(io::Error::other)?;
            self.seen.insert(rest[4..4 + length].to_vec());
            rest = &rest[4 + length..];
        }
        Ok(())
    }
}

/// A service that replies to every call with the caller's node ID, the frame kind and the body.
pub(crate) struct Echo;

impl Service for Echo {
    fn call(&self, from: NodeId, kind: u16, body: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move { Bytes::from(format!("{from}:{kind}:{}", String::from_utf8_lossy(&body))) })
    }

    fn deliver(&self, _from: NodeId, _kind: u16, _body: Bytes) {}
}

pub(crate) fn free_address() -> SocketAddr {
    cluster::ports::reserve().unwrap()
}

pub(crate) struct Node {
    pub config: Config,
    pub shards: Option<Shards>,
    /// A fault to inject once, when this node next applies a batch of commands. It never affects the metadata shard
    /// (shard 0).
    pub spoil: Arc<Mutex<Option<Spoil>>>,
    /// Whether the node simulates an older build that cannot decode commands starting with `new`. Takes effect at the
    /// next start.
    pub lacks_new_commands: bool,
}

impl Node {
    fn factory(&self) -> StateMachineFactory {
        let (spoil, lacks_new_commands) = (self.spoil.clone(), self.lacks_new_commands);
        Arc::new(move |shard| {
            let spoil = if shard == ShardId(0) {
                Arc::default()
            } else {
                spoil.clone()
            };
            Box::new(Ledger {
                spoil,
                lacks_new_commands,
                ..Ledger::default()
            }) as Box<dyn StateMachine>
        })
    }
}

pub(crate) struct Cluster {
    pub nodes: BTreeMap<u64, Node>,
    _data: tempfile::TempDir,
    root: std::path::PathBuf,
    change: Box<dyn Fn(&mut Config) + Send + Sync>,
    with_tls: bool,
}

impl Cluster {
    /// Starts a three-node cluster with `shard_count` shards in addition to the metadata shard.
    pub(crate) async fn start(shard_count: u32, snapshot_entries: u64) -> Self {
        Self::start_changed(shard_count, move |config| config.snapshot_entries = snapshot_entries).await
    }

    /// Starts a three-node cluster, applying `change` to each node's configuration first.
    pub(crate) async fn start_changed(shard_count: u32, change: impl Fn(&mut Config) + Send + Sync + 'static) -> Self {
        Self::start_with(shard_count, Box::new(change), false).await
    }

    /// Starts a three-node cluster with [`LONG_TIMEOUTS`].
    pub(crate) async fn start_with_stable_leaders(shard_count: u32) -> Self {
        Self::start_changed(shard_count, |config| config.raft = LONG_TIMEOUTS).await
    }

    /// Starts a three-node cluster that uses mutual TLS with a newly generated CA.
    pub(crate) async fn start_with_tls(shard_count: u32) -> Self {
        Self::start_with(shard_count, Box::new(|_| {}), true).await
    }

    async fn start_with(shard_count: u32, change: Box<dyn Fn(&mut Config) + Send + Sync>, with_tls: bool) -> Self {
        init_tracing();
        let data = tempfile::tempdir().unwrap();
        let root = data.path().to_owned();
        let mut cluster = Self {
            nodes: BTreeMap::new(),
            _data: data,
            root,
            change,
            with_tls,
        };
        if with_tls {
            certificates::make_authority(&cluster.root.join("certs")).unwrap();
        }
        for node in 1..=3 {
            cluster.add_config(node);
            cluster.open(node).await;
        }
        let addresses = cluster.addresses();
        cluster.shards(1).init(addresses, shard_count).await.unwrap();
        cluster
    }

    pub(crate) fn add_config(&mut self, node: u64) {
        let address = free_address();
        let mut config = Config {
            tls: self.with_tls.then(|| {
                let addresses = [address.ip().to_string()];
                certificates::issue_node(&self.root.join("certs"), NodeId(node), &addresses).unwrap()
            }),
            retained_log_entries: 10,
            ..config(node, &self.root, address)
        };
        (self.change)(&mut config);
        let (shards, spoil) = (None, Arc::default());
        self.nodes.insert(
            node,
            Node {
                config,
                shards,
                spoil,
                lacks_new_commands: false,
            },
        );
    }

    pub(crate) fn addresses(&self) -> BTreeMap<NodeId, PeerAddress> {
        let nodes = self.nodes.iter();
        nodes
            .map(|(&id, node)| (NodeId(id), node.config.advertise.clone()))
            .collect()
    }

    pub(crate) async fn open(&mut self, node: u64) {
        self.try_open(node).await.unwrap();
    }

    pub(crate) async fn try_open(&mut self, node: u64) -> Result<(), StartError> {
        let node = self.nodes.get_mut(&node).unwrap();
        node.shards = Some(Shards::start(node.config.clone(), node.factory(), Arc::new(Echo)).await?);
        Ok(())
    }

    /// Starts a node, applying `change` to its storage and network environment first.
    pub(crate) async fn open_with(&mut self, node: u64, change: impl FnOnce(&mut Environment)) {
        let node = self.nodes.get_mut(&node).unwrap();
        let mut environment = Environment::open(&node.config).unwrap();
        change(&mut environment);
        let started = Shards::start_in(node.config.clone(), node.factory(), Arc::new(Echo), environment).await;
        node.shards = Some(started.unwrap());
    }

    /// Restarts node 3 with `change` applied to its environment, and makes it the leader of `shard`.
    pub(crate) async fn lead_with(&mut self, shard: ShardId, change: impl FnOnce(&mut Environment)) {
        self.close(3).await;
        self.open_with(3, change).await;
        self.wait("node 3 to follow", || self.status(3, shard).leader).await;
        // A stall can cause another election at any time.
        let started = Instant::now();
        while self.leader(shard).await != 3 {
            assert!(started.elapsed() < DEADLINE, "node 3 does not keep the leadership");
            self.shards(1).transfer_leader(shard, NodeId(3)).await.unwrap();
        }
    }

    pub(crate) async fn close(&mut self, node: u64) {
        let shards = self.nodes.get_mut(&node).unwrap().shards.take().unwrap();
        shards.stop().await;
    }

    pub(crate) fn shards(&self, node: u64) -> Shards {
        self.nodes[&node].shards.clone().unwrap()
    }

    pub(crate) fn running(&self) -> Vec<u64> {
        self.nodes
            .iter()
            .filter(|(_, node)| node.shards.is_some())
            .map(|(&id, _)| id)
            .collect()
    }

    pub(crate) fn status(&self, node: u64, shard: ShardId) -> ShardStatus {
        let status = self.shards(node).status();
        status.shards.into_iter().find(|status| status.shard == shard).unwrap()
    }

    /// Waits until all running nodes agree on the leader of `shard` and that leader is ready. Returns its ID.
    pub(crate) async fn leader(&self, shard: ShardId) -> u64 {
        self.wait("a leader", || {
            let seen: BTreeSet<_> = self
                .running()
                .iter()
                .map(|&node| self.status(node, shard).leader)
                .collect();
            let leader = seen.first().copied().flatten().filter(|_| seen.len() == 1)?;
            let leadership = *self.nodes.get(&leader.0)?.shards.as_ref()?.leadership(shard)?.borrow();
            leadership.ready.then_some(leader.0)
        })
        .await
    }

    /// Proposes commands until every running node has purged its log beyond `index`, and returns those commands.
    ///
    /// A purge needs two snapshots. A slow snapshot delays the next one, so no fixed number of commands is enough.
    pub(crate) async fn propose_until_purged(&self, shard: ShardId, index: u64) -> Vec<String> {
        let (started, running) = (Instant::now(), self.running());
        let mut commands = Vec::new();
        while running
            .iter()
            .any(|&node| self.status(node, shard).purged_index <= index)
        {
            assert!(
                started.elapsed() < DEADLINE,
                "timed out waiting for entry {index} to be purged"
            );
            let command = format!("filler{}", commands.len());
            propose_surely(&self.shards(running[0]), shard, &command).await;
            commands.push(command);
        }
        commands
    }

    /// Removes `node` through the node `via`. Retries while the leader has not heard from enough voters, as happens
    /// briefly after an election.
    pub(crate) async fn remove_node(&self, via: u64, node: u64) {
        let started = Instant::now();
        loop {
            match self.shards(via).remove_node(NodeId(node)).await {
                Err(MembershipError::QuorumAtRisk { .. }) if started.elapsed() < DEADLINE => {}
                result => return result.unwrap(),
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    pub(crate) async fn wait_until(&self, what: &str, holds: impl Fn() -> bool) {
        self.wait(what, || holds().then_some(())).await;
    }

    pub(crate) async fn wait<T>(&self, what: &str, mut probe: impl FnMut() -> Option<T>) -> T {
        let started = Instant::now();
        loop {
            if let Some(found) = probe() {
                return found;
            }
            if started.elapsed() > DEADLINE {
                let all: Vec<_> = self.running().iter().map(|&node| self.shards(node).status()).collect();
                panic!("timed out waiting for {what} after {DEADLINE:?}: {all:#?}");
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    }

    /// Waits until the replicas on `nodes` report the same log index and state hash. Then asserts that each has stored
    /// every acknowledged command in `acked`.
    pub(crate) async fn assert_equal(&self, shard: ShardId, nodes: &[u64], acked: &[String]) {
        self.wait("equal replicas", || {
            let marks: BTreeSet<_> = nodes
                .iter()
                .map(|&node| self.status(node, shard))
                .map(|status| (status.digest_index, status.digest))
                .collect();
            let indexes: BTreeSet<_> = marks.iter().map(|mark| mark.0).collect();
            assert!(
                indexes.len() == marks.len(),
                "different digests at one index: {marks:?}"
            );
            (marks.len() == 1).then_some(())
        })
        .await;
        for &node in nodes {
            let rows = self.shards(node).rows();
            for command in acked {
                let row = rows.get(shard, 1, command.as_bytes()).unwrap();
                assert!(row.is_some(), "node {node} lacks the row of {command}");
            }
        }
    }
}

pub(crate) async fn propose(shards: &Shards, shard: ShardId, command: &str) -> Result<Proposed, ProposeError> {
    let command = Bytes::from(command.to_owned());
    shards
        .propose(shard, 1, Lane::Client, command, Duration::from_secs(10))
        .await
}

/// Proposes the command `c<number>` for each of `numbers`, and returns the commands once all are acknowledged.
pub(crate) async fn propose_each(shards: &Shards, shard: ShardId, numbers: std::ops::Range<u64>) -> Vec<String> {
    let commands: Vec<String> = numbers.map(|number| format!("c{number}")).collect();
    for command in &commands {
        propose_surely(shards, shard, command).await;
    }
    commands
}

/// Proposes a command, retrying on any error until [`DEADLINE`]. Retries are safe because the test state machine's
/// commands are idempotent.
pub(crate) async fn propose_surely(shards: &Shards, shard: ShardId, command: &str) -> Proposed {
    let started = Instant::now();
    loop {
        match propose(shards, shard, command).await {
            Ok(proposed) => return proposed,
            Err(error) => assert!(started.elapsed() < DEADLINE, "{command}: {error}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

pub(crate) fn init_tracing() {
    let filter = tracing_subscriber::EnvFilter::try_from_default_env();
    let filter = filter.unwrap_or_else(|_| "warn,openraft=error".into());
    let _ = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_test_writer()
        .try_init();
}
