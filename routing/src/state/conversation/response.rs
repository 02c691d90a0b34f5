//! Keeps track of the response that a person owes the customer. See [`crate::response`].
//!
//! A command's first change to a row advances its stopwatch ([`open`]), so handlers see the current reading. They call
//! [`apply`] with the effect of each action. After the command, [`follow`] derives whose turn it is.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::ownership;
use crate::event::Event;
use crate::ids::{AgentId, CalendarId, ConversationId, Millis};
use crate::rejection::Rejection;
use crate::report::{Credit, ResultKind};
use crate::response::{Action, Effect, RESPONSES_SINCE};
use crate::sla::SlaMetric;
use crate::sla::business_time::BusinessTime;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Conversation, OwedSince, Responses, Stage, Turn};
use crate::state::rows::sla::OwedResponse;
use crate::state::rows::tenant::{Tenant, TenantRows};
use crate::util::known_bugs;

/// Returns the total business time of a calendar at `at_ms`. A command cannot change it, so `stored` may be the tenant
/// before the command.
pub(crate) fn business_ms(stored: &TenantRows, calendar: Option<CalendarId>, at_ms: Millis) -> u64 {
    let time = calendar.map_or(BusinessTime::Always, |id| {
        let odometer = stored.slas.odometers.get(&id).copied().unwrap_or_default();
        BusinessTime::Hours(odometer, stored.calendars.get(&id).map(|row| &row.given))
    });
    time.total_ms(at_ms)
}

/// Brings a row that a command of log version 2 is about to change up to `at_ms`.
pub(crate) fn open(stored: &TenantRows, row: &mut Conversation, at_ms: Millis) {
    if let Some(state) = row.responses_mut() {
        return state
            .stopwatch
            .advance(business_ms(stored, state.stopwatch.calendar, at_ms));
    }
    let calendar = row.queue.and_then(|id| stored.queues.get(&id)?.settings.calendar);
    let closed_since_ms = calendar.and_then(|id| stored.calendars.get(&id)?.closed_since_ms);
    let is_bot = (row.owner().and_then(|id| stored.agents.get(&id))).is_some_and(|agent| agent.settings.is_bot());
    let mut state = Responses::derive(row, at_ms, closed_since_ms);
    state.stopwatch.turn = row.turn(is_bot);
    if is_bot {
        state.assigned_ms = 0;
    }
    // The next message overwrites this time, which tells the automation rules what version 1 has handled.
    let message_ms = row.version_1_message_ms(stored.responses_since_ms);
    if message_ms > row.started_at_ms {
        row.extension_mut().version_1_message_ms = message_ms;
    }
    row.replied = row.has_agent_reply();
    row.extension_mut().responses = Some(state);
}

/// Drops the state of a queued conversation if [`open`] would derive the same. Those are by far the most numerous rows.
pub(crate) fn compact(row: &mut Arc<Conversation>, at_ms: Millis) {
    let is_derived = |state: &Responses| state.results.is_none() && *state == Responses::derive(row, at_ms, None);
    if row.in_queue() && !row.replied && row.responses().is_some_and(is_derived) {
        Arc::make_mut(row).extension_mut().responses = None;
    }
}

impl Tenant {
    /// Returns the time from which reports follow [`crate::response`], in Unix milliseconds. Earlier results are as release
    /// 1.0 defined them. It is 0 if there are none, and `None` until the first command of log version 2.
    pub fn responses_since_ms(&self) -> Option<Millis> {
        self.stored.responses_since_ms
    }
}

impl Conversation {
    /// Returns the start of the period in which the customer has been waiting for an answer from a person or a bot.
    pub(crate) fn waiting_for_reply_since_ms(&self, is_version_2: bool) -> Option<Millis> {
        let is_compacted = is_version_2 && self.responses().is_none() && self.in_queue();
        match self.owed_since_ms() {
            None if is_compacted && self.tracking.extended.owed == OwedResponse::First => Some(self.started_at_ms),
            None if self.awaiting_reply => Some(self.tracking.activity.customer_message_ms),
            since_ms => since_ms,
        }
    }
}

pub(crate) fn is_bot(d: &Draft<'_>, agent: AgentId) -> bool {
    d.agent(agent).is_ok_and(|agent| agent.settings.is_bot())
}

/// Applies the effect of an action by `agent`, or by the customer or a program if that is `None`.
pub(crate) fn apply(
    d: &mut Draft<'_>,
    id: ConversationId,
    (effect, action): (Effect, Action),
    agent: Option<AgentId>,
) -> Result<(), Rejection> {
    let at_ms = d.at_ms;
    let row = d.conversation_mut(id)?;
    let is_start = action == Action::OutboundStart;
    if let Some(state) = row.responses_mut().filter(|_| is_start) {
        state.owed = None;
    }
    match effect {
        Effect::Asks => {
            row.awaiting_reply = true;
            row.owe_response(at_ms);
        }
        // Injected bug, used to verify the tests.
        Effect::BotReplies if known_bugs::is_injected("routing::bot_reply_is_a_response") => {
            return apply(d, id, (Effect::Responds, action), agent);
        }
        Effect::Responds => {
            let Some(answer) = row.record_response(agent, action == Action::Call, at_ms) else {
                return Ok(());
            };
            if is_start {
                return Ok(());
            }
            row.replied = true;
            if row.has_open_wait() {
                row.update_waits(|waits| waits.end());
            }
            if let (Some(queue), Some(after_ms)) = (answer.credit.queue, answer.first_response_ms) {
                d.emit(Event::FirstReply {
                    conversation: id,
                    queue,
                    after_ms,
                });
            }
            d.changes.answers.push((id, answer));
        }
        Effect::BotReplies if !is_start => {
            let had_reply = row.replied;
            let Some(state) = row.responses_mut() else {
                return Ok(());
            };
            state.has_only_bot_reply |= !had_reply;
            // A bot that merely takes part leaves the customer with the assignee.
            if row.owner() == agent {
                (row.awaiting_reply, row.replied) = (false, true);
                row.clear_alarm(Alarm::NoReply);
            }
        }
        Effect::BotReplies | Effect::None => {}
    }
    Ok(())
}

/// Notes the stopwatch at an assignment to `agent`.
pub(crate) fn assigned(d: &mut Draft<'_>, id: ConversationId, agent: AgentId) -> Result<(), Rejection> {
    let is_bot = is_bot(d, agent);
    if let Some(state) = d.conversation_mut(id)?.responses_mut() {
        (state.stopwatch.turn, state.assigned_ms) = match is_bot {
            true => (Turn::Bot, state.stopwatch.bot_ms),
            false => (Turn::People, state.stopwatch.people_ms),
        };
    }
    Ok(())
}

/// Makes people owe a response if `agent`, who loses an open conversation, is a bot.
pub(crate) fn unassigned(d: &mut Draft<'_>, id: ConversationId, agent: AgentId) -> Result<(), Rejection> {
    if d.version < RESPONSES_SINCE || !is_bot(d, agent) {
        return Ok(());
    }
    let at_ms = d.at_ms;
    let row = d.conversation_mut(id)?;
    row.owe_response(at_ms);
    let Some(state) = row.responses_mut() else {
        return Ok(());
    };
    state.owed = state.owed.map(|owed| OwedSince { at_ms, ..owed });
    state.stopwatch.turn = Turn::People;
    let bot_ms = state.stopwatch.bot_ms.saturating_sub(state.assigned_ms);
    let (has_message, has_only_bot_reply) = (state.has_message, std::mem::take(&mut state.has_only_bot_reply));
    row.awaiting_reply = has_message;
    row.replied &= !has_only_bot_reply;
    let (agent, queue) = (Some(agent), row.queue);
    row.record_result(at_ms, Credit { agent, queue }, ResultKind::BotTime(bot_ms));
    Ok(())
}

/// Begins the wait of a customer who comes back to a closed conversation. Staff considered its last message settled, so
/// only a first response that is still missing keeps its time.
pub(crate) fn customer_returned(row: &mut Conversation, at_ms: Millis) {
    let is_first = row.tracking.extended.owed == OwedResponse::First;
    let Some(state) = row.responses_mut() else { return };
    state.owed = state.owed.filter(|_| is_first).map(|owed| OwedSince { at_ms, ..owed });
    if !is_first {
        (state.has_message, row.awaiting_reply) = (false, false);
        if let Some(sla) = row.tracking.sla.as_mut().map(Arc::make_mut) {
            for metric in [SlaMetric::NextResponse, SlaMetric::PeriodicUpdate] {
                sla.clocks[metric as usize].reset();
            }
        }
    }
    row.owe_response(at_ms);
}

/// Makes a merge's target as overdue as its source was before it was closed.
pub(crate) fn merge(target: &mut Conversation, source: &Conversation) {
    let owed = source.responses().and_then(|state| state.owed.zip(state.owed_ms()));
    if let (Some((theirs, owed_ms)), Some(state)) = (owed, target.responses_mut())
        && let Some(ours) = &mut state.owed
    {
        ours.at_ms = ours.at_ms.min(theirs.at_ms);
        ours.people_ms = ours.people_ms.min(state.stopwatch.people_ms.saturating_sub(owed_ms));
    }
}

/// Sets the turn, the calendar and the no-reply timer of the conversations that the command affects.
pub(crate) fn follow(d: &mut Draft<'_>) -> Result<(), Rejection> {
    if d.version < RESPONSES_SINCE {
        return Ok(());
    }
    if d.stored().responses_since_ms.is_none() {
        d.changes.responses_since_ms = Some(if d.stored().last_number == 0 { 0 } else { d.at_ms });
    }
    for id in affected(d) {
        let Ok(row) = d.conversation(id) else { continue };
        let settings = row.queue.and_then(|id| Some(d.queue(id).ok()?.settings.clone()));
        let turn = row.turn(row.owner().is_some_and(|agent| is_bot(d, agent)));
        let keeps_assignee = ownership::keeps_assignee(d, row);
        let calendar = settings.as_ref().and_then(|settings| settings.calendar);
        // Injected bug, used to verify the tests.
        let calendar = calendar.filter(|_| row.owner().is_none() || !known_bugs::is_injected("routing::night_counts"));
        let (business_ms, at_ms) = (business_ms(d.stored(), calendar, d.at_ms), d.at_ms);
        let row = d.conversation_mut(id)?;
        if let Some(Responses { stopwatch, .. }) = row.responses_mut() {
            (stopwatch.turn, stopwatch.calendar, stopwatch.business_ms) = (turn, calendar, business_ms);
        }
        let is_due = row.awaiting_reply || row.owed_since_ms().is_some();
        let is_timed = matches!(row.stage, Stage::Assigned { .. }) && !keeps_assignee && !row.is_voice_call();
        if let Some(no_reply) = settings.as_ref().and_then(|settings| settings.no_reply.as_ref())
            && is_due
            && is_timed
            && row.alarm(Alarm::NoReply).is_none()
        {
            row.set_alarm(Alarm::NoReply, at_ms.saturating_add(no_reply.after_ms));
        }
    }
    Ok(())
}

/// Returns the conversations that the command changed, those whose queue has another calendar, and those whose assignee
/// became a bot or a person.
fn affected(d: &Draft<'_>) -> BTreeSet<ConversationId> {
    let mut ids: BTreeSet<_> = d.changes.conversations.keys().copied().collect();
    for (id, after) in &d.changes.queues {
        if let (Some(before), Some(after)) = (d.stored().queues.get(id), after)
            && before.settings.calendar != after.settings.calendar
        {
            let rows = d.stored().conversations.iter().map(|(_, row)| row);
            ids.extend(
                rows.filter(|row| row.open() && row.queue == Some(*id))
                    .map(|row| row.id),
            );
        }
    }
    for (id, after) in &d.changes.agents {
        if let (Some(before), Some(after)) = (d.stored().agents.get(id), after)
            && !Arc::ptr_eq(&before.settings, &after.settings)
            && before.settings.is_bot() != after.settings.is_bot()
        {
            ids.extend(d.base().conversations_of_agent(*id));
        }
    }
    ids
}
