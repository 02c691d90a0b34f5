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
use crate::report::{Credit, ResultKind};
use crate::settings::SlaPolicy;
use crate::sla::business_time::BusinessTime;
use crate::sla::clock::ClockContext;
use crate::sla::{ConversationSla, SlaAlert, SlaClock, SlaMetric};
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
    /// Like `Achieve`, but the next measurement begins from zero.
    Restart,
    /// Stop without a result.
    Cancel,
    /// Stop without a result, and keep the time in case staff reopen the conversation.
    Suspend,
}

/// Those for whom a result counts.
#[derive(Clone)]
struct Responsible {
    credit: Credit,
    team: Option<String>,
}

impl Responsible {
    fn of(row: &Conversation) -> Self {
        let (credit, team) = (row.credit(), row.triage().team.clone());
        Self { credit, team }
    }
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
        if !row.open() && row.tracking.extended.owed == OwedResponse::Next && row.responses().is_none() {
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
        let mut facts = view.facts();
        facts.channel = Some(&**row.reported_channel());
        policy = slas.policies.iter().find(|policy| policy.conditions.matches(&facts));
    }
    let merge = d.changes.merge.as_ref().filter(|(target, _)| *target == id);
    if policy.is_none() && row.sla().is_none() && merge.is_none_or(|(_, source)| source.sla().is_none()) {
        return Ok(());
    }
    let mut sla = row.sla().cloned().unwrap_or_default();
    let mut inherited = row.extension().inherited_targets.clone();
    let actions = SlaMetric::ALL.map(|metric| action_for(d, row, metric));
    let (current, before) = (Responsible::of(row), d.stored().conversations.get(&id));
    let has_left_team = before.is_some_and(|before| before.triage().team != current.team);
    let answer = d.changes.answers.iter().find(|(answered, _)| *answered == id);
    let responder = answer.map(|(_, answer)| Responsible {
        credit: answer.credit,
        team: current.team.clone(),
    });

    // A deadline that passed before this command is a breach even if its timer has not fired yet.
    let was_open = before.filter(|before| before.open());
    let earlier = was_open.map_or_else(|| current.clone(), |before| Responsible::of(before));
    record_breaches(d, id, &mut sla, &earlier)?;
    let calendar = calendar_of(d, &sla);
    let context = clock_context(&slas, &sla, calendar.as_ref(), d.at_ms);
    for (metric, action) in SlaMetric::ALL.into_iter().zip(actions) {
        let (action, responsible) = match (metric, &responder) {
            (SlaMetric::TeamTime, _) if has_left_team => (ClockAction::Restart, &earlier),
            (SlaMetric::PeriodicUpdate, Some(responder)) => (ClockAction::Restart, responder),
            (SlaMetric::FirstResponse | SlaMetric::NextResponse, Some(responder)) => (action, responder),
            _ => (action, &current),
        };
        // A response is judged by the old policy, even if the same command brings a new one.
        if !matches!(action, ClockAction::Run | ClockAction::Pause) && act(&mut sla, metric, action, context) {
            let at_ms = d.at_ms;
            let event = record(d.conversation_mut(id)?, &sla.policy, (metric, true), responsible, at_ms);
            d.emit(event);
        }
        let has_ended = matches!(
            action,
            ClockAction::Achieve | ClockAction::Restart | ClockAction::Cancel
        );
        if let Some(index) = inherited.iter().position(|(other, _)| has_ended && *other == metric) {
            inherited.remove(index);
            sla.clocks[metric as usize].target_ms = None;
        }
    }
    if needs_policy {
        inherited.retain(|(metric, _)| policy.is_none_or(|policy| policy.target_ms(*metric).is_none()));
        adopt(&mut sla, policy, &inherited, context);
    }

    let calendar = calendar_of(d, &sla);
    let context = clock_context(&slas, &sla, calendar.as_ref(), d.at_ms);
    for (metric, action) in SlaMetric::ALL.into_iter().zip(actions) {
        act(&mut sla, metric, action, context);
    }
    if let Some((_, source)) = d.changes.merge.as_ref().filter(|(target, _)| *target == id) {
        let own = response_metric(d.conversation(id)?);
        for (ours, theirs) in [
            (own, response_metric(source)),
            (SlaMetric::Resolution, SlaMetric::Resolution),
            (SlaMetric::PeriodicUpdate, SlaMetric::PeriodicUpdate),
            (SlaMetric::TeamTime, SlaMetric::TeamTime),
        ] {
            let is_other_team = ours == SlaMetric::TeamTime && source.triage().team != current.team;
            let Some(clock) = current_clock(d, source, theirs).filter(|_| !is_other_team) else {
                continue;
            };
            let action = actions[ours as usize];
            if matches!(action, ClockAction::Run | ClockAction::Pause)
                && let Some(target_ms) = sla.clocks[ours as usize].inherit_target(&clock, context)
            {
                inherited.push((ours, target_ms));
                if let Some(theirs) = source.sla().filter(|_| !sla.has_policy) {
                    sla.policy.clone_from(&theirs.policy);
                    (sla.has_policy, sla.warning_percent) = (true, theirs.warning_percent);
                }
                act(&mut sla, ours, action, context);
            }
            sla.clocks[ours as usize].inherit(&clock, context);
        }
    }
    if d.conversation(id)?.extension().inherited_targets != inherited {
        d.conversation_mut(id)?.extension_mut().inherited_targets = inherited;
    }
    record_breaches(d, id, &mut sla, &current)?;
    for metric in SlaMetric::ALL {
        if let Some(due_ms) = sla.clocks[metric as usize].take_warning(context) {
            append_alert(d, id, alert(&sla, SlaAlert::Warning, metric, due_ms))?;
        }
    }
    let next_ms = sla.clocks.iter().filter_map(|clock| clock.next_alert_ms(context)).min();
    store(d, id, sla, next_ms)
}

/// Returns the target that a person's next message would meet.
fn response_metric(row: &Conversation) -> SlaMetric {
    match row.tracking.extended.owed {
        OwedResponse::First => SlaMetric::FirstResponse,
        OwedResponse::Next | OwedResponse::Nothing => SlaMetric::NextResponse,
    }
}

/// Returns a conversation's clock, including a breach whose timer has not fired yet.
fn current_clock(d: &Draft<'_>, row: &Conversation, metric: SlaMetric) -> Option<SlaClock> {
    let sla = row.sla()?;
    let (calendar, mut clock) = (calendar_of(d, sla), *sla.clock(metric));
    clock.take_breach(clock_context(d.slas(), sla, calendar.as_ref(), d.at_ms));
    Some(clock)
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
        // Updates begin with the first response. On a call, the agent speaks instead.
        SlaMetric::PeriodicUpdate if row.tracking.extended.owed == OwedResponse::First || row.is_voice_call() => {
            return ClockAction::Cancel;
        }
        SlaMetric::PeriodicUpdate => false,
        SlaMetric::TeamTime if row.triage().team.is_none() => return ClockAction::Cancel,
        SlaMetric::Resolution | SlaMetric::TeamTime => {
            let is_handled = matches!(
                row.service.outcome,
                Some(CloseOutcome::Answered | CloseOutcome::Canceled)
            );
            let is_discarded = row.triage().spam || row.triage().merged_into.is_some();
            !row.open() && is_handled && !is_discarded && !is_with_bot
        }
    };
    let is_response = matches!(metric, SlaMetric::FirstResponse | SlaMetric::NextResponse);
    match row.status() {
        _ if is_achieved => ClockAction::Achieve,
        // The customer of an outbound conversation has not written yet.
        _ if is_response && row.responses().is_some_and(|state| state.owed.is_none()) => ClockAction::Cancel,
        ConversationStatus::Resolved if row.responses().is_some() => ClockAction::Suspend,
        ConversationStatus::Resolved => ClockAction::Cancel,
        ConversationStatus::Open if !is_with_bot => ClockAction::Run,
        _ => ClockAction::Pause,
    }
}

/// Applies an action to a clock, and returns whether that met its target. Repeating an action changes nothing.
fn act(sla: &mut ConversationSla, metric: SlaMetric, action: ClockAction, context: ClockContext<'_>) -> bool {
    let has_policy = sla.has_policy;
    let clock = &mut sla.clocks[metric as usize];
    // The clocks of log version 2 count only toward a target, so that version 1 can encode them otherwise.
    let is_unused = metric.since() > 1 && clock.target_ms.is_none();
    let action = if is_unused { ClockAction::Cancel } else { action };
    match action {
        ClockAction::Achieve | ClockAction::Restart | ClockAction::Cancel => {
            let is_met = clock.stop(context, action != ClockAction::Cancel);
            // A team's time continues if the conversation is reopened.
            let may_continue = metric == SlaMetric::TeamTime && action == ClockAction::Achieve;
            if metric.repeats() && !may_continue {
                clock.reset();
            }
            return is_met;
        }
        ClockAction::Suspend => return clock.stop(context, false),
        ClockAction::Run if has_policy => clock.run(context),
        ClockAction::Run | ClockAction::Pause => clock.pause(context),
    }
    if metric == SlaMetric::Resolution {
        clock.reopen();
    }
    false
}

/// Copies a policy's terms, and the `inherited` targets that it lacks. The time that was counted under the old terms,
/// which are those of `context`, is kept.
fn adopt(
    sla: &mut ConversationSla,
    policy: Option<&SlaPolicy>,
    inherited: &[(SlaMetric, u64)],
    context: ClockContext<'_>,
) {
    let calendar = policy.and_then(|policy| policy.calendar);
    for metric in SlaMetric::ALL {
        let inherited = inherited.iter().find(|(other, _)| *other == metric);
        let target_ms = (policy.and_then(|policy| policy.target_ms(metric))).or(inherited.map(|(_, ms)| *ms));
        let clock = &mut sla.clocks[metric as usize];
        if clock.is_running() && (calendar != sla.calendar || target_ms != clock.target_ms) {
            clock.pause(context);
        }
        clock.target_ms = target_ms;
    }
    (sla.calendar, sla.has_policy) = (calendar, policy.is_some() || !inherited.is_empty());
    if let Some(policy) = policy {
        sla.policy.clone_from(&policy.name);
        sla.warning_percent = policy.warning_percent;
    }
}

fn record_breaches(
    d: &mut Draft<'_>,
    id: ConversationId,
    sla: &mut ConversationSla,
    responsible: &Responsible,
) -> Result<(), Rejection> {
    let calendar = calendar_of(d, sla);
    let context = clock_context(d.slas(), sla, calendar.as_ref(), d.at_ms);
    for metric in SlaMetric::ALL {
        if let Some(due_ms) = sla.clocks[metric as usize].take_breach(context) {
            sla.breached_policy.get_or_insert_with(|| sla.policy.clone());
            append_alert(d, id, alert(sla, SlaAlert::Breach, metric, due_ms))?;
            let event = record(
                d.conversation_mut(id)?,
                &sla.policy,
                (metric, false),
                responsible,
                due_ms,
            );
            d.emit(event);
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

/// Adds a result to the conversation, and returns its event.
fn record(
    row: &mut Conversation,
    policy: &str,
    (metric, is_met): (SlaMetric, bool),
    responsible: &Responsible,
    at_ms: Millis,
) -> Event {
    let result = ResultKind::Sla {
        metric,
        is_met,
        policy: policy.to_owned(),
    };
    row.record_result_for(responsible.team.as_deref(), at_ms, responsible.credit, result);
    Event::SlaResult {
        conversation: row.id,
        policy: policy.to_owned(),
        metric,
        is_met,
    }
}

/// The fast path's equivalent of [`follow`], for a message that changed the response owed in an open chat with a person.
/// No SLA timer or review may be due, and the message may not be a periodic update.
pub(crate) fn follow_message(row: &mut Conversation, context: ClockContext<'_>, events: &mut Vec<Event>) {
    let metric = SlaMetric::NextResponse;
    let action = match row.tracking.extended.owed {
        OwedResponse::Next => ClockAction::Run,
        OwedResponse::First | OwedResponse::Nothing => ClockAction::Achieve,
    };
    let Some(sla) = row.tracking.sla.as_mut().map(Arc::make_mut) else {
        return;
    };
    let met_policy = act(sla, metric, action, context).then(|| sla.policy.clone());
    let next_ms = sla.clock(metric).next_alert_ms(context);
    if let Some(policy) = met_policy {
        let responsible = Responsible::of(row);
        events.push(record(row, &policy, (metric, true), &responsible, context.at_ms));
    }
    if let Some(next_ms) = next_ms {
        row.arm_sla_timer(next_ms);
    }
}
