//! Redaction and revision of a single transcript entry.

use std::sync::Arc;

use super::erasure::{self, KeyChange};
use super::files::{HIDDEN_PREFIX, hidden_sender};
use super::{chat, downloads, features, holds, mentions};
use crate::command::{Author, Principal, RedactedKind, Redaction, Revision, Value};
use crate::event::{Entry, EntryKind, Event, PLACEHOLDER, Receipt};
use crate::ids::ConversationId;
use crate::limits::BODY_MAX_BYTES;
use crate::platform::feature_history::FeatureEntry;
use crate::rejection::Rejection;
use crate::state::conversation::message;
use crate::state::draft::Draft;
use crate::state::validate;

/// The log version from which a redaction hides the other senders that a conversation remembers.
const HIDDEN_SENDERS_SINCE: u16 = 2;
/// The maximum size of an entry that holds a previous version: a body in which JSON escapes every character.
const RECORD_MAX_BYTES: usize = 2 * BODY_MAX_BYTES + 1_024;

pub(crate) fn redact(d: &mut Draft<'_>, request: &Redaction) -> Result<Receipt, Rejection> {
    let id = request.conversation;
    validate::staff(d, &request.by)?;
    check_request(d, request)?;
    holds::must_not_be_held(d, id)?;
    check_version(d, request)?;
    let exhausted = || validate::invalid("conversation", "has reached its limit of redactions; erase it instead");
    let slot = d.stored().keys.next_replacement(id).ok_or_else(exhausted)?;
    let kind = replacement(d, request)?;
    hide_senders(d, id)?;
    remove_copies(d, id, request)?;
    let entry = announce(d, request, kind)?;
    erasure::change(d, KeyChange::Entry(id, request.seq, slot));
    d.emit(Event::Redacted { entry, slot });
    Ok(d.receipt_for(id))
}

/// Replaces an entry with its author's correction. The receipt has the sequence number of the revision's record.
///
/// It leaves the keys alone. Every replica keeps their changes in memory until the conversation expires, and a restore
/// repeats those changes.
pub(crate) fn revise(d: &mut Draft<'_>, revision: &Revision) -> Result<Receipt, Rejection> {
    let (request, id) = (&revision.replacement, revision.replacement.conversation);
    // The state holds no transcripts, so the proposer checks which customer wrote the message.
    let is_customers_own = matches!(
        (&request.by, &request.kind),
        (Principal::Customer(_), RedactedKind::Message(Author::Customer))
    );
    if !is_customers_own {
        validate::staff(d, &request.by)?;
    }
    check_request(d, request)?;
    check_version(d, request)?;
    let kind = replacement(d, request)?;
    if is_customers_own {
        remove_copies(d, id, request)?;
    }
    // The record comes first, so that a client knows that the notice after it is not about a redaction.
    let record = d.entry(id, feature_entry(&revision.record)?)?;
    if let (EntryKind::Note { .. }, Principal::Agent(by)) = (&kind, &request.by) {
        mentions::add_all(d, (id, request.seq), *by, &revision.mentions)?;
    }
    let entry = announce(d, request, kind)?;
    let edits = d.conversation_mut(id)?.extension_mut().edits.get_or_insert_default();
    edits.push((request.seq, record));
    let slot = d.stored().keys.replacement(id, request.seq);
    d.emit(Event::Edited { entry, slot });
    Ok(Receipt {
        seq: Some(record),
        ..d.receipt_for(id)
    })
}

fn feature_entry(entry: &FeatureEntry) -> Result<EntryKind, Rejection> {
    validate::name("kind", &entry.kind)?;
    validate::at_most("size of an entry in bytes", entry.json.len(), RECORD_MAX_BYTES)?;
    Ok(EntryKind::Feature(Box::new(entry.clone())))
}

fn check_request(d: &Draft<'_>, request: &Redaction) -> Result<(), Rejection> {
    let id = request.conversation;
    validate::body(&request.body)?;
    erasure::has_keys(d)?;
    if d.stored().keys.is_erased(id) {
        return Err(Rejection::UnknownConversation(id));
    }
    d.conversation(id).map(drop)
}

/// Checks that the request is based on the entry's current version.
fn check_version(d: &Draft<'_>, request: &Redaction) -> Result<(), Rejection> {
    let (id, seq) = (request.conversation, request.seq);
    if seq == 0 || seq > d.conversation(id)?.last_seq {
        return Err(validate::invalid("seq", "the conversation has no such entry"));
    }
    let current = d.base().entry_version(id, seq);
    if current != request.expected {
        return Err(Rejection::StaleVersion {
            expected: request.expected.map_or(0, u64::from),
            current: current.map_or(0, u64::from),
        });
    }
    Ok(())
}

/// Returns the entry that takes the old one's place, and removes what the state keeps for the old one.
fn replacement(d: &mut Draft<'_>, request: &Redaction) -> Result<EntryKind, Rejection> {
    let (id, seq, body) = (request.conversation, request.seq, request.body.clone());
    Ok(match request.kind.clone() {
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
        RedactedKind::Feature(entry) => feature_entry(&entry)?,
    })
}

/// Tells connected clients that `kind` replaces an entry, and returns the new entry.
fn announce(d: &mut Draft<'_>, request: &Redaction, kind: EntryKind) -> Result<Box<Entry>, Rejection> {
    let (id, seq) = (request.conversation, request.seq);
    let notice = EntryKind::Redacted {
        of: seq,
        for_customer: kind.for_customer(),
        replacement: kind.replacement_body().unwrap_or_else(|| request.body.clone()),
    };
    d.entry(id, notice)?;
    d.conversation_mut(id)?.drop_edits(|of| of == seq);
    Ok(Box::new(Entry {
        conversation: id,
        seq,
        prev_for_customer: request.prev_for_customer,
        at_ms: request.at_ms,
        kind,
        by: None,
    }))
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
