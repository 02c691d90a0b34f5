//! The records that mark agents as out of office.
//!
//! The state machine can read only the keys of [records](super::records), so a key holds both the agent and the time
//! at which the absence ends. An absence therefore ends without a timer.

use super::records::KeyRange;
use crate::ids::{AgentId, Millis};

/// The collection of the absences. If an agent has several, the one that ends last applies.
pub const COLLECTION: &str = "agents.out_of_office";
/// The log version that adds out of office.
pub const SINCE: u16 = 2;

/// Returns the key of an absence that lasts until `until_ms`, which is [`Millis::MAX`] if it has no end.
pub fn key(agent: AgentId, until_ms: Millis) -> String {
    format!("{agent}/{until_ms:020}")
}

/// Returns the agent and the end that a [`key`] holds.
pub fn parse(key: &str) -> Option<(AgentId, Millis)> {
    let (agent, until_ms) = key.split_once('/')?;
    Some((agent.parse().ok()?, until_ms.parse().ok()?))
}

/// Returns the range of an agent's keys, which are ordered by their end.
pub fn keys_of(agent: AgentId) -> KeyRange {
    KeyRange::prefix(format!("{agent}/"))
}
