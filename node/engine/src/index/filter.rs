//! Translates criteria and permissions into the index's filters.

use policy::resources::{Team, id_of};
use protocol::access::QueueScope;
use routing::event::Phase;
use routing::ids::CustomerId;
use runtime::error::EngineError;
use search::{Filter, TimeField};

use super::documents::DISPOSITION;
use crate::query::{self, AssigneeFilter, Replica, Search, SearchContacts, SearchScope};

fn any<T>(values: impl IntoIterator<Item = T>, filter: impl Fn(T) -> Filter) -> Filter {
    Filter::Or(values.into_iter().map(filter).collect())
}

fn in_queues(queues: &QueueScope) -> Filter {
    match queues {
        QueueScope::All => Filter::All,
        QueueScope::Only(queues) => any(queues.iter().copied(), Filter::Queue),
    }
}

fn field((name, value): &(String, String)) -> Filter {
    Filter::Field {
        name: name.clone(),
        value: value.clone(),
    }
}

/// Returns the filter for the conversations in a scope.
fn readable(scope: &SearchScope) -> Filter {
    let closed = || Filter::Status(Phase::Closed);
    let served = any(scope.customers.iter().cloned(), Filter::Customer);
    let mut reasons = vec![
        Filter::And(vec![closed(), served, in_queues(&scope.queues)]),
        Filter::And(vec![
            any([Phase::Waiting, Phase::Scheduled], Filter::Status),
            any(scope.own_queues.iter().copied(), Filter::Queue),
        ]),
    ];
    if let Some(agent) = scope.agent {
        reasons.push(Filter::Involved(agent));
        reasons.push(Filter::And(vec![closed(), Filter::Assignee(agent)]));
    }
    if scope.reads_queues {
        reasons.push(in_queues(&scope.queues));
    }
    Filter::Or(reasons)
}

/// Returns the filter for the conversations in a team's queues or assigned to its members.
fn of_team(replica: &Replica<'_>, name: &str) -> Result<Filter, EngineError> {
    let stored = replica.query(query::Resource {
        id: id_of::<Team>(name),
        version: None,
    })?;
    let Some(body) = stored.and_then(|version| version.body) else {
        return Err(EngineError::InvalidSearch(format!("team `{name}` was not found")));
    };
    let team: Team = serde_json::from_str(&body).map_err(|error| EngineError::Internal(error.to_string()))?;
    let mut reasons: Vec<Filter> = replica.with_tenant(|tenant| {
        let agents = tenant.agents();
        let members = agents.filter(|agent| agent.settings.teams.iter().any(|team| team == name));
        members.map(|member| Filter::Assignee(member.agent)).collect()
    })?;
    reasons.extend(team.queues.into_iter().flatten().map(Filter::Queue));
    Ok(Filter::Or(reasons))
}

/// Returns the filter for a contact's conversations. Merges are resolved here, so they change no conversation's
/// document.
fn of_contact(replica: &Replica<'_>, customer: &CustomerId) -> Result<Filter, EngineError> {
    let mut ids = vec![customer.clone()];
    if let Some(profile) = replica.query(query::Contact(customer.clone()))? {
        ids.push(profile.customer);
        ids.extend(profile.others);
    }
    Ok(any(ids, Filter::Customer))
}

/// Returns the filter of a conversation search, including the caller's permissions.
pub(super) fn conversations(replica: &Replica<'_>, request: &Search) -> Result<Filter, EngineError> {
    let criteria = &request.criteria;
    let mut all: Vec<Filter> = request.scope.iter().map(readable).collect();
    if !criteria.phases.is_empty() {
        all.push(any(criteria.phases.iter().copied(), Filter::Status));
    }
    all.extend(criteria.assignee.map(|assignee| match assignee {
        AssigneeFilter::Nobody => Filter::Not(Box::new(Filter::HasAssignee)),
        AssigneeFilter::Agent(agent) => Filter::Assignee(agent),
    }));
    all.extend(criteria.queue.map(Filter::Queue));
    all.extend(criteria.channel.clone().map(Filter::Channel));
    all.extend(criteria.tags.iter().cloned().map(Filter::Tag));
    all.extend(criteria.fields.iter().map(field));
    all.extend(criteria.disposition.clone().map(|value| Filter::Property {
        name: DISPOSITION.to_owned(),
        value,
    }));
    if let Some(team) = &criteria.team {
        all.push(of_team(replica, team)?);
    }
    if let Some(customer) = &criteria.customer {
        all.push(of_contact(replica, customer)?);
    }
    for (field, bounds) in [
        (TimeField::Started, criteria.started),
        (TimeField::Updated, criteria.updated),
        (TimeField::Closed, criteria.closed),
    ] {
        all.extend(bounds.is_set().then_some(Filter::Time {
            field,
            from_ms: bounds.from_ms,
            until_ms: bounds.until_ms,
        }));
    }
    Ok(Filter::And(all))
}

/// Returns the filter of a contact search, including the caller's permissions.
pub(super) fn contacts(request: &SearchContacts) -> Filter {
    let visible = request.scope.iter().map(|scope| {
        let served = any(scope.customers.iter().cloned(), Filter::Customer);
        Filter::Or(vec![
            served,
            in_queues(&scope.queues),
            any(scope.agent, Filter::Involved),
        ])
    });
    Filter::And(visible.chain(request.fields.iter().map(field)).collect())
}
