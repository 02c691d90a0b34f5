//! Redaction of a single transcript entry.

use std::sync::Arc;

use super::erasure::{self, KeyChange};
use super::files::{HIDDEN_PREFIX, hidden_sender};
use super::{chat, downloads, features, holds};
use crate::command::{Author, RedactedKind, Redaction, Value};
use crate::event::{Entry, EntryKind, Event, PLACEHOLDER, Receipt};
use crate::ids::ConversationId;
use crate::rejection::Rejection;
use crate::state::conversation::message;
use crate::state::draft::Draft;
use crate::state::validate;

/// The log version from which a redaction hides the other senders that a conversation remembers.
const HIDDEN_SENDERS_SINCE: u16 = 2;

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

/// Removes the IDs, names and addresses of the other senders that a conversation remembers, because the redaction may
/// be a part of one's erasure. Attachments that are still arriving keep their kind of author, and so their visibility.
fn hide_senders(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    if d.version < HIDDEN_SENDERS_SINCE || d.conversation(id)?.delivery().senders.is_empty() {
        return Ok(());
    }
    let hide = |author: &mut Author| {
        if let Author::ThirdParty { address: name } | Author::External { name } = author {
            PLACEHOLDER.clone_into(name);
        }
    };
    let keys = Arc::clone(&d.stored().keys);
    d.conversation_mut(id)?.update_delivery(|delivery| {
        for (sender, author) in &mut delivery.senders {
            if !sender.0.starts_with(HIDDEN_PREFIX) {
                *sender = hidden_sender(&keys, sender);
            }
            hide(author);
        }
        for (_, author) in &mut delivery.automatic_replies {
            hide(author);
        }
    });
    Ok(())
}

/// Removes the redacted text from the conversation's attributes, and the last question that a bot remembers.
fn remove_copies(d: &mut Draft<'_>, id: ConversationId, request: &Redaction) -> Result<(), Rejection> {
    hide_senders(d, id)?;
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
