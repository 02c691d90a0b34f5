//! Slow disks: added fsync latency, or a block device that is throttled to a few writes per second.

use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;
use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::lab::disk::faulty_fs::{self, ArmedFault, Times};
use crate::lab::disk::throttle::{Limits, Throttle};
use crate::testbed::{Disk, Testbed};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "slow-disk",
        about: "each fsync on one node takes 20 to 400 ms longer",
        holds: "AIL",
        takes: Impact::Nothing,
        lasts_ms: (2000, 8000),
        alone: false,
        make: || Box::new(SlowSyncs(None)),
    },
    Kind {
        name: "slow-device",
        about: "one node's block device is throttled to 8 to 40 writes per second",
        holds: "AIL",
        takes: Impact::Nothing,
        lasts_ms: (3000, 8000),
        alone: false,
        make: || Box::new(SlowDevice(None)),
    },
];

struct SlowSyncs(Option<(u64, ArmedFault)>);

#[async_trait(?Send)]
impl Fault for SlowSyncs {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let can = testbed.with_disk(|disk| matches!(disk, Disk::Faulty(_)));
        let Some(node) = any(&can, dice) else { return Ok(None) };
        let Disk::Faulty(layer) = testbed.disk(node) else {
            return Ok(None);
        };
        let by = Duration::from_millis(dice.random_range(20..400));
        let armed = layer
            .faults()
            .arm(faulty_fs::Fault::SlowSync(by), Times::Always, faulty_fs::any_path());
        self.0 = Some((node, armed));
        Ok(Some(format!("fsyncs on node {node} take {by:?} longer")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let Some((node, armed)) = self.0 else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        let Disk::Faulty(layer) = testbed.disk(node) else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        let faults = layer.faults();
        faults.disarm(armed);
        Ok(FaultEffect::new(faults.fired(armed), "fsyncs delayed"))
    }
}

/// A fault that limits a block device's write rate. While active, it stores the throttle and the initial write count,
/// which is used to report how many writes were throttled.
struct SlowDevice(Option<(Throttle, u64)>);

#[async_trait(?Send)]
impl Fault for SlowDevice {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let on_devices = testbed.with_disk(|disk| matches!(disk, Disk::Loop(_)));
        let can = testbed.awake_among(on_devices);
        let Some(node) = any(&can, dice) else { return Ok(None) };
        let pid = testbed.world.cluster.pid(node);
        let Disk::Loop(disk) = testbed.disk(node) else {
            return Ok(None);
        };
        let (Some(device), Some(pid)) = (disk.device(), pid) else {
            return Ok(None);
        };
        let writes = dice.random_range(8..40);
        let limits = Limits {
            writes_per_s: Some(writes),
            ..Limits::default()
        };
        let throttle = Throttle::start(device, limits)?;
        throttle.add_process(pid)?;
        let before = taken(&throttle)?;
        self.0 = Some((throttle, before));
        Ok(Some(format!(
            "throttled the device of node {node} to {writes} writes per second"
        )))
    }

    async fn heal(&mut self, _: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let Some((throttle, before)) = self.0.take() else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        Ok(FaultEffect::new(
            taken(&throttle)?.saturating_sub(before),
            "writes throttled",
        ))
    }
}

/// Returns the number of completed writes by the node and by the file system's journal threads.
fn taken(throttle: &Throttle) -> Result<u64> {
    let (own, journal) = throttle.writes_done()?;
    Ok(own + journal)
}
