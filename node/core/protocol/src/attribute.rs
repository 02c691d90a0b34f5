//! The JSON representation of conversation and agent attributes.
//!
//! Parsing is lenient, because web pages send whatever data they have. `null` means that an attribute is absent.
//! Integers, and decimals with up to 18 fractional digits, are stored as comparable numbers. A number that is too large
//! is stored as a string instead of being rejected.

pub mod origin;
pub mod reserved;

use std::collections::BTreeMap;
use std::fmt;

use routing::command::Value;
use routing::util::decimal::{Decimal, Number};
use serde::{Deserialize, Deserializer, Serialize, Serializer, de};
use utoipa::openapi::{ObjectBuilder, OneOfBuilder, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

/// The value of a conversation or agent attribute: a string, a number or a boolean.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(untagged)]
pub enum Attribute {
    /// A string value.
    Text(String),
    /// An integer value.
    Number(i64),
    /// A number with a fractional part.
    Decimal(Fraction),
    /// A boolean value.
    Bool(bool),
}

/// A decimal number that is serialized as a JSON floating-point number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Fraction(#[serde(serialize_with = "as_float")] pub Decimal);

/// A map from attribute names to their values.
pub type Attributes = BTreeMap<String, Attribute>;

fn one_of(about: &str, kinds: &[Type]) -> RefOr<Schema> {
    let one = OneOfBuilder::new().description(Some(about));
    let kinds = kinds.iter().map(|kind| ObjectBuilder::new().schema_type(kind.clone()));
    kinds.fold(one, OneOfBuilder::item).into()
}

impl PartialSchema for Attribute {
    fn schema() -> RefOr<Schema> {
        let about = "An attribute value: a string of at most 1 KiB, a number or a boolean.";
        one_of(about, &[Type::String, Type::Number, Type::Boolean])
    }
}

impl ToSchema for Attribute {}

/// The OpenAPI schema of a nullable attribute value. Use it as
/// `#[schema(value_type = BTreeMap<String, AttributeOrNull>)]`.
pub struct AttributeOrNull;

impl PartialSchema for AttributeOrNull {
    fn schema() -> RefOr<Schema> {
        let about = "An attribute value, or `null` for no value.";
        one_of(about, &[Type::String, Type::Number, Type::Boolean, Type::Null])
    }
}

impl ToSchema for AttributeOrNull {}

impl Attribute {
    /// Parses `text` as a number, falling back to a string if it is out of range.
    fn number(text: String) -> Self {
        Value::number(&text).map_or(Self::Text(text), Self::from)
    }
}

impl From<Attribute> for Value {
    fn from(attribute: Attribute) -> Self {
        match attribute {
            Attribute::Text(text) => Self::Text(text),
            Attribute::Number(number) => Self::Number(number),
            Attribute::Decimal(Fraction(decimal)) => Self::Decimal(decimal),
            Attribute::Bool(truth) => Self::Bool(truth),
        }
    }
}

impl From<Value> for Attribute {
    fn from(value: Value) -> Self {
        match value {
            Value::Text(text) => Self::Text(text),
            Value::Number(number) => Self::Number(number),
            Value::Decimal(decimal) => Self::Decimal(Fraction(decimal)),
            Value::Bool(truth) => Self::Bool(truth),
        }
    }
}

impl From<&Value> for Attribute {
    fn from(value: &Value) -> Self {
        value.clone().into()
    }
}

/// Converts a decimal to the nearest `f64`, for JSON output and rule evaluation. Values that were parsed from JSON
/// round-trip unchanged.
pub fn float(decimal: Decimal) -> f64 {
    decimal.to_string().parse().unwrap_or_default()
}

fn as_float<S: Serializer>(decimal: &Decimal, to: S) -> Result<S::Ok, S::Error> {
    to.serialize_f64(float(*decimal))
}

// Implemented manually, because the derived error for an untagged enum does not say what was expected.
impl<'de> Deserialize<'de> for Attribute {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        struct Scalar;
        impl de::Visitor<'_> for Scalar {
            type Value = Attribute;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a string, a number or a boolean")
            }
            fn visit_str<E: de::Error>(self, text: &str) -> Result<Attribute, E> {
                Ok(Attribute::Text(text.to_owned()))
            }
            fn visit_bool<E: de::Error>(self, truth: bool) -> Result<Attribute, E> {
                Ok(Attribute::Bool(truth))
            }
            fn visit_i64<E: de::Error>(self, number: i64) -> Result<Attribute, E> {
                Ok(Attribute::Number(number))
            }
            fn visit_u64<E: de::Error>(self, number: u64) -> Result<Attribute, E> {
                Ok(Attribute::number(number.to_string()))
            }
            fn visit_f64<E: de::Error>(self, number: f64) -> Result<Attribute, E> {
                Ok(Attribute::number(number.to_string()))
            }
        }
        from.deserialize_any(Scalar)
    }
}

/// The largest magnitude of a [`Limit`]. It is slightly below `i64::MAX`, because parsing a JSON float may round it up.
const LIMIT_MAX: i64 = 9_000_000_000_000_000_000;

/// A numeric threshold against which an attribute is compared. Its magnitude is at most 9 × 10^18.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limit(pub Number);

impl PartialSchema for Limit {
    fn schema() -> RefOr<Schema> {
        let number = ObjectBuilder::new().schema_type(Type::Number);
        number.minimum(Some(-LIMIT_MAX)).maximum(Some(LIMIT_MAX)).into()
    }
}

impl ToSchema for Limit {}

impl Serialize for Limit {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        Attribute::from(Value::from(self.0)).serialize(to)
    }
}

impl<'de> Deserialize<'de> for Limit {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        match Attribute::deserialize(from)? {
            Attribute::Number(number) if (-LIMIT_MAX..=LIMIT_MAX).contains(&number) => Ok(Self(Number::Whole(number))),
            Attribute::Decimal(Fraction(decimal)) => Ok(Self(Number::Fraction(decimal))),
            _ => Err(de::Error::custom(format_args!(
                "expected a number from {} to {LIMIT_MAX}",
                -LIMIT_MAX
            ))),
        }
    }
}

/// Deserializes a map of attributes, omitting those that are `null`. Use it as
/// `#[serde(deserialize_with = "without_nulls")]`.
///
/// # Errors
/// Fails if the input is not a map, or if a value is not a string, number, boolean or `null`.
pub fn without_nulls<'de, D: Deserializer<'de>>(from: D) -> Result<Attributes, D::Error> {
    let given = BTreeMap::<String, Option<Attribute>>::deserialize(from)?;
    Ok(given
        .into_iter()
        .filter_map(|(key, value)| Some((key, value?)))
        .collect())
}

/// Converts attributes from their JSON representation to the `routing` crate's values.
pub fn attributes_in(attributes: Attributes) -> BTreeMap<String, Value> {
    attributes.into_iter().map(|(key, value)| (key, value.into())).collect()
}

/// Converts attributes from the `routing` crate's values to their JSON representation.
pub fn attributes_out(attributes: &BTreeMap<String, Value>) -> Attributes {
    attributes
        .iter()
        .map(|(key, value)| (key.clone(), value.into()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_json_scalar_is_accepted() {
        let read = |text: &str| without_nulls(&mut serde_json::Deserializer::from_str(text)).unwrap();
        let given = r#"{"cart_total":249.9,"items":3,"rate":0.30000000000000004,"vip":true,"name":"Mia","none":null,"whole":5.0}"#;
        let read_back = serde_json::to_string(&read(given)).unwrap();
        assert_eq!(
            read_back,
            r#"{"cart_total":249.9,"items":3,"name":"Mia","rate":0.30000000000000004,"vip":true,"whole":5}"#
        );
        let beyond = read(r#"{"id":18446744073709551615,"small":-1e-30,"large":1e21}"#);
        assert_eq!(beyond["id"], Attribute::Text("18446744073709551615".to_owned()));
        assert_eq!(beyond["small"], Attribute::Number(0));
        assert_eq!(beyond["large"], Attribute::Text("1000000000000000000000".to_owned()));
        let wrong = serde_json::from_str::<Attribute>("[1]").unwrap_err().to_string();
        assert!(wrong.contains("a string, a number or a boolean"), "{wrong}");
    }
}
