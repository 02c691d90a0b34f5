//! Commands that create, update and remove tenants, queues, skills, agents and rules.

use std::collections::BTreeSet;
use std::sync::Arc;

use super::calendar;
use super::queue_settings;
use crate::command::Principal;
use crate::event::Receipt;
use crate::ids::{AgentId, QueueId, SkillName};
use crate::limits;
use crate::rejection::Rejection;
use crate::settings::references::of_queue;
use crate::settings::resources::{Needed, ResourceId};
use crate::settings::roles;
use crate::settings::{AgentSettings, Classification, QueueSettings, Requirement, Rule, Rules};
use crate::state::conversation::{participants, relax};
use crate::state::draft::Draft;
use crate::state::platform::resources;
use crate::state::rows::agent::{self, Agent};
use crate::state::rows::queue::Queue;
use crate::state::validate;
use crate::view::{Presence, QueueRates};

pub(crate) fn tenant(d: &mut Draft<'_>, name: &str) -> Result<Receipt, Rejection> {
    validate::name("name", name)?;
    d.put_name(name);
    Ok(d.receipt())
}

pub(crate) fn queue(d: &mut Draft<'_>, id: QueueId, settings: &QueueSettings) -> Result<Receipt, Rejection> {
    if d.base().queue_named(&settings.name).is_some_and(|other| other != id) {
        return Err(Rejection::AlreadyExists {
            what: format!("queue `{}`", settings.name),
        });
    }
    let is_new = d.queue(id).is_err();
    if is_new {
        validate::at_most("number of queues", d.stored().queues.len() + 1, limits::QUEUES_MAX)?;
    }
    queue_row(d, id, settings);
    queue_settings::check(d, id, settings)?;
    Ok(d.receipt())
}

/// Creates or updates a queue's row without validating the settings.
pub(crate) fn queue_row(d: &mut Draft<'_>, id: QueueId, settings: &QueueSettings) {
    let before = d.queue(id).ok();
    if before.as_ref().is_some_and(|row| *row.settings == *settings) {
        return;
    }
    let version = d.index.max(before.as_ref().map_or(0, |row| row.version + 1));
    d.put_queue(
        id,
        Some(Arc::new(Queue {
            settings: Arc::new(settings.clone()),
            version,
            shared_rings: relax::still_shared(settings, before.as_ref().map_or(0, |row| row.shared_rings)),
            open: calendar::is_open(d, settings.calendar),
            rates: before.as_ref().map_or(
                QueueRates {
                    queue: id,
                    ..QueueRates::default()
                },
                |row| row.rates,
            ),
        })),
    );
}

pub(crate) fn remove_queue(d: &mut Draft<'_>, id: QueueId) -> Result<Receipt, Rejection> {
    d.queue(id)?;
    let in_use = |by: &str| Err(queue_in_use(id, by));
    queue_is_empty(d, id)?;
    let moves_here = |queue: &Queue| of_queue(&queue.settings).contains(&Needed::Queue(id));
    if d.stored()
        .queues
        .iter()
        .any(|(other, queue)| *other != id && moves_here(queue))
    {
        return in_use("another queue's escalation, overflow or handoff settings");
    }
    if classifications(&d.stored().rules).any(|given| given.queues.contains(&id)) {
        return in_use("routing rules");
    }
    if d.slas()
        .policies
        .iter()
        .any(|sla| sla.queues().any(|queue| queue == id))
    {
        return in_use("an SLA policy");
    }
    d.put_queue(id, None);
    Ok(d.receipt())
}

fn queue_in_use(id: QueueId, by: &str) -> Rejection {
    Rejection::InUse {
        what: format!("queue {id}"),
        by: by.to_owned(),
    }
}

/// Checks that a queue can be removed. It must have no open conversations or member agents, and no stored resource may
/// refer to it.
pub(crate) fn queue_is_empty(d: &Draft<'_>, id: QueueId) -> Result<(), Rejection> {
    if d.base().queue_counts(id).open() > 0 {
        return Err(queue_in_use(id, "conversations"));
    }
    let mut agents = d.stored().agents.iter();
    if agents.any(|(_, agent)| agent.settings.queues.contains_key(&id)) {
        return Err(queue_in_use(id, "agents"));
    }
    match resources::first_dependent(d, &Needed::Queue(id)) {
        Some(resource) => Err(queue_in_use(id, &resource.to_string())),
        None => Ok(()),
    }
}

fn classifications(rules: &Rules) -> impl Iterator<Item = &Classification> {
    let parts = rules.rules.iter().flat_map(|rule| &rule.parts).map(|(_, given)| given);
    parts.chain(&rules.fallback)
}

pub(crate) fn skill(d: &mut Draft<'_>, skill: &SkillName, description: &str) -> Result<Receipt, Rejection> {
    validate_skill_text(skill, description)?;
    let mut skills = (*d.stored().skills).clone();
    skills.insert(skill.clone(), description.to_owned());
    validate::at_most("number of skills", skills.len(), limits::SKILLS_MAX)?;
    d.put_skills(skills);
    Ok(d.receipt())
}

pub(crate) fn validate_skill_text(skill: &SkillName, description: &str) -> Result<(), Rejection> {
    validate::name("skill name", &skill.0)?;
    validate::length(
        "skill description",
        description.len(),
        limits::ATTRIBUTE_VALUE_MAX_BYTES,
    )
}

pub(crate) fn remove_skill(d: &mut Draft<'_>, skill: &SkillName) -> Result<Receipt, Rejection> {
    let mut skills = (*d.stored().skills).clone();
    if skills.remove(skill).is_none() {
        return Err(Rejection::UnknownSkill(skill.0.clone()));
    }
    skill_is_unused(d, skill)?;
    if classifications(&d.stored().rules).any(|given| requirements_of(given).any(|one| one.skill == *skill)) {
        return Err(skill_in_use(skill, "routing rules"));
    }
    let mut queues = d.stored().queues.values();
    let needed = Needed::Skill(skill.clone());
    if queues.any(|queue| of_queue(&queue.settings).contains(&needed)) {
        return Err(skill_in_use(skill, "queues"));
    }
    d.put_skills(skills);
    Ok(d.receipt())
}

fn requirements_of(given: &Classification) -> impl Iterator<Item = &Requirement> {
    given.required.iter().chain(&given.preferred)
}

fn skill_in_use(skill: &SkillName, by: &str) -> Rejection {
    Rejection::InUse {
        what: format!("skill `{}`", skill.0),
        by: by.to_owned(),
    }
}

/// Checks that no agent has the skill and no conversation requests it.
pub(crate) fn skill_is_unused(d: &Draft<'_>, skill: &SkillName) -> Result<(), Rejection> {
    let mut agents = d.stored().agents.iter();
    if agents.any(|(_, agent)| agent.settings.skills.contains_key(skill)) {
        return Err(skill_in_use(skill, "agents"));
    }
    let mut asked = d.base().index.needs.values().flat_map(|needs| needs.skills());
    if asked.any(|one| one.skill == *skill) {
        return Err(skill_in_use(skill, "conversations"));
    }
    Ok(())
}

pub(crate) fn agent(d: &mut Draft<'_>, id: AgentId, settings: &AgentSettings) -> Result<Receipt, Rejection> {
    agent_settings(d, id, settings)?;
    let settings = Arc::new(settings.clone());
    match d.agent(id).is_ok() {
        true => {
            let row = d.agent_mut(id)?;
            let keeps_role = row.settings.role == settings.role || roles::is_supervisory(&settings.role);
            let keeps_rights = keeps_role && row.settings.teams == settings.teams;
            row.settings = settings;
            row.trim_recent();
            if !keeps_rights {
                participants::loses_rights(d, id)?;
            }
        }
        false => {
            validate::at_most("number of agents", d.stored().agents.len() + 1, limits::AGENTS_MAX)?;
            let row = Agent::new(settings, d.at_ms);
            d.put_agent(id, Some(row));
        }
    }
    Ok(d.receipt())
}

fn agent_settings(d: &Draft<'_>, id: AgentId, s: &AgentSettings) -> Result<(), Rejection> {
    validate::name("agent name", &s.name)?;
    if d.base().agent_named(&s.name).is_some_and(|other| other != id) {
        return Err(Rejection::AlreadyExists {
            what: format!("agent `{}`", s.name),
        });
    }
    validate::at_most("number of skills", s.skills.len(), limits::AGENT_SKILLS_MAX)?;
    for (skill, level) in &s.skills {
        validate::level(*level)?;
        if !d.stored().skills.contains_key(skill) {
            return Err(Rejection::UnknownSkill(skill.0.clone()));
        }
    }
    validate::at_most("number of queues", s.queues.len(), limits::AGENT_QUEUES_MAX)?;
    for (queue, membership) in &s.queues {
        d.queue(*queue)?;
        validate::at_most(
            "agent's tier in the queue",
            usize::from(membership.tier),
            limits::RINGS_MAX,
        )?;
        if membership.weight == 0 {
            return Err(validate::invalid(
                "weight",
                "the agent's weight in a queue must be at least 1",
            ));
        }
    }
    validate::name("role", &s.role)?;
    validate::at_most("number of teams", s.teams.len(), limits::AGENT_TEAMS_MAX)?;
    let is_custom = s.shares_inbox() && d.version < roles::SHARED_INBOX_SINCE;
    let custom = is_custom.then(|| ResourceId {
        kind: roles::ROLE_KIND.to_owned(),
        name: s.role.clone(),
    });
    let mut needed = custom.into_iter().chain(s.resources());
    if let Some(missing) = needed.find(|resource| d.resource(resource).is_none()) {
        return Err(Rejection::UnknownResource(missing.to_string()));
    }
    validate::agent_attributes(&s.attributes, d.version)?;
    validate::at_most("number of channels", s.capacity.channels.len(), limits::CHANNELS_MAX)?;
    for (channel, limits) in &s.capacity.channels {
        validate::channel(channel)?;
        if limits.exclusive && limits.interruptible {
            let why = format!("`{}` cannot be both exclusive and interruptible", channel.0);
            return Err(validate::invalid("channel", why));
        }
    }
    if let Some(rate) = s.rate {
        if rate.max == 0 || rate.window_ms == 0 {
            return Err(validate::invalid(
                "rate",
                "the rate limit's maximum and time window must both be greater than 0; omit `rate` to disable the limit",
            ));
        }
        validate::at_most(
            "number of offers per rate limit window",
            usize::from(rate.max),
            usize::from(limits::RATE_MAX),
        )?;
        validate::duration("window_ms", rate.window_ms)?;
    }
    validate::duration("warm_up_ms", s.warm_up_ms)?;
    validate::duration("disconnect_grace_ms", s.disconnect_grace_ms)
}

pub(crate) fn remove_agent(d: &mut Draft<'_>, id: AgentId) -> Result<Receipt, Rejection> {
    let row = d.agent(id)?;
    if row.presence != Presence::Offline {
        let is = agent::presence_name(&row.presence).to_owned();
        return Err(Rejection::WrongPresence {
            is,
            needs: "offline".to_owned(),
        });
    }
    crate::state::conversation::assignment::release_all(d, id)?;
    crate::state::platform::out_of_office::end(d, id)?;
    let is_involved = |conversation| {
        d.conversation(conversation)
            .is_ok_and(|row| row.involved().any(|agent| agent == id))
    };
    if d.base().conversations_of_agent(id).any(is_involved) {
        return Err(Rejection::InUse {
            what: format!("agent {id}"),
            by: "conversations".to_owned(),
        });
    }
    d.put_agent(id, None);
    Ok(d.receipt())
}

pub(crate) fn rules(
    d: &mut Draft<'_>,
    rules: &[Rule],
    fallback: Option<&Classification>,
) -> Result<Receipt, Rejection> {
    validate::at_most("number of rules", rules.len(), limits::RULES_MAX)?;
    let mut names = BTreeSet::new();
    for rule in rules {
        validate::name("rule name", &rule.name)?;
        if !names.insert(&rule.name) {
            return Err(validate::invalid(
                "rule",
                format!("more than one rule is named `{}`", rule.name),
            ));
        }
        let conditions = rule.conditions.validate(crate::conditions::Usage::RoutingRule);
        conditions.map_err(|error| validate::invalid("rule conditions", error.to_string()))?;
        validate::length("rule expression", rule.when.len(), limits::RULE_MAX_BYTES)?;
        validate::at_most(
            "number of outcomes in a routing rule",
            rule.parts.len(),
            limits::RULE_PARTS_MAX,
        )?;
        if rule.parts.iter().all(|(weight, _)| *weight == 0) {
            return Err(validate::invalid(
                "rule",
                format!(
                    "routing rule `{}` needs at least one outcome with a weight greater than 0",
                    rule.name
                ),
            ));
        }
    }
    let new = Rules {
        rules: rules.to_vec(),
        fallback: fallback.cloned(),
    };
    for given in classifications(&new) {
        validate::classification(d, given)?;
        for queue in &given.queues {
            d.queue(*queue)?;
        }
    }
    if *d.stored().rules != new {
        d.put_rules(new);
    }
    Ok(d.receipt())
}

/// Validates a command that only adds a record to the audit log.
pub(crate) fn note_change(d: &Draft<'_>, did: &str, to: &str, by: &Principal) -> Result<Receipt, Rejection> {
    validate::staff(d, by)?;
    validate::name("audit action", did)?;
    validate::length("audit target", to.len(), limits::REMARK_MAX_BYTES)?;
    Ok(d.receipt())
}
