//! Adds and removes a conversation's participants other than the customer and the assignee. These are agents invited to
//! a consultation, conference or warm transfer, and supervisors who monitor, whisper or barge in.
//!
//! - Agents invited to a consultation or conference take part while the conversation is assigned or paused. They leave
//!   when it is requeued, cold-transferred, manually reassigned, snoozed or closed. Supervisors stay until it is
//!   closed.
//! - An invitation is withdrawn when its sender stops being the assignee. Like an offer, it can be answered until its
//!   expiry timer is applied.
//! - The assignee changes an invited participant's role by inviting them again. This needs no answer, because the
//!   conversation already counts toward that participant's capacity.
//! - A warm transfer withdraws pending invitations. The other participants stay.
//! - When the assignee's lease ends or they sign out, the connected agent who has been in the conference longest takes
//!   over, because the customer is already talking to them. If there is none, the conversation is requeued.
//! - If the customer can already see the new assignee, no leave and join entries are shown. The transcript records
//!   [`EntryKind::TookOver`] instead, which only staff see.
//! - A disconnected agent remains a participant until their lease ends.
//! - A conference participant's message counts as a first reply. A supervisor's message does not.

use super::{offer, start};
use crate::command::factor::Factor;
use crate::command::{Body, Principal, Role};
use crate::event::{AgentItemKind, EntryKind, Event, OfferOutcome, Receipt, UnassignReason};
use crate::ids::{AgentId, ConversationId, Epoch, Millis};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::draft::{Draft, must_be_connected};
use crate::state::rows::agent::presence_name;
use crate::state::rows::conversation::{Alarm, Conversation, Stage};
use crate::state::validate;

impl Conversation {
    /// Returns the agent's role if they are a participant other than the assignee.
    pub(crate) fn role_of(&self, agent: AgentId) -> Option<Role> {
        let all = &self.extras.as_ref()?.participants;
        all.iter().find(|(who, _)| *who == agent).map(|(_, role)| *role)
    }

    /// Returns the role and the deadline of the agent's pending invitation, if any.
    pub(crate) fn invitation_of(&self, agent: AgentId) -> Option<(Role, Millis)> {
        let all = &self.extras.as_ref()?.invited;
        let found = all.iter().find(|(who, _, _)| *who == agent);
        found.map(|&(_, role, until_ms)| (role, until_ms))
    }

    /// Returns the participants in the order in which they joined.
    fn participants(&self) -> Vec<(AgentId, Role)> {
        self.extras
            .as_ref()
            .map(|extras| extras.participants.clone())
            .unwrap_or_default()
    }

    /// Returns the assignee if the conversation is assigned or paused.
    pub(crate) fn owner(&self) -> Option<AgentId> {
        match self.stage {
            Stage::Assigned { agent, .. } | Stage::Paused { agent, .. } => Some(agent),
            _ => None,
        }
    }

    fn must_have_place(&self) -> Result<(), Rejection> {
        let taken = self
            .extras
            .as_ref()
            .map_or(0, |extras| extras.participants.len() + extras.invited.len());
        validate::at_most("number of participants", taken + 1, limits::PARTICIPANTS_MAX)
    }
}

fn not_eligible(why: impl Into<String>) -> Rejection {
    Rejection::NotEligible { why: why.into() }
}

// ---- invited agents

pub(crate) fn invite(
    d: &mut Draft<'_>,
    id: ConversationId,
    (by, epoch): (AgentId, Epoch),
    agent: AgentId,
    role: Role,
) -> Result<Receipt, Rejection> {
    if role.supervises() {
        let why = format!(
            "`{}` is a supervisor role; agents can be invited only as `consult` or `conference`",
            role.as_str()
        );
        return Err(validate::invalid("role", why));
    }
    validate::owner(d, id, by, epoch)?;
    if agent == by {
        return Err(not_eligible("the agent is already the assignee"));
    }
    let who = d.agent(agent)?;
    must_be_connected(who)?;
    let row = d.conversation(id)?;
    let deadline_ms = match (row.role_of(agent), row.invitation_of(agent)) {
        (Some(is), _) if is == role || is.supervises() => {
            return Err(not_eligible(format!(
                "the agent is already a participant with the role `{}`",
                is.as_str()
            )));
        }
        (Some(_), _) => {
            change_role(d, id, agent, role)?;
            return Ok(Receipt {
                epoch: Some(epoch),
                ..d.receipt_for(id)
            });
        }
        (None, Some((is, until_ms))) => {
            let why = format!(
                "the agent already has an invitation for the role `{}`, which expires at {until_ms} (Unix milliseconds)",
                is.as_str()
            );
            return Err(not_eligible(why));
        }
        (None, None) => {
            row.must_have_place()?;
            offer::must_have_capacity(who, agent, &row.channel)?;
            let queue = row.queue.ok_or(Rejection::NothingOutstanding)?;
            let timeout_ms = match d.queue(queue)?.settings.offer_timeout_ms {
                0 => limits::INVITATION_MS,
                timeout_ms => timeout_ms,
            };
            d.at_ms.saturating_add(timeout_ms)
        }
    };
    let row = d.conversation_mut(id)?;
    let invited = &mut row.extras_mut().invited;
    let at = invited.partition_point(|(who, _, _)| *who < agent);
    invited.insert(at, (agent, role, deadline_ms));
    row.set_alarm(Alarm::InvitationEnd(agent), deadline_ms);
    d.agent_item(
        agent,
        AgentItemKind::Invited {
            conversation: id,
            role,
            by,
            deadline_ms,
        },
    )?;
    Ok(Receipt {
        epoch: Some(epoch),
        ..d.receipt_for(id)
    })
}

pub(crate) fn answer(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    accept: bool,
) -> Result<Receipt, Rejection> {
    let who = d.agent(agent)?;
    let row = d.conversation(id)?;
    let Some((role, _)) = row.invitation_of(agent) else {
        return match row.role_of(agent) {
            // Accepting twice is idempotent.
            Some(role) if accept && !role.supervises() => Ok(d.receipt_for(id)),
            _ => Err(Rejection::OfferOver {
                why: "the agent has no pending invitation to this conversation".to_owned(),
            }),
        };
    };
    if !accept {
        let reason = String::new();
        end_invitation(d, id, agent, OfferOutcome::Declined { reason })?;
        return Ok(d.receipt_for(id));
    }
    must_be_connected(who)?;
    offer::must_have_capacity(who, agent, &row.channel)?;
    end_invitation(d, id, agent, OfferOutcome::Accepted)?;
    add_participant(d, id, agent, role)?;
    let at_ms = d.at_ms;
    d.agent_mut(agent)?.idle_since_ms = at_ms;
    let seq = d.conversation(id)?.last_seq;
    Ok(Receipt {
        seq: Some(seq),
        ..d.receipt_for(id)
    })
}

/// Expires an invitation that was not answered in time.
pub(crate) fn invitation_end(d: &mut Draft<'_>, id: ConversationId, agent: AgentId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::InvitationEnd(agent))?;
    end_invitation(d, id, agent, OfferOutcome::Expired)?;
    Ok(d.receipt_for(id))
}

pub(crate) fn remove(
    d: &mut Draft<'_>,
    id: ConversationId,
    (by, epoch): (AgentId, Epoch),
    agent: AgentId,
) -> Result<Receipt, Rejection> {
    validate::owner(d, id, by, epoch)?;
    let row = d.conversation(id)?;
    match (row.role_of(agent), row.invitation_of(agent)) {
        (Some(role), _) if role.supervises() => {
            return Err(Rejection::NotPermitted {
                why: "the assignee cannot remove a supervisor from the conversation".to_owned(),
            });
        }
        (Some(_), _) => go(d, id, agent, AgentItemKind::REMOVED)?,
        (None, Some(_)) => {
            let why = "canceled by the assignee".to_owned();
            end_invitation(d, id, agent, OfferOutcome::Withdrawn { why })?;
        }
        (None, None) => return Err(Rejection::NotAParticipant),
    }
    Ok(Receipt {
        epoch: Some(epoch),
        ..d.receipt_for(id)
    })
}

/// Completes a warm transfer by assigning the conversation to an invited participant. The conversation gets a new epoch
/// (fencing token), and its original start time is kept for queue ordering.
pub(crate) fn complete_transfer(
    d: &mut Draft<'_>,
    id: ConversationId,
    (by, epoch): (AgentId, Epoch),
    to: AgentId,
) -> Result<Receipt, Rejection> {
    validate::owner(d, id, by, epoch)?;
    match d.conversation(id)?.role_of(to) {
        None => return Err(Rejection::NotAParticipant),
        Some(role) if role.supervises() => {
            let why = format!(
                "the agent joined with the supervisor role `{}`, and a warm transfer requires an invited agent",
                role.as_str()
            );
            return Err(not_eligible(why));
        }
        Some(_) => must_be_connected(d.agent(to)?)?,
    }
    let how = Factor::WarmTransfer.with(&offer::name_of(d, by));
    offer::explain(d, id, to, how)?;
    transfer_ownership(d, id, to, UnassignReason::Transferred)?;
    let row = d.conversation(id)?;
    Ok(Receipt {
        seq: Some(row.last_seq),
        epoch: Some(row.epoch),
        ..d.receipt_for(id)
    })
}

/// Reassigns a conversation from its assignee to the participant `to`, and withdraws pending invitations.
pub(crate) fn transfer_ownership(
    d: &mut Draft<'_>,
    id: ConversationId,
    to: AgentId,
    reason: UnassignReason,
) -> Result<(), Rejection> {
    end_invitations(d, id, &format!("the assignee left ({})", reason_name(&reason)))?;
    start::lose_owner(d, id, reason)?;
    let at_ms = d.at_ms;
    d.conversation_mut(id)?.waiting_since_ms = at_ms;
    offer::assign(d, id, to)
}

// ---- supervisors

pub(crate) fn join_as(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, role: Role) -> Result<Receipt, Rejection> {
    if !role.supervises() {
        let why = format!(
            "`{}` requires an invitation; a supervisor can join as `monitor`, `whisper` or `barge`",
            role.as_str()
        );
        return Err(validate::invalid("role", why));
    }
    let who = d.agent(agent)?;
    must_be_connected(who)?;
    let row = d.conversation(id)?;
    if !row.open() {
        return Err(validate::wrong_state(row, "open"));
    }
    if row.owner() == Some(agent) {
        return Err(not_eligible("the agent is already the assignee"));
    }
    if row.invitation_of(agent).is_some() {
        return Err(not_eligible(
            "the agent must first accept or decline their pending invitation",
        ));
    }
    match row.role_of(agent) {
        Some(is) if is == role => return Ok(d.receipt_for(id)),
        Some(is) if !is.supervises() => {
            let why = format!(
                "the agent is a participant with the role `{}` and must leave the conversation first",
                is.as_str()
            );
            return Err(not_eligible(why));
        }
        Some(_) => change_role(d, id, agent, role)?,
        None => {
            row.must_have_place()?;
            add_participant(d, id, agent, role)?;
        }
    }
    Ok(Receipt {
        seq: Some(d.conversation(id)?.last_seq),
        ..d.receipt_for(id)
    })
}

// ---- all participants

pub(crate) fn leave(d: &mut Draft<'_>, id: ConversationId, agent: AgentId) -> Result<Receipt, Rejection> {
    d.agent(agent)?;
    let row = d.conversation(id)?;
    if row.owner() == Some(agent) {
        return Err(not_eligible(
            "the assignee cannot leave a conversation; close, transfer or snooze it instead",
        ));
    }
    if row.role_of(agent).is_none() {
        return Err(Rejection::NotAParticipant);
    }
    go(d, id, agent, "left")?;
    Ok(Receipt {
        seq: Some(d.conversation(id)?.last_seq),
        ..d.receipt_for(id)
    })
}

pub(crate) fn whisper(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    body: &Body,
) -> Result<Receipt, Rejection> {
    validate::body(body)?;
    d.agent(agent)?;
    let row = d.conversation(id)?;
    if !row.open() {
        return Err(validate::wrong_state(row, "open"));
    }
    match row.role_of(agent) {
        _ if row.owner() == Some(agent) => {}
        None => return Err(Rejection::NotAParticipant),
        Some(role) if role.whispers() => {}
        Some(_) => {
            return Err(Rejection::NotPermitted {
                why: "a monitoring supervisor cannot send whispers; switch to the `whisper` or `barge` role first"
                    .to_owned(),
            });
        }
    }
    let body = body.clone();
    let seq = d.entry(id, EntryKind::Whisper { agent, body })?;
    Ok(Receipt {
        seq: Some(seq),
        ..d.receipt_for(id)
    })
}

/// Checks that a participant may write to the customer, and returns whether their message counts as an agent's reply. A
/// supervisor's message does not count.
pub(crate) fn may_speak(d: &Draft<'_>, id: ConversationId, agent: AgentId) -> Result<bool, Rejection> {
    d.agent(agent)?;
    match d.conversation(id)?.role_of(agent) {
        None => Err(Rejection::NotAParticipant),
        Some(role) if role.speaks() => Ok(!role.supervises()),
        Some(role) => Err(Rejection::NotPermitted {
            why: format!(
                "a participant with the role `{}` cannot write to the customer; this requires `conference` or `barge`",
                role.as_str()
            ),
        }),
    }
}

// ---- reactions to changes in the conversation or its agents

/// Withdraws all invitations and removes the invited participants, except `next_owner`. Supervisors stay.
pub(crate) fn remove_guests(
    d: &mut Draft<'_>,
    id: ConversationId,
    reason: &UnassignReason,
    next_owner: Option<AgentId>,
) -> Result<(), Rejection> {
    let why = reason_name(reason);
    end_invitations(d, id, why)?;
    for (agent, role) in d.conversation(id)?.participants() {
        if !role.supervises() && Some(agent) != next_owner {
            go(d, id, agent, why)?;
        }
    }
    Ok(())
}

/// Withdraws all invitations and removes all participants when a conversation closes.
pub(crate) fn remove_all_participants(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    end_invitations(d, id, "closed")?;
    for (agent, _) in d.conversation(id)?.participants() {
        go(d, id, agent, "closed")?;
    }
    Ok(())
}

/// Replaces a departed assignee with the connected agent who has been in the conference longest. Returns `false` if
/// there is no such agent.
pub(crate) fn succeed(d: &mut Draft<'_>, id: ConversationId, reason: &UnassignReason) -> Result<bool, Rejection> {
    let conferring = d.conversation(id)?.participants();
    let next = conferring
        .into_iter()
        .find(|(agent, role)| *role == Role::Conference && d.agent(*agent).is_ok_and(|row| row.is_connected()));
    if let Some((next, _)) = next {
        let (owner, why) = (d.conversation(id)?.owner(), reason_name(reason));
        let owner = owner.map_or_else(String::new, |owner| offer::name_of(d, owner));
        offer::explain(
            d,
            id,
            next,
            format!("took over during a conference when {owner} left ({why})"),
        )?;
        transfer_ownership(d, id, next, reason.clone())?;
    }
    Ok(next.is_some())
}

/// Returns whether the agent is connected and takes part in the conversation's conference.
pub(crate) fn is_in_conference(d: &Draft<'_>, id: ConversationId, agent: AgentId) -> Result<bool, Rejection> {
    Ok(d.conversation(id)?.role_of(agent) == Some(Role::Conference) && d.agent(agent)?.is_connected())
}

/// Removes an agent from the conversation's additional participants, if they are one, because they are becoming its
/// assignee. Returns the transcript entry that announces the new assignee.
pub(crate) fn becomes_owner(d: &mut Draft<'_>, id: ConversationId, agent: AgentId) -> Result<EntryKind, Rejection> {
    match d.conversation(id)?.role_of(agent) {
        Some(role) if role.for_customer() => {
            end_role(d, id, (agent, role), AgentItemKind::BECAME_ASSIGNEE)?;
            Ok(EntryKind::TookOver { agent })
        }
        _ => {
            go(d, id, agent, AgentItemKind::BECAME_ASSIGNEE)?;
            Ok(EntryKind::Joined { agent })
        }
    }
}

/// Withdraws an offline agent's invitation to the conversation, and removes them as a participant.
pub(crate) fn is_offline(d: &mut Draft<'_>, id: ConversationId, agent: AgentId) -> Result<(), Rejection> {
    let is = presence_name(&d.agent(agent)?.presence);
    if d.conversation(id)?.invitation_of(agent).is_some() {
        let why = format!("agent is {is}");
        end_invitation(d, id, agent, OfferOutcome::Withdrawn { why })?;
    }
    go(d, id, agent, is)
}

/// Ends an agent's monitor, whisper and barge roles when their permissions may have narrowed. If they are still
/// permitted to, they can join again.
pub(crate) fn loses_rights(d: &mut Draft<'_>, agent: AgentId) -> Result<(), Rejection> {
    let theirs: Vec<_> = d.base().conversations_of_agent(agent).collect();
    for id in theirs {
        if d.conversation(id)?.role_of(agent).is_some_and(Role::supervises) {
            go(d, id, agent, "permissions changed")?;
        }
    }
    Ok(())
}

// ---- helpers

fn add_participant(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, role: Role) -> Result<(), Rejection> {
    d.occupying(id, |row| row.extras_mut().participants.push((agent, role)))?;
    announce(d, id, agent, role)
}

/// Changes a participant's role and treats them as the most recent to join. The order of joining decides who takes over
/// if the assignee leaves.
fn change_role(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, role: Role) -> Result<(), Rejection> {
    let before = d.conversation(id)?.role_of(agent);
    d.occupying(id, |row| {
        let all = &mut row.extras_mut().participants;
        all.retain(|(who, _)| *who != agent);
        all.push((agent, role));
    })?;
    // If the new role is hidden from the customer, show the customer that the participant left.
    if let Some(before) = before.filter(|before| before.for_customer() && !role.for_customer()) {
        d.entry(id, EntryKind::ParticipantLeft { agent, role: before })?;
    }
    announce(d, id, agent, role)
}

fn announce(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, role: Role) -> Result<(), Rejection> {
    d.entry(id, EntryKind::ParticipantJoined { agent, role })?;
    d.emit(Event::Participant {
        conversation: id,
        agent,
        role,
        joined: true,
    });
    d.agent_item(agent, AgentItemKind::Joined { conversation: id, role })
}

/// Removes a participant and records this in the transcript. Does nothing if the agent is not a participant.
fn go(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, why: &str) -> Result<(), Rejection> {
    let Some(role) = d.conversation(id)?.role_of(agent) else {
        return Ok(());
    };
    d.entry(id, EntryKind::ParticipantLeft { agent, role })?;
    end_role(d, id, (agent, role), why)
}

/// Removes a participant without a transcript entry.
fn end_role(d: &mut Draft<'_>, id: ConversationId, (agent, role): (AgentId, Role), why: &str) -> Result<(), Rejection> {
    d.occupying(id, |row| {
        row.extras_mut().participants.retain(|(who, _)| *who != agent);
        row.compact();
    })?;
    d.emit(Event::Participant {
        conversation: id,
        agent,
        role,
        joined: false,
    });
    d.agent_item(
        agent,
        AgentItemKind::Left {
            conversation: id,
            role,
            why: why.to_owned(),
        },
    )
}

fn end_invitations(d: &mut Draft<'_>, id: ConversationId, why: &str) -> Result<(), Rejection> {
    let extras = d.conversation(id)?.extras.as_ref();
    let invited: Vec<AgentId> = extras
        .map(|extras| extras.invited.iter().map(|(agent, _, _)| *agent).collect())
        .unwrap_or_default();
    for agent in invited {
        let why = why.to_owned();
        end_invitation(d, id, agent, OfferOutcome::Withdrawn { why })?;
    }
    Ok(())
}

fn end_invitation(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    outcome: OfferOutcome,
) -> Result<(), Rejection> {
    let row = d.conversation_mut(id)?;
    row.extras_mut().invited.retain(|(who, _, _)| *who != agent);
    row.compact();
    row.clear_alarm(Alarm::InvitationEnd(agent));
    d.agent_item(
        agent,
        AgentItemKind::InvitationEnded {
            conversation: id,
            outcome,
        },
    )
}

fn reason_name(reason: &UnassignReason) -> &'static str {
    match reason {
        UnassignReason::Closed => "closed",
        UnassignReason::Transferred => "transferred",
        UnassignReason::NoReply => "no reply",
        UnassignReason::LeaseLost => "connection lost",
        UnassignReason::SignedOut => "signed out",
        UnassignReason::Reassigned => "reassigned",
        UnassignReason::Scheduled => "snoozed",
        UnassignReason::OwnerFull => "assignee at capacity",
        UnassignReason::Away => "assignee away",
        UnassignReason::OutOfOffice => "assignee out of office",
        UnassignReason::Deactivated => "assignee deactivated",
    }
}

/// Validates a command that adds a "conversation viewed" record to the audit log. The viewer must be an agent or an
/// administrator, and the conversation may already be archived.
pub(crate) fn record_view(
    d: &mut Draft<'_>,
    conversation: ConversationId,
    by: &Principal,
) -> Result<Receipt, Rejection> {
    match by {
        Principal::Agent(agent) => _ = d.agent(*agent)?,
        Principal::Admin(_) => {}
        Principal::Customer(_) => {
            return Err(validate::invalid(
                "by",
                "only views by agents and administrators can be recorded in the audit log",
            ));
        }
    }
    Ok(d.receipt_for(conversation))
}
