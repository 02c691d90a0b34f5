//! A fault that transfers Raft leadership to another node while clients are active.

use anyhow::Result;
use async_trait::async_trait;

use std::time::Duration;

use serde_json::json;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::testbed::{SHARD, Testbed};

pub(super) const KINDS: &[Kind] = &[Kind {
    name: "leader-transfer",
    about: "the leadership of both shards is transferred to a random node",
    holds: "ACDEFGHI",
    takes: Impact::Nothing,
    lasts_ms: (50, 500),
    alone: false,
    make: || Box::new(Transfer::default()),
}];

#[derive(Default)]
struct Transfer {
    done: u64,
}

#[async_trait(?Send)]
impl Fault for Transfer {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let awake = testbed.awake();
        let (Some(asked), Some(to)) = (any(&awake, dice), any(&awake, dice)) else {
            return Ok(None);
        };
        for shard in [0, SHARD] {
            let path = format!("/v1/admin/cluster/shards/{shard}/leader");
            let body = json!({ "node": to });
            let call = testbed
                .world
                .cluster
                .admin(asked, reqwest::Method::POST, &path, Some(&body));
            // The request may fail while another fault is active.
            let answered = tokio::time::timeout(Duration::from_secs(5), call).await;
            self.done += u64::from(matches!(answered, Ok(Ok(_))));
        }
        Ok(Some(format!(
            "asked node {asked} to make node {to} the leader; {} of 2 transfers succeeded",
            self.done
        )))
    }

    async fn heal(&mut self, _: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        Ok(FaultEffect::new(self.done, "leadership transfers"))
    }
}
