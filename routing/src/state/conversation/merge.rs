//! Merging duplicate conversations.
//!
//! A merge links two conversations and copies no messages. Each transcript therefore keeps its own customer, encryption
//! keys, retention and results. The target takes on the higher priority and the earlier deadlines of an open source.
//! Neither conversation may already be merged into another, so the links cannot form a cycle.

use super::{response, snooze, status, update};
use crate::event::{EntryKind, Receipt};
use crate::helpdesk::{Editor, FieldChange, MergeDirection};
use crate::ids::ConversationId;
use crate::limits;
use crate::rejection::Rejection;
use crate::response::{Action, Effect, RESPONSES_SINCE};
use crate::state::draft::Draft;
use crate::state::platform::{features, handoff};
use crate::state::rows::conversation::{Conversation, Stage};
use crate::state::validate;

pub(crate) fn merge(
    d: &mut Draft<'_>,
    target: ConversationId,
    source: ConversationId,
    editor: &Editor,
) -> Result<Receipt, Rejection> {
    if source == target {
        return Err(validate::invalid(
            "source",
            "a conversation cannot be merged into itself",
        ));
    }
    let (from, into) = (d.conversation(source)?, d.conversation(target)?);
    for row in [from, into] {
        update::may_edit(d, row, editor)?;
        let is = match row.triage() {
            triage if triage.merged_into.is_some() => "already merged",
            triage if triage.spam => "spam",
            _ => continue,
        };
        return Err(Rejection::WrongState {
            is: is.to_owned(),
            needs: "neither merged nor spam".to_owned(),
        });
    }
    if from.open() && from.is_call() && from.is_live() {
        return Err(validate::invalid("source", "a call in progress cannot be merged"));
    }
    validate::at_most(
        "number of merged conversations",
        into.triage().merged.len() + 1,
        limits::MERGED_MAX,
    )?;
    let tags = from.features().tags.clone();
    let needs_work =
        from.awaiting_reply || from.triage().quarantine.is_some() || from.in_queue() || (from.open() && !into.open());
    let link = |other: &Conversation, direction| EntryKind::Merged {
        conversation: other.id,
        number: other.tracking.number,
        direction,
    };
    let (in_source, in_target) = (link(into, MergeDirection::Into), link(from, MergeDirection::From));

    d.entry(source, in_source)?;
    let from = d.conversation(source)?;
    let from = (from.open() && d.version >= RESPONSES_SINCE).then(|| Box::new(from.clone()));
    let needs_work = needs_work || from.as_ref().is_some_and(|from| from.owed_since_ms().is_some());
    status::discard(d, source)?;
    let until_ms = d.at_ms.saturating_add(limits::MERGE_FORWARD_MS);
    d.enter(source, Stage::Closed { until_ms })?
        .update_triage(|triage| (triage.merged_into, triage.quarantine) = (Some(target), None));

    let seq = Some(d.entry(target, in_target)?);
    d.conversation_mut(target)?
        .update_triage(|triage| _ = triage.merged.insert(source));
    features::update(d, target, |state| state.tags.extend(tags))?;
    if needs_work {
        demand_attention(d, target)?;
    }
    if let Some(from) = from {
        // A bot cannot give the response that a person owes, and the clocks would stand still while it has the target.
        let assignee = d.conversation(target)?.owner();
        if from.owed_since_ms().is_some() && assignee.is_some_and(|agent| response::is_bot(d, agent)) {
            handoff::to_people(d, target)?;
        }
        let row = d.conversation_mut(target)?;
        response::merge(row, &from);
        row.since_ms = row.since_ms.min(from.since_ms);
        if row.priority < from.priority {
            row.priority = from.priority;
            row.update_queueing(|queueing| queueing.requested_priority = None);
            status::record(d, target, Some(&editor.by), FieldChange::Priority(from.priority))?;
        }
        d.changes.merge = Some((target, from));
    }
    Ok(Receipt {
        seq,
        ..d.receipt_for(target)
    })
}

/// Opens a target that has taken on an unanswered message, so that the message is not overlooked.
pub(crate) fn demand_attention(d: &mut Draft<'_>, id: ConversationId) -> Result<(), Rejection> {
    let row = d.conversation(id)?;
    let assignee = row.assignee();
    match row.open() {
        true => snooze::wake(d, id, None)?,
        false => status::reopen(d, id, assignee)?,
    }
    response::apply(d, id, (Effect::Asks, Action::Text), None)
}
