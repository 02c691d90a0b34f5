//! Redaction of a single transcript entry.

use super::erasure::{self, KeyChange};
use super::{chat, downloads, features, holds};
use crate::command::{RedactedKind, Redaction, Value};
use crate::event::{Entry, EntryKind, Event, Receipt};
use crate::ids::ConversationId;
use crate::rejection::Rejection;
use crate::state::conversation::message;
use crate::state::draft::Draft;
use crate::state::validate;

pub(crate) fn redact(d: &mut Draft<'_>, request: &Redaction) -> Result<Receipt, Rejection> {
    let (id, seq, keys) = (request.conversation, request.seq, &d.stored().keys);
    validate::staff(d, &request.by)?;
    validate::body(&request.body)?;
    erasure::has_keys(d)?;
    if keys.is_erased(id) {
        return Err(Rejection::UnknownConversation(id));
    }
    let last_seq = d.conversation(id)?.last_seq;
    holds::must_not_be_held(d, id)?;
    if seq == 0 || seq > last_seq {
        return Err(validate::invalid("seq", "the conversation has no such entry"));
    }
    let current = keys.replacement(id, seq);
    if current != request.expected {
        return Err(Rejection::StaleVersion {
            expected: request.expected.map_or(0, u64::from),
            current: current.map_or(0, u64::from),
        });
    }
    let exhausted = || validate::invalid("conversation", "has reached its limit of redactions; erase it instead");
    let slot = keys.next_replacement(id).ok_or_else(exhausted)?;
    let body = request.body.clone();
    let kind = match request.kind.clone() {
        RedactedKind::Message(author) => EntryKind::Message { author, body },
        RedactedKind::Note(by) => EntryKind::Note { by, body },
        RedactedKind::Whisper(agent) => EntryKind::Whisper { agent, body },
        RedactedKind::Email { of, email } => {
            email.validate()?;
            EntryKind::Email { of, email }
        }
        RedactedKind::ChannelEvent {
            event,
            cancels_downloads,
        } => {
            chat::validate_content(&event.details, &event.files)?;
            if cancels_downloads {
                downloads::cancel(d, id, seq)?;
            }
            EntryKind::ChannelEvent(event)
        }
        RedactedKind::Undelivered { of } => EntryKind::Undelivered { of, why: body.text },
        RedactedKind::ExternalParticipant { joined } => {
            features::update(d, id, |state| {
                state.external_participants.retain(|one| one.since != seq);
            })?;
            let name = body.text;
            EntryKind::ExternalParticipant { name, joined }
        }
    };
    remove_copies(d, id, request)?;
    let notice = EntryKind::Redacted {
        of: seq,
        for_customer: kind.for_customer(),
        replacement: kind.replacement_body().unwrap_or_else(|| request.body.clone()),
    };
    d.entry(id, notice)?;
    erasure::change(d, KeyChange::Entry(id, seq, slot));
    d.emit(Event::Redacted {
        entry: Box::new(Entry {
            conversation: id,
            seq,
            prev_for_customer: request.prev_for_customer,
            at_ms: request.at_ms,
            kind,
        }),
        slot,
    });
    Ok(d.receipt_for(id))
}

/// Removes the redacted text from the conversation's attributes, and the last question that a bot remembers.
fn remove_copies(d: &mut Draft<'_>, id: ConversationId, request: &Redaction) -> Result<(), Rejection> {
    if !request.attributes.is_empty() {
        let changes = request.attributes.iter();
        let changes = changes.map(|(name, text)| (name.clone(), Some(Value::Text(text.clone()))));
        message::update_attributes(d, id, &changes.collect(), message::AttributeSource::Automation)?;
    }
    if d.conversation(id)?.features().bot.is_some() {
        features::update(d, id, |state| {
            if let Some(flow) = state.bot.as_mut().and_then(|bot| bot.flow.as_mut()) {
                flow.state.question.clear();
            }
        })?;
    }
    Ok(())
}
