//! Lints for rules and SLA policies that expect an unverified attribute among the trusted ones.

use routing::command::STAFF_ATTRIBUTES;
use routing::conditions::{Conditions, Field};
use routing::conversation::turn::INFERRED_LABELS;
use routing::settings::Policy;

use super::{Agents, Finding, FindingSubject, Linter, spot};
use crate::resources::{AutomationRule, Flow};
use crate::rules::reads_trusted;

/// Returns a `trusted_attribute_unverified` warning for each routing rule, SLA policy and automation rule that tests
/// `trusted.NAME`, where one of `flows` or a label derives `NAME` from a customer's input. Each resource comes after its name.
pub fn lint_trust(policy: &Policy, flows: &[(String, Flow)], automation: &[(String, AutomationRule)]) -> Vec<Finding> {
    let agents = Agents::new();
    let mut look = Linter::new(policy, &agents);
    let mut unverified = Vec::new();
    for label in INFERRED_LABELS {
        let why = "if kaiwa infers it from the customer's message".to_owned();
        unverified.push((label.trim_start_matches(STAFF_ATTRIBUTES), why, ""));
    }
    for (flow_name, flow) in flows {
        for (step, _, name) in flow.unverified_attributes() {
            let why = format!(
                "because step {} of the flow `{flow_name}` derives it from the customer's input",
                step + 1
            );
            unverified.push((
                name,
                why,
                ", or set `vouch = true` once the flow has verified the customer",
            ));
        }
    }
    for (name, why, remedy) in unverified {
        let message = format!("`trusted.{name}` lacks the value {why}. Test the unverified attribute instead{remedy}");
        let mut spots = Vec::new();
        for (at, rule) in policy.rules.iter().enumerate() {
            if reads_trusted(&rule.when, name) {
                spots.push(spot(FindingSubject::Rule(at, None), "when"));
            } else if tests_trusted(&rule.conditions, name) {
                spots.push(spot(FindingSubject::Rule(at, None), "conditions"));
            }
        }
        for (at, sla) in policy.slas.iter().enumerate() {
            if tests_trusted(&sla.conditions, name) {
                spots.push(spot(FindingSubject::Sla(at), "conditions"));
            }
        }
        for (at, (rule_name, rule)) in automation.iter().enumerate() {
            if tests_trusted(&rule.conditions, name) {
                spots.push(spot(
                    FindingSubject::AutomationRule(at, rule_name.clone()),
                    "conditions",
                ));
            }
        }
        for here in spots {
            look.warning("trusted_attribute_unverified", here, message.clone());
        }
    }
    look.found
}

fn tests_trusted(conditions: &Conditions, name: &str) -> bool {
    let mut all = conditions.all.iter().chain(&conditions.any);
    all.any(|condition| matches!(&condition.field, Field::Trusted(tested) if tested == name))
}
