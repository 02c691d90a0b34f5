//! Matches the index's filters against the conversations in memory, which include all unresolved ones.
//!
//! A scan never waits for the index, works while it is down, and costs the same however long the history is.

use routing::event::ConversationView;
use routing::helpdesk::ConversationStatus;
use routing::ids::{AgentId, ConversationId};
use runtime::error::EngineError;
use search::{Filter, SortKey, TimeField};

use super::documents::{closed_at_ms, value_text};
use super::{conditions, properties};
use crate::query::{AssigneeFilter, Replica, SearchCriteria, involved_agents};

/// The number of conversations in memory above which the index is used instead.
const SCAN_MAX: u32 = 5_000;
/// The number of conversations that are copied at a time while the state is locked.
pub(super) const CHUNK: usize = 128;

/// Returns the agent whose current conversations include all matches, if there is one.
pub(super) fn only_agent(criteria: &SearchCriteria) -> Option<AgentId> {
    let is_active =
        |status: &ConversationStatus| matches!(status, ConversationStatus::Open | ConversationStatus::Pending);
    criteria.agent.or(match criteria.assignee {
        Some(AssigneeFilter::Agent(agent))
            if !criteria.statuses.is_empty() && criteria.statuses.iter().all(is_active) =>
        {
            Some(agent)
        }
        _ => None,
    })
}

/// Calls `visit` with the current conversations of `agent`, or with all in memory if it is `None`. Returns `false`,
/// without any call, if there are too many of the latter.
pub(super) fn scan(
    replica: &Replica<'_>,
    agent: Option<AgentId>,
    mut visit: impl FnMut(&ConversationView),
) -> Result<bool, EngineError> {
    if let Some(agent) = agent {
        let ids: Vec<ConversationId> = replica.with_tenant(|tenant| tenant.conversations_of_agent(agent).collect())?;
        for chunk in ids.chunks(CHUNK) {
            let views: Vec<_> =
                replica.with_tenant(|tenant| chunk.iter().filter_map(|id| tenant.conversation(*id)).collect())?;
            views.iter().for_each(&mut visit);
        }
        return Ok(true);
    }
    let counts = replica.with_tenant(routing::state::Tenant::counts)?;
    let active = counts.waiting + counts.offered + counts.assigned + counts.paused;
    if active + counts.scheduled + counts.wrap_up + counts.closed > SCAN_MAX {
        return Ok(false);
    }
    let mut after = None;
    loop {
        let views: Vec<_> = replica.with_tenant(|tenant| tenant.conversations(after).take(CHUNK).collect())?;
        views.iter().for_each(&mut visit);
        if views.len() < CHUNK {
            return Ok(true);
        }
        after = views.last().map(|view| view.conversation);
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
pub(super) fn sort_value(key: SortKey, view: &ConversationView) -> u64 {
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
    }
}
