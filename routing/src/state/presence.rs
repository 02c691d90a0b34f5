//! Agent presence: signing in and out, status changes, disconnection and lease expiry.

use super::conversation::{close, offer, ownership, participants, resume, snooze, start};
use super::draft::Draft;
use super::platform::out_of_office;
use super::rows::agent::presence_name;
use super::rows::conversation::Stage;
use super::validate;
use crate::command::PresenceChange;
use crate::event::{AgentItemKind, OfferOutcome, Receipt, UnassignReason};
use crate::ids::{AgentId, ConversationId, Millis};
use crate::rejection::Rejection;
use crate::view::Presence;

/// The away reason that is set automatically when a draining agent (one who takes no new work) finishes their last
/// conversation.
pub(crate) const DRAINED: &str = "drained";
/// The away reason for an agent who let too many consecutive offers time out.
pub(crate) const OFFER_TIMEOUTS: &str = "offer_timeouts";

/// Sets an agent's presence, and withdraws their offers unless they are available. All presence changes must use this
/// function.
pub(crate) fn set(d: &mut Draft<'_>, agent: AgentId, presence: Presence) -> Result<(), Rejection> {
    let at_ms = d.at_ms;
    let row = d.agent_mut(agent)?;
    if row.presence == presence {
        return Ok(());
    }
    // Reloading the page must not restart the clock of a break.
    if when_connected(&row.presence) != when_connected(&presence) {
        row.presence_since_ms = at_ms;
    }
    let before = std::mem::replace(&mut row.presence, presence.clone());
    d.agent_item(
        agent,
        AgentItemKind::Presence {
            presence: presence.clone(),
        },
    )?;
    if presence != Presence::Available {
        for id in held(d, agent) {
            if d.conversation(id)?.is_offered_to(agent) {
                let why = format!("agent is {}", presence_name(&presence));
                offer::end_for(d, id, agent, OfferOutcome::Withdrawn { why })?;
            }
        }
    }
    snooze::presence_changed(d, agent, &before, &presence)
}

fn when_connected(presence: &Presence) -> &Presence {
    match presence {
        Presence::Disconnected { was, .. } => was,
        other => other,
    }
}

fn held(d: &Draft<'_>, agent: AgentId) -> Vec<ConversationId> {
    d.base().conversations_of_agent(agent).collect()
}

fn requested_presence(change: &PresenceChange) -> Result<Presence, Rejection> {
    Ok(match change {
        PresenceChange::Available => Presence::Available,
        PresenceChange::Away(reason) => {
            validate::name("reason", reason)?;
            Presence::Away(reason.clone())
        }
        PresenceChange::Draining => Presence::Draining,
    })
}

pub(crate) fn sign_in(d: &mut Draft<'_>, agent: AgentId, change: &PresenceChange) -> Result<Receipt, Rejection> {
    let presence = requested_presence(change)?;
    ownership::must_be_enabled(d, agent)?;
    if presence == Presence::Available {
        out_of_office::end(d, agent)?;
    }
    let at_ms = d.at_ms;
    let row = d.agent_mut(agent)?;
    if row.presence == Presence::Offline {
        row.idle_since_ms = at_ms;
        row.signed_in_at_ms = at_ms;
        row.timeouts_in_a_row = 0;
    }
    set(d, agent, presence)?;
    Ok(d.receipt())
}

pub(crate) fn sign_out(d: &mut Draft<'_>, agent: AgentId) -> Result<Receipt, Rejection> {
    if d.agent(agent)?.presence != Presence::Offline {
        go_offline(d, agent, UnassignReason::SignedOut)?;
    }
    Ok(d.receipt())
}

pub(crate) fn change(d: &mut Draft<'_>, agent: AgentId, change: &PresenceChange) -> Result<Receipt, Rejection> {
    let presence = requested_presence(change)?;
    if presence == Presence::Available {
        out_of_office::end(d, agent)?;
    }
    let row = d.agent(agent)?;
    match &row.presence {
        Presence::Offline => {
            return Err(Rejection::WrongPresence {
                is: "offline".to_owned(),
                needs: "signed in".to_owned(),
            });
        }
        // The request raced with the disconnection or came through another API. It takes effect when the agent
        // reconnects.
        Presence::Disconnected { until_ms, .. } => {
            let until_ms = *until_ms;
            set(
                d,
                agent,
                Presence::Disconnected {
                    until_ms,
                    was: Box::new(presence),
                },
            )?;
        }
        _ => {
            d.agent_mut(agent)?.timeouts_in_a_row = 0;
            set(d, agent, presence)?;
        }
    }
    Ok(d.receipt())
}

pub(crate) fn lost(d: &mut Draft<'_>, agent: AgentId) -> Result<Receipt, Rejection> {
    let row = d.agent(agent)?;
    match row.presence.clone() {
        Presence::Offline => {
            return Err(Rejection::WrongPresence {
                is: "offline".to_owned(),
                needs: "signed in".to_owned(),
            });
        }
        Presence::Disconnected { .. } => {}
        was => {
            let until_ms = d.at_ms.saturating_add(row.settings.disconnect_grace_ms);
            set(
                d,
                agent,
                Presence::Disconnected {
                    until_ms,
                    was: Box::new(was),
                },
            )?;
        }
    }
    Ok(d.receipt())
}

pub(crate) fn back(d: &mut Draft<'_>, agent: AgentId) -> Result<Receipt, Rejection> {
    match d.agent(agent)?.presence.clone() {
        Presence::Offline => {
            return Err(Rejection::WrongPresence {
                is: "offline".to_owned(),
                needs: "signed in".to_owned(),
            });
        }
        Presence::Disconnected { was, .. } => set(d, agent, *was)?,
        _ => {}
    }
    Ok(d.receipt())
}

/// Takes a disconnected agent offline when their grace period ends.
pub(crate) fn lease_end(d: &mut Draft<'_>, agent: AgentId) -> Result<Receipt, Rejection> {
    let row = d.agent(agent).map_err(|_| Rejection::NothingOutstanding)?;
    let due: Option<Millis> = row.lease_timer(agent).map(|due| due.at_ms);
    d.must_be_due(due)?;
    go_offline(d, agent, UnassignReason::LeaseLost)?;
    Ok(d.receipt())
}

/// Passes a conversation whose assignee is gone to an agent in its conference, or to the front of its queue.
pub(crate) fn lose(d: &mut Draft<'_>, id: ConversationId, reason: &UnassignReason) -> Result<(), Rejection> {
    if participants::succeed(d, id, reason)? {
        return Ok(());
    }
    start::unassign(d, id, reason.clone())?;
    d.conversation_mut(id)?.expedited = true;
    start::requeue(d, id)
}

/// Takes an agent offline and releases their work.
///
/// Each live conversation is handed to another agent in its conference, or else returns to the front of its queue.
/// The agent's wrap-ups, invitations and participant roles end. Paused conversations keep their assignee, unless they
/// are waiting to resume.
fn go_offline(d: &mut Draft<'_>, agent: AgentId, reason: UnassignReason) -> Result<(), Rejection> {
    set(d, agent, Presence::Offline)?;
    resume::without_owner(d, agent, &reason)?;
    for id in held(d, agent) {
        participants::is_offline(d, id, agent)?;
        match d.conversation(id)?.stage {
            _ if ownership::keeps_assignee(d, d.conversation(id)?) => {}
            Stage::Assigned { agent: owner, .. } if owner == agent => lose(d, id, &reason)?,
            Stage::WrapUp { agent: owner, .. } if owner == agent => close::end_wrap_up(d, id)?,
            _ => {}
        }
    }
    debug_assert!(!ownership::has_live_work(d, agent));
    Ok(())
}
