//! TCP resets on active connections, between two nodes or between clients and a node.

use anyhow::Result;
use async_trait::async_trait;

use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, any, victim};
use crate::lab::net::{Host, PacketCounts, Resets};
use crate::testbed::{Testbed, host};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "reset-links",
        about: "TCP connections between two nodes are reset at random",
        holds: "BEFGHI",
        takes: Impact::Nothing,
        lasts_ms: (800, 5000),
        alone: false,
        make: || Box::new(Reset::of(false)),
    },
    Kind {
        name: "reset-clients",
        about: "TCP connections between clients and one node are reset at random",
        holds: "BEFI",
        takes: Impact::Nothing,
        lasts_ms: (800, 5000),
        alone: false,
        make: || Box::new(Reset::of(true)),
    },
];

struct Reset {
    clients: bool,
    severed: u64,
    before: PacketCounts,
}

impl Reset {
    fn of(clients: bool) -> Self {
        Self {
            clients,
            severed: 0,
            before: PacketCounts::default(),
        }
    }
}

#[async_trait(?Send)]
impl Fault for Reset {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let Some(node) = victim(testbed, dice).await else {
            return Ok(None);
        };
        let others: Vec<u64> = testbed.awake().into_iter().filter(|other| *other != node).collect();
        let peer = match self.clients {
            true => Host::Clients,
            false => match any(&others, dice) {
                Some(other) => host(other),
                None => return Ok(None),
            },
        };
        let one_in = dice.random_range(40..200);
        self.before = testbed.net.met()?;
        self.severed = testbed.net.sever(host(node), peer)? as u64;
        testbed.net.reset(host(node), peer, Resets::OneIn(one_in))?;
        testbed.net.reset(peer, host(node), Resets::OneIn(one_in))?;
        Ok(Some(format!(
            "closed {} connections between node {node} and {peer}; one in {one_in} segments now causes a reset",
            self.severed
        )))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let met = testbed.net.met()?.since(&self.before);
        testbed.net.heal()?;
        Ok(FaultEffect::new(
            met.total() + self.severed,
            "segments and connections reset",
        ))
    }
}
