//! Conversations that begin with an outbound message. They start closed, and the customer's reply reopens them.

use std::sync::Arc;

use super::outbox;
use crate::command::factor::Factor;
use crate::command::{Body, Principal, Value};
use crate::conversation::channels::{ChannelAddress, OutboundStart, SURVEY_OF, TRANSCRIPT_OF};
use crate::event::{Event, Receipt};
use crate::ids::{Millis, QueueId};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::conversation::start::{self, NewConversation};
use crate::state::conversation::{message, offer, ownership};
use crate::state::draft::Draft;
use crate::state::rows::conversation::Stage;
use crate::state::validate;

/// The log version from which a survey invitation derives from the conversation that it is about.
const DERIVED_SURVEYS_SINCE: u16 = 2;

/// The message that starts an outbound conversation, with its destination and sending rate limit.
pub(crate) struct Outbound<'a> {
    pub to: &'a ChannelAddress,
    /// The queue that receives the customer's reply.
    pub queue: QueueId,
    pub body: &'a Body,
    /// How long the customer can reply and reopen the outbound conversation, in milliseconds.
    pub reply_window_ms: u64,
    /// The minimum interval between this message and the next campaign message for the same queue, in milliseconds.
    /// Zero exempts this message from the rate limit.
    pub pace_ms: u64,
}

/// A queue, and the earliest time at which its next campaign message may be sent.
pub(crate) type Pace = (QueueId, Millis);

pub(crate) fn begin(
    d: &mut Draft<'_>,
    who: NewConversation<'_>,
    outbound: &Outbound<'_>,
) -> Result<Receipt, Rejection> {
    start::validate_new_conversation(d, &who)?;
    validate::name("account", &outbound.to.account)?;
    validate::length("address", outbound.to.address.len(), limits::ADDRESS_MAX_BYTES)?;
    validate::body(outbound.body)?;
    validate::duration("reply_window_ms", outbound.reply_window_ms)?;
    validate::duration("pace_ms", outbound.pace_ms)?;
    d.queue(outbound.queue)?;
    let at_ms = d.at_ms;
    let paces = &d.stored().next_outbound_ms;
    let is_one_of_many = outbound.pace_ms > 0;
    if let Some(due_ms) = (paces.get(&outbound.queue).copied()).filter(|due_ms| is_one_of_many && *due_ms > at_ms) {
        return Err(Rejection::NotDue { due_ms, at_ms });
    }
    let id = who.id;
    create_resolved(d, &who, outbound.to, outbound.queue, outbound.reply_window_ms);
    start::distrust_inferred(d, &who)?;
    let surveyed = who
        .attributes
        .get(SURVEY_OF)
        .filter(|_| d.version >= DERIVED_SURVEYS_SINCE);
    if let Some(Value::Text(source)) = who.attributes.get(TRANSCRIPT_OF).or(surveyed)
        && let Ok(source) = source.parse()
    {
        d.emit(Event::Derived {
            source,
            conversation: id,
        });
    }
    message::post_system_message(d, id, outbound.body.clone())?;
    d.changes.outbound = is_one_of_many.then(|| (outbound.queue, at_ms.saturating_add(outbound.pace_ms)));
    Ok(Receipt {
        seq: Some(d.conversation(id)?.last_seq),
        ..d.receipt_for(id)
    })
}

/// Creates a closed conversation that a message from `to` reopens in `queue` within `window_ms`. The caller must have
/// validated the arguments.
pub(super) fn create_resolved(
    d: &mut Draft<'_>,
    who: &NewConversation<'_>,
    to: &ChannelAddress,
    queue: QueueId,
    window_ms: u64,
) {
    let until_ms = d.at_ms.saturating_add(window_ms);
    let mut row = start::new_conversation_row(d, who);
    row.queue = Some(queue);
    row.stage = Stage::Closed { until_ms };
    row.service.ended_at_ms = Some(d.at_ms);
    row.update_delivery(|delivery| delivery.reach = Some(to.clone()));
    d.put_conversation(row);
    d.emit(Event::Started {
        conversation: who.id,
        customer: who.customer.clone(),
        channel: who.channel.clone(),
        queue: None,
    });
}

/// Starts a conversation that staff initiate on an external channel, such as email. An agent who starts it becomes its
/// assignee. Otherwise it is queued, even if the queue is closed or full.
pub(crate) fn start(d: &mut Draft<'_>, start: &OutboundStart) -> Result<Receipt, Rejection> {
    let who = NewConversation {
        id: start.conversation,
        channel: &start.channel,
        customer: &start.customer,
        attributes: &start.attributes,
        tags: &start.tags,
        classification: &start.classification,
        schedule: start.schedule.as_ref(),
        callback: start.callback.as_deref(),
        recipient: Some(&start.to),
    };
    start::validate_new_conversation(d, &who)?;
    validate::length("address", start.to.address.len(), limits::ADDRESS_MAX_BYTES)?;
    start.message.as_ref().map(validate::body).transpose()?;
    let account = outbox::account_of(&start.to);
    if d.resource(&account).is_none() {
        return Err(Rejection::UnknownResource(account.to_string()));
    }
    // The customer is not waiting in a live chat, so accept the conversation even if the queue is closed or full.
    d.asynchronous = true;
    let receipt = start::begin(d, who, start.message.as_ref())?;
    if let Some(&Principal::Agent(agent)) = d.by()
        && start.schedule.is_none()
        && ownership::is_person(d, agent)
        && d.conversation(start.conversation)?.open()
    {
        offer::force_assign(d, start.conversation, agent, Factor::Started.text().to_owned())?;
    }
    Ok(receipt)
}

impl crate::state::Tenant {
    pub(crate) fn note_pace(&mut self, (queue, next_ms): Pace) {
        Arc::make_mut(&mut self.stored.next_outbound_ms).insert(queue, next_ms);
    }
}
