//! Simulates recorded traffic under another routing policy.
//!
//! ```text
//! trace (arrivals, waits, presence) ──► people (handling time, patience) ──┐
//!                                                                          ├─► simulation ──► metrics ──► table, plot
//! the recorded policy, or a policy from a file ────────────────────────────┘
//! ```
//!
//! Every run has the same customers. Values that the trace cannot contain, such as the patience of a customer who was
//! answered, are sampled with a generator seeded by the conversation ID.
//!
//! For imported conversations, the agents' shifts are inferred from their replies (`imported.rs`).
//!
//! # Example
//!
//! Compare an exported history with a simulation of the policy that it was exported with:
//!
//! ```
//! use replay::metrics::recorded;
//! use replay::people::People;
//! use replay::simulation::{ReplayError, recorded_plan, simulate};
//! use replay::table::table;
//! use replay::trace::Trace;
//!
//! fn compare(trace: &Trace) -> Result<String, ReplayError> {
//!     let people = People::of(&trace.conversations);
//!     let plan = recorded_plan(trace)?;
//!     // Agents take two seconds to accept an offer.
//!     let simulated = simulate(trace, &people, &plan, 2_000)?;
//!     Ok(table(&[recorded(trace), simulated]))
//! }
//! ```
//!
//! # Out of scope
//!
//! Agent presence, handling times and agent actions such as pauses and transfers are replayed as recorded. A comparison
//! therefore does not show whether agents would behave differently under another policy. The crate does not export
//! traces from a cluster or read them from disk.

pub mod imported;
pub mod metrics;
pub mod people;
pub mod plot;
mod scenario;
pub mod simulation;
pub mod table;
pub mod trace;
pub mod waits;

#[cfg(test)]
mod same_policy;
#[cfg(test)]
mod tests;
