//! Events from messaging services: the details of a customer's message, and events that stand alone.

use std::collections::{BTreeMap, BTreeSet};

use super::{downloads, outbound};
use crate::command::{Author, Value};
use crate::conversation::channels::{ChannelAddress, ProviderId};
use crate::conversation::chat::{
    ChannelEvent, ChatEventKind, ChatInput, ChatSummary, LastMessage, PendingDownload, REFERRAL_ATTRIBUTES,
    REPLY_DEADLINE, RecordChatEvent, ResolvedStart,
};
use crate::event::{EntryKind, Receipt};
use crate::ids::{ConversationId, FileId, Millis, Seq};
use crate::limits;
use crate::platform::contacts::NAME;
use crate::rejection::Rejection;
use crate::response::{Action, Effect};
use crate::state::conversation::start::{self, NewConversation};
use crate::state::conversation::{eviction, message, reopening};
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Conversation};
use crate::state::{Tenant, validate};

pub(super) fn validate_content(details: &str, files: &[FileId]) -> Result<(), Rejection> {
    validate::length("details", details.len(), limits::BODY_MAX_BYTES)?;
    validate::at_most("number of files", files.len(), limits::EVENT_FILES_MAX)
}

pub(super) fn validate_input(input: &ChatInput) -> Result<(), Rejection> {
    let context = input.reply_context.as_deref().unwrap_or_default();
    validate::length("reply context", context.len(), limits::REPLY_CONTEXT_MAX_BYTES)?;
    if input.details.is_none() && !input.files.is_empty() {
        return Err(validate::invalid("details", "are required for a message with files"));
    }
    validate_content(input.details.as_deref().unwrap_or_default(), &input.files)
}

/// Returns the time of an event. A service's clock may be ahead of ours.
fn occurred_at_ms(d: &Draft<'_>, input: &ChatInput) -> Millis {
    input.at_ms.map_or(d.at_ms, |at_ms| at_ms.min(d.at_ms))
}

/// Records the details of the message `of`, which `author` sent from the address `from`.
pub(super) fn record_message(
    d: &mut Draft<'_>,
    (id, of): (ConversationId, Seq),
    from: &ChannelAddress,
    author: &Author,
    input: &ChatInput,
) -> Result<(), Rejection> {
    let message = LastMessage {
        from: from.clone(),
        at_ms: occurred_at_ms(d, input),
        reply_context: input.reply_context.clone(),
    };
    let last = d.conversation(id)?.delivery().last_message.as_ref();
    let is_late = last.is_some_and(|last| last.from.account == from.account && last.at_ms > message.at_ms);
    if *author == Author::Customer && !is_late {
        d.conversation_mut(id)?
            .update_delivery(|delivery| delivery.last_message = Some(message));
    }
    if let Some(details) = &input.details {
        append(d, id, Some(of), (from, author), input, details)?;
    }
    Ok(())
}

/// Appends the entry of an event, and queues its files for download.
fn append(
    d: &mut Draft<'_>,
    id: ConversationId,
    of: Option<Seq>,
    (from, author): (&ChannelAddress, &Author),
    input: &ChatInput,
    details: &str,
) -> Result<Seq, Rejection> {
    let delivery = d.conversation(id)?.delivery();
    let event = ChannelEvent {
        of,
        target: input.target.and_then(|target| delivery.entry_of(target)),
        at_ms: input.at_ms,
        details: details.to_owned(),
        files: input.files.clone(),
    };
    let seq = d.entry(id, EntryKind::ChannelEvent(Box::new(event)))?;
    for file in &input.files {
        let download = PendingDownload {
            file: *file,
            event: seq,
            account: from.account.clone(),
            author: author.clone(),
            deadline_ms: d.at_ms.saturating_add(limits::DOWNLOAD_WINDOW_MS),
        };
        downloads::push(d, id, download)?;
    }
    Ok(seq)
}

/// Adjusts the attribute `changes` that an event from the address `from` makes to an existing conversation.
pub(super) fn adjust_attributes(
    row: &Conversation,
    from: &ChannelAddress,
    changes: &mut BTreeMap<String, Option<Value>>,
) {
    changes.retain(|name, new| match (name.as_str(), row.attributes.get(name), &*new) {
        // The address stands in for a name only as long as none is known.
        (NAME, Some(_), Some(Value::Text(new))) => **new != *from.address,
        // A message that is delivered late must not shorten the reply window.
        (REPLY_DEADLINE, Some(Value::Number(old)), Some(Value::Number(new))) => new > old,
        _ => true,
    });
    if changes.keys().any(|name| is_referral(name)) {
        for name in row.attributes.keys().filter(|name| is_referral(name)) {
            changes.entry(name.clone()).or_insert(None);
        }
    }
}

fn is_referral(attribute: &str) -> bool {
    attribute.starts_with(REFERRAL_ATTRIBUTES)
}

/// Records an event that stands alone. The receipt has the sequence number of its entry, unless it is a redelivery or
/// the echo of a message that kaiwa sent.
pub(crate) fn record_event(d: &mut Draft<'_>, request: &RecordChatEvent) -> Result<Receipt, Rejection> {
    let (from, input, provider) = (&request.from, &request.input, request.provider);
    validate::name("account", &from.account)?;
    validate::length("address", from.address.len(), limits::ADDRESS_MAX_BYTES)?;
    validate_input(input)?;
    let details = input.details.as_deref();
    let details = details.ok_or_else(|| validate::invalid("details", "are required"))?;
    eviction::require_message(d, &request.customer, provider)?;
    let found = find_conversation(d, request)?;
    let is_known = |id: &ConversationId| {
        let row = d.conversation(*id);
        row.is_ok_and(|row| row.delivery().entry_of(provider).is_some())
    };
    let theirs = d.base().conversations_of_customer(&request.customer);
    if let Some(id) = theirs.chain(request.conversation).chain(found).find(is_known) {
        return Ok(Receipt {
            repeated: true,
            ..d.receipt_for(id)
        });
    }
    let id = match (found, &request.fallback) {
        (Some(id), _) => id,
        (None, Some(start)) => begin(d, request, start)?,
        (None, None) => return Err(Rejection::NothingOutstanding),
    };
    let referral = request.attributes.iter().filter(|(name, _)| is_referral(name));
    let mut changes = referral
        .map(|(name, value)| (name.clone(), Some(value.clone())))
        .collect();
    adjust_attributes(d.conversation(id)?, from, &mut changes);
    // If the attributes exceed a limit, drop them but still accept the event.
    _ = message::update_attributes(d, id, &changes, message::AttributeSource::Client);
    let author = match request.kind {
        ChatEventKind::Echo => Author::System,
        ChatEventKind::Referral | ChatEventKind::AddressChange | ChatEventKind::Other => Author::Customer,
    };
    let seq = append(d, id, None, (from, &author), input, details)?;
    d.conversation_mut(id)?
        .update_delivery(|delivery| delivery.record_received(provider, seq));
    if request.kind == ChatEventKind::Echo {
        record_answer(d, id, input)?;
    }
    // Any other conversation may be with another chat of the same contact.
    if request.kind == ChatEventKind::AddressChange && request.conversation == Some(id) {
        d.conversation_mut(id)?.update_delivery(|delivery| {
            if let Some(reach) = delivery.reach.as_mut().filter(|reach| reach.account == from.account) {
                reach.address = from.address.clone();
            }
        });
    }
    Ok(Receipt {
        seq: Some(seq),
        ..d.receipt_for(id)
    })
}

/// Returns the existing conversation that an event belongs to.
fn find_conversation(d: &Draft<'_>, request: &RecordChatEvent) -> Result<Option<ConversationId>, Rejection> {
    let proposed = request.conversation.filter(|id| !d.base().keys().is_erased(*id));
    if let Some(id) = proposed {
        // Fails if the conversation is evicted, and thereby has it restored.
        let delivery = d.conversation(id)?.delivery();
        if request.input.target.and_then(|id| delivery.entry_of(id)).is_some() {
            return Ok(Some(id));
        }
    }
    // A conversation may have started since the proposer looked.
    let theirs = d.base().conversations_of_customer(&request.customer);
    let rows = theirs.filter_map(|id| d.conversation(id).ok());
    let rows = rows.filter(|row| {
        let reach = row.delivery().reach.as_ref();
        reach.is_some_and(|reach| reach.account == request.from.account)
    });
    let rows = rows.chain(proposed.and_then(|id| d.conversation(id).ok()));
    let Some(latest) = rows.max_by_key(|row| (row.open(), row.id)) else {
        return Ok(None);
    };
    if let Some(target) = reopening::merge_target(d, latest.id)? {
        return Ok(Some(target));
    }
    let leads_to_message = matches!(request.kind, ChatEventKind::Echo | ChatEventKind::Referral);
    let is_usable = !leads_to_message || reopening::may_continue(d, latest);
    Ok(is_usable.then_some(latest.id))
}

fn begin(d: &mut Draft<'_>, request: &RecordChatEvent, start: &ResolvedStart) -> Result<ConversationId, Rejection> {
    let new = NewConversation {
        id: start.conversation,
        channel: &start.channel,
        customer: &request.customer,
        attributes: &request.attributes,
        tags: &BTreeSet::new(),
        classification: &start.classification,
        schedule: None,
        callback: None,
        recipient: None,
    };
    start::validate_new_conversation(d, &new)?;
    let queue = start.classification.queues.first();
    let queue = *queue.ok_or_else(|| validate::invalid("queues", "at least one queue is required"))?;
    d.queue(queue)?;
    outbound::create_resolved(d, &new, &request.from, queue, limits::REACHABLE_FOR_MS);
    Ok(start.conversation)
}

/// Counts an echo as the answer to the customer, unless they have written since it was sent. Its author is unknown, so
/// reports credit no agent.
fn record_answer(d: &mut Draft<'_>, id: ConversationId, input: &ChatInput) -> Result<(), Rejection> {
    let (sent_ms, at_ms) = (occurred_at_ms(d, input), d.at_ms);
    let row = d.conversation_mut(id)?;
    if (row.delivery().last_message.as_ref()).is_some_and(|last| last.at_ms > sent_ms) {
        return Ok(());
    }
    if row.open() {
        row.awaiting_reply = false;
        row.clear_alarm(Alarm::NoReply);
        row.tracking.activity.record_reply(at_ms);
        message::apply_effect(d, id, (Effect::Responds, Action::Text), None)?;
    }
    Ok(())
}

impl Tenant {
    /// Returns the [`ChatSummary`] of a conversation in memory, with the entry that its provider knows as `target`.
    pub fn chat_summary(&self, conversation: ConversationId, target: Option<ProviderId>) -> Option<ChatSummary> {
        Some(self.stored.conversations.get(&conversation)?.chat_summary(target))
    }
}
