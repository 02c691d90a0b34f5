//! Commands that update a customer's contact data. The updates are emitted as events. Of their content, the
//! replicated state keeps only a survey's rating.

use std::sync::Arc;

use crate::command::{Principal, Value};
use crate::event::{EntryKind, Event, Receipt};
use crate::ids::CustomerId;
use crate::limits;
use crate::platform::contacts::{ContactUpdate, ContactUpdateRecord, FeedbackKind, NOTES};
use crate::rejection::Rejection;
use crate::state::conversation::{eviction, rating};
use crate::state::draft::Draft;
use crate::state::validate;

pub(crate) fn update(
    d: &mut Draft<'_>,
    updates: &[(CustomerId, ContactUpdate)],
    by: &Principal,
) -> Result<Receipt, Rejection> {
    validate::at_most("number of customers", updates.len(), limits::CONTACT_UPDATES_MAX)?;
    for (customer, known) in updates {
        validate::contact_or_company(customer)?;
        validate_update(customer, known)?;
        if let ContactUpdate::Feedback(feedback) = known
            && let FeedbackKind::Survey {
                rating: Some(stars), ..
            } = feedback.kind
        {
            rating::record(d, feedback.conversation, feedback.agent, stars)?;
        }
        emit(d, customer, by, known.clone());
    }
    Ok(d.receipt())
}

pub(super) fn validate_update(customer: &CustomerId, update: &ContactUpdate) -> Result<(), Rejection> {
    match update {
        ContactUpdate::Fields(fields) => {
            validate::at_most("number of contact fields", fields.len(), limits::CUSTOMER_FIELDS_MAX)?;
            for (name, value) in fields {
                match value {
                    Some(Value::Text(notes)) if name == NOTES => {
                        validate::length("notes", notes.len(), limits::CONTACT_NOTES_MAX_BYTES)?;
                    }
                    _ => validate::attribute(name, value.as_ref())?,
                }
            }
        }
        ContactUpdate::Address { channel, address, .. } => {
            validate::channel(channel)?;
            if address.is_empty() {
                return Err(validate::invalid("address", "must not be empty"));
            }
            validate::length("address", address.len(), limits::ADDRESS_MAX_BYTES)?;
        }
        ContactUpdate::Merge { other, .. } => others(customer, other)?,
        ContactUpdate::Feedback(feedback) => validate_feedback(&feedback.kind)?,
    }
    Ok(())
}

/// Moves an anonymous visitor's conversations to an identified customer, and merges the visitor's contact data into the
/// customer's.
pub(crate) fn identify(d: &mut Draft<'_>, visitor: &CustomerId, customer: &CustomerId) -> Result<Receipt, Rejection> {
    validate::customer(customer)?;
    others(customer, visitor)?;
    eviction::require_recent(d, visitor)?;
    let begun: Vec<_> = d.base().conversations_of_customer(visitor).collect();
    let known = Arc::new(customer.clone());
    for id in begun {
        d.conversation_mut(id)?.customer = known.clone();
        let was = visitor.clone();
        d.entry(id, EntryKind::Identified { was })?;
    }
    let other = visitor.clone();
    let by = Principal::Customer(customer.clone());
    emit(d, customer, &by, ContactUpdate::Merge { other, merged: true });
    Ok(d.receipt())
}

fn validate_feedback(kind: &FeedbackKind) -> Result<(), Rejection> {
    match kind {
        FeedbackKind::Survey { survey, comments, .. } => {
            validate::name("survey", survey.as_deref().unwrap_or_default())?;
            validate::at_most("number of survey answers", comments.len(), limits::SURVEY_COMMENTS_MAX)?;
            comments.iter().try_for_each(|(question, answer)| {
                validate::name("question", question)?;
                validate::length("survey answer", answer.len(), limits::SURVEY_COMMENT_MAX_BYTES)
            })
        }
        FeedbackKind::Review(_) => Ok(()),
        FeedbackKind::Order { id, currency, .. } => {
            validate::name("order", id).and(validate::name("currency", currency))
        }
    }
}

fn others(customer: &CustomerId, other: &CustomerId) -> Result<(), Rejection> {
    validate::customer(other)?;
    match customer == other {
        true => Err(validate::invalid("customer", "a contact cannot be merged with itself")),
        false => Ok(()),
    }
}

fn emit(d: &mut Draft<'_>, customer: &CustomerId, by: &Principal, known: ContactUpdate) {
    let fact = ContactUpdateRecord {
        customer: customer.clone(),
        at_ms: d.at_ms,
        by: by.clone(),
        update: known,
    };
    d.emit(Event::Customer(Arc::new(fact)));
}
