//! Keeps SLA clocks in step with their conversations.
//!
//! Command handlers only record whether a response is owed. After each command, [`follow`] derives the rest for every
//! conversation that changed. An alert is stored in its clock by the same command that appends its transcript entry,
//! so it occurs exactly once however often its timer is proposed.

mod review;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use crate::event::{CloseOutcome, EntryKind, Event, Receipt};
use crate::helpdesk::ConversationStatus;
use crate::ids::{ConversationId, Millis};
use crate::rejection::Rejection;
use crate::settings::SlaPolicy;
use crate::sla::business_time::BusinessTime;
use crate::sla::clock::ClockContext;
use crate::sla::{ConversationSla, SlaAlert, SlaMetric};
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Conversation};
use crate::state::rows::sla::{OwedResponse, TenantSlas};
use crate::state::rows::tenant::CalendarRow;

pub(crate) use review::review_next_batch;

/// What a conversation's state requires of one clock.
#[derive(Clone, Copy, PartialEq, Eq)]
enum ClockAction {
    Run,
    Pause,
    /// Stop, because the awaited response or resolution has occurred.
    Achieve,
    /// Stop without a result.
    Cancel,
}

/// Updates the SLAs of the conversations that the command changed, and starts a review if it changed their terms.
pub(crate) fn follow(d: &mut Draft<'_>) -> Result<(), Rejection> {
    review::follow_settings(d);
    let changed: Vec<ConversationId> = d.changes.conversations.values().flatten().map(|row| row.id).collect();
    for id in changed {
        let before = d.stored().conversations.get(&id);
        let row = d.conversation(id)?;
        let needs_policy = d.slas().review.is_some() || before.is_none_or(|before| may_match_differently(before, row));
        update(d, id, needs_policy)?;
        let row = d.conversation(id)?;
        if !row.open() && row.tracking.extended.owed == OwedResponse::Next {
            d.conversation_mut(id)?.tracking.extended.owed = OwedResponse::Nothing;
        }
    }
    Ok(())
}

/// Clears a due timer. [`follow`] then records the alerts and sets the next timer.
pub(crate) fn timer_fired(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::Sla)?;
    d.conversation_mut(id)?.clear_alarm(Alarm::Sla);
    Ok(d.receipt_for(id))
}

/// Returns whether the conversation was reopened, or anything changed that a policy's conditions can test.
fn may_match_differently(before: &Conversation, after: &Conversation) -> bool {
    !before.open()
        || before.queue != after.queue
        || before.priority != after.priority
        || before.channel != after.channel
        || before.customer != after.customer
        || before.extras != after.extras
        || !Arc::ptr_eq(&before.attributes, &after.attributes)
}

/// Returns the context of the clocks of `sla`, whose calendar is `calendar`.
pub(crate) fn clock_context<'a>(
    slas: &TenantSlas,
    sla: &ConversationSla,
    calendar: Option<&'a Arc<CalendarRow>>,
    at_ms: Millis,
) -> ClockContext<'a> {
    let time = sla.calendar.map_or(BusinessTime::Always, |id| {
        let odometer = slas.odometers.get(&id).copied().unwrap_or_default();
        BusinessTime::Hours(odometer, calendar.map(|row| &row.given))
    });
    ClockContext {
        time,
        at_ms,
        warning_percent: sla.warning_percent,
    }
}

fn calendar_of(d: &Draft<'_>, sla: &ConversationSla) -> Option<Arc<CalendarRow>> {
    d.calendar(sla.calendar?).ok()
}

/// Brings one conversation's SLA up to date. If `needs_policy`, its policy is chosen again.
fn update(d: &mut Draft<'_>, id: ConversationId, needs_policy: bool) -> Result<(), Rejection> {
    let (row, slas) = (d.conversation(id)?, d.slas().clone());
    let needs_policy = needs_policy && row.open();
    let mut policy = None;
    if needs_policy && !slas.policies.is_empty() {
        let view = row.view();
        let facts = view.facts();
        policy = slas.policies.iter().find(|policy| policy.conditions.matches(&facts));
    }
    if policy.is_none() && row.sla().is_none() {
        return Ok(());
    }
    let mut sla = row.sla().cloned().unwrap_or_default();
    let actions = SlaMetric::ALL.map(|metric| action_for(d, row, metric));

    // A deadline that passed before this command is a breach even if its timer has not fired yet.
    record_breaches(d, id, &mut sla)?;
    let calendar = calendar_of(d, &sla);
    let context = clock_context(&slas, &sla, calendar.as_ref(), d.at_ms);
    for (metric, action) in SlaMetric::ALL.into_iter().zip(actions) {
        // A response is judged by the old policy, even if the same command brings a new one.
        if matches!(action, ClockAction::Achieve | ClockAction::Cancel) && act(&mut sla, metric, action, context) {
            d.emit(result(id, &sla, metric, true));
        }
    }
    if needs_policy {
        adopt(&mut sla, policy, context);
    }

    let calendar = calendar_of(d, &sla);
    let context = clock_context(&slas, &sla, calendar.as_ref(), d.at_ms);
    for (metric, action) in SlaMetric::ALL.into_iter().zip(actions) {
        act(&mut sla, metric, action, context);
    }
    record_breaches(d, id, &mut sla)?;
    for metric in SlaMetric::ALL {
        if let Some(due_ms) = sla.clocks[metric as usize].take_warning(context) {
            append_alert(d, id, alert(&sla, SlaAlert::Warning, metric, due_ms))?;
        }
    }
    let next_ms = sla.clocks.iter().filter_map(|clock| clock.next_alert_ms(context)).min();
    store(d, id, sla, next_ms)
}

/// Writes to the row only if something differs, so that a review does not copy unaffected conversations.
fn store(
    d: &mut Draft<'_>,
    id: ConversationId,
    sla: ConversationSla,
    next_ms: Option<Millis>,
) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let next_ms = next_ms.filter(|next_ms| row.alarm(Alarm::Sla).is_none_or(|armed_ms| *next_ms < armed_ms));
    if row.sla() != Some(&sla) {
        d.conversation_mut(id)?.tracking.sla = Some(Arc::new(sla));
    }
    if let Some(next_ms) = next_ms {
        d.conversation_mut(id)?.arm_sla_timer(next_ms);
    }
    Ok(())
}

fn action_for(d: &Draft<'_>, row: &Conversation, metric: SlaMetric) -> ClockAction {
    let is_with_bot = (row.assignee()).is_some_and(|agent| d.agent(agent).is_ok_and(|agent| agent.settings.is_bot()));
    let is_achieved = match metric {
        SlaMetric::FirstResponse => row.tracking.extended.owed != OwedResponse::First,
        SlaMetric::NextResponse => row.tracking.extended.owed != OwedResponse::Next,
        SlaMetric::Resolution => {
            let is_handled = matches!(
                row.service.outcome,
                Some(CloseOutcome::Answered | CloseOutcome::Canceled)
            );
            let is_discarded = row.triage().spam || row.triage().merged_into.is_some();
            !row.open() && is_handled && !is_discarded && !is_with_bot
        }
    };
    match row.status() {
        _ if is_achieved => ClockAction::Achieve,
        ConversationStatus::Resolved => ClockAction::Cancel,
        ConversationStatus::Open if !is_with_bot => ClockAction::Run,
        _ => ClockAction::Pause,
    }
}

/// Applies an action to a clock, and returns whether that met its target. Repeating an action changes nothing.
fn act(sla: &mut ConversationSla, metric: SlaMetric, action: ClockAction, context: ClockContext<'_>) -> bool {
    let has_policy = sla.has_policy;
    let clock = &mut sla.clocks[metric as usize];
    match action {
        ClockAction::Achieve | ClockAction::Cancel => {
            let is_met = clock.stop(context, action == ClockAction::Achieve);
            if metric == SlaMetric::NextResponse {
                clock.reset();
            }
            return is_met;
        }
        ClockAction::Run if has_policy => clock.run(context),
        ClockAction::Run | ClockAction::Pause => clock.pause(context),
    }
    if metric == SlaMetric::Resolution {
        clock.reopen();
    }
    false
}

/// Copies a policy's terms. The time that was counted under the old terms, which are those of `context`, is kept.
fn adopt(sla: &mut ConversationSla, policy: Option<&SlaPolicy>, context: ClockContext<'_>) {
    let calendar = policy.and_then(|policy| policy.calendar);
    for metric in SlaMetric::ALL {
        let target_ms = policy.and_then(|policy| policy.target_ms(metric));
        let clock = &mut sla.clocks[metric as usize];
        if clock.is_running() && (calendar != sla.calendar || target_ms != clock.target_ms) {
            clock.pause(context);
        }
        clock.target_ms = target_ms;
    }
    (sla.calendar, sla.has_policy) = (calendar, policy.is_some());
    if let Some(policy) = policy {
        sla.policy.clone_from(&policy.name);
        sla.warning_percent = policy.warning_percent;
    }
}

fn record_breaches(d: &mut Draft<'_>, id: ConversationId, sla: &mut ConversationSla) -> Result<(), Rejection> {
    let calendar = calendar_of(d, sla);
    let context = clock_context(d.slas(), sla, calendar.as_ref(), d.at_ms);
    for metric in SlaMetric::ALL {
        if let Some(due_ms) = sla.clocks[metric as usize].take_breach(context) {
            sla.breached_policy.get_or_insert_with(|| sla.policy.clone());
            append_alert(d, id, alert(sla, SlaAlert::Breach, metric, due_ms))?;
            d.emit(result(id, sla, metric, false));
        }
    }
    Ok(())
}

fn append_alert(d: &mut Draft<'_>, id: ConversationId, entry: EntryKind) -> Result<(), Rejection> {
    let undo_by = d.conversation(id)?.undo_by();
    let seq = d.entry(id, entry)?;
    // An alert is no reason to keep an agent from undoing their last change.
    if let Some(agent) = undo_by {
        d.conversation_mut(id)?
            .update_triage(|triage| triage.undo = Some((agent, seq)));
    }
    Ok(())
}

fn alert(sla: &ConversationSla, alert: SlaAlert, metric: SlaMetric, due_ms: Millis) -> EntryKind {
    EntryKind::Sla {
        alert,
        metric,
        policy: sla.policy.clone(),
        due_ms,
    }
}

fn result(conversation: ConversationId, sla: &ConversationSla, metric: SlaMetric, is_met: bool) -> Event {
    Event::SlaResult {
        conversation,
        policy: sla.policy.clone(),
        metric,
        is_met,
    }
}

/// The fast path's equivalent of [`follow`], for a message that changed the response owed in an open chat with a person.
/// No SLA timer or review may be due.
pub(crate) fn follow_message(row: &mut Conversation, context: ClockContext<'_>, events: &mut Vec<Event>) {
    let metric = SlaMetric::NextResponse;
    let action = match row.tracking.extended.owed {
        OwedResponse::Next => ClockAction::Run,
        OwedResponse::First | OwedResponse::Nothing => ClockAction::Achieve,
    };
    let Some(sla) = row.tracking.sla.as_mut().map(Arc::make_mut) else {
        return;
    };
    if act(sla, metric, action, context) {
        events.push(result(row.id, sla, metric, true));
    }
    if let Some(next_ms) = sla.clock(metric).next_alert_ms(context) {
        row.arm_sla_timer(next_ms);
    }
}
