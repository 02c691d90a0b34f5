//! Kills and partitions at each step of moving a tenant and of adding a shard, and while the balancer works.

use std::fs::File;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;
use rand::Rng;
use reqwest::Method;
use routing::ids::TenantId;
use serde_json::{Value, json};

use super::sealing::{has_logged, set_failpoint};
use super::{Fault, FaultEffect, FaultRng, Impact, Kind};
use crate::lab::net::Partition;
use crate::provider::TENANT as NEIGHBOR;
use crate::testbed::{Testbed, WAIT_TIMEOUT, host};
use crate::world::TENANT;

const SHARDS: &str = "/v1/admin/cluster/shards";
const BALANCE: &str = "/v1/admin/cluster/balance";
const PLAN: &str = "/v1/admin/cluster/balance/tenants";
/// The steps of a move that follow its commit. From these, it must complete.
const COMMITTED_STEPS: [&str; 3] = ["committed", "activated", "released"];
/// The steps that only a failed move reaches.
const ROLLBACK_STEPS: [&str; 3] = ["aborted", "resumed", "discarded"];
/// How long an operation may take to reach a step. The tenant grows throughout a run, and the balancer retries an
/// isolation only after a minute.
const STEP_TIMEOUT: Duration = Duration::from_secs(180);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

const fn kind(name: &'static str, about: &'static str, make: fn() -> Box<dyn Fault>) -> Kind {
    Kind {
        name,
        about,
        holds: "ABEFGHIMN",
        takes: Impact::Service,
        lasts_ms: (1500, 4000),
        alone: true,
        make,
    }
}

/// Defines a kill and a partition for each operation.
macro_rules! kinds {
    ($($name:literal, $when:literal, $operation:expr;)*) => {
        &[$(
            kind(concat!("kill-", $name), concat!("kill -9 ", $when), || Interruption::boxed($operation, true)),
            kind(concat!("partition-", $name), concat!("a node is cut off ", $when), || Interruption::boxed($operation, false)),
        )*]
    };
}

pub(super) const KINDS: &[Kind] = kinds! {
    "move-claimed", "after a coordinator has claimed a tenant move", Operation::Move("claimed");
    "move-begun", "after a tenant's copy has begun", Operation::Move("begun");
    "move-copied", "after a tenant is copied", Operation::Move("copied");
    "move-drained", "after a moving tenant's side effects have stopped", Operation::Move("drained");
    "move-frozen", "while a moving tenant is frozen", Operation::Move("frozen");
    "move-prepared", "just before a move is committed", Operation::Move("prepared");
    "move-committed", "just after a move is committed", Operation::Move("committed");
    "move-activated", "after the target has begun to serve a tenant", Operation::Move("activated");
    "move-released", "after the source has dropped a tenant", Operation::Move("released");
    "move-aborted", "after a move has failed", Operation::Move("aborted");
    "move-resumed", "after a rollback has unfrozen the tenant", Operation::Move("resumed");
    "move-discarded", "after a rollback has dropped the copy", Operation::Move("discarded");
    "shard-opened", "before a new shard's first election", Operation::AddShard("opened");
    "shard-founded", "before a new shard accepts tenants", Operation::AddShard("founded");
    "isolation", "while the balancer isolates a tenant", Operation::Isolate;
    "balancing", "while the balancer separates two busy tenants", Operation::Balance;
};

/// Returns whether the named fault adds a shard or moves a tenant.
pub(crate) fn is_sharding(name: &str) -> bool {
    KINDS.iter().any(|kind| kind.name == name)
}

#[derive(Clone, Copy)]
enum Operation {
    /// A move that is stopped at the failpoint `moves::STEP`.
    Move(&'static str),
    /// A new shard that is stopped at the failpoint `growth::STEP`.
    AddShard(&'static str),
    Isolate,
    Balance,
}

struct Interruption {
    operation: Operation,
    kills: bool,
    /// The shard that is added or moved to.
    target: u64,
}

impl Interruption {
    fn boxed(operation: Operation, kills: bool) -> Box<dyn Fault> {
        Box::new(Self {
            operation,
            kills,
            target: 0,
        })
    }

    /// Returns the failpoints that stop the operation, with their actions, and the message that a stopped node logs.
    fn failpoints(&self) -> (Vec<(String, &'static str)>, String) {
        let step = match self.operation {
            Operation::AddShard(step) => {
                let name = format!("growth::{step}");
                return (vec![(name.clone(), "panic")], format!("failpoint {name} panic"));
            }
            Operation::Move(step) => step,
            // An isolation must be retried after a rollback. Load would wait for too long, so its move is committed.
            Operation::Isolate => "copied",
            Operation::Balance => "committed",
        };
        let mut failpoints = vec![(format!("moves::{step}"), "return(hold)")];
        if ROLLBACK_STEPS.contains(&step) {
            failpoints.push(("moves::prepared".to_owned(), "return"));
        }
        (failpoints, "a tenant move is held at a failpoint".to_owned())
    }

    /// Chooses the target and arranges the tenants. Returns `false` if a cooldown rules the operation out.
    async fn prepare(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<bool> {
        let count = testbed.get(SHARDS).await?["count"].as_u64().context("no shard count")?;
        // The test cluster starts with one tenant shard, and a move needs a second.
        let count = count.max(2);
        request_shards(testbed, count).await?;
        wait_for_shards(testbed, count).await?;
        let source = shard_of(testbed, TENANT).await?;
        self.target = (source + dice.random_range(0..count - 1)) % count + 1;
        match self.operation {
            Operation::Move(_) => {}
            Operation::AddShard(_) => self.target = count + 1,
            Operation::Balance if placement(testbed, TENANT).await?["cooldown_s"] != 0 => return Ok(false),
            Operation::Isolate | Operation::Balance => {
                // The pin leaves the balancer only the tenant whose clients are checked most closely.
                set_mode(testbed, NEIGHBOR, "pinned").await?;
                complete_move(testbed, NEIGHBOR, source).await?;
            }
        }
        Ok(true)
    }

    async fn start(&self, testbed: &mut Testbed) -> Result<()> {
        match self.operation {
            Operation::Move(_) => start_move(testbed, TENANT, self.target).await,
            Operation::AddShard(_) => request_shards(testbed, self.target).await,
            Operation::Isolate => set_mode(testbed, TENANT, "isolated").await,
            Operation::Balance => set_move_above(testbed, 1).await,
        }
    }

    /// Waits for the operation to end as it must, and describes the outcome.
    async fn finish(&self, testbed: &mut Testbed, was_reached: bool) -> Result<String> {
        match self.operation {
            Operation::Move(step) => {
                let is_completed = wait_for_move(testbed, TENANT).await?;
                let outcome = if is_completed { "completed" } else { "rolled back" };
                let impossible = if is_completed { ROLLBACK_STEPS } else { COMMITTED_STEPS };
                ensure!(
                    !was_reached || !impossible.contains(&step),
                    "the move was {outcome} after the step `{step}`"
                );
                Ok(format!("the move was {outcome}"))
            }
            Operation::AddShard(_) => {
                wait_for_shards(testbed, self.target).await?;
                complete_move(testbed, TENANT, self.target).await?;
                Ok(format!("the tenant is on the new shard {}", self.target))
            }
            Operation::Isolate | Operation::Balance => {
                let shared = shard_of(testbed, NEIGHBOR).await?;
                let has_left = async |testbed: &mut Testbed| {
                    let last = testbed.get(&move_path(TENANT)).await;
                    last.is_ok_and(|last| last["phase"] == "completed" && last["from"] == shared)
                };
                testbed
                    .until("the balancer moves the tenant", STEP_TIMEOUT, has_left)
                    .await?;
                set_move_above(testbed, 0).await?;
                set_mode(testbed, TENANT, "auto").await?;
                Ok("the balancer moved the tenant".to_owned())
            }
        }
    }

    /// Mostly hits `stopped`, the node that runs the step. Otherwise hits the leader of shard 0 or of the target, or
    /// kills all nodes.
    async fn interrupt(&self, testbed: &mut Testbed, stopped: u64, draw: u32) -> Result<String> {
        let node = match draw {
            0 => testbed.world.leader_of(0).await?,
            1 if matches!(self.operation, Operation::Move(_)) => testbed.world.leader_of(self.target as u32).await?,
            _ => stopped,
        };
        if !self.kills {
            let members: Vec<_> = testbed.members().into_iter().map(host).collect();
            testbed.net.partition_among(&Partition::Lonely(host(node)), &members)?;
            return Ok(format!("node {stopped} reached the step; cut off node {node}"));
        }
        let victims = if draw == 2 { testbed.awake() } else { vec![node] };
        for victim in &victims {
            testbed.kill(*victim)?;
        }
        Ok(format!("node {stopped} reached the step; killed {victims:?}"))
    }
}

#[async_trait(?Send)]
impl Fault for Interruption {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let draw = dice.random_range(0..6);
        if !self.prepare(testbed, dice).await? {
            return Ok(None);
        }
        let mut logs = Vec::new();
        for node in testbed.awake() {
            let log = File::open(testbed.world.cluster.log_file(node))?;
            logs.push((node, log.metadata()?.len(), log));
        }
        let (failpoints, message) = self.failpoints();
        for (name, action) in &failpoints {
            set_failpoint(testbed, name, action).await?;
        }
        self.start(testbed).await?;
        let stopped = || logs.iter().find(|(_, start, log)| has_logged((log, *start), &message));
        let is_stopped = async |testbed: &mut Testbed| {
            if stopped().is_some() {
                return true;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            // On a busy machine, an election can roll the move back before it reaches the step.
            if matches!(self.operation, Operation::Move(_))
                && testbed
                    .get(&move_path(TENANT))
                    .await
                    .is_ok_and(|last| last["phase"] == "rolled_back")
                && stopped().is_none()
            {
                // The next round tries again.
                let _ = self.start(testbed).await;
            }
            false
        };
        // After a timeout the fault has no target, and the run tries it again.
        let _ = testbed.until(&message, STEP_TIMEOUT, is_stopped).await;
        let what = match stopped() {
            Some((node, ..)) => Some(self.interrupt(testbed, *node, draw).await?),
            None => None,
        };
        for (name, _) in &failpoints {
            set_failpoint(testbed, name, "off").await?;
        }
        if what.is_none() {
            self.finish(testbed, false).await?;
        }
        Ok(what)
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        testbed.make_whole().await?;
        let outcome = self.finish(testbed, true).await?;
        Ok(FaultEffect::new(1, format!("step interrupted; {outcome}")))
    }
}

async fn request_shards(testbed: &mut Testbed, count: u64) -> Result<()> {
    let body = json!({ "count": count });
    testbed.operate(Method::PUT, SHARDS, Some(body), &[]).await
}

async fn wait_for_shards(testbed: &mut Testbed, count: u64) -> Result<()> {
    let is_ready = async |testbed: &mut Testbed| testbed.get(SHARDS).await.is_ok_and(|shards| shards["count"] == count);
    testbed.until("the new shard is ready", WAIT_TIMEOUT, is_ready).await?;
    Ok(())
}

async fn placement(testbed: &mut Testbed, tenant: TenantId) -> Result<Value> {
    let (plan, id) = (testbed.get(PLAN).await?, tenant.to_string());
    let mut tenants = plan["tenants"].as_array().into_iter().flatten();
    tenants
        .find(|one| one["tenant"] == id)
        .cloned()
        .context("the tenant is missing")
}

async fn shard_of(testbed: &mut Testbed, tenant: TenantId) -> Result<u64> {
    placement(testbed, tenant).await?["shard"]
        .as_u64()
        .context("the tenant has no shard")
}

async fn set_mode(testbed: &mut Testbed, tenant: TenantId, mode: &str) -> Result<()> {
    let (path, body) = (format!("/v1/admin/tenants/{tenant}/placement"), json!({ "mode": mode }));
    testbed.operate(Method::PUT, &path, Some(body), &[]).await
}

async fn set_move_above(testbed: &mut Testbed, rate: u32) -> Result<()> {
    let body = json!({ "move_above": rate });
    testbed.operate(Method::PATCH, BALANCE, Some(body), &[]).await
}

fn move_path(tenant: TenantId) -> String {
    format!("/v1/admin/tenants/{tenant}/move")
}

async fn start_move(testbed: &mut Testbed, tenant: TenantId, shard: u64) -> Result<()> {
    let body = json!({ "shard": shard });
    testbed.operate(Method::POST, &move_path(tenant), Some(body), &[]).await
}

/// Waits until the tenant's move has finished, and returns whether it completed.
async fn wait_for_move(testbed: &mut Testbed, tenant: TenantId) -> Result<bool> {
    let path = move_path(tenant);
    let is_finished = async |testbed: &mut Testbed| {
        testbed
            .get(&path)
            .await
            .is_ok_and(|last| !last["finished_at_ms"].is_null())
    };
    testbed.until("the move finishes", STEP_TIMEOUT, is_finished).await?;
    Ok(testbed.get(&path).await?["phase"] == "completed")
}

/// Moves a tenant without a fault. An election can still roll a move back, so it has three attempts.
async fn complete_move(testbed: &mut Testbed, tenant: TenantId, shard: u64) -> Result<()> {
    let mut attempts = 0;
    while shard_of(testbed, tenant).await? != shard {
        attempts += 1;
        ensure!(attempts <= 3, "every move to shard {shard} was rolled back");
        start_move(testbed, tenant, shard).await?;
        wait_for_move(testbed, tenant).await?;
    }
    Ok(())
}
