//! Faults that make a node's wall clock jump or drift. The monotonic clock is not affected.

use anyhow::Result;
use async_trait::async_trait;

use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::testbed::Testbed;

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "clock-jump",
        about: "one node's wall clock jumps forward or backward by up to two minutes",
        holds: "BCI",
        takes: Impact::Nothing,
        lasts_ms: (1500, 6000),
        alone: false,
        make: || Box::new(ClockFault::new(false)),
    },
    Kind {
        name: "clock-drift",
        about: "one node's wall clock runs up to 10% too fast or too slow",
        holds: "BCI",
        takes: Impact::Nothing,
        lasts_ms: (3000, 8000),
        alone: false,
        make: || Box::new(ClockFault::new(true)),
    },
];

struct ClockFault {
    drifts: bool,
    node: Option<u64>,
}

impl ClockFault {
    const fn new(drifts: bool) -> Self {
        Self { drifts, node: None }
    }
}

#[async_trait(?Send)]
impl Fault for ClockFault {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let with_clocks = testbed.with_clock();
        let can = testbed.awake_among(with_clocks);
        self.node = any(&can, dice);
        let Some(clock) = self.node.and_then(|node| testbed.clock(node)) else {
            return Ok(None);
        };
        let what = match self.drifts {
            true => {
                let ppm = dice.random_range(-100_000..100_000);
                clock.drift(ppm)?;
                format!("drifts by {ppm} ppm")
            }
            false => {
                let by_ms = dice.random_range(-120_000..120_000);
                clock.jump(by_ms)?;
                format!("jumps by {by_ms} ms")
            }
        };
        Ok(Some(format!("the clock of node {:?} {what}", self.node)))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let Some(clock) = self.node.and_then(|node| testbed.clock(node)) else {
            return Ok(FaultEffect::new(0, "nodes affected"));
        };
        let off_ms = clock.error_ms();
        clock.heal()?;
        Ok(FaultEffect::new(off_ms.unsigned_abs(), "ms of clock error"))
    }
}
