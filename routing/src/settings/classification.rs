//! The routing requirements of a conversation, and the rules that determine them.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::conditions::Conditions;
use crate::ids::{AgentId, QueueId, SkillName};
use crate::payload::Value;
use crate::util::decimal::{Decimal, Number};
use crate::util::json_encoding::Duration;

/// A skill that a conversation requires or prefers in an agent, together with the minimum level.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
pub struct Requirement {
    /// The name of a skill that the tenant has defined.
    pub skill: SkillName,
    /// The minimum level, from 1 (lowest) to 10 (highest).
    #[schema(minimum = 1, maximum = 10)]
    pub level: u8,
}

/// A condition on an agent attribute. An agent is eligible for a conversation only if they satisfy all of its
/// selectors.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Selector {
    /// The name of the agent attribute to test.
    pub attribute: String,
    /// The test that the attribute's value must pass.
    pub test: SelectorTest,
}

/// A test of an agent attribute's value. An attribute that is missing or has a different type passes only `NotEquals`
/// and `NotIn`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SelectorTest {
    /// The attribute equals this value.
    Equals(Value),
    /// The attribute is missing or differs from this value.
    NotEquals(Value),
    /// The attribute is a number less than this integer.
    Below(i64),
    /// The attribute is a number less than or equal to this integer.
    AtMost(i64),
    /// The attribute is a number greater than this integer.
    Above(i64),
    /// The attribute is a number greater than or equal to this integer.
    AtLeast(i64),
    /// The attribute equals one of these values.
    In(Vec<Value>),
    /// The attribute is missing or equals none of these values.
    NotIn(Vec<Value>),
    /// Compares a numeric attribute with a decimal limit, using the given operator.
    Limit(Comparison, Decimal),
}

/// An operator that compares a numeric attribute with a limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Comparison {
    /// The value must be less than the limit.
    Below,
    /// The value must be less than or equal to the limit.
    AtMost,
    /// The value must be greater than the limit.
    Above,
    /// The value must be greater than or equal to the limit.
    AtLeast,
}

impl Comparison {
    /// Returns whether `ordering`, the result of comparing a value with the limit, satisfies this operator.
    pub fn holds(self, ordering: Ordering) -> bool {
        match self {
            Self::Below => ordering.is_lt(),
            Self::AtMost => ordering.is_le(),
            Self::Above => ordering.is_gt(),
            Self::AtLeast => ordering.is_ge(),
        }
    }

    /// Returns the selector test that applies this operator to `limit`.
    pub fn with(self, limit: Number) -> SelectorTest {
        match (self, limit) {
            (_, Number::Fraction(limit)) => SelectorTest::Limit(self, limit),
            (Self::Below, Number::Whole(limit)) => SelectorTest::Below(limit),
            (Self::AtMost, Number::Whole(limit)) => SelectorTest::AtMost(limit),
            (Self::Above, Number::Whole(limit)) => SelectorTest::Above(limit),
            (Self::AtLeast, Number::Whole(limit)) => SelectorTest::AtLeast(limit),
        }
    }
}

impl Selector {
    /// Returns a condition on agent attributes that excludes bots and matches only human agents.
    pub fn not_a_bot() -> Self {
        Self {
            attribute: super::BOT.to_owned(),
            test: SelectorTest::NotEquals(Value::Bool(true)),
        }
    }

    /// Returns whether an agent with these attributes satisfies the selector.
    pub fn holds(&self, attributes: &BTreeMap<String, Value>) -> bool {
        let is = attributes.get(&self.attribute);
        let compared = |how: Comparison, limit: Value| {
            let ordering = is.and_then(|is| is.compare(&limit));
            ordering.is_some_and(|ordering| how.holds(ordering))
        };
        match &self.test {
            SelectorTest::Equals(value) => is == Some(value),
            SelectorTest::NotEquals(value) => is != Some(value),
            SelectorTest::Below(limit) => compared(Comparison::Below, Value::Number(*limit)),
            SelectorTest::AtMost(limit) => compared(Comparison::AtMost, Value::Number(*limit)),
            SelectorTest::Above(limit) => compared(Comparison::Above, Value::Number(*limit)),
            SelectorTest::AtLeast(limit) => compared(Comparison::AtLeast, Value::Number(*limit)),
            SelectorTest::Limit(how, limit) => compared(*how, Value::Decimal(*limit)),
            SelectorTest::In(values) => is.is_some_and(|is| values.contains(is)),
            SelectorTest::NotIn(values) => is.is_none_or(|is| !values.contains(is)),
        }
    }
}

/// A preferred agent, for whom a conversation is reserved before it is offered to others.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Preference {
    /// The agent who is offered the conversation first.
    pub agent: AgentId,
    /// How long the conversation is reserved for the preferred agent, in milliseconds. After that, any eligible agent
    /// can take it.
    #[serde(default = "default_wait")]
    #[schema(value_type = Duration)]
    pub wait_ms: u64,
}

fn default_wait() -> u64 {
    crate::limits::LAST_AGENT_WAIT_MS
}

/// The result of evaluating the routing rules for a conversation: its queues, priority and agent requirements. The
/// server evaluates the rules before it submits a command, and includes the result in that command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Classification {
    /// The candidate queues, in order of preference. The conversation joins the first that admits it. Must not be
    /// empty.
    pub queues: Vec<QueueId>,
    /// The priority, from 0 (lowest) to 9 (highest).
    pub priority: u8,
    /// The skills that an agent must have.
    pub required: Vec<Requirement>,
    /// The skills that make an agent a better match but are not required.
    pub preferred: Vec<Requirement>,
    /// An agent for whom the conversation is reserved before it is offered to others.
    pub preferred_agent: Option<Preference>,
    /// The name of the routing rule that matched, if any. It appears in routing explanations.
    pub rule: Option<String>,
    /// The conditions that an agent's attributes must satisfy.
    pub selectors: Vec<Selector>,
}

/// A routing rule, which sets the queues, priority and agent requirements of new conversations that match its
/// condition. The state machine only stores rules. The server evaluates them before it submits a command.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// The rule's name, unique within the tenant.
    pub name: String,
    /// The conditions that a conversation must satisfy.
    #[serde(default)]
    pub conditions: Conditions,
    /// A boolean CEL expression that must also hold, or an empty string for none.
    pub when: String,
    /// The rule's possible outcomes, as (weight, classification). Most rules have only one. If there are several,
    /// traffic is split between them by weight, based on the conversation's ID.
    pub parts: Vec<(u32, Classification)>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_test_agent_attributes() {
        let attributes = BTreeMap::from([
            ("site".to_owned(), Value::Text("osaka".to_owned())),
            ("years".to_owned(), Value::Number(5)),
            ("rating".to_owned(), Value::number("4.5").unwrap()),
        ]);
        let text = |text: &str| Value::Text(text.to_owned());
        let limit = |how: Comparison, text: &str| how.with(Decimal::read(text).unwrap());
        let cases = [
            ("rating", limit(Comparison::AtLeast, "4.50"), true),
            ("rating", limit(Comparison::Above, "4.5"), false),
            ("rating", limit(Comparison::Below, "5"), true),
            ("rating", limit(Comparison::AtMost, "4"), false),
            ("rating", SelectorTest::Equals(Value::number("4.500").unwrap()), true),
            ("years", limit(Comparison::Above, "4.9"), true),
            ("site", limit(Comparison::Above, "0.1"), false),
            ("site", SelectorTest::Equals(text("osaka")), true),
            ("site", SelectorTest::Equals(text("kyoto")), false),
            ("site", SelectorTest::NotEquals(text("kyoto")), true),
            ("site", SelectorTest::In(vec![text("kyoto"), text("osaka")]), true),
            ("site", SelectorTest::NotIn(vec![text("osaka")]), false),
            ("site", SelectorTest::AtLeast(1), false),
            ("years", SelectorTest::Below(5), false),
            ("years", SelectorTest::AtMost(5), true),
            ("years", SelectorTest::Above(5), false),
            ("years", SelectorTest::AtLeast(5), true),
            ("gone", SelectorTest::Equals(text("x")), false),
            ("gone", SelectorTest::NotEquals(text("x")), true),
            ("gone", SelectorTest::In(vec![text("x")]), false),
            ("gone", SelectorTest::NotIn(vec![text("x")]), true),
            ("gone", SelectorTest::AtMost(9), false),
        ];
        for (attribute, test, expected) in cases {
            let selector = Selector {
                attribute: attribute.to_owned(),
                test,
            };
            assert_eq!(selector.holds(&attributes), expected, "{selector:?}");
        }
    }
}
