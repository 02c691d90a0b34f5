//! Decides when a conversation stays with an assignee who is offline or at capacity.

use crate::event::{Event, UnassignReason};
use crate::ids::{AgentId, Channel};
use crate::rejection::Rejection;
use crate::settings::AbsentAssignee;
use crate::state::draft::Draft;
use crate::state::platform::out_of_office;
use crate::state::rows::conversation::Conversation;
use crate::view::Presence;

/// The log version from which a disabled agent is always offline. Only work that can wait for an assignee reaches an
/// offline agent, and that requires [`is_person`].
pub(crate) const DISABLED_IS_OFFLINE_SINCE: u16 = 2;
/// The log version from which an assignee who is signed in keeps a snoozed chat, and from which a conversation that
/// leaves an absent assignee records the kind of absence.
pub(crate) const ABSENCES_SINCE: u16 = 2;

/// Checks that the agent exists and is not disabled.
pub(crate) fn must_be_enabled(d: &Draft<'_>, agent: AgentId) -> Result<(), Rejection> {
    if d.agent(agent)?.disabled && d.version >= DISABLED_IS_OFFLINE_SINCE {
        let why = "the agent is disabled".to_owned();
        return Err(Rejection::NotEligible { why });
    }
    Ok(())
}

/// Returns whether the agent exists, is not disabled and is not a bot.
pub(crate) fn is_person(d: &Draft<'_>, agent: AgentId) -> bool {
    d.agent(agent)
        .is_ok_and(|agent| !agent.disabled && !agent.settings.is_bot())
}

pub(crate) fn is_offline(d: &Draft<'_>, agent: AgentId) -> bool {
    d.agent(agent).is_ok_and(|agent| agent.presence == Presence::Offline)
}

/// Returns whether an open conversation stays with its assignee regardless of their presence and load.
pub(crate) fn keeps_assignee(d: &Draft<'_>, row: &Conversation) -> bool {
    row.can_wait() && row.owner().is_some_and(|agent| is_person(d, agent))
}

/// Returns whether the agent is occupied by any conversation that they could not leave overnight.
pub(crate) fn has_live_work(d: &Draft<'_>, agent: AgentId) -> bool {
    let ids = (d.base().conversations_of_agent(agent)).chain(d.changes.conversations.keys().copied());
    ids.filter_map(|id| d.conversation(id).ok())
        .any(|row| row.occupants().contains(&agent) && !(row.owner() == Some(agent) && keeps_assignee(d, row)))
}

/// Returns the queue's rule for absent assignees, or `None` unless the conversation's assignee is offline.
pub(crate) fn absence_rule(d: &Draft<'_>, row: &Conversation) -> Option<AbsentAssignee> {
    row.assignee().filter(|agent| is_offline(d, *agent))?;
    Some(d.queue(row.queue?).ok()?.settings.absent_assignee)
}

/// Returns whether the conversation could wait for its assignee, but they are out of office.
pub(crate) fn awaits_absentee(d: &Draft<'_>, row: &Conversation) -> bool {
    keeps_assignee(d, row) && row.owner().is_some_and(|agent| out_of_office::is_absent(d, agent))
}

/// Returns the reason for taking a conversation from an agent who is not working.
pub(crate) fn absence_reason(d: &Draft<'_>, agent: AgentId) -> UnassignReason {
    if d.version < ABSENCES_SINCE {
        UnassignReason::Reassigned
    } else if d.agent(agent).is_ok_and(|row| row.disabled) {
        UnassignReason::Deactivated
    } else if out_of_office::is_absent(d, agent) {
        UnassignReason::OutOfOffice
    } else if is_offline(d, agent) {
        UnassignReason::SignedOut
    } else {
        UnassignReason::Away
    }
}

/// Lets the agent take one more conversation on `channel` even if they have no capacity for it.
pub(crate) fn waive_capacity(d: &mut Draft<'_>, agent: AgentId, channel: &Channel) -> Result<(), Rejection> {
    if d.agent(agent)?.supply(agent).no_capacity_for(channel).is_some() {
        d.agent_mut(agent)?.over_capacity = true;
        d.emit(Event::CapacityWaived { agent });
    }
    Ok(())
}
