//! Who waits and could be served, and could not any more after a change: a queue that all its agents leave, a skill that only leavers
//! had. The linter looks at what may come; this looks at who is there.

use std::collections::BTreeMap;

use routing::event::ConversationView;
use routing::settings::{AgentSettings, Policy, Requirement};

use super::{Agents, Linter, relaxed};

/// What decides who can be served by whom.
pub type RoutingSetup<'a> = (&'a Policy, &'a Agents);

/// Whether a change of an agent can strand anybody: they lose a queue, a skill or an attribute, or serve later.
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

/// Those of `waiting` whom somebody could serve before and nobody can after, in words; each queue and what is asked for once.
pub fn find_unroutable(before: RoutingSetup<'_>, after: RoutingSetup<'_>, waiting: &[ConversationView]) -> Vec<String> {
    let (before, after) = (Linter::new(before.0, before.1), Linter::new(after.0, after.1));
    let mut found: BTreeMap<(String, String), usize> = BTreeMap::new();
    for view in waiting {
        let Some(queue) = view.queue.filter(|_| before.finds(view) && !after.finds(view)) else {
            continue;
        };
        let asked: Vec<String> = match after.members(queue).is_empty() {
            true => Vec::new(),
            false => view.required.iter().map(words).collect(),
        };
        *found.entry((before.queue_name(queue), asked.join(", "))).or_default() += 1;
    }
    let sentence = |((queue, asked), count): ((String, String), usize)| {
        let (who, wait) = match count {
            1 => ("1 conversation".to_owned(), "waits"),
            _ => (format!("{count} conversations"), "wait"),
        };
        let why = match asked.is_empty() {
            true => "nobody would serve it any more".to_owned(),
            false => format!("nobody there would have what they ask for any more ({asked})"),
        };
        format!("{who} {wait} in queue {queue}, and {why}")
    };
    found.into_iter().map(sentence).collect()
}

fn words(one: &Requirement) -> String {
    format!("{} {}", one.skill.0, one.level)
}

impl Linter<'_> {
    /// Whether somebody may serve it, where it waits or wherever it is moved; or it ends there.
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
