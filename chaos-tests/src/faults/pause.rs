//! A fault that freezes a node with SIGSTOP and later resumes it with SIGCONT. The pause can outlast the Raft leader's
//! lease, so the node resumes with stale state.

use anyhow::Result;
use async_trait::async_trait;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, victim};
use crate::testbed::Testbed;

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "pause",
    about: "one node is suspended with SIGSTOP, possibly past its lease, and then resumed",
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
        Ok(Some(format!("suspended node {node}")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        if let Some(node) = self.0 {
            testbed.resume(node)?;
        }
        Ok(FaultEffect::new(1, "process suspended"))
    }
}
