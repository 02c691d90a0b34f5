//! The values of conversation attributes, agent attributes and contact fields.

use std::cmp::Ordering;

use serde::{Deserialize, Serialize};

use crate::util::decimal::{Decimal, Number};

/// The value of a conversation attribute, agent attribute or contact field.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Value {
    /// A UTF-8 string.
    Text(String),
    /// A signed 64-bit integer.
    Number(i64),
    /// A boolean.
    Bool(bool),
    /// An exact decimal number with a nonzero fractional part.
    Decimal(Decimal),
}

impl Value {
    /// Parses a number such as `5` or `249.90`. Returns `None` if the text is not a number or does not fit in 64 bits.
    pub fn number(text: &str) -> Option<Self> {
        Decimal::read(text).map(Self::from)
    }

    /// Compares two numeric values exactly. Returns `None` if either value is not a number.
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
