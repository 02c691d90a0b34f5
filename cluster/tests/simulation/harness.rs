//! The simulated cluster, shared by the simulation tests and the known-bug tests.
//!
//! ```text
//!   run (a seed) ──► world: nodes on simulated disks, links and clocks ──► oracle ──► invariant checks
//!                      ▲            ▲
//!                   clients       faults
//! ```

pub(crate) mod catch_up;
mod clients;
mod clock;
mod disk;
pub(crate) mod faults;
mod healing;
mod invariants;
pub(crate) mod leader_crash;
mod ledger;
mod links;
mod members;
mod oracle;
pub(crate) mod run;
pub(crate) mod sites;
pub(crate) mod stillness;
mod watch;
mod watched_log;
mod world;
