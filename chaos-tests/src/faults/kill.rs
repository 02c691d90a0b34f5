//! kill -9: of one, of the leader, of one after the other, of all; with a torn write at the end of the log.

use std::time::Duration;

use anyhow::Result;
use async_trait::async_trait;
use rand::Rng;
use rand::seq::SliceRandom;

use super::{Fault, FaultEffect, FaultRng, Impact, Kind, victim};
use crate::lab::disk::damage;
use crate::testbed::{SHARD, Testbed, WAIT_TIMEOUT};

pub(super) const KINDS: &[Kind] = &[
    Kind {
        name: "kill-one",
        about: "kill -9 of one node, the leader more often than not",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Node,
        lasts_ms: (300, 5000),
        alone: false,
        make: || Box::new(Kill::new(KillTarget::One)),
    },
    Kind {
        name: "kill-leader",
        about: "kill -9 of the leader of the tenant's shard",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Node,
        lasts_ms: (1000, 4000),
        alone: false,
        make: || Box::new(Kill::new(KillTarget::Leader)),
    },
    Kind {
        name: "kill-rolling",
        about: "kill -9 of every node, one soon after the other",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Service,
        lasts_ms: (50, 400),
        alone: false,
        make: || Box::new(Kill::new(KillTarget::Rolling)),
    },
    Kind {
        name: "kill-all",
        about: "kill -9 of all nodes at once",
        holds: "ABCDEFGHIJMN",
        takes: Impact::Service,
        lasts_ms: (300, 5_000),
        alone: false,
        make: || Box::new(Kill::new(KillTarget::All)),
    },
    Kind {
        name: "torn-write",
        about: "kill -9, and half a record at the end of the log",
        holds: "AGKN",
        takes: Impact::Node,
        lasts_ms: (300, 3000),
        alone: false,
        make: || Box::new(Kill::new(KillTarget::Torn)),
    },
];

#[derive(Clone, Copy, PartialEq)]
enum KillTarget {
    One,
    Leader,
    /// One, and its log ends with half a record.
    Torn,
    /// All, one soon after the other.
    Rolling,
    All,
}

struct Kill {
    which: KillTarget,
    killed: Vec<u64>,
}

impl Kill {
    const fn new(which: KillTarget) -> Self {
        Self {
            which,
            killed: Vec::new(),
        }
    }
}

#[async_trait(?Send)]
impl Fault for Kill {
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>> {
        let node = match self.which {
            KillTarget::Leader => Some(testbed.world.leader().await?),
            _ => victim(testbed, dice).await,
        };
        let Some(node) = node else { return Ok(None) };
        self.killed = match self.which {
            KillTarget::One | KillTarget::Leader | KillTarget::Torn => vec![node],
            KillTarget::Rolling | KillTarget::All => testbed.awake(),
        };
        self.killed.shuffle(dice);
        match self.which {
            KillTarget::One | KillTarget::Leader | KillTarget::Torn => testbed.kill(node)?,
            KillTarget::All => {
                testbed.world.cluster.kill_all()?;
                testbed.look_around();
            }
            // Each is back before the next goes, but nobody waits until it has caught up.
            KillTarget::Rolling => {
                for node in self.killed.clone() {
                    testbed.kill(node)?;
                    tokio::time::sleep(Duration::from_millis(dice.random_range(20..800))).await;
                    testbed.start_node(node)?;
                    tokio::time::sleep(Duration::from_millis(dice.random_range(100..1_500))).await;
                }
            }
        }
        let mut what = format!("killed {:?}", self.killed);
        if self.which == KillTarget::Torn {
            let data = testbed.data(node);
            let torn = match dice.random_bool(0.7) {
                true => damage::torn_write(&data, SHARD, dice.random())?,
                false => damage::torn_zeros(&data, SHARD, dice.random())?,
            };
            what.push_str(&format!(
                "; {} bytes behind the end of {}",
                torn.after.len(),
                torn.path.display()
            ));
        }
        Ok(Some(what))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        self.killed.iter().try_for_each(|node| testbed.start_node(*node))?;
        if self.which == KillTarget::Torn {
            // It cuts the torn end off and takes part; what it must not have lost is A.
            let node = self.killed[0];
            let ready = async |testbed: &mut Testbed| testbed.is_ready(node).await;
            testbed
                .until("a node with a torn log is ready", WAIT_TIMEOUT, ready)
                .await?;
            testbed.distrust.looked += 1;
        }
        Ok(FaultEffect::new(self.killed.len() as u64, "processes"))
    }
}
