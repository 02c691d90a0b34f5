//! Finds the members whom a notification concerns, without reading all of a tenant's agents for each one.

use std::collections::{BTreeMap, BTreeSet};

use engine::http::caller::author_identity;
use engine::query::AgentRecord;
use engine::service::records::KeyRange;
use engine::watch::settings_version;
use engine::{AppState, query};
use protocol::access::Permission;
use protocol::limits::PAGE_MAX;
use routing::command::Principal;
use routing::ids::{AgentId, QueueId, TenantId};
use routing::state::SettingsVersion;
use routing::view::Presence;
use runtime::problem::Problem;

use crate::preferences::{NotificationEvent, PEOPLE, Person};

/// A set of members who can be notified together.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Group {
    Queue(QueueId),
    Team(String),
    /// The holders of a permission, in one queue or in the whole tenant.
    Holders(Permission, Option<QueueId>),
}

fn memberships(record: &AgentRecord) -> Vec<(QueueId, AgentId)> {
    let queues = record.settings.queues.keys();
    queues.map(|queue| (*queue, record.agent)).collect()
}

/// The tenant's members and their preferences. Each part is read when it is first needed, and again only after a change.
pub(crate) struct Roster<'a> {
    state: &'a AppState,
    tenant: TenantId,
    settings: Option<SettingsVersion>,
    /// The people in order of ID. Their `presence` is not kept current.
    everyone: Option<Vec<AgentRecord>>,
    groups: BTreeMap<Group, Vec<AgentId>>,
    /// The available members of each queue, among `everyone`.
    available: BTreeSet<(QueueId, AgentId)>,
    people_revision: u64,
    /// The version and the value of each record in [`PEOPLE`].
    people: BTreeMap<AgentId, (u64, Person)>,
    waiting_subscribers: BTreeSet<AgentId>,
}

impl<'a> Roster<'a> {
    pub(crate) fn new(state: &'a AppState, tenant: TenantId) -> Self {
        Self {
            state,
            tenant,
            settings: None,
            everyone: None,
            groups: BTreeMap::new(),
            available: BTreeSet::new(),
            people_revision: 0,
            people: BTreeMap::new(),
            waiting_subscribers: BTreeSet::new(),
        }
    }

    /// Starts a step, and drops what has changed since the last one.
    pub(crate) async fn refresh(&mut self) -> Result<(), Problem> {
        let settings = Some(settings_version(&*self.state.backend, self.tenant).await?);
        if std::mem::replace(&mut self.settings, settings) != settings {
            (self.everyone, self.groups, self.available) = Default::default();
        }

        let store = self.state.records(self.tenant);
        let revision = store.revision(PEOPLE).await?;
        if revision == self.people_revision {
            return Ok(());
        }
        let mut known = std::mem::take(&mut self.people);
        for (key, version) in store.keys(PEOPLE, KeyRange::all()).await? {
            let Ok(agent) = key.parse::<AgentId>() else { continue };
            let person = match known.remove(&agent).filter(|(old, _)| *old == version) {
                Some(unchanged) => Some(unchanged),
                None => store.get(PEOPLE, &key).await?.map(|new| (new.version, new.value)),
            };
            self.people.extend(person.map(|person| (agent, person)));
        }
        let subscribers = self.people.iter().filter_map(|(agent, (_, person))| {
            let choice = person.choice(NotificationEvent::Waiting);
            (choice.app || choice.push || choice.email).then_some(*agent)
        });
        (self.waiting_subscribers, self.people_revision) = (subscribers.collect(), revision);
        Ok(())
    }

    /// Returns a member's preferences, or `None` if they have never saved any.
    pub(crate) fn person(&self, agent: AgentId) -> Option<&Person> {
        self.people.get(&agent).map(|(_, person)| person)
    }

    /// Returns the members of `queue` who asked to be notified of every waiting conversation.
    pub(crate) fn waiting_subscribers(&self, queue: QueueId) -> Vec<AgentId> {
        let is_member = |agent: &AgentId| {
            let settings = self.state.backend.agent_settings(self.tenant, *agent);
            settings.is_some_and(|settings| settings.queues.contains_key(&queue))
        };
        self.waiting_subscribers.iter().copied().filter(is_member).collect()
    }

    /// Applies a change of presence from the feed. One that the roster has already read does no harm, because the later
    /// ones follow.
    pub(crate) fn set_presence(&mut self, agent: AgentId, presence: &Presence) {
        let everyone = self.everyone.as_deref().unwrap_or_default();
        let Ok(position) = everyone.binary_search_by_key(&agent, |record| record.agent) else {
            return;
        };
        for membership in memberships(&everyone[position]) {
            match presence {
                Presence::Available => self.available.insert(membership),
                _ => self.available.remove(&membership),
            };
        }
    }

    /// Returns whether a person in `queue` is available. The caller must pass every change to [`Self::set_presence`].
    pub(crate) async fn is_attended(&mut self, queue: QueueId) -> Result<bool, Problem> {
        self.read_everyone().await?;
        let members = (queue, AgentId(0))..=(queue, AgentId(u128::MAX));
        Ok(self.available.range(members).next().is_some())
    }

    /// Returns the members of `group`.
    pub(crate) async fn members(&mut self, group: Group) -> Result<&[AgentId], Problem> {
        if !self.groups.contains_key(&group) {
            self.read_everyone().await?;
            let mut members = Vec::new();
            for record in self.everyone.as_deref().unwrap_or_default() {
                if self.belongs(record, &group).await? {
                    members.push(record.agent);
                }
            }
            self.groups.insert(group.clone(), members);
        }
        Ok(self.groups[&group].as_slice())
    }

    async fn belongs(&self, record: &AgentRecord, group: &Group) -> Result<bool, Problem> {
        let is_in = |queue: &QueueId| record.settings.queues.contains_key(queue);
        Ok(match group {
            Group::Queue(queue) => is_in(queue),
            Group::Team(team) => record.settings.teams.contains(team),
            Group::Holders(_, Some(queue)) if !is_in(queue) => false,
            Group::Holders(permission, _) => {
                let by = Principal::Agent(record.agent);
                let identity = author_identity(&*self.state.backend, self.tenant, &by).await?;
                identity.is_some_and(|identity| identity.has(*permission))
            }
        })
    }

    /// Reads all the people, unless they are known. Bots and disabled members are left out.
    async fn read_everyone(&mut self) -> Result<(), Problem> {
        if self.everyone.is_some() {
            return Ok(());
        }
        let mut all: Vec<AgentRecord> = Vec::new();
        loop {
            let next = query::SearchAgents {
                name: String::new(),
                available: false,
                after: all.last().map(|record| record.agent),
                limit: PAGE_MAX,
            };
            let page = self.state.query(self.tenant, next).await?;
            if page.is_empty() {
                break;
            }
            all.extend(page);
        }
        let metadata = self.state.backend.metadata();
        all.retain(|record| !record.settings.is_bot() && !metadata.is_disabled(self.tenant, record.agent));
        let available = all.iter().filter(|record| record.presence == Presence::Available);
        self.available = available.flat_map(memberships).collect();
        self.everyone = Some(all);
        Ok(())
    }
}
