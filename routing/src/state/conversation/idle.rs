//! Inactivity in an assigned conversation: idle pause and silent abandonment.
//!
//! - **Idle pause.** After the queue's `idle_pause_ms` without a message, the conversation is paused as if by its agent. A message from the
//!   customer, the assignee, a participant or a supervisor restarts the timer. Notes, whispers and system messages do not. The customer's
//!   next message resumes the conversation.
//! - **Silent abandonment** (Castellanos, Yom-Tov, Goldberg: "Silent abandonment in text-based contact centers", arXiv 2501.08869). A
//!   customer who left the queue without notice is still assigned and occupies an agent. If the customer has not written since the first
//!   assignment, the agent's first message gives them `silent_abandon_ms` to answer. Otherwise the conversation is closed as
//!   `silent_abandoned` and unresolved, and the agent gets the queue's wrap-up. Any customer message disables this check until the
//!   conversation is reopened. The time before the agent's first message is covered by `no_reply` instead.
//!
//! Neither applies to telephone calls, and a chat is not paused during a call in it.

use super::{close, transfer};
use crate::command::Value;
use crate::conversation::channels::IN_CALL;
use crate::event::{CloseOutcome, Receipt};
use crate::ids::{ConversationId, Epoch};
use crate::rejection::Rejection;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Stage};

/// Restarts the idle pause timer after a message or an assignment.
pub(crate) fn broken(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let (Stage::Assigned { .. }, Some(queue)) = (row.stage, row.queue) else {
        return Ok(());
    };
    let (idle_ms, due_ms) = (d.queue(queue)?.settings.idle_pause_ms, d.at_ms);
    if idle_ms > 0 && !row.is_call() {
        let due_ms = due_ms.saturating_add(idle_ms);
        d.conversation_mut(id)?.set_alarm(Alarm::IdlePause, due_ms);
    } else if row.alarm(Alarm::IdlePause).is_some() {
        d.conversation_mut(id)?.clear_alarm(Alarm::IdlePause);
    }
    Ok(())
}

/// Starts the timer that closes a conversation if the customer never answers the agent's message. Does nothing if the
/// timer is already running or the customer has written since the assignment.
pub(crate) fn start_silence_timer(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let (Stage::Assigned { .. }, Some(queue)) = (row.stage, row.queue) else {
        return Ok(());
    };
    let silent_ms = d.queue(queue)?.settings.silent_abandon_ms;
    let speaks = row.customer_spoke || row.is_call();
    if silent_ms > 0 && !speaks && row.alarm(Alarm::SilentAbandon).is_none() {
        let due_ms = d.at_ms.saturating_add(silent_ms);
        d.conversation_mut(id)?.set_alarm(Alarm::SilentAbandon, due_ms);
    }
    Ok(())
}

/// Records that the customer has written since the assignment, and cancels the silent abandonment timer.
pub(crate) fn answered(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation_mut(id)?;
    if matches!(row.stage, Stage::Assigned { .. } | Stage::Paused { .. }) {
        row.customer_spoke = true;
        row.clear_alarm(Alarm::SilentAbandon);
    }
    Ok(())
}

/// Pauses a conversation when its idle timer fires. If a call is in progress, or the customer is waiting for a person's
/// response, restarts the timer instead. Pausing would show the conversation as pending, and stop its SLA clocks.
pub(crate) fn idle(d: &mut Draft<'_>, id: ConversationId, epoch: Epoch) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, Some(epoch), Alarm::IdlePause)?;
    let speak = d.conversation(id)?.attributes.get(IN_CALL) == Some(&Value::Number(epoch.0.cast_signed()));
    // A paused conversation stays with an owner who goes offline, so a message that came after they disconnected would be stuck.
    let row = d.conversation(id)?;
    let is_gone = |owner| d.agent(owner).is_ok_and(|owner| !owner.is_connected());
    let unseen = row.awaiting_reply && row.owner().is_some_and(is_gone);
    match unseen || speak || row.owed_since_ms().is_some() {
        true => broken(d, id)?,
        false => transfer::rests(d, id)?,
    }
    Ok(d.receipt_for(id))
}

/// Closes a conversation as silently abandoned when the customer has not replied in time.
pub(crate) fn abandoned(d: &mut Draft<'_>, id: ConversationId, epoch: Epoch) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, Some(epoch), Alarm::SilentAbandon)?;
    d.conversation_mut(id)?.resolved = false;
    close::end(d, id, CloseOutcome::SilentAbandoned)?;
    Ok(d.receipt_for(id))
}
