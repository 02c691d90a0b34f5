//! Lists and counts of the conversations in memory, which include all unresolved ones. Neither scans the tenant.
//!
//! Each replica keeps a table of these conversations, and updates it from the tenant's change log before every read.
//! A filter that names an agent, a customer or a number is applied to only their conversations, and so is any filter
//! for a caller who may read few. For the rest there are **selections**: the sorted matches of a filter, maintained
//! incrementally like a materialized view. A selection is split by [`Audience`], so callers with different permissions
//! share it, and add only the conversations in which they are involved.
//!
//! A table exists only while it is read. It never waits for the index, and works while that is down.

mod activity;
mod selections;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Unbounded};
use std::sync::Arc;
use std::time::{Duration, Instant};

use foldhash::HashMap;
use parking_lot::Mutex;
use routing::event::ConversationView;
use routing::ids::{AgentId, ConversationId, TenantId};
use routing::platform::keys::CustomerNumber;
use routing::state::{Change, ChangeCursor, Tenant};
use runtime::error::EngineError;
use runtime::metrics;
use search::{Direction, Filter, Query, SortKey};

use self::activity::ActivityLog;
pub(super) use self::selections::Member;
use self::selections::Selections;
use super::memory::{self, CHUNK, Listed};
use super::properties;
use super::source::ReplicaSource;
use crate::query::{
    ActivityPosition, ActivityReport, Audience, FairLimit, Replica, SearchCriteria, SearchScope, involved_agents,
};
use crate::store::provided_details::provided_in;

/// How long a table or a selection is kept after its last use.
const IDLE_MAX: Duration = Duration::from_secs(120);
/// The number of readable conversations up to which applying a filter to each costs less than keeping a selection.
const FEW: usize = 64;
/// The most agents in a filter whose conversations are matched apart from its selection. A team has more.
const AGENTS_APART_MAX: usize = 8;
/// The number of reads that have a thread at once, on a node and for one tenant. They take turns at their table.
const READS_MAX: (usize, usize) = (32, 4);
/// The most changed contacts that wait for a report. With more, the next report says that anything may have changed.
const CONTACTS_MAX: usize = 4_096;

/// The conversations that a list or count consists of.
#[derive(Clone, Copy)]
pub(super) struct Wanted<'a> {
    /// The conditions, without the caller's permissions.
    pub filter: &'a Filter,
    /// An agent who must currently have a role in the conversation.
    pub agent: Option<AgentId>,
    /// The conversations that the caller may read, or `None` for all.
    pub scope: Option<&'a SearchScope>,
}

/// The tables of this node's tenants. Clones share them.
#[derive(Clone)]
pub(super) struct Lists {
    tables: Arc<Mutex<BTreeMap<TenantId, TableInUse>>>,
    reads: Arc<FairLimit>,
}

impl Default for Lists {
    fn default() -> Self {
        Self {
            tables: Arc::default(),
            reads: Arc::new(FairLimit::new(READS_MAX)),
        }
    }
}

/// A table and the time of its last use.
type TableInUse = (Arc<Mutex<Table>>, Instant);

impl Lists {
    /// Calls `read` on a blocking thread once it is the tenant's turn, so that one tenant cannot take all threads.
    pub(super) async fn in_turn<T: Send + 'static>(
        &self,
        source: &impl ReplicaSource,
        tenant: TenantId,
        read: impl FnOnce(&Replica<'_>, &Self) -> Result<T, EngineError> + Send + 'static,
    ) -> Result<T, EngineError> {
        let (permits, lists) = (self.reads.acquire(tenant).await?, self.clone());
        let read = source.read(tenant, move |replica| {
            // The permits stay with the thread, which runs on if the caller goes away.
            let _permits = permits;
            read(replica, &lists)
        });
        read.await
    }

    /// Calls `read` with a table that reflects everything that the replica has applied. It can block.
    pub(super) fn read<T>(
        &self,
        replica: &Replica<'_>,
        read: impl FnOnce(&mut Table) -> Result<T, EngineError>,
    ) -> Result<T, EngineError> {
        let table = {
            let mut tables = self.tables.lock();
            let (table, used) = tables
                .entry(replica.tenant_id())
                .or_insert_with(|| (Arc::default(), Instant::now()));
            *used = Instant::now();
            Arc::clone(table)
        };
        let mut table = table.lock();
        table.catch_up(replica)?;
        read(&mut table)
    }

    /// Returns a filter with the same matches that the index can apply. It lists them if only memory knows them.
    pub(super) fn for_index(
        &self,
        replica: &Replica<'_>,
        criteria: &SearchCriteria,
        filter: Filter,
        scope: Option<&SearchScope>,
    ) -> Result<Filter, EngineError> {
        if !criteria.requires_unread() {
            return Ok(filter);
        }
        let wanted = Wanted {
            filter: &filter,
            agent: criteria.agent,
            scope,
        };
        self.read(replica, |table| {
            let matches = table.find(replica, wanted, SortKey::Updated)?;
            let shared = matches.shared.iter().flat_map(|members| members.iter());
            let all = shared.filter(|member| !matches.overruled.contains(*member));
            Ok(Filter::Or(
                all.chain(&matches.own).map(|(_, id)| Filter::Id(*id)).collect(),
            ))
        })
    }

    /// Returns whose conversations have changed since `after`. It reads contacts without the table's lock, so that no
    /// list waits for the row store.
    pub(super) fn activity(
        &self,
        replica: &Replica<'_>,
        after: Option<ActivityPosition>,
    ) -> Result<ActivityReport, EngineError> {
        let lookup = self.read(replica, |table| Ok(Arc::clone(&table.lookup)))?;
        let _turn = lookup.lock();
        let contacts = self.read(replica, |table| Ok(std::mem::take(&mut table.contacts)))?;
        let found = conversations_of(replica, &contacts);
        self.read(replica, |table| {
            if found.is_err() {
                for (number, is_edited) in contacts {
                    table.note_contact(number, is_edited);
                }
            }
            let (ids, has_company) = found?;
            for id in ids {
                match table.views.get(&id) {
                    Some(view) => table.activity.row(view),
                    None => table.activity.history(),
                }
            }
            // A company has no conversations, but its domains decide whose conversations are listed under it.
            if has_company {
                table.activity.history();
            }
            Ok(table.activity.since(after))
        })
    }

    /// Drops the tables and selections that are no longer used. A table keeps erased data until it is read or dropped.
    pub(super) fn expire(&self) {
        let mut tables = self.tables.lock();
        tables.retain(|_, (_, used)| used.elapsed() < IDLE_MAX);
        for mut table in tables.values().filter_map(|(table, _)| table.try_lock()) {
            table.selections.expire(IDLE_MAX);
        }
    }
}

/// Returns the conversations in memory of all merged IDs of these contacts, and whether one of them is a company. For
/// an edited contact, it also returns an evicted conversation if there is one.
fn conversations_of(
    replica: &Replica<'_>,
    contacts: &BTreeMap<CustomerNumber, bool>,
) -> Result<(Vec<ConversationId>, bool), EngineError> {
    if !contacts.is_empty() {
        // The state has applied the change, but contacts are read from rows.
        replica.wait_for_applied_rows()?;
    }
    let (mut ids, mut has_company) = (Vec::new(), false);
    for (&number, &is_edited) in contacts {
        let Some(customer) = replica.customer_with_number(number)? else {
            continue;
        };
        has_company |= customer.is_company();
        let customers = replica.merged_customers(&customer)?;
        let in_memory: Vec<ConversationId> = replica.with_tenant(|tenant| {
            let all = customers.iter().flat_map(|one| tenant.conversations_of_customer(one));
            all.collect()
        })?;
        if is_edited {
            ids.extend(replica.latest_conversations(&customers, in_memory.len() + 1)?);
        }
        ids.extend(in_memory);
    }
    Ok((ids, has_company))
}

/// A copy of one tenant's conversations that are in memory.
#[derive(Default)]
pub(super) struct Table {
    /// The changes that the table reflects, or `None` if it must be built.
    cursor: Option<ChangeCursor>,
    views: HashMap<ConversationId, Box<Listed>>,
    by_agent: BTreeSet<(AgentId, ConversationId)>,
    by_audience: BTreeMap<Audience, BTreeSet<ConversationId>>,
    selections: Selections,
    activity: ActivityLog,
    /// The changed contacts that `activity` lacks, and whether each was edited and not only named in a conversation.
    contacts: BTreeMap<CustomerNumber, bool>,
    /// Held while `contacts` are looked up, so that a concurrent report does not leave them out.
    lookup: Arc<Mutex<()>>,
}

/// The matches of a [`Wanted`].
#[derive(Default)]
struct Matches<'a> {
    /// The readable parts of a selection.
    shared: Vec<&'a BTreeSet<Member>>,
    /// The members of `shared` that do not count, because `own` decides on them.
    overruled: BTreeSet<Member>,
    own: Vec<Member>,
}

impl Matches<'_> {
    fn len(&self) -> u64 {
        let shared: usize = self.shared.iter().map(|members| members.len()).sum();
        (shared - self.overruled.len() + self.own.len()) as u64
    }
}

/// Returns the filter that `filter` amounts to for conversations in which none of the agents that it names is involved,
/// and adds those to `agents`.
fn without_agents(filter: &Filter, agents: &mut BTreeSet<AgentId>) -> Filter {
    let mut each = |parts: &[Filter]| parts.iter().map(|part| without_agents(part, agents)).collect();
    match filter {
        Filter::And(all) => Filter::And(each(all)),
        Filter::Or(any) => Filter::Or(each(any)),
        Filter::Not(excluded) => Filter::Not(Box::new(without_agents(excluded, agents))),
        Filter::Assignee(agent) | Filter::Involved(agent) => {
            agents.insert(*agent);
            Filter::Or(Vec::new())
        }
        other => other.clone(),
    }
}

impl Table {
    fn catch_up(&mut self, replica: &Replica<'_>) -> Result<(), EngineError> {
        // After an error, the table is built again.
        let cursor = self.cursor.take();
        let (changes, end) = replica.with_tenant(|tenant| {
            let changes = cursor.as_ref().and_then(|cursor| tenant.changes().since(cursor));
            (changes.map(Vec::from_iter), tenant.changes().end())
        })?;
        // Both read conversations that are newer than `end`. The next call reads them again, which changes nothing.
        match changes {
            Some(changes) => self.apply(replica, changes)?,
            None => self.rebuild(replica)?,
        }
        self.cursor = Some(end);
        Ok(())
    }

    fn rebuild(&mut self, replica: &Replica<'_>) -> Result<(), EngineError> {
        metrics::inbox::scanned("table");
        *self = Self::default();
        let mut after = None;
        loop {
            let views: Vec<_> = replica.with_tenant(|tenant| {
                let chunk = tenant.conversations(after).take(CHUNK);
                chunk.map(|view| Listed::new(tenant, view)).collect()
            })?;
            let Some(last) = views.last() else { return Ok(()) };
            after = Some(last.conversation);
            for view in views {
                self.link(&view);
                self.views.insert(view.conversation, Box::new(view));
            }
        }
    }

    fn apply(&mut self, replica: &Replica<'_>, mut changes: Vec<Change>) -> Result<(), EngineError> {
        changes.sort_unstable();
        changes.dedup();
        let mut changed = Vec::new();
        for change in changes {
            match change {
                Change::Conversation(id) => changed.push(id),
                Change::Contact(number) => self.note_contact(number, true),
                Change::FeedbackOn(id) | Change::RecordOf(id) => {
                    self.views.get(&id).into_iter().for_each(|view| self.activity.row(view));
                }
                Change::ViewsOf(agent) => self.activity.views_of(agent),
                Change::History => self.activity.history(),
            }
        }
        for ids in changed.chunks(CHUNK) {
            let views: Vec<_> = replica.with_tenant(|tenant| {
                let listed = |id: &ConversationId| Some(Listed::new(tenant, tenant.conversation(*id)?));
                ids.iter().map(listed).collect()
            })?;
            for (id, view) in ids.iter().zip(views) {
                if let Some(view) = view.as_ref().filter(|view| self.provides_details(view)) {
                    self.note_contact(replica.contact_key(&view.customer), false);
                }
                self.replace(*id, view);
            }
        }
        Ok(())
    }

    /// Returns whether this version of a conversation gives its contact another name or address than the table's does.
    fn provides_details(&self, after: &ConversationView) -> bool {
        match self.views.get(&after.conversation) {
            Some(before) => before.attributes != after.attributes && provided_in(before) != provided_in(after),
            None => !provided_in(after).is_empty(),
        }
    }

    /// Remembers a change of a contact for the next report.
    fn note_contact(&mut self, number: CustomerNumber, is_edited: bool) {
        if self.contacts.len() >= CONTACTS_MAX {
            self.contacts.clear();
            self.activity = ActivityLog::default();
        }
        *self.contacts.entry(number).or_default() |= is_edited;
    }

    fn replace(&mut self, id: ConversationId, after: Option<Listed>) {
        let before = self.views.remove(&id);
        match (before.as_deref(), &after) {
            (Some(before), Some(after)) if memory::differs_only_by_messages(before, after) => {
                self.selections.reorder(before, after);
                self.activity.messages(before, after);
            }
            (before, after) => {
                before.into_iter().for_each(|view| self.unlink(view));
                after.iter().for_each(|view| self.link(view));
                self.selections.replace(before, after.as_ref());
                self.activity.membership(before.map(|view| &**view), after.as_deref());
            }
        }
        self.views.extend(after.map(|view| (id, Box::new(view))));
    }

    fn link(&mut self, view: &ConversationView) {
        let id = view.conversation;
        self.by_agent.extend(involved_agents(view).map(|agent| (agent, id)));
        self.by_audience.entry(Audience::of(view)).or_default().insert(id);
    }

    fn unlink(&mut self, view: &ConversationView) {
        let id = view.conversation;
        for agent in involved_agents(view) {
            self.by_agent.remove(&(agent, id));
        }
        if let Some(ids) = self.by_audience.get_mut(&Audience::of(view)) {
            ids.remove(&id);
        }
    }

    fn of_agent(&self, agent: AgentId) -> impl Iterator<Item = ConversationId> {
        let range = (agent, ConversationId(0))..=(agent, ConversationId(u128::MAX));
        self.by_agent.range(range).map(|(_, id)| *id)
    }

    /// Returns conversations that include all matches of `filter`, if it names their agents, customers, IDs or numbers.
    fn named_by(&self, tenant: &Tenant, filter: &Filter) -> Option<Vec<ConversationId>> {
        match filter {
            Filter::And(all) => all.iter().find_map(|one| self.named_by(tenant, one)),
            Filter::Or(any) => {
                let parts: Option<Vec<_>> = any.iter().map(|one| self.named_by(tenant, one)).collect();
                Some(parts?.concat())
            }
            Filter::Assignee(agent) | Filter::Involved(agent) => Some(self.of_agent(*agent).collect()),
            Filter::Id(id) => Some(vec![*id]),
            Filter::Customer(customer) => Some(tenant.conversations_of_customer(customer).collect()),
            Filter::Property { name, value } if name == properties::MENTIONED => {
                Some(self.of_agent(value.parse().ok()?).collect())
            }
            Filter::Property { name, value } if name == properties::NUMBER => {
                Some(tenant.conversations_with_number(value.parse().ok()?).collect())
            }
            _ => None,
        }
    }

    /// Applies the filter and the permissions to each of `ids`.
    fn matching(&self, mut ids: Vec<ConversationId>, wanted: Wanted<'_>, key: SortKey) -> Vec<Member> {
        ids.sort_unstable();
        ids.dedup();
        let views = ids.iter().filter_map(|id| self.views.get(id));
        views
            .filter(|view| wanted.scope.is_none_or(|scope| scope.includes(view)))
            .filter(|view| memory::matches(wanted.filter, view))
            .map(|view| (memory::sort_value(key, view), view.conversation))
            .collect()
    }

    /// Finds the matches. Unless the filter names them, it must exclude closed conversations.
    fn find(&mut self, replica: &Replica<'_>, wanted: Wanted<'_>, key: SortKey) -> Result<Matches<'_>, EngineError> {
        let named = replica.with_tenant(|tenant| match wanted.agent {
            Some(agent) => Some(tenant.conversations_of_agent(agent).collect()),
            None => self.named_by(tenant, wanted.filter),
        })?;
        let is_readable = |audience: &Audience| audience.is_in(wanted.scope);
        let readable = || self.by_audience.iter().filter(|(audience, _)| is_readable(audience));
        let caller = wanted.scope.and_then(|scope| scope.agent);
        let few = || {
            let own = caller.into_iter().flat_map(|agent| self.of_agent(agent));
            let is_few = readable().map(|(_, ids)| ids.len()).sum::<usize>() <= FEW;
            is_few.then(|| own.chain(readable().flat_map(|(_, ids)| ids).copied()).collect())
        };
        if let Some(ids) = named.or_else(few) {
            let own = self.matching(ids, wanted, key);
            return Ok(Matches {
                own,
                ..Matches::default()
            });
        }
        // A shared view with `me` in its conditions is then one selection, instead of one per agent.
        let mut agents = BTreeSet::new();
        let mut filter = without_agents(wanted.filter, &mut agents);
        if agents.len() > AGENTS_APART_MAX {
            (filter, agents) = (wanted.filter.clone(), BTreeSet::new());
        }
        let apart = agents.into_iter().chain(caller).flat_map(|agent| self.of_agent(agent));
        let apart: Vec<_> = apart.collect();
        let own = self.matching(apart.clone(), wanted, key);
        let selection = self
            .selections
            .get(filter, key, self.views.values().map(|view| &**view));
        let overruled = apart.iter().filter_map(|id| {
            let view = self.views.get(id)?;
            let (audience, member) = (Audience::of(view), (memory::sort_value(key, view), *id));
            (is_readable(&audience) && selection.get(&audience)?.contains(&member)).then_some(member)
        });
        let shared = selection.iter().filter(|(audience, _)| is_readable(audience));
        Ok(Matches {
            shared: shared.map(|(_, members)| members).collect(),
            overruled: overruled.collect(),
            own,
        })
    }

    /// Returns the number of matches.
    pub(super) fn count(&mut self, replica: &Replica<'_>, wanted: Wanted<'_>) -> Result<u64, EngineError> {
        // The built-in views have this order, so their lists use the same selections.
        Ok(self.find(replica, wanted, SortKey::Activity)?.len())
    }

    /// Returns matches in any order, among them those of the query's page and the next one, and the number of all
    /// matches. Only the order, cursor and limit of `query` are used.
    pub(super) fn candidates(
        &mut self,
        replica: &Replica<'_>,
        wanted: Wanted<'_>,
        query: &Query,
    ) -> Result<(Vec<Member>, u64), EngineError> {
        let after = search::cursor_position(query).map_err(|error| EngineError::InvalidSearch(error.to_string()))?;
        let (after, limit) = (after.map_or(Unbounded, Excluded), query.limit + 1);
        let matches = self.find(replica, wanted, query.sort.key)?;
        let (total, mut candidates) = (matches.len(), matches.own);
        let counts = |member: &&Member| !matches.overruled.contains(member);
        for members in matches.shared {
            match query.sort.direction {
                Direction::Ascending => candidates.extend(members.range((after, Unbounded)).filter(counts).take(limit)),
                Direction::Descending => {
                    candidates.extend(members.range((Unbounded, after)).rev().filter(counts).take(limit));
                }
            }
        }
        Ok((candidates, total))
    }
}
