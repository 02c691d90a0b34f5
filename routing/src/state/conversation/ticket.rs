//! Applies a [`TicketCommand`].

use std::sync::Arc;

use super::message::{self, AttributeSource};
use super::start::{self, NewConversation};
use super::{eviction, offer, ownership, response, update};
use crate::command::factor::Factor;
use crate::command::{Author, CustomerChange, NewTicket, TicketCommand, TicketOrigin, Value};
use crate::conversation::channels::{ChannelAddress, INTERNAL, SUBJECT};
use crate::event::{EntryKind, Event, OfferOutcome, Receipt};
use crate::ids::ConversationId;
use crate::limits;
use crate::rejection::Rejection;
use crate::response::{Action, Effect};
use crate::settings::Selector;
use crate::state::draft::Draft;
use crate::state::platform::{features, holds};
use crate::state::rows::conversation::Stage;
use crate::state::validate;

pub(crate) fn apply(d: &mut Draft<'_>, command: &TicketCommand) -> Result<Receipt, Rejection> {
    match command {
        TicketCommand::Open(ticket) => open(d, ticket),
        TicketCommand::ChangeCustomer(change) => change_customer(d, change),
        TicketCommand::FollowUp { conversation } => {
            let row = d.conversation(*conversation)?;
            let is_with_person = row.owner().is_some_and(|agent| ownership::is_person(d, agent));
            if is_with_person && row.open() && row.is_live() && !row.is_voice_call() {
                d.conversation_mut(*conversation)?
                    .update_triage(|triage| triage.is_follow_up = true);
            }
            Ok(d.receipt_for(*conversation))
        }
    }
}

fn validate_address(to: Option<&ChannelAddress>) -> Result<(), Rejection> {
    let Some(to) = to else { return Ok(()) };
    validate::name("account", &to.account)?;
    validate::length("address", to.address.len(), limits::ADDRESS_MAX_BYTES)
}

fn open(d: &mut Draft<'_>, ticket: &NewTicket) -> Result<Receipt, Rejection> {
    let (id, mut attributes) = (ticket.conversation, ticket.attributes.clone());
    attributes.insert(INTERNAL.to_owned(), Value::Bool(true));
    let mut classification = ticket.classification.clone();
    classification.selectors.push(Selector::not_a_bot());
    let who = NewConversation {
        id,
        channel: &ticket.channel,
        customer: &ticket.customer,
        attributes: &attributes,
        tags: &ticket.tags,
        classification: &classification,
        schedule: None,
        callback: None,
        recipient: ticket.to.as_ref(),
    };
    start::validate_new_conversation(d, &who)?;
    validate::staff(d, &ticket.by)?;
    validate_address(ticket.to.as_ref())?;
    let count = d.base().counts().open() as usize + 1;
    validate::at_most("number of open conversations", count, limits::CONVERSATIONS_MAX)?;
    let no_queue = || validate::invalid("queues", "must not be empty");
    let queue = classification.queues.first().copied().ok_or_else(no_queue)?;
    d.queue(queue)?;

    let mut row = start::new_conversation_row(d, &who);
    if row.is_call() || row.channel.is_spoken() {
        return Err(validate::invalid("channel", "must be one that carries messages"));
    }
    if let Some(to) = &ticket.to {
        row.update_delivery(|delivery| (delivery.reach, delivery.last_message_ms) = (Some(to.clone()), d.at_ms));
    }
    row.extension_mut().is_logged = matches!(ticket.origin, TicketOrigin::Note(_));
    d.put_conversation(row);
    start::distrust_inferred(d, &who)?;
    if !ticket.tags.is_empty() {
        features::update(d, id, |state| state.tags.clone_from(&ticket.tags))?;
    }
    d.emit(Event::Started {
        conversation: id,
        customer: ticket.customer.clone(),
        channel: ticket.channel.clone(),
        queue: Some(queue),
    });
    let seq = record_origin(d, ticket)?;
    mark_absent(d, id)?;
    start::join(d, id, queue)?;
    start::wait(d, id)?;
    if let Some(agent) = ticket.assignee.filter(|agent| ownership::is_person(d, *agent))
        && d.conversation(id)?.open()
    {
        offer::force_assign(d, id, agent, Factor::Started.text().to_owned())?;
    }
    // A split chat has only the customer's own words. It was internal until here so that it gets no second greeting.
    if matches!(ticket.origin, TicketOrigin::Split { .. }) && d.conversation(id)?.is_live() {
        message::update_attributes(d, id, &[(INTERNAL.to_owned(), None)].into(), AttributeSource::Client)?;
    }
    Ok(Receipt {
        seq,
        ..d.receipt_for(id)
    })
}

/// Writes the first entries, and returns the sequence number of the note or message.
fn record_origin(d: &mut Draft<'_>, ticket: &NewTicket) -> Result<Option<u64>, Rejection> {
    let id = ticket.conversation;
    let (source, text, email) = match &ticket.origin {
        TicketOrigin::Note(body) => {
            // As with staff who write first, this answers nobody, and no first response remains to be given.
            response::apply(d, id, (Effect::Responds, Action::OutboundStart), None)?;
            return Ok(message::note(d, id, &ticket.by, body)?.seq);
        }
        TicketOrigin::Split { source, message, email } => (*source, message, email),
    };
    let original = d.conversation(source)?;
    let last_message = original.delivery().last_message.clone();
    if original.is_live() && original.has_agent_reply() && !original.is_with_bot() {
        // The customer has had their first response in the original chat, so the copy is owed a next one.
        response::apply(d, id, (Effect::Responds, Action::OutboundStart), None)?;
    }
    d.emit(Event::Derived {
        source,
        conversation: id,
    });
    let row = d.conversation_mut(id)?;
    // The customer's next email still has the old subject, and must not bring it back.
    let topic = eviction::topic(&row.channel, row.attributes.get(SUBJECT));
    row.update_triage(|triage| triage.original_topic = Some(topic));
    row.update_delivery(|delivery| delivery.last_message = last_message);
    let Some(body) = text.clone() else {
        return message::act(d, id, &Author::Customer, Action::File).map(|()| None);
    };
    validate::incoming(&body)?;
    let author = Author::Customer;
    let of = message::record_customer_message(d, id, EntryKind::Message { author, body })?;
    if let Some(email) = email.clone() {
        email.validate()?;
        d.entry(id, EntryKind::Email { of, email })?;
    }
    Ok(Some(of))
}

/// Records that the customer of a web chat is not connected to it, and that it must be served all the same.
fn mark_absent(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let at_ms = d.at_ms;
    let row = d.conversation_mut(id)?;
    if row.open() && row.is_live() {
        row.left_at_ms = Some(at_ms);
        row.extras_mut().promised = true;
        row.update_triage(|triage| triage.is_follow_up = true);
    }
    Ok(())
}

fn change_customer(d: &mut Draft<'_>, change: &CustomerChange) -> Result<Receipt, Rejection> {
    let id = change.conversation;
    let row = d.conversation(id)?;
    update::may_edit(d, row, &change.editor)?;
    validate::customer(&change.customer)?;
    validate_address(change.to.as_ref())?;
    holds::must_not_be_held(d, id)?;
    if row.triage().merged_into.is_some() || (row.open() && row.is_voice_call()) {
        return Err(validate::wrong_state(row, "neither merged nor a call in progress"));
    }
    if *row.customer == change.customer {
        return Err(validate::invalid("customer", "is already the conversation's customer"));
    }
    if row.delivery().reach.is_some() != change.to.is_some() {
        return Err(validate::invalid("to", "must be on the conversation's channel"));
    }
    let mut former = change.earlier.clone();
    former.push((*row.customer).clone());
    former.retain(|customer| *customer != change.customer);
    let channel = (*row.channel).clone();
    if row.is_live() && matches!(row.stage, Stage::Offered { .. }) {
        let why = "the customer was changed".to_owned();
        offer::end(d, id, OfferOutcome::Withdrawn { why })?;
        mark_absent(d, id)?;
        start::wait(d, id)?;
    }

    message::update_attributes(d, id, &change.attributes, AttributeSource::Client)?;
    features::update(d, id, |state| state.push_subscriptions.clear())?;
    let row = d.conversation_mut(id)?;
    row.customer = Arc::new(change.customer.clone());
    row.update_delivery(|delivery| {
        delivery.reach.clone_from(&change.to);
        (delivery.email_sender, delivery.last_message) = (None, None);
    });
    mark_absent(d, id)?;
    if d.conversation(id)?.stage == Stage::Waiting {
        start::wait(d, id)?;
    }
    d.emit(Event::CustomerChanged {
        conversation: id,
        former,
    });
    // This entry files the conversation under its new customer, starts a new email thread, and makes every socket
    // check its access again.
    let seq = Some(d.entry(id, EntryKind::ChannelChanged { channel })?);
    Ok(Receipt {
        seq,
        ..d.receipt_for(id)
    })
}
