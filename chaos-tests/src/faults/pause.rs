//! SIGSTOP for longer than a lease, then SIGCONT: the node goes on as if no time had passed.

use anyhow::Result;
use async_trait::async_trait;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, victim};
use crate::testbed::Testbed;

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "pause",
    about: "SIGSTOP of one node past the lease, then SIGCONT",
    holds: "BCDEFGHI",
    takes: Impact::Node,
    lasts_ms: (500, 6000),
    alone: false,
    make: || Box::new(Pause::default()),
}];

#[derive(Default)]
struct Pause(Option<u64>);

#[async_trait(?Send)]
impl Fault for Pause {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        self.0 = victim(testbed, dice).await;
        let Some(node) = self.0 else { return Ok(None) };
        testbed.pause(node)?;
        Ok(Some(format!("stopped {node}")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        if let Some(node) = self.0 {
            testbed.resume(node)?;
        }
        Ok(FaultEffect::new(1, "process"))
    }
}
