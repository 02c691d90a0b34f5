//! What is done to a cluster, one file for each kind of fault. A fault strikes, lasts, and is healed; healing tells whether it
//! met anything: a fault that met nothing has tested nothing.

use anyhow::Result;
use async_trait::async_trait;
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::testbed::Testbed;

mod clients;
mod clocks;
mod corruption;
mod disk_full;
mod fsync;
mod kill;
mod members;
mod network;
mod operations;
mod panics;
mod partition;
mod pause;
mod power;
mod reset;
mod restart;
mod slow_disk;
mod snapshot_cut;
mod transfer;

pub use operations::BACKUP;

/// Where the choices come from.
pub type FaultRng = ChaCha8Rng;

/// What a fault met.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultEffect {
    /// Processes, packets, calls; 0: nothing.
    pub count: u64,
    /// Of what, in words.
    pub what: String,
}

impl FaultEffect {
    fn new(count: u64, what: impl Into<String>) -> Self {
        Self {
            count,
            what: what.into(),
        }
    }
}

/// A fault that can be put in and taken away.
#[async_trait(?Send)]
pub trait Fault {
    /// Breaks something; says what, or `None` when there is nothing of the kind to break now.
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>>;
    /// Mends it, and waits for nothing: the run looks for how long the cluster needs.
    async fn heal(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<FaultEffect>;
}

/// What a fault takes away while it lasts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    /// Nothing: the cluster goes on serving.
    Nothing,
    /// A node, so that nothing else may be taken if service is to go on.
    Node,
    /// Service, until it is healed.
    Service,
}

/// A kind of fault.
pub struct Kind {
    /// Its name, in scenarios, logs and tables.
    pub name: &'static str,
    /// What it does.
    pub about: &'static str,
    /// The invariants that the table of faults asks for.
    pub holds: &'static str,
    /// What it takes away.
    pub takes: Impact,
    /// How long it lasts, in milliseconds: from, to.
    pub lasts_ms: (u64, u64),
    /// Nothing else is broken meanwhile: it ends with something being replaced.
    pub alone: bool,
    /// Makes one.
    pub make: fn() -> Box<dyn Fault>,
}

/// All of them.
pub const ALL: &[&[Kind]] = &[
    kill::KINDS,
    power::KINDS,
    corruption::KINDS,
    disk_full::KINDS,
    fsync::KINDS,
    slow_disk::KINDS,
    partition::KINDS,
    network::KINDS,
    reset::KINDS,
    pause::KINDS,
    clocks::KINDS,
    members::KINDS,
    operations::KINDS,
    snapshot_cut::KINDS,
    restart::KINDS,
    transfer::KINDS,
    clients::KINDS,
    panics::KINDS,
];

/// All kinds, in the order of the table.
pub fn all() -> impl Iterator<Item = &'static Kind> {
    ALL.iter().copied().flatten()
}

/// The kind of this name.
pub fn named(name: &str) -> Option<&'static Kind> {
    all().find(|kind| kind.name == name)
}

/// The leader more often than not, else any node that is awake.
async fn victim(testbed: &mut Testbed, dice: &mut FaultRng) -> Option<u64> {
    // Drawn even if there is no leader, so that timing does not change the faults that follow.
    let wants_leader = dice.random_bool(0.6);
    let leader = testbed.leader().await.filter(|_| wants_leader);
    let awake = testbed.awake();
    let other = any(&awake, dice);
    leader.filter(|leader| awake.contains(leader)).or(other)
}

/// One of these.
fn any(of: &[u64], dice: &mut FaultRng) -> Option<u64> {
    of.choose(dice).copied()
}
