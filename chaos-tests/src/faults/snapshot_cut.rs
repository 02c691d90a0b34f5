//! Faults that interrupt a Raft snapshot transfer. A node is made to fall so far behind that it needs a snapshot, and
//! is then killed or isolated while receiving it.

use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;

use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::lab::net::{Host, Partition};
use crate::testbed::{SHARD, Testbed, WAIT_TIMEOUT, host};

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "snapshot-cut",
    about: "a node is killed or isolated while it receives a snapshot",
    holds: "AGHI",
    takes: Impact::Node,
    lasts_ms: (500, 3000),
    alone: true,
    make: || Box::new(SnapshotCut::default()),
}];

#[derive(Default)]
struct SnapshotCut {
    node: Option<u64>,
    cut: u64,
}

impl SnapshotCut {
    /// Returns the highest log index that any running node has purged.
    async fn purged(testbed: &mut Testbed) -> u64 {
        let mut purged = 0;
        for id in testbed.awake() {
            let Ok(status) = testbed.world.cluster.status(id).await else {
                continue;
            };
            purged = purged.max(status.replica(SHARD).map_or(0, |shard| shard.purged_index));
        }
        purged
    }
}

#[async_trait(?Send)]
impl Fault for SnapshotCut {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let awake = testbed.awake();
        let Some(node) = any(&awake, dice) else { return Ok(None) };
        self.node = Some(node);
        let status = testbed.world.cluster.status(node).await?;
        let has = status.replica(SHARD).map_or(0, |shard| shard.last_index);
        testbed.kill(node)?;
        // Wait until the other nodes have purged entries that this node lacks.
        testbed
            .until("the logs are purged", WAIT_TIMEOUT, async |testbed: &mut Testbed| {
                Self::purged(testbed).await > has
            })
            .await?;
        for _ in 0..dice.random_range(1..4) {
            testbed.start_node(node)?;
            let lives = async |testbed: &mut Testbed| testbed.answers(node, "/livez").await;
            testbed.until("the node is live", WAIT_TIMEOUT, lives).await?;
            tokio::time::sleep(Duration::from_millis(dice.random_range(0..250))).await;
            if dice.random_bool(0.5) {
                testbed.kill(node)?;
            } else {
                let members: Vec<Host> = testbed.members().into_iter().map(host).collect();
                testbed.net.partition_among(&Partition::Lonely(host(node)), &members)?;
                tokio::time::sleep(Duration::from_millis(dice.random_range(100..2_000))).await;
                testbed.net.heal()?;
            }
            self.cut += 1;
        }
        Ok(Some(format!(
            "node {node} was at log index {has} and was interrupted {} times while catching up",
            self.cut
        )))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let Some(node) = self.node else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        testbed.start_node(node)?;
        Ok(FaultEffect::new(self.cut, "snapshot transfers interrupted"))
    }
}
