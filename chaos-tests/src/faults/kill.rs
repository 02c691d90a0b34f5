//! Faults that crash nodes with `kill -9`: one node, the leader, each node in turn, or all at once. One variant also
//! leaves a partially written record at the end of the Raft log.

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
        about: "kill -9 of one node, usually the leader",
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
        name: "kill-rule-leader",
        about: "kill -9 of the leader that runs SLA timers and automation rules",
        holds: "S",
        takes: Impact::Node,
        lasts_ms: (1000, 4000),
        alone: false,
        make: || Box::new(Kill::new(KillTarget::RuleLeader)),
    },
    Kind {
        name: "kill-rolling",
        about: "kill -9 of each node in quick succession",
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
        about: "kill -9 of one node, leaving a partial record at the end of its log",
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
    RuleLeader,
    /// Kills one node and appends a partial record to its Raft log, to simulate a torn write.
    Torn,
    /// Kills and restarts each node in turn, without waiting for the previous one to catch up.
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
            KillTarget::RuleLeader => match &testbed.automation {
                Some(workload) => Some(testbed.world.leader_of(workload.shard.try_into()?).await?),
                None => None,
            },
            _ => victim(testbed, dice).await,
        };
        let Some(node) = node else { return Ok(None) };
        self.killed = match self.which {
            KillTarget::One | KillTarget::Leader | KillTarget::RuleLeader | KillTarget::Torn => vec![node],
            KillTarget::Rolling | KillTarget::All => testbed.awake(),
        };
        self.killed.shuffle(dice);
        match self.which {
            KillTarget::One | KillTarget::Leader | KillTarget::RuleLeader | KillTarget::Torn => testbed.kill(node)?,
            KillTarget::All => {
                testbed.world.cluster.kill_all()?;
                testbed.look_around();
            }
            // Each node is restarted before the next is killed, without waiting for it to catch up.
            KillTarget::Rolling => {
                for node in self.killed.clone() {
                    testbed.kill(node)?;
                    tokio::time::sleep(Duration::from_millis(dice.random_range(20..800))).await;
                    testbed.start_node(node)?;
                    tokio::time::sleep(Duration::from_millis(dice.random_range(100..1_500))).await;
                }
            }
        }
        let mut what = format!("killed nodes {:?}", self.killed);
        if self.which == KillTarget::Torn {
            let data = testbed.data(node);
            let torn = match dice.random_bool(0.7) {
                true => damage::torn_write(&data, SHARD, dice.random())?,
                false => damage::torn_zeros(&data, SHARD, dice.random())?,
            };
            what.push_str(&format!(
                "; appended {} bytes to {}",
                torn.after.len(),
                torn.path.display()
            ));
        }
        Ok(Some(what))
    }

    async fn heal(&mut self, testbed: &mut Testbed, _: &mut FaultRng) -> Result<FaultEffect> {
        self.killed.iter().try_for_each(|node| testbed.start_node(*node))?;
        if self.which == KillTarget::Torn {
            // The node must truncate the partial record and rejoin. Invariant A checks that nothing acknowledged is
            // lost.
            let node = self.killed[0];
            let ready = async |testbed: &mut Testbed| testbed.is_ready(node).await;
            testbed
                .until("the node with a torn write in its log is ready", WAIT_TIMEOUT, ready)
                .await?;
            testbed.distrust.looked += 1;
        }
        Ok(FaultEffect::new(self.killed.len() as u64, "processes killed"))
    }
}
