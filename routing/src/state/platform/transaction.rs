//! Applies a [`Transaction`].

use std::sync::Arc;

use super::records;
use crate::command::{Command, Transaction};
use crate::event::{EntryKind, Event, Receipt};
use crate::limits::{BODY_MAX_BYTES, ERASE_BATCH_MAX, TRANSACTION_ITEMS_MAX};
use crate::rejection::Rejection;
use crate::state::conversation::message;
use crate::state::draft::Draft;
use crate::state::validate;

/// Applies all parts of `transaction` to the draft. `execute` applies its command.
pub(crate) fn apply(
    d: &mut Draft<'_>,
    transaction: &Transaction,
    execute: fn(&mut Draft<'_>, &Command) -> Result<Receipt, Rejection>,
) -> Result<Receipt, Rejection> {
    validate::at_most("number of entries", transaction.entries.len(), TRANSACTION_ITEMS_MAX)?;
    validate::at_most("number of events", transaction.events.len(), TRANSACTION_ITEMS_MAX)?;
    validate::at_most("number of sources", transaction.sources.len(), ERASE_BATCH_MAX)?;
    // A writer that was fenced must learn that, and not why its command no longer fits.
    records::check_conditions(d, &transaction.records)?;
    if let Some((id, expected)) = transaction.last_entry {
        let current = d.conversation(id)?.last_seq;
        if current != expected {
            return Err(Rejection::StaleVersion { expected, current });
        }
    }
    let of_command = match &transaction.command {
        Some(command) if !command.is_transactional() => {
            return Err(validate::invalid("command", "cannot be part of a transaction"));
        }
        Some(command) => Some(execute(d, command)?),
        None => None,
    };
    if let Some(duplicate) = of_command.as_ref().filter(|receipt| receipt.repeated) {
        return Ok(duplicate.clone());
    }
    let used = of_command.as_ref().and_then(|receipt| receipt.conversation);
    let unused = transaction.new_conversation().filter(|id| Some(*id) != used);
    let reduced = unused.map(|id| transaction.parts_without(id));
    let transaction = reduced.as_ref().unwrap_or(transaction);
    if let Some(id) = used.filter(|_| !transaction.trust.is_empty()) {
        let stated = transaction.trust.iter().map(|(name, trust)| (name.as_str(), *trust));
        message::record_trust(d, id, stated)?;
    }
    for &source in &transaction.sources {
        let conversation = used.ok_or_else(|| validate::invalid("sources", "need a command on a conversation"))?;
        if d.base().keys().is_erased(source) {
            return Err(Rejection::UnknownConversation(source));
        }
        d.emit(Event::Derived { source, conversation });
    }
    let write = &transaction.records;
    let mut receipt = match write.parts.is_empty() && write.changes.is_empty() && write.feedback.is_empty() {
        true => d.receipt(),
        false => records::store(d, write)?,
    };
    for (id, entry) in &transaction.entries {
        check_item(&entry.kind, &entry.json)?;
        let seq = Some(d.entry(*id, EntryKind::Feature(Box::new(entry.clone())))?);
        receipt = Receipt {
            seq,
            ..d.receipt_for(*id)
        };
    }
    for event in &transaction.events {
        check_item(&event.kind, &event.json)?;
        if let Some(erased) = event.conversation.filter(|id| d.base().keys().is_erased(*id)) {
            return Err(Rejection::UnknownConversation(erased));
        }
        d.emit(Event::Feature(Arc::new(event.clone())));
    }
    Ok(of_command.unwrap_or(receipt))
}

fn check_item(kind: &str, json: &str) -> Result<(), Rejection> {
    validate::name("kind", kind)?;
    validate::at_most("size of an entry or event in bytes", json.len(), BODY_MAX_BYTES)
}
