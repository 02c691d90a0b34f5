//! Records the delivery status of outbound messages.

use engine::query::EvictedChats;
use engine::service::request_key::RequestKey;
use messaging::inbound::{DeliveryStatus as ReportedStatus, StatusTarget, StatusUpdate};
use protocol::access::Identity;
use routing::command::{Author, Command, Reader};
use routing::conversation::channels::{DeliveryStatus, SentMessage, provider_id};
use routing::event::{Entry, EntryKind};
use routing::ids::{Millis, Seq};
use runtime::problem::Problem;

use super::contact::Contact;
use super::{Outcome, Receiver};
use crate::entries_after;

/// The number of entries before the last sent message that are searched for the one that a watermark covers.
const WATERMARK_ENTRIES_MAX: Seq = 200;

pub(super) async fn store(receiver: Receiver<'_>, update: StatusUpdate) -> Result<Outcome, Problem> {
    let Receiver {
        state, tenant, account, ..
    } = receiver;
    let mut contact = Contact::find(receiver, &update.chat, false).await?;
    // The status of a campaign message can be the only event that links a number to a user ID.
    if contact.is_known() {
        contact.save().await?;
    }
    let status = match update.status {
        ReportedStatus::Delivered => DeliveryStatus::Delivered,
        ReportedStatus::Read => DeliveryStatus::Read,
        ReportedStatus::Failed(reason) => DeliveryStatus::Failed(reason).fit(),
    };
    let candidates = match update.target {
        StatusTarget::Message(id) => {
            // The message went to this number, whichever contact it was meant for.
            contact.ids.append(&mut contact.former_ids);
            by_id(receiver, &contact, &id).await?
        }
        StatusTarget::SentUntil(until_ms) => Vec::from_iter(by_time(receiver, &contact, until_ms).await?),
    };
    let identity = Identity::operator(tenant, account);
    let mut outcome = Outcome::Unmatched;
    for sent in candidates {
        let status = status.clone();
        let command = Command::UpdateDelivery { sent, status };
        match state.submit(&identity, RequestKey::own(), command).await {
            Ok(_) => outcome = Outcome::Stored,
            // The status may refer to an old message, or to one that another system sent.
            Err(problem) if problem.retry_after_ms.is_none() => {}
            Err(problem) => return Err(problem),
        }
    }
    Ok(outcome)
}

/// Returns the message that the service knows as `id`, or else a reference to it under each of the customer's IDs.
async fn by_id(receiver: Receiver<'_>, contact: &Contact<'_>, id: &str) -> Result<Vec<SentMessage>, Problem> {
    let id = provider_id(receiver.account, id);
    if contact.ids.len() > 1 {
        let query = contact.chat_query(Some(id), EvictedChats::Excluded);
        if let Some(chat) = receiver.state.query(receiver.tenant, query).await?
            && chat.target.is_some()
        {
            let customer = chat.customer;
            return Ok(vec![SentMessage::ByProviderId { customer, id }]);
        }
    }
    let customers = contact.ids.iter().cloned();
    Ok(customers
        .map(|customer| SentMessage::ByProviderId { customer, id })
        .collect())
}

/// Returns the last message that was sent up to `until_ms`. Its status covers the earlier ones.
async fn by_time(
    receiver: Receiver<'_>,
    contact: &Contact<'_>,
    until_ms: Millis,
) -> Result<Option<SentMessage>, Problem> {
    let Receiver { state, tenant, .. } = receiver;
    let query = contact.chat_query(None, EvictedChats::IfReadable);
    let Some(chat) = receiver.find_after_sending(query).await? else {
        return Ok(None);
    };
    let conversation = chat.conversation;
    let view = state.view(tenant, conversation).await?;
    // A status for a later message would take it out of the outbox before it is sent.
    let Some(&(_, accepted)) = view.read.iter().find(|(reader, _)| *reader == Reader::Provider) else {
        return Ok(None);
    };
    let after = accepted.saturating_sub(WATERMARK_ENTRIES_MAX);
    let entries = entries_after(state, tenant, conversation, after).await?;
    let has_failed = |seq: Seq| {
        let mut kinds = entries.iter().map(|entry| &entry.kind);
        kinds.any(|kind| matches!(kind, EntryKind::Undelivered { of, .. } if *of == seq))
    };
    let is_covered = |entry: &&Entry| entry.seq <= accepted && entry.at_ms <= until_ms && !has_failed(entry.seq);
    let last = entries.iter().filter(|entry| is_outbound(entry)).rfind(is_covered);
    Ok(last.map(|entry| SentMessage::Entry {
        conversation,
        seq: entry.seq,
    }))
}

fn is_outbound(entry: &Entry) -> bool {
    match &entry.kind {
        EntryKind::Message { author, .. } | EntryKind::File { author, .. } => {
            *author != Author::Customer && entry.kind.for_customer()
        }
        _ => false,
    }
}
