//! Messages, notes, read cursors and attributes. All transcript entries of a conversation are numbered in one sequence
//! without gaps.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::{close, idle, ownership, participants, reopening, response, resume, snooze, start, unread};
use crate::command::{Author, Body, Principal, Reader, TICKETS_SINCE, Value};
use crate::conversation::channels::{CALL_ANSWERED, INTERNAL};
use crate::conversation::turn::INFERRED_LABELS;
use crate::event::{EntryKind, Event, Receipt};
use crate::helpdesk::{IN_TRASH, TRASH_SINCE};
use crate::ids::{AgentId, Channel, ConversationId, Seq};
use crate::limits;
use crate::rejection::Rejection;
use crate::response::{Action, Effect, Party, RESPONSES_SINCE, agent_of};
use crate::settings::AbsentAssignee;
use crate::state::config::translations;
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Alarm, Stage};
use crate::state::validate;
use crate::translation::language_of;
use crate::trust::{TRUST_SINCE, Trust};

pub(crate) fn message(
    d: &mut Draft<'_>,
    id: ConversationId,
    author: &Author,
    body: &Body,
) -> Result<Receipt, Rejection> {
    validate::message(author, body)?;
    let id = match author {
        Author::Customer => chat_destination(d, id)?,
        _ => id,
    };
    let (author, body) = (author.clone(), body.clone());
    let row = d.conversation(id)?;
    let is_back = author == Author::Customer && row.delivery().reach.is_some() && !row.channel.is_asynchronous();
    let receipt = post(d, id, EntryKind::Message { author, body })?;
    if is_back {
        // The customer has returned to web chat from another channel, such as email, so stop sending replies to that
        // channel.
        d.conversation_mut(id)?
            .update_delivery(|delivery| (delivery.reach, delivery.outbox.tracked_from) = (None, None));
    }
    Ok(receipt)
}

/// Returns the conversation that receives a chat message to `id`. After a merge, that is the target only if the customer
/// can read the answer there. Otherwise the message reopens `id`.
fn chat_destination(d: &Draft<'_>, id: ConversationId) -> Result<ConversationId, Rejection> {
    let Some(target) = reopening::merge_target(d, id)? else {
        return Ok(id);
    };
    let row = d.conversation(target)?;
    let is_theirs = row.customer == d.conversation(id)?.customer && row.delivery().reach.is_none();
    Ok(if is_theirs { target } else { id })
}

/// Checks that `author` is allowed to post to the conversation now.
pub(crate) fn may_post(d: &Draft<'_>, id: ConversationId, author: &Author) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    match author {
        Author::Customer | Author::System => {}
        _ if !row.open() => return Err(validate::wrong_state(row, "open")),
        Author::Agent { agent, epoch } => _ = validate::owner(d, id, *agent, *epoch)?,
        Author::Supervisor(principal) => validate::staff(d, principal)?,
        Author::Participant { agent } => _ = participants::may_speak(d, id, *agent)?,
        Author::External { name } if row.features().external_participants.iter().any(|one| one.name == *name) => {}
        Author::External { .. } => return Err(validate::not_yours()),
        Author::ThirdParty { .. } => {}
    }
    Ok(())
}

/// Refuses a reply in a phone call or voicemail, unless a channel account or an external participant would receive it.
pub(crate) fn check_deliverable(d: &Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let is_by_phone = row.channel.0 == Channel::VOICEMAIL || (row.channel.is_spoken() && row.is_call());
    if is_by_phone && row.delivery().reach.is_none() && row.features().external_participants.is_empty() {
        return Err(Rejection::WrongState {
            is: "a phone call or voicemail".to_owned(),
            needs: "on a channel that delivers messages".to_owned(),
        });
    }
    Ok(())
}

/// Appends a message or a file to the transcript, and updates the reply and idle timers.
pub(crate) fn post(d: &mut Draft<'_>, id: ConversationId, content: EntryKind) -> Result<Receipt, Rejection> {
    let author = match &content {
        EntryKind::Message { author, .. } | EntryKind::File { author, .. } => author.clone(),
        _ => Author::System,
    };
    may_post(d, id, &author)?;
    let is_staff = matches!(
        author,
        Author::Agent { .. } | Author::Participant { .. } | Author::Supervisor(_)
    );
    let marks_answer = matches!(&content, EntryKind::Message { body, .. } if body.text == CALL_ANSWERED);
    if is_staff && !marks_answer {
        check_deliverable(d, id)?;
    }
    let row = d.conversation(id)?;
    let is_recording = author == Author::System && row.is_call();
    if !row.open() && !is_recording {
        if author != Author::Customer {
            return Err(validate::wrong_state(row, "open"));
        }
        if row.ignores_customer(d.version) && reopening::may_continue(d, row) {
            // The message is kept in case staff were wrong.
            d.conversation_mut(id)?.service.ended_unanswered = true;
            let seq = Some(d.entry(id, content)?);
            return Ok(Receipt {
                seq,
                ..d.receipt_for(id)
            });
        }
        // A customer's message reopens a closed conversation.
        close::reopen(d, id, &author)?;
    }
    if (is_staff || author == Author::Customer) && is_internal(d, id) {
        update_attributes(d, id, &[(INTERNAL.to_owned(), None)].into(), AttributeSource::Client)?;
    }
    let action = Action::of(&content).map_or(Action::Note, |(_, action)| action);
    let seq = match &author {
        Author::Customer => post_from_customer(d, id, content)?,
        _ => {
            let seq = d.entry(id, content)?;
            if d.version < RESPONSES_SINCE {
                reply_in_version_1(d, id, &author)?;
            }
            act(d, id, &author, action)?;
            seq
        }
    };
    if author != Author::System {
        idle::broken(d, id)?;
    }
    let (at_ms, row) = (d.at_ms, d.conversation(id)?);
    if row.delivery().reach.is_some() || !row.features().external_participants.is_empty() {
        d.conversation_mut(id)?
            .update_delivery(|delivery| delivery.last_message_ms = at_ms);
    }
    Ok(Receipt {
        seq: Some(seq),
        ..d.receipt_for(id)
    })
}

/// Removes the attribute that tells a deleted conversation from spam.
pub(crate) fn leave_trash(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    if d.version < TRASH_SINCE || !d.conversation(id)?.attributes.contains_key(IN_TRASH) {
        return Ok(());
    }
    update_attributes(d, id, &[(IN_TRASH.to_owned(), None)].into(), AttributeSource::Client)
}

/// Returns whether the conversation is [hidden from its customer](INTERNAL).
pub(crate) fn is_internal(d: &Draft<'_>, id: ConversationId) -> bool {
    d.version >= TICKETS_SINCE
        && d.conversation(id)
            .is_ok_and(|row| row.attributes.contains_key(INTERNAL))
}

/// Records a customer's message, and resumes the conversation if it is paused or snoozed.
fn post_from_customer(d: &mut Draft<'_>, id: ConversationId, content: EntryKind) -> Result<Seq, Rejection> {
    let seq = record_customer_message(d, id, content)?;
    if d.conversation(id)?.triage().is_follow_up {
        d.conversation_mut(id)?
            .update_triage(|triage| triage.is_follow_up = false);
    }
    snooze::record_wake(d, id, None)?;
    requeue_on_reply(d, id)?;
    match d.conversation(id)?.stage {
        Stage::Paused { .. } => resume::continue_conversation(d, id)?,
        Stage::Scheduled => snooze::wake_on_message(d, id)?,
        _ => {}
    }
    Ok(seq)
}

/// Applies [`AbsentAssignee::RequeueOnReply`] after the customer has written. Out of office implies that rule.
fn requeue_on_reply(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let has_rule = ownership::absence_rule(d, row) == Some(AbsentAssignee::RequeueOnReply);
    if (has_rule && ownership::keeps_assignee(d, row)) || ownership::awaits_absentee(d, row) {
        start::requeue_from_absent(d, id)?;
    }
    Ok(())
}

/// Appends a customer's message, marks the customer as present and awaiting a reply, and starts the no-reply timer if
/// one applies.
pub(crate) fn record_customer_message(
    d: &mut Draft<'_>,
    id: ConversationId,
    content: EntryKind,
) -> Result<Seq, Rejection> {
    start::is_present(d, id)?;
    let seq = d.entry(id, content)?;
    idle::answered(d, id)?;
    act(d, id, &Author::Customer, Action::Text)?;
    let (at_ms, row) = (d.at_ms, d.conversation(id)?);
    let (stage, queue, running) = (row.stage, row.queue, row.alarm(Alarm::NoReply).is_some());
    if let (Stage::Assigned { .. }, Some(queue), false) = (stage, queue, running)
        && let Some(no_reply) = &d.queue(queue)?.settings.no_reply
    {
        let due_ms = at_ms.saturating_add(no_reply.after_ms);
        d.conversation_mut(id)?.set_alarm(Alarm::NoReply, due_ms);
    }
    Ok(seq)
}

/// Applies what an author's action means for the customer's wait.
pub(crate) fn act(d: &mut Draft<'_>, id: ConversationId, author: &Author, action: Action) -> Result<(), Rejection> {
    let agent = agent_of(author);
    agent.map(|agent| d.agent(agent)).transpose()?;
    let effect = Effect::of(Party::of(author, |agent| response::is_bot(d, agent)), action);
    if effect == Effect::Responds && action != Action::Call && d.version >= RESPONSES_SINCE {
        let at_ms = d.at_ms;
        d.conversation_mut(id)?.tracking.activity.record_reply(at_ms);
    }
    apply_effect(d, id, (effect, action), agent)
}

/// Works like [`response::apply`], and gives the customer the queue's time to answer a written reply.
pub(crate) fn apply_effect(
    d: &mut Draft<'_>,
    id: ConversationId,
    (effect, action): (Effect, Action),
    agent: Option<AgentId>,
) -> Result<(), Rejection> {
    response::apply(d, id, (effect, action), agent)?;
    let is_reply =
        matches!(effect, Effect::Responds | Effect::BotReplies) && matches!(action, Action::Text | Action::File);
    match is_reply && d.version >= RESPONSES_SINCE {
        true => idle::start_silence_timer(d, id),
        false => Ok(()),
    }
}

/// Ends the wait as log version 1 does, which counts a bot's reply but not a supervisor's.
fn reply_in_version_1(d: &mut Draft<'_>, id: ConversationId, author: &Author) -> Result<(), Rejection> {
    match author {
        Author::Agent { .. } => {}
        Author::Participant { agent } if participants::may_speak(d, id, *agent)? => {}
        _ => return Ok(()),
    }
    let at_ms = d.at_ms;
    let row = d.conversation_mut(id)?;
    row.awaiting_reply = false;
    row.clear_alarm(Alarm::NoReply);
    if row.awaits_first_reply() {
        row.update_waits(|waits| waits.end());
    }
    if let (false, Some(queue)) = (row.replied, row.queue) {
        row.replied = true;
        let after_ms = row.unanswered_ms(at_ms);
        d.emit(Event::FirstReply {
            conversation: id,
            queue,
            after_ms,
        });
    }
    idle::start_silence_timer(d, id)
}

pub(crate) fn note(d: &mut Draft<'_>, id: ConversationId, by: &Principal, body: &Body) -> Result<Receipt, Rejection> {
    validate::body(body)?;
    d.conversation(id)?;
    validate::staff(d, by)?;
    let seq = d.entry(
        id,
        EntryKind::Note {
            by: by.clone(),
            body: body.clone(),
        },
    )?;
    Ok(Receipt {
        seq: Some(seq),
        ..d.receipt_for(id)
    })
}

pub(crate) fn read(d: &mut Draft<'_>, id: ConversationId, reader: Reader, seq: Seq) -> Result<Receipt, Rejection> {
    if let Reader::Agent(agent) = reader {
        unread::clear_mark(d, id, agent)?;
    }
    let row = d.conversation(id)?;
    let last = match reader {
        Reader::Inbox(agent) => return unread::mark(d, id, agent, seq),
        Reader::Customer | Reader::Provider | Reader::Device => row.last_seq_for_customer,
        Reader::Agent(agent) => d.agent(agent).map(|_| row.last_seq)?,
    };
    if seq > last {
        return Err(Rejection::Invalid {
            what: "seq".to_owned(),
            why: format!(
                "cannot mark the conversation as read beyond its last entry, which has sequence number {last}"
            ),
        });
    }
    let place = row.notes.read.binary_search_by_key(&reader, |(who, _)| *who);
    match place {
        Ok(at) if row.notes.read[at].1 >= seq => {}
        Ok(at) => {
            d.conversation_mut(id)?.notes.read[at].1 = seq;
            d.emit(Event::Read {
                conversation: id,
                reader,
                seq,
            });
        }
        Err(at) => {
            let receipts = (row.notes.read.iter()).filter(|(who, _)| !matches!(who, Reader::Inbox(_)));
            validate::at_most("number of readers", receipts.count() + 1, limits::READERS_MAX)?;
            d.conversation_mut(id)?.notes.read.insert(at, (reader, seq));
            d.emit(Event::Read {
                conversation: id,
                reader,
                seq,
            });
        }
    }
    Ok(Receipt {
        seq: Some(seq),
        ..d.receipt_for(id)
    })
}

pub(crate) fn attributes(
    d: &mut Draft<'_>,
    id: ConversationId,
    changes: &BTreeMap<String, Option<Value>>,
) -> Result<Receipt, Rejection> {
    validate::classifiable(d, id)?;
    update_attributes(d, id, changes, AttributeSource::Client)?;
    Ok(d.receipt_for(id))
}

/// The origin of a change to a conversation's attributes, which determines their trust and the size limits that apply.
#[derive(Clone, Copy)]
pub(crate) enum AttributeSource {
    /// The change comes from a client. The size limits for customer-supplied attributes apply, except to attributes
    /// whose names mark them as staff-only.
    Client,
    /// Like `Client`, for a message that continues a conversation. Its labels are unverified, and one that it only
    /// repeats keeps its trust.
    Inbound,
    /// A bot, a rule or an LLM. The values are unverified, unless a transaction states otherwise. The size limits for
    /// customer-supplied attributes do not apply.
    Automation,
}

/// Updates a conversation's attributes, whether it is open or closed. A value of `None` removes the attribute.
pub(crate) fn update_attributes(
    d: &mut Draft<'_>,
    id: ConversationId,
    changes: &BTreeMap<String, Option<Value>>,
    source: AttributeSource,
) -> Result<(), Rejection> {
    let before = Arc::clone(&d.conversation(id)?.attributes);
    let mut attributes = (*before).clone();
    for (key, value) in changes {
        match value {
            Some(value) => _ = attributes.insert(key.clone(), value.clone()),
            None => _ = attributes.remove(key),
        }
    }
    match source {
        AttributeSource::Client | AttributeSource::Inbound => validate::supplied_attributes(&before, &attributes)?,
        AttributeSource::Automation => validate::attributes(&attributes)?,
    }
    if attributes != *before {
        d.conversation_mut(id)?.attributes = Arc::new(attributes);
    }
    let is_recorded = d.version >= TRUST_SINCE;
    let stated = changes.iter().filter_map(|(name, value)| {
        let trust = match source {
            AttributeSource::Inbound if is_recorded && INFERRED_LABELS.contains(&name.as_str()) => {
                (before.get(name) != value.as_ref()).then_some(Trust::Unverified)?
            }
            AttributeSource::Client | AttributeSource::Inbound => Trust::Verified,
            AttributeSource::Automation if is_recorded => Trust::Unverified,
            AttributeSource::Automation => Trust::Unstated,
        };
        Some((name.as_str(), trust))
    });
    record_trust(d, id, stated)
}

/// Records the trust in `staff.` attributes by their stored names. An attribute that does not exist loses its record.
pub(crate) fn record_trust<'a>(
    d: &mut Draft<'_>,
    id: ConversationId,
    stated: impl Iterator<Item = (&'a str, Trust)>,
) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let before: &crate::conversation::features::FeatureState = row.features();
    let mut names = before.automated_attributes.clone();
    for (name, trust) in stated {
        let exists = row.attributes.contains_key(name);
        names.set(name, if exists { trust } else { Trust::Verified });
    }
    if names != before.automated_attributes {
        let mut state = before.clone();
        state.automated_attributes = names;
        let row = d.conversation_mut(id)?;
        row.extras_mut().features = state.into();
        row.compact();
    }
    Ok(())
}

/// Posts a queue's automatic message, such as its greeting, in the conversation's language if it has a translation.
pub(crate) fn post_system_text(d: &mut Draft<'_>, id: ConversationId, text: String) -> Result<(), Rejection> {
    let language = language_of(&d.conversation(id)?.attributes);
    let translated = language.and_then(|language| translations::translate(d, &text, language));
    let (media_type, text) = ("text/plain".to_owned(), translated.unwrap_or(text));
    post_system_message(d, id, Body { media_type, text })
}

pub(crate) fn post_system_message(d: &mut Draft<'_>, id: ConversationId, body: Body) -> Result<(), Rejection> {
    if is_internal(d, id) {
        return Ok(());
    }
    let author = Author::System;
    d.entry(id, EntryKind::Message { author, body }).map(drop)
}
