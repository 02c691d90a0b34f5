//! Applies the index's filters and orders to a conversation that is in memory.

use std::collections::BTreeSet;
use std::ops::Deref;

use routing::event::ConversationView;
use routing::helpdesk::ConversationStatus;
use routing::ids::{ConversationId, Millis};
use routing::state::Tenant;
use search::{Filter, SortKey, TimeField};

use super::documents::{closed_at_ms, value_text};
use super::{conditions, properties};
use crate::query::{involved_agents, is_unread};

/// The number of conversations that are copied at a time while the state is locked.
pub(super) const CHUNK: usize = 128;

/// A conversation in memory, with the sort values that its view lacks. The view's encoding is frozen.
pub(super) struct Listed {
    view: ConversationView,
    active_at_ms: Millis,
    /// The time since which the customer has waited for a reply, if they do.
    waiting_since_ms: Option<Millis>,
}

impl Listed {
    pub(super) fn new(tenant: &Tenant, view: ConversationView) -> Self {
        let active_at_ms = tenant.active_at_ms(view.conversation).unwrap_or(view.started_at_ms);
        // The state has no such time while a bot has the conversation, or in log version 1.
        let waiting_since_ms = tenant
            .owed_since_ms(view.conversation)
            .or(view.awaiting_reply.then_some(active_at_ms))
            .filter(|_| view.status != ConversationStatus::Resolved);
        Self {
            view,
            active_at_ms,
            waiting_since_ms,
        }
    }
}

impl Deref for Listed {
    type Target = ConversationView;

    fn deref(&self) -> &ConversationView {
        &self.view
    }
}

/// Returns the conversations in memory that any part of the filter names by ID, number or customer.
pub(super) fn named_conversations(tenant: &Tenant, filter: &Filter) -> BTreeSet<ConversationId> {
    let (mut named, mut parts) = (BTreeSet::new(), vec![filter]);
    while let Some(part) = parts.pop() {
        match part {
            Filter::And(inner) | Filter::Or(inner) => parts.extend(inner),
            Filter::Id(id) => named.extend([*id]),
            Filter::Customer(customer) => named.extend(tenant.conversations_of_customer(customer)),
            Filter::Property { name, value } if name == properties::NUMBER => {
                let numbers = value.parse().into_iter();
                named.extend(numbers.flat_map(|number| tenant.conversations_with_number(number)));
            }
            _ => {}
        }
    }
    named
}

/// Returns whether a conversation has changed only as messages and read receipts change it. The only filters that can
/// tell the two states apart are then those for which [`follows_messages`] holds.
pub(super) fn differs_only_by_messages(before: &ConversationView, after: &ConversationView) -> bool {
    let sla_state = |view: &ConversationView| (view.facts().sla, view.sla.as_ref().map(|sla| sla.is_at_risk()));
    let expected = ConversationView {
        last_seq: after.last_seq,
        last_seq_for_customer: after.last_seq_for_customer,
        updated_at_ms: after.updated_at_ms,
        awaiting_reply: after.awaiting_reply,
        undo_by: after.undo_by,
        read: after.read.clone(),
        sla: after.sla.clone(),
        ..before.clone()
    };
    expected == *after && sla_state(before) == sla_state(after)
}

/// Returns whether a message can change whether a conversation matches `filter`.
pub(super) fn follows_messages(filter: &Filter) -> bool {
    match filter {
        Filter::And(parts) | Filter::Or(parts) => parts.iter().any(follows_messages),
        Filter::Not(excluded) => follows_messages(excluded),
        Filter::Time { field, .. } => *field == TimeField::Updated,
        Filter::Property { name, .. } => name == properties::UNREAD || name == properties::NEEDS_REPLY,
        _ => false,
    }
}

/// Returns whether the conversation's document would match `filter`.
pub(super) fn matches(filter: &Filter, view: &ConversationView) -> bool {
    match filter {
        Filter::All => true,
        Filter::And(all) => all.iter().all(|one| matches(one, view)),
        Filter::Or(any) => any.iter().any(|one| matches(one, view)),
        Filter::Not(excluded) => !matches(excluded, view),
        Filter::Id(id) => view.conversation == *id,
        Filter::Status(phase) => view.phase == *phase,
        Filter::Assignee(agent) => view.assignee == Some(*agent),
        Filter::HasAssignee => view.assignee.is_some(),
        Filter::Involved(agent) => involved_agents(view).any(|other| other == *agent),
        Filter::Queue(queue) => view.queue == Some(*queue),
        Filter::HasQueue => view.queue.is_some(),
        Filter::Channel(channel) => view.channel == *channel,
        Filter::Tag(tag) => view.features.tags.contains(tag),
        Filter::Field { name, value } => view
            .attributes
            .get(name)
            .is_some_and(|stored| value_text(stored) == *value),
        Filter::Property { name, value } if name.starts_with(conditions::PREFIX) => {
            conditions::has_property(view, name, value)
        }
        Filter::Property { name, value } if name == properties::UNREAD => {
            value.parse().is_ok_and(|agent| is_unread(view, agent))
        }
        Filter::Property { name, value } => properties::values(view, name).any(|stored| stored == value.as_str()),
        Filter::Customer(customer) => view.customer == *customer,
        Filter::Priority(priority) => view.priority == *priority,
        Filter::Time {
            field,
            from_ms,
            until_ms,
        } => {
            let time = match field {
                TimeField::Started => Some(view.started_at_ms),
                TimeField::Updated => Some(view.updated_at_ms),
                TimeField::Closed => closed_at_ms(view),
            };
            time.is_some_and(|at_ms| (from_ms.unwrap_or(0)..until_ms.unwrap_or(u64::MAX)).contains(&at_ms))
        }
    }
}

/// Returns the value by which the conversation's document would be sorted in a query without text.
pub(super) fn sort_value(key: SortKey, view: &Listed) -> u64 {
    match key {
        SortKey::Started => view.started_at_ms,
        SortKey::Updated => view.updated_at_ms,
        SortKey::Closed => closed_at_ms(view).unwrap_or(0),
        SortKey::Priority => view.priority.into(),
        SortKey::SlaDue => view
            .sla
            .as_ref()
            .and_then(|sla| sla.due_ms())
            .unwrap_or(search::NO_DEADLINE_MS),
        SortKey::Relevance => 0,
        SortKey::Activity => closed_at_ms(view).unwrap_or(view.active_at_ms),
        // Unlike the length of the wait, its start does not change with time.
        SortKey::Waiting => view
            .waiting_since_ms
            .map_or(0, |since_ms| search::NO_DEADLINE_MS.saturating_sub(since_ms)),
    }
}
