//! Faults that add and remove nodes, or move shard replicas between nodes, while clients are active.

use anyhow::Result;
use async_trait::async_trait;
use serde_json::json;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::testbed::Testbed;

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "membership",
        about: "a new node joins and becomes a voter, then a node (possibly the leader) is removed",
        holds: "AEFGHIMN",
        takes: Impact::Nothing,
        lasts_ms: (500, 3000),
        alone: true,
        make: || Box::new(Change::default()),
    },
    Kind {
        name: "placement",
        about: "replicas move because each shard is limited to three replicas, and the limit is then removed",
        holds: "AEFGHIMN",
        takes: Impact::Nothing,
        lasts_ms: (3000, 8000),
        alone: false,
        make: || Box::new(Placement),
    },
];

struct Placement;

impl Placement {
    async fn held_by(testbed: &mut Testbed, replicas: Option<u16>) -> Result<()> {
        let (path, body) = ("/v1/admin/cluster/replicas", json!({ "replicas": replicas }));
        testbed.operate(reqwest::Method::PUT, path, Some(body), &[]).await
    }
}

#[async_trait(?Send)]
impl Fault for Placement {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        Self::held_by(testbed, Some(3)).await?;
        Ok(Some("limited each shard to three replicas".to_owned()))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        Self::held_by(testbed, None).await?;
        Ok(FaultEffect::new(1, "replica limit set and removed"))
    }
}

#[derive(Default)]
struct Change {
    changed: u64,
}

#[async_trait(?Send)]
impl Fault for Change {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        let added = testbed.add_node().await?;
        self.changed += 1;
        Ok(Some(format!("node {added} joined")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<FaultEffect> {
        // Keep the nodes with special disks, which later faults need.
        let plain = testbed.with_plain_disk();
        let leaving = any(&plain, dice);
        if let Some(node) = leaving {
            testbed.remove_node(node).await?;
            self.changed += 1;
        }
        Ok(FaultEffect::new(
            self.changed,
            format!("membership changes; removed node {leaving:?}"),
        ))
    }
}
