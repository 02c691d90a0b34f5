//! Routine operations under load: backups, certificate rotation and address changes.

use anyhow::Result;
use async_trait::async_trait;
use reqwest::Method;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any, victim};
use crate::testbed::{Testbed, host};

/// The name of the backup fault. A run that includes it ends by deleting every node's data and restoring the cluster
/// from the backup.
pub const BACKUP: &str = "backup";

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: BACKUP,
        about: "an incremental backup is taken; the run ends by deleting all data and restoring it from the backup",
        holds: "ABCDEFGHIMN",
        takes: Impact::Nothing,
        lasts_ms: (50, 500),
        alone: false,
        make: || Box::new(Backup { taken: 0 }),
    },
    Kind {
        name: "new-certificates",
        about: "every running node reloads a new certificate, and two nodes reconnect with theirs",
        holds: "AEFGHIMN",
        takes: Impact::Nothing,
        lasts_ms: (50, 500),
        alone: true,
        make: || Box::new(Certificates { renewed: 0 }),
    },
    Kind {
        name: "other-address",
        about: "kill -9 of a node, which restarts at an address that its peers do not know",
        holds: "AEFGHIMN",
        takes: Impact::Node,
        lasts_ms: (300, 3000),
        alone: false,
        make: || Box::new(AddressChange { node: None }),
    },
];

struct Backup {
    taken: u64,
}

#[async_trait(?Send)]
impl Fault for Backup {
    async fn strike(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<Option<String>> {
        let output = testbed.back_up().await?;
        self.taken += 1;
        Ok(Some(output.lines().collect::<Vec<_>>().join("; ")))
    }

    async fn heal(&mut self, _: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        Ok(FaultEffect::new(self.taken, "backups taken"))
    }
}

struct Certificates {
    renewed: u64,
}

#[async_trait(?Send)]
impl Fault for Certificates {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let nodes = testbed.awake();
        for &node in &nodes {
            let cluster = &testbed.world.cluster;
            cluster.renew_certificate(node)?;
            cluster.admin(node, Method::POST, "/v1/admin/node/reload", None).await?;
            self.renewed += 1;
        }
        let Some((&one, others)) = nodes.split_first() else {
            return Ok(None);
        };
        let Some(other) = any(others, dice) else {
            return Ok(None);
        };
        let severed = testbed.net.sever(host(one), host(other))?;
        if severed == 0 {
            // Two followers that have just started may not be connected yet, so no link would use the new certificates.
            return Ok(None);
        }
        Ok(Some(format!(
            "renewed {} certificates and closed {severed} connections between nodes {one} and {other}",
            self.renewed
        )))
    }

    async fn heal(&mut self, _: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        Ok(FaultEffect::new(self.renewed, "certificates renewed"))
    }
}

struct AddressChange {
    node: Option<u64>,
}

#[async_trait(?Send)]
impl Fault for AddressChange {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let Some(node) = victim(testbed, dice).await else {
            return Ok(None);
        };
        testbed.kill(node)?;
        let before = testbed.world.cluster.cluster_address(node)?;
        let now = testbed.world.cluster.move_node(node)?;
        self.node = Some(node);
        Ok(Some(format!("node {node} moves from {before} to {now}")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        if let Some(node) = self.node {
            testbed.start_node(node)?;
        }
        Ok(FaultEffect::new(self.node.is_some().into(), "nodes moved"))
    }
}
