//! Simulates recorded traffic under another routing policy.
//!
//! ```text
//!   trace (arrivals, waits, service, presence) ──► people (work, patience) ──┐
//!                                                                            ├─► simulation on the routing core ──► metrics ──► plot
//!   the recorded policy, or a policy from a file ────────────────────────────┘
//! ```
//!
//! Every run sees the same customers. Values that the trace cannot contain, such as the patience of a customer who was answered, are
//! drawn from a generator seeded with the conversation id.
//!
//! Agent presence, handling time and agent actions (pauses, transfers; see `scenario.rs`) are replayed as recorded. A comparison
//! therefore does not show whether agents would work faster under another policy.

pub mod metrics;
pub mod people;
pub mod plot;
mod scenario;
pub mod simulation;
pub mod table;
pub mod trace;

#[cfg(test)]
mod same_policy;
#[cfg(test)]
mod tests;
