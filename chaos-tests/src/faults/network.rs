//! Packet loss, delay, reordering and duplication, injected by a user-space router.

use anyhow::Result;
use async_trait::async_trait;

use rand::Rng;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, victim};
use crate::lab::net::{Disturbance, Host, Line, LineCounters};
use crate::testbed::{Testbed, host};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "line-loss",
        about: "some packets to and from one node are lost",
        holds: "BEFG",
        takes: Impact::Nothing,
        lasts_ms: (1500, 7000),
        alone: false,
        make: || Box::new(NetworkFault::new(LOSS)),
    },
    Kind {
        name: "line-delay",
        about: "packets to and from one node are delayed, with jitter",
        holds: "BEFG",
        takes: Impact::Nothing,
        lasts_ms: (1500, 7000),
        alone: false,
        make: || Box::new(NetworkFault::new(DELAY)),
    },
    Kind {
        name: "line-reorder",
        about: "packets to and from one node are reordered",
        holds: "BEFG",
        takes: Impact::Nothing,
        lasts_ms: (1500, 7000),
        alone: false,
        make: || Box::new(NetworkFault::new(REORDER)),
    },
    Kind {
        name: "line-duplicate",
        about: "packets to and from one node are duplicated",
        holds: "BEFG",
        takes: Impact::Nothing,
        lasts_ms: (1500, 7000),
        alone: false,
        make: || Box::new(NetworkFault::new(DUPLICATE)),
    },
];

struct NetworkFault {
    how: fn(&mut FaultRng) -> Disturbance,
    count: fn(&LineCounters) -> u64,
    lines: Vec<Line>,
    /// The targeted links' count of affected packets just before injection. It is the baseline for measuring this
    /// fault's effect.
    before: u64,
}

impl NetworkFault {
    fn new((how, count): DisturbanceKind) -> Self {
        Self {
            how,
            count,
            lines: Vec::new(),
            before: 0,
        }
    }

    fn met(&self, testbed: &Testbed) -> u64 {
        let lines = self.lines.iter();
        lines
            .map(|(from, to)| (self.count)(&testbed.router.counters(*from, *to)))
            .sum()
    }
}

/// Defines a type of network fault as two functions. The first picks random parameters for the fault, and the second
/// reads how many packets it affected from a link's counters.
type DisturbanceKind = (fn(&mut FaultRng) -> Disturbance, fn(&LineCounters) -> u64);

const LOSS: DisturbanceKind = (
    |dice| Disturbance {
        loss_permille: dice.random_range(10..150),
        ..Disturbance::default()
    },
    |tally| tally.lost,
);
const DELAY: DisturbanceKind = (
    |dice| Disturbance {
        delay_ms: dice.random_range(5..80),
        jitter_ms: dice.random_range(0..40),
        ..Disturbance::default()
    },
    |tally| tally.delayed,
);
const REORDER: DisturbanceKind = (
    |dice| Disturbance {
        reorder_permille: dice.random_range(50..300),
        reorder_ms: dice.random_range(2..30),
        delay_ms: 1,
        ..Disturbance::default()
    },
    |tally| tally.reordered,
);
const DUPLICATE: DisturbanceKind = (
    |dice| Disturbance {
        duplicate_permille: dice.random_range(50..500),
        ..Disturbance::default()
    },
    |tally| tally.duplicated,
);

#[async_trait(?Send)]
impl Fault for NetworkFault {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let Some(node) = victim(testbed, dice).await else {
            return Ok(None);
        };
        let how = (self.how)(dice);
        let mut others: Vec<Host> = testbed
            .members()
            .into_iter()
            .filter(|other| *other != node)
            .map(host)
            .collect();
        others.push(Host::Clients);
        for other in &others {
            self.lines.extend([(host(node), *other), (*other, host(node))]);
        }
        self.before = self.met(testbed);
        for other in others {
            testbed.router.disturb_between(host(node), other, &how)?;
        }
        Ok(Some(format!("all links of node {node}: {how:?}")))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        let met = self.met(testbed) - self.before;
        testbed.router.heal_all()?;
        Ok(FaultEffect::new(met, "packets affected"))
    }
}
