//! Offers and assignments. The state validates the queue manager's choice and gives the offer an epoch (fencing token).
//!
//! - An offer to several agents has one epoch and one deadline. The first agent to accept gets the conversation. The
//!   other offers end as `taken_by_another`, and a late accept is rejected with `offer_taken`.
//! - A decline or a departing agent ends only that agent's offer. The deadline ends all offers and counts as a timeout
//!   for each agent. Anything that removes the conversation also ends all offers.
//! - An offer keeps the terms it was made with ([`OfferTerms`]): its deadline, how long an agent who declines or misses
//!   it is excluded, and after how many timeouts the agent is set to away. Changed settings apply from the next offer.

use std::sync::Arc;

use super::start;
use super::{idle, message, ownership, participants, response};
use crate::command::factor::Factor;
use crate::command::{Author, Explanation};
use crate::event::{AgentItemKind, Event, OfferOutcome, Receipt};
use crate::ids::{AgentId, Channel, ConversationId, Epoch, Millis, QueueId};
use crate::limits;
use crate::rejection::{CHANNEL_NOT_SERVED, Rejection};
use crate::response::Action;
use crate::settings::{AssignmentMethod, CrossQueue};
use crate::state::draft::{Draft, must_be_connected};
use crate::state::rows::agent::{Agent, presence_name};
use crate::state::rows::conversation::{Alarm, Conversation, OfferTerms, Stage};
use crate::state::rows::queue::Queue;
use crate::state::rows::tenant::OfferTurn;
use crate::state::{presence, validate};
use crate::util::known_bugs;
use crate::view::{NoCapacity, Presence};

pub(crate) fn offer(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    explanation: &Explanation,
) -> Result<Receipt, Rejection> {
    validate::explanation(explanation)?;
    let (row, serving) = waiting(d, id)?;
    may_be_assigned(d.agent(agent)?, agent, row, &serving, d.at_ms)?;
    make(d, id, &[agent], explanation)
}

/// Offers a conversation to several agents at once, skipping those who are no longer eligible.
///
/// The offers share one epoch and one deadline. Each uses its agent's capacity until it ends, and the first agent to
/// accept is assigned. If no agent is eligible, the first agent's rejection is returned.
pub(crate) fn offer_to_many(
    d: &mut Draft<'_>,
    id: ConversationId,
    agents: &[AgentId],
    explanation: &Explanation,
) -> Result<Receipt, Rejection> {
    validate::explanation(explanation)?;
    validate::at_most("number of agents", agents.len(), limits::PARALLEL_OFFERS_MAX)?;
    let twice = |(at, agent): (usize, &AgentId)| agents[..at].contains(agent);
    if agents.is_empty() || agents.iter().enumerate().any(twice) {
        return Err(validate::invalid(
            "agents",
            "must list at least one agent, without duplicates",
        ));
    }
    let (row, serving) = waiting(d, id)?;
    let (mut able, mut refusal) = (Vec::with_capacity(agents.len()), None);
    for agent in agents {
        match d
            .agent(*agent)
            .and_then(|who| may_be_assigned(who, *agent, row, &serving, d.at_ms))
        {
            Ok(()) => able.push(*agent),
            Err(why) => _ = refusal.get_or_insert(why),
        }
    }
    match refusal {
        Some(why) if able.is_empty() => Err(why),
        _ => make(d, id, &able, explanation),
    }
}

pub(super) fn not_in_a_queue() -> Rejection {
    Rejection::WrongState {
        is: "not in one yet".to_owned(),
        needs: "in a queue".to_owned(),
    }
}

fn waiting<'d>(d: &'d Draft<'_>, id: ConversationId) -> Result<(&'d Conversation, Arc<Queue>), Rejection> {
    let row = d.conversation(id)?;
    match (row.stage, row.queue) {
        (Stage::Waiting, Some(queue)) => Ok((row, d.queue(queue)?)),
        (Stage::Waiting, None) => Err(not_in_a_queue()),
        _ => Err(validate::wrong_state(row, "waiting")),
    }
}

/// Creates offers for `agents`, who must be eligible and ordered best first. If the queue has `auto_accept` enabled
/// or the conversation is asynchronous, the first agent is assigned immediately.
fn make(
    d: &mut Draft<'_>,
    id: ConversationId,
    agents: &[AgentId],
    explanation: &Explanation,
) -> Result<Receipt, Rejection> {
    let (Some(&first), Some(queue)) = (agents.first(), d.conversation(id)?.queue) else {
        return Err(Rejection::NothingOutstanding);
    };
    let of = d.queue(queue)?;
    let is_direct = of.settings.auto_accept || !d.conversation(id)?.is_live();
    let epoch = d.next_epoch(id)?;
    let (asked, counted) = (
        if is_direct { &agents[..1] } else { agents },
        d.conversation(id)?.offers.only.is_none(),
    );
    for agent in asked.iter().filter(|_| counted) {
        let at_ms = d.at_ms;
        d.agent_mut(*agent)?.paced(at_ms);
    }
    record_offer_turn(d, id, queue, &of, asked.last().copied().filter(|_| counted))?;
    let policy_version = d.base().policy_version();
    let row = d.conversation_mut(id)?;
    row.notes.explanation = Some(Arc::new(explanation.clone()));
    row.offers.terms = OfferTerms {
        policy_version,
        exclude_ms: of.settings.reoffer_delay_ms,
        auto_away_after_timeouts: of.settings.auto_away_after_timeouts,
    };
    let receipt = Receipt {
        epoch: Some(epoch),
        ..d.receipt_for(id)
    };
    if is_direct {
        assign(d, id, first)?;
        return Ok(receipt);
    }
    let deadline_ms = d.at_ms.saturating_add(of.settings.offer_timeout_ms);
    let stage = Stage::Offered {
        agent: first,
        offered_at_ms: d.at_ms,
        deadline_ms,
    };
    d.enter(id, stage)?.set_alarm(Alarm::OfferDeadline, deadline_ms);
    d.occupying(id, |row| {
        row.offers.also_offered = agents[1..].into();
        row.offers.also_offered.sort_unstable();
    })?;
    let row = d.conversation(id)?;
    let (channel, customer) = (Channel::clone(&row.channel), (*row.customer).clone());
    for agent in agents {
        d.agent_item(
            *agent,
            AgentItemKind::Offered {
                conversation: id,
                epoch,
                deadline_ms,
                queue,
                channel: channel.clone(),
                customer: customer.clone(),
            },
        )?;
    }
    Ok(receipt)
}

/// Saves the current position in the round-robin rotation of agents or the weighted rotation of queues after an offer.
/// This lets a new leader continue the rotation after a failover. `last` is the last agent who received the offer.
fn record_offer_turn(
    d: &mut Draft<'_>,
    id: ConversationId,
    queue: QueueId,
    of: &Queue,
    last: Option<AgentId>,
) -> Result<(), Rejection> {
    let weighted = d.stored().routing.cross_queue == CrossQueue::Weighted;
    let turn = OfferTurn {
        queue,
        agent: last.filter(|_| of.settings.assignment_method == AssignmentMethod::RoundRobin),
        weight: weighted.then_some(of.settings.cross_queue.weight),
        expedited: d.conversation(id)?.expedited,
    };
    if turn.agent.is_some() || turn.weight.is_some() {
        d.record_offer_turn(turn);
    }
    Ok(())
}

/// Checks that the agent can be offered the conversation now. The queue manager has made the same check, but its data
/// may be stale.
fn may_be_assigned(
    who: &Agent,
    agent: AgentId,
    row: &Conversation,
    queue: &Queue,
    at_ms: Millis,
) -> Result<(), Rejection> {
    let no = |why: &str| Err(Rejection::NotEligible { why: why.to_owned() });
    if who.presence != Presence::Available {
        let is = presence_name(&who.presence).to_owned();
        return Err(Rejection::WrongPresence {
            is,
            needs: "available".to_owned(),
        });
    }
    if row.held() {
        return Err(Rejection::WrongState {
            is: "on hold for a disconnected customer".to_owned(),
            needs: "waiting".to_owned(),
        });
    }
    if row.awaits_opening() {
        return no("the conversation arrived outside business hours and must wait until the queue opens");
    }
    if row.queueing().awaits_pick {
        return no("the queue does not assign asynchronous conversations automatically");
    }
    if row.awaits_rules() {
        return no("the automation rules have not been evaluated on the conversation yet");
    }
    if row.excludes(agent) {
        return no("the agent is temporarily excluded from this conversation");
    }
    match row.offers.only {
        Some(only) if only != agent => return no("the conversation is reserved for another agent"),
        // An agent who was requested by name needs neither queue membership nor skills.
        Some(_) => {}
        None => must_qualify(who, row, queue)?,
    }
    // The rate limit and warm-up do not apply to an agent who was requested by name.
    match row.offers.only {
        Some(_) => must_have_capacity(who, agent, &row.channel),
        None => no_capacity(who.supply(agent).no_capacity_at(&row.channel, at_ms)),
    }
}

/// Checks that the agent is qualified for the conversation. They must be a member of its queue and have the required
/// attributes and skills. If they are a backup agent, their tier must already be eligible for the conversation.
pub(crate) fn must_qualify(who: &Agent, row: &Conversation, queue: &Queue) -> Result<(), Rejection> {
    let no = |why: &str| Err(Rejection::NotEligible { why: why.to_owned() });
    let Some(membership) = row.queue.and_then(|queue| who.settings.queues.get(&queue)) else {
        return no("the agent is not a member of the queue");
    };
    if !queue.rings_serving(row.rings).serve(membership.tier) {
        return no(&format!(
            "the agent is in overflow ring {}, which is not yet open for this conversation",
            membership.tier
        ));
    }
    let able = |asked: &crate::settings::Requirement| {
        who.settings
            .skills
            .get(&asked.skill)
            .is_some_and(|level| *level >= asked.level)
    };
    let attributes = &who.settings.attributes;
    if let Some(failed) = row.needs.selectors.iter().find(|selector| !selector.holds(attributes)) {
        return no(&format!(
            "the agent does not meet the conversation's condition on attribute `{}`",
            failed.attribute
        ));
    }
    if let Some(lacking) = row.needs.required.iter().find(|asked| !able(asked)) {
        return no(&format!(
            "the agent does not have skill `{}` at level {} or higher",
            lacking.skill.0, lacking.level
        ));
    }
    Ok(())
}

/// Checks that the agent has capacity for one more conversation on `channel`.
pub(crate) fn must_have_capacity(who: &Agent, agent: AgentId, channel: &Channel) -> Result<(), Rejection> {
    no_capacity(who.supply(agent).no_capacity_for(channel))
}

fn no_capacity(why: Option<NoCapacity>) -> Result<(), Rejection> {
    let why = match why {
        None => return Ok(()),
        // Injected bug, used to verify the tests.
        Some(_) if known_bugs::is_injected("routing::capacity_unchecked") => return Ok(()),
        Some(NoCapacity::InterruptibleFull) => "their capacity for interruptible work is fully used",
        Some(NoCapacity::RateReached) => "they have reached their offer rate limit",
        Some(NoCapacity::WarmingUp) => "they signed in recently and are still in their warm-up period",
        Some(NoCapacity::ChannelNotServed) => CHANNEL_NOT_SERVED,
        Some(NoCapacity::ChannelFull) => "they have reached their conversation limit for this channel",
        Some(NoCapacity::TotalFull) => "their total capacity is fully used",
        Some(NoCapacity::ExclusiveNeedsAll) => "the channel requires an agent with no other conversations",
        Some(NoCapacity::ExclusiveHeld) => "they are handling a conversation on an exclusive channel",
    };
    Err(Rejection::NoCapacity { why: why.to_owned() })
}

/// Records why `agent` was assigned when automatic routing did not choose them, as in a manual assignment. `how` is the
/// reason to show in the conversation's routing explanation.
pub(crate) fn explain(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, how: String) -> Result<(), Rejection> {
    let policy_version = d.base().policy_version();
    let row = d.conversation_mut(id)?;
    let estimate = row.notes.explanation.as_ref().and_then(|before| before.estimate);
    row.notes.explanation = Some(Arc::new(Explanation {
        policy_version,
        best: vec![(agent, 0)],
        tie_break: how,
        estimate,
        ..Explanation::default()
    }));
    Ok(())
}

/// Adds to the routing explanation that `agent` was the first to accept a parallel offer. `of` is the number of agents
/// who received it. Does nothing if there was only one.
fn explain_first(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, of: usize) -> Result<(), Rejection> {
    if of < 2 {
        return Ok(());
    }
    let row = d.conversation_mut(id)?;
    let mut why = row.notes.explanation.as_deref().cloned().unwrap_or_default();
    if !why.best.iter().any(|(one, _)| *one == agent) {
        why.best = vec![(agent, 0)];
    }
    let before = if why.tie_break.is_empty() { "" } else { "; " };
    why.tie_break
        .extend([before, Factor::FirstToAccept.with(&of.to_string()).as_str()]);
    row.notes.explanation = Some(Arc::new(why));
    Ok(())
}

/// Returns an agent's name for routing explanations, or the ID if the agent does not exist.
pub(crate) fn name_of(d: &Draft<'_>, agent: AgentId) -> String {
    d.agent(agent)
        .map_or_else(|_| agent.to_string(), |row| row.settings.name.clone())
}

/// Assigns the conversation to `agent` without changing its epoch (fencing token).
pub(crate) fn assign(d: &mut Draft<'_>, id: ConversationId, agent: AgentId) -> Result<(), Rejection> {
    let announcement = participants::becomes_owner(d, id, agent)?;
    let at_ms = d.at_ms;
    let row = d.enter(
        id,
        Stage::Assigned {
            agent,
            assigned_at_ms: at_ms,
        },
    )?;
    let first = !row.answered;
    // Time spent snoozed does not count as waiting, even if the conversation kept its age.
    let since_the_start = first && !row.promised();
    let waited_ms = at_ms.saturating_sub(if since_the_start {
        row.since_ms
    } else {
        row.waiting_since_ms
    });
    if first {
        // A reopened conversation gets a new first reply and a new rating.
        row.replied &= row.responses().is_some();
        row.extras_mut().rating = None;
        row.compact();
    }
    row.replied |= row.is_voice_call() && row.responses().is_none();
    row.answered = true;
    row.service.snoozed_ms = 0;
    row.service.answered_at_ms = row.service.answered_at_ms.or(Some(at_ms));
    row.offers.last_agent = Some(agent);
    let (epoch, channel, customer) = (row.epoch, Channel::clone(&row.channel), (*row.customer).clone());
    let (awaiting, queue) = (row.awaiting_reply, row.queue);
    let queue = queue.ok_or(Rejection::NothingOutstanding)?;
    if awaiting && let Some(no_reply) = &d.queue(queue)?.settings.no_reply {
        let due_ms = at_ms.saturating_add(no_reply.after_ms);
        d.conversation_mut(id)?.set_alarm(Alarm::NoReply, due_ms);
    }
    response::assigned(d, id, agent)?;
    if d.conversation(id)?.is_voice_call() {
        message::act(d, id, &Author::Agent { agent, epoch }, Action::Call)?;
    }
    if awaiting && d.agent(agent)?.settings.is_bot() {
        // The bot's reply clears `awaiting_reply`. If it then hands off, a person must still see the message.
        d.conversation_mut(id)?.extras_mut().promised = true;
    }
    idle::broken(d, id)?;
    d.agent_mut(agent)?.idle_since_ms = at_ms;
    d.entry(id, announcement)?;
    d.emit(Event::Assigned {
        conversation: id,
        queue,
        agent,
        epoch,
        waited_ms,
        first,
    });
    d.agent_item(
        agent,
        AgentItemKind::Assigned {
            conversation: id,
            epoch,
            queue,
            channel,
            customer,
        },
    )
}

/// Ends all offers of a conversation and returns it to its previous position in the queue. The caller handles
/// exclusions and timeout counts.
pub(crate) fn end(d: &mut Draft<'_>, id: ConversationId, outcome: OfferOutcome) -> Result<(), Rejection> {
    for agent in d.conversation(id)?.offered_to() {
        announce_end(d, id, agent, outcome.clone())?;
    }
    start::wait(d, id)
}

/// Ends one agent's offer. If it was the last offer, the conversation returns to its previous position in the queue.
pub(crate) fn end_for(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    outcome: OfferOutcome,
) -> Result<(), Rejection> {
    announce_end(d, id, agent, outcome)?;
    if d.conversation(id)?.offers.also_offered.is_empty() {
        return start::wait(d, id);
    }
    d.occupying(id, |row| {
        let Stage::Offered { agent: first, .. } = &mut row.stage else {
            return;
        };
        match row.offers.also_offered.binary_search(&agent) {
            Ok(at) => _ = row.offers.also_offered.remove(at),
            Err(_) => *first = row.offers.also_offered.remove(0),
        }
    })
}

fn announce_end(d: &mut Draft<'_>, id: ConversationId, agent: AgentId, outcome: OfferOutcome) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let (Stage::Offered { offered_at_ms, .. }, Some(queue), epoch) = (row.stage, row.queue, row.epoch) else {
        return Err(Rejection::NothingOutstanding);
    };
    d.agent_item(
        agent,
        AgentItemKind::OfferEnded {
            conversation: id,
            epoch,
            outcome: outcome.clone(),
        },
    )?;
    d.emit(Event::OfferEnded {
        conversation: id,
        queue,
        agent,
        epoch,
        outcome,
        offered_at_ms,
    });
    Ok(())
}

/// Checks that the agent has a pending offer for the conversation, and that `epoch` (its fencing token) identifies that
/// offer.
fn outstanding(d: &Draft<'_>, id: ConversationId, agent: AgentId, epoch: Epoch) -> Result<(), Rejection> {
    d.agent(agent)?;
    let row = d.conversation(id)?;
    let over = |why: &str| Err(Rejection::OfferOver { why: why.to_owned() });
    match row.stage {
        Stage::Offered { .. } if epoch == row.epoch && row.is_offered_to(agent) => Ok(()),
        // Injected bug, used to verify the tests.
        Stage::Offered { .. } if known_bugs::is_injected("routing::offer_unchecked") => Ok(()),
        _ if epoch > row.epoch => Err(Rejection::NothingOutstanding),
        Stage::Offered { .. } if epoch == row.epoch => over("the conversation is currently offered to other agents"),
        Stage::Offered { .. } => over("it was replaced by a newer offer"),
        Stage::Waiting => over("it was declined, expired or withdrawn"),
        Stage::Assigned { agent: whose, .. }
        | Stage::Paused { agent: whose, .. }
        | Stage::WrapUp { agent: whose, .. } => {
            if whose == agent {
                over("the conversation is already assigned to you")
            } else {
                Err(Rejection::OfferTaken)
            }
        }
        Stage::Closed { .. } => over("the conversation is closed"),
        Stage::Scheduled => over("the conversation was snoozed"),
    }
}

pub(crate) fn accept(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    epoch: Epoch,
) -> Result<Receipt, Rejection> {
    let row = d.conversation(id)?;
    let yours_already =
        row.epoch == epoch && matches!(row.stage, Stage::Assigned { agent: whose, .. } if whose == agent);
    if !yours_already {
        outstanding(d, id, agent, epoch)?;
        let offered_to = d.conversation(id)?.offered_to().len();
        explain_first(d, id, agent, offered_to)?;
        announce_end(d, id, agent, OfferOutcome::Accepted)?;
        for other in d
            .conversation(id)?
            .offered_to()
            .into_iter()
            .filter(|other| *other != agent)
        {
            announce_end(d, id, other, OfferOutcome::TakenByAnother)?;
        }
        d.agent_mut(agent)?.timeouts_in_a_row = 0;
        assign(d, id, agent)?;
    }
    Ok(Receipt {
        epoch: Some(epoch),
        ..d.receipt_for(id)
    })
}

pub(crate) fn decline(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    epoch: Epoch,
    reason: &str,
) -> Result<Receipt, Rejection> {
    validate::text("reason", reason)?;
    outstanding(d, id, agent, epoch)?;
    d.agent_mut(agent)?.timeouts_in_a_row = 0;
    let outcome = OfferOutcome::Declined {
        reason: reason.to_owned(),
    };
    end_for(d, id, agent, outcome)?;
    let for_ms = d.conversation(id)?.offers.terms.exclude_ms;
    exclude_agent(d, id, agent, for_ms)?;
    Ok(Receipt {
        epoch: Some(epoch),
        ..d.receipt_for(id)
    })
}

/// Prevents the conversation from being offered to `agent` for `for_ms` milliseconds.
pub(crate) fn exclude_agent(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    for_ms: u64,
) -> Result<(), Rejection> {
    let until_ms = d.at_ms.saturating_add(for_ms);
    let row = d.conversation_mut(id)?;
    if for_ms > 0 {
        row.exclude(agent, until_ms);
    }
    // End a reservation for this agent, or no agent could be offered the conversation.
    if row.offers.only == Some(agent) {
        row.offers.only = None;
        row.clear_alarm(Alarm::PreferenceEnd);
    }
    Ok(())
}

/// Expires a conversation's offers at their deadline. Agents who miss too many offers in a row are set to away.
pub(crate) fn expire(d: &mut Draft<'_>, id: ConversationId, epoch: Epoch) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, Some(epoch), Alarm::OfferDeadline)?;
    let row = d.conversation(id)?;
    let (agents, terms) = (row.offered_to(), row.offers.terms);
    end(d, id, OfferOutcome::Expired)?;
    for agent in agents {
        exclude_agent(d, id, agent, terms.exclude_ms)?;
        let who = d.agent_mut(agent)?;
        who.timeouts_in_a_row = who.timeouts_in_a_row.saturating_add(1);
        let often = terms.auto_away_after_timeouts > 0 && who.timeouts_in_a_row >= terms.auto_away_after_timeouts;
        if often && who.presence == Presence::Available {
            who.timeouts_in_a_row = 0;
            presence::set(d, agent, Presence::Away(presence::OFFER_TIMEOUTS.to_owned()))?;
        }
    }
    Ok(d.receipt_for(id))
}

/// Assigns a waiting or snoozed conversation to an agent at their own request.
pub(crate) fn pull(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    supervising: bool,
) -> Result<Receipt, Rejection> {
    let row = d.conversation(id)?;
    let who = d.agent(agent)?;
    must_be_connected(who)?;
    if !(who.settings.can_self_assign || supervising) {
        return Err(Rejection::NotPermitted {
            why: "self-assignment requires the agent's `can_self_assign` setting or the supervisor role".to_owned(),
        });
    }
    let defer = row.stage == Stage::Scheduled;
    if row.stage != Stage::Waiting && !defer {
        return Err(validate::wrong_state(row, "waiting"));
    }
    if row.queue.is_none_or(|queue| !who.settings.queues.contains_key(&queue)) && !supervising {
        return Err(Rejection::NotEligible {
            why: "the agent is not a member of the queue".to_owned(),
        });
    }
    must_have_capacity(who, agent, &row.channel)?;
    explain(d, id, agent, Factor::SelfAssigned.text().to_owned())?;
    let epoch = d.next_epoch(id)?;
    assign(d, id, agent)?;
    Ok(Receipt {
        epoch: Some(epoch),
        ..d.receipt_for(id)
    })
}

/// Assigns an unassigned conversation regardless of the agent's presence and load. `how` explains the choice.
pub(crate) fn force_assign(
    d: &mut Draft<'_>,
    id: ConversationId,
    agent: AgentId,
    how: String,
) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    // An agent in the conference already holds a slot.
    if !row.occupants().contains(&agent) {
        let channel = row.channel.clone();
        ownership::waive_capacity(d, agent, &channel)?;
    }
    explain(d, id, agent, how)?;
    d.next_epoch(id)?;
    assign(d, id, agent)
}
