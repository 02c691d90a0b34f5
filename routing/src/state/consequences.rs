//! What a change calls for, whichever command made it: asked once, when the command is done and not refused.

use std::sync::Arc;

use super::config::{business_hours, policy};
use super::conversation::{escalate, resume, start, transfer_exclusion};
use super::draft::{Changes, Draft};
use super::platform::outbox;
use super::presence;
use super::rows::agent::Agent;
use crate::ids::{AgentId, QueueId};
use crate::rejection::Rejection;
use crate::view::Presence;

/// Ends the draft of a command that is not refused.
pub(crate) fn follow(mut draft: Draft<'_>) -> Result<Changes, Rejection> {
    let d = &mut draft;
    queues(d)?;
    let changed: Vec<AgentId> = d.changes.agents.keys().copied().collect();
    for id in changed {
        start::release_futile_waits(d, id)?;
    }
    // With those who were guests of what has just lost its owner.
    let touched: Vec<AgentId> = d.changes.agents.keys().copied().collect();
    for id in &touched {
        if d.agent(*id).is_ok_and(Agent::is_connected) {
            resume::resume_when_capacity_frees(d, *id)?;
        }
    }
    for id in touched {
        check_capacity(d, id)?;
    }
    transfer_exclusion::review(d)?;
    outbox::update(d)?;
    policy::note_version(d);
    Ok(draft.changes)
}

/// Other settings hold for those who wait, too.
fn queues(d: &mut Draft<'_>) -> Result<(), Rejection> {
    let changed: Vec<QueueId> = d.changes.queues.keys().copied().collect();
    for id in changed {
        if let (Some(before), true) = (d.stored().queues.get(&id), d.queue(id).is_ok()) {
            business_hours::follow(d, id, before)?;
            escalate::rearm(d, id, &before.settings)?;
        }
    }
    Ok(())
}

/// Whether an agent has more than there is room for; who drains and has nothing left is away.
fn check_capacity(d: &mut Draft<'_>, id: AgentId) -> Result<(), Rejection> {
    let before = d.stored().agents.get(&id);
    let Some(row) = d.changes.agents.get_mut(&id).and_then(Option::as_mut) else {
        return Ok(());
    };
    let lowered = before.is_some_and(|before| !Arc::ptr_eq(&before.settings, &row.settings));
    let over_capacity = !row.fits() && (row.over_capacity || lowered);
    if over_capacity != row.over_capacity {
        Arc::make_mut(row).over_capacity = over_capacity;
    }
    if row.presence == Presence::Draining && row.load.is_empty() {
        presence::set(d, id, Presence::Away(presence::DRAINED.to_owned()))?;
    }
    Ok(())
}
