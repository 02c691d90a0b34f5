//! A full disk. The node must stop accepting writes that it cannot store, and recover without a restart once space is
//! available. While all disks are only nearly full, staff must still be able to read.

use std::time::Duration;

use anyhow::{Context, Result, ensure};
use async_trait::async_trait;

use protocol::token::Role;
use rand::Rng;
use serde_json::Value;

use super::sealing::set_failpoint;
use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::lab::disk::faulty_fs::{self, ArmedFault, Times};
use crate::testbed::{Disk, Testbed, WAIT_TIMEOUT};
use crate::world::SUPERVISOR;

/// The name of the fault that makes every disk seem nearly full, through a failpoint.
pub(super) const LOW: &str = "disks-low";

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "disk-full",
        about: "one node's disk fills up, and space is freed later",
        holds: "AKL",
        takes: Impact::Node,
        lasts_ms: (2000, 8000),
        alone: false,
        make: || Box::new(DiskFull::default()),
    },
    Kind {
        name: LOW,
        about: "all disks are nearly full, and a supervisor reads a transcript",
        holds: "AL",
        takes: Impact::Service,
        lasts_ms: (3000, 6000),
        alone: true,
        make: || Box::new(LowDisks),
    },
];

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

struct LowDisks;

/// Reads the newest transcript through `node` as a supervisor, which needs an audit record.
async fn read_transcript(testbed: &Testbed, node: u64) -> Result<()> {
    let http = reqwest::Client::builder().timeout(WAIT_TIMEOUT).build()?;
    let token = testbed.world.token(Role::Supervisor, SUPERVISOR);
    let url = format!("{}/v1/conversations", testbed.world.cluster.api_url(node)?);
    let list = http.get(format!("{url}?limit=1")).bearer_auth(&token).send().await?;
    let list: Value = list.error_for_status()?.json().await?;
    let id = list["conversations"][0]["conversation"]
        .as_str()
        .context("the tenant has no conversation")?;
    let entries = http
        .get(format!("{url}/{id}/entries"))
        .bearer_auth(&token)
        .send()
        .await?;
    entries.error_for_status()?;
    Ok(())
}

#[async_trait(?Send)]
impl Fault for LowDisks {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        set_failpoint(testbed, "disk::low", "return").await?;
        Ok(Some("all disks are nearly full".to_owned()))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let mut served = 0;
        for node in testbed.awake() {
            ensure!(
                !testbed.is_ready(node).await,
                "node {node} has not noticed that its disk is nearly full"
            );
            let read = async |testbed: &mut Testbed| read_transcript(testbed, node).await.is_ok();
            testbed
                .until("a transcript is read on nearly full disks", WAIT_TIMEOUT, read)
                .await?;
            served += 1;
        }
        set_failpoint(testbed, "disk::low", "off").await?;
        Ok(FaultEffect::new(served, "nodes served a transcript"))
    }
}
