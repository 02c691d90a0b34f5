//! Follow-up changes that run once after every successful command, such as resuming a paused conversation when its
//! agent has capacity again.

use std::sync::Arc;

use super::config::{business_hours, policy, references};
use super::conversation::{
    asynchronous, escalate, eviction, ownership, response, resume, sla, start, transfer_exclusion,
};
use super::draft::{Changes, Draft};
use super::platform::{automation, contact_expiry, downloads, outbox, records};
use super::presence;
use super::rows::agent::Agent;
use crate::ids::{AgentId, QueueId};
use crate::rejection::Rejection;
use crate::view::Presence;

/// Adds a successful command's indirect effects to its uncommitted changes, such as resumed conversations and a new
/// policy version. Returns the complete set of changes to commit.
pub(crate) fn follow(mut draft: Draft<'_>) -> Result<Changes, Rejection> {
    let d = &mut draft;
    references::check_deletions(d)?;
    queues(d)?;
    asynchronous::release_stranded(d)?;
    let changed: Vec<AgentId> = d.changes.agents.keys().copied().collect();
    for id in changed {
        start::release_futile_waits(d, id)?;
    }
    // Collect the agents again, because the previous step may have removed participants from conversations.
    let touched: Vec<AgentId> = d.changes.agents.keys().copied().collect();
    for id in &touched {
        if d.agent(*id).is_ok_and(Agent::is_connected) {
            resume::resume_when_capacity_frees(d, *id)?;
        }
    }
    for id in touched {
        check_capacity(d, id)?;
    }
    asynchronous::apply_queue_rules(d)?;
    automation::hold::follow(d)?;
    transfer_exclusion::review(d)?;
    outbox::update(d)?;
    downloads::fail_for_deleted_accounts(d)?;
    response::follow(d)?;
    sla::follow(d)?;
    release_records(d)?;
    contact_expiry::unmark_active(d)?;
    mark_updated(d);
    eviction::schedule(d);
    policy::note_version(d);
    Ok(draft.changes)
}

/// Deletes the records of the conversations that leave the state.
fn release_records(d: &mut Draft<'_>) -> Result<(), Rejection> {
    let removed = d.changes.conversations.iter().filter(|(_, row)| row.is_none());
    for id in Vec::from_iter(removed.map(|(id, _)| *id)) {
        records::release_conversation(d, id)?;
    }
    Ok(())
}

/// Advances `updated_at_ms` of the conversations whose fields changed. A transcript entry does so by itself.
fn mark_updated(d: &mut Draft<'_>) {
    let (stored, at_ms) = (d.stored(), d.at_ms);
    for row in d.changes.conversations.values_mut().flatten() {
        let Some(before) = stored.conversations.get(&row.id) else {
            continue;
        };
        if row.status() != before.status() {
            Arc::make_mut(row).tracking.activity.status_change_ms = at_ms;
        }
        if row.priority != before.priority
            || row.status() != before.status()
            || row.notes.disposition != before.notes.disposition
            || row.features().tags != before.features().tags
            || !Arc::ptr_eq(&row.attributes, &before.attributes)
        {
            Arc::make_mut(row).tracking.updated_at_ms = at_ms;
        }
    }
}

/// Applies changed queue settings and business hours to the conversations already in those queues.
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

/// Updates an agent's `over_capacity` flag. If the agent is draining (taking no new work) and has finished their last
/// live conversation, also sets them to away.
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
    if row.presence == Presence::Draining && !ownership::has_live_work(d, id) {
        presence::set(d, id, Presence::Away(presence::DRAINED.to_owned()))?;
    }
    Ok(())
}
