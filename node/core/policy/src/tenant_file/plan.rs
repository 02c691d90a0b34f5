//! Resolves the names in a tenant file to IDs, producing the configuration to apply.

use std::collections::BTreeMap;

use routing::conditions::Field;
use routing::ids::{AgentId, CalendarId, QueueId};
use routing::settings::resources::ResourceId;
use routing::settings::{
    AgentSettings, Calendar, Classification, ClosingAction, EscalateAction, Policy, QueueSettings, Rule, SlaPolicy,
    WhenClosed,
};
use serde_json::Value;

use super::TenantFile;
use crate::resources::{self, ChannelAccount, Resource};
use crate::schema_reader::{Kind, Names};
use protocol::login::Login;
use protocol::token::TenantKey;

/// The IDs of a tenant's existing queues, agents and calendars.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Existing {
    /// The IDs of existing queues, by name.
    pub queues: BTreeMap<String, QueueId>,
    /// The IDs of existing agents, by name.
    pub agents: BTreeMap<String, AgentId>,
    /// The IDs of existing calendars, by name.
    pub calendars: BTreeMap<String, CalendarId>,
}

/// The contents of a tenant file with all names resolved to IDs.
#[derive(Clone, Debug, PartialEq)]
pub struct Plan {
    /// The tenant's name, from the `[tenant]` table.
    pub name: String,
    /// The routing policy. Before applying it, call [`crate::calendars::prepare`] to precompute its business hours and
    /// the start times of local days.
    pub policy: Policy,
    /// The agents' IDs and settings, in file order.
    pub agents: Vec<(AgentId, AgentSettings)>,
    /// The keys that verify the signatures of the tenant's authentication tokens. They are stored in the cluster
    /// metadata.
    pub keys: Vec<TenantKey>,
    /// The staff sign-in settings, if the file has a `[login]` table.
    pub login: Option<Login>,
    /// The ID and JSON body of each configuration resource.
    pub resources: Vec<(ResourceId, Value)>,
}

impl Plan {
    /// Returns the channel accounts among the resources, in the order of the file.
    pub fn channel_accounts(&self) -> Vec<(String, ChannelAccount)> {
        self.resources_of()
    }

    /// Returns the resources of one kind in the order of the file, each after its name.
    pub fn resources_of<T: Resource>(&self) -> Vec<(String, T)> {
        let all = self.resources.iter().filter(|(id, _)| id.kind == T::KIND);
        all.filter_map(|(id, body)| Some((id.name.clone(), serde_json::from_value(body.clone()).ok()?)))
            .collect()
    }
}

/// An error returned when a policy file names a preferred agent who does not exist. Holds the agent's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("preferred agent {0:?} is not declared in the file and does not exist in the tenant")]
pub struct PlanError(pub String);

/// Resolves the queue, agent and calendar names in a tenant file's resources to IDs.
struct ResourceIds<'a>(&'a TenantFile, Ids<'a>);

impl Names for ResourceIds<'_> {
    fn id(&self, kind: Kind, name: &str) -> Option<Result<String, String>> {
        let Self(file, ids) = self;
        let id = match kind {
            Kind::Queue => {
                let at = file.queues.iter().position(|queue| queue.name == name)?;
                ids.queues[at].to_string()
            }
            Kind::Agent => {
                let at = file.agents.iter().position(|agent| agent.name == name)?;
                ids.agents[at].to_string()
            }
            Kind::Calendar => {
                let at = file.calendars.iter().position(|calendar| calendar.name == name)?;
                ids.calendars[at].to_string()
            }
            Kind::Skill => name.to_owned(),
        };
        Some(Ok(id))
    }
}

#[derive(Clone, Copy)]
struct Ids<'a> {
    queues: &'a [QueueId],
    calendars: &'a [CalendarId],
    agents: &'a [AgentId],
}

/// Returns the ID of the existing object called `name`, also trying its previous name if it was renamed. Generates a
/// new ID if there is no such object.
fn known_or_fresh<Id: Copy>(
    known: &BTreeMap<String, Id>,
    were: &BTreeMap<String, String>,
    name: &str,
    made: fn(u128) -> Id,
) -> Id {
    let before = || known.get(were.get(name)?);
    let known = known.get(name).or_else(before).copied();
    known.unwrap_or_else(|| made(uuid::Uuid::now_v7().as_u128()))
}

/// Returns the old and new name of each existing object that is being renamed.
fn renamed<'a, Id>(
    known: &'a BTreeMap<String, Id>,
    were: &'a BTreeMap<String, String>,
) -> impl Iterator<Item = (&'a String, &'a String)> {
    let is_now = |(new, old): &(&String, &String)| known.contains_key(*old) && !known.contains_key(*new);
    were.iter().filter(is_now).map(|(new, old)| (old, new))
}

impl TenantFile {
    /// Returns the renames that applying this file would perform, as `(kind, old name, new name)`.
    pub fn renames<'a>(&'a self, existing: &'a Existing) -> Vec<(&'static str, &'a str, &'a str)> {
        fn of<'a>(
            kind: &'static str,
            renamed: impl Iterator<Item = (&'a String, &'a String)>,
        ) -> Vec<(&'static str, &'a str, &'a str)> {
            renamed.map(|(old, new)| (kind, old.as_str(), new.as_str())).collect()
        }
        [
            of("queue", renamed(&existing.queues, &self.were.queues)),
            of("agent", renamed(&existing.agents, &self.were.agents)),
            of("calendar", renamed(&existing.calendars, &self.were.calendars)),
        ]
        .concat()
    }

    /// Resolves the file's names to IDs. Objects in `existing` keep their IDs, and new objects get a UUIDv7.
    ///
    /// # Errors
    /// Returns an error if the file prefers an agent who is neither declared in it nor in `existing`.
    pub fn plan(&self, existing: &Existing) -> Result<Plan, PlanError> {
        let queues = self.queues.iter();
        let queues: Vec<QueueId> = queues
            .map(|queue| known_or_fresh(&existing.queues, &self.were.queues, &queue.name, QueueId))
            .collect();
        let calendars = self.calendars.iter();
        let calendars: Vec<CalendarId> = calendars
            .map(|calendar| known_or_fresh(&existing.calendars, &self.were.calendars, &calendar.name, CalendarId))
            .collect();
        let agents = self.agents.iter();
        let mut agents: Vec<AgentId> = agents
            .map(|agent| known_or_fresh(&existing.agents, &self.were.agents, &agent.name, AgentId))
            .collect();
        for name in &self.agents_elsewhere {
            agents.push(*existing.agents.get(name).ok_or_else(|| PlanError(name.clone()))?);
        }
        Ok(self.with_ids(Ids {
            queues: &queues,
            calendars: &calendars,
            agents: &agents,
        }))
    }

    /// Resolves the file's names to placeholder IDs, which are 1-based positions in the file. Use this to lint or
    /// inspect the file without a cluster.
    pub fn standalone_plan(&self) -> Plan {
        fn positions<Id>(count: usize, made: fn(u128) -> Id) -> Vec<Id> {
            (1..=count as u128).map(made).collect()
        }
        self.with_ids(Ids {
            queues: &positions(self.queues.len(), QueueId),
            calendars: &positions(self.calendars.len(), CalendarId),
            agents: &positions(self.agents.len() + self.agents_elsewhere.len(), AgentId),
        })
    }

    fn with_ids(&self, ids: Ids<'_>) -> Plan {
        let calendar = |settings: &_| Calendar {
            settings: Clone::clone(settings),
            ..Calendar::default()
        };
        let part = |(weight, part): &(u32, Classification)| (*weight, ids.classification(part));
        let rule = |rule: &Rule| Rule {
            parts: rule.parts.iter().map(part).collect(),
            ..rule.clone()
        };
        let agent = |agent: &AgentSettings| AgentSettings {
            queues: agent
                .queues
                .iter()
                .map(|(queue, how)| (ids.queue(*queue), *how))
                .collect(),
            ..agent.clone()
        };
        Plan {
            name: self.name.clone(),
            policy: Policy {
                skills: self.skills.iter().cloned().collect(),
                queues: ids
                    .queues
                    .iter()
                    .copied()
                    .zip(self.queues.iter().map(|queue| ids.settings(queue)))
                    .collect(),
                rules: self.rules.iter().map(rule).collect(),
                fallback: self.fallback.as_ref().map(|fallback| ids.classification(fallback)),
                slas: self.slas.iter().map(|sla| ids.sla(sla)).collect(),
                calendars: ids
                    .calendars
                    .iter()
                    .copied()
                    .zip(self.calendars.iter().map(calendar))
                    .collect(),
                routing: self.routing.clone(),
            },
            agents: ids.agents.iter().copied().zip(self.agents.iter().map(agent)).collect(),
            keys: self.keys.clone(),
            login: self.login.clone(),
            resources: self
                .resources
                .iter()
                .filter_map(|written| {
                    let kind = resources::Kind::named(&written.resource.kind)?;
                    // The resource was validated during parsing. Read it again with the final IDs.
                    let content = kind.read(&written.item, &ResourceIds(self, ids), &mut Vec::new())?;
                    Some((written.resource.clone(), serde_json::from_str(&content.body).ok()?))
                })
                .collect(),
        }
    }
}

impl Ids<'_> {
    /// Returns the final ID of a queue, given the placeholder ID that the parser assigned to it.
    fn queue(&self, provisional: QueueId) -> QueueId {
        self.queues[provisional.0 as usize - 1]
    }

    fn settings(&self, provisional: &QueueSettings) -> QueueSettings {
        let mut settings = provisional.clone();
        for step in &mut settings.escalations {
            if let EscalateAction::MoveQueue(to) = &mut step.action {
                *to = self.queue(*to);
            }
        }
        if let WhenClosed::MoveQueue(to) = &mut settings.when_closed {
            *to = self.queue(*to);
        }
        if let ClosingAction::MoveQueue(to) = &mut settings.at_closing.then {
            *to = self.queue(*to);
        }
        settings.handoff_queue = settings.handoff_queue.map(|provisional| self.queue(provisional));
        settings.calendar = settings
            .calendar
            .map(|provisional| self.calendars[provisional.0 as usize - 1]);
        settings
    }

    fn sla(&self, provisional: &SlaPolicy) -> SlaPolicy {
        let mut sla = provisional.clone();
        sla.calendar = sla.calendar.map(|id| self.calendars[id.0 as usize - 1]);
        let conditions = sla.conditions.all.iter_mut().chain(&mut sla.conditions.any);
        for condition in conditions.filter(|condition| condition.field == Field::Queue) {
            for value in &mut condition.values {
                if let Ok(queue) = value.parse() {
                    *value = self.queue(queue).to_string();
                }
            }
        }
        sla
    }

    fn classification(&self, provisional: &Classification) -> Classification {
        let mut classification = provisional.clone();
        for queue in &mut classification.queues {
            *queue = self.queue(*queue);
        }
        if let Some(preference) = &mut classification.preferred_agent {
            preference.agent = self.agents[preference.agent.0 as usize - 1];
        }
        classification
    }
}
