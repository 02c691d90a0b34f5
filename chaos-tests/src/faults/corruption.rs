//! Bit flips in the files of a stopped node.
//!
//! The node must start under the same ID and repair itself. Some flips are in unused space, but one in the Raft log
//! must always be noticed. `drills/repair` covers every kind of file and of damage, without load.

use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::lab::disk::damage::{self, Target};
use crate::testbed::{SHARD, Testbed, WAIT_TIMEOUT};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "rot-log",
        about: "a bit flips in the Raft log of a stopped node",
        holds: "AHK",
        takes: Impact::Node,
        lasts_ms: (200, 1500),
        alone: true,
        make: || Box::new(Corruption::of(Target::LogRecords { shard: SHARD })),
    },
    Kind {
        name: "rot-snapshot",
        about: "a bit flips in the newest snapshot of a stopped node",
        holds: "AHK",
        takes: Impact::Node,
        lasts_ms: (200, 1500),
        alone: true,
        make: || Box::new(Corruption::of(Target::Snapshot { shard: SHARD })),
    },
    Kind {
        name: "rot-rows",
        about: "a bit flips in the row store of a stopped node",
        holds: "AHK",
        takes: Impact::Node,
        lasts_ms: (200, 1500),
        alone: true,
        make: || Box::new(Corruption::of(Target::Rows)),
    },
    Kind {
        name: "rot-journal",
        about: "a bit flips in the row store's journal on a stopped node",
        holds: "AHK",
        takes: Impact::Node,
        lasts_ms: (200, 1500),
        alone: true,
        make: || Box::new(Corruption::of(Target::RowJournal)),
    },
];

/// The time within which a node with a corrupt file must be ready and vote again.
const REPAIRS_WITHIN: Duration = Duration::from_secs(60);
const REPAIRS: &str = "kaiwa_storage_repairs_total";

struct Corruption {
    target: Target,
    node: Option<u64>,
}

impl Corruption {
    const fn of(target: Target) -> Self {
        Self { target, node: None }
    }
}

#[async_trait(?Send)]
impl Fault for Corruption {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let awake = testbed.awake();
        if awake.len() < testbed.members().len() {
            return Ok(None);
        }
        let Some(node) = any(&awake, dice) else { return Ok(None) };
        if matches!(self.target, Target::Snapshot { .. }) {
            let has_snapshot = async |testbed: &mut Testbed| {
                let status = testbed.world.cluster.status(node).await;
                status.is_ok_and(|status| status.replica(SHARD).is_some_and(|shard| shard.snapshot_index > 0))
            };
            testbed
                .until("the node has a snapshot", WAIT_TIMEOUT, has_snapshot)
                .await?;
        }
        testbed.kill(node)?;
        self.node = Some(node);
        testbed.distrust.was_corrupted = true;
        match damage::flip_bit(&testbed.data(node), self.target, dice.random()) {
            Ok(done) => Ok(Some(format!(
                "node {node}: {}, byte {}: {:02x?} became {:02x?}",
                done.path.display(),
                done.offset,
                done.before,
                done.after
            ))),
            Err(error) => {
                tracing::info!("found no file to corrupt: {error:#}");
                testbed.start_node(node)?;
                self.node = None;
                Ok(None)
            }
        }
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let Some(node) = self.node else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        // A node that finds the damage only after it has started may exit once, for its supervisor to restart it.
        for _ in 0..2 {
            // A replica that discards its log also forgets its term.
            testbed.watch.forget(node);
            testbed.start_node(node)?;
            let is_settled =
                async |testbed: &mut Testbed| is_repaired(testbed, node).await || !testbed.awake().contains(&node);
            testbed
                .until("the corrupted node is repaired", REPAIRS_WITHIN, is_settled)
                .await?;
            if testbed.awake().contains(&node) {
                break;
            }
        }
        ensure!(
            testbed.awake().contains(&node),
            "node {node} exited instead of repairing itself; its log ends with:\n{}",
            testbed.world.cluster.log_tail(node)
        );
        let metrics = testbed.world.cluster.metrics(node).await?;
        testbed.distrust.looked += 1;
        if matches!(self.target, Target::LogRecords { .. }) && metrics.sum(REPAIRS, "part=\"log\"") < 1.0 {
            let violation = format!("node {node} is running with a corrupt log");
            testbed.distrust.violations.push(violation);
        }
        let repairs = metrics.sum(REPAIRS, "");
        Ok(FaultEffect::new(
            1,
            format!("file corrupted; node {node} counted {repairs} repairs"),
        ))
    }
}

/// Returns whether `node` is ready, and none of its replicas is being repaired.
async fn is_repaired(testbed: &Testbed, node: u64) -> bool {
    if !testbed.is_ready(node).await {
        return false;
    }
    let metrics = testbed.world.cluster.metrics(node).await;
    metrics.is_ok_and(|metrics| metrics.sum("kaiwa_raft_replica_repairing", "") < 1.0)
}
