//! Conditions on a conversation, shared by routing rules, SLA policies, automation rules and views.
//!
//! Evaluation is deterministic, cannot fail and does not allocate, so the state machine can run it.
//!
//! The state holds no contacts, so the node that starts a conversation adds the company as an attribute. Contact
//! segments use the same evaluator on a contact's fields and token. Their membership is computed on request and never
//! stored (`node/features/channels/src/widget/segments.rs`).
//!
//! ```
//! use routing::conditions::{Condition, Conditions, Facts, Field, Operator, Usage};
//!
//! let refunds = Conditions::all([Condition::new(Field::Message, Operator::Contains, ["refund", "返金"])]);
//! assert!(refunds.matches(&Facts { message: Some("Can I get a REFUND?"), ..Facts::default() }));
//! assert!(refunds.validate(Usage::Sla).is_err());
//! ```

mod facts;
mod field;
#[cfg(test)]
mod tests;
mod text;
mod validate;

use std::cmp::Ordering;
use std::fmt;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

pub use facts::{COMPANY, Fact, Facts, SENDER};
pub use field::Field;
pub use text::fold_case;
pub use validate::{ConditionError, Usage};

/// A test of a conversation. If both lists are empty, every conversation matches.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Conditions {
    /// Conditions that must all hold.
    #[serde(default)]
    pub all: Vec<Condition>,
    /// Conditions of which at least one must hold, unless the list is empty.
    #[serde(default)]
    pub any: Vec<Condition>,
}

/// A comparison of one field with a list of values.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct Condition {
    /// The field to test: `channel`, `queue`, `priority`, `status`, `assignee`, `team`, `tag`, `company`, `contact`,
    /// `email`, `subject`, `message`, `rating`, `business_hours`, `sla`, `field.NAME`, `attribute.NAME`, `trusted.NAME`
    /// or `event.PATH`.
    #[schema(value_type = String, example = "subject")]
    pub field: Field,
    /// The comparison.
    pub operator: Operator,
    /// The alternatives to compare with. Numbers and booleans are written as strings, such as `"7"` and `"true"`.
    #[serde(default)]
    pub values: Vec<String>,
}

/// A comparison in a condition. Text is compared without regard to case. A field without a value satisfies only
/// `is_not`, `not_contains` and `is_not_set`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[schema(as = ConditionOperator)]
pub enum Operator {
    /// The field equals one of the values.
    Is,
    /// The field equals none of the values.
    IsNot,
    /// The text contains one of the values.
    Contains,
    /// The text contains none of the values.
    NotContains,
    /// The text starts with one of the values.
    StartsWith,
    /// The text ends with one of the values.
    EndsWith,
    /// The number is greater than the value.
    GreaterThan,
    /// The number is greater than or equal to the value.
    AtLeast,
    /// The number is less than the value.
    LessThan,
    /// The number is less than or equal to the value.
    AtMost,
    /// The field has a value other than empty text.
    IsSet,
    /// The field has no value.
    IsNotSet,
}

impl Operator {
    /// Returns whether the operator is the negation of another one.
    pub fn is_negative(self) -> bool {
        matches!(self, Self::IsNot | Self::NotContains | Self::IsNotSet)
    }
}

impl Conditions {
    /// Returns conditions that must all hold.
    pub fn all(conditions: impl IntoIterator<Item = Condition>) -> Self {
        Self {
            all: conditions.into_iter().collect(),
            any: Vec::new(),
        }
    }

    /// Returns whether there are no conditions, so that every conversation matches.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty() && self.any.is_empty()
    }

    /// Returns the conditions of both lists.
    pub fn iter(&self) -> impl Iterator<Item = &Condition> {
        self.all.iter().chain(&self.any)
    }

    /// Returns whether any condition tests `field`.
    pub fn tests(&self, field: &Field) -> bool {
        self.iter().any(|condition| condition.field == *field)
    }

    /// Returns whether `facts` satisfy the conditions.
    pub fn matches(&self, facts: &Facts<'_>) -> bool {
        let holds = |condition: &Condition| condition.matches(facts);
        self.all.iter().all(holds) && (self.any.is_empty() || self.any.iter().any(holds))
    }
}

impl fmt::Display for Conditions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut all: Vec<String> = self.all.iter().map(ToString::to_string).collect();
        if !self.any.is_empty() {
            let any: Vec<String> = self.any.iter().map(ToString::to_string).collect();
            all.push(format!("({})", any.join(" or ")));
        }
        f.write_str(&all.join(" and "))
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ", self.field)?;
        self.operator.serialize(&mut *f)?;
        match self.values.is_empty() {
            true => Ok(()),
            false => write!(f, " {:?}", self.values),
        }
    }
}

impl Condition {
    /// Creates a condition without validating it.
    pub fn new(field: Field, operator: Operator, values: impl IntoIterator<Item = impl ToString>) -> Self {
        Self {
            field,
            operator,
            values: values.into_iter().map(|value| value.to_string()).collect(),
        }
    }

    /// Returns whether `facts` satisfy the condition.
    pub fn matches(&self, facts: &Facts<'_>) -> bool {
        facts.any(&self.field, |fact| self.accepts(&fact)) != self.operator.is_negative()
    }

    /// Applies the positive form of the operator to one of the field's values.
    fn accepts(&self, fact: &Fact<'_>) -> bool {
        let text = |test: fn(&str, &str) -> bool| match fact {
            Fact::Text(text) => self.values.iter().any(|value| test(text, value)),
            _ => false,
        };
        let number = |test: fn(Ordering) -> bool| self.values.iter().filter_map(|value| fact.compare(value)).any(test);
        match self.operator {
            Operator::Is | Operator::IsNot => self.values.iter().any(|value| fact.equals(value)),
            Operator::Contains | Operator::NotContains => text(text::contains),
            Operator::StartsWith => text(text::starts_with),
            Operator::EndsWith => text(text::ends_with),
            Operator::GreaterThan => number(Ordering::is_gt),
            Operator::AtLeast => number(Ordering::is_ge),
            Operator::LessThan => number(Ordering::is_lt),
            Operator::AtMost => number(Ordering::is_le),
            Operator::IsSet | Operator::IsNotSet => true,
        }
    }
}
