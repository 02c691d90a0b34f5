//! Complete, partial and one-way network partitions between nodes, and between clients and a node.

use anyhow::Result;
use async_trait::async_trait;

use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, victim};
use crate::lab::net::{Host, PacketCounts, Partition};
use crate::testbed::{Testbed, host};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "partition-lonely",
        about: "one node is isolated from the other nodes, but clients can still reach it",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Node,
        lasts_ms: (800, 6000),
        alone: false,
        make: || Box::new(Cut::new(lonely)),
    },
    Kind {
        name: "partition-gone",
        about: "one node is isolated from the other nodes and from clients",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Node,
        lasts_ms: (800, 6000),
        alone: false,
        make: || Box::new(Cut::new(gone)),
    },
    Kind {
        name: "partition-one-way",
        about: "one node can only send to its peers, or only receive from them",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Node,
        lasts_ms: (800, 6000),
        alone: false,
        make: || Box::new(Cut::new(one_way)),
    },
    Kind {
        name: "partition-bridge",
        about: "the cluster splits in two, and only one node can reach both halves",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Nothing,
        lasts_ms: (800, 6000),
        alone: false,
        make: || Box::new(Cut::new(bridge)),
    },
    Kind {
        name: "partition-ring",
        about: "each node can reach only its two neighbors (needs at least four nodes)",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Nothing,
        lasts_ms: (800, 6000),
        alone: false,
        make: || Box::new(Cut::new(ring)),
    },
    Kind {
        name: "partition-clients",
        about: "clients cannot reach one node",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Nothing,
        lasts_ms: (800, 6000),
        alone: false,
        make: || Box::new(Cut::new(hidden)),
    },
];

struct Cut {
    how: fn(Host, &[Host], &mut FaultRng) -> Option<Partition>,
    before: PacketCounts,
}

impl Cut {
    fn new(how: fn(Host, &[Host], &mut FaultRng) -> Option<Partition>) -> Self {
        Self {
            how,
            before: PacketCounts::default(),
        }
    }
}

fn lonely(node: Host, _: &[Host], _: &mut FaultRng) -> Option<Partition> {
    Some(Partition::Lonely(node))
}

fn gone(node: Host, _: &[Host], _: &mut FaultRng) -> Option<Partition> {
    Some(Partition::Gone(node))
}

fn one_way(node: Host, _: &[Host], dice: &mut FaultRng) -> Option<Partition> {
    let hears_nobody = dice.random_bool(0.5);
    Some(Partition::Deaf { node, hears_nobody })
}

fn bridge(node: Host, nodes: &[Host], _: &mut FaultRng) -> Option<Partition> {
    (nodes.len() > 2).then_some(Partition::Bridge(node))
}

fn ring(_: Host, nodes: &[Host], _: &mut FaultRng) -> Option<Partition> {
    (nodes.len() > 3).then_some(Partition::Ring)
}

fn hidden(node: Host, _: &[Host], _: &mut FaultRng) -> Option<Partition> {
    Some(Partition::Hidden(node))
}

#[async_trait(?Send)]
impl Fault for Cut {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let Some(node) = victim(testbed, dice).await else {
            return Ok(None);
        };
        let members: Vec<Host> = testbed.members().into_iter().map(host).collect();
        let Some(partition) = (self.how)(host(node), &members, dice) else {
            return Ok(None);
        };
        self.before = testbed.net.met()?;
        testbed.net.partition_among(&partition, &members)?;
        Ok(Some(format!("{partition:?}")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let met = testbed.net.met()?.since(&self.before);
        testbed.net.heal()?;
        Ok(FaultEffect::new(met.total(), "packets dropped"))
    }
}
