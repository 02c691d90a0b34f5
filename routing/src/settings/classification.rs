//! What a conversation asks for, and the rules that say so.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::decimal::{Decimal, Number};
use crate::ids::{AgentId, QueueId, SkillName};
use crate::json_encoding::Duration;
use crate::payload::Value;

/// A skill that a conversation asks for.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
pub struct Requirement {
    /// Which.
    pub skill: SkillName,
    /// At least this level.
    #[schema(minimum = 1, maximum = 10)]
    pub level: u8,
}

/// What an attribute of the agent must be. All selectors of a conversation must hold.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Selector {
    /// Which attribute of the agent.
    pub attribute: String,
    /// What it must be.
    pub test: SelectorTest,
}

/// A test of an attribute. One that the agent does not have, or that is of another kind, fails all of them but the negative ones.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SelectorTest {
    /// =
    Equals(Value),
    /// ≠
    NotEquals(Value),
    /// <
    Below(i64),
    /// ≤
    AtMost(i64),
    /// >
    Above(i64),
    /// ≥
    AtLeast(i64),
    /// One of these.
    In(Vec<Value>),
    /// None of these.
    NotIn(Vec<Value>),
    /// As the first four of the comparisons, with a limit that is not whole.
    Limit(Comparison, Decimal),
}

/// How a number must compare.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Comparison {
    /// <
    Below,
    /// ≤
    AtMost,
    /// >
    Above,
    /// ≥
    AtLeast,
}

impl Comparison {
    /// Whether what compares so passes.
    pub fn holds(self, ordering: Ordering) -> bool {
        match self {
            Self::Below => ordering.is_lt(),
            Self::AtMost => ordering.is_le(),
            Self::Above => ordering.is_gt(),
            Self::AtLeast => ordering.is_ge(),
        }
    }

    /// The test with this limit.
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
    /// Returns the selector that only human agents pass.
    pub fn not_a_bot() -> Self {
        Self {
            attribute: super::BOT.to_owned(),
            test: SelectorTest::NotEquals(Value::Bool(true)),
        }
    }

    /// Whether an agent with these attributes passes.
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

/// An agent to wait for before anyone else.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Preference {
    /// Who.
    pub agent: AgentId,
    /// For so long; then anybody.
    #[serde(default = "default_wait")]
    #[schema(value_type = Duration)]
    pub wait_ms: u64,
}

fn default_wait() -> u64 {
    crate::limits::LAST_AGENT_WAIT_MS
}

/// What classification gives a conversation; evaluated before the log, carried in the command.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Classification {
    /// In order of admission: the first that admits it takes it. Never empty in a valid command.
    pub queues: Vec<QueueId>,
    /// 0–9, 9 first.
    pub priority: u8,
    /// Needed.
    pub required: Vec<Requirement>,
    /// Adds to the score.
    pub preferred: Vec<Requirement>,
    /// An agent to wait for before anyone else.
    pub preferred_agent: Option<Preference>,
    /// The rule that matched, for the explanation.
    pub rule: Option<String>,
    /// What the agent must be.
    pub selectors: Vec<Selector>,
}

/// One rule; kept in the state, evaluated in `node`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rule {
    /// Name, unique in the list.
    pub name: String,
    /// A CEL expression over the conversation's attributes that gives a boolean.
    pub when: String,
    /// Each rule may be one part of a split: (weight, classification). One part is the usual case. Which part is
    /// taken follows from the conversation's id; the gateway finds it and records it in the command.
    pub parts: Vec<(u32, Classification)>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn selectors_say_what_they_say() {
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
