//! Queries for a tenant's routing configuration.

use std::collections::BTreeMap;
use std::sync::Arc;

use policy::resources::{Assistant, Bot, Resource as _};
use policy::rules::fallback;
use routing::command::Principal;
use routing::ids::{AgentId, CalendarId, Millis, QueueId, SkillName};
use routing::settings::resources::ResourceVersion;
use routing::settings::{AgentSettings, Classification, PolicyVersion, QueueSettings, Rule};
use routing::state::Tenant;
use routing::view::{Presence, QueueView};
use runtime::error::EngineError;
use serde::{Deserialize, Serialize};

use super::replica::Replica;

/// Returns all queues.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Queues;

/// A queue's settings and backlog.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueueRecord {
    /// The queue's ID.
    pub queue: QueueId,
    /// The queue's settings.
    pub settings: Arc<QueueSettings>,
    /// The number of waiting conversations.
    pub waiting: u64,
    /// When the longest-waiting conversation began waiting, in Unix milliseconds. `None` if the queue is empty.
    pub oldest_since_ms: Option<Millis>,
}

impl Queues {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<QueueRecord>, EngineError> {
        replica.with_tenant(|tenant| {
            let record = |queue: QueueView| QueueRecord {
                queue: queue.queue,
                settings: queue.settings,
                waiting: u64::from(tenant.queue_counts(queue.queue).in_queue()),
                oldest_since_ms: tenant.oldest_in_queue(queue.queue),
            };
            tenant.queues().map(record).collect()
        })
    }
}

/// Returns all skills with their descriptions.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Skills;

impl Skills {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<BTreeMap<SkillName, String>, EngineError> {
        replica.with_tenant(|tenant| tenant.skills().clone())
    }
}

/// Returns how much of its quotas the tenant uses.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Usage;

impl Usage {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<routing::platform::quotas::StateUsage, EngineError> {
        replica.with_tenant(routing::state::Tenant::usage)
    }
}

/// Returns the rules and resources that determine a new conversation's queues, priority and retention period.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rules;

/// The rules and resources that classify a new conversation, as returned by [`Rules`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RuleSet {
    /// The routing rules, in order.
    pub rules: Vec<Rule>,
    /// The queues, priority and requirements to use if no routing rule matches.
    pub fallback: Option<Classification>,
    /// The retention rules, ordered by name.
    pub retention: Vec<ResourceVersion>,
    /// The configuration of the tenant's AI assistant, if any. If there are several, this is the first by name.
    pub assistant: Option<ResourceVersion>,
    /// The agent ID and configuration of each hosted bot that is available, ordered by name.
    pub bots: Vec<(AgentId, ResourceVersion)>,
}

impl Rules {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<RuleSet, EngineError> {
        let (rules, fallback) = replica.with_tenant(|tenant| {
            let (rules, configured) = tenant.rules();
            let queues = tenant.queues().map(|view| view.queue);
            (rules.to_vec(), fallback(rules, configured, queues))
        })?;
        Ok(RuleSet {
            rules,
            fallback,
            retention: replica.retention_rules()?,
            assistant: replica.resources(Assistant::KIND, "", 1)?.pop(),
            bots: available_bots(replica)?,
        })
    }
}

fn available_bots(replica: &Replica<'_>) -> Result<Vec<(AgentId, ResourceVersion)>, EngineError> {
    let available: Vec<_> = replica.with_tenant(|tenant| {
        let bots = tenant.resources(Bot::KIND, "").filter_map(|(id, version)| {
            let view = tenant.agent(tenant.agent_named(&id.name)?)?;
            (view.settings.is_bot() && view.presence == Presence::Available).then(|| (view.agent, id.clone(), version))
        });
        bots.collect()
    })?;
    let mut bots = Vec::new();
    for (agent, id, version) in available {
        bots.extend(replica.resource(&id, version)?.map(|bot| (agent, bot)));
    }
    Ok(bots)
}

/// Returns the active routing policy and the settings of all agents.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Settings;

/// A tenant's routing policy and agents, as returned by [`Settings`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TenantSettings {
    /// The active routing policy.
    pub policy: Box<routing::settings::Policy>,
    /// All agents, ordered by ID.
    pub agents: Vec<(AgentId, Arc<AgentSettings>)>,
}

impl Settings {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<TenantSettings, EngineError> {
        replica.with_tenant(|tenant| TenantSettings {
            policy: Box::new(tenant.policy()),
            agents: tenant.agents().map(|view| (view.agent, view.settings)).collect(),
        })
    }
}

/// Returns the IANA name of the tenant's time zone.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct TimeZone;

impl TimeZone {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<String, EngineError> {
        replica.with_tenant(|tenant| tenant.routing().time_zone.clone())
    }
}

/// Returns whether the tenant has any SLA policy.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct HasSlas;

impl HasSlas {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<bool, EngineError> {
        replica.with_tenant(|tenant| !tenant.slas().is_empty())
    }
}

/// Returns one version of the routing policy.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Policy {
    /// The version, or `None` for the active one.
    pub version: Option<u64>,
}

/// One version of a tenant's routing policy, as returned by [`Policy`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VersionedPolicy {
    /// The version number.
    pub version: u64,
    /// The policy, or `None` if that version is not retained.
    pub policy: Option<Box<routing::settings::Policy>>,
}

impl Policy {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<VersionedPolicy, EngineError> {
        replica.with_tenant(|tenant| {
            let active = tenant.policy_version();
            let version = self.version.unwrap_or(active);
            let policy = match version == active {
                true => Some(tenant.policy()),
                false => tenant.policy_of(version),
            };
            VersionedPolicy {
                version,
                policy: policy.map(Box::new),
            }
        })
    }
}

/// Returns the retained versions of the routing policy, oldest first.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PolicyVersions;

/// An entry in the history of the routing policy.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PolicyVersionRecord {
    /// The version number, starting at 1.
    pub version: u64,
    /// The index of the Raft log entry that activated this policy version.
    pub index: u64,
    /// The time at which the version became active, in Unix milliseconds.
    pub at_ms: Millis,
    /// Who created this policy version, if known.
    pub by: Option<Principal>,
    /// The author's note.
    pub note: String,
    /// The parts of the policy that this version changed, such as `queue support` or `rules`.
    pub changed: Vec<String>,
}

impl PolicyVersions {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<Vec<PolicyVersionRecord>, EngineError> {
        replica.with_tenant(policy_versions)
    }
}

fn policy_versions(tenant: &Tenant) -> Vec<PolicyVersionRecord> {
    let record = |version: &PolicyVersion| {
        let changed = version.changed();
        let queue = |id: &QueueId| {
            let known = tenant.queue(*id);
            format!(
                "queue {}",
                known.map_or_else(|| id.to_string(), |view| view.settings.name.clone())
            )
        };
        let calendar = |id: &CalendarId| {
            let known = tenant.calendars().find(|(known, ..)| known == id);
            format!(
                "calendar {}",
                known.map_or_else(|| id.to_string(), |(_, given, ..)| given.settings.name.clone())
            )
        };
        let mut parts: Vec<String> = changed
            .skills
            .iter()
            .map(|skill| format!("skill {}", skill.0))
            .collect();
        parts.extend(changed.queues.iter().map(queue));
        parts.extend(changed.calendars.iter().map(calendar));
        parts.extend(changed.rules.then(|| "rules".to_owned()));
        parts.extend(changed.slas.then(|| "slas".to_owned()));
        parts.extend(changed.routing.then(|| "routing".to_owned()));
        PolicyVersionRecord {
            version: version.version,
            index: version.index,
            at_ms: version.at_ms,
            by: version.by.clone(),
            note: version.note.clone(),
            changed: parts,
        }
    };
    tenant.policies().iter().map(record).collect()
}

/// Returns the log version that the tenant's shard has enabled.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LogVersion;

impl LogVersion {
    pub(super) fn execute(self, replica: &Replica<'_>) -> Result<u16, EngineError> {
        replica.with_tenant(|_| ())?;
        Ok(replica.state.read().version())
    }
}
