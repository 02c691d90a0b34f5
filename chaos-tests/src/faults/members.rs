//! Nodes that join and leave while everybody works, and replicas that move between them.

use anyhow::Result;
use async_trait::async_trait;
use serde_json::json;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any};
use crate::testbed::Testbed;

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "membership",
        about: "a new node joins, catches up and votes; an old one, the leader perhaps, leaves for good",
        holds: "AEFGHIMN",
        takes: Impact::Nothing,
        lasts_ms: (500, 3000),
        alone: true,
        make: || Box::new(Change::default()),
    },
    Kind {
        name: "placement",
        about: "each shard is to be held by three nodes, and then by all again: replicas move meanwhile",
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
        Ok(Some("three nodes are to hold each shard".to_owned()))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        Self::held_by(testbed, None).await?;
        Ok(FaultEffect::new(1, "time: all are to hold them again"))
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
        Ok(Some(format!("{added} joined")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<FaultEffect> {
        // Those that can be hurt otherwise stay, so that later faults find them.
        let plain = testbed.with_plain_disk();
        let leaving = any(&plain, dice);
        if let Some(node) = leaving {
            testbed.remove_node(node).await?;
            self.changed += 1;
        }
        Ok(FaultEffect::new(self.changed, format!("changes; {leaving:?} left")))
    }
}
