//! Evaluates routing rules to classify a conversation into queues, a priority and skill requirements.
//!
//! Rules are evaluated before a command enters the Raft log. The command carries the result, so replicas never evaluate
//! rules.
//!
//! A rule has [conditions](routing::conditions) and an optional CEL expression, `when`. Both must hold. The expression
//! has these variables:
//!
//! - `attributes`: a map of the conversation's attributes.
//! - `trusted`: the attributes set by a signed token or by staff ([`protocol::attribute::origin`]).
//! - `channel` and `customer`: strings.
//!
//! The first rule that returns `true` applies. A rule that reads a missing attribute does not match, and
//! `has(attributes.x)` tests for presence. A rule that fails for another reason does not match either, and is reported
//! in [`Classified::failed`]. When a rule is saved, [`check()`] limits its size and depth and rejects nested loops.
//! Each evaluation also has a budget of steps and bytes, and fails if it exceeds either.

mod check;
mod metered;
mod syntax;

use std::cell::LazyCell;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use cel::Context;
use cel::objects::{Key, Map};
use moka::sync::Cache;
use routing::command::Value;
use routing::conditions::Facts;
use routing::ids::{Channel, ConversationId, CustomerId, QueueId};
use routing::limits::{ADMISSION_QUEUES_MAX, PRIORITY_DEFAULT, REQUIREMENTS_MAX};
use routing::settings::{Classification, Policy, Preference, Requirement, Rule};
use routing::trust::AttributeTrust;
use routing::util::random::SplitMix64;

use protocol::attribute::float;
use protocol::attribute::origin::{TAG, for_rules};

pub use check::{Position, RuleError, check, check_all, constant, parser_time, use_background_parsers};
pub(crate) use check::{check_expression, compile_over};
pub use metered::as_batch;
pub(crate) use metered::{MeteredExpression, charge_batch, empty_context};

/// The maximum number of compiled CEL programs to cache for routing rules.
const PROGRAM_CACHE_CAPACITY: u64 = 4_096;

/// The conversation data available to routing rules.
#[derive(Clone, Copy, Debug)]
pub struct RuleContext<'a> {
    /// The conversation's attributes.
    pub attributes: &'a BTreeMap<String, Value>,
    /// The trust in `attributes`, which decides the ones that are also in `trusted`.
    pub trust: &'a AttributeTrust,
    /// The conversation's tags. Rules see each as the trusted attribute `tag.NAME`.
    pub tags: &'a BTreeSet<String>,
    /// The conversation's channel, which rules see as the string `channel`.
    pub channel: &'a Channel,
    /// The customer's ID, which rules see as the string `customer`.
    pub customer: &'a CustomerId,
    /// The text of the first message, if the conversation starts with one.
    pub message: Option<&'a str>,
}

/// Routing options in the request that starts a conversation. They override or extend the result of the routing rules.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RoutingOverrides {
    /// Queues that replace those chosen by the rules. Empty means no override.
    pub queues: Vec<QueueId>,
    /// A priority that replaces the one chosen by the rules.
    pub priority: Option<u8>,
    /// Required skills to add to those from the rules. If both name a skill, the higher level applies.
    pub required: Vec<Requirement>,
    /// Preferred skills to add to those from the rules. If both name a skill, the higher level applies.
    pub preferred: Vec<Requirement>,
    /// A preferred agent that replaces the one chosen by the rules.
    pub preferred_agent: Option<Preference>,
}

/// The result of evaluating routing rules for a conversation: how to route it, and which rules failed to evaluate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Classified {
    /// The queues, priority and skill requirements to route the conversation with.
    pub classification: Classification,
    /// The name and error message of each rule that failed to evaluate.
    pub failed: Vec<(String, String)>,
}

/// An error that prevents routing rules from classifying a conversation.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ClassifyError {
    /// No rule matched, the tenant has no fallback, and the request named no queue.
    #[error("no routing rule matches, and the tenant has no fallback queue")]
    NothingMatches,
    /// The rules and the request together specify too many required and preferred skills. Holds the count.
    #[error("the routing rules and the request specify {0} skills in total; at most {REQUIREMENTS_MAX} are allowed")]
    TooManyRequirements(usize),
    /// The rule or the request specifies too many queues. Holds the count.
    #[error("the routing rule or the request specifies {0} queues; at most {ADMISSION_QUEUES_MAX} are allowed")]
    TooManyQueues(usize),
}

/// An evaluator of routing rules that caches compiled CEL programs. Each node shares one instance.
pub struct Classifier {
    programs: Cache<String, Option<Arc<MeteredExpression>>>,
}

impl Default for Classifier {
    fn default() -> Self {
        Self {
            programs: Cache::new(PROGRAM_CACHE_CAPACITY),
        }
    }
}

/// Returns the pseudorandom number used to pick an outcome when a routing rule splits traffic by weight. It is derived
/// from the conversation ID, so a conversation always gets the same outcome.
pub fn split_draw(conversation: ConversationId) -> u64 {
    const SPLITS: u64 = 0x73_706c_6974;
    SplitMix64::new(conversation.0 as u64 ^ (conversation.0 >> 64) as u64 ^ SPLITS).draw()
}

/// Returns the routing for conversations that match no rule.
///
/// `explicit` is the tenant's configured fallback, which is returned if present. Otherwise, a tenant with no rules and
/// exactly one queue falls back to that queue. In all other cases the result is `None`.
pub fn fallback(
    rules: &[Rule],
    explicit: Option<&Classification>,
    queues: impl IntoIterator<Item = QueueId>,
) -> Option<Classification> {
    let mut queues = queues.into_iter();
    let only = || match (queues.next(), queues.next()) {
        (Some(queue), None) if rules.is_empty() => Some(Classification {
            queues: vec![queue],
            priority: PRIORITY_DEFAULT,
            ..Classification::default()
        }),
        _ => None,
    };
    explicit.cloned().or_else(only)
}

/// Returns whether the text of a CEL expression names the attribute `name` of the variable `trusted`. It serves warnings,
/// and misses a name that is computed.
pub(crate) fn reads_trusted(source: &str, name: &str) -> bool {
    let continues = |rest: &str| rest.starts_with(|c: char| c.is_alphanumeric() || c == '_');
    let spellings = [
        format!("trusted.{name}"),
        format!("trusted['{name}']"),
        format!("trusted[\"{name}\"]"),
        format!("'{name}' in trusted"),
    ];
    spellings
        .iter()
        .any(|spelling| source.split(spelling.as_str()).skip(1).any(|rest| !continues(rest)))
}

/// Returns a policy's classification for conversations that match no rule. See [`fallback`].
pub fn fallback_of(policy: &Policy) -> Option<Classification> {
    fallback(&policy.rules, policy.fallback.as_ref(), policy.queues.keys().copied())
}

impl Classifier {
    /// Classifies a conversation with the first matching rule or the fallback, and then applies the overrides in
    /// `wishes`.
    ///
    /// `draw` picks the outcome if the rule splits traffic by weight. Obtain it from [`split_draw`].
    ///
    /// # Errors
    /// Returns an error if no rule, fallback or override provides a queue, or if the result has too many queues or
    /// skills.
    pub fn classify(
        &self,
        rules: &[Rule],
        fallback: Option<&Classification>,
        situation: RuleContext<'_>,
        wishes: &RoutingOverrides,
        draw: u64,
    ) -> Result<Classified, ClassifyError> {
        let mut failed = Vec::new();
        let is_used = |name: &str| rules.iter().any(|rule| rule.when.contains(name));
        let context = LazyCell::new(|| rule_context(situation, is_used));
        let facts = Facts {
            channel: Some(situation.channel),
            customer: Some(situation.customer),
            tags: Some(situation.tags),
            attributes: Some(situation.attributes),
            trust: Some(situation.trust),
            message: situation.message,
            ..Facts::default()
        };
        let mut found = None;
        for rule in rules.iter().filter(|rule| rule.conditions.matches(&facts)) {
            let outcome = if rule.when.is_empty() {
                Ok(true)
            } else {
                self.matches(rule, &context)
            };
            match outcome {
                Ok(true) => {
                    found = part(rule, draw).map(|part| (part, Some(rule.name.clone())));
                    break;
                }
                Ok(false) => {}
                Err(why) => failed.push((rule.name.clone(), why)),
            }
        }
        let (mut classification, rule) = match (found, fallback) {
            (Some((part, rule)), _) => (part.clone(), rule),
            (None, Some(fallback)) => (fallback.clone(), None),
            (None, None) if wishes.queues.is_empty() => return Err(ClassifyError::NothingMatches),
            (None, None) => (
                Classification {
                    priority: PRIORITY_DEFAULT,
                    ..Classification::default()
                },
                None,
            ),
        };
        classification.rule = rule;
        grant(wishes, &mut classification)?;
        Ok(Classified { classification, failed })
    }

    fn matches(&self, rule: &Rule, context: &Context<'_, '_>) -> Result<bool, String> {
        let program = self.program(&rule.when).ok_or("the expression does not compile")?;
        match program.evaluate(context) {
            Ok(cel::Value::Bool(truth)) => Ok(truth),
            Ok(other) => Err(format!(
                "the expression returns {} instead of a boolean",
                other.type_of()
            )),
            Err(error) if error.is_missing_key() => Ok(false),
            Err(error) => Err(error.to_string()),
        }
    }

    fn program(&self, when: &str) -> Option<Arc<MeteredExpression>> {
        self.programs
            .get_with_by_ref(when, || check::compile(when).ok().map(Arc::new))
    }
}

/// Returns a context with the variables for which `is_used` holds. Each variable is a copy of its data.
fn rule_context<'v>(situation: RuleContext<'_>, is_used: impl Fn(&str) -> bool) -> Context<'static, 'v> {
    let mut context = empty_context();
    let (attributes, trusted) = for_rules(situation.attributes, situation.trust);
    for (name, values) in [("attributes", attributes), ("trusted", trusted)] {
        if !is_used(name) {
            continue;
        }
        let values = values
            .into_iter()
            .map(|(key, value)| (Key::from(key.to_owned()), cel_value(value)));
        let tags = situation.tags.iter();
        let tags = tags.map(|tag| (Key::from(format!("{TAG}{tag}")), cel::Value::Bool(true)));
        let map = Arc::new(values.chain(tags).collect::<HashMap<Key, cel::Value>>());
        context.add_variable_from_value(name, cel::Value::Map(Map { map }));
    }
    for (name, value) in [("channel", &situation.channel.0), ("customer", &situation.customer.0)] {
        if is_used(name) {
            context.add_variable_from_value(name, value.clone());
        }
    }
    context
}

/// Selects one of a rule's weighted outcomes, using `draw` as the random number.
fn part(rule: &Rule, draw: u64) -> Option<&Classification> {
    let total: u64 = rule.parts.iter().map(|(weight, _)| u64::from(*weight)).sum();
    let mut left = draw.checked_rem(total)?;
    for (weight, classification) in &rule.parts {
        match left.checked_sub(u64::from(*weight)) {
            Some(rest) => left = rest,
            None => return Some(classification),
        }
    }
    None
}

fn grant(wishes: &RoutingOverrides, classification: &mut Classification) -> Result<(), ClassifyError> {
    if !wishes.queues.is_empty() {
        classification.queues = wishes.queues.clone();
    }
    if let Some(priority) = wishes.priority {
        classification.priority = priority;
    }
    if wishes.preferred_agent.is_some() {
        classification.preferred_agent = wishes.preferred_agent.clone();
    }
    merge(&mut classification.required, &wishes.required);
    merge(&mut classification.preferred, &wishes.preferred);
    let asked = classification.required.len() + classification.preferred.len();
    if asked > REQUIREMENTS_MAX {
        return Err(ClassifyError::TooManyRequirements(asked));
    }
    if classification.queues.len() > ADMISSION_QUEUES_MAX {
        return Err(ClassifyError::TooManyQueues(classification.queues.len()));
    }
    Ok(())
}

/// Adds the skill requirements in `wished` to `given`, and sorts the result by skill. A skill in both lists gets the
/// higher level.
fn merge(given: &mut Vec<Requirement>, wished: &[Requirement]) {
    let mut levels: BTreeMap<_, u8> = BTreeMap::new();
    for requirement in given.drain(..).chain(wished.iter().cloned()) {
        let level = levels.entry(requirement.skill).or_default();
        *level = requirement.level.max(*level);
    }
    given.extend(levels.into_iter().map(|(skill, level)| Requirement { skill, level }));
}

fn cel_value(value: &Value) -> cel::Value {
    match value {
        Value::Text(text) => text.clone().into(),
        Value::Number(number) => cel::Value::Int(*number),
        // CEL can compare integers with floats, and its decimal literals are floats too.
        Value::Decimal(decimal) => cel::Value::Float(float(*decimal)),
        Value::Bool(truth) => cel::Value::Bool(*truth),
    }
}

#[cfg(test)]
mod tests;
