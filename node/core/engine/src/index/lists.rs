//! Finds a page of the conversations that are not closed, from the state's own indexes.
//!
//! The state groups them by the values that the built-in views filter by, and orders each group by start time. Most
//! filters therefore accept or reject whole groups, and a page in that order reads only the first of each group. Other
//! conditions and orders read every conversation in the groups that remain.

use std::collections::BTreeSet;
use std::ops::Bound::{Excluded, Unbounded};

use routing::event::{ConversationView, Phase};
use routing::ids::ConversationId;
use routing::state::{OpenGroup, OpenMembers, Tenant};
use runtime::error::EngineError;
use search::{Direction, Filter, Query, SortKey};

use super::memory::{self, CHUNK};
use super::properties::{self, NUMBER};
use crate::query::{Replica, SearchCriteria};

/// A sort value and an ID.
type Key = (u64, ConversationId);

/// The first matches after a cursor.
pub(super) struct Ranking {
    /// One more than a page, to tell whether another follows.
    pub first: BTreeSet<Key>,
    /// The number of matches on all pages. Unless the query counts, it is only a lower bound.
    pub total: u64,
    size: usize,
    after: Option<Key>,
    direction: Direction,
}

impl Ranking {
    fn precedes(&self, left: Key, right: Key) -> bool {
        match self.direction {
            Direction::Ascending => left < right,
            Direction::Descending => left > right,
        }
    }

    fn last(&self) -> Option<Key> {
        match self.direction {
            Direction::Ascending => self.first.last().copied(),
            Direction::Descending => self.first.first().copied(),
        }
    }

    fn is_past_page(&self, key: Key) -> bool {
        self.first.len() >= self.size && self.last().is_some_and(|last| self.precedes(last, key))
    }

    fn add(&mut self, key: Key) {
        self.total += 1;
        if self.after.is_none_or(|after| self.precedes(after, key)) && !self.is_past_page(key) {
            self.first.insert(key);
            if let Some(last) = self.last().filter(|_| self.first.len() > self.size) {
                self.first.remove(&last);
            }
        }
    }

    fn add_if_matching(&mut self, query: &Query, view: &ConversationView) {
        if memory::matches(&query.filter, view) {
            self.add((memory::sort_value(query.sort.key, view), view.conversation));
        }
    }
}

/// Returns the matches of a query without text among the conversations that are not closed. A lookup by number also
/// finds a closed one that is in memory.
pub(super) fn find(replica: &Replica<'_>, criteria: &SearchCriteria, query: &Query) -> Result<Ranking, EngineError> {
    let mut ranking = Ranking {
        first: BTreeSet::new(),
        total: 0,
        size: query.limit + 1,
        after: search::cursor_position(query).map_err(|error| EngineError::InvalidSearch(error.to_string()))?,
        direction: query.sort.direction,
    };
    if let Some(agent) = memory::only_agent(criteria) {
        memory::scan(replica, Some(agent), |view| ranking.add_if_matching(query, view))?;
        return Ok(ranking);
    }
    // One lock covers all groups, so that a conversation that moves between two is neither missed nor counted twice.
    let undecided = replica.with_tenant(|tenant| walk_groups(tenant, query, &mut ranking))?;
    for chunk in undecided.chunks(CHUNK) {
        let views: Vec<_> =
            replica.with_tenant(|tenant| chunk.iter().filter_map(|id| tenant.conversation(*id)).collect())?;
        let listed = views
            .iter()
            .filter(|view| view.phase != Phase::Closed || criteria.number.is_some());
        listed.for_each(|view| ranking.add_if_matching(query, view));
    }
    Ok(ranking)
}

/// Ranks the conversations that can be decided at once, and returns the others.
fn walk_groups(tenant: &Tenant, query: &Query, ranking: &mut Ranking) -> Vec<ConversationId> {
    let named = named_conversations(tenant, &query.filter);
    let mut undecided = Vec::from_iter(named.iter().copied());
    let is_in_order = query.sort.key == SortKey::Started;
    let stops_early = is_in_order && !query.count;
    // A filter that many conversations match fills the page within these views, which limit how long `apply` waits.
    let mut views_left = 4 * CHUNK;
    for (group, members) in tenant.open_groups() {
        let verdict = decide(&query.filter, group);
        if verdict == Some(false) {
            continue;
        }
        for &key in ordered(members, ranking.direction, ranking.after.filter(|_| stops_early)) {
            if stops_early && ranking.is_past_page(key) {
                break;
            } else if named.contains(&key.1) {
                continue;
            } else if is_in_order && verdict == Some(true) {
                ranking.add(key);
            } else if let Some(view) = (stops_early && views_left > 0)
                .then(|| tenant.conversation(key.1))
                .flatten()
            {
                views_left -= 1;
                ranking.add_if_matching(query, &view);
            } else {
                undecided.push(key.1);
            }
        }
    }
    undecided
}

fn ordered(members: &OpenMembers, direction: Direction, after: Option<Key>) -> Box<dyn Iterator<Item = &Key> + '_> {
    let after = after.map_or(Unbounded, Excluded);
    match direction {
        Direction::Ascending => Box::new(members.range((after, Unbounded))),
        Direction::Descending => Box::new(members.range((Unbounded, after)).rev()),
    }
}

/// Returns the conversations in memory that any part of the filter names by ID, number, customer or agent.
pub(super) fn named_conversations(tenant: &Tenant, filter: &Filter) -> BTreeSet<ConversationId> {
    let (mut named, mut parts) = (BTreeSet::new(), vec![filter]);
    while let Some(part) = parts.pop() {
        match part {
            Filter::And(inner) | Filter::Or(inner) => parts.extend(inner),
            Filter::Not(inner) => parts.push(inner),
            Filter::Id(id) => named.extend([*id]),
            Filter::Customer(customer) => named.extend(tenant.conversations_of_customer(customer)),
            Filter::Assignee(agent) | Filter::Involved(agent) => named.extend(tenant.conversations_of_agent(*agent)),
            Filter::Property { name, value } if name == NUMBER => {
                let numbers = value.parse().into_iter();
                named.extend(numbers.flat_map(|number| tenant.conversations_with_number(number)));
            }
            _ => {}
        }
    }
    named
}

/// Returns whether a group's conversations match, apart from [`named_conversations`], or `None` if that depends.
fn decide(filter: &Filter, group: &OpenGroup) -> Option<bool> {
    let combine = |parts: &[Filter], decisive: bool| {
        let mut verdict = Some(!decisive);
        for part in parts {
            match decide(part, group) {
                Some(value) if value == decisive => return Some(decisive),
                Some(_) => {}
                None => verdict = None,
            }
        }
        verdict
    };
    match filter {
        Filter::All => Some(true),
        Filter::And(all) => combine(all, false),
        Filter::Or(any) => combine(any, true),
        Filter::Not(excluded) => decide(excluded, group).map(|value| !value),
        Filter::Id(_) | Filter::Customer(_) => Some(false),
        Filter::Property { name, .. } if name == NUMBER => Some(false),
        Filter::Assignee(_) | Filter::Involved(_) => (!group.has_other_agents).then_some(false),
        Filter::Status(phase) => Some(group.phase == *phase),
        Filter::HasAssignee => Some(group.is_assigned),
        Filter::Queue(queue) => Some(group.queue == Some(*queue)),
        Filter::HasQueue => Some(group.queue.is_some()),
        Filter::Channel(channel) => Some(*group.channel == *channel),
        Filter::Property { name, value } => properties::of_group(group, name, value),
        Filter::Tag(_) | Filter::Field { .. } | Filter::Priority(_) | Filter::Time { .. } => None,
    }
}
