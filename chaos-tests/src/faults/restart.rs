//! Rolling restarts and rolling upgrades.

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use reqwest::Method;
use routing::command::VERSION;
use serde_json::json;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::testbed::{Testbed, WAIT_TIMEOUT};

/// The failpoint that makes a node simulate the next release of kaiwa (see `node/core/runtime/src/next_format.rs`).
const NEXT_BUILD: &str = "format::next_build=return";
/// The Raft log format version that only the simulated next release can read.
const NEXT_VERSION: u16 = VERSION + 1;
const VERSION_PATH: &str = "/v1/admin/cluster/version";
pub(super) const UPGRADE: &str = "upgrade-rolling";

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "restart-rolling",
        about: "each node in turn is drained, stopped and restarted",
        holds: "ACDEFGHIMN",
        takes: Impact::Nothing,
        lasts_ms: (50, 200),
        alone: true,
        make: || Box::new(Rolling { restarted: 0 }),
    },
    Kind {
        name: UPGRADE,
        about: "every node is upgraded to the next build, rolled back and upgraded again; the next version is enabled; \
                then one node runs the previous build, stops, and resumes with the next build",
        holds: "ABCDEFGHMN",
        takes: Impact::Nothing,
        lasts_ms: (50, 200),
        alone: true,
        make: || Box::new(Upgrade { replaced: 0 }),
    },
];

struct Rolling {
    restarted: u64,
}

#[async_trait(?Send)]
impl Fault for Rolling {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        for node in testbed.members() {
            restart(testbed, node).await?;
            self.restarted += 1;
        }
        Ok(Some(format!("restarted {} nodes with the same build", self.restarted)))
    }

    async fn heal(&mut self, _: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        Ok(FaultEffect::new(self.restarted, "nodes restarted"))
    }
}

async fn restart(testbed: &mut Testbed, node: u64) -> Result<()> {
    testbed.stop(node).await?;
    testbed.start_node(node)?;
    let ready = async |testbed: &mut Testbed| testbed.is_ready(node).await;
    testbed
        .until(&format!("node {node} is ready again"), WAIT_TIMEOUT, ready)
        .await?;
    Ok(())
}

struct Upgrade {
    replaced: u64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Build {
    Current,
    Next,
}

#[async_trait(?Send)]
impl Fault for Upgrade {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let members = testbed.members();
        let mut report = String::new();
        // Finalization cannot be undone, so later injections only repeat the last step.
        if !is_finalized(testbed).await {
            for build in [Build::Next, Build::Current, Build::Next] {
                for (done, &node) in members.iter().enumerate() {
                    self.replace(testbed, node, build).await?;
                    if done + 1 < members.len() {
                        finalization_is_refused(testbed, node).await?;
                    }
                }
            }
            let to = Some(json!({"to": NEXT_VERSION}));
            testbed.operate(Method::POST, VERSION_PATH, to, &[]).await?;
            let finalized = async |testbed: &mut Testbed| is_finalized(testbed).await;
            testbed
                .until("the next version is enabled", WAIT_TIMEOUT, finalized)
                .await?;
            serves(testbed).await?;
            report = format!("upgraded, rolled back, upgraded again, and enabled version {NEXT_VERSION}; ");
        }
        let node = any(&members, dice).context("the cluster has no members")?;
        outdated_node_stops(testbed, node).await?;
        self.replace(testbed, node, Build::Next).await?;
        Ok(Some(format!(
            "{report}node {node} stopped with the previous build and resumed with the next"
        )))
    }

    async fn heal(&mut self, _: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        Ok(FaultEffect::new(self.replaced, "nodes replaced"))
    }
}

impl Upgrade {
    /// Restarts a node with the given build of kaiwa, and waits until the cluster serves clients again.
    async fn replace(&mut self, testbed: &mut Testbed, node: u64, build: Build) -> Result<()> {
        select_build(testbed, node, build)?;
        restart(testbed, node).await?;
        self.replaced += 1;
        serves(testbed).await
    }
}

/// Selects the build for the node's next start, and keeps the run's other failpoints.
fn select_build(testbed: &mut Testbed, node: u64, build: Build) -> Result<()> {
    let mut failpoints: Vec<&str> = testbed.options.failpoints.as_deref().into_iter().collect();
    if build == Build::Next {
        failpoints.push(NEXT_BUILD);
    }
    let failpoints = failpoints.join(";").into();
    let place = testbed.world.cluster.place_mut(node)?;
    place.environment.insert("FAILPOINTS".to_owned(), failpoints);
    Ok(())
}

/// Waits for the next acknowledgment to any client, which shows that the cluster is accepting writes.
async fn serves(testbed: &mut Testbed) -> Result<()> {
    let before = testbed.clients.acknowledged().await;
    let served = async |testbed: &mut Testbed| testbed.clients.acknowledged().await > before;
    testbed
        .until("clients are served", WAIT_TIMEOUT, served)
        .await
        .map(drop)
}

/// Returns whether the upgrade is finalized, that is, every replica on every node has enabled the next log format
/// version.
async fn is_finalized(testbed: &Testbed) -> bool {
    for node in testbed.members() {
        let status = testbed.world.cluster.status(node).await;
        if !status.is_ok_and(|status| status.shards.iter().all(|shard| shard.version == NEXT_VERSION)) {
            return false;
        }
    }
    true
}

/// Checks that the cluster refuses to enable the next log format version while its nodes run different builds.
async fn finalization_is_refused(testbed: &mut Testbed, node: u64) -> Result<()> {
    let (cluster, to) = (&testbed.world.cluster, json!({"to": NEXT_VERSION}));
    let answer = cluster.admin(node, Method::POST, VERSION_PATH, Some(&to)).await;
    ensure!(
        answer.is_err(),
        "version {NEXT_VERSION} was enabled while a node ran the previous build"
    );
    Ok(())
}

/// Checks that an outdated node cannot run after an upgrade is finalized. When the node starts with the previous build,
/// all its replicas must stop and report the required log format version.
async fn outdated_node_stops(testbed: &mut Testbed, node: u64) -> Result<()> {
    select_build(testbed, node, Build::Current)?;
    testbed.stop(node).await?;
    testbed.start_node(node)?;
    let advice = format!("run a build that supports version {NEXT_VERSION}");
    let stopped = async |testbed: &mut Testbed| {
        let status = testbed.world.cluster.status(node).await;
        let shards = status.map(|status| status.shards).unwrap_or_default();
        let mut reasons = shards.iter().map(|shard| shard.closed.as_deref().unwrap_or_default());
        !shards.is_empty() && reasons.all(|reason| reason.contains(&advice))
    };
    let what = format!("the replicas of node {node} stop and report `{advice}`");
    testbed.until(&what, WAIT_TIMEOUT, stopped).await?;
    let unready = async |testbed: &mut Testbed| !testbed.is_ready(node).await;
    let what = format!("node {node} reports that it is not ready");
    testbed.until(&what, WAIT_TIMEOUT, unready).await?;
    serves(testbed).await
}
