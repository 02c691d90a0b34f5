//! Finds waiting conversations that a configuration change would make unroutable, for example by removing a queue's
//! last agent. The other lints examine only the configuration.

use std::collections::BTreeMap;

use routing::event::ConversationView;
use routing::settings::{AgentSettings, Policy, Requirement};

use super::{Agents, Linter, relaxed};

/// A policy and the tenant's agents, which together determine which agents can serve a conversation.
pub type RoutingSetup<'a> = (&'a Policy, &'a Agents);

/// Returns whether a change to an agent could make waiting conversations unroutable.
///
/// This is the case if the agent leaves a queue, moves to a higher backup tier in a queue, loses a skill or skill
/// level, or has any attribute changed.
pub fn reduces_eligibility(before: &AgentSettings, after: &AgentSettings) -> bool {
    let queues = before.queues.iter().all(|(queue, how)| {
        let now = after.queues.get(queue);
        now.is_some_and(|now| now.tier <= how.tier)
    });
    let skills = before
        .skills
        .iter()
        .all(|(skill, level)| after.skills.get(skill) >= Some(level));
    !queues || !skills || before.attributes != after.attributes
}

/// Describes the `waiting` conversations that are routable under `before` but not under `after`.
///
/// Returns one message for each combination of queue and required skills.
pub fn find_unroutable(before: RoutingSetup<'_>, after: RoutingSetup<'_>, waiting: &[ConversationView]) -> Vec<String> {
    let (before, after) = (Linter::new(before.0, before.1), Linter::new(after.0, after.1));
    let mut found: BTreeMap<(String, String), usize> = BTreeMap::new();
    for view in waiting {
        let Some(queue) = view.queue.filter(|_| before.finds(view) && !after.finds(view)) else {
            continue;
        };
        let asked: Vec<String> = match after.members(queue).is_empty() {
            true => Vec::new(),
            false => view.required.iter().map(describe_requirement).collect(),
        };
        *found.entry((before.queue_name(queue), asked.join(", "))).or_default() += 1;
    }
    let sentence = |((queue, asked), count): ((String, String), usize)| {
        let (who, wait) = match count {
            1 => ("1 conversation".to_owned(), "is waiting"),
            _ => (format!("{count} conversations"), "are waiting"),
        };
        let why = match asked.is_empty() {
            true => "would have no eligible agents".to_owned(),
            false => format!("would have no agent with the required skills ({asked})"),
        };
        format!("{who} {wait} in queue {queue}, which {why}")
    };
    found.into_iter().map(sentence).collect()
}

fn describe_requirement(one: &Requirement) -> String {
    format!("{} {}", one.skill.0, one.level)
}

impl Linter<'_> {
    /// Returns whether a waiting conversation can eventually leave the queue. It can if an agent qualifies for it, now
    /// or after escalation, or if an escalation closes it.
    fn finds(&self, view: &ConversationView) -> bool {
        let Some((id, settings)) = view.queue.and_then(|id| Some((id, self.policy.queues.get(&id)?))) else {
            return false;
        };
        let asked = relaxed(settings, &view.required);
        let serves = |agent: &AgentSettings| {
            let has = |one: &Requirement| agent.skills.get(&one.skill).is_some_and(|level| *level >= one.level);
            asked.iter().all(has) && view.selectors.iter().all(|selector| selector.holds(&agent.attributes))
        };
        let mut members = self.members(id).iter();
        members.any(|(agent, how)| usize::from(how.tier) <= settings.rings.len() && serves(agent))
            || (!settings.escalations.is_empty() && self.moves_on(id, &view.required))
    }
}
