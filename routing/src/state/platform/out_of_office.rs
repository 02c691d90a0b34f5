//! Reads and ends the [absences](crate::platform::out_of_office) of agents.

use super::records;
use crate::ids::AgentId;
use crate::platform::out_of_office::{COLLECTION, SINCE, keys_of, parse};
use crate::platform::records::RecordId;
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::view::Presence;

fn keys(d: &Draft<'_>, agent: AgentId) -> Vec<String> {
    if d.version < SINCE {
        return Vec::new();
    }
    let heads = d.base().records(COLLECTION, &keys_of(agent), usize::MAX);
    heads.into_iter().map(|(key, _)| key).collect()
}

/// Returns whether the agent is out of office and offline. One who signs in as away to answer a customer keeps that
/// conversation.
pub(crate) fn is_absent(d: &Draft<'_>, agent: AgentId) -> bool {
    let is_current = |key: &String| parse(key).is_some_and(|(_, until_ms)| d.at_ms < until_ms);
    d.agent(agent).is_ok_and(|row| row.presence == Presence::Offline) && keys(d, agent).iter().any(is_current)
}

/// Ends the agent's absence, if there is one.
pub(crate) fn end(d: &mut Draft<'_>, agent: AgentId) -> Result<(), Rejection> {
    for key in keys(d, agent) {
        let collection = COLLECTION.to_owned();
        records::delete(d, &RecordId { collection, key })?;
    }
    Ok(())
}
