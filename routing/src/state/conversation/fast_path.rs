//! The fast path for the most frequent command: a message in an active chat.
//!
//! Such a message changes only one conversation's sequence number and timestamps. The fast path updates them in place,
//! which avoids copying the conversation and comparing it afterward. Every other case, including every rejection, goes
//! through [`super::message`], which defines the behavior. The tests check that both paths produce the same results,
//! events and serialized state.

use super::sla;
use crate::command::{Author, Command};
use crate::event::{EntryKind, Event, Receipt};
use crate::ids::Millis;
use crate::state::commit::emit_timer_changes;
use crate::state::rows::conversation::{Alarm, Conversation, Stage};
use crate::state::rows::open_groups::placement;
use crate::state::rows::sla::OwedResponse;
use crate::state::rows::tenant::Tenant;
use crate::state::validate;

impl Tenant {
    /// Applies the command if it is an ordinary message in an active chat. Otherwise returns `None` and changes
    /// nothing.
    pub(crate) fn apply_fast_path(
        &mut self,
        command: &Command,
        at_ms: Millis,
        events: &mut Vec<Event>,
    ) -> Option<Receipt> {
        let Command::PostMessage {
            conversation,
            author,
            body,
        } = command
        else {
            return None;
        };
        validate::message(author, body).ok()?;
        let row = self.stored.conversations.get_mut(conversation)?;
        if !is_eligible(row, author) {
            return None;
        }
        let settings = &self.stored.queues.get(&row.queue?)?.settings;
        if row.is_call() {
            return None;
        }
        // A bot's reply is not a response. Its chats qualify only if there are no clocks to keep paused.
        let is_bot = self.stored.agents.get(&row.stage.agent()?)?.settings.is_bot();
        let owed = row.tracking.owed;
        let needs_sla_update = self.stored.slas.review.is_some()
            || (row.sla().is_some() && (is_bot || owed == OwedResponse::First))
            || row.alarm(Alarm::Sla).is_some_and(|due_ms| due_ms <= at_ms);
        if needs_sla_update {
            return None;
        }
        let timers: Vec<_> = row.timers().collect();

        row.awaiting_reply = *author == Author::Customer;
        if !row.awaiting_reply {
            row.clear_alarm(Alarm::NoReply);
        } else if let (Some(no_reply), None) = (&settings.no_reply, row.alarm(Alarm::NoReply)) {
            row.set_alarm(Alarm::NoReply, at_ms.saturating_add(no_reply.after_ms));
        }
        match settings.idle_pause_ms {
            0 => row.clear_alarm(Alarm::IdlePause),
            idle_ms => row.set_alarm(Alarm::IdlePause, at_ms.saturating_add(idle_ms)),
        }
        let (author, body) = (author.clone(), body.clone());
        events.push(Event::Entry(row.append(EntryKind::Message { author, body }, at_ms)));
        if row.awaiting_reply {
            row.owe_response();
        } else if !is_bot {
            row.record_response();
        }
        if let Some(current) = row.sla().filter(|_| row.tracking.owed != owed) {
            let calendar = current.calendar.and_then(|id| self.stored.calendars.get(&id));
            let context = sla::clock_context(&self.stored.slas, current, calendar, at_ms);
            let before = placement(row);
            sla::follow_message(row, context, events);
            self.index.open.update(before, placement(row));
        }
        emit_timer_changes(&timers, &row.timers().collect::<Vec<_>>(), events);
        Some(Receipt {
            at_ms,
            conversation: Some(*conversation),
            seq: Some(row.last_seq),
            ..Receipt::default()
        })
    }
}

/// Returns whether a message can be applied in place, bypassing the general message handler. The author must be the
/// customer or the assigned agent, and both must already have sent a message. The conversation must have no external
/// channel or external participant.
fn is_eligible(row: &Conversation, author: &Author) -> bool {
    let Stage::Assigned { agent: owner, .. } = row.stage else {
        return false;
    };
    let speaks = match author {
        Author::Customer => row.customer_present(),
        Author::Agent { agent, epoch } => (*agent, *epoch) == (owner, row.epoch),
        _ => false,
    };
    let has_begun = row.customer_spoke && row.replied && !row.awaits_first_reply();
    speaks && has_begun && !row.can_wait() && row.features().external_participants.is_empty()
}

#[cfg(test)]
mod tests;
