//! Power loss, which discards unsynced data.
//!
//! On a loop device, the file system is shut down without flushing. The fault-injecting file system discards either all
//! unsynced data or a random subset of its pages.

use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;
use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::lab::disk::faulty_fs::{self, Survivors, Times};
use crate::testbed::{Disk, Testbed};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "power-one",
        about: "one node loses power, and some or all of its unsynced data is lost",
        holds: "ACEGHMN",
        takes: Impact::Node,
        lasts_ms: (300, 4000),
        alone: false,
        make: || Box::new(PowerLoss::one(None)),
    },
    Kind {
        name: "power-all",
        about: "all nodes lose power at once",
        holds: "ACEGHMN",
        takes: Impact::Service,
        lasts_ms: (200, 2000),
        alone: false,
        make: || Box::new(PowerLoss::all()),
    },
];

/// How long before a power cut the node's fsync calls are slowed down, and also the delay added to each call. This
/// exposes writes that are acknowledged before they are durable.
const BEFORE_THE_CUT: Duration = Duration::from_millis(150);

pub(super) struct PowerLoss {
    all: bool,
    /// The one node that loses power, or `None` to pick it at random.
    node: Option<u64>,
    off: Vec<u64>,
    /// The number of bytes that were unsynced when the power was cut. Only the fault-injecting file system reports it.
    lost: u64,
}

impl PowerLoss {
    pub(super) fn one(node: Option<u64>) -> Self {
        Self {
            all: false,
            node,
            off: Vec::new(),
            lost: 0,
        }
    }

    pub(super) fn all() -> Self {
        Self {
            all: true,
            ..Self::one(None)
        }
    }
}

#[async_trait(?Send)]
impl Fault for PowerLoss {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let powered = testbed.with_disk(|disk| !matches!(disk, Disk::Plain));
        let can = testbed.awake_among(powered);
        let mut hit = can.clone();
        if !self.all {
            let Some(node) = self.node.or_else(|| any(&can, dice)) else {
                return Ok(None);
            };
            hit = vec![node];
        }
        if hit.is_empty() {
            return Ok(None);
        }
        // Slow down fsync first where possible, to expose writes that are acknowledged before they are durable.
        for node in &hit {
            if let Disk::Faulty(layer) = testbed.disk(*node) {
                let slow = faulty_fs::Fault::SlowSync(BEFORE_THE_CUT);
                layer.faults().arm(slow, Times::Always, faulty_fs::any_path());
            }
        }
        tokio::time::sleep(BEFORE_THE_CUT).await;
        let mut how = Vec::new();
        // Nodes on loop devices are killed first. See `LoopDisk::lose_power`.
        let (mounted, layered): (Vec<u64>, Vec<u64>) = hit
            .iter()
            .copied()
            .partition(|node| matches!(testbed.disk(*node), Disk::Loop(_)));
        for node in mounted {
            testbed.kill(node)?;
        }
        // Other nodes lose their disks first, all at once, so that no process can complete a pending fsync.
        for node in &hit {
            match testbed.disk(*node) {
                Disk::Loop(disk) => {
                    disk.lose_power()?;
                    how.push(format!("node {node}: device shut down"));
                }
                Disk::Faulty(layer) => {
                    self.lost += layer.unsynced_bytes();
                    let survivors = match dice.random_bool(0.6) {
                        true => Survivors::None,
                        false => Survivors::Some { seed: dice.random() },
                    };
                    layer.lose_power(survivors)?;
                    how.push(format!(
                        "node {node}: survivors: {survivors:?}, unsynced bytes: {}",
                        self.lost
                    ));
                }
                Disk::Plain => {}
            }
        }
        for node in layered {
            testbed.kill(node)?;
        }
        self.off = hit;
        Ok(Some(how.join(", ")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        for node in self.off.clone() {
            ensure!(
                !testbed.world.cluster.running().contains(&node),
                "node {node} is running although it has no power"
            );
            match testbed.disk(node) {
                Disk::Loop(disk) => {
                    disk.unmount()?;
                    disk.remount()?;
                }
                Disk::Faulty(layer) => {
                    layer.faults().disarm_all();
                    layer.return_power();
                }
                Disk::Plain => {}
            }
            testbed.start_node(node)?;
        }
        Ok(FaultEffect::new(
            self.off.len() as u64,
            format!("disks lost power, with {} unsynced bytes counted", self.lost),
        ))
    }
}
