//! Lints for routing rules, including rules that split traffic by weight, and for the fallback that applies when no
//! rule matches.

use std::collections::BTreeSet;

use routing::ids::{QueueId, SkillName};
use routing::settings::{Classification, EscalateAction, Requirement};

use super::{FindingSubject, Linter, spot};
use crate::rules::{RuleError, check_all, constant, fallback_of};
use crate::toml_input::format_duration;

impl Linter<'_> {
    pub(super) fn rules(&mut self) {
        let policy = self.policy;
        for (rule, error) in check_all(&policy.rules, policy.fallback.as_ref()) {
            let at = match rule {
                Some(at) => {
                    let key = match error {
                        RuleError::Condition(_) => "conditions",
                        RuleError::DuplicateName(_) => "name",
                        RuleError::NoParts | RuleError::NoQueue(_) => "parts",
                        _ => "when",
                    };
                    spot(FindingSubject::Rule(at, None), key)
                }
                None => spot(FindingSubject::Fallback, ""),
            };
            self.error("rule_invalid", at, error.to_string());
        }
        self.shadows();
        for (at, rule) in policy.rules.iter().enumerate() {
            for (part, (weight, given)) in rule.parts.iter().enumerate() {
                // Tenant files write a rule's only part inline, so report the rule itself.
                let thing = FindingSubject::Rule(at, (rule.parts.len() > 1).then_some(part));
                if *weight == 0 && rule.parts.len() > 1 {
                    self.warning(
                        "split_part_never",
                        spot(thing.clone(), "weight"),
                        "this part of the rule's split has weight 0 and is never selected",
                    );
                }
                self.classification(thing, given);
            }
        }
        match &fallback_of(policy) {
            Some(given) => self.classification(FindingSubject::Fallback, given),
            None => {
                let catches_all = policy.rules.iter().any(|rule| constant(rule) == Some(true));
                if !catches_all {
                    let why =
                        "no fallback or catch-all rule is defined, so conversations that match no rule are rejected";
                    self.warning("fallback_missing", spot(FindingSubject::Fallback, ""), why);
                }
            }
        }
        self.unreached();
    }

    fn shadows(&mut self) {
        let mut always: Option<&str> = None;
        let policy = self.policy;
        for (at, rule) in policy.rules.iter().enumerate() {
            let key = if rule.when.is_empty() { "conditions" } else { "when" };
            let here = spot(FindingSubject::Rule(at, None), key);
            if let Some(earlier) = always {
                let why = format!("this rule is never evaluated because the earlier rule `{earlier}` always matches");
                self.warning("rule_shadowed", here, why);
                continue;
            }
            let mut before = policy.rules[..at].iter();
            let same =
                before.find(|other| other.conditions == rule.conditions && other.when.trim() == rule.when.trim());
            if let Some(earlier) = same.map(|other| &other.name) {
                let why =
                    format!("this rule never applies because the earlier rule `{earlier}` has the same condition");
                self.warning("rule_shadowed", here, why);
                continue;
            }
            match constant(rule) {
                Some(true) => always = Some(&rule.name),
                Some(false) => self.warning("rule_never", here, "the rule's condition is always false"),
                None => {}
            }
        }
    }

    /// Validates the queues, skills and preferred agent that a routing rule or the fallback assigns to conversations.
    fn classification(&mut self, thing: FindingSubject, given: &Classification) {
        let policy = self.policy;
        for (key, asked) in [("required", &given.required), ("preferred", &given.preferred)] {
            self.known_skills(&thing, key, asked);
        }
        for one in &given.preferred {
            let somebody = self.agents.values().any(|agent| agent.skills.contains_key(&one.skill));
            if !self.agents.is_empty() && !somebody {
                let why = format!(
                    "no agent has the preferred skill `{}`, so it has no effect",
                    one.skill.0
                );
                self.warning("preferred_skill_unknown_to_all", spot(thing.clone(), "preferred"), why);
            }
        }
        let known: Vec<QueueId> = given
            .queues
            .iter()
            .copied()
            .filter(|id| policy.queues.contains_key(id))
            .collect();
        if known.len() < given.queues.len() {
            self.error(
                "unknown_queue",
                spot(thing.clone(), "queues"),
                "a target queue is not in the policy",
            );
        }
        if let Some(preference) = &given.preferred_agent {
            let here = spot(thing.clone(), "preferred_agent");
            if !self.agents.is_empty() && !self.agents.contains_key(&preference.agent) {
                self.error("unknown_agent", here.clone(), "the preferred agent was not found");
            }
            let target_ms = known.first().map_or(0, |id| policy.queues[id].sla_threshold_ms);
            if preference.wait_ms > target_ms && target_ms > 0 {
                let why = format!(
                    "the wait for the preferred agent ({}) exceeds the queue's SLA threshold ({})",
                    format_duration(preference.wait_ms),
                    format_duration(target_ms)
                );
                self.warning("preference_beyond_target", here, why);
            }
        }
        if !self.agents.is_empty() {
            self.satisfiable(&thing, given, &known);
        }
    }

    pub(super) fn known_skills(&mut self, thing: &FindingSubject, key: &'static str, asked: &[Requirement]) {
        for one in asked {
            if !self.policy.skills.contains_key(&one.skill) {
                let why = format!("skill `{}` is not defined in the policy", one.skill.0);
                self.error("unknown_skill", spot(thing.clone(), key), why);
            }
        }
    }

    /// Reports a routing rule that requires skills that no agent in its target queue has. This is a warning if an
    /// escalation ends the wait, and an error otherwise.
    fn satisfiable(&mut self, thing: &FindingSubject, given: &Classification, known: &[QueueId]) {
        let able: Vec<bool> = known.iter().map(|id| self.serves(*id, &given.required)).collect();
        for (id, able) in known.iter().zip(&able) {
            // Empty queues are reported separately, as `queue_without_agents`.
            if *able || self.members(*id).is_empty() {
                continue;
            }
            let asked: Vec<String> = given
                .required
                .iter()
                .map(|one| format!("{} {}", one.skill.0, one.level))
                .collect();
            let (queue, asked) = (self.queue_name(*id), asked.join(", "));
            let here = spot(thing.clone(), "required");
            if self.moves_on(*id, &given.required) {
                let why = format!(
                    "no agent in queue {queue} has the required skills ({asked}), even after relaxation, so \
                     conversations wait until they are escalated"
                );
                self.warning("rule_needs_escalation", here, why);
            } else {
                let why = format!(
                    "no agent in queue {queue} has the required skills ({asked}), even after \
                    relaxation, so conversations would wait forever"
                );
                self.error("rule_unsatisfiable", here, why);
            }
        }
    }

    fn serves(&self, id: QueueId, required: &[Requirement]) -> bool {
        let settings = self.policy.queues.get(&id);
        settings.is_some_and(|settings| self.can_serve(id, settings, required))
    }

    /// Returns whether a conversation in the queue `id` can reach an agent with the `required` skills, directly or
    /// through escalations. Also returns `true` if an escalation closes the conversation.
    pub(super) fn moves_on(&self, id: QueueId, required: &[Requirement]) -> bool {
        let mut seen: BTreeSet<(QueueId, Vec<Requirement>)> = BTreeSet::new();
        let mut to_see = vec![(id, required.to_vec())];
        while let Some((id, required)) = to_see.pop() {
            if !seen.insert((id, required.clone())) {
                continue;
            }
            let Some(settings) = self.policy.queues.get(&id) else {
                continue;
            };
            if self.can_serve(id, settings, &required) {
                return true;
            }
            for step in &settings.escalations {
                match &step.action {
                    EscalateAction::Close { .. } => return true,
                    EscalateAction::MoveQueue(to) => to_see.push((*to, required.clone())),
                    EscalateAction::Reclassify { required, .. } => to_see.push((id, required.clone())),
                    EscalateAction::RaisePriority(_) => {}
                }
            }
        }
        false
    }

    /// Warns about unused queues and skills: queues that never receive conversations, and skills that no rule or
    /// escalation asks for.
    fn unreached(&mut self) {
        let policy = self.policy;
        let parts = policy
            .rules
            .iter()
            .flat_map(|rule| rule.parts.iter().map(|(_, given)| given));
        let fallback = fallback_of(policy);
        let given: Vec<&Classification> = parts.chain(&fallback).collect();
        let mut reached: BTreeSet<QueueId> = given.iter().flat_map(|given| given.queues.iter().copied()).collect();
        let mut asked: BTreeSet<&SkillName> = BTreeSet::new();
        asked.extend(
            given
                .iter()
                .flat_map(|given| given.required.iter().chain(&given.preferred))
                .map(|one| &one.skill),
        );
        for settings in policy.queues.values() {
            reached.extend(super::moves::leads_to(settings).map(|(to, _)| to));
            for step in &settings.escalations {
                if let EscalateAction::Reclassify { required, preferred } = &step.action {
                    asked.extend(required.iter().chain(preferred).map(|one| &one.skill));
                }
            }
        }
        for id in policy.queues.keys().filter(|id| !reached.contains(*id)) {
            let why = "no rule, escalation or closed queue routes to this queue; only transfers and explicit requests can reach it";
            self.warning("queue_unreached", spot(FindingSubject::Queue(*id), ""), why);
        }
        for skill in policy.skills.keys().filter(|skill| !asked.contains(*skill)) {
            let why = "no rule or escalation uses this skill; it applies only when explicitly requested";
            self.warning("skill_unasked", spot(FindingSubject::Skill(skill.clone()), ""), why);
        }
    }
}
