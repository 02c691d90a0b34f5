//! Actor panics, injected through failpoints.

use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;

use rand::Rng;
use rand::seq::IndexedRandom;
use serde_json::json;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind};
use crate::testbed::Testbed;

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "actor-panic",
    about: "the leader's actors panic while handling a message",
    holds: "ACI",
    takes: Impact::Nothing,
    lasts_ms: (500, 4000),
    alone: false,
    make: || Box::new(Panics::default()),
}];

/// The actor types that have a failpoint in their message handler.
const ACTORS: [&str; 4] = ["queue_manager", "conversation", "agent", "supervisor"];

/// The timeout for setting or clearing a failpoint on one node.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
struct Panics {
    armed: Vec<(u64, String)>,
    restarts_before: u64,
}

/// Returns the total number of actor restarts that the running nodes report.
async fn restarts(testbed: &mut Testbed) -> u64 {
    testbed.metric("kaiwa_actor_restarts_total").await as u64
}

#[async_trait(?Send)]
impl Fault for Panics {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        self.restarts_before = restarts(testbed).await;
        let Some(actor) = ACTORS.choose(dice) else {
            return Ok(None);
        };
        let times = dice.random_range(1..4);
        for node in testbed.awake() {
            let path = format!("/v1/admin/failpoints/actors::{actor}");
            let body = json!({ "actions": format!("{times}*panic") });
            let call = testbed
                .world
                .cluster
                .admin(node, reqwest::Method::PUT, &path, Some(&body));
            // A concurrent fault may make the node unreachable.
            if let Ok(Ok(_)) = tokio::time::timeout(WAIT_TIMEOUT, call).await {
                self.armed.push((node, path));
            }
        }
        let nodes: Vec<u64> = self.armed.iter().map(|(node, _)| *node).collect();
        Ok((!nodes.is_empty())
            .then(|| format!("{actor} actors panic on the next {times} messages, on nodes {nodes:?}")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        for (node, path) in &self.armed {
            let body = json!({ "actions": "off" });
            // Errors are ignored, because a node that has exited no longer has the failpoint.
            let call = testbed
                .world
                .cluster
                .admin(*node, reqwest::Method::PUT, path, Some(&body));
            let _ = tokio::time::timeout(WAIT_TIMEOUT, call).await;
        }
        let restarts = restarts(testbed).await.saturating_sub(self.restarts_before);
        Ok(FaultEffect::new(restarts, "actors restarted"))
    }
}
