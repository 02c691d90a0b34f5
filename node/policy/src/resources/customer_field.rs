use routing::command::Value;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use super::Resource;

/// Something that may be known of customers, under its name: `plan`, `customer since`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CustomerField {
    /// The type of its values.
    #[serde(default)]
    pub r#type: FieldType,
    /// Only these texts; any, if none is named.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(max_items = 200)]
    pub choices: Vec<String>,
    /// What it is for.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schema(max_length = 1000, example = "What they pay for.")]
    pub description: String,
}

/// What values a field of customers has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum FieldType {
    /// Any text.
    #[default]
    Text,
    /// A number.
    Number,
    /// `true` or `false`.
    Bool,
}

impl CustomerField {
    /// What is wrong with a value, if anything.
    pub fn wrong(&self, value: &Value) -> Option<String> {
        let fits = match value {
            Value::Text(_) => self.r#type == FieldType::Text,
            Value::Number(_) | Value::Decimal(_) => self.r#type == FieldType::Number,
            Value::Bool(_) => self.r#type == FieldType::Bool,
        };
        match value {
            _ if !fits => Some(match self.r#type {
                FieldType::Text => "a text is wanted".to_owned(),
                FieldType::Number => "a number is wanted".to_owned(),
                FieldType::Bool => "`true` or `false` is wanted".to_owned(),
            }),
            Value::Text(text) if !self.choices.is_empty() && !self.choices.contains(text) => {
                Some(format!("possible are {}", self.choices.join(", ")))
            }
            _ => None,
        }
    }
}

impl Resource for CustomerField {
    const KIND: &'static str = "customer_field";
    const STAFF_READABLE: bool = true;

    fn validation_error(&self) -> Option<(&'static str, String)> {
        let wrong = self.r#type != FieldType::Text && !self.choices.is_empty();
        wrong.then(|| ("choices", "only texts are chosen among".to_owned()))
    }
}
