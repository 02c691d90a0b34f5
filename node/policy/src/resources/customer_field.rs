use routing::command::Value;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// The definition of a custom field on customer records, such as `plan` or `customer since`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CustomerField {
    /// The type of the field's values.
    #[serde(default)]
    pub r#type: FieldType,
    /// The allowed values of a text field. Empty allows any text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 200)]
    pub choices: Vec<String>,
    /// An explanation of the field's purpose.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "The customer's subscription plan.")]
    pub description: String,
}

/// The type of a custom field.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FieldType {
    /// A string.
    #[default]
    Text,
    /// An integer or decimal number.
    Number,
    /// A boolean: `true` or `false`.
    Bool,
}

impl FieldType {
    pub(super) fn value_error(self, choices: &[String], value: &Value) -> Option<String> {
        let fits = match value {
            Value::Text(_) => self == FieldType::Text,
            Value::Number(_) | Value::Decimal(_) => self == FieldType::Number,
            Value::Bool(_) => self == FieldType::Bool,
        };
        match value {
            _ if !fits => Some(match self {
                FieldType::Text => "expected a string".to_owned(),
                FieldType::Number => "expected a number".to_owned(),
                FieldType::Bool => "expected `true` or `false`".to_owned(),
            }),
            Value::Text(text) if !choices.is_empty() && !choices.contains(text) => {
                Some(format!("expected one of: {}", choices.join(", ")))
            }
            _ => None,
        }
    }

    pub(super) fn choices_error(self, choices: &[String]) -> Option<(&'static str, String)> {
        let wrong = self != FieldType::Text && !choices.is_empty();
        wrong.then(|| {
            (
                "choices",
                "`choices` is allowed only for fields of type `text`".to_owned(),
            )
        })
    }
}

impl CustomerField {
    /// Validates `value` against the field's type and choices. Returns an error message, or `None` if the value is
    /// valid.
    pub fn wrong(&self, value: &Value) -> Option<String> {
        self.r#type.value_error(&self.choices, value)
    }
}

impl Resource for CustomerField {
    const KIND: &'static str = "customer_field";
    const STAFF_READABLE: bool = true;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        self.r#type.choices_error(&self.choices)
    }
}
