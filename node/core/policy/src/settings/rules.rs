//! The JSON representations of routing rules and their results.

use routing::command::Value;
use routing::conditions::Conditions;
use routing::ids::QueueId;
use routing::settings::{Classification, Comparison, Preference, Requirement, Rule, Selector, SelectorTest};
use routing::util::decimal::Number;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use protocol::attribute::{Attribute, Limit};

/// A condition on an agent's attribute. If the agent lacks the attribute, only the `not_equals` and `not_in`
/// comparisons are true.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct SelectorBody {
    /// The name of the agent attribute to test.
    #[schema(example = "site")]
    pub attribute: String,
    /// The comparison that the attribute's value must satisfy.
    pub test: TestBody,
}

/// A comparison that is applied to an agent's attribute.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum TestBody {
    /// The attribute equals this value.
    Equals(Attribute),
    /// The attribute is missing or differs from this value.
    NotEquals(Attribute),
    /// The attribute is less than this number.
    Below(Limit),
    /// The attribute is less than or equal to this number.
    AtMost(Limit),
    /// The attribute is greater than this number.
    Above(Limit),
    /// The attribute is greater than or equal to this number.
    AtLeast(Limit),
    /// The attribute equals one of these values.
    In(Vec<Attribute>),
    /// The attribute is missing or equals none of these values.
    NotIn(Vec<Attribute>),
}

impl From<SelectorBody> for Selector {
    fn from(SelectorBody { attribute, test }: SelectorBody) -> Self {
        let all = |values: Vec<Attribute>| values.into_iter().map(Into::into).collect();
        let test = match test {
            TestBody::Equals(value) => SelectorTest::Equals(value.into()),
            TestBody::NotEquals(value) => SelectorTest::NotEquals(value.into()),
            TestBody::Below(Limit(limit)) => Comparison::Below.with(limit),
            TestBody::AtMost(Limit(limit)) => Comparison::AtMost.with(limit),
            TestBody::Above(Limit(limit)) => Comparison::Above.with(limit),
            TestBody::AtLeast(Limit(limit)) => Comparison::AtLeast.with(limit),
            TestBody::In(values) => SelectorTest::In(all(values)),
            TestBody::NotIn(values) => SelectorTest::NotIn(all(values)),
        };
        Self { attribute, test }
    }
}

impl From<&Selector> for SelectorBody {
    fn from(from: &Selector) -> Self {
        let all = |values: &[Value]| values.iter().map(Into::into).collect();
        let test = match &from.test {
            SelectorTest::Equals(value) => TestBody::Equals(value.into()),
            SelectorTest::NotEquals(value) => TestBody::NotEquals(value.into()),
            SelectorTest::Below(limit) => TestBody::Below(Limit(Number::Whole(*limit))),
            SelectorTest::AtMost(limit) => TestBody::AtMost(Limit(Number::Whole(*limit))),
            SelectorTest::Above(limit) => TestBody::Above(Limit(Number::Whole(*limit))),
            SelectorTest::AtLeast(limit) => TestBody::AtLeast(Limit(Number::Whole(*limit))),
            SelectorTest::Limit(how, limit) => {
                let limit = Limit(Number::Fraction(*limit));
                match how {
                    Comparison::Below => TestBody::Below(limit),
                    Comparison::AtMost => TestBody::AtMost(limit),
                    Comparison::Above => TestBody::Above(limit),
                    Comparison::AtLeast => TestBody::AtLeast(limit),
                }
            }
            SelectorTest::In(values) => TestBody::In(all(values)),
            SelectorTest::NotIn(values) => TestBody::NotIn(all(values)),
        };
        Self {
            attribute: from.attribute.clone(),
            test,
        }
    }
}

/// The queues, priority and agent requirements that a routing rule assigns to a conversation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ClassificationBody {
    /// The candidate queues, in order. The conversation enters the first queue that admits it.
    #[schema(min_items = 1, max_items = 8)]
    pub queues: Vec<QueueId>,
    /// The conversation's priority, from 0 (lowest) to 9 (highest).
    #[serde(default = "priority_default")]
    #[schema(maximum = 9)]
    pub priority: u8,
    /// The skills and minimum levels that an agent must have.
    #[serde(default)]
    pub required: Vec<Requirement>,
    /// Optional skills that raise the match score of agents who have them.
    #[serde(default)]
    pub preferred: Vec<Requirement>,
    /// The preferred agent. The conversation waits for this agent before it is offered to others.
    #[serde(default)]
    pub preferred_agent: Option<Preference>,
    /// Conditions on agent attributes. An agent must satisfy all of them.
    #[serde(default)]
    pub selectors: Vec<SelectorBody>,
}

fn priority_default() -> u8 {
    routing::limits::PRIORITY_DEFAULT
}

impl From<ClassificationBody> for Classification {
    fn from(from: ClassificationBody) -> Self {
        Self {
            queues: from.queues,
            priority: from.priority,
            required: from.required,
            preferred: from.preferred,
            preferred_agent: from.preferred_agent,
            rule: None,
            selectors: from.selectors.into_iter().map(Into::into).collect(),
        }
    }
}

impl From<&Classification> for ClassificationBody {
    fn from(from: &Classification) -> Self {
        Self {
            queues: from.queues.clone(),
            priority: from.priority,
            required: from.required.clone(),
            preferred: from.preferred.clone(),
            preferred_agent: from.preferred_agent.clone(),
            selectors: from.selectors.iter().map(Into::into).collect(),
        }
    }
}

/// A routing rule, which classifies the conversations that match its condition.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RuleBody {
    /// The rule's name, which must be unique within the tenant.
    #[schema(min_length = 1, max_length = 64)]
    pub name: String,
    /// The conditions that a conversation must satisfy. A rule without conditions and without `when` always matches.
    #[serde(default, skip_serializing_if = "Conditions::is_empty")]
    pub conditions: Conditions,
    /// A CEL expression that must also be true.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(example = "attributes.plan == 'gold'")]
    pub when: String,
    /// The rule's outcomes. If there are several, matching conversations are split among them by weight.
    pub parts: Vec<PartBody>,
}

/// One outcome of a routing rule, with its share of the matching conversations.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct PartBody {
    /// This outcome's share of the matching conversations, relative to the weights of the rule's other outcomes.
    #[serde(default = "weight_default")]
    pub weight: u32,
    /// The queues, priority and agent requirements for conversations that get this outcome.
    pub classification: ClassificationBody,
}

fn weight_default() -> u32 {
    1
}

/// A tenant's routing rules and fallback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct RulesBody {
    /// The rules, in evaluation order. The first matching rule applies.
    pub rules: Vec<RuleBody>,
    /// The routing for conversations that match no rule.
    #[serde(default)]
    pub fallback: Option<ClassificationBody>,
}

impl From<RuleBody> for Rule {
    fn from(from: RuleBody) -> Self {
        Self {
            name: from.name,
            conditions: from.conditions,
            when: from.when,
            parts: from
                .parts
                .into_iter()
                .map(|part| (part.weight, part.classification.into()))
                .collect(),
        }
    }
}

impl From<&Rule> for RuleBody {
    fn from(from: &Rule) -> Self {
        let part = |(weight, classification): &(u32, Classification)| PartBody {
            weight: *weight,
            classification: classification.into(),
        };
        Self {
            name: from.name.clone(),
            conditions: from.conditions.clone(),
            when: from.when.clone(),
            parts: from.parts.iter().map(part).collect(),
        }
    }
}
