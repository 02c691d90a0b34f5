//! Two sites on real disks and sockets, with more nodes than replicas per shard.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use cluster::codec::CodecError;
use cluster::config::{Config, SiteConfig, WitnessConfig};
use cluster::recovery::{diverged_dirs, force_new_cluster, set_aside_diverged};
use cluster::shards::{Lane, PlacementPolicy, Placer, Service, Shards};
use cluster::sites::witness::WitnessServer;
use cluster::sites::{PromoteOptions, SiteError, SiteRole};
use cluster::state_machine::{Applied, Batch, Row, ShardId, SnapshotWriter, StateMachine};
use cluster::transport::NodeId;
use futures::future::BoxFuture;

use crate::three_nodes::harness;

const SHARD: ShardId = ShardId(1);
const TIMEOUT: Duration = Duration::from_secs(60);
const EAST: [u64; 4] = [1, 2, 3, 4];
const WEST: [u64; 4] = [5, 6, 7, 8];

/// Stores each command as the key of a row, which makes commands safe to repeat.
struct Keys;

impl StateMachine for Keys {
    fn apply(&mut self, batch: Batch<'_>) -> Result<Applied, CodecError> {
        let row = |key: &Bytes| Row {
            table: 0,
            key: key.to_vec(),
            value: Some(key.clone()),
        };
        Ok(Applied {
            replies: batch.commands.to_vec(),
            rows: batch.commands.iter().map(row).collect(),
        })
    }

    fn digest(&self) -> u64 {
        0
    }

    fn snapshot(&mut self) -> SnapshotWriter {
        Box::new(|_| Ok(()))
    }

    fn restore(&mut self, _: &mut dyn Read) -> io::Result<()> {
        Ok(())
    }
}

impl Service for Keys {
    fn call(&self, _: NodeId, _: u16, _: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(async move { Bytes::new() })
    }

    fn deliver(&self, _: NodeId, _: u16, _: Bytes) {}
}

async fn until(what: &str, mut holds: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while !holds().await {
        assert!(Instant::now() < deadline, "timed out until {what}");
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
}

async fn start(config: &Config) -> Shards {
    set_aside_diverged(&config.data_dir, &[]).unwrap();
    let mut started = None;
    until("the data directory is released", async || {
        let result = Shards::start(config.clone(), Arc::new(|_| Box::new(Keys)), Arc::new(Keys)).await;
        started = result.inspect_err(|error| eprintln!("{error}")).ok();
        started.is_some()
    })
    .await;
    started.unwrap()
}

/// Returns the log index of the write.
async fn write(node: &Shards, key: &'static str) -> u64 {
    let mut written = None;
    until("a write succeeds", async || {
        written = node.propose(SHARD, 0, Lane::Client, key.into(), TIMEOUT).await.ok();
        written.is_some()
    })
    .await;
    written.unwrap().index
}

async fn keys(node: &Shards) -> Vec<Bytes> {
    node.read_barrier(SHARD, TIMEOUT).await.unwrap();
    let rows = node.rows().scan(SHARD, 0, &[], &[u8::MAX], 10).unwrap();
    rows.into_iter().map(|(_, key)| key).collect()
}

struct Deployment {
    configs: BTreeMap<u64, Config>,
    nodes: BTreeMap<u64, Shards>,
}

impl Deployment {
    async fn start(&mut self, site: [u64; 4]) {
        for node in site {
            self.nodes.insert(node, start(&self.configs[&node]).await);
        }
    }

    async fn stop(&mut self, site: [u64; 4]) {
        let nodes = site.map(|node| self.nodes.remove(&node).unwrap());
        futures::future::join_all(nodes.iter().map(Shards::stop)).await;
    }

    async fn wait_for_role(&self, site: [u64; 4], role: SiteRole) {
        let has_role = |node| self.nodes[node].site_role() == Some(role);
        until(&format!("{site:?} are {role:?}"), async || site.iter().all(has_role)).await;
    }

    /// Runs the placer until the shard has three voters in the east and three learners in the west. Returns the voters.
    async fn place(&self) -> BTreeSet<NodeId> {
        let policy = PlacementPolicy {
            replicas: 3,
            ..PlacementPolicy::default()
        };
        let mut placer = Placer::new(self.nodes[&1].clone(), TIMEOUT);
        let holders = |site: [u64; 4]| -> BTreeSet<NodeId> {
            site.into_iter()
                .filter(|node| self.nodes[node].is_here(SHARD))
                .map(NodeId)
                .collect()
        };
        until("each site has three replicas", async || {
            placer.step(&policy).await == Ok(None)
                && [EAST, WEST].map(|site| holders(site).len()) == [3, 3]
                && self.nodes[&1].voters().await.get(&SHARD) == Some(&holders(EAST))
        })
        .await;
        holders(EAST)
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "starts eight nodes: cargo xtask suite simulation"]
async fn placed_replicas_survive_a_promotion_and_lost_writes_are_set_aside() {
    let dir = tempfile::tempdir().unwrap();
    let listen = cluster::ports::reserve().unwrap();
    let witness = WitnessServer::start(NodeId(99), 2, listen, None, &dir.path().join("witness")).unwrap();
    let config = |node: u64| Config {
        site: Some(SiteConfig {
            name: if EAST.contains(&node) { "east" } else { "west" }.to_owned(),
            witness: Some(WitnessConfig {
                node: NodeId(99),
                address: witness.local_addr().into(),
                lease: Duration::from_secs(3),
            }),
        }),
        ..harness::config(node, dir.path(), harness::free_address())
    };
    let configs = (1..=8).map(|node| (node, config(node))).collect();
    let mut all = Deployment {
        configs,
        nodes: BTreeMap::new(),
    };
    all.start(EAST).await;
    all.start(WEST).await;
    let address = |node: u64| (NodeId(node), all.configs[&node].advertise.clone());
    all.nodes[&1].init(EAST.map(address).into(), 1).await.unwrap();
    for (node, address) in WEST.map(address) {
        all.nodes[&1].add_node_for_placement(node, address).await.unwrap();
    }
    let voter = all.place().await.first().unwrap().0;
    let kept = write(&all.nodes[&1], "kept").await;
    assert!(all.nodes[&1].wait_for_standby(SHARD, kept, TIMEOUT).await);

    all.stop(WEST).await;
    let lost = write(&all.nodes[&1], "lost").await;
    assert_eq!(keys(&all.nodes[&voter]).await, ["kept", "lost"]);
    all.stop(EAST).await;
    all.start(WEST).await;
    // The disaster strikes while a shard is being added, before its first election.
    for node in WEST {
        all.nodes[&node].open_shards(ShardId(2)).await.unwrap();
    }
    until("the site is connected", async || {
        // Having heard from a node does not mean that the coordinator can reach it yet.
        let options = PromoteOptions {
            dry_run: true,
            ..PromoteOptions::default()
        };
        let estimate = all.nodes[&5].promote_site(options).await;
        estimate.is_ok_and(|report| report.witnessed && report.missing_nodes.is_empty())
    })
    .await;
    let report = all.nodes[&5].promote_site(PromoteOptions::default()).await.unwrap();
    assert!((kept..lost).contains(&report.shards[&SHARD].last_index), "{report:?}");
    assert_eq!(all.nodes[&6].promote_site(PromoteOptions::default()).await, Ok(report));
    write(&all.nodes[&5], "new").await;

    all.start(EAST).await;
    all.wait_for_role(EAST, SiteRole::Fenced).await;
    until("all are marked", async || {
        all.nodes[&5].rejoin_site().await == Ok(EAST.map(NodeId).into())
    })
    .await;
    all.stop(EAST).await;
    all.start(EAST).await;
    all.wait_for_role(EAST, SiteRole::Standby).await;
    all.nodes[&5].switch_over("east").await.unwrap();
    for node in all.place().await {
        assert_eq!(keys(&all.nodes[&node.0]).await, ["kept", "new"]);
    }
    all.stop(EAST).await;
    all.stop(WEST).await;

    let [data_dir] = diverged_dirs(&all.configs[&voter].data_dir).try_into().unwrap();
    let salvage = Config {
        data_dir,
        site: None,
        ..config(voter)
    };
    force_new_cluster(&salvage).unwrap();
    let node = start(&salvage).await;
    assert_eq!(keys(&node).await, ["kept", "lost"]);
    node.stop().await;
}

/// Replicates a write from node 1 to the standby nodes 2 to 4, stops all, and deletes the shard's log on the nodes `lost`.
/// Returns the configurations of the standby nodes.
async fn standby_with_lost_logs(dir: &Path, lost: &[u64]) -> Vec<Config> {
    let config = |node: u64| Config {
        site: Some(SiteConfig {
            name: if node == 1 { "east" } else { "west" }.to_owned(),
            witness: None,
        }),
        ..harness::config(node, dir, harness::free_address())
    };
    let configs: Vec<Config> = (1..=4).map(config).collect();
    let mut nodes = Vec::new();
    for config in &configs {
        nodes.push(start(config).await);
    }
    let addresses = configs.iter().map(|config| (config.node, config.advertise.clone()));
    nodes[0].init(addresses.collect(), 1).await.unwrap();
    write(&nodes[0], "kept").await;
    for node in &nodes[1..] {
        assert_eq!(keys(node).await, ["kept"]);
    }
    futures::future::join_all(nodes.iter().map(Shards::stop)).await;
    nodes.clear();

    for config in configs.iter().filter(|config| lost.contains(&config.node.0)) {
        std::fs::remove_dir_all(config.data_dir.join("shards/1/log")).unwrap();
    }
    configs[1..].to_vec()
}

const CONFIRMED: PromoteOptions = PromoteOptions {
    confirm_down: true,
    accept_lost_logs: false,
    dry_run: false,
};

/// Checks that a promotion is refused because of the nodes `lost`, and that it closes no replica.
async fn assert_refused(nodes: &[Shards], lost: &[u64]) {
    let refusal = SiteError::LostLogs {
        shard: SHARD,
        nodes: lost.to_vec(),
    };
    let dry_run = PromoteOptions {
        dry_run: true,
        ..CONFIRMED
    };
    until("the estimate is refused", async || {
        nodes[0]
            .promote_site(dry_run)
            .await
            .is_err_and(|error| error == refusal)
    })
    .await;
    assert_eq!(nodes[0].promote_site(CONFIRMED).await, Err(refusal));
    assert!(nodes.iter().all(|node| node.site_role() != Some(SiteRole::Promoting)));
}

/// Promotes the three standby nodes, checks that each has all writes, and stops them.
async fn assert_promoted(nodes: &[Shards], options: PromoteOptions) {
    let dry_run = PromoteOptions {
        dry_run: true,
        ..options
    };
    until("the site is connected", async || {
        let estimate = nodes[0].promote_site(dry_run).await;
        estimate.is_ok_and(|report| report.nodes.len() == 3)
    })
    .await;
    nodes[0].promote_site(options).await.unwrap();
    write(&nodes[0], "new").await;
    for node in nodes {
        assert_eq!(keys(node).await, ["kept", "new"]);
    }
    futures::future::join_all(nodes.iter().map(Shards::stop)).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_that_has_lost_its_log_does_not_count_toward_a_promotion() {
    let dir = tempfile::tempdir().unwrap();
    let configs = standby_with_lost_logs(dir.path(), &[3]).await;
    let mut nodes = vec![start(&configs[0]).await, start(&configs[1]).await];
    assert_refused(&nodes, &[3]).await;
    nodes.push(start(&configs[2]).await);
    assert_promoted(&nodes, CONFIRMED).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn site_can_be_promoted_although_most_of_its_replicas_have_lost_their_logs() {
    let dir = tempfile::tempdir().unwrap();
    let configs = standby_with_lost_logs(dir.path(), &[3, 4]).await;
    let mut nodes = Vec::new();
    for config in &configs {
        nodes.push(start(config).await);
    }
    assert_refused(&nodes, &[3, 4]).await;
    let forced = PromoteOptions {
        accept_lost_logs: true,
        ..CONFIRMED
    };
    assert_promoted(&nodes, forced).await;
}
