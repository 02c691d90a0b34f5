//! Authorizes, validates and commits the changes that staff make to conversations.

use std::collections::BTreeMap;

use policy::resources::ConversationField;
use protocol::access::{Action, Identity, IdentityKind, permit, permit_on};
use protocol::attribute::Attribute;
use protocol::json_pointer;
use protocol::update::ConversationUpdate;
use routing::command::{Command, Value};
use routing::conversation::channels::SUBJECT;
use routing::event::ConversationView;
use routing::helpdesk::{ConversationStatus, Editor, FIELD_ATTRIBUTES, IN_TRASH, StatusChange, Update};
use routing::ids::{ConversationId, TenantId};
use routing::rejection::Rejection;
use runtime::error::EngineError;
use runtime::problem::Problem;

use super::request_key::RequestKey;
use super::tags::validate_tags;
use super::{AppState, commands};
use crate::query;

/// How long an agent who gave a conversation away can take it back.
const UNDO_WINDOW_MS: u64 = 300_000;

/// Applies `update` atomically and returns the conversation, which the caller may no longer be able to read.
///
/// # Errors
/// Returns `unknown_conversation` (404) if the conversation is hidden from the caller, `forbidden` (403) if they may not
/// make the change, and `already_assigned` (409) if another agent took it first. Also fails if a value is invalid or the
/// command is rejected.
pub async fn update_conversation(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    conversation: ConversationId,
    update: ConversationUpdate,
) -> Result<ConversationView, Problem> {
    let tenant = identity.tenant;
    let narrow = narrowest_action(identity, &update);
    permit(identity, Action::Update).or_else(|_| permit(identity, narrow))?;
    // The response contains the conversation, so a key that can only write must use the other routes.
    permit(identity, Action::Read)?;
    let mut view = load(state, tenant, conversation).await?;
    if runtime::clock::now_ms().saturating_sub(view.updated_at_ms) > UNDO_WINDOW_MS {
        view.undo_by = None;
    }
    if update.if_unassigned && is_taken_by_colleague(identity, &view) && view.assignee != update.assignee.flatten() {
        return Err(EngineError::Rejected(Rejection::AlreadyAssigned).into());
    }
    let supervising = authorize_update(identity, &view, &update)?;
    let command = Command::UpdateConversation {
        conversation,
        editor: Editor {
            by: identity.principal(),
            supervising,
        },
        update: Box::new(validate_update(state, tenant, update).await?),
    };
    commit(state, identity, key, conversation, command).await
}

/// Checks that the caller may make `update`, and returns whether they may also do so in another agent's conversation.
///
/// # Errors
/// Returns `unknown_conversation` (404) or `forbidden` (403).
pub fn authorize_update(
    identity: &Identity,
    view: &ConversationView,
    update: &ConversationUpdate,
) -> Result<bool, Problem> {
    let narrow = narrowest_action(identity, update);
    permit_on(identity, Action::Update, view).or_else(|_| permit_on(identity, narrow, view))?;
    let is_covering = identity.may_take_over(view) || (narrow == Action::Tag && identity.covers(view));
    Ok(is_covering || identity.has_authority_over(Action::Update, view) || identity.has_authority_over(narrow, view))
}

/// Converts `update` to its form in a command. It does not check access.
///
/// # Errors
/// Fails if a value is invalid, a tag or field is not defined, or a query fails.
pub async fn validate_update(
    state: &AppState,
    tenant: TenantId,
    update: ConversationUpdate,
) -> Result<Update, Problem> {
    let status = status_change(&update)?;
    let mut attributes = field_attributes(state, tenant, update.fields).await?;
    if let Some(subject) = update.subject {
        if subject.contains(char::is_control) {
            return Err(Problem::invalid(
                "invalid",
                "/subject",
                "a subject must be one line of text",
            ));
        }
        let subject = Some(subject.trim().to_owned()).filter(|subject| !subject.is_empty());
        attributes.insert(SUBJECT.to_owned(), subject.map(Value::Text));
    }
    if let Some(deleted) = update.deleted {
        attributes.insert(IN_TRASH.to_owned(), deleted.then_some(Value::Bool(true)));
    }
    let add_tags = validate_tags(state, tenant, update.add_tags, "/add_tags").await?;
    Ok(Update {
        status,
        assignee: update.assignee,
        if_unassigned: update.if_unassigned,
        team: update.team,
        queue: update.queue,
        priority: update.priority,
        add_tags,
        remove_tags: update.remove_tags.into_iter().collect(),
        attributes,
        spam: update.deleted.filter(|deleted| *deleted).or(update.spam),
        disposition: update.disposition,
    })
}

/// Merges `source` into `conversation` and returns the latter.
///
/// # Errors
/// Returns `unknown_conversation` (404) or `forbidden` (403) unless the caller may read and change both. Also fails if the
/// command is rejected.
pub async fn merge_conversations(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    conversation: ConversationId,
    source: ConversationId,
) -> Result<ConversationView, Problem> {
    let mut supervising = true;
    for id in [conversation, source] {
        let view = state.authorize(identity, Action::Update, id).await?;
        // A merge lets the target's readers read the source.
        permit_on(identity, Action::Read, &view)?;
        supervising &= identity.has_authority_over(Action::Update, &view) || identity.may_take_over(&view);
    }
    let editor = Editor {
        by: identity.principal(),
        supervising,
    };
    let command = Command::MergeConversations {
        conversation,
        source,
        editor,
    };
    commit(state, identity, key, conversation, command).await
}

async fn commit(
    state: &AppState,
    identity: &Identity,
    key: RequestKey,
    conversation: ConversationId,
    command: Command,
) -> Result<ConversationView, Problem> {
    Box::pin(super::required_fields::check(&*state.backend, identity, &command)).await?;
    let key = Some(identity.key(key.instance, key.number));
    commands::submit(&*state.backend, identity, key, command).await?;
    load(state, identity.tenant, conversation).await
}

async fn load(state: &AppState, tenant: TenantId, conversation: ConversationId) -> Result<ConversationView, Problem> {
    let view = state.query(tenant, query::Conversation(conversation)).await?;
    view.ok_or_else(Problem::no_such_conversation)
}

/// Returns the least privileged action that covers the whole update.
fn narrowest_action(identity: &Identity, update: &ConversationUpdate) -> Action {
    let description = ConversationUpdate {
        subject: update.subject.clone(),
        add_tags: update.add_tags.clone(),
        remove_tags: update.remove_tags.clone(),
        fields: update.fields.clone(),
        ..ConversationUpdate::default()
    };
    let pick = ConversationUpdate {
        assignee: identity.agent().map(Some),
        if_unassigned: update.if_unassigned,
        status: update.status.filter(|status| *status == ConversationStatus::Open),
        ..ConversationUpdate::default()
    };
    if *update == description {
        Action::Tag
    } else if *update == pick && pick.assignee.is_some() {
        Action::Pull
    } else {
        Action::Update
    }
}

/// Returns whether a conversation in one of the caller's queues has another assignee. An agent who loses the race to pick
/// it can no longer see it, but needs a better answer than "not found".
fn is_taken_by_colleague(identity: &Identity, view: &ConversationView) -> bool {
    let IdentityKind::Agent { agent, settings } = &identity.who else {
        return false;
    };
    view.assignee.is_some_and(|assignee| assignee != *agent)
        && view.queue.is_some_and(|queue| settings.queues.contains_key(&queue))
}

fn status_change(update: &ConversationUpdate) -> Result<Option<StatusChange>, Problem> {
    let invalid = |code, detail: &str| Err(Problem::invalid(code, "/snoozed_until_ms", detail));
    match (update.status, update.snoozed_until_ms) {
        (None | Some(ConversationStatus::Snoozed), Some(until_ms)) => Ok(Some(StatusChange::SnoozedUntil(until_ms))),
        (Some(ConversationStatus::Snoozed), None) => {
            invalid("missing_field", "the status `snoozed` requires `snoozed_until_ms`")
        }
        (Some(_), Some(_)) => invalid("invalid", "`snoozed_until_ms` requires the status `snoozed`"),
        (Some(ConversationStatus::Open), None) => Ok(Some(StatusChange::Open)),
        (Some(ConversationStatus::Pending), None) => Ok(Some(StatusChange::Pending)),
        (Some(ConversationStatus::Resolved), None) => Ok(Some(StatusChange::Resolved)),
        (None, None) => Ok(None),
    }
}

/// Validates custom fields and returns the attributes that store them. The value of a deleted field can still be removed.
async fn field_attributes(
    state: &AppState,
    tenant: TenantId,
    fields: BTreeMap<String, Option<Attribute>>,
) -> Result<BTreeMap<String, Option<Value>>, Problem> {
    let mut attributes = BTreeMap::new();
    for (name, value) in fields {
        let value = value.map(Value::from);
        if let Some(value) = &value {
            let pointer = format!("/fields/{}", json_pointer::escape(&name));
            let Some(ConversationField(field)) = state.resource::<ConversationField>(tenant, &name).await? else {
                let detail = format!("the conversation field `{name}` is not defined");
                return Err(Problem::not_found("unknown_resource", detail).at(pointer));
            };
            if let Some(detail) = field.value_error(value) {
                return Err(Problem::invalid("invalid", pointer, detail));
            }
        }
        attributes.insert(format!("{FIELD_ATTRIBUTES}{name}"), value);
    }
    Ok(attributes)
}
