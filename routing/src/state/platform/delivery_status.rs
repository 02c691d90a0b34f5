//! Delivery receipts and bounces for outbound messages.

use super::outbox::{self, push_bounded};
use crate::command::Reader;
use crate::conversation::channels::{Bounce, DeliveryStatus, ProviderId, SentMessage};
use crate::event::Receipt;
use crate::ids::{ConversationId, Seq};
use crate::limits;
use crate::rejection::Rejection;
use crate::state::conversation::{eviction, merge, message, reopening};
use crate::state::draft::Draft;
use crate::state::rows::conversation::Conversation;
use crate::state::validate;
use crate::util::known_bugs;

/// Records the delivery status of an outbound message. The status can arrive before the provider has returned the
/// message's ID, in which case it is saved and applied later.
pub(crate) fn update_delivery_status(
    d: &mut Draft<'_>,
    sent: &SentMessage,
    status: &DeliveryStatus,
) -> Result<Receipt, Rejection> {
    if let DeliveryStatus::Failed(why) | DeliveryStatus::Missed(why) = status {
        validate::length("reason", why.len(), limits::REMARK_MAX_BYTES)?;
    }
    if let (DeliveryStatus::Bounced(_), SentMessage::ByProviderId { .. }) = (status, sent) {
        return Err(validate::invalid("sent", "a bounce must name a transcript entry"));
    }
    match (find(d, sent), sent) {
        // The receipt of an early part must not settle the message, or its other parts would never be sent.
        (Some((id, seq)), SentMessage::ByProviderId { id: part, .. })
            if outbox::is_unsent(d.conversation(id)?, seq) =>
        {
            save_early(d, id, *part, status)
        }
        (Some((id, seq)), _) => apply_delivery_status(d, id, seq, status),
        (None, SentMessage::ByProviderId { customer, id }) => {
            eviction::require_message(d, customer, *id)?;
            let theirs = d.base().conversations_of_customer(customer);
            let reached = theirs.filter(|one| d.conversation(*one).is_ok_and(|row| row.delivery().reach.is_some()));
            let last = reached.last().ok_or(Rejection::NothingOutstanding)?;
            save_early(d, last, *id, status)
        }
        (None, SentMessage::Entry { conversation, .. }) => {
            let may_be_stored = d.conversation(*conversation).is_err() && !d.base().keys().is_erased(*conversation);
            eviction::require(d, may_be_stored.then_some(*conversation))?;
            Err(Rejection::NothingOutstanding)
        }
    }
}

/// Saves the status of the provider's message `known` until the provider has accepted that message.
fn save_early(
    d: &mut Draft<'_>,
    id: ConversationId,
    known: ProviderId,
    status: &DeliveryStatus,
) -> Result<Receipt, Rejection> {
    d.conversation_mut(id)?
        .update_delivery(|delivery| push_bounded(&mut delivery.early, (known, status.clone())));
    Ok(d.receipt_for(id))
}

/// Removes and returns the statuses that were saved for the provider's message `known` of the conversation `id`.
fn take_early(d: &mut Draft<'_>, id: ConversationId, known: ProviderId) -> Result<Vec<DeliveryStatus>, Rejection> {
    let customer = d.conversation(id)?.customer.clone();
    eviction::require_message(d, &customer, known)?;
    let has_status = |one: &ConversationId| {
        let row = d.conversation(*one);
        row.is_ok_and(|row| row.delivery().early.iter().any(|(id, _)| *id == known))
    };
    let holders: Vec<ConversationId> = d
        .base()
        .conversations_of_customer(&customer)
        .filter(has_status)
        .collect();
    let mut statuses = Vec::new();
    for holder in holders {
        d.conversation_mut(holder)?.update_delivery(|delivery| {
            let early = delivery.early.extract_if(.., |(id, _)| *id == known);
            statuses.extend(early.map(|(_, status)| status));
        });
    }
    Ok(statuses)
}

fn record_id(d: &mut Draft<'_>, id: ConversationId, seq: Seq, known: ProviderId) -> Result<(), Rejection> {
    d.conversation_mut(id)?
        .update_delivery(|delivery| push_bounded(&mut delivery.sent, (known, seq)));
    Ok(())
}

fn apply_delivery_status(
    d: &mut Draft<'_>,
    id: ConversationId,
    seq: Seq,
    status: &DeliveryStatus,
) -> Result<Receipt, Rejection> {
    let settles = !matches!(
        status,
        DeliveryStatus::Missed(_) | DeliveryStatus::Bounced(_) | DeliveryStatus::PartAccepted(_)
    );
    if settles && d.conversation(id)?.delivery().failed.contains(&seq) {
        // Ignore updates after a failure. They either concern another part of the message or are wrong.
        return Ok(d.receipt_for(id));
    }
    let is_side = outbox::is_unsent_side(d.conversation(id)?, seq);
    if settles {
        outbox::remove(d, id, seq)?;
    }
    let undelivered = |d: &Draft<'_>, entry| Receipt {
        seq: Some(entry),
        ..d.receipt_for(id)
    };
    match status {
        // The provider's cursor covers only the customer's thread.
        DeliveryStatus::Accepted(_) if is_side => Ok(d.receipt_for(id)),
        DeliveryStatus::PartAccepted(known) => record_id(d, id, seq, *known).map(|()| d.receipt_for(id)),
        DeliveryStatus::Accepted(last) => {
            if let Some(known) = last {
                record_id(d, id, seq, *known)?;
            }
            let parts = d.conversation(id)?.delivery().sent.iter().filter(|(_, of)| *of == seq);
            let parts: Vec<ProviderId> = parts.map(|(known, _)| *known).collect();
            let mut early = Vec::new();
            for known in parts {
                early.extend(take_early(d, id, known)?);
            }
            let mut receipt = message::read(d, id, Reader::Provider, seq)?;
            for status in early {
                receipt = apply_delivery_status(d, id, seq, &status)?;
            }
            Ok(receipt)
        }
        DeliveryStatus::Bounced(bounce) => apply_bounce(d, id, seq, bounce),
        DeliveryStatus::Delivered => message::read(d, id, Reader::Device, seq),
        DeliveryStatus::Read => {
            message::read(d, id, Reader::Device, seq)?;
            message::read(d, id, Reader::Customer, seq)
        }
        DeliveryStatus::Failed(_) if known_bugs::is_injected("routing::failure_not_shown") => Ok(d.receipt_for(id)),
        DeliveryStatus::Failed(why) => outbox::mark_failed(d, id, seq, why).map(|entry| undelivered(d, entry)),
        DeliveryStatus::Missed(why) => outbox::report(d, id, seq, why).map(|entry| undelivered(d, entry)),
    }
}

fn find(d: &Draft<'_>, sent: &SentMessage) -> Option<(ConversationId, Seq)> {
    let known = |row: &Conversation, id: ProviderId| {
        let found = row.delivery().sent.iter().find(|(known, _)| *known == id);
        found.map(|(_, seq)| *seq)
    };
    match sent {
        SentMessage::Entry { conversation, seq } => {
            let row = d.conversation(*conversation).ok()?;
            (*seq <= row.last_seq).then_some((*conversation, *seq))
        }
        SentMessage::ByProviderId { customer, id } => {
            let mut theirs = d.base().conversations_of_customer(customer);
            theirs.find_map(|one| Some((one, known(d.conversation(one).ok()?, *id)?)))
        }
    }
}

/// Marks the email `seq` as undelivered, and brings its conversation back to an agent.
fn apply_bounce(d: &mut Draft<'_>, id: ConversationId, seq: Seq, bounce: &Bounce) -> Result<Receipt, Rejection> {
    let delivery = d.conversation(id)?.delivery();
    // Email that continues a chat has no reply address on record, and goes only to the customer.
    let is_customer = |address: &&String| {
        !bounce.is_side
            && delivery
                .reach
                .as_ref()
                .is_none_or(|reach| reach.address.eq_ignore_ascii_case(address))
    };
    let others: Vec<&str> = (bounce.recipients.iter())
        .filter(|address| !is_customer(address))
        .map(String::as_str)
        .collect();
    let has_failed = !bounce.is_side && (others.is_empty() || others.len() < bounce.recipients.len());
    if delivery.has_received(bounce.id) || (has_failed && others.is_empty() && delivery.failed.contains(&seq)) {
        return Ok(d.receipt_for(id));
    }
    d.conversation_mut(id)?
        .update_delivery(|delivery| delivery.record_received(bounce.id, seq));
    let reason = match others.is_empty() {
        true => bounce.reason.clone(),
        false => format!("{}: {}", bounce.recipients.join(", "), bounce.reason),
    };
    let status = if has_failed {
        DeliveryStatus::Failed(reason)
    } else {
        DeliveryStatus::Missed(reason)
    };
    let receipt = apply_delivery_status(d, id, seq, &status.fit())?;
    let target = reopening::merge_target(d, id)?.unwrap_or(id);
    if bounce.reopens && reopening::may_return_to_staff(d.conversation(target)?) {
        merge::demand_attention(d, target)?;
    }
    Ok(receipt)
}
