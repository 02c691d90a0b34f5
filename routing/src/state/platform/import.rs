//! Imports contacts and conversations. Closed conversations are only emitted for storage. Open ones enter the state
//! without a transcript entry or event that a channel, bot, rule or webhook would react to.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{contacts, email_threads, erasure, features};
use crate::command::{
    Import, ImportSummary, ImportedConversation, ImportedEntry, OpenImport, Principal, Reader, TOKEN_ATTRIBUTES,
};
use crate::conversation::channels::EMAIL;
use crate::conversation::features::FeatureState;
use crate::event::{AgentItemKind, CloseOutcome, Entry, EntryKind, Event, Receipt};
use crate::helpdesk::FIELD_ATTRIBUTES;
use crate::ids::{CustomerId, Epoch, Millis, Seq};
use crate::limits;
use crate::platform::contacts::{BUILT_IN_FIELDS, ContactUpdate, ContactUpdateRecord, Feedback, FeedbackKind};
use crate::rejection::Rejection;
use crate::response::{Effect, RESPONSES_SINCE};
use crate::settings::{Classification, Selector};
use crate::state::conversation::ownership;
use crate::state::conversation::response;
use crate::state::conversation::start::{self, NewConversation, new_conversation_row};
use crate::state::draft::Draft;
use crate::state::rows::conversation::{Conversation, Stage};
use crate::state::rows::tenant::Tenant;
use crate::state::{report, validate};
use crate::trust::{TRUST_SINCE, Trust};

impl Tenant {
    /// Returns the number of [`Import`] batches that have been applied.
    pub fn imports(&self) -> u64 {
        self.stored.imports
    }
}

pub(crate) fn import(d: &mut Draft<'_>, batch: &Import) -> Result<Receipt, Rejection> {
    validate::staff(d, &batch.by)?;
    erasure::has_keys(d)?;
    let (expected, current) = (batch.expected, d.stored().imports);
    if expected != current {
        return Err(Rejection::StaleVersion { expected, current });
    }
    let count = batch.conversations.len();
    validate::at_most("number of conversations", count, limits::IMPORT_BATCH_MAX)?;
    validate::at_most(
        "number of contact updates",
        batch.contacts.len(),
        limits::CONTACT_UPDATES_MAX,
    )?;
    for (customer, update) in &batch.contacts {
        validate_contact_import(customer, update)?;
        if d.base().keys().was_erased(customer) {
            return Err(validate::invalid("contact", "was erased"));
        }
        emit_contact(d, &batch.by, customer, update);
    }
    let (mut complete, mut rows, mut transcripts) = (BTreeSet::new(), Vec::new(), Vec::new());
    for part in &batch.conversations {
        validate_import(part, d.at_ms)?;
        let (id, keys) = (part.id, d.base().keys());
        let is_contact_erased = |summary: &ImportSummary| keys.was_erased(&summary.customer);
        if keys.is_erased(id) || part.summary.as_ref().is_some_and(is_contact_erased) {
            return Err(validate::invalid("conversation", "was erased"));
        }
        if d.conversation(id).is_ok() || complete.contains(&id) {
            let what = format!("conversation {id}");
            return Err(Rejection::AlreadyExists { what });
        }
        let mut transcript = Transcript::of(part);
        let Some(summary) = &part.summary else {
            d.emit(Event::Imported {
                entries: transcript.entries,
                closed: None,
                feedback: None,
            });
            continue;
        };
        for update in &summary.contact {
            emit_contact(d, &batch.by, &summary.customer, update);
        }
        let (feedback, row) = match &summary.open {
            Some(open) => (None, open_row(d, &transcript, summary, open)),
            None => (transcript.finish(summary), closed_row(d, &transcript, summary)),
        };
        rows.push((row, summary.first_reply_at_ms));
        transcripts.push((transcript.entries, feedback, summary));
        complete.insert(id);
    }
    let measured = report::measure_past(d.stored(), &mut rows);
    for ((row, _), (entries, feedback, summary)) in rows.into_iter().zip(transcripts) {
        d.emit(Event::Imported {
            entries,
            closed: (!row.open()).then(|| Box::new(row.to_closed(Vec::new()))),
            feedback,
        });
        if let Some(open) = &summary.open {
            admit(d, row, summary, open)?;
        }
    }
    measured.into_iter().for_each(|event| d.emit(event));
    d.changes.imports = Some(current + 1);
    Ok(d.receipt())
}

/// Records an imported change to a contact. Its custom fields count as the customer's own word, because other help desks
/// let customers fill them in, and do not record who did.
fn emit_contact(d: &mut Draft<'_>, by: &Principal, customer: &CustomerId, update: &ContactUpdate) {
    let (mut update, mut custom) = (update.clone(), BTreeMap::new());
    if let ContactUpdate::Fields(fields) = &mut update
        && d.version >= TRUST_SINCE
        && !customer.is_company()
    {
        let is_standard = |name: &str| BUILT_IN_FIELDS.contains(&name) || name == EMAIL || name == "phone";
        custom.extend(fields.extract_if(.., |name, _| !is_standard(name)));
    }
    let claimed = (!custom.is_empty()).then(|| (Principal::Customer(customer.clone()), ContactUpdate::Fields(custom)));
    for (by, update) in claimed.into_iter().chain([(by.clone(), update)]) {
        d.emit(Event::ContactImported(Arc::new(ContactUpdateRecord {
            customer: customer.clone(),
            at_ms: d.at_ms,
            by,
            update,
        })));
    }
}

/// Gives an open conversation to its assignee, or else to its queue, regardless of capacity and business hours.
fn admit(d: &mut Draft<'_>, row: Conversation, summary: &ImportSummary, open: &OpenImport) -> Result<(), Rejection> {
    let (conversation, epoch, assigned_at_ms) = (row.id, row.epoch, d.at_ms);
    let queue = summary.queue.ok_or(Rejection::NothingOutstanding)?;
    let awaits_opening = !d.queue(queue)?.open;
    let count = d.base().counts().open() as usize + d.changes.conversations.len() + 1;
    validate::at_most("number of open conversations", count, limits::CONVERSATIONS_MAX)?;
    let replied = row.replied;
    d.put_conversation(row);
    if let Some(owed) = (d.conversation_mut(conversation)?.responses_mut()).and_then(|state| state.owed.as_mut()) {
        // Rules count from the import, like all timers.
        owed.at_ms = assigned_at_ms;
    }
    d.emit(Event::ImportedOpen {
        conversation,
        customer: summary.customer.clone(),
    });
    if let Some(reach) = &summary.reach {
        email_threads::remember_imported(d, reach, conversation, &open.email_message_ids);
    }
    let Some(agent) = summary.agent.filter(|agent| ownership::is_person(d, *agent)) else {
        d.conversation_mut(conversation)?
            .update_queueing(|queueing| queueing.awaits_opening = awaits_opening);
        return start::wait(d, conversation);
    };
    let stage = if open.pending {
        Stage::Paused { agent, assigned_at_ms }
    } else {
        ownership::waive_capacity(d, agent, &summary.channel)?;
        Stage::Assigned { agent, assigned_at_ms }
    };
    response::assigned(d, conversation, agent)?;
    let row = d.enter(conversation, stage)?;
    (row.answered, row.replied) = (true, replied);
    row.service.answered_at_ms.get_or_insert(assigned_at_ms);
    let (channel, customer) = (summary.channel.clone(), summary.customer.clone());
    d.agent_item(
        agent,
        AgentItemKind::Assigned {
            conversation,
            epoch,
            queue,
            channel,
            customer,
        },
    )
}

/// The entries of one part of an imported conversation.
struct Transcript<'a> {
    part: &'a ImportedConversation,
    entries: Vec<Entry>,
    last_seq: Seq,
    last_seq_for_customer: Seq,
}

impl<'a> Transcript<'a> {
    fn of(part: &'a ImportedConversation) -> Self {
        let mut transcript = Self {
            part,
            entries: Vec::with_capacity(part.entries.len() + 2),
            last_seq: part.last_seq,
            last_seq_for_customer: part.last_seq_for_customer,
        };
        for (at_ms, entry) in &part.entries {
            transcript.append(*at_ms, entry.clone().into());
        }
        transcript
    }

    fn append(&mut self, at_ms: Millis, kind: EntryKind) {
        let prev_for_customer = self.last_seq_for_customer;
        self.last_seq += 1;
        if kind.for_customer() {
            self.last_seq_for_customer = self.last_seq;
        }
        self.entries.push(Entry {
            conversation: self.part.id,
            seq: self.last_seq,
            prev_for_customer,
            at_ms,
            kind,
            by: None,
        });
    }

    /// Appends the entries that close and rate the conversation, and returns the rating as feedback.
    fn finish(&mut self, summary: &ImportSummary) -> Option<Box<(Seq, Feedback)>> {
        let outcome = outcome(summary);
        self.append(summary.closed_at_ms, EntryKind::Closed { outcome });
        let (rating, comment) = summary.rating.clone()?;
        let kind = FeedbackKind::Survey {
            survey: None,
            rating: Some(rating),
            nps: None,
            comments: comment
                .iter()
                .map(|text| ("comment".to_owned(), text.clone()))
                .collect(),
        };
        self.append(summary.closed_at_ms, EntryKind::Rated { rating, comment });
        let feedback = Feedback {
            conversation: self.part.id,
            agent: summary.agent,
            kind,
        };
        Some(Box::new((self.last_seq, feedback)))
    }
}

fn outcome(summary: &ImportSummary) -> CloseOutcome {
    let is_answered_call = summary.channel.is_spoken() && summary.assigned_at_ms.is_some();
    match is_answered_call || summary.first_reply_at_ms.is_some() {
        true => CloseOutcome::Answered,
        false => CloseOutcome::Canceled,
    }
}

/// Builds the part of a row that open and closed conversations have in common.
fn past_row(d: &mut Draft<'_>, transcript: &Transcript<'_>, summary: &ImportSummary) -> Conversation {
    let new = NewConversation {
        id: transcript.part.id,
        channel: &summary.channel,
        customer: &summary.customer,
        attributes: &summary.attributes,
        tags: &summary.tags,
        classification: &Classification {
            priority: summary.priority,
            selectors: summary.open.iter().map(|_| Selector::not_a_bot()).collect(),
            ..Classification::default()
        },
        schedule: None,
        callback: None,
        recipient: None,
    };
    let (started_at_ms, closed_at_ms) = (transcript.part.started_at_ms(), summary.closed_at_ms);
    let mut row = Conversation {
        queue: summary.queue,
        entered: summary.queue,
        epoch: Epoch(1),
        left_at_ms: Some(closed_at_ms),
        answered: summary.assigned_at_ms.is_some(),
        replied: outcome(summary) == CloseOutcome::Answered,
        started_at_ms,
        since_ms: started_at_ms,
        waiting_since_ms: started_at_ms,
        queue_since_ms: started_at_ms,
        last_seq: transcript.last_seq,
        last_seq_for_customer: transcript.last_seq_for_customer,
        ..new_conversation_row(d, &new)
    };
    if row.replied {
        row.record_response(None, false, closed_at_ms);
    }
    row.offers.last_agent = summary.agent;
    row.tracking.updated_at_ms = closed_at_ms;
    row.notes.disposition = summary.disposition.clone().map(Arc::new);
    // Otherwise a channel would forward the replies as unread once the conversation is restored.
    row.notes
        .read
        .push((Reader::Customer, transcript.last_seq_for_customer));
    row.service.answered_at_ms = summary.assigned_at_ms;
    if let Some(reach) = &summary.reach {
        // The outbox regards a tracked message as delivered unless it lists it.
        row.update_delivery(|delivery| (delivery.reach, delivery.outbox.tracked_from) = (Some(reach.clone()), Some(1)));
    }
    let mut imported = tagged(summary);
    if d.version >= TRUST_SINCE {
        // Other help desks let customers fill in fields, and do not record who did.
        for name in summary
            .attributes
            .keys()
            .filter(|name| name.starts_with(FIELD_ATTRIBUTES))
        {
            imported.automated_attributes.set(name, Trust::Unverified);
        }
    }
    row.extras_mut().features = imported.into();
    row
}

/// Builds the row that a closed conversation would have if it had taken place here.
fn closed_row(d: &mut Draft<'_>, transcript: &Transcript<'_>, summary: &ImportSummary) -> Conversation {
    let (mut row, closed_at_ms) = (past_row(d, transcript, summary), summary.closed_at_ms);
    row.stage = Stage::Closed { until_ms: closed_at_ms };
    row.resolved = summary.resolved;
    row.service.assignee = summary.agent;
    row.service.ended_at_ms = Some(closed_at_ms);
    row.service.outcome = Some(outcome(summary));
    row.service.served_ms = summary.assigned_at_ms.map_or(0, |at_ms| closed_at_ms - at_ms);
    row.extras_mut().rating = summary.rating.as_ref().map(|(rating, _)| *rating);
    row.compact();
    row
}

/// Builds the row of an open conversation. It keeps its age in the queue, but its timers start now.
fn open_row(
    d: &mut Draft<'_>,
    transcript: &Transcript<'_>,
    summary: &ImportSummary,
    open: &OpenImport,
) -> Conversation {
    let mut row = past_row(d, transcript, summary);
    (row.waiting_since_ms, row.queue_since_ms) = (d.at_ms, d.at_ms);
    // An escalation step could write to the customer or close the conversation.
    row.escalated = u8::MAX;
    (row.awaiting_reply, row.customer_spoke) = (open.awaiting_reply, true);
    if open.awaiting_reply {
        row.owe_response(d.at_ms);
    }
    if open.awaiting_reply && d.version >= RESPONSES_SINCE {
        // Otherwise the next response would count from the start of the conversation.
        let asks = |entry: &&Entry| Effect::of_entry(&entry.kind, |_| false) == Effect::Asks;
        let message = transcript.entries.iter().rfind(asks);
        row.tracking.activity.customer_message_ms = message.map_or(0, |entry| entry.at_ms);
    }
    if d.version >= crate::helpdesk::ACTIVITY_SINCE {
        for entry in &transcript.entries {
            row.record_writing(&entry.kind, entry.at_ms);
        }
    }
    row.tracking.activity.status_change_ms = d.at_ms;
    row.extras_mut().promised = true;
    match row.is_live() {
        true => row.update_triage(|triage| triage.is_follow_up = true),
        false => row.left_at_ms = None,
    }
    super::automation::marks::mark_import(d, &mut row);
    row
}

fn tagged(summary: &ImportSummary) -> FeatureState {
    FeatureState {
        tags: summary.tags.clone(),
        ..FeatureState::default()
    }
}

/// Checks everything about an imported conversation that does not depend on the tenant.
///
/// # Errors
/// Returns the first limit that is exceeded, or the first time that is out of order or later than `now_ms`.
pub fn validate_import(part: &ImportedConversation, now_ms: Millis) -> Result<(), Rejection> {
    validate::within("last_seq", part.last_seq, u32::MAX.into())?;
    validate::within("last_seq_for_customer", part.last_seq_for_customer, part.last_seq)?;
    let started_at_ms = part.started_at_ms();
    let end_ms = part.summary.as_ref().map_or(now_ms, |summary| summary.closed_at_ms);
    if !(started_at_ms..=now_ms).contains(&end_ms) {
        let why = "must not be before `started_at_ms` or in the future";
        return Err(validate::invalid("closed_at_ms", why));
    }
    if let Some(summary) = &part.summary {
        validate_summary(summary, started_at_ms)?;
    }
    let mut previous_ms = started_at_ms;
    for (at_ms, entry) in &part.entries {
        if !(previous_ms..=end_ms).contains(at_ms) {
            let why = "must be in order, between `started_at_ms` and `closed_at_ms`";
            return Err(validate::invalid("messages", why));
        }
        previous_ms = *at_ms;
        if let ImportedEntry::Message { body, .. } | ImportedEntry::Note { body, .. } = entry {
            validate::body(body)?;
        }
    }
    Ok(())
}

fn validate_summary(summary: &ImportSummary, started_at_ms: Millis) -> Result<(), Rejection> {
    let times = [
        Some(started_at_ms),
        summary.assigned_at_ms,
        summary.first_reply_at_ms,
        Some(summary.closed_at_ms),
    ];
    let is_unassigned_reply = summary.first_reply_at_ms.is_some() && summary.assigned_at_ms.is_none();
    if is_unassigned_reply || !times.into_iter().flatten().is_sorted() {
        let why = "the start, the assignment, the first reply and the close must be in this order";
        return Err(validate::invalid("times", why));
    }
    validate::customer(&summary.customer)?;
    validate::channel(&summary.channel)?;
    validate::priority(summary.priority)?;
    if let Some(disposition) = &summary.disposition {
        validate::name("disposition", disposition)?;
    }
    features::check(&tagged(summary))?;
    summary.tags.iter().try_for_each(|tag| validate::tag(tag))?;
    validate::attributes(&summary.attributes)?;
    if summary.attributes.keys().any(|name| name.starts_with(TOKEN_ATTRIBUTES)) {
        return Err(validate::invalid("attributes", "only a token can set `token.` names"));
    }
    if let Some((rating, comment)) = &summary.rating {
        if !(1..=limits::RATING_MAX).contains(rating) {
            return Err(validate::invalid("rating", "must be between 1 and 5"));
        }
        let bytes = comment.as_ref().map_or(0, String::len);
        validate::length("rating comment", bytes, limits::SURVEY_COMMENT_MAX_BYTES)?;
    }
    if let Some(reach) = &summary.reach {
        validate::name("account", &reach.account)?;
        validate::length("address", reach.address.len(), limits::ADDRESS_MAX_BYTES)?;
    }
    if let Some(open) = &summary.open {
        validate::at_most(
            "number of message IDs",
            open.email_message_ids.len(),
            limits::INBOUND_DEDUP_WINDOW,
        )?;
        let is_call = summary.channel.is_spoken()
            || summary
                .attributes
                .contains_key(crate::conversation::channels::TELEPHONE_LINE);
        if summary.queue.is_none() || summary.rating.is_some() || is_call {
            let why = "an open conversation needs a queue, and cannot be rated or be a call";
            return Err(validate::invalid("status", why));
        }
    }
    summary
        .contact
        .iter()
        .try_for_each(|update| validate_contact_import(&summary.customer, update))
}

/// Checks an imported update of a contact or company.
///
/// # Errors
/// Fails if a limit is exceeded, or if the update does more than add fields or an address.
pub fn validate_contact_import(customer: &CustomerId, update: &ContactUpdate) -> Result<(), Rejection> {
    validate::contact_or_company(customer)?;
    match update {
        ContactUpdate::Fields(_) | ContactUpdate::Address { theirs: true, .. } => {
            contacts::validate_update(customer, update)
        }
        _ => Err(validate::invalid("contact", "can only add fields and addresses")),
    }
}
