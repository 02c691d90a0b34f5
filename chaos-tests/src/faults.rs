//! The faults that can be injected into a cluster, with one module per category.
//!
//! A fault is injected, stays active for a while, and is then healed. Healing reports what the fault affected, so that
//! a fault with no effect is not mistaken for a successful test.

use anyhow::Result;
use async_trait::async_trait;
use rand::Rng;
use rand::seq::IndexedRandom;
use rand_chacha::ChaCha8Rng;

use crate::testbed::Testbed;

mod bucket;
mod clients;
mod clocks;
mod corruption;
mod derived;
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
mod sealing;
mod sharding;
mod slow_disk;
mod snapshot_cut;
mod transfer;

pub use operations::BACKUP;
pub(crate) use sharding::is_sharding;

/// The seeded random number generator that selects faults, their targets and their parameters.
pub type FaultRng = ChaCha8Rng;

/// The measured effect of an injected fault, such as the number of packets that it dropped.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultEffect {
    /// The number of items that the fault affected, such as processes, packets or system calls. It is 0 if the fault
    /// had no effect.
    pub count: u64,
    /// A description of what `count` counts, such as `packets dropped`. The fault log prints it after the number.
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

/// A fault that can be injected into a running cluster and later healed.
#[async_trait(?Send)]
pub trait Fault {
    /// Injects the fault and returns a description of it, or `None` if there is currently no suitable target.
    ///
    /// # Errors
    /// Returns an error if the fault cannot be injected, or if the cluster does not respond to it as required.
    async fn strike(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<Option<String>>;
    /// Removes the fault and returns its effect. The caller then measures how long the cluster takes to serve clients
    /// again.
    ///
    /// # Errors
    /// Returns an error if the fault cannot be removed, or if the affected node does not recover as required.
    async fn heal(&mut self, testbed: &mut Testbed, dice: &mut FaultRng) -> Result<FaultEffect>;
}

/// How much of the cluster a fault makes unavailable while it is active.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Impact {
    /// The cluster keeps serving clients, so the fault can be combined with another one.
    Nothing,
    /// One node is unavailable, so a second failure could cost the cluster its quorum.
    Node,
    /// The whole cluster is unavailable until the fault is healed.
    Service,
}

/// The definition of a fault that scenarios can inject, such as `kill-leader`.
pub struct Kind {
    /// The name that identifies the fault in scenarios, logs and reports.
    pub name: &'static str,
    /// A one-line description of the fault, which `kaiwa-chaos list` prints.
    pub about: &'static str,
    /// The invariants that the fault is meant to test, as one identifying letter each, such as `"AHK"`. See
    /// [`crate::invariants`].
    pub holds: &'static str,
    /// How much of the cluster is unavailable while the fault is active.
    pub takes: Impact,
    /// The range from which the fault's duration is drawn, as (minimum, maximum) in milliseconds.
    pub lasts_ms: (u64, u64),
    /// Whether the fault needs a healthy cluster and must not overlap with another fault.
    pub alone: bool,
    /// Creates an instance of the fault that has not been injected yet.
    pub make: fn() -> Box<dyn Fault>,
}

/// The definitions of all faults, grouped by family.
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
    sealing::KINDS,
    sharding::KINDS,
    bucket::KINDS,
    derived::KINDS,
];

/// Returns the definitions of all faults, in the order in which reports list them.
pub fn all() -> impl Iterator<Item = &'static Kind> {
    ALL.iter().copied().flatten()
}

/// Returns the definition of the fault called `name`, or `None` if there is no such fault.
pub fn named(name: &str) -> Option<&'static Kind> {
    all().find(|kind| kind.name == name)
}

/// Returns whether the fault called `name` works only on a build with failpoints.
pub fn needs_failpoints(name: &str) -> bool {
    let mut kinds = [panics::KINDS, sealing::KINDS, sharding::KINDS].into_iter().flatten();
    name == restart::UPGRADE || name == disk_full::LOW || kinds.any(|kind| kind.name == name)
}

/// Picks the node to inject a fault into: the leader with a probability of 60%, otherwise a random running node.
async fn victim(testbed: &mut Testbed, dice: &mut FaultRng) -> Option<u64> {
    // Drawn even if there is no leader, so that timing does not change the faults that follow.
    let wants_leader = dice.random_bool(0.6);
    let leader = testbed.leader().await.filter(|_| wants_leader);
    let awake = testbed.awake();
    let other = any(&awake, dice);
    leader.filter(|leader| awake.contains(leader)).or(other)
}

/// Picks a random node, or returns `None` if the list is empty.
fn any(of: &[u64], dice: &mut FaultRng) -> Option<u64> {
    of.choose(dice).copied()
}
