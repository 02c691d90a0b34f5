//! Attribute values.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use crate::decimal::{Decimal, Number};

/// A value of an attribute.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Value {
    /// Text.
    Text(String),
    /// Whole number.
    Number(i64),
    /// Truth.
    Bool(bool),
    /// A number that is not whole.
    Decimal(Decimal),
}

impl Value {
    /// A number as people write it: `5`, `249.90`. `None`: it is none, or beyond what 64 bits hold.
    pub fn number(text: &str) -> Option<Self> {
        Decimal::read(text).map(Self::from)
    }

    /// How two numbers compare, exactly; `None` when one of them is none.
    pub fn compare(&self, other: &Self) -> Option<Ordering> {
        match (self, other) {
            (Self::Number(a), Self::Number(b)) => Some(a.cmp(b)),
            (Self::Decimal(a), Self::Decimal(b)) => Some(a.cmp(b)),
            (Self::Decimal(a), Self::Number(b)) => Some(a.cmp_whole(*b)),
            (Self::Number(a), Self::Decimal(b)) => Some(b.cmp_whole(*a).reverse()),
            _ => None,
        }
    }
}

impl From<Number> for Value {
    fn from(number: Number) -> Self {
        match number {
            Number::Whole(number) => Self::Number(number),
            Number::Fraction(decimal) => Self::Decimal(decimal),
        }
    }
}
