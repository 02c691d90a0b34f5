//! Finds problems in well-formed routing policies, such as unsatisfiable rules, escalation loops and settings with no
//! effect.
//!
//! An **error** would make conversations unroutable or cannot be intentional, and prevents the policy from being saved.
//! A **warning** may be intentional. Finding codes are stable. The same policy, agents and time always give the same
//! sorted findings.
//!
//! Checks that depend on agents are skipped if there are none, as in a policy file or a new tenant.

mod agents;
mod calendars;
mod channels;
mod moves;
mod queues;
mod rules;
mod slas;
mod starvation;
mod trust;
mod unroutable;

use std::collections::BTreeMap;
use std::fmt;

use protocol::json_pointer;
use routing::ids::{AgentId, CalendarId, Millis, QueueId, SkillName};
use routing::settings::{AgentSettings, Membership, Policy, QueueSettings, Requirement, SkillChange};
use serde::Serialize;
use utoipa::ToSchema;

pub use channels::{Account, lint_channels};
pub use trust::lint_trust;
pub use unroutable::{RoutingSetup, find_unroutable, reduces_eligibility};

use crate::tenant_file::LineIndex;

/// The severity of a lint finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// The policy cannot be saved until the problem is fixed.
    Error,
    /// The configuration is suspicious but may be intentional, and can be saved.
    Warning,
}

/// The part of the configuration that a lint finding refers to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum FindingSubject {
    /// The tenant-wide routing settings.
    Routing,
    /// The business hours calendar with this ID.
    Calendar(CalendarId),
    /// The skill with this name.
    Skill(SkillName),
    /// The queue with this ID.
    Queue(QueueId),
    /// The agent with this ID.
    Agent(AgentId),
    /// A routing rule, by zero-based index. If the rule splits traffic by weight, the second value can identify one
    /// branch of the split.
    Rule(usize, Option<usize>),
    /// The fallback, which routes conversations that match no rule.
    Fallback,
    /// An SLA policy, by zero-based index.
    Sla(usize),
    /// A channel account, by its position among the accounts and its name.
    Channel(usize, String),
    /// An automation rule, by its position among those rules and its name.
    AutomationRule(usize, String),
}

/// The location of a lint finding in the configuration.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct FindingLocation {
    /// The queue, rule or other object that has the problem.
    pub thing: FindingSubject,
    /// The setting's key as written in a tenant file. Empty if the finding concerns the whole object.
    pub key: &'static str,
    /// The zero-based index of the affected element, if the setting is a list such as `escalations`.
    pub step: Option<usize>,
}

/// An error or warning reported by the policy linter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Whether the finding is an error or a warning.
    pub severity: Severity,
    /// A stable snake_case identifier of the check, such as `rule_unsatisfiable`.
    pub code: &'static str,
    /// The location of the problem in the configuration.
    pub spot: FindingLocation,
    /// A label for the affected object, such as ``queue `support` ``.
    pub of: String,
    /// A description of the problem and, where possible, how to fix it.
    pub message: String,
}

/// An error or warning reported by the policy linter.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, ToSchema)]
pub struct FindingBody {
    /// Whether the finding is an error or a warning.
    pub severity: Severity,
    /// A stable snake_case identifier of the check.
    #[schema(value_type = String, example = "rule_unsatisfiable")]
    pub code: &'static str,
    /// The kind and name of the affected object.
    #[schema(example = "queue `support`")]
    pub of: String,
    /// A JSON Pointer to the affected part of the policy.
    #[schema(example = "/queues/que_0192e4a5b6c77d8e9f00112233445566/escalations/0")]
    pub pointer: String,
    /// A description of the problem and, where possible, how to fix it.
    pub message: String,
    /// The line number, if the policy was read from a file.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub line: Option<usize>,
}

impl fmt::Display for FindingBody {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let severity = match self.severity {
            Severity::Error => "error",
            Severity::Warning => "warning",
        };
        if let Some(line) = self.line {
            write!(f, "line {line}: ")?;
        }
        write!(f, "{severity}[{}]: {}: {}", self.code, self.of, self.message)
    }
}

impl Finding {
    /// Converts the finding to its API representation, without a line number.
    pub fn to_body(&self) -> FindingBody {
        FindingBody {
            severity: self.severity,
            code: self.code,
            of: self.of.clone(),
            pointer: self.spot.pointer(),
            message: self.message.clone(),
            line: None,
        }
    }

    /// Converts the finding to its API representation, with its line number in the tenant file.
    ///
    /// The linted policy must come from [`crate::tenant_file::TenantFile::standalone_plan`], whose IDs are positions in
    /// the file.
    pub fn to_body_with_line(&self, places: &LineIndex) -> FindingBody {
        FindingBody {
            line: places.line(&self.spot.path()),
            ..self.to_body()
        }
    }
}

impl FindingLocation {
    /// Returns a JSON Pointer to this location in the API representation of the policy.
    pub fn pointer(&self) -> String {
        let thing = match &self.thing {
            FindingSubject::Routing => "/routing".to_owned(),
            FindingSubject::Calendar(id) => format!("/calendars/{id}"),
            FindingSubject::Skill(skill) => format!("/skills/{}", json_pointer::escape(&skill.0)),
            FindingSubject::Queue(id) => format!("/queues/{id}"),
            FindingSubject::Agent(id) => format!("/agents/{id}"),
            FindingSubject::Rule(at, None) => format!("/rules/{at}"),
            FindingSubject::Rule(at, Some(part)) => format!("/rules/{at}/parts/{part}/classification"),
            FindingSubject::Fallback => "/fallback".to_owned(),
            FindingSubject::Sla(at) => format!("/slas/{at}"),
            FindingSubject::Channel(_, name) => {
                format!("/resources/channel/{}", json_pointer::escape(name))
            }
            FindingSubject::AutomationRule(_, name) => {
                format!("/resources/automation_rule/{}", json_pointer::escape(name))
            }
        };
        let key = match self.key {
            "" => return thing,
            "closed_move_to" => "when_closed",
            "offer_timeout" => "offer_timeout_ms",
            "short_abandon" => "short_abandon_ms",
            "silent_abandon" => "silent_abandon_ms",
            "credit" => "order",
            key @ ("weight" | "rank" | "ratio" | "cost") if matches!(self.thing, FindingSubject::Queue(_)) => {
                return format!("{thing}/cross_queue/{key}");
            }
            "first_response" => "first_response_ms",
            "next_response" => "next_response_ms",
            "resolution" => "resolution_ms",
            "periodic_update" => "periodic_update_ms",
            "team_time" => "team_time_ms",
            "return_wait" => "return_when_full",
            "channels" => "capacity/channels",
            key => key,
        };
        let step = self.step.map_or_else(String::new, |step| format!("/{step}"));
        format!("{thing}/{key}{step}")
    }

    /// Returns the path of this location in a tenant file, such as `queue[0].rings[1]`.
    fn path(&self) -> String {
        let thing = match &self.thing {
            FindingSubject::Routing => "routing".to_owned(),
            FindingSubject::Calendar(id) => format!("calendar[{}]", id.0.saturating_sub(1)),
            FindingSubject::Skill(_) => "skill".to_owned(),
            FindingSubject::Queue(id) => format!("queue[{}]", id.0.saturating_sub(1)),
            FindingSubject::Agent(id) => format!("agent[{}]", id.0.saturating_sub(1)),
            FindingSubject::Rule(at, None) => format!("rule[{at}]"),
            FindingSubject::Rule(at, Some(part)) => format!("rule[{at}].parts[{part}]"),
            FindingSubject::Fallback => "fallback".to_owned(),
            FindingSubject::Sla(at) => format!("sla[{at}]"),
            FindingSubject::Channel(at, _) => format!("channel[{at}]"),
            FindingSubject::AutomationRule(at, _) => format!("automation_rule[{at}]"),
        };
        let key = if self.key.is_empty() {
            String::new()
        } else {
            format!(".{}", self.key)
        };
        let step = self.step.map_or_else(String::new, |step| format!("[{step}]"));
        format!("{thing}{key}{step}")
    }
}

/// The settings of a tenant's agents, by agent ID.
pub type Agents = BTreeMap<AgentId, AgentSettings>;

/// Checks a policy and returns the findings, with errors first.
///
/// `now_ms` is the current Unix time, used for calendar checks. Checks that depend on agents are skipped if `agents` is
/// empty.
pub fn lint(policy: &Policy, agents: &Agents, now_ms: Millis) -> Vec<Finding> {
    let mut look = Linter::new(policy, agents);
    look.rules();
    look.queues();
    look.slas();
    look.moves();
    look.starving();
    look.calendars(now_ms);
    if !agents.is_empty() {
        look.people();
    }
    look.found
        .sort_by(|a, b| (a.severity, &a.spot, a.code).cmp(&(b.severity, &b.spot, b.code)));
    look.found.dedup();
    look.found
}

/// Returns whether the policy must be rejected, which is the case if any lint finding is an error.
pub fn refused(findings: &[Finding]) -> bool {
    findings.iter().any(|finding| finding.severity == Severity::Error)
}

/// The inputs and accumulated findings of one lint run.
struct Linter<'a> {
    policy: &'a Policy,
    agents: &'a Agents,
    members: BTreeMap<QueueId, Vec<(&'a AgentSettings, Membership)>>,
    found: Vec<Finding>,
}

/// Returns the location of a setting, or of the whole object if `key` is empty.
fn spot(thing: FindingSubject, key: &'static str) -> FindingLocation {
    FindingLocation { thing, key, step: None }
}

fn step(thing: FindingSubject, key: &'static str, step: usize) -> FindingLocation {
    FindingLocation {
        thing,
        key,
        step: Some(step),
    }
}

impl<'a> Linter<'a> {
    fn new(policy: &'a Policy, agents: &'a Agents) -> Self {
        let mut members: BTreeMap<QueueId, Vec<(&AgentSettings, Membership)>> = BTreeMap::new();
        for agent in agents.values() {
            for (queue, how) in &agent.queues {
                members.entry(*queue).or_default().push((agent, *how));
            }
        }
        Self {
            policy,
            agents,
            members,
            found: Vec::new(),
        }
    }

    fn error(&mut self, code: &'static str, spot: FindingLocation, message: impl Into<String>) {
        self.find(Severity::Error, code, spot, message.into());
    }

    fn warning(&mut self, code: &'static str, spot: FindingLocation, message: impl Into<String>) {
        self.find(Severity::Warning, code, spot, message.into());
    }

    fn find(&mut self, severity: Severity, code: &'static str, spot: FindingLocation, message: String) {
        let of = self.name_of(&spot.thing);
        self.found.push(Finding {
            severity,
            code,
            spot,
            of,
            message,
        });
    }

    fn name_of(&self, thing: &FindingSubject) -> String {
        match thing {
            FindingSubject::Routing => "routing".to_owned(),
            FindingSubject::Calendar(id) => {
                let calendar = self.policy.calendars.get(id);
                format!(
                    "calendar `{}`",
                    calendar.map_or("?", |calendar| &calendar.settings.name)
                )
            }
            FindingSubject::Skill(skill) => format!("skill `{}`", skill.0),
            FindingSubject::Queue(id) => format!("queue {}", self.queue_name(*id)),
            FindingSubject::Agent(id) => format!("agent `{}`", self.agents.get(id).map_or("?", |agent| &agent.name)),
            FindingSubject::Rule(at, part) => {
                let name = self.policy.rules.get(*at).map_or("?", |rule| &rule.name);
                match part {
                    Some(part) => format!("rule `{name}`, part {}", part + 1),
                    None => format!("rule `{name}`"),
                }
            }
            FindingSubject::Fallback => "fallback".to_owned(),
            FindingSubject::Sla(at) => format!(
                "SLA policy `{}`",
                self.policy.slas.get(*at).map_or("?", |sla| &sla.name)
            ),
            FindingSubject::Channel(_, name) => format!("channel `{name}`"),
            FindingSubject::AutomationRule(_, name) => format!("automation rule `{name}`"),
        }
    }

    /// Returns the queue's name in backticks, or its ID if the queue is unknown.
    fn queue_name(&self, id: QueueId) -> String {
        match self.policy.queues.get(&id) {
            Some(queue) => format!("`{}`", queue.name),
            None => id.to_string(),
        }
    }

    fn members(&self, queue: QueueId) -> &[(&'a AgentSettings, Membership)] {
        self.members.get(&queue).map_or(&[], Vec::as_slice)
    }

    /// Returns whether any agent in the queue, including backup agents, has the `required` skills. Skill requirements
    /// are first lowered as far as the queue's relaxation steps allow.
    fn can_serve(&self, queue: QueueId, settings: &QueueSettings, required: &[Requirement]) -> bool {
        let relaxed = relaxed(settings, required);
        self.members(queue).iter().any(|(agent, how)| {
            usize::from(how.tier) <= settings.rings.len()
                && relaxed
                    .iter()
                    .all(|asked| agent.skills.get(&asked.skill).is_some_and(|has| *has >= asked.level))
        })
    }
}

/// Returns the skill requirements that remain after all of a queue's relaxation steps, which lower or drop requirements
/// as a conversation waits.
fn relaxed(settings: &QueueSettings, required: &[Requirement]) -> Vec<Requirement> {
    let mut left = required.to_vec();
    for step in &settings.relaxations {
        let meant = |one: &Requirement| step.skill.as_ref().is_none_or(|skill| *skill == one.skill);
        match step.change {
            SkillChange::LowerBy(levels) => {
                for one in left.iter_mut().filter(|one| meant(one)) {
                    one.level = one.level.saturating_sub(levels).max(1);
                }
            }
            SkillChange::Prefer | SkillChange::Drop => left.retain(|one| !meant(one)),
        }
    }
    left
}

#[cfg(test)]
mod tests;
