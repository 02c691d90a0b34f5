//! What operators do while everybody works: backups, new certificates, nodes that move.

use anyhow::Result;
use async_trait::async_trait;
use reqwest::Method;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any, victim};
use crate::testbed::{Testbed, host};

/// Its name is known to `run.rs`: where it strikes, the run ends with the loss of all disks.
pub const BACKUP: &str = "backup";

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: BACKUP,
        about: "a backup is taken, of what has come since the last; in the end all disks are lost, and everything comes back from it",
        holds: "ABCDEFGHIMN",
        takes: Impact::Nothing,
        lasts_ms: (50, 500),
        alone: false,
        make: || Box::new(Backup { taken: 0 }),
    },
    Kind {
        name: "new-certificates",
        about: "every node gets a new certificate while it runs, and the links between two are made anew with them",
        holds: "AEFGHIMN",
        takes: Impact::Nothing,
        lasts_ms: (50, 500),
        alone: true,
        make: || Box::new(Certificates { renewed: 0 }),
    },
    Kind {
        name: "other-address",
        about: "kill -9 of a node, which comes back under an address that nobody knows",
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
        let said = testbed.back_up().await?;
        self.taken += 1;
        Ok(Some(said.lines().collect::<Vec<_>>().join("; ")))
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
            "{} new certificates; {severed} connections between {one} and {other} ended",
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
        Ok(Some(format!("{node} was at {before}, and comes back at {now}")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        if let Some(node) = self.node {
            testbed.start_node(node)?;
        }
        Ok(FaultEffect::new(self.node.is_some().into(), "nodes moved"))
    }
}
