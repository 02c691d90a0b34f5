//! Bit flips in the files of a stopped node.
//!
//! The node must either detect the corruption and exit, or quarantine the file and rebuild it. A node that exits is
//! replaced with a new one. A node with a corrupt Raft log must always be replaced.

use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::lab::disk::damage::{self, Target};
use crate::testbed::{Disk, SHARD, Testbed, WAIT_TIMEOUT};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "rot-log",
        about: "a bit flips in the Raft log of a stopped node, which is then replaced",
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

/// The time within which a node with a corrupt file must either exit or become ready.
const NOTICES_WITHIN: Duration = Duration::from_secs(60);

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
        testbed.start_node(node)?;
        // The node must either report the corruption and exit, or become ready.
        let decided = async |testbed: &mut Testbed| testbed.is_ready(node).await || !testbed.awake().contains(&node);
        testbed
            .until("the corrupted node exits or is ready", NOTICES_WITHIN, decided)
            .await?;
        testbed.distrust.looked += 1;
        if testbed.awake().contains(&node) {
            let in_log = matches!(self.target, Target::LogRecords { .. });
            if in_log {
                testbed
                    .distrust
                    .violations
                    .push(format!("node {node} is running with a corrupt log"));
            }
            return Ok(FaultEffect::new(
                1,
                "file corrupted; the node quarantined it or was not affected",
            ));
        }
        let log_tail = testbed.world.cluster.log_tail(node);
        ensure!(
            log_tail.contains("damaged") || log_tail.contains("remove this node"),
            "node {node} exited without reporting corrupt files; its log ends with:\n{log_tail}"
        );
        // Replace the node with one that has a new ID and an empty disk.
        let added = testbed.add_node().await?;
        testbed.remove_node(node).await?;
        *testbed.disk(node) = Disk::Plain;
        let ready = async |testbed: &mut Testbed| testbed.is_ready(added).await;
        testbed.until("the new node is ready", WAIT_TIMEOUT, ready).await?;
        Ok(FaultEffect::new(
            1,
            format!("file corrupted; node {node} exited and was replaced by node {added}"),
        ))
    }
}
