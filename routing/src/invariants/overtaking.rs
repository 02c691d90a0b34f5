//! Checks the bound on overtaking that accumulating priority guarantees (invariant J).
//!
//! A conversation i that arrives at aᵢ earns credit at rate bᵢ (L. Kleinrock, "A delay dependent queue discipline",
//! 1964; D. A. Stanford, P. Taylor, I. Ziedins, "Waiting time distributions in the accumulating priority queue",
//! Queueing Systems 77, 2014). If a later arrival j is served first, at time t, it has at least as much credit: b_j (t
//! − a_j) ≥ bᵢ (t − aᵢ). If i waits for W in total, then b_j ≤ b_max and t ≤ aᵢ + W give a_j ≤ aᵢ + W (1 − bᵢ / b_max).
//! No conversation that arrives after that time is served before i.
//!
//! The bound applies to two conversations in the same queue, while its rates are unchanged, if:
//!
//! - each kept its priority and could be offered throughout (it was not snoozed or held for a disconnected customer),
//! - neither was expedited, and
//! - the agent who took j was also eligible for i.

use super::{Violation, holds};
use crate::ids::{ConversationId, Millis};
use crate::limits::PRIORITIES;

/// A record of when a conversation arrived and when it was served. It is used to check that a queue served its
/// conversations in a valid order.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Service {
    /// The conversation that was served.
    pub conversation: ConversationId,
    /// The conversation's priority, from 0 (lowest) to 9 (highest).
    pub priority: u8,
    /// The time at which the conversation started waiting, in Unix milliseconds.
    pub since_ms: Millis,
    /// The time at which an agent was chosen for the conversation, in Unix milliseconds.
    pub at_ms: Millis,
}

/// Checks that a queue served a later arrival before an earlier one only when their priorities allowed it. Every pair
/// of conversations is compared.
///
/// `served` must be in order of service. `rates` is the credit that a waiting conversation earns per millisecond at
/// each priority.
///
/// # Errors
/// Returns a violation if a conversation was overtaken by one that arrived too late to go first. The module
/// documentation derives the limit.
pub fn check(rates: &[u32; PRIORITIES], served: &[Service]) -> Result<(), Violation> {
    let highest = u128::from(rates.iter().copied().max().unwrap_or(0));
    for (at, last) in served.iter().enumerate() {
        let rate = u128::from(rates[usize::from(last.priority)]);
        let waited_ms = u128::from(last.at_ms.saturating_sub(last.since_ms));
        for before in &served[..at] {
            // The bound is violated if (a_j − aᵢ) × b_max > W × (b_max − bᵢ).
            let later_ms = u128::from(before.since_ms.saturating_sub(last.since_ms));
            holds('J', later_ms * highest <= waited_ms * (highest - rate), || {
                format!("{last:?} was overtaken by {before:?}, which arrived later than rates {rates:?} allow")
            })?;
        }
    }
    Ok(())
}
