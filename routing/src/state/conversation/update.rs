//! Applies an [`Update`]: first the descriptive fields, then the queue, the assignee and the status.

use super::message::{self, AttributeSource};
use super::{assignment, close, eviction, offer, ownership, snooze, start, status};
use crate::command::{Author, Principal};
use crate::conversation::channels::SUBJECT;
use crate::event::{EntryKind, OfferOutcome, Receipt};
use crate::helpdesk::{ConversationStatus, Editor, FieldChange, StatusChange, Update};
use crate::ids::{AgentId, ConversationId, QueueId};
use crate::platform::automation::ACTOR;
use crate::rejection::Rejection;
use crate::settings::resources::ResourceId;
use crate::settings::roles::TEAM_KIND;
use crate::state::draft::Draft;
use crate::state::platform::{features, out_of_office};
use crate::state::rows::conversation::{Alarm, Conversation, Stage};
use crate::state::validate;

impl Editor {
    fn agent(&self) -> Option<AgentId> {
        match self.by {
            Principal::Agent(agent) => Some(agent),
            Principal::Admin(_) | Principal::Customer(_) => None,
        }
    }
}

/// Checks that no other agent has taken the conversation since the node authorized the editor.
pub(crate) fn may_edit(d: &Draft<'_>, row: &Conversation, editor: &Editor) -> Result<(), Rejection> {
    validate::staff(d, &editor.by)?;
    let is_theirs = editor.agent().is_some() && [row.assignee(), row.undo_by()].contains(&editor.agent());
    match editor.supervising || is_theirs || row.assignee().is_none() {
        true => Ok(()),
        false => Err(Rejection::AlreadyAssigned),
    }
}

pub(crate) fn update(
    d: &mut Draft<'_>,
    id: ConversationId,
    editor: &Editor,
    update: &Update,
) -> Result<Receipt, Rejection> {
    let (before, by) = (d.conversation(id)?.clone(), &editor.by);
    may_edit(d, &before, editor)?;
    if update.if_unassigned && before.assignee().is_some() && before.assignee() != update.assignee.flatten() {
        return Err(Rejection::AlreadyAssigned);
    }
    let wanted = wanted_status(d, &before, update)?;
    let mut assignee = update.assignee.unwrap_or(before.assignee());
    if let Some(Some(agent)) = update.assignee {
        ownership::must_be_enabled(d, agent)?;
        // A person sees who is out of office before choosing them, but a rule does not.
        if matches!(by, Principal::Admin(name) if name == ACTOR) && out_of_office::is_absent(d, agent) {
            let why = "the agent is out of office".to_owned();
            return Err(Rejection::NotEligible { why });
        }
    }
    if update.assignee.is_none() && wanted == Some(StatusChange::Pending) {
        assignee = assignee.or(editor.agent());
    }

    describe(d, id, by, update)?;
    if let Some(queue) = update.queue.filter(|queue| before.queue != Some(*queue)) {
        move_to(d, id, queue)?;
    }
    mark_discarded(d, &before, by, update)?;
    let is_open = d.conversation(id)?.open();
    match wanted {
        Some(StatusChange::Resolved) if update.spam == Some(true) => status::discard(d, id)?,
        Some(StatusChange::Resolved) if is_open => status::resolve(d, id, by)?,
        Some(StatusChange::Resolved) | None => {}
        Some(_) if is_open => {}
        Some(_) if before.triage().quarantine.is_some() && assignee.is_none() => {
            close::reopen(d, id, &Author::Supervisor(by.clone()))?;
        }
        Some(_) => status::undo_or_reopen(d, id, assignee)?,
    }
    // Reopening drops an assignee who is a bot or was deleted.
    if is_open || update.assignee.is_some() {
        assign(d, id, by, assignee)?;
    }
    match wanted {
        Some(StatusChange::Open) => snooze::wake(d, id, Some(by))?,
        Some(StatusChange::Pending) => status::set_pending(d, id, by)?,
        Some(StatusChange::SnoozedUntil(until_ms)) => status::snooze(d, id, Some(by), until_ms)?,
        Some(StatusChange::Resolved) | None => {}
    }
    if let Some(disposition) = &update.disposition {
        validate::name("disposition", disposition)?;
        close::note_disposition(d, id, Some(disposition))?;
    }

    let row = d.conversation_mut(id)?;
    let changed_hands = (row.assignee(), row.queue) != (before.assignee(), before.queue);
    if changed_hands {
        let undo = editor
            .agent()
            .filter(|agent| row.assignee() != Some(*agent))
            .map(|agent| (agent, row.last_seq));
        row.update_triage(|triage| triage.undo = undo);
    }
    let epoch = Some(row.epoch);
    Ok(Receipt {
        epoch,
        ..d.receipt_for(id)
    })
}

/// Moves the conversation into or out of spam or the trash. `before` is its row before the update.
fn mark_discarded(d: &mut Draft<'_>, before: &Conversation, by: &Principal, update: &Update) -> Result<(), Rejection> {
    let (id, was_deleted) = (before.id, before.is_deleted(d.version));
    let restores = was_deleted && update.deleted() == Some(false);
    let Some(spam) = update.spam.or(restores.then_some(false)) else {
        return Ok(());
    };
    let is_deleted = spam && update.deleted() == Some(true);
    if !is_deleted {
        message::leave_trash(d, id)?;
    }
    if (spam, is_deleted) == (before.triage().spam, was_deleted) {
        return Ok(());
    }
    d.conversation_mut(id)?
        .update_triage(|triage| (triage.spam, triage.quarantine) = (spam, None));
    let change = match is_deleted || (was_deleted && !spam) {
        true => FieldChange::Deleted(is_deleted),
        false => FieldChange::Spam(spam),
    };
    status::record(d, id, Some(by), change)
}

/// Returns the status to set. A new assignee takes over a pending or snoozed conversation as it is.
fn wanted_status(d: &Draft<'_>, row: &Conversation, update: &Update) -> Result<Option<StatusChange>, Rejection> {
    if update.spam == Some(true) {
        return match update.status {
            None | Some(StatusChange::Resolved) => Ok(Some(StatusChange::Resolved)),
            Some(_) => Err(validate::invalid("status", "spam must be resolved")),
        };
    }
    let kept = match (row.status(), update.assignee) {
        (ConversationStatus::Pending, Some(Some(_))) => Some(StatusChange::Pending),
        (ConversationStatus::Snoozed, Some(_)) => row
            .alarm(Alarm::Scheduled)
            .filter(|until_ms| *until_ms > d.at_ms)
            .map(StatusChange::SnoozedUntil),
        _ => None,
    };
    Ok(update.status.or(kept))
}

/// Sets the tags, subject, custom fields, priority and team.
fn describe(d: &mut Draft<'_>, id: ConversationId, by: &Principal, update: &Update) -> Result<(), Rejection> {
    features::change_tags(d, id, &update.add_tags, &update.remove_tags)?;
    let row = d.conversation_mut(id)?;
    let subject = row.attributes.get(SUBJECT);
    if update
        .attributes
        .get(SUBJECT)
        .is_some_and(|new| new.as_ref() != subject)
    {
        let topic = eviction::topic(&row.channel, subject);
        row.update_triage(|triage| _ = triage.original_topic.get_or_insert(topic));
        status::record(d, id, Some(by), FieldChange::Subject)?;
    }
    message::update_attributes(d, id, &update.attributes, AttributeSource::Client)?;
    if let Some(priority) = update.priority {
        validate::priority(priority)?;
        let row = d.conversation_mut(id)?;
        row.update_queueing(|queueing| queueing.requested_priority = None);
        if std::mem::replace(&mut row.priority, priority) != priority {
            status::record(d, id, Some(by), FieldChange::Priority(priority))?;
        }
    }
    if let Some(team) = &update.team
        && *team != d.conversation(id)?.triage().team
    {
        let resource = team.clone().map(|name| ResourceId {
            kind: TEAM_KIND.to_owned(),
            name,
        });
        if let Some(unknown) = resource.filter(|resource| d.resource(resource).is_none()) {
            return Err(Rejection::UnknownResource(unknown.to_string()));
        }
        d.conversation_mut(id)?
            .update_triage(|triage| triage.team.clone_from(team));
        status::record(d, id, Some(by), FieldChange::Team(team.clone()))?;
    }
    Ok(())
}

fn move_to(d: &mut Draft<'_>, id: ConversationId, queue: QueueId) -> Result<(), Rejection> {
    d.queue(queue)?;
    if let Stage::Offered { .. } = d.conversation(id)?.stage {
        let why = "moved to another queue".to_owned();
        offer::end(d, id, OfferOutcome::Withdrawn { why })?;
    }
    let tenant = d.base();
    let row = d.conversation_mut(id)?;
    if row.in_queue() {
        // A rule chooses the queue to which a new conversation is handed off. It does not bypass the bot that answers first.
        let reserved = row.offers.only.zip(row.alarm(Alarm::PreferenceEnd));
        let bot = reserved.filter(|(agent, _)| row.awaits_rules() && tenant.is_hosted_bot(*agent));
        start::move_to(d, id, queue)?;
        let row = d.conversation_mut(id)?;
        if let (Some((bot, until_ms)), Stage::Waiting) = (bot, row.stage) {
            row.offers.only = Some(bot);
            row.set_alarm(Alarm::PreferenceEnd, until_ms);
            row.update_queueing(|queueing| queueing.awaits_opening = false);
        }
        return Ok(());
    }
    row.queue = Some(queue);
    row.update_queueing(|queueing| queueing.pending_queue = queueing.pending_queue.and(Some(queue)));
    d.entry(id, EntryKind::Moved { queue }).map(drop)
}

fn assign(d: &mut Draft<'_>, id: ConversationId, by: &Principal, assignee: Option<AgentId>) -> Result<(), Rejection> {
    let row = d.conversation_mut(id)?;
    if row.assignee() == assignee {
        return Ok(());
    }
    if !row.open() {
        row.service.assignee = assignee;
        return status::record(d, id, Some(by), FieldChange::Assignee(assignee));
    }
    // A chat whose customer has left, such as an offline message, is no more urgent than an email.
    if !row.customer_present() && !row.is_call() {
        row.update_triage(|triage| triage.is_follow_up = true);
    }
    match assignee {
        Some(agent) => assignment::by_hand(d, id, agent, by),
        None => assignment::release(d, id),
    }
}
