//! Finds what the settings that the state machine understands refer to: conditions, saved views, agents and the parts
//! of the routing policy.
//!
//! The bodies of resources are opaque here. `policy::resources::references` walks those, and the state keeps the result
//! with each resource.

use super::resources::{DISPOSITION_KIND, Needed, TAG_KIND};
use super::roles::TEAM_KIND;
use super::saved_views::SavedView;
use super::{
    AgentSettings, Classification, ClosingAction, EscalateAction, QueueSettings, Requirement, Rule, SlaPolicy,
    WhenClosed,
};
use crate::conditions::{Condition, Conditions, Field};
use crate::helpdesk::CONVERSATION_FIELD_KIND;

/// The log version from which the state protects what conditions and shared views name, and from which a resource can
/// need more than queues and other resources.
pub const TYPED_REFERENCES_SINCE: u16 = 2;

/// Returns what a condition names. `field_kind` is the kind of resource that defines `field.NAME`.
pub fn of_condition(condition: &Condition, field_kind: &str) -> Vec<Needed> {
    let values = condition.values.iter();
    match &condition.field {
        Field::Queue => values.filter_map(|id| id.parse().ok().map(Needed::Queue)).collect(),
        // A view's `me` is not an ID.
        Field::Assignee => values.filter_map(|id| id.parse().ok().map(Needed::Agent)).collect(),
        Field::Team => values.map(|name| Needed::resource(TEAM_KIND, name)).collect(),
        Field::Tag => values.map(|name| Needed::resource(TAG_KIND, name)).collect(),
        Field::Custom(name) => vec![Needed::resource(field_kind, name)],
        // There is no wildcard, so that a new field must be classified.
        Field::Channel
        | Field::Priority
        | Field::Status
        | Field::Company
        | Field::Contact
        | Field::Email
        | Field::Subject
        | Field::Message
        | Field::Rating
        | Field::BusinessHours
        | Field::Sla
        | Field::Attribute(_)
        | Field::Trusted(_)
        | Field::Event(_) => Vec::new(),
    }
}

fn of_conditions(conditions: &Conditions) -> Vec<Needed> {
    let named = |condition: &Condition| of_condition(condition, CONVERSATION_FIELD_KIND);
    conditions.iter().flat_map(named).collect()
}

/// Returns what one parameter of a view's filter names.
pub fn of_filter(parameter: &str, value: &str) -> Vec<Needed> {
    match parameter {
        "queue" => Vec::from_iter(value.parse().ok().map(Needed::Queue)),
        "assignee" | "agent" => Vec::from_iter(value.parse().ok().map(Needed::Agent)),
        "team" => vec![Needed::resource(TEAM_KIND, value)],
        "disposition" => vec![Needed::resource(DISPOSITION_KIND, value)],
        "tag" => value.split(',').map(|tag| Needed::resource(TAG_KIND, tag)).collect(),
        "field" => {
            let field = value.split_once(':');
            Vec::from_iter(field.map(|(name, _)| Needed::resource(CONVERSATION_FIELD_KIND, name)))
        }
        "conditions" => of_conditions(&serde_json::from_str::<Conditions>(value).unwrap_or_default()),
        _ => Vec::new(),
    }
}

/// Returns what a saved view names.
pub fn of_view(view: &SavedView) -> Vec<Needed> {
    let filter = view.filter.iter();
    filter.flat_map(|(name, value)| of_filter(name, value)).collect()
}

/// Returns what must exist for a view to be saved, each with its parameter: the IDs and the `team` that `after` adds. A
/// reference that already dangles must not block a change to the rest of the view.
pub fn required_by_view<'a>(before: Option<&SavedView>, after: &'a SavedView) -> Vec<(&'a str, Needed)> {
    let kept = before.map(of_view).unwrap_or_default();
    let mut required = Vec::new();
    for (parameter, value) in &after.filter {
        for needed in of_filter(parameter, value) {
            // The list itself fails for an unknown `team`.
            if (needed.is_id() || parameter == "team") && !kept.contains(&needed) {
                required.push((parameter.as_str(), needed));
            }
        }
    }
    required
}

/// Returns an agent's queues, skills, teams and custom role.
pub fn of_agent(agent: &AgentSettings) -> Vec<Needed> {
    let queues = agent.queues.keys().copied().map(Needed::Queue);
    let skills = agent.skills.keys().cloned().map(Needed::Skill);
    let resources = agent.resources().map(Needed::Resource);
    queues.chain(skills).chain(resources).collect()
}

/// Returns a queue's calendar, the skills that it names, and the queues to which it can move conversations.
pub fn of_queue(queue: &QueueSettings) -> Vec<Needed> {
    let mut all = Vec::from_iter(queue.calendar.map(Needed::Calendar));
    all.extend(queue.handoff_queue.map(Needed::Queue));
    if let WhenClosed::MoveQueue(to) = queue.when_closed {
        all.push(Needed::Queue(to));
    }
    if let ClosingAction::MoveQueue(to) = queue.at_closing.then {
        all.push(Needed::Queue(to));
    }
    let relaxed = queue.relaxations.iter().filter_map(|step| step.skill.clone());
    all.extend(relaxed.map(Needed::Skill));
    for step in &queue.escalations {
        match &step.action {
            EscalateAction::MoveQueue(to) => all.push(Needed::Queue(*to)),
            EscalateAction::Reclassify { required, preferred } => {
                all.extend(required.iter().chain(preferred).map(skill_of));
            }
            _ => {}
        }
    }
    all
}

fn skill_of(requirement: &Requirement) -> Needed {
    Needed::Skill(requirement.skill.clone())
}

/// Returns what an outcome of a routing rule, or the fallback, names.
pub fn of_classification(given: &Classification) -> Vec<Needed> {
    let queues = given.queues.iter().copied().map(Needed::Queue);
    let skills = given.required.iter().chain(&given.preferred).map(skill_of);
    let agent = given.preferred_agent.as_ref().map(|first| Needed::Agent(first.agent));
    queues.chain(skills).chain(agent).collect()
}

/// Returns what a routing rule's conditions and outcomes name.
pub fn of_rule(rule: &Rule) -> Vec<Needed> {
    let mut all = of_conditions(&rule.conditions);
    all.extend(rule.parts.iter().flat_map(|(_, given)| of_classification(given)));
    all
}

/// Returns an SLA policy's calendar, and what its conditions name.
pub fn of_sla(sla: &SlaPolicy) -> Vec<Needed> {
    let mut all = of_conditions(&sla.conditions);
    all.extend(sla.calendar.map(Needed::Calendar));
    all
}
