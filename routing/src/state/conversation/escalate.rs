//! Escalation steps for conversations that wait too long or join a long queue. An escalated conversation keeps its wait
//! time and order of arrival.
//!
//! - A step uses the queue's settings at the time that it runs, not at the time that its timer was set.
//! - A step that closes the conversation sends its message to the customer. The conversation counts as answered if an
//!   agent has replied, and as canceled otherwise.
//! - A step that specifies skills replaces the conversation's skill requirements. The queue's skill relaxation steps
//!   then apply again, still timed from when the conversation entered the queue.
//! - When a queue's `escalations`, `relaxations` or `rings` change, its conversations restart with the new steps, and
//!   overdue steps run at once. To keep the command fast, this applies only to the oldest [`limits::REARM_MAX`]
//!   conversations. The others keep their deadlines until they are queued again.

use std::sync::Arc;

use super::{admission, close, message, relax, start};
use crate::event::{CloseOutcome, Receipt};
use crate::ids::{ConversationId, Millis, QueueId};
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::{EscalateAction, EscalateWhen, QueueSettings, Requirement};
use crate::state::config::business_hours;
use crate::state::draft::Draft;
use crate::state::rows::conversation::RoutingRequirements;
use crate::state::rows::conversation::{Alarm, Stage};

/// Runs the escalation steps that depend on queue length for a conversation that is joining `queue`. Returns the next
/// queue if a step moves the conversation immediately.
pub(crate) fn by_length(d: &mut Draft<'_>, id: ConversationId, queue: QueueId) -> Result<Option<QueueId>, Rejection> {
    let length = d.base().queue_counts(queue).in_queue();
    for (step, escalation) in d.queue(queue)?.settings.escalations.iter().enumerate() {
        let EscalateWhen::LongerThan(longest) = escalation.when else {
            continue;
        };
        if length <= longest {
            continue;
        }
        d.conversation_mut(id)?.escalated |= 1 << step;
        match &escalation.action {
            EscalateAction::RaisePriority(to) => raise(d, id, *to)?,
            EscalateAction::MoveQueue(to) if *to != queue && admission::admits(d, *to) => return Ok(Some(*to)),
            EscalateAction::MoveQueue(to) if *to != queue => {
                let to = Some(*to);
                d.conversation_mut(id)?
                    .update_queueing(|queueing| queueing.pending_queue = to);
            }
            EscalateAction::MoveQueue(_) => {}
            EscalateAction::Close { text } => {
                close(d, id, text)?;
                return Ok(None);
            }
            EscalateAction::Reclassify { required, preferred } => reclassify(d, id, required, preferred)?,
        }
    }
    Ok(None)
}

/// Runs a timed escalation step when its timer fires.
///
/// Steps with earlier deadlines run first. This keeps the result independent of the order in which timers fire, for
/// example when many are overdue after an outage.
pub(crate) fn by_time(d: &mut Draft<'_>, id: ConversationId, step: u8) -> Result<Receipt, Rejection> {
    let due_ms = d.must_be_alarm_due(id, None, Alarm::Escalation(step))?;
    let row = d.conversation(id)?;
    let queue = row.queue.ok_or(Rejection::NothingOutstanding)?;
    business_hours::must_be_open(d, queue)?;
    let mut due: Vec<(Millis, u8)> = row
        .alarms
        .iter()
        .filter_map(|(alarm, at_ms)| match alarm {
            Alarm::Escalation(earlier) if (*at_ms, *earlier) <= (due_ms, step) => Some((*at_ms, *earlier)),
            _ => None,
        })
        .collect();
    due.sort_unstable();
    for (_, step) in due {
        let row = d.conversation_mut(id)?;
        // The remaining steps do not apply once the conversation has been moved or closed.
        if row.stage != Stage::Waiting || row.queue != Some(queue) {
            break;
        }
        row.escalated |= 1 << step;
        row.clear_alarm(Alarm::Escalation(step));
        take(d, id, queue, step)?;
    }
    Ok(d.receipt_for(id))
}

fn take(d: &mut Draft<'_>, id: ConversationId, queue: QueueId, step: u8) -> Result<(), Rejection> {
    let settings = d.queue(queue)?.settings.clone();
    match settings.escalations.get(usize::from(step)).map(|e| &e.action) {
        Some(EscalateAction::RaisePriority(to)) => raise(d, id, *to),
        Some(EscalateAction::MoveQueue(to)) if *to != queue => start::move_when_admitted(d, id, *to),
        Some(EscalateAction::Close { text }) => close(d, id, text),
        Some(EscalateAction::Reclassify { required, preferred }) => change_requirements(d, id, required, preferred),
        Some(EscalateAction::MoveQueue(_)) | None => Ok(()),
    }
}

fn raise(d: &mut Draft<'_>, id: ConversationId, to: u8) -> Result<(), Rejection> {
    let row = d.conversation_mut(id)?;
    if row.priority < to {
        let asked = row.priority;
        row.update_queueing(|queueing| _ = queueing.requested_priority.get_or_insert(asked));
    }
    row.priority = row.priority.max(to);
    Ok(())
}

fn close(d: &mut Draft<'_>, id: ConversationId, text: &str) -> Result<(), Rejection> {
    message::post_system_text(d, id, text.to_owned())?;
    let row = d.conversation(id)?;
    let outcome = match row.has_agent_reply() {
        true => CloseOutcome::Answered,
        false => CloseOutcome::Canceled,
    };
    close::end(d, id, outcome)
}

/// Replaces a conversation's required and preferred skills, and restarts the timed steps that relax those requirements
/// as it waits.
pub(crate) fn change_requirements(
    d: &mut Draft<'_>,
    id: ConversationId,
    required: &[Requirement],
    preferred: &[Requirement],
) -> Result<(), Rejection> {
    reclassify(d, id, required, preferred)?;
    if let (Stage::Waiting, Some(queue)) = (d.conversation(id)?.stage, d.conversation(id)?.queue) {
        let settings = d.queue(queue)?.settings.clone();
        relax::set_alarms(d.conversation_mut(id)?, &settings);
    }
    Ok(())
}

fn reclassify(
    d: &mut Draft<'_>,
    id: ConversationId,
    required: &[Requirement],
    preferred: &[Requirement],
) -> Result<(), Rejection> {
    let row = d.conversation_mut(id)?;
    row.needs = Arc::new(RoutingRequirements::unrelaxed(
        required,
        preferred,
        row.needs.selectors.clone(),
    ));
    row.relaxed = 0;
    Ok(())
}

/// Sets a waiting conversation's timers for the timed escalation steps that have not run yet.
pub(crate) fn set_alarms(row: &mut crate::state::rows::conversation::Conversation, settings: &QueueSettings) {
    row.alarms.retain(|(alarm, _)| !matches!(alarm, Alarm::Escalation(_)));
    let (since_ms, done) = (row.queue_since_ms, row.escalated);
    for (step, escalation) in settings.escalations.iter().enumerate() {
        if let EscalateWhen::WaitedMs(after_ms) = escalation.when
            && done & (1 << step) == 0
        {
            row.set_alarm(Alarm::Escalation(step as u8), since_ms.saturating_add(after_ms));
        }
    }
}

/// Applies changed queue settings to the conversations already in the queue by restarting their timers. This covers
/// escalation, skill relaxation and backup agents. `before` holds the previous settings, and nothing happens if these
/// three are unchanged.
pub(crate) fn rearm(d: &mut Draft<'_>, queue: QueueId, before: &QueueSettings) -> Result<(), Rejection> {
    let settings = d.queue(queue)?.settings.clone();
    let escalates = settings.escalations != before.escalations;
    let relaxes = settings.relaxations != before.relaxations || settings.rings != before.rings;
    if !escalates && !relaxes {
        return Ok(());
    }
    let there = d.base().index.queues.get(&queue);
    let oldest = there.map(|now| now.oldest_of_all(limits::REARM_MAX));
    for (_, _, id) in oldest.into_iter().flatten() {
        let row = d.conversation_mut(id)?;
        if escalates {
            row.escalated = 0;
        }
        if relaxes {
            relax::start_over(row);
        }
        // An offered conversation gets its timers when it returns to waiting.
        if row.stage == Stage::Waiting && row.queue == Some(queue) {
            set_alarms(row, &settings);
            relax::set_alarms(row, &settings);
        }
    }
    Ok(())
}
