//! The fast path for the most frequent command: a message in an active chat.
//!
//! Such a message changes only one conversation's sequence number and timestamps. The fast path updates them in place,
//! which avoids copying the conversation and comparing it afterward. Every other case, including every rejection, goes
//! through [`super::message`], which defines the behavior. The tests check that both paths produce the same results,
//! events and serialized state.

use super::{response, sla};
use crate::command::{Author, Body, COMMAND_SCHEMA, Command, Envelope, IdempotencyKey};
use crate::event::{EntryKind, Event, Receipt};
use crate::ids::{ConversationId, Millis, TenantId};
use crate::response::RESPONSES_SINCE;
use crate::sla::SlaMetric;
use crate::state::commit::emit_timer_changes;
use crate::state::idempotency::CommandFingerprint;
use crate::state::rows::change_log::Change;
use crate::state::rows::conversation::{Alarm, Conversation, Stage, Turn};
use crate::state::rows::sla::OwedResponse;
use crate::state::rows::tenant::Tenant;
use crate::state::validate;

/// An [`Envelope`] with a [`Command::PostMessage`], which is much smaller than one that can hold any command. See
/// [`State::apply_message`](crate::state::State::apply_message).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageEnvelope {
    /// The tenant that the message belongs to.
    pub tenant: TenantId,
    /// The idempotency key, if any.
    pub key: Option<IdempotencyKey>,
    /// The conversation to post in.
    pub conversation: ConversationId,
    /// The message's author.
    pub author: Author,
    /// The message's content.
    pub body: Body,
}

impl MessageEnvelope {
    /// Returns the equivalent [`Envelope`], and leaves this one without a key and with an empty body.
    pub fn take_envelope(&mut self) -> Envelope {
        Envelope {
            schema: COMMAND_SCHEMA,
            tenant: self.tenant,
            key: self.key.take(),
            command: Command::PostMessage {
                conversation: self.conversation,
                author: self.author.clone(),
                body: take_body(&mut self.body),
            },
        }
    }
}

fn take_body(body: &mut Body) -> Body {
    Body {
        media_type: std::mem::take(&mut body.media_type),
        text: std::mem::take(&mut body.text),
    }
}

impl Tenant {
    /// Applies the command if it is an ordinary message in an active chat. Otherwise returns `None` and changes
    /// nothing.
    pub(crate) fn apply_fast_path(
        &mut self,
        command: &Command,
        (at_ms, version): (Millis, u16),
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
        self.append_in_place(*conversation, author, || body.clone(), None, (at_ms, version), events)
    }

    /// Works like [`Self::apply_fast_path`], but moves the body into its event, and also checks and records the
    /// idempotency key. Returns `None` unless the key, if any, is a new number in an existing window.
    pub(crate) fn take_message(
        &mut self,
        message: &mut MessageEnvelope,
        (at_ms, version): (Millis, u16),
        events: &mut Vec<Event>,
    ) -> Option<Receipt> {
        let (conversation, author, body) = (message.conversation, &message.author, &mut message.body);
        validate::message(author, body).ok()?;
        let key = match &message.key {
            Some(key) if key.is_opaque() => return None,
            Some(key) => Some((key, CommandFingerprint::of_message(conversation, body))),
            None => None,
        };
        self.append_in_place(conversation, author, || take_body(body), key, (at_ms, version), events)
    }

    /// Appends a valid message, and stores its receipt under `key`. Calls `body` only if it returns the receipt.
    fn append_in_place(
        &mut self,
        conversation: ConversationId,
        author: &Author,
        body: impl FnOnce() -> Body,
        key: Option<(&IdempotencyKey, CommandFingerprint)>,
        (at_ms, version): (Millis, u16),
        events: &mut Vec<Event>,
    ) -> Option<Receipt> {
        let mut business_ms = at_ms;
        if version >= RESPONSES_SINCE {
            let row = self.stored.conversations.get(&conversation)?;
            let stopwatch = row.responses()?.stopwatch;
            if stopwatch.turn != Turn::People || row.tracking.extended.owed == OwedResponse::First {
                return None;
            }
            business_ms = response::business_ms(&self.stored, stopwatch.calendar, at_ms);
        }
        let row = self.stored.conversations.get_mut(&conversation)?;
        if !is_eligible(row, author) {
            return None;
        }
        let settings = &self.stored.queues.get(&row.queue?)?.settings;
        if row.is_call() {
            return None;
        }
        // A bot's reply is not a response. Its chats qualify only if there are no clocks to keep paused.
        let needs_assignee = *author != Author::Customer || row.sla().is_some();
        let is_bot = needs_assignee && self.stored.agents.get(&row.stage.agent()?)?.settings.is_bot();
        let owed = row.tracking.extended.owed;
        let is_periodic_update = *author != Author::Customer
            && (row.sla()).is_some_and(|sla| sla.clock(SlaMetric::PeriodicUpdate).target_ms.is_some());
        let needs_sla_update = self.stored.slas.review.is_some()
            || is_periodic_update
            || !row.extension().inherited_targets.is_empty()
            || (row.sla().is_some() && (is_bot || owed == OwedResponse::First))
            || row.alarm(Alarm::Sla).is_some_and(|due_ms| due_ms <= at_ms);
        if needs_sla_update {
            return None;
        }
        let receipt = Receipt {
            at_ms,
            conversation: Some(conversation),
            seq: Some(row.last_seq + 1),
            ..Receipt::default()
        };
        // This check comes last, so that one lookup of the window serves to check the key and to record it.
        if let Some((key, planned)) = key {
            let window = self.stored.windows.get_mut(&(key.principal.clone(), key.instance))?;
            let may_be_skipped_retry = key.number < window.newest() && self.stored.tombstones.any_skipped();
            if may_be_skipped_retry || !matches!(window.answer(key.number, || planned), Ok(None)) {
                return None;
            }
            window.remember(key.number, &receipt, planned);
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
        let (author, body) = (author.clone(), body());
        events.push(Event::Entry(row.append(
            EntryKind::Message { author, body },
            None,
            at_ms,
        )));
        if let Some(state) = row.responses_mut() {
            state.stopwatch.advance(business_ms);
        }
        if row.awaiting_reply {
            row.owe_response(at_ms);
        } else if !is_bot {
            row.record_response(row.owner(), false, at_ms);
        }
        if let Some(current) = row.sla().filter(|_| row.tracking.extended.owed != owed) {
            let calendar = current.calendar.and_then(|id| self.stored.calendars.get(&id));
            let context = sla::clock_context(&self.stored.slas, current, calendar, at_ms);
            sla::follow_message(row, context, events);
        }
        emit_timer_changes(&timers, &row.timers().collect::<Vec<_>>(), events);
        self.record_change(Change::Conversation(conversation));
        Some(receipt)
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
