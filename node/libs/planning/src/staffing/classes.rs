//! Splits the conversations of a queue and channel by the agents who can take them.

use routing::conditions::{Condition, Facts, Field};
use routing::ids::{Channel, QueueId};
use routing::limits::PRIORITY_DEFAULT;
use routing::settings::{AgentSettings, Classification, EscalateAction, Policy, Requirement, Rule};

use super::input::DemandShare;

/// The conversations of one queue and channel that the same agents can take. Each class must meet the goals.
pub(super) struct Class {
    /// The index of the queue and channel in the demand.
    pub series: usize,
    pub channel: Channel,
    /// The class's fraction of that series.
    pub share: f64,
    /// The classifications, whose fractions add up to `share`.
    pub variants: Vec<(f64, Classification)>,
    /// The indexes of the agents who are staffed for the class, in ascending order.
    pub agents: Vec<usize>,
}

/// Returns the weighted classifications of a queue's conversations, from the planner's `mix` or else from the rules.
pub(super) fn variants(
    policy: &Policy,
    queue: QueueId,
    channel: &Channel,
    mix: &[DemandShare],
) -> Vec<(f64, Classification)> {
    let plain = |priority, required: &[Requirement]| Classification {
        queues: vec![queue],
        priority,
        required: required.to_vec(),
        ..Classification::default()
    };
    if !mix.is_empty() {
        return mix
            .iter()
            .map(|part| (part.weight, plain(part.priority, &part.required)))
            .collect();
    }
    let mut variants = Vec::new();
    for rule in policy.rules.iter().filter(|rule| can_match(rule, channel)) {
        let total: f64 = rule.parts.iter().map(|(weight, _)| f64::from(*weight)).sum();
        variants.extend(
            rule.parts
                .iter()
                .map(|(weight, part)| (f64::from(*weight) / total, part.clone())),
        );
    }
    variants.extend(policy.fallback.clone().map(|fallback| (1.0, fallback)));
    variants.retain(|(weight, variant)| *weight > 0.0 && variant.queues.first() == Some(&queue));
    if variants.is_empty() {
        variants.push((1.0, plain(PRIORITY_DEFAULT, &[])));
    }
    variants
}

/// Returns whether the rule's conditions allow the channel. A forecast says nothing about the other fields.
fn can_match(rule: &Rule, channel: &Channel) -> bool {
    let facts = Facts {
        channel: Some(channel),
        ..Facts::default()
    };
    let can_hold = |condition: &Condition| condition.field != Field::Channel || condition.matches(&facts);
    let (all, any) = (&rule.conditions.all, &rule.conditions.any);
    all.iter().all(can_hold) && (any.is_empty() || any.iter().any(can_hold))
}

/// Combines the variants that the same agents can take into classes.
pub(super) fn split(
    policy: &Policy,
    agents: &[AgentSettings],
    series: usize,
    channel: &Channel,
    variants: Vec<(f64, Classification)>,
) -> Vec<Class> {
    let total: f64 = variants.iter().map(|(weight, _)| weight).sum();
    let mut classes: Vec<Class> = Vec::new();
    for (weight, variant) in variants {
        let (share, agents) = (weight / total, first_eligible(policy, agents, channel, &variant));
        match classes.iter_mut().find(|class| class.agents == agents) {
            Some(class) => {
                class.share += share;
                class.variants.push((share, variant));
            }
            None => classes.push(Class {
                series,
                channel: channel.clone(),
                share,
                variants: vec![(share, variant)],
                agents,
            }),
        }
    }
    classes
}

/// Returns the agents who can take a conversation at once. If there are none, returns those whom it reaches by
/// overflow. Otherwise, backup agents are staffed for their own work, and the simulation finds out how much they help.
fn first_eligible(
    policy: &Policy,
    agents: &[AgentSettings],
    channel: &Channel,
    variant: &Classification,
) -> Vec<usize> {
    let mut queue = variant.queues[0];
    let settings = &policy.queues[&queue];
    let mut required = variant.required.clone();
    let mut stages = vec![(queue, required.clone(), false), (queue, required.clone(), true)];
    for relaxation in &settings.relaxations {
        required = relaxation.lowered(&required);
        stages.push((queue, required.clone(), true));
    }
    for escalation in &settings.escalations {
        match &escalation.action {
            EscalateAction::MoveQueue(target) => queue = *target,
            EscalateAction::Reclassify { required: new, .. } => required.clone_from(new),
            EscalateAction::RaisePriority(_) | EscalateAction::Close { .. } => continue,
        }
        stages.push((queue, required.clone(), true));
    }
    let primary = settings.rings_always(0);
    let mut eligible = stages.iter().map(|(queue, required, with_backups)| {
        let can_take = |agent: &AgentSettings| {
            agent
                .queues
                .get(queue)
                .is_some_and(|member| *with_backups || primary.serve(member.tier))
                && agent.capacity.serves(channel)
                && required
                    .iter()
                    .all(|need| agent.skills.get(&need.skill) >= Some(&need.level))
                && variant
                    .selectors
                    .iter()
                    .all(|selector| selector.holds(&agent.attributes))
        };
        (0..agents.len())
            .filter(|index| can_take(&agents[*index]))
            .collect::<Vec<_>>()
    });
    eligible.find(|agents| !agents.is_empty()).unwrap_or_default()
}
