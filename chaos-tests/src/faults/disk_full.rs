//! A full disk. The node must stop accepting writes that it cannot store, and recover without a restart once space is
//! available.

use std::time::Duration;

use anyhow::{Result, ensure};
use async_trait::async_trait;

use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::lab::disk::faulty_fs::{self, ArmedFault, Times};
use crate::testbed::{Disk, Testbed, WAIT_TIMEOUT};

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "disk-full",
    about: "one node's disk fills up, and space is freed later",
    holds: "AKL",
    takes: Impact::Node,
    lasts_ms: (2000, 8000),
    alone: false,
    make: || Box::new(DiskFull::default()),
}];

/// How long a node may take to become ready after disk space is freed. Recovery is not immediate, because a replica
/// stopped by a full disk polls for free space with backoff.
const BACK_WITHIN: Duration = Duration::from_secs(60);

#[derive(Default)]
struct DiskFull {
    node: Option<u64>,
    pid: Option<u32>,
    armed: Option<ArmedFault>,
}

#[async_trait(?Send)]
impl Fault for DiskFull {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let bounded = testbed.with_disk(|disk| !matches!(disk, Disk::Plain));
        let can = testbed.awake_among(bounded);
        let Some(node) = any(&can, dice) else { return Ok(None) };
        // A node that is still starting may refuse to start on a full disk, which is not what this fault checks.
        let ready = async |testbed: &mut Testbed| testbed.is_ready(node).await;
        testbed.until("the node is ready", WAIT_TIMEOUT, ready).await?;
        self.node = Some(node);
        self.pid = testbed.world.cluster.pid(node);
        let leave: u64 = dice.random_range(0..256 << 10);
        match testbed.disk(node) {
            Disk::Loop(disk) => disk.fill(leave)?,
            Disk::Faulty(layer) => {
                self.armed = Some(
                    layer
                        .faults()
                        .arm(faulty_fs::Fault::NoSpace, Times::Always, faulty_fs::any_path()),
                );
            }
            Disk::Plain => return Ok(None),
        }
        Ok(Some(format!(
            "the disk of node {node} is full (a loop device keeps {leave} bytes free)"
        )))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let Some(node) = self.node else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        let armed = self.armed;
        let met = match testbed.disk(node) {
            Disk::Loop(disk) => {
                let free = disk.free_bytes()?;
                disk.make_room()?;
                FaultEffect::new(
                    u64::from(free < 1 << 20),
                    format!("disk filled, with {free} bytes left"),
                )
            }
            Disk::Faulty(layer) => {
                let faults = layer.faults();
                let fired = armed.map_or(0, |armed| faults.fired(armed));
                faults.disarm_all();
                FaultEffect::new(fired, "writes rejected")
            }
            Disk::Plain => FaultEffect::new(0, "nodes affected"),
        };
        // The same process must recover without intervention.
        let ready = async |testbed: &mut Testbed| testbed.is_ready(node).await;
        let back = testbed
            .until("the node is ready after disk space was freed", BACK_WITHIN, ready)
            .await?;
        ensure!(
            testbed.world.cluster.pid(node) == self.pid,
            "node {node} did not survive a full disk"
        );
        Ok(FaultEffect::new(
            met.count,
            format!("{}; ready {back:?} after space was freed", met.what),
        ))
    }
}
