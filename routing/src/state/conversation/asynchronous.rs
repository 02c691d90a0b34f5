//! The rules for asynchronous work, such as email and messaging.
//!
//! Such a conversation is never offered. It stays with a human assignee who is offline or at capacity, subject to the
//! queue's `absent_assignee`. The no-reply, idle and silent abandonment timers and wrap-up are meant for chats, and do not
//! apply. A bot is expected to answer at once on any channel, so its conversations follow the rules for live work.
//!
//! Whether a conversation is live can change with any message, so these rules are applied after every command.

use std::collections::BTreeSet;

use super::{offer, ownership, start};
use crate::event::{OfferOutcome, Receipt, UnassignReason};
use crate::ids::ConversationId;
use crate::rejection::Rejection;
use crate::settings::AbsentAssignee;
use crate::state::draft::Draft;
use crate::state::presence;
use crate::state::rows::agent::Agent;
use crate::state::rows::conversation::{Alarm, Stage};
use crate::view::Presence;

const LIVE_ALARMS: [Alarm; 3] = [Alarm::NoReply, Alarm::IdlePause, Alarm::SilentAbandon];

/// Applies [`AbsentAssignee::RequeueAfterMs`] when its timer fires.
pub(crate) fn assignee_absent(d: &mut Draft<'_>, id: ConversationId) -> Result<Receipt, Rejection> {
    d.must_be_alarm_due(id, None, Alarm::AssigneeAbsent)?;
    start::requeue_from_absent(d, id)?;
    Ok(d.receipt_for(id))
}

/// Ends the offers of conversations that became asynchronous, and takes those that became live from offline assignees.
pub(crate) fn release_stranded(d: &mut Draft<'_>) -> Result<(), Rejection> {
    for id in affected(d) {
        let Ok(row) = d.conversation(id) else { continue };
        match row.stage {
            Stage::Offered { .. } if !row.is_live() => {
                let why = "the conversation is no longer live".to_owned();
                offer::end(d, id, OfferOutcome::Withdrawn { why })?;
            }
            Stage::Waiting if row.held() && !row.is_live() => start::wait(d, id)?,
            Stage::Assigned { agent, .. } if ownership::is_offline(d, agent) && !ownership::keeps_assignee(d, row) => {
                presence::lose(d, id, &UnassignReason::SignedOut)?;
            }
            _ => {}
        }
    }
    Ok(())
}

/// Brings timers and the pick-only flag in line with each affected conversation's queue and assignee.
pub(crate) fn apply_queue_rules(d: &mut Draft<'_>) -> Result<(), Rejection> {
    for id in affected(d) {
        let Ok(row) = d.conversation(id) else { continue };
        let is_pick_only = |queue| d.queue(queue).is_ok_and(|queue| queue.settings.pick_only);
        let awaits_pick = row.in_queue() && !row.is_live() && row.queue.is_some_and(is_pick_only);
        let has_live_alarms =
            ownership::keeps_assignee(d, row) && row.alarms.iter().any(|(alarm, _)| LIVE_ALARMS.contains(alarm));
        let running = row.alarm(Alarm::AssigneeAbsent);
        let due_ms = match (row.stage, ownership::absence_rule(d, row)) {
            (Stage::Assigned { .. }, Some(AbsentAssignee::RequeueAfterMs(after_ms))) => {
                Some(d.at_ms.saturating_add(after_ms).min(running.unwrap_or(u64::MAX)))
            }
            _ => None,
        };
        if awaits_pick == row.queueing().awaits_pick && !has_live_alarms && due_ms == running {
            continue;
        }
        let row = d.conversation_mut(id)?;
        row.update_queueing(|queueing| queueing.awaits_pick = awaits_pick);
        if has_live_alarms {
            row.alarms.retain(|(alarm, _)| !LIVE_ALARMS.contains(alarm));
        }
        match due_ms {
            Some(due_ms) => row.set_alarm(Alarm::AssigneeAbsent, due_ms),
            None => row.clear_alarm(Alarm::AssigneeAbsent),
        }
    }
    Ok(())
}

/// Returns the conversations that the command changed, and those whose agent or queue changed in a way that matters.
fn affected(d: &Draft<'_>) -> BTreeSet<ConversationId> {
    let mut ids: BTreeSet<_> = d.changes.conversations.keys().copied().collect();
    let traits = |agent: &Agent| (agent.presence == Presence::Offline, agent.settings.is_bot());
    for (id, after) in &d.changes.agents {
        if let (Some(before), Some(after)) = (d.stored().agents.get(id), after)
            && traits(before) != traits(after)
        {
            ids.extend(d.base().conversations_of_agent(*id));
        }
    }
    for (id, after) in &d.changes.queues {
        let (Some(before), Some(after)) = (d.stored().queues.get(id), after) else {
            continue;
        };
        if before.settings.pick_only != after.settings.pick_only {
            ids.extend(d.base().conversations_in_queue(*id));
        }
        if before.settings.absent_assignee != after.settings.absent_assignee {
            ids.extend(d.base().index.owners.iter().map(|(_, id)| *id));
        }
    }
    ids
}
